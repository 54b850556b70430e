//! Messages between the processes of a cluster.
//!
//! Small messages are stored inline. Bulk data is immutable, shared through an `Arc`, and
//! fingerprinted once. A message that can outlive a failure carries its generation, and its attempt
//! if it concerns a task.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_derive::Handled;
use stormglass_sim::node::{Lane, NodeId};
use stormglass_sim::payload::Payload;
use stormglass_sim::time::{Instant, Span};

use crate::api::tuple::Batch;
use crate::api::value::Value;
use crate::checkpoint_store::pipeline::{CopyRequest, PutPacket};
use crate::message::query::Query;
use crate::model::assignment::{Assignment, LoadReport};
use crate::model::checkpoint::{Barrier, CheckpointKind, CompletedCheckpoint};
use crate::model::codec::{Decode, Encode};
use crate::model::command::{Answer, Command};
use crate::model::files::{Discard, FileId, Replicas, SnapshotHandle, TransactionId};
use crate::model::ids::{
    Addressee, Attempt, CheckpointId, ComponentId, ControlSender, Generation, TaskId,
};
use crate::model::permit::CommitPermit;
use crate::model::sink_output::SinkOutput;
use crate::model::state_transaction::TxState;
use crate::model::sums::BatchUpdate;
use crate::observation::{AbortReason, RegisterOp};
use crate::raft::{self, ReplicaId, Term};

pub mod acking;
pub mod console;
pub mod fetch;
pub mod files;
mod get;
pub mod lookup;
pub mod query;
pub mod service;
pub mod topics;
pub(crate) mod transport;

use acking::{Acks, CheckpointTuple, Emission, Offsets};
use console::ConsoleMessage;
use fetch::{Fetch, Records};
use files::{FileAnswer, FileRequest};
pub use get::{Get, GetDone};
use lookup::{Lookup, LookupResponse};
use service::{ClientId, Envelope, MessageBody};
use topics::{RetainedTaskState, TaskTransaction, TopicRead};

