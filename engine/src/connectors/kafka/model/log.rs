//! The log of one partition: segments of batches.

use alloc::sync::Arc;
use alloc::vec::Vec;

use smol_str::SmolStr;
use stormglass_sim::sorted::SortedMap;

use crate::connectors::kafka::model::error::{TopicError, TopicResult};
use crate::connectors::kafka::model::record::{
    BatchContent, Marker, ProducerIdentity, StoredBatch, StoredRecord, TopicRecord,
};
use crate::connectors::kafka::model::sequences::{ProducerState, next};
use crate::connectors::kafka::model::settings::{TimestampType, TopicSettings};

stormglass_sim::names! {
    /// Which records a consumer gets: its `isolation.level`.
    Isolation, "an isolation level", "isolation levels":
    /// All, also of open and aborted transactions.
    ReadUncommitted = "read-uncommitted",
    /// Those before the first open transaction, without aborted ones.
    ReadCommitted = "read-committed",
}

/// A batch on its way to the log.
#[derive(Clone, Debug)]
pub(super) struct ProducerBatch {
    /// Who sends it, and the sequence number of its first record; none without idempotence.
    pub(super) producer: Option<(ProducerIdentity, i32)>,
    /// The transactional id if it belongs to a transaction.
    pub(super) transaction: Option<SmolStr>,
    /// At least one record.
    pub(super) records: Vec<TopicRecord>,
}

/// Why a batch was refused. None of its records is appended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct BatchRefusal {
    /// The reason.
    pub(super) error: TopicError,
    /// Positions of the records that are not valid; none if it was not about single records.
    pub(super) records: Vec<usize>,
}

impl From<TopicError> for BatchRefusal {
    fn from(error: TopicError) -> Self {
        BatchRefusal { error, records: Vec::new() }
    }
}

/// A segment. The last one of a partition is written to.
#[derive(Clone, Debug)]
pub struct LogSegment {
    /// The first offset that it can hold.
    pub base: u64,
    /// In order of offsets.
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

    /// The largest timestamp; without records the time of the last change.
    pub(super) fn newest(&self) -> i64 {
        let newest = self.batches.iter().map(|batch| batch.timestamp).max();
        newest.unwrap_or(self.modified)
    }
}

/// The producer and the offsets of an aborted transaction; the last one is the marker's.
pub(super) type AbortedTransaction = (u64, [u64; 2]);

/// The log of a partition.
#[derive(Clone, Debug)]
pub struct TopicLog {
    /// Invariant: there is at least one.
    pub(super) segments: Vec<Arc<LogSegment>>,
    pub(super) start: u64,
    pub(super) end: u64,
    /// Everything before this offset was compacted.
    pub(super) compacted: u64,
    pub(super) producers: SortedMap<u64, ProducerState>,
    pub(super) aborted: Vec<AbortedTransaction>,
}

impl TopicLog {
    pub(super) fn new(now: i64) -> Self {
        TopicLog {
            segments: Vec::from([Arc::new(LogSegment::new(0, now))]),
            start: 0,
            end: 0,
            compacted: 0,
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
    ) -> Result<u64, BatchRefusal> {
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
            first: offset,
            last: (offset + records.len() as u64).saturating_sub(1),
            producer: batch.producer.map(|(producer, _)| producer),
            transactional: batch.transaction.is_some(),
            timestamp: newest.ok_or(TopicError::InvalidRecord)?,
            content: BatchContent::Records(records),
            delete_horizon: None,
        };
        validate(&stored, settings, now)?;
        if let Some((ProducerIdentity { id, epoch }, first)) = batch.producer {
            let numbers = [first, next(first, batch.records.len() - 1)];
            let known = self.producers.get(&id).map(|state| state.check(epoch, numbers));
            if let Some(offset) = known.transpose()?.flatten() {
                return Ok(offset);
            }
            let state = self.producers.entry(id).or_insert_with(|| ProducerState::new(epoch));
            state.appended(epoch, numbers, [offset, stored.last]);
            state.timestamp = stored.timestamp;
            if stored.transactional {
                state.transaction.get_or_insert(offset);
            }
        }
        self.push(stored, settings, now);
        Ok(offset)
    }

