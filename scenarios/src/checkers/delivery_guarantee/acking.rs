//! Verifies, if the job uses acking and stateful bolts instead of barriers:
//!
//! * Every record before a committed offset is in the committed state of every keyed component,
//!   with all updates of its last delivery, and was published by every sink, unless its tree ended
//!   earlier (`no-loss`).
//! * A transaction is committed only after every keyed task has prepared it (`consistent-cut`).
//! * A task starts with, and rolls back to, the last committed state (`restore-latest`). Remote
//!   state is compared row by row, when it is used.
//! * No tree times out before the message timeout (`no-early-timeout`).
//! * A source has no more pending records than allowed (`pending-limit`).
//! * A record is read once per generation, by one task, unless its tree fails, a queue redelivers
//!   it, or a consumer group assigns its partition anew (`read-once`).
//!
//! Duplicate updates and outputs are allowed, and counted.
//!
//! With acking alone, state is never committed: every execution at a keyed component counts as an
//! effect, and updates that are lost with their worker are counted as lost. Under at-most-once, no
//! record may ever be read again (`read-once`), and records without an effect are counted as lost.
//!
//! If state is rebuilt from the input, sources must start early enough (`restore-latest`), and the
//! final state must include every record read since then (`no-loss`). Earlier records are counted
//! as lost.
//!
//! Unanchored tuples and their descendants may be lost.
//!
//! Does not verify: order, which is not guaranteed; values, or children of a record that were never
//! executed. The audit checks these for built-in operators, and `whole_input` for rows that no
//! replay reaches. After a tree has failed, a component downstream of a stateful bolt need only
//! have some effect of the record. The same holds downstream of a component that has read a clock
//! or a random number for that record.
//!
//! A tuple is identified by its `root`, the input record that it stems from, and its `child` number
//! within that record's tuple tree.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_api::ids::{
    CheckpointId, Child, ComponentId, Generation, Partition, Root, Sender, TaskId,
};
use stormglass_api::topology::{Component, SourceKind};
use stormglass_api::value::fingerprint;
use stormglass_cluster::model::state_transaction::TransactionPhase;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::acking::{AckingEvent, StateVersionChange};
use stormglass_cluster::observation::input::InputEvent;
use stormglass_cluster::observation::queue::QueueBrokerEvent;
use stormglass_format::scenario::{Guarantee, RecoveryMechanism};
use stormglass_reference::dataflow::Dataflow;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::{ClusterFinding, Finding, Invariant};
use stormglass_verdict::pending::Pending;
use stormglass_verdict::report::{CheckedEvent, Findings};

use super::mechanism::RecoveryChecker;
use super::message_counts::MessageCounts;
use crate::checkers::checker::{FaultEffects, RunDescription};
use crate::checkers::deadlines::Deadlines;
use crate::checkers::delivery_guarantee::record_sets::{
    RecordEffects, RecordSet, TupleSet, count_duplicates,
};
use crate::outcome::DuplicateFacts;
use crate::outcome::journal::SpoutTuple;

mod replayed;
mod required_tuples;
#[cfg(test)]
mod tests;

use replayed::ReplayTracker;
use required_tuples::RequiredTuples;

