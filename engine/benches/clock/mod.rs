//! Clock of all benchmarks. Measures CPU time, so that other programs do not affect the results.
//!
//! Other crates have symbolic links to this folder, which `cargo package` replaces with copies.

use std::fs;
use std::time::{Duration, Instant};

/// Returns the CPU time of this thread, or the wall time since `start` if that is unavailable.
pub(crate) fn cpu_time(start: Instant) -> Duration {
    let nanos = fs::read_to_string("/proc/thread-self/schedstat")
        .ok()
        .and_then(|text| text.split(' ').next().and_then(|first| first.parse().ok()))
        .filter(|nanos| *nanos > 0);
    nanos.map_or_else(|| start.elapsed(), Duration::from_nanos)
}
