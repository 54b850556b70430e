//! The checkers' own model of a topology: its channels, subscriptions and routing rules.
//!
//! A channel connects one task to another. Groupings follow Storm's documentation, key groups
//! Flink's, and hashes that of the Java class library. No code is shared with the engine.
//!
//! An *outlet* is one subscription to a component's stream. A tuple is identified by its *root*,
//! the input record from which it descends, and a *child* number that distinguishes the descendants
//! of that root.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use stormglass_api::ids::{Child, ComponentId, Generation, Partition, Root, TaskId};
use stormglass_api::operators::window::LATE;
use stormglass_api::topology::stream::DEFAULT_STREAM;
use stormglass_api::topology::{Component, ComponentKind, Delivery, Grouping, Topology};
use stormglass_api::value::Value;
use stormglass_cluster::connector::BoundConnector;
use stormglass_connectors::cassandra::model::settings::TableSettings;
use stormglass_connectors::rabbitmq::RabbitMqSettings;
use stormglass_format::budget::Name;
use stormglass_verdict::finding::Subject;

use super::grouping::needs_router;

pub(crate) const NO_CHANNEL: u32 = u32::MAX;

/// A topology with precomputed routing tables.
#[derive(Debug)]
pub struct Dataflow {
    /// The topology from which the tables were computed.
    pub topology: Arc<Topology>,
    /// Indexed by component id.
    pub routing: Vec<ComponentRouting>,
    /// Component id of each task. Entry 0 (the broker) is unused.
    pub component_of: Vec<u16>,
    pub(crate) channel_count: usize,
}

/// The routing tables of one component.
#[derive(Debug)]
pub struct ComponentRouting {
    /// Subscriptions to the component's streams, ordered by subscriber name, then by declaration.
    pub outlets: Vec<Outlet>,
    /// Index of the default stream among the component's streams, if it declares one.
    pub default_stream: Option<u16>,
    /// By sending task: the channel to this component's first task. Channels to its other tasks
    /// follow consecutively.
    pub(crate) channels_from: Vec<u32>,
    /// By component id: whether that component is upstream of this one.
    pub upstream: Vec<bool>,
    /// Length of the longest path from a spout to this component.
    pub depth: u32,
    /// Whether any input has a grouping for which [`needs_router`] is true.
    pub(crate) needs_router: bool,
    /// By stream: whether all subscribers are transactional sinks, which need only the fingerprints
    /// of tuples.
    pub(crate) fingerprint_only: Vec<bool>,
    /// Stream on which a bolt with timers emits late tuples; `u16::MAX` if there is none.
    pub(crate) late_stream: u16,
    /// The outlet of the default stream, if it is the only one and sends each tuple to one task by
    /// key, round-robin or globally.
    pub(crate) plain_outlet: Option<usize>,
}

/// One subscription, seen from the emitter.
#[derive(Debug)]
pub struct Outlet {
    /// The emitter's stream.
    pub stream: u16,
    /// The subscriber.
    pub to: u16,
    /// Index among the subscriber's inputs.
    pub input: u16,
    /// The subscriber's first task. Its other tasks follow consecutively.
    pub first_task: u16,
    /// The subscriber's number of tasks.
    pub tasks: u16,
    /// Chooses the subscriber's tasks that receive a tuple.
    pub grouping: Grouping,
    /// Channel from the emitter's first task to the subscriber's first task.
    pub(crate) first_channel: u32,
    /// Whether the subscription carries watermarks instead of user tuples.
    pub(crate) carries_watermarks: bool,
    /// The first of the subscriber's inputs that comes from this emitter.
    first_input: u16,
}

impl Outlet {
    /// Returns the number of tasks that receive a tuple; `None` if a custom grouping decides.
    #[inline]
    pub(crate) fn copies(&self, direct: Option<TaskId>) -> Option<u16> {
        match (&self.grouping, direct) {
            (Grouping::Direct, Some(task)) => {
                Some(u16::from(task.0.wrapping_sub(self.first_task) < self.tasks))
            }
            (Grouping::Direct, None) | (_, Some(_)) => Some(0),
            (Grouping::All, None) => Some(self.tasks),
            (Grouping::Custom(_), None) => None,
            (_, None) => Some(1),
        }
    }

