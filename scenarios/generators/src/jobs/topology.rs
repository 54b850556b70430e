//! Draws the components of the topology `generated`.

use stormglass_api::operators::window::LATE;
use stormglass_topologies::configurable::{
    AGGREGATES, BoltInputs, BoltKind, DIRECT, GROUPINGS, HAS_LATE, HAS_ODD, ODD, OPERATORS,
    ORDER_FREE, PATTERN, PURE, REMOTE, TIMED, WIDE,
};

use super::draft::Draft;
use super::records;

/// The stages of a pattern, with random choices for [`Draft::expand`].
const STAGES: &str = "stages = [{ except = 0<<||, repeats = 1>> }, \
    { except = <<0|1>>, after = <<'not-next'|'not-between'|'next'|'any', optional = true\
    |'first', repeats = 9|'next', repeats = 9, between = 'next', optional = true\
    |'first', repeats = 1, between = 'any'|'first', repeats = 2, optional = true\
    |'first', repeats = 9, greedy = true }, { except = 2>> }, \
    <<||{ except = 1, optional = true }, >>{ except = 2, after = '<<next|first|any>>' }]";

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
    fn add(&mut self, name: &str, kind: &str, tasks: u64, from: &[String], by: &str) {
        let from = from.join("', '");
        let rest = format!("tasks = {tasks}, from = ['{from}'], by = '{by}'");
        self.components.push(format!("    {{ name = '{name}', kind = '{kind}', {rest} }},\n"));
    }

    /// Adds keys to the last component.
    fn extend(&mut self, keys: &str) {
        let last = self.components.last_mut().expect("one was added");
        last.insert_str(last.len() - " },\n".len(), &format!(", {keys}"));
    }

    /// Adds a bolt between a stream and an operator, and returns its name.
    fn prepare(&mut self, operator: &str, kind: &str, from: &[String]) -> Vec<String> {
        let name = format!("{operator}-{kind}");
        self.add(&name, kind, 2, from, "fields");
        vec![name]
    }

    fn add_stream(&mut self, name: String, wide: bool) {
        self.streams.push(Stream { name, wide, is_read: false });
    }

    /// Chooses a stream of events, most often one of a spout. Results that come through few
    /// operators can be compared more often.
    fn input(&mut self, draft: &mut Draft<'_>, is_direct: bool) -> String {
        let is_direct = is_direct || draft.between(0, 1) == 0;
        let among = if is_direct { self.spouts } else { self.streams.len() };
        let at = draft.between(1, among as u64) as usize - 1;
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
        // Matches grow too fast for a dense stream.
        let is_pattern = operator.has(PATTERN);
        let mut from = vec![self.input(draft, is_pattern)];
        let needs_two = matches!(operator.inputs, BoltInputs::Pair | BoltInputs::Broadcast);
        if needs_two
            || !is_pattern && draft.weighted("inputs", &[("one", 3, false), ("union", 1, true)])
        {
            let mut second = self.input(draft, needs_two);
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
        let is_window = operator.has(AGGREGATES);
        let numbers = [("integers", 1, &[][..]), ("floats", 1, &["quarters"])];
        let before =
            if is_window { draft.weighted("numbers", &numbers) } else { operator.hints.after };
        let from = before.iter().fold(from, |from, kind| self.prepare(&name, kind, &from));
        self.add(&name, operator.name, draft.between(1, 3), &from, by);
        if is_window {
            self.extend(&draft.expand("aggregate = '<<sum|sum|count|average|distinct>>'"));
        } else if is_pattern {
            self.extend(&draft.expand(STAGES));
        }
        if operator.has(DIRECT) {
            // Tasks are numbered in the order of names, so this component has tasks 1 and 2.
            self.add("a-target", "map", 2, &[name], "direct");
            return self.add_stream("a-target".to_string(), false);
        }
        if operator.has(REMOTE) {
            draft.set("services.counters", "{ kind = 'cassandra', nodes = 3 }");
            draft.set(&format!("topology.services.{name}"), "'counters'");
        }
        if operator.has(HAS_ODD) {
            self.add_stream(format!("{name}:{ODD}"), false);
        }
        let late = [("dropped", 1, false), ("sink", 1, true)];
        if operator.has(HAS_LATE) && draft.weighted("late", &late) {
            self.add(&format!("late-{number}"), "sink", 1, &[format!("{name}:{LATE}")], "shuffle");
        }
        self.add_stream(name, operator.has(WIDE));
    }
}

/// Draws a topology with three to ten operators.
pub(super) fn draw(draft: &mut Draft<'_>) {
    let mut graph = GraphDraft::default();
    let kinds =
        [("any", 5, (0, 0)), ("order-free", 2, (ORDER_FREE, 0)), ("untimed", 2, (0, TIMED))];
    let (wanted, excluded) = draft.weighted("operators", &kinds);
    let has_time = excluded != TIMED;
    if has_time {
        records::draw_times(draft);
    }
    for (number, topic) in (1..).zip(records::draw(draft)) {
        let name = format!("s{number}");
        let strategies = [
            ("bounded", 4, "bounded"),
            ("idle", 1, "idle"),
            ("aligned", 1, "aligned"),
            ("with state", 1, "counted"),
        ];
        let watermarks =
            if has_time { draft.weighted("watermarks", &strategies) } else { "untimed" };
        graph.add(&name, "spout", draft.between(1, 2), &[topic.to_string()], watermarks);
        graph.add_stream(name, false);
        graph.spouts += 1;
    }
    let mut common_flags = u16::MAX;
    for number in 1..=draft.between(3, 10) {
        let weight = |kind: &BoltKind| match kind.hints.weight {
            _ if !kind.has(wanted) || kind.is & excluded != 0 => 0,
            _ if kind.has(DIRECT) && draft.has(("operator", kind.name)) => 0,
            Some(weight) => weight,
            None if kind.inputs == BoltInputs::Pair => 3,
            None if kind.has(WIDE) => 2,
            None => 1,
        };
        let weights = OPERATORS.iter().map(|kind| (kind.name, weight(kind), kind));
        let available = Vec::from_iter(weights.filter(|(_, weight, _)| *weight > 0));
        let operator = draft.weighted("operator", &available);
        graph.add_operator(draft, number, operator);
        common_flags &= operator.is;
    }
    let unread = graph.streams.iter().filter(|stream| !stream.is_read);
    let unread: Vec<String> = unread.map(|stream| stream.name.clone()).collect();
    let streams_per_sink =
        draft.weighted("sinks", &[("one", 1, unread.len()), ("one a stream", 7, 1)]);
    for (number, from) in (1..).zip(unread.chunks(streams_per_sink)) {
        let weights = [("shuffle", 3), ("fields", 3), ("global", 2), ("all", 1)];
        let by = draft
            .weighted("grouping of a sink", &weights.map(|(name, weight)| (name, weight, name)));
        graph.add(&format!("publish-{number}"), "sink", draft.between(1, 2), from, by);
    }
    draft.repeats_keys = common_flags & PURE == PURE;
    draft.set("topology.name", "'generated'");
    draft.set("topology.settings.components", format!("[\n{}]", graph.components.concat()));
    if common_flags & ORDER_FREE != 0 {
        draft.set("topology.settings.commutative-outputs", true);
    }
}
