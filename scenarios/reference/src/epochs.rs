//! The oracle for jobs with barrier checkpoints. An epoch is the interval between two completed
//! checkpoints.
//!
//! The oracle re-executes the user's spouts and bolts in the order in which tasks consumed their
//! inputs. A task's *cut* is the point in that order at which it took its snapshot, and a `Root` is
//! the position of an input record. The oracle verifies:
//!
//! * Records are read in log order from the last checkpoint on, and every channel is FIFO, without
//!   gaps or additions (`legal-order`). A spout may skip the dead letters of a queue.
//! * A completed checkpoint contains exactly the tuples sent before it, either executed or in
//!   flight, in order (`consistent-cut`).
//! * Keyed state and outputs equal those of the re-execution (`state-equals-oracle`,
//!   `output-equals-oracle`).
//! * State or outputs that the topology declares commutative finally equal those of a different
//!   order of the input.
//!
//! Left to other checks:
//!
//! * The values of in-flight tuples matter only after a restore. Their effects are then compared
//!   with the next checkpoint (`state-equals-oracle`, `output-equals-oracle`).
//! * A generation that completes no checkpoint must commit nothing (`visible-only-when-complete`).
//!   The steps of its built-in operators are audited (`operator-equals-specification`).
//!
//! Code that reads the clock or random numbers has no result to compare in another order. After the
//! first violation in a re-execution, the oracle disables itself, because it cannot know which
//! results to expect. It still checks the spouts and bolts that the violation cannot affect.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use serde::Serialize;
use stormglass_api::ids::{
    CheckpointId, ComponentId, Generation, KeyGroup, Partition, Root, TaskId,
};
use stormglass_api::log::{InputLog, PartitionLog};
use stormglass_api::state::cell::CellKind;
use stormglass_api::time::{BEGINNING, END, TimeDomain};
use stormglass_api::topology::{Component, ComponentKind, SourceKind};
use stormglass_api::value::Value;
use stormglass_cluster::observation::Observation;
use stormglass_sim::hash;
use stormglass_verdict::finding::Finding;
use stormglass_verdict::pending::Pending;
use stormglass_verdict::report::Findings;

use crate::dataflow::{Dataflow, owned_groups, owner};
use crate::event_time::{LateEntry, SpoutWatermarks, watermark};
use crate::executor::ComponentState;
use crate::expected_outputs::{EpochWrites, ExpectedOutputs};
use crate::grouping::GroupingRouter;
use crate::history::History;
use crate::keyed_state::encode_values_at;
use crate::order_free::{OrderedRun, ReferenceStart, ReorderedEvaluator, TupleWatermarks};
use crate::results::SinkResults;
use crate::user_code::UserCode;

mod collector;
mod epoch;
mod in_flight;
mod repeatability;
mod uncommitted;
mod upgrade;
mod violations;
mod wrong_state;

