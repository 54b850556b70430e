//! Entries of the request log, and the reports that applying them causes.
//!
//! A *request log* is a replicated log of the requests that jobs send to the brokers. Each broker
//! applies its committed entries in order.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::{CheckpointId, ComponentId, Generation, Partition, TaskId};
use stormglass_cluster::cluster::Cluster;
use stormglass_cluster::connector::sink::SinkBatch;
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::service::MessageBody;
use stormglass_cluster::message::topics::TaskTransaction;
use stormglass_cluster::model::sink_output::{SinkOutput, TextRecord, TransactionRecords};
use stormglass_cluster::model::sums::BatchUpdate;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::probes::Probe;

use super::forwards::ForwardedRecord;
use super::shared_topics::ForeignTransaction;
use crate::kafka::messages::{SinkRequest, TransactionalId};
use crate::kafka::model::record::{Marker, RecordSet, SharedRecords, TopicRecord};

/// A logged request.
#[derive(Clone, Debug, Encode, Decode)]
pub(crate) struct Entry {
    /// The leader's clock in milliseconds.
    pub(crate) at: i64,
    /// Offset below which the effects of all entries were reported.
    pub(crate) reported: u64,
    /// The requesting task. Entries that the broker itself appends have generation 0.
    pub(crate) task: TaskId,
    pub(crate) generation: Generation,
    pub(crate) change: StateChange,
}

/// The effect of a request. Records are kept as fingerprints, and charged with their full size.
#[derive(Clone, Debug, Encode, Decode)]
pub(crate) enum StateChange {
    /// Only advances the clock, and orders a reply after all earlier entries.
    Nothing,
    /// Commits the read offsets of a spout.
    Offsets(ComponentId, Vec<(Partition, u64)>),
    /// Records of a transaction. The checkpoint is set if they are the transaction's last records.
    Write(TransactionalId, Option<CheckpointId>, Arc<TransactionRecords>),
    /// Records outside any transaction.
    Append(Arc<TransactionRecords>),
    /// Rows, the size of their values in bytes, and their texts if another job reads them.
    Upsert(Vec<UpsertedRow>, u64, Vec<TextRecord>),
    /// The sums of a micro-batch, and the records from which they were computed.
    Sums(Arc<BatchUpdate>, Vec<SinkOutput>),
    Commit(Vec<TransactionalId>),
    /// A commit that also aborts the other transactions of the task's older generations.
    Recover(Vec<TransactionalId>),
    /// A transaction of a task, with changelog-based recovery.
    Task(Arc<TaskTransaction>),
    /// Ends the topic that another job reads.
    Seal,
    /// A request that its producer may send again.
    Sequenced {
        producer: u64,
        sequence: u32,
        /// Number among the producer's requests to all logs.
        order: u32,
        change: Arc<StateChange>,
    },
    /// Adds a log to a transaction. The coordinator gets the fingerprints of the records, with
    /// which it reports the transaction as a whole.
    AddPartition(TransactionalId, u16, Arc<TransactionRecords>),
    /// All unfinished markers for a partition, as of this offset of the coordinator's log.
    WriteMarkers(u64, Vec<(TransactionalId, Marker)>),
    /// A log's reply to `WriteMarkers`, with each transaction's record count, or `None` while an
    /// open transaction hides its records.
    MarkersWritten(u16, Vec<(TransactionalId, Option<u32>)>),
    /// Committed records from a task's log: that log, the number of the first record, and the
    /// records.
    Forward(u16, u64, Vec<ForwardedRecord>),
    /// A log's reply to `Forward`, with the number of records that it has received.
    Forwarded(u16, u64),
    /// All transactions of [other jobs](super::shared_topics) that are open in this log.
    Foreign(Vec<ForeignTransaction>),
}

/// A request of a producer or a broker to the leader of a log.
#[derive(Clone, Debug, Encode)]
pub(crate) struct LogRequest {
    pub(crate) log: u16,
    pub(crate) change: StateChange,
}

impl MessageBody for LogRequest {
    fn size(&self) -> u64 {
        self.change.size()
    }
}

/// A record of an idempotent sink.
#[derive(Clone, Copy, Debug, Encode, Decode)]
pub(crate) struct UpsertedRow {
    pub(super) task: TaskId,
    pub(super) generation: Generation,
    pub(super) sequence: u32,
    /// Fingerprint of the key.
    pub(crate) key: u64,
    pub(super) output: SinkOutput,
    pub(super) is_tombstone: bool,
}

/// Returns the records as text if another job reads their topic, and otherwise nothing.
fn texts_of(batches: &[SinkBatch], cluster: &Cluster) -> Vec<TextRecord> {
    let Some(topic) = &cluster.shared_topics.published else { return Vec::new() };
    batches.iter().flat_map(|batch| topic.records(&cluster.topology, &batch.data)).collect()
}

fn records_of(batches: &[SinkBatch], cluster: &Cluster) -> Arc<TransactionRecords> {
    let mut records =
        TransactionRecords { texts: texts_of(batches, cluster), ..Default::default() };
    records.outputs.reserve(batches.iter().map(SinkBatch::len).sum());
    for SinkBatch { data, .. } in batches {
        records.outputs.extend(data.batch.heads().map(SinkOutput::new));
        records.value_bytes += data.batch.values_size();
    }
    Arc::new(records)
}

fn rows_of(batch: &SinkBatch) -> impl Iterator<Item = UpsertedRow> {
    batch.ids().zip(batch.data.batch.iter()).map(|(id, (_, values))| UpsertedRow {
        task: id.task,
        generation: id.generation,
        sequence: id.sequence,
        key: id.key,
        output: SinkOutput { root: id.root, child: id.child, fingerprint: id.fingerprint },
        is_tombstone: batch.is_deletion(values),
    })
}

