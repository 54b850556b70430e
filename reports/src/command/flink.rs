//! The commands about jobs of Flink.

pub mod check;
pub(crate) mod finding_file;
pub mod import;
pub mod review;
pub(crate) mod saved_job;
pub mod upgrade;
