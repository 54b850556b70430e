//! Checkpoint barriers and completed checkpoints.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::ops::Range;

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::{Attempt, CheckpointId, ComponentId, Generation};
use stormglass_derive::IsFact;
use stormglass_sim::time::Span;
use stormglass_sim::units::Names;

use crate::model::files::{FileId, SnapshotHandle};

/// Whether a snapshot of the job is a periodic checkpoint or a savepoint, and which kind.
#[derive(
    Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug, Encode, Decode, Names, IsFact,
)]
#[form = "purpose"]
#[hot]
pub enum CheckpointKind {
    /// Taken to recover from failures. Later checkpoints may share its files.
    #[default]
    #[text = ""]
    Checkpoint,
    /// Requested by a user: full, aligned, and with its own files, which the engine never
    /// deletes. Sinks are not notified of its completion, so it makes no output visible by itself.
    Savepoint,
    /// A savepoint after which the job ends: sources stop at its barrier, and sinks commit when it
    /// is complete.
    #[text = "stop-with-savepoint"]
    StopWithSavepoint,
    /// A savepoint that the running job never restores, as in Flink since 1.15. A failover goes
    /// back to the checkpoint before it.
    #[text = "intermediate-savepoint"]
    IntermediateSavepoint,
}

impl CheckpointKind {
    /// Whether this is a savepoint, with or without stopping the job.
    #[must_use]
    pub const fn is_savepoint(self) -> bool {
        !matches!(self, CheckpointKind::Checkpoint)
    }
    /// Whether the job ends when this savepoint is complete.
    #[must_use]
    pub const fn stops_job(self) -> bool {
        matches!(self, CheckpointKind::StopWithSavepoint)
    }
    /// Whether tasks are notified of its completion. As in Flink, they are not notified of a
    /// savepoint unless it stops the job.
    #[must_use]
    pub const fn notifies_tasks(self) -> bool {
        matches!(self, CheckpointKind::Checkpoint | CheckpointKind::StopWithSavepoint)
    }
    /// Whether a failover can restore it.
    #[must_use]
    pub const fn is_recovery_point(self) -> bool {
        !matches!(self, CheckpointKind::IntermediateSavepoint)
    }
}

/// Whether a barrier stays behind earlier data or overtakes it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug, Encode, Decode)]
pub enum BarrierAlignment {
    /// The barrier stays behind earlier data, without a timeout.
    #[default]
    Aligned,
    /// The barrier stays behind earlier data until its age reaches the alignment timeout.
    ///
    /// The value is that age: the time that the barrier has waited so far, excluding network
    /// transit. Each process adds the wait that it measures itself, so the clocks of different
    /// machines are never compared.
    Timed(Span),
    /// The barrier overtakes data, which becomes part of the checkpoint.
    Unaligned,
}

impl BarrierAlignment {
    /// Returns the alignment of a barrier that a source has just created. Savepoints are always
    /// aligned.
    pub const fn initial(mode: BarrierMode, kind: CheckpointKind) -> BarrierAlignment {
        match mode {
            _ if kind.is_savepoint() => BarrierAlignment::Aligned,
            BarrierMode::Tracked | BarrierMode::Aligned => BarrierAlignment::Aligned,
            BarrierMode::Unaligned { timeout } if timeout.is_zero() => BarrierAlignment::Unaligned,
            BarrierMode::Unaligned { .. } => BarrierAlignment::Timed(Span::ZERO),
        }
    }
}

/// A checkpoint barrier, which sources insert into their streams and bolts forward.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[hot]
pub struct Barrier {
    /// The checkpoint that the barrier belongs to.
    pub checkpoint: CheckpointId,
    /// Whether it is a checkpoint or a savepoint.
    pub kind: CheckpointKind,
    /// Checkpoint whose files tasks may reuse: the latest completed one that was not a savepoint
    /// when this one was triggered.
    pub base: Option<CheckpointId>,
    /// Alignment of this barrier, first set by the source.
    pub alignment: BarrierAlignment,
}

