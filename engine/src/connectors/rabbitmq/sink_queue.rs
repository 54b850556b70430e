//! The queue that sinks publish to, if the receiver is a queue broker.
//!
//! A message is confirmed when it is durable, and stays until it is read. It may be published
//! again, because a confirmation can be lost with its connection. A deduplicating queue identifies
//! each message by its tuple, as ActiveMQ Artemis does by `_AMQ_DUPL_ID`.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::settings::Settings;

use crate::api::topology::Topology;
use crate::connectors::rabbitmq::bugs;
use crate::connectors::receiver::log::Frame;
use crate::message::Data;
use crate::model::ids::{Child, ComponentId, Generation, Root, TaskId};
use crate::model::sink_output::SinkOutput;
use crate::observation::Observation;
use crate::observation::queue::QueueBrokerEvent;
use crate::protocol::Cx;

/// A queue that sinks publish to.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Settings)]
pub struct OutputQueueSettings {
    /// Whether the queue drops a message that is published again. A message is identified by the
    /// tuple that produced it.
    #[setting(default = false)]
    pub remove_duplicates: bool,
}

/// The queue of messages that sinks have published.
#[derive(Clone, Debug)]
pub(crate) struct OutputQueue {
    settings: OutputQueueSettings,
    topology: Arc<Topology>,
    /// Durable messages in order, grouped into runs from one sink task and generation.
    durable: Vec<(TaskId, Generation, Vec<SinkOutput>)>,
    /// Ids of all received messages, if duplicates are removed.
    ids: BTreeSet<(ComponentId, Root, Child)>,
}

impl OutputQueue {
    pub(crate) fn new(settings: OutputQueueSettings, topology: &Arc<Topology>) -> Self {
        let (durable, ids) = (Vec::new(), BTreeSet::new());
        OutputQueue { settings, topology: Arc::clone(topology), durable, ids }
    }

    /// Returns the messages of a batch to enqueue, without duplicates if they are removed.
    pub(crate) fn accept(&mut self, sink: TaskId, data: &Data) -> Vec<SinkOutput> {
        let outputs = data.batch.heads().map(SinkOutput::new);
        outputs
            .filter(|output| !self.settings.remove_duplicates || self.insert_id(sink, output))
            .collect()
    }

    /// Records a message's id. Returns false for a duplicate.
    fn insert_id(&mut self, sink: TaskId, output: &SinkOutput) -> bool {
        self.ids.insert((self.topology.component_of(sink).id, output.root, output.child))
    }

    /// Appends a message that has become durable.
    pub(crate) fn add(&mut self, sink: TaskId, generation: Generation, output: SinkOutput) {
        match self.durable.last_mut() {
            Some((of, by, outputs)) if (*of, *by) == (sink, generation) => outputs.push(output),
            _ => self.durable.push((sink, generation, Vec::from([output]))),
        }
    }

    /// Returns the frames that represent the queue in a compacted log.
    pub(crate) fn frames(&self) -> impl Iterator<Item = Frame> {
        self.durable.iter().map(|(task, generation, outputs)| Frame::Published {
            task: *task,
            generation: *generation,
            outputs: outputs.clone(),
            value_bytes: 0,
        })
    }

    /// Restores messages from the log.
    pub(crate) fn restore(
        &mut self,
        sink: TaskId,
        generation: Generation,
        outputs: Vec<SinkOutput>,
        cx: &mut Cx,
    ) {
        if self.settings.remove_duplicates && !cx.bug(bugs::MESSAGE_IDS_FORGOTTEN) {
            for output in &outputs {
                self.insert_id(sink, output);
            }
        }
        self.durable.push((sink, generation, outputs));
    }

    /// Reports the queue's contents after a restart.
    pub(crate) fn report_recovered(&self, cx: &mut Cx) {
        let mut messages = 0;
        for (task, _, outputs) in &self.durable {
            messages += outputs.len() as u64;
            let found = |&SinkOutput { root, child, .. }: &SinkOutput| {
                Observation::Queue(QueueBrokerEvent::Found { task: *task, root, child })
            };
            outputs.iter().map(found).for_each(|found| cx.observe(found));
        }
        cx.observe(Observation::Queue(QueueBrokerEvent::Recovered { messages }));
    }
}
