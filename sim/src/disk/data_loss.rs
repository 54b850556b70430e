//! Tracks writes and syncs that a disk acknowledged falsely, and the data loss that resulted.

use alloc::vec::Vec;

use crate::disk::content::Content;
use crate::fault::{DataLoss, DataLossKind};
use crate::node::FileName;
use crate::sorted::ColdSort;
use crate::time::Instant;

/// Maximum number of data loss records per machine. Further ones are dropped; a repeated loss only
/// updates the time of its record.
pub(crate) const MAX_LOSS_RECORDS: usize = 4_096;

/// A byte range that an acknowledged write did not fill.
#[derive(Clone, Debug)]
struct LostWrite {
    inode: u32,
    from: u64,
    to: u64,
}

/// False acknowledgements and data losses of one disk. Empty unless a fault took effect.
#[derive(Clone, Debug, Default)]
pub(crate) struct DataLossLog {
    lost_writes: Vec<LostWrite>,
    /// Contents that a lying sync reported as durable, by inode.
    pub(crate) false_syncs: Vec<(u32, Content)>,
    losses: Vec<(u32, DataLoss)>,
}

impl DataLossLog {
    pub(crate) fn record_lost_write(&mut self, inode: u32, from: u64, to: u64) {
        self.lost_writes.push(LostWrite { inode, from, to });
    }

    /// Forgets the lost writes that a successful write covers completely.
    pub(crate) fn on_write(&mut self, inode: u32, from: u64, to: u64) {
        self.lost_writes.retain(|lost| lost.inode != inode || lost.from < from || lost.to > to);
    }

    pub(crate) fn record_false_sync(&mut self, inode: u32, content: Content) {
        self.false_syncs.retain(|(synced, _)| *synced != inode);
        self.false_syncs.push((inode, content));
    }

    /// Records a successful sync. Returns false if the file contains a lost write.
    pub(crate) fn on_sync(&mut self, inode: u32) -> bool {
        self.false_syncs.retain(|(synced, _)| *synced != inode);
        let before = self.lost_writes.len();
        self.lost_writes.retain(|lost| lost.inode != inode);
        self.lost_writes.len() == before
    }

    /// Forgets lost writes, which no sync has confirmed, and returns the false syncs.
    pub(crate) fn on_power_loss(&mut self) -> Vec<(u32, Content)> {
        self.lost_writes.clear();
        core::mem::take(&mut self.false_syncs)
    }

    pub(crate) fn record_data_loss(
        &mut self,
        inode: u32,
        file: &FileName,
        kind: DataLossKind,
        at: Instant,
    ) {
        let is_same = |entry: &&mut (u32, DataLoss)| {
            let (affected, known) = &**entry;
            *affected == inode && known.kind == kind && known.file == *file
        };
        if let Some((_, loss)) = self.losses.iter_mut().find(is_same) {
            loss.at = at;
        } else if self.losses.len() < MAX_LOSS_RECORDS {
            self.losses.push((inode, DataLoss { file: file.clone(), kind, at }));
        }
    }

    pub(crate) fn on_rename(&mut self, inode: u32, to: &FileName) {
        for (_, loss) in self.losses.iter_mut().filter(|(affected, _)| *affected == inode) {
            loss.file = to.clone();
        }
    }

    /// Returns a copy with only the data loss records, for a wiped disk.
    pub(crate) fn losses_only(&self) -> DataLossLog {
        DataLossLog { losses: self.losses.clone(), ..DataLossLog::default() }
    }

    pub(crate) fn data_losses(&self) -> Vec<DataLoss> {
        let mut losses: Vec<_> = self.losses.iter().map(|(_, loss)| loss.clone()).collect();
        losses.cold_sort_by_key(|d| d.at);
        losses
    }
}
