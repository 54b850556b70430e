//! Progress of pending checkpoints, per task.
//!
//! Fault triggers use it to tell which phase a checkpoint is in, and fault targets to find tasks
//! such as the slowest one. It can also record the timeline of every checkpoint. A `Cut`
//! observation is a task's snapshot.

use std::collections::VecDeque;

use stormglass_api::ids::{CheckpointId, TaskId};
use stormglass_api::topology::{ComponentKind, Topology};
use stormglass_cluster::model::state_transaction::TransactionPhase;
use stormglass_cluster::observation::acking::AckingEvent;
use stormglass_cluster::observation::{AbortReason, CheckpointStep, Observation};
use stormglass_format::scenario::Phase;
use stormglass_sim::time::Instant;

use self::SnapshotProgress::{
    Acknowledged, Aligning, NotStarted, Notified, Snapshotted, Uploading,
};
use crate::outcome::recording::{CheckpointEnd, CheckpointHistory, TaskCheckpointHistory};

/// Number of checkpoints that are tracked. No more than this are ever pending at once.
const MAX_TRACKED: usize = 4;

#[derive(Clone, Debug, Default)]
pub(crate) struct CheckpointTracker {
    /// In trigger order.
    recent: VecDeque<TrackedCheckpoint>,
    /// Initial progress of each task, indexed by task id - 1. Tasks that take no snapshot start as
    /// `Notified`.
    initial_progress: Vec<SnapshotProgress>,
    /// Number of tasks that are notified of a completion: the sink tasks. `None` if stateful bolts
    /// commit their state.
    tasks_to_notify: Option<u16>,
    /// History of all checkpoints, if recording is on.
    recording: Option<Recording>,
}

/// Timelines of all checkpoints of a run.
#[derive(Clone, Debug, Default)]
struct Recording {
    checkpoints: Vec<CheckpointHistory>,
}

/// Progress of a task in a checkpoint. It only advances.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum SnapshotProgress {
    /// No barrier has arrived.
    NotStarted,
    /// One barrier has arrived, and others are missing.
    Aligning,
    /// The snapshot is taken, and the barriers are being sent.
    Snapshotted,
    Uploading,
    /// The coordinator has accepted the acknowledgement.
    Acknowledged,
    Notified,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct TrackedCheckpoint {
    pub(crate) checkpoint: CheckpointId,
    pub(crate) triggered: Instant,
    /// Progress of each task, indexed by task id - 1.
    progress: Vec<SnapshotProgress>,
    /// Number of participating tasks at each step of `SnapshotProgress`.
    tasks_at_step: [u16; Notified as usize + 1],
    is_complete: bool,
    /// Whether all steps are done, including notifications.
    is_finished: bool,
    last_snapshotted: Option<TaskId>,
    last_acknowledged: Option<TaskId>,
}

impl CheckpointTracker {
    pub(crate) fn new(topology: &Topology, acking: bool) -> CheckpointTracker {
        // If stateful bolts commit their state, only bolts with keyed state participate.
        let initial = |task| {
            let component = topology.component_of(task);
            let participates =
                !acking || component.is_keyed() && matches!(component.kind, ComponentKind::Bolt(_));
            if participates { NotStarted } else { Notified }
        };
        let initial_progress = (1..=topology.tasks()).map(|task| initial(TaskId(task))).collect();
        let sink_tasks = topology.sinks().map(|sink| sink.tasks().count() as u16).sum();
        CheckpointTracker {
            initial_progress,
            tasks_to_notify: (!acking).then_some(sink_tasks),
            ..Default::default()
        }
    }

    pub(crate) fn start_recording(&mut self) {
        self.recording = Some(Recording::default());
    }

    /// Returns all checkpoints in trigger order; empty unless recording is on.
    pub(crate) fn recorded(&self) -> &[CheckpointHistory] {
        self.recording.as_ref().map_or(&[], |recording| &recording.checkpoints)
    }

