//! The receiving side of the sinks: an external system with two-phase commit, and with tables.
//!
//! Records of a transaction become durable when it is pre-committed and visible when it is
//! committed, which takes a [`CommitPermit`](crate::model::permit::CommitPermit). A transaction
//! that is not committed within the timeout since it began is thrown away, and its writer is fenced
//! (Kafka's rule, SEMANTICS 1.7); a commit that comes too late is told so. Time runs by the
//! machine's monotonic clock; over a restart the log's wall-clock time of the beginning counts, so
//! a stepped wall clock moves the timeouts of those that were open then, and no others.
//!
//! Sinks without transactions write to `direct_writes`s, or add to what is there, or to `sum_tables`. The
//! receiver can be a queue broker: then it keeps their records as `sink_queue`. It can also be a
//! relational `sink_tables`, with rows that can be looked up.
//!
//! Its log on disk is a sequence of frames (see [`log`]); what is visible is decided by the log
//! alone, so a restarted receiver goes on where it was. A log that has grown is rewritten
//! (`log_writer`) without what is over; commits are put off for that moment.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::{ConnId, Event, Lane, NodeId};
use stormglass_sim::payload::Payload;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Span;
use stormglass_sim::units::Size;

use crate::api::topology::Topology;
use crate::connectors::kafka::changelog_topics::{Reader, Topics};
use crate::connectors::kafka::sink_transactions::{Open, Transactions};
use crate::connectors::postgres::sink_tables::SinkDatabase;
use crate::connectors::rabbitmq::sink_queue::{Messages, OutputQueueSettings};
use crate::message::table::{TableCall, TableReply, TableRequest};
use crate::message::{Data, Gone, Message, Transaction, not_to};
use crate::model::files::TransactionId;
use crate::model::ids::{CheckpointId, Generation, TaskId};
use crate::names::Probe;
use crate::observation::{Observation, Resource};
use crate::planted::{PlantedBug, RareEvent};
use crate::protocol::Cx;
use crate::services::fence::Fence;
use crate::services::replies::Replies;

mod direct_writes;
pub mod log;
mod log_writer;

use direct_writes::{Table, Write};
use log::{EncodedFrames, Expired, Frame, Output};
use log_writer::{Done, Writer};

const MAIN: Lane = Lane(0);
/// CPU time to look a row up.
const LOOK_UP_CPU: Span = Span::micros(5);
/// A sink is told what was taken when it is so many records.
const TELL_AFTER: u32 = 1_000;

stormglass_sim::settings! {
    /// The receiver, which accepts what sinks publish.
    #[derive(Copy, Eq)]
    pub struct ReceiverSettings {
        /// A transaction that is not committed this long after it began is discarded. 15min is the
        /// most that a Kafka broker allows by default. Scenarios with long checkpoint intervals get
        /// a longer default.
        pub transaction_timeout: Span = Span::secs(900),
        /// CPU time to accept one record.
        pub service: Span = Span::ZERO,
        /// The receiver compacts its log when it reaches this size.
        pub rewrite_after: Size = Size(4 << 20),
        /// Makes the receiver a queue broker, as RabbitMQ is one. Sinks keep each message until the
        /// broker has confirmed it, and publish it again if the connection was lost. If absent, a
        /// lost connection makes the job restart.
        pub queue: Option<OutputQueueSettings> = None,
        /// Whether the receiver is a relational database, in which each sink has a table.
        /// Transactional sinks insert rows, which are committed in two phases and never time out.
        /// Idempotent sinks write rows under their keys, and bolts can look them up.
        pub database: bool = false,
    }
}

/// The receiver process.
#[derive(Clone, Debug)]
pub struct Receiver {
    settings: ReceiverSettings,
    fence: Fence,
    log: Writer<Then>,
    transactions: Transactions,
    table: Table,
    /// If it is a queue broker.
    messages: Option<Messages>,
    topics: Topics,
    replies: Replies,
    /// By sink task: its generation, and what it was not yet told to be taken.
    taken: SortedMap<TaskId, (Generation, u32)>,
    /// A timer is set for the transaction whose time is up next.
    armed: bool,
}

