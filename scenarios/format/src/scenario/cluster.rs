//! Settings of the cluster, its network, disks and clocks. The engine declares its own settings,
//! such as `CheckpointSettings` and `FlowSettings`.

use std::collections::BTreeMap;

use stormglass_cluster::cluster::control::MIN_PERIOD;
use stormglass_cluster::cluster::control::{AdaptiveScheduler, Scheduler};
use stormglass_connectors::kafka::KafkaSettings;
use stormglass_sim::settings::POSITIVE;
use stormglass_sim::settings::SettingsValue;
use stormglass_sim::settings::settings;
use stormglass_sim::time::Span;
use stormglass_sim::units::{Bandwidth, Between, Names, Share, Size};

use super::{Profile, Role, ServiceSpec, Target, Time};
use crate::limits::MAX_WORKERS;

/// Maximum number of stores. Each is one bit in the set of a file's holders.
const MAX_STORES: u16 = 64;

/// Minimum of `network.tcp-timeout`. Opening a connection takes several round trips.
const MIN_TIMEOUT: Span = Span::millis(100);

/// Minimum send buffer size. Control messages that do not fit are dropped.
const MIN_SEND_BUFFER: Size = Size(4 << 10);

/// Failure detector for workers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a detector", plural = "detectors")]
pub enum DetectorKind {
    /// A fixed timeout: `cluster.heartbeat-timeout`.
    Fixed,
    /// The phi-accrual detector, which rates a gap by the heartbeats so far (Hayashibara et al.
    /// 2004): `cluster.phi-threshold`.
    Phi,
}

/// The clocks of the machines.
#[settings]
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClockSettings {
    /// Maximum rate error of a machine's clocks, faster or slower than true time; drawn for
    /// each machine.
    #[setting(default = Share(0), draw = "'2%'", range = Share(0)..=Share::percent(50))]
    pub drift: Share,
    /// Maximum time by which a machine's wall clock is ahead of true time at the start; drawn
    /// for each machine.
    #[setting(default = Span::ZERO, draw = "'1s'")]
    pub offset: Span,
}

/// The tasks that restart after a failure (Flink's `jobmanager.execution.failover-strategy`).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Names)]
#[names(what = "a failover strategy", plural = "strategies")]
pub enum Failover {
    /// All tasks, as with `RestartAllFailoverStrategy` in Flink 1.20.
    Full,
    /// The lost tasks and all tasks connected to them by channels, as with
    /// `RestartPipelinedRegionFailoverStrategy` in Flink 1.20.
    Region,
}

