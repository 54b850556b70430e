//! The facts about an overloaded job.

use stormglass_verdict::bottleneck::Bottleneck;

use super::Why;

/// The symptoms of an overload, and its remedy.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Overload {
    /// Set if the job is slower than its input, whatever its timeouts are.
    pub shortfall: Option<Shortfall>,
    /// Keys of the limits that the work has exceeded.
    pub exceeded: Vec<String>,
    /// Number of failovers after the last fault.
    pub restarts: u64,
    pub bottleneck: Option<Bottleneck>,
    /// Settings, as `KEY=VALUE`, with which the same run has finished. Empty if none was found.
    pub remedy: Vec<String>,
}

/// The rates of a job that falls behind, in thousandths of real records per second.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Shortfall {
    pub most: u64,
    pub arrive: u64,
    pub bottleneck: Option<Bottleneck>,
    /// Whether the job has finished soon enough to hold with a warning.
    pub is_tolerable: bool,
}

impl Shortfall {
    pub(crate) fn overload(self) -> Overload {
        Overload { shortfall: Some(self), bottleneck: self.bottleneck, ..Overload::default() }
    }

    pub fn why(self) -> Why {
        Why::Overloaded { what: Box::new(self.overload()) }
    }
}
