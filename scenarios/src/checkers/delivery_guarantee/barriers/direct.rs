//! Verifies, for non-transactional sinks:
//!
//! * Outputs that a checkpoint covers are visible before it completes (`no-loss`), in the oracle's
//!   order and with the oracle's values (`output-equals-oracle`).
//! * A sink that writes whole micro-batches shows no output of one before the preceding checkpoint
//!   is complete (`visible-only-when-complete`).
//! * An older generation never overwrites a row of a newer one (`fencing`).
//! * A restarted sink system has every row that was visible, or a newer version (`no-loss`).
//! * Once checkpoints cover the whole input, the rows equal the oracle's last writes (`no-loss` for
//!   a missing key, otherwise `output-equals-oracle`).
//!
//! A write that a restart rolled back stays in the table unless its key is written again. This
//! violates exactly-once, unless the write can depend on a record that a queue has removed since.
//! Under at-least-once it counts as a duplicate. It also counts as a duplicate if its record was
//! late only in a failed attempt, because watermarks can arrive at other times in a replay.
//!
//! Does not verify: the values of outputs that are written again after a restore, which the audit
//! checks for built-in operators, or that a service keeps the records of a plain sink. Only its
//! connector's checker can (`service-rules`, `published-messages`).
//!
//! A checkpoint *covers* the writes that precede its barrier. A `root` identifies the input record
//! that a write stems from, and `print` is the fingerprint of its values.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use stormglass_api::ids::{CheckpointId, ComponentId, Generation, Root, TaskId};
use stormglass_api::topology::stream::TableAccess;
use stormglass_api::topology::{Component, ComponentKind, Delivery};
use stormglass_cluster::observation::input::InputEvent;
use stormglass_cluster::observation::queue::QueueBrokerEvent;
use stormglass_cluster::observation::table::TableEvent;
use stormglass_cluster::observation::{Observation, Resource};
use stormglass_format::scenario::Guarantee;
use stormglass_reference::dataflow::{Dataflow, last_write_wins, queue_broker_of};
use stormglass_reference::event_time::LateEntry;
use stormglass_reference::expected_outputs::{EpochWrites, SinkOutput, tuple_id};
use stormglass_reference::history::History;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::{SortedMap, SortedSet};
use stormglass_verdict::finding::{Finding, SinkWrite, Witness};
use stormglass_verdict::pending::Pending;
use stormglass_verdict::report::{CheckedEvent, Findings};

use super::sums::{Sum, SumChecker};
use crate::checkers::checker::{RunDescription, ServiceAddresses};
use crate::checkers::delivery_guarantee::message_counts::MessageCounts;
use crate::checkers::succession::Renumbering;

/// Fingerprint of an output's key.
type Key = u64;
const NO_KEY: Key = 0;

/// A row of an idempotent sink.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Row {
    generation: Generation,
    sequence: u32,
    fingerprint: u64,
}

impl Row {
    fn is_after(&self, other: &Row) -> bool {
        (self.generation, self.sequence) > (other.generation, other.sequence)
    }
}

