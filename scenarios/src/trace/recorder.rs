//! Records the trace of a run.
//!
//! Every step of every task is kept until the memory budget is spent. The trace is then full, and
//! keeps only the steps in focus: those of selected records, keys and values, and their
//! consequences. Each step is linked to its parent, the step that emitted its tuple. A `Root`
//! identifies an input record.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hashbrown::HashTable;
use smallvec::SmallVec;
use stormglass_api::ids::{ComponentId, Generation, Root, TaskId};
use stormglass_api::log::InputLog;
use stormglass_api::time::END;
use stormglass_api::topology::Topology;
use stormglass_api::value::{Value, fingerprint};
use stormglass_cluster::message::Data;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::detail::ClientMessage;
use stormglass_cluster::observation::input::InputEvent;
use stormglass_cluster::observation::queue::QueueBrokerEvent;
use stormglass_cluster::observation::step::{
    CountedSteps, SnapshotScope, StepKind, TaskStep, tuple_step,
};
use stormglass_reference::chunked_queue::ChunkedQueue;
use stormglass_sim::time::Instant;
use stormglass_sim::watch::Stamp;
use stormglass_verdict::expectations::{Expectations, STEP_BUDGET, step_bytes, within_budget};

use super::fingerprints::{add_values, feeds_sink};
use super::gauges::GaugeSampler;
use super::{
    Concern, Focus, MAX_LATER_RESULTS, StepOutline, TRACED_FILTERED, TRACED_ROWS, Trace,
    TraceEntry, TraceEvent, TracedStep, difference, is_join,
};

/// Number of records that are remembered for each key or window of a full trace.
const RECENT_RECORDS: usize = 7;
const MAX_MESSAGES: usize = 100_000;

/// The task that has emitted a tuple, its record, and the fingerprint of its values.
type TupleId = (TaskId, Root, u64);

fn hash_of((task, root, values): TupleId) -> u64 {
    values ^ fingerprint(&[Value::Int(task.0.into()), Value::Int(root.0 as i64)])
}

/// A set of records, with one word of bits for 64 consecutive ones.
#[derive(Clone, Debug, Default)]
struct RootSet(BTreeMap<u64, u64>);

impl RootSet {
    fn insert(&mut self, root: Root) {
        *self.0.entry(root.0 / 64).or_default() |= 1 << (root.0 % 64);
    }

    fn contains(&self, root: Root) -> bool {
        self.0.get(&(root.0 / 64)).is_some_and(|bits| bits >> (root.0 % 64) & 1 == 1)
    }
}

/// The steps of a task that have emitted equal tuples. Each subscriber gets them in order.
#[derive(Clone, Debug, Default)]
struct Emissions {
    generation: Generation,
    /// Indices in the trace, each with whether the step is in focus.
    steps: SmallVec<(usize, bool), 1>,
    /// The number of these tuples that each subscriber has executed.
    taken: SmallVec<(ComponentId, u32), 2>,
}

impl Emissions {
    /// Returns the step that emitted the subscriber's next tuple; the last one if it has had all.
    fn take(&mut self, subscriber: ComponentId) -> Option<(usize, bool)> {
        let index = self.taken.iter().position(|(id, _)| *id == subscriber).unwrap_or_else(|| {
            self.taken.push((subscriber, 0));
            self.taken.len() - 1
        });
        let (_, count) = &mut self.taken[index];
        let next = self.steps.get(*count as usize);
        *count += u32::from(next.is_some());
        next.or(self.steps.last()).copied()
    }
}

/// The emissions of each tuple.
#[derive(Clone, Debug, Default)]
struct Emitters {
    /// In order of arrival, so that the tuples in flight lie close together.
    tuples: ChunkedQueue<(TupleId, Emissions)>,
    /// Positions in `tuples`, by the hash of the tuple id.
    positions: HashTable<u64>,
}

impl Emitters {
    fn get_mut(&mut self, tuple: TupleId) -> Option<&mut Emissions> {
        let position =
            *self.positions.find(hash_of(tuple), |position| self.tuples[*position].0 == tuple)?;
        Some(&mut self.tuples[position].1)
    }

