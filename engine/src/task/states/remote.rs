//! Keyed state that lies in the stores, after the disaggregated state of Flink 2 (ForSt).
//!
//! A task has the rows of some keys in memory. When a batch arrives it is looked at: what is not
//! here of its keys is asked for, and the batch waits in the queue of its channel. So tuples are
//! executed in the order of their channel, and no channel waits for rows that another one needs.
//!
//! A checkpoint saves the rows that have changed since the last complete one; these stay in memory,
//! however many they are. All others may be dropped, because the stores have them: they are read
//! from the task's newest part of a checkpoint. A task that starts again has no rows, and asks for
//! them when they are needed.
//!
//! **Exceptions:** a row that has timers is never dropped, for nobody would notice when they are
//! due. So a bolt with timers, or with operator state, reads all of its state when it starts.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::api::value;
use crate::grouping::java;
use crate::message::lookup::Looked;
use crate::model::checkpoint::{Barrier, Completed};
use crate::model::files::FileRef;
use crate::model::ids::{CheckpointId, TaskId};
use crate::names::Probe;
use crate::observation::Observation;
use crate::planted::PlantedBug;
use crate::state::KeyedState;
use crate::state::delta::Keys;
use crate::state::rows::KeyName;
use crate::state::snapshot::{Increment, Snapshot};
use crate::task::links::Env;
use crate::task::snapshot_upload::Parts;
use crate::task::states::saving::FILES_MOST;

mod lookups;
pub(crate) mod merges;

use lookups::Questions;
use merges::Merges;

/// Maximum number of rows that are dropped after a batch.
const DROPPED_MOST: usize = 1_000;

/// What a task knows of its rows.
#[derive(Clone, Debug)]
pub(crate) struct Remote {
    task: TaskId,
    /// The keys whose rows are here, or that have none for certain.
    held: BTreeMap<KeyName, Held>,
    /// Those of them that may be dropped, in the order in which they were used last.
    spare: BTreeMap<u64, KeyName>,
    /// Number of keys that were ever spare.
    spared: u64,
    /// Whether the stores may have rows that are not here.
    partial: bool,
    /// The batches that wait, by their numbers.
    batches: BTreeMap<u64, Expected>,
    /// The number of the next batch to look at.
    next: u64,
    /// The checkpoint that the task started from, and its files.
    origin: Option<(CheckpointId, Vec<FileRef>)>,
    /// By cut that no complete checkpoint covers, the keys that had changed since the one before.
    changes: Vec<(CheckpointId, Keys)>,
    /// What has changed since the last cut.
    since: Keys,
    questions: Questions,
    pub(crate) merges: Merges,
}

/// What there is to know of a key whose row is here.
#[derive(Clone, Debug, Default)]
struct Held {
    /// Number of batches that wait and have it.
    wanted: u32,
    /// No complete checkpoint has its row as it is.
    changed: bool,
    /// Its place among the spare ones; 0 if it is none.
    spare: u64,
}

/// A batch that waits.
#[derive(Clone, Debug)]
struct Expected {
    /// Its keys, each once.
    names: Vec<KeyName>,
    /// Those whose rows are not here.
    missing: BTreeSet<KeyName>,
}

impl Remote {
    /// That of a task that starts with this state: none, or that of a checkpoint. If the state is
    /// empty, the rows of the checkpoint are still to be asked for.
    pub(crate) fn begin(
        task: TaskId,
        state: &mut KeyedState,
        restored: Option<(&Completed, &Snapshot)>,
    ) -> Box<Self> {
        state.track_changes();
        let origin = restored.map(|(completed, _)| {
            let part = &completed.parts[usize::from(task.0) - 1];
            (completed.checkpoint, part.files.clone())
        });
        let files = origin.as_ref().map_or(&[][..], |(_, files)| files);
        let mut remote = Remote {
            task,
            held: BTreeMap::new(),
            spare: BTreeMap::new(),
            spared: 0,
            partial: restored.is_some_and(|(_, snapshot)| snapshot.groups.is_empty()),
            batches: BTreeMap::new(),
            next: 0,
            questions: Questions::new(task, files),
            origin,
            changes: Vec::new(),
            since: Keys::new(),
            merges: Merges::new(task),
        };
        let names: Keys = state.names().collect();
        if remote.origin.is_none() {
            // The stores have none of them yet.
            remote.changed(names);
        } else {
            for name in names {
                remote.held.insert(name.clone(), Held::default());
                remote.spare(name);
            }
        }
        Box::new(remote)
    }

