//! Which completed checkpoints a job can go back to. Checkers and metrics keep something for each.
//!
//! The rule is that of Flink's `CheckpointSubsumeHelper`. The engine has its own code for it.

use stormglass_engine::model::checkpoint::CheckpointKind;
use stormglass_engine::model::ids::CheckpointId;

/// A value for each retained checkpoint.
#[derive(Clone, Debug)]
pub(crate) struct Retention<T> {
    most: usize,
    /// Oldest first.
    kept: Vec<(CheckpointId, CheckpointKind, T)>,
}

impl<T> Retention<T> {
    /// Keeps `most` checkpoints (`checkpoint.retained`).
    pub(crate) fn new(most: u16) -> Self {
        Retention { most: most.into(), kept: Vec::new() }
    }

    /// Adds a completed checkpoint and drops the oldest ones beyond the limit: never the newest,
    /// and never the latest that is no savepoint.
    pub(crate) fn push(&mut self, checkpoint: CheckpointId, kind: CheckpointKind, value: T) {
        self.kept.push((checkpoint, kind, value));
        while self.kept.len() > self.most {
            let base = self.kept.iter().rposition(|(_, kind, _)| !kind.is_savepoint());
            let Some(oldest) = (0..self.kept.len() - 1).find(|at| Some(*at) != base) else { break };
            self.kept.remove(oldest);
        }
    }

    /// Drops a checkpoint that is unreadable.
    pub(crate) fn remove(&mut self, checkpoint: CheckpointId) {
        self.kept.retain(|(id, ..)| *id != checkpoint);
    }

    pub(crate) fn get(&self, checkpoint: CheckpointId) -> Option<&T> {
        self.kept.iter().find(|(id, ..)| *id == checkpoint).map(|(.., value)| value)
    }

    pub(crate) fn newest(&self) -> Option<(CheckpointId, &T)> {
        self.kept.last().map(|(id, _, value)| (*id, value))
    }

    /// The values of a checkpoint and of all later ones.
    pub(crate) fn since(&mut self, checkpoint: CheckpointId) -> impl Iterator<Item = &mut T> {
        self.kept.iter_mut().filter(move |(id, ..)| *id >= checkpoint).map(|(.., value)| value)
    }
}
