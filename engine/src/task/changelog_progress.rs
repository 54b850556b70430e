//! Progress of a task through its inbox and its transactions, under changelog-based recovery.
//!
//! As in Kafka Streams, tasks exchange tuples through topics. A task's inbox is the topic that
//! holds its input.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::ids::Root;
use stormglass_cluster::message::Data;
use stormglass_cluster::message::topics::{InboxOffset, TaskIncarnation, TaskTransaction};
use stormglass_cluster::model::sink_output::TransactionRecords;
use stormglass_sim::time::Instant;

use crate::task::local_changelog::LocalChangelog;

/// Transactional progress of a task. Survives a change of generation together with the task.
#[derive(Clone, Debug, Default)]
pub(crate) struct ChangelogProgress {
    pub(crate) incarnation: TaskIncarnation,
    /// Number of transactions so far, over all incarnations of the task.
    pub(crate) transactions: u64,
    /// Inbox offset up to which the task has consumed.
    pub(crate) consumed: InboxOffset,
    /// Number of the next batch expected from the inbox.
    pub(crate) next_batch: u64,
    /// Batches emitted since the last transaction.
    pub(crate) emitted: Vec<Arc<Data>>,
    pub(crate) records: TransactionRecords,
    /// Inbox offset in the last transaction.
    pub(crate) committed: InboxOffset,
    /// Source positions in the last transaction.
    pub(crate) committed_positions: Vec<Root>,
    /// Transactions that are not known to be durable, in order.
    pub(crate) unconfirmed: VecDeque<Arc<TaskTransaction>>,
    /// Time at which the open transaction began, if there is one.
    pub(crate) opened_at: Option<Instant>,
    /// In a consumer group: the last poll, until the thread is free for the next one.
    pub(crate) poll: Option<OpenPoll>,
    /// Whether a new assignment blocks the task.
    pub(crate) is_rebalancing: bool,
    /// Copy of the changelog on the local disk, if any.
    pub(crate) local: Option<LocalChangelog>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct OpenPoll {
    /// Time after which the thread drops out of the consumer group (`max.poll.interval.ms`).
    pub(crate) deadline: Instant,
    /// Number of polled tuples that are not executed yet.
    pub(crate) tuples: usize,
}

impl ChangelogProgress {
    /// Whether the state has changes that are not known to be durable.
    pub(crate) fn is_dirty(&self) -> bool {
        self.consumed != self.committed || !self.unconfirmed.is_empty()
    }
}
