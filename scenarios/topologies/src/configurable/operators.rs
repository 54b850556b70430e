//! The operators that a component's `kind` can name.
//!
//! Each has a row in [`OPERATORS`], which tells the job generator how to use it, and an arm in
//! `add_bolt`, which builds it.
//!
//! Events have a key, a value and a time. The functions that the bolts apply to them are arbitrary,
//! but deterministic. To draw an operator or an option is to choose it at random for a generated
//! job.

use stormglass_api::operators::basic::{Deduplicate, Enrich, RunningAggregate, Transform};
use stormglass_api::operators::changes::{ToRetract, ToUpsert};
use stormglass_api::operators::event_sourcing::EventSourced;
use stormglass_api::operators::join::{IntervalJoin, Join, JoinInput, JoinKind, WindowJoin};
use stormglass_api::operators::pattern::{Pattern, PatternBolt};
use stormglass_api::operators::window::{COUNT, SessionGap, Window, WindowBolt, WindowTrigger};
use stormglass_api::topology::builder::{ComponentBuilder, TopologyBuilder};
use stormglass_api::tuple::Tuple;
use stormglass_api::value::{Value, fingerprint};
use stormglass_sim::time::Span;

use self::BoltInputs::{Any, Broadcast, Keyed, Pair};
use super::bolts::{CustomBolt, MixedTimers, RemoteCounter};
use super::collections::{Collections, EXPIRY, VERSION};
use super::draws::Property::{
    AnyType, Costly, Direct, HasLate, HasOdd, NeedsStages, OrderFree, Pure, Remote, Retracts,
    Timed, Wide,
};
use super::draws::{DrawnOption, Property, drawn};
use super::joins::{GROUPED_WINDOW, INTERVAL, OUTER, OUTER_LEFT, PAIRED_WINDOW, RETENTION, SIDES};
use super::patterns::{EVENTS, SKIP};
use super::records::{FIELDS, event};
use super::shapes::{CHANGES, KEYS, NUMBERS, ROWS, TABLE_ROWS, field};
use super::windows::{AGGREGATE, COUNTS, EVICTOR, GAP, LATENESS, OFFSET, SIZE, SLIDE, TRIGGER};
use super::{Columns, KEY, SECOND, Vertex};

/// The properties of an operator that the job generator needs.
pub struct BoltKind {
    /// The value of `kind` that selects the operator.
    pub name: &'static str,
    /// How often it is drawn, relative to the others. With 0, it is never drawn.
    pub weight: u64,
    /// Number and grouping of its inputs.
    pub inputs: BoltInputs,
    /// The properties that it has with any options.
    pub properties: &'static [Property],
    /// One value is drawn for each of these.
    pub options: &'static [DrawnOption],
}

