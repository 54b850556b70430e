//! Members of a Raft group and their quorums (chapter 4).
//!
//! A change passes through a *joint* membership, in which every decision needs a majority of the
//! old voters and a majority of the new ones. A membership takes effect as soon as it is in the
//! log, committed or not, and is reverted if its entry is truncated.
//!
//! Chapter and section numbers refer to Ongaro's dissertation.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode};
use stormglass_sim::sorted::ascending;

use crate::raft::types::{Index, ReplicaId};

#[cfg(test)]
mod tests;

/// Members of a Raft group. Each list is sorted and has no duplicates.
#[derive(Clone, PartialEq, Eq, Debug, Default, Encode, Decode)]
pub struct Membership {
    /// Voting members; the new half of a joint membership.
    pub voters: Vec<ReplicaId>,
    /// Voters of the old half of a joint membership; empty outside of a change (4.3).
    pub outgoing: Vec<ReplicaId>,
    /// Members that receive entries but do not vote (4.2.1).
    pub learners: Vec<ReplicaId>,
}

/// Returns the quorum size: more than half of the voters, so that any two quorums intersect.
pub(super) fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

/// Returns the wrong quorum size that the planted bug `raft-quorum-even` uses.
pub(super) fn half(voters: usize) -> usize {
    voters.div_ceil(2)
}

impl Membership {
    /// Creates a membership that is not joint.
    #[must_use]
    pub fn new(voters: Vec<ReplicaId>, learners: Vec<ReplicaId>) -> Self {
        let (voters, learners) = (ascending(voters), ascending(learners));
        Membership { voters, outgoing: Vec::new(), learners }
    }
    /// Whether this is the intermediate membership of a change (4.3).
    #[must_use]
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }
    /// Whether a replica's vote counts, in either half.
    #[must_use]
    pub fn is_voter(&self, id: ReplicaId) -> bool {
        self.voters.contains(&id) || self.outgoing.contains(&id)
    }
    /// Whether a replica is a voter or a learner.
    #[must_use]
    pub fn contains(&self, id: ReplicaId) -> bool {
        self.is_voter(id) || self.learners.contains(&id)
    }
    /// Returns all voters and learners, sorted and without duplicates.
    #[must_use]
    pub fn replicas(&self) -> Vec<ReplicaId> {
        ascending([&self.voters[..], &self.outgoing, &self.learners].concat())
    }
    /// Returns the greatest value that a quorum of each half has reached, or `None` without voters.
    /// `quorum_size` maps the number of voters to the size of a quorum.
    pub(super) fn quorum_value<T: Ord + Copy>(
        &self,
        value_of: impl Fn(ReplicaId) -> T,
        quorum_size: fn(usize) -> usize,
    ) -> Option<T> {
        let reached = |voters: &[ReplicaId]| {
            let values = match voters {
                [] => return None,
                // Avoids a heap allocation for the common group sizes.
                [a] => return Some(value_of(*a)),
                [a, b, c] => &mut [value_of(*a), value_of(*b), value_of(*c)][..],
                _ => &mut voters.iter().map(|id| value_of(*id)).collect::<Vec<T>>()[..],
            };
            values.sort_unstable_by(|a, b| b.cmp(a));
            values.get(quorum_size(voters.len()).saturating_sub(1)).copied()
        };
        let new = reached(&self.voters)?;
        Some(reached(&self.outgoing).map_or(new, |old| old.min(new)))
    }
    /// Returns the size in bytes in the log and on the wire.
    pub(super) fn size(&self) -> u64 {
        6 + 2 * (self.voters.len() + self.outgoing.len() + self.learners.len()) as u64
    }
}

/// Memberships that a replica may still revert to: the snapshot's, then those in the log.
/// Invariant: never empty, and indices increase.
#[derive(Clone, Debug)]
pub(super) struct MembershipHistory(Vec<(Index, Arc<Membership>)>);

impl MembershipHistory {
    pub(super) fn new(index: Index, membership: Membership) -> Self {
        MembershipHistory(alloc::vec![(index, Arc::new(membership))])
    }
    pub(super) fn push(&mut self, index: Index, membership: Arc<Membership>) {
        assert!(index > self.newest().0, "the indices of memberships increase");
        self.0.push((index, membership));
    }
    pub(super) fn newest(&self) -> &(Index, Arc<Membership>) {
        self.0.last().expect("the first always stays")
    }
    /// Returns the newest membership at or before an index.
    pub(super) fn at(&self, index: Index) -> &(Index, Arc<Membership>) {
        self.0.iter().rfind(|(at, _)| *at <= index).unwrap_or(&self.0[0])
    }
    /// Whether a replica is a voter in any membership that may still be active on some replica,
    /// given that the log is committed up to `commit`.
    pub(super) fn may_vote(&self, id: ReplicaId, commit: Index) -> bool {
        let committed_index = self.at(commit).0;
        self.0
            .iter()
            .any(|(index, membership)| *index >= committed_index && membership.is_voter(id))
    }
    /// Removes the memberships at or after `from`. Returns whether there were any.
    pub(super) fn truncate(&mut self, from: Index) -> bool {
        let before = self.0.len();
        let keep = self.0.iter().take_while(|(index, _)| *index < from).count();
        self.0.truncate(keep.max(1));
        self.0.len() < before
    }
    /// Removes the memberships older than the one that is active at `through`.
    pub(super) fn compact(&mut self, through: Index) {
        let old = self.0.iter().filter(|(index, _)| *index <= through).count();
        self.0.drain(..old.saturating_sub(1));
    }
}
