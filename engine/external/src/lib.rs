//! Data that scenarios share with user code that runs outside the simulator, such as multilang
//! subprocesses. Nothing here starts a process.
//!
//! * `secrets` holds secret values, which only the user's subprocesses receive.
//! * [`values`] converts between JSON and tuples, and hashes values as Storm does.

use serde::{Deserialize, Serialize};

mod secrets;
pub mod values;

pub use secrets::Secrets;

/// Name of the stream of a bolt that declares no output fields. It carries the tuples that the bolt
/// acks, which count as its results.
pub const ACKED_STREAM: &str = "__acked";

/// The reason why a subprocess cannot continue. A shell component reports it before it fails.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SubprocessFailure {
    pub why: String,
    /// The last lines of its log and its standard error.
    pub last_output: String,
}

impl SubprocessFailure {
    pub fn message(&self) -> String {
        match self.last_output.as_str() {
            "" => self.why.clone(),
            output => format!("{}. Last output:\n{output}", self.why),
        }
    }
}

impl From<String> for SubprocessFailure {
    fn from(why: String) -> SubprocessFailure {
        SubprocessFailure { why, last_output: String::new() }
    }
}
