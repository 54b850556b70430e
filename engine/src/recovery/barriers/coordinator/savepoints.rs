//! Savepoints: checkpoints that a cluster operator requests. A job that stops with a savepoint ends
//! when all sinks have committed it.

use stormglass_api::ids::{CheckpointId, Generation, TaskId};
use stormglass_cluster::model::checkpoint::{CheckpointKind, CompletedCheckpoint};
use stormglass_cluster::model::command::{ClientRequestId, Command};
use stormglass_cluster::probes::Probe;

use super::{CheckpointCoordinator, notify_complete};
use crate::coordinator::env::Env;

impl CheckpointCoordinator {
    /// Refuses the request if the job is stopping or the queue is full. Ignores it while the job is
    /// not running; the operator retries.
    pub(super) fn request_savepoint(
        &mut self,
        kind: CheckpointKind,
        requester: ClientRequestId,
        env: &mut Env,
    ) {
        let is_stopping = env.metadata().final_savepoint().is_some();
        if is_stopping || env.is_running() && !self.checkpoints.request_savepoint(kind, requester) {
            return env.refuse(requester);
        }
        if !env.is_running() {
            env.cx.probe(Probe::SavepointPostponed);
        }
        self.trigger_if_due(env);
    }

    /// While the job is stopping, notifies the sinks again until all have committed.
    pub(super) fn continue_stopping(&mut self, env: &mut Env) {
        let Some(savepoint) = env.metadata().final_savepoint().cloned() else { return };
        if env.is_running() && !env.job.checkpoints_failed {
            notify_complete(&savepoint, env);
            self.stop_if_finished(&savepoint, env);
        }
    }

    /// Handles a sink task's report that it has nothing left to commit.
    pub(super) fn on_sink_finished(
        &mut self,
        checkpoint: CheckpointId,
        generation: Generation,
        task: TaskId,
        env: &mut Env,
    ) {
        let Some(savepoint) = env.metadata().final_savepoint().cloned() else { return };
        let expected = (savepoint.checkpoint, env.generation());
        if (checkpoint, generation) == expected && self.finished_sinks.insert(task) {
            self.stop_if_finished(&savepoint, env);
        }
    }

    fn stop_if_finished(&self, savepoint: &CompletedCheckpoint, env: &mut Env) {
        let sinks = env.cluster().topology.sinks();
        if sinks.flat_map(|sink| sink.tasks()).all(|task| self.finished_sinks.contains(&task)) {
            let (generation, checkpoint) = (env.generation(), savepoint.checkpoint);
            env.propose(Command::Stop { generation, checkpoint });
        }
    }
}
