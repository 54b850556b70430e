//! Leadership transfer. The quotations are from section 3.10 of Ongaro's dissertation.

use alloc::vec::Vec;

use stormglass_sim::time::Instant;

use super::election::ElectionCause;
use crate::probes::Probe;
use crate::raft::bugs;
use crate::raft::message::MessageKind;
use crate::raft::output::{RaftOutput, RaftPoint, bug};
use crate::raft::replica::{Raft, Transfer};
use crate::raft::types::{RaftRefusal, RaftRole, ReplicaId};

impl Raft {
    /// Starts transferring leadership to another voter. Until the transfer completes or an election
    /// timeout elapses, "the prior leader stops accepting new client requests".
    ///
    /// # Errors
    /// If this replica is not the leader, a transfer or a membership change is pending, or `to` is
    /// not a voter.
    pub fn transfer(
        &mut self,
        to: ReplicaId,
        now: Instant,
        out: &mut Vec<RaftOutput>,
    ) -> Result<(), RaftRefusal> {
        self.check_can_propose()?;
        if !self.membership.voters.contains(&to) {
            return Err(RaftRefusal::BadMembership);
        }
        if to == self.id {
            return Ok(());
        }
        if self.has_pending_change(out) {
            out.push(RaftOutput::Probe(Probe::RaftChangeRefused));
            return Err(RaftRefusal::ChangePending);
        }
        let deadline = now + self.settings.election_timeout.max;
        let Some(leading) = &mut self.leader_state else { return Ok(()) };
        leading.transfer = Some(Transfer { to, deadline });
        out.push(RaftOutput::Point(RaftPoint::TransferBegan { to }));
        self.replicate(to, out);
        self.maybe_send_timeout_now(out);
        self.assert_invariants();
        Ok(())
    }

    /// Sends TimeoutNow to the target of a transfer once it has the whole log.
    pub(super) fn maybe_send_timeout_now(&mut self, out: &mut Vec<RaftOutput>) {
        let last = self.log.last();
        let Some(leading) = &mut self.leader_state else { return };
        let Some(Transfer { to, .. }) = leading.transfer else { return };
        if leading.progress.get(&to).is_some_and(|progress| progress.matched == last) {
            leading.sent_timeout_now = true;
            self.send(to, MessageKind::TimeoutNow, out);
        }
    }

    /// "If leadership transfer does not complete after about an election timeout, the prior leader
    /// aborts the transfer and resumes accepting client requests."
    pub(super) fn tick_transfer(&mut self, now: Instant, out: &mut Vec<RaftOutput>) {
        let Some(leading) = &mut self.leader_state else { return };
        let Some(expired) = leading.transfer.take_if(|transfer| now >= transfer.deadline) else {
            return;
        };
        out.push(RaftOutput::Probe(Probe::RaftTransferExpired));
        if bug(&self.switches, bugs::RAFT_TRANSFER_NEVER_ENDS, true, out) {
            leading.transfer = Some(Transfer { deadline: Instant::FAR, ..expired });
        }
    }

    /// Starts an election immediately and without a pre-vote, at the leader's request. Does nothing
    /// while a membership change appears pending; the leader repeats the request.
    pub(super) fn on_timeout_now(&mut self, now: Instant, out: &mut Vec<RaftOutput>) {
        let is_eligible = self.role == RaftRole::Follower && self.membership.is_voter(self.id);
        if is_eligible && !self.has_pending_change(out) {
            self.campaign(ElectionCause::Transfer, now, out);
        }
    }
}
