//! The queue that sinks publish to, if the receiver is a queue broker.
//!
//! A message is confirmed when it is durable, and stays until somebody reads it. It may come again,
//! since a confirmation can be lost with its connection. A queue that removes duplicates knows each
//! message by its tuple, as ActiveMQ Artemis does by a message's `_AMQ_DUPL_ID`.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::api::topology::Topology;
use crate::connectors::receiver::log::{Frame, Output};
use crate::message::Data;
use crate::model::ids::{Child, ComponentId, Generation, Root, TaskId};
use crate::observation::Observation;
use crate::observation::queue::Queueing;
use crate::planted::PlantedBug;
use crate::protocol::Cx;

stormglass_sim::settings! {
    /// A queue that sinks publish to.
    #[derive(Copy, Eq)]
    pub struct OutputQueueSettings {
        /// Whether the queue drops a message that is published again. The tuple that a message was
        /// made of is its id.
        pub remove_duplicates: bool = false,
    }
}

/// The messages.
#[derive(Clone, Debug)]
pub(crate) struct Messages {
    settings: OutputQueueSettings,
    topology: Arc<Topology>,
    /// Those that are durable, in order: what a sink task published in a row.
    durable: Vec<(TaskId, Generation, Vec<Output>)>,
    /// Ids of all that have come, if duplicates are removed.
    ids: BTreeSet<(ComponentId, Root, Child)>,
}

impl Messages {
    pub(crate) fn new(settings: OutputQueueSettings, topology: &Arc<Topology>) -> Self {
        let (durable, ids) = (Vec::new(), BTreeSet::new());
        Messages { settings, topology: Arc::clone(topology), durable, ids }
    }

    /// What of a batch is to be added to the queue.
    pub(crate) fn take(&mut self, sink: TaskId, data: &Data) -> Vec<Output> {
        let outputs = data.batch.heads().map(Output::new);
        outputs
            .filter(|output| !self.settings.remove_duplicates || self.note(sink, output))
            .collect()
    }

    /// Takes note of the id of a message. False if it was known.
    fn note(&mut self, sink: TaskId, output: &Output) -> bool {
        self.ids.insert((self.topology.component_of(sink).id, output.root, output.child))
    }

    /// A message is durable.
    pub(crate) fn add(&mut self, sink: TaskId, generation: Generation, output: Output) {
        match self.durable.last_mut() {
            Some((of, by, outputs)) if (*of, *by) == (sink, generation) => outputs.push(output),
            _ => self.durable.push((sink, generation, Vec::from([output]))),
        }
    }

    /// What the log has to hold.
    pub(crate) fn frames(&self) -> impl Iterator<Item = Frame> {
        self.durable.iter().map(|(task, generation, outputs)| Frame::Published {
            task: *task,
            generation: *generation,
            outputs: outputs.clone(),
            values: 0,
        })
    }

    /// Messages that were found in the log.
    pub(crate) fn restore(
        &mut self,
        sink: TaskId,
        generation: Generation,
        outputs: Vec<Output>,
        cx: &mut Cx,
    ) {
        if self.settings.remove_duplicates && !cx.bug(PlantedBug::MessageIdsForgotten) {
            for output in &outputs {
                self.note(sink, output);
            }
        }
        self.durable.push((sink, generation, outputs));
    }

    /// Says what is there, after a start.
    pub(crate) fn tell(&self, cx: &mut Cx) {
        let mut messages = 0;
        for (task, _, outputs) in &self.durable {
            messages += outputs.len() as u64;
            let found = |&Output { root, child, .. }: &Output| {
                Observation::Queue(Queueing::Found { task: *task, root, child })
            };
            outputs.iter().map(found).for_each(|found| cx.observe(found));
        }
        cx.observe(Observation::Queue(Queueing::Recovered { messages }));
    }
}
