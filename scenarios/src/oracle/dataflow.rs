//! The checkers' own reading of a topology: who sends to whom, over which lane, by which rule.
//!
//! A lane is the channel from one task to another. Rules after Storm's documentation of its
//! groupings and Flink's of key groups; hashes after the Java class library's documentation. None
//! of this is shared with the engine.

use std::ops::Range;
use std::sync::Arc;

use stormglass_engine::api::stream::DEFAULT_STREAM;
use stormglass_engine::api::topology::{Component, ComponentKind, Delivery, Grouping, Topology};
use stormglass_engine::api::value::Value;
use stormglass_engine::model::ids::{Child, ComponentId, Generation, Partition, TaskId};
use stormglass_engine::operators::window::LATE;

use super::grouping::is_loose;
use crate::checkers::finding::{Name, Subject};

/// No lane.
pub(crate) const NONE: u32 = u32::MAX;

/// A topology, prepared for judging.
#[derive(Debug)]
pub(crate) struct Dataflow {
    /// The topology itself.
    pub(crate) topology: Arc<Topology>,
    /// What is known of each component, by id.
    pub(crate) parts: Vec<Part>,
    /// The component of each task; that of the broker (0) means nothing.
    pub(crate) component_of: Vec<u16>,
    /// Number of lanes.
    pub(crate) lanes: usize,
}

/// One component's place in the flow.
#[derive(Debug)]
pub(crate) struct Part {
    /// Its subscribers' subscriptions, in the order of names and declarations.
    pub(crate) outlets: Vec<Outlet>,
    /// The position of its default stream.
    pub(crate) default_stream: Option<u16>,
    /// By emitting task: the lane to this component's first task, the others follow.
    pub(crate) lanes_from: Vec<u32>,
    /// Which components are upstream of it.
    pub(crate) upstream: Vec<bool>,
    /// How many steps below their root its inputs are, at most.
    pub(crate) depth: u32,
    /// Whether an input is grouped in a way that the tuple alone does not decide.
    pub(crate) loose: bool,
    /// By stream: whether all its subscribers are sinks with transactions. They only need the
    /// fingerprints of its tuples.
    pub(crate) printed: Vec<bool>,
    /// The stream on which a bolt with timers says what is too late for it; none beyond all others.
    pub(crate) late: u16,
    pub(crate) shortcut: Shortcut,
}

/// The way of a component's tuples, if it is one of the two usual ones: the component has no event
/// time, and one outlet, for its first stream.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Shortcut {
    None,
    /// They are grouped by this one field.
    ByKey(u16),
    /// They are shuffled.
    InTurn,
}

/// One subscription, seen from the emitter.
#[derive(Debug)]
pub(crate) struct Outlet {
    /// The emitter's stream.
    pub(crate) stream: u16,
    /// The subscriber.
    pub(crate) to: u16,
    /// Which of the subscriber's inputs.
    pub(crate) input: u16,
    /// The subscriber's first task.
    pub(crate) first: u16,
    /// The subscriber's number of tasks.
    pub(crate) tasks: u16,
    /// How tuples are spread.
    pub(crate) grouping: Grouping,
    /// The lane from the emitter's first to the subscriber's first task.
    pub(crate) lanes: u32,
    /// Whether it brings watermarks, and no tuples of the user's.
    pub(crate) timed: bool,
    /// The first of the subscriber's inputs that comes from this emitter.
    first_input: u16,
}

impl Outlet {
    /// The number that an emission has at the subscriber's task with this index.
    #[inline(always)]
    pub(crate) fn child_at(&self, child: Child, index: u16) -> Child {
        let copies = matches!(self.grouping, Grouping::All | Grouping::Custom(_)) && !self.timed;
        child.via(self.first_input, if copies { index } else { 0 })
    }
}

impl Dataflow {
    /// Reads a topology.
    pub(crate) fn new(topology: Arc<Topology>) -> Self {
        let components = topology.components();
        let mut dataflow = Dataflow {
            parts: components.iter().map(|c| Part::new(c, components.len())).collect(),
            component_of: vec![0; usize::from(topology.tasks()) + 1],
            lanes: 0,
            topology: Arc::clone(&topology),
        };
        for component in components {
            for task in component.tasks() {
                dataflow.component_of[usize::from(task.0)] = component.id.0;
            }
        }
        for component in topology.in_order() {
            dataflow.connect(component);
        }
        dataflow
    }