impl BoltKind {
    /// Whether [`Self::properties`] contains a property.
    pub fn has(&self, property: Property) -> bool {
        self.properties.contains(&property)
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

const fn kind(
    name: &'static str,
    weight: u64,
    inputs: BoltInputs,
    properties: &'static [Property],
    options: &'static [DrawnOption],
) -> BoltKind {
    BoltKind { name, weight, inputs, properties, options }
}

const SNAPSHOTS: DrawnOption = drawn! { "snapshots of a ledger":
    "frequent", 1, [] => "snapshot-every = <<1|2|3|5>>";
};

/// All operators. The order decides which one a seed draws.
pub const OPERATORS: &[BoltKind] = &[
    kind("filter", 2, Any, &[Pure, OrderFree], &[]),
    kind("map", 2, Any, &[Pure, OrderFree], &[]),
    kind("flat-map", 2, Any, &[Pure, OrderFree], &[]),
    kind("shape", 0, Any, &[Pure, OrderFree, Wide], &[]),
    kind("split", 1, Any, &[Pure, OrderFree, HasOdd], &[]),
    kind("route", 1, Any, &[Pure, OrderFree, Direct], &[]),
    kind("sample", 1, Any, &[], &[]),
    kind("buffer", 2, Any, &[], &[]),
    kind("remote-counter", 1, Any, &[Remote], &[]),
    kind("deduplicate", 1, Keyed, &[], &[]),
    kind("throttle", 1, Keyed, &[], &[]),
    kind("rank", 1, Keyed, &[], &[]),
    kind("event-timer", 1, Keyed, &[Timed], &[]),
    kind("processing-timer", 1, Keyed, &[], &[]),
    kind("mixed-timers", 2, Keyed, &[Timed], &[]),
    kind("collections", 5, Keyed, &[], &[EXPIRY, VERSION, KEYS]),
    kind("enrich", 2, Broadcast, &[Wide], &[TABLE_ROWS]),
    kind("sum", 2, Keyed, &[Wide], &[AGGREGATE, NUMBERS, KEYS]),
    kind("requests", 1, Pair, &[Wide], &[AGGREGATE, KEYS]),
    kind("keys", 2, Keyed, &[Wide], &[EXPIRY, ROWS, KEYS]),
    kind("ledger", 2, Keyed, &[Wide], &[SNAPSHOTS, KEYS]),
    kind("to-retract", 2, Keyed, &[Wide, Retracts], &[TABLE_ROWS, KEYS]),
    kind("to-upsert", 2, Keyed, &[Wide], &[CHANGES, KEYS]),
    kind(
        "tumbling",
        5,
        Keyed,
        &[Wide, HasLate, Timed, OrderFree],
        &[SIZE, OFFSET, TRIGGER, EVICTOR, LATENESS, AGGREGATE, NUMBERS, KEYS],
    ),
    kind(
        "sliding",
        6,
        Keyed,
        &[Wide, HasLate, Timed, OrderFree],
        &[SLIDE, OFFSET, TRIGGER, EVICTOR, LATENESS, AGGREGATE, NUMBERS, KEYS],
    ),
    kind(
        "session",
        14,
        Keyed,
        &[Wide, HasLate, Timed],
        &[GAP, TRIGGER, EVICTOR, LATENESS, AGGREGATE, NUMBERS, KEYS],
    ),
    kind("count-window", 1, Keyed, &[Wide, HasLate, Timed], &[KEYS]),
    kind("sliding-count", 2, Keyed, &[Wide, HasLate, Timed], &[COUNTS, AGGREGATE, NUMBERS]),
    kind("global-window", 1, Keyed, &[Wide, HasLate, Timed], &[EVICTOR, AGGREGATE, KEYS]),
    kind("batch-window", 2, Keyed, &[Wide, AnyType], &[AGGREGATE, NUMBERS, KEYS]),
    kind("batch-join", 1, Pair, &[Wide, AnyType, Costly], &[OUTER, SIDES, ROWS, KEYS]),
    kind("pattern", 20, Keyed, &[Wide, HasLate, Timed, NeedsStages, Costly], &[SKIP, EVENTS, KEYS]),
    kind("processing-pattern", 1, Keyed, &[Wide, AnyType, NeedsStages, Costly], &[SKIP]),
    kind("sequence", 1, Keyed, &[Wide, HasLate, Timed, OrderFree], &[]),
    kind(
        "window-join",
        3,
        Pair,
        &[Wide, Timed, OrderFree, Costly],
        &[PAIRED_WINDOW, LATENESS, OUTER, SIDES, ROWS, KEYS],
    ),
    kind(
        "co-group",
        3,
        Pair,
        &[Wide, Timed, Costly],
        &[GROUPED_WINDOW, TRIGGER, LATENESS, SIDES, ROWS],
    ),
    kind(
        "interval-join",
        6,
        Pair,
        &[Wide, HasLate, Timed, Costly],
        &[INTERVAL, RETENTION, OUTER, SIDES, ROWS, KEYS],
    ),
    kind(
        "inner-interval-join",
        1,
        Pair,
        &[Wide, HasLate, Timed, OrderFree, Costly],
        &[INTERVAL, RETENTION, SIDES],
    ),
    kind(
        "temporal-join",
        4,
        Pair,
        &[Wide, HasLate, Timed, OrderFree],
        &[OUTER_LEFT, SIDES, TABLE_ROWS, KEYS],
    ),
    kind("look-up-join", 2, Pair, &[Wide], &[OUTER_LEFT, SIDES, TABLE_ROWS, KEYS]),
    kind("table-join", 3, Pair, &[Wide], &[OUTER, SIDES, TABLE_ROWS, KEYS]),
];

/// Returns the operator with this name. The kinds "spout", "sink" and "narrow" have none.
pub(super) fn find(name: &str) -> Option<&'static BoltKind> {
    OPERATORS.iter().find(|operator| operator.name == name)
}

/// Adds the bolt of a component that is neither a spout nor a sink.
pub(super) fn add_bolt<'b>(
    builder: &'b mut TopologyBuilder,
    vertex: &Vertex,
) -> &'b mut ComponentBuilder {
    let (name, tasks) = (vertex.name.as_str(), vertex.tasks);
    match vertex.kind.as_str() {
        "narrow" => builder.bolt(name, Transform::map(&FIELDS, narrow), tasks),
        "filter" => {
            let bolt = Transform::filter(&FIELDS, |tuple| event(tuple)[1] % 3 != 0);
            builder.bolt(name, bolt, tasks)
        }
        "map" => builder.bolt(name, Transform::map(&FIELDS, |tuple| rekeyed(tuple, 1)), tasks),
        "flat-map" => {
            let bolt = Transform::flat_map(&FIELDS, |tuple| {
                (0..event(tuple)[1] % 3).map(|shift| rekeyed(tuple, shift)).collect()
            });
            builder.bolt(name, bolt, tasks)
        }
        "shape" => builder.bolt(name, vertex.shape.unwrap_or_default().bolt(), tasks),
        "split" => builder.bolt(name, CustomBolt::Split, tasks),
        "route" => builder.bolt(name, CustomBolt::Route, tasks),
        "sample" => builder.bolt(name, CustomBolt::Sample, tasks),
        "buffer" => builder.bolt(name, CustomBolt::Buffer, tasks),
        "remote-counter" => builder.bolt(name, RemoteCounter(vertex.name.clone()), tasks),
        "deduplicate" => builder.bolt(name, CustomBolt::Deduplicate, tasks),
        "throttle" => builder.bolt(name, CustomBolt::Throttle, tasks),
        "rank" => builder.bolt(name, CustomBolt::Rank, tasks),
        "event-timer" => builder.bolt(name, CustomBolt::Silence, tasks),
        "processing-timer" => builder.bolt(name, CustomBolt::Reminder, tasks),
        "mixed-timers" => builder.bolt(name, MixedTimers, tasks),
        "collections" => {
            let bolt = Collections::new(vertex.expiry, vertex.version.unwrap_or(1));
            builder.bolt(name, bolt, tasks)
        }
        "enrich" => {
            builder.bolt(name, Enrich::new(&["key", "time"], "key", vertex.columns()), tasks)
        }
        "sum" => builder.bolt(name, vertex.running_aggregate(), tasks),
        "requests" => builder.bolt(name, vertex.running_aggregate().on_request("time"), tasks),
        "keys" => builder.bolt(name, vertex.deduplicate(), tasks),
        "ledger" => builder.bolt(name, vertex.ledger(), tasks),
        "to-retract" => builder.bolt(name, ToRetract::new(vertex.key(), vertex.columns()), tasks),
        "to-upsert" => builder.bolt(name, ToUpsert::new(vertex.key(), vertex.columns()), tasks),
        "tumbling" => builder.bolt(name, vertex.windows(Window::tumbling(SECOND)), tasks),
        "sliding" => builder.bolt(name, vertex.windows(Window::sliding(SECOND * 2, SECOND)), tasks),
        "session" => {
            let bolt = vertex.windows(Window::session(SessionGap::Fixed(Span::millis(400))));
            builder.bolt(name, bolt, tasks)
        }
        "count-window" => {
            let bolt = Window::count(3).aggregate(vertex.key(), "time", ("value", COUNT));
            builder.bolt(name, bolt, tasks)
        }
        "sliding-count" => builder.bolt(name, vertex.windows(Window::sliding_count(4, 2)), tasks),
        "global-window" => {
            builder.bolt(name, vertex.windows(Window::global(WindowTrigger::EndOfStream)), tasks)
        }
        "batch-window" => builder.bolt(name, vertex.windows(Window::batch()), tasks),
        "batch-join" => {
            builder.bolt(name, vertex.join(JoinKind::Full).in_window(Window::batch()), tasks)
        }
        "pattern" => builder.bolt(name, vertex.detect(vertex.columns()), tasks),
        "processing-pattern" => {
            builder.bolt(name, vertex.detect(&["time", "value"]).processing_time(), tasks)
        }
        "sequence" => {
            let low = Pattern::begin("low", |event| event.int("value") < 4);
            let rise = low.followed_by("high", |event| event.int("value") > 6);
            let bolt = rise.within(SECOND).sorted().detect(KEY, "time", &["value"]);
            builder.bolt(name, bolt, tasks)
        }
        "window-join" => builder.bolt(name, vertex.window_join(), tasks),
        "co-group" => {
            let bolt =
                vertex.join(JoinKind::Inner).co_group(vertex.window(Window::tumbling(SECOND)));
            builder.bolt(name, bolt, tasks)
        }
        "interval-join" => builder.bolt(name, vertex.interval_join(JoinKind::Left), tasks),
        "inner-interval-join" => builder.bolt(name, vertex.interval_join(JoinKind::Inner), tasks),
        "temporal-join" => builder.bolt(name, vertex.join(JoinKind::Left).as_of(), tasks),
        "look-up-join" => builder.bolt(name, vertex.join(JoinKind::Inner).look_up(), tasks),
        "table-join" => builder.bolt(name, vertex.join(JoinKind::Left).tables(), tasks),
        _ => unreachable!("the kind was checked when read"),
    }
}

