//! Topics between tasks, for changelog-based recovery: each task's inbox, its inbox offset and the
//! changelog of its state.
//!
//! A task's transaction updates all three atomically and appends its output to the inboxes of other
//! tasks (Kafka Streams with `exactly_once_v2`). Transactions are numbered, so duplicates are
//! detected. Consumed batches are deleted, as Kafka Streams purges its repartition topics.
//!
//! A record of an inbox is a batch of tuples, and one of a changelog topic is a transaction. Older
//! transactions are merged into a [`Changelog`], which represents the compacted part of the topic.
//!
//! A task's *inbox* is the topic of tuples that upstream tasks have sent to it. *The model* is
//! `Topics`, a model of Kafka without I/O.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

use smol_str::format_smolstr;
use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::{Generation, TaskId};
use stormglass_cluster::cluster::Cluster;
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::service::ClientId;
use stormglass_cluster::message::topics::{
    InboxOffset, RetainedTaskState, STATE_CHUNK_SIZE, TaskIncarnation, TaskTransaction, TopicRead,
    TopicState,
};
use stormglass_cluster::message::{Data, Message};
use stormglass_cluster::model::changelog::Changelog;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::acking::AckingEvent;
use stormglass_cluster::services::replies::Replies;
use stormglass_sim::node::{ConnId, Lane};
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Span;

use super::entry::{Reporter, shared};
use crate::kafka::bugs;
use crate::kafka::model::broker::Topics;
use crate::kafka::model::error::TopicResult;
use crate::kafka::model::membership::GroupMember;
use crate::kafka::model::producer::TopicProducer;
use crate::kafka::model::record::{RecordSet, StoredBatch, TopicPartition, TopicRecord};
use crate::kafka::model::settings::{ProducerSettings, TopicSettings};

/// Maximum number of uncommitted inbox batches sent to a task.
const WINDOW: usize = 256;
/// Number of transactions retained for replicas of a task that are behind.
const RECENT_TRANSACTIONS: u64 = 1_024;
/// Segment size. Kafka's `segment.bytes` is 1 GiB; simulations last seconds, not days.
const SEGMENT_BYTES: u64 = 16 << 10;
/// Milliseconds after which a task's producer registers again, before the model forgets it.
const PRODUCER_IDLE_MS: i64 = super::CLEANUP_INTERVAL_MS;

#[derive(Clone, Debug, Default)]
pub(crate) struct ChangelogTopics {
    tasks: SortedMap<TaskId, TaskTopics>,
    /// Tasks whose subscribers may need an update.
    changed_tasks: Vec<TaskId>,
}

#[derive(Clone, Debug, Default)]
struct TaskTopics {
    inbox: TopicPartition,
    changelog_topic: TopicPartition,
    /// The task's producer, and the time of its last transaction.
    producer: Option<(TopicProducer, i64)>,
    /// Number of transactions.
    durable: u64,
    /// Incarnation that made the last transaction.
    incarnation: TaskIncarnation,
    /// Inbox offset of the last transaction.
    consumed: InboxOffset,
    changelog: Changelog,
    /// Whether a subscriber may hold an older state, as a replica or from its local disk. If so,
    /// the changelog topic retains the latest transactions.
    keeps_recent: bool,
    /// Number of the first transaction in the changelog topic.
    oldest: u64,
    subscribers: Vec<Subscriber>,
}

/// The topics of a task in a snapshot.
#[derive(Clone, Debug, Encode, Decode)]
pub(super) struct SavedTaskTopics {
    task: TaskId,
    transactions: u64,
    incarnation: TaskIncarnation,
    state: TopicState,
    /// Simulated bytes per key in a restore; `None` for the real size.
    bytes_per_key: Option<u64>,
    /// Batches that the task has not consumed yet.
    inbox: Vec<Arc<Data>>,
}

/// A replica of a task that reads the task's topics.
#[derive(Clone, Debug)]
struct Subscriber {
    conn: ConnId,
    client: ClientId,
    retained: Option<RetainedTaskState>,
    standby: bool,
    /// Progress of a state transfer: bytes left to send in chunks, and chunks in flight.
    chunks: Option<(u64, u64)>,
}

const MAX_CHUNKS_IN_FLIGHT: u64 = 2;

impl RecordSet for Data {
    fn record(&self, _: u64) -> TopicRecord {
        TopicRecord::new(0, None, Some(&self.encode()))
    }
    fn size(&self, _: Range<u64>) -> u64 {
        self.batch.size()
    }
}

impl RecordSet for TaskTransaction {
    fn record(&self, _: u64) -> TopicRecord {
        TopicRecord::new(0, None, Some(self.changes.encode().bytes()))
    }
    fn size(&self, _: Range<u64>) -> u64 {
        self.changed_bytes
    }
}

