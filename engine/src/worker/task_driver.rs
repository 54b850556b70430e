//! A task: one parallel instance of a component, in one execution attempt.
//!
//! A task executes each queued batch in a separate event, so that its work takes simulated time and
//! a crash can occur between batches.
//!
//! A `Task` connects two parts: the `TaskRuntime`, which holds the source, bolt or sink with its
//! queues and state, and the `TaskRecovery`, which implements the job's recovery mechanism. To
//! *wake* a task is to post it a message that makes it execute its next batch.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::ids::{Generation, TaskId};
use stormglass_api::value::Value;
use stormglass_cluster::cluster::Recovery;
use stormglass_cluster::connector::client::ClientEvent;
use stormglass_cluster::connector::sink::SinkProgress;
use stormglass_cluster::message::fetch::Records;
use stormglass_cluster::message::lookup::LookupResponse;
use stormglass_cluster::message::store::GetDone;
use stormglass_cluster::message::topics::ChangePacket;
use stormglass_cluster::message::{Data, Message};
use stormglass_cluster::model::snapshot::Snapshot;
use stormglass_cluster::observation::AbortReason;
use stormglass_cluster::observation::wait::Wait;
use stormglass_cluster::probes::Site;

use crate::recovery::interface::{TaskRecovery, Woken};
use crate::recovery::task_recovery;
use crate::task::links::{Env, TaskResult};
use crate::task::restore::DownloadStatus;
use crate::task::runtime::{RestoreStage, Role, TaskRuntime};
use crate::task::states::prefetch::batch_keys;
use crate::task::timer_tokens::TaskTimer;
use crate::worker::bugs;

mod settled;

use settled::CheckSchedule;

#[derive(Clone, Debug)]
pub(crate) struct Task {
    pub(crate) runtime: TaskRuntime,
    recovery: Box<dyn TaskRecovery>,
    is_wake_pending: bool,
    checks: CheckSchedule,
}

impl Task {
    /// Creates a task of a new generation and starts its restore. `previous` is the task's runtime
    /// from an older generation, whose state it may take over.
    pub(crate) fn deploy(id: TaskId, previous: Option<TaskRuntime>, env: &mut Env) -> Self {
        let mut runtime = TaskRuntime::new(id, env);
        let has_state = |before: &TaskRuntime| {
            before.is_ready()
                || before.progress.as_ref().is_some_and(|progress| progress.is_rebalancing)
        };
        if let Some(before) = previous.filter(has_state) {
            runtime.continue_from(before, env);
        }
        let mut recovery = task_recovery(env.cluster, &runtime);
        recovery.deploy(&mut runtime, env);
        Task { runtime, recovery, is_wake_pending: false, checks: CheckSchedule::default() }
    }

    /// Handles a packet of a file, or the store's error. Returns false if the state to restore is
    /// unreadable.
    #[must_use]
    pub(crate) fn on_file_packet(&mut self, reply: &GetDone, env: &mut Env) -> bool {
        // Outside a restore, the packet belongs to a file that a running bolt or source reads.
        let RestoreStage::Reading(download) = &mut self.runtime.stage else {
            if let Role::Bolt(_) = &self.runtime.role {
                self.runtime.on_merge_packet(reply, env);
                return true;
            }
            if let Role::Source(source) = &mut self.runtime.role
                && source.on_file_packet(reply, env)
            {
                self.runtime.poll(env);
            }
            return true;
        };
        match download.on_packet(reply, env) {
            DownloadStatus::InProgress => true,
            DownloadStatus::Complete(files) => {
                download.load(&files, env);
                let files: Option<Vec<_>> = files.iter().map(Snapshot::decode).collect();
                let snapshot = files.and_then(Snapshot::merge);
                snapshot
                    .is_some_and(|snapshot| self.recovery.restore(snapshot, &mut self.runtime, env))
            }
            DownloadStatus::Unreadable => false,
        }
    }

    /// Handles a store's reply to a row lookup. Returns false if state is known to be lost.
    #[must_use]
    pub(crate) fn on_state_reply(&mut self, reply: &LookupResponse, env: &mut Env) -> bool {
        let is_readable = self.runtime.on_state_reply(reply, env);
        self.wake(env);
        is_readable
    }

