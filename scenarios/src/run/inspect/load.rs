//! Samples the load of tasks and machines, and diagnoses overload.

use stormglass_cluster::observation::AbortReason;
use stormglass_cluster::probes::Probe;
use stormglass_engine::node::Node;
use stormglass_engine::state_backend::MAX_MEMORY_STATE_BYTES;
use stormglass_format::scenario::{Phase, Role};
use stormglass_sim::machine::Device;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;
use stormglass_sim::units::Rate;
use stormglass_verdict::layout::ClusterLayout;

use crate::metrics::LoadSampler;
use crate::outcome::{ResourceFacts, Why};
use crate::run::cluster::SimulatedCluster;
use crate::run::faults::FaultInjector;
use crate::run::termination::Progress;

/// Samples which tasks are under back-pressure, how many tuples wait for each, how much memory
/// is in use, and which devices are busy.
pub(crate) fn sample(
    load: &mut LoadSampler,
    cluster: &SimulatedCluster,
    faults: &FaultInjector,
    progress: &Progress,
    now: Instant,
) {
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

    let since = faults.healed_at.max(Instant::ZERO + progress.input_duration);
    let since = if faults.next_due().is_some() { faults.healed_at } else { since };
    if now <= since || progress.complete_at.is_some() {
        return;
    }
    let completed = world.watcher().metrics.completed_checkpoints();
    let phases = world.watcher().phases(now);
    let startup_phases = [Phase::Deployment, Phase::Restore, Phase::Rescale];
    let is_starting = startup_phases.iter().any(|phase| phases.contains(*phase));
    let is_waiting = is_starting
        || !phases.contains(Phase::BetweenCheckpoints)
        || !cluster.setup.scenario.recovery.takes_checkpoints();
    if is_waiting {
        let machines = cluster.layout.machines().chain(cluster.layout.shared_machines());
        let devices = machines.flat_map(|machine| Device::ALL.map(|device| (machine, device)));
        let stores = cluster.layout.machines_of(Role::Store).into_iter();
        // Deployments that time out go to the workers in turn, so the first stands for all.
        let workers = cluster.layout.machines_of(Role::Worker);
        let is_busy = |&(machine, device): &(_, Device)| match is_starting
            && workers.first() == Some(&machine)
        {
            true => workers.iter().any(|worker| world.is_busy(*worker, device)),
            false => world.is_busy(machine, device),
        };
        load.sample_devices(
            (since, completed),
            devices.filter(is_busy),
            stores.filter_map(|machine| world.usage(machine)).map(|usage| usage.disk).sum(),
        );
        let requests = store_requests(cluster);
        load.sample_requests(now, requests);
    }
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

/// Returns the reason if the job is overloaded. With an explicit `phases.lull`, a finished job
/// is never overloaded.
pub(crate) fn overload_reason(
    load: &LoadSampler,
    cluster: &SimulatedCluster,
    progress: &Progress,
) -> Option<Why> {
    let finished = progress.complete_at.is_some();
    if finished && cluster.setup.scenario.phases.lull.is_some() {
        return None;
    }
    let metrics = &cluster.world.watcher().metrics;
    let scale = cluster.setup.scenario.effective_scale();
    let service = cluster.setup.scenario.sink.service * scale;
    let too_slow = metrics.overloaded_component(cluster.world.now(), finished, service, scale);
    let obstacle = || {
        state_too_large(cluster)
            .or_else(|| saturated_machine(load, cluster))
            .or_else(|| store_rate_limited(load, cluster))
            .or_else(|| checkpoints_too_slow(load, cluster))
            .or_else(|| restore_too_slow(cluster))
    };
    too_slow.or_else(|| obstacle().filter(|_| !finished))
}

/// Returns the number of requests that the object store has accepted; 0 without one.
fn store_requests(cluster: &SimulatedCluster) -> u64 {
    let store = cluster.layout.node(Role::Store, 1).and_then(|node| cluster.world.process(node));
    store.map_or(0, |store| if let Node::Store(store) = store { store.requests() } else { 0 })
}

/// Diagnoses checkpoints that are declined because the state exceeds the limit of the memory
/// backend.
fn state_too_large(cluster: &SimulatedCluster) -> Option<Why> {
    let is_refused = cluster.world.probe_hits(Probe::MemoryRefused) > 0;
    let declined = cluster.world.watcher().metrics.has_aborted(AbortReason::Declined);
    (is_refused && declined).then_some(Why::StateTooLarge { most: MAX_MEMORY_STATE_BYTES })
}

/// Diagnoses a worker that is still loading a snapshot, with CPU time for more than half the run.
fn restore_too_slow(cluster: &SimulatedCluster) -> Option<Why> {
    let (world, bandwidth) = (&cluster.world, cluster.setup.scenario.cluster.restore_bandwidth?.0);
    let is_loading = |node: &NodeId| {
        matches!(world.process(*node), Some(Node::Worker(worker)) if worker.is_loading_state())
            && world
                .usage(node.machine)
                .is_some_and(|usage| Instant::ZERO + usage.cpu * 2 > world.now())
    };
    let worker = world.nodes().filter(|node| cluster.layout.contains(*node)).find(is_loading)?;
    Some(Why::RestoreTooSlow { worker, bandwidth })
}

/// Diagnoses checkpoints that time out while the stores are still writing state.
fn checkpoints_too_slow(load: &LoadSampler, cluster: &SimulatedCluster) -> Option<Why> {
    let timeout = cluster.setup.scenario.checkpoint.timeout;
    let expired = cluster.world.watcher().metrics.has_aborted(AbortReason::Expired);
    let rate = load.store_throughput(timeout).filter(|_| expired)?;
    Some(Why::CheckpointsTooSlow { timeout, rate })
}

/// Diagnoses a job that cannot finish because of the object store's request limit.
fn store_rate_limited(load: &LoadSampler, cluster: &SimulatedCluster) -> Option<Why> {
    let scenario = &cluster.setup.scenario;
    let limit = scenario.store.objects?.requests;
    let (waited, now) = (scenario.checkpoint.timeout, cluster.world.now());
    let is_limited = load.is_rate_limited(limit, waited, now, store_requests(cluster));
    let Rate { records: requests, per } = limit;
    is_limited.then_some(Why::RequestsLimited { requests, per })
}

/// Diagnoses a job that cannot finish because a device is saturated. The samples must cover a
/// whole checkpoint timeout since the last completed checkpoint.
fn saturated_machine(load: &LoadSampler, cluster: &SimulatedCluster) -> Option<Why> {
    let (id, device) = load.saturated_device(cluster.setup.scenario.checkpoint.timeout)?;
    let spec = cluster.world.machine(id).expect("it was looked at");
    let machine = ClusterLayout::service(id);
    Some(match device {
        Device::Disk => Why::DiskOverloaded {
            machine,
            bandwidth: spec.disk.bytes_per_second,
            latency: spec.disk.latency,
            sync: spec.disk.sync_latency,
        },
        Device::Network => {
            Why::NetworkOverloaded { machine, bandwidth: spec.nic.unwrap_or(u64::MAX) }
        }
        Device::Cpu => Why::CpuOverloaded { machine, cores: spec.cores },
    })
}
