//! Collects the rows that sinks make visible.
//!
//! Observations report which outputs become visible and when, but carry only fingerprints. The
//! values come from the batches that sink tasks execute.
//!
//! An output is identified by the fingerprint of its values (`print`), the input record that it
//! stems from (`root`), and its number in that record's tuple tree (`child`). A sink's *target* is
//! the system that it writes to.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_api::ids::{CheckpointId, Child, CommitNumber, ComponentId, Root, TaskId};
use stormglass_api::operators::changes::RowKind;
use stormglass_api::topology::{Component, ComponentKind, Delivery, Topology};
use stormglass_api::value::{Value, fingerprint, push_row};
use stormglass_cluster::message::Data;
use stormglass_cluster::observation::queue::QueueBrokerEvent;
use stormglass_cluster::observation::table::TableEvent;
use stormglass_cluster::observation::{Observation, Resource};
use stormglass_format::scenario::Scenario;
use stormglass_inputs::rows::{PublishedRow, RowField};
use stormglass_reference::dataflow::{last_write_wins, queue_broker_of};
use stormglass_reference::expected_outputs::{SinkOutput, TransactionKey};
use stormglass_sim::hash;
use stormglass_sim::time::Instant;

use super::executed::{ExecutedOutputs, OutputId};
use super::files::CheckpointLog;
use super::{FIRST_ROWS, SinkRows, VisibleChange};
use crate::protocol_state::staged::StagedOutputs;

/// All fields of an input, and the fields without the change kind if the input has one.
type InputFields = (Arc<[RowField]>, Option<Arc<[RowField]>>);

/// Outputs that a completed checkpoint covers, and that will never be visible.
pub(crate) struct LostTransaction<'a> {
    pub(crate) task: TaskId,
    pub(crate) checkpoint: CheckpointId,
    pub(crate) outputs: &'a [SinkOutput],
}

/// Collects the rows of all sinks of a topology.
#[derive(Clone, Debug)]
pub(crate) struct RowRecorder {
    topology: Arc<Topology>,
    /// By component; `None` for spouts and bolts.
    sinks: Vec<Option<SinkRecorder>>,
    /// Outputs of transactions that are not visible yet.
    staged: StagedOutputs<OutputId>,
    /// Transactions that are visible. A sink system that restarts may report them again.
    published: BTreeSet<(TransactionKey, CommitNumber)>,
    /// Kept only if a script writes files.
    pub(crate) checkpoints: Option<CheckpointLog>,
    /// Whether the job was stopped with a savepoint.
    pub(crate) is_stopped: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SinkTarget {
    SinkSystem,
    Database,
    Queue,
    /// A distributed table, in which the write with the later timestamp wins.
    Table,
}

#[derive(Clone, Debug)]
struct ExecutedTuple {
    /// The kind of change, if the tuple has one.
    kind: Option<RowKind>,
    /// Fingerprint of its key, if the sink writes rows under keys.
    key: Option<u64>,
    row: PublishedRow,
}

/// Identity of an output as the target reports it after a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum StoredId {
    Message(Root, Child),
    Row(u64),
}

/// The copies of an output in a queue or database.
#[derive(Clone, Copy, Debug, Default)]
struct StoredCopies {
    fingerprint: u64,
    visible: u64,
    /// Number that the target has reported since its last restart.
    found: u64,
}

/// Collects the visible changes of one sink.
#[derive(Clone, Debug)]
struct SinkRecorder {
    rows: SinkRows,
    delivery: Delivery,
    target: SinkTarget,
    /// Positions of the key in the tuples, if the sink gets upserts.
    upsert_key: Option<Vec<u16>>,
    /// Maximum number of changes that are kept.
    limit: usize,
    inputs: Vec<InputFields>,
    executed: ExecutedOutputs<ExecutedTuple>,
    /// The checkpoint of each visible transaction, by the index of its first change.
    commits: BTreeMap<usize, CheckpointId>,
    /// For an aggregating sink: a template row (key and last field), by key.
    sums: BTreeMap<u64, PublishedRow>,
    /// Sums from before the savepoint that the run started from.
    earlier_sums: BTreeMap<u64, i64>,
    /// By key: index of its latest change.
    latest: BTreeMap<u64, usize>,
    stored: BTreeMap<StoredId, StoredCopies>,
    /// For a queue: indices of the changes whose message it already had.
    repeated_messages: BTreeSet<usize>,
    /// For a distributed table: fingerprint of the values, by fingerprint of their encoding.
    encodings: BTreeMap<u64, u64>,
    /// For a distributed table: encoding fingerprint of each pending write, by key and timestamp.
    pending_writes: BTreeMap<(u64, i64), u64>,
    /// For a distributed table: timestamp of the visible row, by key.
    timestamps: BTreeMap<u64, i64>,
}

