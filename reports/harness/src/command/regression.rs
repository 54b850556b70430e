//! Runs a case as a regression test, and makes sure that its pass means that the bug is fixed.

use stormglass_runner::verdict::Verdict;

use super::kinds::{Kinds, OpenedCase};
use super::options::Options;
use crate::case_file::{BUILD, CaseFile};
use crate::job::{Case, PinnedResult, Result, Run};
use crate::report::obligation::{Obligations, Policy};
use crate::stderr::note;

/// Number of nearby runs of a case that another build has saved.
pub const NEARBY_RUNS: u64 = 8;

/// Runs a case as a regression test. An error makes it inconclusive.
pub(crate) fn run_pinned(
    file: std::result::Result<CaseFile, String>,
    kinds: &Kinds,
    options: &Options,
) -> PinnedResult {
    let check = || -> Result<PinnedResult> {
        let file = CaseFile { is_pinned: true, ..file? };
        let opened = kinds.read_case(&file, options)?;
        let result = check_case(&file, &opened, kinds, options)?;
        let seed = result.seed.filter(|_| result.verdict == Verdict::Passed);
        Ok(check_whole_job(&file, seed, opened.job, kinds).unwrap_or(result))
    };
    check().unwrap_or_else(|error| inconclusive(format!("error: {}", error.cause)))
}

/// Runs a case, and its nearby runs if another build has saved it. That build's timing has put the
/// faults where they hurt, and today's may not.
pub(super) fn check_case(
    file: &CaseFile,
    opened: &OpenedCase,
    kinds: &Kinds,
    options: &Options,
) -> Result<PinnedResult> {
    if file.header.program == *BUILD {
        return opened.case.check_pinned(&file.header);
    }
    let result = search(&*opened.case, file)?;
    // Only a case with all code of its job can show that it still reaches the bug.
    if result.verdict == Verdict::Passed && opened.job.is_some() && opened.case.has_all_code() {
        let kind = kinds.named(&file.header.kind, &file.source)?;
        let recorded = kind.read_case(file, None, options)?;
        if !has_recorded_failure(&search(&*recorded, file)?, file) {
            return Ok(inconclusive(format!(
                "it tested nothing: in this build, even the job that it recorded no longer fails, \
                 also in {NEARBY_RUNS} nearby runs; pin a new case from a campaign of that job, or \
                 delete this one"
            )));
        }
    }
    Ok(result)
}

/// Returns the failure of a case or of a nearby run, or else the pass of one of them.
fn search(case: &dyn Case, file: &CaseFile) -> Result<PinnedResult> {
    let mut result = case.check_pinned(&file.header)?;
    for number in 1..=NEARBY_RUNS {
        // A case with planted bugs passes only if it has caught them.
        let has_caught_bugs = result.verdict == Verdict::Passed && !result.bugs.is_empty();
        if result.verdict.is_failure() || has_caught_bugs {
            break;
        }
        let Some(nearby) = case.nearby(number) else { break };
        let found = nearby.check_pinned(&file.header)?;
        if found.verdict.is_failure() {
            let reason = format!("with slightly different timing, {}", found.reason);
            return Ok(PinnedResult { reason, ..found });
        }
        if found.verdict == Verdict::Passed {
            result = PinnedResult { seed: result.seed, ..found };
        }
        result.has_nearby_runs = true;
    }
    Ok(result)
}

fn has_recorded_failure(result: &PinnedResult, file: &CaseFile) -> bool {
    let is_recorded = |id: &String| id.split(" at ").next() == file.header.invariant.as_deref();
    result.verdict.is_failure() && result.signatures.iter().any(is_recorded)
}

fn inconclusive(reason: String) -> PinnedResult {
    PinnedResult { verdict: Verdict::Inconclusive, reason, ..PinnedResult::default() }
}

/// Returns the reason, if any, why the pass of a failure's case does not show that it is fixed.
///
/// An edit can leave a bug in place and move it out of the reach of a small case: to another
/// worker, another row or another job. So the seed runs again on the whole of today's `job`.
pub(super) fn check_whole_job(
    file: &CaseFile,
    seed: Option<u64>,
    job: Option<Options>,
    kinds: &Kinds,
) -> Option<PinnedResult> {
    let seed = seed?;
    let options = job?;
    let invariant = file.header.invariant.as_deref()?;
    let jobs = kinds.open(&options.job_name(), &options);
    let runs = jobs.and_then(|jobs| jobs.iter().map(|job| job.rerun(seed)).collect());
    let runs: Vec<Box<dyn Run>> = match runs {
        Ok(runs) => runs,
        // The case has a copy of its input, so the job's own may be gone.
        Err(error) => {
            let cause = error.cause.to_string();
            let cause = cause.lines().next().unwrap_or_default();
            note!("note: {}: only the case has run, and not the whole job: {cause}", file.source);
            return None;
        }
    };
    let whole = format!("the case passes, but with seed {seed} the whole job");
    let mut obligations = Obligations::default();
    for run in runs {
        if run.violates(invariant) {
            let result = PinnedResult::of(&*run);
            return Some(PinnedResult {
                reason: format!("{whole} has {}", result.reason),
                ..result
            });
        }
        obligations.merge(run.row("").details.obligations);
    }
    // A check that the user declares can also be removed, and a job without rows passes any check.
    let is_exercised = |name| obligations.selected(name).any(|entry| entry.exercised > 0);
    let is_accepted = Policy::of(&options).allow_untested.iter().any(|name| name == "rows");
    let problem = match invariant {
        "expected-rows" if !is_exercised("expect") => "compares no expected rows",
        "threshold" if !is_exercised("threshold") => "checks no threshold",
        _ if obligations.has("rows") && !is_exercised("rows") && !is_accepted => "writes no row",
        _ => return None,
    };
    Some(inconclusive(format!("{whole} {problem}")))
}
