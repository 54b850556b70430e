//! The findings of a run. Checks only add to them, and the verdict is decided from them at the end.
//!
//! A *record outcome* says what became of some input records, for example that they were lost. It
//! is *refused* if the scenario does not allow it. A run is *vacuous* if none of its planned faults
//! took effect.

use stormglass_api::topology::Topology;
use stormglass_runner::signature::Signature;
use stormglass_sim::sorted::ColdSort;
use stormglass_verdict::finding::{Finding, FindingTopology, Invariant, Violation};

use super::{Cause, InconclusiveReason, RunOutcome, Verdict, Why};

/// The results of all checks that did not pass.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// The violated invariants. After [`Findings::decide`], causes come before their symptoms.
    pub violations: Vec<Violation>,
    /// Reasons why the run is inconclusive, even if it has no violation.
    pub inconclusive_reasons: Vec<InconclusiveReason>,
    /// Record outcomes that nothing allows. [`Findings::decide`] turns each into a hazard or drops
    /// it.
    pub refused: Vec<RefusedOutcome>,
}

/// A record outcome that nothing accepts. It is a hazard, unless another finding can explain it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefusedOutcome {
    /// The violation to report if nothing else explains the outcome.
    pub hazard: Violation,
    /// Whether the input and the job alone determine the outcome, so that no inconclusive reason
    /// can explain it.
    pub follows_from_input: bool,
    /// Whether any input comes from the user's own files.
    pub has_own_data: bool,
}

impl Findings {
    /// Whether nothing has been found.
    pub fn is_empty(&self) -> bool {
        self.violations.is_empty()
            && self.inconclusive_reasons.is_empty()
            && self.refused.is_empty()
    }

    /// Adds a reason for an inconclusive verdict, without proofs of lost data.
    pub fn mark_inconclusive(&mut self, cause: Cause, why: Why) {
        self.inconclusive_reasons.push(InconclusiveReason::new(cause, why));
    }

    /// Adds the decided findings of an upstream, earlier or submitted job.
    pub(crate) fn adopt(&mut self, other: Findings, job: &FindingTopology) {
        for violation in other.violations {
            let violation = match violation.finding {
                Finding::Submitted { .. } | Finding::NoCheckpoints { .. } => violation,
                _ => job.attach(violation),
            };
            // The preliminary run of an upstream job may have reported the same violation.
            if !self.violations.contains(&violation) {
                self.violations.push(violation);
            }
        }
        for mut reason in other.inconclusive_reasons {
            reason.job.get_or_insert_with(|| Box::new(job.clone()));
            self.inconclusive_reasons.push(reason);
        }
    }

    /// Adds the findings of the same job without faults, which come before their symptoms.
    pub fn adopt_fault_free(
        &mut self,
        Findings { mut violations, inconclusive_reasons: mut reasons, .. }: Findings,
    ) {
        reasons.iter_mut().for_each(|reason| reason.is_fault_free = violations.is_empty());
        violations
            .retain(|new| self.violations.iter().all(|known| known.invariant() != new.invariant()));
        self.violations.splice(0..0, violations);
        self.inconclusive_reasons.splice(0..0, reasons);
    }

    /// Removes the violations that an inconclusive reason invalidates, sorts causes before their
    /// symptoms, and returns the verdict.
    pub fn decide(&mut self) -> Verdict {
        let Findings { violations, inconclusive_reasons: reasons, refused } = self;
        let has_failed = violations.iter().any(|violation| Rank::of(violation) < Rank::Hazard);
        for refusal in refused.drain(..) {
            let is_explained = has_failed || reasons.iter().any(|reason| reason.explains(&refusal));
            if !is_explained
                && violations.iter().all(|violation| violation.finding != refusal.hazard.finding)
            {
                violations.push(refusal.hazard);
            }
        }
        // The first reason is the main one: prefer one that invalidates a violation, then overload,
        // and put a vacuous run last.
        reasons.cold_sort_by_key(|reason| {
            let is_decisive = violations.iter().any(|violation| reason.voids(violation));
            (!is_decisive, reason.cause != Cause::Overloaded, reason.cause == Cause::Vacuous)
        });
        violations.retain(|violation| !reasons.iter().any(|reason| reason.voids(violation)));
        violations.cold_sort_by_key(Rank::of);
        let failures = violations.iter().map(|violation| match violation.invariant() {
            Invariant::Hazard => Verdict::Hazard,
            _ => Verdict::Failed,
        });
        Verdict::of(failures.chain(reasons.iter().map(|_| Verdict::Inconclusive)))
    }
}

/// The place of a violation in a report. Those of one rank keep the order of their discovery.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// Code that does not repeat its results explains any other violation.
    Determinism,
    Safety,
    /// Ranks after safety, because a job also stalls if it waits for something that it has lost.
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

impl InconclusiveReason {
    /// Whether this reason accounts for a refused record outcome, which is then not reported as a
    /// hazard.
    fn explains(&self, refusal: &RefusedOutcome) -> bool {
        match self.cause {
            _ if refusal.follows_from_input => false,
            Cause::Vacuous | Cause::Undecided => matches!(self.why, Why::TimingDecides { .. }),
            // The job stalls because of the loss.
            Cause::OutOfBudget => !refusal.has_own_data,
            _ => true,
        }
    }

    /// Whether this reason invalidates a violation.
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
        let label = self.verdict.name();
        match (self.violations().first(), self.inconclusive_reason()) {
            (Some(first), _) if self.verdict == Verdict::Failed => {
                format!("{label} ({})", first.invariant())
            }
            (_, Some(reason)) => format!("{label} ({})", reason.why.name()),
            _ => label.to_string(),
        }
    }

    /// Whether the run has no finding, except that no fault may have taken effect.
    pub fn passes_or_is_vacuous(&self) -> bool {
        self.violations().is_empty()
            && self
                .findings
                .inconclusive_reasons
                .iter()
                .all(|reason| reason.cause == Cause::Vacuous)
    }

    /// Whether the run is inconclusive because only faults outside the fault model made it fail.
    pub fn is_outside_model(&self) -> bool {
        self.inconclusive_reason()
            .is_some_and(|reason| matches!(reason.why, Why::OutsideModel { .. }))
    }

    /// Returns the violations, with causes before their symptoms.
    pub fn violations(&self) -> &[Violation] {
        &self.findings.violations
    }

    /// Returns the distinct failures of the run: the first violation, and each further one that
    /// those before it in this list do not explain. `topology` is that of the run's setup.
    pub fn signatures(&self, topology: &Topology) -> Vec<(Signature, &Violation)> {
        let mut distinct: Vec<(Signature, &Violation)> = Vec::new();
        for violation in self.violations() {
            if !distinct.iter().any(|(_, earlier)| earlier.explains(violation, topology)) {
                distinct.push((violation.signature(), violation));
            }
        }
        distinct
    }

    /// Moves the violation with one of [`RunOutcome::signatures`] to the front, so that reports,
    /// cases and shrinking are about it. Does nothing for another signature. Afterwards the list
    /// lacks the failures that the new first violation could explain.
    pub fn lead_with(&mut self, signature: &Signature, topology: &Topology) {
        let is_distinct = self.signatures(topology).iter().any(|(known, _)| known == signature);
        if is_distinct {
            let violations = &mut self.findings.violations;
            violations.cold_sort_by_key(|violation| violation.signature() != *signature);
        }
    }

    /// Returns the main reason if the run is inconclusive.
    pub fn inconclusive_reason(&self) -> Option<&InconclusiveReason> {
        self.findings.inconclusive_reasons.first().filter(|_| self.violations().is_empty())
    }
}
