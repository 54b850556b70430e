//! The result of a run: plain data. Nothing here depends on the machine that ran it: equal inputs
//! give equal outcomes to the byte.
//!
//! Verdicts, suspicions and faults are typed; `stormglass` makes sentences of them.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Serialize, Serializer};
use stormglass_engine::model::ids::{CheckpointId, ComponentId, Partition, Root, TaskId};
use stormglass_engine::observation::{AbortReason, Observation, Suspicion};
use stormglass_format::budget::Proof;
use stormglass_format::plan::{Plan, PlannedFault};
use stormglass_format::scenario::{Moment, ProtocolRole};
use stormglass_format::units::names;
use stormglass_sim::hash::Digest;
use stormglass_sim::node::NodeId;
use stormglass_sim::past::Past;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::watch::Stamp;

use crate::checkers::finding::{Name, UserText, Violation, Witness, named};
use crate::checkers::pending::Standstill;
use crate::outcome::recording::Chronicle;
use crate::outcome::rows::SinkRows;
use crate::run::published_topic::TopicFacts;

mod checks;
pub mod recording;
mod recovery;
pub mod rows;
mod thresholds;

pub use checks::{CheckFacts, CheckKind, Skipped, Warning};
pub use recovery::{RecoveryFacts, RecoveryTime, RestartFacts, RestartReason};
pub use stormglass_format::scenario::UnknownRecovery;

/// From this share of the time on, in millionths, a task has much to do.
pub const SATURATED: u64 = 500_000;

/// Name of the sink that gets the records that cannot be parsed.
pub const DEAD_LETTERS: &str = "dead-letters";

