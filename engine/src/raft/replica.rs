//! What a replica remembers. Its methods are in the files of the protocol's parts.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Instant;

use crate::planted::Switches;
use crate::raft::entry::Entry;
use crate::raft::log::Log;
use crate::raft::membership::{Membership, Memberships};
use crate::raft::message::RaftMessage;
use crate::raft::output::PersistId;
use crate::raft::progress::Progress;
use crate::raft::types::{Index, RaftRole, ReplicaId, ReplicaSettings, Term};
/// One replica.
///
/// Whatever happens to it is a call, and what it wants done is appended to `out`, to be carried out
/// in that order. It must be ticked when [`Raft::deadline`] has come.
#[derive(Clone, Debug)]
pub struct Raft {
    pub(super) id: ReplicaId,
    pub(super) settings: ReplicaSettings,
    pub(super) switches: Switches,
    pub(super) random: u64,
    /// How many timeouts were drawn.
    pub(super) draws: u64,

    pub(super) term: Term,
    pub(super) vote: Option<ReplicaId>,
    pub(super) log: Log,
    pub(super) disk: Disk,
    /// Invariant: `applied <= commit`, and both at least the snapshot's index.
    pub(super) commit: Index,
    pub(super) applied: Index,

    pub(super) memberships: Memberships,
    /// The one in force, and the index of its entry.
    pub(super) membership: Arc<Membership>,
    pub(super) in_force: Index,

    pub(super) role: RaftRole,
    pub(super) leader: Option<ReplicaId>,
    /// When a leader of the current term or an older one was last heard.
    pub(super) heard: Option<Instant>,
    pub(super) election_at: Instant,
    /// Who decides the election that is under way, and what they said.
    pub(super) electorate: Arc<Membership>,
    pub(super) votes: SortedMap<ReplicaId, bool>,
    pub(super) receiving: Option<Receiving>,
    /// Messages of the current leader that begin behind the log, until it reaches there.
    pub(super) early: Vec<Offer>,
    /// Invariant: there if and only if it leads.
    pub(super) leading: Option<Leading>,
}

/// What only a leader knows. It begins with its term and ends with it.
#[derive(Clone, Debug)]
pub(super) struct Leading {
    /// The first entry of its term.
    pub(super) blank: Index,
    /// The others that take part.
    pub(super) progress: SortedMap<ReplicaId, Progress>,
    pub(super) heartbeat_at: Instant,
    /// The last round that began.
    pub(super) round: u64,
    /// The last round that a quorum has answered. Invariant: `confirmed <= round`.
    pub(super) confirmed: u64,
    /// When the rounds after `confirmed` were sent.
    pub(super) sent: VecDeque<(u64, Instant)>,
    /// When the round `confirmed` was sent.
    pub(super) lease_from: Option<Instant>,
    pub(super) reads: Vec<Read>,
    pub(super) transfer: Option<Transfer>,
    /// It has told another to take over in this term: that may happen at any time from then on.
    pub(super) abdicated: bool,
}

impl Leading {
    pub(super) fn new(
        blank: Index,
        others: impl Iterator<Item = ReplicaId>,
        heartbeat_at: Instant,
        now: Instant,
    ) -> Self {
        Leading {
            blank,
            progress: others.map(|id| (id, Progress::new(blank, now))).collect(),
            heartbeat_at,
            round: 0,
            confirmed: 0,
            sent: VecDeque::new(),
            lease_from: None,
            reads: Vec::new(),
            transfer: None,
            abdicated: false,
        }
    }
}

/// A read that waits.
#[derive(Clone, Copy, Debug)]
pub(super) struct Read {
    /// What the driver called it.
    pub(super) request: u64,
    /// The commit index when it came; none before the leader has committed in its term.
    pub(super) index: Option<Index>,
    /// The round that confirms it, begun when it came or later.
    pub(super) round: u64,
}

/// A handover that is under way.
#[derive(Clone, Copy, Debug)]
pub(super) struct Transfer {
    pub(super) to: ReplicaId,
    /// The leader resumes its work then.
    pub(super) until: Instant,
}

/// What a leader's message offers.
#[derive(Clone, Debug)]
pub(super) struct Offer {
    pub(super) prev: Index,
    pub(super) prev_term: Term,
    pub(super) entries: Vec<Entry>,
    pub(super) commit: Index,
}

/// A snapshot that is arriving. Forgotten when the term ends: another leader starts anew.
#[derive(Clone, Debug)]
pub(super) struct Receiving {
    pub(super) index: Index,
    pub(super) data: Vec<u8>,
}

/// One part of it.
pub(super) struct Part {
    pub(super) index: Index,
    pub(super) term: Term,
    pub(super) membership: Arc<Membership>,
    pub(super) offset: u64,
    pub(super) total: u64,
    pub(super) data: Arc<[u8]>,
}

/// What a replica knows of its disk.
#[derive(Clone, Debug, Default)]
pub(super) struct Disk {
    pub(super) issued: PersistId,
    pub(super) confirmed: PersistId,
    /// The last write of term and vote.
    pub(super) hard: PersistId,
    /// Term or vote differ from what was last written.
    pub(super) dirty: bool,
    /// The log is durable up to here, if nothing more is written.
    pub(super) last: Index,
    /// Writes of the log that are not confirmed: each makes it durable up to an index.
    pub(super) writes: VecDeque<(PersistId, Index)>,
    pub(super) held: Vec<(PersistId, Held)>,
}

#[derive(Clone, Debug)]
pub(super) enum Held {
    Send(ReplicaId, RaftMessage),
    /// A candidate's vote for itself.
    OwnVote(Term),
}

impl Disk {
    pub(super) fn new(last: Index) -> Self {
        Disk { last, ..Disk::default() }
    }
    /// The log is durable up to here.
    pub(super) fn last(&self) -> Index {
        self.last
    }
    /// Entries from an index on are gone, durable or not.
    pub(super) fn cut(&mut self, from: Index) {
        let last = Index(from.0 - 1);
        self.last = self.last.min(last);
        self.writes.iter_mut().for_each(|(_, durable)| *durable = last.min(*durable));
    }
    /// What a promise about the log up to an index rests on.
    pub(super) fn of_log(&self, index: Index) -> PersistId {
        let write = self.writes.iter().find(|(_, last)| *last >= index);
        write.map_or(self.hard, |(id, _)| self.hard.max(*id))
    }
}
