//! Case files, which save a run so that it can be replayed: naming, reading and writing them, and
//! comparing a replay with the recorded result.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use serde_json::{Map, Value};
use stormglass_runner::case_header::{COMMAND_KEYS, CaseHeader};
use stormglass_runner::stored::migrate_case;
use stormglass_runner::verdict::Verdict;

use crate::campaign::fingerprint;
use crate::output::{self, Unwritable};
use crate::report::Page;

/// Default folder of case files.
pub const RUNS_FOLDER: &str = "stormglass-runs";
/// File name suffix of case files.
const SUFFIX: &str = ".case.json";

/// The version of Stormglass, and the commit of its sources.
pub const VERSION_AND_COMMIT: &str =
    concat!(env!("CARGO_PKG_VERSION"), ", commit ", env!("STORMGLASS_COMMIT"));

/// The version, the commit, and a fingerprint of the running executable. Only the fingerprint
/// covers a user's own code and uncommitted changes.
pub static BUILD: LazyLock<String> = LazyLock::new(|| {
    let build = match std::env::current_exe().and_then(|path| fingerprint::of_executable(&path)) {
        Ok(fingerprint) => format!("{fingerprint:016x}"),
        Err(error) => format!("unknown ({})", output::describe_io_error(&error)),
    };
    format!("stormglass {VERSION_AND_COMMIT}, build {build}")
});

/// Returns the name of a run's case: `SCENARIO-SEED.case.json`, with planted bugs after the seed.
pub fn name<'a>(scenario: &str, seed: u64, bugs: impl IntoIterator<Item = &'a String>) -> String {
    let bugs: String = bugs.into_iter().map(|bug| format!("-{bug}")).collect();
    safe_name(&format!("{scenario}-{seed}{bugs}")) + SUFFIX
}

/// Replaces the characters that are unsafe in the name of a file.
pub fn safe_name(text: &str) -> String {
    text.replace(|c: char| !c.is_ascii_alphanumeric() && !"_.".contains(c), "-")
}

/// Returns the default path of a shrunk case, next to the original.
pub fn shrunk_path(case: &Path) -> PathBuf {
    let name = case.file_name().unwrap_or_default().to_string_lossy();
    let stem = name.strip_suffix(SUFFIX).or(name.strip_suffix(".json")).unwrap_or(&name);
    case.with_file_name(format!("{stem}.min{SUFFIX}"))
}

/// Returns the path for a new pinned case.
///
/// # Errors
/// If the name contains unsafe characters, or the file already exists.
pub fn pinned_path(folder: &Path, name: &str) -> Result<PathBuf, String> {
    if name.is_empty() || safe_name(name) != name {
        return Err(format!(
            "`{name}` is not a valid name; use only letters, digits and dashes in --name"
        ));
    }
    let path = folder.join(format!("{name}{SUFFIX}"));
    if path.exists() {
        return Err(format!("{}: this case exists already; choose another --name", path.display()));
    }
    Ok(path)
}

/// Returns the sorted paths of the case files in a folder.
///
/// # Errors
/// If the folder cannot be read, or contains no case file.
pub fn paths_in(folder: &Path) -> Result<Vec<PathBuf>, String> {
    let paths: io::Result<Vec<PathBuf>> = std::fs::read_dir(folder)
        .and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut paths = paths.map_err(|error| output::unreadable(folder, &error))?;
    paths.retain(|path| path.to_string_lossy().ends_with(SUFFIX));
    paths.sort();
    if paths.is_empty() {
        return Err(format!("{} has no case file (*{SUFFIX}); `pin` adds one", folder.display()));
    }
    Ok(paths)
}

/// Whether a path that may name either a job or a case file names a case file.
pub fn is_case(path: &Path) -> bool {
    // Only regular files are inspected, because a pipe can be read only once.
    path.to_string_lossy().ends_with(".json") || path.is_file() && CaseFile::read(path).is_ok()
}

/// A case file whose header has been read.
#[derive(Debug)]
pub struct CaseFile {
    /// The path of the file, for errors.
    pub source: String,
    /// The whole contents of the file, in today's format.
    pub text: String,
    /// The job kind and the recorded result.
    pub header: CaseHeader,
    /// The reference to the job's files, or null if the case has none.
    pub job: Value,
    /// Whether the case is kept as a regression test.
    pub is_pinned: bool,
    /// The remaining keys: the input of the run, in a format that depends on the job kind.
    pub keys: Map<String, Value>,
}

