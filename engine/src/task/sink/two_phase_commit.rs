//! Two-phase commit in a sink task: drives the connector's [`SinkWriter`].
//!
//! Follows `SinkWriterOperator` and `CommitterOperator` of Flink 1.20. A snapshot prepares the
//! current transaction. A completed checkpoint commits every pending one up to it, with retries. An
//! aborted checkpoint leaves its transaction pending, to be committed with a later one.
//! Notifications may be lost, duplicated or reordered: each subsumes all earlier ones.
//!
//! A `Committable` is a prepared transaction. The same type also drives sinks without transactions,
//! which only flush, and sinks that hold each micro-batch until the coordinator orders its commit.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::codec::Decode;
use stormglass_api::ids::{CheckpointId, TaskId};
use stormglass_api::topology::{Component, Delivery, Grouping, Topology};
use stormglass_api::value;
use stormglass_api::value::Value;
use stormglass_cluster::cluster::Cluster;
use stormglass_cluster::connector::BoundConnector;
use stormglass_cluster::connector::client::ClientEvent;
use stormglass_cluster::connector::output::OutputId;
use stormglass_cluster::connector::sink::{
    Committable, SinkBatch, SinkCommitter, SinkContext, SinkProgress, SinkSetup, SinkWriter,
};
use stormglass_cluster::message::Data;
use stormglass_cluster::micro_batches::bugs::NEXT_BATCH_PERSISTED;
use stormglass_cluster::model::checkpoint::Barrier;
use stormglass_cluster::model::snapshot::Snapshot;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::table::TableEvent;
use stormglass_cluster::observation::wait::Wait;
use stormglass_cluster::probes::Probe;
use stormglass_sim::payload::Payload;
use stormglass_sim::time::Span;

use super::held_batches::HeldBatches;
use crate::task::bugs;
use crate::task::links::{Env, Failed, TaskResult};

/// Token of the timer that opens the sink again, repeats a commit, or writes the buffer.
const RETRY: u8 = u8::MAX;
const REOPEN_DELAY: Span = Span::millis(200);
const COMMIT_RETRY_DELAY: Span = Span::millis(100);

/// The writer of one sink task in one generation, and its pending transactions.
#[derive(Clone, Debug)]
pub(crate) struct ConnectorSink {
    task: TaskId,
    delivery: Delivery,
    writer: Box<dyn SinkWriter>,
    /// State of the restored checkpoint, until the sink is open.
    opening: Option<Vec<Committable>>,
    /// Number of records written.
    sequence: u32,
    /// First checkpoint that can cover the next record.
    next_checkpoint: CheckpointId,
    /// Number of records that the service has not accepted.
    pub(super) awaited: u32,
    /// Checkpoint of the newest flush.
    flush_requested: CheckpointId,
    /// Checkpoint up to which everything is durable.
    flushed: CheckpointId,
    /// Prepared and not known to be committed, oldest first.
    pending: Vec<Committable>,
    /// Newest completed checkpoint that the sink was notified of.
    completed: CheckpointId,
    is_retry_scheduled: bool,
    /// Present if the sink writes micro-batches in their commit phase.
    held: Option<HeldBatches>,
    /// Batches that wait for the row limit or the interval of the sink's write buffer.
    buffer: Vec<SinkBatch>,
}

fn new_writer(task: TaskId, delivery: Delivery, topology: &Topology) -> Box<dyn SinkWriter> {
    let setup = SinkSetup { topology, component: topology.component_of(task), delivery };
    let service = setup.component.service.expect("each sink has a service");
    topology.service(service).connector().sink(&setup).expect("the scenario was validated")
}

fn committer(writer: &mut dyn SinkWriter) -> &mut dyn SinkCommitter {
    writer.committer().expect("a transactional sink was validated to have one")
}

impl ConnectorSink {
    pub(super) fn new(task: TaskId, delivery: Delivery, cluster: &Cluster) -> Self {
        let holds_batches = cluster.has_commit_phase()
            && cluster.recovery.micro_batches().is_some_and(|batches| batches.persists(delivery));
        ConnectorSink {
            task,
            delivery,
            writer: new_writer(task, delivery, &cluster.topology),
            opening: Some(Vec::new()),
            sequence: 0,
            next_checkpoint: CheckpointId(1),
            awaited: 0,
            flush_requested: CheckpointId(0),
            flushed: CheckpointId(0),
            pending: Vec::new(),
            completed: CheckpointId(0),
            is_retry_scheduled: false,
            held: holds_batches.then(HeldBatches::default),
            buffer: Vec::new(),
        }
    }