/// Returns the committed batches of a partition that are not deleted, without markers.
fn batches<'a>(
    topics: &'a Topics,
    partition: &TopicPartition,
) -> impl Iterator<Item = &'a StoredBatch> + use<'a> {
    let log = topics.log(partition).ok().into_iter();
    log.flat_map(|log| log.committed_batches())
}

/// Deletes the first `count` batches of a partition. Returns the offset after them, if any.
fn purge(topics: &mut Topics, partition: &TopicPartition, count: u64) -> Option<u64> {
    let end = batches(topics, partition).nth(count.checked_sub(1)? as usize)?.last_offset + 1;
    topics.delete_records(partition, Some(end)).ok()
}

/// Creates the topic of a partition, unless it exists.
fn create(topics: &mut Topics, partition: &TopicPartition, now: i64) {
    if topics.topic(&partition.topic).is_err() {
        let (retention, segment_bytes, max_batch_bytes) = (-1, SEGMENT_BYTES, u64::MAX);
        let settings =
            TopicSettings { retention, segment_bytes, max_batch_bytes, ..TopicSettings::default() };
        topics.create(&partition.topic, 1, settings, now).expect("it does not exist");
    }
}

impl ChangelogTopics {
    fn of(&mut self, task: TaskId) -> &mut TaskTopics {
        self.tasks.entry(task).or_insert_with(|| TaskTopics::new(task))
    }

    /// Whether the inbox of a task has batches that it has not consumed.
    pub(crate) fn has_batches_for(&self, task: TaskId, model: &Topics) -> bool {
        self.tasks.get(&task).is_some_and(|topics| batches(model, &topics.inbox).next().is_some())
    }

    /// Whether a transaction is neither a duplicate nor behind that of another replica.
    pub(super) fn is_next(&mut self, transaction: &TaskTransaction, cx: &mut Cx) -> bool {
        let TaskTransaction { task, number, incarnation, .. } = *transaction;
        let task_topics = self.of(task);
        let follows = incarnation.can_continue(number, task_topics.incarnation);
        number == task_topics.durable && (follows || cx.bug(bugs::COPY_COUNTS_TOO))
    }

    /// Writes a transaction to the model: its batches, its changes, its records to the `output`
    /// partition, and the offset of the input that it has consumed.
    fn produce(
        &mut self,
        transaction: &Arc<TaskTransaction>,
        local: &[Arc<Data>],
        output: Option<TopicPartition>,
        model: &mut Topics,
        now: i64,
    ) -> TopicResult {
        let task_topics = self.of(transaction.task);
        let id = task_topics.inbox.topic.clone();
        let mut producer = match task_topics.producer.take() {
            Some((producer, used_at)) if now - used_at < PRODUCER_IDLE_MS => producer,
            _ => {
                let transactional_id = id.clone();
                let mut new =
                    TopicProducer::new(ProducerSettings { transactional_id, ..Default::default() });
                new.init(model, now).map(|()| new)?
            }
        };
        producer.begin()?;
        create(model, &task_topics.changelog_topic, now);
        producer.send_shared(
            model,
            &task_topics.changelog_topic,
            shared(transaction, 1, now),
            now,
        )?;
        // Delete the newly consumed batches from the inbox, and commit the offset after them.
        let consumed = transaction.inbox_offset.batches - task_topics.consumed.batches;
        if let Some(offset) = purge(model, &task_topics.inbox, consumed) {
            let group = GroupMember { group: id, ..GroupMember::default() };
            producer.send_offset(model, &group, &task_topics.inbox, offset, now)?;
        }
        for data in local {
            let inbox = &self.of(data.to).inbox;
            create(model, inbox, now);
            producer.send_shared(model, inbox, shared(data, 1, now), now)?;
        }
        if let Some(partition) = output {
            let records = Arc::new(transaction.records.clone());
            let records = shared(&records, records.outputs.len(), now);
            producer.send_shared(model, &partition, records, now)?;
        }
        producer.commit(model)?;
        model.write_markers(now);
        self.of(transaction.task).producer = Some((producer, now));
        Ok(())
    }

    /// Commits a task's next transaction. `from` is its connection, if that is known.
    /// `local` has its batches for the inboxes in this log.
    pub(super) fn commit(
        &mut self,
        transaction: &Arc<TaskTransaction>,
        from: Option<ConnId>,
        local: &[Arc<Data>],
        output: Option<TopicPartition>,
        model: &mut Topics,
        now: i64,
    ) {
        self.produce(transaction, local, output, model, now)
            .expect("nothing fences a task's producer");
        let topics = self.of(transaction.task);
        topics.changelog.add(&transaction.changes, transaction.key_weight);
        topics.consumed = transaction.inbox_offset;
        (topics.durable, topics.incarnation) = (transaction.number + 1, transaction.incarnation);
        let retained = if topics.keeps_recent { RECENT_TRANSACTIONS } else { 0 };
        let surplus = (topics.durable - topics.oldest).saturating_sub(retained);
        purge(model, &topics.changelog_topic, surplus);
        topics.oldest += surplus;
        if !transaction.changes.positions.is_empty() {
            // Other replicas of a source have read different records.
            let others = topics.subscribers.iter_mut().filter(|reader| Some(reader.conn) != from);
            others.for_each(|reader| reader.retained = None);
        }
        self.changed_tasks.push(transaction.task);
        self.changed_tasks.extend(local.iter().map(|data| data.to));
    }

