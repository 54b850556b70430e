//! Messages between Raft replicas.
//!
//! Section and figure numbers refer to Ongaro's dissertation.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::codec::Encode;

use crate::raft::entry::Entry;
use crate::raft::membership::Membership;
use crate::raft::types::{Index, Term};

#[cfg(test)]
mod tests;

/// A message, stamped with its sender's term.
#[derive(Clone, PartialEq, Eq, Debug, Encode)]
pub struct RaftMessage {
    /// The sender's current term.
    pub term: Term,
    /// The type and payload.
    pub kind: MessageKind,
}

/// Type and payload of a Raft message.
#[derive(Clone, PartialEq, Eq, Debug, Encode)]
pub enum MessageKind {
    /// Asks whether the receiver would vote for the sender in the next term. Changes no term (9.6).
    PreVote {
        /// Term in which the sender would campaign.
        next_term: Term,
        /// Index of the sender's last entry.
        last: Index,
        /// Term of the sender's last entry.
        last_term: Term,
    },
    /// Reply to a [`MessageKind::PreVote`].
    PreVoteReply {
        /// Term from the request.
        next_term: Term,
        /// Whether the sender would grant its vote.
        granted: bool,
    },
    /// Requests a vote in the current term (RequestVote, 3.4).
    Vote {
        /// Index of the sender's last entry.
        last: Index,
        /// Term of the sender's last entry.
        last_term: Term,
        /// Whether the leader requested this election (3.10). If so, replicas vote even if they are
        /// still in contact with that leader.
        transfer: bool,
    },
    /// Reply to a [`MessageKind::Vote`].
    VoteReply {
        /// Whether the sender voted for the candidate.
        granted: bool,
    },
    /// Entries to append after `prev` (AppendEntries, 3.5). Without entries, only checks that the
    /// logs match at `prev`.
    Append(AppendRequest),
    /// Confirms that the sender's log is durable and matches the leader's up to `matched`.
    AppendReply {
        /// Last index that is known to match.
        matched: Index,
    },
    /// Reports that the sender's log does not match the leader's at `prev`.
    AppendReject {
        /// Value of `prev` in the rejected append.
        prev: Index,
        /// Last index at which the logs may match.
        hint: Index,
        /// Term of the sender's entry at `hint`.
        hint_term: Term,
    },
    /// Asserts leadership (3.4). The reply echoes the round number, which confirms reads (6.4).
    Heartbeat {
        /// Number of the heartbeat round, which increases within a term.
        round: u64,
        /// Index that the receiver may commit; at most its matched index.
        commit: Index,
    },
    /// Reply to a [`MessageKind::Heartbeat`].
    HeartbeatReply {
        /// The round that is acknowledged.
        round: u64,
    },
    /// A chunk of a snapshot (InstallSnapshot).
    Chunk(SnapshotChunk),
    /// Reports the progress of a snapshot transfer.
    ChunkReply {
        /// The last index that the snapshot covers.
        index: Index,
        /// Number of contiguous bytes received from the start of the snapshot.
        received: u64,
    },
    /// Makes the receiver start an election immediately (3.10).
    TimeoutNow,
    /// Reports that the receiver's term is out of date.
    Stale,
    /// Reports that the sender lacks entries that it has acknowledged. A rejected append cannot
    /// say so, because it may be older than the acknowledgement.
    EntriesLost {
        /// Index of the sender's last entry.
        last: Index,
    },
}

/// The arguments of AppendEntries (figure 3.1).
#[derive(Clone, PartialEq, Eq, Debug, Encode)]
pub struct AppendRequest {
    /// Index of the entry that precedes `entries`.
    pub prev: Index,
    /// Term of the entry at `prev`.
    pub prev_term: Term,
    /// Consecutive entries after `prev`; may be empty.
    pub entries: Vec<Entry>,
    /// The leader's commit index.
    pub commit: Index,
}

/// The arguments of InstallSnapshot (figure 5.3): one chunk of a snapshot.
#[derive(Clone, PartialEq, Eq, Debug, Encode)]
pub struct SnapshotChunk {
    /// The last index that the snapshot covers.
    pub index: Index,
    /// Term of the entry at `index`.
    pub last_term: Term,
    /// Membership that is active at `index`.
    pub membership: Arc<Membership>,
    /// Byte offset of this chunk in the snapshot.
    pub offset: u64,
    /// Size of the whole snapshot in bytes.
    pub total: u64,
    /// The bytes of the snapshot from `offset` on.
    pub data: Arc<[u8]>,
}

impl RaftMessage {
    /// Returns the size in bytes on the wire, without transport headers.
    #[must_use]
    pub fn wire_size(&self) -> u64 {
        const HEADER: u64 = 5;
        HEADER
            + match &self.kind {
                MessageKind::Stale | MessageKind::TimeoutNow => 0,
                MessageKind::VoteReply { .. } => 1,
                MessageKind::PreVoteReply { .. } => 5,
                MessageKind::AppendReply { .. }
                | MessageKind::HeartbeatReply { .. }
                | MessageKind::EntriesLost { .. } => 8,
                MessageKind::Vote { .. } => 13,
                MessageKind::PreVote { .. }
                | MessageKind::Heartbeat { .. }
                | MessageKind::ChunkReply { .. } => 16,
                MessageKind::AppendReject { .. } => 20,
                MessageKind::Append(AppendRequest { entries, .. }) => {
                    24 + entries.iter().map(Entry::size).sum::<u64>()
                }
                MessageKind::Chunk(SnapshotChunk { membership, data, .. }) => {
                    32 + membership.size() + data.len() as u64
                }
            }
    }
}
