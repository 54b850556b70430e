//! Probability of the failure at successive points of the run.
//!
//! At each point the world is forked: the past stays the same, all later random draws change, and
//! the fault plan continues. If all forks fail, the failure was inevitable at that point. If few
//! do, it was bad luck.

use stormglass_sim::time::{Instant, Span};

use crate::trial::ForkableRun;

/// One point of the failure probability curve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ForkResults {
    /// True simulated time at which the world was forked.
    pub at: Instant,
    /// Number of forks that were run.
    pub forks: u64,
    /// Number of forks that fail for the same reason.
    pub same: u64,
    /// Number of forks that fail for another reason.
    pub other: u64,
}

/// Returns the sorted times at which to fork: `points` evenly spaced ones, one just before the
/// violation, and one just before and after each of the last [`MAX_FAULTS`] effective faults.
pub fn points(
    faults: impl Iterator<Item = Instant>,
    violation_time: Instant,
    points: u64,
) -> Vec<Instant> {
    let mut times: Vec<Instant> =
        (0..points).map(|n| Instant(violation_time.nanos() / points.max(1) * n)).collect();
    let mut fault_times: Vec<Instant> = faults.filter(|time| *time < violation_time).collect();
    fault_times.sort_unstable();
    for fault in fault_times.iter().rev().take(MAX_FAULTS) {
        times.push(Instant(fault.nanos().saturating_sub(1)));
        times.push(*fault + Span::millis(1));
    }
    times.push(Instant(violation_time.nanos().saturating_sub(1)));
    times.sort_unstable();
    times.dedup();
    times
}

/// Maximum number of faults around which the run is forked.
pub const MAX_FAULTS: usize = 5;

/// Forks `run` `forks` times at each of the ascending `points` and counts the failures. Calls
/// `on_run` before each fork.
pub fn curve<R: ForkableRun>(
    mut run: R,
    reason: &R::Reason,
    points: &[Instant],
    forks: u64,
    mut on_run: impl FnMut(),
) -> Vec<ForkResults> {
    let curve = points.iter().map(|at| {
        run.advance_to(*at);
        let mut results = ForkResults { at: *at, forks, same: 0, other: 0 };
        for n in 0..forks {
            on_run();
            match run.fork_future(n + 1).first_failure() {
                Some(failure) if failure == *reason => results.same += 1,
                Some(_) => results.other += 1,
                None => {}
            }
        }
        results
    });
    curve.collect()
}

/// Returns the time from which all forks fail; `None` if there is no such time, or if all forks
/// fail from the start.
pub fn inevitable_from(curve: &[ForkResults]) -> Option<Instant> {
    let all_fail = |point: &&ForkResults| point.same + point.other == point.forks;
    let failing = curve.iter().rev().take_while(all_fail).count();
    (failing > 0 && failing < curve.len()).then(|| curve[curve.len() - failing].at)
}
