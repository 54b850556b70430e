//! State backends: where the state of a task is kept.
//!
//! A task that also keeps its state on the local disk need not download it after a restart on the
//! same machine. The local copy may be newer or older than the checkpoint to restore, torn, or from
//! another attempt. A [`CheckpointMarker`] identifies the snapshot that it holds, and only an exact
//! match is used. [`log`] is the built-in local store.
//!
//! A [`snapshot`] is the state of a task in a checkpoint, and a `changelog` a series of increments.
//! [`file_rows`] finds the row of a key in the file of a snapshot.

use alloc::sync::Arc;

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::{Attempt, CheckpointId, Generation};
use stormglass_api::storage_engine::StorageEngine;

use crate::model::checkpoint::CompletedCheckpoint;

pub(crate) mod changelog;
pub mod file_rows;
pub mod log;
pub mod snapshot;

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
