//! The state machine of a broker's request log: committed offsets, the topics of sinks, and the
//! topics of jobs with changelogs. All of them are in one instance of the model.
//!
//! Each broker applies the committed entries, and so has the same state. That state depends only on
//! the entries, which carry the clock. A snapshot keeps what later entries can depend on: records
//! that were readable before it are deleted, unless their topic is compacted.
//!
//! A *request log* is a replicated log whose *entries* are the requests of jobs. With several
//! brokers there are several such logs, one of which is the transaction coordinator's. *The model*
//! is `Topics`, a model of Kafka without I/O. A `Reporter` passes effects to the checkers, and is
//! on only for the entries that this broker appended as the leader.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use smol_str::{SmolStr, format_smolstr};
use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::{ComponentId, Generation, Partition, Root, ServiceId, TaskId};
use stormglass_api::planted::BugSwitches;
use stormglass_cluster::cluster::Cluster;
use stormglass_cluster::cluster::deployments::deployment_of;
use stormglass_cluster::cluster::topics_between_jobs::Isolation;
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::topics::TaskTransaction;
use stormglass_cluster::micro_batches::sum_tables::SumTables;
use stormglass_cluster::model::sums::BatchUpdate;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::acking::AckingEvent;
use stormglass_cluster::observation::input::InputEvent;
use stormglass_cluster::probes::Probe;
use stormglass_cluster::services::replies::Replies;
use stormglass_sim::node::ConnId;
use stormglass_sim::sorted::SortedMap;

use super::bugs;
use super::layout::{COORDINATOR_LOG, LogLayout};
use super::messages::EntryResult;
use super::model::broker::Topics;
use super::model::membership::GroupMember;
use super::model::record::TopicPartition;
use super::model::settings::BrokerSettings;
use super::settings::{Acks, KafkaSettings};

pub(super) mod changelog_topics;
pub(super) mod entry;
mod forwards;
mod markers;
pub(super) mod read_topic;
pub(super) mod shared_topics;
mod sink_topics;

use changelog_topics::{ChangelogTopics, SavedTaskTopics};
use entry::{Entry, LogRequest, Reporter, StateChange, UpsertedRow};
use forwards::{ForwardedRecord, Forwards};
use markers::{Participants, WrittenMarkers};
use read_topic::ReadTopic;
use shared_topics::SharedPartitions;
use sink_topics::{SinkTopics, SinkTransaction};

pub(super) const INPUT_TOPIC: SmolStr = SmolStr::new_static("input");
/// Milliseconds between two runs of retention and compaction, and for which the model remembers an
/// idle producer. Kafka's intervals are minutes and days.
const CLEANUP_INTERVAL_MS: i64 = 1_000;

#[derive(Clone, Debug)]
pub(super) struct LogSettings {
    pub(super) layout: Arc<LogLayout>,
    /// Index of the log in the [layout](super::layout).
    pub(super) number: u16,
    /// Partition number under which the controller knows the log.
    pub(super) partition: Partition,
    pub(super) kafka: KafkaSettings,
    /// Whether this is a named service, and not `broker` or `sink-system`, in which each job has
    /// its own topics.
    pub(super) is_named: bool,
}

/// Next sequence number of each producer id, with its task and generation.
type Sequences = SortedMap<(TaskId, Generation, u64), u32>;

#[derive(Clone, Debug)]
pub(super) struct BrokerState {
    pub(super) log: LogSettings,
    sequences: Sequences,
    pub(super) forwards: Forwards,
    pub(super) cluster: Arc<Cluster>,
    pub(super) topics: Topics,
    pub(super) sinks: SinkTopics,
    pub(super) changelogs: ChangelogTopics,
    /// Rows of aggregating sinks.
    sums: SumTables,
    /// Newest generation that has made a request.
    pub(super) generation: Generation,
    /// Times in milliseconds.
    now: i64,
    next_cleanup_at: i64,
    /// Commits, with the offsets of their entries, that may not have been reported to the checkers
    /// yet.
    unreported: VecDeque<(u64, CommittedWrite)>,
}

/// An applied write whose report a new leader may have to repeat.
#[derive(Clone, Debug, Encode, Decode)]
enum CommittedWrite {
    OfSink(SinkTransaction),
    OfTask(Arc<TaskTransaction>),
    Abort(SinkTransaction),
    /// Records of a producer outside a transaction.
    Batch {
        entry: Arc<Entry>,
        is_duplicate: bool,
    },
}

