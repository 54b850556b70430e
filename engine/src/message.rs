//! What the processes of a cluster say to each other.
//!
//! Small messages are plain; bulk is behind an `Arc`, immutable, with its fingerprint computed
//! once. Whatever crosses a failure carries its generation, and its attempt where a task is meant.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_derive::Handled;
use stormglass_sim::node::{Lane, NodeId};
use stormglass_sim::payload::Payload;
use stormglass_sim::time::{Instant, Span};

use crate::api::tuple::Batch;
use crate::api::value::Value;
use crate::checkpoint_store::pipeline::{Copy, Put};
use crate::clients::query::Query;
use crate::connectors::receiver::log::Output;
use crate::model::assignment::{Assignment, Load};
use crate::model::checkpoint::{Barrier, CheckpointKind, Completed};
use crate::model::codec::{Decode, Encode};
use crate::model::command::{Answer, Command};
use crate::model::files::{Discard, FileId, Part, Replicas, TransactionId};
use crate::model::ids::{Attempt, CheckpointId, ComponentId, Generation, TaskId};
use crate::model::permit::CommitPermit;
use crate::model::state_transaction::TxState;
use crate::model::sums::BatchUpdate;
use crate::observation::{AbortReason, Call};
use crate::raft::{self, ReplicaId, Term};

pub mod acking;
pub mod console;
pub mod fetch;
pub mod files;
mod get;
pub mod lookup;
pub mod queue;
pub mod table;
pub mod topics;
pub(crate) mod transport;

use acking::{Acks, CheckpointTuple, Emission, Offsets};
use console::Console;
use fetch::{Fetch, Records, Replicated};
use files::{FileAnswer, FileBlocks, FileRequest};
pub use get::{Get, GetDone};
use lookup::{Looked, Lookup};
use queue::Settlement;
use table::{LookUpAnswer, TableCall, TableReply};
use topics::{Held, TaskTransaction, TopicRead};

