//! A task's part of a checkpoint: taken when all barriers have come, or when one overtakes data;
//! uploaded when it is whole; committed when the checkpoint is complete.
//!
//! Where barriers may overtake data, what arrives is kept by the main thread, and a part is whole
//! only when all that belongs to it has arrived. A long batch cannot be interrupted, as in Flink a
//! record.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::TimerId;

use crate::message::{Deployment, Message, not_to};
use crate::model::checkpoint::{Barrier, Barriers, Completed, Pace};
use crate::model::ids::{CheckpointId, TaskId};
use crate::model::permit::CommitPermit;
use crate::names::{Probe, Site};
use crate::observation::{AbortReason, CheckpointStep, Observation};
use crate::recovery::interface::{Participation, Woken};
use crate::state::snapshot::Snapshot;
use crate::state::snapshot::in_flight::{InFlight, TupleNames};
use crate::task::inputs::unaligned::Collected;
use crate::task::links::{Env, Failed};
use crate::task::restore::Reading;
use crate::task::runtime::{Body, Role, Stage};
use crate::task::states::{States, local};
use crate::task::timer_tokens::Token;
use crate::task::{restore, timer_tokens};

/// The snapshots of one task.
#[derive(Clone, Debug, Default)]
pub(crate) struct Snapshots {
    /// The part that is not whole yet.
    open: Option<Cut>,
    /// When the barriers of a checkpoint will have waited long enough.
    alarm: Option<(CheckpointId, TimerId)>,
    /// The job ends with this savepoint.
    ending: Option<CheckpointId>,
    /// The checkpoint that the task starts from, if it is of this job.
    origin: Option<Arc<Completed>>,
    /// With micro-batches: what ends the batch that a source is reading.
    batch: Option<Barrier>,
}

/// A task's part of a checkpoint, from the cut on.
#[derive(Clone, Debug)]
struct Cut {
    barrier: Barrier,
    snapshot: Snapshot,
    /// A sink's transactions have to be durable, too, up to the one that this checkpoint ended.
    awaits_receiver: Option<CheckpointId>,
    /// What arrives before the barriers that are still to come belongs to it, too.
    collects: bool,
}

impl Participation for Snapshots {
    fn copy(&self) -> Box<dyn Participation> {
        Box::new(self.clone())
    }

    /// Takes the task's part of a checkpoint from where it is near, or asks the stores for it.
    fn deploy(&mut self, body: &mut Body, deployment: &Deployment, env: &mut Env) {
        let Some((completed, permit)) = &deployment.restore else {
            self.begin(Snapshot::default(), None, body, env);
            return;
        };
        if let Some(share) = restore::share(body.id, completed, env) {
            let fits = self.begin(share, Some(*permit), body, env);
            assert!(fits, "a task's share of a savepoint has its own key groups");
            return;
        }
        self.origin = Some(completed.clone());
        let cluster = env.cluster;
        let component = cluster.topology.component_of(body.id);
        if States::starts_empty(component, env) {
            self.begin(States::nothing_yet(component), Some(*permit), body, env);
            return;
        }
        let part = &completed.parts[usize::from(body.id.0) - 1];
        let inline = part.inline.as_ref().and_then(Snapshot::decode);
        let keyed = matches!(&body.role, Role::Bolt(bolt) if bolt.states.keyed.is_some());
        // What a barrier overtakes arrives after the cut, which is all that the disk here has.
        let has_all = keyed && !env.cluster.barriers.may_overtake();
        let local = || local::take(body.id, completed, env);
        let near = inline.or_else(|| has_all.then(local).flatten());
        if !near.is_some_and(|near| self.begin(near, Some(*permit), body, env)) {
            body.stage = Stage::Reading(Reading::begin(body.id, &part.files, env));
        }
    }

    fn restore(
        &mut self,
        snapshot: Snapshot,
        body: &mut Body,
        deployment: &Deployment,
        env: &mut Env,
    ) -> bool {
        let permit = deployment.restore.as_ref().map(|(_, permit)| *permit);
        self.begin(snapshot, permit, body, env)
    }

