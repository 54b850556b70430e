//! Run folders: the request of a campaign or sweep, and one line per run.
//!
//! The manifest, e.g. `campaign.json`, holds the request. `rows.jsonl` holds the results, which do
//! not depend on the machine, and `times.jsonl` the wall-clock times. `end.json` exists only if the
//! command ended normally; without it, runs that have no row are missing. Each line is written in
//! one piece when its run ends, so a killed process leaves at most the last line incomplete.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{BufRead, BufReader, ErrorKind, Write};
use std::marker::PhantomData;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use stormglass_format::problem::Diagnostic;

use crate::command::result::Error;
use crate::files;

/// Version of the folder format that this program writes and reads.
pub(super) const VERSION: u32 = 1;
const ROWS_FILE: &str = "rows.jsonl";
const TIMES_FILE: &str = "times.jsonl";
const END_FILE: &str = "end.json";
/// Maximum time to wait for another process to release the folder's lock.
const LOCK_TIMEOUT: Duration = Duration::from_secs(2);

/// The request that a run folder belongs to.
pub(super) trait Manifest: Serialize + DeserializeOwned {
    /// `campaign` or `sweep`; also the stem of the manifest's file name.
    const KIND: &'static str;
    /// Result of one run.
    type Row: FolderRow;

    /// Returns the format version; see [`VERSION`].
    fn version(&self) -> u32;
    /// Describes the difference that prevents resuming this folder with the request `other`, if
    /// any.
    fn resume_conflict(&self, other: &Self) -> Option<String>;

    /// Reads the manifest of a folder.
    ///
    /// # Errors
    /// If the manifest is missing, malformed, or has another version.
    fn read(folder: &Path) -> Result<Self, Diagnostic> {
        if folder.is_file() {
            let problem = Diagnostic::new(&folder.display().to_string(), "this is a file");
            return Err(problem.help("name the run folders, as written by --out or --resume"));
        }
        let path = folder.join(manifest_file_name::<Self>());
        let problem = |message: String| Diagnostic::new(&path.display().to_string(), message);
        let manifest: Self = serde_json::from_str(&files::read(&path)?)
            .map_err(|error| problem(format!("not the manifest of a {}: {error}", Self::KIND)))?;
        match manifest.version() {
            VERSION => Ok(manifest),
            other => Err(problem(format!("it has version {other}, this program reads {VERSION}"))),
        }
    }
}

/// Result of one run, stored as a line of `rows.jsonl`.
pub(super) trait FolderRow: Serialize + DeserializeOwned {
    /// Returns the scenario or grid cell, and the seed.
    fn run_key(&self) -> (String, u64);

    /// Serializes the row as JSON, with a trailing newline.
    fn to_line(&self) -> String {
        serde_json::to_string(self).expect("rows are plain data") + "\n"
    }
}

fn manifest_file_name<M: Manifest>() -> String {
    format!("{}.json", M::KIND)
}

/// A run folder that is open and locked for writing.
pub(super) struct Folder<M> {
    path: PathBuf,
    rows: File,
    times: File,
    opened_at: Instant,
    manifest_type: PhantomData<M>,
}

#[derive(Serialize, Deserialize)]
struct RunTiming {
    scenario: String,
    seed: String,
    /// Wall-clock time from opening the folder to the end of the run.
    after_ms: u64,
}

/// Reason why a command ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum CommandEnd {
    /// All runs are done.
    Complete,
    /// The time limit was reached.
    TimeLimit,
    /// The maximum number of broken runs was reached.
    MaxFail,
}

impl<M: Manifest> Folder<M> {
    /// Creates a new folder.
    ///
    /// # Errors
    /// If the folder already has runs, or cannot be written.
    pub(super) fn create(path: &Path, manifest: &M) -> Result<Self, Error> {
        if is_started::<M>(path) {
            let message = format!("this folder already has a {}", M::KIND);
            let problem = Diagnostic::new(&path.display().to_string(), message);
            return Err(problem.help("--resume continues it").into());
        }
        std::fs::create_dir_all(path).map_err(|error| unwritable(path, &error))?;
        let json = crate::command::to_json(manifest);
        files::write(&path.join(manifest_file_name::<M>()), json.as_bytes())
            .map_err(Error::unwritable)?;
        Folder::open(path)
    }

    /// Reopens a folder and passes each stored row to `on_row`, or creates the folder if it has no
    /// runs. Removes an incomplete last line.
    ///
    /// # Errors
    /// If the folder belongs to another request, or cannot be read or written.
    pub(super) fn resume(
        path: &Path,
        manifest: &M,
        mut on_row: impl FnMut(M::Row),
    ) -> Result<Self, Error> {
        if !is_started::<M>(path) {
            return Folder::create(path, manifest);
        }
        let stored = M::read(path)?;
        if let Some(conflict) = stored.resume_conflict(manifest) {
            let message = format!("this folder has another {}: {conflict}", M::KIND);
            let help = "repeat the same request, or name another folder";
            return Err(Diagnostic::new(&path.display().to_string(), message).help(help).into());
        }
        let folder = Folder::open(path)?;
        let end = path.join(END_FILE);
        if end.exists() {
            std::fs::remove_file(&end).map_err(|error| unwritable(&end, &error))?;
        }
        let valid_len = read_rows::<M::Row>(path, |row, _| {
            on_row(row);
            Ok(())
        })?;
        truncate(&folder.rows, valid_len)
            .map_err(|error| unwritable(&path.join(ROWS_FILE), &error))?;
        let times_len = read_complete_lines(&path.join(TIMES_FILE), |_, _| Ok(()))?;
        truncate(&folder.times, times_len)
            .map_err(|error| unwritable(&path.join(TIMES_FILE), &error))?;
        Ok(folder)
    }

