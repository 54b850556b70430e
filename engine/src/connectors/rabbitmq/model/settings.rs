//! Settings of a queue.

use stormglass_sim::settings::Settings;
use stormglass_sim::time::Span;
use stormglass_sim::units::{Names, Size};

/// The kind of a queue: where it puts what comes back, and how exact its limits are.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a kind of queue", plural = "kinds of queues")]
pub enum QueueKind {
    /// A message that comes back takes its old place. No message is accepted beyond the limits.
    Classic,
    /// A message that comes back goes before all others if there is a delivery limit, or if its
    /// consumer was lost; without a limit, one that was given back goes behind them. The message
    /// that exceeds a limit of length is accepted.
    Quorum,
}

/// Reaction of a full queue to a new message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a reaction to overflow", plural = "reactions to overflow")]
pub enum QueueOverflow {
    /// Drops the message that would be delivered next.
    DropHead,
    /// Refuses new messages.
    RejectPublish,
    /// Refuses new messages, and treats them as dead letters.
    RejectPublishDlx,
}

/// A queue of messages that are acknowledged one by one. Names and rules are RabbitMQ's.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Settings)]
pub struct QueueSettings {
    /// "classic": a message that comes back takes its old place. "quorum": it goes before all
    /// others, or behind them if it was given back and there is no `delivery-limit`.
    #[setting(default = QueueKind::Classic)]
    pub kind: QueueKind,
    /// Whether only one consumer at a time receives messages. The next one takes over when it
    /// leaves.
    #[setting(default = false)]
    pub single_active_consumer: bool,
    /// Maximum number of messages that wait. Those that consumers hold do not count. If absent,
    /// there is no limit.
    #[setting(default)]
    pub max_length: Option<u32>,
    /// Maximum size of the messages that wait. If absent, there is no limit.
    #[setting(default)]
    pub max_bytes: Option<Size>,
    /// Reaction of a full queue: "drop-head", "reject-publish" or "reject-publish-dlx".
    #[setting(default = QueueOverflow::DropHead)]
    pub overflow: QueueOverflow,
    /// Time after which a message expires. It is removed when it would be delivered next. If
    /// absent, messages do not expire.
    #[setting(default)]
    pub message_ttl: Option<Span>,
    /// Number of times that a message may come back, for quorum queues. Then it is a dead
    /// letter. If absent, there is no limit.
    #[setting(default)]
    pub delivery_limit: Option<u32>,
}
