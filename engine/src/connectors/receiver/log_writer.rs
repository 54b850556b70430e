//! The receiver's log file: appends, syncs and compaction.
//!
//! A large log is compacted and [replaced](crate::services::atomic_replace). The new file is read
//! back first, because the old one is the only copy. Writes wait until the replacement is done.

use alloc::vec::Vec;

use stormglass_sim::node::{DiskError, DiskOp, DiskReply, DiskTicket, FileName};
use stormglass_sim::payload::Payload;
use stormglass_sim::sorted::SortedMap;

use super::MAIN;
use super::log::{EncodedFrames, Frame, seal};
use crate::protocol::Cx;
use crate::services::atomic_replace::{FileReplacement, ReplacementCheck, ReplacementProgress};
use crate::services::read_retry::{RereadResult, SuspectRead};

/// Writer of the log file. `T` is the action to take once a write is durable.
#[derive(Clone, Debug)]
pub(crate) struct LogWriter<T> {
    file: FileName,
    /// Pending read of the log at startup.
    reading: Option<DiskTicket>,
    /// Log contents while they are being synced; an earlier incarnation may have crashed before its
    /// sync.
    loaded: Option<(DiskTicket, Payload)>,
    /// Log contents whose tail looks torn, while they are being reread.
    torn: Option<SuspectRead>,
    /// Whether the current rewrite truncates a torn tail. The log is read again afterwards.
    is_truncating: bool,
    /// Action for each pending sync.
    syncing: SortedMap<DiskTicket, T>,
    /// Writes that wait for a rewrite to finish.
    deferred: Vec<(EncodedFrames, T)>,
    rewriting: RewriteState,
    /// Number of frames appended since the last sync was issued.
    unsynced: u64,
    /// Real length of the log in bytes.
    bytes: u64,
    /// Simulated size of the log, which includes tuple values.
    size: u64,
    /// Simulated size after the last rewrite.
    compacted_size: u64,
    /// Size at which the log is rewritten, provided that it has doubled since the last rewrite.
    limit: u64,
}

/// Progress of a log rewrite.
#[derive(Clone, PartialEq, Eq, Debug)]
enum RewriteState {
    Idle,
    /// The rewrite starts as soon as no sync is pending.
    Due,
    InProgress(FileReplacement),
}

/// Outcome of a disk operation on the log.
#[derive(Debug)]
pub(crate) enum LogIoResult<T> {
    /// The log's contents at startup; `None` if there is no log.
    Read(Option<Payload>),
    /// A write is durable, so its action is due.
    Durable(T),
    /// The log was rewritten.
    Rewritten,
    /// No action is needed.
    Nothing,
    /// The durable contents are unknown until the log is read again.
    Failed,
}

impl<T> LogWriter<T> {
    pub(crate) fn new(limit: u64) -> Self {
        LogWriter {
            file: FileName::from("receiver/transactions.log"),
            reading: None,
            loaded: None,
            torn: None,
            is_truncating: false,
            syncing: SortedMap::new(),
            deferred: Vec::new(),
            rewriting: RewriteState::Idle,
            unsynced: 0,
            bytes: 0,
            size: 0,
            compacted_size: 0,
            limit,
        }
    }

    /// Reads the log, and creates it if there is none.
    pub(crate) fn start(&mut self, cx: &mut Cx) {
        self.reading = Some(cx.disk(MAIN, DiskOp::Read { file: self.file.clone() }));
        cx.disk(MAIN, DiskOp::Append { file: self.file.clone(), data: Payload::empty() });
        cx.disk(MAIN, DiskOp::SyncDir);
    }

    /// Whether the log is not yet loaded and known to be durable.
    pub(crate) fn is_reading(&self) -> bool {
        self.reading.is_some() || self.loaded.is_some() || self.is_truncating
    }

    /// Whether the log is being rewritten, or is about to be.
    pub(crate) fn is_rewriting(&self) -> bool {
        self.rewriting != RewriteState::Idle
    }

    /// Appends frames and syncs them. `after_sync` is returned once they are durable.
    pub(crate) fn append_and_sync(&mut self, frames: EncodedFrames, after_sync: T, cx: &mut Cx) {
        if self.is_rewriting() {
            return self.deferred.push((frames, after_sync));
        }
        self.append(frames, cx);
        let ticket = cx.disk(MAIN, DiskOp::Sync { file: self.file.clone() });
        // The disk executes operations in order, so later appends follow this sync.
        self.unsynced = 0;
        self.syncing.insert(ticket, after_sync);
    }

    /// Appends frames that need not be durable.
    pub(crate) fn append(&mut self, frames: EncodedFrames, cx: &mut Cx) {
        assert!(!self.is_reading(), "the log is loaded before it grows");
        assert!(
            !matches!(self.rewriting, RewriteState::InProgress(_)),
            "nothing is appended to a log that is being replaced"
        );
        let EncodedFrames { mut bytes, value_bytes: values } = frames;
        // The first frame after a sync vouches for all before it, but a sync may still fail.
        let unconfirmed = self.unsynced + self.syncing.len() as u64;
        let (count, fingerprint) = seal(&mut bytes, self.bytes, Some(unconfirmed));
        self.unsynced += count;
        let (len, size) = (bytes.len() as u64, bytes.len() as u64 + values);
        (self.bytes, self.size) = (self.bytes + len, self.size + size);
        let data = Payload::with_fingerprint(bytes, fingerprint).with_logical_size(size);
        cx.disk(MAIN, DiskOp::Append { file: self.file.clone(), data });
        if self.rewriting == RewriteState::Idle
            && self.size >= self.limit.max(2 * self.compacted_size)
        {
            self.rewriting = RewriteState::Due;
        }
    }