/// The state after some entries, as it is written to disk and sent to a replica that is far behind.
#[derive(Clone, Debug, Encode, Decode)]
pub(super) struct StateSnapshot {
    generation: Generation,
    now: i64,
    offsets: Vec<(ComponentId, Partition, u64)>,
    transactions: Vec<SinkTransaction>,
    rows: Vec<UpsertedRow>,
    sums: Vec<BatchUpdate>,
    tasks: Vec<SavedTaskTopics>,
    unreported: Vec<(u64, CommittedWrite)>,
    /// `None` on a sole broker.
    links: Option<LogLinks>,
}

/// The part of a snapshot that concerns producers and other logs.
#[derive(Clone, Debug, Default, Encode, Decode)]
struct LogLinks {
    sequences: Sequences,
    participants: Participants,
    markers: WrittenMarkers,
    forwards: Forwards,
}

/// Returns the identity under which a spout commits. Its tasks are assigned their partitions, as in
/// Storm and Flink, so they are not members of the group.
fn spout_group(component: ComponentId) -> GroupMember {
    GroupMember { group: format_smolstr!("{component}"), ..GroupMember::default() }
}

fn input_partition(partition: Partition) -> TopicPartition {
    TopicPartition { topic: INPUT_TOPIC, partition: partition.0.into() }
}

impl BrokerState {
    pub(super) fn new(
        cluster: &Arc<Cluster>,
        service: ServiceId,
        partitions: Option<u16>,
        log: LogSettings,
    ) -> Self {
        let partitions = if log.number == COORDINATOR_LOG { partitions } else { Some(1) };
        let mut topics = Topics::new(BrokerSettings {
            producer_expiration: CLEANUP_INTERVAL_MS,
            transactional_id_expiration: CLEANUP_INTERVAL_MS,
            ..BrokerSettings::default()
        });
        let mut sinks = SinkTopics::new(cluster, service, partitions, &mut topics);
        if log.is_named {
            let names = sinks.uncompacted(&topics);
            sinks.shared = SharedPartitions::new(cluster, service, &log.layout, log.number, names);
        }
        let mut read = cluster
            .shared_topics
            .published
            .filter(|join| sinks.sinks().any(|sink| sink.id == join.sink));
        if let Some(topic) = read.as_mut()
            && log.layout.read.contains(&log.number)
        {
            // Divide the record limit among the partitions.
            let index = u64::from(log.number - log.layout.read.start);
            topic.limit = topic.limit.map(|limit| (limit + index) / u64::from(topic.partitions));
        }
        sinks.read = read.map(|topic| Box::new(ReadTopic::new(topic, &mut topics)));
        BrokerState {
            log,
            sequences: Sequences::new(),
            forwards: Forwards::default(),
            sinks,
            cluster: Arc::clone(cluster),
            topics,
            changelogs: ChangelogTopics::default(),
            sums: SumTables::default(),
            generation: Generation(0),
            now: 0,
            next_cleanup_at: 0,
            unreported: VecDeque::new(),
        }
    }

    /// Returns the topic that another job reads, if there is one.
    pub(super) fn read_topic(&self) -> Option<&ReadTopic> {
        self.sinks.read.as_deref()
    }

    pub(super) fn committed_offset(&self, spout: ComponentId, partition: Partition) -> Option<u64> {
        self.topics
            .group(&spout_group(spout).group)?
            .committed_offset(&input_partition(partition))
            .ok()?
    }

    fn offsets(&self) -> Vec<(ComponentId, Partition, u64)> {
        let mut committed = Vec::new();
        for spout in self.cluster.topology.spouts() {
            let group = self.topics.group(&spout_group(spout.id).group).into_iter();
            let offsets = group.flat_map(|group| group.offsets());
            for (name, offset) in offsets {
                committed.push((spout.id, Partition(name.partition as u16), offset));
            }
        }
        committed
    }

    /// Commits an offset, and returns whether it is new. Offsets never decrease, because every
    /// record below them is finished.
    fn commit_offset(&mut self, spout: ComponentId, partition: Partition, offset: u64) -> bool {
        let is_new = self.committed_offset(spout, partition) < Some(offset);
        if is_new {
            let (member, name) = (spout_group(spout), input_partition(partition));
            let stored = self.topics.commit_offset(&member, &name, offset, self.now);
            stored.expect("a group without members accepts any commit");
        }
        is_new
    }

