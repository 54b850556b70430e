//! What user code sees of a task: the collector, the keyed state of the current tuple's key, and
//! the task's own state.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::time::Instant;

use super::links::{Env, Failed};
use super::manual_acks::HeldTuple;
use super::meter::outer_size;
use super::outbox::Outbox;
use crate::acker::TreeVerdict;
use crate::api::cell::{Cell, CellKind, Ttl};
use crate::api::component::{BoltContext, Collector, ComponentError, SpoutContext, TableUpdate};
use crate::api::state::ValueState;
use crate::api::stream::DEFAULT_STREAM;
use crate::api::time::{BEGINNING, LateKind, LateTuple, TimeDomain};
use crate::api::topology::Component;
use crate::api::tuple::{Head, MessageId};
use crate::api::value::Value;
use crate::connectors::cassandra::client;
use crate::event_time::clock::{Clock, Mark};
use crate::model::ids::{Child, ComponentId, Root, StreamId, TaskId, Tree};
use crate::observation::Observation;
use crate::observation::acking::Acking;
use crate::observation::detail::Detail;
use crate::operators::window::LATE;
use crate::planted::PlantedBug;
use crate::state::operator::OperatorState;
use crate::state::{Key, KeyedState};

/// The context in which a task executes one input after the other.
pub(crate) struct Emitter<'a, 'b, 'c> {
    pub(crate) env: &'a mut Env<'b, 'c>,
    pub(crate) outbox: &'a mut Outbox,
    component: &'a Component,
    task: TaskId,
    /// None if the bolt has no keyed state.
    keyed: Option<&'a mut KeyedState>,
    operator: Option<&'a mut OperatorState>,
    input: Execution,
    /// The task's watermark.
    watermark: i64,
    /// Of a source that makes watermarks: where the time is in what it emits, and the highest one
    /// since it was taken last.
    time: Option<(StreamId, u16)>,
    highest: Option<i64>,
    /// The error of such a source, if it has emitted a tuple without a time.
    pub(crate) untimed: Option<ComponentError>,
    /// The input of the last report of a late tuple, and the number of earlier reports about it.
    reported: Option<(Root, Child, u32)>,
    /// Whether acking follows tuples.
    follows: bool,
    /// The declared streams, one bit each; streams from 15 on share a bit.
    streams: u16,
    /// Number of fields of the default stream, if that is the first one and has no event time;
    /// otherwise more than any tuple has.
    plain_arity: usize,
    /// Of a spout that declares it: the state of the partition that is read.
    pub(crate) remembered: Option<Value>,
    /// What the tuple reads of other components: by declaration, the row.
    pub(crate) found: &'a [Option<Arc<[Value]>>],
}

/// Tuples that nobody follows are numbered from here.
const UNFOLLOWED: u32 = 1 << 20;

/// The execution of one input.
///
/// The order of the fields is fixed. Otherwise all zeros are written together, in pieces that
/// overlap, and the processor stalls when it reads one of them back.
#[repr(C)]
struct Execution {
    root: Root,
    parent: Child,
    /// The number of the next emission, and how far the one after it is.
    next: (u32, u32),
    /// The streams that got a tuple, one bit each; streams from 15 on share a bit.
    used: u16,
    /// Every task gets this tuple: broadcast state may be written, and there is no key.
    broadcast: bool,
    /// What the bolt has said of the tuple that is executed.
    verdict: Option<TreeVerdict>,
    /// The number of that tuple; 0 if it is none.
    number: u64,
    /// The streams that got a tuple which nobody follows, and the number of such tuples.
    unfollowed: (u16, u32),
    /// What the wall clock has shown, if it was asked.
    clock: Option<i64>,
}

impl Execution {
    #[inline]
    fn of(root: Root, parent: Child, broadcast: bool) -> Self {
        let (next, used, unfollowed) = ((0, 1), 0, (0, 0));
        let (clock, number, verdict) = (None, 0, None);
        Execution { root, parent, broadcast, next, used, unfollowed, clock, number, verdict }
    }
}

