//! Flink's slot sharing, with shared slots spread evenly over the workers.

use alloc::vec::Vec;

use stormglass_sim::node::NodeId;

use super::request::{Executor, ScheduleRequest, executors_per_slot, interleaved};

/// Keeps the shared slots of live workers in place. Every other shared slot goes to the worker that
/// has the fewest.
pub(super) fn place(request: &ScheduleRequest<'_>) -> Vec<NodeId> {
    // An executor's shared slot is the index of its first task within the component.
    let index = |executor: &Executor| {
        let mut components = request.edges.iter().flat_map(|edge| [edge.from, edge.to]);
        let component = components.find(|(first, last)| (*first..=*last).contains(&executor.first));
        component.map_or(0, |(first, _)| usize::from(executor.first.0 - first.0))
    };
    let indexes: Vec<usize> = request.executors.iter().map(index).collect();
    let mut slot_workers = alloc::vec![None; indexes.iter().max().map_or(0, |last| last + 1)];
    for (index, worker) in indexes.iter().zip(request.live_slots()) {
        slot_workers[*index] = slot_workers[*index].or(worker);
    }
    let mut counts = executors_per_slot(&slot_workers);
    // Add unused workers, up to the requested number.
    for worker in interleaved(request.slots) {
        if counts.len() < request.worker_count() {
            counts.entry(worker).or_default();
        }
    }
    let mut emptiest = || {
        let (worker, count) =
            counts.iter_mut().min_by_key(|(_, count)| **count).expect("a worker at least");
        *count += 1;
        *worker
    };
    indexes.iter().map(|index| *slot_workers[*index].get_or_insert_with(&mut emptiest)).collect()
}
