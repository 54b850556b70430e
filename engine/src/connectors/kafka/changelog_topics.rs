//! Topics between tasks, for changelog-based recovery: each task's inbox, its inbox offset and the
//! changelog of its state.
//!
//! A task's transaction updates all three atomically and appends its output to the inboxes of other
//! tasks (Kafka Streams with `exactly_once_v2`). Transactions are numbered, so duplicates are
//! detected. A batch stays in the inbox until its reader has committed the result.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::{ConnId, Lane};
use stormglass_sim::sorted::SortedMap;

use crate::connectors::kafka::bugs;
use crate::connectors::receiver::log::Frame;
use crate::message::topics::{
    InboxOffset, RetainedTaskState, STATE_CHUNK_SIZE, TaskIncarnation, TaskTransaction, TopicRead,
    TopicState,
};
use crate::message::{Data, Message};
use crate::model::ids::{Generation, TaskId};
use crate::model::sink_output::SinkOutput;
use crate::observation::Observation;
use crate::observation::acking::AckingEvent;
use crate::protocol::Cx;
use crate::services::replies::Replies;
use crate::state::changelog::Changelog;

/// Maximum number of uncommitted inbox batches sent to a task.
const WINDOW: usize = 256;
/// Number of transactions retained for replicas of a task that are behind.
const RECENT_TRANSACTIONS: usize = 1_024;

/// The topics of all tasks.
#[derive(Clone, Debug, Default)]
pub(crate) struct Topics {
    tasks: SortedMap<TaskId, TaskTopics>,
    /// Total number of batches in all inboxes.
    backlog: usize,
    /// Tasks whose subscribers may need an update.
    changed_tasks: Vec<TaskId>,
}

/// Inbox, changelog and subscribers of one task.
#[derive(Clone, Debug, Default)]
struct TaskTopics {
    /// Number of transactions accepted, including those that are not durable yet.
    accepted: u64,
    durable: u64,
    /// Incarnation that made the last transaction.
    incarnation: TaskIncarnation,
    /// Inbox offset of the last durable transaction.
    consumed: InboxOffset,
    changelog: Changelog,
    /// Batches after `consumed`.
    inbox: VecDeque<Arc<Data>>,
    /// Whether a subscriber may hold an older state, as a replica or from its local disk. If so,
    /// `recent` retains the latest transactions.
    keeps_recent: bool,
    recent: VecDeque<Arc<TaskTransaction>>,
    /// Subscribed replicas of the task.
    subscribers: Vec<Subscriber>,
}

/// A replica of a task that reads the task's topics.
#[derive(Clone, Debug)]
pub(crate) struct Subscriber {
    conn: ConnId,
    generation: Generation,
    /// Thread of the task.
    lane: Lane,
    retained: Option<RetainedTaskState>,
    standby: bool,
    /// Whether the subscriber also stores the state on its local disk.
    local: bool,
    /// Progress of a state transfer: number of full chunks left to send, and number in flight.
    chunks: Option<(u64, u64)>,
}

/// Maximum number of state chunks in flight.
const MAX_CHUNKS_IN_FLIGHT: u64 = 2;

impl Subscriber {
    pub(crate) fn new(
        conn: ConnId,
        (generation, lane): (Generation, Lane),
        retained: Option<RetainedTaskState>,
        (standby, local): (bool, bool),
    ) -> Self {
        Subscriber { conn, generation, lane, retained, standby, local, chunks: None }
    }
}

impl Topics {
    /// Accepts a transaction. Returns false if it is a duplicate, or another replica's came first.
    pub(crate) fn accept(&mut self, transaction: &TaskTransaction, cx: &mut Cx) -> bool {
        let topics = self.tasks.entry(transaction.task).or_default();
        let TaskTransaction { number, incarnation: life, .. } = *transaction;
        let follows = life.can_continue(number, topics.incarnation);
        let is_next = number == topics.accepted && (follows || cx.bug(bugs::COPY_COUNTS_TOO));
        if is_next {
            (topics.accepted, topics.incarnation) = (number + 1, life);
        }
        is_next
    }

