//! Checkers of the data plane: progress of tasks, queries, late and skipped records, and nonces.

pub(crate) mod audit;
pub(crate) mod clocks;
pub(crate) mod late_tuples;
pub(crate) mod nonces;
pub(crate) mod queryable_state;
pub(crate) mod skipped_records;
pub(crate) mod stall;
