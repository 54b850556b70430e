//! Topology builder, and validation of the whole graph.
//!
//! `build` sorts the components by name, adds the internal subscriptions that carry watermarks and
//! writes to other components' state, and resolves names to ids and field positions.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::ops::Range;

use smol_str::SmolStr;
use stormglass_sim::time::Span;
use stormglass_sim::units::Size;

use crate::component::{Bolt, CustomStreamGrouping, Spout};
use crate::ids::{ComponentId, StreamId, TaskId};
use crate::state::cell::{Cell, CellKind};
use crate::state::key_groups::KeyGroups;
use crate::time::WatermarkStrategy;
use crate::topology::calls::Calls;
use crate::topology::rules::Rules;
use crate::topology::stream::Stream;
use crate::topology::stream::{DEFAULT_STREAM, Declarer, Fields, TableAccess};
use crate::topology::{
    Component, ComponentKind, Delivery, Grouping, Input, StateTypes, Topology, WholeInput,
};
use crate::value::Value;

mod foreign;
mod requirements;
mod timing;

/// The reason why [`TopologyBuilder::build`] rejected a topology.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopologyError {
    /// Component at fault; `None` if the error concerns the whole topology.
    pub component: Option<SmolStr>,
    /// One sentence with the problem and the remedy.
    pub message: String,
}

impl fmt::Display for TopologyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.component {
            Some(name) => write!(f, "component `{name}`: {}", self.message),
            None => f.write_str(&self.message),
        }
    }
}

/// Default CPU time per tuple.
const DEFAULT_CPU: Span = Span::micros(20);
/// Default capacity of look-ups, as in Flink.
const DEFAULT_LOOKUPS: u32 = 100;
/// Maximum number of tasks in a topology: task numbers have 16 bits, and two values are reserved.
const MAX_TASKS: u32 = u16::MAX as u32 - 1;
/// Default number of key groups, as in Flink.
const DEFAULT_MAX_PARALLELISM: u16 = 128;

/// Builds a topology.
///
/// Components are added in any order. [`TopologyBuilder::build`] checks the graph.
#[derive(Clone, Debug)]
pub struct TopologyBuilder {
    name: SmolStr,
    components: Vec<ComponentBuilder>,
    max_parallelism: u16,
    plain_key_groups: bool,
    bytes_per_key: Option<Size>,
    commutative: bool,
    commutative_outputs: bool,
    whole_input: Option<Arc<dyn WholeInput>>,
    pub(super) rules: Rules,
    /// Name and partition count of each input topic, in the order of partition numbers.
    topics: Vec<(SmolStr, u16)>,
}

/// Builds a component of a topology: its inputs and its CPU time.
#[derive(Clone, Debug)]
pub struct ComponentBuilder {
    name: SmolStr,
    kind: ComponentKind,
    declared_idempotent: bool,
    upserts: bool,
    is_best_effort: bool,
    parallelism: u16,
    cpu: Span,
    snapshot_cpu: Span,
    calls: Option<Calls>,
    tuple_size: Option<Size>,
    state_types: Option<StateTypes>,
    inputs: Vec<Subscription>,
    /// Event-time field and watermark strategy (spouts only).
    watermarks: Option<(SmolStr, WatermarkStrategy)>,
    /// Inputs that do not hold back the watermark.
    untimed_inputs: Vec<SmolStr>,
    /// Topic to read (spouts only); `None` means the first topic.
    topic: Option<SmolStr>,
    service: Option<SmolStr>,
    /// Error message for the first builder call that is invalid for this component.
    invalid_call: Option<&'static str>,
    /// Empty until the topology is built.
    declared: Declarer,
}

#[derive(Clone, Debug)]
struct Subscription {
    from: SmolStr,
    stream: SmolStr,
    grouping: GroupingSpec,
    /// Fields that identify a row of an idempotent sink.
    key: Vec<SmolStr>,
}

/// A grouping whose field names are not yet resolved to positions.
#[derive(Clone, Debug)]
enum GroupingSpec {
    Fields(Vec<SmolStr>),
    PartialKey(Vec<SmolStr>),
    Range(SmolStr, Arc<[Value]>),
    Other(Grouping),
}

