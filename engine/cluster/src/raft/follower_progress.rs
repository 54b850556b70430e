//! Replication state and flow control that a leader keeps for each follower.
//!
//! The leader *probes* a follower, one message at a time, until it finds the index at which their
//! logs match. It then *replicates*: messages are pipelined (10.2.1) up to the size of the
//! in-flight window. A follower that is behind the leader's snapshot receives the snapshot first.
//!
//! Section numbers refer to Ongaro's dissertation.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::planted::BugSwitches;
use stormglass_sim::time::Instant;

use crate::raft::bugs;
use crate::raft::entry::RaftSnapshot;
use crate::raft::output::{RaftOutput, bug};
use crate::raft::types::Index;

#[cfg(test)]
mod tests;

#[derive(Clone, Debug)]
pub(super) struct Progress {
    /// Highest index up to which the follower's log is durable and matches the leader's.
    pub(super) matched: Index,
    /// Index of the next entry to send. Invariant: `matched < next`.
    pub(super) next: Index,
    pub(super) state: ProgressState,
    /// Time of the follower's last message in this term.
    pub(super) last_contact: Instant,
    /// Latest heartbeat round that the follower has acknowledged.
    pub(super) acked_round: u64,
    /// Whether the follower has made no progress since the last retry.
    pub(super) is_stalled: bool,
    /// Heartbeat round in which entries or a snapshot chunk were last sent.
    pub(super) sent_round: u64,
    /// Time of the last retry of unacknowledged messages.
    pub(super) retried_at: Instant,
    /// Commit index in the last append sent to the follower.
    pub(super) sent_commit: Index,
    inflight: Inflight,
}

#[derive(Clone, Debug)]
pub(super) enum ProgressState {
    /// One message at a time; `waiting` is set while a reply is outstanding.
    Probe {
        waiting: bool,
    },
    /// Messages are pipelined.
    Replicate,
    Snapshot(OutgoingSnapshot),
}

/// A snapshot that is being sent to a follower.
#[derive(Clone, Debug)]
pub(super) struct OutgoingSnapshot {
    pub(super) snapshot: Arc<RaftSnapshot>,
    /// Number of bytes acknowledged.
    pub(super) acked: usize,
    /// Number of bytes sent. Invariant: `acked <= sent`.
    pub(super) sent: usize,
    /// Whether a chunk was sent since the start or the last rewind. Needed for empty snapshots.
    pub(super) has_sent: bool,
}

impl OutgoingSnapshot {
    /// Whether another chunk fits into the window. One chunk always fits.
    pub(super) fn fits(&self, chunk_bytes: usize, window: usize) -> bool {
        self.sent == self.acked || self.sent - self.acked + chunk_bytes <= window
    }
    /// Rewinds to resend the unacknowledged bytes. If all are acknowledged, rewinds by one chunk to
    /// get the final acknowledgement again.
    pub(super) fn rewind(&mut self, chunk_bytes: usize) {
        if self.acked == self.snapshot.data.len() {
            self.acked = self.acked.saturating_sub(chunk_bytes);
        }
        self.sent = self.acked;
        self.has_sent = false;
    }
}

/// Appends that are in flight to a follower.
#[derive(Clone, Debug, Default)]
struct Inflight {
    /// Last index and size in bytes of each message.
    messages: VecDeque<(Index, u64)>,
    /// Invariant: the sum of the sizes in `messages`.
    bytes: u64,
}

impl Progress {
    pub(super) fn new(next: Index, now: Instant) -> Self {
        Progress {
            matched: Index(0),
            next,
            state: ProgressState::Probe { waiting: false },
            last_contact: now,
            acked_round: 0,
            is_stalled: false,
            sent_round: 0,
            retried_at: Instant::ZERO,
            sent_commit: Index(0),
            inflight: Inflight::default(),
        }
    }
    /// Whether the in-flight window is full, so that sending must wait for an acknowledgement.
    pub(super) fn is_full(&self, limit: u64) -> bool {
        self.inflight.bytes >= limit
    }
    pub(super) fn has_inflight(&self) -> bool {
        !self.inflight.messages.is_empty()
    }
    /// Records an append of `bytes` bytes whose last entry has the index `last`.
    pub(super) fn on_sent(&mut self, last: Index, bytes: u64) {
        assert!(last >= self.next, "an append continues where the last one ended");
        self.next = last.next();
        self.inflight.messages.push_back((last, bytes));
        self.inflight.bytes += bytes;
    }
    /// Records that the follower has acknowledged all entries up to `matched`.
    pub(super) fn on_acked(&mut self, matched: Index) {
        self.is_stalled = false;
        self.matched = self.matched.max(matched);
        self.next = self.next.max(matched.next());
        while let Some((_, bytes)) =
            self.inflight.messages.pop_front_if(|(last, _)| *last <= matched)
        {
            self.inflight.bytes -= bytes;
        }
    }
}

/// Switches a follower to another replication state and clears its in-flight window.
pub(super) fn reset_progress(
    switches: &BugSwitches,
    progress: &mut Progress,
    state: ProgressState,
    out: &mut Vec<RaftOutput>,
) {
    let in_flight = || progress.inflight.messages.iter().map(|(_, bytes)| bytes).sum::<u64>();
    assert!(
        switches.any() || progress.inflight.bytes == in_flight(),
        "bytes in flight are those of the messages in flight"
    );
    let leaks = bug(switches, bugs::RAFT_INFLIGHT_LEAK, progress.inflight.bytes > 0, out);
    progress.state = state;
    progress.inflight.messages.clear();
    if !leaks {
        progress.inflight.bytes = 0;
    }
}
