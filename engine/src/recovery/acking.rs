//! Task half of acking and stateful bolts: sources track their records, and bolts and sinks handle
//! checkpoint tuples.
//!
//! With Storm's acking, a source replays each record whose tuple tree is not fully acked in time,
//! and commits the offsets of finished records. With stateful bolts, *checkpoint tuples* also tell
//! each task to prepare, commit or roll back its state; each such order is a *step*.

use stormglass_api::ids::{Root, Tree};
use stormglass_cluster::cluster::Cluster;
use stormglass_cluster::connector::sink::SinkProgress;
use stormglass_cluster::message::acking::{Ack, Offsets, OffsetsRequest};
use stormglass_cluster::message::fetch::Records;
use stormglass_cluster::message::{Data, Message, not_to};
use stormglass_cluster::model::snapshot::Snapshot;
use stormglass_sim::time::Span;

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::stateful_bolts::bolt_commit::StepExecutor;
use crate::recovery::interface::{TaskRecovery, Woken};
use crate::task::links::{Env, TaskResult};
use crate::task::restore::FileDownload;
use crate::task::runtime::{RestoreStage, Role, TaskRuntime};
use crate::task::source::Source;
use crate::task::states::States;
use crate::task::timer_tokens::TaskTimer;

#[doc(hidden)]
pub mod bugs;

/// Acking and transaction state of one task.
#[derive(Clone, Debug)]
pub(crate) struct AckingTask {
    /// Sends the acks and executes the steps of a bolt or sink. `None` for a source.
    steps: Option<StepExecutor>,
    /// Fetched records that an at-most-once source may emit once their offsets are committed.
    held_records: Option<Arc<Records>>,
}

impl AckingTask {
    pub(crate) fn new(cluster: &Cluster, runtime: &TaskRuntime) -> Self {
        let has_inputs = !matches!(runtime.role, Role::Source(_));
        let topology = &cluster.topology;
        let component = topology.component_of(runtime.id);
        let steps = has_inputs.then(|| StepExecutor::new(topology, component, runtime.id));
        AckingTask { steps, held_records: None }
    }

    /// Marks the task as ready once its state is loaded.
    fn on_state_loaded(
        &mut self,
        snapshot: Option<&Snapshot>,
        runtime: &mut TaskRuntime,
        env: &mut Env,
    ) {
        assert!(
            !matches!(runtime.role, Role::Source(_)),
            "a source starts from offsets, not from state"
        );
        if let (Role::Bolt(bolt), Some(steps)) = (&mut runtime.role, &mut self.steps)
            && env.cluster.recovery.has_stateful_bolts()
            && !bolt.states.is_empty()
        {
            let completed = env.deployment.restore.as_ref().map(|(completed, _)| &**completed);
            bolt.states.init_backend(runtime.id, completed.zip(snapshot), env);
            steps.on_restored(&mut bolt.states, env.restored, env.deployment.transaction, env);
        }
        runtime.become_ready(env.restored, env);
    }

    /// Handles the reply with the committed offsets.
    fn on_offsets(&mut self, offsets: &Offsets, runtime: &mut TaskRuntime, env: &mut Env) {
        let Role::Source(source) = &mut runtime.role else { return };
        if offsets.request == OffsetsRequest::Commit {
            if let Some(tracker) = &mut source.tracker {
                tracker.committed.clone_from(&offsets.positions);
            }
            if let Some(records) = self.held_records.take() {
                env.cx.post(records.lane, Message::Records(records));
            }
        } else if matches!(runtime.stage, RestoreStage::Recovering) {
            // A spout that runs outside the simulation ignores the committed offsets if tuples are
            // tracked.
            let starts_over =
                env.component(runtime.id).is_external && env.cluster.recovery.tracks_tuples();
            let committed_or = |start: Root| {
                let committed =
                    offsets.positions.iter().find(|(other, _)| *other == start.partition());
                committed
                    .filter(|_| !starts_over)
                    .map_or(start, |(partition, offset)| Root::new(*partition, *offset))
            };
            let mut positions: Vec<Root> =
                source.initial_positions(env).into_iter().map(committed_or).collect();
            for next in positions.iter_mut().filter(|next| next.offset() > 0) {
                if !env.cluster.recovery.tracks_tuples() && env.cx.bug(bugs::COMMIT_OFF_BY_ONE) {
                    *next = Root::new(next.partition(), next.offset() - 1);
                }
            }
            source.seek(positions);
            runtime.become_ready(env.restored, env);
        }
    }
}

