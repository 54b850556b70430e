//! The topics between tasks, for jobs that recover from changelogs: of each task its inbox, the
//! changelog of its state, and how far it has come.
//!
//! A task's transaction moves all three at once, and what it emits is in the inboxes of others from
//! then on (Kafka Streams with `exactly_once_v2`, SEMANTICS 1.8). Transactions are numbered, so
//! that one that comes again is known. A batch stays until its reader has committed what came of
//! it.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::{ConnId, Lane};
use stormglass_sim::sorted::SortedMap;

use crate::connectors::receiver::log::{Frame, Output};
use crate::message::topics::{Come, Held, PIECE, TaskLife, TaskTransaction, TopicRead, TopicState};
use crate::message::{Data, Message};
use crate::model::ids::{Generation, TaskId};
use crate::observation::Observation;
use crate::observation::acking::Acking;
use crate::planted::PlantedBug;
use crate::protocol::Cx;
use crate::services::replies::Replies;
use crate::state::changelog::Changelog;

/// So many batches are sent to a task before it has committed what came of them.
const WINDOW: usize = 256;
/// So many transactions are kept for copies of a task that have missed some.
const RECENT: usize = 1_024;

/// The topics of all tasks.
#[derive(Clone, Debug, Default)]
pub(crate) struct Topics {
    tasks: SortedMap<TaskId, TaskTopics>,
    /// Batches in all inboxes.
    waiting: usize,
    /// Tasks that something has to be told.
    news: Vec<TaskId>,
}

/// Those of one task.
#[derive(Clone, Debug, Default)]
struct TaskTopics {
    /// Number of its transactions that came, and of those that are durable.
    taken: u64,
    durable: u64,
    /// The life that made the last one.
    life: TaskLife,
    /// How far it has come with its inbox, and its state then.
    come: Come,
    changelog: Changelog,
    /// The batches behind that.
    inbox: VecDeque<Arc<Data>>,
    /// Whether a reader can have an older state: it is a copy, or has it from its machine's disk.
    /// The last transactions since that was so.
    has_copies: bool,
    recent: VecDeque<Arc<TaskTransaction>>,
    /// The task, or its copies.
    readers: Vec<Reader>,
}

/// A task that reads.
#[derive(Clone, Debug)]
pub(crate) struct Reader {
    conn: ConnId,
    generation: Generation,
    /// The thread of the task.
    lane: Lane,
    held: Option<Held>,
    standby: bool,
    /// Its machine's disk has the state, too.
    local: bool,
    /// Pieces of its state that are still to come before the last one, and those on their way.
    pieces: Option<(u64, u64)>,
}

/// So many pieces of a state are on their way at once.
const PIECES: u64 = 2;

impl Reader {
    pub(crate) fn new(
        conn: ConnId,
        (generation, lane): (Generation, Lane),
        held: Option<Held>,
        (standby, local): (bool, bool),
    ) -> Self {
        Reader { conn, generation, lane, held, standby, local, pieces: None }
    }
}

impl Topics {
    /// A transaction came. False if it is known, or was overtaken by another copy's.
    pub(crate) fn take(&mut self, transaction: &TaskTransaction, cx: &mut Cx) -> bool {
        let topics = self.tasks.entry(transaction.task).or_default();
        let TaskTransaction { number, life, .. } = *transaction;
        let follows = life.follows(number, topics.life);
        let is_next = number == topics.taken && (follows || cx.bug(PlantedBug::CopyCountsToo));
        if is_next {
            (topics.taken, topics.life) = (number + 1, life);
        }
        is_next
    }

    /// A transaction is durable, which came over a connection.
    pub(crate) fn apply(&mut self, transaction: &Arc<TaskTransaction>, from: Option<ConnId>) {
        let topics = self.tasks.entry(transaction.task).or_default();
        let consumed = (transaction.come.batches - topics.come.batches) as usize;
        topics.inbox.drain(..consumed);
        topics.changelog.add(&transaction.changes, transaction.key_weight);
        topics.come = transaction.come;
        topics.durable = transaction.number + 1;
        if topics.taken < topics.durable {
            // It comes from the log.
            (topics.taken, topics.life) = (topics.durable, transaction.life);
        }
        if topics.has_copies {
            topics.recent.push_back(transaction.clone());
            if topics.recent.len() > RECENT {
                topics.recent.pop_front();
            }
        }
        if !transaction.changes.positions.is_empty() {
            // Other copies of a source have read something else.
            let others = topics.readers.iter_mut().filter(|reader| Some(reader.conn) != from);
            others.for_each(|reader| reader.held = None);
        }
        self.news.push(transaction.task);
        for data in &transaction.emitted {
            self.tasks.entry(data.to).or_default().inbox.push_back(data.clone());
            self.news.push(data.to);
        }
        self.waiting = self.waiting + transaction.emitted.len() - consumed;
    }

    /// Says that a transaction is durable, and with it what it publishes.
    pub(crate) fn announce(&self, transaction: &TaskTransaction, cx: &mut Cx) {
        let TaskTransaction { task, component, number, come, .. } = *transaction;
        let (tuples, waiting) = (come.tuples, self.waiting as u32);
        cx.observe(Observation::Acking(Acking::Committed { task, number, tuples, waiting }));
        for &next in &transaction.changes.positions {
            cx.observe(Observation::Acking(Acking::Kept { component, next }));
        }
        for &Output { root, child, print } in &transaction.records.outputs {
            let generation = Generation(0);
            cx.observe(Observation::Appended { task, generation, root, child, print });
        }
    }

