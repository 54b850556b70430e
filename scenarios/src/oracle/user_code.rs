//! User code and the keyed state that it works on, as the checkers run it.

use stormglass_engine::api::cell::{Cell, Ttl};
use stormglass_engine::api::component::{
    Bolt, BoltContext, Collector, ComponentError, Outcome, Spout, SpoutContext,
};
use stormglass_engine::api::state::ValueState;
use stormglass_engine::api::stream::Stream;
use stormglass_engine::api::time::{LateKind, TimeDomain};
use stormglass_engine::api::topology::{Component, ComponentKind, Grouping, Input, Topology};
use stormglass_engine::api::tuple::{MessageId, Tuple};
use stormglass_engine::api::value::Value;
use stormglass_engine::model::ids::{Root, TaskId};
use stormglass_sim::time::Instant;

use super::event_time::set_timer;
use super::keyed_state::KeyRow;

/// A copy of the user's spout or bolt.
#[derive(Clone, Debug)]
pub(crate) enum Code {
    Spout(Box<dyn Spout>),
    Bolt(Box<dyn Bolt>),
    Sink,
}

impl Code {
    /// That of a task which has executed nothing yet.
    pub(crate) fn of(component: &Component, task: TaskId) -> Code {
        match &component.kind {
            ComponentKind::Spout(spout) => Code::Spout(spout.clone()),
            ComponentKind::Bolt(bolt) => {
                let mut bolt = bolt.clone();
                bolt.prepare(task);
                Code::Bolt(bolt)
            }
            ComponentKind::Sink(_) => Code::Sink,
        }
    }
}

/// An input of a component, ready to make tuples of what comes over it.
#[derive(Debug)]
pub(crate) struct Feed<'a> {
    /// The emitting component.
    pub(crate) from: usize,
    /// Whether its tuples have a key, and in which fields.
    pub(crate) keyed: bool,
    pub(crate) key: &'a [u16],
    /// Whether it brings watermarks.
    pub(crate) timed: bool,
    /// What all of its tuples have in common.
    tuple: Tuple<'a>,
}

impl<'a> Feed<'a> {
    /// Those of a component, by input.
    pub(crate) fn all(topology: &'a Topology, component: &'a Component) -> Vec<Feed<'a>> {
        let feed = |(number, input): (usize, &'a Input)| {
            let Stream { fields, name: stream, .. } =
                &topology.component(input.from).streams[usize::from(input.stream.0)];
            let (source, root, id) = (input.from, Root(0), MessageId::default());
            Feed {
                from: usize::from(source.0),
                keyed: matches!(input.grouping, Grouping::Fields(_)),
                key: key_fields(&input.grouping),
                timed: topology.is_timed(input),
                tuple: Tuple { values: &[], fields, source, stream, input: number, root, id },
            }
        };
        component.inputs.iter().enumerate().map(feed).collect()
    }

    #[inline]
    pub(crate) fn tuple(&self, root: Root, values: &'a [Value]) -> Tuple<'a> {
        Tuple { values, root, ..self.tuple }
    }
}

/// Where the tuples of an execution go, and what its questions are answered.
pub(crate) trait Output {
    fn component(&self) -> &Component;
    fn default_stream(&self) -> Option<u16>;
    fn task(&self) -> TaskId;
    /// A tuple was emitted on a stream; on none if the component has no such stream.
    fn send(&mut self, stream: Option<u16>, direct: Option<TaskId>, values: &[Value]);
    /// A question about time or chance.
    fn answer(&mut self) -> u64;
    /// The watermark of the task.
    fn watermark(&self) -> i64;
    /// The bolt reports a late tuple.
    fn late(&mut self, _kind: LateKind, _time: i64, _values: &[Value]) {}
}

