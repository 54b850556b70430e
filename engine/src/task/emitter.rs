//! A task's interface to user code: the collector, the keyed state of the current key, and the
//! task's operator state.
//!
//! Each input is identified by its *root*, the source record from which it descends, and its
//! *child* id within that record's lineage. An emitted tuple gets an id derived from its parent's.
//! With acking, a tuple is *held* if the bolt acks it after `execute` has returned. A *step* is one
//! call of user code, which a traced run records. A *cell* is one declared state.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use stormglass_api::component::hosted::{HostedCall, HostedEffects, HostedInput};
use stormglass_api::component::{
    BoltContext, Collector, ComponentError, Outcome, SpoutContext, TaskHost,
};
use stormglass_api::ids::{Child, KeyGroup, Root, Sender, StreamId, TaskId, Tree};
use stormglass_api::operators::audit::AuditEvent;
use stormglass_api::operators::recorder::{RecordingHost, TaskState};
use stormglass_api::operators::window::LATE;
use stormglass_api::planted::PlantedBug;
use stormglass_api::state::ValueState;
use stormglass_api::state::cell::{Cell, CellKind, Ttl};
use stormglass_api::state_table::operator::OperatorState;
use stormglass_api::state_table::{Key, KeyedState};
use stormglass_api::time::task_watermark::{WatermarkEvent, WatermarkValve};
use stormglass_api::time::{BEGINNING, LateKind, LateTuple, TimeDomain};
use stormglass_api::topology::stream::DEFAULT_STREAM;
use stormglass_api::topology::{Component, Topology};
use stormglass_api::tuple::{Head, MessageId, Tuple};
use stormglass_api::value::Value;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::acking::AckingEvent;
use stormglass_cluster::observation::detail::Detail;
use stormglass_cluster::observation::step::{
    CountedSteps, HeldUse, StepKind, TaskStep, copy_state,
};
use stormglass_sim::time::Instant;

use super::links::{Env, Failed};
use super::manual_acks::HeldTuple;
use super::meter::{VALUE_BYTES, outer_size};
use super::outbox::{EmitOptions, Outbox};
use crate::acker::TreeVerdict;
use crate::task::bugs;

/// Context in which a task executes its inputs, one at a time.
pub(crate) struct Emitter<'a, 'b, 'c> {
    pub(crate) env: &'a mut Env<'b, 'c>,
    pub(crate) outbox: &'a mut Outbox,
    component: &'a Component,
    task: TaskId,
    /// `None` if the bolt has no keyed state.
    keyed: Option<&'a mut KeyedState>,
    operator: Option<&'a mut OperatorState>,
    input: Execution,
    watermark: i64,
    /// For a source that generates watermarks: the stream and the field that hold the event time.
    time_field: Option<(StreamId, u16)>,
    /// Highest event time emitted since the last call of `take_max_time`.
    max_time: Option<i64>,
    /// Error of a watermark-generating source that emitted a tuple without an event time.
    pub(crate) missing_time_error: Option<ComponentError>,
    /// Input for which a late tuple was last reported, and the number of earlier reports for it.
    last_late_report: Option<(Root, Child, u32)>,
    tracks_trees: bool,
    has_bugs: bool,
    /// Declared streams, one bit each; streams from 15 on share a bit.
    declared_streams: u16,
    /// Number of fields of the default stream, if it is stream 0; otherwise `usize::MAX`.
    /// Selects the fast path of `emit`.
    plain_arity: usize,
    /// State of the current partition, if the spout declares partition state.
    pub(crate) partition_state: Option<Value>,
    /// Rows of other components' state that the current tuple reads, one per declared read. Then
    /// the answer to its look-up, if the bolt declares any.
    pub(crate) foreign_rows: &'a [Option<Arc<[Value]>>],
    pub(crate) is_traced: bool,
    /// Whether the trace needed values at the last step. Once false, this stays false.
    traces_values: bool,
    /// The current step of a traced run.
    step: Option<Box<TaskStep>>,
    /// Number of tuples emitted since the last counted step began.
    emitted: u64,
    /// The task that has sent the current batch.
    pub(crate) sender: TaskId,
    /// Options of the emission in progress.
    options: Option<Box<EmitOptions>>,
    /// The input of a hosted bolt, if it is not a tuple.
    pub(crate) hosted_event: Option<Box<HostedInput>>,
    /// The processing-time timer that a hosted bolt last requested.
    pub(crate) hosted_timer: Option<i64>,
}

/// First child number of unanchored tuples.
const UNANCHORED_BASE: u32 = 1 << 20;

