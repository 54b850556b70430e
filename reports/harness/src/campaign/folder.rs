//! Run folders, in which a campaign or sweep stores its parameters and its results.
//!
//! The manifest, e.g. `campaign.json`, holds the parameters. `rows.jsonl` holds one line per stored
//! run, which does not depend on the machine. `end.json` exists only if the command ended normally;
//! without it, seeds that have not run count as missing. Each line is written in one piece when its
//! run ends, so a killed process leaves at most the last line incomplete.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use stormglass_runner::stored::Format;

use crate::exit::CommandError;
use crate::output::{self, Unwritable};

const ROWS_FILE: &str = "rows.jsonl";
const END_FILE: &str = "end.json";
const LOCK_FILE: &str = ".lock";
/// Maximum time to wait for another process to release the folder's lock.
const LOCK_TIMEOUT: Duration = Duration::from_secs(2);

/// The parameters of the campaign or sweep that a run folder belongs to.
pub trait Manifest: Serialize + DeserializeOwned {
    /// `campaign` or `sweep`; also the stem of the manifest's file name.
    const KIND: &'static str;

    /// Describes the difference that prevents resuming this folder with the parameters `other`, if
    /// any.
    fn resume_conflict(&self, other: &Self) -> Option<String>;

    /// Reads the manifest of a folder.
    ///
    /// # Errors
    /// If the manifest is missing, malformed, or has a newer version.
    fn read(folder: &Path) -> Result<Self, CommandError> {
        if folder.is_file() {
            let help = "name the run folders, as written by --out or --resume";
            return Err(refusal(folder, "this is a file", help));
        }
        let path = folder.join(manifest_file_name::<Self>());
        let problem =
            |message: String| CommandError::from(format!("{}: {message}", path.display()));
        let text = output::read(&path)?;
        Format::RunFolder.version_of_json(&text).map_err(problem)?;
        serde_json::from_str(&text)
            .map_err(|error| problem(format!("not the manifest of a {}: {error}", Self::KIND)))
    }
}

/// Result of one run, stored as a line of `rows.jsonl`.
pub trait FolderRow: Serialize + DeserializeOwned {
    /// Returns the scenario or grid cell, and the seed.
    fn run_key(&self) -> (String, u64);

    /// Returns a number by which merged rows are sorted before their keys.
    fn position(&self) -> usize {
        0
    }
}

fn manifest_file_name<M: Manifest>() -> String {
    format!("{}.json", M::KIND)
}

/// An append-only file with one JSON value per line.
pub struct LineFile {
    /// Location of the file.
    pub path: PathBuf,
    file: File,
}

impl LineFile {
    /// Opens a file for appending, and creates it if necessary.
    ///
    /// # Errors
    /// If the file cannot be opened.
    pub fn open(path: PathBuf) -> Result<LineFile, Unwritable> {
        let file = OpenOptions::new().create(true).append(true).open(&path);
        Ok(LineFile { file: file.map_err(|error| Unwritable::new(&path, &error))?, path })
    }

    /// Appends a value as one line of JSON.
    ///
    /// # Errors
    /// If the write fails.
    pub fn append(&mut self, value: &impl Serialize) -> Result<(), Unwritable> {
        self.append_line(&(serde_json::to_string(value).expect("rows are plain data") + "\n"))
    }

    fn append_line(&mut self, line: &str) -> Result<(), Unwritable> {
        self.file.write_all(line.as_bytes()).map_err(|error| Unwritable::new(&self.path, &error))
    }

    /// Returns the length of the file in bytes.
    pub(super) fn size(&self) -> Result<u64, Unwritable> {
        Ok(self.file.metadata().map_err(|error| Unwritable::new(&self.path, &error))?.len())
    }

    /// Appends the first `len` bytes of the rows of another run folder.
    pub(super) fn append_rows(&mut self, folder: &Path, len: u64) -> Result<(), CommandError> {
        let path = folder.join(ROWS_FILE);
        let rows = File::open(&path).map_err(|error| output::unreadable(&path, &error))?;
        let copied = std::io::copy(&mut rows.take(len), &mut self.file);
        Ok(copied.map(drop).map_err(|error| Unwritable::new(&self.path, &error))?)
    }

    /// Shortens the file to `len` bytes, if it is longer.
    ///
    /// # Errors
    /// If the file cannot be resized.
    pub fn truncate(&self, len: u64) -> Result<(), Unwritable> {
        let unwritable = |error| Unwritable::new(&self.path, &error);
        let is_longer = self.size()? > len;
        // Windows cannot truncate through a handle that only appends.
        let shorten = || OpenOptions::new().write(true).open(&self.path)?.set_len(len);
        if is_longer { shorten().map_err(unwritable) } else { Ok(()) }
    }
}

/// Excludes other writers from a folder until it is dropped. The lock has a file of its own,
/// because on Windows a locked file cannot be read.
pub struct FolderLock {
    _file: File,
}

impl FolderLock {
    /// Locks a folder, waiting up to two seconds for another process to release it.
    ///
    /// # Errors
    /// If the folder cannot be written, or another process keeps the lock.
    pub fn acquire(folder: &Path) -> Result<FolderLock, CommandError> {
        let path = folder.join(LOCK_FILE);
        let file = OpenOptions::new().create(true).write(true).truncate(false).open(&path);
        let file = file.map_err(|error| Unwritable::new(&path, &error))?;
        // A process that was just killed may still hold the lock.
        let wait_start = Instant::now();
        while file.try_lock().is_err() {
            if wait_start.elapsed() > LOCK_TIMEOUT {
                let folder = folder.display();
                return Err(format!("{folder}: another process is writing to it").into());
            }
            std::thread::sleep(LOCK_TIMEOUT / 20);
        }
        Ok(FolderLock { _file: file })
    }
}

