//! The receiver's log as a file: what is in order and durable, and its rewriting.
//!
//! A log that has grown is rewritten without what is over, and
//! [replaced](crate::services::atomic_replace): the new file is read back first, for the old one is the
//! only copy. Until that is done, what is to be written waits.

use alloc::vec::Vec;

use stormglass_sim::node::{DiskError, DiskOp, DiskReply, DiskTicket, FileName};
use stormglass_sim::payload::Payload;
use stormglass_sim::sorted::SortedMap;

use super::MAIN;
use super::log::{EncodedFrames, Frame, seal};
use crate::protocol::Cx;
use crate::services::atomic_replace::{Replacement, ReplacementProgress, ReplacementProof};
use crate::services::read_retry::{Misread, SecondReading};

/// The log's file; `T` is what follows when something is durable.
#[derive(Clone, Debug)]
pub(crate) struct Writer<T> {
    file: FileName,
    /// The read of the log at the start; none once it is answered.
    reading: Option<DiskTicket>,
    /// What was read, and is being made durable: an earlier life may have died before its sync.
    found: Option<(DiskTicket, Payload)>,
    /// What was read, seems to be torn at its end, and is read again.
    torn: Option<Misread>,
    /// The rewriting under way cuts a torn end off: the log is read when it is done.
    cutting: bool,
    /// What to do when a sync is done.
    syncing: SortedMap<DiskTicket, T>,
    /// What waits for the end of a rewriting.
    held: Vec<(EncodedFrames, T)>,
    rewriting: Rewriting,
    /// Frames in the log after the last sync that was asked for.
    unsynced: u64,
    /// Bytes in the log, the size that they weigh, and that of the last rewriting.
    bytes: u64,
    size: u64,
    rewritten: u64,
    /// The log is rewritten when it has so many bytes, and at least twice those of the last time.
    limit: u64,
}

/// How far the rewriting of the log has come.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Rewriting {
    No,
    /// As soon as nothing is on its way to the disk.
    Due,
    UnderWay(Replacement),
}

/// What a disk operation brought.
#[derive(Debug)]
pub(crate) enum Done<T> {
    /// The log's contents at the start; none if there is none.
    Read(Option<Payload>),
    /// Something is durable.
    Durable(T),
    /// The log was rewritten.
    Rewritten,
    /// Nothing that concerns anybody.
    Nothing,
    /// What is durable is unknown now: only reading the log again can tell.
    Failed,
}

impl<T> Writer<T> {
    pub(crate) fn new(limit: u64) -> Self {
        Writer {
            file: FileName::from("receiver/transactions.log"),
            reading: None,
            found: None,
            torn: None,
            cutting: false,
            syncing: SortedMap::new(),
            held: Vec::new(),
            rewriting: Rewriting::No,
            unsynced: 0,
            bytes: 0,
            size: 0,
            rewritten: 0,
            limit,
        }
    }

    /// Reads the log, and creates it if there is none.
    pub(crate) fn start(&mut self, cx: &mut Cx) {
        self.reading = Some(cx.disk(MAIN, DiskOp::Read { file: self.file.clone() }));
        cx.disk(MAIN, DiskOp::Append { file: self.file.clone(), data: Payload::empty() });
        cx.disk(MAIN, DiskOp::SyncDir);
    }

    /// Whether the log has not been read yet, or what was read is not known to be durable.
    pub(crate) fn is_reading(&self) -> bool {
        self.reading.is_some() || self.found.is_some() || self.cutting
    }

    /// Whether the log is being rewritten, or is about to be.
    pub(crate) fn is_rewriting(&self) -> bool {
        self.rewriting != Rewriting::No
    }

    /// Appends frames and syncs them; `then` follows.
    pub(crate) fn log(&mut self, frames: EncodedFrames, then: T, cx: &mut Cx) {
        if self.is_rewriting() {
            return self.held.push((frames, then));
        }
        self.note(frames, cx);
        let ticket = cx.disk(MAIN, DiskOp::Sync { file: self.file.clone() });
        // the disk does one thing after the other: what comes now is written after that
        self.unsynced = 0;
        self.syncing.insert(ticket, then);
    }