    /// Adds the subscribers of a component whose own inputs are all connected.
    fn connect(&mut self, component: &Component) {
        let topology = Arc::clone(&self.topology);
        let id = usize::from(component.id.0);
        let inputs = topology.components().iter().flat_map(|to| {
            let numbered = to.inputs.iter().enumerate();
            numbered.filter(|(_, i)| i.from == component.id).map(move |(at, i)| (to, at, i))
        });
        for (to, position, input) in inputs {
            let at = usize::from(to.id.0);
            if self.parts[at].lanes_from.is_empty() {
                self.parts[at].lanes_from = vec![NONE; self.component_of.len()];
            }
            let mut lanes = self.parts[at].lanes_from[usize::from(component.first_task.0)];
            if lanes == NONE {
                lanes = self.lanes as u32;
                self.lanes += usize::from(component.parallelism) * usize::from(to.parallelism);
                for (index, task) in component.tasks().enumerate() {
                    self.parts[at].lanes_from[usize::from(task.0)] =
                        lanes + index as u32 * u32::from(to.parallelism);
                }
            }
            let prints = matches!(to.kind, ComponentKind::Sink(Delivery::Transactional))
                && topology.whole_input().is_none();
            self.parts[id].printed[usize::from(input.stream.0)] &= prints;
            self.parts[id].outlets.push(Outlet {
                stream: input.stream.0,
                to: to.id.0,
                input: position as u16,
                first: to.first_task.0,
                tasks: to.parallelism,
                grouping: input.grouping.clone(),
                lanes,
                timed: topology.is_timed(input),
                first_input: to.inputs.iter().take_while(|of| of.from != input.from).count() as u16,
            });
            let (upstream, depth) = (self.parts[id].upstream.clone(), self.parts[id].depth);
            let part = &mut self.parts[at];
            part.upstream.iter_mut().zip(upstream).for_each(|(mine, theirs)| *mine |= theirs);
            part.upstream[id] = true;
            part.depth = part.depth.max(depth + 1);
        }
        let part = &mut self.parts[id];
        let has_time = part.late != u16::MAX || component.timing.source.is_some();
        if let ([Outlet { stream: 0, grouping, .. }], false) = (&part.outlets[..], has_time) {
            part.shortcut = match grouping {
                Grouping::Fields(fields) if fields.len() == 1 => Shortcut::ByKey(fields[0]),
                Grouping::Shuffle => Shortcut::InTurn,
                _ => Shortcut::None,
            };
        }
    }

