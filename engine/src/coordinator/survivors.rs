//! Regional failover: tracks which [failover regions](stormglass_cluster::cluster::regions) can
//! keep running through a restart, as `RestartPipelinedRegionFailoverStrategy` does in Flink 1.20.
//! Tasks that keep running are called *spared*.

use alloc::sync::Arc;

use stormglass_api::ids::TaskId;
use stormglass_cluster::cluster::Cluster;
use stormglass_cluster::context::Cx;
use stormglass_cluster::model::assignment::{Assignment, SparedTasks};
use stormglass_cluster::observation::Observation;
use stormglass_cluster::probes::Probe;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedSet;

/// Tasks that need no restart. Always empty in a job with one region.
#[derive(Clone, Debug, Default)]
pub(crate) struct Survivors {
    /// The last assignment that reached the running stage.
    placement: Option<Arc<Assignment>>,
    /// Tasks of the regions that have not failed since.
    pub(crate) healthy: SparedTasks,
    /// Tasks that the current generation did not restart.
    pub(crate) spared: SparedTasks,
}

impl Survivors {
    /// Marks all tasks as healthy.
    pub(super) fn on_running(&mut self, assignment: Arc<Assignment>, cluster: &Cluster) {
        let tasks = cluster.tasks().take_while(|_| cluster.regions.are_several());
        self.healthy = tasks
            .map(|task| (task, self.spared.get(task).unwrap_or(assignment.generation)))
            .collect();
        self.placement = Some(assignment);
    }

    /// Makes the next generation restart all tasks.
    pub(super) fn fail_all(&mut self) {
        self.healthy = SparedTasks::default();
    }

    /// Fails the regions that have a task on this worker.
    pub(super) fn fail_worker(&mut self, node: NodeId, cluster: &Cluster) {
        self.fail_regions(cluster, |placement, task| placement.worker_of(task) == node);
    }

    /// Removes from `healthy` each region that has a task for which `is_lost` is true.
    fn fail_regions(&mut self, cluster: &Cluster, is_lost: impl Fn(&Assignment, TaskId) -> bool) {
        let Some(placement) = &self.placement else { return };
        let lost = self.healthy.iter().filter(|(task, _)| is_lost(placement, *task));
        let failed: SortedSet<TaskId> = lost.map(|(task, _)| cluster.regions.of(task)).collect();
        self.healthy = self
            .healthy
            .iter()
            .filter(|(task, _)| !failed.contains(&cluster.regions.of(*task)))
            .collect();
    }

    /// Determines which tasks keep running: those of healthy regions that the new assignment does
    /// not move. If no region has failed, as in a rebalance, all tasks restart.
    pub(super) fn on_granted(&mut self, new: &Assignment, cluster: &Cluster, cx: &mut Cx) {
        // A task moves if its worker has another address or has restarted (a new incarnation). A
        // rescale changes `goal_version`, and restarts all tasks.
        let is_planned = cluster.tasks().all(|task| self.healthy.get(task).is_some());
        let incarnation = |assignment: &Assignment, task| {
            assignment.workers.iter().copied().find(|(node, _)| *node == assignment.worker_of(task))
        };
        self.fail_regions(cluster, |old, task| {
            is_planned
                || old.goal_version != new.goal_version
                || incarnation(old, task) != incarnation(new, task)
        });
        self.spared = self.healthy.clone();
        for (task, since) in self.spared.iter() {
            cx.probe(Probe::TasksSpared);
            cx.observe(Observation::Spared { generation: new.generation, task, since });
        }
    }
}
