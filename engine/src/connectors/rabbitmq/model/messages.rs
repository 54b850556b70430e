//! A queue: its messages, and the requests that it serves.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use stormglass_derive::Words;
use stormglass_sim::time::{Instant, Span};

use super::consumers::Consumers;
use super::settings::{QueueKind, QueueOverflow, QueueSettings};
use crate::model::codec::Encode;

/// A consumer, by the name that its queue's user gives it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ConsumerId(pub u32);

/// Number of a delivery. A message that is delivered again has another one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct DeliveryTag(pub u64);

/// Properties of a new message.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct MessageProperties {
    /// More urgent ones are delivered first, if the queue has priorities.
    pub priority: u8,
    /// When it expires, besides the rule of the queue.
    pub ttl: Option<Span>,
    /// Size in bytes.
    pub size: u64,
    /// Number of times that it has come back to the queue already.
    pub returns: u32,
}

/// Why a queue gives a message up.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Words)]
pub enum DeathReason {
    /// A consumer rejected it.
    Rejected,
    /// Its time to live was over.
    Expired,
    /// The queue was full.
    #[text = "the queue is full"]
    MaxLength,
    /// It came back too often.
    #[text = "it came back too often"]
    DeliveryLimit,
}

/// A message that a consumer receives.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct QueueDelivery<M> {
    /// The message.
    pub message: M,
    /// Number of times that it came back before: it was delivered before if there were any.
    pub returns: u32,
}

/// What a request causes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum QueueEvent<M> {
    /// A consumer receives a message, and holds it until it settles it.
    Delivered(ConsumerId, DeliveryTag, QueueDelivery<M>),
    /// The queue gives a message up.
    Died(M, DeathReason),
}

/// Where a message waits: lower places are delivered first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Place(u8, u64);

/// Quorum queues have two parts: what came back, and the rest.
const RETURNED: u8 = 0;
const PUBLISHED: u8 = 1;

#[derive(Clone, Debug)]
struct Message<M> {
    content: M,
    place: Place,
    size: u64,
    expires: Option<Instant>,
    returns: u32,
}

/// A queue of messages.
#[derive(Clone, Debug)]
pub struct Queue<M> {
    settings: QueueSettings,
    max_priority: u8,
    waiting: BTreeMap<Place, Message<M>>,
    /// Size of what waits.
    bytes: u64,
    consumers: Consumers<Message<M>>,
    /// Numbers of places and deliveries that were given.
    places: u64,
    deliveries: u64,
    /// A quorum queue refuses messages until it is four fifths full.
    refuses: bool,
    events: Vec<QueueEvent<M>>,
}

impl<M: Clone> Queue<M> {
    /// An empty queue.
    pub fn new(settings: QueueSettings) -> Self {
        Queue {
            settings,
            max_priority: 0,
            waiting: BTreeMap::new(),
            bytes: 0,
            consumers: Consumers::new(settings.kind, settings.single_active_consumer),
            places: 0,
            deliveries: 0,
            refuses: false,
            events: Vec::new(),
        }
    }

    /// The same queue with priorities from 0 to a maximum. Only classic queues have them.
    #[must_use]
    pub fn with_priorities(self, max_priority: u8) -> Self {
        Queue { max_priority, ..self }
    }

    /// What the requests since the last call have caused, in order.
    pub fn take_events(&mut self) -> Vec<QueueEvent<M>> {
        core::mem::take(&mut self.events)
    }

    /// Number of messages that wait.
    pub fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Whether no message waits.
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// When the message that is next expires.
    pub fn next_expiry(&self) -> Option<Instant> {
        self.waiting.values().next()?.expires
    }

