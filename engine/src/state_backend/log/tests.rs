//! Recovery returns the requested checkpoint or nothing, however the log is corrupted.

use std::collections::BTreeMap;
use std::vec;
use std::vec::Vec;

use proptest::prelude::*;

use stormglass_api::ids::{Attempt, CheckpointId, Generation};

use super::*;

type State = BTreeMap<Vec<u8>, Vec<u8>>;

fn mark(checkpoint: u32) -> CheckpointMarker {
    CheckpointMarker {
        checkpoint: CheckpointId(checkpoint),
        generation: Generation(2),
        attempt: Attempt(7),
    }
}

fn entries(state: &State) -> Vec<StoredEntry> {
    state.clone().into_iter().collect()
}

/// A frame, the state after it, and the checkpoint that it marks.
struct WrittenFrame {
    frame: Payload,
    state: State,
    marks: Option<u32>,
}

/// Builds a log of `batches` batches with a marker after every third.
fn write_log(batches: u8) -> Vec<WrittenFrame> {
    let mut state = State::from([(vec![0], vec![9, 9])]);
    let (mut log, frame) = Log::begin("f", Some((mark(4), vec![b'4'])), entries(&state), 0);
    let mut all = vec![WrittenFrame { frame, state: state.clone(), marks: Some(4) }];
    for n in 1..=batches {
        let put = EntryChange { key: vec![n % 5], value: Some(vec![n; 30]) };
        let delete = EntryChange { key: vec![n % 3], value: None };
        state.insert(vec![n % 5], vec![n; 30]);
        state.remove(&vec![n % 3]);
        let frame = log.changes_frame(vec![put, delete], 0);
        all.push(WrittenFrame { frame, state: state.clone(), marks: None });
        if n % 3 == 0 {
            let marks = Some(u32::from(n) / 3 + 4);
            let frame = log.marker_frame((mark(u32::from(n) / 3 + 4), vec![b'4' + n / 3]));
            all.push(WrittenFrame { frame, state: state.clone(), marks });
        }
    }
    all
}

fn file(log: &[WrittenFrame]) -> Vec<u8> {
    log.iter().flat_map(|written| written.frame.bytes().to_vec()).collect()
}

#[test]
fn every_cut_is_found_and_what_is_behind_it_never_happened() {
    let log = write_log(13);
    let bytes = file(&log);
    for WrittenFrame { state, marks, .. } in log.iter().filter(|written| written.marks.is_some()) {
        let number = marks.expect("it was filtered");
        let found = recover("f", &bytes, ReplayTarget::At(mark(number)));
        assert_eq!(found, Some((entries(state), std::vec![b'0' + number as u8])));
    }
    let newest = log.last().map(|written| entries(&written.state));
    assert_eq!(recover("f", &bytes, ReplayTarget::Newest).map(|found| found.0), newest);
}

#[test]
fn another_attempt_is_another_name() {
    let bytes = file(&write_log(6));
    for other in [
        CheckpointMarker { checkpoint: CheckpointId(3), ..mark(5) },
        CheckpointMarker { generation: Generation(1), ..mark(5) },
        CheckpointMarker { attempt: Attempt(8), ..mark(5) },
    ] {
        assert_eq!(recover("f", &bytes, ReplayTarget::At(other)), None);
    }
    assert!(recover("f", &bytes, ReplayTarget::At(mark(5))).is_some());
    assert_eq!(recover("f", &[], ReplayTarget::Newest), None);
    // The disk returned another task's log, which is intact and has the same checkpoint.
    assert_eq!(recover("g", &bytes, ReplayTarget::At(mark(5))), None);
}

/// A failed append leaves no gap in the file: the later frames follow directly.
#[test]
fn a_lost_frame_ends_the_log() {
    let log = write_log(9);
    let whole = log.iter().position(|written| written.marks == Some(6)).expect("it is marked");
    for lost in 1..whole {
        let mut rest = Vec::new();
        for (_, written) in log.iter().enumerate().filter(|(at, _)| *at != lost) {
            rest.extend_from_slice(written.frame.bytes());
        }
        assert_eq!(recover("f", &rest, ReplayTarget::At(mark(6))), None, "without frame {lost}");
    }
}

#[test]
fn a_log_is_long_when_its_changes_outweigh_its_state() {
    let (mut log, first) = Log::begin("f", None, vec![], 1_000_000);
    assert_eq!((first.size(), log.needs_compaction()), (1_000_000, false));
    let change = vec![EntryChange { key: vec![1], value: Some(vec![2]) }];
    assert_eq!(log.changes_frame(change.clone(), 600_000).size(), 600_000);
    assert!(!log.needs_compaction());
    log.changes_frame(change.clone(), 600_000);
    assert!(log.needs_compaction());
    let (mut small, _) = Log::begin("f", None, vec![], 0);
    (0..100).for_each(|_| drop(small.changes_frame(change.clone(), 0)));
    assert!(!small.needs_compaction(), "a few kilobytes are not worth a file");
}

proptest! {
    /// After a truncation, a zeroed sector or a flipped bit, a checkpoint is recovered intact or
    /// not at all.
    #[test]
    fn corrupt_data_never_becomes_state(
        at in any::<prop::sample::Index>(),
        kind in 0..3,
        bit in 0u8..8,
        wanted in 4u32..9,
    ) {
        let log = write_log(13);
        let mut bytes = file(&log);
        let at = at.index(bytes.len());
        match kind {
            0 => bytes.truncate(at),
            1 => {
                let end = bytes.len().min(at + 512);
                bytes[at..end].fill(0);
            }
            _ => bytes[at] ^= 1 << bit,
        }
        let sound = log.iter().find(|written| written.marks == Some(wanted));
        let found = recover("f", &bytes, ReplayTarget::At(mark(wanted)));
        if let Some((found, _)) = found {
            prop_assert_eq!(Some(found), sound.map(|written| entries(&written.state)));
        }
    }
}
