//! A value that a service stores in one small file, which is [replaced](super::atomic_replace) as a
//! whole.
//!
//! At startup the service reads the file, removes any leftover temporary file, and syncs the
//! directory before it uses the value.

use stormglass_api::codec::{Decode, Encode};
use stormglass_sim::node::{DiskError, DiskOp, DiskReply, DiskTicket, FileName, Lane};
use stormglass_sim::payload::Payload;

use super::atomic_replace::{FileReplacement, ReplacementCheck, ReplacementProgress};
use crate::context::Cx;
use crate::model::frame::{FrameEncoder, read_frame};

const MAIN: Lane = Lane(0);

/// A value stored in a file.
#[derive(Clone, Debug, Default)]
pub struct DurableValue<T> {
    file: FileName,
    temp_file: FileName,
    value: T,
    /// Pending disk operation at startup.
    loading: Option<(DiskTicket, LoadStep<T>)>,
    writing: Option<(FileReplacement, T)>,
}

/// Step of loading a file. The later ones hold the value that was read.
#[derive(Clone, Debug)]
enum LoadStep<T> {
    Read,
    RemoveTempFile(T),
    SyncDir(T),
}

/// Error after which the durable value is unknown until the file is read again.
#[derive(Debug)]
pub struct UnknownDiskState;

impl<T: Encode + Decode + Default> DurableValue<T> {
    /// Creates a value stored in `file`. Call [`DurableValue::start`] before anything else.
    pub fn new(file: &str, temp_file: &str) -> Self {
        DurableValue {
            file: FileName::from(file),
            temp_file: FileName::from(temp_file),
            ..DurableValue::default()
        }
    }

    /// Starts loading the file.
    ///
    /// # Panics
    /// If a load or a write is in progress.
    pub fn start(&mut self, cx: &mut Cx) {
        assert!(self.is_ready() && !self.is_writing(), "a value is loaded once, before any write");
        self.loading =
            Some((cx.disk(MAIN, DiskOp::Read { file: self.file.clone() }), LoadStep::Read));
    }

    /// Whether the file is loaded and durable.
    pub const fn is_ready(&self) -> bool {
        self.loading.is_none()
    }

    /// Whether a write is in progress.
    pub const fn is_writing(&self) -> bool {
        self.writing.is_some()
    }

    /// Returns the durable value, or the default until one has been loaded or written.
    pub const fn get(&self) -> &T {
        &self.value
    }

    /// Returns the value that is being written, or else the durable one.
    pub fn newest(&self) -> &T {
        self.writing.as_ref().map_or(&self.value, |(_, value)| value)
    }

    /// Starts writing a new value.
    ///
    /// # Panics
    /// If the file is still being loaded, or another write is in progress.
    pub fn write(&mut self, value: T, cx: &mut Cx) {
        assert!(self.is_ready(), "a value is loaded before it is replaced");
        assert!(!self.is_writing(), "one write is in progress at a time");
        let disk = |op| cx.disk(MAIN, op);
        let (temp, file) = (self.temp_file.clone(), self.file.clone());
        let replacement =
            FileReplacement::begin(temp, file, encode(&value), ReplacementCheck::Synced, disk);
        self.writing = Some((replacement, value));
    }

    /// Handles a completed disk operation. Returns the previous value if a new one has become
    /// durable.
    ///
    /// # Errors
    /// If the operation failed or the file is corrupt; the process must restart.
    pub fn on_disk(
        &mut self,
        ticket: DiskTicket,
        result: Result<&DiskReply, &DiskError>,
        cx: &mut Cx,
    ) -> Result<Option<T>, UnknownDiskState> {
        if let Some((_, step)) = self.loading.take_if(|(awaited, _)| *awaited == ticket) {
            match (step, result) {
                (LoadStep::Read, Ok(DiskReply::Data(data))) => {
                    let loaded = decode(data.bytes()).ok_or(UnknownDiskState)?;
                    let remove = DiskOp::Remove { file: self.temp_file.clone() };
                    self.loading = Some((cx.disk(MAIN, remove), LoadStep::RemoveTempFile(loaded)));
                }
                (LoadStep::Read, Err(DiskError::NotFound)) => {}
                // The temporary file existed, so a misdirected read may have returned its intact
                // but uncommitted contents. Read again.
                (LoadStep::RemoveTempFile(_), Ok(_)) => self.start(cx),
                (LoadStep::RemoveTempFile(loaded), Err(DiskError::NotFound)) => {
                    // An earlier incarnation may have crashed before the file's name was durable.
                    self.loading =
                        Some((cx.disk(MAIN, DiskOp::SyncDir), LoadStep::SyncDir(loaded)));
                }
                (LoadStep::SyncDir(loaded), Ok(_)) => {
                    return Ok(Some(core::mem::replace(&mut self.value, loaded)));
                }
                _ => return Err(UnknownDiskState),
            }
            return Ok(None);
        }
        if result.is_err() {
            return Err(UnknownDiskState);
        }
        let Some((mut replacement, value)) = self.writing.take() else { return Ok(None) };
        match replacement.on_disk(ticket, result, |op| cx.disk(MAIN, op)) {
            ReplacementProgress::Pending => self.writing = Some((replacement, value)),
            ReplacementProgress::Failed => return Err(UnknownDiskState),
            ReplacementProgress::Done => {
                return Ok(Some(core::mem::replace(&mut self.value, value)));
            }
        }
        Ok(None)
    }
}

/// Encodes a value as one frame.
fn encode(value: &impl Encode) -> Payload {
    Payload::new(FrameEncoder::default().next_frame(0, |out| value.put(out)))
}

fn decode<T: Decode>(bytes: &[u8]) -> Option<T> {
    let (_, body, end) = read_frame(0, bytes, 0)?;
    T::decode(body).filter(|_| end == bytes.len())
}

#[cfg(test)]
mod tests;
