//! Post-processing of a campaign's failures. The smallest run of each kind is repeated, shrunk and
//! saved as a case. Kinds that are identical after shrinking are merged.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use stormglass_api::planted::PlantedBug;
use stormglass_format::problem::Diagnostic;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;
use stormglass_studies::campaign::tally::FailureGroup;
use stormglass_studies::failure::case::Case;
use stormglass_studies::failure::explain::lives;
use stormglass_studies::failure::shrink::ShrinkBudget;
use stormglass_topologies::Registry;

use super::results::{ReportedFailure, RunContext, ScenarioResults, run_row};
use crate::command::panics;
use crate::command::run::stdout_report;
use crate::files::{self, Files};
use crate::stderr::note;
use crate::{html, shell};

/// Maximum number of runs for shrinking one failure.
const MAX_RUNS_PER_FAILURE: u64 = 200;
/// Maximum number of runs for shrinking all failures. Bounds the time of a campaign in which every
/// run fails.
const MAX_TOTAL_RUNS: u64 = 1_000;

/// Returns the budget for shrinking all failures of a campaign.
pub(super) fn budget(no_shrink: bool, jobs: Option<usize>) -> ShrinkBudget {
    ShrinkBudget {
        runs: if no_shrink { 0 } else { MAX_TOTAL_RUNS },
        jobs: crate::command::job_count(jobs),
    }
}

/// Repeats, shrinks and saves runs of a campaign.
pub(super) struct Explainer<'a> {
    pub(super) registry: &'a Registry,
    pub(super) bugs: &'a [PlantedBug],
    /// Run folder to which cases are written.
    pub(super) folder: Option<&'a Path>,
    pub(super) budget: ShrinkBudget,
}

