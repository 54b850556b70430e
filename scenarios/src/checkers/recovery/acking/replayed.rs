//! Where state is rebuilt from the input: what the sources of a generation have read of it.

use std::collections::BTreeMap;

use stormglass_engine::model::ids::{ComponentId, Partition, Root};
use stormglass_engine::model::log::InputLog;
use stormglass_sim::time::Span;

/// What the current generation has read, and what it has to.
#[derive(Clone, Debug)]
pub(super) struct Replayed {
    log: InputLog,
    pub(super) window: Span,
    /// By reading component and partition: the first offset that was read, and the next one.
    read: BTreeMap<(ComponentId, Partition), (u64, u64)>,
}

impl Replayed {
    pub(super) fn new(log: &InputLog, window: Span) -> Self {
        Replayed { log: log.clone(), window, read: BTreeMap::new() }
    }

    /// A new generation has read nothing.
    pub(super) fn restart(&mut self) {
        self.read.clear();
    }

    /// A source reads a record; everything below `committed` is done. Returns the record that it
    /// should have begun with, if it has begun too late.
    pub(super) fn read(&mut self, by: ComponentId, root: Root, committed: u64) -> Option<Root> {
        let (partition, offset) = (root.partition(), root.offset());
        if let Some((_, next)) = self.read.get_mut(&(by, partition)) {
            *next = (*next).max(offset + 1);
            return None;
        }
        self.read.insert((by, partition), (offset, offset + 1));
        let due = self.first_of_window(partition, committed);
        (due < offset).then(|| Root::new(partition, due))
    }

    /// The first record that arrived less than the window before the last committed one.
    fn first_of_window(&self, partition: Partition, committed: u64) -> u64 {
        let records = &self.log.partitions[usize::from(partition.0)].records();
        let done = &records[..committed as usize];
        let Some(last) = done.last() else { return 0 };
        let is_in = |at: &usize| last.arrival.since(done[*at].arrival) < self.window;
        (0..done.len()).rev().take_while(is_in).last().unwrap_or(done.len()) as u64
    }

    /// The offsets of a partition that were read in this generation: the first, and one past the
    /// last.
    pub(super) fn range(&self, by: ComponentId, partition: Partition) -> (u64, u64) {
        self.read.get(&(by, partition)).copied().unwrap_or((0, 0))
    }
}
