//! Oracles: they compute the expected result of a topology without the engine. Those of SQL are in
//! the crate `sql` of this folder.
//!
//! * [`epochs`] executes the user's bolts again in the order of the run, from checkpoint to
//!   checkpoint.
//! * [`changelog`] does that for jobs that recover from changelogs.
//! * [`order_free`] executes the whole input in another order, for topologies that declare that
//!   order does not matter.
//!
//! They are three orders of one [`executor`], which runs `user_code` on [`keyed_state`]. They also
//! share [`dataflow`] and [`grouping`] (routing), [`event_time`] and [`results`] (the outputs of
//! sinks). `epochs` reads the [`history`] of executions, kept in a [`chunked_queue`], and writes
//! the [`expected_outputs`]. [`spared`] has the tasks that outlive a restart.
//!
//! **Invariant:** nothing here calls the engine's routing, hashing or state. Only the traits, the
//! values, the topology and the user's components are shared.

pub mod changelog;
pub mod chunked_queue;
pub mod dataflow;
pub mod epochs;
pub mod event_time;
pub mod executor;
pub mod expected_outputs;
pub mod grouping;
pub mod history;
pub mod keyed_state;
pub mod order_free;
pub mod results;
pub mod spared;
#[cfg(test)]
mod tests;
mod user_code;
