//! Checkpoint coordinator: triggers checkpoints, collects acknowledgements, completes and notifies.
//!
//! `CheckpointRegistry` does the bookkeeping; this file connects it to timers, messages and the
//! replicated metadata. Trident-style *micro-batches* use the same code, with one checkpoint per
//! batch. If checkpoints are off, periodic ones begin only after all input is read.

use alloc::vec::Vec;

use stormglass_api::ids::{Addressee, Attempt, CheckpointId, Generation, TaskId};
use stormglass_api::planted::BuggifyPoint;
use stormglass_api::topology::{Component, Grouping};
use stormglass_cluster::cluster::CheckpointSettings;
use stormglass_cluster::message::{Message, not_to};
use stormglass_cluster::micro_batches::bugs::FAILED_BATCH_PASSED;
use stormglass_cluster::model::assignment::Assignment;
use stormglass_cluster::model::checkpoint::{CheckpointKind, CompletedCheckpoint};
use stormglass_cluster::model::command::{ClientRequestId, Command, Request};
use stormglass_cluster::model::files::FileId;
use stormglass_cluster::model::permit::CommitPermit;
use stormglass_cluster::observation::detail::Detail;
use stormglass_cluster::observation::{AbortReason, Observation, Resource};
use stormglass_cluster::probes::Probe;
use stormglass_cluster::quiet::TimerRole;
use stormglass_sim::sorted::SortedSet;
use stormglass_sim::time::{Instant, Span};

use super::checkpoints::flink_timer::TaskStart;
use super::checkpoints::{
    AbortedCheckpoint, AcknowledgeResult, CheckpointAck, CheckpointRegistry, failures,
};
use crate::coordinator::bugs::SAVEPOINT_NOT_RESTORED;
use crate::coordinator::env::{Env, TimerKind};
use crate::coordinator::metadata::{ApplyResult, Metadata};
use crate::identity_bugs::SILENT_ABORT;
use crate::recovery::barriers::bugs;
use crate::recovery::interface::{CoordinatorAction, CoordinatorRecovery};

mod savepoints;

const TRIGGER_TIMER: u64 = TimerKind::CheckpointDue.token();
const TIMEOUT_TIMER: u64 = TimerKind::CheckpointTimeout.token();
/// Lets a rebalance proceed without a checkpoint, when checkpoints are off.
const REPLACE_TIMER: u64 = TimerKind::Covered.token();

/// Coordinator half of barrier checkpoints, for the current generation.
#[derive(Clone, Debug, Default)]
pub(crate) struct CheckpointCoordinator {
    checkpoints: CheckpointRegistry,
    /// Sink tasks that have committed everything up to the job's final savepoint.
    finished_sinks: SortedSet<TaskId>,
    /// Time at which the last generation was replaced.
    replaced_at: Instant,
    /// Source tasks that have read all their input, if checkpoints are off.
    finished_sources: SortedSet<TaskId>,
    /// Micro-batch whose commit was ordered, until it completes. One that has failed stays here,
    /// and so blocks its successors.
    committing: Option<CheckpointId>,
}

impl CoordinatorRecovery for CheckpointCoordinator {
    fn on_generation_replaced(&mut self, assignment: &Assignment, env: &mut Env) {
        if env.cx.bug(bugs::ACKNOWLEDGED_BY_ANY_ATTEMPT) {
            self.checkpoints.carry_over(assignment);
        } else {
            self.discard_late(env);
            let aborted = self.checkpoints.restart(env.cx.now());
            for aborted in &aborted {
                observe_aborted(aborted, env);
                if !env.job.survivors.healthy.is_empty() {
                    send_abort(aborted, env);
                }
            }
        }
        self.finished_sinks = SortedSet::new();
        self.replaced_at = env.cx.now();
        self.committing = None;
        self.finished_sources = SortedSet::new();
    }