/// One run, judged.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct RunOutcome {
    /// The scenario's name.
    pub scenario: String,
    /// The seed. Written as text: JSON has no 64-bit integers.
    #[serde(serialize_with = "as_text")]
    pub seed: u64,
    /// How many coordinators the seed drew.
    pub coordinators: u16,
    /// What the seed drew of the scenario's alternatives: name and label.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub drew: BTreeMap<String, String>,
    /// Planted bugs that were switched on, by name.
    pub bugs: Vec<String>,
    /// The verdict. `reports` adds it to JSON, with its sentences.
    #[serde(skip)]
    pub verdict: Verdict,
    /// The checks that ran, and those that did not. `reports` adds them and the warnings to JSON.
    #[serde(skip)]
    pub checks: Vec<CheckFacts>,
    /// Warnings about the job.
    #[serde(skip)]
    pub warnings: Vec<Warning>,
    /// The digest of the whole run.
    #[serde(serialize_with = "as_text")]
    pub digest: Digest,
    /// When the run ended.
    #[serde(rename = "ended_ns", serialize_with = "instant")]
    pub ended: Instant,
    /// The input: records and the time they take to arrive.
    pub input: InputFacts,
    /// The topic that the input comes from, if another scenario publishes it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<TopicFacts>,
    /// The topologies that were submitted to the running cluster.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub submitted: Vec<SubmittedFacts>,
    /// The faults of the plan, in order.
    pub faults: Vec<FaultOutcome>,
    /// Each restart, in order.
    pub restarts: Vec<RestartFacts>,
    /// Each recovery, in order; empty unless the recovery time was measured.
    pub recoveries: Vec<RecoveryFacts>,
    /// The time of the longest recovery.
    #[serde(flatten)]
    pub recovery_time: RecoveryTime,
    /// Checkpoints.
    pub checkpoints: CheckpointFacts,
    /// How much went through, and how fast.
    pub flow: FlowFacts,
    /// What the cluster used for it.
    pub resources: ResourceFacts,
    /// Of the component that had most to do: how much of its time went into what counts.
    pub useful_work: UsefulWork,
    /// How busy each component was, in name order.
    pub components: Vec<ComponentFacts>,
    /// Records on which a spout or bolt returned an error, the most frequent first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub errors: Vec<ErrorFacts>,
    /// What took effect more than once, where the claim allows it.
    pub duplicates: DuplicateFacts,
    /// Windows that opened again after a restart, for event time is no part of checkpoints.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub reopened: Vec<ReopenedWindow>,
    /// Records that came too late for a bolt, each once per bolt, in the order of discovery.
    pub late: Vec<LateRecord>,
    /// Who led the metadata, and how its clients fared.
    pub leaders: LeaderFacts,
    /// Suspicions of workers, right and wrong.
    pub detection: DetectionFacts,
    /// Published outputs by sink component, in name order.
    pub published: BTreeMap<String, u64>,
    /// The changes that each sink made visible, as far as they were asked for: see
    /// [`Setup::rows`](crate::run::Setup::rows).
    #[serde(skip)]
    pub rows: Vec<SinkRows>,
    /// Messages that workers refused, by what was wrong with them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub refused: BTreeMap<&'static str, u64>,
    /// The plan with what became of each fault: a case is made of it.
    pub plan: Plan,
    /// Hits of each probe, in their fixed order.
    pub probes: Vec<(&'static str, u64)>,
    /// How often each rare event that was switched on happened.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rare_events: Vec<(&'static str, u64)>,
    /// How often each planted bug had its occasion, in their fixed order.
    pub reached: Vec<(&'static str, u64)>,
    /// How often planted bugs that were off could have acted, if that was asked for: those that
    /// could.
    #[serde(skip)]
    pub occasions: Vec<(&'static str, u64)>,
    /// What the control plane did, for a timeline: empty unless asked for, and the first 100,000
    /// observations at most.
    #[serde(skip)]
    pub story: Vec<(Stamp, Observation)>,
    /// What caused what, by the numbers of kernel events: none unless asked for.
    #[serde(skip)]
    pub past: Option<Arc<Past>>,
    /// What was written down, for plots and pages: none unless asked for.
    #[serde(skip)]
    pub chronicle: Option<Chronicle>,
}

/// A topology that was submitted to the running cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct SubmittedFacts {
    /// Its name.
    pub topology: String,
    /// When it was submitted.
    #[serde(rename = "at_ns", serialize_with = "instant")]
    pub at: Instant,
    /// When it was killed, if it was.
    #[serde(rename = "killed_ns", serialize_with = "optional_instant")]
    pub killed: Option<Instant>,
    /// Records that it has read.
    pub records: u64,
    /// Records that came too late for one of its bolts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub late: Vec<LateRecord>,
    /// Number of its restarts.
    pub restarts: usize,
    /// The verdict on it, with its reason.
    pub verdict: String,
}

/// The verdict on a run.
#[derive(Clone, Debug, PartialEq)]
pub enum Verdict {
    /// Every invariant held.
    Holds,
    /// At least one invariant was broken; the first one found comes first.
    Broken {
        /// What was found.
        violations: Vec<Violation>,
    },
    /// The run is not judged.
    CouldNotJudge(Unjudged),
}

/// Why a run is not judged.
#[derive(Clone, Debug, PartialEq)]
pub struct Unjudged {
    /// The kind of reason, as campaigns count.
    pub cause: Cause,
    /// The reason.
    pub why: Why,
    /// What the faults destroyed for good, if that is the reason.
    pub proofs: Vec<Proof>,
}

named! {
    /// The reason why a run is not judged.
    Why:
    /// No fault of the plan took effect.
    NeverDisturbed = "never-disturbed":
        "no fault of the plan took effect",
    /// The operations of clients on a register have too many possible orders.
    TooManyOrders { register: u16, operations: u64 } = "too-many-orders":
        "{operations:operation} on register {register} have too many possible orders to check",
    /// The newest checkpoint was destroyed in every store, and an older one restored: outputs
    /// became visible twice.
    CheckpointDestroyed { gone: CheckpointId, restored: CheckpointId } = "checkpoint-destroyed":
        "faults destroyed checkpoint {gone:#} in every store; the job restored checkpoint \
        {restored:#}, and published the outputs of checkpoint {gone:#} twice",
    /// Every retained checkpoint was destroyed in every store.
    AllCheckpointsDestroyed = "all-checkpoints-destroyed":
        "faults destroyed every retained checkpoint in every store",
    /// More work than a component can do.
    Overloaded { component: ComponentId, most: u64, arrive: u64 } = "overloaded":
        "more work than the cluster can do: {component} can take about {most:milli} records/s, and \
        {arrive:milli} arrive",
    /// More work than the disk of a machine can do.
    DiskOverloaded { machine: NodeId, bandwidth: u64, latency: Span, sync: Span }
        = "disk-overloaded":
        "more work than the cluster can do: the disk on the machine of {machine} is busy all the \
        time; it can take {bandwidth:byte}/s (`disk.bandwidth`), and needs {latency:=} per \
        operation and {sync:=} per sync",
    /// More work than the network card of a machine can do.
    NetworkOverloaded { machine: NodeId, bandwidth: u64 } = "network-overloaded":
        "more work than the cluster can do: the network card on the machine of {machine} is busy \
        all the time; it can take {bandwidth:byte}/s (`network.bandwidth`)",
    /// More work than the processor of a machine can do.
    CpuOverloaded { machine: NodeId, cores: u16 } = "cpu-overloaded":
        "more work than the cluster can do: the CPU on the machine of {machine} is busy all the \
        time; it has {cores:core} (`cluster.cores`)",
    /// More requests than an object store takes.
    RequestsLimited { requests: u64, per: Span } = "requests-limited":
        "more work than the cluster can do: the object store refuses requests all the time; it \
        takes {requests:request} in {per:=} (`store.objects.requests`)",
    /// No checkpoint completes, because it takes longer to write the state.
    CheckpointsTooSlow { timeout: Span, rate: u64 } = "checkpoints-too-slow":
        "no checkpoint completes: stores write {rate:byte}/s, and the state needs more time than \
        `checkpoint.timeout`, which is {timeout:=}",
    /// No checkpoint completes, because coordinators do not take so large a part.
    StateTooLarge { most: u64 } = "state-too-large":
        "no checkpoint completes: a task has more than {most:byte} of state, which is the maximum \
        of `state.backend = \"memory\"`; use \"file\"",
    /// The run has more events than its limit; `task` was running then.
    EventLimit { limit: u64, task: Option<TaskId> } = "event-limit":
        "the run reached its limit of {limit:event}{task: while * was running|}; look for a loop \
        or a very short interval, or raise `limits.events`",
    /// The run needs more memory than its limit; `task` was running then.
    MemoryLimit { limit: u64, task: Option<TaskId> } = "memory-limit":
        "the run reached its limit of {limit:byte} of memory{task: while * was running|}; look \
        for state or output that grows faster than the input, or raise `limits.memory`",
    /// The run did not finish, and could not.
    Unfinished { what: Standstill } = "unfinished",
    /// Outputs of completed checkpoints were destroyed with the receiver's log.
    OutputsDestroyed { outputs: u64 } = "outputs-destroyed":
        "{outputs:output} of completed checkpoints went with the receiver's log, which a fault \
        destroyed",
    /// Outputs expired in an outage that the scenario assumes not to happen.
    OutputsExpired { outputs: u64, outage: Span, timeout: Span, enough: Option<Span> }
        = "outputs-expired":
        "{outputs:output} of completed checkpoints were lost with a transaction that was open for \
        {outage}; the scenario assumes that outages fit into `sink.transaction-timeout`, which is \
        {timeout:=}{enough:; = would have been enough|}",
    /// The broker dropped records before a completed checkpoint covered them: after their
    /// retention, or because a fault asked it to.
    RecordsGone { first: Root, last: Root, retention: Option<Span> } = "records-gone":
        "the broker dropped {first} to {last} {retention:after their retention of =|because a \
        fault made it do so}, before a completed checkpoint covered them",
    /// User code fails on a record, also outside of the engine.
    RecordFails { root: Root, component: ComponentId, topic: Name, partition: u16, offset: u64,
        text: UserText, error: UserText } = "record-fails":
        "{component} fails on the record at offset {offset} of partition {partition} of topic \
        {topic}, \"{text}\": {error}",
    /// A bolt fails with the same error after each restart, in a timer or on the results of one.
    BoltFails { component: ComponentId, error: UserText } = "bolt-fails":
        "{component} fails again after each restart: {error}",
    /// An aggregating sink received a value that it cannot add.
    NotSummable { sink: ComponentId, field: Name, value: UserText, root: Root } = "not-summable":
        "{sink} adds up the last field of each tuple, which must be an integer, but `{field}` is \
        {value} for {root}: emit an integer there, such as cents",
    /// The job failed more often than its restart strategy allows; the last failure.
    JobFailed { failures: u64, strategy: Name, last: Witness } = "job-failed",
    /// The scenario that publishes the input did not hold.
    UpstreamFailed { scenario: Name, seed: u64, verdict: Name } = "upstream-failed":
        "the input is a topic of {scenario}, and with seed {seed} that run is {verdict}",
    /// The topology was deactivated, and not activated again.
    LeftInactive = "left-inactive":
        "the topology was still deactivated when time was up",
    /// Watermark alignment makes a partition wait for one that gets no more records.
    HeldByAlignment { partition: Partition, by: Partition } = "held-by-alignment":
        "{partition} is not read to its end: its spout aligns watermarks, and waits for {by}, \
        which gets no more records; add `.idle_after(..)` to the watermarks, or remove \
        `input.endless`",
    /// A topology that was submitted to the cluster is not judged.
    SubmittedUnjudged { topology: Name, verdict: Name } = "submitted-unjudged":
        "the submitted topology {topology} is {verdict}",
}

names! {
    /// Why runs cannot be judged.
    Cause, "a cause", "causes":
    /// It was to be disturbed and never was.
    Vacuous = "vacuous",
    /// More is gone for good than the budget promises to survive.
    OutOfBudget = "out-of-budget",
    /// The checkers could not make up their minds.
    Undecided = "undecided",
    /// More work than the cluster can do.
    Overloaded = "overloaded",
    /// The job gave up, as its restart strategy says, or its code fails every time.
    JobFailed = "job-failed",
    /// The run reached its limit on events or memory.
    LimitReached = "limit-reached",
}

impl Unjudged {
    /// No fault took effect.
    pub fn vacuous() -> Unjudged {
        Unjudged { cause: Cause::Vacuous, why: Why::NeverDisturbed, proofs: Vec::new() }
    }
    /// Faults destroyed more than must be survived.
    pub fn beyond(why: Why, proofs: Vec<Proof>) -> Unjudged {
        Unjudged { cause: Cause::OutOfBudget, why, proofs }
    }
    /// More work than the cluster can do.
    pub fn overloaded(why: Why) -> Unjudged {
        Unjudged { cause: Cause::Overloaded, why, proofs: Vec::new() }
    }
    /// The job has given up.
    pub fn failed(why: Why) -> Unjudged {
        Unjudged { cause: Cause::JobFailed, why, proofs: Vec::new() }
    }
    /// The run reached a limit.
    pub fn limited(why: Why) -> Unjudged {
        Unjudged { cause: Cause::LimitReached, why, proofs: Vec::new() }
    }
    /// The checkers cannot tell.
    pub fn undecided(why: Why) -> Unjudged {
        Unjudged { cause: Cause::Undecided, why, proofs: Vec::new() }
    }
}

/// The input of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct InputFacts {
    /// Number of records.
    pub records: u64,
    /// When the last one arrives.
    #[serde(rename = "duration_ns", serialize_with = "span")]
    pub duration: Span,
    /// Number of partitions.
    pub partitions: u16,
    /// Digest of the records, if they were read from a file.
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "optional_text")]
    pub digest: Option<Digest>,
}

