//! Messages of a queue and the requests that it serves.
//!
//! This is a model of RabbitMQ's classic and quorum queues, without I/O. Each request leaves its
//! effects as `QueueEvent`s for the caller to take.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use stormglass_api::planted::{BugSwitches, PlantedBug};
use stormglass_cluster::observation::queue::DeathReason;
use stormglass_sim::time::{Instant, Span};

use super::consumers::Consumers;
use super::settings::{QueueKind, QueueOverflow, QueueSettings};
use crate::rabbitmq::bugs;

/// Identifier of a consumer, chosen by the caller.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ConsumerId(pub u32);

/// Sequence number of a delivery. A redelivered message gets a new tag.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct DeliveryTag(pub u64);

/// Properties with which a message is published.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct MessageProperties {
    /// Higher values are delivered first, if the queue has priorities.
    pub priority: u8,
    /// Time to live. If the queue also sets one, the shorter applies.
    pub ttl: Option<Span>,
    /// Size in bytes.
    pub size: u64,
    /// Initial requeue count; nonzero marks the message as redelivered.
    pub requeues: u32,
}

/// A message that a consumer receives.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct QueueDelivery<M> {
    /// Content of the message.
    pub message: M,
    /// Number of earlier requeues; nonzero for a redelivery.
    pub requeues: u32,
}

/// Effect of a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum QueueEvent<M> {
    /// A consumer receives a message and holds it until it is settled.
    Delivered(ConsumerId, DeliveryTag, QueueDelivery<M>),
    /// A message is removed without being acknowledged, for this reason.
    DeadLettered(M, DeathReason),
    /// The site of a planted bug was reached.
    BugReached(PlantedBug),
}

/// Position of a waiting message as (lane, sequence number). Lower positions are delivered first. A
/// lane is a priority class: in a classic queue, a higher message priority has a lower lane.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Position(u8, u64);

/// Lanes of a quorum queue: requeued messages are delivered before published ones.
const REQUEUED_LANE: u8 = 0;
const PUBLISHED_LANE: u8 = 1;

#[derive(Clone, Debug)]
struct Message<M> {
    content: M,
    position: Position,
    size: u64,
    expires: Option<Instant>,
    requeues: u32,
}

/// A RabbitMQ-style queue of messages of type `M`.
#[derive(Clone, Debug)]
pub struct Queue<M> {
    settings: QueueSettings,
    max_priority: u8,
    waiting: BTreeMap<Position, Message<M>>,
    /// Total size of the waiting messages.
    bytes: u64,
    consumers: Consumers<Message<M>>,
    /// Number of positions assigned so far.
    position_count: u64,
    delivery_count: u64,
    /// Whether a quorum queue rejects new messages. Stays set until the queue is at most 80% full.
    is_rejecting: bool,
    events: Vec<QueueEvent<M>>,
    switches: BugSwitches,
}

impl<M: Clone> Queue<M> {
    /// Creates an empty queue without consumers.
    pub fn new(settings: QueueSettings) -> Self {
        Queue {
            settings,
            max_priority: 0,
            waiting: BTreeMap::new(),
            bytes: 0,
            consumers: Consumers::new(settings.kind, settings.single_active_consumer),
            position_count: 0,
            delivery_count: 0,
            is_rejecting: false,
            events: Vec::new(),
            switches: BugSwitches::NONE,
        }
    }

    /// Enables priorities from 0 to `max_priority`. Only classic queues support them.
    #[must_use]
    pub fn with_priorities(self, max_priority: u8) -> Self {
        Queue { max_priority, ..self }
    }

    /// Enables planted bugs.
    #[must_use]
    pub fn with_bugs(self, switches: BugSwitches) -> Self {
        Queue { switches, ..self }
    }

    fn bug(&mut self, bug: PlantedBug) -> bool {
        if self.switches.reports(bug) {
            self.events.push(QueueEvent::BugReached(bug));
        }
        self.switches.has(bug)
    }

    /// Returns the events since the last call, in order.
    pub fn take_events(&mut self) -> Vec<QueueEvent<M>> {
        core::mem::take(&mut self.events)
    }

    /// Returns the number of waiting messages.
    pub fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Whether no message is waiting. Unacknowledged messages do not count.
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Returns the time at which the message at the head expires.
    pub fn next_expiry(&self) -> Option<Instant> {
        self.waiting.values().next()?.expires
    }

