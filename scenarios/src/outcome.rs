//! The result of a run, as plain data. It does not depend on the host: equal inputs give
//! byte-identical outcomes.
//!
//! Verdicts, suspicions and faults are typed values; the `stormglass` crate formats them as text.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Serialize, Serializer};
use stormglass_api::ids::{ComponentId, Root};
use stormglass_audit::edge_case::EdgeCaseCounts;
use stormglass_cluster::observation::{AbortReason, Observation};
use stormglass_cluster::raft::Term;
use stormglass_format::budget::Name;
use stormglass_format::plan::{Plan, PlannedFault, PlannedOperation};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{PaceSource, ProtocolPhases, ProtocolRole, Threshold};
use stormglass_reference::epochs::ReopenedWindow;
use stormglass_sim::hash::Digest;
use stormglass_sim::node::{MachineId, NodeId};
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::watch::Stamp;
use stormglass_sim::world::causality::CausalLog;
use stormglass_verdict::finding::{Finding, FindingTopology, Invariant, Subject, UserText};

use crate::outcome::account::{Identity, TimeAccount};
use crate::outcome::assumptions::Assumed;
use crate::outcome::journal::Journals;
use crate::outcome::recording::RunHistory;
use crate::outcome::results::{Deviation, ResultFacts};
use crate::outcome::rows::SinkRows;
use crate::trace::Trace;

pub mod account;
pub mod assumptions;
pub mod audit;
mod findings;
pub mod journal;
mod no_checkpoints;
pub mod record_outcomes;
pub mod recording;
mod recovery;
pub mod results;
pub mod rows;
pub mod steps;
mod thresholds;
mod upgrade;

pub use recovery::{RecoveryFacts, RecoveryTime, RestartFacts, RestartReason};
pub use stormglass_runner::verdict::Verdict;
use stormglass_verdict::checks::{CheckFacts, CheckKind, Skipped, Warning};
pub use stormglass_verdict::decision::RunFindings;
pub use stormglass_verdict::inconclusive::{
    Cause, CodeFailure, InconclusiveReason, OutsideFault, Why,
};
pub use stormglass_verdict::overload::{Overload, Shortfall};
pub use upgrade::{UpgradeEffect, UpgradeFacts, UpgradedState};

/// Utilization, in millionths, from which a task counts as a bottleneck.
pub const BOTTLENECK_PPM: u64 = 500_000;

/// Name of the sink that gets the records that cannot be parsed.
pub const DEAD_LETTERS: &str = "dead-letters";

