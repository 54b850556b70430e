//! The verdict of any command. Checks collect findings, and [`decide`] picks the worst.

use stormglass_sim::units::{Names, Share};

/// The verdicts, from the best to the worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Names)]
#[names(what = "a verdict", plural = "verdicts")]
pub enum Verdict {
    /// No check has found a violation, and the checks are conclusive.
    #[default]
    Passed,
    /// No check has found a violation, but the checks are not conclusive.
    Inconclusive,
    /// The engine works as specified, but its semantics give this job wrong results.
    Hazard,
    /// An invariant is violated, or a threshold is missed.
    Failed,
}

/// Returns the worst finding with its verdict, preferring the first among equals. If no finding is
/// worse than "passed", returns `claim`. Each finding is a reason, paired with the verdict that it
/// would give alone.
pub fn decide<T>(claim: T, findings: impl IntoIterator<Item = (Verdict, T)>) -> (Verdict, T) {
    let mut decision = (Verdict::Passed, claim);
    for (verdict, reason) in findings {
        if verdict > decision.0 {
            decision = (verdict, reason);
        }
    }
    decision
}

impl Verdict {
    /// Returns the verdict of [`decide`] on findings without reasons.
    pub fn of(findings: impl IntoIterator<Item = Verdict>) -> Verdict {
        decide((), findings.into_iter().map(|verdict| (verdict, ()))).0
    }

    /// Returns the verdict on a set of runs without failures: inconclusive if there are none, or if
    /// more than the `allowed` share of them is inconclusive.
    pub fn of_inconclusive(inconclusive: u64, runs: u64, allowed: Share) -> Verdict {
        let are_too_many = inconclusive * 1_000_000 > runs * u64::from(allowed.0);
        if runs == 0 || are_too_many { Verdict::Inconclusive } else { Verdict::Passed }
    }

    /// Whether the verdict is "failed" or "hazard".
    pub fn is_failure(self) -> bool {
        self >= Verdict::Hazard
    }
}
