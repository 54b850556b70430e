//! The references that judge the results of SQL jobs.
//!
//! [`with_reference`] gives a planned job the oracle with which a run compares its sinks.
//!
//! * [`batch`] evaluates a logical plan by its definition, without the `late_rows` of the run. Its
//!   result is a [`meaning`], which is open in the columns that [`stability`] finds.
//! * `naive` evaluates the syntax tree of a query, and so also checks the planner.
//! * [`run_oracle`] applies both to the records of a run. Its `stages` say what each component
//!   should emit.
//! * [`schedule`] runs a job without a cluster.
//! * [`select`](fn@select) runs a query over static tables.

pub use crate::run_oracle::with_reference;
pub use crate::select::{StaticTable, select};

pub mod batch;
mod cell;
mod late_rows;
mod line;
pub mod meaning;
pub mod naive;
pub mod run_oracle;
pub mod schedule;
mod select;
pub mod stability;
mod stages;
pub mod table_input;