    /// What was put back of data in flight continues on its way.
    fn start(&mut self, body: &mut Body, env: &mut Env) -> Woken {
        let refilled = env.cluster.barriers.may_overtake();
        if refilled {
            body.outbox.resume(env);
        }
        refilled
    }

    fn takes(&self, message: &Message, body: &Body) -> bool {
        match message {
            Message::Trigger { .. } => matches!(body.role, Role::Source(_)),
            Message::AbortCheckpoint { .. } => true,
            Message::Complete { .. } => matches!(body.role, Role::Sink(_)),
            _ => false,
        }
    }

    fn message(
        &mut self,
        message: Message,
        body: &mut Body,
        env: &mut Env,
    ) -> Result<Woken, Failed> {
        match message {
            Message::Trigger { barrier, .. } => self.trigger(barrier, body, env),
            Message::AbortCheckpoint { checkpoint, .. } => {
                self.abort(checkpoint, body, env);
                return Ok(body.inputs().is_some());
            }
            Message::Complete { permit, .. } => {
                env.stepped(CheckpointStep::Notified, body.id, permit.checkpoint());
                if let Role::Sink(sink) = &mut body.role {
                    sink.commit(permit, env)?;
                }
                self.finish_if_settled(permit.checkpoint(), body, env);
            }
            // What the receiver said before its connection ended does not count: the generation
            // cannot continue.
            Message::PreCommitted { checkpoint, .. } if env.links.receiver.conn.is_some() => {
                if let Role::Sink(sink) = &mut body.role {
                    sink.pre_committed(checkpoint);
                }
                if let Some(open) = &mut self.open {
                    open.awaits_receiver = open.awaits_receiver.filter(|ends| *ends > checkpoint);
                }
                body.parts.pre_committed(checkpoint, env);
            }
            Message::Committed { checkpoint, .. } => {
                if let Role::Sink(sink) = &mut body.role {
                    sink.committed(checkpoint);
                }
                self.finish_if_settled(checkpoint, body, env);
            }
            // The receiver has cleaned up.
            Message::Recovered { .. } if matches!(body.stage, Stage::Recovering) => {
                body.become_ready(env.restored, env);
            }
            Message::PreCommitted { .. } | Message::Recovered { .. } | not_to!(barriers_task) => {}
        }
        Ok(false)
    }

    /// Barriers of a checkpoint have waited long enough.
    fn timer(&mut self, token: Token, body: &mut Body, env: &mut Env) -> Result<Woken, Failed> {
        let Token::Alignment(..) = token else { return Ok(false) };
        let Some((checkpoint, _)) = self.alarm.take() else { return Ok(false) };
        env.cx.probe(Probe::AlignmentTimedOut);
        let waiting = body.inputs().and_then(|inputs| inputs.lose_patience(checkpoint));
        if let Some(barrier) = waiting {
            self.overtake(barrier, body, env)?;
        } else {
            let overtaken = body.outbox.overtake_queued(checkpoint, env);
            if let Some(open) = &mut self.open {
                open.snapshot.in_flight.extend(overtaken);
            }
            self.moved(body, env);
        }
        Ok(true)
    }

    fn read(&mut self, body: &mut Body, env: &mut Env) {
        let reads_on = matches!(&body.role, Role::Source(source) if source.reads_batch());
        if let Some(barrier) = self.batch.take_if(|_| !reads_on) {
            self.cut_source(barrier, body, env);
        }
    }

    /// Takes the task's part of a checkpoint if that is due.
    fn before_work(&mut self, body: &mut Body, env: &mut Env) -> Result<(), Failed> {
        match body.inputs().and_then(|inputs| inputs.due()) {
            Some(barrier) => self.overtake(barrier, body, env),
            None => Ok(()),
        }
    }

