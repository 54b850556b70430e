//! Unit test harnesses that run one bolt or a whole topology without a cluster, like Flink's
//! operator test harnesses.
//!
//! ```
//! use stormglass_api::test_driver::BoltHarness;
//! use stormglass_api::operators::window::{COUNT, Window};
//! use stormglass_sim::time::Span;
//!
//! let views = Window::tumbling(Span::secs(60)).aggregate(&["page"], "time", ("views", COUNT));
//! let mut task = BoltHarness::new(views, &["page", "time"], &["page"]);
//! task.execute(0, &["home".into(), 59_999.into()]).unwrap();
//! task.execute(0, &["home".into(), 60_000.into()]).unwrap();
//! task.watermark((0, 0), 59_999).unwrap();
//! let results = task.take_emitted();
//! assert_eq!(results[0].values[1..4], [0.into(), 60_000.into(), 59_999.into()]);
//! assert_eq!((results.len(), &results[0].values[4]), (1, &1.into()));
//! ```
//!
//! The harness also shows which tuples a bolt has acked and failed. Tuples are numbered from 1:
//!
//! ```
//! use stormglass_api::component::{Bolt, BoltContext, Outcome};
//! use stormglass_api::test_driver::BoltHarness;
//! use stormglass_api::topology::stream::{DEFAULT_STREAM, Declarer};
//! use stormglass_api::tuple::{MessageId, Tuple};
//!
//! /// Passes numbers on in pairs, and fails other values.
//! #[derive(Clone, Debug, Default)]
//! struct Pairs(Vec<(MessageId, i64)>);
//!
//! impl Bolt for Pairs {
//!     fn declare(&self, declarer: &mut Declarer) {
//!         declarer.stream(&["number"]).manual_ack();
//!     }
//!     fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
//!         match tuple.values[0].as_int() {
//!             Some(number) => self.0.push((tuple.id, number)),
//!             None => cx.fail(tuple.id),
//!         }
//!         if self.0.len() == 2 {
//!             for (id, number) in self.0.drain(..) {
//!                 cx.emit_anchored(Some(id), DEFAULT_STREAM, &[number.into()]);
//!                 cx.ack(id);
//!             }
//!         }
//!         Ok(())
//!     }
//! }
//!
//! let mut task = BoltHarness::new(Pairs::default(), &["number"], &["number"]);
//! task.execute(0, &[7.into()]).unwrap();
//! task.execute(0, &["seven".into()]).unwrap();
//! assert_eq!((task.take_acked(), task.take_failed()), (vec![], vec![2]));
//! task.execute(0, &[8.into()]).unwrap();
//! assert_eq!(task.take_acked(), [1, 3]);
//! assert_eq!(task.take_emitted()[0].anchor, Some(1));
//! ```

use alloc::boxed::Box;
use alloc::rc::Rc;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use stormglass_sim::time::{Instant, Span};

use crate::component::{Bolt, BoltContext, Collector, Outcome, Record, Spout, SpoutContext};
use crate::grouping::java;
use crate::ids::{CheckpointId, ComponentId, Generation, Partition, Root, TaskId};
use crate::operators::audit::{AuditEvent, KeySample};
use crate::operators::recorder::{Recorder, RecordingHost, TaskState};
use crate::planted::PlantedBug;
use crate::state::ValueState;
use crate::state::cell::{Cell, Ttl};
use crate::state_table::operator::OperatorState;
use crate::state_table::{Key, KeyedState};
use crate::time::task_watermark::{WatermarkEvent, WatermarkValve};
use crate::time::{LateKind, LateTuple, TimeDomain, Timer, WatermarkStrategy};
use crate::topology::builder::TopologyBuilder;
use crate::topology::stream::{DEFAULT_STREAM, Declarer, Fields};
use crate::topology::{Component, ComponentKind, Grouping, Topology};
use crate::tuple::{MessageId, Tuple};
use crate::value::{Value, fingerprint};

