//! Membership changes (chapter 4).
//!
//! Section numbers and quotations refer to Ongaro's Raft dissertation. A *joint* membership has
//! both the new voters and the outgoing ones, and needs a majority of each. `self.bug(..)` is false
//! unless that bug is planted.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::time::Instant;

use crate::probes::Probe;
use crate::raft::bugs;
use crate::raft::entry::EntryBody;
use crate::raft::follower_progress::Progress;
use crate::raft::membership::{Membership, half, majority};
use crate::raft::output::{RaftOutput, RaftPoint, probe};
use crate::raft::replica::Raft;
use crate::raft::types::{Index, RaftRefusal, ReplicaId};

impl Raft {
    /// Returns the greatest value that a quorum of `membership` has reached.
    pub(super) fn quorum_value<T: Ord + Copy>(
        &self,
        membership: &Membership,
        value_of: impl Fn(ReplicaId) -> T,
        out: &mut Vec<RaftOutput>,
    ) -> Option<T> {
        let correct = membership.quorum_value(&value_of, majority);
        if self.switches.reports(bugs::RAFT_QUORUM_EVEN) {
            let wrong = membership.quorum_value(&value_of, half);
            if self.bug(bugs::RAFT_QUORUM_EVEN, wrong != correct, out) {
                return wrong;
            }
        }
        correct
    }

    /// Returns the highest value that a quorum has reached, given the leader's value and a function
    /// that returns a follower's. `None` if this replica does not lead.
    pub(super) fn quorum_progress<T: Ord + Copy + Default>(
        &self,
        leader_value: T,
        follower_value: impl Fn(&Progress) -> T,
        out: &mut Vec<RaftOutput>,
    ) -> Option<T> {
        let leading = self.leader_state.as_ref()?;
        let value_of = |id| match leading.progress.get(&id) {
            Some(progress) => follower_value(progress),
            None if id == self.id => leader_value,
            None => T::default(),
        };
        self.quorum_value(&self.membership, value_of, out)
    }

    /// "A server that is not part of its own latest configuration should still start new elections,
    /// as it might still be needed until the Cnew entry is committed" (4.2.2).
    pub(super) fn may_campaign(&self) -> bool {
        self.memberships.may_vote(self.id, self.commit)
    }

    /// "A server always uses the latest configuration in its log, regardless of whether the entry
    /// is committed" (4.1).
    pub(super) fn reconfigure(&mut self, now: Instant, out: &mut Vec<RaftOutput>) {
        let (mut index, mut newest) = self.memberships.newest().clone();
        let (committed_index, committed) = self.memberships.at(self.commit);
        if self.bug(bugs::RAFT_MEMBERSHIP_LATE, *committed_index != index, out) {
            (index, newest) = (*committed_index, committed.clone());
        }
        if self.membership_index == index && self.membership == newest {
            return;
        }
        self.membership = newest;
        self.membership_index = index;
        let voters = u16::try_from(self.membership.voters.len()).unwrap_or(u16::MAX);
        let joint = self.membership.is_joint();
        out.push(RaftOutput::Point(RaftPoint::MembershipChanged { index, voters, joint }));
        if let Some(leading) = &mut self.leader_state {
            let members = self.membership.replicas();
            leading.progress.retain(|id, _| members.contains(id));
            for id in members.into_iter().filter(|id| *id != self.id) {
                // The new member first receives the entry that is being appended.
                let next = self.log.last();
                leading.progress.entry(id).or_insert_with(|| Progress::new(next, now));
            }
        }
    }

    /// Whether `membership` is the newest membership and is committed.
    #[must_use]
    pub fn is_membership_committed(&self, membership: &Membership) -> bool {
        let (newest_index, newest) = self.memberships.newest();
        *newest_index <= self.commit && **newest == *membership
    }

    /// Starts a membership change. The leader must have committed an entry of its term, and no
    /// other change may be pending. If the voters change, the leader enters a joint membership and
    /// later leaves it automatically.
    ///
    /// # Errors
    /// If this replica is not the leader, a leadership transfer or another change is pending, or
    /// the new membership has no voter or lists a voter as a learner.
    pub fn change_membership(
        &mut self,
        voters: Vec<ReplicaId>,
        learners: Vec<ReplicaId>,
        now: Instant,
        out: &mut Vec<RaftOutput>,
    ) -> Result<Index, RaftRefusal> {
        self.check_can_propose()?;
        let mut next = Membership::new(voters, learners);
        let overlaps = next.learners.iter().any(|id| next.voters.contains(id));
        if next.voters.is_empty() || overlaps {
            return Err(RaftRefusal::BadMembership);
        }
        let (newest_index, newest) = self.memberships.newest().clone();
        let pending = newest_index > self.commit || newest.is_joint() || !self.is_ready_leader();
        probe(Probe::RaftChangeRefused, pending, out);
        if pending && !self.bug(bugs::RAFT_MEMBERSHIP_UNGUARDED, true, out) {
            return Err(RaftRefusal::ChangePending);
        }
        if next.voters != newest.voters {
            next.outgoing.clone_from(&newest.voters);
        }
        let index = self.append_as_leader([EntryBody::Membership(Arc::new(next))], now, out);
        self.assert_invariants();
        Ok(index)
    }

    /// Acts on a committed membership as the leader: leaves a joint membership (4.3), or steps down
    /// if it is no longer a voter (4.2.2).
    pub(super) fn advance_membership(&mut self, now: Instant, out: &mut Vec<RaftOutput>) {
        let (newest_index, newest) = self.memberships.newest().clone();
        if self.leader_state.is_none() || newest_index > self.commit {
            return;
        }
        if newest.is_joint() {
            let mut simple = Membership::clone(&newest);
            simple.outgoing.clear();
            self.append_as_leader([EntryBody::Membership(Arc::new(simple))], now, out);
            if self.membership.voters == [self.id] {
                // A sole voter is its own quorum, and may get no further reply to the open round.
                self.confirm_rounds(now, out);
            }
        } else if !newest.voters.contains(&self.id) {
            out.push(RaftOutput::Probe(Probe::RaftLeaderRemoved));
            self.step_down(now, out);
        }
    }

    /// Whether this replica knows of an unfinished membership change, which blocks leadership
    /// transfer.
    pub(super) fn has_pending_change(&self, out: &mut Vec<RaftOutput>) -> bool {
        let (newest_index, newest) = self.memberships.newest();
        let is_pending = *newest_index > self.commit || newest.is_joint();
        is_pending && !self.bug(bugs::RAFT_TRANSFER_UNCHECKED, true, out)
    }
}
