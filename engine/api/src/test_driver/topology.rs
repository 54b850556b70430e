//! A test harness that runs a whole topology without a cluster, with one task per component.
//!
//! Each bolt runs in a `BoltHarness`. A *bundle* is a set of keys whose buffered output a bolt
//! flushes together, like a mini-batch in Flink.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::rc::Rc;
use alloc::string::ToString;
use alloc::vec::Vec;

use stormglass_sim::time::Instant;

use super::bundle::{Bundle, BundlePolicy};
use super::{
    AuditListener, BoltHarness, Emitted, HarnessSnapshot, WatermarkValve, draw, instant_at,
    instantiate_bolt,
};
use crate::codec::{Decode, Encode};
use crate::component::{Collector, Outcome, Record, SpoutContext};
use crate::grouping::java;
use crate::ids::{ComponentId, Root, TaskId};
use crate::operators::audit::KeySample;
use crate::operators::recorder::SpoutRecorder;
use crate::state::foreign::ForeignRead;
use crate::state_table::Key;
use crate::time::{LateTuple, TimeDomain, Timing, WatermarkSource};
use crate::topology::stream::DEFAULT_STREAM;
use crate::topology::{Component, ComponentKind, Grouping, Topology};
use crate::typed::{self, Data};
use crate::value::{Value, fingerprint};

/// Test harness for a whole topology, driven by hand. Each record or watermark is processed
/// completely before the next.
///
/// ```
/// # use stormglass_api::topology::builder::TopologyBuilder;
/// # use stormglass_api::component::{Outcome, Record, Spout, SpoutContext};
/// # use stormglass_api::test_driver::TopologyHarness;
/// # use stormglass_api::topology::stream::Declarer;
/// # use stormglass_api::time::WatermarkStrategy;
/// # use stormglass_api::operators::window::{COUNT, Window};
/// # use stormglass_sim::time::Span;
/// #[derive(Clone, Debug)]
/// struct Times;
/// impl Spout for Times {
///     fn declare(&self, declarer: &mut Declarer) {
///         declarer.stream(&["page", "time"]);
///     }
///     fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome {
///         out.emit(&["home".into(), record.text.parse::<i64>().unwrap_or(0).into()]);
///         Ok(())
///     }
/// }
/// let mut builder = TopologyBuilder::new("views");
/// let watermarks = WatermarkStrategy::bounded(Span::ZERO);
/// builder.spout("times", Times, 1).watermarks("time", watermarks);
/// let views = Window::tumbling(Span::secs(60)).aggregate(&["page"], "time", ("views", COUNT));
/// builder.bolt("views", views, 1).fields("times", &["page"]);
/// builder.sink("publish", 1).shuffle("views");
///
/// let mut topology = TopologyHarness::new(&builder.build().unwrap());
/// topology.record("times", "59999").unwrap();
/// topology.watermark("times", 59_999).unwrap();
/// assert_eq!(topology.take_published()[0][4], 1.into());
/// ```
#[derive(Debug)]
pub struct TopologyHarness {
    topology: Topology,
    /// Indexed by component; `None` for spouts and sinks.
    bolts: Vec<Option<BoltHarness>>,
    /// Indexed by component.
    spouts: Vec<SpoutState>,
    /// Indexed by component.
    bundles: Vec<Option<Bundle>>,
    /// The last watermark that each bolt has sent, indexed by component.
    sent_watermarks: Vec<i64>,
    /// Rows with the sinks that have published them.
    published: Vec<(ComponentId, Vec<Value>)>,
    /// The wall clock in milliseconds.
    wall_clock: i64,
    /// Number of random numbers that spouts have drawn.
    draws: i64,
    /// State of the random order of tasks, see [`TopologyHarness::race`].
    race: Option<i64>,
    listener: Option<Rc<dyn AuditListener>>,
    /// Returns the event time until which Flink would buffer a tuple before it registers the
    /// tuple's timers. This affects only the firing order of timers with equal timestamps.
    pub buffered_until: fn(&Component, &[Value]) -> Option<i64>,
}

