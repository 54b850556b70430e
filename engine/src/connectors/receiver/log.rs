//! Frames of the receiver's log. A frame consists of its body's length, a checksum and the body.
//!
//! The checksum covers the frame's file offset, so a frame is valid only where it was written. The
//! body's first byte is the frame's number since the last sync, so frame 0 was written when
//! everything before it was durable. A bad frame followed by a frame 0 was therefore durable too,
//! and is *corrupt*. Any other bad frame was torn by a crash, and neither it nor any later frame
//! was confirmed.
//!
//! Corruption of the last frame cannot be distinguished from a torn write.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::hash::Mixer;
use stormglass_sim::time::Instant;

use crate::message::Data;
use crate::message::topics::{TaskIncarnation, TaskTransaction, TopicState};
use crate::model::codec::{Decode, Encode, Reader};
use crate::model::files::TransactionId;
use crate::model::ids::{CheckpointId, ComponentId, Generation, TaskId};
use crate::model::sink_output::TransactionRecords;
use crate::model::sums::BatchUpdate;

/// Size of a frame's header in bytes.
const HEADER: usize = 12;

/// Error for a frame that was once durable and cannot be read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CorruptFrame {
    /// Byte offset of the frame in the file.
    pub offset: usize,
}

/// A row of an idempotent sink's table.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub struct TableRow {
    /// Sink that owns the table.
    pub table: ComponentId,
    /// Fingerprint of the key.
    pub key: u64,
    /// Task that wrote the row.
    pub task: TaskId,
    /// Generation that wrote the row.
    pub generation: Generation,
    /// Position among the task's outputs in that generation, starting at 0.
    pub sequence: u32,
    /// Fingerprint of the values.
    pub fingerprint: u64,
}

/// A transaction that timed out.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub struct TransactionExpiry {
    /// Checkpoint for which the transaction was pre-committed, if any.
    pub checkpoint: Option<CheckpointId>,
    /// Number of records in the transaction.
    pub records: u32,
    /// Start time by the machine's wall clock.
    pub started_at: Instant,
}

/// One entry of the log.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub enum Frame {
    /// The records of a pre-committed transaction.
    PreCommit {
        id: TransactionId,
        /// Checkpoint that ends the transaction.
        checkpoint: CheckpointId,
        /// Start time by the machine's wall clock.
        started_at: Instant,
        records: Arc<TransactionRecords>,
    },
    /// Commit of these transactions, which makes them visible.
    Commit { ids: Vec<TransactionId> },
    /// Abort of the uncommitted transactions of a task's older generations.
    AbortOlder {
        task: TaskId,
        /// Generation that requested the abort.
        generation: Generation,
    },
    /// Marker that the commit of these transactions has been reported.
    CommitReported { ids: Vec<TransactionId> },
    /// Transactions that timed out: they are aborted and accept no more records.
    Expired { transactions: Vec<(TransactionId, TransactionExpiry)> },
    /// Upserted rows, each replacing the row with its key.
    Rows {
        rows: Vec<TableRow>,
        /// Size in bytes of the values that were written with this frame.
        value_bytes: u64,
    },
    /// Records of a plain sink. Recovery needs nothing from this frame.
    Appended {
        /// The writer, and the number of the first record.
        first: TransactionId,
        /// Size of the values in bytes.
        value_bytes: u64,
    },
    /// A committed task transaction, with changelog-based recovery.
    Task(Arc<TaskTransaction>),
    /// Marker that all earlier task transactions have been reported.
    TasksReported,
    /// Compacted changelog and inbox of one task.
    Topics {
        task: TaskId,
        /// Number of transactions that the state covers.
        transactions: u64,
        /// Incarnation of the task that made the last transaction.
        incarnation: TaskIncarnation,
        /// State after the last transaction.
        state: Arc<TopicState>,
        /// Simulated bytes per key in a restore; `None` for the real size.
        bytes_per_key: Option<u64>,
        /// Batches that the task has not consumed yet.
        inbox: Vec<Arc<Data>>,
    },
    /// Update of an aggregating sink's rows by one batch.
    Sums(Arc<BatchUpdate>),
}

