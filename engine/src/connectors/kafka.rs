//! Kafka: the [`model`] of topics, the [`broker`] process that serves the input from it, and the
//! named [`service`] with its `sink`.
//!
//! The default receiver does not use the model yet: it has `sink_transactions`, and
//! `changelog_topics` for jobs that recover as Kafka Streams does.

pub mod broker;
#[doc(hidden)]
pub mod bugs;
pub(crate) mod changelog_topics;
pub mod model;
pub mod service;
mod sink;
pub(crate) mod sink_transactions;
pub mod source;
