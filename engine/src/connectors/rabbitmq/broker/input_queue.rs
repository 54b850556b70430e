//! The input queue of one component: its records from arrival until they are done, and the tasks
//! that consume them.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

use stormglass_sim::node::ConnId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Instant;

use super::done_records::DoneRecords;
use crate::connectors::rabbitmq::bugs;
use crate::connectors::rabbitmq::model::messages::{
    ConsumerId, DeliveryTag, MessageProperties, Queue, QueueEvent,
};
use crate::connectors::rabbitmq::model::settings::{QueueOverflow, QueueSettings};
use crate::message::fetch::Fetch;
use crate::message::queue::Settlement;
use crate::model::ids::{ComponentId, Generation, Partition, Root, TaskId};
use crate::model::log::InputLog;
use crate::observation::Observation;
use crate::observation::queue::QueueBrokerEvent;
use crate::protocol::Cx;

/// The queue of a component.
#[derive(Clone, Debug)]
pub(super) struct InputQueue {
    component: ComponentId,
    settings: QueueSettings,
    /// Maximum number of unacknowledged records per task.
    prefetch: u32,
    queue: Queue<Root>,
    /// Next record to arrive in each partition.
    next: Vec<Root>,
    consumers: Vec<TaskConsumer>,
    /// Number of consumers that have ever joined.
    joined: u32,
    /// Records that are done but not yet persisted.
    newly_done: Vec<Root>,
}

/// A task that consumes the queue over one connection.
#[derive(Clone, Debug)]
pub(super) struct TaskConsumer {
    pub(super) conn: ConnId,
    pub(super) generation: Generation,
    id: ConsumerId,
    task: TaskId,
    unacked: SortedMap<Root, DeliveryTag>,
    /// Records assigned to the task but not yet sent.
    unsent: VecDeque<Root>,
    pending_fetch: Option<Arc<Fetch>>,
}

/// Records for a consumer, as (partition, start offset, end offset).
type Ranges = Vec<(Partition, u64, u64)>;

impl InputQueue {
    /// Creates the queue of a component that reads these partitions.
    pub(super) fn new(
        component: ComponentId,
        partitions: Range<u16>,
        settings: QueueSettings,
        prefetch: u32,
    ) -> Self {
        InputQueue {
            component,
            settings,
            prefetch,
            queue: Queue::new(settings),
            next: partitions.map(|partition| Root::new(Partition(partition), 0)).collect(),
            consumers: Vec::new(),
            joined: 0,
            newly_done: Vec::new(),
        }
    }

    fn find_consumer(&mut self, conn: ConnId, task: TaskId) -> Option<&mut TaskConsumer> {
        self.consumers.iter_mut().find(|reader| reader.conn == conn && reader.task == task)
    }

    /// Handles a task's fetch. The first fetch registers the task as a consumer.
    pub(super) fn on_fetch(&mut self, conn: ConnId, fetch: &Arc<Fetch>, cx: &mut Cx) {
        let &Fetch { task, generation, .. } = &**fetch;
        let pending_fetch = Some(Arc::clone(fetch));
        if let Some(reader) = self.find_consumer(conn, task) {
            reader.pending_fetch = pending_fetch;
            return;
        }
        self.joined += 1;
        let (id, unacked, unsent) = (ConsumerId(self.joined), SortedMap::new(), VecDeque::new());
        self.consumers.push(TaskConsumer {
            conn,
            generation,
            id,
            task,
            unacked,
            unsent,
            pending_fetch,
        });
        self.queue.consume(id, Some(self.prefetch), 0, cx.elapsed());
        self.drain_events(cx);
    }

    /// Handles a task's acknowledgements and requeues. Ignores records that the task does not hold,
    /// which were requeued when its connection closed.
    pub(super) fn settle(&mut self, conn: ConnId, settlement: &Settlement, cx: &mut Cx) {
        let Some(reader) = self.find_consumer(conn, settlement.task) else { return };
        let id = reader.id;
        let mut take = |roots: &[Root]| -> Vec<(Root, DeliveryTag)> {
            let held = roots.iter().filter_map(|root| Some((*root, reader.unacked.remove(root)?)));
            held.collect()
        };
        let (mut done, returned) = (take(&settlement.acknowledged), take(&settlement.returned));
        if let Some(last) = done.iter().map(|(_, tag)| *tag).max()
            && reader.unacked.values().any(|tag| *tag < last)
            && cx.bug(bugs::ACKNOWLEDGED_UP_TO)
        {
            done.extend(
                reader.unacked.iter().filter(|(_, tag)| **tag < last).map(|(r, t)| (*r, *t)),
            );
            reader.unacked.retain(|_, tag| *tag > last);
        }
        let tags = |all: &[(Root, DeliveryTag)]| -> Vec<DeliveryTag> {
            all.iter().map(|(_, tag)| *tag).collect()
        };
        for &(root, _) in &done {
            let component = self.component;
            cx.observe(Observation::Queue(QueueBrokerEvent::Settled { component, root }));
            self.newly_done.push(root);
        }
        self.queue.acknowledge(id, &tags(&done), cx.elapsed());
        self.drain_events(cx);
        self.report_requeued(returned.iter().map(|(root, _)| *root), cx);
        self.queue.requeue(id, &tags(&returned), cx.elapsed());
        self.drain_events(cx);
    }

