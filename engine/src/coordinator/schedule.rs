//! Scheduling: which worker runs which task.
//!
//! Pure functions of a [`ScheduleRequest`]. As in Storm, a *slot* is a place for a worker (a port
//! of a machine), and an *executor* is a thread that runs one or more tasks of a component.
//!
//! * [`Scheduler::Even`] keeps running executors in place and spreads the others over free slots.
//! * [`Scheduler::Default`] first frees the slots that have too many or too few executors.
//! * [`Scheduler::Local`] co-locates executors that exchange tuples, as far as balance allows.
//! * [`Scheduler::Load`] moves executors off the most loaded worker, as few as it can.
//! * [`Scheduler::SlotSharing`] keeps the tasks with the same index together, as Flink does.
//!
//! Storm leaves executors unassigned until a slot becomes free. Here they go to slots in use,
//! because a generation runs all tasks or none.

use alloc::vec::Vec;

use stormglass_api::ids::TaskId;
use stormglass_api::topology::Topology;
use stormglass_cluster::cluster::control::Scheduler;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::ascending;

use crate::coordinator::schedule::request::{executors_per_slot, integer_divided};

pub(super) mod blacklist;
pub(super) mod blocklist;
mod even;
pub mod load;
mod local;
mod request;
mod slot_sharing;
#[cfg(test)]
mod tests;

pub use request::{Edge, Executor, ScheduleRequest, interleaved};

/// Places every executor; returns the worker of each task, from task 1.
///
/// # Panics
/// If there is no slot, `workers` is 0, or the request is inconsistent.
pub fn schedule(scheduler: Scheduler, request: &ScheduleRequest<'_>) -> Vec<NodeId> {
    request.assert_valid();
    let placed = match scheduler {
        Scheduler::Even => even::even(request, request.live_slots()),
        Scheduler::Default => even::default(request),
        Scheduler::Local => local::local(request),
        Scheduler::Load => load::load(request),
        Scheduler::SlotSharing => slot_sharing::place(request),
    };
    assert_eq!(placed.len(), request.executors.len(), "every executor is placed");
    let slots = ascending(request.slots.iter().copied());
    assert!(
        placed.iter().all(|slot| slots.binary_search(slot).is_ok()),
        "executors are placed only in usable slots"
    );
    assert_rules(scheduler, request, &placed);
    let tasks = request.executors.iter().zip(&placed);
    tasks.flat_map(|(executor, worker)| executor.tasks().map(|_| *worker)).collect()
}

/// Asserts that a schedule follows its scheduler's rules. No checker would notice a violation,
/// because the job's results stay correct.
fn assert_rules(scheduler: Scheduler, request: &ScheduleRequest<'_>, placed: &[NodeId]) {
    let (live_slots, workers) = (request.live_slots(), request.worker_count());
    let used_workers = executors_per_slot(&live_slots).len();
    let is_intact = used_workers == workers && !live_slots.contains(&None);
    match scheduler {
        Scheduler::Even if (1..=workers).contains(&used_workers) => {
            assert_unmoved(&live_slots, placed)
        }
        Scheduler::Default if is_intact => assert_unmoved(&live_slots, placed),
        Scheduler::Even | Scheduler::Default | Scheduler::Local => assert_balanced(placed, workers),
        Scheduler::Load if used_workers == 0 && request.loads.is_empty() => {
            assert_balanced(placed, workers)
        }
        // This scheduler never takes tasks from a live worker, so surplus workers may remain.
        Scheduler::SlotSharing if used_workers > workers => return,
        Scheduler::Load | Scheduler::SlotSharing => {}
    }
    assert!(ascending(placed.iter().copied()).len() <= workers, "no surplus worker is used");
}

fn assert_unmoved(alive: &[Option<NodeId>], placed: &[NodeId]) {
    assert!(
        alive.iter().zip(placed).all(|(before, after)| before.is_none_or(|slot| slot == *after)),
        "executors stay on their live workers"
    );
}

fn assert_balanced(placed: &[NodeId], workers: usize) {
    let counts = executors_per_slot(&Vec::from_iter(placed.iter().copied().map(Some)));
    assert_eq!(counts.len(), workers.min(placed.len()), "a new schedule uses all its workers");
    let share = placed.len() / workers..=placed.len().div_ceil(workers);
    assert!(counts.values().all(|count| share.contains(count)), "a new schedule is balanced");
}

/// Splits the tasks of each component into executors, as `Nimbus.computeExecutors` does in Storm
/// 2.8. `components` holds (tasks, executors) in name order. Each executor gets consecutive tasks,
/// larger executors first. A component never gets more executors than tasks.
///
/// # Panics
/// If a component has tasks and no executor.
pub fn executors(components: &[(u16, u16)]) -> Vec<Executor> {
    let mut executors = Vec::new();
    let mut next = 1;
    for (tasks, wanted) in components {
        if *tasks == 0 {
            continue;
        }
        assert!(*wanted > 0, "tasks need an executor");
        let (size, larger) = integer_divided((*tasks).into(), (*wanted).into());
        for index in 0..usize::from(*tasks.min(wanted)) {
            let size = if index < larger { size + 1 } else { size } as u16;
            let (first, last) = (TaskId(next), TaskId(next + size - 1));
            executors.push(Executor { first, last });
            next += size;
        }
    }
    executors
}

/// Returns one edge of weight 1 for each subscription of a topology.
pub fn edges(topology: &Topology) -> Vec<Edge> {
    let mut edges = Vec::new();
    for to in topology.components() {
        for input in &to.inputs {
            let from = topology.component(input.from);
            let task_range = |component: &stormglass_api::topology::Component| {
                (component.first_task, TaskId(component.first_task.0 + component.parallelism - 1))
            };
            edges.push(Edge { from: task_range(from), to: task_range(to), weight: 1 });
        }
    }
    edges
}
