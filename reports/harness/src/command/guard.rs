//! The guard of outputs, which every command passes before its first run.
//!
//! - An output is no input of the command, and no other output.
//! - An existing file is replaced only if it is empty, or of the kind that the option writes. This
//!   protects scripts, scenarios and all other files without a list of them.
//! - An output folder is empty, or one of those that the option continues.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::options::Options;
use crate::campaign::baseline::text::is_baseline;
use crate::case_file::CaseFile;
use crate::export::{Export, Format, perfetto};
use crate::output::{self, STDOUT, is_same_file};

/// Number of leading bytes by which the kind of a file is recognised.
const HEAD_BYTES: u64 = 16 * 1024;
/// The files in the output folders of those commands that also have output files.
const FOLDER_FILES: [&str; 7] = [
    "campaign.json",
    "totals.json",
    "rows.jsonl",
    "end.json",
    "report.txt",
    "index.html",
    "check.json",
];

/// The output files of the commands that are running. The files that a job reads are known only
/// when it opens them, far from its command line.
static RUNNING: Mutex<Vec<OutputPath>> = Mutex::new(Vec::new());

fn running() -> MutexGuard<'static, Vec<OutputPath>> {
    RUNNING.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The kind of output that an option writes.
#[derive(Clone, Copy)]
enum OutputKind {
    File(FileKind),
    /// A folder that must be empty.
    NewFolder,
    /// A folder that is empty, or has a file whose name has one of these ends.
    FolderWith(&'static [&'static str]),
    Snapshots,
}

/// The kinds of file that options write.
#[derive(Clone, Copy)]
pub(crate) enum FileKind {
    Html,
    Junit,
    Case,
    Rows,
    Export(Format),
    Markdown,
    Sarif,
    Costs,
    Baseline,
}

/// Returns the paths that the argument `id` writes. It has none if it is an input.
fn outputs_of(id: &str, options: &Options) -> Vec<(PathBuf, OutputKind)> {
    use OutputKind::{File, FolderWith, NewFolder, Snapshots};
    let kind = match (options.command.as_str(), id) {
        (_, "exports") => {
            let output = |Export { format, path }| (path, File(FileKind::Export(format)));
            return options.values(id).into_iter().map(output).collect();
        }
        (_, "html") => File(FileKind::Html),
        (_, "junit") => File(FileKind::Junit),
        (_, "rows") => File(FileKind::Rows),
        (_, "markdown") => File(FileKind::Markdown),
        (_, "sarif") => File(FileKind::Sarif),
        ("run" | "review", "case") | ("shrink", "small") => File(FileKind::Case),
        (_, "baseline") if options.is_given("update_baseline") => File(FileKind::Baseline),
        ("import failures", "out") => File(FileKind::Costs),
        ("generate", "out") => FolderWith(&[".1"]),
        (_, "out") | ("new", "name") => NewFolder,
        ("campaign", "resume") => FolderWith(&["campaign.json"]),
        ("sweep", "resume") => FolderWith(&["sweep.json"]),
        ("pin", "into") => FolderWith(&[".case.json", "check.json"]),
        (_, "snapshot") if options.is_given("accept") => Snapshots,
        _ => return Vec::new(),
    };
    options.matches().get_raw(id).into_iter().flatten().map(|path| (path.into(), kind)).collect()
}

impl FileKind {
    fn noun(self) -> &'static str {
        match self {
            FileKind::Html => "an HTML report",
            FileKind::Junit => "a JUnit report",
            FileKind::Case => "an unpinned case",
            FileKind::Rows => "the rows of a run",
            FileKind::Export(_) => "an export in that format",
            FileKind::Markdown => "a review",
            FileKind::Sarif => "a SARIF report",
            FileKind::Costs => "fitted costs",
            FileKind::Baseline => "a baseline",
        }
    }

    /// Whether the file at `path`, which begins with `head`, is of this kind.
    fn matches(self, path: &Path, head: &[u8]) -> bool {
        let text = String::from_utf8_lossy(head);
        let has_key = |key: &str| text.starts_with('{') && text.contains(&format!("\"{key}\":"));
        match self {
            FileKind::Html => text.contains(" - Stormglass</title>"),
            FileKind::Junit => text.starts_with("<?xml") && text.contains("<testsuites"),
            FileKind::Case => CaseFile::read(path).is_ok_and(|case| !case.is_pinned),
            FileKind::Rows => text.starts_with("{\"sink\":\""),
            FileKind::Export(Format::Jsonl) => {
                has_key("event") && (has_key("node_incarnation") || has_key("at_ns"))
            }
            FileKind::Export(Format::Perfetto) => perfetto::is_trace(head),
            FileKind::Markdown => text.starts_with("**Stormglass: "),
            FileKind::Sarif => has_key("$schema") && text.contains("/sarif-"),
            FileKind::Costs => text.starts_with("# Costs of workers"),
            FileKind::Baseline => output::read(path).is_ok_and(|text| is_baseline(path, &text)),
        }
    }
}

/// A path that a command writes.
#[derive(Clone, PartialEq)]
struct OutputPath {
    /// The option as it is written, such as `--html`.
    option: String,
    path: PathBuf,
}

impl OutputPath {
    fn refusal(&self, problem: &str, help: &str) -> String {
        format!("{}: {problem}\nhelp: {help}", self.path.display())
    }

    /// Fails if the command reads this output as `input`.
    fn check_input(&self, input: &Path) -> Result<(), String> {
        if !self.path.is_file() || !is_same_file(&self.path, input) {
            return Ok(());
        }
        let problem = format!("{} would replace an input of this command", self.option);
        Err(self.refusal(&problem, "name another file for the output"))
    }

