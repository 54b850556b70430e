//! Pending tuples of a bolt that acks manually (Storm's `OutputCollector`). Each is held from its
//! execution until the bolt acks or fails it.

use stormglass_api::tuple::Head;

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
