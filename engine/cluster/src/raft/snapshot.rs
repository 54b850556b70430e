//! Log compaction, and snapshot transfer to followers that are too far behind (chapter 5).
//!
//! Section numbers and quotations refer to Ongaro's Raft dissertation. The log's *base* is the
//! index of its snapshot.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::time::Instant;

use crate::probes::Probe;
use crate::raft::bugs;
use crate::raft::entry::RaftSnapshot;
use crate::raft::follower_progress::{OutgoingSnapshot, ProgressState, reset_progress};
use crate::raft::log::Log;
use crate::raft::membership::{Membership, MembershipHistory};
use crate::raft::message::{MessageKind, SnapshotChunk};
use crate::raft::output::{RaftOutput, RaftPoint, RaftWrite, probe};
use crate::raft::replica::{IncomingSnapshot, Raft};
use crate::raft::types::{Index, RaftRole, ReplicaId};

impl Raft {
    /// Replaces the log up to `through` with `data`, a snapshot of the state machine at that index.
    /// Ignores a snapshot that is not newer than the current one.
    ///
    /// # Panics
    /// If `through` has not been applied.
    pub fn compact(&mut self, through: Index, data: Arc<[u8]>, out: &mut Vec<RaftOutput>) {
        assert!(through <= self.applied, "a snapshot holds what is applied");
        if through <= self.log.base() {
            return;
        }
        let Some(term) = self.log.term_at(through) else { return };
        let membership = Membership::clone(&self.memberships.at(through).1);
        let snapshot = Arc::new(RaftSnapshot { index: through, term, membership, data });
        let last = self.log.last();
        self.log.compact(snapshot.clone());
        assert_eq!(self.log.last(), last, "compaction keeps the entries behind the snapshot");
        self.memberships.compact(through);
        out.push(RaftOutput::Point(RaftPoint::Compacted { index: through }));
        self.write_log(RaftWrite::Snapshot(snapshot), out);
        self.assert_invariants();
    }

    /// "The leader must occasionally send snapshots to followers that lag behind" (5).
    pub(super) fn begin_snapshot(&mut self, to: ReplicaId, out: &mut Vec<RaftOutput>) {
        let Some(leader) = &mut self.leader_state else { return };
        let Some(progress) = leader.progress.get_mut(&to) else { return };
        let Some(snapshot) = self.log.snapshot().cloned() else { return };
        out.push(RaftOutput::Point(RaftPoint::SnapshotSent { to, index: snapshot.index }));
        let sending = OutgoingSnapshot { snapshot, acked: 0, sent: 0, has_sent: false };
        reset_progress(&self.switches, progress, ProgressState::Snapshot(sending), out);
        self.send_chunks(to, out);
    }

    /// Sends as many snapshot chunks as fit into the in-flight window.
    pub(super) fn send_chunks(&mut self, to: ReplicaId, out: &mut Vec<RaftOutput>) {
        let Some(leading) = &mut self.leader_state else { return };
        let Some(progress) = leading.progress.get_mut(&to) else { return };
        let ProgressState::Snapshot(sending) = &mut progress.state else { return };
        let snapshot = sending.snapshot.clone();
        let membership = Arc::new(snapshot.membership.clone());
        let chunk_bytes = self.settings.chunk.0 as usize;
        let window = self.settings.inflight.0 as usize;
        let mut chunks = Vec::new();
        let total = snapshot.data.len();
        assert!(sending.acked <= sending.sent, "acknowledged bytes of a snapshot count as sent");
        assert!(sending.sent <= total, "no byte beyond a snapshot is sent");
        // An empty snapshot is sent as one empty chunk.
        let needs_empty_chunk = total == 0 && !sending.has_sent;
        while needs_empty_chunk && chunks.is_empty()
            || sending.sent < total && sending.fits(chunk_bytes, window)
        {
            let end = total.min(sending.sent + chunk_bytes);
            chunks.push((sending.sent, Arc::from(&snapshot.data[sending.sent..end])));
            sending.sent = end;
        }
        sending.has_sent = true;
        if !chunks.is_empty() {
            progress.sent_round = leading.round;
        }
        for (offset, data) in chunks {
            let message = MessageKind::Chunk(SnapshotChunk {
                index: snapshot.index,
                last_term: snapshot.term,
                membership: membership.clone(),
                offset: offset as u64,
                total: total as u64,
                data,
            });
            self.send(to, message, out);
        }
    }

