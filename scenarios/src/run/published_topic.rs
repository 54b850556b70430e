//! What a sink publishes as a topic, and when its readers can read it.
//!
//! What the receiver accepts goes to a broker's [`Topics`], in the same transactions: each has a
//! producer of its own, as in Flink's Kafka sink. The receiver decides how a transaction ends.
//! After each step the topic is read as far as a reader can come, and that is when records arrive.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::Serialize;
use stormglass_engine::api::component::Record;
use stormglass_engine::api::topology::{Component, Topology};
use stormglass_engine::api::value::Value;
use stormglass_engine::connectors::kafka::model::broker::Topics;
use stormglass_engine::connectors::kafka::model::error::{TopicError, TopicResult};
use stormglass_engine::connectors::kafka::model::log::Isolation;
use stormglass_engine::connectors::kafka::model::producer::{
    OutgoingRecord, SentRecord, TopicProducer,
};
use stormglass_engine::connectors::kafka::model::record::{TopicPartition, TopicRecord};
use stormglass_engine::connectors::kafka::model::settings::{ProducerSettings, TopicSettings};
use stormglass_engine::message::{Data, Message, Transaction};
use stormglass_engine::model::files::TransactionId;
use stormglass_engine::model::ids::{CheckpointId, Child, Generation, Root, TaskId};
use stormglass_engine::model::log::InputLog;
use stormglass_engine::observation::Observation;
use stormglass_sim::time::{Instant, Span};
use stormglass_topologies::topic;

use crate::outcome;

mod compaction;

pub(crate) use compaction::compacted;

/// Name of the topic.
const NAME: &str = "topic";
/// Bytes that are read at once.
const FETCH: u64 = 1 << 20;

/// The topic that an input was read from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct TopicFacts {
    /// The scenario that published it, with the same seed.
    pub scenario: String,
    /// The verdict on that run, with its reason.
    pub verdict: String,
    /// Whether the invariants of that run held.
    pub held: bool,
    /// The sink.
    pub sink: String,
    /// The isolation level of its reader.
    pub isolation: &'static str,
    /// Records of aborted transactions, which the job wrote again.
    pub aborted: u64,
    /// Records that the job wanted to commit after their transaction had timed out.
    pub lost: u64,
    /// Records that became visible twice, because the sink has no transactions.
    pub repeated: u64,
    /// Committed records that could not be read at once, because an older transaction was open.
    pub late: u64,
    /// The longest time that one of them had to wait.
    #[serde(rename = "longest_wait_ns", serialize_with = "outcome::span")]
    pub longest_wait: Span,
    /// The sink task that had the transaction open for which that one waited.
    pub waited_for: String,
    /// Records that compaction had removed before the job started.
    pub compacted: u64,
}

/// In place of a writer's position: the records belong to no transaction.
const PLAIN: usize = usize::MAX;

/// A transaction and its producer.
#[derive(Clone, Debug)]
struct Writer {
    id: TransactionId,
    producer: TopicProducer,
    /// The checkpoint that ends it, and whether the receiver has it on disk.
    checkpoint: Option<CheckpointId>,
    is_durable: bool,
    records: u64,
    ended: Option<Instant>,
}

/// Follows a sink, and reads what it publishes.
#[derive(Clone, Debug)]
pub(crate) struct TopicReader {
    topology: Arc<Topology>,
    sink: Component,
    timeout: Span,
    isolation: Isolation,
    topics: Topics,
    writers: Vec<Writer>,
    /// Writes what belongs to no transaction.
    plain: TopicProducer,
    /// By partition: the offsets at which a writer continues.
    written: Vec<Vec<(u64, usize)>>,
    /// By partition: the next offset, and what was read.
    read: Vec<(u64, Vec<Record>)>,
    /// Number of records that are still wanted.
    left: u64,
    /// The tuples that messages were made of, if the sink publishes to a queue that has each once.
    known: Option<BTreeSet<(Root, Child)>>,
    pub(crate) facts: TopicFacts,
    /// Why the broker refused a record, if it did.
    refused: Option<TopicError>,
}

/// A broker counts milliseconds.
const fn ms(at: Instant) -> i64 {
    (at.nanos() / 1_000_000) as i64
}

