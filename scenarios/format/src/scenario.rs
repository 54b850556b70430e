//! The scenario format: a topology with its input, a cluster, and the faults to inject.
//!
//! A scenario is a short TOML file. Only `name`, `[topology]` and `[input]` are required; the
//! structs below define the defaults of all other keys. An error, such as an unknown key or a
//! number without a unit, is reported with its line, a caret and the nearest valid name.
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
//! ([`settings`](macro@settings)): here, in the modules below, or in the engine, whose
//! settings a scenario embeds. The parser, the schema and `--set` are derived from them.
//!
//! This module only holds data. `validation` parses and validates a scenario.
//!
//! Suggested reading order: the struct here; `topology`, `script` (keys that a SQL script implies),
//! `input`, `service`; `cluster` (machines, links, disks), `control` (clocks, detector),
//! `recovery`, `assumption`; `fault`;
//! `operation`; `submission` (additional topologies); `alternative` (choices that each seed makes);
//! `threshold` (limits on metrics); `document` (source text, locations and `--set`).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stormglass_api::ids::Partition;
use stormglass_api::operators::audit::KeySample;
use stormglass_api::topology::Topology;
use stormglass_cluster::cluster::control::RestartStrategy;
use stormglass_cluster::cluster::regions::FailoverRegions;
use stormglass_cluster::cluster::wire::WireSettings;
use stormglass_cluster::cluster::{
    AckingSettings, ChangelogSettings, CheckpointSettings, FlowSettings, MicroBatchSettings,
    ReplaySettings, ReplicationSettings, SinkSystemSettings, StoreSettings,
};
use stormglass_cluster::micro_batches::spouts::SpoutKind;
use stormglass_flink_rules::options::table::RESTART_STRATEGY;
use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::serde_as_tree;
use stormglass_sim::settings::{
    SettingsError, SettingsValue, TreeEntry, TreeForm, TreeNode, read_beside, settings,
};
use stormglass_sim::time::Span;
use stormglass_sim::units::{Between, Names, Rate, Share};

use crate::problem::Diagnostic;

mod alternative;
mod assumption;
mod audit;
mod cluster;
mod document;
mod fault;
mod input;
mod operation;
mod overrides;
mod profile;
mod recovery;
mod script;
mod service;
mod submission;
#[cfg(test)]
mod tests;
mod threshold;
mod topology;
mod trials;

pub use crate::limits::MAX_RECORDS;
pub use alternative::DrawSpec;
pub use assumption::Assumption;
pub use audit::AuditScope;
pub use cluster::{
    CalibrationFacts, ClockSettings, ClusterSettings, DetectorKind, DiskSettings, Failover,
    LimitSettings, NetworkSettings, Phases, QuerySettings,
};
pub use document::{
    FileReader, STUB_KEY, ScenarioBase, SourceText, first_topic, parse_shipped, to_toml,
};
pub use fault::action::{
    Action, ActionEntry, ActionKey, ActionKind, ActionSpec, Among, FOREVER, Harm, PowerDomain,
    Scope, Shape, Shutdown, Ways, allocating_role,
};
pub use fault::chaos::{ChaosSpec, Generator};
pub use fault::event::{EventKind, EventSubject};
pub use fault::phase::{Phase, ProtocolKind, ProtocolPhases, ProtocolRole};
pub(crate) use fault::target::unknown_name;
pub use fault::target::{Actor, Role, Target};
pub use fault::time::Time;
pub use fault::trigger::{
    EventTrigger, EventTriggerSpec, PlannedEventTrigger, TaskThreshold, TriggerEvent,
};
pub use fault::{FaultSpec, TriggerSpec};
pub use input::pace::{BusyTime, Pace, PaceSource, RecordedPace};
pub use input::topic::TopicPlace;
pub use input::{Burst, InputSettings, InputSource, Medium};
pub use operation::{JobIdentity, Operation, OperationSpec, Redeployment, StartFrom, StopMode};
pub use overrides::{Alternative, Override, fault_overrides};
pub use profile::Profile;
pub use recovery::RecoveryMechanism;
pub use script::{
    MAX_SCRIPT_INTERVAL, ScenarioScript, TableOrigin, default_faults, flink_version, folder_of,
    is_jar, is_script, release_number,
};
pub use service::ServiceSpec;
pub use stormglass_cluster::cluster::control::ConsensusSettings;
pub use stormglass_cluster::cluster::state::{KeyedStateSettings, StateBackend};
pub use stormglass_cluster::cluster::{Alignment, Guarantee};
pub use submission::SubmissionSpec;
pub use threshold::{Comparison, Metric, MetricValue, Threshold, UnknownRecovery};
pub use topology::component::{
    ComponentInput, ComponentRole, ComponentSpec, FunctionSpec, StormGrouping,
};
pub use topology::vertex::{Exchange, Vertex};
pub use topology::{Hosting, ScriptEngine, TopologyChoice, TopologySettings};

