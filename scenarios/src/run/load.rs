//! Samples the load of tasks and machines, and diagnoses overload.

use stormglass_engine::names::Probe;
use stormglass_engine::node::Node;
use stormglass_engine::observation::AbortReason;
use stormglass_engine::state::backend::MAX_MEMORY_STATE_BYTES;
use stormglass_format::scenario::{Phase, Role};
use stormglass_sim::machine::Device;
use stormglass_sim::time::Instant;
use stormglass_sim::units::Rate;

use super::Run;
use crate::outcome::{ResourceFacts, Why};
use crate::run::placement::ClusterLayout;

impl Run {
    /// Samples which tasks are under back-pressure, how many tuples wait for each, how much memory
    /// is in use, and which devices are busy.
    pub(super) fn sample_load(&mut self, now: Instant) {
        let (world, load) = (&self.world, &mut self.load);
        load.sample_memory(world.memory_in_use());
        let nodes = world.nodes().filter(|node| self.layout.contains(*node));
        let nodes = nodes.filter_map(|node| world.process(node));
        let workers = nodes.filter_map(|node| match node {
            Node::Worker(worker) => Some(&**worker),
            _ => None,
        });
        let work = world.watcher().metrics.work_done();
        load.sample_tasks(now, work, self.setup.topology.tasks(), workers);

        let since = self.healed_at.max(Instant::ZERO + self.input_duration);
        if now <= since || self.complete_at.is_some() {
            return;
        }
        let completed = world.watcher().metrics.completed_checkpoints();
        let phases = world.watcher().phases(now);
        let startup_phases = [Phase::Deployment, Phase::Restore, Phase::Rescale];
        let is_waiting = !phases.contains(Phase::BetweenCheckpoints)
            || startup_phases.iter().any(|of| phases.contains(*of));
        if is_waiting {
            let machines = self.layout.machines().chain(self.layout.shared_machines());
            let devices = machines.flat_map(|of| Device::ALL.map(|device| (of, device)));
            let stores = self.layout.machines_of(Role::Store).into_iter();
            load.sample_devices(
                (since, completed),
                devices.filter(|(of, device)| world.is_busy(*of, *device)),
                stores.filter_map(|machine| world.usage(machine)).map(|usage| usage.disk).sum(),
            );
            let requests = self.store_requests();
            self.load.sample_requests(now, requests);
        }
    }

    /// Returns the resources that all machines have used so far.
    pub(super) fn resources(&self) -> ResourceFacts {
        let mut all =
            ResourceFacts { peak_memory_bytes: self.load.peak_memory(), ..Default::default() };
        for usage in self.layout.machines().filter_map(|machine| self.world.usage(machine)) {
            all.cpu += usage.cpu;
            all.network_bytes += usage.network;
            all.disk_bytes += usage.disk;
        }
        all
    }

    /// Returns the number of requests that the object store has accepted; 0 without one.
    fn store_requests(&self) -> u64 {
        let store = self.layout.node(Role::Store, 1).and_then(|node| self.world.process(node));
        store.map_or(0, |store| if let Node::Store(store) = store { store.requests() } else { 0 })
    }

    /// Diagnoses checkpoints that are declined because the state exceeds the limit of the memory
    /// backend.
    pub(super) fn state_too_large(&self) -> Option<Why> {
        let is_refused = self.world.probe_hits(Probe::MemoryRefused) > 0;
        let declined = self.world.watcher().metrics.has_aborted(AbortReason::Declined);
        (is_refused && declined).then_some(Why::StateTooLarge { most: MAX_MEMORY_STATE_BYTES })
    }

    /// Diagnoses checkpoints that time out while the stores are still writing state.
    pub(super) fn checkpoints_too_slow(&self) -> Option<Why> {
        let timeout = self.setup.scenario.checkpoint.timeout;
        let expired = self.world.watcher().metrics.has_aborted(AbortReason::Expired);
        let rate = self.load.store_throughput(timeout).filter(|_| expired)?;
        Some(Why::CheckpointsTooSlow { timeout, rate })
    }

    /// Diagnoses a job that cannot finish because of the object store's request limit.
    pub(super) fn store_rate_limited(&self) -> Option<Why> {
        let scenario = &self.setup.scenario;
        let limit = scenario.store.objects?.requests;
        let (waited, now) = (scenario.checkpoint.timeout, self.world.now());
        let is_limited = self.load.is_rate_limited(limit, waited, now, self.store_requests());
        let Rate { records: requests, per } = limit;
        is_limited.then_some(Why::RequestsLimited { requests, per })
    }

    /// Diagnoses a job that cannot finish because a device is saturated. The samples must cover a
    /// whole checkpoint timeout since the last completed checkpoint.
    pub(super) fn saturated_machine(&self) -> Option<Why> {
        let (id, device) = self.load.saturated_device(self.setup.scenario.checkpoint.timeout)?;
        let spec = self.world.machine(id).expect("it was looked at");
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
}
