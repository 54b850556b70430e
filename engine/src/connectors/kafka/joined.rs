//! A topic that one job publishes and another reads while both run.
//!
//! The spouts of the reader fetch from any broker of the writer, and commit their offsets to their
//! own service. Their offsets are dense: markers, aborts and compaction leave no gaps.

use alloc::string::String;
use alloc::vec::Vec;

use stormglass_api::component::Record;
use stormglass_api::ids::{ComponentId, TaskId};
use stormglass_api::topology::Topology;
use stormglass_api::value::Value;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};

use super::model::log::Isolation;
use super::model::partitioner::partition_of;
use crate::message::Data;
use crate::model::sink_output::TextRecord;

/// The topics that join a job to others.
#[derive(Clone, Debug, Default)]
pub struct TopicJoins {
    pub published: Option<PublishedTopic>,
    /// Brokers of the job that publishes the first topic of the input; empty if there is none.
    pub read_from: Vec<NodeId>,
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
                false => partition_of((self.format)(&key).as_bytes(), partitions),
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

/// The records of a sealed topic, by partition.
#[derive(Clone, Debug)]
pub struct TopicContents {
    /// The records that readers get.
    pub records: Vec<Vec<Record>>,
    /// The records that they would get without compaction, if the topic is compacted.
    pub uncompacted: Option<Vec<Vec<Record>>>,
    pub counts: TopicCounts,
}

/// Numbers of records whose transactions did not make them readable at once.
#[derive(Clone, Copy, Debug, Default)]
pub struct TopicCounts {
    /// Aborted, and not lost.
    pub aborted: u64,
    /// Timed out before the job asked for their commit.
    pub lost: u64,
    /// Committed behind an open transaction.
    pub late: u64,
    pub longest_wait: Span,
    /// The task whose open transaction caused the longest wait.
    pub waited_for: Option<TaskId>,
}