impl RowRecorder {
    /// Creates a recorder. It keeps all rows of the sinks that `keeps_all` selects, and the first
    /// rows of the others if `keeps_first` is set.
    pub(crate) fn new(
        scenario: &Scenario,
        topology: &Arc<Topology>,
        keeps_first: bool,
        keeps_all: impl Fn(&str) -> bool,
    ) -> RowRecorder {
        let sink = |component: &Component| {
            let ComponentKind::Sink(delivery) = component.kind else { return None };
            let service = component.service.map(|id| topology.service(id));
            let is_sink_system = service.is_some_and(|service| service.name == "sink-system");
            let target = match delivery {
                Delivery::Idempotent if last_write_wins(topology, component) => SinkTarget::Table,
                _ if queue_broker_of(topology, component).is_some() => SinkTarget::Queue,
                _ if is_sink_system && scenario.cluster.kind_of("sink-system") == "postgres" => {
                    SinkTarget::Database
                }
                _ => SinkTarget::SinkSystem,
            };
            let limit = match keeps_all(&component.name) {
                true => usize::MAX,
                false => FIRST_ROWS * usize::from(keeps_first),
            };
            Some(SinkRecorder::new(topology, component, delivery, target, limit))
        };
        RowRecorder {
            topology: Arc::clone(topology),
            sinks: topology.components().iter().map(sink).collect(),
            staged: StagedOutputs::default(),
            published: BTreeSet::new(),
            checkpoints: CheckpointLog::of(scenario),
            is_stopped: false,
        }
    }

    /// Continues the previous deployment's tables.
    pub(crate) fn succeed(&mut self, old: RowRecorder) {
        for mut old in old.sinks.into_iter().flatten() {
            let mut sinks = self.sinks.iter_mut().flatten();
            let Some(new) = sinks.find(|new| new.rows.sink == old.rows.sink) else { continue };
            old.rows.fields = std::mem::take(&mut new.rows.fields);
            let (inputs, upsert_key) = (std::mem::take(&mut new.inputs), new.upsert_key.take());
            let SinkRecorder { delivery, target, limit, .. } = *new;
            *new = SinkRecorder { delivery, target, limit, inputs, upsert_key, ..old };
            new.close_sums();
        }
    }

    /// Adds a transaction that this recorder has not staged, such as one of an earlier deployment.
    pub(crate) fn add_transaction(
        &mut self,
        at: Instant,
        task: TaskId,
        checkpoint: CheckpointId,
        outputs: &[SinkOutput],
    ) {
        let Some(sink) = self.sink(task) else { return };
        sink.commits.insert(sink.rows.changes.len(), checkpoint);
        outputs.iter().for_each(|&(root, child, print)| sink.append(at, (print, root, child)));
    }

    /// Returns the changes so far, ordered by sink name.
    pub(crate) fn rows(&self) -> Vec<SinkRows> {
        self.sinks.iter().flatten().map(|sink| sink.rows.clone()).collect()
    }