#[derive(Clone, Debug)]
struct SpoutState {
    /// State of the only partition.
    partition: Value,
    /// Offset of the next record of [`TopologyHarness::record`].
    offset: u64,
    max_event_time: Option<i64>,
    last_event_time: Option<i64>,
}

/// The state of all components of a [`TopologyHarness`], for [`TopologyHarness::restore`].
#[derive(Clone, Debug)]
pub struct TopologySnapshot {
    bolts: Vec<Option<HarnessSnapshot>>,
    spouts: Vec<SpoutState>,
}

/// The state of one component of a [`TopologyHarness`].
#[doc(hidden)]
#[derive(Clone, Debug, Encode, Decode)]
pub struct SavedComponent {
    partition: Value,
    keys: Vec<(Key, Vec<Value>)>,
    operator: Vec<Value>,
    clock: Option<Value>,
}

/// A component, and the fingerprint of the key for which it has emitted.
type Sender = (ComponentId, u64);

/// Tuple or watermark sent by a component.
enum StreamElement {
    Tuple(Emitted),
    Watermark(i64),
}

impl TopologyHarness {
    /// Creates the harness. Every component gets one task, regardless of its parallelism.
    pub fn new(topology: &Topology) -> Self {
        let mut topology = topology.clone();
        for (task, component) in (1..).zip(&mut topology.components) {
            (component.parallelism, component.first_task) = (1, TaskId(task));
        }
        topology.task_components.dedup();
        let bolt = |component: &Component| {
            let is_bolt = matches!(component.kind, ComponentKind::Bolt(_));
            is_bolt.then(|| BoltHarness::for_component(topology.clone(), component.id))
        };
        let bolts = topology.components.iter().map(bolt).collect();
        let spout = SpoutState {
            partition: Value::Null,
            offset: 0,
            max_event_time: None,
            last_event_time: None,
        };
        let spouts = alloc::vec![spout; topology.components.len()];
        TopologyHarness {
            sent_watermarks: alloc::vec![i64::MIN; spouts.len()],
            bundles: spouts.iter().map(|_| None).collect(),
            bolts,
            topology,
            spouts,
            published: Vec::new(),
            wall_clock: 0,
            draws: 0,
            race: None,
            listener: None,
            buffered_until: |_, _| None,
        }
    }

    /// Returns the topology under test, with a parallelism of 1 for every component.
    pub fn topology(&self) -> &Topology {
        &self.topology
    }

    /// Reports each step of the built-in operators from now on.
    pub fn audit(&mut self, listener: Rc<dyn AuditListener>) {
        self.bolts.iter_mut().flatten().for_each(|bolt| bolt.audit(Rc::clone(&listener)));
        self.listener = Some(listener);
    }

    /// Lets a bolt flush the buffers of all its keys together.
    pub fn bundle(&mut self, bolt: ComponentId, policy: Box<dyn BundlePolicy>) {
        self.bundles[usize::from(bolt.0)] = Some(Bundle { policy, keys: Vec::new() });
    }

    /// Returns the rows that sinks have published since the last call, in order.
    pub fn take_published(&mut self) -> Vec<Vec<Value>> {
        self.published.drain(..).map(|(_, row)| row).collect()
    }

    /// As [`TopologyHarness::take_published`], for one sink.
    pub fn take_published_by(&mut self, sink: &str) -> Vec<Vec<Value>> {
        let sink = self.topology.find(sink).map(|sink| sink.id);
        self.published
            .extract_if(.., |(publisher, _)| Some(*publisher) == sink)
            .map(|(_, row)| row)
            .collect()
    }

