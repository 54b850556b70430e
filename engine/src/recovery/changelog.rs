//! Changelog-based recovery, as in Kafka Streams. Tasks exchange tuples through topics and write
//! their state changes to a changelog topic. Each task reads from its own topic, its *inbox*. A
//! task's transaction covers its inbox offset, its state changes and its output, so tasks need no
//! coordination. When a worker is lost, its tasks resume elsewhere from their last transactions,
//! and all other tasks keep their state.
//!
//! With *active replication* (as in VoltDB), several workers run a replica of each task. All
//! replicas consume the same inbox, so bolts and sinks produce identical transactions, and the
//! first to arrive counts. Sources depend on timing, so a source replica that comes second restarts
//! from the position of the first. When a worker is lost, the other replicas are already running.
//!
//! In a *consumer group*, a thread polls up to `flow.fetch` records and then processes them. If
//! that outlasts the poll interval, it leaves the group: it commits nothing more, its task loses
//! its state (`TaskMigratedException`), and a new generation follows.
//!
//! This is the task half; a service like Kafka stores the topics. The coordinator is not involved.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::ids::TaskId;
use stormglass_api::value::{Value, fingerprint};
use stormglass_cluster::cluster::Recovery;
use stormglass_cluster::message::topics::{
    ChangelogRequest, RetainedTaskState, TaskIncarnation, TaskTransaction, TopicRead, TopicState,
};
use stormglass_cluster::message::{Data, Message};
use stormglass_cluster::model::snapshot::Snapshot;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::acking::AckingEvent;
use stormglass_cluster::observation::wait::Wait;
use stormglass_cluster::probes::Probe;
use stormglass_sim::time::Span;

use crate::recovery::interface::{TaskRecovery, Woken};
use crate::task::changelog_progress::{ChangelogProgress, OpenPoll};
use crate::task::links::{Env, TaskResult};
use crate::task::local_changelog::{self, LocalChangelog};
use crate::task::restore::load_received;
use crate::task::runtime::{RestoreStage, Role, TaskRuntime};
use crate::task::states::has_declared_size;
use crate::task::timer_tokens::TaskTimer;

#[doc(hidden)]
pub mod bugs;

/// Number of unconfirmed transactions at which a task stops taking input.
const MAX_UNCONFIRMED: usize = 64;
/// Maximum number of keys in the state fingerprint that each transaction reports, to limit its
/// cost.
const MAX_REPORTED_KEYS: usize = 100;
/// Delay before a task subscribes at the next broker.
const SUBSCRIBE_DELAY: Span = Span::millis(50);

/// Task half of changelog-based recovery, for one generation.
#[derive(Clone, Debug, Default)]
pub(crate) struct ChangelogTask {
    is_timer_set: bool,
    /// Whether another worker runs the task and this replica only follows its changelog.
    is_standby: bool,
    has_left_group: bool,
    /// The subscription, until a broker has answered it.
    subscription: Option<ChangelogRequest>,
    /// Number of brokers that have refused the subscription because they are not the leader.
    refusals: usize,
    /// Whether a running task is looking for the new leader of its topics. It does not commit
    /// meanwhile.
    is_reconnecting: bool,
}

impl ChangelogTask {
    /// Sends a request to the presumed leader of the task's topics. A commit is dropped while the
    /// task reconnects, and resent afterwards.
    fn send(&self, task: TaskId, request: ChangelogRequest, env: &mut Env) {
        let packet_size = env.cluster.store.packet.0;
        let mut client = env.changelog_client(task);
        let broker = client.choose_node(client.nodes(), 0, self.refusals);
        if let ChangelogRequest::Commit(transaction) = &request {
            if self.is_reconnecting {
                return;
            }
            transaction.packets(packet_size).for_each(|packet| client.send_to(broker, packet));
        }
        client.send_to(broker, request);
    }