    /// Returns the changes as if the lost transactions had been committed in order.
    pub(crate) fn rows_with(&self, lost: &[LostTransaction<'_>]) -> Vec<SinkRows> {
        if lost.is_empty() {
            return self.rows();
        }
        let mut with_lost = self.clone();
        // A sink can write a transaction again whose log was destroyed.
        let whole = self.published.iter().filter(|(_, commit)| *commit == CommitNumber::WHOLE);
        let published = BTreeSet::from_iter(whole.map(|&((task, _, id), _)| (task, id)));
        for lost in lost.iter().filter(|lost| !published.contains(&(lost.task, lost.checkpoint))) {
            with_lost.add_transaction(Instant::ZERO, lost.task, lost.checkpoint, lost.outputs);
        }
        let sinks = with_lost.sinks.into_iter().flatten().zip(self.sinks.iter().flatten());
        let rows = sinks.map(|(SinkRecorder { mut rows, commits, .. }, visible)| {
            // The lost transactions were appended at the end. Sort all changes by their
            // checkpoints.
            if rows.changes.len() > visible.rows.changes.len() {
                let mut changes = Vec::from_iter(rows.changes.into_iter().enumerate());
                changes.sort_by_key(|(index, _)| {
                    commits.range(..=*index).next_back().map(|commit| *commit.1)
                });
                rows.changes = changes.into_iter().map(|(_, change)| change).collect();
            }
            rows
        });
        rows.collect()
    }

    /// Returns the changes of the sinks that publish to a queue, with each message once.
    pub(crate) fn distinct_messages(&self) -> Vec<SinkRows> {
        let queues = self.sinks.iter().flatten().filter(|sink| sink.target == SinkTarget::Queue);
        Vec::from_iter(queues.map(|SinkRecorder { rows, repeated_messages, .. }| {
            let mut rows = rows.clone();
            let changes = rows.changes.into_iter().enumerate();
            let first = changes.filter(|(index, _)| !repeated_messages.contains(index));
            rows.changes = first.map(|(_, change)| change).collect();
            rows
        }))
    }

    pub(crate) fn rows_of(&self, sink: ComponentId) -> Option<&SinkRows> {
        self.sinks[usize::from(sink.0)].as_ref().map(|sink| &sink.rows)
    }

    /// Returns the recorder of a task's sink, unless it has reached its limit.
    fn sink(&mut self, task: TaskId) -> Option<&mut SinkRecorder> {
        let component = self.topology.component_of(task).id;
        self.sinks[usize::from(component.0)].as_mut().filter(|sink| !sink.is_full())
    }

    /// Records the values of a batch that a sink task executes.
    pub(crate) fn on_batch(&mut self, data: &Data) {
        let topology = Arc::clone(&self.topology);
        let Some(sink) = self.sink(data.to) else { return };
        let (component, from) = (topology.component_of(data.to), topology.component_of(data.from));
        for (head, values) in data.batch.iter() {
            if let Some(input) = component.input(from.id, head.stream) {
                let id = (fingerprint(values), head.root, head.child);
                sink.on_tuple(id, component, input, values);
            }
        }
    }

    /// Records staged outputs, which all belong to one transaction.
    pub(crate) fn on_staged(&mut self, observations: &[Observation]) {
        if let Some(&Observation::Staged { task, .. }) = observations.first()
            && self.sink(task).is_some()
        {
            self.staged.stage(observations, |(root, child, print)| (print, root, child));
        }
    }

    pub(crate) fn on_observation(&mut self, at: Instant, observation: &Observation) {
        if let Some(log) = &mut self.checkpoints {
            log.on_observation(at, observation);
        }
        match *observation {
            Observation::PreCommitted { task, generation, checkpoint, records } => {
                self.staged.seal((task, generation, checkpoint), records);
            }
            Observation::Published { task, generation, checkpoint, records, commit } => {
                let key = (task, generation, checkpoint);
                let Some(outputs) = self.staged.take_part(key, records, commit) else { return };
                if self.published.insert((key, commit))
                    && let Some(sink) = self.sink(task)
                {
                    sink.commits.insert(sink.rows.changes.len(), checkpoint);
                    outputs.into_iter().for_each(|id| sink.append(at, id));
                    let (count, name) =
                        (sink.rows.changes.len(), &self.topology.component_of(task).name);
                    if let Some(log) = &mut self.checkpoints {
                        log.on_published(name, checkpoint, count);
                    }
                }
            }
            Observation::TransactionAborted { task, generation, checkpoint, .. }
            | Observation::TransactionExpired { task, generation, checkpoint, .. } => {
                let Some(checkpoint) = checkpoint else { return };
                self.staged.abort((task, generation, checkpoint));
            }
            Observation::Appended { task, root, child, print, .. } => {
                if let Some(sink) = self.sink(task) {
                    sink.append(at, (print, root, child));
                }
            }
            Observation::Upserted { task, root, child, print, .. } => {
                if let Some(sink) = self.sink(task).filter(|sink| sink.target != SinkTarget::Table)
                {
                    sink.write(at, (print, root, child));
                }
            }
            Observation::Aggregated { task, key, value, records } => {
                if let Some(sink) = self.sink(task) {
                    sink.on_sum(at, key, value, records);
                }
            }
            Observation::Table(
                event
                @ (TableEvent::Written { table, .. } | TableEvent::Acknowledged { table, .. }),
            ) => {
                let sink = self.sink(self.topology.component(table).first_task);
                if let Some(sink) = sink {
                    sink.on_table_event(at, event);
                }
            }
            // A write can become durable just before a crash: then it is visible after the restart.
            Observation::ServiceReturned { resource: Resource::SinkSystem, .. } => {
                let stored =
                    self.sinks.iter_mut().flatten().flat_map(|sink| sink.stored.values_mut());
                stored.for_each(|copies| copies.found = 0);
            }
            Observation::RowKept { task, key, print, .. } => {
                if let Some(sink) = self.sink(task) {
                    sink.on_row_found(at, key, print);
                }
            }
            Observation::Queue(QueueBrokerEvent::Found { task, root, child, .. }) => {
                let id = StoredId::Message(root, child);
                if let Some(sink) = self.sink(task) {
                    sink.on_found(at, id);
                }
            }
            Observation::Queue(QueueBrokerEvent::Recovered { .. }) => {
                let queues = self.sinks.iter_mut().flatten();
                let queues = queues.filter(|sink| sink.target == SinkTarget::Queue);
                let stored = queues.flat_map(|queue| queue.stored.values_mut());
                stored.for_each(|copies| copies.found = 0);
            }
            Observation::Stopped { .. } => self.is_stopped = true,
            _ => {}
        }
    }
}

impl SinkRecorder {
    fn new(
        topology: &Topology,
        sink: &Component,
        delivery: Delivery,
        target: SinkTarget,
        limit: usize,
    ) -> SinkRecorder {
        let (mut inputs, mut fields) = (Vec::new(), Vec::<RowField>::new());
        for input in &sink.inputs {
            let all_fields = RowField::for_input(topology, input);
            let has_changes = RowField::has_changes(topology, input);
            let shown = match delivery {
                Delivery::Aggregating => sum_fields(&all_fields, &input.key),
                _ => all_fields[usize::from(has_changes)..].to_vec(),
            };
            for field in shown {
                if fields.iter().all(|known| known.name != field.name) {
                    fields.push(field);
                }
            }
            inputs.push((all_fields[..].into(), has_changes.then(|| all_fields[1..].into())));
        }
        let upsert_key = topology.whole_input_of(sink).and_then(|whole| whole.upsert_key());
        SinkRecorder {
            // The first field of a tuple is the kind of the change.
            upsert_key: upsert_key.map(|key| key.iter().map(|at| *at as u16 + 1).collect()),
            rows: SinkRows { sink: sink.name.to_string(), fields, ..SinkRows::default() },
            delivery,
            target,
            limit,
            inputs,
            executed: ExecutedOutputs::new(),
            commits: BTreeMap::new(),
            sums: BTreeMap::new(),
            earlier_sums: BTreeMap::new(),
            latest: BTreeMap::new(),
            stored: BTreeMap::new(),
            repeated_messages: BTreeSet::new(),
            encodings: BTreeMap::new(),
            pending_writes: BTreeMap::new(),
            timestamps: BTreeMap::new(),
        }
    }

