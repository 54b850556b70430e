//! The scenario of a running job, from the replies of Flink's REST API.
//!
//! `requests` asks a [`JobManager`], and `answers` keeps the replies without secrets. `job`
//! computes the job's numbers from them, `failures` its history, and `twin` the scenario.
//! `comparison` puts the real job beside the simulated one.

mod answers;
mod comparison;
mod failures;
mod job;
mod requests;
mod twin;

pub use answers::Recording;
pub use comparison::{Compared, JobComparison, VertexComparison};
pub use failures::{PastFailure, failure_history, failure_table};
pub use job::{FlinkJob, ImportWarning};
pub use requests::{JobManager, RecordingStep, record};
pub use twin::{Twin, TwinSetting};
