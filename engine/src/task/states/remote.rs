//! Keyed state in the durable store, modelled on the disaggregated state of Flink 2 (ForSt).
//!
//! A task caches the rows of some keys. When a batch arrives, its missing rows are requested and
//! the batch stays queued. Tuples are therefore executed in channel order, and no channel waits for
//! the rows of another.
//!
//! A checkpoint saves the rows changed since the last completed one. These dirty rows stay in
//! memory, without limit. Clean rows may be evicted, and are read back from the task's newest
//! durable snapshot. A restarted task has no rows and fetches them on demand.
//!
//! With stateful bolts, the last committed version takes the place of the completed checkpoint.
//!
//! **Exceptions:** a row with timers is never evicted, because its timers would not fire. A bolt
//! with timers or operator state reads all of its state when it starts.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::grouping::java;
use stormglass_api::ids::{CheckpointId, TaskId};
use stormglass_api::state_table::KeyedState;
use stormglass_api::state_table::delta::Keys;
use stormglass_api::state_table::rows::GroupedKey;
use stormglass_api::value;
use stormglass_cluster::message::lookup::LookupResponse;
use stormglass_cluster::model::checkpoint::Barrier;
use stormglass_cluster::model::files::FileRef;
use stormglass_cluster::model::snapshot::{Increment, Snapshot};
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::acking::AckingEvent;
use stormglass_cluster::probes::Probe;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use crate::task::bugs;
use crate::task::inputs::Inputs;
use crate::task::links::Env;
use crate::task::snapshot_upload::SnapshotUploads;

mod lookups;
pub(crate) mod merges;

use lookups::RowLookups;
use merges::Merges;

/// Maximum number of rows evicted after one batch.
const MAX_EVICTIONS: usize = 1_000;
/// Time without a retry after which a refused query counts as abandoned.
const QUERY_RETRY_TIMEOUT: Span = Span::secs(10);

/// Remote state backend of a task: tracks which rows are cached, dirty or requested.
#[derive(Clone, Debug, Default)]
pub(crate) struct RemoteState {
    task: TaskId,
    /// Keys whose rows are in memory, or that are known to have no row.
    cached: BTreeMap<GroupedKey, CacheEntry>,
    /// Cached keys that may be evicted, least recently used first.
    evictable: BTreeMap<u64, GroupedKey>,
    /// Last sequence number used in `evictable`.
    eviction_sequence: u64,
    /// Rows that are kept for refused queries: for which clients, and until when. Otherwise a busy
    /// task would evict such a row before each retry.
    reserved: BTreeMap<GroupedKey, BTreeMap<NodeId, Instant>>,
    /// Whether the stores may have rows that are not cached.
    is_partial: bool,
    /// Whether a completed checkpoint has this task's rows. Until then nothing is evicted: a
    /// partial state needs base files for its next snapshot.
    has_base: bool,
    /// Queued batches, by sequence number.
    batches: SortedMap<u64, BatchKeys>,
    /// Sequence number of the next batch to inspect.
    next_batch: u64,
    /// The checkpoint that the task started from, and its files.
    origin: Option<(CheckpointId, Vec<FileRef>)>,
    /// For each snapshot that no completed checkpoint covers, the keys changed since the previous
    /// snapshot.
    changes: Vec<(CheckpointId, Keys)>,
    recent_changes: Keys,
    pub(crate) lookups: RowLookups,
    pub(crate) merges: Merges,
}

#[derive(Clone, Debug, Default)]
struct CacheEntry {
    /// Number of queued batches that need the row.
    pins: u32,
    /// Whether the row has changes that no completed checkpoint contains.
    is_dirty: bool,
    /// Key of the entry in `evictable`; 0 if it is not evictable.
    eviction_rank: u64,
}

#[derive(Clone, Debug)]
struct BatchKeys {
    /// Distinct keys of the batch.
    keys: Vec<GroupedKey>,
    /// Keys whose rows have not arrived.
    missing: BTreeSet<GroupedKey>,
}

impl RemoteState {
    /// Starts again from the committed `version`, to which a stateful bolt has rolled back `state`.
    pub(crate) fn on_rolled_back(
        &self,
        version: Option<CheckpointId>,
        state: &KeyedState,
        uploads: &mut SnapshotUploads,
    ) -> Box<Self> {
        uploads.forget_after(version);
        let written =
            version.and_then(|version| Some((version, uploads.files_of(version)?.to_vec())));
        let origin = written.or_else(|| self.origin.clone());
        RemoteState::new(self.task, state, origin, self.is_partial)
    }

