//! Effects of injected failures on disk operations.
//!
//! A failure is armed first, and then matches later operations by their kind and by a prefix of the
//! file name.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::disk::content::{Content, SECTOR};
use crate::disk::draws::FileDraws;
use crate::disk::files::{Action, DiskResult, Files};
use crate::fault::{ArmedId, DiskFailure};
use crate::node::{DiskError, DiskOp, DiskReply, FileName};
use crate::payload::Payload;
use crate::time::Instant;

/// An armed failure that has matched an operation.
#[derive(Clone, Debug)]
pub(crate) struct MatchedFailure {
    pub(crate) kind: DiskFailure,
    pub(crate) prefix: FileName,
    pub(crate) id: ArmedId,
    pub(crate) draws: FileDraws,
}

/// The wrong location that a misdirected read or write accesses.
struct Location {
    inode: u32,
    offset: u64,
}

/// Keys that keep the random choices of a failure independent of each other.
const BIT: u64 = 1;
const FILE: u64 = 2;
const TARGET_SECTOR: u64 = 3;

impl Action {
    /// Returns the file that the action targets, or the prefix of a listing.
    pub(crate) fn file(&self) -> Option<&FileName> {
        use DiskOp::{Append, List, Read, Remove, Rename, Sync, SyncDir, Write};
        match self {
            Action::Op(Read { file } | Write { file, .. } | Append { file, .. })
            | Action::Op(Sync { file } | Remove { file } | Rename { to: file, .. })
            | Action::WriteAt { file, .. }
            | Action::SetLen { file, .. }
            | Action::ReadAt { file, .. } => Some(file),
            Action::Op(List { prefix }) => Some(prefix),
            Action::Op(SyncDir) => None,
        }
    }

    /// Whether a failure of this kind and prefix applies to the action.
    pub(crate) fn matches(&self, kind: DiskFailure, prefix: &str) -> bool {
        use DiskFailure::{
            CorruptReads, ForgetfulSyncs, Full, LyingSyncs, MisdirectedReads, MisdirectedWrites,
            PhantomWrites, Reads, RottenReads, Syncs, Writes,
        };
        use DiskOp::{Append, List, Read, Remove, Rename, Sync, SyncDir, Write};
        let kinds: &[DiskFailure] = match self {
            Action::Op(List { .. }) | Action::ReadAt { bytes: 0, .. } => &[Reads],
            Action::Op(Read { .. }) | Action::ReadAt { .. } => {
                &[Reads, CorruptReads, RottenReads, MisdirectedReads]
            }
            Action::Op(Write { .. } | Append { .. }) | Action::WriteAt { .. } => {
                &[Writes, Full, PhantomWrites, MisdirectedWrites]
            }
            Action::SetLen { .. } => &[Writes, Full],
            Action::Op(Rename { .. } | Remove { .. }) => &[Writes],
            Action::Op(Sync { .. }) => &[Syncs, LyingSyncs, ForgetfulSyncs],
            Action::Op(SyncDir) => &[Syncs, LyingSyncs],
        };
        let old_name = match self {
            Action::Op(Rename { from, .. }) => Some(from),
            _ => None,
        };
        let has_prefix = |file: Option<&FileName>| file.is_some_and(|f| f.starts_with(prefix));
        // The names that a directory sync covers are known only when it runs.
        let is_targeted =
            matches!(self, Action::Op(SyncDir)) || has_prefix(self.file()) || has_prefix(old_name);
        kinds.contains(&kind) && is_targeted
    }
}

impl Files {
    /// Performs an action with a failure injected. Does nothing and returns `None` if the failure
    /// would have no effect.
    pub(crate) fn perform_faulty(
        &mut self,
        action: &Action,
        failure: &MatchedFailure,
        capacity: u64,
        at: Instant,
    ) -> Option<DiskResult> {
        match failure.kind {
            DiskFailure::Reads | DiskFailure::Writes => Some(Err(DiskError::Io)),
            DiskFailure::Full => Some(Err(DiskError::Full)),
            DiskFailure::Syncs => {
                let applies = action.file().is_some() || self.names_changed(&failure.prefix);
                applies.then_some(Err(DiskError::Io))
            }
            DiskFailure::LyingSyncs => match action.file() {
                Some(file) => self.fake_sync(file).then_some(Ok(DiskReply::Done)),
                None => self.fake_sync_dir(&failure.prefix).then_some(Ok(DiskReply::Done)),
            },
            DiskFailure::ForgetfulSyncs => {
                let file = action.file().expect("syncs of files are about one");
                self.discard_dirty(file).then_some(Err(DiskError::Io))
            }
            DiskFailure::CorruptReads | DiskFailure::MisdirectedReads => {
                let (file, offset, len) = self.requested_range(action)?;
                let right = self.content(file)?.read_range(offset, len)?;
                let wrong = match failure.kind {
                    DiskFailure::CorruptReads => flip_random_bit(&right, failure.draws)?,
                    _ => self.read_padded(
                        &self.wrong_location(failure, file, offset, Content::len)?,
                        len,
                    ),
                };
                (wrong != right).then(|| Ok(DiskReply::Data(Payload::new(wrong))))
            }
            DiskFailure::RottenReads => {
                let (file, offset, len) = self.requested_range(action)?;
                let bit = 8 * offset + failure.draws.below(BIT, (8 * len).max(1));
                let file = file.clone();
                self.content(&file)?.read_range(offset, len)?;
                self.rot_file(&file, bit, at);
                let read = self.content(&file)?.read_range(offset, len)?;
                Some(Ok(DiskReply::Data(Payload::new(read))))
            }
            DiskFailure::PhantomWrites => self.lose_write(action, None, capacity, at),
            DiskFailure::MisdirectedWrites => {
                let file = action.file().expect("writes are about one");
                let offset = self.write_offset(action);
                let location = self.wrong_location(failure, file, offset, Content::durable_len)?;
                self.lose_write(action, Some(location), capacity, at)
            }
        }
    }

