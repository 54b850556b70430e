//! Runtime of a task: its component, its channels, and its checkpoint uploads and downloads.
//!
//! A `TaskRuntime` holds what all recovery mechanisms share; its `Role` holds what is specific to a
//! source, a bolt or a sink. A *hosted* bolt runs in an external runtime, such as a JVM.

use alloc::boxed::Box;

use stormglass_api::component::hosted::HostedInput;
use stormglass_api::ids::{CheckpointId, TaskId};
use stormglass_api::state_table::Key;
use stormglass_api::time::END;
use stormglass_api::topology::ComponentKind;
use stormglass_api::value::Value;
use stormglass_cluster::message::Message;
use stormglass_cluster::message::store::GetDone;
use stormglass_cluster::model::checkpoint::Barrier;
use stormglass_cluster::model::snapshot::Snapshot;
use stormglass_cluster::observation::acking::AckingEvent;
use stormglass_cluster::observation::detail::StateLoaded;
use stormglass_cluster::observation::{AbortReason, Observation};
use stormglass_cluster::probes::Probe;

use super::bolt::BoltTask;
use super::inputs::Inputs;
use super::links::{Env, TaskResult};
use super::lookups::TaskLookups;
use super::outbox::Outbox;
use super::restore::FileDownload;
use super::sink::Sink;
use super::snapshot_upload::SnapshotUploads;
use super::source::Source;
use super::states::remote::RemoteState;
use super::states::{States, has_declared_size};
use crate::task::changelog_progress::ChangelogProgress;

/// The part of a task on which a recovery mechanism operates.
#[derive(Clone, Debug)]
pub(crate) struct TaskRuntime {
    pub(crate) id: TaskId,
    pub(crate) role: Role,
    pub(crate) outbox: Outbox,
    pub(crate) uploads: SnapshotUploads,
    pub(crate) stage: RestoreStage,
    /// Whether the task has kept its state from an older generation.
    is_continued: bool,
    /// Whether the task has opened its state in place, on the local disk.
    pub(crate) has_local_copy: bool,
    /// Progress of the task, if it keeps a changelog.
    pub(crate) progress: Option<ChangelogProgress>,
}

/// Kind of a task, with the state specific to that kind.
#[derive(Clone, Debug)]
pub(crate) enum Role {
    Source(Box<Source>),
    Bolt(Box<BoltTask>),
    Sink(Box<Sink>),
}

/// Progress of a task's restore.
#[derive(Clone, Debug)]
pub(crate) enum RestoreStage {
    /// Downloading checkpoint files.
    Reading(FileDownload),
    /// Waiting for a service to supply recovery information.
    Recovering,
    /// Reading a changelog, of which this number of chunks have arrived.
    Receiving(usize),
    Ready,
}

impl TaskRuntime {
    /// Creates a task without state.
    pub(crate) fn new(id: TaskId, env: &mut Env) -> Self {
        let cluster = env.cluster;
        let topology = &cluster.topology;
        let component = topology.component_of(id);
        let role = match &component.kind {
            ComponentKind::Spout(spout) => {
                Role::Source(Box::new(Source::new(id, env.call(id, |_| spout.clone()), cluster)))
            }
            ComponentKind::Bolt(bolt) => {
                let mut bolt = env.call(id, |_| bolt.clone());
                env.call(id, |_| bolt.prepare(id));
                let inputs = Inputs::new(topology, component, id);
                let states = States::new(cluster, component, id);
                Role::Bolt(Box::new(BoltTask {
                    bolt,
                    inputs,
                    states,
                    key_buffer: Key::new(),
                    armed_for: None,
                    subprocess_error: None,
                    // An immediate timer starts a hosted bolt even if it gets no input.
                    hosted_timer: component.is_hosted().then_some(0),
                    timer_rounds: 0,
                    has_started: false,
                    is_stopped: false,
                    lookups: TaskLookups::new(id, component, env),
                    reads: (!component.reads.is_empty()).then(Box::default),
                }))
            }
            ComponentKind::Sink(delivery) => {
                let inputs = Inputs::new(topology, component, id);
                Role::Sink(Box::new(Sink::new(id, inputs, *delivery, cluster)))
            }
        };
        // Custom groupings are user code.
        let outbox = env.call(id, |env| Outbox::new(component, id, env));
        let (uploads, stage) = (SnapshotUploads::new(id), RestoreStage::Recovering);
        TaskRuntime {
            id,
            role,
            outbox,
            uploads,
            stage,
            is_continued: false,
            has_local_copy: false,
            progress: None,
        }
    }

