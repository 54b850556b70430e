//! The broker's side of sink topics. Each sink has one topic.
//!
//! Sink requests drive producers of the Kafka model, which implements transactions and their
//! timeouts. A transaction counts as visible when a consumer with `read_committed` can read it. The
//! topic of an idempotent sink is compacted, and a deletion is a tombstone.
//!
//! A *foreign* transaction belongs to another job that writes to the same topic. It is represented
//! here by a placeholder, which holds back the last stable offset in the same way.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use smol_str::{SmolStr, format_smolstr};
use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::{CheckpointId, Child, CommitNumber, Generation, Root, ServiceId, TaskId};
use stormglass_api::topology::{Component, ComponentKind, Delivery};
use stormglass_cluster::cluster::Cluster;
use stormglass_cluster::cluster::deployments::Deployments;
use stormglass_cluster::cluster::topics_between_jobs::Isolation;
use stormglass_cluster::context::Cx;
use stormglass_cluster::model::sink_output::{SinkOutput, TextRecord, TransactionRecords};
use stormglass_cluster::observation::Observation;
use stormglass_cluster::probes::Probe;
use stormglass_sim::sorted::ColdSort;
use stormglass_sim::time::Span;

use super::entry::{Reporter, UpsertedRow, shared};
use super::markers::{Participants, WrittenMarkers};
use super::read_topic::ReadTopic;
use super::shared_topics::{ForeignTransaction, SharedPartitions};
use crate::kafka::bugs;
use crate::kafka::messages::{LostTransaction, TransactionalId};
use crate::kafka::model::broker::{Topic, Topics};
use crate::kafka::model::producer::{OutgoingRecord, TopicProducer};
use crate::kafka::model::record::{Marker, TopicPartition, TopicRecord};
use crate::kafka::model::settings::{CleanupPolicy, ProducerSettings, TopicSettings};
use crate::kafka::model::transactions::TransactionState;

/// Segment size. Kafka's `segment.bytes` is 1 GiB; simulations last seconds, not days.
const SEGMENT_BYTES: u64 = 4 << 10;

/// A sink's transaction that is not visible yet, or whose timeout a sink may ask about.
#[derive(Clone, Debug, Encode, Decode)]
pub(super) struct SinkTransaction {
    id: TransactionalId,
    /// Time of the first record in milliseconds.
    began_at: i64,
    /// Checkpoint that has ended the transaction.
    pub(super) checkpoint: Option<CheckpointId>,
    /// Batches of records, with their offsets.
    parts: Vec<(u64, Arc<TransactionRecords>)>,
    records: u32,
    outcome: TransactionOutcome,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
enum TransactionOutcome {
    Open,
    /// Committed, but an older open transaction hides the records.
    Committed,
    /// Aborted by the model after its timeout.
    Expired,
    /// Placeholder for an open transaction of another job.
    Foreign(ForeignTransaction),
}

/// A transaction with the model producer that executes it, and the partition that it writes to.
#[derive(Clone, Debug)]
struct HostedTransaction {
    transaction: SinkTransaction,
    producer: TopicProducer,
    partition: TopicPartition,
}

#[derive(Clone, Debug)]
pub(crate) struct SinkTopics {
    deployments: Deployments,
    service: ServiceId,
    has_changelogs: bool,
    /// Partitions of the compacted topics.
    pub(super) compacted: Vec<TopicPartition>,
    /// Producer of all records outside transactions.
    producer: TopicProducer,
    /// In the order of their first records.
    transactions: Vec<HostedTransaction>,
    /// In milliseconds.
    transaction_timeout: i64,
    /// The topic that another job reads, if its sink writes to this service.
    pub(super) read: Option<Box<ReadTopic>>,
    pub(super) shared: Option<SharedPartitions>,
    pub(super) participants: Participants,
    pub(super) markers: WrittenMarkers,
}

fn name(TransactionalId { task, generation, checkpoint }: TransactionalId) -> SmolStr {
    format_smolstr!("{}-{}-{}", task.0, generation.0, checkpoint.0)
}

/// Returns a producer for which no record is too large.
fn new_producer(transactional_id: SmolStr, transaction_timeout: i64) -> TopicProducer {
    TopicProducer::new(ProducerSettings {
        transactional_id,
        transaction_timeout,
        max_request_bytes: u64::MAX,
        ..ProducerSettings::default()
    })
}

/// Settings of a topic that sinks write.
pub(super) fn topic_settings(compact: bool) -> TopicSettings {
    TopicSettings {
        cleanup: CleanupPolicy { compact, delete: !compact },
        segment_bytes: if compact { SEGMENT_BYTES } else { 64 * SEGMENT_BYTES },
        max_batch_bytes: u64::MAX,
        ..TopicSettings::default()
    }
}

impl SinkTransaction {
    fn age(&self, now: i64) -> Span {
        Span::millis((now - self.began_at).unsigned_abs())
    }

