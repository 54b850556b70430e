//! Messages between sources and the log broker, and between brokers.

use alloc::vec::Vec;

use stormglass_sim::node::Lane;
use stormglass_sim::time::Span;

use crate::model::codec::Encode;
use crate::model::ids::{Generation, Partition, TaskId};
use crate::model::log::InputLog;

/// Maximum time that the broker holds a fetch for which it has no records. Four times the default
/// of Kafka's `fetch.max.wait.ms`, so that idle sources cost little.
pub(crate) const FETCH_WAIT: Span = Span::secs(2);

/// A source's request for records.
#[derive(Debug, Encode)]
pub struct Fetch {
    /// The source task.
    pub task: TaskId,
    pub generation: Generation,
    /// Start offset for each partition.
    pub from: Vec<(Partition, u64)>,
    /// Maximum number of records per partition.
    pub limit: u32,
    /// The thread of the source task.
    pub lane: Lane,
}

/// The broker's reply to a [`Fetch`]: ranges of the log.
#[derive(Debug)]
pub struct Records {
    /// The source task.
    pub task: TaskId,
    pub generation: Generation,
    /// Log that the ranges refer to.
    pub log: InputLog,
    /// Partition, start offset and exclusive end offset of each range.
    pub ranges: Vec<(Partition, u64, u64)>,
    /// Requested records that retention has deleted: partition, requested offset, log start offset.
    pub trimmed: Vec<(Partition, u64, u64)>,
    /// The thread of the source task.
    pub lane: Lane,
}

/// A replication message between brokers. A leader sends the records of each range. A follower's
/// ranges are empty and mark its log end offsets.
#[derive(Debug, Encode)]
pub struct ReplicationBatch {
    /// Index of the sending broker.
    pub from: u16,
    /// Size of the records in bytes.
    pub size: u64,
    /// One range per partition.
    pub ranges: Vec<ReplicatedRange>,
}

/// Records of one partition.
#[derive(Clone, Copy, Debug, Encode)]
pub struct ReplicatedRange {
    pub partition: Partition,
    /// Leader and in-sync replicas, encoded as in the partition's register.
    pub leader_and_isr: u64,
    /// Offset of the first record.
    pub from: u64,
    /// Exclusive end offset.
    pub to: u64,
    /// High watermark: the number of committed records, as far as the sender knows.
    pub committed: u64,
}
