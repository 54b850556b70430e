//! A topology of Storm, whose workers are the instances of a program.
//!
//! The `control` plane decides where its executors run. Its components report a [`trace`], of which
//! the [`account`] gives each record a fate. A [`mistake`] names the component that is at fault.
//! The invariants of `state` are about values.

pub mod account;
pub(crate) mod control;
pub mod mistake;
mod state;
pub mod trace;