    /// Takes over the task's state from an older generation. In-flight data is lost.
    pub(crate) fn continue_from(&mut self, previous: TaskRuntime, env: &mut Env) {
        assert_eq!(self.id, previous.id, "a task continues only its own state");
        match (&mut self.role, previous.role) {
            (Role::Source(source), Role::Source(before)) => source.continue_from(*before, env),
            (Role::Bolt(bolt), Role::Bolt(before)) => {
                // A final watermark that was already sent may have been lost. The new task's empty
                // clock tracks when to repeat it.
                if env.cluster.recovery.acking().is_some()
                    && before.states.clock.as_ref().is_some_and(|clock| clock.watermark() == END)
                {
                    self.outbox.end_to_repeat = bolt.states.clock.take().map(Box::new);
                }
                (bolt.bolt, bolt.states) = (before.bolt, before.states);
            }
            _ => {}
        }
        (self.is_continued, self.progress) = (true, previous.progress);
    }

    /// Returns the row of a key, which is empty if the key has no state. Returns `None` if keyed
    /// state is not restored yet, the key belongs to another task, or the row must be fetched.
    pub(crate) fn row(&self, hash: i32, key: &[Value]) -> Option<&[Value]> {
        match &self.role {
            Role::Bolt(bolt) if self.is_ready() && !bolt.needs_fetch(hash, key) => {
                bolt.states.keyed.as_ref()?.peek(hash, key)
            }
            _ => None,
        }
    }

    pub(crate) fn is_ready(&self) -> bool {
        matches!(self.stage, RestoreStage::Ready)
    }

    /// Marks the task as restored from `checkpoint`, or as started without state.
    pub(crate) fn become_ready(&mut self, checkpoint: Option<CheckpointId>, env: &mut Env) {
        assert!(!self.is_ready(), "a task becomes ready once per generation");
        self.stage = RestoreStage::Ready;
        let (task, generation, attempt) = (self.id, env.generation, env.attempt);
        if let Role::Bolt(bolt) = &self.role {
            let is_in_place = self.is_continued || self.has_local_copy;
            let bytes = if is_in_place { 0 } else { bolt.states.declared_bytes(task, env.cluster) };
            env.cx.detail(&StateLoaded { task, bytes });
        }
        if core::mem::take(&mut self.is_continued) {
            env.cx.observe(Observation::Acking(AckingEvent::Continued { task, generation }));
        }
        env.cx.observe(Observation::Restored { task, generation, attempt, checkpoint });
    }

    pub(crate) fn inputs(&mut self) -> Option<&mut Inputs> {
        match &mut self.role {
            Role::Source(_) => None,
            Role::Bolt(bolt) => Some(&mut bolt.inputs),
            Role::Sink(sink) => Some(&mut sink.inputs),
        }
    }

    /// Whether back-pressure blocks the task's output.
    pub(crate) fn is_stalled(&self, env: &mut Env) -> bool {
        match &self.role {
            Role::Sink(sink) => sink.is_full(env),
            Role::Source(_) | Role::Bolt(_) => self.outbox.is_stalled(),
        }
    }

    /// Whether the task has tuples that it has not executed, or cannot send.
    pub(crate) fn is_blocked(&self) -> bool {
        let has_input = match &self.role {
            Role::Source(_) => false,
            Role::Bolt(bolt) => bolt.inputs.has_tuples(),
            Role::Sink(sink) => sink.inputs.has_tuples(),
        };
        has_input || self.outbox.is_stalled()
    }

    /// Whether the task is a source that has stopped for a savepoint that ends the job.
    pub(crate) fn has_stopped(&self) -> bool {
        matches!(&self.role, Role::Source(source) if source.has_stopped())
    }

    /// Whether the task is an idle source without back-pressure.
    pub(crate) fn may_poll(&self) -> bool {
        matches!(&self.role, Role::Source(source) if source.is_idle() && !self.outbox.is_stalled())
    }

    /// Fetches records if the task is a restored source without back-pressure.
    pub(crate) fn poll(&mut self, env: &mut Env) {
        let is_ready = self.is_ready();
        if let Role::Source(source) = &mut self.role
            && is_ready
        {
            source.poll(self.outbox.is_stalled(), env);
        }
    }

    /// Returns the download in progress: of checkpoint files, of a source's input file, or of the
    /// base files of a merge.
    fn download(&mut self) -> Option<&mut FileDownload> {
        match (&mut self.stage, &mut self.role) {
            (RestoreStage::Reading(reading), _) => Some(reading),
            (_, Role::Source(source)) => source.download(),
            (_, Role::Bolt(bolt)) => bolt.states.remote_mut()?.0.merges.download(),
            _ => None,
        }
    }

    /// Fires all timers of a bolt that flushes its buffers before a snapshot.
    pub(crate) fn flush_bolt(&mut self, env: &mut Env) -> TaskResult {
        let component = env.component(self.id);
        if let Role::Bolt(bolt) = &mut self.role
            && component.timing.flushes
        {
            bolt.fire_processing_timers(i64::MAX, self.id, &mut self.outbox, env)?;
            bolt.states.after_batch(env);
        }
        Ok(())
    }

    /// Notifies a running hosted bolt of a checkpoint event. Does nothing for other tasks.
    pub(crate) fn notify_host(&mut self, event: HostedInput, env: &mut Env) -> TaskResult {
        if let Role::Bolt(bolt) = &mut self.role
            && env.component(self.id).is_hosted()
            && (bolt.has_started || matches!(event, HostedInput::Snapshot(_)))
        {
            bolt.call_host(event, self.id, &mut self.outbox, env)?;
            bolt.arm_timer(self.id, false, env);
        }
        Ok(())
    }