/// The effect of one fault of the plan.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct FaultOutcome {
    /// Its place in the plan, counted from 1.
    pub number: usize,
    /// The fault as it was planned.
    #[serde(flatten, serialize_with = "planned")]
    pub planned: PlannedFault,
    /// The process that it struck, `worker-2`; the planned target if it never struck.
    pub target: Name,
    /// When; none if its trigger never fired.
    #[serde(rename = "at_ns", serialize_with = "optional_instant")]
    pub at: Option<Instant>,
    /// In which phase each protocol was at that moment, before it took effect; none if it never
    /// struck.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub phases: Option<Moment>,
    /// The part that its target played at that moment; none if it had no target.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub part: Option<ProtocolRole>,
    /// Whether it hit something.
    pub took_effect: bool,
    /// Records read by sources and not yet covered by a completed checkpoint at that instant.
    pub in_flight: u64,
    /// Messages under way that it destroyed or held up.
    pub messages_lost: u64,
    /// Durable files that it damaged or removed.
    pub files_damaged: u64,
}

/// Checkpoints of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct CheckpointFacts {
    /// Triggered.
    pub triggered: u64,
    /// Completed, savepoints among them.
    pub completed: u64,
    /// Savepoints completed.
    pub savepoints: u64,
    /// Generations that started from one.
    pub restored: u64,
    /// Given up, by reason.
    #[serde(serialize_with = "aborted")]
    pub aborted: BTreeMap<AbortReason, u64>,
    /// From trigger to completion.
    pub duration: Quantiles,
    /// Logical size of the state in the last completed one in bytes.
    pub last_bytes: u64,
    /// In-flight data that all of them hold, on the wire, in bytes: what their barriers overtook.
    #[serde(skip_serializing_if = "is_zero")]
    pub in_flight_bytes: u64,
    /// Each change of the interval, if it follows what is observed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub intervals: Vec<IntervalFact>,
}

