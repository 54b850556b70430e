//! Verifies `fencing`:
//!
//! * Generations increase.
//! * The broker, enough stores and (if there is a sink) the sink system know of a generation before
//!   any of its tasks starts with restored state. So does one process of each fenced service.
//! * From then on, no service accepts requests of an older generation, except from spared tasks.
//! * No process accepts a generation that it has fenced itself.
//!
//! With `n` stores and `r` replicas per file, `n - r + 1` stores are enough. Every write pipeline
//! of `r` stores then includes a fenced store, so no write of an older generation becomes durable
//! in its whole pipeline. A store that the fence did not reach may continue to accept packets,
//! without effect.
//!
//! Does not verify: that a service reports all that it accepts. The effects of such a request
//! violate `no-duplicate` or `output-equals-oracle`. Whether replicas agree is the subject of
//! `durable-files`, `committed-records` and `replicas-agree`.
//!
//! A *spared* task is one that a partial failover leaves running, so it keeps its older generation.

use std::sync::Arc;

use stormglass_api::ids::{Generation, TaskId};
use stormglass_cluster::observation::{Observation, Resource};
use stormglass_format::scenario::{Role, Scenario};
use stormglass_reference::dataflow::Dataflow;
use stormglass_reference::spared::SparedHistory;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;
use stormglass_verdict::finding::{Finding, Invariant, Subject, Witness};
use stormglass_verdict::report::CheckedEvent;

use crate::checkers::checker::{Checker, Frequent, RunDescription};

/// Tracks which process has fenced which generation.
#[derive(Clone, Debug)]
pub(crate) struct FencingChecker {
    dataflow: Arc<Dataflow>,
    /// Resources that must be fenced before a generation starts, with the required number of
    /// processes.
    required: Vec<(Resource, usize)>,
    fences: Vec<Fence>,
    /// Processes of each service of which one must be fenced before a generation starts.
    services: Vec<Vec<NodeId>>,
    granted: Option<Generation>,
    /// The most recently elected coordinator.
    leader: Option<NodeId>,
    /// First restore in the newest generation that has started.
    first_restore: Option<Witness>,
    running_generation: Generation,
    spared: SparedHistory,
}

/// The newest generation that a process of a resource has fenced.
#[derive(Clone, Copy, Debug)]
struct Fence {
    resource: Resource,
    node: NodeId,
    generation: Generation,
    at: Instant,
}

impl Checker for FencingChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::Fencing];
    const READS: &[Frequent] = &[Frequent::Accepted];

    fn new(run: &RunDescription) -> Self {
        let dataflow = Arc::clone(&run.dataflow);
        let Scenario { cluster, store, .. } = &*run.scenario;
        // Every pipeline includes a fenced store; see the module documentation.
        let stores = usize::from(cluster.stores + 1 - store.replication);
        let mut required = vec![(Resource::Store, stores)];
        for (role, resource) in
            [(Role::Broker, Resource::Broker), (Role::SinkSystem, Resource::SinkSystem)]
        {
            let service = dataflow.topology.find_service(role.name());
            if service.is_none_or(|id| dataflow.topology.service(id).is_fenced) {
                required.push((resource, 1));
            }
        }
        let (fences, running_generation) = (Vec::new(), Generation(0));
        let services = dataflow.topology.services().iter().zip(run.services.0.iter());
        let fenced = services.filter(|(service, _)| service.is_fenced);
        let services = fenced.map(|(_, nodes)| nodes.clone()).collect();
        FencingChecker {
            dataflow,
            services,
            required,
            fences,
            granted: None,
            leader: None,
            first_restore: None,
            spared: SparedHistory::default(),
            running_generation,
        }
    }

    #[inline(always)]
    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::Granted { generation, .. } => self.on_granted(generation, event),
            Observation::Spared { .. } => self.spared.on_observation(&event.observation),
            Observation::Leads { .. } => self.leader = Some(event.node),
            Observation::Fenced { resource, node, generation } => {
                self.on_fenced(resource, node, generation, event.at);
            }
            Observation::Restored { task, generation, .. } => {
                self.on_restored(task, generation, event);
            }
            Observation::Accepted { resource, generation, task } => {
                self.on_accepted(resource, generation, task, event);
            }
            _ => {}
        }
    }
}

