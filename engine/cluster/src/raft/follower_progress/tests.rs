//! Tests of a Raft leader's per-follower flow control.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::super::{Membership, Term};
use super::*;

fn replicating() -> Progress {
    let mut progress = Progress::new(Index(1), Instant(0));
    progress.state = ProgressState::Replicate;
    for last in [2, 4, 6] {
        progress.on_sent(Index(last), 100);
    }
    progress
}

#[test]
fn what_arrived_makes_room() {
    let mut progress = replicating();
    assert!(progress.is_full(300) && !progress.is_full(301) && progress.has_inflight());
    assert_eq!(progress.next, Index(7));
    progress.on_acked(Index(3));
    assert!(!progress.is_full(201) && progress.is_full(200));
    progress.on_acked(Index(2));
    assert_eq!((progress.matched, progress.next), (Index(3), Index(7)), "late news is no news");
    progress.on_acked(Index(6));
    assert!(!progress.has_inflight() && !progress.is_full(1));
    progress.on_acked(Index(9));
    assert_eq!(progress.next, Index(10), "it may have had more all along");
}

#[test]
fn nothing_is_under_way_in_a_new_state() {
    let (mut progress, mut out) = (replicating(), Vec::new());
    reset_progress(
        &BugSwitches::NONE,
        &mut progress,
        ProgressState::Probe { waiting: false },
        &mut out,
    );
    assert!(!progress.is_full(1) && !progress.has_inflight() && out.is_empty());
}

#[test]
fn the_planted_leak_keeps_the_bytes_and_says_so() {
    let planted = &BugSwitches::new([bugs::RAFT_INFLIGHT_LEAK]);
    let (mut progress, mut out) = (replicating(), Vec::new());
    reset_progress(planted, &mut progress, ProgressState::Replicate, &mut out);
    assert!(progress.is_full(300) && !progress.has_inflight());
    assert!(matches!(out[..], [RaftOutput::BugReached(bugs::RAFT_INFLIGHT_LEAK)]));
    let mut empty = Progress::new(Index(1), Instant(0));
    reset_progress(planted, &mut empty, ProgressState::Replicate, &mut out);
    assert_eq!(out.len(), 1, "where nothing leaks, nothing is counted");
}

#[test]
fn a_transmission_goes_back_to_what_arrived() {
    let snapshot = Arc::new(RaftSnapshot {
        index: Index(1),
        term: Term(1),
        membership: Membership::default(),
        data: Arc::from([0; 10]),
    });
    let mut sending = OutgoingSnapshot { snapshot, acked: 4, sent: 8, has_sent: true };
    assert!(sending.fits(4, 8) && !sending.fits(4, 7));
    sending.rewind(4);
    assert_eq!((sending.acked, sending.sent), (4, 4));
    assert!(sending.fits(4, 1), "one part always fits");
    (sending.acked, sending.sent) = (10, 10);
    sending.rewind(4);
    assert_eq!((sending.acked, sending.sent), (6, 6), "all is there: ask for the end of it");
}
