//! Random topologies built with the Rust API. The scenario lists their components under
//! `topology.settings`, so that a failure can be read, reduced by hand, and kept as a test.

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use stormglass_api::operators::basic::{Deduplicate, Enrich, RunningAggregate, Transform};
use stormglass_api::operators::changes::{ToRetract, ToUpsert};
use stormglass_api::operators::event_sourcing::EventSourced;
use stormglass_api::operators::join::{IntervalJoin, Join, JoinInput, JoinKind, WindowJoin};
use stormglass_api::operators::pattern::{Pattern, PatternBolt};
use stormglass_api::operators::window::{COUNT, SessionGap, Window, WindowBolt, WindowTrigger};
use stormglass_api::time::WatermarkStrategy;
use stormglass_api::topology::builder::{ComponentBuilder, TopologyBuilder};
use stormglass_api::topology::stream::DEFAULT_STREAM;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::{Value, fingerprint};
use stormglass_sim::time::Span;

use self::bolts::{CustomBolt, Events, MixedTimers, Neighbours, RemoteCounter};
use self::collections::{Collections, EXPIRY, Expiry, VERSION};
use self::draws::{
    ANY_TYPE, COSTLY, DIRECT, DrawnOption, HAS_LATE, HAS_ODD, ORDER_FREE, PATTERN, PURE, REMOTE,
    RETRACTS, TIMED, WIDE, drawn,
};
use self::joins::{
    GROUPED_WINDOW, INTERVAL, JoinOptions, OUTER, OUTER_LEFT, PAIRED_WINDOW, RETENTION, SIDES,
};
use self::patterns::{EVENTS, PatternOptions, PatternStage, SKIP};
pub use self::records::{DISORDER, ODD};
use self::records::{FIELDS, event};
use self::shapes::{CHANGES, KEYS, NUMBERS, ROWS, ShapeOptions, TABLE_ROWS, any_key, field};
use self::windows::{
    AGGREGATE, AggregateName, COUNTS, EVICTOR, GAP, LATENESS, OFFSET, SIZE, SLIDE, TRIGGER,
    WindowOptions,
};

mod bolts;
mod collections;
pub mod draws;
mod joins;
mod patterns;
pub(crate) mod records;
mod shapes;
mod specifications;
mod windows;

/// A generated topology.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Graph {
    /// The components.
    components: Vec<Vertex>,
    /// Whether it declares that its outputs do not depend on the order of records.
    #[serde(default)]
    commutative_outputs: bool,
    /// Whether the key group is the hash of a key modulo the number of groups, as in Storm.
    #[serde(default)]
    plain_key_groups: bool,
}

/// A component of a generated topology.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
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
    /// Disorder that the watermarks of a spout allow; 500 ms if unset.
    disorder: Option<Span>,
    /// Event time between its watermarks; 200 ms if unset.
    watermark_interval: Option<Span>,
    /// Whether the key of a built-in operator also has the field `part`, which a "shape" emits.
    #[serde(default)]
    composite_key: bool,
    /// The fields of a row beside its key: none, `value`, or also `other` of a "shape".
    columns: Option<Columns>,
    /// Function of a window, and of the operators "sum" and "requests".
    #[serde(default)]
    aggregate: AggregateName,
    /// Whether the state of "keys" and "collections" expires, after 400 ms.
    #[serde(default)]
    expiry: Expiry,
    /// Version of the states of "collections". Later ones migrate version 1.
    version: Option<u16>,
    /// Number of events between the snapshots of a "ledger".
    snapshot_every: Option<u32>,
    /// Options of windows. Each replaces that of the kind.
    window: Option<WindowOptions>,
    /// Options of joins.
    join: Option<JoinOptions>,
    /// Options of the operator "shape", which makes events hard for the next one.
    shape: Option<ShapeOptions>,
    /// Options of the operator "pattern".
    pattern: Option<PatternOptions>,
    /// Stages of the operator "pattern".
    #[serde(default)]
    stages: Vec<PatternStage>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum Columns {
    None,
    One,
    Two,
}