    /// Calls the connector's code, and acts on its failure.
    fn call<T>(
        &mut self,
        barrier: Option<Barrier>,
        env: &mut Env,
        call: impl FnOnce(&mut dyn SinkWriter, &mut SinkContext) -> T,
    ) -> T {
        let (result, has_failed) = env.call(self.task, |env| {
            let client = env.service_client(self.task);
            let mut cx = SinkContext { client, barrier, awaited: 0, has_failed: false };
            let result = call(&mut *self.writer, &mut cx);
            self.awaited += cx.awaited;
            (result, cx.has_failed)
        });
        if has_failed && self.opening.is_some() {
            env.cx.probe(Probe::SinkReopened);
            env.service_client(self.task).close(|_| true);
            self.schedule_retry(REOPEN_DELAY, env);
        } else if has_failed {
            env.service_client(self.task).fail_job();
        }
        result
    }

    fn schedule_retry(&mut self, after: Span, env: &mut Env) {
        if !core::mem::replace(&mut self.is_retry_scheduled, true) {
            env.service_client(self.task).set_timer(after, RETRY);
        }
    }

    /// Commits the transactions in a restored checkpoint, and aborts the others of older
    /// generations.
    pub(crate) fn restore(&mut self, snapshot: &Snapshot, env: &mut Env) {
        let state = snapshot.operator.as_ref().map(|state| Vec::decode(state.bytes()));
        let mut restored: Vec<Committable> =
            state.map_or(Vec::new(), |state| state.expect("the snapshot has a valid checksum"));
        let newest = restored.iter().map(|committable| committable.checkpoint).max();
        let is_newest = |committable: &Committable| Some(committable.checkpoint) == newest;
        if !restored.iter().all(is_newest) && env.cx.bug(bugs::NEWEST_TRANSACTION_RECOVERED) {
            restored.retain(is_newest);
        }
        let inherited = env.cluster.inherited.last_checkpoint;
        self.next_checkpoint = CheckpointId(env.restored.unwrap_or_default().max(inherited).0 + 1);
        self.opening = Some(restored);
        self.open(env);
    }

    fn open(&mut self, env: &mut Env) {
        let restored = self.opening.clone().expect("a sink opens once");
        match self.delivery.is_transactional() {
            true => self.call(None, env, |writer, cx| committer(writer).recover(&restored, cx)),
            false => self.call(None, env, |writer, cx| writer.open(cx)),
        }
    }

    pub(super) fn write(&mut self, data: &Arc<Data>, env: &mut Env) {
        assert!(self.opening.is_none(), "a sink is open before it writes");
        let topology = &env.cluster.topology;
        let (component, delivery) = (topology.component_of(self.task), self.delivery);
        let is_idempotent = delivery == Delivery::Idempotent;
        let upserts =
            is_idempotent || SinkSetup { topology, component, delivery }.commits_upserts();
        let batch = SinkBatch {
            data: Arc::clone(data),
            keys: match upserts || delivery.is_keyed() {
                true => keys(topology, component, data),
                false => Vec::new(),
            },
            generation: env.generation,
            checkpoint: self.next_checkpoint,
            first_sequence: self.sequence,
            delivery: self.delivery,
            has_changes: upserts && has_changes(topology, data),
        };
        if batch.has_changes && is_idempotent {
            observe_deletions(&batch, env);
        }
        self.sequence += batch.len() as u32;
        match &mut self.held {
            Some(held) => held.open.push(batch),
            None if let Some(&(rows, interval)) = env.cluster.sink_buffers.get(&component.id) => {
                self.buffer.push(batch);
                // The buffer has reached its row limit. A limit of 0 means that there is none.
                if (1..=self.buffer.iter().map(SinkBatch::len).sum()).contains(&rows) {
                    self.write_buffer(env);
                } else if !interval.is_zero() {
                    self.schedule_retry(interval, env);
                }
            }
            None => self.call(None, env, |writer, cx| writer.write(&batch, cx)),
        }
    }

    fn write_buffer(&mut self, env: &mut Env) {
        for batch in core::mem::take(&mut self.buffer) {
            self.call(None, env, |writer, cx| writer.write(&batch, cx));
        }
    }

    pub(crate) fn on_commit_batch(&mut self, barrier: Barrier, env: &mut Env) {
        if let Some(held) = &mut self.held {
            held.order = Some(barrier);
            self.persist_if_due(env);
        }
    }

