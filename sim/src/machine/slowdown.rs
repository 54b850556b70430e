//! Temporary slowdowns of a CPU or a disk.

use crate::time::Instant;

/// Scales durations to `percent` percent until a given time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Slowdown {
    pub(crate) until: Instant,
    pub(crate) percent: u64,
}

/// Returns the highest percentage that is active at `at`, or 100 if none is. Slowdowns do not
/// multiply.
pub(crate) fn slowest(slowdowns: &[Slowdown], at: Instant) -> u64 {
    let active = slowdowns.iter().filter(|slow| slow.until > at);
    active.map(|slow| slow.percent).max().unwrap_or(100)
}
