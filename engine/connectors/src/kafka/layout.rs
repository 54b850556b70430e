//! Layout of a Kafka service's request logs, each of which has its own leader and replicas.
//!
//! The first log is the coordinator's, and corresponds to Kafka's `__transaction_state` and
//! `__consumer_offsets`. With changelog-based recovery, each task has a log for its inbox, its
//! changelog and its output. The partitions of the sink topics follow. A single broker keeps
//! everything in the coordinator's log.
//!
//! A *request log* is a replicated log whose entries are the requests of jobs. Logs are numbered
//! from 0.

use alloc::vec::Vec;
use core::ops::Range;

use smol_str::SmolStr;
use stormglass_api::ids::{ServiceId, TaskId};
use stormglass_cluster::cluster::Cluster;

pub(super) const COORDINATOR_LOG: u16 = 0;

#[derive(Clone, Debug, Default)]
pub(super) struct LogLayout {
    /// Number of logs.
    pub(super) count: u16,
    pub(super) has_task_logs: bool,
    /// Name of each sink, with the logs of its topic's partitions.
    pub(super) sinks: Vec<(SmolStr, Range<u16>)>,
    /// Logs of the topic that another job reads.
    pub(super) read: Range<u16>,
}

impl LogLayout {
    /// Lays out the logs of `service`. `partitions` is the size of each sink's topic; by default it
    /// has one partition per task.
    pub(super) fn new(cluster: &Cluster, service: ServiceId, partitions: Option<u16>) -> Self {
        let mut layout = LogLayout { count: 1, ..LogLayout::default() };
        if cluster.services[service.index()].len() == 1 {
            return layout;
        }
        if cluster.changelog_service() == Some(service) {
            (layout.has_task_logs, layout.count) = (true, 1 + cluster.topology.tasks());
        }
        for sink in cluster.deployments.sinks().iter().filter(|sink| sink.service == Some(service))
        {
            let start = layout.count;
            if let Some(topic) =
                cluster.shared_topics.published.filter(|published| published.sink == sink.id)
            {
                layout.count += topic.partitions;
                layout.read = start..layout.count;
            } else if !layout.has_task_logs {
                layout.count += partitions.unwrap_or(sink.parallelism);
            }
            layout.sinks.push((sink.name.clone(), start..layout.count));
        }
        layout
    }

    pub(super) const fn log_of(&self, task: TaskId) -> u16 {
        if self.has_task_logs { task.0 } else { COORDINATOR_LOG }
    }
}
