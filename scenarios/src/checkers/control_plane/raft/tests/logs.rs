//! Tests of log matching and of logs after a crash.

use proptest::prelude::*;
use stormglass_cluster::raft::{Index, Term};
use stormglass_verdict::finding::RaftFinding as F;

use super::{Invariant, RaftHistory, entry, two_committed};
use crate::checkers::control_plane::raft::log::{PossibleLogs, TermLog};

#[test]
fn other_contents_at_the_same_place_and_term() {
    let mut history = two_committed();
    history.appends_other(2, 2, 1, 99);
    history.violates(Invariant::LogMatching, 2, F::EntriesDiffer { entry: entry(2, 1) });
    let mut history = two_committed();
    history.appends(2, 2, 1);
    history.holds();
}

#[test]
fn the_same_entry_behind_another_log() {
    let mut history = RaftHistory::new(3);
    history.elects(0, 1, &[1, 2]);
    history.replicates(1, 1, &[0]);
    history.elects(1, 2, &[2]);
    history.replicates(1, 2, &[1]);
    history.elects(0, 3, &[2]);
    history.replicates(2, 3, &[0]);
    history.elects(0, 4, &[2]);
    let good = history.clone();
    // r1 appends entry 2 without checking its entry 1.
    history.appends(1, 2, 3);
    history.violates(Invariant::LogMatching, 1, F::HistoriesDiffer { entry: entry(2, 3) });
    let mut history = good;
    history.truncates(1, 1);
    history.appends(1, 1, 1);
    history.appends(1, 2, 3);
    history.holds();
}

#[test]
fn gaps_repetitions_and_older_terms() {
    let mut history = two_committed();
    history.appends(2, 3, 1);
    history.violates(
        Invariant::LogMatching,
        2,
        F::AppendedWithGap { entry: entry(3, 1), last: Index(1) },
    );
    let mut history = two_committed();
    history.appends(1, 2, 1);
    history.violates(
        Invariant::LogMatching,
        1,
        F::AppendedWithGap { entry: entry(2, 1), last: Index(2) },
    );
    let mut history = two_committed();
    history.elects(1, 2, &[2]);
    history.appends(1, 3, 2);
    history.appends(1, 4, 1);
    history.violates(
        Invariant::LogMatching,
        1,
        F::AppendedOldTerm { entry: entry(4, 1), newer: Term(2) },
    );
}

#[test]
fn a_log_that_grew_while_it_was_down() {
    let mut history = two_committed();
    history.restarts(2, 1, 2);
    history.violates(
        Invariant::LogMatching,
        2,
        F::LogTruncated { found: Index(2), expected: Index(1) },
    );
    let mut history = two_committed();
    history.appends(2, 2, 1);
    history.restarts(2, 1, 2);
    history.holds();
}

/// The loss of an acknowledged entry is detected when a leader is elected without it.
#[test]
fn an_acknowledged_entry_is_lost() {
    let mut history = two_committed();
    history.restarts(1, 1, 1);
    history.holds();
    history.elects(1, 2, &[2]);
    history.violates(
        Invariant::LeaderCompleteness,
        1,
        F::LeaderLacksEntry { term: Term(2), entry: entry(2, 1), committed_in: Term(1) },
    );
}

/// A crash can undo a truncation that was not durable. Both logs are possible until one is ruled
/// out.
#[test]
fn a_crash_may_undo_a_truncation() {
    let mut history = two_committed();
    history.replicates(3, 1, &[0]);
    history.replicates(4, 1, &[0]);
    history.elects(1, 2, &[2]);
    history.replicates(3, 2, &[1]);
    history.replicates(4, 2, &[1]);
    history.truncates(0, 3);
    history.appends(0, 3, 2);
    let mut whole = history.clone();
    // The disk has the old log still.
    whole.restarts(0, 1, 4);
    whole.truncates(0, 3);
    whole.appends(0, 3, 2);
    whole.holds();
    // The disk has the new log, or the first three entries of the old one.
    history.restarts(0, 2, 3);
    let mut old = history.clone();
    old.truncates(0, 3);
    old.appends(0, 3, 2);
    old.holds();
    history.appends(0, 4, 2);
    history.holds();
    // Only the new log is still possible.
    history.appends(0, 5, 1);
    history.violates(
        Invariant::LogMatching,
        0,
        F::AppendedOldTerm { entry: entry(5, 1), newer: Term(2) },
    );
}

