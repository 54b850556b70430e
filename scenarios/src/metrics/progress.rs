//! Counts the inputs that tasks execute.
//!
//! An input counts once, however often restores make a task execute it again. The progress of a
//! component is the number of inputs that it has executed and not lost; a restore resets it to the
//! value at the snapshot.

use std::sync::Arc;

use stormglass_api::ids::{CheckpointId, TaskId};
use stormglass_api::topology::{Component, Topology};
use stormglass_cluster::observation::Observation;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Span;

use crate::protocol_state::generations::GenerationTracker;

/// Number of checkpoints before the newest whose execution counts are kept for a restore.
pub(super) const RETAINED_CHECKPOINTS: u32 = 16;

#[derive(Clone, Debug)]
pub(crate) struct ProgressTracker {
    pub(super) topology: Arc<Topology>,
    /// Number of inputs that each task has executed and not lost, indexed by task id - 1.
    executed: Vec<u64>,
    /// Values of `executed` at the snapshots of each checkpoint that may be restored.
    at_checkpoint: SortedMap<CheckpointId, Vec<u64>>,
    /// Highest progress of each component as of the last restore.
    max_progress: Vec<u64>,
    /// Number of executions that each task has lost to restores.
    lost: Vec<u64>,
}

impl ProgressTracker {
    pub(super) fn new(topology: &Arc<Topology>) -> Self {
        ProgressTracker {
            executed: vec![0; usize::from(topology.tasks())],
            lost: vec![0; usize::from(topology.tasks())],
            at_checkpoint: SortedMap::new(),
            max_progress: vec![0; topology.components().len()],
            topology: Arc::clone(topology),
        }
    }

    /// Counts inputs that a task of the newest generation executed.
    #[inline]
    pub(super) fn on_executed(&mut self, task: TaskId, inputs: u64) {
        self.executed[task.index()] += inputs;
    }

    pub(super) fn on_observation(
        &mut self,
        observation: &Observation,
        generations: &GenerationTracker,
    ) {
        match *observation {
            // A task has taken its snapshot for a checkpoint.
            Observation::Cut { task, generation, checkpoint }
                if generations.is_current(task, generation) =>
            {
                let zeros = || vec![0; self.executed.len()];
                let index = task.index();
                self.at_checkpoint.entry(checkpoint).or_insert_with(zeros)[index] =
                    self.executed[index];
            }
            Observation::CheckpointCompleted { checkpoint, .. } => {
                self.at_checkpoint.retain(|id, _| id.0 + RETAINED_CHECKPOINTS >= checkpoint.0);
            }
            // A new generation starts: the counts go back to those of the restored checkpoint,
            // except for the spared tasks, which continue without a restart.
            Observation::Granted { generation, restore, .. } => {
                self.max_progress = self.progress();
                let before = self.executed.clone();
                match restore.and_then(|checkpoint| self.at_checkpoint.get(&checkpoint)) {
                    Some(cut) => self.executed.clone_from(cut),
                    None => self.executed.fill(0),
                }
                for task in generations.spared.tasks(generation) {
                    let index = task.index();
                    self.executed[index] = before[index];
                }
                let kept = before.iter().zip(&self.executed);
                for (lost, (before, kept)) in self.lost.iter_mut().zip(kept) {
                    *lost += before.saturating_sub(*kept);
                }
            }
            _ => {}
        }
    }

    /// Returns the number of tuples that a task has executed, including those lost to restores.
    pub(crate) fn executions(&self, task: TaskId) -> u64 {
        let index = task.index();
        self.executed[index] + self.lost[index]
    }

    /// Returns the time that a task has spent on tuples. A call counts with its mean duration.
    pub(crate) fn busy_time(&self, task: TaskId) -> Span {
        self.topology.component_of(task).busy_time() * self.executions(task)
    }

    /// Returns the highest progress that each component has reached.
    pub(super) fn progress(&self) -> Vec<u64> {
        let current = |component: &Component| -> u64 {
            component.tasks().map(|task| self.executed[task.index()]).sum()
        };
        let components = self.topology.components().iter().zip(&self.max_progress);
        components.map(|(component, furthest)| current(component).max(*furthest)).collect()
    }
}
