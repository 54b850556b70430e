//! Handles to the snapshots and files that checkpoints keep in the durable store.
//!
//! A task's [`SnapshotHandle`] is sent with its acknowledgement, replicated with the command that
//! completes the checkpoint, and sent back with a deployment. A file may belong to several
//! checkpoints. Its id names the checkpoint and the attempt that wrote it.

use alloc::vec::Vec;
use core::fmt;

use stormglass_api::codec::{Decode, Encode, Reader, Sink};
use stormglass_api::ids::{Attempt, CheckpointId, Generation, Partition, TaskId};
use stormglass_sim::payload::Payload;
use stormglass_sim::time::Span;

/// Id of a file in the durable store, unique over all attempts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum FileId {
    /// Consecutive records of the input: a whole file, or a block of a growing one.
    Input {
        /// Lease under which a writer appended the block; 0 for a file that predates the run.
        lease: u32,
        /// The input partition whose records the file holds.
        partition: Partition,
        /// Index among the files or blocks of the partition.
        number: u32,
    },
    /// Part of a task's snapshot.
    Snapshot {
        /// The checkpoint for which the file was written.
        checkpoint: CheckpointId,
        /// Generation of the writing task.
        generation: Generation,
        /// Execution attempt of the writing task.
        attempt: Attempt,
        /// The task that wrote the file.
        task: TaskId,
        /// Index among the files that the task wrote for the checkpoint, from 0.
        number: u32,
    },
}

/// A file in the durable store.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub struct FileRef {
    /// Id of the file, which determines its path.
    pub id: FileId,
    /// Logical size in bytes.
    pub bytes: u64,
    /// Checksum of the contents, by which readers detect corruption.
    pub checksum: u64,
    /// Stores that hold the file.
    pub replicas: Replicas,
}

/// Set of the stores that hold a file, with one bit per store index. Also used for the nodes of a
/// distributed table.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Encode, Decode)]
pub struct Replicas(pub u64);

/// One task's snapshot in a checkpoint: all that is needed to restore the task.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct SnapshotHandle {
    /// The task that took the snapshot.
    pub task: TaskId,
    /// Logical size of the task's whole state in bytes, including reused files.
    pub state_size: u64,
    /// Time for which the task was paused to take the snapshot.
    pub pause: Span,
    /// Contents that are too small to justify a file.
    pub inline: Option<Payload>,
    /// Files in the order in which to read them. Some may be shared with earlier checkpoints.
    pub files: Vec<FileRef>,
}

/// Reason why a store cannot return a file.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode)]
pub enum FileReadError {
    /// The store does not have the file.
    Missing,
    /// The contents do not match the checksum.
    Rotten,
    /// The disk failed to read the file, which may still be intact.
    Unknown,
}

/// An order to a store to delete the files that are no longer needed.
#[derive(Debug, Encode)]
pub struct Discard {
    /// Newest checkpoint whose files the order covers. It has completed, so the outcome of every
    /// older checkpoint is final.
    pub up_to: CheckpointId,
    /// Files of these checkpoints that must be kept.
    pub keep: Vec<FileId>,
    /// Generation in which the coordinator gave the order.
    pub generation: Generation,
}

impl FileId {
    /// Checkpoint that the file was written for; `None` for input.
    pub const fn checkpoint(self) -> Option<CheckpointId> {
        match self {
            FileId::Snapshot { checkpoint, .. } => Some(checkpoint),
            FileId::Input { .. } => None,
        }
    }

    /// Execution attempt that wrote the file; `None` for input.
    pub const fn attempt(self) -> Option<Attempt> {
        match self {
            FileId::Snapshot { attempt, .. } => Some(attempt),
            FileId::Input { .. } => None,
        }
    }

    /// Task that wrote the file, and its generation; `None` for input.
    pub const fn writer(self) -> Option<(TaskId, Generation)> {
        match self {
            FileId::Snapshot { task, generation, .. } => Some((task, generation)),
            FileId::Input { .. } => None,
        }
    }

