//! The log-and-snapshot store: a file of frames on the local disk, for one attempt of one task.
//!
//! The first frame holds the initial state. Each later frame holds the changes of one executed
//! batch or a checkpoint marker. [Frames](FrameEncoder) are appended without waiting for the disk.
//! A lost or torn frame ends the log, even if valid frames follow.
//!
//! A checkpoint can be restored from a log that contains its marker: the frames up to the marker
//! are replayed, and later ones are ignored. When the changes outgrow the state, the log is
//! compacted: a new file is written next to it, synced, and renamed.
//!
//! Logical bytes are the size that the simulation charges for data, which can exceed its real
//! length.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::storage_engine::{EntryChange, StoredEntry};
use stormglass_cluster::model::frame::{FrameEncoder, read_frame};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::payload::Payload;

use super::CheckpointMarker;

#[cfg(test)]
mod tests;

/// A checkpoint marker and the opaque bytes that are stored with it.
pub type MarkerRecord = (CheckpointMarker, Vec<u8>);

#[derive(Encode, Decode)]
enum FrameBody {
    /// Initial state of the file, and the checkpoint that it belongs to, if any.
    Base(Option<MarkerRecord>, Vec<StoredEntry>),
    Changes(Vec<EntryChange>),
    Mark(MarkerRecord),
}

/// Writes the frames of one file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Log {
    frames: FrameEncoder,
    /// Logical bytes of the first frame.
    base_bytes: u64,
    /// Logical bytes of all frames of changes.
    changed_bytes: u64,
}

impl Log {
    /// Starts a log in `file` and returns it with the file's first frame. `entries` are the state
    /// at `marker`, or the task's initial state if that is `None`. `state_size` is their size in
    /// logical bytes.
    pub fn begin(
        file: &str,
        marker: Option<MarkerRecord>,
        entries: Vec<StoredEntry>,
        state_size: u64,
    ) -> (Self, Payload) {
        let frames = FrameEncoder { file: fingerprint(file.as_bytes()), offset: 0 };
        let mut log = Log { frames, base_bytes: 0, changed_bytes: 0 };
        let frame = log.frame(&FrameBody::Base(marker, entries), state_size);
        log.base_bytes = frame.size();
        (log, frame)
    }

    /// Returns the frame to append for the changes of a batch, which have `size` logical bytes.
    pub fn changes_frame(&mut self, changes: Vec<EntryChange>, size: u64) -> Payload {
        let frame = self.frame(&FrameBody::Changes(changes), size);
        self.changed_bytes += frame.size();
        frame
    }

    /// Length of the file in bytes.
    pub fn bytes(&self) -> u64 {
        self.frames.offset
    }

    /// Returns the frame to append for a checkpoint marker.
    pub fn marker_frame(&mut self, marker: MarkerRecord) -> Payload {
        self.frame(&FrameBody::Mark(marker), 0)
    }

    /// Whether the changes exceed both the initial state and a minimum size.
    pub fn needs_compaction(&self) -> bool {
        const MIN_BYTES: u64 = 64 * 1024;
        self.changed_bytes > self.base_bytes.max(MIN_BYTES)
    }

    /// Encodes a frame. The logical size is the larger of its length and `weight`.
    fn frame(&mut self, body: &FrameBody, weight: u64) -> Payload {
        let out = self.frames.next_frame(0, |out| body.put(out));
        let weight = weight.max(out.len() as u64);
        Payload::with_size(out, weight)
    }
}

/// The point up to which a log is replayed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReplayTarget {
    /// The frame with this marker.
    At(CheckpointMarker),
    /// The last valid frame. The resulting state need not match any checkpoint.
    Newest,
}

/// Replays the contents of `file` up to `target`. Returns the entries in key order and the bytes
/// stored with the last marker replayed, or `None` if the log does not reach `target`.
pub fn recover(
    file: &str,
    contents: &[u8],
    target: ReplayTarget,
) -> Option<(Vec<StoredEntry>, Vec<u8>)> {
    let file = fingerprint(file.as_bytes());
    let (mut position, mut state, mut marker_data) = (0, BTreeMap::new(), Vec::new());
    while let Some((offset, body, end)) = read_frame(file, contents, position)
        && offset == position as u64
    {
        let marker = match FrameBody::decode(body)? {
            FrameBody::Base(record, entries) if position == 0 => {
                state.extend(entries);
                record
            }
            FrameBody::Changes(changes) if position > 0 => {
                for EntryChange { key, value } in changes {
                    match value {
                        Some(value) => state.insert(key, value),
                        None => state.remove(&key),
                    };
                }
                None
            }
            FrameBody::Mark(record) if position > 0 => Some(record),
            _ => return None,
        };
        if let Some((mark, data)) = marker {
            marker_data = data;
            if target == ReplayTarget::At(mark) {
                return Some((state.into_iter().collect(), marker_data));
            }
        }
        position = end;
    }
    (target == ReplayTarget::Newest && position > 0)
        .then(|| (state.into_iter().collect(), marker_data))
}
