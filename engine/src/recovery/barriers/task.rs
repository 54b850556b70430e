//! Task half of barrier checkpoints. A task takes its snapshot when all barriers have arrived, or
//! when one overtakes data. It uploads the snapshot once it is complete, and sinks commit when the
//! checkpoint completes.
//!
//! With unaligned checkpoints, the main thread collects arriving data, and a snapshot is complete
//! only when all of its in-flight data has arrived. A batch cannot be interrupted, like a record in
//! Flink.
//!
//! *In-flight data* is the batches that an unaligned barrier overtakes. A *hosted* bolt runs in an
//! external runtime, such as a JVM, which is told of each checkpoint. `Observation::Cut` tells the
//! checkers at which point of its input a task took its snapshot.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::component::hosted::HostedInput;
use stormglass_api::ids::{CheckpointId, TaskId};
use stormglass_cluster::connector::sink::SinkProgress;
use stormglass_cluster::message::acking::OffsetsRequest;
use stormglass_cluster::message::{Message, not_to};
use stormglass_cluster::model::checkpoint::{
    Barrier, BarrierAlignment, BarrierMode, CompletedCheckpoint,
};
use stormglass_cluster::model::snapshot::Snapshot;
use stormglass_cluster::model::snapshot::in_flight::InFlight;
use stormglass_cluster::observation::detail::Detail;
use stormglass_cluster::observation::{AbortReason, CheckpointStep, Observation};
use stormglass_cluster::probes::{Probe, Site};
use stormglass_sim::hash::Mixer;
use stormglass_sim::node::TimerId;
use stormglass_sim::time::Span;

use crate::recovery::interface::{TaskRecovery, Woken};
use crate::task::inputs::unaligned::InFlightCollection;
use crate::task::links::{Env, TaskResult};
use crate::task::restore;
use crate::task::restore::FileDownload;
use crate::task::runtime::{RestoreStage, Role, TaskRuntime};
use crate::task::states::{States, local};
use crate::task::timer_tokens::TaskTimer;

#[derive(Clone, Debug, Default)]
pub(crate) struct TaskCheckpointer {
    /// Snapshot that still waits for in-flight data or for its barriers to leave.
    pending: Option<PendingSnapshot>,
    alignment_timer: Option<(CheckpointId, TimerId)>,
    /// The savepoint with which the job stops, once this task has taken its snapshot for it.
    stop_savepoint: Option<CheckpointId>,
    /// Checkpoint that the task was restored from, if it belongs to this job.
    restored_from: Option<Arc<CompletedCheckpoint>>,
    /// Barrier that ends the micro-batch that a source is reading.
    batch_barrier: Option<Barrier>,
    /// Barriers of the micro-batches that the source reads next, oldest first.
    queued_batches: VecDeque<Barrier>,
}

/// A task's snapshot for a checkpoint, before it is uploaded.
#[derive(Clone, Debug)]
struct PendingSnapshot {
    barrier: Barrier,
    snapshot: Snapshot,
    /// Last sink transaction that the sink system must pre-commit before the snapshot is
    /// acknowledged.
    awaited_precommit: Option<CheckpointId>,
    /// Whether data that arrives before the remaining barriers belongs to the snapshot.
    collects_input: bool,
}

