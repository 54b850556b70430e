//! Draws the components of the topology `generated`.

use stormglass_api::operators::window::LATE;
use stormglass_topologies::configurable::draws::{
    ANY_TYPE, COSTLY, DIRECT, DrawnOption, HAS_LATE, HAS_ODD, ORDER_FREE, ORDERED, PATTERN, PURE,
    REMOTE, RETRACTS, SELF_JOIN, SHAPED, TIMED, WIDE,
};
use stormglass_topologies::configurable::{
    BoltInputs, BoltKind, GROUPINGS, ODD, OPERATORS, SPOUT_OPTIONS,
};

use super::draft::{Draft, Weighted};
use super::records;
use super::series::Series;

/// A `route` bolt emits to tasks 1 and 2, so its target needs both and the first of all names.
pub(super) const DIRECT_TARGET: &str = "a-target";

mod stages;

/// The properties that all operators of a topology have, and those that none has.
#[derive(Clone, Copy)]
struct Family {
    wanted: u32,
    excluded: u32,
}

const FAMILIES: &[Weighted<Family>] = &[
    ("any", 7, Family { wanted: 0, excluded: 0 }),
    ("order-free", 1, Family { wanted: ORDER_FREE, excluded: ORDERED }),
    ("untimed", 2, Family { wanted: 0, excluded: TIMED | ANY_TYPE }),
];

/// Operators by the kind of their state, and the percentage of jobs with all state that have one.
const STATES: &[(u64, &[&str])] = &[
    (100, &["collections", "sum", "ledger", "to-retract", "table-join"]),
    (80, &["tumbling", "sliding", "session", "interval-join", "event-timer"]),
    (60, &["buffer"]),
    (50, &["enrich"]),
    (50, &["processing-timer", "mixed-timers"]),
    (20, &["remote-counter"]),
];

/// With few groups, keys share them.
const KEY_GROUPS: &[Weighted<&[&str]>] = &[
    ("many", 2, &[]),
    ("few", 2, &["topology.max-parallelism = <<4|7>>"]),
    ("plain", 1, &["topology.max-parallelism = 5", "topology.settings.plain-key-groups = true"]),
];

/// The values that were drawn for the options of a component.
struct DrawnKeys {
    /// The properties of the operator and of these values.
    is: u32,
    keys: Vec<String>,
    shape: Vec<String>,
}

impl DrawnKeys {
    fn has(&self, property: u32) -> bool {
        self.is & property == property
    }
}

