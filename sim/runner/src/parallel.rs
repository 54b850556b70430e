//! Executes many runs in parallel, one world per thread, and delivers the results in seed order.
//!
//! `rayon` cannot deliver results in seed order while later seeds run, and then stop early.

#![expect(clippy::disallowed_methods, reason = "one world a thread; no world knows of another")]

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc;

/// One of several disjoint subsets of seeds, for splitting a campaign across machines. A seed is
/// assigned by its remainder modulo the number of shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shard {
    /// Shard number, counted from 1.
    pub number: u64,
    /// Number of shards.
    pub total: u64,
}

impl Shard {
    /// The single shard that contains all seeds.
    pub const WHOLE: Shard = Shard { number: 1, total: 1 };

    /// Whether `seed` belongs to this shard. Every seed belongs to exactly one shard.
    pub const fn contains(self, seed: u64) -> bool {
        seed % self.total == self.number - 1
    }

    /// Returns the number of seeds in `seeds` that belong to this shard.
    pub const fn count(self, seeds: &Range<u64>) -> u64 {
        self.count_below(seeds.end) - self.count_below(seeds.start)
    }

    /// Returns the number of seeds below `end` that belong to this shard.
    const fn count_below(self, end: u64) -> u64 {
        end / self.total + (end % self.total >= self.number) as u64
    }
}

impl std::fmt::Display for Shard {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.number, self.total)
    }
}

/// A callback's decision to continue or stop a campaign.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Next {
    /// Keep starting runs.
    Continue,
    /// Start no more runs. Runs in progress are still finished and delivered.
    Stop,
}

/// Returns the first index in `0..count` for which `predicate` is true, testing `jobs` indices in
/// parallel.
///
/// The result does not depend on `jobs`: all earlier indices have been tested, and some later ones
/// may have been.
pub(crate) fn find_first(
    count: usize,
    jobs: usize,
    predicate: &(dyn Fn(usize) -> bool + Sync),
) -> Option<usize> {
    // Only the caller's thread has its handling of panics.
    if jobs == 1 {
        return (0..count).find(|index| predicate(*index));
    }
    let predicate = |index: u64| Ok::<bool, Infallible>(predicate(index as usize));
    let (mut found, mut indices) = (None, 0..count);
    let Ok(()) = run(&predicate, jobs, 0..count as u64, &|_| true, |is_match| {
        let index = indices.next();
        found = found.or(index.filter(|_| is_match));
        if found.is_some() { Next::Stop } else { Next::Continue }
    });
    found
}

/// Executes the runs in `numbers` that `is_selected` accepts, on `jobs` threads. Passes the
/// outcomes to `on_outcome` in the order of their numbers, regardless of the order of completion.
///
/// # Errors
/// The error of the lowest-numbered run that returned one.
pub fn run<T: Send, E: Send>(
    experiment: &(impl Fn(u64) -> Result<T, E> + Sync),
    jobs: usize,
    numbers: Range<u64>,
    is_selected: &(dyn Fn(u64) -> bool + Sync),
    mut on_outcome: impl FnMut(T) -> Next,
) -> Result<(), E> {
    let (next, stopped) = (AtomicU64::new(numbers.start), AtomicBool::new(false));
    let (sender, receiver) = mpsc::channel();
    let mut first_error = None;
    std::thread::scope(|scope| {
        for _ in 0..jobs.max(1) {
            let (sender, next, stopped, end) = (sender.clone(), &next, &stopped, numbers.end);
            scope.spawn(move || {
                while !stopped.load(Ordering::Relaxed) {
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    if number >= end {
                        break;
                    }
                    if is_selected(number) && sender.send((number, experiment(number))).is_err() {
                        break;
                    }
                }
            });
        }
        drop(sender);
        let mut out_of_order = BTreeMap::new();
        let mut expected = numbers.clone().filter(|number| is_selected(*number)).peekable();
        for (number, done) in receiver {
            out_of_order.insert(number, done);
            while let Some(done) = expected.peek().and_then(|number| out_of_order.remove(number)) {
                expected.next();
                let next = match done {
                    _ if first_error.is_some() => Next::Stop,
                    Ok(outcome) => on_outcome(outcome),
                    Err(problem) => {
                        first_error = Some(problem);
                        Next::Stop
                    }
                };
                if next == Next::Stop {
                    stopped.store(true, Ordering::Relaxed);
                }
            }
        }
    });
    first_error.map_or(Ok(()), Err)
}

#[cfg(test)]
mod tests {
    use super::{Shard, find_first};

    #[test]
    fn each_seed_is_in_one_shard_whatever_the_range() {
        for total in 1..=5 {
            for range in [0..0, 0..1, 0..17, 3..20, 19..23, u64::MAX - 7..u64::MAX] {
                let shards = (1..=total).map(|number| Shard { number, total });
                for shard in shards.clone() {
                    let expected = range.clone().filter(|seed| shard.contains(*seed)).count();
                    assert_eq!(shard.count(&range), expected as u64, "{shard:?} of {range:?}");
                }
                for seed in range {
                    assert_eq!(shards.clone().filter(|shard| shard.contains(seed)).count(), 1);
                }
            }
        }
    }

    #[test]
    fn the_first_one_is_the_same_however_many_are_tested_at_a_time() {
        for jobs in [1, 2, 5] {
            assert_eq!(find_first(0, jobs, &|_| true), None);
            assert_eq!(find_first(40, jobs, &|_| false), None);
            for least in [0, 1, 7, 39] {
                assert_eq!(
                    find_first(40, jobs, &|at| at >= least && at % 3 == least % 3),
                    Some(least)
                );
            }
        }
    }
}
