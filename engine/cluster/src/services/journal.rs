//! A write-ahead log: an append-only file of entries that a process replays after a crash.
//!
//! Each frame holds the entries of one sync, and stores its sequence number instead of a file
//! offset. A torn frame stays in the file, and the next frame reuses its number. A gap in the
//! numbers therefore means that a durable frame is corrupt, and the process stays down. A process
//! compacts the file by [replacing](super::atomic_replace) it.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode};
use stormglass_sim::node::{DiskError, DiskOp, DiskReply, DiskTicket, FileName, Lane};
use stormglass_sim::payload::Payload;

use super::atomic_replace::{FileReplacement, ReplacementCheck, ReplacementProgress};
use super::durable_value::UnknownDiskState;
use super::read_retry::{RereadResult, SuspectRead};
use crate::context::Cx;
use crate::model::frame::{FrameEncoder, read_frame};
use crate::probes::Probe;

/// The lane (simulated thread) that receives the results of disk operations.
const MAIN: Lane = Lane(0);
const TYPICAL_FRAME_BYTES: usize = 168;

/// Returns the path of the log of a service that sinks write to.
///
/// The log of the sink system is in `receiver/`: the path keys the random draws of disk faults, so
/// saved cases depend on it.
pub fn service_log(service: &str) -> String {
    let folder = if service == "sink-system" { "receiver" } else { service };
    format!("{folder}/transactions.log")
}

/// A write-ahead log in one file. Call [`Journal::start`] first, and pass every disk event to
/// [`Journal::on_disk`].
#[derive(Clone, Debug, Default)]
pub struct Journal {
    file: FileName,
    /// Number of frames in the file; `None` until it is loaded.
    frames: Option<u64>,
    /// The result of a read that may have been faulty, kept for comparison while the file is read
    /// again.
    suspect: Option<SuspectRead>,
    syncing: Option<DiskTicket>,
    replacement: Option<FileReplacement>,
    /// Size in bytes of the last replacement.
    rewritten_size: u64,
}

/// Result of a disk operation on a journal with entries of the type `E`.
pub enum JournalEvent<E> {
    /// No load or write has finished.
    Nothing,
    /// The file has been loaded. Holds the entries of each frame, in order.
    Loaded(Vec<Vec<E>>),
    /// The last write is durable.
    Synced,
}

impl Journal {
    /// Creates a journal for the file with this path, without accessing the disk.
    pub fn new(file: &str) -> Self {
        Journal { file: file.into(), ..Journal::default() }
    }

    /// Starts loading the file, and creates it if there is none.
    pub fn start(&self, cx: &mut Cx) {
        // An earlier process may have crashed before its sync.
        cx.disk(MAIN, DiskOp::Append { file: self.file.clone(), data: Payload::empty() });
        cx.disk(MAIN, DiskOp::Sync { file: self.file.clone() });
        cx.disk(MAIN, DiskOp::SyncDir);
        cx.disk(MAIN, DiskOp::Read { file: self.file.clone() });
    }

    /// Whether the file is loaded.
    pub const fn is_ready(&self) -> bool {
        self.frames.is_some()
    }

    /// Whether a write or a rewrite is in progress. No other may start until it is durable.
    pub const fn is_syncing(&self) -> bool {
        self.syncing.is_some() || self.is_rewriting()
    }

    /// Whether a [`Journal::rewrite`] is in progress.
    pub const fn is_rewriting(&self) -> bool {
        self.replacement.is_some()
    }

    /// Returns the simulated size in bytes of the last rewrite; 0 if this process has made none.
    pub const fn rewritten_size(&self) -> u64 {
        self.rewritten_size
    }

    /// Like [`Journal::write`], but the entries replace all earlier ones. The new file is read back
    /// first, because the old one is the only copy.
    ///
    /// # Panics
    /// If a write is in progress.
    pub fn rewrite<E: Encode>(&mut self, entries: &[E], extra_bytes: u64, cx: &mut Cx) {
        assert!(!self.is_syncing(), "one frame is synced at a time");
        let frame = |offset, entries: &[E]| {
            FrameEncoder { file: 0, offset }.next_frame(0, |out| entries.put(out))
        };
        // An empty frame follows, because corruption of the last frame looks like a torn write.
        let bytes = [frame(0, entries), frame(1, &[])].concat();
        (self.frames, self.rewritten_size) = (Some(2), bytes.len() as u64 + extra_bytes);
        let data = Payload::with_size(bytes, self.rewritten_size);
        let (new, file) = (format!("{}.new", self.file).as_str().into(), self.file.clone());
        let check = ReplacementCheck::ReadBack;
        self.replacement =
            Some(FileReplacement::begin(new, file, data, check, |op| cx.disk(MAIN, op)));
    }