/// Machines, processes and failure detection. Besides the worker machines, there is one machine for
/// each coordinator, store, table node and client, one for the broker and one for the sink system.
#[settings]
#[derive(Clone, PartialEq, Debug)]
pub struct ClusterSettings {
    /// The engine whose control plane is simulated. It also selects the defaults of `cluster` and
    /// `network`.
    #[setting(default = Profile::Catalog, structural)]
    pub profile: Profile,
    /// Number of worker machines, each with one supervisor.
    #[setting(default = 4, range = 1..=MAX_WORKERS)]
    pub workers: u16,
    /// Number of worker processes on each worker machine.
    #[setting(default = 1, range = 1..=1_000)]
    pub slots: u16,
    /// Number of coordinators, at most 7. Each seed draws one number from a range such as
    /// "1..7". With the profile of Flink or Storm, two get a third for ZooKeeper's quorum.
    #[setting(default = Between::just(1), range = 1..=Self::MAX_COORDINATORS)]
    pub coordinators: Between<u16>,
    /// Number of clients that continuously read and write the replicated metadata to test its
    /// linearizability, each on its own machine. Every third client only reads.
    #[setting(default = 0, range = 0..=10_000)]
    pub clients: u16,
    /// Number of brokers, each on its own machine and with a replica of the whole input. A record
    /// can be read once all in-sync replicas have it.
    #[setting(default = 1, range = 1..=7)]
    pub brokers: u16,
    /// Number of stores that keep checkpoints, each on a machine of its own.
    #[setting(default = 1, range = 1..=MAX_STORES)]
    pub stores: u16,
    /// Number of writers that append the input to files, each on a machine of its own, if
    /// `services.broker` is of the kind "hdfs".
    #[setting(default = 0)]
    pub writers: u16,
    /// Number of CPU cores of each machine.
    #[setting(default = 2, draw = "1|4", range = 1..=1_000)]
    pub cores: u16,
    /// Number of racks. The machines of each role are assigned to racks round-robin, starting with
    /// the first rack.
    #[setting(default = 1, draw = "2|3", range = 1..)]
    pub racks: u16,
    /// Number of zones. Racks are assigned to zones round-robin.
    #[setting(default = 1, range = 1..)]
    pub zones: u16,
    /// Time between two heartbeats of a worker.
    #[setting(default = Span::secs(1), range = MIN_PERIOD..)]
    pub heartbeat_interval: Span,
    /// A worker is suspected after this time without a heartbeat.
    #[setting(default = Span::secs(5))]
    pub heartbeat_timeout: Span,
    /// Interval at which the coordinator checks for failed or new processes.
    #[setting(default = Span::millis(500), draw = "'100ms'|'2s'", range = MIN_PERIOD..)]
    pub monitor_interval: Span,
    /// Failure detector: "fixed" uses `heartbeat-timeout`, "phi" uses `phi-threshold`.
    #[setting(default = DetectorKind::Fixed, structural)]
    pub detector: DetectorKind,
    /// Value of phi at which the phi-accrual detector suspects a worker, 0.1 to 100.
    #[setting(default = 8.0, draw = "3.0|16.0", when = "detector=phi", range = 0.1..=100.0)]
    pub phi_threshold: f64,
    /// Number of spare workers, which get no tasks until others are lost. A spare replaces a lost
    /// worker immediately; without one, the job waits for the worker's process to restart.
    #[setting(default = 0, draw = "1")]
    pub spares: u16,
    /// Number of heartbeat calls to a dead worker that must fail before its slots are released.
    /// Until then the job can restart on these slots and fail again. With 0, a lost connection is
    /// enough. Needs `restart-strategy`.
    #[setting(default = 0, draw = "1|2", when = "fault, restart-strategy")]
    pub heartbeat_failures: u16,
    /// Time until a worker is suspected because another has lost its connection to it, up to
    /// 30s. A long delay leaves the detection of crashes to the coordinator alone.
    #[setting(default = Span::ZERO, when = "fault", range = Span::ZERO..=Span::secs(30))]
    pub peer_report_delay: Span,
    /// Tasks that restart with recovery = "checkpoints": all ("full"), or the lost tasks and those
    /// connected to them by channels ("region").
    #[setting(default = Failover::Full, when = "recovery=checkpoints")]
    pub failover: Failover,
    /// Strategy for placing tasks on workers.
    #[setting(default = Scheduler::Even, structural)]
    pub scheduler: Scheduler,
    /// Whether the job restarts to spread its tasks when lost workers return, as with Storm and
    /// with Flink's adaptive scheduler. Flink's default scheduler leaves them where they are.
    #[setting(default = true)]
    pub spread_tasks: bool,
    /// With profile = "flink": its adaptive scheduler. `failover` is then "full" and `spread-tasks`
    /// is true by default.
    #[setting(default, when = "profile=flink")]
    pub adaptive: Option<AdaptiveScheduler>,
    /// With profile = "flink": whether the job outlives its JobManager. If absent, it does with
    /// several coordinators.
    #[setting(default, structural)]
    pub high_availability: Option<bool>,
    /// With profile = "flink": time after which a standby takes over from a silent JobManager.
    #[setting(default = Span::secs(60), draw = "'2s'|'8s'", when = "fault, profile=flink")]
    #[setting(range = POSITIVE)]
    pub session_timeout: Span,
    /// A supervisor restarts a dead worker after this time.
    #[setting(default = Span::secs(1), draw = "'10ms'|'3s'", when = "fault")]
    pub restart_delay: Span,
    /// Maximum time for a worker process to start.
    #[setting(default = Span::secs(10), draw = "'2s'", when = "fault", range = POSITIVE)]
    pub worker_start_timeout: Span,
    /// Maximum time for a worker to deploy its tasks. Each heartbeat during a state restore resets
    /// the timeout.
    #[setting(default = Span::secs(10), range = POSITIVE)]
    pub deploy_timeout: Span,
    /// CPU time that each worker needs to deploy its tasks, without restoring their state.
    #[setting(default = Span::ZERO, draw = "'200ms'")]
    pub deploy_time: Span,
    /// Additional CPU time that a new worker process needs to load the code of its first tasks.
    #[setting(default = Span::ZERO, draw = "'300ms'")]
    pub load_time: Span,
    /// Time for which restored tasks initialize, for example to open connections. Heartbeats
    /// continue meanwhile.
    #[setting(default = Span::ZERO, draw = "'100ms'|'1s'")]
    pub init_time: Span,
    /// Speed at which a task restores its state, concurrently with the download. If absent, only
    /// the transfer takes time.
    #[setting(default, range = Bandwidth(1)..)]
    pub restore_bandwidth: Option<Bandwidth>,
    /// Services by name. Their keys are in the scenario's `services` table.
    #[setting(skip)]
    pub services: BTreeMap<String, ServiceSpec>,
}