/// A change of the checkpoint interval.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct IntervalFact {
    /// From when on.
    #[serde(rename = "at_ns", serialize_with = "instant")]
    pub at: Instant,
    /// From one trigger to the next.
    #[serde(rename = "interval_ns", serialize_with = "span")]
    pub interval: Span,
}

/// Useful work of one component while faults strike: CPU time spent on inputs that are counted for
/// the first time, of the CPU time available. Snapshots, work that a failure undid and had done
/// again, and downtime are what is missing, and waiting for input where that is scarce.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct UsefulWork {
    /// The component that has the largest share.
    pub component: String,
    /// CPU time spent on inputs for the first time.
    #[serde(rename = "useful_ns", serialize_with = "span")]
    pub useful: Span,
    /// One core for each of its tasks, as long as the storm lasts.
    #[serde(rename = "available_ns", serialize_with = "span")]
    pub available: Span,
    /// The share, in millionths.
    pub ppm: u64,
}

/// A record on which a spout or bolt returned an error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ErrorFacts {
    /// The component.
    pub component: String,
    /// The record: its partition and offset, such as `p0@33`.
    pub record: String,
    /// Its text, as far as it goes.
    pub text: String,
    /// The error that the component returned last.
    pub error: String,
    /// How often it failed.
    pub times: u64,
}