    /// Adds a message. Returns false if the queue is full and rejects it.
    pub fn publish(&mut self, content: M, properties: MessageProperties, now: Instant) -> bool {
        self.expire(now);
        let size = properties.size;
        let is_full = match self.settings.kind {
            QueueKind::Classic => self.exceeds_limits(self.waiting.len() + 1, self.bytes + size),
            QueueKind::Quorum => self.is_rejecting,
        };
        if is_full && self.settings.overflow != QueueOverflow::DropHead {
            if self.settings.overflow == QueueOverflow::RejectPublishDlx {
                self.events.push(QueueEvent::DeadLettered(content, DeathReason::MaxLength));
            }
            return false;
        }
        self.admit(content, properties, now);
        true
    }

    /// Adds a message that the queue cannot refuse, because it has accepted it already.
    pub(crate) fn admit(&mut self, content: M, properties: MessageProperties, now: Instant) {
        let MessageProperties { priority, ttl, size, requeues } = properties;
        let ttl = [ttl, self.settings.message_ttl].into_iter().flatten().min();
        // A message with a TTL of zero can still be delivered immediately.
        let expires = ttl.map(|ttl| now + ttl.max(Span::millis(1)));
        let lane = match self.settings.kind {
            QueueKind::Classic => u8::MAX - priority.min(self.max_priority),
            QueueKind::Quorum => PUBLISHED_LANE,
        };
        let position = self.next_position(lane);
        self.enqueue(Message { content, position, size, expires, requeues });
        self.deliver(now);
        self.enforce_limits();
    }

    /// Adds a consumer that may hold up to `prefetch` unacknowledged messages.
    pub fn consume(&mut self, id: ConsumerId, prefetch: Option<u32>, priority: i32, now: Instant) {
        self.consumers.join(id, prefetch, priority);
        self.deliver(now);
        self.enforce_limits();
    }

    /// Stops deliveries to a consumer, which keeps its unacknowledged messages. If it was the
    /// active consumer of a classic queue, its successor receives nothing until another request
    /// triggers delivery.
    pub fn cancel(&mut self, id: ConsumerId, now: Instant) {
        self.consumers.cancel(id);
        if self.settings.kind == QueueKind::Quorum {
            self.deliver(now);
        }
    }

    /// Removes consumers and requeues their unacknowledged messages, which none of them receives.
    /// A quorum queue delivers these before all published messages, in requeue order.
    pub fn leave(&mut self, ids: &[ConsumerId], now: Instant) {
        for id in ids {
            for message in self.consumers.leave(*id) {
                self.requeue_one(message);
            }
        }
        self.on_requeued(now);
    }

    /// Returns the tags of a consumer's unacknowledged messages, in delivery order.
    pub fn unacked(&self, id: ConsumerId) -> impl Iterator<Item = DeliveryTag> {
        self.consumers.unacked(id)
    }

    /// Acknowledges messages. Like `reject` and `requeue`, ignores tags that the consumer does not
    /// hold.
    pub fn acknowledge(&mut self, id: ConsumerId, tags: &[DeliveryTag], now: Instant) {
        let acked = self.consumers.take_unacked(id, tags);
        self.on_settled(id, acked.len(), now);
    }

    /// Rejects messages, which become dead letters.
    pub fn reject(&mut self, id: ConsumerId, tags: &[DeliveryTag], now: Instant) {
        let rejected = self.consumers.take_unacked(id, tags);
        let settled = rejected.len();
        for message in rejected {
            self.events.push(QueueEvent::DeadLettered(message.content, DeathReason::Rejected));
        }
        self.on_settled(id, settled, now);
    }

    /// Returns messages to the queue. A quorum queue without a delivery limit republishes them at
    /// the tail, one at a time.
    pub fn requeue(&mut self, id: ConsumerId, tags: &[DeliveryTag], now: Instant) {
        let returned = self.consumers.take_unacked(id, tags);
        let QueueSettings { kind, delivery_limit, .. } = self.settings;
        if kind == QueueKind::Quorum && delivery_limit.is_none() {
            for message in returned {
                let position = self.next_position(PUBLISHED_LANE);
                let requeues = message.requeues + 1;
                self.enqueue(Message { position, requeues, ..message });
                self.on_settled(id, 1, now);
            }
            return;
        }
        let mut credit = returned.len() as u32;
        for message in returned {
            // As in `rabbit_fifo:return_one`, a message over the delivery limit frees two credits.
            credit += u32::from(!self.requeue_one(message));
        }
        self.consumers.grant_credit(id, credit);
        self.on_requeued(now);
    }

    /// Takes the next message without a consumer (`basic.get`). The message counts as acknowledged.
    pub fn get(&mut self, now: Instant) -> Option<QueueDelivery<M>> {
        self.expire(now);
        let Message { content: message, requeues, .. } = self.pop_head()?;
        self.enforce_limits();
        Some(QueueDelivery { message, requeues })
    }

