//! The oracle's collector, which routes the tuples that user code emits into the oracle's own
//! channels and arenas.
//!
//! A *channel* is the queue from one task to another, and an *arena* holds the values of all tuples
//! that a component has emitted. An *outlet* is one subscription to a stream. A tuple's id is its
//! *root*, the input record from which it descends, and a *child* number derived from its parent's.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_api::component::hosted::HostedEffects;
use stormglass_api::ids::{Child, Generation, Root, StreamId, TaskId};
use stormglass_api::time::{BEGINNING, LateKind, LateTuple, WatermarkSource};
use stormglass_api::topology::{Component, Grouping};
use stormglass_api::value::{Value, fingerprint, prefetch};
use stormglass_cluster::observation::step::{StepKind, TaskStep, copy_state};
use stormglass_verdict::expectations::Expectations;
use stormglass_verdict::finding::{ElementKind, StreamElement, TupleId};

use crate::dataflow::{ComponentRouting, KeyGroupAssigner, Outlet, hash_fields, owner};
use crate::event_time::LateEntry;
use crate::grouping::{ExpectedTargets, GroupingRouter};
use crate::order_free::QueuedTuple;
use crate::user_code::{Execution, ExecutionHost};

/// A tuple in one of the oracle's channels.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SentTuple {
    pub(crate) root: Root,
    pub(crate) child: Child,
    /// Index among the receiver's inputs.
    pub(crate) input: u16,
    pub(crate) arity: u16,
    pub(crate) contents: TupleContents,
    pub(crate) kind: ElementKind,
}

/// Stored form of a tuple's values.
#[derive(Clone, Copy, Debug)]
pub(crate) enum TupleContents {
    /// The values start at offset `at` in the emitting component's arena. `hash` is the hash of the
    /// grouping fields.
    Values { at: u32, hash: i32 },
    /// Only the fingerprint, if no subscriber needs the values.
    Fingerprint(u64),
}

impl TupleContents {
    /// Sets the hash of the grouping fields.
    #[inline(always)]
    fn with_hash(self, hash: i32) -> Self {
        match self {
            TupleContents::Values { at, .. } => TupleContents::Values { at, hash },
            other => other,
        }
    }
}

impl SentTuple {
    pub(crate) fn tuple(&self) -> TupleId {
        TupleId { root: self.root, child: self.child }
    }
    pub(crate) fn element(&self) -> StreamElement {
        StreamElement { id: self.tuple(), kind: self.kind }
    }
    /// Returns the tuple as it arrives over `outlet` at the subscriber's task `index`.
    fn for_target(self, outlet: &Outlet, index: u16) -> SentTuple {
        SentTuple { child: outlet.child_at(self.child, index), ..self }
    }
    /// Converts the tuple for the reordered evaluation, if its values are stored.
    pub(crate) fn to_queued(self) -> Option<QueuedTuple> {
        let SentTuple { root, arity, input, .. } = self;
        match self.contents {
            TupleContents::Values { at, hash } => {
                Some(QueuedTuple { root, hash, arena_offset: at, arity, input, time: BEGINNING })
            }
            TupleContents::Fingerprint(_) => None,
        }
    }
    /// Returns the hash of the grouping fields; 0 if only the fingerprint is stored.
    #[inline]
    pub(crate) fn hash(&self) -> i32 {
        match self.contents {
            TupleContents::Values { hash, .. } => hash,
            TupleContents::Fingerprint(_) => 0,
        }
    }
    /// Returns the values; empty if only the fingerprint is stored.
    #[inline]
    pub(crate) fn values<'v>(&self, arena: &'v [Value]) -> &'v [Value] {
        match self.contents {
            TupleContents::Values { at, .. } => &arena[at as usize..][..usize::from(self.arity)],
            TupleContents::Fingerprint(_) => &[],
        }
    }
}

/// The channel between two tasks.
#[derive(Clone, Debug, Default)]
pub(crate) struct OracleChannel {
    pub(crate) sent: Vec<SentTuple>,
    /// Index of the next tuple to be consumed.
    pub(crate) next: usize,
    /// Number of leading tuples that come from earlier epochs.
    pub(crate) carried_over: usize,
    /// Tuples that the receiver consumed in this epoch. Filled only if its groupings need a router.
    pub(crate) consumed: Vec<(Root, Child)>,
}