/// A run folder that is open and locked for writing.
pub struct RunFolder {
    pub(super) path: PathBuf,
    /// The file `rows.jsonl`.
    pub rows: LineFile,
    _lock: FolderLock,
}

/// Reason why a command ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CommandEnd {
    /// All requested runs finished.
    Complete,
    /// The time limit expired.
    TimeLimit,
    /// The maximum number of failed runs was reached.
    MaxFail,
}

impl RunFolder {
    /// Creates a run folder, writes its manifest and locks it.
    ///
    /// # Errors
    /// If the folder already has runs, or cannot be written.
    pub fn create<M: Manifest>(path: &Path, manifest: &M) -> Result<Self, CommandError> {
        if is_started::<M>(path) {
            let message = format!("this folder already has a {}", M::KIND);
            return Err(refusal(path, &message, "--resume continues it"));
        }
        std::fs::create_dir_all(path).map_err(|error| Unwritable::new(path, &error))?;
        output::write(&path.join(manifest_file_name::<M>()), output::to_json(manifest).as_bytes())?;
        RunFolder::open(path)
    }

    /// Creates a new folder with the rows of `shards`, sorted and without repeats.
    ///
    /// # Errors
    /// If the shards disagree on a run, or a folder cannot be read or written.
    pub fn merge<R: FolderRow>(
        path: &Path,
        manifest: &impl Manifest,
        shards: &[PathBuf],
    ) -> Result<Self, CommandError> {
        let (mut lines, mut conflict) = (BTreeMap::new(), None);
        for shard in shards {
            read_rows(shard, |row: R, line| {
                let entry = lines.entry((row.position(), row.run_key()));
                let (first_line, earlier) = entry.or_insert_with(|| (line.to_string(), shard));
                if first_line != line {
                    conflict.get_or_insert((row.run_key(), *earlier));
                }
                Ok(())
            })?;
            if let Some(((name, seed), earlier)) = conflict {
                let earlier = earlier.display();
                let message = format!(
                    "{name} with seed {seed} has a different result here than in {earlier}"
                );
                let help = "the folders were written by different versions of Stormglass";
                return Err(refusal(shard, &message, help));
            }
        }
        let mut merged = RunFolder::create(path, manifest)?;
        lines.values().try_for_each(|(line, _)| merged.rows.append_line(line))?;
        Ok(merged)
    }

    /// Reopens a folder, or creates it if it has no runs.
    ///
    /// # Errors
    /// If the folder was created with other parameters, or cannot be read or written.
    pub fn resume<M: Manifest>(path: &Path, manifest: &M) -> Result<Self, CommandError> {
        if !is_started::<M>(path) {
            return RunFolder::create(path, manifest);
        }
        let stored = M::read(path)?;
        if let Some(conflict) = stored.resume_conflict(manifest) {
            let message = format!("this folder contains a different {}: {conflict}", M::KIND);
            let help = "use the original options, or another folder";
            return Err(refusal(path, &message, help));
        }
        let folder = RunFolder::open(path)?;
        let end = path.join(END_FILE);
        if end.exists() {
            std::fs::remove_file(&end).map_err(|error| Unwritable::new(&end, &error))?;
        }
        Ok(folder)
    }

    fn open(path: &Path) -> Result<Self, CommandError> {
        let rows = LineFile::open(path.join(ROWS_FILE))?;
        Ok(RunFolder { path: path.to_path_buf(), rows, _lock: FolderLock::acquire(path)? })
    }

    /// Records that the command ended normally.
    ///
    /// # Errors
    /// If `end.json` cannot be written.
    pub fn write_end(&self, end: CommandEnd) -> Result<(), Unwritable> {
        output::write(&self.path.join(END_FILE), output::to_json(&end).as_bytes())
    }
}

/// Returns how the folder's command ended, or `None` if it was killed or interrupted.
pub(super) fn read_end(folder: &Path) -> Option<CommandEnd> {
    serde_json::from_str(&output::read(&folder.join(END_FILE)).ok()?).ok()
}

/// Whether the folder has a manifest of type `M`, or any rows file.
fn is_started<M: Manifest>(path: &Path) -> bool {
    path.join(manifest_file_name::<M>()).exists() || path.join(ROWS_FILE).exists()
}

/// Passes each row and its raw line to `on_row`, and returns the number of bytes read. Ignores an
/// incomplete last line.
///
/// # Errors
/// If the file cannot be read, a line is not a row, or `on_row` rejects it.
pub fn read_rows<R: FolderRow>(
    folder: &Path,
    mut on_row: impl FnMut(R, &str) -> Result<(), serde_json::Error>,
) -> Result<u64, CommandError> {
    let path = &folder.join(ROWS_FILE);
    let unreadable = |error| output::unreadable(path, &error);
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(0),
        Err(error) => return Err(unreadable(error).into()),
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
        let row = serde_json::from_slice(&line);
        let read = row.and_then(|row| on_row(row, &String::from_utf8_lossy(&line)));
        read.map_err(|error| format!("{}:{number}: not a row: {error}", path.display()))?;
    }
}

fn refusal(folder: &Path, message: &str, help: &str) -> CommandError {
    format!("{}: {message}\nhelp: {help}", folder.display()).into()
}

/// Returns the error for a stored run whose result differs when it is repeated. Rows from different
/// versions of the code must not be mixed.
pub fn changed_result<M: Manifest>(row: &impl FolderRow) -> CommandError {
    let ((name, seed), kind) = (row.run_key(), M::KIND);
    CommandError::from(format!(
        "{name} with seed {seed} now gives a different result: the code, or a file that the \
         scenario reads, has changed since the {kind} began\nhelp: start a new {kind} in another \
         folder"
    ))
}
