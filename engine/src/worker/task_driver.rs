//! A task: one parallel instance of a component, in one execution attempt.
//!
//! It takes its inputs batch by batch, each in an event of its own when it has waited: so it is
//! seen to work, and a crash finds it in between.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::payload::Payload;
use stormglass_sim::time::Span;

use crate::api::value::Value;
use crate::cluster::Recovery;
use crate::message::fetch::Records;
use crate::message::lookup::Looked;
use crate::message::table::LookUpAnswer;
use crate::message::{Data, Deployment, Message};
use crate::model::files::{FileId, Flaw};
use crate::model::ids::{Generation, TaskId};
use crate::names::Site;
use crate::observation::AbortReason;
use crate::planted::PlantedBug;
use crate::recovery::interface::{Participation, Woken};
use crate::recovery::participation;
use crate::state::snapshot::Snapshot;
use crate::task::links::{Env, Failed};
use crate::task::restore::Read;
use crate::task::runtime::{Body, Role, Stage};
use crate::task::state_prefetch::names_of;
use crate::task::timer_tokens;
use crate::task::timer_tokens::Token;

/// A task.
#[derive(Clone, Debug)]
pub(crate) struct Task {
    pub(crate) body: Body,
    recovery: Box<dyn Participation>,
    /// It has been told that there is work.
    awake: bool,
}

impl Task {
    /// A task of a new generation; it begins to restore at once. It may continue from what it was
    /// before.
    pub(crate) fn deploy(
        id: TaskId,
        before: Option<Body>,
        deployment: &Deployment,
        env: &mut Env,
    ) -> Self {
        let mut body = Body::new(id, env);
        if let Some(before) = before.filter(Body::is_ready) {
            body.continue_from(before, env);
        }
        let mut recovery = participation(env.cluster, &body);
        recovery.deploy(&mut body, deployment, env);
        Task { body, recovery, awake: false }
    }

    /// A packet of a file came, or the answer that there is none. False if it is unreadable.
    #[must_use]
    pub(crate) fn read(
        &mut self,
        id: FileId,
        packets: (u32, u32),
        data: Result<Payload, Flaw>,
        deployment: &Deployment,
        env: &mut Env,
    ) -> bool {
        let Stage::Reading(reading) = &mut self.body.stage else {
            if let Role::Bolt(_) = &self.body.role {
                self.body.merge(id, packets, data, env);
                return true;
            }
            if let Role::Source(source) = &mut self.body.role
                && source.file_read(id, packets, data, env)
            {
                self.body.poll(env);
            }
            return true;
        };
        match reading.take(id, packets, data, env) {
            Read::More => true,
            Read::Whole(files) => {
                let rest = reading.rest(&files, env);
                if !rest.is_zero() {
                    let lane = env.lane(self.body.id);
                    env.cx.spend(lane, rest);
                    env.cx.set_timer(lane, Span::ZERO, timer_tokens::RESTORED);
                    *env.restoring += 1;
                }
                let files: Option<Vec<_>> = files.iter().map(Snapshot::decode).collect();
                let snapshot = files.and_then(Snapshot::over);
                snapshot.is_some_and(|snapshot| {
                    self.recovery.restore(snapshot, &mut self.body, deployment, env)
                })
            }
            Read::Unreadable => false,
        }
    }

    /// A store has answered a question for a row. False if that is gone.
    #[must_use]
    pub(crate) fn looked(&mut self, looked: &Looked, env: &mut Env) -> bool {
        let found = self.body.looked(looked, env);
        self.wake(env);
        found
    }

    /// An owner of another component's state has answered.
    pub(crate) fn answered(
        &mut self,
        question: (u32, Generation),
        row: Option<Arc<[Value]>>,
        env: &mut Env,
    ) {
        let id = self.body.id;
        if let Role::Bolt(bolt) = &mut self.body.role
            && let Some(reads) = &mut bolt.reads
        {
            reads.answered(id, question, row, env);
            self.wake(env);
        }
    }

    /// Sources may run from now on, and every task takes data.
    pub(crate) fn start(&mut self, env: &mut Env) {
        if self.recovery.start(&mut self.body, env) {
            self.wake(env);
        }
        self.body.poll(env);
        if let Body { id, role: Role::Bolt(bolt), .. } = &mut self.body {
            bolt.arm(*id, false, env);
        }
    }

    /// Whether a message from the coordinator to all tasks concerns this one.
    pub(crate) fn takes(&self, message: &Message) -> bool {
        self.recovery.takes(message, &self.body)
    }

