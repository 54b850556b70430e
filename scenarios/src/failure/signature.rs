//! By what failures are told apart: the invariant that broke first, the component that broke it,
//! and what the cluster was about.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::checkers::finding::{Finding, Invariant, Subject, Violation};
use crate::outcome::RunOutcome;

/// What failures of one kind have in common: that which broke first, who broke it and when.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Signature {
    /// The invariant that broke first.
    pub law: String,
    /// The component that broke it; where there is none, the role of the processes that did, or
    /// `cluster`.
    pub component: String,
    /// `calm` before the first fault; in a restart which phase of that; `lull` after the last fault
    /// and all restarts; otherwise `storm`. Of a threshold, which is about all of them, `run`.
    pub phase: String,
}

impl fmt::Display for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} in {}", self.law, self.component, self.phase)
    }
}

impl Signature {
    /// The signature of a run; none unless it is broken.
    pub fn of(outcome: &RunOutcome) -> Option<Signature> {
        let violation = outcome.violations().first()?;
        Some(Signature {
            law: violation.invariant().name().to_string(),
            component: violation.subject.to_string(),
            phase: phase(violation, outcome).to_string(),
        })
    }
}

/// Why a run is broken: a signature without the phase. In which restart a checker notices, and
/// whether other faults are still to come, depends on faults that have nothing to do with it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Reason {
    pub(crate) invariant: Invariant,
    subject: Subject,
    /// The message of a panic, up to the first number: numbers differ from run to run.
    message: Option<String>,
}

impl Reason {
    pub(crate) fn of(violation: &Violation) -> Reason {
        let message = match &violation.finding {
            Finding::Panicked { message, .. } => {
                Some(message.0.chars().take_while(|c| !c.is_ascii_digit()).collect())
            }
            _ => None,
        };
        Reason { invariant: violation.invariant(), subject: violation.subject.clone(), message }
    }
}

/// What the cluster was about when an invariant broke.
fn phase(violation: &Violation, outcome: &RunOutcome) -> &'static str {
    if matches!(violation.invariant(), Invariant::Threshold | Invariant::ExpectedRows) {
        return "run";
    }
    let at = violation.at;
    let struck = outcome.faults.iter().filter(|fault| fault.took_effect).filter_map(|f| f.at);
    if struck.clone().all(|fault| fault > at) {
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
    match struck.max() > Some(at) {
        true => "storm",
        false => "lull",
    }
}