mod bundle;
mod topology;

pub use bundle::BundlePolicy;
pub use topology::{SavedComponent, TopologyHarness, TopologySnapshot};

/// A tuple that the bolt under test has emitted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Emitted {
    /// Name of the stream.
    pub stream: String,
    /// The tuple's values.
    pub values: Vec<Value>,
    /// Number of the anchor tuple; `None` if unanchored.
    pub anchor: Option<u64>,
}

/// One task of a bolt, with its state and its event time.
#[derive(Debug)]
pub struct BoltHarness {
    topology: Topology,
    component_id: ComponentId,
    bolt: Box<dyn Bolt>,
    keyed: Option<KeyedState>,
    operator: Option<OperatorState>,
    clock: Option<WatermarkValve>,
    output: BoltOutput,
    /// Number of tuples executed so far.
    executed: u64,
    /// The wall clock of the machine, in milliseconds.
    wall_clock: i64,
    /// Rows of other components' state that the next tuple reads, one per declared read.
    foreign_rows: Vec<Vec<Value>>,
    /// Answer to the look-up of the next tuple.
    answer: Option<Vec<Value>>,
    recorder: Option<Box<Recorder>>,
}

/// Receives the calls of the built-in operators in a harness, so that the audit can check them
/// against their specification.
pub trait AuditListener: core::fmt::Debug {
    /// Handles one audit event.
    fn on_event(&self, event: &AuditEvent);
}

/// Tuples that the bolt has emitted, acked, failed or reported as late.
#[derive(Debug, Default)]
struct BoltOutput {
    /// For each emitted tuple up to the last timer firing, the fingerprint of the timer's key.
    timer_keys: Vec<u64>,
    emitted: Vec<Emitted>,
    acked: Vec<u64>,
    failed: Vec<u64>,
    late: Vec<LateTuple>,
    /// Number of random numbers drawn so far, including those before a restore.
    draws: i64,
    listener: Option<Rc<dyn AuditListener>>,
}

/// Returns the next of a fixed sequence of random numbers.
fn draw(task: TaskId, draws: &mut i64) -> u64 {
    *draws += 1;
    fingerprint(&[i64::from(task.0).into(), (*draws).into()])
}

/// Returns the reading of the monotonic clock at a wall clock in milliseconds.
fn instant_at(wall_clock: i64) -> Instant {
    Instant::ZERO + Span::millis(wall_clock.max(0) as u64)
}

/// Snapshot of a task's state and event time.
#[derive(Clone, Debug)]
pub struct HarnessSnapshot {
    keyed: Option<KeyedState>,
    operator: Option<OperatorState>,
    clock: Option<WatermarkValve>,
}

/// Stub spout that only declares the fields of the bolt's input.
#[derive(Clone, Debug)]
struct StubSpout(Vec<String>);

impl Spout for StubSpout {
    fn declare(&self, declarer: &mut Declarer) {
        let fields: Vec<&str> = self.0.iter().map(String::as_str).collect();
        declarer.stream(&fields);
    }
    fn next(&mut self, _: &Record, _: &mut dyn SpoutContext) -> Outcome {
        Ok(())
    }
}

/// Component name of the bolt under test.
const BOLT: &str = "bolt";

impl BoltHarness {
    /// Creates a task that receives tuples with `fields` over one channel, grouped by `keys`.
    /// Without keys, the input is grouped by `all`.
    ///
    /// # Panics
    /// If the bolt does not accept this input.
    pub fn new(bolt: impl Bolt + 'static, fields: &[&str], keys: &[&str]) -> Self {
        BoltHarness::with_inputs(bolt, fields, keys, &[1])
    }

