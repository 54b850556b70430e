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

#[derive(Clone, Debug, Default)]
pub struct SharedTopics {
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
    pub sink: ComponentId,
    pub partitions: u16,
    pub isolation: Isolation,
    /// Number of records after which the topic ends.
    pub limit: Option<u64>,
    /// Time until which the topic is compacted, and nobody reads it.
    pub compacted_until: Option<Instant>,
    /// Whether readers never learn of an end.
    pub is_endless: bool,
    /// Writes values as the text of a record.
    pub format: fn(&[Value]) -> String,
    /// Returns the partition of a key, given the number of partitions.
    pub partitioner: fn(&[u8], u32) -> u32,
}

impl PublishedTopic {
    /// Returns the records for a batch that a task receives; none unless it is one of the sink.
    ///
    /// The key of the sink selects the partition, or else the task does. For compaction, the first
    /// value is the key, and a record with other values, all null, is a tombstone.
    pub fn records(&self, topology: &Topology, data: &Data) -> Vec<TextRecord> {
        let sink = topology.component_of(data.to);
        if sink.id != self.sink {
            return Vec::new();
        }
        let (from, partitions) = (topology.component_of(data.from).id, self.partitions.into());
        let records = data.batch.iter().map(|(head, values)| {
            let input = sink.input(from, head.stream);
            let key = input.into_iter().flat_map(|at| &sink.inputs[at].key);
            let key: Vec<Value> = key.map(|at| values[usize::from(*at)].clone()).collect();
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
