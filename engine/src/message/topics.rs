//! Between tasks and the topics that hold what is between them, for recovery = "changelog".

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::{Lane, NodeId};

use super::Data;
use crate::connectors::receiver::log::TransactionRecords;
use crate::model::codec::{Decode, Encode};
use crate::model::ids::{ComponentId, Generation, TaskId};
use crate::state::snapshot::Snapshot;

/// What a task has made of some inputs: all of it becomes durable and visible at once.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct TaskTransaction {
    /// The task.
    pub task: TaskId,
    /// Its component.
    pub component: ComponentId,
    /// How many it had before, in all its lives.
    pub number: u64,
    /// Which life of the task made it.
    pub life: TaskLife,
    /// How far it has come.
    pub come: Come,
    /// What it has emitted for other tasks, in order.
    pub emitted: Vec<Arc<Data>>,
    /// What it publishes, if it is a sink.
    pub records: TransactionRecords,
    /// What has changed of its state: an increment. It weighs its bytes: where a key stands for
    /// many, only one of them has changed.
    pub changes: Snapshot,
    /// What a key weighs in bytes when the state is restored, if not its own.
    pub key_weight: Option<u64>,
}

/// A life of a task: it begins when the task is given its state.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Encode, Decode)]
pub struct TaskLife {
    /// Its worker; none for a copy that does what others do.
    pub node: Option<NodeId>,
    /// Number of the task's transactions before it.
    pub before: u64,
}

impl TaskLife {
    /// Whether what this life does follows what has come so far: so many transactions, the last of
    /// them by another life, or by this one.
    pub fn follows(self, transactions: u64, last: TaskLife) -> bool {
        self.node.is_none() || self == last || self.before == transactions
    }
}

/// How far a task has come with its inbox, in all its lives.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Encode, Decode)]
pub struct Come {
    /// Batches that it has consumed.
    pub batches: u64,
    /// Tuples in them.
    pub tuples: u64,
}

/// What a task has that continues in a new generation.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode)]
pub struct Held {
    /// Its life.
    pub life: TaskLife,
    /// Number of transactions that are in its state.
    pub transactions: u64,
    /// The batch of its inbox that it wants next.
    pub next: u64,
}

/// What a task reads of the topics: a part of its inbox, and its state before that.
#[derive(Debug, Encode)]
pub struct TopicRead {
    /// The task.
    pub task: TaskId,
    /// Its generation.
    pub generation: Generation,
    /// The thread of the task.
    pub lane: Lane,
    /// Number of its transactions that are durable.
    pub durable: u64,
    /// Bytes of its state that come along. A large state comes in pieces, of which the last has it.
    pub piece: u64,
    /// The state with which it begins, unless it has the right one.
    pub state: Option<Arc<TopicState>>,
    /// Transactions of other lives that are not in its state yet, in order.
    pub missed: Vec<Arc<TaskTransaction>>,
    /// Number of the first batch.
    pub first: u64,
    /// Batches of its inbox, in order.
    pub batches: Vec<Arc<Data>>,
}

/// The most of a state that comes at once, in bytes: other messages need not wait for all of it.
pub(crate) const PIECE: u64 = 256 << 10;

/// A task's state after its last transaction.
#[derive(Clone, PartialEq, Eq, Default, Debug, Encode, Decode)]
pub struct TopicState {
    /// How far it had come.
    pub come: Come,
    /// All that it had; nothing before its first transaction.
    pub snapshot: Snapshot,
}

impl TaskTransaction {
    /// Size on the wire in bytes.
    pub fn size(&self) -> u64 {
        let emitted: u64 = self.emitted.iter().map(|data| data.batch.size()).sum();
        emitted + self.records.values + self.changes.changed_size()
    }
}
