//! Fetch requests of source tasks, and the records that answer them.

use alloc::vec::Vec;

use stormglass_api::codec::Encode;
use stormglass_api::ids::{Generation, Partition, Root, TaskId};
use stormglass_api::log::InputLog;
use stormglass_sim::node::Lane;

/// A source's request for records.
#[derive(Clone, Debug, Encode)]
pub struct Fetch {
    /// The source task.
    pub task: TaskId,
    /// Generation in which the task runs.
    pub generation: Generation,
    /// Start offset for each partition; empty for a shared queue.
    pub from: Vec<(Partition, u64)>,
    /// Maximum number of records per partition.
    pub limit: u32,
    /// The thread of the source task.
    pub lane: Lane,
}

/// The broker's reply to a [`Fetch`]: ranges of the log.
#[derive(Clone, Debug)]
pub struct Records {
    /// The source task that sent the fetch.
    pub task: TaskId,
    /// Generation from the fetch.
    pub generation: Generation,
    /// The log to which `ranges` refer. It is shared, and only the ranges count towards the message
    /// size.
    pub log: InputLog,
    /// Partition, start offset and exclusive end offset of each range.
    pub ranges: Vec<(Partition, u64, u64)>,
    /// Requested records that are deleted: partition, requested offset, next existing offset.
    pub trimmed: Vec<(Partition, u64, u64)>,
    /// The thread of the source task.
    pub lane: Lane,
}

impl Records {
    /// Creates the reply to `fetch` with these `(partition, start, end)` ranges of `log`, and no
    /// deleted records.
    pub fn reply(fetch: &Fetch, log: &InputLog, ranges: Vec<(Partition, u64, u64)>) -> Self {
        let Fetch { task, generation, lane, .. } = *fetch;
        Records { task, generation, log: log.clone(), ranges, trimmed: Vec::new(), lane }
    }

    /// The records of all ranges.
    pub fn roots(&self) -> impl Iterator<Item = Root> {
        self.ranges
            .iter()
            .flat_map(|&(partition, from, to)| (from..to).map(move |at| Root::new(partition, at)))
    }
}
