//! The queue of one component: records from their arrival until they are done, and the tasks that
//! read them.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

use stormglass_sim::node::ConnId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Instant;

use super::done::AllDone;
use crate::connectors::rabbitmq::model::messages::{
    ConsumerId, DeliveryTag, MessageProperties, Queue, QueueEvent,
};
use crate::connectors::rabbitmq::model::settings::{QueueOverflow, QueueSettings};
use crate::message::fetch::Fetch;
use crate::message::queue::Settlement;
use crate::model::ids::{ComponentId, Generation, Partition, Root, TaskId};
use crate::model::log::InputLog;
use crate::observation::Observation;
use crate::observation::queue::Queueing;
use crate::planted::PlantedBug;
use crate::protocol::Cx;

/// The queue of a component.
#[derive(Clone, Debug)]
pub(super) struct InputQueue {
    component: ComponentId,
    settings: QueueSettings,
    /// Number of records that a task may hold.
    prefetch: u32,
    queue: Queue<Root>,
    /// The record of each partition that arrives next.
    next: Vec<Root>,
    readers: Vec<Reader>,
    /// Number of readers that there ever were.
    joined: u32,
    /// What is done and has not been written down.
    news: Vec<Root>,
}

/// A task that reads, by one connection.
#[derive(Clone, Debug)]
pub(super) struct Reader {
    pub(super) conn: ConnId,
    pub(super) generation: Generation,
    id: ConsumerId,
    task: TaskId,
    held: SortedMap<Root, DeliveryTag>,
    /// What it holds and has not been sent.
    ready: VecDeque<Root>,
    /// Its request, until it is answered.
    asked: Option<Arc<Fetch>>,
}

/// Records for a reader: partition, first offset, one past the last.
type Ranges = Vec<(Partition, u64, u64)>;

