//! Evaluates one epoch, the interval between two completed checkpoints. Components are evaluated
//! one after another, and each task executes its inputs in the order in which it consumed them.
//!
//! * An *entry* is one execution in a task's recorded history. The task's *cut* is the position in
//!   that history at which it took its snapshot, which ends its part of the epoch.
//! * A tuple is identified by its *root*, the input record from which it descends, and its *child*,
//!   its id among the descendants of that record. Its values are stored in the *arena* of the
//!   component that emitted it.
//! * A subscription to a stream is an *outlet* for the emitter and a *feed* for the subscriber.
//! * A *time signal* is a watermark (`Value::Int`) or says whether its sender is active or idle
//!   (`Value::Bool`).
//! * A *hosted* bolt runs in another process, such as a JVM.
//!
//! A topology may declare its state or its outputs *commutative*, that is, independent of the order
//! of the input. This module then also collects what `order_free` needs to verify that.

use std::collections::BTreeSet;
use std::sync::Arc;

use stormglass_api::component::{Bolt, Outcome, Spout};
use stormglass_api::ids::{CheckpointId, Child, Partition, Root, Sender, TaskId};
use stormglass_api::log::{InputLog, RecordRange};
use stormglass_api::time::{BEGINNING, TimeDomain};
use stormglass_api::topology::{Component, ComponentKind, Delivery};
use stormglass_api::tuple::Tuple;
use stormglass_api::value::{Value, clear_row, fingerprint, prefetch, prefetch_values};
use stormglass_cluster::observation::step::{SnapshotScope, StepKind, TaskStep, tuple_step};
use stormglass_sim::time::Instant;
use stormglass_verdict::expectations::Expectations;
use stormglass_verdict::finding::{ElementKind, Finding, OrderViolation, Violation};

use super::collector::{
    Emitter, OracleChannel, OracleCollector, OracleExecution, SentTuple, TupleContents,
};
use super::in_flight::senders;
use super::repeatability::ShadowBolt;
use super::{Oracle, TaskInstance, reader_task};
use crate::dataflow::{Dataflow, KeyGroupAssigner, NO_CHANNEL, Outlet, hash_fields, owned_groups};
use crate::event_time::{SpoutWatermarks, WatermarkMerger, watermark};
use crate::executor::{BoltTask, ComponentState};
use crate::expected_outputs::EpochWrites;
use crate::grouping::GroupingRouter;
use crate::history::{CutPosition, ExecutionEntry, History, StateRead, TaskHistory};
use crate::keyed_state::OracleTable;
use crate::order_free::{QueuedTuple, TupleWatermark};
use crate::user_code::{Execution, ExecutionHost as _, TaskInput, UserCode, key_of};

/// The time signal with which an idle task announces that it is active again.
const ACTIVE: Value = Value::Bool(true);

/// Buffers for in-flight tuples while an epoch is evaluated. They are empty between epochs, so a
/// clone does not copy them.
#[derive(Debug, Default)]
pub(crate) struct Scratch {
    pub(crate) channels: Vec<OracleChannel>,
    /// By emitting component: the values of its tuples.
    pub(crate) arenas: Vec<Vec<Value>>,
    /// Whether a value in any arena needs its destructor. Otherwise they are cleared unread.
    pub(crate) has_heap_values: bool,
}

impl Clone for Scratch {
    fn clone(&self) -> Self {
        Scratch::default()
    }
}

impl Scratch {
    fn reset(&mut self, dataflow: &Dataflow) {
        self.channels.resize(dataflow.channel_count, OracleChannel::default());
        self.arenas.resize(dataflow.routing.len(), Vec::new());
        for channel in &mut self.channels {
            channel.sent.clear();
            channel.consumed.clear();
            (channel.next, channel.carried_over) = (0, 0);
        }
        if std::mem::take(&mut self.has_heap_values) {
            return self.arenas.iter_mut().for_each(clear_row);
        }
        for arena in &mut self.arenas {
            while !arena.is_empty() {
                std::mem::forget(arena.pop());
            }
        }
    }

    /// Reserves space for one tuple per record that a spout has read, because an arena that grows
    /// step by step touches twice the memory.
    fn reserve(&mut self, spout: &Component, history: &History, checkpoint: CheckpointId) {
        /// Limit on the reservation, because a filter may leave most of it unused.
        const MAX_VALUES: usize = 1 << 19;
        let chunks = spout.tasks().filter_map(|task| {
            let task = history.task(task)?;
            Some(task.entries.until(task.cut(checkpoint)?.entries))
        });
        let records: usize = chunks.flatten().map(<[ExecutionEntry]>::len).sum();
        let width: usize = spout.streams.iter().map(|stream| stream.fields.0.len()).sum();
        let values = (records * width).next_power_of_two().min(MAX_VALUES);
        self.arenas[usize::from(spout.id.0)].reserve(values);
    }

