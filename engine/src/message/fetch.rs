//! Messages between sources and the log broker.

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