impl InputQueue {
    /// The queue of a component that reads these partitions.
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
            readers: Vec::new(),
            joined: 0,
            news: Vec::new(),
        }
    }

    fn reader(&mut self, conn: ConnId, task: TaskId) -> Option<&mut Reader> {
        self.readers.iter_mut().find(|reader| reader.conn == conn && reader.task == task)
    }

    /// A task asks for records. It is a consumer from its first request on.
    pub(super) fn ask(&mut self, conn: ConnId, fetch: &Arc<Fetch>, cx: &mut Cx) {
        let &Fetch { task, generation, .. } = &**fetch;
        let asked = Some(Arc::clone(fetch));
        if let Some(reader) = self.reader(conn, task) {
            reader.asked = asked;
            return;
        }
        self.joined += 1;
        let (id, held, ready) = (ConsumerId(self.joined), SortedMap::new(), VecDeque::new());
        self.readers.push(Reader { conn, generation, id, task, held, ready, asked });
        self.queue.consume(id, Some(self.prefetch), 0, cx.elapsed());
        self.listen(cx);
    }

    /// A task says what became of records. Those that it does not hold are ignored: they came back
    /// when its connection ended.
    pub(super) fn settle(&mut self, conn: ConnId, of: &Settlement, cx: &mut Cx) {
        let Some(reader) = self.reader(conn, of.task) else { return };
        let id = reader.id;
        let mut take = |roots: &[Root]| -> Vec<(Root, DeliveryTag)> {
            let held = roots.iter().filter_map(|root| Some((*root, reader.held.remove(root)?)));
            held.collect()
        };
        let (mut done, returned) = (take(&of.acknowledged), take(&of.returned));
        if let Some(last) = done.iter().map(|(_, tag)| *tag).max()
            && reader.held.values().any(|tag| *tag < last)
            && cx.bug(PlantedBug::AcknowledgedUpTo)
        {
            done.extend(reader.held.iter().filter(|(_, tag)| **tag < last).map(|(r, t)| (*r, *t)));
            reader.held.retain(|_, tag| *tag > last);
        }
        let tags = |all: &[(Root, DeliveryTag)]| -> Vec<DeliveryTag> {
            all.iter().map(|(_, tag)| *tag).collect()
        };
        for &(root, _) in &done {
            let component = self.component;
            cx.observe(Observation::Queue(Queueing::Settled { component, root }));
            self.news.push(root);
        }
        self.queue.acknowledge(id, &tags(&done), cx.elapsed());
        self.listen(cx);
        self.returned(returned.iter().map(|(root, _)| *root), cx);
        self.queue.give_back(id, &tags(&returned), cx.elapsed());
        self.listen(cx);
    }

    /// Some readers are gone: what they held comes back.
    pub(super) fn lose(&mut self, is_gone: impl Fn(&Reader) -> bool, cx: &mut Cx) {
        let now = cx.elapsed();
        let (gone, stay) = core::mem::take(&mut self.readers).into_iter().partition(is_gone);
        self.readers = stay;
        let gone: Vec<Reader> = gone;
        let mut behind = Vec::new();
        for Reader { id, held, .. } in gone.iter().filter(|reader| !reader.held.is_empty()) {
            let tags: Vec<DeliveryTag> = held.values().copied().collect();
            if cx.bug(PlantedBug::HeldRecordsDropped) {
                self.queue.acknowledge(*id, &tags, now);
                self.news.extend(held.keys().copied());
                continue;
            }
            self.returned(held.keys().copied(), cx);
            if cx.bug(PlantedBug::ReturnedBehindOthers) {
                self.queue.acknowledge(*id, &tags, now);
                behind.extend(held.keys().copied());
            }
        }
        let ids: Vec<ConsumerId> = gone.iter().map(|reader| reader.id).collect();
        self.queue.leave_together(&ids, now);
        for root in behind {
            let properties = MessageProperties { returns: 1, ..MessageProperties::default() };
            self.queue.publish(root, properties, now);
        }
        self.listen(cx);
    }

    fn returned(&self, all: impl Iterator<Item = Root>, cx: &mut Cx) {
        let component = self.component;
        for root in all {
            cx.observe(Observation::Queue(Queueing::Returned { component, root }));
        }
    }

    /// Takes the records that have arrived, and are not done, in the order of their arrival. Those
    /// from before `returns_until` may have been delivered by an earlier life of the broker.
    pub(super) fn receive(
        &mut self,
        log: &InputLog,
        done: &AllDone,
        returns_until: Option<Instant>,
        cx: &mut Cx,
    ) {
        let now = cx.elapsed();
        while let Some((arrival, at)) = self.next_arrival(log).filter(|(next, _)| *next <= now) {
            let root = self.next[at];
            let is_done = done.has(self.component, root)
                && !(returns_until.is_some() && cx.bug(PlantedBug::AcknowledgementForgotten));
            let record = &log.partitions[usize::from(root.partition().0)].records();
            let size = record[root.offset() as usize].text.len() as u64;
            let returns = u32::from(returns_until.is_some_and(|until| arrival <= until));
            let properties = MessageProperties { size, returns, ..MessageProperties::default() };
            if !is_done
                && !self.queue.publish(root, properties, arrival)
                && self.settings.overflow == QueueOverflow::RejectPublish
            {
                // Its producer tries again.
                break;
            }
            self.next[at] = Root::new(root.partition(), root.offset() + 1);
        }
        self.queue.expire(now);
        self.listen(cx);
    }

    /// When the next record arrives, and at which place its partition is.
    fn next_arrival(&self, log: &InputLog) -> Option<(Instant, usize)> {
        let arrival = |(at, next): (usize, &Root)| {
            let records = log.partitions[usize::from(next.partition().0)].records();
            Some((records.get(next.offset() as usize)?.arrival, at))
        };
        self.next.iter().enumerate().filter_map(arrival).min()
    }

    /// Takes note of what the queue has done.
    fn listen(&mut self, cx: &mut Cx) {
        let component = self.component;
        for event in self.queue.take_events() {
            let told = match event {
                QueueEvent::Delivered(id, tag, delivery) => {
                    let reader = self.readers.iter_mut().find(|reader| reader.id == id);
                    let Some(reader) = reader else { continue };
                    let (root, returns) = (delivery.message, delivery.returns);
                    reader.held.insert(root, tag);
                    reader.ready.push_back(root);
                    let Reader { task, generation, .. } = *reader;
                    Queueing::Delivered { task, generation, root, returns }
                }
                QueueEvent::Died(root, reason) => {
                    self.news.push(root);
                    Queueing::Died { component, root, reason }
                }
            };
            cx.observe(Observation::Queue(told));
        }
    }

    /// Answers for those who have asked, and for whom there is something.
    pub(super) fn answers(&mut self) -> Vec<(ConnId, Arc<Fetch>, Ranges)> {
        let mut answers = Vec::new();
        for reader in self.readers.iter_mut().filter(|reader| !reader.ready.is_empty()) {
            let Some(fetch) = reader.asked.take() else { continue };
            let mut ranges: Ranges = Vec::new();
            let count = reader.ready.len().min(fetch.limit as usize);
            for root in reader.ready.drain(..count) {
                match ranges.last_mut() {
                    Some((of, _, end)) if (*of, *end) == (root.partition(), root.offset()) => {
                        *end += 1;
                    }
                    _ => ranges.push((root.partition(), root.offset(), root.offset() + 1)),
                }
            }
            answers.push((reader.conn, fetch, ranges));
        }
        answers
    }

    /// When there may be something for a task that waits, or something expires.
    pub(super) fn next_event(&self, log: &InputLog) -> Option<Instant> {
        let waits = self.readers.iter().any(|reader| reader.asked.is_some());
        let arrival = self.next_arrival(log).filter(|_| waits).map(|(arrival, _)| arrival);
        [arrival, self.queue.next_expiry()].into_iter().flatten().min()
    }

    /// Whether something is done that was not written down.
    pub(super) fn has_news(&self) -> bool {
        !self.news.is_empty()
    }

    /// Writes down what is done.
    pub(super) fn note_done(&mut self, all: &mut AllDone) {
        self.news.drain(..).for_each(|root| all.mark(self.component, root));
    }
}