    /// Returns the five numbers that represent the id in encodings, digests and file names. The
    /// first is the checkpoint, or 0 for an input file.
    #[inline(always)]
    pub const fn numbers(self) -> (u32, u32, u32, u16, u32) {
        match self {
            FileId::Input { lease, partition, number } => (0, 0, lease, partition.0, number),
            FileId::Snapshot { checkpoint, generation, attempt, task, number } => {
                (checkpoint.0, generation.0, attempt.0, task.0, number)
            }
        }
    }
}

impl Encode for FileId {
    #[inline(always)]
    fn put(&self, to: &mut impl Sink) {
        let (checkpoint, generation, attempt, task, number) = self.numbers();
        (checkpoint, generation, attempt).put(to);
        (task, number).put(to);
    }
}

impl Decode for FileId {
    fn take(reader: &mut Reader<'_>) -> Option<Self> {
        let (checkpoint, generation) = Decode::take(reader)?;
        if checkpoint == CheckpointId(0) {
            let (lease, (partition, number)) = Decode::take(reader)?;
            return Some(FileId::Input { lease, partition, number });
        }
        let (attempt, (task, number)) = Decode::take(reader)?;
        Some(FileId::Snapshot { checkpoint, generation, attempt, task, number })
    }
}

impl fmt::Display for FileId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            FileId::Input { lease, partition, number } => {
                write!(f, "input {partition} lease {lease} #{number}")
            }
            FileId::Snapshot { checkpoint, generation, attempt, task, number } => {
                write!(f, "{checkpoint} {generation} {attempt} {task}")?;
                if number > 0 { write!(f, "#{number}") } else { Ok(()) }
            }
        }
    }
}

impl Replicas {
    /// Returns the set with only this store. Store indexes must be below 64.
    pub const fn one(store: u16) -> Self {
        Replicas(1 << store)
    }
    /// Returns the set with `store` added.
    #[must_use]
    pub const fn with(self, store: u16) -> Self {
        Replicas(self.0 | 1 << store)
    }
    /// Returns the stores that are in either set.
    #[must_use]
    pub const fn union(self, others: Replicas) -> Self {
        Replicas(self.0 | others.0)
    }
    /// Returns the set with `store` removed.
    #[must_use]
    pub const fn without(self, store: u16) -> Self {
        Replicas(self.0 & !(1 << store))
    }
    /// Returns the number of stores in the set.
    pub const fn count(self) -> u32 {
        self.0.count_ones()
    }
    /// Whether `store` is in the set.
    pub const fn contains(self, store: u16) -> bool {
        self.0 >> store & 1 == 1
    }
    /// Returns the store indexes in ascending order.
    pub fn iter(self) -> impl Iterator<Item = u16> {
        (0..64).filter(move |store| self.contains(*store))
    }
}

impl SnapshotHandle {
    /// Returns the bytes written for `checkpoint`: its own files plus the inline contents, without
    /// reused files.
    pub fn bytes_written(&self, checkpoint: CheckpointId) -> u64 {
        let own = self.files.iter().filter(|file| file.id.checkpoint() == Some(checkpoint));
        let files: u64 = own.map(|file| file.bytes).sum();
        files + self.inline.as_ref().map_or(0, Payload::size)
    }

    /// Bytes on the wire.
    pub(crate) fn wire_size(&self) -> u64 {
        24 + 44 * self.files.len() as u64 + self.inline.as_ref().map_or(0, Payload::size)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_kinds_of_file_id_survive_encoding() {
        let input = FileId::Input { lease: 2, partition: Partition(3), number: 4 };
        let (checkpoint, generation, attempt) = (CheckpointId(1), Generation(5), Attempt(2));
        let task = TaskId(3);
        let snapshot = FileId::Snapshot { checkpoint, generation, attempt, task, number: 4 };
        for id in [input, snapshot] {
            assert_eq!((id.encode().len(), FileId::decode(&id.encode())), (18, Some(id)));
        }
        assert_eq!((input.checkpoint(), input.writer()), (None, None));
    }
}
