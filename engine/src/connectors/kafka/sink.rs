//! The sink for topics, after Flink's `KafkaSink`.
//!
//! A transactional sink writes one transaction per checkpoint and task, each with a transactional
//! id of its own. A refused record fails the job. A refused commit does not: the records are lost.

use alloc::vec::Vec;

use stormglass_sim::time::Span;

use crate::connector::client::ClientEvent;
use crate::connector::sink::{
    Committable, SinkBatch, SinkCommitter, SinkContext, SinkProgress, SinkWriter,
};
use crate::message::service::MessageBody;
use crate::model::codec::{Decode, Encode};
use crate::model::ids::{CheckpointId, Generation, TaskId};
use crate::observation::Observation;

/// The sink task, its generation, and the first checkpoint that can cover the transaction.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Encode, Decode)]
pub(super) struct TransactionalId {
    pub(super) task: TaskId,
    pub(super) generation: Generation,
    pub(super) checkpoint: CheckpointId,
}

impl TransactionalId {
    pub(super) fn of(batch: &SinkBatch) -> Self {
        let SinkBatch { generation, checkpoint, .. } = *batch;
        TransactionalId { task: batch.data.to, generation, checkpoint }
    }
}

#[derive(Clone, Debug, Encode, Decode)]
pub(super) enum SinkRequest {
    Produce(SinkBatch),
    /// Asks for a reply when all earlier records are durable, and ends the writes to a transaction.
    Flush(CheckpointId, Option<TransactionalId>),
    Commit(CheckpointId, Vec<TransactionalId>),
    /// Commits these transactions, and aborts the others of the task's older generations.
    Recover(TaskId, Generation, Vec<TransactionalId>),
    /// From the broker to itself: its time in milliseconds.
    Clock(i64),
}

impl MessageBody for SinkRequest {
    fn size(&self) -> u64 {
        24 + match self {
            SinkRequest::Produce(batch) => batch.size(),
            SinkRequest::Commit(_, ids) | SinkRequest::Recover(.., ids) => 10 * ids.len() as u64,
            SinkRequest::Flush(..) | SinkRequest::Clock(_) => 0,
        }
    }
}

#[derive(Debug, Encode)]
pub(super) struct SinkReply {
    /// `None` if the request was refused.
    pub(super) progress: Option<SinkProgress>,
    /// Transactions that timed out before their commit, each with its number of records and age.
    pub(super) lost: Vec<(TransactionalId, u32, Span)>,
}

impl MessageBody for SinkReply {}

#[derive(Clone, Debug, Default)]
pub(super) struct TopicWriter {
    /// Transaction of the records since the last flush, if there are any.
    unflushed: Option<TransactionalId>,
}

impl SinkWriter for TopicWriter {
    fn write(&mut self, batch: &SinkBatch, cx: &mut SinkContext) {
        if !batch.is_empty() {
            self.unflushed = Some(TransactionalId::of(batch));
            cx.await_acceptance(batch.len() as u32);
            cx.send(SinkRequest::Produce(batch.clone()));
        }
    }

    fn flush(&mut self, checkpoint: CheckpointId, cx: &mut SinkContext) -> bool {
        self.unflushed.take().inspect(|_| cx.send(SinkRequest::Flush(checkpoint, None))).is_some()
    }

    fn on_event(&mut self, event: ClientEvent<'_>, cx: &mut SinkContext) {
        let ClientEvent::Reply { message, .. } = event else { return cx.fail() };
        let reply: &SinkReply = message.body().expect("the broker sends nothing else");
        for &(TransactionalId { task, generation, checkpoint }, records, age) in &reply.lost {
            let lost = Observation::TransactionLost { task, generation, checkpoint, records, age };
            cx.host().observe(lost);
        }
        match reply.progress {
            Some(progress) => cx.report(progress),
            None => cx.fail(),
        }
    }

    fn committer(&mut self) -> Option<&mut dyn SinkCommitter> {
        Some(self)
    }
}

impl SinkCommitter for TopicWriter {
    fn prepare_commit(&mut self, at: CheckpointId, cx: &mut SinkContext) -> Vec<Committable> {
        let Some(id) = self.unflushed.take() else { return Vec::new() };
        cx.send(SinkRequest::Flush(at, Some(id)));
        Vec::from([Committable::new(at, &id)])
    }

    fn commit(&mut self, checkpoint: CheckpointId, due: &[Committable], cx: &mut SinkContext) {
        cx.send(SinkRequest::Commit(checkpoint, due.iter().map(Committable::value).collect()));
    }

    fn recover(&mut self, restored: &[Committable], cx: &mut SinkContext) {
        let (me, ids) = (cx.id(), restored.iter().map(Committable::value).collect());
        cx.send(SinkRequest::Recover(me.task, me.generation, ids));
    }
}
