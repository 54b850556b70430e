//! The states of a bolt's task: of its keys, and of its own.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::hash::Mixer;
use stormglass_sim::payload::Payload;

use super::links::Env;
use crate::api::topology::Component;
use crate::api::value::Value;
use crate::cluster::Cluster;
use crate::event_time::clock::Clock;
use crate::model::checkpoint::{Barrier, Completed};
use crate::model::ids::{CheckpointId, TaskId};
use crate::observation::Observation;
use crate::planted::PlantedBug;
use crate::state::KeyedState;
use crate::state::backend::Backend;
use crate::state::operator::OperatorState;
use crate::state::rows::KeyName;
use crate::state::schema::{Mapping, RestoreError, StateName};
use crate::state::snapshot::{Increment, Snapshot};
use crate::task::snapshot_upload::Parts;
use crate::task::states::remote::Remote;
use crate::task::states::saving::Backing;

pub(crate) mod local;
pub(crate) mod remote;
mod row_cache;
pub(crate) mod saving;

/// What a task of a bolt has of each scope; none where it declares nothing.
#[derive(Clone, Debug)]
pub(crate) struct States {
    /// Clones share it until the next batch is executed.
    pub(crate) keyed: Option<Arc<KeyedState>>,
    pub(crate) operator: Option<OperatorState>,
    /// The task's event time, which lies in a cell of `operator`.
    pub(crate) clock: Option<Clock>,
    /// What keyed state has besides the heap.
    backing: Backing,
}

impl States {
    /// Empty states of a component's task.
    pub(crate) fn new(cluster: &Cluster, component: &Component, task: TaskId) -> Self {
        let topology = &cluster.topology;
        let keyed = component.is_keyed().then(|| {
            let index = task.0 - component.first_task.0;
            let groups = topology.key_groups(index, component.parallelism);
            let (all, cells) = (topology.groups(), &component.cells);
            let state = KeyedState::new(groups, all, cells.len() as u16)
                .weighing(topology.bytes_per_key(), cells)
                .with_timers(component.timing.timers);
            Arc::new(state)
        });
        let cells = &component.operator_cells;
        let operator = (!cells.is_empty()).then(|| OperatorState::new(cells));
        let clock = component.timing.clock;
        let clock = clock.map(|_| Clock::new(topology, component, cluster.partitions));
        States { keyed, operator, clock, backing: Backing::default() }
    }

    fn keyed(&mut self) -> Option<&mut KeyedState> {
        self.keyed.as_mut().map(Arc::make_mut)
    }

    /// Whether the component declares none.
    pub(crate) fn is_empty(&self) -> bool {
        self.keyed.is_none() && self.operator.is_none()
    }