/// Holds the expected state as of the last completed checkpoint.
#[derive(Clone, Debug)]
pub struct Oracle {
    dataflow: Arc<Dataflow>,
    log: InputLog,
    /// By component.
    pub states: Vec<ComponentState>,
    /// By component, then partition: the next record to read; empty unless a spout.
    pub positions: Vec<Vec<u64>>,
    /// The positions at which the state was empty. Empty unless the job has started from offsets.
    pub first_positions: Vec<Vec<u64>>,
    /// By component: records that a queue has removed, so that the spout may skip them.
    pub removed: Vec<BTreeSet<Root>>,
    /// By component: the removed records that the spout has skipped.
    skipped: Vec<BTreeSet<Root>>,
    /// By component: the watermark generator; `None` unless it is a spout that emits watermarks.
    spout_watermarks: Vec<Option<SpoutWatermarks>>,
    /// By component: the watermarks that its inputs saw, if results are compared by event time.
    pub watermarks: TupleWatermarks,
    /// Tuples that bolts reported as late.
    pub late: Vec<LateEntry>,
    /// By task: the highest watermark that a restart has reset.
    lost_watermarks: Vec<i64>,
    /// By task.
    instances: Vec<TaskInstance>,
    generation: Generation,
    /// In-flight tuples of the last completed checkpoint.
    in_flight: Vec<in_flight::InFlightTuple>,
    /// Outputs that are yet to become visible.
    pub outputs: ExpectedOutputs,
    /// Expected writes of non-transactional sinks in the last evaluated epoch.
    pub direct_writes: Vec<EpochWrites>,
    /// By component: accumulated sink outputs, if they are compared with another computation.
    pub results: Vec<SinkResults>,
    /// Evaluation of each epoch in reverse order, if the topology declares its state commutative.
    pub reversed: Option<Box<ReorderedEvaluator>>,
    /// Evaluation of each epoch by partition, while its records are still parsed. Only for a large
    /// query without state; other jobs are evaluated at the end.
    by_partition: Option<Box<ReorderedEvaluator>>,
    /// Whether the oracle has stopped expecting results, and adopts the reported spout offsets.
    pub is_disabled: bool,
    /// The components whose re-execution has failed, those downstream of them, and then all sinks.
    /// If there are any, a disabled oracle still evaluates the others.
    abandoned: BTreeSet<ComponentId>,
    /// Whether the job has started from the state of a different job.
    pub is_upgraded: bool,
    /// Set after a start from the state of a different or drained job.
    pub reference_start: Option<Arc<ReferenceStart>>,
    /// Whether the job stopped early. It is then compared with a reference run whose input ends at
    /// the stop.
    pub is_cut_at_stop: bool,
    /// Whether a task may save single rows instead of its key groups.
    pub saves_rows: bool,
    scratch: epoch::Scratch,
}

/// State of a task that lasts for one generation: its user code and routing state.
#[derive(Clone, Debug, Default)]
struct TaskInstance {
    code: Option<UserCode>,
    /// Second copy of the bolt, for the repeatability check.
    shadow: Option<repeatability::ShadowBolt>,
    /// By outlet of its component.
    routers: Vec<GroupingRouter>,
}

impl Oracle {
    /// Creates an oracle at the start of the log, with empty state.
    pub fn new(dataflow: Arc<Dataflow>, log: InputLog) -> Self {
        let topology = Arc::clone(&dataflow.topology);
        let time = |c: &Component| c.timing.source.is_some().then(|| SpoutWatermarks::new(c, &log));
        Oracle {
            lost_watermarks: vec![BEGINNING; usize::from(topology.tasks()) + 1],
            states: ComponentState::all(&topology),
            positions: topology.components().iter().map(|c| initial_offsets(c, &log)).collect(),
            first_positions: Vec::new(),
            skipped: vec![BTreeSet::new(); topology.components().len()],
            removed: vec![BTreeSet::new(); topology.components().len()],
            spout_watermarks: topology.components().iter().map(time).collect(),
            instances: vec![TaskInstance::default(); usize::from(topology.tasks()) + 1],
            generation: Generation(0),
            in_flight: Vec::new(),
            outputs: ExpectedOutputs::default(),
            direct_writes: Vec::new(),
            watermarks: vec![Vec::new(); topology.components().len()],
            late: Vec::new(),
            results: vec![SinkResults::default(); topology.components().len()],
            reversed: topology
                .is_commutative()
                .then(|| Box::new(ReorderedEvaluator::new(&dataflow))),
            by_partition: None,
            is_disabled: false,
            abandoned: BTreeSet::new(),
            is_upgraded: false,
            reference_start: None,
            is_cut_at_stop: false,
            saves_rows: false,
            scratch: epoch::Scratch::default(),
            dataflow,
            log,
        }
    }