/// A window that was closed and opened again after a restart, or another timer that was called
/// though its time had passed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ReopenedWindow {
    /// The component.
    pub component: String,
    /// The key, its values separated by commas.
    pub key: String,
    /// Its last millisecond, since 1970.
    #[serde(rename = "time_ms")]
    pub time: i64,
}

/// A record that reached a bolt behind its watermark.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct LateRecord {
    /// The component that found it late.
    pub component: String,
    /// The record that it is from.
    pub record: String,
    /// Whether it was dropped or set aside. Otherwise it was joined, but may have missed partners.
    pub dropped: bool,
    /// Event time in milliseconds since 1970; in a window of SQL, that of the window.
    #[serde(rename = "time_ms")]
    pub time: i64,
    /// The watermark that it met.
    #[serde(rename = "watermark_ms")]
    pub watermark: i64,
}

/// How busy one component was, from the first record until there was no more to do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ComponentFacts {
    /// Its name.
    pub component: String,
    /// Number of its tasks.
    pub tasks: u16,
    /// All tasks together: sums of counts, the averages of `busy` and `wait`, and the
    /// `back_pressured` of the task with the greatest.
    #[serde(flatten)]
    pub all: LoadFacts,
    /// `busy` of its busiest task.
    #[serde(rename = "busiest_task_ppm")]
    pub busiest: u64,
    /// Each task, in order.
    pub by_task: Vec<LoadFacts>,
}

