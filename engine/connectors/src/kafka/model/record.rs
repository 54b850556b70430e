//! Records and batches, and their sizes in Kafka's format (version 2).
//!
//! Besides records of its own, a batch can refer to *shared* records, which are stored elsewhere,
//! such as in the job's input. This avoids a copy per replica.

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::any::Any;
use core::fmt::Debug;
use core::ops::Range;

use smol_str::SmolStr;

use stormglass_api::codec::{Decode, Encode};

/// Size in bytes of a batch without its records.
pub(super) const BATCH_OVERHEAD: u64 = 61;
/// Size in bytes of a batch that holds a transaction marker.
const MARKER_BATCH_BYTES: u64 = 78;

/// Identifies one partition of a topic.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct TopicPartition {
    /// Name of the topic.
    pub topic: SmolStr,
    /// Number of the partition, from 0.
    pub partition: u32,
}

/// A record, as a producer sends it and a consumer receives it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct TopicRecord {
    /// Milliseconds since 1970.
    pub timestamp: i64,
    /// An empty key is distinct from `None`.
    pub key: Option<Arc<[u8]>>,
    /// `None` is a tombstone, which deletes the key from a compacted topic.
    pub value: Option<Arc<[u8]>>,
    /// Names and values, in order. A name can occur several times.
    pub headers: Vec<(String, Vec<u8>)>,
}

impl TopicRecord {
    /// Creates a record with a copy of these bytes.
    pub fn new(timestamp: i64, key: Option<&[u8]>, value: Option<&[u8]>) -> Self {
        let (key, value) = (key.map(Arc::from), value.map(Arc::from));
        TopicRecord { timestamp, key, value, headers: Vec::new() }
    }

    /// Replaces the record's headers with a copy of `headers`.
    #[must_use]
    pub fn with_headers(self, headers: &[(String, Vec<u8>)]) -> Self {
        TopicRecord { headers: headers.to_vec(), ..self }
    }

    /// Returns the encoded size of the record at index `position` of a batch with this base
    /// timestamp.
    pub(super) fn size(&self, base_timestamp: i64, position: usize) -> u64 {
        let with_length = |bytes: &[u8]| varint_len(bytes.len() as i64) + bytes.len() as u64;
        let field = |bytes: &Option<Arc<[u8]>>| bytes.as_deref().map_or(1, with_length);
        let header =
            |(name, value): &(String, Vec<u8>)| with_length(name.as_bytes()) + with_length(value);
        let headers =
            varint_len(self.headers.len() as i64) + self.headers.iter().map(header).sum::<u64>();
        // The attributes take one byte.
        let prefix = 1
            + varint_len(self.timestamp.wrapping_sub(base_timestamp))
            + varint_len(position as i64);
        let size = prefix + field(&self.key) + field(&self.value) + headers;
        varint_len(size as i64) + size
    }
}

/// Returns the length in bytes of a number encoded as a zigzag varint.
const fn varint_len(n: i64) -> u64 {
    let zigzag = ((n << 1) ^ (n >> 63)) as u64;
    (64 - (zigzag | 1).leading_zeros() as u64).div_ceil(7)
}

/// A producer's id with its epoch, which fences older producers with the same id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerIdentity {
    /// Assigned by the broker.
    pub id: u64,
    /// Incremented when a producer initializes, and at the end of each transaction.
    pub epoch: i16,
}

/// Outcome of a transaction, as written to the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Marker {
    /// The transaction's records are visible with `read_committed`.
    Commit,
    /// The transaction's records are skipped with `read_committed`.
    Abort,
}

/// A record in a log, with its offset.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct StoredRecord {
    /// Offset in the partition.
    pub offset: u64,
    /// The record as sent, except that the broker may have replaced the timestamp.
    pub record: TopicRecord,
}

/// Numbered records that are stored outside the log.
pub(crate) trait RecordSet: Any + Debug + Send + Sync {
    fn record(&self, number: u64) -> TopicRecord;
    /// Returns the size of some records in bytes.
    fn size(&self, numbers: Range<u64>) -> u64;
}

/// Records that batches and their replicas share instead of copying them.
#[derive(Clone, Debug)]
pub struct SharedRecords {
    pub(crate) set: Arc<dyn RecordSet>,
    /// Numbers of the records in the set; at least one.
    pub(crate) numbers: Range<u64>,
    pub(crate) max_timestamp: i64,
}