impl TaskRecovery for TaskCheckpointer {
    /// Restores the task from an inline or local snapshot if possible, and otherwise from the
    /// stores.
    fn deploy(&mut self, runtime: &mut TaskRuntime, env: &mut Env) {
        let Some((completed, _)) = &env.deployment.restore else {
            self.restore(Snapshot::default(), runtime, env);
            return;
        };
        if let Some(rescaled) = restore::rescaled_snapshot(runtime.id, completed, env) {
            let fits = self.restore(rescaled, runtime, env);
            assert!(fits, "a task's share of a savepoint has its own key groups");
            return;
        }
        self.restored_from = Some(completed.clone());
        let component = env.component(runtime.id);
        if States::restores_lazily(component, env) {
            self.restore(States::empty_snapshot(component), runtime, env);
            return;
        }
        let part = &completed.parts[runtime.id.index()];
        let inline =
            part.inline.as_ref().and_then(|data| restore::load_inline(runtime.id, data, env));
        let keyed = matches!(&runtime.role, Role::Bolt(bolt) if bolt.states.keyed.is_some());
        // The local copy lacks in-flight data, which arrives after the state is snapshotted.
        let can_use_local = keyed && !env.cluster.barriers.may_overtake();
        let local = || local::take_snapshot(runtime.id, completed, env);
        let local = (can_use_local && inline.is_none()).then(local).flatten();
        runtime.has_local_copy = local.is_some();
        if !inline.or(local).is_some_and(|state| self.restore(state, runtime, env)) {
            env.cx.detail(&Detail::DownloadBegan {
                task: runtime.id,
                generation: env.generation,
                checkpoint: completed.checkpoint,
                taken_in: completed.generation,
            });
            runtime.stage =
                RestoreStage::Reading(FileDownload::begin(runtime.id, &part.files, env));
        }
    }

    fn restore(&mut self, snapshot: Snapshot, runtime: &mut TaskRuntime, env: &mut Env) -> bool {
        assert!(!runtime.is_ready(), "a task is restored once per generation");
        let id = runtime.id;
        match &mut runtime.role {
            Role::Source(source) => source.restore(&snapshot, env.restored.is_some(), env),
            Role::Bolt(bolt) => {
                let component = env.component(id);
                if !bolt.states.restore(&snapshot, component, env) {
                    return false;
                }
                let from = self.restored_from.as_deref().map(|completed| (completed, &snapshot));
                bolt.states.init_backend(id, from, env);
                if bolt.states.reserve_memory(id, Some(&snapshot), env).is_err() {
                    env.report_failed(id);
                    env.cx.exit();
                    return true;
                }
            }
            Role::Sink(_) => {}
        }
        if !restore_in_flight(&snapshot, runtime, env) {
            return false;
        }
        if let Role::Sink(sink) = &mut runtime.role {
            runtime.stage = RestoreStage::Recovering;
            sink.connector().restore(&snapshot, env);
            return true;
        }
        // Without a checkpoint, a source that commits its offsets automatically first asks for the
        // committed ones.
        if env.restored.is_none() && auto_commit(id, env).is_some() {
            self.on_source_retry(runtime, env);
            return true;
        }
        runtime.become_ready(env.restored, env);
        true
    }

    fn on_source_retry(&mut self, runtime: &mut TaskRuntime, env: &mut Env) {
        if !runtime.is_ready()
            && env.restored.is_none()
            && let Role::Source(source) = &mut runtime.role
        {
            source.request_offsets(OffsetsRequest::Committed, Vec::new(), env);
        }
    }

    /// Resumes sending the restored in-flight data.
    fn start(&mut self, runtime: &mut TaskRuntime, env: &mut Env) -> Woken {
        if let Role::Source(source) = &runtime.role {
            source.report_backlog(env);
            schedule_commit(runtime.id, env);
        }
        let refilled = env.cluster.barriers.may_overtake();
        if refilled {
            runtime.outbox.send_restored(env);
        }
        refilled
    }

    fn handles(&self, message: &Message, runtime: &TaskRuntime) -> bool {
        match message {
            Message::Trigger { .. } => matches!(runtime.role, Role::Source(_)),
            Message::CommitBatch { .. } => matches!(runtime.role, Role::Sink(_)),
            Message::AbortCheckpoint { .. } => true,
            Message::Complete { .. } => match &runtime.role {
                Role::Source(source) => source.awaits_checkpoints,
                // With barrier checkpoints, only a hosted bolt gets a start call.
                Role::Bolt(bolt) => bolt.has_started,
                Role::Sink(_) => true,
            },
            _ => false,
        }
    }