/// A Stormglass scenario: a job, its input, the cluster that runs it, and the faults to inject.
#[settings]
#[derive(Clone, Debug, PartialEq)]
#[serde(remote = "Self")]
pub struct Scenario {
    /// Name of the scenario, as used on the command line.
    pub name: String,
    /// One sentence that describes what the scenario tests.
    #[setting(default, not_drawn = "no run reads it")]
    pub summary: String,
    /// Guarantee that the run is checked for: "exactly-once", "at-least-once" or "at-most-once".
    #[setting(default = Guarantee::ExactlyOnce, structural)]
    pub guarantee: Guarantee,
    /// The topology to run, and its parallelism.
    pub topology: TopologyChoice,
    /// Number of tasks per component with which the job starts. Halfway through the input, an
    /// `upgrade` rescales it to the parallelism in `topology`. Without checkpoints, the numbers are
    /// executors, and a `rebalance` changes them.
    #[setting(default)]
    pub rescaled_from: BTreeMap<String, u16>,
    /// The input: records that arrive evenly, round-robin over the partitions. Set `csv`, `jsonl`,
    /// `words`, `generator` or `topic`.
    pub input: InputSettings,
    /// Number of real records that one simulated record stands for. Rates, counts and buffers are
    /// divided by it, and CPU times multiplied, so that load and durations stay the same. If
    /// absent, it is chosen automatically for `topology.vertices` and for inputs of over 50 million
    /// words, and is otherwise 1.
    #[setting(default)]
    pub scale: Option<u64>,
    /// Additional topics by name, each with the keys of `input`. A spout reads the topic that its
    /// topology names, and `input` otherwise.
    #[setting(default)]
    pub topics: BTreeMap<String, InputSettings>,
    /// Machines, processes and failure detection. Besides the worker machines, there is one machine
    /// for each coordinator, store, table node and client, one for the broker and one for the sink
    /// system.
    #[setting(default)]
    pub cluster: ClusterSettings,
    /// Recovery mechanism of the job: "checkpoints"; "micro-batches"; "acking" alone or with
    /// "stateful-bolts", as in Storm; a "changelog", as in Kafka Streams; "replay" of the latest
    /// records; or "active-replication", which needs no recovery.
    #[setting(default = RecoveryMechanism::Checkpoints, structural)]
    pub recovery: RecoveryMechanism,
    /// Restart strategy as in Flink, which limits and delays restarts after failures, such as {
    /// fixed-delay = { attempts = 3, delay = "5s" } }. If absent, the job always restarts
    /// immediately.
    #[setting(default)]
    pub restart_strategy: Option<RestartStrategy>,
    /// Checkpoints and their barriers.
    #[setting(default)]
    pub checkpoint: CheckpointSettings,
    /// Keyed state. With `log` and `embedded`, a task that restarts on the same machine restores
    /// from the local disk if the checkpoint's state is there. With `remote`, a task starts without
    /// its state and fetches rows from the stores on demand; a checkpoint contains only the
    /// changes.
    #[setting(default)]
    pub state: KeyedStateSettings,
    /// Batches, for recovery = "micro-batches".
    #[setting(default, when = "recovery=micro-batches")]
    pub micro_batches: MicroBatchSettings,
    /// Acking, for recovery = "acking", recovery = "stateful-bolts" and recovery = "replay".
    #[setting(default, when = "recovery=acking|stateful-bolts|replay")]
    pub acking: AckingSettings,
    /// Changelogs, for recovery = "changelog".
    #[setting(default, when = "recovery=changelog")]
    pub changelog: ChangelogSettings,
    /// Task replicas, for recovery = "active-replication".
    #[setting(default, when = "recovery=active-replication")]
    pub active_replication: ReplicationSettings,
    /// Rebuilding state from the input, for recovery = "replay".
    #[setting(default, when = "recovery=replay")]
    pub replay: ReplaySettings,
    /// The durable store, which keeps checkpoints.
    #[setting(default)]
    pub store: StoreSettings,
    /// Batching and flow control between tasks.
    #[setting(default)]
    pub flow: FlowSettings,
    /// Messages between workers.
    #[setting(default, when = "wire.thrift")]
    pub wire: WireSettings,
    /// The sink system, to which sinks publish: a Kafka broker, unless `services.sink-system` names
    /// another kind.
    #[setting(default)]
    pub sink: SinkSystemSettings,
    /// The links between machines.
    #[setting(default)]
    pub network: NetworkSettings,
    /// The disk of each machine.
    #[setting(default)]
    pub disk: DiskSettings,
    /// Raft, with which the coordinators replicate the metadata. The defaults suit link latencies
    /// and disk syncs of a few milliseconds.
    #[setting(default)]
    pub raft: ConsensusSettings,
    /// The clocks of the machines.
    #[setting(default)]
    pub clock: ClockSettings,
    /// The phases of a run: warm-up, faults and recovery.
    #[setting(default)]
    pub phases: Phases,
    /// Limits on the work that simulating one run may take. A run that reaches a limit ends and is
    /// inconclusive.
    #[setting(default)]
    pub limits: LimitSettings,
    /// Accuracy of the cluster's simulated costs, as measured by `import failures`. It is shown in
    /// plots.
    #[setting(default, not_drawn = "only figures show it")]
    pub calibration: Option<CalibrationFacts>,
    /// Assumptions. Losses caused by a violated assumption do not count as failures.
    #[setting(default)]
    pub assume: Vec<Assumption>,
    /// Limits on metrics, such as "latency.p99 < 2s". A run that misses one fails.
    #[setting(default)]
    pub thresholds: Vec<Threshold>,
    /// Expected results by sink: a file with the rows that the sink's table must have at the end of
    /// every run, in any order, as `run --rows FILE --final` writes them. "none" expects no rows.
    /// A `SELECT` over the input computes the rows.
    #[setting(default)]
    pub expected_rows: BTreeMap<String, String>,
    /// Rules that must hold after each commit, as "SELECT SUM(delta) = 0 FROM entries" over the
    /// visible rows of the sinks and the input. "NAME: " before the query names the rule.
    #[setting(default)]
    pub always: Vec<String>,
    /// The file in which `--accept` has stored the generated rows of the script's tables, which are
    /// then read from it. `--snapshot` sets it.
    #[setting(default, not_drawn = "only a snapshot has such a file")]
    pub stored_rows: Option<String>,
    /// Hazards of the script that are accepted, such as "ttl" or "ttl:SINK". Other hazards fail the
    /// run if they change a result. The list can also name a setting that is not simulated,
    /// "unaudited:SINK", a warning that is no advice, or a rule that loses, alters or duplicates
    /// data, such as "late-rows" or "parse-errors:orders=1%".
    #[setting(default)]
    pub allow_hazards: Vec<String>,
    /// Whether the input files count as generated data. Lost records are then reported but do not
    /// fail the run, and thresholds are ignored under overload, since a generator cannot know the
    /// capacity of the job.
    #[setting(default = false)]
    pub generated_files: bool,
    /// The keys for which built-in operators are audited.
    #[setting(default, structural)]
    pub audit: AuditScope,
    /// Whether to verify stops, skipped time, sampled checks and branches against reference runs
    /// that must give the same result. This takes longer, but does not change the run.
    #[setting(default = false)]
    pub reference_runs: bool,
    /// A number that is added to the seed before a run draws its input, faults and delays. With it,
    /// `general` repeats a stored run under the number of its position in the corpus.
    #[setting(default = 0, not_drawn = "the corpus sets it")]
    pub seed_offset: u64,
    /// Script texts by file name, used instead of the files. Saved cases embed their script here.
    #[setting(default)]
    pub scripts: BTreeMap<String, String>,
    /// Clients that query keyed state from outside the topology.
    #[setting(default, when = "queries")]
    pub queries: Option<QuerySettings>,
    /// Operations while the job runs: each has `at` and one request.
    #[setting(key = "operation", default)]
    pub operations: Vec<OperationSpec>,
    /// Further topologies that are submitted to the running cluster, one per entry.
    #[setting(key = "submit", default)]
    pub submissions: Vec<SubmissionSpec>,
    /// Share of seeds in which each buggify point of the engine is enabled. A buggify point takes a
    /// legal but rare code path, as in FoundationDB.
    #[setting(default = Share(0))]
    pub buggify: Share,
    /// Share of seeds in which a setting that the scenario leaves at its default has an unusual
    /// value, such as batches of one tuple or an aggressive failure detector. `run --dry-run` shows
    /// the values.
    #[setting(default = Share(0))]
    pub random_knobs: Share,
    /// Faults: each has `at` or `on`, and one action.
    #[setting(key = "fault", default)]
    pub faults: Vec<FaultSpec>,
    /// Random fault generators, one per entry.
    #[setting(default)]
    pub chaos: Vec<ChaosSpec>,
    /// A built-in set of keys that this scenario extends and overrides: "swarm" is a replicated
    /// cluster with buggify points and randomised knobs.
    #[setting(default, not_drawn = "it only abbreviates other keys")]
    pub base: Option<ScenarioBase>,
    /// Lets each seed generate a whole job with its input, cluster and faults: "any", "topology",
    /// "query", "script", "shipped", "lifecycle" or "tiny". The other keys override those of the
    /// job.
    #[setting(default, structural)]
    pub generate: Option<JobKind>,
    /// Random choices. For each, a seed picks one of several tables of keys, which overrides the
    /// rest of the scenario.
    #[setting(key = "draw", default, not_drawn = "it only chooses among other keys")]
    pub draws: Vec<DrawSpec>,
    /// Label of the alternative that the seed drew, by name of the choice.
    #[setting(skip)]
    pub drew: BTreeMap<String, String>,
    /// Timing of the input that is derived from its recorded timestamps, once the records are
    /// loaded.
    #[setting(skip)]
    pub pace: RecordedPace,
    /// Time by which all wall clocks are ahead: to match the event times of the user's topology, or
    /// in a run that looks for copies of the clock.
    #[setting(skip)]
    pub clock_shift: Span,
    /// Source text of the scenario; ignored in comparisons.
    #[setting(skip)]
    pub origin: SourceText,
}

