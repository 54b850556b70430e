//! A run folder: what was requested, and a line for each run.
//!
//! A manifest, e.g. `campaign.json`, holds the request; `rows.jsonl` the results, which do not
//! depend on the machine; `times.jsonl` what does. `end.json` exists once the command has ended by
//! itself: without it, runs that have no row are missing. A line is written in one piece when its
//! run has ended, so a killed process leaves at most one incomplete line, the last.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{BufRead, BufReader, ErrorKind, Write};
use std::marker::PhantomData;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use stormglass_format::problem::Problem;

use crate::cli::Error;
use crate::files;

/// The version of folders that this program writes and reads.
pub(super) const VERSION: u32 = 1;
const ROWS: &str = "rows.jsonl";
const TIMES: &str = "times.jsonl";
const END: &str = "end.json";
/// How long to wait for another process that writes to the folder.
const PATIENCE: Duration = Duration::from_secs(2);

/// What was requested.
pub(super) trait Manifest: Serialize + DeserializeOwned {
    /// `campaign` or `sweep`; also the name of its file.
    const WHAT: &'static str;
    /// One run.
    type Row: Line;

    /// The format; see [`VERSION`].
    fn version(&self) -> u32;
    /// How it differs from another one; none if it does not.
    fn differs_at_all(&self, other: &Self) -> Option<String>;

    /// Reads the manifest of a folder.
    ///
    /// # Errors
    /// If there is none, or one that this program does not understand.
    fn read(folder: &Path) -> Result<Self, Problem> {
        if folder.is_file() {
            let problem = Problem::new(&folder.display().to_string(), "this is a file");
            return Err(problem.help("name the run folders, as written by --out or --resume"));
        }
        let path = folder.join(file::<Self>());
        let problem = |message: String| Problem::new(&path.display().to_string(), message);
        let manifest: Self = serde_json::from_str(&files::read(&path)?)
            .map_err(|error| problem(format!("not the manifest of a {}: {error}", Self::WHAT)))?;
        match manifest.version() {
            VERSION => Ok(manifest),
            other => Err(problem(format!("it has version {other}, this program reads {VERSION}"))),
        }
    }
}

/// The result of one run.
pub(super) trait Line: Serialize + DeserializeOwned {
    /// The scenario or grid cell, and the seed.
    fn who(&self) -> (String, u64);

    /// The result as a line, with the line break.
    fn line(&self) -> String {
        serde_json::to_string(self).expect("rows are plain data") + "\n"
    }
}

/// The file of a manifest.
fn file<M: Manifest>() -> String {
    format!("{}.json", M::WHAT)
}

/// A folder that is being written.
pub(super) struct Folder<M> {
    path: PathBuf,
    rows: File,
    times: File,
    began: Instant,
    of: PhantomData<M>,
}

#[derive(Serialize, Deserialize)]
struct Time {
    scenario: String,
    seed: String,
    /// When the run ended, since this process began.
    after_ms: u64,
}

/// Why a command ended before all runs were done, if it did.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum End {
    /// All runs are done.
    Complete,
    /// The time limit was reached.
    TimeLimit,
    /// The maximum number of broken runs was reached.
    MaxFail,
}

impl<M: Manifest> Folder<M> {
    /// Starts a new folder.
    ///
    /// # Errors
    /// If it has runs, or cannot be written.
    pub(super) fn begin(path: &Path, manifest: &M) -> Result<Self, Error> {
        if is_begun::<M>(path) {
            let message = format!("this folder already has a {}", M::WHAT);
            let problem = Problem::new(&path.display().to_string(), message);
            return Err(problem.help("--resume continues it").into());
        }
        std::fs::create_dir_all(path).map_err(|error| unwritable(path, &error))?;
        let json = crate::command::json(manifest);
        files::write(&path.join(file::<M>()), json.as_bytes()).map_err(Error::unwritable)?;
        Folder::open(path)
    }

    /// Continues a folder, or starts it if it has no runs; hands over the rows that it has. An
    /// incomplete last line is removed.
    ///
    /// # Errors
    /// If the folder is of another request, or cannot be read or written.
    pub(super) fn resume(
        path: &Path,
        manifest: &M,
        mut each: impl FnMut(M::Row),
    ) -> Result<Self, Error> {
        if !is_begun::<M>(path) {
            return Folder::begin(path, manifest);
        }
        let there = M::read(path)?;
        if let Some(differs) = there.differs_at_all(manifest) {
            let message = format!("this folder has another {}: {differs}", M::WHAT);
            let help = "repeat the same request, or name another folder";
            return Err(Problem::new(&path.display().to_string(), message).help(help).into());
        }
        let folder = Folder::open(path)?;
        let end = path.join(END);
        if end.exists() {
            std::fs::remove_file(&end).map_err(|error| unwritable(&end, &error))?;
        }
        let whole = read::<M::Row>(path, |row, _| {
            each(row);
            Ok(())
        })?;
        cut(&folder.rows, whole).map_err(|error| unwritable(&path.join(ROWS), &error))?;
        let times = whole_lines(&path.join(TIMES), |_, _| Ok(()))?;
        cut(&folder.times, times).map_err(|error| unwritable(&path.join(TIMES), &error))?;
        Ok(folder)
    }

