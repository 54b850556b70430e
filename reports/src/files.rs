//! Scenarios, plans and cases on the file system.

use std::borrow::Cow;
use std::io::ErrorKind;
use std::path::{Component, Path, PathBuf};

use stormglass_format::catalog;
use stormglass_format::problem::Problem;
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::failure::case::Case;
use stormglass_scenarios::outcome::RunOutcome;

use crate::version;

mod output;

pub(crate) use output::{Output, STDOUT, write};

/// Default folder of case files.
pub const RUNS: &str = "stormglass-runs";

/// Where the input files of a scenario are looked up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Files {
    /// In the catalog, which is compiled in.
    Shipped,
    /// In a folder, then in the catalog.
    Beside(PathBuf),
    /// Below a folder, and nowhere else: what a case reads, which somebody may have sent.
    Below(PathBuf),
}

impl Files {
    /// The files of a case: those below the folder of its scenario.
    pub fn of_case(case: &Case) -> Files {
        match Files::of(&case.source, &case.scenario) {
            Files::Beside(folder) => Files::Below(folder),
            files => files,
        }
    }

    /// The files of a scenario, by what it was read from and its text.
    pub fn of(source: &str, text: &str) -> Files {
        let shipped = source.strip_suffix(".toml").and_then(catalog::find);
        match shipped == Some(text) {
            true => Files::Shipped,
            false => Files::beside(source),
        }
    }

    fn beside(scenario: &str) -> Files {
        Files::Beside(Path::new(scenario).parent().unwrap_or(Path::new("")).to_path_buf())
    }

    /// The text of a file.
    ///
    /// # Errors
    /// Why it cannot be read.
    pub fn load(&self, name: &str) -> Result<Cow<'static, str>, String> {
        let path = match self {
            Files::Shipped => return catalog::file(name),
            Files::Beside(folder) => folder.join(name),
            Files::Below(folder) => below(folder, name)?,
        };
        match std::fs::read_to_string(&path) {
            Ok(text) => Ok(Cow::Owned(text)),
            Err(error) => match (error.kind(), catalog::file(name)) {
                (ErrorKind::NotFound, Ok(text)) => Ok(text),
                _ => Err(format!("cannot read `{}`: {}", path.display(), reason(&error))),
            },
        }
    }
}

/// The path of an ordinary file below a folder. What a case names may be anything: a pipe that
/// never ends, or a link to what is nobody's business.
fn below(folder: &Path, name: &str) -> Result<PathBuf, String> {
    let path = folder.join(name);
    let here = if folder.as_os_str().is_empty() { Path::new(".") } else { folder };
    let (Ok(root), Ok(real)) = (here.canonicalize(), path.canonicalize()) else { return Ok(path) };
    let outside = Path::new(name).is_absolute() || !real.starts_with(&root);
    // A folder elsewhere counts if there is a scenario in it.
    let elsewhere = folder.is_absolute() || folder.components().any(|c| c == Component::ParentDir);
    let scenario = |entry: std::fs::DirEntry| entry.path().extension().is_some_and(|e| e == "toml");
    let stranger =
        elsewhere && !root.read_dir().is_ok_and(|mut all| all.any(|e| e.is_ok_and(scenario)));
    if outside || stranger {
        let path = path.display();
        return Err(format!(
            "`{path}` is not below the folder of the case's scenario: a case reads nothing else; \
             copy the file there if you trust it"
        ));
    }
    match real.is_file() {
        true => Ok(path),
        false => Err(format!("`{}` is not an ordinary file", path.display())),
    }
}

/// Loads a shipped scenario by name, or a `.toml` file by path, and applies settings. One that is
/// the path of a `.toml` file stands for the lines of that file.
///
/// # Errors
/// If it does not exist, or the scenario or a setting is wrong.
pub fn scenario(name: &str, settings: &[String]) -> Result<(Scenario, Files), Problem> {
    let settings = settings.iter().map(|setting| match setting.ends_with(".toml") {
        true if !setting.contains('=') => lines(Path::new(setting)),
        _ => Ok(vec![setting.clone()]),
    });
    let settings = settings.collect::<Result<Vec<_>, _>>()?.concat();
    if !name.contains('/') && !name.ends_with(".toml") {
        return Ok((catalog::load(name, &settings)?, Files::Shipped));
    }
    let scenario = Scenario::parse_with(&read(Path::new(name))?, name, &settings)?;
    Ok((scenario, Files::beside(name)))
}

