//! The search for a smaller input: which candidates have been tried, and which is the best.

use std::collections::BTreeSet;

use super::Budget;
use super::ddmin::ddmin;
use crate::campaign::{Next, first};
use crate::trial::Failure;

/// The smallest input so far that reproduces a failure.
pub(super) struct Search<'a, F: Failure> {
    pub(super) failure: F,
    pub(super) budget: Budget,
    /// Invariant: it reproduces the failure.
    pub(super) best: F::Input,
    /// Number of candidates that were run.
    pub(super) runs: u64,
    /// How often a smaller one was found.
    pub(super) accepted: u64,
    /// What is being tried to leave out.
    pub(super) trying: &'static str,
    /// Those that do not reproduce it.
    tried: BTreeSet<String>,
    /// Receives the runs, what is being tried, and the best input.
    progress: &'a mut dyn FnMut(u64, &'static str, &F::Input) -> Next,
}

impl<'a, F: Failure> Search<'a, F> {
    pub(super) fn new(
        failure: F,
        whole: F::Input,
        budget: Budget,
        progress: &'a mut dyn FnMut(u64, &'static str, &F::Input) -> Next,
    ) -> Self {
        let (runs, accepted, trying, tried) = (0, 0, "", BTreeSet::new());
        Search { failure, budget, best: whole, runs, accepted, trying, tried, progress }
    }

    pub(super) fn is_spent(&self) -> bool {
        self.runs >= self.budget.runs
    }

    /// Reports the progress, and gives up the rest of the budget if the caller says so.
    fn report(&mut self) {
        if (self.progress)(self.runs, self.trying, &self.best) == Next::Stop {
            self.budget.runs = self.runs;
        }
    }

    /// Takes the first candidate that reproduces the failure, and says which it was.
    pub(super) fn first(&mut self, candidates: Vec<F::Input>) -> Option<usize> {
        let mut fresh: Vec<(usize, String, F::Input)> = Vec::new();
        for (at, candidate) in candidates.into_iter().enumerate() {
            let key = self.failure.key(&candidate);
            let known =
                self.tried.contains(&key) || fresh.iter().any(|(_, other, _)| *other == key);
            if !known && candidate != self.best && self.failure.makes_sense(&candidate) {
                fresh.push((at, key, candidate));
            }
        }
        let jobs = self.budget.jobs.max(1);
        let mut rest = &fresh[..];
        while !rest.is_empty() && !self.is_spent() {
            let left = usize::try_from(self.budget.runs - self.runs).unwrap_or(usize::MAX);
            let (now, later) = rest.split_at(jobs.min(rest.len()).min(left));
            let found = first(now.len(), jobs, &|at| self.failure.is_reproduced(&now[at].2));
            let failed = found.unwrap_or(now.len());
            self.runs += (failed + usize::from(found.is_some())) as u64;
            self.tried.extend(now[..failed].iter().map(|(_, key, _)| key.clone()));
            if let Some((at, _, candidate)) = found.map(|found| &now[found]) {
                self.best = candidate.clone();
                self.accepted += 1;
                self.report();
                return Some(*at);
            }
            self.report();
            rest = later;
        }
        None
    }

    /// Shrinks one list of the best input.
    pub(super) fn list<T: Clone>(
        &mut self,
        items: impl Fn(&F::Input) -> Vec<T>,
        with: impl Fn(&F::Input, &[T]) -> F::Input,
    ) {
        let whole = self.best.clone();
        ddmin(items(&whole), &mut |lists| {
            self.first(lists.iter().map(|kept| with(&whole, kept)).collect())
        });
    }
}
