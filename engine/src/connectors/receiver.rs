//! The receiver: the external system to which sinks write, with two-phase commit and tables.
//!
//! A transaction's records become durable when it is pre-committed and visible when it is
//! committed, which requires a [`CommitPermit`](crate::model::permit::CommitPermit). A transaction
//! that is not committed within the timeout is aborted and its writer is fenced, as with Kafka's
//! `transaction.timeout.ms`; a late commit receives an error. Timeouts use the machine's monotonic
//! clock, and start over when the receiver restarts.
//!
//! Sinks without transactions write rows or plain records (`direct_writes`), or add to the sums of
//! [micro-batches](crate::micro_batches).
//!
//! The [`log`] on disk alone decides what is visible, so a restarted receiver resumes from it.
//! `log_writer` compacts a log that has grown; commits are delayed meanwhile.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::{ConnId, Event, Lane};
use stormglass_sim::payload::Payload;
use stormglass_sim::settings::Settings;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Span;
use stormglass_sim::units::Size;

use crate::connectors::kafka::changelog_topics::{Subscriber, Topics};
use crate::connectors::kafka::sink_transactions::{OpenTransaction, TransactionStore};
use crate::connectors::rabbitmq::OutputQueueSettings;
use crate::message::{Data, ExpiredTransaction, Message, ReceiverRequest, not_to};
use crate::model::files::TransactionId;
use crate::model::ids::{CheckpointId, CommitNumber, Generation, TaskId};
use crate::names::Probe;
use crate::observation::{Observation, Resource};
use crate::planted::RareEvent;
use crate::protocol::Cx;
use crate::services::fence::Fence;
use crate::services::replies::Replies;

#[doc(hidden)]
pub mod bugs;
mod direct_writes;
pub mod log;
mod log_writer;

use direct_writes::{PendingWrite, SinkTables};
use log::{EncodedFrames, Frame, TransactionExpiry};
use log_writer::{LogIoResult, LogWriter};

use crate::model::sink_output::SinkOutput;

const MAIN: Lane = Lane(0);
/// Number of records per acknowledgement to a sink.
pub(crate) const ACK_EVERY: u32 = 1_000;

/// The receiver, which accepts what sinks publish.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Settings)]
pub struct ReceiverSettings {
    /// A transaction that is not committed this long after it began is discarded. 15min is the
    /// most that a Kafka broker allows by default. Scenarios with long checkpoint intervals get
    /// a longer default.
    #[setting(default = Span::secs(900))]
    pub transaction_timeout: Span,
    /// CPU time to accept one record.
    #[setting(default = Span::ZERO)]
    pub service: Span,
    /// The receiver compacts its log when it reaches this size, unless it is a database.
    #[setting(default = Size(4 << 20))]
    pub rewrite_after: Size,
    /// Makes the receiver a queue broker like RabbitMQ. Sinks keep each message until the broker
    /// has confirmed it, and publish it again if the connection was lost. If absent, a lost
    /// connection makes the job restart.
    #[setting(default)]
    pub queue: Option<OutputQueueSettings>,
    /// Whether the receiver is a relational database, in which each sink has a table.
    /// Transactional sinks insert rows, which are committed in two phases and never time out.
    /// Idempotent sinks write rows under their keys, and bolts can look them up.
    #[setting(default = false)]
    pub database: bool,
}

/// The receiver process.
#[derive(Clone, Debug)]
pub struct Receiver {
    settings: ReceiverSettings,
    fence: Fence,
    log: LogWriter<AfterSync>,
    transactions: TransactionStore,
    table: SinkTables,
    topics: Topics,
    replies: Replies,
    /// Generation and number of unacknowledged records of each sink task.
    unacked: SortedMap<TaskId, (Generation, u32)>,
    /// Whether the timer for the next transaction timeout is set.
    is_timer_set: bool,
}

/// Action to take once a log write is durable.
#[derive(Clone, Debug)]
enum AfterSync {
    /// Confirm to the sink that its transaction is durable.
    PreCommitted { conn: ConnId, id: TransactionId, checkpoint: CheckpointId },
    /// Make the transactions visible, then reply.
    Publish { conn: ConnId, ids: Vec<TransactionId>, reply: Message },
    /// Abort the transactions that timed out.
    Expire { transactions: Vec<(TransactionId, TransactionExpiry)> },
    /// Make non-transactional writes visible, and reply to their flushes.
    Written(Vec<PendingWrite>),
}

impl Default for Receiver {
    fn default() -> Self {
        Receiver::new(ReceiverSettings::default())
    }
}

