//! Input anomalies, tested against the engine with and without its protection for each.

use std::sync::Arc;

use stormglass_api::planted::PlantedBug;
use stormglass_connectors::kafka::bugs::PUBLISHED_TWICE;
use stormglass_engine::task::bugs::{
    FETCHED_OFFSET_UNCHECKED, OFFSET_RESET_SILENT, SINK_WINDOW_IGNORED,
};
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::outcome::record_outcomes::OutcomeRule;
use stormglass_scenarios::outcome::{RunOutcome, Why};
use stormglass_tests::runs::{assert_passes, scenario, setup};
use stormglass_verdict::finding::Invariant;

const SEEDS: std::ops::Range<u64> = 0..6;

/// Returns a small fault-free word count with `settings` applied.
fn fault_free(settings: &[&str]) -> Arc<Scenario> {
    parse(BASE_SCENARIO, settings)
}

/// Returns a small word count with one worker crash and `settings` applied.
fn with_crash(settings: &[&str]) -> Arc<Scenario> {
    let fault = "\n[[fault]]\nat = \"40%..60%\"\ncrash = { who = \"worker\" }\n";
    parse(&format!("{BASE_SCENARIO}{fault}"), settings)
}

const BASE_SCENARIO: &str = r#"
name = "data"
topology.name = "checked-words"
input = { rate = "1k/s", words = { count = 8_000, vocabulary = 300, skew = 1.2 } }
checkpoint.interval = "500ms"
phases.recovery = "60s"
"#;

fn parse(text: &str, settings: &[&str]) -> Arc<Scenario> {
    Arc::new(Scenario::parse_with(text, "data.toml", settings).unwrap_or_else(|p| panic!("{p}")))
}

fn run(scenario: &Arc<Scenario>, seed: u64, bug: Option<PlantedBug>) -> RunOutcome {
    let mut setup = setup(scenario, seed);
    setup.bugs.extend(bug);
    setup.run()
}

fn hits(outcome: &RunOutcome, probe: &str) -> u64 {
    let found = outcome.probes.iter().find(|(name, _)| *name == probe);
    found.unwrap_or_else(|| panic!("there is no probe `{probe}`")).1
}

/// Asserts that the first violation is of one of `invariants`.
fn assert_violates(outcome: &RunOutcome, invariants: &[Invariant]) {
    let first = outcome.violations().first();
    let first = first.unwrap_or_else(|| panic!("seed {}: {:?}", outcome.seed, outcome.findings));
    assert!(invariants.contains(&first.invariant()), "seed {}: {first:?}", outcome.seed);
}

fn why_inconclusive(outcome: &RunOutcome) -> &Why {
    match outcome.inconclusive_reason() {
        Some(reason) => &reason.why,
        _ => panic!("seed {}: {:?}", outcome.seed, outcome.findings),
    }
}

/// About one record in a thousand is malformed. With a dead-letter sink, each is published there
/// once. Without one, the first malformed record stops the job permanently. The run then blames the
/// topology and names the record instead of reporting a loss or a stalled engine.
#[test]
fn a_poison_record_is_a_dead_letter_or_the_end() {
    for seed in SEEDS {
        let outcome = run(&with_crash(&["input.poison=0.1%..0.3%"]), seed, None);
        assert_passes(&outcome);
        let letters = outcome.published["dead-letters"];
        assert!((1..60).contains(&letters), "seed {seed}: {letters} dead letters");
        assert_eq!(outcome.published["publish"] + letters, outcome.input.records);

        let strict = with_crash(&["input.poison=0.1%..0.3%", "topology.name=strict-words"]);
        let outcome = run(&strict, seed, None);
        let why = why_inconclusive(&outcome);
        let Why::CodeFails { failure } = why else { panic!("seed {seed}: {why:?}") };
        assert_eq!(failure.error.0, "not a word");
    }
}

/// A producer resends records. A broker that deduplicates by sequence number appends them once.
/// Without deduplication the log has them twice and the counts are wrong.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_what_is_published_again_is_appended_once() {
    let repeats = with_crash(&["input.repeats=0.5%..2%"]);
    for seed in SEEDS {
        let outcome = run(&repeats, seed, None);
        assert_passes(&outcome);
        assert!(hits(&outcome, "repeat-recognised") > 10, "seed {seed}");
        assert_eq!(outcome.digest, run(&with_crash(&[]), seed, None).digest);
        let outcome = run(&repeats, seed, Some(PUBLISHED_TWICE));
        let invariants =
            [Invariant::StateEqualsOracle, Invariant::OutputEqualsOracle, Invariant::LegalOrder];
        assert_violates(&outcome, &invariants);
    }
}

