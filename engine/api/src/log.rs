//! The input log: Kafka-like partitions of records with arrival times, and producer retries.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

use stormglass_sim::time::{Instant, Span};

use crate::component::record::Record;
use crate::ids::Partition;

mod segment;

use segment::Segment;
pub use segment::{PartitionWriter, RecordRange, SEGMENT_RECORDS, SegmentStore};

/// One immutable partition of the input log. A record is visible to readers from its arrival time
/// on.
///
/// Invariant: arrival times never decrease.
#[derive(Clone, Debug, Default)]
pub struct PartitionLog {
    /// Every segment except the last has [`SEGMENT_RECORDS`] records.
    segments: Arc<[Segment]>,
    len: u64,
    /// The original records, if a service has derived this log from them.
    origin: Option<Arc<PartitionLog>>,
    /// Offset of the first record. Zero, except in a reply that has only a part of the partition.
    first: u64,
    end: PartitionEnd,
}

/// How a reader learns that a partition of a bounded input has ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PartitionEnd {
    /// The end is known from the start, and so takes effect with the last record.
    #[default]
    Known,
    /// More records may follow.
    Open,
    /// The partition was open, and has ended. That is an event of its own, after the last record.
    Sealed,
}

/// Length of time for which producers wrote before the run started. Virtual time cannot be
/// negative, so these records are compressed into the first millisecond of the run, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InitialBacklog(pub Span);

impl InitialBacklog {
    /// Latest arrival of a record of the backlog.
    pub const END: Instant = Instant(1_000_000);

    /// Returns the arrival time of a record that was produced `written` after the producers
    /// started.
    pub fn arrival(self, written: Span) -> Instant {
        match written < self.0 {
            true => Instant::ZERO + written.scale(Self::END.nanos(), self.0.as_nanos()),
            false => Self::END + (written - self.0),
        }
    }

    /// Returns how old a record is when it arrives; zero for records after the backlog.
    pub fn age_at(self, arrival: Instant) -> Span {
        self.0.scale(Self::END.since(arrival).as_nanos(), Self::END.nanos())
    }
}

/// The input log. Cloning shares the records.
#[derive(Clone, Debug, Default)]
pub struct InputLog {
    /// Partitions by number. Each published record appears once.
    pub partitions: Arc<[PartitionLog]>,
    /// Records that producers publish again after a lost acknowledgement, by partition and in time
    /// order. Empty if there are none.
    pub repeats: Arc<[Vec<ProducerRetry>]>,
    /// Whether the input is unbounded, so that readers never see an end of input.
    pub is_unbounded: bool,
}

/// A record that its producer publishes again with the same sequence number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerRetry {
    /// Arrival time of the retry, after the record's first arrival.
    pub at: Instant,
    /// Offset of the original record in its partition.
    pub offset: u64,
}

impl InputLog {
    /// Creates a bounded log without retries.
    ///
    /// # Panics
    /// If arrival times decrease within a partition.
    pub fn new(partitions: Vec<Vec<Record>>) -> Self {
        partitions.into_iter().map(PartitionLog::from_iter).collect()
    }
    /// Sets the producer retries of each partition.
    ///
    /// # Panics
    /// If the retries of a partition are not in time order.
    #[must_use]
    pub fn with_repeats(self, repeats: Vec<Vec<ProducerRetry>>) -> Self {
        for retries in &repeats {
            assert!(retries.is_sorted_by_key(|repeat| repeat.at), "time goes forward");
        }
        InputLog { repeats: repeats.into(), ..self }
    }
    /// Appends the partitions of another topic to those of this log.
    #[must_use]
    pub fn concat(self, other: InputLog) -> Self {
        let repeats = match self.repeats.is_empty() && other.repeats.is_empty() {
            true => Vec::new(),
            false => {
                let padded_repeats = |log: &InputLog| {
                    let mut repeats = log.repeats.to_vec();
                    repeats.resize(log.partitions.len(), Vec::new());
                    repeats
                };
                [padded_repeats(&self), padded_repeats(&other)].concat()
            }
        };
        let partitions = self.partitions.iter().chain(other.partitions.iter()).cloned().collect();
        InputLog {
            partitions,
            repeats: repeats.into(),
            is_unbounded: self.is_unbounded || other.is_unbounded,
        }
    }
    /// Returns the log as a broker without idempotence stores it: each retry is a separate record.
    #[must_use]
    pub fn with_duplicates(&self) -> Self {
        let with_repeats = |(partition, log): (usize, &PartitionLog)| {
            let mut records = Vec::from_iter(log.records());
            for repeat in self.repeats.get(partition).into_iter().flatten() {
                let Some(record) = log.record(repeat.offset) else { continue };
                let index = records.partition_point(|record| record.arrival <= repeat.at);
                records.insert(index, record.arriving_at(repeat.at));
            }
            records
        };
        let duplicated =
            InputLog::new(self.partitions.iter().enumerate().map(with_repeats).collect());
        InputLog { is_unbounded: self.is_unbounded, ..duplicated }
    }
    /// Number of records of all partitions.
    #[inline]
    pub fn len(&self) -> u64 {
        self.partitions.iter().map(PartitionLog::len).sum()
    }
    /// Whether no partition has a record.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
    /// Returns the time until the earliest record at these positions arrives; `None` if all are
    /// past the end.
    pub fn next_arrival(&self, from: &[(Partition, u64)], now: Instant) -> Option<Span> {
        let arrival = |&(partition, offset): &(Partition, u64)| {
            Some(self.partitions[usize::from(partition.0)].arrival(offset)?.since(now))
        };
        from.iter().filter_map(arrival).min()
    }
}

