//! Tests of the command line of a protocol's binary, on the `replicas` template.

use std::process::Command;

use tempfile::{TempDir, tempdir};

/// Runs a command, asserts that it exits with `code`, and returns its stdout and stderr.
#[track_caller]
fn run(folder: &TempDir, code: i32, arguments: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_replicas"));
    let output = command.current_dir(folder).arg("-q").args(arguments.split(' ')).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{text}");
    text
}

#[test]
fn a_run_is_saved_replayed_shrunk_explained_and_pinned() {
    let folder = &tempdir().unwrap();
    assert_eq!(
        run(folder, 1, "run --bug no-sync --case a.json")
            + "reproduced: same digest (hash of all events), same verdict\n",
        run(folder, 1, "replay a.json")
    );
    run(folder, 1, "shrink a.json");
    insta::assert_snapshot!(run(folder, 1, "explain a.min.case.json"));
    run(folder, 0, "pin a.min.case.json --name a");
    run(folder, 64, "pin a.min.case.json --name a");
    let cases = folder.path().join("tests/cases");
    replicas::harness().assert_pinned(&cases);
    let text = std::fs::read_to_string(cases.join("a.case.json")).unwrap();
    std::fs::write(cases.join("a.case.json"), text.replace("crash-machine", "crash")).unwrap();
    assert!(std::panic::catch_unwind(|| replicas::harness().assert_pinned(&cases)).is_err());
    assert!(run(folder, 2, "replay tests/cases/a.case.json").starts_with("not reproduced"));
}

#[test]
#[ignore = "slow: many or long runs"]
fn a_campaign_does_not_depend_on_its_threads() {
    let campaign = |jobs| {
        run(&tempdir().unwrap(), 1, &format!("campaign --bug no-sync --max-fail 5 --jobs {jobs}"))
    };
    assert_eq!(campaign(1), campaign(4));
}

#[test]
fn a_run_is_exported_in_each_format() {
    let folder = &tempdir().unwrap();
    run(folder, 0, "run --html page --export jsonl=j --export perfetto=p");
    let read = |name| {
        String::from_utf8_lossy(&std::fs::read(folder.path().join(name)).unwrap()).to_string()
    };
    let events = Vec::from_iter(
        read("j").lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap()),
    );
    assert!(events.is_sorted_by_key(|event| event["at_ns"].as_u64()));
    let completed = events.iter().filter(|event| event["kind"] == "completes").count();
    for name in ["p", "page"] {
        assert_eq!(read(name).matches("completes operation").count(), completed, "{name}");
    }
    run(folder, 74, "run --html no/page");
}

#[test]
fn shards_merge_to_the_whole_campaign() {
    let folder = &tempdir().unwrap();
    let read = |name: &str| std::fs::read_to_string(folder.path().join(name)).unwrap();
    let campaign = "campaign --seeds 12 --set clients=2";
    let whole = run(folder, 0, &format!("{campaign} --out whole"));
    for shard in 1..=2 {
        run(folder, 0, &format!("{campaign} --shard {shard}/2 --out {shard}"));
    }
    assert_eq!(run(folder, 0, "merge 2 1 --out both"), whole);
    assert_eq!(read("both/rows.jsonl"), read("whole/rows.jsonl"));
    assert!(run(folder, 2, "merge 1 --out half").contains("no results for seeds 1, 3, 5"));
    assert!(run(folder, 0, &format!("{campaign} --resume whole")).starts_with(&whole));
    let other = run(folder, 64, "campaign --seeds 12 --resume whole");
    assert!(other.contains("its settings of replicas are clients=2, not none"), "{other}");
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_failure_of_a_shard_is_in_junit_and_on_the_page() {
    let folder = &tempdir().unwrap();
    let read = |name: &str| std::fs::read_to_string(folder.path().join(name)).unwrap();
    run(folder, 1, "campaign --bug no-sync --seeds 1 --no-shrink --shard 1/2 --out shard");
    run(folder, 1, "merge shard --out all --junit junit.xml");
    let (junit, name) =
        (read("junit.xml"), "invariant `linearizable` violated after injecting crash-machine");
    assert!(junit.contains(r#"<testcase name="linearizable" classname="replicas""#), "{junit}");
    assert!(
        junit.contains(name) && read("all/index.html").contains("after injecting crash-machine")
    );
    assert!(read("all/replicas-0-no-sync.min.html").contains("completes operation"));
    run(folder, 1, "replay all/replicas-0-no-sync.min.case.json");
}

/// Without faults, `repeated-write` is never reached. A single shard still passes, because other
/// shards might reach it.
#[test]
fn only_the_whole_campaign_must_reach_each_sometimes() {
    let folder = &tempdir().unwrap();
    let campaign = "campaign --seeds 2 --fault none";
    run(folder, 0, &format!("{campaign} --shard 1/2 --out 1"));
    run(folder, 0, &format!("{campaign} --shard 2/2 --out 2"));
    let merged = run(folder, 2, "merge 1 2 --out both --junit junit.xml");
    let gap = "`sometimes:repeated-write` was tested in none of 2 runs";
    assert!(merged.starts_with(&format!("inconclusive: replicas: {gap}")), "{merged}");
    let junit = std::fs::read_to_string(folder.path().join("junit.xml")).unwrap();
    assert!(junit.contains(gap), "{junit}");
}

#[test]
#[ignore = "slow: many or long runs"]
fn each_command_has_examples_that_run() {
    let folder = &tempdir().unwrap();
    run(folder, 1, "run --bug no-sync --case failure.case.json");
    for command in ["run", "campaign", "merge", "explain", "replay", "shrink", "pin"] {
        let help = run(folder, 0, &format!("{command} -h"));
        assert!(!help.contains("Options:"), "an option has no heading:\n{help}");
        let examples = Vec::from_iter(help.lines().filter_map(|line| line.split_once(" -- ")));
        assert!(!examples.is_empty(), "{help}");
        let shows_the_failure = ["explain", "replay", "shrink"].contains(&command);
        for (_cargo_run, arguments) in examples {
            run(folder, shows_the_failure.into(), arguments);
        }
    }
}

#[test]
fn the_cases_of_version_1_still_open() {
    let stored = concat!(env!("CARGO_MANIFEST_DIR"), "/../stored/files/protocol");
    let folder = &tempdir().unwrap();
    for name in ["failed.case.json", "template.case.json"] {
        std::fs::copy(format!("{stored}/{name}"), folder.path().join(name)).unwrap();
    }
    run(folder, 1, "replay failed.case.json");
    run(folder, 1, "shrink failed.case.json");
    run(folder, 1, "explain failed.case.json");
    run(folder, 0, "replay .");
}