    /// Keeps checksums instead of sink results, to save memory. That also suffices for the table of
    /// a query: if necessary, a second run compares its rows with the batch result.
    pub fn keep_only_checksums(&mut self, is_query: bool) {
        let topology = Arc::clone(&self.dataflow.topology);
        for sink in topology.sinks() {
            self.results[usize::from(sink.id.0)] = SinkResults::checksums(&topology, sink);
        }
        if !is_query {
            return;
        }
        let keeps_table =
            |sink: &Component| self.results[usize::from(sink.id.0)].rows_checksum.is_none();
        self.dataflow = Arc::new(Dataflow::with_tables(Arc::clone(&topology), &keeps_table));
        if topology.has_commutative_outputs()
            && !topology.components().iter().any(Component::has_state)
        {
            let pass = ReorderedEvaluator::new(&self.dataflow).with_sinks().like(&self.results);
            self.by_partition = Some(Box::new(pass));
        }
    }

    /// Returns, by partition, the highest offset that any spout has reached.
    pub fn max_offsets(&self) -> Vec<u64> {
        let partitions = self.positions.iter().map(Vec::len).max().unwrap_or(0);
        let offsets =
            |partition| self.positions.iter().filter_map(move |offsets| offsets.get(partition));
        (0..partitions).map(|partition| offsets(partition).copied().max().unwrap_or(0)).collect()
    }

    /// Copies the checkpointed state of another oracle, except the event time of spouts.
    fn restore(&mut self, from: &Oracle) {
        self.states.clone_from(&from.states);
        self.positions.clone_from(&from.positions);
        self.first_positions.clone_from(&from.first_positions);
        self.skipped.clone_from(&from.skipped);
        self.watermarks.clone_from(&from.watermarks);
        self.late.clone_from(&from.late);
        self.in_flight.clone_from(&from.in_flight);
        self.results.clone_from(&from.results);
        self.reversed.clone_from(&from.reversed);
    }

    /// Continues the oracle of a previous run. Operator state is redistributed if a component's
    /// parallelism has changed.
    pub fn inherit(&mut self, from: &Oracle) {
        self.restore(from);
        if from.is_disabled {
            self.in_flight.clear();
        }
        // The queues of the new run hold all records again.
        for ((removed, before), next) in
            self.removed.iter_mut().zip(&from.removed).zip(&from.positions)
        {
            let is_skipped = |root: &&Root| root.offset() < next[usize::from(root.partition().0)];
            removed.extend(before.iter().filter(is_skipped));
        }
        for (time, from) in self.spout_watermarks.iter_mut().zip(&from.spout_watermarks) {
            if let (Some(time), Some(from)) = (time, from) {
                time.inherit(from);
            }
        }
        if let Some(reversed) = &mut self.reversed {
            reversed.dataflow = Arc::clone(&self.dataflow);
        }
        self.is_disabled |= from.is_disabled;
        self.is_upgraded = from.is_upgraded;
        self.reference_start.clone_from(&from.reference_start);
        for (component, state) in self.dataflow.topology.components().iter().zip(&mut self.states) {
            let tasks = usize::from(component.parallelism);
            if state.tasks.len() != tasks {
                state.tasks = (0..tasks)
                    .map(|index| redistribute(component, &state.tasks, index, tasks))
                    .collect();
            }
            let Some(slot) = component.timing.watermark_slot else { continue };
            for cells in &mut state.tasks {
                super::event_time::activate_channels(&mut cells[usize::from(slot)]);
            }
        }
    }

    /// Lets sources end their partitions early, as a stop with draining does.
    pub fn allow_drain(&mut self) {
        self.spout_watermarks.iter_mut().flatten().for_each(SpoutWatermarks::allow_drain);
    }

    /// Returns a source whose final watermark no checkpoint covers. Offsets cannot show this,
    /// because a source with empty partitions emits the watermark without a record.
    pub fn pending_final_watermark(&self) -> Option<Pending> {
        let mut spouts = self.dataflow.topology.components().iter().zip(&self.spout_watermarks);
        let task = spouts
            .find_map(|(spout, time)| spout.tasks().nth(time.as_ref()?.unfinished_task()?))?;
        // A source may not see the end if the last record was removed.
        let ends = !self.log.is_unbounded && !self.has_removed_input();
        (!self.is_disabled && ends).then_some(Pending::EndOfInput { task })
    }

