//! An input queue: its records from arrival until they are done, and the tasks that consume them.
//!
//! A record is *done* once it is acknowledged or dead-lettered. A `Root` identifies a record by
//! partition and offset. To *settle* a record is to acknowledge or requeue it.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use core::ops::Range;

use stormglass_api::ids::{ComponentId, Partition, Root, TaskId};
use stormglass_api::log::InputLog;
use stormglass_api::planted::BugSwitches;
use stormglass_api::topology::Component;
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::service::ClientId;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::queue::{DeathReason, QueueBrokerEvent};
use stormglass_sim::node::ConnId;
use stormglass_sim::time::Instant;

use crate::rabbitmq::bugs;
use crate::rabbitmq::checker::{Admission, BrokerReport, Offer};
use crate::rabbitmq::model::messages::{
    ConsumerId, DeliveryTag, MessageProperties, Queue, QueueEvent,
};
use crate::rabbitmq::model::settings::{QueueKind, QueueOverflow, QueueSettings};
use crate::rabbitmq::source::Settlement;
use crate::rabbitmq::storage::StorageRequest;
use crate::rabbitmq::storage::done_records::DoneRecords;

/// The records, the consumers and the settings of a queue.
#[derive(Debug)]
pub(super) struct QueueDeclaration {
    pub(super) component: ComponentId,
    pub(super) partitions: Range<u16>,
    /// Partition whose reader is the queue's only consumer; `None` if all tasks of the component
    /// consume it.
    pub(super) exclusive: Option<Partition>,
    pub(super) settings: QueueSettings,
    /// Maximum number of unacknowledged records per task.
    pub(super) prefetch: Option<u32>,
    /// Whether a record is removed when it is sent.
    pub(super) is_auto_ack: bool,
    /// Whether the queue receives records before it has a consumer. False for a spout that an
    /// upgrade adds.
    pub(super) is_bound: bool,
}

#[derive(Clone, Debug)]
pub(super) struct InputQueue {
    /// Storage id of the spout.
    pub(super) component: ComponentId,
    pub(super) is_bound: bool,
    exclusive: Option<Partition>,
    settings: QueueSettings,
    prefetch: Option<u32>,
    is_auto_ack: bool,
    queue: Queue<Root>,
    /// Next record to arrive in each partition.
    next: Vec<Root>,
    consumers: Vec<TaskConsumer>,
    /// Number of consumers that have ever joined.
    joined: u32,
    /// Records that are done but not yet persisted.
    newly_done: Vec<Root>,
}

/// A task that consumes the queue over its connection.
#[derive(Clone, Debug)]
pub(super) struct TaskConsumer {
    pub(super) conn: ConnId,
    pub(super) client: ClientId,
    id: ConsumerId,
    unacked: BTreeMap<Root, DeliveryTag>,
    /// Records assigned to the task but not yet sent.
    unsent: VecDeque<Root>,
    /// With automatic acks: records that are sent as soon as their removal is durable.
    removing: Vec<Root>,
}

impl InputQueue {
    pub(super) fn new(declaration: QueueDeclaration, switches: &BugSwitches, cx: &mut Cx) -> Self {
        let QueueDeclaration {
            component,
            partitions,
            exclusive,
            settings,
            prefetch,
            is_auto_ack,
            is_bound,
        } = declaration;
        cx.detail(&BrokerReport::Declared { spout: component, partitions: partitions.clone() });
        InputQueue {
            component,
            is_bound,
            exclusive,
            settings,
            prefetch,
            is_auto_ack,
            queue: Queue::new(settings).with_bugs(switches.clone()),
            next: partitions.map(|partition| Root::new(Partition(partition), 0)).collect(),
            consumers: Vec::new(),
            joined: 0,
            newly_done: Vec::new(),
        }
    }

    pub(super) fn is_consumed_by(&self, spout: &Component, task: TaskId) -> bool {
        let reads = |partition| spout.reader_of(partition) == Some(task.0 - spout.first_task.0);
        self.exclusive.is_none_or(reads)
    }

    fn consumer(&mut self, conn: ConnId) -> Option<&mut TaskConsumer> {
        self.consumers.iter_mut().find(|consumer| consumer.conn == conn)
    }

    /// Registers a connection as a consumer, unless it is one.
    pub(super) fn subscribe(&mut self, conn: ConnId, client: ClientId, cx: &mut Cx) {
        if self.consumer(conn).is_some() {
            return;
        }
        self.joined += 1;
        self.is_bound = true;
        let id = ConsumerId(self.joined);
        let (unacked, unsent, removing) = Default::default();
        self.consumers.push(TaskConsumer { conn, client, id, unacked, unsent, removing });
        self.queue.consume(id, self.prefetch, 0, cx.elapsed());
        self.drain_events(cx);
    }

