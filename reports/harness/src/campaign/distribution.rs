//! Distribution of a per-run number over many runs: median, minimum and maximum.

use std::collections::BTreeMap;

#[cfg(test)]
mod tests;

/// Number of runs for each value. Memory grows with the number of distinct values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "cli", derive(serde::Serialize, serde::Deserialize))]
pub struct RunDistribution(BTreeMap<u64, u64>);

impl RunDistribution {
    /// Records the value of one run.
    pub fn add(&mut self, number: u64) {
        *self.0.entry(number).or_default() += 1;
    }
    /// Adds the values of other runs.
    pub fn merge(&mut self, other: RunDistribution) {
        for (number, runs) in other.0 {
            *self.0.entry(number).or_default() += runs;
        }
    }
    fn runs(&self) -> u64 {
        self.0.values().sum()
    }
    /// Returns the lower median.
    pub fn median(&self) -> Option<u64> {
        let (total, mut seen) = (self.runs(), 0_u64);
        self.0.iter().find_map(|(number, runs)| {
            seen += *runs;
            (2 * seen >= total).then_some(*number)
        })
    }
    /// Returns the smallest value, or `None` if there are no runs.
    pub fn min(&self) -> Option<u64> {
        self.0.keys().next().copied()
    }
    /// Returns the largest value, or `None` if there are no runs.
    pub fn max(&self) -> Option<u64> {
        self.0.keys().next_back().copied()
    }
}

impl FromIterator<u64> for RunDistribution {
    fn from_iter<T: IntoIterator<Item = u64>>(numbers: T) -> Self {
        let mut distribution = RunDistribution::default();
        numbers.into_iter().for_each(|number| distribution.add(number));
        distribution
    }
}
