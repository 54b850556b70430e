//! Tests of the commands for Flink jobs.

pub(crate) mod check;
pub(crate) mod data_model;
mod facts;
pub(crate) mod imports;
pub(crate) mod jars;
mod job_graphs;
pub(crate) mod no_checkpoints;
pub(crate) mod pace;
pub(crate) mod pitfalls;
mod projects;
pub(crate) mod review;
pub(crate) mod sample_formats;
mod scripts;
mod secrets;
pub(crate) mod short_runs;
#[cfg(feature = "tree-sitter")]
pub(crate) mod source_files;
pub(crate) mod unsimulated;
pub(crate) mod upgrades;
