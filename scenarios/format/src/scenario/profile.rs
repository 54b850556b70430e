//! Profiles: models of the control planes of Flink and Storm on Linux. This is the one place for
//! their defaults, and for the faults under which they are known to differ from the real engine.

use stormglass_cluster::cluster::control::{
    CheckpointTimer, ControlPlane, RestartStrategy, Scheduler,
};
use stormglass_sim::fault::Break;
use stormglass_sim::settings::{SettingsValue, TreeNode};
use stormglass_sim::time::Span;
use stormglass_sim::units::{Bandwidth, Between, Names};

use super::{
    Action, ClusterSettings, Failover, NetworkSettings, RecoveryMechanism, Role, Scenario,
};
use crate::units::Drawn;

/// The engine whose control plane is simulated.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a profile", plural = "profiles")]
pub enum Profile {
    /// The built-in engine: it suspects a worker after 5 s, and its tasks outlive their leader.
    Catalog,
    /// Storm 2.8 with its defaults (`conf/defaults.yaml`): a heartbeat timeout of 30 s, checked
    /// every 10 s. Workers outlive their supervisor and Nimbus.
    Storm,
    /// A Flink session cluster with its defaults, and the costs measured for a small job: slot
    /// sharing, failover by region and a restart strategy. No task outlives its JobManager.
    Flink,
}

/// Flink's `pekko.ask.timeout`.
const ASK_TIMEOUT: Span = Span::secs(10);

impl Profile {
    /// Whether the default of a key depends on the profile.
    pub fn decides(key: &str) -> bool {
        key.starts_with("cluster.") || key.starts_with("network.") || key == "checkpoint.timer"
    }

    /// Adds the profile's defaults to the keys of a scenario.
    pub(super) fn add_defaults(self, keys: &mut TreeNode) {
        let mut cluster = ClusterSettings::for_profile(self);
        if self == Profile::Flink && keys.find("cluster.adaptive").is_some() {
            (cluster.failover, cluster.spread_tasks) = (Failover::Full, true);
        }
        // A leader with one standby is common, and needs no quorum of its own: that is ZooKeeper's.
        let coordinators = keys.find("cluster.coordinators").map(Between::<u16>::read);
        if self != Profile::Catalog && matches!(coordinators, Some(Ok(Between { min: 2, max: 2 })))
        {
            keys.set("cluster.coordinators", 3);
        }
        let network = NetworkSettings::for_profile(self);
        for (name, defaults) in [("cluster", cluster.write()), ("network", network.write())] {
            let table = keys.child(name);
            *table = table.clone().with_defaults(&defaults);
        }
    }

    /// Returns the profile's default restart strategy. Since 1.19, Flink's default with checkpoints
    /// is `exponential-delay`. Storm notices a lost batch, or the records of a lost window, only
    /// when they time out.
    pub(super) fn restart_strategy(self, scenario: &Scenario) -> Option<RestartStrategy> {
        match self {
            Profile::Storm => {
                let timeout = match scenario.recovery {
                    RecoveryMechanism::MicroBatches => scenario.checkpoint.timeout,
                    RecoveryMechanism::Replay => scenario.acking.message_timeout,
                    _ => return None,
                };
                let delay = timeout.min(Span::hours(1));
                Some(RestartStrategy::FixedDelay { attempts: u32::MAX, delay })
            }
            Profile::Catalog => None,
            Profile::Flink => RestartStrategy::named("exponential-delay"),
        }
    }

    /// Returns the profile's default rule for the times of checkpoints.
    pub(super) fn checkpoint_timer(self, scenario: &Scenario) -> CheckpointTimer {
        match (self, scenario.recovery, scenario.cluster.adaptive) {
            (Profile::Flink, RecoveryMechanism::Checkpoints, None) => CheckpointTimer::Flink,
            (Profile::Flink, RecoveryMechanism::Checkpoints, _) => CheckpointTimer::FlinkAdaptive,
            _ => CheckpointTimer::FullInterval,
        }
    }
}

impl NetworkSettings {
    /// Returns the defaults of a profile. Linux gives up after about 15 minutes (`tcp_retries2`)
    /// and probes an idle connection after 2 hours, so the engine's own timeouts decide.
    pub fn for_profile(profile: Profile) -> NetworkSettings {
        match profile {
            Profile::Catalog => NetworkSettings::default(),
            Profile::Storm | Profile::Flink => NetworkSettings {
                tcp_timeout: Span::mins(15),
                keepalive: Span::hours(2),
                request_timeout: Some(Span::secs(30)),
                back_off: true,
                ..NetworkSettings::default()
            },
        }
    }
}