    /// Returns the keys that have a processing-time timer in the last completed checkpoint.
    pub fn keys_awaiting_clock(&self, bolt: &Component) -> Vec<Vec<Value>> {
        let table = self.states[usize::from(bolt.id.0)].table.as_ref();
        table.map_or(Vec::new(), |table| table.keys_with_timer_in(TimeDomain::Processing))
    }

    /// Returns the removed records that have no effect on the last completed checkpoint.
    pub fn unread_records(&self, spout: &Component) -> BTreeSet<Root> {
        let id = usize::from(spout.id.0);
        let is_ahead =
            |root: &&Root| root.offset() >= self.positions[id][usize::from(root.partition().0)];
        self.removed[id].iter().filter(is_ahead).chain(&self.skipped[id]).copied().collect()
    }

    /// Returns the lowest watermark among the bolts upstream of a sink, once checkpoints cover the
    /// whole log.
    pub fn watermark_before(&self, sink: &Component) -> i64 {
        if !self.log.is_unbounded && !self.has_removed_input() && !self.is_cut_at_stop {
            return END;
        }
        self.dataflow.upstream(sink).flat_map(|bolt| self.watermarks_of(bolt)).fold(END, i64::min)
    }

    /// Returns the highest watermark that each task has reached; none without event time.
    fn watermarks_of(&self, bolt: &Component) -> Vec<i64> {
        let tasks = bolt.tasks().zip(&self.states[usize::from(bolt.id.0)].tasks);
        let timed = tasks.filter(|_| bolt.timing.watermark_slot.is_some());
        Vec::from_iter(timed.map(|(task, cells)| {
            watermark(bolt, cells).max(self.lost_watermarks[usize::from(task.0)])
        }))
    }

    /// Whether a bolt has ended ahead of an idle bolt with timers, whose results would now be late.
    fn has_overtaken_timers(&self, bolt: &Component) -> bool {
        let with_timers =
            self.dataflow.upstream(bolt).filter(|bolt| bolt.timing.timer_slot.is_some());
        let lowest = with_timers.flat_map(|other| self.watermarks_of(other)).fold(END, i64::min);
        self.watermarks_of(bolt).iter().any(|watermark| *watermark > lowest)
    }