    /// Handles the reply to a read of another component's state.
    pub(crate) fn on_query_reply(
        &mut self,
        number: u32,
        generation: Generation,
        row: Option<Arc<[Value]>>,
        env: &mut Env,
    ) {
        let id = self.runtime.id;
        if let Role::Bolt(bolt) = &mut self.runtime.role
            && let Some(reads) = &mut bolt.reads
        {
            reads.on_reply(id, number, generation, row, env);
            self.wake(env);
        }
    }

    /// Starts processing: sources begin to poll, and other tasks execute their input.
    pub(crate) fn start(&mut self, env: &mut Env) {
        if self.recovery.start(&mut self.runtime, env) {
            self.wake(env);
        }
        self.runtime.poll(env);
        if let TaskRuntime { id, role: Role::Bolt(bolt), .. } = &mut self.runtime {
            bolt.arm_timer(*id, false, env);
        }
    }

    pub(crate) fn on_shutdown(&mut self, env: &mut Env) {
        self.recovery.on_shutdown(&mut self.runtime, env);
    }

    pub(crate) fn needs_memory(&self, site: Site) -> bool {
        match (site, &self.runtime.role) {
            (Site::TaskState, role) => matches!(role, Role::Bolt(_)),
            (Site::Snapshot, _) => self.runtime.uploads.has_pending(),
            (Site::InFlight, _) => self.recovery.has_open_snapshot(),
            (Site::InputBuffers, Role::Bolt(bolt)) => bolt.inputs.queued_at(0).is_some(),
            (Site::InputBuffers, Role::Sink(sink)) => sink.inputs.queued_at(0).is_some(),
            (Site::InputBuffers | Site::Fetch | Site::StoreBuffers, _) => false,
        }
    }

    /// Whether this task handles a message that the coordinator sent to all tasks.
    pub(crate) fn handles(&self, message: &Message) -> bool {
        self.recovery.handles(message, &self.runtime)
    }

    pub(crate) fn on_recovery_message(&mut self, message: Message, env: &mut Env) -> TaskResult {
        let was_ready = self.runtime.is_ready();
        let woken = self.recovery.on_message(message, &mut self.runtime, env)?;
        self.after_recovery_event(was_ready, woken, env);
        Ok(())
    }

    pub(crate) fn on_timer(&mut self, timer: TaskTimer, env: &mut Env) -> TaskResult {
        match timer {
            TaskTimer::Flush => self.runtime.outbox.flush(env),
            TaskTimer::Poll => self.on_poll_timer(env),
            TaskTimer::ProcessingTime => self.on_processing_timer(env)?,
            TaskTimer::Calls => {
                self.runtime.outbox.on_calls_ended();
                self.resume(env)?;
            }
            TaskTimer::Reads => {
                if let Role::Bolt(bolt) = &mut self.runtime.role
                    && let Some(reads) = &mut bolt.reads
                {
                    reads.send_queries(self.runtime.id, env);
                }
            }
            _ => {
                let was_ready = self.runtime.is_ready();
                let woken = self.recovery.on_timer(timer, &mut self.runtime, env)?;
                self.after_recovery_event(was_ready, woken, env);
            }
        }
        Ok(())
    }

    pub(crate) fn on_client_event(&mut self, event: ClientEvent<'_>, env: &mut Env) -> TaskResult {
        match &mut self.runtime.role {
            Role::Sink(sink) => {
                if let Some(progress) = sink.connector().on_event(event, env) {
                    self.on_sink_progress(progress, env);
                }
            }
            Role::Source(source) => {
                if let Some(records) = source.on_client_event(event, env) {
                    return self.on_records(&records, env);
                }
            }
            Role::Bolt(bolt) => {
                if let Some(lookups) = &mut bolt.lookups {
                    lookups.on_event(event, env);
                }
                self.wake(env);
            }
        }
        Ok(())
    }

    pub(crate) fn on_changelog_event(
        &mut self,
        event: ClientEvent<'_>,
        env: &mut Env,
    ) -> TaskResult {
        let ClientEvent::Reply { message, .. } = event else {
            self.recovery.on_changelog_lost(self.runtime.id, env);
            return Ok(());
        };
        if message.body::<ChangePacket>().is_some() {
            return Ok(());
        }
        let read = message.body().expect("the broker sends nothing else");
        let was_ready = self.runtime.is_ready();
        let woken = self.recovery.on_topic_read(read, &mut self.runtime, env);
        self.after_recovery_event(was_ready, woken, env);
        Ok(())
    }