    /// The number of the next batch to look at.
    pub(crate) fn next(&self) -> u64 {
        self.next
    }

    /// Looks at a batch that waits and has these keys.
    pub(crate) fn expect(&mut self, number: u64, mut names: Vec<KeyName>) {
        names.sort_unstable();
        names.dedup();
        let mut missing = BTreeSet::new();
        for name in &names {
            if self.lacks(name) {
                missing.insert(name.clone());
                self.questions.want(name);
                continue;
            }
            let held = self.held.entry(name.clone()).or_default();
            held.wanted += 1;
            self.spare.remove(&core::mem::take(&mut held.spare));
        }
        self.batches.insert(number, Expected { names, missing });
        self.next = number + 1;
    }

    /// Whether the stores may have a row that is not here.
    pub(crate) fn lacks(&self, name: &KeyName) -> bool {
        self.partial && !self.held.contains_key(name)
    }

    /// A row is wanted for which no batch waits.
    pub(crate) fn want(&mut self, name: &KeyName) {
        self.questions.want(name);
    }

    /// Asks for the rows that are missing.
    pub(crate) fn ask(&mut self, parts: &Parts, env: &mut Env) {
        self.questions.follow(parts.newest(), env);
        self.questions.ask(env);
    }

    /// Stores that could not say are asked again.
    pub(crate) fn ask_again(&mut self, env: &mut Env) {
        self.questions.ask_again(env);
    }

    /// A store cannot be reached any more: others are asked.
    pub(crate) fn store_lost(&mut self, store: u16, env: &mut Env) {
        self.questions.store_lost(store);
        self.questions.ask(env);
    }

    /// A store has answered. These are the parts that this attempt has made.
    pub(crate) fn looked(
        &mut self,
        looked: &Looked,
        parts: &Parts,
        state: &mut KeyedState,
        env: &mut Env,
    ) {
        self.questions.follow(parts.newest(), env);
        let Some(row) = self.questions.looked(looked, env) else { return };
        let name = &looked.name;
        if let Some(row) = row {
            state.load(&name.1, row);
        }
        let mut wanted = 0;
        for batch in self.batches.values_mut() {
            wanted += u32::from(batch.missing.remove(name));
        }
        self.held.insert(name.clone(), Held { wanted, ..Held::default() });
        self.spare(name.clone());
    }

    /// Whether what it must read is known to be gone, and is of the checkpoint that it started
    /// from.
    pub(crate) fn is_lost(&self) -> bool {
        let origin = self.origin.as_ref().map_or(&[][..], |(_, files)| files);
        self.questions.is_lost() && self.questions.reads(origin)
    }

    /// Whether rows are known to be gone.
    pub(crate) fn has_lost(&self) -> bool {
        self.questions.is_lost()
    }

    /// Whether the rows of all keys of a batch are here.
    pub(crate) fn is_ready(&self, number: u64) -> bool {
        self.batches.get(&number).is_some_and(|batch| batch.missing.is_empty())
    }

    /// A batch is executed now.
    pub(crate) fn begun(&mut self, number: u64) {
        for name in self.batches.remove(&number).into_iter().flat_map(|batch| batch.names) {
            if let Some(held) = self.held.get_mut(&name) {
                held.wanted -= 1;
                self.spare(name);
            }
        }
    }

    /// A key may be dropped, if nothing is against it.
    fn spare(&mut self, name: KeyName) {
        let Some(held) = self.held.get_mut(&name) else { return };
        if held.wanted == 0 && !held.changed && held.spare == 0 {
            self.spared += 1;
            held.spare = self.spared;
            self.spare.insert(self.spared, name);
        }
    }

    /// These rows have changed.
    fn changed(&mut self, names: Keys) {
        for name in &names {
            let held = self.held.entry(name.clone()).or_default();
            held.changed = true;
            self.spare.remove(&core::mem::take(&mut held.spare));
        }
        self.since.extend(names);
    }