impl ClusterSettings {
    /// Returns the defaults of a profile.
    pub fn for_profile(profile: Profile) -> ClusterSettings {
        let catalog = ClusterSettings::default();
        match profile {
            Profile::Catalog => catalog,
            Profile::Storm => ClusterSettings {
                profile,
                heartbeat_timeout: Span::secs(30),
                monitor_interval: Span::secs(10),
                restart_delay: Span::secs(3),
                worker_start_timeout: Span::secs(120),
                deploy_timeout: Span::secs(120),
                ..catalog
            },
            // `heartbeat.interval`, `heartbeat.timeout`, `heartbeat.rpc-failure-threshold` and
            // `slot.request.timeout` are the defaults of Flink 1.20 (`HeartbeatManagerOptions`,
            // `JobManagerOptions`). The costs were measured with Flink 1.20.5: a new task manager
            // gets tasks after 3.7 s, slot allocation takes 130 ms, restoring an almost empty state
            // 200 ms, class loading 270 ms, and two tasks restore 505 MB in 1.5 s.
            Profile::Flink => ClusterSettings {
                profile,
                heartbeat_interval: Span::secs(10),
                heartbeat_timeout: Span::secs(50),
                heartbeat_failures: 2,
                failover: Failover::Region,
                scheduler: Scheduler::SlotSharing,
                spread_tasks: false,
                restart_delay: Span::millis(3_700),
                worker_start_timeout: Span::secs(300),
                deploy_timeout: Span::secs(300),
                deploy_time: Span::millis(330),
                load_time: Span::millis(270),
                restore_bandwidth: Some(Bandwidth(170_000_000)),
                ..catalog
            },
        }
    }

    /// Returns the behaviour of coordinators, supervisors and workers.
    pub fn control_plane(&self) -> ControlPlane {
        match self.profile {
            Profile::Catalog => ControlPlane::Own,
            Profile::Storm => ControlPlane::Storm,
            Profile::Flink => ControlPlane::Flink {
                heartbeat_timeout: self.heartbeat_timeout,
                session_timeout: self.session_timeout,
                has_standby: self.survives_coordinator(),
            },
        }
    }

    /// Whether the job outlives the process of its leading coordinator.
    pub fn survives_coordinator(&self) -> bool {
        self.profile != Profile::Flink
            || self.high_availability.unwrap_or(self.coordinators.max > 1)
    }

    /// Returns the time for which a new leader may wait for its predecessor's session to expire.
    pub fn standby_time(&self) -> Span {
        if self.profile == Profile::Flink { self.session_timeout } else { Span::ZERO }
    }

    /// Whether an action on the coordinator strikes only Storm's Nimbus. A sole coordinator also
    /// stands for ZooKeeper, which has machines of its own and lets the workers go on.
    pub fn strikes_only_nimbus(&self, action: &Action<Drawn>) -> bool {
        use Action::{Crash, CrashMachine, Isolate, Pause};
        self.profile == Profile::Storm
            && self.coordinators.max == 1
            && matches!(action, Crash { .. } | CrashMachine { .. } | Pause { .. } | Isolate { .. })
    }

    /// Returns what the real engine does differently after an action on a process of `role`.
    /// `has_restarted` tells whether the simulated job has restarted.
    pub fn difference(
        &self,
        action: &Action<Drawn>,
        role: Role,
        has_restarted: bool,
    ) -> Option<&'static str> {
        use Action::{BreakConnections, Cut, Isolate, Partition, Pause};
        // ZooKeeper's client gives up a connection after two thirds of the session timeout.
        let outlasts_read_timeout = action.duration() >= Some(&self.session_timeout.scale(2, 3));
        Some(match (self.profile, role, action) {
            (Profile::Flink, Role::Worker, BreakConnections { how: Break::HalfOpen, .. }) => {
                "if only the sender learns of a reset, no task fails, and the receiver starves"
            }
            (Profile::Flink, Role::Coordinator, Pause { duration, .. })
                if *duration >= self.session_timeout && self.coordinators.max > 1 =>
            {
                "a deposed JobManager that wakes fails its successor's tasks, which uses an attempt"
            }
            (Profile::Flink, Role::Coordinator, Pause { duration, .. })
                if *duration >= ASK_TIMEOUT && !has_restarted =>
            {
                "a source that asks the JobManager during its snapshot fails (`pekko.ask.timeout`)"
            }
            (Profile::Flink, Role::Coordinator, Cut { .. } | Isolate { .. } | Partition { .. })
                if self.survives_coordinator() && outlasts_read_timeout =>
            {
                "tasks also fail as soon as their worker or JobManager loses ZooKeeper"
            }
            (Profile::Flink | Profile::Storm, Role::Worker, Cut { to, .. })
                if has_restarted && matches!(to.role(), Some(Role::SinkSystem | Role::Service)) =>
            {
                "a sink's client may retry without a restart, as Kafka's does for 2 min"
            }
            (Profile::Storm, Role::Worker, BreakConnections { .. }) if has_restarted => {
                "workers reconnect without a restart, and lost tuples wait for the message timeout"
            }
            _ => return None,
        })
    }
}
