//! Topologies whose records, keys and state are your own serde types.
//!
//! A [`Dataflow`] starts with spouts. Each spout and bolt returns the [`Stream`] of its records,
//! from which the next one reads:
//!
//! ```
//! use serde::{Deserialize, Serialize};
//! use stormglass_api::typed::Dataflow;
//!
//! #[derive(Serialize, Deserialize)]
//! struct Scan {
//!     parcel: u32,
//!     depot: String,
//! }
//!
//! let flow = Dataflow::new("parcels");
//! flow.spout::<Scan>("scans", 2)
//!     .fields(&["depot"])
//!     .stateful_map("count", 3, |scan, count: &mut u64| {
//!         *count += 1;
//!         (scan.depot, *count)
//!     })
//!     .sink("publish", 1);
//! flow.finish().build().unwrap();
//! ```
//!
//! A bolt with several states, timers or side outputs is a type that implements [`Bolt`]. The
//! result is an ordinary topology of tuples: [`Data`] says how a record becomes one.

use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::any::TypeId;
use core::cell::RefCell;
use core::marker::PhantomData;
use core::panic::Location;

use smol_str::SmolStr;

use self::adapters::{Closure, Converter, RecordSpout, StatefulMap, TypedBolt};
use self::record::{Layout, Shape, to_value};
use crate::component::{self, ComponentError, Record};
use crate::time::WatermarkStrategy;
use crate::topology::builder::{ComponentBuilder, TopologyBuilder};
use crate::topology::rules::{Condition, JobInput, Model, ModelRows, Rule, Seen};
use crate::topology::stream::DEFAULT_STREAM;
use crate::tuple::Tuple;

mod adapters;
mod bolt;
mod decode;
mod encode;
mod join;
pub(super) mod record;
mod state;
#[cfg(test)]
mod tests;
mod window;

pub use bolt::{Bolt, Context, Declarer, SideOutput, Timer};
pub use record::{Data, from_row, from_values, to_line};
pub use state::{ListState, MapState, State, ValueState};
pub use window::WindowBounds;

/// The field that [`Stream::key_by`] appends to each tuple.
const KEY_FIELD: &str = "(key)";

/// Builds a topology from typed streams.
#[derive(Debug)]
pub struct Dataflow {
    builder: RefCell<TopologyBuilder>,
}

/// Records of the type `T`, and the grouping by which the next bolt or sink gets them: [`Unkeyed`]
/// or [`Keyed`]. Several bolts can read one stream.
///
/// In each method, `name` is that of the new component, and `tasks` is its parallelism. An error
/// that the compiler cannot see, such as an unknown field, is reported when the topology is built.
#[derive(Debug)]
pub struct Stream<'a, T, G = Unkeyed> {
    flow: &'a Dataflow,
    /// A union has several.
    sources: Vec<Source>,
    types: PhantomData<fn(T, G)>,
}

/// A stream of one component, and the grouping by which it is read.
#[derive(Clone, Debug)]
struct Source {
    component: SmolStr,
    stream: SmolStr,
    grouping: Grouping,
}

/// Marks a stream without a key. Its records are shuffled, unless it says otherwise.
#[derive(Debug)]
pub struct Unkeyed;

/// Marks a stream in which records with equal keys go to the same task, and share its keyed state.
/// `K` is the type of the key, or `()` for a grouping by fields.
#[derive(Debug)]
pub struct Keyed<K>(PhantomData<K>);

/// The groupings that state and windows need. Its purpose is the compiler's message.
#[diagnostic::on_unimplemented(
    message = "this stream has no key",
    label = "state, windows and joins are kept by key",
    note = "first group it with `.fields(&[\"FIELD\"])` or `.key_by(|record| KEY)`"
)]
pub trait HasKey {}

#[diagnostic::do_not_recommend]
impl<K> HasKey for Keyed<K> {}

#[derive(Clone, Debug)]
enum Grouping {
    Shuffle,
    Global,
    All,
    Forward,
    Fields(Vec<SmolStr>),
}

impl Dataflow {
    /// Creates an empty topology. Scenario files refer to it by this name.
    pub fn new(name: &str) -> Dataflow {
        Dataflow { builder: RefCell::new(TopologyBuilder::new(name)) }
    }