impl Explainer<'_> {
    /// Runs a seed again. Also returns the scenario and topology of that run.
    fn rerun(
        &self,
        results: &ScenarioResults,
        seed: u64,
    ) -> Result<(RunContext, RunOutcome), Diagnostic> {
        let load = |name: &str| results.files.load(name);
        let mut setup = Setup::new(&results.scenario, self.registry, &load, seed)?;
        setup.bugs = self.bugs.to_vec();
        let context = (Arc::clone(&setup.scenario), Arc::clone(&setup.topology));
        Ok((context, setup.run()))
    }

    /// Checks that the last recorded run still has the same result: rows of different versions of
    /// the code must not be mixed.
    ///
    /// # Errors
    /// If the result has changed.
    pub(super) fn verify_last_row(&self, results: &ScenarioResults) -> Result<(), Diagnostic> {
        let Some(last) = &results.last_row else {
            return Ok(());
        };
        let (_, outcome) = self.rerun(results, last.seed)?;
        if run_row(&outcome, &results.scenario, self.registry) == *last {
            return Ok(());
        }
        let message = format!(
            "{} with seed {} has another result now: the code, or a file that the scenario reads, \
             has changed since the campaign began",
            last.scenario, last.seed
        );
        Err(Diagnostic::new("", message).help("start a new campaign in another folder"))
    }

    /// Repeats, saves and shrinks the failures of a scenario. The campaign keeps no outcomes, so
    /// that its memory does not grow with the number of runs. Starts no more runs once `stop`
    /// returns true.
    pub(super) fn explain(&mut self, results: &mut ScenarioResults, stop: &dyn Fn() -> bool) {
        let unexplained = |group: &FailureGroup| {
            let replay = self.run_command(results, group.seed);
            ReportedFailure {
                group: group.clone(),
                replay,
                case: None,
                page: None,
                shrunk: None,
                run: None,
            }
        };
        let mut failures: Vec<_> = results.tally.failures.iter().map(unexplained).collect();
        for failure in failures.iter_mut().take_while(|_| !stop()) {
            match self.rerun(results, failure.group.seed) {
                Ok((_, outcome)) if outcome.digest.to_string() != failure.group.digest => note!(
                    "{}: seed {} had another result when it was run again",
                    results.scenario.name,
                    failure.group.seed
                ),
                Ok((context, outcome)) => {
                    if let Some(path) = self.save_case(results, &outcome) {
                        failure.replay = shell::replay(&path);
                        failure.case = Some(path.clone());
                        self.shrink(results, failure, &outcome, &path);
                    }
                    failure.run.get_or_insert((context, outcome));
                }
                Err(problem) => note!("{problem}"),
            }
        }
        results.failures = merge_by_name(failures);
        for failure in results.failures.iter_mut().take_while(|_| self.folder.is_some() && !stop())
        {
            self.write_page(&results.files, failure).unwrap_or_else(|problem| note!("{problem}"));
        }
        let _ = panics::take_last();
    }

    /// Writes the page of a failure beside its case.
    fn write_page(&self, inputs: &Files, failure: &mut ReportedFailure) -> Result<(), Diagnostic> {
        let Some(case) = &failure.case else { return Ok(()) };
        let setup = files::read_case(case)?.setup(self.registry, &|name| inputs.load(name))?;
        let mut outcome = html::recording(setup.clone()).run();
        lives::complete_trace(&setup, &mut outcome);
        let report =
            stdout_report(&setup.scenario, &setup.topology, &outcome, &failure.replay, false);
        let path = case.with_extension("").with_extension("html");
        files::write(&path, html::page(&report).as_bytes())?;
        failure.page = path.file_name().map(|name| name.to_string_lossy().into_owned());
        Ok(())
    }

    /// Shrinks a failure, and writes the shrunk case next to the original at `path`.
    fn shrink(
        &mut self,
        results: &ScenarioResults,
        failure: &mut ReportedFailure,
        outcome: &RunOutcome,
        path: &Path,
    ) {
        let ShrinkBudget { runs, jobs } = self.budget;
        let runs = runs.min(MAX_RUNS_PER_FAILURE);
        if runs == 0 {
            return;
        }
        let shrunk_path = files::shrunk_case_path(path);
        let shrunk = Case::new(&results.scenario, outcome)
            .and_then(|case| {
                crate::command::shrink::shrink_with_progress(
                    &case,
                    self.registry,
                    ShrinkBudget { runs, jobs },
                )
            })
            .and_then(|shrunk| files::write_case(&shrunk.case, &shrunk_path).map(|()| shrunk));
        match shrunk {
            Ok(shrunk) => {
                self.budget.runs -= shrunk.shrinkage.runs;
                failure.replay = shell::replay(&shrunk_path);
                failure.case = Some(shrunk_path);
                failure.shrunk = Some(shrunk.shrinkage);
                failure.run = Some(((shrunk.scenario, shrunk.topology), shrunk.outcome));
            }
            Err(problem) => note!("{problem}"),
        }
    }

    /// Writes the case of a failure and returns its path. Reports errors on standard error.
    fn save_case(&self, results: &ScenarioResults, outcome: &RunOutcome) -> Option<PathBuf> {
        let path: PathBuf = match self.folder {
            Some(folder) => folder.join(files::case_path(outcome).file_name()?),
            None => files::case_path(outcome),
        };
        let case = Case::new(&results.scenario, outcome);
        match case.and_then(|case| files::write_case(&case, &path)) {
            Ok(()) => Some(path),
            Err(problem) => {
                note!("{problem}");
                None
            }
        }
    }

    /// Returns the command that runs one seed.
    fn run_command(&self, results: &ScenarioResults, seed: u64) -> String {
        let source = results.scenario.origin.source();
        let name = match results.files {
            Files::Shipped => source.strip_suffix(".toml").unwrap_or(source),
            Files::Folder(_) | Files::Confined(_) => source,
        };
        let mut words = ["run", name, "--seed", &seed.to_string()].map(str::to_string).to_vec();
        let settings =
            results.scenario.origin.text_and_settings().map_or(&[][..], |(_, settings)| settings);
        words.extend(settings.iter().flat_map(|s| ["--set".to_string(), s.clone()]));
        words.extend(self.bugs.iter().flat_map(|b| ["--bug".to_string(), b.name().to_string()]));
        shell::command(&words)
    }
}

/// Merges failures with the same name. Keeps the smallest of each group, and sums their numbers of
/// seeds.
fn merge_by_name(failures: Vec<ReportedFailure>) -> Vec<ReportedFailure> {
    let mut groups: Vec<ReportedFailure> = Vec::new();
    for failure in failures {
        let name = failure.name();
        match groups.iter_mut().find(|kept| kept.name() == name) {
            Some(kept) => {
                let seeds = kept.group.seeds + failure.group.seeds;
                if size_key(&failure) < size_key(kept) {
                    *kept = failure;
                }
                kept.group.seeds = seeds;
            }
            None => groups.push(failure),
        }
    }
    groups
}

/// Returns the key by which the smallest failure is chosen: faults, then records, then seed.
fn size_key(failure: &ReportedFailure) -> (u64, u64, u64) {
    let size = failure
        .shrunk
        .map_or((failure.group.faults, u64::MAX), |s| (s.after.faults, s.after.records));
    (size.0, size.1, failure.group.seed)
}