/// What follows a sync.
#[derive(Clone, Debug)]
enum Then {
    /// Tell the sink that its transaction is durable.
    PreCommitted { conn: ConnId, id: TransactionId, checkpoint: CheckpointId },
    /// Show the transactions, then answer.
    Show { conn: ConnId, ids: Vec<TransactionId>, answer: Message },
    /// Throw the transactions away.
    Expire { of: Vec<(TransactionId, Expired)> },
    /// Show what was written, and answer who waits for it.
    Written(Vec<Write>),
}

impl Default for Receiver {
    fn default() -> Self {
        Receiver::new(ReceiverSettings::default())
    }
}

impl Receiver {
    /// A receiver with these settings.
    pub fn new(settings: ReceiverSettings) -> Self {
        Receiver {
            settings,
            fence: Fence::new(Resource::Receiver),
            log: Writer::new(settings.rewrite_after.0),
            transactions: Transactions::default(),
            table: Table::default(),
            messages: None,
            topics: Topics::default(),
            replies: Replies::default(),
            taken: SortedMap::new(),
            armed: false,
        }
    }

    /// The same receiver with a queue for what the sinks of a topology publish, if its settings say
    /// so.
    #[must_use]
    pub fn with_messages(self, topology: &Arc<Topology>) -> Self {
        let messages = self.settings.queue.map(|settings| Messages::new(settings, topology));
        Receiver { messages, ..self }
    }

    /// The same, as a relational database with a table for each sink.
    #[must_use]
    pub fn as_database(mut self, topology: Arc<Topology>) -> Self {
        self.table.database = Some(SinkDatabase::new(topology));
        self
    }

    /// What a database has, as it would tell after a restart. Nothing if it is none, or has not
    /// read its log.
    pub fn rows(&self) -> Vec<Observation> {
        let database = self.table.database.as_ref().filter(|_| !self.log.is_reading());
        database.map_or(Vec::new(), |database| database.kept())
    }

