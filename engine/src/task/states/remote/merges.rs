//! Full snapshots of a task that does not cache all its rows. Savepoints need them, and so do
//! occasional checkpoints, to bound the number of files. The task downloads the base files in the
//! background, for one snapshot at a time.
//!
//! An increment is a snapshot that holds only the changes since its base files.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use stormglass_api::ids::{CheckpointId, TaskId};
use stormglass_cluster::message::store::GetDone;
use stormglass_cluster::model::checkpoint::Barrier;
use stormglass_cluster::model::files::FileRef;
use stormglass_cluster::model::snapshot::Snapshot;
use stormglass_sim::payload::Payload;

use crate::task::links::Env;
use crate::task::restore::{DownloadStatus, FileDownload};
use crate::task::states::key_groups::{empty_keyed_state, observe_groups};

/// Queue of increments to merge with their base files.
#[derive(Clone, Debug, Default)]
pub(crate) struct Merges {
    task: TaskId,
    waiting: VecDeque<(Barrier, Snapshot)>,
    /// Download of the base files of the first increment.
    download: Option<FileDownload>,
}

impl Merges {
    pub(super) fn new(task: TaskId) -> Self {
        Merges { task, waiting: VecDeque::new(), download: None }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(crate) fn download(&mut self) -> Option<&mut FileDownload> {
        self.download.as_mut()
    }

    /// Queues an increment that must become a full snapshot.
    pub(crate) fn add(&mut self, barrier: Barrier, changes: Snapshot, env: &mut Env) {
        assert!(!changes.base().is_empty(), "an increment has base files");
        self.waiting.push_back((barrier, changes));
        self.start_next(env);
    }

    fn start_next(&mut self, env: &mut Env) {
        if let Some((_, changes)) = self.waiting.front()
            && self.download.is_none()
        {
            let files: &[FileRef] = changes.base();
            self.download = Some(FileDownload::begin(self.task, files, env));
        }
        assert_eq!(
            self.download.is_some(),
            !self.waiting.is_empty(),
            "a download runs exactly while an increment waits"
        );
    }

    pub(crate) fn abort(&mut self, checkpoint: CheckpointId, env: &mut Env) {
        let first = self.waiting.front().map(|(barrier, _)| barrier.checkpoint);
        self.waiting.retain(|(barrier, _)| barrier.checkpoint != checkpoint);
        if first == Some(checkpoint) {
            self.download = None;
            self.start_next(env);
        }
    }

    /// Handles a packet of a base file, or the store's error. If that ends a merge, returns its
    /// barrier and the full snapshot, which is `None` if a file is unreadable.
    pub(crate) fn on_packet(
        &mut self,
        reply: &GetDone,
        env: &mut Env,
    ) -> Option<(Barrier, Option<Snapshot>)> {
        let files = match self.download.as_mut()?.on_packet(reply, env) {
            DownloadStatus::InProgress => return None,
            DownloadStatus::Complete(files) => Some(files),
            DownloadStatus::Unreadable => None,
        };
        self.download = None;
        let (barrier, changes) = self.waiting.pop_front()?;
        let merged = files.and_then(|files| merge(self.task, &files, changes, env));
        if let Some(whole) = &merged {
            observe_groups(self.task, barrier.checkpoint, whole, env);
        }
        self.start_next(env);
        Some((barrier, merged))
    }
}

/// Merges base files and an increment into a full snapshot.
fn merge(task: TaskId, files: &[Payload], changes: Snapshot, env: &mut Env) -> Option<Snapshot> {
    let mut snapshots = files.iter().map(Snapshot::decode).collect::<Option<Vec<_>>>()?;
    snapshots.push(changes);
    let mut merged = Snapshot::merge(snapshots)?;
    // Restore the groups into a temporary state to recompute their logical sizes.
    let topology = &env.cluster.topology;
    let mut state = empty_keyed_state(topology, topology.component_of(task), task)?;
    merged.groups.iter().all(|group| state.restore(group)).then(|| {
        merged.groups = state.snapshot();
        merged
    })
}
