//! The file system of one disk: cached and durable contents and directory entries.
//!
//! A change is visible at once, but survives a power loss for certain only after a sync: of the
//! file for its contents, and of the directory for its name. A lying sync reports success without
//! making anything durable.
//!
//! When a fault destroys data that was reported as durable, a *data loss* is recorded.

use alloc::vec::Vec;

use crate::disk::content::{Content, claim_survived};
use crate::disk::data_loss::DataLossLog;
use crate::disk::draws::FileDraws;
use crate::disk::failure::MatchedFailure;
use crate::draw::rng::Draws;
use crate::fault::{DataLoss, DataLossKind, PowerLoss};
use crate::node::{DiskError, DiskOp, DiskReply, FileName};
use crate::payload::Payload;
use crate::sorted::SortedMap;
use crate::time::Instant;

pub(crate) type DiskResult = Result<DiskReply, DiskError>;

/// An operation on a disk, from the asynchronous or the blocking API.
#[derive(Clone, Debug)]
pub(crate) enum Action {
    Op(DiskOp),
    WriteAt {
        file: FileName,
        offset: u64,
        data: Payload,
    },
    SetLen {
        file: FileName,
        len: u64,
    },
    /// A blocking read of `bytes` bytes. With zero bytes, it is a query for the file's length.
    ReadAt {
        file: FileName,
        offset: u64,
        bytes: u64,
    },
}

impl Action {
    fn is_read_only(&self) -> bool {
        matches!(
            self,
            Action::ReadAt { .. } | Action::Op(DiskOp::Read { .. } | DiskOp::List { .. })
        )
    }

    /// Returns the number of bytes that the device transfers for this operation.
    pub(crate) fn transfer_size(&self, files: &Files) -> u64 {
        match self {
            Action::Op(DiskOp::Read { file }) => files.content(file).map_or(0, Content::size),
            Action::Op(DiskOp::Write { data, .. } | DiskOp::Append { data, .. })
            | Action::WriteAt { data, .. } => data.size(),
            Action::ReadAt { bytes, .. } => *bytes,
            Action::Op(_) | Action::SetLen { .. } => 0,
        }
    }
}

/// A directory change that is not durable yet.
#[derive(Clone, Debug)]
enum DirChange {
    Create { name: FileName, inode: u32 },
    Rename { from: FileName, to: FileName, inode: u32 },
    Remove { name: FileName },
}

impl DirChange {
    /// Returns the name that the change adds or removes.
    fn name(&self) -> &FileName {
        match self {
            DirChange::Create { name, .. } | DirChange::Remove { name } => name,
            DirChange::Rename { to, .. } => to,
        }
    }

    /// Whether the old or the new name starts with `prefix`.
    fn matches_prefix(&self, prefix: &str) -> bool {
        let from = match self {
            DirChange::Rename { from, .. } => Some(from),
            _ => None,
        };
        self.name().starts_with(prefix) || from.is_some_and(|f| f.starts_with(prefix))
    }
}

/// Numbers of bytes and directory changes that a power loss destroyed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Losses {
    pub(crate) bytes: u64,
    pub(crate) names: u64,
    /// Whether the disk had any unsynced data or directory change.
    pub(crate) had_unsynced: bool,
}

#[derive(Clone, Debug)]
struct Inode {
    content: Content,
    /// Number of its names in the page cache.
    links: u32,
    /// Number of operations and faults that may have changed its contents or names.
    edits: u64,
}

/// Identifies the name and contents of a file at one time, on one machine.
#[derive(Clone, Copy, Debug)]
pub struct FileVersion {
    inode: u32,
    edits: u64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Files {
    inodes: SortedMap<u32, Inode>,
    names: SortedMap<FileName, u32>,
    durable_names: SortedMap<FileName, u32>,
    /// Unsynced directory changes, each with whether a lying sync reported it as durable.
    changes: Vec<(DirChange, bool)>,
    next_inode: u32,
    /// Logical bytes of all inodes.
    used: u64,
    /// Number of operations that may have changed a file or a name.
    edits: u64,
    loss_log: DataLossLog,
}

impl Files {
    pub(crate) fn used(&self) -> u64 {
        self.used
    }

    pub(crate) fn edits(&self) -> u64 {
        self.edits
    }

