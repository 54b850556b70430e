//! The coordinator's equivalent of the HDFS NameNode: tracks which store has which file, and
//! re-replicates files that have too few copies.
//!
//! The replica set of every file of a retained checkpoint is in the metadata, and changes only
//! through replicated commands. Reports of the stores (files on disk, corrupt replicas) are
//! volatile state of the leader, and each new leader collects them again.
//!
//! Stores list their files when a checkpoint completes and when they become reachable again. That
//! reveals neither corruption nor losses in between, so replicas are also verified periodically, as
//! by the HDFS block scanner.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use stormglass_api::ids::CheckpointId;
use stormglass_cluster::model::files::{FileId, FileRef, Replicas};
use stormglass_cluster::store_client::pipeline::preferred_stores;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

/// Base timeout of a copy; one second per megabyte is added.
const COPY_TIMEOUT: Span = Span::secs(30);
/// Maximum number of bytes per second that a store reads to verify its replicas, to leave disk
/// bandwidth for other work. (HDFS's `dfs.block.scanner.volume.bytes.per.second` is 1 MiB.)
pub const VERIFIED_PER_SECOND: u64 = 20_000_000;

/// The leader's view of the stores, and the copies and verifications in progress.
#[derive(Clone, Debug, Default)]
pub struct ReplicationMonitor {
    stores: Vec<StoreFacts>,
    /// Stores whose copy of a file is corrupt or missing.
    bad_replicas: SortedMap<FileId, Replicas>,
    pending_copies: SortedMap<FileId, PendingCopy>,
    /// Time at which each replica was last verified, or first seen.
    verified_at: SortedMap<(FileId, u16), Instant>,
    /// Earliest time of the next verification, per store.
    next_verify_at: SortedMap<u16, Instant>,
    /// Number of copies ordered so far.
    copy_count: u32,
}

/// The leader's view of one store.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StoreFacts {
    /// Time since which the store is unreachable; `None` if it is reachable.
    pub down_since: Option<Instant>,
    /// Last inventory: the files on the store's disk, complete through this checkpoint. `None`
    /// until the store has reported.
    pub files: Option<(CheckpointId, BTreeSet<FileId>)>,
}

impl StoreFacts {
    /// Whether the store may have a file: true unless its inventory shows otherwise.
    fn may_have(&self, id: FileId) -> bool {
        let Some((up_to, files)) = &self.files else { return true };
        id.checkpoint() > Some(*up_to) || files.contains(&id)
    }
}

/// A copy in progress, or a verification if `from == to`.
#[derive(Clone, Copy, Debug)]
struct PendingCopy {
    from: u16,
    to: u16,
    /// Time at which the copy counts as failed.
    deadline: Instant,
}

impl PendingCopy {
    fn new(file: &FileRef, from: u16, to: u16, now: Instant) -> PendingCopy {
        PendingCopy { from, to, deadline: now + COPY_TIMEOUT + Span::micros(file.bytes) }
    }
}

/// Maintenance action for a file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RepairAction {
    /// Copy the file from one store to another.
    Copy {
        /// Index of the source store.
        from: u16,
        /// Index of the target store.
        to: u16,
    },
    /// Record this replica set, which includes a copy that already exists.
    Record(Replicas),
    /// Have this store read and verify its copy.
    Verify(u16),
}