    pub(super) fn new(
        task: TaskId,
        state: &KeyedState,
        origin: Option<(CheckpointId, Vec<FileRef>)>,
        is_partial: bool,
    ) -> Box<Self> {
        let files = origin.as_ref().map_or(&[][..], |(_, files)| files);
        let mut remote = RemoteState {
            task,
            is_partial,
            has_base: origin.is_some(),
            lookups: RowLookups::new(task, files),
            origin,
            merges: Merges::new(task),
            ..RemoteState::default()
        };
        let keys: Keys = state.grouped_keys().collect();
        if remote.origin.is_none() {
            // The stores have none of these rows yet.
            remote.mark_dirty(keys);
        } else {
            for key in keys {
                remote.cached.insert(key.clone(), CacheEntry::default());
                remote.try_mark_evictable(key);
            }
        }
        Box::new(remote)
    }

    pub(crate) fn next_batch(&self) -> u64 {
        self.next_batch
    }

    /// Registers a queued batch: pins its cached rows, and queues lookups for the others.
    pub(crate) fn register_batch(&mut self, number: u64, mut keys: Vec<GroupedKey>) {
        assert!(number >= self.next_batch, "a batch pins its rows once");
        keys.sort_unstable();
        keys.dedup();
        let mut missing = BTreeSet::new();
        for key in &keys {
            if self.needs_fetch(key) {
                missing.insert(key.clone());
                self.lookups.enqueue(key);
                continue;
            }
            let entry = self.cached.entry(key.clone()).or_default();
            entry.pins += 1;
            self.evictable.remove(&core::mem::take(&mut entry.eviction_rank));
        }
        self.batches.insert(number, BatchKeys { keys, missing });
        self.next_batch = number + 1;
    }

    /// Whether the key is not cached and the stores may have a row for it.
    pub(crate) fn needs_fetch(&self, key: &GroupedKey) -> bool {
        self.is_partial && !self.cached.contains_key(key)
    }

    /// Queues the lookup of a row, which then stays in memory until `client` has read it.
    pub(crate) fn reserve(&mut self, key: GroupedKey, client: NodeId, now: Instant) {
        self.lookups.enqueue(&key);
        self.reserved.entry(key).or_default().insert(client, now + QUERY_RETRY_TIMEOUT);
    }

    pub(crate) fn release(&mut self, key: &GroupedKey, client: NodeId) {
        if let Some(clients) = self.reserved.get_mut(key) {
            clients.remove(&client);
        }
    }

    pub(crate) fn send_lookups(&mut self, uploads: &SnapshotUploads, env: &mut Env) {
        self.lookups.update_files(uploads.newest_files(), env);
        self.lookups.send(env);
    }

    /// Redirects lookups away from an unreachable store.
    pub(crate) fn on_store_lost(&mut self, store: u16, env: &mut Env) {
        self.lookups.on_store_lost(store);
        self.lookups.send(env);
    }

    /// Handles a store's reply to a lookup, and caches the row.
    pub(crate) fn on_state_reply(
        &mut self,
        reply: &LookupResponse,
        uploads: &SnapshotUploads,
        state: &mut KeyedState,
        env: &mut Env,
    ) {
        self.lookups.update_files(uploads.newest_files(), env);
        let Some(row) = self.lookups.on_reply(reply, env) else { return };
        let key = &reply.key;
        if let Some(row) = row {
            state.load(&key.1, row);
        }
        let mut pins = 0;
        for batch in self.batches.values_mut() {
            pins += u32::from(batch.missing.remove(key));
        }
        self.cached.insert(key.clone(), CacheEntry { pins, ..CacheEntry::default() });
        self.try_mark_evictable(key.clone());
    }

    /// Whether a file of the checkpoint that the task started from is known to be lost.
    pub(crate) fn is_origin_lost(&self) -> bool {
        let origin = self.origin.as_ref().map_or(&[][..], |(_, files)| files);
        self.lookups.is_lost() && self.lookups.uses_files(origin)
    }

    /// Whether all rows of a batch are cached.
    pub(crate) fn is_ready(&self, number: u64) -> bool {
        self.batches.get(&number).is_some_and(|batch| batch.missing.is_empty())
    }

    /// Unpins the rows of a batch that is about to be executed.
    pub(crate) fn unpin_batch(&mut self, number: u64) {
        assert!(self.is_ready(number), "a batch is executed only with all its rows");
        for key in self.batches.remove(&number).into_iter().flat_map(|batch| batch.keys) {
            if let Some(entry) = self.cached.get_mut(&key) {
                assert!(entry.pins > 0, "a queued batch has pinned its rows");
                entry.pins -= 1;
                self.try_mark_evictable(key);
            }
        }
    }

