//! `import flink`: builds a scenario that models a running job, from Flink's REST API.
//!
//! `requests` queries a [`JobManager`], and `answers` stores the responses without secrets. From
//! them, `job` computes the job's metrics, `failures` its failure history, and `model` the
//! scenario. `comparison` compares the real job with the simulated one.

mod answers;
mod comparison;
mod failures;
mod job;
mod model;
mod requests;

pub use answers::Recording;
pub use comparison::{Compared, JobComparison, VertexComparison};
pub use failures::{PastFailure, failure_history, failure_table};
pub use job::{FlinkJob, ImportWarning};
pub use model::{JobModel, ModelSetting};
pub use requests::{JobManager, RecordingStep, record};
