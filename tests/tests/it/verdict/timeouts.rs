//! Tests that a timeout without a cause fails a run, and that one with a cause does not.

use std::sync::Arc;

use stormglass_format::scenario::Scenario;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;
use stormglass_sim::time::{Instant, Span};
use stormglass_studies::planted_bugs;
use stormglass_tests::runs::{assert_passes, setup};
use stormglass_verdict::finding::{Finding, Invariant, OpenWork};

const HANG: &str = include_str!("../../../cases/hunt/hang-healed-by-a-timeout.toml");
const SILENT_WORKER: &str = include_str!("../../../cases/hunt/silent-worker-with-phi.toml");
const WORD_COUNT: &str = "name = 'job'\ntopology.name = 'word-count'\n\
    input = { rate = '50/s', words = { count = 500, vocabulary = 20 } }";

fn run(text: &str, settings: &[&str], bug: Option<&str>) -> RunOutcome {
    let scenario = Arc::new(Scenario::parse_with(text, "job.toml", settings).unwrap());
    let bugs = Vec::from_iter(bug.map(|name| planted_bugs::find(name).unwrap().planted));
    Setup { bugs, ..setup(&scenario, 0) }.run()
}

fn times_reached(outcome: &RunOutcome, probe: &str) -> u64 {
    outcome.probes.iter().filter(|(name, _)| **name == *probe).map(|(_, times)| *times).sum()
}

#[test]
fn a_hang_ends_the_run_before_its_timeout() {
    assert_passes(&run(HANG, &[], None));
    let outcome = run(HANG, &[], Some("broken-job-adopted"));
    let finding = &outcome.violations()[0].finding;
    assert!(matches!(finding, Finding::Hangs { work: OpenWork::Checkpoint { .. }, .. }));
    assert!(outcome.ended < Instant::ZERO + Span::secs(12), "{}", outcome.ended);
}

#[test]
fn the_phi_detector_has_a_bound() {
    assert_passes(&run(SILENT_WORKER, &[], None));
    let outcome = run(SILENT_WORKER, &[], Some("silent-from-start"));
    assert_eq!(outcome.violations()[0].invariant(), Invariant::Detection);
}

#[test]
fn a_fault_or_overload_is_a_cause() {
    let stall = "fault=[{ at = '2s', stall-disk = { who = 'store', for = '6s' } }]";
    for cause in [stall, "topology.cpu.count=120ms"] {
        let settings = [cause, "checkpoint.timeout=3s", "checkpoint.tolerated-failures=1000"];
        let outcome = run(WORD_COUNT, &settings, None);
        assert!(times_reached(&outcome, "checkpoint-expired") > 0, "{cause}");
        assert!(outcome.violations().is_empty(), "{cause}: {:?}", outcome.violations());
    }
}

/// The engine once waited for the timeout of a checkpoint whose trigger was lost.
#[test]
fn a_checkpoint_does_not_outlive_a_lost_control_connection() {
    let fault = "fault=[{ at = '2500ms', break-connections = { who = 'worker-1', to = 'leader', \
                 how = 'half-open' } }]";
    for recovery in ["recovery=checkpoints", "recovery=micro-batches"] {
        let outcome = run(WORD_COUNT, &[fault, recovery, "cluster.workers=1"], None);
        assert_passes(&outcome);
        assert!(times_reached(&outcome, "worker-reconnected") > 0, "{recovery}");
        assert_eq!(times_reached(&outcome, "checkpoint-expired"), 0, "{recovery}");
    }
}
