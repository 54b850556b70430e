//! Comparison of a run with its own clone, which detects state shared outside the simulated world.

use stormglass_scenarios::run::{Run, Setup};
use stormglass_sim::hash::Digest;
use stormglass_sim::time::{Instant, Span};

/// Divergence between a run and its clone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForkDivergence {
    /// Time at which the run was cloned.
    pub at: Instant,
    /// The digest of the run that was never cloned.
    pub baseline: Digest,
    pub clone: Digest,
    /// The digest of the original, which continued after its clone had ended.
    pub original: Digest,
}

/// Runs a scenario three times: without cloning, as a clone taken halfway, and as the original
/// continued after the clone has ended. If the user's spouts and bolts share no state, all three
/// digests are equal.
///
/// # Errors
/// If the digests differ.
pub fn check_fork(setup: &Setup) -> Result<(), ForkDivergence> {
    let middle = Instant::ZERO + setup.input_duration().scale(1, 2) + Span::millis(1);
    let baseline = Run::new(setup.clone()).finish().digest;
    let mut original = Run::new(setup.clone());
    original.advance(middle);
    let clone = original.clone().finish().digest;
    let original = original.finish().digest;
    if baseline == clone && baseline == original {
        return Ok(());
    }
    Err(ForkDivergence { at: middle, baseline, clone, original })
}
