//! The queue broker: sources receive records from it one by one, and acknowledge each.
//!
//! Each component that reads the input has a queue of its own, which its tasks share. A task asks
//! for records when it has room; what the queue sets aside for it counts as delivered. What a
//! source holds comes back when its tree of tuples fails, and when the connection ends: another
//! task may receive it then, while the first one is still at work. So every record is processed at
//! least once.
//!
//! The broker keeps on its disk which records are done, and nothing else: producers repeat what it
//! has not confirmed. After a crash all others are delivered again, in their old order, and those
//! that had arrived count as returned (as a classic queue of RabbitMQ marks them).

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
use crate::services::durable_value::KeptValue;
use crate::services::fence::Fence;
use crate::services::replies::Replies;

mod done;
mod input_queue;

use done::AllDone;
use input_queue::{InputQueue, Reader};

/// CPU time to serve a request.
const REQUEST_CPU: Span = Span::micros(5);
/// New records are looked for no more often than this.
const SHORTEST: Span = Span::millis(1);

/// The queue broker process.
#[derive(Clone, Debug)]
pub struct QueueBroker {
    cluster: Arc<Cluster>,
    log: InputLog,
    fence: Fence,
    replies: Replies,
    queues: SortedMap<ComponentId, InputQueue>,
    /// Records that are done, as far as that is durable.
    done: KeptValue<AllDone>,
    /// When the process has read its file.
    began: Option<Instant>,
    /// A timer is set.
    armed: bool,
}

impl QueueBroker {
    /// A broker that receives the records of this log.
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
            done: KeptValue::new("broker/acknowledged", "broker/acknowledged.new"),
            began: None,
            armed: false,
        }
    }

    /// Reacts to one event.
    pub fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        self.replies.on_event(&event, cx);
        match event {
            Event::Start => {
                self.fence.started(cx);
                self.done.start(cx);
            }
            Event::Disk { ticket, result } => {
                match self.done.on_disk(ticket, result.as_ref(), cx) {
                    Ok(Some(before)) => self.done.get().tell(&before, cx),
                    Ok(None) => {}
                    Err(_) => return cx.exit(),
                }
            }
            Event::Received { conn, .. } if !self.done.is_ready() => return cx.close(conn),
            Event::Received { conn, message, .. } => self.received(conn, message, cx),
            Event::Closed { conn, .. } => self.lose(|reader| reader.conn == conn, cx),
            Event::Timer { .. } => self.armed = false,
            _ => {}
        }
        if self.done.is_ready() {
            self.advance(cx);
        }
    }

    fn received(&mut self, conn: ConnId, message: Message, cx: &mut Cx) {
        match message {
            Message::Fence { generation } => {
                self.fence.raise(generation, cx);
                self.replies.write(conn, Message::FenceRaised { generation }, cx);
                self.lose(|reader| reader.generation < generation, cx);
            }
            Message::Fetch(fetch) => {
                if let Some(queue) = self.admit(fetch.task, fetch.generation, conn, cx) {
                    queue.ask(conn, &fetch, cx);
                }
            }
            Message::Settle(of) => {
                if let Some(queue) = self.admit(of.task, of.generation, conn, cx) {
                    queue.settle(conn, &of, cx);
                }
            }
            // A source that starts asks for its positions. A queue has none.
            Message::CommitOffsets(asked) => {
                let acking::Offsets { task, generation, component, request, lane, .. } = *asked;
                if self.admit(task, generation, conn, cx).is_some() {
                    let positions = Vec::new();
                    let answer =
                        acking::Offsets { task, generation, component, positions, request, lane };
                    self.replies.write(conn, Message::Offsets(Arc::new(answer)), cx);
                }
            }
            Message::Console(_)
            | Message::Replicated(_)
            | Message::File { .. }
            | not_to!(broker) => {}
        }
    }

    /// The queue of a task that may use it.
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

    /// Some readers are gone: what they held comes back.
    fn lose(&mut self, is_gone: impl Fn(&Reader) -> bool, cx: &mut Cx) {
        self.queues.values_mut().for_each(|queue| queue.lose(&is_gone, cx));
    }

    /// Puts new records into the queues, answers who waits for some, and writes down what is done.
    fn advance(&mut self, cx: &mut Cx) {
        let began = *self.began.get_or_insert(cx.elapsed());
        let returns_until = (cx.incarnation() > 1).then_some(began);
        let mut next = None;
        for queue in self.queues.values_mut() {
            queue.receive(&self.log, self.done.get(), returns_until, cx);
            for (conn, fetch, ranges) in queue.answers() {
                let (task, generation, lane) = (fetch.task, fetch.generation, fetch.lane);
                let (log, gone) = (self.log.clone(), Vec::new());
                let records = Records { task, generation, log, ranges, gone, lane };
                self.replies.write(conn, Message::Records(Arc::new(records)), cx);
            }
            next = [next, queue.next_event(&self.log)].into_iter().flatten().min();
        }
        if let Some(next) = next.filter(|_| !self.armed) {
            self.armed = true;
            cx.set_timer(Lane(0), next.since(cx.elapsed()).max(SHORTEST), 0);
        }
        if !self.done.is_writing() && self.queues.values().any(InputQueue::has_news) {
            let mut new = self.done.get().clone();
            self.queues.values_mut().for_each(|queue| queue.note_done(&mut new));
            self.done.write(new, cx);
        }
    }
}
