//! The permit to commit: a capability that only a completed checkpoint creates.

use stormglass_api::codec::Encode;
use stormglass_api::ids::{Attempt, CheckpointId, Generation};

/// The right to make the transactions of a completed checkpoint visible.
///
/// The fields are private: only the coordinator's completion path creates a permit.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode)]
pub struct CommitPermit {
    checkpoint: CheckpointId,
    generation: Generation,
    attempt: Attempt,
}

impl CommitPermit {
    /// Creates a permit. Call only where the completion of a checkpoint is applied.
    pub const fn mint(checkpoint: CheckpointId, generation: Generation, attempt: Attempt) -> Self {
        CommitPermit { checkpoint, generation, attempt }
    }
    pub const fn checkpoint(self) -> CheckpointId {
        self.checkpoint
    }
    pub const fn generation(self) -> Generation {
        self.generation
    }
    /// The execution attempt that took the checkpoint.
    pub const fn attempt(self) -> Attempt {
        self.attempt
    }
}
