//! One topology in a run: its cluster, and the parts that disturb and watch it.

use stormglass_sim::time::Instant;

use super::cluster::SimulatedCluster;
use super::faults::FaultInjector;
use super::inspect::Inspector;
use super::load;
use super::progress::Progress;
use super::service_restarts::ServiceRestarter;
use super::setup::Setup;
use crate::metrics::event_times::EventTimes;
use crate::metrics::{LoadSampler, RecoveryMeasurement};
use crate::run::placement::ClusterLayout;

/// The parts that drive and measure one topology.
#[derive(Clone, Debug)]
pub(super) struct TopologyRun {
    pub cluster: SimulatedCluster,
    pub faults: FaultInjector,
    pub services: ServiceRestarter,
    pub inspector: Inspector,
    pub progress: Progress,
    pub load: LoadSampler,
    /// Event time in the partitions of the input.
    pub event_times: EventTimes,
    pub recovery_measurement: RecoveryMeasurement,
}

impl TopologyRun {
    /// Unless `is_first` is set, the world is empty and the first topology injects the faults.
    pub(super) fn new(setup: Setup, layout: ClusterLayout, is_first: bool) -> Self {
        let cluster = SimulatedCluster::new(setup, layout, is_first);
        TopologyRun {
            faults: FaultInjector::new(&cluster.setup.plan, is_first),
            services: ServiceRestarter::default(),
            inspector: Inspector::default(),
            progress: Progress::new(&cluster.setup),
            load: LoadSampler::default(),
            event_times: EventTimes::default(),
            recovery_measurement: RecoveryMeasurement::Off,
            cluster,
        }
    }

    /// Whether the input comes from a failed upstream run. Such a run cannot be judged.
    pub(super) fn has_failed_upstream(&self) -> bool {
        self.cluster.setup.topic.as_ref().is_some_and(|topic| !topic.held)
    }

    /// Does the periodic work of all parts. Their order affects the digest.
    pub(super) fn sample(&mut self, now: Instant) {
        let TopologyRun { cluster, faults, services, inspector, progress, .. } = self;
        progress.end_rare_events(cluster, faults, now);
        services.restart_services(cluster, faults);
        cluster.record_lifetimes();
        faults.sample_armed(cluster);
        progress.sample(cluster, now);
        load::sample(&mut self.load, cluster, faults, progress, now);
        inspector.inspect(cluster, faults, &mut self.event_times);
        let suspects = cluster.world.watcher().metrics.suspects();
        let deaths: Vec<_> = suspects.map(|node| (node, cluster.world.died_at(node))).collect();
        cluster.world.watcher_mut().metrics.sample(now, &deaths);
        progress.sample_completion(cluster, now);
    }

    /// Handles the checkpoint events that the observer has queued.
    pub(super) fn drain_storage_events(&mut self) {
        for event in std::mem::take(&mut self.cluster.world.watcher_mut().storage_events) {
            self.inspector.on_storage_event(&mut self.cluster, &self.faults, event);
        }
    }

    pub(super) fn is_over(&self) -> bool {
        let TopologyRun { cluster, faults, progress, .. } = self;
        let is_overloaded = || load::overload_reason(&self.load, cluster, progress).is_some();
        progress.is_over(cluster, faults, is_overloaded)
    }
}