/// The kinds of jobs that seeds generate.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Names)]
#[names(what = "a kind of job", plural = "kinds")]
pub enum JobKind {
    /// All of the following.
    Any,
    /// Operators of the Rust API.
    Topology,
    /// An SQL query over topics.
    Query,
    /// A Flink SQL script with connectors.
    Script,
    /// A shipped topology.
    Shipped,
    /// Any of these, deployed two to four times.
    Lifecycle,
    /// Small jobs that enumerate operations, steps and pairs of SQL operators.
    Tiny,
}

/// Default of `phases.recovery`, the time that the job has to finish after the faults and the
/// input.
const DEFAULT_CONVERGENCE_TIMEOUT: Span = Span::secs(60);

impl Scenario {
    /// Returns the keys that are audited in a run with this many records.
    pub fn audited_keys(&self, records: u64, seed: u64) -> KeySample {
        if self.audits_all(records) { KeySample::All } else { KeySample::Drawn { seed } }
    }

    /// Whether all keys are audited in a run with this many records.
    pub fn audits_all(&self, records: u64) -> bool {
        match self.audit {
            AuditScope::Auto => {
                records <= AuditScope::MAX_UNSAMPLED_RECORDS || self.can_drop_own_rows()
            }
            AuditScope::All => true,
            AuditScope::Sample => false,
        }
    }