    fn on_generation_started(&mut self, env: &mut Env) {
        // An interval covers processing plus the cost of the previous checkpoint. The first
        // interval has no previous checkpoint, so it is shorter by that cost.
        let cost = env.metadata().experience().cost;
        let now = env.cx.now().nanos();
        self.checkpoints.restart(Instant(now.saturating_sub(cost.as_nanos())));
        let (settings, start) = (env.checkpoint_settings(), self.task_start(env));
        if !env.cluster().checkpoint.are_off() {
            self.checkpoints.flink_timer.on_start(&settings, start, || env.cx.random());
        }
        self.on_monitor_tick(env);
        self.schedule(env);
    }

    fn request_checkpoint(&mut self, env: &mut Env) {
        if self.awaits_end_of_input(env) {
            env.set_timer(Span::ZERO, REPLACE_TIMER);
            return;
        }
        self.checkpoints.request_immediate();
        self.schedule(env);
    }

    fn resume(&mut self, action: CoordinatorAction, env: &mut Env) {
        if action == CoordinatorAction::CheckpointCompleted {
            self.on_monitor_tick(env);
        }
        // A generation that could not be replaced continues.
        if action == CoordinatorAction::FailOver || env.is_running() {
            self.schedule(env);
        }
    }

    fn on_monitor_tick(&mut self, env: &mut Env) {
        self.continue_stopping(env);
    }

    fn on_message(&mut self, message: Message, env: &mut Env) -> CoordinatorAction {
        match message {
            Message::Acknowledge { checkpoint, generation, attempt, part } => {
                self.on_acknowledge(CheckpointAck { checkpoint, generation, attempt, part }, env)
            }
            Message::Decline { checkpoint, generation, attempt, reason, .. } => {
                self.on_decline(checkpoint, generation, attempt, reason, env)
            }
            Message::SinkFinished { checkpoint, generation, task } => {
                self.on_sink_finished(checkpoint, generation, task, env);
                CoordinatorAction::Nothing
            }
            Message::Backlog { generation, task, is_reading } => {
                if generation == env.generation() && env.is_running() {
                    let (settings, now) = (env.checkpoint_settings(), env.cx.now());
                    let due = self.checkpoints.next_trigger_time(&settings);
                    let has_readers =
                        self.checkpoints.on_backlog(task, is_reading, settings.interval, now);
                    env.cx.detail(&Detail::Backlog { has_readers });
                    if due != self.checkpoints.next_trigger_time(&settings) {
                        self.schedule(env);
                    }
                }
                CoordinatorAction::Nothing
            }
            Message::SourceFinished { generation, task } => {
                if generation == env.generation()
                    && env.is_running()
                    && self.finished_sources.insert(task)
                {
                    self.schedule(env);
                }
                CoordinatorAction::Nothing
            }
            not_to!(barriers_coordinator) => CoordinatorAction::Nothing,
        }
    }

    /// Aborts the pending checkpoints, which could otherwise only expire.
    fn on_reconnected(&mut self, env: &mut Env) -> CoordinatorAction {
        for checkpoint in self.checkpoints.pending_ids() {
            let (_, action) = self.abort(checkpoint, AbortReason::Disconnected, env);
            if action != CoordinatorAction::Nothing {
                return action;
            }
        }
        CoordinatorAction::Nothing
    }

    fn open_checkpoints(&self, _: &Metadata) -> usize {
        self.checkpoints.pending_count()
    }

    fn oldest_checkpoint(&self, _: &Metadata) -> Option<CheckpointId> {
        Some(self.checkpoints.oldest_pending()?.checkpoint)
    }

    fn is_idle(&self) -> bool {
        self.checkpoints.is_idle()
    }

    fn timer_role(&self, kind: u64, settings: &CheckpointSettings) -> TimerRole {
        match kind {
            TRIGGER_TIMER => self.checkpoints.timer_role(settings),
            _ => TimerRole::Poll.only_if(kind == TIMEOUT_TIMER),
        }
    }