/// Tracks the outputs that non-transactional sinks have made visible.
#[derive(Clone, Debug, Default)]
pub(crate) struct DirectSinkChecker {
    /// By task: visible writes of the newest generation that no completed checkpoint covers.
    written: Vec<VecDeque<(Key, SinkOutput)>>,
    /// For each task that writes to several partitions: the order in which it sent `written`.
    sequences: SortedMap<TaskId, VecDeque<u32>>,
    /// For each replicated broker: the order of its last batch, or `None` if a producer without
    /// idempotence has repeated it.
    brokers: SortedMap<NodeId, Option<u32>>,
    /// By component and key.
    rows: BTreeMap<(u16, Key), Row>,
    /// The oracle's last write of each key, with its generation.
    expected: BTreeMap<(u16, Key), (SinkOutput, Generation)>,
    /// By component, key and fingerprint: the writes that restarts have rolled back, each with its
    /// record if that was reported.
    rolled_back: BTreeMap<(u16, Key, u64), Option<Root>>,
    /// By generation and spout: number of records that queues had removed before it began.
    removed_before: SortedMap<(Generation, ComponentId), usize>,
    /// The records that a task has reported as late, in any attempt.
    pub(super) reported_late: BTreeSet<(TaskId, Root)>,
    exactly_once: bool,
    has_partition_persist: bool,
    /// The last generation whose writes no replay repeats, because a different job has replaced it.
    pub(super) unrepeated_until: Option<Generation>,
    /// Whether time alone can cause writes: by a timer in processing time, or by the watermark when
    /// a partition of an endless input becomes idle.
    has_timers: bool,
    pub(super) services: ServiceAddresses,
    pub(crate) sums: SumChecker,
    /// By component and key: the last deletion that was sent.
    deletions: BTreeMap<(u16, Key), Row>,
    /// Fingerprints of the outputs that are deletions. A service need not keep them as rows.
    tombstones: BTreeSet<u64>,
    /// Nodes that have restarted or become the leader, and not yet listed all their rows.
    recovering: SortedSet<NodeId>,
    /// For each service that has restarted: the rows that it has written since the last time.
    since_restart: SortedMap<NodeId, BTreeMap<(u16, Key), Row>>,
    /// Rows that a restarted sink system has reported so far.
    recovered: BTreeSet<(u16, Key)>,
    /// Number of plain-sink outputs that a restart rolled back, and that are therefore published
    /// twice.
    duplicates: u64,
    /// Number of duplicates in this deployment, by component.
    pub(super) duplicates_by_sink: SortedMap<u16, u64>,
    /// For each task that publishes to a queue: the number of messages that the queue has
    /// confirmed to the newest generation. A confirmation counts as the write, because a message
    /// may be published again, and dropped as a duplicate.
    confirmed: SortedMap<TaskId, u32>,
    /// Number of messages in queues, minus those that completed checkpoints cover.
    extra_messages: i64,
    messages: MessageCounts,
}

/// Returns the component and delivery mode of a task, if it belongs to a non-transactional sink.
fn direct_sink(dataflow: &Dataflow, task: TaskId) -> Option<(u16, Delivery)> {
    let component = dataflow.component(task)?;
    match component.kind {
        ComponentKind::Sink(delivery) if !delivery.is_transactional() => {
            Some((component.id.0, delivery))
        }
        _ => None,
    }
}

impl DirectSinkChecker {
    pub(crate) fn new(run: &RunDescription) -> Self {
        let RunDescription { dataflow, scenario, .. } = run;
        let written = vec![VecDeque::new(); dataflow.component_of.len()];
        let exactly_once = scenario.guarantee == Guarantee::ExactlyOnce;
        let topology = &dataflow.topology;
        let publishers = topology.sinks().filter(|sink| queue_broker_of(topology, sink).is_some());
        let has_timer = |component: &Component| {
            let can_idle =
                component.timing.source.is_some_and(|source| source.strategy.idle.is_some());
            component.timing.has_processing_timers || can_idle && run.log.is_unbounded
        };
        DirectSinkChecker {
            written,
            has_timers: topology.components().iter().any(has_timer),
            sums: SumChecker::new(exactly_once),
            exactly_once,
            has_partition_persist: scenario.micro_batches.partition_persist,
            services: run.services.clone(),
            confirmed: publishers.flat_map(Component::tasks).map(|task| (task, 0)).collect(),
            ..DirectSinkChecker::default()
        }
    }

    /// Returns the number of outputs of plain sinks that are visible more than once.
    pub(crate) fn duplicates(&self) -> u64 {
        self.duplicates + self.extra_messages.max(0) as u64
    }

    /// Returns a task whose writes await a checkpoint, unless timers can write forever.
    pub(crate) fn pending_writes(&self) -> Option<Pending> {
        let task = self.written.iter().position(|writes| !writes.is_empty())?;
        (!self.has_timers).then_some(Pending::Writes { task: TaskId(task as u16) })
    }

