//! Keyed and operator state of a bolt task.
//!
//! Keyed state has one *row* per key, with one *cell* per declared state; a *slot* is the index of
//! a cell. The rows in use are on the heap, and `backing` connects them to the local disk or the
//! remote store. The *operator audit* checks built-in operators from recordings of their calls.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::ids::{CheckpointId, TaskId};
use stormglass_api::operators::recorder::{Recorder, TaskState};
use stormglass_api::state_table::KeyedState;
use stormglass_api::state_table::operator::OperatorState;
use stormglass_api::state_table::rows::GroupedKey;
use stormglass_api::state_table::schema::{Mapping, StateSchema};
use stormglass_api::time::BEGINNING;
use stormglass_api::time::task_watermark::WatermarkValve;
use stormglass_api::topology::Component;
use stormglass_api::value::Value;
use stormglass_cluster::cluster::Cluster;
use stormglass_cluster::cluster::state::StateBackend;
use stormglass_cluster::model::checkpoint::{Barrier, CompletedCheckpoint};
use stormglass_cluster::model::snapshot::{Increment, Snapshot};
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::detail::{SavedState, Spent};
use stormglass_cluster::observation::step::{SnapshotScope, TaskStep};
use stormglass_cluster::probes::Site;
use stormglass_sim::hash::Mixer;

use super::links::{Env, Failed, TaskResult};
use crate::identity_bugs::FREE_STATE;
use crate::task::bugs;
use crate::task::meter;
use crate::task::snapshot_upload::SnapshotUploads;
use crate::task::states::backing::Backing;
use crate::task::states::key_groups::{empty_keyed_state, observe_groups};
use crate::task::states::remote::RemoteState;

pub(crate) mod backing;
pub(crate) mod foreign;
mod key_groups;
pub(crate) mod local;
pub(crate) mod prefetch;
pub(crate) mod remote;
mod row_cache;

/// State of a bolt task; `None` for a scope in which the bolt declares no state.
#[derive(Clone, Debug)]
pub(crate) struct States {
    /// Shared between clones until the next write.
    pub(crate) keyed: Option<Arc<KeyedState>>,
    pub(crate) operator: Option<OperatorState>,
    /// The task's event time, which is stored in a cell of `operator`.
    pub(crate) clock: Option<WatermarkValve>,
    /// Storage of keyed state outside the heap.
    backing: Backing,
    /// The declared states, which all snapshots share.
    schemas: Arc<[StateSchema]>,
    /// Records the calls of a built-in operator for the operator audit.
    pub(crate) recorder: Option<Box<Recorder>>,
}

impl States {
    pub(crate) fn new(cluster: &Cluster, component: &Component, task: TaskId) -> Self {
        let topology = &cluster.topology;
        let keyed = empty_keyed_state(topology, component, task).map(Arc::new);
        let cells = &component.operator_cells;
        let operator = (!cells.is_empty()).then(|| OperatorState::new(cells));
        let clock = component.timing.watermark_slot;
        let clock = clock.map(|_| WatermarkValve::new(topology, component, cluster.partitions));
        let recorder = Recorder::new(component, task, cluster.audited_keys);
        let schemas = declared_schemas(component);
        States { keyed, operator, clock, backing: Backing::default(), schemas, recorder }
    }

    /// Reports to the operator audit that the task can be restored with its current state.
    fn report_saved(&mut self, task: TaskId, checkpoint: Option<CheckpointId>, env: &mut Env) {
        self.recorder.take_if(|_| !env.cx.is_audited());
        let Some(recorder) = &mut self.recorder else { return };
        let (keyed, operator) = (self.keyed.as_deref(), self.operator.as_ref());
        let state = TaskState { component: env.component(task), keyed, operator };
        let mut event = recorder.on_saved(checkpoint, state);
        event.watermark = self.clock.as_ref().map_or(event.watermark, WatermarkValve::watermark);
        env.cx.detail(&event);
    }

    fn keyed(&mut self) -> Option<&mut KeyedState> {
        self.keyed.as_mut().map(Arc::make_mut)
    }

