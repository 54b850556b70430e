//! Linearizable reads without writing to the log (6.4).
//!
//! A leader records its commit index, confirms its leadership with a round of heartbeats, and
//! serves the read once that index is applied. Rounds are numbered, so an old reply never confirms
//! a new read. With a configured bound on clock drift, the last round acknowledged by a quorum is a
//! *lease*: no other leader can be elected for the minimum election timeout after the round was
//! sent (6.4.1).
//!
//! Section numbers and quotations refer to Ongaro's Raft dissertation. `self.bug(..)` is false
//! unless that bug is planted.

use alloc::vec::Vec;

use stormglass_sim::time::{Instant, Span};

use crate::probes::Probe;
use crate::raft::bugs;
use crate::raft::message::MessageKind;
use crate::raft::output::{RaftOutput, bug, probe};
use crate::raft::replica::{PendingRead, Raft};
use crate::raft::types::{Index, RaftRefusal, ReplicaId};

impl Raft {
    /// Requests a linearizable read; [`RaftOutput::ReadReady`] or [`RaftOutput::ReadLost`] follows.
    /// Repeating a pending request restarts it: only a round that begins after this call confirms
    /// it.
    ///
    /// # Errors
    /// If this replica is not the leader.
    pub fn read(
        &mut self,
        request: u64,
        now: Instant,
        out: &mut Vec<RaftOutput>,
    ) -> Result<(), RaftRefusal> {
        if self.leader_state.is_none() {
            return Err(RaftRefusal::NotLeader(self.leader));
        }
        let can_serve =
            self.is_ready_leader() || self.bug(bugs::RAFT_READ_BEFORE_OWN_TERM, true, out);
        let commit = self.commit;
        let confirmed = can_serve && self.can_read_locally(now, out);
        let Some(leading) = &mut self.leader_state else { return Ok(()) };
        if confirmed {
            // Reply only once if the same request is already pending.
            leading.reads.retain(|read| read.request != request);
            out.push(RaftOutput::ReadReady { request, index: commit });
            return Ok(());
        }
        let is_pending = leading.reads.iter().any(|read| read.request == request);
        probe(Probe::RaftReadRetried, is_pending, out);
        probe(Probe::RaftReadDeferred, !can_serve, out);
        if bug(&self.switches, bugs::RAFT_READ_RETRY, is_pending, out) {
            return Ok(());
        }
        leading.reads.retain(|read| read.request != request);
        let round = leading.round + 1;
        // Without an index, the read waits until this leader has committed an entry of its term.
        let index = can_serve.then_some(commit);
        leading.reads.push(PendingRead { request, index, round });
        if can_serve {
            self.maybe_begin_round(now, out);
        }
        self.assert_invariants();
        Ok(())
    }

    /// Whether this leader can serve a read without a heartbeat round.
    fn can_read_locally(&self, now: Instant, out: &mut Vec<RaftOutput>) -> bool {
        let alone = self.membership.voters == [self.id] && !self.membership.is_joint();
        self.holds_lease(now, out) || self.bug(bugs::RAFT_READ_WITHOUT_QUORUM, !alone, out)
    }

    /// "Once the leader's heartbeats were acknowledged by a majority of the cluster, the leader
    /// would extend its lease to start + election timeout / clock drift bound" (6.4.1).
    fn holds_lease(&self, now: Instant, out: &mut Vec<RaftOutput>) -> bool {
        let Some(leading) = self.leader_state.as_ref().filter(|_| self.settings.lease) else {
            return false;
        };
        let Some(start) = leading.lease_start else { return false };
        const MILLION: u64 = 1_000_000;
        let min_timeout = self.settings.election_timeout.min;
        // The drift bound is in parts per million.
        let lease = min_timeout.scale(MILLION, MILLION + u64::from(self.settings.drift_bound.0));
        let holds = |lease: Span| now.since(start) < lease;
        // After a TimeoutNow, another replica may become leader at any time.
        if (leading.transfer.is_some() || leading.sent_timeout_now)
            && !self.bug(bugs::RAFT_LEASE_OUTLIVES_TRANSFER, holds(lease), out)
        {
            return false;
        }
        holds(lease) || self.bug(bugs::RAFT_LEASE_UNBOUNDED, holds(min_timeout), out)
    }

