//! The log of one partition: segments of batches.
//!
//! Part of the Kafka model, which has no I/O. Times are milliseconds on the broker's clock.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

use smol_str::SmolStr;
use stormglass_api::codec::{Decode, Encode};
use stormglass_cluster::cluster::topics_between_jobs::Isolation;
use stormglass_sim::sorted::SortedMap;

use crate::kafka::model::error::{TopicError, TopicResult};
use crate::kafka::model::record::{
    BatchContent, Marker, ProducerIdentity, SharedRecords, StoredBatch, StoredRecord, TopicRecord,
};
use crate::kafka::model::sequences::{ProducerState, increment_sequence};
use crate::kafka::model::settings::{TimestampType, TopicSettings};

mod checker;

/// A batch in a produce request.
#[derive(Clone, Debug)]
pub struct ProducerBatch {
    /// Producer and the sequence number of the first record; `None` without idempotence.
    pub producer: Option<(ProducerIdentity, i32)>,
    /// Transactional id, if the batch belongs to a transaction.
    pub transaction: Option<SmolStr>,
    /// The records to append.
    pub records: ProducedRecords,
}

/// The records of a produced batch; at least one.
#[derive(Clone, Debug)]
pub enum ProducedRecords {
    /// Records that the batch owns, and that the broker validates.
    Owned(Vec<TopicRecord>),
    /// Records whose keys and timestamps the broker neither validates nor changes.
    Shared(SharedRecords),
}

/// The first offset of a leader's epoch (KIP-101).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct LeaderEpoch {
    pub(super) epoch: u32,
    pub(super) start: u64,
}

/// Reason why a batch was rejected. None of its records is appended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BatchError {
    /// The error for the batch as a whole.
    pub error: TopicError,
    /// Indexes of the invalid records; empty if the error concerns the whole batch.
    pub(super) records: Vec<usize>,
}

impl From<TopicError> for BatchError {
    fn from(error: TopicError) -> Self {
        BatchError { error, records: Vec::new() }
    }
}

/// A log segment. The last segment of a partition is the active one.
#[derive(Clone, Debug)]
pub struct LogSegment {
    /// Base offset: the lowest offset that the segment can hold.
    pub base: u64,
    /// Batches in offset order.
    pub batches: Vec<Arc<StoredBatch>>,
    pub(super) size: u64,
    /// Time of the last change.
    pub(super) modified: i64,
    max_timestamp: Option<i64>,
}

impl LogSegment {
    pub(super) const fn new(base: u64, now: i64) -> Self {
        LogSegment { base, batches: Vec::new(), size: 0, modified: now, max_timestamp: None }
    }

    pub(super) fn push(&mut self, batch: StoredBatch) {
        self.size += batch.size();
        self.max_timestamp = self.max_timestamp.max(Some(batch.max_timestamp));
        self.batches.push(Arc::new(batch));
    }

    /// Returns the largest timestamp, or the time of the last change if the segment is empty.
    pub(super) fn largest_timestamp(&self) -> i64 {
        self.max_timestamp.unwrap_or(self.modified)
    }
}

/// Producer id, first offset and marker offset of an aborted transaction.
pub(super) type AbortedTransaction = (u64, [u64; 2]);

/// The log of one partition, with the state of the producers that write to it.
#[derive(Clone, Debug)]
pub struct TopicLog {
    /// Never empty.
    pub(super) segments: Vec<Arc<LogSegment>>,
    pub(super) start: u64,
    pub(super) end: u64,
    /// First offset that has not been compacted.
    pub(super) first_dirty: u64,
    pub(super) producers: SortedMap<u64, ProducerState>,
    pub(super) aborted: Vec<AbortedTransaction>,
    /// Leader epochs in ascending order.
    pub(super) epochs: Vec<LeaderEpoch>,
    /// End of the readable records; `None` if a record is readable as soon as it is appended.
    pub(super) high_watermark: Option<u64>,
}

