//! Converts the scenario's input into the partitions and records that the JVM reads.

use std::collections::BTreeSet;

use base64::prelude::{BASE64_STANDARD, Engine};
use stormglass_api::component::Record;
use stormglass_api::log::{InputLog, PartitionLog};
use stormglass_api::topology::{ComponentKind, Topology};
use stormglass_api::value::Value;
use stormglass_sim::time::Instant;

use crate::chain::reader_of;
use crate::graph::JobGraph;
use crate::protocol::{RestoreFrom, SourceRecord, SourceSplit, TaskAction, TaskDeployment};

/// The job's clock at the start of a run, in milliseconds since 1970.
pub(crate) const EPOCH: i64 = 1_700_000_000_000;

/// A partition, as one source reads it.
#[derive(Clone, Debug)]
pub(crate) struct InputPartition {
    pub(crate) chain: usize,
    /// Index of the chain's subscription to the topic. `None` for the `VALUES` of a script, which
    /// are read at the start.
    pub(crate) input: Option<usize>,
    pub(crate) split: SourceSplit,
    pub(crate) log: PartitionLog,
}

/// Returns the partitions that the job's source chains read. The `VALUES` of a SQL script form one
/// partition.
pub(crate) fn partitions(
    graph: &JobGraph,
    topology: &Topology,
    log: &InputLog,
) -> Vec<InputPartition> {
    let mut partitions = Vec::new();
    for (index, chain) in graph.chains.iter().enumerate() {
        if let Some(source) = chain.source.as_ref()
            && !graph.tables.is_empty()
            && source.topics.is_empty()
        {
            let rows = source.recorded.iter().map(|text| Record::new(Instant::ZERO, text.as_str()));
            let log: PartitionLog = rows.collect();
            let split = SourceSplit { topic: source.name.clone(), partition: 0, end: log.len() };
            partitions.push(InputPartition { chain: index, input: None, split, log });
            continue;
        }
        let bolt = topology.find(&chain.name).expect("each chain is a component");
        for (input, topic) in chain.topics().iter().enumerate() {
            let numbers = topology.component(bolt.inputs[input].from).partitions.clone();
            let logs = numbers.map_while(|number| log.partitions.get(usize::from(number)));
            partitions.extend((0..).zip(logs).map(|(partition, log)| InputPartition {
                chain: index,
                input: Some(input),
                split: SourceSplit { topic: topic.clone(), partition, end: log.len() },
                log: log.clone(),
            }));
        }
    }
    partitions
}

/// Returns the records of a script's lookup tables, each with the time at which it takes effect, in
/// milliseconds of the run. The first record of each key exists from the start.
pub(crate) fn stored_records(
    graph: &JobGraph,
    topology: &Topology,
    log: &InputLog,
) -> Vec<(i64, SourceRecord)> {
    let mut stored = Vec::new();
    for table in graph.tables.iter().filter(|table| table.is_looked_up) {
        let reader = topology.find(&table.name).expect("each table has a spout");
        let ComponentKind::Spout(spout) = &reader.kind else { continue };
        let logs =
            reader.partitions.clone().map_while(|number| log.partitions.get(usize::from(number)));
        let mut keys = BTreeSet::new();
        for (partition, log) in (0..).zip(logs) {
            for (offset, record) in (0..).zip(log.records()) {
                let key = record.key().map(|bytes| vec![Value::Bytes(bytes.into())]);
                let key = key.or_else(|| spout.record_key(record.text.as_str()));
                // Only an update of a known key waits for its arrival time.
                let due = if key.is_none_or(|key| keys.insert(key)) { 0 } else { arrival(&record) };
                stored.push((due, SourceRecord::new(&table.name, partition, offset, &record)));
            }
        }
    }
    stored.sort_by_key(|(due, _)| *due);
    stored
}

/// Returns the reads that follow an action if it is the first start of a source of `VALUES`.
pub(crate) fn literal_reads(partitions: &[InputPartition], action: &TaskAction) -> Vec<TaskAction> {
    let TaskAction::Start(TaskDeployment {
        chain, subtask: 0, restore: RestoreFrom::Nothing, ..
    }) = action
    else {
        return Vec::new();
    };
    let literals = partitions.iter().filter(|rows| (rows.chain, rows.input) == (*chain, None));
    let records =
        literals.flat_map(|rows| (0..rows.split.end).map(|offset| rows.source_record(offset)));
    records.map(TaskAction::Read).collect()
}

/// Returns the splits that one subtask of a source chain reads.
pub(crate) fn splits(
    partitions: &[InputPartition],
    chain: usize,
    subtask: u16,
    parallelism: u16,
) -> Vec<SourceSplit> {
    let splits = partitions.iter().filter(|input| input.chain == chain).map(|input| &input.split);
    splits.filter(|split| reader_of(split.partition, parallelism) == subtask).cloned().collect()
}

/// Returns the milliseconds from the start of a run to the arrival of a record.
pub(crate) fn arrival(record: &Record) -> i64 {
    (record.arrival.nanos() / 1_000_000) as i64
}

impl InputPartition {
    pub(crate) fn source_record(&self, offset: u64) -> SourceRecord {
        let record = self.log.record(offset).expect("a reader has read it");
        SourceRecord {
            timestamp: record.producer_timestamp().unwrap_or_else(|| EPOCH + arrival(&record)),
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
