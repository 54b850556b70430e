//! Probability of the failure at successive points of the run.
//!
//! At each point the world is forked: the past stays the same, all later random draws change, and
//! the fault plan continues. If all forks fail, the failure was inevitable at that point. If few
//! do, it was bad luck.

use serde::Serialize;
use stormglass_sim::time::{Instant, Span};

use crate::checkers::finding::Invariant;
use crate::outcome::RunOutcome;
use crate::run::{Run, Setup};
use crate::trial::ForkableRun;

/// One point of the failure probability curve.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct ForkResults {
    /// True simulated time at which the world was forked.
    #[serde(rename = "at_ns", serialize_with = "nanos")]
    pub at: Instant,
    /// Number of forks that were run.
    pub forks: u64,
    /// Number of forks that fail for the same reason.
    pub same: u64,
    /// Number of forks that fail for another reason.
    pub other: u64,
}

fn nanos<S: serde::Serializer>(at: &Instant, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_u64(at.nanos())
}

/// Returns the sorted times at which to fork: `points` evenly spaced ones, one just before the
/// violation, and one just before and after each of the last [`MAX_FAULTS`] effective faults.
pub fn points(outcome: &RunOutcome, violation_time: Instant, points: u64) -> Vec<Instant> {
    let mut at: Vec<Instant> =
        (0..points).map(|n| Instant(violation_time.nanos() / points.max(1) * n)).collect();
    let faults = outcome.faults.iter().filter(|fault| fault.took_effect);
    let mut fault_times: Vec<Instant> =
        faults.filter_map(|fault| fault.at).filter(|at| *at < violation_time).collect();
    fault_times.sort_unstable();
    for fault in fault_times.iter().rev().take(MAX_FAULTS) {
        at.push(Instant(fault.nanos().saturating_sub(1)));
        at.push(*fault + Span::millis(1));
    }
    at.push(Instant(violation_time.nanos().saturating_sub(1)));
    at.sort_unstable();
    at.dedup();
    at
}

/// Maximum number of faults around which the run is forked.
pub const MAX_FAULTS: usize = 5;

/// Computes the [`curve`] for a run of the stream engine in which `broken` is the first broken
/// invariant.
pub fn failure_curve(
    setup: &Setup,
    broken: Invariant,
    points: &[Instant],
    forks: u64,
    on_run: impl FnMut(),
) -> Vec<ForkResults> {
    let run = Run::new(
        setup.clone().recording(|record| (record.control_events, record.causes) = (false, false)),
    );
    curve(run, &broken, points, forks, on_run)
}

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
