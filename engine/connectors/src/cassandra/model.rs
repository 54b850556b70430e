//! A table whose replicas accept writes in any order, as a state machine without I/O that behaves
//! like Apache Cassandra 5.0.9.
//!
//! A [`TableReplica`](replica::TableReplica) has partitions, which have rows, which have columns.
//! Each value carries its write timestamp, and a deletion covers all writes up to its timestamp.
//! The last write wins, regardless of the order in which [changes](change::TableChange) arrive; see
//! [`StoredCell`](cell::StoredCell) for ties. The caller supplies all timestamps.
//!
//! A counter is the sum of shards, one per node. The result of an increment depends on the earlier
//! changes of its shard.
//!
//! The [nodes](crate::cassandra::node) of a cluster store and exchange such replicas,
//! with one row per partition ([`rows`]). Recordings of Cassandra are replayed on the same type.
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