    fn delay_checkpoints(&mut self, delay: Span) {
        self.checkpoints.delay(delay);
    }

    fn on_timer(&mut self, token: u64, env: &mut Env) -> CoordinatorAction {
        match token & !u64::from(u32::MAX) {
            TRIGGER_TIMER => {
                self.trigger_if_due(env);
                CoordinatorAction::Nothing
            }
            REPLACE_TIMER => CoordinatorAction::CheckpointCompleted,
            TIMEOUT_TIMER if !env.cx.are_timeouts_suspended() => {
                let is_pending =
                    self.checkpoints.pending_kind(CheckpointId(token as u32)).is_some();
                if is_pending && env.cx.bug(bugs::CHECKPOINT_NEVER_EXPIRES) {
                    return CoordinatorAction::Nothing;
                }
                let (was_aborted, action) =
                    self.abort(CheckpointId(token as u32), AbortReason::Expired, env);
                if was_aborted {
                    env.cx.probe(Probe::CheckpointExpired);
                }
                action
            }
            _ => CoordinatorAction::Nothing,
        }
    }

    fn on_applied(
        &mut self,
        request: &Request,
        applied: &ApplyResult,
        env: &mut Env,
    ) -> CoordinatorAction {
        match (applied, &request.command) {
            (ApplyResult::Reserved(checkpoint), _) => self.begin(*checkpoint, env),
            (ApplyResult::Completed(completed), _) => return self.on_completed(completed, env),
            (ApplyResult::Refused, Command::Reserve { .. }) => {
                env.cx.probe(Probe::StaleDecision);
                self.checkpoints.on_reservation_refused()
            }
            (ApplyResult::Refused, Command::Complete(completed)) => {
                env.cx.probe(Probe::CompletionOvertaken);
                return self.abort(completed.checkpoint, AbortReason::Finalize, env).1;
            }
            // The savepoint's requester has sent a newer request since, so the completion was not
            // applied.
            (ApplyResult::Duplicate(_), Command::Complete(completed)) => {
                return self.abort(completed.checkpoint, AbortReason::Finalize, env).1;
            }
            _ => {}
        }
        CoordinatorAction::Nothing
    }

    fn on_savepoint_request(
        &mut self,
        kind: CheckpointKind,
        requester: ClientRequestId,
        env: &mut Env,
    ) {
        self.request_savepoint(kind, requester, env);
    }

    fn referenced_files(&self, metadata: &Metadata) -> Vec<FileId> {
        self.checkpoints.referenced_files(&[metadata.retained(), metadata.savepoints()].concat())
    }

    /// Deletes nothing, because the outcome of a proposed completion is unknown. A planted bug
    /// treats it as a failure.
    fn on_leadership_lost(&mut self, env: &mut Env) {
        if let Some(checkpoint) = self.checkpoints.completing()
            && env.cx.bug(bugs::UNKNOWN_OUTCOME_DELETED)
        {
            let retained = env.metadata().retained().iter();
            let known = retained.flat_map(|completed| completed.files()).collect();
            env.discard_files_except(known, checkpoint);
        }
    }
}

