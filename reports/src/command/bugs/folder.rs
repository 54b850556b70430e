//! Results folder of `bugs`: a manifest, and one line per run or exploration. CPU times are in a
//! separate file, because they are the only machine-dependent data.
//!
//! A killed process leaves at most one incomplete line in each file. On resume, lines without a
//! counterpart in the other file are removed.

use std::fs::{File, OpenOptions};
use std::io::Write;
use std::marker::PhantomData;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use stormglass_format::problem::Diagnostic;

use crate::command::result::Error;
use crate::files;

/// Version of the folder format that this program reads and writes.
const VERSION: u32 = 1;
const MANIFEST: &str = "matrix.json";

/// Parameters of the search, which must match on resume. The numbers of blocks and of enumerated
/// plans are left out, so that they can be increased.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Manifest {
    version: u32,
    program: String,
    bugs: Vec<String>,
    /// The scenarios of the general catalog, in order.
    scenarios: Vec<String>,
    /// Number of seeds between consecutive starting points.
    random: u64,
}

impl Manifest {
    pub(super) fn new(bugs: Vec<String>, scenarios: Vec<String>, random: u64) -> Manifest {
        let program = format!("stormglass {}", env!("CARGO_PKG_VERSION"));
        Manifest { version: VERSION, program, bugs, scenarios, random }
    }

    /// Writes the manifest to a new folder, or checks that an existing folder has the same one.
    ///
    /// # Errors
    /// If the folder has a different manifest, or cannot be read or written.
    pub(super) fn create_or_verify(&self, path: &Path) -> Result<(), Error> {
        std::fs::create_dir_all(path).map_err(|error| unwritable(path, &error))?;
        let manifest_path = path.join(MANIFEST);
        if !manifest_path.exists() {
            let json = crate::command::to_json(self);
            return files::write(&manifest_path, json.as_bytes()).map_err(Error::unwritable);
        }
        let stored: Option<Manifest> = serde_json::from_str(&files::read(&manifest_path)?).ok();
        if stored.as_ref() == Some(self) {
            return Ok(());
        }
        let problem = Diagnostic::new(
            &manifest_path.display().to_string(),
            "this folder has other bugs or seeds",
        );
        Err(problem.help("repeat the same request, or name another folder").into())
    }
}

/// Append-only log of result rows and their CPU times. Writes nothing if no folder was requested.
pub(super) struct ResultLog<R, T> {
    /// The folder, the file of rows, and the file of times.
    files: Option<(PathBuf, File, File)>,
    marker: PhantomData<(R, T)>,
}

impl<R: Serialize + DeserializeOwned, T: Serialize + DeserializeOwned> ResultLog<R, T> {
    /// Opens the log `name` in `folder`, and returns it with the entries that it already contains.
    ///
    /// # Errors
    /// If the files cannot be read or written, or another process is writing to them.
    pub(super) fn open(folder: Option<&Path>, name: &str) -> Result<(Self, Vec<(R, T)>), Error> {
        let Some(folder) = folder else {
            return Ok((ResultLog { files: None, marker: PhantomData }, Vec::new()));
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
            return Err(Diagnostic::new(&paths[0].display().to_string(), message).into());
        }
        let stored_rows: Vec<(R, u64)> = read_lines(&paths[0])?;
        let stored_times: Vec<(T, u64)> = read_lines(&paths[1])?;
        let complete = stored_rows.len().min(stored_times.len());
        let end = |ends: Option<u64>| ends.unwrap_or_default();
        rows.set_len(end(stored_rows[..complete].last().map(|(_, end)| *end)))
            .and_then(|()| times.set_len(end(stored_times[..complete].last().map(|(_, end)| *end))))
            .map_err(|error| unwritable(folder, &error))?;
        let all =
            stored_rows.into_iter().zip(stored_times).map(|((row, _), (times, _))| (row, times));
        let files = Some((folder.to_path_buf(), rows, times));
        Ok((ResultLog { files, marker: PhantomData }, all.collect()))
    }

    /// Appends a row and its CPU time.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub(super) fn append(&mut self, row: &R, cpu_times: &T) -> Result<(), Error> {
        let Some((folder, rows, times)) = &mut self.files else { return Ok(()) };
        let line = |json: Result<String, serde_json::Error>| json.expect("plain data") + "\n";
        let (row, times_line) =
            (line(serde_json::to_string(row)), line(serde_json::to_string(cpu_times)));
        rows.write_all(row.as_bytes())
            .and_then(|()| times.write_all(times_line.as_bytes()))
            .map_err(|error| unwritable(folder, &error))
    }
}

/// Parses the complete lines of a file, up to the first invalid one. Returns each with the byte
/// offset of its end.
fn read_lines<T: DeserializeOwned>(path: &Path) -> Result<Vec<(T, u64)>, Diagnostic> {
    let text = files::read(path)?;
    let (mut all, mut end) = (Vec::new(), 0);
    for line in text.split_inclusive('\n') {
        end += line.len() as u64;
        match serde_json::from_str(line) {
            Ok(entry) if line.ends_with('\n') => all.push((entry, end)),
            _ => break,
        }
    }
    Ok(all)
}

fn unwritable(path: &Path, error: &std::io::Error) -> Error {
    Error::unwritable(files::unwritable(path, error))
}