/// How busy a task was, or those of a component.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct LoadFacts {
    /// Tuples executed, replays included.
    pub executed: u64,
    /// The same per second, in thousandths.
    #[serde(rename = "executed_per_second_milli")]
    pub throughput: u64,
    /// Share of the time spent on tuples, in millionths.
    #[serde(rename = "busy_ppm")]
    pub busy: u64,
    /// Share of the time in which it could not send, because those that it sends to had too much to
    /// do, in millionths.
    #[serde(rename = "back_pressured_ppm")]
    pub back_pressured: u64,
    /// Average number of tuples that waited for it.
    pub waiting: u64,
    /// Average time that a tuple waited. An estimate by Little's law: the number that waited,
    /// divided by the throughput.
    #[serde(rename = "wait_ns", serialize_with = "span")]
    pub wait: Span,
}

/// Throughput and latency of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct FlowFacts {
    /// Records that sources read, replays included.
    pub read: u64,
    /// Records that they read for the first time: each counts once, however many spouts read it.
    pub records: u64,
    /// Records that sources read again after a restore.
    pub replayed: u64,
    /// Executions of tuples by bolts and sinks, replays and zombies included.
    pub hops: u64,
    /// Records a virtual second, from the first arrival to the last first-time read, in
    /// thousandths.
    pub records_per_second_milli: u64,
    /// From a record's arrival to the instant at which its output is visible.
    pub latency: Quantiles,
    /// The calm 99th percentile of the lag: records arrived but not read.
    pub calm_lag: u64,
    /// The largest lag.
    pub max_lag: u64,
    /// Records that came too late for a bolt; each counts once.
    pub late: u64,
    /// Kernel events of the simulated world.
    pub kernel_events: u64,
}

/// What the machines of a run used, those of brokers, coordinators and stores among them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ResourceFacts {
    /// Time that all cores worked, counted at their usual speed.
    #[serde(rename = "cpu_ns", serialize_with = "span")]
    pub cpu: Span,
    /// Bytes sent from one machine to another.
    pub network_bytes: u64,
    /// Bytes that disks read and wrote.
    pub disk_bytes: u64,
    /// The most memory that all processes together held for state, snapshots and buffers, in bytes.
    /// It is looked at ten times per virtual second.
    pub peak_memory_bytes: u64,
}

/// What of a run took effect more than once. A claim of exactly-once is broken by the first one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct DuplicateFacts {
    /// Updates of keyed state that had counted before.
    pub updates: u64,
    /// Outputs that had been visible before.
    pub outputs: u64,
    /// Updates of keyed state that are gone with their worker, and records that had no effect in a
    /// component. Only acking alone allows that.
    pub lost: u64,
}

/// The coordinators of a run, and the clients of the metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct LeaderFacts {
    /// Elections won.
    pub elections: u64,
    /// Leaders that took up their duties after the first one.
    pub changes: u64,
    /// From the loss of a leader (it crashed, stood still or was cut off, or stepped down) to the
    /// first entry that its successor committed.
    pub leaderless: Quantiles,
    /// Operations on the metadata that clients asked for.
    pub operations: u64,
    /// Those that were answered.
    pub answered: u64,
    /// From question to answer.
    pub response: Quantiles,
}

/// The failure detector of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct DetectionFacts {
    /// Suspicions, for any reason.
    pub suspicions: u64,
    /// Of processes that were alive, moving and reachable at that moment.
    pub wrong: u64,
    /// Of the others: since they were not.
    pub delay: Quantiles,
}

/// A distribution in five numbers; all zero without a sample.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Quantiles {
    /// Number of samples.
    pub count: u64,
    /// Half of the samples are at most this.
    #[serde(rename = "p50_ns", serialize_with = "span")]
    pub p50: Span,
    /// 95 of 100.
    #[serde(rename = "p95_ns", serialize_with = "span")]
    pub p95: Span,
    /// 99 of 100.
    #[serde(rename = "p99_ns", serialize_with = "span")]
    pub p99: Span,
    /// All.
    #[serde(rename = "max_ns", serialize_with = "span")]
    pub max: Span,
}