    /// Applies a durable transaction. `from` is its connection, or `None` during recovery.
    pub(crate) fn apply(&mut self, transaction: &Arc<TaskTransaction>, from: Option<ConnId>) {
        let topics = self.tasks.entry(transaction.task).or_default();
        let consumed = (transaction.inbox_offset.batches - topics.consumed.batches) as usize;
        topics.inbox.drain(..consumed);
        topics.changelog.add(&transaction.changes, transaction.key_weight);
        topics.consumed = transaction.inbox_offset;
        topics.durable = transaction.number + 1;
        if topics.accepted < topics.durable {
            // The transaction is being replayed from the log.
            (topics.accepted, topics.incarnation) = (topics.durable, transaction.incarnation);
        }
        if topics.keeps_recent {
            topics.recent.push_back(transaction.clone());
            if topics.recent.len() > RECENT_TRANSACTIONS {
                topics.recent.pop_front();
            }
        }
        if !transaction.changes.positions.is_empty() {
            // Other replicas of a source have read different records.
            let others = topics.subscribers.iter_mut().filter(|reader| Some(reader.conn) != from);
            others.for_each(|reader| reader.retained = None);
        }
        self.changed_tasks.push(transaction.task);
        for data in &transaction.emitted {
            self.tasks.entry(data.to).or_default().inbox.push_back(data.clone());
            self.changed_tasks.push(data.to);
        }
        self.backlog = self.backlog + transaction.emitted.len() - consumed;
    }

    /// Reports a durable transaction and the records that it publishes.
    pub(crate) fn report_committed(&self, transaction: &TaskTransaction, cx: &mut Cx) {
        let TaskTransaction { task, component, number, inbox_offset: come, .. } = *transaction;
        let (tuples, waiting) = (come.tuples, self.backlog as u32);
        cx.observe(Observation::Acking(AckingEvent::Committed { task, number, tuples, waiting }));
        for &next in &transaction.changes.positions {
            cx.observe(Observation::Acking(AckingEvent::Kept { component, next }));
        }
        for &SinkOutput { root, child, fingerprint: print } in &transaction.records.outputs {
            let generation = Generation(0);
            cx.observe(Observation::Appended { task, generation, root, child, print });
        }
    }

