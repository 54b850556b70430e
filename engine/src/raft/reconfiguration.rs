//! Changes of the membership (chapter 4).

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::time::Instant;

use crate::planted::PlantedBug;
use crate::raft::entry::Body;
use crate::raft::membership::{Membership, half, majority};
use crate::raft::output::{RaftOutput, RaftPoint};
use crate::raft::progress::Progress;
use crate::raft::replica::Raft;
use crate::raft::types::{Index, Refusal, ReplicaId};
impl Raft {
    /// What a quorum of the membership in force agrees on.
    pub(super) fn agreed<T: Ord + Copy>(
        &self,
        membership: &Membership,
        of: impl Fn(ReplicaId) -> T,
        out: &mut Vec<RaftOutput>,
    ) -> Option<T> {
        let sound = membership.agreed(&of, majority);
        if self.switches.reports(PlantedBug::RaftQuorumEven) {
            let wrong = membership.agreed(&of, half);
            if self.bug(PlantedBug::RaftQuorumEven, wrong != sound, out) {
                return wrong;
            }
        }
        sound
    }

    /// "A server that is not part of its own latest configuration should still start new elections,
    /// as it might still be needed until the Cnew entry is committed" (4.2.2).
    pub(super) fn may_stand(&self) -> bool {
        self.memberships.may_vote(self.id, self.commit)
    }

    /// "A server always uses the latest configuration in its log, regardless of whether the entry
    /// is committed" (4.1).
    pub(super) fn reconfigure(&mut self, now: Instant, out: &mut Vec<RaftOutput>) {
        let (mut index, mut newest) = self.memberships.newest().clone();
        let (settled, old) = self.memberships.at(self.commit);
        if self.bug(PlantedBug::RaftMembershipLate, *settled != index, out) {
            (index, newest) = (*settled, old.clone());
        }
        if self.in_force == index && self.membership == newest {
            return;
        }
        self.membership = newest;
        self.in_force = index;
        let voters = u16::try_from(self.membership.voters.len()).unwrap_or(u16::MAX);
        let joint = self.membership.is_joint();
        out.push(RaftOutput::Point(RaftPoint::MembershipChanged { index, voters, joint }));
        if let Some(leading) = &mut self.leading {
            let members = self.membership.replicas();
            leading.progress.retain(|id, _| members.contains(id));
            for id in members.into_iter().filter(|id| *id != self.id) {
                // The entry that is just being appended is the first that it gets.
                let next = self.log.last();
                leading.progress.entry(id).or_insert_with(|| Progress::new(next, now));
            }
        }
    }

    /// Whether this is the membership in force, committed, with no change of it under way.
    #[must_use]
    pub fn is_settled_on(&self, membership: &Membership) -> bool {
        let (at, newest) = self.memberships.newest();
        *at <= self.commit && **newest == *membership
    }

    /// Begins a change of membership. A leader may when it has committed an entry of its term and
    /// no other change is under way. It goes through a joint membership if the voters change, and
    /// leaves it by itself.
    ///
    /// # Errors
    /// If it does not lead, hands leadership over, has a change under way, or if the new
    /// membership makes no sense.
    pub fn change_membership(
        &mut self,
        voters: Vec<ReplicaId>,
        learners: Vec<ReplicaId>,
        now: Instant,
        out: &mut Vec<RaftOutput>,
    ) -> Result<Index, Refusal> {
        self.accepts()?;
        let mut next = Membership::new(voters, learners);
        let both = next.learners.iter().any(|id| next.voters.contains(id));
        if next.voters.is_empty() || both {
            return Err(Refusal::BadMembership);
        }
        let (at, newest) = self.memberships.newest().clone();
        let pending = at > self.commit || newest.is_joint() || !self.may_lead();
        if pending && !self.bug(PlantedBug::RaftMembershipUnguarded, true, out) {
            return Err(Refusal::ChangePending);
        }
        if next.voters != newest.voters {
            next.outgoing.clone_from(&newest.voters);
        }
        let index = self.append_own([Body::Membership(Arc::new(next))], now, out);
        Ok(index)
    }

    /// What a leader does when a membership has been committed: it leaves a joint one (4.3), and
    /// steps down if it is not in the new one (4.2.2).
    pub(super) fn settle_membership(&mut self, now: Instant, out: &mut Vec<RaftOutput>) {
        let (at, newest) = self.memberships.newest().clone();
        if self.leading.is_none() || at > self.commit {
            return;
        }
        if newest.is_joint() {
            let mut simple = Membership::clone(&newest);
            simple.outgoing.clear();
            self.append_own([Body::Membership(Arc::new(simple))], now, out);
        } else if !newest.voters.contains(&self.id) {
            self.step_down(now, out);
        }
    }

    /// Whether a change of membership is under way as far as this replica knows. Leadership does
    /// not move meanwhile.
    pub(super) fn change_unsettled(&self, out: &mut Vec<RaftOutput>) -> bool {
        let (at, newest) = self.memberships.newest();
        let unsettled = *at > self.commit || newest.is_joint();
        unsettled && !self.bug(PlantedBug::RaftTransferUnchecked, true, out)
    }
}