    /// Whether a `NOT NULL` enforcer can drop the user's rows. A sample of keys would miss some.
    fn can_drop_own_rows(&self) -> bool {
        let Some(parsed) = self.origin.script() else { return false };
        parsed.script().job.inserts.iter().any(|insert| insert.settings.drops_nulls)
            && self.has_own_data()
    }

    /// Whether a seed has drawn the whole job, so that nobody will run it anywhere else.
    pub fn is_generated_job(&self) -> bool {
        self.generated_files && self.name == "general"
    }

    /// Whether a partition [holds the user's own data](Self::is_own_data).
    pub fn is_own_partition(&self, partition: Partition) -> bool {
        self.is_own_data(self.place_of(partition).settings)
    }

    /// Whether any topic [holds the user's own data](Self::is_own_data).
    pub fn has_own_data(&self) -> bool {
        self.topic_places().any(|place| self.is_own_data(place.settings))
    }

    /// Whether an input comes from the user's files, and is not corrupted on purpose.
    pub fn is_own_data(&self, input: &InputSettings) -> bool {
        !self.generated_files && input.source.file().is_some() && input.poison.is_none()
    }

    /// Creates a scenario with default settings and no faults.
    pub fn new(name: &str, topology: &str, rate: Rate, source: InputSource) -> Scenario {
        let input = InputSettings::new(Rate::per_second(1), InputSource::words(1, 1, 0.0));
        let required = TreeNode::table(vec![
            TreeEntry::new("name", ""),
            TreeEntry::new("topology", TreeNode::table(vec![TreeEntry::new("name", "")])),
            TreeEntry::new("input", input.write()),
        ]);
        let DeclaredKeys(mut scenario) = DeclaredKeys::read(&required).expect("they are valid");
        (scenario.name, scenario.topology.name) = (name.to_string(), topology.to_string());
        Scenario { input: InputSettings::new(rate, source), ..scenario }
    }

