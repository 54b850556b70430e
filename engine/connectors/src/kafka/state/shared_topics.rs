//! Topics that several jobs write: those of sinks with the same name in a named service.
//!
//! Each job keeps its own records, and is checked against them. The leader of a partition logs
//! which transactions of the other jobs are open before it logs a request. The Kafka model gets a
//! placeholder for each, with one record, which holds back the last stable offset.
//!
//! Each job elects its own leader for its part of a partition, whereas Kafka has a single leader.
//! All jobs therefore register their open transactions in the shared state of the first broker's
//! server, instead of sending them in messages.

use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::{CheckpointId, Generation, ServiceId, TaskId};
use stormglass_cluster::cluster::Cluster;
use stormglass_cluster::context::Cx;
use stormglass_cluster::services::locks::row_lock;
use stormglass_sim::hash::fingerprint;
use stormglass_sim::node::MachineId;
use stormglass_sim::sorted::SortedMap;

use crate::kafka::layout::LogLayout;
use crate::kafka::messages::TransactionalId;
use crate::kafka::model::record::TopicPartition;

/// An open transaction of another job in a shared partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub(crate) struct ForeignTransaction {
    /// Key in [`SharedPartitions::names`].
    pub(super) partition: u64,
    /// Hash of the transaction's job, id and partition.
    hash: u32,
}

impl ForeignTransaction {
    /// Returns the id of the placeholder transaction. Its generation is one that no sink has.
    pub(super) const fn id(self) -> TransactionalId {
        let checkpoint = CheckpointId(self.hash);
        TransactionalId { task: TaskId(0), generation: Generation(0), checkpoint }
    }
}

/// The partitions of a log that other jobs can write.
#[derive(Clone, Debug)]
pub(crate) struct SharedPartitions {
    machine: MachineId,
    /// Names in the model, by the keys that all jobs use.
    pub(super) names: SortedMap<u64, TopicPartition>,
}

impl SharedPartitions {
    /// Selects those `partitions` of the log `number` that other jobs can write; `None` if there
    /// are none. A topic that another job reads is left out, because it has only one writer.
    pub(super) fn new(
        cluster: &Cluster,
        service: ServiceId,
        layout: &LogLayout,
        number: u16,
        partitions: Vec<TopicPartition>,
    ) -> Option<Self> {
        let read = cluster.shared_topics.published;
        let read = read.map(|topic| &cluster.topology.component(topic.sink).name);
        let mut names = SortedMap::new();
        for name in partitions.into_iter().filter(|name| Some(&name.topic) != read) {
            // The partition's index in its topic. If the topic has its own logs, it follows from
            // the log's number.
            let index: u64 = match layout.sinks.iter().find(|(sink, _)| *sink == name.topic) {
                None => name.partition.into(),
                Some((_, logs)) if logs.contains(&number) => (number - logs.start).into(),
                Some(_) => continue,
            };
            names.insert(row_lock(&name.topic, index), name);
        }
        let machine = cluster.services[service.index()].first()?.machine;
        (!names.is_empty()).then_some(SharedPartitions { machine, names })
    }

    /// Replaces the open transactions of this job.
    pub(super) fn announce<'a>(
        &self,
        open: impl Iterator<Item = (TransactionalId, &'a TopicPartition)> + Clone,
        cx: &mut Cx,
    ) {
        let port = cx.me().port;
        let Some(server) = cx.shared_server_at(self.machine) else { return };
        for (&key, name) in self.names.iter() {
            let in_partition = open.clone().filter(|(_, partition)| *partition == name);
            let hashes = in_partition.map(|(id, _)| fingerprint(&(key, port, id).encode()) as u32);
            server.open_transactions.insert((key, port), hashes.collect());
        }
    }

    /// Returns the open transactions of other jobs; `None` if no other job uses the service.
    pub(super) fn foreign(&self, cx: &mut Cx) -> Option<Vec<ForeignTransaction>> {
        let (own_port, mut open) = (cx.me().port, Vec::new());
        let server = cx.shared_server_at(self.machine)?;
        for (&(partition, port), hashes) in server.open_transactions.iter() {
            if port != own_port && self.names.contains_key(&partition) {
                open.extend(hashes.iter().map(|&hash| ForeignTransaction { partition, hash }));
            }
        }
        Some(open)
    }
}