    /// Subscribes to the task's inbox, and requests its state if the local one is missing or stale.
    /// Source replicas always reload, because only one is ahead.
    fn subscribe(&mut self, runtime: &mut TaskRuntime, env: &mut Env) {
        let (task, is_replicated) = (runtime.id, env.cluster.recovery.is_active_replication());
        let is_lost = is_poll_overdue(runtime, env);
        if let Some(progress) = &mut runtime.progress {
            progress.poll = None;
        }
        if is_lost {
            close_lost_task(runtime, env);
        } else if has_expired(runtime, env) {
            env.cx.probe(Probe::TransactionExpired);
            replace_runtime(runtime, env);
        } else if runtime.progress.is_none()
            && env.cluster.state.local_recovery
            && matches!(&runtime.role, Role::Bolt(bolt) if !bolt.states.is_empty())
            && let Some((transactions, state)) = local_changelog::read(task, env)
        {
            env.cx.probe(Probe::LocalStateTaken);
            restore_state(transactions, &state, runtime, env);
            runtime.has_local_copy = true;
        }
        let can_reuse_state = !is_replicated || !is_source(&runtime.role);
        // A standby's uncommitted changes will never be committed. Timers can cause such changes
        // even without input.
        let dirty = self.is_standby
            && (runtime.progress.as_ref().is_some_and(ChangelogProgress::is_dirty)
                || matches!(&runtime.role, Role::Bolt(bolt) if bolt.states.keyed.as_deref()
                    .is_some_and(|state| !state.clone().take_changes().is_empty())));
        if dirty {
            env.cx.probe(Probe::StandbyDirty);
        }
        let retained =
            runtime.progress.as_ref().filter(|_| can_reuse_state && !dirty).map(|progress| {
                let (consumed, received) = (progress.consumed.batches, progress.next_batch);
                let skips_prefetched = received > consumed && env.cx.bug(bugs::PREFETCHED_CONSUMED);
                RetainedTaskState {
                    incarnation: progress.incarnation,
                    transactions: progress.transactions,
                    next_batch: if skips_prefetched { received } else { consumed },
                }
            });
        let standby = self.is_standby;
        let local = env.cluster.state.backend.is_local();
        let request = ChangelogRequest::Subscribe { retained, standby, local };
        self.subscription = Some(request.clone());
        self.send(task, request, env);
    }

    /// Subscribes from the position that the task has reached. A restore cannot be resumed.
    fn reconnect(&self, runtime: &TaskRuntime, env: &mut Env) {
        let Some(progress) = runtime.progress.as_ref().filter(|_| runtime.is_ready()) else {
            return env.changelog_client(runtime.id).fail_job();
        };
        env.cx.probe(Probe::ChangelogReconnected);
        let (standby, local) = (self.is_standby, env.cluster.state.backend.is_local());
        let retained = Some(RetainedTaskState {
            incarnation: progress.incarnation,
            // An active task computes its transactions itself.
            transactions: if standby { progress.transactions } else { u64::MAX },
            next_batch: progress.next_batch,
        });
        self.send(runtime.id, ChangelogRequest::Subscribe { retained, standby, local }, env);
    }

    /// Collects the task's output, and commits or schedules a commit if anything has changed.
    fn collect_output(&mut self, runtime: &mut TaskRuntime, env: &mut Env) {
        let is_active = runtime.is_ready() && !self.is_standby;
        let Some(progress) = runtime.progress.as_mut().filter(|_| is_active) else { return };
        runtime.outbox.take_topic_output(&mut progress.emitted);
        let moved = match &mut runtime.role {
            Role::Source(source) => source.positions() != progress.committed_positions,
            Role::Sink(sink) => {
                sink.take_published(&mut progress.records);
                false
            }
            Role::Bolt(_) => false,
        };
        let has_changes =
            moved || progress.consumed != progress.committed || !progress.emitted.is_empty();
        if !has_changes {
            return;
        }
        progress.opened_at.get_or_insert(env.cx.elapsed());
        if self.is_timer_set {
            return;
        }
        let interval = env.cluster.recovery.commit_interval().unwrap_or_default();
        // In a consumer group, commit from a timer: only then can the member see how long its
        // processing took.
        if interval.is_zero() && env.cluster.max_poll_interval.is_none() {
            return self.commit(runtime, env);
        }
        self.is_timer_set = true;
        env.set_timer(runtime.id, interval, TaskTimer::Commit);
    }