impl OracleChannel {
    /// Whether the receiver consumed this tuple. Checks the most likely position first.
    fn was_consumed(&self, TupleId { root, child }: TupleId) -> bool {
        let id = (root, child);
        self.consumed.get(self.sent.len()) == Some(&id) || self.consumed.contains(&id)
    }
}

/// A tuple that the engine sent to a target that its grouping does not allow.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MisroutedTuple {
    /// Index among the emitter's outlets.
    pub(crate) outlet: u16,
    pub(crate) child: Child,
    pub(crate) error: RoutingError,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum RoutingError {
    /// The actual and the expected task index.
    WrongTarget(u16, u16),
    /// The engine reported a task index that does not exist.
    InvalidIndex(u64),
}

/// Routing state and output buffers of one task.
pub(crate) struct Emitter<'a> {
    pub(crate) routing: &'a ComponentRouting,
    pub(crate) component: &'a Component,
    /// By outlet.
    pub(crate) routers: &'a mut [GroupingRouter],
    pub(crate) channels: &'a mut [OracleChannel],
    pub(crate) arena: &'a mut Vec<Value>,
    /// Set when the arena gets a value that owns memory.
    pub(crate) has_heap_values: &'a mut bool,
    pub(crate) assigner: KeyGroupAssigner,
    pub(crate) task: TaskId,
    /// The task's index in its component.
    pub(crate) index: u16,
    /// Tuples that bolts have reported as late.
    pub(crate) late: &'a mut Vec<LateEntry>,
    /// The recorded effects of bolts whose code runs in an external host, by fingerprint.
    pub(crate) hosted: &'a BTreeMap<u64, Arc<HostedEffects>>,
}

/// Collector for consecutive executions of one task.
pub(crate) struct OracleCollector<'a> {
    pub(crate) emitter: Emitter<'a>,
    pub(crate) root: Root,
    pub(crate) parent: Child,
    /// Kind of the current input, which its emissions inherit.
    pub(crate) kind: ElementKind,
    pub(crate) next_emission: u32,
    /// Exceeds 1 if all tasks receive the input, because each of them may emit.
    pub(crate) emission_step: u32,
    /// Highest event time among the emitted tuples, for a spout that emits watermarks.
    pub(crate) max_event_time: Option<i64>,
    pub(crate) watermark: i64,
    /// Bit mask of the streams on which a tuple reached a subscriber.
    pub(crate) streams_used: u64,
    /// Nondeterministic values that the engine recorded for the current input, in order.
    pub(crate) nondet_values: &'a [u64],
    /// Nondeterministic values of later inputs.
    pub(crate) later_values: &'a [u64],
    /// Number of nondeterministic values requested for the current input.
    pub(crate) nondet_calls: usize,
    pub(crate) misrouted: Option<MisroutedTuple>,
    /// Digest of the emitted tuples, while the repeatability check is active.
    pub(crate) digest: Option<u64>,
    /// Receives the steps of a traced run.
    pub(crate) expected: Option<(&'a mut Expectations, Generation)>,
    /// The current step of a traced run.
    step: Option<Box<TaskStep>>,
}

pub(crate) type OracleExecution<'a, 'b> = Execution<'b, OracleCollector<'a>>;

impl OracleExecution<'_, '_> {
    /// Calls user code. A traced run also reports the step with its kind and key.
    #[inline(always)]
    pub(crate) fn step<T>(
        &mut self,
        describe: impl FnOnce() -> (StepKind, Option<Vec<Value>>),
        user_code: impl FnOnce(&mut Self) -> T,
    ) -> T {
        if self.out.expected.is_none() {
            return user_code(self);
        }
        let (kind, key) = describe();
        self.traced_step(kind, key, user_code)
    }

    #[cold]
    #[inline(never)]
    fn traced_step<T>(
        &mut self,
        kind: StepKind,
        key: Option<Vec<Value>>,
        user_code: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let state = |collector: &Self| {
            let (row, operator) = collector.rows();
            copy_state(collector.out.emitter.component, row.map_or(&[], |row| row.cells), operator)
        };
        let (key, before) = (key.filter(|_| self.rows().0.is_some()), state(self));
        self.out.begin_step(kind, key, before);
        let result = user_code(self);
        let after = state(self);
        self.out.end_step(after);
        result
    }
}