    /// Starts the reads that waited for the leader to commit an entry of its term, after which it
    /// knows every committed entry (6.4).
    pub(super) fn unblock_reads(&mut self, now: Instant, out: &mut Vec<RaftOutput>) {
        if !self.is_ready_leader() {
            return;
        }
        let commit = self.commit;
        let Some(leading) = &mut self.leader_state else { return };
        let mut unblocked = false;
        for read in leading.reads.iter_mut().filter(|read| read.index.is_none()) {
            (read.index, read.round) = (Some(commit), leading.round + 1);
            unblocked = true;
        }
        if unblocked {
            self.maybe_begin_round(now, out);
        }
    }

    /// Begins a heartbeat round if reads need one and none is in progress. Reads that arrive during
    /// a round share the next one.
    fn maybe_begin_round(&mut self, now: Instant, out: &mut Vec<RaftOutput>) {
        let Some(leading) = &self.leader_state else { return };
        let needs_round = |read: &PendingRead| read.index.is_some() && read.round > leading.round;
        if leading.confirmed_round == leading.round && leading.reads.iter().any(needs_round) {
            self.begin_round(now, out);
        }
    }

    /// Sends every follower a heartbeat with a new round number.
    pub(super) fn begin_round(&mut self, now: Instant, out: &mut Vec<RaftOutput>) {
        let (commit, switches) = (self.commit, &self.switches);
        let Some(leading) = &mut self.leader_state else { return };
        leading.round += 1;
        let round = leading.round;
        leading.pending_rounds.push_back((round, now));
        // A follower's unmatched entries may be from another leader, so it must not commit them.
        let commit_for = |matched: Index, out: &mut Vec<RaftOutput>| {
            let ignores_match = bug(switches, bugs::RAFT_COMMIT_UNMATCHED, matched < commit, out);
            if ignores_match { commit } else { commit.min(matched) }
        };
        let heartbeat = |(id, progress): (&ReplicaId, &super::follower_progress::Progress)| {
            (*id, MessageKind::Heartbeat { round, commit: commit_for(progress.matched, out) })
        };
        let heartbeats: Vec<(ReplicaId, MessageKind)> =
            leading.progress.iter().map(heartbeat).collect();
        heartbeats.into_iter().for_each(|(id, kind)| self.send(id, kind, out));
        self.confirm_rounds(now, out);
    }

    /// Serves the reads whose round a quorum has acknowledged.
    pub(super) fn confirm_rounds(&mut self, now: Instant, out: &mut Vec<RaftOutput>) {
        let Some(leading) = &self.leader_state else { return };
        let acked = self.quorum_progress(leading.round, |progress| progress.acked_round, out);
        let (Some(round), Some(leading)) = (acked, &mut self.leader_state) else { return };
        if round <= leading.confirmed_round {
            return;
        }
        leading.confirmed_round = round;
        // The lease starts when the newest confirmed round was sent.
        while let Some((_, sent)) =
            leading.pending_rounds.pop_front_if(|(number, _)| *number <= round)
        {
            leading.lease_start = Some(sent);
        }
        leading.reads.retain(|read| match read.index {
            Some(index) if read.round <= round => {
                assert!(index <= self.commit, "a read sees only committed entries");
                out.push(RaftOutput::ReadReady { request: read.request, index });
                false
            }
            _ => true,
        });
        self.maybe_begin_round(now, out);
    }

    pub(super) fn on_heartbeat_reply(
        &mut self,
        from: ReplicaId,
        round: u64,
        now: Instant,
        out: &mut Vec<RaftOutput>,
    ) {
        let Some(leading) = &mut self.leader_state else { return };
        let Some(progress) = leading.progress.get_mut(&from) else { return };
        if round > leading.round {
            return;
        }
        let is_newer = round > progress.acked_round;
        progress.acked_round = progress.acked_round.max(round);
        if is_newer {
            self.confirm_rounds(now, out);
            self.retry_unacked(from, round, now, out);
        }
    }
}