    /// Rolls back the writes that the previous generation made since the last completed checkpoint.
    /// `removed` has the records that queues have removed so far, by component.
    pub(crate) fn on_granted(
        &mut self,
        dataflow: &Dataflow,
        history: &History,
        removed: &[BTreeSet<Root>],
    ) {
        for spout in dataflow.topology.spouts() {
            let count = removed[usize::from(spout.id.0)].len();
            self.removed_before.insert((history.generation(), spout.id), count);
        }
        for task in (0..self.written.len()).filter(|task| !history.is_spared(*task)) {
            if let Some(confirmed) = self.confirmed.get_mut(&TaskId(task as u16)) {
                *confirmed = 0;
            }
            for write in std::mem::take(&mut self.written[task]) {
                self.roll_back(TaskId(task as u16), write, dataflow);
            }
        }
    }

    /// Records that a queue has only now removed a record that already counted as removed. This
    /// happens if an abandoned checkpoint covered the record, but its acknowledgement never
    /// arrived.
    pub(super) fn on_removed_later(&mut self, spout: ComponentId) {
        for (_, count) in self.removed_before.iter_mut().filter(|(key, _)| key.1 == spout) {
            *count = count.saturating_sub(1);
        }
    }

    /// Rolls back the writes of a deployment that follow its last checkpoint.
    pub(super) fn on_ended(&mut self, dataflow: &Dataflow) {
        for (task, writes) in (0..=u16::MAX).map(TaskId).zip(std::mem::take(&mut self.written)) {
            writes.into_iter().for_each(|write| self.roll_back(task, write, dataflow));
        }
    }

    /// Inherits the previous deployment's tables. Its last write of a key remains the expected one
    /// until this deployment writes that key.
    pub(super) fn succeed(&mut self, old: DirectSinkChecker, numbers: Renumbering<'_>) {
        self.rows = numbers.rows(old.rows);
        self.expected = numbers.rows(old.expected);
        self.deletions = numbers.rows(old.deletions);
        for (node, rows) in old.since_restart {
            self.since_restart.insert(node, numbers.rows(rows));
        }
        for ((sink, key, print), root) in old.rolled_back {
            let sink = numbers.component(ComponentId(sink));
            self.rolled_back.extend(sink.map(|sink| ((sink.0, key, print), root)));
        }
        for (task, root) in old.reported_late {
            self.reported_late.extend(numbers.task(task).map(|task| (task, root)));
        }
        (self.tombstones, self.recovering) = (old.tombstones, old.recovering);
        (self.removed_before, self.unrepeated_until) = (old.removed_before, old.unrepeated_until);
        (self.messages, self.extra_messages) = (old.messages, old.extra_messages);
        self.duplicates = old.duplicates;
    }

    /// Records a visible write that no checkpoint will ever cover.
    fn roll_back(&mut self, task: TaskId, write: (Key, SinkOutput), dataflow: &Dataflow) {
        let (key, (root, child, fingerprint)) = write;
        match direct_sink(dataflow, task) {
            _ if self.confirmed.contains_key(&task) => {}
            Some((sink, Delivery::Aggregating)) => self.sums.on_rolled_back(sink, root, child),
            Some((sink, delivery)) if delivery.may_duplicate() => {
                self.duplicates += 1;
                *self.duplicates_by_sink.entry(sink).or_default() += 1;
            }
            Some((component, Delivery::Idempotent)) => {
                self.rolled_back.insert((component, key, fingerprint), Some(root));
            }
            _ => {}
        }
    }

    /// Records that a node lists its rows during the run, which happens only after a restart or a
    /// leader change. Unlike the list at the end of the run, this one can include writes that were
    /// never reported.
    pub(crate) fn on_recovering(&mut self, node: NodeId) {
        self.recovering.insert(node);
    }