#[test]
fn once_durable_the_old_log_is_gone() {
    let mut history = two_committed();
    history.replicates(3, 1, &[0]);
    history.replicates(4, 1, &[0]);
    history.elects(1, 2, &[2]);
    history.replicates(3, 2, &[1]);
    history.truncates(0, 3);
    history.appends(0, 3, 2);
    history.syncs(0, 3);
    history.restarts(0, 2, 4);
    history.violates(
        Invariant::LogMatching,
        0,
        F::LogTruncated { found: Index(4), expected: Index(3) },
    );
}

/// Builds a log from the term at each index.
fn log_of(terms: &[u32]) -> TermLog {
    let mut log = TermLog::default();
    (1..).zip(terms).for_each(|(index, term)| log.append(Index(index), Term(*term)));
    log
}

#[test]
fn a_snapshot_stands_for_what_is_before_it() {
    let mut log = TermLog::after_snapshot(Index(3), Term(2));
    log.append(Index(4), Term(2));
    let committed = log_of(&[1, 1, 2, 2, 2]);
    assert_eq!(log.first_mismatch(&committed, Index(4)), None);
    assert_eq!(log.first_mismatch(&committed, Index(5)), Some(Index(5)));
    assert_eq!(log.first_mismatch(&log_of(&[1, 1, 1]), Index(3)), Some(Index(3)));
    assert_eq!((log.term_at(Index(2)), log.is_in_snapshot(Index(2))), (None, true));
    assert!(!log.is_in_snapshot(Index(3)));
}

proptest! {
    #[test]
    fn runs_are_a_log(
        steps in prop::collection::vec((0..6_u32, 0..8_u64), 1..20),
        other in prop::collection::vec(0..2_u32, 0..10),
        upto in 0..12_u64,
    ) {
        let (mut log, mut model) = (TermLog::default(), Vec::<u32>::new());
        let mut term = 1;
        for (more, cut) in steps {
            if more == 0 {
                log.truncate(Index(cut + 1));
                model.truncate(cut as usize);
            } else {
                term += more / 4;
                model.push(term);
                log.append(Index(model.len() as u64), Term(term));
            }
            for at in 0..12 {
                let expected = (at as usize).checked_sub(1).and_then(|at| model.get(at)).copied();
                prop_assert_eq!(log.term_at(Index(at)), expected.map(Term));
            }
        }
        let other: Vec<u32> = other.iter().scan(1, |t, n| { *t += n; Some(*t) }).collect();
        let committed = log_of(&other);
        let expected =
            (0..other.len().min(upto as usize)).find(|at| model.get(*at) != other.get(*at));
        let due = expected.map(|at| Index(at as u64 + 1));
        prop_assert_eq!(log.first_mismatch(&committed, Index(upto)), due);
        let mut longer = log_of(&other);
        longer.extend(&log, Index(upto));
        let mut expected = other.clone();
        expected.extend(model.iter().take(upto as usize).skip(other.len()));
        for at in 1..20 {
            let due = expected.get(at as usize - 1).copied().map(Term);
            prop_assert_eq!(longer.term_at(Index(at)), due);
        }
    }

    /// Every log that a crash can leave on disk is among the possible logs.
    #[test]
    fn a_crash_leaves_a_possible_log(
        steps in prop::collection::vec((0..5_u32, 1..5_u64), 1..12),
        kept in 0..24_usize,
    ) {
        let (mut logs, mut states) = (PossibleLogs::default(), vec![Vec::new()]);
        let mut now = Vec::<u32>::new();
        for (what, place) in steps {
            if what == 0 && place as usize <= now.len() {
                // A truncation and the entry that follows it are one write.
                now.truncate(place as usize - 1);
                logs.truncate(Index(place));
            }
            let term = now.last().copied().unwrap_or(1) + what / 4;
            now.push(term);
            logs.append(Index(now.len() as u64), Term(term));
            states.push(now.clone());
            if what == 2 {
                logs.on_persisted(Index(now.len() as u64));
                states = vec![now.clone()];
            }
        }
        let disk = &states[kept % states.len()];
        prop_assert!(logs.on_recovered(Index(disk.len() as u64)));
        prop_assert!(logs.possible().contains(&log_of(disk)), "{logs:?} {disk:?}");
    }
}