/// Deviation of simulated recovery times from those of a real cluster.
#[settings]
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CalibrationFacts {
    /// Environment in which the real recovery times were measured.
    pub measured: String,
    /// Number of failures that were compared.
    pub failures: u32,
    /// Mean difference between simulated and real recovery time, as a share of the real time.
    pub error: Share,
}

/// Clients that query keyed state from outside the topology.
#[settings]
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct QuerySettings {
    /// Number of clients. Each runs on its own machine and sends one query at a time.
    #[setting(default = 1, range = 1..)]
    pub clients: u16,
    /// The component whose state is queried. It must be keyed by one field.
    pub component: String,
    /// Longest pause of a client between two queries.
    #[setting(default = Span::millis(200), draw = "'80ms'|'500ms'")]
    pub pause: Span,
    /// The keys to query. If absent, the first words of the input.
    #[setting(default)]
    pub keys: Vec<String>,
}

/// The links between machines.
#[settings]
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NetworkSettings {
    /// One-way latency of a packet, without queueing: a duration or a range.
    #[setting(default = Between { min: Span::micros(200), max: Span::millis(1) })]
    pub latency: Between<Span>,
    /// Additional latency of a packet between two zones.
    #[setting(default = Span::ZERO, draw = "'2ms'|'10ms'", when = "cluster.zones")]
    pub between_zones: Span,
    /// Bandwidth of each machine's NIC in each direction. If absent, unlimited.
    #[setting(default, draw = "'2MB/s'", when = "!state.bytes-per-key", range = Bandwidth(1)..)]
    pub bandwidth: Option<Bandwidth>,
    /// Bandwidth of the NICs of worker machines, if it differs from `bandwidth`.
    #[setting(default, range = Bandwidth(1)..)]
    pub worker_bandwidth: Option<Bandwidth>,
    /// Share of datagrams that are lost. Connections retransmit, so for them a loss is only a
    /// delay.
    #[setting(default = Share(0), draw = "'1%'", when = "fault")]
    #[setting(range = Share(0)..=Share::percent(30))]
    pub loss: Share,
    /// Share of datagrams that are duplicated.
    #[setting(default = Share(0), draw = "'2%'|'10%'", range = Share(0)..=Share::percent(100))]
    pub duplicate: Share,
    /// Time after which a connection is reset if its sent data is not acknowledged.
    #[setting(default = Span::secs(10), draw = "'3s'|'5s'", when = "fault", range = MIN_TIMEOUT..)]
    pub tcp_timeout: Span,
    /// An idle connection is reset when the other end could not be reached for this time.
    #[setting(default = Span::secs(30), draw = "'3s'", range = POSITIVE)]
    pub keepalive: Span,
    /// Time after which clients give up a silent connection to a broker, a store or another
    /// service, like Kafka's `request.timeout.ms`. It limits `tcp-timeout` and `keepalive` there.
    #[setting(default, draw = "'2s'", when = "fault", range = MIN_TIMEOUT..)]
    pub request_timeout: Option<Span>,
    /// Whether TCP doubles its wait after each lost segment, from 200ms up to 2min, so that a stall
    /// outlasts its cause. Otherwise data flows again the moment that a link heals.
    #[setting(default = false, when = "fault")]
    pub back_off: bool,
    /// Number of bytes that a connection accepts in each direction before they are acknowledged
    /// (`SO_SNDBUF`); one message always fits. A process keeps the rest and writes it later.
    #[setting(default = Size(256 << 10))]
    #[setting(draw = "'4KiB'", when = "!state.bytes-per-key", range = MIN_SEND_BUFFER..)]
    pub send_buffer: Size,
}