    /// Leaves the group if the poll is overdue. Otherwise commits and polls, if these are due.
    fn between_batches(&mut self, runtime: &mut TaskRuntime, env: &mut Env) {
        if env.cluster.max_poll_interval.is_none() {
            return;
        }
        let (is_ready, is_overdue) = (runtime.is_ready(), is_poll_overdue(runtime, env));
        let Some(progress) = &mut runtime.progress else { return };
        progress.poll.take_if(|poll| poll.tuples == 0 && !is_overdue);
        if !is_ready {
            return;
        }
        if is_overdue {
            return self.leave_group(runtime.id, env);
        }
        let interval = env.cluster.recovery.commit_interval().unwrap_or_default();
        if progress.opened_at.is_some_and(|at| env.cx.elapsed().since(at) > interval) {
            self.commit(runtime, env);
        }
    }

    fn leave_group(&mut self, task: TaskId, env: &mut Env) {
        if !core::mem::replace(&mut self.has_left_group, true) {
            env.send_to_coordinator(Message::LeaveGroup { generation: env.generation });
            env.changelog_client(task).fail_job();
        }
    }

    /// Commits the task's input, state changes and output since its last transaction.
    fn commit(&mut self, runtime: &mut TaskRuntime, env: &mut Env) {
        if is_poll_overdue(runtime, env) {
            return self.leave_group(runtime.id, env);
        }
        if has_expired(runtime, env) {
            return env.changelog_client(runtime.id).fail_job();
        }
        let Some(progress) = &mut runtime.progress else { return };
        progress.opened_at = None;
        assert!(
            progress.consumed.batches >= progress.committed.batches,
            "a task's inbox offset never goes back"
        );
        let changes = match &mut runtime.role {
            Role::Source(source) => source.snapshot(env),
            Role::Bolt(bolt) => bolt.states.take_changes(runtime.id, env),
            Role::Sink(_) => Snapshot::default(),
        };
        let changes =
            Snapshot { increment: Some(changes.increment.unwrap_or_default()), ..changes };
        let mut key_weight = env.cluster.topology.bytes_per_key().map(|size| size.0);
        // With `bytes-per-key`, one simulated key represents many real ones, of which only one has
        // changed.
        let mut changed_bytes =
            if key_weight.is_some() { changes.encoded_size() } else { changes.changed_size() };
        let component = env.component(runtime.id).id;
        if let Role::Bolt(bolt) = &mut runtime.role
            && has_declared_size(runtime.id, env.cluster)
        {
            let keyed_size = bolt.states.keyed_size();
            if let Some(keys @ 1..) = bolt.states.keyed.as_ref().map(|state| state.keys()) {
                key_weight = Some(keyed_size.div_ceil(keys));
            }
            if let Some(bytes) = env.cluster.changes_per_tuple.get(&component) {
                let tuples = progress.consumed.tuples - progress.committed.tuples;
                changed_bytes = bytes.saturating_mul(tuples).min(keyed_size.max(changed_bytes));
            }
        }
        let has_consumed = progress.consumed != progress.committed;
        let offset = match has_consumed && env.cx.bug(bugs::POSITION_BEHIND_STATE) {
            true => progress.committed,
            false => progress.consumed,
        };
        progress.committed = progress.consumed;
        progress.committed_positions = changes.positions.clone();
        let transaction = Arc::new(TaskTransaction {
            task: runtime.id,
            component,
            number: progress.transactions,
            incarnation: progress.incarnation,
            inbox_offset: offset,
            emitted: core::mem::take(&mut progress.emitted),
            records: core::mem::take(&mut progress.records),
            changes,
            changed_bytes,
            key_weight,
        });
        progress.transactions += 1;
        if progress.local.is_some() && env.cx.bug(bugs::UNCOMMITTED_KEPT) {
            append_local(progress, &transaction, env);
        }
        progress.unconfirmed.push_back(transaction.clone());
        runtime.outbox.set_topic_full(progress.unconfirmed.len() >= MAX_UNCONFIRMED);
        report_state(runtime.id, &runtime.role, progress.transactions, false, env);
        self.send(runtime.id, ChangelogRequest::Commit(transaction), env);
    }
}