    /// Makes later sums add to the visible ones.
    fn close_sums(&mut self) {
        if self.delivery == Delivery::Aggregating {
            for (key, index) in self.latest.iter() {
                let VisibleChange { kind, row, .. } = &self.rows.changes[*index];
                let sum = row.values.last().and_then(Value::as_int);
                self.earlier_sums.insert(*key, sum.filter(|_| kind.adds()).unwrap_or(0));
            }
        }
    }

    fn is_full(&self) -> bool {
        self.rows.changes.len() >= self.limit
    }

    /// Keeps the values of a tuple that the sink executes, under the id by which its target will
    /// report it.
    fn on_tuple(&mut self, id: OutputId, sink: &Component, input: usize, values: &[Value]) {
        let key = sink.inputs[input].key.as_slice();
        let (all_fields, without_kind) = &self.inputs[input];
        if self.delivery == Delivery::Aggregating {
            let values = key_and_last(values, key);
            self.sums.entry(fingerprint(&values[..key.len()])).or_insert_with(|| PublishedRow {
                values: values.into(),
                fields: sum_fields(all_fields, key).into(),
            });
            return;
        }
        let kind = values.first().and_then(Value::as_str).and_then(RowKind::named);
        // A `change` field that holds no valid change kind is an ordinary field.
        if kind.is_none() && without_kind.is_some() && !self.rows.fields.contains(&all_fields[0]) {
            self.rows.fields.insert(0, all_fields[0].clone());
        }
        self.executed.insert_with(id, || {
            let is_keyed = self.delivery.is_keyed() || sink.upserts;
            let key = is_keyed.then_some(key).or(self.upsert_key.as_deref());
            let key = key.map(|key| fingerprint(&project(values, key)));
            let (kind, values, fields) = match (kind, without_kind) {
                (Some(kind), Some(fields)) => (Some(kind), &values[1..], fields),
                _ => (None, values, all_fields),
            };
            // Faster than `values.into()`; see `Value::push_to`.
            let mut copy = Vec::with_capacity(values.len());
            push_row(&mut copy, values);
            let row = PublishedRow { values: copy.into(), fields: Arc::clone(fields) };
            ExecutedTuple { kind, key, row }
        });
        let (print, root, child) = id;
        match self.target {
            SinkTarget::Queue => {
                self.stored.entry(StoredId::Message(root, child)).or_default().fingerprint = print
            }
            SinkTarget::Database => {
                self.stored.entry(StoredId::Row(print)).or_default().fingerprint = print
            }
            // A tombstone has no values, and is known by its key.
            SinkTarget::Table
                if without_kind.is_some() && kind.is_some_and(|kind| !kind.adds()) =>
            {
                self.encodings.insert(fingerprint(&project(values, key)), print);
            }
            SinkTarget::Table => {
                let mut bytes = Vec::new();
                values.iter().for_each(|value| value.encode(&mut bytes));
                self.encodings.insert(hash::fingerprint(&bytes), print);
            }
            SinkTarget::SinkSystem => {}
        }
    }

