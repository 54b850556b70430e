//! Re-executes the user's spouts and bolts in the order in which tasks consumed their inputs.
//! Tuples are identified by their id at the receiving component, so routing to tasks is ignored.

use std::collections::VecDeque;
use std::sync::Arc;

use smallvec::SmallVec;
use stormglass_api::component::Record;
use stormglass_api::ids::{Child, Partition, Root, TaskId};
use stormglass_api::time::BEGINNING;
use stormglass_api::topology::{Component, Grouping};
use stormglass_api::value::Value;
use stormglass_verdict::finding::TupleId;

use crate::dataflow::{ComponentRouting, Dataflow, KeyGroupAssigner, hash_fields};
use crate::keyed_state::OracleTable;
use crate::user_code::{Execution, ExecutionHost, TaskInput, UserCode, key_of};

/// User code with its state and its unconsumed output tuples.
#[derive(Clone, Debug)]
pub struct ChangelogOracle {
    dataflow: Arc<Dataflow>,
    /// By task.
    code: Vec<UserCode>,
    /// By task: operator and broadcast state.
    operator_state: Vec<Vec<Value>>,
    /// By component, then partition: the state of a spout.
    spout_state: Vec<Vec<Value>>,
    /// Keyed state by component; `None` unless the component is keyed.
    tables: Vec<Option<Arc<OracleTable>>>,
    /// By receiving component, then partition: tuples that are not consumed yet.
    sent: Vec<Vec<PendingTuples>>,
    /// Whether results cannot be predicted, because they depend on time, randomness or custom
    /// groupings, or because user code failed.
    pub is_disabled: bool,
}

/// Unconsumed tuples of one partition, by record offset starting at `first`.
#[derive(Clone, Debug, Default)]
struct PendingTuples {
    first: u64,
    records: VecDeque<SmallVec<[EmittedTuple; 1]>>,
}

#[derive(Clone, Debug)]
struct EmittedTuple {
    child: Child,
    /// Position of the receiver's subscription.
    input: u16,
    values: Arc<[Value]>,
}

impl PendingTuples {
    fn add(&mut self, offset: u64, tuple: EmittedTuple) {
        if self.records.is_empty() {
            self.first = offset;
        }
        while offset < self.first {
            self.records.push_front(SmallVec::new());
            self.first -= 1;
        }
        let at = (offset - self.first) as usize;
        if at >= self.records.len() {
            self.records.resize(at + 1, SmallVec::new());
        }
        self.records[at].push(tuple);
    }
}

/// Collects the tuples that one execution emits.
struct Emissions<'a> {
    component: &'a Component,
    task: TaskId,
    /// Streams, direct targets and values, in order.
    tuples: Vec<(u16, Option<TaskId>, Arc<[Value]>)>,
    /// The recorded nondeterministic values of the execution, if the bolt makes look-ups.
    answers: VecDeque<u64>,
    routing: &'a ComponentRouting,
    used_nondet: bool,
}

impl ExecutionHost for Emissions<'_> {
    fn component(&self) -> &Component {
        self.component
    }
    fn default_stream(&self) -> Option<u16> {
        self.routing.default_stream
    }
    fn task(&self) -> TaskId {
        self.task
    }
    fn send(&mut self, stream: Option<u16>, direct: Option<TaskId>, values: &[Value]) {
        self.tuples.extend(stream.map(|stream| (stream, direct, values.into())));
        let routes = self.routing.random_routes(stream, direct);
        self.answers.drain(..routes.min(self.answers.len()));
    }
    fn next_nondet(&mut self) -> u64 {
        self.used_nondet |= self.answers.is_empty();
        self.answers.pop_front().unwrap_or(0)
    }
    fn watermark(&self) -> i64 {
        BEGINNING
    }
}

impl ChangelogOracle {
    pub fn new(dataflow: &Arc<Dataflow>, partitions: usize) -> Self {
        let topology = &dataflow.topology;
        let components = topology.components();
        let assigner = KeyGroupAssigner::new(topology);
        let table = |c: &Component| {
            c.is_keyed().then(|| Arc::new(OracleTable::new(assigner, c.cells.len())))
        };
        let mut operator_state = vec![Vec::new()];
        let mut code = vec![UserCode::Sink];
        for task in (1..=topology.tasks()).map(TaskId) {
            let component = topology.component_of(task);
            operator_state.push(vec![Value::Null; component.operator_cells.len()]);
            code.push(UserCode::new(component, task));
        }
        let uses_time = |c: &Component| {
            c.timing.source.is_some()
                || c.timing.watermark_slot.is_some()
                || c.timing.timer_slot.is_some()
        };
        ChangelogOracle {
            code,
            operator_state,
            spout_state: vec![vec![Value::Null; partitions]; components.len()],
            tables: components.iter().map(table).collect(),
            sent: vec![vec![PendingTuples::default(); partitions]; components.len()],
            is_disabled: components.iter().any(uses_time),
            dataflow: Arc::clone(dataflow),
        }
    }