impl TopicLog {
    pub(super) fn new(now: i64) -> Self {
        TopicLog {
            segments: Vec::from([Arc::new(LogSegment::new(0, now))]),
            start: 0,
            end: 0,
            first_dirty: 0,
            producers: SortedMap::new(),
            aborted: Vec::new(),
            epochs: Vec::new(),
            high_watermark: None,
        }
    }

    /// Appends a batch and returns the offset of its first record.
    pub(super) fn append(
        &mut self,
        batch: &ProducerBatch,
        settings: &TopicSettings,
        now: i64,
    ) -> Result<u64, BatchError> {
        let offset = self.end;
        let (count, newest, content) = match &batch.records {
            ProducedRecords::Shared(shared) => {
                let count = shared.numbers.end - shared.numbers.start;
                (count, Some(shared.max_timestamp), BatchContent::Shared(shared.clone()))
            }
            ProducedRecords::Owned(records) => {
                let stored = records.iter().cloned().zip(offset..).map(|(mut record, offset)| {
                    if settings.timestamps == TimestampType::LogAppendTime {
                        record.timestamp = now;
                    }
                    StoredRecord { offset, record }
                });
                let stored: Vec<StoredRecord> = stored.collect();
                let newest = stored.iter().map(|stored| stored.record.timestamp).max();
                (stored.len() as u64, newest, BatchContent::Records(stored))
            }
        };
        let stored = StoredBatch {
            base_offset: offset,
            last_offset: (offset + count).saturating_sub(1),
            producer: batch.producer.map(|(producer, _)| producer),
            base_sequence: batch.producer.map_or(0, |(_, first)| first),
            leader_epoch: self.leader_epoch(),
            is_transactional: batch.transaction.is_some(),
            max_timestamp: newest.ok_or(TopicError::InvalidRecord)?,
            content,
            delete_horizon: None,
        };
        validate(&stored, settings, now)?;
        // A retried batch is not appended again: return the offset that it got the first time.
        if let Some(ProducerIdentity { id, epoch }) = stored.producer
            && let Some(state) = self.producers.get(&id)
            && let Some(offset) = state.check(epoch, sequences(&stored))?
        {
            return Ok(offset);
        }
        self.push(stored, settings, now);
        Ok(offset)
    }

    fn leader_epoch(&self) -> u32 {
        self.epochs.last().map_or(0, |last| last.epoch)
    }

    /// Updates the sequence numbers and the open transaction of a batch's producer. An abort marker
    /// also records the aborted range.
    pub(super) fn track_producer(&mut self, batch: &StoredBatch) {
        let Some(ProducerIdentity { id, epoch }) = batch.producer else { return };
        let state = self.producers.entry(id).or_insert_with(|| ProducerState::new(epoch));
        state.timestamp = batch.max_timestamp;
        if let BatchContent::Control(marker) = batch.content {
            state.set_epoch(epoch);
            let open = state.transaction_start.take().filter(|_| marker == Some(Marker::Abort));
            return self.aborted.extend(open.map(|first| (id, [first, batch.last_offset])));
        }
        state.record_batch(epoch, sequences(batch), [batch.base_offset, batch.last_offset]);
        if batch.is_transactional {
            state.transaction_start.get_or_insert(batch.base_offset);
        }
    }

    /// Appends the marker that ends the producer's transaction in this partition, with the broker's
    /// time.
    pub(super) fn append_marker(
        &mut self,
        producer: ProducerIdentity,
        marker: Marker,
        settings: &TopicSettings,
        now: i64,
    ) {
        let stored = StoredBatch {
            base_offset: self.end,
            last_offset: self.end,
            producer: Some(producer),
            base_sequence: 0,
            leader_epoch: self.leader_epoch(),
            is_transactional: true,
            max_timestamp: now,
            content: BatchContent::Control(Some(marker)),
            delete_horizon: None,
        };
        self.push(stored, settings, now);
    }