    /// Returns the time in milliseconds at which an entry must advance the clock.
    pub(super) fn next_expiry(&self) -> Option<i64> {
        self.sinks.next_expiry().filter(|_| self.log.number == COORDINATOR_LOG)
    }

    pub(super) const fn participants(&self) -> &Participants {
        &self.sinks.participants
    }

    /// Returns the logs that have yet to confirm markers or records.
    pub(super) fn awaited_logs(&self) -> impl Iterator<Item = u16> {
        let for_markers = self.participants().unwritten().map(|(_, log)| log);
        for_markers.chain(self.forwards.unconfirmed().map(|(log, ..)| log))
    }

    /// Whether other logs have confirmed all markers and records.
    pub(super) fn is_settled(&self) -> bool {
        self.awaited_logs().next().is_none()
    }

    /// Returns the answer to an applied request of another log, unless it was outdated.
    pub(super) fn confirm(&self, entry: &Entry) -> Option<LogRequest> {
        match &entry.change {
            StateChange::WriteMarkers(sent_at, all)
                if *sent_at == self.sinks.markers.coordinator_offset =>
            {
                let written = all.iter().map(|&(id, _)| (id, self.sinks.readable_records(id)));
                let change = StateChange::MarkersWritten(self.log.number, written.collect());
                Some(LogRequest { log: COORDINATOR_LOG, change })
            }
            StateChange::Foreign(_) if !self.sinks.markers.readable.is_empty() => {
                let written = self.sinks.markers.readable.iter().map(|(id, all)| (*id, Some(*all)));
                let change = StateChange::MarkersWritten(self.log.number, written.collect());
                Some(LogRequest { log: COORDINATOR_LOG, change })
            }
            &StateChange::Forward(log, ..) => {
                let end = *self.forwards.received.get(&log)?;
                Some(LogRequest { log, change: StateChange::Forwarded(self.log.number, end) })
            }
            _ => None,
        }
    }

    /// Applies the entry at an offset. `from` is the connection of its client, if that is known.
    pub(super) fn apply(
        &mut self,
        offset: u64,
        entry: &Entry,
        from: Option<ConnId>,
        reporter: &mut Reporter,
    ) -> EntryResult {
        let generation = entry.generation;
        if deployment_of(generation) > deployment_of(self.generation) {
            // These tables belong to tasks, so each deployment has its own.
            self.sums = SumTables::default();
        }
        self.generation = self.generation.max(generation);
        // Forget the commits that had been reported when this entry was appended.
        while self.unreported.pop_front_if(|(written_at, _)| *written_at < entry.reported).is_some()
        {
        }
        self.advance_clock(entry.at, reporter);
        let result = match entry.change {
            StateChange::Sequenced { producer, sequence, .. } => {
                self.apply_once(offset, entry, producer, sequence, reporter)
            }
            _ => {
                reporter.written(entry);
                self.apply_change(offset, entry, from, reporter)
            }
        };
        let now = self.now;
        for published in self.sinks.take_readable(&mut self.topics, now) {
            if reporter.is_on {
                published.report_published(reporter.cx);
            }
            self.unreported.push_back((offset, CommittedWrite::OfSink(published)));
        }
        if let Some(read) = &mut self.sinks.read {
            read.advance(&self.topics, matches!(entry.change, StateChange::Seal), now);
        }
        result
    }

    /// Applies a producer's request if it is the next one. A commit can be repeated.
    fn apply_once(
        &mut self,
        offset: u64,
        entry: &Entry,
        producer: u64,
        sequence: u32,
        reporter: &mut Reporter,
    ) -> EntryResult {
        let producer = (entry.task, entry.generation, producer);
        let next = self.sequences.get(&producer).copied().unwrap_or(0);
        if next == 0 {
            // The task's older generations are fenced from now on.
            let is_alive = |task: TaskId, generation: Generation| {
                task != entry.task || generation >= entry.generation
            };
            self.sequences.retain(|&(task, generation, _), _| is_alive(task, generation));
            self.sinks.markers.ended.retain(|&(task, generation), _| is_alive(task, generation));
        }
        // Without `acks=all`, a producer does not know that earlier records were lost.
        if sequence > next && self.log.kafka.acks == Acks::All {
            return EntryResult { is_refused: true, lost: Vec::new() };
        }
        // With idempotence, a retry is acknowledged without being applied again. Commits are
        // applied again, so that they return their result.
        let is_retry =
            sequence < next && self.log.kafka.is_idempotent() && !entry.change.is_commit();
        let is_partition = self.log.number != COORDINATOR_LOG;
        if is_retry && !(is_partition && reporter.cx.bug(bugs::RETRY_APPENDED_AGAIN)) {
            reporter.probe(Probe::ProducerRetryRecognised);
            return EntryResult::default();
        }
        if let StateChange::Append(_) | StateChange::Upsert(..) | StateChange::Sums(..) =
            entry.change.content()
        {
            let is_duplicate = sequence < next && !self.log.kafka.is_idempotent();
            self.report_batch(offset, entry, is_duplicate, reporter);
            let entry = Arc::new(entry.clone());
            self.unreported.push_back((offset, CommittedWrite::Batch { entry, is_duplicate }));
        }
        let result = self.apply_change(offset, entry, None, reporter);
        if !result.is_refused {
            self.sequences.insert(producer, next.max(sequence + 1));
        }
        result
    }

