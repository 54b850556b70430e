//! Maintenance of checkpoint files: starts re-replication where replicas are missing, records
//! replica sets, and discards a checkpoint that no store can read.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_cluster::message::store::CopyRequest;
use stormglass_cluster::message::{Message, not_to};
use stormglass_cluster::model::checkpoint::CompletedCheckpoint;
use stormglass_cluster::model::command::Command;
use stormglass_cluster::model::files::{Discard, FileId, FileRef};
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::files::FileEvent;
use stormglass_cluster::probes::Probe;
use stormglass_sim::node::{ConnId, NodeId};
use stormglass_sim::time::Instant;

use super::env::Env;
use super::metadata::Metadata;
use crate::coordinator::bugs;
use crate::coordinator::file_copies::{RepairAction, ReplicationMonitor};
use crate::recovery::CoordinatorRecovery;

/// Bit that distinguishes the pipeline numbers of copies from those of writers.
const COPY_PIPELINE_BIT: u32 = 1 << 31;

/// The leader's state for maintaining checkpoint files.
#[derive(Clone, Debug)]
pub(super) struct Files {
    pub(super) replication: ReplicationMonitor,
    /// Worker that reported the checkpoint to restore as unreadable, while the decision is pending.
    pub(super) unreadable_reporter: Option<NodeId>,
}

impl Files {
    pub(super) fn new(stores: usize, now: Instant) -> Self {
        Files { replication: ReplicationMonitor::new(stores, now), unreadable_reporter: None }
    }

    /// Handles a message about files from a store or a worker.
    pub(super) fn on_message(&mut self, peer: NodeId, message: &Message, env: &mut Env) {
        match message {
            Message::Inventory { up_to, files } => {
                if let Some(store) = env.cluster().store_index(peer) {
                    self.replication.on_inventory(store, *up_to, files);
                }
            }
            Message::ReplicaCorrupt { id, store }
                if usize::from(*store) < env.cluster().stores.len() =>
            {
                env.cx.probe(Probe::ReplicaFlawed);
                let store_node = env.cluster().stores[usize::from(*store)];
                let flawed = match *id {
                    FileId::Snapshot { checkpoint, task, .. } => {
                        FileEvent::Flawed { store: store_node, checkpoint, task }
                    }
                    FileId::Input { partition, .. } => {
                        FileEvent::InputFlawed { store: store_node, partition }
                    }
                };
                env.cx.observe(Observation::Files(flawed));
                let is_replicated = env.cluster().stores.len() > 1;
                if !is_replicated || !env.cx.bug(bugs::DAMAGED_REPLICA_COUNTS) {
                    self.replication.mark_bad_replica(*id, *store);
                }
            }
            Message::Copied { id, to, durable } => {
                let Some(file) = find_file(*id, env.metadata()) else { return };
                if let Some(stores) = self.replication.on_copy_done(&file, *to, *durable) {
                    env.cx.probe(Probe::FileCopied);
                    env.propose(Command::SetReplicas { id: *id, stores });
                }
            }
            // A task has asked every store for a file of the checkpoint that it must restore, and
            // none has an intact copy.
            Message::Unreadable { checkpoint, generation, .. }
                if *generation == env.generation() && self.unreadable_reporter.is_none() =>
            {
                self.unreadable_reporter = Some(peer);
                let (checkpoint, generation) = (*checkpoint, *generation);
                env.propose(Command::MarkUnreadable { checkpoint, generation });
            }
            Message::ReplicaCorrupt { .. } | Message::Unreadable { .. } | not_to!(files) => {}
        }
    }

    /// Starts the repairs and verifications that are due.
    pub(super) fn check_replicas(&mut self, env: &mut Env) {
        if env.cluster().stores.len() == 1 {
            return;
        }
        let (settings, now) = (env.cluster().store, env.cx.now());
        let mut files: Vec<FileRef> = retained_files(env.metadata()).copied().collect();
        let has_savepoints = !env.metadata().savepoints().is_empty();
        if has_savepoints && env.cx.bug(bugs::SAVEPOINTS_NOT_MENDED) {
            files = files_of(env.metadata().retained()).copied().collect();
        }
        for (file, action) in self.replication.schedule_repairs(
            &files,
            settings.replication,
            settings.lost_after,
            now,
        ) {
            let (from, to) = match action {
                RepairAction::Record(stores) => {
                    env.propose(Command::SetReplicas { id: file.id, stores });
                    continue;
                }
                RepairAction::Copy { from, to } => (from, to),
                RepairAction::Verify(store) => (store, store),
            };
            let generation = env.generation();
            // A copy's pipeline number is the copy bit, 15 bits of the term, and a 16-bit counter.
            // The term keeps the numbers of different leaders apart.
            let term = env.log.replica.term().0 & 0x7fff;
            let pipeline =
                COPY_PIPELINE_BIT | term << 16 | self.replication.next_copy_number() & 0xffff;
            let copy = Arc::new(CopyRequest { file, to, generation, pipeline });
            env.send(store_conn(from, env), Message::Copy(copy));
        }
    }

    /// Marks a store as reachable, and sends it a discard order, to which it replies with its
    /// inventory.
    pub(super) fn on_store_connected(
        &mut self,
        store: u16,
        recovery: &dyn CoordinatorRecovery,
        env: &mut Env,
    ) {
        self.replication.on_connected(store);
        if env.cluster().stores.len() > 1
            && let Some(latest) = env.metadata().latest()
        {
            let (up_to, generation) = (latest.checkpoint, env.generation());
            let order =
                Discard { up_to, keep: recovery.referenced_files(env.metadata()), generation };
            env.send(store_conn(store, env), Message::Discard(order.into()));
        }
    }
}

/// Returns the connection to the store with this index, if it is open.
fn store_conn(store: u16, env: &Env) -> Option<ConnId> {
    let node = env.cluster().stores[usize::from(store)];
    env.job.resources.iter().find(|link| link.node == node && link.open)?.conn
}

fn retained_files(metadata: &Metadata) -> impl Iterator<Item = &FileRef> {
    files_of(metadata.retained()).chain(files_of(metadata.savepoints()))
}

fn files_of<'a>(
    checkpoints: impl IntoIterator<Item = &'a Arc<CompletedCheckpoint>>,
) -> impl Iterator<Item = &'a FileRef> {
    checkpoints.into_iter().flat_map(|completed| &completed.parts).flat_map(|part| &part.files)
}

fn find_file(id: FileId, metadata: &Metadata) -> Option<FileRef> {
    retained_files(metadata).find(|file| file.id == id).copied()
}
