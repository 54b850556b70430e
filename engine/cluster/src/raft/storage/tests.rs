//! Tests of the Raft log file: recovery from torn writes and corruption.

use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

use super::*;
use crate::raft::entry::{EntryBody, RaftSnapshot};
use crate::raft::membership::Membership;
use crate::raft::types::{Index, ReplicaId};

fn entry(index: u64, term: u32, body: EntryBody) -> Entry {
    Entry { index: Index(index), term: Term(term), body }
}

fn command(index: u64, term: u32) -> Entry {
    entry(index, term, EntryBody::Command(Arc::from(&b"set a 1"[..])))
}

fn membership() -> Membership {
    Membership { outgoing: vec![ReplicaId(0)], ..Membership::new(ids(&[1, 2]), ids(&[3])) }
}

fn ids(numbers: &[u16]) -> Vec<ReplicaId> {
    numbers.iter().map(|number| ReplicaId(*number)).collect()
}

fn snapshot(index: u64, term: u32) -> RaftWrite {
    let (index, term, membership) = (Index(index), Term(term), membership());
    RaftWrite::Snapshot(Arc::new(RaftSnapshot {
        index,
        term,
        membership,
        data: Arc::from(&b"state"[..]),
    }))
}

fn hard(term: u32, vote: Option<u16>) -> RaftWrite {
    RaftWrite::HardState { term: Term(term), vote: vote.map(ReplicaId) }
}

/// Returns the frames of a small log with every kind of write.
fn frames() -> Vec<Vec<RaftWrite>> {
    let change = entry(4, 2, EntryBody::Membership(Arc::new(membership())));
    vec![
        vec![hard(1, Some(2))],
        vec![RaftWrite::Entries(vec![entry(1, 1, EntryBody::Blank), command(2, 1), command(3, 1)])],
        vec![hard(2, None), RaftWrite::Entries(vec![command(3, 2), change])],
        vec![snapshot(2, 1)],
        vec![RaftWrite::Entries(vec![command(5, 2)])],
    ]
}

fn file(frames: &[Vec<RaftWrite>]) -> (Vec<u8>, Vec<usize>) {
    let (mut writer, mut bytes, mut ends) = (FrameEncoder::default(), Vec::new(), vec![0]);
    for writes in frames {
        bytes.extend(writer.encode(writes));
        ends.push(bytes.len());
    }
    (bytes, ends)
}

/// Returns the state after replaying the frames' writes, without encoding them.
fn replayed(frames: &[Vec<RaftWrite>]) -> RaftDurableState {
    let mut durable = RaftDurableState::default();
    for write in frames.iter().flatten() {
        replay_write(&mut durable, write.clone()).expect("they fit");
    }
    durable
}

#[test]
fn a_file_gives_back_what_was_written() {
    let (bytes, _) = file(&frames());
    let (durable, valid_len) = recover(&bytes).expect("it is sound");
    assert_eq!(valid_len, bytes.len());
    assert_eq!((durable.term, durable.vote), (Term(2), None));
    let places: Vec<_> = durable.entries.iter().map(|e| (e.index.0, e.term.0)).collect();
    assert_eq!(places, [(3, 2), (4, 2), (5, 2)]);
    assert_eq!(durable.entries[1].body, EntryBody::Membership(Arc::new(membership())));
    assert_eq!(durable.snapshot.expect("it is there").membership, membership());
    assert_eq!(recover(&[]), Ok((RaftDurableState::default(), 0)));
}

#[test]
fn a_torn_tail_is_cut_at_every_length() {
    let frames = frames();
    let (bytes, ends) = file(&frames);
    for len in ends[1]..=bytes.len() {
        let (durable, valid_len) = recover(&bytes[..len]).expect("nothing decodable follows");
        let complete = ends.iter().rposition(|end| *end <= len).expect("zero is an end");
        assert_eq!(valid_len, ends[complete], "cut at {len}");
        assert_eq!(durable, replayed(&frames[..complete]), "cut at {len}");
    }
}

#[test]
fn every_flipped_byte_is_rot_or_a_torn_tail() {
    let frames = frames();
    let (bytes, ends) = file(&frames);
    let last = ends[ends.len() - 2];
    for at in 0..bytes.len() {
        for bit in 0..8 {
            let mut rotten = bytes.clone();
            rotten[at] ^= 1 << bit;
            let got = recover(&rotten);
            if at >= last {
                assert_eq!(got, Ok((replayed(&frames[..frames.len() - 1]), last)), "{at}.{bit}");
            } else {
                let offset = *ends.iter().rfind(|end| **end <= at).expect("zero is an end");
                assert_eq!(got, Err(CorruptRaftLog { offset }), "{at}.{bit}");
            }
        }
    }
}

/// Regression test: a coordinator lost power, and the last frame of its log was corrupted while it
/// was down. It mistook that for a torn write, dropped an acknowledged entry, and elected a leader
/// that lacked the entry (swarm-input, seed 48160).
#[test]
fn corruption_before_a_seal_is_not_a_torn_write() {
    let mut frames = frames();
    frames.push(Vec::new());
    let (bytes, ends) = file(&frames);
    let (durable, valid_len) = recover(&bytes).expect("it is sound");
    assert_eq!((durable, valid_len), (replayed(&frames), bytes.len()));
    let seal = ends[ends.len() - 2];
    for at in 0..bytes.len() {
        let mut rotten = bytes.clone();
        rotten[at] ^= 1 << (at % 8);
        let offset = *ends.iter().rfind(|end| **end <= at).expect("zero is an end");
        let got = recover(&rotten);
        match at >= seal {
            // The seal is empty, so losing it loses nothing.
            true => assert_eq!(got, Ok((replayed(&frames), seal)), "{at}"),
            false => assert_eq!(got, Err(CorruptRaftLog { offset }), "{at}"),
        }
    }
}