    fn get_or_insert(&mut self, tuple: TupleId) -> &mut Emissions {
        let Emitters { tuples, positions } = self;
        let id = |position: &u64| tuples[*position].0;
        let entry = positions.entry(
            hash_of(tuple),
            |position| id(position) == tuple,
            |position| hash_of(id(position)),
        );
        let position = *entry.or_insert(tuples.end()).get();
        if position == tuples.end() {
            tuples.push((tuple, Emissions::default()));
        }
        &mut tuples[position].1
    }
}

#[derive(Clone, Debug)]
pub(crate) struct TraceRecorder {
    trace: Trace,
    /// Size of the kept entries, which counts against the budget.
    bytes: u64,
    /// Number of entries when the trace became full.
    whole_entries: usize,
    focus: Focus,
    emitters: Emitters,
    /// Indices in [`Trace::keys`], by the fingerprints of the keys.
    key_indices: HashTable<u32>,
    buffer: Vec<u8>,
    /// By component, fingerprint of the key and last timer: the latest records that were not kept.
    recent: BTreeMap<(ComponentId, u64, i64), Vec<Root>>,
    /// Keys whose state has a tuple in focus: the number of further results, and the last timer,
    /// that are in focus.
    watched: BTreeMap<(ComponentId, Vec<Value>), (usize, i64)>,
    /// The records of the steps that are kept.
    roots: RootSet,
    /// Number of reads without a tuple that were kept after the trace became full.
    filtered: usize,
    /// Whether several spouts read one partition, so that one read does not show a dropped record.
    shares_partitions: bool,
    has_late_steps: bool,
    has_restores: bool,
    pub(crate) gauges: GaugeSampler,
}

impl TraceRecorder {
    pub(crate) fn new(
        topology: &Arc<Topology>,
        log: &InputLog,
        is_resumed: bool,
        is_brief: bool,
        focus: Focus,
    ) -> Self {
        let readers = |partition| {
            topology.spouts().filter(|spout| spout.partitions.contains(&partition)).count()
        };
        let mut roots = RootSet::default();
        focus.records.iter().for_each(|root| roots.insert(*root));
        let (entries, full_at, values, divergence, tables, gauges) = Default::default();
        TraceRecorder {
            trace: Trace {
                topology: Arc::clone(topology),
                log: log.clone(),
                entries,
                keys: Vec::new(),
                messages: Vec::new(),
                wrong_state: None,
                full_at,
                filtered_until: None,
                is_brief,
                has_removed_records: false,
                ends_at: None,
                missed: BTreeSet::new(),
                is_resumed,
                started_at: Instant::ZERO,
                earlier: Vec::new(),
                values,
                outputs: Default::default(),
                divergence,
                tables,
                gauges,
            },
            bytes: 0,
            whole_entries: 0,
            filtered: 0,
            shares_partitions: topology.spouts().any(|spout| readers(spout.partitions.start) > 1),
            has_late_steps: false,
            has_restores: false,
            emitters: Emitters::default(),
            key_indices: HashTable::new(),
            buffer: Vec::new(),
            watched: BTreeMap::new(),
            recent: BTreeMap::new(),
            roots,
            focus,
            gauges: GaugeSampler::new(topology),
        }
    }

    fn push(&mut self, at: Stamp, event: TraceEvent) {
        Arc::make_mut(&mut self.trace.entries).push(TraceEntry {
            at: at.time,
            node: at.node,
            event,
        });
        if self.trace.full_at.is_none() {
            self.whole_entries += 1;
            self.trace.full_at = (self.bytes > STEP_BUDGET).then_some(at.time);
        }
    }

    /// Whether further steps can be kept. Otherwise tasks only count them.
    pub(crate) fn needs_values(&self) -> bool {
        self.trace.full_at.is_none() || self.trace.ends_at.is_none() && !self.focus.is_empty()
    }

