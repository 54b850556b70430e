//! End-to-end tests of the `sweep` command: resuming, sharding, merging and invalid arguments.

use std::time::Duration;

use crate::executable::Folder;

/// Six runs of a small job.
const SMALL: [&str; 8] = [
    "sweep",
    "interval",
    "--vary=checkpoint.interval=5s,10s,20s",
    "--measure=useful-work",
    "--set=input.words.count=600",
    "--seeds=2",
    "--jobs=1",
    "--set=cluster.cores=2",
];
const FILES: [&str; 6] =
    ["runs.csv", "points.csv", "figure.json", "figure.svg", "figure.png", "index.html"];

fn small_sweep<'a>(more: &[&'a str]) -> Vec<&'a str> {
    [&SMALL[..], more].concat()
}

/// Returns the contents of a sweep's result files, which exclude its manifest and timings.
fn written(folder: &Folder, name: &str) -> Vec<Vec<u8>> {
    let read = |file: &&str| std::fs::read(folder.path(&format!("{name}/{file}"))).unwrap();
    FILES.iter().map(read).collect()
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_sweep_killed_in_the_middle_ends_the_same() {
    let folder = Folder::new("sweep-killed");
    let whole = folder.run(&small_sweep(&["--out", "whole"]));
    assert_eq!(whole.code, Some(0), "{}", whole.err);
    assert!(whole.out.contains("6 runs"), "{}", whole.out);
    let mut child = folder.spawn(&small_sweep(&["--resume", "killed"]));
    let rows = || std::fs::read_to_string(folder.path("killed/rows.jsonl")).unwrap_or_default();
    while rows().lines().count() < 2 {
        std::thread::sleep(Duration::from_millis(2));
    }
    child.kill().unwrap();
    child.wait().unwrap();
    let resumed = folder.run(&small_sweep(&["--resume", "killed"]));
    assert_eq!(resumed.out.replace("killed", "whole"), whole.out);
    assert_eq!(folder.read("killed/rows.jsonl"), folder.read("whole/rows.jsonl"));
    assert_eq!(written(&folder, "killed"), written(&folder, "whole"));
    // A second resume has nothing left to run.
    let again = folder.run(&small_sweep(&["--resume", "killed"]));
    assert_eq!(again.out, resumed.out);
    assert!(again.err.contains("6 runs already recorded") && !again.err.contains("seeds/s"));
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_shards_are_one_whole() {
    let folder = Folder::new("sweep-shards");
    let whole = folder.run(&small_sweep(&["--out", "whole", "--json"]));
    assert!(whole.out.contains("\n  \"title\": \""), "{}", whole.out);
    for part in ["1", "2"] {
        let output = folder.run(&small_sweep(&["--shard", &format!("{part}/2"), "--out", part]));
        assert!(output.out.starts_with("3 of 6 runs are in"), "{}", output.out);
    }
    let merged = folder.run(&["merge", "2", "1", "--out", "merged", "--json"]);
    assert_eq!(merged.out, whole.out, "{}", merged.err);
    assert_eq!(written(&folder, "merged"), written(&folder, "whole"));
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_what_makes_no_sense_is_refused() {
    let folder = Folder::new("sweep-refused");
    folder.run(&small_sweep(&["--out", "there"]));
    for (arguments, expected) in [
        (small_sweep(&["--out", "there"]), "`sweep --resume` continues this one"),
        (
            small_sweep(&["--resume", "there", "--set=cluster.cores=3"]),
            "this folder contains a different sweep",
        ),
        (vec!["sweep", "interval"], "a sweep needs a --vary"),
        (vec!["sweep"], "no job is named"),
        (vec!["sweep", "--figure", "recovery-by-intervall"], "did you mean `recovery-by-interval`"),
        (vec!["sweep", "interval", "--vary", "checkpoint.interval=1s..9s"], "write 1s..9s:log12"),
        (
            vec!["sweep", "interval", "--vary", "checkpoint.intervall=1s,9s"],
            "did you mean `interval`",
        ),
        (vec!["sweep", "interval", "--vary", "state.backend=file,log"], "has no numbers"),
        (
            vec!["sweep", "interval", "--vary", r#"topology.flink-options."s3.secret-key"=a,b"#],
            "has a secret",
        ),
        (
            vec!["sweep", "interval", "--vary", "input.rate=1/s,9/s", "--measure", "recovery-tim"],
            "did you mean `recovery-time`",
        ),
    ] {
        let output = folder.run(&arguments);
        assert_eq!(
            (output.code, output.out.as_str()),
            (Some(64), ""),
            "{arguments:?}: {}",
            output.err
        );
        assert!(output.err.contains(expected), "{arguments:?}: {}", output.err);
    }
}
