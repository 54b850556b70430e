//! The steps of the checkpoint spout: persisted, emitted, done by every bolt and sink.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::Lane;
use stormglass_sim::sorted::SortedSet;
use stormglass_sim::time::{Instant, Span};

use super::checkpoint_spout::{CheckpointSpout, SpoutDecision};
use crate::api::topology::ComponentKind;
use crate::cluster::AckingSettings;
use crate::coordinator::env::{Env, TimerKind};
use crate::coordinator::metadata::Applied;
use crate::message::acking::{CheckpointTuple, Emission};
use crate::message::{Message, not_to};
use crate::model::assignment::Assignment;
use crate::model::checkpoint::CheckpointKind;
use crate::model::command::{Command, Request, TransactionProgress};
use crate::model::files::Part;
use crate::model::ids::{Attempt, CheckpointId, Generation, TaskId};
use crate::model::state_transaction::TransactionPhase;
use crate::names::Probe;
use crate::observation::{AbortReason, Observation};
use crate::planted::PlantedBug;
use crate::recovery::interface::{Coordination, Then};

const DUE: u64 = TimerKind::StepDue.token();
const TIMEOUT: u64 = TimerKind::StepTimeout.token();

/// The transactions of the current generation.
#[derive(Clone, Debug)]
pub(crate) struct Commits {
    spout: CheckpointSpout,
    /// Each step has to be done within this time.
    timeout: Span,
}

impl Commits {
    pub(crate) fn new(acking: AckingSettings, now: Instant) -> Self {
        Commits { spout: CheckpointSpout::new(now), timeout: acking.message_timeout }
    }
}

impl Coordination for Commits {
    fn copy(&self) -> Box<dyn Coordination> {
        Box::new(self.clone())
    }

    fn replaced(&mut self, _: &Assignment, _: &mut Env) {}

    /// The checkpoint spout is opened, and recovers first.
    fn started(&mut self, env: &mut Env) {
        self.spout.reopen(env.cx.now());
        self.advance(env);
    }

    fn hurry(&mut self, env: &mut Env) {
        self.spout.hurry();
        self.advance(env);
    }

    fn resume(&mut self, _: Then, env: &mut Env) {
        self.advance(env);
    }

    fn message(&mut self, message: Message, env: &mut Env) -> Then {
        match message {
            Message::Acknowledge { checkpoint, generation, attempt, part } => {
                self.prepared((checkpoint, generation, attempt), part, env);
            }
            Message::Stepped { emission, generation, task, done } => {
                self.stepped((emission, generation, task), done, env);
            }
            not_to!(bolts_coordinator) => {}
        }
        Then::Nothing
    }

    fn timer(&mut self, token: u64, env: &mut Env) -> Then {
        match token & !u64::from(u32::MAX) {
            DUE => self.advance(env),
            TIMEOUT => self.failed(token as u32, AbortReason::Expired, env),
            _ => {}
        }
        Then::Nothing
    }

    /// The checkpoint spout has a new state.
    fn applied(&mut self, _: &Request, applied: &Applied, env: &mut Env) -> Then {
        let Applied::Stepped(TransactionProgress { state, version }) = *applied else {
            return Then::Nothing;
        };
        self.spout.persisted();
        match state.phase {
            TransactionPhase::Preparing => {
                let (checkpoint, generation) = (version, env.generation());
                let kind = CheckpointKind::Checkpoint;
                env.cx.observe(Observation::CheckpointTriggered { checkpoint, kind, generation });
            }
            TransactionPhase::Committing => env.adapt_interval(),
            TransactionPhase::Committed => {
                let keep = self.needed(env.metadata());
                env.keep_only(keep, version);
                return Then::Covered;
            }
        }
        self.advance(env);
        Then::Nothing
    }
}

impl Commits {
    /// Does what is next.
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
                env.timer(due.since(env.cx.now()), DUE);
            }
            SpoutDecision::Persist(to, parts) => {
                let parts = if to.phase == TransactionPhase::Committing {
                    whole(parts, env)
                } else {
                    parts
                };
                env.propose(Command::Step { generation, to, parts });
            }
            SpoutDecision::Emit(action) => {
                let number = self.spout.emit(committing(env));
                let emission = Emission { term: env.ledger.replica.term(), number };
                let (from, to, lane) = (TaskId::BROKER, TaskId::BROKER, Lane(0));
                let txid = state.txid;
                let step =
                    CheckpointTuple { generation, from, to, lane, emission, action, txid, version };
                env.tell_workers(&Message::Step(step));
                env.timer(self.timeout, TIMEOUT | u64::from(number));
            }
        }
    }

    /// A task has done a step, or could not.
    fn stepped(
        &mut self,
        (emission, generation, task): (Emission, Generation, TaskId),
        done: bool,
        env: &mut Env,
    ) {
        if (emission.term, generation) != (env.ledger.replica.term(), env.generation()) {
            return env.cx.probe(Probe::LateAcknowledgement);
        }
        if !done {
            return self.failed(emission.number, AbortReason::Declined, env);
        }
        if self.spout.ack(emission.number, task) {
            self.advance(env);
        }
    }

    /// What a task prepares is durable.
    fn prepared(
        &mut self,
        (version, generation, attempt): (CheckpointId, Generation, Attempt),
        part: Arc<Part>,
        env: &mut Env,
    ) {
        let (progress, task) = (env.metadata().progress(), part.task);
        let current = env.metadata().assignment().map(|a| (a.generation, a.attempt));
        if progress.version != version || current != Some((generation, attempt)) {
            return env.cx.probe(Probe::LateAcknowledgement);
        }
        let (checkpoint, bytes) = (version, part.state);
        env.cx.observe(Observation::CheckpointAcked { checkpoint, task, attempt, bytes });
        let by_all = self.spout.prepared(progress.state, part);
        if by_all || self.spout.awaits_parts() && env.cx.bug(PlantedBug::PreparedByOne) {
            self.spout.await_no_more();
            self.advance(env);
        }
    }

    /// A step was not done in time, or could not be done.
    fn failed(&mut self, number: u32, reason: AbortReason, env: &mut Env) {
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

/// The tasks that take checkpoint tuples.
fn committing(env: &Env) -> SortedSet<TaskId> {
    let components = env.cluster().topology.components().iter();
    let bolts = components.filter(|component| !matches!(component.kind, ComponentKind::Spout(_)));
    bolts.flat_map(|component| component.tasks()).collect()
}

/// What all tasks keep: most have prepared nothing.
fn whole(prepared: Vec<Arc<Part>>, env: &Env) -> Vec<Arc<Part>> {
    let of = |task| {
        let prepared = prepared.iter().find(|part| part.task == task).cloned();
        let (state, inline, files, stopped) = (0, None, Vec::new(), Span::ZERO);
        prepared.unwrap_or_else(|| Arc::new(Part { task, state, inline, files, stopped }))
    };
    env.cluster().tasks().map(of).collect()
}
