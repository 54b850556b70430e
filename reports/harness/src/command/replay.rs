//! The `replay` command: runs a case again and compares the result with the recorded one, or runs a
//! folder of pinned cases as regression tests.
//!
//! A *case* is a file that saves one run. A *pinned* case is one that is kept as a regression test.

use std::path::{Path, PathBuf};

use stormglass_runner::verdict::Verdict;

use super::kinds::Kinds;
use super::options::{Options, OutputOptions, RecordedOption};
use super::output::RunReport;
use super::regression::{NEARBY_RUNS, check_whole_job, run_pinned};
use crate::campaign::summary::pinned_part;
use crate::case_file::{self, BUILD, CaseFile, Reproduction};
use crate::exit::CommandResult;
use crate::help::heading;
use crate::job::{PinnedResult, Replay, Result};
use crate::progress::StatusLine;
use crate::report::json::ResultJson;
use crate::report::{Page, Urgency};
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
    let opened = kinds.read_case(&file, options)?;
    let tests_job = opened.tests_job;
    let Replay { run, header, remark } = opened.case.replay(&file.header)?;
    let mut reproduction = Reproduction::new(&file.header, header);
    reproduction.still_fails = file.header.invariant.iter().any(|name| run.violates(name));
    (reproduction.remark, reproduction.tests_job) = (remark, tests_job);
    if run.header().invariant.is_none() {
        let may_test_nothing = file.header.program != *BUILD || opened.case.has_new_expected_rows();
        let result = if file.is_pinned && tests_job && may_test_nothing {
            Some(run_pinned(CaseFile::read(&args.case), kinds, options))
        } else {
            check_whole_job(&file, run.seed(), &opened, kinds)
        };
        if let Some(untested) = result.as_ref().and_then(|result| result.untested.as_ref()) {
            note!("note: {}: {untested}", file.source);
        }
        let result = result.filter(|result| result.verdict != Verdict::Passed);
        reproduction.not_fixed = result.map(|result| (result.verdict, result.reason));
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
    let mut searched = 0;
    let mut warnings = Vec::new();
    for path in &paths {
        let name = path.display().to_string();
        on_case(&name);
        let PinnedResult { verdict, reason, has_nearby_runs, untested, .. } =
            run_pinned(CaseFile::read(path), kinds, options);
        searched += u64::from(has_nearby_runs);
        warnings.extend(untested.map(|untested| format!("{name}: {untested}")));
        verdicts.push(verdict);
        if verdict != Verdict::Passed {
            parts.push(pinned_part(&name, verdict, &reason));
        }
    }
    let (passed, total) = (paths.len() - parts.len(), plural(paths.len() as u64, "pinned case"));
    let verdict = Verdict::of(verdicts);
    let text = if parts.is_empty() { total } else { format!("{passed} of {total} passed") };
    let mut page = Page::new(verdict, verdict.name(), text);
    if searched > 0 {
        let cases = plural(searched, "case");
        let text = format!("{cases} of another build, each in up to {NEARBY_RUNS} nearby runs");
        page.lead.line("searched", text);
    }
    page.extend(parts);
    for warning in warnings {
        page.line(Urgency::Warning, "untested", warning);
    }
    Ok(page)
}
