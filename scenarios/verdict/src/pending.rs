//! Describes the unfinished work at the end of a run, and the reasons for it.

use stormglass_api::ids::{CheckpointId, ComponentId, Partition, Root, TaskId};
use stormglass_cluster::observation::{AbortReason, Suspicion};
use stormglass_format::scenario::Role;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};

/// Work that a run has not finished.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[expect(missing_docs, reason = "fields are named after what they hold")]
pub enum Pending {
    /// Completed checkpoints cover the records of a partition up to `covered` only.
    Records { partition: Partition, covered: u64, records: u64 },
    /// The spouts have acknowledged the records of a partition up to `done` only.
    Acknowledgements { partition: Partition, done: u64, records: u64 },
    /// Sources have committed the records of a partition up to `committed` only.
    Committed { partition: Partition, committed: u64, records: u64 },
    /// Batches that wait in topics between tasks.
    Waiting { batches: u32 },
    /// Tuples in flight that a checkpoint holds.
    InFlight { tuples: u64 },
    /// The final watermark of a source, which no completed checkpoint covers.
    EndOfInput { task: TaskId },
    /// Visible writes of a sink, which no completed checkpoint covers.
    Writes { task: TaskId },
    /// Outputs of a completed checkpoint that are not visible. `outputs` is `None` if their number
    /// is unknown.
    Outputs { task: TaskId, outputs: Option<u64>, checkpoint: CheckpointId },
    /// The broker has dropped `records` unread records, starting at `next`.
    RecordsGone { next: Root, records: u64 },
    /// A component fails on the same record every time.
    RecordFails { root: Root, component: ComponentId, times: u64 },
    /// Rows that tasks hold, and that no ack covers.
    HeldRows,
    /// The stop of the job for an upgrade.
    Stop,
}

/// Service processes that exit repeatedly without an injected fault.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CrashLoop {
    /// The role of the processes.
    pub role: Role,
    /// Number of processes that keep exiting.
    pub processes: usize,
    /// Number of processes with this role, or of this named service.
    pub total: usize,
    /// The process, if only one keeps exiting.
    pub node: Option<NodeId>,
    /// Number of exits since the last fault.
    pub exits: u32,
}

/// Diagnosis of a run that did not finish.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct UnfinishedRun {
    /// Time since the last fault.
    pub after: Span,
    /// The work that is still outstanding.
    pub pending: Pending,
    /// Services that keep exiting, if they are the reason.
    pub crash_loop: Option<CrashLoop>,
    /// The problem that has persisted since the last completed checkpoint.
    pub obstacle: Option<Obstacle>,
}

/// The activity that has stalled in an unfinished run. The first variant that applies is reported.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StalledActivity {
    /// The leading coordinator appended a decision that was never committed.
    Decision,
    /// No checkpoint is triggered.
    Checkpoints,
    /// No task executes anything.
    Tasks,
}

/// Reason why a job does not advance.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Obstacle {
    /// The operator has deactivated the topology.
    Inactive,
    /// Watermark alignment makes a partition wait for one that gets no more records.
    Alignment {
        /// The partition that is held back.
        partition: Partition,
        /// The partition that it waits for.
        by: Partition,
    },
    /// Checkpoints keep being aborted.
    Aborted {
        /// Number of checkpoints that were aborted in a row.
        times: u64,
        /// The reason for the aborts.
        reason: AbortReason,
        /// Whether `timeout` is `acking.message-timeout` instead of `checkpoint.timeout`.
        is_message_timeout: bool,
        /// The time after which a checkpoint expires.
        timeout: Span,
    },
    /// An activity has stopped.
    Stalled {
        /// Which activity has stopped.
        activity: StalledActivity,
        /// Time since which it has made no progress.
        since: Instant,
    },
    /// The job keeps restarting.
    Restarted {
        /// Number of restarts.
        times: u64,
        /// Why workers were suspected.
        reason: Suspicion,
        /// `cluster.deploy-timeout`.
        timeout: Span,
    },
}
