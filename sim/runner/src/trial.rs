//! Traits through which campaigns, shrinking and explanation access runs.
//!
//! They only require that a run is a pure function of its input: seed, plan and settings. Runs of
//! the stream engine and of a user's protocol both implement them.

use stormglass_sim::time::Instant;

/// A set of runs identified by number, such as seeds or positions in a grid of settings.
pub trait Experiment: Sync {
    /// The result of a run.
    type Outcome: Send;
    /// Error for a run that cannot be set up.
    type Problem: Send;

    /// Executes the run with this number.
    ///
    /// # Errors
    /// If the input of the run is invalid.
    fn run(&self, number: u64) -> Result<Self::Outcome, Self::Problem>;
}

impl<T: Send, E: Send, F: Fn(u64) -> Result<T, E> + Sync> Experiment for F {
    type Outcome = T;
    type Problem = E;

    fn run(&self, number: u64) -> Result<T, E> {
        self(number)
    }
}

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
