//! Prefetching for a task that has remote keyed state, reads the state of other components, or
//! makes look-ups. The task inspects queued batches, requests their rows, and executes a batch once
//! its rows have arrived.
//!
//! A *row* is the keyed state of one key. A batch is identified by its sequence number in the input
//! queue.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::grouping::java;
use stormglass_api::ids::{KeyGroup, TaskId};
use stormglass_api::state_table::rows::GroupedKey;
use stormglass_api::topology::{Component, Grouping, Topology};
use stormglass_api::value::Value;
use stormglass_cluster::message::Data;
use stormglass_cluster::message::lookup::LookupResponse;
use stormglass_cluster::probes::Probe;
use stormglass_sim::node::NodeId;

use crate::task::bolt::BoltTask;
use crate::task::bugs;
use crate::task::links::Env;
use crate::task::runtime::{Role, TaskRuntime};
use crate::task::snapshot_upload::SnapshotUploads;

/// Returns the key and key group of each fields-grouped tuple in a batch.
pub(crate) fn batch_keys(
    data: &Data,
    component: &Component,
    topology: &Topology,
) -> Vec<GroupedKey> {
    let emitter = topology.component_of(data.from);
    let keyed = data.batch.iter().filter_map(|(head, values)| {
        let input = component.input(emitter.id, head.stream)?;
        let is_time_stream = emitter.timing.stream == Some(head.stream);
        let Grouping::Fields(fields) = &component.inputs[input].grouping else { return None };
        let key = fields.iter().map(|at| values[usize::from(*at)].clone()).collect();
        (!is_time_stream).then(|| (KeyGroup(topology.groups().group_of(head.hash)), key))
    });
    keyed.collect()
}

impl BoltTask {
    fn prefetch(&mut self, task: TaskId, uploads: &SnapshotUploads, env: &mut Env) {
        self.prefetch_own_rows(task, uploads, env);
        self.prefetch_foreign_rows(task, env);
        if let Some(lookups) = &mut self.lookups {
            lookups.request(&mut *self.bolt, &self.inputs, env);
        }
    }

    /// Requests from the stores the rows of this task's state that queued batches need.
    fn prefetch_own_rows(&mut self, task: TaskId, uploads: &SnapshotUploads, env: &mut Env) {
        let Some((remote, _)) = self.states.remote_mut() else { return };
        let topology = &env.cluster.topology;
        let component = topology.component_of(task);
        for (number, data) in self.inputs.queued_from(remote.next_batch()) {
            remote.register_batch(number, batch_keys(data, component, topology));
            if !remote.is_ready(number) {
                env.cx.probe(Probe::RowsAwaited);
            }
        }
        remote.send_lookups(uploads, env);
    }

    /// Requests from other tasks the rows of their state that the next batch reads.
    fn prefetch_foreign_rows(&mut self, task: TaskId, env: &mut Env) {
        let BoltTask { reads: Some(reads), inputs, states, .. } = self else { return };
        let has_rows = |number| states.remote_ref().is_none_or(|remote| remote.is_ready(number));
        let may_be_next = |number| inputs.find_ready(|other| other == number, false).is_some();
        if reads.current_batch().is_some_and(may_be_next) {
            return;
        }
        let component = env.component(task);
        if let Some((number, data)) =
            inputs.find_ready(has_rows, false).and_then(|at| inputs.queued_at(at))
        {
            reads.begin_batch(number, data, task, component, env);
        }
    }

    /// Whether all rows that a batch needs have arrived.
    fn is_ready(&self, number: u64) -> bool {
        self.states.remote_ref().is_none_or(|remote| remote.is_ready(number))
            && self.reads.as_ref().is_none_or(|reads| reads.is_ready(number))
            && self.lookups.as_ref().is_none_or(|lookups| lookups.is_ready(number))
    }

    fn needs_prefetch(&self) -> bool {
        self.states.remote_ref().is_some() || self.reads.is_some() || self.lookups.is_some()
    }

    /// Whether tuples are queued that are not waiting for rows.
    pub(crate) fn has_tuples(&self) -> bool {
        self.inputs.has_tuples() && (!self.needs_prefetch() || self.has_ready_batch())
    }

