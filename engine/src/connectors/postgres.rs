//! PostgreSQL: the [`model`] of the database, [`debezium`] and `change_capture` for sources that
//! read its log, and `sink_tables` for sinks that write to it.

#[doc(hidden)]
pub mod bugs;
pub(crate) mod change_capture;
pub mod debezium;
pub mod model;
pub(crate) mod sink_tables;
