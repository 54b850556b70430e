//! Runs a case as a regression test, and makes sure that its pass means that the bug is fixed.

use stormglass_runner::verdict::Verdict;

use super::kinds::{Kinds, OpenedCase};
use super::options::Options;
use crate::case_file::{BUILD, CaseFile};
use crate::job::{Case, PinnedResult, Result, Run};
use crate::report::obligation::{Obligations, Policy};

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
        let result = check_case(&file, &*opened.case)?;
        let seed = result.seed.filter(|_| result.verdict == Verdict::Passed);
        Ok(match check_whole_job(&file, seed, &opened, kinds) {
            Some(whole) if whole.verdict != Verdict::Passed => whole,
            whole => PinnedResult { untested: whole.and_then(|whole| whole.untested), ..result },
        })
    };
    check().unwrap_or_else(|error| inconclusive(format!("error: {}", error.cause)))
}

/// Runs a case. A pass counts only if the case can still show the bug of its recorded job, which
/// another build or other expected rows may prevent.
pub(super) fn check_case(file: &CaseFile, case: &dyn Case) -> Result<PinnedResult> {
    let is_of_this_build = file.header.program == *BUILD;
    // The timing of another build has put the faults where they hurt, and today's may not.
    let check = |case: &dyn Case| {
        if is_of_this_build { case.check_pinned(&file.header) } else { search(case, file) }
    };
    let result = check(case)?;
    let has_new_rows = case.has_new_expected_rows();
    if result.verdict != Verdict::Passed || is_of_this_build && !has_new_rows {
        return Ok(result);
    }
    let Some(recorded) = case.recorded_job().filter(|_| result.bugs.is_empty()) else {
        return Ok(result);
    };
    if has_recorded_failure(&check(&*recorded)?, file) {
        return Ok(result);
    }
    let reason = if has_new_rows {
        "it tested nothing: today's expected rows accept even the job that it recorded; restore \
         them, or delete the case if they were wrong"
            .into()
    } else {
        format!(
            "it tested nothing: in this build, even the job that it recorded no longer fails, also \
             in {NEARBY_RUNS} nearby runs; pin a new case from a campaign of that job, or delete \
             this one"
        )
    };
    Ok(inconclusive(reason))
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

/// Returns the reason, if any, why the pass of a failure's case may not show that it is fixed.
///
/// An edit can leave a bug in place and move it out of the reach of a small case: to another
/// worker, another row or another job. So the seed runs again on the whole of today's `job`.
pub(super) fn check_whole_job(
    file: &CaseFile,
    seed: Option<u64>,
    opened: &OpenedCase,
    kinds: &Kinds,
) -> Option<PinnedResult> {
    let seed = seed?;
    let options = opened.job.as_ref()?;
    let invariant = file.header.invariant.as_deref()?;
    let jobs = kinds.open(&options.job_name(), options);
    let runs = jobs.and_then(|jobs| jobs.iter().map(|job| job.rerun(seed)).collect());
    let runs: Vec<Box<dyn Run>> = match runs {
        Ok(runs) => runs,
        Err(error) => {
            let cause = error.cause.to_string();
            let cause = cause.lines().next().unwrap_or_default();
            // A project need not commit its samples, because the case has a copy.
            if opened.case.lacks_input_of(options) {
                let untested = Some(format!("only the case has run, not the whole job: {cause}"));
                return Some(PinnedResult {
                    verdict: Verdict::Passed,
                    untested,
                    ..Default::default()
                });
            }
            let reason = format!("the case passes, but the whole job cannot run: {cause}");
            return Some(inconclusive(reason));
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
    let is_exercised = |name| obligations.is_exercised(name);
    let is_accepted = Policy::of(options).allow_untested.iter().any(|name| name == "rows");
    let problem = match invariant {
        "expected-rows" if !is_exercised("expect") => "compares no expected rows",
        "always" if !is_exercised("always") => "checks no rule",
        "threshold" if !is_exercised("threshold") => "checks no threshold",
        _ if obligations.has("rows") && !is_exercised("rows") && !is_accepted => "writes no row",
        _ => return None,
    };
    Some(inconclusive(format!("{whole} {problem}")))
}
