//! Verifies that tasks of the current assignment run only on workers whose supervisors are cluster
//! members (`only-members`).
//!
//! Does not verify: that members are used evenly. The scheduler asserts that for each new schedule,
//! and `rebalance` verifies that a member's departure leads to one.

use stormglass_format::scenario::Role;
use stormglass_verdict::finding::{ClusterFinding, Invariant, Subject};
use stormglass_verdict::report::{CheckedEvent, Findings};

use crate::checkers::checker::{Checker, ClusterSnapshot, RunDescription};

#[derive(Clone, Debug)]
pub(crate) struct MembershipChecker;

impl Checker for MembershipChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::OnlyMembers];

    fn new(_: &RunDescription) -> Self {
        MembershipChecker
    }

    fn on_observation(&mut self, _: &mut CheckedEvent<'_>) {}

    fn on_cluster_snapshot(&mut self, snapshot: &ClusterSnapshot<'_>, findings: &mut Findings) {
        if let Some((generation, worker)) = snapshot.non_member {
            let finding = ClusterFinding::NoMember { generation }.for_process(worker);
            findings.report(Subject::Role(Role::Worker), finding, []);
        }
    }
}
