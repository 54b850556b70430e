//! What a checker can find: one variant each, with the ids, numbers and names that it is about, and
//! the sentence that people read, as a template like those of observations.

use std::fmt;
use std::sync::Arc;

use serde::Serialize;
use stormglass_engine::api::component::ComponentError;
use stormglass_engine::api::topology::Topology;
use stormglass_engine::model::ids::{
    CheckpointId, Child, ComponentId, Generation, Partition, Root, TaskId,
};
pub use stormglass_engine::observation::fact::{Fact, IsFact};
use stormglass_engine::observation::{Observation, OperationId, Resource};
pub use stormglass_format::budget::Name;
use stormglass_format::scenario::{Amount, Metric, Role, Threshold, UnknownRecovery};
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};

use super::pending::Standstill;
use crate::outcome::rows::RowDifference;
use crate::run::placement::Places;

mod cluster;
mod facts;
mod invariant;
mod raft;

pub use cluster::ClusterFinding;
pub use facts::{
    Disorder, LogEntry, Omission, OutputRow, RegisterCall, StateRow, TupleId, Written,
};
pub use invariant::Invariant;
pub use raft::RaftFinding;

impl Violation {
    /// The invariant.
    pub const fn invariant(&self) -> Invariant {
        self.finding.invariant()
    }
}

/// An observation that matters to a violation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Witness {
    /// When it was made, in true time.
    pub at: Instant,
    /// The process that made it.
    pub node: NodeId,
    /// The observation.
    pub what: Observation,
}

/// A broken invariant.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Violation {
    /// Who broke it.
    pub subject: Subject,
    /// What was found.
    pub finding: Finding,
    /// When the checker noticed, in true time.
    pub at: Instant,
    /// The few observations that matter, in order.
    pub events: Vec<Witness>,
}

/// What user code said: the error that a spout or bolt returned, or the message of a panic.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(transparent)]
pub struct UserText(pub String);

impl fmt::Display for UserText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
impl UserText {
    /// The message of a panic.
    pub(crate) fn of_panic(payload: &(dyn std::any::Any + Send)) -> UserText {
        let text = payload.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| payload.downcast_ref::<&str>().copied());
        UserText(text.unwrap_or("a panic without a message").to_string())
    }
}
impl From<&ComponentError> for UserText {
    fn from(error: &ComponentError) -> Self {
        UserText(error.0.clone())
    }
}

/// Who broke an invariant, as far as its checker can tell.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Subject {
    /// A component of the topology.
    Component(Name),
    /// The processes of a role.
    Role(Role),
    /// The cluster as a whole.
    Cluster,
    /// A metric that misses its threshold.
    Metric(Metric),
}

impl Subject {
    /// What breaks an invariant that only coordinators can break.
    pub const COORDINATOR: Subject = Subject::Role(Role::Coordinator);
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Subject::Component(name) => f.write_str(&name.0),
            Subject::Role(role) => f.write_str(role.name()),
            Subject::Cluster => f.write_str("cluster"),
            Subject::Metric(metric) => f.write_str(metric.name()),
        }
    }
}

/// Defines an enum whose variants have names.
macro_rules! named {
    (
        $(#[$doc:meta])* $name:ident:
        $(
            $(#[$about:meta])*
            $variant:ident $({ $($field:ident: $of:ty),+ })? = $text:literal $(: $says:literal)?,
        )+
    ) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, Debug)]
        #[expect(missing_docs, reason = "fields are named after what they hold")]
        pub enum $name {
            $($(#[$about])* $variant $({ $($field: $of),+ })?,)+
        }

        impl $name {
            /// The names of all variants, in order.
            pub const NAMES: &[&str] = &[$($text),+];

            /// Its name, for programs.
            pub const fn name(&self) -> &'static str {
                match self {
                    $($name::$variant { .. } => $text,)+
                }
            }

            /// Its template, and the facts in it; an empty one if a template cannot say it.
            #[allow(unused_variables, reason = "those without a template name no facts")]
            pub fn told(&self) -> $crate::checkers::finding::Sentence {
                match self {
                    $($name::$variant $({ $($field),+ })? => {
                        $crate::checkers::finding::told!([$($says)?] $($($field)+)?)
                    })+
                }
            }
        }
    };
}
pub(crate) use named;

