//! Segments of a partition. As in Kafka, the index stays in memory while the records can be on
//! disk.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::ops::{Deref, Range};

use stormglass_sim::time::Instant;

use super::PartitionLog;
use crate::component::record::{Record, RecordEncoder};
use crate::value::prefetch_values;

/// Number of records in a full segment.
pub const SEGMENT_RECORDS: usize = 256;

/// Storage for the records of a large input. It is outside the simulation, and does not affect a
/// run.
pub trait SegmentStore: fmt::Debug + Send + Sync {
    /// Stores a segment and returns its number, or `None` to keep the segment in memory. The
    /// concatenation of `parts` is the input of [`Record::decode_all`].
    fn put(&self, parts: &[&[u8]]) -> Option<usize>;
    /// Returns the records of a segment, given their arrival times.
    fn get(&self, segment: usize, arrivals: &[Instant]) -> Arc<Vec<Record>>;
}

/// Up to `SEGMENT_RECORDS` consecutive records, with an index of their arrival times and sizes.
#[derive(Debug)]
pub(super) struct Segment {
    /// Arrival time of each record; never empty.
    pub(super) arrivals: Box<[Instant]>,
    /// Size of all earlier segments.
    bytes_before: u64,
    /// For each record, the size of the segment up to and including it.
    ends: Box<[u32]>,
    records: SegmentRecords,
}

#[derive(Debug)]
enum SegmentRecords {
    Resident(Arc<Vec<Record>>),
    Stored(Arc<dyn SegmentStore>, usize),
}

impl Segment {
    /// Size of the partition up to and including the record with this index.
    pub(super) fn bytes_through(&self, index: usize) -> u64 {
        self.bytes_before + u64::from(self.ends[index])
    }

    pub(super) fn prefetch_index(&self) {
        prefetch_values(&self.arrivals);
        prefetch_values(&self.ends);
    }

    /// Returns the records from `index` on. `offset` is the partition offset of that record.
    pub(super) fn read_from(&self, index: usize, offset: u64) -> RecordRange {
        let segment = match &self.records {
            SegmentRecords::Resident(records) => Arc::clone(records),
            SegmentRecords::Stored(store, number) => store.get(*number, &self.arrivals),
        };
        RecordRange { indices: index..segment.len(), segment, base_offset: offset - index as u64 }
    }
}

/// Consecutive records of one segment.
#[derive(Clone, Debug)]
pub struct RecordRange {
    segment: Arc<Vec<Record>>,
    base_offset: u64,
    indices: Range<usize>,
}

impl RecordRange {
    /// Returns the partition offsets of the records in this range.
    #[inline]
    pub fn offsets(&self) -> Range<u64> {
        self.base_offset + self.indices.start as u64..self.base_offset + self.indices.end as u64
    }
    /// Returns the record of the segment with this offset.
    #[inline]
    pub fn at(&self, offset: u64) -> Option<&Record> {
        self.segment.get(offset.wrapping_sub(self.base_offset) as usize)
    }
    /// Returns the first offset and the records of the whole segment.
    pub fn segment(&self) -> (u64, &Arc<Vec<Record>>) {
        (self.base_offset, &self.segment)
    }
    /// Drops the records from this offset on.
    pub(super) fn truncate(&mut self, end: u64) {
        self.indices.end = self.indices.end.min((end - self.base_offset) as usize);
    }
}

impl Deref for RecordRange {
    type Target = [Record];

    #[inline]
    fn deref(&self) -> &[Record] {
        &self.segment[self.indices.clone()]
    }
}

/// Builds a [`PartitionLog`] record by record.
#[derive(Debug, Default)]
pub struct PartitionWriter {
    store: Option<Arc<dyn SegmentStore>>,
    segments: Vec<Segment>,
    /// The index of the open segment, as in [`Segment`].
    arrivals: Vec<Instant>,
    ends: Vec<u32>,
    /// The records of the open segment: `encoded` if there is a store, otherwise `resident`.
    resident: Vec<Record>,
    encoded: RecordEncoder,
    /// Size of the closed segments.
    bytes: u64,
}

impl PartitionWriter {
    /// Creates a writer that moves full segments to `store`. Without one, all records stay in
    /// memory.
    pub fn new(store: Option<Arc<dyn SegmentStore>>) -> Self {
        PartitionWriter { store, ..PartitionWriter::default() }
    }

    /// Creates a writer that uses the same segment store as `log`.
    pub fn beside(log: &PartitionLog) -> Self {
        Self::new(log.segments.iter().find_map(|segment| match &segment.records {
            SegmentRecords::Stored(store, _) => Some(Arc::clone(store)),
            SegmentRecords::Resident(_) => None,
        }))
    }

    /// Appends a copy of a record, with this time of arrival.
    ///
    /// # Panics
    /// If arrival times decrease or a segment reaches 4 GB. The panic may be deferred until
    /// `finish`.
    #[inline(always)]
    pub fn push(&mut self, record: &Record, arrival: Instant) {
        let end = self.open_bytes() + record.size();
        match self.store {
            Some(_) => self.encoded.push(record),
            None => self.resident.push(record.arriving_at(arrival)),
        }
        self.ends.push(u32::try_from(end).expect("a segment has less than 4 GB"));
        self.arrivals.push(arrival);
        if self.arrivals.len() == SEGMENT_RECORDS {
            self.close_segment();
        }
    }

    /// Closes the last segment and returns the partition.
    ///
    /// # Panics
    /// If arrival times decrease.
    pub fn finish(mut self) -> PartitionLog {
        let len = (self.segments.len() * SEGMENT_RECORDS + self.arrivals.len()) as u64;
        if !self.arrivals.is_empty() {
            self.close_segment();
        }
        PartitionLog { segments: self.segments.into(), len, ..PartitionLog::default() }
    }

    #[inline]
    fn open_bytes(&self) -> u64 {
        self.ends.last().map_or(0, |end| u64::from(*end))
    }

    /// Turns the pending records into a segment. They stay in memory unless the store accepts them.
    fn close_segment(&mut self) {
        let arrivals: Box<[Instant]> = self.arrivals[..].into();
        let previous_arrival = self.segments.last().and_then(|segment| segment.arrivals.last());
        assert!(
            previous_arrival <= arrivals.first() && arrivals.is_sorted(),
            "arrivals never fall"
        );
        let parts = self.encoded.parts();
        let records = match self.store.as_ref().map(|store| (store, store.put(&parts))) {
            Some((store, Some(number))) => SegmentRecords::Stored(Arc::clone(store), number),
            Some((_, None)) => {
                let records = Record::decode_all(&parts.concat(), &arrivals);
                SegmentRecords::Resident(records.expect("they were just encoded").into())
            }
            None => SegmentRecords::Resident(self.resident.split_off(0).into()),
        };
        let ends = self.ends[..].into();
        self.segments.push(Segment { arrivals, bytes_before: self.bytes, ends, records });
        self.bytes += self.open_bytes();
        self.arrivals.clear();
        self.ends.clear();
        self.encoded.clear();
    }
}