    /// Makes an appended output visible. With changelogs, keyed sinks also report appends.
    fn append(&mut self, at: Instant, id @ (print, root, child): OutputId) {
        let stored = match self.target {
            SinkTarget::Queue => StoredId::Message(root, child),
            _ => StoredId::Row(print),
        };
        self.write_copy(at, stored, id);
    }

    /// Makes one more copy of a stored output visible.
    fn write_copy(&mut self, at: Instant, stored: StoredId, id: OutputId) {
        if let Some(copies) = self.stored.get_mut(&stored) {
            copies.visible += 1;
            if copies.visible > 1 && self.target == SinkTarget::Queue {
                self.repeated_messages.insert(self.rows.changes.len());
            }
        }
        self.write(at, id);
    }

    /// Makes an output visible. It replaces the row with the same key, if it has a key.
    fn write(&mut self, at: Instant, id: OutputId) {
        let Some(ExecutedTuple { kind, key, row }) = self.executed.get(id).cloned() else {
            return;
        };
        let kind = kind.unwrap_or_else(|| self.kind_of_write(key));
        self.push(VisibleChange { at, kind, key, row });
    }

    fn current(&self, key: u64) -> Option<&VisibleChange> {
        self.latest.get(&key).map(|index| &self.rows.changes[*index])
    }