    /// A message or a timer of the recovery mechanism.
    pub(crate) fn recover(
        &mut self,
        event: Result<Message, Token>,
        env: &mut Env,
    ) -> Result<(), Failed> {
        let was_ready = self.body.is_ready();
        let woken: Woken = match event {
            Ok(message) => self.recovery.message(message, &mut self.body, env)?,
            Err(token) => self.recovery.timer(token, &mut self.body, env)?,
        };
        if !was_ready && self.body.is_ready() && env.running {
            // The others have not waited for its state.
            self.start(env);
        }
        if woken {
            self.wake(env);
            self.settle(env);
        }
        Ok(())
    }

    /// The poll timer fired.
    pub(crate) fn rested(&mut self, env: &mut Env) -> Result<(), Failed> {
        match &mut self.body.role {
            Role::Source(source) => source.rested(),
            Role::Bolt(bolt) => bolt.ask_again(env),
            Role::Sink(_) => {}
        }
        self.body.poll(env);
        Ok(())
    }

    /// The topology was activated or deactivated.
    pub(crate) fn activate(&mut self, active: bool, env: &mut Env) {
        if let Role::Source(source) = &mut self.body.role {
            source.activate(active);
            self.body.poll(env);
        }
    }

    /// The slowest source has come to this event time.
    pub(crate) fn align(&mut self, slowest: i64) {
        if let Role::Source(source) = &mut self.body.role {
            source.align(slowest);
        }
    }

    /// A timer in processing time may be due.
    pub(crate) fn ring(&mut self, env: &mut Env) -> Result<(), Failed> {
        let may_execute = env.running && self.may_execute(env);
        let Body { id, role: Role::Bolt(bolt), outbox, .. } = &mut self.body else { return Ok(()) };
        if bolt.ended {
            return Ok(());
        }
        bolt.armed = None;
        if may_execute {
            let cluster = env.cluster;
            bolt.ring(*id, cluster.topology.component_of(*id), outbox, env)?;
            bolt.states.executed(env);
        }
        bolt.arm(*id, !may_execute, env);
        self.settle(env);
        Ok(())
    }

    /// A bolt has looked a row up, and is given it as soon as there is room for what it emits.
    pub(crate) fn found(&mut self, row: Arc<LookUpAnswer>, env: &mut Env) -> Result<(), Failed> {
        if let Role::Bolt(bolt) = &mut self.body.role {
            bolt.found.push(row);
        }
        self.ring(env)
    }

    /// The broker is out of reach: the answer that is awaited will not come.
    pub(crate) fn broker_lost(&mut self, env: &mut Env) {
        let Role::Source(source) = &mut self.body.role else { return };
        if source.is_fetching() && !env.cx.bug(PlantedBug::FetchAwaitedForever) {
            source.forget_fetch();
        }
        if env.cluster.medium.is_queue() {
            source.lose_queue(env);
        }
    }

    /// The broker can be reached again.
    pub(crate) fn broker_back(&mut self, env: &mut Env) {
        self.recovery.broker_back(&mut self.body, env);
        self.body.poll(env);
    }

    /// Records came.
    pub(crate) fn records(&mut self, records: &Arc<Records>, env: &mut Env) -> Result<(), Failed> {
        if !self.recovery.admits(records, &mut self.body, env) {
            return Ok(());
        }
        let Body { id, role: Role::Source(source), outbox, .. } = &mut self.body else {
            return Ok(());
        };
        // A queue answers a fetch when it has a message, which may be long after a deactivation.
        let is_unwanted = source.is_inactive() && env.cluster.medium.is_queue();
        if is_unwanted || !env.reserve(Site::Fetch, *id, records.size()) {
            // As if they had never come.
            source.forget_fetch();
            if env.cluster.medium.is_queue() {
                source.give_back(records, env);
            }
            source.poll_again(outbox.is_stalled(), env);
            return Ok(());
        }
        outbox.refresh_loads(env);
        source.records(records, outbox, env)?;
        env.reserve(Site::Fetch, *id, 0);
        outbox.settle(env);
        source.poll_again(outbox.is_stalled(), env);
        self.recovery.read(&mut self.body, env);
        Ok(())
    }

    /// A batch arrived. Where barriers may overtake data the main thread notices it, and the task's
    /// own thread does the rest.
    pub(crate) fn data(&mut self, data: Arc<Data>, env: &mut Env) -> Result<(), Failed> {
        let looks_ahead = self.body.looks_ahead();
        let stalled =
            !env.cluster.barriers.may_overtake() && (looks_ahead || !self.may_execute(env));
        let Some(inputs) = self.body.inputs() else { return Ok(()) };
        if env.cluster.barriers.may_overtake() {
            inputs.keep(data, env);
            self.recovery.moved(&mut self.body, env);
            self.wake(env);
            return Ok(());
        }
        if let Some(data) = inputs.arrive(data, stalled, env) {
            self.execute(&data, env)?;
            if !self.is_left_asleep(&data, env) {
                self.wake(env);
            }
        } else if let Some(checkpoint) = inputs.crowded(env) {
            self.body.parts.decline(checkpoint, AbortReason::Declined, env);
            self.recovery.abort(checkpoint, &mut self.body, env);
            self.wake(env);
        } else if looks_ahead {
            self.wake(env);
        }
        self.settle(env);
        Ok(())
    }

