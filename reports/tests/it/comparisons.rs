//! Comparisons from arguments to files: their pages, and their exit codes.

use crate::program::{Ended, Folder};

/// Two mechanisms with a small job and one crash.
const SMALL: [&str; 6] = [
    "compare",
    "word-count",
    "--recovery=checkpoints,stateful-bolts",
    "--set=input.words.count=3000",
    "--set=checkpoint.interval=500ms",
    "--quiet",
];

fn compare(test: &str, more: &[&str]) -> (Folder, Ended) {
    let folder = Folder::new(test);
    let ended = folder.run(&[&SMALL[..], more].concat());
    (folder, ended)
}

#[test]
fn a_comparison_of_recovery_mechanisms() {
    let (folder, ended) = compare("comparison", &["--seeds=6", "--out=there"]);
    assert_eq!((ended.code, ended.err.as_str()), (Some(0), ""), "{}", ended.out);
    assert!(ended.out.lines().all(|line| line.chars().count() <= 100), "{}", ended.out);
    insta::assert_snapshot!(ended.out);
    let read = |name: &str| folder.read(&format!("there/{name}"));
    assert!(
        read("figure.svg").contains("<svg ") && read("comparison.json").contains("exactly-once")
    );
    assert_eq!(
        (read("comparison.csv").lines().count(), read("runs.csv").lines().count()),
        (19, 13)
    );
    // Nothing is written over.
    let again = folder.run(&[&SMALL[..], &["--seeds=6", "--out=there"]].concat());
    assert_eq!(again.code, Some(64));
    assert!(again.err.contains("there: this folder is not empty"), "{}", again.err);
}

#[test]
fn a_default_has_its_name_and_any_number_of_seeds_is_accepted() {
    let more = ["--against=topology.sinks.publish=idempotent", "--time-limit=1ms", "--jobs=1"];
    let seeds = format!("--seeds={}", u64::MAX);
    let arguments = [&SMALL[..2], &SMALL[3..], &more, &[&seeds]].concat();
    let ended = Folder::new("comparison-default").run(&arguments);
    assert_eq!(ended.code, Some(0), "{}", ended.err);
    assert!(ended.out.contains("(default)") && !ended.out.contains("none"), "{}", ended.out);
}

#[test]
fn the_help_of_compare() {
    let ended = Folder::new("compare-help").run(&["compare", "--help"]);
    insta::assert_snapshot!(ended.out);
}

/// The bug is one of checkpoints: stateful bolts hold.
#[test]
fn a_broken_variant_decides_the_exit_code() {
    let (folder, ended) = compare("comparison-broken", &["--seeds=2", "--bug=restore-one-too-far"]);
    assert_eq!(ended.code, Some(1), "{ended:?}");
    assert!(ended.out.starts_with("Exactly-once is broken in 2 of 2 runs with checkpoints\n"));
    let holds = ended.out.lines().find(|line| line.starts_with("holds")).unwrap();
    assert_eq!(holds.split_whitespace().collect::<Vec<_>>().join(" "), "holds 0 of 2 2 of 2");
    // Its case is saved, and fails again.
    let case = "stormglass-runs/word-count-0-restore-one-too-far-checkpoints.case.json";
    assert!(ended.out.contains(case), "{}", ended.out);
    assert_eq!(folder.run(&["replay", case]).code, Some(1));
}

/// A component has more to do than it can, so there is no verdict.
#[test]
fn runs_without_a_verdict_decide_the_exit_code() {
    let (_, ended) =
        compare("comparison-overloaded", &["--seeds=1", "--set=topology.cpu.count=9ms"]);
    assert_eq!(ended.code, Some(2), "{ended:?}");
    assert!(ended.out.contains("not judged"), "{}", ended.out);
}

/// The oracle for changelogs cannot repeat the timers of windows.
#[test]
fn a_result_that_was_not_compared_is_named_by_each_command() {
    let folder = Folder::new("not-compared");
    let small = ["page-views", "--set=input.for=3s", "--set=recovery=changelog"];
    let against = ["--seeds=1", "--against=cluster.workers=5"];
    for (command, more) in [("run", &[][..]), ("campaign", &["--seeds=1"]), ("compare", &against)] {
        let out = folder.run(&[&[command], &small[..], more].concat()).out;
        let words = out.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(words.contains("the result was not compared"), "{command}: {out}");
    }
}