impl TaskRecovery for AckingTask {
    /// Requests a source's offsets or a keyed bolt's state files. Other tasks have no state.
    fn deploy(&mut self, runtime: &mut TaskRuntime, env: &mut Env) {
        if let Role::Source(source) = &mut runtime.role {
            return match source.tracker {
                Some(_) => runtime.become_ready(None, env),
                None if source.shares_queue() => {
                    source.seek(Vec::new());
                    runtime.become_ready(env.restored, env);
                }
                None => request_start_offsets(source, env),
            };
        }
        if let Role::Sink(sink) = &mut runtime.role {
            return sink.connector().restore(&Snapshot::default(), env);
        }
        let restore = env.deployment.restore.as_ref();
        let part = restore.map(|(completed, _)| &completed.parts[runtime.id.index()]);
        let component = env.component(runtime.id);
        match part.filter(|part| !part.files.is_empty() && !env.bug_skips_state(runtime.id)) {
            Some(_) if States::restores_lazily(component, env) => {
                let snapshot = States::empty_snapshot(component);
                let fits = self.restore(snapshot, runtime, env);
                assert!(fits, "an empty snapshot fits every task");
            }
            Some(part) => {
                runtime.stage =
                    RestoreStage::Reading(FileDownload::begin(runtime.id, &part.files, env))
            }
            None => self.on_state_loaded(None, runtime, env),
        }
    }

    fn restore(&mut self, snapshot: Snapshot, runtime: &mut TaskRuntime, env: &mut Env) -> bool {
        let component = env.component(runtime.id);
        let fits = match &mut runtime.role {
            Role::Bolt(bolt) => bolt.states.restore(&snapshot, component, env),
            Role::Source(_) | Role::Sink(_) => false,
        };
        if fits {
            self.on_state_loaded(Some(&snapshot), runtime, env);
        }
        fits
    }

    /// Starts a source's timers for offset commits and message timeouts, and a bolt's ticks.
    fn start(&mut self, runtime: &mut TaskRuntime, env: &mut Env) -> Woken {
        let Some(acking) = env.cluster.recovery.acking() else { return false };
        let component = env.component(runtime.id);
        if self.steps.is_some() && (component.is_external || component.tick.is_some()) {
            env.set_timer(runtime.id, Span::ZERO, TaskTimer::BoltTick);
        }
        if let Role::Source(source) = &mut runtime.role
            && env.cluster.recovery.tracks_tuples()
        {
            env.set_timer(runtime.id, acking.commit_interval, TaskTimer::Commit);
            // One task sets the tick for its whole executor.
            if env.lane(runtime.id).0 == runtime.id.0 {
                let (tracker, timeout) = (source.tracker.as_mut(), acking.message_timeout);
                let delay = tracker.map_or(timeout, |tracker| tracker.first_tick(timeout, env));
                env.set_timer(runtime.id, delay, TaskTimer::Tick);
            }
        }
        repeat_status(runtime, env);
        false
    }

    fn handles(&self, message: &Message, _: &TaskRuntime) -> bool {
        let follows_spout = self.steps.as_ref().is_some_and(|steps| steps.follows_spout);
        follows_spout && matches!(message, Message::Step(_))
    }