/// Returns the repair that a file needs, as a pure function. `bad_replicas` are the stores without
/// an intact copy, regardless of their inventory. `None` if the file has enough replicas, or if no
/// source or target is available.
pub fn plan_repair(
    file: &FileRef,
    bad_replicas: Replicas,
    stores: &[StoreFacts],
    replication: u16,
    is_lost: impl Fn(&StoreFacts) -> bool,
) -> Option<RepairAction> {
    let facts = |store: u16| &stores[usize::from(store)];
    let has_copy = |store: &u16| {
        !bad_replicas.contains(*store) && !is_lost(facts(*store)) && facts(*store).may_have(file.id)
    };
    let indexes = 0..stores.len() as u16;
    let live: Vec<u16> =
        indexes.clone().filter(|store| file.replicas.contains(*store) && has_copy(store)).collect();
    if live.is_empty() || live.len() >= usize::from(replication) {
        return None;
    }
    let reachable = |store: &u16| facts(*store).down_since.is_none();
    let candidates = indexes.filter(|store| !live.contains(store) && reachable(store));
    let candidates = preferred_stores(file.id, candidates);
    // A store that was unreachable may have returned with its old copy.
    let has_old_copy = |store: &&u16| {
        let files = facts(**store).files.as_ref();
        !bad_replicas.contains(**store) && files.is_some_and(|(_, files)| files.contains(&file.id))
    };
    let replicas = live.iter().copied().fold(Replicas::default(), Replicas::with);
    if let Some(store) = candidates.iter().find(has_old_copy) {
        return Some(RepairAction::Record(replicas.with(*store)));
    }
    let from = *live.iter().find(|store| reachable(store))?;
    // After a failed listing, a store has no inventory until the next checkpoint completes.
    let with_inventory = candidates.iter().find(|store| facts(**store).files.is_some());
    with_inventory.or(candidates.first()).map(|to| RepairAction::Copy { from, to: *to })
}

impl ReplicationMonitor {
    /// Creates a monitor in which all `stores` are unreachable since `now`.
    pub fn new(stores: usize, now: Instant) -> Self {
        let facts = StoreFacts { down_since: Some(now), files: None };
        ReplicationMonitor { stores: alloc::vec![facts; stores], ..ReplicationMonitor::default() }
    }

    /// Marks a store as reachable.
    pub fn on_connected(&mut self, store: u16) {
        self.stores[usize::from(store)].down_since = None;
    }

    /// Whether all stores are reachable, and no file is being copied or verified.
    pub(super) fn is_idle(&self) -> bool {
        self.pending_copies.is_empty() && self.stores.iter().all(|store| store.down_since.is_none())
    }

    /// Marks a store as unreachable, and forgets the copies that it was sending.
    pub fn on_disconnected(&mut self, store: u16, now: Instant) {
        self.stores[usize::from(store)] = StoreFacts { down_since: Some(now), files: None };
        self.pending_copies.retain(|_, copying| copying.from != store);
    }

    /// Records the list of files on a store's disk.
    pub fn on_inventory(&mut self, store: u16, up_to: CheckpointId, files: &[FileId]) {
        self.stores[usize::from(store)].files = Some((up_to, files.iter().copied().collect()));
        // A replica that no longer exists needs no corruption mark.
        for (id, flawed) in self.bad_replicas.iter_mut() {
            if id.checkpoint() <= Some(up_to) && !files.contains(id) {
                *flawed = flawed.without(store);
            }
        }
        self.bad_replicas.retain(|_, flawed| flawed.count() > 0);
    }

    /// Records that a store has no intact copy of a file.
    pub fn mark_bad_replica(&mut self, id: FileId, store: u16) {
        let flawed = self.bad_replicas.entry(id).or_default();
        *flawed = flawed.with(store);
    }

    /// Handles the end of a copy or verification. Returns the replica set to record if a new
    /// replica was made.
    pub fn on_copy_done(&mut self, file: &FileRef, to: u16, durable: bool) -> Option<Replicas> {
        let copying = self.pending_copies.remove(&file.id)?;
        if !durable || copying.to != to || copying.from == to {
            return None;
        }
        if let Some((_, files)) = &mut self.stores[usize::from(to)].files {
            files.insert(file.id);
        }
        let flawed = self.bad_replicas.entry(file.id).or_default();
        *flawed = flawed.without(to);
        let flawed = *flawed;
        let others = file.replicas.iter().filter(|at| !flawed.contains(*at));
        Some(others.fold(Replicas::one(to), Replicas::with))
    }