    #[inline(always)]
    pub(crate) fn on_observation(&mut self, now: Instant, observation: &Observation) {
        if let Some(recording) = &mut self.recording {
            recording.on_observation(now, observation);
        }
        match *observation {
            Observation::CheckpointTriggered { checkpoint, .. } => self.begin(checkpoint, now),
            Observation::Stepped { step, task, checkpoint, .. } => match step {
                CheckpointStep::Aligning => self.advance(checkpoint, task, Aligning),
                CheckpointStep::Uploading => self.advance(checkpoint, task, Uploading),
                CheckpointStep::Notified => {
                    self.advance(checkpoint, task, Notified);
                    self.finish_if_notified(checkpoint);
                }
                CheckpointStep::BarrierSent => {}
            },
            Observation::Cut { task, checkpoint, .. } => {
                self.advance(checkpoint, task, Snapshotted)
            }
            Observation::CheckpointAcked { checkpoint, task, .. } => {
                self.advance(checkpoint, task, Acknowledged);
            }
            Observation::CheckpointCompleted { checkpoint, kind, .. } => {
                if let Some(tracked) = self.find(checkpoint) {
                    tracked.is_complete = true;
                    // Tasks are not notified of a savepoint.
                    tracked.is_finished = !kind.notifies_tasks();
                }
                self.finish_if_notified(checkpoint);
            }
            Observation::Acking(AckingEvent::Stepped {
                version,
                phase: TransactionPhase::Committed,
                ..
            }) => {
                if let Some(tracked) = self.find(version) {
                    tracked.is_finished = true;
                }
            }
            Observation::CheckpointAborted { checkpoint, .. } => {
                self.recent.retain(|tracked| tracked.checkpoint != checkpoint);
            }
            // A new leader does not know the checkpoints that still wait for acknowledgements.
            Observation::Leads { .. } => {
                self.recent.retain(|tracked| tracked.is_complete || tracked.is_acknowledged());
            }
            // Checkpoints of the previous generation are abandoned.
            Observation::Granted { .. }
            | Observation::Stopped { .. }
            | Observation::Killed { .. } => self.recent.clear(),
            _ => {}
        }
    }

    /// Records an abort that no process has reported.
    pub(crate) fn record_abort(&mut self, now: Instant, id: CheckpointId, reason: AbortReason) {
        if let Some(recording) = &mut self.recording {
            recording.end(now, id, CheckpointEnd::Aborted(reason));
        }
    }

    fn begin(&mut self, checkpoint: CheckpointId, triggered: Instant) {
        if self.recent.len() == MAX_TRACKED {
            self.recent.pop_front();
        }
        let mut tasks_at_step = [0; Notified as usize + 1];
        tasks_at_step[NotStarted as usize] =
            self.initial_progress.iter().filter(|step| **step == NotStarted).count() as u16;
        self.recent.push_back(TrackedCheckpoint {
            checkpoint,
            triggered,
            progress: self.initial_progress.clone(),
            tasks_at_step,
            ..Default::default()
        });
    }

    /// Marks a complete checkpoint as finished once every sink task has been notified.
    fn finish_if_notified(&mut self, checkpoint: CheckpointId) {
        let to_notify = self.tasks_to_notify;
        if let Some(tracked) = self.find(checkpoint) {
            let notified = tracked.tasks_at_step[Notified as usize];
            tracked.is_finished |=
                tracked.is_complete && to_notify.is_some_and(|sinks| notified >= sinks);
        }
    }

    fn find(&mut self, checkpoint: CheckpointId) -> Option<&mut TrackedCheckpoint> {
        self.recent.iter_mut().rev().find(|tracked| tracked.checkpoint == checkpoint)
    }

    /// Moves a task forward to the step `to` of a checkpoint, unless it is already there or beyond.
    fn advance(&mut self, checkpoint: CheckpointId, task: TaskId, to: SnapshotProgress) {
        let index = task.index();
        let Some(tracked) = self.find(checkpoint) else { return };
        let from = tracked.progress[index];
        if to <= from {
            return;
        }
        tracked.progress[index] = to;
        tracked.tasks_at_step[from as usize] -= 1;
        tracked.tasks_at_step[to as usize] += 1;
        if from < Snapshotted && to >= Snapshotted {
            tracked.last_snapshotted = Some(task);
        }
        if from < Acknowledged && to >= Acknowledged {
            tracked.last_acknowledged = Some(task);
        }
    }

    /// Returns the most recently triggered checkpoint that is still tracked.
    pub(crate) fn newest(&self) -> Option<&TrackedCheckpoint> {
        self.recent.back()
    }

    /// Returns a checkpoint, unless it was aborted or is too old to be tracked.
    pub(crate) fn get(&self, checkpoint: CheckpointId) -> Option<&TrackedCheckpoint> {
        self.recent.iter().rev().find(|tracked| tracked.checkpoint == checkpoint)
    }

    /// Whether a task must take a snapshot in each checkpoint.
    pub(crate) fn participates(&self, task: TaskId) -> bool {
        self.initial_progress[task.index()] == NotStarted
    }

    /// Returns the phase of the newest checkpoint.
    pub(crate) fn phase(&self) -> Phase {
        self.newest().map_or(Phase::BetweenCheckpoints, TrackedCheckpoint::phase)
    }
}