    /// Returns the child number that an emitted tuple has at the subscriber's task `index`.
    #[inline(always)]
    pub fn child_at(&self, child: Child, index: u16) -> Child {
        let copies = matches!(self.grouping, Grouping::All | Grouping::Custom(_))
            && !self.carries_watermarks;
        child.via(self.first_input, if copies { index } else { 0 })
    }
}

impl Dataflow {
    /// Computes the routing tables of a topology.
    pub fn new(topology: Arc<Topology>) -> Self {
        let has_reference = topology.whole_input().is_some();
        Dataflow::with_tables(topology, &|_| has_reference)
    }

    /// Creates a dataflow in which a transactional sink gets values only if it `keeps_table`.
    pub(crate) fn with_tables(
        topology: Arc<Topology>,
        keeps_table: &dyn Fn(&Component) -> bool,
    ) -> Self {
        let components = topology.components();
        let mut dataflow = Dataflow {
            routing: components
                .iter()
                .map(|c| ComponentRouting::new(c, components.len()))
                .collect(),
            component_of: vec![0; usize::from(topology.tasks()) + 1],
            channel_count: 0,
            topology: Arc::clone(&topology),
        };
        for component in components {
            for task in component.tasks() {
                dataflow.component_of[usize::from(task.0)] = component.id.0;
            }
        }
        for component in topology.in_order() {
            dataflow.connect(component, keeps_table);
        }
        dataflow
    }

    /// Numbers the channels between the tasks of two components, once. Returns the first number.
    fn open_channels(&mut self, from: &Component, to: &Component) -> u32 {
        let channels = &mut self.routing[usize::from(to.id.0)].channels_from;
        channels.resize(self.component_of.len(), NO_CHANNEL);
        let first_task = usize::from(from.first_task.0);
        if channels[first_task] == NO_CHANNEL {
            for task in from.tasks() {
                channels[usize::from(task.0)] = self.channel_count as u32;
                self.channel_count += usize::from(to.parallelism);
            }
        }
        channels[first_task]
    }

    /// Adds the subscribers of a component whose own inputs are all connected.
    fn connect(&mut self, component: &Component, keeps_table: &dyn Fn(&Component) -> bool) {
        let topology = Arc::clone(&self.topology);
        let id = usize::from(component.id.0);
        let inputs = topology.components().iter().flat_map(|to| {
            let numbered = to.inputs.iter().enumerate();
            numbered.filter(|(_, i)| i.from == component.id).map(move |(index, i)| (to, index, i))
        });
        for (to, position, input) in inputs {
            let index = usize::from(to.id.0);
            let first_channel = self.open_channels(component, to);
            let first_input = to.inputs.iter().take_while(|other| other.from != input.from).count();
            let fingerprint_only =
                matches!(to.kind, ComponentKind::Sink(Delivery::Transactional)) && !keeps_table(to);
            self.routing[id].fingerprint_only[usize::from(input.stream.0)] &= fingerprint_only;
            self.routing[id].outlets.push(Outlet {
                stream: input.stream.0,
                to: to.id.0,
                input: position as u16,
                first_task: to.first_task.0,
                tasks: to.parallelism,
                grouping: input.grouping.clone(),
                first_channel,
                carries_watermarks: topology.is_watermark_input(input),
                first_input: first_input as u16,
            });
            let (upstream, depth) = (self.routing[id].upstream.clone(), self.routing[id].depth);
            let routing = &mut self.routing[index];
            routing.upstream.iter_mut().zip(upstream).for_each(
                |(is_upstream, is_upstream_of_sender)| *is_upstream |= is_upstream_of_sender,
            );
            routing.upstream[id] = true;
            routing.depth = routing.depth.max(depth + 1);
        }
        let routing = &mut self.routing[id];
        let outlets = routing.outlets.iter().enumerate();
        let mut default_outlets =
            outlets.filter(|(_, outlet)| Some(outlet.stream) == routing.default_stream);
        if let (Some((nth, outlet)), None) = (default_outlets.next(), default_outlets.next())
            && matches!(outlet.grouping, Grouping::Fields(_) | Grouping::Shuffle | Grouping::Global)
        {
            routing.plain_outlet = Some(nth);
        }
    }

