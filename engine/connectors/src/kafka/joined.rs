//! A topic that one job publishes and another reads while both run.
//!
//! The reading job's spouts fetch from any of the writing job's brokers, and commit their offsets
//! to their own service. Their offsets are dense: markers, aborts and compaction leave no gaps.

use alloc::vec::Vec;

use stormglass_api::component::Record;
use stormglass_api::ids::TaskId;
use stormglass_sim::time::Span;

/// The records of a sealed topic, by partition.
#[derive(Clone, Debug)]
pub struct TopicContents {
    /// The records that readers get.
    pub records: Vec<Vec<Record>>,
    /// The records that they would get without compaction, if the topic is compacted.
    pub uncompacted: Option<Vec<Vec<Record>>>,
    /// Counts of the aborted, lost and delayed records.
    pub counts: TopicCounts,
}

/// Counts of records that their transactions did not make readable promptly.
#[derive(Clone, Copy, Debug, Default)]
pub struct TopicCounts {
    /// Records of aborted transactions, except the lost ones.
    pub aborted: u64,
    /// Records of transactions that timed out before the job asked to commit them.
    pub lost: u64,
    /// Committed records that an older open transaction held back.
    pub late: u64,
    /// Longest time for which an open transaction held back a committed record.
    pub longest_wait: Span,
    /// The task whose open transaction caused the longest wait.
    pub waited_for: Option<TaskId>,
}
