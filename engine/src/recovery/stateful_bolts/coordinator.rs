//! Executes the steps of the checkpoint spout: persists each, emits it, and awaits every bolt and
//! sink.
//!
//! In Storm, the *checkpoint spout* drives the transactions of stateful bolts. A *step* is one of
//! its orders: init-state, prepare, commit or rollback. Here it is a state machine in the
//! coordinator, whose state is persisted in the replicated metadata.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::ids::{Addressee, Attempt, CheckpointId, ControlSender, Generation, TaskId};
use stormglass_cluster::cluster::{AckingSettings, CheckpointSettings};
use stormglass_cluster::message::acking::{CheckpointTuple, Emission};
use stormglass_cluster::message::{Message, not_to};
use stormglass_cluster::model::checkpoint::CheckpointKind;
use stormglass_cluster::model::command::{Command, Request, TransactionProgress};
use stormglass_cluster::model::files::SnapshotHandle;
use stormglass_cluster::model::state_transaction::TransactionPhase;
use stormglass_cluster::observation::{AbortReason, Observation};
use stormglass_cluster::probes::Probe;
use stormglass_cluster::quiet::TimerRole;
use stormglass_sim::node::Lane;
use stormglass_sim::sorted::SortedSet;
use stormglass_sim::time::{Instant, Span};

use super::checkpoint_spout::{CheckpointSpout, SpoutDecision};
use crate::coordinator::env::{Env, TimerKind};
use crate::coordinator::metadata::{ApplyResult, Metadata};
use crate::recovery::interface::{CoordinatorAction, CoordinatorRecovery};
use crate::recovery::stateful_bolts::bugs;

const STEP_TIMER: u64 = TimerKind::StepDue.token();
const TIMEOUT_TIMER: u64 = TimerKind::StepTimeout.token();

/// Coordinator half of stateful bolts, for the current generation.
#[derive(Clone, Debug)]
pub(crate) struct CommitCoordinator {
    spout: CheckpointSpout,
    /// Time limit for each step.
    timeout: Span,
}

impl CommitCoordinator {
    pub(crate) fn new(acking: AckingSettings, now: Instant) -> Self {
        CommitCoordinator { spout: CheckpointSpout::new(now), timeout: acking.message_timeout }
    }
}

impl CoordinatorRecovery for CommitCoordinator {
    /// Reopens the checkpoint spout, which starts in recovery.
    fn on_generation_started(&mut self, env: &mut Env) {
        self.spout.reopen(env.cx.now());
        self.advance(env);
    }

    fn request_checkpoint(&mut self, env: &mut Env) {
        self.spout.request_immediate();
        self.advance(env);
    }

    fn resume(&mut self, _: CoordinatorAction, env: &mut Env) {
        self.advance(env);
    }

    fn on_message(&mut self, message: Message, env: &mut Env) -> CoordinatorAction {
        match message {
            Message::Acknowledge { checkpoint, generation, attempt, part } => {
                self.on_prepared(checkpoint, generation, attempt, part, env);
            }
            Message::StepDone { emission, generation, task, done } => {
                self.on_step_reply(emission, generation, task, done, env);
            }
            Message::Decline { checkpoint, generation, reason, .. } => {
                let is_current = self.oldest_checkpoint(env.metadata()) == Some(checkpoint);
                if is_current && generation == env.generation() {
                    self.on_step_failed(self.spout.last_emission(), reason, env);
                }
            }
            not_to!(bolts_coordinator) => {}
        }
        CoordinatorAction::Nothing
    }

    /// Fails the step in progress, which could otherwise only time out.
    fn on_reconnected(&mut self, env: &mut Env) -> CoordinatorAction {
        self.on_step_failed(self.spout.last_emission(), AbortReason::Disconnected, env);
        CoordinatorAction::Nothing
    }

    fn oldest_checkpoint(&self, metadata: &Metadata) -> Option<CheckpointId> {
        (self.open_checkpoints(metadata) > 0).then(|| metadata.progress().version)
    }

    fn open_checkpoints(&self, metadata: &Metadata) -> usize {
        let is_preparing = metadata.progress().state.phase == TransactionPhase::Preparing;
        usize::from(is_preparing && !self.spout.recovering)
    }

    fn is_idle(&self) -> bool {
        self.spout.is_idle()
    }

    fn timer_role(&self, kind: u64, settings: &CheckpointSettings) -> TimerRole {
        match kind {
            STEP_TIMER => self.spout.timer_role(settings.interval),
            _ => TimerRole::Poll.only_if(kind == TIMEOUT_TIMER),
        }
    }

    fn delay_checkpoints(&mut self, delay: Span) {
        self.spout.delay(delay);
    }

    fn on_timer(&mut self, token: u64, env: &mut Env) -> CoordinatorAction {
        match token & !u64::from(u32::MAX) {
            STEP_TIMER => self.advance(env),
            TIMEOUT_TIMER if !env.cx.are_timeouts_suspended() => {
                self.on_step_failed(token as u32 ^ mark_of_term(env), AbortReason::Expired, env)
            }
            _ => {}
        }
        CoordinatorAction::Nothing
    }

