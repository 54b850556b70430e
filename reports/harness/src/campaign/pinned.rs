//! Runs the pinned cases of a campaign's jobs, before their seeds.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use super::args::CampaignArgs;
use super::results::JobResults;
use super::tally::PinnedRun;
use crate::case_file::{self, CaseFile};
use crate::command::job_reference::JobReference;
use crate::command::kinds::Kinds;
use crate::command::options::Options;
use crate::command::{pin, regression};
use crate::exit::{CommandError, ExitStatus};
use crate::job::PinnedResult;
use crate::progress::StatusLine;
use crate::stderr::note;

/// Runs each pinned case that belongs to one of the jobs, and adds its result to the job's tally.
/// The default folder need not exist.
///
/// # Errors
/// If the folder or one of its cases cannot be read.
pub(super) fn run(
    all_results: &mut [JobResults],
    args: &CampaignArgs,
    kinds: &Kinds,
    options: &Options,
) -> Result<(), CommandError> {
    let folder = args.pinned.as_deref().unwrap_or(pin::default_folder());
    let is_unreadable = folder.exists() && folder.read_dir().is_err();
    let paths = match case_file::paths_in(folder) {
        Err(_) if !options.is_given("pinned") && !is_unreadable => return Ok(()),
        paths => paths?,
    };
    let (progress, mut skipped) = (StatusLine::start(), 0);
    for path in paths {
        let file = CaseFile::read(&path)?;
        let reference = JobReference::of_case(&file, options)?;
        let owners = all_results.iter_mut().filter(|job| reference.is_of(&job.cases.reference));
        let distance = |results: &&mut JobResults| {
            (results.cases.reference.id != reference.id, results.job.name() != reference.name)
        };
        let Some(results) = owners.min_by_key(distance) else {
            skipped += 1;
            continue;
        };
        progress.show(&file.source);
        // The campaign starts this very job anyway, so its cases need no further consent.
        let is_same = reference.has_job_of(&results.cases.reference)
            && results.job.saved().is_ok_and(|job| job.kind == file.header.kind);
        let mut options = Options { is_trusted: options.is_trusted || is_same, ..options.clone() };
        options.given.retain(|given| given.definition.is_global_set());
        let source = file.source.clone();
        let PinnedResult { verdict, reason, signatures, untested, .. } =
            within(args.seed_timeout, &source, || {
                regression::run_pinned(Ok(file), kinds, &options)
            });
        if let Some(untested) = untested {
            note!("note: {source}: {untested}");
        }
        results.tally.pinned.insert(source, PinnedRun { verdict, reason, signatures });
    }
    if skipped > 0 {
        note!("note: {}: {skipped} of its cases belong to other jobs", folder.display());
    }
    Ok(())
}

/// Runs a case, and ends the process if it exceeds the limit. No seed has run yet, so none is lost.
fn within<T>(limit: Duration, source: &str, run: impl FnOnce() -> T) -> T {
    let (_running, ended) = mpsc::channel::<()>();
    let message = format!("inconclusive: the pinned case {source} exceeded --seed-timeout");
    std::thread::spawn(move || {
        if ended.recv_timeout(limit) == Err(RecvTimeoutError::Timeout) {
            note!("{message}");
            std::process::exit(ExitStatus::Inconclusive.code().into());
        }
    });
    run()
}