    /// Reports a committed batch of records that was written outside a transaction.
    fn report_batch(
        &self,
        offset: u64,
        entry: &Entry,
        is_duplicate: bool,
        reporter: &mut Reporter,
    ) {
        let (partition, generation) = (self.log.partition, entry.generation);
        let StateChange::Sequenced { order, .. } = entry.change else {
            unreachable!("a producer numbers its batches")
        };
        let batch =
            InputEvent::BatchCommitted { partition, offset, generation, order, is_duplicate };
        reporter.observe(Observation::Input(batch));
        reporter.written(entry);
    }

    /// Applies the change in an entry to the topics, offsets and transactions.
    fn apply_change(
        &mut self,
        offset: u64,
        entry: &Entry,
        from: Option<ConnId>,
        reporter: &mut Reporter,
    ) -> EntryResult {
        let Entry { task, generation, .. } = *entry;
        let (now, mut result) = (self.now, EntryResult::default());
        let BrokerState { topics, sinks, .. } = self;
        match entry.change.content() {
            StateChange::Nothing | StateChange::Seal => {}
            StateChange::Sequenced { .. } => unreachable!("a request has one sequence number"),
            &StateChange::AddPartition(id, log, ref records) => {
                match sinks.write(id, None, records, topics, now) {
                    Some(_) => sinks.participants.add(id, log),
                    None => result.is_refused = true,
                }
            }
            StateChange::WriteMarkers(sent_at, markers) => {
                sinks.write_markers(*sent_at, markers, topics, now, reporter.cx);
            }
            StateChange::Foreign(open) => {
                let frees_all = open.is_empty() && sinks.held_back(now).is_some();
                if !(frees_all && reporter.cx.bug(bugs::STABLE_OFFSET_STUCK)) {
                    sinks.set_foreign(open, topics, now);
                }
                if self.log.number != COORDINATOR_LOG {
                    sinks.note_readable(topics, now);
                }
            }
            StateChange::MarkersWritten(log, written) => {
                sinks.participants.on_written(*log, written)
            }
            &StateChange::Offsets(component, ref positions) => {
                for &(partition, offset) in positions {
                    if self.commit_offset(component, partition, offset) {
                        let next = Root::new(partition, offset);
                        reporter
                            .observe(Observation::Acking(AckingEvent::Kept { component, next }));
                    }
                }
            }
            &StateChange::Write(id, checkpoint, ref records) => {
                let written = sinks.write(id, checkpoint, records, topics, now);
                result.is_refused = written.is_none();
                if result.is_refused {
                    reporter.probe(Probe::LateTransactionWrite);
                }
                if let Some(ended) = written
                    && checkpoint.is_some()
                {
                    if reporter.is_on {
                        ended.report_staged(reporter.cx);
                    }
                    if reporter.cx.bug(bugs::VISIBLE_BEFORE_COMPLETE) {
                        sinks.commit(&[id], topics, now);
                    }
                }
            }
            StateChange::Append(records) => {
                sinks.append(task, generation, records, topics, now);
                sinks.append_texts(&records.texts, topics, now);
            }
            StateChange::Upsert(rows, _, texts) => {
                sinks.append_texts(texts, topics, now);
                sinks.upsert(rows, topics, now);
            }
            StateChange::Sums(update, _) => {
                let keys = self.sums.add(update);
                if reporter.is_on {
                    self.sums.report(task, keys, reporter.cx);
                }
            }
            StateChange::Commit(ids) => result.lost = sinks.commit(ids, topics, now),
            StateChange::Recover(ids) => {
                if sinks.is_any_open(ids) {
                    reporter.probe(Probe::CommitRecovered);
                }
                result.lost = sinks.commit(ids, topics, now);
                for aborted in sinks.abort_older(task, generation, ids, topics, now) {
                    reporter.probe(Probe::TransactionsAborted);
                    reporter.observe(aborted.abort());
                    self.unreported.push_back((offset, CommittedWrite::Abort(aborted)));
                }
            }
            StateChange::Forward(log, first, records) => {
                for (number, record) in (*first..).zip(records) {
                    if !self.forwards.accept(*log, number)
                        && !reporter.cx.bug(bugs::COMMIT_COMPLETED_TWICE)
                    {
                        continue;
                    }
                    match record {
                        ForwardedRecord::ToInbox(data) => {
                            self.changelogs.receive(data, topics, now)
                        }
                        ForwardedRecord::ToReader(text) => {
                            sinks.append_texts(core::slice::from_ref(text), topics, now)
                        }
                    }
                }
            }
            StateChange::Forwarded(log, end) => self.forwards.on_confirmed(*log, *end),
            StateChange::Task(transaction) => {
                if self.changelogs.is_next(transaction, reporter.cx) {
                    let is_sink = !transaction.records.outputs.is_empty();
                    let output = is_sink.then(|| sinks.partition_of(task, generation, topics));
                    let (mut batches, mut texts) =
                        (&transaction.emitted[..], &transaction.records.texts[..]);
                    // Inboxes and output are in other logs, so forward these records instead of
                    // appending them here.
                    if self.log.layout.has_task_logs {
                        self.forwards.add(transaction, &self.log.layout);
                        batches = &[];
                        texts = &[];
                    }
                    self.changelogs.commit(transaction, from, batches, output, topics, now);
                    sinks.append_texts(texts, topics, now);
                    ChangelogTopics::report_committed(transaction, reporter);
                    let commit = CommittedWrite::OfTask(Arc::clone(transaction));
                    self.unreported.push_back((offset, commit));
                }
            }
        }
        result
    }

