//! Random topologies built with the Rust API. The scenario lists their components under
//! `topology.settings`, so that a failure can be read, reduced by hand, and kept as a test.

use serde::{Deserialize, Serialize};
use stormglass_engine::api::builder::{ComponentBuilder, TopologyBuilder};
use stormglass_engine::api::stream::DEFAULT_STREAM;
use stormglass_engine::api::time::WatermarkStrategy;
use stormglass_engine::api::tuple::Tuple;
use stormglass_engine::api::value::{Value, fingerprint};
use stormglass_engine::operators::basic::{Enrich, RunningAggregate, Transform};
use stormglass_engine::operators::join::{Join, JoinInput, JoinKind};
use stormglass_engine::operators::pattern::Pattern;
use stormglass_engine::operators::window::{COUNT, LATE, SUM, SessionGap, Window};
use stormglass_sim::time::Span;

use super::Draft;
use super::bolts::{CustomBolt, Events, FIELDS, Neighbours, ODD, RemoteCounter, event};
use super::records::{self, DISORDER};

/// A generated topology.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct Graph {
    /// The components.
    components: Vec<Vertex>,
    /// Whether it declares that its outputs do not depend on the order of records.
    #[serde(default)]
    commutative_outputs: bool,
}

/// A component of a generated topology.
#[derive(Serialize, Deserialize)]
pub(super) struct Vertex {
    /// Name of the component.
    name: String,
    /// "spout", "sink", or the name of an operator.
    kind: String,
    /// Number of tasks.
    #[serde(default = "default_tasks")]
    tasks: u16,
    /// Topic of a spout. For other components the inputs, each as `component` or
    /// `component:stream`.
    from: Vec<String>,
    /// Watermark strategy of a spout. For other components the grouping.
    #[serde(default = "default_grouping")]
    by: String,
}

fn default_tasks() -> u16 {
    2
}

fn default_grouping() -> String {
    "fields".to_string()
}

/// A kind of bolt.
struct Operator {
    name: &'static str,
    inputs: Inputs,
    /// Bitwise OR of the property constants below.
    is: u8,
    add: for<'b> fn(&'b mut TopologyBuilder, &str, u16) -> &'b mut ComponentBuilder,
}

/// Number and grouping of an operator's inputs.
#[derive(Clone, Copy, PartialEq)]
enum Inputs {
    /// One or two, with any grouping.
    Any,
    /// One or two, by key.
    Keyed,
    /// Two different upstream components, by key.
    Pair,
    /// One with any grouping, and a broadcast.
    Broadcast,
}

/// Each output depends on one input tuple only.
const PURE: u8 = 1 | ORDER_FREE;
/// Outputs do not depend on the order of tuples.
const ORDER_FREE: u8 = 2;
/// The bolt emits fields other than [`FIELDS`].
const WIDE: u8 = 4;
/// The bolt has the stream [`LATE`].
const HAS_LATE: u8 = 8;
const WINDOW: u8 = WIDE | HAS_LATE;

const KEY: &[&str] = &["key"];
const SECOND: Span = Span::secs(1);

macro_rules! operators {
    ($component:ident; $($name:literal, $inputs:ident, $is:expr, $bolt:expr;)*) => {
        &[$(Operator {
            name: $name,
            inputs: Inputs::$inputs,
            is: $is,
            add: |builder, $component, tasks| builder.bolt($component, $bolt, tasks),
        }),*]
    };
}

