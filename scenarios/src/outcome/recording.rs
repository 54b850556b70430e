//! Optional recording of a run: throughput over time, the steps of each task in each checkpoint,
//! the lifetime of each process, and the duration of each fault.
//!
//! It is made only if [`crate::run::RecordOptions::history`] is set, and has no effect on the run.

use stormglass_api::ids::{CheckpointId, Generation, TaskId};
use stormglass_cluster::model::checkpoint::CheckpointKind;
use stormglass_cluster::observation::AbortReason;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};

use crate::outcome::Quantiles;

/// The recorded history of a run, from which plots and timelines are drawn.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RunHistory {
    /// Throughput, latency and lag from the start of the run to its end.
    pub series: TimeSeries,
    /// The checkpoints, in the order of their triggers.
    pub checkpoints: Vec<CheckpointHistory>,
    /// The generations that were granted, in order.
    pub generations: Vec<GenerationHistory>,
    /// Incarnations of processes, in order of their start.
    pub lifetimes: Vec<ProcessLifetime>,
    /// Faults that had a target, in plan order.
    pub faults: Vec<FaultInterval>,
}

/// Throughput, latency and lag, in time buckets of equal width. In a scaled run, the counts are
/// those of the real job.
#[derive(Clone, Debug, PartialEq)]
pub struct TimeSeries {
    /// Width of a bucket: 100 ms, 500 ms, 1 s, 5 s and so on, so that there are at most
    /// [`TimeSeries::MAX_BUCKETS`] of them.
    pub width: Span,
    /// The buckets in chronological order. Bucket `i` starts at `i * width`.
    pub buckets: Vec<Bucket>,
}

/// The measurements of one time bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Bucket {
    /// Records that arrived in the input log.
    pub arrived: u64,
    /// Records that sources read for the first time.
    pub read: u64,
    /// Records that sources read again.
    pub replayed: u64,
    /// Tuples that bolts and sinks executed.
    pub hops: u64,
    /// Outputs that became visible.
    pub visible: u64,
    /// End-to-end latency of the visible outputs, from the arrival of their records.
    pub latency: Quantiles,
    /// Maximum sampled lag: records that had arrived but were not read.
    pub lag: u64,
}

/// The timeline of one checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckpointHistory {
    /// Id of the checkpoint.
    pub checkpoint: CheckpointId,
    /// Whether it is a periodic checkpoint or a kind of savepoint.
    pub kind: CheckpointKind,
    /// The generation in which it was triggered.
    pub generation: Generation,
    /// Time at which the coordinator triggered it.
    pub triggered: Instant,
    /// Time and result of its end; `None` if it was still pending when the run ended.
    pub end: Option<(Instant, CheckpointEnd)>,
    /// Steps of each task, ordered by task id.
    pub parts: Vec<TaskCheckpointHistory>,
}

/// How a checkpoint ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckpointEnd {
    /// All tasks acknowledged it, and the coordinator completed it.
    Completed {
        /// Logical size of its state in bytes.
        bytes: u64,
    },
    /// It was aborted for this reason.
    Aborted(AbortReason),
}

/// Times of one task's steps in a checkpoint. A step that the task did not reach or does not need
/// is `None`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TaskCheckpointHistory {
    /// The task that took these steps.
    pub task: TaskId,
    /// Start of alignment: the first of several barriers arrived.
    pub aligning: Option<Instant>,
    /// Time at which the task took its snapshot.
    pub snapshot: Option<Instant>,
    /// Time at which it had sent its barriers downstream.
    pub barriers_sent: Option<Instant>,
    /// Start of the upload to the durable store.
    pub uploading: Option<Instant>,
    /// Time at which the coordinator accepted the acknowledgement.
    pub acked: Option<Instant>,
    /// Time at which it was notified of the checkpoint's completion.
    pub notified: Option<Instant>,
    /// Logical size of the snapshot in bytes.
    pub bytes: u64,
}

/// The start of one generation of the job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GenerationHistory {
    /// Number of the generation.
    pub generation: Generation,
    /// Time at which the coordinators decided to start it.
    pub granted: Instant,
    /// Time at which all tasks were running; `None` if that never happened.
    pub running: Option<Instant>,
    /// The checkpoint that it restored; `None` if it restored none.
    pub restore: Option<CheckpointId>,
    /// Assignment of tasks to workers.
    pub tasks: Vec<(TaskId, NodeId)>,
}

/// The time for which one incarnation of a process was up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProcessLifetime {
    /// The process.
    pub node: NodeId,
    /// Number of the incarnation, from 1.
    pub incarnation: u32,
    /// Time at which it was first seen. Exact if the process reported its start.
    pub from: Instant,
    /// Time at which it was first seen down; `None` if it outlived the run. Exact if a planned
    /// fault ended it, otherwise up to 100 ms late.
    pub until: Option<Instant>,
}

/// The time for which a fault was active.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultInterval {
    /// Number of the fault in the plan, from 1.
    pub fault: usize,
    /// The target process.
    pub node: NodeId,
    /// Time of injection.
    pub from: Instant,
    /// Planned end; equal to `from` for an instantaneous fault.
    pub until: Instant,
}