    fn on_sink_progress(&mut self, progress: SinkProgress, env: &mut Env) {
        let was_ready = self.runtime.is_ready();
        self.recovery.on_sink_progress(progress, &mut self.runtime, env);
        let has_room = was_ready && matches!(progress, SinkProgress::Accepted(_));
        self.after_recovery_event(was_ready, has_room, env);
    }

    /// Starts the task if the event completed its restore, and wakes it if the event unblocked it.
    fn after_recovery_event(&mut self, was_ready: bool, woken: Woken, env: &mut Env) {
        if !was_ready && self.runtime.is_ready() && env.is_running {
            // The job started without waiting for this task's state.
            self.start(env);
        }
        if woken {
            self.wake(env);
            self.after_event(env);
        }
    }

    fn on_poll_timer(&mut self, env: &mut Env) {
        match &mut self.runtime.role {
            Role::Source(source) => {
                source.on_poll_timer();
                self.recovery.on_source_retry(&mut self.runtime, env);
            }
            Role::Bolt(bolt) => {
                if let Some((remote, _)) = bolt.states.remote_mut() {
                    remote.lookups.retry(env);
                }
            }
            Role::Sink(_) => {}
        }
        self.runtime.poll(env);
    }

    pub(crate) fn activate(&mut self, active: bool, env: &mut Env) {
        if let Role::Source(source) = &mut self.runtime.role {
            source.activate(active);
            source.repeat_status(&mut self.runtime.outbox, env);
            self.runtime.poll(env);
        }
    }

    /// Sets the event time of the slowest source, for watermark alignment.
    pub(crate) fn set_slowest_time(&mut self, slowest: i64) {
        if let Role::Source(source) = &mut self.runtime.role {
            source.set_slowest_time(slowest);
        }
    }

    /// Fires the bolt's due processing-time timers, or tries again later under back-pressure.
    fn on_processing_timer(&mut self, env: &mut Env) -> TaskResult {
        // Until it is ready, a task can hold local state that is behind its changelog.
        let may_execute = env.is_running && self.runtime.is_ready() && self.may_execute(env);
        let TaskRuntime { id, role: Role::Bolt(bolt), outbox, .. } = &mut self.runtime else {
            return Ok(());
        };
        if bolt.is_stopped {
            return Ok(());
        }
        bolt.exit(*id, outbox, env)?;
        bolt.armed_for = None;
        if may_execute {
            let now = (env.cx.wall_clock().nanos() / 1_000_000) as i64;
            bolt.fire_processing_timers(now, *id, outbox, env)?;
            bolt.states.after_batch(env);
        }
        bolt.arm_timer(*id, !may_execute, env);
        self.after_event(env);
        if self.runtime.outbox.is_firing() {
            self.wake(env);
        }
        Ok(())
    }

    /// Handles the reply to a fetch.
    pub(crate) fn on_records(&mut self, records: &Arc<Records>, env: &mut Env) -> TaskResult {
        if !self.recovery.accepts_records(records, &mut self.runtime, env) {
            return Ok(());
        }
        let TaskRuntime { id, role: Role::Source(source), outbox, .. } = &mut self.runtime else {
            return Ok(());
        };
        // A queue answers a fetch when it has a message, which may be long after a deactivation.
        let is_unwanted = source.is_inactive() && source.shares_queue();
        if is_unwanted || !env.reserve(Site::Fetch, *id, records.size()) {
            source.reject(records, env);
            source.schedule_poll(outbox.is_stalled(), env);
            return Ok(());
        }
        outbox.refresh_loads(env);
        source.on_records(records, outbox, env)?;
        env.reserve(Site::Fetch, *id, 0);
        outbox.after_event(env);
        source.schedule_poll(outbox.is_stalled(), env);
        self.recovery.on_records_read(&mut self.runtime, env);
        Ok(())
    }

