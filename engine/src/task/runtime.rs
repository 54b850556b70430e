//! A task at work: its component, its channels, and the files that it writes and reads.

use alloc::boxed::Box;

use stormglass_sim::payload::Payload;

use super::bolt::BoltTask;
use super::inputs::Inputs;
use super::links::Env;
use super::outbox::Outbox;
use super::restore::Reading;
use super::sink::Sink;
use super::snapshot_upload::Parts;
use super::source::Source;
use super::states::States;
use super::states::remote::Remote;
use crate::api::topology::ComponentKind;
use crate::api::value::Value;
use crate::message::Message;
use crate::model::checkpoint::Barrier;
use crate::model::files::{FileId, Flaw};
use crate::model::ids::{CheckpointId, TaskId};
use crate::names::Probe;
use crate::observation::acking::Acking;
use crate::observation::{AbortReason, Observation};
use crate::recovery::changelog::Progress;
use crate::state::Key;
use crate::state::snapshot::Snapshot;

/// What a recovery mechanism works with of a task.
#[derive(Clone, Debug)]
pub(crate) struct Body {
    pub(crate) id: TaskId,
    pub(crate) role: Role,
    pub(crate) outbox: Outbox,
    pub(crate) parts: Parts,
    pub(crate) stage: Stage,
    /// It has what it had in an older generation.
    continues: bool,
    /// How far it has come, if it keeps a changelog.
    pub(crate) progress: Option<Progress>,
}

/// What a task does.
#[derive(Clone, Debug)]
pub(crate) enum Role {
    Source(Box<Source>),
    Bolt(Box<BoltTask>),
    Sink(Box<Sink>),
}

/// Progress of a task's restore.
#[derive(Clone, Debug)]
pub(crate) enum Stage {
    /// Its files are being read.
    Reading(Reading),
    /// A service is asked for what only it knows.
    Recovering,
    /// It has its state.
    Ready,
}

impl Body {
    /// A task without state.
    pub(crate) fn new(id: TaskId, env: &mut Env) -> Self {
        let cluster = env.cluster;
        let topology = &cluster.topology;
        let component = topology.component_of(id);
        let role = match &component.kind {
            ComponentKind::Spout(spout) => {
                Role::Source(Box::new(Source::new(id, spout.clone(), component)))
            }
            ComponentKind::Bolt(bolt) => {
                let mut bolt = bolt.clone();
                bolt.prepare(id);
                let inputs = Inputs::new(topology, component, id);
                let states = States::new(cluster, component, id);
                Role::Bolt(Box::new(BoltTask {
                    bolt,
                    inputs,
                    states,
                    key: Key::new(),
                    armed: None,
                    rung: 0,
                    ended: false,
                    found: alloc::vec::Vec::new(),
                    reads: (!component.reads.is_empty()).then(Box::default),
                }))
            }
            ComponentKind::Sink(delivery) => {
                let inputs = Inputs::new(topology, component, id);
                Role::Sink(Box::new(Sink::new(id, inputs, *delivery, cluster)))
            }
        };
        let outbox = Outbox::new(component, id, env);
        let (parts, stage) = (Parts::new(id), Stage::Recovering);
        Body { id, role, outbox, parts, stage, continues: false, progress: None }
    }

    /// Continues with the state that it had in an older generation. What was on its way is lost.
    pub(crate) fn continue_from(&mut self, before: Body, env: &mut Env) {
        match (&mut self.role, before.role) {
            (Role::Source(source), Role::Source(before)) => source.continue_from(*before, env),
            (Role::Bolt(bolt), Role::Bolt(before)) => {
                (bolt.bolt, bolt.states) = (before.bolt, before.states);
            }
            _ => {}
        }
        (self.continues, self.progress) = (true, before.progress);
    }

    /// The row of a key, empty if it has none; none if this task has no keyed state yet, or not of
    /// this key.
    pub(crate) fn row(&self, hash: i32, key: &[Value]) -> Option<&[Value]> {
        match &self.role {
            Role::Bolt(bolt) if self.is_ready() && !bolt.lacks(hash, key) => {
                bolt.states.keyed.as_ref()?.peek(hash, key)
            }
            _ => None,
        }
    }

    pub(crate) fn is_ready(&self) -> bool {
        matches!(self.stage, Stage::Ready)
    }

    /// It has the state of a checkpoint, or starts with none.
    pub(crate) fn become_ready(&mut self, checkpoint: Option<CheckpointId>, env: &mut Env) {
        self.stage = Stage::Ready;
        let (task, generation, attempt) = (self.id, env.generation, env.attempt);
        if core::mem::take(&mut self.continues) {
            env.cx.observe(Observation::Acking(Acking::Continued { task, generation }));
        }
        env.cx.observe(Observation::Restored { task, generation, attempt, checkpoint });
    }