/// The result of one run: its verdict, findings and metrics. Times are virtual.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct RunOutcome {
    /// Name of the scenario.
    pub scenario: String,
    /// The seed. Serialized as text, because JSON has no 64-bit integers.
    #[serde(serialize_with = "as_text")]
    pub seed: u64,
    /// Number of coordinators drawn for this seed.
    pub coordinators: u16,
    /// The scenario's alternatives drawn for this seed: the chosen label, by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub drew: BTreeMap<String, String>,
    /// Names of the planted bugs that were enabled.
    pub bugs: Vec<String>,
    /// The verdict. `reports` adds it to the JSON, with its messages.
    #[serde(skip)]
    pub verdict: Verdict,
    /// The violations and inconclusive reasons from which the verdict follows.
    #[serde(skip)]
    pub findings: RunFindings,
    /// The checks that ran, and those that did not. `reports` adds them and the warnings to JSON.
    #[serde(skip)]
    pub checks: Vec<CheckFacts>,
    /// The error of a rule that cannot be evaluated, which also makes the run inconclusive.
    #[serde(skip)]
    pub rule_error: Option<Diagnostic>,
    /// The warnings that have not become a hazard or a reason to be inconclusive.
    #[serde(skip)]
    pub warnings: Vec<Warning>,
    /// Digest of the run's events. Runs that behave identically have the same digest.
    #[serde(serialize_with = "as_text")]
    pub digest: Digest,
    /// Virtual time at which the run ended.
    #[serde(rename = "ended_ns", serialize_with = "instant")]
    pub ended: Instant,
    /// Whether the run is a trial that has ended before its input.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_short_trial: bool,
    /// Size and duration of the input.
    pub input: InputFacts,
    /// The outcome of each record: processed, filtered, pending, lost, altered or duplicated.
    pub record_outcomes: record_outcomes::RecordOutcomes,
    /// The parts of the job that were not tested.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub assumptions: Vec<Assumed>,
    /// The topic that the input comes from, if another scenario publishes it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<TopicFacts>,
    /// The topologies that were submitted to the running cluster.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub submitted: Vec<SubmittedFacts>,
    /// One entry per upgrade. Load, resources and leaders describe only the last deployment.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub upgrades: Vec<UpgradeFacts>,
    /// The faults of the plan, in order.
    pub faults: Vec<FaultOutcome>,
    /// Every restart of the job, planned or after a failure, in order.
    pub restarts: Vec<RestartFacts>,
    /// Each recovery, in order; empty unless the recovery time was measured.
    pub recoveries: Vec<RecoveryFacts>,
    /// The time of the longest recovery.
    #[serde(flatten)]
    pub recovery_time: RecoveryTime,
    /// Counts, durations and sizes of checkpoints.
    pub checkpoints: CheckpointFacts,
    /// Throughput, latency and lag.
    pub flow: FlowFacts,
    /// Set if the job falls behind even without faults. The verdict or a warning reports it.
    #[serde(skip)]
    pub shortfall: Option<Shortfall>,
    /// CPU, network, disk and memory used by the cluster, except in skipped quiet time.
    pub resources: ResourceFacts,
    /// The quiet time that was skipped instead of simulated.
    #[serde(skip_serializing_if = "QuietFacts::is_empty")]
    pub quiet: QuietFacts,
    /// The time of the tasks, by activity.
    pub time: TimeAccount,
    /// Failed self-checks of the simulator, each with the time in nanoseconds at which it first
    /// failed.
    #[serde(skip_serializing_if = "SortedMap::is_empty")]
    pub violated_identities: SortedMap<Identity, u64>,
    /// Load of each component, in name order.
    pub components: Vec<ComponentFacts>,
    /// Records on which a spout or bolt returned an error, the most frequent first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub errors: Vec<ErrorFacts>,
    /// Duplicate and lost effects, where the guarantee allows them.
    pub duplicates: DuplicateFacts,
    /// The SQL sinks that were compared with the batch result of their queries.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub results: Vec<ResultFacts>,
    /// Windows that reopened after a restart because checkpoints do not include event time.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub reopened: Vec<ReopenedWindow>,
    /// Records that came too late for a bolt, each once per bolt, in the order of discovery.
    pub late: Vec<LateRecord>,
    /// Leader elections, and response times of metadata clients.
    pub leaders: LeaderFacts,
    /// Accuracy and delay of the failure detector.
    pub detection: DetectionFacts,
    /// Number of published outputs, by sink name.
    pub published: BTreeMap<String, u64>,
    /// Changes that each sink made visible, as far as
    /// [`RecordOptions::rows`](crate::run::RecordOptions::rows) requests them.
    #[serde(skip)]
    pub rows: Vec<SinkRows>,
    /// Number of messages that workers refused, by defect.
    #[serde(skip_serializing_if = "SortedMap::is_empty")]
    pub refused: SortedMap<&'static str, u64>,
    /// The plan with the resolved time and target of each fault. A saved case is built from it.
    pub plan: Plan,
    /// The operations that wait for a protocol step, and whose request was sent in time for it.
    #[serde(skip)]
    pub aimed: Vec<PlannedOperation>,
    /// The real systems that the operators of a jar have called, and whether such a call failed.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub called_systems: BTreeMap<String, bool>,
    /// Whether each `sometimes` of the user's code was reached.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub sometimes: BTreeMap<&'static str, bool>,
    /// Number of times that this job's processes hit a probe that indicates a failure.
    #[serde(skip)]
    pub failure_symptoms: u64,
    /// Hits of each probe, in their fixed order.
    pub probes: Vec<(&'static str, u64)>,
    /// Number of times that each enabled buggify point fired.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub buggify_points: Vec<(&'static str, u64)>,
    /// Number of times that each enabled planted bug was reached.
    pub reached: Vec<(&'static str, u64)>,
    /// Number of times that each disabled planted bug was reached, if requested. Bugs that were
    /// never reached are omitted.
    #[serde(skip)]
    pub bug_occasions: Vec<(&'static str, u64)>,
    /// The edge cases that have arrived at built-in operators. Empty unless requested.
    #[serde(skip)]
    pub edge_cases: EdgeCaseCounts,
    /// Control-plane observations for a timeline, at most the first 100,000. Empty unless
    /// requested.
    #[serde(skip)]
    pub control_events: Vec<(Stamp, Observation)>,
    /// The steps that `RecordOptions::steps` asks for.
    #[serde(skip)]
    pub steps: Vec<steps::ProtocolStep>,
    /// For each entry of `upgrades`: the topology that it replaced.
    #[serde(skip)]
    pub old_topologies: Vec<FindingTopology>,
    /// The cause of each kernel event, by event number. `None` unless requested.
    #[serde(skip)]
    pub causes: Option<Arc<CausalLog>>,
    /// Recorded history for plots and pages. `None` unless requested.
    #[serde(skip)]
    pub recording: Option<RunHistory>,
    /// The steps of all tasks. `None` unless requested.
    #[serde(skip)]
    pub trace: Option<Arc<Trace>>,
    /// The recorded messages of multilang subprocesses.
    #[serde(skip)]
    pub subprocesses: Journals,
}

/// Facts about the upstream topic that an input was read from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct TopicFacts {
    /// Name of the upstream scenario, which ran with the same seed.
    pub scenario: String,
    /// Verdict on the upstream run, with its reason.
    pub verdict: String,
    /// Whether the invariants of the upstream run held.
    pub held: bool,
    /// The findings of the upstream run.
    #[serde(skip)]
    pub findings: RunFindings,
    /// The parts of the upstream job that were not tested.
    #[serde(skip)]
    pub assumptions: Vec<Assumed>,
    /// The outcomes of the upstream job's input records.
    #[serde(skip)]
    pub record_outcomes: record_outcomes::RecordOutcomes,
    /// The recorded messages of the upstream job's subprocesses.
    #[serde(skip)]
    pub subprocesses: Journals,
    /// Name of the upstream sink that writes the topic.
    pub sink: String,
    /// Name of the isolation level at which the topic is read.
    pub isolation: &'static str,
    /// Records of aborted transactions, which the job wrote again.
    pub aborted: u64,
    /// Records that the job wanted to commit after their transaction had timed out.
    pub lost: u64,
    /// Records that became visible twice, because the sink has no transactions.
    pub repeated: u64,
    /// Committed records that could not be read at once, because an older transaction was open.
    pub late: u64,
    /// Longest time that a committed record waited to become readable.
    #[serde(rename = "longest_wait_ns", serialize_with = "span")]
    pub longest_wait: Span,
    /// Name of the sink task whose open transaction caused the longest wait.
    pub waited_for: String,
    /// Records that compaction had removed before the job started.
    pub compacted: u64,
    /// Whether the upstream job ran first and alone, and this job read a copy of its records.
    pub is_copy: bool,
}

/// A topology that was submitted to the running cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct SubmittedFacts {
    /// Name of the topology.
    pub topology: String,
    /// Time of the submission.
    #[serde(rename = "at_ns", serialize_with = "instant")]
    pub at: Instant,
    /// Time at which it was killed, if it was.
    #[serde(rename = "killed_ns", serialize_with = "optional_instant")]
    pub killed: Option<Instant>,
    /// Number of distinct records that it read.
    pub records: u64,
    /// Records that came too late for one of its bolts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub late: Vec<LateRecord>,
    /// Number of times that it restarted.
    pub restarts: usize,
    /// The verdict, with its reason.
    pub verdict: String,
}

