//! Topologies: a graph of spouts, bolts and sinks.
//!
//! ```
//! use stormglass_api::component::{Bolt, BoltContext, SpoutContext, Outcome, Record};
//! use stormglass_api::component::Spout;
//! use stormglass_api::state::ValueState;
//! use stormglass_api::topology::builder::TopologyBuilder;
//! use stormglass_api::topology::stream::Declarer;
//! use stormglass_api::tuple::Tuple;
//!
//! #[derive(Clone, Debug)]
//! struct Words;
//! impl Spout for Words {
//!     fn declare(&self, declarer: &mut Declarer) {
//!         declarer.stream(&["word"]);
//!     }
//!     fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome {
//!         out.emit(&[record.text.as_str().into()]);
//!         Ok(())
//!     }
//! }
//!
//! const COUNT: ValueState = ValueState::new(0, "count");
//! #[derive(Clone, Debug)]
//! struct Count;
//! impl Bolt for Count {
//!     fn declare(&self, declarer: &mut Declarer) {
//!         declarer.stream(&["word", "count"]).state(COUNT);
//!     }
//!     fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
//!         let count = cx.get(COUNT).and_then(|v| v.as_int()).unwrap_or(0) + 1;
//!         cx.put(COUNT, count.into());
//!         cx.emit(&[tuple.values[0].clone(), count.into()]);
//!         Ok(())
//!     }
//! }
//!
//! let mut builder = TopologyBuilder::new("word-count");
//! builder.spout("words", Words, 2);
//! builder.bolt("count", Count, 4).fields("words", &["word"]);
//! builder.sink("publish", 1).shuffle("count");
//! let topology = builder.build().unwrap();
//! assert_eq!(topology.tasks(), 7);
//! ```
//!
//! A `Root` identifies a source record by partition and offset. A *service* is an external system,
//! such as a database, that components read from or write to. A *cell* stores one declared state.

use alloc::boxed::Box;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::any::Any;
use core::fmt;
use core::ops::Range;

use smol_str::SmolStr;
use stormglass_sim::time::Span;
use stormglass_sim::units::{Names, Size};

use crate::codec::{Decode, Encode};
use crate::component::csv::RecordLayout;
use crate::component::hosted::HostBinding;
use crate::component::{Bolt, ComponentError, CustomStreamGrouping, Spout, TaskHost};
use crate::ids::{ComponentId, Partition, Root, ServiceId, StreamId, TaskId};
use crate::planted::PlantedBug;
use crate::state::cell::Cell;
use crate::state::foreign::ForeignRead;
use crate::state::key_groups::KeyGroups;
use crate::time::{Timing, WatermarkSource};
use crate::topology::stream::{Stream, TableAccess};
use crate::value::Value;

pub mod builder;
pub mod calls;
pub mod rules;
pub mod stream;
#[cfg(test)]
mod tests;
pub mod typed;
mod whole_input;

pub use whole_input::{
    HIDDEN_FIELD, ReadPartition, ReadRecord, TableChecksum, WholeInput, WholeRun,
};

/// Distribution of tuples over the tasks of a subscriber, modeled on Storm's `GrouperFactory` and
/// Flink's partitioners. Counters and random draws belong to one emitting task, and are reset at a
/// restart.
#[derive(Clone, Debug)]
pub enum Grouping {
    /// Round robin over the targets, in an order shuffled at each start (Storm with load-aware
    /// messaging off).
    Shuffle,
    /// Round robin over a ring of slots. Busy targets have fewer slots, and distant targets have
    /// none until the nearby ones are busy (Storm with load-aware messaging on).
    LoadAwareShuffle,
    /// As [`Grouping::Shuffle`], but restricted to targets in the same worker, if there are any.
    LocalOrShuffle,
    /// By the hash of these fields, given by position.
    Fields(Vec<u16>),
    /// To one of two targets chosen by the hash of these fields: the one to which this emitter has
    /// sent fewer tuples.
    PartialKey(Vec<u16>),
    /// To every task.
    All,
    /// To the task with the lowest id.
    Global,
    /// To the task that the emitter chooses.
    Direct,
    /// To a random task for each tuple (Storm's `none`).
    None,
    /// To the tasks that a user-defined grouping chooses.
    Custom(Box<dyn CustomStreamGrouping>),
    /// By ranges of a field (Flink's range partitioning). A boundary belongs to the range below it;
    /// the last task has no upper boundary.
    Range {
        /// Position of the field.
        field: u16,
        /// Upper boundaries, ascending; one fewer than tasks.
        boundaries: Arc<[Value]>,
    },
    /// To a random task for each tuple (Flink's `shuffle`).
    Random,
    /// To the task with the emitter's index (Flink's `forward`). If the numbers of tasks differ,
    /// round robin over the emitter's share of the targets (`rescale`). Other pairs of tasks have
    /// no channel.
    Forward,
}