    /// Returns the final state and results of the run, for comparison with another order of the
    /// input.
    pub fn ordered_run(&self) -> OrderedRun<'_> {
        let topology = &self.dataflow.topology;
        let waiting = topology.sinks().filter(|sink| self.watermark_before(sink) < END);
        let unread = |component: &Component| {
            &self.unread_records(component) | &self.records_outside_deployments(component)
        };
        OrderedRun {
            start: self.reference_start.clone(),
            reversed: self.reversed.as_deref(),
            by_partition: self.by_partition.as_deref(),
            state: &self.states,
            results: &self.results,
            watermarks: &self.watermarks,
            unread: topology.components().iter().map(unread).collect(),
            overtaking: Vec::from_iter(
                topology.components().iter().map(|bolt| {
                    self.watermark_before(bolt) < END && self.has_overtaken_timers(bolt)
                }),
            ),
            waiting_sinks: waiting.map(|sink| sink.id).collect(),
        }
    }

    /// Whether a queue has removed any input record, for example as a dead letter.
    pub fn has_removed_input(&self) -> bool {
        self.removed.iter().any(|records| !records.is_empty())
    }

    /// Starts a new generation from the last completed checkpoint. Resets user code and routing
    /// state, and also event time unless checkpoints save it.
    pub fn on_granted(&mut self, history: &History, saves_event_time: bool) {
        self.generation = history.generation();
        if !saves_event_time {
            self.reset_event_time(history);
        }
        let topology = &self.dataflow.topology;
        for (task, instance) in
            self.instances.iter_mut().enumerate().filter(|(task, _)| !history.is_spared(*task))
        {
            // After two restarts in a row, only the survivor of the first has the old fields.
            let earlier =
                instance.shadow.take().and_then(repeatability::ShadowBolt::surviving_again);
            let shadow = earlier
                .or_else(|| instance.code.take().and_then(repeatability::ShadowBolt::survivor))
                .filter(|_| !topology.component_of(TaskId(task as u16)).is_best_effort);
            *instance = TaskInstance { shadow, ..TaskInstance::default() };
        }
    }
    /// Resets event time. Keeps the highest watermark, to detect windows that reopen.
    fn reset_event_time(&mut self, history: &History) {
        // Watermarks are broadcast, so the tasks of a component with event time are one region.
        let components = self.dataflow.topology.components().iter();
        for component in
            components.filter(|component| !history.is_spared(component.first_task.0.into()))
        {
            if let Some(watermarks) = &mut self.spout_watermarks[usize::from(component.id.0)] {
                watermarks.reset();
            }
            let Some(slot) = component.timing.watermark_slot else { continue };
            let state = &mut self.states[usize::from(component.id.0)];
            for (task, cells) in component.tasks().zip(&mut state.tasks) {
                let now = watermark(component, cells);
                let cell = &mut cells[usize::from(slot)];
                // A bolt that saves its watermark keeps that, and loses only the state of its
                // channels.
                if component.timing.saves_watermark && *cell != Value::Null {
                    *cell = Value::List(Arc::new(vec![Value::Int(now)]));
                    continue;
                }
                *cell = Value::Null;
                let lost = &mut self.lost_watermarks[usize::from(task.0)];
                *lost = now.max(*lost);
                if let Some(table) = &mut state.table {
                    let table = Arc::make_mut(table);
                    table.lost_watermark = table.lost_watermark.max(now);
                }
            }
        }
    }

    /// Returns the windows that reopened because event time was reset.
    pub fn reopened_windows(&self) -> Vec<ReopenedWindow> {
        let tables = self.dataflow.topology.components().iter().zip(&self.states);
        let windows = tables.flat_map(|(component, state)| {
            let refired = state.table.iter().flat_map(|table| &table.refired_timers);
            refired.map(|(time, key)| ReopenedWindow {
                component: component.name.to_string(),
                key: key.iter().map(Value::to_string).collect::<Vec<_>>().join(", "),
                time: *time,
            })
        });
        windows.collect()
    }

    /// Rolls back to the state of an earlier checkpoint, because `lost` is unreadable.
    pub fn roll_back(&mut self, to: &Oracle, lost: CheckpointId) {
        // The lost checkpoint has allowed queues to remove the records that it covered.
        for spout in self.dataflow.topology.spouts() {
            let id = usize::from(spout.id.0);
            let ranges = (0..).map(Partition).zip(to.positions[id].iter().zip(&self.positions[id]));
            if spout.source.kind != SourceKind::Log {
                for (partition, (from, until)) in ranges {
                    self.removed[id]
                        .extend((*from..*until).map(|offset| Root::new(partition, offset)));
                }
            }
        }
        self.restore(to);
        self.lost_watermarks.clone_from(&to.lost_watermarks);
        self.spout_watermarks.clone_from(&to.spout_watermarks);
        self.instances.fill_with(TaskInstance::default);
        self.outputs.drop_checkpoint(lost);
    }
    /// Stops evaluating, because the expected state is no longer known.
    pub fn disable(&mut self) {
        self.is_disabled = true;
        self.abandoned.clear();
    }

    /// Stops evaluating, and frees the rows that only a verdict needs. Processing-time timers are
    /// kept, because they decide when the run ends.
    pub fn disable_and_release(&mut self) {
        self.disable();
        self.results.fill_with(SinkResults::default);
        for state in &mut self.states {
            state
                .table
                .take_if(|table| table.keys_with_timer_in(TimeDomain::Processing).is_empty());
        }
    }

    /// Evaluates the epoch that a completed checkpoint ends, and compares the resulting state.
    pub fn on_checkpoint_completed(
        &mut self,
        checkpoint: CheckpointId,
        history: &History,
        findings: &mut Findings,
    ) {
        let at = findings.now;
        if !self.is_disabled || !self.abandoned.is_empty() {
            let expected = findings.expected.as_deref_mut();
            let expected = expected.filter(|steps| steps.has_room() && !self.is_disabled);
            for violation in self.evaluate(checkpoint, history, at, expected) {
                findings.raise(violation);
            }
            self.compare_operator_state(checkpoint, history, findings);
            self.compare_keyed_state(checkpoint, history, findings);
            self.explain_state(checkpoint, findings);
        }
        if self.is_disabled {
            self.adopt_offsets(checkpoint, history);
        } else if let Some(pass) = &mut self.by_partition {
            let covered = |at: usize| self.positions.iter().filter_map(|next| next.get(at)).min();
            pass.run_until(&self.log, &|at| covered(at).copied().unwrap_or(0));
        }
    }

    /// Adopts the spout offsets that the engine reported. Used while the oracle is disabled.
    fn adopt_offsets(&mut self, checkpoint: CheckpointId, history: &History) {
        for component in self.dataflow.topology.components() {
            let positions = &mut self.positions[usize::from(component.id.0)];
            for task in component.tasks() {
                let reported = history
                    .task(task)
                    .into_iter()
                    .flat_map(|history| history.positions(checkpoint));
                for next in reported {
                    let partition = usize::from(next.partition().0);
                    if partition < positions.len()
                        && reader_task(component, partition) == Some(task)
                    {
                        positions[partition] = next.offset();
                    }
                }
            }
        }
    }

    /// Compares the key count and fingerprint of each key group in a checkpoint with the oracle's
    /// tables, and reports a non-empty group that no task has saved.
    fn compare_keyed_state(
        &mut self,
        checkpoint: CheckpointId,
        history: &History,
        findings: &mut Findings,
    ) {
        let dataflow = &self.dataflow;
        for (component, state) in dataflow.topology.components().iter().zip(&mut self.states) {
            let table = state.table.as_mut().filter(|_| !self.abandoned.contains(&component.id));
            let Some(table) = table.map(Arc::make_mut) else { continue };
            let subject = || dataflow.subject_of(component.id);
            // The groups that no task has reported yet, and the number of keys in them.
            let mut missing = vec![true; usize::from(table.group_count())];
            let mut unmatched_keys = table.key_count();
            let groups = dataflow.topology.max_parallelism();
            let reports = (0..).zip(component.tasks()).flat_map(|(index, task)| {
                let cuts = history
                    .task(task)
                    .into_iter()
                    .flat_map(|task_history| task_history.group_cuts(checkpoint));
                cuts.map(move |cuts| (index, task, cuts))
            });
            for (index, task, cuts) in reports {
                let owned = owned_groups(index, component.parallelism, groups);
                for &cut in &cuts.groups {
                    let (KeyGroup(group), keys, found) = cut;
                    let (expected_keys, expected) = table.group_fingerprint(group);
                    if let Some(missing) = missing.get_mut(usize::from(group)) {
                        unmatched_keys -=
                            if std::mem::take(missing) { expected_keys as usize } else { 0 };
                    }
                    if !owned.contains(&group) || (expected_keys, expected) != (keys, found) {
                        let index = owner(group, component.parallelism, groups);
                        let owner = TaskId(component.first_task.0 + index);
                        let finding = Finding::KeyGroupDiffers {
                            task,
                            owner,
                            group,
                            checkpoint,
                            keys,
                            found,
                            expected_keys,
                            expected,
                        };
                        findings.report(subject(), finding, [cuts.witness(cut)]);
                    }
                }
            }
            if self.saves_rows || unmatched_keys == 0 {
                continue;
            }
            let lost = (0..table.group_count())
                .find(|group| missing[usize::from(*group)] && !table.is_empty(*group));
            if let Some(group) = lost {
                let (component, (keys, _)) = (component.id, table.group_fingerprint(group));
                let finding = Finding::KeyGroupMissing { component, group, checkpoint, keys };
                findings.report(subject(), finding, []);
            }
        }
    }

    /// Compares the operator and broadcast state of each task.
    fn compare_operator_state(
        &self,
        checkpoint: CheckpointId,
        history: &History,
        findings: &mut Findings,
    ) {
        let tasks = (1..).map(TaskId).zip(self.states.iter().flat_map(|state| &state.tasks));
        for (task, cells) in tasks.filter(|(_, cells)| !cells.is_empty()) {
            if self.abandoned.contains(&self.dataflow.topology.component_of(task).id) {
                continue;
            }
            let expected = row_fingerprint(cells);
            let mut events = history
                .task(task)
                .into_iter()
                .flat_map(|history| history.snapshot_events(checkpoint));
            let reported = events.find_map(|seen| match seen.observation {
                Observation::OperatorCut { print, .. } => Some((print, *seen)),
                _ => None,
            });
            let found = reported.map(|(print, _)| print);
            if found != Some(expected) {
                let finding = Finding::OperatorStateDiffers { task, checkpoint, found, expected };
                let witness = reported.map(|(_, seen)| seen);
                findings.report(self.dataflow.subject(task), finding, witness);
            }
        }
    }
}