impl<O: Output> Output for &mut O {
    fn component(&self) -> &Component {
        (**self).component()
    }
    #[inline]
    fn default_stream(&self) -> Option<u16> {
        (**self).default_stream()
    }
    fn task(&self) -> TaskId {
        (**self).task()
    }
    #[inline(always)]
    fn send(&mut self, stream: Option<u16>, direct: Option<TaskId>, values: &[Value]) {
        (**self).send(stream, direct, values);
    }
    fn answer(&mut self) -> u64 {
        (**self).answer()
    }
    fn watermark(&self) -> i64 {
        (**self).watermark()
    }
    fn late(&mut self, kind: LateKind, time: i64, values: &[Value]) {
        (**self).late(kind, time, values);
    }
}

/// One execution of user code.
pub(crate) struct Execution<'a, O> {
    pub(crate) out: O,
    /// The row of the current key. None unless the bolt is keyed.
    row: Option<KeyRow<'a>>,
    /// The task's own row: operator and broadcast state; of a spout the state of the partition.
    own: &'a mut [Value],
    /// The wall clock, if it was asked.
    pub(crate) clock: Option<u64>,
    /// The row may have changed.
    pub(crate) changed: bool,
    /// A cell that was written but is not declared.
    pub(crate) undeclared: Option<u16>,
    /// The bolt has failed its tuple.
    failed: bool,
}

impl<'a, O: Output> Execution<'a, O> {
    #[inline]
    pub(crate) fn new(out: O, row: Option<KeyRow<'a>>, own: &'a mut [Value]) -> Execution<'a, O> {
        let (clock, changed, undeclared, failed) = (None, false, None, false);
        Execution { out, row, own, clock, changed, undeclared, failed }
    }

    /// Executes a tuple. One that the bolt has failed is an error, too.
    #[inline(always)]
    pub(crate) fn execute(mut self, bolt: &mut dyn Bolt, tuple: &Tuple<'_>) -> Outcome {
        bolt.execute(tuple, &mut self)?;
        match self.failed {
            true => Err(ComponentError::failed()),
            false => Ok(()),
        }
    }

    /// The row of the key, if the bolt is keyed, and the task's own, as they are now.
    pub(crate) fn rows(&self) -> (Option<&KeyRow<'a>>, &[Value]) {
        (self.row.as_ref(), self.own)
    }

    #[inline(never)]
    fn send(&mut self, stream: &str, direct: Option<TaskId>, values: &[Value]) {
        let stream = self.out.component().stream_id(stream).map(|id| id.0);
        self.out.send(stream, direct, values);
    }
}

impl<O: Output> Collector for Execution<'_, O> {
    #[inline]
    fn emit(&mut self, values: &[Value]) {
        let stream = self.out.default_stream();
        self.out.send(stream, None, values);
    }
    fn emit_to(&mut self, stream: &str, values: &[Value]) {
        self.send(stream, None, values);
    }
    fn emit_direct(&mut self, task: TaskId, stream: &str, values: &[Value]) {
        self.send(stream, Some(task), values);
    }
    fn task(&self) -> TaskId {
        self.out.task()
    }
    fn now(&mut self) -> Instant {
        Instant(self.out.answer())
    }
    fn random(&mut self) -> u64 {
        self.out.answer()
    }
}

impl<O: Output> SpoutContext for Execution<'_, O> {
    fn state(&mut self) -> &mut Value {
        self.own.first_mut().expect("a spout that has not declared its state fails in the engine")
    }
}