    /// Whether any bolt sets timers.
    pub(crate) fn has_timers(&self) -> bool {
        self.topology.components().iter().any(|of| of.timing.timers.is_some())
    }
    /// The components whose tuples lead to one.
    pub(crate) fn upstream(&self, of: &Component) -> impl Iterator<Item = &Component> {
        let both =
            self.topology.components().iter().zip(&self.parts[usize::from(of.id.0)].upstream);
        both.filter(|(_, leads)| **leads).map(|(component, _)| component)
    }
    /// The component of a task, if there is such a task.
    pub(crate) fn component(&self, task: TaskId) -> Option<&Component> {
        let known = task != TaskId::BROKER && usize::from(task.0) < self.component_of.len();
        known.then(|| self.topology.component_of(task))
    }
    /// The component of a task, as the one that broke an invariant.
    pub(crate) fn subject(&self, task: TaskId) -> Subject {
        self.component(task).map_or(Subject::Cluster, |component| self.subject_of(component.id))
    }
    /// A component, as the one that broke an invariant.
    pub(crate) fn subject_of(&self, component: ComponentId) -> Subject {
        Subject::Component(Name(self.topology.component(component).name.to_string()))
    }
    /// The lane between two tasks, if the one sends to the other.
    #[inline]
    pub(crate) fn lane(&self, from: TaskId, to: &Component, index: u16) -> Option<usize> {
        let lanes = &self.parts[usize::from(to.id.0)].lanes_from;
        let first = *lanes.get(usize::from(from.0))?;
        (first != NONE).then(|| first as usize + usize::from(index))
    }
    /// Which components can be reached from one over the streams in a set: one bit each, the
    /// highest for all streams from 15 on.
    fn reach(&self, from: &Component, streams: u16) -> Vec<bool> {
        let mut reached = vec![false; self.parts.len()];
        let outlets = &self.parts[usize::from(from.id.0)].outlets;
        let in_set = |outlet: &&Outlet| !outlet.timed && streams >> outlet.stream.min(15) & 1 == 1;
        for first in outlets.iter().filter(in_set).map(|outlet| usize::from(outlet.to)) {
            reached[first] = true;
            for (at, part) in self.parts.iter().enumerate() {
                reached[at] |= part.upstream[first];
            }
        }
        reached
    }
    /// The components that can be reached from one over streams in a set, and over no others.
    pub(crate) fn only_over(&self, from: &Component, streams: u16) -> Vec<usize> {
        let (over, others) = (self.reach(from, streams), self.reach(from, !streams));
        (0..over.len()).filter(|at| over[*at] && !others[*at]).collect()
    }
    /// The spouts through which the records of a partition can reach a component.
    pub(crate) fn readers(
        &self,
        to: ComponentId,
        partition: Partition,
    ) -> impl Iterator<Item = ComponentId> {
        let all = self.topology.components().iter().zip(&self.parts[usize::from(to.0)].upstream);
        all.filter(move |(of, above)| **above && of.partitions.contains(&partition.0))
            .map(|(spout, _)| spout.id)
    }
}

impl Part {
    fn new(component: &Component, components: usize) -> Self {
        Part {
            outlets: Vec::new(),
            default_stream: component.stream_id(DEFAULT_STREAM).map(|id| id.0),
            lanes_from: Vec::new(),
            upstream: vec![false; components],
            depth: 0,
            loose: component.inputs.iter().any(|input| is_loose(&input.grouping)),
            printed: vec![true; component.streams.len()],
            shortcut: Shortcut::None,
            late: match component.timing.timers {
                Some(_) => component.stream_id(LATE).map_or(u16::MAX, |id| id.0),
                None => u16::MAX,
            },
        }
    }
}

/// The state of a shuffle: its order of visits, and the place it visited last.
#[derive(Clone, Debug, Default)]
pub(crate) struct Shuffle {
    order: Vec<u16>,
    last: usize,
}

impl Shuffle {
    /// The order in which the task `from` visits `tasks` targets over a stream in a generation. As
    /// documented: shuffled from the last place down, places drawn from SplitMix64's words by the
    /// high half of a product, seeded by `generation << 32 | task << 16 | stream`.
    pub(crate) fn new(tasks: u16, generation: Generation, from: TaskId, stream: u16) -> Self {
        let seed = (u64::from(generation.0) << 32) + (u64::from(from.0) << 16) + u64::from(stream);
        let mut words = SplitMix(seed);
        let mut order: Vec<u16> = (0..tasks).collect();
        let mut last = order.len();
        while last > 1 {
            let place = (u128::from(words.next()) * last as u128) >> 64;
            last -= 1;
            order.swap(place as usize, last);
        }
        Shuffle { order, last: 0 }
    }
    /// The next target; the first visit is to the second place, as in Storm.
    #[inline]
    pub(crate) fn visit(&mut self) -> u16 {
        self.last += 1;
        if self.last >= self.order.len() {
            self.last = 0;
        }
        self.order.get(self.last).copied().unwrap_or(0)
    }
}

struct SplitMix(u64);

impl SplitMix {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let z = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }
}

/// Java's `Arrays.deepHashCode` of the selected values.
#[inline(always)]
pub(crate) fn hash_fields(values: &[Value], fields: &[u16]) -> i32 {
    let mut hash = 1i32;
    for field in fields {
        let of_one = match values.get(usize::from(*field)) {
            Some(value) => java_hash(value),
            None => 0,
        };
        hash = hash.wrapping_mul(31).wrapping_add(of_one);
    }
    hash
}

