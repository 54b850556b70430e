//! Findings of the checkers. Each variant has the ids, numbers and names involved, and a message
//! template in the same format as those of observations.
//!
//! A `Finding` says what went wrong, and a `Violation` adds the time, the part to blame and the
//! evidence. The table below groups the findings under the `[Invariant]` that they violate. A
//! `Root` identifies an input record, and a `Child` a tuple derived from it.

use std::fmt;
use std::sync::Arc;

use serde::Serialize;
use stormglass_api::component::ComponentError;
use stormglass_api::ids::{
    CheckpointId, Child, ComponentId, Generation, Partition, Root, Sender, TaskId,
};
use stormglass_api::topology::Topology;
use stormglass_cluster::observation::fact::Fact;
use stormglass_cluster::observation::{Observation, OperationId, Resource};
use stormglass_format::budget::Name;
use stormglass_format::scenario::{Metric, MetricValue, Role, Threshold, UnknownRecovery};
use stormglass_runner::difference::{AnomalyCounts, RowDifference};
use stormglass_runner::verdict::Verdict;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};

use super::pending::UnfinishedRun;
use crate::checks::Warning;
use crate::layout::ClusterLayout;

mod application;
mod cluster;
mod facts;
mod invariant;
mod raft;
mod signature;

pub use application::ApplicationBug;
pub use cluster::ClusterFinding;
pub use facts::{
    ElementKind, LogEntry, MissingStep, OpenWork, OrderViolation, OutputRow, RegisterCall,
    SinkWrite, StateRow, StreamElement, TupleId, WrongRows,
};
pub use invariant::Invariant;
pub use raft::RaftFinding;
pub use signature::reaches;

impl Violation {
    /// Returns the invariant that is violated.
    pub const fn invariant(&self) -> Invariant {
        self.finding.invariant()
    }

    /// Returns the verdict on a run with only this violation.
    pub fn verdict(&self) -> Verdict {
        if self.invariant() == Invariant::Hazard { Verdict::Hazard } else { Verdict::Failed }
    }
}

/// An observation with its time and origin, used as evidence for a violation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Witness {
    /// Time of the observation, in true time.
    pub at: Instant,
    /// The process that reported the observation.
    pub node: NodeId,
    /// What the process observed.
    pub observation: Observation,
}

/// A violation of an invariant, with its time and evidence.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Violation {
    /// The component, role or service that is responsible.
    pub subject: Subject,
    /// What went wrong, which also determines the invariant.
    pub finding: Finding,
    /// Time at which the checker noticed the violation, in true time.
    pub at: Instant,
    /// The observations that explain the violation, in order.
    pub events: Vec<Witness>,
}

/// Text from user code: an error that a spout or bolt returned, or a panic message.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(transparent)]
pub struct UserText(pub String);

impl fmt::Display for UserText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
impl UserText {
    /// Extracts the message of a panic. A payload that is not a string gives a placeholder.
    pub fn from_panic(payload: &(dyn std::any::Any + Send)) -> UserText {
        let text = payload.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| payload.downcast_ref::<&str>().copied());
        UserText(text.unwrap_or("a panic without a message").to_string())
    }

    /// Extracts the message of an assertion, without the operands that `assert_eq!` adds.
    pub fn from_assertion(payload: &(dyn std::any::Any + Send)) -> UserText {
        let UserText(text) = UserText::from_panic(payload);
        let line = text.lines().next().unwrap_or_default();
        UserText(line.split_once("right` failed: ").map_or(line, |(_, rest)| rest).to_string())
    }
}
impl From<&ComponentError> for UserText {
    fn from(error: &ComponentError) -> Self {
        UserText(error.0.clone())
    }
}

/// The part of the system that violated an invariant, as far as the checker can determine.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Subject {
    /// A spout, bolt or sink, by name.
    Component(Name),
    /// A process of this role, such as a coordinator.
    Role(Role),
    /// A named external service.
    Service(Name),
    /// The cluster as a whole, if no single part can be blamed.
    Cluster,
    /// A metric that misses its threshold.
    Metric(Metric),
}

impl Subject {
    /// Subject of the invariants that only coordinators can violate.
    pub const COORDINATOR: Subject = Subject::Role(Role::Coordinator);
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Subject::Component(name) | Subject::Service(name) => f.write_str(&name.0),
            Subject::Role(role) => f.write_str(role.name()),
            Subject::Cluster => f.write_str("cluster"),
            Subject::Metric(metric) => f.write_str(metric.name()),
        }
    }
}

/// Defines an enum whose variants have a machine-readable name and an optional message template.
/// The name is that of the variant in kebab-case, unless `#[name = ".."]` gives another.
#[macro_export]
macro_rules! named {
    (
        $(#[$doc:meta])* $name:ident:
        $(
            $(#[$about:meta])*
            $variant:ident $({ $($field:ident: $ty:ty),+ })? $(: $says:literal)?,
        )+
    ) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, Debug, stormglass_sim::units::Names)]
        #[expect(missing_docs, reason = "fields are named after what they hold")]
        pub enum $name {
            $($(#[$about])* $variant $({ $($field: $ty),+ })?,)+
        }

        impl $name {
            /// Returns the message template and its arguments; empty if the variant has no
            /// template.
            #[allow(unused_variables, reason = "those without a template name no facts")]
            pub fn told(&self) -> $crate::finding::MessageTemplate {
                match self {
                    $($name::$variant $({ $($field),+ })? => {
                        $crate::told!([$($says)?] $($($field)+)?)
                    })+
                }
            }
        }
    };
}
pub use named;

/// A message with `{name}` placeholders, and the value for each name.
pub type MessageTemplate = (&'static str, Vec<(&'static str, Fact)>);