/// Subscription of a component to a stream.
#[derive(Clone, Debug)]
pub struct Input {
    /// The emitting component.
    pub from: ComponentId,
    /// The stream of `from` that is subscribed to.
    pub stream: StreamId,
    /// Distribution over the tasks of the subscriber.
    pub grouping: Grouping,
    /// Positions of the fields that identify a row of a sink; empty if there are none.
    pub key: Vec<u16>,
}

/// The role of a component, with its user code. Each task starts with a clone of that code.
#[derive(Clone, Debug)]
pub enum ComponentKind {
    /// Turns input records into tuples.
    Spout(Box<dyn Spout>),
    /// Processes tuples.
    Bolt(Box<dyn Bolt>),
    /// Writes the tuples that it receives to an external system.
    Sink(Delivery),
}

/// Delivery mode of a sink, which determines its guarantee.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names, Encode, Decode)]
#[names(what = "a kind of sink", plural = "kinds of sinks")]
pub enum Delivery {
    /// Exactly once: tuples are written in transactions, which become visible when a checkpoint
    /// completes.
    Transactional,
    /// Eventually exactly once: each tuple is written immediately under its key, and the last write
    /// of a key wins. A replay writes the same rows again.
    Idempotent,
    /// At least once: each tuple is written immediately, and some of them again after a restore.
    Plain,
    /// With micro-batches: a table holds the sum of the last field for each key, and each batch
    /// adds to it when it ends (Trident's `persistentAggregate`). The guarantee depends on the
    /// kinds of spout and state.
    Aggregating,
}

impl Delivery {
    /// Whether records become visible when a checkpoint completes, instead of immediately.
    pub const fn is_transactional(self) -> bool {
        matches!(self, Delivery::Transactional)
    }
    /// Whether a restore can duplicate records (at-least-once only).
    pub const fn may_duplicate(self) -> bool {
        matches!(self, Delivery::Plain)
    }
    /// Whether each record has a key, and replaces or adds to the row with that key.
    #[inline]
    pub const fn is_keyed(self) -> bool {
        matches!(self, Delivery::Idempotent | Delivery::Aggregating)
    }
}

/// Description of the types in a component's keyed states. An upgrade that changes it is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateTypes {
    /// Description of the key's type.
    pub key: String,
    /// Description of the types of the stored values.
    pub layout: String,
    /// The expression behind each stored value. An upgrade that changes only these is accepted.
    pub meanings: Vec<String>,
}