#[derive(Clone, Debug)]
pub(crate) struct AckingChecker {
    dataflow: Arc<Dataflow>,
    commits_state: bool,
    /// Whether records may be lost and must not be read twice.
    at_most_once: bool,
    /// `Some` if state is rebuilt from the input.
    replay: Option<ReplayTracker>,
    deadlines: Deadlines,
    message_timeout: Span,
    generation: Generation,
    /// By task.
    tasks: Vec<TaskUpdates>,
    /// By component.
    effects: Vec<ComponentEffects>,
    committed_version: Option<CheckpointId>,
    /// Fingerprint of each task's state at each prepared version, and of its initial state
    /// (`None`).
    fingerprints: BTreeMap<(TaskId, Option<CheckpointId>), u64>,
    /// With remote state: fingerprint of each committed row, by task and key.
    committed_rows: BTreeMap<(TaskId, u64), u64>,
    committed_offsets: SortedMap<(ComponentId, Partition), u64>,
    /// Records, by spout, that a new subprocess must acknowledge again, with the generation in
    /// which it started. The broker does not report an offset that is committed again.
    restarted_records: BTreeMap<(u16, Root), Generation>,
    /// The tuple that each record of a shell spout carries. A record that is read again can carry
    /// another one, and a replay can travel on any record.
    carried: BTreeMap<Root, SpoutTuple>,
    messages: MessageCounts,
    /// Records, by spout, that were read in this generation and have not failed.
    already_read: BTreeSet<(u16, Root)>,
    /// In shared queues: the number of deliveries of each record that have not been read yet.
    delivered: BTreeMap<(u16, Root), u32>,
    /// In consumer groups: the partitions that each task owns, with the offsets that it has read
    /// since their assignment and that have not failed.
    assigned: SortedMap<(TaskId, Partition), BTreeSet<u64>>,
    dead_letters: SortedMap<ComponentId, BTreeSet<Root>>,
    /// The task and the time of the last read of each record that its spout has not acknowledged.
    /// In a consumer group, a record can move to another task.
    read_times: BTreeMap<(u16, Root), (TaskId, Instant)>,
    /// By source task: the number of pending records that were read in this generation.
    pending: Vec<u64>,
    max_pending: u32,
    required: RequiredTuples,
    has_untracked_tuples: bool,
    /// By component: the tuples that are reported as late, until their update of state is observed.
    late_reports: BTreeSet<(u16, Root, Child)>,
    /// Tasks of replaced generations that have filtered out a record, each with its unused streams.
    /// They count once the tuple tree is acked, because the record is then not read again.
    stale_filters: BTreeMap<(Generation, Root), Vec<(TaskId, u16)>>,
    /// Task and record of the latest execution. The `Answered` observations that follow it report
    /// the clock values and random numbers that it has read.
    last_execution: Option<(TaskId, Root)>,
    /// By component: see [`required_tuples::deterministic_components`].
    is_deterministic: Vec<bool>,
    /// By component: see [`required_tuples::id_shifts`].
    id_shifts: Vec<BTreeSet<u32>>,
    /// By partition: the number of records.
    ends: Vec<u64>,
}

/// Uncommitted updates of a keyed task.
#[derive(Clone, Debug, Default)]
struct TaskUpdates {
    updates: Vec<Update>,
    prepared: Option<(CheckpointId, Vec<Update>)>,
    /// With remote state: fingerprint of each prepared row, by key.
    prepared_rows: BTreeMap<u64, u64>,
    /// Number of updates in the task's state, if the mechanism does not commit state.
    in_memory: u64,
    /// Whether the task keeps its state from the previous generation.
    keeps_state: bool,
}

/// An update of keyed state.
#[derive(Clone, Copy, Debug)]
struct Update {
    root: Root,
    child: Child,
    /// The emitting component.
    from: u16,
    is_late: bool,
}

#[derive(Clone, Debug, Default)]
struct ComponentEffects {
    /// Committed updates, in one set per emitting component; or a sink's published outputs, in a
    /// single set.
    applied: Vec<TupleSet>,
    /// Updates in the current state, for a keyed component whose state is rebuilt from the input.
    rebuilt: Vec<TupleSet>,
    /// A sink's published outputs of timers, which `applied` does not keep.
    timer_outputs: BTreeSet<(Root, Child)>,
    /// A sink's published outputs that stem from shell spouts.
    carried_outputs: BTreeSet<(SpoutTuple, Child)>,
    /// Records that need not take effect here.
    exempt: RecordSet,
    /// Records with a tuple that was late when it first took effect.
    late: BTreeSet<Root>,
    duplicates: u64,
    lost: u64,
}

impl ComponentEffects {
    fn apply(&mut self, Update { root, child, from, is_late }: Update) {
        if let Some(applied) = self.applied.get_mut(usize::from(from)) {
            let is_new = applied.insert(root, child);
            self.duplicates += u64::from(!is_new && self.rebuilt.is_empty());
            if is_new && is_late {
                self.late.insert(root);
            }
        }
    }

    /// Records an update as part of the state that is being rebuilt.
    fn rebuild(&mut self, Update { root, child, from, is_late }: Update) {
        if let Some(state) = self.rebuilt.get_mut(usize::from(from)) {
            let is_new = state.insert(root, child);
            self.duplicates += u64::from(!is_new);
            if is_new && is_late {
                self.late.insert(root);
            }
        }
    }

    /// Whether a record has taken effect here, or need not.
    fn accounts_for(&self, root: Root) -> bool {
        let effects = if self.rebuilt.is_empty() { &self.applied } else { &self.rebuilt };
        self.exempt.contains(root) || effects.iter().any(|effects| effects.has_record(root))
    }
}

impl AckingChecker {
    #[cfg_attr(not(test), expect(dead_code, reason = "a test finds those that nobody checks"))]
    pub(super) const INVARIANTS: &[Invariant] = &[
        Invariant::NoLoss,
        Invariant::ConsistentCut,
        Invariant::RestoreLatest,
        Invariant::PendingLimit,
        Invariant::NoEarlyTimeout,
        Invariant::ReadOnce,
    ];