/// Size and duration of a run's input.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct InputFacts {
    /// Number of real records that one simulated record stands for, if the run is scaled down.
    /// All counts and rates of an outcome are those of simulated records.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scale: Option<u64>,
    /// Number of input records.
    pub records: u64,
    /// Time until the last record arrives.
    #[serde(rename = "duration_ns", serialize_with = "span")]
    pub duration: Span,
    /// By table: the origin of its arrival times, if the input keeps a recorded pace.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub pace: BTreeMap<String, PaceSource>,
    /// Real time over which such an input was recorded.
    #[serde(skip)]
    pub recorded: Span,
    /// Number of input partitions.
    pub partitions: u16,
    /// Time at which a job that has finished had caught up with `input.backlog`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub caught_up_ns: Option<u64>,
    /// Digest of the records, if they were read from a file.
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "optional_text")]
    pub digest: Option<Digest>,
}

/// A planned fault, and what it did in the run.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct FaultOutcome {
    /// Number of the fault in the plan, from 1. The faults of upstream jobs follow the plan.
    pub number: usize,
    /// The fault's action, target and trigger.
    #[serde(flatten, serialize_with = "planned")]
    pub planned: PlannedFault,
    /// Name of the target process, such as `worker-2`; the planned target if the fault was never
    /// injected.
    pub target: Name,
    /// Time of injection; `None` if its trigger never fired.
    #[serde(rename = "at_ns", serialize_with = "optional_instant")]
    pub at: Option<Instant>,
    /// Number of events that its trigger counted, if they were too few to fire it.
    #[serde(skip)]
    pub occurrences: Option<u64>,
    /// Phase of each protocol just before the injection; `None` if its trigger never fired.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub phases: Option<ProtocolPhases>,
    /// Protocol role of the target at the injection; `None` if there was no target.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub part: Option<ProtocolRole>,
    /// Whether the fault affected anything. Crashing a process that is already down does not.
    pub took_effect: bool,
    /// Number of records read but not yet covered by a completed checkpoint at the injection.
    pub in_flight: u64,
    /// Number of in-flight messages that the fault dropped or delayed.
    pub messages_lost: u64,
    /// Number of durable files that the fault corrupted or destroyed.
    pub files_affected: u64,
    /// The links that a partition of this job has cut, as sender and receiver.
    #[serde(skip)]
    pub partition: Arc<[(MachineId, MachineId)]>,
}

