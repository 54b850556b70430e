//! Simulated external calls, such as RPCs, for which a task waits without using CPU time.

use stormglass_sim::time::Span;
use stormglass_sim::units::Between;

/// The call that a component makes for each tuple.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Calls {
    /// Shortest and longest duration.
    pub time: Between<Span>,
    /// Mean duration, within `time`.
    pub mean: Span,
    /// Maximum number of concurrent asynchronous calls per task; at least 1. `None` for blocking
    /// calls.
    pub in_flight: Option<u32>,
}

impl Calls {
    /// Returns the mean time between two tuples of a task that always has input, given the CPU
    /// time of a tuple.
    pub fn busy_time(&self, cpu: Span) -> Span {
        self.in_flight.map_or(cpu + self.mean, |calls| cpu.max(self.mean.scale(1, calls.into())))
    }
}