    /// Returns the default value of every key, as a tree.
    pub fn defaults() -> TreeNode {
        Scenario::new("", "", Rate::per_second(1), InputSource::words(1, 1, 0.0)).write()
    }

    /// Reads the values from a document without validating them.
    pub(crate) fn from_source(origin: SourceText) -> Result<Scenario, Diagnostic> {
        let document = origin.document().expect("it was written");
        let scenario = Scenario::read_tree(document).map_err(|error| origin.locate_error(error))?;
        let mut scenario = Scenario { origin, ..scenario };
        scenario.use_group_heartbeats();
        if scenario.checkpoint.are_off() && scenario.has_default_restarts_of_flink() {
            scenario.restart_strategy = RestartStrategy::named("none");
        }
        Ok(scenario)
    }

    /// Whether Flink's default restart strategy applies. Without checkpoints, that default never
    /// restarts the job (`RestartBackoffTimeStrategyFactoryLoader` in Flink 1.20).
    pub fn has_default_restarts_of_flink(&self) -> bool {
        let is_left_to_flink = match self.origin.script() {
            Some(parsed) => parsed.options.get(RESTART_STRATEGY).is_none(),
            None if self.hosting() == Hosting::Job => !self.origin.has_key("restart-strategy"),
            None => self.origin.has_flink_profile(),
        };
        is_left_to_flink && !self.origin.as_written().has_key("restart-strategy")
    }

    /// Whether checkpoints are simulated only on the assumption that the cluster enables them:
    /// neither the script nor the user sets an interval.
    pub fn assumes_checkpoints(&self) -> bool {
        self.origin.script().is_some_and(|parsed| {
            parsed.options.checkpoint_interval().is_none()
                && !parsed.script().settings().is_batch
                && self.recovery == RecoveryMechanism::Checkpoints
                && !self.decides_checkpoints()
        })
    }

