//! Consumers of a queue: the delivery order and the unacknowledged messages of each consumer.
//!
//! Delivery is round-robin, higher priorities first. A consumer that has reached its prefetch limit
//! is skipped until it settles a message. With a single active consumer, only that consumer
//! receives messages; a consumer of higher priority does not replace it.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::messages::{ConsumerId, DeliveryTag};
use super::settings::QueueKind;

/// All consumers of a queue. `H` is the type of the messages that they hold.
#[derive(Clone, Debug)]
pub(super) struct Consumers<H> {
    kind: QueueKind,
    single_active: bool,
    /// Consumers in order of arrival.
    all: Vec<Consumer<H>>,
    /// Consumers that may receive messages: by priority, then in round-robin order.
    rotation: Vec<ConsumerId>,
    /// Consumer that receives all messages if `single_active` is set.
    active: Option<ConsumerId>,
}

#[derive(Clone, Debug)]
struct Consumer<H> {
    id: ConsumerId,
    priority: i32,
    /// Number of further messages that the consumer may receive; `None` for no limit.
    credit: Option<u32>,
    /// Whether the consumer is cancelled: it receives nothing more but still holds messages.
    cancelled: bool,
    unacked: BTreeMap<DeliveryTag, H>,
}

impl<H> Consumers<H> {
    pub(super) fn new(kind: QueueKind, single_active: bool) -> Self {
        Consumers { kind, single_active, all: Vec::new(), rotation: Vec::new(), active: None }
    }

    fn find(&mut self, id: ConsumerId) -> Option<&mut Consumer<H>> {
        self.all.iter_mut().find(|consumer| consumer.id == id)
    }

    /// Adds a consumer. Without a prefetch limit it may hold any number of messages.
    pub(super) fn join(&mut self, id: ConsumerId, prefetch: Option<u32>, priority: i32) {
        let (credit, cancelled, unacked) = (prefetch, false, BTreeMap::new());
        self.all.push(Consumer { id, priority, credit, cancelled, unacked });
        self.enqueue(id);
        self.active = self.active.or(Some(id));
    }

    /// Appends a consumer to the rotation, after all others of its priority. Returns false if it is
    /// unknown or already in the rotation.
    fn enqueue(&mut self, id: ConsumerId) -> bool {
        let Some(priority) = self.find(id).map(|consumer| consumer.priority) else { return false };
        if self.rotation.contains(&id) {
            return false;
        }
        let has_lower_priority = |other: &ConsumerId| {
            self.all.iter().any(|consumer| consumer.id == *other && consumer.priority < priority)
        };
        let index =
            self.rotation.iter().position(has_lower_priority).unwrap_or(self.rotation.len());
        self.rotation.insert(index, id);
        true
    }

    /// Returns the consumer that receives the next message, if any has credit.
    pub(super) fn next(&mut self) -> Option<ConsumerId> {
        loop {
            let mut turns = self.rotation.iter();
            let is_eligible = |id: &&ConsumerId| !self.single_active || Some(**id) == self.active;
            let next = *turns.find(is_eligible)?;
            if self.find(next)?.credit != Some(0) {
                return Some(next);
            }
            self.rotation.retain(|id| *id != next);
        }
    }

    /// Records a delivery and moves the consumer to the end of the rotation. A classic queue
    /// notices exhausted credit only at the consumer's next turn, so a consumer that settles a
    /// message before then keeps its position.
    pub(super) fn record_delivery(&mut self, id: ConsumerId, tag: DeliveryTag, message: H) {
        let is_classic = self.kind == QueueKind::Classic;
        let Some(consumer) = self.find(id) else { return };
        consumer.unacked.insert(tag, message);
        if let Some(credit) = &mut consumer.credit {
            *credit -= 1;
        }
        let keeps_place = is_classic || consumer.credit != Some(0);
        self.rotation.retain(|other| *other != id);
        if keeps_place {
            self.enqueue(id);
        }
    }

    /// Removes messages from a consumer and returns them in delivery order. Ignores tags that the
    /// consumer does not hold.
    pub(super) fn take_unacked(&mut self, id: ConsumerId, tags: &[DeliveryTag]) -> Vec<H> {
        let Some(consumer) = self.find(id) else { return Vec::new() };
        let mut tags = tags.to_vec();
        tags.sort_unstable();
        let taken = tags.iter().filter_map(|tag| consumer.unacked.remove(tag)).collect();
        if consumer.cancelled && consumer.unacked.is_empty() {
            self.all.retain(|consumer| consumer.id != id);
        }
        taken
    }

    /// Grants credit for more messages. Returns true if the consumer was blocked until now.
    pub(super) fn grant_credit(&mut self, id: ConsumerId, messages: u32) -> bool {
        let Some(consumer) = self.find(id).filter(|consumer| !consumer.cancelled && messages > 0)
        else {
            return false;
        };
        if let Some(credit) = &mut consumer.credit {
            *credit += messages;
        }
        self.enqueue(id)
    }

    /// Stops deliveries to a consumer, which keeps its unacknowledged messages.
    pub(super) fn cancel(&mut self, id: ConsumerId) {
        if let Some(consumer) = self.find(id) {
            consumer.cancelled = true;
            let is_drained = consumer.unacked.is_empty();
            self.all.retain(|consumer| !is_drained || consumer.id != id);
            self.deactivate(id);
        }
    }

    /// Removes a consumer and returns its unacknowledged messages in delivery order.
    pub(super) fn leave(&mut self, id: ConsumerId) -> Vec<H> {
        let Some(index) = self.all.iter().position(|consumer| consumer.id == id) else {
            return Vec::new();
        };
        let removed = self.all.remove(index);
        self.deactivate(id);
        removed.unacked.into_values().collect()
    }

    /// Removes a consumer from the rotation and, if it was active, chooses a successor. A classic
    /// queue chooses by priority, a quorum queue takes the consumer that has waited longest.
    fn deactivate(&mut self, removed: ConsumerId) {
        self.rotation.retain(|id| *id != removed);
        if self.active == Some(removed) {
            let mut by_arrival =
                self.all.iter().filter(|consumer| !consumer.cancelled).map(|consumer| consumer.id);
            self.active = match self.kind {
                QueueKind::Classic => self.rotation.first().copied(),
                QueueKind::Quorum => by_arrival.next(),
            };
        }
    }

    pub(super) fn unacked(&self, id: ConsumerId) -> impl Iterator<Item = DeliveryTag> {
        let consumer = self.all.iter().find(|consumer| consumer.id == id);
        consumer.into_iter().flat_map(|consumer| consumer.unacked.keys().copied())
    }
}
