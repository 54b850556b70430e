//! Messages between tasks and the topics that connect them, for `recovery = "changelog"`.
//!
//! Each task has an *inbox* topic with the batches that other tasks send it, and a *changelog*
//! topic with the changes of its state.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::{ComponentId, TaskId};
use stormglass_sim::node::NodeId;

use super::Data;
use super::service::MessageBody;
use crate::model::sink_output::TransactionRecords;
use crate::model::snapshot::Snapshot;

/// A task's results for some inputs. All of them become durable and visible atomically.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct TaskTransaction {
    /// The committing task.
    pub task: TaskId,
    /// The task's component.
    pub component: ComponentId,
    /// Number of earlier transactions of the task, over all incarnations.
    pub number: u64,
    /// The committing incarnation, by which the broker fences zombies.
    pub incarnation: TaskIncarnation,
    /// Input consumed so far.
    pub inbox_offset: InboxOffset,
    /// Batches emitted to other tasks, in order.
    pub emitted: Vec<Arc<Data>>,
    /// Output to publish, if the task is a sink.
    pub records: TransactionRecords,
    /// Incremental snapshot of the changed state.
    pub changes: Snapshot,
    /// Size of the changes on links and disks.
    pub changed_bytes: u64,
    /// Mean logical size in bytes of a key during a restore, if it differs from the actual size.
    pub key_weight: Option<u64>,
}

/// An incarnation of a task, which begins when the task receives its state.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Encode, Decode)]
pub struct TaskIncarnation {
    /// Worker that runs the task; `None` for a copy that repeats the work of other copies.
    pub node: Option<NodeId>,
    /// Number of transactions that the task had committed when the incarnation began.
    pub first_transaction: u64,
}

impl TaskIncarnation {
    /// Whether this incarnation may append to a log of `transactions` transactions. It may if it
    /// has no `node`, or if no other incarnation has committed since it began. The incarnation
    /// `last` wrote the last one.
    pub fn can_continue(self, transactions: u64, last: TaskIncarnation) -> bool {
        self.node.is_none() || self == last || self.first_transaction == transactions
    }
}

/// Batches and tuples that a task has consumed from its inbox, over all incarnations.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Encode, Decode)]
pub struct InboxOffset {
    /// Number of batches.
    pub batches: u64,
    /// Total number of tuples in those batches.
    pub tuples: u64,
}

/// Position of the state that a task retains when it continues in a new generation.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode)]
pub struct RetainedTaskState {
    /// The incarnation that holds the state.
    pub incarnation: TaskIncarnation,
    /// Number of transactions that the state reflects.
    pub transactions: u64,
    /// Number of the next inbox batch that the task needs.
    pub next_batch: u64,
}

/// A task's request to the broker that has its topics.
#[derive(Clone, Debug, Encode)]
pub enum ChangelogRequest {
    /// Commits the task's next transaction.
    Commit(Arc<TaskTransaction>),
    /// Subscribes to the task's inbox and changelog. The broker replies with [`TopicRead`]s.
    Subscribe {
        /// State that the task retains from an earlier generation, if any.
        retained: Option<RetainedTaskState>,
        /// Whether this is a standby replica, which only follows the active task's changelog.
        standby: bool,
        /// Whether the task's state is also on its machine's disk.
        local: bool,
    },
    /// Acknowledges a chunk of the task's state, so that the next one is sent.
    ChunkReceived,
}

impl MessageBody for ChangelogRequest {
    fn size(&self) -> u64 {
        let ChangelogRequest::Commit(transaction) = self else { return 24 };
        24 + transaction.size() - transaction.bytes_in_packets()
    }
}

impl MessageBody for TopicRead {
    fn size(&self) -> u64 {
        let missed =
            self.missed.iter().map(|update| update.changed_bytes - update.bytes_in_packets());
        let batches = self.batches.iter().map(|data| data.batch.size());
        24 + self.chunk_size + missed.chain(batches).sum::<u64>()
    }
}

/// Data that a task reads from its topics: inbox batches, and the state that precedes them.
#[derive(Debug, Default, Encode)]
pub struct TopicRead {
    /// Number of the task's durable transactions.
    pub durable: u64,
    /// Bytes of state that this message transfers. A large state is sent in chunks, and only the
    /// last one carries `state`.
    pub chunk_size: u64,
    /// State to start from; `None` if the task already has the right state, or more chunks follow.
    pub state: Option<Arc<TopicState>>,
    /// Transactions of other incarnations that the task's state does not reflect yet, in order.
    pub missed: Vec<Arc<TaskTransaction>>,
    /// Number of the first batch in `batches`.
    pub first_batch: u64,
    /// Inbox batches, in order.
    pub batches: Vec<Arc<Data>>,
}

/// Bytes of state per message, unless the packets of files are larger.
pub const STATE_CHUNK_SIZE: u64 = 256 << 10;

/// A task's state after its last transaction.
#[derive(Clone, PartialEq, Eq, Default, Debug, Encode, Decode)]
pub struct TopicState {
    /// Input consumed so far.
    pub inbox_offset: InboxOffset,
    /// Full state; empty before the first transaction.
    pub snapshot: Snapshot,
}

/// Bytes of changes that travel ahead of their transaction. One large message would occupy a link
/// until heartbeats time out.
#[derive(Debug, Encode)]
pub struct ChangePacket(u64);

impl MessageBody for ChangePacket {
    fn size(&self) -> u64 {
        self.0
    }
}

impl TaskTransaction {
    /// Returns the part of the changes that is sent ahead in `ChangePacket`s: all whole chunks.
    fn bytes_in_packets(&self) -> u64 {
        self.changed_bytes - self.changed_bytes % STATE_CHUNK_SIZE
    }

    /// Returns the packets that must precede each message with this transaction.
    pub fn packets(&self, file_packet: u64) -> impl Iterator<Item = ChangePacket> {
        let (bytes, size) = (self.bytes_in_packets(), file_packet.max(STATE_CHUNK_SIZE));
        (0..bytes.div_ceil(size)).map(move |index| ChangePacket(size.min(bytes - index * size)))
    }

    /// Size in bytes, including the packets.
    pub fn size(&self) -> u64 {
        let emitted: u64 = self.emitted.iter().map(|data| data.batch.size()).sum();
        emitted + self.records.value_bytes + self.changed_bytes
    }
}
