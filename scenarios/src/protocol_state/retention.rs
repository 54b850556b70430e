//! Models which completed checkpoints a job can restore. Checkers and metrics store a value for
//! each.
//!
//! The rule is that of `CheckpointSubsumeHelper` in Flink 1.20. The engine has a separate
//! implementation.

use stormglass_api::ids::CheckpointId;
use stormglass_cluster::model::checkpoint::CheckpointKind;

/// A value for each retained checkpoint.
#[derive(Clone, Debug)]
pub(crate) struct Retention<T> {
    limit: usize,
    /// Oldest first.
    retained: Vec<(CheckpointId, CheckpointKind, T)>,
}

impl<T> Retention<T> {
    /// Creates a list that retains `limit` checkpoints (`checkpoint.retained`).
    pub(crate) fn new(limit: u16) -> Self {
        Retention { limit: limit.into(), retained: Vec::new() }
    }

    /// Adds a completed checkpoint and drops the oldest ones beyond the limit. Never drops the
    /// newest, or the latest that is not a savepoint.
    pub(crate) fn push(&mut self, checkpoint: CheckpointId, kind: CheckpointKind, value: T) {
        if kind.is_recovery_point() {
            self.retained.push((checkpoint, kind, value));
        }
        while self.retained.len() > self.limit {
            let last_checkpoint =
                self.retained.iter().rposition(|(_, kind, _)| !kind.is_savepoint());
            let Some(oldest) =
                (0..self.retained.len() - 1).find(|index| Some(*index) != last_checkpoint)
            else {
                break;
            };
            self.retained.remove(oldest);
        }
    }

    pub(crate) fn remove(&mut self, checkpoint: CheckpointId) {
        self.retained.retain(|(id, ..)| *id != checkpoint);
    }

    pub(crate) fn get(&self, checkpoint: CheckpointId) -> Option<&T> {
        self.retained.iter().find(|(id, ..)| *id == checkpoint).map(|(.., value)| value)
    }

    /// Returns the oldest checkpoint, but only if the list is full. Until then, the job may also
    /// retain an older savepoint of an earlier run.
    pub(crate) fn oldest_if_full(&self) -> Option<CheckpointId> {
        self.retained.first().filter(|_| self.retained.len() >= self.limit).map(|(id, ..)| *id)
    }

    pub(crate) fn newest_mut(&mut self) -> Option<(CheckpointId, &mut T)> {
        self.retained.last_mut().map(|(id, _, value)| (*id, value))
    }

    pub(crate) fn newest(&self) -> Option<(CheckpointId, &T)> {
        self.retained.last().map(|(id, _, value)| (*id, value))
    }
}