    /// If every channel has delivered the barrier: takes the task's part.
    fn barrier(
        &mut self,
        barrier: Barrier,
        from: TaskId,
        body: &mut Body,
        env: &mut Env,
    ) -> Result<(), Failed> {
        let inputs = body.inputs().expect("only bolts and sinks execute batches");
        if inputs.barrier(from, barrier.checkpoint, env).is_none() {
            return Ok(());
        }
        let (task, generation, checkpoint) = (body.id, env.generation, barrier.checkpoint);
        env.cx.observe(Observation::Cut { task, generation, checkpoint });
        let now = env.cx.now();
        let pace = body.inputs().map_or(Pace::Waits, |inputs| inputs.pace(now));
        let barrier = Barrier { pace, ..barrier };
        body.outbox.barrier(barrier, env);
        let cut = self.part(barrier, body, env)?;
        body.inputs().expect("sources are triggered").settle(checkpoint);
        self.finish(cut, body, env);
        Ok(())
    }

    /// Looks whether the open part is whole: every barrier has arrived, and its own have left.
    fn moved(&mut self, body: &mut Body, env: &mut Env) {
        self.complete_part(body, env);
        self.set_alarm(body, env);
    }

    /// A checkpoint is given up: unblocks what waits for it.
    fn abort(&mut self, checkpoint: CheckpointId, body: &mut Body, env: &mut Env) {
        body.forget(checkpoint, env);
        self.batch.take_if(|batch| batch.checkpoint == checkpoint);
        if self.open.take_if(|open| open.barrier.checkpoint == checkpoint).is_some() {
            env.reserve(Site::InFlight, body.id, 0);
        }
        if let Some((_, timer)) = self.alarm.take_if(|(of, _)| *of == checkpoint) {
            env.cx.cancel_timer(timer);
        }
        match &mut body.role {
            Role::Source(source) => source.abort(checkpoint),
            Role::Sink(sink) => sink.abandoned(checkpoint, env),
            Role::Bolt(_) => {}
        }
        if let Some(inputs) = body.inputs() {
            inputs.abort(checkpoint);
        }
    }
}

impl Snapshots {
    /// Begins with a snapshot. False if it does not fit.
    fn begin(
        &mut self,
        snapshot: Snapshot,
        permit: Option<CommitPermit>,
        body: &mut Body,
        env: &mut Env,
    ) -> bool {
        let id = body.id;
        match &mut body.role {
            Role::Source(source) => source.restore(&snapshot, permit.is_some(), env),
            Role::Bolt(bolt) => {
                let cluster = env.cluster;
                let component = cluster.topology.component_of(id);
                if !bolt.states.restore(&snapshot, component, env) {
                    return false;
                }
                let from = self.origin.as_deref().map(|completed| (completed, &snapshot));
                bolt.states.begin(id, from, env);
                if hold_state(id, bolt.states.memory(&snapshot), env).is_err() {
                    let me = env.cx.me();
                    env.broken(me, Some(id));
                    env.cx.exit();
                    return true;
                }
            }
            Role::Sink(_) => {}
        }
        if !refill(&snapshot, body, env) {
            return false;
        }
        if let Role::Sink(sink) = &mut body.role {
            body.stage = Stage::Recovering;
            sink.recover(&snapshot, permit, env);
            return true;
        }
        body.become_ready(permit.map(CommitPermit::checkpoint), env);
        true
    }

    /// A checkpoint starts at this source.
    fn trigger(&mut self, barrier: Barrier, body: &mut Body, env: &mut Env) {
        let Role::Source(source) = &mut body.role else { return };
        if !env.running || !source.may_cut(barrier.checkpoint) {
            return;
        }
        let in_batches = env.cluster.recovery.batches().is_some();
        if in_batches && source.begin_batch(barrier.base, env.cx.now()) {
            // One that is still being read ends here, unless it must have the same records again.
            let may_end = !env.cluster.recovery.repeats_batches();
            if let Some(before) = self.batch.replace(barrier).filter(|_| may_end) {
                self.cut_source(before, body, env);
            }
            body.poll(env);
        } else {
            self.cut_source(barrier, body, env);
        }
    }

