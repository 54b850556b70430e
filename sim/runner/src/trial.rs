//! Traits through which shrinking and explanation access runs.
//!
//! They only require that a run is a pure function of its input: seed, plan and settings. Runs of
//! the stream engine and of a user's protocol both implement them.

use stormglass_sim::time::Instant;

/// A failure against which candidate inputs can be tested.
pub trait Failure: Sync {
    /// Everything that determines a run.
    type Input: Clone + PartialEq + Sync;

    /// Serializes the whole input for deduplication. Equal inputs have equal keys.
    fn key(&self, input: &Self::Input) -> String;
    /// Whether the input passes the checks that are possible without running it.
    fn is_valid(&self, input: &Self::Input) -> bool;
    /// Runs the input and returns whether it fails for the same reason.
    fn is_reproduced(&self, input: &Self::Input) -> bool;
}

/// A run in progress that can be forked. A clone continues identically.
pub trait ForkableRun: Sized {
    /// Cause of a failure.
    type Reason: PartialEq;

    /// Continues up to time `until`, or to the end of the run if that is earlier.
    fn advance_to(&mut self, until: Instant);
    /// Returns a copy with the same past and different future random draws, which `n` selects.
    fn fork_future(&self, n: u64) -> Self;
    /// Continues until the run fails or ends. Returns the reason of the first failure, if any.
    fn first_failure(self) -> Option<Self::Reason>;
}
