//! Checkpoint rounds: trigger, acknowledgements, completion, notification.

use alloc::boxed::Box;
use alloc::vec::Vec;

use stormglass_sim::sorted::SortedSet;
use stormglass_sim::time::{Instant, Span};

use super::checkpoints::{Acknowledged, Checkpoints, GivenUp, PartAcked, failures};
use crate::api::topology::ComponentKind;
use crate::coordinator::env::{Env, TimerKind};
use crate::coordinator::metadata::{Applied, Metadata};
use crate::message::{Message, not_to};
use crate::model::assignment::Assignment;
use crate::model::checkpoint::{CheckpointKind, Completed};
use crate::model::command::{Asker, Command, Request};
use crate::model::files::FileId;
use crate::model::ids::{Attempt, CheckpointId, Generation, TaskId};
use crate::model::permit::CommitPermit;
use crate::names::Probe;
use crate::observation::{AbortReason, Observation, Resource};
use crate::planted::{PlantedBug, RareEvent};
use crate::recovery::interface::{Coordination, Then};

const DUE: u64 = TimerKind::CheckpointDue.token();
const TIMEOUT: u64 = TimerKind::CheckpointTimeout.token();

/// The checkpoints of the current generation.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rounds {
    checkpoints: Checkpoints,
    /// Sink tasks that have nothing left to commit of the savepoint that the job ends with.
    finished: SortedSet<TaskId>,
}

impl Coordination for Rounds {
    fn copy(&self) -> Box<dyn Coordination> {
        Box::new(self.clone())
    }

    fn replaced(&mut self, assignment: &Assignment, env: &mut Env) {
        if env.cx.bug(PlantedBug::AcknowledgedByAnyAttempt) {
            self.checkpoints.carry_over(assignment);
        } else {
            self.discard_late(env);
            let given_up = self.checkpoints.restart(env.cx.now());
            given_up.iter().for_each(|given_up| observe(given_up, env));
        }
        self.finished = SortedSet::new();
    }

    fn started(&mut self, env: &mut Env) {
        // An interval is computing time and the cost of one checkpoint, and the first has none
        // before it.
        let cost = env.metadata().experience().cost;
        let now = env.cx.now().nanos();
        self.checkpoints.restart(Instant(now.saturating_sub(cost.as_nanos())));
        self.look(env);
        self.schedule(env);
    }

    fn hurry(&mut self, env: &mut Env) {
        self.checkpoints.hurry();
        self.schedule(env);
    }

    fn resume(&mut self, then: Then, env: &mut Env) {
        if then == Then::Covered {
            self.look(env);
        }
        // Where the generation could not be replaced it continues.
        if then == Then::FailOver || env.is_running() {
            self.schedule(env);
        }
    }

    /// If the job is to end and runs: notifies the sinks again, until all have committed.
    fn look(&mut self, env: &mut Env) {
        let Some(ending) = env.metadata().ending().cloned() else { return };
        if env.is_running() && !env.job.failed {
            notify(&ending, env);
            self.stop_if_finished(&ending, env);
        }
    }

    fn message(&mut self, message: Message, env: &mut Env) -> Then {
        match message {
            Message::Acknowledge { checkpoint, generation, attempt, part } => {
                self.acknowledge(PartAcked { checkpoint, generation, attempt, part }, env)
            }
            Message::Decline { checkpoint, generation, attempt, reason, .. } => {
                self.declined(checkpoint, (generation, attempt), reason, env)
            }
            Message::Finished { checkpoint, generation, task } => {
                self.finish(checkpoint, generation, task, env);
                Then::Nothing
            }
            not_to!(barriers_coordinator) => Then::Nothing,
        }
    }

    fn timer(&mut self, token: u64, env: &mut Env) -> Then {
        match token & !u64::from(u32::MAX) {
            DUE => {
                self.trigger_if_due(env);
                Then::Nothing
            }
            TIMEOUT => {
                let (any, then) = self.abort(CheckpointId(token as u32), AbortReason::Expired, env);
                if any {
                    env.cx.probe(Probe::CheckpointExpired);
                }
                then
            }
            _ => Then::Nothing,
        }
    }

