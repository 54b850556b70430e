//! Identifiers and roles of Raft. Section numbers refer to Ongaro's dissertation.

use core::fmt;

use stormglass_api::codec::{Decode, Encode};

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

/// Reason why a replica refuses a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RaftRefusal {
    /// This replica is not the leader. Holds the leader, if known.
    NotLeader(Option<ReplicaId>),
    /// The leader is transferring leadership, and accepts no proposals meanwhile (3.10).
    Transferring,
    /// A membership change is pending, or nothing is committed in this term yet (4.1).
    ChangePending,
    /// The new membership is invalid, or the target of a transfer is not a voter.
    BadMembership,
}

/// The role of a replica (3.3).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RaftRole {
    /// Replicates the leader's log, and votes in elections.
    Follower,
    /// Asks whether it would win an election, without starting a new term (9.6).
    PreCandidate,
    /// Has started an election, and collects votes.
    Candidate,
    /// Accepts proposals and replicates them.
    Leader,
}