    /// As [`TopologyHarness::take_published_by`], for a sink of typed records.
    ///
    /// # Errors
    /// If a row is no `T`.
    ///
    /// # Panics
    /// If there is no such sink.
    pub fn take_records<T: Data>(&mut self, sink: &str) -> Outcome<Vec<T>> {
        assert!(self.topology.sinks().any(|other| other.name == sink), "`{sink}` is not a sink");
        self.take_published_by(sink).iter().map(|row| typed::from_values(row)).collect()
    }

    /// Takes a snapshot of all state, as a checkpoint does.
    pub fn snapshot(&self) -> TopologySnapshot {
        let bolts = self.bolts.iter().map(|bolt| bolt.as_ref().map(BoltHarness::snapshot));
        TopologySnapshot { bolts: bolts.collect(), spouts: self.spouts.clone() }
    }

    /// Restarts all tasks from a snapshot. Clocks and random numbers do not go back.
    /// `event_time` is as in [`BoltHarness::restore`].
    pub fn restore(&mut self, snapshot: &TopologySnapshot, event_time: bool) {
        self.spouts.clone_from(&snapshot.spouts);
        self.sent_watermarks.fill(i64::MIN);
        for (index, spout) in self.spouts.iter_mut().enumerate() {
            spout.max_event_time.take_if(|_| !event_time);
            if let (Some(bolt), Some(state)) = (&mut self.bolts[index], &snapshot.bolts[index]) {
                bolt.restore(state, event_time);
            }
        }
    }

    /// Returns the state of all components in a form that can leave the process.
    #[doc(hidden)]
    pub fn save(&self) -> Vec<SavedComponent> {
        let saved = |component: &Component| {
            let bolt = self.bolts[usize::from(component.id.0)].as_ref();
            let operator = bolt.and_then(|bolt| bolt.operator.as_ref());
            SavedComponent {
                partition: self.spouts[usize::from(component.id.0)].partition.clone(),
                keys: self.export_state(component.id).1,
                operator: operator.map_or(Vec::new(), |state| state.values().to_vec()),
                clock: bolt.and_then(|bolt| bolt.clock.as_ref()).map(WatermarkValve::to_value),
            }
        };
        self.topology.components.iter().map(saved).collect()
    }

    /// Gives a harness that has not run yet the result of [`TopologyHarness::save`].
    #[doc(hidden)]
    pub fn load(&mut self, components: &[SavedComponent]) {
        for (index, saved) in (0..).zip(components) {
            self.spouts[usize::from(index)].partition.clone_from(&saved.partition);
            self.import_state(ComponentId(index), i64::MIN, &saved.keys);
            let Some(bolt) = &mut self.bolts[usize::from(index)] else { continue };
            if let Some(state) = &mut bolt.operator {
                for (slot, value) in (0..).zip(&saved.operator) {
                    state.update(slot, &mut |cell| cell.clone_from(value));
                }
            }
            if let Some((clock, state)) = bolt.clock.as_mut().zip(saved.clock.as_ref()) {
                clock.restore(state);
            }
        }
    }

    /// Replaces a bolt with a new copy, as a restart does. Its state stays as it is.
    pub fn reset_fields(&mut self, bolt: ComponentId) {
        if let Some(task) = &mut self.bolts[usize::from(bolt.0)] {
            task.bolt = instantiate_bolt(self.topology.component(bolt));
        }
    }

    /// Returns how many random numbers a bolt has drawn.
    pub fn random_draws(&self, bolt: ComponentId) -> i64 {
        self.bolts[usize::from(bolt.0)].as_ref().map_or(0, |task| task.output.draws)
    }

    /// Reorders the timers of equal time as Flink's restore does, which reads them by key group.
    pub fn regroup_timers(&mut self, bolt: ComponentId, key_group: &dyn Fn(&[Value]) -> i32) {
        let bolt = self.bolts[usize::from(bolt.0)].as_mut();
        let Some(state) = bolt.and_then(|bolt| bolt.keyed.as_mut()) else { return };
        let mut groups = BTreeMap::new();
        // The iterator alternates between keys and rows.
        for key in state.values().step_by(2) {
            groups.insert(java::deep_hash_code(key.iter()), key_group(key));
        }
        if let Some(heap) = state.timer_heap(TimeDomain::Event) {
            heap.rebuild(&|hash| groups.get(&hash).copied());
        }
    }