    pub(super) fn value_bytes(&self) -> u64 {
        self.parts.iter().map(|(_, part)| part.value_bytes).sum()
    }

    /// Reports the records of a pre-committed transaction.
    pub(super) fn report_staged(&self, cx: &mut Cx) {
        let (TransactionalId { task, generation, .. }, records) = (self.id, self.records);
        let Some(checkpoint) = self.checkpoint else { return };
        let staged = |&SinkOutput { root, child, fingerprint: print }: &SinkOutput| {
            Observation::Staged { task, generation, checkpoint, root, child, print }
        };
        let mut observations = Vec::with_capacity(records as usize);
        self.parts
            .iter()
            .for_each(|(_, part)| observations.extend(part.outputs.iter().map(staged)));
        cx.observe_all(&observations);
        cx.observe(Observation::PreCommitted { task, generation, checkpoint, records });
    }

    /// Reports that the transaction is visible, in one observation because that is atomic.
    pub(super) fn report_published(&self, cx: &mut Cx) {
        let (TransactionalId { task, generation, .. }, records) = (self.id, self.records);
        let checkpoint = self.checkpoint.expect("only pre-committed transactions are committed");
        let commit = CommitNumber::WHOLE;
        cx.observe(Observation::Published { task, generation, checkpoint, records, commit });
    }

    pub(super) const fn abort(&self) -> Observation {
        let SinkTransaction { id, checkpoint, records, .. } = *self;
        let TransactionalId { task, generation, .. } = id;
        Observation::TransactionAborted { task, generation, checkpoint, records }
    }

    fn expiry(&self, now: i64) -> Observation {
        let SinkTransaction { id, checkpoint, records, .. } = *self;
        let (task, generation, age) = (id.task, id.generation, self.age(now));
        Observation::TransactionExpired { task, generation, checkpoint, records, age }
    }
}

impl UpsertedRow {
    pub(super) const fn kept(&self) -> Observation {
        let UpsertedRow { task, generation, sequence, key, output, .. } = *self;
        Observation::RowKept { task, generation, sequence, key, print: output.fingerprint }
    }
}

impl SinkTopics {
    /// Creates the topics of a service's sinks, by default with a partition for each task.
    pub(super) fn new(
        cluster: &Cluster,
        service: ServiceId,
        partitions: Option<u16>,
        topics: &mut Topics,
    ) -> Self {
        let mut new = SinkTopics {
            compacted: Vec::new(),
            deployments: cluster.deployments.clone(),
            has_changelogs: cluster.changelog_service().is_some(),
            service,
            producer: new_producer(SmolStr::default(), 0),
            transactions: Vec::new(),
            transaction_timeout: cluster.sink.transaction_timeout.as_millis(),
            read: None,
            shared: None,
            participants: Participants::default(),
            markers: WrittenMarkers::default(),
        };
        for sink in new.sinks() {
            let settings = topic_settings(new.is_upsert(sink));
            let partitions = partitions.unwrap_or(sink.parallelism).into();
            topics.create(&sink.name, partitions, settings, 0).expect("names are unique");
        }
        new.compacted = partitions_of(topics, new.sinks().filter(|sink| new.is_upsert(sink)));
        new
    }

