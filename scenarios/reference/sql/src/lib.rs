//! Reference implementations and oracles that check the results of SQL jobs.
//!
//! [`with_reference`] gives a planned job the oracle with which a run compares its sinks.
//!
//! * [`naive`] evaluates the syntax tree of a query over a [`table_input`]. Its result is a
//!   [`batch_result`] of expected rows. Each row is a `line`, which may be optional. A `cell` is
//!   *open* (allows several values) where the query does not determine it, as with ties or the
//!   clock. It also finds each `overflow` of a number.
//! * [`run_oracle`] compares the sinks of a run with their batch results.
//! * [`schedule`] runs a job without a cluster.
//! * [`flink_defects`] runs parts of a job, to find the Flink defects that an input triggers.
//! * [`sink_files`] puts the rows of each checkpoint into the files of a `filesystem` table.
//! * [`select`](fn@select) runs a query over static tables.
//! * `written` passes the rows that one job writes to the next job, as [`written_records`].

pub use crate::run_oracle::with_reference;
pub use crate::select::{StaticTable, select};
pub use crate::written::{final_rows, written_records};

pub mod batch_result;
mod cell;
pub mod flink_defects;
mod line;
pub mod naive;
mod overflow;
pub mod run_oracle;
pub mod schedule;
mod select;
pub mod sink_files;
pub mod table_input;
mod written;