    pub(super) fn new(run: &RunDescription) -> Self {
        let dataflow = Arc::clone(&run.dataflow);
        let components = dataflow.topology.components();
        let ends: Vec<u64> = run.log.partitions.iter().map(|partition| partition.len()).collect();
        let replays = run.scenario.recovery == RecoveryMechanism::Replay;
        let new_effects = |component: &Component| {
            let applied = TupleSet::for_component(component, &dataflow);
            let exempt = RecordSet::empty(ends.len());
            let rebuilt =
                if replays && component.is_keyed() { applied.clone() } else { Vec::new() };
            ComponentEffects { applied, rebuilt, exempt, ..ComponentEffects::default() }
        };
        let timeout = run.scenario.acking.message_timeout;
        let tasks = usize::from(dataflow.topology.tasks()) + 1;
        AckingChecker {
            deadlines: Deadlines::new(run),
            message_timeout: timeout,
            commits_state: !replays && run.scenario.recovery != RecoveryMechanism::Acking,
            at_most_once: run.scenario.guarantee == Guarantee::AtMostOnce,
            replay: replays.then(|| ReplayTracker::new(&run.log, run.scenario.replay.window)),
            generation: Generation(0),
            tasks: vec![TaskUpdates::default(); tasks],
            effects: components.iter().map(new_effects).collect(),
            committed_version: None,
            fingerprints: BTreeMap::new(),
            committed_rows: BTreeMap::new(),
            committed_offsets: SortedMap::new(),
            restarted_records: BTreeMap::new(),
            carried: BTreeMap::new(),
            messages: MessageCounts::default(),
            already_read: BTreeSet::new(),
            delivered: BTreeMap::new(),
            assigned: SortedMap::new(),
            dead_letters: SortedMap::new(),
            read_times: BTreeMap::new(),
            pending: vec![0; tasks],
            max_pending: run.scenario.acking.max_pending,
            required: RequiredTuples::default(),
            has_untracked_tuples: false,
            late_reports: BTreeSet::new(),
            stale_filters: BTreeMap::new(),
            last_execution: None,
            is_deterministic: required_tuples::deterministic_components(&dataflow.topology),
            id_shifts: required_tuples::id_shifts(&dataflow.topology),
            ends,
            dataflow,
        }
    }

    fn on_acking(&mut self, acking: AckingEvent, event: &mut CheckedEvent<'_>) {
        match acking {
            AckingEvent::Stepped { phase: TransactionPhase::Committing, version, .. } => {
                self.on_commit(version, event);
            }
            AckingEvent::Stepped { .. }
            | AckingEvent::Committed { .. }
            | AckingEvent::StateHeld { .. }
            | AckingEvent::Began { .. } => {}
            AckingEvent::Versioned { task, generation, version, how, print } => {
                if generation == self.generation {
                    self.on_state_version(task, version, print, how, event);
                }
            }
            AckingEvent::RowUsed { task, generation, key, row } => {
                let prepared = self.tasks[usize::from(task.0)].prepared_rows.get(&key);
                let saved = prepared.or(self.committed_rows.get(&(task, key))).copied();
                if generation == self.generation && row != saved.unwrap_or(fingerprint(&[])) {
                    let finding = Finding::VersionAltered { task, version: self.committed_version };
                    event.report(self.dataflow.subject(task), finding, []);
                }
            }
            AckingEvent::Acked { task, generation, root } => {
                let is_current = generation == self.generation;
                if is_current {
                    self.read_times.remove(&(self.component_of(task), root));
                    self.release_pending(task);
                }
                let record = (self.component_of(task), root);
                if self.restarted_records.get(&record).is_some_and(|since| generation >= *since) {
                    self.restarted_records.remove(&record);
                }
                self.required.on_acked(self.component_of(task), root, is_current);
                for (filter, unused) in self.take_stale_filters(task, generation, root) {
                    self.exempt_filtered(filter, root, unused);
                }
            }
            AckingEvent::Failed { task, generation, root, timed_out } => {
                self.required.on_failed(root);
                if generation == self.generation {
                    self.already_read.remove(&(self.component_of(task), root));
                    if let Some(read) = self.assigned.get_mut(&(task, root.partition())) {
                        read.remove(&root.offset());
                    }
                    self.release_pending(task);
                }
                let read = self.read_times.get(&(self.component_of(task), root));
                let since =
                    read.filter(|(reader, _)| timed_out && *reader == task).map(|(_, at)| *at);
                let Some(since) = since.filter(|_| generation == self.generation) else { return };
                let waited = event.at.since(since);
                let timeout = self.message_timeout;
                if waited < self.deadlines.shortest(timeout) {
                    let finding = Finding::FailedEarly { task, root, waited, timeout };
                    event.report(self.dataflow.subject(task), finding, []);
                }
                // Another task may receive it from a queue.
                if self.shares_queue(task) {
                    self.read_times.remove(&(self.component_of(task), root));
                }
            }
            AckingEvent::Kept { component, next } => {
                self.on_offset_committed(component, next, event)
            }
            AckingEvent::Continued { task, generation } => {
                self.tasks[usize::from(task.0)].keeps_state = generation == self.generation;
            }
            AckingEvent::Unanchored { task, root, child, .. } => {
                self.has_untracked_tuples = true;
                // The tuple is untracked at every task that it may reach. An outlet is a route to
                // one downstream component.
                for outlet in &self.dataflow.routing[usize::from(self.component_of(task))].outlets {
                    for index in 0..outlet.tasks {
                        let child = outlet.child_at(child, index);
                        self.required.on_unanchored(ComponentId(outlet.to), root, child);
                    }
                }
            }
        }
    }