    /// Whether a sink's topic is compacted. With changelogs, each sink appends.
    fn is_upsert(&self, sink: &Component) -> bool {
        matches!(sink.kind, ComponentKind::Sink(Delivery::Idempotent)) && !self.has_changelogs
    }

    pub(super) fn sinks(&self) -> impl Iterator<Item = &Component> {
        self.deployments.sinks().into_iter().filter(|sink| sink.service == Some(self.service))
    }

    /// Whether all sinks are idempotent, so that the topics keep all that they have published.
    pub(super) fn keeps_all_rows(&self) -> bool {
        self.sinks().next().is_some() && self.sinks().all(|sink| self.is_upsert(sink))
    }

    /// Returns the partition for a task's records without a key.
    pub(super) fn partition_of(
        &self,
        task: TaskId,
        generation: Generation,
        topics: &Topics,
    ) -> TopicPartition {
        let sink = self.deployments.component_of(task, generation);
        let count = topics.topic(&sink.name).map(Topic::partitions).expect("a sink has a topic");
        let partition = u32::from(task.0 - sink.first_task.0) % count;
        TopicPartition { topic: sink.name.clone(), partition }
    }

    pub(super) fn append(
        &mut self,
        task: TaskId,
        generation: Generation,
        records: &Arc<TransactionRecords>,
        topics: &mut Topics,
        now: i64,
    ) {
        let partition = self.partition_of(task, generation, topics);
        let records = shared(records, records.outputs.len(), now);
        self.producer.send_shared(topics, &partition, records, now).expect("nothing fences it");
    }

    /// Appends records outside a transaction to the topic that another job reads.
    pub(super) fn append_texts(&mut self, texts: &[TextRecord], topics: &mut Topics, now: i64) {
        if let Some(read) = &mut self.read {
            read.write(&mut self.producer, None, texts, topics, now);
        }
    }

    pub(super) fn upsert(&mut self, rows: &[UpsertedRow], topics: &mut Topics, now: i64) {
        let outgoing = rows.iter().map(|row| {
            let value = (!row.is_tombstone).then(|| row.encode());
            OutgoingRecord {
                topic: self.deployments.component_of(row.task, row.generation).name.clone(),
                partition: None,
                record: TopicRecord::new(now, Some(&row.key.to_le_bytes()), value.as_deref()),
            }
        });
        let sent = self.producer.send(topics, outgoing.collect(), now);
        assert!(
            sent.is_ok_and(|results| results.iter().all(Result::is_ok)),
            "rows are valid records"
        );
    }

    /// Reads the compacted topics from their beginning. A record replaces that of its key.
    pub(super) fn rows(&self, topics: &Topics) -> Vec<UpsertedRow> {
        let mut rows = Vec::new();
        for partition in &self.compacted {
            let (log, mut latest) = (topics.log(partition).expect("it exists"), BTreeMap::new());
            for stored in log.committed_batches().flat_map(|batch| batch.records().into_owned()) {
                latest.insert(stored.record.key, stored.record.value);
            }
            let values = latest.into_values().flatten();
            rows.extend(values.map(|value| UpsertedRow::decode(&value).expect("a sink wrote it")));
        }
        rows
    }

    pub(super) fn uncompacted(&self, topics: &Topics) -> Vec<TopicPartition> {
        partitions_of(topics, self.sinks().filter(|sink| !self.is_upsert(sink)))
    }

