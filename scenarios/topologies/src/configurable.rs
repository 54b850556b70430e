//! The topology `generated`, which is assembled from the components listed under
//! `topology.settings`. The job generator creates that list at random (it "draws" it), so a failing
//! job can be read, reduced by hand, and kept as a test.
//!
//! This file reads the list and connects the components. [`operators`] builds the bolts, and
//! [`draws`] has the types that tell the job generator which values to draw.
//!
//! The keys `from` and `by` say where the tuples of a component come from, and how:
//!
//! | kind | `from` | `by` |
//! |---|---|---|
//! | spout | one topic | a watermark strategy, from `WATERMARKS` |
//! | bolt or sink | upstream streams | a grouping, from [`GROUPINGS`], or "direct" |

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use stormglass_api::time::WatermarkStrategy;
use stormglass_api::topology::builder::{ComponentBuilder, TopologyBuilder};
use stormglass_api::topology::stream::DEFAULT_STREAM;
use stormglass_api::value::Value;
use stormglass_sim::time::Span;

use self::bolts::{Events, Neighbours};
use self::collections::Expiry;
use self::draws::{DrawnOption, Property, drawn};
use self::joins::JoinOptions;
use self::operators::BoltInputs;
use self::patterns::{PatternOptions, PatternStage};
pub use self::records::{DISORDER, ODD};
use self::shapes::ShapeOptions;
use self::windows::{AggregateName, WindowOptions};

mod bolts;
mod collections;
pub mod draws;
mod joins;
pub mod operators;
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
    /// Whether the topology declares that its outputs do not depend on the order of records.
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
    #[serde(default = "default_grouping", deserialize_with = "known_grouping_or_watermarks")]
    by: String,
    /// Out-of-orderness that a spout's watermarks allow; 500 ms if unset.
    disorder: Option<Span>,
    /// Event time between a spout's watermarks; 200 ms if unset.
    watermark_interval: Option<Span>,
    /// Whether the key of a built-in operator also has the field `part`, which a "shape" emits.
    #[serde(default)]
    composite_key: bool,
    /// The fields of a row besides its key: none, `value`, or `value` and the field `other` that a
    /// "shape" emits.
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
    /// Window options. Each overrides the default of the operator's kind.
    window: Option<WindowOptions>,
    /// Options of joins.
    join: Option<JoinOptions>,
    /// Options of the operator "shape", which turns events into edge cases for the next one.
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

    /// Returns the inputs of the operator, if the kind names one.
    fn inputs(&self) -> Option<BoltInputs> {
        operators::find(&self.kind).map(|operator| operator.inputs)
    }

    /// Returns the watermarks of a spout. `strategy` is one of [`WATERMARKS`].
    fn watermarks(&self, strategy: &str) -> WatermarkStrategy {
        let mut bounded =
            WatermarkStrategy::bounded(self.disorder.unwrap_or(Span::millis(DISORDER)));
        bounded.every = self.watermark_interval.unwrap_or(bounded.every);
        match strategy {
            "idle" => bounded.idle_after(Span::millis(150)),
            "long-idle" => bounded.idle_after(SECOND * 12),
            "aligned-idle" => bounded.aligned_within(SECOND * 2).idle_after(SECOND),
            "aligned" => bounded.aligned_within(SECOND * 2),
            _ => bounded,
        }
    }

    /// Returns the reason why the keys do not fit the kind, if there is one.
    fn validation_error(&self) -> Option<String> {
        let Vertex { kind, by, .. } = self;
        let allowed = if kind == "spout" {
            WATERMARKS.to_vec()
        } else if matches!(self.inputs(), Some(BoltInputs::Keyed | BoltInputs::Pair)) {
            vec!["fields"]
        } else {
            [GROUPINGS, &["direct"]].concat()
        };
        // "fields" is the default of `by`, so a spout accepts it too, and treats it as "bounded".
        if !allowed.contains(&by.as_str()) && by != "fields" {
            return Some(format!("`by` of a {kind} is `{by}`: write {}", allowed.join(", ")));
        }
        if kind == "spout" && self.from.len() != 1 {
            return Some("a spout reads one topic: name it in `from`".into());
        }
        let needs_stages =
            operators::find(kind).is_some_and(|operator| operator.has(Property::NeedsStages));
        let has_stages = !self.stages.is_empty();
        if needs_stages != has_stages {
            return Some("a pattern needs `stages`, and no other operator has them".into());
        }
        None
    }
}

