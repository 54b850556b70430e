//! Load-driven reassignment: measuring load, and deciding when to act on it.
//!
//! Workers count their work in a [`LoadCounter`] and send [`LoadReport`]s with the counts since the
//! previous report. The coordinator's [`LoadMeter`] turns them into rates over a window. [`is_due`]
//! determines whether the rates call for a new assignment, which
//! [`Scheduler::Load`](stormglass_cluster::cluster::control::Scheduler::Load) then makes.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use stormglass_api::ids::{Generation, TaskId};
use stormglass_cluster::cluster::control::RebalanceSettings;
use stormglass_cluster::model::assignment::{LoadReport, TaskLoad};
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use super::schedule::Executor;

#[cfg(test)]
mod tests;

/// Tuples and CPU time of a worker's tasks since its last load report.
#[derive(Clone, Debug)]
pub struct LoadCounter {
    generation: Generation,
    report_count: u32,
    last_report_at: Instant,
    tasks: SortedMap<TaskId, (u64, Span)>,
}

impl LoadCounter {
    /// Starts counting for a worker's tasks in a generation.
    pub fn new(
        generation: Generation,
        tasks: impl IntoIterator<Item = TaskId>,
        now: Instant,
    ) -> Self {
        let tasks = tasks.into_iter().map(|task| (task, (0, Span::ZERO))).collect();
        LoadCounter { generation, report_count: 0, last_report_at: now, tasks }
    }

    /// Adds executed tuples, and the total CPU time that they took, to a task.
    ///
    /// # Panics
    /// If the task does not run on this worker.
    pub fn add(&mut self, task: TaskId, executed: u64, cpu: Span) {
        let (total_executed, total_cpu) = self.tasks.get_mut(&task).expect("a task of this worker");
        *total_executed += executed;
        *total_cpu += cpu;
    }

    /// Excludes skipped quiet time from the next report, where it would dilute the measured load.
    pub(crate) fn on_skip(&mut self, length: Span) {
        self.last_report_at += length;
    }

    /// Returns the load since the previous report and resets the counts.
    pub fn report(&mut self, now: Instant) -> LoadReport {
        self.report_count += 1;
        let duration = now.since(core::mem::replace(&mut self.last_report_at, now));
        let take = |(task, sum): (&TaskId, &mut (u64, Span))| {
            let (executed, cpu) = core::mem::take(sum);
            TaskLoad { task: *task, executed, cpu }
        };
        let tasks = self.tasks.iter_mut().map(take).collect();
        LoadReport { generation: self.generation, number: self.report_count, duration, tasks }
    }
}

/// Turns the reports of one generation into rates over a window.
#[derive(Clone, Debug)]
pub struct LoadMeter {
    window: Span,
    generation: Generation,
    workers: SortedMap<NodeId, ReportWindow>,
}

/// The latest reports of one worker, oldest first.
///
/// Invariant: there is only one report, or all but the oldest cover less than the window.
#[derive(Clone, Debug, Default)]
struct ReportWindow {
    covered: Span,
    loads: VecDeque<LoadReport>,
}

impl LoadMeter {
    /// Creates a meter that averages load over `window`.
    pub fn new(window: Span) -> Self {
        LoadMeter { window, generation: Generation(0), workers: SortedMap::new() }
    }

    /// Discards all measurements and accepts only reports of `generation` from now on.
    pub fn reset(&mut self, generation: Generation) {
        self.generation = generation;
        self.workers.clear();
    }