impl FencingChecker {
    fn on_granted(&mut self, generation: Generation, event: &mut CheckedEvent<'_>) {
        match self.granted.filter(|newest| *newest >= generation) {
            Some(newest) => {
                let finding = Finding::GenerationReused { generation, newest };
                event.report(Subject::COORDINATOR, finding, []);
            }
            None => self.granted = Some(generation),
        }
    }

    fn on_fenced(&mut self, resource: Resource, node: NodeId, generation: Generation, at: Instant) {
        let new = Fence { resource, node, generation, at };
        match self.fences.iter_mut().find(|old| old.resource == resource && old.node == node) {
            Some(old) if old.generation < generation => *old = new,
            Some(_) => {}
            None => self.fences.push(new),
        }
    }

    /// Checks at the first restore of a generation that the required resources have been fenced.
    fn on_restored(&mut self, task: TaskId, generation: Generation, event: &mut CheckedEvent<'_>) {
        if self.first_restore.is_some() && generation <= self.running_generation {
            return;
        }
        let current = || self.fences.iter().filter(|fence| fence.generation >= generation);
        for &(resource, required) in &self.required {
            let fenced = current().filter(|fence| fence.resource == resource).count();
            if fenced < required {
                let (fenced, required) = (fenced as u64, required as u64);
                let finding =
                    Finding::StartedUnfenced { task, generation, resource, fenced, required };
                event.report(self.dataflow.subject(task), finding, []);
            }
        }
        let is_fenced = |nodes: &Vec<NodeId>| current().any(|fence| nodes.contains(&fence.node));
        if !self.services.iter().all(is_fenced) {
            let (resource, fenced, required) = (Resource::Service, 0, 1);
            let finding = Finding::StartedUnfenced { task, generation, resource, fenced, required };
            event.report(self.dataflow.subject(task), finding, []);
        }
        (self.first_restore, self.running_generation) = (Some(**event), generation);
    }

    /// Checks that an accepted request is older than neither the running generation nor the
    /// process's own fence.
    #[inline]
    fn on_accepted(
        &mut self,
        resource: Resource,
        generation: Generation,
        task: TaskId,
        event: &mut CheckedEvent<'_>,
    ) {
        let is_of_this_process =
            |fence: &&Fence| fence.resource == resource && fence.node == event.node;
        let is_older_than = |newer| generation < self.spared.generation_of(task, newer);
        let newer_fence = self
            .fences
            .iter()
            .find(is_of_this_process)
            .filter(|local_fence| is_older_than(local_fence.generation));
        // A store that the new fence has not reached is harmless; see the module documentation. So
        // is one of several brokers, because reads from it have no effect.
        let is_replicated = resource == Resource::Store
            || self.services.iter().any(|nodes| nodes.len() > 1 && nodes.contains(&event.node));
        let is_unfenced = is_replicated && newer_fence.is_none();
        // A deposed leader is harmless too, because it cannot complete a checkpoint.
        let deposed = resource == Resource::Checkpoints
            && self.leader.is_some_and(|leader| leader != event.node);
        if is_older_than(self.running_generation) && !is_unfenced && !deposed {
            let newer = self.running_generation;
            let finding = Finding::AcceptedOld { resource, task, generation, newer };
            event.report(self.dataflow.subject(task), finding, self.first_restore);
        }
        if let Some(&Fence { node, generation: newer, at, .. }) = newer_fence {
            let finding = Finding::AcceptedFenced { resource, task, generation, newer };
            let fenced = Observation::Fenced { resource, node, generation: newer };
            let fenced = Witness { at, node, observation: fenced };
            event.report(self.dataflow.subject(task), finding, [fenced]);
        }
    }
}
