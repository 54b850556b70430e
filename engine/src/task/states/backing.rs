//! Storage of a task's keyed state outside the heap, and incremental snapshots.
//!
//! *Incremental checkpoints* build on the files of the completed checkpoint that their barrier
//! names, as in Flink. Files of any other checkpoint may be missing or be deleted at any time. An
//! increment holds the changes since that base, so a failed checkpoint only makes the next
//! increment larger.
//!
//! *Local recovery* uses the copy on the local disk only if it is exactly the snapshot to restore.
//! The name of a local store includes its component, task and generation, and each attempt creates
//! a new one.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::ids::{CheckpointId, TaskId};
use stormglass_api::state_table::KeyedState;
use stormglass_api::state_table::delta::Keys;
use stormglass_api::state_table::rows::GroupedKey;
use stormglass_cluster::cluster::state::StateBackend;
use stormglass_cluster::model::checkpoint::CompletedCheckpoint;
use stormglass_cluster::model::files::FileRef;
use stormglass_cluster::model::snapshot::{Increment, Snapshot};
use stormglass_cluster::probes::Probe;

use super::local::LocalStore;
use super::remote::RemoteState;
use super::row_cache::RowCache;
use crate::state_backend::CheckpointMarker;
use crate::task::bugs;
use crate::task::links::Env;

/// Storage of keyed state outside the heap.
#[derive(Clone, Debug, Default)]
pub(crate) struct Backing {
    local: Option<LocalStore>,
    increments: Option<Increments>,
    /// Whether the local store has returned data that differs from the heap. Snapshots are then
    /// always full.
    pub(super) has_diverged: bool,
    pub(super) remote: Option<Box<RemoteState>>,
    /// Model of the row cache, if its size is limited.
    cache: Option<RowCache>,
}

/// Change tracking for incremental snapshots.
#[derive(Clone, Debug, Default)]
struct Increments {
    /// The checkpoint that the task started from, and its files.
    origin: Option<(CheckpointId, Vec<FileRef>)>,
    /// For each later snapshot, the keys changed since the previous one.
    changed: Vec<(CheckpointId, Keys)>,
    recent_changes: Keys,
}

impl Backing {
    /// Creates the backing of a task that starts without state or from a checkpoint.
    pub(crate) fn new(
        task: TaskId,
        state: &mut KeyedState,
        restored: Option<(&CompletedCheckpoint, &Snapshot)>,
        env: &mut Env,
    ) -> Self {
        let origin = restored.map(|(completed, _)| {
            (completed.checkpoint, completed.parts[task.index()].files.clone())
        });
        if matches!(env.cluster.state.backend, StateBackend::Remote) {
            state.track_changes();
            // A lazily restored task starts with an empty snapshot, and fetches its rows on demand.
            let is_partial = restored.is_some_and(|(_, snapshot)| snapshot.groups.is_empty());
            let remote = Some(RemoteState::new(task, state, origin, is_partial));
            return Backing { remote, ..Backing::default() };
        }
        let incremental = env.cluster.state.incremental;
        let marker =
            restored.map(|(completed, snapshot)| (CheckpointMarker::of(completed), snapshot));
        let local = LocalStore::create(task, state, marker, env);
        if local.is_some() || incremental {
            state.track_changes();
        }
        let increments = incremental.then(|| Increments { origin, ..Increments::default() });
        let cache = env.cluster.state.cache.map(RowCache::new);
        Backing { local, increments, cache, ..Backing::default() }
    }

    /// Charges the local disk reads for the uncached rows of the tuples about to be executed.
    #[inline]
    pub(crate) fn load_rows(
        &mut self,
        keys: impl FnOnce() -> Vec<GroupedKey>,
        state: &KeyedState,
        env: &mut Env,
    ) {
        if let (Some(cache), Some(local)) = (&mut self.cache, &mut self.local) {
            cache.touch(keys(), state).into_iter().for_each(|bytes| local.read_row(bytes, env));
        } else if let Some(remote) = &self.remote
            && env.cluster.recovery.has_stateful_bolts()
        {
            remote.observe_unchanged(&keys(), state, env);
        }
    }

    /// Passes the changes of an executed batch to the remote backend or the local log.
    #[inline]
    pub(crate) fn after_batch(&mut self, state: &mut KeyedState, env: &mut Env) {
        if let Some(remote) = &mut self.remote {
            return remote.after_batch(state, env);
        }
        if let Some(local) = self.local.as_mut().filter(|local| local.is_log()) {
            let keys = state.take_changes();
            if !keys.is_empty() {
                local.append_changes(&keys, state, env);
                if let Some(increments) = &mut self.increments {
                    increments.recent_changes.extend(keys);
                }
            }
        }
    }

    /// Writes the key groups into `snapshot`, whose other fields must be set, and records the
    /// checkpoint in the local store.
    pub(crate) fn snapshot_state(
        &mut self,
        checkpoint: CheckpointId,
        state: &mut KeyedState,
        snapshot: &mut Snapshot,
        env: &mut Env,
    ) {
        if let Some(remote) = &mut self.remote {
            return remote.snapshot_state(checkpoint, state, snapshot, env);
        }
        let mut keys = state.take_changes();
        let marker =
            CheckpointMarker { checkpoint, generation: env.generation, attempt: env.attempt };
        snapshot.groups = state.snapshot();
        if let Some(local) = &mut self.local {
            self.has_diverged |= local.checkpoint(marker, &keys, state, snapshot, env);
        }
        if let Some(increments) = &mut self.increments {
            assert!(
                increments.changed.last().is_none_or(|(last, _)| *last < checkpoint),
                "changes are recorded in order of checkpoints"
            );
            keys.append(&mut increments.recent_changes);
            increments.changed.push((checkpoint, keys));
        }
    }

    /// Reduces `snapshot` to the changes since the completed checkpoint `base`, if this attempt
    /// wrote or restored that checkpoint's files.
    pub(crate) fn make_incremental(
        &mut self,
        base: CheckpointId,
        files: Option<&[FileRef]>,
        state: &KeyedState,
        snapshot: &mut Snapshot,
        env: &mut Env,
    ) {
        let Some(Increments { origin, changed, .. }) = &mut self.increments else { return };
        changed.retain(|(version, _)| *version > base);
        let origin = origin.as_ref().filter(|(version, _)| *version == base);
        let Some(files) = files.or(origin.map(|(_, files)| &files[..])) else { return };
        if self.has_diverged
            || files.is_empty()
            || files.len() >= usize::from(env.cluster.state.max_files)
        {
            return;
        }
        if changed.len() > 1 && env.cx.bug(bugs::INCREMENT_AFTER_FAILURE) {
            changed.drain(..changed.len() - 1);
        }
        let size = snapshot.groups.iter().map(|group| group.data.size()).sum();
        let keys: Keys = changed.iter().flat_map(|(_, keys)| keys.iter().cloned()).collect();
        let changed = state.delta(&keys);
        let earlier_deltas: u64 = files[1..].iter().map(|file| file.bytes).sum();
        let delta_size: u64 = changed.iter().map(|group| group.data.size()).sum();
        if earlier_deltas + delta_size > size / 2 {
            return; // A full snapshot costs about as much, and is faster to restore.
        }
        env.cx.probe(Probe::IncrementTaken);
        snapshot.groups = Arc::default();
        snapshot.increment =
            Some(Increment { base: files.to_vec(), size, changed, needs_merge: false });
    }
}