    fn on_message(
        &mut self,
        message: Message,
        runtime: &mut TaskRuntime,
        env: &mut Env,
    ) -> TaskResult<Woken> {
        match message {
            Message::Step(step) => {
                let Some(steps) = &mut self.steps else { return Ok(false) };
                let states = match &mut runtime.role {
                    Role::Bolt(bolt) => Some(&mut bolt.states).filter(|states| !states.is_empty()),
                    Role::Source(_) | Role::Sink(_) => None,
                };
                let TaskRuntime { uploads, outbox, .. } = runtime;
                let is_unblocked = steps.on_checkpoint_tuple(step, states, uploads, outbox, env);
                // A rollback can bring back timers that have fired.
                if let Role::Bolt(bolt) = &mut runtime.role
                    && env.component(runtime.id).timing.has_processing_timers
                {
                    bolt.arm_timer(runtime.id, !steps.may_execute(), env);
                }
                return Ok(is_unblocked);
            }
            Message::Acks(acks) if self.steps.is_some() => {
                acks.acks.iter().for_each(|ack| runtime.outbox.on_joined_ack(ack));
                self.after_event(runtime, env);
            }
            Message::Acks(acks) => {
                on_acks(&acks.acks, runtime, env);
                repeat_status(runtime, env);
            }
            Message::Offsets(offsets) => self.on_offsets(&offsets, runtime, env),
            not_to!(bolts_task) => {}
        }
        Ok(false)
    }

    fn on_timer(
        &mut self,
        timer: TaskTimer,
        runtime: &mut TaskRuntime,
        env: &mut Env,
    ) -> TaskResult<Woken> {
        match timer {
            TaskTimer::Acks => {
                if let Some(steps) = &mut self.steps {
                    steps.flush(env);
                }
            }
            TaskTimer::BoltTick => {
                let component = env.component(runtime.id);
                if let Some(period) = component.tick {
                    env.set_timer(runtime.id, period, TaskTimer::BoltTick);
                }
                if let Role::Bolt(bolt) = &mut runtime.role
                    && env.is_running
                    && self.may_execute()
                {
                    bolt.tick(runtime.id, &mut runtime.outbox, env)?;
                    return Ok(true);
                }
            }
            TaskTimer::Commit => {
                commit_offsets(runtime, env);
                repeat_status(runtime, env);
            }
            // Advances the message timeout of an executor's source tasks.
            TaskTimer::Tick => {
                if let Role::Source(source) = &mut runtime.role {
                    source.on_timeout_tick(env);
                }
                runtime.poll(env);
            }
            _ => {}
        }
        Ok(false)
    }

    fn on_sink_progress(&mut self, step: SinkProgress, runtime: &mut TaskRuntime, env: &mut Env) {
        match (step, &mut self.steps) {
            (SinkProgress::Opened, _) if !runtime.is_ready() => {
                runtime.become_ready(env.restored, env);
            }
            (SinkProgress::Flushed(number), Some(steps)) => steps.on_confirmed(number, env),
            _ => {}
        }
    }

    /// A keyed bolt waits until its state is initialized.
    fn may_execute(&self) -> bool {
        self.steps.as_ref().is_none_or(StepExecutor::may_execute)
    }

    /// A sink acks a written batch once the sink system confirms it.
    fn on_batch_executed(&mut self, data: &Data, runtime: &mut TaskRuntime, env: &mut Env) {
        if let (Some(steps), Role::Sink(sink)) = (&mut self.steps, &mut runtime.role)
            && env.cluster.recovery.tracks_tuples()
        {
            sink.connector().flush(steps.on_written(data), None, env);
        } else if let Some(steps) = &mut self.steps {
            steps.note_ticks(data, env);
        }
    }

    /// Without acking, records are emitted only after the offsets past them are committed, so none
    /// is ever read twice.
    fn accepts_records(
        &mut self,
        records: &Arc<Records>,
        runtime: &mut TaskRuntime,
        env: &mut Env,
    ) -> bool {
        let Role::Source(source) = &mut runtime.role else { return true };
        let commits_first = env.cluster.recovery.is_at_most_once() && !source.shares_queue();
        let Some(tracker) = source.tracker.as_ref().filter(|_| commits_first) else { return true };
        let mut positions = source.next_offsets_after(records);
        let emits_early =
            positions != source.next_offsets() && env.cx.bug(bugs::EMITTED_BEFORE_COMMIT);
        if emits_early {
            positions = source.next_offsets();
        }
        if tracker.is_committed(&positions) {
            return true;
        }
        self.held_records = (!emits_early).then(|| records.clone());
        source.request_offsets(OffsetsRequest::Commit, positions, env);
        emits_early
    }