    /// Begins a transaction, and returns its index in `transactions`.
    fn begin(
        &mut self,
        id: TransactionalId,
        kind: TransactionOutcome,
        topics: &mut Topics,
        now: i64,
    ) -> usize {
        let (partition, timeout) = match (kind, &self.shared) {
            (TransactionOutcome::Foreign(foreign), Some(shared)) => {
                (shared.names[&foreign.partition].clone(), i64::MAX)
            }
            _ => (self.partition_of(id.task, id.generation, topics), self.transaction_timeout),
        };
        let mut producer = new_producer(name(id), timeout);
        producer.init(topics, now).and_then(|()| producer.begin()).expect("the producer is new");
        let (parts, outcome) = (Vec::new(), TransactionOutcome::Open);
        let transaction =
            SinkTransaction { id, began_at: now, checkpoint: None, parts, records: 0, outcome };
        self.transactions.push(HostedTransaction { transaction, producer, partition });
        self.transactions.len() - 1
    }

    /// Adds records to a transaction, and begins it if necessary. A checkpoint ends it. Returns
    /// `None` if it has timed out.
    pub(super) fn write(
        &mut self,
        id: TransactionalId,
        checkpoint: Option<CheckpointId>,
        records: &Arc<TransactionRecords>,
        topics: &mut Topics,
        now: i64,
    ) -> Option<&SinkTransaction> {
        // A marker has already ended this transaction or a later one of the same writer.
        if self.markers.ended.get(&(id.task, id.generation)) >= Some(&id.checkpoint) {
            return None;
        }
        let known = self.transactions.iter().rposition(|hosted| hosted.transaction.id == id);
        let index = known.unwrap_or_else(|| self.begin(id, TransactionOutcome::Open, topics, now));
        let HostedTransaction { transaction, producer, partition } = &mut self.transactions[index];
        assert!(transaction.checkpoint.is_none(), "a pre-committed transaction takes no records");
        if !records.outputs.is_empty() {
            let batch = shared(records, records.outputs.len(), now);
            let offset = producer.send_shared(topics, partition, batch, now).ok()?;
            if let Some(read) = &mut self.read {
                read.write(producer, Some(id), &records.texts, topics, now);
            }
            transaction.records += records.outputs.len() as u32;
            transaction.parts.push((offset, Arc::clone(records)));
        }
        if transaction.outcome != TransactionOutcome::Open {
            return None;
        }
        transaction.checkpoint = checkpoint;
        Some(transaction)
    }

    /// Commits transactions, and returns those that the model refuses. They are remembered, because
    /// the reply may be lost. An unknown transaction was committed before.
    pub(super) fn commit(
        &mut self,
        ids: &[TransactionalId],
        topics: &mut Topics,
        now: i64,
    ) -> Vec<LostTransaction> {
        let mut lost = Vec::new();
        for HostedTransaction { transaction, producer, .. } in &mut self.transactions {
            let is_due = ids.contains(&transaction.id)
                && transaction.outcome != TransactionOutcome::Committed;
            let Some(checkpoint) = transaction.checkpoint.filter(|_| is_due) else { continue };
            if transaction.outcome == TransactionOutcome::Open {
                producer.commit(topics).expect("the model has not aborted it");
                transaction.outcome = TransactionOutcome::Committed;
                self.participants.decide(transaction.id, Marker::Commit);
            } else {
                let (id, records, age) =
                    (transaction.id, transaction.records, transaction.age(now));
                lost.push(LostTransaction { id, checkpoint, records, age });
            }
        }
        if let Some(read) = &mut self.read {
            read.on_commit(ids, &lost, now);
        }
        lost
    }

    /// Whether one of these transactions waits for its commit.
    pub(super) fn is_any_open(&self, ids: &[TransactionalId]) -> bool {
        self.transactions.iter().any(|HostedTransaction { transaction, .. }| {
            transaction.outcome == TransactionOutcome::Open && ids.contains(&transaction.id)
        })
    }