impl Vertex {
    fn key(&self) -> &'static [&'static str] {
        if self.composite_key { &["key", "part"] } else { KEY }
    }

    fn columns(&self) -> &'static [&'static str] {
        match self.columns {
            Some(Columns::None) => &[],
            Some(Columns::One) | None => &["value"],
            Some(Columns::Two) => &["other", "value"],
        }
    }

    fn running_aggregate(&self) -> RunningAggregate {
        RunningAggregate::new(self.key(), ("value", self.aggregate.function()))
    }

    fn deduplicate(&self) -> Deduplicate {
        let columns: &[&str] = if self.columns.is_some() { self.columns() } else { &[] };
        self.expiry.ttl().into_iter().fold(Deduplicate::new(self.key(), columns), Deduplicate::ttl)
    }

    /// A command has up to two events, whose order matters. The state often becomes null.
    fn ledger(&self) -> EventSourced {
        let decide = |state: &Value, command: &[Value]| {
            let number = (fingerprint(command) % 97) as i64 + state.as_int().unwrap_or(0);
            Vec::from_iter((number..number + number % 3).map(Value::Int))
        };
        let apply = |state: &Value, event: &Value| match (2 * state.as_int().unwrap_or(0)
            + event.as_int().unwrap_or(0))
            % 7
        {
            0 => Value::Null,
            number => Value::Int(number),
        };
        let ledger = EventSourced::new(self.key(), "value", decide, apply);
        self.snapshot_every.into_iter().fold(ledger, EventSourced::snapshot_every)
    }

    fn window(&self, usual: Window) -> Window {
        self.window.unwrap_or_default().apply(usual)
    }

    fn windows(&self, usual: Window) -> WindowBolt {
        self.window(usual).aggregate(self.key(), "time", ("value", self.aggregate.function()))
    }

    fn join(&self, usual: JoinKind) -> Join {
        let input = JoinInput::new(self.key(), "time", self.columns());
        self.join.unwrap_or_default().build(input, usual)
    }

    fn window_join(&self) -> WindowJoin {
        self.join(JoinKind::Inner).in_window(self.window(Window::tumbling(Span::millis(300))))
    }

    fn interval_join(&self, usual: JoinKind) -> IntervalJoin {
        self.join.unwrap_or_default().interval(self.join(usual))
    }

    fn detect(&self, columns: &[&str]) -> PatternBolt {
        let pattern = self.pattern.unwrap_or_default().build(&self.stages);
        pattern.detect(self.key(), "time", columns)
    }

    fn watermarks(&self) -> WatermarkStrategy {
        let mut bounded =
            WatermarkStrategy::bounded(self.disorder.unwrap_or(Span::millis(DISORDER)));
        bounded.every = self.watermark_interval.unwrap_or(bounded.every);
        match self.by.as_str() {
            "idle" => bounded.idle_after(Span::millis(150)),
            "long-idle" => bounded.idle_after(SECOND * 12),
            "aligned-idle" => bounded.aligned_within(SECOND * 2).idle_after(SECOND),
            "aligned" => bounded.aligned_within(SECOND * 2),
            _ => bounded,
        }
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

const WATERMARKS: &[&str] =
    &["bounded", "idle", "long-idle", "aligned", "aligned-idle", "counted", "numbered", "untimed"];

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
    /// Bitwise OR of the properties in [`draws`].
    pub is: u32,
    /// With 0, the generator does not choose it.
    pub weight: u64,
    pub options: &'static [DrawnOption],
    add: for<'b> fn(&'b mut TopologyBuilder, &Vertex) -> &'b mut ComponentBuilder,
}

