//! Recovery mechanisms.

use stormglass_cluster::cluster::Guarantee;
use stormglass_cluster::cluster::Recovery;
use stormglass_connectors::kafka::group::ConsumerGroupSettings;
use stormglass_sim::settings::SettingsValue;
use stormglass_sim::units::Names;

use crate::scenario::{EventKind, Scenario};

/// Mechanism by which a job recovers from a failure.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a recovery mechanism", plural = "recovery mechanisms")]
pub enum RecoveryMechanism {
    /// Checkpoints with barriers, consistent snapshots and transactional sinks.
    Checkpoints,
    /// Micro-batches as in Trident and Spark: checkpoints for which sources read only when a
    /// checkpoint begins.
    MicroBatches,
    /// Storm's stateful bolts: acking, and state that is committed through a checkpoint spout. At
    /// least once.
    StatefulBolts,
    /// Storm's plain bolts: acking alone. At least once or at most once; state is lost with its
    /// worker.
    Acking,
    /// Changelogs as in Kafka Streams: topics between tasks, a changelog of each task's state, and
    /// transactions that span both.
    Changelog,
    /// Active replication as in VoltDB: topics between tasks, and several running copies of each
    /// task.
    ActiveReplication,
    /// Acking, and state that is rebuilt from the last records of the input. At least once.
    Replay,
}

impl Scenario {
    /// Returns the consumer groups of a job with changelogs, each with its service. A valid job has
    /// at most one. Building the topology reports errors in their keys.
    pub fn stream_groups(&self) -> impl Iterator<Item = (&str, ConsumerGroupSettings)> {
        let services = self.cluster.services.iter();
        services.filter(|_| self.recovery == RecoveryMechanism::Changelog).filter_map(
            |(name, service)| {
                let group = ConsumerGroupSettings::read(service.settings.0.find("group")?).ok()?;
                group.check().is_ok().then_some((name.as_str(), group))
            },
        )
    }

    /// Defaults the workers' heartbeat interval and timeout to those of the consumer group, whose
    /// sessions detect failures.
    pub(super) fn use_group_heartbeats(&mut self) {
        let Some((_, group)) = self.stream_groups().next() else { return };
        if !self.origin.has_key("cluster.heartbeat-timeout") {
            self.cluster.heartbeat_timeout = group.session_timeout;
        }
        if !self.origin.has_key("cluster.heartbeat-interval") {
            self.cluster.heartbeat_interval = group.heartbeat_interval;
        }
    }
}

impl RecoveryMechanism {
    /// Returns the engine's configuration for the scenario's mechanism, with that mechanism's
    /// settings.
    pub const fn engine_config(scenario: &Scenario) -> Recovery {
        let Scenario { acking, changelog, micro_batches, active_replication, replay, .. } =
            *scenario;
        let guarantee = scenario.guarantee;
        match scenario.recovery {
            RecoveryMechanism::Checkpoints => Recovery::Checkpoints,
            RecoveryMechanism::MicroBatches => Recovery::MicroBatches(micro_batches),
            RecoveryMechanism::StatefulBolts => Recovery::StatefulBolts(acking),
            RecoveryMechanism::Acking if matches!(guarantee, Guarantee::AtMostOnce) => {
                Recovery::AtMostOnce(acking)
            }
            RecoveryMechanism::Acking => Recovery::Acking(acking),
            RecoveryMechanism::Changelog => Recovery::Changelog(changelog),
            RecoveryMechanism::ActiveReplication => Recovery::ActiveReplication(active_replication),
            RecoveryMechanism::Replay => Recovery::Replay(acking, replay),
        }
    }

    /// Returns the strongest guarantee that the mechanism can provide.
    pub const fn max_guarantee(self) -> Guarantee {
        match self {
            RecoveryMechanism::Checkpoints
            | RecoveryMechanism::MicroBatches
            | RecoveryMechanism::Changelog
            | RecoveryMechanism::ActiveReplication => Guarantee::ExactlyOnce,
            RecoveryMechanism::StatefulBolts
            | RecoveryMechanism::Acking
            | RecoveryMechanism::Replay => Guarantee::AtLeastOnce,
        }
    }

    /// Whether sources track their records with acks.
    pub const fn uses_acking(self) -> bool {
        matches!(
            self,
            RecoveryMechanism::StatefulBolts
                | RecoveryMechanism::Acking
                | RecoveryMechanism::Replay
        )
    }

    /// Whether tasks save their state in changelogs. Sinks then publish to topics.
    pub const fn uses_changelogs(self) -> bool {
        matches!(self, RecoveryMechanism::Changelog | RecoveryMechanism::ActiveReplication)
    }

    /// Whether state is saved in barrier-based checkpoints.
    pub const fn takes_checkpoints(self) -> bool {
        matches!(self, RecoveryMechanism::Checkpoints | RecoveryMechanism::MicroBatches)
    }

    /// Whether tasks save snapshots in the stores, at `checkpoint.interval`.
    pub const fn takes_snapshots(self) -> bool {
        self.takes_checkpoints() || matches!(self, RecoveryMechanism::StatefulBolts)
    }

    /// Returns the steps by which the mechanism saves state. Generated faults aim at each.
    pub const fn steps(self) -> &'static [EventKind] {
        match self {
            RecoveryMechanism::Checkpoints | RecoveryMechanism::MicroBatches => &[
                EventKind::CheckpointTriggered,
                EventKind::Aligning,
                EventKind::Cut,
                EventKind::BarrierSent,
                EventKind::Uploading,
                EventKind::CheckpointAcked,
                EventKind::CheckpointCompleted,
                EventKind::Notified,
                EventKind::CheckpointAborted,
            ],
            RecoveryMechanism::StatefulBolts => &[
                EventKind::CheckpointTriggered,
                EventKind::Versioned,
                EventKind::CheckpointAcked,
                EventKind::Stepped,
                EventKind::CheckpointAborted,
            ],
            // Tasks commit offsets or changes to a service, which declares the further steps.
            RecoveryMechanism::Acking
            | RecoveryMechanism::Replay
            | RecoveryMechanism::Changelog
            | RecoveryMechanism::ActiveReplication => &[EventKind::MessageSent],
        }
    }

    /// Returns the mechanism-specific scenario keys that apply to this mechanism.
    pub const fn keys(self) -> &'static [&'static str] {
        match self {
            RecoveryMechanism::Checkpoints => {
                &["checkpoint.mode", "checkpoint.alignment", "checkpoint.aligned-timeout"]
            }
            RecoveryMechanism::MicroBatches => &[
                "checkpoint.mode",
                "checkpoint.alignment",
                "checkpoint.aligned-timeout",
                "micro-batches",
            ],
            RecoveryMechanism::StatefulBolts | RecoveryMechanism::Acking => &["acking"],
            RecoveryMechanism::Changelog => &["changelog"],
            RecoveryMechanism::ActiveReplication => &["active-replication"],
            RecoveryMechanism::Replay => &["acking", "replay"],
        }
    }
}
