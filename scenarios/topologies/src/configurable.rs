//! Random topologies built with the Rust API. The scenario lists their components under
//! `topology.settings`, so that a failure can be read, reduced by hand, and kept as a test.

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use stormglass_api::operators::basic::{Deduplicate, Enrich, RunningAggregate, Transform};
use stormglass_api::operators::changes::{ToRetract, ToUpsert};
use stormglass_api::operators::event_sourcing::EventSourced;
use stormglass_api::operators::join::{Join, JoinInput, JoinKind};
use stormglass_api::operators::pattern::{Pattern, Skip};
use stormglass_api::operators::window::{
    AVERAGE, COUNT, DISTINCT, Evictor, SUM, SessionGap, Window, WindowBolt, WindowTrigger,
};
use stormglass_api::time::WatermarkStrategy;
use stormglass_api::topology::builder::{ComponentBuilder, TopologyBuilder};
use stormglass_api::topology::stream::DEFAULT_STREAM;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::{Value, fingerprint};
use stormglass_sim::time::Span;

use self::bolts::{CustomBolt, Events, Neighbours, RemoteCounter};
use self::collections::CheckedCollections;
use self::patterns::PatternStage;
pub use self::records::{DISORDER, ODD};
use self::records::{FIELDS, event};

mod bolts;
mod collections;
mod patterns;
pub(crate) mod records;
mod specifications;

/// A generated topology.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Graph {
    /// The components.
    components: Vec<Vertex>,
    /// Whether it declares that its outputs do not depend on the order of records.
    #[serde(default)]
    commutative_outputs: bool,
}

/// A component of a generated topology.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
struct Vertex {
    /// Name of the component.
    name: String,
    /// "spout", "sink", or the name of an operator.
    #[serde(deserialize_with = "known_kind")]
    kind: String,
    /// Number of tasks.
    #[serde(default = "default_tasks")]
    tasks: u16,
    /// Topic of a spout. For other components the inputs, each as `component` or
    /// `component:stream`.
    from: Vec<String>,
    /// Watermark strategy of a spout. For other components the grouping.
    #[serde(default = "default_grouping", deserialize_with = "known_grouping")]
    by: String,
    /// Function of a window: "sum", "count", "average" or "distinct". The default is "sum".
    #[serde(default)]
    aggregate: WindowFunction,
    /// Stages of the operator "pattern".
    #[serde(default)]
    stages: Vec<PatternStage>,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum WindowFunction {
    #[default]
    Sum,
    Count,
    Average,
    Distinct,
}

impl Vertex {
    fn windows(&self, window: Window) -> WindowBolt {
        let aggregate = [SUM, COUNT, AVERAGE, DISTINCT][self.aggregate as usize];
        window.aggregate(KEY, "time", ("value", aggregate))
    }

    /// Returns the reason why the keys do not fit the kind, if there is one.
    fn mistake(&self) -> Option<String> {
        let Vertex { kind, by, .. } = self;
        let fitting = match operator(kind).map(|bolt| bolt.inputs) {
            _ if kind == "spout" => WATERMARKS.to_vec(),
            Some(BoltInputs::Keyed | BoltInputs::Pair) => vec!["fields"],
            _ => [GROUPINGS, &["direct"]].concat(),
        };
        if !fitting.contains(&by.as_str()) && by != "fields" {
            Some(format!("`by` of a {kind} is `{by}`: write {}", fitting.join(", ")))
        } else if kind == "spout" && self.from.len() != 1 {
            Some("a spout reads one topic: name it in `from`".into())
        } else {
            let is_pattern = has_property(kind, PATTERN);
            (is_pattern == self.stages.is_empty())
                .then(|| "a pattern needs `stages`, and no other operator has them".into())
        }
    }
}

const WATERMARKS: &[&str] = &["bounded", "idle", "aligned", "counted", "untimed"];

fn known_kind<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    let operators = OPERATORS.iter().map(|kind| kind.name);
    one_of(from, operators.chain(["spout", "sink", "narrow"]).collect())
}

fn known_grouping<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    one_of(from, [GROUPINGS, &["direct"], WATERMARKS].concat())
}

fn one_of<'de, D: Deserializer<'de>>(from: D, known: Vec<&str>) -> Result<String, D::Error> {
    match String::deserialize(from)? {
        name if known.contains(&name.as_str()) => Ok(name),
        name => Err(serde::de::Error::custom(format!("`{name}` is none of {}", known.join(", ")))),
    }
}

fn default_tasks() -> u16 {
    2
}

fn default_grouping() -> String {
    "fields".to_string()
}

pub struct BoltKind {
    pub name: &'static str,
    pub inputs: BoltInputs,
    /// Bitwise OR of the property constants below.
    pub is: u16,
    pub hints: DrawHints,
    add: for<'b> fn(&'b mut TopologyBuilder, &Vertex) -> &'b mut ComponentBuilder,
}

impl BoltKind {
    pub fn has(&self, property: u16) -> bool {
        self.is & property == property
    }
}

