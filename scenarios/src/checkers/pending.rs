//! What is missing at the end of a run, and which services keep it from finishing.

use stormglass_engine::model::ids::{CheckpointId, ComponentId, Partition, Root, TaskId};
use stormglass_engine::observation::{AbortReason, Suspicion};
use stormglass_format::scenario::Role;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};

/// What a run has not finished.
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
    /// The last watermark of a source, which no completed checkpoint covers.
    EndOfInput { task: TaskId },
    /// Outputs of a completed checkpoint that are not visible; none if their number is not known.
    Outputs { task: TaskId, outputs: Option<u64>, checkpoint: CheckpointId },
    /// The broker no longer has the next record, and `records` in all.
    RecordsGone { next: Root, records: u64 },
    /// A component fails on the same record every time.
    RecordFails { root: Root, component: ComponentId, times: u64 },
}

/// Services that exit again and again by themselves.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Failing {
    /// Their role.
    pub role: Role,
    /// How many of them.
    pub processes: usize,
    /// How many there are.
    pub of: usize,
    /// Which, if it is one.
    pub node: Option<NodeId>,
    /// How often they have exited since the last fault.
    pub times: u32,
}

/// A run that did not finish.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Standstill {
    /// How long after the last fault.
    pub after: Span,
    /// What is missing.
    pub pending: Pending,
    /// Why, if services are the reason.
    pub failing: Option<Failing>,
    /// What happened again and again since the last completed checkpoint.
    pub obstacle: Option<Obstacle>,
}

/// What stands still in a run that does not finish: the first of these that does.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Still {
    /// The leading coordinator appended a decision that was never committed.
    Decision,
    /// No checkpoint is triggered.
    Checkpoints,
    /// No task executes anything.
    Tasks,
}

/// Something that keeps checkpoints from completing.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Obstacle {
    /// They were aborted.
    Aborted {
        /// How many.
        times: u64,
        /// Why.
        reason: AbortReason,
        /// `checkpoint.timeout`.
        timeout: Span,
    },
    /// Something has not moved since an instant.
    Still {
        /// What.
        what: Still,
        /// Since when.
        since: Instant,
    },
    /// The job restarted.
    Restarted {
        /// How often.
        times: u64,
        /// Why.
        reason: Suspicion,
        /// `cluster.deploy-timeout`.
        timeout: Span,
    },
}
