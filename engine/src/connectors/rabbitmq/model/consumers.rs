//! The consumers of a queue: who receives the next message, and who holds which.
//!
//! Consumers take turns, those of higher priority first. One that holds as many messages as it may
//! is left out until it has settled one. Only the active one counts if the queue has a single
//! active consumer. A consumer of higher priority does not replace the active one.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::messages::{ConsumerId, DeliveryTag};
use super::settings::QueueKind;

/// All consumers. `H` is what they hold.
#[derive(Clone, Debug)]
pub(super) struct Consumers<H> {
    kind: QueueKind,
    single_active: bool,
    /// In the order in which they came.
    all: Vec<Consumer<H>>,
    /// Those that may get messages: by priority, and in turn.
    turns: Vec<ConsumerId>,
    /// The only one that gets any, if the queue has a single active consumer.
    active: Option<ConsumerId>,
}

#[derive(Clone, Debug)]
struct Consumer<H> {
    id: ConsumerId,
    priority: i32,
    /// Number of messages that it may still get; none for no limit.
    credit: Option<u32>,
    /// It gets no more, but still holds some.
    cancelled: bool,
    held: BTreeMap<DeliveryTag, H>,
}

impl<H> Consumers<H> {
    pub(super) fn new(kind: QueueKind, single_active: bool) -> Self {
        Consumers { kind, single_active, all: Vec::new(), turns: Vec::new(), active: None }
    }

    fn find(&mut self, id: ConsumerId) -> Option<&mut Consumer<H>> {
        self.all.iter_mut().find(|consumer| consumer.id == id)
    }

    /// A consumer comes. Without a prefetch it may hold any number of messages.
    pub(super) fn join(&mut self, id: ConsumerId, prefetch: Option<u32>, priority: i32) {
        let (credit, cancelled, held) = (prefetch, false, BTreeMap::new());
        self.all.push(Consumer { id, priority, credit, cancelled, held });
        self.queue(id);
        self.active = self.active.or(Some(id));
    }

    /// Puts a consumer behind all others of its priority, unless it waits for its turn already.
    /// True if it did not.
    fn queue(&mut self, id: ConsumerId) -> bool {
        let Some(priority) = self.find(id).map(|consumer| consumer.priority) else { return false };
        if self.turns.contains(&id) {
            return false;
        }
        let is_behind = |other: &ConsumerId| {
            self.all.iter().any(|of| of.id == *other && of.priority < priority)
        };
        let at = self.turns.iter().position(is_behind).unwrap_or(self.turns.len());
        self.turns.insert(at, id);
        true
    }

    /// The consumer that gets the next message, if one can take it.
    pub(super) fn next(&mut self) -> Option<ConsumerId> {
        loop {
            let mut turns = self.turns.iter();
            let of_turn = |id: &&ConsumerId| !self.single_active || Some(**id) == self.active;
            let next = *turns.find(of_turn)?;
            if self.find(next)?.credit != Some(0) {
                return Some(next);
            }
            self.turns.retain(|id| *id != next);
        }
    }

    /// A consumer gets a message; it is another one's turn. A classic queue notices that it has too
    /// many only at its next turn, which is why it keeps its place if it settles one before.
    pub(super) fn hold(&mut self, id: ConsumerId, tag: DeliveryTag, message: H) {
        let is_classic = self.kind == QueueKind::Classic;
        let Some(consumer) = self.find(id) else { return };
        consumer.held.insert(tag, message);
        if let Some(credit) = &mut consumer.credit {
            *credit -= 1;
        }
        let keeps_place = is_classic || consumer.credit != Some(0);
        self.turns.retain(|other| *other != id);
        if keeps_place {
            self.queue(id);
        }
    }

    /// Takes messages from a consumer, in the order of delivery. Others are not its own.
    pub(super) fn take(&mut self, id: ConsumerId, tags: &[DeliveryTag]) -> Vec<H> {
        let Some(consumer) = self.find(id) else { return Vec::new() };
        let mut tags = tags.to_vec();
        tags.sort_unstable();
        let taken = tags.iter().filter_map(|tag| consumer.held.remove(tag)).collect();
        if consumer.cancelled && consumer.held.is_empty() {
            self.all.retain(|consumer| consumer.id != id);
        }
        taken
    }

    /// A consumer may get more messages. True if it had to wait until now.
    pub(super) fn grant(&mut self, id: ConsumerId, messages: u32) -> bool {
        let Some(consumer) = self.find(id).filter(|of| !of.cancelled && messages > 0) else {
            return false;
        };
        if let Some(credit) = &mut consumer.credit {
            *credit += messages;
        }
        self.queue(id)
    }

    /// A consumer gets no more messages, and keeps what it holds.
    pub(super) fn cancel(&mut self, id: ConsumerId) {
        if let Some(consumer) = self.find(id) {
            consumer.cancelled = true;
            let is_over = consumer.held.is_empty();
            self.all.retain(|consumer| !is_over || consumer.id != id);
            self.replace(id);
        }
    }

    /// A consumer is gone. Returns what it held, in the order of delivery.
    pub(super) fn leave(&mut self, id: ConsumerId) -> Vec<H> {
        let Some(at) = self.all.iter().position(|consumer| consumer.id == id) else {
            return Vec::new();
        };
        let gone = self.all.remove(at);
        self.replace(id);
        gone.held.into_values().collect()
    }

    /// Another consumer is the active one. A classic queue chooses by priority, a quorum queue the
    /// one that has waited longest.
    fn replace(&mut self, gone: ConsumerId) {
        self.turns.retain(|id| *id != gone);
        if self.active == Some(gone) {
            let mut longest = self.all.iter().filter(|of| !of.cancelled).map(|of| of.id);
            self.active = match self.kind {
                QueueKind::Classic => self.turns.first().copied(),
                QueueKind::Quorum => longest.next(),
            };
        }
    }

    /// What a consumer holds.
    pub(super) fn held(&self, id: ConsumerId) -> impl Iterator<Item = DeliveryTag> {
        let consumer = self.all.iter().find(|consumer| consumer.id == id);
        consumer.into_iter().flat_map(|consumer| consumer.held.keys().copied())
    }
}
