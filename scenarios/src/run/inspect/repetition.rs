//! Tests whether user code is deterministic, by repeating a run that differs from the oracle.
//!
//! The engine and the oracle both execute the user's code. Unless that code is deterministic, a
//! difference between them says nothing about the engine or the job's state.

use stormglass_verdict::finding::{Finding, Invariant, Violation};

use crate::outcome::RunOutcome;
use crate::run::setup::{RecordOptions, Setup};

/// With this many runs, a single random choice between two values goes unnoticed once in 256 times.
const REPETITIONS: usize = 5;

/// Whether the job can contain a user's Rust code, and no planted bug is to blame. Subprocesses and
/// hosts have their own checks.
pub(crate) fn has_rust_code(setup: &Setup) -> bool {
    !setup.topology.is_sql() && setup.host.is_none() && setup.bugs.is_empty()
}

/// If the first violation is a difference from the oracle, repeats the run, and adds a violation of
/// `repeatable` if the repetitions pass, or differ from each other.
pub(crate) fn check(setup: &Setup, outcome: &mut RunOutcome) {
    use Invariant::{ConsistentCut, LegalOrder, OutputEqualsOracle, StateEqualsOracle};
    let violations = &mut outcome.findings.violations;
    let Some(first) = violations.first().cloned() else { return };
    let is_of_oracle =
        matches!(first.finding, Finding::StateInField { .. } | Finding::RowsDependOnField { .. })
            || [StateEqualsOracle, OutputEqualsOracle, LegalOrder, ConsistentCut]
                .contains(&first.invariant());
    if !is_of_oracle || !has_rust_code(setup) || setup.record.skips_repetitions {
        return;
    }
    let repeat = || {
        let record = RecordOptions { skips_repetitions: true, ..RecordOptions::default() };
        let again = Setup { record, fail_fast: true, ..setup.clone() }.run();
        (again.digest, again.violations().to_vec())
    };
    let result = repeat();
    // Memory that outlives a run can make all later ones agree with each other, and pass.
    let has_vanished = result.1.is_empty() && result.0 != outcome.digest;
    if has_vanished || (1..REPETITIONS).any(|_| repeat() != result) {
        let finding = Finding::RehearsalDiffers { seed: setup.plan.run_seed() };
        violations.push(Violation { finding, events: Vec::new(), ..first });
    }
}
