//! The verdict of a run, and queries about the findings from which it follows.
//!
//! A run is *vacuous* if none of its planned faults took effect.

use stormglass_api::topology::Topology;
use stormglass_format::problem::Diagnostic;
use stormglass_runner::signature::Signature;
use stormglass_sim::sorted::ColdSort;
use stormglass_verdict::decision::decide;
use stormglass_verdict::finding::Violation;

use super::{Cause, InconclusiveReason, RunOutcome, Verdict, Why};
use crate::excuses::EXCUSES;

impl RunOutcome {
    /// Sets the verdict from the findings so far.
    pub(crate) fn decide(&mut self) {
        let (verdict, findings) = decide(std::mem::take(&mut self.findings), EXCUSES);
        self.warnings.retain(|warning| findings.warnings().all(|known| known != warning));
        self.verdict = verdict;
        self.findings = findings;
    }

    /// Adds a violation, or counts it under the excuse that already applies.
    pub fn report(&mut self, violation: Violation) {
        if !self.findings.excuse_early(&violation, EXCUSES) {
            self.findings.violations.push(violation);
        }
    }

    /// Returns the outcome, if each rule of the user could be evaluated.
    ///
    /// # Errors
    /// The error of a rule, with its place.
    pub fn unless_rule_is_invalid(self) -> Result<RunOutcome, Diagnostic> {
        self.rule_error.clone().map_or(Ok(self), Err)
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
