//! State backends, and the interface to embedded storage engines.
//!
//! A task that also keeps its state on the local disk need not download it after a restart on the
//! same machine. The local copy may be newer or older than the checkpoint to restore, torn, or from
//! another attempt. A [`CheckpointMarker`] identifies the snapshot that it holds, and only an exact
//! match is used. [`log`] is the built-in local store.
//!
//! A [`StorageEngine`] is an embedded key-value engine that uses the blocking interface of a
//! machine's disk. The engine is stateless: a store is a file that is open only during one call.
//! Between calls only the file's bytes exist, so a run can be cloned there. During a call each
//! write and sync takes device time, so a crash can occur between any two of them.
//!
//! **Invariant:** this crate uses engines only through this trait.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::ops::Range;

use stormglass_sim::node::{BlockingDisk, DiskError};

use crate::model::checkpoint::CompletedCheckpoint;
use crate::model::codec::{Decode, Encode};
use crate::model::ids::{Attempt, CheckpointId, Generation};

pub mod log;

/// State backend: the place where keyed state is stored in addition to the heap.
#[derive(Clone, Debug)]
pub enum Backend {
    /// Heap only. A task's snapshot is sent with its checkpoint acknowledgement and kept in the
    /// coordinators' memory. Limited to [`MAX_MEMORY_STATE_BYTES`] per task.
    Memory,
    /// Heap only. Snapshots are written to the durable store.
    File,
    /// A log on the local disk, to which every change is appended.
    Log,
    /// An embedded engine on the local disk. Changes are committed to it by the next checkpoint at
    /// the latest, and the snapshot is built from the entries that the engine reads back.
    Embedded(Arc<dyn StorageEngine>),
    /// The durable store. A task caches some rows on the heap and fetches others when tuples arrive
    /// for their keys.
    Remote,
}

impl Backend {
    /// Whether state is also stored on the local disk.
    pub const fn is_local(&self) -> bool {
        matches!(self, Backend::Log | Backend::Embedded(_))
    }
}

/// Maximum logical size of a task's snapshot that the coordinators keep in memory, as in Flink's
/// `MemoryStateBackend`.
pub const MAX_MEMORY_STATE_BYTES: u64 = 5 * 1024 * 1024;

/// Identifies the snapshot that a local store holds. Two attempts at one checkpoint have different
/// markers.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Encode, Decode)]
pub struct CheckpointMarker {
    pub checkpoint: CheckpointId,
    /// Generation that took the snapshot.
    pub generation: Generation,
    /// Execution attempt that took the snapshot.
    pub attempt: Attempt,
}

impl CheckpointMarker {
    /// Returns the marker of a completed checkpoint.
    pub fn of(completed: &CompletedCheckpoint) -> Self {
        let CompletedCheckpoint { checkpoint, generation, attempt, .. } = *completed;
        CheckpointMarker { checkpoint, generation, attempt }
    }
}

/// A key and its value, as bytes.
pub type StoredEntry = (Vec<u8>, Vec<u8>);

/// A put or a delete of one key.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct EntryChange {
    pub key: Vec<u8>,
    /// New value; `None` deletes the key.
    pub value: Option<Vec<u8>>,
}

/// A range of keys, in the order of their bytes.
pub type KeyRange = Range<Vec<u8>>;

/// Failure of an operation on a store.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StorageError {
    /// The file does not exist.
    Missing,
    /// The file is not a valid store: torn during creation, or corrupted.
    Corrupt,
    /// The disk failed, so the outcome of a change is unknown. The store must be recreated before
    /// it is used again.
    Disk(DiskError),
}

impl fmt::Display for StorageError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StorageError::Missing => f.write_str("there is no store"),
            StorageError::Corrupt => f.write_str("the store is broken"),
            StorageError::Disk(error) => write!(f, "the disk failed: {error:?}"),
        }
    }
}

/// An embedded key-value engine: ordered tables of bytes, each in a file of its own.
///
/// A commit is atomic: after a crash during a commit, the store holds all of its changes or none.
/// If the disk reports syncs falsely, a store may revert to an older commit without noticing. A
/// caller that needs a particular commit must store a marker entry and verify it, also before each
/// commit.
pub trait StorageEngine: fmt::Debug + Send + Sync {
    /// Creates a store with these entries, replacing any store of that name. The contents and the
    /// name are durable on return. An earlier crash leaves the previous store or nothing.
    ///
    /// # Errors
    /// [`StorageError::Disk`] if the disk failed.
    fn create(
        &self,
        disk: &mut dyn BlockingDisk,
        file: &str,
        entries: &[StoredEntry],
    ) -> Result<(), StorageError>;

    /// Applies `changes` in order, makes them durable, and reads the ranges in `read` back from
    /// storage, each in key order.
    ///
    /// Does nothing unless the store contains `expected`, an entry that the last commit left. This
    /// detects a store that has silently reverted to an older commit.
    ///
    /// # Errors
    /// See [`StorageError`]; [`StorageError::Corrupt`] if the store does not contain `expected`.
    fn commit(
        &self,
        disk: &mut dyn BlockingDisk,
        file: &str,
        expected: &StoredEntry,
        changes: &[EntryChange],
        read: &[KeyRange],
    ) -> Result<Vec<StoredEntry>, StorageError>;

    /// Reads a range in key order. Verifies the data first, so that a corrupt store gives an error.
    ///
    /// # Errors
    /// See [`StorageError`].
    fn scan(
        &self,
        disk: &mut dyn BlockingDisk,
        file: &str,
        read: &KeyRange,
    ) -> Result<Vec<StoredEntry>, StorageError>;
}