    /// Aborts the open transactions of a task's predecessors, as Flink does: a new producer
    /// takes over the transactional id. Forgets those that have timed out, unless they are in
    /// `restored`.
    pub(super) fn abort_older(
        &mut self,
        task: TaskId,
        generation: Generation,
        restored: &[TransactionalId],
        topics: &mut Topics,
        now: i64,
    ) -> Vec<SinkTransaction> {
        let mut aborted = Vec::new();
        self.transactions.retain(|HostedTransaction { transaction, .. }| {
            let SinkTransaction { id, outcome, .. } = *transaction;
            let is_older = !matches!(outcome, TransactionOutcome::Foreign(_))
                && self.deployments.succeeds((task, generation), (id.task, id.generation))
                && !restored.contains(&id);
            if is_older && outcome == TransactionOutcome::Open {
                topics.init_producer(Some(&name(id)), self.transaction_timeout, now);
                self.participants.decide(id, Marker::Abort);
                aborted.push(SinkTransaction { parts: Vec::new(), ..*transaction });
            }
            !is_older || outcome == TransactionOutcome::Committed
        });
        aborted
    }

    /// Returns the open transactions that have records, each with the checkpoint that ended it.
    pub(crate) fn open(&self) -> impl Iterator<Item = (TaskId, Generation, Option<CheckpointId>)> {
        let all = self.transactions.iter().map(|hosted| &hosted.transaction);
        all.filter(|open| open.outcome == TransactionOutcome::Open && open.records > 0)
            .map(|open| (open.id.task, open.id.generation, open.checkpoint))
    }

    /// Returns the time in milliseconds at which the next open transaction has timed out.
    pub(super) fn next_expiry(&self) -> Option<i64> {
        let oldest = self.transactions.iter().find(|hosted| {
            hosted.transaction.outcome == TransactionOutcome::Open && hosted.transaction.records > 0
        });
        let began_at = oldest?.transaction.began_at;
        Some(began_at.saturating_add(self.transaction_timeout).saturating_add(1))
    }

    /// Lets the model abort the transactions that have timed out, which fences their writers.
    /// Otherwise a paused writer could resume with only the remaining records (KAFKA-6119).
    pub(super) fn expire(&mut self, topics: &mut Topics, now: i64, reporter: &mut Reporter) {
        topics.abort_expired_transactions(now);
        self.transactions.retain_mut(|HostedTransaction { transaction, .. }| {
            let is_aborted = || {
                let state = topics.transaction(&name(transaction.id));
                matches!(state, Ok((TransactionState::Complete(Marker::Abort), _)))
            };
            if transaction.outcome != TransactionOutcome::Open || !is_aborted() {
                return true;
            }
            let age = now - transaction.began_at;
            assert!(age > self.transaction_timeout, "a transaction lasts for its whole timeout");
            (transaction.outcome, transaction.parts) = (TransactionOutcome::Expired, Vec::new());
            self.participants.decide(transaction.id, Marker::Abort);
            reporter.probe(Probe::TransactionExpired);
            reporter.observe(transaction.expiry(now));
            transaction.checkpoint.is_some() || !reporter.cx.bug(bugs::EXPIRED_UNFENCED)
        });
    }

    /// Ends transactions in a partition as the coordinator has decided. `offset` is the position in
    /// the coordinator's log from which it sent the markers.
    pub(super) fn write_markers(
        &mut self,
        offset: u64,
        markers: &[(TransactionalId, Marker)],
        topics: &mut Topics,
        now: i64,
        cx: &mut Cx,
    ) {
        // Ignore a request that a newer one has overtaken.
        if offset < self.markers.coordinator_offset {
            return;
        }
        self.markers.coordinator_offset = offset;
        self.markers.readable.retain(|id, _| markers.contains(&(*id, Marker::Commit)));
        for (id, marker) in markers {
            if let (Some(read), Marker::Commit) = (&mut self.read, marker) {
                read.on_commit(&[*id], &[], now);
            }
            let ended = self.markers.ended.entry((id.task, id.generation)).or_default();
            *ended = id.checkpoint.max(*ended);
        }
        self.transactions.retain_mut(|HostedTransaction { transaction, producer, .. }| {
            if markers.contains(&(transaction.id, Marker::Abort))
                && !cx.bug(bugs::ABORT_MARKER_SKIPPED)
            {
                producer.abort(topics).expect("a transaction has one outcome");
                return false;
            }
            if markers.contains(&(transaction.id, Marker::Commit))
                && transaction.outcome == TransactionOutcome::Open
            {
                producer.commit(topics).expect("it is open");
                transaction.outcome = TransactionOutcome::Committed;
            }
            true
        });
        self.note_readable(topics, now);
    }

