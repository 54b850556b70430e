//! What the engine tells about itself: one story, as small typed values.
//!
//! Checkers, plots, timelines and exports read these and nothing else. An observation carries the
//! generation of whoever makes it: a zombie's observations are those of its old generation.

use stormglass_derive::{Facts, Words};
use stormglass_sim::hash::Mixer;
use stormglass_sim::node::{self, NodeId};
use stormglass_sim::time::Span;

use crate::model::checkpoint::CheckpointKind;
use crate::model::codec::Encode;
use crate::model::ids::{
    Attempt, CheckpointId, Child, Generation, KeyGroup, Partition, Root, TaskId,
};
use crate::raft::{Index, RaftPoint, Term};

pub mod acking;
pub mod detail;
pub mod fact;
pub mod files;
pub mod growing;
pub mod input;
mod operation;
pub mod queue;
pub mod table;
pub mod wire;

use acking::Acking;
use files::FileEvent;
use growing::GrowingFileEvent;
use input::InputEvent;
pub use operation::{Call, OperationId};
use queue::Queueing;
use table::TableEvent;

/// A service that outlives generations and has to fence old ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Words)]
pub enum Resource {
    /// The log broker, which serves fetches.
    Broker,
    /// The durable store of checkpoints.
    Store,
    /// The receiving side of the transactional sink.
    Receiver,
    /// The checkpoint coordinator, which takes acknowledgements.
    #[text = "checkpoint coordinator"]
    Checkpoints,
}

/// Why a worker is suspected.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Words)]
pub enum Suspicion {
    /// No heartbeat for the timeout.
    #[text = "no heartbeat"]
    HeartbeatTimeout,
    /// Its connection to the coordinator broke.
    ConnectionLost,
    /// A new incarnation registered: the old one must have died.
    #[text = "process restarted"]
    Reincarnated,
    /// It reported that a task failed.
    TaskFailed,
    /// It did not deploy its tasks in time.
    #[text = "deployment timed out"]
    DeployTimeout,
}

/// Why a checkpoint was given up (names after Flink's `CheckpointFailureReason`).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Words)]
pub enum AbortReason {
    /// Not complete within the timeout.
    Expired,
    /// The generation that took it is over.
    #[text = "superseded by a new generation"]
    Superseded,
    /// A task could not take part.
    #[text = "a task declined"]
    Declined,
    /// A newer one completed first.
    #[text = "a newer one completed first"]
    Subsumed,
    /// A task could not write its state, or does not know whether it did.
    #[text = "a task failed to write its state"]
    Io,
    /// A task could not make its state ready to be written.
    #[text = "a task failed to snapshot its state"]
    Async,
    /// Completion was refused: a newer decision had come first, or whoever asked for the savepoint
    /// has gone on.
    #[text = "its completion was refused"]
    Finalize,
}

/// Steps of a checkpoint that a task goes through besides its cut. What the step sends has left
/// when it is told, and nothing that follows has happened.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Words)]
pub enum CheckpointStep {
    /// Its barriers are on their way to the tasks after it.
    #[text = "forwarded the barrier of"]
    BarrierSent,
    /// The first barrier has come, others are missing.
    #[text = "started to align the barriers of"]
    Aligning,
    /// Its part is on its way to the durable store.
    #[text = "started to upload its snapshot for"]
    Uploading,
    /// It was told that the checkpoint is complete.
    #[text = "learnt of the completion of"]
    Notified,
}

