//! Describes an overloaded job: its throughput, its bottleneck, and settings that fix it.

use crate::bottleneck::Bottleneck;
use crate::inconclusive::Why;

/// The symptoms of an overload, and its remedy.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Overload {
    /// Set if the job is slower than its input, whatever its timeouts are.
    pub shortfall: Option<Shortfall>,
    /// Keys of the limits that the work has exceeded.
    pub exceeded: Vec<String>,
    /// Number of failovers after the last fault.
    pub restarts: u64,
    /// The resource that limits the job, if one was found.
    pub bottleneck: Option<Bottleneck>,
    /// Settings, as `KEY=VALUE`, with which the same run has finished. Empty if none was found.
    pub remedy: Vec<String>,
}

/// The throughput and input rate of a job that falls behind.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Shortfall {
    /// Highest throughput that the job sustains, in thousandths of real records per second.
    pub most: u64,
    /// Input rate, in thousandths of real records per second.
    pub arrive: u64,
    /// The resource that limits the job, if one was found.
    pub bottleneck: Option<Bottleneck>,
    /// Whether the job has finished soon enough to pass with a warning.
    pub is_tolerable: bool,
}

impl Shortfall {
    /// Returns the overload of which this is the only symptom.
    pub fn overload(self) -> Overload {
        Overload { shortfall: Some(self), bottleneck: self.bottleneck, ..Overload::default() }
    }

    /// Returns this shortfall as the reason for an inconclusive verdict.
    pub fn why(self) -> Why {
        Why::Overloaded { what: Box::new(self.overload()) }
    }
}
