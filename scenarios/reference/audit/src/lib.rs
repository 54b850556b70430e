//! The audit of built-in operators: each step that really happened is compared with a
//! specification that has its own code for the operator's logic. It reads the operator's settings
//! and calls the same functions of the user. In SQL it also shares scalar expressions, the last
//! step of a few aggregates, and a join's order and identity of rows. It finds no bug in these.
//!
//! * A [`specification`] keeps the inputs of one key. [`operators`] has those of the Rust API, and
//!   the crate `sql` of this folder those of SQL.
//! * The [`auditor`] feeds them, and follows the state of each key through restores.
//! * It can count each [`hard_input`] that arrives at an operator.

extern crate alloc;

pub mod auditor;
pub mod hard_input;
pub mod operators;
pub mod specification;
