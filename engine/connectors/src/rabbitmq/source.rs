//! The RabbitMQ source readers.
//!
//! With acking, the tasks of a spout share one queue. Checkpoints and watermarks need to know which
//! task receives a record again, so then each partition is a queue with a single active consumer.
//! Flink's `RMQSource` likewise is exactly-once only as the only consumer of its queue.
//!
//! A `Root` identifies a record by partition and offset.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use stormglass_api::codec::Encode;
use stormglass_api::ids::{Partition, Root};
use stormglass_api::topology::SourceKind;
use stormglass_cluster::connector::client::ClientEvent;
use stormglass_cluster::connector::source::{OffsetCommitter, SourceContext, SourceReader};
use stormglass_cluster::message::acking::{Offsets, OffsetsRequest};
use stormglass_cluster::message::fetch::{Fetch, Records};
use stormglass_cluster::message::service::MessageBody;
use stormglass_cluster::quiet::TimerRole;
use stormglass_sim::node::TimerId;
use stormglass_sim::sorted::SortedMap;

/// Outcome of records that a task has received.
#[derive(Debug, Encode)]
pub(super) enum Settlement {
    Acknowledge(Vec<Root>),
    Requeue(Vec<Root>),
}

impl MessageBody for Settlement {
    fn size(&self) -> u64 {
        let (Settlement::Acknowledge(records) | Settlement::Requeue(records)) = self;
        16 + 10 * records.len() as u64
    }
}

/// Asks which of these records the broker has removed.
#[derive(Debug, Encode)]
pub(super) struct RemovalQuery(pub(super) Vec<Root>);

impl MessageBody for RemovalQuery {}

/// The answer to a [`RemovalQuery`]: each removed record, and the next offset that is not removed.
#[derive(Debug, Encode)]
pub(super) struct Removals(pub(super) Vec<(Root, u64)>);

impl MessageBody for Removals {}

/// Takes any records of the spout's queue, and settles each when its tuple tree ends.
#[derive(Clone, Copy, Debug)]
pub(super) struct SharedQueueReader {
    /// Whether the broker removes a record when it sends it.
    pub(super) is_auto_ack: bool,
}

impl SourceReader for SharedQueueReader {
    fn kind(&self) -> SourceKind {
        SourceKind::SharedQueue
    }

    fn fetch(&mut self, fetch: Fetch, cx: &mut SourceContext) {
        cx.send(fetch);
    }

    fn on_event(&mut self, event: ClientEvent<'_>, cx: &mut SourceContext) {
        if let ClientEvent::Disconnected { .. } = event {
            cx.fail_pending();
        }
        cx.on_event(event);
    }

    fn ack(&mut self, records: &[Root], cx: &mut SourceContext) {
        if !self.is_auto_ack {
            cx.send(Settlement::Acknowledge(records.to_vec()));
        }
    }

    fn fail(&mut self, records: &[Root], cx: &mut SourceContext) {
        if !self.is_auto_ack {
            cx.send(Settlement::Requeue(records.to_vec()));
        }
    }
}

/// Consumes the queues of the task's partitions, and acknowledges the messages that a completed
/// checkpoint or a commit of offsets covers.
///
/// The correlation id of a message is its producer's sequence number, the offset. A sole consumer
/// without a prefetch limit first receives each message in order. So the ids that were seen are
/// those before a position, and a missing id was acknowledged or dead-lettered.
#[derive(Clone, Debug, Default)]
pub(super) struct OrderedQueueReader {
    is_auto_ack: bool,
    queues: SortedMap<Partition, ReceivedMessages>,
    /// Whether the broker has a request for messages that it has not answered.
    is_consuming: bool,
    /// Whether the task waits for the offsets at which it starts.
    is_starting: bool,
    /// The fetch that waits for messages, with the timer that ends it.
    waiting: Option<(Fetch, TimerId)>,
}

/// The messages of one queue, by their ids.
#[derive(Clone, Debug, Default)]
struct ReceivedMessages {
    /// Id below which all messages are committed.
    committed: u64,
    /// Ids that the broker is known to have removed: the start and the end of each range.
    removed: SortedMap<u64, u64>,
    /// Messages from `committed` on, ascending. The task may fetch them again.
    readable: VecDeque<u64>,
    /// Messages that the current connection has delivered, and that are not acknowledged.
    unacked: Vec<u64>,
}

impl OrderedQueueReader {
    pub(super) fn new(is_auto_ack: bool) -> Self {
        OrderedQueueReader { is_auto_ack, ..OrderedQueueReader::default() }
    }

    /// Buffers new messages, and drops those that are delivered again.
    fn on_delivery(&mut self, records: &Records, cx: &mut SourceContext) {
        for root in records.roots() {
            let (queue, id) = (self.queues.entry(root.partition()).or_default(), root.offset());
            if id >= queue.committed && queue.readable.back().is_none_or(|last| id > *last) {
                queue.readable.push_back(id);
            }
            if !self.is_auto_ack {
                queue.unacked.push(id);
            }
        }
        self.acknowledge(cx);
    }

    /// Acknowledges the committed messages that the connection holds.
    fn acknowledge(&mut self, cx: &mut SourceContext) {
        let mut records = Vec::new();
        for (partition, queue) in self.queues.iter_mut() {
            let committed = queue.unacked.partition_point(|id| *id < queue.committed);
            records.extend(queue.unacked.drain(..committed).map(|id| Root::new(*partition, id)));
        }
        if !records.is_empty() {
            cx.send(Settlement::Acknowledge(records));
        }
    }

