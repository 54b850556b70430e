//! Sinks without transactions, whose writes are visible as soon as the receiver has them.
//!
//! A plain sink appends its records, so a restore causes duplicates. An idempotent sink upserts by
//! key, so a replay overwrites existing rows and the final result is as if each record had been
//! written once. An aggregating sink writes when a checkpoint ends its batch (see
//! [`sums`](super::sums)). Before acknowledging a checkpoint, all of them wait for the receiver to
//! confirm the earlier writes, as Flink's sinks flush in `snapshotState`. No write covered by a
//! completed checkpoint can therefore be lost.

use alloc::boxed::Box;
use alloc::sync::Arc;

use super::connector::keys;
use super::two_phase::send;
use crate::api::topology::Delivery;
use crate::message::{Data, ReceiverRequest};
use crate::micro_batches::aggregating_sink::Sums;
use crate::model::checkpoint::Barrier;
use crate::model::files::TransactionId;
use crate::model::ids::{CheckpointId, TaskId};
use crate::task::bugs;
use crate::task::links::Env;

/// The writes of one sink task in one attempt.
#[derive(Clone, Debug)]
pub(crate) struct DirectWriter {
    task: TaskId,
    is_keyed: bool,
    /// Sums of the current batch, if the sink aggregates.
    sums: Option<Box<Sums>>,
    /// Number of records written by this attempt.
    sequence: u32,
    /// Whether anything was written since the last flush request.
    has_unflushed: bool,
    /// Checkpoint of the newest flush request.
    flush_requested: CheckpointId,
    /// Checkpoint up to which the receiver has confirmed all writes.
    confirmed: CheckpointId,
}

impl DirectWriter {
    pub(crate) fn new(task: TaskId, delivery: Delivery) -> Self {
        let (asked, confirmed) = (CheckpointId(0), CheckpointId(0));
        let sums = (delivery == Delivery::Aggregating).then(Box::default);
        let keyed = delivery.is_keyed();
        DirectWriter {
            task,
            is_keyed: keyed,
            sums,
            sequence: 0,
            has_unflushed: false,
            flush_requested: asked,
            confirmed,
        }
    }

    fn current_id(&self, env: &Env) -> TransactionId {
        let (task, generation, attempt) = (self.task, env.generation, env.attempt);
        TransactionId { task, generation, attempt, number: self.sequence }
    }

    /// Writes a batch. Returns the number of records sent.
    pub(crate) fn execute(&mut self, data: &Arc<Data>, env: &mut Env) -> u32 {
        let (first, data) = (self.current_id(env), data.clone());
        self.sequence += data.batch.len() as u32;
        self.has_unflushed = true;
        let sent = data.batch.len() as u32;
        if !self.is_keyed {
            send(ReceiverRequest::Append { first, data }, env);
            return sent;
        }
        let topology = &env.cluster.topology;
        let component = topology.component_of(self.task);
        let (table, keys) = (component.id, keys(topology, component, &data));
        if let Some(sums) = &mut self.sums {
            sums.add(&keys, &data);
            return 0;
        }
        send(ReceiverRequest::Upsert { first, table, keys, data }, env);
        sent
    }

    /// Writes the sums at a barrier. An empty batch is written too, because an earlier attempt may
    /// have written something.
    pub(crate) fn end_batch(&mut self, barrier: &Barrier, env: &mut Env) {
        let writer = self.current_id(env);
        if let Some(sums) = &mut self.sums {
            self.has_unflushed = true;
            let transaction = sums.end_batch(barrier, writer, env);
            send(transaction, env);
        }
    }

    /// Asks the receiver to confirm all writes. Returns the checkpoint whose confirmation is
    /// outstanding, if any.
    pub(crate) fn flush(
        &mut self,
        checkpoint: CheckpointId,
        env: &mut Env,
    ) -> Option<CheckpointId> {
        if self.has_unflushed {
            assert!(checkpoint > self.flush_requested, "flush requests have rising numbers");
            (self.has_unflushed, self.flush_requested) = (false, checkpoint);
            let writer = self.current_id(env);
            send(ReceiverRequest::Flush { writer, checkpoint }, env);
        }
        let is_outstanding =
            self.flush_requested > self.confirmed && !env.cx.bug(bugs::FLUSH_NOT_AWAITED);
        is_outstanding.then_some(self.flush_requested)
    }

    /// Handles the receiver's confirmation of all writes up to a checkpoint.
    pub(crate) fn on_flushed(&mut self, checkpoint: CheckpointId) {
        self.confirmed = self.confirmed.max(checkpoint);
    }
}