impl<O: Output> BoltContext for Execution<'_, O> {
    #[inline]
    fn get(&self, state: ValueState) -> Option<&Value> {
        let value = self.row.as_ref()?.cells.get(usize::from(state.slot))?;
        (!matches!(value, Value::Null)).then_some(value)
    }
    #[inline]
    fn put(&mut self, state: ValueState, value: Value) {
        let slot = usize::from(state.slot);
        match &mut self.row {
            Some(row) if slot < row.cells.len() => {
                row.cells[slot].set(value);
                *row.exists = true;
                self.changed = true;
            }
            _ => self.undeclared = Some(state.slot),
        }
    }
    fn clear(&mut self) {
        let timers = self.out.component().timing.timers.map(usize::from);
        if let Some(row) = &mut self.row {
            self.changed |= *row.exists;
            let others = row.cells.iter_mut().enumerate().filter(|(at, _)| Some(*at) != timers);
            others.for_each(|(_, cell)| *cell = Value::Null);
            *row.exists = row.holds_something();
        }
    }
    fn cell(&self, cell: &Cell) -> Option<&Value> {
        let row: &[Value] = match cell.kind.is_keyed() {
            true => self.row.as_ref()?.cells,
            false => self.own,
        };
        row.get(usize::from(cell.slot)).filter(|value| !matches!(value, Value::Null))
    }
    fn update(&mut self, cell: &Cell, change: &mut dyn FnMut(&mut Value)) {
        let slot = usize::from(cell.slot);
        match &mut self.row {
            _ if !cell.kind.is_keyed() && slot < self.own.len() => change(&mut self.own[slot]),
            Some(row) if cell.kind.is_keyed() && slot < row.cells.len() => {
                self.changed |= row.update(slot, change);
            }
            _ => self.undeclared = Some(cell.slot),
        }
    }
    fn stamp(&mut self) -> i64 {
        *self.clock.get_or_insert_with(|| self.out.answer()) as i64
    }
    fn horizon(&mut self, ttl: Ttl) -> i64 {
        let after = i64::try_from(ttl.after.as_nanos()).unwrap_or(i64::MAX);
        self.stamp().saturating_sub(after)
    }
    fn change_timer(&mut self, domain: TimeDomain, at: i64, sets: bool) {
        let slot = self.out.component().timing.timers.unwrap_or(u16::MAX);
        match &mut self.row {
            Some(row) if usize::from(slot) < row.cells.len() => {
                let mut change = |cell: &mut Value| set_timer(cell, (domain, at), sets);
                self.changed |= row.update(slot.into(), &mut change);
            }
            _ => self.undeclared = Some(slot),
        }
    }
    fn watermark(&self) -> i64 {
        self.out.watermark()
    }
    fn late(&mut self, kind: LateKind, time: i64, values: &[Value]) {
        self.out.late(kind, time, values);
    }
    /// What is executed here need not be acked.
    fn ack(&mut self, _: MessageId) {}
    fn fail(&mut self, _: MessageId) {
        self.failed = true;
    }
    /// With checkpoints, tuples need no anchor.
    fn emit_anchored(&mut self, _: Option<MessageId>, stream: &str, values: &[Value]) {
        self.send(stream, None, values);
    }
    /// What was read is among the answers: the length of its encoding, then the encoding. Whether
    /// the owner had this value is checked where it gave it.
    fn read(&mut self, _: &str, _: ValueState) -> Option<Value> {
        let length = usize::try_from(self.out.answer()).ok()?;
        let mut bytes = Vec::new();
        while bytes.len() < length.min(1 << 20) {
            bytes.extend(self.out.answer().to_le_bytes());
        }
        Value::decode(&mut bytes.get(..length)?).filter(|value| *value != Value::Null)
    }
}

/// The fields that are the key; none unless tuples are grouped by fields.
pub(crate) fn key_fields(grouping: &Grouping) -> &[u16] {
    match grouping {
        Grouping::Fields(fields) => fields,
        _ => &[],
    }
}

/// The values of these fields: the key.
#[inline(always)]
pub(crate) fn key_of<'a>(
    values: &'a [Value],
    fields: &[u16],
    gathered: &'a mut Vec<Value>,
) -> &'a [Value] {
    match fields {
        [field] if usize::from(*field) < values.len() => {
            std::slice::from_ref(&values[usize::from(*field)])
        }
        fields => gather(values, fields, gathered),
    }
}

#[inline(never)]
fn gather<'a>(values: &[Value], fields: &[u16], gathered: &'a mut Vec<Value>) -> &'a [Value] {
    gathered.clear();
    gathered.extend(fields.iter().filter_map(|at| values.get(usize::from(*at))).cloned());
    gathered
}
