//! The name node's part of the coordinator: which store has which file, and who gets a copy when
//! too few have it.
//!
//! What is decided (the replicas of every file of a retained checkpoint) is in the metadata and
//! changes by replicated commands alone. What the stores tell (what lies on their disks, what was
//! found rotten) is a master's knowledge, told anew to each one.
//!
//! Stores list their files when a checkpoint completes and when they can be reached again. That
//! shows neither rot nor what is lost in between, so replicas are verified again and again, like
//! those of HDFS by its block scanner.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use crate::checkpoint_store::pipeline::preferred;
use crate::model::files::{FileId, FileRef, Replicas};
use crate::model::ids::CheckpointId;

/// A copy counts as failed after this time, and a second more for each megabyte.
const PATIENCE: Span = Span::secs(30);
/// Maximum number of bytes per second that a store reads to verify its replicas: the disk is for
/// others. (HDFS's `dfs.block.scanner.volume.bytes.per.second` is 1 MiB.)
pub const VERIFIED_PER_SECOND: u64 = 20_000_000;

/// What a master knows of the stores.
#[derive(Clone, Debug, Default)]
pub struct Replication {
    stores: Vec<StoreFacts>,
    /// Who has no sound copy of a file.
    flawed: SortedMap<FileId, Replicas>,
    copying: SortedMap<FileId, Copying>,
    /// When each replica was verified last, or seen first.
    verified: SortedMap<(FileId, u16), Instant>,
    /// By store: when it may verify the next one.
    rested: SortedMap<u16, Instant>,
    /// Copies ordered so far.
    copies: u32,
}

/// One store.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StoreFacts {
    /// Since when it cannot be reached; none if it can.
    pub lost: Option<Instant>,
    /// What lies on its disk: complete for files of checkpoints up to this one. None until it has
    /// told.
    pub files: Option<(CheckpointId, BTreeSet<FileId>)>,
}

impl StoreFacts {
    /// Whether a file lies on its disk, as far as is known.
    fn has(&self, id: FileId) -> bool {
        let Some((up_to, files)) = &self.files else { return true };
        id.checkpoint > *up_to || files.contains(&id)
    }
}

#[derive(Clone, Copy, Debug)]
struct Copying {
    from: u16,
    to: u16,
    /// When it counts as failed.
    until: Instant,
}

impl Copying {
    fn new(file: &FileRef, (from, to): (u16, u16), now: Instant) -> Copying {
        Copying { from, to, until: now + PATIENCE + Span::micros(file.bytes) }
    }
}

/// What is to be done for a file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mend {
    /// One store is to give another a copy.
    Copy {
        /// Who has it.
        from: u16,
        /// Who gets it.
        to: u16,
    },
    /// Enough have it: these.
    Record(Replicas),
    /// This store is to read its copy.
    Verify(u16),
}

/// Decides what a file needs: a pure function. `flawed` are those who have no sound copy, whatever
/// lies on their disks. A file that nobody reachable has needs what nobody can give.
pub fn mend(
    file: &FileRef,
    flawed: Replicas,
    stores: &[StoreFacts],
    replication: u16,
    lost: impl Fn(&StoreFacts) -> bool,
) -> Option<Mend> {
    let facts = |at: u16| &stores[usize::from(at)];
    let has = |at: &u16| !flawed.has(*at) && !lost(facts(*at)) && facts(*at).has(file.id);
    let places = 0..stores.len() as u16;
    let live: Vec<u16> = places.clone().filter(|at| file.replicas.has(*at) && has(at)).collect();
    if live.is_empty() || live.len() >= usize::from(replication) {
        return None;
    }
    let reachable = |at: &u16| facts(*at).lost.is_none();
    let others = places.filter(|at| !live.contains(at) && reachable(at));
    let others = preferred(file.id, others.filter(|at| facts(*at).files.is_some()));
    // One that was out of reach may be back with what it had.
    let surplus = |at: &&u16| {
        let files = facts(**at).files.as_ref();
        !flawed.has(**at) && files.is_some_and(|(_, files)| files.contains(&file.id))
    };
    let replicas = live.iter().fold(Replicas::default(), |all, at| all.with(*at));
    if let Some(at) = others.iter().find(surplus) {
        return Some(Mend::Record(replicas.with(*at)));
    }
    let from = *live.iter().find(|at| reachable(at))?;
    others.first().map(|to| Mend::Copy { from, to: *to })
}

impl Replication {
    /// Nothing is known of so many stores, at this instant.
    pub fn new(stores: usize, now: Instant) -> Self {
        let facts = StoreFacts { lost: Some(now), files: None };
        Replication { stores: alloc::vec![facts; stores], ..Replication::default() }
    }

    /// A store can be reached.
    pub fn opened(&mut self, store: u16) {
        self.stores[usize::from(store)].lost = None;
    }

