//! The RabbitMQ checker's model of one queue, rebuilt from the broker's reports, and the rules that
//! each step must follow.
//!
//! A `Root` identifies a record by partition and offset. A message is *ready* while it waits in the
//! queue, and *held* while a consumer has it unacknowledged. A *step* is one broker event or one
//! offered record, with its consequences.

use alloc::collections::{BTreeMap, BTreeSet};

use stormglass_api::ids::{Partition, Root};
use stormglass_cluster::observation::queue::DeathReason;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use crate::rabbitmq::model::settings::{QueueKind, QueueOverflow, QueueSettings};

/// A record offered to a queue, and the queue's answer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Offer {
    pub(crate) root: Root,
    pub(crate) bytes: u64,
    pub(crate) arrival: Instant,
    pub(crate) admission: Admission,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Admission {
    Accepted,
    Refused,
    /// The record had arrived before a restart of the broker.
    Restored,
}

/// The parts of the sentence "`action` `root`, though `objection`".
#[derive(Clone, Copy, Debug)]
pub(super) struct RuleViolation {
    pub(super) action: &'static str,
    pub(super) root: Root,
    pub(super) objection: &'static str,
}

fn violation<T>(
    action: &'static str,
    root: Root,
    objection: &'static str,
) -> Result<T, RuleViolation> {
    Err(RuleViolation { action, root, objection })
}

/// Place in the order of delivery. Messages that come in the same step share it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Rank {
    Front { step: u64 },
    Back { step: u64 },
}

#[derive(Clone, Copy, Debug)]
struct KnownMessage {
    rank: Rank,
    bytes: u64,
    arrival: Instant,
    returns: u32,
    is_over_limit: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct QueueRules {
    settings: QueueSettings,
    /// Last record of each partition that the queue has accepted. Outlives restarts.
    accepted: SortedMap<Partition, Root>,
    ready: BTreeMap<Root, KnownMessage>,
    ready_order: BTreeSet<(Rank, Root)>,
    ready_bytes: u64,
    held: BTreeMap<Root, KnownMessage>,
    /// Whether the queue was over a limit, and no delivery has left it at most 80% full since.
    has_overflowed: bool,
    /// Whether a quorum queue was over a limit after a step, and certainly over 80% full since.
    must_drain: bool,
    now: Instant,
    step: QueueStep,
}

/// An event of the broker or an offer, with its consequences.
#[derive(Clone, Copy, Debug, Default)]
struct QueueStep {
    number: u64,
    is_nack: bool,
    /// A refused record that becomes a dead letter.
    refused: Option<Root>,
    /// Size in bytes of the largest message that was dropped for a limit.
    largest_drop: u64,
}

impl QueueRules {
    pub(super) fn new(settings: QueueSettings) -> Self {
        QueueRules { settings, ..QueueRules::default() }
    }

    pub(super) fn on_restart(&mut self) {
        *self = QueueRules { accepted: self.accepted.clone(), ..QueueRules::new(self.settings) };
    }

    pub(super) fn on_event_began(&mut self, now: Instant) {
        self.now = now;
        self.begin_step();
    }

    pub(super) fn on_nack(&mut self) {
        self.step.is_nack = true;
    }

    /// Checks that the queue has not kept a head message that it should have dropped or expired.
    pub(super) fn on_event_ended(&self) -> Result<(), RuleViolation> {
        let Some(&(first, head)) = self.ready_order.first() else { return Ok(()) };
        let mut heads = self.ready_order.iter().take_while(|(rank, _)| *rank == first);
        if self.drops_head() && self.is_fuller_than(100) {
            violation("kept", head, "its queue is over the limit")
        } else if heads
            .all(|(_, root)| self.ready.get(root).is_some_and(|head| self.has_expired(head)))
        {
            violation("kept", head, "it has expired")
        } else {
            Ok(())
        }
    }

    /// Checks that the queue was right to accept or refuse a record, and adds an accepted one.
    pub(super) fn on_offered(&mut self, offer: Offer) -> Result<(), RuleViolation> {
        let Offer { root, bytes, arrival, admission } = offer;
        self.begin_step();
        let is_full =
            if self.is_quorum() { self.is_fuller_than(100) } else { self.lacks_room_for(bytes) };
        let is_draining = self.is_quorum() && self.has_overflowed;
        match admission {
            Admission::Refused if self.accepted.get(&root.partition()) >= Some(&root) => {
                violation("refused", root, "its queue had accepted it")
            }
            Admission::Refused if self.drops_head() || !(is_full || is_draining) => {
                violation("refused", root, "its queue has room for it")
            }
            Admission::Refused => {
                let never_fits = is_full && self.ready.is_empty();
                let dies = never_fits || self.settings.overflow == QueueOverflow::RejectPublishDlx;
                self.step.refused = dies.then_some(root);
                Ok(())
            }
            Admission::Accepted if is_full && !self.drops_head() => {
                violation("accepted", root, "its queue is full")
            }
            Admission::Accepted if self.must_drain && !self.drops_head() => {
                violation("accepted", root, "its queue has not drained to 80% of its limit")
            }
            Admission::Accepted | Admission::Restored => {
                let last = self.accepted.entry(root.partition()).or_insert(root);
                *last = root.max(*last);
                let rank = Rank::Back { step: self.step.number };
                let returns = u32::from(admission == Admission::Restored);
                self.add(
                    root,
                    KnownMessage { rank, bytes, arrival, returns, is_over_limit: false },
                );
                Ok(())
            }
        }
    }