const OPERATORS: &[Operator] = operators! {
    name;
    "filter", Any, PURE, Transform::filter(&FIELDS, |tuple| event(tuple)[1] % 3 != 0);
    "map", Any, PURE, Transform::map(&FIELDS, |tuple| rekeyed(tuple, 1));
    "flat-map", Any, PURE, Transform::flat_map(&FIELDS, |tuple| {
        (0..event(tuple)[1] % 3).map(|by| rekeyed(tuple, by)).collect()
    });
    "split", Any, PURE, CustomBolt::Split;
    "route", Any, PURE, CustomBolt::Route;
    "sample", Any, 0, CustomBolt::Sample;
    "buffer", Any, 0, CustomBolt::Buffer;
    "remote-counter", Any, 0, RemoteCounter(name.to_string());
    "enrich", Broadcast, WIDE, Enrich::new(&["key", "time"], "key", &["value"]);
    "sum", Keyed, WIDE, RunningAggregate::new(KEY, ("value", SUM));
    "deduplicate", Keyed, 0, CustomBolt::Deduplicate;
    "throttle", Keyed, 0, CustomBolt::Throttle;
    "rank", Keyed, 0, CustomBolt::Rank;
    "event-timer", Keyed, 0, CustomBolt::Silence;
    "processing-timer", Keyed, 0, CustomBolt::Reminder;
    "tumbling", Keyed, WINDOW | ORDER_FREE, sum(Window::tumbling(SECOND));
    "sliding", Keyed, WINDOW | ORDER_FREE, sum(Window::sliding(SECOND * 2, SECOND));
    "session", Keyed, WINDOW, sum(Window::session(SessionGap::Fixed(Span::millis(400))));
    "lateness", Keyed, WINDOW, sum(Window::tumbling(SECOND).lateness(SECOND));
    "count-window", Keyed, WINDOW, Window::count(3).aggregate(KEY, "time", ("value", COUNT));
    "processing-window", Keyed, WINDOW, sum(Window::tumbling(SECOND).processing_time());
    "sequence", Keyed, WINDOW | ORDER_FREE, {
        let low = Pattern::begin("low", |event| event.int("value") < 4);
        let rise = low.followed_by("high", |event| event.int("value") > 6);
        rise.within(SECOND).sorted().detect(KEY, "time", &["value"])
    };
    "absence", Keyed, WINDOW, {
        let high = Pattern::begin("high", |event| event.int("value") > 6);
        let alone = high.not_followed_by("low", |event| event.int("value") < 2);
        alone.within(SECOND).detect(KEY, "time", &["value"])
    };
    "window-join", Pair, WIDE | ORDER_FREE, {
        join(JoinKind::Inner).in_window(Window::tumbling(Span::millis(300)))
    };
    "interval-join", Pair, WINDOW, join(JoinKind::Left).between(-100, 200);
    "temporal-join", Pair, WINDOW | ORDER_FREE, join(JoinKind::Left).as_of();
    "look-up-join", Pair, WIDE, join(JoinKind::Inner).look_up();
    "table-join", Pair, WIDE, join(JoinKind::Left).tables();
};

const GROUPINGS: &[&str] = &[
    "shuffle",
    "fields",
    "load-aware",
    "local",
    "partial-key",
    "none",
    "random",
    "global",
    "range",
    "all",
    "custom",
];

fn rekeyed(tuple: &Tuple<'_>, by: i64) -> Vec<Value> {
    let [key, value, time] = event(tuple);
    [(key + value + by) % 5, value, time].map(Value::Int).into()
}

fn sum(window: Window) -> stormglass_engine::operators::window::WindowBolt {
    window.aggregate(KEY, "time", ("value", SUM))
}

fn join(kind: JoinKind) -> Join {
    let input = JoinInput::new(KEY, "time", &["value"]);
    Join::new(input.clone(), input).kind(kind)
}

/// Converts the output of any operator to an event with [`FIELDS`].
fn narrow(tuple: &Tuple<'_>) -> Vec<Value> {
    let time = ["time", "window_time", "match_time"].into_iter().find_map(|name| tuple.get(name));
    let value = (fingerprint(tuple.values) % 10) as i64;
    vec![event(tuple)[0].into(), value.into(), time.cloned().unwrap_or(Value::Int(0))]
}

fn operator(name: &str) -> Option<&'static Operator> {
    OPERATORS.iter().find(|operator| operator.name == name)
}