    /// Handles a write that became visible, or a row that a restarted sink system reported.
    pub(crate) fn on_observation(
        &mut self,
        dataflow: &Dataflow,
        history: &History,
        event: &mut CheckedEvent<'_>,
    ) {
        match event.observation {
            Observation::Appended { task, .. } if self.confirmed.contains_key(&task) => {
                self.messages.on_reported(dataflow.component_of[usize::from(task.0)]);
                self.extra_messages += 1;
            }
            Observation::Queue(QueueBrokerEvent::Found { task, .. }) => {
                let sink = dataflow.component_of[usize::from(task.0)];
                self.extra_messages += i64::from(self.messages.on_listed(sink));
            }
            Observation::Queue(QueueBrokerEvent::Recovered { .. }) => self.messages.on_recovered(),
            Observation::Queue(QueueBrokerEvent::Confirmed {
                task,
                generation,
                sequence,
                root,
                child,
                print,
            }) if generation == history.generation_of(task)
                && self.confirmed.get(&task) == Some(&sequence) =>
            {
                self.confirmed.insert(task, sequence + 1);
                let is_current = true;
                self.record_write(task, is_current, (NO_KEY, (root, child, print)), dataflow);
            }
            Observation::Input(InputEvent::BatchCommitted { order, is_duplicate, .. }) => {
                self.brokers.insert(event.node, (!is_duplicate).then_some(order));
            }
            Observation::Appended { task, generation, root, child, print } => {
                let is_current = generation == history.generation_of(task);
                let write = (NO_KEY, (root, child, print));
                match self.brokers.get(&event.node).copied() {
                    Some(Some(order)) if is_current => self.insert_write(task, order, write),
                    Some(_) => self.roll_back(task, write, dataflow),
                    None => self.record_write(task, is_current, write, dataflow),
                }
            }
            Observation::Upserted { task, generation, sequence, key, root, child, print } => {
                let is_current = generation == history.generation_of(task);
                let write = (key, (root, child, print));
                if is_current && self.brokers.contains_key(&event.node) {
                    self.insert_write(task, sequence, write);
                } else {
                    self.record_write(task, is_current, write, dataflow);
                }
                let row = Row { generation, sequence, fingerprint: print };
                if let Some(rows) = self.since_restart.get_mut(&event.node)
                    && let Some(sink) = dataflow.component(task)
                {
                    rows.insert((sink.id.0, key), row);
                }
                self.upsert_row(dataflow, task, key, row, event);
            }
            Observation::Aggregated { task, key, value, records } => {
                let Some((component, _)) = direct_sink(dataflow, task) else { return };
                self.sums.set_visible((component, key), Sum { value, records });
            }
            Observation::ServiceReturned { resource, .. } => {
                if resource == Resource::SinkSystem {
                    self.sums.on_sink_system_restarted();
                }
                self.recovering.insert(event.node);
                self.since_restart.insert(event.node, BTreeMap::new());
            }
            Observation::RowKept { task, generation, sequence, key, print } => {
                let Some((component, _)) = direct_sink(dataflow, task) else { return };
                let row = Row { generation, sequence, fingerprint: print };
                let known = self.rows.insert((component, key), row);
                self.recovered.insert((component, key));
                // A write can become durable just before a crash or an election, without a report.
                if self.recovering.contains(&event.node)
                    && known.is_none_or(|known| row.is_after(&known))
                {
                    self.rolled_back.entry((component, key, print)).or_insert(None);
                }
                if known.is_some_and(|known| known.is_after(&row)) {
                    event.report(dataflow.subject(task), Finding::RowReverted { task, key }, []);
                }
            }
            Observation::Table(TableEvent::Deleting { task, generation, sequence, key, print }) => {
                let Some((component, _)) = direct_sink(dataflow, task) else { return };
                let row = Row { generation, sequence, fingerprint: print };
                let last = self.deletions.entry((component, key)).or_insert(row);
                *last = if row.is_after(last) { row } else { *last };
                self.tombstones.insert(print);
            }
            Observation::RowsKept { .. } => self.on_rows_listed(dataflow, event),
            _ => {}
        }
    }

    /// Checks that a service lists the rows that it has written since its last restart.
    pub(crate) fn check_rows_since_restart(
        &self,
        dataflow: &Dataflow,
        listed: &[Witness],
        findings: &mut Findings,
    ) {
        let written = listed.first().and_then(|row| self.since_restart.get(&row.node));
        let mut missing = written.cloned().unwrap_or_default();
        for witness in listed {
            if let Observation::RowKept { task, generation, sequence, key, print } =
                witness.observation
                && let Some(sink) = dataflow.component(task)
                && let Some(last) = missing.remove(&(sink.id.0, key))
                && last.is_after(&Row { generation, sequence, fingerprint: print })
            {
                findings.report(dataflow.subject(task), Finding::RowReverted { task, key }, []);
            }
        }
        missing.retain(|key, row| self.deletions.get(key).is_none_or(|last| row.is_after(last)));
        if let Some(&(sink, key)) = missing.keys().next() {
            let component = ComponentId(sink);
            let finding = Finding::RowForgotten { component, key };
            findings.report(dataflow.subject_of(component), finding, []);
        }
    }