impl TrackedCheckpoint {
    /// Returns the number of participating tasks that have reached or passed `step`.
    fn count_reached(&self, step: SnapshotProgress) -> u16 {
        self.tasks_at_step[step as usize..].iter().sum()
    }

    /// Whether all participating tasks have acknowledged.
    fn is_acknowledged(&self) -> bool {
        self.count_reached(Acknowledged) == self.count_reached(NotStarted)
    }

    pub(crate) fn phase(&self) -> Phase {
        let total = self.count_reached(NotStarted);
        let acknowledged = self.count_reached(Acknowledged);
        if self.is_finished {
            Phase::BetweenCheckpoints
        } else if self.is_complete {
            Phase::CompletedNotNotified
        } else if acknowledged == total {
            Phase::AllAcknowledged
        } else if 2 * acknowledged >= total {
            Phase::HalfAcknowledged
        } else if self.count_reached(Snapshotted) == total {
            Phase::Uploading
        } else if self.tasks_at_step[Aligning as usize] > 0 {
            Phase::Aligning
        } else if self.count_reached(Snapshotted) > 0 {
            Phase::BarriersTravelling
        } else {
            Phase::Triggered
        }
    }

    /// Returns a task that has not taken its snapshot, or else the task that took it last.
    pub(crate) fn last_barrier_holder(&self) -> Option<TaskId> {
        self.tasks_before(Snapshotted).next().or(self.last_snapshotted)
    }

    /// Returns a task that has not acknowledged, preferably one that has not even taken its
    /// snapshot.
    pub(crate) fn slowest(&self) -> Option<TaskId> {
        self.tasks_before(Snapshotted).next().or_else(|| self.tasks_before(Acknowledged).next())
    }

    pub(crate) fn last_acknowledged(&self) -> Option<TaskId> {
        self.last_acknowledged
    }

    /// Returns the tasks that have not reached `step`, in order.
    fn tasks_before(&self, step: SnapshotProgress) -> impl Iterator<Item = TaskId> {
        let tasks = (1..).map(TaskId).zip(&self.progress);
        tasks.filter(move |(_, reached)| **reached < step).map(|(task, _)| task)
    }
}

impl Recording {
    fn on_observation(&mut self, now: Instant, observation: &Observation) {
        match *observation {
            Observation::CheckpointTriggered { checkpoint, kind, generation } => {
                let (end, parts) = (None, Vec::new());
                let triggered = now;
                let history =
                    CheckpointHistory { checkpoint, kind, generation, triggered, end, parts };
                self.checkpoints.push(history);
            }
            Observation::CheckpointCompleted { checkpoint, bytes, .. } => {
                self.end(now, checkpoint, CheckpointEnd::Completed { bytes });
            }
            Observation::CheckpointAborted { checkpoint, reason, .. } => {
                self.end(now, checkpoint, CheckpointEnd::Aborted(reason));
            }
            Observation::Cut { task, checkpoint, .. } => {
                if let Some(part) = self.task_history(checkpoint, task) {
                    part.snapshot.get_or_insert(now);
                }
            }
            Observation::Stepped { step, task, checkpoint, .. } => {
                if let Some(part) = self.task_history(checkpoint, task) {
                    let at = match step {
                        CheckpointStep::BarrierSent => &mut part.barriers_sent,
                        CheckpointStep::Aligning => &mut part.aligning,
                        CheckpointStep::Uploading => &mut part.uploading,
                        CheckpointStep::Notified => &mut part.notified,
                    };
                    at.get_or_insert(now);
                }
            }
            Observation::CheckpointAcked { checkpoint, task, bytes, .. } => {
                if let Some(part) = self.task_history(checkpoint, task) {
                    part.acked.get_or_insert(now);
                    part.bytes = bytes;
                }
            }
            _ => {}
        }
    }

    fn end(&mut self, now: Instant, checkpoint: CheckpointId, end: CheckpointEnd) {
        if let Some(history) = self.find(checkpoint) {
            history.end.get_or_insert((now, end));
        }
    }

    fn find(&mut self, checkpoint: CheckpointId) -> Option<&mut CheckpointHistory> {
        self.checkpoints.iter_mut().rfind(|history| history.checkpoint == checkpoint)
    }

    /// Returns the history of a task in a checkpoint, creating it if necessary.
    fn task_history(
        &mut self,
        checkpoint: CheckpointId,
        task: TaskId,
    ) -> Option<&mut TaskCheckpointHistory> {
        let parts = &mut self.find(checkpoint)?.parts;
        let index = parts.binary_search_by_key(&task, |part| part.task).unwrap_or_else(|index| {
            parts.insert(index, TaskCheckpointHistory { task, ..Default::default() });
            index
        });
        Some(&mut parts[index])
    }
}