    /// Whether any component has timers.
    pub fn has_timers(&self) -> bool {
        self.topology.components().iter().any(|component| component.timing.timer_slot.is_some())
    }
    /// Returns the components from which tuples can reach `component`, directly or indirectly.
    pub fn upstream(&self, component: &Component) -> impl Iterator<Item = &Component> {
        let upstream = &self.routing[usize::from(component.id.0)].upstream;
        let flagged = self.topology.components().iter().zip(upstream);
        flagged.filter(|(_, is_upstream)| **is_upstream).map(|(component, _)| component)
    }
    /// Returns the component of a task; `None` if the topology has no such task.
    pub fn component(&self, task: TaskId) -> Option<&Component> {
        let known = (1..self.component_of.len()).contains(&usize::from(task.0));
        known.then(|| self.topology.component_of(task))
    }
    /// Returns what a finding about a task blames: its component, or the cluster if the task is
    /// unknown.
    pub fn subject(&self, task: TaskId) -> Subject {
        self.component(task).map_or(Subject::Cluster, |component| self.subject_of(component.id))
    }
    /// Returns the subject of a finding that blames a component.
    pub fn subject_of(&self, component: ComponentId) -> Subject {
        Subject::Component(Name(self.topology.component(component).name.to_string()))
    }
    /// Returns the subject of a finding that blames a component's service, or the cluster if the
    /// component has no service.
    pub fn service_subject(&self, component: ComponentId) -> Subject {
        let service = self.topology.component(component).service;
        let name = service.map(|id| Name(self.topology.service(id).name.to_string()));
        name.map_or(Subject::Cluster, Subject::Service)
    }
    /// Returns the number of the channel from a task to task `index` of `to`; `None` if the two are
    /// not connected.
    #[inline]
    pub fn channel(&self, from: TaskId, to: &Component, index: u16) -> Option<usize> {
        let channels = &self.routing[usize::from(to.id.0)].channels_from;
        let first = *channels.get(usize::from(from.0))?;
        (first != NO_CHANNEL).then(|| first as usize + usize::from(index))
    }
    /// Returns, by component, whether it is reachable over the given streams of `from`. `streams`
    /// is a bit mask whose highest bit stands for all streams from 15 on.
    fn reachable(&self, from: &Component, streams: u16) -> Vec<bool> {
        let mut reached = vec![false; self.routing.len()];
        let outlets = &self.routing[usize::from(from.id.0)].outlets;
        let in_set = |outlet: &&Outlet| {
            !outlet.carries_watermarks && streams >> outlet.stream.min(15) & 1 == 1
        };
        for first in outlets.iter().filter(in_set).map(|outlet| usize::from(outlet.to)) {
            reached[first] = true;
            for (at, routing) in self.routing.iter().enumerate() {
                reached[at] |= routing.upstream[first];
            }
        }
        reached
    }
    /// Returns the components that are reachable from `from` only over the streams in the bit mask.
    pub fn reachable_only_over(&self, from: &Component, streams: u16) -> Vec<usize> {
        let (over, others) = (self.reachable(from, streams), self.reachable(from, !streams));
        (0..over.len()).filter(|at| over[*at] && !others[*at]).collect()
    }
    /// The spouts through which the records of a partition can reach a component.
    pub fn readers(
        &self,
        to: ComponentId,
        partition: Partition,
    ) -> impl Iterator<Item = ComponentId> {
        let components =
            self.topology.components().iter().zip(&self.routing[usize::from(to.0)].upstream);
        components
            .filter(move |(spout, is_upstream)| {
                **is_upstream && spout.partitions.contains(&partition.0)
            })
            .map(|(spout, _)| spout.id)
    }
}

impl ComponentRouting {
    /// Returns the number of random targets of a tuple. The engine records each of them among the
    /// clock readings and random numbers of the execution.
    pub(crate) fn random_routes(&self, stream: Option<u16>, direct: Option<TaskId>) -> usize {
        let is_random = |outlet: &&Outlet| {
            matches!(
                outlet.grouping,
                Grouping::LoadAwareShuffle | Grouping::None | Grouping::Random
            )
        };
        let is_taken = |outlet: &&Outlet| Some(outlet.stream) == stream && direct.is_none();
        self.outlets.iter().filter(is_taken).filter(is_random).count()
    }

