//! Kafka: the [`model`] of topics, the [`broker`] process that serves the input,
//! `sink_transactions` for transactional sinks, and `changelog_topics` for jobs that recover as
//! Kafka Streams does.

pub mod broker;
#[doc(hidden)]
pub mod bugs;
pub(crate) mod changelog_topics;
pub mod model;
pub(crate) mod sink_transactions;