    /// Takes a source's part of a checkpoint.
    fn cut_source(&mut self, barrier: Barrier, body: &mut Body, env: &mut Env) {
        let Role::Source(source) = &mut body.role else { return };
        let pace = Pace::of(env.cluster.barriers, barrier.kind);
        let barrier = Barrier { pace, ..barrier };
        let mut snapshot = source.cut(barrier, env);
        match pace {
            Pace::Overtakes => snapshot.in_flight = body.outbox.overtake(barrier, env),
            Pace::Waits | Pace::Lasts(_) => body.outbox.barrier(barrier, env),
        }
        let cut = Cut { barrier, snapshot, awaits_receiver: None, collects: false };
        self.finish(cut, body, env);
    }

    /// What a bolt or a sink has of its own for a checkpoint. Fails if it is refused the memory for
    /// its state.
    fn part(&mut self, barrier: Barrier, body: &mut Body, env: &mut Env) -> Result<Cut, Failed> {
        let (task, checkpoint) = (body.id, barrier.checkpoint);
        self.ending = barrier.kind.stops().then_some(checkpoint);
        let mut snapshot = Snapshot::default();
        let mut awaits_receiver = None;
        match &mut body.role {
            Role::Bolt(bolt) => {
                bolt.ended |= barrier.kind.stops();
                bolt.states.cut(task, checkpoint, &mut snapshot, env);
                bolt.states.reduce(&barrier, &body.parts, &mut snapshot, env);
                hold_state(task, bolt.states.memory(&snapshot), env)?;
            }
            Role::Sink(sink) => awaits_receiver = sink.cut(&barrier, &mut snapshot, env),
            Role::Source(_) => {}
        }
        Ok(Cut { barrier, snapshot, awaits_receiver, collects: false })
    }

    /// Takes the task's part of a checkpoint whose barriers overtake data: theirs here, and its
    /// own.
    fn overtake(&mut self, barrier: Barrier, body: &mut Body, env: &mut Env) -> Result<(), Failed> {
        let (task, generation, checkpoint) = (body.id, env.generation, barrier.checkpoint);
        env.cx.observe(Observation::Cut { task, generation, checkpoint });
        let sent = body.outbox.overtake(barrier, env);
        let mut cut = self.part(barrier, body, env)?;
        let arrived = body.inputs().map_or_else(Vec::new, |inputs| inputs.overtake(env));
        cut.collects = body.inputs().is_some();
        cut.snapshot.in_flight = sent;
        cut.snapshot.in_flight.extend(arrived);
        if holds_in_flight(&cut, body, env) {
            self.finish(cut, body, env);
        }
        Ok(())
    }

    /// A part goes to the store, at once or when it is whole.
    fn finish(&mut self, cut: Cut, body: &mut Body, env: &mut Env) {
        if env.cluster.barriers.may_overtake() {
            self.open = Some(cut);
            self.moved(body, env);
        } else {
            body.save(cut.barrier, cut.snapshot, cut.awaits_receiver, env);
        }
    }

    fn complete_part(&mut self, body: &mut Body, env: &mut Env) {
        let Some(&Cut { barrier, collects, .. }) = self.open.as_ref() else { return };
        let checkpoint = barrier.checkpoint;
        if body.outbox.holds(checkpoint) {
            return;
        }
        let late = match body.inputs().filter(|_| collects).map(|of| of.collected(checkpoint)) {
            None => Vec::new(),
            Some(Collected::All(late)) => late,
            Some(Collected::Waiting) => return,
            Some(Collected::GivenUp) => {
                self.open = None;
                env.reserve(Site::InFlight, body.id, 0);
                return;
            }
        };
        let Some(mut cut) = self.open.take() else { return };
        cut.snapshot.in_flight.extend(late);
        if !holds_in_flight(&cut, body, env) {
            return;
        }
        observe(body.id, checkpoint, &cut.snapshot.in_flight, env);
        body.save(barrier, cut.snapshot, cut.awaits_receiver, env);
        env.reserve(Site::InFlight, body.id, 0);
    }

