//! Queues whose messages are acknowledged one by one, as a state machine without I/O that behaves
//! like RabbitMQ 3.10.8.
//!
//! A [`Queue`](messages::Queue) gives messages to its consumers in turn. A message stays with a
//! consumer until that one acknowledges it, rejects it or gives it back; when a consumer leaves,
//! the queue takes back what it held. Each request is a method that receives the time. What a
//! request causes are [`QueueEvent`](messages::QueueEvent)s: deliveries, and messages that the
//! queue gives up (dead letters).
//!
//! The two kinds of queues differ in order and limits: see [`QueueKind`](settings::QueueKind).
//! Rules are from `rabbit_amqqueue_process`, `rabbit_queue_consumers` (classic) and `rabbit_fifo`
//! (quorum). Replication and streams are not modelled.

mod consumers;
pub mod messages;
pub mod settings;
#[cfg(test)]
mod tests;
