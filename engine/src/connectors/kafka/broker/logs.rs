//! The logs of a broker: the model's [`Topics`], and the journal that has their changes on disk.
//!
//! The first logs are the partitions of the input. Their batches share the records of the
//! [`InputLog`], so journal and replication carry only offsets, and are charged for the records.
//! The last log is `__consumer_offsets`, if the broker stores offsets.
//!
//! A sole broker leaves the input in memory, as Kafka leaves it in the page cache. After a crash,
//! the producers send it again.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

use smol_str::SmolStr;
use stormglass_sim::node::{DiskError, DiskReply, DiskTicket};
use stormglass_sim::time::{Instant, Span};

use crate::connectors::kafka::bugs;
use crate::connectors::kafka::model::broker::Topics;
use crate::connectors::kafka::model::log::{Isolation, ProducedRecords, ProducerBatch, TopicLog};
use crate::connectors::kafka::model::record::{
    BatchContent, ProducerIdentity, RecordSet, SharedRecords, StoredBatch, StoredRecord,
    TopicPartition, TopicRecord,
};
use crate::connectors::kafka::model::settings::{CleanupPolicy, TopicSettings};
use crate::model::codec::{Decode, Encode};
use crate::model::ids::Partition;
use crate::model::log::InputLog;
use crate::names::Probe;
use crate::planted::BugSwitches;
use crate::protocol::Cx;
use crate::services::durable_value::UnknownDiskState;
use crate::services::journal::{Journal, JournalEvent};

const INPUT_TOPIC: SmolStr = SmolStr::new_static("input");
const OFFSETS_TOPIC: SmolStr = SmolStr::new_static("__consumer_offsets");
/// Segment size of `__consumer_offsets`. Kafka's is 100 MiB; simulations last seconds, not days.
const OFFSETS_SEGMENT_BYTES: u64 = 2 << 10;
/// Number of segments over which the retained records of a partition are spread.
const SEGMENTS_PER_RETENTION: i64 = 8;
/// Maximum time between the first and the last record of a batch.
const MAX_BATCH_SPAN: Span = Span::secs(1);
/// Minimum time between two runs of retention and compaction. Kafka's
/// `log.retention.check.interval.ms` is 5 minutes.
const CLEANUP_INTERVAL: Span = Span::millis(100);

/// Converts an instant to a timestamp of the model.
pub(super) const fn to_millis(at: Instant) -> i64 {
    (at.nanos() / 1_000_000) as i64
}

/// A partition of the input, as the records of batches.
#[derive(Debug)]
struct InputPartition(InputLog, usize);

impl RecordSet for InputPartition {
    fn record(&self, number: u64) -> TopicRecord {
        let record = &self.0.partitions[self.1].records()[number as usize];
        TopicRecord::new(to_millis(record.arrival), record.key(), record.value())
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
    /// `None` for the records of the input at these offsets.
    records: Option<Vec<StoredRecord>>,
    /// Size of the batch in bytes.
    pub(super) size: u64,
}

impl From<&Arc<StoredBatch>> for BatchImage {
    fn from(batch: &Arc<StoredBatch>) -> Self {
        let StoredBatch { base_offset, last_offset, leader_epoch, max_timestamp, .. } = **batch;
        let is_shared = matches!(batch.content, BatchContent::Shared(_));
        let (records, size) = ((!is_shared).then(|| batch.records().into_owned()), batch.size());
        BatchImage { base_offset, last_offset, leader_epoch, max_timestamp, records, size }
    }
}

/// A change of a log.
#[derive(Clone, Debug, Encode, Decode)]
pub(super) enum LogChange {
    Append(BatchImage),
    /// Removes the batches from this offset on.
    Truncate(u64),
    /// Removes all batches, and continues at this offset.
    RestartAt(u64),
}

/// A log's name in the model, and its progress on disk.
#[derive(Clone, Debug)]
struct HostedLog {
    name: TopicPartition,
    is_journaled: bool,
    /// End of the records that are on disk.
    durable_end: u64,
    /// Value of `durable_end` after the sync in progress.
    syncing_end: u64,
}

/// The simulated producer of an input partition, which numbers its records by their offsets.
#[derive(Clone, Debug)]
struct InputProducer {
    records: Arc<dyn RecordSet>,
    /// Number of the input's retries that were sent.
    retries_sent: usize,
}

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
    /// Changes for the next sync.
    unsynced: Vec<(Partition, LogChange)>,
}

