//! Log entries, and the snapshot that replaces a prefix of the log.
//!
//! Chapter and section numbers refer to Ongaro's dissertation.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode};
use stormglass_sim::hash::Mixer;

use crate::raft::membership::Membership;
use crate::raft::types::{Index, ReplicaId, Term};

/// An entry of the Raft log.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct Entry {
    /// Position in the log, from 1.
    pub index: Index,
    /// Term of the leader that created the entry.
    pub term: Term,
    /// The contents of the entry.
    pub body: EntryBody,
}

/// The payload of a log entry.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub enum EntryBody {
    /// No-op. A new leader's first entry, which lets it commit in its own term (3.6.2, 6.4).
    Blank,
    /// An encoded command for the state machine, which Raft does not interpret.
    Command(Arc<[u8]>),
    /// A membership, which takes effect as soon as it is appended to the log (4.3).
    Membership(Arc<Membership>),
}

/// State of the state machine at an index. Replaces the log up to that index (chapter 5).
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct RaftSnapshot {
    /// Index of the last entry that the snapshot covers.
    pub index: Index,
    /// Term of the entry at `index`.
    pub term: Term,
    /// Membership that is active at `index`.
    pub membership: Membership,
    /// Encoded state of the state machine.
    pub data: Arc<[u8]>,
}

impl Entry {
    /// Returns the size in bytes on the wire and in the log: a fixed header plus the body.
    #[must_use]
    pub fn size(&self) -> u64 {
        const HEADER: u64 = 17;
        HEADER
            + match &self.body {
                EntryBody::Blank => 0,
                EntryBody::Command(bytes) => bytes.len() as u64,
                EntryBody::Membership(membership) => membership.size(),
            }
    }
}

/// Returns a hash of an entry's body, by which checkers compare the logs of replicas.
#[must_use]
pub fn fingerprint(body: &EntryBody) -> u64 {
    let mut mixer = Mixer::new();
    match body {
        EntryBody::Blank => mixer.word(1),
        EntryBody::Command(bytes) => mixer.text(2, bytes),
        EntryBody::Membership(membership) => {
            mixer.word(3);
            membership.digest(&mut mixer);
        }
    }
    mixer.finish64()
}

/// State that a replica recovers from its disk at startup.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RaftDurableState {
    /// Latest term that the replica has seen.
    pub term: Term,
    /// Candidate that the replica voted for in `term`.
    pub vote: Option<ReplicaId>,
    /// Snapshot that precedes `entries`.
    pub snapshot: Option<Arc<RaftSnapshot>>,
    /// The log, without gaps.
    pub entries: Vec<Entry>,
}