impl Receiver {
    pub fn new(settings: ReceiverSettings) -> Self {
        Receiver {
            settings,
            fence: Fence::new(Resource::Receiver),
            log: LogWriter::new(settings.rewrite_after.0),
            transactions: TransactionStore::default(),
            table: SinkTables::default(),
            topics: Topics::default(),
            replies: Replies::default(),
            unacked: SortedMap::new(),
            is_timer_set: false,
        }
    }

    /// Handles one event.
    pub fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        self.replies.on_event(&event, cx);
        match event {
            Event::Start => {
                self.fence.on_start(cx);
                self.log.start(cx);
            }
            Event::Disk { ticket, result } => {
                let done = self.log.on_disk(ticket, result, cx);
                self.on_disk(done, cx);
                if self.log.is_rewrite_due() {
                    self.rewrite(cx);
                }
            }
            Event::Received { conn, message, .. } => self.on_message(conn, message, cx),
            Event::Timer { .. } => self.on_expiry_timer(cx),
            _ => {}
        }
    }

    fn on_message(&mut self, conn: ConnId, message: Message, cx: &mut Cx) {
        match message {
            // Refuse connections until the log is loaded.
            _ if self.log.is_reading() => cx.close(conn),
            Message::Fence { generation } => {
                self.fence.raise(generation, cx);
                self.replies.write(conn, Message::FenceRaised { generation }, cx);
            }
            Message::Transaction(ref transaction) => {
                let (task, generation) = transaction.requester();
                if self.fence.admits(generation, task, conn, cx) {
                    let records = u64::from(transaction.records());
                    if !self.settings.service.is_zero() && records > 0 {
                        cx.spend(MAIN, self.settings.service * records);
                    }
                    cx.show(&message);
                    self.on_transaction(transaction, conn, cx);
                    self.ack_records(transaction, conn, cx);
                }
            }
            not_to!(receiver) => {}
        }
    }

    fn on_transaction(&mut self, transaction: &ReceiverRequest, conn: ConnId, cx: &mut Cx) {
        match transaction {
            ReceiverRequest::Write { id, batches } => {
                self.write(*id, batches, conn, cx);
            }
            ReceiverRequest::PreCommit { id, checkpoint, batches } => {
                if self.write(*id, batches, conn, cx) {
                    let mut frames = EncodedFrames::default();
                    self.transactions.pre_commit(*id, *checkpoint).append_to(&mut frames);
                    let (id, checkpoint) = (*id, *checkpoint);
                    let after_sync = AfterSync::PreCommitted { conn, id, checkpoint };
                    self.log.append_and_sync(frames, after_sync, cx);
                }
            }
            ReceiverRequest::Commit { task, generation, ids, permit } => {
                let (task, generation, checkpoint) = (*task, *generation, permit.checkpoint());
                if self.log.is_rewriting() || cx.rare(RareEvent::CommitBusy) {
                    self.replies.write(conn, Message::CommitBusy { task, generation }, cx);
                    return;
                }
                self.notify_expired(ids, generation, conn, cx);
                let ids = self.transactions.begin_commit(ids, Some(*permit));
                let reply = Message::Committed { task, generation, checkpoint };
                self.commit(ids, None, reply, conn, cx);
            }
            ReceiverRequest::Recover { task, generation, ids, permit } => {
                let (task, generation) = (*task, *generation);
                self.notify_expired(ids, generation, conn, cx);
                let ids = self.transactions.begin_commit(ids, *permit);
                if !ids.is_empty() {
                    cx.probe(Probe::CommitRecovered);
                }
                let reply = Message::Recovered { task, generation };
                self.commit(ids, Some((task, generation)), reply, conn, cx);
            }
            ReceiverRequest::Append { first, data } => self.table.append(*first, data),
            ReceiverRequest::Upsert { first, table, keys, data } => {
                self.table.upsert(*first, *table, keys, data);
            }
            ReceiverRequest::Aggregate { writer, batch, records } => {
                self.table.aggregate(writer.generation, batch, records);
            }
            &ReceiverRequest::Flush { writer: id, checkpoint } => {
                self.table.flush(conn, id, checkpoint);
            }
            ReceiverRequest::CommitTask { transaction, .. } => {
                if self.topics.accept(transaction, cx) {
                    self.table.commit(conn, transaction);
                }
            }
            &ReceiverRequest::Subscribe {
                task,
                generation,
                lane,
                retained: held,
                standby,
                local,
            } => {
                let reader = Subscriber::new(conn, (generation, lane), held, (standby, local));
                self.table.subscribe(task, reader);
            }
            &ReceiverRequest::ChunkReceived { task, .. } => {
                self.topics.on_chunk_acked(task, conn);
                self.topics.send_updates(&mut self.replies, cx);
            }
        }
        self.sync_table(cx);
    }

    /// Acknowledges received records, which gives the sink room to send more.
    fn ack_records(&mut self, transaction: &ReceiverRequest, conn: ConnId, cx: &mut Cx) {
        // The end of a transaction has its own confirmation.
        let ends = matches!(
            transaction,
            ReceiverRequest::PreCommit { .. }
                | ReceiverRequest::CommitTask { .. }
                | ReceiverRequest::Aggregate { .. }
        );
        if ends || transaction.records() == 0 {
            return;
        }
        let (task, generation) = transaction.requester();
        let unacked = self.unacked.entry(task).or_insert((generation, 0));
        if unacked.0 != generation {
            *unacked = (generation, 0);
        }
        unacked.1 += transaction.records();
        if unacked.1 >= ACK_EVERY {
            let tuples = core::mem::take(&mut unacked.1);
            self.replies.write(conn, Message::RecordsAccepted { task, generation, tuples }, cx);
        }
    }

    /// Adds records to a transaction. If it has timed out, notifies the writer and returns false.
    fn write(
        &mut self,
        id: TransactionId,
        batches: &[Arc<Data>],
        conn: ConnId,
        cx: &mut Cx,
    ) -> bool {
        if let Some(expired) = self.transactions.expired(id) {
            // The writer must not continue the transaction, whether it was pre-committed or not.
            let fenced = TransactionExpiry { checkpoint: None, ..expired };
            send_expired(id, fenced, id.generation, conn, &mut self.replies, cx);
            return false;
        }
        let expires = cx.now() + self.settings.transaction_timeout;
        self.transactions.write(id, batches, cx.wall_clock(), expires);
        self.set_expiry_timer(cx);
        true
    }

    /// Notifies a sink of each of these transactions that has timed out.
    fn notify_expired(
        &mut self,
        ids: &[TransactionId],
        request_generation: Generation,
        conn: ConnId,
        cx: &mut Cx,
    ) {
        for id in ids {
            if let Some(expired) = self.transactions.expired(*id) {
                send_expired(*id, expired, request_generation, conn, &mut self.replies, cx);
            }
        }
    }

    /// Logs a commit. With `abort_older`, also aborts the transactions that older generations of
    /// that task left open.
    fn commit(
        &mut self,
        ids: Vec<TransactionId>,
        abort_older: Option<(TaskId, Generation)>,
        reply: Message,
        conn: ConnId,
        cx: &mut Cx,
    ) {
        let mut frames = Vec::from([Frame::Commit { ids: ids.clone() }]);
        if let Some((task, generation)) = abort_older {
            frames.push(Frame::AbortOlder { task, generation });
            self.abort_older(task, generation, cx);
        }
        if ids.is_empty() && abort_older.is_none() {
            self.replies.write(conn, reply, cx);
            return;
        }
        self.log.append_and_sync(
            Frame::encode_all(&frames),
            AfterSync::Publish { conn, ids, reply },
            cx,
        );
    }

    fn abort_older(&mut self, task: TaskId, than: Generation, cx: &mut Cx) {
        for (id, open) in self.transactions.abort_older(task, than) {
            let (generation, records) = (id.generation, open.records.outputs.len() as u32);
            cx.probe(Probe::TransactionsAborted);
            let checkpoint = open.checkpoint;
            cx.observe(Observation::TransactionAborted { task, generation, checkpoint, records });
        }
    }

    /// Logs the non-transactional writes, unless a sync is in progress.
    fn sync_table(&mut self, cx: &mut Cx) {
        if let Some((frames, writes)) = self.table.begin_sync() {
            self.log.append_and_sync(frames, AfterSync::Written(writes), cx);
        }
    }

    /// Sets the timer for the next transaction timeout.
    fn set_expiry_timer(&mut self, cx: &mut Cx) {
        if !self.is_timer_set
            && let Some(at) = self.transactions.next_expiry()
        {
            self.is_timer_set = true;
            cx.set_timer(MAIN, at.since(cx.now()), 0);
        }
    }

    /// Logs the expiry of timed-out transactions. They are aborted once that is durable.
    fn on_expiry_timer(&mut self, cx: &mut Cx) {
        self.is_timer_set = false;
        let transactions = self.transactions.begin_expiry(cx.now());
        if !transactions.is_empty() {
            let frame = Frame::Expired { transactions: transactions.clone() };
            self.log.append_and_sync(
                Frame::encode_all(&[frame]),
                AfterSync::Expire { transactions },
                cx,
            );
        }
        self.set_expiry_timer(cx);
    }

    fn on_disk(&mut self, done: LogIoResult<AfterSync>, cx: &mut Cx) {
        match done {
            LogIoResult::Read(log) => {
                self.recover(&log.unwrap_or_else(Payload::empty), cx);
            }
            LogIoResult::Failed => cx.exit(),
            LogIoResult::Rewritten => cx.probe(Probe::LogRewritten),
            LogIoResult::Nothing => {}
            LogIoResult::Durable(AfterSync::PreCommitted { conn, id, checkpoint }) => {
                self.on_pre_committed(id, checkpoint, conn, cx);
            }
            LogIoResult::Durable(AfterSync::Publish { conn, ids, reply: answer }) => {
                self.make_visible(&ids, cx);
                self.replies.write(conn, answer, cx);
            }
            LogIoResult::Durable(AfterSync::Expire { transactions: of }) => {
                of.into_iter().for_each(|(id, expired)| self.on_expired(id, expired, cx));
            }
            LogIoResult::Durable(AfterSync::Written(writes)) => {
                self.table.on_synced(&writes, cx);
                let mut announced = false;
                for write in writes {
                    match write {
                        PendingWrite::Flush { conn, id, checkpoint } => {
                            self.replies.write(conn, Message::PreCommitted { id, checkpoint }, cx);
                        }
                        PendingWrite::Task(conn, transaction) => {
                            self.topics.apply(&transaction, Some(conn));
                            self.topics.report_committed(&transaction, cx);
                            announced = true;
                        }
                        PendingWrite::Subscribe(task, reader) => {
                            self.topics.subscribe(task, reader)
                        }
                        PendingWrite::Record(..)
                        | PendingWrite::Row(..)
                        | PendingWrite::Sums(_) => {}
                    }
                }
                self.topics.send_updates(&mut self.replies, cx);
                if announced {
                    // Not synced, like the marker for published transactions.
                    self.log.append(Frame::encode_all(&[Frame::TasksReported]), cx);
                }
                self.sync_table(cx);
            }
        }
    }

    fn on_pre_committed(
        &mut self,
        id: TransactionId,
        checkpoint: CheckpointId,
        conn: ConnId,
        cx: &mut Cx,
    ) {
        if let Some(expired) = self.transactions.expired(id) {
            // The pre-commit was never confirmed, so the writer must redo the transaction.
            let fenced = TransactionExpiry { checkpoint: None, ..expired };
            return send_expired(id, fenced, id.generation, conn, &mut self.replies, cx);
        }
        if let Some(open) = self.transactions.get_mut(id) {
            report_staged(id, checkpoint, open, cx);
            if cx.bug(bugs::VISIBLE_BEFORE_COMPLETE) {
                open.is_visible = true;
                report_published(id, open, cx);
            }
        }
        self.replies.write(conn, Message::PreCommitted { id, checkpoint }, cx);
    }

    /// Aborts a transaction whose expiry is durable, and fences its writer. Otherwise a paused
    /// writer could resume and start the transaction again with only the remaining records
    /// (KAFKA-6119).
    fn on_expired(&mut self, id: TransactionId, expired: TransactionExpiry, cx: &mut Cx) {
        if !self.transactions.discard(id) {
            return;
        }
        let TransactionExpiry { checkpoint, records, started_at: began } = expired;
        if checkpoint.is_some() || !cx.bug(bugs::EXPIRED_UNFENCED) {
            self.transactions.fence(id, expired);
        }
        let (task, generation, age) = (id.task, id.generation, cx.wall_clock().since(began));
        cx.probe(Probe::TransactionExpired);
        let event = Observation::TransactionExpired { task, generation, checkpoint, records, age };
        cx.observe(event);
    }

    /// Makes the records of committed transactions visible to readers.
    fn make_visible(&mut self, ids: &[TransactionId], cx: &mut Cx) {
        for id in ids {
            if let Some(open) = self.transactions.remove(*id).filter(|open| !open.is_visible) {
                report_published(*id, &open, cx);
            }
        }
        // Not synced: the frame only saves a restarted receiver from reporting them again.
        self.log.append(Frame::encode_all(&[Frame::CommitReported { ids: ids.to_vec() }]), cx);
    }

    /// Compacts the log by dropping finished transactions.
    fn rewrite(&mut self, cx: &mut Cx) {
        let mut frames = self.transactions.frames();
        let is_pre_commit = |frame: &Frame| matches!(frame, Frame::PreCommit { .. });
        if frames.iter().any(is_pre_commit) && cx.bug(bugs::PRE_COMMITS_COMPACTED) {
            frames.retain(|frame| !is_pre_commit(frame));
        }
        frames.extend(self.table.frames());
        frames.extend(self.topics.frames());
        self.log.rewrite(&frames, cx);
    }

    /// Rebuilds the state from the log, and publishes the transactions that are committed but not
    /// yet visible. Exits if the log is corrupt, because commits would be lost.
    fn recover(&mut self, log: &Payload, cx: &mut Cx) {
        assert!(
            self.transactions.iter_open().next().is_none(),
            "no transaction begins before the log is loaded"
        );
        let mut committed: Vec<TransactionId> = Vec::new();
        let mut unannounced = Vec::new();
        let bytes = log.bytes();
        let Ok((frames, valid_len)) = Frame::decode_log(bytes) else {
            cx.probe(Probe::LogRotten);
            return cx.exit();
        };
        if valid_len < bytes.len() {
            if self.log.confirm_torn_tail(log, cx) {
                self.log.truncate(&bytes[..valid_len], cx);
            }
            return;
        }
        // The log has only wall-clock times, and that clock may have been stepped, making a recent
        // transaction look expired. So every transaction gets the full timeout again.
        let expires = cx.now() + self.settings.transaction_timeout;
        for frame in frames {
            match frame {
                Frame::PreCommit { id, checkpoint, started_at: began, records } => {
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
                Frame::CommitReported { ids } => {
                    ids.iter().for_each(|id| drop(self.transactions.remove(*id)));
                    committed.retain(|id| !ids.contains(id));
                }
                Frame::Expired { transactions: of } => {
                    for (id, expired) in of {
                        self.transactions.discard(id);
                        self.transactions.fence(id, expired);
                    }
                }
                Frame::Rows { rows, .. } => rows.into_iter().for_each(|row| self.table.put(row)),
                Frame::Sums(batch) => drop(self.table.sums.add(&batch)),
                Frame::Appended { .. } => {}
                Frame::Task(transaction) => {
                    self.topics.apply(&transaction, None);
                    unannounced.push(transaction);
                }
                Frame::TasksReported => unannounced.clear(),
                Frame::Topics {
                    task,
                    transactions,
                    incarnation: life,
                    state,
                    bytes_per_key: key_weight,
                    inbox,
                } => {
                    self.topics.restore((task, transactions, life), (&state, key_weight), inbox);
                }
            }
        }
        for (id, open) in self.transactions.iter_open() {
            report_staged(id, open.checkpoint.expect("the log holds ended transactions"), open, cx);
        }
        self.table.report_recovered(cx);
        unannounced.iter().for_each(|transaction| self.topics.report_committed(transaction, cx));
        if !committed.is_empty() {
            self.make_visible(&committed, cx);
        }
        self.set_expiry_timer(cx);
    }
}