    /// Runs the model's periodic tasks.
    fn advance_clock(&mut self, to: i64, reporter: &mut Reporter) {
        self.now = self.now.max(to);
        let is_expiry_due = self.next_expiry().is_some_and(|expiry| expiry <= self.now);
        let BrokerState { topics, now, .. } = self;
        if is_expiry_due && !reporter.cx.are_timeouts_suspended() {
            self.sinks.expire(topics, *now, reporter);
        }
        if *now >= self.next_cleanup_at {
            self.next_cleanup_at = *now + CLEANUP_INTERVAL_MS;
            topics.forget_expired(*now);
            topics.apply_retention(*now);
            topics.assert_cleaned_up(*now);
            let compacted = &self.sinks.compacted;
            if !compacted.is_empty()
                || self.sinks.read.as_ref().is_some_and(|read| read.awaits_readers())
            {
                let bug = Some(bugs::NEWEST_RECORD_COMPACTED).filter(|bug| reporter.cx.bug(*bug));
                topics.planted = BugSwitches::new(bug);
                topics.compact(*now);
            }
            for partition in compacted {
                topics.log(partition).expect("no topic is deleted").assert_mostly_compacted();
            }
        }
    }

    /// Sends updates to the subscribers of the tasks whose topics have changed.
    pub(super) fn send_updates(&mut self, replies: &mut Replies, cx: &mut Cx) {
        self.changelogs.send_updates(&self.topics, &self.cluster, replies, cx);
    }

    /// Reports the state, and the last commits, whose reports a crash may have cut off.
    pub(super) fn report_all(&self, cx: &mut Cx) {
        for (component, partition, offset) in self.offsets() {
            let next = Root::new(partition, offset);
            cx.observe(Observation::Acking(AckingEvent::Kept { component, next }));
        }
        for (offset, commit) in &self.unreported {
            match commit {
                CommittedWrite::Abort(aborted) => cx.observe(aborted.abort()),
                CommittedWrite::Batch { entry, is_duplicate } => {
                    let reporter = &mut Reporter { cx, is_on: true };
                    self.report_batch(*offset, entry, *is_duplicate, reporter);
                }
                CommittedWrite::OfSink(published) => {
                    published.report_staged(cx);
                    published.report_published(cx);
                }
                CommittedWrite::OfTask(transaction) => {
                    ChangelogTopics::report_committed(
                        transaction,
                        &mut Reporter { cx, is_on: true },
                    );
                }
            }
        }
        if self.log.number != COORDINATOR_LOG {
            // A row listing must cover the whole service, so only the coordinator's log reports
            // one.
            return;
        }
        self.sinks.report_all(self.now, cx);
        let rows = self.sinks.rows(&self.topics);
        rows.iter().for_each(|row| cx.observe(row.kept()));
        let rows = (rows.len() + self.sums.report_all(cx)) as u64;
        if rows > 0 {
            cx.observe(Observation::RowsKept { rows });
        }
    }

