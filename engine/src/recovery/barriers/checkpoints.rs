//! Bookkeeping of the checkpoint coordinator: requested, pending and aborted checkpoints.
//!
//! The rules follow these classes of Flink 1.20:
//!
//! * Requests (`CheckpointRequestDecider`): one id is reserved at a time. Savepoints come first,
//!   then immediate checkpoints, then periodic ones. The minimum pause starts at the last
//!   completion.
//! * Pending checkpoints (`PendingCheckpoint`): an acknowledgement counts for exactly one
//!   (checkpoint, task, attempt). A completed checkpoint subsumes older ones.
//! * Failures (`CheckpointFailureManager`): see [`failures`].
//!
//! Unlike in Flink, no checkpoint starts while a savepoint is pending, and a completed savepoint
//! also subsumes older checkpoints. Checkpoints therefore always complete in order of their ids.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::ids::{Attempt, CheckpointId, Generation, TaskId};
use stormglass_cluster::cluster::CheckpointSettings;
use stormglass_cluster::model::assignment::Assignment;
use stormglass_cluster::model::checkpoint::{
    Barrier, BarrierAlignment, CheckpointKind, CompletedCheckpoint,
};
use stormglass_cluster::model::command::ClientRequestId;
use stormglass_cluster::model::files::{FileId, FileRef, SnapshotHandle};
use stormglass_cluster::observation::AbortReason;
use stormglass_cluster::quiet::TimerRole;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

pub mod failures;
pub(super) mod flink_timer;

use failures::CheckpointFailureManager;
use flink_timer::FlinkTimer;

/// Maximum number of queued requests, as in Flink.
const MAX_QUEUED_REQUESTS: usize = 1_000;

/// Tracks the requested and pending checkpoints of a job.
#[derive(Clone, Debug, Default)]
pub struct CheckpointRegistry {
    /// Pending checkpoints, ordered by id.
    pending: Vec<PendingCheckpoint>,
    /// Queued requests, in order of precedence.
    queue: Vec<CheckpointRequest>,
    /// Request for which a checkpoint id is being reserved.
    reserving: Option<CheckpointRequest>,
    last_trigger: Instant,
    /// Time at which the last checkpoint was due; `None` if it was requested.
    last_due: Option<Instant>,
    pub(super) flink_timer: FlinkTimer,
    last_completion: Option<Instant>,
    failures: CheckpointFailureManager,
    /// Source tasks that read the initial backlog.
    backlog_readers: Vec<TaskId>,
    /// Whether a checkpoint has begun since the start. A backlog does not delay the first one.
    has_triggered: bool,
    /// Planted bug only: the first acknowledged increment for each predecessor file.
    reused_files: Option<SortedMap<FileId, FileRef>>,
}

/// A request to trigger a checkpoint. The variants are in order of precedence.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum CheckpointRequest {
    /// An operator requested a savepoint. Ignores the limit on concurrent checkpoints.
    Savepoint(CheckpointKind, ClientRequestId),
    /// The generation is about to be replaced. Ignores the minimum pause, but not the limit on
    /// concurrent checkpoints.
    Immediate,
    /// The checkpoint interval has elapsed.
    Periodic,
}

#[derive(Clone, Debug)]
struct PendingCheckpoint {
    barrier: Barrier,
    generation: Generation,
    attempt: Attempt,
    requester: Option<ClientRequestId>,
    /// Checkpoint on which incremental snapshots may build.
    base: Option<Arc<CompletedCheckpoint>>,
    /// Snapshot of each task, starting with task 1; `None` until acknowledged.
    parts: Vec<Option<Arc<SnapshotHandle>>>,
    /// Whether completion has been proposed.
    completing: bool,
}

/// A task's report that its snapshot for a checkpoint is durable.
#[derive(Clone, Debug)]
pub struct CheckpointAck {
    /// The acknowledged checkpoint.
    pub checkpoint: CheckpointId,
    /// Generation in which the task took the snapshot.
    pub generation: Generation,
    /// Execution attempt that took the snapshot.
    pub attempt: Attempt,
    /// Handle of the task's snapshot.
    pub part: Arc<SnapshotHandle>,
}

/// Result of an acknowledgement (Flink's `TaskAcknowledgeResult`).
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum AcknowledgeResult {
    /// The checkpoint is not pending.
    Discarded,
    /// The task is unknown, or its generation or attempt is not the checkpoint's.
    Unknown,
    /// The task has already acknowledged this checkpoint.
    Duplicate,
    /// The snapshot refers to a shared file that may be deleted, so the checkpoint must be
    /// declined.
    MissingBase,
    /// Accepted; other tasks have yet to acknowledge.
    Accepted,
    /// Accepted as the last acknowledgement: propose completion on behalf of the requester, if any.
    Last(CompletedCheckpoint, Option<ClientRequestId>),
}

