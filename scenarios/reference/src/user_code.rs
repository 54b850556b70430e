//! Runs user code on the checkers' own keyed state.
//!
//! An `Execution` is the context that a spout or bolt sees during one call. Its `ExecutionHost`
//! receives the emitted tuples, and supplies clock readings and random numbers, usually those that
//! the engine recorded. A *cell* is one declared piece of state, and its *slot* is its index in a
//! key's row.

use std::sync::Arc;

use stormglass_api::component::hosted::HostedEffects;
use stormglass_api::component::{
    Bolt, BoltContext, Collector, ComponentError, Outcome, Spout, SpoutContext,
};
use stormglass_api::ids::{Root, TaskId};
use stormglass_api::planted::PlantedBug;
use stormglass_api::state::ValueState;
use stormglass_api::state::cell::{Cell, Ttl};
use stormglass_api::time::{LateKind, TimeDomain};
use stormglass_api::topology::stream::Stream;
use stormglass_api::topology::{Component, ComponentKind, Grouping, Input, Topology};
use stormglass_api::tuple::{MessageId, Tuple};
use stormglass_api::value::{Value, clear_row};
use stormglass_sim::time::Instant;

use super::dataflow::ComponentRouting;
use super::keyed_state::KeyRow;

/// A copy of the user's spout or bolt.
#[derive(Clone, Debug)]
pub(crate) enum UserCode {
    Spout(Box<dyn Spout>),
    Bolt(Box<dyn Bolt>),
    Sink,
}

impl UserCode {
    pub(crate) fn new(component: &Component, task: TaskId) -> UserCode {
        match &component.kind {
            ComponentKind::Spout(spout) => UserCode::Spout(spout.clone()),
            ComponentKind::Bolt(bolt) => {
                let mut bolt = bolt.clone();
                bolt.prepare(task);
                UserCode::Bolt(bolt)
            }
            ComponentKind::Sink(_) => UserCode::Sink,
        }
    }
}

/// An input of a component, with the metadata needed to build its tuples.
#[derive(Debug)]
pub(crate) struct TaskInput<'a> {
    /// The emitting component.
    pub(crate) from: usize,
    /// Whether the input is grouped by fields.
    pub(crate) is_keyed: bool,
    pub(crate) key_fields: &'a [u16],
    pub(crate) carries_watermarks: bool,
    /// The field with the event time, if the input is the timed stream of a spout.
    pub(crate) time_field: Option<usize>,
    /// The fields that all tuples of the input have in common.
    template: Tuple<'a>,
}

impl<'a> TaskInput<'a> {
    /// Returns the inputs of a component, in order.
    pub(crate) fn all(topology: &'a Topology, component: &'a Component) -> Vec<TaskInput<'a>> {
        let task_input = |(number, input): (usize, &'a Input)| {
            let Stream { fields, name: stream, .. } =
                &topology.component(input.from).streams[usize::from(input.stream.0)];
            let (source, root, id) = (input.from, Root(0), MessageId::default());
            let timed = topology
                .component(source)
                .timing
                .source
                .filter(|timed| timed.stream == input.stream);
            TaskInput {
                time_field: timed.map(|timed| usize::from(timed.field)),
                from: usize::from(source.0),
                is_keyed: matches!(input.grouping, Grouping::Fields(_)),
                key_fields: key_fields(&input.grouping),
                carries_watermarks: topology.is_watermark_input(input),
                template: Tuple { values: &[], fields, source, stream, input: number, root, id },
            }
        };
        component.inputs.iter().enumerate().map(task_input).collect()
    }

    #[inline]
    pub(crate) fn tuple(&self, root: Root, values: &'a [Value]) -> Tuple<'a> {
        Tuple { values, root, ..self.template }
    }
}

/// Environment of an execution: receives emitted tuples and supplies nondeterministic values.
pub(crate) trait ExecutionHost {
    fn component(&self) -> &Component;
    fn task(&self) -> TaskId;
    /// Handles an emitted tuple. `stream` is `None` if the component has not declared the stream.
    fn send(&mut self, stream: Option<u16>, direct: Option<TaskId>, values: &[Value]);
    /// Returns the next nondeterministic value: a clock reading or a random number.
    fn next_nondet(&mut self) -> u64;
    /// Returns the effects that a hosted bolt's host returned for the current input.
    fn hosted_effects(&mut self) -> Option<Arc<HostedEffects>> {
        None
    }
    fn watermark(&self) -> i64;
    fn on_late_tuple(&mut self, _kind: LateKind, _time: i64, _values: &[Value]) {}
}

