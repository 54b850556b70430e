//! What clients do with the metadata.

use stormglass_sim::node::NodeId;

use crate::model::codec::{Decode, Encode};

/// An operation of a client on the metadata. Retries are the same operation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode)]
pub struct OperationId {
    /// The client.
    pub client: NodeId,
    /// The number of this operation among its own, from 1.
    pub number: u32,
}

/// What a client asks of one register of the metadata.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Encode, Decode)]
pub enum Call {
    /// Its value.
    Read,
    /// To set it.
    Set(u64),
    /// To add to it, wrapping.
    Add(u64),
    /// To set it to the second value, if it has the first.
    Swap(u64, u64),
}
