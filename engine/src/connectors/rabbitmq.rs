//! RabbitMQ: the [`model`] of a queue, the [`broker`] process and the `source` that reads from it,
//! and for sinks the `publisher` and its [`sink_queue`].

pub mod broker;
#[doc(hidden)]
pub mod bugs;
pub mod model;
pub(crate) mod publisher;
pub mod sink_queue;
pub(crate) mod source;
