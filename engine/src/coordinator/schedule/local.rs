//! The locality-aware scheduler. Uses the same slots and executor counts as the even scheduler, but
//! chooses which executors share a slot.
//!
//! Workers are filled one at a time, machine by machine. Until it is full, a worker takes the
//! executor that exchanges the most traffic with its executors. Ties are broken by traffic with its
//! machine, then by executor order. An edge's weight is spread evenly over its pairs of tasks. If
//! the result keeps no more traffic local than the even schedule, the even schedule is used.

use alloc::vec;
use alloc::vec::Vec;
use core::cmp::Reverse;

use stormglass_api::ids::TaskId;
use stormglass_sim::node::{MachineId, NodeId};

use super::even;
use crate::coordinator::schedule::request::{Executor, ScheduleRequest};

/// Traffic that stays within workers, and within machines. The former counts first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct LocalTraffic {
    pub(super) worker: u64,
    pub(super) machine: u64,
}

pub(super) fn local(request: &ScheduleRequest<'_>) -> Vec<NodeId> {
    let even = even::even(request, vec![None; request.executors.len()]);
    let traffic = TrafficMatrix::new(request);
    let grouped = place_greedily(&traffic, &even);
    let better = local_traffic(&traffic, &grouped) > local_traffic(&traffic, &even);
    if better { grouped } else { even }
}

/// Returns the traffic that a placement of executors keeps local.
pub(super) fn local_traffic(matrix: &TrafficMatrix, placed: &[NodeId]) -> LocalTraffic {
    let (mut worker, mut machine) = (0, 0);
    for (first, first_slot) in placed.iter().enumerate() {
        for (second, second_slot) in placed.iter().enumerate().skip(first + 1) {
            if first_slot.machine == second_slot.machine {
                let traffic = matrix.between(first, second);
                machine += traffic;
                worker += if first_slot == second_slot { traffic } else { 0 };
            }
        }
    }
    LocalTraffic { worker, machine }
}

/// Places executors greedily, with the same number per slot as in `even`.
fn place_greedily(matrix: &TrafficMatrix, even: &[NodeId]) -> Vec<NodeId> {
    let mut placed = vec![None; even.len()];
    for (worker, capacity) in by_machine(even) {
        // Traffic of each executor with the executors on this worker, and on this machine.
        let mut affinity: Vec<LocalTraffic> = (0..even.len())
            .map(|executor| machine_affinity(matrix, executor, &placed, worker.machine))
            .map(|machine| LocalTraffic { worker: 0, machine })
            .collect();
        for _ in 0..capacity {
            let waiting = (0..even.len()).filter(|executor| placed[*executor].is_none());
            let next = waiting.max_by_key(|executor| (affinity[*executor], Reverse(*executor)));
            let next = next.expect("as much room as executors");
            placed[next] = Some(worker);
            for (executor, affinity) in affinity.iter_mut().enumerate() {
                let traffic = matrix.between(executor, next);
                affinity.worker += traffic;
                affinity.machine += traffic;
            }
        }
    }
    placed.into_iter().map(|worker| worker.expect("as much room as executors")).collect()
}

/// Returns the traffic between an executor and the executors already placed on `machine`.
fn machine_affinity(
    matrix: &TrafficMatrix,
    executor: usize,
    placed: &[Option<NodeId>],
    machine: MachineId,
) -> u64 {
    let on_machine = placed.iter().enumerate();
    let on_machine =
        on_machine.filter(|(_, slot)| slot.is_some_and(|slot| slot.machine == machine));
    on_machine.map(|(other, _)| matrix.between(executor, other)).sum()
}

/// Returns the workers in use with their executor counts, grouped by machine. Machines, and workers
/// within a machine, are in order of first use.
fn by_machine(even: &[NodeId]) -> Vec<(NodeId, usize)> {
    let mut workers: Vec<(NodeId, usize)> = Vec::new();
    for slot in even {
        match workers.iter_mut().find(|(worker, _)| worker == slot) {
            Some((_, count)) => *count += 1,
            None => {
                // Insert after the other workers of the same machine.
                let last = workers.iter().rposition(|(at, _)| at.machine == slot.machine);
                workers.insert(last.map_or(workers.len(), |at| at + 1), (*slot, 1));
            }
        }
    }
    workers
}

/// The traffic from each executor to each other, in units of 2^-16. An edge contributes its weight
/// times the executors' share of its task pairs.
pub(super) struct TrafficMatrix(Vec<Vec<u64>>);

impl TrafficMatrix {
    pub(super) fn new(request: &ScheduleRequest<'_>) -> Self {
        let count = request.executors.len();
        let mut sent = vec![vec![0; count]; count];
        let executors_with = |tasks: (TaskId, TaskId)| {
            let overlaps = request.executors.iter().map(move |executor| overlap(*executor, tasks));
            overlaps.enumerate().filter(|(_, shared)| *shared > 0)
        };
        for edge in request.edges.iter() {
            let all_pairs = u128::from(task_count(edge.from) * task_count(edge.to));
            for (from, senders) in executors_with(edge.from) {
                for (to, receivers) in executors_with(edge.to) {
                    let pairs = u128::from(senders * receivers);
                    // The share is at most the weight in units of 2^-16, which fits in 48 bits.
                    sent[from][to] += ((u128::from(edge.weight) << 16) * pairs / all_pairs) as u64;
                }
            }
        }
        TrafficMatrix(sent)
    }

    /// Returns the traffic in both directions; 0 for an executor and itself.
    fn between(&self, first: usize, second: usize) -> u64 {
        if first == second { 0 } else { self.0[first][second] + self.0[second][first] }
    }
}

fn task_count((first, last): (TaskId, TaskId)) -> u64 {
    assert!(first <= last, "an edge has tasks at both ends");
    u64::from(last.0 - first.0) + 1
}

/// Returns how many tasks of an executor lie in the inclusive range `first` to `last`.
fn overlap(executor: Executor, (first, last): (TaskId, TaskId)) -> u64 {
    let (from, to) = (executor.first.max(first), executor.last.min(last));
    if from <= to { task_count((from, to)) } else { 0 }
}