/// One message.
#[derive(Clone, Debug, Encode, Handled)]
#[hot]
pub enum Message {
    /// Worker to coordinator: I am up.
    #[to(coordinator)]
    Register {
        /// Which life of the worker.
        incarnation: u32,
        /// The generation whose tasks it holds; 0 for none.
        generation: Generation,
        /// Whether its sources may run.
        running: bool,
    },
    /// Coordinator to worker: the generation that is current.
    #[to(worker)]
    Standing {
        /// It.
        generation: Generation,
        /// Whether this very incarnation of the worker has tasks in it.
        assigned: bool,
    },
    /// Worker to all coordinators, as a datagram: I live.
    #[to(monitor)]
    Heartbeat {
        /// The generation whose tasks it holds; 0 for none.
        generation: Generation,
        /// The newest generation that it was told it has no tasks in; 0 for none.
        dismissed: Generation,
        /// Its wall clock.
        sent: Instant,
    },
    /// Supervisor to all coordinators, as a datagram: I live, and my workers may be used.
    #[to(monitor)]
    Supervising {
        /// Its wall clock.
        sent: Instant,
    },
    /// Worker to coordinator: what my tasks did since the last report.
    #[to(coordinator)]
    Load(Arc<Load>),
    /// Coordinator to worker, as a datagram: I lead, connect to me.
    #[to(worker_socket)]
    Leader {
        /// Its term: a later one counts.
        term: Term,
    },
    /// Coordinator to coordinator, as a datagram.
    #[to(monitor)]
    Raft(Arc<raft::RaftMessage>),
    /// Client to coordinator, as a datagram.
    #[to(monitor)]
    Ask(Arc<Ask>),
    /// Coordinator to client, as a datagram: it is done, or refused if there is no answer.
    #[to(client)]
    Answer {
        /// The client's number of the operation.
        number: u32,
        /// The answer.
        answer: Answer,
    },
    /// Coordinator to client, as a datagram: I do not lead.
    #[to(client, query_client)]
    Elsewhere {
        /// The client's number of the operation.
        number: u32,
        /// Who does, as far as I know.
        leader: Option<NodeId>,
    },
    /// Coordinator to query client, as a datagram: who owns what, as a linearizable read has it.
    #[to(query_client)]
    Placement {
        /// The client's number of the question.
        number: u32,
        /// The current assignment; none before the first.
        assignment: Option<Arc<Assignment>>,
    },
    /// Query client or worker to worker, as a datagram: what do you know of this key?
    #[to(worker_socket)]
    Query(Arc<Query>),
    /// Worker to query client, or to a worker whose task asks, as a datagram.
    #[to(query_client, worker_socket)]
    Queried {
        /// The client's number of the question.
        number: u32,
        /// The generation of the worker.
        generation: Generation,
        /// The key's row, empty if it has none; none if the worker does not own the key in the
        /// generation that was asked for.
        row: Option<Arc<[Value]>>,
    },
    /// Coordinator to worker: run these tasks.
    #[to(worker)]
    Deploy(Arc<Deployment>),
    /// Worker to coordinator: my tasks have their state and their channels.
    #[to(coordinator)]
    Deployed {
        /// The generation.
        generation: Generation,
    },
    /// Worker to coordinator, as often as a heartbeat: my tasks are reading their state.
    #[to(coordinator)]
    Restoring {
        /// The generation.
        generation: Generation,
    },
    /// Coordinator to worker: every task is deployed, sources may run.
    #[to(worker)]
    Go {
        /// The generation.
        generation: Generation,
    },
    /// Worker to coordinator: something that I need in this generation is gone.
    #[to(coordinator)]
    Broken {
        /// The generation.
        generation: Generation,
        /// The process concerned.
        peer: NodeId,
        /// The task that failed, if one did.
        task: Option<TaskId>,
    },
    /// Coordinator to workers with sources, and within a worker to a source: start a checkpoint.
    #[to(worker, participation, barriers_task)]
    Trigger {
        /// The checkpoint.
        barrier: Barrier,
        /// The generation that takes it.
        generation: Generation,
        /// Within a worker: which source.
        task: TaskId,
    },
    /// Worker to coordinator: a task's part of a checkpoint is durable.
    #[to(coordinator, coordination, barriers_coordinator, bolts_coordinator)]
    Acknowledge {
        /// The checkpoint.
        checkpoint: CheckpointId,
        /// The generation of the task.
        generation: Generation,
        /// Its execution attempt.
        attempt: Attempt,
        /// Where the part is.
        part: Arc<Part>,
    },
    /// Worker to coordinator: a task cannot take part in a checkpoint.
    #[to(coordinator, coordination, barriers_coordinator)]
    Decline {
        /// The checkpoint.
        checkpoint: CheckpointId,
        /// The generation of the task.
        generation: Generation,
        /// The task.
        task: TaskId,
        /// Its execution attempt.
        attempt: Attempt,
        /// Why.
        reason: AbortReason,
    },
    /// Coordinator to workers, and within a worker to a task: forget this checkpoint.
    #[to(worker, participation, barriers_task)]
    AbortCheckpoint {
        /// The checkpoint.
        checkpoint: CheckpointId,
        /// The latest complete one.
        latest: Option<CheckpointId>,
        /// The generation that took it.
        generation: Generation,
        /// Within a worker: which task.
        task: TaskId,
    },
    /// Coordinator to workers, and within a worker to a sink: a checkpoint is complete.
    #[to(worker, participation, barriers_task)]
    Complete {
        /// The right to commit what it covers.
        permit: CommitPermit,
        /// Within a worker: which task.
        task: TaskId,
    },
    /// Worker to coordinator: what a sink had to commit of the savepoint that the job ends with is
    /// visible.
    #[to(coordinator, coordination, barriers_coordinator)]
    Finished {
        /// The savepoint.
        checkpoint: CheckpointId,
        /// The generation of the sink task.
        generation: Generation,
        /// The sink task.
        task: TaskId,
    },
    /// Coordinator to a resource: refuse everything older.
    #[to(broker, store, receiver)]
    Fence {
        /// The new generation.
        generation: Generation,
    },
    /// Resource to coordinator: I do.
    #[to(coordinator)]
    FenceRaised {
        /// The new generation.
        generation: Generation,
    },
    /// Resource to worker: you are of an older generation.
    #[to(worker, store)]
    Stale {
        /// The resource's generation.
        generation: Generation,
    },
    /// Task to task.
    #[to(worker)]
    Data(Arc<Data>),
    /// Receiving to emitting worker: room for more tuples.
    #[to(worker)]
    Credit(Arc<[Credit]>),
    /// Within a worker: a task that had run out of credits may go on.
    #[to(worker)]
    Resume {
        /// The task.
        task: TaskId,
        /// Its generation.
        generation: Generation,
    },
    /// Within a worker: a task has something to do, by itself or with a kept batch.
    #[to(worker)]
    Wake {
        /// The task.
        task: TaskId,
        /// Its generation.
        generation: Generation,
    },
    /// At the broker's console: something is asked of it, or befalls it.
    #[to(broker)]
    Console(Console),
    /// Source to broker.
    #[to(broker)]
    Fetch(Arc<Fetch>),
    /// Broker to source.
    #[to(worker)]
    Records(Arc<Records>),
    /// Task to store, and from store to store down a pipeline: keep this packet of a file.
    #[to(store)]
    Put(Arc<Put>),
    /// Back up the pipeline: so many packets have come to its end.
    #[to(store, worker, worker_files, file_writer)]
    PutTaken {
        /// Of which file.
        id: FileId,
        /// Through which pipeline.
        pipeline: u32,
        /// How many.
        packets: u32,
    },
    /// Back up the pipeline: the file is durable in all of it, or not for certain.
    #[to(store, worker, worker_files, file_writer)]
    PutDone {
        /// Which.
        id: FileId,
        /// Through which pipeline.
        pipeline: u32,
        /// Whether the write succeeded. False means unknown: nothing may be deleted for it.
        durable: bool,
        /// Who has it; of a write that did not succeed, who failed.
        stores: Replicas,
    },
    /// Task to store: give me this file.
    #[to(store)]
    Get(Arc<Get>),
    /// Store to task: here it is; none if it cannot be read.
    #[to(worker, worker_files)]
    GetDone(Arc<GetDone>),
    /// Worker to coordinator: a store has no sound copy of a file, though it should.
    #[to(coordinator, files)]
    Flawed {
        /// The file.
        id: FileId,
        /// The store, by its place.
        store: u16,
    },
    /// Worker to coordinator: no store has a sound copy of a file that I need.
    #[to(coordinator, files)]
    Unreadable {
        /// The checkpoint that needs it.
        checkpoint: CheckpointId,
        /// The generation that restores it.
        generation: Generation,
        /// The task whose part it is.
        task: TaskId,
    },
    /// Store to coordinator: these files I have.
    #[to(coordinator, files)]
    Inventory {
        /// It is complete for files of checkpoints up to this one.
        up_to: CheckpointId,
        /// They.
        files: Arc<[FileId]>,
    },
    /// Coordinator to store: give another store a copy.
    #[to(store)]
    Copy(Arc<Copy>),
    /// Store to coordinator: what became of the copy.
    #[to(coordinator, files)]
    Copied {
        /// The file.
        id: FileId,
        /// Who should have it, by its place.
        to: u16,
        /// Whether it has.
        durable: bool,
    },
    /// Coordinator to store: of these checkpoints, no other files are needed any more.
    #[to(store)]
    Discard(Arc<Discard>),
    /// The checkpoint spout to the tasks that read from spouts, and from a bolt to all that read
    /// from it: a checkpoint tuple.
    #[to(worker, participation, bolts_task)]
    Step(CheckpointTuple),
    /// Task to coordinator: the step of a checkpoint tuple is done; what a keyed bolt prepares is
    /// acknowledged instead.
    #[to(coordinator, coordination, bolts_coordinator)]
    Stepped {
        /// The step.
        emission: Emission,
        /// The generation of the task.
        generation: Generation,
        /// The task.
        task: TaskId,
        /// False if the step failed here.
        done: bool,
    },
    /// Tasks to the acker of a source task.
    #[to(worker, participation, bolts_task)]
    Acks(Arc<Acks>),
    /// Source to broker: these positions are to be kept; none, to ask for what is kept.
    #[to(broker)]
    CommitOffsets(Arc<Offsets>),
    /// Broker to source: the positions that are durable.
    #[to(worker, participation, bolts_task)]
    Offsets(Arc<Offsets>),
    /// Sink to receiver.
    #[to(receiver)]
    Transaction(Arc<Transaction>),
    /// Receiver to sink: the transaction is durable and will be committed when asked; or everything
    /// is durable that a sink without transactions wrote.
    #[to(worker, participation, barriers_task, bolts_task)]
    PreCommitted {
        /// Which transaction, or which writer.
        id: TransactionId,
        /// The checkpoint that ends it.
        checkpoint: CheckpointId,
    },
    /// Receiver to sink: I have taken so many more of your records, and have room for as many.
    #[to(worker)]
    Taken {
        /// The sink task.
        task: TaskId,
        /// The generation that sent them.
        generation: Generation,
        /// How many.
        tuples: u32,
    },
    /// Receiver to sink: everything up to this checkpoint is visible.
    #[to(worker, participation, barriers_task)]
    Committed {
        /// The sink task.
        task: TaskId,
        /// The generation that asked.
        generation: Generation,
        /// The checkpoint.
        checkpoint: CheckpointId,
    },
    /// Receiver to sink: I cannot commit at this moment, ask again.
    #[to(worker)]
    Busy {
        /// The sink task.
        task: TaskId,
        /// The generation that asked.
        generation: Generation,
    },
    /// Receiver to sink: a transaction that you ask for has timed out.
    #[to(worker)]
    Gone(Arc<Gone>),
    /// Receiver to sink: what a restore asked for is done.
    #[to(worker, participation, barriers_task)]
    Recovered {
        /// The sink task.
        task: TaskId,
        /// The generation that asked.
        generation: Generation,
    },
    /// Worker to coordinator: a source has come to this event time. And back: the slowest of them
    /// has.
    #[to(coordinator, worker)]
    SourceTime {
        /// The generation.
        generation: Generation,
        /// The source task; none on the way back.
        task: TaskId,
        /// The time.
        time: i64,
    },
    /// Broker to broker, as a datagram: what I lead, or what I have of it.
    #[to(broker)]
    Replicated(Arc<Replicated>),
    /// Coordinator to worker: the generation has failed, give up its tasks.
    #[to(worker)]
    Cancel {
        /// The generation.
        generation: Generation,
    },
    /// Receiver to task: what is in its topics.
    #[to(worker, participation, changelog_task)]
    Topic(Arc<TopicRead>),
    /// Source to queue broker: these records are done, or have failed.
    #[to(broker)]
    Settle(Arc<Settlement>),
    /// Worker to a node of the table, and from one node to another, as a datagram.
    #[to(table)]
    TableCall(Arc<TableCall>),
    /// The answer, as a datagram.
    #[to(table, worker_socket)]
    TableReply(Arc<TableReply>),
    /// Within a worker: a bolt has looked a row up.
    #[to(worker)]
    LookUpAnswer(Arc<LookUpAnswer>),
    /// Task to object store: all parts of an object have come.
    #[to(store)]
    CompleteUpload {
        /// Of which file.
        id: FileId,
        /// In which upload.
        pipeline: u32,
        /// The generation that writes it.
        generation: Generation,
    },
    /// Object store to task: too many requests, send this one again later.
    #[to(worker, worker_files)]
    SlowDown(Arc<Message>),
    /// Writer to name node.
    #[to(broker)]
    File {
        /// The writer's place among the writers.
        writer: u16,
        /// What it asks.
        request: Arc<FileRequest>,
    },
    /// Name node to writer.
    #[to(file_writer)]
    FileDone(FileAnswer),
    /// Name node to source: there the records are.
    #[to(worker)]
    Located(Arc<FileBlocks>),
    /// Task to store, where keyed state is remote: what is the row of this key?
    #[to(store)]
    Lookup(Arc<Lookup>),
    /// Store to task.
    #[to(worker, worker_files)]
    Looked(Arc<Looked>),
    /// Coordinator to worker: sources read, or read nothing, until told otherwise.
    #[to(worker)]
    Activate {
        /// The generation.
        generation: Generation,
        /// Whether they read.
        active: bool,
    },
    /// Coordinator to supervisor, as a datagram: the topology was killed, end its workers.
    #[to(supervisor)]
    Killed,
    /// Worker to worker: one of the other messages, as bytes.
    #[to(wire)]
    Frame {
        /// The thread that takes it.
        lane: Lane,
        /// See [`frame`](crate::wire::frame).
        bytes: Payload,
    },
    /// Name node to store, as a datagram: the file of this block was deleted.
    #[to(store_socket)]
    Free {
        /// The block.
        id: FileId,
    },
    /// Store to name node, as a datagram: I do not have this block any more.
    #[to(names_socket)]
    Freed {
        /// The block.
        id: FileId,
        /// The store, by its place.
        store: u16,
    },
}