impl TopologyBuilder {
    /// Creates an empty builder for a topology called `name`, with 128 key groups.
    pub fn new(name: &str) -> Self {
        TopologyBuilder {
            name: SmolStr::new(name),
            components: Vec::new(),
            max_parallelism: DEFAULT_MAX_PARALLELISM,
            plain_key_groups: false,
            bytes_per_key: None,
            commutative: false,
            commutative_outputs: false,
            whole_input: None,
            rules: Rules::default(),
            topics: Vec::new(),
        }
    }
    /// Returns the name of the topology.
    pub fn name(&self) -> &str {
        &self.name
    }
    /// Adds a spout, executed by `tasks` tasks.
    pub fn spout<S: Spout + 'static>(
        &mut self,
        name: &str,
        spout: S,
        tasks: u16,
    ) -> &mut ComponentBuilder {
        self.add(name, ComponentKind::Spout(Box::new(spout)), tasks)
    }
    /// Adds a bolt, executed by `tasks` tasks.
    pub fn bolt<B: Bolt + 'static>(
        &mut self,
        name: &str,
        bolt: B,
        tasks: u16,
    ) -> &mut ComponentBuilder {
        self.add(name, ComponentKind::Bolt(Box::new(bolt)), tasks)
    }
    /// Adds a sink, executed by `tasks` tasks. It publishes every tuple that it receives, in
    /// transactions by default; see [`ComponentBuilder::idempotent`] and
    /// [`ComponentBuilder::plain`].
    pub fn sink(&mut self, name: &str, tasks: u16) -> &mut ComponentBuilder {
        self.add(name, ComponentKind::Sink(Delivery::Transactional), tasks)
    }
    /// Sets the number of key groups: the maximum number of tasks of a component with keyed state.
    /// Default 128.
    pub fn max_parallelism(&mut self, groups: u16) -> &mut Self {
        self.max_parallelism = groups;
        self
    }
    /// Computes the key group as the key's hash modulo the group count, without murmur mixing. With
    /// as many key groups as tasks, each key goes to the same task as in Storm.
    pub fn plain_key_groups(&mut self) -> &mut Self {
        self.plain_key_groups = true;
        self
    }
    /// Declares that the final state does not depend on the order of the input. It is then also
    /// compared with the result of the whole input in one fixed order.
    pub fn commutative(&mut self) -> &mut Self {
        self.commutative = true;
        self
    }
    /// Declares that the outputs do not depend on the order of the input: sinks publish the same
    /// multiset of outputs, and keyed sinks end with the same rows. The outputs are then also
    /// compared with a fault-free execution of the whole input in one fixed order. With event time,
    /// that is timestamp order, and records that were late in the run stay late; each window must
    /// then produce exactly one result.
    pub fn commutative_outputs(&mut self) -> &mut Self {
        self.commutative_outputs = true;
        self
    }
    /// Sets an independent reference implementation that computes the result from the whole input
    /// at once. Runs are also compared with its result.
    pub fn whole_input(&mut self, reference: Arc<dyn WholeInput>) -> &mut Self {
        self.whole_input = Some(reference);
        self
    }
    /// Changes the number of tasks of a component. Returns false if it does not exist.
    pub fn set_parallelism(&mut self, component: &str, tasks: u16) -> bool {
        self.component_mut(component).map(|c| c.parallelism = tasks).is_some()
    }
    /// Changes the CPU time per tuple of a component. Returns false if it does not exist.
    pub fn set_cpu(&mut self, component: &str, per_tuple: Span) -> bool {
        self.component_mut(component).map(|c| c.cpu = per_tuple).is_some()
    }
    /// Multiplies the CPU time per tuple of each component by the factor for its name. The result
    /// is at most a day.
    pub fn scale_cpu(&mut self, factor: impl Fn(&str) -> f64) {
        for component in &mut self.components {
            component.cpu = Span((component.cpu.0 as f64 * factor(&component.name)) as u64)
                .min(component.cpu.max(Span::hours(24)));
        }
    }

    /// Changes the CPU time that each task of a component needs per checkpoint; zero by default.
    /// Returns false if it does not exist.
    pub fn set_snapshot_cpu(&mut self, component: &str, per_snapshot: Span) -> bool {
        self.component_mut(component).map(|c| c.snapshot_cpu = per_snapshot).is_some()
    }
    /// Changes the external call that a spout or bolt makes per tuple. Returns false if the
    /// component does not exist.
    pub fn set_calls(&mut self, component: &str, calls: Option<Calls>) -> bool {
        self.component_mut(component).map(|c| c.calls = calls).is_some()
    }
    /// Changes the size of the tuples that a component receives. Returns false if it does not
    /// exist.
    pub fn set_tuple_size(&mut self, component: &str, size: Option<Size>) -> bool {
        self.component_mut(component).map(|c| c.tuple_size = size).is_some()
    }
    /// Sets the state types of all components that have none yet, that is, those added since the
    /// last call.
    pub fn describe_states(&mut self, types: impl Fn() -> StateTypes) {
        for component in &mut self.components {
            component.state_types.get_or_insert_with(&types);
        }
    }
    /// Sets the topics that spouts read: name and number of partitions. By default each spout reads
    /// the whole input.
    pub fn set_topics(&mut self, topics: impl IntoIterator<Item = (SmolStr, u16)>) {
        self.topics = topics.into_iter().collect();
    }
    /// Sets the simulated size of each key's state in checkpoints and messages. No memory is
    /// allocated for it.
    pub fn set_bytes_per_key(&mut self, bytes: Size) {
        self.bytes_per_key = Some(bytes);
    }
    /// Changes how a sink publishes. Returns false if it does not exist.
    /// [`TopologyBuilder::commutative_outputs`] still refers to the delivery that the sink was
    /// declared with.
    pub fn set_delivery(&mut self, sink: &str, delivery: Delivery) -> bool {
        let mut components = self.components.iter_mut();
        let builder =
            components.find(|c| c.name == sink && matches!(c.kind, ComponentKind::Sink(_)));
        builder.map(|c| c.kind = ComponentKind::Sink(delivery)).is_some()
    }
    /// Makes a sink [upsert](ComponentBuilder::upserts). Returns false if it does not exist.
    pub fn set_upserts(&mut self, sink: &str) -> bool {
        let sink = self.component_mut(sink).filter(|c| matches!(c.kind, ComponentKind::Sink(_)));
        sink.map(ComponentBuilder::upserts).is_some()
    }
    /// Names the service of a component, as [`ComponentBuilder::service`] does. Returns false if
    /// there is no such component.
    pub fn set_service(&mut self, component: &str, service: &str) -> bool {
        self.component_mut(component).map(|c| c.service(service)).is_some()
    }
    /// Returns the field with the event time of a topic's records, if a spout has watermarks on it.
    /// `None` is the first topic.
    pub fn time_field(&self, topic: Option<&str>) -> Option<&str> {
        let mut readers = self.components.iter().filter(|spout| spout.topic.as_deref() == topic);
        readers.find_map(|spout| Some(spout.watermarks.as_ref()?.0.as_str()))
    }
    /// Changes the topic that a spout reads. Returns false if there is no such component.
    pub fn set_topic(&mut self, spout: &str, topic: &str) -> bool {
        self.component_mut(spout).map(|c| c.reads(topic)).is_some()
    }
    /// Removes a component, if it exists. Subscriptions to it stay.
    pub fn remove(&mut self, component: &str) {
        self.components.retain(|spec| spec.name != component);
    }
    /// Returns the stream of each subscription to a component, and whether its grouping is direct.
    pub fn subscriptions_to(&self, component: &str) -> impl Iterator<Item = (&str, bool)> {
        let inputs = self.components.iter().flat_map(|spec| &spec.inputs);
        inputs.filter(move |input| input.from == component).map(|input| {
            (&*input.stream, matches!(input.grouping, GroupingSpec::Other(Grouping::Direct)))
        })
    }
    /// Returns the output streams that a component declares; empty if it does not exist.
    pub fn streams_of(&self, component: &str) -> Vec<Stream> {
        self.components
            .iter()
            .filter(|spec| spec.name == component)
            .flat_map(|spec| spec.declarations().streams)
            .collect()
    }
    /// Names of the components, in the order in which they were added.
    pub fn component_names(&self) -> impl Iterator<Item = &str> {
        self.components.iter().map(|c| c.name.as_str())
    }

    pub(crate) fn component_mut(&mut self, name: &str) -> Option<&mut ComponentBuilder> {
        self.components.iter_mut().find(|component| component.name == name)
    }

    fn add(&mut self, name: &str, kind: ComponentKind, parallelism: u16) -> &mut ComponentBuilder {
        let name = SmolStr::new(name);
        let inputs = Vec::new();
        self.components.push(ComponentBuilder {
            name,
            kind,
            declared_idempotent: false,
            upserts: false,
            is_best_effort: false,
            parallelism,
            cpu: DEFAULT_CPU,
            snapshot_cpu: Span::ZERO,
            calls: None,
            tuple_size: None,
            state_types: None,
            inputs,
            watermarks: None,
            untimed_inputs: Vec::new(),
            topic: None,
            service: None,
            invalid_call: None,
            declared: Declarer::default(),
        });
        self.components.last_mut().expect("just added")
    }

    /// Checks the graph and builds the topology.
    ///
    /// # Errors
    /// The first error found, checking components in name order.
    pub fn build(&self) -> Result<Topology, TopologyError> {
        let mut sorted: Vec<ComponentBuilder> = Vec::new();
        for component in &self.components {
            let index = sorted.partition_point(|other| other.name <= component.name);
            let declared = component.declarations();
            sorted.insert(index, ComponentBuilder { declared, ..component.clone() });
        }
        let refuse = |message: String| Err(TopologyError { component: None, message });
        if sorted.is_empty() {
            return refuse(format!("topology `{}` has no component: add a spout", self.name));
        }
        if self.max_parallelism == 0 {
            return refuse("`max_parallelism` is 0: a topology needs at least 1 key group".into());
        }
        let tasks: u32 = sorted.iter().map(|c| u32::from(c.parallelism)).sum();
        if tasks > MAX_TASKS {
            return refuse(format!(
                "the components have {tasks} tasks in total: the maximum is {MAX_TASKS}"
            ));
        }
        foreign::subscribe_to_writes(&mut sorted)?;
        timing::wire_timers(&mut sorted)?;
        let (mut components, mut task_components) = (Vec::new(), Vec::new());
        for (index, builder) in sorted.iter().enumerate() {
            let first_task = task_components.len() as u16 + 1;
            let mut component =
                builder.validate(index, first_task, &sorted, self.max_parallelism)?;
            component.partitions = builder.partitions(&self.topics)?;
            task_components.extend(component.tasks().map(|_| component.id));
            components.push(component);
        }
        if let Some(bolt) = components.iter().find(|c| c.is_best_effort)
            && let Some(other) = components.iter().find(|c| c.table != TableAccess::None)
        {
            return refuse(format!(
                "`{}` is `.best_effort()`, which cannot be verified because `{}` uses a table: \
                 keep its data in declared state",
                bolt.name, other.name
            ));
        }
        let order = sort_topologically(&components)?;
        let has_event_timers = sorted.iter().any(|c| c.declared.has_event_timers);
        let has_processing_timers = components.iter().any(|c| c.timing.has_processing_timers);
        if self.commutative && has_event_timers || self.commutative_outputs && has_processing_timers
        {
            return refuse(
                "it is declared commutative, but a bolt sets timers, so results depend on late \
                 records or on the clock: declare only `.commutative_outputs()`, and only with \
                 event-time timers"
                    .into(),
            );
        }
        Ok(Topology {
            name: self.name.clone(),
            components,
            task_components,
            topological_order: order,
            groups: KeyGroups { count: self.max_parallelism, plain: self.plain_key_groups },
            commutative: self.commutative,
            commutative_outputs: self.commutative_outputs,
            whole_input: self.whole_input.clone(),
            rules: self.rules.clone(),
            bytes_per_key: self.bytes_per_key,
            topics: self.topics.clone(),
            services: Vec::new(),
            wanted_services: sorted.iter().map(|builder| builder.service.clone()).collect(),
        })
    }
}