impl CheckpointCoordinator {
    /// Returns when the tasks of the current generation started to run. If there are several, the
    /// first runs as soon as it is deployed, because a source has almost no state to restore. An
    /// operator chain counts as one task, as in Flink.
    fn task_start(&self, env: &Env) -> TaskStart {
        let topology = &env.cluster().topology;
        let is_restarted = |task: &TaskId| env.job.survivors.spared.get(*task).is_none();
        let (mut sources, mut is_chain) = (0, true);
        for component in topology.components() {
            let tasks = component.tasks().filter(is_restarted).count();
            let is_chained = component.inputs.iter().all(|input| match input.grouping {
                Grouping::Forward => true,
                // Flink chains the readers of a hosted source, and the unkeyed operators of a SQL
                // query.
                Grouping::Custom(_) if component.is_hosted() => true,
                Grouping::Global | Grouping::Shuffle if topology.is_sql() => true,
                _ => component.is_sink(),
            });
            sources += if component.inputs.is_empty() { tasks } else { 0 };
            is_chain &= tasks <= usize::from(is_chained);
        }
        let (all_running, costs) = (env.cx.now(), env.cluster().control.replacement);
        let deployed = self.replaced_at + costs.deploy_cpu + costs.init_time;
        TaskStart {
            first: if is_chain && sources == 1 { all_running } else { deployed.min(all_running) },
            all: all_running,
            goal_version: env.metadata().assignment().map_or(0, |current| current.goal_version),
        }
    }

    /// Sets the timer for the next checkpoint, if it may begin.
    fn schedule(&mut self, env: &mut Env) {
        let due = self.checkpoints.next_trigger_time(&env.checkpoint_settings());
        if let Some(due) = due
            && !self.is_held_back(env)
        {
            env.set_timer(due.since(env.cx.now()), TRIGGER_TIMER);
        }
    }

    fn is_held_back(&self, env: &Env) -> bool {
        self.awaits_batch(env) || self.awaits_end_of_input(env) && !self.checkpoints.has_requests()
    }

    /// Whether checkpoints are off, and a source still has input.
    fn awaits_end_of_input(&self, env: &Env) -> bool {
        let mut sources = env.cluster().topology.spouts().flat_map(|spout| spout.tasks());
        env.cluster().checkpoint.are_off()
            && sources.any(|task| !self.finished_sources.contains(&task))
    }

    /// Whether micro-batches run one at a time and one is in progress. Even a savepoint then waits:
    /// its barrier would add records to that batch, which a restart from the batch would count
    /// again.
    fn awaits_batch(&self, env: &Env) -> bool {
        let cluster = env.cluster();
        let is_serial =
            cluster.recovery.micro_batches().is_some() && cluster.checkpoint.max_concurrent == 1;
        is_serial && self.checkpoints.has_pending()
    }

    fn trigger_if_due(&mut self, env: &mut Env) {
        if !env.is_running() || env.metadata().final_savepoint().is_some() || self.is_held_back(env)
        {
            return;
        }
        if self.checkpoints.reserve(&env.checkpoint_settings(), env.cx.now()).is_some() {
            env.propose(Command::Reserve { generation: env.generation() });
        }
    }

    /// Triggers a checkpoint at the sources, once its id is durable.
    fn begin(&mut self, checkpoint: CheckpointId, env: &mut Env) {
        let metadata = env.metadata();
        assert_eq!(checkpoint, metadata.last_reserved(), "a checkpoint has a fresh, durable id");
        assert!(
            metadata.latest().is_none_or(|latest| latest.checkpoint < checkpoint),
            "a new checkpoint is newer than all completed ones"
        );
        let assignment = metadata.assignment().expect("ids are for generations").clone();
        let (generation, base) = (assignment.generation, metadata.latest_checkpoint().cloned());
        let barrier = self.checkpoints.begin(checkpoint, &assignment, base, env.cx.now());
        let kind = barrier.kind;
        env.cx.observe(Observation::CheckpointTriggered { checkpoint, kind, generation });
        let trigger = Message::Trigger { barrier, generation, to: Addressee::AllTasks };
        env.send_to_tasks(|component| component.is_spout(), &trigger);
        self.commit_next_batch(env);
        clean_up_early(env);
        // A buggify point shortens the timeout to a tenth.
        let tenths = if env.cx.buggify(BuggifyPoint::CheckpointHurried) { 1 } else { 10 };
        let timeout: Span = env.cluster().checkpoint.timeout.scale(tenths, 10);
        env.set_timer(timeout, TIMEOUT_TIMER | u64::from(checkpoint.0));
        self.schedule(env);
    }