    /// Whether the component declares no state.
    pub(crate) fn is_empty(&self) -> bool {
        self.keyed.is_none() && self.operator.is_none()
    }

    /// Returns a fingerprint of all state, except the operator state in slot `without`, and except
    /// remote rows, of which the task has only some.
    pub(crate) fn fingerprint(&mut self, without: Option<u16>) -> u64 {
        let mut mixer = Mixer::new();
        let is_remote = self.remote_ref().is_some();
        let keyed = self.keyed().filter(|_| !is_remote);
        for part in keyed.map(KeyedState::snapshot).unwrap_or_default().iter() {
            let name = u64::from(part.group.0) << 32 | u64::from(part.keys);
            mixer.pair(name, part.data.fingerprint());
        }
        match (&mut self.operator, without) {
            (None, _) => {}
            (Some(operator), None) => mixer.word(operator.snapshot().fingerprint()),
            (Some(operator), Some(slot)) => {
                let mut rest = operator.clone();
                rest.update(slot, &mut |cell| *cell = Value::Null);
                mixer.word(rest.snapshot().fingerprint());
            }
        }
        mixer.finish64()
    }

    /// Restores the state from a snapshot. Returns false if it is corrupt or belongs to another
    /// task.
    ///
    /// # Panics
    /// If the snapshot's states are incompatible with the declared ones, which a retry cannot fix.
    #[must_use]
    pub(crate) fn restore(
        &mut self,
        snapshot: &Snapshot,
        component: &Component,
        env: &mut Env,
    ) -> bool {
        if let Some(recorder) = &mut self.recorder {
            recorder.on_restored();
        }
        // `origin` is set only if this restores the savepoint from which the job was started.
        let origin = env.cluster.origin.as_ref();
        let origin = origin.filter(|origin| Some(origin.completed.checkpoint) == env.restored);
        let drops_unclaimed = origin.is_some_and(|origin| origin.drops_unclaimed);
        let (keyed_mapping, operator_mapping) =
            match mappings(&snapshot.states, component, drops_unclaimed) {
                Ok(mappings) => mappings,
                // Incompatible states are a user error.
                Err(error) => env.call(component.first_task, |_| {
                    panic!("component `{}` cannot be restored: {error}", component.name)
                }),
            };
        let mut groups = snapshot.groups.iter();
        let is_valid = match self.keyed() {
            Some(state) => groups.all(|group| state.restore_mapped(group, &keyed_mapping)),
            None => snapshot.groups.is_empty() || drops_unclaimed,
        };
        if let Some(state) = self.keyed()
            && state.has_timers()
            && env.cx.bug(bugs::TIMERS_NOT_RESTORED)
        {
            state.lose_timers();
        }
        if !is_valid || env.cx.bug(bugs::OPERATOR_STATE_LOST) {
            return is_valid;
        }
        let is_valid = match (&mut self.operator, &snapshot.operator) {
            (Some(state), Some(data)) => state.restore(data, &operator_mapping),
            (_, None) => true,
            (None, Some(_)) => operator_mapping.stored_cells() == 0,
        };
        // Restore the clock from its cell. Unless checkpoints include event time, it is reset
        // first.
        let slot = component.timing.watermark_slot;
        if let (Some(operator), Some(slot), Some(clock)) = (&mut self.operator, slot, &self.clock) {
            if !env.cluster.checkpoint.event_time {
                operator.update(slot, &mut |cell| clock.reset(cell));
            } else if origin.is_some() {
                operator.update(slot, &mut WatermarkValve::forget_idleness);
            }
        }
        let state = self.operator.as_ref().zip(slot).and_then(|(state, slot)| state.get(slot));
        if let (Some(clock), Some(state)) = (&mut self.clock, state)
            && !env.cx.bug(bugs::WATERMARK_FORGOTTEN)
        {
            clock.restore(state);
        }
        is_valid
    }

