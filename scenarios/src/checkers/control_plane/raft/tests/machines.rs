//! Tests of committing and applying entries.

use stormglass_cluster::observation::Observation as O;
use stormglass_cluster::raft::{Index, RaftPoint, Term};
use stormglass_verdict::finding::RaftFinding as F;

use super::{Invariant, entry, two_committed};

const INVARIANT: Invariant = Invariant::StateMachineSafety;

#[test]
fn another_entry_is_applied() {
    let mut history = two_committed();
    history.replicates(2, 1, &[2]);
    history.commits(2, 2, 1);
    let applied = |print| O::Applied { index: Index(2), term: Term(1), print };
    let mut bad = history.clone();
    bad.events.push((2, applied(22)));
    bad.violates(INVARIANT, 2, F::AppliedAltered { entry: entry(2, 1) });
    history.events.push((2, applied(21)));
    history.holds();
}

#[test]
fn an_entry_of_another_term_is_applied() {
    let mut history = two_committed();
    history.applies(2, 2, 2);
    history.violates(INVARIANT, 2, F::AppliedOther { entry: entry(2, 2), expected: Term(1) });
}

#[test]
fn an_entry_is_applied_that_is_not_committed() {
    let mut history = two_committed();
    history.replicates(3, 1, &[0, 1]);
    history.applies(1, 3, 1);
    history.violates(INVARIANT, 1, F::AppliedUncommitted { entry: entry(3, 1) });
}

#[test]
fn a_gap_and_a_repetition() {
    let mut history = two_committed();
    history.replicates(3, 1, &[0, 1]);
    history.commits(0, 3, 1);
    let mut again = history.clone();
    again.applies(0, 2, 1);
    again.violates(
        INVARIANT,
        0,
        F::AppliedOutOfOrder { entry: entry(2, 1), after: Some(Index(2)) },
    );
    let mut gap = history.clone();
    gap.applies(2, 3, 1);
    gap.violates(INVARIANT, 2, F::AppliedOutOfOrder { entry: entry(3, 1), after: Some(Index(1)) });
    history.applies(0, 3, 1);
    history.holds();
}

#[test]
fn applying_starts_at_the_beginning_or_after_a_snapshot() {
    let mut history = two_committed();
    let mut bare = history.clone();
    bare.restarts(0, 1, 2);
    bare.applies(0, 2, 1);
    bare.violates(INVARIANT, 0, F::AppliedOutOfOrder { entry: entry(2, 1), after: None });
    history.point(0, RaftPoint::Compacted { index: Index(1) });
    history.restarts(0, 1, 2);
    history.applies(0, 2, 1);
    history.restarts(0, 1, 2);
    history.applies(0, 1, 1);
    history.applies(0, 2, 1);
    history.holds();
}

#[test]
fn a_leaders_snapshot_skips_entries() {
    let mut history = two_committed();
    history.replicates(3, 1, &[0, 1]);
    history.commits(0, 3, 1);
    let snapshot = |index| RaftPoint::SnapshotInstalled { index: Index(index), term: Term(1) };
    let mut good = history.clone();
    good.point(2, snapshot(2));
    good.replicates(3, 1, &[2]);
    good.commits(2, 3, 1);
    good.applies(2, 3, 1);
    good.elects(2, 2, &[1]);
    good.holds();
    history.point(2, snapshot(4));
    history.violates(INVARIANT, 2, F::SnapshotUncommitted { entry: entry(4, 1) });
}

#[test]
fn a_snapshot_leaves_what_follows_it() {
    let mut history = two_committed();
    history.replicates(3, 1, &[0, 1]);
    history.commits(0, 3, 1);
    history.point(1, RaftPoint::SnapshotInstalled { index: Index(2), term: Term(1) });
    let finding = F::DroppedBySnapshot { entry: entry(2, 1), last: Index(3) };
    history.violates(Invariant::DurableQuorum, 1, finding);
}

#[test]
fn a_follower_commits_what_it_has_not_matched() {
    let mut history = two_committed();
    history.replicates(2, 1, &[2]);
    history.replicates(3, 1, &[2]);
    history.elects(1, 2, &[0]);
    history.replicates(3, 2, &[1, 0]);
    history.commits(1, 3, 2);
    let mut good = history.clone();
    good.truncates(2, 3);
    good.appends(2, 3, 2);
    good.commits(2, 3, 2);
    good.holds();
    history.commits(2, 3, 2);
    history.violates(INVARIANT, 2, F::CommittedOther { entry: entry(3, 1), expected: Term(2) });
}

#[test]
fn a_follower_runs_ahead() {
    let mut history = two_committed();
    history.replicates(3, 1, &[0, 1]);
    let mut ahead = history.clone();
    ahead.commits(1, 3, 1);
    ahead.violates(INVARIANT, 1, F::CommittedUnknown { index: Index(3) });
    history.commits(0, 3, 1);
    let mut short = history.clone();
    short.commits(2, 3, 1);
    short.violates(INVARIANT, 2, F::CommittedBeyondLog { index: Index(3), last: Index(1) });
    history.commits(1, 3, 1);
    history.holds();
}

#[test]
fn what_is_committed_stays() {
    let mut history = two_committed();
    history.truncates(1, 2);
    history.violates(INVARIANT, 1, F::CommittedRemoved { from: Index(2), committed: Index(2) });
    let mut history = two_committed();
    history.replicates(3, 1, &[1]);
    history.truncates(1, 3);
    history.holds();
}