    /// Checks that a service has listed all its visible rows.
    fn on_rows_listed(&mut self, dataflow: &Dataflow, event: &mut CheckedEvent<'_>) {
        self.recovering.remove(&event.node);
        let recovered = std::mem::take(&mut self.recovered);
        let service = self.services.service_of(event.node);
        for (&(sink, key), row) in &mut self.rows {
            let component = ComponentId(sink);
            if dataflow.topology.component(component).service != service
                || recovered.contains(&(sink, key))
                || self.tombstones.contains(&row.fingerprint)
            {
                continue;
            }
            // A deletion can become durable just before a crash, without a report.
            let deletion = self.deletions.get(&(sink, key));
            let Some(deletion) = deletion.filter(|deletion| deletion.is_after(row)) else {
                let finding = Finding::RowForgotten { component, key };
                return event.report(dataflow.subject_of(component), finding, []);
            };
            *row = *deletion;
            self.rolled_back.entry((sink, key, row.fingerprint)).or_insert(None);
        }
    }

    /// Queues a visible write until a checkpoint covers it, or rolls it back if its generation has
    /// been replaced.
    fn record_write(
        &mut self,
        task: TaskId,
        is_current: bool,
        write: (Key, SinkOutput),
        dataflow: &Dataflow,
    ) {
        match self.written.get_mut(usize::from(task.0)) {
            Some(written) if is_current => written.push_back(write),
            // The new generation will repeat this write of an older generation.
            _ => self.roll_back(task, write, dataflow),
        }
    }

    /// Inserts a write in sequence order, ahead of later writes of other keys whose partitions were
    /// faster.
    fn insert_write(&mut self, task: TaskId, sequence: u32, write: (Key, SinkOutput)) {
        let written = &mut self.written[usize::from(task.0)];
        let sequences = self.sequences.entry(task).or_default();
        sequences.drain(..sequences.len() - written.len());
        let mut at = written.len();
        let may_overtake = |key: Key| key == NO_KEY || key != write.0;
        while at > 0 && sequences[at - 1] > sequence && may_overtake(written[at - 1].0) {
            at -= 1;
        }
        sequences.insert(at, sequence);
        written.insert(at, write);
    }

    /// Applies a write to the modelled table, and reports it if it overwrites a row of a newer
    /// generation.
    fn upsert_row(
        &mut self,
        dataflow: &Dataflow,
        task: TaskId,
        key: Key,
        row: Row,
        event: &mut CheckedEvent<'_>,
    ) {
        let Some((component, _)) = direct_sink(dataflow, task) else { return };
        let known = self.rows.get(&(component, key)).copied();
        let topology = &dataflow.topology;
        if known.is_some_and(|known| known.is_after(&row))
            && last_write_wins(topology, topology.component(ComponentId(component)))
        {
            return;
        }
        self.rows.insert((component, key), row);
        if let Some(known) = known.filter(|known| known.generation > row.generation) {
            let (generation, newer) = (row.generation, known.generation);
            let finding = Finding::RowOverwritten { task, key, generation, newer };
            event.report(dataflow.subject(task), finding, []);
        }
    }

    /// Checks that all writes covered by a completed checkpoint are visible, and returns them by
    /// task.
    pub(crate) fn take_covered(
        &mut self,
        dataflow: &Dataflow,
        checkpoint: CheckpointId,
        history: &History,
        findings: &mut Findings,
    ) -> Vec<EpochWrites> {
        let mut covered = Vec::new();
        for task in (1..=dataflow.topology.tasks()).map(TaskId) {
            let Some((_, delivery)) = direct_sink(dataflow, task) else { continue };
            let Some(task_history) = history.task(task) else { continue };
            let Some(cut) = task_history.cut(checkpoint) else { continue };
            // A sink writes one output per input.
            let expected: usize = task_history.entries.until(cut.entries).map(<[_]>::len).sum();
            let written = &mut self.written[usize::from(task.0)];
            let visible = expected.min(written.len());
            if visible < expected {
                let outputs = (expected - visible) as u64;
                let finding = Finding::OutputsLate { task, outputs, checkpoint };
                let witness = history.cut_witness(task, checkpoint);
                findings.report(dataflow.subject(task), finding, witness);
            }
            let outputs = written.drain(..visible).collect();
            if (self.has_partition_persist || delivery == Delivery::Aggregating)
                && let Some(&(_, (root, ..))) = written.front()
            {
                let (root, generation) = (Some(root), history.generation_of(task));
                let finding =
                    Finding::PublishedEarly { task, root, generation, checkpoint, savepoint: None };
                findings.report(dataflow.subject(task), finding, []);
            }
            if self.confirmed.contains_key(&task) {
                self.extra_messages -= visible as i64;
            }
            covered.push(EpochWrites { task, outputs, sums: Vec::new() });
        }
        covered
    }

