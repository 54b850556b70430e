//! A table whose replicas accept writes in any order, as a state machine without I/O that behaves
//! like Apache Cassandra 5.0.9.
//!
//! A [`TableReplica`](replica::TableReplica) has partitions, these have rows, and rows have
//! columns. Each value carries the time at which it was written, and each deletion covers what was
//! written until then. The last write wins, whatever the order in which
//! [changes](change::TableChange) arrive; see [`StoredCell`](cell::StoredCell) for writes with the
//! same timestamp. Nothing here compares clocks: timestamps are the caller's.
//!
//! Counters are the exception: what an increment does depends on what came before.
//!
//! A [`ReplicatedTable`](quorum::ReplicatedTable) has several replicas, some of which may be down:
//! a write or a read needs the answers of as many as its consistency level says.
//!
//! [`LatestRows`](rows::LatestRows) are what the nodes of a cluster
//! ([`table_node`](crate::connectors::cassandra::node)) keep and exchange.
//!
//! The language (CQL) and types are not modelled. Values are bytes, and a caller decides which
//! columns and rows to read.

pub mod cell;
pub mod change;
pub mod quorum;
pub mod replica;
mod row;
pub mod rows;
pub mod settings;
#[cfg(test)]
mod tests;
