//! Kafka as a named service, with a topic for each sink that writes to it.
//!
//! The requests of the sinks drive producers of the [model](super::model), which
//! decides about transactions and their timeouts. A record counts as visible when a consumer with
//! `read_committed` receives it. The topic of an idempotent sink is compacted, as with Flink's
//! `upsert-kafka`. A deletion is a record with its kind of change, where Flink writes a tombstone.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

use smol_str::{SmolStr, format_smolstr};
use stormglass_sim::node::{Event, Lane};
use stormglass_sim::settings::Settings;
use stormglass_sim::time::Span;

use super::bugs;
use super::model::broker::Topics;
use super::model::error::TopicResult;
use super::model::log::Isolation;
use super::model::producer::{OutgoingRecord, TopicProducer};
use super::model::record::{Marker, TopicPartition, TopicRecord};
use super::model::settings::{BrokerSettings, CleanupPolicy, ProducerSettings, TopicSettings};
use super::model::transactions::TransactionState;
use super::sink::{SinkReply, SinkRequest, TopicWriter, TransactionalId};
use crate::api::topology::{Component, ComponentKind, Delivery, Topology};
use crate::connector::durable::{DurableService, ExternalSystem, SystemContext};
use crate::connector::output::SinkRecord;
use crate::connector::sink::{SinkBatch, SinkProgress, SinkSetup, SinkWriter};
use crate::connector::{Connector, ServiceProcess, ServiceSetup};
use crate::message::Message;
use crate::model::codec::Decode;
use crate::model::ids::{Generation, TaskId};
use crate::observation::Observation;
use crate::planted::BugSwitches;
use crate::protocol::Cx;

/// Segment size. Kafka's `segment.bytes` is 1 GiB; simulations last seconds, not days.
const SEGMENT_BYTES: u64 = 4 << 10;
/// Milliseconds for which the broker remembers a producer without an open transaction.
const PRODUCER_EXPIRATION_MS: i64 = 10_000;

/// A Kafka broker to which sinks publish. Transactions time out after sink.transaction-timeout.
#[derive(Clone, Copy, Debug, Settings)]
pub struct KafkaSettings {
    /// Number of partitions of each topic. If absent, one for each task of the sink. Tasks that
    /// share a partition hold up each other's records until their transactions end.
    #[setting(default)]
    pub partitions: Option<u16>,
}

impl Connector for KafkaSettings {
    fn process(&self, setup: &ServiceSetup<'_>) -> Box<dyn ServiceProcess> {
        let timeout = setup.cluster.transaction_timeout;
        let tick = Span::nanos(timeout.as_nanos() / 20).clamp(Span::millis(10), Span::secs(1));
        // The broker's clock is behind by at most a tick when a transaction begins.
        let topics = SinkTopics::new(self, setup, (timeout + tick).as_millis() + 1);
        Box::new(SinkBroker { service: *DurableService::new(setup, topics), tick, clock: 0 })
    }

    fn check(&self, nodes: u16) -> Result<(), String> {
        match (nodes, self.partitions) {
            (_, Some(0)) => Err("a topic cannot have 0 partitions: write at least 1".into()),
            (1, _) => Ok(()),
            _ => Err(alloc::format!("it is a single broker, not {nodes}: remove `nodes`")),
        }
    }

    fn is_fenced(&self) -> bool {
        true
    }

    fn sink(&self, setup: &SinkSetup<'_>) -> Result<Box<dyn SinkWriter>, String> {
        let supported = [Delivery::Transactional, Delivery::Plain, Delivery::Idempotent];
        setup.writer(&supported, TopicWriter::default())
    }
}

/// The process, which logs its clock so that timeouts are the same when the log is applied again.
#[derive(Clone, Debug)]
struct SinkBroker {
    service: DurableService<SinkTopics>,
    /// Resolution of the logged clock.
    tick: Span,
    /// Last logged time in milliseconds.
    clock: i64,
}

impl ServiceProcess for SinkBroker {
    fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        let now = (cx.elapsed().nanos() / 1_000_000) as i64;
        let needs_clock = self.service.system().is_some_and(|system| match event {
            Event::Timer { .. } => system.transactions.values().any(|of| !of.has_expired),
            Event::Received { .. } => now - self.clock >= self.tick.as_millis(),
            _ => false,
        });
        if needs_clock {
            self.clock = now;
            self.service.submit(SinkRequest::Clock(now), None, cx);
        }
        if matches!(event, Event::Start | Event::Timer { .. }) {
            cx.set_timer(Lane(0), self.tick, 0);
        }
        self.service.on_event(event, cx);
    }

    fn rows(&self) -> Vec<Observation> {
        self.service.rows()
    }
}

/// A transaction that its sink has not ended.
#[derive(Clone, Debug)]
struct SinkTransaction {
    producer: TopicProducer,
    records: Vec<SinkRecord>,
    began_at: i64,
    is_flushed: bool,
    /// Whether the model has aborted the transaction after its timeout.
    has_expired: bool,
}