    /// Returns the unaligned barrier for which the task takes its snapshot now.
    pub(crate) fn due_barrier(&mut self, env: &Env) -> Option<Barrier> {
        self.inputs()?.due_barrier().filter(|_| !self.outbox.holds_barriers(env))
    }

    /// Uploads the task's snapshot.
    pub(crate) fn save_snapshot(
        &mut self,
        barrier: Barrier,
        snapshot: Snapshot,
        awaits_sink_system: Option<CheckpointId>,
        env: &mut Env,
    ) {
        match &mut self.role {
            Role::Bolt(bolt) => bolt.states.save(barrier, snapshot, &mut self.uploads, env),
            _ => self.uploads.upload(barrier, &snapshot, awaits_sink_system, env),
        }
    }

    /// Handles a packet of a base file that is downloaded for a merge, or the store's error.
    pub(crate) fn on_merge_packet(&mut self, reply: &GetDone, env: &mut Env) {
        let Role::Bolt(bolt) = &mut self.role else { return };
        let Some((remote, _)) = bolt.states.remote_mut() else { return };
        match remote.merges.on_packet(reply, env) {
            Some((barrier, Some(whole))) => {
                env.cx.probe(Probe::FilesMerged);
                self.uploads.upload(barrier, &whole, None, env);
            }
            Some((barrier, None)) => self.uploads.decline(barrier.checkpoint, AbortReason::Io, env),
            None => {}
        }
    }

    /// Drops the pending merge and uploads of an aborted checkpoint.
    pub(crate) fn abort_checkpoint(&mut self, checkpoint: CheckpointId, env: &mut Env) {
        if let Role::Bolt(bolt) = &mut self.role
            && let Some((remote, _)) = bolt.states.remote_mut()
        {
            remote.merges.abort(checkpoint, env);
        }
        self.uploads.abort(checkpoint, env);
    }

    /// Sends the requests that were waiting for a reachable store.
    pub(crate) fn on_store_opened(&mut self, env: &mut Env) {
        if let Some(reading) = self.download() {
            reading.request_missing(env);
        }
        self.prefetch(env);
    }

    /// Redirects pending requests away from an unreachable store.
    pub(crate) fn on_store_lost(&mut self, store: u16, env: &mut Env) {
        if let Role::Bolt(bolt) = &mut self.role
            && let Some((remote, _)) = bolt.states.remote_mut()
        {
            remote.on_store_lost(store, env);
        }
        if let Some(reading) = self.download()
            && reading.on_store_lost(store, env)
            && let Some(checkpoint) = env.restored
        {
            let (generation, task) = (env.generation, self.id);
            env.send_to_coordinator(Message::Unreadable { checkpoint, generation, task });
        }
    }

    /// Asserts, between two events, that the task has sent and requested everything that it could.
    pub(crate) fn assert_settled(&mut self, env: &Env) {
        self.outbox.assert_settled(env);
        self.uploads.assert_settled();
        if let Some(download) = self.download() {
            download.assert_settled(env);
        }
        match &self.role {
            Role::Source(source) => source.assert_settled(),
            Role::Bolt(bolt) => bolt.assert_settled(env),
            Role::Sink(sink) => sink.inputs.assert_settled(env),
        }
    }

    /// Whether a request for a file to restore is in flight.
    pub(crate) fn is_downloading(&self) -> bool {
        matches!(&self.stage, RestoreStage::Reading(reading) if reading.has_request_in_flight())
    }

    /// Returns the number of packets or chunks that an unfinished restore has received.
    pub(crate) fn received_packets(&self) -> usize {
        match &self.stage {
            RestoreStage::Reading(download) => download.received_packets(),
            RestoreStage::Receiving(chunks) => *chunks,
            RestoreStage::Recovering | RestoreStage::Ready => 0,
        }
    }

    /// Updates the memory reservation for the state, unless checkpoints do so from its encoded
    /// size.
    pub(crate) fn reserve_memory(&mut self, env: &mut Env) -> TaskResult {
        let is_measured = env.cluster.recovery.has_barriers() && !env.cluster.checkpoint.are_off();
        match &mut self.role {
            Role::Bolt(bolt) if !is_measured || has_declared_size(self.id, env.cluster) => {
                bolt.states.reserve_memory(self.id, None, env)
            }
            _ => Ok(()),
        }
    }

    /// Whether no store has an intact copy of a file that the task must restore.
    pub(crate) fn is_state_lost(&self) -> bool {
        match (&self.stage, &self.role) {
            (RestoreStage::Reading(reading), _) => reading.is_lost(),
            (_, Role::Bolt(bolt)) => {
                bolt.states.remote_ref().is_some_and(RemoteState::is_origin_lost)
            }
            _ => false,
        }
    }
}
