//! The scenario format: what is run, on what, and what is done to it.
//!
//! A scenario is a TOML file that a person reads at a glance. Only `name`, `[topology]` and
//! `[input]` are required; the structs below have the defaults of all other keys. A mistake, such
//! as an unknown key or a number without a unit, is answered with the line, a caret and the nearest
//! valid name.
//!
//! ```
//! use stormglass_format::scenario::Scenario;
//!
//! let text = r#"
//! name = "two-crashes"
//! topology.name = "word-count"
//! input = { rate = "1k/s", words = { count = 10_000 } }
//!
//! [[fault]]
//! at = "20%..40%"
//! crash = { who = "worker" }
//!
//! [[fault]]
//! on = { event = "checkpoint-acked", nth = "20..40" }
//! crash = { who = "worker-of:count" }
//! "#;
//! let scenario = Scenario::parse(text, "two-crashes.toml").unwrap();
//! assert_eq!(scenario.faults.len(), 2);
//!
//! let problem = Scenario::parse("nmae = 'x'", "mine.toml").unwrap_err();
//! assert!(problem.to_string().contains("did you mean `name`?"));
//! ```
//!
//! Each key is declared once, with its documentation and its default
//! ([`stormglass_sim::settings!`]): here, in the modules below, or in the engine, whose own
//! settings a scenario holds. The reader, the schema and `--set` follow from the declarations.
//!
//! This module has values only. `check` reads a scenario and checks what must hold between its
//! values, and [`generate`](crate::generate) draws the plan of a seed.
//!
//! In reading order: the struct here; `topology`, `input`; `cluster` (machines, links, disks),
//! `control` (Raft, clocks, detector, scheduler), `recovery` (mechanism, guarantee, barriers),
//! `state`, `assumption`; `target`, `action`, `event`, `phase`, `time`, `on` (triggers), `fault`,
//! `chaos` (random generators); `operation`; `submission` (further topologies); `alternative`
//! (choices that each seed makes); `threshold` (limits on metrics); `document` (text, places and
//! `--set`).

use std::collections::BTreeMap;

use stormglass_engine::cluster::{
    AckingSettings, ChangelogSettings, CheckpointSettings, FlowSettings, MicroBatchSettings,
    ReplaySettings, ReplicationSettings, StoreSettings,
};
use stormglass_engine::connectors::cassandra::model::settings::TableSettings;
use stormglass_engine::connectors::hdfs::name_node::GrowingFileSettings;
use stormglass_engine::connectors::rabbitmq::model::settings::QueueSettings;
use stormglass_engine::connectors::receiver;
use stormglass_engine::coordinator::restart::RestartStrategy;
use stormglass_engine::micro_batches::spouts::SpoutKind;
use stormglass_engine::wire::settings::WireSettings;
use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::settings::{self, Field, Mistake, Schema, SettingsValue, Slot, TreeNode};
use stormglass_sim::time::Span;

use crate::problem::Problem;
use crate::units::{Rate, Share};

mod action;
mod alternative;
mod assumption;
mod chaos;
mod cluster;
mod control;
mod document;
mod event;
mod fault;
mod input;
mod on;
mod operation;
mod phase;
mod recovery;
mod state;
mod submission;
mod target;
#[cfg(test)]
mod tests;
mod threshold;
mod time;
mod topology;

pub use action::{
    Action, ActionEntry, ActionKey, ActionKind, ActionSpec, Among, Break, Harm, PowerDomain,
    PowerLoss, Scope, Shape, Site, Tampering, Thaw, Ways, allocates,
};
pub use alternative::{Alternative, DrawSpec};
pub use assumption::Assumption;
pub use chaos::{ChaosSpec, Generator};
pub use cluster::{
    CalibrationFacts, ClusterSettings, DiskSettings, LimitSettings, NetworkSettings, Phases,
    Profile, QuerySettings,
};
pub use control::{ClockSettings, ConsensusSettings, DetectorKind};
pub use document::SourceText;
pub use event::{EventKind, EventSubject};
pub use fault::{FaultSpec, When};
pub use input::{Burst, DatabaseSettings, InputSettings, InputSource, Medium};
pub use on::{Awaited, On, OnSpec, Tasks, TriggerEvent};
pub use operation::{Operation, OperationSpec};
pub use phase::{Moment, Phase, ProtocolKind, ProtocolRole};
pub use recovery::{Alignment, BarrierSettings, Guarantee, RecoveryMechanism};
pub use state::{KeyedStateSettings, StateBackend};
pub use submission::SubmissionSpec;
pub use target::{Actor, Role, Target};
pub use threshold::{Amount, Comparison, Metric, Threshold, UnknownRecovery};
pub use time::Time;
pub use topology::{TopologyChoice, TopologySettings};

