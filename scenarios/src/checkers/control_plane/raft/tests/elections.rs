//! Tests of elections and votes.

use stormglass_cluster::raft::{Index, RaftPoint, ReplicaId, Term};
use stormglass_sim::node::NodeId;
use stormglass_verdict::finding::RaftFinding as F;

use super::{Invariant, RaftHistory, entry, two_committed};

/// Returns the finding for two votes in one term.
fn voted_twice(term: u32, first: u16, second: u16, restarted: bool) -> F {
    let (first, second) = (ReplicaId(first), ReplicaId(second));
    F::VotedTwice { term: Term(term), first, second, restarted }
}

#[test]
fn two_leaders_in_a_term() {
    let mut history = RaftHistory::new(5);
    history.elects(0, 1, &[1, 2]);
    history.elects(3, 1, &[4, 2]);
    let violated = history.violations();
    let node = |r| NodeId::new(r, 1);
    let two = F::TwoLeaders { term: Term(1), rival: node(0) }.for_replica(node(3));
    assert!(violated.contains(&(Invariant::ElectionSafety, two)), "{violated:?}");
    let mut history = RaftHistory::new(5);
    history.elects(0, 1, &[1, 2]);
    history.elects(3, 2, &[4, 2]);
    history.holds();
}

#[test]
fn a_quorum_is_more_than_half() {
    let mut history = RaftHistory::new(4);
    history.elects(0, 1, &[1]);
    history.violates(
        Invariant::ElectionSafety,
        0,
        F::ElectedWithoutQuorum { term: Term(1), votes: 2, voters: 4 },
    );
    let mut history = RaftHistory::new(4);
    history.elects(0, 1, &[1, 2]);
    history.holds();
}

/// The newest membership in the leader's log applies, whether or not it is committed.
#[test]
fn a_membership_counts_from_the_log_on() {
    let begun = || {
        let mut history = RaftHistory::new(5);
        history.point(0, RaftPoint::MembershipChanged { index: Index(0), voters: 3, joint: false });
        history.elects(0, 1, &[1]);
        history.replicates(1, 1, &[0, 1]);
        history.commits(0, 1, 1);
        history
    };
    let grown = |voters: &[u16]| {
        let mut history = begun();
        history.appends(0, 2, 1);
        history.point(0, RaftPoint::MembershipChanged { index: Index(2), voters: 5, joint: false });
        history.syncs(0, 2);
        history.restarts(0, 1, 2);
        history.elects(0, 2, voters);
        history
    };
    grown(&[1, 3]).holds();
    grown(&[1]).violates(
        Invariant::ElectionSafety,
        0,
        F::ElectedWithoutQuorum { term: Term(2), votes: 2, voters: 5 },
    );
    // A membership that never reached the disk does not apply.
    let mut lost = begun();
    lost.point(0, RaftPoint::MembershipChanged { index: Index(2), voters: 5, joint: false });
    lost.appends(0, 2, 1);
    lost.restarts(0, 1, 1);
    lost.elects(0, 2, &[1]);
    lost.holds();
}

#[test]
fn two_votes_in_one_incarnation() {
    let mut history = RaftHistory::new(3);
    history.votes(2, 1, 0);
    history.votes(2, 1, 1);
    history.violates(Invariant::OneVote, 2, voted_twice(1, 0, 1, false));
    let mut history = RaftHistory::new(3);
    history.votes(2, 1, 0);
    history.votes(2, 1, 0);
    history.votes(2, 2, 1);
    history.holds();
    // Campaigning is a vote for itself.
    let mut history = RaftHistory::new(3);
    history.votes(2, 1, 2);
    history.votes(2, 1, 1);
    history.violates(Invariant::OneVote, 2, voted_twice(1, 2, 1, false));
}

#[test]
fn a_vote_for_the_past() {
    let mut history = RaftHistory::new(3);
    history.restarts(2, 4, 0);
    history.votes(2, 3, 0);
    history.violates(
        Invariant::OneVote,
        2,
        F::VotedInOldTerm { vote: ReplicaId(0), term: Term(3), newest: Term(4) },
    );
}

/// A vote is sent only once it is durable. After an earlier crash, the replica may vote again.
#[test]
fn a_vote_lost_in_a_crash_does_not_count() {
    let mut history = RaftHistory::new(3);
    history.votes(2, 1, 0);
    history.restarts(2, 0, 0);
    history.votes(2, 1, 1);
    history.holds();
}

