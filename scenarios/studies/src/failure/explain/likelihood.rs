//! Estimates the probability of a failure at successive points of a run, by forking the run there.

use stormglass_runner::failure::likelihood::{self, curve};
pub use stormglass_runner::failure::likelihood::{ForkResults, inevitable_from};
use stormglass_sim::time::Instant;

use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;
use stormglass_verdict::finding::Invariant;

/// Returns the times at which to fork a run; see [`likelihood::points`].
pub fn points(outcome: &RunOutcome, violation_time: Instant, points: u64) -> Vec<Instant> {
    let faults = outcome.faults.iter().filter(|fault| fault.took_effect);
    likelihood::points(faults.filter_map(|fault| fault.at), violation_time, points)
}

/// Computes the [`curve`] for a run of the stream engine in which `violated` is the first violated
/// invariant.
pub fn failure_curve(
    setup: &Setup,
    violated: Invariant,
    points: &[Instant],
    forks: u64,
    on_run: impl FnMut(),
) -> Vec<ForkResults> {
    curve(super::unrecorded(setup.clone()), &violated, points, forks, on_run)
}