/// Declares what a scenario file says: each key with its documentation, unless that of its type
/// says it all, its type and its default.
macro_rules! scenario {
    (@doc $field:ident) => {
        concat!("The table `", stringify!($field), "`: its type says what it holds.")
    };
    (@doc $field:ident $($doc:literal)+) => {
        concat!($($doc),+)
    };
    (@slot $scenario:ident $field:ident) => {
        Slot::Value(&mut $scenario.$field)
    };
    (@slot $scenario:ident $field:ident $more:ident) => {{
        let mut fields = $scenario.$field.fields();
        fields.extend($scenario.$more.fields());
        Slot::Table("Checkpoints, and the barriers that they consist of.", fields)
    }};
    ($(
        $(#[doc = $doc:literal])*
        $field:ident $($key:literal)? $(with $more:ident)?: $type:ty $(= $default:expr)?,
    )+) => {
        /// What is run, on what, and what is done to it.
        #[derive(Clone, Debug, PartialEq)]
        pub struct Scenario {
            $(
                #[doc = scenario!(@doc $field $($doc)*)]
                pub $field: $type,
            )+
            /// Barriers of checkpoints; their keys stand in the table `checkpoint`.
            pub barriers: BarrierSettings,
            /// What a seed drew of the alternatives: name and label.
            pub drew: BTreeMap<String, String>,
            /// Where it was written; ignored in comparisons.
            pub origin: SourceText,
        }

        impl Scenario {
            /// The keys of a scenario file, in order.
            pub fn fields(&mut self) -> Vec<Field<'_>> {
                Vec::from([$(Field {
                    key: stormglass_sim::settings_key!($field $($key)?),
                    doc: concat!($($doc),*).trim_ascii(),
                    required: stormglass_sim::settings_required!($($default)?),
                    slot: scenario!(@slot self $field $($more)?),
                },)+])
            }

            fn with_defaults() -> Scenario {
                Scenario {
                    $($field: stormglass_sim::settings_default!($type $(, $default)?),)+
                    barriers: BarrierSettings::default(),
                    drew: BTreeMap::new(),
                    origin: SourceText::default(),
                }
            }
        }

    };
}

