//! What the user's own spouts and bolts make of the input, in the order in which tasks consumed it.
//! A tuple is known by its name at the component that gets it, so the task does not matter.

use std::collections::VecDeque;
use std::sync::Arc;

use smallvec::SmallVec;
use stormglass_engine::api::component::Record;
use stormglass_engine::api::time::BEGINNING;
use stormglass_engine::api::topology::{Component, Grouping};
use stormglass_engine::api::value::{Value, fingerprint};
use stormglass_engine::model::ids::{Child, Partition, Root, TaskId};

use crate::checkers::finding::TupleId;
use crate::oracle::dataflow::{Dataflow, KeySpread, hash_fields};
use crate::oracle::keyed_state::Table;
use crate::oracle::user_code::{Code, Execution, Feed, Output, key_of};

/// The user's code, with its state, and what it has sent.
#[derive(Clone, Debug)]
pub(crate) struct Values {
    dataflow: Arc<Dataflow>,
    /// By task.
    code: Vec<Code>,
    /// By task: operator and broadcast state.
    own: Vec<Vec<Value>>,
    /// By component, then partition: the state of a spout.
    remembered: Vec<Vec<Value>>,
    /// By component; none unless keyed.
    tables: Vec<Option<Arc<Table>>>,
    /// By receiving component, then partition: tuples that are not consumed yet.
    sent: Vec<Vec<Sent>>,
    /// Results depend on time, on chance or on the user's own routing.
    pub(crate) blind: bool,
}

/// Tuples of the records of a partition, from the first one of which there are any.
#[derive(Clone, Debug, Default)]
struct Sent {
    first: u64,
    records: VecDeque<SmallVec<[Emitted; 1]>>,
}

/// A tuple.
#[derive(Clone, Debug)]
struct Emitted {
    child: Child,
    /// Position of the receiver's subscription.
    input: u16,
    values: Arc<[Value]>,
}

impl Sent {
    fn add(&mut self, offset: u64, tuple: Emitted) {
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

/// Where an execution emits to.
struct Emissions<'a> {
    component: &'a Component,
    default_stream: Option<u16>,
    task: TaskId,
    /// Streams, direct targets and values, in order.
    all: Vec<(u16, Option<TaskId>, Arc<[Value]>)>,
    asked: bool,
}

impl Output for Emissions<'_> {
    fn component(&self) -> &Component {
        self.component
    }
    fn default_stream(&self) -> Option<u16> {
        self.default_stream
    }
    fn task(&self) -> TaskId {
        self.task
    }
    fn send(&mut self, stream: Option<u16>, direct: Option<TaskId>, values: &[Value]) {
        self.all.extend(stream.map(|stream| (stream, direct, values.into())));
    }
    fn answer(&mut self) -> u64 {
        self.asked = true;
        0
    }
    fn watermark(&self) -> i64 {
        BEGINNING
    }
}

impl Values {
    pub(crate) fn new(dataflow: &Arc<Dataflow>, partitions: usize) -> Self {
        let topology = &dataflow.topology;
        let components = topology.components();
        let spread = KeySpread::new(topology);
        let table =
            |c: &Component| c.is_keyed().then(|| Arc::new(Table::new(spread, c.cells.len())));
        let mut own = vec![Vec::new()];
        let mut code = vec![Code::Sink];
        for task in (1..=topology.tasks()).map(TaskId) {
            let component = topology.component_of(task);
            own.push(vec![Value::Null; component.operator_cells.len()]);
            code.push(Code::of(component, task));
        }
        let by_time = |c: &Component| {
            c.timing.source.is_some() || c.timing.clock.is_some() || c.timing.timers.is_some()
        };
        Values {
            code,
            own,
            remembered: vec![vec![Value::Null; partitions]; components.len()],
            tables: components.iter().map(table).collect(),
            sent: vec![vec![Sent::default(); partitions]; components.len()],
            blind: components.iter().any(by_time),
            dataflow: Arc::clone(dataflow),
        }
    }

    /// A source task has committed a record.
    pub(crate) fn read(&mut self, task: TaskId, root: Root, record: &Record) {
        let dataflow = Arc::clone(&self.dataflow);
        let component = dataflow.topology.component_of(task);
        let Code::Spout(spout) = &mut self.code[usize::from(task.0)] else { return };
        let Partition(partition) = root.partition();
        let remembered = &mut self.remembered[usize::from(component.id.0)];
        let own = &mut remembered[usize::from(partition)..=usize::from(partition)];
        let mut out = emissions(&dataflow, component, task);
        let outcome = spout.next(record, &mut Execution::new(&mut out, None, own));
        self.blind |= outcome.is_err();
        self.emitted(out, TupleId { root, child: Child::ROOT });
    }

