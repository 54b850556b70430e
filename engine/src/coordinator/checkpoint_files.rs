//! Files of checkpoints: has them copied where replicas are missing, records who has them, and
//! gives up a checkpoint that no store can read any more.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::{ConnId, NodeId};
use stormglass_sim::time::Instant;

use super::env::Env;
use super::metadata::Metadata;
use crate::checkpoint_store::pipeline::Copy;
use crate::coordinator::file_copies::{Mend, Replication};
use crate::message::{Message, not_to};
use crate::model::checkpoint::Completed;
use crate::model::command::Command;
use crate::model::files::{Discard, FileId, FileRef};
use crate::names::Probe;
use crate::observation::Observation;
use crate::observation::files::FileEvent;
use crate::planted::PlantedBug;
use crate::recovery::Coordination;

/// Copies have numbers that no writer's pipelines have.
const COPIES: u32 = 1 << 31;

/// What a leading coordinator knows of files.
#[derive(Clone, Debug)]
pub(super) struct Files {
    pub(super) replication: Replication,
    /// The worker that found the checkpoint to restore unreadable, while that is being decided.
    pub(super) unreadable: Option<NodeId>,
}

impl Files {
    pub(super) fn new(stores: usize, now: Instant) -> Self {
        Files { replication: Replication::new(stores, now), unreadable: None }
    }

    /// A message of a store or a worker about files.
    pub(super) fn message(&mut self, peer: NodeId, message: &Message, env: &mut Env) {
        match message {
            Message::Inventory { up_to, files } => {
                if let Some(store) = env.cluster().store_at(peer) {
                    self.replication.told(store, *up_to, files);
                }
            }
            Message::Flawed { id, store } if usize::from(*store) < env.cluster().stores.len() => {
                env.cx.probe(Probe::ReplicaFlawed);
                let (checkpoint, task) = (id.checkpoint, id.task);
                let store_node = env.cluster().stores[usize::from(*store)];
                let flawed = FileEvent::Flawed { store: store_node, checkpoint, task };
                env.cx.observe(Observation::Files(flawed));
                let copied = env.cluster().stores.len() > 1;
                if !copied || !env.cx.bug(PlantedBug::DamagedReplicaCounts) {
                    self.replication.found_flawed(*id, *store);
                }
            }
            Message::Copied { id, to, durable } => {
                let Some(file) = file(*id, env.metadata()) else { return };
                if let Some(stores) = self.replication.copied(&file, *to, *durable) {
                    env.cx.probe(Probe::FileCopied);
                    env.propose(Command::Replicas { id: *id, stores });
                }
            }
            // A task has asked every store for a file of the checkpoint that it must restore, and
            // none has a sound copy.
            Message::Unreadable { checkpoint, generation, .. }
                if *generation == env.generation() && self.unreadable.is_none() =>
            {
                self.unreadable = Some(peer);
                let (checkpoint, generation) = (*checkpoint, *generation);
                env.propose(Command::Condemn { checkpoint, generation });
            }
            Message::Flawed { .. } | Message::Unreadable { .. } | not_to!(files) => {}
        }
    }

    /// Looks whether every file has its replicas.
    pub(super) fn tend(&mut self, env: &mut Env) {
        if env.cluster().stores.len() == 1 {
            return;
        }
        let (settings, now) = (env.cluster().store, env.cx.now());
        let mut files: Vec<FileRef> = files(env.metadata()).copied().collect();
        let has_savepoints = !env.metadata().savepoints().is_empty();
        if has_savepoints && env.cx.bug(PlantedBug::SavepointsNotMended) {
            files = files_of(env.metadata().retained()).copied().collect();
        }
        for (file, mend) in
            self.replication.due(&files, settings.replication, settings.lost_after, now)
        {
            let (from, to) = match mend {
                Mend::Record(stores) => {
                    env.propose(Command::Replicas { id: file.id, stores });
                    continue;
                }
                Mend::Copy { from, to } => (from, to),
                Mend::Verify(at) => (at, at),
            };
            let generation = env.generation();
            let term = env.ledger.replica.term().0 & 0x7fff;
            let pipeline = COPIES | term << 16 | self.replication.number() & 0xffff;
            let copy = Arc::new(Copy { file, to, generation, pipeline });
            env.tell(store_conn(from, env), Message::Copy(copy));
        }
    }

    /// A store can be reached, and knows the generation.
    pub(super) fn store_opened(&mut self, store: u16, recovery: &dyn Coordination, env: &mut Env) {
        self.replication.opened(store);
        if env.cluster().stores.len() > 1
            && let Some(latest) = env.metadata().latest()
        {
            let (up_to, generation) = (latest.checkpoint, env.generation());
            let order = Discard { up_to, keep: recovery.needed(env.metadata()), generation };
            env.tell(store_conn(store, env), Message::Discard(order.into()));
        }
    }
}

fn store_conn(store: u16, env: &Env) -> Option<ConnId> {
    let node = env.cluster().stores[usize::from(store)];
    env.job.resources.iter().find(|r| r.node == node && r.open)?.conn
}

/// All files of retained checkpoints and savepoints.
fn files(metadata: &Metadata) -> impl Iterator<Item = &FileRef> {
    files_of(metadata.retained()).chain(files_of(metadata.savepoints()))
}

fn files_of<'a>(
    kept: impl IntoIterator<Item = &'a Arc<Completed>>,
) -> impl Iterator<Item = &'a FileRef> {
    kept.into_iter().flat_map(|completed| &completed.parts).flat_map(|part| &part.files)
}

fn file(id: FileId, metadata: &Metadata) -> Option<FileRef> {
    files(metadata).find(|file| file.id == id).copied()
}