    /// Acknowledges or requeues records. Ignores those that the connection does not hold.
    pub(super) fn settle(&mut self, conn: ConnId, settlement: &Settlement, cx: &mut Cx) {
        let Some(TaskConsumer { id, unacked, .. }) = self.consumer(conn) else { return };
        let (Settlement::Acknowledge(records) | Settlement::Requeue(records)) = settlement;
        let mut held: Vec<_> =
            records.iter().filter_map(|root| unacked.remove_entry(root)).collect();
        let acknowledges = matches!(settlement, Settlement::Acknowledge(_));
        // Planted bug: also acknowledge all earlier deliveries.
        if let Some(last) = held.iter().map(|(_, tag)| *tag).max()
            && acknowledges
            && unacked.values().any(|tag| *tag < last)
            && cx.bug(bugs::ACKNOWLEDGED_UP_TO)
        {
            held.extend(unacked.iter().filter(|(_, tag)| **tag < last).map(|(r, t)| (*r, *t)));
            unacked.retain(|_, tag| *tag > last);
        }
        let id = *id;
        let (roots, tags): (Vec<_>, Vec<_>) = held.into_iter().unzip();
        if acknowledges {
            for root in roots {
                let component = self.component;
                cx.observe(Observation::Queue(QueueBrokerEvent::Settled { component, root }));
                self.newly_done.push(root);
            }
            self.queue.acknowledge(id, &tags, cx.elapsed());
        } else {
            cx.detail(&BrokerReport::Nacked);
            self.report_requeued(roots.into_iter(), cx);
            self.queue.requeue(id, &tags, cx.elapsed());
        }
        self.drain_events(cx);
    }

    /// Removes the matching consumers and requeues their unacknowledged records.
    pub(super) fn remove_consumers(
        &mut self,
        is_gone: impl Fn(&TaskConsumer) -> bool,
        cx: &mut Cx,
    ) {
        let gone: Vec<_> = self.consumers.extract_if(.., |consumer| is_gone(consumer)).collect();
        for TaskConsumer { id, unacked, .. } in
            gone.iter().filter(|consumer| !consumer.unacked.is_empty())
        {
            if cx.bug(bugs::HELD_RECORDS_DROPPED) {
                // Cancel all departing consumers first, so that freed credit delivers no record to
                // one of them.
                gone.iter().rev().for_each(|other| self.queue.cancel(other.id, cx.elapsed()));
                let tags: Vec<DeliveryTag> = unacked.values().copied().collect();
                self.queue.acknowledge(*id, &tags, cx.elapsed());
                self.newly_done.extend(unacked.keys().copied());
            } else {
                self.report_requeued(unacked.keys().copied(), cx);
            }
        }
        let ids: Vec<ConsumerId> = gone.iter().map(|consumer| consumer.id).collect();
        self.queue.leave(&ids, cx.elapsed());
        self.drain_events(cx);
    }

    fn report_requeued(&self, roots: impl Iterator<Item = Root>, cx: &mut Cx) {
        let component = self.component;
        for root in roots {
            cx.observe(Observation::Queue(QueueBrokerEvent::Returned { component, root }));
        }
    }

    /// Enqueues the records that have arrived and are not done, in order of arrival. Records that
    /// arrived by `redelivered_until` may have been delivered by an earlier incarnation of the
    /// broker.
    pub(super) fn enqueue_arrivals(
        &mut self,
        log: &InputLog,
        done: &DoneRecords,
        redelivered_until: Option<Instant>,
        cx: &mut Cx,
    ) {
        let now = cx.elapsed();
        while let Some((arrival, index)) = self.next_arrival(log).filter(|(next, _)| *next <= now) {
            let root = self.next[index];
            let is_done = done.contains(self.component, root)
                && !(redelivered_until.is_some() && cx.bug(bugs::ACKNOWLEDGEMENT_FORGOTTEN));
            let record = log.partitions[usize::from(root.partition().0)].record(root.offset());
            let size = record.map_or(0, |record| record.text.len() as u64);
            let requeues = u32::from(redelivered_until.is_some_and(|until| arrival <= until));
            let properties = MessageProperties { size, requeues, ..MessageProperties::default() };
            if !is_done
                && self.offer(root, properties, arrival, cx) == Admission::Refused
                && self.settings.overflow == QueueOverflow::RejectPublish
            {
                if self.settings.kind == QueueKind::Quorum || !self.queue.is_empty() {
                    // The producer retries later.
                    break;
                }
                self.give_up(root, cx);
            }
            self.next[index] = Root::new(root.partition(), root.offset() + 1);
        }
        self.queue.expire(now);
        self.drain_events(cx);
        self.assert_consumers_served();
    }

    /// Asserts that no credit or record is forgotten, and that only active consumers get records.
    fn assert_consumers_served(&self) {
        for (rank, TaskConsumer { id, unacked, .. }) in self.consumers.iter().enumerate() {
            let holds_none = self.queue.unacked(*id).next().is_none();
            assert_eq!(holds_none, unacked.is_empty(), "a queue holds only unsettled records");
            if self.settings.single_active_consumer && rank > 0 {
                assert!(holds_none, "the oldest consumer is the single active one");
            } else {
                assert!(
                    self.queue.is_empty()
                        || self.prefetch.is_some_and(|max| unacked.len() >= max as usize),
                    "no record waits while a consumer has credit"
                );
            }
        }
    }