/// Encoded frames, which are [sealed](seal) once their file offset is known.
#[derive(Clone, Default, Debug)]
pub struct EncodedFrames {
    pub bytes: Vec<u8>,
    /// Total size of the tuple values that the frames represent.
    pub value_bytes: u64,
}

impl Frame {
    /// Encodes frames in order.
    pub fn encode_all(frames: &[Frame]) -> EncodedFrames {
        let mut out = EncodedFrames::default();
        frames.iter().for_each(|frame| frame.append_to(&mut out));
        out
    }

    /// Encodes this frame at the end of `to`.
    pub fn append_to(&self, to: &mut EncodedFrames) {
        to.value_bytes += match self {
            Frame::PreCommit { records, .. } => records.value_bytes,
            Frame::Rows { value_bytes: values, .. }
            | Frame::Appended { value_bytes: values, .. } => *values,
            Frame::Task(transaction) => transaction.records.value_bytes,
            _ => 0,
        };
        let out = &mut to.bytes;
        let start = out.len();
        out.extend_from_slice(&[0; HEADER + 1]);
        self.put(out);
        let len = (out.len() - start - HEADER) as u32;
        out[start..start + 4].copy_from_slice(&len.to_le_bytes());
    }

    /// Decodes a log up to the first torn frame. Returns the frames and their total length in
    /// bytes.
    ///
    /// # Errors
    /// If a frame that was durable cannot be read.
    pub fn decode_log(bytes: &[u8]) -> Result<(Vec<Frame>, usize), CorruptFrame> {
        let (mut frames, mut at) = (Vec::new(), 0);
        while let Some((frame, _, end)) = Frame::decode_at(bytes, at) {
            frames.push(frame);
            at = end;
        }
        let mut later = at + 1;
        while later < bytes.len() {
            match Frame::decode_at(bytes, later) {
                Some((_, 0, _)) => return Err(CorruptFrame { offset: at }),
                Some((.., end)) => later = end,
                None => later += 1,
            }
        }
        Ok((frames, at))
    }

    /// Decodes the frame at an offset. Returns the frame, its number since the last sync, and its
    /// end offset.
    fn decode_at(bytes: &[u8], at: usize) -> Option<(Frame, u8, usize)> {
        let mut reader = Reader(bytes.get(at..)?);
        let (len, sum) = <(u32, u64)>::take(&mut reader)?;
        let body = reader.take(len as usize)?;
        let (number, frame) = body.split_first()?;
        let is_valid = checksum(at as u64, body) == sum;
        let frame = if is_valid { Frame::decode(frame) } else { None };
        frame.map(|frame| (frame, *number, at + HEADER + len as usize))
    }
}

/// Fills in the numbers and checksums of encoded frames for the file offset `offset`. Returns the
/// number of frames and a fingerprint of all of them.
///
/// `unsynced` is the number of frames written since the last sync. With `None` every frame gets
/// number 0, which is valid only if all are durable before they can be read.
pub fn seal(frames: &mut [u8], offset: u64, unsynced: Option<u64>) -> (u64, u64) {
    let (mut at, mut count, mut hasher) = (0, 0, Mixer::new());
    while at < frames.len() {
        let len = u32::from_le_bytes(frames[at..at + 4].try_into().expect("four bytes")) as usize;
        let (head, body) = frames[at..at + HEADER + len].split_at_mut(HEADER);
        // The number saturates at 255.
        body[0] = unsynced.map_or(0, |before| (before + count).min(u8::MAX.into()) as u8);
        let sum = checksum(offset + at as u64, body);
        head[4..].copy_from_slice(&sum.to_le_bytes());
        hasher.fast_pair(len as u64, sum);
        at += HEADER + len;
        count += 1;
    }
    (count, hasher.finish64())
}

/// Returns the checksum of a frame's file offset and body.
fn checksum(offset: u64, body: &[u8]) -> u64 {
    let mut mixer = Mixer::new();
    mixer.word(offset);
    mixer.contents(body);
    mixer.finish64()
}

#[cfg(test)]
mod tests;