impl PartialEq for SharedRecords {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.set, &other.set) && self.numbers == other.numbers
    }
}

impl Eq for SharedRecords {}

/// Payload of a stored batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BatchContent {
    /// One record for each offset of the batch.
    Shared(SharedRecords),
    /// Records, without those that compaction removed.
    Records(Vec<StoredRecord>),
    /// A transaction marker, which takes one offset; `None` if compaction removed it.
    Control(Option<Marker>),
}

/// A record batch in a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredBatch {
    /// Offset of the first record, even if compaction removed it.
    pub base_offset: u64,
    /// Offset of the last record, even if compaction removed it.
    pub last_offset: u64,
    /// `None` without idempotence.
    pub producer: Option<ProducerIdentity>,
    /// Producer's sequence number of the first record.
    pub base_sequence: i32,
    /// Epoch of the leader that appended the batch.
    pub leader_epoch: u32,
    /// Whether the batch belongs to a transaction.
    pub is_transactional: bool,
    /// Largest timestamp in the batch, in milliseconds since 1970.
    pub max_timestamp: i64,
    /// The records, or the transaction marker.
    pub content: BatchContent,
    /// Time from which the batch's tombstones and markers may be removed.
    pub(crate) delete_horizon: Option<i64>,
}

impl StoredBatch {
    /// Size in bytes.
    pub(crate) fn size(&self) -> u64 {
        match &self.content {
            BatchContent::Control(Some(_)) => MARKER_BATCH_BYTES,
            BatchContent::Control(None) => BATCH_OVERHEAD,
            BatchContent::Shared(shared) => {
                BATCH_OVERHEAD + shared.set.size(shared.numbers.clone())
            }
            BatchContent::Records(records) => {
                let first = records.first().map_or(0, |first| first.record.timestamp);
                let sizes = records
                    .iter()
                    .enumerate()
                    .map(|(index, stored)| stored.record.size(first, index));
                BATCH_OVERHEAD + sizes.sum::<u64>()
            }
        }
    }

    /// Returns the record set that the batch shares, if it has one of the type `S`.
    pub(crate) fn shared<S: RecordSet>(&self) -> Option<&S> {
        let BatchContent::Shared(SharedRecords { set, .. }) = &self.content else { return None };
        (&**set as &dyn Any).downcast_ref()
    }

    /// Like [`StoredBatch::shared`], for a caller that keeps the set.
    pub(crate) fn clone_shared<S: RecordSet>(&self) -> Option<Arc<S>> {
        let BatchContent::Shared(SharedRecords { set, .. }) = &self.content else { return None };
        (Arc::clone(set) as Arc<dyn Any + Send + Sync>).downcast().ok()
    }

    /// Whether compaction removed everything from it.
    pub fn is_empty(&self) -> bool {
        match &self.content {
            BatchContent::Shared(_) => false,
            BatchContent::Records(records) => records.is_empty(),
            BatchContent::Control(marker) => marker.is_none(),
        }
    }

    /// Returns the records; empty for a control batch. Shared records are copied.
    pub fn records(&self) -> Cow<'_, [StoredRecord]> {
        match &self.content {
            BatchContent::Shared(SharedRecords { set, numbers, .. }) => {
                let stored = |(offset, number)| StoredRecord { offset, record: set.record(number) };
                (self.base_offset..).zip(numbers.clone()).map(stored).collect()
            }
            BatchContent::Records(records) => Cow::Borrowed(records),
            BatchContent::Control(_) => Cow::Borrowed(&[]),
        }
    }

    /// Returns the offset and timestamp of the first record or marker that is at or after both
    /// `timestamp` and offset `from`.
    pub(super) fn offset_for_time(&self, timestamp: i64, from: u64) -> Option<(u64, i64)> {
        let control = matches!(self.content, BatchContent::Control(Some(_)));
        let marker = control.then_some((self.last_offset, self.max_timestamp));
        let records = self.records();
        let records = records.iter().map(|stored| (stored.offset, stored.record.timestamp));
        marker
            .into_iter()
            .chain(records)
            .find(|&(offset, time)| time >= timestamp && offset >= from)
    }
}