    /// Continues after the checkpoint spout's new state is persisted.
    fn on_applied(
        &mut self,
        _: &Request,
        applied: &ApplyResult,
        env: &mut Env,
    ) -> CoordinatorAction {
        let ApplyResult::Stepped(TransactionProgress { state, version }) = *applied else {
            return CoordinatorAction::Nothing;
        };
        self.spout.on_persisted();
        match state.phase {
            TransactionPhase::Preparing => {
                let (checkpoint, generation) = (version, env.generation());
                let kind = CheckpointKind::Checkpoint;
                env.cx.observe(Observation::CheckpointTriggered { checkpoint, kind, generation });
            }
            TransactionPhase::Committing => env.adapt_interval(),
            TransactionPhase::Committed => {
                let keep = self.referenced_files(env.metadata());
                env.discard_files_except(keep, version);
                return CoordinatorAction::CheckpointCompleted;
            }
        }
        self.advance(env);
        CoordinatorAction::Nothing
    }
}

impl CommitCoordinator {
    /// Executes the checkpoint spout's next decision.
    fn advance(&mut self, env: &mut Env) {
        if !env.is_running() {
            return;
        }
        let interval = env.checkpoint_settings().interval;
        let TransactionProgress { state, version } = env.metadata().progress();
        let generation = env.generation();
        match self.spout.decide(state, env.cx.now(), interval) {
            SpoutDecision::Wait => {}
            SpoutDecision::WaitUntil(due) => {
                env.set_timer(due.since(env.cx.now()), STEP_TIMER);
            }
            SpoutDecision::Persist(to, parts) => {
                assert!(state.leads_to(to), "the checkpoint spout proposes only valid steps");
                let parts = if to.phase == TransactionPhase::Committing {
                    pad_snapshots(parts, env)
                } else {
                    parts
                };
                env.propose(Command::Step { generation, to, parts });
            }
            SpoutDecision::Emit(action) => {
                let number = self.spout.emit(participants(env));
                let emission = Emission { term: env.log.replica.term(), number };
                let (from, to, lane) = (ControlSender::Coordinator, Addressee::AllTasks, Lane(0));
                let txid = state.txid;
                let step =
                    CheckpointTuple { generation, from, to, lane, emission, action, txid, version };
                env.send_to_workers(&Message::Step(step));
                env.set_timer(self.timeout, TIMEOUT_TIMER | u64::from(number ^ mark_of_term(env)));
            }
        }
    }

    /// Handles a task's report that it has completed or failed a step.
    fn on_step_reply(
        &mut self,
        emission: Emission,
        generation: Generation,
        task: TaskId,
        done: bool,
        env: &mut Env,
    ) {
        if (emission.term, generation) != (env.log.replica.term(), env.generation()) {
            return env.cx.probe(Probe::LateAcknowledgement);
        }
        if !done {
            return self.on_step_failed(emission.number, AbortReason::Declined, env);
        }
        if self.spout.ack(emission.number, task) {
            self.advance(env);
        }
    }

    /// Handles a task's report that its prepared snapshot is durable.
    fn on_prepared(
        &mut self,
        version: CheckpointId,
        generation: Generation,
        attempt: Attempt,
        part: Arc<SnapshotHandle>,
        env: &mut Env,
    ) {
        let (progress, task) = (env.metadata().progress(), part.task);
        let current = env.metadata().assignment().map(|a| (a.generation, a.attempt));
        if progress.version != version || current != Some((generation, attempt)) {
            return env.cx.probe(Probe::LateAcknowledgement);
        }
        let (checkpoint, bytes) = (version, part.state_size);
        env.cx.observe(Observation::CheckpointAcked { checkpoint, task, attempt, bytes });
        let all_prepared = self.spout.on_prepared(progress.state, part);
        if all_prepared || self.spout.is_partly_prepared() && env.cx.bug(bugs::PREPARED_BY_ONE) {
            self.spout.force_acked();
            self.advance(env);
        }
    }

    /// Handles a step that timed out or was declined.
    fn on_step_failed(&mut self, number: u32, reason: AbortReason, env: &mut Env) {
        if !self.spout.fail(number) {
            return;
        }
        env.cx.probe(Probe::StepFailed);
        let TransactionProgress { state, version } = env.metadata().progress();
        if state.phase == TransactionPhase::Preparing {
            let (checkpoint, generation) = (version, env.generation());
            env.cx.observe(Observation::CheckpointAborted { checkpoint, generation, reason });
        }
        self.advance(env);
    }
}

/// Returns the bits that set the timers of this term apart. Emissions are numbered anew in each
/// term, and a timer outlives the leadership.
fn mark_of_term(env: &Env) -> u32 {
    env.log.replica.term().0 << 24
}

/// Returns the tasks that receive checkpoint tuples: all bolts and sinks.
fn participants(env: &Env) -> SortedSet<TaskId> {
    let components = env.cluster().topology.components().iter();
    let bolts = components.filter(|component| !component.is_spout());
    bolts.flat_map(|component| component.tasks()).collect()
}

/// Returns one snapshot per task, with an empty one for each task that prepared nothing.
fn pad_snapshots(prepared: Vec<Arc<SnapshotHandle>>, env: &Env) -> Vec<Arc<SnapshotHandle>> {
    let snapshot_of = |task| {
        let prepared = prepared.iter().find(|part| part.task == task).cloned();
        let (state_size, inline, files, pause) = (0, None, Vec::new(), Span::ZERO);
        prepared
            .unwrap_or_else(|| Arc::new(SnapshotHandle { task, state_size, inline, files, pause }))
    };
    env.cluster().tasks().map(snapshot_of).collect()
}