/// A message between processes, or between the threads of a worker.
#[derive(Clone, Debug, Encode, Handled)]
#[hot]
pub enum Message {
    /// Worker to coordinator: registers after connecting.
    #[to(coordinator)]
    Register {
        incarnation: u32,
        /// Generation whose tasks the worker holds; 0 for none.
        generation: Generation,
        /// Whether the worker's sources may run.
        running: bool,
    },
    /// Coordinator to worker: the current generation, in reply to a registration.
    #[to(worker)]
    CurrentGeneration {
        generation: Generation,
        /// Whether this incarnation of the worker has tasks in the generation.
        assigned: bool,
    },
    /// Worker to all coordinators, as a datagram.
    #[to(monitor)]
    Heartbeat {
        /// Generation whose tasks the worker holds; 0 for none.
        generation: Generation,
        /// Newest generation in which the worker knows that it has no tasks; 0 for none.
        dismissed: Generation,
        /// Send time by the worker's wall clock.
        sent: Instant,
    },
    /// Supervisor to all coordinators, as a datagram: the supervisor is alive and its workers may
    /// be used.
    #[to(monitor)]
    SupervisorHeartbeat {
        /// Send time by the supervisor's wall clock.
        sent: Instant,
    },
    /// Worker to coordinator: load of the worker's tasks since the last report.
    #[to(coordinator)]
    Load(Arc<LoadReport>),
    /// Coordinator to worker, as a datagram: the sender is the leader, and the worker should
    /// connect to it.
    #[to(worker_socket)]
    Leader {
        /// Raft term of the sender. The highest term wins.
        term: Term,
    },
    /// Coordinator to coordinator, as a datagram.
    #[to(monitor)]
    Raft(Arc<raft::RaftMessage>),
    /// Client to coordinator, as a datagram.
    #[to(monitor)]
    ClientRequest(Arc<ClientRequest>),
    /// Coordinator to client, as a datagram: the result of an operation.
    #[to(client)]
    Answer {
        /// Operation number from the client's request.
        number: u32,
        /// Result; `None` if the operation was refused.
        answer: Answer,
    },
    /// Coordinator to client, as a datagram: the sender is not the leader.
    #[to(client, query_client)]
    NotLeader {
        /// Operation number from the client's request.
        number: u32,
        /// Current leader, if the sender knows it.
        leader: Option<NodeId>,
    },
    /// Coordinator to query client, as a datagram: the assignment, from a linearizable read.
    #[to(query_client)]
    Placement {
        /// Operation number from the client's request.
        number: u32,
        /// The current assignment; none before the first.
        assignment: Option<Arc<Assignment>>,
    },
    /// Query client or worker to worker, as a datagram: reads the state of a key.
    #[to(worker_socket)]
    Query(Arc<Query>),
    /// Worker to query client or querying worker, as a datagram: the reply to a query.
    #[to(query_client, worker_socket)]
    QueryReply {
        /// Number of the query at its sender.
        number: u32,
        /// Generation of the replying worker.
        generation: Generation,
        /// Row of the key, empty if it has no state; `None` if the worker does not own the key in
        /// the requested generation.
        row: Option<Arc<[Value]>>,
    },
    /// Coordinator to worker: run these tasks.
    #[to(worker)]
    Deploy(Arc<Deployment>),
    /// Worker to coordinator: the worker's tasks have their state and their channels.
    #[to(coordinator)]
    Deployed { generation: Generation },
    /// Worker to coordinator, once per heartbeat interval: tasks are still reading their state.
    #[to(coordinator)]
    Restoring { generation: Generation },
    /// Coordinator to worker: every task is deployed, sources may run.
    #[to(worker)]
    StartSources { generation: Generation },
    /// Worker to coordinator: a task has failed or a peer was lost in this generation.
    #[to(coordinator)]
    FailureReport {
        generation: Generation,
        /// Process that failed or was lost.
        peer: NodeId,
        /// The task that failed, if one did.
        task: Option<TaskId>,
    },
    /// Coordinator to workers with sources, and within a worker to a source: start a checkpoint.
    #[to(worker, participation, barriers_task)]
    Trigger {
        barrier: Barrier,
        /// Generation that takes the checkpoint.
        generation: Generation,
        to: Addressee,
    },
    /// Worker to coordinator: a task's snapshot for a checkpoint is durable.
    #[to(coordinator, coordination, barriers_coordinator, bolts_coordinator)]
    Acknowledge {
        checkpoint: CheckpointId,
        generation: Generation,
        attempt: Attempt,
        /// Handle of the snapshot.
        part: Arc<SnapshotHandle>,
    },
    /// Worker to coordinator: a task cannot take its snapshot for a checkpoint.
    #[to(coordinator, coordination, barriers_coordinator)]
    Decline {
        checkpoint: CheckpointId,
        generation: Generation,
        task: TaskId,
        attempt: Attempt,
        reason: AbortReason,
    },
    /// Coordinator to workers, and within a worker to a task: the checkpoint is aborted.
    #[to(worker, participation, barriers_task)]
    AbortCheckpoint {
        checkpoint: CheckpointId,
        /// Latest completed checkpoint.
        latest: Option<CheckpointId>,
        /// Generation that triggered the checkpoint.
        generation: Generation,
        to: Addressee,
    },
    /// Coordinator to workers, and within a worker to a sink: a checkpoint is complete.
    #[to(worker, participation, barriers_task)]
    Complete {
        /// Permission to commit the transactions that the checkpoint covers.
        permit: CommitPermit,
        to: Addressee,
    },
    /// Worker to coordinator: a sink has committed all output that the job's final savepoint
    /// covers.
    #[to(coordinator, coordination, barriers_coordinator)]
    SinkFinished {
        /// The savepoint.
        checkpoint: CheckpointId,
        generation: Generation,
        /// The sink task.
        task: TaskId,
    },
    /// Coordinator to a service: refuse all generations before this one.
    #[to(broker, store, receiver)]
    Fence { generation: Generation },
    /// Service to coordinator: older generations are refused from now on.
    #[to(coordinator)]
    FenceRaised { generation: Generation },
    /// Service to worker: the request was refused because its generation is fenced off.
    #[to(worker, store)]
    StaleGeneration {
        /// Newest generation that the service knows.
        generation: Generation,
    },
    /// Task to task.
    #[to(worker)]
    Data(Arc<Data>),
    /// Receiving worker to emitting worker: flow-control credits for more tuples.
    #[to(worker)]
    Credit(Arc<[Credit]>),
    /// Within a worker: a task that had run out of credits may continue.
    #[to(worker)]
    Resume { task: TaskId, generation: Generation },
    /// Within a worker: a task has pending work, either its own or a buffered batch.
    #[to(worker)]
    Wake { task: TaskId, generation: Generation },
    /// To the broker's console: an operator's request or an injected fault.
    #[to(broker)]
    Console(ConsoleMessage),
    /// Source to broker.
    #[to(broker)]
    Fetch(Arc<Fetch>),
    /// Broker to source.
    #[to(worker)]
    Records(Arc<Records>),
    /// Task to store, and store to store down a pipeline: write this packet of a file.
    #[to(store)]
    Put(Arc<PutPacket>),
    /// Back up the pipeline: acknowledges packets that have reached its end.
    #[to(store, worker, worker_files, file_writer)]
    PutAck {
        id: FileId,
        /// Number of the write pipeline.
        pipeline: u32,
        /// Number of packets that have reached the end of the pipeline.
        packets: u32,
    },
    /// Back up the pipeline: the write of a file has ended.
    #[to(store, worker, worker_files, file_writer)]
    PutDone {
        id: FileId,
        /// Number of the write pipeline.
        pipeline: u32,
        /// Whether the file is durable in the whole pipeline. False means that the outcome is
        /// unknown, so nothing may be deleted because of it.
        durable: bool,
        /// Stores that have the file or, if the write did not succeed, stores that failed.
        stores: Replicas,
    },
    /// Task to store: read a file.
    #[to(store)]
    Get(Arc<Get>),
    /// Store to task: a packet of the requested file, or a read error.
    #[to(worker, worker_files)]
    GetDone(Arc<GetDone>),
    /// Worker to coordinator: a store's replica of a file is missing or corrupt.
    #[to(coordinator, files)]
    ReplicaDamaged {
        id: FileId,
        /// Index of the store.
        store: u16,
    },
    /// Worker to coordinator: no store has an intact copy of a file that a restore needs.
    #[to(coordinator, files)]
    Unreadable {
        /// Checkpoint that is being restored.
        checkpoint: CheckpointId,
        /// Generation that is restoring the checkpoint.
        generation: Generation,
        /// Task whose snapshot needs the file.
        task: TaskId,
    },
    /// Store to coordinator: the list of files that the store has.
    #[to(coordinator, files)]
    Inventory {
        /// The list is complete for checkpoints up to this one.
        up_to: CheckpointId,
        files: Arc<[FileId]>,
    },
    /// Coordinator to store: copy a file to another store.
    #[to(store)]
    Copy(Arc<CopyRequest>),
    /// Store to coordinator: the result of a copy.
    #[to(coordinator, files)]
    Copied {
        id: FileId,
        /// Index of the target store.
        to: u16,
        /// Whether the copy is durable at the target.
        durable: bool,
    },
    /// Coordinator to store: delete the files that no checkpoint needs any more.
    #[to(store)]
    Discard(Arc<Discard>),
    /// A checkpoint tuple, from the checkpoint spout to the tasks that read from spouts, or from a
    /// bolt to its subscribers.
    #[to(worker, participation, bolts_task)]
    Step(CheckpointTuple),
    /// Task to coordinator: the task has finished the step of a checkpoint tuple. A keyed bolt
    /// answers a prepare step with `Acknowledge` instead.
    #[to(coordinator, coordination, bolts_coordinator)]
    StepDone {
        /// Emission of the checkpoint tuple.
        emission: Emission,
        generation: Generation,
        task: TaskId,
        /// False if the step failed at this task.
        done: bool,
    },
    /// Tasks to the acker of a source task.
    #[to(worker, participation, bolts_task)]
    Acks(Arc<Acks>),
    /// Source to broker: commits offsets, or requests the committed ones.
    #[to(broker)]
    CommitOffsets(Arc<Offsets>),
    /// Broker to source: offsets that are durable.
    #[to(worker, participation, bolts_task)]
    Offsets(Arc<Offsets>),
    /// Sink to receiver.
    #[to(receiver)]
    Transaction(Arc<ReceiverRequest>),
    /// Receiver to sink: the transaction is durable and can be committed. For a sink without
    /// transactions, all of its writes so far are durable.
    #[to(worker, participation, barriers_task, bolts_task)]
    PreCommitted {
        /// Id of the transaction, or of the writer if the sink has no transactions.
        id: TransactionId,
        /// Checkpoint that ends the transaction.
        checkpoint: CheckpointId,
    },
    /// Receiver to sink: acknowledges records and grants credit for the same number.
    #[to(worker)]
    RecordsAccepted {
        /// The sink task.
        task: TaskId,
        /// Generation that sent the records.
        generation: Generation,
        /// Number of records accepted since the last acknowledgement.
        tuples: u32,
    },
    /// Receiver to sink: everything up to this checkpoint is visible.
    #[to(worker, participation, barriers_task)]
    Committed {
        /// The sink task.
        task: TaskId,
        /// Generation that requested the commit.
        generation: Generation,
        checkpoint: CheckpointId,
    },
    /// Receiver to sink: the commit cannot be done now and should be retried.
    #[to(worker)]
    CommitBusy {
        /// The sink task.
        task: TaskId,
        /// Generation that requested the commit.
        generation: Generation,
    },
    /// Receiver to sink: the requested transaction has timed out.
    #[to(worker)]
    TransactionExpired(Arc<ExpiredTransaction>),
    /// Receiver to sink: the recovery of transactions after a restore is done.
    #[to(worker, participation, barriers_task)]
    Recovered {
        /// The sink task.
        task: TaskId,
        /// Generation that requested the recovery.
        generation: Generation,
    },
    /// Watermark alignment. Worker to coordinator: the event time of a source task. Coordinator to
    /// worker: the minimum over all source tasks.
    #[to(coordinator, worker)]
    SourceTime {
        generation: Generation,
        from: ControlSender,
        /// Event time in milliseconds.
        time: i64,
    },
    /// Between a task and a service, or between services: a request or a reply of a connector.
    #[to(worker, worker_socket)]
    Service(Arc<Envelope>),
    /// Coordinator to worker: the generation has failed, so cancel its tasks.
    #[to(worker)]
    Cancel { generation: Generation },
    /// Receiver to task: contents of the task's input and changelog topics.
    #[to(worker, participation, changelog_task)]
    Topic(Arc<TopicRead>),
    /// Task to object store: completes a multipart upload after all parts were received.
    #[to(store)]
    CompleteUpload {
        id: FileId,
        /// Number of the upload.
        pipeline: u32,
        /// Generation that writes the file.
        generation: Generation,
    },
    /// Object store to task: too many requests, so retry the enclosed one later.
    #[to(worker, worker_files)]
    SlowDown(Arc<Message>),
    /// Writer to name node.
    #[to(broker)]
    File {
        /// Index of the writer.
        writer: u16,
        request: Arc<FileRequest>,
    },
    /// Name node to writer.
    #[to(file_writer)]
    FileDone(FileAnswer),
    /// Task to store, with remote keyed state: reads the row of a key.
    #[to(store)]
    Lookup(Arc<Lookup>),
    /// Store to task: the reply to a lookup.
    #[to(worker, worker_files)]
    LookupReply(Arc<LookupResponse>),
    /// Coordinator to worker: resumes or pauses the sources until the next such message.
    #[to(worker)]
    Activate {
        generation: Generation,
        /// Whether the sources read.
        active: bool,
    },
    /// Coordinator to supervisor, as a datagram: the topology was killed, so stop its workers.
    #[to(supervisor)]
    Killed,
    /// Worker to worker: another message, serialized.
    #[to(wire)]
    Frame {
        /// Thread that handles the message.
        lane: Lane,
        /// See [`frame`](crate::wire::frame).
        bytes: Payload,
    },
    /// Name node to store, as a datagram: the file of this block was deleted.
    #[to(store_socket)]
    DeleteBlock { id: FileId },
    /// Store to name node, as a datagram: the block was deleted.
    #[to(names_socket)]
    BlockDeleted {
        id: FileId,
        /// Index of the store.
        store: u16,
    },
}