    pub(crate) fn content(&self, file: &str) -> Option<&Content> {
        Some(&self.inodes.get(self.names.get(file)?)?.content)
    }

    /// Returns the checksum of a file, and the version that has it.
    pub(crate) fn checksum(&self, file: &str) -> Option<(u64, FileVersion)> {
        let inode = *self.names.get(file)?;
        let Inode { content, edits, .. } = self.inodes.get(&inode)?;
        Some((content.checksum(), FileVersion { inode, edits: *edits }))
    }

    pub(crate) fn is_unchanged(&self, version: FileVersion) -> bool {
        self.inodes.get(&version.inode).is_some_and(|inode| inode.edits == version.edits)
    }

    /// Returns the durable contents under a durable name, which survive any power loss.
    pub(crate) fn durable(&self, file: &str) -> Option<Payload> {
        self.inodes.get(self.durable_names.get(file)?).map(|inode| inode.content.durable())
    }

    /// Performs an action, altered by `failure` if there is one. Also returns whether the failure
    /// took effect.
    pub(crate) fn perform(
        &mut self,
        action: &Action,
        failure: Option<&MatchedFailure>,
        capacity: u64,
        at: Instant,
    ) -> (DiskResult, bool) {
        self.edits += u64::from(failure.is_some() || !action.is_read_only());
        match failure.and_then(|failure| self.perform_faulty(action, failure, capacity, at)) {
            Some(outcome) => (outcome, true),
            None => (self.apply(action, capacity, at), false),
        }
    }

    fn apply(&mut self, action: &Action, capacity: u64, at: Instant) -> DiskResult {
        match action {
            Action::Op(op) => self.apply_op(op, capacity, at),
            Action::WriteAt { file, offset, data } => {
                let end = offset.saturating_add(data.bytes().len() as u64);
                let size = self.content(file).map_or(0, Content::size);
                self.ensure_space(end.saturating_sub(size), capacity)?;
                let inode = self.edit_file(file, |c| c.write_at(*offset, data.bytes()));
                self.loss_log.on_write(inode, *offset, end);
                Ok(DiskReply::Done)
            }
            Action::SetLen { file, len } => {
                let size = self.content(file).map_or(0, Content::size);
                self.ensure_space(len.saturating_sub(size), capacity)?;
                let inode = self.edit_file(file, |c| c.set_len(*len));
                self.loss_log.on_write(inode, *len, u64::MAX);
                Ok(DiskReply::Done)
            }
            // The caller copies the bytes itself. This action only exists for faults to match.
            Action::ReadAt { .. } => Ok(DiskReply::Done),
        }
    }

    fn apply_op(&mut self, op: &DiskOp, capacity: u64, at: Instant) -> DiskResult {
        match op {
            DiskOp::Read { file } => {
                let content = self.content(file).ok_or(DiskError::NotFound)?;
                return Ok(DiskReply::Data(content.read()));
            }
            DiskOp::List { prefix } => {
                let names = self.names_with(prefix).iter().map(|(name, _)| name.clone());
                return Ok(DiskReply::Names(names.collect()));
            }
            DiskOp::Write { file, data } => {
                let size = self.content(file).map_or(0, Content::size);
                self.ensure_space(data.size().saturating_sub(size), capacity)?;
                let inode = self.edit_file(file, |c| c.write(data.clone()));
                self.loss_log.on_write(inode, 0, u64::MAX);
            }
            DiskOp::Append { file, data } => {
                self.ensure_space(data.size(), capacity)?;
                // Bypass `edit_file`: computing a log's size takes a sum over all its chunks.
                self.used += self.open(file).1.append(data.clone());
            }
            DiskOp::Sync { file } => {
                let inode = *self.names.get(file).ok_or(DiskError::NotFound)?;
                self.edit_inode(inode).content.sync();
                if !self.loss_log.on_sync(inode) {
                    self.loss_log.record_data_loss(inode, file, DataLossKind::NeverWritten, at);
                }
            }
            DiskOp::Rename { from, to } => {
                let inode = self.names.remove(from).ok_or(DiskError::NotFound)?;
                self.edit_inode(inode); // A new name is a new version.
                if let Some(replaced) = self.names.insert(to.clone(), inode) {
                    self.edit_inode(replaced).links -= 1;
                }
                self.loss_log.on_rename(inode, to);
                let change = DirChange::Rename { from: from.clone(), to: to.clone(), inode };
                self.changes.push((change, false));
            }
            DiskOp::Remove { file } => {
                let inode = self.names.remove(file).ok_or(DiskError::NotFound)?;
                self.edit_inode(inode).links -= 1;
                self.changes.push((DirChange::Remove { name: file.clone() }, false));
            }
            DiskOp::SyncDir => {
                self.commit_all();
            }
        }
        Ok(DiskReply::Done)
    }