    /// Removes expired messages from the head of the queue. Expired messages behind an unexpired
    /// one stay.
    pub fn expire(&mut self, now: Instant) {
        while self.next_expiry().is_some_and(|expires| expires <= now) {
            self.drop_head(DeathReason::Expired);
        }
    }

    fn next_position(&mut self, lane: u8) -> Position {
        self.position_count += 1;
        Position(lane, self.position_count)
    }

    fn enqueue(&mut self, message: Message<M>) {
        self.bytes += message.size;
        self.waiting.insert(message.position, message);
    }

    fn pop_head(&mut self) -> Option<Message<M>> {
        let (_, message) = self.waiting.pop_first()?;
        self.bytes -= message.size;
        Some(message)
    }

    fn drop_head(&mut self, reason: DeathReason) {
        if let Some(message) = self.pop_head() {
            self.events.push(QueueEvent::DeadLettered(message.content, reason));
        }
    }

    /// Requeues a message that a consumer held. Returns false if it exceeds the delivery limit and
    /// is dead-lettered instead.
    fn requeue_one(&mut self, message: Message<M>) -> bool {
        let requeues = message.requeues + 1;
        let QueueSettings { kind, delivery_limit, .. } = self.settings;
        let position = match kind {
            QueueKind::Classic if self.bug(bugs::RETURNED_BEHIND_OTHERS) => {
                let Position(lane, _) = message.position;
                self.next_position(lane)
            }
            QueueKind::Classic => message.position,
            QueueKind::Quorum if delivery_limit.is_some_and(|limit| requeues > limit) => {
                self.events
                    .push(QueueEvent::DeadLettered(message.content, DeathReason::DeliveryLimit));
                return false;
            }
            QueueKind::Quorum => self.next_position(REQUEUED_LANE),
        };
        self.enqueue(Message { position, requeues, ..message });
        true
    }

    /// Resumes delivery after a requeue. A classic queue enforces its limits first.
    fn on_requeued(&mut self, now: Instant) {
        if self.settings.kind == QueueKind::Classic {
            self.enforce_limits();
        }
        self.deliver(now);
        self.enforce_limits();
    }

    /// Grants a consumer one credit per settled message and resumes delivery.
    fn on_settled(&mut self, id: ConsumerId, messages: usize, now: Instant) {
        let was_blocked = self.consumers.grant_credit(id, messages as u32);
        if was_blocked || self.settings.kind == QueueKind::Quorum {
            self.deliver(now);
            self.enforce_limits();
        }
    }

    /// Delivers messages while a consumer has credit.
    fn deliver(&mut self, now: Instant) {
        loop {
            self.expire(now);
            if self.waiting.is_empty() {
                return;
            }
            let Some(id) = self.consumers.next() else { return };
            let Some(message) = self.pop_head() else { return };
            self.delivery_count += 1;
            let (tag, requeues) = (DeliveryTag(self.delivery_count), message.requeues);
            let delivery = QueueDelivery { message: message.content.clone(), requeues };
            self.events.push(QueueEvent::Delivered(id, tag, delivery));
            self.consumers.record_delivery(id, tag, message);
        }
    }

    fn exceeds_limits(&self, messages: usize, bytes: u64) -> bool {
        let QueueSettings { max_length, max_bytes, .. } = self.settings;
        max_length.is_some_and(|max| messages > max as usize)
            || max_bytes.is_some_and(|max| bytes > max.0)
    }

    /// Enforces the length and size limits. A quorum queue starts to reject messages when it
    /// exceeds a limit, and accepts them again when it is at most 80% full.
    fn enforce_limits(&mut self) {
        if self.settings.overflow == QueueOverflow::DropHead {
            let first = self.events.len();
            while self.exceeds_limits(self.waiting.len(), self.bytes) {
                self.drop_head(DeathReason::MaxLength);
            }
            // A quorum queue dead-letters the messages that one request drops in reverse order.
            if self.settings.kind == QueueKind::Quorum {
                self.events[first..].reverse();
            }
            return;
        }
        let is_over = self.exceeds_limits(self.waiting.len(), self.bytes);
        let QueueSettings { max_length, max_bytes, .. } = self.settings;
        let has_room = max_length.is_none_or(|max| self.waiting.len() <= max as usize * 4 / 5)
            && max_bytes.is_none_or(|max| self.bytes <= max.0 * 4 / 5);
        self.is_rejecting = is_over || self.is_rejecting && !has_room;
    }
}
