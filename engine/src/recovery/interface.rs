//! The two interfaces of a recovery mechanism: a coordinator half and a task half.
//!
//! A generation is one numbered assignment of tasks to workers, which a restart replaces. Quiet
//! time is time in which the cluster is idle, and which the simulator skips.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use stormglass_api::ids::{CheckpointId, TaskId};
use stormglass_cluster::cluster::CheckpointSettings;
use stormglass_cluster::connector::sink::SinkProgress;
use stormglass_cluster::message::fetch::Records;
use stormglass_cluster::message::topics::TopicRead;
use stormglass_cluster::message::{Data, Message};
use stormglass_cluster::model::assignment::Assignment;
use stormglass_cluster::model::checkpoint::{Barrier, CheckpointKind};
use stormglass_cluster::model::command::{ClientRequestId, Request};
use stormglass_cluster::model::files::FileId;
use stormglass_cluster::model::snapshot::Snapshot;
use stormglass_cluster::observation::wait::Wait;
use stormglass_cluster::quiet::TimerRole;
use stormglass_sim::time::Span;

use crate::coordinator::env::Env as CoordinatorEnv;
use crate::coordinator::metadata::{ApplyResult, Metadata};
use crate::task::links::{Env, TaskResult};
use crate::task::runtime::TaskRuntime;
use crate::task::timer_tokens::TaskTimer;

/// Action that the coordinator must take after a call into the recovery mechanism.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum CoordinatorAction {
    Nothing,
    /// Replace the generation if it was waiting for a checkpoint, then call
    /// [`CoordinatorRecovery::resume`].
    CheckpointCompleted,
    /// Replace the generation because its checkpoints fail, then call
    /// [`CoordinatorRecovery::resume`].
    FailOver,
}

/// Coordinator half of a recovery mechanism.
pub(crate) trait CoordinatorRecovery:
    CoordinatorRecoveryClone + fmt::Debug + Send + Sync
{
    fn on_generation_replaced(&mut self, _assignment: &Assignment, _: &mut CoordinatorEnv) {}
    /// Called when all tasks of a generation are running.
    fn on_generation_started(&mut self, _: &mut CoordinatorEnv) {}
    /// Requests a checkpoint as soon as possible, because the generation is about to be replaced.
    fn request_checkpoint(&mut self, env: &mut CoordinatorEnv);
    /// Continues after the coordinator has executed a [`CoordinatorAction`].
    fn resume(&mut self, _: CoordinatorAction, _: &mut CoordinatorEnv) {}
    fn on_monitor_tick(&mut self, _: &mut CoordinatorEnv) {}
    /// Handles a message from a worker.
    fn on_message(&mut self, _: Message, _: &mut CoordinatorEnv) -> CoordinatorAction {
        CoordinatorAction::Nothing
    }
    /// Called when a worker with running tasks has reconnected. Messages may have been lost.
    fn on_reconnected(&mut self, _: &mut CoordinatorEnv) -> CoordinatorAction {
        CoordinatorAction::Nothing
    }
    /// Handles a timer that the mechanism has set.
    fn on_timer(&mut self, token: u64, env: &mut CoordinatorEnv) -> CoordinatorAction;
    fn open_checkpoints(&self, _: &Metadata) -> usize {
        0
    }
    fn oldest_checkpoint(&self, _: &Metadata) -> Option<CheckpointId> {
        None
    }
    /// Whether no checkpoint is requested or in progress.
    fn is_idle(&self) -> bool {
        true
    }
    /// Returns how timers of this kind behave when quiet time is skipped, while the mechanism is
    /// idle.
    fn timer_role(&self, _kind: u64, _: &CheckpointSettings) -> TimerRole {
        TimerRole::Deadline
    }
    /// Delays the checkpoint schedule past the empty checkpoints that fall into skipped quiet time.
    fn delay_checkpoints(&mut self, _delay: Span) {}
    /// Called after a replicated command was applied.
    fn on_applied(
        &mut self,
        _: &Request,
        _: &ApplyResult,
        _: &mut CoordinatorEnv,
    ) -> CoordinatorAction {
        CoordinatorAction::Nothing
    }
    /// Handles an operator's savepoint request. Refuses it by default.
    fn on_savepoint_request(
        &mut self,
        _kind: CheckpointKind,
        requester: ClientRequestId,
        env: &mut CoordinatorEnv,
    ) {
        env.refuse(requester);
    }
    /// Returns all files that must not be deleted.
    fn referenced_files(&self, metadata: &Metadata) -> Vec<FileId> {
        let checkpoints = metadata.retained().iter().chain(metadata.savepoints());
        checkpoints.flat_map(|completed| completed.files()).collect()
    }
    fn on_leadership_lost(&mut self, _: &mut CoordinatorEnv) {}
}

