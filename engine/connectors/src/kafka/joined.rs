//! A topic that one job publishes and another reads while both run.
//!
//! The spouts of the reader fetch from any broker of the writer, and commit their offsets to their
//! own service. Their offsets are dense: markers, aborts and compaction leave no gaps.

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
    pub counts: TopicCounts,
}

/// Numbers of records whose transactions did not make them readable at once.
#[derive(Clone, Copy, Debug, Default)]
pub struct TopicCounts {
    /// Aborted, and not lost.
    pub aborted: u64,
    /// Timed out before the job asked for their commit.
    pub lost: u64,
    /// Committed behind an open transaction.
    pub late: u64,
    pub longest_wait: Span,
    /// The task whose open transaction caused the longest wait.
    pub waited_for: Option<TaskId>,
}