    fn applied(&mut self, request: &Request, applied: &Applied, env: &mut Env) -> Then {
        match (applied, &request.command) {
            (Applied::Reserved(checkpoint), _) => self.begin(*checkpoint, env),
            (Applied::Completed(completed), _) => return self.complete(completed, env),
            (Applied::Refused, Command::Reserve { .. }) => self.checkpoints.reservation_refused(),
            (Applied::Refused, Command::Complete(completed)) => {
                env.cx.probe(Probe::CompletionOvertaken);
                return self.abort(completed.checkpoint, AbortReason::Finalize, env).1;
            }
            // Its operator has asked for something else since.
            (Applied::Again(_), Command::Complete(completed)) => {
                return self.abort(completed.checkpoint, AbortReason::Finalize, env).1;
            }
            _ => {}
        }
        Then::Nothing
    }

    /// If no savepoint can begin, the request is ignored: the operator asks again.
    fn savepoint(&mut self, kind: CheckpointKind, asker: Asker, env: &mut Env) {
        let ends = env.metadata().ending().is_some();
        if ends || env.is_running() && !self.checkpoints.ask(kind, asker) {
            return env.refuse(asker);
        }
        self.trigger_if_due(env);
    }

    fn needed(&self, metadata: &Metadata) -> Vec<FileId> {
        let mut keep = self.checkpoints.needed(metadata.retained());
        keep.extend(metadata.savepoints().iter().flat_map(|savepoint| savepoint.files()));
        keep.into_iter().collect()
    }

    /// The outcome of a proposed completion is unknown, so nothing is deleted for it. A planted bug
    /// takes it for a failure.
    fn resign(&mut self, env: &mut Env) {
        if let Some(checkpoint) = self.checkpoints.completing()
            && env.cx.bug(PlantedBug::UnknownOutcomeDeleted)
        {
            let retained = env.metadata().retained().iter();
            let known = retained.flat_map(|completed| completed.files()).collect();
            env.keep_only(known, checkpoint);
        }
    }
}

impl Rounds {
    /// Sets the timer for the next checkpoint, if it may begin.
    fn schedule(&mut self, env: &mut Env) {
        let due = self.checkpoints.due(&env.checkpoint_settings());
        if let Some(due) = due.filter(|_| !self.awaits_batch(env)) {
            env.timer(due.since(env.cx.now()), DUE);
        }
    }

    /// Whether the only micro-batch that may be in progress is. Even a savepoint waits then: its
    /// barrier would add records to that batch, which a restart from the batch would count again.
    fn awaits_batch(&self, env: &Env) -> bool {
        let cluster = env.cluster();
        let is_serial =
            cluster.recovery.batches().is_some() && cluster.checkpoint.max_concurrent == 1;
        is_serial && self.checkpoints.has_pending()
    }

    /// Asks for an id if a checkpoint is due now.
    fn trigger_if_due(&mut self, env: &mut Env) {
        if !env.is_running() || env.metadata().ending().is_some() || self.awaits_batch(env) {
            return;
        }
        if self.checkpoints.reserve(&env.checkpoint_settings(), env.cx.now()).is_some() {
            env.propose(Command::Reserve { generation: env.generation() });
        }
    }

    /// The id is durable: triggers the sources.
    fn begin(&mut self, checkpoint: CheckpointId, env: &mut Env) {
        let metadata = env.metadata();
        let assignment = metadata.assignment().expect("ids are for generations").clone();
        let (generation, base) = (assignment.generation, metadata.latest_checkpoint().cloned());
        let barrier = self.checkpoints.begin(checkpoint, &assignment, base, env.cx.now());
        let kind = barrier.kind;
        env.cx.observe(Observation::CheckpointTriggered { checkpoint, kind, generation });
        let trigger = Message::Trigger { barrier, generation, task: TaskId::BROKER };
        env.tell_tasks(|kind| matches!(kind, ComponentKind::Spout(_)), &trigger);
        clean_up_early(env);
        let tenths = if env.cx.rare(RareEvent::CheckpointHurried) { 1 } else { 10 };
        let timeout: Span = env.cluster().checkpoint.timeout.scale(tenths, 10);
        env.timer(timeout, TIMEOUT | u64::from(checkpoint.0));
        self.schedule(env);
    }

