//! Verifies, where the input lies in queues: that a classic queue delivers the oldest record that
//! waits, and a quorum queue the oldest one that it has never delivered; that a queue with a single
//! active reader delivers to one task as long as that holds records (`queue-order`); that a record
//! whose acknowledgement is durable is never delivered again (`acknowledged-for-good`).
//!
//! Does not verify: where a quorum queue puts what comes back, or how records are shared out. That
//! none is lost is for the checker of acking.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_engine::api::topology::ComponentKind;
use stormglass_engine::connectors::rabbitmq::model::settings::{QueueKind, QueueSettings};
use stormglass_engine::model::ids::{ComponentId, Partition, Root, TaskId};
use stormglass_engine::model::log::InputLog;
use stormglass_engine::observation::queue::Queueing;
use stormglass_engine::observation::{Observation, Resource};
use stormglass_format::scenario::{Medium, Role};
use stormglass_sim::time::Instant;

use crate::checkers::checker::{Checker, Conditions, Seen};
use crate::checkers::finding::{ClusterFinding, Invariant, Subject};

/// The queues of all components that read.
#[derive(Clone, Debug)]
pub(crate) struct Queues {
    settings: QueueSettings,
    log: InputLog,
    /// By component.
    all: BTreeMap<ComponentId, Known>,
    /// The component of each task.
    component_of: Vec<u16>,
}

/// What is known of one queue.
#[derive(Clone, Debug)]
struct Known {
    /// Records that may be delivered, in the order of their arrival.
    waiting: BTreeSet<(Instant, Root)>,
    /// Those that are delivered and not done, with the task that holds them.
    held: BTreeMap<Root, TaskId>,
    /// Those that are acknowledged, which a crash of the broker can undo.
    settled: BTreeSet<Root>,
    done: BTreeSet<Root>,
}

impl Checker for Queues {
    const INVARIANTS: &[Invariant] = &[Invariant::QueueOrder, Invariant::AcknowledgedForGood];

    fn new(run: &Conditions) -> Self {
        let (settings, log) = (run.scenario.queue, run.log.clone());
        let mut all = BTreeMap::new();
        if run.scenario.input.medium == Medium::Queue {
            let components = run.dataflow.topology.components().iter();
            for spout in components.filter(|of| matches!(of.kind, ComponentKind::Spout(_))) {
                let partitions = (0..log.partitions.len() as u16).map(Partition);
                let mine = partitions.filter(|partition| spout.partitions.contains(&partition.0));
                let waiting = mine.flat_map(|partition| {
                    let records = log.partitions[usize::from(partition.0)].records();
                    let place = move |offset| Root::new(partition, offset);
                    (0..).map(place).zip(records).map(|(root, record)| (record.arrival, root))
                });
                let (held, settled, done) = (BTreeMap::new(), BTreeSet::new(), BTreeSet::new());
                all.insert(spout.id, Known { waiting: waiting.collect(), held, settled, done });
            }
        }
        Queues { settings, log, all, component_of: run.dataflow.component_of.clone() }
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        match seen.what {
            Observation::Queue(Queueing::Delivered { task, root, returns, .. }) => {
                self.delivered(task, root, returns, seen);
            }
            Observation::Queue(Queueing::Returned { component, root }) => {
                self.returned(component, root);
            }
            Observation::Queue(
                Queueing::Acknowledged { component, root } | Queueing::Died { component, root, .. },
            ) => {
                let place = self.place(root);
                if let Some(queue) = self.all.get_mut(&component) {
                    queue.waiting.remove(&place);
                    queue.held.remove(&root);
                    queue.settled.remove(&root);
                    queue.done.insert(root);
                }
            }
            Observation::Queue(Queueing::Settled { component, root }) => {
                if let Some(queue) = self.all.get_mut(&component)
                    && queue.held.remove(&root).is_some()
                {
                    queue.settled.insert(root);
                }
            }
            // Who held something lost it with the connection.
            Observation::ServiceReturned { resource: Resource::Broker, .. } => {
                let held: Vec<(ComponentId, Root)> = self
                    .all
                    .iter()
                    .flat_map(|(component, queue)| {
                        queue.held.keys().chain(&queue.settled).map(|root| (*component, *root))
                    })
                    .collect();
                held.into_iter().for_each(|(component, root)| self.returned(component, root));
            }
            _ => {}
        }
    }
}

impl Queues {
    /// The place of a record in the order of arrival.
    fn place(&self, root: Root) -> (Instant, Root) {
        let records = self.log.partitions[usize::from(root.partition().0)].records();
        (records[root.offset() as usize].arrival, root)
    }

    fn returned(&mut self, component: ComponentId, root: Root) {
        let place = self.place(root);
        if let Some(queue) = self.all.get_mut(&component)
            && (queue.held.remove(&root).is_some() | queue.settled.remove(&root))
            && self.settings.kind == QueueKind::Classic
        {
            queue.waiting.insert(place);
        }
    }

    fn delivered(&mut self, task: TaskId, root: Root, returns: u32, seen: &mut Seen<'_>) {
        let (place, broker) = (self.place(root), Subject::Role(Role::Broker));
        let component = ComponentId(self.component_of[usize::from(task.0)]);
        let Some(queue) = self.all.get_mut(&component) else { return };
        if queue.done.contains(&root) {
            let what = ClusterFinding::DeliveredAgain { task, root }.of(seen.node);
            return seen.report(broker, what, []);
        }
        let is_first = self.settings.kind == QueueKind::Classic || returns == 0;
        let next = queue.waiting.first().filter(|next| is_first && **next != place).copied();
        if let Some((_, next)) = next {
            let what = ClusterFinding::OutOfTurn { task, root, next }.of(seen.node);
            seen.report(broker.clone(), what, []);
        }
        queue.waiting.remove(&place);
        let other = queue.held.values().find(|other| **other != task).copied();
        if let Some(other) = other.filter(|_| self.settings.single_active_consumer) {
            let what = ClusterFinding::TwoActiveReaders { task, other, root }.of(seen.node);
            seen.report(broker, what, []);
        }
        queue.held.insert(root, task);
    }
}
