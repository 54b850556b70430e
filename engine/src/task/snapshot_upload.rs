//! Upload of a task's snapshots. The files are written to the durable store, and then the
//! checkpoint is acknowledged to the coordinator with their locations.
//!
//! An *increment* is a snapshot that holds only the changes since a completed checkpoint, its
//! *base*, and refers to that checkpoint's files. With the memory backend, a snapshot is sent
//! *inline* in the acknowledgement instead.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::ids::{CheckpointId, TaskId};
use stormglass_api::planted::BuggifyPoint;
use stormglass_cluster::cluster::state::StateBackend;
use stormglass_cluster::message::Message;
use stormglass_cluster::model::checkpoint::Barrier;
use stormglass_cluster::model::files::{FileId, FileRef, Replicas, SnapshotHandle};
use stormglass_cluster::model::snapshot::Snapshot;
use stormglass_cluster::observation::detail::Spent;
use stormglass_cluster::observation::wait::Wait;
use stormglass_cluster::observation::{AbortReason, CheckpointStep};
use stormglass_cluster::probes::{Probe, Site};

use super::links::Env;
use crate::identity_bugs::FREE_SNAPSHOT;
use crate::state_backend::MAX_MEMORY_STATE_BYTES;

/// A task's unacknowledged snapshots, and the acknowledged ones on which increments may build.
#[derive(Clone, Debug)]
pub(crate) struct SnapshotUploads {
    task: TaskId,
    pending: Vec<SnapshotUpload>,
    /// Snapshots on which increments may build once their checkpoints are complete.
    acknowledged: Vec<SnapshotUpload>,
}

/// A snapshot, and the confirmations that it still needs to be durable.
#[derive(Clone, Debug)]
struct SnapshotUpload {
    checkpoint: CheckpointId,
    handle: Arc<SnapshotHandle>,
    /// Size of the snapshot's own file, which is held in memory until it is acknowledged.
    bytes: u64,
    checksum: u64,
    /// The snapshot's own file, until the store confirms it.
    unconfirmed: Option<FileId>,
    /// For a sink: the checkpoint up to which the sink system must also confirm its transactions.
    awaits_sink_system: Option<CheckpointId>,
}

impl SnapshotUpload {
    fn is_durable(&self) -> bool {
        self.unconfirmed.is_none() && self.awaits_sink_system.is_none()
    }
}

impl SnapshotUploads {
    pub(crate) fn new(task: TaskId) -> Self {
        SnapshotUploads { task, pending: Vec::new(), acknowledged: Vec::new() }
    }

    pub(crate) fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    pub(crate) fn wait(&self) -> Option<Wait> {
        let oldest = self.pending.iter().find(|upload| upload.unconfirmed.is_some())?;
        Some(Wait::Upload { checkpoint: oldest.checkpoint })
    }

    pub(crate) fn assert_settled(&self) {
        assert!(
            !self.pending.iter().any(SnapshotUpload::is_durable),
            "a durable snapshot is acknowledged at once"
        );
    }

    /// Returns the memory held by pending snapshots.
    fn pending_bytes(&self) -> u64 {
        self.pending.iter().map(|waiting| waiting.bytes).sum()
    }

    /// Shrinks the memory reservation to the snapshots that are still pending.
    fn release_memory(&self, env: &mut Env) {
        env.reserve(Site::Snapshot, self.task, self.pending_bytes());
    }

    /// Drops the acknowledged snapshots before `checkpoint`, on which nothing will build.
    pub(crate) fn forget_before(&mut self, checkpoint: CheckpointId) {
        self.acknowledged.retain(|snapshot| snapshot.checkpoint >= checkpoint);
    }

    /// Drops the acknowledged snapshots after `version`, which were rolled back.
    pub(crate) fn forget_after(&mut self, version: Option<CheckpointId>) {
        self.acknowledged.retain(|snapshot| Some(snapshot.checkpoint) <= version);
    }