/// Notifies a sink that a transaction has timed out.
fn send_expired(
    id: TransactionId,
    expired: TransactionExpiry,
    request_generation: Generation,
    conn: ConnId,
    replies: &mut Replies,
    cx: &mut Cx,
) {
    let TransactionExpiry { checkpoint, records, started_at: began } = expired;
    let age = cx.wall_clock().since(began);
    let notice =
        ExpiredTransaction { id, requested_in: request_generation, checkpoint, records, age };
    replies.write(conn, Message::TransactionExpired(Arc::new(notice)), cx);
}

/// Reports the records of a pre-committed transaction.
fn report_staged(id: TransactionId, checkpoint: CheckpointId, open: &OpenTransaction, cx: &mut Cx) {
    let (task, generation, records) = (id.task, id.generation, open.records.outputs.len() as u32);
    let staged = |&SinkOutput { root, child, fingerprint: print }: &SinkOutput| {
        Observation::Staged { task, generation, checkpoint, root, child, print }
    };
    cx.observe_all(&open.records.outputs.iter().map(staged).collect::<Vec<_>>());
    cx.observe(Observation::PreCommitted { task, generation, checkpoint, records });
}

/// Reports that a transaction is visible, in one observation because it is published atomically.
fn report_published(id: TransactionId, open: &OpenTransaction, cx: &mut Cx) {
    let checkpoint = open.checkpoint.expect("only pre-committed transactions are shown");
    let (task, generation, records) = (id.task, id.generation, open.records.outputs.len() as u32);
    let commit = CommitNumber::WHOLE;
    cx.observe(Observation::Published { task, generation, checkpoint, records, commit });
}