    /// Notes the commits of a partition that have become readable, for the coordinator.
    pub(super) fn note_readable(&mut self, topics: &mut Topics, now: i64) {
        for transaction in self.take_readable(topics, now) {
            self.markers.readable.insert(transaction.id, transaction.records);
        }
    }

    /// Ends and begins placeholder transactions, so that exactly these transactions of other jobs
    /// are open.
    pub(super) fn set_foreign(
        &mut self,
        open: &[ForeignTransaction],
        topics: &mut Topics,
        now: i64,
    ) {
        let mut new = open.to_vec();
        self.transactions.retain_mut(|HostedTransaction { transaction, producer, .. }| {
            let TransactionOutcome::Foreign(known) = transaction.outcome else { return true };
            new.retain(|foreign| *foreign != known);
            if !open.contains(&known) {
                producer.abort(topics).expect("a placeholder has no timeout");
            }
            open.contains(&known)
        });
        let outputs = [SinkOutput { root: Root(0), child: Child(0), fingerprint: 0 }].into();
        let record = Arc::new(TransactionRecords { outputs, ..Default::default() });
        for foreign in new {
            let outcome = TransactionOutcome::Foreign(foreign);
            let index = self.begin(foreign.id(), outcome, topics, now);
            self.write(foreign.id(), None, &record, topics, now).expect("it has just begun");
            self.transactions[index].transaction.outcome = outcome;
        }
    }

    /// Shows other jobs the open transactions that have records.
    pub(crate) fn announce(&self, cx: &mut Cx) {
        let Some(shared) = &self.shared else { return };
        let open = self.transactions.iter().filter(|HostedTransaction { transaction, .. }| {
            transaction.outcome == TransactionOutcome::Open && transaction.records > 0
        });
        shared.announce(open.map(|hosted| (hosted.transaction.id, &hosted.partition)), cx);
    }

    pub(crate) fn foreign(&self, cx: &mut Cx) -> Option<Vec<ForeignTransaction>> {
        self.shared.as_ref()?.foreign(cx)
    }

    /// Returns the age of the oldest transaction of another job that hides a committed one.
    pub(crate) fn held_back(&self, now: i64) -> Option<Span> {
        let end =
            |hosted: &HostedTransaction| hosted.transaction.parts.last().map(|(offset, _)| *offset);
        let oldest = self.transactions.iter().find(|foreign| {
            matches!(foreign.transaction.outcome, TransactionOutcome::Foreign(_))
                && self.transactions.iter().any(|committed| {
                    committed.transaction.outcome == TransactionOutcome::Committed
                        && committed.partition == foreign.partition
                        && end(committed) > end(foreign)
                })
        });
        Some(oldest?.transaction.age(now))
    }

    /// Returns the number of readable records of a transaction with a marker, unless it is hidden.
    pub(super) fn readable_records(&self, id: TransactionalId) -> Option<u32> {
        let is_hidden = self.transactions.iter().any(|hosted| hosted.transaction.id == id);
        (!is_hidden).then(|| self.markers.readable.get(&id).copied().unwrap_or(0))
    }