    fn on_message(
        &mut self,
        message: Message,
        runtime: &mut TaskRuntime,
        env: &mut Env,
    ) -> TaskResult<Woken> {
        match message {
            Message::Trigger { barrier, .. } => self.on_trigger(barrier, runtime, env),
            Message::CommitBatch { barrier, .. } => {
                if let Role::Sink(sink) = &mut runtime.role {
                    sink.connector().on_commit_batch(barrier, env);
                }
            }
            Message::AbortCheckpoint { checkpoint, .. } => {
                self.abort(checkpoint, runtime, env);
                runtime.notify_host(HostedInput::Aborted(checkpoint), env)?;
                return Ok(runtime.inputs().is_some());
            }
            Message::Complete { permit, .. } if let Role::Source(source) = &mut runtime.role => {
                source.on_checkpoint_completed(permit.checkpoint(), env);
            }
            Message::Complete { permit, .. } => {
                env.observe_step(CheckpointStep::Notified, runtime.id, permit.checkpoint());
                let Role::Sink(sink) = &mut runtime.role else {
                    runtime.notify_host(HostedInput::Completed(permit.checkpoint()), env)?;
                    return Ok(true);
                };
                sink.connector().on_checkpoint_completed(permit.checkpoint(), env)?;
                self.report_if_finished(permit.checkpoint(), runtime, env);
            }
            Message::Offsets(offsets) => {
                if !runtime.is_ready()
                    && let Role::Source(source) = &mut runtime.role
                {
                    source.resume_at(&offsets.positions, env);
                    runtime.become_ready(None, env);
                }
            }
            not_to!(barriers_task) => {}
        }
        Ok(false)
    }

    fn on_sink_progress(&mut self, step: SinkProgress, runtime: &mut TaskRuntime, env: &mut Env) {
        match step {
            SinkProgress::Opened if matches!(runtime.stage, RestoreStage::Recovering) => {
                runtime.become_ready(env.restored, env);
            }
            SinkProgress::Flushed(checkpoint) => {
                if let Some(pending) = &mut self.pending {
                    pending.awaited_precommit.take_if(|awaited| *awaited <= checkpoint);
                }
                runtime.uploads.on_pre_committed(checkpoint, env);
            }
            SinkProgress::Committed(checkpoint) => {
                self.report_if_finished(checkpoint, runtime, env);
            }
            SinkProgress::Opened | SinkProgress::Accepted(_) | SinkProgress::CommitRefused => {}
        }
    }

    /// Commits offsets, or switches a checkpoint to unaligned after its alignment timeout.
    fn on_timer(
        &mut self,
        timer: TaskTimer,
        runtime: &mut TaskRuntime,
        env: &mut Env,
    ) -> TaskResult<Woken> {
        if let (TaskTimer::Commit, Role::Source(source)) = (timer, &mut runtime.role) {
            source.request_offsets(OffsetsRequest::Commit, source.next_offsets(), env);
            schedule_commit(runtime.id, env);
        }
        let TaskTimer::Alignment = timer else { return Ok(false) };
        let Some((checkpoint, _)) = self.alignment_timer.take() else { return Ok(false) };
        env.cx.probe(Probe::AlignmentTimedOut);
        // The barrier is waiting either in this task's input, or in its output behind queued data.
        let waiting = runtime.inputs().and_then(|inputs| inputs.time_out_alignment(checkpoint));
        if waiting.is_some() {
            self.before_batch(runtime, env)?;
        } else {
            let overtaken = runtime.outbox.overtake_queued(checkpoint, env);
            if let Some(pending) = &mut self.pending {
                pending.snapshot.in_flight.extend(overtaken);
            }
            self.on_channel_progress(runtime, env);
        }
        Ok(true)
    }