    /// Whether the user has set the checkpoint interval outside the job, or turned checkpoints off.
    pub fn decides_checkpoints(&self) -> bool {
        self.checkpoint.are_off() || self.origin.as_written().has_key("checkpoint.interval")
    }

    /// Returns the drift of a machine's clocks against true time, in parts per million. Positive is
    /// faster.
    pub fn clock_ppm(&self, seed: u64, machine: u16) -> i32 {
        let max_drift = self.clock.drift.0;
        let mut rng = RandomStream::new(seed, &[fingerprint(b"clock.drift"), machine.into()]);
        rng.between(0, 2 * u64::from(max_drift)) as i32 - max_drift as i32
    }

    /// Returns the initial lead of a machine's wall clock over true time.
    pub fn wall_offset(&self, seed: u64, machine: u16) -> Span {
        let mut rng = RandomStream::new(seed, &[fingerprint(b"clock.offset"), machine.into()]);
        self.clock_epoch() + Span::nanos(rng.between(0, self.clock.offset.as_nanos()))
    }

    /// Returns the reading of a correct wall clock at the start of a run, as time since 1970.
    pub fn clock_epoch(&self) -> Span {
        let of_script = self.pace.epoch.unwrap_or(stormglass_sql_plan::SCRIPT_EPOCH);
        self.origin.script().map_or(Span::ZERO, |_| of_script) + self.clock_shift
    }

    /// Returns the values of `expected-rows` that are no queries.
    pub fn expected_files(&self) -> impl Iterator<Item = &String> {
        self.expected_rows.values().filter(|value| !stormglass_runner::rule::is_query(value))
    }

    /// Returns the times of `phases.faults` since the start of the run, for an input of this
    /// length.
    pub fn fault_phase(&self, duration: Span) -> Between<Span> {
        self.pace.busy.place_range(self.phases.fault_window(duration), duration)
    }

    /// Returns the time that the job has to finish after the last fault and the end of the input
    /// (`phases.recovery`). This is at least the worst case of a failover and a checkpoint.
    pub fn drain_timeout(&self, input_duration: Span) -> Span {
        // A job that just keeps up still has its initial backlog at the end.
        let backlog = self.input.backlog.unwrap_or_default();
        let recovery = self.max_recovery_time(self.replay.window.min(backlog + input_duration));
        // A source sees the last records only after `flow.poll`.
        self.phases
            .recovery
            .unwrap_or(DEFAULT_CONVERGENCE_TIMEOUT + backlog)
            .max(recovery)
            .max(self.flow.poll * 2)
    }

    /// Returns `checkpoint.interval-during-backlog`, if it has an effect.
    pub fn interval_during_backlog(&self) -> Option<Span> {
        let interval = self.input.backlog.and(self.checkpoint.interval_during_backlog);
        interval.filter(|_| {
            self.recovery == RecoveryMechanism::Checkpoints && !self.checkpoint.are_off()
        })
    }

    /// Whether recovery may apply a record to the same state twice.
    pub fn may_repeat_updates(&self) -> bool {
        self.guarantee == Guarantee::AtLeastOnce
            && (self.recovery.uses_acking() || self.checkpoint.mode == Guarantee::AtLeastOnce)
    }

    /// Whether the coordinator orders the commit of each micro-batch.
    pub fn has_commit_phase(&self) -> bool {
        RecoveryMechanism::engine_config(self).has_commit_phase(&self.checkpoint)
    }

    /// Number of checkpoints that may fail in a row without a restart; `None` for any.
    pub fn tolerated_failures(&self) -> Option<u32> {
        if self.has_commit_phase() { Some(0) } else { self.checkpoint.tolerated_failures }
    }