/// The execution of one input.
///
/// The field order is fixed. Otherwise the compiler writes the zero fields with overlapping stores,
/// and reading one of them back stalls the CPU.
#[repr(C)]
struct Execution {
    root: Root,
    parent: Child,
    next_child: u32,
    child_increment: u32,
    /// Streams that received a tuple, one bit each; streams from 15 on share a bit.
    used_streams: u16,
    /// Whether every task receives this input. Broadcast state may then be written, and there is no
    /// current key.
    is_broadcast: bool,
    /// Result of an explicit ack or fail of the current tuple.
    verdict: Option<TreeVerdict>,
    /// Sequence number of the current tuple; 0 if the input is not a tuple.
    number: u64,
    unanchored_streams: u16,
    unanchored_count: u32,
    /// Wall-clock reading in nanoseconds, cached for this input.
    wall_clock: Option<i64>,
}

impl Execution {
    #[inline]
    fn new(root: Root, parent: Child) -> Self {
        Execution {
            root,
            parent,
            is_broadcast: false,
            next_child: 0,
            child_increment: 1,
            used_streams: 0,
            unanchored_streams: 0,
            unanchored_count: 0,
            wall_clock: None,
            number: 0,
            verdict: None,
        }
    }
}

impl<'a, 'b, 'c> Emitter<'a, 'b, 'c> {
    pub(crate) fn new(
        task: TaskId,
        keyed: Option<&'a mut KeyedState>,
        operator: Option<&'a mut OperatorState>,
        outbox: &'a mut Outbox,
        env: &'a mut Env<'b, 'c>,
    ) -> Self {
        let component = env.component(task);
        let input = Execution::new(Root(0), Child::ROOT);
        let time = component.timing.source.map(|source| (source.stream, source.field));
        let tracks_trees = env.cluster.recovery.tracks_tuples();
        let declared = component.streams.len() - usize::from(component.timing.stream.is_some());
        // The steps counted so far can belong to another task.
        env.flush_counted_steps();
        let is_traced = env.cx.is_traced();
        let is_plain = component.default_stream == Some(StreamId(0));
        Emitter {
            plain_arity: if is_plain { component.streams[0].fields.0.len() } else { usize::MAX },
            // One bit per stream, not counting the internal stream of watermarks.
            declared_streams: ((1u32 << declared.min(16)) - 1) as u16,
            has_bugs: env.cx.has_bugs(),
            env,
            outbox,
            component,
            task,
            keyed,
            operator,
            input,
            watermark: BEGINNING,
            time_field: time,
            max_time: None,
            missing_time_error: None,
            last_late_report: None,
            tracks_trees,
            partition_state: None,
            foreign_rows: &[],
            is_traced,
            traces_values: is_traced,
            step: None,
            emitted: 0,
            sender: task,
            options: None,
            hosted_event: None,
            hosted_timer: None,
        }
    }

    /// Returns whether a planted bug is enabled, and records that its site was reached.
    #[inline(always)]
    pub(crate) fn is_planted(&mut self, bug: PlantedBug) -> bool {
        self.has_bugs && self.env.cx.bug(bug)
    }

    /// Calls user code with this context, like [`Env::call`].
    #[inline(always)]
    pub(crate) fn call<T>(&mut self, user_code: impl FnOnce(&mut Self) -> T) -> T {
        self.env.user_task = Some(self.task);
        let result = user_code(self);
        self.env.user_task = None;
        result
    }

    /// As [`Emitter::call`]. A traced run also reports the step with its kind and key.
    #[inline(always)]
    pub(crate) fn step(
        &mut self,
        describe: impl FnOnce() -> (StepKind, Option<Vec<Value>>),
        user_code: impl FnOnce(&mut Self) -> Outcome,
    ) -> Outcome {
        if self.traces_values {
            if self.env.cx.traces_values() {
                return self.traced_step(describe, user_code);
            }
            self.traces_values = false;
        }
        self.emitted = 0;
        let result = self.call(user_code);
        if self.is_traced {
            self.count_step();
        }
        // Move only the error: copying the whole result would stall the CPU on earlier stores.
        result?;
        Ok(())
    }

    /// Calls user code, and reports the step with the state before and after it.
    #[cold]
    #[inline(never)]
    fn traced_step<T>(
        &mut self,
        describe: impl FnOnce() -> (StepKind, Option<Vec<Value>>),
        user_code: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let (kind, key) = describe();
        let key = key.filter(|_| self.state().is_some());
        let before = self.copy_state(key.as_deref());
        self.step = Some(Box::new(TaskStep { key, before, ..self.new_step(kind) }));
        let result = self.call(user_code);
        if let Some(mut step) = self.step.take() {
            step.after = self.copy_state(step.key.as_deref());
            step.is_failed = self.input.verdict == Some(TreeVerdict::Failed);
            step.is_held = self.input.number > 0 && self.is_unacked() && !step.is_failed;
            self.env.cx.detail(&*step);
        }
        result
    }

