//! Scheduling: which worker runs which task.
//!
//! Pure functions of a [`ScheduleRequest`]. As in Storm, a *slot* is a place for a worker (a port
//! of a machine), and an *executor* is a thread that runs one or more tasks of a component.
//!
//! * [`Scheduler::Even`] keeps running executors in place and spreads the others over free slots.
//! * [`Scheduler::Default`] first frees the slots that have too many or too few executors.
//! * [`Scheduler::Local`] co-locates executors that exchange tuples, as far as balance allows.
//! * [`Scheduler::Load`] moves executors off the most loaded worker, as few as it can.
//!
//! Storm leaves executors unassigned until a slot becomes free. Here they go to slots in use,
//! because a generation runs all tasks or none.

use alloc::vec::Vec;
use core::cmp::Reverse;

use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::{SortedMap, ascending};

use crate::api::topology::Topology;
use crate::model::ids::TaskId;

mod even;
pub mod load;
mod local;
#[cfg(test)]
mod tests;

stormglass_sim::names! {
    /// By which rule executors are placed.
    Scheduler, "a scheduler", "schedulers":
    /// Storm's `EvenScheduler`.
    Even = "even",
    /// Storm's `DefaultScheduler`.
    Default = "default",
    /// Executors that talk to each other on one worker, else on one machine.
    Local = "local",
    /// By measured load.
    Load = "load",
}

/// A thread of a worker, and the tasks of one component that it runs.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Executor {
    /// First task.
    pub first: TaskId,
    /// Last task, inclusive.
    pub last: TaskId,
}

impl Executor {
    /// Returns the executor's tasks in ascending order.
    pub fn tasks(self) -> impl DoubleEndedIterator<Item = TaskId> + Clone {
        (self.first.0..=self.last.0).map(TaskId)
    }
}

/// Traffic from one component to another, spread evenly over all pairs of their tasks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Edge {
    /// First and last task of the emitter.
    pub from: (TaskId, TaskId),
    /// First and last task of the subscriber.
    pub to: (TaskId, TaskId),
    /// Traffic volume relative to other edges.
    pub weight: u32,
}

/// Input of a scheduler: the executors to place and the available slots.
#[derive(Clone, Copy, Debug)]
pub struct ScheduleRequest<'a> {
    /// Usable slots, in any order.
    pub slots: &'a [NodeId],
    /// Number of workers to use, capped by the number of slots.
    pub workers: u16,
    /// All executors in ascending order. Together they cover each task once, starting at task 1.
    pub executors: &'a [Executor],
    /// Worker of each task in the running assignment, starting at task 1. Workers that are not in
    /// `slots` are dead. `None` schedules from scratch, as Storm does when it rebalances.
    pub current: Option<&'a [NodeId]>,
    /// Traffic between components, for [`Scheduler::Local`].
    pub edges: &'a [Edge],
    /// Measured load of each executor in any unit, for [`Scheduler::Load`]. If empty, all loads are
    /// equal.
    pub loads: &'a [u32],
}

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
    };
    assert_eq!(placed.len(), request.executors.len(), "every executor is placed");
    let tasks = request.executors.iter().zip(&placed);
    tasks.flat_map(|(executor, worker)| executor.tasks().map(|_| *worker)).collect()
}

/// Splits the tasks of each component into executors, as Storm's `Nimbus.computeExecutors` does.
/// `components` holds (tasks, executors) in name order. Each executor gets consecutive tasks,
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
            let task_range = |component: &crate::api::topology::Component| {
                (component.first_task, TaskId(component.first_task.0 + component.parallelism - 1))
            };
            edges.push(Edge { from: task_range(from), to: task_range(to), weight: 1 });
        }
    }
    edges
}

/// Sorts slots into fill order, as Storm's `EvenScheduler.sortSlots` does: round-robin over
/// machines, those with more slots first (ties by machine number), and by port within a machine.
pub fn interleaved(slots: &[NodeId]) -> Vec<NodeId> {
    let slots = ascending(slots.iter().copied());
    let machines: Vec<&[NodeId]> = slots.chunk_by(|a, b| a.machine == b.machine).collect();
    let order = heaviest_first(machines.iter().map(|slots| slots.len() as u64));
    let rounds = order.first().map_or(0, |most| machines[*most].len());
    let mut sorted = Vec::with_capacity(slots.len());
    for round in 0..rounds {
        sorted.extend(order.iter().filter_map(|at| machines[*at].get(round)));
    }
    sorted
}

/// Returns the indexes of `weights`, heaviest first. Equal weights keep their order.
fn heaviest_first(weights: impl Iterator<Item = u64>) -> Vec<usize> {
    let order = ascending(weights.map(Reverse).zip(0..));
    order.into_iter().map(|(_, at)| at).collect()
}

/// Splits `sum` into `pieces` that differ by at most one. Returns the smaller size and the number
/// of larger pieces.
fn integer_divided(sum: usize, pieces: usize) -> (usize, usize) {
    (sum / pieces, sum % pieces)
}

impl ScheduleRequest<'_> {
    fn assert_valid(&self) {
        assert!(!self.slots.is_empty(), "tasks need a slot");
        assert!(self.workers > 0, "tasks need a worker");
        let mut next = 1;
        for executor in self.executors {
            assert_eq!(executor.first.0, next, "every task has one executor, in order");
            assert!(executor.last >= executor.first, "an executor has a task");
            next = executor.last.0 + 1;
        }
        if let Some(current) = self.current {
            assert_eq!(current.len(), usize::from(next) - 1, "a worker for each task that runs");
        }
        let loads = self.loads.len();
        assert!(loads == 0 || loads == self.executors.len(), "a load for each executor");
    }

    /// Returns the number of workers that the schedule may use.
    fn worker_count(&self) -> usize {
        ascending(self.slots.iter()).len().min(self.workers.into())
    }

    /// Returns each executor's current slot; `None` if the slot is dead or the executor's tasks run
    /// in different slots.
    fn live_slots(&self) -> Vec<Option<NodeId>> {
        let Some(current) = self.current else { return alloc::vec![None; self.executors.len()] };
        let live_slot = |executor: &Executor| {
            let workers = &current[usize::from(executor.first.0) - 1..usize::from(executor.last.0)];
            let is_colocated = workers.iter().all(|worker| *worker == workers[0]);
            (is_colocated && self.slots.contains(&workers[0])).then_some(workers[0])
        };
        self.executors.iter().map(live_slot).collect()
    }
}

fn executors_per_slot(alive: &[Option<NodeId>]) -> SortedMap<NodeId, usize> {
    let mut counts = SortedMap::new();
    for slot in alive.iter().flatten() {
        *counts.entry(*slot).or_default() += 1;
    }
    counts
}
