//! Divides event time into slices with about equally many records.
//!
//! The order-independence check (`order_free`) evaluates a long input one slice at a time, so that
//! few tuples are in memory at once. Each `Block` of the input knows its range of event times, so a
//! slice reads only the blocks that overlap it.

use std::ops::{Range, RangeInclusive};

use stormglass_api::ids::{ComponentId, Partition};
use stormglass_api::time::END;
use stormglass_sim::sorted::ColdSort;

/// Target number of records per slice.
const SLICE_RECORDS: u64 = 20_000;
/// Limits the work for a completely unordered input, which every slice must read in full.
const MAX_SLICES: u64 = 32;

/// Returns the number of slices for an input; `None` if it is short.
pub(super) fn count_for(records: u64) -> Option<usize> {
    Some((records / SLICE_RECORDS).min(MAX_SLICES) as usize).filter(|count| *count > 1)
}

/// Consecutive records, and the event times that a spout emits for them.
#[derive(Debug)]
pub(super) struct Block {
    reader: (ComponentId, Partition),
    offsets: Range<u64>,
    earliest: i64,
    latest: i64,
    /// The first event time of the block. The slices end at quantiles of these samples.
    sample: i64,
}

impl Block {
    /// Returns `None` if the records have no tuples.
    pub(super) fn new(
        spout: ComponentId,
        partition: Partition,
        offsets: Range<u64>,
        times: &[i64],
    ) -> Option<Block> {
        let (earliest, latest) = (*times.iter().min()?, *times.iter().max()?);
        Some(Block { reader: (spout, partition), offsets, earliest, latest, sample: times[0] })
    }
}

/// A division of event time into slices. The default is a single slice.
#[derive(Debug, Default)]
pub(super) struct TimeSlices {
    blocks: Vec<Block>,
    /// The last time of each slice but the last, ascending.
    ends: Vec<i64>,
}

impl TimeSlices {
    pub(super) fn new(blocks: Vec<Block>, count: usize) -> Self {
        let mut samples = Vec::from_iter(blocks.iter().map(|block| block.sample));
        samples.cold_sort();
        let quantiles = (1..count).filter_map(|nth| samples.get(nth * samples.len() / count));
        let mut ends = Vec::from_iter(quantiles.copied().filter(|end| *end < END));
        ends.dedup();
        TimeSlices { blocks, ends }
    }

    pub(super) fn ranges(&self) -> impl Iterator<Item = RangeInclusive<i64>> {
        let starts = [i64::MIN].into_iter().chain(self.ends.iter().map(|end| end + 1));
        starts.zip(self.ends.iter().copied().chain([END])).map(|(start, end)| start..=end)
    }

    /// Returns the offsets that can have tuples in `slice`; `None` if there is only one slice.
    pub(super) fn offsets(
        &self,
        spout: ComponentId,
        partition: Partition,
        slice: &RangeInclusive<i64>,
    ) -> Option<Range<u64>> {
        let partition_blocks =
            self.blocks.iter().filter(|block| block.reader == (spout, partition));
        let needed = partition_blocks
            .filter(|block| block.earliest <= *slice.end() && *slice.start() <= block.latest);
        let covering =
            needed.map(|block| block.offsets.clone()).reduce(|first, next| first.start..next.end);
        (!self.ends.is_empty()).then(|| covering.unwrap_or(0..0))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn each_tuple_is_read_in_exactly_one_slice(
            times in prop::collection::vec(prop_oneof![-9i64..9, Just(i64::MIN), Just(END)], 0..40),
            count in 1usize..9,
        ) {
            let (spout, partition) = (ComponentId(0), Partition(0));
            let block = |(at, times)| Block::new(spout, partition, at..at + 3, times);
            let blocks = (0u64..).step_by(3).zip(times.chunks(3)).filter_map(block);
            let slices = TimeSlices::new(blocks.collect(), count);
            for (offset, time) in (0u64..).zip(&times) {
                let own = Vec::from_iter(slices.ranges().filter(|slice| slice.contains(time)));
                prop_assert_eq!(own.len(), 1);
                let offsets = slices.offsets(spout, partition, &own[0]);
                prop_assert!(offsets.is_none_or(|offsets| offsets.contains(&offset)));
            }
        }
    }
}
