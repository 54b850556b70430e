//! Inspects the stores' disks for checkpoint files that are missing, corrupt or not durable.

use std::sync::Arc;

use stormglass_api::ids::{Attempt, CheckpointId, TaskId};
use stormglass_cluster::model::checkpoint::CompletedCheckpoint;
use stormglass_cluster::model::file_names::InlinePath;
use stormglass_cluster::model::files::{FileId, FileRef};
use stormglass_engine::coordinator::metadata::Metadata;
use stormglass_format::budget::LossProof;
use stormglass_format::scenario::Role;
use stormglass_sim::machine::Device;
use stormglass_sim::node::{MachineId, NodeId};
use stormglass_sim::sorted::{ColdSort, SortedMap};
use stormglass_sim::world::FileVersion;

use super::loss_proofs;
use crate::checkers::checker::StoredFile;
use crate::checkers::checkpoints::files::FileDefect;
use crate::run::cluster::SimulatedCluster;
use crate::run::faults::FaultInjector;

/// A copy of a file, in the version that had the right checksum.
#[derive(Clone, Copy, Debug)]
struct IntactCopy {
    id: FileId,
    checksum: u64,
    store: MachineId,
    version: FileVersion,
}

/// Knowledge about the files of the retained checkpoints.
#[derive(Clone, Debug, Default)]
pub(crate) struct FileInspector {
    /// Checkpoints that the coordinators retain.
    completed: Vec<Arc<CompletedCheckpoint>>,
    /// Newest completed checkpoint. Its coordinator may have crashed before it was inspected.
    newest: Option<CheckpointId>,
    unreadable: Vec<CheckpointId>,
    /// Files that were acknowledged before they were durable, with their stores.
    volatile: Vec<(FileId, NodeId)>,
    /// Number of edits to the stores' disks at the last check of checkpoint files.
    edits: u64,
    /// By checkpoint, file and required replica: the copy that the last check found.
    intact: SortedMap<CheckpointId, Vec<Option<IntactCopy>>>,
    /// Newest checkpoint at the last check, if all files of all checkpoints were intact.
    all_intact: Option<CheckpointId>,
    /// One file of a subsumed checkpoint, which is watched until all stores have removed it.
    /// The id is that of the checkpoint that has subsumed it.
    obsolete: Option<(FileId, CheckpointId)>,
}

impl FileInspector {
    /// Checks the files of a checkpoint that has just completed, and those of the retained ones.
    pub(crate) fn on_completed(
        &mut self,
        cluster: &mut SimulatedCluster,
        faults: &FaultInjector,
        checkpoint: CheckpointId,
    ) {
        self.newest = self.newest.max(Some(checkpoint));
        // Concurrent incremental checkpoints have different bases, so a file can be needed again.
        self.obsolete.take_if(|(id, _)| {
            cluster.newest_metadata().is_some_and(|metadata| is_referenced(*id, metadata))
        });
        self.obsolete = self.obsolete.or_else(|| Some((self.subsumed_file(cluster)?, checkpoint)));
        // Keep every coordinator's entry: some may have newer replica lists.
        self.completed = cluster.metadata().flat_map(Metadata::retained).cloned().collect();
        self.completed.cold_sort_by_key(|completed| completed.checkpoint);
        self.inspect_completed(cluster, faults);
        // Detect files that were deleted too early, before the next checkpoint subsumes this one.
        for file in self.defective_files(cluster, faults) {
            cluster.world.watcher_mut().checkers.check_file(&file);
        }
    }

    /// Returns a full snapshot that was retained at the previous completion, and no longer is.
    fn subsumed_file(&self, cluster: &SimulatedCluster) -> Option<FileId> {
        let metadata = cluster.newest_metadata()?;
        let mut parts = self.completed.first()?.parts.iter();
        parts.find_map(|part| {
            let id = part.files.first()?.id;
            (!is_referenced(id, metadata)).then_some(id)
        })
    }

    /// Returns a remaining copy of the watched file, unless its store's disk or network is busy and
    /// may have delayed the removal.
    pub(crate) fn obsolete_file(&mut self, cluster: &SimulatedCluster) -> Option<StoredFile> {
        let (world, metadata) = (&cluster.world, cluster.newest_metadata()?);
        let (id, subsumed_by) =
            self.obsolete.take().filter(|(id, _)| !is_referenced(*id, metadata))?;
        let mut stores = cluster.layout.iter_nodes(Role::Store);
        let path = InlinePath::of(id);
        let store = stores.find(|store| world.has_file(store.machine, path.as_str()))?;
        self.obsolete = Some((id, subsumed_by));
        let is_busy = |device| world.is_busy(store.machine, device);
        (!is_busy(Device::Disk) && !is_busy(Device::Network)).then_some(StoredFile {
            store,
            id,
            subsumed_by,
        })
    }