    /// Makes a key evictable, if it is neither pinned nor dirty.
    fn try_mark_evictable(&mut self, key: GroupedKey) {
        let Some(entry) = self.cached.get_mut(&key) else { return };
        if entry.pins == 0 && !entry.is_dirty && entry.eviction_rank == 0 {
            self.eviction_sequence += 1;
            entry.eviction_rank = self.eviction_sequence;
            self.evictable.insert(self.eviction_sequence, key);
        }
    }

    fn mark_dirty(&mut self, keys: Keys) {
        for key in &keys {
            let entry = self.cached.entry(key.clone()).or_default();
            entry.is_dirty = true;
            self.evictable.remove(&core::mem::take(&mut entry.eviction_rank));
        }
        self.recent_changes.extend(keys);
    }

    /// Marks the rows that a batch changed as dirty, and evicts rows beyond the cache limit.
    pub(crate) fn after_batch(&mut self, state: &mut KeyedState, env: &mut Env) {
        self.mark_dirty(state.take_changes());
        self.reserved.retain(|_, clients| clients.values().any(|until| env.cx.now() < *until));
        let Some(cache) = env.cluster.state.cache else { return };
        // Evict nothing until there are files from which to read the rows back.
        if !self.has_base || self.lookups.uses_files(&[]) {
            return;
        }
        let excess = self.cached.len().saturating_sub(cache as usize);
        for _ in 0..excess.min(MAX_EVICTIONS) {
            let Some((_, key)) = self.evictable.pop_first() else {
                if env.cx.bug(bugs::CHANGED_ROWS_DROPPED) {
                    self.evict_dirty(state);
                }
                return;
            };
            if !self.reserved.contains_key(&key) && state.unload(&key.1) {
                self.cached.remove(&key);
                self.is_partial = true;
            } else if let Some(entry) = self.cached.get_mut(&key) {
                // The row must stay for now, so it moves to the back of the eviction order.
                entry.eviction_rank = 0;
                self.try_mark_evictable(key);
            }
        }
    }

    /// Reports to the checkers those rows of `keys` that are unchanged since the last snapshot.
    #[cold]
    pub(crate) fn observe_unchanged(&self, keys: &[GroupedKey], state: &KeyedState, env: &mut Env) {
        let (task, generation) = (self.task, env.generation);
        for (_, key) in keys.iter().filter(|key| !self.recent_changes.contains(key)) {
            let row = value::fingerprint(state.row(key).unwrap_or(&[]));
            let event =
                AckingEvent::RowUsed { task, generation, key: value::fingerprint(key), row };
            env.cx.observe(Observation::Acking(event));
        }
    }

    /// Returns the keys in the last snapshot, unless that was a full snapshot.
    pub(crate) fn last_partial_snapshot(&self) -> Option<&Keys> {
        self.changes.last().filter(|_| self.is_partial).map(|(_, keys)| keys)
    }

    /// Planted bug: evicts a dirty row.
    fn evict_dirty(&mut self, state: &mut KeyedState) {
        let dirty = self.changes.iter().flat_map(|(_, keys)| keys).chain(&self.recent_changes);
        let unused = |name: &&GroupedKey| self.cached.get(*name).is_some_and(|held| held.pins == 0);
        if let Some(key) = dirty.cloned().collect::<Vec<_>>().iter().find(unused)
            && state.unload(&key.1)
        {
            self.cached.remove(key);
            self.is_partial = true;
        }
    }

    /// Writes all key groups into `snapshot` if every row is cached. Otherwise only reports the
    /// rows changed since the last snapshot to the checkers.
    pub(crate) fn snapshot_state(
        &mut self,
        checkpoint: CheckpointId,
        state: &mut KeyedState,
        snapshot: &mut Snapshot,
        env: &mut Env,
    ) {
        self.mark_dirty(state.take_changes());
        let keys = core::mem::take(&mut self.recent_changes);
        if self.is_partial || env.cluster.recovery.has_stateful_bolts() {
            let (task, generation) = (self.task, env.generation);
            for (_, key) in &keys {
                let (hash, row) = (java::deep_hash_code(key.iter()), state.row(key));
                let (key, row) = (value::fingerprint(key), value::fingerprint(row.unwrap_or(&[])));
                env.cx.observe(Observation::RowSaved { task, generation, hash, key, row });
            }
        }
        if !self.is_partial {
            snapshot.groups = state.snapshot();
        }
        assert!(
            self.changes.last().is_none_or(|(last, _)| *last < checkpoint),
            "changes are recorded in order of checkpoints"
        );
        self.changes.push((checkpoint, keys));
        if !env.cx.bug_is_on(bugs::CHANGED_ROWS_DROPPED) {
            self.assert_cache_is_consistent(state);
        }
    }