impl Message {
    /// Creates a reply to a client, or with [`ClientId::SERVICE`] a message to another service.
    pub fn service(client: ClientId, body: impl MessageBody) -> Message {
        Message::Service(Arc::new(Envelope::new(client, client.lane, body)))
    }
}

/// A client's request to the coordinator. A retry is identical to the original.
#[derive(Debug, Encode)]
pub struct ClientRequest {
    /// Operation number. Increases with each operation of the client, also across restarts.
    pub number: u32,
    pub operation: ClientOperation,
}

/// An operation that a client can request of the coordinator.
#[derive(Clone, PartialEq, Eq, Debug, Encode)]
pub enum ClientOperation {
    /// Reads or updates the register with this key.
    Call(u16, RegisterOp),
    /// A change of the metadata.
    Command(Command),
    /// Takes a savepoint. Answered with its id when it is complete.
    Savepoint(CheckpointKind),
    /// Reads the current assignment.
    Placement,
    /// Transfers leadership to another coordinator.
    Transfer,
    /// Changes the Raft membership of the coordinators.
    Membership {
        voters: Vec<ReplicaId>,
        /// Replicas that receive the log but do not vote.
        learners: Vec<ReplicaId>,
    },
}

/// Assignment to deploy, and the checkpoint that its tasks start from.
#[derive(Debug, Encode)]
pub struct Deployment {
    /// All tasks of the generation, with their workers.
    pub assignment: Arc<Assignment>,
    /// Checkpoint to restore, and the permit to commit the transactions that it covers.
    pub restore: Option<(Arc<CompletedCheckpoint>, CommitPermit)>,
    /// State of the checkpoint spout; the initial state if there is no checkpoint spout.
    pub transaction: TxState,
}