    /// Returns all channels to the tasks of a component, each with its sender.
    fn channels_to(
        &self,
        dataflow: &Dataflow,
        to: &Component,
    ) -> impl Iterator<Item = (TaskId, &OracleChannel)> + Clone {
        let channels_from =
            (0..).map(TaskId).zip(&dataflow.routing[usize::from(to.id.0)].channels_from);
        channels_from.filter(|(_, first)| **first != NO_CHANNEL).flat_map(move |(from, first)| {
            let channels = &self.channels[*first as usize..][..usize::from(to.parallelism)];
            channels.iter().map(move |channel| (from, channel))
        })
    }

    /// Appends the tuples that spouts sent to a component in this epoch, each channel in reverse
    /// order.
    fn add_from_spouts(&self, dataflow: &Dataflow, to: &Component, out: &mut Vec<QueuedTuple>) {
        for (from, channel) in self.channels_to(dataflow, to) {
            if dataflow.topology.component_of(from).inputs.is_empty() {
                let new = &channel.sent[channel.carried_over..];
                out.extend(new.iter().rev().filter_map(|tuple| tuple.to_queued()));
            }
        }
    }

    /// Records the tuples consumed from each channel, for components whose groupings need a router.
    fn record_consumed(
        &mut self,
        dataflow: &Dataflow,
        history: &History,
        checkpoint: CheckpointId,
    ) {
        let components = dataflow.topology.components().iter();
        for component in components.filter(|c| dataflow.routing[usize::from(c.id.0)].needs_router) {
            for (index, task) in (0..).zip(component.tasks()) {
                let Some(task_history) = history.task(task) else { continue };
                let Some(cut) = task_history.cut(checkpoint) else { continue };
                for entry in task_history.entries.until(cut.entries).flatten() {
                    let Some(from) = entry.from.task() else { continue };
                    if let Some(channel) = dataflow.channel(from, component, index) {
                        self.channels[channel].consumed.push((entry.root, entry.child));
                    }
                }
            }
        }
    }
}

/// Offsets and state of a spout, by partition.
struct SpoutProgress<'a> {
    positions: &'a mut [u64],
    removed: &'a BTreeSet<Root>,
    skipped: &'a mut BTreeSet<Root>,
    time: Option<&'a mut SpoutWatermarks>,
    state: &'a mut ComponentState,
}

/// Context for re-executing one task's part of an epoch.
#[derive(Clone, Copy)]
pub(crate) struct EpochReplay<'a> {
    pub(crate) dataflow: &'a Dataflow,
    pub(crate) history: &'a History,
    pub(crate) checkpoint: CheckpointId,
    /// The time at which violations are reported.
    pub(crate) at: Instant,
    pub(crate) component: &'a Component,
    pub(crate) task: TaskId,
    /// Index of the task within its component.
    pub(crate) index: u16,
    pub(crate) task_history: &'a TaskHistory,
    /// Whether the epoch has no in-flight tuples and no executions at all.
    pub(crate) is_idle_epoch: bool,
    partitions: usize,
    cut: CutPosition,
}

pub(crate) type CheckResult<T> = Result<T, Box<Violation>>;

impl Oracle {
    /// Frees the buffers of epochs, so that the final checks can use their memory.
    pub fn release_buffers(&mut self) {
        self.scratch = Scratch::default();
    }

    /// Re-executes the epoch that ends with `checkpoint`, and returns the first violation of each
    /// component that it abandons. If `expected` is given, the steps that each task should have
    /// taken up to the first violation are added to it.
    pub(crate) fn evaluate(
        &mut self,
        checkpoint: CheckpointId,
        history: &History,
        at: Instant,
        mut expected: Option<&mut Expectations>,
    ) -> Vec<Violation> {
        let (dataflow, mut violations) = (Arc::clone(&self.dataflow), Vec::new());
        let mut scratch = std::mem::take(&mut self.scratch);
        scratch.reset(&dataflow);
        self.restore_in_flight(&mut scratch);
        scratch.record_consumed(&dataflow, history, checkpoint);
        let is_idle_epoch = self.in_flight.is_empty() && history.was_idle(checkpoint);
        let is_bolt = |component: &Component| matches!(component.kind, ComponentKind::Bolt(_));
        for component in dataflow.topology.in_order() {
            if self.is_disabled && self.abandons(component) {
                continue;
            }
            if is_idle_epoch && is_bolt(component) {
                if let Some(expected) = &mut expected {
                    component
                        .tasks()
                        .for_each(|task| self.trace_snapshot(task, checkpoint, expected));
                }
                continue;
            }
            if component.inputs.is_empty() && !is_idle_epoch {
                scratch.reserve(component, history, checkpoint);
            }
            if let Some(table) = &self.states[usize::from(component.id.0)].table {
                let channels =
                    scratch.channels_to(&dataflow, component).map(|(_, channel)| &channel.sent);
                table.prefetch(
                    channels.clone().map(Vec::len).sum(),
                    channels.flatten().map(SentTuple::hash),
                );
            }
            for (index, task) in (0..).zip(component.tasks()) {
                let Some(task_history) = history.task(task) else { continue };
                let Some(cut) = task_history.cut(checkpoint) else { continue };
                let dataflow = &*dataflow;
                let replay = EpochReplay {
                    dataflow,
                    history,
                    checkpoint,
                    at,
                    component,
                    task,
                    index,
                    task_history,
                    is_idle_epoch,
                    partitions: self.log.partitions.len(),
                    cut,
                };
                let result = self.replay_task(replay, &mut scratch, expected.as_deref_mut());
                // After a violation, the expected snapshot is reported only for a wrong saved row.
                let needs_snapshot = match &result {
                    Ok(()) => true,
                    Err(failure) => matches!(failure.finding, Finding::SavedRowDiffers { .. }),
                };
                if needs_snapshot && let Some(steps) = &mut expected {
                    self.trace_snapshot(task, checkpoint, steps);
                }
                if let Err(violation) = result {
                    violations.push(*violation);
                    self.abandoned.insert(component.id);
                    (self.is_disabled, expected) = (true, None);
                    break;
                }
            }
        }
        if !is_idle_epoch {
            // To verify that the state is commutative, a second evaluator executes the same spout
            // tuples in reverse order.
            if let Some(reversed) = self.reversed.as_mut().filter(|_| !self.is_disabled) {
                reversed.run_emitted(&scratch.arenas, |component, inbox| {
                    scratch.add_from_spouts(&dataflow, component, inbox);
                });
            }
            self.save_in_flight(&mut scratch);
            scratch.reset(&dataflow);
        }
        self.scratch = scratch;
        violations
    }

