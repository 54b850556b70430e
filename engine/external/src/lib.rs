//! Data that scenarios share with code outside the simulator. Nothing here starts a process.
//!
//! * `secrets` has the values that only the user's programs receive.
//! * [`values`] converts between JSON and tuples, and hashes values as Storm does.

use serde::{Deserialize, Serialize};

mod secrets;
pub mod values;

pub use secrets::Secrets;

/// The stream of a bolt without fields. It carries the tuples that the bolt acks, as its results.
pub const ACKED_STREAM: &str = "__acked";

/// The reason why a child cannot continue. A shell component reports it before it fails.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ChildFailure {
    pub why: String,
    /// The last lines of its log and its standard error.
    pub last_output: String,
}

impl ChildFailure {
    pub fn message(&self) -> String {
        match self.last_output.as_str() {
            "" => self.why.clone(),
            output => format!("{}. Last output:\n{output}", self.why),
        }
    }
}

impl From<String> for ChildFailure {
    fn from(why: String) -> ChildFailure {
        ChildFailure { why, last_output: String::new() }
    }
}