    /// Orders the sinks to write the oldest micro-batch, if its predecessor is complete (as in
    /// Trident's `MasterBatchCoordinator`, Storm 2.8).
    fn commit_next_batch(&mut self, env: &mut Env) {
        if !env.cluster().has_commit_phase() || self.committing.is_some() {
            return;
        }
        let Some(mut barrier) = self.checkpoints.oldest_pending() else { return };
        self.committing = Some(barrier.checkpoint);
        barrier.base = env.metadata().latest().map(|latest| latest.checkpoint);
        let (generation, to) = (env.generation(), Addressee::AllTasks);
        env.send_to_tasks(Component::is_sink, &Message::CommitBatch { barrier, generation, to });
    }

    /// Handles a task's report that its snapshot is durable.
    fn on_acknowledge(&mut self, ack: CheckpointAck, env: &mut Env) -> CoordinatorAction {
        let CheckpointAck { checkpoint, generation, attempt, .. } = ack;
        let (task, bytes, resource) = (ack.part.task, ack.part.state_size, Resource::Checkpoints);
        let current = env.metadata().assignment().map(|a| (a.generation, a.attempt));
        let stale = self.checkpoints.pending_kind(checkpoint).is_some()
            && current != Some((generation, attempt));
        let any_attempt = stale && env.cx.bug(bugs::ACKNOWLEDGED_BY_ANY_ATTEMPT);
        if ack.part.files.len() > 1 && env.cx.bug(bugs::FILE_NAME_REUSED) {
            self.checkpoints.reuse_names();
        }
        let result = self.checkpoints.acknowledge(ack, env.metadata().retained(), any_attempt);
        if result.is_accepted() {
            env.cx.observe(Observation::CheckpointAcked { checkpoint, task, attempt, bytes });
            env.cx.observe(Observation::Accepted { resource, generation, task });
        }
        match result {
            AcknowledgeResult::Accepted => {}
            AcknowledgeResult::Last(mut completed, requester) => {
                completed.running_time = env.take_running_time(env.cx.now());
                env.propose_for(requester, Command::Complete(completed));
            }
            AcknowledgeResult::MissingBase => {
                let reason = AbortReason::Declined;
                return self.on_decline(checkpoint, generation, attempt, reason, env);
            }
            AcknowledgeResult::Discarded
            | AcknowledgeResult::Unknown
            | AcknowledgeResult::Duplicate => {
                env.cx.probe(Probe::LateAcknowledgement);
                if generation < env.generation() {
                    env.cx.observe(Observation::Refused { resource, generation, task });
                }
            }
        }
        CoordinatorAction::Nothing
    }

    /// Handles an applied completion: notifies the sinks and discards unreferenced files.
    fn on_completed(
        &mut self,
        completed: &CompletedCheckpoint,
        env: &mut Env,
    ) -> CoordinatorAction {
        assert_eq!(
            completed.generation,
            env.generation(),
            "only the current generation completes a checkpoint"
        );
        assert!(
            completed.checkpoint <= env.metadata().last_reserved(),
            "a completed checkpoint has a reserved id"
        );
        assert!(
            completed.parts.iter().map(|part| part.task).eq(env.cluster().tasks()),
            "a completed checkpoint has a snapshot of each task, in order"
        );
        let subsumed = self.checkpoints.complete(completed.checkpoint, env.cx.now());
        env.adapt_interval();
        if completed.kind.notifies_tasks() || env.cx.bug(SAVEPOINT_NOT_RESTORED) {
            notify_complete(completed, env);
        }
        self.committing.take_if(|batch| *batch == completed.checkpoint);
        self.commit_next_batch(env);
        for aborted in subsumed {
            env.cx.probe(Probe::CheckpointSubsumed);
            notify_aborted(aborted, env);
        }
        self.discard_unreferenced(completed.checkpoint, env);
        if env.cx.buggify(BuggifyPoint::LeadershipPassedOn) {
            // No transfer if this is the only voter or one is in progress.
            let _ = env.log.replica.transfer(env.cx);
        }
        if !completed.kind.is_recovery_point() {
            self.schedule(env);
            return CoordinatorAction::Nothing;
        }
        CoordinatorAction::CheckpointCompleted
    }

