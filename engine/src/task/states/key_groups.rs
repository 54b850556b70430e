//! Creates a task's keyed state, and reports its key groups to the checkers.

use stormglass_api::ids::{CheckpointId, TaskId};
use stormglass_api::state_table::KeyedState;
use stormglass_api::topology::{Component, Topology};
use stormglass_cluster::model::snapshot::Snapshot;
use stormglass_cluster::observation::Observation;

use crate::task::links::Env;

/// Reports the fingerprint of each key group in a snapshot to the checkers.
pub(super) fn observe_groups(
    task: TaskId,
    checkpoint: CheckpointId,
    snapshot: &Snapshot,
    env: &mut Env,
) {
    let generation = env.generation;
    env.observe_batch(snapshot.groups.iter().map(|part| {
        let (group, keys, print) = (part.group, part.keys, part.data.fingerprint());
        Observation::GroupCut { task, generation, checkpoint, group, keys, print }
    }));
}

/// Creates the keyed state of a task; `None` if its component is not keyed.
pub(super) fn empty_keyed_state(
    topology: &Topology,
    component: &Component,
    task: TaskId,
) -> Option<KeyedState> {
    component.is_keyed().then(|| {
        let groups = topology.key_groups(task.0 - component.first_task.0, component.parallelism);
        KeyedState::new(groups, topology.groups(), component.cells.len() as u16)
            .with_sizes(topology.bytes_per_key(), &component.cells)
            .with_timers(component.timing.timer_slot)
    })
}
