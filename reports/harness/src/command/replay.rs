//! The `replay` command: runs a case again and compares the result with the recorded one, or runs a
//! folder of pinned cases as regression tests.
//!
//! A *case* is a file that saves one run. A *pinned* case is one that is kept as a regression test.

use std::path::{Path, PathBuf};

use stormglass_runner::verdict::Verdict;

use super::kinds::{Kinds, OpenedCase};
use super::options::{Options, OutputOptions, RecordedOption};
use super::output::RunReport;
use crate::campaign::summary::pinned_part;
use crate::case_file::{self, CaseFile, Reproduction};
use crate::exit::CommandResult;
use crate::help::heading;
use crate::job::{PinnedResult, Replay, Result, Run};
use crate::progress::StatusLine;
use crate::report::Page;
use crate::report::json::ResultJson;
use crate::report::obligation::{Obligations, Policy};
use crate::shell;
use crate::stderr::note;
use crate::text::page::Terminal;
use crate::text::words::plural;

/// Arguments of the `replay` command.
#[derive(Clone, Debug, clap::Args)]
pub struct ReplayArgs {
    /// A case file, or a folder of pinned cases to run as regression tests
    case: PathBuf,
    #[command(flatten)]
    recorded: RecordedOption,
    #[command(flatten)]
    outputs: OutputOptions,
}

pub(super) fn replay(args: &ReplayArgs, kinds: &Kinds, options: &Options) -> Result<CommandResult> {
    if args.case.is_dir() {
        return replay_folder(args, kinds, options);
    }
    let file = CaseFile::read(&args.case)?;
    let OpenedCase { case, tests_job, job, .. } = kinds.read_case(&file, options)?;
    let Replay { run, header, remark } = case.replay(&file.header)?;
    let mut reproduction = Reproduction::new(&file.header, header);
    reproduction.still_fails = file.header.invariant.iter().any(|name| run.violates(name));
    (reproduction.remark, reproduction.tests_job) = (remark, tests_job);
    if run.header().invariant.is_none() {
        let whole = check_whole_job(&file, run.seed(), job, kinds);
        reproduction.not_fixed = whole.map(|result| (result.verdict, result.reason));
    }
    let recorded = if options.is_given("recorded") { " --recorded" } else { "" };
    let command = shell::replay(&args.case) + recorded;
    RunReport { name: &file.source, run, command, reproduction: Some(reproduction) }
        .finish(&args.outputs)
}

fn replay_folder(args: &ReplayArgs, kinds: &Kinds, options: &Options) -> Result<CommandResult> {
    let folder = args.case.display().to_string();
    let outputs = options.given.iter().filter(|given| {
        given.definition.get_help_heading() == Some(heading::OUTPUT)
            && !["json", "junit"].contains(&given.id())
    });
    if let Some(word) = outputs.flat_map(|given| given.words()).next() {
        let help = "name one file of the folder";
        return Err(format!("{folder}: `{word}` needs a single case\nhelp: {help}").into());
    }
    let progress = StatusLine::start();
    let page = check_pinned(&args.case, kinds, options, &|name| progress.show(name))?;
    let text = match args.outputs.json {
        true => ResultJson::new(&page, None).document(&()),
        false => page.text(Terminal::of_stdout()),
    };
    let mut result = CommandResult::new(text, page.verdict);
    if let Some(path) = &args.outputs.junit {
        result.write_file(path, &page.junit(&folder, "pinned cases"));
    }
    Ok(result)
}

/// Runs each case of a folder as a regression test, which passes once its bug is fixed.
///
/// # Errors
/// If the folder cannot be read, or has no case.
pub fn check_pinned(
    folder: &Path,
    kinds: &Kinds,
    options: &Options,
    on_case: &dyn Fn(&str),
) -> Result<Page> {
    let paths = case_file::paths_in(folder)?;
    let (mut verdicts, mut parts) = (Vec::new(), Vec::new());
    for path in &paths {
        let name = path.display().to_string();
        on_case(&name);
        let PinnedResult { verdict, reason, .. } = run_pinned(CaseFile::read(path), kinds, options);
        verdicts.push(verdict);
        if verdict != Verdict::Passed {
            parts.push(pinned_part(&name, verdict, &reason));
        }
    }
    let (passed, total) = (paths.len() - parts.len(), plural(paths.len() as u64, "pinned case"));
    let verdict = Verdict::of(verdicts);
    let text = if parts.is_empty() { total } else { format!("{passed} of {total} passed") };
    let mut page = Page::new(verdict, verdict.name(), text);
    page.extend(parts);
    Ok(page)
}

/// Runs a case as a regression test. An error makes it inconclusive.
pub(crate) fn run_pinned(
    file: std::result::Result<CaseFile, String>,
    kinds: &Kinds,
    options: &Options,
) -> PinnedResult {
    let check = || -> Result<PinnedResult> {
        let file = CaseFile { is_pinned: true, ..file? };
        let OpenedCase { case, job, .. } = kinds.read_case(&file, options)?;
        let result = case.check_pinned(&file.header)?;
        let seed = result.seed.filter(|_| result.verdict == Verdict::Passed);
        Ok(check_whole_job(&file, seed, job, kinds).unwrap_or(result))
    };
    check().unwrap_or_else(|error| inconclusive(format!("error: {}", error.cause)))
}

fn inconclusive(reason: String) -> PinnedResult {
    PinnedResult { verdict: Verdict::Inconclusive, reason, ..PinnedResult::default() }
}

/// Returns the reason, if any, why the pass of a failure's case does not show that it is fixed.
///
/// An edit can leave a bug in place and move it out of the reach of a small case: to another
/// worker, another row or another job. So the seed runs again on the whole of today's `job`.
fn check_whole_job(
    file: &CaseFile,
    seed: Option<u64>,
    job: Option<Options>,
    kinds: &Kinds,
) -> Option<PinnedResult> {
    let (seed, options, invariant) = (seed?, job?, file.header.invariant.as_deref()?);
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