    /// Creates a task with several inputs. `channels` has the number of channels of each input.
    ///
    /// # Panics
    /// As [`BoltHarness::new`].
    pub fn with_inputs(
        bolt: impl Bolt + 'static,
        fields: &[&str],
        keys: &[&str],
        channels: &[u16],
    ) -> Self {
        let mut builder = TopologyBuilder::new("harness");
        let names: Vec<String> = (0..channels.len()).map(|n| alloc::format!("input-{n}")).collect();
        for (name, channels) in names.iter().zip(channels) {
            let spout = StubSpout(fields.iter().map(ToString::to_string).collect());
            let strategy = WatermarkStrategy::bounded(Span::ZERO);
            builder.spout(name, spout, *channels).watermarks(fields[0], strategy);
        }
        let component = builder.bolt(BOLT, bolt, 1);
        names.iter().for_each(|name| match keys {
            [] => _ = component.all(name, DEFAULT_STREAM),
            keys => _ = component.fields(name, keys),
        });
        let topology = builder.build().unwrap_or_else(|error| panic!("{error}"));
        let id = topology.find(BOLT).expect("it was added").id;
        BoltHarness::for_component(topology, id)
    }

    /// Creates a task for the bolt `id` that owns all key groups.
    fn for_component(topology: Topology, id: ComponentId) -> Self {
        let component = topology.component(id);
        let bolt = instantiate_bolt(component);
        let keyed = component.is_keyed().then(|| {
            let groups = topology.groups();
            KeyedState::new(0..groups.count, groups, component.cells.len() as u16)
                .with_timers(component.timing.timer_slot)
                .with_timer_heap()
        });
        let operator_cells = &component.operator_cells;
        let operator = (!operator_cells.is_empty()).then(|| OperatorState::new(operator_cells));
        let clock = component
            .timing
            .watermark_slot
            .map(|_| WatermarkValve::new(&topology, component, u16::MAX));
        BoltHarness {
            topology,
            component_id: id,
            bolt,
            keyed,
            operator,
            clock,
            output: BoltOutput::default(),
            executed: 0,
            wall_clock: 0,
            foreign_rows: Vec::new(),
            answer: None,
            recorder: None,
        }
    }

    /// Returns the topology around the bolt, in which a stub spout represents each input.
    pub fn topology(&self) -> &Topology {
        &self.topology
    }

    /// Reports each step from now on, if the bolt is a built-in operator.
    pub fn audit(&mut self, listener: Rc<dyn AuditListener>) {
        let component = self.topology.component(self.component_id);
        self.recorder = Recorder::new(component, component.first_task, KeySample::All);
        self.output.listener = Some(listener);
    }

    fn current_watermark(&self) -> i64 {
        self.clock.as_ref().map_or(i64::MIN, WatermarkValve::watermark)
    }

    /// Takes a snapshot of the task's state.
    pub fn snapshot(&self) -> HarnessSnapshot {
        let BoltHarness { keyed, operator, clock, .. } = self;
        if let (Some(recorder), Some(listener)) = (&self.recorder, &self.output.listener) {
            let component = self.topology.component(self.component_id);
            let state = TaskState { component, keyed: keyed.as_ref(), operator: operator.as_ref() };
            // No checkpoint completes here, so each snapshot can be restored.
            listener.on_event(&recorder.clone().on_saved(Some(CheckpointId(0)), state));
        }
        HarnessSnapshot { keyed: keyed.clone(), operator: operator.clone(), clock: clock.clone() }
    }

    /// Restarts the task from a snapshot, as after a failure: the bolt's fields are reset.
    /// `event_time` selects whether the watermark is restored too (`checkpoint.event-time`).
    pub fn restore(&mut self, snapshot: &HarnessSnapshot, event_time: bool) {
        let component = self.topology.component(self.component_id);
        self.bolt = instantiate_bolt(component);
        let HarnessSnapshot { keyed, operator, clock } = snapshot.clone();
        self.clock = clock.map(|saved| {
            let mut state = saved.to_value();
            let mut clock = WatermarkValve::new(&self.topology, component, u16::MAX);
            if !event_time {
                clock.reset(&mut state);
            }
            clock.restore(&state);
            clock
        });
        (self.keyed, self.operator) = (keyed, operator);
        if let Some(recorder) = &mut self.recorder {
            recorder.on_restored();
        }
    }

