//! Which records are done, for each component and partition.

use alloc::vec::Vec;

use stormglass_sim::sorted::SortedMap;

use crate::model::codec::{Decode, Encode};
use crate::model::ids::{ComponentId, Partition, Root};
use crate::observation::Observation;
use crate::observation::acking::Acking;
use crate::observation::queue::Queueing;
use crate::protocol::Cx;

/// All of them.
#[derive(Clone, PartialEq, Eq, Debug, Default, Encode, Decode)]
pub(super) struct AllDone(SortedMap<(ComponentId, Partition), Done>);

/// Records of one partition.
#[derive(Clone, PartialEq, Eq, Debug, Default, Encode, Decode)]
struct Done {
    /// All records before this one are done.
    lowest: u64,
    /// The others, ascending.
    above: Vec<u64>,
}

impl Done {
    fn has(&self, offset: u64) -> bool {
        offset < self.lowest || self.above.binary_search(&offset).is_ok()
    }
}

impl AllDone {
    /// Whether a record is done.
    pub(super) fn has(&self, component: ComponentId, root: Root) -> bool {
        let of = self.0.get(&(component, root.partition()));
        of.is_some_and(|of| of.has(root.offset()))
    }

    /// A record is done.
    pub(super) fn mark(&mut self, component: ComponentId, root: Root) {
        let Done { lowest, above } = self.0.entry((component, root.partition())).or_default();
        let offset = root.offset();
        if offset < *lowest {
            return;
        }
        if let Err(at) = above.binary_search(&offset) {
            above.insert(at, offset);
        }
        let next = above.iter().zip(*lowest..).take_while(|(done, next)| *done == next).count();
        above.drain(..next);
        *lowest += next as u64;
    }

    /// Reports what is durable now and was not before.
    pub(super) fn tell(&self, before: &AllDone, cx: &mut Cx) {
        let none = Done::default();
        for (&(component, partition), done) in self.0.iter() {
            let before = before.0.get(&(component, partition)).unwrap_or(&none);
            let all = (before.lowest..done.lowest).chain(done.above.iter().copied());
            for offset in all.filter(|offset| !before.has(*offset)) {
                let root = Root::new(partition, offset);
                cx.observe(Observation::Queue(Queueing::Acknowledged { component, root }));
            }
            if done.lowest > before.lowest {
                let next = Root::new(partition, done.lowest);
                cx.observe(Observation::Acking(Acking::Kept { component, next }));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_done_in_any_order() {
        let (component, mut all) = (ComponentId(1), AllDone::default());
        let root = |offset| Root::new(Partition(0), offset);
        for offset in [3, 1, 0, 3, 5] {
            all.mark(component, root(offset));
        }
        let done: Vec<u64> = (0..8).filter(|offset| all.has(component, root(*offset))).collect();
        assert_eq!(done, [0, 1, 3, 5]);
        let expected = Done { lowest: 2, above: Vec::from([3, 5]) };
        assert_eq!(all.0.values().next(), Some(&expected));
    }
}
