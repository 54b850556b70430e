//! The findings about applications, which run in processes of their own and not on the cluster.

use stormglass_runner::difference::AnomalyCounts;

use super::Invariant;
use crate::evidence::AnyValue;

/// The bug of an application, as verdicts, excuses and campaigns see it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ApplicationBug {
    /// The invariant that it violates.
    pub invariant: Invariant,
    /// The name by which failures are grouped, such as `commit-before-effect`.
    pub name: &'static str,
    /// The wrong rows, if the bug is found in a sink.
    pub rows: Option<AnomalyCounts>,
    /// The diagnosis, in the terms of the checker.
    pub details: AnyValue,
}

impl ApplicationBug {
    pub(super) const fn invariant(&self) -> Invariant {
        self.invariant
    }
}
