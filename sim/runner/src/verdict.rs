//! The verdict of any command. Checks collect findings, and [`decide`] weighs them once.

use stormglass_sim::units::{Names, Share};

/// The verdicts, from the best to the worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Names)]
#[names(what = "a verdict", plural = "verdicts")]
pub enum Verdict {
    /// No check has found a violation or a doubt.
    #[default]
    Holds,
    /// No check has found a violation, but there is a reason for doubt.
    CouldNotJudge,
    /// The engine works as specified, and its design harms this job.
    Hazard,
    /// An invariant is broken, or a threshold is missed.
    Broken,
}

/// Returns the first of the worst findings, or the `claim` that holds if none speaks against it.
/// A finding is a reason, with the verdict that it would give alone.
pub fn decide<T>(claim: T, findings: impl IntoIterator<Item = (Verdict, T)>) -> (Verdict, T) {
    let mut decision = (Verdict::Holds, claim);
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

    /// Weighs the runs that are not judged: they count only beyond their allowed share.
    pub fn of_unjudged(unjudged: u64, runs: u64, allowed: Share) -> Verdict {
        let are_too_many = unjudged * 1_000_000 > runs * u64::from(allowed.0);
        if runs == 0 || are_too_many { Verdict::CouldNotJudge } else { Verdict::Holds }
    }

    pub fn is_failure(self) -> bool {
        self >= Verdict::Hazard
    }

    /// Returns the word for people. Files have the [`name`](Self::name).
    pub fn label(self) -> &'static str {
        if self == Verdict::CouldNotJudge { "not judged" } else { self.name() }
    }
}