    /// Adds the last step to the task's counts of received and emitted tuples. A record for which a
    /// spout emits nothing is reported at once, as filtered.
    #[inline(never)]
    fn count_step(&mut self) {
        let (task, is_read) = (self.task, self.component.is_spout());
        let empty_counts = CountedSteps { task, received: 0, emitted: 0, filtered: None };
        let steps = self.env.counted_steps.get_or_insert(empty_counts);
        steps.received += u64::from(is_read || self.input.number > 0);
        steps.emitted += self.emitted;
        if is_read && self.emitted == 0 {
            steps.filtered = Some((self.env.generation, (self.input.root, self.input.parent)));
            self.env.flush_counted_steps();
        }
    }

    /// Reports a step without user code.
    #[cold]
    pub(crate) fn report_step(&mut self, kind: StepKind) {
        let step = self.new_step(kind);
        self.env.cx.detail(&step);
    }

    fn new_step(&self, kind: StepKind) -> TaskStep {
        let input = (self.input.root, self.input.parent);
        TaskStep {
            watermark: self.watermark,
            ..TaskStep::new(self.task, self.env.generation, input, kind)
        }
    }

    fn copy_state(&self, key: Option<&[Value]>) -> Vec<Value> {
        let row = key.and_then(|key| self.keyed.as_ref()?.row(key));
        let operator = self.operator.as_deref().map(OperatorState::values);
        copy_state(self.component, row.unwrap_or_default(), operator.unwrap_or_default())
    }

    #[inline(always)]
    fn note_write(&mut self, cell: &Cell) {
        let keyed = &self.component.cells;
        self.note(|step| {
            let first = if cell.kind.is_keyed() { 0 } else { keyed.len() };
            // One bit per cell, keyed cells first. Cells from 63 on share a bit.
            step.written |= 1 << (first + usize::from(cell.slot)).min(63);
        });
    }

    /// Adds a fact to the current step, if the run is traced.
    #[inline(always)]
    fn note(&mut self, change: impl FnOnce(&mut TaskStep)) {
        if let Some(step) = &mut self.step {
            core::hint::cold_path();
            change(step);
        }
    }

    /// Starts the execution of an input. `broadcast` is true if every task receives it.
    #[inline]
    pub(crate) fn begin(&mut self, root: Root, parent: Child, broadcast: bool) {
        self.input = Execution { is_broadcast: broadcast, ..Execution::new(root, parent) };
    }

    /// Buffers the observation that the task executes the current input.
    #[inline(always)]
    pub(crate) fn observe_executed(&mut self, from: Sender, group: Option<KeyGroup>) {
        let (task, generation) = (self.task, self.env.generation);
        let Execution { root, parent: child, .. } = self.input;
        let executed = Observation::Executed { task, from, generation, root, child, group };
        self.env.buffer_observation(executed);
    }

    /// Anchors subsequent emissions to the tuple that the bolt is about to execute, and returns its
    /// id.
    #[inline]
    pub(crate) fn anchor_to(&mut self, head: &Head) -> MessageId {
        self.outbox.begin_tree(head.tree);
        self.outbox.executed += 1;
        self.input.number = self.outbox.executed;
        MessageId { generation: self.env.generation, number: self.input.number }
    }

    /// Whether the bolt failed the tuple in a job that does not use acking, so that only a restart
    /// can replay it.
    #[inline]
    pub(crate) fn has_failed(&self) -> bool {
        self.input.verdict == Some(TreeVerdict::Failed)
            && self.env.cluster.recovery.acking().is_none()
    }

    /// Whether the tuple is not acked on return: it has failed, or the bolt acks it later.
    #[inline]
    pub(crate) fn is_unacked(&self) -> bool {
        match self.input.verdict {
            None => self.component.manual_ack,
            Some(verdict) => verdict == TreeVerdict::Failed,
        }
    }

    /// Completes the execution of a tuple: acks it, unless the bolt failed it or acks manually.
    #[inline(always)]
    pub(crate) fn finish_tuple(&mut self, head: &Head, from: TaskId) {
        match self.is_unacked() {
            false => self.outbox.ack_executed(head, from),
            true => self.hold_or_fail(head, from),
        }
    }