    /// Ends a brief trace once each sink has its first rows, unless a report will show later steps.
    pub(crate) fn end_at_first_rows(&mut self, now: Instant, rows: &dyn Fn(ComponentId) -> usize) {
        let Trace { is_brief, has_removed_records, topology, .. } = &self.trace;
        if *is_brief
            && self.focus.is_empty()
            && !(self.has_late_steps || *has_removed_records || self.shares_partitions)
            && topology.sinks().all(|sink| rows(sink.id) >= TRACED_ROWS)
        {
            self.trace.full_at.get_or_insert(now);
            self.emitters = Emitters::default();
        }
    }

    pub(crate) fn on_counted_steps(&mut self, at: Stamp, steps: &CountedSteps) {
        let component = self.trace.topology.component_of(steps.task);
        self.gauges.count(component.id, steps.received, steps.emitted);
        if let Some((generation, input)) = steps.filtered {
            let read = TaskStep::new(steps.task, generation, input, StepKind::Read);
            self.keep_filtered(at, read);
        }
    }

    /// Adds a read that emits nothing to a full trace.
    fn keep_filtered(&mut self, at: Stamp, read: TaskStep) {
        if self.shares_partitions || self.filtered >= TRACED_FILTERED {
            self.trace.filtered_until.get_or_insert(at.time);
            return;
        }
        self.filtered += 1;
        self.roots.insert(read.root());
        let key = self.key_index(&read);
        self.push(at, TraceEvent::Step(Arc::new(TracedStep::whole(read, key)), None));
    }

    /// Links a step to its parent, and keeps it if the trace has room or the step is in focus.
    pub(crate) fn on_step(&mut self, at: Stamp, step: &TaskStep) {
        self.gauges.on_step(&self.trace.topology, step);
        self.has_late_steps |= step.late.is_some();
        self.has_restores |=
            matches!(step.kind, StepKind::Snapshot { scope: SnapshotScope::Restored, .. });
        let parent = match &step.kind {
            StepKind::Tuple { from, values, .. } => {
                let tuple = self.tuple(*from, step, values);
                let subscriber = self.trace.topology.component_of(step.task).id;
                self.emitters.get_mut(tuple).and_then(|emissions| emissions.take(subscriber))
            }
            _ => None,
        };
        let is_in_focus = self.follow(step, parent.is_some_and(|(_, is_in_focus)| is_in_focus));
        if self.trace.full_at.is_some() && !self.focus.is_empty() && parent.is_none() {
            self.remember(step, is_in_focus);
        }
        if self.bytes > 2 * STEP_BUDGET {
            self.trace.ends_at.get_or_insert(at.time);
        }
        if self.trace.full_at.is_some() && !is_in_focus || self.trace.ends_at.is_some() {
            if step.kind == StepKind::Read && step.emitted.is_empty() {
                self.keep_filtered(at, step.clone());
            }
            return;
        }
        let parent = parent.map(|(index, _)| index);
        step.held_roots().chain([step.root()]).for_each(|root| self.roots.insert(root));
        for (_, values) in &step.emitted {
            let tuple = self.tuple(step.task, step, values);
            let emissions = self.emitters.get_or_insert(tuple);
            if emissions.generation != step.generation {
                *emissions = Emissions { generation: step.generation, ..Emissions::default() };
            }
            emissions.steps.push((self.trace.entries.len(), is_in_focus));
        }
        let kept = self.store(step);
        self.push(at, TraceEvent::Step(Arc::new(kept), parent));
    }

    /// Copies a step, and charges the budget with its decoded size.
    fn store(&mut self, step: &TaskStep) -> TracedStep {
        let key = self.key_index(step);
        let step = match step.kind {
            StepKind::Snapshot { .. } => Cow::Owned(within_budget(step.clone(), self.bytes)),
            _ => Cow::Borrowed(step),
        };
        self.bytes += step_bytes(&step);
        // Any other trace is compared with the oracle step by step.
        match self.trace.is_brief {
            true => TracedStep::encoded(&step, key, &mut self.buffer),
            false => TracedStep::whole(step.into_owned(), key),
        }
    }