    /// Counts a read and returns whether it is allowed: once, once per assignment of a consumer
    /// group, or once per delivery from a queue.
    fn try_read(&mut self, task: TaskId, root: Root) -> bool {
        let key = (self.component_of(task), root);
        if !self.shares_queue(task) {
            return self.already_read.insert(key);
        }
        let deliveries = self.delivered.get_mut(&key).filter(|deliveries| **deliveries > 0);
        let is_allowed = match self.assigned.get_mut(&(task, root.partition())) {
            Some(read) => read.insert(root.offset()),
            None => deliveries.map(|deliveries| *deliveries -= 1).is_some(),
        };
        is_allowed && (!self.at_most_once || self.already_read.insert(key))
    }

    fn shares_queue(&self, task: TaskId) -> bool {
        self.component(task).source.kind == SourceKind::SharedQueue
    }

    fn on_queue_event(&mut self, queue_event: QueueBrokerEvent) {
        match queue_event {
            QueueBrokerEvent::Delivered { task, root, .. } => {
                let key = (self.component_of(task), root);
                *self.delivered.entry(key).or_default() += 1;
            }
            // A dead-lettered record need not take effect anywhere.
            QueueBrokerEvent::Died { component, root, .. } => {
                self.effects.iter_mut().for_each(|effects| effects.exempt.insert(root));
                self.required.on_dead_letter(root);
                self.dead_letters.entry(component).or_default().insert(root);
            }
            // The message may not have been observed before the broker restarted.
            QueueBrokerEvent::Found { task, root, child, .. } => {
                if self.messages.on_listed(self.component_of(task)) {
                    self.on_published(task, root, child);
                }
            }
            QueueBrokerEvent::Recovered { .. } => self.messages.on_recovered(),
            QueueBrokerEvent::Returned { .. }
            | QueueBrokerEvent::Acknowledged { .. }
            | QueueBrokerEvent::Settled { .. }
            | QueueBrokerEvent::Confirmed { .. } => {}
        }
    }

    fn on_published(&mut self, task: TaskId, root: Root, child: Child) {
        let component = usize::from(self.component_of(task));
        let effects = &mut self.effects[component];
        if root.is_timer() {
            effects.duplicates += u64::from(!effects.timer_outputs.insert((root, child)));
        } else if let Some(applied) = effects.applied.first_mut() {
            let mut is_new = applied.insert(root, child);
            if let Some(tuple) = self.carried.get(&root) {
                is_new = effects.carried_outputs.insert((*tuple, child));
            }
            effects.duplicates += u64::from(!is_new);
        }
    }

    /// Whether executions of this generation have an effect. Without state commits, tasks keep
    /// running across generations, so older generations have an effect too.
    fn has_effect(&self, generation: Generation) -> bool {
        generation == self.generation || !self.commits_state
    }

    fn component_of(&self, task: TaskId) -> u16 {
        self.dataflow.component_of[usize::from(task.0)]
    }

    fn component(&self, task: TaskId) -> &Component {
        self.dataflow.topology.component(ComponentId(self.component_of(task)))
    }

    /// Decrements the pending count of a source task. Saturates, because the record may be from an
    /// older generation.
    fn release_pending(&mut self, task: TaskId) {
        let pending = &mut self.pending[usize::from(task.0)];
        *pending = pending.saturating_sub(1);
    }

    fn offset_of(&self, spout: ComponentId, partition: Partition) -> u64 {
        self.committed_offsets.get(&(spout, partition)).copied().unwrap_or(0)
    }