    /// Adds a spout that reads records of the type `T`: those of a test, JSON objects, or the rows
    /// of a CSV file whose header names the fields. A record that is no `T` ends the run.
    pub fn spout<T: Data>(&self, name: &str, tasks: u16) -> Stream<'_, T> {
        self.builder.borrow_mut().spout(name, RecordSpout::<T>::standard(), tasks);
        self.spout_stream(name)
    }

    /// Adds a spout that turns each record into any number of `T`, such as an `Option`.
    pub fn spout_with<T: Data, I: IntoIterator<Item = T>>(
        &self,
        name: &str,
        tasks: u16,
        parse: impl Fn(&Record) -> Result<I, ComponentError> + Send + Sync + 'static,
    ) -> Stream<'_, T> {
        self.builder.borrow_mut().spout(name, RecordSpout::with_parser(parse), tasks);
        self.spout_stream(name)
    }

    fn spout_stream<T: Data>(&self, name: &str) -> Stream<'_, T> {
        self.builder.borrow_mut().rules.spout_types.push((TypeId::of::<T>(), name.into()));
        self.stream(name, DEFAULT_STREAM)
    }

    /// States a condition on the rows that readers of the sinks can see. It must hold after each
    /// commit, in every run.
    #[track_caller]
    pub fn always(
        &self,
        name: &str,
        condition: impl Fn(&Seen<'_>) -> bool + Send + Sync + 'static,
    ) {
        let function: Arc<Condition> = Arc::new(condition);
        let rule = Rule { name: name.into(), place: Location::caller(), function };
        self.builder.borrow_mut().rules.always.push(rule);
    }

    /// States the final rows of a sink, in any order, as a function of the input. A struct with
    /// some of the sink's fields compares only those.
    #[track_caller]
    pub fn expect<T: Data, I: IntoIterator<Item = T>>(
        &self,
        sink: &str,
        model: impl Fn(&JobInput<'_>) -> I + Send + Sync + 'static,
    ) {
        let shape = Shape::of::<T>();
        let function: Arc<Model> = Arc::new(move |input| {
            let mut rows = Vec::new();
            for record in model(input) {
                shape.write(&record, rows.push_mut(Vec::new()))?;
            }
            Ok(ModelRows { fields: shape.fields(), rows })
        });
        let rule = Rule { name: sink.into(), place: Location::caller(), function };
        self.builder.borrow_mut().rules.expected.push(rule);
    }

    /// Reads any stream of a component as records. The fields of a struct are found by their names.
    pub fn stream<T: Data>(&self, component: &str, stream: &str) -> Stream<'_, T> {
        let (component, stream) = (component.into(), stream.into());
        let sources = Vec::from([Source { component, stream, grouping: Grouping::Shuffle }]);
        Stream { flow: self, sources, types: PhantomData }
    }

    /// Gives access to the untyped builder, for its options and its further groupings.
    pub fn untyped(&self, change: impl FnOnce(&mut TopologyBuilder)) {
        change(&mut self.builder.borrow_mut());
    }

    /// Returns the topology, which a registry or a simulation takes.
    pub fn finish(self) -> TopologyBuilder {
        self.builder.into_inner()
    }
}

impl<'a, T: Data> Stream<'a, T> {
    /// Lets the spout of this stream emit watermarks. The record's `field` is its event time, in
    /// milliseconds since 1970.
    #[must_use]
    pub fn watermarks(self, field: &str, strategy: WatermarkStrategy) -> Self {
        self.configure(|spout| _ = spout.watermarks(field, strategy))
    }

    /// Lets the spout of this stream read another topic than the input.
    #[must_use]
    pub fn reads(self, topic: &str) -> Self {
        self.configure(|spout| _ = spout.reads(topic))
    }

    /// Changes the options of the component that emits this stream, such as its CPU time.
    #[must_use]
    pub fn configure(self, change: impl Fn(&mut ComponentBuilder)) -> Self {
        for source in &self.sources {
            self.flow.builder.borrow_mut().component_mut(&source.component).map(&change);
        }
        self
    }