/// The disk of each machine.
#[settings]
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DiskSettings {
    /// Duration of each operation.
    #[setting(default = Span::micros(100), draw = "'10us'|'500us'")]
    pub latency: Span,
    /// Duration of each sync.
    #[setting(default = Span::millis(5))]
    pub sync: Span,
    /// Read and write bandwidth.
    #[setting(default = Bandwidth(200_000_000), draw = "'20MB/s'", range = Bandwidth(1)..)]
    pub bandwidth: Bandwidth,
}

/// The phases of a run: warm-up, faults and recovery.
#[settings]
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Phases {
    /// The fault phase: faults are injected while this part of the input arrives.
    #[setting(default = Between { min: Share::percent(20), max: Share::percent(80) })]
    #[setting(draw = "'10%..90%'", when = "fault")]
    pub faults: Between<Share>,
    /// The recovery phase: maximum time to finish after the last fault and the end of the input,
    /// including any backlog. If absent, the job must keep up with its input and gets 60s. The job
    /// always gets at least the sum of the timeouts of a failover and a checkpoint.
    #[setting(default, not_drawn = "more time would hide a stall")]
    pub recovery: Option<Span>,
    /// Whether to skip the heartbeats, polls and empty checkpoints of a healthy cluster that is
    /// waiting for the next record or fault. Skipping starts after the first five minutes. Clocks,
    /// timers and expiry still advance.
    #[setting(default = true)]
    pub skip_quiet: bool,
    /// Whether each seed is a trial: it meets its faults within minutes, somewhere in a long input,
    /// and ends when it has recovered. If absent, only `campaign` uses trials, where they apply.
    #[setting(default, not_drawn = "generated jobs have short inputs")]
    pub trials: Option<bool>,
    /// With `trials`: this seed runs to the end of the input, and so does every 50th from it.
    #[setting(default = 0, not_drawn = "generated jobs have no trials")]
    pub whole_seed: u64,
}

/// Limits on the work that simulating one run may take. A run that reaches a limit ends and is
/// inconclusive.
#[settings]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LimitSettings {
    /// Maximum number of events: messages, timers and tuples. If absent, the standard limit, plus
    /// 1,000 per record, 4 per byte of input, and an allowance for the planned virtual time.
    #[setting(default)]
    pub events: Option<u64>,
    /// Maximum memory for state, tuples and output, as estimated by the simulation. If absent, the
    /// standard limit, plus 8kB per record and 64 times the size of the input.
    #[setting(default, not_drawn = "a run that reaches a limit is inconclusive")]
    pub memory: Option<Size>,
}

