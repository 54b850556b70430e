//! Regression tests from saved cases:
//!
//! ```no_run
//! #[test]
//! fn regressions() {
//!     stormglass::pinned::assert_kept("regressions", &Default::default());
//! }
//! ```
//!
//! `stormglass pin CASE` adds a case to the folder. Its path is relative to the folder of the
//! crate's `Cargo.toml`, where Cargo runs tests. A crate with topologies of its own passes its
//! registry.

use std::path::{Path, PathBuf};

use stormglass_format::problem::Problem;
use stormglass_scenarios::failure::case::Case;
use stormglass_scenarios::failure::regression;
use stormglass_scenarios::failure::regression::Kept;
use stormglass_scenarios::run::placement::Places;
use stormglass_topologies::Registry;

use crate::files::{self, Files};
use crate::text;
use crate::words::Names;

/// The ending of the names of cases.
const ENDING: &str = ".case.json";

/// Runs every case of a folder, in the order of their names.
///
/// # Errors
/// If the folder cannot be read, contains no case, or one that this version cannot read.
pub fn check(folder: &Path, registry: &Registry) -> Result<Vec<(PathBuf, Kept)>, Problem> {
    let all = all(folder, registry)?.into_iter();
    Ok(all.map(|(path, _, kept)| (path, kept)).collect())
}

fn all(folder: &Path, registry: &Registry) -> Result<Vec<(PathBuf, Case, Kept)>, Problem> {
    let mut all = Vec::new();
    for path in cases(folder)? {
        let source = path.display().to_string();
        let case = Case::from_json(&files::read(&path)?, &source)?;
        let kept = one(&case, registry);
        let kept = kept.map_err(|problem| files::of(problem, &source))?;
        all.push((path, case, kept));
    }
    Ok(all)
}

/// Asserts that no case of a folder fails again.
///
/// # Panics
/// With a line for each case that does, or that no longer tests anything.
#[track_caller]
pub fn assert_kept(folder: impl AsRef<Path>, registry: &Registry) {
    let all = match all(folder.as_ref(), registry) {
        Ok(all) => all,
        Err(problem) => panic!("{problem}"),
    };
    let complaints: Vec<String> = (all.iter())
        .filter(|(.., kept)| *kept != Kept::Well)
        .map(|(path, case, kept)| format!("{}: {}", path.display(), said(case, kept, registry)))
        .collect();
    assert!(complaints.is_empty(), "{}", complaints.join("\n"));
}

/// Runs one case.
pub(crate) fn one(case: &Case, registry: &Registry) -> Result<Kept, Problem> {
    let files = Files::of_case(case);
    regression::check(case, registry, &|name| files.load(name))
}

/// What became of a case, in a sentence.
pub(crate) fn said(case: &Case, kept: &Kept, registry: &Registry) -> String {
    let scenario = case.scenario().map(|scenario| scenario.drawn(case.plan.seed));
    let scenario = scenario.expect("it has just been run");
    let topology = scenario.topology(registry).expect("it has just been run");
    text::kept(kept, &Names { places: Places::new(&scenario), topology: &topology })
}

fn cases(folder: &Path) -> Result<Vec<PathBuf>, Problem> {
    let wrong = |message: String| Problem::new(&folder.display().to_string(), message);
    let entries = std::fs::read_dir(folder)
        .map_err(|e| wrong(format!("cannot be read: {}", files::reason(&e))))?;
    let mut paths = Vec::new();
    for entry in entries {
        let path = entry.map_err(|error| wrong(files::reason(&error)))?.path();
        if path.file_name().is_some_and(|name| name.to_string_lossy().ends_with(ENDING)) {
            paths.push(path);
        }
    }
    paths.sort();
    match paths.is_empty() {
        true => Err(wrong(format!("the folder contains no case (*{ENDING})"))
            .help("`stormglass pin CASE --into` this folder adds one")),
        false => Ok(paths),
    }
}