impl AcknowledgeResult {
    /// Whether the acknowledgement counted towards the checkpoint.
    #[must_use]
    pub const fn is_accepted(&self) -> bool {
        matches!(self, AcknowledgeResult::Accepted | AcknowledgeResult::Last(..))
    }
}

/// A checkpoint that ended without completing.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct AbortedCheckpoint {
    /// Id of the checkpoint.
    pub checkpoint: CheckpointId,
    /// Generation in which it was triggered.
    pub generation: Generation,
    /// Client that waits for this savepoint, if any.
    pub requester: Option<ClientRequestId>,
    /// The reason for the abort.
    pub reason: AbortReason,
    /// Whether the job must fail over: too many checkpoints have failed, or the sources have
    /// stopped for this savepoint.
    pub fails_job: bool,
}

impl CheckpointRegistry {
    /// Resets the registry for a new generation, or for a new coordinator of the current one.
    /// Returns the checkpoints that this aborts. Queued requests are dropped; operators retry them.
    pub fn restart(&mut self, now: Instant) -> Vec<AbortedCheckpoint> {
        let CheckpointRegistry { pending, failures, reused_files, flink_timer, .. } =
            core::mem::take(self);
        *self = Self { last_trigger: now, failures, reused_files, flink_timer, ..Self::default() };
        pending.iter().map(|pending| pending.to_aborted(AbortReason::Superseded)).collect()
    }

    /// Planted bug: moves the pending checkpoints into a new generation.
    pub fn carry_over(&mut self, assignment: &Assignment) {
        for pending in &mut self.pending {
            (pending.generation, pending.attempt) = (assignment.generation, assignment.attempt);
        }
    }

    /// Returns the earliest time for the next checkpoint, or `None` while other checkpoints block
    /// it.
    pub fn next_trigger_time(&self, settings: &CheckpointSettings) -> Option<Instant> {
        let full = self.pending.len() >= usize::from(settings.max_concurrent);
        let exclusive = self.pending.iter().any(|pending| pending.barrier.kind.is_savepoint());
        if self.reserving.is_some() || exclusive {
            return None;
        }
        match self.queue.first() {
            Some(CheckpointRequest::Savepoint(..)) => Some(self.last_trigger),
            _ if full => None,
            Some(_) => Some(self.last_trigger),
            None => {
                // A periodic checkpoint waits for the latest of three times: the interval, the
                // minimum pause, and the backlog interval, where zero disables checkpoints.
                let by_interval =
                    self.flink_timer.next_tick().unwrap_or(self.last_trigger + settings.interval);
                let by_pause = self.last_completion.map(|at| at + settings.min_pause);
                let is_delayed = self.has_triggered && !self.backlog_readers.is_empty();
                let by_backlog = match settings.interval_during_backlog.filter(|_| is_delayed) {
                    Some(interval) if interval.is_zero() => return None,
                    interval => interval.map(|interval| self.last_trigger + interval),
                };
                Some(by_interval).max(by_pause).max(by_backlog)
            }
        }
    }

    /// Handles a source's report of whether it is still reading the initial backlog. Returns
    /// whether any source is. The next checkpoint is due one interval after the backlog ends.
    pub(super) fn on_backlog(
        &mut self,
        task: TaskId,
        is_reading: bool,
        interval: Span,
        now: Instant,
    ) -> bool {
        if self.backlog_readers == [task] && !is_reading && self.has_triggered {
            self.last_trigger = now;
            self.flink_timer.move_to(now + interval);
        }
        self.backlog_readers.retain(|reader| *reader != task);
        if is_reading {
            self.backlog_readers.push(task);
        }
        !self.backlog_readers.is_empty()
    }

    pub(crate) fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    pub(super) fn oldest_pending(&self) -> Option<Barrier> {
        self.pending.first().map(|pending| pending.barrier)
    }

    pub(super) fn pending_ids(&self) -> Vec<CheckpointId> {
        self.pending.iter().map(|pending| pending.barrier.checkpoint).collect()
    }

    pub(crate) fn pending_count(&self) -> usize {
        self.pending.len()
    }

    pub(crate) fn has_requests(&self) -> bool {
        !self.queue.is_empty()
    }

