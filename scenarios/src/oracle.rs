//! Oracles: they compute the expected result of a topology without the engine.
//!
//! * `epochs` executes the user's bolts again in the order of the run, from checkpoint to
//!   checkpoint.
//! * `changelog` does that for jobs that recover from changelogs.
//! * `order_free` executes the whole input in another order, for topologies that declare that order
//!   does not matter.
//! * `whole_input` compares the sinks with a reference that the topology brings. For SQL that is
//!   `stormglass_sql`'s `oracle`, which shares no operator with the run. `hazards` names the cause
//!   if the sink of a script differs by Flink's design.
//!
//! They share `dataflow` and `grouping` (routing), `keyed_state`, `event_time`, `user_code` (the
//! context of spouts and bolts) and `results` (the outputs of sinks). `epochs` reads the `history`
//! of executions, kept in a `chunked_queue`, and writes the `expected_outputs`.
//!
//! **Invariant:** nothing here calls the engine's routing, hashing or state. Only the traits, the
//! values, the topology and the user's components are shared.

pub(crate) mod changelog;
pub(crate) mod chunked_queue;
pub(crate) mod dataflow;
pub(crate) mod epochs;
pub(crate) mod event_time;
pub(crate) mod expected_outputs;
pub(crate) mod grouping;
mod hazards;
pub(crate) mod history;
pub(crate) mod keyed_state;
pub(crate) mod order_free;
pub(crate) mod results;
pub(crate) mod user_code;
pub(crate) mod whole_input;
