//! Clients of a running cluster: [`operator`] sends requests to the coordinators, and [`query`]
//! reads a key's state from the task that owns it.

#[doc(hidden)]
pub mod bugs;
pub mod operator;
pub mod query;
