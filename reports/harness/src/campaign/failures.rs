//! Post-processing of a campaign's failures. The smallest run of each kind is repeated, shrunk and
//! saved as a case. Kinds that are identical after shrinking are merged.

use std::path::{Path, PathBuf};

use stormglass_runner::shrink::ShrinkBudget;

use super::results::{JobResults, ReportedFailure};
use crate::case_file::{self, RUNS_FOLDER};
use crate::command::shrink::show_progress;
use crate::exit::{CommandError, ExitStatus};
use crate::job::{Job, Run};
use crate::stderr::note;
use crate::{output, shell};

/// Shrink budget of a whole campaign, as a multiple of the budget of one failure. Bounds the time
/// of a campaign in which every run fails.
const SHRINK_BUDGETS: u64 = 5;

/// Repeats, shrinks and saves failed runs. The campaign keeps no outcomes, so that its memory does
/// not grow with the number of runs.
pub(super) struct Reproducer<'a> {
    pub(super) bugs: &'a [String],
    /// Run folder to which cases and their pages are written.
    pub(super) folder: Option<&'a Path>,
    /// Run folders of merged shards. Their case files are used for runs that cannot be repeated on
    /// this machine.
    pub(super) shards: &'a [PathBuf],
    pub(super) shrinks: bool,
    pub(super) jobs: usize,
    /// Whether no more runs may start.
    pub(super) is_interrupted: &'a dyn Fn() -> bool,
}

impl Reproducer<'_> {
    /// Reproduces and shrinks the failures of all jobs. Reports problems on standard error.
    ///
    /// # Errors
    /// If repeating a run shows that its job is inconclusive, for example not deterministic.
    pub(super) fn run(&self, all_results: &mut [JobResults]) -> Result<(), CommandError> {
        let max_runs =
            all_results.iter().map(|results| results.job.campaign_size().shrink_runs).max();
        let mut runs_left = max_runs.filter(|_| self.shrinks).unwrap_or(0) * SHRINK_BUDGETS;
        for JobResults { job, tally, failures, .. } in all_results {
            for group in tally.failures.iter().cloned() {
                let replay = shell::command(&job.run_arguments(group.seed));
                let mut failure =
                    ReportedFailure { group, replay, case: None, page: None, run: None };
                self.attempt(|| self.reproduce(&**job, &mut failure, &mut runs_left))?;
                add_by_name(failures, failure);
            }
            if self.folder.is_some() {
                for failure in failures.iter_mut() {
                    self.attempt(|| write_page(failure))?;
                }
            }
        }
        Ok(())
    }

    /// Runs a step unless the campaign is interrupted. An error with the status "inconclusive" is
    /// returned; other errors are only printed.
    fn attempt(&self, step: impl FnOnce() -> Result<(), CommandError>) -> Result<(), CommandError> {
        match (!(self.is_interrupted)()).then(step) {
            Some(Err(error)) if error.status == ExitStatus::Inconclusive => return Err(error),
            Some(Err(error)) => note!("{}", error.cause),
            Some(Ok(())) | None => {}
        }
        Ok(())
    }

    /// Repeats the failed run, saves it as a case, shrinks it within `runs_left`, and records the
    /// results in `failure`.
    fn reproduce(
        &self,
        job: &dyn Job,
        failure: &mut ReportedFailure,
        runs_left: &mut u64,
    ) -> Result<(), CommandError> {
        let (name, seed) = (job.name(), failure.group.seed);
        let file = case_file::name(name, seed, self.bugs);
        let run = job.rerun(seed);
        // If a shard saved a case, use it for the replay command in case the rerun has failed. A
        // shrunk case is preferred.
        let shard_cases = self.shards.iter().map(|shard| shard.join(&file));
        let mut cases = shard_cases.flat_map(|path| [case_file::shrunk_path(&path), path]);
        if let Some(path) = cases.find(|path| path.exists()) {
            failure.replay = shell::replay(&path);
            if run.is_err() {
                note!(
                    "{name}: seed {seed} cannot be rerun here; its saved case is {}",
                    path.display()
                );
            }
        }
        let run = run?;
        let header = run.header();
        if header.digest != failure.group.digest || header.invariant.is_none() {
            return Err(format!(
                "{name}: seed {seed} gave a different result when it was run again"
            )
            .into());
        }
        let folder = self.folder.unwrap_or(RUNS_FOLDER.as_ref());
        let path = folder.join(file);
        let written = case_file::write(&path, &run.case_file()?);
        let run: &dyn Run = &**failure.run.insert(run);
        written?; // Only now, so that the run is reported even without its case file.
        (failure.replay, failure.case) = (shell::replay(&path), Some(path.clone()));
        let budget =
            ShrinkBudget { runs: job.campaign_size().shrink_runs.min(*runs_left), jobs: self.jobs };
        if budget.runs > 0 {
            let shrunk = run.shrink(budget, &mut show_progress(budget))?;
            let path = case_file::shrunk_path(&path);
            case_file::write(&path, &shrunk.case_file()?)?;
            *runs_left -= shrunk.shrink_summary().map_or(0, |summary| summary.runs);
            (failure.replay, failure.case, failure.run) =
                (shell::replay(&path), Some(path), Some(shrunk));
        }
        Ok(())
    }
}

/// Writes the HTML report of a failure next to its case file.
fn write_page(failure: &mut ReportedFailure) -> Result<(), CommandError> {
    let (Some(case), Some(run)) = (&failure.case, &failure.run) else { return Ok(()) };
    let path = case.with_extension("").with_extension("html");
    output::write(&path, run.html(&failure.replay)?.as_bytes())?;
    failure.page = path.file_name().map(|name| name.to_string_lossy().into_owned());
    Ok(())
}

/// Adds a failure. If one with the same name exists, keeps the smaller and sums their seed counts.
fn add_by_name(failures: &mut Vec<ReportedFailure>, failure: ReportedFailure) {
    let Some(existing) = failures.iter_mut().find(|existing| existing.name() == failure.name())
    else {
        return failures.push(failure);
    };
    let seeds = existing.group.seeds + failure.group.seeds;
    if failure.size() < existing.size() {
        *existing = failure;
    }
    existing.group.seeds = seeds;
}
