//! What replicas say to each other.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::model::codec::Encode;
use crate::raft::entry::Entry;
use crate::raft::membership::Membership;
use crate::raft::types::{Index, Term};

#[cfg(test)]
mod tests;

/// One message, always with its sender's term.
#[derive(Clone, PartialEq, Eq, Debug, Encode)]
pub struct RaftMessage {
    /// The sender's term.
    pub term: Term,
    /// What it says.
    pub kind: MessageKind,
}

/// What a message says.
#[derive(Clone, PartialEq, Eq, Debug, Encode)]
pub enum MessageKind {
    /// Would you vote for me in the next term? Changes nobody's term (9.6).
    PreVote {
        /// The term that the sender would stand in.
        next: Term,
        /// Its last entry.
        last: Index,
        /// That entry's term.
        last_term: Term,
    },
    /// The answer to [`MessageKind::PreVote`].
    PreVoteReply {
        /// The term that was asked about.
        next: Term,
        /// Whether the sender would.
        granted: bool,
    },
    /// Vote for me in this term (3.4).
    Vote {
        /// The sender's last entry.
        last: Index,
        /// That entry's term.
        last_term: Term,
        /// The leader asked for this election (3.10): whoever still hears it votes all the same.
        transfer: bool,
    },
    /// The answer to [`MessageKind::Vote`].
    VoteReply {
        /// Whether the sender voted so.
        granted: bool,
    },
    /// Entries that follow on one; without entries, a question whether the logs agree there (3.5).
    Append {
        /// The entry before the first.
        prev: Index,
        /// That entry's term.
        prev_term: Term,
        /// The entries.
        entries: Vec<Entry>,
        /// The leader's commit index.
        commit: Index,
    },
    /// The sender's log equals the leader's up to there, durably.
    AppendReply {
        /// The last index for which that is known.
        matched: Index,
    },
    /// The sender's log has no such entry.
    AppendReject {
        /// The entry before the first that was offered.
        prev: Index,
        /// The last place where the logs may agree.
        hint: Index,
        /// The sender's term there.
        hint_term: Term,
    },
    /// I still lead (3.4), and ask whether you follow: the round's number comes back (6.4).
    Heartbeat {
        /// The round.
        round: u64,
        /// How far the receiver may commit: it has that much.
        commit: Index,
    },
    /// The answer to [`MessageKind::Heartbeat`].
    HeartbeatReply {
        /// The round.
        round: u64,
    },
    /// A part of a snapshot.
    Chunk {
        /// The last index that the snapshot covers.
        index: Index,
        /// That entry's term.
        last_term: Term,
        /// The membership in force there.
        membership: Arc<Membership>,
        /// Bytes before this part.
        offset: u64,
        /// Bytes in all.
        total: u64,
        /// The part.
        data: Arc<[u8]>,
    },
    /// How much of a snapshot has arrived in one piece.
    ChunkReply {
        /// The last index that the snapshot covers.
        index: Index,
        /// Bytes from the start.
        arrived: u64,
    },
    /// Stand for election at once (3.10).
    TimeoutNow,
    /// Your term is over.
    Stale,
}

impl RaftMessage {
    /// Bytes on the wire, without the headers of the transport.
    #[must_use]
    pub fn wire_size(&self) -> u64 {
        const HEAD: u64 = 5;
        HEAD + match &self.kind {
            MessageKind::Stale | MessageKind::TimeoutNow => 0,
            MessageKind::VoteReply { .. } => 1,
            MessageKind::PreVoteReply { .. } => 5,
            MessageKind::AppendReply { .. } | MessageKind::HeartbeatReply { .. } => 8,
            MessageKind::Vote { .. } => 13,
            MessageKind::PreVote { .. }
            | MessageKind::Heartbeat { .. }
            | MessageKind::ChunkReply { .. } => 16,
            MessageKind::AppendReject { .. } => 20,
            MessageKind::Append { entries, .. } => {
                24 + entries.iter().map(Entry::size).sum::<u64>()
            }
            MessageKind::Chunk { membership, data, .. } => {
                32 + membership.size() + data.len() as u64
            }
        }
    }
}