    /// Whether a disabled oracle skips a component. If so, it also skips the component's readers.
    fn abandons(&mut self, component: &Component) -> bool {
        let mut inputs = component.inputs.iter();
        if component.is_sink() || inputs.any(|input| self.abandoned.contains(&input.from)) {
            self.abandoned.insert(component.id);
        }
        self.abandoned.contains(&component.id)
    }

    /// Reports the state that a task must have saved, if it has any.
    #[cold]
    fn trace_snapshot(&self, task: TaskId, checkpoint: CheckpointId, expected: &mut Expectations) {
        let topology = &self.dataflow.topology;
        let (component, assigner) = (topology.component_of(task), KeyGroupAssigner::new(topology));
        let (state, index) =
            (&self.states[usize::from(component.id.0)], task.0 - component.first_task.0);
        let operator = &state.tasks[usize::from(index)];
        let owned = owned_groups(index, component.parallelism, assigner.groups);
        let is_own = |key: &[Value]| {
            owned.contains(&assigner.group(hash_fields(key, &Vec::from_iter(0..key.len() as u16))))
        };
        let rows = state.table.as_ref().map(|table| table.rows().filter(|(key, _)| is_own(key)));
        if rows.is_some() || !operator.is_empty() {
            let (generation, scope) = (self.generation, SnapshotScope::Saved);
            let step =
                TaskStep::snapshot(component, task, generation, checkpoint, scope, rows, operator);
            expected.add_step(TaskStep { watermark: watermark(component, operator), ..step });
        }
    }

    /// Re-executes one task's part of the epoch.
    fn replay_task(
        &mut self,
        replay: EpochReplay<'_>,
        scratch: &mut Scratch,
        expected: Option<&mut Expectations>,
    ) -> CheckResult<()> {
        let id = usize::from(replay.component.id.0);
        let generation = replay.history.generation_of(replay.task);
        let instance = &mut self.instances[usize::from(replay.task.0)];
        instance.set_up(&replay);
        if matches!(instance.code, Some(UserCode::Bolt(_)))
            && replay.task_history.was_idle(replay.checkpoint)
        {
            return replay.check_in_flight(&scratch.channels);
        }
        let mut arena = std::mem::take(&mut scratch.arenas[id]);
        let nondet_values = replay.nondet_values();
        let emitter = Emitter {
            routing: &replay.dataflow.routing[id],
            component: replay.component,
            routers: &mut instance.routers,
            channels: &mut scratch.channels,
            arena: &mut arena,
            has_heap_values: &mut scratch.has_heap_values,
            assigner: KeyGroupAssigner::new(&replay.dataflow.topology),
            task: replay.task,
            index: replay.index,
            late: &mut self.late,
            hosted: &replay.history.hosted,
        };
        let mut out = OracleCollector::new(emitter, &nondet_values);
        out.expected = expected.map(|steps| (steps, generation));
        match instance.code.as_mut() {
            Some(UserCode::Spout(spout)) => {
                let progress = SpoutProgress {
                    positions: &mut self.positions[id],
                    removed: &self.removed[id],
                    skipped: &mut self.skipped[id],
                    time: self.spout_watermarks[id].as_mut(),
                    state: &mut self.states[id],
                };
                replay.replay_spout(&self.log, progress, &mut out, spout.as_mut())?;
            }
            Some(UserCode::Bolt(bolt)) => {
                let task = self.states[id].task(replay.index, bolt.as_mut());
                let shadow = instance.shadow.as_mut().filter(|_| !replay.component.is_hosted());
                // Record the watermark that each tuple saw only if a later comparison needs it.
                let watermarks = self.watermarks.get_mut(id).filter(|_| {
                    let topology = &replay.dataflow.topology;
                    let compares =
                        topology.has_commutative_outputs() || replay.reference_reads_watermarks();
                    compares && replay.component.timing.watermark_slot.is_some()
                });
                replay.replay_bolt(task, shadow, &scratch.arenas, watermarks, &mut out)?;
            }
            Some(UserCode::Sink) | None => self.replay_sink(&replay, scratch)?,
        }
        scratch.arenas[id] = arena;
        replay.check_in_flight(&scratch.channels)
    }

