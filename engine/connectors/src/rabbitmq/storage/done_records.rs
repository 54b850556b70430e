//! The set of acknowledged or dead-lettered records, by component and partition.

use alloc::vec::Vec;

use stormglass_api::ids::{ComponentId, Partition, Root};
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::acking::AckingEvent;
use stormglass_cluster::observation::queue::QueueBrokerEvent;
use stormglass_sim::sorted::SortedMap;

/// Set of finished records of all components and partitions.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct DoneRecords(SortedMap<(ComponentId, Partition), DoneOffsets>);

/// Set of finished offsets in one partition.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct DoneOffsets {
    /// Offset below which all records are done.
    lowest: u64,
    /// Finished offsets above `lowest`, ascending.
    above: Vec<u64>,
}

impl DoneOffsets {
    fn contains(&self, offset: u64) -> bool {
        offset < self.lowest || self.above.binary_search(&offset).is_ok()
    }
}

impl DoneRecords {
    pub(crate) fn contains(&self, component: ComponentId, root: Root) -> bool {
        let offsets = self.0.get(&(component, root.partition()));
        offsets.is_some_and(|offsets| offsets.contains(root.offset()))
    }

    /// Returns the end of the consecutive records from `first` on that are done, if there are any.
    pub(crate) fn done_until(&self, component: ComponentId, first: Root) -> Option<u64> {
        let offsets = self.0.get(&(component, first.partition()))?;
        let done = (first.offset()..).take_while(|offset| offsets.contains(*offset));
        done.last().map(|last| last + 1)
    }

    /// Returns the offset of the oldest record that is not done, in each partition of a spout.
    pub(crate) fn oldest(&self, component: ComponentId) -> Vec<(Partition, u64)> {
        let partitions = self.0.iter().filter(|((owner, _), _)| *owner == component);
        partitions.map(|((_, partition), done)| (*partition, done.lowest)).collect()
    }

    pub(super) fn mark(&mut self, component: ComponentId, root: Root) {
        let DoneOffsets { lowest, above } =
            self.0.entry((component, root.partition())).or_default();
        let offset = root.offset();
        if offset < *lowest {
            return;
        }
        if let Err(index) = above.binary_search(&offset) {
            above.insert(index, offset);
        }
        // Advance `lowest` over the offsets that now follow it without a gap.
        let consecutive =
            above.iter().zip(*lowest..).take_while(|(done, next)| *done == next).count();
        above.drain(..consecutive);
        *lowest += consecutive as u64;
    }

    /// Reports the records that are done now and were not in `before`.
    pub(super) fn report_new(&self, before: &DoneRecords, mut observe: impl FnMut(Observation)) {
        let none = DoneOffsets::default();
        for (&(component, partition), done) in self.0.iter() {
            let before = before.0.get(&(component, partition)).unwrap_or(&none);
            let candidates = (before.lowest..done.lowest).chain(done.above.iter().copied());
            for offset in candidates.filter(|offset| !before.contains(*offset)) {
                let root = Root::new(partition, offset);
                observe(Observation::Queue(QueueBrokerEvent::Acknowledged { component, root }));
            }
            if done.lowest > before.lowest {
                let next = Root::new(partition, done.lowest);
                observe(Observation::Acking(AckingEvent::Kept { component, next }));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_done_in_any_order() {
        let (component, mut all) = (ComponentId(1), DoneRecords::default());
        let root = |offset| Root::new(Partition(0), offset);
        for offset in [3, 1, 0, 3, 5] {
            all.mark(component, root(offset));
        }
        let done: Vec<u64> =
            (0..8).filter(|offset| all.contains(component, root(*offset))).collect();
        assert_eq!(done, [0, 1, 3, 5]);
        let ends = [0, 2, 3].map(|first| all.done_until(component, root(first)));
        assert_eq!(ends, [Some(2), None, Some(4)]);
        let expected = DoneOffsets { lowest: 2, above: Vec::from([3, 5]) };
        assert_eq!(all.0.values().next(), Some(&expected));
    }
}
