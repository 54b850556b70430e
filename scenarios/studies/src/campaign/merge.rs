//! Merging of shards: their rows, and the seeds that none of them ran.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::Shard;
use super::row::RunRow;

#[cfg(test)]
mod tests;

/// Seeds that all shards together were to run.
#[derive(Clone, Debug, Default)]
pub struct MergedSeeds {
    ranges: Vec<Range<u64>>,
    /// Seeds of the shards that ended without interruption. A limit may have kept some of them
    /// from running, but they are not missing.
    ended: Vec<(Range<u64>, Shard)>,
}

impl MergedSeeds {
    /// Adds a range of seeds of which `shard` was to run its share.
    pub fn add(&mut self, seeds: Range<u64>, shard: Shard, has_ended: bool) {
        self.ended.extend(has_ended.then(|| (seeds.clone(), shard)));
        self.ranges.push(seeds);
        self.ranges = coalesce(std::mem::take(&mut self.ranges));
    }

    /// Returns the seeds as sorted, disjoint ranges.
    pub fn ranges(&self) -> &[Range<u64>] {
        &self.ranges
    }

    pub fn count(&self) -> u64 {
        self.ranges.iter().map(|range| range.end - range.start).sum()
    }

    /// Returns the seeds that an interrupted or absent shard did not run.
    pub fn missing(&self, recorded: &BTreeSet<u64>) -> Vec<Range<u64>> {
        let mut gaps: Vec<Range<u64>> = Vec::new();
        let is_ended = |seed: u64| {
            self.ended.iter().any(|(seeds, shard)| seeds.contains(&seed) && shard.contains(seed))
        };
        for seed in self.ranges.iter().cloned().flatten() {
            if recorded.contains(&seed) || is_ended(seed) {
                continue;
            }
            match gaps.last_mut() {
                Some(gap) if gap.end == seed => gap.end += 1,
                _ => gaps.push(seed..seed + 1),
            }
        }
        gaps
    }
}

/// Sorts ranges, and merges those that touch or overlap.
fn coalesce(mut ranges: Vec<Range<u64>>) -> Vec<Range<u64>> {
    ranges.sort_by_key(|range| (range.start, range.end));
    let mut out: Vec<Range<u64>> = Vec::new();
    for range in ranges {
        match out.last_mut() {
            Some(last) if range.start <= last.end => last.end = last.end.max(range.end),
            _ => out.push(range),
        }
    }
    out
}

/// Rows of all shards, each with the line that it was read from and the source `S` of that line.
#[derive(Clone, Debug)]
pub struct MergedRows<S>(BTreeMap<(String, u64), (RunRow, String, S)>);

/// A run for which two sources have different rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowConflict<S> {
    pub scenario: String,
    pub seed: u64,
    /// Source of the row that was added first.
    pub earlier: S,
}

impl<S> Default for MergedRows<S> {
    fn default() -> Self {
        MergedRows(BTreeMap::new())
    }
}

impl<S: Clone> MergedRows<S> {
    /// Adds a row. An identical duplicate is ignored.
    ///
    /// # Errors
    /// If the run already has a different row.
    pub fn add(&mut self, row: RunRow, line: &str, source: S) -> Result<(), RowConflict<S>> {
        let (scenario, seed) = (row.scenario.clone(), row.seed);
        let entry = self.0.entry((scenario.clone(), seed));
        let (_, known, earlier) = entry.or_insert_with(|| (row, line.to_string(), source));
        match known == line {
            true => Ok(()),
            false => Err(RowConflict { scenario, seed, earlier: earlier.clone() }),
        }
    }

    /// Returns the rows and their lines, sorted by scenario and seed.
    pub fn into_rows(self) -> impl Iterator<Item = (RunRow, String)> {
        self.0.into_values().map(|(row, line, _)| (row, line))
    }
}