    /// Gives the checkers a proof if faults have destroyed the unreadable checkpoint.
    pub(crate) fn on_unreadable(
        &mut self,
        cluster: &mut SimulatedCluster,
        faults: &FaultInjector,
        checkpoint: CheckpointId,
    ) {
        self.unreadable.push(checkpoint);
        if let Some(proof) = self.checkpoint_loss_proof(cluster, faults, checkpoint) {
            cluster.world.watcher_mut().checkers.on_loss_proof(proof);
        }
    }

    /// Records the files of an acknowledged checkpoint that a power loss could destroy. They may be
    /// leftovers of an upload that was retried on other stores.
    pub(crate) fn on_acked(
        &mut self,
        cluster: &SimulatedCluster,
        faults: &FaultInjector,
        checkpoint: CheckpointId,
        task: TaskId,
        attempt: Attempt,
    ) {
        let Some(metadata) = cluster.newest_metadata() else { return };
        let generation = metadata.generation();
        for number in 0.. {
            let id = FileId::Snapshot { checkpoint, generation, attempt, task, number };
            let path = InlinePath::of(id);
            let (path, mut is_stored) = (path.as_str(), false);
            let stores = cluster.layout.iter_nodes(Role::Store);
            for store in stores.filter(|store| cluster.world.has_file(store.machine, path)) {
                is_stored = true;
                if cluster.world.durable_file(store.machine, path).is_none()
                    && !faults.may_have_lost_data(cluster, store)
                {
                    self.volatile.push((id, store));
                }
            }
            if !is_stored {
                return;
            }
        }
    }

    /// Checks that every store listed for a new file of the completed checkpoint has that file, and
    /// that no such copy was volatile at the acknowledgement.
    fn inspect_completed(&mut self, cluster: &mut SimulatedCluster, faults: &FaultInjector) {
        let Some(completed) = self.completed.last().cloned() else { return };
        let stores = cluster.layout.nodes(Role::Store);
        for file in
            files_of(&completed).filter(|file| file.id.checkpoint() == Some(completed.checkpoint))
        {
            let path = InlinePath::of(file.id);
            let lacks = |node: &NodeId| {
                !cluster.world.has_file(node.machine, path.as_str())
                    && !faults.may_have_lost_data(cluster, *node)
            };
            if let Some(store) = file.replicas.iter().map(|at| stores[usize::from(at)]).find(lacks)
                && let Some((task, _)) = file.id.writer()
            {
                let defect = FileDefect::Missing(completed.checkpoint, task, store);
                cluster.world.watcher_mut().checkers.check_file(&defect);
            }
        }
        for (id, store) in std::mem::take(&mut self.volatile) {
            let lists_store = |file: &FileRef| {
                file.id == id && file.replicas.iter().any(|at| stores[usize::from(at)] == store)
            };
            if files_of(&completed).any(lists_store)
                && let Some((task, _)) = id.writer()
            {
                let defect = FileDefect::NotDurable(completed.checkpoint, task, store);
                cluster.world.watcher_mut().checkers.check_file(&defect);
            }
        }
    }

    /// Returns the files of retained checkpoints that are lost or have too few intact copies.
    pub(crate) fn defective_files(
        &mut self,
        cluster: &SimulatedCluster,
        faults: &FaultInjector,
    ) -> Vec<FileDefect> {
        let stores = cluster.layout.iter_nodes(Role::Store);
        let edits = stores.map(|store| cluster.world.disk_edits(store.machine)).sum();
        let newest =
            cluster.newest_metadata().and_then(Metadata::latest).map(|latest| latest.checkpoint);
        // A killed topology retains no checkpoints.
        let is_killed = cluster.world.watcher().checkers.killed_at().is_some();
        if is_killed || self.edits == edits && self.all_intact == newest {
            return Vec::new();
        }
        // If the disks are unchanged, only the files of newer checkpoints need a check.
        if std::mem::replace(&mut self.edits, edits) != edits {
            self.all_intact = None;
        }
        let defective = self.find_defective(cluster, faults);
        self.all_intact = newest.filter(|_| defective.is_empty());
        defective
    }