    /// Subscribes a replica of a task. Its retained state is ignored if another incarnation has
    /// committed since.
    pub(crate) fn subscribe(&mut self, task: TaskId, mut subscriber: Subscriber) {
        let topics = self.tasks.entry(task).or_default();
        let is_newest = |held: &RetainedTaskState| {
            held.incarnation.can_continue(topics.durable, topics.incarnation)
        };
        subscriber.retained = subscriber.retained.filter(is_newest);
        let should_keep = |old: &Subscriber| {
            old.generation == subscriber.generation && old.conn != subscriber.conn
        };
        topics.subscribers.retain(should_keep);
        topics.keeps_recent |= subscriber.local || !topics.subscribers.is_empty();
        topics.subscribers.push(subscriber);
        self.changed_tasks.push(task);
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

    /// Sends updates to the subscribers of all changed tasks.
    pub(crate) fn send_updates(&mut self, replies: &mut Replies, cx: &mut Cx) {
        let mut changed = core::mem::take(&mut self.changed_tasks);
        changed.sort_unstable();
        changed.dedup();
        for task in changed {
            let Some(topics) = self.tasks.get_mut(&task) else { continue };
            for at in 0..topics.subscribers.len() {
                while let Some(read) = topics.next_update(at, task) {
                    let more = read.chunk_size > 0 && read.state.is_none();
                    replies.write(topics.subscribers[at].conn, Message::Topic(Arc::new(read)), cx);
                    if !more {
                        break;
                    }
                }
            }
        }
    }

    /// Returns the frames that represent the topics in a compacted log.
    pub(crate) fn frames(&mut self) -> Vec<Frame> {
        let frame = |(task, topics): (&TaskId, &mut TaskTopics)| Frame::Topics {
            task: *task,
            transactions: topics.durable,
            incarnation: topics.incarnation,
            state: Arc::new(TopicState {
                inbox_offset: topics.consumed,
                snapshot: topics.changelog.compacted().clone(),
            }),
            bytes_per_key: topics.changelog.key_weight,
            inbox: topics.inbox.iter().cloned().collect(),
        };
        self.tasks.iter_mut().map(frame).collect()
    }

    /// Restores a task's topics from a compacted log.
    pub(crate) fn restore(
        &mut self,
        (task, transactions, incarnation): (TaskId, u64, TaskIncarnation),
        (state, bytes_per_key): (&TopicState, Option<u64>),
        inbox: Vec<Arc<Data>>,
    ) {
        self.backlog += inbox.len();
        let changelog = Changelog::new(state.snapshot.clone(), bytes_per_key);
        let (accepted, durable, consumed) = (transactions, transactions, state.inbox_offset);
        let inbox = inbox.into();
        let topics = TaskTopics {
            accepted,
            durable,
            incarnation,
            consumed,
            changelog,
            inbox,
            ..TaskTopics::default()
        };
        self.tasks.insert(task, topics);
    }
}

impl TaskTopics {
    /// Returns a subscriber's next update: its state or missed transactions, and further inbox
    /// batches. Returns `None` while state chunks must be acknowledged first.
    fn next_update(&mut self, at: usize, task: TaskId) -> Option<TopicRead> {
        let oldest = self.recent.front().map_or(self.durable, |first| first.number);
        let reader = &mut self.subscribers[at];
        let mut read = TopicRead {
            task,
            generation: reader.generation,
            lane: reader.lane,
            durable: self.durable,
            chunk_size: 0,
            state: None,
            missed: Vec::new(),
            first_batch: self.consumed.batches,
            batches: Vec::new(),
        };
        let can_catch_up = |held: &RetainedTaskState| held.transactions >= oldest.min(self.durable);
        if let Some(held) = reader.retained.filter(can_catch_up) {
            let known = held.transactions.saturating_sub(oldest).min(self.recent.len() as u64);
            read.missed.extend(self.recent.range(known as usize..).cloned());
            if read.missed.is_empty() {
                read.first_batch = held.next_batch.max(read.first_batch);
            }
        } else {
            let snapshot = self.changelog.compacted();
            let size = snapshot.state_size();
            let (left, in_flight) = reader.chunks.get_or_insert((size / STATE_CHUNK_SIZE, 0));
            if *in_flight == MAX_CHUNKS_IN_FLIGHT || *left == 0 && *in_flight > 0 {
                return None;
            }
            if *left > 0 {
                (*left, *in_flight, read.chunk_size) =
                    (*left - 1, *in_flight + 1, STATE_CHUNK_SIZE);
                return Some(read);
            }
            (reader.chunks, read.chunk_size) = (None, size % STATE_CHUNK_SIZE);
            let snapshot = snapshot.clone();
            read.state = Some(Arc::new(TopicState { inbox_offset: self.consumed, snapshot }));
        }
        if !reader.standby {
            let sent = (read.first_batch - self.consumed.batches) as usize;
            read.batches.extend(self.inbox.iter().take(WINDOW).skip(sent).cloned());
        }
        // An active task's state includes its transactions before they are durable, so it misses
        // none.
        let transactions = if reader.standby { self.durable } else { u64::MAX };
        let next = read.first_batch + read.batches.len() as u64;
        reader.retained = Some(RetainedTaskState {
            incarnation: TaskIncarnation::default(),
            transactions,
            next_batch: next,
        });
        Some(read)
    }
}