    /// Returns the watermark of a bolt, and each of its keys with the values of its cells.
    pub fn export_state(&self, bolt: ComponentId) -> (i64, Vec<(Key, Vec<Value>)>) {
        let Some(bolt) = &self.bolts[usize::from(bolt.0)] else { return (i64::MIN, Vec::new()) };
        let values: Vec<&[Value]> = bolt.keyed.iter().flat_map(|state| state.values()).collect();
        let rows = values.as_chunks::<2>().0.iter().map(|[key, row]| (key.to_vec(), row.to_vec()));
        (bolt.current_watermark(), rows.collect())
    }

    /// Gives a bolt that has not run yet a watermark and keyed state, which may be another job's.
    ///
    /// # Panics
    /// If a row has more cells than the bolt declares.
    pub fn import_state(&mut self, id: ComponentId, watermark: i64, rows: &[(Key, Vec<Value>)]) {
        let Some(bolt) = &mut self.bolts[usize::from(id.0)] else { return };
        for (index, input) in self.topology.component(id).inputs.iter().enumerate() {
            if watermark > i64::MIN && self.topology.is_watermark_input(input) {
                bolt.watermark((index, 0), watermark).expect("the bolt has no timers yet");
            }
        }
        let Some(state) = &mut bolt.keyed else { return };
        for (key, cells) in rows {
            state.select(java::deep_hash_code(key.iter()), key);
            let filled = (0..).zip(cells).filter(|(_, value)| **value != Value::Null);
            filled.for_each(|(slot, value)| state.put(slot, value.clone()));
        }
        state.invalidate_timer_index();
    }

    /// Sets the wall clock to `now`, in milliseconds, and fires the processing-time timers that are
    /// due.
    ///
    /// # Errors
    /// If a bolt returns an error.
    pub fn processing_time(&mut self, now: i64) -> Outcome {
        self.wall_clock = now;
        self.bolts.iter_mut().flatten().for_each(|bolt| bolt.wall_clock = now);
        self.fire_processing_timers(now, |timing| timing.has_processing_timers)
    }

    /// Fires the timers of the bolts that flush their buffers before a snapshot.
    ///
    /// # Errors
    /// If a bolt returns an error.
    pub fn flush(&mut self) -> Outcome {
        self.fire_processing_timers(i64::MAX, |timing| timing.flushes)?;
        let states = self.bolts.iter_mut().flatten().filter_map(|bolt| bolt.keyed.as_mut());
        let heaps = states.filter_map(|state| state.timer_heap(TimeDomain::Event));
        heaps.for_each(|heap| heap.flush(i64::MAX));
        Ok(())
    }

    /// Fires the processing-time timers up to `until` in the bolts that `is_selected` accepts,
    /// upstream first, and delivers their output.
    fn fire_processing_timers(&mut self, until: i64, is_selected: fn(&Timing) -> bool) -> Outcome {
        let timed = self.topology.in_order().filter(|component| is_selected(&component.timing));
        for id in timed.map(|component| component.id).collect::<Vec<_>>() {
            let Some(bolt) = &mut self.bolts[usize::from(id.0)] else { continue };
            bolt.fire_timers(TimeDomain::Processing, until)?;
            let has_flushed = until == i64::MAX || !bolt.output.emitted.is_empty();
            let emitted = match &mut self.bundles[usize::from(id.0)] {
                Some(bundle) if has_flushed => bundle.finish(bolt),
                _ => bolt.take_emitted(),
            };
            self.propagate(id, emitted.into_iter().map(StreamElement::Tuple).collect())?;
        }
        Ok(())
    }