impl TaskRecovery for ChangelogTask {
    fn wait(&self, runtime: &TaskRuntime) -> Option<Wait> {
        if self.has_left_group {
            return Some(Wait::Restart);
        }
        if self.subscription.is_some() || self.is_reconnecting {
            return Some(Wait::Subscription);
        }
        let progress = runtime.progress.as_ref()?;
        let (number, is_sent) = match progress.unconfirmed.front() {
            Some(oldest) => (oldest.number, true),
            None if progress.opened_at.is_some() => (progress.transactions, false),
            None => return None,
        };
        Some(Wait::Transaction { number, is_sent })
    }

    /// Subscribes, after the rebalance pause if the task stays here. Stateless tasks need no
    /// standby.
    fn deploy(&mut self, runtime: &mut TaskRuntime, env: &mut Env) {
        let task = runtime.id;
        let is_replicated = env.cluster.recovery.is_active_replication();
        self.is_standby = !is_replicated && env.assignment.worker_of(task) != env.cx.me();
        if self.is_standby && !matches!(&runtime.role, Role::Bolt(bolt) if !bolt.states.is_empty())
        {
            return;
        }
        match (&env.cluster.recovery, &mut runtime.progress) {
            // A busy consumer group member rejoins when its thread is free.
            (Recovery::Changelog(settings), Some(progress))
                if !settings.rebalance_pause.is_zero() || progress.poll.is_some() =>
            {
                progress.is_rebalancing = true;
                if let Some(poll) = &mut progress.poll {
                    // The rebalance pause belongs to the next poll.
                    poll.tuples = 0;
                    env.set_timer(task, Span::ZERO, TaskTimer::GroupPoll);
                }
                env.set_timer(task, settings.rebalance_pause, TaskTimer::Commit);
            }
            _ => self.subscribe(runtime, env),
        }
    }

    fn start(&mut self, runtime: &mut TaskRuntime, env: &mut Env) -> Woken {
        self.collect_output(runtime, env);
        true
    }

