//! Proofs of data loss: reads the world's disks to find the copies that faults destroyed. The
//! checkers need them because no observation reports such a loss.

use std::sync::Arc;

use stormglass_engine::checkpoint_store;
use stormglass_engine::coordinator::metadata::Metadata;
use stormglass_engine::model::checkpoint::CompletedCheckpoint;
use stormglass_engine::model::files::{FileRef, checksum};
use stormglass_engine::model::ids::CheckpointId;
use stormglass_engine::raft::storage;
use stormglass_format::budget::{COORDINATOR_LOG, DestroyedCopy, LossProof, RECEIVER_LOG};
use stormglass_format::scenario::Role;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;

use super::Run;
use crate::checkers::finding::Name;
use crate::observer::CheckpointStorageEvent;

impl Run {
    /// Handles a checkpoint event: inspects the checkpoint's files while its metadata is still
    /// available.
    pub(super) fn on_storage_event(&mut self, event: CheckpointStorageEvent) {
        match event {
            CheckpointStorageEvent::Completed => {
                let all = self.metadata().flat_map(Metadata::retained).cloned();
                let mut known: Vec<Arc<CompletedCheckpoint>> = all.collect();
                known.sort_by_key(|completed| completed.checkpoint);
                // Keep every coordinator's entry: some may have newer replica lists.
                self.completed = known;
                self.inspect_completed();
                // Detect files that were deleted too early, before the next checkpoint subsumes
                // this one.
                for file in self.damaged_files() {
                    self.world.watcher_mut().checkers.check_file(&file);
                }
            }
            CheckpointStorageEvent::ReplicaDamaged => self.next_inspection = self.world.now(),
            CheckpointStorageEvent::Acked(checkpoint, task, attempt) => {
                self.inspect_acked(checkpoint, task, attempt);
            }
            CheckpointStorageEvent::Unreadable(checkpoint) => {
                self.unreadable.push(checkpoint);
                if let Some(proof) = self.checkpoint_loss_proof(checkpoint) {
                    self.world.watcher_mut().checkers.on_loss_proof(proof);
                }
            }
        }
    }

    /// Gives the checkers proofs of destroyed coordinator and receiver logs, at the end of an
    /// unfinished run.
    pub(super) fn prove_losses(&mut self) {
        let quorum = self.quorum_loss_proof();
        let receivers = self.layout.iter_nodes(Role::Receiver);
        let log = receivers.filter_map(|node| self.last_damage(node, RECEIVER_LOG)).next();
        let outputs = log.map(|log| LossProof::Outputs { log });
        for proof in quorum.into_iter().chain(outputs) {
            self.world.watcher_mut().checkers.on_loss_proof(proof);
        }
    }

    /// Returns a proof that lists the coordinators whose logs are unrecoverable, if there are any.
    fn quorum_loss_proof(&self) -> Option<LossProof> {
        let coordinators = self.layout.nodes(Role::Coordinator);
        // A coordinator with an unreadable log exits on every start.
        let is_unrecoverable = |node: &&NodeId| {
            let log = self.world.cached_file(node.machine, COORDINATOR_LOG);
            log.is_some_and(|log| storage::recover(log.bytes()).is_err())
        };
        let unrecoverable = coordinators.iter().filter(is_unrecoverable);
        let logs: Vec<DestroyedCopy> =
            unrecoverable.filter_map(|node| self.last_damage(*node, COORDINATOR_LOG)).collect();
        let voters = coordinators.len();
        (!logs.is_empty()).then_some(LossProof::Quorum { voters, logs })
    }

    /// Returns a proof if a file of the checkpoint is lost on every store.
    fn checkpoint_loss_proof(&self, checkpoint: CheckpointId) -> Option<LossProof> {
        let retained = self.metadata().flat_map(Metadata::retained);
        let known = self.completed.iter().chain(retained);
        let known = known.filter(|completed| completed.checkpoint == checkpoint);
        let files = known.flat_map(|completed| &completed.parts).flat_map(|part| &part.files);
        files.cloned().find_map(|file| self.file_loss_proof(checkpoint, &file))
    }

    /// Returns a proof if no store has an intact copy of the file.
    pub(super) fn file_loss_proof(
        &self,
        checkpoint: CheckpointId,
        file: &FileRef,
    ) -> Option<LossProof> {
        let (stores, path) = (self.layout.nodes(Role::Store), checkpoint_store::path_of(file.id));
        let is_sound = |node: &NodeId| {
            let (cached, durable) = (
                self.world.cached_file(node.machine, &path),
                self.world.durable_file(node.machine, &path),
            );
            [cached, durable].iter().flatten().any(|copy| checksum(copy) == file.checksum)
        };
        if stores.iter().any(is_sound) {
            return None;
        }
        let holder = |(at, node): (u16, &NodeId)| file.replicas.contains(at).then_some(*node);
        let holders: Vec<NodeId> = (0..).zip(&stores).filter_map(holder).collect();
        let copies = holders.iter().filter_map(|node| self.last_damage(*node, &path)).collect();
        let (checkpoint, file) = (checkpoint.0, Name(path.to_string()));
        Some(LossProof::Checkpoint { checkpoint, file, holders, copies })
    }

    /// Returns the last damage that a fault did to a file.
    fn last_damage(&self, node: NodeId, file: &str) -> Option<DestroyedCopy> {
        let damage = self.world.damage(node.machine).into_iter();
        let damage = damage.rev().find(|damage| *damage.file == *file)?;
        let (who, at) = (self.layout.name(node), damage.at);
        let fault = self.damaging_fault(&who, at);
        let (who, file) = (Name(who), Name(file.to_string()));
        Some(DestroyedCopy { node, who, file, how: damage.kind, at, fault })
    }

    /// Returns the number of the last destructive fault that targeted a process up to `at`.
    fn damaging_fault(&self, process: &str, at: Instant) -> Option<usize> {
        let both = (1..).zip(self.setup.plan.faults.iter().zip(&self.faults));
        let culprit = both.filter(|(_, (planned, state))| {
            let resolved = state.resolved.as_ref();
            let is_on_process =
                resolved.is_some_and(|struck| struck.target == process && struck.at <= at);
            is_on_process && planned.action.destroys()
        });
        culprit.last().map(|(number, _)| number)
    }

    /// Returns the number of durable files that a fault has damaged.
    pub(super) fn files_damaged(&self, number: usize) -> u64 {
        let Some((node, _)) = self.faults[number - 1].target_until else { return 0 };
        let process = self.layout.name(node);
        let damage = self.world.damage(node.machine).into_iter();
        damage.filter(|damage| self.damaging_fault(&process, damage.at) == Some(number)).count()
            as u64
    }
}
