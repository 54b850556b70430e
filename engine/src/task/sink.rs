//! A sink task. If it has a service, [`connector`] drives that service's writer. Otherwise it
//! writes its input to the receiver.
//!
//! [`two_phase`] writes transactions, which are pre-committed at checkpoints and committed on their
//! completion. [`direct`] writes immediately (appends, upserts, or the sums of each batch), and
//! waits for durability before it acknowledges a checkpoint.
//!
//! A slow receiver exerts back-pressure on the sink and its upstream tasks: at most a window of
//! records is unacknowledged.

use alloc::boxed::Box;
use alloc::sync::Arc;

use super::inputs::Inputs;
use super::links::Env;
use crate::api::topology::Delivery;
use crate::api::tuple::Head;
use crate::cluster::Cluster;
use crate::connector::client::ClientEvent;
use crate::connector::sink::SinkProgress;
use crate::connectors::receiver::ACK_EVERY;
use crate::message::{Data, ExpiredTransaction, Message};
use crate::model::checkpoint::Barrier;
use crate::model::ids::{CheckpointId, TaskId};
use crate::model::permit::CommitPermit;
use crate::model::sink_output::{SinkOutput, TransactionRecords};
use crate::names::Probe;
use crate::observation::Observation;
use crate::state::snapshot::Snapshot;
use crate::task::bugs;
use crate::task::links::Failed;

mod connector;
mod direct;
mod two_phase;

use connector::ConnectorSink;
use direct::DirectWriter;
use two_phase::TwoPhaseWriter;

/// Maximum number of unacknowledged records, not counting those sent with a pre-commit. Twice the
/// size of one write.
const WINDOW: u32 = 2 * two_phase::WRITE_THRESHOLD as u32;

const _: () = assert!(ACK_EVERY <= WINDOW, "the receiver acknowledges a full window");

#[derive(Clone, Debug)]
pub(crate) struct Sink {
    task: TaskId,
    pub(crate) inputs: Inputs,
    writer: Output,
    /// Number of records that the receiver has not acknowledged.
    unacked_records: u32,
}

#[derive(Clone, Debug)]
enum Output {
    Connector(Box<ConnectorSink>),
    TwoPhase(TwoPhaseWriter),
    Direct(DirectWriter),
    /// Output is published as part of the task's own transaction.
    Topic(TransactionRecords),
}

impl Sink {
    pub(crate) fn new(task: TaskId, inputs: Inputs, delivery: Delivery, cluster: &Cluster) -> Self {
        let recovery = &cluster.recovery;
        let (delivery, topology) = (recovery.effective_delivery(delivery), &cluster.topology);
        let writer = match (topology.component_of(task).service, delivery) {
            _ if recovery.commit_interval().is_some() => {
                Output::Topic(TransactionRecords::default())
            }
            (Some(service), _) => {
                Output::Connector(Box::new(ConnectorSink::new(task, service, delivery, topology)))
            }
            (None, Delivery::Transactional) => Output::TwoPhase(TwoPhaseWriter::new(task)),
            (None, direct) => Output::Direct(DirectWriter::new(task, direct)),
        };
        Sink { task, inputs, writer, unacked_records: 0 }
    }

    /// Whether the window allows more records to be sent.
    pub(crate) fn has_room(&self) -> bool {
        match &self.writer {
            Output::Connector(sink) => sink.awaited < WINDOW,
            _ => self.unacked_records < WINDOW,
        }
    }

    pub(crate) fn has_connector(&self) -> bool {
        matches!(self.writer, Output::Connector(_))
    }

    /// Handles an event of the connector's client. Returns the step that the sink has completed.
    pub(crate) fn on_client_event(
        &mut self,
        event: ClientEvent<'_>,
        env: &mut Env,
    ) -> Option<SinkProgress> {
        let Output::Connector(sink) = &mut self.writer else { return None };
        sink.on_event(event, env)
    }

    /// Whether the sink must wait for the receiver's acknowledgements.
    pub(crate) fn is_full(&self, env: &mut Env) -> bool {
        let full = !self.has_room();
        if full {
            env.cx.probe(Probe::SinkStalled);
        }
        full && !env.cx.bug(bugs::SINK_WINDOW_IGNORED)
    }

    /// Handles the receiver's acknowledgement of `tuples` records.
    pub(crate) fn on_records_acked(&mut self, tuples: u32) {
        self.unacked_records = self.unacked_records.saturating_sub(tuples);
    }

    /// Commits the transactions in a restored checkpoint, and aborts the others of older
    /// generations.
    pub(crate) fn recover(
        &mut self,
        snapshot: &Snapshot,
        permit: Option<CommitPermit>,
        env: &mut Env,
    ) {
        match &mut self.writer {
            Output::Connector(sink) => sink.restore(snapshot, env),
            _ => two_phase::recover(self.task, snapshot, permit, env),
        }
    }