    /// Adds a report. Returns false if it belongs to another generation, is a duplicate, or is out
    /// of order.
    pub fn on_report(&mut self, worker: NodeId, load: LoadReport) -> bool {
        if load.generation != self.generation {
            return false;
        }
        let reports = self.workers.entry(worker).or_default();
        if reports.loads.back().is_some_and(|last| load.number <= last.number) {
            return false;
        }
        reports.covered += load.duration;
        reports.loads.push_back(load);
        while reports.loads.len() > 1 && reports.covered - reports.loads[0].duration >= self.window
        {
            let oldest = reports.loads.pop_front().expect("more than one");
            reports.covered = reports.covered - oldest.duration;
        }
        let durations = reports.loads.iter().map(|load| load.duration.as_nanos());
        assert_eq!(
            reports.covered.as_nanos(),
            durations.sum::<u64>(),
            "a window covers the time of its reports"
        );
        true
    }

    /// Whether a worker's reports cover a whole window.
    pub fn has_full_window(&self, worker: NodeId) -> bool {
        self.workers.get(&worker).is_some_and(|reports| reports.covered >= self.window)
    }

    /// The CPU load of each task of a worker, in per mille of a core; none until its reports cover
    /// a window.
    pub fn rates(&self, worker: NodeId) -> Option<SortedMap<TaskId, u32>> {
        let reports = self.workers.get(&worker).filter(|_| self.has_full_window(worker))?;
        let mut sums: SortedMap<TaskId, Span> = SortedMap::new();
        for load in reports.loads.iter().flat_map(|report| &report.tasks) {
            *sums.entry(load.task).or_default() += load.cpu;
        }
        let rate = |cpu: Span| match reports.covered.as_nanos() {
            0 => 0,
            covered => u32::try_from(cpu.scale(1_000, covered).as_nanos()).unwrap_or(u32::MAX),
        };
        Some(sums.into_iter().map(|(task, sum)| (task, rate(sum))).collect())
    }

    /// The CPU load of a worker, in per mille of a core; none until its reports cover a window.
    pub fn worker_load(&self, worker: NodeId) -> Option<u32> {
        let rates = self.rates(worker)?;
        Some(rates.values().fold(0, |sum, rate| sum.saturating_add(*rate)))
    }

    /// Returns the CPU load of each executor, in per mille of a core, as the scheduler needs it;
    /// `None` until the reports of all `workers` cover a window.
    pub fn executor_loads(&self, executors: &[Executor], workers: &[NodeId]) -> Option<Vec<u32>> {
        let mut rates: SortedMap<TaskId, u32> = SortedMap::new();
        for worker in workers {
            rates.extend(self.rates(*worker)?);
        }
        let load = |executor: &Executor| {
            let tasks = executor.tasks().filter_map(|task| rates.get(&task));
            tasks.fold(0u32, |sum, rate| sum.saturating_add(*rate))
        };
        Some(executors.iter().map(load).collect())
    }
}

/// Input of [`is_due`].
#[derive(Clone, Copy, Debug)]
pub struct RebalanceFacts<'a> {
    /// Current time on the leader's clock.
    pub now: Instant,
    /// Time at which the current assignment started to run; `None` if it is not running.
    pub running_since: Option<Instant>,
    /// Load of each usable worker over the last window, in per mille of a core. 0 for a worker
    /// without tasks, `None` for one that was not measured long enough.
    pub loads: &'a [Option<u32>],
    /// The imbalance threshold and the cool-down.
    pub settings: &'a RebalanceSettings,
}

/// Whether the load is uneven enough for a new assignment, and the cool-down is over.
pub fn is_due(facts: &RebalanceFacts<'_>) -> bool {
    let loads: Option<Vec<u64>> = facts.loads.iter().map(|load| load.map(u64::from)).collect();
    let (Some(since), Some(loads)) = (facts.running_since, loads) else {
        return false;
    };
    let Some(peak) = loads.iter().max() else { return false };
    let (settings, total) = (facts.settings, loads.iter().sum::<u64>());
    // Compare the peak with the mean (total / workers), in per mille.
    let scaled = peak * loads.len() as u64 * 1_000;
    let is_overloaded = scaled > total * u64::from(settings.threshold_permille);
    is_overloaded
        && *peak >= u64::from(settings.busy_permille)
        && facts.now >= since + settings.cool_down
}
