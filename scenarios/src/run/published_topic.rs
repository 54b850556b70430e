//! A sink's output as a topic, with the time at which each record becomes readable.
//!
//! Every write that the receiver accepts is mirrored to a broker's [`Topics`], in the same
//! transactions. Each transaction has its own producer, as in Flink's Kafka sink, and the receiver
//! decides whether it commits. After each step all readable records are fetched; that time is their
//! arrival time.

use std::collections::BTreeSet;
use std::sync::Arc;

use stormglass_engine::api::component::Record;
use stormglass_engine::api::topology::{Component, Topology};
use stormglass_engine::api::value::Value;
use stormglass_engine::connector::sink::SinkBatch;
use stormglass_engine::connectors::kafka::model::broker::Topics;
use stormglass_engine::connectors::kafka::model::error::{TopicError, TopicResult};
use stormglass_engine::connectors::kafka::model::log::Isolation;
use stormglass_engine::connectors::kafka::model::producer::{
    OutgoingRecord, SentRecord, TopicProducer,
};
use stormglass_engine::connectors::kafka::model::record::{TopicPartition, TopicRecord};
use stormglass_engine::connectors::kafka::model::settings::{ProducerSettings, TopicSettings};
use stormglass_engine::connectors::kafka::sink::{SinkRequest, TransactionalId};
use stormglass_engine::message::{Data, Message};
use stormglass_engine::model::ids::{CheckpointId, Child, Generation, Root, TaskId};
use stormglass_engine::model::log::InputLog;
use stormglass_engine::observation::Observation;
use stormglass_sim::time::{Instant, Span};
use stormglass_topologies::topic;

use crate::outcome::TopicFacts;

mod compaction;

pub(crate) use compaction::compact_partition;

const TOPIC_NAME: &str = "topic";
/// Maximum number of bytes per fetch.
const FETCH_BYTES: u64 = 1 << 20;

/// Placeholder for a writer index, for records outside any transaction.
const NO_TRANSACTION: usize = usize::MAX;

/// A transaction and its producer.
#[derive(Clone, Debug)]
struct TransactionProducer {
    id: TransactionalId,
    producer: TopicProducer,
    /// The checkpoint that ends the transaction.
    checkpoint: Option<CheckpointId>,
    /// Whether the receiver has the transaction on disk.
    is_durable: bool,
    records: u64,
    ended_at: Option<Instant>,
}

/// Mirrors a sink's writes to a topic and consumes that topic.
#[derive(Clone, Debug)]
pub(crate) struct TopicReader {
    topology: Arc<Topology>,
    sink: Component,
    transaction_timeout: Span,
    isolation: Isolation,
    topics: Topics,
    writers: Vec<TransactionProducer>,
    /// Producer for writes outside any transaction.
    plain_producer: TopicProducer,
    /// Per partition: first offset and writer index of each run of records from one writer.
    writer_offsets: Vec<Vec<(u64, usize)>>,
    /// Per partition: the next offset to fetch, and the records fetched so far.
    fetched: Vec<(u64, Vec<Record>)>,
    /// Number of records still to be read before the limit is reached.
    remaining: u64,
    /// Ids of the tuples already published, if the sink's queue removes duplicates.
    seen_tuples: Option<BTreeSet<(Root, Child)>>,
    pub(crate) facts: TopicFacts,
    /// First error that the broker returned.
    error: Option<TopicError>,
}

/// Converts an instant to a broker timestamp in milliseconds.
const fn to_millis(at: Instant) -> i64 {
    (at.nanos() / 1_000_000) as i64
}

fn topic_partition(partition: usize) -> TopicPartition {
    TopicPartition { topic: TOPIC_NAME.into(), partition: partition as u32 }
}

impl TopicReader {
    pub(crate) fn new(
        topology: &Arc<Topology>,
        sink: &Component,
        timeout: Span,
        (partitions, isolation, limit): (u16, Isolation, Option<u64>),
    ) -> Self {
        let (mut topics, partitions) = (Topics::default(), usize::from(partitions.max(1)));
        let settings = TopicSettings { retention: -1, ..TopicSettings::default() };
        let created = topics.create(&TOPIC_NAME.into(), partitions as u32, settings, 0);
        TopicReader {
            topology: Arc::clone(topology),
            sink: sink.clone(),
            transaction_timeout: timeout,
            isolation,
            topics,
            writers: Vec::new(),
            plain_producer: TopicProducer::new(ProducerSettings::default()),
            writer_offsets: vec![Vec::new(); partitions],
            fetched: vec![(0, Vec::new()); partitions],
            remaining: limit.unwrap_or(u64::MAX),
            seen_tuples: None,
            facts: TopicFacts {
                sink: sink.name.to_string(),
                isolation: isolation.name(),
                ..TopicFacts::default()
            },
            error: created.err(),
        }
    }

