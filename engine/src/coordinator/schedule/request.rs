//! The input of a scheduler, and the steps that several schedulers share.
//!
//! A slot is the address (machine and port) at which a worker can run.

use alloc::vec::Vec;
use core::cmp::Reverse;

use stormglass_api::ids::TaskId;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::{SortedMap, ascending};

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
    /// Traffic between components, for `Scheduler::Local`.
    pub edges: &'a [Edge],
    /// Measured load of each executor in any unit, for `Scheduler::Load`. If empty, all loads are
    /// equal.
    pub loads: &'a [u32],
}

impl ScheduleRequest<'_> {
    pub(super) fn assert_valid(&self) {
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
    pub(super) fn worker_count(&self) -> usize {
        ascending(self.slots.iter()).len().min(self.workers.into())
    }

    /// Returns each executor's current slot; `None` if the slot is dead or the executor's tasks run
    /// in different slots.
    pub(super) fn live_slots(&self) -> Vec<Option<NodeId>> {
        let Some(current) = self.current else { return alloc::vec![None; self.executors.len()] };
        let live_slot = |executor: &Executor| {
            let workers = &current[usize::from(executor.first.0) - 1..usize::from(executor.last.0)];
            let is_colocated = workers.iter().all(|worker| *worker == workers[0]);
            (is_colocated && self.slots.contains(&workers[0])).then_some(workers[0])
        };
        self.executors.iter().map(live_slot).collect()
    }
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
        sorted.extend(order.iter().filter_map(|machine| machines[*machine].get(round)));
    }
    sorted
}

/// Returns the indexes of `weights`, heaviest first. Equal weights keep their order.
pub(super) fn heaviest_first(weights: impl Iterator<Item = u64>) -> Vec<usize> {
    let order = ascending(weights.map(Reverse).zip(0..));
    order.into_iter().map(|(_, index)| index).collect()
}

/// Splits `sum` into `pieces` that differ by at most one. Returns the smaller size and the number
/// of larger pieces.
pub(super) fn integer_divided(sum: usize, pieces: usize) -> (usize, usize) {
    (sum / pieces, sum % pieces)
}

pub(super) fn executors_per_slot(alive: &[Option<NodeId>]) -> SortedMap<NodeId, usize> {
    let mut counts = SortedMap::new();
    for slot in alive.iter().flatten() {
        *counts.entry(*slot).or_default() += 1;
    }
    counts
}