    /// A task reads from now on. What it has is of no use if another life of it has come further.
    pub(crate) fn subscribe(&mut self, task: TaskId, mut reader: Reader) {
        let topics = self.tasks.entry(task).or_default();
        let is_newest = |held: &Held| held.life.follows(topics.durable, topics.life);
        reader.held = reader.held.filter(is_newest);
        let others = |old: &Reader| old.generation == reader.generation && old.conn != reader.conn;
        topics.readers.retain(others);
        topics.has_copies |= reader.local || !topics.readers.is_empty();
        topics.readers.push(reader);
        self.news.push(task);
    }

    /// A piece of a state has come to its reader.
    pub(crate) fn piece_came(&mut self, task: TaskId, conn: ConnId) {
        let readers = self.tasks.get_mut(&task).map(|topics| topics.readers.iter_mut());
        let reader = readers.into_iter().flatten().find(|reader| reader.conn == conn);
        if let Some((_, under_way)) = reader.and_then(|reader| reader.pieces.as_mut()) {
            *under_way -= 1;
        }
        self.news.push(task);
    }

    /// Tells readers what is new to them.
    pub(crate) fn tell(&mut self, replies: &mut Replies, cx: &mut Cx) {
        let mut news = core::mem::take(&mut self.news);
        news.sort_unstable();
        news.dedup();
        for task in news {
            let Some(topics) = self.tasks.get_mut(&task) else { continue };
            for at in 0..topics.readers.len() {
                while let Some(read) = topics.read(at, task) {
                    let more = read.piece > 0 && read.state.is_none();
                    replies.write(topics.readers[at].conn, Message::Topic(Arc::new(read)), cx);
                    if !more {
                        break;
                    }
                }
            }
        }
    }

    /// What a log has to hold of them.
    pub(crate) fn frames(&mut self) -> Vec<Frame> {
        let frame = |(task, topics): (&TaskId, &mut TaskTopics)| Frame::Topics {
            task: *task,
            transactions: topics.durable,
            life: topics.life,
            state: Arc::new(TopicState {
                come: topics.come,
                snapshot: topics.changelog.compacted().clone(),
            }),
            key_weight: topics.changelog.key_weight,
            inbox: topics.inbox.iter().cloned().collect(),
        };
        self.tasks.iter_mut().map(frame).collect()
    }

    /// Takes what a log holds: the topics of a task after so many transactions.
    pub(crate) fn put(
        &mut self,
        (task, transactions, life): (TaskId, u64, TaskLife),
        (state, key_weight): (&TopicState, Option<u64>),
        inbox: Vec<Arc<Data>>,
    ) {
        self.waiting += inbox.len();
        let changelog = Changelog::of(state.snapshot.clone(), key_weight);
        let (taken, durable, come) = (transactions, transactions, state.come);
        let inbox = inbox.into();
        let topics =
            TaskTopics { taken, durable, life, come, changelog, inbox, ..TaskTopics::default() };
        self.tasks.insert(task, topics);
    }
}

impl TaskTopics {
    /// What is new to a reader: its state, or what it has missed of it, and what is next in its
    /// inbox. None if it has to take pieces of its state first.
    fn read(&mut self, at: usize, task: TaskId) -> Option<TopicRead> {
        let oldest = self.recent.front().map_or(self.durable, |first| first.number);
        let reader = &mut self.readers[at];
        let mut read = TopicRead {
            task,
            generation: reader.generation,
            lane: reader.lane,
            durable: self.durable,
            piece: 0,
            state: None,
            missed: Vec::new(),
            first: self.come.batches,
            batches: Vec::new(),
        };
        let known = |held: &Held| held.transactions >= oldest.min(self.durable);
        if let Some(held) = reader.held.filter(known) {
            let known = held.transactions.saturating_sub(oldest).min(self.recent.len() as u64);
            read.missed.extend(self.recent.range(known as usize..).cloned());
            if read.missed.is_empty() {
                read.first = held.next.max(read.first);
            }
        } else {
            let snapshot = self.changelog.compacted();
            let size = snapshot.state_size();
            let (left, under_way) = reader.pieces.get_or_insert((size / PIECE, 0));
            if *under_way == PIECES || *left == 0 && *under_way > 0 {
                return None;
            }
            if *left > 0 {
                (*left, *under_way, read.piece) = (*left - 1, *under_way + 1, PIECE);
                return Some(read);
            }
            (reader.pieces, read.piece) = (None, size % PIECE);
            let snapshot = snapshot.clone();
            read.state = Some(Arc::new(TopicState { come: self.come, snapshot }));
        }
        if !reader.standby {
            let sent = (read.first - self.come.batches) as usize;
            read.batches.extend(self.inbox.iter().take(WINDOW).skip(sent).cloned());
        }
        // What it executes from here on is in its state before it is durable.
        let transactions = if reader.standby { self.durable } else { u64::MAX };
        let next = read.first + read.batches.len() as u64;
        reader.held = Some(Held { life: TaskLife::default(), transactions, next });
        Some(read)
    }
}