/// Special treatment of an operator by the generator of jobs.
pub struct DrawHints {
    /// Replaces the usual weight. With 0, the operator only prepares the input of others.
    pub weight: Option<u64>,
    /// The operators that prepare its input, in order.
    pub after: &'static [&'static str],
}

/// Number and grouping of an operator's inputs.
#[derive(Clone, Copy, PartialEq)]
pub enum BoltInputs {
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
pub const PURE: u16 = 1 | ORDER_FREE;
/// Outputs do not depend on the order of tuples.
pub const ORDER_FREE: u16 = 2;
/// The bolt emits fields other than key, value and time.
pub const WIDE: u16 = 4;
/// The bolt has the stream `late`.
pub const HAS_LATE: u16 = 8;
/// The bolt needs watermarks.
pub const TIMED: u16 = 16;
/// The bolt aggregates windows in event time, with any function, of integers or floats.
pub const AGGREGATES: u16 = 32;
/// The bolt needs `stages`.
pub const PATTERN: u16 = 64;
/// The bolt emits directly to tasks 1 and 2.
pub const DIRECT: u16 = 128;
/// The bolt updates a distributed table.
pub const REMOTE: u16 = 256;
/// The bolt has the stream [`ODD`].
pub const HAS_ODD: u16 = 512;
const WINDOW: u16 = WIDE | HAS_LATE | TIMED;
const PLAIN_WINDOW: u16 = WINDOW | AGGREGATES | ORDER_FREE;

const KEY: &[&str] = &["key"];
const SECOND: Span = Span::secs(1);

macro_rules! operators {
    ($component:ident;
     $($name:literal, $inputs:ident, $is:expr, $bolt:expr $(, $hint:ident: $value:expr)?;)*) => {
        &[$(BoltKind {
            name: $name,
            inputs: BoltInputs::$inputs,
            is: $is,
            hints: DrawHints { $($hint: $value,)? ..DrawHints { weight: None, after: &[] } },
            add: |builder, $component| builder.bolt(&$component.name, $bolt, $component.tasks),
        }),*]
    };
}

/// Each row: name, inputs, properties, the bolt, and optionally one of the [`DrawHints`].
pub const OPERATORS: &[BoltKind] = operators! {
    vertex;
    "filter", Any, PURE, Transform::filter(&FIELDS, |tuple| event(tuple)[1] % 3 != 0);
    "map", Any, PURE, Transform::map(&FIELDS, |tuple| rekeyed(tuple, 1));
    "flat-map", Any, PURE, Transform::flat_map(&FIELDS, |tuple| {
        (0..event(tuple)[1] % 3).map(|by| rekeyed(tuple, by)).collect()
    });
    "split", Any, PURE | HAS_ODD, CustomBolt::Split;
    "route", Any, PURE | DIRECT, CustomBolt::Route;
    "sample", Any, 0, CustomBolt::Sample;
    "buffer", Any, 0, CustomBolt::Buffer;
    "remote-counter", Any, REMOTE, RemoteCounter(vertex.name.clone());
    "enrich", Broadcast, WIDE, Enrich::new(&["key", "time"], "key", &["value"]);
    "sum", Keyed, WIDE, RunningAggregate::new(KEY, ("value", SUM));
    "collections", Keyed, 0, CheckedCollections, weight: Some(4);
    "quarters", Any, PURE | WIDE, Transform::map(&FIELDS, |tuple| quartered(event(tuple))),
        weight: Some(0);
    "any-key", Any, PURE | WIDE, Transform::map(KEY, |tuple| vec![any_key(event(tuple))]),
        weight: Some(0);
    "count", Keyed, WIDE, RunningAggregate::new(KEY, ("value", COUNT)), after: &["any-key"];
    "keys", Keyed, WIDE, Deduplicate::new(KEY, &[]), after: &["any-key"];
    "event-sourced", Keyed, WIDE, {
        let count = |state: &Value, _: &Value| (state.as_int().unwrap_or(0) + 1).into();
        EventSourced::new(KEY, "value", |_, _| vec![true.into()], count).snapshot_every(3)
    }, after: &["any-key"];
    "to-retract", Keyed, WIDE, ToRetract::new(KEY, &["value"]), weight: Some(0);
    "to-upsert", Keyed, WIDE, ToUpsert::new(KEY, &["value"]), after: &["count", "to-retract"];
    "deduplicate", Keyed, 0, CustomBolt::Deduplicate;
    "throttle", Keyed, 0, CustomBolt::Throttle;
    "rank", Keyed, 0, CustomBolt::Rank;
    "event-timer", Keyed, TIMED, CustomBolt::Silence;
    "processing-timer", Keyed, 0, CustomBolt::Reminder;
    "tumbling", Keyed, PLAIN_WINDOW, vertex.windows(Window::tumbling(SECOND));
    "sliding", Keyed, PLAIN_WINDOW, vertex.windows(Window::sliding(SECOND * 2, SECOND));
    "offset", Keyed, PLAIN_WINDOW, vertex.windows(Window::tumbling(SECOND).offset(300));
    "continuous", Keyed, WINDOW, {
        let trigger = WindowTrigger::Continuous(SECOND);
        vertex.windows(Window::tumbling(SECOND * 2).trigger(trigger).purging())
    };
    "evicting", Keyed, PLAIN_WINDOW, {
        vertex.windows(Window::tumbling(SECOND).evictor(Evictor::Time(Span::millis(400))))
    };
    "sliding-count", Keyed, WINDOW, vertex.windows(Window::sliding_count(4, 2));
    "session", Keyed, WINDOW | AGGREGATES,
        vertex.windows(Window::session(SessionGap::Fixed(Span::millis(400)))), weight: Some(4);
    "counted-session", Keyed, WINDOW, {
        let gap = SessionGap::Fixed(Span::millis(200));
        vertex.windows(Window::session(gap).trigger(WindowTrigger::Count(2)).lateness(SECOND))
    };
    "pattern", Keyed, WINDOW | PATTERN, patterns::build(&vertex.stages, Skip::None),
        weight: Some(8);
    "skipping-pattern", Keyed, WINDOW | PATTERN, patterns::build(&vertex.stages, Skip::PastLast);
    "co-group", Pair, WIDE | TIMED, join(JoinKind::Inner).co_group(Window::tumbling(SECOND));
    "lateness", Keyed, WINDOW | AGGREGATES,
        vertex.windows(Window::tumbling(SECOND).lateness(SECOND));
    "count-window", Keyed, WINDOW, Window::count(3).aggregate(KEY, "time", ("value", COUNT));
    "processing-window", Keyed, WINDOW, vertex.windows(Window::tumbling(SECOND).processing_time());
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
    "window-join", Pair, WIDE | TIMED | ORDER_FREE, {
        join(JoinKind::Inner).in_window(Window::tumbling(Span::millis(300)))
    };
    "interval-join", Pair, WINDOW, join(JoinKind::Left).between(-100, 200);
    "full-window-join", Pair, WIDE | TIMED | ORDER_FREE, {
        join(JoinKind::Full).in_window(Window::tumbling(Span::millis(300)))
    };
    "inner-interval-join", Pair, WINDOW | ORDER_FREE, join(JoinKind::Inner).between(-100, 200);
    "temporal-join", Pair, WINDOW | ORDER_FREE, join(JoinKind::Left).as_of();
    "look-up-join", Pair, WIDE, join(JoinKind::Inner).look_up();
    "table-join", Pair, WIDE, join(JoinKind::Left).tables();
};

pub const GROUPINGS: &[&str] = &[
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

/// Returns an event with a float as its value.
fn quartered([key, value, time]: [i64; 3]) -> Vec<Value> {
    vec![key.into(), Value::Float(value as f64 / 4.0), time.into()]
}

/// Returns a key of any type. "Aa" and "BB" have the same hash code in Java.
fn any_key([key, value, _]: [i64; 3]) -> Value {
    match value.rem_euclid(8) {
        0 => Value::Null,
        1 => (key > 0).into(),
        2 => Value::Float(key as f64),
        3 => ["Aa", "BB", ""][key.rem_euclid(3) as usize].into(),
        4 => key.to_string().repeat(40).into(),
        5 => Value::Bytes(key.to_le_bytes()[..].into()),
        6 => Value::List(vec![key.into(); key.rem_euclid(3) as usize * 8].into()),
        _ => (key << 30).into(),
    }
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

fn operator(name: &str) -> Option<&'static BoltKind> {
    OPERATORS.iter().find(|operator| operator.name == name)
}

fn has_property(kind: &str, property: u16) -> bool {
    operator(kind).is_some_and(|bolt| bolt.has(property))
}

/// Builds the topology that a scenario lists.
pub(crate) fn build(graph: &Graph) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("generated");
    for vertex @ Vertex { name, kind, tasks, from, by, .. } in &graph.components {
        if let Some(mistake) = vertex.mistake() {
            builder.spout(name, Events::Refused(mistake), 1);
            continue;
        }
        let component = match kind.as_str() {
            "spout" => {
                let bounded = WatermarkStrategy::bounded(Span::millis(DISORDER));
                let strategy = match by.as_str() {
                    "idle" => bounded.idle_after(Span::millis(150)),
                    "aligned" => bounded.aligned_within(SECOND * 2),
                    _ => bounded,
                };
                let events = if by == "counted" { Events::Counted } else { Events::Plain };
                let spout = builder.spout(name, events, *tasks).reads(&from[0]);
                if by != "untimed" {
                    spout.watermarks("time", strategy);
                }
                continue;
            }
            "sink" => builder.sink(name, *tasks),
            "narrow" => builder.bolt(name, Transform::map(&FIELDS, narrow), *tasks),
            _ => (operator(kind).expect("it was checked when read").add)(&mut builder, vertex),
        };
        let broadcasts = operator(kind).is_some_and(|kind| kind.inputs == BoltInputs::Broadcast);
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
        // The builder refuses a component without an input.
        _ => component,
    };
}