    /// Returns the files whose names start with `prefix`, in order.
    pub(crate) fn with_prefix(
        &self,
        prefix: &str,
    ) -> impl Iterator<Item = (&FileName, u32, &Content)> {
        self.names_with(prefix).iter().map(|(name, inode)| (name, *inode, self.inode(*inode)))
    }

    fn names_with(&self, prefix: &str) -> &[(FileName, u32)] {
        let names = self.names.entries_from(prefix);
        &names[..names.partition_point(|(name, _)| name.starts_with(prefix))]
    }

    pub(crate) fn inode(&self, inode: u32) -> &Content {
        &self.inodes.get(&inode).expect("a name has an inode").content
    }

    /// Returns an inode for a change, which ends its [`FileVersion`].
    fn edit_inode(&mut self, inode: u32) -> &mut Inode {
        let inode = self.inodes.get_mut(&inode).expect("a name has an inode");
        inode.edits += 1;
        inode
    }

    /// Flips a bit of one of the files whose names start with `prefix`. `selector`, modulo the
    /// number of those files, chooses the file. Returns whether a bit flipped.
    pub(crate) fn rot(&mut self, prefix: &str, selector: u64, bit: u64, at: Instant) -> bool {
        let names: Vec<FileName> =
            self.with_prefix(prefix).map(|(name, ..)| name.clone()).collect();
        let Some(number) = selector.checked_rem(names.len() as u64) else { return false };
        self.rot_file(&names[number as usize], bit, at)
    }

    /// Flips a bit of a file. Returns false if the file is empty.
    pub(crate) fn rot_file(&mut self, file: &FileName, bit: u64, at: Instant) -> bool {
        self.edits += 1;
        let inode = *self.names.get(file).expect("it was just found");
        let content = &mut self.edit_inode(inode).content;
        let Some(durable) = content.rot(bit) else { return false };
        if durable {
            self.record_data_loss(inode, DataLossKind::Rotted, at);
        }
        true
    }

    /// Overwrites durable contents of a file. Returns whether any byte changed.
    pub(crate) fn overwrite_durable(
        &mut self,
        inode: u32,
        offset: u64,
        data: &[u8],
        at: Instant,
    ) -> bool {
        let content = &mut self.edit_inode(inode).content;
        let changed = content.overwrite_durable(offset, data);
        if changed {
            self.record_data_loss(inode, DataLossKind::Overwritten, at);
        }
        changed
    }

    /// Records a loss of durable contents, provided that the file has a durable name.
    fn record_data_loss(&mut self, inode: u32, kind: DataLossKind, at: Instant) {
        let has_name = |(name, other): (&FileName, &u32)| (*other == inode).then(|| name.clone());
        if self.durable_names.values().any(|other| *other == inode)
            && let Some(name) =
                self.names.iter().chain(self.durable_names.iter()).find_map(has_name)
        {
            self.loss_log.record_data_loss(inode, &name, kind, at);
        }
    }

    /// Records that an acknowledged write did not reach a byte range.
    pub(crate) fn record_lost_write(&mut self, file: &str, from: u64, to: u64) {
        let inode = *self.names.get(file).expect("it was just written");
        self.loss_log.record_lost_write(inode, from, to);
    }

    /// Records a lying sync of a file. Returns false if there is nothing to lie about.
    pub(crate) fn fake_sync(&mut self, file: &str) -> bool {
        let Some(&inode) = self.names.get(file) else { return false };
        let content = self.inode(inode);
        let lies = content.differs_from_durable();
        if lies {
            let content = content.clone();
            self.loss_log.record_false_sync(inode, content);
        }
        lies
    }

    /// Performs a lying directory sync: commits all changes except those of names that start with
    /// `prefix`. Does nothing and returns false if no such name has changed.
    pub(crate) fn fake_sync_dir(&mut self, prefix: &str) -> bool {
        if !self.names_changed(prefix) {
            return false;
        }
        for (change, _) in core::mem::take(&mut self.changes) {
            if change.matches_prefix(prefix) {
                self.changes.push((change, true));
            } else {
                self.commit(change);
            }
        }
        true
    }

