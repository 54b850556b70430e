//! The input of a job, in the terms of the JVM.

use base64::prelude::{BASE64_STANDARD, Engine};
use stormglass_api::component::Record;
use stormglass_api::log::{InputLog, PartitionLog};
use stormglass_api::topology::Topology;

use crate::chain::reader_of;
use crate::graph::JobGraph;
use crate::protocol::{SourceRecord, SourceSplit};

/// The job's clock at the start of a run, in milliseconds since 1970.
pub(crate) const EPOCH: i64 = 1_700_000_000_000;

/// A partition, as one source reads it.
#[derive(Clone, Debug)]
pub(crate) struct InputPartition {
    pub(crate) chain: usize,
    /// Index of the chain's subscription to the topic.
    pub(crate) input: usize,
    pub(crate) split: SourceSplit,
    pub(crate) log: PartitionLog,
}

pub(crate) fn partitions(
    graph: &JobGraph,
    topology: &Topology,
    log: &InputLog,
) -> Vec<InputPartition> {
    let mut partitions = Vec::new();
    for (index, chain) in graph.chains.iter().enumerate() {
        let bolt = topology.find(&chain.name).expect("each chain is a component");
        for (input, topic) in chain.topics().iter().enumerate() {
            let numbers = topology.component(bolt.inputs[input].from).partitions.clone();
            let logs = numbers.map_while(|number| log.partitions.get(usize::from(number)));
            partitions.extend((0..).zip(logs).map(|(partition, log)| InputPartition {
                chain: index,
                input,
                split: SourceSplit { topic: topic.clone(), partition, end: log.len() },
                log: log.clone(),
            }));
        }
    }
    partitions
}

pub(crate) fn splits(
    partitions: &[InputPartition],
    chain: usize,
    subtask: u16,
    parallelism: u16,
) -> Vec<SourceSplit> {
    let splits = partitions.iter().filter(|input| input.chain == chain).map(|input| &input.split);
    splits.filter(|split| reader_of(split.partition, parallelism) == subtask).cloned().collect()
}

/// Returns the job's clock at the arrival of a record.
pub(crate) fn arrival(record: &Record) -> i64 {
    EPOCH + (record.arrival.nanos() / 1_000_000) as i64
}

impl InputPartition {
    pub(crate) fn source_record(&self, offset: u64) -> SourceRecord {
        let record = self.log.record(offset).expect("a reader has read it");
        SourceRecord {
            timestamp: record.producer_timestamp().unwrap_or_else(|| arrival(&record)),
            ..SourceRecord::new(&self.split.topic, self.split.partition, offset, &record)
        }
    }
}

impl SourceRecord {
    pub fn new(topic: &str, partition: u16, offset: u64, record: &Record) -> SourceRecord {
        let encode = |bytes: &[u8]| BASE64_STANDARD.encode(bytes);
        let headers = record.headers().iter().map(|(name, bytes)| (name.clone(), encode(bytes)));
        SourceRecord {
            topic: topic.to_string(),
            partition,
            offset,
            timestamp: record.timestamp(),
            key: record.key().map(encode),
            value: record.value().map(encode),
            headers: headers.collect(),
        }
    }
}
