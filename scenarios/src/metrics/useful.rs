//! Useful work: CPU time spent on what is counted for the first time, of the CPU time there was.
//!
//! An input counts once, however often a restore makes a task execute it again. How far a component
//! has come is the number of inputs that it has executed and not lost: a restore takes it back to
//! where it was at the cut. What it executes up to the furthest that it had ever come is work done
//! again; only what lies beyond is useful.

use std::sync::Arc;

use stormglass_engine::api::topology::{Component, Topology};
use stormglass_engine::model::ids::{CheckpointId, ComponentId, Generation, TaskId};
use stormglass_engine::observation::Observation;
use stormglass_format::units::Between;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use crate::outcome::UsefulWork;

#[cfg(test)]
mod tests;

/// Checkpoints back to which a restore may go.
const KEPT: u32 = 16;

/// How far each component has come.
#[derive(Clone, Debug)]
pub(super) struct Useful {
    topology: Arc<Topology>,
    /// Inputs that each task has executed and not lost; the first entry is that of task 1.
    executed: Vec<u64>,
    /// The same at the cuts of checkpoints that a restore may choose.
    cuts: SortedMap<CheckpointId, Vec<u64>>,
    /// The furthest that each component had come when it was last taken back.
    furthest: Vec<u64>,
    /// What each task has executed and lost with a restore.
    lost: Vec<u64>,
    /// By task: the part of the input that its tuples came from.
    covered: Vec<Covered>,
    /// When faults strike: only that time is measured.
    storm: Between<Instant>,
    /// How far each component had come when the storm began, and when it ended.
    began: Option<(Instant, Vec<u64>)>,
    ended: Option<(Instant, Vec<u64>)>,
}

/// A part of the input, in units of 2^-32 of it: what earlier generations covered, and from where
/// to where the newest one came. What is covered twice counts twice.
#[derive(Clone, Debug, Default)]
struct Covered {
    before: u64,
    newest: Option<(u64, u64)>,
}

impl Covered {
    fn all(&self) -> u64 {
        self.before + self.newest.map_or(0, |(from, to)| to.saturating_sub(from))
    }
}

/// The whole input.
pub(super) const WHOLE: u64 = 1 << 32;

impl Useful {
    pub(super) fn new(topology: &Arc<Topology>, storm: Between<Instant>) -> Self {
        Useful {
            executed: vec![0; usize::from(topology.tasks())],
            lost: vec![0; usize::from(topology.tasks())],
            covered: vec![Covered::default(); usize::from(topology.tasks())],
            cuts: SortedMap::new(),
            furthest: vec![0; topology.components().len()],
            storm,
            began: None,
            ended: None,
            topology: Arc::clone(topology),
        }
    }

    /// A task of the newest generation executed inputs.
    #[inline]
    pub(super) fn executed(&mut self, task: TaskId, inputs: u64) {
        self.executed[usize::from(task.0) - 1] += inputs;
    }

    /// The first and the last of them came from these places of the input, in units of 2^-32.
    #[inline]
    pub(super) fn covers(&mut self, task: TaskId, first: u64, last: u64) {
        let newest = &mut self.covered[usize::from(task.0) - 1].newest;
        let (from, to) = newest.unwrap_or((first, last));
        *newest = Some((from, to.max(last)));
    }

    pub(super) fn observed(&mut self, what: &Observation, newest: Generation) {
        match *what {
            Observation::Cut { task, generation, checkpoint } if generation == newest => {
                let none = || vec![0; self.executed.len()];
                let at = usize::from(task.0) - 1;
                self.cuts.entry(checkpoint).or_insert_with(none)[at] = self.executed[at];
            }
            Observation::CheckpointCompleted { checkpoint, .. } => {
                self.cuts.retain(|id, _| id.0 + KEPT >= checkpoint.0);
            }
            Observation::Granted { restore, .. } => {
                self.furthest = self.come();
                let before = self.executed.clone();
                match restore.and_then(|checkpoint| self.cuts.get(&checkpoint)) {
                    Some(cut) => self.executed.clone_from(cut),
                    None => self.executed.fill(0),
                }
                let kept = before.iter().zip(&self.executed);
                for (lost, (before, kept)) in self.lost.iter_mut().zip(kept) {
                    *lost += before.saturating_sub(*kept);
                }
                for covered in &mut self.covered {
                    *covered = Covered { before: covered.all(), newest: None };
                }
            }
            _ => {}
        }
    }

    pub(super) fn topology(&self) -> &Topology {
        &self.topology
    }

    /// How many tuples a task has executed, whether they counted or not.
    pub(super) fn executions(&self, task: TaskId) -> u64 {
        let at = usize::from(task.0) - 1;
        self.executed[at] + self.lost[at]
    }

    /// The CPU time that a task has spent on tuples.
    pub(super) fn busy(&self, task: TaskId) -> Span {
        self.topology.component_of(task).cpu * self.executions(task)
    }

    /// The component of the task that needs the most time for all records, and that time, if all of
    /// them cost what those did that were executed. Where the job has not finished, tuples of many
    /// records that were read may still wait, or may have been lost with a restart.
    pub(super) fn slowest(
        &self,
        (read, records): (u64, u64),
        finished: bool,
    ) -> Option<(ComponentId, Span)> {
        let tasks = (1..=self.topology.tasks()).map(TaskId);
        let task = tasks.max_by_key(|task| self.busy(*task))?;
        let needs = match self.covered[usize::from(task.0) - 1].all() {
            covered if covered > 0 && !finished => self.busy(task).scale(WHOLE, covered),
            _ => self.busy(task).scale(records, read.max(1)),
        };
        Some((self.topology.component_of(task).id, needs))
    }

    /// How far each component has come at the furthest.
    pub(super) fn come(&self) -> Vec<u64> {
        let now = |component: &Component| -> u64 {
            component.tasks().map(|task| self.executed[usize::from(task.0) - 1]).sum()
        };
        let components = self.topology.components().iter().zip(&self.furthest);
        components.map(|(component, furthest)| now(component).max(*furthest)).collect()
    }

    /// Looks at how far everything has come, if the storm begins or ends.
    pub(super) fn sampled(&mut self, now: Instant) {
        if self.began.is_none() && now >= self.storm.min {
            self.began = Some((now, self.come()));
        }
        if self.ended.is_none() && now >= self.storm.max {
            self.ended = Some((now, self.come()));
        }
    }

    /// Of the component that had most to do.
    pub(super) fn facts(&self, now: Instant) -> UsefulWork {
        let Some((began, before)) = &self.began else { return UsefulWork::default() };
        let (ended, after) = match &self.ended {
            Some((ended, after)) => (*ended, after.clone()),
            None => (now, self.come()),
        };
        let each = self.topology.components().iter().zip(before.iter().zip(after));
        let each = each.map(|(component, (before, after))| {
            let useful = component.cpu * (after - before);
            let available = ended.since(*began) * u64::from(component.parallelism);
            let part = u128::from(useful.as_nanos()) * 1_000_000;
            let ppm = (part / u128::from(available.as_nanos().max(1))) as u64;
            UsefulWork { component: component.name.to_string(), useful, available, ppm }
        });
        each.max_by_key(|work| work.ppm).unwrap_or_default()
    }
}