    fn open(path: &Path) -> Result<Self, Error> {
        let open = |name: &str| {
            let path = path.join(name);
            let file = OpenOptions::new().create(true).append(true).open(&path);
            file.map_err(|error| unwritable(&path, &error))
        };
        let (rows, times) = (open(ROWS)?, open(TIMES)?);
        // A process that was just killed may still hold the lock.
        let waited = Instant::now();
        while rows.try_lock().is_err() {
            if waited.elapsed() > PATIENCE {
                let message = "another process is writing to it";
                return Err(Problem::new(&path.display().to_string(), message).into());
            }
            std::thread::sleep(PATIENCE / 20);
        }
        let (path, began) = (path.to_path_buf(), Instant::now());
        Ok(Folder { path, rows, times, began, of: PhantomData })
    }

    /// Writes a row.
    ///
    /// # Errors
    /// If it cannot be written.
    pub(super) fn add(&mut self, row: &M::Row) -> Result<(), Error> {
        let after_ms = self.began.elapsed().as_millis() as u64;
        let (scenario, seed) = row.who();
        let time = Time { scenario, seed: seed.to_string(), after_ms };
        let time = serde_json::to_string(&time).expect("times are plain data") + "\n";
        self.write(&row.line())?;
        let written = self.times.write_all(time.as_bytes());
        written.map_err(|error| unwritable(&self.path.join(TIMES), &error))
    }

    /// Writes lines that are rows.
    ///
    /// # Errors
    /// If they cannot be written.
    pub(super) fn write(&mut self, lines: &str) -> Result<(), Error> {
        let written = self.rows.write_all(lines.as_bytes());
        written.map_err(|error| unwritable(&self.path.join(ROWS), &error))
    }

    /// Notes that the command has ended by itself.
    ///
    /// # Errors
    /// If that cannot be written.
    pub(super) fn end(&self, end: End) -> Result<(), Error> {
        let json = crate::command::json(&end);
        files::write(&self.path.join(END), json.as_bytes()).map_err(Error::unwritable)
    }
}

/// How the command of a folder has ended; none if it was killed or interrupted.
pub(super) fn end(folder: &Path) -> Option<End> {
    serde_json::from_str(&files::read(&folder.join(END)).ok()?).ok()
}

/// How long the runs of a folder took, by scenario, in the time of the machine.
///
/// # Errors
/// If the times cannot be read.
pub(super) fn times(folder: &Path) -> Result<BTreeMap<String, Duration>, Problem> {
    let (mut times, mut before) = (BTreeMap::<String, Duration>::new(), 0);
    whole_lines(&folder.join(TIMES), |_, line| {
        if let Ok(Time { scenario, after_ms, .. }) = serde_json::from_slice(line) {
            // A resumed command counts from 0 again.
            let took = after_ms.checked_sub(before).unwrap_or(after_ms);
            *times.entry(scenario).or_default() += Duration::from_millis(took);
            before = after_ms;
        }
        Ok(())
    })?;
    Ok(times)
}

/// Whether a folder has runs of this kind.
pub(super) fn is_begun<M: Manifest>(path: &Path) -> bool {
    path.join(file::<M>()).exists() || path.join(ROWS).exists()
}

/// Hands over the rows of a folder, each with its line; returns their size in bytes. What follows
/// the last line break is incomplete and ignored.
///
/// # Errors
/// If it cannot be read, a line is not a row, or `each` fails.
pub(super) fn read<R: Line>(
    folder: &Path,
    mut each: impl FnMut(R, &str) -> Result<(), Problem>,
) -> Result<u64, Problem> {
    let path = folder.join(ROWS);
    whole_lines(&path, |number, line| {
        let row: R = serde_json::from_slice(line).map_err(|error| {
            Problem::new(&format!("{}:{number}", path.display()), format!("not a row: {error}"))
        })?;
        each(row, &String::from_utf8_lossy(line))
    })
}

/// Hands over complete lines with their numbers; returns their size in bytes.
fn whole_lines(
    path: &Path,
    mut each: impl FnMut(u64, &[u8]) -> Result<(), Problem>,
) -> Result<u64, Problem> {
    let unreadable = |error| {
        let message = format!("cannot be read: {}", files::reason(&error));
        Problem::new(&path.display().to_string(), message)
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
        each(number, &line)?;
    }
}

fn cut(file: &File, whole: u64) -> std::io::Result<()> {
    match file.metadata()?.len() > whole {
        true => file.set_len(whole),
        false => Ok(()),
    }
}

fn unwritable(path: &Path, error: &std::io::Error) -> Error {
    Error::unwritable(files::unwritable(path, error))
}