    /// Whether the caller should now call [`LogWriter::rewrite`].
    pub(crate) fn is_rewrite_due(&self) -> bool {
        self.rewriting == RewriteState::Due && self.syncing.is_empty()
    }

    /// Replaces the log with frames that represent the whole current state.
    pub(crate) fn rewrite(&mut self, frames: &[Frame], cx: &mut Cx) {
        // Add an empty frame, because corruption of the last frame looks like a torn write.
        let end = Frame::CommitReported { ids: Vec::new() };
        let mut all = Frame::encode_all(frames);
        end.append_to(&mut all);
        seal(&mut all.bytes, 0, None);
        let data = Payload::new(all.bytes);
        self.compacted_size = data.size() + all.value_bytes;
        self.replace(data.with_logical_size(self.compacted_size), cx);
    }

    fn replace(&mut self, data: Payload, cx: &mut Cx) {
        assert!(self.syncing.is_empty(), "a rewrite waits for all syncs");
        assert!(
            !matches!(self.rewriting, RewriteState::InProgress(_)),
            "the log is replaced once at a time"
        );
        (self.bytes, self.size, self.unsynced) = (data.bytes().len() as u64, data.size(), 0);
        let (new, file) = (FileName::from("receiver/transactions.new"), self.file.clone());
        let disk = |op| cx.disk(MAIN, op);
        let new = FileReplacement::begin(new, file, data, ReplacementCheck::ReadBack, disk);
        self.rewriting = RewriteState::InProgress(new);
    }

    /// Whether a log's torn tail is really on disk, rather than the result of a bad read. If that
    /// is not yet certain, reads the log again; a differing result is a failure.
    pub(crate) fn confirm_torn_tail(&mut self, log: &Payload, cx: &mut Cx) -> bool {
        let result = SuspectRead::check(self.torn.take(), log);
        if let RereadResult::Retry(misread) = result {
            self.torn = Some(misread);
            self.reading = Some(cx.disk(MAIN, DiskOp::Read { file: self.file.clone() }));
            return false;
        }
        result == RereadResult::Confirmed
    }

    /// Truncates a torn tail, which would hide any later frames, and then reads the log again.
    pub(crate) fn truncate(&mut self, valid_prefix: &[u8], cx: &mut Cx) {
        self.is_truncating = true;
        self.replace(Payload::new(valid_prefix), cx);
    }

    /// Handles a completed disk operation.
    pub(crate) fn on_disk(
        &mut self,
        ticket: DiskTicket,
        result: Result<DiskReply, DiskError>,
        cx: &mut Cx,
    ) -> LogIoResult<T> {
        if self.reading == Some(ticket) {
            self.reading = None;
            return match result {
                Ok(DiskReply::Data(data))
                    if self.torn.as_ref().is_none_or(|t| t.matches(&data)) =>
                {
                    (self.bytes, self.size) = (data.bytes().len() as u64, data.size());
                    if self.torn.is_some() {
                        return LogIoResult::Read(Some(data));
                    }
                    cx.disk(MAIN, DiskOp::Sync { file: self.file.clone() });
                    self.loaded = Some((cx.disk(MAIN, DiskOp::SyncDir), data));
                    LogIoResult::Nothing
                }
                Err(DiskError::NotFound) => LogIoResult::Read(None),
                _ => LogIoResult::Failed,
            };
        }
        let Ok(reply) = result else { return LogIoResult::Failed };
        if let Some((_, log)) = self.loaded.take_if(|(of, _)| *of == ticket) {
            return LogIoResult::Read(Some(log));
        }
        if let RewriteState::InProgress(new) = &mut self.rewriting {
            match new.on_disk(ticket, Ok(&reply), |op| cx.disk(MAIN, op)) {
                ReplacementProgress::Pending => {}
                ReplacementProgress::Failed => return LogIoResult::Failed,
                ReplacementProgress::Done => return self.on_replaced(cx),
            }
        }
        self.syncing.remove(&ticket).map_or(LogIoResult::Nothing, LogIoResult::Durable)
    }

    /// Finishes a rewrite: rereads the log after a truncation, or else appends the deferred writes.
    fn on_replaced(&mut self, cx: &mut Cx) -> LogIoResult<T> {
        self.rewriting = RewriteState::Idle;
        if core::mem::take(&mut self.is_truncating) {
            assert!(self.deferred.is_empty(), "nothing is written before the log is loaded");
            self.reading = Some(cx.disk(MAIN, DiskOp::Read { file: self.file.clone() }));
            return LogIoResult::Nothing;
        }
        for (frames, after_sync) in core::mem::take(&mut self.deferred) {
            self.append_and_sync(frames, after_sync, cx);
        }
        LogIoResult::Rewritten
    }
}