    fn on_records_read(&mut self, runtime: &mut TaskRuntime, env: &mut Env) {
        let is_reading = matches!(&runtime.role, Role::Source(source) if source.is_reading_batch());
        if let Some(barrier) = self.batch_barrier.take_if(|_| !is_reading) {
            self.snapshot_source(barrier, runtime, env);
        }
        self.begin_queued_batch(runtime, env);
    }

    fn has_open_snapshot(&self) -> bool {
        self.pending.is_some()
    }

    /// Takes an unaligned snapshot if one is due.
    fn before_batch(&mut self, runtime: &mut TaskRuntime, env: &mut Env) -> TaskResult {
        match runtime.due_barrier(env) {
            Some(barrier) => self.snapshot_unaligned(barrier, runtime, env),
            None => Ok(()),
        }
    }

    /// Takes the task's snapshot once every channel has delivered the barrier.
    fn on_barrier(
        &mut self,
        barrier: Barrier,
        from: TaskId,
        runtime: &mut TaskRuntime,
        env: &mut Env,
    ) -> TaskResult {
        let inputs = runtime.inputs().expect("only bolts and sinks execute batches");
        if inputs.on_barrier(from, barrier.checkpoint, env).is_none() {
            return Ok(());
        }
        runtime.flush_bolt(env)?;
        runtime.notify_host(HostedInput::Snapshot(barrier.checkpoint), env)?;
        let (task, generation, checkpoint) = (runtime.id, env.generation, barrier.checkpoint);
        env.cx.observe(Observation::Cut { task, generation, checkpoint });
        let now = env.cx.now();
        let alignment =
            runtime.inputs().map_or(BarrierAlignment::Aligned, |inputs| inputs.pace(now));
        let barrier = Barrier { alignment, ..barrier };
        runtime.outbox.broadcast_barrier(barrier, env);
        let pending = self.snapshot_state(barrier, runtime, env)?;
        runtime.inputs().expect("sources are triggered").finish_checkpoint(checkpoint);
        self.submit(pending, runtime, env);
        Ok(())
    }

    /// Checks whether the pending snapshot is complete: all barriers have arrived and been
    /// forwarded.
    fn on_channel_progress(&mut self, runtime: &mut TaskRuntime, env: &mut Env) {
        self.upload_if_complete(runtime, env);
        self.update_alignment_timer(runtime, env);
    }

    /// Drops the state of an aborted checkpoint and unblocks its channels.
    fn abort(&mut self, checkpoint: CheckpointId, runtime: &mut TaskRuntime, env: &mut Env) {
        runtime.abort_checkpoint(checkpoint, env);
        self.batch_barrier.take_if(|batch| batch.checkpoint == checkpoint);
        self.queued_batches.retain(|batch| batch.checkpoint != checkpoint);
        if self.pending.take_if(|pending| pending.barrier.checkpoint == checkpoint).is_some() {
            env.cx.probe(Probe::SnapshotAborted);
            env.reserve(Site::InFlight, runtime.id, 0);
        }
        if let Some((_, timer)) = self.alignment_timer.take_if(|(other, _)| *other == checkpoint) {
            env.cx.cancel_timer(timer);
        }
        match &mut runtime.role {
            Role::Source(source) => source.abort(checkpoint),
            Role::Sink(sink) => sink.connector().on_checkpoint_aborted(checkpoint, env),
            Role::Bolt(_) => {}
        }
        if let Some(inputs) = runtime.inputs() {
            inputs.abort(checkpoint);
        }
    }
}

impl TaskCheckpointer {
    fn on_trigger(&mut self, barrier: Barrier, runtime: &mut TaskRuntime, env: &mut Env) {
        let Role::Source(source) = &mut runtime.role else { return };
        if !env.is_running || !source.is_new_checkpoint(barrier.checkpoint) {
            return env.cx.probe(Probe::StaleTrigger);
        }
        if env.cluster.has_commit_phase() {
            self.queued_batches.push_back(barrier);
            self.begin_queued_batch(runtime, env);
        } else if env.cluster.recovery.micro_batches().is_some() {
            self.begin_batch(barrier, runtime, env);
        } else {
            self.snapshot_source(barrier, runtime, env);
        }
    }