    /// Removes the matching consumers and requeues their unacknowledged records.
    pub(super) fn remove_consumers(
        &mut self,
        is_gone: impl Fn(&TaskConsumer) -> bool,
        cx: &mut Cx,
    ) {
        let now = cx.elapsed();
        let (gone, stay) = core::mem::take(&mut self.consumers).into_iter().partition(is_gone);
        self.consumers = stay;
        let gone: Vec<TaskConsumer> = gone;
        let mut to_republish = Vec::new();
        for TaskConsumer { id, unacked: held, .. } in
            gone.iter().filter(|reader| !reader.unacked.is_empty())
        {
            let tags: Vec<DeliveryTag> = held.values().copied().collect();
            if cx.bug(bugs::HELD_RECORDS_DROPPED) {
                self.queue.acknowledge(*id, &tags, now);
                self.newly_done.extend(held.keys().copied());
                continue;
            }
            self.report_requeued(held.keys().copied(), cx);
            if cx.bug(bugs::RETURNED_BEHIND_OTHERS) {
                self.queue.acknowledge(*id, &tags, now);
                to_republish.extend(held.keys().copied());
            }
        }
        let ids: Vec<ConsumerId> = gone.iter().map(|reader| reader.id).collect();
        self.queue.leave_together(&ids, now);
        for root in to_republish {
            let properties = MessageProperties { requeues: 1, ..MessageProperties::default() };
            self.queue.publish(root, properties, now);
        }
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
        while let Some((arrival, at)) = self.next_arrival(log).filter(|(next, _)| *next <= now) {
            let root = self.next[at];
            let is_done = done.contains(self.component, root)
                && !(redelivered_until.is_some() && cx.bug(bugs::ACKNOWLEDGEMENT_FORGOTTEN));
            let record = &log.partitions[usize::from(root.partition().0)].records();
            let size = record[root.offset() as usize].text.len() as u64;
            let requeues = u32::from(redelivered_until.is_some_and(|until| arrival <= until));
            let properties = MessageProperties { size, requeues, ..MessageProperties::default() };
            if !is_done
                && !self.queue.publish(root, properties, arrival)
                && self.settings.overflow == QueueOverflow::RejectPublish
            {
                // The producer retries later.
                break;
            }
            self.next[at] = Root::new(root.partition(), root.offset() + 1);
        }
        self.queue.expire(now);
        self.drain_events(cx);
    }

    /// Returns the arrival time of the next record and the index of its partition.
    fn next_arrival(&self, log: &InputLog) -> Option<(Instant, usize)> {
        let arrival = |(at, next): (usize, &Root)| {
            let records = log.partitions[usize::from(next.partition().0)].records();
            Some((records.get(next.offset() as usize)?.arrival, at))
        };
        self.next.iter().enumerate().filter_map(arrival).min()
    }

    /// Processes and reports the queue's deliveries and dead letters.
    fn drain_events(&mut self, cx: &mut Cx) {
        let component = self.component;
        for event in self.queue.take_events() {
            let observation = match event {
                QueueEvent::Delivered(id, tag, delivery) => {
                    let reader = self.consumers.iter_mut().find(|reader| reader.id == id);
                    let Some(reader) = reader else { continue };
                    let (root, returns) = (delivery.message, delivery.requeues);
                    reader.unacked.insert(root, tag);
                    reader.unsent.push_back(root);
                    let TaskConsumer { task, generation, .. } = *reader;
                    QueueBrokerEvent::Delivered { task, generation, root, returns }
                }
                QueueEvent::DeadLettered(root, reason) => {
                    self.newly_done.push(root);
                    QueueBrokerEvent::Died { component, root, reason }
                }
            };
            cx.observe(Observation::Queue(observation));
        }
    }

    /// Returns the replies to all pending fetches for which there are records.
    pub(super) fn take_replies(&mut self) -> Vec<(ConnId, Arc<Fetch>, Ranges)> {
        let mut replies = Vec::new();
        for reader in self.consumers.iter_mut().filter(|reader| !reader.unsent.is_empty()) {
            let Some(fetch) = reader.pending_fetch.take() else { continue };
            let mut ranges: Ranges = Vec::new();
            let count = reader.unsent.len().min(fetch.limit as usize);
            for root in reader.unsent.drain(..count) {
                match ranges.last_mut() {
                    Some((of, _, end)) if (*of, *end) == (root.partition(), root.offset()) => {
                        *end += 1;
                    }
                    _ => ranges.push((root.partition(), root.offset(), root.offset() + 1)),
                }
            }
            replies.push((reader.conn, fetch, ranges));
        }
        replies
    }

    /// Returns the next time at which a record expires, or arrives for a waiting task.
    pub(super) fn next_event(&self, log: &InputLog) -> Option<Instant> {
        let waits = self.consumers.iter().any(|reader| reader.pending_fetch.is_some());
        let arrival = self.next_arrival(log).filter(|_| waits).map(|(arrival, _)| arrival);
        [arrival, self.queue.next_expiry()].into_iter().flatten().min()
    }

    /// Whether any record is done but not yet persisted.
    pub(super) fn has_newly_done(&self) -> bool {
        !self.newly_done.is_empty()
    }

    /// Moves the newly finished records into `done`.
    pub(super) fn drain_done(&mut self, done: &mut DoneRecords) {
        self.newly_done.drain(..).for_each(|root| done.mark(self.component, root));
    }
}