impl NetworkSettings {
    /// Returns the settings of connections to services, whose timeouts `request-timeout` limits.
    #[must_use]
    pub fn to_services(&self) -> NetworkSettings {
        let limited = |timeout: Span| self.request_timeout.map_or(timeout, |max| max.min(timeout));
        let (tcp_timeout, keepalive) = (limited(self.tcp_timeout), limited(self.keepalive));
        NetworkSettings { tcp_timeout, keepalive, ..self.clone() }
    }

    /// Returns the longest time until one end notices that a connection is dead.
    pub fn detection_time(&self) -> Span {
        self.tcp_timeout.max(self.keepalive)
    }
}

impl Phases {
    /// Returns the window in which faults are injected, relative to the start of the run, for an
    /// input of the given duration.
    pub fn fault_window(&self, duration: Span) -> Between<Span> {
        Time::FaultPhase.resolve(self.faults, duration)
    }
}

impl ClusterSettings {
    /// Maximum number of coordinators. Seven survive three simultaneous failures. More would slow
    /// down every decision and are not used in practice.
    pub const MAX_COORDINATORS: u16 = 7;

    /// Returns the number of processes of a role that exist in every seed. The operator and query
    /// clients count as 0.
    pub fn members(&self, role: Role) -> u32 {
        match role {
            Role::Worker => u32::from(self.workers) * u32::from(self.slots),
            Role::Supervisor => self.workers.into(),
            Role::Coordinator => self.coordinators.min.into(),
            Role::Client => self.clients.into(),
            Role::Store => self.stores.into(),
            Role::Broker => self.brokers.into(),
            Role::Table => self.services.get(role.name()).map_or(0, |table| table.nodes.into()),
            Role::SinkSystem => 1,
            Role::Writer => self.writers.into(),
            Role::Service => {
                self.named_services().map(|(_, service)| u32::from(service.nodes)).sum()
            }
            Role::Operator | Role::QueryClient => 0,
        }
    }

    /// Returns the services that have their own name and machines, as opposed to those that
    /// implement a role such as `broker`.
    pub fn named_services(&self) -> impl Iterator<Item = (&String, &ServiceSpec)> {
        self.services.iter().filter(|(name, _)| !Role::NAMES.contains(&name.as_str()))
    }

    /// Returns the kind of a service. `broker` and `sink-system` are Kafka unless they are listed.
    pub fn kind_of(&self, service: &str) -> &str {
        self.services.get(service).map_or(KafkaSettings::KIND, |service| &service.kind)
    }

    /// Whether the service of a role is Kafka.
    pub fn is_kafka(&self, role: Role) -> bool {
        self.kind_of(role.name()) == KafkaSettings::KIND
    }

    /// Returns the longest time for which a fault of one of several Kafka brokers holds up clients.
    pub fn longest_kafka_outage(&self) -> Span {
        let has_input = self.brokers > 1 && self.is_kafka(Role::Broker);
        let of_input = has_input.then(|| self.settings_of(Role::Broker));
        let named = self.named_services().map(|(_, service)| service);
        let named =
            named.filter(|service| service.kind == KafkaSettings::KIND && service.nodes > 1);
        let settings = named.filter_map(|service| KafkaSettings::read(&service.settings.0).ok());
        settings.chain(of_input).map(|kafka| kafka.longest_outage()).max().unwrap_or_default()
    }

    /// Returns the settings of a role's service, or the defaults if they cannot be read as an `S`.
    /// Invalid settings are reported when the topology is built.
    pub fn settings_of<S: SettingsValue + Default>(&self, role: Role) -> S {
        let service = self.services.get(role.name());
        service.and_then(|service| S::read(&service.settings.0).ok()).unwrap_or_default()
    }

