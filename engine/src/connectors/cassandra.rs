//! Cassandra: the [`model`] of a replicated table, the [`node`] process, and the `client` in a
//! worker.

#[doc(hidden)]
pub mod bugs;
pub(crate) mod client;
pub mod model;
pub mod node;
