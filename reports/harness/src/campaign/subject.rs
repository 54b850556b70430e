//! The subject of a campaign, and its results as they are reported.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Serialize;
use serde_json::{Map, Value};
use stormglass_runner::signature::Signature;

use super::folder::read_times;
use super::manifest::SavedScenario;
use super::row::RunRow;
use super::tally::{Coverage, FailureGroup, Tally};
use crate::exit::CommandError;
use crate::shrink::FailedRun;
use crate::text::words::{count, plural};

/// A scenario of a stream job, or a protocol, with its settings and planted bugs.
pub trait Subject: Sync {
    fn name(&self) -> &str;
    /// Returns what a manifest needs to tell this subject from others, and to load it again.
    fn saved(&self) -> Result<SavedScenario, CommandError>;
    /// Returns the coverage of no runs.
    fn coverage(&self) -> Box<dyn Coverage>;
    fn run(&self, seed: u64) -> Result<RunRow, CommandError>;
    /// Repeats a seed that has failed. An error with the status "not judged" ends the campaign.
    fn rerun(&self, seed: u64) -> Result<Box<dyn FailedRun>, CommandError>;
    /// Returns the arguments of the command that runs one seed.
    fn run_arguments(&self, seed: u64) -> Vec<String>;
    /// Returns the maximum number of runs for shrinking one failure.
    fn max_shrink_runs(&self) -> u64;
}

pub(super) struct SubjectResults {
    pub(super) subject: Box<dyn Subject>,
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
    /// The case file that the command replays.
    pub(super) case: Option<PathBuf>,
    /// Name of the page of that case in the run folder.
    pub(super) page: Option<String>,
    /// The shrunk or repeated run; `None` if the run could not be repeated.
    pub(super) run: Option<Box<dyn FailedRun>>,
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
    #[serde(flatten)]
    run: Map<String, Value>,
}

impl SubjectResults {
    pub(super) fn new(subject: Box<dyn Subject>, seeds: String, wanted: u64) -> SubjectResults {
        let tally = Tally { wanted, ..Tally::new(subject.name(), seeds, subject.coverage()) };
        let (seeds, time) = (BTreeSet::new(), Duration::ZERO);
        SubjectResults { subject, tally, seeds, last_row: None, time, failures: Vec::new() }
    }

    /// Adds a row of a run folder to the results of its subject, unless its seed is known.
    pub(super) fn add(all: &mut [SubjectResults], row: RunRow) -> Result<(), serde_json::Error> {
        if let Some(results) = all.iter_mut().find(|results| results.tally.scenario == row.scenario)
            && results.seeds.insert(row.seed)
        {
            results.tally.add(&row)?;
            results.last_row = Some(row);
        }
        Ok(())
    }

    /// Adds the wall-clock times of a run folder.
    pub(super) fn add_times(all: &mut [SubjectResults], folder: &Path) -> Result<(), CommandError> {
        let times = read_times(folder)?;
        for results in all {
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
                run: run.as_ref().map(|run| run.json()).unwrap_or_default(),
            });
        let tally = &self.tally;
        ResultsJson { tally, coverage: tally.coverage.json(tally), failures: failures.collect() }
    }
}

impl ReportedFailure {
    /// Returns the name of the failure: its invariant, its component and, after shrinking, the
    /// kinds of faults that it needs. The name is the same in every campaign that finds the
    /// failure.
    pub(super) fn name(&self) -> String {
        let Some(shrunk) = self.run.as_ref().and_then(|run| run.shrink_summary()) else {
            return self.group.signature.to_string();
        };
        let name = Signature { phase: String::new(), ..self.group.signature.clone() };
        match &Vec::from_iter(shrunk.fault_kinds)[..] {
            // Shrinking was incomplete, so some faults may be unnecessary.
            _ if shrunk.ended_early => name.to_string(),
            [] => format!("{name} without faults"),
            kinds => format!("{name} after {}", kinds.join(", ")),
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