/// Builds the topology that a scenario lists.
pub(super) fn build(graph: &Graph) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("generated");
    for Vertex { name, kind, tasks, from, by } in &graph.components {
        let component = match kind.as_str() {
            "spout" => {
                let bounded = WatermarkStrategy::bounded(Span::millis(DISORDER));
                let strategy = match by.as_str() {
                    "idle" => bounded.idle_after(Span::millis(150)),
                    "aligned" => bounded.aligned_within(SECOND * 2),
                    _ => bounded,
                };
                builder.spout(name, Events, *tasks).reads(&from[0]).watermarks("time", strategy);
                continue;
            }
            "sink" => builder.sink(name, *tasks),
            "narrow" => builder.bolt(name, Transform::map(&FIELDS, narrow), *tasks),
            _ => (operator(kind).expect("a known kind").add)(&mut builder, name, *tasks),
        };
        let broadcasts = operator(kind).is_some_and(|of| of.inputs == Inputs::Broadcast);
        for (at, emitter) in from.iter().enumerate() {
            let by = if broadcasts && at > 0 { "all" } else { by };
            subscribe(component, emitter, by, *tasks);
            if kind == "sink" {
                component.key(KEY);
            }
        }
    }
    if graph.commutative_outputs {
        builder.commutative_outputs();
    }
    builder
}

fn subscribe(component: &mut ComponentBuilder, emitter: &str, by: &str, tasks: u16) {
    let (from, stream) = emitter.split_once(':').unwrap_or((emitter, DEFAULT_STREAM));
    let boundaries = (1..i64::from(tasks)).map(|task| Value::Int(2 * task));
    match by {
        "shuffle" => component.shuffle_stream(from, stream),
        "fields" => component.fields_stream(from, stream, KEY),
        "load-aware" => component.load_aware_shuffle_grouping(from, stream),
        "local" => component.local_or_shuffle_grouping(from, stream),
        "partial-key" => component.partial_key_grouping(from, stream, KEY),
        "none" => component.none_grouping(from, stream),
        "random" => component.random_partition(from, stream),
        "global" => component.global(from, stream),
        "range" => component.range_partition(from, stream, "key", boundaries),
        "all" => component.all(from, stream),
        "custom" => component.custom_grouping(from, stream, Neighbours::default()),
        "direct" => component.direct(from, stream),
        other => panic!("there is no grouping `{other}`"),
    };
}

/// Topology under construction.
#[derive(Default)]
struct GraphDraft {
    /// The components in TOML.
    components: Vec<String>,
    /// The streams of operators and spouts.
    streams: Vec<Stream>,
}

struct Stream {
    /// `component` or `component:stream`.
    name: String,
    /// Whether the stream has fields other than [`FIELDS`].
    wide: bool,
    /// Whether the stream has a subscriber.
    is_read: bool,
}

impl GraphDraft {
    fn add(&mut self, name: &str, kind: &str, tasks: u64, from: &[String], by: &str) {
        let from = from.join("', '");
        let rest = format!("tasks = {tasks}, from = ['{from}'], by = '{by}'");
        self.components.push(format!("    {{ name = '{name}', kind = '{kind}', {rest} }},\n"));
    }

    fn add_stream(&mut self, name: String, wide: bool) {
        self.streams.push(Stream { name, wide, is_read: false });
    }

    /// Chooses a stream of events, most often one that has no subscriber yet.
    fn input(&mut self, draft: &mut Draft<'_>) -> String {
        let all = 0..self.streams.len();
        let unread: Vec<usize> = all.clone().filter(|at| !self.streams[*at].is_read).collect();
        let at = match unread.is_empty() || draft.between(0, 3) == 0 {
            true => *draft.pick(&all.collect::<Vec<_>>()),
            false => *draft.pick(&unread),
        };
        let Stream { name, wide, .. } = &self.streams[at];
        let mut name = name.clone();
        if *wide {
            let narrow = format!("{name}-out");
            self.add(&narrow, "narrow", draft.between(1, 2), &[name], "shuffle");
            name = narrow;
        }
        self.streams[at] = Stream { name: name.clone(), wide: false, is_read: true };
        name
    }

