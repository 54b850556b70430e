//! How likely the failure was when the run had come so far.
//!
//! At points along the run the world is forked: the past is kept, every draw from there on is made
//! anew, and the plan goes on. Where all forks fail the failure was inevitable; where hardly one
//! does, it was bad luck.

use serde::Serialize;
use stormglass_sim::time::{Instant, Span};

use crate::checkers::finding::Invariant;
use crate::outcome::RunOutcome;
use crate::run::{Run, Setup};
use crate::trial::Live;

/// A point of the curve.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Chance {
    /// Where the world was forked, in true time.
    #[serde(rename = "at_ns", serialize_with = "nanos")]
    pub at: Instant,
    /// How many futures were tried.
    pub forks: u64,
    /// Number of those that fail for the same reason.
    pub same: u64,
    /// Number of those that fail for another one.
    pub other: u64,
}

fn nanos<S: serde::Serializer>(at: &Instant, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_u64(at.nanos())
}

/// Right before and after each fault that took effect until then (the last few), and evenly in
/// between: up to `points` and two for each of [`FAULTS`].
pub fn points(outcome: &RunOutcome, violated: Instant, points: u64) -> Vec<Instant> {
    let mut at: Vec<Instant> =
        (0..points).map(|n| Instant(violated.nanos() / points.max(1) * n)).collect();
    let faults = outcome.faults.iter().filter(|fault| fault.took_effect);
    let mut struck: Vec<Instant> =
        faults.filter_map(|fault| fault.at).filter(|at| *at < violated).collect();
    struck.sort_unstable();
    for fault in struck.iter().rev().take(FAULTS) {
        at.push(Instant(fault.nanos().saturating_sub(1)));
        at.push(*fault + Span::millis(1));
    }
    at.push(Instant(violated.nanos().saturating_sub(1)));
    at.sort_unstable();
    at.dedup();
    at
}

/// Of so many faults the moments before and after are points of the curve.
pub const FAULTS: usize = 5;

/// The curve of a run of the stream engine in which this invariant breaks, see [`curve`].
pub fn fate(
    setup: &Setup,
    broken: Invariant,
    points: &[Instant],
    forks: u64,
    tick: impl FnMut(),
) -> Vec<Chance> {
    let run = Run::new(Setup { record: false, past: false, ..setup.clone() });
    curve(run, &broken, points, forks, tick)
}

/// The curve of a run at these points, in order, each with so many futures. `tick` is told before
/// each run.
pub fn curve<R: Live>(
    mut run: R,
    reason: &R::Reason,
    points: &[Instant],
    forks: u64,
    mut tick: impl FnMut(),
) -> Vec<Chance> {
    let at = points.iter().map(|at| {
        run.advance_to(*at);
        let mut chance = Chance { at: *at, forks, same: 0, other: 0 };
        for n in 0..forks {
            tick();
            match run.with_future(n + 1).first_failure() {
                Some(failure) if failure == *reason => chance.same += 1,
                Some(_) => chance.other += 1,
                None => {}
            }
        }
        chance
    });
    at.collect()
}

/// From when on every future fails; none if that is so nowhere, or from the start.
pub fn inevitable_from(curve: &[Chance]) -> Option<Instant> {
    let fails = |chance: &&Chance| chance.same + chance.other == chance.forks;
    let from = curve.iter().rev().take_while(fails).count();
    (from > 0 && from < curve.len()).then(|| curve[curve.len() - from].at)
}
