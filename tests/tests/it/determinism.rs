//! A run is a pure function of scenario, seed and plan. It repeats within a process, across
//! processes, in debug and release builds, and with or without observers.
//!
//! `digests.txt` pins the digests of some runs. Update it after an intended change of behaviour:
//!
//!     cargo xtask refresh digests

use std::fmt::Write as _;
use std::process::Command;

use stormglass_format::scenario::Scenario;
use stormglass_scenarios::run::{Run, Setup};
use stormglass_sim::time::Instant;
use stormglass_tests::divergence::describe_divergence;
use stormglass_tests::runs::{assert_passes, scenario, setup, short};

const NAMES: [&str; 5] =
    ["flight-delays", "word-count", "reference", "coordinator-storm", "elastic"];
const PINNED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/digests.txt");
const CHILD: &str = "STORMGLASS_TESTS_CHILD";

/// Runs both setups and asserts equal outcomes. On failure, reports where the runs diverge.
fn assert_repeats(first: &Setup, second: &Setup) {
    let (left, right) = (first.clone().run(), second.clone().run());
    if left.digest != right.digest {
        let divergence = describe_divergence(&Run::new(first.clone()), &Run::new(second.clone()));
        let (name, seed) = (&left.scenario, left.seed);
        panic!(
            "two runs of {name} with seed {seed} differ: {}\n{divergence}",
            first.scenario.summary
        );
    }
    assert_eq!(left, right, "equal histories give equal outcomes");
    assert_passes(&left);
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_run_repeats_in_one_process() {
    for name in NAMES {
        let short = scenario(name, short(name));
        assert_repeats(&setup(&short, 11), &setup(&short, 11));
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_recording_does_not_change_a_run() {
    for name in NAMES {
        let quiet = setup(&scenario(name, short(name)), 4);
        let recorded = quiet
            .clone()
            .recording(|record| (record.control_events, record.history) = (true, true));
        let mut observed = 0;
        let mut outcome = Run::new(recorded)
            .finish_with_listener(true, |_, observations| observed += observations.len());
        let chronicle = outcome.recording.take().expect("somebody asked for it");
        assert!(
            !outcome.control_events.is_empty() && observed > outcome.control_events.len(),
            "{name}"
        );
        assert!(!chronicle.series.buckets.is_empty() && !chronicle.lifetimes.is_empty(), "{name}");
        outcome.control_events.clear();
        assert_eq!(outcome, quiet.run());
    }
}

#[test]
fn stepping_does_not_change_a_run() {
    let setup = setup(&scenario("word-count", short("word-count")), 5);
    let mut watched = Run::new(setup.clone());
    let times = (1..).map(|step| Instant(step * 17_777_777));
    for _ in times.map_while(|at| watched.advance(at).then_some(at)) {}
    assert_eq!(watched.finish(), setup.run());
}

/// Returns the output of the child process: one line per scenario.
fn digests_of_short_runs() -> String {
    let mut lines = String::new();
    for name in NAMES {
        let outcome = setup(&scenario(name, short(name)), 6).run();
        writeln!(lines, "child {name} {} {}", outcome.digest, outcome.verdict.name()).unwrap();
    }
    lines
}

/// Prints digests if this test binary runs as the child process. Otherwise does nothing.
#[test]
fn as_the_other_process() {
    if std::env::var_os(CHILD).is_some() {
        print!("\n{}", digests_of_short_runs());
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_run_repeats_in_two_processes() {
    let this = std::env::current_exe().unwrap();
    let output = Command::new(this)
        .args(["--exact", "determinism::as_the_other_process", "--nocapture"])
        .env(CHILD, "1")
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let text = String::from_utf8(output.stdout).unwrap();
    let lines = text.lines().filter(|line| line.starts_with("child "));
    let theirs: String = lines.map(|line| format!("{line}\n")).collect();
    assert_eq!(theirs, digests_of_short_runs(), "another process ran differently");
}

#[test]
fn pinned_digests_match() {
    if let Err(difference) = crate::stored::check("digests", PINNED.as_ref(), &pinned_runs()) {
        panic!("{difference}Otherwise debug and release, or two machines, run differently.");
    }
}

/// Runs the pinned seeds and returns one line per run: scenario, seed, digest, verdict.
fn pinned_runs() -> String {
    let mut text = String::from("# scenario seed digest verdict: written by determinism.rs\n");
    let pinned = [
        ("flight-delays", 0..3),
        ("reference", 0..3),
        ("word-count", 0..4),
        ("coordinator-storm", 0..4),
        ("elastic", 0..2),
        ("checkpoint-storm", 0..8),
        ("stateful-bolts", 0..2),
        ("queries", 0..2),
    ];
    for (name, seeds) in pinned {
        let scenario = scenario(name, &[]);
        for seed in seeds {
            let outcome = setup(&scenario, seed).run();
            let (digest, verdict) = (outcome.digest, outcome.verdict.name());
            writeln!(text, "{name} {seed} {digest} {verdict}").unwrap();
        }
    }
    text
}

#[test]
fn a_scenario_built_in_rust_runs_as_its_text_does() {
    let written = scenario("word-count", short("word-count"));
    let mut built = Scenario::new(
        &written.name,
        &written.topology.name,
        written.input.rate,
        written.input.source.clone(),
    );
    built.topology.clone_from(&written.topology);
    built.faults.clone_from(&written.faults);
    built.summary.clone_from(&written.summary);
    assert_eq!(built, *written, "the catalog says what the defaults are");
    assert_eq!(setup(&built.into(), 8).run(), setup(&written, 8).run());
}

/// Tests the divergence report itself.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_the_divergence_of_two_runs_is_reported() {
    let scenario = scenario("word-count", short("word-count"));
    let same = Run::new(setup(&scenario, 1));
    assert_eq!(describe_divergence(&same, &same.clone()), "the runs never diverge");
    let mut other = same.clone();
    other.advance(Instant(3_000_000_000));
    let divergence = describe_divergence(&same, &other.fork(1));
    assert!(divergence.contains("identical until 3"), "{divergence}");
    assert!(divergence.contains("event"), "{divergence}");
}
