//! Segments of a partition. As in Kafka, an index is in memory, and the records need not be.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::ops::{Deref, Range};

use stormglass_sim::time::Instant;

use super::PartitionLog;
use crate::component::record::Record;

pub const SEGMENT_RECORDS: usize = 256;

/// Holds the records of a large input. It is no part of the simulation: no run can observe it.
pub trait SegmentStore: fmt::Debug + Send + Sync {
    /// Stores a segment and returns its number. With `None` the segment stays in memory.
    fn put(&self, records: &[Record]) -> Option<usize>;
    /// Returns the records of a segment, given their arrival times.
    fn get(&self, segment: usize, arrivals: &[Instant]) -> Arc<Vec<Record>>;
}

#[derive(Debug)]
pub(super) struct Segment {
    /// By record; never empty.
    pub(super) arrivals: Box<[Instant]>,
    /// Size of all earlier segments.
    bytes_before: u64,
    /// By record: the size of the segment up to and including it.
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
    pub(super) fn bytes_through(&self, at: usize) -> u64 {
        self.bytes_before + u64::from(self.ends[at])
    }

    /// Returns the records from index `at` on, which has this offset.
    pub(super) fn read_from(&self, at: usize, offset: u64) -> RecordRange {
        let segment = match &self.records {
            SegmentRecords::Resident(records) => Arc::clone(records),
            SegmentRecords::Stored(store, number) => store.get(*number, &self.arrivals),
        };
        RecordRange { indices: at..segment.len(), segment, base_offset: offset - at as u64 }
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
#[derive(Debug)]
pub struct PartitionWriter {
    store: Option<Arc<dyn SegmentStore>>,
    segments: Vec<Segment>,
    open: Vec<Record>,
    bytes: u64,
}

impl PartitionWriter {
    /// Without a store, all records stay in memory.
    pub fn new(store: Option<Arc<dyn SegmentStore>>) -> Self {
        PartitionWriter { store, segments: Vec::new(), open: Vec::new(), bytes: 0 }
    }

    /// Creates a writer that keeps its records where `log` does.
    pub fn beside(log: &PartitionLog) -> Self {
        Self::new(log.segments.iter().find_map(|segment| match &segment.records {
            SegmentRecords::Stored(store, _) => Some(Arc::clone(store)),
            SegmentRecords::Resident(_) => None,
        }))
    }

    /// Appends a record.
    ///
    /// # Panics
    /// Here or in `finish`, if arrival times decrease or a segment has 4 GB.
    #[inline(always)]
    pub fn push(&mut self, record: Record) {
        self.open.push(record);
        if self.open.len() == SEGMENT_RECORDS {
            self.close_segment();
        }
    }

    pub fn finish(mut self) -> PartitionLog {
        let len = (self.segments.len() * SEGMENT_RECORDS + self.open.len()) as u64;
        if !self.open.is_empty() {
            self.close_segment();
        }
        PartitionLog { segments: self.segments.into(), len, ..PartitionLog::default() }
    }

    fn close_segment(&mut self) {
        let records = &mut self.open;
        let arrivals: Box<[Instant]> = records.iter().map(|record| record.arrival).collect();
        let before = self.segments.last().and_then(|segment| segment.arrivals.last());
        assert!(before <= arrivals.first() && arrivals.is_sorted(), "arrivals never fall");
        let mut size = 0;
        let end = |record: &Record| {
            size += record.size();
            u32::try_from(size).expect("a segment has less than 4 GB")
        };
        let ends = records.iter().map(end).collect();
        let records = match self.store.as_ref().and_then(|to| Some((to, to.put(records)?))) {
            Some((store, number)) => SegmentRecords::Stored(Arc::clone(store), number),
            None => SegmentRecords::Resident(records.split_off(0).into()),
        };
        self.open.clear();
        self.segments.push(Segment { arrivals, bytes_before: self.bytes, ends, records });
        self.bytes += size;
    }
}
