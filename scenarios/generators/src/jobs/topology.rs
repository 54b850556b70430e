//! Draws the components of the topology `generated`.
//!
//! The graph grows from its spouts: each new operator reads existing streams, and sinks take the
//! streams that remain unread. Operators exchange tuples of one common layout, called events. The
//! result is written into the scenario as TOML.

use stormglass_api::operators::window::LATE;
use stormglass_topologies::configurable::draws::{DrawnOption, Property};
use stormglass_topologies::configurable::operators::{BoltInputs, BoltKind, OPERATORS};
use stormglass_topologies::configurable::{GROUPINGS, ODD, SPOUT_OPTIONS};

use super::draft::{Draft, Weighted};
use super::records;
use super::series::Series;

/// Name of the target of a `route` bolt, which emits to tasks 1 and 2. Tasks are numbered by
/// component name, so this name must sort first.
pub(super) const DIRECT_TARGET: &str = "a-target";

mod stages;

/// Restricts the operators of a topology: a property that all must have, and properties that none
/// may have.
#[derive(Clone, Copy)]
struct Family {
    wanted: Option<Property>,
    excluded: &'static [Property],
}

const FAMILIES: &[Weighted<Family>] = &[
    ("any", 7, Family { wanted: None, excluded: &[] }),
    ("order-free", 1, Family { wanted: Some(Property::OrderFree), excluded: &[Property::Ordered] }),
    ("untimed", 2, Family { wanted: None, excluded: &[Property::Timed, Property::AnyType] }),
];

/// Operators by kind of state, with the percentage of jobs that get one if their series uses all
/// kinds of state.
const STATES: &[(u64, &[&str])] = &[
    (100, &["collections", "sum", "ledger", "to-retract", "table-join"]),
    (80, &["tumbling", "sliding", "session", "interval-join", "event-timer"]),
    (60, &["buffer"]),
    (50, &["enrich"]),
    (50, &["processing-timer", "mixed-timers"]),
    (20, &["remote-counter"]),
];

/// Key group settings. With few groups, several keys share one.
const KEY_GROUPS: &[Weighted<&[&str]>] = &[
    ("many", 2, &[]),
    ("few", 2, &["topology.max-parallelism = <<4|7>>"]),
    ("plain", 1, &["topology.max-parallelism = 5", "topology.settings.plain-key-groups = true"]),
];

/// The values that were drawn for the options of a component.
struct DrawnKeys {
    /// The properties of the operator and of these values.
    properties: Vec<Property>,
    /// TOML keys for the component itself.
    keys: Vec<String>,
    /// TOML keys for the `shape` bolts that precede the component, if it has any.
    shape: Vec<String>,
}

impl DrawnKeys {
    fn has(&self, property: Property) -> bool {
        self.properties.contains(&property)
    }
}

impl Family {
    fn allows(self, properties: &[Property]) -> bool {
        !properties.iter().any(|property| self.excluded.contains(property))
    }

    /// Draws one of the operators with these `names`, or any if the family has none of them.
    fn draw_operator(self, draft: &mut Draft<'_>, names: &[&str]) -> &'static BoltKind {
        let available = OPERATORS.iter().filter(|kind| {
            let is_taken = kind.has(Property::Direct) && draft.has(("operator", kind.name));
            let is_wanted = self.wanted.is_none_or(|wanted| kind.has(wanted));
            kind.weight > 0 && is_wanted && self.allows(kind.properties) && !is_taken
        });
        let mut available = Vec::from_iter(available.map(|kind| (kind.name, kind.weight, kind)));
        if available.iter().any(|(name, ..)| names.contains(name)) {
            available.retain(|(name, ..)| names.contains(name));
        }
        draft.weighted("operator", &available)
    }

    fn draw_options(self, draft: &mut Draft<'_>, options: &[DrawnOption]) -> DrawnKeys {
        let mut drawn = DrawnKeys { properties: Vec::new(), keys: Vec::new(), shape: Vec::new() };
        for option in options {
            let allowed = option.alternatives.iter().filter(|value| self.allows(value.properties));
            let allowed = Vec::from_iter(allowed.map(|value| (value.name, value.weight, value)));
            let value = draft.weighted(option.dimension, &allowed);
            drawn.properties.extend(value.properties);
            drawn.keys.push(draft.expand(value.keys));
            drawn.shape.push(draft.expand(value.shape));
        }
        drawn
    }
}

/// Draws the number of tasks of a component. Series that use all kinds of state get one more.
fn draw_tasks(draft: &mut Draft<'_>, most: u64) -> u64 {
    draft.between(1, most) + u64::from(draft.position.series.has_all_state())
}

fn grouped(grouping: &str) -> String {
    format!("by = '{grouping}'")
}

/// A topology under construction. Each component is an inline TOML table.
#[derive(Default)]
struct GraphDraft {
    components: Vec<String>,
    /// The streams of the spouts, then those of the operators.
    streams: Vec<Stream>,
    spouts: usize,
}

struct Stream {
    /// `component` or `component:stream`.
    name: String,
    /// Whether the stream has fields other than those of an event.
    wide: bool,
    is_read: bool,
}

impl GraphDraft {
    fn add(&mut self, name: &str, kind: &str, tasks: u64, from: &[String], keys: &[String]) {
        let from = from.join("', '");
        let mut text = format!("name = '{name}', kind = '{kind}', tasks = {tasks}");
        text += &format!(", from = ['{from}']");
        text.extend(keys.iter().filter(|keys| !keys.is_empty()).map(|keys| format!(", {keys}")));
        self.components.push(format!("    {{ {text} }},\n"));
    }