    /// Advances each queue to a committed position, and drops the buffered messages before it.
    fn commit(&mut self, positions: impl Iterator<Item = Root>) {
        for next in positions {
            let queue = self.queues.entry(next.partition()).or_default();
            queue.committed = queue.committed.max(next.offset());
            let done = queue.readable.partition_point(|id| *id < next.offset());
            queue.readable.drain(..done);
        }
    }

    fn is_readable(&self, root: Root) -> bool {
        let queue = self.queues.get(&root.partition());
        queue.is_some_and(|queue| queue.readable.binary_search(&root.offset()).is_ok())
    }

    /// Asks the broker for more messages, and returns the answer to a fetch if there is one.
    fn serve(&mut self, fetch: &Fetch, cx: &mut SourceContext) -> Option<Records> {
        if !core::mem::replace(&mut self.is_consuming, true) {
            cx.send(Fetch { from: Vec::new(), ..*fetch });
        }
        let mut records = Records::reply(fetch, &cx.cluster().input, Vec::new());
        for &(partition, from) in &fetch.from {
            let Some(ReceivedMessages { readable, removed, .. }) = self.queues.get(&partition)
            else {
                continue;
            };
            // Serve the consecutive ids from `from` on. If `from` is missing, report the gap.
            let unread = readable.range(readable.partition_point(|id| *id < from)..);
            let wanted = unread.clone().zip(from..from + u64::from(fetch.limit));
            let next = unread.copied().next().or(removed.get(&from).copied());
            match wanted.take_while(|(id, expected)| *id == expected).count() as u64 {
                0 => records.trimmed.extend(next.map(|next| (partition, from, next))),
                count => records.ranges.push((partition, from, from + count)),
            }
        }
        Some(records).filter(|records| !records.ranges.is_empty() || !records.trimmed.is_empty())
    }
}

impl SourceReader for OrderedQueueReader {
    fn timer_role(&self) -> TimerRole {
        TimerRole::Poll
    }

    fn kind(&self) -> SourceKind {
        SourceKind::OrderedQueue
    }

    fn restore(&mut self, positions: &[Root]) {
        self.is_starting = false;
        self.commit(positions.iter().copied());
    }

    fn fetch(&mut self, fetch: Fetch, cx: &mut SourceContext) {
        assert!(self.waiting.is_none(), "a task has one fetch at a time");
        let max_wait = cx.cluster().recovery.fetch_wait();
        match self.serve(&fetch, cx) {
            Some(records) => cx.deliver(records),
            None => self.waiting = Some((fetch, cx.set_timer(max_wait, 0))),
        }
    }

    /// Also asks for the missing records, because no later message may come to show the gap.
    fn fetch_required(&mut self, fetch: Fetch, cx: &mut SourceContext) {
        let wanted = fetch.from.iter().map(|&(partition, offset)| Root::new(partition, offset));
        let missing: Vec<Root> = wanted.filter(|root| !self.is_readable(*root)).collect();
        if !missing.is_empty() {
            cx.send(RemovalQuery(missing));
        }
        self.fetch(fetch, cx);
    }

    fn on_event(&mut self, event: ClientEvent<'_>, cx: &mut SourceContext) {
        match event {
            ClientEvent::Reply { message, .. } => {
                if let Some(delivery) = message.body() {
                    self.is_consuming = false;
                    self.on_delivery(delivery, cx);
                } else if let Some(Removals(ranges)) = message.body() {
                    for &(first, end) in ranges {
                        let queue = self.queues.entry(first.partition()).or_default();
                        queue.removed.insert(first.offset(), end);
                    }
                } else {
                    return cx.on_event(event);
                }
                let Some((fetch, timer)) = self.waiting.take() else { return };
                match self.serve(&fetch, cx) {
                    Some(records) => {
                        cx.host().cancel_timer(timer);
                        cx.deliver(records);
                    }
                    None => self.waiting = Some((fetch, timer)),
                }
            }
            ClientEvent::Disconnected { .. } => {
                self.is_consuming = false;
                self.queues.values_mut().for_each(|queue| queue.unacked.clear());
                if let Some((_, timer)) = self.waiting.take() {
                    cx.host().cancel_timer(timer);
                    cx.retry();
                } else if self.is_starting {
                    cx.retry();
                }
            }
            ClientEvent::Timer(_) => {
                let (fetch, _) = self.waiting.take().expect("a fetch that ends cancels its timer");
                let nothing = Records::reply(&fetch, &cx.cluster().input, Vec::new());
                cx.deliver(nothing);
            }
        }
    }

    fn on_checkpoint_completed(&mut self, positions: &[Root], cx: &mut SourceContext) {
        self.commit(positions.iter().copied());
        self.acknowledge(cx);
    }

    fn committer(&mut self) -> Option<&mut dyn OffsetCommitter> {
        Some(self)
    }
}

/// A commit acknowledges messages. A new task starts at the oldest message of each queue.
impl OffsetCommitter for OrderedQueueReader {
    fn request(&mut self, request: Offsets, cx: &mut SourceContext) {
        if request.request != OffsetsRequest::Commit {
            self.is_starting = true;
            return cx.send(request);
        }
        self.commit(request.positions.iter().map(|&(partition, next)| Root::new(partition, next)));
        self.acknowledge(cx);
        cx.deliver_offsets(request);
    }
}