impl<'a, 'b, 'c> Emitter<'a, 'b, 'c> {
    pub(crate) fn new(
        (task, component): (TaskId, &'a Component),
        (keyed, operator): (Option<&'a mut KeyedState>, Option<&'a mut OperatorState>),
        outbox: &'a mut Outbox,
        env: &'a mut Env<'b, 'c>,
    ) -> Self {
        let input = Execution::of(Root(0), Child::ROOT, false);
        let time = component.timing.source.map(|(stream, field, _)| (stream, field));
        let follows = env.cluster.recovery.follows();
        let declared = component.streams.len() - usize::from(component.timing.stream.is_some());
        let is_plain = component.default_stream == Some(StreamId(0)) && time.is_none();
        Emitter {
            plain_arity: if is_plain { component.streams[0].fields.0.len() } else { usize::MAX },
            streams: ((1u32 << declared.min(16)) - 1) as u16,
            env,
            outbox,
            component,
            task,
            keyed,
            operator,
            input,
            watermark: BEGINNING,
            time,
            highest: None,
            untimed: None,
            reported: None,
            follows,
            remembered: None,
            found: &[],
        }
    }

    /// Begins with the next input. Every task gets those that are broadcast.
    #[inline]
    pub(crate) fn begin(&mut self, root: Root, parent: Child, broadcast: bool) {
        self.input = Execution::of(root, parent, broadcast);
    }

    /// The input is a tuple that a bolt executes: what is emitted belongs to its tree.
    #[inline]
    pub(crate) fn take(&mut self, head: &Head) -> MessageId {
        self.outbox.follow(head.tree);
        self.input.number = self.outbox.unacked.number();
        MessageId { generation: self.env.generation, number: self.input.number }
    }

    /// Whether the bolt has failed the tuple where only a restart can bring it back.
    #[inline]
    pub(crate) fn has_failed(&self) -> bool {
        self.input.verdict == Some(TreeVerdict::Failed)
            && self.env.cluster.recovery.acking().is_none()
    }

    /// Whether something is still to come of the tuple: it has failed, or the bolt will ack it.
    #[inline]
    pub(crate) fn is_open(&self) -> bool {
        match self.input.verdict {
            None => self.component.manual_ack,
            Some(verdict) => verdict == TreeVerdict::Failed,
        }
    }

    /// The tuple was executed. It is acked, unless the bolt wants something else.
    #[inline]
    pub(crate) fn executed(&mut self, head: &Head, from: TaskId) {
        match self.is_open() {
            false => self.outbox.executed(head, from),
            true => self.leave_open(head, from),
        }
    }

    #[cold]
    fn leave_open(&mut self, head: &Head, from: TaskId) {
        let Execution { next: (next, _), used, unfollowed, number, verdict, .. } = self.input;
        let (edges, used) = (self.outbox.edges_with(head, from), used & !unfollowed.0);
        if verdict.is_some() {
            return self.give_up(head, edges);
        }
        if self.env.cx.bug(PlantedBug::AckedOnReturn) {
            self.outbox.ack(head, Some(edges));
        }
        self.outbox.unacked.hold(number, HeldTuple { head: *head, edges, next, used });
    }

    /// The bolt has failed a tuple.
    fn give_up(&mut self, head: &Head, edges: u64) {
        let acks = self.env.cx.bug(PlantedBug::FailTakenForAck);
        self.outbox.ack(head, Some(edges).filter(|_| acks));
    }

    /// The number of a tuple of this generation.
    fn number_of(&self, tuple: MessageId) -> u64 {
        if tuple.generation == self.env.generation { tuple.number } else { u64::MAX }
    }

    /// The place in the tree of a tuple that nobody follows: it may be lost. Those that are
    /// followed are numbered without it, so that they have the same places when their record is
    /// read again.
    #[cold]
    fn step_unfollowed(&mut self, stream: StreamId) -> Child {
        self.charge();
        let Execution { root, parent, unfollowed: (streams, number), .. } = &mut self.input;
        *streams |= 1 << stream.0.min(15);
        *number += 1;
        let child = parent.step(UNFOLLOWED + *number);
        let (task, generation, root) = (self.task, self.env.generation, *root);
        if !root.is_timer() {
            let told = Acking::Unanchored { task, generation, root, child };
            self.env.note(Observation::Acking(told));
        }
        child
    }

    /// Begins with a watermark. All tasks of the component get it, and each may emit something for
    /// it: their emissions are numbered in turns.
    pub(crate) fn begin_time(&mut self, root: Root, parent: Child) {
        self.begin(root, parent, true);
        let Component { first_task, parallelism, .. } = *self.component;
        self.input.next = ((self.task.0 - first_task.0).into(), parallelism.into());
    }

    /// Takes the next timer that event time has reached: its key becomes the current one.
    pub(crate) fn next_timer(&mut self, now: i64) -> Option<(i64, Key)> {
        self.count_timer();
        let too_late = self.env.cx.bug(PlantedBug::TimerTooLate);
        let until = if too_late { now - 1 } else { now };
        let timer = self.keyed.as_mut()?.next_timer(TimeDomain::Event, until);
        if let (Some((at, _)), Some(keyed)) = (&timer, &mut self.keyed)
            && self.env.cx.bug(PlantedBug::CalledTimerKept)
        {
            keyed.keep_timer(*at);
        }
        self.input.broadcast = timer.is_none();
        timer
    }

    /// Takes the next timer that the clock of the machine has reached, likewise.
    pub(crate) fn next_processing_timer(&mut self) -> Option<(i64, Key)> {
        self.count_timer();
        let now = self.stamp() / 1_000_000;
        let timer = self.keyed.as_mut()?.next_timer(TimeDomain::Processing, now);
        self.input.broadcast = timer.is_none();
        timer
    }

    pub(crate) fn set_watermark(&mut self, now: i64) {
        self.watermark = now;
    }

    /// Keeps the state of the task's clock.
    pub(crate) fn keep_clock(&mut self, clock: &Clock) {
        if self.watermark == clock.now() || !self.env.cx.bug(PlantedBug::StaleWatermarkSeen) {
            self.watermark = clock.now();
        }
        if let (Some(operator), Some(slot)) = (&mut self.operator, self.component.timing.clock) {
            operator.update(slot, &mut |cell| *cell = clock.value());
        }
    }

    /// Sends a mark of event time to those who need it.
    #[cold]
    pub(crate) fn mark(&mut self, mark: Mark) {
        if let Some(stream) = self.component.timing.stream {
            let child = self.next_child();
            self.outbox.emit(stream, self.input.root, child, &[mark.value()], self.env);
        }
    }

    /// The highest time in what was emitted since this was asked last.
    pub(crate) fn take_highest(&mut self) -> Option<i64> {
        self.highest.take()
    }

    /// The keyed state, if there is some and the input has a key.
    #[inline]
    pub(crate) fn state(&mut self) -> Option<&mut KeyedState> {
        self.keyed.as_deref_mut().filter(|_| !self.input.broadcast)
    }

    #[inline(never)]
    fn emit_on(&mut self, stream: StreamId, values: &[Value]) {
        let child = self.step(stream, values);
        self.outbox.emit(stream, self.input.root, child, values, self.env);
    }

    /// Takes the next place in the tree, and marks the stream.
    ///
    /// # Panics
    /// If the values are not as many as the stream has fields (Storm refuses that, too).
    #[inline(always)]
    fn step(&mut self, stream: StreamId, values: &[Value]) -> Child {
        if self.component.streams[usize::from(stream.0)].fields.0.len() != values.len() {
            self.wrong_arity(stream, values.len());
        }
        self.input.used |= 1 << stream.0.min(15);
        if let Some((_, field)) = self.time.filter(|(of, _)| *of == stream) {
            match &values[usize::from(field)] {
                Value::Int(time) => self.highest = self.highest.max(Some(*time)),
                other => self.untimed = Some(self.component.no_event_time(other)),
            }
        }
        match self.follows && self.outbox.is_unfollowed() {
            true => self.step_unfollowed(stream),
            false => self.next_child(),
        }
    }

    #[cold]
    #[inline(never)]
    fn wrong_arity(&self, stream: StreamId, values: usize) -> ! {
        let declared = &self.component.streams[usize::from(stream.0)];
        panic!(
            "component `{}` emitted {values} values on stream `{}`, which has {} fields",
            self.component.name,
            declared.name,
            declared.fields.0.len(),
        )
    }

    #[inline]
    fn next_child(&mut self) -> Child {
        self.charge();
        let (next, step) = self.input.next;
        self.input.next.0 = next + step;
        self.input.parent.step(next)
    }

    #[inline(always)]
    fn charge(&mut self) {
        self.outbox.meter.charge(self.task, self.env.cx);
    }

    fn count_timer(&mut self) {
        self.outbox.meter.count_timer();
        self.charge();
    }

    #[inline(never)]
    fn count_growth(&mut self, before: u64, after: u64) {
        self.outbox.meter.count_growth(before, after);
        self.charge();
    }

    fn update_cell(&mut self, cell: &Cell, change: &mut dyn FnMut(&mut Value)) {
        let component = &self.component.name;
        if cell.kind.is_keyed() {
            return match self.state() {
                Some(keyed) => keyed.update(cell.slot, change),
                None => self.no_keyed_state(cell.name),
            };
        }
        assert!(
            cell.kind != CellKind::Broadcast || self.input.broadcast,
            "component `{component}` writes broadcast state `{}` for a tuple that only one of its \
             tasks gets: write it for tuples of an input grouped by all",
            cell.name,
        );
        match &mut self.operator {
            Some(operator) => operator.update(cell.slot, change),
            None => panic!("component `{component}` has not declared state `{}`", cell.name),
        }
    }

    /// A table, which has the name of a component. If there is none, `setting` makes one.
    fn table(&self, table: &str, is_there: bool, setting: &str) -> ComponentId {
        let name = &self.component.name;
        assert!(is_there, "component `{name}` uses a table, but there is none: set {setting}");
        match self.env.cluster.topology.find(table) {
            Some(component) => component.id,
            None => panic!("component `{name}` uses the table of `{table}`, which is no component"),
        }
    }

    #[inline(never)]
    fn stream(&self, name: &str) -> StreamId {
        match self.component.stream_id(name) {
            Some(stream) => stream,
            None => panic!("component `{}` has not declared stream `{name}`", self.component.name),
        }
    }

    #[cold]
    fn no_keyed_state(&self, state: &str) -> ! {
        let component = &self.component.name;
        if self.component.is_keyed() {
            panic!(
                "component `{component}` uses keyed state `{state}` for a tuple that every task \
                 gets: it has no key"
            );
        }
        panic!("component `{component}` has declared no keyed state, and uses `{state}`")
    }

    /// The declared streams that got no tuple, as bits.
    #[inline]
    pub(crate) fn unused(&self) -> u16 {
        self.streams & !(self.input.used & !self.input.unfollowed.0)
    }

    /// Reports the error of a spout or bolt. The task ends.
    #[cold]
    pub(crate) fn on_error(&mut self, error: ComponentError) -> Failed {
        let (task, generation) = (self.task, self.env.generation);
        let in_callback = self.input.number == 0 && !self.component.inputs.is_empty();
        self.env.cx.detail(&Detail::Error { task, in_callback, error });
        self.env.note(Observation::TaskFailed { task, generation });
        self.env.tell();
        Failed
    }

    /// Notes what the input's user code was answered to a question about time or chance.
    fn answered(&mut self, word: u64) {
        let (task, generation) = (self.task, self.env.generation);
        self.env.note(Observation::Answered { task, generation, word });
    }
}

#[cold]
#[inline(never)]
fn expires(state: &str, remedy: &str) -> ! {
    panic!("state `{state}` expires: {remedy}")
}

impl Collector for Emitter<'_, '_, '_> {
    fn emit(&mut self, values: &[Value]) {
        if self.plain_arity != values.len() || self.follows && self.outbox.is_unfollowed() {
            let default = self.component.default_stream;
            return self.emit_on(default.unwrap_or_else(|| self.stream(DEFAULT_STREAM)), values);
        }
        self.input.used |= 1;
        let child = self.next_child();
        self.outbox.emit(StreamId(0), self.input.root, child, values, self.env);
    }
    fn emit_to(&mut self, stream: &str, values: &[Value]) {
        let id = self.stream(stream);
        self.emit_on(id, values);
        if stream == LATE && self.component.timing.timers.is_some() {
            let time = self.component.streams[usize::from(id.0)].fields.index_of("time");
            let time = time.and_then(|at| values[at].as_int());
            self.late(LateKind::Dropped, time.unwrap_or(BEGINNING), values);
        }
    }
    fn emit_direct(&mut self, task: TaskId, stream: &str, values: &[Value]) {
        let stream = self.stream(stream);
        let child = self.step(stream, values);
        self.outbox.emit_direct(task, stream, self.input.root, child, values);
    }
    fn task(&self) -> TaskId {
        self.task
    }
    fn now(&mut self) -> Instant {
        let now = self.env.cx.now();
        self.answered(now.nanos());
        now
    }
    fn random(&mut self) -> u64 {
        let word = self.env.cx.random();
        self.answered(word);
        word
    }
}