    /// Makes the reader drop duplicate tuples, as a deduplicating queue does.
    pub(crate) fn with_deduplication(self) -> Self {
        TopicReader { seen_tuples: Some(BTreeSet::new()), ..self }
    }

    fn is_sink_task(&self, task: TaskId) -> bool {
        self.sink.tasks().any(|mine| mine == task)
    }

    /// Mirrors a message that the receiver accepted.
    pub(crate) fn on_accepted(&mut self, now: Instant, message: &Message) {
        if let Message::Service(request) = message
            && let Some(SinkBatch { data, .. }) = request.body()
        {
            return self.append(now, data);
        }
        let Message::Service(request) = message else { return };
        let data = |batches: &[SinkBatch]| Vec::from_iter(batches.iter().map(|of| of.data.clone()));
        match request.body().filter(|_| self.is_sink_task(request.client.task)) {
            Some(SinkRequest::Produce(batches, _)) if batches[0].delivery.is_transactional() => {
                self.write(now, TransactionalId::of(&batches[0]), None, &data(batches));
            }
            Some(SinkRequest::Produce(batches, _)) => {
                batches.iter().for_each(|batch| self.append(now, &batch.data));
            }
            Some(SinkRequest::PreCommit(id, checkpoint, batches)) => {
                self.write(now, *id, Some(*checkpoint), &data(batches));
            }
            Some(SinkRequest::Recover(_)) => {
                let client = request.client;
                self.end_transactions(now, false, |one| {
                    let is_older =
                        one.id.task == client.task && one.id.generation < client.generation;
                    is_older && !one.is_durable
                });
            }
            _ => {}
        }
    }

    /// Adds the records of a write outside any transaction.
    fn append(&mut self, now: Instant, data: &Arc<Data>) {
        if self.is_sink_task(data.to) {
            let records = self.make_records(now, data.to, std::slice::from_ref(data));
            let sent = self.plain_producer.send(&mut self.topics, records, to_millis(now));
            self.sent(sent, NO_TRANSACTION);
            self.fetch(now, None);
        }
    }

    /// Applies an observation that changes the state of a transaction.
    pub(crate) fn on_observation(&mut self, now: Instant, observation: &Observation) {
        let matcher = |task: TaskId, generation: Generation, checkpoint: Option<CheckpointId>| {
            move |one: &TransactionProducer| {
                (one.id.task, one.id.generation, one.checkpoint) == (task, generation, checkpoint)
            }
        };
        match *observation {
            Observation::PreCommitted { task, generation, checkpoint, .. } => {
                let is_match = matcher(task, generation, Some(checkpoint));
                self.writers
                    .iter_mut()
                    .filter(|one| is_match(one))
                    .for_each(|w| w.is_durable = true);
            }
            Observation::Published { task, generation, checkpoint, .. } => {
                self.end_transactions(now, true, matcher(task, generation, Some(checkpoint)));
            }
            Observation::TransactionAborted { task, generation, checkpoint, .. }
            | Observation::TransactionExpired { task, generation, checkpoint, .. } => {
                self.end_transactions(now, false, matcher(task, generation, checkpoint));
            }
            Observation::TransactionLost { task, generation, checkpoint, .. } => {
                let is_match = matcher(task, generation, Some(checkpoint));
                if let Some(writer) = self.writers.iter_mut().find(|one| is_match(one)) {
                    // The loss may be reported again; count the records only once.
                    let records = std::mem::take(&mut writer.records);
                    self.facts.lost += records;
                    self.facts.aborted -= if writer.ended_at.is_some() { records } else { 0 };
                }
            }
            _ => {}
        }
    }

    /// Adds records to a transaction, beginning it on the first write.
    fn write(
        &mut self,
        now: Instant,
        id: TransactionalId,
        checkpoint: Option<CheckpointId>,
        batches: &[Arc<Data>],
    ) {
        let existing = self.writers.iter().rposition(|writer| writer.id == id);
        let position = existing.unwrap_or_else(|| {
            let TransactionalId { task, generation, checkpoint } = id;
            let name = format!("{}-{}-{}", task.0, generation.0, checkpoint.0);
            let mut producer = TopicProducer::new(ProducerSettings {
                transactional_id: name.into(),
                transaction_timeout: self.transaction_timeout.as_millis(),
                ..ProducerSettings::default()
            });
            let begun =
                producer.init(&mut self.topics, to_millis(now)).and_then(|()| producer.begin());
            self.error = self.error.or(begun.err());
            let (checkpoint, is_durable, records, ended) = (None, false, 0, None);
            let new = TransactionProducer {
                id,
                producer,
                checkpoint,
                is_durable,
                records,
                ended_at: ended,
            };
            self.writers.push(new);
            self.writers.len() - 1
        });
        if self.writers[position].ended_at.is_some() {
            // The transaction timed out, so the receiver refuses further writes.
            return;
        }
        let records = self.make_records(now, id.task, batches);
        let writer = &mut self.writers[position];
        writer.checkpoint = checkpoint;
        writer.records += records.len() as u64;
        let sent = writer.producer.send(&mut self.topics, records, to_millis(now));
        self.sent(sent, position);
        self.fetch(now, None);
    }

