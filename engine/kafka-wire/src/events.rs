//! The effects of requests.

use serde::{Deserialize, Serialize};

/// The protection of a produced batch.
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
    /// `resent` records have the time, key and value of earlier ones from a plain producer.
    Appended {
        first: Position,
        records: u64,
        producer: ProducerKind,
        resent: u64,
    },
    /// A consumer has received the offsets from `first` up to `end`, and among them a record.
    Fetched {
        first: Position,
        end: u64,
    },
    /// A consumer without a committed offset has asked for the end, and begins there.
    BeganAtEnd {
        first: Position,
    },
    Committed {
        group: String,
        next: Position,
        in_transaction: bool,
    },
    TransactionEnded {
        is_committed: bool,
    },
    /// Only new Java clients send a `reason`.
    Joining {
        group: String,
        member: String,
        reason: String,
    },
    /// `protocol` is the assignor; that of Kafka Streams is `stream`.
    Joined {
        group: String,
        member: String,
        generation: u32,
        protocol: String,
    },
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
    /// The broker has closed a connection, since it cannot serve what arrives.
    Unsupported {
        what: String,
    },
}
