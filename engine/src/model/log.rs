//! The input log: partitions of records, each with its arrival time, and what producers published
//! again.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::time::{Instant, Span};

use crate::api::component::Record;
use crate::model::ids::Partition;

/// One partition of the input log: immutable; a record exists for readers from its arrival on.
///
/// Invariant: arrivals never fall.
#[derive(Clone, Debug, Default)]
pub struct PartitionLog {
    records: Vec<Record>,
    /// At `n`, the size of the first `n` records.
    sizes: Vec<u64>,
}

/// The input log. Cloning shares the records.
#[derive(Clone, Debug, Default)]
pub struct InputLog {
    /// The partitions, by number: every record that was published, once.
    pub partitions: Arc<[PartitionLog]>,
    /// By partition: what was published again, for the acknowledgement was lost. In the order of
    /// time; empty if nothing was.
    pub repeats: Arc<[Vec<Repeat>]>,
    /// Whether more could come after the last record: who reads it never learns of an end.
    pub endless: bool,
}

/// A record that its producer publishes again, under the sequence number that it had before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Repeat {
    /// When it comes again; after its first arrival.
    pub at: Instant,
    /// The offset of the record.
    pub of: u64,
}

impl InputLog {
    /// A log of these partitions.
    ///
    /// # Panics
    /// If arrivals fall within a partition.
    pub fn new(partitions: Vec<Vec<Record>>) -> Self {
        let partitions = partitions.into_iter().map(PartitionLog::new).collect();
        InputLog { partitions, repeats: Arc::new([]), endless: false }
    }
    /// The same, with what is published again.
    ///
    /// # Panics
    /// If the repeats of a partition are not in the order of time.
    #[must_use]
    pub fn with_repeats(self, repeats: Vec<Vec<Repeat>>) -> Self {
        for of_partition in &repeats {
            assert!(of_partition.is_sorted_by_key(|repeat| repeat.at), "time goes forward");
        }
        InputLog { repeats: repeats.into(), ..self }
    }
    /// The same, with the partitions of another topic behind its own.
    #[must_use]
    pub fn beside(self, other: InputLog) -> Self {
        let repeats = match self.repeats.is_empty() && other.repeats.is_empty() {
            true => Vec::new(),
            false => {
                let of = |log: &InputLog| {
                    let mut repeats = log.repeats.to_vec();
                    repeats.resize(log.partitions.len(), Vec::new());
                    repeats
                };
                [of(&self), of(&other)].concat()
            }
        };
        let partitions = self.partitions.iter().chain(other.partitions.iter()).cloned().collect();
        InputLog { partitions, repeats: repeats.into(), endless: self.endless || other.endless }
    }
    /// The log of a broker that appends whatever is published: repeats are records of their own.
    #[must_use]
    pub fn as_published(&self) -> Self {
        let with_repeats = |(partition, log): (usize, &PartitionLog)| {
            let mut records = log.records.clone();
            for repeat in self.repeats.get(partition).into_iter().flatten() {
                let Some(record) = log.records.get(repeat.of as usize) else { continue };
                let at = records.partition_point(|record| record.arrival <= repeat.at);
                records.insert(at, Record { arrival: repeat.at, ..record.clone() });
            }
            records
        };
        let all = InputLog::new(self.partitions.iter().enumerate().map(with_repeats).collect());
        InputLog { endless: self.endless, ..all }
    }
    /// Number of records of all partitions.
    pub fn len(&self) -> u64 {
        self.partitions.iter().map(PartitionLog::len).sum()
    }
    /// True without a record.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
    /// How long it is until a record arrives at one of these positions; none if there is none.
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
        sizes.extend(records.iter().map(|Record { arrival, text }| {
            assert!(core::mem::replace(&mut last, *arrival) <= *arrival, "arrivals never fall");
            size += 16 + text.len() as u64;
            size
        }));
        PartitionLog { records, sizes }
    }
    /// All records.
    pub fn records(&self) -> &[Record] {
        &self.records
    }
    /// Number of records.
    pub fn len(&self) -> u64 {
        self.records.len() as u64
    }
    /// True without a record.
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }
    /// How many records have arrived by `at`: the offset of the next one.
    pub fn end_at(&self, at: Instant) -> u64 {
        self.records.partition_point(|record| record.arrival <= at) as u64
    }
    /// As [`PartitionLog::end_at`], but at most `limit` behind `from`. It looks at the records from
    /// there on, which are read next, and not at the whole log.
    pub fn end_within(&self, from: u64, limit: u64, at: Instant) -> u64 {
        let next = self.records.get(from as usize..).unwrap_or_default().iter();
        let has_arrived = |record: &Record| record.arrival <= at;
        let before = self.records.get((from as usize).wrapping_sub(1));
        match next.take(limit as usize).take_while(|record| has_arrived(record)).count() {
            0 if !before.is_some_and(has_arrived) => self.end_at(at).min(from),
            arrived => from + arrived as u64,
        }
    }
    /// The first record that arrived less than `window` before the last one below `next`.
    pub fn before(&self, next: u64, window: Span) -> u64 {
        let Some(last) = next.checked_sub(1) else { return 0 };
        let until = self.records[last as usize].arrival.nanos().checked_sub(window.as_nanos());
        until.map_or(0, |until| self.end_at(Instant(until)).min(next))
    }
    /// As [`PartitionLog::end_at`], where at least `known` are known to have arrived.
    pub fn end_after(&self, known: u64, at: Instant) -> u64 {
        let later = self.records[known as usize..].iter();
        known + later.take_while(|record| record.arrival <= at).count() as u64
    }
    /// Size on the wire of the records `from..to` in bytes.
    pub fn size(&self, from: u64, to: u64) -> u64 {
        self.sizes[to as usize] - self.sizes[from as usize]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_ends_at_its_limit_or_at_the_last_record_that_has_arrived() {
        let record = |at| Record { arrival: Instant(at), text: "a".into() };
        let log = PartitionLog::new([1, 3, 3, 6].map(record).into());
        for at in (0..8).map(Instant) {
            for (from, limit) in (0..7).flat_map(|from| [(from, 1), (from, 2), (from, 9)]) {
                let expected = log.end_at(at).min(from + limit);
                assert_eq!(log.end_within(from, limit, at), expected, "{from} + {limit} at {at}");
            }
        }
    }
}
