//! The commands for Flink jobs: `check`, `review`, `import flink` and `import jar`.

pub mod check;
pub mod import;
pub mod review;
pub(crate) mod saved_job;
pub mod survey;
pub mod upgrade;
