//! The failures of a campaign: the smallest run of each kind is repeated, shrunk and saved as a
//! case; then those that turn out to be the same are counted as one.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use stormglass_engine::planted::PlantedBug;
use stormglass_format::problem::Problem;
use stormglass_scenarios::failure::case::Case;
use stormglass_scenarios::failure::shrink::Budget;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;
use stormglass_topologies::Registry;

use super::row::Row;
use super::tally::Failure;
use super::{Done, Of};
use crate::files::{self, Files};
use crate::shell;
use crate::stderr::note;

/// Maximum number of runs for shrinking one failure.
const MOST_RUNS: u64 = 200;
/// Maximum number of runs for shrinking all failures, so that a campaign ends in which all fail.
const ALL_RUNS: u64 = 1_000;

/// The budget of a campaign for shrinking.
pub(super) fn budget(no_shrink: bool, jobs: Option<usize>) -> Budget {
    Budget { runs: if no_shrink { 0 } else { ALL_RUNS }, jobs: crate::command::jobs(jobs) }
}

/// Repeats runs of a campaign.
pub(super) struct Explainer<'a> {
    pub(super) registry: &'a Registry,
    pub(super) bugs: &'a [PlantedBug],
    /// The run folder, where cases go.
    pub(super) folder: Option<&'a Path>,
    pub(super) budget: Budget,
}

impl Explainer<'_> {
    /// Runs a seed again; also returns what it is a run of.
    fn again(&self, done: &Done, seed: u64) -> Result<(Of, RunOutcome), Problem> {
        let load = |name: &str| done.files.load(name);
        let mut setup = Setup::new(&done.scenario, self.registry, &load, seed)?;
        setup.bugs = self.bugs.to_vec();
        let of = (Arc::clone(&setup.scenario), Arc::clone(&setup.topology));
        Ok((of, setup.run()))
    }

    /// Checks that the last recorded run still has the same result: rows of different versions of
    /// the code must not be mixed.
    ///
    /// # Errors
    /// If it has another result.
    pub(super) fn is_as_it_was(&self, done: &Done) -> Result<(), Problem> {
        let (Some(last), Some(topology)) = (&done.last, &done.topology) else { return Ok(()) };
        let (_, now) = self.again(done, last.seed)?;
        if Row::of(&now, &done.scenario, topology) == *last {
            return Ok(());
        }
        let message = format!(
            "{} with seed {} has another result now: the code, or a file that the scenario reads, \
             has changed since the campaign began",
            last.scenario, last.seed
        );
        Err(Problem::new("", message).help("start a new campaign in another folder"))
    }

    /// Explains the failures of a scenario. No outcome is kept until then, so memory does not grow
    /// with the number of runs. Once `stop` says so, nothing more is run.
    pub(super) fn explain(&mut self, done: &mut Done, stop: &dyn Fn() -> bool) {
        let mut failures = std::mem::take(&mut done.tally.failures);
        for failure in &mut failures {
            failure.replay = self.command(done, failure.seed);
            if stop() {
                continue;
            }
            match self.again(done, failure.seed) {
                Ok((_, outcome)) if outcome.digest.to_string() != failure.digest => note!(
                    "{}: seed {} had another result when it was run again",
                    done.scenario.name,
                    failure.seed
                ),
                Ok((of, outcome)) => {
                    failure.of = Some(of);
                    if let Some(path) = self.keep(done, &outcome) {
                        failure.replay = shell::replay(&path);
                        self.shrink(done, failure, &outcome, &path);
                    }
                    failure.outcome.get_or_insert(outcome);
                }
                Err(problem) => note!("{problem}"),
            }
        }
        let _ = crate::cli::last_panic();
        done.tally.failures = grouped(failures);
    }

    /// Shrinks a failure, and writes the small case beside the one at `path`.
    fn shrink(&mut self, done: &Done, failure: &mut Failure, outcome: &RunOutcome, path: &Path) {
        let Budget { runs, jobs } = self.budget;
        let runs = runs.min(MOST_RUNS);
        if runs == 0 {
            return;
        }
        let small = files::small(path);
        let shrunk = Case::new(&done.scenario, outcome)
            .and_then(|case| {
                crate::command::shrink::smallest(&case, self.registry, Budget { runs, jobs })
            })
            .and_then(|shrunk| files::write_case(&shrunk.case, &small).map(|()| shrunk));
        match shrunk {
            Ok(shrunk) => {
                self.budget.runs -= shrunk.shrinkage.runs;
                failure.replay = shell::replay(&small);
                failure.shrunk = Some(shrunk.shrinkage);
                failure.outcome = Some(shrunk.outcome);
                failure.of = Some((shrunk.scenario, shrunk.topology));
            }
            Err(problem) => note!("{problem}"),
        }
    }

    /// Writes the case of a failure; its path.
    fn keep(&self, done: &Done, outcome: &RunOutcome) -> Option<PathBuf> {
        let path: PathBuf = match self.folder {
            Some(folder) => folder.join(files::case_path(outcome).file_name()?),
            None => files::case_path(outcome),
        };
        let case = Case::new(&done.scenario, outcome);
        match case.and_then(|case| files::write_case(&case, &path)) {
            Ok(()) => Some(path),
            Err(problem) => {
                note!("{problem}");
                None
            }
        }
    }

    /// The command that runs a seed.
    fn command(&self, done: &Done, seed: u64) -> String {
        let source = done.scenario.origin.source();
        let name = match done.files {
            Files::Shipped => source.strip_suffix(".toml").unwrap_or(source),
            Files::Beside(_) | Files::Below(_) => source,
        };
        let mut words = ["run", name, "--seed", &seed.to_string()].map(str::to_string).to_vec();
        let settings = done.scenario.origin.written().map_or(&[][..], |(_, settings)| settings);
        words.extend(settings.iter().flat_map(|s| ["--set".to_string(), s.clone()]));
        words.extend(self.bugs.iter().flat_map(|b| ["--bug".to_string(), b.name().to_string()]));
        shell::command(&words)
    }
}

/// Failures of the same name as one: the smallest of them, with the seeds of all.
fn grouped(failures: Vec<Failure>) -> Vec<Failure> {
    let mut groups: Vec<Failure> = Vec::new();
    for failure in failures {
        let name = failure.name();
        match groups.iter_mut().find(|group| group.name() == name) {
            Some(group) => {
                let seeds = group.seeds + failure.seeds;
                if size(&failure) < size(group) {
                    *group = failure;
                }
                group.seeds = seeds;
            }
            None => groups.push(failure),
        }
    }
    groups
}

/// By what the smallest of several failures is chosen.
fn size(failure: &Failure) -> (u64, u64, u64) {
    let size =
        failure.shrunk.map_or((failure.faults, u64::MAX), |s| (s.after.faults, s.after.records));
    (size.0, size.1, failure.seed)
}
