//! Excuses: the reasons why a reported violation does not fail a run.
//!
//! A checker reports each violation, and never asks whether it is excusable. To add an excuse,
//! define it beside its checker, add its [`Evidence`](crate::evidence::Evidence) where the
//! simulator knows it, and list it in the table that the checkers get.

use std::fmt;

use stormglass_runner::verdict::Verdict;

use crate::decision::{RunFindings, decide};
use crate::finding::{Invariant, Violation};
use crate::inconclusive::InconclusiveReason;

/// All excuses of a run. The first that applies to a violation takes it.
pub type ExcuseTable = &'static [&'static Excuse];

/// A reason why a violation does not fail a run.
pub struct Excuse {
    /// The name in reports, campaigns and the reference.
    pub name: &'static str,
    /// The invariants to whose violations it can apply.
    pub covers: &'static [Invariant],
    /// The rule of the real system that justifies it, and its limits.
    pub rule: &'static str,
    /// What becomes of the run, and the test of whether the cause can reach the violation.
    pub effect: Effect,
}

/// The effect of an excuse on the verdict. A test that holds must still hold with more evidence.
#[derive(Debug)]
pub enum Effect {
    /// The run can pass.
    Permitted(fn(&Violation, &RunFindings) -> bool),
    /// The run is inconclusive, for the reason that the test returns.
    Inconclusive(fn(&Violation, &RunFindings) -> Option<InconclusiveReason>),
    /// Another violation causes this one, and fails the run.
    Symptom(fn(&Violation, &RunFindings) -> bool),
}

/// The violations with one signature that one excuse has taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Excused {
    /// The excuse that applies to them.
    pub excuse: &'static Excuse,
    /// The first of them.
    pub violation: Violation,
    /// Their number.
    pub times: u64,
}

impl Excuse {
    /// Asserts that it takes the violation `explained` only with its `cause`, and none of `bugs`.
    ///
    /// # Panics
    /// If it does not, or if there is no bug to try.
    pub fn assert_bounds(
        &'static self,
        table: ExcuseTable,
        cause: &RunFindings,
        explained: &Violation,
        bugs: &[Violation],
    ) {
        let decide_with = |cause: &RunFindings, violation: &Violation| {
            let mut findings = cause.clone();
            findings.violations.push(violation.clone());
            decide(findings, table)
        };
        let expected = match self.effect {
            Effect::Permitted(_) => Verdict::Passed,
            Effect::Inconclusive(_) => Verdict::Inconclusive,
            Effect::Symptom(_) => Verdict::Failed,
        };
        let (verdict, findings) = decide_with(cause, explained);
        let excused = Excused { excuse: self, violation: explained.clone(), times: 1 };
        assert_eq!((verdict, findings.excused), (expected, vec![excused]), "{self:?}");
        assert!(decide_with(&RunFindings::default(), explained).0.is_failure(), "{self:?}");
        assert!(!bugs.is_empty(), "{self:?}");
        for bug in bugs {
            let (_, findings) = decide_with(cause, bug);
            assert!(findings.violations.contains(bug), "{self:?}: {findings:#?}");
        }
    }
}

impl Effect {
    /// Returns the name in reports and in the reference.
    pub const fn name(&self) -> &'static str {
        match self {
            Effect::Permitted(_) => "permitted",
            Effect::Inconclusive(_) => "inconclusive",
            Effect::Symptom(_) => "symptom",
        }
    }

    /// Whether the excuse needs another violation.
    pub const fn is_symptom(&self) -> bool {
        matches!(self, Effect::Symptom(_))
    }
}

impl PartialEq for Excuse {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for Excuse {}

impl fmt::Debug for Excuse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}
