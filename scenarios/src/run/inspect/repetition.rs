//! Repeats a run that differs from the oracle. Both execute the user's code, so the difference says
//! nothing about the engine or about state unless that code is deterministic.

use stormglass_verdict::finding::{Finding, Invariant, Violation};

use crate::outcome::RunOutcome;
use crate::run::setup::{RecordOptions, Setup};

/// With this number of runs, a single random choice of two goes unnoticed once in 256 times.
const REPETITIONS: usize = 5;

/// Whether the job can have Rust code of a user. Child processes and hosts have their own checks.
pub(crate) fn is_checked(setup: &Setup) -> bool {
    let is_rust = !setup.topology.is_sql() && setup.host.is_none();
    is_rust && setup.bugs.is_empty() && !setup.record.trusts_children
}

/// Adds a violation of `repeatable` if the repetitions differ from each other.
pub(crate) fn check(setup: &Setup, outcome: &mut RunOutcome) {
    use Invariant::{ConsistentCut, LegalOrder, OutputEqualsOracle, StateEqualsOracle};
    let violations = &mut outcome.findings.violations;
    let Some(first) = violations.first().cloned() else { return };
    let is_of_oracle = matches!(first.finding, Finding::StateInField { .. })
        || [StateEqualsOracle, OutputEqualsOracle, LegalOrder, ConsistentCut]
            .contains(&first.invariant());
    if !is_of_oracle || !is_checked(setup) {
        return;
    }
    let repeat = || {
        let record = RecordOptions { trusts_children: true, ..RecordOptions::default() };
        let again = Setup { record, fail_fast: true, ..setup.clone() }.run();
        (again.digest, again.violations().to_vec())
    };
    let result = repeat();
    if (1..REPETITIONS).any(|_| repeat() != result) {
        let finding = Finding::RehearsalDiffers { seed: setup.plan.seed };
        violations.retain(|other| other.invariant() != Invariant::Repeatable);
        violations.push(Violation { finding, events: Vec::new(), ..first });
    }
}