    /// Sees to it that barriers do not wait longer than they may.
    fn set_alarm(&mut self, body: &mut Body, env: &mut Env) {
        let Barriers::Unaligned { timeout } = env.cluster.barriers else { return };
        let aligning = body.inputs().and_then(|inputs| inputs.patience(timeout));
        let due = aligning.or_else(|| {
            let checkpoint = self.open.as_ref()?.barrier.checkpoint;
            Some((checkpoint, body.outbox.patience(checkpoint, timeout)?))
        });
        if self.alarm.map(|(of, _)| of) == due.map(|(of, _)| of) {
            return;
        }
        if let Some((_, timer)) = self.alarm.take() {
            env.cx.cancel_timer(timer);
        }
        if let Some((checkpoint, at)) = due {
            let after = at.since(env.cx.now());
            let token = timer_tokens::alignment(body.id, env.generation);
            self.alarm = Some((checkpoint, env.cx.set_timer(env.lane(body.id), after, token)));
        }
    }

    /// What a checkpoint covers is visible, or is being committed: if the job ends with it, says so
    /// when nothing is left to commit.
    fn finish_if_settled(&self, up_to: CheckpointId, body: &Body, env: &mut Env) {
        let Some(checkpoint) = self.ending.filter(|ending| *ending <= up_to) else { return };
        if let Role::Sink(sink) = &body.role
            && sink.is_settled()
        {
            let (generation, task) = (env.generation, body.id);
            env.tell_coordinator(Message::Finished { checkpoint, generation, task });
        }
    }
}

/// A task that is refused the memory for its state has failed.
fn hold_state(task: TaskId, bytes: u64, env: &mut Env) -> Result<(), Failed> {
    if env.reserve(Site::TaskState, task, bytes) {
        return Ok(());
    }
    env.cx.observe(Observation::TaskFailed { task, generation: env.generation });
    Err(Failed)
}

/// Puts back what was in flight in the restored checkpoint. False if that is of other channels.
fn refill(snapshot: &Snapshot, body: &mut Body, env: &mut Env) -> bool {
    let id = body.id;
    for flying in snapshot.in_flight.iter().cloned() {
        let known = match body.inputs().filter(|_| flying.to == id) {
            Some(inputs) => inputs.refill(flying, env),
            None => body.outbox.refill(flying, env),
        };
        if !known {
            return false;
        }
        env.cx.probe(Probe::InFlightRestored);
    }
    true
}

/// Asks for the memory of the data in flight of a part; declines the checkpoint if it is refused.
fn holds_in_flight(cut: &Cut, body: &mut Body, env: &mut Env) -> bool {
    let bytes = cut.snapshot.in_flight.iter().map(|piece| piece.batch.size()).sum();
    let granted = env.reserve(Site::InFlight, body.id, bytes);
    if !granted {
        let checkpoint = cut.barrier.checkpoint;
        env.reserve(Site::InFlight, body.id, 0);
        body.parts.decline(checkpoint, AbortReason::Declined, env);
        if let Some(inputs) = body.inputs() {
            inputs.abort(checkpoint);
        }
    }
    granted
}

/// Reports what a part holds of each channel.
fn observe(task: TaskId, checkpoint: CheckpointId, pieces: &[InFlight], env: &mut Env) {
    let mut channels: Vec<(TaskId, TaskId, TupleNames, u64)> = Vec::new();
    for InFlight { from, to, batch } in pieces {
        let known = channels.iter().position(|(a, b, ..)| (a, b) == (from, to));
        let at = known.unwrap_or_else(|| {
            channels.push((*from, *to, TupleNames::default(), 0));
            channels.len() - 1
        });
        batch.iter().for_each(|(head, _)| channels[at].2.add(head.root, head.child));
        channels[at].3 += batch.size();
    }
    let generation = env.generation;
    for (from, to, names, bytes) in channels {
        let (tuples, print) = (names.tuples(), names.print());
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