    fn add_stream(&mut self, name: String, wide: bool) {
        self.streams.push(Stream { name, wide, is_read: false });
    }

    fn add_spouts(&mut self, draft: &mut Draft<'_>, family: Family) {
        let has_time = family.allows(&[Property::Timed]);
        if has_time {
            records::draw_times(draft);
        }
        for (number, topic) in (1..).zip(records::draw(draft)) {
            let name = format!("s{number}");
            let keys = match has_time {
                true if draft.position.series.has_all_state() => {
                    let by = match draft.position.series {
                        Series::Pauses => "by = '<<idle|idle|long-idle|aligned-idle>>'",
                        _ => "by = '<<numbered|numbered|bounded|idle|aligned>>'",
                    };
                    [vec![draft.expand(by)], family.draw_options(draft, &SPOUT_OPTIONS[1..]).keys]
                        .concat()
                }
                true => family.draw_options(draft, SPOUT_OPTIONS).keys,
                false => vec![grouped("untimed")],
            };
            self.add(&name, "spout", draw_tasks(draft, 2), &[topic.to_string()], &keys);
            self.add_stream(name, false);
            self.spouts += 1;
        }
    }

    /// Adds a `narrow` bolt after the stream with this index, if its tuples are not plain events.
    fn narrow(&mut self, draft: &mut Draft<'_>, index: usize) {
        if self.streams[index].wide {
            let from = self.streams[index].name.clone();
            let name = format!("{from}-out");
            self.add(&name, "narrow", draft.between(1, 2), &[from], &[grouped("shuffle")]);
            self.streams[index] = Stream { name, wide: false, is_read: false };
        }
    }

    /// Chooses one of the first `among` streams. Prefers those of spouts, which have the most edge
    /// cases.
    fn input(&mut self, draft: &mut Draft<'_>, among: usize) -> String {
        let among = if draft.between(0, 1) == 0 { self.spouts } else { among };
        let index = draft.between(1, among as u64) as usize - 1;
        self.narrow(draft, index);
        self.streams[index].is_read = true;
        self.streams[index].name.clone()
    }

    /// Chooses the one or two streams that the operator `name` reads, and returns their names.
    fn inputs(
        &mut self,
        draft: &mut Draft<'_>,
        name: &str,
        kind: &BoltKind,
        drawn: &DrawnKeys,
    ) -> Vec<String> {
        let among = if drawn.has(Property::Costly) { self.spouts } else { self.streams.len() };
        let mut from = vec![self.input(draft, among)];
        let second = match kind.inputs {
            _ if drawn.has(Property::SelfJoin) || drawn.has(Property::NeedsStages) => return from,
            BoltInputs::Pair | BoltInputs::Broadcast => self.input(draft, self.spouts),
            _ => match draft.weighted("inputs", &[("one", 4, false), ("union", 1, true)]) {
                true => self.input(draft, among),
                false => return from,
            },
        };
        if second == from[0] {
            // A diamond: the same tuples arrive by two paths.
            let detour = format!("{name}-in");
            self.add(&detour, "map", draft.between(1, 2), &from, &[grouped("shuffle")]);
            from.push(detour);
        } else {
            from.push(second);
        }
        from
    }

    /// Adds a `shape` bolt after each input. The second input gets its fields in reverse order.
    fn shape_inputs(&mut self, name: &str, inputs: &mut [String], keys: &[String]) {
        for (index, input) in inputs.iter_mut().enumerate() {
            let from = std::mem::replace(input, format!("{name}-shape-{}", index + 1));
            let mut keys = keys.to_vec();
            if index > 0 {
                keys.push("shape.reversed = true".to_string());
            }
            self.add(input, "shape", 1, &[from], &keys);
        }
    }

