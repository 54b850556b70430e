//! The references that judge the results of SQL jobs.
//!
//! [`with_reference`] gives a planned job the oracle with which a run compares its sinks.
//!
//! * [`naive`] evaluates the syntax tree of a query over a [`table_input`]. Its result is a
//!   [`meaning`], in which a `cell` or a `line` is open where the query does not determine it.
//! * [`run_oracle`] compares the sinks of a run with their meanings.
//! * [`schedule`] runs a job without a cluster.
//! * [`flink_defects`] runs parts of a job, to find the defects of Flink that an input sets off.
//! * [`sink_files`] puts the rows of each checkpoint into the files of a `filesystem` table.
//! * [`select`](fn@select) runs a query over static tables.
//! * `written` gives the rows of one job to the next, as [`written_records`].

pub use crate::run_oracle::with_reference;
pub use crate::select::{StaticTable, select};
pub use crate::written::written_records;

mod cell;
pub mod flink_defects;
mod line;
pub mod meaning;
pub mod naive;
pub mod run_oracle;
pub mod schedule;
mod select;
pub mod sink_files;
pub mod table_input;
mod written;