/// Returns the checksum of a row's encoding: a 16-bit count, then each value.
fn row_fingerprint(row: &[Value]) -> u64 {
    let mut out = Vec::new();
    let end = encode_values_at(row, &mut out, 0);
    hash::checksum(&out[..end])
}

/// Returns the operator state of task `index` after rescaling. List elements are distributed round
/// robin, starting with those of the first task. Broadcast state is copied.
fn redistribute(
    component: &Component,
    rows: &[Vec<Value>],
    index: usize,
    tasks: usize,
) -> Vec<Value> {
    let mut state = vec![Value::Null; component.operator_cells.len()];
    for (slot, (cell, value)) in component.operator_cells.iter().zip(&mut state).enumerate() {
        if cell.kind == CellKind::Broadcast {
            *value =
                rows.get(index % rows.len().max(1)).map_or(Value::Null, |row| row[slot].clone());
            continue;
        }
        let (mut position, mut assigned) = (0, Vec::new());
        for row in rows {
            let Value::List(elements) = &row[slot] else { continue };
            for element in elements.iter() {
                if position % tasks == index {
                    assigned.push(element.clone());
                }
                position += 1;
            }
        }
        if !assigned.is_empty() {
            *value = Value::List(Arc::new(assigned));
        }
    }
    state
}