stormglass_api::cloneable!(pub(crate) CoordinatorRecovery: CoordinatorRecoveryClone);

/// Whether a task may have been unblocked and should look for work.
pub(crate) type Woken = bool;

/// Task half of a recovery mechanism. `runtime` is the task's runtime: its component, channels and
/// files.
pub(crate) trait TaskRecovery: TaskRecoveryClone + fmt::Debug + Send + Sync {
    /// Returns what the task waits for because of the mechanism itself.
    fn wait(&self, _: &TaskRuntime) -> Option<Wait> {
        None
    }
    /// Starts loading the initial state of a new task, which becomes ready once the state is there.
    fn deploy(&mut self, runtime: &mut TaskRuntime, env: &mut Env);
    /// Restores the task once all files of its snapshot are read. Returns false if the snapshot
    /// does not fit the task.
    fn restore(&mut self, _: Snapshot, _: &mut TaskRuntime, _: &mut Env) -> bool {
        false
    }
    /// Starts the task once all tasks of the generation are deployed.
    fn start(&mut self, runtime: &mut TaskRuntime, env: &mut Env) -> Woken;
    /// Whether a message that the coordinator broadcasts to all tasks concerns this one.
    fn handles(&self, _: &Message, _: &TaskRuntime) -> bool {
        false
    }
    fn on_message(&mut self, _: Message, _: &mut TaskRuntime, _: &mut Env) -> TaskResult<Woken> {
        Ok(false)
    }
    /// Handles a timer that the mechanism has set.
    fn on_timer(
        &mut self,
        timer: TaskTimer,
        runtime: &mut TaskRuntime,
        env: &mut Env,
    ) -> TaskResult<Woken>;
    /// Handles data from the task's topics: state, missed transactions and inbox batches.
    fn on_topic_read(&mut self, _: &TopicRead, _: &mut TaskRuntime, _: &mut Env) -> Woken {
        false
    }
    /// Handles the loss of the connection to the task's topics.
    fn on_changelog_lost(&mut self, _: TaskId, _: &mut Env) {}
    /// Called before the worker stops in an orderly way.
    fn on_shutdown(&mut self, _: &mut TaskRuntime, _: &mut Env) {}
    /// Called when a sink has completed a step.
    fn on_sink_progress(&mut self, _: SinkProgress, _: &mut TaskRuntime, _: &mut Env) {}
    fn may_execute(&self) -> bool {
        true
    }
    /// Whether a snapshot waits for in-flight data or for its barriers to leave.
    fn has_open_snapshot(&self) -> bool {
        false
    }

    /// Whether a source may process fetched records now. If not, the mechanism passes them on
    /// later.
    fn accepts_records(&mut self, _: &Arc<Records>, _: &mut TaskRuntime, _: &mut Env) -> bool {
        true
    }
    /// Called after a source has processed a fetch reply.
    fn on_records_read(&mut self, _: &mut TaskRuntime, _: &mut Env) {}
    /// Called before the task's thread takes its next batch.
    fn before_batch(&mut self, _: &mut TaskRuntime, _: &mut Env) -> TaskResult {
        Ok(())
    }
    /// Called after the tuples of a batch were executed.
    fn on_batch_executed(&mut self, _data: &Data, _: &mut TaskRuntime, _: &mut Env) {}
    /// Called when a barrier follows an executed batch.
    fn on_barrier(
        &mut self,
        _barrier: Barrier,
        _from: TaskId,
        _: &mut TaskRuntime,
        _: &mut Env,
    ) -> TaskResult {
        Ok(())
    }
    /// Called when batches or credit have arrived.
    fn on_channel_progress(&mut self, _: &mut TaskRuntime, _: &mut Env) {}
    fn abort(&mut self, _checkpoint: CheckpointId, _: &mut TaskRuntime, _: &mut Env) {}
    /// Called when the service of a source may be reachable again, to resend unanswered requests.
    fn on_source_retry(&mut self, _: &mut TaskRuntime, _: &mut Env) {}
    /// Called after every handler that may have executed tuples.
    fn after_event(&mut self, _: &mut TaskRuntime, _: &mut Env) {}
}

stormglass_api::cloneable!(pub(crate) TaskRecovery: TaskRecoveryClone);