impl SpoutContext for Emitter<'_, '_, '_> {
    fn state(&mut self) -> &mut Value {
        match &mut self.remembered {
            Some(value) => value,
            None => panic!(
                "component `{}` uses the state of a partition: declare `.partition_state()`",
                self.component.name
            ),
        }
    }
}

impl BoltContext for Emitter<'_, '_, '_> {
    fn get(&self, state: ValueState) -> Option<&Value> {
        if state.ttl.is_some() {
            expires(state.name, "read it by its own get");
        }
        self.keyed.as_deref().filter(|_| !self.input.broadcast)?.get(state.slot)
    }
    fn put(&mut self, state: ValueState, value: Value) {
        if state.ttl.is_some() {
            expires(state.name, "write it by its own put");
        }
        if value.plain_size().is_none() {
            self.count_growth(self.get(state).map_or(0, outer_size), outer_size(&value));
        }
        match self.state() {
            Some(keyed) => keyed.put(state.slot, value),
            None => self.no_keyed_state(state.name),
        }
    }
    fn clear(&mut self) {
        if let Some(state) = self.state() {
            state.clear();
        }
    }
    fn cell(&self, cell: &Cell) -> Option<&Value> {
        match cell.kind.is_keyed() {
            true => self.keyed.as_deref().filter(|_| !self.input.broadcast)?.get(cell.slot),
            false => self.operator.as_ref()?.get(cell.slot),
        }
    }
    fn update(&mut self, cell: &Cell, change: &mut dyn FnMut(&mut Value)) {
        let (mut before, mut after) = (0, 0);
        self.update_cell(cell, &mut |value| {
            before = outer_size(value);
            change(value);
            after = outer_size(value);
        });
        if after > before {
            self.count_growth(before, after);
        }
    }
    fn stamp(&mut self) -> i64 {
        if let Some(shown) = self.input.clock {
            return shown;
        }
        let word = self.env.cx.wall_clock().nanos();
        self.answered(word);
        *self.input.clock.insert(word as i64)
    }
    fn horizon(&mut self, ttl: Ttl) -> i64 {
        let shown = self.stamp();
        match self.env.cx.bug(PlantedBug::TtlIgnored) {
            true => i64::MIN,
            false => shown.saturating_sub_unsigned(ttl.after.as_nanos()),
        }
    }
    fn change_timer(&mut self, domain: TimeDomain, at: i64, sets: bool) {
        self.count_timer();
        if !sets && self.env.cx.bug(PlantedBug::DeletedTimerKept) {
            return;
        }
        let (declared, declare) = match domain {
            TimeDomain::Event => (self.component.timing.clock.is_some(), "timers"),
            TimeDomain::Processing => (self.component.timing.processing, "processing_timers"),
        };
        let state = self.state().filter(|_| declared);
        if !state.is_some_and(|state| state.change_timer(domain, at, sets)) {
            let component = &self.component.name;
            panic!(
                "component `{component}` sets a timer where it cannot: declare `.{declare}()`, \
                 and set them for tuples that have a key"
            );
        }
    }
    fn watermark(&self) -> i64 {
        self.watermark
    }
    fn late(&mut self, kind: LateKind, time: i64, values: &[Value]) {
        let input = (self.input.root, self.input.parent);
        let earlier = self.reported.filter(|(root, child, _)| (*root, *child) == input);
        let execution = (input.0, input.1, earlier.map_or(0, |(.., number)| number + 1));
        self.reported = Some(execution);
        let (bolt, watermark) = (self.component.name.clone(), self.watermark);
        let tuple = LateTuple { bolt, kind, time, watermark, values: values.to_vec() };
        self.env.cx.detail(&Detail::Late { task: self.task, execution, tuple });
    }
    fn ack(&mut self, tuple: MessageId) {
        let number = self.number_of(tuple);
        if number == self.input.number {
            self.input.verdict.get_or_insert(TreeVerdict::Acked);
        } else if let Some(HeldTuple { head, edges, used, .. }) =
            self.outbox.unacked.release(number)
        {
            let (task, generation, root) = (self.task, self.env.generation, head.root);
            let unused = self.streams & !used;
            if unused != 0 {
                self.env.note(Observation::Ended { task, generation, root, unused });
            }
            self.outbox.ack(&head, Some(edges));
        }
    }
    fn fail(&mut self, tuple: MessageId) {
        let number = self.number_of(tuple);
        if number == self.input.number {
            self.input.verdict = Some(TreeVerdict::Failed);
        } else if let Some(tuple) = self.outbox.unacked.release(number) {
            self.give_up(&tuple.head, tuple.edges);
        }
    }
    fn emit_anchored(&mut self, anchor: Option<MessageId>, stream: &str, values: &[Value]) {
        let number = anchor.map_or(u64::MAX, |anchor| self.number_of(anchor));
        if number == self.input.number {
            return self.emit_to(stream, values);
        }
        let Some(held) = self.outbox.unacked.get_mut(number).copied() else {
            let before = self.outbox.turn_to((Tree::NONE, 0));
            self.emit_to(stream, values);
            self.outbox.turn_to(before);
            return;
        };
        let HeldTuple { head, edges, next, used } = held;
        let of_anchor = Execution::of(head.root, head.child, false);
        let of_anchor = Execution { next: (next, 1), used, ..of_anchor };
        let executed = core::mem::replace(&mut self.input, of_anchor);
        let before = self.outbox.turn_to((head.tree, edges));
        self.emit_to(stream, values);
        let (_, mut sent) = self.outbox.turn_to(before);
        if self.env.cx.bug(PlantedBug::LateAnchorIgnored) {
            sent = edges;
        }
        let Execution { next: (next, _), used, .. } = core::mem::replace(&mut self.input, executed);
        self.outbox.unacked.hold(number, HeldTuple { head, edges: sent, next, used });
    }
    fn look_up(&mut self, table: &str, key: &[Value]) {
        let is_there = self.env.cluster.row_at(self.env.cx.me(), 0).is_some();
        let sink = self.table(table, is_there, "`cluster.table-nodes`, or `sink.database`");
        client::look_up(self.task, sink, key, self.env);
    }
    fn update_table(&mut self, table: &str, update: TableUpdate) {
        let table = self.table(table, self.env.cluster.table.is_some(), "`cluster.table-nodes`");
        client::update(self.task, table, update, self.env);
    }
    fn read(&mut self, component: &str, state: ValueState) -> Option<Value> {
        let at = self.component.reads.iter().position(|read| read.name == component);
        let Some(row) = at.and_then(|at| self.found.get(at)?.as_ref()) else {
            panic!(
                "component `{}` reads state of `{component}` for a tuple that has no key there: \
                 declare it with `.reads(..)`, and read it only for tuples with these fields",
                self.component.name
            );
        };
        let value = row.get(usize::from(state.slot)).cloned().unwrap_or(Value::Null);
        // For the oracle: the length of the encoding, then the encoding.
        let mut bytes = Vec::new();
        value.encode(&mut bytes);
        self.answered(bytes.len() as u64);
        for part in bytes.chunks(8) {
            let mut word = [0; 8];
            word[..part.len()].copy_from_slice(part);
            self.answered(u64::from_le_bytes(word));
        }
        (value != Value::Null).then_some(value)
    }
    fn bug(&mut self, bug: PlantedBug) -> bool {
        self.env.cx.bug(bug)
    }
}
