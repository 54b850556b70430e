//! Message queue with per-message acknowledgements: a state machine without I/O that behaves like
//! RabbitMQ 3.10.8.
//!
//! A [`Queue`](messages::Queue) delivers messages to its consumers round-robin. A consumer holds a
//! message until it acknowledges, rejects or requeues it. When a consumer leaves, the queue
//! requeues its unacknowledged messages. Each request is a method that takes the current time and
//! produces [`QueueEvent`](messages::QueueEvent)s: deliveries and dead letters.
//!
//! The two kinds of queues differ in order and limits: see [`QueueKind`](settings::QueueKind).
//! Rules are from `rabbit_amqqueue_process`, `rabbit_queue_consumers` (classic) and `rabbit_fifo`
//! (quorum). Replication and streams are not modelled.

mod consumers;
pub mod messages;
pub mod settings;
#[cfg(test)]
mod tests;