    /// Number of checkpoints from the arrival of a record until one covers it. A transactional
    /// spout reads each batch one interval late.
    pub fn checkpoints_per_record(&self) -> u64 {
        let batches = self.recovery == RecoveryMechanism::MicroBatches;
        1 + u64::from(batches && self.micro_batches.spout == SpoutKind::Transactional)
    }

    /// Returns the sets of tasks that restart together.
    pub fn failover_regions(&self, topology: &Topology) -> FailoverRegions {
        match (self.cluster.failover, self.recovery) {
            (Failover::Region, RecoveryMechanism::Checkpoints) => {
                FailoverRegions::pipelined(topology)
            }
            _ => FailoverRegions::default(),
        }
    }

    /// Returns the worst-case duration of a failover and a checkpoint with these settings.
    fn max_recovery_time(&self, replay_window: Span) -> Span {
        let Scenario { cluster, checkpoint, acking, .. } = self;
        let failover = cluster.heartbeat_timeout
            + cluster.peer_report_delay
            + cluster.worker_start_timeout
            + cluster.deploy_timeout
            + cluster.standby_time();
        let delay = self.restart_strategy.map_or(Span::ZERO, |strategy| strategy.longest_delay());
        let interval = checkpoint
            .adaptive
            .map_or(checkpoint.period(), |adaptive| adaptive.max.max(checkpoint.interval));
        // A checkpoint that a fault has held up may first use up its timeout.
        let checkpointing =
            (checkpoint.min_pause + interval) * self.checkpoints_per_record() + checkpoint.timeout;
        let acks = self.recovery.uses_acking();
        let ack_timeouts = if acks { acking.message_timeout * 2 } else { Span::ZERO };
        let replays = self.recovery == RecoveryMechanism::Replay;
        let window = if replays { replay_window } else { Span::ZERO };
        failover
            + delay
            + checkpointing
            + ack_timeouts
            + cluster.longest_kafka_outage()
            + window
            + self.changelog.rebalance_pause * 2
    }

    /// Returns the supervisors that start outside the cluster, because their first operation is a
    /// join.
    pub fn joining_supervisors(&self) -> Vec<u32> {
        operation::joining_supervisors(&self.operations, self.phases.faults)
    }
}

/// A scenario with only the keys that its fields declare.
#[derive(Serialize, Deserialize)]
struct DeclaredKeys(#[serde(with = "Scenario")] Scenario);

impl TreeForm for Scenario {
    // Reads the keys over the defaults of `cluster.profile`, then derives the defaults that depend
    // on other keys.
    fn read_tree(from: &TreeNode) -> Result<Scenario, SettingsError> {
        let profile = from.find("cluster.profile").map(Profile::read).transpose()?;
        let layered = profile.map(|profile| {
            let mut layered = from.clone();
            profile.add_defaults(&mut layered);
            layered
        });
        let from = layered.as_ref().unwrap_or(from);
        let (DeclaredKeys(mut scenario), services) = read_beside(from, &["services"])?;
        if let [services] = services[..] {
            scenario.cluster.services = SettingsValue::read(&services.value)?;
        }
        scenario.restart_strategy =
            scenario.restart_strategy.or_else(|| profile?.restart_strategy(&scenario));
        if from.find("checkpoint.timer").is_none() {
            scenario.checkpoint.timer = scenario.cluster.profile.checkpoint_timer(&scenario);
        }
        if from.find("sink.transaction-timeout").is_none() {
            // Raise the default timeout so that a long checkpoint interval needs no other key. A
            // new leader waits a full interval before its first checkpoint.
            let longest =
                scenario.checkpoint.interval + scenario.max_recovery_time(scenario.replay.window);
            scenario.sink.transaction_timeout = scenario.sink.transaction_timeout.max(longest);
        }
        Ok(scenario)
    }
    fn write_tree(&self) -> TreeNode {
        let declared = DeclaredKeys(self.clone()).write();
        let services = Some(&self.cluster.services).filter(|services| !services.is_empty());
        let services = services.map(|services| TreeEntry::new("services", services.write()));
        declared.concat(TreeNode::table(Vec::from_iter(services)))
    }
}
serde_as_tree!(Scenario);