/// What a client asks. A retry is equal to what it retries.
#[derive(Debug, Encode)]
pub struct Ask {
    /// Its number of the operation: later ones have higher numbers, in later lives as well.
    pub number: u32,
    /// What it asks.
    pub what: Asked,
}

/// What can be asked.
#[derive(Clone, PartialEq, Eq, Debug, Encode)]
pub enum Asked {
    /// Something of a register.
    Call(u16, Call),
    /// A change of the metadata.
    Command(Command),
    /// A savepoint. It is done when it is complete, and answered with its id.
    Savepoint(CheckpointKind),
    /// Who owns which task now.
    Placement,
    /// To hand leadership to another coordinator.
    Transfer,
    /// To change who takes part in the replication of the metadata.
    Membership {
        /// Who votes.
        voters: Vec<ReplicaId>,
        /// Who listens.
        learners: Vec<ReplicaId>,
    },
}

/// Which tasks a worker runs, and from which checkpoint they start.
#[derive(Debug, Encode)]
pub struct Deployment {
    /// All tasks of the generation, with their workers.
    pub assignment: Arc<Assignment>,
    /// The checkpoint to restore, and the permit to commit what it covers.
    pub restore: Option<(Arc<Completed>, CommitPermit)>,
    /// What the checkpoint spout stands at; its initial state where there is none.
    pub transaction: TxState,
}