    /// Reduces `snapshot` to the changes since the last completed checkpoint. If a full snapshot is
    /// required and not all rows are cached, marks the increment for a merge with its base files.
    pub(crate) fn make_incremental(
        &mut self,
        barrier: &Barrier,
        uploads: &SnapshotUploads,
        state: &KeyedState,
        snapshot: &mut Snapshot,
        env: &mut Env,
    ) {
        let origin = self.origin.as_ref();
        let base = barrier.base.and_then(|base| {
            let origin_files =
                origin.filter(|(version, _)| *version == base).map(|(_, files)| &files[..]);
            Some((base, uploads.files_of(base).or(origin_files)?.to_vec()))
        });
        // Without a base checkpoint, the files that the task started from are the input of a merge.
        // A savepoint must not share files with other checkpoints.
        let initial_files = origin.map(|(_, files)| files.clone()).unwrap_or_default();
        let can_share_files = base.is_some() && !barrier.kind.is_savepoint();
        if let Some((base, _)) = &base {
            self.has_base = true;
            self.mark_clean(*base);
        }
        let files = base.map_or(initial_files, |(_, files)| files);
        let has_many_files = files.len() >= usize::from(env.cluster.state.max_files);
        // With all rows cached, `snapshot` is already a full one.
        if !self.is_partial && (!can_share_files || has_many_files) {
            return;
        }
        let keys: Keys = self.changes.iter().flat_map(|(_, keys)| keys.iter().cloned()).collect();
        let changed = state.delta(&keys);
        let delta_size: u64 = changed.iter().map(|group| group.data.size()).sum();
        let size = delta_size + files.iter().map(|file| file.bytes).sum::<u64>();
        let needs_merge = !can_share_files || has_many_files && self.merges.is_empty();
        env.cx.probe(Probe::IncrementTaken);
        snapshot.groups = Arc::default();
        snapshot.increment = Some(Increment { base: files, size, changed, needs_merge });
    }

    pub(crate) fn assert_settled(&self, inputs: &Inputs, env: &Env) {
        self.lookups.assert_settled(env);
        assert!(self.batches.len() <= inputs.queued_batches(), "only queued batches pin rows");
        let mut missing = self.batches.values().filter_map(|batch| batch.missing.first());
        assert!(missing.all(|key| self.lookups.is_wanted(key)), "a missing row has a lookup");
    }

    /// Asserts that the cache's pins and dirty flags match the queued batches and the recorded
    /// changes.
    fn assert_cache_is_consistent(&self, state: &KeyedState) {
        assert!(state.keys() <= self.cached.len() as u64, "each row in memory counts as cached");
        let (mut pins, mut evictable) = (0, 0);
        for (key, entry) in &self.cached {
            let has_changed = self.changes.iter().any(|(_, keys)| keys.contains(key));
            assert_eq!(entry.is_dirty, has_changed, "a row is dirty until a checkpoint has it");
            assert!(
                self.has_base || has_changed || state.row(&key.1).is_none(),
                "a clean row is in a file"
            );
            let is_evictable = entry.pins == 0 && !has_changed;
            assert_eq!(entry.eviction_rank > 0, is_evictable, "clean, unused rows are evictable");
            pins += entry.pins as usize;
            evictable += usize::from(is_evictable);
        }
        assert_eq!(self.evictable.len(), evictable, "an evictable row is listed once");
        let needed = self.batches.values().map(|batch| batch.keys.len() - batch.missing.len());
        assert_eq!(pins, needed.sum::<usize>(), "each queued batch pins its cached rows");
    }

    /// Marks the rows that have not changed since the completed checkpoint `base` as clean.
    fn mark_clean(&mut self, base: CheckpointId) {
        let later = self.changes.partition_point(|(version, _)| *version <= base);
        let covered: Vec<_> = self.changes.drain(..later).collect();
        for key in covered.into_iter().flat_map(|(_, keys)| keys) {
            let changed_again = self.changes.iter().any(|(_, keys)| keys.contains(&key));
            if !changed_again && let Some(entry) = self.cached.get_mut(&key) {
                entry.is_dirty = false;
                self.try_mark_evictable(key);
            }
        }
    }
}
