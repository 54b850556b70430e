//! `pin`: saves a failure as a regression test.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::SourceText;
use stormglass_harness::case_file;
use stormglass_harness::help::heading;
use stormglass_studies::failure::case::Case;
use stormglass_studies::failure::regression::{self, RegressionResult};
use stormglass_topologies::Registry;

use crate::command::panics;
use crate::command::result::{CommandResult, Error, ExitStatus};
use crate::page::{Terminal, labelled, printable};
use crate::{files, pinned};

/// Default folders for pinned cases. The first that exists is used, otherwise the last.
const DEFAULT_FOLDERS: [&str; 2] = ["tests/regressions", "regressions"];

#[derive(Clone, Debug, clap::Args)]
pub struct PinArgs {
    /// The case file of a failure, preferably shrunk
    pub case: PathBuf,
    /// The folder of pinned cases [default: tests/regressions if it exists, else regressions]
    #[arg(long, value_name = "DIR", help_heading = heading::OUTPUT)]
    pub into: Option<PathBuf>,
    /// Name of the pinned case [default: the name of the case file]
    #[arg(long, value_name = "NAME", help_heading = heading::OUTPUT)]
    pub name: Option<String>,
    /// Description of the bug and its fix, shown when the test fails
    #[arg(long, value_name = "TEXT", help_heading = heading::OUTPUT)]
    pub story: Option<String>,
}

/// Runs a case as the regression test will, and writes it to the folder of pinned cases.
///
/// # Errors
/// If the case is not a failure, would not work as a test, or cannot be written.
pub fn pin(args: &PinArgs, registry: &Registry) -> Result<CommandResult, Error> {
    let source = args.case.display().to_string();
    let mut case = files::read_case(&args.case)?;
    let Some(invariant) = case.header.invariant.clone() else {
        let message =
            format!("there is nothing to pin: it was recorded as `{}`", case.header.verdict);
        return Err(Diagnostic::new(&source, message).help("pin the case of a broken run").into());
    };
    let path = pinned_path(args)?;
    if path.exists() {
        let problem = Diagnostic::new(&path.display().to_string(), "this case exists already");
        return Err(problem.help("choose another --name").into());
    }
    let (inputs, needed) = (files::Files::of_case(&case), RefCell::new(BTreeSet::new()));
    let load = |name: &str| {
        let path = files::folder_of(&case.source).join(name);
        needed.borrow_mut().extend(path.exists().then(|| printable(&path.to_string_lossy())));
        inputs.load(name)
    };
    let result = regression::check(&case, registry, &load)
        .map_err(|problem| files::with_source(problem, &source))?;
    let _ = panics::take_last();
    if !matches!(result, RegressionResult::Passed | RegressionResult::Regressed { .. }) {
        let reason = pinned::describe_result(&case, &result, registry);
        let message = format!("it would not work as a regression test: {reason}");
        let problem = Diagnostic::new(&source, message);
        let help = "pinned cases run by triggers instead of fixed times; `replay` runs this one as \
                    it was recorded";
        return Err(problem.help(help).into());
    }
    case.story =
        args.story.clone().or(case.story.clone()).or_else(|| regression::describe_bugs(&case));
    case_file::write(&path, &case.to_json())?;
    let mut text = page(&case, &invariant, &result, &path, registry);
    let needed = Vec::from_iter(needed.into_inner()).join(", ");
    if !needed.is_empty() {
        let advice = format!("{needed}, relative to the working directory of the test");
        text += &labelled("needs", &advice, 2, 8, Terminal::of_stdout());
    }
    Ok(CommandResult::new(text, ExitStatus::Holds))
}

fn pinned_path(args: &PinArgs) -> Result<PathBuf, Diagnostic> {
    let existing = DEFAULT_FOLDERS.iter().find(|folder| Path::new(folder).is_dir());
    let folder = existing.or(DEFAULT_FOLDERS.last()).map(PathBuf::from).unwrap_or_default();
    let folder = args.into.clone().unwrap_or(folder);
    let file = args.case.file_name().unwrap_or_default().to_string_lossy();
    let stem = file.split('.').next().unwrap_or_default().to_string();
    let name = args.name.clone().unwrap_or(stem);
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
    if name.is_empty() || !name.chars().all(is_allowed) {
        let problem = Diagnostic::new("--name", format!("`{name}` is not a valid name"));
        return Err(problem.help("use letters, digits and dashes"));
    }
    Ok(folder.join(format!("{name}.case.json")))
}

fn page(
    case: &Case,
    invariant: &str,
    result: &RegressionResult,
    path: &Path,
    registry: &Registry,
) -> String {
    let folder = path.parent().unwrap_or(Path::new(""));
    let line = |label: &str, text: &str| labelled(label, text, 2, 8, Terminal::of_stdout());
    let proved = match (result, case.bugs.is_empty()) {
        (RegressionResult::Regressed { .. }, true) => {
            format!("breaks {invariant}: the test fails until the bug is fixed")
        }
        (RegressionResult::Regressed { .. }, false) => {
            pinned::describe_result(case, result, registry)
        }
        (_, true) => "passes: the bug it reproduced is fixed".to_string(),
        (_, false) => {
            format!("breaks {invariant} with {} planted, holds without", case.bugs.join(", "))
        }
    };
    let call = format!(
        "call stormglass::pinned::assert_kept({:?}, &Registry::default()) in a #[test], with your \
         own topologies in the registry",
        folder.display().to_string()
    );
    let call = match case.answers {
        Some(_) => {
            "run its seed in a test of your own, as `new --python` shows; in Rust, ".to_string()
                + &call
                + ", and programs allowed"
        }
        None if SourceText::names_jar(&case.scenario) => {
            format!("in CI, run `stormglass replay {} --allow-programs`", folder.display())
        }
        None => call,
    };
    let description = case.story.as_deref().map_or(String::new(), |story| line("story", story));
    format!(
        "pinned: {}\n{}{description}{}",
        path.display(),
        line("proved", &proved),
        line("test", &call)
    )
}