/// A vote that a leader needed for its quorum must have been sent.
#[test]
fn a_vote_that_was_counted_was_sent() {
    let mut history = RaftHistory::new(3);
    history.votes(0, 1, 0);
    history.votes(2, 1, 0);
    history.restarts(2, 0, 0);
    history.votes(2, 1, 1);
    history.wins(0, 1);
    history.violates(Invariant::OneVote, 2, voted_twice(1, 0, 1, true));
    // With a third vote, the leader does not need it.
    let mut history = RaftHistory::new(3);
    history.votes(0, 1, 0);
    history.votes(1, 1, 0);
    history.votes(2, 1, 0);
    history.restarts(2, 0, 0);
    history.votes(2, 1, 2);
    history.wins(0, 1);
    history.holds();
}

/// If an entry written after a vote is durable, so is the vote.
#[test]
fn a_vote_before_a_durable_entry_was_sent() {
    let mut history = RaftHistory::new(3);
    history.elects(0, 1, &[1, 2]);
    history.appends(0, 1, 1);
    history.appends(2, 1, 1);
    let mut lost = history.clone();
    lost.restarts(2, 0, 0);
    lost.votes(2, 1, 1);
    lost.holds();
    history.syncs(2, 1);
    history.restarts(2, 1, 1);
    history.votes(2, 1, 1);
    history.violates(Invariant::OneVote, 2, voted_twice(1, 0, 1, true));
}

#[test]
fn a_leader_lacks_what_was_committed() {
    let mut history = two_committed();
    history.elects(2, 2, &[1]);
    history.violates(
        Invariant::LeaderCompleteness,
        2,
        F::LeaderLacksEntry { term: Term(2), entry: entry(2, 1), committed_in: Term(1) },
    );
    let mut history = two_committed();
    history.elects(1, 2, &[2]);
    history.holds();
}

/// The old leader may learn only after the next election that a quorum had the entry.
#[test]
fn a_commit_that_is_reported_late_counts_too() {
    let mut history = two_committed();
    history.replicates(3, 1, &[0, 1]);
    let mut good = history.clone();
    good.elects(1, 2, &[2]);
    good.commits(0, 3, 1);
    good.holds();
    history.elects(2, 2, &[1]);
    history.commits(0, 3, 1);
    history.violates(
        Invariant::LeaderCompleteness,
        2,
        F::LeaderLacksEntry { term: Term(2), entry: entry(2, 1), committed_in: Term(1) },
    );
}

/// Figure 8 of the Raft paper: being on a quorum does not commit an entry of an older term. A
/// leader that commits it anyway is caught when a replica without the entry is elected.
#[test]
fn the_term_of_the_commit_counts() {
    let mut history = RaftHistory::new(3);
    history.elects(0, 1, &[1, 2]);
    history.replicates(1, 1, &[0]);
    history.elects(1, 2, &[2]);
    history.replicates(1, 2, &[1]);
    history.elects(0, 3, &[2]);
    history.replicates(1, 1, &[2]);
    let mut good = history.clone();
    // Entry 1 is committed in term 3, together with an entry of that term. r1 was elected earlier,
    // in term 2.
    good.replicates(2, 3, &[0, 2]);
    good.commits(0, 2, 3);
    good.holds();
    history.commits(0, 1, 3);
    history.elects(1, 4, &[2]);
    history.violates(
        Invariant::LeaderCompleteness,
        1,
        F::LeaderLacksEntry { term: Term(4), entry: entry(1, 1), committed_in: Term(3) },
    );
}

/// A vote that elected a leader must be durable: a replica that restarts in an older term could
/// vote again.
#[test]
fn a_vote_that_was_sent_is_not_forgotten() {
    let mut history = RaftHistory::new(3);
    history.elects(0, 5, &[1]);
    let (mut safe, mut spare) = (history.clone(), history.clone());
    history.restarts(1, 4, 0);
    history.violates(
        Invariant::OneVote,
        1,
        F::VoteForgotten { found: Term(4), vote: ReplicaId(0), term: Term(5) },
    );
    safe.restarts(1, 5, 0);
    safe.holds();
    // A vote that was not needed may never have been sent.
    spare.votes(2, 5, 0);
    spare.restarts(2, 4, 0);
    spare.holds();
}
