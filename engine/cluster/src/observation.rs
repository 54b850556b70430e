//! Observations: the events that the engine reports, as small typed values.
//!
//! Checkers, plots, timelines and exports read only these. An observation carries the generation of
//! the process that reports it, so a zombie reports its old generation.
//!
//! Many observations refer to a tuple by `root`, the input record from which it derives, and
//! `child`, its id among that record's descendants. A *cut* is a task's snapshot, and `print` is a
//! fingerprint (a hash) of values or state.

use stormglass_api::codec::Encode;
use stormglass_api::ids::{
    Attempt, CheckpointId, Child, CommitNumber, Generation, KeyGroup, Partition, Root, Sender,
    TaskId,
};
use stormglass_derive::{Facts, IsFact};
use stormglass_sim::hash::Mixer;
use stormglass_sim::node::{self, NodeId};
use stormglass_sim::time::Span;
use stormglass_sim::units::Names;

use crate::model::checkpoint::CheckpointKind;
use crate::raft::{Index, RaftPoint, Term};

pub mod acking;
pub mod detail;
pub mod fact;
pub mod files;
pub mod hdfs;
pub mod input;
mod operation;
pub mod queue;
pub mod step;
pub mod table;
pub mod wait;
pub mod wire;

use acking::AckingEvent;
use files::FileEvent;
use hdfs::GrowingFileEvent;
use input::InputEvent;
pub use operation::{OperationId, RegisterOp};
use queue::QueueBrokerEvent;
use table::TableEvent;

/// A service that outlives generations and has to fence old ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Names, IsFact)]
#[form = "resource"]
pub enum Resource {
    /// The log broker, which serves fetches.
    Broker,
    /// The durable store of checkpoints.
    Store,
    /// The receiving side of the transactional sink.
    SinkSystem,
    /// The checkpoint coordinator, which receives acknowledgements.
    #[text = "checkpoint coordinator"]
    Checkpoints,
    /// A service that the scenario names.
    Service,
}

/// Reason why a worker is suspected.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Names, IsFact)]
#[form = "suspicion"]
pub enum Suspicion {
    /// No heartbeat arrived within the timeout.
    #[text = "no heartbeat"]
    HeartbeatTimeout,
    /// The worker's connection to the coordinator broke.
    ConnectionLost,
    /// A new incarnation registered: the old one must have died.
    #[text = "process restarted"]
    Reincarnated,
    /// The worker reported that a task failed.
    TaskFailed,
    /// The worker did not deploy its tasks in time.
    #[text = "deployment timed out"]
    DeployTimeout,
    /// The worker announced that it stops.
    Shutdown,
    /// A thread of the worker has left the consumer group, because its poll was overdue.
    PollIntervalExceeded,
    /// With Flink's profile: the worker has dropped its tasks, because it did not hear the leader.
    #[text = "it lost the leader's heartbeats"]
    LeaderTimedOut,
}

/// Reason why a checkpoint was aborted (named after Flink's `CheckpointFailureReason`).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Names, IsFact)]
#[form = "abort"]
pub enum AbortReason {
    /// The checkpoint did not complete within the timeout.
    Expired,
    /// The generation of the checkpoint has ended.
    #[text = "superseded by a new generation"]
    Superseded,
    /// A task could not take its snapshot.
    #[text = "a task declined"]
    Declined,
    /// A newer checkpoint completed first.
    #[text = "a newer one completed first"]
    Subsumed,
    /// A task could not write its state, or does not know whether it did.
    #[text = "a task failed to write its state"]
    Io,
    /// A task could not prepare its state for writing.
    #[text = "a task failed to snapshot its state"]
    Async,
    /// Completion was refused: a newer decision came first, or the client no longer waits for the
    /// savepoint.
    #[text = "its completion was refused"]
    Finalize,
    /// Another coordinator has taken over. No process reports this, because none may know it.
    #[text = "its coordinator lost leadership"]
    LeaderLost,
    /// A worker has reconnected, and its trigger or its acknowledgements may be lost.
    #[text = "a worker lost its connection to the coordinator"]
    Disconnected,
}