    /// Checks, if state is rebuilt from the input, that a source has started early enough.
    fn check_replay_start(&mut self, task: TaskId, root: Root, findings: &mut Findings) {
        let spout = ComponentId(self.component_of(task));
        let committed = self.offset_of(spout, root.partition());
        let Some(replayed) = &mut self.replay else { return };
        if let Some(expected) = replayed.on_read(spout, root, committed) {
            let finding = Finding::BegunTooLate { task, root, expected, window: replayed.window };
            findings.report(self.dataflow.subject(task), finding, []);
        }
    }

    /// Records an execution at a keyed component or a sink.
    fn on_update(&mut self, task: TaskId, generation: Generation, update: Update, keyed: bool) {
        let component = usize::from(self.component_of(task));
        if generation == self.generation && !self.at_most_once {
            let receiver = ComponentId(component as u16);
            let from = usize::from(update.from);
            // Every delivery repeats the tuple if its sender is deterministic, and neither the
            // sender nor a component upstream has read a clock or a random number.
            let is_deterministic = |random: &[u16]| {
                let upstream = &self.dataflow.routing[from].upstream;
                self.is_deterministic[from]
                    && !random.iter().any(|id| *id == update.from || upstream[usize::from(*id)])
            };
            self.required.on_executed(receiver, update.root, update.child, is_deterministic);
        }
        if keyed && self.commits_state {
            self.tasks[usize::from(task.0)].updates.push(update);
        } else if keyed {
            self.tasks[usize::from(task.0)].in_memory += 1;
            self.effects[component].apply(update);
            if generation == self.generation {
                self.effects[component].rebuild(update);
            }
        }
    }

    /// Handles a restore. With acking alone, a task that does not keep its state loses all its
    /// updates.
    fn on_restored(&mut self, task: TaskId) {
        let component = usize::from(self.component_of(task));
        let updates = &mut self.tasks[usize::from(task.0)];
        if !self.commits_state && !updates.keeps_state && self.replay.is_none() {
            self.effects[component].lost += std::mem::take(&mut updates.in_memory);
        }
        let component = self.dataflow.topology.component(ComponentId(component as u16));
        let is_shell_spout = component.is_external && component.inputs.is_empty();
        if is_shell_spout && !updates.keeps_state && !self.at_most_once {
            // The spout starts over.
            let index = Some(task.0 - component.first_task.0);
            let partitions = component.partitions.clone().map(Partition);
            for partition in partitions.filter(|id| component.reader_of(*id) == index) {
                for offset in 0..self.ends[usize::from(partition.0)] {
                    let record = (component.id.0, Root::new(partition, offset));
                    self.restarted_records.insert(record, self.generation);
                }
            }
        }
    }

    /// Exempts a record that a component receives without a key, because it updates only each
    /// task's broadcast state.
    fn exempt_broadcast(&mut self, task: TaskId, root: Root) {
        let component = usize::from(self.component_of(task));
        self.effects[component].exempt.insert(root);
    }

    /// Exempts a record from the components that are reachable only over the task's `unused`
    /// streams.
    fn exempt_filtered(&mut self, task: TaskId, root: Root, unused: u16) {
        let component = self.component(task);
        for component_index in self.dataflow.reachable_only_over(component, unused) {
            self.effects[component_index].exempt.insert(root);
        }
    }

    /// Removes and returns the `stale_filters` of a record at or downstream of a source.
    fn take_stale_filters(
        &mut self,
        source: TaskId,
        generation: Generation,
        root: Root,
    ) -> Vec<(TaskId, u16)> {
        let (spout, dataflow) = (usize::from(self.component_of(source)), &self.dataflow);
        let Some(filters) = self.stale_filters.get_mut(&(generation, root)) else {
            return Vec::new();
        };
        let is_in_tree = |(task, _): &mut (TaskId, u16)| {
            let component = usize::from(dataflow.component_of[usize::from(task.0)]);
            *task == source || dataflow.routing[component].upstream[spout]
        };
        let taken = filters.extract_if(.., is_in_tree).collect();
        if filters.is_empty() {
            self.stale_filters.remove(&(generation, root));
        }
        taken
    }