    /// Writes and flushes the oldest micro-batch, if it may be committed.
    fn persist_if_due(&mut self, env: &mut Env) {
        let Some(held) = &mut self.held else { return };
        let Some((barrier, mut rows)) = held.take_due() else { return };
        if !held.next_rows().is_empty() && env.cx.bug(NEXT_BATCH_PERSISTED) {
            rows.append(held.next_rows());
        }
        if !rows.is_empty() {
            let batches = env.cluster.recovery.micro_batches().expect("only these are held");
            let txid = batches.spout.txid(barrier);
            self.call(Some(barrier), env, |writer, cx| writer.persist(txid, &rows, cx));
        }
        if self.flush(barrier.checkpoint, Some(barrier), env).is_none() {
            // The snapshot waits for this report.
            self.call(None, env, |_, cx| cx.report(SinkProgress::Flushed(barrier.checkpoint)));
        }
    }

    /// Flushes a sink without transactions. Returns the checkpoint whose flush is outstanding.
    pub(crate) fn flush(
        &mut self,
        checkpoint: CheckpointId,
        barrier: Option<Barrier>,
        env: &mut Env,
    ) -> Option<CheckpointId> {
        self.write_buffer(env);
        if self.call(barrier, env, |writer, cx| writer.flush(checkpoint, cx)) {
            assert!(checkpoint > self.flush_requested, "flushes have rising numbers");
            self.flush_requested = checkpoint;
        } else if barrier.is_none() {
            // With acking, tuples wait for this report.
            self.call(None, env, |_, cx| cx.report(SinkProgress::Flushed(checkpoint)));
        }
        self.outstanding_flush().filter(|_| !env.cx.bug(bugs::FLUSH_NOT_AWAITED))
    }

    fn outstanding_flush(&self) -> Option<CheckpointId> {
        (self.flush_requested > self.flushed).then_some(self.flush_requested)
    }

    /// Takes the sink's snapshot. Returns the checkpoint whose flush is outstanding, which may be
    /// an aborted one.
    pub(crate) fn snapshot_state(
        &mut self,
        barrier: Barrier,
        snapshot: &mut Snapshot,
        env: &mut Env,
    ) -> Option<CheckpointId> {
        let checkpoint = barrier.checkpoint;
        assert!(checkpoint >= self.next_checkpoint, "snapshots have rising numbers");
        self.next_checkpoint = CheckpointId(checkpoint.0 + 1);
        if let Some(held) = &mut self.held {
            held.end_batch(checkpoint);
            self.persist_if_due(env);
            return Some(checkpoint);
        }
        if !self.delivery.is_transactional() {
            return self.flush(checkpoint, Some(barrier), env);
        }
        let mut pending = core::mem::take(&mut self.pending);
        let earlier_count = pending.len();
        let state = self.call(Some(barrier), env, |writer, cx| {
            pending.extend(committer(writer).prepare_commit(checkpoint, cx));
            committer(writer).snapshot(&pending)
        });
        if pending.len() > earlier_count
            || state.iter().any(|committable| committable.checkpoint == checkpoint)
        {
            self.flush_requested = checkpoint;
        }
        self.pending = pending;
        snapshot.operator = (!state.is_empty()).then(|| Payload::new(state.encode()));
        self.outstanding_flush()
    }

    pub(crate) fn on_checkpoint_completed(
        &mut self,
        checkpoint: CheckpointId,
        env: &mut Env,
    ) -> TaskResult {
        self.completed = self.completed.max(checkpoint);
        let is_transactional = self.delivery.is_transactional();
        if is_transactional
            && !self.commit(checkpoint, env)
            && env.cx.bug(bugs::NOTIFY_PRECONDITION)
        {
            let (task, generation) = (self.task, env.generation);
            env.cx.observe(Observation::TaskFailed { task, generation });
            return Err(Failed);
        }
        Ok(())
    }

    /// Commits the pending transactions up to a checkpoint. Returns false if there are none.
    fn commit(&mut self, checkpoint: CheckpointId, env: &mut Env) -> bool {
        let mut due = self.pending.clone();
        due.retain(|committable| committable.checkpoint <= checkpoint);
        if due.len() > 1 {
            env.cx.probe(Probe::CommitsCombined);
        }
        if !due.is_empty() {
            self.call(None, env, |writer, cx| committer(writer).commit(checkpoint, &due, cx));
        }
        !due.is_empty()
    }