    fn begin_queued_batch(&mut self, runtime: &mut TaskRuntime, env: &mut Env) {
        if self.batch_barrier.is_none()
            && let Some(barrier) = self.queued_batches.pop_front()
        {
            self.begin_batch(barrier, runtime, env);
        }
    }

    fn begin_batch(&mut self, barrier: Barrier, runtime: &mut TaskRuntime, env: &mut Env) {
        let Role::Source(source) = &mut runtime.role else { return };
        if source.begin_batch(barrier.base, env) {
            // End the batch still being read, unless it must repeat the same records.
            let may_end = !env.cluster.recovery.repeats_batches();
            if let Some(previous) = self.batch_barrier.replace(barrier)
                && may_end
            {
                self.snapshot_source(previous, runtime, env);
            }
            runtime.poll(env);
        } else {
            self.snapshot_source(barrier, runtime, env);
        }
    }

    /// Takes a source's snapshot and emits the barrier.
    fn snapshot_source(&mut self, barrier: Barrier, runtime: &mut TaskRuntime, env: &mut Env) {
        assert!(runtime.is_ready(), "only a restored source takes a snapshot");
        let Role::Source(source) = &mut runtime.role else { return };
        let alignment = BarrierAlignment::initial(env.cluster.barriers, barrier.kind);
        let barrier = Barrier { alignment, ..barrier };
        if barrier.kind.stops_job() && env.cluster.deployments.of(env.generation).drains {
            source.drain(&mut runtime.outbox, env);
        }
        let mut snapshot = source.take_snapshot(barrier, env);
        match alignment {
            BarrierAlignment::Unaligned => {
                snapshot.in_flight = runtime.outbox.overtake(barrier, env)
            }
            BarrierAlignment::Aligned | BarrierAlignment::Timed(_) => {
                runtime.outbox.broadcast_barrier(barrier, env)
            }
        }
        let pending =
            PendingSnapshot { barrier, snapshot, awaited_precommit: None, collects_input: false };
        self.submit(pending, runtime, env);
    }

    /// Snapshots the state of a bolt or sink, without in-flight data. Fails if the memory for the
    /// state is refused.
    fn snapshot_state(
        &mut self,
        barrier: Barrier,
        runtime: &mut TaskRuntime,
        env: &mut Env,
    ) -> TaskResult<PendingSnapshot> {
        assert!(runtime.is_ready(), "only a restored task takes a snapshot");
        let (task, checkpoint) = (runtime.id, barrier.checkpoint);
        self.stop_savepoint = barrier.kind.stops_job().then_some(checkpoint);
        let mut snapshot = Snapshot::default();
        let mut awaited_precommit = None;
        match &mut runtime.role {
            Role::Bolt(bolt) => {
                bolt.is_stopped |= barrier.kind.stops_job();
                bolt.states.snapshot_state(task, checkpoint, &mut snapshot, env);
                bolt.states.make_incremental(&barrier, &runtime.uploads, &mut snapshot, env);
                bolt.states.reserve_memory(task, Some(&snapshot), env)?;
            }
            Role::Sink(sink) => {
                awaited_precommit = sink.connector().snapshot_state(barrier, &mut snapshot, env)
            }
            Role::Source(_) => {}
        }
        assert!(awaited_precommit <= Some(checkpoint), "a snapshot waits for no later transaction");
        Ok(PendingSnapshot { barrier, snapshot, awaited_precommit, collects_input: false })
    }