    /// Returns the kind of a write that has none of its own: `+U` if its key has a row, otherwise
    /// `+I`.
    fn kind_of_write(&self, key: Option<u64>) -> RowKind {
        match key.and_then(|key| self.current(key)) {
            Some(current) if current.kind.adds() => RowKind::UpdateAfter,
            _ => RowKind::Insert,
        }
    }

    fn push(&mut self, change: VisibleChange) {
        if !self.is_full() {
            self.latest.extend(change.key.map(|key| (key, self.rows.changes.len())));
            self.rows.changes.push(change);
            self.rows.is_truncated = self.is_full();
        }
    }

    /// Handles the sum that an aggregating sink's table reports for a key. The sum may be
    /// unchanged.
    fn on_sum(&mut self, at: Instant, key: u64, sum: i64, records: u64) {
        let Some(PublishedRow { values, fields }) = self.sums.get(&key).cloned() else { return };
        let earlier = self.earlier_sums.get(&key);
        let mut values = values.to_vec();
        values.pop();
        values.push(Value::Int(sum.wrapping_add(earlier.copied().unwrap_or(0))));
        let new = PublishedRow { values: values.into(), fields };
        let old = self.current(key).filter(|old| old.kind.adds()).map(|old| old.row.clone());
        let (kind, row) = match (old, records > 0 || earlier.is_some()) {
            (Some(old), false) => (RowKind::Delete, old),
            (Some(old), true) if old != new => (RowKind::UpdateAfter, new),
            (None, true) => (RowKind::Insert, new),
            _ => return,
        };
        self.push(VisibleChange { at, kind, key: Some(key), row });
    }

    /// Makes a write to a distributed table visible when it is acknowledged, unless its key has a
    /// later one.
    fn on_table_event(&mut self, at: Instant, event: TableEvent) {
        match event {
            TableEvent::Written { key, timestamp, print, .. } => {
                // A tombstone has the fingerprint 0, and is known by its key.
                self.pending_writes.insert((key, timestamp), if print == 0 { key } else { print });
            }
            TableEvent::Acknowledged { key, timestamp, .. } => {
                let encoding = self.pending_writes.remove(&(key, timestamp));
                let print = encoding.and_then(|encoding| self.encodings.get(&encoding));
                if let Some(id) = print.and_then(|print| self.executed.find(*print))
                    && self.timestamps.get(&key).is_none_or(|latest| *latest < timestamp)
                {
                    self.timestamps.insert(key, timestamp);
                    self.write(at, id);
                }
            }
            _ => {}
        }
    }

    /// Handles a row that a restarted sink system reports from its tables.
    fn on_row_found(&mut self, at: Instant, key: u64, values_hash: u64) {
        if self.delivery != Delivery::Idempotent {
            return self.on_found(at, StoredId::Row(values_hash));
        }
        let Some(id) = self.executed.find(values_hash) else { return };
        let Some(ExecutedTuple { kind, row, .. }) = self.executed.get(id).cloned() else { return };
        let is_same =
            |old: &VisibleChange| old.row == row && kind.is_none_or(|kind| kind == old.kind);
        if !self.current(key).is_some_and(is_same) {
            self.write(at, id);
        }
    }

    /// Handles one copy of an output that a restarted queue or database reports.
    fn on_found(&mut self, at: Instant, stored: StoredId) {
        let Some(copies) = self.stored.get_mut(&stored) else { return };
        copies.found += 1;
        if copies.found > copies.visible {
            let print = copies.fingerprint;
            if let Some(id) = self.executed.find(print) {
                self.write_copy(at, stored, id);
            }
        }
    }
}

/// Returns the row of an aggregating sink: the key of a tuple and its last field.
fn key_and_last<T: Clone>(row: &[T], key: &[u16]) -> Vec<T> {
    project(row, key).into_iter().chain(row.last().cloned()).collect()
}

fn sum_fields(fields: &[RowField], key: &[u16]) -> Vec<RowField> {
    RowField::from_columns(
        key_and_last(fields, key).into_iter().map(|field| (field.name, field.sql_type)),
    )
}

fn project<T: Clone>(row: &[T], positions: &[u16]) -> Vec<T> {
    positions.iter().map(|position| row[usize::from(*position)].clone()).collect()
}
