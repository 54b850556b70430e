//! Verifies `one-vote`: a replica votes at most once per term, also across restarts if the vote was
//! certainly sent. Its term never decreases within an incarnation, and never falls below the term
//! of a sent vote, because it could then vote again.
//!
//! Does not verify: that the candidate's log was up to date (see `leader-completeness`).
//!
//! A vote is observed before it is durable, and sent only afterwards. If the replica crashes in
//! between, it may vote again. A vote was certainly sent if the candidate needed it to win, if it
//! was the winner's own vote, or if a later entry of the same log is durable.

use stormglass_cluster::raft::{Index, ReplicaId, Term};
use stormglass_sim::node::NodeId;
use stormglass_verdict::finding::{RaftFinding, Subject, Witness};
use stormglass_verdict::report::CheckedEvent;

/// The votes of one replica, over all its incarnations.
#[derive(Clone, Debug, Default)]
pub(crate) struct Votes {
    cast: Vec<Vote>,
    incarnation: u32,
    /// Newest term in the current incarnation.
    term: Term,
}

#[derive(Clone, Copy, Debug)]
struct Vote {
    term: Term,
    to: ReplicaId,
    incarnation: u32,
    was_sent: bool,
    /// First entry appended after the vote. Once that entry is durable, so is the vote.
    next_entry: Option<Index>,
    witness: Witness,
}

impl Votes {
    /// Handles a restart in the term stored on disk, and checks that no sent vote was forgotten.
    pub(crate) fn on_recovered(&mut self, term: Term, event: &mut CheckedEvent<'_>) {
        let forgotten = |vote: &&Vote| vote.was_sent && vote.term > term;
        if let Some(vote) = self.cast.iter().rev().find(forgotten) {
            let (replica, found, term) = (event.node, term, vote.term);
            let finding =
                RaftFinding::VoteForgotten { found, vote: vote.to, term }.for_replica(replica);
            event.report(Subject::COORDINATOR, finding, [vote.witness]);
        }
        self.incarnation += 1;
        self.term = term;
    }

    pub(crate) fn has_voted(&self, term: Term, to: ReplicaId) -> bool {
        self.cast.iter().rev().any(|vote| vote.term == term && vote.to == to)
    }

    pub(crate) fn on_vote(&mut self, term: Term, to: ReplicaId, event: &mut CheckedEvent<'_>) {
        if term < self.term {
            let (replica, newest) = (event.node, self.term);
            let finding =
                RaftFinding::VotedInOldTerm { vote: to, term, newest }.for_replica(replica);
            event.report(Subject::COORDINATOR, finding, []);
        }
        self.term = self.term.max(term);
        let vote = Vote {
            term,
            to,
            incarnation: self.incarnation,
            was_sent: false,
            next_entry: None,
            witness: **event,
        };
        let conflicts = |known: &&Vote| {
            known.term == term
                && known.to != to
                && (known.was_sent || known.incarnation == self.incarnation)
        };
        if let Some(known) = self.cast.iter().find(conflicts) {
            report_double_vote(event.node, known, &vote, event);
        }
        self.cast.push(vote);
    }

    fn of_this_incarnation(&mut self) -> impl Iterator<Item = &mut Vote> {
        self.cast.iter_mut().rev().take_while(|vote| vote.incarnation == self.incarnation)
    }

    /// Records the first entry that follows each vote of the current incarnation.
    pub(crate) fn on_appended(&mut self, index: Index) {
        for vote in self.of_this_incarnation() {
            vote.next_entry.get_or_insert(index);
        }
    }

    /// Detaches votes from truncated entries, whose indexes may be reused.
    pub(crate) fn on_truncated(&mut self, from: Index) {
        for vote in self.of_this_incarnation() {
            vote.next_entry.take_if(|index| *index >= from);
        }
    }

    /// Marks the votes that precede a durable entry as sent.
    pub(crate) fn on_persisted(&mut self, last: Index) {
        for vote in self.of_this_incarnation() {
            vote.was_sent |= vote.next_entry.is_some_and(|index| index <= last);
        }
    }

    /// Marks a vote as sent because a leader was elected with it, and checks it against later
    /// votes.
    pub(crate) fn mark_sent(
        &mut self,
        node: NodeId,
        term: Term,
        to: ReplicaId,
        event: &mut CheckedEvent<'_>,
    ) {
        let Some(position) = self.cast.iter().rposition(|vote| vote.term == term && vote.to == to)
        else {
            return;
        };
        self.cast[position].was_sent = true;
        let vote = self.cast[position];
        // An earlier vote may have been lost in a crash, but a later one always conflicts.
        let conflicts = |known: &&Vote| known.term == term && known.to != to;
        if let Some(later) = self.cast[position..].iter().find(conflicts) {
            report_double_vote(node, &vote, later, event);
        }
    }
}

#[cold]
fn report_double_vote(replica: NodeId, first: &Vote, second: &Vote, event: &mut CheckedEvent<'_>) {
    let finding = RaftFinding::VotedTwice {
        term: first.term,
        first: first.to,
        second: second.to,
        restarted: first.incarnation != second.incarnation,
    }
    .for_replica(replica);
    event.report(Subject::COORDINATOR, finding, [first.witness, second.witness]);
}