/// Returns the task of a spout that reads a partition, or `None` if the spout does not
/// read that topic.
pub fn reader_task(component: &Component, partition: usize) -> Option<TaskId> {
    let Range { start, end } = component.partitions;
    (usize::from(start)..usize::from(end)).contains(&partition).then(|| {
        let index = (partition - usize::from(start)) % usize::from(component.parallelism);
        TaskId(component.first_task.0 + index as u16)
    })
}

/// Returns a spout's initial offset in each partition: 0, or the end if it does not read the
/// partition. Empty for other components.
fn initial_offsets(component: &Component, log: &InputLog) -> Vec<u64> {
    let ComponentKind::Spout(_) = component.kind else { return Vec::new() };
    let initial_offset =
        |(partition, log): (usize, &PartitionLog)| match reader_task(component, partition) {
            None => log.len(),
            Some(_) => 0,
        };
    log.partitions.iter().enumerate().map(initial_offset).collect()
}

/// A closed window that reopened after a restart, or another timer that fired although its time had
/// passed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ReopenedWindow {
    /// Name of the bolt that has the window.
    pub component: String,
    /// The key, its values separated by commas.
    pub key: String,
    /// Last millisecond of the window, since 1970.
    #[serde(rename = "time_ms")]
    pub time: i64,
}
