//! Useful work: the share of the available CPU time that is spent on inputs for the first time.
//!
//! An input counts once, however often restores make a task execute it again. The progress of a
//! component is the number of inputs that it has executed and not lost; a restore resets it to the
//! value at the snapshot. Only executions beyond the highest earlier progress are useful.

use std::sync::Arc;

use stormglass_api::ids::{CheckpointId, TaskId};
use stormglass_api::topology::{Component, Topology};
use stormglass_cluster::observation::Observation;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Between;

use crate::outcome::UsefulWork;
use crate::protocol_state::generations::GenerationTracker;

#[cfg(test)]
mod tests;

/// Number of checkpoints before the newest whose execution counts are kept for a restore.
const RETAINED_CHECKPOINTS: u32 = 16;

/// Tracks the progress and the useful work of each component.
#[derive(Clone, Debug)]
pub(crate) struct WorkTracker {
    pub(super) topology: Arc<Topology>,
    /// Number of inputs that each task has executed and not lost, indexed by task id - 1.
    executed: Vec<u64>,
    /// Values of `executed` at the snapshots of each checkpoint that may be restored.
    at_checkpoint: SortedMap<CheckpointId, Vec<u64>>,
    /// Highest progress of each component as of the last restore.
    max_progress: Vec<u64>,
    /// Number of executions that each task has lost to restores.
    lost: Vec<u64>,
    /// The fault phase; only this time is measured.
    fault_phase: Between<Instant>,
    /// Time and progress of each component at the start of the fault phase.
    at_start: Option<(Instant, Vec<u64>)>,
    /// Time and progress of each component at the end of the fault phase.
    at_end: Option<(Instant, Vec<u64>)>,
}

impl WorkTracker {
    pub(super) fn new(topology: &Arc<Topology>, fault_phase: Between<Instant>) -> Self {
        WorkTracker {
            executed: vec![0; usize::from(topology.tasks())],
            lost: vec![0; usize::from(topology.tasks())],
            at_checkpoint: SortedMap::new(),
            max_progress: vec![0; topology.components().len()],
            fault_phase,
            at_start: None,
            at_end: None,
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

    /// Records the progress when the fault phase starts and when it ends.
    pub(super) fn on_sample(&mut self, now: Instant) {
        if self.at_start.is_none() && now >= self.fault_phase.min {
            self.at_start = Some((now, self.progress()));
        }
        if self.at_end.is_none() && now >= self.fault_phase.max {
            self.at_end = Some((now, self.progress()));
        }
    }

    /// Takes the samples that fall into skipped quiet time.
    pub(super) fn on_skip(&mut self, end: Instant) {
        for at in [self.fault_phase.min, self.fault_phase.max] {
            self.on_sample(at.min(end));
        }
    }

    /// Returns the useful work of the component with the highest share.
    pub(crate) fn facts(&self, now: Instant) -> UsefulWork {
        let Some((began, before)) = &self.at_start else { return UsefulWork::default() };
        let (ended, after) = match &self.at_end {
            Some((ended, after)) => (*ended, after.clone()),
            None => (now, self.progress()),
        };
        let progress = self.topology.components().iter().zip(before.iter().zip(after));
        let shares = progress.map(|(component, (before, after))| {
            let useful = component.busy_time() * (after - before);
            let available = ended.since(*began) * u64::from(component.parallelism);
            let ppm = super::load::share_ppm(useful, available);
            UsefulWork { component: component.name.to_string(), useful, available, ppm }
        });
        shares.max_by_key(|work| work.ppm).unwrap_or_default()
    }
}