    /// Returns the index of a step's key in [`Trace::keys`], and adds the key if it is new.
    fn key_index(&mut self, step: &TaskStep) -> Option<u32> {
        let Trace { topology, keys, values, .. } = &mut self.trace;
        let (key, component) = (step.key.as_ref()?, topology.component_of(step.task).id);
        let entry = self.key_indices.entry(
            fingerprint(key),
            |index| keys[*index as usize].0 == component && keys[*index as usize].1 == *key,
            |index| fingerprint(&keys[*index as usize].1),
        );
        let entry = entry.or_insert_with(|| {
            add_values(values, key);
            keys.push((component, key.clone()));
            keys.len() as u32 - 1
        });
        Some(*entry.get())
    }

    /// Identifies a tuple of `from`. A bolt that holds tuples can emit for any record.
    fn tuple(&self, from: TaskId, step: &TaskStep, values: &[Value]) -> TupleId {
        let root =
            if self.trace.topology.component_of(from).manual_ack { Root(0) } else { step.root() };
        (from, root, fingerprint(values))
    }

    /// Remembers the record of a tuple whose earlier steps are not kept, for a step in focus.
    fn remember(&mut self, step: &TaskStep, is_in_focus: bool) {
        let is_tuple = matches!(step.kind, StepKind::Tuple { .. });
        if is_tuple && is_in_focus {
            self.trace.missed.insert(step.root());
        }
        let component = self.trace.topology.component_of(step.task);
        let Some(key) = step.key.as_deref().filter(|_| component.is_keyed()).map(fingerprint)
        else {
            return;
        };
        let recent_key = |timer| (component.id, key, timer);
        if is_in_focus {
            let first = self.recent.range(recent_key(i64::MIN)..=recent_key(i64::MAX)).next();
            self.trace.missed.extend(first.into_iter().flat_map(|(_, records)| records));
        }
        if let StepKind::Timer { at, .. } = step.kind {
            self.recent.remove(&recent_key(at));
        } else if is_tuple {
            let last_timer = step.feeds.as_ref().map_or(i64::MAX, |times| *times.end());
            let records = self.recent.entry(recent_key(last_timer)).or_default();
            records.drain(..records.len().saturating_sub(RECENT_RECORDS - 1));
            records.push(step.root());
        }
    }

    /// Returns whether a step is in focus, and watches its key if results come later.
    fn follow(&mut self, step: &TaskStep, has_parent_in_focus: bool) -> bool {
        let (focus, topology) = (&self.focus, &self.trace.topology);
        if focus.is_empty() {
            return false;
        }
        let mut values = step.emitted.iter().map(|(_, values)| values).chain(&step.key);
        // The first value of a tuple can be the kind of a change.
        let is_wanted = |values: &[Value]| focus.values.contains(&fingerprint(values));
        let is_named = has_parent_in_focus
            || step.kind == StepKind::Read && focus.records.contains(&step.root())
            || focus.has_key_of(topology, step)
            || values.any(|values| is_wanted(values) || values.get(1..).is_some_and(is_wanted));
        let Some(key) = step.key.clone().map(|key| (topology.component_of(step.task).id, key))
        else {
            return is_named;
        };
        if is_named {
            if step.emitted.is_empty() || step.feeds.is_some() || is_join(&self.trace, step) {
                let (results, until) = self.watched.entry(key).or_insert((0, i64::MIN));
                *results = MAX_LATER_RESULTS;
                if let Some(times) = &step.feeds {
                    let last_timer = if *times.end() == END { times.start() } else { times.end() };
                    *until = *last_timer.max(until);
                }
            }
            return true;
        }
        // Other steps of a watched key are in focus while they can still show the effect of the
        // stored tuple.
        match (self.watched.get_mut(&key), &step.kind) {
            (Some((_, until)), StepKind::Timer { at, .. }) if at <= until => true,
            (Some((results @ 1.., _)), kind) => {
                *results -= usize::from(!step.emitted.is_empty());
                !step.emitted.is_empty() || matches!(kind, StepKind::Timer { .. })
            }
            _ => false,
        }
    }