    pub(super) fn is_idle(&self) -> bool {
        !self.has_pending() && !self.has_requests() && self.reserving.is_none()
    }

    /// Describes the checkpoint timer for skipping quiet time. Its period includes the minimum
    /// pause and the time to reserve an id.
    pub(super) fn timer_role(&self, settings: &CheckpointSettings) -> TimerRole {
        match self.next_trigger_time(settings).zip(self.last_due) {
            Some((due, last)) if due > last => {
                TimerRole::Checkpoint { due, period: due.since(last) }
            }
            _ => TimerRole::Deadline,
        }
    }

    /// Moves the whole schedule to a later time.
    pub(super) fn delay(&mut self, delay: Span) {
        self.last_trigger += delay;
        self.last_due.iter_mut().chain(&mut self.last_completion).for_each(|at| *at += delay);
        if let Some(tick) = self.flink_timer.next_tick() {
            self.flink_timer.move_to(tick + delay);
        }
    }

    /// Queues an immediate checkpoint, unless one is already requested.
    pub fn request_immediate(&mut self) {
        let is_requested = self.queue.contains(&CheckpointRequest::Immediate)
            || self.reserving == Some(CheckpointRequest::Immediate);
        if !is_requested {
            self.enqueue(CheckpointRequest::Immediate);
        }
    }

    /// Queues an operator's savepoint request; a retry has no effect. Returns false if the queue is
    /// full.
    ///
    /// # Panics
    /// If `kind` is not a savepoint.
    #[must_use]
    pub fn request_savepoint(&mut self, kind: CheckpointKind, requester: ClientRequestId) -> bool {
        assert!(kind.is_savepoint(), "operators request only savepoints");
        let is_from_requester = |request: &CheckpointRequest| match request {
            CheckpointRequest::Savepoint(_, queued_requester) => *queued_requester == requester,
            CheckpointRequest::Immediate | CheckpointRequest::Periodic => false,
        };
        let is_retry = self.queue.iter().chain(&self.reserving).any(is_from_requester)
            || self.pending.iter().any(|pending| pending.requester == Some(requester));
        if !is_retry && self.queue.len() >= MAX_QUEUED_REQUESTS {
            return false;
        }
        if !is_retry {
            self.enqueue(CheckpointRequest::Savepoint(kind, requester));
        }
        true
    }

    /// Inserts a request after all others of the same or a higher precedence.
    fn enqueue(&mut self, request: CheckpointRequest) {
        let rank = |request: &CheckpointRequest| match request {
            CheckpointRequest::Savepoint(..) => 0,
            CheckpointRequest::Immediate => 1,
            CheckpointRequest::Periodic => 2,
        };
        let at = self.queue.partition_point(|other| rank(other) <= rank(&request));
        self.queue.insert(at, request);
        assert!(self.queue.is_sorted_by_key(rank), "requests are queued by precedence");
    }

    /// Returns the next request if it is due. The caller must then reserve a checkpoint id.
    #[must_use]
    pub fn reserve(
        &mut self,
        settings: &CheckpointSettings,
        now: Instant,
    ) -> Option<CheckpointRequest> {
        let due = self.next_trigger_time(settings).filter(|due| *due <= now)?;
        let queued = !self.queue.is_empty();
        self.last_due = (!queued).then_some(due);
        let request = if queued { self.queue.remove(0) } else { CheckpointRequest::Periodic };
        if !queued {
            self.flink_timer.on_trigger(settings, self.last_completion, now);
        }
        self.reserving = Some(request);
        self.reserving
    }

    /// Drops the request whose id was refused because the generation has ended.
    pub fn on_reservation_refused(&mut self) {
        self.reserving = None;
    }

    /// Starts a checkpoint with the reserved id and returns its barrier. `base` is the latest
    /// completed checkpoint that is not a savepoint.
    ///
    /// # Panics
    /// If no id was requested, the id is not newer than `base` and all pending checkpoints, or a
    /// savepoint is pending.
    pub fn begin(
        &mut self,
        checkpoint: CheckpointId,
        assignment: &Assignment,
        base: Option<Arc<CompletedCheckpoint>>,
        now: Instant,
    ) -> Barrier {
        let request = self.reserving.take().expect("a checkpoint id was requested");
        let (kind, requester) = match request {
            CheckpointRequest::Savepoint(kind, requester) => (kind, Some(requester)),
            CheckpointRequest::Immediate | CheckpointRequest::Periodic => {
                (CheckpointKind::Checkpoint, None)
            }
        };
        if !kind.is_savepoint() {
            (self.last_trigger, self.has_triggered) = (now, true);
        }
        let base_id = base.as_ref().map(|base| base.checkpoint);
        let barrier =
            Barrier { checkpoint, kind, base: base_id, alignment: BarrierAlignment::Aligned };
        let newest = self.pending.last().map(|pending| pending.barrier.checkpoint);
        assert!(newest < Some(checkpoint), "ids rise");
        assert!(base_id < Some(checkpoint), "a checkpoint builds on an older one");
        assert!(
            !self.pending.iter().any(|pending| pending.barrier.kind.is_savepoint()),
            "no checkpoint begins during a savepoint"
        );
        self.pending.push(PendingCheckpoint {
            barrier,
            generation: assignment.generation,
            attempt: assignment.attempt,
            requester,
            base,
            parts: alloc::vec![None; assignment.tasks.len()],
            completing: false,
        });
        barrier
    }