    /// Runs the spout on a record that a source task has committed.
    pub fn run_spout(&mut self, task: TaskId, root: Root, record: &Record) {
        let dataflow = Arc::clone(&self.dataflow);
        let component = dataflow.topology.component_of(task);
        let UserCode::Spout(spout) = &mut self.code[usize::from(task.0)] else { return };
        let Partition(partition) = root.partition();
        let spout_state = &mut self.spout_state[usize::from(component.id.0)];
        let partition_state = &mut spout_state[usize::from(partition)..=usize::from(partition)];
        let mut out = emissions(&dataflow, component, task);
        let outcome =
            spout.next(record, &mut Execution::of_record(&mut out, root, partition_state));
        self.is_disabled |= outcome.is_err();
        self.route(out, TupleId { root, child: Child::ROOT });
    }

    /// Runs a bolt on the tuples that a task has committed, each with its recorded answers. Returns
    /// the first tuple that was never sent.
    pub fn run_bolt(
        &mut self,
        task: TaskId,
        tuples: impl Iterator<Item = (TupleId, VecDeque<u64>)>,
    ) -> Option<TupleId> {
        let dataflow = Arc::clone(&self.dataflow);
        let component = dataflow.topology.component_of(task);
        let feeds = TaskInput::all(&dataflow.topology, component);
        let mut never_sent = None;
        for (tuple, answers) in tuples {
            let Some(EmittedTuple { input, values, .. }) = self.take(component, tuple) else {
                never_sent = never_sent.or((!self.is_disabled).then_some(tuple));
                continue;
            };
            let out = Emissions { answers, ..emissions(&dataflow, component, task) };
            self.execute_tuple(out, &feeds[usize::from(input)], tuple, &values);
        }
        never_sent
    }

    fn execute_tuple(
        &mut self,
        mut out: Emissions<'_>,
        feed: &TaskInput<'_>,
        tuple: TupleId,
        values: &[Value],
    ) {
        let Emissions { component, task, .. } = out;
        let UserCode::Bolt(bolt) = &mut self.code[usize::from(task.0)] else { return };
        let operator_state = &mut self.operator_state[usize::from(task.0)][..];
        let input = feed.tuple(tuple.root, values);
        let table = self.tables[usize::from(component.id.0)].as_mut().filter(|_| feed.is_keyed);
        let outcome = match table {
            Some(table) => {
                let mut key_buffer = Vec::new();
                let hash = hash_fields(values, feed.key_fields);
                let key = key_of(values, feed.key_fields, &mut key_buffer);
                let table = Arc::make_mut(table);
                table.with_row(hash, key, |row| {
                    let mut execution = Execution::new(&mut out, Some(row), operator_state);
                    (true, bolt.execute(&input, &mut execution))
                })
            }
            None => bolt.execute(&input, &mut Execution::new(&mut out, None, operator_state)),
        };
        self.is_disabled |= outcome.is_err();
        self.route(out, tuple);
    }

    /// Consumes a tuple at a sink and returns its values; `None` if it was never sent.
    pub fn publish(&mut self, sink: &Component, tuple: TupleId) -> Option<Arc<[Value]>> {
        Some(self.take(sink, tuple)?.values)
    }

    fn take(
        &mut self,
        receiver: &Component,
        TupleId { root, child }: TupleId,
    ) -> Option<EmittedTuple> {
        let sent = &mut self.sent[usize::from(receiver.id.0)];
        let pending = sent.get_mut(usize::from(root.partition().0))?;
        let at = root.offset().checked_sub(pending.first)? as usize;
        let tuples = pending.records.get_mut(at)?;
        let at = tuples.iter().position(|sent| sent.child == child)?;
        let taken = tuples.swap_remove(at);
        while pending.records.front().is_some_and(SmallVec::is_empty) {
            pending.records.pop_front();
            pending.first += 1;
        }
        Some(taken)
    }

    /// Numbers the tuples of a finished execution in emission order, and queues them for
    /// subscribers.
    fn route(&mut self, out: Emissions<'_>, input: TupleId) {
        self.is_disabled |= out.used_nondet;
        let outlets = &self.dataflow.routing[usize::from(out.component.id.0)].outlets;
        let (partition, offset) = (usize::from(input.root.partition().0), input.root.offset());
        for (number, (stream, direct, values)) in (0..).zip(out.tuples) {
            for outlet in outlets.iter().filter(|outlet| outlet.stream == stream) {
                let copies = match (&outlet.grouping, direct) {
                    (Grouping::All, None) => outlet.tasks,
                    (Grouping::Direct, Some(task)) => {
                        u16::from(task.0.wrapping_sub(outlet.first_task) < outlet.tasks)
                    }
                    (Grouping::Direct, None) | (_, Some(_)) => 0,
                    (Grouping::Custom(_), None) => {
                        self.is_disabled = true;
                        0
                    }
                    _ => 1,
                };
                for copy in 0..copies {
                    let child = outlet.child_at(input.child.step(number), copy);
                    let tuple =
                        EmittedTuple { child, input: outlet.input, values: Arc::clone(&values) };
                    self.sent[usize::from(outlet.to)][partition].add(offset, tuple);
                }
            }
        }
    }
}

fn emissions<'a>(dataflow: &'a Dataflow, component: &'a Component, task: TaskId) -> Emissions<'a> {
    let routing = &dataflow.routing[usize::from(component.id.0)];
    Emissions {
        component,
        task,
        tuples: Vec::new(),
        answers: VecDeque::new(),
        routing,
        used_nondet: false,
    }
}
