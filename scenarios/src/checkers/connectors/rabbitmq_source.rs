//! Verifies, if the input comes from queues:
//!
//! * A classic queue delivers the oldest waiting record, and a quorum queue the oldest record that
//!   it has never delivered (`queue-order`).
//! * A queue with a single active consumer delivers to one task while that task holds records
//!   (`queue-order`).
//! * A record with a durable acknowledgement is never redelivered (`acknowledged-for-good`).
//!
//! The connector's own checker verifies dead letters, limits, and where a quorum queue puts
//! requeued records (`service-rules`). The recovery checkers verify that no other record is lost.
//!
//! A `Root` identifies an input record by its partition and offset.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_api::ids::{ComponentId, Generation, Partition, Root, TaskId};
use stormglass_api::log::InputLog;
use stormglass_api::topology::{Component, SourceKind};
use stormglass_cluster::cluster::deployments::deployment_of;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::queue::QueueBrokerEvent;
use stormglass_connectors::rabbitmq::model::settings::{QueueKind, QueueSettings};
use stormglass_reference::dataflow::{Dataflow, queue_broker_of};
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Instant;
use stormglass_verdict::finding::{ClusterFinding, Invariant};
use stormglass_verdict::report::CheckedEvent;

use crate::checkers::checker::{Checker, RunDescription, ServiceAddresses};
use crate::checkers::succession::{Renumbering, Succession};

/// A queue: its spout, and its partition unless the spout's partitions share it.
type QueueId = (ComponentId, Option<Partition>);

fn queue_id(spout: &Component, partition: Partition) -> QueueId {
    (spout.id, (spout.source.kind != SourceKind::SharedQueue).then_some(partition))
}

/// Models the input queues of each spout.
#[derive(Clone, Debug)]
pub(crate) struct InputQueueChecker {
    dataflow: Arc<Dataflow>,
    services: ServiceAddresses,
    log: InputLog,
    queues: SortedMap<QueueId, QueueState>,
    /// The index of the current deployment.
    deployment: usize,
}

/// A consumer of a queue. That of an earlier deployment has the task that succeeds its own.
#[derive(Clone, Copy, Debug)]
struct Reader {
    task: TaskId,
    generation: Generation,
}

#[derive(Clone, Debug, Default)]
struct QueueState {
    settings: QueueSettings,
    /// Records that may be delivered, in the order of their arrival.
    waiting: BTreeSet<(Instant, Root)>,
    /// Delivered but unacknowledged records, with the task that holds each.
    unacked: BTreeMap<Root, Reader>,
    /// Records whose acknowledgement is not durable yet, so that a broker crash can undo it.
    settled: BTreeSet<Root>,
    /// Records whose acknowledgement is durable.
    done: BTreeSet<Root>,
}

