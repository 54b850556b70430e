//! A broker's logs: the model's [`Topics`], and the journal that persists their changes.
//!
//! The first logs are the partitions of the input. Their batches share the records of the
//! [`InputLog`], so journal and replication carry only offsets, although their simulated sizes
//! include the records. The others are the [request logs](super::requests), if jobs write to the
//! broker. Snapshots replace their older entries, and the journal is then rewritten.
//!
//! A sole broker leaves the input in memory, as Kafka leaves it in the page cache. After a crash,
//! the producers send it again.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

use smol_str::SmolStr;
use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::Partition;
use stormglass_api::log::{InputLog, PartitionLog};
use stormglass_api::planted::BugSwitches;
use stormglass_cluster::cluster::topics_between_jobs::Isolation;
use stormglass_cluster::context::Cx;
use stormglass_cluster::probes::Probe;
use stormglass_cluster::services::durable_value::UnknownDiskState;
use stormglass_cluster::services::journal::{Journal, JournalEvent, service_log};
use stormglass_sim::node::{DiskError, DiskReply, DiskTicket};
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Size;

use crate::kafka::bugs;
use crate::kafka::model::broker::Topics;
use crate::kafka::model::log::{LeaderEpoch, ProducedRecords, ProducerBatch, TopicLog};
use crate::kafka::model::record::{
    BatchContent, ProducerIdentity, RecordSet, SharedRecords, StoredBatch, TopicPartition,
    TopicRecord,
};
use crate::kafka::model::settings::TopicSettings;
use crate::kafka::state::entry::{Entry, shared};
use crate::kafka::state::{INPUT_TOPIC, StateSnapshot};

const REQUESTS_TOPIC: SmolStr = SmolStr::new_static("__requests");
/// Segment size of the request log. Simulations last seconds, not days.
const REQUESTS_SEGMENT_BYTES: u64 = 64 << 10;
const RETAIN_FOREVER: i64 = -1;
/// Number of segments over which the retained records of a partition are spread.
const SEGMENTS_PER_RETENTION: i64 = 8;
/// Maximum time between the first and the last record of a batch.
const MAX_BATCH_SPAN: Span = Span::secs(1);
/// Minimum time between two runs of retention. Kafka's
/// `log.retention.check.interval.ms` is 5 minutes.
const CLEANUP_INTERVAL: Span = Span::millis(100);

/// Converts an instant to a timestamp of the model.
pub(super) const fn to_millis(at: Instant) -> i64 {
    (at.nanos() / 1_000_000) as i64
}

/// The input log and a partition index, which together supply the records of input batches.
#[derive(Debug)]
struct InputPartition(InputLog, usize);

impl RecordSet for InputPartition {
    fn record(&self, number: u64) -> TopicRecord {
        let record = self.0.partitions[self.1].record(number).expect("the input has the record");
        TopicRecord::new(to_millis(record.arrival), record.key(), record.value())
            .with_headers(record.headers())
    }
    fn size(&self, numbers: Range<u64>) -> u64 {
        self.0.partitions[self.1].size(numbers.start, numbers.end)
    }
}

/// A batch as it is written to disk and sent to followers.
#[derive(Clone, Debug, Encode, Decode)]
pub(super) struct BatchImage {
    base_offset: u64,
    last_offset: u64,
    leader_epoch: u32,
    max_timestamp: i64,
    /// The request log entry; `None` if the batch holds the input records at these offsets.
    entry: Option<Arc<Entry>>,
    /// Size of the batch in bytes.
    pub(super) size: u64,
}

impl From<&Arc<StoredBatch>> for BatchImage {
    fn from(batch: &Arc<StoredBatch>) -> Self {
        let StoredBatch { base_offset, last_offset, leader_epoch, max_timestamp, .. } = **batch;
        let (entry, size) = (batch.clone_shared(), batch.size());
        BatchImage { base_offset, last_offset, leader_epoch, max_timestamp, entry, size }
    }
}

/// A change of one log, as it is stored in the journal.
#[derive(Clone, Debug, Encode, Decode)]
pub(super) enum LogChange {
    Append(BatchImage),
    /// Removes the batches from this offset on.
    Truncate(u64),
    /// Removes all batches, and continues at this offset, after these leader epochs. The request
    /// log continues from a snapshot.
    RestartAt(u64, Vec<LeaderEpoch>, Option<Arc<StateSnapshot>>),
}