    /// Returns the kind of a checkpoint; `None` if it is not pending.
    pub fn pending_kind(&self, checkpoint: CheckpointId) -> Option<CheckpointKind> {
        self.position(checkpoint).map(|at| self.pending[at].barrier.kind)
    }

    /// Records a task's acknowledgement. `retained` lists the retained checkpoints. `any_attempt`
    /// is a planted bug that accepts acknowledgements from any attempt.
    pub fn acknowledge(
        &mut self,
        ack: CheckpointAck,
        retained: &[Arc<CompletedCheckpoint>],
        any_attempt: bool,
    ) -> AcknowledgeResult {
        let CheckpointAck { checkpoint, generation, attempt, part } = ack;
        let Some(at) = self.position(checkpoint) else { return AcknowledgeResult::Discarded };
        let task = usize::from(part.task.0).wrapping_sub(1);
        let pending = &self.pending[at];
        let is_current =
            (pending.generation, pending.attempt) == (generation, attempt) || any_attempt;
        let Some(slot) = pending.parts.get(task).filter(|_| is_current) else {
            return AcknowledgeResult::Unknown;
        };
        if slot.is_some() {
            return AcknowledgeResult::Duplicate;
        }
        let part = self.resolve_reused_names(part);
        if !self.has_live_base(checkpoint, &part, retained) {
            return AcknowledgeResult::MissingBase;
        }
        let pending = &mut self.pending[at];
        assert!(!pending.completing, "completion is proposed after the last acknowledgement");
        pending.parts[task] = Some(part);
        if pending.parts.iter().any(Option::is_none) {
            return AcknowledgeResult::Accepted;
        }
        pending.completing = true;
        AcknowledgeResult::Last(pending.to_completed(), pending.requester)
    }

    /// Returns the newest checkpoint whose completion is proposed but not yet applied.
    pub fn completing(&self) -> Option<CheckpointId> {
        let completing = self.pending.iter().rev().find(|pending| pending.completing);
        completing.map(|pending| pending.barrier.checkpoint)
    }

    /// Whether all files that a snapshot shares with other checkpoints are still protected from
    /// deletion.
    fn has_live_base(
        &self,
        checkpoint: CheckpointId,
        part: &SnapshotHandle,
        retained: &[Arc<CompletedCheckpoint>],
    ) -> bool {
        // Fast path: the shared files usually belong to the task's snapshot in the last checkpoint.
        let last = retained.last().and_then(|last| last.parts.get(part.task.index()));
        let last_files = last.map_or(&[][..], |last| &last.files);
        let is_unknown = |file: &&FileRef| {
            file.id.checkpoint() != Some(checkpoint)
                && !last_files.iter().any(|known| known.id == file.id)
        };
        let mut unknown = part.files.iter().filter(is_unknown).peekable();
        if unknown.peek().is_none() {
            return true;
        }
        let needed = self.referenced_files(retained);
        unknown.all(|file| needed.binary_search(&file.id).is_ok())
    }

    /// Returns the files that must not be deleted: those of retained checkpoints, of acknowledged
    /// snapshots, and of the bases of pending checkpoints. The result is sorted and has no
    /// duplicates.
    pub fn referenced_files(&self, retained: &[Arc<CompletedCheckpoint>]) -> Vec<FileId> {
        let mut files =
            Vec::with_capacity(retained.iter().map(|checkpoint| checkpoint.parts.len()).sum());
        if self.has_pending() {
            files.extend(self.acknowledged_files());
        }
        let bases = self.pending.iter().filter_map(|pending| pending.base.as_ref());
        retained.iter().chain(bases).for_each(|completed| files.extend(completed.files()));
        if let Some(reused) = &self.reused_files {
            files.extend(reused.values().map(|file| file.id));
        }
        files.sort_unstable();
        files.dedup();
        files
    }