    /// Takes an unaligned snapshot, which includes the input and output data that the barriers
    /// overtake.
    fn snapshot_unaligned(
        &mut self,
        barrier: Barrier,
        runtime: &mut TaskRuntime,
        env: &mut Env,
    ) -> TaskResult {
        runtime.flush_bolt(env)?;
        let (task, generation, checkpoint) = (runtime.id, env.generation, barrier.checkpoint);
        env.cx.observe(Observation::Cut { task, generation, checkpoint });
        let sent = runtime.outbox.overtake(barrier, env);
        let mut pending = self.snapshot_state(barrier, runtime, env)?;
        let arrived =
            runtime.inputs().map_or_else(Vec::new, |inputs| inputs.snapshot_in_flight(env));
        pending.collects_input = runtime.inputs().is_some();
        pending.snapshot.in_flight = sent;
        pending.snapshot.in_flight.extend(arrived);
        if reserve_in_flight(&pending, runtime, env) {
            self.submit(pending, runtime, env);
        }
        Ok(())
    }

    /// Uploads a snapshot, immediately or when its in-flight data is complete.
    fn submit(&mut self, pending: PendingSnapshot, runtime: &mut TaskRuntime, env: &mut Env) {
        if env.cluster.barriers.may_overtake() {
            self.pending = Some(pending);
            self.on_channel_progress(runtime, env);
        } else {
            let PendingSnapshot { barrier, snapshot, awaited_precommit, .. } = pending;
            runtime.save_snapshot(barrier, snapshot, awaited_precommit, env);
        }
    }

    /// Uploads the pending snapshot once its barriers have left the output queues and all its
    /// in-flight input has arrived.
    fn upload_if_complete(&mut self, runtime: &mut TaskRuntime, env: &mut Env) {
        let Some(&PendingSnapshot { barrier, collects_input, .. }) = self.pending.as_ref() else {
            return;
        };
        let checkpoint = barrier.checkpoint;
        if runtime.outbox.has_queued_barrier(checkpoint) {
            return;
        }
        let inputs = runtime.inputs().filter(|_| collects_input);
        let late = match inputs.map(|inputs| inputs.take_collected(checkpoint)) {
            None => Vec::new(),
            Some(InFlightCollection::Complete(late)) => late,
            Some(InFlightCollection::Waiting) => return,
            Some(InFlightCollection::Aborted) => {
                self.pending = None;
                env.reserve(Site::InFlight, runtime.id, 0);
                return;
            }
        };
        let Some(mut pending) = self.pending.take() else { return };
        pending.snapshot.in_flight.extend(late);
        let is_own = |piece: &InFlight| piece.from == runtime.id || piece.to == runtime.id;
        assert!(
            pending.snapshot.in_flight.iter().all(is_own),
            "a task saves the in-flight data of its own channels"
        );
        if !reserve_in_flight(&pending, runtime, env) {
            return;
        }
        observe_in_flight(runtime.id, checkpoint, &pending.snapshot.in_flight, env);
        runtime.save_snapshot(barrier, pending.snapshot, pending.awaited_precommit, env);
        env.reserve(Site::InFlight, runtime.id, 0);
    }

    /// Keeps the alignment timer set for the checkpoint whose barrier is waiting, in the input or
    /// the output, and cancels it if there is none.
    fn update_alignment_timer(&mut self, runtime: &mut TaskRuntime, env: &mut Env) {
        let BarrierMode::Unaligned { timeout } = env.cluster.barriers else { return };
        let aligning = runtime.inputs().and_then(|inputs| inputs.alignment_deadline(timeout));
        let due = aligning.or_else(|| {
            let checkpoint = self.pending.as_ref()?.barrier.checkpoint;
            Some((checkpoint, runtime.outbox.alignment_deadline(checkpoint, timeout)?))
        });
        if self.alignment_timer.map(|(checkpoint, _)| checkpoint)
            == due.map(|(checkpoint, _)| checkpoint)
        {
            return;
        }
        if let Some((_, timer)) = self.alignment_timer.take() {
            env.cx.cancel_timer(timer);
        }
        if let Some((checkpoint, at)) = due {
            let after = at.since(env.cx.now());
            let timer = env.set_timer(runtime.id, after, TaskTimer::Alignment);
            self.alignment_timer = Some((checkpoint, timer));
        }
    }