/// Java's `Math.floorMod(hash, n)`; 0 if `n` is.
#[inline]
pub(crate) fn floor_mod(hash: i32, n: u16) -> u16 {
    match n.is_power_of_two() {
        true => hash as u16 & (n - 1),
        false => hash.checked_rem_euclid(i32::from(n)).unwrap_or(0) as u16,
    }
}

/// How many key groups there are, and whether the remainder of a plain hash tells them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeySpread {
    pub(crate) groups: u16,
    plain: bool,
}

impl KeySpread {
    #[cfg(test)]
    pub(crate) fn plain(groups: u16) -> Self {
        KeySpread { groups, plain: true }
    }

    pub(crate) fn new(topology: &Topology) -> Self {
        KeySpread { groups: topology.max_parallelism(), plain: topology.groups().plain }
    }

    /// The key group of a hash: Flink scrambles the hash code by the steps of MurmurHash3 for one
    /// word of four bytes, and drops the sign.
    #[inline]
    pub(crate) fn group(self, hash: i32) -> u16 {
        if self.plain {
            return floor_mod(hash, self.groups);
        }
        let word = (hash.wrapping_sub(31) as u32).wrapping_mul(0xcc9e2d51).rotate_left(15);
        let mut h = word.wrapping_mul(0x1b873593).rotate_left(13).wrapping_mul(5);
        h = h.wrapping_add(0xe6546b64) ^ 4;
        for (shift, factor) in [(16, 0x85ebca6b), (13, 0xc2b2ae35), (16, 1)] {
            h = (h ^ h >> shift).wrapping_mul(factor);
        }
        let positive = (h as i32).checked_abs().unwrap_or(0);
        floor_mod(positive, self.groups)
    }
}

/// The index of the task that owns a key group.
#[inline]
pub(crate) fn owner(group: u16, tasks: u16, groups: u16) -> u16 {
    let all = u32::from(group) * u32::from(tasks);
    match groups.is_power_of_two() {
        true => (all >> groups.ilog2()) as u16,
        false => (all / u32::from(groups.max(1))) as u16,
    }
}

/// The key groups that a task owns: those of which it is the [`owner`].
pub(crate) fn owned(index: u16, tasks: u16, groups: u16) -> Range<u16> {
    let first = |index: u32| (index * u32::from(groups)).div_ceil(u32::from(tasks.max(1))) as u16;
    first(index.into())..first(u32::from(index) + 1)
}

/// Java's polynomial over parts: `h(s) = s[0] * 31^(n-1) + ... + s[n-1]`, and `start * 31^n`.
#[inline]
fn polynomial(start: i32, parts: impl Iterator<Item = i32>) -> i32 {
    parts.fold(start, |h, part| h.wrapping_mul(31).wrapping_add(part))
}

/// Java's `hashCode` of what the value is in Java.
#[inline(always)]
pub(crate) fn java_hash(value: &Value) -> i32 {
    if let Value::Str(text) = value {
        // In ASCII, the bytes are the units of UTF-16.
        let unit = |hash: i32, byte: u8| hash.wrapping_mul(31).wrapping_add(byte.into());
        let ascii =
            text.bytes().try_fold(0, |hash, byte| byte.is_ascii().then(|| unit(hash, byte)));
        if let Some(hash) = ascii {
            return hash;
        }
    }
    any_java_hash(value)
}

#[inline(never)]
fn any_java_hash(value: &Value) -> i32 {
    let halves = |bits: u64| ((bits >> 32) as u32 ^ bits as u32) as i32;
    match value {
        Value::Null => 0,
        Value::Bool(yes) => {
            if *yes {
                1231
            } else {
                1237
            }
        }
        Value::Int(n) => halves(*n as u64),
        Value::Float(x) if x.is_nan() => halves(0x7ff8 << 48),
        Value::Float(x) => halves(x.to_bits()),
        Value::Str(s) => polynomial(0, s.encode_utf16().map(i32::from)),
        Value::Bytes(bytes) => polynomial(1, bytes.iter().map(|b| i32::from(*b as i8))),
        Value::List(items) => polynomial(1, items.iter().map(java_hash)),
    }
}
