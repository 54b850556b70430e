//! The request logs of a service, of which each has its own leader and replicas.
//!
//! The first is that of the coordinator: Kafka's `__transaction_state` and `__consumer_offsets`.
//! With changelogs, each task has one for its inbox, its changelog and its output. Then follow the
//! partitions of the sinks' topics. A sole broker has all of them in the coordinator's log.

use alloc::vec::Vec;
use core::ops::Range;

use smol_str::SmolStr;
use stormglass_api::ids::{ServiceId, TaskId};
use stormglass_cluster::cluster::Cluster;

pub(super) const COORDINATOR_LOG: u16 = 0;

#[derive(Clone, Debug, Default)]
pub(super) struct LogLayout {
    pub(super) count: u16,
    pub(super) has_task_logs: bool,
    pub(super) sinks: Vec<(SmolStr, Range<u16>)>,
    /// Logs of the topic that another job reads.
    pub(super) read: Range<u16>,
}

impl LogLayout {
    pub(super) fn new(cluster: &Cluster, service: ServiceId, partitions: Option<u16>) -> Self {
        let mut layout = LogLayout { count: 1, ..LogLayout::default() };
        if cluster.services[service.index()].len() == 1 {
            return layout;
        }
        if cluster.changelog_service() == Some(service) {
            (layout.has_task_logs, layout.count) = (true, 1 + cluster.topology.tasks());
        }
        for sink in cluster.deployments.sinks().iter().filter(|it| it.service == Some(service)) {
            let start = layout.count;
            if let Some(topic) = cluster.shared_topics.published.filter(|it| it.sink == sink.id) {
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