    /// Reports to the coordinator that a sink has finished, if the job stops with a savepoint up to
    /// `up_to` and nothing is left to commit.
    fn report_if_finished(&self, up_to: CheckpointId, runtime: &TaskRuntime, env: &mut Env) {
        let Some(checkpoint) = self.stop_savepoint.filter(|ending| *ending <= up_to) else {
            return;
        };
        if let Role::Sink(sink) = &runtime.role
            && sink.is_fully_committed()
        {
            let (generation, task) = (env.assignment.generation, runtime.id);
            env.send_to_coordinator(Message::SinkFinished { checkpoint, generation, task });
        }
    }
}

/// Returns the interval at which a source commits its offsets regardless of checkpoints, if it
/// does.
fn auto_commit(task: TaskId, env: &Env) -> Option<Span> {
    env.cluster.auto_commits.get(&env.component(task).id).copied()
}

fn schedule_commit(task: TaskId, env: &mut Env) {
    if let Some(interval) = auto_commit(task, env) {
        env.set_timer(task, interval, TaskTimer::Commit);
    }
}

/// Puts a snapshot's in-flight data back into the channels. Returns false if a channel is unknown.
fn restore_in_flight(snapshot: &Snapshot, runtime: &mut TaskRuntime, env: &mut Env) -> bool {
    let id = runtime.id;
    for in_flight in snapshot.in_flight.iter().cloned() {
        let known = match runtime.inputs().filter(|_| in_flight.to == id) {
            Some(inputs) => inputs.restore_in_flight(in_flight, env),
            None => runtime.outbox.restore_in_flight(in_flight, env),
        };
        if !known {
            return false;
        }
        env.cx.probe(Probe::InFlightRestored);
    }
    true
}

/// Reserves memory for a snapshot's in-flight data. If it is refused, declines the checkpoint and
/// returns false.
fn reserve_in_flight(pending: &PendingSnapshot, runtime: &mut TaskRuntime, env: &mut Env) -> bool {
    let bytes = pending.snapshot.in_flight.iter().map(|piece| piece.batch.size()).sum();
    let granted = env.reserve(Site::InFlight, runtime.id, bytes);
    if !granted {
        let checkpoint = pending.barrier.checkpoint;
        env.reserve(Site::InFlight, runtime.id, 0);
        runtime.uploads.decline(checkpoint, AbortReason::Declined, env);
        if let Some(inputs) = runtime.inputs() {
            inputs.abort(checkpoint);
        }
    }
    granted
}

/// Emits one observation per channel for a snapshot's in-flight data.
fn observe_in_flight(task: TaskId, checkpoint: CheckpointId, pieces: &[InFlight], env: &mut Env) {
    let generation = env.generation;
    for (index, &InFlight { from, to, .. }) in pieces.iter().enumerate() {
        let is_on_channel = |piece: &InFlight| (piece.from, piece.to) == (from, to);
        if pieces[..index].iter().rev().any(is_on_channel) {
            continue;
        }
        let (mut ids, mut tuples, mut bytes) = (Mixer::new(), 0, 0);
        for piece in pieces[index..].iter().filter(|piece| is_on_channel(piece)) {
            piece.batch.iter().for_each(|(head, _)| ids.pair(head.root.0, head.child.0.into()));
            tuples += piece.batch.len() as u32;
            bytes += env.in_flight_bytes(piece);
        }
        let print = ids.finish64();
        env.cx.probe(Probe::InFlightPersisted);
        env.cx.observe(Observation::InFlight {
            task,
            generation,
            checkpoint,
            from,
            to,
            tuples,
            bytes,
            print,
        });
    }
}
