//! Serves the Kafka model over Kafka's wire protocol, with a schema registry, so that real clients
//! can connect to it.
//!
//! A [`WireBroker`](broker::WireBroker) is a Kafka cluster without I/O: bytes in, bytes out. All
//! rules are those of the model in `stormglass-connectors`. It deletes and compacts no records by
//! itself.
//!
//! * [`broker`] has the connections, and lists the requests that it advertises.
//! * [`cluster`] replicates partitions and coordinators, and says how brokers fail.
//! * `metadata`, `produce`, `records`, `groups`, `consumers`, `offsets` and `transactions` answer
//!   the requests, with the helpers of `fields`. `batches` converts records.
//! * [`clients`] finds and ends the sessions and transactions of one process.
//! * Each answer comes with the [`events`] that a checker needs.
//! * A connection that speaks HTTP reaches the [`registry`].

#![cfg(feature = "kafka")]

mod batches;
pub mod broker;
pub mod clients;
pub mod cluster;
mod consumers;
pub mod events;
mod fields;
mod groups;
mod metadata;
mod offsets;
mod produce;
mod records;
pub mod registry;
mod transactions;