impl Family {
    /// Draws one of the operators with these `names`, or any if the family has none of them.
    fn draw_operator(self, draft: &mut Draft<'_>, names: &[&str]) -> &'static BoltKind {
        let available = OPERATORS.iter().filter(|kind| {
            let is_taken = kind.has(DIRECT) && draft.has(("operator", kind.name));
            kind.weight > 0 && kind.has(self.wanted) && kind.is & self.excluded == 0 && !is_taken
        });
        let mut available = Vec::from_iter(available.map(|kind| (kind.name, kind.weight, kind)));
        if available.iter().any(|(name, ..)| names.contains(name)) {
            available.retain(|(name, ..)| names.contains(name));
        }
        draft.weighted("operator", &available)
    }

    fn draw_options(self, draft: &mut Draft<'_>, options: &[DrawnOption]) -> DrawnKeys {
        let mut drawn = DrawnKeys { is: 0, keys: Vec::new(), shape: Vec::new() };
        for option in options {
            let allowed = option.alternatives.iter().filter(|value| value.is & self.excluded == 0);
            let allowed = Vec::from_iter(allowed.map(|value| (value.name, value.weight, value)));
            let value = draft.weighted(option.dimension, &allowed);
            drawn.is |= value.is;
            drawn.keys.push(draft.expand(value.keys));
            drawn.shape.push(draft.expand(value.shape));
        }
        drawn
    }
}

/// Draws the number of tasks of a component. Jobs with all state have one more.
fn draw_tasks(draft: &mut Draft<'_>, most: u64) -> u64 {
    draft.between(1, most) + u64::from(draft.turn.series.has_all_state())
}

fn grouped(by: &str) -> String {
    format!("by = '{by}'")
}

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
        let has_time = family.excluded & TIMED == 0;
        if has_time {
            records::draw_times(draft);
        }
        for (number, topic) in (1..).zip(records::draw(draft)) {
            let name = format!("s{number}");
            let keys = match has_time {
                true if draft.turn.series.has_all_state() => {
                    let by = match draft.turn.series {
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

    /// Makes events of the stream with this index, if it has other fields.
    fn narrow(&mut self, draft: &mut Draft<'_>, at: usize) {
        if self.streams[at].wide {
            let from = self.streams[at].name.clone();
            let name = format!("{from}-out");
            self.add(&name, "narrow", draft.between(1, 2), &[from], &[grouped("shuffle")]);
            self.streams[at] = Stream { name, wide: false, is_read: false };
        }
    }

    /// Chooses one of the first `among` streams, most often one of a spout, whose data is hardest.
    fn input(&mut self, draft: &mut Draft<'_>, among: usize) -> String {
        let among = if draft.between(0, 1) == 0 { self.spouts } else { among };
        let at = draft.between(1, among as u64) as usize - 1;
        self.narrow(draft, at);
        self.streams[at].is_read = true;
        self.streams[at].name.clone()
    }

    fn inputs(
        &mut self,
        draft: &mut Draft<'_>,
        name: &str,
        kind: &BoltKind,
        drawn: &DrawnKeys,
    ) -> Vec<String> {
        let among = if drawn.has(COSTLY) { self.spouts } else { self.streams.len() };
        let mut from = vec![self.input(draft, among)];
        let second = match kind.inputs {
            _ if drawn.has(SELF_JOIN) || drawn.has(PATTERN) => return from,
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

    /// Puts a `shape` behind each input. Those of two inputs have their fields in different places.
    fn shape_inputs(&mut self, name: &str, inputs: &mut [String], keys: &[String]) {
        for (index, input) in inputs.iter_mut().enumerate() {
            let from = std::mem::replace(input, format!("{name}-shape-{}", index + 1));
            let mut keys = keys.to_vec();
            keys.extend((index > 0).then(|| "shape.reversed = true".to_string()));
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
        drawn.is |= kind.is;
        let mut from = self.inputs(draft, name, kind, &drawn);
        if drawn.has(SHAPED) {
            self.shape_inputs(name, &mut from, &drawn.shape);
        }
        match kind.inputs {
            BoltInputs::Any => drawn.keys.push(grouped(draft.choose("grouping", GROUPINGS))),
            BoltInputs::Broadcast => drawn.keys.push(grouped("shuffle")),
            BoltInputs::Keyed | BoltInputs::Pair => {}
        }
        if kind.has(PATTERN) {
            let budgets =
                if kind.has(TIMED) { stages::IN_EVENT_TIME } else { stages::IN_PROCESSING_TIME };
            drawn.keys.push(stages::draw(draft, budgets));
        }
        if kind.has(REMOTE) {
            draft.set("services.counters", "{ kind = 'cassandra', nodes = 3 }");
            draft.set(&format!("topology.services.{name}"), "'counters'");
        }
        self.add(name, kind.name, draft.between(1, 3), &from, &drawn.keys);
        self.add_outputs(draft, name, kind);
        drawn
    }

    fn add_outputs(&mut self, draft: &mut Draft<'_>, name: &str, kind: &BoltKind) {
        if kind.has(DIRECT) {
            // Tasks are numbered in the order of names, so this component has tasks 1 and 2.
            self.add(DIRECT_TARGET, "map", 2, &[name.to_string()], &[grouped("direct")]);
            return self.add_stream(DIRECT_TARGET.to_string(), false);
        }
        if kind.has(HAS_ODD) {
            self.add_stream(format!("{name}:{ODD}"), false);
        }
        // The audit also sees the tuples of a stream without a subscriber.
        let late = [("dropped", 3, false), ("sink", 1, true)];
        if kind.has(HAS_LATE) && draft.weighted("late", &late) {
            let from = format!("{name}:{LATE}");
            self.add(&format!("late-{name}"), "sink", 1, &[from], &[grouped("shuffle")]);
        }
        self.add_stream(name.to_string(), kind.has(WIDE));
        if kind.has(RETRACTS) {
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
            let by = grouped(draft.weighted("grouping of a sink", &groupings));
            self.add(&format!("publish-{number}"), "sink", draw_tasks(draft, 2), from, &[by]);
        }
    }
}

/// Draws a topology with three to ten operators, or up to three if it is tiny, or [`STATES`].
pub(super) fn draw(draft: &mut Draft<'_>) {
    let mut graph = GraphDraft::default();
    let family = draft.weighted("operators", FAMILIES);
    graph.add_spouts(draft, family);
    let count = if draft.is_tiny() { draft.between(1, 3) } else { draft.between(3, 10) };
    let mut kinds: Vec<&[&str]> = vec![&[]; count as usize];
    if draft.turn.series.has_all_state() {
        let states = STATES.iter().filter(|(percent, _)| draft.between(1, 100) <= *percent);
        kinds = states.map(|(_, names)| *names).collect();
    }
    let mut operators = Vec::new();
    for (number, kinds) in (1..).zip(kinds) {
        operators.push(graph.add_operator(draft, &format!("b{number}"), family, kinds));
    }
    graph.add_sinks(draft);
    draft.repeats_keys = operators.iter().all(|operator| operator.has(PURE));
    draft.set("topology.name", "'generated'");
    draft.set("topology.settings.components", format!("[\n{}]", graph.components.concat()));
    if operators.iter().all(|operator| operator.has(ORDER_FREE) && !operator.has(ORDERED)) {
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