    pub(crate) fn inputs(&mut self) -> Option<&mut Inputs> {
        match &mut self.role {
            Role::Source(_) => None,
            Role::Bolt(bolt) => Some(&mut bolt.inputs),
            Role::Sink(sink) => Some(&mut sink.inputs),
        }
    }

    /// Whether what it makes of its inputs has nowhere to go.
    pub(crate) fn is_stalled(&self, env: &mut Env) -> bool {
        match &self.role {
            Role::Sink(sink) => sink.is_full(env),
            Role::Source(_) | Role::Bolt(_) => self.outbox.is_stalled(),
        }
    }

    /// Whether it is a source that reads no more, because the job was to end.
    pub(crate) fn has_stopped(&self) -> bool {
        matches!(&self.role, Role::Source(source) if source.has_stopped())
    }

    /// Whether it is a source that has room for records and waits for none.
    pub(crate) fn may_poll(&self) -> bool {
        matches!(&self.role, Role::Source(source) if source.is_idle() && !self.outbox.is_stalled())
    }

    /// Asks for records if there is room, and it knows which it needs.
    pub(crate) fn poll(&mut self, env: &mut Env) {
        let is_ready = self.is_ready();
        if let Role::Source(source) = &mut self.role
            && is_ready
        {
            source.poll(self.outbox.is_stalled(), env);
        }
    }

    /// What it reads from the stores now.
    fn reading(&mut self) -> Option<&mut Reading> {
        match (&mut self.stage, &mut self.role) {
            (Stage::Reading(reading), _) => Some(reading),
            (_, Role::Source(source)) => source.reading(),
            (_, Role::Bolt(bolt)) => bolt.states.remote()?.0.merges.reading(),
            _ => None,
        }
    }

    /// Sends the task's part of a checkpoint to the stores. If it has to be whole and is not, the
    /// rest is read first.
    pub(crate) fn save(
        &mut self,
        barrier: Barrier,
        snapshot: Snapshot,
        awaits_receiver: Option<CheckpointId>,
        env: &mut Env,
    ) {
        if let Role::Bolt(bolt) = &mut self.role
            && let Some((remote, _)) = bolt.states.remote()
            && snapshot.increment.as_ref().is_some_and(|of| of.merges)
        {
            return remote.merges.add(barrier, snapshot, env);
        }
        self.parts.upload(barrier, &snapshot, awaits_receiver, env);
    }

    /// A file came of which a part of a checkpoint is made, or the answer that there is none.
    pub(crate) fn merge(
        &mut self,
        id: FileId,
        packets: (u32, u32),
        data: Result<Payload, Flaw>,
        env: &mut Env,
    ) {
        let Role::Bolt(bolt) = &mut self.role else { return };
        let merged =
            bolt.states.remote().and_then(|(remote, _)| remote.merges.read(id, packets, data, env));
        match merged {
            Some((barrier, Some(whole))) => {
                env.cx.probe(Probe::FilesMerged);
                self.parts.upload(barrier, &whole, None, env);
            }
            Some((barrier, None)) => self.parts.decline(barrier.checkpoint, AbortReason::Io, env),
            None => {}
        }
    }

    /// A checkpoint is given up.
    pub(crate) fn forget(&mut self, checkpoint: CheckpointId, env: &mut Env) {
        if let Role::Bolt(bolt) = &mut self.role
            && let Some((remote, _)) = bolt.states.remote()
        {
            remote.merges.forget(checkpoint, env);
        }
        self.parts.forget(checkpoint, env);
    }

    /// A store can be reached: what waits for one is asked of it.
    pub(crate) fn store_opened(&mut self, env: &mut Env) {
        if let Some(reading) = self.reading() {
            reading.ask(env);
        }
        self.look_ahead(env);
    }

    /// A store cannot be reached any more.
    pub(crate) fn store_lost(&mut self, store: u16, env: &mut Env) {
        if let Role::Bolt(bolt) = &mut self.role
            && let Some((remote, _)) = bolt.states.remote()
        {
            remote.store_lost(store, env);
        }
        if let Some(reading) = self.reading()
            && reading.store_lost(store, env)
            && let Some(checkpoint) = env.restored
        {
            let (generation, task) = (env.generation, self.id);
            env.tell_coordinator(Message::Unreadable { checkpoint, generation, task });
        }
    }

    /// Whether a store is sending what it restores.
    pub(crate) fn is_reading(&self) -> bool {
        matches!(&self.stage, Stage::Reading(reading) if reading.is_answered())
    }

    /// Whether what it must restore is known to be gone.
    pub(crate) fn is_lost(&self) -> bool {
        match (&self.stage, &self.role) {
            (Stage::Reading(reading), _) => reading.is_lost(),
            (_, Role::Bolt(bolt)) => bolt.states.known().is_some_and(Remote::is_lost),
            _ => false,
        }
    }
}