    /// A planted bug: nobody tells the task of what has waited for the barrier that has just come.
    fn is_left_asleep(&mut self, data: &Data, env: &mut Env) -> bool {
        let has_next = data.barrier.is_some() && self.body.inputs().is_some_and(|of| of.has_next());
        has_next && env.cx.bug(PlantedBug::InputUnnoticed)
    }

    /// Whether it has its state, room for what it makes of more input, and input, as far as it can
    /// know. It may wait for barriers.
    pub(crate) fn is_free(&self, recovery: &Recovery) -> bool {
        let has_input = match &self.body.role {
            Role::Source(source) => source.may_read(recovery),
            Role::Bolt(bolt) => bolt.has_tuples(),
            Role::Sink(sink) => sink.inputs.has_tuples() && sink.has_room(),
        };
        let is_ready = self.body.is_ready();
        has_input && is_ready && self.recovery.may_execute() && !self.body.outbox.is_stalled()
    }

    /// Whether an input may be executed now.
    fn may_execute(&self, env: &mut Env) -> bool {
        self.recovery.may_execute() && !self.body.is_stalled(env)
    }

    /// Tells the task that there is work, unless it knows.
    fn wake(&mut self, env: &mut Env) {
        self.body.look_ahead(env);
        let stalled = !self.may_execute(env);
        if self.awake {
            return;
        }
        let is_due = self.body.inputs().is_some_and(|inputs| inputs.due().is_some());
        if is_due || !stalled && self.body.has_next(env) {
            self.awake = true;
            let (task, generation) = (self.body.id, env.generation);
            env.cx.post(env.lane(task), Message::Wake { task, generation });
        }
    }

    /// On its own thread: executes a batch.
    pub(crate) fn work(&mut self, env: &mut Env) -> Result<(), Failed> {
        self.awake = false;
        self.recovery.before_work(&mut self.body, env)?;
        let may_execute = self.may_execute(env);
        if may_execute && let Some(data) = self.body.next(env) {
            self.execute(&data, env)?;
            self.settle(env);
        }
        self.wake(env);
        Ok(())
    }

    /// The receiver has taken more of what this sink sent.
    pub(crate) fn taken(&mut self, tuples: u32, env: &mut Env) -> Result<(), Failed> {
        if let Role::Sink(sink) = &mut self.body.role {
            sink.taken(tuples);
            self.wake(env);
            self.settle(env);
        }
        Ok(())
    }

    /// The receiver can be reached again.
    pub(crate) fn receiver_back(&mut self, env: &mut Env) {
        if let Role::Sink(sink) = &mut self.body.role {
            sink.publish_again(env);
            self.wake(env);
            self.settle(env);
        }
    }

    /// Credit came for a channel that had run out.
    pub(crate) fn resume(&mut self, env: &mut Env) -> Result<(), Failed> {
        let resumed = self.body.outbox.resume(env);
        self.recovery.moved(&mut self.body, env);
        if resumed {
            self.wake(env);
            self.settle(env);
            if !self.body.may_poll() || !env.cx.bug(PlantedBug::SourceLeftThrottled) {
                self.body.poll(env);
            }
        }
        Ok(())
    }

    /// Executes a batch.
    fn execute(&mut self, data: &Arc<Data>, env: &mut Env) -> Result<(), Failed> {
        let Body { id, role, outbox, .. } = &mut self.body;
        if !data.batch.is_empty() {
            let cluster = env.cluster;
            let component = cluster.topology.component_of(*id);
            outbox.refresh_loads(env);
            env.work(*id, component.cpu, data.batch.len() as u64);
            match role {
                Role::Bolt(bolt) => {
                    bolt.states.read(|| names_of(data, component, &cluster.topology), env);
                    bolt.execute(*id, component, data, outbox, env)?;
                    bolt.states.executed(env);
                    if component.timing.processing {
                        bolt.arm(*id, false, env);
                    }
                }
                Role::Sink(sink) => sink.execute(data, env),
                Role::Source(_) => {}
            }
            self.recovery.executed(data, &mut self.body, env);
        }
        let inputs = self.body.inputs().expect("only bolts and sinks execute batches");
        inputs.executed(data, env);
        match data.barrier {
            Some(barrier) => self.recovery.barrier(barrier, data.from, &mut self.body, env),
            None => Ok(()),
        }
    }

    /// After a handler that may have emitted.
    fn settle(&mut self, env: &mut Env) {
        self.body.outbox.settle(env);
        self.recovery.settle(&mut self.body, env);
    }
}