    /// A batch was executed: drops rows if there are too many.
    pub(crate) fn executed(&mut self, state: &mut KeyedState, env: &mut Env) {
        self.changed(state.take_changes());
        let Some(cache) = env.cluster.state.cache else { return };
        if self.questions.reads(&[]) {
            return;
        }
        let excess = self.held.len().saturating_sub(cache as usize);
        for _ in 0..excess.min(DROPPED_MOST) {
            let Some((_, name)) = self.spare.pop_first() else {
                if env.cx.bug(PlantedBug::ChangedRowsDropped) {
                    self.drop_changed(state);
                }
                return;
            };
            if state.unload(&name.1) {
                self.held.remove(&name);
                self.partial = true;
            } else if let Some(held) = self.held.get_mut(&name) {
                held.spare = 0;
                self.spare(name);
            }
        }
    }

    /// A planted bug: drops a row though it has changed.
    fn drop_changed(&mut self, state: &mut KeyedState) {
        let all = self.changes.iter().flat_map(|(_, keys)| keys).chain(&self.since);
        let unused = |name: &&KeyName| self.held.get(*name).is_some_and(|held| held.wanted == 0);
        if let Some(name) = all.cloned().collect::<Vec<_>>().iter().find(unused)
            && state.unload(&name.1)
        {
            self.held.remove(name);
            self.partial = true;
        }
    }

    /// Puts the groups that a checkpoint cuts into its snapshot, if all rows are here; else only
    /// tells of those that have changed since the last cut.
    pub(crate) fn cut(
        &mut self,
        checkpoint: CheckpointId,
        state: &mut KeyedState,
        snapshot: &mut Snapshot,
        env: &mut Env,
    ) {
        self.changed(state.take_changes());
        let keys = core::mem::take(&mut self.since);
        if self.partial {
            let (task, generation) = (self.task, env.generation);
            for (_, key) in &keys {
                let (hash, row) = (java::deep_hash_code(key.iter()), state.row(key));
                let (key, row) = (value::fingerprint(key), value::fingerprint(row.unwrap_or(&[])));
                env.cx.observe(Observation::RowSaved { task, generation, hash, key, row });
            }
        } else {
            snapshot.groups = state.snapshot();
        }
        self.changes.push((checkpoint, keys));
    }

    /// Leaves in a snapshot what has changed since the last complete checkpoint, of which this
    /// attempt may have made the files. If it has to be whole and not all rows are here, the stores
    /// are asked for the rest.
    pub(crate) fn reduce(
        &mut self,
        barrier: &Barrier,
        parts: &Parts,
        state: &KeyedState,
        snapshot: &mut Snapshot,
        env: &mut Env,
    ) {
        let origin = self.origin.as_ref();
        let base = barrier.base.and_then(|base| {
            let started = origin.filter(|(of, _)| *of == base).map(|(_, files)| &files[..]);
            Some((base, parts.files_of(base).or(started)?.to_vec()))
        });
        // A savepoint's files are not for others.
        let unshared = origin.map(|(_, files)| files.clone()).unwrap_or_default();
        let shares = base.is_some() && !barrier.kind.is_savepoint();
        if let Some((base, _)) = &base {
            self.release(*base);
        }
        let files = base.map_or(unshared, |(_, files)| files);
        let is_long = files.len() >= FILES_MOST;
        if !self.partial && (!shares || is_long) {
            return;
        }
        let keys: Keys = self.changes.iter().flat_map(|(_, keys)| keys.iter().cloned()).collect();
        let changed = state.delta(&keys);
        let new: u64 = changed.iter().map(|group| group.data.size()).sum();
        let size = new + files.iter().map(|file| file.bytes).sum::<u64>();
        let merges = !shares || is_long && self.merges.is_empty();
        env.cx.probe(Probe::IncrementTaken);
        snapshot.groups = Arc::default();
        snapshot.increment = Some(Increment { base: files, size, changed, merges });
    }

    /// A checkpoint is complete: what has not changed since may be dropped.
    fn release(&mut self, base: CheckpointId) {
        let later = self.changes.partition_point(|(of, _)| *of <= base);
        let covered: Vec<_> = self.changes.drain(..later).collect();
        for name in covered.into_iter().flat_map(|(_, keys)| keys) {
            let again = self.changes.iter().any(|(_, keys)| keys.contains(&name));
            if !again && let Some(held) = self.held.get_mut(&name) {
                held.changed = false;
                self.spare(name);
            }
        }
    }
}