    /// Tells the stores which files of the checkpoints up to `up_to` to keep. A planted bug keeps
    /// only savepoint files after a savepoint, although tasks build on other files.
    fn discard_unreferenced(&self, up_to: CheckpointId, env: &mut Env) {
        let newest = env.metadata().latest().map(|latest| latest.kind);
        let after_savepoint = newest.is_some_and(CheckpointKind::is_savepoint);
        let mut keep = if after_savepoint && env.cx.bug(bugs::SAVEPOINT_SUBSUMES) {
            env.metadata().savepoints().iter().flat_map(|savepoint| savepoint.files()).collect()
        } else {
            self.referenced_files(env.metadata())
        };
        // Only the planted bug needs the base files.
        let needs_bases = env.cx.bugs_are_watched() || env.cx.bug_is_on(bugs::PENDING_BASE_DELETED);
        if needs_bases && env.cluster().state.incremental {
            let bases = self.checkpoints.base_only_files(env.metadata().retained());
            if !bases.is_empty() && env.cx.bug(bugs::PENDING_BASE_DELETED) {
                keep.retain(|file| !bases.contains(file));
            }
        }
        env.discard_files_except(keep, up_to);
    }

    /// Planted bug: checkpoints aborted with their generation release their file references late,
    /// so that files which the next generation uses are deleted.
    fn discard_late(&self, env: &mut Env) {
        let acknowledged = self.checkpoints.acknowledged_files();
        let latest = env.metadata().latest().map(|latest| latest.checkpoint);
        if let Some(latest) = latest
            && !acknowledged.is_empty()
            && env.cx.bug(bugs::DISCARD_OUTLIVES_RESTART)
        {
            let mut keep = self.referenced_files(env.metadata());
            keep.retain(|file| !acknowledged.contains(file));
            env.discard_files_except(keep, latest);
        }
    }

    /// Handles a task's report that it cannot take its snapshot.
    fn on_decline(
        &mut self,
        checkpoint: CheckpointId,
        generation: Generation,
        attempt: Attempt,
        reason: AbortReason,
        env: &mut Env,
    ) -> CoordinatorAction {
        let current = env.metadata().assignment().map(|a| (a.generation, a.attempt));
        if current != Some((generation, attempt)) {
            env.cx.probe(Probe::LateAcknowledgement);
            return CoordinatorAction::Nothing;
        }
        let (was_aborted, action) = self.abort(checkpoint, reason, env);
        if was_aborted {
            env.cx.probe(Probe::CheckpointDeclined);
        }
        action
    }

    /// Aborts a pending checkpoint. Returns whether it was aborted, and the coordinator's next
    /// action.
    fn abort(
        &mut self,
        checkpoint: CheckpointId,
        reason: AbortReason,
        env: &mut Env,
    ) -> (bool, CoordinatorAction) {
        let has_commit_phase = env.cluster().has_commit_phase();
        let tolerated =
            if has_commit_phase { Some(0) } else { env.cluster().checkpoint.tolerated_failures };
        let Some(kind) = self.checkpoints.pending_kind(checkpoint) else {
            return (false, CoordinatorAction::Nothing);
        };
        let any_reason =
            !failures::counts_as_failure(reason, kind) && env.cx.bug(bugs::ANY_REASON_COUNTS);
        let aborted = self.checkpoints.abort(checkpoint, reason, tolerated, any_reason);
        let Some(mut aborted) = aborted else { return (false, CoordinatorAction::Nothing) };
        if kind.stops_job() && env.cx.bug(bugs::STOP_FAILURE_IGNORED) {
            aborted.fails_job = false;
        }
        if has_commit_phase && env.cx.bug(FAILED_BATCH_PASSED) {
            (aborted.fails_job, self.committing) = (false, None);
            self.commit_next_batch(env);
        } else if has_commit_phase {
            // A batch that is not committed must be replayed, whatever the reason.
            (aborted.fails_job, self.committing) =
                (aborted.fails_job || reason == AbortReason::Disconnected, Some(checkpoint));
        }
        let action = notify_aborted(aborted, env);
        if action == CoordinatorAction::Nothing {
            self.schedule(env);
        }
        (true, action)
    }
}