    /// Uploads the task's snapshot, or declines the checkpoint if it cannot.
    pub(crate) fn upload(
        &mut self,
        barrier: Barrier,
        snapshot: &Snapshot,
        awaits_sink_system: Option<CheckpointId>,
        env: &mut Env,
    ) {
        let checkpoint = barrier.checkpoint;
        assert!(
            !barrier.kind.is_savepoint() || snapshot.base().is_empty(),
            "a savepoint shares no files"
        );
        assert!(
            snapshot.increment.as_ref().is_none_or(|increment| !increment.needs_merge),
            "an increment is merged before its upload"
        );
        assert!(
            matches!(env.cluster.state.backend, StateBackend::Remote)
                || snapshot.base().len() < usize::from(env.cluster.state.max_files.max(1)),
            "a chain of increments has at most `max-files` files"
        );
        if let Some(base) = barrier.base {
            self.forget_before(base);
        }
        let (task, generation, attempt) = (self.task, env.generation, env.attempt);
        // The barrier is already forwarded. The upload starts after this synchronous phase.
        let pause = env.component(task).snapshot_cpu;
        env.report_time(task, Spent::Snapshot, pause);
        if !pause.is_zero() && !env.cx.bug_is_on(FREE_SNAPSHOT) {
            env.cx.spend(env.lane(task), pause);
        }
        let (state_size, checksum) = (snapshot.state_size(), snapshot.checksum());
        let base = barrier.base.filter(|_| !barrier.kind.is_savepoint());
        let unchanged = |snapshot: &&SnapshotUpload| {
            Some(snapshot.checkpoint) == base && snapshot.checksum == checksum
        };
        // An unchanged snapshot reuses the file of the base checkpoint, which is retained.
        let (data, bytes, mut handle) = match self.acknowledged.iter().find(unchanged) {
            Some(last) => (None, last.bytes, Arc::clone(&last.handle)),
            None => {
                let data = snapshot.encode_with(checksum);
                let pieces = snapshot.in_flight.iter();
                // In-flight data counts with at least the size of its network buffers.
                let padding = pieces.map(|piece| env.in_flight_bytes(piece) - piece.batch.size());
                let bytes = data.size() + padding.sum::<u64>();
                let mut files = Vec::with_capacity(snapshot.base().len() + 1);
                files.extend_from_slice(snapshot.base());
                let handle = SnapshotHandle { task, state_size, pause, inline: None, files };
                (Some(data.with_logical_size(bytes)), bytes, Arc::new(handle))
            }
        };
        if handle.state_size != state_size {
            Arc::make_mut(&mut handle).state_size = state_size;
        }
        if env.cx.buggify(BuggifyPoint::PartDeclined) {
            return self.decline(checkpoint, AbortReason::Declined, env);
        }
        let mut unconfirmed = None;
        let inline = matches!(env.cluster.state.backend, StateBackend::Memory);
        if inline && bytes > MAX_MEMORY_STATE_BYTES * env.cx.speed() {
            env.cx.probe(Probe::MemoryRefused);
            return self.decline(checkpoint, AbortReason::Declined, env);
        }
        if !env.reserve(Site::Snapshot, task, self.pending_bytes() + bytes) {
            return self.decline(checkpoint, AbortReason::Declined, env);
        }
        if let Some(data) = data {
            let handle = Arc::make_mut(&mut handle);
            if inline {
                handle.inline = Some(data);
            } else {
                let id = FileId::Snapshot { checkpoint, generation, attempt, task, number: 0 };
                handle.files.push(env.links.stores.put(id, generation, data, env.cx));
                unconfirmed = Some(id);
            }
            env.observe_step(CheckpointStep::Uploading, task, checkpoint);
        }
        self.pending.push(SnapshotUpload {
            checkpoint,
            handle,
            bytes,
            checksum,
            unconfirmed,
            awaits_sink_system,
        });
        self.acknowledge(env);
    }

