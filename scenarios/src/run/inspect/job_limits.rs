//! The settings that limit the work of a job: how often it exceeds each, and how each is raised.

use std::sync::Arc;

use stormglass_api::topology::{ServiceBinding, Topology};
use stormglass_cluster::connector::BoundConnector;
use stormglass_cluster::observation::Suspicion;
use stormglass_cluster::probes::Probe;
use stormglass_connectors::kafka::KafkaSettings;
use stormglass_format::scenario::StateBackend;
use stormglass_sim::time::Span;
use stormglass_sim::units::Names;

use crate::run::cluster::SimulatedCluster;
use crate::run::setup::Setup;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Names)]
pub(crate) enum JobLimit {
    PollInterval,
    CheckpointTimeout,
    MessageTimeout,
    DeployTimeout,
    HeartbeatTimeout,
    TransactionTimeout,
    Retention,
    MemoryBackend,
}

/// Number of times that each limit was exceeded.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LimitCounts([u64; JobLimit::ALL.len()]);

impl LimitCounts {
    pub(crate) fn of(cluster: &SimulatedCluster) -> Self {
        let hits = |probe| cluster.world.probe_hits(probe);
        let metrics = &cluster.world.watcher().metrics;
        LimitCounts(std::array::from_fn(|index| match JobLimit::ALL[index] {
            JobLimit::PollInterval => hits(Probe::PartitionsLost),
            JobLimit::CheckpointTimeout => hits(Probe::CheckpointExpired),
            JobLimit::MessageTimeout => hits(Probe::TreeTimedOut) + hits(Probe::StepFailed),
            JobLimit::DeployTimeout => metrics.restarts_for(Suspicion::DeployTimeout),
            JobLimit::HeartbeatTimeout => metrics.restarts_for(Suspicion::HeartbeatTimeout),
            JobLimit::TransactionTimeout => hits(Probe::TransactionExpired),
            JobLimit::Retention => hits(Probe::InputTrimmed),
            JobLimit::MemoryBackend => hits(Probe::MemoryRefused),
        }))
    }

    /// Returns the limits that were exceeded after these counts were taken.
    pub(crate) fn exceeded_since(self, cluster: &SimulatedCluster) -> Vec<JobLimit> {
        let current = LimitCounts::of(cluster);
        let has_risen = |limit: &JobLimit| current.0[*limit as usize] > self.0[*limit as usize];
        JobLimit::ALL.iter().copied().filter(has_risen).collect()
    }
}

impl JobLimit {
    /// Raises the limit in `setup`. Returns the keys that have changed, with their new values.
    pub(crate) fn raise(self, setup: &mut Setup, factor: u64) -> Vec<(String, String)> {
        let scenario = Arc::make_mut(&mut setup.scenario);
        let extend = |key: &str, time: &mut Span| {
            *time = *time * factor;
            vec![(key.to_string(), time.to_string())]
        };
        match self {
            JobLimit::CheckpointTimeout => {
                extend("checkpoint.timeout", &mut scenario.checkpoint.timeout)
            }
            JobLimit::MessageTimeout => {
                extend("acking.message-timeout", &mut scenario.acking.message_timeout)
            }
            JobLimit::DeployTimeout => {
                extend("cluster.deploy-timeout", &mut scenario.cluster.deploy_timeout)
            }
            JobLimit::HeartbeatTimeout => {
                extend("cluster.heartbeat-timeout", &mut scenario.cluster.heartbeat_timeout)
            }
            JobLimit::TransactionTimeout => {
                extend("sink.transaction-timeout", &mut scenario.sink.transaction_timeout)
            }
            JobLimit::Retention => {
                let Some(range) = &mut scenario.input.retention else { return Vec::new() };
                range.min = range.max * factor;
                extend("input.retention", &mut range.max)
            }
            JobLimit::MemoryBackend => {
                scenario.state.backend = StateBackend::File;
                vec![("state.backend".into(), "file".into())]
            }
            JobLimit::PollInterval => {
                for topology in setup.upgrade.iter_mut().flat_map(|life| &mut life.topologies) {
                    raise_poll_intervals(Arc::make_mut(topology), factor);
                }
                raise_poll_intervals(Arc::make_mut(&mut setup.topology), factor)
            }
        }
    }
}

fn raise_poll_intervals(topology: &mut Topology, factor: u64) -> Vec<(String, String)> {
    let mut changes = Vec::new();
    for service in topology.services_mut() {
        let Some(mut kafka) = service.settings::<KafkaSettings>().copied() else { continue };
        let Some(group) = &mut kafka.group else { continue };
        group.max_poll_interval = group.max_poll_interval * factor;
        let key = format!("services.{}.group.max-poll-interval", service.name);
        changes.push((key, group.max_poll_interval.to_string()));
        *service = ServiceBinding::new(&service.name, service.kind, service.nodes, Arc::new(kafka));
    }
    changes
}
