//! Results folder of `self-test`: a manifest, and one line per run or exploration. CPU times are
//! in a separate file, because they are the only machine-dependent data.
//!
//! A killed process leaves at most one incomplete line in each file. On resume, lines without a
//! counterpart in the other file are removed.

use std::path::Path;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use stormglass_format::problem::Diagnostic;
use stormglass_harness::campaign::folder::{FolderLock, LineFile};
use stormglass_harness::output::{self, Unwritable};
use stormglass_studies::planted_bugs::blind_search::{CpuTimes, SeedRow};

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
        std::fs::create_dir_all(path).map_err(|error| Unwritable::new(path, &error))?;
        let manifest_path = path.join(MANIFEST);
        if !manifest_path.exists() {
            return Ok(output::write(&manifest_path, output::to_json(self).as_bytes())?);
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

/// The results of the seeds, and their CPU times.
pub(super) struct ResultLog {
    rows: LineFile,
    times: LineFile,
    _lock: FolderLock,
}

impl ResultLog {
    /// # Errors
    /// If the files cannot be written, or another process is writing to them.
    pub(super) fn open(folder: &Path) -> Result<ResultLog, Error> {
        let rows = LineFile::open(folder.join("worlds.jsonl"))?;
        let times = LineFile::open(folder.join("worlds.times.jsonl"))?;
        Ok(ResultLog { rows, times, _lock: FolderLock::acquire(folder)? })
    }

    /// Returns the entries that are complete in both files, and removes what follows them.
    pub(super) fn recover(&self) -> Result<Vec<(SeedRow, CpuTimes)>, Error> {
        let (rows, times) = (files::read(&self.rows.path)?, files::read(&self.times.path)?);
        let (mut rows_len, mut times_len) = (0, 0);
        let mut entries = Vec::new();
        for (row, time) in rows.split_inclusive('\n').zip(times.split_inclusive('\n')) {
            let Some(entry) = parse_line(row).zip(parse_line(time)) else { break };
            entries.push(entry);
            rows_len += row.len() as u64;
            times_len += time.len() as u64;
        }
        self.rows.truncate(rows_len)?;
        self.times.truncate(times_len)?;
        Ok(entries)
    }

    pub(super) fn append(&mut self, row: &SeedRow, times: &CpuTimes) -> Result<(), Unwritable> {
        self.rows.append(row)?;
        self.times.append(times)
    }
}

fn parse_line<T: DeserializeOwned>(line: &str) -> Option<T> {
    serde_json::from_str(line.strip_suffix('\n')?).ok()
}