    /// Stores a snapshot chunk as a follower, and installs the snapshot once it is complete.
    pub(super) fn on_chunk(
        &mut self,
        from: ReplicaId,
        chunk: SnapshotChunk,
        now: Instant,
        out: &mut Vec<RaftOutput>,
    ) {
        let SnapshotChunk { index, offset, total, .. } = chunk;
        let is_covered =
            self.log.term_at(index) == Some(chunk.last_term) || index <= self.log.base();
        let would_drop_tail = is_covered && index > self.commit && index < self.log.last();
        if is_covered && !self.bug(bugs::RAFT_SNAPSHOT_DROPS_TAIL, would_drop_tail, out) {
            // The log already covers the snapshot and may extend past it. The follower must "retain
            // log entries following it" (figure 5.3).
            out.push(RaftOutput::Probe(Probe::RaftSnapshotCovered));
            let matched = index.max(self.log.base());
            self.commit_to(matched, now, out);
            let reply = MessageKind::AppendReply { matched };
            return self.send_when_durable(matched, from, reply, out);
        }
        let is_other = self.incoming_snapshot.as_ref().is_some_and(|other| other.index != index);
        probe(Probe::RaftSnapshotSuperseded, is_other, out);
        if self.incoming_snapshot.as_ref().is_none_or(|receiving| receiving.index < index) {
            self.incoming_snapshot =
                Some(IncomingSnapshot { index, data: Vec::new(), ahead: Default::default() });
        }
        let Some(receiving) = &mut self.incoming_snapshot else { return };
        if receiving.index != index {
            return;
        }
        // Chunks may arrive out of order: buffer this one, then append all that are contiguous.
        probe(Probe::RaftChunkReordered, offset > receiving.data.len() as u64, out);
        if offset >= receiving.data.len() as u64 {
            receiving.ahead.insert(offset, chunk.data.clone());
        }
        while let Some(next) = receiving.ahead.remove(&(receiving.data.len() as u64)) {
            receiving.data.extend_from_slice(&next);
        }
        let received = receiving.data.len() as u64;
        self.reply(from, MessageKind::ChunkReply { index, received }, out);
        if received == total {
            self.install_snapshot(chunk, now, out);
            self.send_when_durable(index, from, MessageKind::AppendReply { matched: index }, out);
        }
    }

    /// "The follower discards its entire log; it is all superseded by the snapshot" (5).
    fn install_snapshot(&mut self, chunk: SnapshotChunk, now: Instant, out: &mut Vec<RaftOutput>) {
        let Some(receiving) = self.incoming_snapshot.take() else { return };
        let SnapshotChunk { index, last_term: term, membership, .. } = chunk;
        assert_eq!(self.role, RaftRole::Follower, "only a follower installs a snapshot");
        assert_eq!(receiving.index, index, "the chunks belong to one snapshot");
        assert!(index > self.log.base(), "an installed snapshot is newer than the own one");
        let members = Membership::clone(&membership);
        let snapshot = Arc::new(RaftSnapshot {
            index,
            term,
            membership: members.clone(),
            data: receiving.data.into(),
        });
        out.push(RaftOutput::Point(RaftPoint::SnapshotInstalled { index, term }));
        probe(Probe::RaftSnapshotDropsEntries, self.log.last() > self.commit, out);
        self.log = Log::new(Some(snapshot.clone()), Vec::new());
        self.disk.truncate(Index(1));
        self.memberships = MembershipHistory::new(index, members);
        self.write_log(RaftWrite::Snapshot(snapshot.clone()), out);
        self.commit = self.commit.max(index);
        self.applied = self.applied.max(index);
        self.reconfigure(now, out);
        out.push(RaftOutput::Restore(snapshot));
    }

    /// Records that a follower has `received` bytes of the snapshot at `index`, and sends further
    /// chunks.
    pub(super) fn on_chunk_reply(
        &mut self,
        from: ReplicaId,
        index: Index,
        received: u64,
        out: &mut Vec<RaftOutput>,
    ) {
        let Some(leader) = &mut self.leader_state else { return };
        let Some(progress) = leader.progress.get_mut(&from) else { return };
        let ProgressState::Snapshot(sending) = &mut progress.state else { return };
        let arrived = usize::try_from(received).unwrap_or(usize::MAX);
        if sending.snapshot.index != index || arrived > sending.snapshot.data.len() {
            return out.push(RaftOutput::Probe(Probe::RaftLateReply));
        }
        if arrived > sending.acked {
            sending.acked = arrived;
            sending.sent = sending.sent.max(arrived);
            progress.is_stalled = false;
        } else if arrived < sending.acked && progress.is_stalled {
            // The transfer is stalled, so this is no late reply: the follower restarted and lost
            // its chunks.
            out.push(RaftOutput::Probe(Probe::RaftSnapshotRestarted));
            (sending.acked, sending.sent) = (arrived, arrived);
            progress.is_stalled = false;
        }
        self.send_chunks(from, out);
    }
}