/// Counts, durations and sizes of a run's checkpoints.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct CheckpointFacts {
    /// Number of checkpoints that were triggered. Each ends up completed, aborted or open.
    pub triggered: u64,
    /// Number of completed checkpoints, including savepoints.
    pub completed: u64,
    /// Number of completed savepoints.
    pub savepoints: u64,
    /// Number of generations that restored a checkpoint.
    pub restored: u64,
    /// Number of aborted checkpoints, by reason.
    #[serde(serialize_with = "aborted")]
    pub aborted: SortedMap<AbortReason, u64>,
    /// Number of checkpoints that were in progress when the run ended.
    pub open: u64,
    /// Time from trigger to completion.
    pub duration: Quantiles,
    /// Logical size of the last completed checkpoint, in bytes.
    pub last_bytes: u64,
    /// Total wire size of the in-flight data in all unaligned checkpoints, in bytes.
    #[serde(skip_serializing_if = "is_zero")]
    pub in_flight_bytes: u64,
    /// Each change of the interval, if it is adaptive.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub intervals: Vec<IntervalFact>,
}

/// The quiet time that a run has skipped (`phases.skip-quiet`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct QuietFacts {
    /// Total time that was skipped.
    #[serde(rename = "skipped_ns", serialize_with = "span")]
    pub skipped: Span,
    /// Number of empty checkpoints in that time. [`CheckpointFacts`] includes them.
    pub checkpoints: u64,
    /// Whether the network could have lost or delayed enough heartbeats in that time to matter.
    pub omits_lost_heartbeats: bool,
}

impl QuietFacts {
    /// Whether no time was skipped.
    pub const fn is_empty(&self) -> bool {
        self.skipped.is_zero()
    }
}

/// One change of an adaptive checkpoint interval.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct IntervalFact {
    /// Time of the change.
    #[serde(rename = "at_ns", serialize_with = "instant")]
    pub at: Instant,
    /// New time between two triggers.
    #[serde(rename = "interval_ns", serialize_with = "span")]
    pub interval: Span,
}

/// A record on which a spout or bolt returned an error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ErrorFacts {
    /// Name of the spout or bolt.
    pub component: String,
    /// The record: its partition and offset, such as `p0@33`.
    pub record: String,
    /// Text of the record, possibly truncated.
    pub text: String,
    /// The error that the component returned last.
    pub error: String,
    /// Number of times that the component failed on this record.
    pub times: u64,
    /// Whether the job is generated, and a legal replay explains the error.
    #[serde(skip)]
    pub needs_replay: bool,
}

/// A record that reached a bolt behind its watermark.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct LateRecord {
    /// Name of the bolt.
    pub component: String,
    /// The source record of the late tuple.
    pub record: String,
    /// The id of `record`.
    #[serde(skip)]
    pub root: Root,
    /// Whether it was dropped or sent to a side output. Otherwise it was joined, but may have
    /// missed matches.
    pub dropped: bool,
    /// Event time in milliseconds since 1970. For a SQL window, this is the window's time.
    #[serde(rename = "time_ms")]
    pub time: i64,
    /// The bolt's watermark when the record arrived.
    #[serde(rename = "watermark_ms")]
    pub watermark: i64,
}

