//! Deployments: the successive versions of a job, which run against the same services.
//!
//! A real request names its topic, table or transaction. A simulated request carries only a task
//! and a generation, so each deployment has its own range of generations, from which services
//! derive the names.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::ids::{CheckpointId, ComponentId, Generation, Partition, TaskId};
use stormglass_api::topology::{Component, Topology};
use stormglass_sim::sorted::SortedMap;

use crate::model::command::LeaderAndIsr;

const GENERATIONS_PER_DEPLOYMENT: u32 = 100_000;

/// Returns the index of the deployment to which a generation belongs, from 0.
pub const fn deployment_of(generation: Generation) -> usize {
    (generation.0 / GENERATIONS_PER_DEPLOYMENT) as usize
}

/// Returns the first generation of the deployment with this index, from 0.
pub const fn first_generation(deployment: usize) -> Generation {
    Generation(deployment as u32 * GENERATIONS_PER_DEPLOYMENT + 1)
}

/// One version of a job.
#[derive(Clone, Debug)]
pub struct DeployedJob {
    /// The topology of this version.
    pub topology: Arc<Topology>,
    /// Models Flink's job id: 0 at first, and incremented by each upgrade that starts under a new
    /// id.
    pub job_id: u16,
    /// Whether a stop with a savepoint first drains the job by emitting the final watermark.
    pub drains: bool,
}

/// All deployments of a job, in order. Never empty.
#[derive(Clone, Debug)]
pub struct Deployments(pub Arc<[DeployedJob]>);

/// The metadata that the coordinators of a deployment take over from the previous ones.
#[derive(Clone, Debug, Default)]
pub struct InheritedMetadata {
    /// Index of the new deployment.
    pub deployment: usize,
    /// Checkpoint ids continue after this one.
    pub last_checkpoint: CheckpointId,
    /// Leadership of the brokers' partitions.
    pub leaders: SortedMap<Partition, LeaderAndIsr>,
}

impl Deployments {
    /// Returns the deployments of a job that is never upgraded.
    pub fn single(topology: &Arc<Topology>) -> Self {
        let job = DeployedJob { topology: Arc::clone(topology), job_id: 0, drains: false };
        Deployments(Arc::new([job]))
    }

    /// Returns the deployment to which a generation belongs, or the last one if the generation is
    /// beyond it.
    pub fn of(&self, generation: Generation) -> &DeployedJob {
        &self.0[deployment_of(generation).min(self.0.len() - 1)]
    }

    /// Returns a task's component in the deployment of `generation`.
    pub fn component_of(&self, task: TaskId, generation: Generation) -> &Component {
        self.of(generation).topology.component_of(task)
    }

    /// Returns the topology of each deployment, oldest first.
    pub fn topologies(&self) -> impl Iterator<Item = &Topology> {
        self.0.iter().map(|job| &*job.topology)
    }

    /// Returns the first version of each sink.
    pub fn sinks(&self) -> Vec<&Component> {
        let mut sinks: Vec<&Component> = Vec::new();
        for sink in self.topologies().flat_map(|topology| topology.sinks()) {
            if !sinks.iter().any(|old| old.name == sink.name && old.service == sink.service) {
                sinks.push(sink);
            }
        }
        sinks
    }

    /// Returns an id that is the same for all versions of a component. For a component of the first
    /// deployment, it equals the component's id.
    pub fn stable_id(&self, component: &Component) -> ComponentId {
        let mut components = self.topologies().flat_map(|topology| topology.components());
        let first = components.position(|other| other.name == component.name);
        first.map_or(component.id, |index| ComponentId(index as u16))
    }

    /// Returns the id of a component's queue or table, which is stable until an upgrade removes the
    /// component. It is the component's first position in the concatenated components of all
    /// deployments.
    pub fn storage_id(&self, deployment: usize, component: ComponentId) -> ComponentId {
        let earlier = &self.0[..deployment];
        let name = &self.0[deployment].topology.component(component).name;
        if let Some(old) = earlier.last().and_then(|job| job.topology.find(name)) {
            return self.storage_id(deployment - 1, old.id);
        }
        let before: usize = earlier.iter().map(|job| job.topology.components().len()).sum();
        ComponentId(before as u16 + component.0)
    }

    /// Whether the sink task `task` is responsible for committing or aborting the transactions that
    /// the earlier task `writer` left open.
    pub fn succeeds(&self, task: (TaskId, Generation), writer: (TaskId, Generation)) -> bool {
        let [(new, new_index), (old, old_index)] = [task, writer].map(|(task, generation)| {
            let sink = self.component_of(task, generation);
            (sink, task.0 - sink.first_task.0)
        });
        writer.1 < task.1 && old.name == new.name && heir(old_index, new) == new_index
    }
}

/// Returns the index of the task of `sink` that takes over from the old task with this index.
pub const fn heir(old_index: u16, sink: &Component) -> u16 {
    old_index % sink.parallelism
}

/// Returns the component that has this [`Deployments::storage_id`] in the last of `topologies`, or
/// `None` if there is none.
pub fn storage_owner<'a>(
    topologies: impl Iterator<Item = &'a Topology>,
    storage: ComponentId,
) -> Option<ComponentId> {
    // The id indexes the concatenated components. Once its component is found, follow it by name
    // through the later topologies.
    let (mut index, mut owner) = (usize::from(storage.0), None::<&Component>);
    for topology in topologies {
        owner = match owner {
            Some(old) => Some(topology.find(&old.name)?),
            None => topology.components().get(index),
        };
        index = index.saturating_sub(topology.components().len());
    }
    owner.map(|component| component.id)
}
