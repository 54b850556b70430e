//! Settings of a queue.

use stormglass_sim::time::Span;
use stormglass_sim::units::Size;

stormglass_sim::names! {
    /// The kind of a queue: where it puts what comes back, and how exact its limits are.
    QueueKind, "a kind of queue", "kinds of queues":
    /// A message that comes back takes its old place. No message is accepted beyond the limits.
    Classic = "classic",
    /// A message that comes back goes before all others if there is a delivery limit, or if its
    /// consumer was lost; without a limit, one that was given back goes behind them. The message
    /// that exceeds a limit of length is accepted.
    Quorum = "quorum",
}

stormglass_sim::names! {
    /// Reaction of a full queue to a new message.
    QueueOverflow, "a reaction to overflow", "reactions to overflow":
    /// Drops the message that would be delivered next.
    DropHead = "drop-head",
    /// Refuses new messages.
    RejectPublish = "reject-publish",
    /// Refuses new messages, and treats them as dead letters.
    RejectPublishDlx = "reject-publish-dlx",
}

stormglass_sim::settings! {
    /// A queue of messages that are acknowledged one by one. Names and rules are RabbitMQ's.
    #[derive(Copy, Eq)]
    pub struct QueueSettings {
        /// "classic": a message that comes back takes its old place. "quorum": it goes before all
        /// others, or behind them if it was given back and there is no `delivery-limit`.
        pub kind: QueueKind = QueueKind::Classic,
        /// Whether only one consumer at a time receives messages. The next one takes over when it
        /// leaves.
        pub single_active_consumer: bool = false,
        /// Maximum number of messages that wait. Those that consumers hold do not count. If absent,
        /// there is no limit.
        pub max_length: Option<u32> = None,
        /// Maximum size of the messages that wait. If absent, there is no limit.
        pub max_bytes: Option<Size> = None,
        /// Reaction of a full queue: "drop-head", "reject-publish" or "reject-publish-dlx".
        pub overflow: QueueOverflow = QueueOverflow::DropHead,
        /// Time after which a message expires. It is removed when it would be delivered next. If
        /// absent, messages do not expire.
        pub message_ttl: Option<Span> = None,
        /// Number of times that a message may come back, for quorum queues. Then it is a dead
        /// letter. If absent, there is no limit.
        pub delivery_limit: Option<u32> = None,
    }
}