    /// Adds a message. False if the queue refuses it because it is full.
    pub fn publish(&mut self, content: M, properties: MessageProperties, now: Instant) -> bool {
        self.expire(now);
        let MessageProperties { priority, ttl, size, returns } = properties;
        let is_full = match self.settings.kind {
            QueueKind::Classic => self.exceeds(self.waiting.len() + 1, self.bytes + size),
            QueueKind::Quorum => self.refuses,
        };
        if is_full && self.settings.overflow != QueueOverflow::DropHead {
            if self.settings.overflow == QueueOverflow::RejectPublishDlx {
                self.events.push(QueueEvent::Died(content, DeathReason::MaxLength));
            }
            return false;
        }
        let ttl = [ttl, self.settings.message_ttl].into_iter().flatten().min();
        // One without any time to live can still be delivered at once.
        let expires = ttl.map(|ttl| now + ttl.max(Span::millis(1)));
        let part = match self.settings.kind {
            QueueKind::Classic => u8::MAX - priority.min(self.max_priority),
            QueueKind::Quorum => PUBLISHED,
        };
        let place = self.place(part);
        self.wait(Message { content, place, size, expires, returns });
        self.serve(now);
        self.limit();
        true
    }

    /// A consumer comes, which may hold as many messages as its prefetch says.
    pub fn consume(&mut self, id: ConsumerId, prefetch: Option<u32>, priority: i32, now: Instant) {
        self.consumers.join(id, prefetch, priority);
        self.serve(now);
        self.limit();
    }

    /// A consumer wants no more messages. It keeps what it holds. If it was the active one of a
    /// classic queue, the next one gets nothing until something else happens to the queue.
    pub fn cancel(&mut self, id: ConsumerId, now: Instant) {
        self.consumers.cancel(id);
        if self.settings.kind == QueueKind::Quorum {
            self.serve(now);
        }
    }

    /// A consumer is gone: the queue takes back what it held. A quorum queue puts that before all
    /// others, in the order in which it came back.
    pub fn leave(&mut self, id: ConsumerId, now: Instant) {
        self.leave_together(&[id], now);
    }

    /// Several consumers are gone at once: none of them receives what another one held.
    pub fn leave_together(&mut self, ids: &[ConsumerId], now: Instant) {
        for id in ids {
            for message in self.consumers.leave(*id) {
                self.take_back(message);
            }
        }
        self.came_back(now);
    }

    /// What a consumer holds, in the order of delivery.
    pub fn held(&self, id: ConsumerId) -> impl Iterator<Item = DeliveryTag> {
        self.consumers.held(id)
    }

    /// A consumer has done with messages. Those that it does not hold are ignored here and below.
    pub fn acknowledge(&mut self, id: ConsumerId, tags: &[DeliveryTag], now: Instant) {
        let done = self.consumers.take(id, tags);
        self.settled(id, done.len(), now);
    }

    /// A consumer rejects messages: they are dead letters.
    pub fn reject(&mut self, id: ConsumerId, tags: &[DeliveryTag], now: Instant) {
        let rejected = self.consumers.take(id, tags);
        let settled = rejected.len();
        for message in rejected {
            self.events.push(QueueEvent::Died(message.content, DeathReason::Rejected));
        }
        self.settled(id, settled, now);
    }

    /// A consumer gives messages back. A quorum queue without a delivery limit publishes them anew,
    /// one after the other.
    pub fn give_back(&mut self, id: ConsumerId, tags: &[DeliveryTag], now: Instant) {
        let returned = self.consumers.take(id, tags);
        let QueueSettings { kind, delivery_limit, .. } = self.settings;
        if kind == QueueKind::Quorum && delivery_limit.is_none() {
            for message in returned {
                let (place, returns) = (self.place(PUBLISHED), message.returns + 1);
                self.wait(Message { place, returns, ..message });
                self.settled(id, 1, now);
            }
            return;
        }
        let mut credit = returned.len() as u32;
        for message in returned {
            // As in `rabbit_fifo:return_one`, a message that dies of the limit frees room for two.
            credit += u32::from(!self.take_back(message));
        }
        self.consumers.grant(id, credit);
        self.came_back(now);
    }