    fn new(component: &Component, components: usize) -> Self {
        ComponentRouting {
            outlets: Vec::new(),
            default_stream: component.stream_id(DEFAULT_STREAM).map(|id| id.0),
            channels_from: Vec::new(),
            upstream: vec![false; components],
            depth: 0,
            needs_router: component.inputs.iter().any(|input| needs_router(&input.grouping)),
            fingerprint_only: vec![true; component.streams.len()],
            plain_outlet: None,
            late_stream: match component.timing.timer_slot {
                Some(_) => component.stream_id(LATE).map_or(u16::MAX, |id| id.0),
                None => u16::MAX,
            },
        }
    }
}

/// State of a shuffle grouping: the order of targets, and the position used last.
#[derive(Clone, Debug, Default)]
pub struct Shuffle {
    order: Vec<u16>,
    last: usize,
}

impl Shuffle {
    /// Creates the shuffle of task `from` over `tasks` targets, for one stream and generation.
    ///
    /// The order is a Fisher-Yates shuffle from the last position down. Each position is the high
    /// half of the product of a SplitMix64 output and the range. The seed is `generation << 32 |
    /// task << 16 | stream`.
    pub fn new(tasks: u16, generation: Generation, from: TaskId, stream: u16) -> Self {
        let seed = (u64::from(generation.0) << 32) + (u64::from(from.0) << 16) + u64::from(stream);
        let mut rng = SplitMix(seed);
        let mut order: Vec<u16> = (0..tasks).collect();
        let mut last = order.len();
        while last > 1 {
            let place = (u128::from(rng.next()) * last as u128) >> 64;
            last -= 1;
            order.swap(place as usize, last);
        }
        Shuffle { order, last: 0 }
    }
    /// Returns the next target. As in Storm's `ShuffleGrouping.chooseTasks`, the first tuple goes
    /// to the second position.
    #[inline]
    pub(crate) fn next_target(&mut self) -> u16 {
        self.last += 1;
        if self.last >= self.order.len() {
            self.last = 0;
        }
        self.order.get(self.last).copied().unwrap_or(0)
    }
}

/// The SplitMix64 random number generator.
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
        let field_hash = match values.get(usize::from(*field)) {
            Some(value) => java_hash(value),
            None => 0,
        };
        hash = hash.wrapping_mul(31).wrapping_add(field_hash);
    }
    hash
}

/// Java's `Math.floorMod(hash, n)`; 0 if `n` is 0.
#[inline]
pub(crate) fn floor_mod(hash: i32, n: u16) -> u16 {
    match n.is_power_of_two() {
        true => hash as u16 & (n - 1),
        false => hash.checked_rem_euclid(i32::from(n)).unwrap_or(0) as u16,
    }
}

/// Maps the hash of a key to its key group.
#[derive(Clone, Copy, Debug)]
pub struct KeyGroupAssigner {
    /// Number of key groups, which Flink calls the maximum parallelism.
    pub groups: u16,
    /// Whether the group is the hash modulo the number of groups, without MurmurHash3.
    plain: bool,
}

impl KeyGroupAssigner {
    /// Creates an assigner that takes the hash modulo `groups`, without MurmurHash3.
    #[cfg(test)]
    pub fn plain(groups: u16) -> Self {
        KeyGroupAssigner { groups, plain: true }
    }

    /// Creates the assigner for the key groups of a topology.
    pub fn new(topology: &Topology) -> Self {
        KeyGroupAssigner { groups: topology.max_parallelism(), plain: topology.groups().plain }
    }

    /// Returns the key group of a hash. Applies MurmurHash3 to the four bytes of the hash code and
    /// drops the sign, as in `KeyGroupRangeAssignment.computeKeyGroupForKeyHash` of Flink 1.20.
    #[inline]
    pub fn group(self, hash: i32) -> u16 {
        if self.plain {
            return floor_mod(hash, self.groups);
        }
        // Without the 31 that `hash_fields` adds, a key of one field has its own hash code.
        let word = (hash.wrapping_sub(31) as u32).wrapping_mul(0xcc9e2d51).rotate_left(15);
        let mut h = word.wrapping_mul(0x1b873593).rotate_left(13).wrapping_mul(5);
        h = h.wrapping_add(0xe6546b64) ^ 4;
        for (shift, factor) in [(16, 0x85ebca6b), (13, 0xc2b2ae35), (16, 1)] {
            h = (h ^ h >> shift).wrapping_mul(factor);
        }
        // No branch, because the sign is random. The lowest number becomes 0.
        let positive = ((h as i32).unsigned_abs() % (1 << 31)) as i32;
        floor_mod(positive, self.groups)
    }
}

