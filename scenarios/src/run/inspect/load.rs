//! Samples the load of tasks and machines.

use stormglass_api::ids::TaskId;
use stormglass_engine::node::Node;
use stormglass_format::scenario::{Phase, Role};
use stormglass_sim::machine::Device;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::bottleneck::Bottleneck;
use stormglass_verdict::layout::ClusterLayout;

use crate::metrics::LoadSampler;
use crate::metrics::utilization::Utilization;
use crate::outcome::ResourceFacts;
use crate::run::cluster::SimulatedCluster;
use crate::run::faults::FaultInjector;
use crate::run::termination::Progress;

/// Time between two samples of resources; 7 is prime, to meet all phases of the job.
const RESOURCE_INTERVAL: Span = Span::millis(700);

/// Samples which tasks are under back-pressure, how many tuples wait for each, and how much memory
/// is in use.
pub(crate) fn sample(load: &mut LoadSampler, cluster: &SimulatedCluster, now: Instant) {
    let world = &cluster.world;
    load.peak_memory = load.peak_memory.max(world.memory_in_use());
    let nodes = world.nodes().filter(|node| cluster.layout.contains(*node));
    let nodes = nodes.filter_map(|node| world.process(node));
    let workers = nodes.filter_map(|node| match node {
        Node::Worker(worker) => Some(&**worker),
        _ => None,
    });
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
    /// Since the last fault or progress, even if checkpoints complete without any.
    pub since_progress: Utilization,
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
    store_bytes: u64,
}

impl WorkTotals {
    fn new(cluster: &SimulatedCluster) -> Self {
        let SimulatedCluster { world, layout, setup, .. } = cluster;
        let busy_nanos = |task| world.watcher().metrics.useful.busy_time(TaskId(task)).as_nanos();
        let store = layout.node(Role::Store, 1).and_then(|node| world.process(node));
        let stores = layout.machines_of(Role::Store).into_iter();
        WorkTotals {
            task_nanos: (1..=setup.topology.tasks()).map(busy_nanos).collect(),
            store_requests: if let Some(Node::Store(store)) = store { store.requests() } else { 0 },
            store_bytes: stores.filter_map(|store| world.usage(store)).map(|used| used.disk).sum(),
        }
    }

    /// Returns the time for which tasks and stores were busy since the previous sample.
    fn busy_since(&self, before: &Self, cluster: &SimulatedCluster) -> Vec<(Bottleneck, Span)> {
        let earlier = before.task_nanos.iter().copied().chain(std::iter::repeat(0));
        let times = self.task_nanos.iter().zip(earlier).map(|(now, then)| now.saturating_sub(then));
        let tasks = (1..=u16::MAX).map(|task| Bottleneck::Task(TaskId(task)));
        let mut busy = Vec::from_iter(tasks.zip(times.map(Span::nanos)));
        if let Some(objects) = cluster.setup.scenario.store.objects {
            let requests = self.store_requests.saturating_sub(before.store_requests);
            busy.push((Bottleneck::StoreRequests, objects.requests.time_for(requests)));
        }
        let is_transferring = self.store_bytes > before.store_bytes
            && cluster.world.watcher().metrics.has_expired_checkpoints();
        busy.push((Bottleneck::StateTransfer, RESOURCE_INTERVAL * u64::from(is_transferring)));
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
        let totals = WorkTotals::new(cluster);
        let mut busy = totals.busy_since(&self.totals, cluster);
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
        if progress.advanced_at.max(faults.healed_at) > self.sampled_at {
            self.since_progress = Utilization::default();
        } else {
            self.since_progress.add(RESOURCE_INTERVAL, &busy);
        }
        (self.sampled_at, self.totals) = (now, totals);
    }
}

fn is_starting(cluster: &SimulatedCluster) -> bool {
    let phases = cluster.world.watcher().phases(cluster.world.now());
    [Phase::Deployment, Phase::Restore, Phase::Rescale].iter().any(|phase| phases.contains(*phase))
}

/// Adds all devices and services. Those that work now count as busy since the last sample.
fn add_machines(busy: &mut Vec<(Bottleneck, Span)>, cluster: &SimulatedCluster) {
    let SimulatedCluster { world, layout, .. } = cluster;
    let workers = layout.machines_of(Role::Worker);
    busy.reserve(world.machine_count() * (Device::ALL.len() + 1));
    for machine in layout.machines().chain(layout.shared_machines()) {
        let node = ClusterLayout::service(machine);
        // Deployments that time out go to the workers in turn, so the first stands for all.
        let stands_for_all = workers.first() == Some(&machine) && is_starting(cluster);
        let machines = if stands_for_all { &workers[..] } else { std::slice::from_ref(&machine) };
        for device in Device::ALL {
            let is_busy = machines.iter().any(|machine| world.is_busy(*machine, device));
            busy.push((Bottleneck::Device(node, device), RESOURCE_INTERVAL * u64::from(is_busy)));
        }
        let is_serving = world.is_working(machine) && !workers.contains(&machine);
        busy.push((Bottleneck::Service(node), RESOURCE_INTERVAL * u64::from(is_serving)));
    }
}