/// Tuples of one channel, in order, perhaps closed by a barrier.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
#[hot]
pub struct Data {
    /// The generation of the channel.
    pub generation: Generation,
    /// The emitting task.
    pub from: TaskId,
    /// The receiving task.
    pub to: TaskId,
    /// The tuples.
    pub batch: Batch,
    /// The barrier that follows the tuples.
    pub barrier: Option<Barrier>,
    /// Credits that ride along, for channels in the other direction.
    pub credits: Vec<Credit>,
    /// The thread that takes it: the receiving task's; the main thread where barriers overtake.
    pub lane: Lane,
}

/// Room for tuples on a channel.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
#[hot]
pub struct Credit {
    /// The generation of the channel.
    pub generation: Generation,
    /// The task that may emit.
    pub from: TaskId,
    /// The task that has room.
    pub to: TaskId,
    /// For how many more tuples.
    pub tuples: u32,
}

/// What a sink task asks of the receiver. `generation` is that of the sink task that asks.
#[derive(Debug, Encode)]
pub enum Transaction {
    /// Add records to an open transaction, opening it if need be.
    Write {
        /// Which.
        id: TransactionId,
        /// The records, in order.
        batches: Vec<Arc<Data>>,
    },
    /// End a transaction with a checkpoint, and make it durable.
    PreCommit {
        /// Which.
        id: TransactionId,
        /// The checkpoint.
        checkpoint: CheckpointId,
        /// The last records, in order.
        batches: Vec<Arc<Data>>,
    },
    /// Make pre-committed transactions visible.
    Commit {
        /// The sink task.
        task: TaskId,
        /// Its generation.
        generation: Generation,
        /// Which, all of this task.
        ids: Vec<TransactionId>,
        /// The right to do so.
        permit: CommitPermit,
    },
    /// After a restore: commit what the checkpoint covers, throw away everything else that older
    /// generations of this task left.
    Recover {
        /// The sink task.
        task: TaskId,
        /// Its new generation.
        generation: Generation,
        /// What the restored checkpoint covers.
        ids: Vec<TransactionId>,
        /// The right to commit it; none when starting from nothing.
        permit: Option<CommitPermit>,
    },
    /// Make records visible at once.
    Append {
        /// The writer, and the number of the first record.
        first: TransactionId,
        /// The records.
        data: Arc<Data>,
    },
    /// Make records visible at once, each in the place of what was under its key.
    Upsert {
        /// The writer, and the number of the first record.
        first: TransactionId,
        /// The sink whose table it is.
        table: ComponentId,
        /// The key of each record, as a fingerprint.
        keys: Vec<u64>,
        /// The records.
        data: Arc<Data>,
    },
    /// Say when all is durable that this writer has written so far.
    Flush {
        /// The writer, and how many records it has written.
        writer: TransactionId,
        /// The checkpoint that waits for it.
        checkpoint: CheckpointId,
    },
    /// With changelogs: a task's next transaction.
    Task {
        /// The generation that sends it.
        generation: Generation,
        /// The transaction.
        transaction: Arc<TaskTransaction>,
    },
    /// With changelogs: a task reads its topics from now on.
    Subscribe {
        /// The task.
        task: TaskId,
        /// Its generation.
        generation: Generation,
        /// Its thread.
        lane: Lane,
        /// What it has, if it continues.
        held: Option<Held>,
        /// Whether it only follows what another worker makes of the task.
        standby: bool,
        /// Whether its machine's disk has its state, too.
        local: bool,
    },
    /// With changelogs: a piece of a task's state has come.
    More {
        /// The task.
        task: TaskId,
        /// Its generation.
        generation: Generation,
    },
    /// With micro-batches: add what a batch has to the rows of an aggregating sink.
    Aggregate {
        /// The writer, and how many records it has taken.
        writer: TransactionId,
        /// What is to be added.
        batch: Arc<BatchUpdate>,
        /// The records that have come since the last time.
        records: Vec<Output>,
    },
}