impl RunOutcome {
    /// The component with the busiest task, if that is busy for half of the time or more.
    pub fn bottleneck(&self) -> Option<&ComponentFacts> {
        let busiest = self.components.iter().max_by_key(|of| of.busiest);
        busiest.filter(|of| of.busiest >= SATURATED)
    }
    /// The changes that a sink made visible; none if there is no such sink, or if rows were not
    /// asked for.
    pub fn rows_of(&self, sink: &str) -> Option<&SinkRows> {
        self.rows.iter().find(|rows| rows.sink == sink)
    }
    /// How many faults took effect.
    pub fn effective_faults(&self) -> usize {
        self.faults.iter().filter(|fault| fault.took_effect).count()
    }
    /// How many restarts restored a checkpoint.
    pub fn restored_checkpoints(&self) -> u64 {
        self.restarts.iter().filter(|restart| restart.checkpoint.is_some()).count() as u64
    }
    /// The restarts after a failure, without the planned ones.
    pub fn failovers(&self) -> Vec<&RestartFacts> {
        self.restarts.iter().filter(|restart| restart.reason.is_failure()).collect()
    }
    /// The recovery whose length is the recovery time, if that is known.
    pub fn longest_recovery(&self) -> Option<&RecoveryFacts> {
        let time = self.recovery_time.known()?;
        self.recoveries.iter().find(|recovery| recovery.length() == time)
    }
    /// How many checkpoints were given up, for whatever reason.
    pub fn aborted_checkpoints(&self) -> u64 {
        self.checkpoints.aborted.values().sum()
    }
    /// Why it could not be judged, if that is so.
    pub fn unjudged(&self) -> Option<&Unjudged> {
        match &self.verdict {
            Verdict::CouldNotJudge(unjudged) => Some(unjudged),
            _ => None,
        }
    }
    /// Whether it was to be disturbed and never was.
    pub fn is_vacuous(&self) -> bool {
        !self.faults.is_empty() && self.effective_faults() == 0
    }
    /// The violations; none unless broken.
    pub fn violations(&self) -> &[Violation] {
        match &self.verdict {
            Verdict::Broken { violations } => violations,
            _ => &[],
        }
    }
}

impl Verdict {
    /// The verdict with its reason, in a few words.
    pub fn words(&self) -> String {
        match self {
            Verdict::Holds => "holds".to_string(),
            Verdict::Broken { violations } => {
                format!("broken ({})", violations[0].invariant().name())
            }
            Verdict::CouldNotJudge(unjudged) => format!("not judged ({})", unjudged.why.name()),
        }
    }
    /// `holds`, `broken` or `could-not-judge`.
    pub const fn name(&self) -> &'static str {
        match self {
            Verdict::Holds => "holds",
            Verdict::Broken { .. } => "broken",
            Verdict::CouldNotJudge(_) => "could-not-judge",
        }
    }
}

fn is_zero(n: &u64) -> bool {
    *n == 0
}
/// The name of a reason to suspect a worker, for programs.
pub const fn suspicion_name(reason: Suspicion) -> &'static str {
    match reason {
        Suspicion::HeartbeatTimeout => "heartbeat-timeout",
        Suspicion::ConnectionLost => "connection-lost",
        Suspicion::Reincarnated => "reincarnated",
        Suspicion::TaskFailed => "task-failed",
        Suspicion::DeployTimeout => "deploy-timeout",
    }
}
/// The name of a reason to give up a checkpoint, for programs.
pub const fn abort_name(reason: AbortReason) -> &'static str {
    match reason {
        AbortReason::Expired => "expired",
        AbortReason::Superseded => "superseded",
        AbortReason::Declined => "declined",
        AbortReason::Subsumed => "subsumed",
        AbortReason::Io => "io",
        AbortReason::Async => "async",
        AbortReason::Finalize => "finalize",
    }
}

/// A fault in JSON: its kind, as campaigns count them, and what happened.
fn planned<S: Serializer>(fault: &PlannedFault, to: S) -> Result<S::Ok, S::Error> {
    #[derive(Serialize)]
    struct Planned {
        kind: String,
        what: String,
    }
    Planned { kind: fault.kind(), what: fault.action.words() }.serialize(to)
}
fn aborted<S: Serializer>(by: &BTreeMap<AbortReason, u64>, to: S) -> Result<S::Ok, S::Error> {
    to.collect_map(by.iter().map(|(reason, times)| (abort_name(*reason), times)))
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