scenario! {
    /// Name of the scenario, as people type it.
    name: String,
    /// One sentence that says what it tests.
    summary: String = String::new(),
    /// What the run is checked for: "exactly-once", "at-least-once" or "at-most-once".
    guarantee: Guarantee = Guarantee::ExactlyOnce,
    topology: TopologyChoice,
    /// Number of tasks by component that took the savepoint from which the job starts: the first
    /// half of the input was processed without faults by a job with these numbers. If empty, or if
    /// that job could not end, the job starts from nothing.
    rescaled_from: BTreeMap<String, u16> = BTreeMap::new(),
    input: InputSettings,
    /// Further topics, by name, each with the keys of `input`. A spout reads the one that its
    /// topology names, and `input` otherwise.
    topics: BTreeMap<String, InputSettings> = BTreeMap::new(),
    /// The queues that hold the input with input.medium = "queue". Names and rules are RabbitMQ's.
    queue: QueueSettings = QueueSettings::default(),
    /// The files that hold the input with input.medium = "growing-files".
    files: GrowingFileSettings = GrowingFileSettings::default(),
    /// The database whose changes are the input with input.medium = "database".
    database: DatabaseSettings = DatabaseSettings::default(),
    cluster: ClusterSettings = ClusterSettings::default(),
    /// How the job recovers from failures: from "checkpoints", which can be "micro-batches"; as
    /// Storm does, with "acking" alone or with "stateful-bolts"; from a "changelog", as Kafka
    /// Streams does; by "replay" of the last records; or not at all, with "active-replication".
    recovery: RecoveryMechanism = RecoveryMechanism::Checkpoints,
    /// How often the job restarts after a failure, and after which delay: a restart strategy of
    /// Flink, such as { fixed-delay = { attempts = 3, delay = "5s" } }. If absent, the job always
    /// restarts, and at once.
    restart_strategy: Option<RestartStrategy> = None,
    checkpoint with barriers: CheckpointSettings = CheckpointSettings::default(),
    state: KeyedStateSettings = KeyedStateSettings::default(),
    micro_batches: MicroBatchSettings = MicroBatchSettings::default(),
    acking: AckingSettings = AckingSettings::default(),
    changelog: ChangelogSettings = ChangelogSettings::default(),
    active_replication: ReplicationSettings = ReplicationSettings::default(),
    replay: ReplaySettings = ReplaySettings::default(),
    store: StoreSettings = StoreSettings::default(),
    flow: FlowSettings = FlowSettings::default(),
    wire: WireSettings = WireSettings::default(),
    sink: receiver::ReceiverSettings = receiver::ReceiverSettings::default(),
    /// The distributed table that idempotent sinks write to if `cluster.table-nodes` is set. Names
    /// and rules are Cassandra's.
    table: TableSettings = TableSettings::default(),
    network: NetworkSettings = NetworkSettings::default(),
    disk: DiskSettings = DiskSettings::default(),
    raft: ConsensusSettings = ConsensusSettings::default(),
    clock: ClockSettings = ClockSettings::default(),
    phases: Phases = Phases::default(),
    limits: LimitSettings = LimitSettings::default(),
    /// How true the costs of the cluster are: what `calibrate` found. Figures say it.
    calibration: Option<CalibrationFacts> = None,
    /// Assumptions. Losses caused by a violated assumption do not count as failures.
    assume: Vec<Assumption> = Vec::new(),
    /// Limits on metrics, such as "latency.p99 < 2s". A run that misses one fails.
    thresholds: Vec<Threshold> = Vec::new(),
    /// By sink: a file with the rows that its table must have at the end of every run, in any
    /// order, as `run --rows FILE --final` writes them.
    expected_rows: BTreeMap<String, String> = BTreeMap::new(),
    queries: Option<QuerySettings> = None,
    /// Operations while the job runs: each has `at` and one request.
    operations "operation": Vec<OperationSpec> = Vec::new(),
    /// Further topologies that are submitted to the running cluster, one per entry.
    submissions "submit": Vec<SubmissionSpec> = Vec::new(),
    /// Share of seeds in which each rare event of the engine can happen.
    rare_events: Share = Share(0),
    /// Share of seeds in which a setting that the scenario leaves at its default has an unusual
    /// value, such as batches of one tuple or a hasty failure detector. `plan` shows the values.
    unusual_settings: Share = Share(0),
    /// Faults: each has `at` or `on`, and one action.
    faults "fault": Vec<FaultSpec> = Vec::new(),
    /// Random fault generators, one per entry.
    chaos: Vec<ChaosSpec> = Vec::new(),
    /// Choices that each seed makes: one of several tables of keys, laid over the rest.
    draws "draw": Vec<DrawSpec> = Vec::new(),
}

/// The time to finish in, unless a scenario sets it.
const LULL: Span = Span::secs(60);

impl Scenario {
    /// A calm scenario with all defaults, to be changed field by field.
    pub fn new(name: &str, topology: &str, rate: Rate, source: InputSource) -> Scenario {
        let topology = TopologyChoice { name: topology.to_string(), ..TopologyChoice::blank() };
        let (name, input) = (name.to_string(), InputSettings::new(rate, source));
        Scenario { name, topology, input, ..Scenario::with_defaults() }
    }

