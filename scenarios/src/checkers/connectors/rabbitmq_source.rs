//! Verifies, if the input comes from queues:
//!
//! * A classic queue delivers the oldest waiting record, and a quorum queue the oldest record that
//!   it has never delivered (`queue-order`).
//! * A queue with a single active consumer delivers to one task while that task holds records
//!   (`queue-order`).
//! * A record with a durable acknowledgement is never redelivered (`acknowledged-for-good`).
//!
//! Does not verify: where a quorum queue puts requeued records, or how records are distributed. The
//! acking checker verifies that none is lost.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_engine::api::topology::ComponentKind;
use stormglass_engine::connectors::rabbitmq::model::settings::{QueueKind, QueueSettings};
use stormglass_engine::model::ids::{ComponentId, Partition, Root, TaskId};
use stormglass_engine::model::log::InputLog;
use stormglass_engine::observation::queue::QueueBrokerEvent;
use stormglass_engine::observation::{Observation, Resource};
use stormglass_format::scenario::{Medium, Role};
use stormglass_sim::time::Instant;

use crate::checkers::checker::{CheckedEvent, Checker, RunDescription};
use crate::checkers::finding::{ClusterFinding, Invariant, Subject};

/// Models the input queue of each spout.
#[derive(Clone, Debug)]
pub(crate) struct InputQueueChecker {
    settings: QueueSettings,
    log: InputLog,
    queues: BTreeMap<ComponentId, QueueState>,
    /// The component of each task.
    component_of: Vec<u16>,
}

#[derive(Clone, Debug)]
struct QueueState {
    /// Records that may be delivered, in the order of their arrival.
    waiting: BTreeSet<(Instant, Root)>,
    /// Delivered but unacknowledged records, with the task that holds each.
    unacked: BTreeMap<Root, TaskId>,
    /// Records whose acknowledgement is not durable yet, so that a broker crash can undo it.
    settled: BTreeSet<Root>,
    done: BTreeSet<Root>,
}

impl Checker for InputQueueChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::QueueOrder, Invariant::AcknowledgedForGood];

    fn new(run: &RunDescription) -> Self {
        let (settings, log) = (run.scenario.queue, run.log.clone());
        let mut queues = BTreeMap::new();
        if run.scenario.input.medium == Medium::Queue {
            let components = run.dataflow.topology.components().iter();
            for spout in components.filter(|of| matches!(of.kind, ComponentKind::Spout(_))) {
                let partitions = (0..log.partitions.len() as u16).map(Partition);
                let assigned =
                    partitions.filter(|partition| spout.partitions.contains(&partition.0));
                let waiting = assigned.flat_map(|partition| {
                    let records = log.partitions[usize::from(partition.0)].records();
                    let root_at = move |offset| Root::new(partition, offset);
                    (0..).map(root_at).zip(records).map(|(root, record)| (record.arrival, root))
                });
                let (unacked, settled, done) = (BTreeMap::new(), BTreeSet::new(), BTreeSet::new());
                queues.insert(
                    spout.id,
                    QueueState { waiting: waiting.collect(), unacked, settled, done },
                );
            }
        }
        InputQueueChecker { settings, log, queues, component_of: run.dataflow.component_of.clone() }
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::Queue(QueueBrokerEvent::Delivered { task, root, returns, .. }) => {
                self.on_delivered(task, root, returns, event);
            }
            Observation::Queue(QueueBrokerEvent::Returned { component, root }) => {
                self.requeue(component, root);
            }
            Observation::Queue(
                QueueBrokerEvent::Acknowledged { component, root }
                | QueueBrokerEvent::Died { component, root, .. },
            ) => {
                let arrival_key = self.arrival_key(root);
                if let Some(queue) = self.queues.get_mut(&component) {
                    queue.waiting.remove(&arrival_key);
                    queue.unacked.remove(&root);
                    queue.settled.remove(&root);
                    queue.done.insert(root);
                }
            }
            Observation::Queue(QueueBrokerEvent::Settled { component, root }) => {
                if let Some(queue) = self.queues.get_mut(&component)
                    && queue.unacked.remove(&root).is_some()
                {
                    queue.settled.insert(root);
                }
            }
            // The broker's restart closed all connections, so unacknowledged records are requeued.
            Observation::ServiceReturned { resource: Resource::Broker, .. } => {
                let held: Vec<(ComponentId, Root)> = self
                    .queues
                    .iter()
                    .flat_map(|(component, queue)| {
                        queue.unacked.keys().chain(&queue.settled).map(|root| (*component, *root))
                    })
                    .collect();
                held.into_iter().for_each(|(component, root)| self.requeue(component, root));
            }
            _ => {}
        }
    }
}

impl InputQueueChecker {
    /// Returns the sort key of a record in arrival order.
    fn arrival_key(&self, root: Root) -> (Instant, Root) {
        let records = self.log.partitions[usize::from(root.partition().0)].records();
        (records[root.offset() as usize].arrival, root)
    }

    fn requeue(&mut self, component: ComponentId, root: Root) {
        let arrival_key = self.arrival_key(root);
        if let Some(queue) = self.queues.get_mut(&component)
            && (queue.unacked.remove(&root).is_some() | queue.settled.remove(&root))
            && self.settings.kind == QueueKind::Classic
        {
            queue.waiting.insert(arrival_key);
        }
    }

    fn on_delivered(
        &mut self,
        task: TaskId,
        root: Root,
        returns: u32,
        event: &mut CheckedEvent<'_>,
    ) {
        let (arrival_key, broker) = (self.arrival_key(root), Subject::Role(Role::Broker));
        let component = ComponentId(self.component_of[usize::from(task.0)]);
        let Some(queue) = self.queues.get_mut(&component) else { return };
        if queue.done.contains(&root) {
            let finding = ClusterFinding::DeliveredAgain { task, root }.for_process(event.node);
            return event.report(broker, finding, []);
        }
        let must_be_oldest = self.settings.kind == QueueKind::Classic || returns == 0;
        let next =
            queue.waiting.first().filter(|next| must_be_oldest && **next != arrival_key).copied();
        if let Some((_, next)) = next {
            let finding = ClusterFinding::OutOfTurn { task, root, next }.for_process(event.node);
            event.report(broker.clone(), finding, []);
        }
        queue.waiting.remove(&arrival_key);
        let other = queue.unacked.values().find(|other| **other != task).copied();
        if let Some(other) = other.filter(|_| self.settings.single_active_consumer) {
            let finding =
                ClusterFinding::TwoActiveReaders { task, other, root }.for_process(event.node);
            event.report(broker, finding, []);
        }
        queue.unacked.insert(root, task);
    }
}
