//! Tracks writes and syncs that a disk acknowledged falsely, and the damage that resulted.

use alloc::vec::Vec;

use crate::disk::content::Content;
use crate::fault::{Damage, DamageKind};
use crate::node::FileName;
use crate::sorted::ColdSort;
use crate::time::Instant;

/// Maximum number of damage records per machine. Further ones are dropped; repeated damage only
/// updates the time of its record.
pub(crate) const MAX_DAMAGE_RECORDS: usize = 4_096;

/// A byte range that an acknowledged write did not fill.
#[derive(Clone, Debug)]
struct LostWrite {
    inode: u32,
    from: u64,
    to: u64,
}

/// False acknowledgements and damage of one disk. Empty unless a fault took effect.
#[derive(Clone, Debug, Default)]
pub(crate) struct DamageLog {
    lost_writes: Vec<LostWrite>,
    /// Contents that a lying sync reported as durable, by inode.
    pub(crate) false_syncs: Vec<(u32, Content)>,
    damage: Vec<(u32, Damage)>,
}

impl DamageLog {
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

    pub(crate) fn record_damage(
        &mut self,
        inode: u32,
        file: &FileName,
        kind: DamageKind,
        at: Instant,
    ) {
        let is_same = |entry: &&mut (u32, Damage)| {
            let (damaged, known) = &**entry;
            *damaged == inode && known.kind == kind && known.file == *file
        };
        if let Some((_, damage)) = self.damage.iter_mut().find(is_same) {
            damage.at = at;
        } else if self.damage.len() < MAX_DAMAGE_RECORDS {
            self.damage.push((inode, Damage { file: file.clone(), kind, at }));
        }
    }

    pub(crate) fn on_rename(&mut self, inode: u32, to: &FileName) {
        for (_, damage) in self.damage.iter_mut().filter(|(damaged, _)| *damaged == inode) {
            damage.file = to.clone();
        }
    }

    /// Returns a copy with only the damage records, for a wiped disk.
    pub(crate) fn damage_only(&self) -> DamageLog {
        DamageLog { damage: self.damage.clone(), ..DamageLog::default() }
    }

    pub(crate) fn damage(&self) -> Vec<Damage> {
        let mut damage: Vec<_> = self.damage.iter().map(|(_, damage)| damage.clone()).collect();
        damage.cold_sort_by_key(|d| d.at);
        damage
    }
}
