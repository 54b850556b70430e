//! Events in which the simulated Kafka broker reports the effects of requests to checkers.

use serde::{Deserialize, Serialize};

/// The delivery guarantee of a batch's producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ProducerKind {
    Plain,
    Idempotent,
    Transactional,
}

/// An offset of a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    pub topic: String,
    pub partition: u32,
    pub offset: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum BrokerEvent {
    /// A batch was appended. `resent` counts its records that have the same timestamp, key and
    /// value as earlier ones from a non-idempotent producer.
    Appended {
        first: Position,
        records: u64,
        producer: ProducerKind,
        resent: u64,
        /// Whether the producer does not wait for the followers: `acks` is 0 or 1.
        is_leader_only: bool,
    },
    /// Other brokers have taken over the partitions and the coordinators of this one.
    Replaced {
        broker: usize,
    },
    /// A batch that only its leader had confirmed is lost, because another broker takes over.
    Truncated {
        first: Position,
        records: u64,
    },
    /// A batch was confirmed as a repetition of the one at `first`, but has other records.
    SequenceReused {
        first: Position,
    },
    /// A fault has rejected a batch for good.
    Rejected {
        topic: String,
    },
    /// A consumer has received the offsets from `first` up to `end`, which include at least one
    /// record.
    Fetched {
        first: Position,
        end: u64,
        /// Whether it reads with `read_uncommitted`.
        is_uncommitted: bool,
    },
    /// A consumer without a committed offset has asked for the end, and begins there.
    BeganAtEnd {
        first: Position,
    },
    /// A consumer group has committed `next`, the offset at which it will resume.
    Committed {
        group: String,
        next: Position,
        in_transaction: bool,
        /// Whether the request names no member and no generation, so that none is checked.
        is_anonymous: bool,
    },
    /// A transaction has timed out, and is aborted.
    TransactionExpired {
        id: String,
    },
    TransactionEnded {
        is_committed: bool,
    },
    /// A member has asked to join its group. Only recent Java clients send a `reason`.
    Joining {
        group: String,
        member: String,
        reason: String,
    },
    /// A member has joined its group. `protocol` is the assignor; Kafka Streams uses `stream`.
    Joined {
        group: String,
        member: String,
        generation: u32,
        protocol: String,
    },
    /// A member has received its assignment in a `SyncGroup` response.
    Synced {
        group: String,
    },
    Left {
        group: String,
        member: String,
        reason: String,
    },
    /// The member's session has ended, or it has not joined a rebalance in time.
    Expired {
        group: String,
        member: String,
    },
    /// A client has asked for a topic that does not exist, and has not let the broker create it.
    UnknownTopic {
        topic: String,
    },
    /// A request has failed with one of Kafka's errors.
    Refused {
        request: String,
        error: String,
    },
    /// The broker has closed a connection because it does not support a request.
    Unsupported {
        what: String,
        /// Whether the client cannot read its input without it.
        is_essential: bool,
    },
}