    pub(super) fn keeps_all_rows(&self) -> bool {
        self.sinks.keeps_all_rows()
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = Observation> {
        self.sinks.rows(&self.topics).into_iter().map(|row| row.kept())
    }

    /// Takes a snapshot, and deletes the records that the snapshot omits.
    pub(super) fn snapshot(&mut self, cx: &mut Cx) -> StateSnapshot {
        let uncompacted = self.sinks.uncompacted(&self.topics);
        for partition in uncompacted {
            let log = self.topics.log(&partition).expect("no topic is deleted");
            let stable = log.range(Isolation::ReadCommitted).end;
            self.topics.delete_records(&partition, Some(stable)).expect("the offset is readable");
        }
        let mut transactions = self.sinks.transactions();
        let is_pre_committed = |transaction: &SinkTransaction| transaction.checkpoint.is_some();
        if transactions.iter().any(is_pre_committed) && cx.bug(bugs::PRE_COMMITS_COMPACTED) {
            transactions.retain(|transaction| !is_pre_committed(transaction));
        }
        StateSnapshot {
            links: (self.log.layout.count > 1).then(|| LogLinks {
                sequences: self.sequences.clone(),
                participants: self.sinks.participants.clone(),
                markers: self.sinks.markers.clone(),
                forwards: self.forwards.clone(),
            }),
            generation: self.generation,
            now: self.now,
            offsets: self.offsets(),
            transactions,
            rows: self.sinks.rows(&self.topics),
            sums: self.sums.updates(),
            tasks: self.changelogs.save(&self.topics),
            unreported: self.unreported.iter().cloned().collect(),
        }
    }

    /// Asserts that restoring a snapshot into this empty state reproduces it. Few runs would
    /// otherwise exercise the restore.
    pub(super) fn assert_restores(mut self, saved: &StateSnapshot) {
        self.restore(saved);
        let BrokerState { topics, sinks, .. } = &self;
        assert_eq!((self.generation, self.now), (saved.generation, saved.now));
        assert!(self.offsets() == saved.offsets, "a snapshot restores the offsets");
        assert!(sinks.has_exactly(&saved.transactions), "a snapshot restores the transactions");
        assert!(sinks.rows(topics).encode() == saved.rows.encode(), "a snapshot restores the rows");
        assert!(self.sums.updates().encode() == saved.sums.encode(), "a snapshot restores sums");
        assert_eq!(self.unreported.len(), saved.unreported.len());
        let tasks = self.changelogs.save(&self.topics);
        assert!(tasks.encode() == saved.tasks.encode(), "a snapshot restores the topics of tasks");
    }

    pub(super) fn restore(&mut self, snapshot: &StateSnapshot) {
        (self.generation, self.now) = (snapshot.generation, snapshot.now);
        for &(spout, partition, offset) in &snapshot.offsets {
            self.commit_offset(spout, partition, offset);
        }
        self.sinks.restore(&snapshot.transactions, &mut self.topics);
        self.sinks.upsert(&snapshot.rows, &mut self.topics, self.now);
        snapshot.sums.iter().for_each(|update| drop(self.sums.add(update)));
        self.changelogs.restore(&snapshot.tasks, &mut self.topics, self.now);
        self.unreported = snapshot.unreported.iter().cloned().collect();
        let links = snapshot.links.clone().unwrap_or_default();
        (self.sequences, self.forwards) = (links.sequences, links.forwards);
        (self.sinks.participants, self.sinks.markers) = (links.participants, links.markers);
    }
}

impl StateSnapshot {
    /// Size in bytes of the values that the snapshot stores only as fingerprints.
    pub(super) fn value_bytes(&self) -> u64 {
        self.transactions.iter().map(SinkTransaction::value_bytes).sum()
    }
}