    /// Whether a queued batch waits neither for rows nor for barriers.
    pub(crate) fn has_ready_batch(&self) -> bool {
        self.inputs.has_next()
            && self.inputs.find_ready(|number| self.is_ready(number), false).is_some()
    }

    /// Whether the row of a key must be fetched from the stores.
    pub(crate) fn needs_fetch(&self, hash: i32, key: &[Value]) -> bool {
        let (Some(remote), Some(state)) = (self.states.remote_ref(), &self.states.keyed) else {
            return false;
        };
        remote.needs_fetch(&(state.group_of(hash), key.to_vec()))
    }
}

impl TaskRuntime {
    /// Whether the task must request rows before it can execute a batch.
    pub(crate) fn needs_prefetch(&self) -> bool {
        matches!(&self.role, Role::Bolt(bolt) if bolt.needs_prefetch())
    }

    /// Requests the rows that queued batches need.
    pub(crate) fn prefetch(&mut self, env: &mut Env) {
        if let Role::Bolt(bolt) = &mut self.role {
            bolt.prefetch(self.id, &self.uploads, env);
        }
    }

    /// Requests the row of a key for a query of `client`, if it must be fetched from the stores.
    pub(crate) fn fetch_row(&mut self, key: &[Value], client: NodeId, env: &mut Env) {
        let hash = java::deep_hash_code(key.iter());
        if let Role::Bolt(bolt) = &mut self.role
            && bolt.needs_fetch(hash, key)
            && let Some((remote, state)) = bolt.states.remote_mut()
        {
            remote.reserve((state.group_of(hash), key.to_vec()), client, env.cx.now());
            remote.send_lookups(&self.uploads, env);
        }
    }

    /// Stops keeping a row in memory for `client`, which has read it.
    pub(crate) fn release_row(&mut self, hash: i32, key: &[Value], client: NodeId) {
        if let Role::Bolt(bolt) = &mut self.role
            && let Some((remote, state)) = bolt.states.remote_mut()
        {
            remote.release(&(state.group_of(hash), key.to_vec()), client);
        }
    }

    /// Handles a store's reply to a row lookup. Returns false if state is known to be lost.
    pub(crate) fn on_state_reply(&mut self, reply: &LookupResponse, env: &mut Env) -> bool {
        let Role::Bolt(bolt) = &mut self.role else { return true };
        let Some((remote, state)) = bolt.states.remote_mut() else { return true };
        remote.on_state_reply(reply, &self.uploads, Arc::make_mut(state), env);
        !remote.lookups.is_lost()
    }

    /// Returns the queue index of the next executable batch of a task that prefetches.
    fn next_ready_index(&mut self, env: &mut Env) -> Option<usize> {
        let Role::Bolt(bolt) = &self.role else { return None };
        // Only a planted bug lets a batch overtake a waiting one of its channel.
        let ready = |overtakes| bolt.inputs.find_ready(|number| bolt.is_ready(number), overtakes);
        ready(false).or_else(|| ready(true).filter(|_| env.cx.bug(bugs::WAITING_BATCH_OVERTAKEN)))
    }

    pub(crate) fn has_next_batch(&mut self, env: &mut Env) -> bool {
        match self.needs_prefetch() {
            true => self.next_ready_index(env).is_some(),
            false => self.inputs().is_some_and(|inputs| inputs.has_next()),
        }
    }

    /// Dequeues the next executable batch.
    pub(crate) fn next_batch(&mut self, env: &mut Env) -> Option<Arc<Data>> {
        if !self.needs_prefetch() {
            return self.inputs()?.next(env);
        }
        self.prefetch(env);
        let at = self.next_ready_index(env)?;
        let Role::Bolt(bolt) = &mut self.role else { return None };
        let (number, data) = bolt.inputs.take(at, env)?;
        if let Some((remote, _)) = bolt.states.remote_mut() {
            remote.unpin_batch(number);
        }
        if let Some(lookups) = &mut bolt.lookups {
            lookups.begin_batch(number);
        }
        Some(data)
    }
}