    /// Returns the service and the target of each member of [`Role::Service`], in order. A single
    /// process has no number.
    pub fn service_members(&self) -> impl Iterator<Item = (&str, Target)> {
        self.named_services().flat_map(|(name, service)| {
            (1..=u32::from(service.nodes)).map(move |number| {
                let number = (service.nodes > 1).then_some(number);
                (name.as_str(), Target::Service(name.clone(), number))
            })
        })
    }

    /// Returns the number of machines that host a role in every seed.
    pub fn machine_count(&self, role: Role) -> u32 {
        self.members(if role == Role::Worker { Role::Supervisor } else { role })
    }

    /// Returns an identifier of the machine of a role's member. `number` counts from 1. Two
    /// identifiers are equal exactly if the machine is the same.
    pub fn machine_of(&self, role: Role, number: u32) -> (Role, u32) {
        match role {
            Role::Worker => (Role::Supervisor, (number - 1) / u32::from(self.slots) + 1),
            role => (role, number),
        }
    }
    /// Returns the cluster roles that have at least one member.
    pub fn roles(&self) -> Vec<Role> {
        let of_cluster = Role::ALL.iter().copied().filter(|role| role.is_in_cluster());
        of_cluster.filter(|role| self.members(*role) > 0).collect()
    }

    /// Returns the members that a target may refer to, or `None` if it is only resolved at run
    /// time.
    fn possible_members(&self, target: &Target) -> Option<Vec<(Role, u32)>> {
        match target {
            Target::Any(role) => Some((1..=self.members(*role)).map(|n| (*role, n)).collect()),
            Target::Member(role, number) => Some(vec![(*role, *number)]),
            Target::Service(name, number) => {
                // `member` counts the processes of all services, and `node` those of this one.
                let members =
                    (1..).zip(self.service_members()).filter(|(_, (service, _))| service == name);
                let nodes = (1..).zip(members.map(|(member, _)| (Role::Service, member)));
                let named = nodes.filter(|(node, _)| number.is_none_or(|number| number == *node));
                Some(named.map(|(_, member)| member).collect())
            }
            Target::WorkerOf(_) => self.possible_members(&Target::Any(Role::Worker)),
            _ => None,
        }
    }

    /// Whether two ends of a link are always on one machine.
    pub(crate) fn share_machine(&self, from: &Target, to: &Target) -> bool {
        let coordinators = Between::just(self.coordinators.max);
        // Use the most coordinators that a seed can draw, so that the answer holds for every seed.
        let largest = ClusterSettings { coordinators, ..self.clone() };
        self.possible_members(from).is_some() && largest.candidates(from, Some(to)).is_empty()
    }

    /// Returns the members that a target may refer to, in order, except those that always share the
    /// machine of `other`. Empty if the target is only resolved at run time.
    pub fn candidates(&self, target: &Target, other: Option<&Target>) -> Vec<Target> {
        if *target == Target::Follower(None) {
            let followers = u32::from(self.coordinators.min).saturating_sub(1).max(1);
            return (1..=followers).map(|number| Target::Follower(Some(number))).collect();
        }
        let others = other.and_then(|other| self.possible_members(other));
        let is_elsewhere = |&(role, number): &(Role, u32)| {
            let machine = self.machine_of(role, number);
            let is_other = |&(role, number): &(Role, u32)| self.machine_of(role, number) != machine;
            others.as_ref().is_none_or(|others| others.iter().any(is_other))
        };
        let members = self.possible_members(target).unwrap_or_default().into_iter();
        // A single store or broker has no number.
        let target = |(role, number)| match role {
            Role::Store if self.stores == 1 => Target::Any(role),
            Role::Broker if self.brokers == 1 => Target::Any(role),
            Role::Service => {
                let member = self.service_members().nth(number as usize - 1);
                member.map_or(Target::Member(role, number), |(_, target)| target)
            }
            role => Target::Member(role, number),
        };
        members.filter(is_elsewhere).map(target).collect()
    }
}