    /// Adds an operator that reads existing streams.
    fn add_operator(&mut self, draft: &mut Draft<'_>, number: u64, operator: &Operator) {
        let name = format!("b{number}");
        let mut from = vec![self.input(draft)];
        let needs_two = matches!(operator.inputs, Inputs::Pair | Inputs::Broadcast);
        if needs_two || draft.weighted("inputs", &[("one", 3, false), ("union", 1, true)]) {
            let mut second = self.input(draft);
            if second == from[0] {
                // A diamond: the same tuples arrive by two paths.
                second = format!("{name}-in");
                self.add(&second, "map", draft.between(1, 2), &from, "shuffle");
            }
            from.push(second);
        }
        let by = match operator.inputs {
            Inputs::Any => draft.choose("grouping", GROUPINGS),
            Inputs::Broadcast => "shuffle",
            Inputs::Keyed | Inputs::Pair => "fields",
        };
        self.add(&name, operator.name, draft.between(1, 3), &from, by);
        match operator.name {
            // Tasks are numbered in the order of names, so this component has tasks 1 and 2.
            "route" => {
                self.add("a-target", "map", 2, &[name], "direct");
                return self.add_stream("a-target".to_string(), false);
            }
            "remote-counter" => {
                draft.set("services.counters", "{ kind = 'cassandra', nodes = 3 }");
                draft.set(&format!("topology.services.{name}"), "'counters'");
            }
            "split" => self.add_stream(format!("{name}:{ODD}"), false),
            _ => {}
        }
        if operator.is & HAS_LATE != 0 && draft.choose("late", &["dropped", "sink"]) == "sink" {
            self.add(&format!("late-{number}"), "sink", 1, &[format!("{name}:{LATE}")], "shuffle");
        }
        self.add_stream(name, operator.is & WIDE != 0);
    }
}

/// Draws a topology with one to five operators.
pub(super) fn draw(draft: &mut Draft<'_>) {
    let mut graph = GraphDraft::default();
    for (number, topic) in (1..).zip(records::draw(draft)) {
        let name = format!("s{number}");
        let strategies =
            [("bounded", 4, "bounded"), ("idle", 1, "idle"), ("aligned", 1, "aligned")];
        let watermarks = draft.weighted("watermarks", &strategies);
        graph.add(&name, "spout", draft.between(1, 2), &[topic.to_string()], watermarks);
        graph.add_stream(name, false);
    }
    let wanted = draft.weighted("operators", &[("any", 3, 0), ("order-free", 1, ORDER_FREE)]);
    let mut common = u8::MAX;
    for number in 1..=draft.between(1, 5) {
        let is_available = |of: &&Operator| of.name != "route" || !draft.has(("operator", "route"));
        let available: Vec<_> = OPERATORS
            .iter()
            .filter(|of| of.is & wanted == wanted)
            .filter(is_available)
            .map(|of| (of.name, 1, of))
            .collect();
        let operator = draft.weighted("operator", &available);
        graph.add_operator(draft, number, operator);
        common &= operator.is;
    }
    let unread = graph.streams.iter().filter(|stream| !stream.is_read);
    let unread: Vec<String> = unread.map(|stream| stream.name.clone()).collect();
    let at_once = draft.weighted("sinks", &[("one", 1, unread.len()), ("one a stream", 1, 1)]);
    for (number, from) in (1..).zip(unread.chunks(at_once)) {
        let by = draft.choose("grouping of a sink", &["shuffle", "fields", "global", "all"]);
        graph.add(&format!("publish-{number}"), "sink", draft.between(1, 2), from, by);
    }
    draft.repeats_keys = common & PURE == PURE;
    draft.set("topology.name", "'generated'");
    draft.set("topology.settings.components", format!("[\n{}]", graph.components.concat()));
    if common & ORDER_FREE != 0 {
        draft.set("topology.settings.commutative-outputs", true);
    }
}