/// A transaction that timed out at the receiver, which threw its records away.
#[derive(Debug, Encode)]
pub struct Gone {
    /// Which.
    pub id: TransactionId,
    /// The generation that asks for it.
    pub asked_in: Generation,
    /// The checkpoint that ended it; none if it was not pre-committed.
    pub checkpoint: Option<CheckpointId>,
    /// Number of its records.
    pub records: u32,
    /// How long ago it began.
    pub age: Span,
}

impl Transaction {
    /// How many records it brings.
    pub fn records(&self) -> u32 {
        match self {
            Transaction::Write { batches, .. } | Transaction::PreCommit { batches, .. } => {
                batches.iter().map(|data| data.batch.len() as u32).sum()
            }
            Transaction::Append { data, .. } | Transaction::Upsert { data, .. } => {
                data.batch.len() as u32
            }
            Transaction::Task { transaction, .. } => transaction.records.outputs.len() as u32,
            Transaction::Aggregate { records, .. } => records.len() as u32,
            Transaction::Commit { .. }
            | Transaction::Recover { .. }
            | Transaction::Subscribe { .. }
            | Transaction::More { .. }
            | Transaction::Flush { .. } => 0,
        }
    }
    /// The sink task that asks, and its generation.
    pub fn asked_by(&self) -> (TaskId, Generation) {
        match self {
            Transaction::Write { id, .. }
            | Transaction::PreCommit { id, .. }
            | Transaction::Append { first: id, .. }
            | Transaction::Upsert { first: id, .. }
            | Transaction::Aggregate { writer: id, .. }
            | Transaction::Flush { writer: id, .. } => (id.task, id.generation),
            Transaction::Commit { task, generation, .. }
            | Transaction::Subscribe { task, generation, .. }
            | Transaction::More { task, generation }
            | Transaction::Recover { task, generation, .. } => (*task, *generation),
            Transaction::Task { generation, transaction } => (transaction.task, *generation),
        }
    }
}