    /// Enables seeded random interleaving: tuples that a bolt emits for different keys may overtake
    /// each other, as if each key had its own task. They never overtake watermarks or later
    /// records.
    pub fn race(&mut self, seed: u64) {
        self.race = Some(i64::from(seed as u32) << 16);
    }

    /// Returns the number of keys with state in a bolt, and the bytes of keys and state.
    pub fn state_size(&self, bolt: &str) -> (u64, u64) {
        let bolt = self
            .topology
            .find(bolt)
            .and_then(|component| self.bolts[usize::from(component.id.0)].as_ref());
        let Some(state) = bolt.and_then(|bolt| bolt.keyed.as_ref()) else { return (0, 0) };
        (state.keys(), state.values().flatten().map(Value::size).sum())
    }

    /// Returns the highest event time that a spout with watermarks has emitted.
    pub fn max_event_time(&self, spout: &str) -> Option<i64> {
        self.spouts[usize::from(self.topology.find(spout)?.id.0)].max_event_time
    }

    /// As [`TopologyHarness::max_event_time`], among the tuples of the spout's last record.
    pub fn last_event_time(&self, spout: &str) -> Option<i64> {
        self.spouts[usize::from(self.topology.find(spout)?.id.0)].last_event_time
    }

    /// The tuples that bolts have reported with [`late`](crate::component::BoltContext::late).
    pub fn late(&self) -> Vec<&LateTuple> {
        self.bolts.iter().flatten().flat_map(|bolt| &bolt.output.late).collect()
    }

    /// Feeds a record to a spout.
    ///
    /// # Errors
    /// If a spout or bolt returns an error.
    ///
    /// # Panics
    /// If there is no such spout.
    pub fn record(&mut self, spout: &str, text: &str) -> Outcome {
        let id = self.topology.find(spout).expect("the topology has this spout").id;
        let position = Root(self.spouts[usize::from(id.0)].offset);
        self.record_at(spout, position, &Record::new(Instant::ZERO, text))
    }

    /// As [`TopologyHarness::record`], for a spout of typed records.
    ///
    /// # Errors
    /// If JSON cannot represent the record, or a spout or bolt returns an error.
    pub fn send<T: Data>(&mut self, spout: &str, record: &T) -> Outcome {
        self.record(spout, &typed::to_line(record)?)
    }

    /// As [`TopologyHarness::record`], for any record at a partition and an offset.
    ///
    /// # Errors
    /// If a spout or bolt returns an error, or a tuple lacks its event time.
    ///
    /// # Panics
    /// If there is no such spout.
    pub fn record_at(&mut self, spout: &str, position: Root, record: &Record) -> Outcome {
        let (id, emitted) = self.read(spout, position, record)?;
        self.propagate(id, emitted.into_iter().map(StreamElement::Tuple).collect())
    }

    /// As [`TopologyHarness::record_at`], but no bolt gets the tuples. Returns them, after the id
    /// of the spout.
    #[doc(hidden)]
    pub fn read(
        &mut self,
        spout: &str,
        position: Root,
        record: &Record,
    ) -> Outcome<(ComponentId, Vec<Emitted>)> {
        let component = self.topology.find(spout).expect("the topology has this spout");
        let ComponentKind::Spout(spout) = &component.kind else {
            panic!("`{spout}` is not a spout")
        };
        let state = &mut self.spouts[usize::from(component.id.0)];
        (state.offset, state.last_event_time) = (position.offset() + 1, None);
        let mut collector = SpoutCollector {
            task: component.first_task,
            emitted: Vec::new(),
            state: &mut state.partition,
            position,
            wall_clock: self.wall_clock,
            draws: &mut self.draws,
        };
        let mut spout = spout.clone();
        match (&self.listener, SpoutRecorder::new(component, collector.task, KeySample::All)) {
            (Some(listener), Some(mut recorder)) => {
                let clock = collector.wall_clock();
                let event = recorder.read(&mut *spout, record, position, clock, &mut collector)?;
                listener.on_event(event);
            }
            _ => spout.next(record, &mut collector)?,
        }
        if let Some(WatermarkSource { stream, field, .. }) = component.timing.source {
            let stream = &component.streams[usize::from(stream.0)].name;
            for tuple in collector.emitted.iter().filter(|tuple| *stream == tuple.stream) {
                let time = &tuple.values[usize::from(field)];
                let time = time.as_int().ok_or_else(|| component.no_event_time(time))?;
                state.last_event_time = state.last_event_time.max(Some(time));
            }
            state.max_event_time = state.max_event_time.max(state.last_event_time);
        }
        Ok((component.id, collector.emitted))
    }