    /// Returns the tuples emitted since the last call, in order.
    pub fn take_emitted(&mut self) -> Vec<Emitted> {
        self.output.timer_keys.clear();
        core::mem::take(&mut self.output.emitted)
    }

    /// Returns the numbers of the tuples acked since the last call, in order.
    pub fn take_acked(&mut self) -> Vec<u64> {
        core::mem::take(&mut self.output.acked)
    }

    /// Returns the numbers of the tuples failed since the last call, in order.
    pub fn take_failed(&mut self) -> Vec<u64> {
        core::mem::take(&mut self.output.failed)
    }

    /// Names of the fields of one of the bolt's streams.
    ///
    /// # Panics
    /// If the bolt has not declared it.
    pub fn fields(&self, stream: &str) -> &Fields {
        let streams = &self.topology.component(self.component_id).streams;
        let declared = streams.iter().find(|other| other.name == stream);
        &declared.expect("the bolt declares the stream").fields
    }

    /// Number of keys with state.
    pub fn keys(&self) -> u32 {
        self.keyed.as_ref().map_or(0, |state| state.keys() as u32)
    }

    /// Sets the row that the look-up of the next tuple finds. Other look-ups find none.
    pub fn answer_next(&mut self, row: &[Value]) {
        self.answer = Some(row.to_vec());
    }

    /// Executes a tuple on the input with this index, from 0.
    ///
    /// # Errors
    /// If the bolt returns an error.
    pub fn execute(&mut self, input: usize, values: &[Value]) -> Outcome {
        let component = self.topology.component(self.component_id);
        let subscription = &component.inputs[input];
        let emitter = self.topology.component(subscription.from);
        if let (Some(state), Grouping::Fields(keys)) = (&mut self.keyed, &subscription.grouping) {
            let key: Key =
                keys.iter().map(|position| values[usize::from(*position)].clone()).collect();
            state.select(java::deep_hash_code(key.iter()), &key);
        }
        self.executed += 1;
        let tuple = Tuple {
            values,
            fields: &emitter.streams[usize::from(subscription.stream.0)].fields,
            source: emitter.id,
            stream: &emitter.streams[usize::from(subscription.stream.0)].name,
            input,
            root: Root::new(Partition(0), self.executed),
            id: MessageId { generation: Generation(0), number: self.executed },
        };
        let request = self.bolt.request(&tuple).inspect(|_| component.assert_looks_up());
        let mut cx = HarnessContext {
            component,
            keyed: self.keyed.as_mut(),
            operator: self.operator.as_mut(),
            watermark: self.clock.as_ref().map_or(i64::MIN, WatermarkValve::watermark),
            output: &mut self.output,
            current_tuple: Some(self.executed),
            wall_clock: self.wall_clock,
            foreign_rows: &self.foreign_rows,
            answer: request.and(self.answer.take()),
        };
        match &mut self.recorder {
            Some(recorder) => recorder.execute(&mut *self.bolt, &tuple, &mut cx)?,
            None => self.bolt.execute(&tuple, &mut cx)?,
        }
        if !component.manual_ack && !self.output.failed.contains(&self.executed) {
            self.output.acked.push(self.executed);
        }
        Ok(())
    }

    /// Sets the wall clock to `now`, in milliseconds, and fires the processing-time timers that are
    /// due.
    ///
    /// # Errors
    /// If the bolt returns an error from a timer.
    pub fn processing_time(&mut self, now: i64) -> Outcome {
        self.wall_clock = now;
        self.fire_timers(TimeDomain::Processing, now)
    }

    /// Delivers a watermark on a channel of an input, and fires the event-time timers that are due.
    ///
    /// # Errors
    /// If the bolt returns an error from a timer.
    pub fn watermark(&mut self, (input, channel): (usize, u16), time: i64) -> Outcome {
        self.on_mark(input, channel, WatermarkEvent::Watermark(time))
    }

