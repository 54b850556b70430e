//! Who takes part, what a quorum is, and how both change (chapter 4).
//!
//! A change goes through a *joint* membership, in which every decision needs a majority of the old
//! voters and a majority of the new ones. A membership is in force from the moment that it is in
//! the log, committed or not; if its entry is cut off again, so is its force.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::sorted::ascending;

use crate::model::codec::{Decode, Encode};
use crate::raft::types::{Index, ReplicaId};

#[cfg(test)]
mod tests;

/// Who takes part. Sorted, without repetition.
#[derive(Clone, PartialEq, Eq, Debug, Default, Encode, Decode)]
pub struct Membership {
    /// Who votes.
    pub voters: Vec<ReplicaId>,
    /// Who votes as well, as the old half of a joint membership; empty outside of a change (4.3).
    pub outgoing: Vec<ReplicaId>,
    /// Who only listens (4.2.1).
    pub learners: Vec<ReplicaId>,
}

/// How many of so many voters decide: more than half, so that any two decisions share a voter.
pub(super) fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

/// What [`PlantedBug::RaftQuorumEven`] takes for it.
pub(super) fn half(voters: usize) -> usize {
    voters.div_ceil(2)
}

impl Membership {
    /// The simple membership of these voters and learners.
    #[must_use]
    pub fn new(voters: Vec<ReplicaId>, learners: Vec<ReplicaId>) -> Self {
        let (voters, learners) = (ascending(voters), ascending(learners));
        Membership { voters, outgoing: Vec::new(), learners }
    }
    /// Whether it is the middle of a change (4.3).
    #[must_use]
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }
    /// Whether a replica's vote counts, in either half.
    #[must_use]
    pub fn votes(&self, id: ReplicaId) -> bool {
        self.voters.contains(&id) || self.outgoing.contains(&id)
    }
    /// Whether a replica takes part at all.
    #[must_use]
    pub fn contains(&self, id: ReplicaId) -> bool {
        self.votes(id) || self.learners.contains(&id)
    }
    /// Everybody who takes part, each once, in order.
    #[must_use]
    pub fn replicas(&self) -> Vec<ReplicaId> {
        ascending([&self.voters[..], &self.outgoing, &self.learners].concat())
    }
    /// The greatest value that a quorum has reached: of each half, as many as `need` says. None
    /// where nobody votes.
    pub(super) fn agreed<T: Ord + Copy>(
        &self,
        of: impl Fn(ReplicaId) -> T,
        need: fn(usize) -> usize,
    ) -> Option<T> {
        let reached = |voters: &[ReplicaId]| {
            let values = match voters {
                [] => return None,
                // The usual numbers need no memory from the heap.
                [a] => return Some(of(*a)),
                [a, b, c] => &mut [of(*a), of(*b), of(*c)][..],
                _ => &mut voters.iter().map(|id| of(*id)).collect::<Vec<T>>()[..],
            };
            values.sort_unstable_by(|a, b| b.cmp(a));
            values.get(need(voters.len()).saturating_sub(1)).copied()
        };
        let new = reached(&self.voters)?;
        Some(reached(&self.outgoing).map_or(new, |old| old.min(new)))
    }
    /// Bytes in the log and on the wire.
    pub(super) fn size(&self) -> u64 {
        6 + 2 * (self.voters.len() + self.outgoing.len() + self.learners.len()) as u64
    }
}

/// The memberships that a replica may still have to return to: that of its snapshot, then those in
/// its log. Invariant: never empty; indices rise.
#[derive(Clone, Debug)]
pub(super) struct Memberships(Vec<(Index, Arc<Membership>)>);

impl Memberships {
    pub(super) fn new(index: Index, membership: Membership) -> Self {
        Memberships(alloc::vec![(index, Arc::new(membership))])
    }
    pub(super) fn push(&mut self, index: Index, membership: Arc<Membership>) {
        self.0.push((index, membership));
    }
    /// The newest in the log.
    pub(super) fn newest(&self) -> &(Index, Arc<Membership>) {
        self.0.last().expect("the first always stays")
    }
    /// The newest at or before an index.
    pub(super) fn at(&self, index: Index) -> &(Index, Arc<Membership>) {
        self.0.iter().rfind(|(at, _)| *at <= index).unwrap_or(&self.0[0])
    }
    /// Whether a replica votes in any that may be in force somewhere, if the log is known to be
    /// committed up to an index.
    pub(super) fn may_vote(&self, id: ReplicaId, commit: Index) -> bool {
        let settled = self.at(commit).0;
        self.0.iter().any(|(at, membership)| *at >= settled && membership.votes(id))
    }
    /// Forgets those from an index on; whether there were any.
    pub(super) fn truncate(&mut self, from: Index) -> bool {
        let before = self.0.len();
        let keep = self.0.iter().take_while(|(at, _)| *at < from).count();
        self.0.truncate(keep.max(1));
        self.0.len() < before
    }
    /// Forgets those that are older than the one in force at an index.
    pub(super) fn compact(&mut self, through: Index) {
        let old = self.0.iter().filter(|(at, _)| *at <= through).count();
        self.0.drain(..old.saturating_sub(1));
    }
}
