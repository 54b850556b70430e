//! Verifies: that generations rise; that broker, enough stores and (if there is a sink) receiver
//! know of a generation before any of its tasks starts with restored state; that from then on
//! nothing accepts anything from an older generation, and no process accepts what it has itself
//! fenced (`fencing`).
//!
//! Of `n` stores with `r` replicas of each file, `n - r + 1` are enough: `r` stores of a pipeline
//! and these cannot all be different ones, so each pipeline has a store that refuses what is older,
//! and nothing older becomes durable in all of its pipeline. A store that nobody could tell may go
//! on accepting packets: they come to nothing.
//!
//! Does not verify: that refusals happen, or that replicas of one resource agree.

use std::sync::Arc;

use stormglass_engine::api::topology::ComponentKind;
use stormglass_engine::model::ids::{Generation, TaskId};
use stormglass_engine::observation::{Observation, Resource};
use stormglass_format::scenario::{Medium, Scenario};
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;

use crate::checkers::checker::{Checker, Conditions, Seen};
use crate::checkers::finding::{Finding, Invariant, Subject, Witness};
use crate::oracle::dataflow::Dataflow;

/// Who was told of which generation.
#[derive(Clone, Debug)]
pub(crate) struct Fencing {
    dataflow: Arc<Dataflow>,
    /// The resources that must be fenced before a generation starts.
    required: Vec<(Resource, usize)>,
    /// The newest generation that each process of a resource learnt of.
    fences: Vec<(Resource, NodeId, Generation, Instant)>,
    /// Number of brokers.
    brokers: u16,
    granted: Option<Generation>,
    /// The coordinator that began to lead last.
    leader: Option<NodeId>,
    /// The first restore of the newest generation that has any.
    running: Option<Witness>,
    running_generation: Generation,
}

impl Checker for Fencing {
    const INVARIANTS: &[Invariant] = &[Invariant::Fencing];

    fn new(run: &Conditions) -> Self {
        let dataflow = Arc::clone(&run.dataflow);
        let Scenario { cluster, store, input, recovery, .. } = &*run.scenario;
        // Every pipeline has one of them, see above.
        let stores = usize::from(cluster.stores + 1 - store.replication);
        let mut required = vec![(Resource::Store, stores)];
        // For the records, or to keep the positions of their readers.
        let with_broker = [Medium::Topic, Medium::GrowingFiles, Medium::Database];
        if with_broker.contains(&input.medium) || recovery.acks() {
            required.push((Resource::Broker, 1));
        }
        if dataflow.topology.components().iter().any(|c| matches!(c.kind, ComponentKind::Sink(_))) {
            required.push((Resource::Receiver, 1));
        }
        let (fences, running_generation) = (Vec::new(), Generation(0));
        Fencing {
            dataflow,
            required,
            fences,
            brokers: cluster.brokers,
            granted: None,
            leader: None,
            running: None,
            running_generation,
        }
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        match seen.what {
            Observation::Granted { generation, .. } => self.granted(generation, seen),
            Observation::Leads { .. } => self.leader = Some(seen.node),
            Observation::Fenced { resource, node, generation } => {
                self.fenced(resource, node, generation, seen.at);
            }
            Observation::Restored { task, generation, .. } => {
                self.restored(task, generation, seen);
            }
            Observation::Accepted { resource, generation, task } => {
                self.accepted((resource, generation, task), seen);
            }
            _ => {}
        }
    }
}

impl Fencing {
    fn granted(&mut self, generation: Generation, seen: &mut Seen<'_>) {
        match self.granted.filter(|newest| *newest >= generation) {
            Some(newest) => {
                let what = Finding::GenerationReused { generation, newest };
                seen.report(Subject::COORDINATOR, what, []);
            }
            None => self.granted = Some(generation),
        }
    }

    fn fenced(&mut self, resource: Resource, node: NodeId, generation: Generation, at: Instant) {
        let known = self.fences.iter_mut().find(|fence| fence.0 == resource && fence.1 == node);
        match known {
            Some(fence) if fence.2 < generation => (fence.2, fence.3) = (generation, at),
            Some(_) => {}
            None => self.fences.push((resource, node, generation, at)),
        }
    }

    fn restored(&mut self, task: TaskId, generation: Generation, seen: &mut Seen<'_>) {
        if self.running.is_some() && generation <= self.running_generation {
            return;
        }
        for &(resource, required) in &self.required {
            let fences = self.fences.iter();
            let fenced =
                fences.filter(|(of, _, newest, _)| *of == resource && *newest >= generation);
            let fenced = fenced.count();
            if fenced < required {
                let (fenced, required) = (fenced as u64, required as u64);
                let what =
                    Finding::StartedUnfenced { task, generation, resource, fenced, required };
                seen.report(self.dataflow.subject(task), what, []);
            }
        }
        (self.running, self.running_generation) = (Some(**seen), generation);
    }

    #[inline]
    fn accepted(
        &mut self,
        (resource, generation, task): (Resource, Generation, TaskId),
        seen: &mut Seen<'_>,
    ) {
        // A store that nobody told of a newer generation does no harm: see above. Nor does one of
        // several brokers: what is read of it has no effect.
        let told = |fence: &&(Resource, NodeId, Generation, Instant)| {
            fence.0 == resource && fence.1 == seen.node
        };
        let is_one =
            resource == Resource::Store || resource == Resource::Broker && self.brokers > 1;
        let untold =
            is_one && self.fences.iter().find(told).is_none_or(|fence| fence.2 <= generation);
        // Nor does a leader that has not noticed its successor: it can complete nothing.
        let deposed = resource == Resource::Checkpoints
            && self.leader.is_some_and(|leader| leader != seen.node);
        if generation < self.running_generation && !untold && !deposed {
            let newer = self.running_generation;
            let what = Finding::AcceptedOld { resource, task, generation, newer };
            seen.report(self.dataflow.subject(task), what, self.running);
        }
        let fence = |fence: &&(Resource, NodeId, Generation, Instant)| {
            fence.0 == resource && fence.1 == seen.node && generation < fence.2
        };
        if let Some(&(resource, node, newer, at)) = self.fences.iter().find(fence) {
            let what = Finding::AcceptedFenced { resource, task, generation, newer };
            let fenced = Observation::Fenced { resource, node, generation: newer };
            let fenced = Witness { at, node, what: fenced };
            seen.report(self.dataflow.subject(task), what, [fenced]);
        }
    }
}