/// Planted bug: a new micro-batch discards the last checkpoint, which is still needed.
fn clean_up_early(env: &mut Env) {
    let in_batches = env.cluster().recovery.micro_batches().is_some();
    let Some(latest) = env.metadata().latest().filter(|_| in_batches) else { return };
    let latest = latest.checkpoint;
    if env.cx.bug(bugs::CLEANED_BEFORE_BATCH) {
        let savepoints = env.metadata().savepoints().iter();
        let keep = savepoints.flat_map(|savepoint| savepoint.files()).collect();
        env.discard_files_except(keep, latest);
    }
}

/// Notifies the sinks, and the sources that await it, that a checkpoint is complete.
fn notify_complete(completed: &CompletedCheckpoint, env: &mut Env) {
    let CompletedCheckpoint { checkpoint, generation, attempt, .. } = *completed;
    let mut durable = env.metadata().retained().iter().chain(env.metadata().savepoints());
    assert!(
        durable.any(|durable| durable.checkpoint == checkpoint),
        "sinks commit only what the metadata has as complete"
    );
    let permit = CommitPermit::mint(checkpoint, generation, attempt);
    let notices = if env.cx.buggify(BuggifyPoint::NoticeTwice) { 2 } else { 1 };
    for _ in 0..notices {
        let complete = Message::Complete { permit, to: Addressee::AllTasks };
        let awaits = |component: &Component| {
            component.is_sink() || component.source.awaits_checkpoints || component.is_hosted()
        };
        env.send_to_tasks(awaits, &complete);
    }
}

/// Reports an aborted checkpoint to the tasks and the requester. Deletes no files.
fn notify_aborted(aborted: AbortedCheckpoint, env: &mut Env) -> CoordinatorAction {
    let AbortedCheckpoint { checkpoint, generation, reason, .. } = aborted;
    assert!(
        env.metadata().retained().iter().all(|retained| retained.checkpoint != checkpoint),
        "a completed checkpoint is never aborted"
    );
    observe_aborted(&aborted, env);
    send_abort(&aborted, env);
    if let Some(requester) = aborted.requester {
        env.cx.probe(Probe::SavepointAborted);
        env.refuse(requester);
    }
    if aborted.fails_job && env.is_running() {
        env.cx.probe(Probe::FailuresNotTolerated);
        env.cx.observe(Observation::JobFailed { generation, checkpoint, reason });
        return CoordinatorAction::FailOver;
    }
    CoordinatorAction::Nothing
}

fn send_abort(aborted: &AbortedCheckpoint, env: &mut Env) {
    let AbortedCheckpoint { checkpoint, generation, .. } = *aborted;
    let latest = env.metadata().latest().map(|latest| latest.checkpoint);
    let to = Addressee::AllTasks;
    env.send_to_workers(&Message::AbortCheckpoint { checkpoint, latest, generation, to });
}

fn observe_aborted(aborted: &AbortedCheckpoint, env: &mut Env) {
    let AbortedCheckpoint { checkpoint, generation, reason, .. } = *aborted;
    if !env.cx.bug_is_on(SILENT_ABORT) {
        env.cx.observe(Observation::CheckpointAborted { checkpoint, generation, reason });
    }
}