/// One thing that the engine tells.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Facts, Encode)]
#[hot]
pub enum Observation {
    /// A task executed one input: a spout a record (`from` is [`TaskId::BROKER`], `child` is
    /// [`Child::ROOT`]), a bolt or sink a tuple. For a keyed bolt this is its state update.
    #[text = "{task} processed {root} from {from} in {generation}"]
    Executed {
        /// The task.
        task: TaskId,
        /// The task that emitted the input.
        from: TaskId,
        /// The generation that the task runs in.
        generation: Generation,
        /// The record at the root.
        root: Root,
        /// The input's place below the root.
        child: Child,
        /// The key group that was updated; none unless the bolt is keyed.
        group: Option<KeyGroup>,
    },
    /// While executing the input just observed, a component left at least one of its streams
    /// without a tuple: parts of the tree may end here (a filter).
    #[text = "{task} emitted nothing for {root} in {generation}"]
    Ended {
        /// The task.
        task: TaskId,
        /// Its generation.
        generation: Generation,
        /// The record at the root.
        root: Root,
        /// The streams without a tuple, one bit each; streams from 15 on share the highest bit,
        /// which is set if none of them got one.
        unused: u16,
    },
    /// While executing the input just observed, a spout or bolt asked for the time or for chance,
    /// and this was the answer; or chance or load chose a target for what it emitted, and this is
    /// the target's index.
    #[text = "{task} got a nondeterministic value (clock, random or routing): {word} in \
        {generation}"]
    Answered {
        /// The task.
        task: TaskId,
        /// Its generation.
        generation: Generation,
        /// The answer.
        #[hex]
        word: u64,
    },
    /// A task took its part of a checkpoint: everything it executed before in this generation is
    /// in, nothing after.
    #[text = "{task} took its snapshot for {checkpoint} in {generation}"]
    Cut {
        /// The task.
        task: TaskId,
        /// Its generation.
        generation: Generation,
        /// The checkpoint.
        checkpoint: CheckpointId,
    },
    /// A task went through a step of a checkpoint.
    #[name = "checkpoint-stepped"]
    #[text = "{task} {step} {checkpoint} in {generation}"]
    Stepped {
        /// Which.
        step: CheckpointStep,
        /// The task.
        task: TaskId,
        /// Its generation.
        generation: Generation,
        /// The checkpoint.
        checkpoint: CheckpointId,
    },
    /// The offset that a spout task's cut holds for one of its partitions: the next to read.
    #[text = "{task} saved its next offset, {next}, in {checkpoint} of {generation}"]
    Position {
        /// The task.
        task: TaskId,
        /// Its generation.
        generation: Generation,
        /// The checkpoint.
        checkpoint: CheckpointId,
        /// The record that will be read next.
        next: Root,
    },
    /// The contents of one non-empty key group in a task's cut.
    #[text = "{task} saved {group} with {keys:key} in {checkpoint} of {generation}"]
    GroupCut {
        /// The task.
        task: TaskId,
        /// Its generation.
        generation: Generation,
        /// The checkpoint.
        checkpoint: CheckpointId,
        /// The key group.
        group: KeyGroup,
        /// Number of keys.
        keys: u32,
        /// Fingerprint of its canonical encoding (see `state`).
        #[hex]
        print: u64,
    },
    /// The operator and broadcast state in a task's cut.
    #[text = "{task} saved its operator state in {checkpoint} of {generation}"]
    OperatorCut {
        /// The task.
        task: TaskId,
        /// Its generation.
        generation: Generation,
        /// The checkpoint.
        checkpoint: CheckpointId,
        /// Fingerprint of its canonical encoding (see `state::operator`).
        #[hex]
        print: u64,
    },
    /// What a task's part of a checkpoint holds of one channel: tuples that its barrier overtook.
    #[text = "{task} saved {tuples:tuple} in flight from {from} to {to} in {checkpoint} of \
        {generation}"]
    InFlight {
        /// The task whose part it is: the receiving one, or the emitting one.
        task: TaskId,
        /// Its generation.
        generation: Generation,
        /// The checkpoint.
        checkpoint: CheckpointId,
        /// The emitting task.
        from: TaskId,
        /// The receiving task.
        to: TaskId,
        /// Number of tuples.
        tuples: u32,
        /// Their size on the wire.
        bytes: u64,
        /// Fingerprint of their roots and places, in order (see `snapshot`).
        #[hex]
        print: u64,
    },
    /// A task starts in a generation with the state of a checkpoint, or with none.
    #[text = "{task} {checkpoint:restored *|started with empty state} in {generation}"]
    Restored {
        /// The task.
        task: TaskId,
        /// Its generation.
        generation: Generation,
        /// Its execution attempt.
        attempt: Attempt,
        /// The checkpoint; none for a start from nothing.
        checkpoint: Option<CheckpointId>,
    },
    /// A worker process is up and asks for work.
    #[text = "{worker} started, process {incarnation}"]
    WorkerStarted {
        /// The worker.
        #[name = "worker"]
        node: NodeId,
        /// Which life of it.
        incarnation: u32,
    },
    /// The coordinator suspects a worker of the current generation.
    #[text = "{worker} is suspected: {reason}"]
    Suspected {
        /// The worker.
        #[name = "worker"]
        node: NodeId,
        /// Why.
        reason: Suspicion,
    },
    /// A new generation was decided and applied.
    #[text = "{generation} assigned to {workers:worker}, starting {restore:from *|with empty \
        state}"]
    Granted {
        /// The new generation.
        generation: Generation,
        /// Number of workers that take part.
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
        /// What it is for.
        #[name = "purpose"]
        kind: CheckpointKind,
        /// The generation that takes it.
        generation: Generation,
    },
    /// The coordinator took a task's acknowledgement: its part is durable.
    #[text = "{task} acknowledged {checkpoint}, {bytes:byte}"]
    CheckpointAcked {
        /// The checkpoint.
        checkpoint: CheckpointId,
        /// The task.
        task: TaskId,
        /// Its execution attempt.
        attempt: Attempt,
        /// Logical size of its state in bytes.
        bytes: u64,
    },
    /// Completion was decided and applied: from now on a restore may choose this checkpoint. A new
    /// coordinator says so again of the latest one, for its predecessor may not have lived to say
    /// it.
    #[text = "{purpose} {checkpoint} of {generation} complete, {bytes:byte}"]
    CheckpointCompleted {
        /// The checkpoint.
        checkpoint: CheckpointId,
        /// What it is for.
        #[name = "purpose"]
        kind: CheckpointKind,
        /// The generation that took it.
        generation: Generation,
        /// Logical size of its state in bytes, without what files add.
        bytes: u64,
    },
    /// A completed checkpoint cannot be read any more: every store was asked for a file of it, and
    /// none has a sound copy. From now on a restore takes the one before it.
    #[text = "{checkpoint} is unreadable: no store has a sound copy of all its files"]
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
    /// A checkpoint was given up.
    #[text = "{checkpoint} of {generation} aborted: {reason}"]
    CheckpointAborted {
        /// The checkpoint.
        checkpoint: CheckpointId,
        /// The generation that took it.
        generation: Generation,
        /// Why.
        reason: AbortReason,
    },
    /// The interval between checkpoints changed with what was observed of failures and costs.
    #[text = "the checkpoint interval is now {interval}"]
    IntervalChanged {
        /// From one trigger to the next, from now on.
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
    /// A resource started again after a crash; it knows what its disk has kept.
    #[text = "{resource} started again, process {incarnation}"]
    ServiceReturned {
        /// The kind of service.
        resource: Resource,
        /// Which life of it.
        incarnation: u32,
    },
    /// A resource accepted something that changes it, or served a fetch.
    #[text = "{resource} accepted {task} of {generation}"]
    Accepted {
        /// The kind of service.
        resource: Resource,
        /// The generation of whoever asked.
        generation: Generation,
        /// The task that asked.
        task: TaskId,
    },
    /// A resource refused an older generation.
    #[text = "{resource} refused {task} of {generation}"]
    Refused {
        /// The kind of service.
        resource: Resource,
        /// The generation of whoever asked.
        generation: Generation,
        /// The task that asked.
        task: TaskId,
    },
    /// An output lies in a transaction at the receiver; nobody can read it yet.
    #[text = "an output of {root} by {task} of {generation} waits for {checkpoint}"]
    Staged {
        /// The sink task that wrote it.
        task: TaskId,
        /// The generation that wrote it.
        generation: Generation,
        /// The checkpoint that ends its transaction.
        checkpoint: CheckpointId,
        /// The record at the root.
        root: Root,
        /// Its place below the root.
        child: Child,
        /// Fingerprint of its values (see `value`).
        #[hex]
        print: u64,
    },
    /// A sink task's transaction is durable at the receiver: it holds the outputs staged last, and
    /// will be committed with this checkpoint. A restarted receiver stages what it finds again.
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
    /// A transaction became visible to readers of the receiver, all of it at once. A restarted
    /// receiver may say so again.
    #[text = "{records:output} by {task} of {generation} became visible with {checkpoint}"]
    Published {
        /// The sink task that wrote it.
        task: TaskId,
        /// The generation that wrote it.
        generation: Generation,
        /// The checkpoint that ends its transaction. If that one was given up, the next one of the
        /// same generation to complete covers it.
        checkpoint: CheckpointId,
        /// Number of records.
        records: u32,
    },
    /// A sink task's transaction was thrown away by a newer generation.
    #[text = "discarded {records:record} of {task} of {generation}"]
    TransactionAborted {
        /// The sink task.
        task: TaskId,
        /// The generation that wrote it.
        generation: Generation,
        /// The checkpoint that was to end it; none if it had not been pre-committed.
        checkpoint: Option<CheckpointId>,
        /// Number of records.
        records: u32,
    },
    /// A transaction timed out: the receiver has thrown its records away, durably. Nothing can be
    /// added to it any more, and no commit will make it visible.
    #[text = "the transaction of {task} of {generation} with {records:record} expired after {age}"]
    TransactionExpired {
        /// The sink task that wrote it.
        task: TaskId,
        /// The generation that wrote it.
        generation: Generation,
        /// The checkpoint that was to end it; none if it had not been pre-committed.
        checkpoint: Option<CheckpointId>,
        /// Number of records.
        records: u32,
        /// How long ago it began, by the receiver's clock.
        age: Span,
    },
    /// A sink task wanted to commit a transaction and learnt that it had timed out.
    #[text = "{task} of {generation} learnt that {records:record} had expired after {age}"]
    TransactionLost {
        /// The sink task that wrote it.
        task: TaskId,
        /// The generation that wrote it.
        generation: Generation,
        /// The checkpoint that ended it.
        checkpoint: CheckpointId,
        /// Number of records.
        records: u32,
        /// How long ago it began, by the receiver's clock.
        age: Span,
    },
    /// An output of a plain sink is visible, and durable at the receiver.
    #[text = "an output of {root} by {task} of {generation} became visible"]
    Appended {
        /// The sink task that wrote it.
        task: TaskId,
        /// The generation that wrote it.
        generation: Generation,
        /// The record at the root.
        root: Root,
        /// Its place below the root.
        child: Child,
        /// Fingerprint of its values (see `value`).
        #[hex]
        print: u64,
    },
    /// An output of an idempotent sink is visible under its key, and durable at the receiver. What
    /// was there before is gone.
    #[text = "output {sequence} by {task} of {generation}, of {root}, became visible"]
    Upserted {
        /// The sink task that wrote it.
        task: TaskId,
        /// The generation that wrote it.
        generation: Generation,
        /// Which of this generation's outputs of the task it is, counted from 0.
        sequence: u32,
        /// Fingerprint of its key.
        #[hex]
        key: u64,
        /// The record at the root.
        root: Root,
        /// Its place below the root.
        child: Child,
        /// Fingerprint of its values (see `value`).
        #[hex]
        print: u64,
    },
    /// A receiver that started again found this row of an idempotent sink's table in its log.
    #[text = "recovered the row of output {sequence} by {task} of {generation}"]
    RowKept {
        /// The sink task that wrote it.
        task: TaskId,
        /// The generation that wrote it.
        generation: Generation,
        /// Which of that generation's outputs of the task it is, counted from 0.
        sequence: u32,
        /// Fingerprint of its key.
        #[hex]
        key: u64,
        /// Fingerprint of its values.
        #[hex]
        print: u64,
    },
    /// A receiver that started again has said of all rows that it found.
    #[text = "recovered {rows:row} in all"]
    RowsKept {
        /// How many.
        rows: u64,
    },
    /// Trees of tuples, transactions of stateful bolts, plain outputs.
    Acking(Acking),
    /// Records of the input that are not kept any more.
    Input(InputEvent),
    /// Files of checkpoints that are damaged or not needed any more.
    Files(FileEvent),
    /// A spout or bolt returned an error: its worker dies.
    #[text = "{task} failed in {generation}"]
    TaskFailed {
        /// The task.
        task: TaskId,
        /// Its generation.
        generation: Generation,
    },
    /// A worker found that it belongs to an older generation, and ends itself.
    #[text = "{worker} learnt that {generation} is obsolete and exits"]
    ZombieExit {
        /// The worker.
        #[name = "worker"]
        node: NodeId,
        /// The generation it was in.
        generation: Generation,
    },
    /// The broker served the last record of a partition.
    #[text = "last record of {partition} served"]
    PartitionDrained {
        /// The partition.
        partition: Partition,
    },
    /// A coordinator passed a point of the Raft protocol. What rests on it (messages, disk writes)
    /// has not been done yet.
    Raft(RaftPoint),
    /// A coordinator applies an entry of the metadata log: every replica does so, in order, and
    /// again after a restart. What the entry decided is observed right after this, by the same
    /// process: [`Observation::Granted`], [`Observation::Assigned`],
    /// [`Observation::CheckpointCompleted`]. It is decided once, whoever applies it first.
    #[text = "entry {index} of term {term} applied"]
    Applied {
        /// The entry's place.
        index: Index,
        /// Its term.
        term: Term,
        /// Fingerprint of its body.
        #[hex]
        print: u64,
    },
    /// A coordinator that leads has applied everything of earlier terms, and takes up its duties.
    #[text = "leads in term {term}"]
    Leads {
        /// Its term.
        term: Term,
    },
    /// The leading coordinator took a worker's heartbeat.
    #[text = "received a heartbeat of {worker} from {generation}"]
    Heard {
        /// The worker.
        #[name = "worker"]
        node: NodeId,
        /// The generation whose tasks it holds; 0 for none.
        generation: Generation,
        /// The newest generation that it was told it has no tasks in; 0 for none.
        dismissed: Generation,
    },
    /// While tasks are deployed, the leading coordinator learnt that a worker still reads state.
    #[text = "{worker} still reads its state"]
    Restoring {
        /// The worker.
        #[name = "worker"]
        node: NodeId,
    },
    /// A worker follows a coordinator: it connects to it and obeys it.
    #[text = "follows the leader of term {term}"]
    Follows {
        /// The coordinator's term.
        term: Term,
    },
    /// The coordinator gives up a generation that runs, for a new one may fare better.
    #[text = "{generation} failed over after {checkpoint}: {reason}"]
    JobFailed {
        /// The generation.
        generation: Generation,
        /// The checkpoint that failed last.
        checkpoint: CheckpointId,
        /// Why that failed.
        reason: AbortReason,
    },
    /// The job has ended with a savepoint: what it covers is visible, and nothing runs any more.
    /// It is decided once, whoever applies it first.
    #[text = "the job ended in {generation} with {checkpoint}"]
    Stopped {
        /// The generation.
        generation: Generation,
        /// The savepoint.
        checkpoint: CheckpointId,
    },
    /// The owner of a key read its row for a query client: what it had executed before is in.
    #[text = "{task} of {generation} read a row for query {operation}"]
    Queried {
        /// The query: the client and its number of the question.
        operation: OperationId,
        /// The task.
        task: TaskId,
        /// Its generation.
        generation: Generation,
        /// The hash of the key.
        hash: i32,
        /// Fingerprint of the key (see `value`).
        #[hex]
        key: u64,
        /// Fingerprint of its row, empty if it has none.
        #[hex]
        row: u64,
    },
    /// A query client has an answer of which it says that it was current when it was given.
    #[text = "query {operation} was answered by {generation}"]
    QueryAnswered {
        /// The query.
        operation: OperationId,
        /// The client's number of the question that was answered.
        question: u32,
        /// The generation of the owner that gave it.
        generation: Generation,
        /// Fingerprint of the row.
        #[hex]
        row: u64,
    },
    /// A query client gave a query up: nobody could be found who owned the key for certain.
    #[text = "gave up query {operation}: no confirmed owner for the key"]
    QueryRefused {
        /// The query.
        operation: OperationId,
    },
    /// A client asks something of the metadata.
    #[text = "{operation:by} asks register {key} to {call}, operation {operation:number}"]
    Invoked {
        /// The operation.
        operation: OperationId,
        /// The register it is about.
        key: u16,
        /// What is asked.
        call: Call,
    },
    /// A client has its answer: the register's value right after the operation.
    #[text = "{operation:by} got the answer to operation {operation:number}: {value}"]
    Responded {
        /// The operation.
        operation: OperationId,
        /// The value; 0 for a register that was never written.
        #[hex]
        value: u64,
    },
    /// A failure of the job counts, and its restart strategy has decided. It is decided once,
    /// whoever applies it first.
    #[text = "{generation} failed; the job {delay:restarts after *|gives up}"]
    FailureCounted {
        /// The generation.
        generation: Generation,
        /// The time until the job restarts; none if it has given up.
        delay: Option<Span>,
    },
    /// A row of an aggregating sink is visible and durable. A receiver that starts tells of all.
    #[text = "a sum of {task} is {value}, of {records:record}"]
    Aggregated {
        /// The sink task that has the row.
        task: TaskId,
        /// Fingerprint of its key.
        #[hex]
        key: u64,
        /// The sum.
        value: i64,
        /// Number of records in it; none if the row is gone.
        records: u64,
    },
    /// A queue broker tells of a record.
    Queue(Queueing),
    /// A worker tells of the distributed table.
    Table(TableEvent),
    /// A name node tells of a file.
    GrowingFile(GrowingFileEvent),
    /// A task whose keyed state is remote saves a row that has changed: what it had executed before
    /// is in.
    #[text = "{task} of {generation} saved the row of key {key:x}"]
    RowSaved {
        /// The task.
        task: TaskId,
        /// Its generation.
        generation: Generation,
        /// The hash of the key.
        hash: i32,
        /// Fingerprint of the key.
        #[hex]
        key: u64,
        /// Fingerprint of its row, empty if it has none.
        #[hex]
        row: u64,
    },
    /// The topology was activated or deactivated, as the first coordinator reports that applies it.
    #[text = "the topology is {active:active|inactive}"]
    Activated {
        /// The generation that runs.
        generation: Generation,
        /// Whether its sources read.
        active: bool,
    },
    /// The topology was killed: nothing of it runs any more. It is decided once, likewise.
    #[text = "the topology was killed in {generation}"]
    Killed {
        /// The last generation.
        generation: Generation,
    },
    /// A worker tells of a message that it wrote as bytes.
    Wire(wire::WireEvent),
    /// A task has a row of another component, as the owner of the key gave it.
    #[text = "{task} of {generation} read a row of another component, question {question}"]
    StateRead {
        /// The task that reads.
        task: TaskId,
        /// Its generation.
        generation: Generation,
        /// Its worker's number of the question.
        question: u32,
        /// Fingerprint of the row, empty if the key has none.
        #[hex]
        row: u64,
    },
}

impl node::Observation for Observation {
    #[inline]
    fn digest(&self, into: &mut Mixer) {
        Encode::digest(self, into);
    }
    /// What follows from messages: tuples and outputs from those that carried them, heartbeats, and
    /// what tasks do for a checkpoint from its barriers, files and acknowledgements.
    #[inline]
    fn is_implied(&self) -> bool {
        use Observation::{CheckpointAcked, Cut, Executed, GroupCut, Heard, Position};
        let of_checkpoint = matches!(self, Cut { .. } | Position { .. } | GroupCut { .. });
        let of_tuples = matches!(self, Executed { .. } | Observation::Staged { .. });
        of_tuples
            || of_checkpoint
            || matches!(self, Heard { .. } | CheckpointAcked { .. } | Observation::Stepped { .. })
    }
}
