//! The job's own limits, such as timeouts: counts how often each is exceeded, and raises them in
//! the search for an overload remedy.

use std::sync::Arc;

use stormglass_api::topology::ServiceBinding;
use stormglass_cluster::connector::{BoundConnector, Connector};
use stormglass_cluster::observation::Suspicion;
use stormglass_cluster::probes::Probe;
use stormglass_connectors::cassandra::model::settings::TableSettings;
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
    RequestTimeout,
}

/// Number of times that each limit was exceeded.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LimitCounts([u64; JobLimit::ALL.len()]);

impl LimitCounts {
    pub(crate) fn of(cluster: &SimulatedCluster) -> Self {
        // A probe counts how often the engine has reached a place in its code.
        let hits =
            |probe| cluster.world.probe_hits_of(probe, &|node| cluster.layout.depends_on(node));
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
            JobLimit::RequestTimeout => hits(Probe::RequestTimedOut),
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
    /// Returns the time that a faster cluster needs to avoid a timeout. Except for a request, this
    /// includes waiting for a periodic timer, such as that of the next checkpoint.
    pub(crate) fn lead_time(self) -> Span {
        Span::millis(if self == JobLimit::RequestTimeout { 200 } else { 1_500 })
    }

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
                let key = match scenario.stream_groups().next() {
                    Some((service, _)) => format!("services.{service}.group.session-timeout"),
                    None => "cluster.heartbeat-timeout".to_string(),
                };
                extend(&key, &mut scenario.cluster.heartbeat_timeout)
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
            JobLimit::RequestTimeout => {
                raise_in_services::<TableSettings>(setup, "timeout", factor, |table| {
                    Some(&mut table.timeout)
                })
            }
            JobLimit::PollInterval => {
                let key = "group.max-poll-interval";
                raise_in_services::<KafkaSettings>(setup, key, factor, |kafka| {
                    Some(&mut kafka.group.as_mut()?.max_poll_interval)
                })
            }
        }
    }
}

/// Raises a limit in all deployments. Returns the changes of the current one.
fn raise_in_services<C: Connector + Clone>(
    setup: &mut Setup,
    key: &str,
    factor: u64,
    limit: fn(&mut C) -> Option<&mut Span>,
) -> Vec<(String, String)> {
    let mut changes = Vec::new();
    let deployed = setup.upgrade.iter_mut().flat_map(|upgrade| &mut upgrade.topologies);
    for topology in deployed.chain([&mut setup.topology]) {
        changes.clear();
        for service in Arc::make_mut(topology).services_mut() {
            let Some(mut raised) = service.settings::<C>().cloned() else { continue };
            let Some(time) = limit(&mut raised) else { continue };
            *time = *time * factor;
            changes.push((format!("services.{}.{key}", service.name), time.to_string()));
            *service =
                ServiceBinding::new(&service.name, service.kind, service.nodes, Arc::new(raised));
        }
    }
    changes
}