    /// Handles a task's prepared state version. For any other `step`, checks that the task has
    /// exactly the last committed state.
    fn on_state_version(
        &mut self,
        task: TaskId,
        version: Option<CheckpointId>,
        fingerprint: u64,
        step: StateVersionChange,
        event: &mut CheckedEvent<'_>,
    ) {
        let task_updates = &mut self.tasks[usize::from(task.0)];
        if let (StateVersionChange::Prepared, Some(prepared)) = (step, version) {
            let mut uncommitted =
                task_updates.prepared.take().map_or(Vec::new(), |(_, updates)| updates);
            uncommitted.append(&mut task_updates.updates);
            task_updates.prepared = Some((prepared, uncommitted));
            self.fingerprints.insert((task, version), fingerprint);
            return;
        }
        *task_updates = TaskUpdates::default();
        let subject = self.dataflow.subject(task);
        if version != self.committed_version {
            let finding =
                Finding::VersionDiffers { task, found: version, expected: self.committed_version };
            event.report(subject, finding, []);
            return;
        }
        if version.is_none() {
            self.fingerprints.entry((task, None)).or_insert(fingerprint);
        }
        if self.fingerprints.get(&(task, version)) != Some(&fingerprint) {
            event.report(subject, Finding::VersionAltered { task, version }, []);
        }
    }

    /// Applies the updates that tasks have prepared for a committed version.
    fn on_commit(&mut self, version: CheckpointId, event: &mut CheckedEvent<'_>) {
        self.committed_version = Some(version);
        let dataflow = Arc::clone(&self.dataflow);
        for component in dataflow.topology.components().iter().filter(|c| c.is_keyed()) {
            let effects = &mut self.effects[usize::from(component.id.0)];
            for task in component.tasks() {
                let rows = std::mem::take(&mut self.tasks[usize::from(task.0)].prepared_rows);
                self.committed_rows.extend(rows.into_iter().map(|(key, row)| ((task, key), row)));
                let prepared = self.tasks[usize::from(task.0)].prepared.take();
                let Some((_, updates)) = prepared.filter(|(prepared, _)| *prepared == version)
                else {
                    let finding = Finding::CommittedUnprepared { version, task };
                    event.report(dataflow.subject(task), finding, []);
                    continue;
                };
                updates.into_iter().for_each(|update| effects.apply(update));
            }
        }
        self.fingerprints.retain(|(_, saved), _| saved.is_none_or(|saved| saved >= version));
    }

    /// Counts the records that have no effect in a component that they should have reached. Reports
    /// a violation if rebuilt state lacks a record that was replayed for it.
    fn count_lost(&mut self, findings: &mut Findings) {
        let finished = self.pending().is_none();
        let dataflow = Arc::clone(&self.dataflow);
        for component in dataflow.topology.in_order().map(|component| component.id) {
            for partition in (0..self.ends.len() as u16).map(Partition) {
                let end = self.min_committed_offset(component, partition);
                let effects = &mut self.effects[usize::from(component.0)];
                let committed = (0..end).map(|offset| Root::new(partition, offset));
                let lost: Vec<Root> = committed
                    .filter(|root| !effects.applied.is_empty() && !effects.accounts_for(*root))
                    .collect();
                effects.lost += lost.len() as u64;
                let Some(replayed) = self.replay.as_ref().filter(|_| finished) else { continue };
                let was_replayed = |root: &Root| {
                    dataflow.readers(component, partition).all(|reader| {
                        let (first, next) = replayed.range(reader, partition);
                        (first..next).contains(&root.offset())
                    })
                };
                if let Some(root) = lost.into_iter().find(was_replayed) {
                    let subject = dataflow.subject_of(component);
                    findings.report(subject, Finding::NotRebuilt { root, component }, []);
                }
            }
        }
    }

    /// Returns the minimum committed offset of a partition over all spouts that feed it to a
    /// component.
    fn min_committed_offset(&self, component: ComponentId, partition: Partition) -> u64 {
        let committed = |reader| self.offset_of(reader, partition);
        self.dataflow.readers(component, partition).map(committed).min().unwrap_or(0)
    }

    /// Whether a record has had no effect on a component, or not all that are required.
    fn lacks_effect(&self, component: ComponentId, root: Root) -> bool {
        let effects = &self.effects[usize::from(component.0)];
        let has_any = effects.applied.iter().any(|applied| applied.has_record(root));
        let is_applied =
            |child| effects.applied.iter().any(|applied| applied.contains(root, child));
        // After a failed tree, the replay can deliver the same tuple under a shifted child number.
        let shifts = &self.id_shifts[usize::from(component.0)];
        let is_applied_by_replay = |child: Child| {
            self.required.has_failed(root)
                && shifts.iter().any(|shift| is_applied(Child(child.0.wrapping_add(*shift))))
        };
        let is_missing = |child| !is_applied(child) && !is_applied_by_replay(child);
        !has_any && !effects.exempt.contains(root)
            || self.required.at_component(component, root).any(is_missing)
    }