    /// Whether a name that starts with `prefix` has changed since the last directory sync.
    pub(crate) fn names_changed(&self, prefix: &str) -> bool {
        self.changes.iter().any(|(change, _)| change.matches_prefix(prefix))
    }

    /// Discards a file's unsynced data, as a failed `fsync` does on Linux. Returns false if there
    /// is none.
    pub(crate) fn discard_dirty(&mut self, file: &FileName) -> bool {
        let Some(&inode) = self.names.get(file) else { return false };
        if !self.inode(inode).differs_from_durable() {
            return false;
        }
        let before = self.inode(inode).read();
        self.edit_file(file, Content::discard_dirty);
        let after = self.inode(inode).read();
        let differs = |at: &usize| before.bytes()[*at] != after.bytes()[*at];
        let mut offsets = 0..after.bytes().len();
        if let Some(first) = offsets.find(differs) {
            let last = offsets.rfind(differs).unwrap_or(first);
            self.loss_log.record_lost_write(inode, first as u64, last as u64 + 1);
        }
        true
    }

    /// Returns an empty file system that keeps the data loss records and adds the wiped files to
    /// them.
    pub(crate) fn wiped(&self, at: Instant) -> Files {
        let mut loss_log = self.loss_log.losses_only();
        for (name, &inode) in self.durable_names.iter() {
            if self.inode(inode).durable_len() > 0 {
                loss_log.record_data_loss(inode, name, DataLossKind::Wiped, at);
            }
        }
        // Inode numbers are never reused, because data loss records refer to them.
        Files { loss_log, next_inode: self.next_inode, edits: self.edits + 1, ..Files::default() }
    }

    pub(crate) fn forget_data_losses(&mut self) {
        self.loss_log = Default::default();
    }

    pub(crate) fn data_losses(&self) -> Vec<DataLoss> {
        self.loss_log.data_losses()
    }

    /// Checks that `more` bytes fit. Before a file system reports that it is full, it commits its
    /// journal, which frees the blocks of removed files.
    fn ensure_space(&mut self, more: u64, capacity: u64) -> Result<(), DiskError> {
        if self.used.saturating_add(more) > capacity && !self.changes.is_empty() {
            self.commit_all();
        }
        if self.used.saturating_add(more) > capacity { Err(DiskError::Full) } else { Ok(()) }
    }

    /// Makes all directory changes durable.
    fn commit_all(&mut self) {
        let mut changes = core::mem::take(&mut self.changes);
        changes.drain(..).for_each(|(change, _)| self.commit(change));
        self.changes = changes;
        self.free_orphans();
    }

    /// Edits a file's contents, creating the file if necessary. Returns its inode.
    fn edit_file(&mut self, file: &FileName, edit: impl FnOnce(&mut Content)) -> u32 {
        let (inode, content) = self.open(file);
        let before = content.size();
        edit(content);
        let after = content.size();
        self.used = self.used - before + after;
        inode
    }

    /// Returns a file's inode and contents, creating the file if necessary.
    fn open(&mut self, file: &FileName) -> (u32, &mut Content) {
        let inode = *self.names.entry(file.clone()).or_insert_with(|| {
            let inode = self.next_inode;
            self.next_inode += 1;
            self.inodes.insert(inode, Inode { content: Content::empty(), links: 1, edits: 0 });
            self.changes.push((DirChange::Create { name: file.clone(), inode }, false));
            inode
        });
        (inode, &mut self.edit_inode(inode).content)
    }

    /// Makes one directory change durable.
    fn commit(&mut self, change: DirChange) {
        match change {
            DirChange::Create { name, inode } => {
                self.durable_names.insert(name, inode);
            }
            DirChange::Rename { from, to, inode } => {
                if self.durable_names.get(&from) == Some(&inode) {
                    self.durable_names.remove(&from);
                } else {
                    // An earlier rename was lost. Remove the stale name: a file has only one.
                    self.durable_names.retain(|_, other| *other != inode);
                }
                self.durable_names.insert(to, inode);
            }
            DirChange::Remove { name } => {
                self.durable_names.remove(&name);
            }
        }
    }

