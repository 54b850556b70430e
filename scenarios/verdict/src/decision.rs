//! The findings of a run, and the function that decides its verdict from them.
//!
//! Checks only add findings. A violation that an excuse takes moves to another list.

use std::collections::BTreeSet;

use stormglass_runner::verdict::Verdict;
use stormglass_sim::sorted::ColdSort;

use crate::checks::Warning;
use crate::evidence::Evidence;
use crate::excuse::{Effect, Excuse, ExcuseTable, Excused};
use crate::finding::{Finding, FindingTopology, Invariant, Violation};
use crate::inconclusive::{Cause, InconclusiveReason, Why};

/// The results of all checks that did not pass, and the evidence that can excuse them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RunFindings {
    /// The violations without an excuse. After [`decide`], causes come before their symptoms.
    pub violations: Vec<Violation>,
    /// The violations with an excuse.
    pub excused: Vec<Excused>,
    /// Reasons why the run is inconclusive, even if it has no violation. After [`decide`], the
    /// first is the main one.
    pub inconclusive_reasons: Vec<InconclusiveReason>,
    /// The facts that excuses read.
    pub evidence: Evidence,
}

/// Applies the excuses, and returns the verdict with the findings in their final order. Deciding
/// again changes nothing, unless findings or evidence were added.
pub fn decide(mut findings: RunFindings, excuses: ExcuseTable) -> (Verdict, RunFindings) {
    let (symptoms, causes): (Vec<_>, Vec<_>) =
        excuses.iter().copied().partition(|excuse| excuse.effect.is_symptom());
    // Only a violation without an excuse can have symptoms.
    for excuses in [causes, symptoms] {
        let mut index = 0;
        while let Some(violation) = findings.violations.get(index).cloned() {
            if findings.try_excuses(&violation, excuses.iter().copied()) {
                findings.violations.remove(index);
            } else {
                index += 1;
            }
        }
    }
    findings.violations.cold_sort_by_key(Rank::of);
    findings.inconclusive_reasons.cold_sort_by_key(|reason| match (&reason.why, reason.cause) {
        (Why::NotRepeatable { .. } | Why::OutsideModel { .. }, _) => 0,
        (Why::NotSimulated { .. }, _) => 1,
        (_, Cause::Overloaded) => 2,
        (_, Cause::Vacuous) => 4,
        _ => 3,
    });
    (findings.verdict(), findings)
}

impl RunFindings {
    /// Whether nothing keeps the run from passing.
    pub fn is_empty(&self) -> bool {
        self.violations.is_empty() && self.inconclusive_reasons.is_empty()
    }

    /// Returns the verdict that [`decide`] has given on these findings.
    pub fn verdict(&self) -> Verdict {
        let failures = self.violations.iter().map(Violation::verdict);
        let reasons = self.inconclusive_reasons.iter().map(|_| Verdict::Inconclusive);
        Verdict::of(failures.chain(reasons))
    }

    /// Returns the names of the excuses that have kept a violation from failing the run.
    pub fn excuse_names(&self) -> BTreeSet<String> {
        let excuses = self.excused.iter().map(|excused| excused.excuse);
        let excuses = excuses.filter(|excuse| !excuse.effect.is_symptom());
        excuses.map(|excuse| excuse.name.to_string()).collect()
    }

    /// Lets an excuse that already applies take a violation, so that this neither ends the run nor
    /// keeps later checks from running. More evidence cannot undo that. Returns whether one has.
    pub fn excuse_early(&mut self, violation: &Violation, excuses: ExcuseTable) -> bool {
        let causes = excuses.iter().copied().filter(|excuse| !excuse.effect.is_symptom());
        self.try_excuses(violation, causes)
    }

    /// Records a violation as excused by the first of `excuses` that applies. Returns false if none
    /// does.
    fn try_excuses(
        &mut self,
        violation: &Violation,
        excuses: impl Iterator<Item = &'static Excuse>,
    ) -> bool {
        for excuse in excuses.filter(|excuse| excuse.covers.contains(&violation.invariant())) {
            let applies = match excuse.effect {
                Effect::Permitted(applies) | Effect::Symptom(applies) => applies(violation, self),
                Effect::Inconclusive(reason_for) => {
                    let Some(reason) = reason_for(violation, self) else { continue };
                    if !self.inconclusive_reasons.contains(&reason) {
                        self.inconclusive_reasons.push(reason);
                    }
                    true
                }
            };
            if applies {
                self.count(excuse, violation);
                return true;
            }
        }
        false
    }

    fn count(&mut self, excuse: &'static Excuse, violation: &Violation) {
        let signature = violation.signature();
        let mut alike = self.excused.iter_mut().filter(|known| known.excuse == excuse);
        match alike.find(|known| known.violation.signature() == signature) {
            Some(known) => known.times += 1,
            None => self.excused.push(Excused { excuse, violation: violation.clone(), times: 1 }),
        }
    }

    /// Adds a reason for an inconclusive verdict, without proofs of lost data.
    pub fn mark_inconclusive(&mut self, cause: Cause, why: Why) {
        self.inconclusive_reasons.push(InconclusiveReason::new(cause, why));
    }

    /// Returns the warnings that have become hazards or reasons to be inconclusive.
    pub fn warnings(&self) -> impl Iterator<Item = &Warning> {
        let harms = self.violations.iter().filter_map(|violation| match &violation.finding {
            Finding::Harm { warning } => Some(&**warning),
            _ => None,
        });
        let gaps = self.inconclusive_reasons.iter().filter_map(|reason| match &reason.why {
            Why::Gap { warning } => Some(&**warning),
            _ => None,
        });
        harms.chain(gaps)
    }

    /// Adds the decided findings of an upstream, earlier or submitted job. Its evidence excuses
    /// nothing in this job.
    pub fn adopt(&mut self, other: RunFindings, job: &FindingTopology) {
        let attach = |violation: Violation| match violation.finding {
            Finding::Submitted { .. } | Finding::NoCheckpoints { .. } => violation,
            _ => job.attach(violation),
        };
        // The preliminary run of an upstream job may have reported the same findings.
        for violation in other.violations.into_iter().map(attach) {
            if !self.violations.contains(&violation) {
                self.violations.push(violation);
            }
        }
        for excused in other.excused {
            let excused = Excused { violation: attach(excused.violation), ..excused };
            if !self.excused.contains(&excused) {
                self.excused.push(excused);
            }
        }
        for mut reason in other.inconclusive_reasons {
            reason.job.get_or_insert_with(|| Box::new(job.clone()));
            self.inconclusive_reasons.push(reason);
        }
    }

    /// Adds the findings of the same job without faults, which come before their symptoms.
    pub fn adopt_fault_free(&mut self, fault_free: RunFindings) {
        let RunFindings { violations, inconclusive_reasons: mut reasons, .. } = fault_free;
        for reason in &mut reasons {
            reason.is_fault_free = violations.is_empty();
        }
        let is_new = |new: &Violation| {
            self.violations.iter().all(|known| known.invariant() != new.invariant())
        };
        let new_violations = Vec::from_iter(violations.into_iter().filter(is_new));
        self.violations.splice(0..0, new_violations);
        self.inconclusive_reasons.splice(0..0, reasons);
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