/// Builders for the bolts that depend on the settings of the component.
impl Vertex {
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
        let bolt = Deduplicate::new(self.key(), columns);
        match self.expiry.ttl() {
            Some(ttl) => bolt.ttl(ttl),
            None => bolt,
        }
    }

    /// Builds an event-sourced bolt. A command yields up to two events, whose order matters, and
    /// the state often becomes null.
    fn ledger(&self) -> EventSourced {
        let decide = |state: &Value, command: &[Value]| {
            let number = (fingerprint(command) % 97) as i64 + state.as_int().unwrap_or(0);
            Vec::from_iter((number..number + number % 3).map(Value::Int))
        };
        let apply = |state: &Value, event: &Value| {
            let number = (2 * state.as_int().unwrap_or(0) + event.as_int().unwrap_or(0)) % 7;
            if number == 0 { Value::Null } else { Value::Int(number) }
        };
        let ledger = EventSourced::new(self.key(), "value", decide, apply);
        match self.snapshot_every {
            Some(events) => ledger.snapshot_every(events),
            None => ledger,
        }
    }

    /// Returns the `usual` window of a kind, changed by the component's window options.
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
}

/// Returns the event with a new key, computed from its key, its value and `shift`.
fn rekeyed(tuple: &Tuple<'_>, shift: i64) -> Vec<Value> {
    let [key, value, time] = event(tuple);
    vec![Value::Int((key + value + shift) % 5), field(tuple, "value"), time.into()]
}

/// Converts the output of any operator to an event with [`FIELDS`].
fn narrow(tuple: &Tuple<'_>) -> Vec<Value> {
    let time = ["time", "window_time", "match_time"].into_iter().find_map(|name| tuple.get(name));
    let value = (fingerprint(tuple.values) % 10) as i64;
    vec![event(tuple)[0].into(), value.into(), time.cloned().unwrap_or(Value::Int(0))]
}