    /// Re-executes a sink task, and notes the outputs that must become visible.
    #[inline(never)]
    fn replay_sink(&mut self, replay: &EpochReplay<'_>, scratch: &mut Scratch) -> CheckResult<()> {
        let EpochReplay { component: sink, task, .. } = *replay;
        let ComponentKind::Sink(delivery) = sink.kind else { unreachable!("it has no code") };
        let topology = &replay.dataflow.topology;
        let (feeds, reference) = (TaskInput::all(topology, sink), topology.whole_input_of(sink));
        let results = &mut self.results[usize::from(sink.id.0)];
        let mut transaction = Vec::with_capacity(replay.entry_chunks().map(<[_]>::len).sum());
        let mut writes = EpochWrites { task, outputs: Vec::new(), sums: Vec::new() };
        let mut key_buffer = Vec::new();
        for mut rest in replay.entry_chunks() {
            while !rest.is_empty() {
                let (entries, channel, first_tuple) =
                    replay.receive(&mut scratch.channels, &mut rest)?;
                let batch = &scratch.channels[channel].sent[first_tuple..][..entries.len()];
                let feed = &feeds[usize::from(batch[0].input)];
                for sent in batch {
                    let values = sent.values(&scratch.arenas[feed.from]);
                    let hash = match sent.contents {
                        TupleContents::Fingerprint(hash) => hash,
                        TupleContents::Values { .. } => {
                            if let Some(reference) = reference {
                                results.apply_output(reference, values);
                            }
                            fingerprint(values)
                        }
                    };
                    let mut key = || fingerprint(key_of(values, feed.key_fields, &mut key_buffer));
                    if delivery == Delivery::Aggregating {
                        writes
                            .sums
                            .push((key(), values.last().and_then(Value::as_int).unwrap_or(0)));
                    }
                    let key = if delivery == Delivery::Idempotent { key() } else { 0 };
                    if topology.has_commutative_outputs() {
                        results.add(sink, key, hash);
                    }
                    let output = (sent.root, sent.child, hash);
                    if delivery.is_transactional() {
                        transaction.push(output);
                    } else {
                        writes.outputs.push((key, output));
                    }
                }
            }
        }
        if delivery.is_transactional() {
            let generation = replay.history.generation_of(task);
            self.outputs.expect((task, generation, replay.checkpoint), transaction);
        } else {
            self.direct_writes.push(writes);
        }
        Ok(())
    }
}

/// Advances a position toward `to`, as far as a queue has removed the records in between.
#[cold]
fn skip_removed(
    position: &mut u64,
    to: Root,
    removed: &BTreeSet<Root>,
    skipped: &mut BTreeSet<Root>,
) {
    while *position < to.offset() && removed.contains(&Root::new(to.partition(), *position)) {
        skipped.insert(Root::new(to.partition(), *position));
        *position += 1;
    }
}

impl TaskInstance {
    /// Creates fresh user code and routers in the task's first epoch of a generation.
    fn set_up(&mut self, replay: &EpochReplay<'_>) {
        if self.code.is_some() {
            return;
        }
        self.code = Some(UserCode::new(replay.component, replay.task));
        if self.shadow.is_none() {
            self.shadow = ShadowBolt::new(UserCode::new(replay.component, replay.task));
        }
        let outlets = &replay.dataflow.routing[usize::from(replay.component.id.0)].outlets;
        let generation = replay.history.generation_of(replay.task);
        let node_of =
            |task: TaskId| replay.history.task(task).map(|task_history| task_history.node);
        let router = |outlet: &Outlet| {
            GroupingRouter::new(replay.dataflow, outlet, replay.task, generation, &node_of)
        };
        self.routers = outlets.iter().map(router).collect();
    }
}