    /// Handles a delivery from the broker: a chunk of state, or else any state and transactions
    /// that the task lacks, the number of durable transactions, and new input batches.
    fn on_topic_read(
        &mut self,
        read: &TopicRead,
        runtime: &mut TaskRuntime,
        env: &mut Env,
    ) -> Woken {
        self.subscription = None;
        // An intermediate chunk of a state transfer only costs loading time.
        if read.chunk_size > 0 && read.state.is_none() {
            if !runtime.is_ready() {
                runtime.stage = RestoreStage::Receiving(runtime.received_packets() + 1);
            }
            load_received(runtime.id, read.chunk_size, env.cx.now(), env);
            self.send(runtime.id, ChangelogRequest::ChunkReceived, env);
            return false;
        }
        let is_starting = !runtime.is_ready();
        if is_starting {
            let missed = read.missed.iter().map(|update| update.changed_bytes);
            load_received(runtime.id, missed.sum(), env.cx.now(), env);
        }
        if let Some(state) = &read.state {
            restore_state(read.durable, state, runtime, env);
        }
        read.missed.iter().for_each(|transaction| apply_transaction(transaction, runtime, env));
        let task = runtime.id;
        let Some(progress) = &mut runtime.progress else { return false };
        let has_reconnected = core::mem::take(&mut self.is_reconnecting);
        if has_reconnected && !self.is_standby && read.first_batch > progress.next_batch {
            // Another replica has consumed batches that this one lacks, so it needs that state.
            env.changelog_client(task).fail_job();
            return false;
        }
        // The task begins a new incarnation if it has loaded state that it did not compute itself,
        // or is promoted from a standby.
        let was_standby = is_starting && progress.incarnation == TaskIncarnation::default();
        let is_new = read.state.is_some() || !read.missed.is_empty() || was_standby;
        let confirmed = progress.unconfirmed.iter().take_while(|write| write.number < read.durable);
        for durable in progress.unconfirmed.drain(..confirmed.count()).collect::<Vec<_>>() {
            append_local(progress, &durable, env);
        }
        if is_new && !self.is_standby {
            let is_replicated = env.cluster.recovery.is_active_replication();
            let node = (!is_replicated || is_source(&runtime.role)).then_some(env.cx.me());
            progress.incarnation =
                TaskIncarnation { node, first_transaction: progress.transactions };
            report_state(task, &runtime.role, progress.transactions, true, env);
            if !is_source(&runtime.role) {
                let (generation, tuples) = (env.generation, progress.consumed.tuples);
                env.cx.observe(Observation::Acking(AckingEvent::Began {
                    task,
                    generation,
                    tuples,
                }));
            }
        }
        if self.is_standby {
            progress.incarnation = TaskIncarnation::default();
            progress.unconfirmed.clear();
            progress.emitted.clear();
            progress.opened_at = None;
        }
        if is_starting || has_reconnected {
            // Resend the unconfirmed transactions; the sink system recognizes duplicates.
            for transaction in &progress.unconfirmed {
                env.cx.probe(Probe::TransactionsResent);
                self.send(task, ChangelogRequest::Commit(transaction.clone()), env);
            }
        }
        if is_starting {
            progress.next_batch = progress.consumed.batches;
            runtime.become_ready(None, env);
        }
        runtime.stage = RestoreStage::Ready;
        let Some(progress) = &mut runtime.progress else { return false };
        // A standby takes no input, and neither does a task with too many unconfirmed transactions.
        let is_paused = self.is_standby || progress.unconfirmed.len() >= MAX_UNCONFIRMED;
        let resumed = runtime.outbox.is_stalled() && !is_paused;
        runtime.outbox.set_topic_full(is_paused);
        let already_received = progress.next_batch.saturating_sub(read.first_batch) as usize;
        if already_received > 0 && !read.batches.is_empty() {
            env.cx.probe(Probe::BatchesRepeated);
        }
        progress.next_batch = progress.next_batch.max(read.first_batch + read.batches.len() as u64);
        if let Some(inputs) = runtime.inputs() {
            for data in read.batches.iter().skip(already_received) {
                inputs.enqueue(data.clone());
            }
        }
        if (resumed || is_new) && runtime.may_poll() {
            runtime.poll(env);
        }
        true
    }

    /// Tries the next broker until one has answered. Losing a sole broker ends the generation.
    fn on_changelog_lost(&mut self, task: TaskId, env: &mut Env) {
        let mut client = env.changelog_client(task);
        if client.nodes().len() == 1 {
            return client.fail_job();
        }
        self.refusals += 1;
        self.is_reconnecting = self.subscription.is_none();
        let timer = if self.is_reconnecting { TaskTimer::Resubscribe } else { TaskTimer::Commit };
        env.set_timer(task, SUBSCRIBE_DELAY, timer);
    }

    fn on_timer(
        &mut self,
        timer: TaskTimer,
        runtime: &mut TaskRuntime,
        env: &mut Env,
    ) -> TaskResult<Woken> {
        if timer == TaskTimer::GroupPoll {
            self.between_batches(runtime, env);
        } else if timer == TaskTimer::Resubscribe {
            self.reconnect(runtime, env);
        } else if timer == TaskTimer::Commit {
            self.is_timer_set = false;
            let progress = runtime.progress.as_mut();
            let was_blocked =
                progress.is_some_and(|progress| core::mem::take(&mut progress.is_rebalancing));
            // This timer has three uses: it ends a rebalance pause, repeats an unanswered
            // subscription, or commits.
            match self.subscription.clone() {
                None if was_blocked => self.subscribe(runtime, env),
                Some(request) => self.send(runtime.id, request, env),
                None => self.commit(runtime, env),
            }
        }
        Ok(false)
    }

    fn on_shutdown(&mut self, runtime: &mut TaskRuntime, env: &mut Env) {
        if self.is_timer_set {
            self.commit(runtime, env);
        }
    }

