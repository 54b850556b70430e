use super::*;
use crate::cli;

fn args(words: &[&str]) -> SweepArgs {
    use clap::Parser;
    let words = ["stormglass", "sweep"].iter().chain(words);
    match cli::Cli::try_parse_from(words).unwrap().command {
        cli::CliCommand::Sweep(args) => args,
        _ => unreachable!(),
    }
}
fn read(words: &[&str]) -> Result<Variants, String> {
    variants::read(&args(words), &Registry::default()).map_err(|problem| problem.to_string())
}
/// Returns the name of the varied dimension, followed by the variant labels.
fn labels(words: &[&str]) -> Vec<String> {
    let read = read(words).unwrap_or_else(|problem| panic!("{problem}"));
    let labels = read.sweep.cells.iter().map(|variant| variant.label.clone());
    [read.sweep.grid.axes[0].name.clone()].into_iter().chain(labels).collect()
}

#[test]
fn variants_have_names() {
    let single = ["word-count", "--against", "checkpoint.interval=10s"];
    assert_eq!(
        labels(&single),
        ["checkpoint.interval", "checkpoint.interval=2s", "checkpoint.interval=10s"]
    );
    let two = ["--set=input.rate=5k/s", "--against=cluster.workers=3", "--against=fault.1.at=25%"];
    assert_eq!(
        labels(&[&["word-count"], &two[..]].concat()),
        [
            "settings",
            "cluster.workers=4 + fault.1.at=20%..40%",
            "cluster.workers=3 + fault.1.at=25%"
        ]
    );
    assert_eq!(labels(&["word-count", "storm"]), ["scenario", "word-count", "storm"]);
    assert_eq!(
        labels(&["word-count", "--recovery", "stateful-bolts,checkpoints"]),
        ["recovery", "stateful-bolts", "checkpoints"]
    );
}

#[test]
fn errors_have_a_remedy() {
    for (words, parts) in [
        (
            &["word-count", "--recovery=checkpoint,acks"][..],
            ["--recovery: `checkpoint` is not", "did you mean `checkpoints`?"],
        ),
        (
            &["word-count", "--recovery=checkpoints"],
            ["there is only `checkpoints` to compare", "name two mechanisms"],
        ),
        (
            &["word-count", "--recovery=checkpoints,acking", "--set=state.backend=log"],
            ["recovery = \"acking\" saves no state", "remove it, or set"],
        ),
        (
            &["word-count", "storm", "--recovery=all"],
            ["--recovery compares variants of one scenario, not of 2", "name one scenario"],
        ),
        (
            &["word-count", "--set=checkpoint.interval=1s", "--against=checkpoint.interval=1s"],
            ["changes nothing", "write another value"],
        ),
        (
            &["word-count", "--set=input.rate=5k/s", "--against=checkpoint.intervall=1s"],
            ["--against:1:12: unknown key `intervall`", "did you mean `interval`?"],
        ),
    ] {
        let problem = read(words).err().unwrap();
        assert!(parts.iter().all(|part| problem.contains(part)), "{words:?}: {problem}");
    }
}

/// Results do not depend on the number of threads, and the recorded command repeats them.
#[test]
fn the_same_comparison_gives_the_same_bytes() {
    let small = ["word-count", "--recovery=checkpoints,stateful-bolts", "--seeds=3"];
    let small = [&small[..], &["--set=input.words.count=1000"]].concat();
    let results = |more: &str| {
        compare(&args(&[&small[..], &[more, "--json"]].concat()), &Registry::default())
            .ok()
            .unwrap()
            .text
    };
    let one = results("--jobs=1");
    assert_eq!(one, results("--jobs=3"));
    let words = "word-count --recovery checkpoints,stateful-bolts --set input.words.count=1000";
    assert!(one.contains(&format!("sweep {words} --seeds 0..3")), "{one}");
}

/// Long variant names are listed below the table, so that the table fits the page width.
#[test]
fn variants_with_long_names_have_numbers() {
    let others = ["--against=cluster.workers=3", "--against=checkpoint.interval=1s"];
    let small = ["word-count", "--seeds=1", "--set=input.words.count=500"];
    let args = args(&[&small[..], &others].concat());
    let page = compare(&args, &Registry::default()).ok().unwrap().text;
    assert!(page.contains("variant 2 is checkpoint.interval=1s + cluster.workers=3\n"), "{page}");
    assert!(page.lines().all(|line| line.chars().count() <= 100), "{page}");
}