#[derive(Clone, Debug)]
struct SinkTopics {
    topology: Arc<Topology>,
    topics: Topics,
    /// Next offset of the consumer in each partition, by topic.
    positions: BTreeMap<SmolStr, Vec<u64>>,
    /// Producer of all records outside transactions.
    producer: TopicProducer,
    transactions: BTreeMap<TransactionalId, SinkTransaction>,
    /// Times in milliseconds.
    transaction_timeout: i64,
    now: i64,
}

fn name(TransactionalId { task, generation, checkpoint }: TransactionalId) -> SmolStr {
    format_smolstr!("{task}-{generation}-{checkpoint}")
}

/// Returns the settings of a producer without transactions. No record is too large for it.
fn producer_settings() -> ProducerSettings {
    ProducerSettings { max_request_bytes: u64::MAX, ..ProducerSettings::default() }
}

const fn is_upsert(sink: &Component) -> bool {
    matches!(sink.kind, ComponentKind::Sink(Delivery::Idempotent))
}

impl SinkTopics {
    fn new(settings: &KafkaSettings, setup: &ServiceSetup<'_>, transaction_timeout: i64) -> Self {
        let topology = Arc::clone(&setup.cluster.topology);
        let mut topics = Topics::new(BrokerSettings {
            producer_expiration: PRODUCER_EXPIRATION_MS,
            transactional_id_expiration: PRODUCER_EXPIRATION_MS,
            ..BrokerSettings::default()
        });
        let mut positions = BTreeMap::new();
        for sink in topology.sinks().filter(|sink| sink.service == Some(setup.service)) {
            let partitions = settings.partitions.map_or(sink.tasks().count(), usize::from);
            let topic = TopicSettings {
                cleanup: CleanupPolicy { compact: is_upsert(sink), delete: !is_upsert(sink) },
                segment_bytes: SEGMENT_BYTES,
                max_batch_bytes: u64::MAX,
                ..TopicSettings::default()
            };
            topics.create(&sink.name, partitions as u32, topic, 0).expect("names are unique");
            positions.insert(sink.name.clone(), vec![0; partitions]);
        }
        let (producer, transactions) = (TopicProducer::new(producer_settings()), BTreeMap::new());
        SinkTopics {
            topology,
            topics,
            positions,
            producer,
            transactions,
            transaction_timeout,
            now: 0,
        }
    }

    /// Sends a batch. Records without a key go to the partition of their task.
    fn produce(&mut self, batch: &SinkBatch) -> TopicResult {
        let (id, now) = (TransactionalId::of(batch), self.now);
        let sink = self.topology.component_of(id.task);
        let own = usize::from(id.task.0 - sink.first_task.0) % self.positions[&sink.name].len();
        let records: Vec<SinkRecord> = batch.records().collect();
        let outgoing = records.iter().map(|record| {
            let key = is_upsert(sink).then(|| record.id.key.to_le_bytes());
            OutgoingRecord {
                topic: sink.name.clone(),
                partition: key.is_none().then_some(own as u32),
                record: TopicRecord::new(
                    now,
                    key.as_ref().map(|of| &of[..]),
                    Some(&record.encode()),
                ),
            }
        });
        let outgoing = outgoing.collect();
        let producer = match batch.delivery.is_transactional() {
            false => &mut self.producer,
            true => {
                if !self.transactions.contains_key(&id) {
                    self.begin(id)?;
                }
                let transaction = self.transactions.get_mut(&id).expect("it has begun");
                assert!(!transaction.is_flushed, "a flushed transaction takes no records");
                transaction.records.extend(records);
                &mut transaction.producer
            }
        };
        producer.send(&mut self.topics, outgoing, now)?.into_iter().try_for_each(|of| of.map(drop))
    }

    fn begin(&mut self, id: TransactionalId) -> TopicResult {
        let mut producer = TopicProducer::new(ProducerSettings {
            transactional_id: name(id),
            transaction_timeout: self.transaction_timeout,
            ..producer_settings()
        });
        producer.init(&mut self.topics, self.now)?;
        producer.begin()?;
        let (records, began_at) = (Vec::new(), self.now);
        let new =
            SinkTransaction { producer, records, began_at, is_flushed: false, has_expired: false };
        self.transactions.insert(id, new);
        Ok(())
    }

    /// Ends the writes to a transaction. Returns false if it has timed out.
    fn flush(&mut self, id: TransactionalId, cx: &mut SystemContext) -> bool {
        let Some(open) = self.transactions.get_mut(&id).filter(|of| !of.has_expired) else {
            return false;
        };
        open.is_flushed = true;
        cx.stage(&open.records);
        true
    }

    /// Commits transactions, and returns those that the model refuses. They are remembered, because
    /// the reply may be lost. An unknown transaction was committed before.
    fn commit(&mut self, ids: &[TransactionalId]) -> Vec<(TransactionalId, u32, Span)> {
        let mut lost = Vec::new();
        for id in ids {
            let Some(transaction) = self.transactions.get_mut(id) else { continue };
            match transaction.producer.commit(&mut self.topics) {
                Ok(()) => drop(self.transactions.remove(id)),
                Err(_) => {
                    let age = Span::millis((self.now - transaction.began_at).unsigned_abs());
                    lost.push((*id, transaction.records.len() as u32, age));
                }
            }
        }
        lost
    }