    /// It cannot, and what it was copying is not heard of any more.
    pub fn closed(&mut self, store: u16, now: Instant) {
        self.stores[usize::from(store)] = StoreFacts { lost: Some(now), files: None };
        self.copying.retain(|_, copying| copying.from != store);
    }

    /// A store tells what lies on its disk.
    pub fn told(&mut self, store: u16, up_to: CheckpointId, files: &[FileId]) {
        self.stores[usize::from(store)].files = Some((up_to, files.iter().copied().collect()));
        // What is not there cannot be rotten.
        for (id, flawed) in self.flawed.iter_mut() {
            if id.checkpoint <= up_to && !files.contains(id) {
                *flawed = flawed.without(store);
            }
        }
        self.flawed.retain(|_, flawed| flawed.count() > 0);
    }

    /// A store has no sound copy of a file.
    pub fn found_flawed(&mut self, id: FileId, store: u16) {
        let flawed = self.flawed.entry(id).or_default();
        *flawed = flawed.with(store);
    }

    /// A copy is over, or a replica verified. Gives back the replicas that are to be recorded, if
    /// there is a new one.
    pub fn copied(&mut self, file: &FileRef, to: u16, durable: bool) -> Option<Replicas> {
        let copying = self.copying.remove(&file.id)?;
        if !durable || copying.to != to || copying.from == to {
            return None;
        }
        if let Some((_, files)) = &mut self.stores[usize::from(to)].files {
            files.insert(file.id);
        }
        let flawed = self.flawed.entry(file.id).or_default();
        *flawed = flawed.without(to);
        let flawed = *flawed;
        let others = file.replicas.iter().filter(|at| !flawed.has(*at));
        Some(others.fold(Replicas::one(to), Replicas::with))
    }

    /// What is to be done now for the files of retained checkpoints. Whoever asks does it.
    pub fn due(
        &mut self,
        files: &[FileRef],
        replication: u16,
        lost_after: Span,
        now: Instant,
    ) -> Vec<(FileRef, Mend)> {
        self.copying.retain(|_, copying| now < copying.until);
        let lost = |facts: &StoreFacts| facts.lost.is_some_and(|at| now.since(at) >= lost_after);
        let mut due: SortedMap<FileId, (FileRef, Mend)> = SortedMap::new();
        let mut known = BTreeSet::new();
        for file in files {
            known.insert(file.id);
            let flawed = self.flawed.get(&file.id).copied().unwrap_or_default();
            if self.copying.contains_key(&file.id) {
                continue;
            }
            if let Some(mend) = mend(file, flawed, &self.stores, replication, lost) {
                due.insert(file.id, (*file, mend));
            }
        }
        self.flawed.retain(|id, _| known.contains(id));
        for (file, mend) in due.values() {
            if let Mend::Copy { from, to } = *mend {
                self.copying.insert(file.id, Copying::new(file, (from, to), now));
            }
        }
        self.verified.retain(|(id, _), _| known.contains(id));
        let mut due: Vec<_> = due.into_values().collect();
        for at in 0..self.stores.len() as u16 {
            if let Some(file) = self.unverified(at, files, lost_after, now) {
                self.verified.insert((file.id, at), now);
                self.copying.insert(file.id, Copying::new(&file, (at, at), now));
                let rest = Span::secs(1).scale(file.bytes, VERIFIED_PER_SECOND);
                self.rested.insert(at, now + rest);
                due.push((file, Mend::Verify(at)));
            }
        }
        due
    }

    /// Of the replicas of a store, the one that was verified longest ago, if that is long enough.
    /// One at a time leaves the disk to others.
    fn unverified(
        &mut self,
        at: u16,
        files: &[FileRef],
        interval: Span,
        now: Instant,
    ) -> Option<FileRef> {
        if self.rested.get(&at).is_some_and(|rested| now < *rested) {
            return None;
        }
        let Replication { stores, flawed, copying, verified, .. } = self;
        let store = &stores[usize::from(at)];
        let is_flawed = |id: FileId| flawed.get(&id).is_some_and(|flawed| flawed.has(at));
        let here = files.iter().filter(|file| file.replicas.has(at) && store.has(file.id));
        let mut oldest = (now, None);
        for file in here.filter(|file| !is_flawed(file.id) && !copying.contains_key(&file.id)) {
            let since = *verified.entry((file.id, at)).or_insert(now);
            if since < oldest.0 {
                oldest = (since, Some(*file));
            }
        }
        let is_due = store.lost.is_none() && now.since(oldest.0) >= interval;
        oldest.1.filter(|_| is_due)
    }

    /// The number of the next copy.
    pub fn number(&mut self) -> u32 {
        self.copies += 1;
        self.copies
    }
}

#[cfg(test)]
mod tests;