    /// Writes a batch.
    pub(crate) fn execute(&mut self, data: &Arc<Data>, env: &mut Env) {
        let (task, from, generation) = (self.task, data.from.into(), env.generation);
        env.cx.show(&Message::Data(Arc::clone(data)));
        env.observations.extend(data.batch.heads().map(|&(Head { root, child, .. }, _)| {
            Observation::Executed { task, from, generation, root, child, group: None }
        }));
        env.flush_observations();
        self.unacked_records += match &mut self.writer {
            Output::Connector(sink) => return sink.write(data, env),
            Output::TwoPhase(writer) => writer.execute(data, env),
            Output::Direct(writer) => writer.execute(data, env),
            Output::Topic(records) => {
                records.outputs.extend(data.batch.heads().map(SinkOutput::new));
                records.value_bytes += data.batch.values_size();
                0
            }
        };
    }

    /// Moves the output since the last call into `onto`, if the task's own transaction publishes
    /// it.
    pub(crate) fn take_published(&mut self, onto: &mut TransactionRecords) {
        if let Output::Topic(records) = &mut self.writer {
            onto.outputs.append(&mut records.outputs);
            onto.value_bytes += core::mem::take(&mut records.value_bytes);
        }
    }

    /// Takes the sink's snapshot. Returns the checkpoint up to which the receiver must still
    /// confirm writes, if any. That checkpoint may be an aborted one.
    pub(crate) fn snapshot_state(
        &mut self,
        barrier: &Barrier,
        snapshot: &mut Snapshot,
        env: &mut Env,
    ) -> Option<CheckpointId> {
        let checkpoint = barrier.checkpoint;
        match &mut self.writer {
            Output::Connector(sink) => sink.snapshot_state(*barrier, snapshot, env),
            Output::TwoPhase(writer) => writer.pre_commit(checkpoint, snapshot, env),
            Output::Direct(writer) => {
                writer.end_batch(barrier, env);
                writer.flush(checkpoint, env)
            }
            Output::Topic(_) => None,
        }
    }

    /// With acking instead of barriers: asks the receiver to confirm all writes, under a request
    /// number.
    pub(crate) fn request_confirmation(&mut self, number: CheckpointId, env: &mut Env) {
        match &mut self.writer {
            Output::Connector(sink) => _ = sink.flush(number, None, env),
            Output::Direct(writer) => _ = writer.flush(number, env),
            Output::TwoPhase(_) | Output::Topic(_) => {}
        }
    }

    /// Handles the receiver's confirmation of a checkpoint, which covers all earlier writes.
    pub(crate) fn on_pre_committed(&mut self, checkpoint: CheckpointId) {
        match &mut self.writer {
            Output::TwoPhase(writer) => writer.on_pre_committed(checkpoint),
            Output::Direct(writer) => writer.on_flushed(checkpoint),
            Output::Connector(_) | Output::Topic(_) => {}
        }
    }

    /// Commits all transactions up to a completed checkpoint.
    pub(crate) fn commit(&mut self, permit: CommitPermit, env: &mut Env) -> Result<(), Failed> {
        match &mut self.writer {
            Output::Connector(sink) => sink.on_checkpoint_completed(permit.checkpoint(), env),
            Output::TwoPhase(writer) => writer.commit(permit, env),
            Output::Direct(_) | Output::Topic(_) => Ok(()),
        }
    }

    /// Handles the receiver's confirmation that all transactions up to a checkpoint are committed.
    pub(crate) fn on_committed(&mut self, checkpoint: CheckpointId) {
        if let Output::TwoPhase(writer) = &mut self.writer {
            writer.on_committed(checkpoint);
        }
    }

    /// Handles an aborted checkpoint. Its transaction stays pending, and is committed with a later
    /// one.
    pub(crate) fn on_checkpoint_aborted(&mut self, checkpoint: CheckpointId, env: &mut Env) {
        match &mut self.writer {
            Output::Connector(sink) => sink.on_checkpoint_aborted(checkpoint, env),
            Output::TwoPhase(writer) => writer.on_checkpoint_aborted(checkpoint, env),
            Output::Direct(_) | Output::Topic(_) => {}
        }
    }

    /// Handles the receiver's reply that it cannot commit right now.
    pub(crate) fn on_busy(&mut self, env: &mut Env) {
        if let Output::TwoPhase(writer) = &mut self.writer {
            writer.on_busy(env);
        }
    }

    /// Resends the commit that the receiver was too busy for.
    pub(crate) fn retry_commit(&mut self, env: &mut Env) {
        if let Output::TwoPhase(writer) = &mut self.writer {
            writer.retry_commit(env);
        }
    }

    /// Handles a transaction that timed out at the receiver.
    pub(crate) fn on_transaction_expired(&mut self, gone: &ExpiredTransaction, env: &mut Env) {
        if let Output::TwoPhase(writer) = &mut self.writer {
            writer.on_transaction_expired(gone, env);
        }
    }

    pub(crate) fn is_fully_committed(&self) -> bool {
        match &self.writer {
            Output::Connector(sink) => sink.is_fully_committed(),
            Output::TwoPhase(writer) => writer.is_fully_committed(),
            Output::Direct(_) | Output::Topic(_) => true,
        }
    }
}
