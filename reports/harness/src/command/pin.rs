//! The `pin` command: saves a failing case as a regression test.

use std::path::{Path, PathBuf};

use stormglass_runner::case_header::with_key;
use stormglass_runner::verdict::Verdict;

use super::kinds::{Kinds, OpenedCase};
use super::options::{GivenOption, Options};
use super::regression::check_case;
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

/// Returns the folder of pinned cases, unless an option names one.
pub(crate) fn default_folder() -> &'static Path {
    let existing = DEFAULT_FOLDERS.into_iter().find(|folder| Path::new(folder).is_dir());
    Path::new(existing.unwrap_or(DEFAULT_FOLDERS[1]))
}

/// Runs a case the way the regression test will, and writes it to the folder of pinned cases.
pub(super) fn pin(args: &PinArgs, kinds: &Kinds, options: &Options) -> Result<CommandResult> {
    let file = CaseFile { is_pinned: true, ..CaseFile::read(&args.case)? };
    let (source, header) = (&file.source, &file.header);
    if [Verdict::Passed, Verdict::Inconclusive].iter().any(|known| known.name() == header.verdict) {
        let message = format!("there is nothing to pin: it was recorded as `{}`", header.verdict);
        return Err(format!("{source}: {message}\nhelp: pin the case of a failed run").into());
    }
    let folder = args.into.as_deref().unwrap_or(default_folder());
    let file_name = args.case.file_name().unwrap_or_default().to_string_lossy();
    let stem = file_name.split('.').next().unwrap_or_default();
    let path = case_file::pinned_path(folder, args.name.as_deref().unwrap_or(stem))?;

    let opened = kinds.read_case(&file, options)?;
    let result = check_case(&file, &*opened.case)?;
    let OpenedCase { case, reference, .. } = opened;
    if result.verdict == Verdict::Inconclusive {
        let message = format!("it would not work as a regression test: {}", result.reason);
        let help = "pinned faults fire on triggers instead of at fixed times; `replay` runs the \
                    case as it was recorded";
        return Err(format!("{source}: {message}\nhelp: {help}").into());
    }
    let own_description = file.keys.get("description").and_then(|description| description.as_str());
    let description =
        args.description.as_deref().or(own_description).or(result.description.as_deref());
    let mut text = with_key(&file.text, "pinned", &true.into());
    if let Some(description) = description {
        text = with_key(&text, "description", &description.into());
    }
    reference.write_case(&path, &text)?;

    let mut page = Page::new(Verdict::Passed, "pinned", path.display().to_string());
    page.lead.line("proved", describe_proof(header.invariant.as_deref(), &result));
    page.lead.each("bug", description);
    let data = case.stored_data();
    if data.is_empty() {
        page.lead.line("data", "it contains no samples");
    } else {
        page.lead.line(
            "data",
            format!("before you commit it, note that it contains {}", data.join("; ")),
        );
    }
    // The test needs the same `--allow-programs` and `--flink` options as this command.
    let needed =
        options.given.iter().filter(|given| ["allow_programs", "flink"].contains(&given.id()));
    let mut words = vec!["replay".to_string(), folder.display().to_string()];
    words.extend(needed.flat_map(GivenOption::words));
    page.lead.line("test", format!("in CI, run `{}`", shell::command(&words)));
    let files = reference.paths().join(", ");
    page.lead.line(
        "job",
        match (reference.has_files(), case.has_copy()) {
            (true, _) => format!(
                "it tests today's {}; move the case only together with the job",
                if files.is_empty() { "command" } else { &files }
            ),
            (false, true) => "it names no files, so it tests its own copy of the scenario".into(),
            (false, false) => "it tests the code of the binary that runs it".into(),
        },
    );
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
