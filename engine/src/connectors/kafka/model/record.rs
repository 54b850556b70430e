//! Records and batches, and their sizes in Kafka's format (version 2).

use alloc::sync::Arc;
use alloc::vec::Vec;

use smol_str::SmolStr;

/// Size of a batch without its records.
pub(super) const BATCH_OVERHEAD: u64 = 61;
/// Size of a batch that holds a transaction's marker.
const MARKER_BATCH: u64 = 78;

/// A partition of a topic.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TopicPartition {
    /// Name of the topic.
    pub topic: SmolStr,
    /// Number of the partition, from 0.
    pub partition: u32,
}

/// A record, as a producer sends it and a consumer receives it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicRecord {
    /// Milliseconds since 1970.
    pub timestamp: i64,
    /// An empty key is a key.
    pub key: Option<Arc<[u8]>>,
    /// None: a tombstone, which deletes the key from a compacted topic.
    pub value: Option<Arc<[u8]>>,
}

impl TopicRecord {
    /// A record with a copy of these bytes.
    pub fn new(timestamp: i64, key: Option<&[u8]>, value: Option<&[u8]>) -> Self {
        TopicRecord { timestamp, key: key.map(Arc::from), value: value.map(Arc::from) }
    }

    /// Size as the record number `position` of a batch whose first timestamp is `first`.
    pub(super) fn size(&self, first: i64, position: usize) -> u64 {
        let field = |bytes: &Option<Arc<[u8]>>| {
            bytes.as_ref().map_or(1, |bytes| varint(bytes.len() as i64) + bytes.len() as u64)
        };
        // Attributes and the number of headers take a byte each.
        let numbers = 2 + varint(self.timestamp.wrapping_sub(first)) + varint(position as i64);
        let size = numbers + field(&self.key) + field(&self.value);
        varint(size as i64) + size
    }
}

/// Length of a number as zigzag varint.
const fn varint(n: i64) -> u64 {
    let zigzag = ((n << 1) ^ (n >> 63)) as u64;
    (64 - (zigzag | 1).leading_zeros() as u64).div_ceil(7)
}

/// A producer's id with its epoch, which fences older producers with the same id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ProducerIdentity {
    /// Assigned by the broker.
    pub(super) id: u64,
    /// Rises when a producer starts, and at the end of each transaction.
    pub(super) epoch: i16,
}

/// How a transaction ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Marker {
    /// Its records count.
    Commit,
    /// Its records do not count.
    Abort,
}

/// A record with its offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredRecord {
    /// Number of the record in its partition.
    pub offset: u64,
    /// What was sent. The broker may have replaced the timestamp.
    pub record: TopicRecord,
}

/// What a batch holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BatchContent {
    /// Records; those that compaction removed are missing.
    Records(Vec<StoredRecord>),
    /// The end of a transaction, which takes one offset; none if compaction removed it.
    Control(Option<Marker>),
}

/// A batch as it lies in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredBatch {
    /// Offset of the first record, also when compaction removed it.
    pub first: u64,
    /// Offset of the last record, also when compaction removed it.
    pub last: u64,
    /// Who wrote it; none without idempotence.
    pub(super) producer: Option<ProducerIdentity>,
    /// It belongs to a transaction.
    pub(super) transactional: bool,
    /// The largest timestamp.
    pub timestamp: i64,
    /// Records or a marker.
    pub content: BatchContent,
    /// Tombstones and markers in it can be removed from this time on.
    pub(super) delete_horizon: Option<i64>,
}

impl StoredBatch {
    /// Size in bytes.
    pub(super) fn size(&self) -> u64 {
        if let BatchContent::Control(Some(_)) = self.content {
            return MARKER_BATCH;
        }
        let first = self.records().first().map_or(0, |first| first.record.timestamp);
        let sizes = self.records().iter().enumerate().map(|(at, one)| one.record.size(first, at));
        BATCH_OVERHEAD + sizes.sum::<u64>()
    }

    /// Whether compaction removed everything from it.
    pub fn is_empty(&self) -> bool {
        self.records().is_empty() && !matches!(self.content, BatchContent::Control(Some(_)))
    }

    /// Its records; none if it holds a marker.
    pub fn records(&self) -> &[StoredRecord] {
        match &self.content {
            BatchContent::Records(records) => records,
            BatchContent::Control(_) => &[],
        }
    }

    /// Offset and timestamp of the first record or marker that is at least as new as `timestamp`.
    pub(super) fn find_time(&self, timestamp: i64, from: u64) -> Option<(u64, i64)> {
        let control = matches!(self.content, BatchContent::Control(Some(_)));
        let marker = control.then_some((self.last, self.timestamp));
        let records = self.records().iter().map(|stored| (stored.offset, stored.record.timestamp));
        let mut all = marker.into_iter().chain(records);
        all.find(|&(offset, time)| time >= timestamp && offset >= from)
    }
}
