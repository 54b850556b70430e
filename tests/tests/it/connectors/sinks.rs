//! Sinks of every kind, and data loss through transaction timeouts.

use stormglass_format::budget::LossProof;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_sim::time::Span;
use stormglass_tests::runs::{assert_passes, scenario, setup};
use stormglass_verdict::finding::{Finding, Invariant};

/// Runs the catalog's `outage` with the sink system unreachable for `duration`.
fn outage(duration: &str, more: &[&str], seed: u64) -> RunOutcome {
    let duration = format!("fault.1.isolate.for={duration}");
    let mut settings = vec![duration.as_str()];
    settings.extend(more);
    setup(&scenario("outage", &settings), seed).run()
}

/// The transaction timeout is 10 s, and a transaction begins up to one checkpoint interval (2 s)
/// before the outage. A shorter outage is harmless. A longer one loses records, and the verdict
/// depends on the scenario's assumptions.
#[test]
fn an_outage_beyond_the_transaction_timeout_loses_records() {
    for seed in 0..2 {
        for assumption in [&[][..], &["assume=[]"]] {
            assert_passes(&outage("7500ms", assumption, seed));
        }
        let assumed = outage("10s", &[], seed);
        assert_passes(&assumed);
        let loss = assumed.record_outcomes.harms().next().expect("outputs have expired");
        let [LossProof::Assumption { outage: lasted, timeout }] = loss.proofs[..] else {
            panic!("seed {seed}: {loss:?}")
        };
        assert!(lasted >= timeout && lasted < Span::secs(13) && timeout == Span::secs(10));
        let failing = outage("10s", &["assume=[]"], seed);
        let [violation] = failing.violations() else {
            panic!("seed {seed}: {:?}", failing.findings)
        };
        assert_eq!(violation.invariant(), Invariant::NoLoss);
        let Finding::OutputsExpired { outage: lasted, timeout, enough, .. } = violation.finding
        else {
            panic!("seed {seed}: {violation:?}")
        };
        assert!(lasted >= timeout && lasted < Span::secs(13) && timeout == Span::secs(10));
        let enough = enough.expect("the sinks came after the outage");
        let enough = format!("sink.transaction-timeout={enough}");
        assert_passes(&outage("10s", &["assume=[]", &enough], seed));
    }
}

/// Nothing is lost, and in the end every key has its last value.
#[test]
#[ignore = "slow: many or long runs"]
fn idempotent_sinks_are_exact_in_the_end() {
    for seed in 0..4 {
        for name in ["storm", "word-count"] {
            let settings = ["topology.sinks.publish=idempotent", "sink.rewrite-after=16KiB"];
            assert_passes(&setup(&scenario(name, &settings), seed).run());
        }
    }
}

/// Nothing is lost, and the duplicates that at-least-once allows do occur.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_plain_sinks_repeat_themselves() {
    let settings = ["topology.sinks.publish=plain", "guarantee=at-least-once"];
    let storm = scenario("storm", &settings);
    let outcomes: Vec<RunOutcome> = (0..10).map(|seed| setup(&storm, seed).run()).collect();
    outcomes.iter().for_each(assert_passes);
    let repeated = outcomes.iter().filter(|outcome| outcome.duplicates.outputs > 0).count();
    assert!(repeated >= 2, "only {repeated} of 10 seeds show what at-least-once means");
    for outcome in &outcomes {
        let visible = outcome.published["publish"];
        let repeated = outcome.duplicates.outputs;
        assert_eq!(visible, outcome.input.records + repeated, "seed {}", outcome.seed);
    }
}

/// A sink system that constantly rewrites its log delays commits but loses nothing.
#[test]
fn a_log_that_is_rewritten_forgets_nothing() {
    let storm = scenario("storm", &["sink.rewrite-after=8KiB"]);
    for seed in 20..26 {
        let outcome = setup(&storm, seed).run();
        assert_passes(&outcome);
        let rewritten = outcome.probes.iter().find(|(name, _)| *name == "log-rewritten");
        assert!(rewritten.is_some_and(|(_, hits)| *hits > 3), "seed {seed}: {rewritten:?}");
    }
}
