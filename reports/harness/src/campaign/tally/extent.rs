//! The extent of a known failure in a sink, by which a baseline tells it from other wrong rows.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use stormglass_sim::hash::fingerprint;

use super::FailureGroup;
use crate::campaign::row::{Anomaly, WrongRows};

/// With fewer runs, faults can make the same rows wrong in all of them by chance.
const MIN_RUNS: u64 = 5;
/// A varying failure is new if each run has this many times the most wrong rows that are known.
const GROWTH: u64 = 2;
/// A failure is rare if at most one in this many runs has it.
const RARITY: u64 = 4;
const UP_TO: &str = "up-to-";
const RARE: &str = "rare";

/// The wrong rows of a failure, in the words `missing changed up-to-7 rare 5d41402a`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Extent {
    anomalies: BTreeSet<Anomaly>,
    /// If the wrong rows depend on the seed: the most that a run has.
    up_to: Option<u64>,
    is_rare: bool,
    /// The hash of the rows that are wrong in every run.
    common_rows: Option<u32>,
}

impl Extent {
    /// Returns the extent of a failure in a campaign with `runs` verdicts, if it is about rows.
    pub(crate) fn of(group: &FailureGroup, runs: u64) -> Option<Extent> {
        let rows = group.rows.as_ref()?;
        let is_in_all_runs = group.seeds >= runs;
        let is_no_accident = group.seeds >= MIN_RUNS;
        let is_fixed = !rows.is_varying && (is_in_all_runs || is_no_accident);
        let common_rows = hash(rows).filter(|_| is_fixed || is_in_all_runs && is_no_accident);
        let up_to = (!is_fixed || common_rows.is_none()).then_some(rows.most);
        let is_rare = up_to.is_some() && group.seeds * RARITY <= runs;
        Some(Extent { anomalies: rows.anomalies.clone(), up_to, is_rare, common_rows })
    }

    /// Whether a failure in a campaign with `runs` verdicts is no more than this known one.
    pub(crate) fn covers(&self, group: &FailureGroup, runs: u64) -> bool {
        let Some(rows) = &group.rows else { return true };
        let has_known_rows = if let Some(most) = self.up_to {
            let is_systematic = group.seeds >= runs.max(MIN_RUNS);
            let has_other_rows = hash(rows).is_some_and(|found| Some(found) != self.common_rows);
            let has_grown = rows.fewest > most.saturating_mul(GROWTH);
            !(is_systematic && (has_other_rows || has_grown || self.is_rare))
        } else {
            !rows.is_varying && hash(rows) == self.common_rows
        };
        has_known_rows && rows.anomalies.is_subset(&self.anomalies)
    }

    /// Returns the extent that an update of the baseline stores in place of this one.
    #[cfg(feature = "cli")]
    pub(crate) fn updated(&self, group: &FailureGroup, runs: u64) -> Extent {
        let found = Extent::of(group, runs).filter(|_| !self.covers(group, runs));
        let Some(mut found) = found else { return self.clone() };
        // Other seeds have shown the anomalies that these lack.
        if self.up_to.is_some() && found.up_to.is_some() {
            found.anomalies.extend(&self.anomalies);
        }
        found
    }
}

/// Returns the hash of the rows that are wrong in all failing runs, if there are any.
fn hash(rows: &WrongRows) -> Option<u32> {
    let bytes = Vec::from_iter(rows.common.iter().flat_map(|row| row.to_le_bytes()));
    (!bytes.is_empty()).then(|| fingerprint(&bytes) as u32)
}

impl fmt::Display for Extent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut words = Vec::from_iter(self.anomalies.iter().map(|kind| kind.name().to_string()));
        words.extend(self.up_to.map(|rows| format!("{UP_TO}{rows}")));
        words.extend(self.is_rare.then(|| RARE.into()));
        words.extend(self.common_rows.map(|rows| format!("{rows:08x}")));
        f.write_str(&words.join(" "))
    }
}

impl FromStr for Extent {
    type Err = String;

    fn from_str(text: &str) -> Result<Extent, String> {
        let mut extent = Extent::default();
        for word in text.split_whitespace() {
            let invalid = |_| format!("`{word}` describes no rows");
            if let Some(anomaly) = Anomaly::ALL.iter().find(|anomaly| anomaly.name() == word) {
                extent.anomalies.insert(*anomaly);
            } else if word == RARE {
                extent.is_rare = true;
            } else if let Some(rows) = word.strip_prefix(UP_TO) {
                extent.up_to = Some(rows.parse().map_err(invalid)?);
            } else {
                extent.common_rows = Some(u32::from_str_radix(word, 16).map_err(invalid)?);
            }
        }
        Ok(extent)
    }
}

#[cfg(test)]
mod tests {
    use stormglass_runner::difference::RowDifference;
    use stormglass_runner::signature::Signature;

    use super::super::Tally;
    use super::*;
    use crate::campaign::row::{RunFailure, RunRow};

    /// Returns the failure of runs of which each lacks the rows that are the letters of one word.
    fn failure(runs: &str) -> FailureGroup {
        let mut tally = Tally::default();
        for word in runs.split(' ') {
            let missing = word.chars().map(String::from).collect();
            let rows = Some(WrongRows::listed(&RowDifference { missing, ..Default::default() }));
            let signature = Signature { invariant: "no-loss".into(), component: "out".into() };
            let failures = vec![RunFailure { signature, sentence: String::new(), rows }];
            tally.add(&mut RunRow { failures, ..RunRow::default() });
        }
        tally.failures.remove(0)
    }

    #[test]
    fn an_entry_covers_only_the_rows_that_it_has_recorded() {
        let covers = |known: &str, found: &str| {
            let text = Extent::of(&failure(known), 5).unwrap().to_string();
            text.parse::<Extent>().unwrap().covers(&failure(found), 5)
        };
        assert!(covers("a a a a a", "a a"));
        assert!(!covers("a a a a a", "b"));
        assert!(!covers("a a a a a", "a a ab a a"));
        // The rows of one run in five depend on its faults.
        assert!(covers("a", "b c"));
        assert!(!covers("a b", "x ax x bx x"));
        assert!(!covers("a", "a b c d e"));
        assert!(!covers("a b c d e", "abc def ghi jkl mno"));
        assert!(covers("x ax x bx x", "cx x x x x"));
        assert!(!"repeated up-to-1".parse::<Extent>().unwrap().covers(&failure("a"), 5));
    }
}