    /// Frees the inodes that have no name. All directory changes must be durable.
    fn free_orphans(&mut self) {
        assert!(self.changes.is_empty(), "every change of names was settled");
        if self.inodes.len() == self.names.len() {
            return;
        }
        self.inodes.retain(|_, inode| {
            if inode.links == 0 {
                self.used -= inode.content.size();
            }
            inode.links > 0
        });
    }

    /// Applies a power loss. `mode` and the random source `draws` decide which unsynced sectors and
    /// directory changes survive.
    pub(crate) fn lose_power(&mut self, mode: PowerLoss, draws: Draws, at: Instant) -> Losses {
        self.edits += 1;
        let changes = core::mem::take(&mut self.changes);
        let dirty = |inode: &Inode| !inode.content.is_clean();
        let had_unsynced = !changes.is_empty() || self.inodes.values().any(dirty);
        let mut losses = Losses { had_unsynced, ..Losses::default() };
        let (file_draws, dir_draws) =
            (self.dirty_file_draws(draws, at), FileDraws::new(draws, at, ""));
        let lying_syncs = self.loss_log.on_power_loss();
        self.lose_names(changes, mode, dir_draws, &mut losses, at);
        self.names = self.durable_names.clone();
        for (inode, Inode { content, links, edits }) in self.inodes.iter_mut() {
            (*links, *edits) = (0, *edits + 1);
            if content.is_clean() {
                continue;
            }
            // If a lying sync reported this file as durable, keep what it reported and what the
            // file holds now. A data loss is recorded unless one of the two survives.
            let lying_sync = lying_syncs.iter().find(|(synced, _)| *synced == *inode);
            let cached = lying_sync.map(|_| content.read());
            let content_draws = file_draws.get(inode).copied().unwrap_or(dir_draws);
            losses.bytes += content.lose_power(mode, content_draws);
            if let (Some((_, claimed)), Some(cached)) = (lying_sync, cached)
                && !claim_survived(content.read().bytes(), claimed.read().bytes(), cached.bytes())
                && let Some((name, _)) = self.names.iter().find(|(_, other)| *other == inode)
            {
                self.loss_log.record_data_loss(*inode, name, DataLossKind::NeverSynced, at);
            }
        }
        // Recount the links, which were reset above, from the names that survived.
        for inode in self.names.values() {
            if let Some(inode) = self.inodes.get_mut(inode) {
                inode.links += 1;
            }
        }
        self.used = self.inodes.values().map(|inode| inode.content.size()).sum();
        self.free_orphans();
        losses
    }

    /// Maps the inode of each file with unsynced contents to its own random source, which is
    /// derived from the file's name and the time.
    fn dirty_file_draws(&self, draws: Draws, at: Instant) -> SortedMap<u32, FileDraws> {
        let mut by_inode = SortedMap::new();
        for (name, inode) in self.durable_names.iter().chain(self.names.iter()) {
            if !self.inode(*inode).is_clean() {
                by_inode.insert(*inode, FileDraws::new(draws, at, name));
            }
        }
        by_inode
    }

    /// Decides which unsynced directory changes survive a power loss. Records a data loss for a new
    /// name that a lying sync had reported as durable.
    fn lose_names(
        &mut self,
        changes: Vec<(DirChange, bool)>,
        mode: PowerLoss,
        draws: FileDraws,
        losses: &mut Losses,
        at: Instant,
    ) {
        // In a torn power loss, a random number of the oldest changes survive.
        let survivors = match mode {
            PowerLoss::Torn => draws.below(0, changes.len() as u64 + 1),
            _ => 0,
        };
        for (n, (change, was_reported_durable)) in changes.into_iter().enumerate() {
            let survives = match mode {
                PowerLoss::Nothing => false,
                PowerLoss::Everything => true,
                PowerLoss::Torn => (n as u64) < survivors,
                PowerLoss::Scattered | PowerLoss::Garbage => draws.below(1 + n as u64, 2) == 0,
            };
            if survives {
                self.commit(change);
                continue;
            }
            losses.names += 1;
            if let DirChange::Create { name, inode } | DirChange::Rename { to: name, inode, .. } =
                change
                && was_reported_durable
            {
                self.loss_log.record_data_loss(inode, &name, DataLossKind::NeverSynced, at);
            }
        }
    }
}