    /// Aborts the open transactions of a task's older generations, as Flink does: a new producer
    /// takes over the transactional id.
    fn abort_older(&mut self, task: TaskId, than: Generation, cx: &mut SystemContext) {
        self.transactions.retain(|id, transaction| {
            let is_abandoned = id.task == task && id.generation < than && !transaction.has_expired;
            if is_abandoned {
                self.topics.init_producer(Some(&name(*id)), self.transaction_timeout, self.now);
                cx.abort(&transaction.records);
            }
            !is_abandoned
        });
    }

    /// Runs the broker's periodic tasks, and reports the transactions that have timed out.
    fn on_clock(&mut self, now: i64, cx: &mut SystemContext) {
        self.now = self.now.max(now);
        self.topics.abort_expired_transactions(self.now);
        for (id, open) in self.transactions.iter_mut().filter(|(_, of)| !of.has_expired) {
            let state = self.topics.transaction(&name(*id));
            if let Ok((TransactionState::Complete(Marker::Abort), _)) = state {
                open.has_expired = true;
                cx.observe(Observation::TransactionExpired {
                    task: id.task,
                    generation: id.generation,
                    checkpoint: open.is_flushed.then_some(id.checkpoint),
                    records: open.records.len() as u32,
                    age: Span::millis((self.now - open.began_at).unsigned_abs()),
                });
            }
        }
        self.topics.forget_expired(self.now);
        if self.sinks().any(is_upsert) {
            let bug = Some(bugs::NEWEST_RECORD_COMPACTED).filter(|bug| cx.bug(*bug));
            self.topics.planted = BugSwitches::new(bug);
            self.topics.compact(self.now);
        }
    }

    fn sinks(&self) -> impl Iterator<Item = &Component> {
        self.topology.sinks().filter(|sink| self.positions.contains_key(&sink.name))
    }

    /// Reports the records that have become readable, each task's in the order of its writes.
    fn publish(&mut self, cx: &mut SystemContext) {
        self.topics.write_markers(self.now);
        let mut records = Vec::new();
        for (topic, positions) in &mut self.positions {
            read(&self.topics, topic, positions, &mut records);
        }
        if !records.is_empty() {
            records.sort_by_key(|SinkRecord { id, .. }| (id.task, id.generation, id.sequence));
            cx.publish(&records);
        }
    }
}

/// Reads all partitions of a topic from `positions` to their last stable offsets.
fn read(topics: &Topics, topic: &SmolStr, positions: &mut [u64], into: &mut Vec<SinkRecord>) {
    for (partition, position) in (0..).zip(positions) {
        let log = topics.log(&TopicPartition { topic: topic.clone(), partition });
        let log = log.expect("no topic is deleted");
        while let Ok((records, next)) = log.fetch(*position, Isolation::ReadCommitted, u64::MAX)
            && next > *position
        {
            *position = next;
            let values = records.iter().filter_map(|stored| stored.record.value.as_deref());
            into.extend(values.map(|value| SinkRecord::decode(value).expect("a sink wrote it")));
        }
    }
}

impl ExternalSystem for SinkTopics {
    type Request = SinkRequest;
    type Reply = SinkReply;

    fn apply(&mut self, request: SinkRequest, cx: &mut SystemContext) -> Option<SinkReply> {
        let reply = |progress, lost| Some(SinkReply { progress, lost });
        let reply = match request {
            SinkRequest::Produce(batch) => {
                let accepted = SinkProgress::Accepted(batch.len() as u32);
                reply(self.produce(&batch).ok().map(|()| accepted), Vec::new())
            }
            SinkRequest::Flush(checkpoint, id) => {
                let is_durable = id.is_none_or(|id| self.flush(id, cx));
                reply(is_durable.then_some(SinkProgress::Flushed(checkpoint)), Vec::new())
            }
            SinkRequest::Commit(checkpoint, ids) => {
                reply(Some(SinkProgress::Committed(checkpoint)), self.commit(&ids))
            }
            SinkRequest::Recover(task, generation, ids) => {
                let lost = self.commit(&ids);
                self.abort_older(task, generation, cx);
                reply(Some(SinkProgress::Opened), lost)
            }
            SinkRequest::Clock(now) => {
                self.on_clock(now, cx);
                None
            }
        };
        self.publish(cx);
        reply
    }

    /// Reads each topic from its beginning. A record of a compacted topic replaces that of its key.
    fn rows(&self) -> Option<Vec<SinkRecord>> {
        let mut rows = Vec::new();
        for sink in self.sinks() {
            let (mut positions, mut records) = (vec![0; self.positions[&sink.name].len()], vec![]);
            read(&self.topics, &sink.name, &mut positions, &mut records);
            if is_upsert(sink) {
                let latest: BTreeMap<_, _> =
                    records.into_iter().map(|of| (of.id.key, of)).collect();
                records = latest.into_values().collect();
            }
            rows.extend(records);
        }
        Some(rows)
    }
}
