//! The results in the run folder of a campaign.
//!
//! `totals.json` has the tally of each job, and is replaced as a whole while the campaign runs.
//! `rows.jsonl` has a line for each run that did not pass. A killed campaign loses only the runs
//! since its totals were last saved, and repeats them when it is resumed.

use std::path::Path;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use std::collections::BTreeMap;
use stormglass_runner::verdict::Verdict;

use super::folder::RunFolder;
use super::row::RunRow;
use super::tally::Tally;
use crate::exit::CommandError;
use crate::output::{self, Unwritable};

const FILE: &str = "totals.json";
/// Time after which the end of a run saves the totals again.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);

/// The contents of `totals.json`.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Totals<T> {
    /// Length of the part of `rows.jsonl` that the tallies include.
    pub(super) row_bytes: u64,
    /// The tallies, in the order of the manifest's jobs.
    pub(super) jobs: Vec<T>,
}

/// Reads the totals of a folder. They are empty if its campaign was killed at its start.
pub(super) fn read(folder: &Path) -> Result<Totals<Tally>, CommandError> {
    let path = folder.join(FILE);
    if !path.exists() {
        return Ok(Totals::default());
    }
    let corrupt = |why: String| format!("{}: the file is corrupt: {why}", path.display());
    let totals: Totals<Tally> =
        serde_json::from_str(&output::read(&path)?).map_err(|error| corrupt(error.to_string()))?;
    for Tally { done, runs, passed, failed, inconclusive, .. } in &totals.jobs {
        if done.count() != *runs
            || passed.saturating_add(*failed).saturating_add(*inconclusive) != *runs
        {
            return Err(corrupt("its runs do not add up".into()).into());
        }
    }
    Ok(totals)
}

/// Writes the results of a campaign to its run folder.
pub(super) struct Recorder {
    pub(super) folder: RunFolder,
    /// The tallies as they were last saved, so that only the running job's is serialized again.
    jobs: Vec<Box<RawValue>>,
    saved_at: Instant,
}

fn serialized(tally: &Tally) -> Box<RawValue> {
    to_raw_value(tally).expect("a tally is plain data")
}

/// A line of `rows.jsonl`.
#[derive(Serialize)]
struct StoredRow<'a> {
    #[serde(flatten)]
    row: &'a RunRow,
    /// The first invariant that was violated.
    #[serde(skip_serializing_if = "Option::is_none")]
    invariant: Option<&'a str>,
    /// Tells a caught planted bug from another failure.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    reached: &'a BTreeMap<String, u64>,
}

impl Recorder {
    pub(super) fn new<'a>(folder: RunFolder, tallies: impl Iterator<Item = &'a Tally>) -> Self {
        Recorder { folder, jobs: tallies.map(serialized).collect(), saved_at: Instant::now() }
    }

    /// Records a run that the `tally` of the job at `index` already includes.
    pub(super) fn record(
        &mut self,
        index: usize,
        tally: &Tally,
        row: &RunRow,
    ) -> Result<(), Unwritable> {
        if row.verdict != Verdict::Passed {
            let invariant = row.failures.first().map(|first| first.signature.invariant.as_str());
            self.folder.rows.append(&StoredRow {
                row,
                invariant,
                reached: &row.details.reached,
            })?;
        }
        let has_first_failure = !row.failures.is_empty()
            && tally.failures.iter().any(|group| group.seeds == 1 && group.seed == row.seed);
        let is_due = has_first_failure || self.saved_at.elapsed() >= SAVE_INTERVAL;
        if is_due { self.save(index, tally) } else { Ok(()) }
    }

    /// Saves the totals, with this `tally` for the job at `index`.
    pub(super) fn save(&mut self, index: usize, tally: &Tally) -> Result<(), Unwritable> {
        (self.jobs[index], self.saved_at) = (serialized(tally), Instant::now());
        let totals = Totals { row_bytes: self.folder.rows.size()?, jobs: self.jobs.clone() };
        let text = serde_json::to_string(&totals).expect("tallies are plain data");
        output::write(&self.folder.path.join(FILE), text.as_bytes())
    }
}