    fn on_records_read(&mut self, runtime: &mut TaskRuntime, env: &mut Env) {
        self.collect_output(runtime, env);
        if self.is_timer_set {
            // A source processes all records of a poll at once.
            take_from_poll(0, runtime, env);
        }
    }

    fn may_execute(&self) -> bool {
        !self.has_left_group
    }

    fn before_batch(&mut self, runtime: &mut TaskRuntime, env: &mut Env) -> TaskResult {
        self.between_batches(runtime, env);
        Ok(())
    }

    fn on_batch_executed(&mut self, data: &Data, runtime: &mut TaskRuntime, env: &mut Env) {
        take_from_poll(data.batch.len(), runtime, env);
        if let Some(progress) = &mut runtime.progress {
            progress.consumed.batches += 1;
            progress.consumed.tuples += data.batch.len() as u64;
        }
    }

    fn after_event(&mut self, runtime: &mut TaskRuntime, env: &mut Env) {
        self.collect_output(runtime, env);
    }
}

/// Reports a fingerprint of a bolt's state after `transactions` transactions to the checkers. It
/// omits a watermark that a restore would reset, and the rows if there are too many.
fn report_state(task: TaskId, role: &Role, transactions: u64, is_restored: bool, env: &mut Env) {
    let Role::Bolt(bolt) = role else { return };
    if bolt.states.is_empty() {
        return;
    }
    let mix = |a: u64, b: u64| fingerprint(&[Value::Int(a as i64), Value::Int(b as i64)]);
    let watermark_slot = env.component(task).timing.watermark_slot;
    let reset_slot = watermark_slot.filter(|_| !env.cluster.checkpoint.event_time);
    let cells = (0..).zip(bolt.states.operator.iter().flat_map(|state| state.values()));
    let durable_cells = cells.filter(|(slot, _)| Some(*slot) != reset_slot);
    let mut digest = durable_cells
        .fold(0, |digest, (_, cell)| mix(digest, fingerprint(core::slice::from_ref(cell))));
    let rows = bolt.states.keyed.iter().flat_map(|state| state.all_rows());
    // A row of nulls is equivalent to a missing row.
    let rows = rows.filter(|(.., row)| row.iter().any(|cell| *cell != Value::Null));
    let rows = Vec::from_iter(rows.take(MAX_REPORTED_KEYS + 1));
    if rows.len() <= MAX_REPORTED_KEYS {
        rows.iter().for_each(|(_, key, row)| digest ^= mix(fingerprint(key), fingerprint(row)));
    }
    let held = AckingEvent::StateHeld { task, transactions, is_restored, print: digest };
    env.cx.observe(Observation::Acking(held));
}

fn is_source(role: &Role) -> bool {
    matches!(role, Role::Source(_))
}

/// Whether the broker would have aborted the task's open transaction after its timeout. The task
/// tracks the timeout itself, because it sends each transaction as a whole.
fn has_expired(runtime: &TaskRuntime, env: &Env) -> bool {
    let opened_at = runtime.progress.as_ref().and_then(|progress| progress.opened_at);
    let opened_at = opened_at.filter(|_| !env.cx.are_timeouts_suspended());
    opened_at.is_some_and(|at| env.cx.elapsed().since(at) > env.cluster.sink.transaction_timeout)
}

/// Counts executed tuples against a consumer group member's current poll, or starts a new poll.
fn take_from_poll(tuples: usize, runtime: &mut TaskRuntime, env: &mut Env) {
    let Some(interval) = env.cluster.max_poll_interval else { return };
    let open = runtime.progress.as_ref().and_then(|progress| progress.poll);
    let mut poll = open.unwrap_or_else(|| {
        let queued: usize = runtime
            .inputs()
            .map_or(0, |inputs| inputs.queued_from(0).map(|(_, data)| data.batch.len()).sum());
        let tuples = (tuples + queued).min(env.cluster.flow.fetch as usize);
        OpenPoll { deadline: env.cx.elapsed() + interval, tuples }
    });
    poll.tuples = poll.tuples.saturating_sub(tuples);
    if poll.tuples == 0 {
        env.set_timer(runtime.id, Span::ZERO, TaskTimer::GroupPoll);
    }
    if let Some(progress) = &mut runtime.progress {
        progress.poll = Some(poll);
    }
}

