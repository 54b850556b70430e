//! Holds back messages until the writes that they depend on are durable.
//!
//! Term, vote and log are "updated on stable storage before responding to RPCs" (figure 3.1), so a
//! message that promises something is *deferred* until its writes are confirmed. A leader sends
//! entries while its own write is still in progress (10.2.1), but counts itself towards the quorum
//! only once they are durable.
//!
//! Section and figure numbers refer to Ongaro's dissertation.

use alloc::vec::Vec;

use stormglass_sim::time::Instant;

use crate::raft::entry::RaftDurableState;
use crate::raft::message::{MessageKind, RaftMessage};
use crate::raft::output::{PersistId, RaftOutput, RaftPoint, RaftWrite};
use crate::raft::replica::{Deferred, Raft};
use crate::raft::types::{Index, ReplicaId};

impl Raft {
    fn issue_write(&mut self, write: RaftWrite, out: &mut Vec<RaftOutput>) -> PersistId {
        self.disk.issued.0 += 1;
        out.push(RaftOutput::Persist(self.disk.issued, write));
        self.disk.issued
    }

    /// Writes term and vote if they changed.
    pub(super) fn write_hard_state(&mut self, out: &mut Vec<RaftOutput>) {
        if self.disk.dirty {
            self.disk.dirty = false;
            let write = RaftWrite::HardState { term: self.term, vote: self.vote };
            self.disk.hard_state_write = self.issue_write(write, out);
        }
    }

    /// Persists a change that has already been applied to the in-memory log.
    pub(super) fn write_log(&mut self, write: RaftWrite, out: &mut Vec<RaftOutput>) {
        self.write_hard_state(out);
        let id = self.issue_write(write, out);
        self.disk.pending_writes.push_back((id, self.log.last()));
    }

    /// Sends a message once the current term and vote are durable.
    pub(super) fn reply(&mut self, to: ReplicaId, kind: MessageKind, out: &mut Vec<RaftOutput>) {
        self.write_hard_state(out);
        self.send_or_defer(self.disk.hard_state_write, to, kind, out);
    }

    /// Sends a message once the term, the vote and the log up to `through` are durable.
    pub(super) fn send_when_durable(
        &mut self,
        through: Index,
        to: ReplicaId,
        kind: MessageKind,
        out: &mut Vec<RaftOutput>,
    ) {
        assert!(through <= self.log.last(), "a replica acknowledges only entries that it has");
        self.write_hard_state(out);
        self.send_or_defer(self.disk.required_write(through), to, kind, out);
    }

    fn send_or_defer(
        &mut self,
        depends_on: PersistId,
        to: ReplicaId,
        kind: MessageKind,
        out: &mut Vec<RaftOutput>,
    ) {
        if depends_on <= self.disk.confirmed {
            return self.send(to, kind, out);
        }
        assert!(depends_on <= self.disk.issued, "a message waits only for an issued write");
        let message = RaftMessage { term: self.term, kind };
        self.disk.deferred.push((depends_on, Deferred::Send(to, message)));
    }

    /// Whether the current term and vote are durable.
    pub(super) fn is_hard_state_durable(&self) -> bool {
        !self.disk.dirty && self.disk.hard_state_write <= self.disk.confirmed
    }
    /// Whether the term, the vote and the log up to `through` are durable.
    pub(super) fn is_log_durable(&self, through: Index) -> bool {
        !self.disk.dirty && self.disk.required_write(through) <= self.disk.confirmed
    }

    /// Defers counting a candidate's own vote until it is durable, like any other vote.
    pub(super) fn defer_own_vote(&mut self, out: &mut Vec<RaftOutput>) {
        self.write_hard_state(out);
        self.disk.deferred.push((self.disk.hard_state_write, Deferred::OwnVote(self.term)));
    }

    /// Records that all writes up to `through` are durable, and releases the actions deferred on
    /// them.
    ///
    /// # Panics
    /// If no write with the id `through` has been issued yet.
    pub fn on_persisted(&mut self, through: PersistId, now: Instant, out: &mut Vec<RaftOutput>) {
        assert!(through <= self.disk.issued, "confirmed before it was asked for");
        if through <= self.disk.confirmed {
            return;
        }
        self.disk.confirmed = through;
        let mut log_persisted = false;
        while let Some((_, last)) = self.disk.pending_writes.pop_front_if(|(id, _)| *id <= through)
        {
            self.disk.durable_index = last;
            log_persisted = true;
        }
        if log_persisted {
            out.push(RaftOutput::Point(RaftPoint::Persisted { last: self.disk.durable_index }));
        }
        let released = Vec::from_iter(self.disk.deferred.extract_if(.., |(id, _)| *id <= through));
        let is_current = |(_, action): &(PersistId, Deferred)| match action {
            Deferred::Send(_, message) => message.term == self.term,
            Deferred::OwnVote(term) => *term == self.term,
        };
        assert!(released.iter().all(is_current), "a new term drops what was deferred");
        for (_, action) in released {
            match action {
                Deferred::Send(to, message) => out.push(RaftOutput::Send(to, message)),
                Deferred::OwnVote(term) if term == self.term => {
                    self.count_vote(self.id, true, now, out);
                }
                Deferred::OwnVote(_) => {}
            }
        }
        if log_persisted {
            self.advance_commit(now, out);
        }
        self.assert_invariants();
    }

    /// Returns the state for a rewritten log file, including changes that are not durable yet.
    #[must_use]
    pub fn state_to_persist(&self) -> RaftDurableState {
        RaftDurableState {
            term: self.term,
            vote: self.vote,
            snapshot: self.log.snapshot().cloned(),
            entries: self.log.entries().cloned().collect(),
        }
    }
}
