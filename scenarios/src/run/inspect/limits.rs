//! Limits on the events and the memory of a run.
//!
//! Both are counted by the simulation, not read from the operating system, so a run ends at the
//! same event on every machine. Memory is an estimate: the state of all tasks, plus all that was
//! emitted or added to state since the last checkpoint, commit or restart. Channels, open
//! transactions and checkers may hold that much. The world adds the outputs of sinks, which stay.
//!
//! The world keeps a running total of these bytes, called *charged*, which never decreases.

use stormglass_api::ids::{Generation, TaskId};
use stormglass_engine::node::Node;
use stormglass_format::limits::{MAX_RUN_EVENTS, MAX_RUN_MEMORY};
use stormglass_inputs::records;
use stormglass_sim::node::Work;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::layout::ClusterLayout;

use crate::metrics::series::SAMPLE_INTERVAL;
use crate::outcome::Why;
use crate::run::cluster::SimulatedCluster;
use crate::run::faults::injection_time;
use crate::run::setup::Setup;

/// Additional allowance for each input record.
const PER_RECORD: Work = Work { events: 1_000, bytes: 8_000 };
/// Additional allowance for each byte of the input.
const PER_BYTE: Work = Work { events: 4, bytes: 64 };
/// Additional events per machine, task and planned second, for heartbeats and checkpoints.
const IDLE_EVENTS: u64 = 100;
const MAX_IDLE_EVENTS: u64 = 200_000_000;
/// Number of copies of the state: in the task, in the oracle, and in the snapshots that are
/// retained or being made.
const STATE_COPIES: u64 = 6;

/// The limits of a run, and its use of memory.
#[derive(Clone, Debug, Default)]
pub(crate) struct Limits {
    max: Work,
    /// Completed checkpoints plus committed offsets, and the generation, at the last sample.
    epoch: (u64, Generation),
    /// Charged bytes when `epoch` last changed.
    released: u64,
    /// Bytes of state at the last measurement.
    state: u64,
    /// Charged bytes at that measurement.
    measured: u64,
    /// Skipped quiet time, which has no samples.
    pub(crate) skipped: Span,
}

impl Limits {
    /// Uses the limits that the scenario states, or else derives them from its input.
    pub(crate) fn new(setup: &Setup) -> Limits {
        let (stated, default) = (setup.scenario.limits, allowance(setup));
        let max = Work {
            events: stated.events.unwrap_or(MAX_RUN_EVENTS + default.events),
            bytes: stated.memory.map_or(MAX_RUN_MEMORY + default.bytes, |size| size.0),
        };
        Limits { max, ..Limits::default() }
    }

    /// Returns the world's work limit until the next sample. Each sample counts as an event.
    pub(crate) fn world_limit(&self, now: Instant) -> Work {
        Work {
            events: self
                .max
                .events
                .saturating_sub((now - self.skipped).nanos() / SAMPLE_INTERVAL.as_nanos()),
            bytes: self.released.saturating_add(self.max.bytes).saturating_sub(self.state),
        }
    }

    /// Updates the memory estimate and the world's work limit.
    pub(crate) fn sample(&mut self, cluster: &mut SimulatedCluster, now: Instant) {
        let (observer, charged) = (cluster.world.watcher(), cluster.world.work().bytes);
        let commits = observer.metrics.checkpoints.completed + observer.metrics.committed_offsets();
        let epoch = (commits, observer.protocols.generations.generation);
        if epoch != self.epoch {
            (self.epoch, self.released) = (epoch, charged);
            // A measurement reads all state, so it is made only after an eighth of the limit has
            // been charged.
            if charged - self.measured > self.max.bytes / 8 {
                let processes =
                    cluster.world.nodes().filter_map(|node| cluster.world.process(node));
                let bytes = processes.map(|process| match process {
                    Node::Worker(worker) => worker.state_footprint(),
                    _ => 0,
                });
                (self.state, self.measured) = (STATE_COPIES * bytes.sum::<u64>(), charged);
            }
        }
        let limit = self.world_limit(now);
        cluster.world.limit_work(limit);
    }

    pub(crate) fn exceeded(&self, cluster: &SimulatedCluster) -> Option<Why> {
        let (exceeded, max) = (cluster.world.exceeded()?, self.max);
        // Task ids are ambiguous if there are submitted topologies.
        let part = exceeded.part.filter(|_| cluster.world.watcher().submitted.is_empty());
        let task = part.and_then(|part| u16::try_from(part).ok()).map(TaskId);
        Some(match exceeded.is_memory {
            true => Why::MemoryLimit { limit: max.bytes, task },
            false => Why::EventLimit { limit: max.events, task },
        })
    }
}

/// Returns the work allowed for the input, the cluster and the planned duration, including the
/// other jobs.
fn allowance(setup: &Setup) -> Work {
    let Setup { scenario, topology, log, plan, submitted, upstream, .. } = setup;
    let bytes: u64 = log.partitions.iter().map(|partition| partition.bytes()).sum();
    let last_fault = plan.faults.iter().filter_map(injection_time).max().unwrap_or(Instant::ZERO);
    let redeployments =
        plan.operations.iter().filter_map(|planned| planned.operation.redeployment());
    let downtime = redeployments.map(|how| how.downtime.as_nanos()).fold(0, u64::saturating_add);
    let busy_nanos =
        records::duration(log).as_nanos().max(last_fault.nanos()).saturating_add(downtime);
    let convergence_timeout = plan.drain_timeout(scenario, records::duration(log));
    // The convergence timeout counts twice.
    let seconds = busy_nanos / 1_000_000_000 + convergence_timeout.as_nanos() / 500_000_000;
    let size = ClusterLayout::new(scenario).machines().len() as u64 + u64::from(topology.tasks());
    let idle = seconds.saturating_mul(size * IDLE_EVENTS).min(MAX_IDLE_EVENTS);
    let this_job = Work {
        events: log.len() * PER_RECORD.events + bytes * PER_BYTE.events + idle,
        bytes: log.len() * PER_RECORD.bytes + bytes * PER_BYTE.bytes,
    };
    let others =
        submitted.iter().map(|job| &job.setup).chain(upstream.iter().map(|job| &job.setup));
    others.map(allowance).fold(this_job, |sum, other| Work {
        events: sum.events + other.events,
        bytes: sum.bytes + other.bytes,
    })
}