/// The broker retains records for 3 s, and the job cannot read for longer than that. A source whose
/// next record has expired reports it and stops, and the run proves which records are gone. A
/// source that silently skips ahead loses them, which only the checker notices.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_expired_records_are_reported() {
    let long = ["input.retention=3s", "fault.1.crash.who=broker", "fault.1.crash.down=6s"];
    let short = ["input.retention=20s", "fault.1.crash.who=broker", "fault.1.crash.down=6s"];
    for seed in SEEDS {
        assert_passes(&run(&with_crash(&short), seed, None));
        let outcome = run(&with_crash(&long), seed, None);
        let why = why_inconclusive(&outcome);
        assert!(matches!(why, Why::Unfinished { .. }), "seed {seed}: {why:?}");
        assert!(outcome.record_outcomes.count(OutcomeRule::Retention) > 0, "seed {seed}");
        let outcome = run(&with_crash(&long), seed, Some(OFFSET_RESET_SILENT));
        assert_violates(
            &outcome,
            &[Invariant::NoLoss, Invariant::LegalOrder, Invariant::ConsistentCut],
        );
        let lost =
            outcome.violations().iter().any(|violation| violation.invariant() == Invariant::NoLoss);
        assert!(lost, "seed {seed}: {:?}", outcome.findings);
    }
}

/// Bursts and shifting hot keys cause temporary lag but no loss.
#[test]
fn bursts_and_shifting_keys_are_caught_up_with() {
    let baseline = run(&with_crash(&[]), 1, None);
    for seed in SEEDS {
        let burst = r#"input.burst={ times = "4..8", every = "1s..2s", for = "300ms..600ms" }"#;
        let scenario = with_crash(&[burst, "input.words.shift=500ms..1s"]);
        let outcome = run(&scenario, seed, None);
        assert_passes(&outcome);
        assert!(outcome.input.duration < baseline.input.duration, "seed {seed}");
    }
}

/// The sink system handles a fifth of the input rate. A sink that waits for it propagates
/// backpressure to the sources, so the backlog stays at the broker. A sink that does not wait piles
/// the backlog up at the sink system.
#[test]
fn a_slow_sink_system_slows_the_sources_down() {
    let scenario = fault_free(&[
        "input.rate=5k/s",
        "input.words.count=30000",
        "topology.sinks.publish=plain",
        "guarantee=at-least-once",
        "checkpoint.timeout=1h",
        "flow.credits=128",
        "sink.service=1ms",
        "phases.recovery=180s",
    ]);
    let outcome = run(&scenario, 3, None);
    assert_passes(&outcome);
    assert!(hits(&outcome, "sink-stalled") > 0);
    let protected = outcome.flow.max_lag;
    let unprotected = run(&scenario, 3, Some(SINK_WINDOW_IGNORED)).flow.max_lag;
    assert!(protected > 5_000, "{protected} records wait at the broker");
    assert!(unprotected < 2_000, "{unprotected} records wait at the broker");
}

/// For a while the broker's replies start before the requested offset, as replies with whole
/// batches do. A source skips the records that it has already read. Without the offset check they
/// count twice.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_source_reads_what_it_asked_for() {
    let fault = r#"
[[fault]]
at = "30%..60%"
rewind = { who = "broker", records = "5..800", for = "500ms..2s" }
"#;
    let scenario = parse(&format!("{BASE_SCENARIO}{fault}"), &[]);
    for seed in SEEDS {
        let outcome = run(&scenario, seed, None);
        assert_passes(&outcome);
        assert!(outcome.faults[0].took_effect && hits(&outcome, "old-records-skipped") > 0);
        let outcome = run(&scenario, seed, Some(FETCHED_OFFSET_UNCHECKED));
        assert_violates(
            &outcome,
            &[Invariant::LegalOrder, Invariant::ConsistentCut, Invariant::NoDuplicate],
        );
    }
}

#[test]
fn a_source_may_wait_for_its_next_poll() {
    let settings = ["flow.poll=3min", "input.rate=10/s", "input.words.count=80"];
    assert_passes(&run(&fault_free(&settings), 0, None));
}

/// The broker is asked to delete records. Records covered by completed checkpoints are not needed,
/// even by a restore. The loss of any other record is reported.
#[test]
fn deleted_records_are_reported() {
    let faults = r#"
[[fault]]
at = "60%"
trim = { who = "broker", keep = 1_000 }

[[fault]]
at = "60%"
crash = { who = "worker" }
"#;
    let scenario = parse(&format!("{BASE_SCENARIO}{faults}"), &[]);
    let late =
        parse(&format!("{BASE_SCENARIO}{faults}"), &["fault.1.trim.keep=0", "fault.1.at=61%"]);
    for seed in SEEDS {
        let outcome = run(&scenario, seed, None);
        assert_passes(&outcome);
        assert!(outcome.faults.iter().all(|fault| fault.took_effect), "{:?}", outcome.faults);
        let outcome = run(&late, seed, None);
        assert!(matches!(why_inconclusive(&outcome), Why::Unfinished { .. }), "seed {seed}");
        assert!(outcome.record_outcomes.count(OutcomeRule::Retention) > 0, "seed {seed}");
    }
}

/// The engine tolerates all input anomalies at once.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_the_data_storm_passes() {
    let storm = scenario("data-storm", &[]);
    let mut effective = [0; 6];
    for seed in 0..8 {
        let outcome = run(&storm, seed, None);
        assert_passes(&outcome);
        for fault in &outcome.faults {
            effective[fault.number - 1] += u32::from(fault.took_effect);
        }
        assert!(outcome.published["dead-letters"] > 0 && hits(&outcome, "repeat-recognised") > 0);
    }
    assert!(effective.iter().all(|times| *times > 0), "{effective:?}");
}
