//! The tuples of a bolt that acks by itself (Storm's `OutputCollector`): each is held from its
//! execution until the bolt acks or fails it.

use alloc::collections::BTreeMap;

use crate::api::tuple::Head;

/// They, by their number among the tuples of this task and generation.
#[derive(Clone, Debug, Default)]
pub(crate) struct HeldTuples {
    /// Number of tuples that were executed.
    executed: u64,
    held: BTreeMap<u64, HeldTuple>,
}

/// A tuple that is neither acked nor failed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HeldTuple {
    pub(crate) head: Head,
    /// Its own edge and those of what was anchored to it, by exclusive or.
    pub(crate) edges: u64,
    /// The number of the next tuple that is anchored to it.
    pub(crate) next: u32,
    /// The streams that got a tuple, one bit each.
    pub(crate) used: u16,
}

impl HeldTuples {
    /// The number of the tuple that is executed next, from 1.
    #[inline]
    pub(crate) fn number(&mut self) -> u64 {
        self.executed += 1;
        self.executed
    }
    pub(crate) fn hold(&mut self, number: u64, tuple: HeldTuple) {
        self.held.insert(number, tuple);
    }
    pub(crate) fn get_mut(&mut self, number: u64) -> Option<&mut HeldTuple> {
        self.held.get_mut(&number)
    }
    pub(crate) fn release(&mut self, number: u64) -> Option<HeldTuple> {
        self.held.remove(&number)
    }
    /// Releases all.
    pub(crate) fn take(&mut self) -> impl Iterator<Item = HeldTuple> + use<> {
        core::mem::take(&mut self.held).into_values()
    }
}