    /// Fails the current tuple if the bolt has done so, and otherwise holds it until the bolt acks
    /// it.
    #[cold]
    fn hold_or_fail(&mut self, head: &Head, from: TaskId) {
        let Execution { next_child, used_streams, unanchored_streams, number, verdict, .. } =
            self.input;
        let edges = self.outbox.edges_with(head, from);
        let used_streams = used_streams & !unanchored_streams;
        if verdict.is_some() {
            return self.fail_tuple(head, edges);
        }
        if self.is_planted(bugs::ACKED_ON_RETURN) {
            self.outbox.ack(head, Some(edges));
        }
        self.outbox
            .unacked
            .insert(number, HeldTuple { head: *head, edges, next_child, used_streams });
    }

    /// Reports a tuple that the bolt has failed to the acker.
    fn fail_tuple(&mut self, head: &Head, edges: u64) {
        if head.tree == Tree::NONE {
            self.env.cx.detail(&Detail::UntrackedFailed { task: self.task, root: head.root });
        }
        let acks = self.is_planted(bugs::FAIL_TAKEN_FOR_ACK);
        self.outbox.ack(head, acks.then_some(edges));
    }

    /// Returns the sequence number of a tuple, or `u64::MAX` if it is of another generation.
    fn number_of(&self, tuple: MessageId) -> u64 {
        if tuple.generation == self.env.generation { tuple.number } else { u64::MAX }
    }

    /// Allocates the child id of an unanchored tuple, which may be lost. Anchored tuples are
    /// numbered separately, so that they get the same ids when their record is replayed.
    #[cold]
    fn next_unanchored_child(&mut self, stream: StreamId) -> Child {
        self.charge();
        // During a watermark, unanchored child numbers are interleaved between tasks too.
        let stride = self.input.child_increment;
        let first = UNANCHORED_BASE + self.input.next_child % stride;
        let Execution {
            root, parent, unanchored_streams: streams, unanchored_count: number, ..
        } = &mut self.input;
        *streams |= 1 << stream.0.min(15);
        *number += 1;
        let child = parent.step(first + *number * stride);
        let (task, generation, root) = (self.task, self.env.generation, *root);
        if !root.is_timer() {
            let event = AckingEvent::Unanchored { task, generation, root, child };
            self.env.buffer_observation(Observation::Acking(event));
        }
        child
    }

    /// Starts the execution of a watermark. Every task of the component receives it and may emit,
    /// so their child numbers are interleaved.
    pub(crate) fn begin_watermark(&mut self, root: Root, parent: Child) {
        self.begin(root, parent, true);
        let Component { first_task, parallelism, .. } = *self.component;
        self.input.next_child = (self.task.0 - first_task.0).into();
        self.input.child_increment = parallelism.into();
    }

    /// Pops the next event-time timer that is due at `now`, and makes its key current.
    pub(crate) fn next_event_timer(&mut self, now: i64, key: &mut Key) -> Option<i64> {
        self.count_timer();
        let too_late = self.env.cx.bug(bugs::TIMER_TOO_LATE);
        let until = if too_late { now - 1 } else { now };
        let timer = self.keyed.as_mut()?.pop_timer(TimeDomain::Event, until, key);
        if let (Some(at), Some(keyed)) = (&timer, &mut self.keyed)
            && self.env.cx.bug(bugs::CALLED_TIMER_KEPT)
        {
            keyed.keep_timer(*at);
        }
        self.input.is_broadcast = timer.is_none();
        timer
    }

    /// Pops the next processing-time timer that is due, and makes its key current.
    pub(crate) fn next_processing_timer(&mut self, key: &mut Key) -> Option<i64> {
        self.count_timer();
        let now = self.stamp() / 1_000_000;
        let now = self.component.timing.fires_until(now);
        let timer = self.keyed.as_mut()?.pop_timer(TimeDomain::Processing, now, key);
        self.input.is_broadcast = timer.is_none();
        timer
    }

    pub(crate) fn set_watermark(&mut self, now: i64) {
        self.watermark = now;
    }

    /// Updates the watermark from `clock`, and stores the clock in operator state.
    pub(crate) fn store_clock(&mut self, clock: &WatermarkValve) {
        if self.watermark == clock.watermark() || !self.is_planted(bugs::STALE_WATERMARK_SEEN) {
            self.watermark = clock.watermark();
        }
        if let (Some(operator), Some(slot)) =
            (&mut self.operator, self.component.timing.watermark_slot)
        {
            operator.update(slot, &mut |cell| clock.store(cell));
        }
    }

    /// Sends a watermark or a status change downstream.
    #[cold]
    pub(crate) fn emit_mark(&mut self, mark: WatermarkEvent) {
        if let Some(stream) = self.component.timing.stream {
            if self.is_traced {
                self.report_step(StepKind::Mark(mark.to_value()));
            }
            let child = self.next_child();
            self.outbox.emit(stream, self.input.root, child, &[mark.to_value()], self.env);
        }
    }

