use stormglass_harness::campaign::folder::Manifest as _;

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
fn manifest(words: &[&str]) -> Manifest {
    parse_request(&args(words), &Registry::default()).unwrap().0
}

const TINY: [&str; 7] = [
    "interval",
    "--vary",
    "checkpoint.interval=5s,10s",
    "--set",
    "input.words.count=400",
    "--seeds",
    "2",
];

#[test]
fn the_command_asks_for_the_same_again() {
    assert_eq!(
        manifest(&TINY).command,
        "stormglass sweep interval --vary checkpoint.interval=5s,10s \
         --set input.words.count=400 --seeds 0..2"
    );
    assert_eq!(
        manifest(&["--figure", "work-by-interval", "--set", "cluster.cores=2"]).command,
        "stormglass sweep --figure work-by-interval --set cluster.cores=2 --seeds 0..10"
    );
    let other = ["--figure", "work-by-interval", "--vary", "checkpoint.interval=2s,72s"];
    for words in [&TINY[..], &["--figure", "recovery-by-interval", "--seeds", "3..5"], &other] {
        let first = manifest(words);
        let again: Vec<&str> = first.command.split(' ').skip(2).collect();
        assert_eq!(manifest(&again), first);
    }
}

#[test]
fn differences_between_manifests_are_described() {
    let ours = manifest(&TINY);
    assert_eq!(ours.resume_conflict(&manifest(&TINY)), None);
    let other = |change: fn(&mut Vec<&str>)| {
        let mut words = TINY.to_vec();
        change(&mut words);
        ours.resume_conflict(&manifest(&words)).unwrap_or_default()
    };
    let expected = format!("it belongs to `{}`", ours.command);
    assert_eq!(other(|words| words[6] = "3"), expected);
    assert_eq!(other(|words| words[2] = "checkpoint.interval=5s,9s"), expected);
    assert_eq!(other(|words| words[4] = "input.words.count=500"), expected);
    // The choice of plot does not affect the rows.
    assert_eq!(other(|words| words.extend(["--measure", "useful-work"])), "");
    let unmeasured = manifest(&[&TINY[..], &["--measure", "useful-work"]].concat());
    let differs = unmeasured.resume_conflict(&ours).unwrap_or_default();
    assert_eq!(differs, "its runs have not measured the recovery time");
}

/// The output files do not depend on the number of threads, and the CSV columns are stable.
#[test]
fn the_same_sweep_gives_the_same_bytes() {
    let folders = ["--jobs=1", "--jobs=3"].map(|jobs| {
        let folder = tempfile::tempdir().unwrap();
        let more = [jobs, "--out", folder.path().to_str().unwrap()];
        assert!(sweep(&args(&[&TINY[..], &more].concat()), &Registry::default()).is_ok());
        folder
    });
    let read = |at: usize, name: &str| std::fs::read(folders[at].path().join(name)).unwrap();
    for name in ["runs.csv", "points.csv", "figure.json", "figure.png", "index.html"] {
        assert!(read(0, name) == read(1, name), "{name}");
    }
    let text = |name: &str| String::from_utf8(read(0, name)).unwrap();
    let header = |name: &str| text(name).lines().next().unwrap().replace(',', "\n");
    insta::assert_snapshot!("columns_of_runs", header("runs.csv"));
    insta::assert_snapshot!("columns_of_points", header("points.csv"));
    assert_eq!(text("runs.csv").lines().count(), 1 + 4);
    let page = text("index.html");
    assert!(
        page.contains("<svg ") && page.replace("&#x2f;", "/").contains(&manifest(&TINY).command)
    );
    // The page is self-contained: no script, style sheet or image.
    for outside in ["<script", "<link", "<img", "src=", "url("] {
        assert!(!page.contains(outside), "{outside}");
    }
}