/// A component of a validated topology.
#[derive(Clone, Debug)]
pub struct Component {
    /// Index of the component in name order.
    pub id: ComponentId,
    /// Name, unique within the topology.
    pub name: SmolStr,
    /// Kind, with the value that was given to the topology builder.
    pub kind: ComponentKind,
    /// Whether the component was declared as an idempotent sink, even if a scenario has changed its
    /// delivery since.
    pub declared_idempotent: bool,
    /// Whether the component is a transactional sink whose tuples replace or delete rows by key.
    pub upserts: bool,
    /// Number of tasks; at least 1.
    pub parallelism: u16,
    /// First task; the others follow in order.
    pub first_task: TaskId,
    /// Output streams, indexed by stream id. Includes the internal watermark stream.
    pub streams: Vec<Stream>,
    /// Stream that is declared without a name, if there is one.
    pub default_stream: Option<StreamId>,
    /// Declared keyed states.
    pub cells: Vec<Cell>,
    /// Declared operator and broadcast states.
    pub operator_cells: Vec<Cell>,
    /// Types of the keyed states, if the topology describes them.
    pub state_types: Option<StateTypes>,
    /// Subscriptions, in order of declaration.
    pub inputs: Vec<Input>,
    /// CPU time per tuple.
    pub cpu: Span,
    /// CPU time that a task needs per checkpoint, during which it processes nothing.
    pub snapshot_cpu: Span,
    /// The external call that each tuple waits for; `None` if the component only uses CPU time.
    pub calls: Option<calls::Calls>,
    /// Space that a received tuple takes in network buffers, if the topology describes it.
    pub tuple_size: Option<Size>,
    /// Watermark and timer configuration.
    pub timing: Timing,
    /// Input partitions that a spout reads; the range may extend past the end of the input. The
    /// `p`-th partition of the range belongs to task `p % parallelism`.
    pub partitions: Range<u16>,
    /// Whether the spout keeps state per partition.
    pub has_partition_state: bool,
    /// Whether a bolt acks its tuples itself.
    pub manual_ack: bool,
    /// See [`ComponentBuilder::best_effort`](builder::ComponentBuilder::best_effort).
    pub is_best_effort: bool,
    /// Period of the bolt's ticks.
    pub tick: Option<Span>,
    /// Whether its code runs outside of the simulation.
    pub is_external: bool,
    /// Names of the `sometimes` assertions that the component declares; a campaign must reach each.
    pub sometimes: Vec<&'static str>,
    /// Present if the bolt is [hosted](crate::component::hosted).
    pub host: Option<HostBinding>,
    /// Whether the bolt looks up or updates rows in its service.
    pub table: TableAccess,
    /// Maximum number of unanswered look-ups of a task.
    pub lookup_capacity: u32,
    /// State of other components that a bolt reads.
    pub reads: Vec<ForeignRead>,
    /// Service that the component reads from, looks up in, or writes to.
    pub service: Option<ServiceId>,
    /// The reader of a spout.
    pub source: SourceBinding,
    /// The planted bugs that act when a checker runs this component's code.
    #[doc(hidden)]
    pub planted_bugs: Vec<PlantedBug>,
}

/// Binds a spout to its `SourceReader`. By default, a spout reads a topic of the broker.
#[derive(Clone, Debug, Default)]
pub struct SourceBinding {
    /// The way in which the service delivers records.
    pub kind: SourceKind,
    /// Whether the tasks are notified of completed checkpoints.
    pub awaits_checkpoints: bool,
    /// The reader. Its type is erased because connectors depend on this crate.
    pub reader: Option<Arc<dyn Any + Send + Sync>>,
}

/// How a service delivers records to source tasks.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum SourceKind {
    /// A Kafka-like log: each partition is read by one task, which can fetch any offset. The task
    /// cannot continue past a deleted record.
    #[default]
    Log,
    /// Each partition has one task, which fetches in order and skips removed records. The service
    /// may remove the records that the task has committed, and reported dead letters.
    OrderedQueue,
    /// Any task receives any record, and acks or fails it. The service reports each delivery as a
    /// `QueueBrokerEvent`. Needs acking.
    SharedQueue,
}

/// A service of the job, with its `Connector`.
#[derive(Clone, Debug)]
pub struct ServiceBinding {
    /// Name of the service in the scenario, as in `[services.NAME]`.
    pub name: SmolStr,
    /// Name of the connector, as in the scenario's `kind` key.
    pub kind: &'static str,
    /// Number of processes.
    pub nodes: u16,
    /// Whether the service rejects requests from older generations.
    pub is_fenced: bool,
    /// The connector. Its type is erased because connectors depend on this crate.
    pub connector: Arc<dyn Any + Send + Sync>,
}