#[doc(hidden)]
#[macro_export]
macro_rules! told {
    ([] $($field:ident)*) => { ("", Vec::new()) };
    ([$says:literal] $($field:ident)*) => {
        ($says, vec![$(
            (stringify!($field), stormglass_cluster::observation::fact::IsFact::fact($field))
        ),*])
    };
}

/// Defines an enum of findings, grouped by the invariant that they violate. Variants under `[_]`
/// wrap another finding, which determines the invariant.
macro_rules! findings {
    (
        $(#[$doc:meta])* $name:ident:
        $([$invariant:ident] $(
            $(#[$about:meta])*
            $variant:ident $({ $($field:ident: $ty:ty),+ })? $(: $says:literal)?,
        )+)+
        $([_]
            $(#[$others:meta])*
            $outer:ident { $process:ident: $node:ty, $inner:ident: $kind:ty },
        )*
    ) => {
        named! {
            $(#[$doc])* $name:
            $($($(#[$about])* $variant $({ $($field: $ty),+ })? $(: $says)?,)+)+
            $($(#[$others])* $outer { $process: $node, $inner: $kind },)*
        }

        impl $name {
            /// Returns the invariant that the finding violates.
            pub const fn invariant(&self) -> Invariant {
                match self {
                    $($($name::$variant { .. })|+ => Invariant::$invariant,)+
                    $($name::$outer { $inner, .. } => $inner.invariant(),)*
                }
            }
        }
    };
}
pub(crate) use findings;

findings! {
    /// Details of a violation. `expected` is the oracle's value, and `found` is the engine's.
    Finding:

    [NoLoss]
    /// Records that completed checkpoints cover have no effect in a component. `first` lists a few.
    RecordsWithoutEffect { component: ComponentId, records: u64, first: Vec<Root> },
    /// Outputs of a completed checkpoint never became visible.
    OutputsMissing { task: TaskId, outputs: u64, checkpoint: CheckpointId, generation: Generation,
        first: Root }:
        "{task} never published {outputs:output} of checkpoint {checkpoint:#}, which completed in \
        generation {generation:#}; the first comes from {first}",
    /// Kafka has lost outputs of a sink that did not wait for their replication.
    AcknowledgedLost { sink: Name, outputs: u64, first: Root }:
        "Kafka lost {outputs:output} of {sink} that no replica had yet, the first from {first}; \
        set `acks = \"all\"` for its service",
    /// A checkpoint completed before a non-transactional sink had written the outputs that it
    /// covers.
    OutputsLate { task: TaskId, outputs: u64, checkpoint: CheckpointId }:
        "{task} had not written {outputs:output} of checkpoint {checkpoint:#} when the checkpoint \
        completed",
    /// The job ended before outputs were visible.
    #[name = "job-ended-early"]
    EndedEarly { task: TaskId, outputs: u64, checkpoint: CheckpointId }:
        "the job ended before {task} had published {outputs:output} of checkpoint {checkpoint:#}",
    /// Outputs were lost because transactions timed out. The fields describe the first transaction.
    OutputsExpired { outputs: u64, task: TaskId, checkpoint: CheckpointId, outage: Span,
        timeout: Span, enough: Option<Span> }:
        "{outputs:output} of completed checkpoints were lost because transactions expired; the \
         transaction of {task} for checkpoint {checkpoint:#} waited {outage} for its commit, and \
         `sink.transaction-timeout` is {timeout:=}{enough:; = would have been enough|}",
    /// A source committed its offset past a record whose effects are not all durable.
    PassedEarly { root: Root, component: ComponentId }:
        "{root} will not be replayed, but {component} has not committed all of its effects",
    /// A source acknowledged a record to its queue, and no completed checkpoint covers it.
    AcknowledgedEarly { root: Root, component: ComponentId }:
        "{component} acknowledged {root} to its queue before a completed checkpoint covered it",
    /// The broker dropped a record before its retention was over.
    DroppedEarly { root: Root }:
        "the broker dropped {root} before its retention was over",
    /// The broker dropped records without a request.
    DroppedUnasked:
        "the broker dropped records without a request to do so",
    /// A source skipped a record that the broker has.
    SkippedRecord { root: Root }:
        "a source skipped {root}, though the broker still has it",
    /// A service restarted with a row that had been replaced.
    RowReverted { task: TaskId, key: u64 }:
        "the service has {key:a row with key @|a row} that {task} had already replaced",
    /// A service restarted without a row.
    RowForgotten { component: ComponentId, key: u64 }:
        "the service lacks {key:the row with key @|a row} that {component} had written",
    /// A key that was written has no row.
    RowMissing { component: ComponentId, key: u64, root: Root }:
        "{component} has no row {key:with key @|for a key}, though {root} wrote one",
    /// State that was rebuilt from the input misses a record that was read for it.
    NotRebuilt { root: Root, component: ComponentId }:
        "the rebuilt state of {component} is missing {root}, though a source read it again",
    /// A sum lacks records.
    SumIncomplete { component: ComponentId, key: u64, found: u64, expected: u64 }:
        "{component} has {found} of {expected} records in the sum of {key:key @|a key}",

    [NoDuplicate]
    /// Records count more than once in a sum.
    SumCountedAgain { component: ComponentId, key: u64, found: u64, expected: u64 }:
        "{component} counted {found} records in the sum of {key:key @|a key}, but there are only \
        {expected}",
    /// A tuple changes the same state a second time.
    CountedTwice { task: TaskId, tuple: TupleId, from: Sender, checkpoint: CheckpointId,
        generation: Generation }:
        "{task} updated its state twice for {tuple} from {from}; the second time is in checkpoint \
        {checkpoint:#} of generation {generation:#}",
    /// An output became visible a second time.
    PublishedTwice { task: TaskId, tuple: TupleId, checkpoint: CheckpointId,
        generation: Generation }:
        "{task} published {tuple} twice; the second time with checkpoint {checkpoint:#} of \
        generation {generation:#}",
    /// A sink has several rows for a window or key of which its query gives one.
    ResultRepeated { component: ComponentId, rows: u64, example: WrongRows }:
        "{component} has a second result for a window or key, which late rows do not explain: \
        {rows:row} too many{example:, e.g. *|}",
    /// With a changelog: two transactions of a task contain an effect of the same tuple.
    CommittedTwice { task: TaskId, tuple: TupleId }:
        "{task} committed the effect of {tuple} twice",

    [StateEqualsOracle]
    /// A key group differs; `owner` is the task that should have it.
    KeyGroupDiffers { task: TaskId, owner: TaskId, group: u16, checkpoint: CheckpointId,
        keys: u32, found: u64, expected_keys: u32, expected: u64 },
    /// A key group is in no snapshot.
    KeyGroupMissing { component: ComponentId, group: u16, checkpoint: CheckpointId, keys: u32 }:
        "{component} left the state of {keys:key} out of checkpoint {checkpoint:#}",
    /// Operator or broadcast state differs.
    OperatorStateDiffers { task: TaskId, checkpoint: CheckpointId, found: Option<u64>,
        expected: u64 }:
        "{task} saved wrong operator state in checkpoint {checkpoint:#}",
    /// A query returned a value that differs from the oracle's at that moment.
    QueryDiffers { task: TaskId, generation: Generation }:
        "{task} of generation {generation:#} answered a state query with a value that differs from \
         the oracle's",
    /// A task with remote state saved a row that differs from the oracle's at that moment.
    SavedRowDiffers { task: TaskId, generation: Generation }:
        "{task} of generation {generation:#} saved a state row that differs from the oracle's",
    /// A tuple updated a key group other than that of its key.
    WrongKeyGroup { task: TaskId, tuple: StreamElement, found: Option<u16>, expected: Option<u16> }:
        "{task} executed {tuple} under a different key than the oracle",
    /// A keyed task got a watermark where the result of a timer was due.
    WatermarkBeforeResult { task: TaskId, from: Sender, missing: StreamElement }:
        "{task} got a watermark from {from}, but not {missing}, which is due before it",
    /// A keyed task got a tuple where a watermark was due.
    TupleBeforeWatermark { task: TaskId, from: Sender, watermark: StreamElement }:
        "{task} got a surplus tuple from {from} where {watermark} was due",
    /// User code failed in the oracle and not in the engine.
    FailsInOracle { task: TaskId, tuple: StreamElement, error: UserText }:
        "{task} executed {tuple} in the engine, but fails on it in the oracle: {error}",
    /// The number of clock, random or routing calls differs between the engine and the oracle.
    CallsDiffer { task: TaskId, tuple: StreamElement, found: u64, expected: u64 }:
        "{task} asked for the time, a random number or a route {found:time} for {tuple} in the \
        engine, and {expected:time} in the oracle",
    /// User code wrote a cell of state that it has not declared.
    UndeclaredState { task: TaskId, tuple: StreamElement, cell: u16 }:
        "{task} wrote state cell {cell} for {tuple}, which it has not declared",
    /// User code emits in the oracle where it emitted nothing in the engine.
    EmitsInOracle { task: TaskId, tuple: StreamElement }:
        "{task} emitted nothing for {tuple} in the engine, and emits a tuple in the oracle",
    /// User code fails when records arrive in a different order.
    FailsInOtherOrder { component: ComponentId, root: Root, error: UserText }:
        "{component} fails on {root} when records come in another order: {error}",
    /// The state depends on the order of records, though the topology declares that it does not.
    OrderMatters { component: ComponentId, found: Option<StateRow>, expected: Option<StateRow> }:
        "the state of {component} depends on the order of records, though the topology is \
        declared commutative: {found|there is no further key}; in another order {expected|there \
        is no further key}",

    [OutputEqualsOracle]
    /// A transaction published a different number of outputs than were staged at the sink system.
    PublishedUnstaged { task: TaskId, outputs: u64, staged: u64, checkpoint: CheckpointId }:
        "{task} published {outputs:output} of checkpoint {checkpoint:#}, of which {staged:,} had \
        been written",
    /// An output is in no transaction of the oracle.
    OutputUnexpected { task: TaskId, tuple: TupleId, checkpoint: CheckpointId }:
        "{task} published {tuple} with checkpoint {checkpoint:#}; the oracle has no such output \
        there",
    /// An output has wrong values.
    OutputDiffers { task: TaskId, tuple: TupleId, checkpoint: CheckpointId, found: u64,
        expected: u64 }:
        "{task} published {found:@|wrong values} with checkpoint {checkpoint:#}; expected \
        {expected:@|other values} for {tuple:root}",
    /// A different output was published in place of the expected one.
    OutputReplaced { task: TaskId, tuple: TupleId, checkpoint: CheckpointId, expected: TupleId }:
        "{task} published {tuple} with checkpoint {checkpoint:#}; expected {expected}",
    /// A write of a non-transactional sink differs from the oracle's.
    WriteDiffers { task: TaskId, found: SinkWrite, expected: SinkWrite }:
        "{task} wrote {found}, which differs from the expected output: {expected}",
    /// A row differs from the oracle's last write of its key.
    RowDiffers { component: ComponentId, key: u64, generation: Generation, found: u64,
        expected: u64, root: Root }:
        "{component} has {found:the row @|a wrong row} for {key:key @|a key}, written in \
        generation {generation:#}; expected {expected:@|the row} of {root}",
    /// A sum has the right number of records but the wrong value.
    SumDiffers { component: ComponentId, key: u64, found: i64, expected: i64 }:
        "{component} has the sum {found} for {key:key @|a key}; expected {expected}",
    /// A row exists that the oracle never wrote.
    RowUnexpected { component: ComponentId, key: u64, generation: Generation }:
        "{component} has an unexpected row{key: with key @|}, written in generation {generation:#}",
    /// A row is from a write that a restart rolled back, and the replay did not write it again.
    RowRolledBack { component: ComponentId, key: u64, generation: Generation }:
        "{component} still has {key:the row with key @|a row} that generation {generation:#} \
        wrote after its last checkpoint: the replay gave different results and did not replace it. \
        An idempotent sink \
        is exactly-once only if a replay writes the same keys, which timers, joins and the order \
        of inputs can prevent; use a transactional sink, or set guarantee = \"at-least-once\"",
    /// A sink's database table differs from the rows that the sink has committed.
    CommittedRowsDiffer { component: ComponentId, rows: u64, committed: u64 }:
        "the final table of {component} has {rows:row} and does not match its {committed:committed \
         output}",

    /// The results depend on the order of records, though the topology declares that they do not.
    OutputsDependOnOrder { component: ComponentId, outputs: u64,
        example: Option<OutputRow> }:
        "the results of {component} depend on the order of records, though the topology declares \
         `commutative_outputs`: {outputs:output} missing, such as {example|one too many}; either \
         an upstream component or that declaration is wrong",
    /// The table built from a sink's changes differs from the reference computed from the whole
    /// input.
    TableDiffers { component: ComponentId, rows: u64, example: WrongRows }:
        "the final table of {component} differs from the batch result: \
        {rows:row} wrong{example:, e.g. *|}",
    /// The table of a script on Flink differs from its reference.
    FlinkDiffers {
        component: ComponentId, version: Name, reference: Name, rows: u64,
        example: WrongRows
    }:
        "on Flink {version}, the table of {component} differs from {reference}: {rows:row} wrong\
        {example:, e.g. *|}",
    /// The control run of a query differs from its batch result.
    PlanDiffers { component: ComponentId, rows: u64, example: WrongRows }:
        "without expiry, late rows and faults, the table of {component} differs from the batch \
         result: {rows:row} wrong{example:, e.g. *|}. This is a defect of Stormglass: please \
         report it",

    [OperatorEqualsSpecification]
    /// A step of a built-in operator differs from its specification.
    OperatorDiffers { task: TaskId, difference: UserText, root: Option<Root> }:
        "{task} {difference}{root:, on a tuple of *|}",
    /// An operator differs from its specification in the control run.
    ControlStepDiffers { step: UserText }:
        "in a run without expiry, late rows and faults, {step}",

    [Repeatable]
    /// A restarted bolt gives a different result than a copy that was not restarted.
    StateInField { component: ComponentId, root: Root }:
        "{component} gives a different result for {root} after a restart from its saved state: it \
         keeps state in a field, which a crash loses; keep it in a state cell, such as \
         `ValueState`, or declare a harmless cache `best_effort()`",
    /// The job publishes other rows if bolts lose their fields. `root` is the last record before
    /// the first such row, unless that follows the end of the input.
    RowsDependOnField { component: ComponentId, others: Option<Name>, root: Option<Root> }:
        "{component} keeps state in a field, which a crash loses{others:, like *|}: \
         without it the job publishes other rows {root:at *|at the end of its input}; keep it in \
         a state cell, such as `ValueState`",
    /// From the same state and records, a new process publishes other rows. `bolts` are the
    /// components before the sink that have the user's code.
    RowsDependOnMemory { sink: Name, bolts: Name, difference: RowDifference<String> },
    /// Two new copies of a bolt give different results.
    NotRepeatable { component: ComponentId, root: Root }:
        "two copies of {component} give different results for {root} with the same state: it \
         depends on the clock, on random numbers, on the order of a hash map, or on memory that \
         the copies share; use `now()` and `random()` of its context, and ordered maps",
    /// Two runs of the same job and seed differ.
    RehearsalDiffers { seed: u64 }:
        "a job is not deterministic: two runs of seed {seed} differ; look for the system's clock, \
        random numbers, a `HashMap`, or memory in an `Arc` or a `static` in its code",

    [EqualsReference]
    /// A drained job stopped before the final watermark had reached all bolts.
    DrainIncomplete { component: ComponentId }:
        "the drained job stopped before the final watermark reached the bolts before \
        {component}; the end of input would also have flushed the pending rows",
    /// Skipping quiet time changed the time of the last execution or output before the skip.
    SkipDiffers { until: Span, worked: Span, reference_worked: Span }:
        "the run skips quiet time until {until}, and its last step or row was at {worked}; with \
         `phases.skip-quiet = false` it is at {reference_worked}",
    /// The digest of a forked run differs from that of a full run with the same faults.
    BranchDiffers { branched: Span }:
        "the run that was forked at {branched} differs from a full run with the \
        same faults",
    /// The busy time of a component depends on the scale.
    ScaleDiffers { place: Name, percent: u64 }:
        "{place} has {percent} % of the load that it has at half of the `scale`; choose a smaller \
         `scale`",
    /// Only one of the two reference runs of a scaled job fails.
    ScaleFails { scale: u64 }:
        "without faults the job fails at a `scale` of {scale}, but not at another scale",
    /// Sampled checks report a violation that the checks of all keys do not find.
    SampleDiffers { seed: u64 }:
        "the sampled checks of seed {seed} fail, but the run passes with `--audit all`",

    [LegalOrder]
    /// A task executed an input before it had restored its state.
    ExecutedBeforeRestore { task: TaskId, root: Root, generation: Generation }:
        "{task} executed {root} in generation {generation:#} before it had restored its state",
    /// A task executed an input out of order.
    OutOfOrder { task: TaskId, tuple: StreamElement, from: Sender, generation: Generation,
        why: OrderViolation }:
        "{task} executed {tuple} from {from} in generation {generation:#}, {why}",
    /// A watermark or the result of a timer has not arrived. Emissions are not observed, so either
    /// the sender or the channel is wrong. Results of timers and their watermark are numbered
    /// together: if the last is missing, the gap may be at the `earlier` one.
    ElementMissing { task: TaskId, from: TaskId, generation: Generation, missing: StreamElement,
        earlier: Option<StreamElement> }:
        "{task} did not get {missing} {earlier:(or * before it)|} from {from} in generation \
        {generation:#}: it was not emitted, or was lost",
    /// With a changelog: a task consumed a tuple that no transaction had sent.
    NeverSent { task: TaskId, tuple: TupleId }:
        "{task} consumed {tuple}, which no task had committed",
    /// With a changelog: a task consumed a different tuple than an earlier incarnation did at the
    /// same input position.
    OrderChanged { task: TaskId, tuple: TupleId, expected: TupleId }:
        "{task} consumed {tuple}; earlier it consumed {expected} at the same input position",
    /// A tuple went to a task that its grouping does not choose.
    Misrouted { task: TaskId, tuple: StreamElement, child: Child, grouping: Name, found: TaskId,
        expected: TaskId }:
        "{task} sent a result of {tuple} to {found}; its {grouping} grouping chooses \
        {expected}",
    /// A grouping chose a task index that does not exist.
    NoSuchTask { task: TaskId, tuple: StreamElement, child: Child, grouping: Name, to: ComponentId,
        index: u64, tasks: u16 }:
        "{task} sent a result of {tuple} to {to}[{index}] by its {grouping} grouping, but \
        {to} has {tasks:task}",

    [ConsistentCut]
    /// A checkpoint has the effect of a tuple that was sent after the sender's snapshot.
    SentAfterSnapshot { task: TaskId, tuple: StreamElement, from: TaskId,
        checkpoint: CheckpointId }:
        "{task} executed {tuple} before its snapshot for checkpoint {checkpoint:#}; {from} sent it \
         after its own snapshot",
    /// A source's snapshot has an offset other than the next one to read.
    OffsetDiffers { task: TaskId, checkpoint: CheckpointId, generation: Generation,
        partition: Partition, found: Option<u64>, expected: u64 }:
        "{task} saved {found:offset #|no offset} of {partition} in checkpoint {checkpoint:#} of \
        generation {generation:#}; expected {expected}",
    /// Tuples or watermarks that the oracle sends before a checkpoint are not in it.
    TuplesLeftOut { from: TaskId, to: TaskId, tuples: u64, checkpoint: CheckpointId,
        first: StreamElement }:
        "checkpoint {checkpoint:#} lacks {tuples:input} of {to} from {from}, due before it but \
        neither executed nor saved in flight; the first is {first}",
    /// A checkpoint has the wrong number of in-flight tuples.
    InFlightMiscounted { from: TaskId, to: TaskId, checkpoint: CheckpointId, found: u64,
        expected: u64 }:
        "checkpoint {checkpoint:#} holds {found:tuple} in flight from {from} to {to}; expected \
        {expected:,}",
    /// A checkpoint has the wrong in-flight tuples, or has them in the wrong order.
    InFlightDiffers { task: TaskId, from: TaskId, to: TaskId, checkpoint: CheckpointId,
        tuples: u64, first: StreamElement }:
        "{task} saved {tuples:tuple} in flight from {from} to {to} in checkpoint {checkpoint:#}, \
        but the wrong ones or in the wrong order; expected {first} first",
    /// A checkpoint holds tuples in flight on a channel that does not exist.
    InFlightInvented { task: TaskId, from: TaskId, to: TaskId, checkpoint: CheckpointId,
        tuples: u64 }:
        "{task} saved {tuples:tuple} in flight from {from} to {to} in checkpoint {checkpoint:#}; \
        it has no such channel",
    /// A checkpoint completed after a newer one.
    CompletedOutOfOrder { checkpoint: CheckpointId, previous: CheckpointId }:
        "checkpoint {checkpoint:#} completed after checkpoint {previous:#}",
    /// A checkpoint completed after the savepoint that ended the job.
    CompletedAfterEnd { checkpoint: CheckpointId }:
        "checkpoint {checkpoint:#} completed after the savepoint that ended the job",
    /// A checkpoint completed without a task's snapshot or acknowledgement.
    CompletedWithout { checkpoint: CheckpointId, generation: Generation, task: TaskId,
        omission: MissingStep }:
        "checkpoint {checkpoint:#} of generation {generation:#} completed without {omission} of \
        {task}",
    /// A version was committed that a task had not prepared.
    CommittedUnprepared { version: CheckpointId, task: TaskId }:
        "version {version:#} was committed, but {task} has not prepared it",
    /// The job ended with a checkpoint that is not a completed savepoint.
    EndedWithoutSavepoint { checkpoint: CheckpointId }:
        "the job ended with checkpoint {checkpoint:#}, which is not a completed savepoint",
    /// A generation was granted after the job had ended.
    GrantedAfterEnd { generation: Generation }:
        "generation {generation:#} was granted after the job had ended with its savepoint",
    /// A task of the newest generation executed a tuple after the job had ended.
    ExecutedAfterEnd { task: TaskId, root: Root }:
        "{task} executed {root} after the job had ended with its savepoint",

    [VisibleOnlyWhenComplete]
    /// Outputs became visible before their checkpoint completed, or with a savepoint that does not
    /// commit outputs.
    PublishedEarly { task: TaskId, root: Option<Root>, generation: Generation,
        checkpoint: CheckpointId, savepoint: Option<CheckpointId> }:
        "{task} of generation {generation:#} published {root|an output} {savepoint:with savepoint \
        #, which does not make outputs visible, |}before checkpoint {checkpoint:#} completed",

    [ServiceRules]
    /// The checker of a connector found a violation.
    ServiceRuleViolated { service: Name, rule: UserText }:
        "{service} {rule}",

    [Fencing]
    /// A generation was granted that is not newer than the last one.
    GenerationReused { generation: Generation, newest: Generation }:
        "generation {generation:#} was granted after generation {newest:#}",
    /// A task started before a service had fenced off older generations.
    StartedUnfenced { task: TaskId, generation: Generation, resource: Resource, fenced: u64,
        required: u64 }:
        "{task} started in generation {generation:#} before the {resource} had fenced off older \
        ones ({fenced} of {required} processes had)",
    /// A service accepted a request of an older generation after the newer one had started.
    AcceptedOld { resource: Resource, task: TaskId, generation: Generation, newer: Generation }:
        "the {resource} accepted {task} of generation {generation:#} after generation {newer:#} \
        had started",
    /// A service accepted a request that it had itself fenced off.
    AcceptedFenced { resource: Resource, task: TaskId, generation: Generation, newer: Generation }:
        "the {resource} accepted {task} of generation {generation:#}, though it had fenced off \
        all generations before {newer:#}",
    /// A write of an older generation overwrote a row of a newer one.
    RowOverwritten { task: TaskId, key: u64, generation: Generation, newer: Generation }:
        "{task} of generation {generation:#} overwrote {key:the row with key @|a row} of \
        generation {newer:#}",

    [RestoreLatest]
    /// A checkpoint of an older generation completed.
    CompletedTooLate { checkpoint: CheckpointId, generation: Generation, newest: Generation }:
        "checkpoint {checkpoint:#} of generation {generation:#} completed in generation {newest:#}",
    /// A generation declared its state lost, though a completed checkpoint can be read.
    StateDeclaredLost { generation: Generation }:
        "generation {generation:#} declared its state lost, but a completed checkpoint can be read",
    /// A checkpoint other than the newest was declared unreadable.
    OldCheckpointUnreadable { checkpoint: CheckpointId }:
        "checkpoint {checkpoint:#} was declared unreadable, but it is not the newest",
    /// A checkpoint was declared unreadable in a run that damages no store.
    CheckpointUndamaged { checkpoint: CheckpointId }:
        "checkpoint {checkpoint:#} was declared unreadable, but no fault has damaged a store",
    /// A checkpoint was declared unreadable, though every file has an undamaged copy.
    CheckpointReadable { checkpoint: CheckpointId }:
        "checkpoint {checkpoint:#} was declared unreadable, but its files have undamaged copies",
    /// A generation was granted with a checkpoint other than the newest.
    RestoresOld { generation: Generation, found: Option<CheckpointId>,
        expected: Option<CheckpointId> }:
        "generation {generation:#} starts from {found:checkpoint #|empty state}; expected \
        {expected:checkpoint #|empty state}, the newest that completed",
    /// A task restored its state in a generation that was never granted.
    NeverGranted { task: TaskId, generation: Generation }:
        "{task} restored its state in generation {generation:#}, which was never granted",
    /// A task restored a checkpoint other than that of its generation.
    RestoredOther { task: TaskId, generation: Generation, found: Option<CheckpointId>,
        expected: Option<CheckpointId> }:
        "{task} restored {found:checkpoint #|empty state} in generation {generation:#}; expected \
        {expected:checkpoint #|empty state}",
    /// A task restored its state twice.
    RestoredTwice { task: TaskId, generation: Generation }:
        "{task} restored its state twice in generation {generation:#}",
    /// A task rolled back to a state version other than the last committed one.
    VersionDiffers { task: TaskId, found: Option<CheckpointId>, expected: Option<CheckpointId> }:
        "{task} rolled back to {found:version # of its state|empty state}; {expected:version # of \
        its state|empty state} was committed last",
    /// A task rolled back to the right version, but its contents differ.
    VersionAltered { task: TaskId, version: Option<CheckpointId> }:
        "{task} rolled back to {version:version # of its state|empty state}, but its contents have \
         changed",
    /// A task restored a state that differs from the contents of its changelog.
    LoggedStateAltered { task: TaskId, transactions: u64 }:
        "{task} restored its state after {transactions:transaction}, but its contents have changed",
    /// A source started its replay too late to rebuild the state.
    BegunTooLate { task: TaskId, root: Root, expected: Root, window: Span }:
        "{task} began its replay at {root}; to cover the {window} before its committed offset, it \
         must begin at {expected}",

    [Linearizable]
    /// A client received a reply to an operation that it had not sent.
    AnswerUnasked { operation: OperationId }:
        "operation {operation} was answered, but never sent",
    /// An operation was answered twice, with different values.
    AnswersDiffer { operation: OperationId, first: u64, second: u64 }:
        "operation {operation} was answered twice: with {first}, then with {second}",
    /// These operations have no linearization. `earlier` is the number of preceding operations that
    /// are not listed.
    NoOrder { register: u16, start: Option<u64>, operations: Vec<RegisterCall>, earlier: u64 },

    [FairSuspicion]
    /// A worker was suspected before its heartbeat timeout had expired.
    SuspectedEarly { by: NodeId, worker: NodeId, silence: Span, timeout: Span }:
        "{by} suspected {worker} {silence} after its last heartbeat, before the timeout of \
        {timeout:=}",

    [SingleOwner]
    /// A worker still claims tasks that it has lost.
    ClaimsOldTasks { worker: NodeId, generation: Generation, lasted: Span, newest: Generation }:
        "{worker} still claims tasks of generation {generation:#}, {lasted} after it could know \
        that generation {newest:#} runs",

    [Tolerance]
    /// The job failed over with fewer failed checkpoints in a row than it tolerates.
    FailedOverEarly { failed: u64, tolerated: Option<u32> }:
        "the job failed over after {failed:failed checkpoint} in a row, but tolerates \
        {tolerated|any number}",

    [CurrentAnswers]
    /// A client accepted as current a value that no task had read.
    ValueInvented { generation: Generation }:
        "a query got a value of generation {generation:#} that no task had read",
    /// A client accepted as current a value that an older generation had read.
    ValueOutdated { generation: Generation, newer: Generation }:
        "a query accepted a value of generation {generation:#} as current, though generation \
        {newer:#} had been granted before the value was read",
    /// A task read a value of another component that no owner in its generation had returned.
    ReadInvented { task: TaskId, generation: Generation }:
        "{task} of generation {generation:#} read a state value of another component that the \
         key's current owner never returned",

    [NoEarlyTimeout]
    /// A spout timed out a record before its message timeout had expired.
    FailedEarly { task: TaskId, root: Root, waited: Span, timeout: Span }:
        "{task} timed out {root} after {waited}, before the message timeout of {timeout:=}",

    [PendingLimit]
    /// A source has more pending records than allowed.
    TooManyPending { task: TaskId, pending: u64, most: u32 }:
        "{task} has {pending:pending record}; `acking.max-pending` is {most}",

    [Progress]
    /// A sink task failed, though it runs no user code.
    SinkFailed { task: TaskId }:
        "{task} failed, though a sink runs no user code",
    /// Work does not end in the reference run without timeouts.
    Hangs { work: OpenWork, waited: Span }:
        "{work} hangs: it has been open for {waited} without a fault, and only its timeout would \
         end it, even on faster machines",
    /// The job did not finish in time after the last fault.
    Unfinished { what: UnfinishedRun },

    [NoPanic]
    /// User code panicked. `executing` is the task and record being executed.
    Panicked { message: UserText, event: u64, seed: u64, executing: Option<(TaskId, Root)> },
    /// An assertion of the engine failed in `process`; without one, an assertion of the simulator.
    AssertionFailed { process: Option<NodeId>, message: UserText, event: u64, seed: u64 },
    /// Code of the topology panicked while the end of the run was checked.
    CheckPanicked { check: Name, message: UserText, seed: u64 }:
        "{check} panicked: {message} (seed {seed})",

    [ExpectedRows]
    /// The table of a sink differs from its expected rows. `file` has them, or is their query or
    /// the place of their model.
    RowsDiffer { sink: Name, file: Name, difference: RowDifference<String> },

    [Always]
    /// A rule does not hold after a commit, which has added the `unexpected` rows to `sink` and
    /// removed the `missing` ones. `values` is the false row of a query. `lasted` is `None` if the
    /// rule never holds again.
    RuleViolated { rule: Name, place: Option<Name>, values: Option<UserText>, lasted: Option<Span>,
        sink: Name, commit: RowDifference<String> },

    [SameRows]
    /// A sink differs from the run without faults. `missing` and `extra` are rows of one key.
    RowAnomalies { sink: Name, counts: AnomalyCounts, missing: Option<UserText>,
        extra: Option<UserText>, cause: Option<UserText> },
    /// A subprocess exited or violated the multilang protocol, but only in the run with faults.
    SubprocessFailed { component: ComponentId, error: UserText, output: UserText }:
        "{component} fails only with faults: {error}",
    /// An operator of a Java job gives different results than without a restore, or than with heap
    /// state. `steps` has one line for each of its last steps up to the first wrong output. Each
    /// row of `example` is a single string.
    OperatorDiverged { operator: UserText, cause: UserText, effect: UserText, steps: UserText,
        example: WrongRows }:
        "{operator} causes wrong rows: {cause}. {effect}",

    [Hazard]
    /// The table of a sink differs from the batch result of its query, for a cause in Flink's
    /// design.
    HazardOccurred { hazard: Name, component: ComponentId, rows: u64, example: WrongRows,
        cause: UserText }:
        "{hazard}: {component} ends with {rows:row} wrong{example:, e.g. *|}. {cause}",
    /// A rule such as `late-rows` lost, altered or repeated data, and the user has not allowed it.
    OutcomeRefused { rule: Name, count: u64, effect: Name, place: Name, detail: Option<UserText> }:
        "{count:,} {effect} in {place}{detail:: *|}. `--allow {rule}` accepts that, and `--allow \
         {rule}=N` sets a limit",
    /// A sink differs from the rows on which runs without faults agree, or a crash would make it.
    /// `rule` is the name that accepts this.
    FaultsChangeRows { rule: Name, sink: Name, difference: RowDifference<String>, cause: UserText },
    /// A warning of the class `harm`, or a suspicion that another run has confirmed.
    Harm { warning: Box<Warning> },
    /// A job takes no checkpoints, and needs them.
    NoCheckpoints { effects: UserText }: "checkpoints are off, so {effects}",
    /// The new job of an upgrade cannot restore the savepoint.
    UpgradeRefused { effect: Name, owner: Name, reason: Name }:
        "the upgrade is {effect} because of `{owner}`: {reason}",
    /// The new job of an upgrade starts without an error, and with wrong state.
    UpgradeHarmed { effect: Name, owner: Name, state: Name }:
        "`{state}` of {owner} is {effect} after the upgrade",

    [Threshold]
    /// A metric misses its threshold.
    ThresholdMissed { threshold: Threshold, found: MetricValue },
    /// The recovery time has a threshold but cannot be measured.
    ThresholdUnknown { threshold: Threshold, why: UnknownRecovery },

    [_]
    /// A replica of the metadata violated an invariant of Raft.
    Raft { replica: NodeId, what: RaftFinding },

    [_]
    /// A process violated an invariant of cluster management.
    Cluster { process: NodeId, what: ClusterFinding },

    [_]
    /// A Kafka application or a Storm jar has a bug. `place` is its sink or component, or empty.
    Application { place: Name, what: ApplicationBug },

    [_]
    /// A topology that was submitted to the cluster violated an invariant.
    Submitted { of: Box<FindingTopology>, finding: Box<Finding> },
}

/// The submitted topology that a finding is about, with the context needed to format the finding.
#[derive(Clone, Debug)]
pub struct FindingTopology {
    /// Name of the submitted topology, which prefixes the message. Equality compares only this.
    pub name: Name,
    /// The layout that names its processes.
    pub places: ClusterLayout,
    /// The topology that names its components and tasks.
    pub topology: Arc<Topology>,
}

impl PartialEq for FindingTopology {
    fn eq(&self, other: &FindingTopology) -> bool {
        self.name == other.name
    }
}
impl Eq for FindingTopology {}

impl RaftFinding {
    /// Attributes the finding to the coordinator `replica`.
    pub const fn for_replica(self, replica: NodeId) -> Finding {
        Finding::Raft { replica, what: self }
    }
}

impl ClusterFinding {
    /// Attributes the finding to `process`, whose name starts the message.
    pub const fn for_process(self, process: NodeId) -> Finding {
        Finding::Cluster { process, what: self }
    }
}

impl Finding {
    /// Returns a sink and its wrong rows, if the finding compares it with a run without faults.
    pub fn wrong_rows(&self) -> Option<(&Name, AnomalyCounts)> {
        match self {
            Finding::RowAnomalies { sink, counts, .. } => Some((sink, *counts)),
            Finding::Application { place, what } => Some((place, what.rows?)),
            _ => None,
        }
    }

    /// Returns a sink and the rows of it that the finding lists, as JSON objects.
    pub const fn listed_rows(&self) -> Option<(&Name, &RowDifference<String>)> {
        match self {
            Finding::RowsDiffer { sink, difference, .. }
            | Finding::RowsDependOnMemory { sink, difference, .. }
            | Finding::FaultsChangeRows { sink, difference, .. } => Some((sink, difference)),
            _ => None,
        }
    }

    /// Returns the stream element that the finding is about, if the oracle has determined its kind.
    pub fn element(&self) -> Option<StreamElement> {
        match *self {
            Finding::WrongKeyGroup { tuple, .. }
            | Finding::WatermarkBeforeResult { missing: tuple, .. }
            | Finding::TupleBeforeWatermark { watermark: tuple, .. }
            | Finding::FailsInOracle { tuple, .. }
            | Finding::CallsDiffer { tuple, .. }
            | Finding::UndeclaredState { tuple, .. }
            | Finding::EmitsInOracle { tuple, .. }
            | Finding::OutOfOrder { tuple, .. }
            | Finding::ElementMissing { missing: tuple, .. }
            | Finding::Misrouted { tuple, .. }
            | Finding::NoSuchTask { tuple, .. }
            | Finding::SentAfterSnapshot { tuple, .. }
            | Finding::TuplesLeftOut { first: tuple, .. }
            | Finding::InFlightDiffers { first: tuple, .. } => Some(tuple),
            _ => None,
        }
    }
}

impl FindingTopology {
    /// Wraps a violation of this submitted topology, so that the main job's outcome can report it.
    pub fn attach(&self, violation: Violation) -> Violation {
        let finding =
            Finding::Submitted { of: Box::new(self.clone()), finding: Box::new(violation.finding) };
        Violation { finding, events: Vec::new(), ..violation }
    }
}
