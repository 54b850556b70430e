//! Failover regions: the sets of tasks that restart together (Flink 1.20's
//! `RestartPipelinedRegionFailoverStrategy`).
//!
//! A new generation *spares* the regions that a failure has not affected. Their tasks keep running
//! under the generation that deployed them, and services do not fence them. Only the leading
//! coordinator knows which tasks are spared, so a new leader restarts all tasks, as a new
//! JobManager does.

use alloc::vec::Vec;

use stormglass_api::ids::TaskId;
use stormglass_api::topology::{Component, Topology};
use stormglass_sim::node::NodeId;

use crate::model::assignment::Assignment;

/// The region of each task. By default, all tasks are one region.
#[derive(Clone, Debug, Default)]
pub struct FailoverRegions {
    /// Lowest task of the region, by task id minus 1. Empty if there is one region.
    lowest: Vec<TaskId>,
}

impl FailoverRegions {
    /// Groups the tasks that channels connect. Tasks that read foreign state or align their
    /// watermarks depend on all others.
    pub fn pipelined(topology: &Topology) -> Self {
        let needs_all = |component: &Component| {
            !component.reads.is_empty()
                || component.timing.source.is_some_and(|source| source.strategy.drift.is_some())
        };
        // Start with one region per task, and merge the regions at the two ends of each channel.
        let mut lowest: Vec<TaskId> = (1..=topology.tasks()).map(TaskId).collect();
        for to in (1..=topology.tasks()).map(TaskId) {
            let inputs = topology.component_of(to).inputs.iter();
            for from in inputs.flat_map(|input| topology.senders(to, input)) {
                let [sender_region, receiver_region] = [from, to].map(|task| lowest[task.index()]);
                if sender_region != receiver_region {
                    let (kept, absorbed) =
                        (sender_region.min(receiver_region), sender_region.max(receiver_region));
                    for region in lowest.iter_mut().filter(|region| **region == absorbed) {
                        *region = kept;
                    }
                }
            }
        }
        if lowest.iter().all(|region| region.0 == 1) || topology.components().iter().any(needs_all)
        {
            lowest.clear();
        }
        FailoverRegions { lowest }
    }

    /// Whether there is more than one region.
    pub fn are_several(&self) -> bool {
        !self.lowest.is_empty()
    }

    /// Returns the region of a task, named by its lowest task.
    pub fn of(&self, task: TaskId) -> TaskId {
        self.lowest.get(task.index()).copied().unwrap_or(TaskId(1))
    }

    /// Returns the other workers that have tasks of a region.
    pub fn peers(
        &self,
        region: TaskId,
        me: NodeId,
        assignment: &Assignment,
    ) -> impl Iterator<Item = NodeId> {
        let is_host = move |node| {
            !self.are_several() || assignment.tasks_of(node).any(|task| self.of(task) == region)
        };
        let workers = assignment.workers.iter().map(|(node, _)| *node);
        workers.filter(move |node| *node != me && is_host(*node))
    }
}
