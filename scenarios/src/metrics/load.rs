//! How busy each component and each machine was.

use stormglass_engine::api::topology::Component;
use stormglass_engine::model::ids::TaskId;
use stormglass_engine::worker::Worker;
use stormglass_sim::machine::Device;
use stormglass_sim::node::MachineId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Rate;

use super::useful::Useful;
use super::{SAMPLE, per_second};
use crate::outcome::{ComponentFacts, LoadFacts};

#[cfg(test)]
mod tests;

/// A device that is busy for more of the time, in millionths, has no rest.
const NO_REST: u64 = 900_000;

/// What was seen of tasks and machines, as Flink once sampled back-pressure.
#[derive(Clone, Debug, Default)]
pub(crate) struct Load {
    /// How often somebody looked after tuples had been executed, and when that was last.
    looks: u64,
    worked_until: Instant,
    /// Tuples executed at the last look.
    executed: u64,
    /// By task: at how many of these looks it was held up by those that it sends to, and how many
    /// tuples waited for it at all of them together.
    held_up: Vec<u64>,
    waiting: Vec<u64>,
    /// The most bytes of memory that all processes together held at a look.
    peak_memory: u64,
    devices: Devices,
}

/// How often devices were busy while the job waited for a checkpoint or a restore.
#[derive(Clone, Debug, Default)]
struct Devices {
    /// Looks after this instant and this number of completed checkpoints count.
    since: (Instant, u64),
    looks: u64,
    busy: SortedMap<(MachineId, Device), u64>,
    /// Bytes that the disks of stores had moved at the first look and at the last one.
    stored: Option<(u64, u64)>,
    /// Looks since these disks last moved something.
    rested: u64,
    /// Looks at which these disks had moved something within the last second.
    storing: u64,
    /// The first look, and how many requests an object store had taken by then.
    requests: Option<(Instant, u64)>,
}

impl Load {
    /// Looks at the tasks of some workers, if anything was executed since the last time.
    pub(crate) fn look<'a>(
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
        self.looks += 1;
        let Load { held_up, waiting, .. } = self;
        held_up.resize(usize::from(tasks), 0);
        waiting.resize(usize::from(tasks), 0);
        for worker in workers {
            worker.pressure(|task| held_up[at(task)] += 1, |to, tuples| waiting[at(to)] += tuples);
        }
    }

    /// Takes note of the memory that all processes together hold now.
    pub(crate) fn look_at_memory(&mut self, bytes: u64) {
        self.peak_memory = self.peak_memory.max(bytes);
    }

    /// The most memory that was held at a look.
    pub(crate) fn peak_memory(&self) -> u64 {
        self.peak_memory
    }

    /// Looks at devices while the job waits for them. What was seen before `since`, an instant and
    /// a number of completed checkpoints, does not count.
    pub(crate) fn look_at_devices(
        &mut self,
        since: (Instant, u64),
        busy: impl Iterator<Item = (MachineId, Device)>,
        stored: u64,
    ) {
        if self.devices.since != since {
            self.devices = Devices { since, ..Devices::default() };
        }
        self.devices.looks += 1;
        busy.for_each(|device| *self.devices.busy.entry(device).or_default() += 1);
        let (first, last) = self.devices.stored.unwrap_or((stored, stored));
        self.devices.stored = Some((first, stored));
        self.devices.rested = if stored > last { 0 } else { self.devices.rested + 1 };
        self.devices.storing += u64::from(SAMPLE * self.devices.rested < Span::secs(1));
    }

    /// Bytes per second that stores have moved, if they did so nearly all the time while the job
    /// has waited for about this time.
    pub(crate) fn storing(&self, waited: Span) -> Option<u64> {
        let Devices { looks, storing, stored, .. } = &self.devices;
        let (first, last) = (*stored)?;
        let long = SAMPLE * *looks >= waited.scale(9, 10);
        (long && last > first && storing * 1_000_000 > looks * NO_REST)
            .then(|| per_second(last - first, SAMPLE * *looks) / 1_000)
    }

    /// Looks at the number of requests that an object store has taken, after the devices.
    pub(crate) fn look_at_requests(&mut self, now: Instant, taken: u64) {
        self.devices.requests.get_or_insert((now, taken));
    }

    /// Whether an object store has taken most of the requests that its limit allows, if the job has
    /// waited for at least this time. Those that were refused come again later.
    pub(crate) fn is_limited(&self, limit: Rate, waited: Span, now: Instant, taken: u64) -> bool {
        let Some((since, before)) = self.devices.requests else { return false };
        let needed = limit.time_for(taken.saturating_sub(before));
        now.since(since) >= waited && needed.scale(3, 2) > now.since(since)
    }

    /// The device that was busy all the time, if the job has waited for at least this time. Of
    /// several, the busiest.
    pub(crate) fn without_rest(&self, waited: Span) -> Option<(MachineId, Device)> {
        let Devices { looks, busy, .. } = &self.devices;
        if SAMPLE * *looks < waited {
            return None;
        }
        let (device, times) = busy.iter().max_by_key(|(_, times)| **times)?;
        (times * 1_000_000 > looks * NO_REST).then_some(*device)
    }

    /// When a task executed something last.
    pub(super) fn worked_until(&self) -> Instant {
        self.worked_until
    }

    /// Each component, from an instant until there was no more to do.
    pub(super) fn facts(&self, from: Instant, useful: &Useful) -> Vec<ComponentFacts> {
        let window = self.worked_until.since(from);
        let of = |all: &[u64], task: TaskId| all.get(at(task)).copied().unwrap_or(0);
        let facts = |component: &Component| {
            let tasks = component.tasks();
            let by_task: Vec<LoadFacts> = tasks
                .clone()
                .map(|task| LoadFacts {
                    busy: share(useful.busy(task), window),
                    back_pressured: of(&self.held_up, task) * 1_000_000 / self.looks.max(1),
                    ..self.flow(useful.executions(task), of(&self.waiting, task), window)
                })
                .collect();
            let executed = by_task.iter().map(|task| task.executed).sum();
            let waiting = tasks.map(|task| of(&self.waiting, task)).sum();
            let busy = by_task.iter().map(|task| task.busy);
            ComponentFacts {
                component: component.name.to_string(),
                tasks: component.parallelism,
                all: LoadFacts {
                    busy: busy.clone().sum::<u64>() / u64::from(component.parallelism),
                    back_pressured: by_task
                        .iter()
                        .map(|task| task.back_pressured)
                        .max()
                        .unwrap_or(0),
                    ..self.flow(executed, waiting, window)
                },
                busiest: busy.max().unwrap_or(0),
                by_task,
            }
        };
        useful.topology().components().iter().map(facts).collect()
    }

    /// Throughput and waiting time. `waiting` counts the waiting tuples of all looks.
    fn flow(&self, executed: u64, waiting: u64, window: Span) -> LoadFacts {
        let looks = self.looks.max(1);
        LoadFacts {
            executed,
            throughput: per_second(executed, window),
            waiting: waiting / looks,
            wait: window.scale(waiting, (executed * looks).max(1)),
            ..LoadFacts::default()
        }
    }
}

fn at(task: TaskId) -> usize {
    usize::from(task.0) - 1
}

fn share(busy: Span, window: Span) -> u64 {
    let share = u128::from(busy.as_nanos()) * 1_000_000 / u128::from(window.as_nanos().max(1));
    u64::try_from(share).unwrap_or(u64::MAX)
}
