//! Clients of a running cluster: [`operator`] sends requests to the coordinators, and [`query`]
//! reads the state of a key at its owner.

#[doc(hidden)]
pub mod bugs;
pub mod operator;
pub mod query;
