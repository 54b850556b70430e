//! Tracks the offsets that sources replay, if state is rebuilt from the input.

use stormglass_api::ids::{ComponentId, Partition, Root};
use stormglass_api::log::InputLog;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Span;

/// The offset ranges that the current generation has read, and the window that it must replay.
#[derive(Clone, Debug)]
pub(super) struct ReplayTracker {
    log: InputLog,
    pub(super) window: Span,
    /// By spout and partition: the first offset read, and the next offset to read.
    ranges: SortedMap<(ComponentId, Partition), (u64, u64)>,
}

impl ReplayTracker {
    pub(super) fn new(log: &InputLog, window: Span) -> Self {
        ReplayTracker { log: log.clone(), window, ranges: SortedMap::new() }
    }

    /// Clears the ranges for a new generation.
    pub(super) fn restart(&mut self) {
        self.ranges.clear();
    }

    /// Records a read of the record `root`. If it is the first in its partition and skips a part of
    /// the replay window, which lies before `committed`, returns the record with which the source
    /// should have started.
    pub(super) fn on_read(
        &mut self,
        spout: ComponentId,
        root: Root,
        committed: u64,
    ) -> Option<Root> {
        let (partition, offset) = (root.partition(), root.offset());
        if let Some((_, next)) = self.ranges.get_mut(&(spout, partition)) {
            *next = (*next).max(offset + 1);
            return None;
        }
        self.ranges.insert((spout, partition), (offset, offset + 1));
        let expected = self.first_of_window(partition, committed);
        (expected < offset).then(|| Root::new(partition, expected))
    }

    /// Returns the offset of the first record that arrived less than `window` before the last
    /// committed record.
    fn first_of_window(&self, partition: Partition, committed: u64) -> u64 {
        let log = &self.log.partitions[usize::from(partition.0)];
        let last = committed.checked_sub(1).and_then(|offset| log.arrival(offset));
        let Some(last) = last else {
            return 0;
        };
        let is_in_window =
            |offset: &u64| log.arrival(*offset).is_some_and(|at| last.since(at) < self.window);
        (0..committed).rev().take_while(is_in_window).last().unwrap_or(committed)
    }

    /// The offsets of a partition that were read in this generation: the first, and one past the
    /// last.
    pub(super) fn range(&self, spout: ComponentId, partition: Partition) -> (u64, u64) {
        self.ranges.get(&(spout, partition)).copied().unwrap_or((0, 0))
    }
}
