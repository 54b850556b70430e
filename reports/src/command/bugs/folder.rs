//! The folder of `bugs`: the request, a line for each run or exploration, and its CPU time in a
//! file of its own, because only that depends on the machine.
//!
//! A killed process leaves at most one incomplete line in each file; lines without a counterpart
//! are removed.

use std::fs::{File, OpenOptions};
use std::io::Write;
use std::marker::PhantomData;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use stormglass_format::problem::Problem;

use crate::cli::Error;
use crate::files;

/// The version of folders that this program writes and reads.
const VERSION: u32 = 1;
const MANIFEST: &str = "matrix.json";

/// What was requested. The number of runs is no part of it: more may be added.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Manifest {
    version: u32,
    program: String,
    bugs: Vec<String>,
    /// The scenarios of the general catalog, in order.
    scenarios: Vec<String>,
    /// Seeds from one starting point to the next.
    random: u64,
}

impl Manifest {
    pub(super) fn new(bugs: Vec<String>, scenarios: Vec<String>, random: u64) -> Manifest {
        let program = format!("stormglass {}", env!("CARGO_PKG_VERSION"));
        Manifest { version: VERSION, program, bugs, scenarios, random }
    }

    /// Starts or resumes a folder.
    ///
    /// # Errors
    /// If it has another request, or cannot be read or written.
    pub(super) fn begin(&self, path: &Path) -> Result<(), Error> {
        std::fs::create_dir_all(path).map_err(|error| unwritable(path, &error))?;
        let at = path.join(MANIFEST);
        if !at.exists() {
            let json = crate::command::json(self);
            return files::write(&at, json.as_bytes()).map_err(Error::unwritable);
        }
        let there: Option<Manifest> = serde_json::from_str(&files::read(&at)?).ok();
        if there.as_ref() == Some(self) {
            return Ok(());
        }
        let problem =
            Problem::new(&at.display().to_string(), "this folder has other bugs or seeds");
        Err(problem.help("repeat the same request, or name another folder").into())
    }
}

/// Rows and their times; they are written if a folder was requested.
pub(super) struct Log<R, T> {
    to: Option<(PathBuf, File, File)>,
    of: PhantomData<(R, T)>,
}

impl<R: Serialize + DeserializeOwned, T: Serialize + DeserializeOwned> Log<R, T> {
    /// Opens the files of this name in a folder; returns what they have.
    ///
    /// # Errors
    /// If they cannot be read or written, or another process writes to them.
    pub(super) fn open(folder: Option<&Path>, name: &str) -> Result<(Self, Vec<(R, T)>), Error> {
        let Some(folder) = folder else {
            return Ok((Log { to: None, of: PhantomData }, Vec::new()));
        };
        let paths = [format!("{name}.jsonl"), format!("{name}.times.jsonl")];
        let paths = paths.map(|name| folder.join(name));
        let open = |path: &Path| {
            let file = OpenOptions::new().create(true).append(true).open(path);
            file.map_err(|error| unwritable(path, &error))
        };
        let (rows, times) = (open(&paths[0])?, open(&paths[1])?);
        if rows.try_lock().is_err() {
            let message = "another process is writing to it";
            return Err(Problem::new(&paths[0].display().to_string(), message).into());
        }
        let found: Vec<(R, u64)> = read(&paths[0])?;
        let spent: Vec<(T, u64)> = read(&paths[1])?;
        let both = found.len().min(spent.len());
        let end = |ends: Option<u64>| ends.unwrap_or_default();
        rows.set_len(end(found[..both].last().map(|(_, end)| *end)))
            .and_then(|()| times.set_len(end(spent[..both].last().map(|(_, end)| *end))))
            .map_err(|error| unwritable(folder, &error))?;
        let all = found.into_iter().zip(spent).map(|((row, _), (times, _))| (row, times));
        let to = Some((folder.to_path_buf(), rows, times));
        Ok((Log { to, of: PhantomData }, all.collect()))
    }

    /// Writes a row.
    ///
    /// # Errors
    /// If it cannot be written.
    pub(super) fn add(&mut self, row: &R, took: &T) -> Result<(), Error> {
        let Some((folder, rows, times)) = &mut self.to else { return Ok(()) };
        let line = |json: Result<String, serde_json::Error>| json.expect("plain data") + "\n";
        let (row, took) = (line(serde_json::to_string(row)), line(serde_json::to_string(took)));
        rows.write_all(row.as_bytes())
            .and_then(|()| times.write_all(took.as_bytes()))
            .map_err(|error| unwritable(folder, &error))
    }
}

/// The complete lines of a file, each with the position of its end, up to the first one that cannot
/// be read.
fn read<T: DeserializeOwned>(path: &Path) -> Result<Vec<(T, u64)>, Problem> {
    let text = files::read(path)?;
    let (mut all, mut end) = (Vec::new(), 0);
    for line in text.split_inclusive('\n') {
        end += line.len() as u64;
        match serde_json::from_str(line) {
            Ok(one) if line.ends_with('\n') => all.push((one, end)),
            _ => break,
        }
    }
    Ok(all)
}

fn unwritable(path: &Path, error: &std::io::Error) -> Error {
    Error::unwritable(files::unwritable(path, error))
}