    /// Reacts to one event.
    pub fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        self.replies.on_event(&event, cx);
        match event {
            Event::Start => {
                self.fence.started(cx);
                self.log.start(cx);
            }
            Event::Disk { ticket, result } => {
                let done = self.log.done(ticket, result, cx);
                self.on_disk(done, cx);
                if self.log.wants_rewriting() {
                    self.rewrite(cx);
                }
            }
            Event::Received { conn, message, .. } => self.received(conn, message, cx),
            Event::Timer { .. } => self.expire(cx),
            Event::Datagram { from, message: Message::TableCall(call) } => {
                self.look_up(from, &call, cx);
            }
            _ => {}
        }
    }

    /// A worker looks a row up. One that hears nothing asks again.
    fn look_up(&mut self, from: NodeId, call: &TableCall, cx: &mut Cx) {
        if let Some(database) = self.table.database.as_ref().filter(|_| !self.log.is_reading())
            && let TableRequest::Read(key) = call.what
        {
            cx.spend(MAIN, LOOK_UP_CPU);
            let reply = TableReply { request: call.request, rows: database.look_up(key) };
            cx.send(from, Message::TableReply(Arc::new(reply)));
        }
    }

    fn received(&mut self, conn: ConnId, message: Message, cx: &mut Cx) {
        match message {
            // The log comes first: a receiver that has not read it must not answer anybody.
            _ if self.log.is_reading() => cx.close(conn),
            Message::Fence { generation } => {
                self.fence.raise(generation, cx);
                self.replies.write(conn, Message::FenceRaised { generation }, cx);
            }
            Message::Transaction(ref transaction) => {
                let (task, generation) = transaction.asked_by();
                if self.fence.admits(generation, task, conn, cx) {
                    let records = u64::from(transaction.records());
                    if !self.settings.service.is_zero() && records > 0 {
                        cx.spend(MAIN, self.settings.service * records);
                    }
                    cx.show(&message);
                    self.transaction(transaction, conn, cx);
                    self.tell_taken(transaction, conn, cx);
                }
            }
            not_to!(receiver) => {}
        }
    }

    fn transaction(&mut self, transaction: &Transaction, conn: ConnId, cx: &mut Cx) {
        match transaction {
            Transaction::Write { id, batches } => {
                self.write(*id, batches, conn, cx);
            }
            Transaction::PreCommit { id, checkpoint, batches } => {
                if self.write(*id, batches, conn, cx) {
                    let mut frames = EncodedFrames::default();
                    if let Some(database) = &mut self.table.database {
                        database.prepare(*id).append_to(&mut frames);
                    }
                    self.transactions.pre_commit(*id, *checkpoint).append_to(&mut frames);
                    let (id, checkpoint) = (*id, *checkpoint);
                    let then = Then::PreCommitted { conn, id, checkpoint };
                    self.log.log(frames, then, cx);
                }
            }
            Transaction::Commit { task, generation, ids, permit } => {
                let (task, generation, checkpoint) = (*task, *generation, permit.checkpoint());
                if self.log.is_rewriting() || cx.rare(RareEvent::CommitBusy) {
                    self.replies.write(conn, Message::Busy { task, generation }, cx);
                    return;
                }
                self.tell_gone(ids, generation, conn, cx);
                let ids = self.transactions.permit(ids, Some(*permit));
                let answer = Message::Committed { task, generation, checkpoint };
                self.commit(ids, None, answer, conn, cx);
            }
            Transaction::Recover { task, generation, ids, permit } => {
                let (task, generation) = (*task, *generation);
                self.tell_gone(ids, generation, conn, cx);
                let ids = self.transactions.permit(ids, *permit);
                if !ids.is_empty() {
                    cx.probe(Probe::CommitRecovered);
                }
                let answer = Message::Recovered { task, generation };
                self.commit(ids, Some((task, generation)), answer, conn, cx);
            }
            Transaction::Append { first, data } => match &mut self.messages {
                Some(messages) => {
                    let outputs = messages.take(first.task, data);
                    self.table.publish(*first, outputs, data.batch.values_size());
                }
                None => self.table.append(*first, data),
            },
            Transaction::Upsert { first, table, keys, data } => {
                self.table.upsert(*first, *table, keys, data);
            }
            Transaction::Aggregate { writer, batch, records } => {
                self.table.aggregate(writer.generation, batch, records);
            }
            &Transaction::Flush { writer: id, checkpoint } => {
                if self.messages.is_some() && cx.bug(PlantedBug::ConfirmedBeforeDurable) {
                    self.replies.write(conn, Message::PreCommitted { id, checkpoint }, cx);
                } else {
                    self.table.flush(conn, id, checkpoint);
                }
            }
            Transaction::Task { transaction, .. } => {
                if self.topics.take(transaction, cx) {
                    self.table.commit(conn, transaction);
                }
            }
            &Transaction::Subscribe { task, generation, lane, held, standby, local } => {
                let reader = Reader::new(conn, (generation, lane), held, (standby, local));
                self.table.subscribe(task, reader);
            }
            &Transaction::More { task, .. } => {
                self.topics.piece_came(task, conn);
                self.topics.tell(&mut self.replies, cx);
            }
        }
        self.sync_table(cx);
    }

    /// Tells a sink that there is room for more.
    fn tell_taken(&mut self, transaction: &Transaction, conn: ConnId, cx: &mut Cx) {
        // The end of a transaction is confirmed by itself.
        let ends = matches!(
            transaction,
            Transaction::PreCommit { .. }
                | Transaction::Task { .. }
                | Transaction::Aggregate { .. }
        );
        if ends || transaction.records() == 0 {
            return;
        }
        let (task, generation) = transaction.asked_by();
        let taken = self.taken.entry(task).or_insert((generation, 0));
        if taken.0 != generation {
            *taken = (generation, 0);
        }
        taken.1 += transaction.records();
        if taken.1 >= TELL_AFTER {
            let tuples = core::mem::take(&mut taken.1);
            self.replies.write(conn, Message::Taken { task, generation, tuples }, cx);
        }
    }

    /// Adds records to a transaction. False if it has timed out: its writer is told.
    fn write(
        &mut self,
        id: TransactionId,
        batches: &[Arc<Data>],
        conn: ConnId,
        cx: &mut Cx,
    ) -> bool {
        if let Some(expired) = self.transactions.expired(id) {
            // Whatever it was, the writer must not go on with it.
            let fenced = Expired { checkpoint: None, ..expired };
            tell_gone(id, fenced, id.generation, conn, &mut self.replies, cx);
            return false;
        }
        let expires = cx.now() + self.settings.transaction_timeout;
        self.transactions.write(id, batches, cx.wall_clock(), expires);
        if let Some(database) = &mut self.table.database {
            database.insert(id, batches);
        }
        self.arm(cx);
        true
    }

    /// Tells a sink which of the transactions that it asks for have timed out.
    fn tell_gone(
        &mut self,
        ids: &[TransactionId],
        asked_in: Generation,
        conn: ConnId,
        cx: &mut Cx,
    ) {
        for id in ids {
            if let Some(expired) = self.transactions.expired(*id) {
                tell_gone(*id, expired, asked_in, conn, &mut self.replies, cx);
            }
        }
    }

    /// Makes the commit durable, together with the end of what older generations of `task` left.
    fn commit(
        &mut self,
        ids: Vec<TransactionId>,
        abort_older: Option<(TaskId, Generation)>,
        answer: Message,
        conn: ConnId,
        cx: &mut Cx,
    ) {
        let mut frames = Vec::from([Frame::Commit { ids: ids.clone() }]);
        if let Some((task, generation)) = abort_older {
            frames.push(Frame::AbortOlder { task, generation });
            self.abort_older(task, generation, cx);
        }
        if ids.is_empty() && abort_older.is_none() {
            self.replies.write(conn, answer, cx);
            return;
        }
        self.log.log(Frame::encode_all(&frames), Then::Show { conn, ids, answer }, cx);
    }

    fn abort_older(&mut self, task: TaskId, than: Generation, cx: &mut Cx) {
        for (id, open) in self.transactions.abort_older(task, than) {
            let (generation, records) = (id.generation, open.records.outputs.len() as u32);
            self.end(id, false);
            cx.probe(Probe::TransactionsAborted);
            let checkpoint = open.checkpoint;
            cx.observe(Observation::TransactionAborted { task, generation, checkpoint, records });
        }
    }

    /// Commits or undoes a transaction, if the receiver is a database.
    fn end(&mut self, id: TransactionId, commits: bool) {
        if let Some(database) = &mut self.table.database {
            database.end(id, commits);
        }
    }

    /// Syncs what was written without a transaction, unless a sync is under way.
    fn sync_table(&mut self, cx: &mut Cx) {
        if let Some((frames, writes)) = self.table.take() {
            self.log.log(frames, Then::Written(writes), cx);
        }
    }

    /// Sets the timer for the transaction whose time is up next. In a database none times out.
    fn arm(&mut self, cx: &mut Cx) {
        if !self.armed
            && self.table.database.is_none()
            && let Some(at) = self.transactions.next_expiry()
        {
            self.armed = true;
            cx.set_timer(MAIN, at.since(cx.now()), 0);
        }
    }

    /// The timer fired: what has been open for too long is thrown away, once that is durable.
    fn expire(&mut self, cx: &mut Cx) {
        self.armed = false;
        let of = self.transactions.due(cx.now());
        if !of.is_empty() {
            let frame = Frame::Expired { of: of.clone() };
            self.log.log(Frame::encode_all(&[frame]), Then::Expire { of }, cx);
        }
        self.arm(cx);
    }

    fn on_disk(&mut self, done: Done<Then>, cx: &mut Cx) {
        match done {
            Done::Read(log) => {
                self.recover(&log.unwrap_or_else(Payload::empty), cx);
            }
            Done::Failed => cx.exit(),
            Done::Rewritten => cx.probe(Probe::LogRewritten),
            Done::Nothing => {}
            Done::Durable(Then::PreCommitted { conn, id, checkpoint }) => {
                self.pre_committed(id, checkpoint, conn, cx);
            }
            Done::Durable(Then::Show { conn, ids, answer }) => {
                self.show(&ids, cx);
                self.replies.write(conn, answer, cx);
            }
            Done::Durable(Then::Expire { of }) => {
                of.into_iter().for_each(|(id, expired)| self.expired(id, expired, cx));
            }
            Done::Durable(Then::Written(writes)) => {
                self.table.synced(&writes, cx);
                let mut announced = false;
                for write in writes {
                    match write {
                        Write::Flush { conn, id, checkpoint } => {
                            self.replies.write(conn, Message::PreCommitted { id, checkpoint }, cx);
                        }
                        Write::Task(conn, transaction) => {
                            self.topics.apply(&transaction, Some(conn));
                            self.topics.announce(&transaction, cx);
                            announced = true;
                        }
                        Write::Subscribe(task, reader) => self.topics.subscribe(task, reader),
                        Write::Record(task, generation, output) => {
                            if let Some(messages) = &mut self.messages {
                                messages.add(task, generation, output);
                            }
                        }
                        Write::Row(..) | Write::Sums(_) | Write::Stored(_) => {}
                    }
                }
                self.topics.tell(&mut self.replies, cx);
                if announced {
                    // Not synced, as with transactions that were shown.
                    self.log.note(Frame::encode_all(&[Frame::Announced]), cx);
                }
                self.sync_table(cx);
            }
        }
    }

    fn pre_committed(
        &mut self,
        id: TransactionId,
        checkpoint: CheckpointId,
        conn: ConnId,
        cx: &mut Cx,
    ) {
        if let Some(expired) = self.transactions.expired(id) {
            // Nobody was told that it would be committed: its writer has to do it all again.
            let fenced = Expired { checkpoint: None, ..expired };
            return tell_gone(id, fenced, id.generation, conn, &mut self.replies, cx);
        }
        if let Some(open) = self.transactions.get_mut(id) {
            stage(id, checkpoint, open, cx);
            if cx.bug(PlantedBug::VisibleBeforeComplete) {
                open.shown = true;
                publish(id, open, cx);
            }
        }
        self.replies.write(conn, Message::PreCommitted { id, checkpoint }, cx);
    }

    /// A transaction has timed out, durably. Its writer is fenced with it: one that was paused and
    /// goes on would else begin it anew, with the rest of the records only (KAFKA-6119).
    fn expired(&mut self, id: TransactionId, expired: Expired, cx: &mut Cx) {
        if !self.transactions.throw_away(id) {
            return;
        }
        let Expired { checkpoint, records, began } = expired;
        if checkpoint.is_some() || !cx.bug(PlantedBug::ExpiredUnfenced) {
            self.transactions.fence(id, expired);
        }
        let (task, generation, age) = (id.task, id.generation, cx.wall_clock().since(began));
        cx.probe(Probe::TransactionExpired);
        let told = Observation::TransactionExpired { task, generation, checkpoint, records, age };
        cx.observe(told);
    }

    /// Makes transactions visible: the instant at which readers see their records.
    fn show(&mut self, ids: &[TransactionId], cx: &mut Cx) {
        for id in ids {
            self.end(*id, true);
            if let Some(open) = self.transactions.remove(*id).filter(|open| !open.shown) {
                publish(*id, &open, cx);
            }
        }
        // Not synced: it only spares a restarted receiver from announcing them again.
        self.log.note(Frame::encode_all(&[Frame::Shown { ids: ids.to_vec() }]), cx);
    }

    /// Replaces the log by one without what is over.
    fn rewrite(&mut self, cx: &mut Cx) {
        let mut frames = self.transactions.frames();
        let ended = |frame: &Frame| matches!(frame, Frame::PreCommit { .. });
        if frames.iter().any(ended) && cx.bug(PlantedBug::PreCommitsCompacted) {
            frames.retain(|frame| !ended(frame));
        }
        frames.extend(self.table.frames());
        frames.extend(self.messages.iter().flat_map(Messages::frames));
        frames.extend(self.topics.frames());
        self.log.rewrite(&frames, cx);
    }

    /// Rebuilds everything from the log, and shows what was committed but not shown. From a rotten
    /// one it does not: what was committed would be forgotten.
    fn recover(&mut self, log: &Payload, cx: &mut Cx) {
        let mut committed: Vec<TransactionId> = Vec::new();
        let mut unannounced = Vec::new();
        let bytes = log.bytes();
        let Ok((frames, whole)) = Frame::decode_log(bytes) else {
            cx.probe(Probe::LogRotten);
            return cx.exit();
        };
        if whole < bytes.len() {
            if self.log.is_sure(log, cx) {
                self.log.cut(&bytes[..whole], cx);
            }
            return;
        }
        // The wall clock is the only one that the log can tell of, and it may have been set since:
        // by it, what was pre-committed a moment ago may seem too old. So they have all the time
        // again.
        let expires = cx.now() + self.settings.transaction_timeout;
        for frame in frames {
            match frame {
                Frame::PreCommit { id, checkpoint, began, records } => {
                    let times = (checkpoint, began, expires);
                    self.transactions.restore(id, times, records);
                }
                Frame::Commit { ids } => committed.extend(ids),
                Frame::AbortOlder { task, generation } => {
                    for (id, open) in self.transactions.abort_older(task, generation) {
                        if committed.contains(&id) {
                            self.transactions.put_back(id, open);
                        }
                    }
                }
                Frame::Shown { ids } => {
                    ids.iter().for_each(|id| drop(self.transactions.remove(*id)));
                    ids.iter().for_each(|id| self.end(*id, true));
                    committed.retain(|id| !ids.contains(id));
                }
                Frame::Expired { of } => {
                    for (id, expired) in of {
                        self.transactions.throw_away(id);
                        self.transactions.fence(id, expired);
                    }
                }
                Frame::Rows { rows, .. } => rows.into_iter().for_each(|row| self.table.put(row)),
                Frame::Sums(batch) => drop(self.table.sums.add(&batch)),
                Frame::Appended { .. } => {}
                Frame::Published { task, generation, outputs, .. } => {
                    if let Some(messages) = &mut self.messages {
                        messages.restore(task, generation, outputs, cx);
                    }
                }
                Frame::Stored { rows } => {
                    self.table.database.iter_mut().for_each(|database| database.store(&rows, cx));
                }
                Frame::Inserted { id, rows } => {
                    self.table.database.iter_mut().for_each(|database| database.restore(id, &rows));
                }
                Frame::Task(transaction) => {
                    self.topics.apply(&transaction, None);
                    unannounced.push(transaction);
                }
                Frame::Announced => unannounced.clear(),
                Frame::Topics { task, transactions, life, state, key_weight, inbox } => {
                    self.topics.put((task, transactions, life), (&state, key_weight), inbox);
                }
            }
        }
        if let Some(database) = &mut self.table.database {
            let known: Vec<TransactionId> = self.transactions.all().map(|(id, _)| id).collect();
            database.keep_only(&known);
            for id in known {
                if cx.bug(PlantedBug::PreparedForgotten) {
                    database.end(id, false);
                }
                if cx.bug(PlantedBug::PreparedCommittedAtStart) {
                    database.end(id, true);
                }
            }
        }
        for (id, open) in self.transactions.all() {
            stage(id, open.checkpoint.expect("the log holds ended transactions"), open, cx);
        }
        self.table.tell(cx);
        self.messages.iter().for_each(|messages| messages.tell(cx));
        unannounced.iter().for_each(|transaction| self.topics.announce(transaction, cx));
        if !committed.is_empty() {
            self.show(&committed, cx);
        }
        self.arm(cx);
    }
}