/// A batch of tuples on one channel, optionally followed by a barrier.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
#[hot]
pub struct Data {
    /// The generation of the channel.
    pub generation: Generation,
    /// The emitting task.
    pub from: TaskId,
    /// The receiving task.
    pub to: TaskId,
    pub batch: Batch,
    /// The barrier that follows the tuples.
    pub barrier: Option<Barrier>,
    /// Piggybacked credits for channels in the opposite direction.
    pub credits: Vec<Credit>,
    /// Thread that handles the message: the receiving task's, or the main thread if barriers may
    /// overtake.
    pub lane: Lane,
}

/// Flow-control credit: permission to send more tuples on a channel.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
#[hot]
pub struct Credit {
    /// The generation of the channel.
    pub generation: Generation,
    /// The task that may emit.
    pub from: TaskId,
    /// Task that grants the credit.
    pub to: TaskId,
    /// Number of additional tuples.
    pub tuples: u32,
}

/// A sink task's request to the receiver. `generation` is always that of the requesting task.
#[derive(Debug, Encode)]
pub enum ReceiverRequest {
    /// Adds records to a transaction, and opens it if necessary.
    Write {
        id: TransactionId,
        /// The records, in order.
        batches: Vec<Arc<Data>>,
    },
    /// Ends a transaction at a checkpoint and makes it durable.
    PreCommit {
        id: TransactionId,
        checkpoint: CheckpointId,
        /// The last records, in order.
        batches: Vec<Arc<Data>>,
    },
    /// Makes pre-committed transactions visible.
    Commit {
        /// The sink task.
        task: TaskId,
        generation: Generation,
        /// Transactions to commit. All belong to `task`.
        ids: Vec<TransactionId>,
        permit: CommitPermit,
    },
    /// After a restore: commits the transactions that the checkpoint covers, and aborts all others
    /// that older generations of this task left.
    Recover {
        /// The sink task.
        task: TaskId,
        /// Generation that has restored the task.
        generation: Generation,
        /// Transactions that the restored checkpoint covers.
        ids: Vec<TransactionId>,
        /// Permit to commit them; `None` when starting without a checkpoint.
        permit: Option<CommitPermit>,
    },
    /// Makes records visible immediately.
    Append {
        /// The writer, and the number of the first record.
        first: TransactionId,
        data: Arc<Data>,
    },
    /// Makes records visible immediately, each replacing the row with its key.
    Upsert {
        /// The writer, and the number of the first record.
        first: TransactionId,
        /// Sink that owns the table.
        table: ComponentId,
        /// Fingerprint of each record's key.
        keys: Vec<u64>,
        data: Arc<Data>,
    },
    /// Requests a reply when all of this writer's records so far are durable.
    Flush {
        /// The writer, and how many records it has written.
        writer: TransactionId,
        /// Checkpoint that waits for the flush.
        checkpoint: CheckpointId,
    },
    /// With changelogs: commits a task's next transaction.
    CommitTask { generation: Generation, transaction: Arc<TaskTransaction> },
    /// With changelogs: subscribes a task to its topics.
    Subscribe {
        task: TaskId,
        generation: Generation,
        /// Thread of the task.
        lane: Lane,
        /// State that the task retains from an earlier generation, if any.
        retained: Option<RetainedTaskState>,
        /// Whether this is a standby replica, which only follows the active task's changelog.
        standby: bool,
        /// Whether the task's state is also on its machine's disk.
        local: bool,
    },
    /// With changelogs: acknowledges a chunk of a task's state, so that the next one is sent.
    ChunkReceived { task: TaskId, generation: Generation },
    /// With micro-batches: adds a batch's sums to the rows of an aggregating sink.
    Aggregate {
        /// The writer, and the number of records that it has consumed.
        writer: TransactionId,
        batch: Arc<BatchUpdate>,
        /// Records received since the previous request.
        records: Vec<SinkOutput>,
    },
}