/// Returns the index of the task that owns a key group, as in
/// `KeyGroupRangeAssignment.computeOperatorIndexForKeyGroup` of Flink 1.20.
#[inline]
pub fn owner(group: u16, tasks: u16, groups: u16) -> u16 {
    let product = u32::from(group) * u32::from(tasks);
    match groups.is_power_of_two() {
        true => (product >> groups.ilog2()) as u16,
        false => (product / u32::from(groups.max(1))) as u16,
    }
}

/// Returns the key groups of which task `index` is the [`owner`], as in
/// `KeyGroupRangeAssignment.computeKeyGroupRangeForOperatorIndex` of Flink 1.20.
pub(crate) fn owned_groups(index: u16, tasks: u16, groups: u16) -> Range<u16> {
    let first = |index: u32| (index * u32::from(groups)).div_ceil(u32::from(tasks.max(1))) as u16;
    first(index.into())..first(u32::from(index) + 1)
}

/// Java's polynomial hash: `start * 31^n + s[0] * 31^(n-1) + ... + s[n-1]`.
#[inline]
fn polynomial(start: i32, parts: impl Iterator<Item = i32>) -> i32 {
    parts.fold(start, |h, part| h.wrapping_mul(31).wrapping_add(part))
}

/// Returns the `hashCode` of the corresponding Java value.
#[inline(always)]
pub(crate) fn java_hash(value: &Value) -> i32 {
    if let Value::Int(n) = value {
        return long_hash(*n as u64);
    }
    if let Value::Str(text) = value {
        // In ASCII, the bytes are the units of UTF-16.
        let unit = |hash: i32, byte: u8| hash.wrapping_mul(31).wrapping_add(byte.into());
        let ascii =
            text.bytes().try_fold(0, |hash, byte| byte.is_ascii().then(|| unit(hash, byte)));
        if let Some(hash) = ascii {
            return hash;
        }
    }
    java_hash_slow(value)
}

#[inline]
fn long_hash(bits: u64) -> i32 {
    ((bits >> 32) as u32 ^ bits as u32) as i32
}

#[inline(never)]
fn java_hash_slow(value: &Value) -> i32 {
    match value {
        Value::Null => 0,
        Value::Bool(true) => 1231,
        Value::Bool(false) => 1237,
        Value::Int(n) => long_hash(*n as u64),
        Value::Float(x) if x.is_nan() => long_hash(0x7ff8 << 48),
        Value::Float(x) => long_hash(x.to_bits()),
        Value::Str(s) => polynomial(0, s.encode_utf16().map(i32::from)),
        Value::Bytes(bytes) => polynomial(1, bytes.iter().map(|b| i32::from(*b as i8))),
        Value::List(items) => polynomial(1, items.iter().map(java_hash)),
    }
}

/// Whether a sink writes to a distributed table. Such a table has no fencing: it acknowledges a
/// zombie's write, but keeps the row of the later generation.
pub fn last_write_wins(topology: &Topology, sink: &Component) -> bool {
    sink.service.is_some_and(|id| topology.service(id).is::<TableSettings>())
}

/// Returns the settings of a component's service, if that service is a RabbitMQ broker.
pub fn queue_broker_of(topology: &Topology, component: &Component) -> Option<RabbitMqSettings> {
    topology.service(component.service?).settings().copied()
}

/// Records that the last completed checkpoint covers.
pub struct CoveredInput<'a> {
    /// By component, then partition: the next offset of a spout.
    pub positions: &'a [Vec<u64>],
    /// Records before these offsets that still have in-flight tuples in the checkpoint.
    pub in_flight: BTreeSet<Root>,
}

impl CoveredInput<'_> {
    /// Returns the minimum offset of a partition over all spouts that feed it to `component`.
    pub fn end(&self, dataflow: &Dataflow, component: ComponentId, partition: Partition) -> u64 {
        let offset_of =
            |spout: ComponentId| self.positions[usize::from(spout.0)].get(usize::from(partition.0));
        dataflow.readers(component, partition).filter_map(offset_of).min().copied().unwrap_or(0)
    }
    /// Whether all tuples of a record have arrived at `component`.
    pub fn is_complete(&self, dataflow: &Dataflow, component: ComponentId, root: Root) -> bool {
        root.offset() < self.end(dataflow, component, root.partition())
            && !self.in_flight.contains(&root)
    }
}