impl Component {
    /// Returns the mean time for which a tuple occupies a task, with CPU or calls.
    pub fn busy_time(&self) -> Span {
        self.calls.map_or(self.cpu, |calls| calls.busy_time(self.cpu))
    }
    /// Returns the CPU time of a tuple plus the duration of the longest call.
    pub fn longest_time(&self) -> Span {
        self.cpu + self.calls.map_or(Span::ZERO, |calls| calls.time.max)
    }
    /// All tasks, ascending.
    #[inline]
    pub fn tasks(&self) -> impl DoubleEndedIterator<Item = TaskId> + Clone + use<> {
        let first = self.first_task.0;
        (first..first + self.parallelism).map(TaskId)
    }
    /// Returns the [`Bolt::definition`] or [`Spout::definition`] of a built-in operator.
    pub fn definition(&self) -> Option<&dyn Any> {
        match &self.kind {
            ComponentKind::Spout(spout) => spout.definition(),
            ComponentKind::Bolt(bolt) => bolt.definition(),
            ComponentKind::Sink(_) => None,
        }
    }
    /// Whether the bolt is [hosted](crate::component::hosted) in another process.
    #[inline]
    pub fn is_hosted(&self) -> bool {
        self.host.is_some()
    }
    /// Checks that the bolt may make look-ups.
    ///
    /// # Panics
    /// If it has not declared table access. The message tells the user what to declare.
    pub fn assert_looks_up(&self) {
        assert!(
            self.table != TableAccess::None,
            "component `{}` uses a look-up: declare `.table(TableAccess::LookUps)`",
            self.name
        );
    }
    /// Whether the component is a spout.
    #[inline]
    pub const fn is_spout(&self) -> bool {
        matches!(self.kind, ComponentKind::Spout(_))
    }
    /// Whether the component is a sink.
    #[inline]
    pub const fn is_sink(&self) -> bool {
        matches!(self.kind, ComponentKind::Sink(_))
    }
    /// Whether this is a sink that writes in transactions.
    pub const fn has_transactions(&self) -> bool {
        matches!(self.kind, ComponentKind::Sink(delivery) if delivery.is_transactional())
    }
    /// Whether the component has keyed state or timers.
    #[inline]
    pub fn is_keyed(&self) -> bool {
        !self.cells.is_empty()
    }
    /// Whether the component has keyed, operator or partition state. The stored watermark does not
    /// count.
    pub fn has_state(&self) -> bool {
        let has_cells =
            self.operator_cells.len() > usize::from(self.timing.watermark_slot.is_some());
        self.is_keyed() || self.has_partition_state || has_cells
    }
    /// Returns the index of the task that reads a partition; `None` if this component does not read
    /// it.
    pub fn reader_of(&self, partition: Partition) -> Option<u16> {
        let is_read = self.partitions.contains(&partition.0);
        is_read.then(|| (partition.0 - self.partitions.start) % self.parallelism)
    }
    /// Returns the position of a record in this spout's topic, whose first partition is 0.
    #[inline]
    pub fn position_of(&self, record: Root) -> Root {
        let partition = record.partition().0.saturating_sub(self.partitions.start);
        Root::new(Partition(partition), record.offset())
    }
    /// Returns the index of the subscription to a stream, if there is one.
    #[inline]
    pub fn input(&self, from: ComponentId, stream: StreamId) -> Option<usize> {
        self.inputs.iter().position(|input| input.from == from && input.stream == stream)
    }
    /// Returns the error for a watermarking spout that emitted `found` instead of an event time.
    #[cold]
    pub fn no_event_time(&self, found: &Value) -> ComponentError {
        let field = self.timing.source.map_or("", |WatermarkSource { stream, field, .. }| {
            &self.streams[usize::from(stream.0)].fields.0[usize::from(field)]
        });
        ComponentError::no_event_time(field, found)
    }
    /// Returns the id of the output stream with this name, or `None` if it is not declared.
    pub fn stream_id(&self, name: &str) -> Option<StreamId> {
        self.streams.iter().position(|s| s.name == name).map(|index| StreamId(index as u16))
    }
}

/// A valid topology.
///
/// Invariants: it has no cycle; every subscription names a stream that exists; every component has
/// at least one task; a component with keyed state has at most `max_parallelism` tasks, and each of
/// its inputs is grouped by fields, or by `all` if it also has broadcast state.
#[derive(Clone, Debug)]
pub struct Topology {
    pub(super) name: SmolStr,
    pub(super) components: Vec<Component>,
    /// The component of each task, by task id minus 1. Most events need it.
    pub(super) task_components: Vec<ComponentId>,
    pub(super) topological_order: Vec<ComponentId>,
    pub(super) groups: KeyGroups,
    pub(super) commutative: bool,
    pub(super) commutative_outputs: bool,
    pub(super) whole_input: Option<Arc<dyn WholeInput>>,
    pub(super) rules: rules::Rules,
    pub(super) bytes_per_key: Option<Size>,
    /// Name and partition count of each topic, in the order of partition numbers.
    pub(super) topics: Vec<(SmolStr, u16)>,
    pub(super) services: Vec<ServiceBinding>,
    /// Name of the service that each component asks for, if any.
    pub(super) wanted_services: Vec<Option<SmolStr>>,
}

