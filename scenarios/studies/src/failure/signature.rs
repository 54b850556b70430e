//! Failure signatures, by which failures are grouped: the first violated invariant, the component
//! that violated it, and the phase of the run.

use stormglass_runner::signature::Signature;
use stormglass_scenarios::outcome::{InconclusiveReason, RunOutcome, Why};
use stormglass_verdict::finding::{Finding, Invariant, Subject, Violation};
use stormglass_verdict::pending::Obstacle;

/// Returns the signature of the run's first violation. If no component is at fault, it names the
/// role of the responsible processes, or `cluster`.
pub fn signature(outcome: &RunOutcome) -> Option<Signature> {
    let violation = outcome.violations().first()?;
    let component = match &violation.finding {
        Finding::OperatorDiverged { operator, .. } => operator.0.clone(),
        _ => violation.subject.to_string(),
    };
    Some(Signature {
        invariant: violation.invariant().name().to_string(),
        component,
        phase: phase(violation, outcome).to_string(),
    })
}

/// A signature without the phase. Shrinking compares these, because the phase in which a checker
/// notices a violation depends on unrelated faults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FailureKey {
    pub(crate) invariant: Invariant,
    subject: Subject,
    /// Panic message up to its first digit, because numbers differ between runs.
    message: Option<String>,
}

impl FailureKey {
    pub(crate) fn of(violation: &Violation) -> FailureKey {
        let message = match &violation.finding {
            Finding::Panicked { message, .. } | Finding::AssertionFailed { message, .. } => {
                Some(message.0.chars().take_while(|c| !c.is_ascii_digit()).collect())
            }
            Finding::HazardOccurred { hazard, .. } => Some(hazard.0.clone()),
            Finding::OperatorDiverged { operator, .. } => Some(operator.0.clone()),
            Finding::UpgradeHarmed { effect, .. } => Some(effect.0.clone()),
            // Any job stalls if, for example, its `activate` operation is removed.
            Finding::Unfinished { what } => match what.obstacle {
                Some(Obstacle::Inactive) => Some("inactive".into()),
                Some(Obstacle::Alignment { .. }) => Some("alignment".into()),
                _ => None,
            },
            _ => None,
        };
        FailureKey { invariant: violation.invariant(), subject: violation.subject.clone(), message }
    }
}

/// Returns the phase of the run in which the violation occurred: `warm-up` before the first fault;
/// the phase of a restart; `recovery` after the last fault and all restarts; otherwise `faults`.
/// For thresholds and expected rows, which cover the whole run, it is `run`; for an operator that
/// throws after each restore, `restore`.
fn phase(violation: &Violation, outcome: &RunOutcome) -> &'static str {
    let throws = |reason: &InconclusiveReason| matches!(reason.why, Why::CodeFails { .. });
    if violation.invariant() == Invariant::SameRows
        && outcome.findings.inconclusive_reasons.iter().any(throws)
    {
        return "restore";
    }
    if matches!(
        violation.invariant(),
        Invariant::Threshold | Invariant::ExpectedRows | Invariant::SameRows | Invariant::Hazard
    ) {
        return "run";
    }
    let at = violation.at;
    let fault_times = outcome.faults.iter().filter(|fault| fault.took_effect).filter_map(|f| f.at);
    if fault_times.clone().all(|fault| fault > at) {
        return "warm-up";
    }
    for restart in &outcome.restarts {
        let mut end = restart.began;
        for (name, length) in [
            ("detection", restart.detection),
            ("rescheduling", restart.rescheduling),
            ("restore", restart.restore),
            ("replay", restart.replay),
        ] {
            end += length;
            if restart.began <= at && at < end {
                return name;
            }
        }
    }
    match fault_times.max() > Some(at) {
        true => "faults",
        false => "recovery",
    }
}
