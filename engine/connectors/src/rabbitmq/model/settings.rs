//! Settings of a queue.

use stormglass_sim::settings::settings;
use stormglass_sim::time::Span;
use stormglass_sim::units::{Names, Size};

/// Type of a queue, which determines the position of requeued messages and how strict limits are.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a kind of queue", plural = "kinds of queues")]
pub enum QueueKind {
    /// A requeued message returns to its old position. No message is accepted beyond the limits.
    Classic,
    /// A requeued message goes to the front if there is a delivery limit or its consumer was lost.
    /// Without a limit, a message that a consumer returned goes to the back. The message that
    /// exceeds a length limit is still accepted.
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
#[settings]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct QueueSettings {
    /// Type of the queue. "classic": a requeued message returns to its old position. "quorum": it
    /// goes to the front, or to the back if a consumer returned it and there is no
    /// `delivery-limit`.
    #[setting(default = QueueKind::Classic)]
    pub kind: QueueKind,
    /// Whether only one consumer at a time receives messages. When that consumer leaves, the next
    /// one takes over.
    #[setting(default = false)]
    pub single_active_consumer: bool,
    /// Maximum number of ready messages; unacknowledged messages do not count. If absent, there is
    /// no limit.
    #[setting(default)]
    pub max_length: Option<u32>,
    /// Maximum total size of the ready messages. If absent, there is no limit.
    #[setting(default)]
    pub max_bytes: Option<Size>,
    /// Reaction of a full queue: "drop-head", "reject-publish" or "reject-publish-dlx".
    #[setting(default = QueueOverflow::DropHead, structural)]
    pub overflow: QueueOverflow,
    /// Time after which a message expires. It is removed when it would be delivered next. If
    /// absent, messages do not expire.
    #[setting(default)]
    pub message_ttl: Option<Span>,
    /// For quorum queues: the number of times that a message may be requeued before it is
    /// dead-lettered. If absent, there is no limit.
    #[setting(default)]
    pub delivery_limit: Option<u32>,
}
