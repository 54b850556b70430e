//! Oracles, which compute the expected result of a topology without the engine. The SQL oracles are
//! in the crate `sql` in this folder.
//!
//! * [`epochs`] re-executes the user's bolts in the order of the run, from checkpoint to
//!   checkpoint.
//! * [`changelog`] does the same for jobs that recover from changelogs.
//! * [`order_free`] executes the whole input in a different order, for topologies that declare that
//!   order does not matter.
//!
//! All three use one [`executor`], which runs `user_code` on [`keyed_state`]. They also share
//! [`dataflow`] and [`grouping`] (routing), [`event_time`] (watermarks and timers) and [`results`]
//! (sink outputs). `epochs` reads the [`history`] of executions, kept in a [`chunked_queue`], and
//! writes the [`expected_outputs`]. [`spared`] tracks the tasks that keep running through a
//! restart.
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
