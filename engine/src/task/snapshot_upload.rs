//! A task's parts of checkpoints, from the cut to the acknowledgement: its files go to the durable
//! store, and when all of them are there, the coordinator is told where.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::links::Env;
use crate::message::Message;
use crate::model::checkpoint::Barrier;
use crate::model::files::{FileId, FileRef, Part, Replicas};
use crate::model::ids::{CheckpointId, TaskId};
use crate::names::{Probe, Site};
use crate::observation::{AbortReason, CheckpointStep};
use crate::planted::RareEvent;
use crate::state::backend::{Backend, MEMORY_MOST};
use crate::state::snapshot::Snapshot;

/// The parts of one task that are not acknowledged, and those on which increments may build.
#[derive(Clone, Debug)]
pub(crate) struct Parts {
    task: TaskId,
    waiting: Vec<Waiting>,
    /// Parts on which others may build once their checkpoints are complete.
    acknowledged: Vec<DurablePart>,
}

/// A part that was acknowledged.
#[derive(Clone, Debug)]
struct DurablePart {
    checkpoint: CheckpointId,
    part: Arc<Part>,
    /// The size of its own file and its fingerprint.
    bytes: u64,
    print: u64,
}

/// A part on its way.
#[derive(Clone, Debug)]
struct Waiting {
    checkpoint: CheckpointId,
    part: Arc<Part>,
    /// The size of its own file, which is in memory, and its fingerprint.
    bytes: u64,
    print: u64,
    /// Files that the store has not confirmed.
    missing: Vec<FileId>,
    /// A sink's transactions have to be durable too, up to the one that this checkpoint ended.
    awaits_receiver: Option<CheckpointId>,
}

impl Parts {
    pub(crate) fn new(task: TaskId) -> Self {
        Parts { task, waiting: Vec::new(), acknowledged: Vec::new() }
    }

    /// The memory of the parts on their way, as far as it is known.
    fn bytes(&self) -> u64 {
        self.waiting.iter().map(|waiting| waiting.bytes).sum()
    }

    /// Parts are not on their way any more.
    fn release(&self, env: &mut Env) {
        env.reserve(Site::Snapshot, self.task, self.bytes());
    }

    /// Sends the task's part of a checkpoint to the store; declines the checkpoint if it cannot.
    pub(crate) fn upload(
        &mut self,
        barrier: Barrier,
        snapshot: &Snapshot,
        awaits_receiver: Option<CheckpointId>,
        env: &mut Env,
    ) {
        let checkpoint = barrier.checkpoint;
        if let Some(base) = barrier.base {
            self.acknowledged.retain(|of| of.checkpoint >= base);
        }
        let (task, generation, attempt) = (self.task, env.generation, env.attempt);
        // The barrier has gone ahead; the state is written out when this work is done.
        let stopped = env.cluster.topology.component_of(task).snapshot_cpu;
        if !stopped.is_zero() {
            env.cx.spend(env.lane(task), stopped);
        }
        let (state, print) = (snapshot.state_size(), snapshot.checksum());
        let base = barrier.base.filter(|_| !barrier.kind.is_savepoint());
        let unchanged = |of: &&DurablePart| Some(of.checkpoint) == base && of.print == print;
        // An idle task has nothing to write: its file is there, and will be kept.
        let (data, bytes, mut part) = match self.acknowledged.iter().find(unchanged) {
            Some(last) => (None, last.bytes, Arc::clone(&last.part)),
            None => {
                let (data, files) = (snapshot.encode_with(print), snapshot.base().to_vec());
                let bytes = data.size();
                (Some(data), bytes, Arc::new(Part { task, state, stopped, inline: None, files }))
            }
        };
        if part.state != state {
            Arc::make_mut(&mut part).state = state;
        }
        if env.cx.rare(RareEvent::PartDeclined) {
            return self.decline(checkpoint, AbortReason::Declined, env);
        }
        let mut missing = Vec::new();
        let inline = matches!(env.cluster.state.backend, Backend::Memory);
        if inline && bytes > MEMORY_MOST {
            env.cx.probe(Probe::MemoryRefused);
            return self.decline(checkpoint, AbortReason::Declined, env);
        }
        if !env.reserve(Site::Snapshot, task, self.bytes() + bytes) {
            return self.decline(checkpoint, AbortReason::Declined, env);
        }
        if let Some(data) = data {
            let part = Arc::make_mut(&mut part);
            if inline {
                part.inline = Some(data);
            } else {
                let id = FileId { checkpoint, generation, attempt, task, number: 0 };
                part.files.push(env.links.stores.put(id, generation, data, env.cx));
                missing.push(id);
            }
            env.stepped(CheckpointStep::Uploading, task, checkpoint);
        }
        self.waiting.push(Waiting { checkpoint, part, bytes, print, missing, awaits_receiver });
        self.acknowledge(env);
    }

