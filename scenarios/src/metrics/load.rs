//! Utilization of components.

use stormglass_api::ids::TaskId;
use stormglass_api::topology::Component;
use stormglass_engine::worker::Worker;
use stormglass_sim::time::{Instant, Span};

use super::milli_per_second;
use super::progress::ProgressTracker;
use crate::metrics::series::SAMPLE_INTERVAL;
use crate::outcome::account::share_ppm;
use crate::outcome::{ComponentFacts, LoadFacts};

#[cfg(test)]
mod tests;

/// Number of sample intervals between two sparse samples. It is prime, to avoid aliasing with the
/// job's periodic work.
const SPARSE_STRIDE: u64 = 23;

/// Samples the load of tasks, like Flink's former back-pressure sampling.
#[derive(Clone, Debug, Default)]
pub(crate) struct LoadSampler {
    /// Whether channels are sampled only rarely, as in a scaled-down run, which is long and has few
    /// records.
    is_sparse: bool,
    /// Number of samples before which tuples had been executed.
    samples: u64,
    /// Time of the last such sample.
    pub(super) worked_until: Instant,
    /// Number of tuples executed up to the last sample.
    executed: u64,
    /// By task: number of samples in which it was back-pressured.
    back_pressured: Vec<u64>,
    /// By task: number of queued input tuples, summed over all samples.
    waiting: Vec<u64>,
    /// Maximum sampled memory of all processes together, in bytes.
    pub(crate) peak_memory: u64,
}

impl LoadSampler {
    pub(crate) fn new(is_sparse: bool) -> Self {
        LoadSampler { is_sparse, ..LoadSampler::default() }
    }

    /// Samples the tasks of `workers`, unless nothing was executed since the last sample.
    pub(crate) fn sample_tasks<'a>(
        &mut self,
        now: Instant,
        executed: u64,
        tasks: u16,
        workers: impl Iterator<Item = &'a Worker>,
    ) {
        if executed == self.executed {
            return;
        }
        (self.executed, self.worked_until) = (executed, now);
        if self.is_sparse
            && !(now.nanos() / SAMPLE_INTERVAL.as_nanos()).is_multiple_of(SPARSE_STRIDE)
        {
            return;
        }
        self.samples += 1;
        let LoadSampler { back_pressured, waiting, .. } = self;
        back_pressured.resize(usize::from(tasks), 0);
        waiting.resize(usize::from(tasks), 0);
        for worker in workers {
            worker.visit_backpressure(
                |task| back_pressured[task.index()] += 1,
                |to, tuples| waiting[to.index()] += tuples,
            );
        }
    }

    /// Returns the load of each component, from `from` until the last execution.
    pub(super) fn facts(&self, from: Instant, work: &ProgressTracker) -> Vec<ComponentFacts> {
        let window = self.worked_until.since(from);
        let count_of = |sums: &[u64], task: TaskId| sums.get(task.index()).copied().unwrap_or(0);
        let task_load = |task| LoadFacts {
            busy: share_ppm(work.busy_time(task), window),
            back_pressured: count_of(&self.back_pressured, task) * 1_000_000 / self.samples.max(1),
            ..self.flow(work.executions(task), count_of(&self.waiting, task), window)
        };
        let facts = |component: &Component| {
            let by_task = Vec::from_iter(component.tasks().map(task_load));
            let executed = by_task.iter().map(|task| task.executed).sum();
            let waiting = component.tasks().map(|task| count_of(&self.waiting, task)).sum();
            let back_pressured = by_task.iter().map(|task| task.back_pressured);
            let busy = by_task.iter().map(|task| task.busy);
            ComponentFacts {
                component: component.name.to_string(),
                tasks: component.parallelism,
                all: LoadFacts {
                    busy: busy.clone().sum::<u64>() / u64::from(component.parallelism),
                    back_pressured: back_pressured.fold(0, u64::max),
                    ..self.flow(executed, waiting, window)
                },
                busiest: busy.max().unwrap_or(0),
                by_task,
            }
        };
        work.topology.components().iter().map(facts).collect()
    }

    /// Computes throughput and waiting time. `waiting` is the sum of the queued tuples over all
    /// samples.
    fn flow(&self, executed: u64, waiting: u64, window: Span) -> LoadFacts {
        let samples = self.samples.max(1);
        LoadFacts {
            executed,
            throughput: milli_per_second(executed, window),
            waiting: waiting / samples,
            // The mean wait is the mean queue length divided by the throughput.
            wait: window.scale(waiting, (executed * samples).max(1)),
            ..LoadFacts::default()
        }
    }
}