    /// Handles the confirmation that a file is durable on `replicas`. If a file is never confirmed,
    /// its checkpoint expires and nothing is deleted.
    pub(crate) fn on_file_durable(&mut self, id: FileId, replicas: Replicas, env: &mut Env) {
        for upload in &mut self.pending {
            upload.unconfirmed.take_if(|missing| *missing == id);
            if upload.handle.files.iter().any(|file| file.id == id) {
                let files = Arc::make_mut(&mut upload.handle).files.iter_mut();
                files.filter(|file| file.id == id).for_each(|file| file.replicas = replicas);
            }
        }
        self.acknowledge(env);
    }

    /// Declines the checkpoint of a file whose write failed after all retries. Nothing is deleted.
    pub(crate) fn on_file_failed(&mut self, id: FileId, env: &mut Env) {
        let needs_file = |waiting: &SnapshotUpload| waiting.unconfirmed == Some(id);
        if let Some(at) = self.pending.iter().position(needs_file) {
            let checkpoint = self.pending.remove(at).checkpoint;
            self.release_memory(env);
            self.decline(checkpoint, AbortReason::Io, env);
        }
    }

    /// Reports to the coordinator that this task cannot participate in a checkpoint.
    pub(crate) fn decline(&self, checkpoint: CheckpointId, reason: AbortReason, env: &mut Env) {
        let (generation, task, attempt) =
            (env.assignment.generation, self.task, env.assignment.attempt);
        let decline = Message::Decline { checkpoint, generation, task, attempt, reason };
        env.send_to_coordinator(decline);
    }

    /// Handles the sink system's confirmation of a sink's transactions up to this checkpoint.
    pub(crate) fn on_pre_committed(&mut self, checkpoint: CheckpointId, env: &mut Env) {
        for upload in &mut self.pending {
            upload.awaits_sink_system =
                upload.awaits_sink_system.filter(|awaited| *awaited > checkpoint);
        }
        self.acknowledge(env);
    }

    /// Acknowledges the snapshots that are durable.
    fn acknowledge(&mut self, env: &mut Env) {
        while let Some(at) = self.pending.iter().position(SnapshotUpload::is_durable) {
            let upload = self.pending.remove(at);
            let (checkpoint, handle) = (upload.checkpoint, Arc::clone(&upload.handle));
            assert!(
                handle.inline.is_some()
                    || handle.files.last().is_some_and(|file| file.replicas.count() > 0),
                "an acknowledged snapshot names a store that has it"
            );
            if handle.inline.is_none() {
                self.acknowledged.push(upload);
            }
            let (generation, attempt) = (env.assignment.generation, env.assignment.attempt);
            let ack = Message::Acknowledge { checkpoint, generation, attempt, part: handle };
            env.send_to_coordinator(ack);
            self.release_memory(env);
        }
    }

    /// Returns the files of the task's snapshot for a checkpoint, if this attempt acknowledged it.
    pub(crate) fn files_of(&self, checkpoint: CheckpointId) -> Option<&[FileRef]> {
        let durable = self.acknowledged.iter().find(|snapshot| snapshot.checkpoint == checkpoint);
        durable.map(|snapshot| &snapshot.handle.files[..])
    }

    /// Returns the files of the newest snapshot that this attempt acknowledged.
    pub(crate) fn newest_files(&self) -> Option<&[FileRef]> {
        let newest = self.acknowledged.iter().max_by_key(|snapshot| snapshot.checkpoint);
        newest.map(|snapshot| &snapshot.handle.files[..])
    }

    /// Cancels the upload for an aborted checkpoint, and releases its memory.
    pub(crate) fn abort(&mut self, checkpoint: CheckpointId, env: &mut Env) {
        let is_own = |id: FileId| id.writer().is_some_and(|(task, _)| task == self.task);
        env.links.stores.abort_uploads(|id| is_own(id) && id.checkpoint() == Some(checkpoint));
        if self.pending.iter().any(|waiting| waiting.checkpoint == checkpoint) {
            env.cx.probe(Probe::UploadAborted);
        }
        self.pending.retain(|waiting| waiting.checkpoint != checkpoint);
        self.release_memory(env);
    }
}
