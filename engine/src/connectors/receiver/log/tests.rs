use alloc::vec;
use alloc::vec::Vec;

use proptest::prelude::*;
use stormglass_sim::time::Instant;

use super::{CorruptFrame, Frame, TableRow, TransactionExpiry, seal};
use crate::micro_batches::batch_table::TableKind;
use crate::model::files::TransactionId;
use crate::model::ids::{
    Attempt, CheckpointId, Child, ComponentId, Generation, Root, TaskId, Txid,
};
use crate::model::sink_output::{SinkOutput, TransactionRecords};
use crate::model::sums::{BatchUpdate, Sum};

prop_compose! {
    fn id()(
        task in any::<u16>(),
        generation in any::<u32>(),
        attempt in any::<u32>(),
        number in any::<u32>(),
    ) -> TransactionId {
        let (task, generation, attempt) = (TaskId(task), Generation(generation), Attempt(attempt));
        TransactionId { task, generation, attempt, number }
    }
}

fn output() -> impl Strategy<Value = SinkOutput> {
    (any::<u64>(), any::<u32>(), any::<u64>()).prop_map(|(root, child, print)| SinkOutput {
        root: Root(root),
        child: Child(child),
        fingerprint: print,
    })
}

prop_compose! {
    fn row()(
        (table, key) in any::<(u16, u64)>(),
        (task, generation, sequence) in any::<(u16, u32, u32)>(),
        print in any::<u64>(),
    ) -> TableRow {
        let (table, task, generation) = (ComponentId(table), TaskId(task), Generation(generation));
        TableRow { table, key, task, generation, sequence, fingerprint: print }
    }
}

prop_compose! {
    fn expired()(id in id(), ended in any::<u32>(), records in any::<u32>(), at in any::<u64>())
        -> (TransactionId, TransactionExpiry)
    {
        let checkpoint = Some(CheckpointId(ended)).filter(|id| id.0 != 0);
        (id, TransactionExpiry { checkpoint, records, started_at: Instant(at) })
    }
}

fn frame() -> impl Strategy<Value = Frame> {
    let outputs = prop::collection::vec(output(), 0..4);
    let ids = || prop::collection::vec(id(), 0..3);
    let values = || any::<u32>().prop_map(u64::from);
    prop_oneof![
        (id(), any::<u32>(), any::<u64>(), outputs, values()).prop_map(
            |(id, checkpoint, began, outputs, values)| {
                let (checkpoint, began) = (CheckpointId(checkpoint), Instant(began));
                Frame::PreCommit {
                    id,
                    checkpoint,
                    started_at: began,
                    records: TransactionRecords { outputs, value_bytes: values }.into(),
                }
            }
        ),
        ids().prop_map(|ids| Frame::Commit { ids }),
        ids().prop_map(|ids| Frame::CommitReported { ids }),
        (any::<u16>(), any::<u32>()).prop_map(|(task, generation)| Frame::AbortOlder {
            task: TaskId(task),
            generation: Generation(generation),
        }),
        prop::collection::vec(expired(), 0..3).prop_map(|of| Frame::Expired { transactions: of }),
        (prop::collection::vec(row(), 0..3), values())
            .prop_map(|(rows, values)| Frame::Rows { rows, value_bytes: values }),
        (id(), values()).prop_map(|(first, values)| Frame::Appended { first, value_bytes: values }),
        (any::<u16>(), any::<u32>(), any::<u64>(), any::<i64>()).prop_map(
            |(task, batch, key, value)| {
                let (task, batch, sum) = (TaskId(task), Txid(batch), Sum { value, records: 1 });
                let sums = vec![(key, sum)];
                Frame::Sums(BatchUpdate { task, batch, kind: TableKind::Opaque, sums }.into())
            }
        ),
    ]
}

/// Encodes frames as if all were written since the same sync.
fn log(frames: &[Frame]) -> Vec<u8> {
    let mut bytes = Frame::encode_all(frames).bytes;
    assert_eq!(seal(&mut bytes, 0, Some(0)).0, frames.len() as u64);
    bytes
}