    /// Checks that the records before a newly committed offset have taken effect.
    fn on_offset_committed(
        &mut self,
        reader: ComponentId,
        next: Root,
        event: &mut CheckedEvent<'_>,
    ) {
        let (dataflow, partition) = (Arc::clone(&self.dataflow), next.partition());
        let components = dataflow.topology.in_order().map(|component| component.id);
        let tracked = components.filter(|id| !self.effects[usize::from(id.0)].applied.is_empty());
        let before: Vec<_> =
            tracked.map(|id| (id, self.min_committed_offset(id, partition))).collect();
        let committed = self.committed_offsets.entry((reader, partition)).or_default();
        *committed = next.offset().max(*committed);
        if self.at_most_once {
            return;
        }
        for (component, from) in before {
            let newly_committed = from..self.min_committed_offset(component, partition);
            let mut records = newly_committed.map(|offset| Root::new(partition, offset));
            if let Some(root) = records.find(|root| self.lacks_effect(component, *root)) {
                let subject = dataflow.subject_of(component);
                event.report(subject, Finding::PassedEarly { root, component }, []);
            }
        }
        let spouts = dataflow.topology.components().iter();
        let readers = spouts.filter(|spout| spout.partitions.contains(&partition.0));
        let offsets = readers.map(|spout| self.offset_of(spout.id, partition));
        self.required.drop_before(Root::new(partition, offsets.min().unwrap_or(0)));
    }
}

impl RecoveryChecker for AckingChecker {
    fn on_late(&mut self, task: TaskId, root: Root, child: Child) {
        self.late_reports.insert((self.component_of(task), root, child));
    }

    fn on_carried(&mut self, root: Root, tuple: SpoutTuple) {
        self.carried.insert(root, tuple);
    }

    fn was_on_time(&self, bolt: ComponentId, root: Root) -> bool {
        let of_record = (bolt.0, root, Child(0))..=(bolt.0, root, Child(u32::MAX));
        !self.effects[usize::from(bolt.0)].late.contains(&root)
            && self.late_reports.range(of_record).next().is_none()
    }

    fn has_untracked_tuples(&self) -> bool {
        self.has_untracked_tuples
    }

    fn on_executed(
        &mut self,
        at: Instant,
        node: NodeId,
        batch: &[Observation],
        findings: &mut Findings,
    ) {
        for observation in batch {
            let Observation::Executed { task, from, generation, root, child, group } = *observation
            else {
                continue;
            };
            self.last_execution = Some((task, root));
            let is_read = from == Sender::BROKER;
            if is_read && child.is_tick() {
                // A tick only emits a watermark and reads no record.
                continue;
            }
            if is_read && generation != self.generation {
                self.required.on_stale_read(self.component_of(task), root, generation);
                continue;
            }
            let is_late = group.is_some()
                && self.late_reports.remove(&(self.component_of(task), root, child));
            if !self.has_effect(generation) {
                continue;
            }
            if is_read {
                self.required.on_read(self.component_of(task), root, generation);
                self.read_times.insert((self.component_of(task), root), (task, at));
                self.check_replay_start(task, root, findings);
                let pending = &mut self.pending[usize::from(task.0)];
                *pending += 1;
                if *pending > self.max_pending.into() {
                    let (pending, most) = (*pending, self.max_pending);
                    let finding = Finding::TooManyPending { task, pending, most };
                    findings.report(self.dataflow.subject(task), finding, []);
                }
                if !self.try_read(task, root) {
                    let finding =
                        ClusterFinding::ReadAgain { task, root, generation }.for_process(node);
                    findings.report(self.dataflow.subject(task), finding, []);
                }
            } else if let Some(from) = from.task()
                && (group.is_some() || self.component(task).is_sink())
            {
                let update = Update { root, child, from: self.component_of(from), is_late };
                self.on_update(task, generation, update, group.is_some());
            } else {
                self.exempt_broadcast(task, root);
            }
        }
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::Ended { task, generation, root, unused } => {
                if self.has_effect(generation) {
                    self.exempt_filtered(task, root, unused);
                } else {
                    self.stale_filters.entry((generation, root)).or_default().push((task, unused));
                }
            }
            // A value below the task count is the target of a random route, which changes no tuple.
            Observation::Answered { task, word, .. } if word >= self.tasks.len() as u64 => {
                if let Some((_, root)) = self.last_execution.filter(|(last, _)| *last == task) {
                    self.required.on_random_input(self.component_of(task), root);
                }
            }
            Observation::Granted { generation, .. } if generation > self.generation => {
                self.generation = generation;
                for task in &mut self.tasks {
                    *task = TaskUpdates { in_memory: task.in_memory, ..TaskUpdates::default() };
                }
                self.read_times.clear();
                self.assigned.clear();
                self.pending.fill(0);
                if !self.at_most_once {
                    self.already_read.clear();
                }
                if let Some(replay) = &mut self.replay {
                    replay.restart();
                }
                self.effects
                    .iter_mut()
                    .flat_map(|effects| &mut effects.rebuilt)
                    .for_each(TupleSet::clear);
            }
            Observation::Restored { task, generation, .. } if generation == self.generation => {
                self.on_restored(task);
            }
            Observation::RowSaved { task, generation, key, row, .. }
                if generation == self.generation =>
            {
                self.tasks[usize::from(task.0)].prepared_rows.insert(key, row);
            }
            // An output counts regardless of the generation that wrote it.
            Observation::Appended { task, root, child, .. }
            | Observation::Upserted { task, root, child, .. } => {
                self.messages.on_reported(self.component_of(task));
                self.on_published(task, root, child)
            }
            Observation::Input(InputEvent::PartitionAssigned { task, generation, partition })
                if generation == self.generation =>
            {
                self.assigned.entry((task, partition)).or_default();
            }
            Observation::Input(InputEvent::PartitionRevoked {
                task,
                generation,
                partition,
                ..
            }) if generation == self.generation => {
                self.assigned.remove(&(task, partition));
            }
            Observation::Acking(acking) => self.on_acking(acking, event),
            Observation::Queue(queue_event) => self.on_queue_event(queue_event),
            _ => {}
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        if self.at_most_once || self.replay.is_some() {
            self.count_lost(findings);
        }
        let guarantee =
            if self.at_most_once { Guarantee::AtMostOnce } else { Guarantee::AtLeastOnce };
        findings.record_guarantee_checks(guarantee);
    }

