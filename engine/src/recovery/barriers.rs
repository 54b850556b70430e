//! Barrier-based checkpointing, as in Flink.
//!
//! * Coordinator half: `coordinator` triggers and completes checkpoints; [`checkpoints`] does the
//!   bookkeeping, without I/O.
//! * Task half: `task` takes and uploads the task's snapshot for each checkpoint.

#[doc(hidden)]
pub mod bugs;
pub mod checkpoints;
pub(crate) mod coordinator;
pub(crate) mod task;
