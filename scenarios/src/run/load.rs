//! How busy tasks and machines are, looked at from outside.

use stormglass_engine::names::Probe;
use stormglass_engine::node::Node;
use stormglass_engine::observation::AbortReason;
use stormglass_engine::state::backend::MEMORY_MOST;
use stormglass_format::scenario::{Phase, Role};
use stormglass_sim::machine::Device;
use stormglass_sim::time::Instant;
use stormglass_sim::units::Rate;

use super::Run;
use crate::outcome::{ResourceFacts, Why};
use crate::run::placement::Places;

impl Run {
    /// Samples which tasks are under back-pressure, how many tuples wait for each, how much memory
    /// is in use, and which devices are busy.
    pub(super) fn look_at_load(&mut self, now: Instant) {
        let (world, load) = (&self.world, &mut self.load);
        load.look_at_memory(world.memory_in_use());
        let nodes = world.nodes().filter(|node| self.places.has(*node));
        let nodes = nodes.filter_map(|node| world.process(node));
        let workers = nodes.filter_map(|node| match node {
            Node::Worker(worker) => Some(&**worker),
            _ => None,
        });
        let work = world.watcher().metrics.work_done();
        load.look(now, work, self.setup.topology.tasks(), workers);

        let since = self.healed.max(Instant::ZERO + self.duration);
        if now <= since || self.complete_at.is_some() {
            return;
        }
        let completed = world.watcher().metrics.completed();
        let phases = world.watcher().moment(now);
        let starts = [Phase::Deployment, Phase::Restore, Phase::Rescale];
        let waits =
            !phases.are(Phase::BetweenCheckpoints) || starts.iter().any(|of| phases.are(*of));
        if waits {
            let machines = self.places.machines().chain(self.places.shared_machines());
            let devices = machines.flat_map(|of| Device::ALL.map(|device| (of, device)));
            let stores = self.places.machines_of(Role::Store).into_iter();
            load.look_at_devices(
                (since, completed),
                devices.filter(|(of, device)| world.is_busy(*of, *device)),
                stores.filter_map(|machine| world.usage(machine)).map(|usage| usage.disk).sum(),
            );
            let requests = self.requests();
            self.load.look_at_requests(now, requests);
        }
    }

    /// What all machines have used so far.
    pub(super) fn resources(&self) -> ResourceFacts {
        let mut all =
            ResourceFacts { peak_memory_bytes: self.load.peak_memory(), ..Default::default() };
        for usage in self.places.machines().filter_map(|machine| self.world.usage(machine)) {
            all.cpu += usage.cpu;
            all.network_bytes += usage.network;
            all.disk_bytes += usage.disk;
        }
        all
    }

    /// The number of requests that the object store has taken, if there is one.
    fn requests(&self) -> u64 {
        let store = self.places.node(Role::Store, 1).and_then(|node| self.world.process(node));
        store.map_or(0, |store| if let Node::Store(store) = store { store.requests() } else { 0 })
    }

    /// The limit of state in the coordinators' memory, if it keeps checkpoints from completing.
    pub(super) fn refused_state(&self) -> Option<Why> {
        let is_refused = self.world.probe_hits(Probe::MemoryRefused) > 0;
        let declined = self.world.watcher().metrics.has_aborted(AbortReason::Declined);
        (is_refused && declined).then_some(Why::StateTooLarge { most: MEMORY_MOST })
    }

    /// The timeout of checkpoints, if state was still being written each time when it was over.
    pub(super) fn short_timeout(&self) -> Option<Why> {
        let timeout = self.setup.scenario.checkpoint.timeout;
        let expired = self.world.watcher().metrics.has_aborted(AbortReason::Expired);
        let rate = self.load.storing(timeout).filter(|_| expired)?;
        Some(Why::CheckpointsTooSlow { timeout, rate })
    }

    /// The object store, if its limit of requests keeps the job from finishing.
    pub(super) fn limited_requests(&self) -> Option<Why> {
        let scenario = &self.setup.scenario;
        let limit = scenario.store.objects?.requests;
        let (waited, now) = (scenario.checkpoint.timeout, self.world.now());
        let is_limited = self.load.is_limited(limit, waited, now, self.requests());
        let Rate { records: requests, per } = limit;
        is_limited.then_some(Why::RequestsLimited { requests, per })
    }

    /// The machine that keeps the job from finishing because a device of it has no rest. Where no
    /// checkpoint has had its whole time since the last one completed, it is something else.
    pub(super) fn busy_machine(&self) -> Option<Why> {
        let (id, device) = self.load.without_rest(self.setup.scenario.checkpoint.timeout)?;
        let spec = self.world.machine(id).expect("it was looked at");
        let machine = Places::service(id);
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
