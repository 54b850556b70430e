//! The two interfaces of a recovery mechanism: a coordinator half and a task half.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use crate::coordinator::env::Env as CoordinatorEnv;
use crate::coordinator::metadata::{Applied, Metadata};
use crate::message::fetch::Records;
use crate::message::{Data, Deployment, Message};
use crate::model::assignment::Assignment;
use crate::model::checkpoint::{Barrier, CheckpointKind};
use crate::model::command::{Asker, Request};
use crate::model::files::FileId;
use crate::model::ids::{CheckpointId, TaskId};
use crate::state::snapshot::Snapshot;
use crate::task::links::{Env, Failed};
use crate::task::runtime::Body;
use crate::task::timer_tokens::Token;

/// What the coordinator has to do after a call of a mechanism.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Then {
    /// Nothing.
    Nothing,
    /// A generation that waited for a checkpoint may be replaced; then [`Coordination::resume`].
    Covered,
    /// The generation must be replaced: its checkpoints fail; then [`Coordination::resume`].
    FailOver,
}

/// The coordinator's half.
pub(crate) trait Coordination: fmt::Debug + Send + Sync {
    /// A copy.
    fn copy(&self) -> Box<dyn Coordination>;
    /// A new generation replaces the current one.
    fn replaced(&mut self, _assignment: &Assignment, _env: &mut CoordinatorEnv) {}
    /// All tasks of a generation run.
    fn started(&mut self, env: &mut CoordinatorEnv);
    /// The generation is about to be replaced: a checkpoint is wanted at once.
    fn hurry(&mut self, env: &mut CoordinatorEnv);
    /// Continues after the coordinator has done what [`Then`] said.
    fn resume(&mut self, then: Then, env: &mut CoordinatorEnv);
    /// Called at every monitor interval.
    fn look(&mut self, _env: &mut CoordinatorEnv) {}
    /// A message of a worker.
    fn message(&mut self, message: Message, env: &mut CoordinatorEnv) -> Then;
    /// A timer of the mechanism.
    fn timer(&mut self, token: u64, env: &mut CoordinatorEnv) -> Then;
    /// A command was applied.
    fn applied(&mut self, request: &Request, applied: &Applied, env: &mut CoordinatorEnv) -> Then;
    /// An operator wants a savepoint. A mechanism that has none refuses.
    fn savepoint(&mut self, _kind: CheckpointKind, asker: Asker, env: &mut CoordinatorEnv) {
        env.refuse(asker);
    }
    /// All files that are still needed.
    fn needed(&self, metadata: &Metadata) -> Vec<FileId> {
        let kept = metadata.retained().iter().chain(metadata.savepoints());
        kept.flat_map(|completed| completed.files()).collect()
    }
    /// The coordinator does not lead any more.
    fn resign(&mut self, _env: &mut CoordinatorEnv) {}
}

impl Clone for Box<dyn Coordination> {
    fn clone(&self) -> Self {
        self.copy()
    }
}

/// Whether a task may have work that it could not do before.
pub(crate) type Woken = bool;

/// The task's half. `body` is the task at work: its component, channels and files.
pub(crate) trait Participation: fmt::Debug + Send + Sync {
    /// A copy.
    fn copy(&self) -> Box<dyn Participation>;
    /// Asks for the state that a new task starts with; the body becomes ready when it has it.
    fn deploy(&mut self, body: &mut Body, deployment: &Deployment, env: &mut Env);
    /// All files of the task's part of the checkpoint are here. False if they do not fit.
    fn restore(
        &mut self,
        snapshot: Snapshot,
        body: &mut Body,
        deployment: &Deployment,
        env: &mut Env,
    ) -> bool;
    /// All tasks of the generation are deployed.
    fn start(&mut self, body: &mut Body, env: &mut Env) -> Woken;
    /// Whether a message from the coordinator to all tasks concerns this one.
    fn takes(&self, message: &Message, body: &Body) -> bool;
    /// A message of the mechanism.
    fn message(
        &mut self,
        message: Message,
        body: &mut Body,
        env: &mut Env,
    ) -> Result<Woken, Failed>;
    /// A timer of the mechanism.
    fn timer(&mut self, token: Token, body: &mut Body, env: &mut Env) -> Result<Woken, Failed>;
    /// Whether inputs may be executed.
    fn may_execute(&self) -> bool {
        true
    }
    /// An answer of the broker came for a source. False if it takes that later.
    fn admits(&mut self, _records: &Arc<Records>, _body: &mut Body, _env: &mut Env) -> bool {
        true
    }
    /// A source has taken an answer of the broker.
    fn read(&mut self, _body: &mut Body, _env: &mut Env) {}
    /// The task's thread is about to take its next batch.
    fn before_work(&mut self, _body: &mut Body, _env: &mut Env) -> Result<(), Failed> {
        Ok(())
    }
    /// The tuples of a batch were executed.
    fn executed(&mut self, _data: &Data, _body: &mut Body, _env: &mut Env) {}
    /// A barrier followed them.
    fn barrier(
        &mut self,
        _barrier: Barrier,
        _from: TaskId,
        _body: &mut Body,
        _env: &mut Env,
    ) -> Result<(), Failed> {
        Ok(())
    }
    /// Batches or credit have come.
    fn moved(&mut self, _body: &mut Body, _env: &mut Env) {}
    /// A checkpoint has to be given up here.
    fn abort(&mut self, _checkpoint: CheckpointId, _body: &mut Body, _env: &mut Env) {}
    /// The broker can be reached again: what it has not answered must be asked again.
    fn broker_back(&mut self, _body: &mut Body, _env: &mut Env) {}
    /// After a handler that may have executed something.
    fn settle(&mut self, _body: &mut Body, _env: &mut Env) {}
}

impl Clone for Box<dyn Participation> {
    fn clone(&self) -> Self {
        self.copy()
    }
}
