//! Distribution of a per-run number over many runs: median, minimum and maximum.

use std::collections::BTreeMap;

use serde::{Serialize, Serializer};

/// Number of runs for each value. Memory grows with the number of distinct values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::command::campaign) struct RunDistribution(BTreeMap<u64, u64>);

#[derive(Serialize)]
struct DistributionJson {
    runs: u64,
    median: Option<u64>,
    min: Option<u64>,
    max: Option<u64>,
}

impl RunDistribution {
    /// Adds the value of one run.
    pub(in crate::command::campaign) fn add(&mut self, number: u64) {
        *self.0.entry(number).or_default() += 1;
    }
    fn runs(&self) -> u64 {
        self.0.values().sum()
    }
    /// Returns the lower median.
    pub(in crate::command::campaign) fn median(&self) -> Option<u64> {
        let (all, mut seen) = (self.runs(), 0);
        let mut from_median = self.0.iter().skip_while(|(_, runs)| {
            seen += **runs;
            2 * seen < all
        });
        from_median.next().map(|(number, _)| *number)
    }
    pub(in crate::command::campaign) fn min(&self) -> Option<u64> {
        self.0.keys().next().copied()
    }
    pub(in crate::command::campaign) fn max(&self) -> Option<u64> {
        self.0.keys().next_back().copied()
    }
    /// Formats the distribution, such as `4 checkpoints per run (median; min 2, max 5)`; `None` if
    /// there are no runs.
    pub(in crate::command::campaign) fn describe(
        &self,
        suffix: &str,
        format_value: impl Fn(u64) -> String,
    ) -> Option<String> {
        let (median, min, max) = (self.median()?, self.min()?, self.max()?);
        let [median, min, max] = [median, min, max].map(format_value);
        Some(match min == max {
            true => format!("{median}{suffix} in every run"),
            false => format!("{median}{suffix} per run (median; min {min}, max {max})"),
        })
    }
}

impl Serialize for RunDistribution {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (median, min, max) = (self.median(), self.min(), self.max());
        DistributionJson { runs: self.runs(), median, min, max }.serialize(serializer)
    }
}
