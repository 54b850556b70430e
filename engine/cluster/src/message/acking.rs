//! Messages for Storm-style recovery: acks, offset commits, and the checkpoint tuples of stateful
//! bolts.

use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::{
    Addressee, CheckpointId, ComponentId, ControlSender, Generation, Partition, Root, TaskId, Tree,
    Txid,
};
use stormglass_sim::node::Lane;
use stormglass_sim::time::Span;

use crate::model::state_transaction::CheckpointAction;
use crate::raft::Term;

/// Id of one emission of the checkpoint spout. A repeated step gets a new id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Encode, Decode)]
pub struct Emission {
    /// Raft term of the emitting coordinator.
    pub term: Term,
    /// Sequence number within the generation.
    pub number: u32,
}

/// A tuple of the checkpoint spout, which drives the commit protocol of stateful bolts.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub struct CheckpointTuple {
    /// Generation in which the tuple was emitted.
    pub generation: Generation,
    /// The coordinator, or the bolt task that forwards the tuple.
    pub from: ControlSender,
    /// The checkpoint spout addresses all tasks; those that read from spouts handle its tuples.
    pub to: Addressee,
    /// Thread of the receiving task.
    pub lane: Lane,
    /// Identifies this emission, so that replies to an earlier one can be ignored.
    pub emission: Emission,
    /// The step that bolts must perform.
    pub action: CheckpointAction,
    /// The transaction to which the step applies.
    pub txid: Txid,
    /// Id under which state is prepared. Each attempt to prepare a transaction gets a new one.
    pub version: CheckpointId,
}

/// A task's ack or fail of one tuple.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub struct Ack {
    /// Source record at the root of the tuple's tree.
    pub root: Root,
    /// The tuple's tree, which distinguishes the replays of the record.
    pub tree: Tree,
    /// XOR of the tuple's edge id and the edge ids of the tuples anchored to it; `None` if the
    /// tuple failed.
    pub edges: Option<u64>,
}

/// Acks from the tasks of one worker to one acker.
#[derive(Debug, Encode, Decode)]
pub struct Acks {
    /// Generation of the acking tasks.
    pub generation: Generation,
    /// Source task that hosts the acker.
    pub to: TaskId,
    /// Thread of that source task.
    pub lane: Lane,
    /// Acks in the order in which they were made.
    pub acks: Vec<Ack>,
}

/// A source task's request to the broker that stores its offsets.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode)]
pub enum OffsetsRequest {
    /// Reads the committed offsets.
    Committed,
    /// Commits the offsets in [`Offsets::positions`].
    Commit,
    /// Reads the offsets of the records that arrived this long before the last committed ones
    /// (Kafka's `offsetsForTimes`).
    Before(Span),
}

/// A request or reply with the offsets of a source task.
#[derive(Clone, Debug, Encode)]
pub struct Offsets {
    /// The source task.
    pub task: TaskId,
    /// Generation in which the task runs.
    pub generation: Generation,
    /// Reading component. Offsets are stored by component and partition.
    pub component: ComponentId,
    /// Offset of each partition. No record below it has to be read again.
    pub positions: Vec<(Partition, u64)>,
    /// The operation that is requested or answered.
    pub request: OffsetsRequest,
    /// The thread of the source task.
    pub lane: Lane,
}
