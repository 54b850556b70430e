//! What a replica wants done: its outputs, in order, and the points that it passes.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_derive::Facts;

use crate::model::codec::{Decode, Encode};
use crate::planted::{PlantedBug, Switches};
use crate::raft::entry::{Entry, RaftSnapshot};
use crate::raft::message::RaftMessage;
use crate::raft::types::{Index, ReplicaId, Term};

/// Names a request to persist; they rise.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct PersistId(pub u64);

/// What to make durable. All of them are one log: in order, and a later one counts.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub enum Write {
    /// Term and vote.
    HardState {
        /// The term.
        term: Term,
        /// The vote in it.
        vote: Option<ReplicaId>,
    },
    /// These entries replace everything from the first one's index on.
    Entries(Vec<Entry>),
    /// The log begins after this snapshot; entries behind it stay if they follow on it, and are
    /// dropped if the snapshot came from a leader ([`RaftOutput::Restore`]).
    Snapshot(Arc<RaftSnapshot>),
}

/// What a replica wants done, in order.
#[derive(Clone, Debug)]
pub enum RaftOutput {
    /// It passed a point of the protocol.
    Point(RaftPoint),
    /// Make this durable, and tell [`Raft::persisted`](super::Raft::persisted).
    Persist(PersistId, Write),
    /// Send this. It may be lost, doubled and overtaken.
    Send(ReplicaId, RaftMessage),
    /// This entry is committed. In order, each once in a life of the replica.
    Apply(Entry),
    /// The state machine is replaced by a snapshot: a leader's, or at the start one's own.
    Restore(Arc<RaftSnapshot>),
    /// A read may be served once the entry at `index` is applied.
    ReadReady {
        /// What the driver called it.
        request: u64,
        /// The commit index when the read was accepted, or later.
        index: Index,
    },
    /// A read cannot be served here: leadership was lost.
    ReadLost {
        /// What the driver called it.
        request: u64,
    },
    /// A planted bug was reached: count it.
    Reached(PlantedBug),
}

/// A named point of the protocol, at which a plan may crash or delay the replica: what follows it
/// in the list of outputs then never happens.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Facts, Encode)]
#[name = "raft-"]
pub enum RaftPoint {
    /// It has read its disk: first output of a life. Entries after `last` are gone.
    #[text = "recovered its log: term {term}, last entry {last}"]
    Recovered {
        /// The durable term.
        term: Term,
        /// The last index of the durable log (or of its snapshot).
        last: Index,
    },
    /// It stands for election: term and own vote are set, not durable yet.
    #[text = "stands for election in term {term}"]
    Campaigned {
        /// The new term.
        term: Term,
    },
    /// It granted its vote to another: not durable yet, nothing is sent.
    #[text = "votes for {to} in term {term}"]
    VoteGranted {
        /// The term.
        term: Term,
        /// To whom.
        to: ReplicaId,
    },
    /// A quorum voted for it; nothing is sent yet.
    #[text = "is elected in term {term}"]
    Elected {
        /// Its term.
        term: Term,
    },
    /// It was leader, and is not any more.
    #[text = "steps down from term {term}"]
    SteppedDown {
        /// The term that it led.
        term: Term,
    },
    /// An entry is in its log: not durable yet.
    #[text = "appended entry {index} of term {term}"]
    Appended {
        /// Its place.
        index: Index,
        /// Its term.
        term: Term,
        /// Fingerprint of its body.
        #[hex]
        print: u64,
    },
    /// Entries from here on are not in its log any more.
    #[text = "removed its entries from {from} on"]
    Truncated {
        /// The first that is gone.
        from: Index,
    },
    /// Its log is durable up to here; nothing that rests on it is sent yet.
    #[text = "made entries up to {last} durable"]
    Persisted {
        /// The last durable entry.
        last: Index,
    },
    /// It learnt that the log is committed up to here; nothing of it is applied or told yet.
    #[text = "considers entries up to {index} committed"]
    Committed {
        /// The index.
        index: Index,
        /// Its current term.
        term: Term,
    },
    /// A membership entry is in force, by being in the log.
    #[text = "switched to {voters:voter}{joint: (joint with the old configuration)|}"]
    MembershipChanged {
        /// Its place.
        index: Index,
        /// Number of voters of the new half.
        voters: u16,
        /// Whether it is joint.
        joint: bool,
    },
    /// The log up to here was replaced by a snapshot of its own.
    #[text = "replaced entries up to {index} with a snapshot"]
    Compacted {
        /// The last index that the snapshot covers.
        index: Index,
    },
    /// It begins to send a snapshot.
    #[text = "sent {to} a snapshot of entries up to {index}"]
    SnapshotSent {
        /// To whom.
        to: ReplicaId,
        /// The last index that it covers.
        index: Index,
    },
    /// A leader's snapshot replaced its log: not durable yet.
    #[text = "installed a snapshot of entries up to {index}"]
    SnapshotInstalled {
        /// The last index that it covers.
        index: Index,
        /// That entry's term.
        term: Term,
    },
    /// It hands leadership to another (3.10).
    #[text = "hands leadership to {to}"]
    TransferBegan {
        /// To whom.
        to: ReplicaId,
    },
}

/// Whether a planted bug acts here; counts it if so, or if its places are counted anyway. `differs`
/// says that it would matter.
pub(super) fn bug(
    switches: Switches,
    bug: PlantedBug,
    differs: bool,
    out: &mut Vec<RaftOutput>,
) -> bool {
    if differs && switches.reports(bug) {
        out.push(RaftOutput::Reached(bug));
    }
    differs && switches.has(bug)
}