    /// Returns a side output of the bolt that emits this stream.
    pub fn side_output<U: Data>(&self, output: SideOutput<U>) -> Stream<'a, U> {
        let mut side = self.regrouped(&Grouping::Shuffle);
        for source in &mut side.sources {
            source.stream = output.name.into();
        }
        side
    }

    /// Returns the records of two different streams. Each keeps its grouping, so
    /// `rules.all().union(&events)` sends each rule to all tasks, and each event to one. A key
    /// comes after the union.
    #[must_use]
    pub fn union(&self, other: &Stream<'a, T>) -> Self {
        let sources = [&self.sources[..], &other.sources].concat();
        Stream { flow: self.flow, sources, types: PhantomData }
    }

    /// Groups the records by these fields (Storm's fields grouping).
    pub fn fields(&self, fields: &[&str]) -> Stream<'a, T, Keyed<()>> {
        self.regrouped(&Grouping::Fields(fields.iter().map(SmolStr::new).collect()))
    }

    /// Groups the records by a function. A bolt called `SOURCE-key` computes it, and appends it as
    /// the field `(key)`. Unlike with fields, the compiler checks that the keys of a join match.
    pub fn key_by<K: Data>(
        &self,
        key: impl Fn(&T) -> K + Send + Sync + 'static,
    ) -> Stream<'a, T, Keyed<K>> {
        let (layouts, shape) = (self.layouts(), Shape::of::<T>());
        let fields = [shape.fields(), Vec::from([KEY_FIELD.into()])].concat();
        let appender = Converter::new(fields, layouts.clone(), move |tuple: &Tuple<'_>, row| {
            let record = layouts[tuple.input].read(tuple.values)?;
            shape.write(&record, row)?;
            to_value(&key(&record)).map(|key| row.push(key))
        });

        let mut builder = self.flow.builder.borrow_mut();
        let source = &self.sources[0].component;
        let tasks = builder.component_mut(source).map_or(1, |source| source.tasks());
        let mut name = format!("{source}-key");
        while builder.component_mut(&name).is_some() {
            name += "-key";
        }
        self.forward().subscribe(builder.bolt(&name, appender, tasks));
        let keyed = self.flow.stream::<T>(&name, DEFAULT_STREAM);
        keyed.regrouped(&Grouping::Fields(Vec::from([KEY_FIELD.into()])))
    }

    /// Sends all records to the first task of the next component.
    #[must_use]
    pub fn global(&self) -> Self {
        self.regrouped(&Grouping::Global)
    }

    /// Sends each record to all tasks of the next component.
    #[must_use]
    pub fn all(&self) -> Self {
        self.regrouped(&Grouping::All)
    }

    /// Sends the records of each task to the next component's task with the same index. They stay
    /// in order if both have the same number of tasks.
    #[must_use]
    pub fn forward(&self) -> Self {
        self.regrouped(&Grouping::Forward)
    }

    fn regrouped<U, G>(&self, grouping: &Grouping) -> Stream<'a, U, G> {
        let regroup = |source: &Source| Source { grouping: grouping.clone(), ..source.clone() };
        let sources = self.sources.iter().map(regroup).collect();
        Stream { flow: self.flow, sources, types: PhantomData }
    }
}

