//! Topics that several jobs write: those of sinks with the same name in a named service.
//!
//! Each job keeps its own records, and is judged by them. The leader of a partition logs which
//! transactions of the others are open before it logs a request. The model gets a stand-in for
//! each, with one record, which holds back the last stable offset.
//!
//! The parts of the jobs elect their leaders apart, where Kafka has one. So they all keep their
//! open transactions in the server of the first broker, and no message carries these.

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

#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub(crate) struct ForeignTransaction {
    /// Key in [`SharedPartitions::names`].
    pub(super) partition: u64,
    /// Hash of its job, its id and its partition.
    hash: u32,
}

impl ForeignTransaction {
    /// Returns the id of the stand-in. No sink has its generation.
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
    /// Selects among the `partitions` of a log's model. A topic that a job reads has one writer.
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
            let own = open.clone().filter(|(_, partition)| *partition == name);
            let hashes = own.map(|(id, _)| fingerprint(&(key, port, id).encode()) as u32);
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
