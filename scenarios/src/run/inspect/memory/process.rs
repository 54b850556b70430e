//! The interface to a new process, which only the caller of this crate can start.

use std::fmt::Debug;
use std::panic::RefUnwindSafe;

/// Starts this program again, in a process whose memory no job has used.
pub trait NewProcess: Debug + Send + Sync + RefUnwindSafe {
    /// Returns the result of `serve` for a request, in a new process with the same topologies.
    ///
    /// # Errors
    /// The reason why there is no result.
    fn execute(&self, request: &[u8]) -> Result<Vec<u8>, String>;

    /// Whether that process may build the topology with other parameters, as a property test can.
    fn may_differ(&self) -> bool;
}