    /// Appends a batch that another log has committed.
    pub(super) fn receive(&mut self, data: &Arc<Data>, model: &mut Topics, now: i64) {
        let inbox = &self.of(data.to).inbox;
        create(model, inbox, now);
        let settings = ProducerSettings { idempotent: false, ..ProducerSettings::default() };
        let sent =
            TopicProducer::new(settings).send_shared(model, inbox, shared(data, 1, now), now);
        sent.expect("nothing fences it");
        self.changed_tasks.push(data.to);
    }

    /// Reports a durable transaction and the records that it publishes.
    pub(super) fn report_committed(transaction: &TaskTransaction, cx: &mut Reporter) {
        let TaskTransaction { task, component, number, inbox_offset, .. } = *transaction;
        let (InboxOffset { tuples, batches }, emitted) =
            (inbox_offset, transaction.emitted.len() as u32);
        let committed = AckingEvent::Committed { task, number, tuples, batches, emitted };
        cx.observe(Observation::Acking(committed));
        for &next in &transaction.changes.positions {
            cx.observe(Observation::Acking(AckingEvent::Kept { component, next }));
        }
        cx.appended(task, Generation(0), &transaction.records.outputs);
    }

    /// Subscribes a replica of a task. Its retained state is ignored if another incarnation has
    /// committed since.
    pub(crate) fn subscribe(
        &mut self,
        conn: ConnId,
        client: ClientId,
        retained: Option<RetainedTaskState>,
        standby: bool,
        local: bool,
    ) {
        let topics = self.of(client.task);
        let is_newest = |held: &RetainedTaskState| {
            held.incarnation.can_continue(topics.durable, topics.incarnation)
        };
        let retained = retained.filter(is_newest);
        topics
            .subscribers
            .retain(|old| old.client.generation == client.generation && old.conn != conn);
        topics.keeps_recent |= local || !topics.subscribers.is_empty();
        topics.subscribers.push(Subscriber { conn, client, retained, standby, chunks: None });
        self.changed_tasks.push(client.task);
    }

    /// Records that a subscriber has received a chunk of its state.
    pub(crate) fn on_chunk_acked(&mut self, task: TaskId, conn: ConnId) {
        let readers = self.tasks.get_mut(&task).map(|topics| topics.subscribers.iter_mut());
        let reader = readers.into_iter().flatten().find(|reader| reader.conn == conn);
        if let Some((_, in_flight)) = reader.and_then(|reader| reader.chunks.as_mut()) {
            *in_flight -= 1;
        }
        self.changed_tasks.push(task);
    }

    /// Sends each subscriber of a changed task its state, missed transactions or new inbox batches.
    pub(super) fn send_updates(
        &mut self,
        model: &Topics,
        cluster: &Cluster,
        replies: &mut Replies,
        cx: &mut Cx,
    ) {
        let mut changed = core::mem::take(&mut self.changed_tasks);
        changed.sort_unstable();
        changed.dedup();
        for task in changed {
            let Some(topics) = self.tasks.get_mut(&task) else { continue };
            for subscriber in 0..topics.subscribers.len() {
                while let Some(read) = topics.next_update(subscriber, model, cluster) {
                    let has_more_chunks = read.chunk_size > 0 && read.state.is_none();
                    let read_rate = cluster.control.replacement.changelog_read_rate;
                    if has_more_chunks && let Some(rate) = read_rate {
                        cx.sleep(Lane(0), Span::secs(1).scale(read.chunk_size, rate));
                    }
                    let Subscriber { conn, client, .. } = topics.subscribers[subscriber];
                    let packet_size = cluster.store.packet.0;
                    for packet in read.missed.iter().flat_map(|missed| missed.packets(packet_size))
                    {
                        replies.write(conn, Message::service(client, packet), cx);
                    }
                    replies.write(conn, Message::service(client, read), cx);
                    if !has_more_chunks {
                        break;
                    }
                }
            }
        }
    }

