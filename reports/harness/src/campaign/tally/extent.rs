//! The extent of a known failure in a sink, by which a baseline tells it from other wrong rows.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use stormglass_sim::hash::fingerprint;

use super::FailureGroup;
use crate::campaign::row::{Anomaly, WrongRows};

/// With fewer runs, faults can make the same rows wrong in all of them by chance.
const MIN_RUNS_FOR_COMMON_ROWS: u64 = 5;
const VARYING: &str = "varying";

/// The wrong rows of a failure, in the words `missing changed varying 5d41402a`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Extent {
    anomalies: BTreeSet<Anomaly>,
    /// Whether the wrong rows depend on the seed.
    is_varying: bool,
    /// The hash of the rows that are wrong in every run.
    common_rows: Option<u32>,
}

impl Extent {
    /// Returns the extent of a failure in a campaign of `runs`, if it is about rows.
    pub(crate) fn of(group: &FailureGroup, runs: u64) -> Option<Extent> {
        let WrongRows { anomalies, common, is_varying } = group.rows.clone()?;
        let is_in_all_runs = group.seeds == runs;
        let is_varying = is_varying || !is_in_all_runs || common.is_empty();
        let is_no_accident = !is_varying || runs >= MIN_RUNS_FOR_COMMON_ROWS;
        let has_common_rows = is_in_all_runs && is_no_accident && !common.is_empty();
        let bytes = Vec::from_iter(common.iter().flat_map(|row| row.to_le_bytes()));
        let common_rows = has_common_rows.then(|| fingerprint(&bytes) as u32);
        Some(Extent { anomalies, is_varying, common_rows })
    }

    /// Whether `found`, in a campaign of `runs`, is no more than this known failure.
    pub(crate) fn covers(&self, found: &Extent, runs: u64) -> bool {
        let has_other_rows = found.common_rows.is_some_and(|rows| Some(rows) != self.common_rows);
        let is_known = if self.is_varying {
            !has_other_rows || runs < MIN_RUNS_FOR_COMMON_ROWS
        } else {
            !has_other_rows && !found.is_varying
        };
        is_known && found.anomalies.is_subset(&self.anomalies)
    }

    /// Returns the extent that an update of the baseline stores in place of this one.
    #[cfg(feature = "cli")]
    pub(crate) fn updated(&self, found: &Extent, runs: u64) -> Extent {
        if self.covers(found, runs) {
            return self.clone();
        }
        let mut updated = found.clone();
        // Other seeds have shown the anomalies that these lack.
        if self.is_varying && found.is_varying {
            updated.anomalies.extend(&self.anomalies);
        }
        updated
    }
}

impl fmt::Display for Extent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut words = Vec::from_iter(self.anomalies.iter().map(|kind| kind.name().to_string()));
        words.extend(self.is_varying.then(|| VARYING.into()));
        words.extend(self.common_rows.map(|rows| format!("{rows:08x}")));
        f.write_str(&words.join(" "))
    }
}

impl FromStr for Extent {
    type Err = String;

    fn from_str(text: &str) -> Result<Extent, String> {
        let mut extent = Extent::default();
        for word in text.split_whitespace() {
            if let Some(anomaly) = Anomaly::ALL.iter().find(|anomaly| anomaly.name() == word) {
                extent.anomalies.insert(*anomaly);
            } else if word == VARYING {
                extent.is_varying = true;
            } else {
                let hash = u32::from_str_radix(word, 16);
                extent.common_rows = Some(hash.map_err(|_| format!("`{word}` describes no rows"))?);
            }
        }
        Ok(extent)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_covers_only_the_rows_that_it_has_recorded() {
        let covers = |known: &str, found: &str, runs| {
            let known = known.parse::<Extent>().unwrap();
            known.covers(&found.parse().unwrap(), runs)
        };
        assert!(covers("changed 0a", "changed 0a", 10));
        assert!(!covers("changed 0a", "changed 0b", 1));
        assert!(!covers("changed 0a", "changed varying 0a", 10));
        assert!(covers("missing repeated varying", "repeated varying", 10));
        assert!(!covers("repeated varying", "missing repeated varying", 10));
        assert!(!covers("changed varying", "changed varying 0b", 10));
        // One run does not show whether its rows depend on the seed.
        assert!(covers("changed varying", "changed 0b", 1));
    }
}