/// The values of `by` for a spout. "counted" and "numbered" are "bounded" with a spout that has
/// state. "untimed" has no watermarks.
const WATERMARKS: &[&str] =
    &["bounded", "idle", "long-idle", "aligned", "aligned-idle", "counted", "numbered", "untimed"];

fn known_kind<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    let names = operators::OPERATORS.iter().map(|operator| operator.name);
    one_of(from, names.chain(["spout", "sink", "narrow"]).collect())
}

fn known_grouping_or_watermarks<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    one_of(from, [GROUPINGS, &["direct"], WATERMARKS].concat())
}

fn one_of<'de, D: Deserializer<'de>>(from: D, known: Vec<&str>) -> Result<String, D::Error> {
    match String::deserialize(from)? {
        name if known.contains(&name.as_str()) => Ok(name),
        name => {
            Err(serde::de::Error::custom(format!("`{name}` is not one of {}", known.join(", "))))
        }
    }
}

fn default_tasks() -> u16 {
    2
}

fn default_grouping() -> String {
    "fields".to_string()
}

const KEY: &[&str] = &["key"];
const SECOND: Span = Span::secs(1);

/// The options of a spout with event time.
pub const SPOUT_OPTIONS: &[DrawnOption] = &[
    drawn! { "watermarks":
        "bounded", 4, [] => "by = 'bounded'";
        "idle", 2, [] => "by = 'idle'";
        "aligned", 1, [] => "by = 'aligned<<|-idle>>'";
        "with state", 1, [] => "by = 'counted'";
    },
    drawn! { "delay of watermarks":
        "as the disorder", 3, [] => "";
        "too short", 3, [] => "disorder = '<<0|100|200>>ms'";
        "frequent", 1, [] => "disorder = '<<0|200>>ms', watermark-interval = '100ms'";
        "rare", 1, [] => "watermark-interval = '1s'";
    },
];

/// The values of `by` for a bolt or sink. "direct" is missing, since its emitter must choose tasks.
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

/// Builds the topology that a scenario lists.
pub(crate) fn build(graph: &Graph) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("generated");
    for vertex in &graph.components {
        if let Some(error) = vertex.validation_error() {
            // This spout makes the builder refuse the topology with the error.
            builder.spout(&vertex.name, Events::Refused(error), 1);
        } else if vertex.kind == "spout" {
            add_spout(&mut builder, vertex);
        } else {
            add_bolt_or_sink(&mut builder, vertex);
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

fn add_spout(builder: &mut TopologyBuilder, vertex: &Vertex) {
    let (topic, strategy) = (&vertex.from[0], vertex.by.as_str());
    let events = match strategy {
        "counted" => Events::Counted,
        "numbered" => Events::Numbered,
        _ => Events::Plain,
    };
    let spout = builder.spout(&vertex.name, events, vertex.tasks).reads(topic);
    if strategy != "untimed" {
        spout.watermarks("time", vertex.watermarks(strategy));
    }
}

fn add_bolt_or_sink(builder: &mut TopologyBuilder, vertex: &Vertex) {
    let is_sink = vertex.kind == "sink";
    let component = if is_sink {
        builder.sink(&vertex.name, vertex.tasks)
    } else {
        operators::add_bolt(builder, vertex)
    };
    for (index, emitter) in vertex.from.iter().enumerate() {
        let is_broadcast = index > 0 && vertex.inputs() == Some(BoltInputs::Broadcast);
        let grouping = if is_broadcast { "all" } else { vertex.by.as_str() };
        subscribe(component, emitter, grouping, vertex);
        if is_sink {
            component.key(KEY);
        }
    }
}

/// Adds an input. `emitter` is `component` or `component:stream`.
fn subscribe(component: &mut ComponentBuilder, emitter: &str, grouping: &str, vertex: &Vertex) {
    let (from, stream) = emitter.split_once(':').unwrap_or((emitter, DEFAULT_STREAM));
    let boundaries = (1..i64::from(vertex.tasks)).map(|task| Value::Int(2 * task));
    match grouping {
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