    /// Appends entries as one frame, and syncs it. `extra_bytes` is added to the simulated size,
    /// for data that the entries represent but do not contain.
    ///
    /// # Panics
    /// If the file is not loaded yet, or a write is in progress.
    pub fn write<E: Encode>(&mut self, entries: &[E], extra_bytes: u64, cx: &mut Cx) {
        assert!(!self.is_syncing(), "one frame is synced at a time");
        let frames = self.frames.as_mut().expect("the file is loaded before it grows");
        let mut encoder = FrameEncoder { file: 0, offset: *frames };
        let bytes = encoder.next_frame(TYPICAL_FRAME_BYTES, |out| entries.put(out));
        *frames += 1;
        let size = bytes.len() as u64 + extra_bytes;
        let data = Payload::with_size(bytes, size);
        cx.disk(MAIN, DiskOp::Append { file: self.file.clone(), data });
        self.syncing = Some(cx.disk(MAIN, DiskOp::Sync { file: self.file.clone() }));
    }

    /// Handles a completed disk operation. The process must have no other file.
    ///
    /// # Errors
    /// If the operation failed or the file is corrupt; the process must restart.
    pub fn on_disk<E: Decode>(
        &mut self,
        ticket: DiskTicket,
        result: Result<&DiskReply, &DiskError>,
        cx: &mut Cx,
    ) -> Result<JournalEvent<E>, UnknownDiskState> {
        if let Some(replacement) = &mut self.replacement {
            return match replacement.on_disk(ticket, result, |op| cx.disk(MAIN, op)) {
                ReplacementProgress::Pending => Ok(JournalEvent::Nothing),
                ReplacementProgress::Failed => Err(UnknownDiskState),
                ReplacementProgress::Done => {
                    self.replacement = None;
                    cx.probe(Probe::LogRewritten);
                    Ok(JournalEvent::Synced)
                }
            };
        }
        let DiskReply::Data(file) = result.map_err(|_| UnknownDiskState)? else {
            let synced = self.syncing.take_if(|sync| *sync == ticket);
            return Ok(synced.map_or(JournalEvent::Nothing, |_| JournalEvent::Synced));
        };
        let (frames, is_clean) = split_frames(file.bytes());
        // A misdirected read can return an unfinished replacement, or its first frame: intact, but
        // never committed.
        let may_be_replacement = match frames[..] {
            [_] => true,
            [_, (_, last)] => Vec::<E>::decode(last).is_some_and(|entries| entries.is_empty()),
            _ => false,
        };
        // Read the file again before trusting suspicious contents.
        if !is_clean || may_be_replacement {
            let before = self.suspect.take().filter(|before| !is_clean || before.matches(file));
            match SuspectRead::check(before, file) {
                RereadResult::Retry(suspect) => {
                    cx.probe(Probe::FileReread);
                    self.suspect = Some(suspect);
                    cx.disk(MAIN, DiskOp::Read { file: self.file.clone() });
                    return Ok(JournalEvent::Nothing);
                }
                RereadResult::Differs => return Err(UnknownDiskState),
                RereadResult::Confirmed => {}
            }
        }
        let decode = |(expected, (number, body)): (u64, &(u64, &[u8]))| {
            Vec::<E>::decode(body).filter(|_| *number == expected)
        };
        let Some(frames) = (0..).zip(&frames).map(decode).collect::<Option<Vec<_>>>() else {
            cx.probe(Probe::LogRotten);
            return Err(UnknownDiskState);
        };
        (self.frames, self.suspect) = (Some(frames.len() as u64), None);
        Ok(JournalEvent::Loaded(frames))
    }
}

/// Returns the intact frames with their numbers, and whether the file consists of exactly the
/// frames from 0 on.
fn split_frames(bytes: &[u8]) -> (Vec<(u64, &[u8])>, bool) {
    let (mut frames, mut offset, mut is_clean) = (Vec::new(), 0, true);
    while offset < bytes.len() {
        match read_frame(0, bytes, offset) {
            Some((number, body, end)) => {
                is_clean &= number == frames.len() as u64;
                frames.push((number, body));
                offset = end;
            }
            // Skip torn or corrupt bytes until the next intact frame.
            None => (offset, is_clean) = (offset + 1, false),
        }
    }
    (frames, is_clean)
}