    /// Returns the files that are referenced only by the bases of pending checkpoints.
    pub fn base_only_files(&self, retained: &[Arc<CompletedCheckpoint>]) -> BTreeSet<FileId> {
        let bases = self.pending.iter().filter_map(|pending| pending.base.as_ref());
        let mut base_files: BTreeSet<FileId> = bases.flat_map(|base| base.files()).collect();
        if !base_files.is_empty() {
            let acknowledged = self.acknowledged_files();
            let retained_files = retained.iter().flat_map(|completed| completed.files());
            retained_files.chain(acknowledged).for_each(|file| _ = base_files.remove(&file));
        }
        base_files
    }

    /// Returns the files of all acknowledged snapshots of pending checkpoints.
    pub fn acknowledged_files(&self) -> BTreeSet<FileId> {
        let mut files = BTreeSet::new();
        for part in self.pending.iter().flat_map(|pending| pending.parts.iter().flatten()) {
            files.extend(part.files.iter().map(|file| file.id));
        }
        files
    }

    /// Planted bug: from now on, an increment is identified only by its predecessor file, not by
    /// the attempt that wrote it. Of several increments with one name, the first is kept.
    pub fn reuse_names(&mut self) {
        self.reused_files.get_or_insert_default();
    }

    /// Planted bug: replaces a snapshot's increments with the files first stored under their names.
    fn resolve_reused_names(&mut self, mut part: Arc<SnapshotHandle>) -> Arc<SnapshotHandle> {
        let Some(reused) = self.reused_files.as_mut().filter(|_| part.files.len() > 1) else {
            return part;
        };
        let files = &mut Arc::make_mut(&mut part).files;
        for at in 1..files.len() {
            let first = reused.entry(files[at - 1].id).or_insert(files[at]);
            if first.id.attempt() == files[at].id.attempt() {
                // One attempt does not repeat a name.
                *first = files[at];
            } else {
                files[at] = *first;
            }
        }
        part
    }

    /// Records that a completion was applied. Returns the older checkpoints that it subsumes.
    pub fn complete(&mut self, checkpoint: CheckpointId, now: Instant) -> Vec<AbortedCheckpoint> {
        let Some(at) = self.position(checkpoint) else { return Vec::new() };
        self.last_completion = Some(now);
        self.failures.on_success(checkpoint);
        let subsumed = |pending: PendingCheckpoint| pending.to_aborted(AbortReason::Subsumed);
        self.pending.remove(at);
        self.pending.drain(..at).map(subsumed).collect()
    }

    /// Aborts a pending checkpoint. Once completion is proposed, only `AbortReason::Finalize`
    /// aborts it. `any_reason` is a planted bug that counts every reason as a failure.
    pub fn abort(
        &mut self,
        checkpoint: CheckpointId,
        reason: AbortReason,
        tolerated: Option<u32>,
        any_reason: bool,
    ) -> Option<AbortedCheckpoint> {
        let at = self.position(checkpoint)?;
        let refused = reason == AbortReason::Finalize;
        if self.pending[at].completing && !refused {
            return None;
        }
        let pending = self.pending.remove(at);
        let kind = pending.barrier.kind;
        let counts = any_reason || failures::counts_as_failure(reason, kind);
        let too_many = counts && self.failures.on_failure(checkpoint, tolerated);
        let fails_job = too_many || kind.stops_job();
        Some(AbortedCheckpoint { fails_job, ..pending.to_aborted(reason) })
    }

    fn position(&self, checkpoint: CheckpointId) -> Option<usize> {
        self.pending.iter().position(|pending| pending.barrier.checkpoint == checkpoint)
    }
}

impl PendingCheckpoint {
    fn to_aborted(&self, reason: AbortReason) -> AbortedCheckpoint {
        let PendingCheckpoint { generation, requester, .. } = *self;
        let checkpoint = self.barrier.checkpoint;
        AbortedCheckpoint { checkpoint, generation, requester, reason, fails_job: false }
    }

    fn to_completed(&self) -> CompletedCheckpoint {
        let parts =
            self.parts.iter().map(|part| part.clone().expect("every task has acknowledged"));
        CompletedCheckpoint {
            checkpoint: self.barrier.checkpoint,
            kind: self.barrier.kind,
            generation: self.generation,
            attempt: self.attempt,
            parts: parts.collect(),
            running_time: Span::ZERO,
        }
    }
}

#[cfg(test)]
mod tests;
