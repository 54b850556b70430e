//! The durable log of topics, as a state machine without I/O that behaves like Apache Kafka 4.4.0.
//!
//! [`Topics`](broker::Topics) is the state of a broker: topics with partitions, producers,
//! transactions, and consumer groups with offsets. Each request is a method that takes the time
//! in milliseconds. The broker's periodic tasks are `apply_retention`, `compact`,
//! `abort_expired_transactions`, `expire_members` and `forget_expired`.
//!
//! [`TopicProducer`](producer::TopicProducer) and [`TopicConsumer`](consumer::TopicConsumer) follow
//! the state machines of Kafka's Java clients: which call fails after which error, and which
//! records a poll returns.
//!
//! A record is readable as soon as it is appended, unless its log has a high watermark. The
//! [`Broker`](super::broker::Broker) process hosts this model, and adds disks and replication.

pub mod assignors;
pub mod broker;
mod cleaner;
pub mod consumer;
pub mod error;
pub mod groups;
pub mod log;
pub mod membership;
pub mod partitioner;
pub mod producer;
pub mod record;
pub mod replication;
mod retention;
mod sequences;
pub mod settings;
pub mod transactions;

#[cfg(test)]
mod tests;