    /// Takes the values from a document without checking them.
    pub(crate) fn of(origin: SourceText) -> Result<Scenario, Problem> {
        let mut scenario = Scenario::blank();
        let document = origin.document().expect("it was written");
        scenario.read(document).map_err(|mistake| origin.mistake(mistake))?;
        Ok(Scenario { origin, ..scenario })
    }

    /// By how much the clocks of a machine run faster than true time, in millionths.
    pub fn clock_ppm(&self, seed: u64, machine: u16) -> i32 {
        let most = self.clock.drift.0;
        let mut draw = RandomStream::new(seed, &[fingerprint(b"clock.drift"), machine.into()]);
        draw.between(0, 2 * u64::from(most)) as i32 - most as i32
    }

    /// How far the wall clock of a machine is ahead of true time at the start.
    pub fn wall_offset(&self, seed: u64, machine: u16) -> Span {
        let mut draw = RandomStream::new(seed, &[fingerprint(b"clock.offset"), machine.into()]);
        Span::nanos(draw.between(0, self.clock.offset.as_nanos()))
    }

    /// How long the job may take to finish after the last fault and the end of the input: at least
    /// what a failover and a checkpoint may take with these settings.
    pub fn lull(&self) -> Span {
        self.phases.lull.unwrap_or(LULL).max(self.recovery_time())
    }

    /// Number of checkpoints from the arrival of a record until one covers it. A transactional
    /// spout reads each batch one interval late.
    pub fn checkpoints_per_record(&self) -> u64 {
        let batches = self.recovery == RecoveryMechanism::MicroBatches;
        1 + u64::from(batches && self.micro_batches.spout == SpoutKind::Transactional)
    }

    /// What a failover and a checkpoint may take with these settings.
    fn recovery_time(&self) -> Span {
        let Scenario { cluster, checkpoint, acking, replay, .. } = self;
        let failover =
            cluster.heartbeat_timeout + cluster.worker_start_timeout + cluster.deploy_timeout;
        let delay = self.restart_strategy.map_or(Span::ZERO, |of| of.longest_delay());
        let interval = checkpoint
            .adaptive
            .map_or(checkpoint.interval, |adaptive| adaptive.max.max(checkpoint.interval));
        // One that has begun before may take its whole time first.
        let covered = (checkpoint.min_pause + interval) * self.checkpoints_per_record()
            + checkpoint.timeout * 2;
        let acks = self.recovery.acks();
        let trees = if acks { acking.message_timeout * 2 } else { Span::ZERO };
        let replays = self.recovery == RecoveryMechanism::Replay;
        let window = if replays { replay.window } else { Span::ZERO };
        failover + delay + covered + trees + window
    }

    /// The supervisors that are no part of the cluster at first: those that join before they leave.
    pub fn joining(&self) -> Vec<u32> {
        operation::joining(&self.operations, self.phases.storm)
    }
}

impl SettingsValue for Scenario {
    fn blank() -> Scenario {
        Scenario::with_defaults()
    }
    fn read(&mut self, from: &TreeNode) -> Result<(), Mistake> {
        // A profile is a set of defaults: it comes before what is laid over them.
        let profile = from.get("cluster").and_then(|cluster| cluster.value.get("profile"));
        if let Some(profile) = profile {
            self.cluster.profile.read(&profile.value)?;
            self.cluster = ClusterSettings::of(self.cluster.profile);
            self.restart_strategy = self.cluster.profile.restart_strategy();
        }
        settings::read_table(&mut self.fields(), from)?;
        let timeout = from.get("sink").and_then(|sink| sink.value.get("transaction-timeout"));
        if timeout.is_none() {
            // Long intervals need no other key. A new leader begins with a whole one.
            let longest = self.checkpoint.interval + self.recovery_time();
            self.sink.transaction_timeout = self.sink.transaction_timeout.max(longest);
        }
        Ok(())
    }
    fn write(&self) -> TreeNode {
        settings::write_table(self.clone().fields())
    }
    fn schema(&self) -> Schema {
        let doc = "A Stormglass scenario: what is run, on what, and what is done to it.";
        settings::describe(doc, Scenario::blank().fields())
    }
}
