//! The frames of the receiver's log. A frame is its body's length, its checksum, its body.
//!
//! The checksum is also that of the frame's place in the file, so a frame counts only where it was
//! written. The body's first byte says which frame it is since the last sync: the first one was
//! written when everything before it was durable. So a bad frame that has such a
//! one behind it was durable too, and is *rotten*; any other was torn by a crash, and nobody was
//! told of it, nor of what is behind it.
//!
//! What cannot be told from a torn frame is rot in the very last one.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::hash::Mixer;
use stormglass_sim::time::Instant;

use crate::api::tuple::Head;
use crate::api::value::Value;
use crate::message::Data;
use crate::message::topics::{TaskLife, TaskTransaction, TopicState};
use crate::model::codec::{Decode, Encode, Reader};
use crate::model::files::TransactionId;
use crate::model::ids::{CheckpointId, Child, ComponentId, Generation, Root, TaskId};
use crate::model::sums::BatchUpdate;

/// Bytes before a frame's body.
const HEADER: usize = 12;

/// A frame that was durable once cannot be read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RottenFrame {
    /// Where it begins.
    pub offset: usize,
}

/// A record that was or will be published.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub struct Output {
    /// The record at the root of its tree.
    pub root: Root,
    /// Its place in the tree.
    pub child: Child,
    /// The fingerprint of its values.
    pub print: u64,
}

impl Output {
    /// The output for a tuple whose values have this fingerprint.
    pub fn new(&(head, print): &(Head, u64)) -> Self {
        Output { root: head.root, child: head.child, print }
    }
}

/// The records of a transaction.
#[derive(Clone, PartialEq, Eq, Default, Debug, Encode, Decode)]
pub struct TransactionRecords {
    /// They, in order.
    pub outputs: Vec<Output>,
    /// Size of their values in bytes. The log weighs that, and holds the fingerprints alone.
    pub values: u64,
}

/// A row of an idempotent sink's table.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub struct TableRow {
    /// The sink.
    pub table: ComponentId,
    /// The fingerprint of its key.
    pub key: u64,
    /// The task that wrote it.
    pub task: TaskId,
    /// The generation that wrote it.
    pub generation: Generation,
    /// Which of that generation's outputs of the task it is, counted from 0.
    pub sequence: u32,
    /// The fingerprint of its values.
    pub print: u64,
}

/// A row of a sink's table in a database.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct SinkRow {
    /// The sink.
    pub table: ComponentId,
    /// The fingerprint of its key; none if the table has no keys.
    pub key: Option<u64>,
    /// The task that wrote it.
    pub task: TaskId,
    /// The generation that wrote it.
    pub generation: Generation,
    /// Without a transaction, which of that generation's outputs of the task it is, counted from 0.
    pub sequence: u32,
    /// The values of the tuple.
    pub values: Vec<Value>,
}

/// A transaction that timed out.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub struct Expired {
    /// The checkpoint that ended it; none if it was not pre-committed.
    pub checkpoint: Option<CheckpointId>,
    /// How many records it had.
    pub records: u32,
    /// When it began, by the machine's wall clock.
    pub began: Instant,
}

/// One entry of the log.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub enum Frame {
    /// A transaction's records, durable from here on.
    PreCommit {
        /// Which.
        id: TransactionId,
        /// The checkpoint that ends it.
        checkpoint: CheckpointId,
        /// When it began, by the machine's wall clock.
        began: Instant,
        /// Its records.
        records: Arc<TransactionRecords>,
    },
    /// These transactions are visible from here on.
    Commit {
        /// Which.
        ids: Vec<TransactionId>,
    },
    /// Transactions of a task's older generations are void, unless they were committed.
    AbortOlder {
        /// The task.
        task: TaskId,
        /// The generation that asked.
        generation: Generation,
    },
    /// The commit of these has been announced.
    Shown {
        /// Which.
        ids: Vec<TransactionId>,
    },
    /// These transactions have timed out: they are void, and nothing may be added to them.
    Expired {
        /// Which, and what they were.
        of: Vec<(TransactionId, Expired)>,
    },
    /// Rows that are visible from here on, each in the place of the one with its key.
    Rows {
        /// The rows.
        rows: Vec<TableRow>,
        /// Size in bytes of the values that were written with this frame.
        values: u64,
    },
    /// Records of a plain sink, visible from here on. Nothing has to be known of them again.
    Appended {
        /// The writer, and the number of the first record.
        first: TransactionId,
        /// Size of their values in bytes.
        values: u64,
    },
    /// With changelogs: a transaction of a task, which counts from here on.
    Task(Arc<TaskTransaction>),
    /// All transactions before this have been announced.
    Announced,
    /// What is left of all transactions of a task, and of what others have emitted for it.
    Topics {
        /// The task.
        task: TaskId,
        /// How many they were.
        transactions: u64,
        /// The life of the task that made the last one.
        life: TaskLife,
        /// Its state after them.
        state: Arc<TopicState>,
        /// What a key weighs in bytes when that is restored, if not its own.
        key_weight: Option<u64>,
        /// Batches that wait for it.
        inbox: Vec<Arc<Data>>,
    },
    /// What a batch adds to the rows of an aggregating sink, from here on.
    Sums(Arc<BatchUpdate>),
    /// Messages that are in the queue from here on.
    Published {
        /// The sink task that published them.
        task: TaskId,
        /// Its generation.
        generation: Generation,
        /// They, in order.
        outputs: Vec<Output>,
        /// Size of their values in bytes, if they were written with this frame.
        values: u64,
    },
    /// Rows of a database that are visible from here on.
    Stored {
        /// The rows.
        rows: Arc<Vec<SinkRow>>,
    },
    /// Rows that a transaction has inserted into a database. It counts if it is pre-committed, too.
    Inserted {
        /// Which.
        id: TransactionId,
        /// The rows.
        rows: Arc<Vec<SinkRow>>,
    },
}