    /// Initializes the state backend, with the state of a checkpoint or with none.
    pub(crate) fn init_backend(
        &mut self,
        task: TaskId,
        restored: Option<(&CompletedCheckpoint, &Snapshot)>,
        env: &mut Env,
    ) {
        let Some(state) = self.keyed.as_mut().map(Arc::make_mut) else { return };
        // Migrated rows differ from those in the files, so the files cannot serve as a base.
        let restored = restored.filter(|(_, snapshot)| snapshot.states == self.schemas);
        self.backing = Backing::new(task, state, restored, env);
    }

    /// Restores the state from a changelog and starts tracking changes. Returns false if it is
    /// invalid.
    #[must_use]
    pub(crate) fn restore_changelog(
        &mut self,
        state: &Snapshot,
        component: &Component,
        env: &mut Env,
    ) -> bool {
        let state = Snapshot { states: declared_schemas(component), ..state.clone() };
        let is_valid = self.restore(&state, component, env);
        if let Some(keyed) = self.keyed() {
            keyed.track_changes();
        }
        is_valid
    }

    /// Applies changes that another instance of the task has logged. Returns false if they are
    /// invalid.
    #[must_use]
    pub(crate) fn apply_changelog(
        &mut self,
        changes: &Snapshot,
        component: &Component,
        env: &mut Env,
    ) -> bool {
        let changed = changes.increment.as_ref().map_or(&[][..], |increment| &increment.changed);
        let is_valid = self.keyed().is_none_or(|keyed| {
            let fits = keyed.apply_delta(changed);
            // These changes are already in the changelog.
            keyed.take_changes();
            fits
        });
        let operator_only = Snapshot { operator: changes.operator.clone(), ..Snapshot::default() };
        is_valid && self.restore_changelog(&operator_only, component, env)
    }

    /// Returns the changes since the last call, as an incremental snapshot.
    pub(crate) fn take_changes(&mut self, task: TaskId, env: &mut Env) -> Snapshot {
        self.report_saved(task, None, env);
        let changed = self.keyed().map_or(Vec::new(), |keyed| {
            let keys = keyed.take_changes();
            keyed.delta(&keys)
        });
        let operator = self.operator.as_mut().map(OperatorState::snapshot);
        let increment = Some(Increment { changed, ..Increment::default() });
        Snapshot { operator, increment, ..Snapshot::default() }
    }

    /// Charges the local disk reads for the uncached rows of the tuples about to be executed.
    pub(crate) fn load_rows(&mut self, keys: impl FnOnce() -> Vec<GroupedKey>, env: &mut Env) {
        if let Some(state) = &self.keyed {
            self.backing.load_rows(keys, state, env);
        }
    }

    /// Passes the changes of an executed batch to the state backend.
    #[inline]
    pub(crate) fn after_batch(&mut self, env: &mut Env) {
        if let Some(state) = self.keyed.as_mut().map(Arc::make_mut) {
            self.backing.after_batch(state, env);
        }
    }

    /// Reports the rows that are in a `saved` snapshot, or else those that have been restored.
    #[cold]
    pub(crate) fn trace_snapshot(
        &self,
        task: TaskId,
        checkpoint: CheckpointId,
        saved: Option<&Snapshot>,
        env: &mut Env,
    ) {
        let component = env.component(task);
        let groups = env.cluster.topology.groups();
        let changed = self.remote_ref().and_then(RemoteState::last_partial_snapshot);
        // A corrupt local store can return rows that differ from those on the heap.
        let decoded = saved.filter(|_| self.backing.has_diverged).map(|snapshot| {
            let mut state = KeyedState::new(0..groups.count, groups, component.cells.len() as u16);
            snapshot.groups.iter().for_each(|group| _ = state.restore(group));
            state
        });
        let scope = match (saved, changed) {
            (None, _) if self.remote_ref().is_some() => return,
            (None, _) => SnapshotScope::Restored,
            (_, None) => SnapshotScope::Saved,
            _ => SnapshotScope::Changed,
        };
        let rows = decoded.as_ref().or(self.keyed.as_deref()).map(|state| {
            // Either all rows, or only those of the changed keys.
            let whole =
                state.all_rows().take_while(|_| changed.is_none()).map(|(_, key, row)| (key, row));
            let keys = changed.into_iter().flatten();
            whole.chain(keys.map(|(_, key)| (&key[..], state.row(key).unwrap_or(&[]))))
        });
        let operator = self.operator.as_ref().map_or(&[][..], OperatorState::values);
        let watermark = self.clock.as_ref().map_or(BEGINNING, WatermarkValve::watermark);
        let step =
            TaskStep::snapshot(component, task, env.generation, checkpoint, scope, rows, operator);
        env.cx.detail(&TaskStep { watermark, ..step });
    }

