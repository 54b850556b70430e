//! Outputs of a replica: actions for the driver, and the protocol points that it passes.
//!
//! The *driver* is the process that embeds the replica and performs its I/O. A *point* is a
//! protocol event, such as an election, that is reported to the checkers.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::planted::{BugSwitches, PlantedBug};
use stormglass_derive::Facts;

use crate::probes::Probe;
use crate::raft::entry::{Entry, RaftSnapshot};
use crate::raft::message::RaftMessage;
use crate::raft::types::{Index, ReplicaId, Term};

/// Identifier of a persist request. Identifiers increase.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct PersistId(pub u64);

/// A write to make durable. All writes form one ordered log, in which later ones override earlier
/// ones.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub enum RaftWrite {
    /// The current term and vote.
    HardState {
        /// Latest term that the replica has seen.
        term: Term,
        /// Candidate that the replica voted for in that term, if any.
        vote: Option<ReplicaId>,
    },
    /// Entries that replace the log from the first entry's index on.
    Entries(Vec<Entry>),
    /// Snapshot that replaces a prefix of the log. Later entries stay if the log matches the
    /// snapshot, and are dropped if the snapshot came from a leader ([`RaftOutput::Restore`]).
    Snapshot(Arc<RaftSnapshot>),
}

/// An action that the driver must execute, in output order.
#[derive(Clone, Debug)]
pub enum RaftOutput {
    /// The replica passed a point of the protocol.
    Point(RaftPoint),
    /// Make the write durable, then call [`Raft::on_persisted`](super::Raft::on_persisted).
    Persist(PersistId, RaftWrite),
    /// Send the message. The network may lose, duplicate or reorder it.
    Send(ReplicaId, RaftMessage),
    /// Apply a committed entry. Entries come in order, each once per incarnation of the replica.
    Apply(Entry),
    /// Replace the state machine with a snapshot: the leader's, or the local one at startup.
    Restore(Arc<RaftSnapshot>),
    /// A read may be served once the entry at `index` is applied.
    ReadReady {
        /// Identifier passed to `Raft::read`.
        request: u64,
        /// The commit index when the read was accepted, or later.
        index: Index,
    },
    /// A read cannot be served here: leadership was lost.
    ReadLost {
        /// Identifier passed to `Raft::read`.
        request: u64,
    },
    /// Count that a rare situation was reached.
    Probe(Probe),
    /// Count that the site of a planted bug was reached.
    BugReached(PlantedBug),
}

/// A named point of the protocol at which a fault plan may crash or delay the replica. After a
/// crash, the outputs that follow the point are never executed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Facts, Encode)]
#[name = "raft-"]
pub enum RaftPoint {
    /// The replica has read its disk: the first output after a start. Entries after `last` are
    /// lost.
    #[text = "recovered its log: term {term}, last entry {last}"]
    Recovered {
        /// The durable term.
        term: Term,
        /// The last index of the durable log (or of its snapshot).
        last: Index,
    },
    /// The replica starts an election: its term and own vote are set, but not durable yet.
    #[text = "stands for election in term {term}"]
    Campaigned {
        /// The new term.
        term: Term,
    },
    /// The replica granted its vote to a candidate: not durable yet, and nothing is sent.
    #[text = "votes for {to} in term {term}"]
    VoteGranted {
        /// The term.
        term: Term,
        /// The candidate.
        to: ReplicaId,
    },
    /// A quorum voted for the replica; nothing is sent yet.
    #[text = "is elected in term {term}"]
    Elected {
        /// The term of the election.
        term: Term,
    },
    /// The replica is no longer the leader.
    #[text = "steps down from term {term}"]
    SteppedDown {
        /// The term in which the replica was the leader.
        term: Term,
    },
    /// An entry was appended to the replica's log: not durable yet.
    #[text = "appended entry {index} of term {term}"]
    Appended {
        /// Index of the entry.
        index: Index,
        /// Term of the entry.
        term: Term,
        /// Fingerprint of the entry's body.
        #[hex]
        print: u64,
    },
    /// The replica removed the entries at or after `from` from its log.
    #[text = "removed its entries from {from} on"]
    Truncated {
        /// Index of the first removed entry.
        from: Index,
    },
    /// The replica's log is durable up to `last`; messages that depend on this are not sent yet.
    #[text = "made entries up to {last} durable"]
    Persisted {
        /// The last durable entry.
        last: Index,
    },
    /// The replica learned that the log is committed up to `index`; nothing is applied or sent yet.
    #[text = "considers entries up to {index} committed"]
    Committed {
        /// The new commit index.
        index: Index,
        /// The replica's current term.
        term: Term,
    },
    /// A membership took effect, because its entry is in the log.
    #[text = "switched to {voters:voter}{joint: (joint with the old configuration)|}"]
    MembershipChanged {
        /// Index of the membership entry.
        index: Index,
        /// Number of voters in the new configuration.
        voters: u16,
        /// Whether the membership is joint.
        joint: bool,
    },
    /// The replica replaced its log up to `index` with its own snapshot.
    #[text = "replaced entries up to {index} with a snapshot"]
    Compacted {
        /// The last index that the snapshot covers.
        index: Index,
    },
    /// The leader starts to send a snapshot.
    #[text = "sent {to} a snapshot of entries up to {index}"]
    SnapshotSent {
        /// The receiving follower.
        to: ReplicaId,
        /// The last index that the snapshot covers.
        index: Index,
    },
    /// A leader's snapshot replaced the replica's log: not durable yet.
    #[text = "installed a snapshot of entries up to {index}"]
    SnapshotInstalled {
        /// The last index that the snapshot covers.
        index: Index,
        /// Term of the entry at `index`.
        term: Term,
    },
    /// The leader starts a leadership transfer (3.10).
    #[text = "transfers leadership to {to}"]
    TransferBegan {
        /// The intended new leader.
        to: ReplicaId,
    },
}

/// Reports a probe if its situation has occurred.
pub(super) fn probe(probe: Probe, has_occurred: bool, out: &mut Vec<RaftOutput>) {
    if has_occurred {
        out.push(RaftOutput::Probe(probe));
    }
}

/// Returns whether a planted bug takes effect here. `differs` is true if the bug would change the
/// behavior at this site. In that case the site is counted if the bug is planted or all sites are
/// counted.
pub(super) fn bug(
    switches: &BugSwitches,
    bug: PlantedBug,
    differs: bool,
    out: &mut Vec<RaftOutput>,
) -> bool {
    if differs && switches.reports(bug) {
        out.push(RaftOutput::BugReached(bug));
    }
    differs && switches.has(bug)
}
