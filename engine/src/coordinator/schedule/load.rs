//! The load-driven scheduler: moves executors off the most loaded worker, as few as it can.
//!
//! Executors on live slots stay in place at first; if there are too many workers, the most loaded
//! ones are kept. Unplaced executors go to the least loaded worker, heaviest first. Then, if the
//! most loaded worker exceeds [`TRIGGER_PERMILLE`] of the mean, executors move until no worker
//! exceeds [`TARGET_PERMILLE`]. Each step takes the move off the most loaded worker that minimizes
//! the larger of the two resulting loads. So one move is made where one is enough, and there are
//! never more moves than executors.
//!
//! The gap between the two bounds is hysteresis: a balanced assignment is left alone until loads
//! have changed by a tenth. Every reassignment costs a restart, so the moves are discarded unless
//! they lower the peak by more than a tenth of the mean, or executors had to be placed anyway.

use alloc::vec;
use alloc::vec::Vec;
use core::cmp::Reverse;

use stormglass_sim::node::NodeId;

use crate::coordinator::schedule::request::{ScheduleRequest, heaviest_first, interleaved};

/// Peak load above which executors are moved, in per mille of the mean.
pub const TRIGGER_PERMILLE: u64 = 1_200;
/// Peak load at which moving stops, in per mille of the mean.
pub const TARGET_PERMILLE: u64 = 1_100;

pub(super) fn load(request: &ScheduleRequest<'_>) -> Vec<NodeId> {
    let mut layout = Layout::new(request);
    let all_were_placed = layout.place_unassigned();
    let (old_peak, old_workers) = (layout.peak_load(), layout.worker_of.clone());
    if layout.exceeds(layout.peak_load(), TRIGGER_PERMILLE) {
        for _ in 0..layout.worker_of.len() {
            if !layout.exceeds(layout.peak_load(), TARGET_PERMILLE) || !layout.move_one() {
                break;
            }
        }
        let gain = old_peak - layout.peak_load();
        if all_were_placed && !layout.exceeds(gain, TRIGGER_PERMILLE - TARGET_PERMILLE) {
            layout.worker_of = old_workers;
        }
    }
    layout.worker_of.iter().map(|at| layout.workers[at.expect("all are settled")]).collect()
}

/// Placement of executors on workers while it is being computed.
struct Layout {
    workers: Vec<NodeId>,
    /// The load of each executor.
    loads: Vec<u64>,
    /// Index in `workers` of each executor's worker; `None` if the executor is not placed yet.
    worker_of: Vec<Option<usize>>,
}

impl Layout {
    /// Chooses the workers, and leaves each executor on its slot if that slot is among them. Slots
    /// in use come first, most loaded first, and then free ones.
    fn new(request: &ScheduleRequest<'_>) -> Self {
        let alive = request.live_slots();
        let loads: Vec<u64> = match request.loads {
            [] => vec![1; alive.len()],
            loads => loads.iter().map(|load| u64::from(*load)).collect(),
        };
        let slot_load = |slot: &NodeId| -> u64 {
            let here = alive.iter().zip(&loads).filter(|(at, _)| **at == Some(*slot));
            here.map(|(_, load)| *load).sum()
        };
        let slots = interleaved(request.slots);
        let in_use = |slot: &NodeId| alive.contains(&Some(*slot));
        let (mut workers, free): (Vec<NodeId>, Vec<NodeId>) = slots.into_iter().partition(in_use);
        let order = heaviest_first(workers.iter().map(slot_load));
        workers = order.into_iter().map(|at| workers[at]).collect();
        workers.extend(interleaved(&free));
        workers.truncate(request.worker_count());
        let index = |slot: Option<NodeId>| workers.iter().position(|worker| Some(*worker) == slot);
        let worker_of = alive.iter().map(|slot| index(*slot)).collect();
        Layout { workers, loads, worker_of }
    }

    /// Places the executors that have no worker. Returns true if there were none.
    fn place_unassigned(&mut self) -> bool {
        let mut unassigned = heaviest_first(self.loads.iter().copied());
        unassigned.retain(|executor| self.worker_of[*executor].is_none());
        for executor in &unassigned {
            // Break ties by executor count, so that idle executors are spread too.
            let worker_loads = self.worker_loads();
            let executor_count =
                |worker| self.worker_of.iter().filter(|at| **at == Some(worker)).count();
            let least =
                (0..self.workers.len()).min_by_key(|w| (worker_loads[*w], executor_count(*w)));
            self.worker_of[*executor] = least;
        }
        unassigned.is_empty()
    }

    fn worker_loads(&self) -> Vec<u64> {
        let mut sums = vec![0; self.workers.len()];
        for (at, load) in self.worker_of.iter().zip(&self.loads) {
            if let Some(at) = at {
                sums[*at] += load;
            }
        }
        sums
    }

    fn peak_load(&self) -> u64 {
        self.worker_loads().into_iter().max().unwrap_or(0)
    }

    /// Whether `load` is more than `per_mille` of the mean worker load.
    fn exceeds(&self, load: u64, per_mille: u64) -> bool {
        let total: u64 = self.loads.iter().sum();
        let wide = |a: u64, b: u64| u128::from(a) * u128::from(b);
        wide(load, self.workers.len() as u64 * 1_000) > wide(total, per_mille)
    }

    /// Makes the best move off the most loaded worker. Returns false if no move leaves both workers
    /// below that load.
    fn move_one(&mut self) -> bool {
        let loads = self.worker_loads();
        let index = (0..loads.len()).max_by_key(|index| (loads[*index], Reverse(*index)));
        let busiest = index.expect("a worker at least");
        let movable = |executor: &usize| self.worker_of[*executor] == Some(busiest);
        let executors = (0..self.worker_of.len()).filter(movable);
        let moves = executors.flat_map(|executor| (0..loads.len()).map(move |to| (executor, to)));
        let peak_after = |executor: usize, to: usize| {
            (loads[busiest] - self.loads[executor]).max(loads[to] + self.loads[executor])
        };
        let lowers = |&(executor, to): &(usize, usize)| {
            to != busiest && peak_after(executor, to) < loads[busiest]
        };
        let Some((executor, to)) =
            moves.filter(lowers).min_by_key(|(executor, to)| peak_after(*executor, *to))
        else {
            return false;
        };
        self.worker_of[executor] = Some(to);
        true
    }
}