/// Encoded frames, to be [sealed](seal) where they are written.
#[derive(Clone, Default, Debug)]
pub struct EncodedFrames {
    /// The frames.
    pub bytes: Vec<u8>,
    /// What the values weigh that they stand for.
    pub values: u64,
}

impl Frame {
    /// Encodes frames in order.
    pub fn encode_all(frames: &[Frame]) -> EncodedFrames {
        let mut out = EncodedFrames::default();
        frames.iter().for_each(|frame| frame.append_to(&mut out));
        out
    }

    /// Encodes one more.
    pub fn append_to(&self, to: &mut EncodedFrames) {
        to.values += match self {
            Frame::PreCommit { records, .. } => records.values,
            Frame::Rows { values, .. }
            | Frame::Appended { values, .. }
            | Frame::Published { values, .. } => *values,
            Frame::Task(transaction) => transaction.records.values,
            _ => 0,
        };
        let out = &mut to.bytes;
        let start = out.len();
        out.extend_from_slice(&[0; HEADER + 1]);
        self.put(out);
        let len = (out.len() - start - HEADER) as u32;
        out[start..start + 4].copy_from_slice(&len.to_le_bytes());
    }

    /// Reads the frames of a log up to the first that is torn; also gives back how many bytes that
    /// were.
    ///
    /// # Errors
    /// If a frame cannot be read that was durable.
    pub fn decode_log(bytes: &[u8]) -> Result<(Vec<Frame>, usize), RottenFrame> {
        let (mut frames, mut at) = (Vec::new(), 0);
        while let Some((frame, _, end)) = Frame::at(bytes, at) {
            frames.push(frame);
            at = end;
        }
        let mut behind = at + 1;
        while behind < bytes.len() {
            match Frame::at(bytes, behind) {
                Some((_, 0, _)) => return Err(RottenFrame { offset: at }),
                Some((.., end)) => behind = end,
                None => behind += 1,
            }
        }
        Ok((frames, at))
    }

    /// The frame that was written at a place, its number since the last sync, and its end.
    fn at(bytes: &[u8], at: usize) -> Option<(Frame, u8, usize)> {
        let mut reader = Reader(bytes.get(at..)?);
        let (len, sum) = <(u32, u64)>::take(&mut reader)?;
        let body = reader.take(len as usize)?;
        let (number, frame) = body.split_first()?;
        let sound = checksum(at as u64, body) == sum;
        let frame = if sound { Frame::decode(frame) } else { None };
        frame.map(|frame| (frame, *number, at + HEADER + len as usize))
    }
}

/// Makes encoded frames those of a place in the file; so many were written since the last sync, or
/// none will count as written since, if they are durable before anybody looks for them. Gives back
/// how many they are, and a fingerprint of them all.
pub fn seal(frames: &mut [u8], place: u64, unsynced: Option<u64>) -> (u64, u64) {
    let (mut at, mut count, mut all) = (0, 0, Mixer::new());
    while at < frames.len() {
        let len = u32::from_le_bytes(frames[at..at + 4].try_into().expect("four bytes")) as usize;
        let (head, body) = frames[at..at + HEADER + len].split_at_mut(HEADER);
        // Later ones have the highest number, too.
        body[0] = unsynced.map_or(0, |before| (before + count).min(u8::MAX.into()) as u8);
        let sum = checksum(place + at as u64, body);
        head[4..].copy_from_slice(&sum.to_le_bytes());
        all.both(len as u64, sum);
        at += HEADER + len;
        count += 1;
    }
    (count, all.finish64())
}

/// The place is part of the sum.
fn checksum(place: u64, body: &[u8]) -> u64 {
    let mut mixer = Mixer::new();
    mixer.word(place);
    mixer.contents(body);
    mixer.finish64()
}

#[cfg(test)]
mod tests;
