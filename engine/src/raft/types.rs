//! Numbers, settings and roles of Raft.

use core::fmt;

use stormglass_sim::time::Span;

use crate::model::codec::{Decode, Encode};

/// A replica: its number in the cluster's list of coordinators, from 0.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct ReplicaId(pub u16);

impl fmt::Display for ReplicaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "r{}", self.0)
    }
}

/// A term: at most one leader each (section 3.3). 0 before the first election.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Encode, Decode)]
pub struct Term(pub u32);

/// A place in the log, from 1; 0 is before the first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Encode, Decode)]
pub struct Index(pub u64);

impl Index {
    /// The one after it.
    pub(crate) fn next(self) -> Index {
        Index(self.0 + 1)
    }
}

/// How a replica is tuned.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReplicaSettings {
    /// An election timeout is drawn from here, anew each time (3.4); bounds included.
    pub election_timeout: (Span, Span),
    /// A leader is heard at least so often.
    pub heartbeat: Span,
    /// Bytes of entries in one message; a message with one entry may be larger.
    pub append_bytes: u32,
    /// Bytes of entries under way to one follower.
    pub inflight_bytes: u32,
    /// Bytes of a snapshot in one message.
    pub chunk_bytes: u32,
    /// Reads are served under a lease where the stated bound on clocks allows it (6.4.1); else by
    /// a round to a quorum.
    pub lease: Option<ClockBound>,
}

/// How far two machines' clocks may differ in rate, in millionths: what a lease rests on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ClockBound {
    /// One clock may run so much faster than another.
    pub drift_ppm: u32,
}

/// Why something cannot be done here.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refusal {
    /// Somebody else leads, perhaps this one.
    NotLeader(Option<ReplicaId>),
    /// Leadership is being handed over.
    Transferring,
    /// A change of membership is under way, or nothing is committed in this term yet (4.1).
    ChangePending,
    /// The membership makes no sense, or the replica is not in it.
    BadMembership,
}

/// What a replica is at the moment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RaftRole {
    /// It follows, or waits for a leader.
    Follower,
    /// It asks whether it would win, without a new term (9.6).
    PreCandidate,
    /// It asks for votes.
    Candidate,
    /// It leads.
    Leader,
}