    /// A fingerprint of all of them.
    ///
    /// The operator state at `without` is left out.
    pub(crate) fn print(&mut self, without: Option<u16>) -> u64 {
        let mut mixer = Mixer::new();
        for part in self.keyed().map(KeyedState::snapshot).unwrap_or_default().iter() {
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

    /// Takes its states from a snapshot. False if that is damaged or another task's.
    ///
    /// # Panics
    /// If the snapshot's states do not fit the declared ones: no new attempt could mend that.
    #[must_use]
    pub(crate) fn restore(
        &mut self,
        snapshot: &Snapshot,
        component: &Component,
        env: &mut Env,
    ) -> bool {
        let (keyed, operator) = match mappings(&snapshot.states, component) {
            Ok(mappings) => mappings,
            Err(refusal) => panic!("component `{}` cannot be restored: {refusal}", component.name),
        };
        let mut groups = snapshot.groups.iter();
        let fits = match self.keyed() {
            Some(state) => groups.all(|group| state.restore_mapped(group, &keyed)),
            None => snapshot.groups.is_empty(),
        };
        if let Some(state) = self.keyed()
            && state.has_timers()
            && env.cx.bug(PlantedBug::TimersNotRestored)
        {
            state.lose_timers();
        }
        if !fits || env.cx.bug(PlantedBug::OperatorStateLost) {
            return fits;
        }
        let fits = match (&mut self.operator, &snapshot.operator) {
            (Some(state), Some(data)) => state.restore(data, &operator),
            (_, None) => true,
            (None, Some(_)) => operator.stored() == 0,
        };
        let slot = component.timing.clock;
        if let (Some(operator), Some(slot), false) =
            (&mut self.operator, slot, env.cluster.checkpoint.event_time)
        {
            operator.update(slot, &mut |cell| *cell = Value::Null);
        }
        let state = self.operator.as_ref().zip(slot).and_then(|(state, slot)| state.get(slot));
        if let (Some(clock), Some(state)) = (&mut self.clock, state)
            && !env.cx.bug(PlantedBug::WatermarkForgotten)
        {
            clock.restore(state);
        }
        fits
    }

    /// Begins to keep its keyed state besides the heap, too: it starts with that of a checkpoint,
    /// or with none.
    pub(crate) fn begin(
        &mut self,
        task: TaskId,
        restored: Option<(&Completed, &Snapshot)>,
        env: &mut Env,
    ) {
        let Some(state) = self.keyed.as_mut().map(Arc::make_mut) else { return };
        // Rows that were brought to a new version are not what any file holds.
        let declared = declared(env.cluster.topology.component_of(task));
        let restored = restored.filter(|(_, snapshot)| snapshot.states == declared);
        self.backing = Backing::begin(task, state, restored, env);
    }

    /// Begins with the state of a changelog, and notes what changes. False if it does not fit.
    #[must_use]
    pub(crate) fn begin_changelog(
        &mut self,
        state: &Snapshot,
        component: &Component,
        env: &mut Env,
    ) -> bool {
        let state = Snapshot { states: declared(component), ..state.clone() };
        let fits = self.restore(&state, component, env);
        if let Some(keyed) = self.keyed() {
            keyed.track_changes();
        }
        fits
    }

    /// Takes what another life of its task has changed. False if it does not fit.
    #[must_use]
    pub(crate) fn follow_changelog(
        &mut self,
        changes: &Snapshot,
        component: &Component,
        env: &mut Env,
    ) -> bool {
        let changed = changes.increment.as_ref().map_or(&[][..], |of| &of.changed);
        let fits = self.keyed().is_none_or(|keyed| {
            let fits = keyed.take_delta(changed);
            // They are in the changelog.
            keyed.take_changes();
            fits
        });
        let own = Snapshot { operator: changes.operator.clone(), ..Snapshot::default() };
        fits && self.begin_changelog(&own, component, env)
    }

    /// What has changed since this was asked last.
    pub(crate) fn take_changes(&mut self) -> Snapshot {
        let changed = self.keyed().map_or(Vec::new(), |keyed| {
            let keys = keyed.take_changes();
            let mut changed = keyed.delta(&keys);
            changed.iter_mut().for_each(|group| group.data = Payload::new(group.data.bytes()));
            changed
        });
        let operator = self.operator.as_mut().map(OperatorState::snapshot);
        let increment = Some(Increment { changed, ..Increment::default() });
        Snapshot { operator, increment, ..Snapshot::default() }
    }

    /// Reads from the machine's disk what tuples need that are executed next.
    pub(crate) fn read(&mut self, names: impl FnOnce() -> Vec<KeyName>, env: &mut Env) {
        if let Some(state) = &self.keyed {
            self.backing.read(names, state, env);
        }
    }

    /// A batch was executed.
    #[inline]
    pub(crate) fn executed(&mut self, env: &mut Env) {
        if let Some(state) = self.keyed.as_mut().map(Arc::make_mut) {
            self.backing.executed(state, env);
        }
    }

    /// Puts its states into a snapshot, and tells of them.
    pub(crate) fn cut(
        &mut self,
        task: TaskId,
        checkpoint: CheckpointId,
        snapshot: &mut Snapshot,
        env: &mut Env,
    ) {
        let generation = env.generation;
        snapshot.states = declared(env.cluster.topology.component_of(task));
        snapshot.operator = self.operator.as_mut().map(OperatorState::snapshot);
        if let Some(state) = self.keyed.as_mut().map(Arc::make_mut) {
            self.backing.cut(checkpoint, state, snapshot, env);
        }
        tell_groups(task, checkpoint, snapshot, env);
        if let Some(data) = &snapshot.operator {
            let print = data.fingerprint();
            env.cx.observe(Observation::OperatorCut { task, generation, checkpoint, print });
        }
    }

    /// Leaves only what has changed since an earlier checkpoint, if the one of this barrier may
    /// name the files of others. These are the parts that this attempt has made.
    pub(crate) fn reduce(
        &mut self,
        barrier: &Barrier,
        parts: &Parts,
        snapshot: &mut Snapshot,
        env: &mut Env,
    ) {
        let Some(state) = &self.keyed else { return };
        if let Some(remote) = &mut self.backing.remote {
            remote.reduce(barrier, parts, state, snapshot, env);
        } else if let Some(base) = barrier.base.filter(|_| !barrier.kind.is_savepoint()) {
            self.backing.reduce(base, parts.files_of(base), state, snapshot, env);
        }
    }

    /// Remote state, and the rows of it that are here.
    pub(crate) fn remote(&mut self) -> Option<(&mut Remote, &mut Arc<KeyedState>)> {
        Some((self.backing.remote.as_deref_mut()?, self.keyed.as_mut()?))
    }

    /// What is known of remote state.
    pub(crate) fn known(&self) -> Option<&Remote> {
        self.backing.remote.as_deref()
    }

    /// Whether a task of this component can start before it has any of its state: it asks for the
    /// rows that it needs.
    pub(crate) fn starts_empty(component: &Component, env: &Env) -> bool {
        let rows_alone = component.operator_cells.is_empty() && component.timing.timers.is_none();
        // What a barrier has overtaken lies in the files, too.
        let remote = matches!(env.cluster.state.backend, Backend::Remote);
        remote && component.is_keyed() && rows_alone && !env.cluster.barriers.may_overtake()
    }

    /// What a task starts with that has none of its state yet.
    pub(crate) fn nothing_yet(component: &Component) -> Snapshot {
        Snapshot { states: declared(component), ..Snapshot::default() }
    }

    /// Bytes of memory for the state that a snapshot was made of, or was restored from.
    pub(crate) fn memory(&self, snapshot: &Snapshot) -> u64 {
        match (&self.backing.remote, &self.keyed) {
            (Some(_), Some(state)) => state.weight_of_rows(),
            _ => snapshot.state_size(),
        }
    }
}

/// Tells of the groups in a task's part of a checkpoint.
fn tell_groups(task: TaskId, checkpoint: CheckpointId, snapshot: &Snapshot, env: &mut Env) {
    let generation = env.generation;
    env.tell_all(snapshot.groups.iter().map(|part| {
        let (group, keys, print) = (part.group, part.keys, part.data.fingerprint());
        Observation::GroupCut { task, generation, checkpoint, group, keys, print }
    }));
}

/// The states that a component declares, keyed ones first.
fn declared(component: &Component) -> Vec<StateName> {
    component.cells.iter().chain(&component.operator_cells).map(StateName::of).collect()
}

/// How a snapshot's keyed and operator states fit the declared ones.
fn mappings(
    stored: &[StateName],
    component: &Component,
) -> Result<(Mapping, Mapping), RestoreError> {
    let first = stored.iter().position(|state| !state.kind.is_keyed()).unwrap_or(stored.len());
    let (keyed, operator) = stored.split_at(first);
    Ok((Mapping::new(&component.cells, keyed)?, Mapping::new(&component.operator_cells, operator)?))
}
