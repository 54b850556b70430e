//! The audit of built-in operators: each step of a run is compared with an executable
//! specification, an independent implementation of the operator's logic. A specification reads the
//! operator's settings and calls the same user functions. In SQL it also shares scalar expressions,
//! the last step of a few aggregates, and a join's order and identity of rows. The audit cannot
//! find bugs in that shared code.
//!
//! * A [`specification`] keeps the inputs of one key. [`operators`] specifies the Rust API, and the
//!   crate `sql` in this folder specifies SQL.
//! * The [`auditor`] feeds each step to the specifications, and follows the state of each key
//!   through restores.
//! * It can count each [`edge_case`] that arrives at an operator.

extern crate alloc;

pub mod auditor;
pub mod edge_case;
pub mod operators;
pub mod specification;