    fn check(&self, kind: OutputKind) -> Result<(), String> {
        let is_own = match kind {
            OutputKind::File(kind) => return check_file(&self.option, &self.path, kind),
            OutputKind::NewFolder => false,
            OutputKind::FolderWith(ends) => {
                entries(&self.path).any(|name| ends.iter().any(|end| name.ends_with(end)))
            }
            OutputKind::Snapshots => has_snapshots(&self.path),
        };
        // A command that was killed leaves a part of a file.
        let is_empty =
            entries(&self.path).all(|name| name == ".gitkeep" || name.ends_with(".part"));
        if self.path.is_file() {
            let problem = format!("this is a file, and {} writes a folder", self.option);
            return Err(self.refusal(&problem, "name a new folder"));
        } else if is_own || is_empty {
            return Ok(());
        }
        let mut commands = ["campaign", "sweep"].into_iter();
        Err(match commands.find(|name| self.path.join(format!("{name}.json")).exists()) {
            Some(command) => self.refusal(
                &format!("this folder already has a {command}"),
                &format!("name a new folder; `{command} --resume` continues this one"),
            ),
            None => self.refusal(
                "this folder is not empty",
                &format!("name a new or an empty folder for {}", self.option),
            ),
        })
    }
}

fn entries(folder: &Path) -> impl Iterator<Item = String> {
    let entries = folder.read_dir().into_iter().flatten().flatten();
    entries.map(|entry| entry.file_name().to_string_lossy().into())
}

fn head(path: &Path) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(HEAD_BYTES).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Whether a folder has snapshots. A row is the name of a sink, and then JSON or `NAME=VALUE`. One
/// is enough, because the others can be in conflict after a merge.
fn has_snapshots(folder: &Path) -> bool {
    let Ok(rows) = output::read(&folder.join("rows.txt")) else { return false };
    let is_row = |(sink, row): (&str, &str)| {
        !sink.starts_with('{') && (row.contains(['{', '[', '=']) || row.ends_with("has no rows"))
    };
    let is_empty = rows.lines().all(|line| line.starts_with('#'));
    let has_row = rows.lines().filter_map(|line| line.split_once(' ')).any(is_row);
    folder.join("history.txt").is_file() && (is_empty || has_row)
}

/// Fails if the `writer`, such as `--html`, would replace a file of another kind.
pub(crate) fn check_file(writer: &str, path: &Path, kind: FileKind) -> Result<(), String> {
    if !path.is_file() || head(path).is_ok_and(|head| head.is_empty() || kind.matches(path, &head))
    {
        return Ok(());
    }
    Err(format!(
        "{}: {writer} replaces only {}, and this file is something else\n\
         help: name another file for the output, or delete this one first",
        path.display(),
        kind.noun()
    ))
}

/// Checks a file that a job is about to read.
///
/// # Errors
/// If it is an output of the command.
pub fn check_input(path: &Path) -> Result<(), String> {
    running().iter().try_for_each(|output| output.check_input(path))
}

/// Returns what can be a path in the value of an argument: all of it, the value of a pair, or a
/// word of a command or of a list.
fn possible_paths(value: &str) -> impl Iterator<Item = &str> {
    let words = value.split([' ', '"', '\'', ',', '<']).filter_map(|word| word.rsplit('=').next());
    words.chain([value]).chain(value.split_once('=').map(|(_, rest)| rest))
}

/// The checked outputs of a command. Until it is dropped, [`check_input`] refuses them.
pub struct OutputGuard(Vec<OutputPath>);

impl OutputGuard {
    /// Checks the outputs of a command line, which includes the keys of its project file.
    ///
    /// # Errors
    /// If an output breaks a rule of this module.
    pub fn new(options: &Options) -> Result<OutputGuard, String> {
        let mut outputs = Vec::new();
        let mut inputs = Vec::new();
        for given in &options.given {
            let paths = outputs_of(given.id(), options);
            if paths.is_empty() {
                inputs.extend(given.values.iter().flat_map(|value| possible_paths(value)));
            }
            let long = given.definition.get_long();
            let option = long.map_or(format!("`{}`", options.command), |long| format!("--{long}"));
            for (path, kind) in paths {
                let is_device = path.exists() && !path.is_file() && !path.is_dir();
                if !matches!(kind, OutputKind::File(_)) || path != *STDOUT && !is_device {
                    outputs.push((OutputPath { option: option.clone(), path }, kind));
                }
            }
        }
        let mut written: Vec<OutputPath> = Vec::new();
        for (output, kind) in &outputs {
            let names: &[&str] = match kind {
                OutputKind::File(_) => &[],
                OutputKind::Snapshots => &["rows.txt", "history.txt"],
                OutputKind::NewFolder | OutputKind::FolderWith(_) => &FOLDER_FILES,
            };
            let inside = names.iter().map(|name| output.path.join(name));
            for path in [output.path.clone()].into_iter().chain(inside) {
                let next = OutputPath { option: output.option.clone(), path };
                inputs.iter().try_for_each(|input| next.check_input(input.as_ref()))?;
                if let Some(first) =
                    written.iter().find(|other| is_same_file(&other.path, &next.path))
                {
                    let problem = format!("both {} and {} write this", first.option, next.option);
                    return Err(next.refusal(&problem, "give each output a path of its own"));
                }
                written.push(next);
            }
            output.check(*kind)?;
        }
        running().extend(written.iter().cloned());
        Ok(OutputGuard(written))
    }
}

impl Drop for OutputGuard {
    fn drop(&mut self) {
        running().retain(|output| !self.0.contains(output));
    }
}
