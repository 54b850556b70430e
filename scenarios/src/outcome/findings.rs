//! The findings of a run. Checks only add to them, and the verdict is decided from them at the end.

use stormglass_sim::sorted::ColdSort;
use stormglass_verdict::finding::{Finding, FindingTopology, Invariant, Violation};

use super::{Cause, RunOutcome, Unjudged, Verdict, Why};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    pub violations: Vec<Violation>,
    /// Reasons why the run cannot be judged, even if it has no violation.
    pub doubts: Vec<Unjudged>,
    /// Empty after the decision.
    pub refused: Vec<RefusedFate>,
}

/// A fate that nothing accepts. It is a hazard, unless another finding can explain it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefusedFate {
    pub hazard: Violation,
    pub follows_from_input: bool,
    pub has_own_data: bool,
}

impl Findings {
    pub fn is_empty(&self) -> bool {
        self.violations.is_empty() && self.doubts.is_empty() && self.refused.is_empty()
    }

    /// Adds a doubt without proofs of lost data.
    pub fn doubt(&mut self, cause: Cause, why: Why) {
        self.doubts.push(Unjudged::new(cause, why));
    }

    /// Adds the decided findings of an upstream, earlier or submitted job.
    pub(crate) fn adopt(&mut self, other: Findings, job: &FindingTopology) {
        for violation in other.violations {
            let violation = match violation.finding {
                Finding::Submitted { .. } | Finding::NoCheckpoints { .. } => violation,
                _ => job.attach(violation),
            };
            // The rehearsal of an upstream job has found the same.
            if !self.violations.contains(&violation) {
                self.violations.push(violation);
            }
        }
        for mut doubt in other.doubts {
            doubt.job.get_or_insert_with(|| Box::new(job.clone()));
            self.doubts.push(doubt);
        }
    }

    /// Adds the findings of the same job without faults, which come before their symptoms.
    pub fn adopt_fault_free(&mut self, Findings { mut violations, mut doubts, .. }: Findings) {
        doubts.iter_mut().for_each(|doubt| doubt.is_fault_free = violations.is_empty());
        violations
            .retain(|new| self.violations.iter().all(|own| own.invariant() != new.invariant()));
        self.violations.splice(0..0, violations);
        self.doubts.splice(0..0, doubts);
    }

    /// Removes the violations that a doubt voids, puts causes before their symptoms, and returns
    /// the verdict.
    pub fn decide(&mut self) -> Verdict {
        let Findings { violations, doubts, refused } = self;
        let is_broken = violations.iter().any(|violation| Rank::of(violation) < Rank::Hazard);
        for fate in refused.drain(..) {
            let is_explained = is_broken || doubts.iter().any(|doubt| doubt.explains(&fate));
            if !is_explained && violations.iter().all(|it| it.finding != fate.hazard.finding) {
                violations.push(fate.hazard);
            }
        }
        doubts.cold_sort_by_key(|doubt| {
            let is_decisive = violations.iter().any(|violation| doubt.voids(violation));
            (!is_decisive, doubt.cause != Cause::Overloaded, doubt.cause == Cause::Vacuous)
        });
        violations.retain(|violation| !doubts.iter().any(|doubt| doubt.voids(violation)));
        violations.cold_sort_by_key(Rank::of);
        let failures = violations.iter().map(|violation| match violation.invariant() {
            Invariant::Hazard => Verdict::Hazard,
            _ => Verdict::Broken,
        });
        Verdict::of(failures.chain(doubts.iter().map(|_| Verdict::CouldNotJudge)))
    }
}

/// The place of a violation in a report. Those of one rank keep the order of their discovery.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// Code that does not repeat its results explains any other violation.
    Determinism,
    Safety,
    /// A job also stands still if it waits for something that it has lost.
    Liveness,
    Hazard,
    Threshold,
}

impl Rank {
    fn of(violation: &Violation) -> Rank {
        match violation.invariant() {
            _ if matches!(violation.finding, Finding::RehearsalDiffers { .. }) => Rank::Determinism,
            Invariant::Progress => Rank::Liveness,
            Invariant::Hazard => Rank::Hazard,
            Invariant::Threshold => Rank::Threshold,
            _ => Rank::Safety,
        }
    }
}

impl Unjudged {
    fn explains(&self, fate: &RefusedFate) -> bool {
        match self.cause {
            _ if fate.follows_from_input => false,
            Cause::Vacuous | Cause::Undecided => matches!(self.why, Why::TimingDecides { .. }),
            // The job stands still because of the loss.
            Cause::OutOfBudget => !fate.has_own_data,
            _ => true,
        }
    }

    /// Whether this doubt removes the ground on which a violation was found.
    fn voids(&self, violation: &Violation) -> bool {
        use Invariant::{ExpectedRows, Hazard, Threshold};
        let invariant = violation.invariant();
        match self.why {
            _ if self.job.is_some() => false,
            _ if matches!(violation.finding, Finding::Submitted { .. }) => false,
            // The simulated job is not the user's. The invariants of the engine hold for any job.
            Why::NotSimulated { .. } => matches!(invariant, ExpectedRows | Hazard | Threshold),
            Why::NotRepeatable { .. } => true,
            // A job that does not finish without faults cannot finish with them.
            _ => self.is_fault_free && matches!(invariant, Invariant::Progress | Threshold),
        }
    }
}

impl RunOutcome {
    /// Sets the verdict, after the last check.
    pub(crate) fn decide(&mut self) {
        self.verdict = self.findings.decide();
    }

    /// Returns the verdict and its reason in a few words.
    pub fn summary(&self) -> String {
        let label = self.verdict.label();
        match (self.violations().first(), self.unjudged()) {
            (Some(first), _) if self.verdict == Verdict::Broken => {
                format!("{label} ({})", first.invariant())
            }
            (_, Some(doubt)) => format!("{label} ({})", doubt.why.name()),
            _ => label.to_string(),
        }
    }

    /// Whether the run has no finding, except that no fault may have taken effect.
    pub fn holds_or_is_vacuous(&self) -> bool {
        self.violations().is_empty()
            && self.findings.doubts.iter().all(|doubt| doubt.cause == Cause::Vacuous)
    }

    /// Returns the violations, with causes before their symptoms.
    pub fn violations(&self) -> &[Violation] {
        &self.findings.violations
    }

    /// Returns the main reason if the run is not judged.
    pub fn unjudged(&self) -> Option<&Unjudged> {
        self.findings.doubts.first().filter(|_| self.violations().is_empty())
    }
}