#[test]
fn a_flipped_bit_in_the_last_whole_frame_is_repaired() {
    let (bytes, ends) = file(&frames());
    let (start, end) = (ends[2], ends[3]);
    let kept = |bytes: &[u8]| salvage(bytes, recover(bytes).expect("it looks torn").1);
    // Without and with a torn frame after it.
    for len in [end, ends[4] - 1] {
        for bit in 8 * start..8 * end {
            let mut rotten = bytes[..len].to_vec();
            rotten[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(kept(&rotten), bytes[..end], "bit {bit} of {len} bytes");
        }
    }
    for len in start..end {
        assert_eq!(kept(&bytes[..len]), bytes[..start], "cut at {len}");
    }
}

#[test]
fn a_frame_counts_only_where_it_was_written() {
    let (bytes, ends) = file(&frames());
    let mut twice = bytes[..ends[1]].to_vec();
    twice.extend_from_slice(&bytes[..ends[1]]);
    assert_eq!(recover(&twice), Err(CorruptRaftLog { offset: ends[1] }));
    // A missing frame in the middle is detected.
    let mut short = bytes[..ends[1]].to_vec();
    short.extend_from_slice(&bytes[ends[2]..]);
    assert_eq!(recover(&short), Err(CorruptRaftLog { offset: ends[1] }));
    // Frames after a torn frame that was not truncated are an error too.
    let mut behind = bytes[..ends[1] - 1].to_vec();
    behind.extend_from_slice(&bytes[ends[1]..]);
    assert_eq!(recover(&behind), Err(CorruptRaftLog { offset: 0 }));
}

#[test]
fn frames_that_contradict_each_other_are_rotten() {
    for bad in [
        vec![RaftWrite::Entries(vec![command(2, 1)])],
        vec![RaftWrite::Entries(vec![command(1, 1), command(3, 1)])],
        vec![RaftWrite::Entries(vec![])],
        vec![snapshot(5, 1), RaftWrite::Entries(vec![command(5, 1)])],
        vec![snapshot(5, 1), snapshot(4, 1)],
    ] {
        let (bytes, _) = file(&[bad]);
        assert_eq!(recover(&bytes), Err(CorruptRaftLog { offset: 0 }));
    }
}

#[test]
fn a_snapshot_keeps_what_follows_on_it_and_drops_what_does_not() {
    let log = RaftWrite::Entries(vec![command(1, 1), command(2, 1), command(3, 1)]);
    let left = |snapshot| replayed(&[vec![log.clone(), snapshot]]).entries.len();
    assert_eq!(left(snapshot(2, 1)), 1);
    assert_eq!(left(snapshot(2, 2)), 0, "another log");
    assert_eq!(left(snapshot(9, 1)), 0, "behind the end");
}

#[test]
fn a_rewritten_file_keeps_the_state_and_accepts_appends() {
    let durable = replayed(&frames());
    let on_bug = |_| panic!("nothing is planted");
    let mut bytes = rewrite(&durable, &BugSwitches::NONE, on_bug);
    assert_eq!(recover(&bytes), Ok((durable.clone(), bytes.len())));
    let more = FrameEncoder::after(bytes.len()).encode(&[RaftWrite::Entries(vec![command(6, 2)])]);
    bytes.extend(more);
    let (later, valid_len) = recover(&bytes).expect("it is sound");
    assert_eq!((later.entries.len(), valid_len), (durable.entries.len() + 1, bytes.len()));
}

#[test]
fn the_planted_bug_forgets_term_and_vote_and_says_so() {
    let switches = &BugSwitches::new([bugs::RAFT_VOTE_LOST_ON_COMPACTION]);
    let mut reported = Vec::new();
    let durable =
        RaftDurableState { term: Term(7), vote: Some(ReplicaId(2)), ..RaftDurableState::default() };
    let bytes = rewrite(&durable, switches, |bug| reported.push(bug));
    let (durable, _) = recover(&bytes).expect("it is sound");
    assert_eq!((durable.term, durable.vote), (Term(1), None));
    assert_eq!(reported, [bugs::RAFT_VOTE_LOST_ON_COMPACTION]);
    rewrite(&RaftDurableState::default(), switches, |_| panic!("nothing to forget"));
}

/// Regression test: the only frame of a rewritten log was corrupted, mistaken for a torn write and
/// truncated. The replica continued with an empty state, free to contradict its earlier votes and
/// acknowledgements.
#[test]
fn a_rewritten_file_that_rots_is_not_an_empty_one() {
    let data = Arc::from(vec![7; 512]);
    let snapshot = RaftSnapshot { index: Index(9), term: Term(3), membership: membership(), data };
    let mut durable =
        RaftDurableState { term: Term(4), vote: Some(ReplicaId(1)), ..RaftDurableState::default() };
    durable.snapshot = Some(Arc::new(snapshot));
    let bytes = rewrite(&durable, &BugSwitches::NONE, |_| {});
    assert_eq!(recover(&bytes), Ok((durable, bytes.len())));
    let rotten = Err(CorruptRaftLog { offset: 0 });
    for at in 0..bytes.len() {
        let mut bytes = bytes.clone();
        bytes[at] ^= 1 << (at % 8);
        assert_eq!(recover(&bytes), rotten, "byte {at}");
    }
    assert_eq!(recover(&vec![0; bytes.len()]), rotten, "a write that never took place");
    assert_eq!(recover(&bytes[24..]), rotten, "another place of the disk");
    // A file that holds only the term and vote.
    let first = FrameEncoder::default().encode(&[hard(1, Some(2))]);
    assert_eq!(recover(&vec![0; first.len()]), rotten);
}