    fn on_fault(&mut self, effects: &FaultEffects) {
        self.deadlines.on_fault(effects);
    }

    fn pending(&self) -> Option<Pending> {
        for spout in self.dataflow.topology.spouts() {
            let ends = (0..).map(Partition).zip(&self.ends);
            for (partition, &records) in ends.filter(|(id, _)| spout.partitions.contains(&id.0)) {
                let ranges = self.replay.iter().map(|replay| replay.range(spout.id, partition));
                let replayed = ranges.map(|(_, next)| next);
                let done = replayed.fold(self.offset_of(spout.id, partition), u64::min);
                if done < records {
                    return Some(Pending::Acknowledgements { partition, done, records });
                }
            }
        }
        // Rebuilt state is complete only when all replayed records are acknowledged.
        let replayed = self.read_times.keys().next().filter(|_| self.replay.is_some());
        let restarted = self.restarted_records.keys().next().map(|(_, root)| root);
        let root = restarted.or(replayed.map(|(_, root)| root))?;
        let (partition, done) = (root.partition(), root.offset());
        let records = self.ends[usize::from(partition.0)];
        Some(Pending::Acknowledgements { partition, done, records })
    }

    fn removed_records(&self, spout: &Component) -> BTreeSet<Root> {
        self.dead_letters.get(&spout.id).cloned().unwrap_or_default()
    }

    fn completed_offset(&self, partition: Partition) -> u64 {
        let spouts = self.dataflow.topology.spouts();
        let readers = spouts.filter(|spout| spout.reader_of(partition).is_some());
        readers.map(|spout| self.offset_of(spout.id, partition)).min().unwrap_or(0)
    }

    fn in_flight(&self) -> u64 {
        self.read_times.len() as u64
    }

    fn oldest_tree_since(&self, since: Instant) -> Option<(TaskId, Root)> {
        // A record that has failed is no longer among those that are already read.
        let open = (self.read_times.iter())
            .filter(|(record, (_, at))| *at > since && self.already_read.contains(record));
        let (&(_, root), &(task, _)) = open.min_by_key(|(_, (_, at))| *at)?;
        (!self.at_most_once).then_some((task, root))
    }

    fn effects(&self, component: ComponentId) -> RecordEffects<'_> {
        let ComponentEffects { applied, exempt, duplicates, .. } =
            &self.effects[usize::from(component.0)];
        RecordEffects { applied, exempt, duplicates: *duplicates, earlier: None }
    }

    fn duplicates(&self) -> DuplicateFacts {
        let lost = self.effects.iter().map(|effects| effects.lost).sum();
        let repeated =
            count_duplicates(&self.dataflow, |component| self.effects[component].duplicates);
        DuplicateFacts { lost, ..repeated }
    }
}
