//! A sink task, which writes to an external system, its *service*. [`two_phase_commit`] drives the
//! service's writer.
//!
//! A slow service exerts back-pressure on the sink and its upstream tasks: at most a window of
//! records is unacknowledged.

use alloc::boxed::Box;
use alloc::sync::Arc;

use stormglass_api::ids::TaskId;
use stormglass_api::topology::Delivery;
use stormglass_api::tuple::Head;
use stormglass_cluster::cluster::Cluster;
use stormglass_cluster::message::{Data, Message};
use stormglass_cluster::model::sink_output::{SinkOutput, TransactionRecords};
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::wait::Wait;
use stormglass_cluster::probes::Probe;

use super::inputs::Inputs;
use super::links::Env;
use super::meter;
use crate::task::bugs;

mod held_batches;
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
        let delivery = recovery.effective_delivery(delivery);
        let writer = if recovery.commit_interval().is_some() {
            Output::Topic(TransactionRecords::default())
        } else {
            Output::Connector(Box::new(ConnectorSink::new(task, delivery, cluster)))
        };
        Sink { task, inputs, writer }
    }

    /// The sink's connector. Panics under recovery by changelog, which has none.
    pub(crate) fn connector(&mut self) -> &mut ConnectorSink {
        match &mut self.writer {
            Output::Connector(sink) => sink,
            Output::Topic(_) => unreachable!("a sink that writes to a topic has no connector"),
        }
    }

    /// Whether the window allows more records to be sent.
    pub(crate) fn has_room(&self) -> bool {
        !matches!(&self.writer, Output::Connector(sink) if sink.awaited >= WINDOW)
    }

    /// Whether the sink must wait for the service's acknowledgements.
    pub(crate) fn is_full(&self, env: &mut Env) -> bool {
        let full = !self.has_room();
        if full {
            env.cx.probe(Probe::SinkStalled);
        }
        full && !env.cx.bug(bugs::SINK_WINDOW_IGNORED)
    }

    /// Reports a batch's tuples to the checkers as executed, and writes them.
    pub(crate) fn execute(&mut self, data: &Arc<Data>, env: &mut Env) {
        let (task, from, generation) = (self.task, data.from.into(), env.generation);
        meter::charge_outputs(task, data, env.cx);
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

    /// Returns what the sink is waiting for from its service, if anything.
    pub(crate) fn wait(&self) -> Option<Wait> {
        let Output::Connector(sink) = &self.writer else { return None };
        if self.has_room() { sink.wait() } else { Some(Wait::Acceptance { records: sink.awaited }) }
    }

    /// Whether the service has yet to confirm a write. With at-most-once delivery no flush follows
    /// the records, so unaccepted records count too.
    pub(crate) fn is_writing(&self, cluster: &Cluster) -> bool {
        let Output::Connector(sink) = &self.writer else { return false };
        sink.wait().is_some() || sink.awaited > 0 && cluster.recovery.is_at_most_once()
    }

    pub(crate) fn is_fully_committed(&self) -> bool {
        !matches!(&self.writer, Output::Connector(sink) if !sink.is_fully_committed())
    }
}