/// A transaction that timed out at the receiver, which discarded its records.
#[derive(Debug, Encode)]
pub struct ExpiredTransaction {
    pub id: TransactionId,
    /// Generation whose request referred to the transaction.
    pub requested_in: Generation,
    /// Checkpoint that ended the transaction; `None` if it was not pre-committed.
    pub checkpoint: Option<CheckpointId>,
    /// Number of discarded records.
    pub records: u32,
    /// Time since the transaction began.
    pub age: Span,
}

impl ReceiverRequest {
    /// Returns the number of records in the request.
    pub fn records(&self) -> u32 {
        match self {
            ReceiverRequest::Write { batches, .. } | ReceiverRequest::PreCommit { batches, .. } => {
                batches.iter().map(|data| data.batch.len() as u32).sum()
            }
            ReceiverRequest::Append { data, .. } | ReceiverRequest::Upsert { data, .. } => {
                data.batch.len() as u32
            }
            ReceiverRequest::CommitTask { transaction, .. } => {
                transaction.records.outputs.len() as u32
            }
            ReceiverRequest::Aggregate { records, .. } => records.len() as u32,
            ReceiverRequest::Commit { .. }
            | ReceiverRequest::Recover { .. }
            | ReceiverRequest::Subscribe { .. }
            | ReceiverRequest::ChunkReceived { .. }
            | ReceiverRequest::Flush { .. } => 0,
        }
    }
    /// Returns the requesting task and its generation.
    pub fn requester(&self) -> (TaskId, Generation) {
        match self {
            ReceiverRequest::Write { id, .. }
            | ReceiverRequest::PreCommit { id, .. }
            | ReceiverRequest::Append { first: id, .. }
            | ReceiverRequest::Upsert { first: id, .. }
            | ReceiverRequest::Aggregate { writer: id, .. }
            | ReceiverRequest::Flush { writer: id, .. } => (id.task, id.generation),
            ReceiverRequest::Commit { task, generation, .. }
            | ReceiverRequest::Subscribe { task, generation, .. }
            | ReceiverRequest::ChunkReceived { task, generation }
            | ReceiverRequest::Recover { task, generation, .. } => (*task, *generation),
            ReceiverRequest::CommitTask { generation, transaction } => {
                (transaction.task, *generation)
            }
        }
    }
}