/// Mixes an emitted tuple and its destination into the digest of an execution.
pub(crate) fn add_to_digest(
    digest: u64,
    stream: Option<u16>,
    direct: Option<TaskId>,
    values: &[Value],
) -> u64 {
    let target = u64::from(stream.unwrap_or(u16::MAX)) << 16 | direct.map_or(0, |to| to.0.into());
    digest.rotate_left(7).wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ target ^ fingerprint(values)
}

impl ExecutionHost for OracleCollector<'_> {
    fn component(&self) -> &Component {
        self.emitter.component
    }
    fn task(&self) -> TaskId {
        self.emitter.task
    }
    fn next_nondet(&mut self) -> u64 {
        let value = self.nondet_values.get(self.nondet_calls).copied().unwrap_or(0);
        self.nondet_calls += 1;
        value
    }
    fn hosted_effects(&mut self) -> Option<Arc<HostedEffects>> {
        let fingerprint = self.next_nondet();
        self.emitter.hosted.get(&fingerprint).cloned()
    }
    fn watermark(&self) -> i64 {
        self.watermark
    }
    fn on_late_tuple(&mut self, kind: LateKind, time: i64, values: &[Value]) {
        let (bolt, watermark) = (self.emitter.component.name.clone(), self.watermark);
        let tuple = LateTuple { bolt, kind, time, watermark, values: values.to_vec() };
        self.emitter.late.push(Arc::new((self.root, tuple)));
    }

    #[inline(always)]
    fn send(&mut self, stream: Option<u16>, direct: Option<TaskId>, values: &[Value]) {
        let routing = self.emitter.routing;
        let is_plain = stream == routing.default_stream
            && direct.is_none()
            && self.digest.is_none()
            && self.step.is_none();
        match routing.plain_outlet {
            Some(outlet_index) if is_plain => self.send_plain(outlet_index, values),
            _ => self.send_to_each(stream, direct, values),
        }
    }
}

impl<'a> OracleCollector<'a> {
    /// Creates the collector for an epoch in which the task consumed these nondeterministic values.
    pub(crate) fn new(emitter: Emitter<'a>, nondet_values: &'a [u64]) -> Self {
        OracleCollector {
            emitter,
            root: Root(0),
            parent: Child::ROOT,
            kind: ElementKind::Tuple,
            next_emission: 0,
            emission_step: 1,
            max_event_time: None,
            watermark: BEGINNING,
            streams_used: 0,
            nondet_values: &[],
            later_values: nondet_values,
            nondet_calls: 0,
            misrouted: None,
            digest: None,
            expected: None,
            step: None,
        }
    }

    /// Prepares for the next input, which consumed `nondet_count` nondeterministic values.
    #[inline(always)]
    pub(crate) fn begin_input(&mut self, TupleId { root, child }: TupleId, nondet_count: u16) {
        (self.root, self.parent, self.next_emission, self.emission_step) = (root, child, 0, 1);
        (self.streams_used, self.nondet_calls) = (0, 0);
        self.nondet_values = &[];
        if nondet_count > 0 {
            self.nondet_values =
                self.later_values.split_off(..usize::from(nondet_count)).unwrap_or_default();
        }
    }

    /// Starts a step of a traced run, with the state before it.
    #[cold]
    fn begin_step(&mut self, kind: StepKind, key: Option<Vec<Value>>, before: Vec<Value>) {
        let Some((_, generation)) = self.expected else { return };
        let step = TaskStep::new(self.emitter.task, generation, (self.root, self.parent), kind);
        self.step = Some(Box::new(TaskStep { key, before, watermark: self.watermark, ..step }));
    }

    #[cold]
    fn end_step(&mut self, after: Vec<Value>) {
        if let (Some((expected, _)), Some(step)) = (&mut self.expected, self.step.take()) {
            expected.add_step(TaskStep { after, ..*step });
        }
    }

    /// Reports a step without user code, if the run is traced.
    #[inline]
    pub(crate) fn report_step(&mut self, kind: impl FnOnce() -> StepKind) {
        if self.expected.is_some() {
            self.begin_step(kind(), None, Vec::new());
            self.end_step(Vec::new());
        }
    }