    /// Ends the producer's transaction in this partition. The marker has the broker's time.
    pub(super) fn mark(
        &mut self,
        producer: ProducerIdentity,
        marker: Marker,
        settings: &TopicSettings,
        now: i64,
    ) {
        let ProducerIdentity { id, epoch } = producer;
        let state = self.producers.entry(id).or_insert_with(|| ProducerState::new(epoch));
        state.raise(epoch);
        state.timestamp = now;
        let open = state.transaction.take().filter(|_| marker == Marker::Abort);
        self.aborted.extend(open.map(|first| (id, [first, self.end])));
        let stored = StoredBatch {
            first: self.end,
            last: self.end,
            producer: Some(producer),
            transactional: true,
            timestamp: now,
            content: BatchContent::Control(Some(marker)),
            delete_horizon: None,
        };
        self.push(stored, settings, now);
    }

    fn push(&mut self, batch: StoredBatch, settings: &TopicSettings, now: i64) {
        let active = self.active();
        // Timestamps count, not the clock: `segment.ms` does nothing until a record arrives.
        let late = active.batches.first().is_some_and(|first| {
            batch.timestamp.saturating_sub(first.timestamp) > settings.segment_time
        });
        let full = active.size + batch.size() > settings.segment_bytes;
        if late || full && !active.batches.is_empty() {
            self.roll(now);
        }
        self.end = batch.last + 1;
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

    /// The segments as they are stored, with markers and empty batches.
    pub fn segments(&self) -> &[Arc<LogSegment>] {
        &self.segments
    }

    /// The offsets that a consumer can read. Under `read_committed` the last stable offset is the
    /// end: the first record of the oldest open transaction.
    pub fn range(&self, isolation: Isolation) -> core::ops::Range<u64> {
        let open = self.producers.values().filter_map(|state| state.transaction).min();
        let open = open.filter(|_| isolation == Isolation::ReadCommitted);
        self.start..open.map_or(self.end, |open| open.max(self.start))
    }

    /// Records from an offset on, and where to continue: whole batches of one segment up to
    /// `max_bytes`, at least one. Fails if the offset is before the beginning or beyond the end.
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
        // Compaction may have left nothing behind the offset in its own segment.
        let first = self.segments.partition_point(|segment| segment.base <= from) - 1;
        let found = self.segments[first..].iter().map(|segment| {
            let read = segment.batches.partition_point(|batch| batch.last < from);
            &segment.batches[read..]
        });
        let found = found.into_iter().find(|batches| !batches.is_empty()).unwrap_or_default();
        for batch in found.iter().take_while(|batch| batch.first < end) {
            bytes += batch.size();
            if bytes > max_bytes && next > from {
                break;
            }
            next = batch.last + 1;
            if isolation == Isolation::ReadUncommitted || !self.is_aborted(batch) {
                let new = batch.records().iter().filter(|stored| stored.offset >= from);
                records.extend(new.cloned());
            }
        }
        Ok((records, next))
    }

    pub(super) fn is_aborted(&self, batch: &StoredBatch) -> bool {
        let Some(producer) = batch.producer.filter(|_| batch.transactional) else { return false };
        // The producer's next marker tells, if it is an abort's.
        let before = self.aborted.partition_point(|(_, [_, marker])| *marker <= batch.last);
        let next = self.aborted[before..].iter().find(|(id, _)| *id == producer.id);
        next.is_some_and(|(_, [first, _])| *first <= batch.last)
    }

    /// Offset and timestamp of the first record that is at least as new. It may be a transaction's
    /// marker. Only the first segment that has such a timestamp is searched, as in Kafka.
    pub fn find_time(&self, timestamp: i64, isolation: Isolation) -> Option<(u64, i64)> {
        let segment = self.segments.iter().find(|segment| segment.newest() >= timestamp)?;
        let found = segment.batches.iter().find_map(|one| one.find_time(timestamp, self.start));
        found.filter(|(offset, _)| *offset < self.range(isolation).end)
    }

    /// Offset and timestamp of the first record or marker with the largest timestamp.
    pub fn find_newest(&self) -> Option<(u64, i64)> {
        let batches = || self.segments.iter().flat_map(|segment| &segment.batches);
        let newest = batches().map(|batch| batch.timestamp).max()?;
        batches().find_map(|batch| batch.find_time(newest, 0))
    }
}

/// Refuses a batch for its size, or for a record without a key or with a wrong timestamp.
fn validate(batch: &StoredBatch, settings: &TopicSettings, now: i64) -> Result<(), BatchRefusal> {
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
    error.map_or(Ok(()), |error| Err(BatchRefusal { error, records }))
}