impl FromIterator<PartitionLog> for InputLog {
    fn from_iter<I: IntoIterator<Item = PartitionLog>>(partitions: I) -> Self {
        InputLog { partitions: partitions.into_iter().collect(), ..InputLog::default() }
    }
}

/// Keeps the records in memory. Panics if arrival times decrease.
impl FromIterator<Record> for PartitionLog {
    fn from_iter<I: IntoIterator<Item = Record>>(records: I) -> Self {
        let mut writer = PartitionWriter::new(None);
        records.into_iter().for_each(|record| writer.push(&record, record.arrival));
        writer.finish()
    }
}

impl PartitionLog {
    /// Creates the part of a partition that begins at offset `first`. Only the methods that read
    /// records, [`PartitionLog::size`] and [`PartitionLog::sealed_end`] take `first` into account.
    ///
    /// # Panics
    /// If arrival times decrease.
    pub fn part(first: u64, records: Vec<Record>, end: PartitionEnd) -> Self {
        PartitionLog { first, end, ..PartitionLog::from_iter(records) }
    }
    /// Returns the records at these offsets, segment by segment.
    ///
    /// # Panics
    /// If the log lacks one of the offsets.
    pub fn read(&self, mut offsets: Range<u64>) -> impl Iterator<Item = RecordRange> {
        core::iter::from_fn(move || {
            let first = (!offsets.is_empty()).then_some(offsets.start)?;
            let mut range = self.read_from(first).expect("the log has the offset");
            range.truncate(offsets.end);
            offsets.start = range.offsets().end;
            Some(range)
        })
    }
    /// Returns the records from an offset to the end of its segment; `None` past the last record.
    pub fn read_from(&self, offset: u64) -> Option<RecordRange> {
        let number = offset.checked_sub(self.first)?;
        let (segment, index) = self.locate(number)?;
        // The broker will soon need the next segment's index, which is not in the CPU cache.
        if index == 0
            && let Some(next) = self.segments.get(number as usize / SEGMENT_RECORDS + 1)
        {
            next.prefetch_index();
        }
        Some(segment.read_from(index, offset))
    }
    /// Returns one record. For consecutive ones, [`PartitionLog::read`] is faster.
    pub fn record(&self, offset: u64) -> Option<Record> {
        self.read_from(offset)?.first().cloned()
    }
    /// Returns the arrival time of a record, without loading it.
    #[inline]
    pub fn arrival(&self, offset: u64) -> Option<Instant> {
        self.locate(offset).map(|(segment, at)| segment.arrivals[at])
    }
    /// Returns the arrival times of all records in offset order, without loading the records.
    pub fn arrivals(&self) -> impl DoubleEndedIterator<Item = Instant> {
        self.segments.iter().flat_map(|segment| &segment.arrivals).copied()
    }
    /// Returns the segment of the record with this number, and its index there.
    #[inline]
    fn locate(&self, number: u64) -> Option<(&Segment, usize)> {
        let segment = self.segments.get(number as usize / SEGMENT_RECORDS)?;
        let index = number as usize % SEGMENT_RECORDS;
        (index < segment.arrivals.len()).then_some((segment, index))
    }
    /// Returns how readers learn that the partition has ended.
    pub const fn end(&self) -> PartitionEnd {
        self.end
    }
    /// Returns the offset after the last record, if the partition is sealed.
    pub fn sealed_end(&self) -> Option<u64> {
        (self.end == PartitionEnd::Sealed).then(|| self.first + self.len())
    }
    /// Returns a log of `records` that a service has derived from this one, such as change events.
    /// The new log keeps the same [`PartitionLog::origin`].
    ///
    /// # Panics
    /// If arrival times decrease.
    #[must_use]
    pub fn derive(&self, records: Vec<Record>) -> Self {
        let origin = self.origin.clone().unwrap_or_else(|| Arc::new(self.clone()));
        PartitionLog { origin: Some(origin), ..PartitionLog::from_iter(records) }
    }
    /// Returns the original records from the scenario's file or generator.
    pub fn origin(&self) -> &PartitionLog {
        self.origin.as_deref().unwrap_or(self)
    }
    /// Returns a copy of each record, in offset order.
    pub fn records(&self) -> impl Iterator<Item = Record> {
        self.ranges().flat_map(|range| (0..range.len()).map(move |index| range[index].clone()))
    }
    /// Returns all records in their segments, without copying them.
    pub fn ranges(&self) -> impl Iterator<Item = RecordRange> {
        self.read(self.first..self.first + self.len)
    }
    /// Returns the number of records, including those that have not arrived yet.
    #[inline]
    pub fn len(&self) -> u64 {
        self.len
    }
    /// Whether the partition has no records at all.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }
    /// Returns the log end offset at time `at`: the number of records that have arrived.
    pub fn end_at(&self, at: Instant) -> u64 {
        let begun = self.segments.partition_point(|segment| segment.arrivals[0] <= at);
        let Some(last) = begun.checked_sub(1) else { return 0 };
        let arrived = self.segments[last].arrivals.partition_point(|arrival| *arrival <= at);
        (last * SEGMENT_RECORDS + arrived) as u64
    }
    /// Like [`PartitionLog::end_at`], but at most `from + limit`.
    pub fn end_within(&self, from: u64, limit: u64, at: Instant) -> u64 {
        let has_reached =
            |end: u64| end == 0 || self.arrival(end - 1).is_some_and(|arrival| arrival <= at);
        // Avoid the binary search if all requested records have arrived, or if a scan can start at
        // `from`.
        match from.saturating_add(limit) {
            end if has_reached(end) => end,
            _ if has_reached(from) => self.end_after(from, at),
            _ => self.end_at(at),
        }
    }
    /// Returns the offset of the first record that arrived less than `window` before the record at
    /// `next - 1`.
    pub fn window_start(&self, next: u64, window: Span) -> u64 {
        let Some(last) = next.checked_sub(1).and_then(|last| self.arrival(last)) else { return 0 };
        let until = last.nanos().checked_sub(window.as_nanos());
        until.map_or(0, |until| self.end_at(Instant(until)).min(next))
    }
    /// Like [`PartitionLog::end_at`], given that at least `known` records have arrived.
    #[inline]
    pub fn end_after(&self, mut known: u64, at: Instant) -> u64 {
        while let Some((segment, next)) = self.locate(known)
            && segment.arrivals[next] <= at
        {
            known += segment.arrivals[next..].iter().take_while(|arrival| **arrival <= at).count()
                as u64;
        }
        known
    }
    /// Size on the wire of the records `from..to` in bytes.
    pub fn size(&self, from: u64, to: u64) -> u64 {
        const OVERHEAD_PER_RECORD: u64 = 16;
        self.bytes_before(to - self.first) - self.bytes_before(from - self.first)
            + OVERHEAD_PER_RECORD * (to - from)
    }
    /// Sum of the [`Record::size`] of all records.
    pub fn bytes(&self) -> u64 {
        self.bytes_before(self.len)
    }

