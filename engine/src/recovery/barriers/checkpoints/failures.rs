//! Limit on the number of consecutive failed checkpoints.
//!
//! Follows `CheckpointFailureManager` of Flink 1.20. Each checkpoint counts once, however often its
//! failure is reported. Only reasons that reflect on the job's ability to take checkpoints count.
//! The success of a newer checkpoint resets the count.

use alloc::vec::Vec;

use stormglass_api::ids::CheckpointId;
use stormglass_cluster::model::checkpoint::CheckpointKind;
use stormglass_cluster::observation::AbortReason;

/// Counter of consecutive checkpoint failures.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct CheckpointFailureManager {
    /// The checkpoints that failed since the last success.
    counted: Vec<CheckpointId>,
    last_success: CheckpointId,
}

/// Whether an abort counts against the tolerated failures. Savepoints never count.
pub const fn counts_as_failure(reason: AbortReason, kind: CheckpointKind) -> bool {
    let is_job_failure = match reason {
        AbortReason::Expired | AbortReason::Declined | AbortReason::Io | AbortReason::Async => true,
        AbortReason::Superseded
        | AbortReason::Subsumed
        | AbortReason::Finalize
        | AbortReason::LeaderLost
        | AbortReason::Disconnected => false,
    };
    is_job_failure && !kind.is_savepoint()
}

impl CheckpointFailureManager {
    /// Counts a failed checkpoint. Returns true, and resets the count, if the job must fail over.
    /// With `tolerated` unset, any number of failures is tolerated.
    pub fn on_failure(&mut self, checkpoint: CheckpointId, tolerated: Option<u32>) -> bool {
        let Some(tolerated) = tolerated else { return false };
        if checkpoint < self.last_success || self.counted.contains(&checkpoint) {
            return false;
        }
        self.counted.push(checkpoint);
        let too_many = self.counted.len() > tolerated as usize;
        if too_many {
            self.counted.clear();
        }
        too_many
    }

    /// Resets the count, unless a newer checkpoint has already succeeded.
    pub fn on_success(&mut self, checkpoint: CheckpointId) {
        if checkpoint > self.last_success {
            self.last_success = checkpoint;
            self.counted.clear();
        }
    }
}