    /// A file is durable in these stores. One that never becomes durable lets its checkpoint
    /// expire, and nothing is deleted for it.
    pub(crate) fn stored(&mut self, id: FileId, replicas: Replicas, env: &mut Env) {
        for waiting in &mut self.waiting {
            waiting.missing.retain(|missing| *missing != id);
            if waiting.part.files.iter().any(|file| file.id == id) {
                let files = Arc::make_mut(&mut waiting.part).files.iter_mut();
                files.filter(|file| file.id == id).for_each(|file| file.replicas = replicas);
            }
        }
        self.acknowledge(env);
    }

    /// A file could not be written, however often it was tried: the checkpoint is declined, and
    /// nothing is deleted for it.
    pub(crate) fn failed(&mut self, id: FileId, env: &mut Env) {
        let of_it = |waiting: &Waiting| waiting.missing.contains(&id);
        if let Some(at) = self.waiting.iter().position(of_it) {
            let checkpoint = self.waiting.remove(at).checkpoint;
            self.release(env);
            self.decline(checkpoint, AbortReason::Io, env);
        }
    }

    /// Tells the coordinator that this task cannot take part in a checkpoint.
    pub(crate) fn decline(&self, checkpoint: CheckpointId, reason: AbortReason, env: &mut Env) {
        let (generation, task, attempt) = (env.generation, self.task, env.attempt);
        let decline = Message::Decline { checkpoint, generation, task, attempt, reason };
        env.tell_coordinator(decline);
    }

    /// The receiver has a sink's transactions up to the one that ends with this checkpoint.
    pub(crate) fn pre_committed(&mut self, checkpoint: CheckpointId, env: &mut Env) {
        for waiting in &mut self.waiting {
            waiting.awaits_receiver = waiting.awaits_receiver.filter(|ends| *ends > checkpoint);
        }
        self.acknowledge(env);
    }

    /// Acknowledges the parts that are durable.
    fn acknowledge(&mut self, env: &mut Env) {
        let done = |w: &Waiting| w.missing.is_empty() && w.awaits_receiver.is_none();
        while let Some(at) = self.waiting.iter().position(done) {
            let Waiting { checkpoint, part, bytes, print, .. } = self.waiting.remove(at);
            let (generation, attempt) = (env.generation, env.attempt);
            if part.inline.is_none() {
                let part = part.clone();
                self.acknowledged.push(DurablePart { checkpoint, part, bytes, print });
            }
            let ack = Message::Acknowledge { checkpoint, generation, attempt, part };
            env.tell_coordinator(ack);
            self.release(env);
        }
    }

    /// The files of the task's part of a complete checkpoint, if this attempt has made it.
    pub(crate) fn files_of(&self, checkpoint: CheckpointId) -> Option<&[FileRef]> {
        let part = self.acknowledged.iter().find(|of| of.checkpoint == checkpoint);
        part.map(|of| &of.part.files[..])
    }

    /// The files of the task's newest part that is durable, if this attempt has made one.
    pub(crate) fn newest(&self) -> Option<&[FileRef]> {
        let newest = self.acknowledged.iter().max_by_key(|of| of.checkpoint);
        newest.map(|of| &of.part.files[..])
    }

    /// A checkpoint is given up.
    pub(crate) fn forget(&mut self, checkpoint: CheckpointId, env: &mut Env) {
        env.links.stores.forget(self.task, checkpoint);
        self.waiting.retain(|waiting| waiting.checkpoint != checkpoint);
        self.release(env);
    }
}
