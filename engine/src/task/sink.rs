//! A sink task. [`two_phase_commit`] drives the writer of its service.
//!
//! A slow service exerts back-pressure on the sink and its upstream tasks: at most a window of
//! records is unacknowledged.

use alloc::boxed::Box;
use alloc::sync::Arc;

use stormglass_api::ids::{CheckpointId, TaskId};
use stormglass_api::topology::Delivery;
use stormglass_api::tuple::Head;
use stormglass_cluster::cluster::Cluster;
use stormglass_cluster::connector::client::ClientEvent;
use stormglass_cluster::connector::sink::SinkProgress;
use stormglass_cluster::message::{Data, Message};
use stormglass_cluster::model::checkpoint::Barrier;
use stormglass_cluster::model::sink_output::{SinkOutput, TransactionRecords};
use stormglass_cluster::model::snapshot::Snapshot;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::wait::Wait;
use stormglass_cluster::probes::Probe;

use super::inputs::Inputs;
use super::links::{Env, TaskResult};
use crate::task::bugs;

mod two_phase_commit;

use two_phase_commit::ConnectorSink;

/// Maximum number of unacknowledged records, not counting those sent with a pre-commit.
const WINDOW: u32 = 4_000;

#[derive(Clone, Debug)]
pub(crate) struct Sink {
    task: TaskId,
    pub(crate) inputs: Inputs,
    writer: Output,
}

#[derive(Clone, Debug)]
enum Output {
    Connector(Box<ConnectorSink>),
    /// Output is published as part of the task's own transaction.
    Topic(TransactionRecords),
}

impl Sink {
    pub(crate) fn new(task: TaskId, inputs: Inputs, delivery: Delivery, cluster: &Cluster) -> Self {
        let recovery = &cluster.recovery;
        let (delivery, topology) = (recovery.effective_delivery(delivery), &cluster.topology);
        let writer = if recovery.commit_interval().is_some() {
            Output::Topic(TransactionRecords::default())
        } else {
            let service = topology.component_of(task).service.expect("each sink has a service");
            Output::Connector(Box::new(ConnectorSink::new(task, service, delivery, topology)))
        };
        Sink { task, inputs, writer }
    }

    fn connector(&mut self) -> Option<&mut ConnectorSink> {
        match &mut self.writer {
            Output::Connector(sink) => Some(sink),
            Output::Topic(_) => None,
        }
    }

    /// Whether the window allows more records to be sent.
    pub(crate) fn has_room(&self) -> bool {
        !matches!(&self.writer, Output::Connector(sink) if sink.awaited >= WINDOW)
    }

    /// Handles an event of the connector's client. Returns the step that the sink has completed.
    pub(crate) fn on_client_event(
        &mut self,
        event: ClientEvent<'_>,
        env: &mut Env,
    ) -> Option<SinkProgress> {
        self.connector()?.on_event(event, env)
    }

    /// Whether the sink must wait for the service's acknowledgements.
    pub(crate) fn is_full(&self, env: &mut Env) -> bool {
        let full = !self.has_room();
        if full {
            env.cx.probe(Probe::SinkStalled);
        }
        full && !env.cx.bug(bugs::SINK_WINDOW_IGNORED)
    }

    /// Commits the transactions in a restored checkpoint, and aborts the others of older
    /// generations.
    pub(crate) fn recover(&mut self, snapshot: &Snapshot, env: &mut Env) {
        self.connector().into_iter().for_each(|sink| sink.restore(snapshot, env));
    }

    pub(crate) fn execute(&mut self, data: &Arc<Data>, env: &mut Env) {
        let (task, from, generation) = (self.task, data.from.into(), env.generation);
        env.cx.show(&Message::Data(Arc::clone(data)));
        env.observations.extend(data.batch.heads().map(|&(Head { root, child, .. }, _)| {
            Observation::Executed { task, from, generation, root, child, group: None }
        }));
        env.flush_observations();
        match &mut self.writer {
            Output::Connector(sink) => sink.write(data, env),
            Output::Topic(records) => {
                records.outputs.extend(data.batch.heads().map(SinkOutput::new));
                records.value_bytes += data.batch.values_size();
                if let Some(topic) = &env.cluster.shared_topics.published {
                    records.texts.extend(topic.records(&env.cluster.topology, data));
                }
            }
        }
    }

    /// Moves the output since the last call into `onto`, if the task's own transaction publishes
    /// it.
    pub(crate) fn take_published(&mut self, onto: &mut TransactionRecords) {
        if let Output::Topic(records) = &mut self.writer {
            onto.outputs.append(&mut records.outputs);
            onto.texts.append(&mut records.texts);
            onto.value_bytes += core::mem::take(&mut records.value_bytes);
        }
    }

    /// Takes the sink's snapshot. Returns the checkpoint up to which the service must still
    /// confirm writes, if any. That checkpoint may be an aborted one.
    pub(crate) fn snapshot_state(
        &mut self,
        barrier: &Barrier,
        snapshot: &mut Snapshot,
        env: &mut Env,
    ) -> Option<CheckpointId> {
        self.connector()?.snapshot_state(*barrier, snapshot, env)
    }

    /// With acking instead of barriers: asks the service to confirm all writes, under a request
    /// number.
    pub(crate) fn request_confirmation(&mut self, number: CheckpointId, env: &mut Env) {
        self.connector().into_iter().for_each(|sink| _ = sink.flush(number, None, env));
    }

    /// Commits all transactions up to a completed checkpoint.
    pub(crate) fn commit(&mut self, checkpoint: CheckpointId, env: &mut Env) -> TaskResult {
        self.connector().map_or(Ok(()), |sink| sink.on_checkpoint_completed(checkpoint, env))
    }

    /// Handles an aborted checkpoint. Its transaction stays pending, and is committed with a later
    /// one.
    pub(crate) fn on_checkpoint_aborted(&mut self, checkpoint: CheckpointId, env: &mut Env) {
        self.connector().into_iter().for_each(|sink| sink.on_checkpoint_aborted(checkpoint, env));
    }

    pub(crate) fn wait(&self) -> Option<Wait> {
        let Output::Connector(sink) = &self.writer else { return None };
        if self.has_room() { sink.wait() } else { Some(Wait::Acceptance { records: sink.awaited }) }
    }

    pub(crate) fn is_fully_committed(&self) -> bool {
        !matches!(&self.writer, Output::Connector(sink) if !sink.is_fully_committed())
    }
}
