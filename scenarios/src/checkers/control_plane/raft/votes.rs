//! Verifies: that a replica votes at most once in a term, also across restarts as far as a vote was
//! certainly told; that it never goes back to an older term within a life, nor to one before a vote
//! that was told: it could vote again (`one-vote`).
//!
//! Does not verify: that a vote was deserved (leader completeness shows that).
//!
//! A vote is observed before it is durable, and told only then. One that a crash overtook was never
//! told, and the replica may vote again. It was told for certain if the candidate could not have
//! been elected without it, if it was the candidate's own and it was elected, or if a later entry
//! of the same log is durable.

use stormglass_engine::raft::{Index, ReplicaId, Term};
use stormglass_sim::node::NodeId;

use crate::checkers::checker::Seen;
use crate::checkers::finding::{RaftFinding, Subject, Witness};

/// The votes of one replica.
#[derive(Clone, Debug, Default)]
pub(crate) struct Votes {
    cast: Vec<Vote>,
    /// Which life this is.
    life: u32,
    /// The newest term of this life.
    term: Term,
}

#[derive(Clone, Copy, Debug)]
struct Vote {
    term: Term,
    to: ReplicaId,
    life: u32,
    /// Certainly told.
    told: bool,
    /// An entry behind which it was cast: when that is exceeded by durable ones, it is durable.
    behind: Option<Index>,
    seen: Witness,
}

impl Votes {
    /// A new life begins, in the term that the disk knows.
    pub(crate) fn recovered(&mut self, term: Term, seen: &mut Seen<'_>) {
        let forgotten = |vote: &&Vote| vote.told && vote.term > term;
        if let Some(vote) = self.cast.iter().rev().find(forgotten) {
            let (replica, found, term) = (seen.node, term, vote.term);
            let what = RaftFinding::VoteForgotten { found, vote: vote.to, term }.of(replica);
            seen.report(Subject::COORDINATOR, what, [vote.seen]);
        }
        self.life += 1;
        self.term = term;
    }

    /// Whether it voted for somebody in a term, in any life.
    pub(crate) fn has(&self, term: Term, to: ReplicaId) -> bool {
        self.cast.iter().rev().any(|vote| vote.term == term && vote.to == to)
    }

    /// It votes.
    pub(crate) fn cast(&mut self, (term, to): (Term, ReplicaId), seen: &mut Seen<'_>) {
        if term < self.term {
            let (replica, newest) = (seen.node, self.term);
            let what = RaftFinding::VotedInOldTerm { vote: to, term, newest }.of(replica);
            seen.report(Subject::COORDINATOR, what, []);
        }
        self.term = self.term.max(term);
        let vote = Vote { term, to, life: self.life, told: false, behind: None, seen: **seen };
        let rival = |known: &&Vote| {
            known.term == term && known.to != to && (known.told || known.life == self.life)
        };
        if let Some(known) = self.cast.iter().find(rival) {
            report(seen.node, known, &vote, seen);
        }
        self.cast.push(vote);
    }

    /// An entry is appended behind the votes of this life.
    pub(crate) fn appended(&mut self, index: Index) {
        let life = self.life;
        for vote in self.cast.iter_mut().rev().take_while(|vote| vote.life == life) {
            vote.behind.get_or_insert(index);
        }
    }

    /// Entries from a place on are gone, so that others can come there.
    pub(crate) fn truncated(&mut self, from: Index) {
        let of_life = self.cast.iter_mut().rev().take_while(|vote| vote.life == self.life);
        of_life.filter(|vote| vote.behind >= Some(from)).for_each(|vote| vote.behind = None);
    }

    /// The log is durable up to a place.
    pub(crate) fn persisted(&mut self, last: Index) {
        let of_life = self.cast.iter_mut().rev().take_while(|vote| vote.life == self.life);
        for vote in of_life {
            vote.told |= vote.behind.is_some_and(|index| index <= last);
        }
    }

    /// It is certain that a vote was told: somebody was elected with it.
    pub(crate) fn counted(
        &mut self,
        (node, term, to): (NodeId, Term, ReplicaId),
        seen: &mut Seen<'_>,
    ) {
        let Some(at) = self.cast.iter().rposition(|vote| vote.term == term && vote.to == to) else {
            return;
        };
        self.cast[at].told = true;
        let vote = self.cast[at];
        // An earlier vote that a crash overtook does not count; a later one always does.
        let rival = |known: &&Vote| known.term == term && known.to != to;
        if let Some(later) = self.cast[at..].iter().find(rival) {
            report(node, &vote, later, seen);
        }
    }
}

#[cold]
fn report(replica: NodeId, first: &Vote, second: &Vote, seen: &mut Seen<'_>) {
    let what = RaftFinding::VotedTwice {
        term: first.term,
        first: first.to,
        second: second.to,
        restarted: first.life != second.life,
    }
    .of(replica);
    seen.report(Subject::COORDINATOR, what, [first.seen, second.seen]);
}