    /// Sends a tuple over the [`ComponentRouting::plain_outlet`].
    #[inline(always)]
    fn send_plain(&mut self, outlet_index: usize, values: &[Value]) {
        let Emitter { routing, assigner, .. } = self.emitter;
        let outlet = &routing.outlets[outlet_index];
        let (index, hash) = if let Grouping::Fields(fields) = &outlet.grouping {
            let hash = hash_fields(values, fields);
            (owner(assigner.group(hash), outlet.tasks, assigner.groups), hash)
        } else if let (Grouping::Shuffle, GroupingRouter::Shuffle(shuffle)) =
            (&outlet.grouping, &mut self.emitter.routers[outlet_index])
        {
            (shuffle.next_target(), 0)
        } else {
            (0, 0)
        };
        self.note_event_time(outlet.stream, values);
        let contents = self.store(outlet.stream, values).with_hash(hash);
        let child = outlet.child_at(self.next_child(), index);
        let (root, kind, arity) = (self.root, self.kind, values.len() as u16);
        self.streams_used |= 1 << (outlet.stream % 64);
        let channel = &mut self.emitter.channels[channel_index(outlet, self.emitter.index, index)];
        prefetch(channel.sent.as_ptr_range().end.wrapping_add(8));
        channel.sent.push(SentTuple { root, child, arity, contents, kind, input: outlet.input });
    }

    #[inline(always)]
    fn note_event_time(&mut self, stream: u16, values: &[Value]) {
        if let Some(WatermarkSource { stream: timed_stream, field, .. }) =
            self.emitter.component.timing.source
            && timed_stream.0 == stream
        {
            self.max_event_time = self.max_event_time.max(values[usize::from(field)].as_int());
        }
    }

    /// Returns the child number of the next tuple that the current input emits.
    #[inline(always)]
    fn next_child(&mut self) -> Child {
        let child = self.parent.step(self.next_emission);
        self.next_emission += self.emission_step;
        child
    }

    /// Sends a tuple over every outlet of its stream.
    #[inline(never)]
    fn send_to_each(&mut self, stream: Option<u16>, direct: Option<TaskId>, values: &[Value]) {
        if let Some(digest) = &mut self.digest {
            *digest = add_to_digest(*digest, stream, direct, values);
        }
        let child = self.next_child();
        let Some(stream) = stream else { return };
        if let Some(step) = &mut self.step {
            step.emitted.push((StreamId(stream), values.to_vec()));
        }
        if stream == self.emitter.routing.late_stream {
            self.record_late(values);
        }
        self.note_event_time(stream, values);
        let routing = self.emitter.routing;
        let contents = self.store(stream, values);
        let (root, kind, arity) = (self.root, self.kind, values.len() as u16);
        let mut reached = false;
        for (outlet_index, outlet) in
            routing.outlets.iter().enumerate().filter(|(_, outlet)| outlet.stream == stream)
        {
            let tuple = SentTuple { root, child, arity, contents, kind, input: outlet.input };
            reached |= self.send_over(outlet_index, outlet, tuple, direct, values);
        }
        self.streams_used |= u64::from(reached) << (stream % 64);
    }

    /// Emits a watermark or idleness signal downstream.
    #[cold]
    pub(crate) fn emit_time_signal(&mut self, signal: Value) {
        if let Some(stream) = self.emitter.component.timing.stream {
            self.report_step(|| StepKind::Mark(signal.clone()));
            let kind = signal.as_int().map_or(ElementKind::Idleness, ElementKind::Watermark);
            let input_kind = std::mem::replace(&mut self.kind, kind);
            self.send(Some(stream.0), None, &[signal]);
            self.kind = input_kind;
        }
    }

    #[cold]
    fn record_late(&mut self, values: &[Value]) {
        let component = self.emitter.component;
        let fields = &component.streams[usize::from(self.emitter.routing.late_stream)].fields;
        let time = fields.index_of("time").and_then(|at| values[at].as_int());
        self.on_late_tuple(LateKind::Dropped, time.unwrap_or(BEGINNING), values);
    }