impl fmt::Debug for Barrier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.checkpoint)?;
        if self.kind.is_savepoint() {
            write!(f, " {}", self.kind.name())?;
        }
        self.base.map_or(Ok(()), |base| write!(f, " on {base}"))?;
        match self.alignment {
            BarrierAlignment::Aligned => Ok(()),
            BarrierAlignment::Timed(age) => write!(f, " age {age}"),
            BarrierAlignment::Unaligned => write!(f, " overtaking"),
        }
    }
}

/// Handling of barriers on a task's input channels: Flink's checkpointing mode and alignment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BarrierMode {
    /// At-least-once, as in Flink 1.20's `CheckpointBarrierTracker`: no channel is blocked, and the
    /// snapshot is taken when all channels have delivered the barrier. Tuples behind the barrier on
    /// faster channels are in the snapshot, and are also replayed after a restore.
    Tracked,
    /// Exactly-once, as in Flink 1.20's `SingleCheckpointBarrierHandler`: a channel is blocked
    /// after its barrier until all channels have delivered theirs.
    Aligned,
    /// Exactly-once: a barrier that has been in flight for `timeout` overtakes data, which becomes
    /// part of the checkpoint. With 0 it overtakes from the start.
    Unaligned {
        /// Alignment timeout, measured from the trigger.
        timeout: Span,
    },
}

impl BarrierMode {
    /// Whether a barrier may overtake data. If so, arriving data must be queued where the barrier
    /// can pass it.
    pub const fn may_overtake(self) -> bool {
        matches!(self, BarrierMode::Unaligned { .. })
    }
}

/// Metadata of a checkpoint that every task has acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CompletedCheckpoint {
    /// Id of the checkpoint.
    pub checkpoint: CheckpointId,
    /// Whether it is a checkpoint or a savepoint.
    pub kind: CheckpointKind,
    /// Generation (numbered assignment of tasks to workers) that took the checkpoint.
    pub generation: Generation,
    /// Execution attempt of the tasks that took it.
    pub attempt: Attempt,
    /// Snapshot of each task, starting at task 1.
    pub parts: Vec<Arc<SnapshotHandle>>,
    /// How long the generation has run since its running time was last reported, normally with the
    /// previous checkpoint. The coordinator sums these to estimate the failure rate.
    pub running_time: Span,
}

impl CompletedCheckpoint {
    /// Returns the logical size of all state in bytes.
    pub fn bytes(&self) -> u64 {
        self.parts.iter().map(|part| part.state_size).sum()
    }
    /// Returns the longest time for which a task was paused to take its snapshot.
    pub fn max_pause(&self) -> Span {
        self.parts.iter().map(|part| part.pause).max().unwrap_or_default()
    }
    /// Returns the files that a restore of this checkpoint needs.
    pub fn files(&self) -> impl Iterator<Item = FileId> {
        self.parts.iter().flat_map(|part| part.files.iter().map(|file| file.id))
    }
}

/// A savepoint of an earlier job, from which a job starts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct InitialSavepoint {
    /// The savepoint. All of its snapshots are inline.
    pub completed: Arc<CompletedCheckpoint>,
    /// Range of each component's snapshots in the savepoint, by component id; empty for a new one.
    pub component_ranges: Vec<Range<u16>>,
    /// Whether saved states that a bolt does not declare are dropped. Otherwise its restore fails.
    pub drops_unclaimed: bool,
    /// Time that the tasks need to download their state from the savepoint.
    pub download_time: Span,
}

impl InitialSavepoint {
    /// Returns the snapshots of a component's tasks.
    pub fn parts_of(&self, component: ComponentId) -> &[Arc<SnapshotHandle>] {
        let Range { start, end } = self.component_ranges[usize::from(component.0)].clone();
        &self.completed.parts[usize::from(start)..usize::from(end)]
    }
}
