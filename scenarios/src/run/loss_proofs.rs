//! What a run proves to its checkers: which copies its faults destroyed, read off the disks of the
//! world. The checkers ask for it, for nothing of it is in any observation.

use std::sync::Arc;

use stormglass_engine::checkpoint_store;
use stormglass_engine::coordinator::metadata::Metadata;
use stormglass_engine::model::checkpoint::Completed;
use stormglass_engine::model::files::{FileRef, checksum};
use stormglass_engine::model::ids::CheckpointId;
use stormglass_engine::raft::storage;
use stormglass_format::budget::{COORDINATOR_LOG, Destroyed, Proof, RECEIVER_LOG};
use stormglass_format::scenario::Role;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;

use super::Run;
use crate::checkers::finding::Name;
use crate::observer::Durable;

impl Run {
    /// A checkpoint completed, or was given up: what it needs is noted while it is known.
    pub(super) fn noted(&mut self, what: Durable) {
        match what {
            Durable::Completed => {
                let all = self.metadata().flat_map(Metadata::retained).cloned();
                let mut known: Vec<Arc<Completed>> = all.collect();
                known.sort_by_key(|completed| completed.checkpoint);
                // Replicas may be known better by some.
                self.completed = known;
                self.look_at_completed();
                // Files that were removed too early are missed before the next one takes over.
                for file in self.flawed_files() {
                    self.world.watcher_mut().checkers.looked_at(&file);
                }
            }
            Durable::Flawed => self.next_look = self.world.now(),
            Durable::Acked(checkpoint, task, attempt) => {
                self.look_at_acked(checkpoint, task, attempt);
            }
            Durable::Unreadable(checkpoint) => {
                self.condemned.push(checkpoint);
                if let Some(proof) = self.is_gone(checkpoint) {
                    self.world.watcher_mut().checkers.prove(proof);
                }
            }
        }
    }

    /// At the end of a run that is not complete: who is out for good.
    pub(super) fn prove(&mut self) {
        let quorum = self.no_quorum();
        let receivers = self.places.each(Role::Receiver);
        let log = receivers.filter_map(|node| self.destroyed(node, RECEIVER_LOG)).next();
        let outputs = log.map(|log| Proof::Outputs { log });
        for proof in quorum.into_iter().chain(outputs) {
            self.world.watcher_mut().checkers.prove(proof);
        }
    }

    /// The coordinators that cannot come back, if there are any.
    fn no_quorum(&self) -> Option<Proof> {
        let coordinators = self.places.all(Role::Coordinator);
        // However often it is started: it reads this, and stops.
        let is_out = |node: &&NodeId| {
            let log = self.world.cached_file(node.machine, COORDINATOR_LOG);
            log.is_some_and(|log| storage::recover(log.bytes()).is_err())
        };
        let out = coordinators.iter().filter(is_out);
        let logs: Vec<Destroyed> =
            out.filter_map(|node| self.destroyed(*node, COORDINATOR_LOG)).collect();
        let voters = coordinators.len();
        (!logs.is_empty()).then_some(Proof::Quorum { voters, logs })
    }

    /// Whether a file of a checkpoint is gone from every store, and by which faults.
    fn is_gone(&self, checkpoint: CheckpointId) -> Option<Proof> {
        let now = self.metadata().flat_map(Metadata::retained);
        let known = self.completed.iter().chain(now);
        let known = known.filter(|completed| completed.checkpoint == checkpoint);
        let files = known.flat_map(|completed| &completed.parts).flat_map(|part| &part.files);
        files.cloned().find_map(|file| self.is_lost(checkpoint, &file))
    }

    /// The proof that no store has a file, if that is so.
    pub(super) fn is_lost(&self, checkpoint: CheckpointId, file: &FileRef) -> Option<Proof> {
        let (stores, path) = (self.places.all(Role::Store), checkpoint_store::path_of(file.id));
        let is_sound = |node: &NodeId| {
            let (cached, durable) = (
                self.world.cached_file(node.machine, &path),
                self.world.durable_file(node.machine, &path),
            );
            [cached, durable].iter().flatten().any(|copy| checksum(copy) == file.print)
        };
        if stores.iter().any(is_sound) {
            return None;
        }
        let had = |(at, node): (u16, &NodeId)| file.replicas.has(at).then_some(*node);
        let holders: Vec<NodeId> = (0..).zip(&stores).filter_map(had).collect();
        let copies = holders.iter().filter_map(|node| self.destroyed(*node, &path)).collect();
        let (checkpoint, file) = (checkpoint.0, Name(path.to_string()));
        Some(Proof::Checkpoint { checkpoint, file, holders, copies })
    }

    /// What a fault did to a file, the last time that one did.
    fn destroyed(&self, node: NodeId, file: &str) -> Option<Destroyed> {
        let damage = self.world.damage(node.machine).into_iter();
        let damage = damage.rev().find(|damage| *damage.file == *file)?;
        let (who, at) = (self.places.name(node), damage.at);
        let fault = self.culprit(&who, at);
        let (who, file) = (Name(who), Name(file.to_string()));
        Some(Destroyed { node, who, file, how: damage.kind, at, fault })
    }

    /// The number of the fault that did damage to the disk of a process at an instant.
    fn culprit(&self, who: &str, at: Instant) -> Option<usize> {
        let both = (1..).zip(self.setup.plan.faults.iter().zip(&self.faults));
        let culprit = both.filter(|(_, (planned, state))| {
            let struck = state.resolved.as_ref();
            let here = struck.is_some_and(|struck| struck.target == who && struck.at <= at);
            here && planned.action.destroys()
        });
        culprit.last().map(|(number, _)| number)
    }

    /// How many durable files a fault has damaged.
    pub(super) fn files_damaged(&self, number: usize) -> u64 {
        let Some((node, _)) = self.faults[number - 1].lasts else { return 0 };
        let who = self.places.name(node);
        let damage = self.world.damage(node.machine).into_iter();
        damage.filter(|damage| self.culprit(&who, damage.at) == Some(number)).count() as u64
    }
}