    /// Handles an arriving batch. With unaligned checkpoints this runs on the main thread, which
    /// only queues the batch for the task's own thread.
    pub(crate) fn on_data(&mut self, data: Arc<Data>, env: &mut Env) -> TaskResult {
        let needs_prefetch = self.runtime.needs_prefetch();
        let stalled =
            !env.cluster.barriers.may_overtake() && (needs_prefetch || !self.may_execute(env));
        let Some(inputs) = self.runtime.inputs() else { return Ok(()) };
        if env.cluster.barriers.may_overtake() {
            inputs.receive_unaligned(data, env);
            self.recovery.on_channel_progress(&mut self.runtime, env);
            self.wake(env);
            return Ok(());
        }
        // Execute the batch at once if possible. Otherwise it is queued, and the checkpoint being
        // aligned is declined if the queue no longer fits in memory.
        if let Some(data) = inputs.admit(data, stalled, env) {
            self.execute(&data, env)?;
            if !self.misses_wakeup(&data, env) {
                self.wake(env);
            }
        } else if let Some(checkpoint) = inputs.reserve_alignment_memory(env) {
            self.runtime.uploads.decline(checkpoint, AbortReason::Declined, env);
            self.recovery.abort(checkpoint, &mut self.runtime, env);
            self.wake(env);
        } else if needs_prefetch {
            self.wake(env);
        }
        self.after_event(env);
        Ok(())
    }

    /// Planted bug: the task is not woken for batches that a barrier has just unblocked.
    fn misses_wakeup(&mut self, data: &Data, env: &mut Env) -> bool {
        let has_next =
            data.barrier.is_some() && self.runtime.inputs().is_some_and(|inputs| inputs.has_next());
        has_next && env.cx.bug(bugs::INPUT_UNNOTICED)
    }

    /// Whether the task is restored, has input as far as it knows, and is not under back-pressure.
    /// The input may be blocked by alignment.
    pub(crate) fn is_runnable(&self, recovery: &Recovery) -> bool {
        let has_input = match &self.runtime.role {
            Role::Source(source) => source.may_read(recovery),
            Role::Bolt(bolt) => bolt.has_tuples(),
            Role::Sink(sink) => sink.inputs.has_tuples() && sink.has_room(),
        };
        let is_ready = self.runtime.is_ready();
        has_input && is_ready && self.recovery.may_execute() && !self.runtime.outbox.is_stalled()
    }

    /// Returns the time of one of the bolt's processing-time timers, unless the bolt is currently
    /// unable to fire timers.
    pub(crate) fn processing_timer(&self) -> Option<i64> {
        let TaskRuntime { role: Role::Bolt(bolt), outbox, .. } = &self.runtime else { return None };
        let is_free =
            self.runtime.is_ready() && self.recovery.may_execute() && !outbox.is_stalled();
        bolt.states
            .keyed
            .as_ref()
            .filter(|_| is_free && !bolt.is_stopped)?
            .sample_processing_timer()
    }

    /// Returns everything that the task is waiting for, except input.
    pub(crate) fn waits(&self, recovery: &Recovery) -> Vec<Wait> {
        let TaskRuntime { role, outbox, uploads, stage, .. } = &self.runtime;
        let own_wait = self.recovery.wait(&self.runtime);
        match stage {
            RestoreStage::Reading(_) => return [Wait::Download].into(),
            RestoreStage::Ready if self.recovery.may_execute() => {}
            _ => return [own_wait.unwrap_or(Wait::Recovery)].into(),
        }
        let mut waits = Vec::new();
        let (role_wait, input_wait, has_work) = match role {
            Role::Source(source) => {
                waits = source.waits();
                (None, None, source.is_idle() && !source.is_finished())
            }
            Role::Bolt(bolt) => {
                let lacks_rows = bolt.inputs.has_next() && !bolt.has_ready_batch();
                (lacks_rows.then_some(Wait::Rows), bolt.inputs.wait(), bolt.has_ready_batch())
            }
            Role::Sink(sink) => (sink.wait(), sink.inputs.wait(), sink.inputs.has_next()),
        };
        let thread_wait = (has_work && self.is_runnable(recovery)).then_some(Wait::Thread);
        waits.extend(
            [own_wait, role_wait, input_wait, thread_wait, outbox.wait(), uploads.wait()]
                .into_iter()
                .flatten(),
        );
        waits
    }