    fn open(path: &Path) -> Result<Self, Error> {
        let open = |name: &str| {
            let path = path.join(name);
            let file = OpenOptions::new().create(true).append(true).open(&path);
            file.map_err(|error| unwritable(&path, &error))
        };
        let (rows, times) = (open(ROWS_FILE)?, open(TIMES_FILE)?);
        // A process that was just killed may still hold the lock.
        let wait_start = Instant::now();
        while rows.try_lock().is_err() {
            if wait_start.elapsed() > LOCK_TIMEOUT {
                let message = "another process is writing to it";
                return Err(Diagnostic::new(&path.display().to_string(), message).into());
            }
            std::thread::sleep(LOCK_TIMEOUT / 20);
        }
        let (path, opened_at) = (path.to_path_buf(), Instant::now());
        Ok(Folder { path, rows, times, opened_at, manifest_type: PhantomData })
    }

    /// Appends a row and its wall-clock time.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub(super) fn append(&mut self, row: &M::Row) -> Result<(), Error> {
        let after_ms = self.opened_at.elapsed().as_millis() as u64;
        let (scenario, seed) = row.run_key();
        let time = RunTiming { scenario, seed: seed.to_string(), after_ms };
        let time = serde_json::to_string(&time).expect("times are plain data") + "\n";
        self.append_lines(&row.to_line())?;
        let written = self.times.write_all(time.as_bytes());
        written.map_err(|error| unwritable(&self.path.join(TIMES_FILE), &error))
    }

    /// Appends rows that are already serialized.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub(super) fn append_lines(&mut self, lines: &str) -> Result<(), Error> {
        let written = self.rows.write_all(lines.as_bytes());
        written.map_err(|error| unwritable(&self.path.join(ROWS_FILE), &error))
    }

    /// Records that the command ended normally.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub(super) fn write_end(&self, end: CommandEnd) -> Result<(), Error> {
        let json = crate::command::to_json(&end);
        files::write(&self.path.join(END_FILE), json.as_bytes()).map_err(Error::unwritable)
    }
}

/// Returns how the folder's command ended, or `None` if it was killed or interrupted.
pub(super) fn read_end(folder: &Path) -> Option<CommandEnd> {
    serde_json::from_str(&files::read(&folder.join(END_FILE)).ok()?).ok()
}

/// Returns the wall-clock time that the folder's runs took, per scenario.
///
/// # Errors
/// If the times cannot be read.
pub(super) fn read_times(folder: &Path) -> Result<BTreeMap<String, Duration>, Diagnostic> {
    let (mut times, mut previous_ms) = (BTreeMap::<String, Duration>::new(), 0);
    read_complete_lines(&folder.join(TIMES_FILE), |_, line| {
        if let Ok(RunTiming { scenario, after_ms, .. }) = serde_json::from_slice(line) {
            // A resumed command counts from 0 again.
            let took = after_ms.checked_sub(previous_ms).unwrap_or(after_ms);
            *times.entry(scenario).or_default() += Duration::from_millis(took);
            previous_ms = after_ms;
        }
        Ok(())
    })?;
    Ok(times)
}

/// Whether the folder has a manifest of type `M`, or any rows file.
pub(super) fn is_started<M: Manifest>(path: &Path) -> bool {
    path.join(manifest_file_name::<M>()).exists() || path.join(ROWS_FILE).exists()
}

/// Passes each row and its raw line to `on_row`, and returns the number of bytes read. Ignores an
/// incomplete last line.
///
/// # Errors
/// If the file cannot be read, a line is not a row, or `on_row` fails.
pub(super) fn read_rows<R: FolderRow>(
    folder: &Path,
    mut on_row: impl FnMut(R, &str) -> Result<(), Diagnostic>,
) -> Result<u64, Diagnostic> {
    let path = folder.join(ROWS_FILE);
    read_complete_lines(&path, |number, line| {
        let row: R = serde_json::from_slice(line).map_err(|error| {
            Diagnostic::new(&format!("{}:{number}", path.display()), format!("not a row: {error}"))
        })?;
        on_row(row, &String::from_utf8_lossy(line))
    })
}

/// Passes each complete line and its number to `on_line`, and returns the number of bytes read.
fn read_complete_lines(
    path: &Path,
    mut on_line: impl FnMut(u64, &[u8]) -> Result<(), Diagnostic>,
) -> Result<u64, Diagnostic> {
    let unreadable = |error| {
        let message = format!("cannot be read: {}", files::describe_io_error(&error));
        Diagnostic::new(&path.display().to_string(), message)
    };
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(0),
        Err(error) => return Err(unreadable(error)),
    };
    let (mut reader, mut line) = (BufReader::new(file), Vec::new());
    let (mut bytes, mut number) = (0, 0);
    loop {
        line.clear();
        reader.read_until(b'\n', &mut line).map_err(unreadable)?;
        if line.last() != Some(&b'\n') {
            return Ok(bytes);
        }
        (bytes, number) = (bytes + line.len() as u64, number + 1);
        on_line(number, &line)?;
    }
}

fn truncate(file: &File, len: u64) -> std::io::Result<()> {
    match file.metadata()?.len() > len {
        true => file.set_len(len),
        false => Ok(()),
    }
}

fn unwritable(path: &Path, error: &std::io::Error) -> Error {
    Error::unwritable(files::unwritable(path, error))
}