    /// Compares the writes that a completed checkpoint covers with the oracle's.
    pub(crate) fn compare(
        &mut self,
        dataflow: &Dataflow,
        visible: &[EpochWrites],
        expected: Vec<EpochWrites>,
        history: &History,
        findings: &mut Findings,
    ) {
        if self.has_timers {
            self.sums.keep_covered();
        }
        for EpochWrites { task, outputs, sums } in expected {
            let Some((component, delivery)) = direct_sink(dataflow, task) else { continue };
            let task_writes = visible.iter().find(|visible| visible.task == task);
            let actual = task_writes.map_or(&[][..], |visible| &visible.outputs);
            let mismatch = actual.iter().zip(&outputs).find(|(found, expected)| found != expected);
            if let Some((actual_write, oracle_write)) = mismatch {
                let written = |&(key, output): &(Key, SinkOutput)| {
                    let (.., fingerprint) = output;
                    SinkWrite { tuple: tuple_id(output), fingerprint, key }
                };
                let (found, expected) = (written(actual_write), written(oracle_write));
                let finding = Finding::WriteDiffers { task, found, expected };
                findings.report(dataflow.subject(task), finding, []);
            }
            sums.iter().for_each(|(key, value)| self.sums.add_expected((component, *key), *value));
            if delivery == Delivery::Idempotent {
                let row = |(key, output)| ((component, key), (output, history.generation_of(task)));
                self.expected.extend(outputs.into_iter().map(row));
            }
        }
    }

    /// Whether a row is from a write that was rolled back, and later than the oracle's last one.
    fn is_rolled_back(&self, (component, key): (u16, Key), row: &Row) -> bool {
        let is_later = |((.., print), generation): &(SinkOutput, Generation)| {
            *print != row.fingerprint && *generation <= row.generation
        };
        self.rolled_back.contains_key(&(component, key, row.fingerprint))
            && self.expected.get(&(component, key)).is_none_or(is_later)
            && !self.is_rightly_absent((component, key), row)
    }

    /// Whether a row is deleted, and the oracle has none with its key either.
    fn is_rightly_absent(&self, key: (u16, Key), row: &Row) -> bool {
        let is_deletion = |print| self.tombstones.contains(print);
        is_deletion(&row.fingerprint)
            && self.expected.get(&key).is_none_or(|((.., print), _)| is_deletion(print))
    }

    /// Returns the rows that only a rolled-back write explains.
    pub(crate) fn stale_rows(&self) -> impl Iterator<Item = (&(u16, Key), &Row)> {
        self.rows.iter().filter(|(key, row)| self.is_rolled_back(**key, row))
    }

    /// Whether a stale row can depend on a record that a queue has removed since the row's
    /// generation began: the record has caused the write, or can have changed state that it used.
    fn depends_on_removed(
        &self,
        dataflow: &Dataflow,
        &(sink, key): &(u16, Key),
        row: &Row,
        removed: &[BTreeSet<Root>],
    ) -> bool {
        let topology = &dataflow.topology;
        let root = self.rolled_back.get(&(sink, key, row.fingerprint)).copied().flatten();
        let upstream: Vec<&Component> =
            dataflow.upstream(topology.component(ComponentId(sink))).collect();
        // Tables and the state of other components can depend on any spout.
        let reads_others = upstream
            .iter()
            .any(|component| component.table != TableAccess::None || !component.reads.is_empty());
        topology.spouts().any(|spout| {
            let removed = &removed[usize::from(spout.id.0)];
            let before = self.removed_before.get(&(row.generation, spout.id)).copied();
            let is_affected = |component: &Component| {
                if component.has_state() || component.timing.timer_slot.is_some() {
                    component.id == spout.id
                        || dataflow.upstream(component).any(|from| from.id == spout.id)
                } else {
                    component.id == spout.id && root.is_none_or(|root| removed.contains(&root))
                }
            };
            removed.len() > before.unwrap_or(0)
                && (reads_others || upstream.iter().copied().any(is_affected))
        })
    }