    /// A task's part is durable.
    fn acknowledge(&mut self, ack: PartAcked, env: &mut Env) -> Then {
        let PartAcked { checkpoint, generation, attempt, .. } = ack;
        let (task, bytes, resource) = (ack.part.task, ack.part.state, Resource::Checkpoints);
        let current = env.metadata().assignment().map(|a| (a.generation, a.attempt));
        let stale = self.checkpoints.pending(checkpoint).is_some()
            && current != Some((generation, attempt));
        let any = stale && env.cx.bug(PlantedBug::AcknowledgedByAnyAttempt);
        if ack.part.files.len() > 1 && env.cx.bug(PlantedBug::FileNameReused) {
            self.checkpoints.reuse_names();
        }
        let done = self.checkpoints.acknowledge(ack, env.metadata().retained(), any);
        if done.counts() {
            env.cx.observe(Observation::CheckpointAcked { checkpoint, task, attempt, bytes });
            env.cx.observe(Observation::Accepted { resource, generation, task });
        }
        match done {
            Acknowledged::Counted => {}
            Acknowledged::Last(completed, asker) => {
                let completed = Completed { ran: env.account(env.cx.now()), ..completed };
                env.propose_for(asker, Command::Complete(completed));
            }
            Acknowledged::Baseless => {
                let reason = AbortReason::Declined;
                return self.declined(checkpoint, (generation, attempt), reason, env);
            }
            Acknowledged::Discarded | Acknowledged::Unknown | Acknowledged::Duplicate => {
                env.cx.probe(Probe::LateAcknowledgement);
                if generation < env.generation() {
                    env.cx.observe(Observation::Refused { resource, generation, task });
                }
            }
        }
        Then::Nothing
    }

    /// Completion is applied: mints the permit, notifies the tasks, discards what is not needed.
    fn complete(&mut self, completed: &Completed, env: &mut Env) -> Then {
        let subsumed = self.checkpoints.complete(completed.checkpoint, env.cx.now());
        env.adapt_interval();
        if completed.kind.publishes() || env.cx.bug(PlantedBug::SavepointNotRestored) {
            notify(completed, env);
        }
        for given_up in subsumed {
            env.cx.probe(Probe::CheckpointSubsumed);
            give_up(given_up, env);
        }
        self.discard(completed.checkpoint, env);
        if env.cx.rare(RareEvent::LeadershipPassedOn) {
            // Who is alone, or has begun to do so, stays.
            let _ = env.ledger.replica.transfer(env.cx);
        }
        Then::Covered
    }

    /// Tells the stores which files are still needed of all checkpoints up to a completed one. A
    /// planted bug: after a savepoint those of savepoints alone, though tasks build on others.
    fn discard(&self, up_to: CheckpointId, env: &mut Env) {
        let newest = env.metadata().latest().map(|latest| latest.kind);
        let after_savepoint = newest.is_some_and(CheckpointKind::is_savepoint);
        let mut keep = if after_savepoint && env.cx.bug(PlantedBug::SavepointSubsumes) {
            env.metadata().savepoints().iter().flat_map(|savepoint| savepoint.files()).collect()
        } else {
            self.needed(env.metadata())
        };
        // The bases matter to the planted bug alone.
        let matter = env.cx.bugs_are_watched() || env.cx.bug_is_on(PlantedBug::PendingBaseDeleted);
        if matter && env.cluster().state.incremental {
            let bases = self.checkpoints.only_bases(env.metadata().retained());
            if !bases.is_empty() && env.cx.bug(PlantedBug::PendingBaseDeleted) {
                keep.retain(|file| !bases.contains(file));
            }
        }
        env.keep_only(keep, up_to);
    }

    /// A planted bug: what is given up with its generation gives its references back when the next
    /// one counts them already, so that they are missing there.
    fn discard_late(&self, env: &mut Env) {
        let referred = self.checkpoints.acknowledged_files();
        let latest = env.metadata().latest().map(|latest| latest.checkpoint);
        if let Some(latest) = latest
            && !referred.is_empty()
            && env.cx.bug(PlantedBug::DiscardOutlivesRestart)
        {
            let mut keep = self.needed(env.metadata());
            keep.retain(|file| !referred.contains(file));
            env.keep_only(keep, latest);
        }
    }

    /// A task cannot take its part.
    fn declined(
        &mut self,
        checkpoint: CheckpointId,
        of: (Generation, Attempt),
        reason: AbortReason,
        env: &mut Env,
    ) -> Then {
        let current = env.metadata().assignment().map(|a| (a.generation, a.attempt));
        if current != Some(of) {
            return Then::Nothing;
        }
        let (any, then) = self.abort(checkpoint, reason, env);
        if any {
            env.cx.probe(Probe::CheckpointDeclined);
        }
        then
    }

