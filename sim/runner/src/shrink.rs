//! Generic shrinking: searches for a smaller input that reproduces a failure, and caches the
//! rejected candidates.

use std::collections::BTreeSet;

use crate::parallel::{Next, find_first};
use crate::trial::Failure;

/// Limits on the work spent shrinking one case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShrinkBudget {
    /// Maximum number of candidates to run.
    pub runs: u64,
    /// Number of candidates to run in parallel; at least one. Does not affect the result.
    pub jobs: usize,
}

/// A progress report during shrinking.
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
    /// The failure that candidates must reproduce.
    pub failure: F,
    /// Limits on the search.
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
    /// Starts a search from `original`, which must reproduce the failure.
    pub fn new(
        failure: F,
        original: F::Input,
        budget: ShrinkBudget,
        progress: &'a mut dyn FnMut(u64, &'static str, &F::Input) -> Next,
    ) -> Self {
        let (runs, accepted, pass, rejected) = (0, 0, "", BTreeSet::new());
        Search { failure, budget, best: original, runs, accepted, pass, rejected, progress }
    }

    /// Whether the budget of runs is used up.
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

/// Reduces `items` to a minimal sublist that still fails, by delta debugging (`ddmin` in Zeller and
/// Hildebrandt, Simplifying and Isolating Failure-Inducing Input, 2002).
///
/// It tests chunks of the list and their complements, with ever smaller chunks, until no single
/// element can be removed. The result is 1-minimal, but not always the shortest failing sublist.
///
/// `first_failing` receives candidate lists and returns the index of the first that fails. Once its
/// budget is exhausted it may return `None`, which leaves the list unchanged.
pub fn ddmin<T: Clone>(
    mut items: Vec<T>,
    first_failing: &mut dyn FnMut(&[Vec<T>]) -> Option<usize>,
) -> Vec<T> {
    if items.is_empty() || first_failing(&[Vec::new()]).is_some() {
        return Vec::new();
    }
    let mut parts = 2;
    while items.len() >= 2 {
        let chunks: Vec<Vec<T>> = split(&items, parts);
        let complement = |removed: usize| -> Vec<T> {
            let remaining = chunks.iter().enumerate().filter(|(index, _)| *index != removed);
            remaining.flat_map(|(_, chunk)| chunk.clone()).collect()
        };
        let mut lists = chunks.clone();
        // With two chunks, each is the complement of the other.
        if parts > 2 {
            lists.extend((0..chunks.len()).map(complement));
        }
        match first_failing(&lists) {
            Some(index) if index < chunks.len() => (items, parts) = (lists.swap_remove(index), 2),
            Some(index) => (items, parts) = (lists.swap_remove(index), (parts - 1).max(2)),
            None if parts >= items.len() => break,
            None => parts = (2 * parts).min(items.len()),
        }
        parts = parts.min(items.len().max(2));
    }
    items
}

/// Splits `items` into `parts` consecutive chunks of nearly equal length.
fn split<T: Clone>(items: &[T], parts: usize) -> Vec<Vec<T>> {
    let end = |part: usize| items.len() * part / parts;
    (0..parts).map(|part| items[end(part)..end(part + 1)].to_vec()).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::ddmin;

    /// Shrinks `0..count`. Returns the remaining elements and the number of lists tested.
    fn shrink_range(count: u32, fails: impl Fn(&[u32]) -> bool) -> (Vec<u32>, usize) {
        let mut tested = 0;
        let left = ddmin((0..count).collect(), &mut |lists| {
            let found = lists.iter().position(|list| fails(list));
            tested += found.map_or(lists.len(), |at| at + 1);
            found
        });
        (left, tested)
    }

    #[test]
    fn a_list_shrinks_to_what_matters() {
        assert_eq!(shrink_range(0, |_| true).0, [0u32; 0]);
        assert_eq!(shrink_range(21, |_| true), (vec![], 1), "nothing matters");
        assert_eq!(shrink_range(1, |list| !list.is_empty()).0, [0]);
        for culprit in 0..21 {
            let (left, tested) = shrink_range(21, |list| list.contains(&culprit));
            assert_eq!(left, [culprit]);
            assert!(tested <= 12, "{tested} lists for {culprit}");
        }
        assert_eq!(shrink_range(21, |list| list.contains(&3) && list.contains(&20)).0, [3, 20]);
        assert_eq!(shrink_range(8, |list| list.len() == 8).0.len(), 8, "all matter");
        // Any two of three elements cause the failure.
        let two = |list: &[u32]| list.iter().filter(|n| [2, 9, 15].contains(*n)).count() >= 2;
        assert_eq!(shrink_range(21, two).0.len(), 2);
    }

    #[test]
    fn a_list_stays_as_it_is_when_nobody_tests_any_more() {
        let mut left = 3;
        let list = ddmin((0..64).collect(), &mut |lists| {
            left -= 1;
            (left > 0).then(|| lists.iter().position(|list| list.contains(&40))).flatten()
        });
        assert!(list.contains(&40) && (2..64).contains(&list.len()), "{list:?}");
    }

    proptest! {
        #[test]
        fn whatever_matters_together_is_found(
            count in 1u32..60,
            wanted in prop::collection::btree_set(0u32..60, 0..6),
        ) {
            let wanted: Vec<u32> = wanted.into_iter().filter(|n| *n < count).collect();
            let (left, _) = shrink_range(count, |list| wanted.iter().all(|n| list.contains(n)));
            prop_assert_eq!(left, wanted);
        }

        /// For any predicate, the result still fails and is 1-minimal.
        #[test]
        fn nothing_can_be_left_out_alone(
            count in 1u32..24,
            salt in any::<u64>(),
        ) {
            let mix =
                |hash: u64, n: &u32| (hash ^ u64::from(*n)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            let hash = |list: &[u32]| list.iter().fold(salt, mix);
            let fails = |list: &[u32]| list.len() == count as usize || hash(list) >> 61 == 0;
            let (left, _) = shrink_range(count, fails);
            prop_assert!(fails(&left));
            for at in 0..left.len() {
                let mut without = left.clone();
                without.remove(at);
                prop_assert!(!fails(&without), "{left:?} does without its {at}-th");
            }
        }
    }
}
