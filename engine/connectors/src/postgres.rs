//! PostgreSQL: the [`model`] of the database, [`debezium`] for sources that read its log, and a
//! [`server`] with a table for each sink, in which bolts can look up rows.

#[doc(hidden)]
pub mod bugs;
pub mod checker;
pub mod debezium;
mod lookup;
pub mod model;
pub mod server;
mod sink;
mod sink_tables;