    /// Emits a watermark from a spout.
    ///
    /// # Errors
    /// If a bolt returns an error.
    ///
    /// # Panics
    /// If there is no such spout.
    pub fn watermark(&mut self, spout: &str, time: i64) -> Outcome {
        let id = self.topology.find(spout).expect("the topology has this spout").id;
        self.propagate(id, Vec::from([StreamElement::Watermark(time)]))
    }

    /// Returns the rows of other components' state that a tuple reads, one per declared read.
    fn read_foreign_rows(
        &self,
        component: &Component,
        input: usize,
        values: &[Value],
    ) -> Vec<Vec<Value>> {
        let row = |read: &ForeignRead| {
            let key: Key = read.keys[input]
                .iter()
                .map(|position| values[usize::from(*position)].clone())
                .collect();
            let owner = self.bolts[usize::from(read.component.0)].as_ref()?;
            Some(owner.keyed.as_ref()?.peek(java::deep_hash_code(key.iter()), &key)?.to_vec())
        };
        component.reads.iter().map(|read| row(read).unwrap_or_default()).collect()
    }

    /// Removes the element that is delivered next.
    fn take_next(
        &mut self,
        queue: &mut VecDeque<(Sender, StreamElement)>,
    ) -> Option<(Sender, StreamElement)> {
        let Some(draws) = &mut self.race else { return queue.pop_front() };
        let tuples = queue
            .iter()
            .take_while(|(_, element)| matches!(element, StreamElement::Tuple(_)))
            .count();
        // Draw a tuple before the first watermark, and deliver the oldest one of its sender.
        let (sender, _) = queue.get((draw(TaskId(0), draws) % tuples.max(1) as u64) as usize)?;
        queue.remove(queue.iter().position(|(other, _)| other == sender)?)
    }

