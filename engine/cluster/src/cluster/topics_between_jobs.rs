//! Topics that one job publishes and another reads while both run.

use alloc::string::String;
use alloc::vec::Vec;

use stormglass_api::ids::ComponentId;
use stormglass_api::topology::{ServiceBinding, Topology};
use stormglass_api::value::Value;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;
use stormglass_sim::units::Names;

use crate::message::Data;
use crate::model::sink_output::TextRecord;

/// The topics through which a job is connected to other jobs.
#[derive(Clone, Debug, Default)]
pub struct SharedTopics {
    /// The topic that this job publishes for another job, if any.
    pub published: Option<PublishedTopic>,
    /// The service of another job that holds the first topic of the input.
    pub publisher: Option<ServiceBinding>,
    /// The processes of `publisher`; empty if there is none.
    pub read_from: Vec<NodeId>,
}

/// Records that a consumer can read (Kafka's `isolation.level`).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "an isolation level", plural = "isolation levels")]
pub enum Isolation {
    /// All records, including those of open and aborted transactions.
    ReadUncommitted,
    /// Records before the first open transaction, without aborted ones.
    ReadCommitted,
}

/// The output of a sink, as another job reads it.
#[derive(Clone, Copy, Debug)]
pub struct PublishedTopic {
    /// The sink that writes the topic.
    pub sink: ComponentId,
    /// Number of partitions.
    pub partitions: u16,
    /// Isolation level of the reading job.
    pub isolation: Isolation,
    /// Number of records after which the topic ends.
    pub limit: Option<u64>,
    /// If set, the topic is compacted until this time, and read only afterwards.
    pub compacted_until: Option<Instant>,
    /// Whether readers never learn of an end.
    pub is_endless: bool,
    /// Writes values as the text of a record.
    pub format: fn(&[Value]) -> String,
    /// Returns the partition of a key, given the number of partitions.
    pub partitioner: fn(&[u8], u32) -> u32,
}

impl PublishedTopic {
    /// Converts a batch that a sink task receives to topic records. Returns none for tasks of other
    /// components.
    ///
    /// The sink's key selects the partition; without a key, the task index does. In a compacted
    /// topic the first value is the record key, and a record whose other values are all null is a
    /// tombstone.
    pub fn records(&self, topology: &Topology, data: &Data) -> Vec<TextRecord> {
        let sink = topology.component_of(data.to);
        if sink.id != self.sink {
            return Vec::new();
        }
        let (from, partitions) = (topology.component_of(data.from).id, self.partitions.into());
        let records = data.batch.iter().map(|(head, values)| {
            let input = sink.input(from, head.stream);
            let key = input.into_iter().flat_map(|index| &sink.inputs[index].key);
            let key: Vec<Value> = key.map(|index| values[usize::from(*index)].clone()).collect();
            let partition = match key.is_empty() {
                true => u32::from(data.to.0 - sink.first_task.0) % partitions,
                false => (self.partitioner)((self.format)(&key).as_bytes(), partitions),
            };
            let (first, rest) = values.split_at(values.len().min(1));
            let key = self.compacted_until.map(|_| (self.format)(first));
            let is_tombstone =
                key.is_some() && !rest.is_empty() && rest.iter().all(|value| *value == Value::Null);
            TextRecord { partition, key, text: (self.format)(values), is_tombstone }
        });
        records.collect()
    }
}