impl<'a, T: Data, G> Stream<'a, T, G> {
    /// Adds a bolt. Its input must be the type of this stream:
    ///
    /// ```compile_fail,E0271
    /// # use stormglass_api::component::ComponentError;
    /// # use stormglass_api::typed::{Bolt, Context, Dataflow};
    /// #[derive(Clone)]
    /// struct Double;
    ///
    /// impl Bolt for Double {
    ///     type Input = i64;
    ///     type Output = i64;
    ///     fn execute(&mut self, n: i64, cx: &mut Context<i64>) -> Result<(), ComponentError> {
    ///         Ok(cx.emit(2 * n))
    ///     }
    /// }
    ///
    /// // error: type mismatch resolving `<Double as Bolt>::Input == String`
    /// Dataflow::new("words").spout::<String>("words", 1).bolt("double", 1, Double);
    /// ```
    pub fn bolt<B: Bolt<Input = T>>(
        &self,
        name: &str,
        tasks: u16,
        bolt: B,
    ) -> Stream<'a, B::Output> {
        self.operator(name, tasks, TypedBolt::new(bolt, self.layouts()))
    }

    /// Adds a bolt of the untyped layer, such as a pattern or `Deduplicate`. The fields of `U` are
    /// found in its output by their names.
    pub fn operator<U: Data>(
        &self,
        name: &str,
        tasks: u16,
        bolt: impl component::Bolt + 'static,
    ) -> Stream<'a, U> {
        self.subscribe(self.flow.builder.borrow_mut().bolt(name, bolt, tasks));
        self.flow.stream(name, DEFAULT_STREAM)
    }

    /// Adds a bolt that calls a closure, which can emit records and fail.
    ///
    /// Each task has a copy of the closure, and a failure resets the variables that it captures.
    pub fn process<U: Data, F>(&self, name: &str, tasks: u16, process: F) -> Stream<'a, U>
    where
        F: FnMut(T, &mut Context<'_, U>) -> Result<(), ComponentError>,
        F: Clone + Send + Sync + 'static,
    {
        self.bolt(name, tasks, Closure(process, PhantomData))
    }

    /// Adds a bolt that emits the records that a closure returns. An `Option` makes it a filter.
    pub fn flat_map<U: Data, I: IntoIterator<Item = U>>(
        &self,
        name: &str,
        tasks: u16,
        mut map: impl FnMut(T) -> I + Clone + Send + Sync + 'static,
    ) -> Stream<'a, U> {
        self.process(name, tasks, move |record, cx| {
            map(record).into_iter().for_each(|output| cx.emit(output));
            Ok(())
        })
    }

    /// Adds a bolt that emits one record for each.
    pub fn map<U: Data>(
        &self,
        name: &str,
        tasks: u16,
        mut map: impl FnMut(T) -> U + Clone + Send + Sync + 'static,
    ) -> Stream<'a, U> {
        self.flat_map(name, tasks, move |record| [map(record)])
    }

    /// Adds a bolt with one state per key, which starts as `S::default()` and has the bolt's name.
    /// It emits one record for each. The stream must have a key:
    ///
    /// ```compile_fail,E0277
    /// # use stormglass_api::typed::Dataflow;
    /// let flow = Dataflow::new("words");
    /// // error: this stream has no key
    /// flow.spout::<String>("words", 1).stateful_map("count", 1, |_, count: &mut u64| *count);
    /// ```
    pub fn stateful_map<S: Data + Default, U: Data>(
        &self,
        name: &'static str,
        tasks: u16,
        map: impl FnMut(T, &mut S) -> U + Clone + Send + Sync + 'static,
    ) -> Stream<'a, U>
    where
        G: HasKey,
    {
        self.bolt(name, tasks, StatefulMap(map, ValueState::new(name), PhantomData))
    }

    /// Adds a sink that publishes each record exactly once, in transactions. The setting
    /// `topology.services` can lead it to a connector of your own; see "Write a sink" in the guide.
    pub fn sink(&self, name: &str, tasks: u16) {
        self.sink_with(name, tasks, |sink| sink);
    }

    /// Adds a sink with options, as in `|sink| sink.key(&["depot"]).idempotent()`.
    pub fn sink_with(
        &self,
        name: &str,
        tasks: u16,
        options: impl FnOnce(&mut ComponentBuilder) -> &mut ComponentBuilder,
    ) {
        if self.key_fields() == [KEY_FIELD] {
            // A sink publishes all fields of a tuple, so a bolt first removes the appended key.
            let records = self.map(&format!("{name}-records"), tasks, core::convert::identity);
            return records.forward().sink_with(name, tasks, options);
        }
        let mut builder = self.flow.builder.borrow_mut();
        let sink = builder.sink(name, tasks);
        self.subscribe(sink);
        options(sink).share_key(self.sources.len());
    }

    fn subscribe(&self, component: &mut ComponentBuilder) {
        for Source { component: source, stream, grouping } in &self.sources {
            match grouping {
                Grouping::Shuffle => component.shuffle_stream(source, stream),
                Grouping::Global => component.global(source, stream),
                Grouping::All => component.all(source, stream),
                Grouping::Forward => component.forward(source, stream),
                Grouping::Fields(key) => {
                    let key = Vec::from_iter(key.iter().map(SmolStr::as_str));
                    component.fields_stream(source, stream, &key)
                }
            };
        }
    }

    /// Returns the fields by which the records are grouped; none without a key.
    fn key_fields(&self) -> &[SmolStr] {
        match &self.sources[0].grouping {
            Grouping::Fields(fields) => fields,
            _ => &[],
        }
    }

    /// Finds the fields of `T` in the tuples of each source.
    fn layouts(&self) -> Vec<Layout> {
        let builder = self.flow.builder.borrow();
        let layout = |source: &Source| {
            let streams = builder.streams_of(&source.component);
            let stream = streams.into_iter().find(|stream| stream.name == source.stream);
            Layout::of::<T>(&stream.map(|stream| stream.fields.0).unwrap_or_default())
        };
        self.sources.iter().map(layout).collect()
    }
}