    /// Records the tuples that a sink executes.
    pub(crate) fn on_batch(&mut self, at: Stamp, data: &Data) {
        let topology = Arc::clone(&self.trace.topology);
        let (sink, from) = (topology.component_of(data.to), topology.component_of(data.from));
        for (head, values) in data.batch.iter() {
            let Some(input) = sink.input(from.id, head.stream) else { continue };
            if !self.needs_values() {
                self.gauges.count(sink.id, 1, 0);
                continue;
            }
            let (kind, key) =
                tuple_step(data.from, head.stream, &sink.inputs[input].grouping, values);
            let step = TaskStep::new(data.to, data.generation, (head.root, head.child), kind);
            self.on_step(at, &TaskStep { key, ..step });
        }
    }

    pub(crate) fn on_client_message(&mut self, at: Stamp, message: &ClientMessage) {
        let is_sink = self.trace.topology.component_of(message.envelope.client.task).is_sink();
        if is_sink && !self.trace.is_brief && self.trace.messages.len() < MAX_MESSAGES {
            self.trace.messages.push((at.time, message.clone()));
        }
    }

    /// Records the error of a task, if the step that failed is the last entry.
    pub(crate) fn on_error(&mut self, at: Stamp, task: TaskId, error: &str) {
        if let Some(last) = self.trace.entries.last()
            && last.at == at.time
            && matches!(&last.event, TraceEvent::Step(step, _) if step.task == task)
        {
            self.push(at, TraceEvent::Error(error.to_string()));
        }
    }

    pub(crate) fn on_observations(&mut self, at: Stamp, observations: &[Observation]) {
        for observation in observations {
            self.trace.has_removed_records |= matches!(
                observation,
                Observation::Queue(QueueBrokerEvent::Died { .. })
                    | Observation::Input(InputEvent::Trimmed { .. } | InputEvent::Lost { .. })
            );
            let is_kept = match Concern::of(observation) {
                None => false,
                _ if self.trace.full_at.is_none() => true,
                Some(Concern::Record(root) | Concern::Output(_, root, _)) => {
                    self.roots.contains(root)
                }
                Some(Concern::Key(key)) => {
                    !self.focus.is_empty() && self.trace.values.contains_key(&key)
                }
                Some(_) => true,
            };
            if is_kept && self.trace.ends_at.is_none() {
                self.bytes += size_of::<TraceEntry>() as u64;
                self.push(at, TraceEvent::Observed(*observation));
            }
        }
    }

    /// Returns the trace so far, compared with the expectations of the checkers.
    pub(crate) fn finish(&self, expected: &Expectations) -> Trace {
        let (mut trace, topology) = (self.trace.clone(), &self.trace.topology);
        let steps = self.trace.traced_steps().take_while(|(index, _)| *index < self.whole_entries);
        // Without steps of the oracle, only a restored snapshot can differ: from the saved one.
        let is_compared = !expected.steps.is_empty() || self.has_restores;
        let steps = steps.take_while(|_| is_compared).filter(|(_, step)| {
            !expected.steps.is_empty() || step.outline == StepOutline::Snapshot
        });
        let steps = Vec::from_iter(steps.map(|(index, step)| (index, step.get())));
        let is_whole = trace.full_at.is_none();
        trace.divergence = difference::first_divergence(&steps, is_whole, expected)
            .or_else(|| difference::first_altered_restore(&steps))
            // The oracle only replays a host's replies, so it cannot tell which steps of a hosted
            // bolt are correct.
            .filter(|_| !topology.components().iter().any(|component| component.is_hosted()));
        trace.tables.extend(expected.sinks.iter().cloned());
        trace.wrong_state.clone_from(&expected.wrong_state);
        let feeds_sink = feeds_sink(topology);
        for step in expected.steps.iter().filter(|step| feeds_sink(step.task)) {
            step.emitted.iter().for_each(|(_, values)| add_values(&mut trace.values, values));
        }
        expected.outputs.iter().for_each(|values| add_values(&mut trace.values, values));
        Trace { gauges: self.gauges.samples.clone(), ..trace }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn a_root_set_has_the_inserted_records(
            inserted in proptest::collection::vec(0..200_u64, 0..40),
        ) {
            let mut set = RootSet::default();
            inserted.iter().for_each(|root| set.insert(Root(*root)));
            assert!((0..300).all(|root| set.contains(Root(root)) == inserted.contains(&root)));
        }
    }
}
