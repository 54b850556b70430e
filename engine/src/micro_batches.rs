//! Micro-batches after Trident, as state machines without I/O (SEMANTICS 1.5).
//!
//! Records are read in batches, each with a transaction id. A batch that fails comes again under
//! the same id. What counts in the end depends on the spout and on the table that keeps the state:
//!
//! | spout | transactional table | opaque table | plain table |
//! |---|---|---|---|
//! | transactional | exactly once | exactly once | at least once |
//! | opaque | can lose records | exactly once | at least once |
//! | plain | can lose records | at least once | at least once |
//!
//! A transactional spout repeats a batch exactly. With an opaque one it can come with other
//! records, and with a plain one a record can come again in a later batch.
//!
//! A cluster takes its checkpoints for the ends of batches, and aggregating sinks have such a table
//! at the receiver. The transaction id of a batch follows from the completed checkpoint before it,
//! so that it stays the same. Only a plain spout has a new one each time: it loses nothing.
//!
//! * [`batches`]: which batch is emitted, and which one may commit. A cluster has one at a time.
//! * [`spouts`]: which records belong to a batch when it comes again.
//! * [`batch_table`]: state outside of the job, which outlives its tasks.

pub(crate) mod aggregating_sink;
pub(crate) mod batch_ends;
pub mod batch_table;
pub mod batches;
pub mod spouts;
pub(crate) mod sum_tables;
