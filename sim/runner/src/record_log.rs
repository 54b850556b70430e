//! A crash-safe, append-only log file with checksummed records.
//!
//! Each record has a header of three little-endian words: a checksum, the length of the body, and
//! the length of the file at its last sync. The last word distinguishes a torn tail from corruption
//! of synced records (Alagappan et al., Protocol-Aware Recovery for Consensus-Based Storage, 2018).

use std::fmt;

use stormglass_sim::hash::Mixer;
use stormglass_sim::node::DiskError;

use crate::disk::DiskHandle;

const HEADER_BYTES: usize = 24;

/// A log whose synced records survive any power loss. Of the unsynced records, a prefix survives.
///
/// After an error, reopen the log.
#[derive(Debug)]
pub struct RecordLog {
    disk: DiskHandle,
    file: String,
    len: u64,
    synced: u64,
}

/// Reason why a log cannot be opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogError {
    /// A disk operation failed.
    Disk(DiskError),
    /// The synced record at this offset is corrupt. Corruption of the records of the last sync
    /// looks like a torn write, and is not reported.
    Corrupt(u64),
}

impl From<DiskError> for LogError {
    fn from(error: DiskError) -> LogError {
        LogError::Disk(error)
    }
}

impl fmt::Display for LogError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LogError::Disk(error) => error.fmt(f),
            LogError::Corrupt(offset) => write!(f, "the record at byte {offset} is corrupt"),
        }
    }
}

impl std::error::Error for LogError {}

fn checksum(offset: u64, synced: u64, body: &[u8]) -> u64 {
    let mut mixer = Mixer::new();
    mixer.pair(offset, synced);
    mixer.bytes(body);
    mixer.finish64()
}

/// Returns the body of a valid record at `offset`, and the synced length in its header.
fn record_at(bytes: &[u8], offset: usize) -> Option<(&[u8], u64)> {
    let words = bytes[offset..].as_chunks().0.first_chunk()?;
    let [sum, len, synced] = words.map(u64::from_le_bytes);
    let body = bytes[offset + HEADER_BYTES..].get(..usize::try_from(len).ok()?)?;
    (sum == checksum(offset as u64, synced, body)).then_some((body, synced))
}

impl RecordLog {
    /// Opens or creates a log, truncates a torn tail, and returns the records, which are then
    /// durable.
    ///
    /// # Errors
    /// If the disk fails, or a synced record is corrupt.
    pub fn open(disk: DiskHandle, file: &str) -> Result<(RecordLog, Vec<Vec<u8>>), LogError> {
        let bytes = match disk.read(file) {
            Err(DiskError::NotFound) => disk.write_at(file, 0, &[]).map(|()| Vec::new()),
            other => other,
        }?;
        let (mut records, mut end) = (Vec::new(), 0);
        while let Some((body, _)) = record_at(&bytes, end) {
            records.push(body.to_vec());
            end += HEADER_BYTES + body.len();
        }
        let len = end as u64;
        // If a valid record further on says that the file was synced beyond this point, the invalid
        // record is corrupt. Otherwise it is a torn tail.
        if (end..bytes.len())
            .any(|offset| record_at(&bytes, offset).is_some_and(|(_, synced)| synced > len))
        {
            return Err(LogError::Corrupt(len));
        }
        if end < bytes.len() {
            disk.set_len(file, len)?;
        }
        // After a crash of the process, the records and the name may be in the page cache only.
        disk.sync(file)?;
        disk.sync_dir()?;
        Ok((RecordLog { disk, file: file.to_string(), len, synced: len }, records))
    }

    /// Appends a record, which is durable after [`RecordLog::sync`].
    ///
    /// # Errors
    /// If the disk fails or is full.
    pub fn append(&mut self, record: &[u8]) -> Result<(), DiskError> {
        let header = [checksum(self.len, self.synced, record), record.len() as u64, self.synced];
        let bytes = [header.map(u64::to_le_bytes).as_flattened(), record].concat();
        self.disk.write_at(&self.file, self.len, &bytes)?;
        self.len += bytes.len() as u64;
        Ok(())
    }

    /// Makes all appended records durable.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn sync(&mut self) -> Result<(), DiskError> {
        self.disk.sync(&self.file).map(|()| self.synced = self.len)
    }
}