    /// Sends a tuple over an outlet. Returns whether it reached any task.
    fn send_over(
        &mut self,
        outlet_index: usize,
        outlet: &Outlet,
        mut tuple: SentTuple,
        direct: Option<TaskId>,
        values: &[Value],
    ) -> bool {
        let emitter = &mut self.emitter;
        let targets = match (&outlet.grouping, direct) {
            (Grouping::Fields(fields), None) => {
                let hash = hash_fields(values, fields);
                tuple.contents = tuple.contents.with_hash(hash);
                let index =
                    owner(emitter.assigner.group(hash), outlet.tasks, emitter.assigner.groups);
                index..index + 1
            }
            (Grouping::Shuffle, None)
                if let GroupingRouter::Shuffle(shuffle) = &mut emitter.routers[outlet_index] =>
            {
                let index = shuffle.next_target();
                index..index + 1
            }
            (Grouping::All, None) => 0..outlet.tasks,
            (Grouping::Global, None) => 0..1,
            (Grouping::Direct, Some(task)) => {
                let index = task.0.wrapping_sub(outlet.first_task);
                if index < outlet.tasks { index..index + 1 } else { 0..0 }
            }
            (Grouping::Direct | Grouping::Shuffle, None) | (_, Some(_)) => 0..0,
            (_, None) => {
                let error = self.route(outlet_index, outlet, tuple, values);
                let misrouted = |how| MisroutedTuple {
                    outlet: outlet_index as u16,
                    child: tuple.child,
                    error: how,
                };
                self.misrouted = self.misrouted.or(error.map(misrouted));
                return true;
            }
        };
        let reached = !targets.is_empty();
        targets.for_each(|index| {
            emitter.channels[channel_index(outlet, emitter.index, index)]
                .sent
                .push(tuple.for_target(outlet, index));
        });
        reached
    }
    /// Stores the values of a tuple in the arena, or computes only their fingerprint.
    #[inline(always)]
    fn store(&mut self, stream: u16, values: &[Value]) -> TupleContents {
        if self.emitter.routing.fingerprint_only[usize::from(stream)] {
            return TupleContents::Fingerprint(fingerprint(values));
        }
        let arena = &mut *self.emitter.arena;
        let at = arena.len() as u32;
        for value in values {
            if value.push_inline(arena).is_none() {
                std::hint::cold_path();
                *self.emitter.has_heap_values |= value.owns_memory();
                arena.push(value.clone());
            }
        }
        TupleContents::Values { at, hash: 0 }
    }

    /// Sends a tuple to the targets that its router chooses. Returns an error if the engine sent it
    /// elsewhere.
    fn route(
        &mut self,
        outlet_index: usize,
        outlet: &Outlet,
        tuple: SentTuple,
        values: &[Value],
    ) -> Option<RoutingError> {
        let expected =
            match self.emitter.routers[outlet_index].route(outlet, self.emitter.task, values) {
                ExpectedTargets::One(index) => vec![index],
                ExpectedTargets::Each(indices) => indices,
                ExpectedTargets::Reported => match self.next_nondet() {
                    index if index < u64::from(outlet.tasks) => vec![index as u16],
                    index => return Some(RoutingError::InvalidIndex(index)),
                },
            };
        let channels = &mut *self.emitter.channels;
        let channel_to = |index: u16| channel_index(outlet, self.emitter.index, index);
        let was_consumed = |index: &u16| {
            channels[channel_to(*index)].was_consumed(tuple.for_target(outlet, *index).tuple())
        };
        let missed = expected.iter().copied().find(|index| !was_consumed(index));
        // A tuple that no task consumed is reported later, when its channel is checked.
        let error = missed.and_then(|lost| {
            let mut others = (0..outlet.tasks).filter(|index| !expected.contains(index));
            let id = tuple.for_target(outlet, lost).tuple();
            let actual = others
                .find(|other| was_consumed(other) || channels[channel_to(*other)].was_consumed(id));
            actual.map(|got| RoutingError::WrongTarget(got, lost))
        });
        expected.iter().for_each(|index| {
            channels[channel_to(*index)].sent.push(tuple.for_target(outlet, *index))
        });
        error
    }
}

/// Returns the channel from the emitting task with index `from` to the subscribing task with index
/// `to`.
#[inline]
fn channel_index(outlet: &Outlet, from: u16, to: u16) -> usize {
    outlet.first_channel as usize + usize::from(from) * usize::from(outlet.tasks) + usize::from(to)
}