    /// Marks a channel of an input as idle, or as active again.
    ///
    /// # Errors
    /// As [`BoltHarness::watermark`].
    pub fn idle(&mut self, (input, channel): (usize, u16), idle: bool) -> Outcome {
        let status = if idle { WatermarkEvent::Idle } else { WatermarkEvent::Active };
        self.on_mark(input, channel, status)
    }

    /// Passes a watermark or an idleness change to the task, and fires the timers that become due.
    fn on_mark(&mut self, input: usize, channel: u16, event: WatermarkEvent) -> Outcome {
        let component = self.topology.component(self.component_id);
        let first_task = self.topology.component(component.inputs[input].from).first_task;
        let Some(clock) = &mut self.clock else { return Ok(()) };
        match clock.on_event(TaskId(first_task.0 + channel), event, |_| false) {
            (Some(now), _) => self.fire_timers(TimeDomain::Event, now),
            (None, _) => Ok(()),
        }
    }

    /// Fires the timers of `domain` up to and including `now`.
    fn fire_timers(&mut self, domain: TimeDomain, now: i64) -> Outcome {
        let component = self.topology.component(self.component_id);
        let mut cx = HarnessContext {
            component,
            keyed: self.keyed.as_mut(),
            operator: self.operator.as_mut(),
            watermark: self.clock.as_ref().map_or(i64::MIN, WatermarkValve::watermark),
            output: &mut self.output,
            current_tuple: None,
            wall_clock: self.wall_clock,
            foreign_rows: &[],
            answer: None,
        };
        let mut key = Vec::new();
        while let Some(at) =
            cx.keyed.as_mut().and_then(|state| state.pop_timer(domain, now, &mut key))
        {
            let timer = Timer { domain, at, key: &key };
            match &mut self.recorder {
                Some(recorder) => recorder.on_timer(&mut *self.bolt, &timer, &mut cx)?,
                None => self.bolt.on_timer(&timer, &mut cx)?,
            }
            // Attribute the newly emitted tuples to this timer's key.
            cx.output.timer_keys.resize(cx.output.emitted.len(), fingerprint(&key));
        }
        if let Some(recorder) = &mut self.recorder {
            recorder.on_timers_fired(domain, now, &mut cx);
        }
        Ok(())
    }
}

/// Returns a prepared copy of the component's bolt, as a new task gets it.
fn instantiate_bolt(component: &Component) -> Box<dyn Bolt> {
    let ComponentKind::Bolt(bolt) = &component.kind else { unreachable!("it is a bolt") };
    let mut bolt = bolt.clone();
    bolt.prepare(component.first_task);
    bolt
}

/// Context of the bolt under test. The clocks advance only when set.
struct HarnessContext<'a> {
    component: &'a Component,
    keyed: Option<&'a mut KeyedState>,
    operator: Option<&'a mut OperatorState>,
    watermark: i64,
    output: &'a mut BoltOutput,
    /// Number of the current tuple; `None` in a timer.
    current_tuple: Option<u64>,
    wall_clock: i64,
    foreign_rows: &'a [Vec<Value>],
    answer: Option<Vec<Value>>,
}

impl HarnessContext<'_> {
    fn state(&mut self) -> &mut KeyedState {
        self.keyed.as_deref_mut().expect("the bolt declares keyed state")
    }
    fn send(&mut self, anchor: Option<u64>, stream: &str, values: &[Value]) {
        assert!(self.component.stream_id(stream).is_some(), "stream `{stream}` is not declared");
        let (stream, values) = (stream.to_string(), values.to_vec());
        self.output.emitted.push(Emitted { stream, values, anchor });
    }
}

