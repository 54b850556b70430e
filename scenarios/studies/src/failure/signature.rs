//! Failure signatures, by which failures are grouped: the first broken invariant, the component
//! that broke it, and the phase of the run.

use stormglass_runner::signature::Signature;
use stormglass_scenarios::outcome::{RunOutcome, Unjudged, Why};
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
            // Without `activate`, for example, any job stands still.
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

/// Returns the phase of the run in which the violation occurred: `calm` before the first fault;
/// the phase of a restart; `lull` after the last fault and all restarts; otherwise `storm`. For
/// thresholds and expected rows, which cover the whole run, it is `run`; for an operator that
/// throws after each restore, `restore`.
fn phase(violation: &Violation, outcome: &RunOutcome) -> &'static str {
    let throws = |doubt: &Unjudged| matches!(doubt.why, Why::CodeFails { .. });
    if violation.invariant() == Invariant::SameRows && outcome.findings.doubts.iter().any(throws) {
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
        return "calm";
    }
    for restart in &outcome.restarts {
        let mut end = restart.began;
        for (name, length) in [
            ("detection", restart.detection),
            ("decision", restart.decision),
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
        true => "storm",
        false => "lull",
    }
}
