//! Tests of the commands about jobs of Flink.

pub(crate) mod check;
pub(crate) mod data_model;
mod facts;
pub(crate) mod imports;
pub(crate) mod jars;
mod job_graphs;
pub(crate) mod mistakes;
pub(crate) mod no_checkpoints;
pub(crate) mod pace;
#[cfg(feature = "tree-sitter")]
pub(crate) mod programs;
mod projects;
pub(crate) mod review;
pub(crate) mod sample_formats;
mod scripts;
mod secrets;
pub(crate) mod short_runs;
pub(crate) mod unsimulated;
pub(crate) mod upgrades;