/// Load of one component, from the first record to the last execution.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ComponentFacts {
    /// Name of the component.
    pub component: String,
    /// Its parallelism.
    pub tasks: u16,
    /// All tasks together: counts are summed, `busy` and `wait` are averaged, and `back_pressured`
    /// is the maximum.
    #[serde(flatten)]
    pub all: LoadFacts,
    /// `busy` of its busiest task.
    #[serde(rename = "busiest_task_ppm")]
    pub busiest: u64,
    /// Each task, in order.
    pub by_task: Vec<LoadFacts>,
}

/// Throughput, utilization and queueing of one task, or of all tasks of a component.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct LoadFacts {
    /// Tuples executed, replays included.
    pub executed: u64,
    /// Tuples executed per second, in thousandths.
    #[serde(rename = "executed_per_second_milli")]
    pub throughput: u64,
    /// Share of the time spent on tuples, in millionths.
    #[serde(rename = "busy_ppm")]
    pub busy: u64,
    /// Share of the time in which downstream tasks kept it from sending, in millionths.
    #[serde(rename = "back_pressured_ppm")]
    pub back_pressured: u64,
    /// Average number of queued input tuples.
    pub waiting: u64,
    /// Average queueing time of a tuple, estimated by Little's law: queue length divided by
    /// throughput.
    #[serde(rename = "wait_ns", serialize_with = "span")]
    pub wait: Span,
}

/// Throughput and latency of a run. In a scaled run, the rate and the lags are those of the real
/// job; the other counts are of simulated records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct FlowFacts {
    /// Records that sources read, replays included.
    pub read: u64,
    /// Distinct records read. Each counts once, however many spouts read it.
    pub records: u64,
    /// Records that sources read again after a restore.
    pub replayed: u64,
    /// Executions of tuples by bolts and sinks, replays and zombies included.
    pub hops: u64,
    /// Records per virtual second, in thousandths, from the first arrival to the last read of a new
    /// record. For an overloaded job, at most the rate that it can sustain.
    pub records_per_second_milli: u64,
    /// From a record's arrival to the instant at which its output is visible.
    pub latency: Quantiles,
    /// 99th percentile of the lag (records arrived but not read) before the fault phase.
    pub warm_up_lag: u64,
    /// Highest sampled lag, in records.
    pub max_lag: u64,
    /// Records that came too late for a bolt; each counts once.
    pub late: u64,
    /// Number of events that the simulator processed, which is a measure of the run's cost.
    pub kernel_events: u64,
}

/// Resources used by all machines of a run, including those of brokers, coordinators and stores.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ResourceFacts {
    /// Total CPU time of all cores, at their nominal speed.
    #[serde(rename = "cpu_ns", serialize_with = "span")]
    pub cpu: Span,
    /// Bytes sent from one machine to another.
    pub network_bytes: u64,
    /// Bytes that disks read and wrote.
    pub disk_bytes: u64,
    /// Peak memory of all processes together for state, snapshots and buffers, in bytes. Sampled
    /// ten times per virtual second.
    pub peak_memory_bytes: u64,
}

/// Duplicate and lost effects of a run. Any of them violates an exactly-once guarantee.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct DuplicateFacts {
    /// Number of duplicate updates of keyed state.
    pub updates: u64,
    /// Number of duplicate visible outputs.
    pub outputs: u64,
    /// Number of keyed-state updates lost with their worker, plus records that had no effect in a
    /// component. Allowed only with plain acking. Under at-most-once, also outputs that a broker
    /// has lost.
    pub lost: u64,
}

/// One coordinator's term as the Raft leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderTerm {
    /// The coordinator.
    pub node: NodeId,
    /// The Raft term that it won.
    pub term: Term,
    /// Time at which it won the election.
    pub elected: Instant,
    /// Time at which it stepped down; `None` if it led until it crashed or the run ended.
    pub stepped_down: Option<Instant>,
}

/// Leader elections among the coordinators, and the response times that metadata clients saw.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct LeaderFacts {
    /// Number of elections that were won, including the first.
    pub elections: u64,
    /// The winner of each election, also in earlier deployments.
    #[serde(skip)]
    pub terms: Vec<LeaderTerm>,
    /// Number of leaders that began to serve after the first one.
    pub changes: u64,
    /// Time from the loss of a leader (crash, pause, partition or step-down) to the first commit of
    /// its successor.
    pub leaderless: Quantiles,
    /// Number of metadata operations that clients requested.
    pub operations: u64,
    /// Number of those operations that received a reply.
    pub answered: u64,
    /// Time from the request of an operation to its reply.
    pub response: Quantiles,
}

