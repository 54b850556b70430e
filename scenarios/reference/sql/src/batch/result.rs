//! The rows and the errors of a batch evaluation.

use stormglass_api::component::ComponentError;
use stormglass_api::value::Value;

pub(crate) type BatchResult<T> = Result<T, BatchEvalError>;

pub type Row = Vec<Value>;

/// Reason why a batch evaluation has no result.
#[derive(Debug)]
pub enum BatchEvalError {
    /// The result depends on the arrival order of rows, for this reason.
    OrderDependent(&'static str),
    /// The result depends on the time at which rows are processed, for this reason.
    TimeDependent(&'static str),
    Error(ComponentError),
    /// The query can run only as a stream.
    StreamOnly,
    /// A row was this many milliseconds out of order, and its results were settled already.
    SettledEarly(i64),
}

impl From<ComponentError> for BatchEvalError {
    fn from(error: ComponentError) -> BatchEvalError {
        BatchEvalError::Error(error)
    }
}

impl std::fmt::Display for BatchEvalError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            BatchEvalError::TimeDependent(why) => f.write_str(why),
            BatchEvalError::OrderDependent(why) => {
                write!(f, "the result depends on the order of arrival: {why}")
            }
            BatchEvalError::Error(error) => {
                write!(f, "the query fails on the whole input: {error}")
            }
            BatchEvalError::SettledEarly(by) => write!(f, "a row is {by} ms out of order"),
            BatchEvalError::StreamOnly => {
                f.write_str("MATCH_RECOGNIZE has no second implementation")
            }
        }
    }
}