impl LogChange {
    /// Size in bytes of the records that the journal stores only as offsets or fingerprints.
    fn omitted_bytes(&self) -> u64 {
        match self {
            LogChange::Append(BatchImage { entry: Some(entry), .. }) => {
                let (_count, bytes) = entry.change.records();
                bytes
            }
            LogChange::Append(batch) => batch.size,
            LogChange::RestartAt(.., Some(snapshot)) => snapshot.value_bytes(),
            LogChange::Truncate(_) | LogChange::RestartAt(..) => 0,
        }
    }
}

pub(super) struct LogSetup<'a> {
    pub(super) service: &'a str,
    pub(super) input: &'a InputLog,
    /// Input partitions that this service hosts.
    pub(super) partitions: Vec<Partition>,
    pub(super) retention: Option<Span>,
    /// Partition numbers under which the controller knows the request logs.
    pub(super) requests: Vec<Partition>,
    /// Total size of new entries that triggers a snapshot.
    pub(super) snapshot_after: Size,
    pub(super) is_replicated: bool,
}

/// A log's name in the model, and its progress on disk.
#[derive(Clone, Debug)]
struct HostedLog {
    /// Partition number at the controller, and in the input.
    partition: Partition,
    name: TopicPartition,
    topic_id: u64,
    is_journaled: bool,
    /// End of the records that are on disk.
    durable_end: u64,
    /// Value of `durable_end` after the sync in progress.
    syncing_end: u64,
    /// The state at the start of a request log, unless that is offset 0.
    snapshot: Option<Arc<StateSnapshot>>,
}

/// The simulated producer of an input partition, which numbers its records by their offsets.
#[derive(Clone, Debug)]
struct InputProducer {
    records: Arc<dyn RecordSet>,
    retries_sent: usize,
}

/// The logs of one broker. In its methods, `index` is a position in `logs`.
#[derive(Clone, Debug)]
pub(super) struct BrokerLogs {
    pub(super) topics: Topics,
    input: InputLog,
    logs: Vec<HostedLog>,
    producers: Vec<InputProducer>,
    identity: ProducerIdentity,
    batch_span: Span,
    has_retention: bool,
    next_cleanup_at: Instant,
    /// `None` if no log is journaled.
    journal: Option<Journal>,
    /// Changes for the next sync, each with the index of its log.
    unsynced: Vec<(u16, LogChange)>,
    snapshot_after: u64,
    /// Size of the entries since the last snapshot.
    entry_bytes: u64,
    /// Whether the next sync replaces the journal.
    is_rewrite_due: bool,
}

impl BrokerLogs {
    pub(super) fn new(setup: LogSetup<'_>) -> Self {
        let LogSetup { input, retention, is_replicated, .. } = setup;
        let retention_ms = retention.map(|span| span.as_nanos().div_ceil(1_000_000) as i64);
        let segment_time = retention_ms.map_or(i64::MAX, |ms| ms / SEGMENTS_PER_RETENTION);
        let input_settings = TopicSettings {
            retention: retention_ms.unwrap_or(RETAIN_FOREVER),
            segment_time,
            max_batch_bytes: u64::MAX,
            ..TopicSettings::default()
        };
        let request_settings = TopicSettings {
            retention: RETAIN_FOREVER,
            segment_bytes: REQUESTS_SEGMENT_BYTES,
            max_batch_bytes: u64::MAX,
            ..TopicSettings::default()
        };
        let (mut topics, mut logs) = (Topics::default(), Vec::new());
        for (topic, partitions, settings, is_journaled) in [
            (INPUT_TOPIC, &setup.partitions[..], input_settings, is_replicated),
            (REQUESTS_TOPIC, setup.requests.as_slice(), request_settings, true),
        ] {
            topics.create(&topic, partitions.len() as u32, settings, 0).expect("the names differ");
            for (number, &partition) in (0..).zip(partitions) {
                let name = TopicPartition { topic: topic.clone(), partition: number };
                if is_journaled {
                    topics.log_mut(&name).expect("it was created").0.set_high_watermark(0);
                }
                logs.push(HostedLog {
                    partition,
                    name,
                    topic_id: topics.topic(&topic).expect("it was created").id,
                    is_journaled,
                    durable_end: 0,
                    syncing_end: 0,
                    snapshot: None,
                });
            }
        }
        let journal = || Journal::new(&service_log(setup.service));
        let mut broker_logs = BrokerLogs {
            identity: topics.init_producer(None, 0, 0),
            topics,
            input: InputLog::default(),
            journal: logs.iter().any(|log| log.is_journaled).then(journal),
            logs,
            producers: Vec::new(),
            batch_span: Span::millis(segment_time.min(MAX_BATCH_SPAN.as_millis()) as u64),
            has_retention: retention.is_some(),
            next_cleanup_at: Instant::ZERO,
            unsynced: Vec::new(),
            snapshot_after: setup.snapshot_after.0,
            entry_bytes: 0,
            is_rewrite_due: false,
        };
        broker_logs.set_input(input.clone());
        broker_logs
    }