    pub(super) fn on_delivered(&mut self, root: Root, returns: u32) -> Result<(), RuleViolation> {
        let message = self.take("delivered", root)?;
        self.held.insert(root, message);
        self.has_overflowed &= self.is_fuller_than(80);
        if self.has_overtaken(&message) {
            violation("delivered", root, "another record was next")
        } else if message.is_over_limit {
            violation("delivered", root, "it is over the delivery limit")
        } else if message.returns != returns {
            violation("miscounted the requeues of", root, "it reported each one")
        } else {
            Ok(())
        }
    }

    pub(super) fn on_returned(&mut self, root: Root) -> Result<(), RuleViolation> {
        let Some(message) = self.held.remove(&root) else {
            return violation("took back", root, "no task held it");
        };
        // Requeues are reported before the deliveries between them, so the queue's lowest fill
        // level is unknown.
        self.must_drain = false;
        let (step, limit) = (self.step.number, self.settings.delivery_limit);
        let rank = match self.settings.kind {
            QueueKind::Classic => message.rank,
            QueueKind::Quorum if self.step.is_nack && limit.is_none() => Rank::Back { step },
            QueueKind::Quorum => Rank::Front { step },
        };
        let returns = message.returns + 1;
        let is_over_limit = limit.is_some_and(|limit| returns > limit);
        self.add(root, KnownMessage { rank, returns, is_over_limit, ..message });
        Ok(())
    }

    pub(super) fn on_settled(&mut self, root: Root) -> Result<(), RuleViolation> {
        match self.held.remove(&root) {
            Some(_) => Ok(()),
            None => violation("acknowledged", root, "no task held it"),
        }
    }

    pub(super) fn on_died(&mut self, root: Root, reason: DeathReason) -> Result<(), RuleViolation> {
        if reason == DeathReason::MaxLength && self.step.refused == Some(root) {
            return Ok(());
        }
        let message = self.take("removed", root)?;
        let objection = match reason {
            DeathReason::Rejected => Some("no task has rejected it"),
            DeathReason::DeliveryLimit if message.is_over_limit => None,
            DeathReason::DeliveryLimit => Some("it is within the delivery limit"),
            DeathReason::Expired if self.has_expired(&message) => None,
            DeathReason::Expired => Some("it has not expired"),
            DeathReason::MaxLength => self.objection_to_drop(&message),
        };
        objection.map_or(Ok(()), |objection| violation("removed", root, objection))
    }

    /// Checks a drop for a limit. A quorum queue reports those of one step in reverse order.
    fn objection_to_drop(&mut self, message: &KnownMessage) -> Option<&'static str> {
        self.step.largest_drop = self.step.largest_drop.max(message.bytes);
        let bytes = if self.is_quorum() { self.step.largest_drop } else { message.bytes };
        if !self.drops_head() {
            Some("its queue had accepted it")
        } else if !self.lacks_room_for(bytes) {
            Some("its queue has room for it")
        } else if !self.is_quorum() && self.has_overtaken(message) {
            Some("another record was next")
        } else {
            None
        }
    }

    fn begin_step(&mut self) {
        self.must_drain |= self.is_quorum() && self.is_fuller_than(100);
        self.step = QueueStep { number: self.step.number + 1, ..QueueStep::default() };
    }

    fn add(&mut self, root: Root, message: KnownMessage) {
        self.ready.insert(root, message);
        self.ready_order.insert((message.rank, root));
        self.ready_bytes += message.bytes;
        self.has_overflowed |= self.is_fuller_than(100);
    }

    fn take(&mut self, action: &'static str, root: Root) -> Result<KnownMessage, RuleViolation> {
        let Some(message) = self.ready.remove(&root) else {
            return violation(action, root, "it did not wait in its queue");
        };
        self.ready_order.remove(&(message.rank, root));
        self.ready_bytes -= message.bytes;
        self.must_drain &= self.is_fuller_than(80);
        Ok(message)
    }

    fn is_quorum(&self) -> bool {
        self.settings.kind == QueueKind::Quorum
    }

    fn drops_head(&self) -> bool {
        self.settings.overflow == QueueOverflow::DropHead
    }

    /// Whether a message that has left the queue was behind one that is still ready.
    fn has_overtaken(&self, message: &KnownMessage) -> bool {
        self.ready_order.first().is_some_and(|(next, _)| *next < message.rank)
    }

    /// Whether a message's time to live has passed. RabbitMQ counts in milliseconds, so each
    /// message lives for at least one.
    fn has_expired(&self, message: &KnownMessage) -> bool {
        let ttl = self.settings.message_ttl;
        ttl.is_some_and(|ttl| self.now.since(message.arrival) >= ttl.max(Span::millis(1)))
    }

    /// Whether the ready messages exceed this percentage of the length limit or the size limit.
    fn is_fuller_than(&self, percent: u64) -> bool {
        let exceeds = |amount: u64, max: u64| amount * 100 > max.saturating_mul(percent);
        self.settings.max_length.is_some_and(|max| exceeds(self.ready.len() as u64, max.into()))
            || self.settings.max_bytes.is_some_and(|max| exceeds(self.ready_bytes, max.0))
    }

    fn lacks_room_for(&self, bytes: u64) -> bool {
        self.settings.max_length.is_some_and(|max| self.ready.len() >= max as usize)
            || self.settings.max_bytes.is_some_and(|max| self.ready_bytes + bytes > max.0)
    }
}