    /// Returns the repairs and verifications that are due for `files`, and marks them as started.
    /// The caller must carry them out.
    pub fn schedule_repairs(
        &mut self,
        files: &[FileRef],
        replication: u16,
        lost_after: Span,
        now: Instant,
    ) -> Vec<(FileRef, RepairAction)> {
        self.pending_copies.retain(|_, copying| now < copying.deadline);
        let is_lost = |facts: &StoreFacts| {
            facts.down_since.is_some_and(|down_since| now.since(down_since) >= lost_after)
        };
        let mut due: SortedMap<FileId, (FileRef, RepairAction)> = SortedMap::new();
        let mut retained_ids = BTreeSet::new();
        for file in files {
            retained_ids.insert(file.id);
            let flawed = self.bad_replicas.get(&file.id).copied().unwrap_or_default();
            if self.pending_copies.contains_key(&file.id) {
                continue;
            }
            if let Some(action) = plan_repair(file, flawed, &self.stores, replication, is_lost) {
                due.insert(file.id, (*file, action));
            }
        }
        self.bad_replicas.retain(|id, _| retained_ids.contains(id));
        for (file, action) in due.values() {
            if let RepairAction::Copy { from, to } = *action {
                assert_ne!(from, to, "a file is copied to another store");
                assert!(file.replicas.contains(from), "a file is copied from one of its replicas");
                self.pending_copies.insert(file.id, PendingCopy::new(file, from, to, now));
            }
        }
        self.verified_at.retain(|(id, _), _| retained_ids.contains(id));
        let mut due: Vec<_> = due.into_values().collect();
        // Each store also verifies at most one replica. `lost_after` doubles as the interval
        // between two verifications of a replica.
        for store in 0..self.stores.len() as u16 {
            if let Some(file) = self.next_to_verify(store, files, lost_after, now) {
                assert!(file.replicas.contains(store), "a store verifies only its own replicas");
                assert!(
                    !self.pending_copies.contains_key(&file.id),
                    "a file has one copy or verification at a time"
                );
                self.verified_at.insert((file.id, store), now);
                self.pending_copies.insert(file.id, PendingCopy::new(&file, store, store, now));
                let pause = Span::secs(1).scale(file.bytes, VERIFIED_PER_SECOND);
                self.next_verify_at.insert(store, now + pause);
                due.push((file, RepairAction::Verify(store)));
            }
        }
        due
    }

    /// Returns the store's replica that was verified longest ago, if at least `interval` has
    /// passed. One replica at a time limits the load on the disk.
    fn next_to_verify(
        &mut self,
        index: u16,
        files: &[FileRef],
        interval: Span,
        now: Instant,
    ) -> Option<FileRef> {
        if self.next_verify_at.get(&index).is_some_and(|due| now < *due) {
            return None;
        }
        let ReplicationMonitor { stores, bad_replicas, pending_copies, verified_at, .. } = self;
        let store = &stores[usize::from(index)];
        let is_flawed = |id: FileId| bad_replicas.get(&id).is_some_and(|bad| bad.contains(index));
        let held =
            files.iter().filter(|file| file.replicas.contains(index) && store.may_have(file.id));
        let (mut oldest, mut oldest_since) = (None, now);
        for file in
            held.filter(|file| !is_flawed(file.id) && !pending_copies.contains_key(&file.id))
        {
            let since = *verified_at.entry((file.id, index)).or_insert(now);
            if since < oldest_since {
                (oldest, oldest_since) = (Some(*file), since);
            }
        }
        let is_due = store.down_since.is_none() && now.since(oldest_since) >= interval;
        oldest.filter(|_| is_due)
    }

    /// Returns a new number for a copy, counting from 1.
    pub fn next_copy_number(&mut self) -> u32 {
        self.copy_count += 1;
        self.copy_count
    }
}

#[cfg(test)]
mod tests;