impl Topology {
    /// Returns the name that was given to the builder.
    pub fn name(&self) -> &str {
        &self.name
    }
    /// Returns a copy whose operators also have these planted bugs when a checker executes them, as
    /// they would with a real bug.
    #[doc(hidden)]
    #[must_use]
    pub fn with_planted_bugs(&self, bugs: &[PlantedBug]) -> Topology {
        let mut copy = self.clone();
        copy.components.iter_mut().for_each(|component| component.planted_bugs = bugs.to_vec());
        copy
    }
    /// Returns the user's rules about the rows of the job.
    pub fn rules(&self) -> &rules::Rules {
        &self.rules
    }
    /// Returns a copy in which one bolt has other code, which must declare the same.
    #[doc(hidden)]
    #[must_use]
    pub fn with_bolt(&self, id: ComponentId, bolt: Box<dyn Bolt>) -> Topology {
        let mut copy = self.clone();
        copy.components[usize::from(id.0)].kind = ComponentKind::Bolt(bolt);
        copy
    }
    /// Returns a copy in which each bolt has the code and states of the same-named bolt in `other`.
    #[doc(hidden)]
    #[must_use]
    pub fn with_bolts_of(&self, other: &Topology) -> Topology {
        let mut copy = self.clone();
        for component in &mut copy.components {
            if let Some(Component { kind: kind @ ComponentKind::Bolt(_), cells, .. }) =
                other.find(&component.name)
            {
                (component.kind, component.cells) = (kind.clone(), cells.clone());
            }
        }
        copy
    }
    /// All components, ordered by name.
    pub fn components(&self) -> &[Component] {
        &self.components
    }
    /// All components, emitters before their subscribers.
    pub fn in_order(&self) -> impl DoubleEndedIterator<Item = &Component> {
        self.topological_order.iter().map(|id| self.component(*id))
    }
    /// All sinks, ordered by name.
    pub fn sinks(&self) -> impl Iterator<Item = &Component> + Clone {
        self.components.iter().filter(|component| component.is_sink())
    }
    /// Returns the component with this id.
    ///
    /// # Panics
    /// If the id does not belong to this topology.
    #[inline]
    pub fn component(&self, id: ComponentId) -> &Component {
        &self.components[id.0 as usize]
    }
    /// Returns the stream that an input subscribes to.
    pub fn stream_of(&self, input: &Input) -> &Stream {
        &self.component(input.from).streams[usize::from(input.stream.0)]
    }
    #[doc(hidden)]
    pub fn services_mut(&mut self) -> &mut [ServiceBinding] {
        &mut self.services
    }
    /// Returns the job's services, indexed by service id. Empty until [`Topology::bind_services`]
    /// is called.
    pub fn services(&self) -> &[ServiceBinding] {
        &self.services
    }
    /// Returns the service with this id.
    ///
    /// # Panics
    /// If the id does not belong to this topology.
    #[inline]
    pub fn service(&self, id: ServiceId) -> &ServiceBinding {
        &self.services[id.index()]
    }
    /// Returns the id of the service with this name, if there is one.
    pub fn find_service(&self, name: &str) -> Option<ServiceId> {
        self.services
            .iter()
            .position(|service| service.name == name)
            .map(|index| ServiceId(index as u16))
    }
    /// Returns the topology to which an external component's task belongs.
    pub fn of_host(host: &dyn TaskHost) -> &Topology {
        host.any_topology().downcast_ref().expect("only tasks are hosts")
    }
    /// The components whose code runs outside of the simulation.
    pub fn externals(&self) -> impl Iterator<Item = &Component> {
        self.in_order().filter(|component| component.is_external)
    }
    /// Returns all spouts, ordered by name.
    pub fn spouts(&self) -> impl Iterator<Item = &Component> {
        self.components.iter().filter(|component| component.is_spout())
    }
    /// Returns the names of the columns that the spouts of a partition expect, if they have any.
    pub fn record_columns(&self, partition: Partition) -> Option<Vec<String>> {
        let mut readers = self.spouts().filter(|spout| spout.partitions.contains(&partition.0));
        readers.find_map(|reader| {
            let ComponentKind::Spout(spout) = &reader.kind else { return None };
            match spout.record_layout()? {
                RecordLayout::Columns(names) | RecordLayout::UncheckedColumns(names) => Some(names),
                RecordLayout::Tables(_) => None,
            }
        })
    }
    /// Sets the reader through which a spout's tasks fetch records.
    pub fn bind_source(&mut self, spout: ComponentId, source: SourceBinding) {
        self.components[usize::from(spout.0)].source = source;
    }
    /// Sets the services, and binds each component to the one that it names, or else to the one
    /// that `default` names.
    ///
    /// # Errors
    /// If a component names an unknown service. The error holds the names of the component and the
    /// service.
    pub fn bind_services<'a>(
        &mut self,
        services: Vec<ServiceBinding>,
        default: impl Fn(&Component) -> Option<&'a str>,
    ) -> Result<(), (SmolStr, SmolStr)> {
        self.services = services;
        for index in 0..self.components.len() {
            let component = &self.components[index];
            let wanted = self.wanted_services[index].as_deref().or_else(|| default(component));
            let Some(name) = wanted else { continue };
            let unknown = || (component.name.clone(), SmolStr::new(name));
            self.components[index].service = Some(self.find_service(name).ok_or_else(unknown)?);
        }
        Ok(())
    }
    /// Returns the component with this name, if there is one.
    pub fn find(&self, name: &str) -> Option<&Component> {
        self.components.iter().find(|c| c.name == name)
    }
    /// Component of a task.
    ///
    /// # Panics
    /// If the task does not exist.
    #[inline]
    pub fn component_of(&self, task: TaskId) -> &Component {
        let id = self.task_components.get(usize::from(task.0).wrapping_sub(1));
        self.component(*id.expect("a task of this topology"))
    }
    /// Whether a subscription is one that the builder added to carry watermarks.
    pub fn is_watermark_input(&self, input: &Input) -> bool {
        self.component(input.from).timing.stream == Some(input.stream)
    }
    /// Number of tasks of all components; their ids are `1..=tasks()`.
    #[inline]
    pub fn tasks(&self) -> u16 {
        self.task_components.len() as u16
    }
    /// Returns the indexes of the tasks of `to` that a task can reach through one subscription.
    /// [`Grouping::Forward`] divides the targets like Flink's `POINTWISE` edges.
    pub fn reachable(&self, from: TaskId, to: &Component, input: &Input) -> Range<u16> {
        if !matches!(input.grouping, Grouping::Forward) {
            return 0..to.parallelism;
        }
        let emitter = self.component(input.from);
        let [index, emitters, targets] =
            [from.0 - emitter.first_task.0, emitter.parallelism, to.parallelism].map(u32::from);
        let end = ((index + 1) * targets).div_ceil(emitters);
        // With more emitters than targets, the share may be empty; `min` extends it to one target.
        (index * targets).div_ceil(emitters).min(end - 1) as u16..end as u16
    }
    /// Returns the tasks that have a channel to the task `to` by one of its subscriptions.
    pub fn senders(&self, to: TaskId, input: &Input) -> impl Iterator<Item = TaskId> {
        let target = self.component_of(to);
        let reaches = move |from: &TaskId| {
            self.reachable(*from, target, input).contains(&(to.0 - target.first_task.0))
        };
        self.component(input.from).tasks().filter(reaches)
    }
    /// Subscriptions to a component's streams, with their subscribers, ordered by name.
    pub fn subscribers(&self, emitter: ComponentId) -> impl Iterator<Item = (&Component, &Input)> {
        self.components.iter().flat_map(move |component| {
            let inputs = component.inputs.iter().filter(move |input| input.from == emitter);
            inputs.map(move |input| (component, input))
        })
    }
    /// Number of key groups of every keyed component.
    pub fn max_parallelism(&self) -> u16 {
        self.groups.count
    }
    /// Simulated size of each key's state in snapshots, if set for the whole topology.
    pub fn bytes_per_key(&self) -> Option<Size> {
        self.bytes_per_key
    }
    /// Returns the mapping from key hashes to key groups.
    pub fn groups(&self) -> KeyGroups {
        self.groups
    }
    /// Whether the final state is declared not to depend on the order of the input.
    pub fn is_commutative(&self) -> bool {
        self.commutative
    }
    /// Whether the results of its sinks are declared not to depend on the order of the input.
    pub fn has_commutative_outputs(&self) -> bool {
        self.commutative_outputs
    }
    /// Reference implementation of the topology, if there is one.
    pub fn whole_input(&self) -> Option<&dyn WholeInput> {
        self.whole_input.as_deref()
    }
    /// Returns the reference implementation for the table of `sink`, or `None` if there is none for
    /// that sink.
    pub fn whole_input_of(&self, sink: &Component) -> Option<&dyn WholeInput> {
        let reference = self.whole_input().filter(|_| self.is_computed(sink))?;
        Some(reference.for_sink(&sink.name).unwrap_or(reference))
    }
    /// Whether [`Topology::whole_input`] computes the table of `sink`.
    pub fn is_computed(&self, sink: &Component) -> bool {
        let Some(reference) = self.whole_input() else { return false };
        if reference.for_sink(&sink.name).is_some() {
            return true;
        }
        if !reference.sinks().is_empty() {
            return reference.sinks().contains(&sink.name.as_str());
        }
        let is_default =
            |input: &Input| self.component(input.from).default_stream == Some(input.stream);
        // A reference that names no sink computes only one. Prefer `publish`, then a sink that
        // reads a default stream: `false` sorts first.
        let first = self
            .sinks()
            .min_by_key(|sink| (sink.name != "publish", !sink.inputs.iter().any(is_default)));
        first.is_some_and(|first| first.id == sink.id)
    }
    /// Returns the key groups that task `index` of `parallelism` tasks owns.
    pub fn key_groups(&self, index: u16, parallelism: u16) -> Range<u16> {
        let bound = |task: u32| {
            (task * u32::from(self.groups.count)).div_ceil(u32::from(parallelism)) as u16
        };
        bound(u32::from(index))..bound(u32::from(index) + 1)
    }
    /// Name of a partition: `p1`. With several topics, the partition is numbered within its topic
    /// and prefixed with it: `payments/p0`.
    pub fn partition_name(&self, partition: Partition) -> String {
        match self.topic_of(partition) {
            (_, number) if self.topics.len() > 1 => {
                alloc::format!("{}/{}", self.topic_name(partition), Partition(number))
            }
            _ => partition.to_string(),
        }
    }
    /// Returns the name of a partition's topic. In SQL, a topic that only one table reads is named
    /// after that table.
    pub fn topic_name(&self, partition: Partition) -> &str {
        let mut readers = self.spouts().filter(|spout| spout.partitions.contains(&partition.0));
        match (readers.next(), readers.next()) {
            (Some(table), None) if self.is_sql() => &table.name,
            _ => self.topic_of(partition).0,
        }
    }
    /// Whether the topology was planned from a query.
    pub fn is_sql(&self) -> bool {
        self.whole_input().is_some_and(|oracle| !oracle.column_types().is_empty())
    }
    /// The topic of a partition, and the number of the partition within it.
    pub fn topic_of(&self, partition: Partition) -> (&str, u16) {
        let mut number = partition.0;
        for (topic, partitions) in &self.topics {
            match number.checked_sub(*partitions) {
                Some(rest) => number = rest,
                None => return (topic, number),
            }
        }
        ("input", partition.0)
    }
    /// Name of a record: its partition and its offset, such as `p1@7` or `payments/p0@7`.
    pub fn record_name(&self, root: Root) -> String {
        match root.is_timer() {
            true => root.to_string(),
            false => alloc::format!("{}@{}", self.partition_name(root.partition()), root.offset()),
        }
    }
    /// Name of a task, such as `count[2]`. The index starts at 0.
    pub fn task_name(&self, task: TaskId) -> String {
        let component = self.component_of(task);
        alloc::format!("{}[{}]", component.name, task.0 - component.first_task.0)
    }
}

impl fmt::Display for Grouping {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Grouping::Shuffle => "shuffle",
            Grouping::LoadAwareShuffle => "load-aware shuffle",
            Grouping::LocalOrShuffle => "local-or-shuffle",
            Grouping::Fields(_) => "fields",
            Grouping::PartialKey(_) => "partial-key",
            Grouping::All => "all",
            Grouping::Global => "global",
            Grouping::Forward => "forward",
            Grouping::Direct => "direct",
            Grouping::None => "none",
            Grouping::Custom(_) => "custom",
            Grouping::Range { .. } => "range",
            Grouping::Random => "random",
        })
    }
}
