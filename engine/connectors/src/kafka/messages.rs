//! Messages between sinks and brokers.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::{CheckpointId, Generation, TaskId};
use stormglass_cluster::connector::sink::{SinkBatch, SinkProgress};
use stormglass_cluster::message::service::MessageBody;
use stormglass_cluster::model::command::LeaderAndIsr;
use stormglass_cluster::model::sink_output::SinkOutput;
use stormglass_cluster::model::sums::BatchUpdate;
use stormglass_sim::time::Span;

/// Id of a sink's transaction, unique across all attempts of a job.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Encode, Decode)]
pub struct TransactionalId {
    /// Sink task that writes the transaction.
    pub task: TaskId,
    /// Generation in which the transaction began.
    pub generation: Generation,
    /// First checkpoint that can cover the transaction.
    pub checkpoint: CheckpointId,
}

impl TransactionalId {
    /// Returns the id of the transaction to which a batch belongs.
    pub fn of(batch: &SinkBatch) -> Self {
        let SinkBatch { generation, checkpoint, .. } = *batch;
        TransactionalId { task: batch.data.to, generation, checkpoint }
    }
}

/// A sink task's request to a broker.
#[derive(Clone, Debug, Encode)]
pub enum SinkRequest {
    /// Writes at least one batch. The broker acknowledges the given number of records; 0 requests
    /// no acknowledgement.
    Produce(Vec<SinkBatch>, u32),
    /// Writes the last records of a transaction, which this checkpoint ends.
    PreCommit(TransactionalId, CheckpointId, Vec<SinkBatch>),
    /// Adds the sums of a micro-batch, which were computed from these records.
    Aggregate(Arc<BatchUpdate>, Vec<SinkOutput>),
    /// Asks for a reply when all earlier records are durable.
    Flush(CheckpointId),
    /// Commits these transactions, because the checkpoint has completed.
    Commit(CheckpointId, Vec<TransactionalId>),
    /// Commits these transactions, and aborts the others of the task's older generations.
    Recover(Vec<TransactionalId>),
}

impl SinkRequest {
    /// Returns the step that is complete once the request has succeeded.
    pub(super) fn progress(&self) -> Option<SinkProgress> {
        match *self {
            SinkRequest::Produce(_, 0) | SinkRequest::Aggregate(..) => None,
            SinkRequest::Produce(_, records) => Some(SinkProgress::Accepted(records)),
            SinkRequest::PreCommit(_, checkpoint, _) | SinkRequest::Flush(checkpoint) => {
                Some(SinkProgress::Flushed(checkpoint))
            }
            SinkRequest::Commit(checkpoint, _) => Some(SinkProgress::Committed(checkpoint)),
            SinkRequest::Recover(_) => Some(SinkProgress::Opened),
        }
    }
}

impl MessageBody for SinkRequest {
    fn size(&self) -> u64 {
        24 + match self {
            SinkRequest::Produce(batches, _) | SinkRequest::PreCommit(.., batches) => {
                batches.iter().map(SinkBatch::size).sum()
            }
            SinkRequest::Aggregate(update, _) => 24 * update.sums.len() as u64,
            SinkRequest::Commit(_, ids) | SinkRequest::Recover(ids) => 14 * ids.len() as u64,
            SinkRequest::Flush(_) => 0,
        }
    }
}

/// A pre-committed transaction that timed out before its commit.
#[derive(Clone, Copy, Debug, Encode)]
pub struct LostTransaction {
    /// Id of the transaction.
    pub id: TransactionalId,
    /// Checkpoint that ended the transaction.
    pub checkpoint: CheckpointId,
    /// Number of records that were lost with it.
    pub records: u32,
    /// Time since the transaction began.
    pub age: Span,
}

/// A broker's reply to a [`SinkRequest`].
#[derive(Debug, Encode)]
pub struct SinkReply {
    /// `None` if records were refused, because their transaction has timed out.
    pub progress: Option<SinkProgress>,
    /// Transactions that could not be committed because they had timed out.
    pub lost: Vec<LostTransaction>,
}

impl MessageBody for SinkReply {}

/// The outcome of applying one entry of a request log, in which brokers replicate requests.
#[derive(Clone, Debug, Default, Encode)]
pub(super) struct EntryResult {
    /// Whether records were refused: their transaction has ended, or earlier ones are missing.
    pub(super) is_refused: bool,
    pub(super) lost: Vec<LostTransaction>,
}

/// The answer to a producer's numbered request.
#[derive(Clone, Debug, Encode)]
pub(super) struct LogReply {
    pub(super) log: u16,
    pub(super) sequence: u32,
    pub(super) result: EntryResult,
}

impl MessageBody for LogReply {}

#[derive(Debug, Encode)]
pub(super) struct MetadataRequest;

impl MessageBody for MetadataRequest {}

/// The leaders of the request logs, as far as a broker knows them.
#[derive(Debug, Encode)]
pub(super) struct MetadataReply(pub(super) Vec<(u16, LeaderAndIsr)>);

impl MessageBody for MetadataReply {}
