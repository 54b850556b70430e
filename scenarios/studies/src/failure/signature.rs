//! Failure signatures, by which failures are grouped: a violated invariant and its place.
//!
//! A run can have several; see [`RunOutcome::signatures`] and [`RunOutcome::lead_with`].

use stormglass_runner::signature::Signature;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_verdict::finding::{Finding, Invariant, Violation};
use stormglass_verdict::pending::Obstacle;

/// Returns the signature of the run's leading violation.
pub fn signature(outcome: &RunOutcome) -> Option<Signature> {
    outcome.violations().first().map(Violation::signature)
}

/// The properties of a failure that shrinking keeps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FailureKey {
    pub(crate) invariant: Invariant,
    pub(crate) signature: Signature,
    /// Cause of a stall. Any job stalls if, for example, its `activate` operation is removed.
    stall: Option<&'static str>,
}

impl FailureKey {
    pub(crate) fn of(violation: &Violation) -> FailureKey {
        let stall = match &violation.finding {
            Finding::Unfinished { what } => match what.obstacle {
                Some(Obstacle::Inactive) => Some("inactive"),
                Some(Obstacle::Alignment { .. }) => Some("alignment"),
                _ => None,
            },
            _ => None,
        };
        FailureKey { invariant: violation.invariant(), signature: violation.signature(), stall }
    }
}