/// Accuracy and delay of the failure detector.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct DetectionFacts {
    /// Number of suspicions, for any reason.
    pub suspicions: u64,
    /// Number of suspicions of processes that were alive, running and reachable.
    pub wrong: u64,
    /// Detection delay of the correct suspicions: time since the process failed or became
    /// unreachable.
    pub delay: Quantiles,
}

/// A distribution in five numbers; all zero without a sample.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Quantiles {
    /// Number of samples.
    pub count: u64,
    /// The median.
    #[serde(rename = "p50_ns", serialize_with = "span")]
    pub p50: Span,
    /// The 95th percentile.
    #[serde(rename = "p95_ns", serialize_with = "span")]
    pub p95: Span,
    /// The 99th percentile.
    #[serde(rename = "p99_ns", serialize_with = "span")]
    pub p99: Span,
    /// The largest sample.
    #[serde(rename = "max_ns", serialize_with = "span")]
    pub max: Span,
}

impl RunOutcome {
    /// Returns the component with the busiest task, if that task is busy at least half of the time.
    pub fn bottleneck(&self) -> Option<&ComponentFacts> {
        let busiest = self.components.iter().max_by_key(|facts| facts.busiest);
        busiest.filter(|facts| facts.busiest >= BOTTLENECK_PPM)
    }
    /// Returns the changes that a sink made visible; `None` if there is no such sink or rows were
    /// not requested.
    pub fn rows_of(&self, sink: &str) -> Option<&SinkRows> {
        self.rows.iter().find(|rows| rows.sink == sink)
    }
    /// Returns the number of faults that took effect.
    pub fn effective_faults(&self) -> usize {
        self.faults.iter().filter(|fault| fault.took_effect).count()
    }
    /// Returns the number of restarts that restored a checkpoint.
    pub fn restored_checkpoints(&self) -> u64 {
        self.restarts.iter().filter(|restart| restart.checkpoint.is_some()).count() as u64
    }
    /// Returns the restarts that failures caused, without the planned ones.
    pub fn failovers(&self) -> Vec<&RestartFacts> {
        self.restarts.iter().filter(|restart| restart.reason.is_failure()).collect()
    }
    /// Returns the recovery that determines the recovery time; `None` if that time is not known.
    pub fn longest_recovery(&self) -> Option<&RecoveryFacts> {
        let time = self.recovery_time.known()?;
        self.recoveries.iter().find(|recovery| recovery.length() == time)
    }
    /// Returns the number of checkpoints that were aborted for any reason.
    pub fn aborted_checkpoints(&self) -> u64 {
        self.checkpoints.aborted.values().sum()
    }
    /// Returns the faults of the plan, without those of the jobs that publish the input.
    pub fn own_faults(&self) -> impl Iterator<Item = &FaultOutcome> {
        self.faults.iter().take(self.plan.faults.len())
    }
    /// Whether faults were planned but none took effect.
    pub fn is_vacuous(&self) -> bool {
        self.own_faults().next().is_some() && self.own_faults().all(|fault| !fault.took_effect)
    }
    /// Returns the error of this job's own code, if that is why the run is inconclusive.
    pub fn code_failure(&self) -> Option<&CodeFailure> {
        match self.inconclusive_reason()? {
            InconclusiveReason { why: Why::CodeFails { failure }, job: None, .. } => Some(failure),
            _ => None,
        }
    }
    /// Returns the component whose subprocess has ended the run, the error, and the subprocess's
    /// last output.
    pub fn subprocess_failure(&self) -> Option<(ComponentId, &UserText, &UserText)> {
        if let Some(CodeFailure { component, error, subprocess_output, .. }) = self.code_failure() {
            return Some((*component, error, subprocess_output.as_ref()?));
        }
        match &self.violations().first()?.finding {
            Finding::SubprocessFailed { component, error, output } => {
                Some((*component, error, output))
            }
            _ => None,
        }
    }
}

fn is_zero(n: &u64) -> bool {
    *n == 0
}

