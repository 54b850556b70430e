//! A value that a service keeps in one small file, which is [replaced](super::atomic_replace) as a whole.

use stormglass_sim::node::{DiskError, DiskOp, DiskReply, DiskTicket, FileName, Lane};
use stormglass_sim::payload::Payload;

use super::atomic_replace::{Replacement, ReplacementProgress, ReplacementProof};
use crate::model::codec::{Decode, Encode};
use crate::model::frame::{Frames, frame};
use crate::protocol::Cx;

const MAIN: Lane = Lane(0);

/// The value, as far as it is durable.
#[derive(Clone, Debug)]
pub(crate) struct KeptValue<T> {
    file: FileName,
    /// The name of a file that is being written.
    new: FileName,
    kept: T,
    /// The read of the file at the start; none once it is answered.
    reading: Option<DiskTicket>,
    /// What was read, and whose name is being made durable.
    found: Option<(DiskTicket, T)>,
    writing: Option<(Replacement, T)>,
}

/// What is durable is unknown: only reading the file again can tell.
#[derive(Debug)]
pub(crate) struct Unknown;

impl<T: Encode + Decode + Default> KeptValue<T> {
    /// A value in a file of this name. Call [`KeptValue::start`] before anything else.
    pub(crate) fn new(file: &str, new: &str) -> Self {
        KeptValue {
            file: FileName::from(file),
            new: FileName::from(new),
            kept: T::default(),
            reading: None,
            found: None,
            writing: None,
        }
    }

    /// Reads the file.
    pub(crate) fn start(&mut self, cx: &mut Cx) {
        self.reading = Some(cx.disk(MAIN, DiskOp::Read { file: self.file.clone() }));
    }

    /// Whether the file has been read, and what was read is durable.
    pub(crate) const fn is_ready(&self) -> bool {
        self.reading.is_none() && self.found.is_none()
    }

    /// Whether another value is being written.
    pub(crate) const fn is_writing(&self) -> bool {
        self.writing.is_some()
    }

    /// The value that is durable.
    pub(crate) const fn get(&self) -> &T {
        &self.kept
    }

    /// The value that is being written, or else the one that is durable.
    pub(crate) fn newest(&self) -> &T {
        self.writing.as_ref().map_or(&self.kept, |(_, value)| value)
    }

    /// Writes another value, one at a time.
    pub(crate) fn write(&mut self, value: T, cx: &mut Cx) {
        self.replace(encode(&value), value, cx);
    }

    /// The same for a value that stands for more bytes, which take their time on the disk, too.
    pub(crate) fn write_with(&mut self, value: T, bytes: u64, cx: &mut Cx) {
        let data = encode(&value);
        let size = data.size() + bytes;
        self.replace(data.weighed(size), value, cx);
    }

    fn replace(&mut self, data: Payload, value: T, cx: &mut Cx) {
        let disk = |op| cx.disk(MAIN, op);
        let (new, file) = (self.new.clone(), self.file.clone());
        let file = Replacement::begin(new, file, data, ReplacementProof::Synced, disk);
        self.writing = Some((file, value));
    }

    /// A disk operation is done. Returns the value before, if another one is durable now.
    ///
    /// # Errors
    /// If it failed: the process must start again.
    pub(crate) fn on_disk(
        &mut self,
        ticket: DiskTicket,
        result: Result<&DiskReply, &DiskError>,
        cx: &mut Cx,
    ) -> Result<Option<T>, Unknown> {
        if self.reading.take_if(|of| *of == ticket).is_some() {
            match result {
                Ok(DiskReply::Data(data)) => {
                    let found = decode(data.bytes()).ok_or(Unknown)?;
                    // An earlier life may have died before the file's name was durable.
                    self.found = Some((cx.disk(MAIN, DiskOp::SyncDir), found));
                }
                Err(DiskError::NotFound) => {}
                _ => return Err(Unknown),
            }
            return Ok(None);
        }
        if result.is_err() {
            return Err(Unknown);
        }
        if let Some((_, found)) = self.found.take_if(|(of, _)| *of == ticket) {
            return Ok(Some(core::mem::replace(&mut self.kept, found)));
        }
        let Some((mut file, value)) = self.writing.take() else { return Ok(None) };
        match file.on_disk(ticket, result, |op| cx.disk(MAIN, op)) {
            ReplacementProgress::More => self.writing = Some((file, value)),
            ReplacementProgress::Failed => return Err(Unknown),
            ReplacementProgress::Done => {
                return Ok(Some(core::mem::replace(&mut self.kept, value)));
            }
        }
        Ok(None)
    }
}

/// Its frame.
fn encode(value: &impl Encode) -> Payload {
    Payload::new(Frames::default().next(0, |out| value.put(out)))
}

fn decode<T: Decode>(bytes: &[u8]) -> Option<T> {
    let (_, body, end) = frame(0, bytes, 0)?;
    T::decode(body).filter(|_| end == bytes.len())
}

#[cfg(test)]
mod tests;
