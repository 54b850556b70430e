//! Serves the Kafka model over Kafka's wire protocol, with a schema registry, so that real clients
//! can connect to it.
//!
//! A [`WireBroker`](broker::WireBroker) is one broker without I/O: bytes in, bytes out. All rules
//! are those of the model in `stormglass-connectors`. It deletes and compacts no records by itself.
//!
//! * [`broker`] has the connections, and lists the requests that it advertises.
//! * `metadata`, `records`, `groups` and `transactions` answer them, with the helpers of `fields`.
//!   `batches` converts records.
//! * Each answer comes with the [`events`] that a checker needs.
//! * A connection that speaks HTTP reaches the [`registry`].

#![cfg(feature = "kafka")]

mod batches;
pub mod broker;
pub mod events;
mod fields;
mod groups;
mod metadata;
mod records;
pub mod registry;
mod transactions;