/// A template and the facts in it.
pub type Sentence = (&'static str, Vec<(&'static str, Fact)>);

macro_rules! told {
    ([] $($field:ident)*) => { ("", Vec::new()) };
    ([$says:literal] $($field:ident)*) => {
        ($says, vec![$((stringify!($field), $crate::checkers::finding::IsFact::fact($field))),*])
    };
}
pub(crate) use told;

/// Defines an enum of findings, listed by the invariant that each of them breaks. Those of some
/// variants are enums of their own, which know their invariants.
macro_rules! findings {
    (
        $(#[$doc:meta])* $name:ident:
        $([$invariant:ident] $(
            $(#[$about:meta])*
            $variant:ident $({ $($field:ident: $of:ty),+ })? = $text:literal $(: $says:literal)?,
        )+)+
        $([_]
            $(#[$others:meta])*
            $outer:ident { $process:ident: $node:ty, $inner:ident: $kind:ty } = $other:literal,
        )*
    ) => {
        named! {
            $(#[$doc])* $name:
            $($($(#[$about])* $variant $({ $($field: $of),+ })? = $text $(: $says)?,)+)+
            $($(#[$others])* $outer { $process: $node, $inner: $kind } = $other,)*
        }

        impl $name {
            /// The invariant that it breaks.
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
    /// What broke an invariant. `expected` is what the oracle has, `found` what the engine has.
    Finding:

    [NoLoss]
    /// Completed checkpoints passed records that have no effect in a component; the first few.
    RecordsWithoutEffect { component: ComponentId, records: u64, first: Vec<Root> }
        = "records-without-effect",
    /// Outputs of a completed checkpoint never became visible.
    OutputsMissing { task: TaskId, outputs: u64, checkpoint: CheckpointId, generation: Generation,
        first: Root } = "outputs-missing":
        "{task} never published {outputs:output} of checkpoint {checkpoint:#}, which completed in \
        generation {generation:#}; the first is of {first}",
    /// A checkpoint completed before a sink without transactions had written what it covers.
    OutputsLate { task: TaskId, outputs: u64, checkpoint: CheckpointId } = "outputs-late":
        "{task} had not written {outputs:output} of checkpoint {checkpoint:#} when the checkpoint \
        completed",
    /// The job ended before outputs were visible.
    EndedEarly { task: TaskId, outputs: u64, checkpoint: CheckpointId } = "job-ended-early":
        "the job ended before {task} had published {outputs:output} of checkpoint {checkpoint:#}",
    /// Outputs were lost with transactions that timed out; the first of them.
    OutputsExpired { outputs: u64, task: TaskId, checkpoint: CheckpointId, outage: Span,
        timeout: Span, enough: Option<Span> } = "outputs-expired":
        "{outputs:output} of completed checkpoints were lost because transactions expired; the \
        one of {task} for checkpoint {checkpoint:#} waited {outage} for its commit, and \
        `sink.transaction-timeout` is {timeout:=}{enough:; = would have been enough|}",
    /// A source will not read a record again whose effects are not all durable.
    PassedEarly { root: Root, component: ComponentId } = "passed-early":
        "{root} will not be replayed, but {component} has not committed all of its effects",
    /// The broker dropped a record before its retention was over.
    DroppedEarly { root: Root } = "dropped-early":
        "the broker dropped {root} before its retention was over",
    /// The broker dropped records that nobody had asked it to drop.
    DroppedUnasked = "dropped-unasked":
        "the broker dropped records without a request to do so",
    /// A source skipped a record that the broker has.
    SkippedRecord { root: Root } = "skipped-record":
        "a source skipped {root}, though the broker still has it",
    /// The receiver restarted with a row that had been replaced.
    RowReverted { task: TaskId, key: u64 } = "row-reverted":
        "the receiver restarted with a row of {task} (key {key:x}) that had been replaced",
    /// The receiver restarted without a row.
    RowForgotten { component: ComponentId, key: u64 } = "row-forgotten":
        "the receiver restarted without the row of {component} (key {key:x})",
    /// There is no row of a key that was written.
    RowMissing { component: ComponentId, key: u64, root: Root } = "row-missing":
        "{component} has no row with key {key:x}, though {root} wrote one",
    /// State that was rebuilt from the input misses a record that was read for it.
    NotRebuilt { root: Root, component: ComponentId } = "not-rebuilt":
        "{component} has no effect of {root} in its state, though a source read it again",
    /// A sum lacks records.
    SumIncomplete { component: ComponentId, key: u64, found: u64, expected: u64 }
        = "sum-incomplete":
        "{component} has {found} of {expected} records in the sum with key {key:x}",

    [NoDuplicate]
    /// Records count more than once in a sum.
    SumCountedAgain { component: ComponentId, key: u64, found: u64, expected: u64 }
        = "sum-counted-again":
        "{component} counted {found} records in the sum with key {key:x}, but there are only \
        {expected}",
    /// A tuple changes the same state a second time.
    CountedTwice { task: TaskId, tuple: TupleId, from: TaskId, checkpoint: CheckpointId,
        generation: Generation } = "counted-twice":
        "{task} updated its state twice for {tuple} from {from}; the second time is in checkpoint \
        {checkpoint:#} of generation {generation:#}",
    /// An output became visible a second time.
    PublishedTwice { task: TaskId, tuple: TupleId, checkpoint: CheckpointId,
        generation: Generation } = "published-twice":
        "{task} published {tuple} twice; the second time with checkpoint {checkpoint:#} of \
        generation {generation:#}",

    /// The same with a changelog: two transactions of a task have an effect of the same tuple.
    CommittedTwice { task: TaskId, tuple: TupleId } = "committed-twice":
        "{task} committed the effect of {tuple} twice",

    [StateEqualsOracle]
    /// A key group differs; `owner` is the task that should have it.
    KeyGroupDiffers { task: TaskId, owner: TaskId, group: u16, checkpoint: CheckpointId,
        keys: u32, found: u64, expected_keys: u32, expected: u64 } = "key-group-differs",
    /// A key group is in no snapshot.
    KeyGroupMissing { component: ComponentId, group: u16, checkpoint: CheckpointId, keys: u32 }
        = "key-group-missing":
        "{component} saved nothing of key group {group} in checkpoint {checkpoint:#}; expected \
        {keys:key}",
    /// Operator or broadcast state differs.
    OperatorStateDiffers { task: TaskId, checkpoint: CheckpointId, found: Option<u64>,
        expected: u64 } = "operator-state-differs":
        "{task} saved wrong operator state in checkpoint {checkpoint:#}: fingerprint \
        {found:x|none}, expected {expected:x}",
    /// A query saw another value than the oracle has at that moment.
    QueryDiffers { task: TaskId, generation: Generation } = "query-differs":
        "{task} of generation {generation:#} answered a query with another value than the oracle \
        has at that moment",
    /// A task with remote state saved another row than the oracle has at that moment.
    SavedRowDiffers { task: TaskId, generation: Generation } = "saved-row-differs":
        "{task} of generation {generation:#} saved another row of a key than the oracle has at \
        that moment",
    /// A tuple updated another key group than that of its key.
    WrongKeyGroup { task: TaskId, tuple: TupleId, found: Option<u16>, expected: Option<u16> }
        = "wrong-key-group":
        "{task} updated {found:key group #|no key group} for {tuple}; expected {expected:key \
        group #|no key group}",
    /// User code failed in the oracle and not in the engine.
    FailsInOracle { task: TaskId, tuple: TupleId, error: UserText } = "fails-in-oracle":
        "{task} executed {tuple} in the engine, but fails on it in the oracle: {error}",
    /// User code asked for time, random numbers or routing another number of times.
    CallsDiffer { task: TaskId, tuple: TupleId, found: u64, expected: u64 } = "calls-differ":
        "{task} asked for the time, a random number or a route {found:time} for {tuple} in the \
        engine, and {expected:time} in the oracle",
    /// User code wrote a cell of state that it has not declared.
    UndeclaredState { task: TaskId, tuple: TupleId, cell: u16 } = "undeclared-state":
        "{task} wrote state cell {cell} for {tuple}, which it has not declared",
    /// User code emits in the oracle where it emitted nothing in the engine.
    EmitsInOracle { task: TaskId, tuple: TupleId } = "emits-in-oracle":
        "{task} emitted nothing for {tuple} in the engine, and emits a tuple in the oracle",
    /// User code fails when records come in another order.
    FailsInOtherOrder { component: ComponentId, root: Root, error: UserText }
        = "fails-in-other-order":
        "{component} fails on {root} when records come in another order: {error}",
    /// The state depends on the order of records, though the topology declares that it does not.
    OrderMatters { component: ComponentId, found: Option<StateRow>, expected: Option<StateRow> }
        = "order-matters":
        "the state of {component} depends on the order of records, though the topology is \
        declared commutative: {found|there is no further key}; in another order {expected|there \
        is no further key}",

    [OutputEqualsOracle]
    /// More was published than had been handed to the receiver.
    PublishedUnstaged { task: TaskId, outputs: u64, staged: u64, checkpoint: CheckpointId }
        = "published-unstaged":
        "{task} published {outputs:output} of checkpoint {checkpoint:#}, of which {staged:,} had \
        been written",
    /// An output is in no transaction of the oracle.
    OutputUnexpected { task: TaskId, tuple: TupleId, checkpoint: CheckpointId }
        = "output-unexpected":
        "{task} published {tuple} with checkpoint {checkpoint:#}; the oracle has no such output \
        there",
    /// An output has other values.
    OutputDiffers { task: TaskId, tuple: TupleId, checkpoint: CheckpointId, found: u64,
        expected: u64 } = "output-differs":
        "{task} published wrong values for {tuple} with checkpoint {checkpoint:#}: fingerprint \
        {found:x}, expected {expected:x}",
    /// An output stands in the place of another one.
    OutputReplaced { task: TaskId, tuple: TupleId, checkpoint: CheckpointId, expected: TupleId }
        = "output-replaced":
        "{task} published {tuple} with checkpoint {checkpoint:#}; expected {expected}",
    /// A sink without transactions wrote something else.
    WriteDiffers { task: TaskId, found: Written, expected: Written } = "write-differs":
        "{task} wrote {found}; expected {expected}",
    /// A row is not what was written last.
    RowDiffers { component: ComponentId, key: u64, generation: Generation, found: u64,
        expected: u64, root: Root } = "row-differs":
        "{component} has a wrong row with key {key:x}, written in generation {generation:#}: \
        fingerprint {found:x}, expected {expected:x} of {root}",
    /// A sum has all records, and is wrong.
    SumDiffers { component: ComponentId, key: u64, found: i64, expected: i64 } = "sum-differs":
        "{component} has the sum {found} with key {key:x}; expected {expected}",
    /// There is a row that was never due.
    RowUnexpected { component: ComponentId, key: u64, generation: Generation } = "row-unexpected":
        "{component} has an unexpected row with key {key:x}, written in generation {generation:#}",
    /// A row is from a write that a restart rolled back, and the replay did not write it again.
    RowRolledBack { component: ComponentId, key: u64, generation: Generation } = "row-rolled-back":
        "{component} still has a row (key {key:x}) that generation {generation:#} wrote after its \
        last checkpoint: the replay gave other results and did not replace it. An idempotent sink \
        is exactly-once only if a replay writes the same keys, which timers, joins and the order \
        of inputs can prevent; use a transactional sink, or set guarantee = \"at-least-once\"",
    /// The table of a sink in a database does not have what the sink has committed.
    CommittedRowsDiffer { component: ComponentId, rows: u64, committed: u64 }
        = "committed-rows-differ":
        "the table of {component} has {rows:row} in the end, and not exactly the \
        {committed:output} that were committed",

    /// The results depend on the order of records, though the topology declares that they do not.
    OutputsDependOnOrder { component: ComponentId, outputs: u64,
        example: Option<OutputRow> }
        = "outputs-depend-on-order":
        "{component} published other results than in another order of the records, though the \
        topology declares that they do not depend on it: {outputs:output} missing, such as \
        {example|one too many}; make them independent of the order, or do not declare \
        `commutative_outputs`",
    /// The changes that a sink has published make another table than the whole input.
    TableDiffers { component: ComponentId, rows: u64, example: Option<OutputRow> }
        = "table-differs":
        "the changes that {component} published make another table than the whole input at once: \
        {rows:row} wrong, such as {example|one too many}",

    [Repeatable]
    /// A bolt that was restarted gives another result than one that was not.
    StateInField { component: ComponentId, root: Root } = "state-in-field":
        "{component} was restarted with the state that it had saved, and gives another result for \
        {root} than without the restart: it keeps state in a field of its own, which a crash \
        loses; keep it in a state cell, such as `ValueState`",
    /// Two new copies of a bolt give different results.
    NotRepeatable { component: ComponentId, root: Root } = "not-repeatable":
        "two copies of {component} give different results for {root} with the same state: it \
        depends on the clock, on random numbers, on the order of a hash map, or on memory that \
        copies share; use `now()` and `random()` of its context, and ordered maps",

    [LegalOrder]
    /// A task executed something before it had restored its state.
    ExecutedBeforeRestore { task: TaskId, root: Root, generation: Generation }
        = "executed-before-restore":
        "{task} executed {root} in generation {generation:#} before it had restored its state",
    /// A task executed an input that was not next.
    OutOfOrder { task: TaskId, tuple: TupleId, from: TaskId, generation: Generation,
        why: Disorder } = "out-of-order":
        "{task} executed {tuple} from {from} in generation {generation:#}, {why}",
    /// With a changelog: a task consumed a tuple that no transaction had sent.
    NeverSent { task: TaskId, tuple: TupleId } = "never-sent":
        "{task} consumed {tuple}, which no task had committed",
    /// With a changelog: a task consumed another tuple than it had at the same place in an earlier
    /// life.
    OrderChanged { task: TaskId, tuple: TupleId, expected: TupleId } = "order-changed":
        "{task} consumed {tuple}; at the same place of its input it had consumed {expected} before",
    /// A tuple went to a task that its grouping does not choose.
    Misrouted { task: TaskId, tuple: TupleId, child: Child, grouping: Name, found: TaskId,
        expected: TaskId } = "misrouted":
        "{task} sent child {child} of {tuple} to {found}; its {grouping} grouping chooses \
        {expected}",
    /// A grouping chose a task that does not exist, by its index.
    NoSuchTask { task: TaskId, tuple: TupleId, child: Child, grouping: Name, to: ComponentId,
        index: u64, tasks: u16 } = "no-such-task":
        "{task} sent child {child} of {tuple} to {to}[{index}] by its {grouping} grouping, but \
        {to} has {tasks:task}",

    [ConsistentCut]
    /// A checkpoint has the effect of a tuple that was sent after the sender's snapshot.
    SentAfterSnapshot { task: TaskId, tuple: TupleId, from: TaskId, checkpoint: CheckpointId }
        = "sent-after-snapshot":
        "{task} executed {tuple} before its snapshot for checkpoint {checkpoint:#}; {from} sent \
        it after its own",
    /// The snapshot of a source holds another offset than the next one to read.
    OffsetDiffers { task: TaskId, checkpoint: CheckpointId, generation: Generation,
        partition: Partition, found: Option<u64>, expected: u64 } = "offset-differs":
        "{task} saved {found:offset #|no offset} of {partition} in checkpoint {checkpoint:#} of \
        generation {generation:#}; expected {expected}",
    /// Tuples that were sent before a checkpoint are not in it.
    TuplesLeftOut { from: TaskId, to: TaskId, tuples: u64, checkpoint: CheckpointId,
        first: TupleId } = "tuples-left-out":
        "{from} sent {tuples:tuple} to {to} before checkpoint {checkpoint:#} that are neither \
        executed before it nor saved in it; the first is {first}",
    /// A checkpoint holds another number of tuples in flight than there were.
    InFlightMiscounted { from: TaskId, to: TaskId, checkpoint: CheckpointId, found: u64,
        expected: u64 } = "in-flight-miscounted":
        "checkpoint {checkpoint:#} holds {found:tuple} in flight from {from} to {to}; expected \
        {expected:,}",
    /// A checkpoint holds other tuples in flight than there were, or in another order.
    InFlightDiffers { task: TaskId, from: TaskId, to: TaskId, checkpoint: CheckpointId,
        tuples: u64, first: TupleId } = "in-flight-differs":
        "{task} saved {tuples:tuple} in flight from {from} to {to} in checkpoint {checkpoint:#}, \
        but the wrong ones or in the wrong order; expected {first} first",
    /// A checkpoint holds tuples in flight on a channel that does not exist.
    InFlightInvented { task: TaskId, from: TaskId, to: TaskId, checkpoint: CheckpointId,
        tuples: u64 } = "in-flight-invented":
        "{task} saved {tuples:tuple} in flight from {from} to {to} in checkpoint {checkpoint:#}; \
        it has no such channel",
    /// A checkpoint completed after a newer one.
    CompletedOutOfOrder { checkpoint: CheckpointId, previous: CheckpointId }
        = "completed-out-of-order":
        "checkpoint {checkpoint:#} completed after checkpoint {previous:#}",
    /// A checkpoint completed after the savepoint that ended the job.
    CompletedAfterEnd { checkpoint: CheckpointId } = "completed-after-end":
        "checkpoint {checkpoint:#} completed after the savepoint that ended the job",
    /// A checkpoint completed without a task.
    CompletedWithout { checkpoint: CheckpointId, generation: Generation, task: TaskId,
        omission: Omission } = "completed-without":
        "checkpoint {checkpoint:#} of generation {generation:#} completed without {omission} of \
        {task}",
    /// A version was committed that a task had not prepared.
    CommittedUnprepared { version: CheckpointId, task: TaskId } = "committed-unprepared":
        "version {version:#} was committed, but {task} has not prepared it",
    /// The job ended with a checkpoint that is no complete savepoint.
    EndedWithoutSavepoint { checkpoint: CheckpointId } = "ended-without-savepoint":
        "the job ended with checkpoint {checkpoint:#}, which is no complete savepoint",
    /// A generation was granted after the job had ended.
    GrantedAfterEnd { generation: Generation } = "granted-after-end":
        "generation {generation:#} was granted after the job had ended with its savepoint",
    /// A task of the newest generation worked after the job had ended.
    ExecutedAfterEnd { task: TaskId, root: Root } = "executed-after-end":
        "{task} executed {root} after the job had ended with its savepoint",

    [VisibleOnlyWhenComplete]
    /// Outputs became visible before their checkpoint completed, or with a mere savepoint.
    PublishedEarly { task: TaskId, root: Option<Root>, generation: Generation,
        checkpoint: CheckpointId, savepoint: Option<CheckpointId> } = "published-early":
        "{task} of generation {generation:#} published {root|an output} {savepoint:with savepoint \
        #, which does not make outputs visible, |}before checkpoint {checkpoint:#} completed",

    [Fencing]
    /// A generation was granted that is not newer than the last one.
    GenerationReused { generation: Generation, newest: Generation } = "generation-reused":
        "generation {generation:#} was granted after generation {newest:#}",
    /// A task started before a service had fenced off older generations.
    StartedUnfenced { task: TaskId, generation: Generation, resource: Resource, fenced: u64,
        required: u64 } = "started-unfenced":
        "{task} started in generation {generation:#} before the {resource} had fenced off older \
        ones ({fenced} of {required} processes had)",
    /// A service accepted a request of an older generation after the newer one had started.
    AcceptedOld { resource: Resource, task: TaskId, generation: Generation, newer: Generation }
        = "accepted-old":
        "the {resource} accepted {task} of generation {generation:#} after generation {newer:#} \
        had started",
    /// A service accepted a request that it had itself fenced off.
    AcceptedFenced { resource: Resource, task: TaskId, generation: Generation, newer: Generation }
        = "accepted-fenced":
        "the {resource} accepted {task} of generation {generation:#}, though it had fenced off \
        all generations before {newer:#}",
    /// A row gave way to one of an older generation.
    RowOverwritten { task: TaskId, key: u64, generation: Generation, newer: Generation }
        = "row-overwritten":
        "{task} of generation {generation:#} overwrote a row of generation {newer:#} (key {key:x})",

    [RestoreLatest]
    /// A checkpoint of an older generation completed.
    CompletedTooLate { checkpoint: CheckpointId, generation: Generation, newest: Generation }
        = "completed-too-late":
        "checkpoint {checkpoint:#} of generation {generation:#} completed in generation {newest:#}",
    /// A generation declared its state lost, though a completed checkpoint can be read.
    StateDeclaredLost { generation: Generation } = "state-declared-lost":
        "generation {generation:#} declared its state lost, but a completed checkpoint can be read",
    /// A checkpoint was declared unreadable that is not the newest.
    OldCheckpointUnreadable { checkpoint: CheckpointId } = "old-checkpoint-unreadable":
        "checkpoint {checkpoint:#} was declared unreadable, but it is not the newest",
    /// A checkpoint was declared unreadable in a run that destroys nothing durable.
    CheckpointUndamaged { checkpoint: CheckpointId } = "checkpoint-undamaged":
        "checkpoint {checkpoint:#} was declared unreadable, but this run destroys no data",
    /// A checkpoint was declared unreadable, though every file has an undamaged copy.
    CheckpointReadable { checkpoint: CheckpointId } = "checkpoint-readable":
        "checkpoint {checkpoint:#} was declared unreadable, but its files have undamaged copies",
    /// A generation is to start from another checkpoint than the newest.
    RestoresOld { generation: Generation, found: Option<CheckpointId>,
        expected: Option<CheckpointId> } = "restores-old":
        "generation {generation:#} starts from {found:checkpoint #|empty state}; expected \
        {expected:checkpoint #|empty state}, the newest that completed",
    /// A task restored its state in a generation that was never granted.
    NeverGranted { task: TaskId, generation: Generation } = "never-granted":
        "{task} restored its state in generation {generation:#}, which was never granted",
    /// A task restored another checkpoint than its generation.
    RestoredOther { task: TaskId, generation: Generation, found: Option<CheckpointId>,
        expected: Option<CheckpointId> } = "restored-other":
        "{task} restored {found:checkpoint #|empty state} in generation {generation:#}; expected \
        {expected:checkpoint #|empty state}",
    /// A task restored its state twice.
    RestoredTwice { task: TaskId, generation: Generation } = "restored-twice":
        "{task} restored its state twice in generation {generation:#}",
    /// A task went back to another version of its state than the one committed last.
    VersionDiffers { task: TaskId, found: Option<CheckpointId>, expected: Option<CheckpointId> }
        = "version-differs":
        "{task} went back to {found:version # of its state|empty state}; {expected:version # of \
        its state|empty state} was committed last",
    /// A task went back to the right version, with other contents.
    VersionAltered { task: TaskId, version: Option<CheckpointId> } = "version-altered":
        "{task} went back to {version:version # of its state|empty state}, but with other \
        contents than it had",
    /// A source did not read again all records that rebuild the state.
    BegunTooLate { task: TaskId, root: Root, expected: Root, window: Span } = "begun-too-late":
        "{task} began with {root}; the last {window} before its committed offset begin with \
        {expected}",

    [Linearizable]
    /// A client received an answer to an operation that it had not sent.
    AnswerUnasked { operation: OperationId } = "answer-unasked":
        "operation {operation} was answered, but never sent",
    /// An operation was answered twice, with different values.
    AnswersDiffer { operation: OperationId, first: u64, second: u64 } = "answers-differ":
        "operation {operation} was answered twice: with {first}, then with {second}",
    /// No order of these operations explains their answers; `earlier` more came before them.
    NoOrder { register: u16, start: Option<u64>, operations: Vec<RegisterCall>, earlier: u64 }
        = "no-order",

    [FairSuspicion]
    /// A worker was suspected of silence too soon after its heartbeat.
    SuspectedEarly { by: NodeId, worker: NodeId, silence: Span, timeout: Span }
        = "suspected-early":
        "{by} suspected {worker} {silence} after its last heartbeat, before the timeout of \
        {timeout:=}",

    [SingleOwner]
    /// A worker still claims tasks that it has lost.
    ClaimsOldTasks { worker: NodeId, generation: Generation, lasted: Span, newest: Generation }
        = "claims-old-tasks":
        "{worker} still claims tasks of generation {generation:#}, {lasted} after it could know \
        that generation {newest:#} runs",

    [Tolerance]
    /// The job failed over with fewer failed checkpoints in a row than it tolerates.
    FailedOverEarly { failed: u64, tolerated: Option<u32> } = "failed-over-early":
        "the job failed over after {failed:failed checkpoint} in a row, but tolerates \
        {tolerated|any number}",

    [CurrentAnswers]
    /// A client took a value for current that no task had read.
    ValueInvented { generation: Generation } = "value-invented":
        "a query got a value of generation {generation:#} that no task had read",
    /// A client took a value for current that an older generation had read.
    ValueOutdated { generation: Generation, newer: Generation } = "value-outdated":
        "a query took a value of generation {generation:#} for current, though generation \
        {newer:#} had been granted before the value was read",
    /// A task read state of another component that no owner of its generation had given.
    ReadInvented { task: TaskId, generation: Generation } = "read-invented":
        "{task} of generation {generation:#} read a value of another component that its owner in \
        this generation had not given",

    [PatientSpout]
    /// A spout gave up a record before its message timeout was over.
    FailedEarly { task: TaskId, root: Root, waited: Span, timeout: Span } = "failed-early":
        "{task} gave up {root} after {waited}, before the message timeout of {timeout:=}",

    [PendingLimit]
    /// A source read more records than it may have under way.
    TooManyPending { task: TaskId, pending: u64, most: u32 } = "too-many-pending":
        "{task} has {pending:record} under way; `acking.max-pending` is {most}",

    [Progress]
    /// A sink task failed, though it runs no user code.
    SinkFailed { task: TaskId } = "sink-failed":
        "{task} failed, though a sink runs no user code",
    /// The job did not finish in time after the last fault.
    Unfinished { what: Standstill } = "unfinished",

    [NoPanic]
    /// The engine or user code panicked; `executing` is the record that was being executed, and
    /// where.
    Panicked { message: UserText, event: u64, seed: u64, executing: Option<(TaskId, Root)> }
        = "panicked",
    /// Code of the topology panicked while the end of the run was checked.
    CheckPanicked { check: Name, message: UserText, seed: u64 } = "check-panicked":
        "{check} panicked: {message} (seed {seed})",

    [ExpectedRows]
    /// The table of a sink differs from the file of its expected rows.
    RowsDiffer { sink: Name, file: Name, difference: RowDifference } = "rows-differ",

    [Threshold]
    /// A metric misses its threshold.
    ThresholdMissed { threshold: Threshold, found: Amount } = "threshold-missed",
    /// The recovery time has a threshold, and cannot be measured.
    ThresholdUnknown { threshold: Threshold, why: UnknownRecovery } = "threshold-unknown",

    [_]
    /// A replica of the metadata broke an invariant of Raft.
    Raft { replica: NodeId, what: RaftFinding } = "raft",

    [_]
    /// A process did not do its part in the cluster.
    Cluster { process: NodeId, what: ClusterFinding } = "cluster",

    [_]
    /// A topology that was submitted to the cluster broke an invariant.
    Submitted { of: Whose, finding: Box<Finding> } = "submitted",
}

/// The topology that a finding is about, with what its sentence needs.
#[derive(Clone, Debug)]
pub struct Whose {
    /// Its name.
    pub name: Name,
    /// The processes.
    pub places: Places,
    /// The tasks.
    pub topology: Arc<Topology>,
}

impl PartialEq for Whose {
    fn eq(&self, other: &Whose) -> bool {
        self.name == other.name
    }
}
impl Eq for Whose {}

impl RaftFinding {
    /// It as the finding about a replica.
    pub const fn of(self, replica: NodeId) -> Finding {
        Finding::Raft { replica, what: self }
    }
}

impl ClusterFinding {
    /// It as the finding about a process.
    pub const fn of(self, process: NodeId) -> Finding {
        Finding::Cluster { process, what: self }
    }
}