    /// Writes the state into `snapshot`, and reports its fingerprints to the checkers.
    pub(crate) fn snapshot_state(
        &mut self,
        task: TaskId,
        checkpoint: CheckpointId,
        snapshot: &mut Snapshot,
        env: &mut Env,
    ) {
        let generation = env.generation;
        self.report_saved(task, Some(checkpoint), env);
        snapshot.states = Arc::clone(&self.schemas);
        snapshot.operator = self.operator.as_mut().map(OperatorState::snapshot);
        if let Some(state) = self.keyed.as_mut().map(Arc::make_mut) {
            let delay = env.cx.delay();
            self.backing.snapshot_state(checkpoint, state, snapshot, env);
            env.report_time(task, Spent::Snapshot, env.cx.delay() - delay);
            meter::charge_snapshot(task, snapshot, env.cx);
        }
        if env.cx.traces_values() && !self.is_empty() {
            self.trace_snapshot(task, checkpoint, Some(snapshot), env);
        }
        if let Some(state) = self.keyed.as_ref()
            && env.cx.is_traced()
        {
            let changed = self.remote_ref().and_then(RemoteState::last_partial_snapshot);
            let keys = changed.into_iter().flatten();
            let rows = keys.map(|(_, key)| (key.to_vec(), state.row(key).unwrap_or(&[]).to_vec()));
            let groups = Arc::clone(&snapshot.groups);
            env.cx.detail(&SavedState { task, checkpoint, groups, rows: rows.collect() });
        }
        observe_groups(task, checkpoint, snapshot, env);
        if let Some(data) = &snapshot.operator {
            let print = data.fingerprint();
            env.cx.observe(Observation::OperatorCut { task, generation, checkpoint, print });
        }
    }

    /// Reduces `snapshot` to the changes since the barrier's base checkpoint, if it may share files
    /// with that checkpoint.
    pub(crate) fn make_incremental(
        &mut self,
        barrier: &Barrier,
        uploads: &SnapshotUploads,
        snapshot: &mut Snapshot,
        env: &mut Env,
    ) {
        let Some(state) = &self.keyed else { return };
        if let Some(remote) = &mut self.backing.remote {
            remote.make_incremental(barrier, uploads, state, snapshot, env);
        } else if let Some(base) = barrier.base
            && !barrier.kind.is_savepoint()
        {
            self.backing.make_incremental(base, uploads.files_of(base), state, snapshot, env);
        }
    }

    /// Uploads a snapshot. An increment that must become a full snapshot is first merged with its
    /// base files.
    pub(crate) fn save(
        &mut self,
        barrier: Barrier,
        snapshot: Snapshot,
        uploads: &mut SnapshotUploads,
        env: &mut Env,
    ) {
        match &mut self.backing.remote {
            Some(remote)
                if snapshot.increment.as_ref().is_some_and(|increment| increment.needs_merge) =>
            {
                remote.merges.add(barrier, snapshot, env);
            }
            _ => uploads.upload(barrier, &snapshot, None, env),
        }
    }

    /// Resets the remote backend of a stateful bolt that has rolled back to `version`.
    pub(crate) fn on_rolled_back(
        &mut self,
        version: Option<CheckpointId>,
        uploads: &mut SnapshotUploads,
    ) {
        if let Some(recorder) = &mut self.recorder {
            recorder.on_restored();
        }
        if let (Some(remote), Some(state)) = (&mut self.backing.remote, &self.keyed) {
            *remote = remote.on_rolled_back(version, state, uploads);
        }
    }

