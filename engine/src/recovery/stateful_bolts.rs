//! Storm's stateful bolts: records are acked, and state is committed in three phases.
//!
//! [`checkpoint_spout`] decides the steps of a transaction, and `coordinator` carries them out. In
//! a task, [`bolt_commit`] prepares, commits and rolls back state; it is driven by
//! `recovery::acking`.

pub mod bolt_commit;
#[doc(hidden)]
pub mod bugs;
pub mod checkpoint_spout;
pub(crate) mod coordinator;