/// Serializes a fault as its kind, by which campaigns count, and a description.
fn planned<S: Serializer>(fault: &PlannedFault, serializer: S) -> Result<S::Ok, S::Error> {
    #[derive(Serialize)]
    struct Planned {
        kind: String,
        what: String,
    }
    Planned { kind: fault.kind(), what: fault.action.words() }.serialize(serializer)
}
fn aborted<S: Serializer>(
    counts: &SortedMap<AbortReason, u64>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_map(counts.iter().map(|(reason, times)| (reason.name(), times)))
}
fn as_text<T: ToString, S: Serializer>(value: &T, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_str(&value.to_string())
}
fn optional_text<T: ToString, S: Serializer>(value: &Option<T>, to: S) -> Result<S::Ok, S::Error> {
    value.as_ref().map(ToString::to_string).serialize(to)
}
fn instant<S: Serializer>(at: &Instant, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_u64(at.nanos())
}
fn optional_instant<S: Serializer>(at: &Option<Instant>, to: S) -> Result<S::Ok, S::Error> {
    at.map(Instant::nanos).serialize(to)
}
pub(crate) fn span<S: Serializer>(span: &Span, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_u64(span.as_nanos())
}

impl RunOutcome {
    /// Adds an assumption to the outcome.
    pub fn assume(&mut self, assumed: Assumed) {
        if !self.assumptions.contains(&assumed) {
            self.assumptions.push(assumed);
        }
    }

    /// Returns the assumptions for the report of another job, in which this one is named `job`.
    pub(crate) fn assumptions_as(&self, job: &str) -> Vec<Assumed> {
        let mut assumptions = self.assumptions.clone();
        // The warnings name each sink without rows.
        assumptions.retain(|assumed| !matches!(assumed, Assumed::NoRows { .. }));
        for assumed in &mut assumptions {
            if let Assumed::Source { source: name }
            | Assumed::Sink { sink: name, .. }
            | Assumed::OpenRows { sink: name, .. }
            | Assumed::Volatile { sink: name, .. }
            | Assumed::UnstableRows { sink: name }
            | Assumed::EndOfInput { sink: name, .. } = assumed
            {
                *name = format!("{job}/{name}");
            }
        }
        assumptions
    }

    /// Adds a check for each threshold. Call it once the verdict is known.
    pub(crate) fn add_threshold_checks(&mut self, thresholds: &[Threshold]) {
        let missed = self.violations().first().map(|violation| violation.invariant())
            == Some(Invariant::Threshold);
        for threshold in thresholds {
            let subject = Subject::Metric(threshold.metric);
            let result = match self.metric(threshold.metric) {
                _ if self.violations().iter().any(|violation| violation.subject == subject) => {
                    Ok(())
                }
                _ if !missed && !self.findings.is_empty() => Err(Skipped::AlreadyDecided),
                None => Err(Skipped::NoSample),
                Some(_) => Ok(()),
            };
            let facts = CheckFacts::new(CheckKind::Thresholds, result);
            self.checks.push(facts.with_subject(threshold.metric.name()));
        }
    }
    /// Whether a check ran, at least for one of its subjects.
    pub fn checked(&self, check: CheckKind) -> bool {
        self.checks.iter().any(|result| result.check == check && result.skipped.is_none())
    }
    /// Returns why a table was not compared although it has a reference (the whole input or
    /// expected rows). Failing that, returns why nothing at all was compared although the recovery
    /// mechanism has an oracle.
    pub fn uncompared(&self) -> Option<&Skipped> {
        let table_checks = [CheckKind::WholeInput, CheckKind::ExpectedRows];
        let results = self.checks.iter().filter(|result| table_checks.contains(&result.check));
        let mut skipped = results.filter_map(|result| result.skipped.as_ref());
        skipped
            .find(|why| !matches!(why, Skipped::NoReference | Skipped::LargeInput { .. }))
            .or_else(|| {
                let is_compared = table_checks.iter().any(|check| self.checked(*check));
                self.skipped(CheckKind::Outputs).filter(|_| !is_compared)
            })
    }
    /// Returns the rows of all sinks that differ from the batch result, by their causes.
    pub fn deviations(&self) -> impl Iterator<Item = &Deviation> {
        self.results.iter().flat_map(|result| &result.deviations)
    }
    /// Returns why a check was skipped, for the first subject that skipped it.
    pub fn skipped(&self, check: CheckKind) -> Option<&Skipped> {
        let mut results = self.checks.iter().filter(|result| result.check == check);
        results.find_map(|result| result.skipped.as_ref())
    }
}
