//! The audit of built-in operators: each step that really happened is compared with a
//! specification that shares no code with the operator.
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