impl BoltKind {
    pub fn has(&self, property: u32) -> bool {
        self.is & property == property
    }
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

const WINDOW: u32 = WIDE | HAS_LATE | TIMED;

const KEY: &[&str] = &["key"];
const SECOND: Span = Span::secs(1);

/// The options of a spout with event time.
pub const SPOUT_OPTIONS: &[DrawnOption] = &[
    drawn! { "watermarks":
        "bounded", 4, 0 => "by = 'bounded'";
        "idle", 2, 0 => "by = 'idle'";
        "aligned", 1, 0 => "by = 'aligned<<|-idle>>'";
        "with state", 1, 0 => "by = 'counted'";
    },
    drawn! { "delay of watermarks":
        "as the disorder", 3, 0 => "";
        "too short", 3, 0 => "disorder = '<<0|100|200>>ms'";
        "frequent", 1, 0 => "disorder = '<<0|200>>ms', watermark-interval = '100ms'";
        "rare", 1, 0 => "watermark-interval = '1s'";
    },
];

const SNAPSHOTS: DrawnOption = drawn! { "snapshots of a ledger":
    "frequent", 1, 0 => "snapshot-every = <<1|2|3|5>>";
};

macro_rules! operators {
    ($component:ident;
     $($name:literal, $weight:literal, $inputs:ident, $is:expr, $options:tt, $bolt:expr;)*) => {
        &[$(BoltKind {
            name: $name,
            inputs: BoltInputs::$inputs,
            is: $is,
            weight: $weight,
            options: &$options,
            add: |builder, $component| builder.bolt(&$component.name, $bolt, $component.tasks),
        }),*]
    };
}

/// Each row: name, weight, inputs, properties, the options to draw, and the bolt.
pub const OPERATORS: &[BoltKind] = operators! {
    vertex;
    "filter", 2, Any, PURE, [], Transform::filter(&FIELDS, |tuple| event(tuple)[1] % 3 != 0);
    "map", 2, Any, PURE, [], Transform::map(&FIELDS, |tuple| rekeyed(tuple, 1));
    "flat-map", 2, Any, PURE, [], Transform::flat_map(&FIELDS, |tuple| {
        (0..event(tuple)[1] % 3).map(|by| rekeyed(tuple, by)).collect()
    });
    "shape", 0, Any, PURE | WIDE, [], vertex.shape.unwrap_or_default().bolt();
    "split", 1, Any, PURE | HAS_ODD, [], CustomBolt::Split;
    "route", 1, Any, PURE | DIRECT, [], CustomBolt::Route;
    "sample", 1, Any, 0, [], CustomBolt::Sample;
    "buffer", 2, Any, 0, [], CustomBolt::Buffer;
    "remote-counter", 1, Any, REMOTE, [], RemoteCounter(vertex.name.clone());
    "deduplicate", 1, Keyed, 0, [], CustomBolt::Deduplicate;
    "throttle", 1, Keyed, 0, [], CustomBolt::Throttle;
    "rank", 1, Keyed, 0, [], CustomBolt::Rank;
    "event-timer", 1, Keyed, TIMED, [], CustomBolt::Silence;
    "processing-timer", 1, Keyed, 0, [], CustomBolt::Reminder;
    "mixed-timers", 2, Keyed, TIMED, [], MixedTimers;
    "collections", 5, Keyed, 0, [EXPIRY, VERSION, KEYS],
        Collections::new(vertex.expiry, vertex.version.unwrap_or(1));

    "enrich", 2, Broadcast, WIDE, [TABLE_ROWS],
        Enrich::new(&["key", "time"], "key", vertex.columns());
    "sum", 2, Keyed, WIDE, [AGGREGATE, NUMBERS, KEYS], vertex.running_aggregate();
    "requests", 1, Pair, WIDE, [AGGREGATE, KEYS], vertex.running_aggregate().on_request("time");
    "keys", 2, Keyed, WIDE, [EXPIRY, ROWS, KEYS], vertex.deduplicate();
    "ledger", 2, Keyed, WIDE, [SNAPSHOTS, KEYS], vertex.ledger();
    "to-retract", 2, Keyed, WIDE | RETRACTS, [TABLE_ROWS, KEYS],
        ToRetract::new(vertex.key(), vertex.columns());
    "to-upsert", 2, Keyed, WIDE, [CHANGES, KEYS], ToUpsert::new(vertex.key(), vertex.columns());

    "tumbling", 5, Keyed, WINDOW | ORDER_FREE,
        [SIZE, OFFSET, TRIGGER, EVICTOR, LATENESS, AGGREGATE, NUMBERS, KEYS],
        vertex.windows(Window::tumbling(SECOND));
    "sliding", 6, Keyed, WINDOW | ORDER_FREE,
        [SLIDE, OFFSET, TRIGGER, EVICTOR, LATENESS, AGGREGATE, NUMBERS, KEYS],
        vertex.windows(Window::sliding(SECOND * 2, SECOND));
    "session", 14, Keyed, WINDOW, [GAP, TRIGGER, EVICTOR, LATENESS, AGGREGATE, NUMBERS, KEYS],
        vertex.windows(Window::session(SessionGap::Fixed(Span::millis(400))));
    "count-window", 1, Keyed, WINDOW, [KEYS],
        Window::count(3).aggregate(vertex.key(), "time", ("value", COUNT));
    "sliding-count", 2, Keyed, WINDOW, [COUNTS, AGGREGATE, NUMBERS],
        vertex.windows(Window::sliding_count(4, 2));
    "global-window", 1, Keyed, WINDOW, [EVICTOR, AGGREGATE, KEYS],
        vertex.windows(Window::global(WindowTrigger::EndOfStream));

    "pattern", 20, Keyed, WINDOW | PATTERN | COSTLY, [SKIP, EVENTS, KEYS],
        vertex.detect(vertex.columns());
    "processing-pattern", 1, Keyed, WIDE | ANY_TYPE | PATTERN | COSTLY, [SKIP],
        vertex.detect(&["time", "value"]).processing_time();
    "sequence", 1, Keyed, WINDOW | ORDER_FREE, [], {
        let low = Pattern::begin("low", |event| event.int("value") < 4);
        let rise = low.followed_by("high", |event| event.int("value") > 6);
        rise.within(SECOND).sorted().detect(KEY, "time", &["value"])
    };

    "window-join", 3, Pair, WIDE | TIMED | ORDER_FREE | COSTLY,
        [PAIRED_WINDOW, LATENESS, OUTER, SIDES, ROWS, KEYS], vertex.window_join();
    "co-group", 3, Pair, WIDE | TIMED | COSTLY, [GROUPED_WINDOW, TRIGGER, LATENESS, SIDES, ROWS],
        vertex.join(JoinKind::Inner).co_group(vertex.window(Window::tumbling(SECOND)));
    "interval-join", 6, Pair, WINDOW | COSTLY, [INTERVAL, RETENTION, OUTER, SIDES, ROWS, KEYS],
        vertex.interval_join(JoinKind::Left);
    "inner-interval-join", 1, Pair, WINDOW | ORDER_FREE | COSTLY, [INTERVAL, RETENTION, SIDES],
        vertex.interval_join(JoinKind::Inner);
    "temporal-join", 4, Pair, WINDOW | ORDER_FREE, [OUTER_LEFT, SIDES, TABLE_ROWS, KEYS],
        vertex.join(JoinKind::Left).as_of();
    "look-up-join", 2, Pair, WIDE, [OUTER_LEFT, SIDES, TABLE_ROWS, KEYS],
        vertex.join(JoinKind::Inner).look_up();
    "table-join", 3, Pair, WIDE, [OUTER, SIDES, TABLE_ROWS, KEYS],
        vertex.join(JoinKind::Left).tables();

    // Only saved jobs have these.
    "quarters", 0, Any, 0, [], Transform::map(&FIELDS, |tuple| quartered(event(tuple)));
    "any-key", 0, Any, 0, [],
        Transform::map(KEY, |tuple| vec![any_key(event(tuple)[0], event(tuple)[1])]);
    "event-sourced", 0, Keyed, 0, [], {
        let count = |state: &Value, _: &Value| (state.as_int().unwrap_or(0) + 1).into();
        EventSourced::new(KEY, "value", |_, _| vec![true.into()], count).snapshot_every(3)
    };
    "absence", 0, Keyed, 0, [], {
        let high = Pattern::begin("high", |event| event.int("value") > 6);
        let alone = high.not_followed_by("low", |event| event.int("value") < 2);
        alone.within(SECOND).detect(KEY, "time", &["value"])
    };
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
    "forward",
];

fn rekeyed(tuple: &Tuple<'_>, by: i64) -> Vec<Value> {
    let [key, value, time] = event(tuple);
    vec![Value::Int((key + value + by) % 5), field(tuple, "value"), time.into()]
}

/// Returns an event with a float as its value.
fn quartered([key, value, time]: [i64; 3]) -> Vec<Value> {
    vec![key.into(), Value::Float(value as f64 / 4.0), time.into()]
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

fn has_property(kind: &str, property: u32) -> bool {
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
                let events = match by.as_str() {
                    "counted" => Events::Counted,
                    "numbered" => Events::Numbered,
                    _ => Events::Plain,
                };
                let spout = builder.spout(name, events, *tasks).reads(&from[0]);
                if by != "untimed" {
                    spout.watermarks("time", vertex.watermarks());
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
            subscribe(component, emitter, by, vertex);
            if kind == "sink" {
                component.key(KEY);
            }
        }
    }
    if graph.plain_key_groups {
        builder.plain_key_groups();
    }
    if graph.commutative_outputs {
        builder.commutative_outputs();
    }
    builder
}

fn subscribe(component: &mut ComponentBuilder, emitter: &str, by: &str, vertex: &Vertex) {
    let (from, stream) = emitter.split_once(':').unwrap_or((emitter, DEFAULT_STREAM));
    let boundaries = (1..i64::from(vertex.tasks)).map(|task| Value::Int(2 * task));
    match by {
        "shuffle" => component.shuffle_stream(from, stream),
        "fields" => component.fields_stream(from, stream, vertex.key()),
        "load-aware" => component.load_aware_shuffle_grouping(from, stream),
        "local" => component.local_or_shuffle_grouping(from, stream),
        "partial-key" => component.partial_key_grouping(from, stream, KEY),
        "none" => component.none_grouping(from, stream),
        "random" => component.random_partition(from, stream),
        "global" => component.global(from, stream),
        "range" => component.range_partition(from, stream, "key", boundaries),
        "all" => component.all(from, stream),
        "custom" => component.custom_grouping(from, stream, Neighbours::default()),
        "forward" => component.forward(from, stream),
        "direct" => component.direct(from, stream),
        // The builder refuses a component without an input.
        _ => component,
    };
}
