//! Draws the components of the topology `generated`.

use stormglass_engine::operators::window::LATE;
use stormglass_topologies::generated::{
    BoltInputs, BoltKind, GROUPINGS, HAS_LATE, ODD, OPERATORS, ORDER_FREE, PURE, WIDE,
};

use super::draft::Draft;
use super::records;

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
    /// Whether the stream has fields other than those of an event.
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
    fn add_operator(&mut self, draft: &mut Draft<'_>, number: u64, operator: &BoltKind) {
        let name = format!("b{number}");
        let mut from = vec![self.input(draft)];
        let needs_two = matches!(operator.inputs, BoltInputs::Pair | BoltInputs::Broadcast);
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
            BoltInputs::Any => draft.choose("grouping", GROUPINGS),
            BoltInputs::Broadcast => "shuffle",
            BoltInputs::Keyed | BoltInputs::Pair => "fields",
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
    let wanted = draft.weighted("operators", &[("any", 3, 0), ("order-free", 2, ORDER_FREE)]);
    let mut common = u8::MAX;
    for number in 1..=draft.between(1, 5) {
        let is_available = |of: &&BoltKind| of.name != "route" || !draft.has(("operator", "route"));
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