    /// Adds an operator that reads existing streams.
    fn add_operator(
        &mut self,
        draft: &mut Draft<'_>,
        name: &str,
        family: Family,
        kinds: &[&str],
    ) -> DrawnKeys {
        let kind = family.draw_operator(draft, kinds);
        let mut drawn = family.draw_options(draft, kind.options);
        drawn.properties.extend(kind.properties);
        let mut from = self.inputs(draft, name, kind, &drawn);
        if drawn.has(Property::Shaped) {
            self.shape_inputs(name, &mut from, &drawn.shape);
        }
        match kind.inputs {
            BoltInputs::Any => drawn.keys.push(grouped(draft.choose("grouping", GROUPINGS))),
            BoltInputs::Broadcast => drawn.keys.push(grouped("shuffle")),
            BoltInputs::Keyed | BoltInputs::Pair => {}
        }
        if kind.has(Property::NeedsStages) {
            let budgets = if kind.has(Property::Timed) {
                stages::IN_EVENT_TIME
            } else {
                stages::IN_PROCESSING_TIME
            };
            drawn.keys.push(stages::draw(draft, budgets));
        }
        if kind.has(Property::Remote) {
            draft.set("services.counters", "{ kind = 'cassandra', nodes = 3 }");
            draft.set(&format!("topology.services.{name}"), "'counters'");
        }
        self.add(name, kind.name, draft.between(1, 3), &from, &drawn.keys);
        self.add_outputs(draft, name, kind);
        drawn
    }

    /// Makes the streams of a new operator available to later ones.
    fn add_outputs(&mut self, draft: &mut Draft<'_>, name: &str, kind: &BoltKind) {
        if kind.has(Property::Direct) {
            // Tasks are numbered in the order of names, so this component has tasks 1 and 2.
            self.add(DIRECT_TARGET, "map", 2, &[name.to_string()], &[grouped("direct")]);
            return self.add_stream(DIRECT_TARGET.to_string(), false);
        }
        if kind.has(Property::HasOdd) {
            self.add_stream(format!("{name}:{ODD}"), false);
        }
        // The audit also sees the tuples of a stream without a subscriber.
        let late = [("dropped", 3, false), ("sink", 1, true)];
        if kind.has(Property::HasLate) && draft.weighted("late", &late) {
            let from = format!("{name}:{LATE}");
            self.add(&format!("late-{name}"), "sink", 1, &[from], &[grouped("shuffle")]);
        }
        self.add_stream(name.to_string(), kind.has(Property::Wide));
        if kind.has(Property::Retracts) {
            // A shuffle would let retractions overtake their rows on the way to a sink.
            self.narrow(draft, self.streams.len() - 1);
        }
    }

    fn add_sinks(&mut self, draft: &mut Draft<'_>) {
        let unread = self.streams.iter().filter(|stream| !stream.is_read);
        let unread = Vec::from_iter(unread.map(|stream| stream.name.clone()));
        let streams_per_sink =
            draft.weighted("sinks", &[("one", 1, unread.len()), ("one a stream", 3, 1)]);
        let groupings = [("shuffle", 3), ("fields", 3), ("global", 2), ("all", 1)]
            .map(|(name, weight)| (name, weight, name));
        for (number, from) in (1..).zip(unread.chunks(streams_per_sink)) {
            let grouping = grouped(draft.weighted("grouping of a sink", &groupings));
            self.add(&format!("publish-{number}"), "sink", draw_tasks(draft, 2), from, &[grouping]);
        }
    }
}

/// Draws a topology with three to ten operators. A tiny job gets up to three, or those of
/// [`STATES`].
pub(super) fn draw(draft: &mut Draft<'_>) {
    let mut graph = GraphDraft::default();
    let family = draft.weighted("operators", FAMILIES);
    graph.add_spouts(draft, family);
    let count = if draft.is_tiny() { draft.between(1, 3) } else { draft.between(3, 10) };
    let mut kinds: Vec<&[&str]> = vec![&[]; count as usize];
    if draft.position.series.has_all_state() {
        let states = STATES.iter().filter(|(percent, _)| draft.between(1, 100) <= *percent);
        kinds = states.map(|(_, names)| *names).collect();
    }
    let mut operators = Vec::new();
    for (number, kinds) in (1..).zip(kinds) {
        operators.push(graph.add_operator(draft, &format!("b{number}"), family, kinds));
    }
    graph.add_sinks(draft);
    draft.repeats_keys = operators.iter().all(|operator| operator.has(Property::Pure));
    draft.set("topology.name", "'generated'");
    draft.set("topology.settings.components", format!("[\n{}]", graph.components.concat()));
    if operators
        .iter()
        .all(|operator| operator.has(Property::OrderFree) && !operator.has(Property::Ordered))
    {
        draft.set("topology.settings.commutative-outputs", true);
    }
    let key_groups = draft.weighted("key groups", KEY_GROUPS);
    draft.set_all(key_groups);
}

/// Returns the keys of an upgrade to these components, which also migrates versioned states.
pub(super) fn upgraded_settings(draft: &Draft<'_>, components: &str) -> String {
    let components = components.replace("version = 1", "version = 2");
    let is_plain = draft.sets("topology.settings.plain-key-groups");
    let is_order_free = draft.sets("topology.settings.commutative-outputs");
    format!(
        "settings.plain-key-groups = {is_plain}, settings.commutative-outputs = {is_order_free}, \
         settings.components = {components}"
    )
}
