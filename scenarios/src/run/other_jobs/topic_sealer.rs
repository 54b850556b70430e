//! Seals a topic once its writer has finished, so that the job which reads it sees the end of its
//! input.

use std::panic::resume_unwind;
use std::sync::Arc;

use stormglass_api::topology::Topology;
use stormglass_cluster::cluster::topics_between_jobs::PublishedTopic;
use stormglass_cluster::connector::BoundConnector;
use stormglass_cluster::message::Message;
use stormglass_cluster::message::console::{ConsoleMessage, ConsoleRequest};
use stormglass_connectors::kafka::KafkaSettings;
use stormglass_connectors::kafka::broker::Broker;
use stormglass_connectors::kafka::joined::TopicContents;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::layout::ClusterLayout;

use crate::run::cluster::SimulatedCluster;
use crate::run::setup::Seal;
use crate::run::sink_rows;

/// Returns the processes of the Kafka service that has the topic; none if the sink has a queue.
pub(crate) fn brokers_of(
    topic: &PublishedTopic,
    topology: &Topology,
    layout: &ClusterLayout,
) -> Vec<NodeId> {
    let service = topology.component(topic.sink).service.map(|id| topology.service(id));
    let kafka = service.filter(|service| service.is::<KafkaSettings>());
    kafka.map_or(Vec::new(), |service| layout.service_nodes(&service.name))
}

/// The panic payload of a run that differs from its rehearsal, the preliminary run of the same
/// world.
pub(crate) struct RehearsalMismatch;

/// Seals the topic of a job that has done its work, so that readers see an end.
#[derive(Clone, Debug, Default)]
pub(crate) struct TopicSealer {
    brokers: Vec<NodeId>,
    /// The seal of the rehearsal.
    expected: Option<Seal>,
    requested_at: Option<Instant>,
    pub(crate) sealed: Option<(Seal, Arc<TopicContents>)>,
}

impl TopicSealer {
    /// Creates the sealer of a topic on these brokers. The list is empty if no job reads the topic.
    pub(crate) fn new(brokers: Vec<NodeId>, expected: Option<Seal>) -> Self {
        TopicSealer { brokers, expected, ..TopicSealer::default() }
    }

    pub(crate) fn is_open(&self) -> bool {
        !self.brokers.is_empty() && self.sealed.is_none()
    }

    /// Whether the run must continue for the seal, which may take as long as `timeout`.
    pub(crate) fn is_awaited(&self, now: Instant, timeout: Span) -> bool {
        self.is_open() && self.requested_at.is_none_or(|at| now < at + timeout)
    }

    /// Takes the sealed topic from a broker if one has it, and otherwise asks the brokers to seal
    /// it. Call this until the topic is no longer open.
    ///
    /// # Panics
    /// With [`RehearsalMismatch`], if the world differs from that of the rehearsal.
    pub(crate) fn seal(&mut self, cluster: &mut SimulatedCluster) {
        let world = &mut cluster.world;
        self.requested_at.get_or_insert(world.now());
        let sealed = |node: &NodeId| world.process(*node)?.service::<Broker>()?.sealed_topic();
        if let Some(contents) = self.brokers.iter().find_map(sealed) {
            let seal = Seal { at: world.now(), digest: world.digest() };
            if self.expected.is_some_and(|expected| expected != seal) {
                resume_unwind(Box::new(RehearsalMismatch));
            }
            if cluster.world.watcher().checkers.is_complete() {
                sink_rows::compare_with_topic(cluster, self.brokers[0], &contents);
            }
            self.sealed = Some((seal, Arc::new(contents)));
            return;
        }
        // Wait until the running brokers have leaders for all logs and have confirmed all records.
        let alive =
            self.brokers.iter().filter_map(|broker| world.process(*broker)?.service::<Broker>());
        let alive = Vec::from_iter(alive);
        if alive.first().is_some_and(|broker| !broker.is_settled(&alive)) {
            return;
        }
        for broker in &self.brokers {
            let console = ConsoleMessage { number: 0, request: ConsoleRequest::Seal };
            world.post(*broker, Message::Console(console));
        }
    }
}
