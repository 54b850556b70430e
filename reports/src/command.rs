//! The subcommands, one module each. Each turns its arguments into text output.

pub mod budget;
pub mod bugs;
pub mod campaign;
pub mod explain;
pub mod flink;
pub mod list;
pub mod new;
pub(crate) mod panics;
pub mod pin;
pub mod plan;
pub mod replay;
mod rescale;
pub mod result;
pub mod run;
pub mod shrink;
pub mod sql;
pub mod studies;

use std::path::Path;

use stormglass_api::planted::PlantedBug;
use stormglass_format::problem::Diagnostic;
use stormglass_harness::campaign::job_count;
use stormglass_harness::output::to_json;
pub(crate) use stormglass_harness::progress;
use stormglass_studies::planted_bugs as planted;

use crate::command::result::Error;
use crate::files;

/// Looks up planted bugs by name and removes duplicates.
fn bugs(names: &[String]) -> Result<Vec<PlantedBug>, Diagnostic> {
    let mut bugs = Vec::new();
    for name in names {
        let bug = planted::find_engine_bug(name)?;
        if !bugs.contains(&bug) {
            bugs.push(bug);
        }
    }
    Ok(bugs)
}

/// Creates an output folder, or checks that an existing one is empty. Called before any run starts.
fn create_output_folder(folder: &Path) -> Result<(), Error> {
    let problem = |message: &str| Diagnostic::new(&folder.display().to_string(), message);
    match std::fs::read_dir(folder).map(|mut entries| entries.next().is_some()) {
        Ok(true) => Err(problem("this folder is not empty").help("name a new one").into()),
        Ok(false) => Ok(()),
        Err(_) => std::fs::create_dir_all(folder)
            .map_err(|error| Error::unwritable(files::unwritable(folder, &error))),
    }
}