    /// Dead-letters a record that would not fit even into the empty queue.
    fn give_up(&mut self, root: Root, cx: &mut Cx) {
        self.newly_done.push(root);
        let (component, reason) = (self.component, DeathReason::MaxLength);
        cx.observe(Observation::Queue(QueueBrokerEvent::Died { component, root, reason }));
    }

    /// Publishes a new record, or restores one that an earlier incarnation may have accepted.
    fn offer(
        &mut self,
        root: Root,
        properties: MessageProperties,
        arrival: Instant,
        cx: &mut Cx,
    ) -> Admission {
        self.queue.expire(arrival);
        self.drain_events(cx);
        let admission = if properties.requeues > 0 {
            self.queue.admit(root, properties, arrival);
            Admission::Restored
        } else if self.queue.publish(root, properties, arrival) {
            Admission::Accepted
        } else {
            Admission::Refused
        };
        let offer = Offer { root, bytes: properties.size, arrival, admission };
        cx.detail(&BrokerReport::Offered { spout: self.component, offer });
        admission
    }

    /// Returns the arrival time of the next record and the index of its partition.
    fn next_arrival(&self, log: &InputLog) -> Option<(Instant, usize)> {
        let arrival = |(index, next): (usize, &Root)| {
            Some((log.partitions[usize::from(next.partition().0)].arrival(next.offset())?, index))
        };
        self.next.iter().enumerate().filter_map(arrival).min()
    }

    /// Processes and reports the queue's deliveries and dead letters.
    fn drain_events(&mut self, cx: &mut Cx) {
        let component = self.component;
        // A message over the delivery limit frees two credits, as in RabbitMQ.
        let prefetch = self.prefetch.filter(|_| self.settings.delivery_limit.is_none());
        for event in self.queue.take_events() {
            let observation = match event {
                QueueEvent::Delivered(id, tag, delivery) => {
                    let reader = self.consumers.iter_mut().find(|reader| reader.id == id);
                    let Some(reader) = reader else { continue };
                    let (root, returns) = (delivery.message, delivery.requeues);
                    reader.unacked.insert(root, tag);
                    let held = reader.unacked.len() as u32;
                    assert!(prefetch.is_none_or(|max| held <= max), "a delivery needs credit");
                    reader.unsent.push_back(root);
                    let ClientId { task, generation, .. } = reader.client;
                    QueueBrokerEvent::Delivered { task, generation, root, returns }
                }
                QueueEvent::DeadLettered(root, reason) => {
                    self.newly_done.push(root);
                    QueueBrokerEvent::Died { component, root, reason }
                }
                QueueEvent::BugReached(bug) => {
                    cx.bug(bug);
                    continue;
                }
            };
            cx.observe(Observation::Queue(observation));
        }
    }

    /// Adds up to `limit` records for a connection to `ranges`, as (partition, start, end).
    pub(super) fn take_unsent(
        &mut self,
        conn: ConnId,
        limit: u32,
        done: &DoneRecords,
        ranges: &mut Vec<(Partition, u64, u64)>,
        cx: &mut Cx,
    ) {
        let (component, is_auto_ack) = (self.component, self.is_auto_ack);
        let Some(TaskConsumer { unsent, removing, .. }) = self.consumer(conn) else { return };
        // With automatic acks, records are first acknowledged, and are sent by a later call once
        // their removal is durable.
        let records = if removing.is_empty() {
            let next: Vec<Root> = unsent.drain(..unsent.len().min(limit as usize)).collect();
            if is_auto_ack && !next.is_empty() {
                removing.clone_from(&next);
                return self.settle(conn, &Settlement::Acknowledge(next), cx);
            }
            next
        } else if removing.iter().all(|root| done.contains(component, *root)) {
            core::mem::take(removing)
        } else {
            return;
        };
        for root in records {
            let (partition, offset) = (root.partition(), root.offset());
            match ranges.last_mut() {
                Some((last, _, end)) if *last == partition && *end == offset => *end += 1,
                _ => ranges.push((partition, offset, offset + 1)),
            }
        }
    }

    /// Returns the next time at which a record expires, or arrives for a waiting connection.
    pub(super) fn next_event(
        &self,
        log: &InputLog,
        is_waiting: impl Fn(ConnId) -> bool,
    ) -> Option<Instant> {
        let waits = self.consumers.iter().any(|consumer| is_waiting(consumer.conn));
        let arrival = self.next_arrival(log).filter(|_| waits).map(|(arrival, _)| arrival);
        [arrival, self.queue.next_expiry()].into_iter().flatten().min()
    }

    /// Returns the request that persists the records that are newly done, if there are any.
    pub(super) fn take_removal(&mut self) -> Option<StorageRequest> {
        let records = core::mem::take(&mut self.newly_done);
        (!records.is_empty()).then_some(StorageRequest::Remove(self.component, records))
    }
}