impl CaseFile {
    /// Reads a case file and parses its header.
    ///
    /// # Errors
    /// If the file cannot be read, is not a case, or has a newer version.
    pub fn read(path: &Path) -> Result<CaseFile, String> {
        let source = path.display().to_string();
        let text = migrate_case(&output::read(path)?).map_err(|why| format!("{source}: {why}"))?;
        let problem = if text.trim_start().starts_with('{') {
            match CaseHeader::from_json(&text) {
                Ok((header, mut keys)) => {
                    let [job, pinned] =
                        COMMAND_KEYS.map(|key| keys.remove(key).unwrap_or_default());
                    return Ok(CaseFile {
                        source,
                        text,
                        header,
                        job,
                        is_pinned: pinned == true,
                        keys,
                    });
                }
                // Distinguish valid JSON with a bad header from a corrupt file.
                Err(problem) => match serde_json::from_str::<Value>(&text) {
                    Ok(_) => problem,
                    Err(error) => format!("the case is corrupt: {error}"),
                },
            }
        } else if path.extension().is_some_and(|ending| ending == "toml" || ending == "sql") {
            format!("this is a scenario, not a case\nhelp: use `run {source}`")
        } else {
            format!("this is not a case file\nhelp: a failing run writes {RUNS_FOLDER}/*{SUFFIX}")
        };
        Err(format!("{source}: {problem}"))
    }
}

/// Writes a case file, creating its folder if necessary.
///
/// # Errors
/// If the folder or the file cannot be written.
pub fn write(path: &Path, json: &str) -> Result<(), Unwritable> {
    let created = path.parent().map_or(Ok(()), std::fs::create_dir_all);
    created.map_err(|error| Unwritable::new(path, &error))?;
    output::write(path, json.as_bytes())
}

/// Comparison of a replayed run with the result recorded in its case file.
#[derive(Debug)]
pub struct Reproduction<'a> {
    /// The result stored in the case file.
    pub recorded: &'a CaseHeader,
    now: CaseHeader,
    /// Whether the recorded invariant is violated, even if the run is not the same.
    pub still_fails: bool,
    /// Whether the case is a test of today's job, and not only of a recorded copy.
    pub tests_job: bool,
    /// The reason why the bug is not fixed, although the replay passes.
    pub not_fixed: Option<(Verdict, String)>,
    /// Text about additional replay attempts, printed after the comparison; may be empty.
    pub remark: String,
}

impl<'a> Reproduction<'a> {
    /// Compares the `recorded` result with that of the replay, `now`.
    pub fn new(recorded: &'a CaseHeader, now: CaseHeader) -> Self {
        let still_fails = now.invariant.is_some() && now.invariant == recorded.invariant;
        Reproduction {
            recorded,
            now,
            still_fails,
            tests_job: false,
            not_fixed: None,
            remark: String::new(),
        }
    }

    /// Whether the digest, the verdict and the violated invariant all match the recorded ones.
    pub fn is_exact(&self) -> bool {
        let (recorded, now) = (self.recorded, &self.now);
        recorded.digest == now.digest
            && recorded.verdict == now.verdict
            && recorded.invariant == now.invariant
    }

    /// Describes whether the result matches the recorded one, and if not, what differs.
    fn describe(&self) -> String {
        let (recorded, now) = (self.recorded, &self.now);
        if self.is_exact() {
            let digest =
                if now.digest.is_empty() { "" } else { "same digest (hash of all events), " };
            return format!("reproduced: {digest}same verdict\n");
        }
        // A run in real time has no digest.
        let reason = if now.digest.is_empty() {
            "the job has changed, or its real-time run had different timing"
        } else if now.digest == recorded.digest {
            "the same run (same digest) now gets a different verdict"
        } else if now.program == recorded.program {
            "the build is the same, so a file has changed since, or the job is not deterministic"
        } else {
            "the case was saved by a different build, and the run has changed since"
        };
        let [recorded, now] = [recorded, now].map(|header| {
            let CaseHeader { program, digest, verdict, invariant, .. } = header;
            let invariant = invariant.as_ref().map_or(String::new(), |name| format!(" ({name})"));
            format!("{digest}  {verdict}{invariant}, by {program}")
        });
        let label = self.label();
        format!("{label}: {reason}\n  recorded  {recorded}\n  now       {now}\n")
    }

    /// Returns the comparison as text. A mismatch also becomes a finding of `page`, the report.
    pub fn report_to(&self, page: &mut Page) -> String {
        if let Some((verdict, reason)) = &self.not_fixed {
            page.escalate(*verdict, "not fixed", reason.clone());
            return self.remark.clone();
        }
        let has_passed = page.verdict == Verdict::Passed && self.now.invariant.is_none();
        if let Some(invariant) =
            self.recorded.invariant.as_ref().filter(|_| has_passed && self.tests_job)
        {
            return format!(
                "fixed: today's job no longer violates `{invariant}` here\n{}",
                self.remark
            );
        }
        if !self.is_exact() {
            let verdict = if self.still_fails { Verdict::Hazard } else { Verdict::Inconclusive };
            page.escalate(verdict, self.label(), "the result differs from the recorded one".into());
        }
        self.describe() + &self.remark
    }

    fn label(&self) -> &'static str {
        if self.still_fails { "still fails" } else { "not reproduced" }
    }
}
