//! Samples the load of tasks and machines.

use stormglass_api::ids::TaskId;
use stormglass_engine::node::Node;
use stormglass_format::scenario::{Phase, Role};
use stormglass_sim::machine::Device;
use stormglass_sim::node::MachineId;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::bottleneck::Bottleneck;
use stormglass_verdict::layout::ClusterLayout;

use crate::metrics::LoadSampler;
use crate::metrics::utilization::{BusyTimes, Utilization};
use crate::outcome::ResourceFacts;
use crate::run::cluster::SimulatedCluster;
use crate::run::faults::FaultInjector;
use crate::run::termination::Progress;

/// Time between two resource samples. The prime factor 7 avoids aliasing with the job's periodic
/// work.
pub(super) const RESOURCE_INTERVAL: Span = Span::millis(700);

/// Samples which tasks are under back-pressure, how many tuples wait for each, and how much memory
/// is in use.
pub(crate) fn sample(load: &mut LoadSampler, cluster: &SimulatedCluster, now: Instant) {
    let world = &cluster.world;
    load.peak_memory = load.peak_memory.max(world.memory_in_use());
    let workers = cluster.workers().map(|(_, worker)| worker);
    let work = world.watcher().metrics.work_done();
    load.sample_tasks(now, work, cluster.setup.topology.tasks(), workers);
}

pub(crate) fn resources(load: &LoadSampler, cluster: &SimulatedCluster) -> ResourceFacts {
    let mut total = ResourceFacts { peak_memory_bytes: load.peak_memory, ..Default::default() };
    for usage in cluster.layout.machines().filter_map(|machine| cluster.world.usage(machine)) {
        total.cpu += usage.cpu;
        total.network_bytes += usage.network;
        total.disk_bytes += usage.disk;
    }
    total
}

/// Samples which resources an unfinished job keeps busy.
#[derive(Clone, Debug, Default)]
pub(crate) struct ResourceSampler {
    pub during_input: Utilization,
    /// Since the last fault or progress, except between two checkpoints.
    pub while_stuck: Utilization,
    sampled_at: Instant,
    /// The totals at the last sample.
    totals: WorkTotals,
}

/// The work of a cluster so far.
#[derive(Clone, Debug, Default)]
struct WorkTotals {
    /// CPU time of each task, in nanoseconds.
    task_nanos: Vec<u64>,
    store_requests: u64,
}

impl WorkTotals {
    /// Updates the totals. Returns the time for which tasks and stores were busy meanwhile.
    fn advance(&mut self, cluster: &SimulatedCluster) -> BusyTimes {
        let SimulatedCluster { world, layout, setup, .. } = cluster;
        let (metrics, mut busy) = (&world.watcher().metrics, BusyTimes::default());
        let increase =
            |total: &mut u64, new: u64| new.saturating_sub(std::mem::replace(total, new));
        self.task_nanos.resize(setup.topology.tasks().into(), 0);
        for (task, total) in (1..=u16::MAX).map(TaskId).zip(&mut self.task_nanos) {
            let nanos = increase(total, metrics.work.busy_time(task).as_nanos());
            busy.push(Bottleneck::Task(task), Span::nanos(nanos));
        }
        if let Some(objects) = setup.scenario.store.objects {
            let store = layout.node(Role::Store, 1).and_then(|node| world.process(node));
            let total = if let Some(Node::Store(store)) = store { store.requests() } else { 0 };
            let requests = increase(&mut self.store_requests, total);
            busy.push(Bottleneck::StoreRequests, objects.requests.time_for(requests));
        }
        busy
    }
}

impl ResourceSampler {
    pub(crate) fn sample(
        &mut self,
        cluster: &SimulatedCluster,
        faults: &FaultInjector,
        progress: &Progress,
    ) {
        let now = cluster.world.now();
        if now < self.sampled_at + RESOURCE_INTERVAL || progress.complete_at.is_some() {
            return;
        }
        let mut busy = self.totals.advance(cluster);
        add_machines(&mut busy, cluster);
        if now <= Instant::ZERO + progress.input_duration {
            self.during_input.add(RESOURCE_INTERVAL, &busy);
        }
        let is_between_checkpoints = cluster.setup.scenario.recovery.takes_checkpoints()
            && cluster.world.watcher().phases(now).contains(Phase::BetweenCheckpoints)
            && !is_starting(cluster);
        if progress.stuck_since(cluster, faults) > self.sampled_at {
            self.while_stuck = Utilization::default();
        } else if !is_between_checkpoints {
            self.while_stuck.add(RESOURCE_INTERVAL, &busy);
        }
        self.sampled_at = now;
    }
}

fn is_starting(cluster: &SimulatedCluster) -> bool {
    let phases = cluster.world.watcher().phases(cluster.world.now());
    [Phase::Deployment, Phase::Restore, Phase::Rescale].iter().any(|phase| phases.contains(*phase))
}

/// Adds all devices and services. Those that work now count as busy since the last sample.
fn add_machines(busy: &mut BusyTimes, cluster: &SimulatedCluster) {
    let SimulatedCluster { world, layout, .. } = cluster;
    let workers = layout.worker_machines();
    for machine in layout.machines().chain(layout.shared_machines()) {
        let node = ClusterLayout::service(machine);
        // Deployments that time out move from worker to worker, so the first worker represents all
        // of them.
        let stands_for_all = machine.0 == workers.start && is_starting(cluster);
        if !stands_for_all && world.is_idle(machine) {
            busy.skip(Device::ALL.len() + 1);
            continue;
        }
        for device in Device::ALL {
            let is_busy = match stands_for_all {
                true => workers.clone().any(|worker| world.is_busy(MachineId(worker), device)),
                false => world.is_busy(machine, device),
            };
            busy.push(Bottleneck::Device(node, device), RESOURCE_INTERVAL * u64::from(is_busy));
        }
        let is_serving = !workers.contains(&machine.0) && world.is_working(machine);
        busy.push(Bottleneck::Service(node), RESOURCE_INTERVAL * u64::from(is_serving));
    }
}