/// Gives one execution the values that the engine has recorded for it, and passes its tuples on.
pub(crate) struct RecordedHost<'a, F> {
    pub(crate) component: &'a Component,
    pub(crate) routing: &'a ComponentRouting,
    pub(crate) task: TaskId,
    pub(crate) watermark: i64,
    /// The unread values; `None` if the execution has asked for more.
    pub(crate) nondet_values: Option<&'a [u64]>,
    pub(crate) send: F,
}

impl<F: FnMut(Option<u16>, Option<TaskId>, &[Value])> ExecutionHost for RecordedHost<'_, F> {
    fn component(&self) -> &Component {
        self.component
    }
    fn task(&self) -> TaskId {
        self.task
    }
    fn send(&mut self, stream: Option<u16>, direct: Option<TaskId>, values: &[Value]) {
        (self.send)(stream, direct, values);
        // The engine also records the targets of random groupings, which user code never reads.
        if let Some(unread) = &mut self.nondet_values {
            *unread = unread.get(self.routing.random_routes(stream, direct)..).unwrap_or_default();
        }
    }
    fn next_nondet(&mut self) -> u64 {
        let Some([next, later @ ..]) = self.nondet_values.take() else { return 0 };
        self.nondet_values = Some(later);
        *next
    }
    fn watermark(&self) -> i64 {
        self.watermark
    }
}

/// The context of one call of user code: its state, and the host that receives its output.
pub(crate) struct Execution<'a, O> {
    pub(crate) out: &'a mut O,
    /// Row of the current key; `None` unless the bolt is keyed.
    row: Option<KeyRow<'a>>,
    /// Operator and broadcast state of the task. For a spout, the state of the current partition.
    operator_state: &'a mut [Value],
    /// Cached wall clock reading, if the clock was read.
    pub(crate) clock: Option<u64>,
    /// Whether the row may have changed.
    pub(crate) changed: bool,
    /// Slot of a state cell that was written but not declared.
    pub(crate) undeclared: Option<u16>,
    /// Whether the bolt has failed its input tuple.
    failed: bool,
    /// The current record of a spout.
    pub(crate) record: Root,
}

impl<'a, O: ExecutionHost> Execution<'a, O> {
    #[inline]
    pub(crate) fn new(
        out: &'a mut O,
        row: Option<KeyRow<'a>>,
        operator_state: &'a mut [Value],
    ) -> Execution<'a, O> {
        let (clock, changed, undeclared, failed) = (None, false, None, false);
        Execution { out, row, operator_state, clock, changed, undeclared, failed, record: Root(0) }
    }

    /// Executes a tuple. Also returns an error if the bolt fails the tuple.
    #[inline(always)]
    pub(crate) fn execute(&mut self, bolt: &mut dyn Bolt, tuple: &Tuple<'_>) -> Outcome {
        bolt.execute(tuple, self)?;
        match self.failed {
            true => Err(ComponentError::failed()),
            false => Ok(()),
        }
    }

    /// Returns the current row of the key, if the bolt is keyed, and the operator state.
    pub(crate) fn rows(&self) -> (Option<&KeyRow<'a>>, &[Value]) {
        (self.row.as_ref(), self.operator_state)
    }

    /// Decodes a value from the recorded nondeterministic values: first the length, then the
    /// encoding.
    fn recorded_value(&mut self) -> Option<Value> {
        let length = usize::try_from(self.out.next_nondet()).ok()?;
        let mut bytes = Vec::new();
        // The limit of 1 MiB guards against a word that is not a length.
        while bytes.len() < length.min(1 << 20) {
            bytes.extend(self.out.next_nondet().to_le_bytes());
        }
        Value::decode(&mut bytes.get(..length)?)
    }

    #[inline(never)]
    fn send(&mut self, stream: &str, direct: Option<TaskId>, values: &[Value]) {
        let stream = self.out.component().stream_id(stream).map(|id| id.0);
        self.out.send(stream, direct, values);
    }
}

impl<O: ExecutionHost> Collector for Execution<'_, O> {
    /// Does nothing. Assertions count only in the cluster, because an oracle also tries orders and
    /// states that no run has.
    fn always(&mut self, _: &'static str, _: bool) {}
    #[inline]
    fn emit(&mut self, values: &[Value]) {
        let stream = self.out.component().default_stream.map(|stream| stream.0);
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
        Instant(self.out.next_nondet())
    }
    fn random(&mut self) -> u64 {
        self.out.next_nondet()
    }
}

impl<O: ExecutionHost> SpoutContext for Execution<'_, O> {
    fn position(&self) -> Root {
        self.out.component().position_of(self.record)
    }
    fn state(&mut self) -> &mut Value {
        self.operator_state
            .first_mut()
            .expect("a spout that has not declared its state fails in the engine")
    }
}