    /// Appends frames that need not be durable.
    pub(crate) fn note(&mut self, frames: EncodedFrames, cx: &mut Cx) {
        let EncodedFrames { mut bytes, values } = frames;
        // The first frame after a sync vouches for all before it, but a sync may still fail.
        let doubtful = self.unsynced + self.syncing.len() as u64;
        let (count, print) = seal(&mut bytes, self.bytes, Some(doubtful));
        self.unsynced += count;
        let (len, size) = (bytes.len() as u64, bytes.len() as u64 + values);
        (self.bytes, self.size) = (self.bytes + len, self.size + size);
        let data = Payload::vouched(bytes, print).weighed(size);
        cx.disk(MAIN, DiskOp::Append { file: self.file.clone(), data });
        if self.rewriting == Rewriting::No && self.size >= self.limit.max(2 * self.rewritten) {
            self.rewriting = Rewriting::Due;
        }
    }

    /// Whether the time has come to [`Writer::rewrite`].
    pub(crate) fn wants_rewriting(&self) -> bool {
        self.rewriting == Rewriting::Due && self.syncing.is_empty()
    }

    /// Replaces the log by frames that say all that still counts.
    pub(crate) fn rewrite(&mut self, frames: &[Frame], cx: &mut Cx) {
        // One more, which says nothing: the last one could not be told from a torn one.
        let end = Frame::Shown { ids: Vec::new() };
        let mut all = Frame::encode_all(frames);
        end.append_to(&mut all);
        seal(&mut all.bytes, 0, None);
        let data = Payload::new(all.bytes);
        self.rewritten = data.size() + all.values;
        self.replace(data.weighed(self.rewritten), cx);
    }

    fn replace(&mut self, data: Payload, cx: &mut Cx) {
        (self.bytes, self.size, self.unsynced) = (data.bytes().len() as u64, data.size(), 0);
        let (new, file) = (FileName::from("receiver/transactions.new"), self.file.clone());
        let disk = |op| cx.disk(MAIN, op);
        let new = Replacement::begin(new, file, data, ReplacementProof::ReadBack, disk);
        self.rewriting = Rewriting::UnderWay(new);
    }

    /// Whether a log whose end seems to be torn is there like that: what is misread looks torn,
    /// too. If that is not known it is read again; another reading that differs is a failure.
    pub(crate) fn is_sure(&mut self, log: &Payload, cx: &mut Cx) -> bool {
        let look = Misread::look(self.torn.take(), log);
        if let SecondReading::Again(misread) = look {
            self.torn = Some(misread);
            self.reading = Some(cx.disk(MAIN, DiskOp::Read { file: self.file.clone() }));
            return false;
        }
        look == SecondReading::Sure
    }

    /// Cuts a torn frame off the log's end, behind which nothing would be found again; then the log
    /// is read anew.
    pub(crate) fn cut(&mut self, whole: &[u8], cx: &mut Cx) {
        self.cutting = true;
        self.replace(Payload::new(whole), cx);
    }

    /// A disk operation is done.
    pub(crate) fn done(
        &mut self,
        ticket: DiskTicket,
        result: Result<DiskReply, DiskError>,
        cx: &mut Cx,
    ) -> Done<T> {
        if self.reading == Some(ticket) {
            self.reading = None;
            return match result {
                Ok(DiskReply::Data(data)) if self.torn.as_ref().is_none_or(|t| t.is(&data)) => {
                    (self.bytes, self.size) = (data.bytes().len() as u64, data.size());
                    if self.torn.is_some() {
                        return Done::Read(Some(data));
                    }
                    cx.disk(MAIN, DiskOp::Sync { file: self.file.clone() });
                    self.found = Some((cx.disk(MAIN, DiskOp::SyncDir), data));
                    Done::Nothing
                }
                Err(DiskError::NotFound) => Done::Read(None),
                _ => Done::Failed,
            };
        }
        let Ok(reply) = result else { return Done::Failed };
        if let Some((_, log)) = self.found.take_if(|(of, _)| *of == ticket) {
            return Done::Read(Some(log));
        }
        if let Rewriting::UnderWay(new) = &mut self.rewriting {
            match new.on_disk(ticket, Ok(&reply), |op| cx.disk(MAIN, op)) {
                ReplacementProgress::More => {}
                ReplacementProgress::Failed => return Done::Failed,
                ReplacementProgress::Done => return self.replaced(cx),
            }
        }
        self.syncing.remove(&ticket).map_or(Done::Nothing, Done::Durable)
    }

    /// The log is the new file: it is read if it was cut, and what has waited is written.
    fn replaced(&mut self, cx: &mut Cx) -> Done<T> {
        self.rewriting = Rewriting::No;
        if core::mem::take(&mut self.cutting) {
            self.reading = Some(cx.disk(MAIN, DiskOp::Read { file: self.file.clone() }));
            return Done::Nothing;
        }
        for (frames, then) in core::mem::take(&mut self.held) {
            self.log(frames, then, cx);
        }
        Done::Rewritten
    }
}