    /// Whether the task may execute a batch now, as far as recovery and back-pressure are
    /// concerned.
    fn may_execute(&self, env: &mut Env) -> bool {
        // Restored in-flight tuples wait until the job starts, by which time every task has
        // restored its own.
        let has_started = env.is_running && self.runtime.is_ready();
        (has_started || !env.cluster.barriers.may_overtake())
            && self.recovery.may_execute()
            && !self.runtime.is_stalled(env)
    }

    /// Prefetches rows, and posts a `Wake` message if there is work and none is pending.
    fn wake(&mut self, env: &mut Env) {
        self.runtime.prefetch(env);
        let stalled = !self.may_execute(env);
        if self.is_wake_pending {
            return;
        }
        let is_due = self.runtime.due_barrier(env).is_some() || self.runtime.outbox.is_firing();
        if is_due || !stalled && self.runtime.has_next_batch(env) {
            self.is_wake_pending = true;
            let (task, generation) = (self.runtime.id, env.generation);
            env.cx.post(env.lane(task), Message::Wake { task, generation });
        }
    }

    /// Executes the next batch on the task's own thread.
    pub(crate) fn on_wake(&mut self, env: &mut Env) -> TaskResult {
        assert!(self.is_wake_pending, "a task has one wake-up at a time");
        self.is_wake_pending = false;
        self.recovery.before_batch(&mut self.runtime, env)?;
        if self.runtime.outbox.is_firing() {
            self.runtime.outbox.spend_timer_slice(env);
            self.resume(env)?;
            self.wake(env);
            return Ok(());
        }
        let may_execute = self.may_execute(env);
        if may_execute && let Some(data) = self.runtime.next_batch(env) {
            self.execute(&data, env)?;
            self.after_event(env);
        }
        self.wake(env);
        Ok(())
    }

    /// Resumes sending after credit has arrived for a stalled channel.
    pub(crate) fn resume(&mut self, env: &mut Env) -> TaskResult {
        let resumed = self.runtime.outbox.resume(env);
        self.recovery.on_channel_progress(&mut self.runtime, env);
        if resumed {
            self.wake(env);
            self.after_event(env);
            if !self.runtime.may_poll() || !env.cx.bug(bugs::SOURCE_LEFT_THROTTLED) {
                self.runtime.poll(env);
            }
        } else if !self.is_wake_pending && self.runtime.due_barrier(env).is_some() {
            self.wake(env);
        }
        Ok(())
    }

    /// Executes the tuples of a batch, returns credit to its sender, and then handles its barrier,
    /// if any.
    fn execute(&mut self, data: &Arc<Data>, env: &mut Env) -> TaskResult {
        let TaskRuntime { id, role, outbox, .. } = &mut self.runtime;
        if !data.batch.is_empty() {
            let topology = &env.cluster.topology;
            let component = topology.component_of(*id);
            outbox.refresh_loads(env);
            outbox.spend_on_tuples(data.batch.len() as u64, env);
            match role {
                Role::Bolt(bolt) => {
                    outbox.assert_has_room();
                    bolt.states.load_rows(|| batch_keys(data, component, topology), env);
                    bolt.execute(*id, component, data, outbox, env)?;
                    bolt.states.after_batch(env);
                    if component.timing.has_processing_timers || component.is_hosted() {
                        bolt.arm_timer(*id, false, env);
                    }
                }
                Role::Sink(sink) => sink.execute(data, env),
                Role::Source(_) => {}
            }
            self.recovery.on_batch_executed(data, &mut self.runtime, env);
            // Without barriers the batch counts as processed now, so no buffer may hold it back.
            if !env.cluster.recovery.has_barriers() {
                self.runtime.flush_bolt(env)?;
            }
        }
        let inputs = self.runtime.inputs().expect("only bolts and sinks execute batches");
        inputs.return_credit(data, env);
        match data.barrier {
            Some(barrier) => self.recovery.on_barrier(barrier, data.from, &mut self.runtime, env),
            None => Ok(()),
        }
    }

    /// Sends full batches and notifies the recovery mechanism. Called after a handler that may have
    /// emitted.
    fn after_event(&mut self, env: &mut Env) {
        self.runtime.outbox.after_event(env);
        self.recovery.after_event(&mut self.runtime, env);
    }
}