impl EpochReplay<'_> {
    /// Returns the task's executions in this epoch, as slices.
    fn entry_chunks(&self) -> impl Iterator<Item = &[ExecutionEntry]> {
        self.task_history.entries.until(self.cut.entries)
    }
    /// Returns the task's senders, each with the index of its channel.
    pub(super) fn input_channels(&self) -> impl Iterator<Item = (TaskId, usize)> {
        let channel = |from| Some((from, self.dataflow.channel(from, self.component, self.index)?));
        senders(&self.dataflow.topology, self.component).filter_map(channel)
    }
    /// Returns the nondeterministic values that the task consumed in this epoch.
    fn nondet_values(&self) -> Vec<u64> {
        self.task_history.nondet_values.until(self.cut.nondet_values).flatten().copied().collect()
    }

    /// Re-executes a spout task, which must read its partitions from the last checkpoint's offsets
    /// on.
    #[inline(never)]
    fn replay_spout(
        &self,
        log: &InputLog,
        SpoutProgress { positions, removed, skipped, mut time, state }: SpoutProgress<'_>,
        out: &mut OracleCollector<'_>,
        spout: &mut dyn Spout,
    ) -> CheckResult<()> {
        let task = usize::from(self.index);
        let strategy = self.component.timing.source.map(|source| source.strategy);
        let is_end = |partition_index: usize, next: u64| {
            !log.is_unbounded && log.partitions[partition_index].len() <= next
        };
        // Cache the last partition and whether this task reads it, because records arrive in
        // batches.
        let (mut last_partition, mut is_assigned) =
            (Partition(0), self.reads_partition(0, positions));
        // By partition: the segment that is being read.
        let mut segments = vec![None::<RecordRange>; positions.len()];
        for chunk in self.entry_chunks() {
            for entry in chunk {
                let (partition, offset) = (entry.root.partition(), entry.root.offset());
                let partition_index = usize::from(partition.0);
                if last_partition != partition {
                    (last_partition, is_assigned) =
                        (partition, self.reads_partition(partition_index, positions));
                }
                // A tick is an execution without a record. It marks its partition idle, or ends it.
                let is_tick = entry.child.is_tick() && time.is_some();
                if !is_assigned
                    || entry.from != Sender::BROKER
                    || (entry.child != Child::ROOT && !is_tick)
                {
                    return Err(self.source_violation(entry, OrderViolation::ForeignPartition));
                }
                if offset != positions[partition_index] {
                    skip_removed(&mut positions[partition_index], entry.root, removed, skipped);
                }
                if is_tick && let (Some(time), Some(strategy)) = (&mut time, &strategy) {
                    let next = Root::new(partition, positions[partition_index]);
                    // `end_tick(0)` consists of the flag bits, so the mask leaves the tick's
                    // number.
                    let number = entry.child.0 & !Child::end_tick(0).0;
                    let ends_partition = entry.child == Child::end_tick(number);
                    // The `on_` methods apply the event and return whether it was allowed. A
                    // partition may end because a stop drains the job, or because its writer has
                    // sealed (closed) it and all of its records are read.
                    let is_next_tick = time.on_tick(task, number) && entry.root == next;
                    let is_legal = is_next_tick
                        && (!ends_partition
                            || time.on_drain(partition_index)
                            || (is_end(partition_index, positions[partition_index])
                                && time.on_seal(partition_index)));
                    if !is_legal {
                        return Err(self.source_violation(entry, OrderViolation::NextRecord(next)));
                    }
                    out.begin_input(entry.tuple(), 0);
                    if !ends_partition {
                        time.mark_idle(partition_index);
                    } else if time.mark_active(task, partition_index) {
                        out.emit_time_signal(ACTIVE);
                    }
                    let signals = time.poll(task, strategy, |partition_index| {
                        is_end(partition_index, positions[partition_index])
                    });
                    signals.into_iter().for_each(|signal| out.emit_time_signal(signal));
                    continue;
                }
                let segment = &mut segments[partition_index];
                if segment.as_ref().and_then(|segment| segment.at(offset)).is_none()
                    && let Some(next) = log.partitions[partition_index].read_from(offset)
                {
                    spout.read_ahead(self.component.position_of(entry.root).partition(), &next);
                    *segment = Some(next);
                }
                let record = segment.as_ref().and_then(|segment| segment.at(offset));
                if offset != positions[partition_index] || record.is_none() {
                    let next = Root::new(partition, positions[partition_index]);
                    return Err(self.source_violation(entry, OrderViolation::NextRecord(next)));
                }
                positions[partition_index] += 1;
                out.begin_input(entry.tuple(), entry.nondet_count);
                if time.as_mut().is_some_and(|time| time.mark_active(task, partition_index)) {
                    out.emit_time_signal(ACTIVE);
                }
                let mut execution = state.read(entry.root, out);
                let outcome = record.map_or(Ok(()), |record| {
                    execution.step(|| (StepKind::Read, None), |cx| spout.next(record, cx))
                });
                if let (Some(time), Some(strategy)) = (&mut time, &strategy) {
                    let may_advance =
                        time.on_record(task, partition_index, execution.out.max_event_time.take());
                    if may_advance || is_end(partition_index, positions[partition_index]) {
                        let signals = time.poll(task, strategy, |partition_index| {
                            is_end(partition_index, positions[partition_index])
                        });
                        signals
                            .into_iter()
                            .for_each(|signal| execution.out.emit_time_signal(signal));
                    }
                }
                self.check_execution(entry, outcome, execution.out, execution.undeclared)?;
            }
        }
        // The snapshot's offsets may also have passed removed records after the last one read.
        if !removed.is_empty() {
            for next in self.task_history.positions(self.checkpoint) {
                skip_removed(
                    &mut positions[usize::from(next.partition().0)],
                    next,
                    removed,
                    skipped,
                );
            }
        }
        // Compare the snapshot's offsets with the oracle's. It lists the partitions in order.
        let mut reported = self.task_history.positions(self.checkpoint);
        for (partition_index, position) in positions.iter().enumerate() {
            if reader_task(self.component, partition_index) == Some(self.task)
                && reported.next() != Some(Root::new(Partition(partition_index as u16), *position))
            {
                self.check_offset(partition_index, *position)?;
            }
        }
        Ok(())
    }

    fn reads_partition(&self, partition: usize, positions: &[u64]) -> bool {
        partition < positions.len() && reader_task(self.component, partition) == Some(self.task)
    }

    /// Re-executes a bolt task's inputs in the order in which it consumed them.
    #[inline(never)]
    fn replay_bolt(
        &self,
        mut task: BoltTask<'_>,
        mut shadow: Option<&mut ShadowBolt>,
        arenas: &[Vec<Value>],
        mut watermarks: Option<&mut Vec<TupleWatermark>>,
        out: &mut OracleCollector<'_>,
    ) -> CheckResult<()> {
        let feeds = TaskInput::all(&self.dataflow.topology, self.component);
        let mut start = self.task_history.entries.start();
        // A state read (a query or a saved row) is checked against the state at that moment. So
        // execute up to each read in turn, and finally up to the snapshot.
        for read in self.task_history.reads_until(self.cut.entries).map(Some).chain([None]) {
            let until = read.map_or(self.cut.entries, |read| read.entries.max(start));
            for mut rest in self.task_history.entries.range(start, until) {
                while let Some(first) = rest.first() {
                    out.watermark = watermark(self.component, task.operator_state);
                    if first.root.is_timer() && first.from.task() == Some(self.task) {
                        rest = &rest[1..];
                        self.on_processing_timer(first, &mut task, shadow.as_deref_mut(), out)?;
                        continue;
                    }
                    let (entries, channel, first_tuple) =
                        self.receive(out.emitter.channels, &mut rest)?;
                    // The channel's tuples can be moved out while the bolt runs, because it emits
                    // only to other channels.
                    let queued = std::mem::take(&mut out.emitter.channels[channel].sent);
                    let feed = &feeds[usize::from(queued[first_tuple].input)];
                    let (inputs, arena) =
                        (entries.iter().zip(&queued[first_tuple..]), &arenas[feed.from][..]);
                    if feed.carries_watermarks {
                        for (entry, sent) in inputs {
                            let values = sent.values(arena);
                            self.check_group(entry, sent, None)?;
                            out.kind = sent.kind;
                            self.on_time_signal(
                                entry,
                                values,
                                &mut task,
                                shadow.as_deref_mut(),
                                out,
                            )?;
                        }
                    } else {
                        let lost_watermark =
                            task.table.as_ref().map_or(BEGINNING, |table| table.lost_watermark);
                        if let Some(recorded) = watermarks.as_mut()
                            && out.watermark.max(lost_watermark) > BEGINNING
                        {
                            self.record_watermarks(
                                inputs.clone(),
                                feed,
                                arena,
                                out.watermark,
                                lost_watermark,
                                recorded,
                            );
                        }
                        shadow.take_if(|shadow| shadow.is_done());
                        if let Some(table) = task.table.as_mut()
                            && feed.is_keyed
                        {
                            // A table with many lists pushes the tuples out of the CPU cache, so
                            // their values are prefetched together with their rows.
                            table.prefetch_lists(inputs.clone().map(|(_, sent)| {
                                prefetch_values(sent.values(arena));
                                sent.hash()
                            }));
                        }
                        for (entry, sent) in inputs {
                            let tuple = feed.tuple(entry.root, sent.values(arena));
                            out.kind = sent.kind;
                            task.on_tuple(
                                feed,
                                sent.hash(),
                                tuple.values,
                                out,
                                |bolt, cx, group| {
                                    self.check_group(entry, sent, group)?;
                                    self.execute_tuple(
                                        entry,
                                        &tuple,
                                        cx,
                                        bolt,
                                        shadow.as_deref_mut(),
                                    )
                                },
                            )?;
                        }
                    }
                    out.emitter.channels[channel].sent = queued;
                }
            }
            start = until;
            read.map_or(Ok(()), |read| self.check_read(task.table.as_deref(), read))?;
        }
        Ok(())
    }

    /// Records the watermarks that tuples saw, so that a later comparison treats the same tuples as
    /// late. `lost` is the highest watermark before a restart reset event time.
    ///
    /// A tuple whose event time is above both watermarks cannot be late. It is left out, unless the
    /// reference implementation reads watermarks.
    #[inline(always)]
    fn record_watermarks<'t>(
        &self,
        inputs: impl Iterator<Item = (&'t ExecutionEntry, &'t SentTuple)>,
        feed: &TaskInput<'_>,
        arena: &[Value],
        current: i64,
        lost: i64,
        recorded: &mut Vec<TupleWatermark>,
    ) {
        let time_field = feed.time_field.filter(|_| !self.reference_reads_watermarks());
        let highest = current.max(lost);
        for (entry, sent) in inputs {
            let values = sent.values(arena);
            let time = time_field.and_then(|field| values[field].as_int());
            if time.is_none_or(|time| time <= highest) {
                recorded.push(TupleWatermark::new(entry.root, sent.input, values, current, lost));
            }
        }
    }

    /// Checks that the engine updated the expected key group.
    #[inline(always)]
    fn check_group(
        &self,
        entry: &ExecutionEntry,
        sent: &SentTuple,
        expected: Option<u16>,
    ) -> CheckResult<()> {
        match expected == entry.group().map(|group| group.0) {
            true => Ok(()),
            false => Err(self.key_group_violation(entry, sent, expected)),
        }
    }

    /// Executes a tuple. `shadow` is a second copy of the bolt, which must produce the same result.
    #[inline(always)]
    fn execute_tuple(
        &self,
        entry: &ExecutionEntry,
        tuple: &Tuple<'_>,
        execution: &mut OracleExecution<'_, '_>,
        bolt: &mut dyn Bolt,
        shadow: Option<&mut ShadowBolt>,
    ) -> CheckResult<()> {
        execution.out.begin_input(entry.tuple(), entry.nondet_count);
        let describe = || {
            let input = &self.component.inputs[tuple.input];
            let from = entry.from.task().unwrap_or_default();
            tuple_step(from, input.stream, &input.grouping, tuple.values)
        };
        let shadow_result = shadow.and_then(|shadow| {
            let result = shadow.call(execution, &|bolt, cx| bolt.execute(tuple, cx));
            shadow.count_input();
            result
        });
        let Some(shadow_result) = shadow_result else {
            let outcome = execution.step(describe, |cx| bolt.execute(tuple, cx));
            return self.check_execution(entry, outcome, execution.out, execution.undeclared);
        };
        execution.begin_result();
        let outcome = execution.step(describe, |cx| bolt.execute(tuple, cx));
        let result = execution.take_result();
        self.check_execution(entry, outcome, execution.out, execution.undeclared)?;
        self.check_repeatable(entry, &result, &shadow_result)
    }

    /// Handles a watermark or idleness signal: fires the timers that are due, then forwards the
    /// change.
    #[cold]
    fn on_time_signal(
        &self,
        entry: &ExecutionEntry,
        values: &[Value],
        task: &mut BoltTask<'_>,
        shadow: Option<&mut ShadowBolt>,
        out: &mut OracleCollector<'_>,
    ) -> CheckResult<()> {
        let (component, topology) = (self.component, &self.dataflow.topology);
        out.begin_input(entry.tuple(), entry.nondet_count);
        let signal = values.first().unwrap_or(&Value::Null);
        (out.next_emission, out.emission_step) = (self.index.into(), component.parallelism.into());
        let before = watermark(component, task.operator_state);
        let Some(cell) = component
            .timing
            .watermark_slot
            .and_then(|slot| task.operator_state.get_mut(usize::from(slot)))
        else {
            return Ok(());
        };
        let merger = WatermarkMerger::new(topology, component, self.partitions);
        let from = entry.from.task().expect("the signal came on a channel from a task");
        let (new_watermark, idle) =
            merger.on_signal(cell, from, signal, component.timing.saves_watermark);
        out.watermark = watermark(component, task.operator_state);
        if new_watermark.is_some() {
            out.report_step(|| StepKind::Advance { from, mark: signal.clone() });
        }
        // A pending timer that the previous watermark had already passed means that the result of
        // an upstream timer arrived late.
        let has_timers = |id| topology.component(id).timing.timer_slot.is_some();
        if let Some(table) = &mut task.table
            && component.inputs.iter().any(|input| has_timers(input.from))
        {
            let groups =
                owned_groups(self.index, component.parallelism, out.emitter.assigner.groups);
            table.has_late_timer_input |= table.has_timer(TimeDomain::Event, before, groups);
        }
        let until = new_watermark.map(|new_watermark| (TimeDomain::Event, new_watermark));
        let (outcome, undeclared) = self.fire_timers(entry, until, None, task, shadow, out)?;
        if let Some(new_watermark) = new_watermark {
            out.emit_time_signal(Value::Int(new_watermark));
        }
        if let Some(idle) = idle {
            out.emit_time_signal(Value::Bool(!idle));
        }
        self.check_execution(entry, outcome, out, undeclared)
    }

    /// Re-executes a firing of processing-time timers, which a task triggers itself.
    #[cold]
    fn on_processing_timer(
        &self,
        entry: &ExecutionEntry,
        task: &mut BoltTask<'_>,
        shadow: Option<&mut ShadowBolt>,
        out: &mut OracleCollector<'_>,
    ) -> CheckResult<()> {
        out.begin_input(entry.tuple(), entry.nondet_count);
        out.kind = ElementKind::Tuple;
        if self.component.is_hosted() {
            let outcome = task.bolt.on_tick(&mut Execution::new(out, None, task.operator_state));
            return self.check_execution(entry, outcome, out, None);
        }
        let wall_clock = out.next_nondet();
        let until = self.component.timing.fires_until((wall_clock / 1_000_000) as i64);
        let until = Some((TimeDomain::Processing, until));
        let (outcome, undeclared) =
            self.fire_timers(entry, until, Some(wall_clock), task, shadow, out)?;
        self.check_execution(entry, outcome, out, undeclared)
    }

    /// Fires the timers up to `until`, in order. `wall_clock` is the clock reading, if there was
    /// one. Returns the outcome and any undeclared cell that was written, unless `shadow` differs.
    fn fire_timers(
        &self,
        entry: &ExecutionEntry,
        until: Option<(TimeDomain, i64)>,
        mut wall_clock: Option<u64>,
        task: &mut BoltTask<'_>,
        mut shadow: Option<&mut ShadowBolt>,
        out: &mut OracleCollector<'_>,
    ) -> CheckResult<(Outcome, Option<u16>)> {
        let groups = out.emitter.assigner.groups;
        let owned = owned_groups(self.index, self.component.parallelism, groups);
        let (mut outcome, mut undeclared) = (Ok(()), None);
        let input_kind = out.kind;
        while let Some((domain, until)) = until
            && outcome.is_ok()
        {
            let fired = task.on_next_timer(domain, until, owned.clone(), out, |bolt, cx, timer| {
                if domain == TimeDomain::Event {
                    cx.out.kind = ElementKind::TimerResult(timer.at);
                }
                cx.clock = wall_clock;
                let describe =
                    || (StepKind::Timer { domain, at: timer.at }, Some(timer.key.to_vec()));
                let shadow_result = shadow
                    .as_mut()
                    .and_then(|shadow| shadow.call(cx, &|bolt, cx| bolt.on_timer(timer, cx)));
                if shadow_result.is_some() {
                    cx.begin_result();
                }
                outcome = cx.step(describe, |cx| bolt.on_timer(timer, cx));
                (undeclared, wall_clock) = (undeclared.or(cx.undeclared), cx.clock);
                shadow_result.map(|shadow_result| (cx.take_result(), shadow_result))
            });
            let Some(results) = fired else { break };
            if let Some((result, shadow_result)) = results.filter(|_| outcome.is_ok()) {
                self.check_repeatable(entry, &result, &shadow_result)?;
            }
        }
        out.kind = input_kind;
        Ok((outcome, undeclared))
    }

    /// Checks that a state read returned the row that the oracle has now.
    fn check_read(&self, table: Option<&OracleTable>, read: &StateRead) -> CheckResult<()> {
        match table.map(|table| table.row_fingerprint(read.hash, read.key)) {
            Some(row) if row == read.row => Ok(()),
            _ => Err(self.read_violation(read)),
        }
    }

    /// Whether the topology's reference implementation, which computes the result from the whole
    /// input at once, needs the watermark that each tuple saw.
    fn reference_reads_watermarks(&self) -> bool {
        self.dataflow.topology.whole_input().is_some_and(|reference| reference.reads_watermarks())
    }

    /// Splits off the leading executions of `rest` that share a sender and input, and checks that
    /// they match the next tuples on that channel. Returns the executions, the channel, and their
    /// start index in the channel.
    fn receive<'e>(
        &self,
        channels: &mut [OracleChannel],
        rest: &mut &'e [ExecutionEntry],
    ) -> CheckResult<(&'e [ExecutionEntry], usize, usize)> {
        let first = &rest[0];
        let channel = |from| self.dataflow.channel(from, self.component, self.index);
        let Some(channel) = first.from.task().and_then(channel) else {
            return Err(self.channel_violation(&OracleChannel::default(), first));
        };
        let OracleChannel { sent, next, .. } = &mut channels[channel];
        let (first_tuple, expected) = (*next, &sent[*next..]);
        #[expect(clippy::disallowed_methods, reason = "the address is only a hint for the cache")]
        let is_match = |(entry, sent): &(&ExecutionEntry, &SentTuple)| {
            // Both lists were written long ago and have left the CPU cache. Prefetch the elements
            // that the next calls will read.
            prefetch(std::ptr::from_ref::<ExecutionEntry>(entry).wrapping_add(32));
            prefetch(std::ptr::from_ref::<SentTuple>(sent).wrapping_add(32));
            entry.from == first.from
                && sent.input == expected[0].input
                && entry.tuple() == sent.tuple()
        };
        let batch;
        (batch, *rest) = rest.split_at(rest.iter().zip(expected).take_while(is_match).count());
        if batch.is_empty() {
            return Err(self.channel_violation(&channels[channel], first));
        }
        *next += batch.len();
        Ok((batch, channel, first_tuple))
    }
}