impl BrokerLogs {
    pub(super) fn new(
        input: InputLog,
        retention: Option<Span>,
        is_replicated: bool,
        stores_offsets: bool,
    ) -> Self {
        let retention_ms = retention.map(|span| span.as_nanos().div_ceil(1_000_000) as i64);
        let segment_time = retention_ms.map_or(i64::MAX, |ms| ms / SEGMENTS_PER_RETENTION);
        let input_settings = TopicSettings {
            retention: retention_ms.unwrap_or(-1),
            segment_time,
            max_batch_bytes: u64::MAX,
            ..TopicSettings::default()
        };
        let offsets_settings = TopicSettings {
            cleanup: CleanupPolicy { compact: true, delete: false },
            segment_bytes: OFFSETS_SEGMENT_BYTES,
            max_batch_bytes: u64::MAX,
            ..TopicSettings::default()
        };
        let (mut topics, mut logs) = (Topics::default(), Vec::new());
        for (topic, count, settings, is_journaled) in [
            (INPUT_TOPIC, input.partitions.len() as u32, input_settings, is_replicated),
            (OFFSETS_TOPIC, stores_offsets.into(), offsets_settings, true),
        ] {
            topics.create(&topic, count, settings, 0).expect("the names differ");
            for partition in 0..count {
                let name = TopicPartition { topic: topic.clone(), partition };
                if is_journaled {
                    topics.log_mut(&name).expect("it was created").0.set_high_watermark(0);
                }
                logs.push(HostedLog { name, is_journaled, durable_end: 0, syncing_end: 0 });
            }
        }
        let mut all = BrokerLogs {
            identity: topics.init_producer(None, 0, 0),
            topics,
            input: InputLog::default(),
            journal: logs.iter().any(|log| log.is_journaled).then(|| Journal::new("broker/logs")),
            logs,
            producers: Vec::new(),
            batch_span: Span::millis(segment_time.min(MAX_BATCH_SPAN.as_millis()) as u64),
            has_retention: retention.is_some(),
            next_cleanup_at: Instant::ZERO,
            unsynced: Vec::new(),
        };
        all.set_input(input);
        all
    }

    pub(super) const fn input(&self) -> &InputLog {
        &self.input
    }

    /// Replaces the records that the producers have not sent yet.
    pub(super) fn set_input(&mut self, input: InputLog) {
        let producer = |at| {
            let records = Arc::new(InputPartition(input.clone(), at));
            InputProducer { records, retries_sent: 0 }
        };
        self.producers = (0..input.partitions.len()).map(producer).collect();
        self.input = input;
    }

    /// Number of logs.
    pub(super) fn count(&self) -> usize {
        self.logs.len()
    }

    pub(super) fn name(&self, at: usize) -> &TopicPartition {
        &self.logs[at].name
    }

    pub(super) fn log(&self, at: usize) -> &TopicLog {
        self.topics.log(&self.logs[at].name).expect("no topic is deleted")
    }

    pub(super) fn log_mut(&mut self, at: usize) -> &mut TopicLog {
        self.topics.log_mut(&self.logs[at].name).expect("no topic is deleted").0
    }

    /// Returns the offsets that consumers can read.
    pub(super) fn readable(&self, at: usize) -> Range<u64> {
        self.log(at).range(Isolation::ReadUncommitted)
    }

    /// Returns the end of a log's records that are on disk.
    pub(super) fn durable_end(&self, at: usize) -> u64 {
        self.logs[at].durable_end
    }

    /// Appends the input records that have arrived, as the leader. Producers send a record until it
    /// is committed, so they continue at the end of the log.
    pub(super) fn produce(&mut self, at: usize, cx: &mut Cx) {
        let now = cx.elapsed();
        let mut from = self.log(at).end();
        let end = self.input.partitions[at].end_after(from, now);
        while from < end {
            let input = &self.input.partitions[at];
            let until = input.records()[from as usize].arrival + self.batch_span;
            let fits = input.records()[end as usize - 1].arrival <= until;
            let to = if fits { end } else { input.end_after(from, until) };
            let batch = self.input_batch(at, from..to);
            let offset = self.append(at, &batch, now);
            assert_eq!(offset, from, "a record's offset is its sequence number");
            from = to;
        }
        while let Some(retries) = self.input.repeats.get(at)
            && let Some(retry) = retries.get(self.producers[at].retries_sent)
            && retry.at <= now
        {
            let offset = retry.offset;
            self.producers[at].retries_sent += 1;
            self.send_again(at, offset, cx);
        }
    }

    /// Sends the batch with this record again, as a producer that has got no acknowledgement.
    fn send_again(&mut self, at: usize, offset: u64, cx: &mut Cx) {
        let (log, now) = (self.log(at), to_millis(cx.elapsed()));
        let Some(sent) = log.batches_from(offset).flatten().next() else { return };
        let (batch, end) =
            (self.input_batch(at, sent.base_offset..sent.last_offset + 1), log.end());
        // The answer is the batch's offset, or an error if five later batches have arrived.
        let _ = self.topics.append(&self.logs[at].name, &batch, now);
        assert_eq!(self.log(at).end(), end, "a batch that is sent again is not appended again");
        cx.probe(Probe::RepeatRecognised);
    }

    fn input_batch(&self, at: usize, numbers: Range<u64>) -> ProducerBatch {
        let last = &self.input.partitions[at].records()[numbers.end as usize - 1];
        let (set, max_timestamp) =
            (Arc::clone(&self.producers[at].records), to_millis(last.arrival));
        ProducerBatch {
            producer: Some((self.identity, numbers.start as i32)),
            transaction: None,
            records: ProducedRecords::Shared(SharedRecords { set, numbers, max_timestamp }),
        }
    }