impl ComponentBuilder {
    /// Names the service that the component uses. The scenario declares it as `[services.NAME]`.
    pub fn service(&mut self, name: &str) -> &mut Self {
        self.service = Some(SmolStr::new(name));
        self
    }
    /// Ignores the watermarks of the input `from`, for example a table that is only looked up. That
    /// input needs no event time, and does not hold back the watermark of this bolt.
    pub fn without_watermarks_from(&mut self, from: &str) -> &mut Self {
        self.untimed_inputs.push(SmolStr::new(from));
        self
    }
    /// Subscribes to the default stream of `from`: tuples are distributed round robin.
    pub fn shuffle(&mut self, from: &str) -> &mut Self {
        self.shuffle_stream(from, DEFAULT_STREAM)
    }
    /// Subscribes to a named stream: tuples are distributed round robin.
    pub fn shuffle_stream(&mut self, from: &str, stream: &str) -> &mut Self {
        self.subscribe(from, stream, GroupingSpec::Other(Grouping::Shuffle))
    }
    /// Subscribes to the default stream of `from`: tuples with equal values of `fields` go to the
    /// same task. These fields are the key of the component's keyed state.
    pub fn fields(&mut self, from: &str, fields: &[&str]) -> &mut Self {
        self.fields_stream(from, DEFAULT_STREAM, fields)
    }
    /// Subscribes to a named stream as [`ComponentBuilder::fields`] does.
    pub fn fields_stream(&mut self, from: &str, stream: &str, fields: &[&str]) -> &mut Self {
        self.subscribe(
            from,
            stream,
            GroupingSpec::Fields(fields.iter().map(SmolStr::new).collect()),
        )
    }
    /// Subscribes to a stream: busy tasks receive fewer tuples, and tasks on other machines receive
    /// tuples only when the nearby tasks are busy.
    pub fn load_aware_shuffle_grouping(&mut self, from: &str, stream: &str) -> &mut Self {
        self.subscribe(from, stream, GroupingSpec::Other(Grouping::LoadAwareShuffle))
    }
    /// Subscribes to a stream: round robin over the tasks in the same worker as the emitter, or
    /// over all tasks if there are none.
    pub fn local_or_shuffle_grouping(&mut self, from: &str, stream: &str) -> &mut Self {
        self.subscribe(from, stream, GroupingSpec::Other(Grouping::LocalOrShuffle))
    }
    /// Subscribes to a stream: tuples with equal values of `fields` go to one of two tasks.
    pub fn partial_key_grouping(&mut self, from: &str, stream: &str, fields: &[&str]) -> &mut Self {
        self.subscribe(
            from,
            stream,
            GroupingSpec::PartialKey(fields.iter().map(SmolStr::new).collect()),
        )
    }
    /// Subscribes to a stream without a preference: each tuple goes to a random task.
    pub fn none_grouping(&mut self, from: &str, stream: &str) -> &mut Self {
        self.subscribe(from, stream, GroupingSpec::Other(Grouping::None))
    }
    /// Subscribes to a stream: each tuple goes to the tasks that `grouping` chooses.
    pub fn custom_grouping<G: CustomStreamGrouping + 'static>(
        &mut self,
        from: &str,
        stream: &str,
        grouping: G,
    ) -> &mut Self {
        self.subscribe(from, stream, GroupingSpec::Other(Grouping::Custom(Box::new(grouping))))
    }
    /// Subscribes to a stream: tuples are distributed by ranges of `field`. The first task receives
    /// values up to and including the first boundary, the next one those up to the second, the last
    /// one the rest. Values of different kinds are ordered as in [`Value`].
    pub fn range_partition(
        &mut self,
        from: &str,
        stream: &str,
        field: &str,
        boundaries: impl IntoIterator<Item = Value>,
    ) -> &mut Self {
        let grouping = GroupingSpec::Range(SmolStr::new(field), boundaries.into_iter().collect());
        self.subscribe(from, stream, grouping)
    }
    /// Subscribes to a stream: each tuple goes to a random task.
    pub fn random_partition(&mut self, from: &str, stream: &str) -> &mut Self {
        self.subscribe(from, stream, GroupingSpec::Other(Grouping::Random))
    }
    /// Subscribes to a stream: each task sends to the task with its own index, or to its share of
    /// the tasks if there are more.
    pub fn forward(&mut self, from: &str, stream: &str) -> &mut Self {
        self.subscribe(from, stream, GroupingSpec::Other(Grouping::Forward))
    }

    /// Subscribes to a stream: every task receives all tuples.
    pub fn all(&mut self, from: &str, stream: &str) -> &mut Self {
        self.subscribe(from, stream, GroupingSpec::Other(Grouping::All))
    }
    /// Subscribes to a stream: the first task receives all tuples.
    pub fn global(&mut self, from: &str, stream: &str) -> &mut Self {
        self.subscribe(from, stream, GroupingSpec::Other(Grouping::Global))
    }
    /// Subscribes to a direct stream: the emitter chooses the task of each tuple.
    pub fn direct(&mut self, from: &str, stream: &str) -> &mut Self {
        self.subscribe(from, stream, GroupingSpec::Other(Grouping::Direct))
    }
    /// Sets the fields that identify a row, for the most recent subscription. A sink that writes
    /// rows stores them under this key, and is grouped by the key instead of the subscription's own
    /// grouping. In a topic, all records with the same key go to one partition.
    pub fn key(&mut self, fields: &[&str]) -> &mut Self {
        let Some(last) = self.inputs.last_mut() else {
            return self.reject_call("`.key(..)` comes before any subscription: call it after one");
        };
        last.key = fields.iter().map(SmolStr::new).collect();
        match self.kind {
            ComponentKind::Sink(_) => self,
            _ => self.reject_call("only a sink has `.key(..)`: the key of a bolt is `.fields(..)`"),
        }
    }
    /// Gives the first `count` subscriptions the key of the last of them.
    pub(crate) fn share_key(&mut self, count: usize) {
        if let Some([others @ .., last]) = self.inputs.get_mut(..count) {
            others.iter_mut().for_each(|input| input.key.clone_from(&last.key));
        }
    }
    /// Makes a sink idempotent: it writes each tuple immediately under its key, and the last write
    /// of a key wins. Each input needs a [`ComponentBuilder::key`] or a grouping by fields, so that
    /// one task writes all rows of a key.
    pub fn idempotent(&mut self) -> &mut Self {
        self.delivery(Delivery::Idempotent)
    }
    /// Makes a transactional sink write by key, as an [idempotent](ComponentBuilder::idempotent)
    /// one does. The rows change when a checkpoint completes.
    pub fn upserts(&mut self) -> &mut Self {
        self.upserts = true;
        match self.kind {
            ComponentKind::Sink(_) => self,
            _ => self.reject_call("only a sink upserts: move `.upserts()` there"),
        }
    }
    fn commits_upserts(&self) -> bool {
        self.upserts && matches!(self.kind, ComponentKind::Sink(Delivery::Transactional))
    }
    /// Makes a sink aggregating: it stores the sum of the last field, an integer, per key. As with
    /// an idempotent sink, one task handles all tuples of a key. Requires micro-batches.
    pub fn aggregating(&mut self) -> &mut Self {
        self.delivery(Delivery::Aggregating)
    }
    /// Makes a sink plain: it writes each tuple immediately, so a restore can cause duplicates.
    pub fn plain(&mut self) -> &mut Self {
        self.delivery(Delivery::Plain)
    }
    /// Makes a spout emit watermarks. `field` of its default stream holds the event time, in
    /// milliseconds since 1970. Watermarks are sent only if a downstream bolt sets event-time
    /// timers.
    pub fn watermarks(&mut self, field: &str, strategy: WatermarkStrategy) -> &mut Self {
        self.watermarks = Some((SmolStr::new(field), strategy));
        match self.kind {
            ComponentKind::Spout(_) => self,
            _ => {
                self.reject_call("only a spout generates watermarks: move `.watermarks(..)` there")
            }
        }
    }
    /// Makes a spout read one of the scenario's `topics` instead of its `input`.
    pub fn reads(&mut self, topic: &str) -> &mut Self {
        self.topic = Some(SmolStr::new(topic));
        match self.kind {
            ComponentKind::Spout(_) => self,
            _ => self.reject_call("only a spout reads a topic: move `.reads(..)` there"),
        }
    }
    /// Sets the simulated CPU time per tuple. Default 20 us.
    pub fn cpu(&mut self, per_tuple: Span) -> &mut Self {
        self.cpu = per_tuple;
        self
    }
    /// Declares that a bolt may emit or store something else after a failure has reset its fields,
    /// as a filter does that only saves an exact one work. The rows that the job publishes must
    /// still not depend on those fields. The check `state-in-fields` verifies that on the first
    /// 5,000 records of each partition; a job with look-ups is refused.
    pub fn best_effort(&mut self) -> &mut Self {
        self.is_best_effort = true;
        match self.kind {
            ComponentKind::Bolt(_) => self,
            _ => self.reject_call("only a bolt can be `.best_effort()`: remove the call"),
        }
    }

    fn subscribe(&mut self, from: &str, stream: &str, grouping: GroupingSpec) -> &mut Self {
        self.inputs.push(Subscription {
            from: SmolStr::new(from),
            stream: SmolStr::new(stream),
            grouping,
            key: Vec::new(),
        });
        self
    }

    /// Sets how a sink publishes its records.
    pub fn delivery(&mut self, delivery: Delivery) -> &mut Self {
        let ComponentKind::Sink(current) = &mut self.kind else {
            return self
                .reject_call("only a sink can be plain, idempotent or aggregating: add a sink");
        };
        *current = delivery;
        self.declared_idempotent = delivery == Delivery::Idempotent;
        self
    }

    pub(crate) fn tasks(&self) -> u16 {
        self.parallelism
    }

    /// Records an invalid builder call, which `build` reports. The first error wins.
    fn reject_call(&mut self, message: &'static str) -> &mut Self {
        self.invalid_call.get_or_insert(message);
        self
    }

    fn declarations(&self) -> Declarer {
        let mut declarer = Declarer::default();
        match &self.kind {
            ComponentKind::Spout(spout) => spout.declare(&mut declarer),
            ComponentKind::Bolt(bolt) => bolt.declare(&mut declarer),
            ComponentKind::Sink(_) => {}
        }
        declarer
    }

    /// Returns the partitions that a spout reads; empty for bolts and sinks.
    fn partitions(&self, topics: &[(SmolStr, u16)]) -> Result<Range<u16>, TopologyError> {
        if !matches!(self.kind, ComponentKind::Spout(_)) {
            return Ok(0..0);
        }
        let mut first = 0;
        for (name, partitions) in topics {
            if self.topic.as_ref().is_none_or(|topic| topic == name) {
                return Ok(first..first + partitions);
            }
            first += partitions;
        }
        match &self.topic {
            Some(topic) if !topics.is_empty() => {
                let names: Vec<String> =
                    topics.iter().map(|(name, _)| format!("`{name}`")).collect();
                let known = names.join(", ");
                Err(self.error(format!("it reads topic `{topic}`; the scenario has {known}")))
            }
            // Without topics, the spout reads the whole input.
            _ => Ok(0..u16::MAX),
        }
    }

    fn error(&self, message: impl Into<String>) -> TopologyError {
        TopologyError { component: Some(self.name.clone()), message: message.into() }
    }

    /// Validates the component at `index` in `components`, and resolves its subscriptions.
    fn validate(
        &self,
        index: usize,
        first_task: u16,
        components: &[ComponentBuilder],
        max_parallelism: u16,
    ) -> Result<Component, TopologyError> {
        if components.iter().filter(|c| c.name == self.name).count() > 1 {
            return Err(self.error("another component has the same name: names must be unique"));
        }
        if self.parallelism == 0 {
            return Err(self.error("it has 0 tasks: a component needs at least 1"));
        }
        let reads = self.foreign_reads(components)?;
        let Declarer {
            streams, cells, operator_cells, has_partition_state, manual_ack, error, ..
        } = self.declared.clone();
        if let Some(error) = error.or(self.invalid_call.map(String::from)) {
            return Err(self.error(error));
        }
        let is_duplicate = |(n, stream): &(usize, &Stream)| {
            streams[..*n].iter().any(|earlier| earlier.name == stream.name)
        };
        if let Some((_, stream)) = streams.iter().enumerate().find(is_duplicate) {
            return Err(self.error(format!(
                "it declares stream `{}` twice: give one of them another name with \
                 `.named_stream(..)`",
                stream.name
            )));
        }
        self.check_states(&cells, &operator_cells)?;
        let is_spout = matches!(self.kind, ComponentKind::Spout(_));
        if is_spout && !(cells.is_empty() && operator_cells.is_empty()) {
            let help = "declare it in a bolt, or use `.partition_state()`";
            return Err(self.error(format!("a spout cannot have keyed or operator state: {help}")));
        }
        if has_partition_state && !is_spout {
            return Err(self.error("only a spout can have partition state: use `.state(..)`"));
        }
        if manual_ack && is_spout {
            return Err(self.error("a spout has no tuples to ack: remove `.manual_ack()`"));
        }
        if is_spout != self.inputs.is_empty() {
            return Err(self.error(match is_spout {
                true => "a spout cannot subscribe to a stream: only bolts and sinks can",
                false => {
                    "it has no input: subscribe to a component, for example with `.shuffle(..)`"
                }
            }));
        }
        let inputs = self.resolve_inputs(components)?;
        if self.declared.host.is_none() {
            self.check_state_groupings(&inputs, max_parallelism)?;
        }
        self.check_requirements(&inputs, components)?;
        let is_keyless = |input: &Input| !matches!(input.grouping, Grouping::Fields(_));
        if let ComponentKind::Sink(how) = self.kind
            && (how.is_keyed() || self.commits_upserts())
            && let Some(index) = inputs.iter().position(is_keyless)
        {
            let how = if how.is_keyed() { how.name() } else { "upsert" };
            return Err(self.error(format!(
                "it is an {how} sink, so its input from `{}` needs a key: add \
                 `.key(&[\"FIELD\"])` after the subscription",
                self.inputs[index].from
            )));
        }
        let default_stream = streams.iter().position(|stream| stream.name == DEFAULT_STREAM);
        Ok(Component {
            planted_bugs: Vec::new(),
            id: ComponentId(index as u16),
            name: self.name.clone(),
            kind: self.kind.clone(),
            declared_idempotent: self.declared_idempotent,
            upserts: self.commits_upserts(),
            parallelism: self.parallelism,
            first_task: TaskId(first_task),
            default_stream: default_stream.map(|index| StreamId(index as u16)),
            streams,
            cells,
            operator_cells,
            inputs,
            cpu: self.cpu,
            snapshot_cpu: self.snapshot_cpu,
            calls: self.calls,
            tuple_size: self.tuple_size,
            state_types: self.state_types.clone(),
            timing: self.declared.timing,
            partitions: 0..0,
            has_partition_state,
            manual_ack,
            is_best_effort: self.is_best_effort,
            tick: self.declared.tick,
            is_external: self.declared.is_external,
            sometimes: self.declared.sometimes.clone(),
            host: self.declared.host.clone(),
            table: self.declared.table,
            lookup_capacity: self.declared.lookup_capacity.map_or(DEFAULT_LOOKUPS, u32::from),
            reads,
            source: Default::default(),
            service: None,
        })
    }

    fn resolve_inputs(&self, components: &[ComponentBuilder]) -> Result<Vec<Input>, TopologyError> {
        let inputs: Vec<Input> = self
            .inputs
            .iter()
            .map(|subscription| self.resolve(subscription, components))
            .collect::<Result<_, _>>()?;
        let is_duplicate = |(n, input): (usize, &Input)| {
            inputs[..n].iter().any(|i| (i.from, i.stream) == (input.from, input.stream))
        };
        if let Some(index) = inputs.iter().enumerate().position(is_duplicate) {
            let Subscription { from, stream, .. } = &self.inputs[index];
            return Err(self.error(format!(
                "it subscribes twice to stream `{stream}` of `{from}`: remove one subscription"
            )));
        }
        Ok(inputs)
    }

    /// Checks that the groupings bring each tuple to the task that has its state.
    fn check_state_groupings(
        &self,
        inputs: &[Input],
        max_parallelism: u16,
    ) -> Result<(), TopologyError> {
        let Declarer { cells, operator_cells, .. } = &self.declared;
        let has_broadcast_state =
            operator_cells.iter().any(|cell| cell.kind == CellKind::Broadcast);
        if has_broadcast_state && !inputs.iter().any(|i| matches!(i.grouping, Grouping::All)) {
            return Err(self.error(
                "it has broadcast state, which only tuples of an input grouped by `all` can write: \
                 subscribe with `.all(..)`",
            ));
        }
        if cells.is_empty() {
            return Ok(());
        }
        let is_allowed = |grouping: &Grouping| match grouping {
            Grouping::Fields(_) => true,
            Grouping::All => has_broadcast_state,
            _ => false,
        };
        if let Some(index) = inputs.iter().position(|input| !is_allowed(&input.grouping)) {
            return Err(self.error(format!(
                "it has keyed state, so its input from `{}` needs a key: subscribe with \
                 `.fields(..)` instead of {}",
                self.inputs[index].from, inputs[index].grouping
            )));
        }
        if self.parallelism > max_parallelism {
            return Err(self.error(format!(
                "it has {} tasks, but only {max_parallelism} key groups: raise \
                 `.max_parallelism({max_parallelism})` of the topology, or \
                 `topology.max-parallelism` in the scenario",
                self.parallelism
            )));
        }
        Ok(())
    }

    /// Checks that the slots of the states are numbered in declaration order, and that their names
    /// are unique.
    fn check_states(&self, cells: &[Cell], operator: &[Cell]) -> Result<(), TopologyError> {
        for (kind, cells) in [("keyed", cells), ("operator and broadcast", operator)] {
            let misplaced = cells.iter().enumerate().find(|(n, cell)| cell.slot as usize != *n);
            if let Some((n, cell)) = misplaced {
                return Err(self.error(format!(
                    "state `{}` has slot {}, but must have slot {n}: {kind} states are numbered \
                     from 0 in the order of their declarations",
                    cell.name, cell.slot
                )));
            }
        }
        let all_cells = || cells.iter().chain(operator);
        let duplicate = all_cells()
            .find(|cell| all_cells().filter(|other| other.name == cell.name).count() > 1);
        if let Some(cell) = duplicate {
            return Err(self.error(format!(
                "it declares two states called `{}`: names must be unique, because they identify \
                 states in checkpoints",
                cell.name
            )));
        }
        Ok(())
    }

    /// Returns the index of the component `name`. `relation` is the verb of the error message.
    fn find(
        &self,
        name: &str,
        relation: &str,
        components: &[ComponentBuilder],
    ) -> Result<usize, TopologyError> {
        let names: Vec<&str> = components.iter().map(|other| other.name.as_str()).collect();
        names.iter().position(|other| *other == name).ok_or_else(|| {
            self.error(format!(
                "it {relation} `{name}`, which does not exist; the components are {}",
                names.join(", ")
            ))
        })
    }

    /// Checks a subscription, and converts its component, stream and field names to ids and
    /// positions.
    fn resolve(
        &self,
        subscription: &Subscription,
        components: &[ComponentBuilder],
    ) -> Result<Input, TopologyError> {
        let Subscription { from, stream, grouping: spec, key } = subscription;
        let id = self.find(from, "subscribes to", components)?;
        let streams = &components[id].declared.streams;
        let Some(stream_index) = streams.iter().position(|s| s.name == *stream) else {
            let names: Vec<&str> = streams.iter().map(|s| s.name.as_str()).collect();
            return Err(self.error(format!(
                "it subscribes to stream `{stream}` of `{from}`, which does not exist; {}",
                match names.as_slice() {
                    [] => "declare it with `declarer.stream(..)`".to_string(),
                    names => format!("the streams are {}", names.join(", ")),
                }
            )));
        };
        let declared = &streams[stream_index];
        // A sink that writes by key is grouped by that key, so that one task writes each row.
        let is_keyed_sink = self.commits_upserts()
            || matches!(self.kind, ComponentKind::Sink(delivery) if delivery.is_keyed());
        let spec = if is_keyed_sink && !key.is_empty() {
            &GroupingSpec::Fields(key.clone())
        } else {
            spec
        };
        let positions = |names| self.positions(names, &declared.fields);
        let grouping = match spec {
            GroupingSpec::Fields(names) if names.is_empty() => {
                return Err(self.error("`.fields(..)` needs at least one field"));
            }
            GroupingSpec::PartialKey(names) if names.is_empty() => {
                return Err(self.error("`.partial_key_grouping(..)` needs at least one field"));
            }
            GroupingSpec::Fields(names) => Grouping::Fields(positions(names)?),
            GroupingSpec::PartialKey(names) => Grouping::PartialKey(positions(names)?),
            GroupingSpec::Range(name, boundaries) => {
                let field = self.position(name, &declared.fields)?;
                self.check_boundaries(boundaries)?;
                Grouping::Range { field, boundaries: Arc::clone(boundaries) }
            }
            GroupingSpec::Other(grouping) => grouping.clone(),
        };
        if declared.direct != matches!(grouping, Grouping::Direct) {
            return Err(self.error(match declared.direct {
                true => format!(
                    "stream `{stream}` of `{from}` is direct: subscribe with `.direct(..)` instead \
                     of {grouping}"
                ),
                false => format!(
                    "stream `{stream}` of `{from}` is not direct: declare it with \
                     `.direct_stream(..)`, or subscribe with another grouping"
                ),
            }));
        }
        let key = match &grouping {
            Grouping::Fields(fields) if key.is_empty() => fields.clone(),
            _ => positions(key)?,
        };
        Ok(Input {
            from: ComponentId(id as u16),
            stream: StreamId(stream_index as u16),
            grouping,
            key,
        })
    }

    fn positions(&self, names: &[SmolStr], fields: &Fields) -> Result<Vec<u16>, TopologyError> {
        names.iter().map(|name| self.position(name, fields)).collect()
    }

    fn position(&self, name: &SmolStr, fields: &Fields) -> Result<u16, TopologyError> {
        match fields.index_of(name) {
            Some(index) => Ok(index as u16),
            None => Err(self.error(format!(
                "it groups by field `{name}`, but the stream has the fields {}",
                fields.0.iter().map(SmolStr::as_str).collect::<Vec<_>>().join(", ")
            ))),
        }
    }

    fn check_boundaries(&self, boundaries: &[Value]) -> Result<(), TopologyError> {
        let needed = usize::from(self.parallelism) - 1;
        if boundaries.len() != needed {
            return Err(self.error(format!(
                "its range partitioning has {} boundaries, but {} tasks need {needed}",
                boundaries.len(),
                self.parallelism,
            )));
        }
        match boundaries.windows(2).find(|pair| pair[0] >= pair[1]) {
            Some(pair) => Err(self.error(format!(
                "the boundaries of its range partitioning must ascend, but {} comes before {}",
                pair[0], pair[1],
            ))),
            None => Ok(()),
        }
    }
}

/// Sorts components so that emitters precede their subscribers.
fn sort_topologically(components: &[Component]) -> Result<Vec<ComponentId>, TopologyError> {
    let mut order: Vec<ComponentId> = Vec::new();
    while order.len() < components.len() {
        let ready = components.iter().find(|c| {
            !order.contains(&c.id) && c.inputs.iter().all(|input| order.contains(&input.from))
        });
        let Some(component) = ready else {
            // Components that only read from a cycle are not part of it.
            let mut cycle: Vec<_> = components.iter().filter(|c| !order.contains(&c.id)).collect();
            let has_subscriber = |cycle: &[&Component], id| {
                cycle.iter().any(|c| c.inputs.iter().any(|input| input.from == id))
            };
            while let Some(index) = cycle.iter().position(|c| !has_subscriber(&cycle, c.id)) {
                cycle.remove(index);
            }
            let names: Vec<&str> = cycle.iter().map(|c| c.name.as_str()).collect();
            let message = format!("a topology cannot have a cycle: {}", names.join(", "));
            return Err(TopologyError { component: None, message });
        };
        order.push(component.id);
    }
    Ok(order)
}