    pub(super) fn save(&mut self, model: &Topics) -> Vec<SavedTaskTopics> {
        for topics in self.tasks.values() {
            let retained = batches(model, &topics.changelog_topic).count() as u64;
            assert_eq!(topics.oldest + retained, topics.durable, "older transactions are purged");
        }
        let save = |(task, topics): (&TaskId, &mut TaskTopics)| SavedTaskTopics {
            task: *task,
            transactions: topics.durable,
            incarnation: topics.incarnation,
            state: TopicState {
                inbox_offset: topics.consumed,
                snapshot: topics.changelog.compacted().clone(),
            },
            bytes_per_key: topics.changelog.key_weight,
            inbox: batches(model, &topics.inbox).filter_map(StoredBatch::clone_shared).collect(),
        };
        self.tasks.iter_mut().map(save).collect()
    }

    pub(super) fn restore(&mut self, saved: &[SavedTaskTopics], model: &mut Topics, now: i64) {
        let mut producer = TopicProducer::new(ProducerSettings::default());
        for SavedTaskTopics { task, transactions, incarnation, state, bytes_per_key, inbox } in
            saved
        {
            let topics = self.of(*task);
            topics.changelog = Changelog::new(state.snapshot.clone(), *bytes_per_key);
            (topics.durable, topics.oldest) = (*transactions, *transactions);
            (topics.incarnation, topics.consumed) = (*incarnation, state.inbox_offset);
            create(model, &topics.inbox, now);
            for data in inbox {
                let sent = producer.send_shared(model, &topics.inbox, shared(data, 1, now), now);
                sent.expect("nothing fences it");
            }
        }
    }
}

impl TaskTopics {
    fn new(task: TaskId) -> Self {
        // Component names contain no colon, so these names cannot collide with sink topics.
        let topic =
            |kind| TopicPartition { topic: format_smolstr!("{}:{kind}", task.0), partition: 0 };
        TaskTopics {
            inbox: topic("inbox"),
            changelog_topic: topic("changelog"),
            ..TaskTopics::default()
        }
    }

    /// Returns a subscriber's next update: its state or missed transactions, and further inbox
    /// batches. Returns `None` while state chunks must be acknowledged first.
    fn next_update(
        &mut self,
        subscriber: usize,
        model: &Topics,
        cluster: &Cluster,
    ) -> Option<TopicRead> {
        let (oldest, reader) = (self.oldest, &mut self.subscribers[subscriber]);
        let mut read = TopicRead {
            durable: self.durable,
            first_batch: self.consumed.batches,
            ..TopicRead::default()
        };
        let can_catch_up = |held: &RetainedTaskState| held.transactions >= oldest;
        // A subscriber with recent state gets only the transactions that it has missed. Any other
        // gets the whole state, in chunks.
        if let Some(held) = reader.retained.filter(can_catch_up) {
            if held.transactions < self.durable {
                let recent = batches(model, &self.changelog_topic);
                let missed = recent.skip((held.transactions - oldest) as usize);
                read.missed.extend(missed.filter_map(StoredBatch::clone_shared));
            }
            if read.missed.is_empty() {
                read.first_batch = held.next_batch.max(read.first_batch);
            }
        } else {
            let snapshot = self.changelog.compacted();
            let size = snapshot.state_size();
            // A task becomes ready when it receives the last message, so everything that it must
            // load is sent before that.
            let is_loaded =
                cluster.control.replacement.restore_rate.is_some() && snapshot.positions.is_empty();
            let last_size = if is_loaded { 0 } else { size % STATE_CHUNK_SIZE };
            let (bytes_left, in_flight) = reader.chunks.get_or_insert((size - last_size, 0));
            if *in_flight == MAX_CHUNKS_IN_FLIGHT || *bytes_left == 0 && *in_flight > 0 {
                return None;
            }
            if *bytes_left > 0 {
                read.chunk_size = STATE_CHUNK_SIZE.max(cluster.store.packet.0).min(*bytes_left);
                (*bytes_left, *in_flight) = (*bytes_left - read.chunk_size, *in_flight + 1);
                return Some(read);
            }
            (reader.chunks, read.chunk_size) = (None, last_size);
            let snapshot = snapshot.clone();
            read.state = Some(Arc::new(TopicState { inbox_offset: self.consumed, snapshot }));
        }
        if !reader.standby {
            let sent = (read.first_batch - self.consumed.batches) as usize;
            let unsent = batches(model, &self.inbox).take(WINDOW).skip(sent);
            read.batches.extend(unsent.filter_map(StoredBatch::clone_shared));
        }
        // An active task's state includes its transactions before they are durable, so it misses
        // none.
        let transactions = if reader.standby { self.durable } else { u64::MAX };
        let next_batch = read.first_batch + read.batches.len() as u64;
        let incarnation = TaskIncarnation::default();
        reader.retained = Some(RetainedTaskState { incarnation, transactions, next_batch });
        Some(read)
    }
}