    pub(super) const fn input(&self) -> &InputLog {
        &self.input
    }

    /// Replaces the records that the producers have not sent yet.
    pub(super) fn set_input(&mut self, input: InputLog) {
        let producer = |log: &HostedLog| {
            let records = Arc::new(InputPartition(input.clone(), log.partition.0.into()));
            InputProducer { records, retries_sent: 0 }
        };
        let input_logs = self.logs.iter().filter(|log| log.name.topic == INPUT_TOPIC);
        self.producers = input_logs.map(producer).collect();
        self.input = input;
    }

    pub(super) fn count(&self) -> usize {
        self.logs.len()
    }

    /// Number of logs that are partitions of the input. They come first.
    pub(super) fn input_count(&self) -> usize {
        self.producers.len()
    }

    pub(super) fn partition(&self, index: usize) -> Partition {
        self.logs[index].partition
    }

    pub(super) fn index_of(&self, partition: Partition) -> Option<usize> {
        self.logs.binary_search_by_key(&partition, |log| log.partition).ok()
    }

    pub(super) fn records(&self, index: usize) -> &PartitionLog {
        &self.input.partitions[usize::from(self.partition(index).0)]
    }

    pub(super) fn name(&self, index: usize) -> &TopicPartition {
        &self.logs[index].name
    }

    pub(super) fn log(&self, index: usize) -> &TopicLog {
        let HostedLog { topic_id, name, .. } = &self.logs[index];
        self.topics.log_by_id(*topic_id, name.partition).expect("no topic is deleted")
    }

    pub(super) fn log_mut(&mut self, index: usize) -> &mut TopicLog {
        self.topics.log_mut(&self.logs[index].name).expect("no topic is deleted").0
    }

    /// Returns the offsets that consumers can read.
    pub(super) fn readable(&self, index: usize) -> Range<u64> {
        self.log(index).range(Isolation::ReadUncommitted)
    }

    pub(super) fn durable_end(&self, index: usize) -> u64 {
        self.logs[index].durable_end
    }

    /// Appends the input records that have arrived, as the leader. Producers send a record until it
    /// is committed, so they continue at the end of the log.
    pub(super) fn produce(&mut self, index: usize, cx: &mut Cx) {
        let now = cx.elapsed();
        let mut from = self.log(index).end();
        let end = self.records(index).end_after(from, now);
        // Split the records into batches that span at most `batch_span`.
        while from < end {
            let input = self.records(index);
            let until = input.arrival(from).expect("it has arrived") + self.batch_span;
            let fits = input.arrival(end - 1) <= Some(until);
            let to = if fits { end } else { input.end_after(from, until) };
            let batch = self.input_batch(index, from..to);
            let offset = self.append(index, &batch, now);
            assert_eq!(offset, from, "a record's offset is its sequence number");
            from = to;
        }
        // Send the producer retries that are due.
        while let Some(retries) = self.input.repeats.get(usize::from(self.partition(index).0))
            && let Some(retry) = retries.get(self.producers[index].retries_sent)
            && retry.at <= now
        {
            let offset = retry.offset;
            self.producers[index].retries_sent += 1;
            self.send_again(index, offset, cx);
        }
    }

    /// Resends the batch that contains this record, as a producer does when it gets no
    /// acknowledgement.
    fn send_again(&mut self, index: usize, offset: u64, cx: &mut Cx) {
        let (log, now) = (self.log(index), to_millis(cx.elapsed()));
        let Some(sent) = log.batch_from(offset) else { return };
        let batch = self.input_batch(index, sent.base_offset..sent.last_offset + 1);
        let end = log.end();
        // The answer is the batch's offset, or an error if five later batches have arrived.
        let _ = self.topics.append(&self.logs[index].name, &batch, now);
        assert_eq!(self.log(index).end(), end, "a batch that is sent again is not appended again");
        cx.probe(Probe::RepeatRecognised);
    }

    /// Builds the batch in which the producer sends the input records with these offsets.
    fn input_batch(&self, index: usize, numbers: Range<u64>) -> ProducerBatch {
        let last = self.records(index).arrival(numbers.end - 1).expect("it has arrived");
        let (set, max_timestamp) = (Arc::clone(&self.producers[index].records), to_millis(last));
        ProducerBatch {
            producer: Some((self.identity, numbers.start as i32)),
            transaction: None,
            records: ProducedRecords::Shared(SharedRecords { set, numbers, max_timestamp }),
        }
    }

