//! Collects the violations and the checks of a run.
//!
//! A `Witness` is an observation with its time and the process that reported it. A violation lists
//! witnesses as its evidence.

use std::ops::Deref;
use std::sync::Arc;

use stormglass_api::topology::Topology;
use stormglass_format::scenario::Guarantee;
use stormglass_sim::time::Instant;

use crate::checks::{CheckFacts, CheckKind, Skipped};
use crate::decision::RunFindings;
use crate::excuse::ExcuseTable;
use crate::expectations::Expectations;
use crate::finding::{Finding, Subject, Violation, Witness};

/// The violations of a run, in the order of discovery.
#[derive(Clone, Debug, Default)]
pub struct Findings {
    /// Whether a checksum of the results differs, so that the full tables are needed to describe
    /// the violation.
    pub needs_tables: bool,
    /// The violations so far, and the evidence.
    pub reported: RunFindings,
    excuses: ExcuseTable,
    /// The job that is checked. Without it, only the first violation of each invariant is kept.
    topology: Option<Arc<Topology>>,
    /// Set in a traced run.
    pub expected: Option<Box<Expectations>>,
    /// The checks that ran and the checks that were skipped. Filled at the end of the run.
    pub checks: Vec<CheckFacts>,
    /// Time of the last observation.
    pub now: Instant,
}

impl Findings {
    /// Creates the findings of a job that has not run yet.
    pub fn new(topology: Arc<Topology>, excuses: ExcuseTable) -> Findings {
        Findings { topology: Some(topology), excuses, ..Findings::default() }
    }
    /// Advances the time to an observation and wraps it for the checkers.
    #[inline]
    pub fn begin_event(&mut self, witness: Witness) -> CheckedEvent<'_> {
        self.now = witness.at;
        CheckedEvent { witness, findings: self }
    }
    /// Records the violation, unless an excuse or an earlier one of its invariant explains it.
    #[cold]
    pub fn raise(&mut self, violation: Violation) {
        if self.reported.excuse_early(&violation, self.excuses) {
            return;
        }
        let explains = |known: &Violation| {
            known.invariant() == violation.invariant()
                && self.topology.as_ref().is_none_or(|job| known.explains(&violation, job))
        };
        if !self.violations().iter().any(explains) {
            self.reported.violations.push(violation);
        }
    }
    /// Reports a violation at the current time, with the observations that explain it.
    #[cold]
    pub fn report(
        &mut self,
        subject: Subject,
        finding: Finding,
        events: impl IntoIterator<Item = Witness>,
    ) {
        let events = events.into_iter().collect();
        self.raise(Violation { subject, finding, at: self.now, events });
    }
    /// Records that a check ran, or why it was skipped.
    pub fn record_check(&mut self, check: CheckKind, result: Result<(), Skipped>) {
        self.checks.push(CheckFacts::new(check, result));
    }
    /// Records the loss and duplicate checks that the delivery guarantee requires.
    pub fn record_guarantee_checks(&mut self, guarantee: Guarantee) {
        if guarantee != Guarantee::AtMostOnce {
            self.record_check(CheckKind::NoLoss, Ok(()));
        }
        if guarantee != Guarantee::AtLeastOnce {
            self.record_check(CheckKind::NoDuplicate, Ok(()));
        }
    }
    /// Records the order-independence check, if the topology is declared commutative.
    pub fn record_order_check(&mut self, topology: &Topology, result: Result<(), Skipped>) {
        if topology.is_commutative() || topology.has_commutative_outputs() {
            self.record_check(CheckKind::AnyOrder, result);
        }
    }
    /// Returns the violations without an excuse, in the order of discovery.
    pub fn violations(&self) -> &[Violation] {
        &self.reported.violations
    }
}

/// The observation being checked, with access to the findings for reporting a violation.
#[derive(Debug)]
pub struct CheckedEvent<'a> {
    witness: Witness,
    /// The findings of the run, to which violations are added.
    pub findings: &'a mut Findings,
}

impl Deref for CheckedEvent<'_> {
    type Target = Witness;
    fn deref(&self) -> &Witness {
        &self.witness
    }
}

impl CheckedEvent<'_> {
    /// Reports a violation that this observation reveals. `before` lists related earlier
    /// observations.
    #[cold]
    pub fn report(
        &mut self,
        subject: Subject,
        finding: Finding,
        before: impl IntoIterator<Item = Witness>,
    ) {
        let mut events: Vec<Witness> = before.into_iter().collect();
        if events.last() != Some(&self.witness) {
            events.push(self.witness);
        }
        self.findings.report(subject, finding, events);
    }
}
