//! The commands, one module each: from arguments to a page of text.

pub mod advise;
pub mod budget;
pub mod bugs;
pub mod calibrate;
pub mod campaign;
pub mod catalog;
pub mod compare;
pub mod explain;
mod folder;
pub mod new;
pub mod pin;
pub mod plan;
pub(crate) mod progress;
pub mod replay;
mod rescale;
pub mod run;
pub mod shrink;
mod signals;
pub mod sql;
pub mod sweep;

use std::path::Path;

use stormglass_engine::planted::PlantedBug;
use stormglass_format::problem::Problem;
use stormglass_scenarios::studies::planted_bugs as planted;

use crate::cli::Error;
use crate::files;

/// Planted bugs by their names, each once.
fn bugs(names: &[String]) -> Result<Vec<PlantedBug>, Problem> {
    let mut bugs = Vec::new();
    for name in names {
        let bug = planted::bug(name)?;
        if !bugs.contains(&bug) {
            bugs.push(bug);
        }
    }
    Ok(bugs)
}

/// Makes the folder, before anything runs.
fn new_folder(folder: &Path) -> Result<(), Error> {
    let problem = |message: &str| Problem::new(&folder.display().to_string(), message);
    match std::fs::read_dir(folder).map(|mut entries| entries.next().is_some()) {
        Ok(true) => Err(problem("this folder is not empty").help("name a new one").into()),
        Ok(false) => Ok(()),
        Err(_) => std::fs::create_dir_all(folder)
            .map_err(|error| Error::unwritable(files::unwritable(folder, &error))),
    }
}

/// Indented JSON with a line break at its end.
fn json(value: &impl serde::Serialize) -> String {
    serde_json::to_string_pretty(value).expect("reports are plain data") + "\n"
}

/// The number of parallel runs.
fn jobs(wanted: Option<usize>) -> usize {
    wanted.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, usize::from))
}
