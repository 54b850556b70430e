//! The `replay` command: runs a case again and compares the result with the recorded one, or runs a
//! folder of pinned cases as regression tests.
//!
//! A *case* is a file that saves one run. A *pinned* case is one that is kept as a regression test.

use std::path::{Path, PathBuf};

use stormglass_runner::verdict::Verdict;

use super::kinds::Kinds;
use super::options::{Options, OutputOptions};
use super::output::RunReport;
use crate::case_file::{self, CaseFile, Reproduction};
use crate::exit::CommandResult;
use crate::help::heading;
use crate::job::{PinnedResult, Replay, Result};
use crate::progress::StatusLine;
use crate::report::json::ResultJson;
use crate::report::{CiFinding, Page, PagePart, Urgency};
use crate::shell;
use crate::text::page::Terminal;
use crate::text::words::plural;

/// Arguments of the `replay` command.
#[derive(Clone, Debug, clap::Args)]
pub struct ReplayArgs {
    /// A case file, or a folder of pinned cases to run as regression tests
    case: PathBuf,
    #[command(flatten)]
    outputs: OutputOptions,
}

pub(super) fn replay(args: &ReplayArgs, kinds: &Kinds, options: &Options) -> Result<CommandResult> {
    if args.case.is_dir() {
        return replay_folder(args, kinds, options);
    }
    let file = CaseFile::read(&args.case)?;
    let Replay { run, header, remark } = kinds.read_case(&file, options)?.replay(&file.header)?;
    let mut reproduction = Reproduction::new(&file.header, header);
    reproduction.still_fails = file.header.invariant.iter().any(|name| run.violates(name));
    reproduction.remark = remark;
    let command = shell::replay(&args.case);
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
    let check = |path: &Path| {
        let file = CaseFile::read(path)?;
        kinds.read_case(&file, options)?.check_pinned(&file.header)
    };
    let (mut verdicts, mut parts) = (Vec::new(), Vec::new());
    for path in &paths {
        let name = path.display().to_string();
        on_case(&name);
        let (verdict, reason) = match check(path) {
            Ok(PinnedResult { verdict, reason, .. }) => (verdict, reason),
            Err(error) => (Verdict::Inconclusive, error.cause.to_string()),
        };
        verdicts.push(verdict);
        if verdict != Verdict::Passed {
            let mut part = PagePart::titled(&name);
            reason.lines().for_each(|line| part.paragraph(line));
            part.urgency =
                if verdict.is_failure() { Urgency::Failure } else { Urgency::Inconclusive };
            part.finding = Some(CiFinding { name, message: reason, ..CiFinding::default() });
            parts.push(part);
        }
    }
    let (passed, total) = (paths.len() - parts.len(), plural(paths.len() as u64, "pinned case"));
    let verdict = Verdict::of(verdicts);
    let text = if parts.is_empty() { total } else { format!("{passed} of {total} passed") };
    let mut page = Page::new(verdict, verdict.name(), text);
    page.extend(parts);
    Ok(page)
}