    /// Removes and returns the committed transactions that are below the last stable offset of each
    /// of their partitions. Those of a task keep their order.
    pub(super) fn take_readable(&mut self, topics: &mut Topics, now: i64) -> Vec<SinkTransaction> {
        topics.write_markers(now);
        let mut waiting = Vec::new();
        let is_readable =
            |HostedTransaction { transaction, partition, .. }: &mut HostedTransaction| {
                let id = transaction.id;
                if transaction.outcome != TransactionOutcome::Committed {
                    return false;
                }
                // If a partition has not reported this transaction as readable, later ones must
                // wait too.
                if self.participants.readable(id).any(|records| records.is_none()) {
                    waiting.push(partition.clone());
                }
                let log = topics.log(partition).expect("no topic is deleted");
                let stable_end = log.range(Isolation::ReadCommitted).end;
                !waiting.contains(partition)
                    && transaction.parts.last().is_none_or(|(offset, _)| *offset < stable_end)
            };
        let readable = self.transactions.extract_if(.., is_readable);
        let mut readable = Vec::from_iter(readable.map(|hosted| hosted.transaction));
        for SinkTransaction { id, records, .. } in &mut readable {
            // Use the partitions' own record counts, which reveal a lost or duplicated batch.
            let counted = self.participants.readable(*id).flatten().reduce(u32::saturating_add);
            *records = counted.unwrap_or(*records);
            self.participants.remove(*id);
        }
        readable
    }

    /// Reports the transactions that wait for their commit, and those that have timed out.
    pub(super) fn report_all(&self, now: i64, cx: &mut Cx) {
        for HostedTransaction { transaction, .. } in &self.transactions {
            match transaction.outcome {
                TransactionOutcome::Open | TransactionOutcome::Committed => {
                    transaction.report_staged(cx)
                }
                TransactionOutcome::Expired => cx.observe(transaction.expiry(now)),
                TransactionOutcome::Foreign(_) => {}
            }
        }
    }

    pub(super) fn transactions(&self) -> Vec<SinkTransaction> {
        self.transactions.iter().map(|hosted| hosted.transaction.clone()).collect()
    }

    /// Whether the stored transactions equal `transactions`, ignoring the offsets of their batches.
    pub(super) fn has_exactly(&self, transactions: &[SinkTransaction]) -> bool {
        let summary = |transaction: &SinkTransaction| {
            let SinkTransaction { id, began_at, checkpoint, records, outcome, .. } = *transaction;
            (id, began_at, checkpoint, records, outcome, transaction.parts.len())
        };
        let stored = self.transactions.iter().map(|hosted| summary(&hosted.transaction));
        stored.eq(transactions.iter().map(summary))
    }

    /// Repeats the transactions of a snapshot in an empty model. Their batches keep their order,
    /// which decides when a committed transaction is readable.
    pub(super) fn restore(&mut self, saved: &[SinkTransaction], topics: &mut Topics) {
        let mut batches = Vec::new();
        for transaction in saved {
            self.begin(transaction.id, transaction.outcome, topics, transaction.began_at);
            batches.extend(
                transaction.parts.iter().map(|(offset, part)| (*offset, part, transaction)),
            );
        }
        batches.cold_sort_by_key(|(offset, ..)| *offset);
        for (_, part, transaction) in batches {
            self.write(transaction.id, None, part, topics, transaction.began_at)
                .expect("it has just begun");
        }
        for (HostedTransaction { transaction, producer, .. }, saved) in
            self.transactions.iter_mut().zip(saved)
        {
            *transaction =
                SinkTransaction { parts: core::mem::take(&mut transaction.parts), ..*saved };
            match transaction.outcome {
                TransactionOutcome::Open | TransactionOutcome::Foreign(_) => {}
                TransactionOutcome::Committed => producer.commit(topics).expect("it is open"),
                TransactionOutcome::Expired => {
                    // A new producer with the same id fences this one, as the timeout did.
                    _ = topics.init_producer(Some(&name(transaction.id)), 0, transaction.began_at)
                }
            }
        }
    }
}

fn partitions_of<'a>(
    topics: &Topics,
    sinks: impl Iterator<Item = &'a Component>,
) -> Vec<TopicPartition> {
    let partitions = sinks.flat_map(|Component { name, .. }| {
        let numbers = 0..topics.topic(name).map_or(0, Topic::partitions);
        numbers.map(|partition| TopicPartition { topic: name.clone(), partition })
    });
    partitions.collect()
}