    /// Takes the next message without a consumer: it counts as acknowledged.
    pub fn get(&mut self, now: Instant) -> Option<QueueDelivery<M>> {
        self.expire(now);
        let Message { content: message, returns, .. } = self.next()?;
        self.limit();
        Some(QueueDelivery { message, returns })
    }

    /// Removes expired messages until the next one has not expired. Those behind it stay.
    pub fn expire(&mut self, now: Instant) {
        while self.next_expiry().is_some_and(|expires| expires <= now) {
            self.drop_next(DeathReason::Expired);
        }
    }

    fn place(&mut self, part: u8) -> Place {
        self.places += 1;
        Place(part, self.places)
    }

    fn wait(&mut self, message: Message<M>) {
        self.bytes += message.size;
        self.waiting.insert(message.place, message);
    }

    fn next(&mut self) -> Option<Message<M>> {
        let (_, message) = self.waiting.pop_first()?;
        self.bytes -= message.size;
        Some(message)
    }

    fn drop_next(&mut self, reason: DeathReason) {
        if let Some(message) = self.next() {
            self.events.push(QueueEvent::Died(message.content, reason));
        }
    }

    /// Takes back a message that a consumer held. False if it has come back too often.
    fn take_back(&mut self, message: Message<M>) -> bool {
        let returns = message.returns + 1;
        let QueueSettings { kind, delivery_limit, .. } = self.settings;
        let place = match kind {
            QueueKind::Classic => message.place,
            QueueKind::Quorum if delivery_limit.is_some_and(|limit| returns > limit) => {
                self.events.push(QueueEvent::Died(message.content, DeathReason::DeliveryLimit));
                return false;
            }
            QueueKind::Quorum => self.place(RETURNED),
        };
        self.wait(Message { place, returns, ..message });
        true
    }

    /// Messages came back. A classic queue looks at its limit before it delivers them again.
    fn came_back(&mut self, now: Instant) {
        if self.settings.kind == QueueKind::Classic {
            self.limit();
        }
        self.serve(now);
        self.limit();
    }

    /// A consumer has settled messages, and can get as many others.
    fn settled(&mut self, id: ConsumerId, messages: usize, now: Instant) {
        let had_to_wait = self.consumers.grant(id, messages as u32);
        if had_to_wait || self.settings.kind == QueueKind::Quorum {
            self.serve(now);
            self.limit();
        }
    }

    /// Delivers what consumers can take.
    fn serve(&mut self, now: Instant) {
        loop {
            self.expire(now);
            if self.waiting.is_empty() {
                return;
            }
            let Some(id) = self.consumers.next() else { return };
            let Some(message) = self.next() else { return };
            self.deliveries += 1;
            let (tag, returns) = (DeliveryTag(self.deliveries), message.returns);
            let delivery = QueueDelivery { message: message.content.clone(), returns };
            self.events.push(QueueEvent::Delivered(id, tag, delivery));
            self.consumers.hold(id, tag, message);
        }
    }

    fn exceeds(&self, messages: usize, bytes: u64) -> bool {
        let QueueSettings { max_length, max_bytes, .. } = self.settings;
        max_length.is_some_and(|max| messages > max as usize)
            || max_bytes.is_some_and(|max| bytes > max.0)
    }

    /// Keeps to the limits of length. A quorum queue begins to refuse messages when it exceeds one,
    /// and accepts them again when it is four fifths full at most.
    fn limit(&mut self) {
        if self.settings.overflow == QueueOverflow::DropHead {
            while self.exceeds(self.waiting.len(), self.bytes) {
                self.drop_next(DeathReason::MaxLength);
            }
            return;
        }
        let is_over = self.exceeds(self.waiting.len(), self.bytes);
        let QueueSettings { max_length, max_bytes, .. } = self.settings;
        let has_room = max_length.is_none_or(|max| self.waiting.len() <= max as usize * 4 / 5)
            && max_bytes.is_none_or(|max| self.bytes <= max.0 * 4 / 5);
        self.refuses = is_over || self.refuses && !has_room;
    }
}
