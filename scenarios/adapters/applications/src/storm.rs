//! Storm topologies in Java. Their workers are the instances of an application.
//!
//! The `control` plane decides where executors run. The components report a [`trace`], from which
//! [`account`] derives the outcome of each record. A [`bug`] names the component at fault. `state`
//! checks invariants on state values.

pub mod account;
pub mod bug;
pub(crate) mod control;
mod state;
pub mod trace;