    /// Appends a batch without validation, first rolling a new segment if the active one is full or
    /// too old.
    pub(super) fn push(&mut self, batch: StoredBatch, settings: &TopicSettings, now: i64) {
        self.track_producer(&batch);
        let active = self.active();
        // `segment.ms` compares record timestamps, not the clock, so it applies only on an append.
        let is_expired = active.batches.first().is_some_and(|first| {
            batch.max_timestamp.saturating_sub(first.max_timestamp) > settings.segment_time
        });
        let is_full = active.size + batch.size() > settings.segment_bytes;
        if is_expired || is_full && !active.batches.is_empty() {
            self.roll(now);
        }
        self.end = batch.last_offset + 1;
        let last = self.segments.len() - 1;
        let active = Arc::make_mut(&mut self.segments[last]);
        active.modified = now;
        active.push(batch);
    }

    pub(super) fn active(&self) -> &LogSegment {
        &self.segments[self.segments.len() - 1]
    }

    pub(super) fn roll(&mut self, now: i64) {
        self.segments.push(Arc::new(LogSegment::new(self.end, now)));
    }

    /// Returns the stored segments, including markers and empty batches.
    pub fn segments(&self) -> &[Arc<LogSegment>] {
        &self.segments
    }

    /// Returns the offsets that a consumer can read. With `read_committed` the range ends at the
    /// last stable offset: the first record of the oldest open transaction.
    pub fn range(&self, isolation: Isolation) -> Range<u64> {
        let mut end = self.high_watermark.map_or(self.end, |committed| committed.min(self.end));
        if isolation == Isolation::ReadCommitted {
            end = self
                .producers
                .values()
                .filter_map(|producer| producer.transaction_start)
                .fold(end, u64::min);
        }
        self.start..end.max(self.start)
    }

    /// Returns the log end offset: that of the next record, which may be above the high watermark.
    pub const fn end(&self) -> u64 {
        self.end
    }

    /// Returns the first batch that ends at or after an offset. Most readers ask for the last one.
    pub(crate) fn batch_from(&self, from: u64) -> Option<&Arc<StoredBatch>> {
        let last = self.active().batches.last().filter(|last| last.base_offset == from);
        last.or_else(|| self.batches_from(from).find_map(<[_]>::first))
    }

    /// Returns the batches that end at or after an offset, segment by segment.
    pub fn batches_from(&self, from: u64) -> impl Iterator<Item = &[Arc<StoredBatch>]> {
        let first = self.segments.partition_point(|segment| segment.base <= from).saturating_sub(1);
        self.segments[first..].iter().map(move |segment| {
            let batches = &segment.batches[..];
            // Most readers are at the end.
            let skipped = match batches.last() {
                Some(last) if last.last_offset < from => batches.len(),
                Some(last) if last.base_offset <= from => batches.len() - 1,
                _ => batches.partition_point(|batch| batch.last_offset < from),
            };
            &batches[skipped..]
        })
    }

    /// Returns the records from offset `from` on, and the next offset to fetch. Reads whole batches
    /// of one segment up to `max_bytes`, but at least one.
    ///
    /// # Errors
    /// [`TopicError::OffsetOutOfRange`] if `from` is out of range.
    pub fn fetch(
        &self,
        from: u64,
        isolation: Isolation,
        max_bytes: u64,
    ) -> TopicResult<(Vec<StoredRecord>, u64)> {
        if from < self.start || from > self.end {
            return Err(TopicError::OffsetOutOfRange);
        }
        let end = self.range(isolation).end;
        let (mut records, mut next, mut bytes) = (Vec::new(), from, 0);
        // Compaction may have removed everything after the offset in its own segment.
        let unread =
            self.batches_from(from).find(|batches| !batches.is_empty()).unwrap_or_default();
        for batch in unread.iter().take_while(|batch| batch.base_offset < end) {
            bytes += batch.size();
            if bytes > max_bytes && next > from {
                break;
            }
            next = batch.last_offset + 1;
            if isolation == Isolation::ReadUncommitted || !self.is_aborted(batch) {
                records
                    .extend(batch.records().iter().filter(|stored| stored.offset >= from).cloned());
            }
        }
        Ok((records, next))
    }