    /// Returns the file, offset and length of a read. Returns `None` for a whole-file read of an
    /// empty or missing file.
    fn requested_range<'a>(&self, action: &'a Action) -> Option<(&'a FileName, u64, u64)> {
        match action {
            Action::Op(DiskOp::Read { file }) => {
                let len = self.content(file)?.len();
                (len > 0).then_some((file, 0, len))
            }
            Action::ReadAt { file, offset, bytes } => Some((file, *offset, *bytes)),
            _ => unreachable!("not a read"),
        }
    }

    fn write_offset(&self, action: &Action) -> u64 {
        match action {
            Action::Op(DiskOp::Append { file, .. }) => self.content(file).map_or(0, Content::len),
            Action::WriteAt { offset, .. } => *offset,
            _ => 0,
        }
    }

    /// Picks the target of a misdirected access: the same offset in another file if that is long
    /// enough, otherwise the start of a random other sector.
    fn wrong_location(
        &self,
        failure: &MatchedFailure,
        file: &str,
        offset: u64,
        len: impl Fn(&Content) -> u64,
    ) -> Option<Location> {
        let sector = SECTOR as u64;
        // Number of sectors that can be hit, which excludes the right one.
        let sectors = |name: &str, content: &Content| {
            let total = len(content).div_ceil(sector);
            if name == file { total - u64::from(offset / sector < total) } else { total }
        };
        let candidates: Vec<_> = self
            .with_prefix(&failure.prefix)
            .map(|(name, inode, content)| (name, inode, len(content), sectors(name, content)))
            .filter(|(.., sectors)| *sectors > 0)
            .collect();
        let n = candidates.len() as u64;
        let drawn = (n > 0).then(|| failure.draws.below(FILE, n))?;
        let (name, inode, len, sectors) = candidates[drawn as usize];
        if &**name != file && offset < len {
            return Some(Location { inode, offset });
        }
        let drawn = failure.draws.below(TARGET_SECTOR, sectors);
        // In the same file, step over the sector that was meant.
        let skip = u64::from(&**name == file && drawn >= offset / sector);
        Some(Location { inode, offset: (drawn + skip) * sector })
    }

    /// Reads `len` bytes at a location, padded with zeros past the end of the file.
    fn read_padded(&self, location: &Location, len: u64) -> Vec<u8> {
        let content = self.inode(location.inode);
        let available = content.len().saturating_sub(location.offset).min(len);
        let mut bytes = content.read_range(location.offset, available).expect("it is inside");
        bytes.resize(len as usize, 0);
        bytes
    }

    /// Performs a lost write, or a misdirected one if `target` is set. Returns `None` if the data
    /// is empty or the write would have changed nothing.
    fn lose_write(
        &mut self,
        action: &Action,
        target: Option<Location>,
        capacity: u64,
        at: Instant,
    ) -> Option<DiskResult> {
        let (file, data) = match action {
            Action::Op(DiskOp::Write { file, data } | DiskOp::Append { file, data })
            | Action::WriteAt { file, data, .. } => (file, data),
            _ => unreachable!("not a write"),
        };
        let from = self.write_offset(action);
        let len = data.bytes().len() as u64;
        if len == 0 {
            return None;
        }
        let hit_target =
            target.is_some_and(|p| self.overwrite_durable(p.inode, p.offset, data.bytes(), at));
        let old = self.content(file).map_or(Vec::new(), |content| {
            let available = content.len().saturating_sub(from).min(len);
            content.read_range(from, available).expect("it is inside")
        });
        if old == data.bytes() && !hit_target {
            return None;
        }
        // The write succeeds, but stores the bytes that were there before.
        let mut stale = old;
        stale.resize(len as usize, 0);
        let left = Payload::with_size(stale, data.size());
        let (outcome, _) = self.perform(&with_data(action, left), None, capacity, at);
        if outcome.is_ok() {
            self.record_lost_write(file, from, from + len);
        }
        Some(outcome)
    }
}

/// Returns a copy of a write with its data replaced.
fn with_data(action: &Action, new: Payload) -> Action {
    let mut action = action.clone();
    match &mut action {
        Action::Op(DiskOp::Write { data, .. } | DiskOp::Append { data, .. })
        | Action::WriteAt { data, .. } => *data = new,
        _ => unreachable!("not a write"),
    }
    action
}

fn flip_random_bit(bytes: &[u8], draws: FileDraws) -> Option<Vec<u8>> {
    let mut bytes = bytes.to_vec();
    let bits = 8 * bytes.len() as u64;
    let bit = (bits > 0).then(|| draws.below(BIT, bits))?;
    bytes[bit as usize / 8] ^= 1 << (bit % 8);
    Some(bytes)
}

/// A failure that waits for matching operations.
#[derive(Clone, Debug)]
pub(crate) struct ArmedFailure {
    pub(crate) kind: DiskFailure,
    pub(crate) prefix: FileName,
    /// Number of operations that the failure can still match.
    pub(crate) remaining: u32,
    /// Number of matched operations that have not completed.
    pub(crate) pending: u32,
    /// Operations submitted at or after this time do not match.
    pub(crate) until: Instant,
    pub(crate) id: ArmedId,
}

/// The fault, if any, that applies to an operation.
#[derive(Clone, Debug)]
pub(crate) enum Injection {
    Healthy,
    NoDevice,
    Failure(Arc<MatchedFailure>),
}