    /// Repeats a restoring source's request for its offsets.
    fn on_source_retry(&mut self, runtime: &mut TaskRuntime, env: &mut Env) {
        if let (RestoreStage::Recovering, Role::Source(source)) =
            (&runtime.stage, &mut runtime.role)
        {
            request_start_offsets(source, env);
        }
    }

    fn after_event(&mut self, runtime: &mut TaskRuntime, env: &mut Env) {
        if let Some(steps) = &mut self.steps {
            runtime.outbox.take_acks().for_each(|ack| steps.on_executed(ack));
            steps.schedule_flush(env);
        }
    }
}

/// Lets a source resend a final watermark or idle status that a restart may have lost.
fn repeat_status(runtime: &mut TaskRuntime, env: &mut Env) {
    if let Role::Source(source) = &mut runtime.role {
        source.repeat_status(&mut runtime.outbox, env);
    }
}

/// Asks for the offsets at which a source starts: the committed ones, or earlier ones if a replay
/// window is configured.
fn request_start_offsets(source: &mut Source, env: &mut Env) {
    let window = env.cluster.recovery.replay_window();
    let request = match window.is_zero() || env.cx.bug(bugs::WINDOW_NOT_REPLAYED) {
        true => OffsetsRequest::Committed,
        false => OffsetsRequest::Before(window),
    };
    source.request_offsets(request, Vec::new(), env);
}

/// Commits a source's offsets if they have advanced. In a shared queue, each record is acknowledged
/// instead.
fn commit_offsets(runtime: &mut TaskRuntime, env: &mut Env) {
    let Role::Source(source) = &mut runtime.role else { return };
    let acking = env.cluster.recovery.acking().filter(|_| !source.shares_queue());
    let Some(acking) = acking else { return };
    let Some(tracker) = &source.tracker else { return };
    env.set_timer(runtime.id, acking.commit_interval, TaskTimer::Commit);
    let (mut positions, read) = (tracker.pending.positions(), source.next_offsets());
    if positions != read && env.cx.bug(bugs::OFFSETS_AHEAD_OF_ACKS) {
        positions = read;
    }
    if !tracker.is_committed(&positions) && env.is_running {
        source.request_offsets(OffsetsRequest::Commit, positions, env);
    }
}

/// Passes acks and failures to a source's acker. A failure without a tuple tree refers to a tick
/// (watermarks that the source emitted without a record).
fn on_acks(acks: &[Ack], runtime: &mut TaskRuntime, env: &mut Env) {
    let Role::Source(source) = &mut runtime.role else { return };
    for ack in acks {
        if ack.tree == Tree::NONE {
            source.repeat_ticks(&mut runtime.outbox, env);
            continue;
        }
        let Some(tracker) = &mut source.tracker else { return };
        let (root, attempt) = (ack.root, ack.tree.number());
        let verdict = match ack.edges {
            Some(edges) => tracker.acker.ack(root, attempt, edges),
            None => tracker.acker.fail(root, attempt),
        };
        source.on_tree_verdict(root, attempt, verdict, env);
    }
    source.report_outcomes(env);
    runtime.poll(env);
}

/// Returns how many times one tick advances the message timeouts of an executor's source tasks. The
/// planted bug reproduces one in Storm, which delivered the tick to each task, and advanced the
/// timeouts of all tasks at each delivery.
pub(crate) fn rotations_per_tick(sources: usize, env: &mut Env) -> usize {
    if sources > 1 && env.cx.bug(bugs::TICK_PER_TASK) { sources } else { 1 }
}
