//! Client operations on the coordinators' registers, as recorded in the history for linearizability
//! checks.

use stormglass_api::codec::{Decode, Encode};
use stormglass_sim::node::NodeId;

/// An operation of a client on the metadata. Retries are the same operation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode)]
pub struct OperationId {
    /// The process that issued the operation.
    pub client: NodeId,
    /// Sequence number among the client's operations, from 1.
    pub number: u32,
}

/// An operation on one register of the metadata.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Encode, Decode)]
pub enum RegisterOp {
    /// Reads the value.
    Read,
    /// Replaces the value.
    Set(u64),
    /// Adds to the value, wrapping.
    Add(u64),
    /// Sets the value to the second number if it equals the first.
    Swap(u64, u64),
}