/// Tells a sink that a transaction has timed out.
fn tell_gone(
    id: TransactionId,
    expired: Expired,
    asked_in: Generation,
    conn: ConnId,
    replies: &mut Replies,
    cx: &mut Cx,
) {
    let Expired { checkpoint, records, began } = expired;
    let age = cx.wall_clock().since(began);
    let gone = Gone { id, asked_in, checkpoint, records, age };
    replies.write(conn, Message::Gone(Arc::new(gone)), cx);
}

/// Tells what a durable transaction holds.
fn stage(id: TransactionId, checkpoint: CheckpointId, open: &Open, cx: &mut Cx) {
    let (task, generation, records) = (id.task, id.generation, open.records.outputs.len() as u32);
    let staged = |&Output { root, child, print }: &Output| Observation::Staged {
        task,
        generation,
        checkpoint,
        root,
        child,
        print,
    };
    cx.observe_all(&open.records.outputs.iter().map(staged).collect::<Vec<_>>());
    cx.observe(Observation::PreCommitted { task, generation, checkpoint, records });
}

/// Tells that a transaction is visible: one observation, for readers see all of it at once.
fn publish(id: TransactionId, open: &Open, cx: &mut Cx) {
    let checkpoint = open.checkpoint.expect("only pre-committed transactions are shown");
    let (task, generation, records) = (id.task, id.generation, open.records.outputs.len() as u32);
    cx.observe(Observation::Published { task, generation, checkpoint, records });
}
