//! The commit permit: proof that a checkpoint has completed, which sinks need in order to commit.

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
    /// Returns the completed checkpoint. Transactions up to it may be committed.
    pub const fn checkpoint(self) -> CheckpointId {
        self.checkpoint
    }
    /// Returns the generation that took the checkpoint.
    pub const fn generation(self) -> Generation {
        self.generation
    }
    /// The execution attempt that took the checkpoint.
    pub const fn attempt(self) -> Attempt {
        self.attempt
    }
}
