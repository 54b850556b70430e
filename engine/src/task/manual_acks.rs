//! Pending tuples of a bolt that acks manually (Storm's `OutputCollector`). Each is held from its
//! execution until the bolt acks or fails it.

use alloc::collections::BTreeMap;

use stormglass_api::tuple::Head;

/// Pending tuples, by sequence number within this task and generation.
#[derive(Clone, Debug, Default)]
pub(crate) struct HeldTuples {
    executed: u64,
    held: BTreeMap<u64, HeldTuple>,
}

/// A tuple that is neither acked nor failed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HeldTuple {
    pub(crate) head: Head,
    /// XOR of the tuple's own edge and the edges of the tuples anchored to it.
    pub(crate) edges: u64,
    /// Child number of the next tuple anchored to it.
    pub(crate) next_child: u32,
    /// Streams that received an anchored tuple, one bit each.
    pub(crate) used_streams: u16,
}

impl HeldTuples {
    /// Allocates the sequence number of the next tuple, starting at 1.
    #[inline]
    pub(crate) fn next_number(&mut self) -> u64 {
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
    pub(crate) fn release_all(&mut self) -> impl Iterator<Item = HeldTuple> + use<> {
        core::mem::take(&mut self.held).into_values()
    }
}
