//! What campaigns, shrinking and explanation know of the runs that they work on.
//!
//! None of it is about streams. A run is a pure function of its input: seed, plan, settings.
//! Whoever implements these traits for a protocol can have many runs of it side by side
//! ([`campaign::run`](crate::campaign::run)), the smallest input that fails for the same reason
//! ([`shrink`](crate::failure::shrink)), and how likely a failure was at each moment
//! ([`explain::fate::curve`](crate::failure::explain::likelihood::curve)). The stream engine is their first user.

use stormglass_sim::time::Instant;

/// Runs by their numbers: seeds, or places in a grid of settings.
pub trait Experiment: Sync {
    /// The result of a run.
    type Outcome: Send;
    /// Why there is no such run.
    type Problem: Send;

    /// Makes one run.
    ///
    /// # Errors
    /// If its input makes no sense.
    fn run(&self, number: u64) -> Result<Self::Outcome, Self::Problem>;
}

impl<T: Send, E: Send, F: Fn(u64) -> Result<T, E> + Sync> Experiment for F {
    type Outcome = T;
    type Problem = E;

    fn run(&self, number: u64) -> Result<T, E> {
        self(number)
    }
}

/// A failure, and inputs that may reproduce it.
pub trait Failure: Sync {
    /// Everything that decides a run.
    type Input: Clone + PartialEq + Sync;

    /// All of an input as text: equal inputs have equal ones.
    fn key(&self, input: &Self::Input) -> String;
    /// Whether an input can be run at all, as far as can be told without running it.
    fn makes_sense(&self, input: &Self::Input) -> bool;
    /// Whether it fails for the same reason.
    fn is_reproduced(&self, input: &Self::Input) -> bool;
}

/// A run in progress. It is a value: a clone has the same future.
pub trait Live: Sized {
    /// Why a run fails.
    type Reason: PartialEq;

    /// Continues up to an instant, unless the run ends before.
    fn advance_to(&mut self, until: Instant);
    /// The same run up to here with another future. `n` tells futures apart.
    fn with_future(&self, n: u64) -> Self;
    /// Continues until it fails or ends. Why it failed first; none if it did not.
    fn first_failure(self) -> Option<Self::Reason>;
}
