//! Identifiers, settings and roles of Raft.

use core::fmt;

use stormglass_api::codec::{Decode, Encode};
use stormglass_sim::time::Span;

/// Zero-based position of a replica in the cluster's list of coordinators.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct ReplicaId(pub u16);

impl fmt::Display for ReplicaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "r{}", self.0)
    }
}

/// A term, which has at most one leader (section 3.3). 0 before the first election.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Encode, Decode)]
pub struct Term(pub u32);

/// Position in the log, starting at 1; 0 is before the first entry.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Encode, Decode)]
pub struct Index(pub u64);

impl Index {
    pub(crate) fn next(self) -> Index {
        Index(self.0 + 1)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReplicaSettings {
    /// Inclusive range from which each election timeout is drawn (3.4).
    pub election_timeout: (Span, Span),
    /// Interval between a leader's heartbeats.
    pub heartbeat: Span,
    /// Maximum bytes of entries per message; a message with one entry may be larger.
    pub append_bytes: u32,
    /// Maximum bytes in flight to one follower.
    pub inflight_bytes: u32,
    /// Maximum bytes of a snapshot per message.
    pub chunk_bytes: u32,
    /// Clock bound that enables lease reads (6.4.1). Without a valid lease, a read needs a
    /// heartbeat round to a quorum.
    pub lease: Option<ClockBound>,
}

/// Bound on the difference in rate between two machines' clocks, on which leases depend.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ClockBound {
    /// Maximum by which one clock runs faster than another, in parts per million.
    pub drift_ppm: u32,
}

/// Reason why a replica refuses a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RaftRefusal {
    /// This replica is not the leader. Holds the leader, if known.
    NotLeader(Option<ReplicaId>),
    Transferring,
    /// A membership change is pending, or nothing is committed in this term yet (4.1).
    ChangePending,
    /// The new membership is invalid, or the target of a transfer is not a voter.
    BadMembership,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RaftRole {
    Follower,
    /// Asks whether it would win an election, without starting a new term (9.6).
    PreCandidate,
    Candidate,
    Leader,
}