fn is_poll_overdue(runtime: &TaskRuntime, env: &Env) -> bool {
    let poll = runtime.progress.as_ref().and_then(|progress| progress.poll);
    poll.is_some_and(|poll| env.cx.elapsed() > poll.deadline)
}

/// Drops the state of a task whose thread has left the group, since it has uncommitted changes.
fn close_lost_task(runtime: &mut TaskRuntime, env: &mut Env) {
    env.cx.probe(Probe::PartitionsLost);
    match &mut runtime.progress {
        Some(progress) if progress.is_dirty() && env.cx.bug(bugs::LOST_TASK_KEEPS_STATE) => {
            progress.consumed = progress.committed;
            progress.emitted.clear();
        }
        _ => replace_runtime(runtime, env),
    }
}

/// Drops all state of a task.
fn replace_runtime(runtime: &mut TaskRuntime, env: &mut Env) {
    let new = TaskRuntime::new(runtime.id, env);
    let before = core::mem::replace(runtime, new);
    if let (Role::Source(source), Role::Source(before)) = (&mut runtime.role, &before.role) {
        source.inherit_pending(before);
    }
}

/// Initializes a task from the state after `durable` transactions, replacing any older state.
fn restore_state(durable: u64, state: &TopicState, runtime: &mut TaskRuntime, env: &mut Env) {
    let (cluster, task) = (env.cluster, runtime.id);
    if runtime.progress.is_some() {
        replace_runtime(runtime, env);
    }
    let component = cluster.topology.component_of(task);
    let fits = match &mut runtime.role {
        Role::Source(source) => {
            source.restore(&state.snapshot, durable > 0, env);
            true
        }
        Role::Bolt(bolt) => {
            let mut snapshot = state.snapshot.clone();
            if let [all_but_last @ .., _] = &state.snapshot.groups[..]
                && env.cx.bug(bugs::RESTORE_CUT_SHORT)
            {
                snapshot.groups = all_but_last.into();
            }
            if !snapshot.groups.is_empty() && env.bug_skips_state(task) {
                snapshot.groups = Vec::new().into();
            }
            bolt.states.restore_changelog(&snapshot, component, env)
        }
        Role::Sink(_) => true,
    };
    assert!(fits, "a task's changelog has its own state");
    let local = match &runtime.role {
        Role::Bolt(bolt) if !bolt.states.is_empty() => {
            LocalChangelog::create(task, durable, state, env)
        }
        _ => None,
    };
    runtime.progress = Some(ChangelogProgress {
        transactions: durable,
        consumed: state.inbox_offset,
        next_batch: state.inbox_offset.batches,
        committed: state.inbox_offset,
        committed_positions: state.snapshot.positions.clone(),
        local,
        ..ChangelogProgress::default()
    });
}

/// Applies a transaction that another worker made for this task.
fn apply_transaction(transaction: &TaskTransaction, runtime: &mut TaskRuntime, env: &mut Env) {
    let component = env.component(runtime.id);
    if let Role::Bolt(bolt) = &mut runtime.role {
        let fits = bolt.states.apply_changelog(&transaction.changes, component, env);
        assert!(fits, "a task's changelog has its own state");
    }
    if let Some(progress) = &mut runtime.progress {
        progress.transactions = transaction.number + 1;
        (progress.consumed, progress.next_batch) =
            (transaction.inbox_offset, transaction.inbox_offset.batches);
        progress.committed = transaction.inbox_offset;
        append_local(progress, transaction, env);
    }
}

/// Appends a durable transaction to the local changelog, if there is one.
fn append_local(progress: &mut ChangelogProgress, durable: &TaskTransaction, env: &mut Env) {
    if let Some(local) = &mut progress.local {
        local.append(durable, env);
    }
}
