//! Verifies that each entry that a leader commits is durable on a quorum of the membership in its
//! log (`durable-quorum`), and that a leader changes the membership only after a commit in its term
//! and not during another change (`one-change`).
//!
//! Does not verify: *which* replicas form the quorum. Trace points report only the number of
//! voters, and for a joint membership only that of the new configuration. An entry that is lost
//! because a non-voter was counted violates `leader-completeness`.
//!
//! Committing an entry of an older term by counting replicas passes this check: the entry is
//! durable, although the commit is unsafe.

use stormglass_cluster::raft::{Index, Term};
use stormglass_sim::node::NodeId;
use stormglass_verdict::finding::{RaftFinding, Subject, Witness};
use stormglass_verdict::report::CheckedEvent;

use super::{RaftChecker, Replica};
use crate::checkers::checker::MembershipSize;

/// Number of commits kept for checking memberships that are reported late.
const MAX_RECENT_COMMITS: usize = 64;

/// A commit declared by a leader.
#[derive(Clone, Debug)]
pub(crate) struct LeaderCommit {
    index: Index,
    /// Replicas on which the entry at `index` was durable at that time.
    durable_on: Vec<NodeId>,
    witness: Witness,
}

impl Replica {
    /// Whether the entry is durable in any of the replica's possible logs.
    fn has_durable(&self, index: Index, term: Term) -> bool {
        let has_entry =
            |log: &super::TermLog| log.is_in_snapshot(index) || log.term_at(index) == Some(term);
        self.durable >= index && self.logs.possible().iter().any(has_entry)
    }
    /// Lowers the durable index after the entries from `from` on were removed.
    pub(crate) fn truncate_durable(&mut self, from: Index) {
        self.durable = self.durable.min(Index(from.0.saturating_sub(1)));
    }
}

impl RaftChecker {
    /// Checks that the entry at a leader's new commit index is durable on a quorum.
    pub(crate) fn check_durable_quorum(&mut self, index: Index, event: &mut CheckedEvent<'_>) {
        let Some(leader) = self.replicas.get(&event.node).filter(|leader| !leader.is_untracked)
        else {
            return;
        };
        let Some(term) = leader.logs.certain().and_then(|log| log.term_at(index)) else { return };
        let holders = self.replicas.iter().filter(|(_, r)| r.has_durable(index, term));
        let durable_on = holders.map(|(node, _)| *node).collect();
        let commit = LeaderCommit { index, durable_on, witness: **event };
        if let Some(MembershipSize { voters, .. }) = self.membership(event.node) {
            self.check_majority(&commit, (index, term), voters, event);
        }
        if self.recent_commits.len() >= MAX_RECENT_COMMITS {
            self.recent_commits.pop_front();
        }
        self.recent_commits.push_back(commit);
    }

    /// Checks an earlier commit against a membership that was reported only after its entry was
    /// committed.
    pub(crate) fn check_late_membership(
        &mut self,
        index: Index,
        term: Term,
        voters: u16,
        event: &mut CheckedEvent<'_>,
    ) {
        if self.committed.term_at(index) != Some(term) {
            return;
        }
        let at = self.recent_commits.partition_point(|commit| commit.index < index);
        if let Some(commit) = self.recent_commits.get(at).cloned() {
            self.check_majority(&commit, (index, term), voters, event);
        }
    }

    /// Reports a commit that was not durable on a majority of `voters`.
    fn check_majority(
        &self,
        commit: &LeaderCommit,
        entry: (Index, Term),
        voters: u16,
        event: &mut CheckedEvent<'_>,
    ) {
        if commit.durable_on.len() > usize::from(voters / 2) {
            return;
        }
        let (replica, index, having) =
            (commit.witness.node, commit.index, commit.durable_on.clone());
        let finding =
            RaftFinding::CommittedWithoutQuorum { index, having, voters }.for_replica(replica);
        let appended = self.entries.get(&entry).map(|known| known.witness);
        event.report(Subject::COORDINATOR, finding, appended.into_iter().chain([commit.witness]));
    }

    /// Records a membership change. If the replica is the leader, checks that the change is
    /// allowed.
    pub(crate) fn check_membership_change(&mut self, index: Index, event: &mut CheckedEvent<'_>) {
        let Some(replica) = self.replicas.get_mut(&event.node) else { return };
        let previous_change = replica
            .last_change
            .replace((index, **event))
            .filter(|(previous_change, _)| *previous_change < index);
        let Some(term) = replica.leader_term.filter(|_| index > replica.commit) else { return };
        let commit = replica.commit;
        let pending = previous_change.filter(|(previous_change, _)| *previous_change > commit);
        if let Some((pending, first)) = pending {
            let finding = RaftFinding::OverlappingChange { index, pending }.for_replica(event.node);
            event.report(Subject::COORDINATOR, finding, [first]);
        } else if replica.logs.certain().is_some_and(|log| log.term_at(commit) < Some(term)) {
            let finding = RaftFinding::EarlyChange { index, term }.for_replica(event.node);
            event.report(Subject::COORDINATOR, finding, []);
        }
    }
}