/// The settings of a file, one a line.
fn lines(path: &Path) -> Result<Vec<String>, Problem> {
    let text = read(path)?;
    let lines = text.lines().map(str::trim);
    let settings: Vec<&str> = lines.filter(|l| !l.is_empty() && !l.starts_with('#')).collect();
    match settings.iter().find(|line| line.starts_with('[') || !line.contains('=')) {
        Some(line) => {
            let message = format!("`{line}` is no setting");
            let help = "write a setting per line: cluster.deploy-time = \"1s\"";
            Err(Problem::new(&path.display().to_string(), message).help(help))
        }
        None => Ok(settings.into_iter().map(String::from).collect()),
    }
}

/// Reads a text file that an argument names.
///
/// # Errors
/// If it cannot be read.
pub fn read(path: &Path) -> Result<String, Problem> {
    std::fs::read_to_string(path).map_err(|error| {
        Problem::new(&path.display().to_string(), format!("cannot be read: {}", reason(&error)))
    })
}

/// Reads a case file.
///
/// # Errors
/// If it cannot be read, is something else, or is of a version that this program does not read.
pub(crate) fn case(path: &Path) -> Result<Case, Problem> {
    let (text, source) = (read(path)?, path.display().to_string());
    if text.trim_start().starts_with('{') {
        return Case::from_json(&text, &source);
    }
    Err(match path.extension().is_some_and(|ending| ending == "toml") {
        true => Problem::new(&source, "this is a scenario, not a case")
            .help(format!("use `run {source}`")),
        false => Problem::new(&source, "this is not a case file")
            .help("a failing run writes its case to stormglass-runs/*.case.json"),
    })
}

/// Writes the case of a run of this program.
///
/// # Errors
/// If it cannot be written.
pub fn write_case(case: &Case, path: &Path) -> Result<(), Problem> {
    write_as_is(&Case { program: version::program(), ..case.clone() }, path)
}

/// Writes a case without changing it, and creates its folder.
///
/// # Errors
/// If it cannot be written.
pub(crate) fn write_as_is(case: &Case, path: &Path) -> Result<(), Problem> {
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    folder
        .map_or(Ok(()), std::fs::create_dir_all)
        .map_err(|error| unwritable(path, &error))
        .and_then(|()| write(path, case.to_json().as_bytes()))
}

/// Default path of a run's case: `stormglass-runs/SCENARIO-SEED.case.json`, with the names of
/// planted bugs after the seed.
pub fn case_path(outcome: &RunOutcome) -> PathBuf {
    let safe = |c: char| if c.is_ascii_alphanumeric() || "-_.".contains(c) { c } else { '-' };
    let name: String = outcome.scenario.chars().map(safe).collect();
    let bugs: String = outcome.bugs.iter().map(|bug| format!("-{bug}")).collect();
    Path::new(RUNS).join(format!("{name}-{}{bugs}.case.json", outcome.seed))
}

/// Default path of a shrunk case: beside the original.
pub fn small(case: &Path) -> PathBuf {
    let name = case.file_name().map(|name| name.to_string_lossy().into_owned());
    let name = name.unwrap_or_default();
    let stem = name.strip_suffix(".case.json").or(name.strip_suffix(".json")).unwrap_or(&name);
    case.with_file_name(format!("{stem}.min.case.json"))
}

/// Adds the file to a problem that names none.
pub(crate) fn of(problem: Problem, source: &str) -> Problem {
    match problem.source.is_empty() {
        true => Problem { source: source.to_string(), ..problem },
        false => problem,
    }
}

/// Why a file cannot be written.
pub(crate) fn unwritable(path: &Path, error: &std::io::Error) -> Problem {
    let reason = match error.kind() {
        ErrorKind::NotFound => "its folder does not exist".to_string(),
        _ => reason(error),
    };
    Problem::new(&path.display().to_string(), format!("cannot be written: {reason}"))
}

/// An error of the operating system in words, without its number.
pub(crate) fn reason(error: &std::io::Error) -> String {
    let reason = match error.kind() {
        ErrorKind::NotFound => "there is no such file",
        ErrorKind::IsADirectory => "it is a folder",
        ErrorKind::NotADirectory => "a part of its path is a file, not a folder",
        ErrorKind::PermissionDenied => "permission denied",
        ErrorKind::InvalidData => "it is not UTF-8 text",
        ErrorKind::StorageFull => "no space left on the disk",
        _ => {
            let text = error.to_string();
            return text.split(" (os error").next().unwrap_or_default().to_lowercase();
        }
    };
    reason.to_string()
}
