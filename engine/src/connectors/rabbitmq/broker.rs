//! The queue broker: sources receive individual records from it and acknowledge each.
//!
//! Each component that reads the input has its own queue, which its tasks share. A task fetches
//! when it has room, and a record counts as delivered once the queue assigns it to the task. A
//! record is requeued when its tuple tree fails or the connection closes. Another task may then
//! receive it while the first is still processing it, so every record is processed at least once.
//!
//! The broker persists only which records are done; producers resend unconfirmed records. After a
//! crash all other records are delivered again in their original order. Those that arrived before
//! the restart are marked as redelivered, as in a classic queue of RabbitMQ.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::{ConnId, Event, Lane};
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use crate::api::topology::{Component, ComponentKind};
use crate::cluster::Cluster;
use crate::connectors::rabbitmq::model::settings::QueueSettings;
use crate::message::fetch::Records;
use crate::message::{Message, acking, not_to};
use crate::model::ids::{ComponentId, Generation, TaskId};
use crate::model::log::InputLog;
use crate::observation::Resource;
use crate::protocol::Cx;
use crate::services::durable_value::DurableValue;
use crate::services::fence::Fence;
use crate::services::replies::Replies;

mod done_records;
mod input_queue;

use done_records::DoneRecords;
use input_queue::{InputQueue, TaskConsumer};

/// CPU time to serve a request.
const REQUEST_CPU: Span = Span::micros(5);
/// Minimum interval between checks for new records.
const MIN_POLL_INTERVAL: Span = Span::millis(1);

/// The queue broker process.
#[derive(Clone, Debug)]
pub struct QueueBroker {
    cluster: Arc<Cluster>,
    log: InputLog,
    fence: Fence,
    replies: Replies,
    queues: SortedMap<ComponentId, InputQueue>,
    /// Durable set of the records that are done.
    done: DurableValue<DoneRecords>,
    /// Time at which the process finished loading its file.
    ready_at: Option<Instant>,
    is_timer_set: bool,
}

impl QueueBroker {
    /// Creates a broker that receives the records of this log.
    pub fn new(cluster: Arc<Cluster>, log: InputLog, settings: QueueSettings) -> Self {
        let prefetch = cluster.recovery.acking().map_or(1, |acking| acking.max_pending);
        let components = cluster.topology.components().iter();
        let spouts = components.filter(|of| matches!(of.kind, ComponentKind::Spout(_)));
        let queue = |spout: &Component| {
            let partitions = spout.partitions.start..spout.partitions.end.min(cluster.partitions);
            (spout.id, InputQueue::new(spout.id, partitions, settings, prefetch))
        };
        QueueBroker {
            queues: spouts.map(queue).collect(),
            cluster,
            log,
            fence: Fence::new(Resource::Broker),
            replies: Replies::default(),
            done: DurableValue::new("broker/acknowledged", "broker/acknowledged.new"),
            ready_at: None,
            is_timer_set: false,
        }
    }

    /// Handles one event.
    pub fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        self.replies.on_event(&event, cx);
        match event {
            Event::Start => {
                self.fence.on_start(cx);
                self.done.start(cx);
            }
            Event::Disk { ticket, result } => {
                match self.done.on_disk(ticket, result.as_ref(), cx) {
                    Ok(Some(before)) => self.done.get().report_new(&before, cx),
                    Ok(None) => {}
                    Err(_) => return cx.exit(),
                }
            }
            Event::Received { conn, .. } if !self.done.is_ready() => return cx.close(conn),
            Event::Received { conn, message, .. } => self.on_message(conn, message, cx),
            Event::Closed { conn, .. } => self.remove_consumers(|reader| reader.conn == conn, cx),
            Event::Timer { .. } => self.is_timer_set = false,
            _ => {}
        }
        if self.done.is_ready() {
            self.advance(cx);
        }
    }

    fn on_message(&mut self, conn: ConnId, message: Message, cx: &mut Cx) {
        match message {
            Message::Fence { generation } => {
                self.fence.raise(generation, cx);
                self.replies.write(conn, Message::FenceRaised { generation }, cx);
                self.remove_consumers(|reader| reader.generation < generation, cx);
            }
            Message::Fetch(fetch) => {
                if let Some(queue) = self.admit(fetch.task, fetch.generation, conn, cx) {
                    queue.on_fetch(conn, &fetch, cx);
                }
            }
            Message::Settle(settlement) => {
                if let Some(queue) = self.admit(settlement.task, settlement.generation, conn, cx) {
                    queue.settle(conn, &settlement, cx);
                }
            }
            // A starting source requests its offsets, but a queue has none.
            Message::CommitOffsets(query) => {
                let acking::Offsets { task, generation, component, request, lane, .. } = *query;
                if self.admit(task, generation, conn, cx).is_some() {
                    let positions = Vec::new();
                    let answer =
                        acking::Offsets { task, generation, component, positions, request, lane };
                    self.replies.write(conn, Message::Offsets(Arc::new(answer)), cx);
                }
            }
            Message::Console(_) | Message::File { .. } | not_to!(broker) => {}
        }
    }

    /// Returns a task's queue if the fence admits its generation.
    fn admit(
        &mut self,
        task: TaskId,
        generation: Generation,
        conn: ConnId,
        cx: &mut Cx,
    ) -> Option<&mut InputQueue> {
        cx.spend(Lane(0), REQUEST_CPU);
        let admitted = self.fence.admits(generation, task, conn, cx);
        let component = self.cluster.topology.component_of(task).id;
        self.queues.get_mut(&component).filter(|_| admitted)
    }

    /// Removes the matching consumers and requeues their unacknowledged records.
    fn remove_consumers(&mut self, is_gone: impl Fn(&TaskConsumer) -> bool, cx: &mut Cx) {
        self.queues.values_mut().for_each(|queue| queue.remove_consumers(&is_gone, cx));
    }

    /// Enqueues new records, replies to waiting fetches, and persists the records that are done.
    fn advance(&mut self, cx: &mut Cx) {
        let ready_at = *self.ready_at.get_or_insert(cx.elapsed());
        let redelivered_until = (cx.incarnation() > 1).then_some(ready_at);
        let mut next = None;
        for queue in self.queues.values_mut() {
            queue.enqueue_arrivals(&self.log, self.done.get(), redelivered_until, cx);
            for (conn, fetch, ranges) in queue.take_replies() {
                let (task, generation, lane) = (fetch.task, fetch.generation, fetch.lane);
                let (log, gone) = (self.log.clone(), Vec::new());
                let records = Records { task, generation, log, ranges, trimmed: gone, lane };
                self.replies.write(conn, Message::Records(Arc::new(records)), cx);
            }
            next = [next, queue.next_event(&self.log)].into_iter().flatten().min();
        }
        if let Some(next) = next.filter(|_| !self.is_timer_set) {
            self.is_timer_set = true;
            cx.set_timer(Lane(0), next.since(cx.elapsed()).max(MIN_POLL_INTERVAL), 0);
        }
        if !self.done.is_writing() && self.queues.values().any(InputQueue::has_newly_done) {
            let mut new = self.done.get().clone();
            self.queues.values_mut().for_each(|queue| queue.drain_done(&mut new));
            self.done.write(new, cx);
        }
    }
}