    /// Returns the total size in bytes of the first `number` records.
    fn bytes_before(&self, number: u64) -> u64 {
        let Some(last) = number.checked_sub(1) else { return 0 };
        let (segment, index) = self.locate(last).expect("the log has the offset");
        segment.bytes_through(index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_ends_at_its_limit_or_at_the_last_record_that_has_arrived() {
        let record = |at| Record::new(Instant(at), "a");
        let log = PartitionLog::from_iter([1, 3, 3, 6].map(record));
        for at in (0..8).map(Instant) {
            for (from, limit) in (0..7).flat_map(|from| [(from, 1), (from, 2), (from, 9)]) {
                let expected = log.end_at(at).min(from + limit);
                assert_eq!(log.end_within(from, limit, at), expected, "{from} + {limit} at {at}");
            }
        }
    }

    #[test]
    fn segments_have_no_visible_borders() {
        let record = |n: u64| Record::new(Instant(n / 3), "a".repeat(n as usize % 7));
        let count = 3 * SEGMENT_RECORDS as u64;
        let log = PartitionLog::from_iter((0..count).map(record));
        for from in 0..=count {
            let to = count.min(2 * from);
            let expected = Vec::from_iter((from..to).map(record));
            assert_eq!(
                Vec::from_iter(log.read(from..to).flat_map(|values| values.to_vec())),
                expected
            );
            let sizes = expected.iter().map(|record| 16 + record.size());
            assert_eq!(log.size(from, to), sizes.sum::<u64>());
            assert_eq!(log.end_at(Instant(from)), count.min(3 * from + 3));
        }
    }
}