    /// Returns the remote backend, if used, and its cached rows.
    pub(crate) fn remote_mut(&mut self) -> Option<(&mut RemoteState, &mut Arc<KeyedState>)> {
        Some((self.backing.remote.as_deref_mut()?, self.keyed.as_mut()?))
    }

    pub(crate) fn remote_ref(&self) -> Option<&RemoteState> {
        self.backing.remote.as_deref()
    }

    /// Whether a task of this component can start without state, and fetch rows on demand.
    pub(crate) fn restores_lazily(component: &Component, env: &Env) -> bool {
        let has_only_rows =
            component.operator_cells.is_empty() && component.timing.timer_slot.is_none();
        // In-flight data of unaligned checkpoints is in the files too, and must be read first.
        let remote = matches!(env.cluster.state.backend, StateBackend::Remote);
        remote && component.is_keyed() && has_only_rows && !env.cluster.barriers.may_overtake()
    }

    /// Returns the snapshot from which a lazily restored task starts.
    pub(crate) fn empty_snapshot(component: &Component) -> Snapshot {
        Snapshot { states: declared_schemas(component), ..Snapshot::default() }
    }

    /// Returns the size in bytes of the rows in memory, or 0 if it is not declared.
    pub(crate) fn declared_bytes(&self, task: TaskId, cluster: &Cluster) -> u64 {
        let keyed = self.keyed.as_ref().filter(|_| has_declared_size(task, cluster));
        keyed.map_or(0, |state| state.weight_of_rows())
    }

    /// Returns the simulated size in bytes of the rows in memory.
    pub(crate) fn keyed_size(&mut self) -> u64 {
        if let Some(state) = self.keyed.as_mut().and_then(Arc::get_mut) {
            state.cache_weights();
        }
        self.keyed.as_ref().map_or(0, |state| state.weight_of_rows())
    }

    /// Reserves memory for the state, and fails the task if it is refused. The size is taken from
    /// `snapshot`, if given, to avoid measuring the rows, unless they have declared sizes, which a
    /// merged snapshot lacks.
    pub(crate) fn reserve_memory(
        &mut self,
        task: TaskId,
        snapshot: Option<&Snapshot>,
        env: &mut Env,
    ) -> TaskResult {
        let bytes = match snapshot.filter(|_| !has_declared_size(task, env.cluster)) {
            Some(_) if self.backing.remote.is_some() => self.keyed_size(),
            Some(snapshot) => snapshot.state_size(),
            None => {
                let operator = self.operator.as_mut().map_or(0, |state| state.snapshot().size());
                self.keyed_size() + operator
            }
        };
        if env.cx.bug_is_on(FREE_STATE) || env.reserve(Site::TaskState, task, bytes) {
            return Ok(());
        }
        env.cx.observe(Observation::TaskFailed { task, generation: env.generation });
        Err(Failed)
    }
}

/// Whether a task's state has a declared size that replaces its encoded size.
pub(crate) fn has_declared_size(task: TaskId, cluster: &Cluster) -> bool {
    let component = cluster.topology.component_of(task);
    let mut cells = component.cells.iter().chain(&component.operator_cells);
    cluster.topology.bytes_per_key().is_some() || cells.any(|cell| cell.weight.is_some())
}

/// Returns the schemas of the states that a component declares, keyed ones first.
fn declared_schemas(component: &Component) -> Arc<[StateSchema]> {
    component.cells.iter().chain(&component.operator_cells).map(StateSchema::of).collect()
}

/// Maps a snapshot's keyed and operator states to the declared ones.
fn mappings(
    stored: &[StateSchema],
    component: &Component,
    drops_unclaimed: bool,
) -> Result<(Mapping, Mapping), String> {
    let keyed_count =
        stored.iter().position(|state| !state.kind.is_keyed()).unwrap_or(stored.len());
    let (keyed, operator) = stored.split_at(keyed_count);
    Ok((
        Mapping::matching(&component.cells, keyed, drops_unclaimed)?,
        Mapping::matching(&component.operator_cells, operator, drops_unclaimed)?,
    ))
}