    /// Appends a valid batch as the leader, and returns its offset.
    fn append(&mut self, index: usize, batch: &ProducerBatch, now: Instant) -> u64 {
        let appended = self.topics.append(&self.logs[index].name, batch, to_millis(now));
        let (offset, _) = appended.expect("the broker's own batches are valid");
        if self.logs[index].is_journaled {
            let stored = self.log(index).batch_from(offset);
            let image = BatchImage::from(stored.expect("it was appended"));
            self.unsynced.push((index as u16, LogChange::Append(image)));
        }
        offset
    }

    /// Appends an entry to a request log as the leader, and returns its offset.
    pub(super) fn append_entry(&mut self, index: usize, entry: &Arc<Entry>, now: Instant) -> u64 {
        self.entry_bytes += entry.size(0..1);
        let records = ProducedRecords::Shared(shared(entry, 1, entry.at));
        let batch = ProducerBatch { producer: None, transaction: None, records };
        self.append(index, &batch, now)
    }

    /// Returns the entries of a request log in a range of offsets.
    pub(super) fn entries(
        &self,
        index: usize,
        offsets: Range<u64>,
    ) -> impl Iterator<Item = (u64, &Entry)> {
        let log = self.log(index);
        (offsets.start..offsets.end.min(log.end())).filter_map(move |offset| {
            let batch = log.batch_from(offset).filter(|batch| batch.base_offset == offset)?;
            Some((offset, batch.shared()?))
        })
    }

    pub(super) fn snapshot(&self, index: usize) -> Option<&Arc<StateSnapshot>> {
        self.logs[index].snapshot.as_ref()
    }

    /// Whether the entries since the last snapshot exceed both the configured size and the
    /// journal's size after that snapshot.
    pub(super) fn is_snapshot_due(&self) -> bool {
        let last = self.journal.as_ref().map_or(0, Journal::rewritten_size);
        self.entry_bytes >= self.snapshot_after.max(last) && !self.is_rewriting()
    }

    /// Replaces the entries before an offset by the state after them.
    pub(super) fn set_snapshot(&mut self, index: usize, offset: u64, snapshot: StateSnapshot) {
        let name = self.name(index).clone();
        self.topics.delete_records(&name, Some(offset)).expect("applied entries are readable");
        self.logs[index].snapshot = Some(Arc::new(snapshot));
    }

    /// Replaces the journal, after new snapshots.
    pub(super) fn rewrite(&mut self, cx: &mut Cx) {
        (self.entry_bytes, self.is_rewrite_due) = (0, true);
        self.clean_up(cx);
        self.sync(cx);
    }

    /// Whether the journal is being replaced, or is about to be.
    pub(super) fn is_rewriting(&self) -> bool {
        self.is_rewrite_due || self.journal.as_ref().is_some_and(Journal::is_rewriting)
    }

    /// Returns the changes that restore all logs.
    fn contents(&self) -> Vec<(u16, LogChange)> {
        let mut changes = Vec::new();
        for index in (0..self.logs.len()).filter(|index| self.logs[*index].is_journaled) {
            let (log, start) = (self.log(index), self.readable(index).start);
            let snapshot = self.logs[index].snapshot.clone();
            changes
                .push((index as u16, LogChange::RestartAt(start, log.epochs().into(), snapshot)));
            let batches = log.batches_from(start).flatten();
            changes.extend(batches.map(|batch| (index as u16, LogChange::Append(batch.into()))));
        }
        changes
    }

    /// Appends a leader's batch as a follower, unless the log has it.
    pub(super) fn append_replica(&mut self, index: usize, batch: &BatchImage, now: Instant) {
        if batch.last_offset >= self.log(index).end() {
            self.change(index, LogChange::Append(batch.clone()), now);
        }
    }

    /// Changes a log as a follower.
    pub(super) fn change(&mut self, index: usize, change: LogChange, now: Instant) {
        self.unsynced.push((index as u16, change.clone()));
        self.apply(index, change, to_millis(now));
    }

