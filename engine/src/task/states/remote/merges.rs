//! Parts of checkpoints that must be whole, though the task does not have all of its rows: those of
//! savepoints, and every now and then one of a checkpoint, so that the files do not become too
//! many. The task reads the files that hold the rest, one part after the other, and works
//! meanwhile.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::payload::Payload;

use crate::model::checkpoint::Barrier;
use crate::model::files::{FileId, FileRef, Flaw};
use crate::model::ids::{CheckpointId, TaskId};
use crate::state::snapshot::Snapshot;
use crate::task::links::Env;
use crate::task::restore::{Read, Reading};
use crate::task::states::{States, tell_groups};

/// They, in order.
#[derive(Clone, Debug)]
pub(crate) struct Merges {
    task: TaskId,
    waiting: VecDeque<(Barrier, Snapshot)>,
    /// What the first one needs.
    reading: Option<Reading>,
}

impl Merges {
    pub(super) fn new(task: TaskId) -> Self {
        Merges { task, waiting: VecDeque::new(), reading: None }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// What it reads now.
    pub(crate) fn reading(&mut self) -> Option<&mut Reading> {
        self.reading.as_mut()
    }

    /// A part holds only what has changed, and has to be whole.
    pub(crate) fn add(&mut self, barrier: Barrier, changes: Snapshot, env: &mut Env) {
        self.waiting.push_back((barrier, changes));
        self.begin(env);
    }

    fn begin(&mut self, env: &mut Env) {
        if let Some((_, changes)) = self.waiting.front().filter(|_| self.reading.is_none()) {
            let files: &[FileRef] = changes.base();
            self.reading = Some(Reading::begin(self.task, files, env));
        }
    }

    /// A checkpoint is given up.
    pub(crate) fn forget(&mut self, checkpoint: CheckpointId, env: &mut Env) {
        let first = self.waiting.front().map(|(barrier, _)| barrier.checkpoint);
        self.waiting.retain(|(barrier, _)| barrier.checkpoint != checkpoint);
        if first == Some(checkpoint) {
            self.reading = None;
            self.begin(env);
        }
    }

    /// A packet of a file came, or the answer that there is none. The part that is done by that;
    /// none instead of its contents if a file cannot be read.
    pub(crate) fn read(
        &mut self,
        id: FileId,
        packets: (u32, u32),
        data: Result<Payload, Flaw>,
        env: &mut Env,
    ) -> Option<(Barrier, Option<Snapshot>)> {
        let files = match self.reading.as_mut()?.take(id, packets, data, env) {
            Read::More => return None,
            Read::Whole(files) => Some(files),
            Read::Unreadable => None,
        };
        self.reading = None;
        let (barrier, changes) = self.waiting.pop_front()?;
        let whole = files.and_then(|files| merge(self.task, &files, changes, env));
        if let Some(whole) = &whole {
            tell_groups(self.task, barrier.checkpoint, whole, env);
        }
        self.begin(env);
        Some((barrier, whole))
    }
}

/// Files, and what has changed since: a whole part.
fn merge(task: TaskId, files: &[Payload], changes: Snapshot, env: &mut Env) -> Option<Snapshot> {
    let mut all = files.iter().map(Snapshot::decode).collect::<Option<Vec<_>>>()?;
    all.push(changes);
    let mut whole = Snapshot::over(all)?;
    // The groups weigh what their rows weigh: only state knows that.
    let cluster = env.cluster;
    let mut state = States::new(cluster, cluster.topology.component_of(task), task).keyed?;
    let state = Arc::make_mut(&mut state);
    whole.groups.iter().all(|group| state.restore(group)).then(|| {
        whole.groups = state.snapshot();
        whole
    })
}
