//! PostgreSQL: the [`model`] of the database, [`debezium`] for sources that read its log, and a
//! [`server`] with `sink_tables`, to which the `sink` writes and in which a `lookup` reads.

#[doc(hidden)]
pub mod bugs;
pub mod debezium;
mod lookup;
pub mod model;
pub mod server;
mod sink;
mod sink_tables;