impl StateChange {
    /// Converts a sink's request to the change that is logged.
    pub(crate) fn of_sink(request: &SinkRequest, cluster: &Cluster) -> Self {
        match request {
            SinkRequest::Produce(batches, _) => match batches[0].delivery {
                delivery if delivery.is_transactional() => StateChange::Write(
                    TransactionalId::of(&batches[0]),
                    None,
                    records_of(batches, cluster),
                ),
                delivery if delivery.is_keyed() => {
                    let bytes = batches.iter().map(|batch| batch.data.batch.values_size()).sum();
                    StateChange::Upsert(
                        batches.iter().flat_map(rows_of).collect(),
                        bytes,
                        texts_of(batches, cluster),
                    )
                }
                _ => StateChange::Append(records_of(batches, cluster)),
            },
            SinkRequest::PreCommit(id, checkpoint, batches) => {
                StateChange::Write(*id, Some(*checkpoint), records_of(batches, cluster))
            }
            SinkRequest::Aggregate(update, records) => {
                StateChange::Sums(Arc::clone(update), records.clone())
            }
            SinkRequest::Flush(_) => StateChange::Nothing,
            SinkRequest::Commit(_, ids) => StateChange::Commit(ids.clone()),
            SinkRequest::Recover(ids) => StateChange::Recover(ids.clone()),
        }
    }

    /// Returns the change without its sequence number.
    pub(crate) fn content(&self) -> &StateChange {
        if let StateChange::Sequenced { change, .. } = self { change } else { self }
    }

    /// Returns the records of a plain sink, for which alone `acks` can be below "all".
    pub(crate) fn plain_outputs(&self) -> Option<&[SinkOutput]> {
        let StateChange::Append(records) = self.content() else { return None };
        Some(&records.outputs)
    }

    pub(crate) fn is_commit(&self) -> bool {
        matches!(self.content(), StateChange::Commit(_) | StateChange::Recover(_))
    }

    /// Returns the simulated size in bytes.
    fn size(&self) -> u64 {
        let (records, value_bytes) = self.records();
        let overhead = 40 + 20 * records;
        match self {
            StateChange::Task(transaction) => overhead + transaction.size(),
            StateChange::Forward(.., forwarded) => {
                overhead + forwarded.iter().map(ForwardedRecord::size).sum::<u64>()
            }
            _ => overhead + value_bytes,
        }
    }

    /// Returns the number of a sink's records, and the size of their values in bytes.
    pub(crate) fn records(&self) -> (u64, u64) {
        let counts =
            |records: &TransactionRecords| (records.outputs.len() as u64, records.value_bytes);
        match self.content() {
            StateChange::Write(.., records) | StateChange::Append(records) => counts(records),
            StateChange::Task(transaction) => counts(&transaction.records),
            StateChange::Upsert(rows, bytes, _) => (rows.len() as u64, *bytes),
            StateChange::Sums(_, records) => (records.len() as u64, 0),
            _ => (0, 0),
        }
    }
}

impl RecordSet for Entry {
    fn record(&self, _: u64) -> TopicRecord {
        TopicRecord::new(self.at, None, Some(&self.encode()))
    }

    fn size(&self, _: Range<u64>) -> u64 {
        self.change.size()
    }
}

impl RecordSet for TransactionRecords {
    fn record(&self, number: u64) -> TopicRecord {
        TopicRecord::new(0, None, Some(&self.outputs[number as usize].encode()))
    }

    fn size(&self, numbers: Range<u64>) -> u64 {
        self.value_bytes * (numbers.end - numbers.start) / self.outputs.len() as u64
    }
}

/// Returns the first `count` records of a set, with a timestamp in milliseconds.
pub(crate) fn shared(set: &Arc<impl RecordSet>, count: usize, now: i64) -> SharedRecords {
    SharedRecords { set: Arc::clone(set) as _, numbers: 0..count as u64, max_timestamp: now }
}

/// Reports the effects of an applied entry to the checkers. Only one broker does so for each entry.
pub(crate) struct Reporter<'a, 'b> {
    pub(crate) cx: &'a mut Cx<'b>,
    pub(crate) is_on: bool,
}

impl Reporter<'_, '_> {
    pub(super) fn observe(&mut self, observation: Observation) {
        if self.is_on {
            self.cx.observe(observation);
        }
    }

    pub(super) fn probe(&mut self, probe: Probe) {
        if self.is_on {
            self.cx.probe(probe);
        }
    }

    /// Reports the records that an entry writes outside a transaction.
    pub(super) fn written(&mut self, entry: &Entry) {
        let Entry { task, generation, .. } = *entry;
        match entry.change.content() {
            StateChange::Append(records) => self.appended(task, generation, &records.outputs),
            StateChange::Sums(_, records) => self.appended(task, generation, records),
            StateChange::Upsert(rows, ..) => {
                for &UpsertedRow { sequence, key, output, .. } in rows {
                    let SinkOutput { root, child, fingerprint: print } = output;
                    self.observe(Observation::Upserted {
                        task,
                        generation,
                        sequence,
                        key,
                        root,
                        child,
                        print,
                    });
                }
            }
            _ => {}
        }
    }

    /// Reports that records outside a sink's transaction are visible.
    pub(super) fn appended(
        &mut self,
        task: TaskId,
        generation: Generation,
        outputs: &[SinkOutput],
    ) {
        for &SinkOutput { root, child, fingerprint: print } in outputs {
            self.observe(Observation::Appended { task, generation, root, child, print });
        }
    }
}