impl Collector for HarnessContext<'_> {
    fn emit(&mut self, values: &[Value]) {
        self.emit_to(DEFAULT_STREAM, values);
    }
    fn emit_to(&mut self, stream: &str, values: &[Value]) {
        self.send(self.current_tuple, stream, values);
    }
    fn emit_direct(&mut self, _: TaskId, stream: &str, values: &[Value]) {
        self.emit_to(stream, values);
    }
    fn task(&self) -> TaskId {
        self.component.first_task
    }
    fn now(&mut self) -> Instant {
        instant_at(self.wall_clock)
    }
    fn random(&mut self) -> u64 {
        draw(self.component.first_task, &mut self.output.draws)
    }
}

impl RecordingHost for HarnessContext<'_> {
    fn task_state(&self) -> TaskState<'_> {
        let (keyed, operator) = (self.keyed.as_deref(), self.operator.as_deref());
        TaskState { component: self.component, keyed, operator }
    }
    fn peek_clock(&self) -> i64 {
        self.wall_clock.saturating_mul(1_000_000)
    }
    fn report_audit(&mut self, event: &AuditEvent) {
        if let Some(listener) = &self.output.listener {
            listener.on_event(event);
        }
    }
}

impl BoltContext for HarnessContext<'_> {
    fn bug(&mut self, bug: PlantedBug) -> bool {
        self.component.planted_bugs.contains(&bug)
    }
    fn get(&self, state: ValueState) -> Option<&Value> {
        self.keyed.as_deref()?.get(state.slot)
    }
    fn put(&mut self, state: ValueState, value: Value) {
        self.state().put(state.slot, value);
    }
    fn clear(&mut self) {
        self.state().clear();
    }
    fn cell(&self, cell: &Cell) -> Option<&Value> {
        match cell.kind.is_keyed() {
            true => self.keyed.as_deref()?.get(cell.slot),
            false => self.operator.as_deref()?.get(cell.slot),
        }
    }
    fn value_mut(&mut self, state: &ValueState) -> Option<&mut Value> {
        self.state().get_mut(state.slot)
    }
    fn update(&mut self, cell: &Cell, change: &mut dyn FnMut(&mut Value)) {
        match cell.kind.is_keyed() {
            true => self.state().update(cell.slot, change),
            false => self.operator.as_mut().expect("it is declared").update(cell.slot, change),
        }
    }
    fn stamp(&mut self) -> i64 {
        self.wall_clock * 1_000_000
    }
    fn horizon(&mut self, ttl: Ttl) -> i64 {
        self.stamp().saturating_sub_unsigned(ttl.after.as_nanos())
    }
    fn change_timer(&mut self, domain: TimeDomain, at: i64, sets: bool) {
        assert!(self.state().change_timer(domain, at, sets), "the bolt declares timers");
    }
    fn watermark(&self) -> i64 {
        self.watermark
    }
    fn late(&mut self, kind: LateKind, time: i64, values: &[Value]) {
        let (bolt, watermark) = (self.component.name.clone(), self.watermark);
        self.output.late.push(LateTuple { bolt, kind, time, watermark, values: values.to_vec() });
    }
    fn ack(&mut self, tuple: MessageId) {
        // Without manual acks, `execute` acks the tuple.
        if self.component.manual_ack {
            self.output.acked.push(tuple.number);
        }
    }
    fn fail(&mut self, tuple: MessageId) {
        self.output.failed.push(tuple.number);
    }
    fn emit_anchored(&mut self, anchor: Option<MessageId>, stream: &str, values: &[Value]) {
        self.send(anchor.map(|anchor| anchor.number), stream, values);
    }
    fn looked_up(&mut self) -> Option<Vec<Value>> {
        self.component.assert_looks_up();
        self.answer.clone()
    }
    fn read(&mut self, component: &str, state: ValueState) -> Option<Value> {
        let index = self.component.reads.iter().position(|read| read.name == component);
        let row = index
            .and_then(|index| self.foreign_rows.get(index))
            .expect("the bolt declares what it reads");
        row.get(usize::from(state.slot)).filter(|value| **value != Value::Null).cloned()
    }
}