    /// Handles an aborted checkpoint. Its transaction stays pending, and is committed with a later
    /// one.
    pub(crate) fn on_checkpoint_aborted(&mut self, checkpoint: CheckpointId, env: &mut Env) {
        let is_aborted = |committable: &Committable| committable.checkpoint == checkpoint;
        if !self.pending.iter().any(is_aborted) {
            return;
        }
        env.cx.probe(Probe::TransactionCarriedOver);
        if env.cx.bug(bugs::ABORTED_WITH_CHECKPOINT) {
            self.pending.retain(|committable| !is_aborted(committable));
        }
    }

    pub(super) fn wait(&self) -> Option<Wait> {
        if self.outstanding_flush().is_some() {
            return Some(Wait::Flush { after: self.flushed });
        }
        if let Some(held) = &self.held {
            return held.oldest().map(|checkpoint| Wait::BatchCommit { checkpoint });
        }
        let checkpoint = self.pending.first()?.checkpoint;
        Some(Wait::Commit { checkpoint, is_complete: checkpoint <= self.completed })
    }

    pub(super) fn is_fully_committed(&self) -> bool {
        self.pending.is_empty()
    }

    /// Handles an event of the client. Returns the progress that the writer has reported, if the
    /// event is such a report.
    pub(crate) fn on_event(
        &mut self,
        event: ClientEvent<'_>,
        env: &mut Env,
    ) -> Option<SinkProgress> {
        match event {
            ClientEvent::Timer(RETRY) => self.on_retry_timer(env),
            // The writer has failed, and waits to be replaced.
            _ if self.opening.is_some() && self.is_retry_scheduled => {}
            // The writer reports its progress as a message to its own process.
            ClientEvent::Reply { from, message } if from == env.cx.me() => {
                let progress = *message.body()?;
                self.on_progress(progress, env);
                return Some(progress);
            }
            _ => self.call(None, env, |writer, cx| writer.on_event(event, cx)),
        }
        None
    }

    fn on_retry_timer(&mut self, env: &mut Env) {
        self.is_retry_scheduled = false;
        if self.opening.is_some() {
            self.writer = new_writer(self.task, self.delivery, &env.cluster.topology);
            self.open(env);
        } else {
            self.write_buffer(env);
            self.commit(self.completed, env);
        }
    }

    fn on_progress(&mut self, progress: SinkProgress, env: &mut Env) {
        match progress {
            SinkProgress::Opened => self.opening = None,
            SinkProgress::Accepted(records) => self.awaited = self.awaited.saturating_sub(records),
            SinkProgress::Flushed(checkpoint) => self.flushed = self.flushed.max(checkpoint),
            SinkProgress::Committed(up_to) => {
                self.pending.retain(|committable| committable.checkpoint > up_to)
            }
            SinkProgress::CommitRefused => {
                env.cx.probe(Probe::CommitRetried);
                match env.cx.bug(bugs::COMMITTABLE_FORGOTTEN) {
                    true => self.on_progress(SinkProgress::Committed(self.completed), env),
                    false => self.schedule_retry(COMMIT_RETRY_DELAY, env),
                }
            }
        }
    }
}

/// Whether the first field of all tuples is `change`.
fn has_changes(topology: &Topology, data: &Data) -> bool {
    let streams = &topology.component_of(data.from).streams;
    data.batch.heads().all(|(head, _)| streams[usize::from(head.stream.0)].fields.has_changes())
}

/// Reports the deletions in a batch to the checkers, so that they do not expect the deleted rows
/// after a restart.
fn observe_deletions(batch: &SinkBatch, env: &mut Env) {
    for (id, (_, values)) in batch.ids().zip(batch.data.batch.iter()) {
        let OutputId { task, generation, sequence, key, fingerprint: print, .. } = id;
        if batch.is_deletion(values) {
            let event = TableEvent::Deleting { task, generation, sequence, key, print };
            env.cx.observe(Observation::Table(event));
        }
    }
}

/// Returns the key of each tuple: the fingerprint of its grouping fields.
fn keys(topology: &Topology, component: &Component, data: &Data) -> Vec<u64> {
    let emitter = topology.component_of(data.from).id;
    let mut key: Vec<Value> = Vec::new();
    let fingerprints = data.batch.iter().map(|(head, values)| {
        let mut inputs = component.inputs.iter();
        let subscription =
            inputs.find(|input| input.from == emitter && input.stream == head.stream);
        let Some(Grouping::Fields(fields)) = subscription.map(|input| &input.grouping) else {
            unreachable!("the builder checks that inputs of keyed sinks are fields-grouped")
        };
        key.clear();
        key.extend(fields.iter().map(|at| values[usize::from(*at)].clone()));
        value::fingerprint(&key)
    });
    fingerprints.collect()
}
