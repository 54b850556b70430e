//! The `pin` command: saves a failing case as a regression test.

use std::path::{Path, PathBuf};

use stormglass_runner::verdict::Verdict;

use super::kinds::Kinds;
use super::options::{GivenOption, Options};
use crate::case_file::{self, CaseFile};
use crate::exit::CommandResult;
use crate::help::heading;
use crate::job::{PinnedResult, Result};
use crate::report::Page;
use crate::shell;
use crate::text::page::Terminal;

/// Default folders for pinned cases. The first that exists is used, otherwise the last.
const DEFAULT_FOLDERS: [&str; 2] = ["tests/regressions", "regressions"];

#[derive(Clone, Debug, clap::Args)]
pub struct PinArgs {
    /// The case file of a failure, preferably shrunk
    case: PathBuf,
    /// The folder of pinned cases [default: tests/regressions if it exists, else regressions]
    #[arg(long, value_name = "DIR", help_heading = heading::OUTPUT)]
    into: Option<PathBuf>,
    /// Name of the pinned case [default: the name of the case file]
    #[arg(long, value_name = "NAME", help_heading = heading::OUTPUT)]
    name: Option<String>,
    /// Description of the bug and its fix, kept in the case
    #[arg(long, value_name = "TEXT", help_heading = heading::OUTPUT)]
    description: Option<String>,
}

/// Runs a case the way the regression test will, and writes it to the folder of pinned cases.
pub(super) fn pin(args: &PinArgs, kinds: &Kinds, options: &Options) -> Result<CommandResult> {
    let file = CaseFile::read(&args.case)?;
    let (source, header) = (&file.source, &file.header);
    if [Verdict::Passed, Verdict::Inconclusive].iter().any(|known| known.name() == header.verdict) {
        let message = format!("there is nothing to pin: it was recorded as `{}`", header.verdict);
        return Err(format!("{source}: {message}\nhelp: pin the case of a failed run").into());
    }
    let existing = DEFAULT_FOLDERS.into_iter().find(|folder| Path::new(folder).is_dir());
    let folder = args.into.clone().unwrap_or(existing.unwrap_or(DEFAULT_FOLDERS[1]).into());
    let file_name = args.case.file_name().unwrap_or_default().to_string_lossy();
    let stem = file_name.split('.').next().unwrap_or_default();
    let path = case_file::pinned_path(&folder, args.name.as_deref().unwrap_or(stem))?;

    let result = kinds.read_case(&file, options)?.check_pinned(header)?;
    if result.verdict == Verdict::Inconclusive {
        let message = format!("it would not work as a regression test: {}", result.reason);
        let help = "pinned faults fire on triggers instead of at fixed times; `replay` runs the \
                    case as it was recorded";
        return Err(format!("{source}: {message}\nhelp: {help}").into());
    }
    let own_description = file.keys.get("description").and_then(|description| description.as_str());
    let description =
        args.description.as_deref().or(own_description).or(result.description.as_deref());
    case_file::write(
        &path,
        &description.map_or(file.text.clone(), |description| file.with_description(description)),
    )?;

    let mut page = Page::new(Verdict::Passed, "pinned", path.display().to_string());
    page.lead.line("proved", describe_proof(header.invariant.as_deref(), &result));
    page.lead.each("bug", description);
    // The test needs the same `--allow-programs` and `--flink` options as this command.
    let needed =
        options.given.iter().filter(|given| ["allow_programs", "flink"].contains(&given.id()));
    let mut words = vec!["replay".to_string(), folder.display().to_string()];
    words.extend(needed.flat_map(GivenOption::words));
    page.lead.line("test", format!("in CI, run `{}`", shell::command(&words)));
    if !result.files.is_empty() {
        let files = Vec::from_iter(result.files).join(", ");
        page.lead.line("needs", files + ", relative to the working directory of the test");
    }
    Ok(CommandResult::plain(page.text(Terminal::of_stdout())))
}

/// Describes what running the case as a regression test has shown. `invariant` is the one that the
/// case violated when it was recorded.
fn describe_proof(invariant: Option<&str>, result: &PinnedResult) -> String {
    let bugs = result.bugs.join(", ");
    match (invariant, result.verdict, bugs.is_empty()) {
        (Some(name), Verdict::Failed, true) => {
            format!("violates {name}: the test fails until the bug is fixed")
        }
        (Some(name), Verdict::Passed, false) => {
            format!("the case violates {name} with the planted bug {bugs}, and passes without it")
        }
        (Some(_), Verdict::Passed, true) => "passes: the bug it reproduced is fixed".to_string(),
        _ => result.reason.clone(),
    }
}
