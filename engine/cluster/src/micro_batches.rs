//! Micro-batches as in Trident, as state machines without I/O.
//!
//! Records are read in batches, each with a transaction id. A failed batch is replayed under the
//! same id. The guarantee depends on the spout and on the table that stores the state:
//!
//! | spout | transactional table | opaque table | plain table |
//! |---|---|---|---|
//! | transactional | exactly once | exactly once | at least once |
//! | opaque | can lose records | exactly once | at least once |
//! | plain | at least once | at least once | at least once |
//!
//! A transactional spout replays a batch exactly. An opaque spout may replay it with other records,
//! and a plain spout may replay a record in a later batch.
//!
//! In a cluster, checkpoints mark the ends of batches, and aggregating sinks keep such a table in
//! the sink system. A batch's transaction id is derived from the preceding completed checkpoint, so
//! it is stable across replays. Only a plain spout gets a new id for each replay, so it never loses
//! records.
//!
//! Several batches can be in flight. They then have a *commit phase*, as with `partitionPersist`: a
//! sink buffers a batch until the coordinator orders its commit, which happens once the preceding
//! checkpoint is complete. A table is therefore at most one batch ahead of the job's state. A
//! failed batch restarts the job, which also replays the later batches.
//!
//! * [`spouts`] and [`batch_ends`]: records of a batch when it is replayed.
//! * [`batch_sums`]: sums and transaction id of a batch; [`sum_tables`] stores them.
//! * [`batch_table`]: external state, which outlives the job's tasks.

pub mod batch_ends;
pub mod batch_sums;
pub mod batch_table;
#[doc(hidden)]
pub mod bugs;
pub mod spouts;
pub mod sum_tables;