/// Encodes frames as if each was synced before the next was written.
fn synced(frames: &[Frame]) -> (Vec<u8>, Vec<usize>) {
    let (mut bytes, mut ends) = (Vec::new(), Vec::from([0]));
    for frame in frames {
        let mut one = Frame::encode_all(std::slice::from_ref(frame)).bytes;
        seal(&mut one, bytes.len() as u64, Some(0));
        bytes.extend(one);
        ends.push(bytes.len());
    }
    (bytes, ends)
}

#[test]
fn zeros_where_a_crash_left_them_are_no_frame() {
    assert_eq!(Frame::decode_log(&[0; 64]), Ok((Vec::new(), 0)));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_log_reads_as_it_was_written(frames in prop::collection::vec(frame(), 0..6)) {
        let bytes = log(&frames);
        prop_assert_eq!(Frame::decode_log(&bytes), Ok((frames, bytes.len())));
    }

    /// After any truncation or bit flip since the last sync, exactly the frames before the damage
    /// are read.
    #[test]
    fn a_damaged_log_ends_before_the_damage(frames in prop::collection::vec(frame(), 1..4)) {
        let bytes = log(&frames);
        let ends: Vec<usize> = (0..=frames.len()).map(|n| log(&frames[..n]).len()).collect();
        for at in 0..bytes.len() {
            let whole = ends.iter().rposition(|end| *end <= at).expect("0 is an end");
            let expected = Ok((frames[..whole].to_vec(), ends[whole]));
            prop_assert_eq!(Frame::decode_log(&bytes[..at]), expected.clone(), "cut at {}", at);
            for bit in 0..8 {
                let mut rotten = bytes.clone();
                rotten[at] ^= 1 << bit;
                prop_assert_eq!(Frame::decode_log(&rotten), expected.clone(), "byte {}", at);
            }
        }
    }

    /// Regression test: corruption in the middle of a log was mistaken for a torn write, and the
    /// receiver continued without the committed transactions after it.
    #[test]
    fn rot_in_what_was_synced_is_no_torn_end(frames in prop::collection::vec(frame(), 2..5)) {
        let (bytes, ends) = synced(&frames);
        prop_assert_eq!(Frame::decode_log(&bytes), Ok((frames.clone(), bytes.len())));
        for at in 0..bytes.len() {
            let whole = ends.iter().rposition(|end| *end <= at).expect("0 is an end");
            let mut rotten = bytes.clone();
            rotten[at] ^= 1 << (at % 8);
            let expected = if whole + 1 < frames.len() {
                Err(CorruptFrame { offset: ends[whole] })
            } else {
                Ok((frames[..whole].to_vec(), ends[whole]))
            };
            prop_assert_eq!(Frame::decode_log(&rotten), expected, "byte {}", at);
        }
    }

    /// A misdirected write overwrites another frame of the same length.
    #[test]
    fn a_frame_counts_only_where_it_was_written(id in id(), other in id(), last in id()) {
        prop_assume!(id != other && other != last);
        let frames = [id, other, last].map(|id| Frame::Commit { ids: Vec::from([id]) });
        let (mut bytes, ends) = synced(&frames);
        bytes.copy_within(ends[0]..ends[1], ends[1]);
        prop_assert_eq!(Frame::decode_log(&bytes), Err(CorruptFrame { offset: ends[1] }));
    }

    /// However many frames belong to one sync, none is mistaken for a durable one.
    #[test]
    fn the_frames_of_one_sync_are_never_taken_for_those_of_the_next(
        count in 2usize..80, bad in any::<prop::sample::Index>(),
    ) {
        let frames = vec![Frame::CommitReported { ids: Vec::new() }; count];
        let mut bytes = log(&frames);
        let (len, bad) = (bytes.len() / count, bad.index(count));
        bytes[bad * len + 5] ^= 1;
        prop_assert_eq!(Frame::decode_log(&bytes), Ok((frames[..bad].to_vec(), bad * len)));
    }
}