    /// Converts tuples to topic records. Tuples without a key go to the partition of their task.
    fn make_records(
        &mut self,
        now: Instant,
        task: TaskId,
        batches: &[Arc<Data>],
    ) -> Vec<OutgoingRecord> {
        let index = usize::from(task.0 - self.sink.first_task.0) % self.fetched.len();
        let mut records = Vec::new();
        for data in batches {
            let from = self.topology.component_of(data.from).id;
            for (head, values) in data.batch.iter() {
                let seen = self.seen_tuples.as_mut();
                if seen.is_some_and(|known| !known.insert((head.root, head.child))) {
                    continue;
                }
                let input = self.sink.input(from, head.stream);
                let key = input.into_iter().flat_map(|at| &self.sink.inputs[at].key);
                let key: Vec<Value> = key.map(|at| values[usize::from(*at)].clone()).collect();
                let partition = key.is_empty().then_some(index as u32);
                let key = (!key.is_empty()).then(|| topic::write(&key));
                let key = key.as_ref().map(String::as_bytes);
                let record =
                    TopicRecord::new(to_millis(now), key, Some(topic::write(values).as_bytes()));
                records.push(OutgoingRecord { topic: TOPIC_NAME.into(), partition, record });
            }
        }
        records
    }

    /// Records the offsets of a writer's records, or the broker's error.
    fn sent(&mut self, sent: TopicResult<Vec<TopicResult<SentRecord>>>, writer_index: usize) {
        for result in sent.unwrap_or_else(|error| vec![Err(error)]) {
            match result {
                Ok(record) => {
                    let written = &mut self.writer_offsets[record.partition.partition as usize];
                    if written.last().is_none_or(|(_, last)| *last != writer_index) {
                        written.push((record.offset, writer_index));
                    }
                }
                Err(error) => self.error = self.error.or(Some(error)),
            }
        }
    }

    /// Commits or aborts the open transactions that match `filter`.
    fn end_transactions(
        &mut self,
        now: Instant,
        commits: bool,
        filter: impl Fn(&TransactionProducer) -> bool,
    ) {
        for position in 0..self.writers.len() {
            let writer = &mut self.writers[position];
            if writer.ended_at.is_some() || !filter(writer) {
                continue;
            }
            writer.ended_at = Some(now);
            let ended = match commits {
                true => writer.producer.commit(&mut self.topics),
                false => writer.producer.abort(&mut self.topics),
            };
            self.facts.aborted += if commits { 0 } else { writer.records };
            self.error = self.error.or(ended.err());
            self.topics.write_markers(to_millis(now));
            self.fetch(now, Some(position));
        }
    }

    /// Fetches all readable records. `ended` is the index of the transaction that just ended;
    /// records of earlier commits that only now become readable were blocked by it.
    fn fetch(&mut self, now: Instant, ended: Option<usize>) {
        for partition in 0..self.fetched.len() {
            let Ok(log) = self.topics.log(&topic_partition(partition)) else { continue };
            let (next, read) = &mut self.fetched[partition];
            while let Ok((records, after)) = log.fetch(*next, self.isolation, FETCH_BYTES)
                && after > *next
            {
                *next = after;
                for stored in records {
                    let Some(left) = self.remaining.checked_sub(1) else { return };
                    self.remaining = left;
                    let text = stored.record.value.as_deref().unwrap_or_default();
                    let text = String::from_utf8_lossy(text);
                    read.push(Record::new(now, text));
                    let written = &self.writer_offsets[partition];
                    let index = written.partition_point(|(first, _)| *first <= stored.offset) - 1;
                    let writer = self.writers.get(written[index].1);
                    let wait =
                        writer.and_then(|w| w.ended_at).map_or(Span::ZERO, |at| now.since(at));
                    if wait.is_zero() {
                        continue;
                    }
                    self.facts.late += 1;
                    if let Some(blocker) = ended.filter(|_| wait > self.facts.longest_wait) {
                        self.facts.longest_wait = wait;
                        let task = self.writers[blocker].id.task;
                        self.facts.waited_for = self.topology.task_name(task);
                    }
                }
            }
        }
    }

    /// Ends the run, letting open transactions time out.
    ///
    /// # Errors
    /// If the broker has refused a record.
    pub(crate) fn finish(mut self, now: Instant) -> TopicResult<(InputLog, TopicFacts)> {
        let end = now + self.transaction_timeout + Span::millis(2);
        self.topics.abort_expired_transactions(to_millis(end));
        let open = self.writers.iter().position(|writer| writer.ended_at.is_none());
        self.fetch(end, open);
        let read = self.fetched.into_iter().map(|(_, records)| records);
        self.error.map_or(Ok((InputLog::new(read.collect()), self.facts)), Err)
    }
}