    /// Delivers elements to their subscribers, breadth first, until nothing more is emitted. The
    /// output of a bolt without keyed state is delivered first, as in a Flink operator chain.
    fn propagate(&mut self, from: ComponentId, elements: Vec<StreamElement>) -> Outcome {
        let mut queue = elements.into_iter().map(|sent| ((from, 0), sent)).collect();
        while let Some(((from, _), element)) = self.take_next(&mut queue) {
            let tuple = match &element {
                StreamElement::Tuple(tuple) => Some(tuple),
                StreamElement::Watermark(_) => None,
            };
            let (streams, mut chained) = (&self.topology.component(from).streams, VecDeque::new());
            for component in &self.topology.components {
                for (index, input) in component.inputs.iter().enumerate() {
                    let is_subscribed = input.from == from
                        && match tuple {
                            Some(tuple) => {
                                streams[usize::from(input.stream.0)].name == tuple.stream
                            }
                            None => self.topology.is_watermark_input(input),
                        };
                    if !is_subscribed {
                        continue;
                    }
                    let rows =
                        tuple.map(|tuple| self.read_foreign_rows(component, index, &tuple.values));
                    // A subscriber without a bolt is a sink.
                    let Some(bolt) = &mut self.bolts[usize::from(component.id.0)] else {
                        self.published
                            .extend(tuple.map(|tuple| (component.id, tuple.values.clone())));
                        continue;
                    };
                    bolt.foreign_rows = rows.unwrap_or_default();
                    // If Flink would still buffer this tuple, its timers enter the heap only at the
                    // deadline.
                    let deadline =
                        tuple.and_then(|tuple| (self.buffered_until)(component, &tuple.values));
                    let deadline = deadline.filter(|time| *time > bolt.current_watermark());
                    if let Some(state) = &mut bolt.keyed
                        && let Some(heap) = state.timer_heap(TimeDomain::Event)
                    {
                        heap.buffer(deadline);
                    }
                    match &element {
                        StreamElement::Tuple(tuple) => bolt.execute(index, &tuple.values)?,
                        StreamElement::Watermark(time) => bolt.watermark((index, 0), *time)?,
                    }
                    let timer_keys = core::mem::take(&mut bolt.output.timer_keys);
                    let emitted = bolt.take_emitted().into_iter().map(StreamElement::Tuple);
                    let key: Key = match (tuple, &input.grouping) {
                        (Some(tuple), Grouping::Fields(keys)) => keys
                            .iter()
                            .map(|index| tuple.values[usize::from(*index)].clone())
                            .collect(),
                        _ => Key::default(),
                    };
                    // Tag each output with the key of the tuple or timer that caused it. A race
                    // preserves the order only within such a sender.
                    let sender = (component.id, fingerprint(&key));
                    let timers = timer_keys
                        .into_iter()
                        .filter(|_| tuple.is_none())
                        .map(|key| (component.id, key));
                    let is_chained = bolt.keyed.is_none() && self.race.is_none();
                    let queue = if is_chained { &mut chained } else { &mut queue };
                    queue.extend(timers.chain(core::iter::repeat(sender)).zip(emitted));
                    // Flush the bundle if this tuple completes it.
                    if let Some(bundle) = &mut self.bundles[usize::from(component.id.0)]
                        && tuple.is_some()
                        && self.race.is_none()
                        && bundle.add(&key)
                    {
                        bolt.fire_timers(TimeDomain::Processing, i64::MAX)?;
                        let flushed = bundle.finish(bolt).into_iter().map(StreamElement::Tuple);
                        queue.extend(core::iter::repeat(sender).zip(flushed));
                    }
                    // Forward the bolt's watermark after its output, if it has advanced.
                    let watermark = bolt.current_watermark();
                    let sent = &mut self.sent_watermarks[usize::from(component.id.0)];
                    if tuple.is_none() && watermark > core::mem::replace(sent, watermark) {
                        queue.push_back((sender, StreamElement::Watermark(watermark)));
                    }
                }
            }
            chained.into_iter().rev().for_each(|sent| queue.push_front(sent));
        }
        Ok(())
    }
}

struct SpoutCollector<'a> {
    task: TaskId,
    emitted: Vec<Emitted>,
    state: &'a mut Value,
    position: Root,
    wall_clock: i64,
    draws: &'a mut i64,
}

impl Collector for SpoutCollector<'_> {
    fn emit(&mut self, values: &[Value]) {
        self.emit_to(DEFAULT_STREAM, values);
    }
    fn emit_to(&mut self, stream: &str, values: &[Value]) {
        let (stream, values) = (stream.to_string(), values.to_vec());
        self.emitted.push(Emitted { stream, values, anchor: None });
    }
    fn emit_direct(&mut self, _: TaskId, stream: &str, values: &[Value]) {
        self.emit_to(stream, values);
    }
    fn task(&self) -> TaskId {
        self.task
    }
    fn now(&mut self) -> Instant {
        instant_at(self.wall_clock)
    }
    fn random(&mut self) -> u64 {
        draw(self.task, self.draws)
    }
}

impl SpoutContext for SpoutCollector<'_> {
    fn position(&self) -> Root {
        self.position
    }
    fn state(&mut self) -> &mut Value {
        self.state
    }
}
