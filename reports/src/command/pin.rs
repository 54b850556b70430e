//! `pin`: keeps a failure as a regression test.

use std::path::{Path, PathBuf};

use stormglass_format::problem::Problem;
use stormglass_scenarios::failure::case::Case;
use stormglass_scenarios::failure::regression;
use stormglass_scenarios::failure::regression::Kept;
use stormglass_topologies::Registry;

use crate::cli::{self, CommandResult, Error, ExitStatus};
use crate::page::{Terminal, labelled};
use crate::{files, pinned};

/// Default folders: the first one that exists, otherwise the last one.
const FOLDERS: [&str; 2] = ["tests/regressions", "regressions"];

/// Arguments of `pin`.
#[derive(Clone, Debug, clap::Args)]
pub struct PinArgs {
    /// The case file of a failure, preferably shrunk
    pub case: PathBuf,
    /// The folder of pinned cases [default: tests/regressions if it exists, else regressions]
    #[arg(long, value_name = "DIR")]
    pub into: Option<PathBuf>,
    /// The name of the pinned case [default: that of the case file]
    #[arg(long, value_name = "NAME")]
    pub name: Option<String>,
    /// What went wrong and how it was fixed, shown when the test fails
    #[arg(long, value_name = "TEXT")]
    pub story: Option<String>,
}

/// Runs a case as a test will, and writes it into the folder of pinned cases.
///
/// # Errors
/// If it is not the case of a failure, would not work as a test, or cannot be written.
pub fn pin(args: &PinArgs, registry: &Registry) -> Result<CommandResult, Error> {
    let source = args.case.display().to_string();
    let mut case = files::case(&args.case)?;
    let Some(law) = case.law.clone() else {
        let message = format!("there is nothing to pin: it was recorded as `{}`", case.verdict);
        return Err(Problem::new(&source, message).help("pin the case of a broken run").into());
    };
    let path = place(args)?;
    if path.exists() {
        let problem = Problem::new(&path.display().to_string(), "this case exists already");
        return Err(problem.help("choose another --name").into());
    }
    let kept = pinned::one(&case, registry).map_err(|problem| files::of(problem, &source))?;
    let _ = cli::last_panic();
    if !matches!(kept, Kept::Well | Kept::Back { .. }) {
        let said = pinned::said(&case, &kept, registry);
        let message = format!("it would not work as a regression test: {said}");
        let problem = Problem::new(&source, message);
        let help = "pinned cases run by triggers instead of fixed times; `replay` runs this one as \
                    it was recorded";
        return Err(problem.help(help).into());
    }
    case.story = args.story.clone().or(case.story.clone()).or_else(|| regression::story(&case));
    files::write_as_is(&case, &path).map_err(Error::unwritable)?;
    Ok(CommandResult::new(page(&case, &law, &kept, &path, registry), ExitStatus::Holds))
}

/// The path of the pinned case.
fn place(args: &PinArgs) -> Result<PathBuf, Problem> {
    let there = FOLDERS.iter().find(|folder| Path::new(folder).is_dir());
    let folder = there.or(FOLDERS.last()).map(PathBuf::from).unwrap_or_default();
    let folder = args.into.clone().unwrap_or(folder);
    let file = args.case.file_name().map(|name| name.to_string_lossy().into_owned());
    let file = file.unwrap_or_default();
    let stem = file.split('.').next().unwrap_or_default().to_string();
    let name = args.name.clone().unwrap_or(stem);
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
    if name.is_empty() || !name.chars().all(plain) {
        let problem = Problem::new("--name", format!("`{name}` is not a valid name"));
        return Err(problem.help("use letters, digits and dashes"));
    }
    Ok(folder.join(format!("{name}.case.json")))
}

fn page(case: &Case, law: &str, kept: &Kept, path: &Path, registry: &Registry) -> String {
    let folder = path.parent().unwrap_or(Path::new(""));
    let line = |label: &str, text: &str| labelled(label, text, 2, 8, Terminal::of_stdout());
    let proved = match (kept, case.bugs.is_empty()) {
        (Kept::Back { .. }, true) => {
            format!("breaks {law}: the test fails until the bug is fixed")
        }
        (Kept::Back { .. }, false) => pinned::said(case, kept, registry),
        (_, true) => "passes: the bug it reproduced is fixed".to_string(),
        (_, false) => {
            format!("breaks {law} with {} planted, holds without", case.bugs.join(", "))
        }
    };
    let call = format!(
        "call crate::pinned::assert_kept({:?}, &Registry::default()) in a #[test], with your \
         own topologies in the registry",
        folder.display().to_string()
    );
    let story = case.story.as_deref().map_or(String::new(), |story| line("story", story));
    format!("pinned: {}\n{}{story}{}", path.display(), line("proved", &proved), line("test", &call))
}