fn at(partition: usize) -> TopicPartition {
    TopicPartition { topic: NAME.into(), partition: partition as u32 }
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
        let created = topics.create(&NAME.into(), partitions as u32, settings, 0);
        TopicReader {
            topology: Arc::clone(topology),
            sink: sink.clone(),
            timeout,
            isolation,
            topics,
            writers: Vec::new(),
            plain: TopicProducer::new(ProducerSettings::default()),
            written: vec![Vec::new(); partitions],
            read: vec![(0, Vec::new()); partitions],
            left: limit.unwrap_or(u64::MAX),
            known: None,
            facts: TopicFacts {
                sink: sink.name.to_string(),
                isolation: isolation.name(),
                ..TopicFacts::default()
            },
            refused: created.err(),
        }
    }

    /// The same reader of a sink whose messages come once.
    pub(crate) fn once(self) -> Self {
        TopicReader { known: Some(BTreeSet::new()), ..self }
    }

    fn is_mine(&self, task: TaskId) -> bool {
        self.sink.tasks().any(|mine| mine == task)
    }

    /// The receiver accepted a message.
    pub(crate) fn accepted(&mut self, now: Instant, message: &Message) {
        let Message::Transaction(transaction) = message else { return };
        match &**transaction {
            Transaction::Write { id, batches } if self.is_mine(id.task) => {
                self.write(now, *id, None, batches);
            }
            Transaction::PreCommit { id, checkpoint, batches } if self.is_mine(id.task) => {
                self.write(now, *id, Some(*checkpoint), batches);
            }
            // A receiver that was restarted has forgotten what was not durable.
            Transaction::Recover { task, generation, .. } => {
                self.end(now, false, |one| {
                    one.id.task == *task && one.id.generation < *generation && !one.is_durable
                });
            }
            Transaction::Append { first, data } | Transaction::Upsert { first, data, .. }
                if self.is_mine(first.task) =>
            {
                let records = self.records(now, first.task, std::slice::from_ref(data));
                let sent = self.plain.send(&mut self.topics, records, ms(now));
                self.sent(sent, PLAIN);
                self.read(now, None);
            }
            _ => {}
        }
    }

    /// Something was observed that may end a transaction.
    pub(crate) fn observed(&mut self, now: Instant, what: &Observation) {
        let named = |task: TaskId, generation: Generation, ends: Option<CheckpointId>| {
            move |one: &Writer| {
                (one.id.task, one.id.generation, one.checkpoint) == (task, generation, ends)
            }
        };
        match *what {
            Observation::PreCommitted { task, generation, checkpoint, .. } => {
                let is_it = named(task, generation, Some(checkpoint));
                self.writers.iter_mut().filter(|one| is_it(one)).for_each(|w| w.is_durable = true);
            }
            Observation::Published { task, generation, checkpoint, .. } => {
                self.end(now, true, named(task, generation, Some(checkpoint)));
            }
            Observation::TransactionAborted { task, generation, checkpoint, .. }
            | Observation::TransactionExpired { task, generation, checkpoint, .. } => {
                self.end(now, false, named(task, generation, checkpoint));
            }
            Observation::TransactionLost { task, generation, checkpoint, .. } => {
                let is_it = named(task, generation, Some(checkpoint));
                if let Some(writer) = self.writers.iter_mut().find(|one| is_it(one)) {
                    // The sink may learn of it again.
                    let records = std::mem::take(&mut writer.records);
                    self.facts.lost += records;
                    self.facts.aborted -= if writer.ended.is_some() { records } else { 0 };
                }
            }
            _ => {}
        }
    }

    /// Adds records to a transaction, and begins it with the first ones.
    fn write(
        &mut self,
        now: Instant,
        id: TransactionId,
        checkpoint: Option<CheckpointId>,
        batches: &[Arc<Data>],
    ) {
        let known = self.writers.iter().rposition(|writer| writer.id == id);
        let position = known.unwrap_or_else(|| {
            let TransactionId { task, generation, attempt, number } = id;
            let name = format!("{}-{}-{}-{number}", task.0, generation.0, attempt.0);
            let mut producer = TopicProducer::new(ProducerSettings {
                transactional_id: name.into(),
                transaction_timeout: self.timeout.as_millis(),
                ..ProducerSettings::default()
            });
            let begun = producer.init(&mut self.topics, ms(now)).and_then(|()| producer.begin());
            self.refused = self.refused.or(begun.err());
            let (checkpoint, is_durable, records, ended) = (None, false, 0, None);
            let new = Writer { id, producer, checkpoint, is_durable, records, ended };
            self.writers.push(new);
            self.writers.len() - 1
        });
        if self.writers[position].ended.is_some() {
            // It timed out, and the receiver refuses the rest.
            return;
        }
        let records = self.records(now, id.task, batches);
        let writer = &mut self.writers[position];
        writer.checkpoint = checkpoint;
        writer.records += records.len() as u64;
        let sent = writer.producer.send(&mut self.topics, records, ms(now));
        self.sent(sent, position);
        self.read(now, None);
    }

    /// Tuples as records of the topic. Those without a key go to the partition of their task.
    fn records(
        &mut self,
        now: Instant,
        task: TaskId,
        batches: &[Arc<Data>],
    ) -> Vec<OutgoingRecord> {
        let index = usize::from(task.0 - self.sink.first_task.0) % self.read.len();
        let mut records = Vec::new();
        for data in batches {
            let from = self.topology.component_of(data.from).id;
            for (head, values) in data.batch.iter() {
                let known = self.known.as_mut();
                if known.is_some_and(|known| !known.insert((head.root, head.child))) {
                    continue;
                }
                let input = self.sink.input(from, head.stream);
                let key = input.into_iter().flat_map(|at| &self.sink.inputs[at].key);
                let key: Vec<Value> = key.map(|at| values[usize::from(*at)].clone()).collect();
                let partition = key.is_empty().then_some(index as u32);
                let key = (!key.is_empty()).then(|| topic::write(&key));
                let key = key.as_ref().map(String::as_bytes);
                let record = TopicRecord::new(ms(now), key, Some(topic::write(values).as_bytes()));
                records.push(OutgoingRecord { topic: NAME.into(), partition, record });
            }
        }
        records
    }

    /// Takes note of where a writer's records were stored, or why they were not.
    fn sent(&mut self, sent: TopicResult<Vec<TopicResult<SentRecord>>>, writer: usize) {
        for one in sent.unwrap_or_else(|error| vec![Err(error)]) {
            match one {
                Ok(one) => {
                    let written = &mut self.written[one.partition.partition as usize];
                    if written.last().is_none_or(|(_, last)| *last != writer) {
                        written.push((one.offset, writer));
                    }
                }
                Err(error) => self.refused = self.refused.or(Some(error)),
            }
        }
    }

    /// Commits or aborts transactions.
    fn end(&mut self, now: Instant, commits: bool, which: impl Fn(&Writer) -> bool) {
        for position in 0..self.writers.len() {
            let writer = &mut self.writers[position];
            if writer.ended.is_some() || !which(writer) {
                continue;
            }
            writer.ended = Some(now);
            let ended = match commits {
                true => writer.producer.commit(&mut self.topics),
                false => writer.producer.abort(&mut self.topics),
            };
            self.facts.aborted += if commits { 0 } else { writer.records };
            self.refused = self.refused.or(ended.err());
            self.topics.write_markers(ms(now));
            self.read(now, Some(position));
        }
    }

    /// Reads as far as a reader can come. What it can read since a transaction has ended, and is
    /// of another one, had to wait for it.
    fn read(&mut self, now: Instant, ended: Option<usize>) {
        for partition in 0..self.read.len() {
            let Ok(log) = self.topics.log(&at(partition)) else { continue };
            let (next, read) = &mut self.read[partition];
            while let Ok((records, after)) = log.fetch(*next, self.isolation, FETCH)
                && after > *next
            {
                *next = after;
                for stored in records {
                    let Some(left) = self.left.checked_sub(1) else { return };
                    self.left = left;
                    let text = stored.record.value.as_deref().unwrap_or_default();
                    let text = String::from_utf8_lossy(text).into_owned().into();
                    read.push(Record { arrival: now, text });
                    let written = &self.written[partition];
                    let by = written.partition_point(|(first, _)| *first <= stored.offset) - 1;
                    let writer = self.writers.get(written[by].1);
                    let wait = writer.and_then(|w| w.ended).map_or(Span::ZERO, |at| now.since(at));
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

    /// The run has ended. What is open times out.
    ///
    /// # Errors
    /// If the broker has refused a record.
    pub(crate) fn finish(mut self, now: Instant) -> TopicResult<(InputLog, TopicFacts)> {
        let end = now + self.timeout + Span::millis(2);
        self.topics.abort_expired_transactions(ms(end));
        let open = self.writers.iter().position(|writer| writer.ended.is_none());
        self.read(end, open);
        let read = self.read.into_iter().map(|(_, records)| records);
        self.refused.map_or(Ok((InputLog::new(read.collect()), self.facts)), Err)
    }
}