    /// Checks the files of the checkpoints after `all_intact`.
    fn find_defective(
        &mut self,
        cluster: &SimulatedCluster,
        faults: &FaultInjector,
    ) -> Vec<FileDefect> {
        // All up-to-date coordinators may be down. Older metadata names files that were deleted
        // since.
        let is_newest =
            |metadata: &&Metadata| metadata.latest().map(|latest| latest.checkpoint) >= self.newest;
        let Some(metadata) = cluster.newest_metadata().filter(is_newest) else { return Vec::new() };
        let kept = metadata.retained().iter().chain(metadata.savepoints());
        self.intact.retain(|id, _| kept.clone().any(|completed| completed.checkpoint == *id));
        let kept = kept.filter(|completed| {
            Some(completed.checkpoint) > self.all_intact
                && !self.unreadable.contains(&completed.checkpoint)
        });
        let replication = usize::from(cluster.setup.scenario.store.replication);
        let mut defects = Vec::new();
        for completed in kept {
            let copies = self.intact.entry(completed.checkpoint).or_default();
            copies.resize(files_of(completed).count() * replication, None);
            for (file, copies) in files_of(completed).zip(copies.chunks_mut(replication)) {
                defects.extend(check_file(cluster, faults, completed, file, copies));
            }
        }
        defects
    }

    /// Returns a proof if a file of the checkpoint is lost on every store.
    fn checkpoint_loss_proof(
        &self,
        cluster: &SimulatedCluster,
        faults: &FaultInjector,
        checkpoint: CheckpointId,
    ) -> Option<LossProof> {
        let retained = cluster.metadata().flat_map(Metadata::retained);
        let known = self.completed.iter().chain(retained);
        let known = known.filter(|completed| completed.checkpoint == checkpoint);
        let mut files = known.flat_map(|completed| files_of(completed));
        files.find_map(|file| loss_proofs::file_loss_proof(cluster, faults, checkpoint, file))
    }
}

/// Returns a defect if a file has fewer intact copies than `known` has entries. `known` caches the
/// copies, so that unchanged ones are not checked again.
fn check_file(
    cluster: &SimulatedCluster,
    faults: &FaultInjector,
    completed: &CompletedCheckpoint,
    file: &FileRef,
    known: &mut [Option<IntactCopy>],
) -> Option<FileDefect> {
    let FileRef { id, checksum, .. } = *file;
    let is_unchanged = |copy: &IntactCopy| {
        (copy.id, copy.checksum) == (id, checksum)
            && cluster.world.is_file_unchanged(copy.store, copy.version)
    };
    if known.iter().all(|copy| copy.as_ref().is_some_and(is_unchanged)) {
        return None;
    }
    known.fill(None);
    let mut copies = 0;
    for (copy, (store, version)) in known.iter_mut().zip(cluster.intact_copies(file)) {
        *copy = Some(IntactCopy { id, checksum, store, version });
        copies += 1;
    }
    if copies == known.len() {
        return None;
    }
    let gone = (copies == 0)
        .then(|| loss_proofs::file_loss_proof(cluster, faults, completed.checkpoint, file))
        .flatten();
    let (checkpoint, (task, _)) = (file.id.checkpoint()?, file.id.writer()?);
    Some(gone.map_or(FileDefect::UnderReplicated(checkpoint, task), FileDefect::Lost))
}

pub(crate) fn retained_file_count(cluster: &SimulatedCluster) -> u64 {
    let count = |metadata: &Metadata| {
        let kept = metadata.retained().iter().chain(metadata.savepoints());
        kept.map(|completed| files_of(completed).count() as u64).sum()
    };
    cluster.newest_metadata().map_or(0, count)
}

fn files_of(completed: &CompletedCheckpoint) -> impl Iterator<Item = &FileRef> {
    completed.parts.iter().flat_map(|part| &part.files)
}

fn is_referenced(id: FileId, metadata: &Metadata) -> bool {
    let Some((task, _)) = id.writer() else { return true };
    let kept = metadata.retained().iter().chain(metadata.savepoints());
    let parts = kept.filter_map(|completed| completed.parts.get(task.index()));
    parts.flat_map(|part| &part.files).any(|file| file.id == id)
}