impl Checker for InputQueueChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::QueueOrder, Invariant::AcknowledgedForGood];

    fn new(run: &RunDescription) -> Self {
        let (topology, mut queues) = (&run.dataflow.topology, SortedMap::new());
        for spout in topology.spouts() {
            let Some(broker) = queue_broker_of(topology, spout) else { continue };
            for partition in spout.partitions.clone().map(Partition) {
                let queue: &mut QueueState = queues.entry(queue_id(spout, partition)).or_default();
                let records = (0..).zip(run.log.partitions[usize::from(partition.0)].arrivals());
                queue.settings = broker.queue;
                queue.waiting.extend(
                    records.map(|(offset, arrival)| (arrival, Root::new(partition, offset))),
                );
            }
        }
        let (dataflow, services) = (Arc::clone(&run.dataflow), run.services.clone());
        InputQueueChecker { dataflow, services, log: run.log.clone(), queues, deployment: 0 }
    }

    fn succeed(&mut self, old: Self, start: &Succession) {
        let numbers = Renumbering { old: &start.old.topology, new: &self.dataflow.topology };
        self.deployment = old.deployment + 1;
        for ((spout, partition), mut queue) in old.queues {
            let Some(spout) = numbers.component(spout) else { continue };
            for Reader { task, .. } in queue.unacked.values_mut() {
                *task = numbers.task(*task).unwrap_or(*task);
            }
            if let Some(current) = self.queues.get_mut(&(spout, partition)) {
                *current = queue;
            }
        }
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::Queue(QueueBrokerEvent::Delivered { task, generation, root, returns }) => {
                self.on_delivered(Reader { task, generation }, root, returns, event);
            }
            Observation::Queue(QueueBrokerEvent::Returned { component, root }) => {
                self.requeue(component, root);
            }
            // The removal of a dead letter becomes durable later, as an acknowledgement does.
            Observation::Queue(QueueBrokerEvent::Died { component, root, .. }) => {
                let arrival_key = self.arrival_key(root);
                if let Some(queue) = self.queue_of(component, root) {
                    queue.waiting.remove(&arrival_key);
                    queue.unacked.remove(&root);
                    queue.settled.insert(root);
                }
            }
            Observation::Queue(QueueBrokerEvent::Acknowledged { component, root }) => {
                let arrival_key = self.arrival_key(root);
                if let Some(queue) = self.queue_of(component, root) {
                    queue.waiting.remove(&arrival_key);
                    queue.unacked.remove(&root);
                    queue.settled.remove(&root);
                    queue.done.insert(root);
                }
            }
            Observation::Queue(QueueBrokerEvent::Settled { component, root }) => {
                if let Some(queue) = self.queue_of(component, root)
                    && queue.unacked.remove(&root).is_some()
                {
                    queue.settled.insert(root);
                }
            }
            // The broker's restart closed all connections, so unacknowledged records are requeued.
            Observation::ServiceReturned { .. } => {
                let broker = self.services.service_of(event.node);
                let mut held = Vec::new();
                for (&(spout, _), queue) in self.queues.iter() {
                    if self.dataflow.topology.component(spout).service == broker {
                        let roots = queue.unacked.keys().chain(&queue.settled);
                        held.extend(roots.map(|root| (spout, *root)));
                    }
                }
                held.into_iter().for_each(|(component, root)| self.requeue(component, root));
            }
            _ => {}
        }
    }
}

impl InputQueueChecker {
    fn queue_of(&mut self, spout: ComponentId, root: Root) -> Option<&mut QueueState> {
        self.queues.get_mut(&queue_id(self.dataflow.topology.component(spout), root.partition()))
    }

    /// Returns the sort key of a record in arrival order.
    fn arrival_key(&self, root: Root) -> (Instant, Root) {
        let log = &self.log.partitions[usize::from(root.partition().0)];
        (log.arrival(root.offset()).expect("the input has the record"), root)
    }

    /// Takes a record back from its consumer. Only a classic queue returns it to its original
    /// position.
    fn requeue(&mut self, component: ComponentId, root: Root) {
        let arrival_key = self.arrival_key(root);
        if let Some(queue) = self.queue_of(component, root)
            && (queue.unacked.remove(&root).is_some() | queue.settled.remove(&root))
            && queue.settings.kind == QueueKind::Classic
        {
            queue.waiting.insert(arrival_key);
        }
    }

    /// Checks the delivery of a record that has been requeued `returns` times.
    fn on_delivered(
        &mut self,
        reader: Reader,
        root: Root,
        returns: u32,
        event: &mut CheckedEvent<'_>,
    ) {
        let Reader { task, generation } = reader;
        // After several changes of parallelism, one old task can have different successors.
        let is_old = deployment_of(generation) < self.deployment;
        let component = self.dataflow.topology.component_of(task).id;
        let arrival_key = self.arrival_key(root);
        let broker = self.dataflow.service_subject(component);
        let Some(queue) = self.queue_of(component, root) else { return };
        if queue.done.contains(&root) || queue.settled.contains(&root) {
            let finding = ClusterFinding::DeliveredAgain { task, root }.for_process(event.node);
            return event.report(broker, finding, []);
        }
        let must_be_oldest = queue.settings.kind == QueueKind::Classic || returns == 0;
        let next =
            queue.waiting.first().filter(|next| must_be_oldest && **next != arrival_key).copied();
        if let Some((_, next)) = next {
            let finding = ClusterFinding::OutOfTurn { task, root, next }.for_process(event.node);
            event.report(broker.clone(), finding, []);
        }
        queue.waiting.remove(&arrival_key);
        let is_other =
            |held: &&Reader| held.task != task && !(is_old && held.generation == generation);
        if let Some(other) = queue.unacked.values().find(is_other).map(|held| held.task)
            && queue.settings.single_active_consumer
        {
            let finding =
                ClusterFinding::TwoActiveReaders { task, other, root }.for_process(event.node);
            event.report(broker, finding, []);
        }
        queue.unacked.insert(root, reader);
    }
}
