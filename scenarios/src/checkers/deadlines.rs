//! Converts the timeouts that processes measure on their own clocks into bounds in true time.

use stormglass_sim::time::Span;

use super::checker::{FaultEffects, RunDescription};

const MILLION: u64 = 1_000_000;

/// The slack that checkers give a deadline: for the rates of all clocks so far, and for the
/// messages and work that follow a timeout.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Deadlines {
    fast_ppm: u32,
    slow_ppm: u32,
}

impl Deadlines {
    /// Time in which a healthy process acts on a timeout, or on a message that is sent to it.
    pub(crate) const SLACK: Span = Span::secs(1);

    pub(crate) fn new(run: &RunDescription) -> Self {
        Deadlines { fast_ppm: run.clock_ppm, slow_ppm: run.clock_ppm }
    }

    pub(crate) fn on_fault(&mut self, effects: &FaultEffects) {
        self.fast_ppm = effects.clock_ppm;
        self.slow_ppm = self.slow_ppm.max(effects.slowed_ppm);
    }

    /// Returns the true time in which the fastest clock measures `span`.
    pub(crate) fn shortest(self, span: Span) -> Span {
        let exact = span.scale(MILLION, MILLION + u64::from(self.fast_ppm));
        // Each of the two clock readings is truncated to whole nanoseconds.
        Span::nanos(exact.as_nanos().saturating_sub(2))
    }

    /// Returns the true time in which the slowest clock measures `span`.
    pub(crate) fn longest(self, span: Span) -> Span {
        span.scale(MILLION, MILLION - u64::from(self.slow_ppm).min(MILLION - 1))
    }

    /// Returns the true time after which a process must have acted on a timeout.
    pub(crate) fn overdue_after(self, timeout: Span) -> Span {
        self.longest(timeout) + Self::SLACK
    }

    /// Returns the time that the fastest clock gains in a true time of `span`.
    pub(crate) fn gain(self, span: Span) -> Span {
        span.scale(self.fast_ppm.into(), MILLION)
    }
}