    /// Applies a change, from the leader or from the journal, to the log in memory.
    fn apply(&mut self, index: usize, change: LogChange, now: i64) {
        let hosted = &mut self.logs[index];
        let (log, settings) = self.topics.log_mut(&hosted.name).expect("no topic is deleted");
        match change {
            LogChange::Append(image) => {
                let BatchImage { base_offset, last_offset, leader_epoch, max_timestamp, .. } =
                    image;
                // A trim can move the start of the log into a batch of the input.
                let base_offset = base_offset.max(log.end());
                let (producer, records) = match &image.entry {
                    Some(entry) => {
                        self.entry_bytes += entry.size(0..1);
                        (None, shared(entry, 1, max_timestamp))
                    }
                    None => {
                        let set = Arc::clone(&self.producers[index].records);
                        let numbers = base_offset..last_offset + 1;
                        (Some(self.identity), SharedRecords { set, numbers, max_timestamp })
                    }
                };
                let batch = StoredBatch {
                    base_offset,
                    last_offset,
                    producer,
                    base_sequence: base_offset as i32,
                    leader_epoch,
                    is_transactional: false,
                    max_timestamp,
                    content: BatchContent::Shared(records),
                    delete_horizon: None,
                };
                log.append_replica(batch, settings, now);
            }
            LogChange::Truncate(end) => log.truncate(end, now),
            LogChange::RestartAt(start, epochs, snapshot) => {
                log.restart_at(start, &epochs, now);
                if snapshot.is_some() {
                    (hosted.snapshot, self.entry_bytes) = (snapshot, 0);
                }
            }
        }
        log.assert_consistent();
        hosted.durable_end = hosted.durable_end.min(log.end());
        hosted.syncing_end = hosted.syncing_end.min(log.end());
    }

    /// Whether retention should run now.
    pub(super) fn is_cleanup_due(&self, now: Instant) -> bool {
        self.has_retention && now >= self.next_cleanup_at
    }

    /// Deletes old segments.
    pub(super) fn clean_up(&mut self, cx: &mut Cx) {
        let now = cx.elapsed();
        self.next_cleanup_at = now + CLEANUP_INTERVAL;
        if self.has_retention {
            let bug = Some(bugs::SEGMENT_EXPIRES_EARLY).filter(|bug| cx.bug(*bug));
            self.topics.planted = BugSwitches::new(bug);
        }
        self.topics.apply_retention(to_millis(now));
        self.topics.assert_cleaned_up(to_millis(now));
    }

    pub(super) fn start(&self, cx: &mut Cx) {
        if let Some(journal) = &self.journal {
            journal.start(cx);
        }
    }

    /// Whether the journal is loaded.
    pub(super) fn is_ready(&self) -> bool {
        self.journal.as_ref().is_none_or(Journal::is_ready)
    }

    pub(super) fn is_synced(&self) -> bool {
        !self.is_syncing() && self.unsynced.is_empty()
    }

    fn is_syncing(&self) -> bool {
        self.journal.as_ref().is_some_and(Journal::is_syncing)
    }

    /// Writes the changes to disk, unless a sync is in progress.
    pub(super) fn sync(&mut self, cx: &mut Cx) {
        if self.is_syncing() || self.unsynced.is_empty() && !self.is_rewrite_due {
            return;
        }
        for index in 0..self.logs.len() {
            if self.logs[index].is_journaled {
                self.logs[index].syncing_end = self.log(index).end();
            }
        }
        let is_rewrite = core::mem::take(&mut self.is_rewrite_due);
        let contents = is_rewrite.then(|| self.contents());
        let changes = contents.as_ref().unwrap_or(&self.unsynced);
        let omitted = changes.iter().map(|(_, change)| change.omitted_bytes()).sum();
        let journal = self.journal.as_mut().expect("only journaled logs have changes");
        match is_rewrite {
            true => journal.rewrite(changes, omitted, cx),
            false => journal.write(changes, omitted, cx),
        }
        self.unsynced.clear();
    }

    /// Handles a completed disk operation. Returns true if the logs were loaded, or more of their
    /// data became durable.
    ///
    /// # Errors
    /// If the operation failed or the journal is corrupt; the process must restart.
    pub(super) fn on_disk(
        &mut self,
        ticket: DiskTicket,
        result: Result<&DiskReply, &DiskError>,
        cx: &mut Cx,
    ) -> Result<bool, UnknownDiskState> {
        let Some(journal) = &mut self.journal else { return Ok(false) };
        match journal.on_disk::<(u16, LogChange)>(ticket, result, cx)? {
            JournalEvent::Nothing => return Ok(false),
            JournalEvent::Loaded(changes) => {
                for (index, change) in changes.into_iter().flatten() {
                    self.apply(index.into(), change, to_millis(cx.elapsed()));
                }
                for index in 0..self.logs.len() {
                    self.logs[index].durable_end = self.log(index).end();
                }
            }
            JournalEvent::Synced => {
                self.logs.iter_mut().for_each(|log| log.durable_end = log.syncing_end);
                self.sync(cx);
            }
        }
        Ok(true)
    }
}
