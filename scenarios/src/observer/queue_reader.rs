//! Collects what a sink publishes to a queue, as the input of another job.

use std::collections::BTreeSet;
use std::sync::Arc;

use stormglass_api::component::Record;
use stormglass_api::ids::{Child, Root};
use stormglass_api::topology::Topology;
use stormglass_cluster::cluster::topics_between_jobs::PublishedTopic;
use stormglass_cluster::connector::sink::SinkBatch;
use stormglass_cluster::message::Message;
use stormglass_reference::dataflow::queue_broker_of;
use stormglass_sim::time::Instant;

#[derive(Clone, Debug)]
pub(crate) struct QueueReader {
    topology: Arc<Topology>,
    topic: PublishedTopic,
    /// Ids of the tuples already published, if the queue removes duplicates.
    seen: Option<BTreeSet<(Root, Child)>>,
    /// Number of records until the limit is reached.
    remaining: u64,
    pub(crate) records: Vec<Vec<Record>>,
}

impl QueueReader {
    /// Returns `None` unless the sink writes to a queue.
    pub(crate) fn new(topology: &Arc<Topology>, topic: PublishedTopic) -> Option<Box<Self>> {
        let broker = queue_broker_of(topology, topology.component(topic.sink))?;
        Some(Box::new(QueueReader {
            topology: Arc::clone(topology),
            topic,
            seen: broker.remove_duplicates.then(BTreeSet::new),
            remaining: topic.limit.unwrap_or(u64::MAX),
            records: vec![Vec::new(); topic.partitions.into()],
        }))
    }

    /// Collects the tuples of a sink's batch that the queue has accepted, except duplicates and
    /// those beyond the limit.
    pub(super) fn on_accepted(&mut self, now: Instant, message: &Message) {
        let Message::Service(request) = message else { return };
        let Some(SinkBatch { data, .. }) = request.body() else { return };
        for ((head, _), record) in data.batch.iter().zip(self.topic.records(&self.topology, data)) {
            let seen = self.seen.as_mut();
            if self.remaining == 0 || seen.is_some_and(|seen| !seen.insert((head.root, head.child)))
            {
                continue;
            }
            self.remaining -= 1;
            self.records[record.partition as usize].push(Record::new(now, record.text));
        }
    }
}