impl<O: ExecutionHost> BoltContext for Execution<'_, O> {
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
        let timers = self.out.component().timing.timer_slot.map(usize::from);
        if let Some(row) = &mut self.row {
            self.changed |= *row.exists;
            let others = row.cells.iter_mut().enumerate().filter(|(at, _)| Some(*at) != timers);
            others.for_each(|(_, cell)| *cell = Value::Null);
            *row.exists = row.has_value();
        }
    }
    fn cell(&self, cell: &Cell) -> Option<&Value> {
        let row: &[Value] = match cell.kind.is_keyed() {
            true => self.row.as_ref()?.cells,
            false => self.operator_state,
        };
        row.get(usize::from(cell.slot)).filter(|value| !matches!(value, Value::Null))
    }
    fn value_mut(&mut self, state: &ValueState) -> Option<&mut Value> {
        let value = self.row.as_mut()?.cells.get_mut(usize::from(state.slot))?;
        let is_set = !matches!(value, Value::Null);
        self.changed |= is_set;
        is_set.then_some(value)
    }
    fn update(&mut self, cell: &Cell, change: &mut dyn FnMut(&mut Value)) {
        let slot = usize::from(cell.slot);
        match &mut self.row {
            _ if !cell.kind.is_keyed() && slot < self.operator_state.len() => {
                change(&mut self.operator_state[slot])
            }
            Some(row) if cell.kind.is_keyed() && slot < row.cells.len() => {
                self.changed |= row.update(slot, change);
            }
            _ => self.undeclared = Some(cell.slot),
        }
    }
    fn stamp(&mut self) -> i64 {
        *self.clock.get_or_insert_with(|| self.out.next_nondet()) as i64
    }
    fn horizon(&mut self, ttl: Ttl) -> i64 {
        let after = i64::try_from(ttl.after.as_nanos()).unwrap_or(i64::MAX);
        self.stamp().saturating_sub(after)
    }
    fn change_timer(&mut self, domain: TimeDomain, at: i64, sets: bool) {
        let slot = self.out.component().timing.timer_slot.unwrap_or(u16::MAX);
        match &mut self.row {
            Some(row) if usize::from(slot) < row.cells.len() => {
                self.changed |= row.change_timer(slot.into(), domain, at, sets);
            }
            _ => self.undeclared = Some(slot),
        }
    }
    fn watermark(&self) -> i64 {
        self.out.watermark()
    }
    fn late(&mut self, kind: LateKind, time: i64, values: &[Value]) {
        self.out.on_late_tuple(kind, time, values);
    }
    fn bug(&mut self, bug: PlantedBug) -> bool {
        self.out.component().planted_bugs.contains(&bug)
    }
    /// Does nothing: the checkers do not track acks.
    fn ack(&mut self, _: MessageId) {}
    fn fail(&mut self, _: MessageId) {
        self.failed = true;
    }
    /// Ignores the anchor, which checkpoints do not need.
    fn emit_anchored(&mut self, _: Option<MessageId>, stream: &str, values: &[Value]) {
        self.send(stream, None, values);
    }
    /// Returns the recorded result of reading another component's state. The value itself is
    /// checked at the task that owns it.
    fn read(&mut self, _: &str, _: ValueState) -> Option<Value> {
        self.recorded_value().filter(|value| *value != Value::Null)
    }
    fn call_host(&mut self, _: Option<&Tuple<'_>>) -> Outcome<Arc<HostedEffects>> {
        self.out.hosted_effects().ok_or_else(|| ComponentError("its host was not called".into()))
    }
    /// Returns the recorded result of a look-up. The row itself is checked against the writes of
    /// its service.
    fn looked_up(&mut self) -> Option<Vec<Value>> {
        match self.recorded_value()? {
            Value::List(row) => Some(row.to_vec()),
            _ => None,
        }
    }
}

/// Returns the key fields; empty unless the grouping is by fields.
pub(crate) fn key_fields(grouping: &Grouping) -> &[u16] {
    match grouping {
        Grouping::Fields(fields) => fields,
        _ => &[],
    }
}

/// Returns the key of a tuple. A key of several fields is copied into `buffer`.
#[inline(always)]
pub(crate) fn key_of<'a>(
    values: &'a [Value],
    fields: &[u16],
    buffer: &'a mut Vec<Value>,
) -> &'a [Value] {
    match fields {
        [field] if usize::from(*field) < values.len() => {
            std::slice::from_ref(&values[usize::from(*field)])
        }
        fields => gather(values, fields, buffer),
    }
}

#[inline(never)]
fn gather<'a>(values: &[Value], fields: &[u16], buffer: &'a mut Vec<Value>) -> &'a [Value] {
    clear_row(buffer);
    for value in fields.iter().filter_map(|at| values.get(usize::from(*at))) {
        value.push_to(buffer);
    }
    buffer
}