    /// A bolt's task has committed what it made of tuples. Gives back the first that nobody had
    /// sent.
    pub(crate) fn execute(
        &mut self,
        task: TaskId,
        tuples: impl Iterator<Item = TupleId>,
    ) -> Option<TupleId> {
        let dataflow = Arc::clone(&self.dataflow);
        let component = dataflow.topology.component_of(task);
        let feeds = Feed::all(&dataflow.topology, component);
        let mut invented = None;
        for tuple in tuples {
            let Some(Emitted { input, values, .. }) = self.take(component, tuple) else {
                invented = invented.or((!self.blind).then_some(tuple));
                continue;
            };
            self.step(component, task, &feeds[usize::from(input)], tuple, &values);
        }
        invented
    }

    fn step(
        &mut self,
        component: &Component,
        task: TaskId,
        feed: &Feed<'_>,
        tuple: TupleId,
        values: &[Value],
    ) {
        let dataflow = Arc::clone(&self.dataflow);
        let Code::Bolt(bolt) = &mut self.code[usize::from(task.0)] else { return };
        let own = &mut self.own[usize::from(task.0)][..];
        let mut out = emissions(&dataflow, component, task);
        let input = feed.tuple(tuple.root, values);
        let table = self.tables[usize::from(component.id.0)].as_mut().filter(|_| feed.keyed);
        let outcome = match table {
            Some(table) => {
                let mut gathered = Vec::new();
                let hash = hash_fields(values, feed.key);
                let key = key_of(values, feed.key, &mut gathered);
                let table = Arc::make_mut(table);
                table.with_row(hash, key, |row| {
                    let mut execution = Execution::new(&mut out, Some(row), own);
                    (true, bolt.execute(&input, &mut execution))
                })
            }
            None => bolt.execute(&input, &mut Execution::new(&mut out, None, own)),
        };
        self.blind |= outcome.is_err();
        self.emitted(out, tuple);
    }

    /// The fingerprint of what a sink publishes of a tuple; none if nobody had sent it.
    pub(crate) fn publish(&mut self, sink: &Component, tuple: TupleId) -> Option<u64> {
        Some(fingerprint(&self.take(sink, tuple)?.values))
    }

    fn take(&mut self, by: &Component, TupleId { root, child }: TupleId) -> Option<Emitted> {
        let sent = &mut self.sent[usize::from(by.id.0)];
        let of_partition = sent.get_mut(usize::from(root.partition().0))?;
        let at = root.offset().checked_sub(of_partition.first)? as usize;
        let of_record = of_partition.records.get_mut(at)?;
        let at = of_record.iter().position(|sent| sent.child == child)?;
        let taken = of_record.swap_remove(at);
        while of_partition.records.front().is_some_and(SmallVec::is_empty) {
            of_partition.records.pop_front();
            of_partition.first += 1;
        }
        Some(taken)
    }

    /// An execution is over: its emissions have names by their order.
    fn emitted(&mut self, out: Emissions<'_>, input: TupleId) {
        self.blind |= out.asked;
        let outlets = &self.dataflow.parts[usize::from(out.component.id.0)].outlets;
        let (partition, offset) = (usize::from(input.root.partition().0), input.root.offset());
        for (number, (stream, direct, values)) in (0..).zip(out.all) {
            for outlet in outlets.iter().filter(|outlet| outlet.stream == stream) {
                let copies = match (&outlet.grouping, direct) {
                    (Grouping::All, None) => outlet.tasks,
                    (Grouping::Direct, Some(task)) => {
                        u16::from(task.0.wrapping_sub(outlet.first) < outlet.tasks)
                    }
                    (Grouping::Direct, None) | (_, Some(_)) => 0,
                    (Grouping::Custom(_), None) => {
                        self.blind = true;
                        0
                    }
                    _ => 1,
                };
                for copy in 0..copies {
                    let child = outlet.child_at(input.child.step(number), copy);
                    let tuple = Emitted { child, input: outlet.input, values: Arc::clone(&values) };
                    self.sent[usize::from(outlet.to)][partition].add(offset, tuple);
                }
            }
        }
    }
}

fn emissions<'a>(dataflow: &Dataflow, component: &'a Component, task: TaskId) -> Emissions<'a> {
    let default_stream = dataflow.parts[usize::from(component.id.0)].default_stream;
    Emissions { component, default_stream, task, all: Vec::new(), asked: false }
}
