//! Generic search for a smaller input. Tracks the rejected candidates and the best one.

use std::collections::BTreeSet;

pub use self::ddmin::ddmin;
use crate::parallel::{Next, find_first};
use crate::trial::Failure;

mod ddmin;
#[cfg(test)]
mod tests;

/// Limits on the work spent shrinking one case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShrinkBudget {
    /// Maximum number of candidates to run.
    pub runs: u64,
    /// Number of candidates to run in parallel; at least one. Does not affect the result.
    pub jobs: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShrinkProgress {
    /// Number of candidates run so far.
    pub runs: u64,
    /// Name of the current pass, such as `faults`.
    pub pass: &'static str,
    /// Number of faults in the best candidate.
    pub faults: usize,
}

/// State of the search for the smallest input that reproduces a failure.
pub struct Search<'a, F: Failure> {
    pub failure: F,
    pub budget: ShrinkBudget,
    /// Smallest input so far. Invariant: it reproduces the failure.
    pub best: F::Input,
    /// Number of candidates that were run.
    pub runs: u64,
    /// Number of times `best` was replaced.
    pub accepted: u64,
    /// Name of the current pass.
    pub pass: &'static str,
    /// Keys of the candidates that did not reproduce the failure.
    rejected: BTreeSet<String>,
    /// Callback that receives the number of runs, the current pass and the best input.
    progress: &'a mut dyn FnMut(u64, &'static str, &F::Input) -> Next,
}

impl<'a, F: Failure> Search<'a, F> {
    pub fn new(
        failure: F,
        original: F::Input,
        budget: ShrinkBudget,
        progress: &'a mut dyn FnMut(u64, &'static str, &F::Input) -> Next,
    ) -> Self {
        let (runs, accepted, pass, rejected) = (0, 0, "", BTreeSet::new());
        Search { failure, budget, best: original, runs, accepted, pass, rejected, progress }
    }

    pub fn is_exhausted(&self) -> bool {
        self.runs >= self.budget.runs
    }

    /// Reports progress. Drops the remaining budget if the callback returns [`Next::Stop`].
    fn report(&mut self) {
        if (self.progress)(self.runs, self.pass, &self.best) == Next::Stop {
            self.budget.runs = self.runs;
        }
    }

    /// Makes the first candidate that reproduces the failure the best one, and returns its index.
    pub fn accept_first(&mut self, candidates: Vec<F::Input>) -> Option<usize> {
        let mut untested: Vec<(usize, String, F::Input)> = Vec::new();
        for (index, candidate) in candidates.into_iter().enumerate() {
            let key = self.failure.key(&candidate);
            let known =
                self.rejected.contains(&key) || untested.iter().any(|(_, other, _)| *other == key);
            if !known && candidate != self.best && self.failure.is_valid(&candidate) {
                untested.push((index, key, candidate));
            }
        }
        let jobs = self.budget.jobs.max(1);
        let mut rest = &untested[..];
        while !rest.is_empty() && !self.is_exhausted() {
            let left = usize::try_from(self.budget.runs - self.runs).unwrap_or(usize::MAX);
            let (batch, later) = rest.split_at(jobs.min(rest.len()).min(left));
            let found = find_first(batch.len(), jobs, &|position| {
                let (_, _, candidate) = &batch[position];
                self.failure.is_reproduced(candidate)
            });
            let rejected = found.unwrap_or(batch.len());
            self.runs += (rejected + usize::from(found.is_some())) as u64;
            self.rejected.extend(batch[..rejected].iter().map(|(_, key, _)| key.clone()));
            if let Some((index, _, candidate)) = found.map(|found| &batch[found]) {
                self.best = candidate.clone();
                self.accepted += 1;
                self.report();
                return Some(*index);
            }
            self.report();
            rest = later;
        }
        None
    }

    /// Applies delta debugging to one list of the best input. `items` extracts the list, and
    /// `with_items` builds an input from a sublist.
    pub fn shrink_list<T: Clone>(
        &mut self,
        items: impl Fn(&F::Input) -> Vec<T>,
        with_items: impl Fn(&F::Input, &[T]) -> F::Input,
    ) {
        let original = self.best.clone();
        ddmin(items(&original), &mut |lists| {
            self.accept_first(lists.iter().map(|kept| with_items(&original, kept)).collect())
        });
    }
}
