//! The log of one partition: segments of batches.

use alloc::sync::Arc;
use alloc::vec::Vec;

use smol_str::SmolStr;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::units::Names;

use crate::connectors::kafka::model::error::{TopicError, TopicResult};
use crate::connectors::kafka::model::record::{
    BatchContent, Marker, ProducerIdentity, StoredBatch, StoredRecord, TopicRecord,
};
use crate::connectors::kafka::model::sequences::{ProducerState, increment_sequence};
use crate::connectors::kafka::model::settings::{TimestampType, TopicSettings};

/// Records that a consumer can read (Kafka's `isolation.level`).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "an isolation level", plural = "isolation levels")]
pub enum Isolation {
    /// All records, including those of open and aborted transactions.
    ReadUncommitted,
    /// Records before the first open transaction, without aborted ones.
    ReadCommitted,
}

/// A batch in a produce request.
#[derive(Clone, Debug)]
pub(super) struct ProducerBatch {
    /// Producer and the sequence number of the first record; `None` without idempotence.
    pub(super) producer: Option<(ProducerIdentity, i32)>,
    /// Transactional id, if the batch belongs to a transaction.
    pub(super) transaction: Option<SmolStr>,
    /// At least one record.
    pub(super) records: Vec<TopicRecord>,
}

/// Reason why a batch was rejected. None of its records is appended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct BatchError {
    pub(super) error: TopicError,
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
}

impl LogSegment {
    pub(super) const fn new(base: u64, now: i64) -> Self {
        LogSegment { base, batches: Vec::new(), size: 0, modified: now }
    }

    pub(super) fn push(&mut self, batch: StoredBatch) {
        self.size += batch.size();
        self.batches.push(Arc::new(batch));
    }

    /// Returns the largest timestamp, or the time of the last change if the segment is empty.
    pub(super) fn largest_timestamp(&self) -> i64 {
        let newest = self.batches.iter().map(|batch| batch.max_timestamp).max();
        newest.unwrap_or(self.modified)
    }
}

/// Producer id, first offset and marker offset of an aborted transaction.
pub(super) type AbortedTransaction = (u64, [u64; 2]);

/// The log of a partition.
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
        let stored = batch.records.iter().zip(offset..).map(|(record, offset)| {
            let mut record = record.clone();
            if settings.timestamps == TimestampType::LogAppendTime {
                record.timestamp = now;
            }
            StoredRecord { offset, record }
        });
        let records: Vec<StoredRecord> = stored.collect();
        let newest = records.iter().map(|stored| stored.record.timestamp).max();
        let stored = StoredBatch {
            base_offset: offset,
            last_offset: (offset + records.len() as u64).saturating_sub(1),
            producer: batch.producer.map(|(producer, _)| producer),
            is_transactional: batch.transaction.is_some(),
            max_timestamp: newest.ok_or(TopicError::InvalidRecord)?,
            content: BatchContent::Records(records),
            delete_horizon: None,
        };
        validate(&stored, settings, now)?;
        if let Some((ProducerIdentity { id, epoch }, first)) = batch.producer {
            let sequences = [first, increment_sequence(first, batch.records.len() - 1)];
            let duplicate = self.producers.get(&id).map(|state| state.check(epoch, sequences));
            if let Some(offset) = duplicate.transpose()?.flatten() {
                return Ok(offset);
            }
            let state = self.producers.entry(id).or_insert_with(|| ProducerState::new(epoch));
            state.record_batch(epoch, sequences, [offset, stored.last_offset]);
            state.timestamp = stored.max_timestamp;
            if stored.is_transactional {
                state.transaction_start.get_or_insert(offset);
            }
        }
        self.push(stored, settings, now);
        Ok(offset)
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
        let ProducerIdentity { id, epoch } = producer;
        let state = self.producers.entry(id).or_insert_with(|| ProducerState::new(epoch));
        state.set_epoch(epoch);
        state.timestamp = now;
        let open = state.transaction_start.take().filter(|_| marker == Marker::Abort);
        self.aborted.extend(open.map(|first| (id, [first, self.end])));
        let stored = StoredBatch {
            base_offset: self.end,
            last_offset: self.end,
            producer: Some(producer),
            is_transactional: true,
            max_timestamp: now,
            content: BatchContent::Control(Some(marker)),
            delete_horizon: None,
        };
        self.push(stored, settings, now);
    }

    fn push(&mut self, batch: StoredBatch, settings: &TopicSettings, now: i64) {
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
        let at = self.segments.len() - 1;
        let active = Arc::make_mut(&mut self.segments[at]);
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
    pub fn range(&self, isolation: Isolation) -> core::ops::Range<u64> {
        let open = self.producers.values().filter_map(|state| state.transaction_start).min();
        let open = open.filter(|_| isolation == Isolation::ReadCommitted);
        self.start..open.map_or(self.end, |open| open.max(self.start))
    }

    /// Returns the records from offset `from` on, and the next offset to fetch. Reads whole batches
    /// of one segment up to `max_bytes`, but at least one. Fails if `from` is out of range.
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
        let first = self.segments.partition_point(|segment| segment.base <= from) - 1;
        let found = self.segments[first..].iter().map(|segment| {
            let skipped = segment.batches.partition_point(|batch| batch.last_offset < from);
            &segment.batches[skipped..]
        });
        let found = found.into_iter().find(|batches| !batches.is_empty()).unwrap_or_default();
        for batch in found.iter().take_while(|batch| batch.base_offset < end) {
            bytes += batch.size();
            if bytes > max_bytes && next > from {
                break;
            }
            next = batch.last_offset + 1;
            if isolation == Isolation::ReadUncommitted || !self.is_aborted(batch) {
                let new = batch.records().iter().filter(|stored| stored.offset >= from);
                records.extend(new.cloned());
            }
        }
        Ok((records, next))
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
        let found =
            segment.batches.iter().find_map(|one| one.offset_for_time(timestamp, self.start));
        found.filter(|(offset, _)| *offset < self.range(isolation).end)
    }

    /// Offset and timestamp of the first record or marker with the largest timestamp.
    pub fn offset_of_max_timestamp(&self) -> Option<(u64, i64)> {
        let batches = || self.segments.iter().flat_map(|segment| &segment.batches);
        let newest = batches().map(|batch| batch.max_timestamp).max()?;
        batches().find_map(|batch| batch.offset_for_time(newest, 0))
    }
}

/// Rejects a batch that is too large, or has a record with a missing key or an invalid timestamp.
fn validate(batch: &StoredBatch, settings: &TopicSettings, now: i64) -> Result<(), BatchError> {
    if batch.size() > settings.max_batch_bytes {
        return Err(TopicError::RecordTooLarge.into());
    }
    let (mut error, mut records) = (None, Vec::new());
    for (at, StoredRecord { record, .. }) in batch.records().iter().enumerate() {
        let age = now.saturating_sub(record.timestamp);
        if settings.cleanup.compact && record.key.is_none() {
            error = error.or(Some(TopicError::InvalidRecord));
        } else if age > settings.max_before || age < settings.max_after.saturating_neg() {
            error = Some(TopicError::InvalidTimestamp);
        } else {
            continue;
        }
        records.push(at);
    }
    error.map_or(Ok(()), |error| Err(BatchError { error, records }))
}