    /// Gives a checkpoint up, if it is in progress. True if it was.
    fn abort(
        &mut self,
        checkpoint: CheckpointId,
        reason: AbortReason,
        env: &mut Env,
    ) -> (bool, Then) {
        let tolerated = env.cluster().checkpoint.tolerated_failures;
        let Some(kind) = self.checkpoints.pending(checkpoint) else {
            return (false, Then::Nothing);
        };
        let any = !failures::counts(reason, kind) && env.cx.bug(PlantedBug::AnyReasonCounts);
        let given_up = self.checkpoints.abort(checkpoint, reason, tolerated, any);
        let Some(mut given_up) = given_up else { return (false, Then::Nothing) };
        if kind.stops() && env.cx.bug(PlantedBug::StopFailureIgnored) {
            given_up.fails_job = false;
        }
        let then = give_up(given_up, env);
        if then == Then::Nothing {
            self.schedule(env);
        }
        (true, then)
    }

    /// A sink task has nothing left to commit.
    fn finish(
        &mut self,
        checkpoint: CheckpointId,
        generation: Generation,
        task: TaskId,
        env: &mut Env,
    ) {
        let Some(ending) = env.metadata().ending().cloned() else { return };
        let due = (ending.checkpoint, env.generation());
        if (checkpoint, generation) == due && self.finished.insert(task) {
            self.stop_if_finished(&ending, env);
        }
    }

    fn stop_if_finished(&self, ending: &Completed, env: &mut Env) {
        let topology = &env.cluster().topology;
        let sinks =
            topology.components().iter().filter(|c| matches!(c.kind, ComponentKind::Sink(_)));
        let mut sinks = sinks.flat_map(|component| component.tasks());
        if sinks.all(|task| self.finished.contains(&task)) {
            let (generation, checkpoint) = (env.generation(), ending.checkpoint);
            env.propose(Command::Stop { generation, checkpoint });
        }
    }
}

/// A planted bug: a batch that begins replaces the last checkpoint, which is still needed.
fn clean_up_early(env: &mut Env) {
    let in_batches = env.cluster().recovery.batches().is_some();
    let Some(latest) = env.metadata().latest().filter(|_| in_batches) else { return };
    let latest = latest.checkpoint;
    if env.cx.bug(PlantedBug::CleanedBeforeBatch) {
        let savepoints = env.metadata().savepoints().iter();
        let keep = savepoints.flat_map(|savepoint| savepoint.files()).collect();
        env.keep_only(keep, latest);
    }
}

/// Notifies the sinks that a checkpoint is complete.
fn notify(completed: &Completed, env: &mut Env) {
    let Completed { checkpoint, generation, attempt, .. } = *completed;
    let permit = CommitPermit::mint(checkpoint, generation, attempt);
    for _ in 0..if env.cx.rare(RareEvent::NoticeTwice) { 2 } else { 1 } {
        let complete = Message::Complete { permit, task: TaskId::BROKER };
        env.tell_tasks(|kind| matches!(kind, ComponentKind::Sink(_)), &complete);
    }
}

/// A checkpoint is given up: tasks and operator are told, and nothing is deleted.
fn give_up(given_up: GivenUp, env: &mut Env) -> Then {
    let GivenUp { checkpoint, generation, reason, .. } = given_up;
    observe(&given_up, env);
    let latest = env.metadata().latest().map(|latest| latest.checkpoint);
    let task = TaskId::BROKER;
    env.tell_workers(&Message::AbortCheckpoint { checkpoint, latest, generation, task });
    if let Some(asker) = given_up.asker {
        env.refuse(asker);
    }
    if given_up.fails_job && env.is_running() {
        env.cx.probe(Probe::FailuresNotTolerated);
        env.cx.observe(Observation::JobFailed { generation, checkpoint, reason });
        return Then::FailOver;
    }
    Then::Nothing
}

fn observe(given_up: &GivenUp, env: &mut Env) {
    let GivenUp { checkpoint, generation, reason, .. } = *given_up;
    env.cx.observe(Observation::CheckpointAborted { checkpoint, generation, reason });
}