    /// Returns the batches that a consumer with `read_committed` receives, without copying them.
    pub fn committed_batches(&self) -> impl Iterator<Item = &StoredBatch> {
        let Range { start, end } = self.range(Isolation::ReadCommitted);
        let stable =
            self.batches_from(start).flatten().take_while(move |batch| batch.base_offset < end);
        let has_records = |batch: &&StoredBatch| !matches!(batch.content, BatchContent::Control(_));
        stable.map(|batch| &**batch).filter(has_records).filter(|batch| !self.is_aborted(batch))
    }

    /// Returns the producer id and the first offset of each aborted transaction that overlaps some
    /// offsets. A consumer with `read_committed` drops their batches.
    pub fn aborted_in(&self, offsets: Range<u64>) -> impl Iterator<Item = (u64, u64)> {
        let overlapping = self
            .aborted
            .iter()
            .filter(move |(_, [first, marker])| *first < offsets.end && *marker >= offsets.start);
        overlapping.map(|(producer, [first, _])| (*producer, *first))
    }

    pub(super) fn is_aborted(&self, batch: &StoredBatch) -> bool {
        let Some(producer) = batch.producer.filter(|_| batch.is_transactional) else {
            return false;
        };
        // The batch is aborted if the producer's next aborted transaction began at or before it.
        let before = self.aborted.partition_point(|(_, [_, marker])| *marker <= batch.last_offset);
        let next = self.aborted[before..].iter().find(|(id, _)| *id == producer.id);
        next.is_some_and(|(_, [first, _])| *first <= batch.last_offset)
    }

    /// Returns the offset and timestamp of the first record or marker at or after `timestamp`. As
    /// in Kafka, only the first segment that has such a timestamp is searched.
    pub fn offset_for_time(&self, timestamp: i64, isolation: Isolation) -> Option<(u64, i64)> {
        let segment =
            self.segments.iter().find(|segment| segment.largest_timestamp() >= timestamp)?;
        let first_match =
            segment.batches.iter().find_map(|batch| batch.offset_for_time(timestamp, self.start));
        first_match.filter(|(offset, _)| *offset < self.range(isolation).end)
    }

    /// Offset and timestamp of the first record or marker with the largest timestamp.
    pub fn offset_of_max_timestamp(&self) -> Option<(u64, i64)> {
        let batches = || self.segments.iter().flat_map(|segment| &segment.batches);
        let newest = batches().map(|batch| batch.max_timestamp).max()?;
        batches().find_map(|batch| batch.offset_for_time(newest, 0))
    }
}

/// Returns the first and the last sequence number of a batch.
fn sequences(batch: &StoredBatch) -> [i32; 2] {
    let later = (batch.last_offset - batch.base_offset) as usize;
    [batch.base_sequence, increment_sequence(batch.base_sequence, later)]
}

/// Rejects a batch that is too large, or has a record with a missing key or an invalid timestamp.
fn validate(batch: &StoredBatch, settings: &TopicSettings, now: i64) -> Result<(), BatchError> {
    if batch.size() > settings.max_batch_bytes {
        return Err(TopicError::RecordTooLarge.into());
    }
    let BatchContent::Records(stored) = &batch.content else { return Ok(()) };
    let (mut error, mut records) = (None, Vec::new());
    for (index, StoredRecord { record, .. }) in stored.iter().enumerate() {
        let age = now.saturating_sub(record.timestamp);
        if settings.cleanup.compact && record.key.is_none() {
            error = error.or(Some(TopicError::InvalidRecord));
        } else if age > settings.max_before || age < settings.max_after.saturating_neg() {
            error = Some(TopicError::InvalidTimestamp);
        } else {
            continue;
        }
        records.push(index);
    }
    error.map_or(Ok(()), |error| Err(BatchError { error, records }))
}
