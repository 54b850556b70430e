//! State backends: where the state of a task is kept.
//!
//! A task that also keeps its state on the local disk need not download it after a restart on the
//! same machine. The local copy may be newer or older than the checkpoint to restore, torn, or from
//! another attempt. A [`CheckpointMarker`] identifies the snapshot that it holds, and only an exact
//! match is used. [`log`] is the built-in local store.
//!
//! [`file_rows`] finds the row of a key in the file of a snapshot.

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::{Attempt, CheckpointId, Generation};
use stormglass_cluster::model::checkpoint::CompletedCheckpoint;

pub mod file_rows;
pub mod log;

/// Maximum logical size of a task's snapshot that the coordinators keep in memory, as in
/// `MemoryStateBackend` of Flink 1.20.
pub const MAX_MEMORY_STATE_BYTES: u64 = 5 * 1024 * 1024;

/// Identifies the snapshot that a local store holds. Two attempts at one checkpoint have different
/// markers.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Encode, Decode)]
pub struct CheckpointMarker {
    /// Checkpoint to which the snapshot belongs.
    pub checkpoint: CheckpointId,
    /// Generation in which the snapshot was taken.
    pub generation: Generation,
    /// Execution attempt that took the snapshot.
    pub attempt: Attempt,
}

impl CheckpointMarker {
    /// Returns the marker that a local store must have to restore `completed`.
    pub fn of(completed: &CompletedCheckpoint) -> Self {
        let CompletedCheckpoint { checkpoint, generation, attempt, .. } = *completed;
        CheckpointMarker { checkpoint, generation, attempt }
    }
}