    /// Whether the record of a stale row was late for a bolt before the sink, but not in the
    /// replay. `late` has the late tuples of the attempts that count.
    fn was_late_only_before(
        &self,
        dataflow: &Dataflow,
        &(sink, key): &(u16, Key),
        row: &Row,
        late: &[LateEntry],
    ) -> bool {
        let Some(&Some(root)) = self.rolled_back.get(&(sink, key, row.fingerprint)) else {
            return false;
        };
        dataflow.upstream(dataflow.topology.component(ComponentId(sink))).any(|bolt| {
            let mut still_late = late.iter().map(|entry| &**entry);
            bolt.tasks().any(|task| self.reported_late.contains(&(task, root)))
                && !still_late.any(|(record, tuple)| *record == root && tuple.bolt == bolt.name)
        })
    }

    /// Compares the rows with the oracle's. Call this at the end, if checkpoints cover the whole
    /// input. `removed` has the records that no replay can repeat, by component.
    pub(crate) fn finish(
        &self,
        dataflow: &Dataflow,
        removed: &[BTreeSet<Root>],
        late: &[LateEntry],
        findings: &mut Findings,
    ) {
        self.sums.finish(dataflow, removed, findings);
        // Timers keep writing after the last checkpoint, where the oracle stops.
        let mut uncovered = BTreeSet::new();
        if self.has_timers {
            for (task, written) in (0..=u16::MAX).map(TaskId).zip(&self.written) {
                let Some((component, _)) = direct_sink(dataflow, task) else { continue };
                uncovered
                    .extend(written.iter().map(|(key, (.., print))| ((component, *key), *print)));
            }
        }
        let is_explained = |key, row: &Row| {
            self.is_rolled_back(key, row)
                || self.is_rightly_absent(key, row)
                || uncovered.contains(&(key, row.fingerprint))
        };
        // Under exactly-once, a row from a rolled-back write is a violation unless one of these
        // cases excuses it.
        let stale = self.stale_rows().find(|&(key, row)| {
            self.exactly_once
                && Some(row.generation) > self.unrepeated_until
                && !self.was_late_only_before(dataflow, key, row, late)
                && !uncovered.contains(&(*key, row.fingerprint))
                && !self.depends_on_removed(dataflow, key, row, removed)
        });
        if let Some((&(component, key), row)) = stale {
            let (component, generation) = (ComponentId(component), row.generation);
            let finding = Finding::RowRolledBack { component, key, generation };
            findings.report(dataflow.subject_of(component), finding, []);
        }
        // Each of the oracle's last writes must be in the table.
        for (&(component, key), &((root, _, expected), _)) in &self.expected {
            let row = self.rows.get(&(component, key));
            if row.is_some_and(|row| is_explained((component, key), row)) {
                continue;
            }
            let component = ComponentId(component);
            let finding = match row {
                None => Finding::RowMissing { component, key, root },
                Some(&Row { generation, fingerprint: found, .. }) if found != expected => {
                    Finding::RowDiffers { component, key, generation, found, expected, root }
                }
                Some(_) => continue,
            };
            findings.report(dataflow.subject_of(component), finding, []);
        }
        // The table must have no other rows.
        let mut rows = self.rows.iter();
        let unexpected =
            rows.find(|(key, row)| !self.expected.contains_key(key) && !is_explained(**key, row));
        if let Some((&(component, key), row)) = unexpected {
            let (component, generation) = (ComponentId(component), row.generation);
            let finding = Finding::RowUnexpected { component, key, generation };
            findings.report(dataflow.subject_of(component), finding, []);
        }
    }
}
