//! End-to-end tests of comparisons with `sweep`: its reports, files and exit codes.

use crate::executable::{CliOutput, Folder};

/// Comparison of two recovery mechanisms on a small job with one crash.
const SMALL: [&str; 6] = [
    "sweep",
    "word-count",
    "--recovery=checkpoints,stateful-bolts",
    "--set=input.words.count=3000",
    "--set=checkpoint.interval=500ms",
    "--quiet",
];

fn compare(test: &str, more: &[&str]) -> (Folder, CliOutput) {
    let folder = Folder::new(test);
    let output = folder.run(&[&SMALL[..], more].concat());
    (folder, output)
}

#[test]
fn a_comparison_of_recovery_mechanisms() {
    let (folder, output) = compare("comparison", &["--seeds=6", "--out=there"]);
    assert_eq!((output.code, output.err.as_str()), (Some(0), ""), "{}", output.out);
    // A command is not wrapped, so that it can be copied.
    let (report, _) = output.out.split_once("\nrerun").unwrap();
    assert!(report.lines().all(|line| line.chars().count() <= 100), "{}", output.out);
    insta::assert_snapshot!(output.out);
    let read = |name: &str| folder.read(&format!("there/{name}"));
    assert!(read("figure.svg").contains("<svg ") && read("figure.json").contains("exactly-once"));
    assert!(read("points.csv").contains("\nstateful-bolts,recovery-time,s,6,6,"));
    assert_eq!(read("runs.csv").lines().count(), 13);
    // Existing results are not overwritten.
    let again = folder.run(&[&SMALL[..], &["--seeds=6", "--out=there"]].concat());
    assert_eq!(again.code, Some(64));
    assert!(again.err.contains("there: this folder is not empty"), "{}", again.err);
}

#[test]
fn a_default_has_its_name_and_any_number_of_seeds_is_accepted() {
    let more = ["--against=topology.sinks.publish=idempotent", "--time-limit=1ms", "--jobs=1"];
    let seeds = format!("--seeds={}", u64::MAX);
    let arguments = [&SMALL[..2], &SMALL[3..], &more, &[&seeds]].concat();
    let output = Folder::new("comparison-default").run(&arguments);
    assert_eq!(output.code, Some(0), "{}", output.err);
    assert!(output.out.contains("(default)") && !output.out.contains("none"), "{}", output.out);
}

/// The planted bug affects only checkpoints, so the variant with stateful bolts passes.
#[test]
fn a_failed_variant_decides_the_exit_code() {
    let (folder, output) =
        compare("comparison-failed", &["--seeds=2", "--bug=restore-one-too-far"]);
    assert_eq!(output.code, Some(1), "{output:?}");
    assert!(output.out.starts_with("failed: 2 of 4 runs\n"), "{output:?}");
    assert!(output.out.contains("Exactly-once is violated in 2 of 2 runs with checkpoints\n"));
    let passed = output.out.lines().find(|line| line.starts_with("passed")).unwrap();
    assert_eq!(passed.split_whitespace().collect::<Vec<_>>().join(" "), "passed 0 of 2 2 of 2");
    // The failing case is saved and reproduces.
    let case = "stormglass-runs/word-count-0-restore-one-too-far-checkpoints.case.json";
    assert!(output.out.contains(case), "{}", output.out);
    assert_eq!(folder.run(&["replay", case]).code, Some(1));
}

/// An overloaded component leaves the run without a verdict.
#[test]
fn runs_without_a_verdict_decide_the_exit_code() {
    let (_, output) =
        compare("comparison-overloaded", &["--seeds=1", "--set=topology.cpu.count=9ms"]);
    assert_eq!(output.code, Some(2), "{output:?}");
    assert!(output.out.contains("inconclusive"), "{}", output.out);
}

/// The oracle for changelog recovery cannot reproduce window timers.
#[test]
fn a_result_that_was_not_compared_is_named_by_each_command() {
    let folder = Folder::new("not-compared");
    let small = ["page-views", "--set=input.for=3s", "--set=recovery=changelog"];
    let against = ["--seeds=1", "--against=cluster.workers=5"];
    for (command, more) in [("run", &[][..]), ("campaign", &["--seeds=1"]), ("sweep", &against)] {
        let out = folder.run(&[&[command], &small[..], more].concat()).out;
        let words = out.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(words.contains("the result was not compared"), "{command}: {out}");
    }
}
