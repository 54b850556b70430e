//! Tests of `durable-quorum` and `one-change`.

use stormglass_cluster::raft::{Index, RaftPoint, Term};
use stormglass_sim::node::NodeId;
use stormglass_verdict::finding::RaftFinding as F;

use super::{Invariant, RaftHistory, two_committed};

/// Returns the finding that an entry was committed while it was durable only on `having`.
fn without_quorum(index: u64, having: &[u16], voters: u16) -> F {
    let having = having.iter().map(|r| NodeId::new(*r, 1)).collect();
    F::CommittedWithoutQuorum { index: Index(index), having, voters }
}

fn change_membership(history: &mut RaftHistory, r: u16, index: u64, voters: u16, joint: bool) {
    history.point(r, RaftPoint::MembershipChanged { index: Index(index), voters, joint });
}

#[test]
fn a_quorum_has_it_durable() {
    // The entry is durable first on one replica, then on two.
    let mut history = two_committed();
    (0..3).for_each(|r| history.appends(r, 3 - u64::from(r == 2), 1));
    history.syncs(0, 3);
    let mut early = history.clone();
    early.commits(0, 3, 1);
    early.violates(Invariant::DurableQuorum, 0, without_quorum(3, &[0], 3));
    history.syncs(1, 3);
    history.commits(0, 3, 1);
    history.holds();
}

/// The leader's own disk counts like any other.
#[test]
fn a_leader_may_be_the_one_without_it() {
    let mut history = two_committed();
    history.replicates(2, 1, &[2]);
    history.appends(0, 3, 1);
    history.replicates(3, 1, &[1, 2]);
    history.commits(0, 3, 1);
    history.holds();
    let mut alone = RaftHistory::new(1);
    alone.elects(0, 1, &[]);
    alone.appends(0, 1, 1);
    alone.commits(0, 1, 1);
    alone.violates(Invariant::DurableQuorum, 0, without_quorum(1, &[], 1));
}

/// Neither a different entry at the same index nor a truncated entry counts for the quorum.
#[test]
fn another_entry_does_not_count() {
    let mut history = RaftHistory::new(3);
    history.elects(0, 1, &[1, 2]);
    history.replicates(1, 1, &[0]);
    history.elects(1, 2, &[2]);
    history.replicates(1, 2, &[1]);
    history.commits(1, 1, 2);
    history.violates(Invariant::DurableQuorum, 1, without_quorum(1, &[1], 3));
    let mut cut = two_committed();
    cut.replicates(3, 1, &[0, 1]);
    cut.truncates(1, 3);
    cut.commits(0, 3, 1);
    cut.violates(Invariant::DurableQuorum, 0, without_quorum(3, &[0], 3));
}

/// Exactly the entries that survive a restart are durable.
#[test]
fn a_disk_keeps_what_it_says() {
    for (surviving, is_valid) in [(3, true), (2, false)] {
        let mut history = two_committed();
        history.appends(0, 3, 1);
        history.syncs(0, 3);
        history.appends(1, 3, 1);
        history.restarts(1, 1, surviving);
        history.commits(0, 3, 1);
        assert_eq!(history.violations().is_empty(), is_valid, "{:?}", history.violations());
    }
}

/// Figure 8 of the Raft paper: an entry of an older term on a quorum is durable, although
/// committing it is unsafe.
#[test]
fn counting_replicas_of_an_older_term_is_durable() {
    let mut history = two_committed();
    history.replicates(3, 1, &[0]);
    history.elects(0, 3, &[1]);
    history.replicates(3, 1, &[1]);
    history.commits(0, 3, 3);
    assert!(
        history.violations().iter().all(|(invariant, _)| *invariant != Invariant::DurableQuorum),
        "{:?}",
        history.violations()
    );
}

/// A membership applies from its log index on, even if the replica reports it late.
#[test]
fn the_quorum_is_that_of_the_log() {
    let grown = |late: bool, having: &[u16]| {
        let mut history = RaftHistory::new(5);
        (0..5).for_each(|r| change_membership(&mut history, r, 0, 3, false));
        history.elects(0, 1, &[1]);
        history.replicates(1, 1, &[0, 1]);
        history.commits(0, 1, 1);
        history.appends(0, 2, 1);
        if !late {
            change_membership(&mut history, 0, 2, 5, true);
        }
        history.syncs(0, 2);
        history.replicates(1, 1, &having[1..]);
        history.replicates(2, 1, having);
        history.commits(0, 2, 1);
        if late {
            change_membership(&mut history, 0, 2, 5, true);
        }
        history
    };
    grown(false, &[1, 3]).holds();
    grown(true, &[1, 3]).holds();
    grown(false, &[1]).violates(Invariant::DurableQuorum, 0, without_quorum(2, &[0, 1], 5));
    grown(true, &[1]).violates(Invariant::DurableQuorum, 0, without_quorum(2, &[0, 1], 5));
}

#[test]
fn one_change_at_a_time() {
    let change = |committed: bool| {
        let mut history = two_committed();
        history.appends(0, 3, 1);
        change_membership(&mut history, 0, 3, 2, true);
        history.syncs(0, 3);
        history.replicates(3, 1, &[1]);
        if committed {
            history.commits(0, 3, 1);
        }
        history.appends(0, 4, 1);
        change_membership(&mut history, 0, 4, 2, false);
        history
    };
    change(true).holds();
    change(false).violates(
        Invariant::OneChange,
        0,
        F::OverlappingChange { index: Index(4), pending: Index(3) },
    );
}

#[test]
fn no_change_before_the_first_commit_of_a_term() {
    let change = |committed: bool| {
        let mut history = two_committed();
        history.elects(1, 2, &[2]);
        history.replicates(3, 2, &[1]);
        history.replicates(2, 1, &[2]);
        history.replicates(3, 2, &[2]);
        if committed {
            history.commits(1, 3, 2);
        }
        history.appends(1, 4, 2);
        change_membership(&mut history, 1, 4, 2, true);
        history
    };
    change(true).holds();
    change(false).violates(
        Invariant::OneChange,
        1,
        F::EarlyChange { index: Index(4), term: Term(2) },
    );
}

/// Followers adopt the leader's membership changes, and revert them when their logs are truncated.
#[test]
fn followers_change_as_their_logs_do() {
    let mut history = two_committed();
    history.appends(1, 3, 1);
    change_membership(&mut history, 1, 3, 2, true);
    history.appends(1, 4, 1);
    change_membership(&mut history, 1, 4, 2, false);
    history.truncates(1, 4);
    change_membership(&mut history, 1, 3, 2, true);
    history.holds();
}