    pub(crate) fn take_max_time(&mut self) -> Option<i64> {
        self.max_time.take()
    }

    /// Returns the keyed state, if the bolt has any and the input has a key.
    #[inline]
    pub(crate) fn state(&mut self) -> Option<&mut KeyedState> {
        self.keyed.as_deref_mut().filter(|_| !self.input.is_broadcast)
    }

    /// Prefetches the keyed state of the next tuples, given their key hashes.
    #[inline]
    pub(crate) fn prefetch(&mut self, hashes: impl Iterator<Item = i32>) {
        if let Some(keyed) = &mut self.keyed {
            keyed.prefetch(hashes);
        }
    }

    #[inline(never)]
    fn emit_on(&mut self, stream: StreamId, values: &[Value]) {
        let child = self.prepare_emit(stream, values);
        match self.options.take() {
            None => self.outbox.emit(stream, self.input.root, child, values, self.env),
            Some(options) => {
                self.outbox.emit_with(*options, stream, self.input.root, child, values)
            }
        }
    }

    /// Emits a tuple as a descendant of its oldest tracked anchor, and links it to the others.
    fn emit_joined(
        &mut self,
        tasks: Option<Vec<TaskId>>,
        anchors: &[MessageId],
        stream: &str,
        values: &[Value],
    ) {
        let mut numbers: Vec<u64> = anchors.iter().map(|anchor| self.number_of(*anchor)).collect();
        numbers.sort_unstable();
        numbers.dedup();
        numbers.retain(|number| match self.outbox.unacked.get(number) {
            Some(held) => held.head.tree != Tree::NONE,
            None => *number == self.input.number && !self.outbox.is_unanchored(),
        });
        // A single anchor needs no link, because the tuple joins its tree.
        let several = numbers.iter().filter(|_| numbers.len() > 1);
        let links: Vec<_> =
            several.map(|number| self.outbox.link(*number, self.input.root)).collect();
        for link in links.iter().skip(1) {
            self.note(|step| step.held.push((link.root, HeldUse::Anchored)));
        }
        self.options =
            (tasks.is_some() || !links.is_empty()).then(|| Box::new(EmitOptions { tasks, links }));
        let oldest = numbers.first().map(|&number| MessageId { number, ..self.current() });
        self.emit_anchored(oldest, stream, values);
    }

    /// Records an emission on `stream`, and allocates its child id.
    ///
    /// # Panics
    /// If the number of values differs from the stream's number of fields, which Storm also
    /// rejects.
    #[inline(always)]
    fn prepare_emit(&mut self, stream: StreamId, values: &[Value]) -> Child {
        if self.component.streams[usize::from(stream.0)].fields.0.len() != values.len() {
            self.wrong_arity(stream, values.len());
        }
        self.input.used_streams |= 1 << stream.0.min(15);
        self.emitted += 1;
        self.note(|step| step.emitted.push((stream, values.to_vec())));
        self.note_event_time(stream, values);
        match self.tracks_trees && self.outbox.is_unanchored() {
            true => self.next_unanchored_child(stream),
            false => self.next_child(),
        }
    }