    /// Appends a valid batch as the leader, and returns its offset.
    pub(super) fn append(&mut self, at: usize, batch: &ProducerBatch, now: Instant) -> u64 {
        let appended = self.topics.append(&self.logs[at].name, batch, to_millis(now));
        let (offset, _) = appended.expect("the broker's own batches are valid");
        if self.logs[at].is_journaled {
            let stored = self.log(at).batches_from(offset).flatten().next();
            let image = BatchImage::from(stored.expect("it was appended"));
            self.unsynced.push((Partition(at as u16), LogChange::Append(image)));
        }
        offset
    }

    /// Appends a leader's batch as a follower, unless the log has it.
    pub(super) fn append_replica(&mut self, at: usize, batch: &BatchImage, now: Instant) {
        if batch.base_offset >= self.log(at).end() {
            self.change(at, LogChange::Append(batch.clone()), now);
        }
    }

    /// Changes a log as a follower.
    pub(super) fn change(&mut self, at: usize, change: LogChange, now: Instant) {
        self.unsynced.push((Partition(at as u16), change.clone()));
        self.apply(at, change, to_millis(now));
    }

    fn apply(&mut self, at: usize, change: LogChange, now: i64) {
        let hosted = &mut self.logs[at];
        let (log, settings) = self.topics.log_mut(&hosted.name).expect("no topic is deleted");
        match change {
            LogChange::Append(image) => {
                let BatchImage { base_offset, last_offset, leader_epoch, max_timestamp, .. } =
                    image;
                let producer = image.records.is_none().then_some(self.identity);
                let shared = || {
                    let set = Arc::clone(&self.producers[at].records);
                    let numbers = base_offset..last_offset + 1;
                    BatchContent::Shared(SharedRecords { set, numbers, max_timestamp })
                };
                let batch = StoredBatch {
                    base_offset,
                    last_offset,
                    producer,
                    base_sequence: base_offset as i32,
                    leader_epoch,
                    is_transactional: false,
                    max_timestamp,
                    content: image.records.map_or_else(shared, BatchContent::Records),
                    delete_horizon: None,
                };
                log.append_replica(batch, settings, now);
            }
            LogChange::Truncate(end) => log.truncate(end, now),
            LogChange::RestartAt(start) => log.restart_at(start, now),
        }
        hosted.durable_end = hosted.durable_end.min(log.end());
        hosted.syncing_end = hosted.syncing_end.min(log.end());
    }

    /// Whether retention or compaction should run now.
    pub(super) fn is_cleanup_due(&self, now: Instant) -> bool {
        (self.has_retention || self.journal.is_some()) && now >= self.next_cleanup_at
    }

    /// Deletes old segments, and compacts `__consumer_offsets`.
    pub(super) fn clean_up(&mut self, cx: &mut Cx) {
        let now = cx.elapsed();
        self.next_cleanup_at = now + CLEANUP_INTERVAL;
        if self.has_retention {
            let bug = Some(bugs::SEGMENT_EXPIRES_EARLY).filter(|bug| cx.bug(*bug));
            self.topics.planted = BugSwitches::new(bug);
            self.topics.apply_retention(to_millis(now));
        }
        self.topics.compact(to_millis(now));
    }

    pub(super) fn start(&self, cx: &mut Cx) {
        self.journal.iter().for_each(|journal| journal.start(cx));
    }

    /// Whether the journal is loaded.
    pub(super) fn is_ready(&self) -> bool {
        self.journal.as_ref().is_none_or(Journal::is_ready)
    }

    /// Whether all changes are on disk.
    pub(super) fn is_synced(&self) -> bool {
        !self.is_syncing() && self.unsynced.is_empty()
    }

    fn is_syncing(&self) -> bool {
        self.journal.as_ref().is_some_and(Journal::is_syncing)
    }

    /// Writes the changes to disk, unless a sync is in progress.
    pub(super) fn sync(&mut self, cx: &mut Cx) {
        if self.is_syncing() || self.unsynced.is_empty() {
            return;
        }
        for at in 0..self.logs.len() {
            self.logs[at].syncing_end = self.log(at).end();
        }
        let shared_size = |(_, change): &(Partition, LogChange)| match change {
            LogChange::Append(batch) if batch.records.is_none() => batch.size,
            _ => 0,
        };
        let changes = core::mem::take(&mut self.unsynced);
        let journal = self.journal.as_mut().expect("only journaled logs have changes");
        journal.write(&changes, changes.iter().map(shared_size).sum(), cx);
    }

    /// Handles a completed disk operation. Returns true if the logs were loaded, or more of them is
    /// durable.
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
        match journal.on_disk::<(Partition, LogChange)>(ticket, result, cx)? {
            JournalEvent::Nothing => return Ok(false),
            JournalEvent::Loaded(changes) => {
                for (partition, change) in changes.into_iter().flatten() {
                    self.apply(usize::from(partition.0), change, to_millis(cx.elapsed()));
                }
                for at in 0..self.logs.len() {
                    self.logs[at].durable_end = self.log(at).end();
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
