//! The case files of a campaign's failures.
//!
//! The first run with each signature is saved as soon as it ends, so that no signal can lose it. In
//! the end, the smallest run of each signature is repeated and shrunk, and its case replaces the
//! first one.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use stormglass_runner::shrink::ShrinkBudget;
use stormglass_runner::signature::Signature;

use super::results::{JobResults, ReportedFailure};
use super::row::RunRow;
use crate::case_file::{self, RUNS_FOLDER};
use crate::command::job_reference::JobReference;
use crate::command::shrink::show_progress;
use crate::exit::{CommandError, ExitStatus};
use crate::job::{Job, Run};
use crate::stderr::note;
use crate::{output, shell};

/// Shrink budget of a whole campaign, as a multiple of the budget of one failure. Bounds the time
/// of a campaign in which every run fails.
const SHRINK_BUDGETS: u64 = 5;

/// Writes the cases of one job.
pub(super) struct CaseWriter {
    pub(super) reference: JobReference,
    /// The start of the names of the cases.
    stem: String,
    bugs: Vec<String>,
    folder: PathBuf,
    /// The case that was saved first for each signature.
    first_cases: Mutex<BTreeMap<Signature, PathBuf>>,
    /// The files that the folder had before, which are never removed.
    earlier: Vec<PathBuf>,
}

impl CaseWriter {
    pub(super) fn new(reference: JobReference, bugs: &[String], folder: Option<&Path>) -> Self {
        let folder: PathBuf = folder.unwrap_or(RUNS_FOLDER.as_ref()).into();
        let earlier = case_file::paths_in(&folder).unwrap_or_default();
        let stem = reference.id.file_stem();
        CaseWriter {
            reference,
            stem,
            bugs: bugs.into(),
            folder,
            first_cases: Mutex::default(),
            earlier,
        }
    }

    fn first_cases(&self) -> MutexGuard<'_, BTreeMap<Signature, PathBuf>> {
        self.first_cases.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the name of the case for the failure at `position` among those of a seed's run.
    fn file_name(&self, seed: u64, position: usize) -> String {
        let number = (position > 0).then(|| format!("failure-{}", position + 1));
        case_file::name(&self.stem, seed, self.bugs.iter().chain(&number))
    }

    fn write(&self, path: &Path, run: &dyn Run) -> Result<(), CommandError> {
        Ok(self.reference.write_case(path, &run.case_file()?)?)
    }

    /// Returns the row of a run, after saving a case for each signature that has none yet.
    pub(super) fn reduce(&self, run: &mut dyn Run) -> RunRow {
        let row = run.row(&self.reference.name);
        for (position, failure) in row.failures.iter().enumerate() {
            // The lock is held while writing, so that no other run announces the failure earlier.
            let mut saved = self.first_cases();
            if !saved.contains_key(&failure.signature) {
                let path = self.folder.join(self.file_name(row.seed, position));
                run.lead_with(&failure.signature);
                // An error is reported in the end, when the case is written again.
                let _ = self.write(&path, run);
                saved.insert(failure.signature.clone(), path);
            }
        }
        row
    }
}

/// Repeats, shrinks and saves failed runs. The campaign keeps no outcomes, so that its memory does
/// not grow with the number of runs.
pub(super) struct Reproducer<'a> {
    /// Whether each case gets an HTML report.
    pub(super) writes_pages: bool,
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
        // New failures come first, so that known ones cannot use up the budget.
        for is_new in [true, false] {
            for JobResults { job, cases, tally, failures } in &mut *all_results {
                let groups = tally.failures.iter().cloned();
                for group in groups.filter(|group| tally.is_new(group) == is_new) {
                    let mut first = cases.first_cases().remove(&group.signature);
                    first.take_if(|path| !path.exists());
                    let rerun = || shell::command(&job.run_arguments(group.seed));
                    let replay = first.as_deref().map_or_else(rerun, shell::replay);
                    let (case, page, run) = (first, None, None);
                    let mut failure = ReportedFailure { group, is_new, replay, case, page, run };
                    self.attempt(|| self.reproduce(&**job, cases, &mut failure, &mut runs_left))?;
                    if self.writes_pages {
                        self.attempt(|| write_page(&mut failure))?;
                    }
                    failures.push(failure);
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
        cases: &CaseWriter,
        failure: &mut ReportedFailure,
        runs_left: &mut u64,
    ) -> Result<(), CommandError> {
        let (name, seed) = (job.name(), failure.group.seed);
        let file = cases.file_name(seed, failure.group.position);
        let run = job.rerun(seed);
        // If a shard saved a case, use it for the replay command in case the rerun has failed. A
        // shrunk case is preferred.
        let shard_cases = self.shards.iter().map(|shard| shard.join(&file));
        let mut saved = shard_cases.flat_map(|path| [case_file::shrunk_path(&path), path]);
        if let Some(path) = saved.find(|path| path.exists()) {
            failure.replay = shell::replay(&path);
            if run.is_err() {
                note!(
                    "{name}: seed {seed} cannot be rerun here; its saved case is {}",
                    path.display()
                );
            }
        }
        let mut run = run?;
        run.lead_with(&failure.group.signature);
        let header = run.header();
        if header.digest != failure.group.digest || header.invariant.is_none() {
            return Err(format!(
                "{name}: seed {seed} gave a different result when it was run again"
            )
            .into());
        }
        let path = cases.folder.join(file);
        let run: &dyn Run = &**failure.run.insert(run);
        cases.write(&path, run)?;
        failure.replay = shell::replay(&path);
        let first = failure.case.replace(path.clone());
        if let Some(first) = first.filter(|first| *first != path && !cases.earlier.contains(first))
        {
            // Which run ended first depends on the machine. A case that stays does no harm.
            let _ = std::fs::remove_file(first);
        }
        let budget =
            ShrinkBudget { runs: job.campaign_size().shrink_runs.min(*runs_left), jobs: self.jobs };
        if budget.runs > 0 {
            let shrunk = run.shrink(budget, &mut show_progress(budget))?;
            let path = case_file::shrunk_path(&path);
            cases.write(&path, &*shrunk)?;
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
    failure.page = Some(path);
    Ok(())
}
