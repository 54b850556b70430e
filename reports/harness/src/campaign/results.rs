//! Per-job results of a campaign: the tally and the reproduced failures, for the text and JSON
//! reports.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Serialize;
use serde_json::{Map, Value};

use super::folder::read_times;
use super::row::RunRow;
use super::tally::{FailureGroup, Tally};
use crate::exit::CommandError;
use crate::job::{Job, Run};
use crate::text::words::{count, plural};

pub(super) struct JobResults {
    pub(super) job: Box<dyn Job>,
    pub(super) tally: Tally,
    /// Seeds whose rows were read from a run folder.
    pub(super) seeds: BTreeSet<u64>,
    /// Last row read from a run folder.
    pub(super) last_row: Option<RunRow>,
    /// Wall-clock time of the runs.
    pub(super) time: Duration,
    /// Empty until the tally's failures have been repeated and shrunk.
    pub(super) failures: Vec<ReportedFailure>,
}

/// A kind of failure, with the means to reproduce its smallest run.
pub(super) struct ReportedFailure {
    pub(super) group: FailureGroup,
    pub(super) replay: String,
    /// The case file that the `replay` command runs.
    pub(super) case: Option<PathBuf>,
    /// File name of that case's HTML report in the run folder.
    pub(super) page: Option<String>,
    /// The shrunk or repeated run; `None` if the run could not be repeated.
    pub(super) run: Option<Box<dyn Run>>,
}

#[derive(Serialize)]
struct ResultsJson<'a> {
    #[serde(flatten)]
    tally: &'a Tally,
    #[serde(flatten)]
    coverage: Value,
    failures: Vec<FailureJson<'a>>,
}

#[derive(Serialize)]
struct FailureJson<'a> {
    #[serde(flatten)]
    group: &'a FailureGroup,
    replay: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    shrunk: Option<Value>,
    outcome: Map<String, Value>,
}

impl JobResults {
    pub(super) fn new(job: Box<dyn Job>, seeds: String, wanted: u64) -> JobResults {
        let tally = Tally { wanted, ..Tally::new(job.name(), seeds, job.coverage()) };
        let (seeds, time) = (BTreeSet::new(), Duration::ZERO);
        JobResults { job, tally, seeds, last_row: None, time, failures: Vec::new() }
    }

    /// Adds a stored row to the results of its job, unless its seed was already added.
    pub(super) fn add(jobs: &mut [JobResults], row: RunRow) -> Result<(), serde_json::Error> {
        if let Some(results) =
            jobs.iter_mut().find(|results| results.tally.scenario == row.scenario)
            && results.seeds.insert(row.seed)
        {
            results.tally.add(&row)?;
            results.last_row = Some(row);
        }
        Ok(())
    }

    /// Adds the wall-clock times of a run folder.
    pub(super) fn add_times(jobs: &mut [JobResults], folder: &Path) -> Result<(), CommandError> {
        let times = read_times(folder)?;
        for results in jobs {
            results.time += times.get(&results.tally.scenario).copied().unwrap_or_default();
        }
        Ok(())
    }

    /// Returns the entry in `--json`.
    pub(super) fn json(&self) -> impl Serialize {
        let failures =
            self.failures.iter().map(|ReportedFailure { group, replay, run, .. }| FailureJson {
                group,
                replay,
                shrunk: run.as_ref().and_then(|run| run.shrink_summary()).map(|shrunk| shrunk.json),
                outcome: run.as_ref().map(|run| run.details()).unwrap_or_default(),
            });
        let tally = &self.tally;
        ResultsJson { tally, coverage: tally.coverage.json(tally), failures: failures.collect() }
    }
}

impl ReportedFailure {
    /// Returns the name of the failure: the violated invariant, the component and, after shrinking,
    /// the kinds of faults that it needs. The name is the same in every campaign that finds the
    /// failure.
    pub(super) fn name(&self) -> String {
        let Some(shrunk) = self.run.as_ref().and_then(|run| run.shrink_summary()) else {
            return self.group.signature.to_string();
        };
        let name = format!("{:#}", self.group.signature);
        match &Vec::from_iter(shrunk.fault_kinds)[..] {
            // Shrinking was incomplete, so some faults may be unnecessary.
            _ if shrunk.ended_early => name,
            [] => format!("{name} without faults"),
            kinds => format!("{name} after injecting {}", kinds.join(", ")),
        }
    }

    /// Returns the key by which the smallest failure is chosen: faults, then input, then seed.
    pub(super) fn size(&self) -> (u64, u64, u64) {
        match self.run.as_ref().and_then(|run| run.shrink_summary()) {
            Some(shrunk) => (shrunk.faults, shrunk.input, self.group.seed),
            None => (self.group.faults, u64::MAX, self.group.seed),
        }
    }

    /// Formats the number of runs with this failure, such as `3 of 100 runs`.
    pub(super) fn format_runs(&self, tally: &Tally) -> String {
        format!("{} of {}", count(self.group.seeds), plural(tally.runs, "run"))
    }
}