/// Steps of a checkpoint at a task, other than taking the snapshot. A step is reported after its
/// messages have been sent, and before anything else happens.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Names, IsFact)]
#[form = "step"]
pub enum CheckpointStep {
    /// The task has sent its barriers downstream.
    #[text = "forwarded the barrier of"]
    BarrierSent,
    /// The first barrier has arrived, and others are still missing.
    #[text = "started to align the barriers of"]
    Aligning,
    /// The task is uploading its snapshot to the durable store.
    #[text = "started to upload its snapshot for"]
    Uploading,
    /// The task was notified that the checkpoint is complete.
    #[text = "learnt of the completion of"]
    Notified,
}

/// An event that the engine reports.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Facts, Encode)]
#[hot]
pub enum Observation {
    /// A task executed one input: a spout a record (`from` is [`Sender::BROKER`], `child` is
    /// [`Child::ROOT`]), a bolt or sink a tuple. For a keyed bolt this is its state update.
    #[text = "{task} processed {root} from {from} in {generation}"]
    Executed {
        /// The task.
        task: TaskId,
        /// The task that emitted the input.
        from: Sender,
        /// The generation that the task runs in.
        generation: Generation,
        /// Source record at the root of the tuple tree.
        root: Root,
        /// Id of the input within its tuple tree.
        child: Child,
        /// The key group that was updated; none unless the bolt is keyed.
        group: Option<KeyGroup>,
    },
    /// While executing the input just observed, a component emitted no tuple on at least one of its
    /// streams: branches of the tuple tree may end here (a filter).
    #[text = "{task} emitted nothing for {root} in {generation}"]
    Ended {
        /// The task.
        task: TaskId,
        /// Generation of the task.
        generation: Generation,
        /// Source record at the root of the tuple tree.
        root: Root,
        /// Bit mask of the streams without a tuple. Streams 15 and above share the highest bit,
        /// which is set if none of them received a tuple.
        unused: u16,
    },
    /// While executing the input just observed, a spout or bolt read the clock or a random number,
    /// or a target was chosen for its tuple at random or by load.
    #[text = "{task} got a nondeterministic value (clock, random or routing): {word} in \
        {generation}"]
    Answered {
        /// The task.
        task: TaskId,
        /// Generation of the task.
        generation: Generation,
        /// The time, the random number, or the index of the target.
        #[hex]
        word: u64,
    },
    /// A task took its snapshot for a checkpoint. The snapshot covers exactly the inputs that the
    /// task has executed so far.
    #[text = "{task} took its snapshot for {checkpoint} in {generation}"]
    Cut {
        /// The task.
        task: TaskId,
        /// Generation of the task.
        generation: Generation,
        /// The checkpoint.
        checkpoint: CheckpointId,
    },
    /// A task went through a step of a checkpoint.
    #[name = "checkpoint-stepped"]
    #[text = "{task} {step} {checkpoint} in {generation}"]
    Stepped {
        /// The step.
        step: CheckpointStep,
        /// The task.
        task: TaskId,
        /// Generation of the task.
        generation: Generation,
        /// The checkpoint.
        checkpoint: CheckpointId,
    },
    /// The next offset to read in one partition, as saved in a spout task's snapshot.
    #[text = "{task} saved its next offset, {next}, in {checkpoint} of {generation}"]
    Position {
        /// The task.
        task: TaskId,
        /// Generation of the task.
        generation: Generation,
        /// The checkpoint.
        checkpoint: CheckpointId,
        /// The record that will be read next.
        next: Root,
    },
    /// The contents of one non-empty key group in a task's snapshot.
    #[text = "{task} saved {group} with {keys:key} in {checkpoint} of {generation}"]
    GroupCut {
        /// The task.
        task: TaskId,
        /// Generation of the task.
        generation: Generation,
        /// The checkpoint.
        checkpoint: CheckpointId,
        /// The key group.
        group: KeyGroup,
        /// Number of keys.
        keys: u32,
        /// Fingerprint of the key group's canonical encoding (see `state_table`).
        #[hex]
        print: u64,
    },
    /// The operator and broadcast state in a task's snapshot.
    #[text = "{task} saved its operator state in {checkpoint} of {generation}"]
    OperatorCut {
        /// The task.
        task: TaskId,
        /// Generation of the task.
        generation: Generation,
        /// The checkpoint.
        checkpoint: CheckpointId,
        /// Fingerprint of the state's canonical encoding (see `state_table::operator`).
        #[hex]
        print: u64,
    },
    /// A task saved the in-flight tuples of one channel, which a barrier overtook, in its snapshot.
    #[text = "{task} saved {tuples:tuple} in flight from {from} to {to} in {checkpoint} of \
        {generation}"]
    InFlight {
        /// The task that saved the tuples: the receiving or the emitting one.
        task: TaskId,
        /// Generation of the task.
        generation: Generation,
        /// The checkpoint.
        checkpoint: CheckpointId,
        /// The emitting task.
        from: TaskId,
        /// The receiving task.
        to: TaskId,
        /// Number of tuples.
        tuples: u32,
        /// Size of the tuples on the wire, in bytes.
        bytes: u64,
        /// Fingerprint of the tuples' roots and ids, in order (see `snapshot`).
        #[hex]
        print: u64,
    },
    /// A task starts in a generation with the state of a checkpoint, or with none.
    #[text = "{task} {checkpoint:restored *|started with empty state} in {generation}"]
    Restored {
        /// The task.
        task: TaskId,
        /// Generation of the task.
        generation: Generation,
        /// Execution attempt of the task.
        attempt: Attempt,
        /// The restored checkpoint; none for a start with empty state.
        checkpoint: Option<CheckpointId>,
    },
    /// A worker process is up and asks for work.
    #[text = "{worker} started, incarnation {incarnation}"]
    WorkerStarted {
        /// The worker.
        #[name = "worker"]
        node: NodeId,
        /// Incarnation of the worker.
        incarnation: u32,
    },
    /// The coordinator suspects a worker of the current generation.
    #[text = "{worker} is suspected: {reason}"]
    Suspected {
        /// The worker.
        #[name = "worker"]
        node: NodeId,
        /// Reason for the suspicion.
        reason: Suspicion,
    },
    /// A new generation was decided and applied.
    #[text = "{generation} assigned to {workers:worker}, starting {restore:from *|with empty \
        state}"]
    Granted {
        /// The new generation.
        generation: Generation,
        /// Number of workers that have tasks.
        workers: u16,
        /// The checkpoint to restore from.
        restore: Option<CheckpointId>,
    },
    /// A worker got tasks in a generation.
    #[text = "{task} assigned to {worker} in {generation}"]
    Assigned {
        /// The generation.
        generation: Generation,
        /// The task.
        task: TaskId,
        /// The worker.
        #[name = "worker"]
        node: NodeId,
    },
    /// Every task of the generation is deployed with restored state; sources start now.
    #[text = "{generation} runs"]
    Running {
        /// The generation.
        generation: Generation,
    },
    /// A checkpoint was triggered.
    #[text = "{purpose} {checkpoint} triggered in {generation}"]
    CheckpointTriggered {
        /// The checkpoint.
        checkpoint: CheckpointId,
        /// Purpose of the checkpoint.
        #[name = "purpose"]
        kind: CheckpointKind,
        /// Generation of the checkpoint.
        generation: Generation,
    },
    /// The coordinator accepted a task's acknowledgement: its snapshot is durable.
    #[text = "{task} acknowledged {checkpoint}, {bytes:byte}"]
    CheckpointAcked {
        /// The checkpoint.
        checkpoint: CheckpointId,
        /// The task.
        task: TaskId,
        /// Execution attempt of the task.
        attempt: Attempt,
        /// Logical size of the task's state in bytes.
        bytes: u64,
    },
    /// Completion was decided and applied: from now on a restore may choose this checkpoint. A new
    /// coordinator reports the latest one again, because its predecessor may have crashed before
    /// reporting it.
    #[text = "{purpose} {checkpoint} of {generation} complete, {bytes:byte}"]
    CheckpointCompleted {
        /// The checkpoint.
        checkpoint: CheckpointId,
        /// Purpose of the checkpoint.
        #[name = "purpose"]
        kind: CheckpointKind,
        /// Generation of the checkpoint.
        generation: Generation,
        /// Logical size of the checkpoint's state in bytes, without file overhead.
        bytes: u64,
    },
    /// A completed checkpoint is no longer readable: no store has an intact copy of one of its
    /// files. From now on a restore uses the previous checkpoint.
    #[text = "{checkpoint} is unreadable: no store has an intact copy of all its files"]
    CheckpointUnreadable {
        /// The checkpoint.
        checkpoint: CheckpointId,
    },
    /// A generation cannot start: there were completed checkpoints, and none is readable.
    #[text = "{generation} cannot start: no completed checkpoint is readable"]
    StateLost {
        /// The generation.
        generation: Generation,
    },
    /// A checkpoint was aborted.
    #[text = "{checkpoint} of {generation} aborted: {reason}"]
    CheckpointAborted {
        /// The checkpoint.
        checkpoint: CheckpointId,
        /// Generation of the checkpoint.
        generation: Generation,
        /// Reason for the abort.
        reason: AbortReason,
    },
    /// The adaptive checkpoint interval changed because of observed failures and checkpoint costs.
    #[text = "the checkpoint interval is now {interval}"]
    IntervalChanged {
        /// New time between two triggers.
        interval: Span,
    },
    /// A resource learnt of a generation; it must refuse all older ones from now on.
    #[text = "{resource} fenced off generations before {generation}"]
    Fenced {
        /// The kind of service.
        resource: Resource,
        /// The process.
        #[name = "process"]
        node: NodeId,
        /// The generation.
        generation: Generation,
    },
    /// A resource restarted after a crash, with the state that was on its disk.
    #[text = "{resource} restarted, incarnation {incarnation}"]
    ServiceReturned {
        /// The kind of service.
        resource: Resource,
        /// Incarnation of the process.
        incarnation: u32,
    },
    /// A resource accepted a write or served a fetch.
    #[text = "{resource} accepted {task} of {generation}"]
    Accepted {
        /// The kind of service.
        resource: Resource,
        /// Generation of the requesting task.
        generation: Generation,
        /// The requesting task.
        task: TaskId,
    },
    /// A resource refused an older generation.
    #[text = "{resource} refused {task} of {generation}"]
    Refused {
        /// The kind of service.
        resource: Resource,
        /// Generation of the requesting task.
        generation: Generation,
        /// The requesting task.
        task: TaskId,
    },
    /// An output is stored in a transaction at the sink system, and is not visible yet.
    #[text = "an output of {root} by {task} of {generation} waits for {checkpoint}"]
    Staged {
        /// The writing sink task.
        task: TaskId,
        /// Generation of the writing task.
        generation: Generation,
        /// The checkpoint that ends its transaction.
        checkpoint: CheckpointId,
        /// Source record at the root of the tuple tree.
        root: Root,
        /// Id of the output within its tuple tree.
        child: Child,
        /// Fingerprint of the output's values (see `value`).
        #[hex]
        print: u64,
    },
    /// A sink task's transaction is durable at the sink system. It contains the most recently
    /// staged outputs, and will be committed with this checkpoint. A restarted sink system stages
    /// the outputs that it recovers again.
    #[text = "{task} pre-committed {records:record} for {checkpoint} in {generation}"]
    PreCommitted {
        /// The sink task.
        task: TaskId,
        /// The generation that wrote the transaction.
        generation: Generation,
        /// The checkpoint that ends the transaction.
        checkpoint: CheckpointId,
        /// Number of records.
        records: u32,
    },
    /// A transaction became visible to readers of the sink system, atomically. A restarted sink
    /// system may report it again.
    #[text = "{records:output} by {task} of {generation} became visible with {checkpoint}"]
    Published {
        /// The writing sink task.
        task: TaskId,
        /// Generation of the writing task.
        generation: Generation,
        /// The checkpoint that ends the transaction. If it was aborted, the next completed
        /// checkpoint of the same generation covers the transaction.
        checkpoint: CheckpointId,
        /// Number of records.
        records: u32,
        /// Number of the commit at a service that publishes any part of a transaction: the most
        /// recently staged outputs. 0 for the whole transaction.
        commit: CommitNumber,
    },
    /// A newer generation aborted a sink task's transaction.
    #[text = "discarded {records:record} of {task} of {generation}"]
    TransactionAborted {
        /// The sink task.
        task: TaskId,
        /// Generation of the writing task.
        generation: Generation,
        /// The checkpoint that was to end the transaction; none if it was not pre-committed.
        checkpoint: Option<CheckpointId>,
        /// Number of records.
        records: u32,
    },
    /// A transaction timed out: the sink system has durably discarded its records. Nothing can be
    /// added to it any more, and no commit will make it visible.
    #[text = "the transaction of {task} of {generation} with {records:record} expired after {age}"]
    TransactionExpired {
        /// The writing sink task.
        task: TaskId,
        /// Generation of the writing task.
        generation: Generation,
        /// The checkpoint that was to end the transaction; none if it was not pre-committed.
        checkpoint: Option<CheckpointId>,
        /// Number of records.
        records: u32,
        /// Time since the transaction began, by the sink system's clock.
        age: Span,
    },
    /// A sink task wanted to commit a transaction and learnt that it had timed out.
    #[text = "{task} of {generation} learnt that {records:record} had expired after {age}"]
    TransactionLost {
        /// The writing sink task.
        task: TaskId,
        /// Generation of the writing task.
        generation: Generation,
        /// The checkpoint that ended the transaction.
        checkpoint: CheckpointId,
        /// Number of records.
        records: u32,
        /// Time since the transaction began, by the sink system's clock.
        age: Span,
    },
    /// An output of a plain sink is visible, and durable at the sink system.
    #[text = "an output of {root} by {task} of {generation} became visible"]
    Appended {
        /// The writing sink task.
        task: TaskId,
        /// Generation of the writing task.
        generation: Generation,
        /// Source record at the root of the tuple tree.
        root: Root,
        /// Id of the output within its tuple tree.
        child: Child,
        /// Fingerprint of the output's values (see `value`).
        #[hex]
        print: u64,
    },
    /// An output of an idempotent sink is visible under its key, and durable at the sink system. It
    /// replaces the previous row.
    #[text = "output {sequence} by {task} of {generation}, of {root}, became visible"]
    Upserted {
        /// The writing sink task.
        task: TaskId,
        /// Generation of the writing task.
        generation: Generation,
        /// Index among the task's outputs in this generation, from 0.
        sequence: u32,
        /// Fingerprint of the key.
        #[hex]
        key: u64,
        /// Source record at the root of the tuple tree.
        root: Root,
        /// Id of the output within its tuple tree.
        child: Child,
        /// Fingerprint of the output's values (see `value`).
        #[hex]
        print: u64,
    },
    /// A restarted sink system recovered this row of an idempotent sink's table from its log.
    #[text = "has {print:the row @|a row} by {task} of {generation}"]
    RowKept {
        /// The writing sink task.
        task: TaskId,
        /// Generation of the writing task.
        generation: Generation,
        /// Index among the task's outputs in that generation, from 0.
        sequence: u32,
        /// Fingerprint of the key.
        #[hex]
        key: u64,
        /// Fingerprint of the row's values.
        #[hex]
        print: u64,
    },
    /// A restarted sink system has reported all rows that it recovered.
    #[text = "has {rows:row} in total"]
    RowsKept {
        /// Number of recovered rows.
        rows: u64,
    },
    /// An event about tuple trees, transactions of stateful bolts or plain outputs.
    Acking(AckingEvent),
    /// An event about the input log, such as the deletion of records.
    Input(InputEvent),
    /// An event about checkpoint files that are corrupt or no longer needed.
    Files(FileEvent),
    /// A spout or bolt returned an error: its worker dies.
    #[text = "{task} failed in {generation}"]
    TaskFailed {
        /// The task.
        task: TaskId,
        /// Generation of the task.
        generation: Generation,
    },
    /// A worker found that it belongs to an older generation, and exits.
    #[text = "{worker} learnt that {generation} is obsolete and exits"]
    ZombieExit {
        /// The worker.
        #[name = "worker"]
        node: NodeId,
        /// The obsolete generation of the worker.
        generation: Generation,
    },
    /// The broker served the last record of a partition.
    #[text = "last record of {partition} served"]
    PartitionDrained {
        /// The partition.
        partition: Partition,
    },
    /// A coordinator passed a point of the Raft protocol. The resulting messages and disk writes
    /// have not been issued yet.
    Raft(RaftPoint),
    /// A coordinator applies an entry of the metadata log: every replica does so, in order, and
    /// again after a restart. The same process then reports the entry's effect:
    /// [`Observation::Granted`], [`Observation::Assigned`], [`Observation::CheckpointCompleted`].
    /// The effect counts once, at the first replica that applies the entry.
    #[text = "entry {index} of term {term} applied"]
    Applied {
        /// Index of the entry in the log.
        index: Index,
        /// Term of the entry.
        term: Term,
        /// Fingerprint of the entry's body.
        #[hex]
        print: u64,
    },
    /// A leading coordinator has applied all entries of earlier terms, and starts to act as leader.
    #[text = "leads in term {term}"]
    Leads {
        /// Raft term of the leader.
        term: Term,
    },
    /// The leading coordinator received a worker's heartbeat.
    #[text = "received a heartbeat from {worker} in {generation}"]
    Heard {
        /// The worker.
        #[name = "worker"]
        node: NodeId,
        /// Generation of the worker's tasks; 0 for none.
        generation: Generation,
        /// Newest generation in which the worker knows that it has no tasks; 0 for none.
        dismissed: Generation,
    },
    /// During deployment, the leading coordinator learnt that a worker is still restoring state.
    #[text = "{worker} is still restoring its state"]
    Restoring {
        /// The worker.
        #[name = "worker"]
        node: NodeId,
    },
    /// A worker connects to a coordinator and accepts it as the leader.
    #[text = "follows the leader of term {term}"]
    Follows {
        /// The coordinator's term.
        term: Term,
    },
    /// The coordinator starts a failover of a running generation because of failed checkpoints.
    #[text = "{generation} failed over after {checkpoint}: {reason}"]
    JobFailed {
        /// The generation.
        generation: Generation,
        /// The checkpoint that failed last.
        checkpoint: CheckpointId,
        /// Reason why that checkpoint failed.
        reason: AbortReason,
    },
    /// The job has stopped with a savepoint: the outputs that it covers are visible, and no task
    /// runs any more. Counts once, at the first replica that applies the entry.
    #[text = "the job ended in {generation} with {checkpoint}"]
    Stopped {
        /// The generation.
        generation: Generation,
        /// The savepoint.
        checkpoint: CheckpointId,
    },
    /// The owner of a key read its row for a query client. The row reflects all inputs executed so
    /// far.
    #[text = "{task} of {generation} read a row for query {operation}"]
    Queried {
        /// The query: the client and its request number.
        operation: OperationId,
        /// The task.
        task: TaskId,
        /// Generation of the task.
        generation: Generation,
        /// The hash of the key.
        hash: i32,
        /// Fingerprint of the key (see `value`).
        #[hex]
        key: u64,
        /// Fingerprint of the key's row, empty if the key has none.
        #[hex]
        row: u64,
    },
    /// A query client accepted an answer as current at the time it was given.
    #[text = "query {operation} was answered by {generation}"]
    QueryAnswered {
        /// The query.
        operation: OperationId,
        /// The client's number of the request that was answered.
        question: u32,
        /// Generation of the key's owner that answered.
        generation: Generation,
        /// Fingerprint of the row.
        #[hex]
        row: u64,
    },
    /// A query client abandoned a query because it found no confirmed owner of the key.
    #[text = "gave up query {operation}: no confirmed owner for the key"]
    QueryRefused {
        /// The query.
        operation: OperationId,
    },
    /// A client starts an operation on a register of the metadata.
    #[text = "{operation:by} asks register {key} to {call}, operation {operation:number}"]
    Invoked {
        /// The operation.
        operation: OperationId,
        /// The register that the operation accesses.
        key: u16,
        /// The requested read or update.
        call: RegisterOp,
    },
    /// A client received its reply: the register's value right after the operation.
    #[text = "{operation:by} got the answer to operation {operation:number}: {value}"]
    Responded {
        /// The operation.
        operation: OperationId,
        /// The value; 0 for a register that was never written.
        #[hex]
        value: u64,
    },
    /// A failure of the job was counted, and its restart strategy has decided. Counts once, at the
    /// first replica that applies it.
    #[text = "{generation} failed; the job {delay:restarts after *|gives up}"]
    FailureCounted {
        /// The generation.
        generation: Generation,
        /// Time until the job restarts; none if the job has failed permanently.
        delay: Option<Span>,
    },
    /// A row of an aggregating sink is visible and durable. A starting sink system reports all
    /// rows.
    #[text = "{key:the sum of key @|a sum} of {task} is {value}, from {records:record}"]
    Aggregated {
        /// The sink task that has the row.
        task: TaskId,
        /// Fingerprint of the key.
        #[hex]
        key: u64,
        /// The sum.
        value: i64,
        /// Number of records in the sum; 0 if the row was deleted.
        records: u64,
    },
    /// A queue broker's event about a record.
    Queue(QueueBrokerEvent),
    /// A worker's event about the distributed table.
    Table(TableEvent),
    /// A name node's event about a file.
    GrowingFile(GrowingFileEvent),
    /// A task whose keyed state is remote saves a changed row. The row reflects all inputs executed
    /// so far.
    #[text = "{task} of {generation} saved the row of {key:key @|a key}"]
    RowSaved {
        /// The task.
        task: TaskId,
        /// Generation of the task.
        generation: Generation,
        /// The hash of the key.
        hash: i32,
        /// Fingerprint of the key.
        #[hex]
        key: u64,
        /// Fingerprint of the key's row, empty if the key has none.
        #[hex]
        row: u64,
    },
    /// The topology was activated or deactivated. Reported by the first coordinator that applies
    /// the change.
    #[text = "the topology is {active:active|inactive}"]
    Activated {
        /// The generation that runs.
        generation: Generation,
        /// Whether its sources read.
        active: bool,
    },
    /// The topology was killed: none of its tasks runs any more. Counts once, at the first replica
    /// that applies the entry.
    #[text = "the topology was killed in {generation}"]
    Killed {
        /// The last generation.
        generation: Generation,
    },
    /// A worker's event about a serialized message.
    Wire(wire::WireEvent),
    /// A task received a row of another component from the owner of the key.
    #[text = "{task} of {generation} read a row of another component, request {question}"]
    StateRead {
        /// The task that reads.
        task: TaskId,
        /// Generation of the task.
        generation: Generation,
        /// Number of the query at the task's worker.
        question: u32,
        /// Fingerprint of the row, empty if the key has none.
        #[hex]
        row: u64,
    },
    /// A task continues, because no failure has touched its region. Precedes the
    /// [`Observation::Granted`] of the new generation.
    #[text = "{task} of {since} continues in {generation}"]
    Spared {
        /// The new generation.
        generation: Generation,
        /// The task.
        task: TaskId,
        /// The generation that deployed the task, and under which it reports.
        since: Generation,
    },
    /// With Flink's profile: a worker has cancelled its tasks, because the leader did not answer
    /// its heartbeats.
    #[text = "no heartbeat from the leader: the tasks of {generation} fail"]
    LeaderTimedOut {
        /// Generation of the tasks.
        generation: Generation,
    },
    /// With Flink's profile: the session of the JobManager has expired. Its successor fails the
    /// generation.
    #[text = "the session of the JobManager that ran {generation} has expired"]
    SessionExpired {
        /// The current generation.
        generation: Generation,
    },
    /// With Storm's profile: no task can move for a while.
    #[text = "Nimbus is down for {duration}"]
    NimbusDown {
        /// Time until Nimbus is back.
        duration: Span,
    },
    /// With Storm's profile: a supervisor was absent so often that it gets tasks only if no other
    /// has a slot.
    #[text = "{supervisor} is blacklisted"]
    Blacklisted {
        /// The supervisor.
        #[name = "supervisor"]
        node: NodeId,
    },
}

impl node::Observation for Observation {
    #[inline]
    fn digest(&self, into: &mut Mixer) {
        Encode::digest(self, into);
    }
    /// Whether the observation follows from messages, which the digest already covers: executed
    /// tuples and their ends, staged outputs, heartbeats, and the checkpoint steps of tasks.
    #[inline]
    fn is_implied(&self) -> bool {
        use Observation::{CheckpointAcked, Cut, Executed, GroupCut, Heard, Position};
        let is_snapshot = matches!(self, Cut { .. } | Position { .. } | GroupCut { .. });
        let is_per_tuple = matches!(
            self,
            Executed { .. } | Observation::Ended { .. } | Observation::Staged { .. }
        );
        is_per_tuple
            || is_snapshot
            || matches!(self, Heard { .. } | CheckpointAcked { .. } | Observation::Stepped { .. })
    }
}
