//! The inputs of a task whose keyed state is remote, or that reads state of other components: it
//! looks ahead, and executes a batch when the rows that it needs are here.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::bolt::BoltTask;
use super::links::Env;
use super::runtime::{Body, Role};
use super::snapshot_upload::Parts;
use crate::api::topology::{Component, Grouping, Topology};
use crate::api::value::Value;
use crate::grouping::java;
use crate::message::Data;
use crate::message::lookup::Looked;
use crate::model::ids::{KeyGroup, TaskId};
use crate::names::Probe;
use crate::planted::PlantedBug;
use crate::state::rows::KeyName;

/// The keys of a batch's tuples.
pub(crate) fn names_of(data: &Data, component: &Component, topology: &Topology) -> Vec<KeyName> {
    let emitter = topology.component_of(data.from);
    let keyed = data.batch.iter().filter_map(|(head, values)| {
        let input = component.input(emitter.id, head.stream)?;
        let timed = emitter.timing.stream == Some(head.stream);
        let Grouping::Fields(fields) = &component.inputs[input].grouping else { return None };
        let key = fields.iter().map(|at| values[usize::from(*at)].clone()).collect();
        (!timed).then(|| (KeyGroup(topology.groups().of(head.hash)), key))
    });
    keyed.collect()
}

impl BoltTask {
    fn look_ahead(&mut self, task: TaskId, parts: &Parts, env: &mut Env) {
        self.fetch_ahead(task, parts, env);
        self.read_ahead(task, env);
    }

    /// Asks the stores for what batches need of this task's state.
    fn fetch_ahead(&mut self, task: TaskId, parts: &Parts, env: &mut Env) {
        let Some((remote, _)) = self.states.remote() else { return };
        let topology = &env.cluster.topology;
        let component = topology.component_of(task);
        for (number, data) in self.inputs.waiting_from(remote.next()) {
            remote.expect(number, names_of(data, component, topology));
            if !remote.is_ready(number) {
                env.cx.probe(Probe::RowsAwaited);
            }
        }
        remote.ask(parts, env);
    }

    /// Asks other tasks for what the next batch needs of their state.
    fn read_ahead(&mut self, task: TaskId, env: &mut Env) {
        let BoltTask { reads: Some(reads), inputs, states, .. } = self else { return };
        let has_rows = |number| states.known().is_none_or(|remote| remote.is_ready(number));
        let may_be_next = |number| inputs.ready_at(|of| of == number, false).is_some();
        if reads.next().is_some_and(may_be_next) {
            return;
        }
        let cluster = env.cluster;
        let component = cluster.topology.component_of(task);
        if let Some(batch) = inputs.ready_at(has_rows, false).and_then(|at| inputs.waiting_at(at)) {
            reads.expect(batch, (task, component), env);
        }
    }

    /// Whether everything is here that a batch needs.
    fn is_ready(&self, number: u64) -> bool {
        self.states.known().is_none_or(|remote| remote.is_ready(number))
            && self.reads.as_ref().is_none_or(|reads| reads.is_ready(number))
    }

    fn looks_ahead(&self) -> bool {
        self.states.known().is_some() || self.reads.is_some()
    }

    /// Whether tuples have arrived that are not executed, and wait for no row.
    pub(crate) fn has_tuples(&self) -> bool {
        let is_ready = || self.inputs.ready_at(|number| self.is_ready(number), false).is_some();
        self.inputs.has_tuples() && (!self.looks_ahead() || is_ready())
    }

    /// Stores that could not answer are asked again.
    pub(crate) fn ask_again(&mut self, env: &mut Env) {
        if let Some((remote, _)) = self.states.remote() {
            remote.ask_again(env);
        }
    }

    /// Whether the row of a key lies in the stores alone.
    pub(crate) fn lacks(&self, hash: i32, key: &[Value]) -> bool {
        let (Some(remote), Some(state)) = (self.states.known(), &self.states.keyed) else {
            return false;
        };
        remote.lacks(&(state.group_of(hash), key.to_vec()))
    }
}

impl Body {
    /// Whether it has to look at a batch before it can execute it.
    pub(crate) fn looks_ahead(&self) -> bool {
        matches!(&self.role, Role::Bolt(bolt) if bolt.looks_ahead())
    }

    /// Owners of other components' state that have not answered are asked again.
    pub(crate) fn read_again(&mut self, env: &mut Env) {
        if let Role::Bolt(bolt) = &mut self.role
            && let Some(reads) = &mut bolt.reads
        {
            reads.ask(self.id, env);
        }
    }

    /// Asks for the rows that batches need which have come.
    pub(crate) fn look_ahead(&mut self, env: &mut Env) {
        if let Role::Bolt(bolt) = &mut self.role {
            bolt.look_ahead(self.id, &self.parts, env);
        }
    }

    /// Asks for the row of a key that lies in the stores alone.
    pub(crate) fn fetch(&mut self, key: &[Value], env: &mut Env) {
        let hash = java::deep_hash_code(key.iter());
        if let Role::Bolt(bolt) = &mut self.role
            && bolt.lacks(hash, key)
            && let Some((remote, state)) = bolt.states.remote()
        {
            remote.want(&(state.group_of(hash), key.to_vec()));
            remote.ask(&self.parts, env);
        }
    }

    /// A store has answered a question for a row. False if that is gone.
    pub(crate) fn looked(&mut self, looked: &Looked, env: &mut Env) -> bool {
        let Role::Bolt(bolt) = &mut self.role else { return true };
        let Some((remote, state)) = bolt.states.remote() else { return true };
        remote.looked(looked, &self.parts, Arc::make_mut(state), env);
        !remote.has_lost()
    }

    /// The place of the next batch to execute, if its task looks ahead.
    fn ready_at(&mut self, env: &mut Env) -> Option<usize> {
        let Role::Bolt(bolt) = &self.role else { return None };
        let ready = |overtakes| bolt.inputs.ready_at(|number| bolt.is_ready(number), overtakes);
        ready(false)
            .or_else(|| ready(true).filter(|_| env.cx.bug(PlantedBug::WaitingBatchOvertaken)))
    }

    /// Whether there is a batch to execute.
    pub(crate) fn has_next(&mut self, env: &mut Env) -> bool {
        match self.looks_ahead() {
            true => self.ready_at(env).is_some(),
            false => self.inputs().is_some_and(|inputs| inputs.has_next()),
        }
    }

    /// The next batch to execute.
    pub(crate) fn next(&mut self, env: &mut Env) -> Option<Arc<Data>> {
        if !self.looks_ahead() {
            return self.inputs()?.next(env);
        }
        self.look_ahead(env);
        let at = self.ready_at(env)?;
        let Role::Bolt(bolt) = &mut self.role else { return None };
        let (number, data) = bolt.inputs.take(at, env)?;
        if let Some((remote, _)) = bolt.states.remote() {
            remote.begun(number);
        }
        Some(data)
    }
}