    #[inline(always)]
    fn note_event_time(&mut self, stream: StreamId, values: &[Value]) {
        if let Some((timed_stream, field)) = self.time_field
            && timed_stream == stream
        {
            match &values[usize::from(field)] {
                Value::Int(time) => self.max_time = self.max_time.max(Some(*time)),
                other => self.missing_time_error = Some(self.component.no_event_time(other)),
            }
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
        let next = self.input.next_child;
        self.input.next_child += self.input.child_increment;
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

    #[inline(always)]
    fn update_cell(&mut self, cell: &Cell, change: &mut impl FnMut(&mut Value)) {
        let component = &self.component.name;
        if cell.kind.is_keyed() {
            return match self.state() {
                Some(keyed) => keyed.update(cell.slot, change),
                None => self.no_keyed_state(cell.name),
            };
        }
        assert!(
            cell.kind != CellKind::Broadcast || self.input.is_broadcast,
            "component `{component}` writes broadcast state `{}` for a tuple that only one of its \
             tasks receives: write it only for inputs with the `all` grouping",
            cell.name,
        );
        match &mut self.operator {
            Some(operator) => operator.update(cell.slot, change),
            None => panic!("component `{component}` has not declared state `{}`", cell.name),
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
                "component `{component}` uses keyed state `{state}` for a broadcast tuple, which \
                 has no key"
            );
        }
        panic!("component `{component}` uses keyed state `{state}`, but declares no keyed state")
    }

    /// Returns the declared streams that received no anchored tuple, as bits.
    #[inline]
    pub(crate) fn unused_streams(&self) -> u16 {
        self.declared_streams & !(self.input.used_streams & !self.input.unanchored_streams)
    }

    /// Reports the error of a spout or bolt, which fails the task.
    #[cold]
    pub(crate) fn on_error(&mut self, error: ComponentError) -> Failed {
        let (task, generation) = (self.task, self.env.generation);
        let in_callback = self.input.number == 0 && !self.component.inputs.is_empty();
        self.env.cx.detail(&Detail::Error { task, in_callback, error });
        self.env.buffer_observation(Observation::TaskFailed { task, generation });
        self.env.flush_observations();
        Failed
    }

    /// Records a nondeterministic result (time, random number, state read) given to user code, for
    /// the oracle.
    fn record_answer(&mut self, word: u64) {
        let (task, generation) = (self.task, self.env.generation);
        self.env.buffer_observation(Observation::Answered { task, generation, word });
    }

    /// Records a value for the oracle: the length of its encoding, then the encoding.
    fn record_value(&mut self, value: &Value) {
        let mut bytes = Vec::new();
        value.encode(&mut bytes);
        self.record_answer(bytes.len() as u64);
        for part in bytes.chunks(8) {
            let mut word = [0; 8];
            word[..part.len()].copy_from_slice(part);
            self.record_answer(u64::from_le_bytes(word));
        }
    }
}

#[cold]
#[inline(never)]
fn panic_ttl_access(state: &str, remedy: &str) -> ! {
    panic!("state `{state}` has a time-to-live: {remedy}")
}

impl Collector for Emitter<'_, '_, '_> {
    fn emit(&mut self, values: &[Value]) {
        if self.plain_arity != values.len()
            || self.step.is_some()
            || self.tracks_trees && self.outbox.is_unanchored()
        {
            let default = self.component.default_stream;
            return self.emit_on(default.unwrap_or_else(|| self.stream(DEFAULT_STREAM)), values);
        }
        self.input.used_streams |= 1;
        self.emitted += 1;
        self.note_event_time(StreamId(0), values);
        let child = self.next_child();
        self.outbox.emit(StreamId(0), self.input.root, child, values, self.env);
    }
    fn emit_to(&mut self, stream: &str, values: &[Value]) {
        let id = self.stream(stream);
        self.emit_on(id, values);
        if stream == LATE && self.component.timing.timer_slot.is_some() {
            let time = self.component.streams[usize::from(id.0)].fields.index_of("time");
            let time = time.and_then(|at| values[at].as_int());
            self.late(LateKind::Dropped, time.unwrap_or(BEGINNING), values);
        }
    }
    fn emit_direct(&mut self, task: TaskId, stream: &str, values: &[Value]) {
        let stream = self.stream(stream);
        let child = self.prepare_emit(stream, values);
        self.outbox.emit_direct(task, stream, self.input.root, child, values);
    }
    fn host(&mut self) -> Option<&mut dyn TaskHost> {
        Some(self)
    }
    fn task(&self) -> TaskId {
        self.task
    }
    fn now(&mut self) -> Instant {
        let now = self.env.cx.now();
        self.record_answer(now.nanos());
        now
    }
    fn wall_clock(&mut self) -> i64 {
        let word = self.env.cx.wall_clock().nanos();
        self.record_answer(word);
        word as i64
    }
    fn random(&mut self) -> u64 {
        let word = self.env.cx.random();
        self.record_answer(word);
        word
    }
    fn count_added_items(&mut self, items: usize) {
        self.count_growth(0, VALUE_BYTES * items as u64);
    }
}

impl RecordingHost for Emitter<'_, '_, '_> {
    fn task_state(&self) -> TaskState<'_> {
        let (keyed, operator) = (self.keyed.as_deref(), self.operator.as_deref());
        TaskState { component: self.component, keyed, operator }
    }
    fn peek_clock(&self) -> i64 {
        self.env.cx.wall_clock().nanos() as i64
    }
    fn report_audit(&mut self, event: &AuditEvent) {
        // A panic in the audit must not be blamed on user code.
        let user_task = self.env.user_task.take();
        self.env.cx.detail(event);
        self.env.user_task = user_task;
    }
}

