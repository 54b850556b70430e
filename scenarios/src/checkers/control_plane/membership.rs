//! Verifies: that tasks run only on workers whose supervisors are members of the cluster, as soon
//! as they follow the current plan (`only-members`).
//!
//! Does not verify: that members are used evenly.

use stormglass_format::scenario::Role;

use crate::checkers::checker::{Checker, Conditions, Findings, Look, Seen};
use crate::checkers::finding::{ClusterFinding, Invariant, Subject};

/// Looks at assignments.
#[derive(Clone, Debug)]
pub(crate) struct Members;

impl Checker for Members {
    const INVARIANTS: &[Invariant] = &[Invariant::OnlyMembers];

    fn new(_: &Conditions) -> Self {
        Members
    }

    fn observed(&mut self, _: &mut Seen<'_>) {}

    fn looked(&mut self, look: &Look<'_>, findings: &mut Findings) {
        if let Some((generation, worker)) = look.outsider {
            let what = ClusterFinding::NoMember { generation }.of(worker);
            findings.report(Subject::Role(Role::Worker), what, []);
        }
    }
}
