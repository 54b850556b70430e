//! The input log: partitions of records with their arrival times, and the retries of producers.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::time::{Instant, Span};

use crate::api::component::Record;
use crate::model::ids::Partition;

/// One immutable partition of the input log. A record is visible to readers from its arrival time
/// on.
///
/// Invariant: arrival times never decrease.
#[derive(Clone, Debug, Default)]
pub struct PartitionLog {
    records: Vec<Record>,
    /// Prefix sums: entry `n` is the size in bytes of the first `n` records.
    cumulative_sizes: Vec<u64>,
    /// The records from which a service has made these.
    origin: Option<Arc<PartitionLog>>,
    /// Offset of the first record. Zero, except in a reply that has only a part of the partition.
    first: u64,
    end: PartitionEnd,
}

/// The way in which a reader learns that a partition of a bounded input has ended.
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
    pub offset: u64,
}

impl InputLog {
    /// Creates a bounded log without retries.
    ///
    /// # Panics
    /// If arrival times decrease within a partition.
    pub fn new(partitions: Vec<Vec<Record>>) -> Self {
        let partitions = partitions.into_iter().map(PartitionLog::new).collect();
        InputLog { partitions, repeats: Arc::new([]), is_unbounded: false }
    }
    /// Sets the producer retries of each partition.
    ///
    /// # Panics
    /// If the retries of a partition are not in time order.
    #[must_use]
    pub fn with_repeats(self, repeats: Vec<Vec<ProducerRetry>>) -> Self {
        for of_partition in &repeats {
            assert!(of_partition.is_sorted_by_key(|repeat| repeat.at), "time goes forward");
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
            let mut records = log.records.clone();
            for repeat in self.repeats.get(partition).into_iter().flatten() {
                let Some(record) = log.records.get(repeat.offset as usize) else { continue };
                let at = records.partition_point(|record| record.arrival <= repeat.at);
                records.insert(at, record.arriving_at(repeat.at));
            }
            records
        };
        let all = InputLog::new(self.partitions.iter().enumerate().map(with_repeats).collect());
        InputLog { is_unbounded: self.is_unbounded, ..all }
    }
    /// Number of records of all partitions.
    pub fn len(&self) -> u64 {
        self.partitions.iter().map(PartitionLog::len).sum()
    }
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
    /// Returns the time until the earliest record at these positions arrives; `None` if all are
    /// past the end.
    pub fn next_arrival(&self, from: &[(Partition, u64)], now: Instant) -> Option<Span> {
        let arrival = |&(partition, offset): &(Partition, u64)| {
            let record = self.partitions[usize::from(partition.0)].records.get(offset as usize);
            record.map(|record| record.arrival.since(now))
        };
        from.iter().filter_map(arrival).min()
    }
}

impl PartitionLog {
    fn new(records: Vec<Record>) -> Self {
        let (mut size, mut last) = (0, Instant::ZERO);
        let mut sizes = Vec::with_capacity(records.len() + 1);
        sizes.push(0);
        sizes.extend(records.iter().map(|record| {
            let arrival = record.arrival;
            assert!(core::mem::replace(&mut last, arrival) <= arrival, "arrivals never fall");
            size += 16 + record.size();
            size
        }));
        PartitionLog {
            records,
            cumulative_sizes: sizes,
            origin: None,
            first: 0,
            end: PartitionEnd::Known,
        }
    }
    /// Creates the part of a partition that begins at offset `first`. Only [`PartitionLog::range`],
    /// [`PartitionLog::size`] and [`PartitionLog::sealed_end`] take `first` into account.
    ///
    /// # Panics
    /// If arrival times decrease.
    pub fn part(first: u64, records: Vec<Record>, end: PartitionEnd) -> Self {
        PartitionLog { first, end, ..PartitionLog::new(records) }
    }
    /// Returns the records at the offsets `from..to`.
    #[inline]
    pub fn range(&self, from: u64, to: u64) -> &[Record] {
        &self.records[(from - self.first) as usize..(to - self.first) as usize]
    }
    pub const fn end(&self) -> PartitionEnd {
        self.end
    }
    /// Returns the offset after the last record, if the partition is sealed.
    pub fn sealed_end(&self) -> Option<u64> {
        (self.end == PartitionEnd::Sealed).then(|| self.first + self.len())
    }
    /// Returns a log with the records that a service makes from those of [`PartitionLog::origin`].
    ///
    /// # Panics
    /// If arrival times decrease.
    #[must_use]
    pub fn derive(&self, records: Vec<Record>) -> Self {
        let origin = self.origin.clone().unwrap_or_else(|| Arc::new(self.clone()));
        PartitionLog { origin: Some(origin), ..PartitionLog::new(records) }
    }
    /// Returns the records as the scenario's file or generator has them.
    pub fn origin(&self) -> &PartitionLog {
        self.origin.as_deref().unwrap_or(self)
    }
    pub fn records(&self) -> &[Record] {
        &self.records
    }
    pub fn len(&self) -> u64 {
        self.records.len() as u64
    }
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }
    /// Returns the log end offset at time `at`: the number of records that have arrived.
    pub fn end_at(&self, at: Instant) -> u64 {
        self.records.partition_point(|record| record.arrival <= at) as u64
    }
    /// Like [`PartitionLog::end_at`], but at most `from + limit`. Scans from `from` instead of
    /// searching the whole log, because those records are read next anyway.
    pub fn end_within(&self, from: u64, limit: u64, at: Instant) -> u64 {
        let next = self.records.get(from as usize..).unwrap_or_default().iter();
        let has_arrived = |record: &Record| record.arrival <= at;
        let before = self.records.get((from as usize).wrapping_sub(1));
        match next.take(limit as usize).take_while(|record| has_arrived(record)).count() {
            0 if !before.is_some_and(has_arrived) => self.end_at(at).min(from),
            arrived => from + arrived as u64,
        }
    }
    /// Returns the offset of the first record that arrived less than `window` before the record at
    /// `next - 1`.
    pub fn window_start(&self, next: u64, window: Span) -> u64 {
        let Some(last) = next.checked_sub(1) else { return 0 };
        let until = self.records[last as usize].arrival.nanos().checked_sub(window.as_nanos());
        until.map_or(0, |until| self.end_at(Instant(until)).min(next))
    }
    /// Like [`PartitionLog::end_at`], given that at least `known` records have arrived.
    pub fn end_after(&self, known: u64, at: Instant) -> u64 {
        let later = self.records[known as usize..].iter();
        known + later.take_while(|record| record.arrival <= at).count() as u64
    }
    /// Size on the wire of the records `from..to` in bytes.
    pub fn size(&self, from: u64, to: u64) -> u64 {
        let size_before = |offset: u64| self.cumulative_sizes[(offset - self.first) as usize];
        size_before(to) - size_before(from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_ends_at_its_limit_or_at_the_last_record_that_has_arrived() {
        let record = |at| Record::new(Instant(at), "a");
        let log = PartitionLog::new([1, 3, 3, 6].map(record).into());
        for at in (0..8).map(Instant) {
            for (from, limit) in (0..7).flat_map(|from| [(from, 1), (from, 2), (from, 9)]) {
                let expected = log.end_at(at).min(from + limit);
                assert_eq!(log.end_within(from, limit, at), expected, "{from} + {limit} at {at}");
            }
        }
    }
}