impl SpoutContext for Emitter<'_, '_, '_> {
    fn bug(&mut self, bug: PlantedBug) -> bool {
        self.is_planted(bug)
    }
    fn position(&self) -> Root {
        self.component.position_of(self.input.root)
    }
    fn state(&mut self) -> &mut Value {
        match &mut self.partition_state {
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
            panic_ttl_access(state.name, "read it with its own `get` method");
        }
        self.keyed.as_deref().filter(|_| !self.input.is_broadcast)?.get(state.slot)
    }
    fn put(&mut self, state: ValueState, value: Value) {
        if state.ttl.is_some() {
            panic_ttl_access(state.name, "write it with its own `put` method");
        }
        if let (&Value::Int(number), Some(keyed)) = (&value, self.state()) {
            // Moving the caller's value would stall, see `Value::push_to`.
            return keyed.put(state.slot, Value::Int(number));
        }
        if value.inline_size().is_none() {
            self.note_write(&state);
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
            true => self.keyed.as_deref().filter(|_| !self.input.is_broadcast)?.get(cell.slot),
            false => self.operator.as_ref()?.get(cell.slot),
        }
    }
    fn value_mut(&mut self, state: &ValueState) -> Option<&mut Value> {
        self.note_write(state);
        self.state()?.get_mut(state.slot)
    }
    fn update(&mut self, cell: &Cell, change: &mut dyn FnMut(&mut Value)) {
        let (mut before, mut after) = (0, 0);
        self.note_write(cell);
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
        if let Some(cached) = self.input.wall_clock {
            return cached;
        }
        let now = self.wall_clock();
        *self.input.wall_clock.insert(now)
    }
    fn horizon(&mut self, ttl: Ttl) -> i64 {
        let now = self.stamp();
        match self.is_planted(bugs::TTL_IGNORED) {
            true => i64::MIN,
            false => now.saturating_sub_unsigned(ttl.after.as_nanos()),
        }
    }
    fn change_timer(&mut self, domain: TimeDomain, at: i64, sets: bool) {
        self.count_timer();
        if !sets && self.is_planted(bugs::DELETED_TIMER_KEPT) {
            return;
        }
        let (declared, declare) = match domain {
            TimeDomain::Event => (self.component.timing.watermark_slot.is_some(), "timers"),
            TimeDomain::Processing => {
                (self.component.timing.has_processing_timers, "processing_timers")
            }
        };
        let state = self.state().filter(|_| declared);
        if !state.is_some_and(|state| state.change_timer(domain, at, sets)) {
            let component = &self.component.name;
            panic!(
                "component `{component}` cannot set a timer here: declare `.{declare}()`, and set \
                 timers only for keyed tuples"
            );
        }
        let is_tuple = self.input.number != 0;
        // Report an event-time timer that a tuple sets at or behind the watermark.
        if at <= self.watermark && sets && domain == TimeDomain::Event && is_tuple {
            let (bolt, watermark) = (self.component.id, self.watermark);
            self.env.cx.detail(&Detail::TimerOverdue { bolt, watermark, due: at });
        }
    }
    fn watermark(&self) -> i64 {
        self.watermark
    }
    fn feeds_timers(&mut self, times: &dyn Fn() -> RangeInclusive<i64>) {
        self.note(|step| step.feeds = Some(times()));
    }
    fn late(&mut self, kind: LateKind, time: i64, values: &[Value]) {
        self.note(|step| step.late = step.late.or(kind.is_late_tuple().then_some((kind, time))));
        let input = (self.input.root, self.input.parent);
        let earlier = self.last_late_report.filter(|(root, child, _)| (*root, *child) == input);
        let execution = (input.0, input.1, earlier.map_or(0, |(.., number)| number + 1));
        self.last_late_report = Some(execution);
        let (bolt, watermark) = (self.component.name.clone(), self.watermark);
        let tuple = LateTuple { bolt, kind, time, watermark, values: values.to_vec() };
        self.env.cx.detail(&Detail::Late { task: self.task, execution, tuple });
    }
    fn ack(&mut self, tuple: MessageId) {
        let number = self.number_of(tuple);
        if number == self.input.number {
            self.input.verdict.get_or_insert(TreeVerdict::Acked);
        } else if let Some(HeldTuple { head, edges, used_streams, .. }) =
            self.outbox.unacked.remove(&number)
        {
            let (task, generation, root) = (self.task, self.env.generation, head.root);
            let unused = self.declared_streams & !used_streams;
            if unused != 0 {
                self.env.buffer_observation(Observation::Ended { task, generation, root, unused });
            }
            self.note(|step| step.held.push((root, HeldUse::Acked)));
            self.outbox.ack(&head, Some(edges));
        }
    }
    fn fail(&mut self, tuple: MessageId) {
        let number = self.number_of(tuple);
        if number == self.input.number {
            self.input.verdict = Some(TreeVerdict::Failed);
        } else if let Some(tuple) = self.outbox.unacked.remove(&number) {
            self.note(|step| step.held.push((tuple.head.root, HeldUse::Failed)));
            self.fail_tuple(&tuple.head, tuple.edges);
        }
    }
    fn emit_anchored(&mut self, anchor: Option<MessageId>, stream: &str, values: &[Value]) {
        let number = anchor.map_or(u64::MAX, |anchor| self.number_of(anchor));
        if number == self.input.number {
            return self.emit_to(stream, values);
        }
        let Some(held) = self.outbox.unacked.get(&number).copied() else {
            let before = self.outbox.swap_tree((Tree::NONE, 0));
            self.emit_to(stream, values);
            self.outbox.swap_tree(before);
            return;
        };
        // Resume the anchor's execution for this one emission, so that the tuple gets the anchor's
        // root, tree and next child id. Then switch back.
        let HeldTuple { head, edges, next_child, used_streams } = held;
        self.note(|step| step.held.push((head.root, HeldUse::Anchored)));
        let anchor_execution = Execution::new(head.root, head.child);
        let resumed = Execution { next_child, used_streams, ..anchor_execution };
        let current = core::mem::replace(&mut self.input, resumed);
        let before = self.outbox.swap_tree((head.tree, edges));
        self.emit_to(stream, values);
        let (_, mut sent) = self.outbox.swap_tree(before);
        if self.is_planted(bugs::LATE_ANCHOR_IGNORED) {
            sent = edges;
        }
        let Execution { next_child, used_streams, .. } =
            core::mem::replace(&mut self.input, current);
        self.outbox
            .unacked
            .insert(number, HeldTuple { head, edges: sent, next_child, used_streams });
    }
    fn emit_with_anchors(&mut self, anchors: &[MessageId], stream: &str, values: &[Value]) {
        self.emit_joined(None, anchors, stream, values);
    }
    fn call_host(&mut self, tuple: Option<&Tuple<'_>>) -> Outcome<Arc<HostedEffects>> {
        let input = match tuple {
            Some(&Tuple { input, values, .. }) => {
                HostedInput::Tuple { input, from: self.sender, values: values.to_vec() }
            }
            None => *self.hosted_event.take().expect("a call without a tuple has an event"),
        };
        let mut call = HostedCall {
            task: self.task,
            generation: self.env.generation,
            now: self.peek_clock() / 1_000_000,
            seed: self.env.cx.random(),
            input,
            answer: Ok(Arc::default()),
        };
        self.env.cx.call_outside(&mut call);
        let effects = call.answer.map_err(ComponentError)?;
        self.record_answer(effects.fingerprint());
        self.hosted_timer = effects.timer;
        Ok(effects)
    }
    fn looked_up(&mut self) -> Option<Vec<Value>> {
        self.component.assert_looks_up();
        let row = self.foreign_rows.get(self.component.reads.len()).and_then(Option::as_deref);
        let answer = row.map_or(Value::Null, |row| Value::List(Arc::new(row.to_vec())));
        self.record_value(&answer);
        self.note(|step| step.looked_up = Some(answer));
        row.map(<[Value]>::to_vec)
    }
    fn read(&mut self, component: &str, state: ValueState) -> Option<Value> {
        let at = self.component.reads.iter().position(|read| read.name == component);
        let Some(row) = at.and_then(|at| self.foreign_rows.get(at)?.as_ref()) else {
            panic!(
                "component `{}` reads state of `{component}` for a tuple that has no key there: \
                 declare it with `.reads(..)`, and read it only for tuples with these fields",
                self.component.name
            );
        };
        let value = row.get(usize::from(state.slot)).cloned().unwrap_or(Value::Null);
        self.record_value(&value);
        (value != Value::Null).then_some(value)
    }
    fn bug(&mut self, bug: PlantedBug) -> bool {
        self.is_planted(bug)
    }
}

impl TaskHost for Emitter<'_, '_, '_> {
    fn any_topology(&self) -> &dyn core::any::Any {
        let topology: &Topology = &self.env.cluster.topology;
        topology
    }
    fn sender(&self) -> TaskId {
        self.sender
    }
    fn root(&self) -> Root {
        self.input.root
    }
    fn current(&self) -> MessageId {
        MessageId { generation: self.env.generation, number: self.input.number }
    }
    fn is_tracked(&self) -> bool {
        !self.outbox.is_unanchored()
    }
    fn choose_tasks(&mut self, stream: &str, values: &[Value]) -> Vec<TaskId> {
        self.outbox.choose_tasks(self.stream(stream), values)
    }
    fn emit_to_tasks(
        &mut self,
        tasks: Vec<TaskId>,
        anchors: &[MessageId],
        stream: &str,
        values: &[Value],
    ) {
        self.emit_joined(Some(tasks), anchors, stream, values);
    }
    fn report(&mut self, report: &dyn core::any::Any) {
        self.env.cx.detail(report);
    }
}
