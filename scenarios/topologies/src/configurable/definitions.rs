//! The result of a generated topology by the definitions of its operators, in nested loops over the
//! whole input. It calls no code of windows, joins or patterns.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_api::topology::{WholeInput, WholeRun};
use stormglass_api::value::{Value, fingerprint};

use super::patterns::FoundMatch;
use super::{
    AGGREGATES, DISORDER, Graph, ODD, TIMED, Vertex, WIDE, WindowFunction, any_key, has_property,
    patterns, quartered, records,
};

/// Maximum number of events of one input, because the definitions take quadratic time.
const MAX_EVENTS: usize = 5_000;
/// The operators that take keys of any type. Their rows have no time.
const BY_KEY: &[&str] = &["count", "event-sourced", "keys", "to-retract", "to-upsert"];

#[derive(Clone, Copy)]
pub(super) struct Event {
    key: i64,
    pub(super) value: i64,
    pub(super) time: i64,
}

impl Event {
    fn fields(self) -> [i64; 3] {
        [self.key, self.value, self.time]
    }

    fn row(self) -> TimedRow {
        TimedRow { time: self.time, values: self.fields().map(Value::Int).into() }
    }
}

#[derive(Clone)]
struct TimedRow {
    time: i64,
    values: Vec<Value>,
}

impl TimedRow {
    /// Creates a row of the integers `head`, followed by integers that can be null.
    fn new(time: i64, head: &[i64], nullable: &[Option<i64>]) -> Self {
        let nullable = nullable.iter().map(|value| value.map_or(Value::Null, Value::Int));
        TimedRow { time, values: head.iter().copied().map(Value::Int).chain(nullable).collect() }
    }

    /// Returns the event that an operator of this kind reads from the row.
    fn event(&self, kind: &str) -> Event {
        let value = if kind == "narrow" {
            (fingerprint(&self.values) % 10) as i64
        } else {
            let quarters = self.values[1].as_float().map(|number| (number * 4.0) as i64);
            self.values[1].as_int().or(quarters).unwrap_or(0)
        };
        Event { key: self.values[0].as_int().unwrap_or(0), value, time: self.time }
    }
}

/// The times `start..end` of one key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct KeyWindow {
    key: i64,
    start: i64,
    end: i64,
}

impl KeyWindow {
    fn select(self, events: &[Event]) -> impl Iterator<Item = &Event> {
        let KeyWindow { key, start, end } = self;
        events.iter().filter(move |event| event.key == key && (start..end).contains(&event.time))
    }

    /// Returns a result of the window: its key, bounds and time, followed by `values`.
    fn row(self, values: &[Option<i64>]) -> TimedRow {
        TimedRow::new(self.end - 1, &[self.key, self.start, self.end, self.end - 1], values)
    }
}

impl WholeInput for Graph {
    fn change<'a>(&self, output: &'a [Value]) -> (i64, &'a [Value]) {
        (1, output)
    }
    fn for_sink(&self, _: &str) -> Option<&dyn WholeInput> {
        Some(self)
    }
    fn reads_watermarks(&self) -> bool {
        false
    }
    fn table(&self, run: &WholeRun<'_>) -> Result<Vec<Vec<Value>>, String> {
        Ok(self.stream(run.sink, false, run)?.into_iter().map(|row| row.values).collect())
    }
}

impl Graph {
    fn follows_timers(&self, vertex: &Vertex) -> bool {
        let mut inputs = self.components.iter().filter(|other| {
            vertex.from.iter().any(|from| from.split(':').next() == Some(&other.name))
        });
        vertex.kind != "spout"
            && inputs.any(|input| has_property(&input.kind, TIMED) || self.follows_timers(input))
    }

    /// Returns the rows of `component` or `component:stream`. With `is_timed`, an operator in event
    /// time follows.
    fn stream(
        &self,
        name: &str,
        is_timed: bool,
        run: &WholeRun<'_>,
    ) -> Result<Vec<TimedRow>, String> {
        let (component, stream) = name.split_once(':').unwrap_or((name, ""));
        let vertex =
            self.components.iter().find(|vertex| vertex.name == component).expect("it was built");
        let kind = vertex.kind.as_str();
        if kind == "spout" {
            return read(vertex, is_timed, run);
        } else if kind == "sink" && vertex.by == "all" && vertex.tasks > 1 {
            return Err(format!("the copies of a row in `{name}` depend on the kind of the sink"));
        } else if is_timed && (BY_KEY.contains(&kind) || kind == "any-key") {
            return Err(format!("the rows of `{name}` have no time"));
        }
        let mut inputs: Vec<Vec<TimedRow>> = Vec::new();
        for from in &vertex.from {
            let rows = self.stream(from, is_timed || has_property(kind, TIMED), run)?;
            inputs.push(rows.into_iter().flat_map(|row| deliver(vertex, row)).collect());
        }
        if kind == "sink" {
            return Ok(inputs.concat());
        } else if inputs.iter().any(|rows| rows.len() > MAX_EVENTS) {
            return Err(format!("an input of `{component}` has more than {MAX_EVENTS} tuples"));
        }
        let sources = self.components.iter().filter(|other| vertex.from.contains(&other.name));
        let sources: Vec<&str> = sources.map(|source| source.kind.as_str()).collect();
        let has_quarters =
            sources == ["quarters"] && vertex.from.len() == 1 && has_property(kind, AGGREGATES);
        let has_events = !sources.iter().any(|source| has_property(source, WIDE));
        let rows = if !["", ODD, "late"].contains(&stream) {
            None
        } else if BY_KEY.contains(&kind) {
            by_key(kind, &sources, inputs.concat())
        } else if has_events || has_quarters || kind == "narrow" && sources != ["to-retract"] {
            let events_of = |rows: &Vec<TimedRow>| rows.iter().map(|row| row.event(kind)).collect();
            let events: Vec<Vec<Event>> = inputs.iter().map(events_of).collect();
            // Results of timers follow the watermark at once, which can part sessions that touch.
            if kind == "session"
                && self.follows_timers(vertex)
                && sessions(&events.concat(), 400).len() != sessions(&events.concat(), 399).len()
            {
                return Err(format!("two sessions of `{name}` touch"));
            }
            evaluate(vertex, has_quarters, stream, &events)
        } else {
            None
        };
        let rows = rows.ok_or(format!("`{name}`, a {kind}, has no second implementation"))?;
        Ok(if stream == "late" { Vec::new() } else { rows })
    }
}

/// Returns a copy of the row for each task of `to` that receives it.
fn deliver(to: &Vertex, row: TimedRow) -> Vec<TimedRow> {
    let copies = match to.by.as_str() {
        "all" => to.tasks,
        "custom" if row.values.get(1).and_then(Value::as_int) < Some(3) => to.tasks.min(2),
        _ => 1,
    };
    vec![row; copies.into()]
}

/// Returns the events of a spout. With `is_timed`, fails if any of them can be late.
fn read(spout: &Vertex, is_timed: bool, run: &WholeRun<'_>) -> Result<Vec<TimedRow>, String> {
    let mut rows = Vec::new();
    let mut can_be_late = spout.by == "idle" || !run.in_order;
    for partition in run.input.iter().filter(|partition| partition.spout == spout.name) {
        let mut newest = 0;
        let events = partition.log.records().filter_map(|record| records::parse(&record.text));
        for [key, value, time] in events {
            newest = time.max(newest);
            // A session can fire just before an event that touches it, and is not late.
            can_be_late |= time <= newest - DISORDER as i64;
            rows.push(Event { key, value, time }.row());
        }
    }
    match is_timed && can_be_late {
        true => Err(format!("events of `{}` can be late", spout.name)),
        false => Ok(rows),
    }
}

/// Returns the output of an operator of [`BY_KEY`]. `sources` are the kinds of its inputs: only
/// counts have a known order.
fn by_key(kind: &str, sources: &[&str], rows: Vec<TimedRow>) -> Option<Vec<TimedRow>> {
    let mut counts = BTreeMap::new();
    let mut output: Vec<Vec<Value>> = Vec::new();
    for TimedRow { values, .. } in rows {
        let key = values[0].clone();
        let count = *counts.entry(key.clone()).and_modify(|count| *count += 1).or_insert(1);
        let change = |kind: &str, count: i64| vec![kind.into(), key.clone(), count.into()];
        match (kind, sources) {
            ("to-upsert", ["to-retract"]) => {
                let value = if values[0] == "-U".into() { Value::Null } else { values[2].clone() };
                output.push(vec![values[1].clone(), value]);
            }
            _ if sources.contains(&"to-retract") => return None,
            ("to-retract", ["count"]) if count == 1 => output.push(change("+I", 1)),
            ("to-retract", ["count"]) => {
                output.extend([change("-U", count - 1), change("+U", count)])
            }
            ("count" | "event-sourced", _) => output.push(vec![key, count.into()]),
            ("keys", _) => output.extend((count == 1).then(|| vec![key])),
            _ => return None,
        }
    }
    Some(output.into_iter().map(|values| TimedRow { time: 0, values }).collect())
}

/// Returns the output of an operator, if it has a definition here. With `has_quarters`, the values
/// stand for floats.
fn evaluate(
    vertex: &Vertex,
    has_quarters: bool,
    stream: &str,
    inputs: &[Vec<Event>],
) -> Option<Vec<TimedRow>> {
    let merged = inputs.concat();
    let aggregated =
        |windows, max_age| aggregates(&merged, windows, max_age, vertex.aggregate, has_quarters);
    let events = merged.iter().copied();
    let rekeyed =
        |event: Event, by| Event { key: (event.key + event.value + by) % 5, ..event }.row();
    let timed = |time, values| TimedRow { time, values };
    Some(match (vertex.kind.as_str(), inputs) {
        ("quarters", _) => {
            events.map(|event| timed(event.time, quartered(event.fields()))).collect()
        }
        ("any-key", _) => events.map(|event| timed(0, vec![any_key(event.fields())])).collect(),
        ("narrow" | "route" | "collections", _) => events.map(Event::row).collect(),
        ("filter", _) => events.filter(|event| event.value % 3 != 0).map(Event::row).collect(),
        ("split", _) => events
            .filter(|event| (event.value % 2 != 0) == (stream == ODD))
            .map(Event::row)
            .collect(),
        ("map", _) => events.map(|event| rekeyed(event, 1)).collect(),
        ("flat-map", _) => events
            .flat_map(|event| (0..event.value % 3).map(move |by| rekeyed(event, by)))
            .collect(),
        ("tumbling" | "lateness", _) => aggregated(windows(&merged, 1_000, 1_000, 0), i64::MAX),
        ("offset", _) => aggregated(windows(&merged, 1_000, 1_000, 300), i64::MAX),
        ("sliding", _) => aggregated(windows(&merged, 2_000, 1_000, 0), i64::MAX),
        ("evicting", _) => aggregated(windows(&merged, 1_000, 1_000, 0), 400),
        ("session", _) => aggregated(sessions(&merged, 400), i64::MAX),
        ("pattern", _) => pattern_rows(vertex, merged)?,
        ("sequence", _) => rises(merged),
        ("window-join", [left, right]) => window_join(left, right, false),
        ("full-window-join", [left, right]) => window_join(left, right, true),
        ("interval-join", [left, right]) => interval_join(left, right, true),
        ("inner-interval-join", [left, right]) => interval_join(left, right, false),
        ("temporal-join", [left, right]) => temporal_join(left, right),
        _ => return None,
    })
}

fn window_join(left: &[Event], right: &[Event], is_outer: bool) -> Vec<TimedRow> {
    let mut rows = Vec::new();
    for window in windows(&[left, right].concat(), 300, 300, 0) {
        let [left, right] = [left, right].map(|side| {
            let values = Vec::from_iter(window.select(side).map(|event| Some(event.value)));
            if values.is_empty() && is_outer { vec![None] } else { values }
        });
        rows.extend(left.iter().flat_map(|&a| right.iter().map(move |&b| window.row(&[a, b]))));
    }
    rows
}

fn interval_join(left: &[Event], right: &[Event], is_outer: bool) -> Vec<TimedRow> {
    let mut rows = Vec::new();
    for &Event { key, value, time } in left {
        let joined = |at, other| TimedRow::new(at, &[key, at], &[Some(value), other]);
        let before = rows.len();
        // From 100 ms before the event to 200 ms after it, both inclusive.
        let partners = KeyWindow { key, start: time - 100, end: time + 201 }.select(right);
        rows.extend(partners.map(|partner| joined(time.max(partner.time), Some(partner.value))));
        if is_outer && rows.len() == before {
            rows.push(joined(time + 200, None));
        }
    }
    rows
}

fn temporal_join(left: &[Event], right: &[Event]) -> Vec<TimedRow> {
    let join = |&Event { key, value, time }: &Event| {
        let versions = KeyWindow { key, start: i64::MIN, end: time + 1 }.select(right);
        let newest = versions.max_by_key(|version| (version.time, version.value));
        TimedRow::new(time, &[key, time], &[Some(value), newest.map(|version| version.value)])
    };
    left.iter().map(join).collect()
}

/// Returns each window that has an event.
fn windows(events: &[Event], size: i64, slide: i64, offset: i64) -> BTreeSet<KeyWindow> {
    let windows_of = |&Event { key, time, .. }: &Event| {
        let newest = (time - offset).div_euclid(slide) * slide + offset;
        let starts = (0..size / slide).map(move |back| newest - back * slide);
        starts.map(move |start| KeyWindow { key, start, end: start + size })
    };
    events.iter().flat_map(windows_of).collect()
}

/// Returns the sessions. Those that touch are one.
fn sessions(events: &[Event], gap: i64) -> BTreeSet<KeyWindow> {
    let mut sessions = Vec::<KeyWindow>::new();
    for (key, time) in BTreeSet::from_iter(events.iter().map(|event| (event.key, event.time))) {
        match sessions.last_mut() {
            Some(last) if last.key == key && time <= last.end => last.end = time + gap,
            _ => sessions.push(KeyWindow { key, start: time, end: time + gap }),
        }
    }
    sessions.into_iter().collect()
}

/// Aggregates the events of each window that are less than `max_age` older than its newest.
fn aggregates(
    events: &[Event],
    windows: BTreeSet<KeyWindow>,
    max_age: i64,
    function: WindowFunction,
    has_quarters: bool,
) -> Vec<TimedRow> {
    let unit = if has_quarters { 0.25 } else { 1.0 };
    let aggregate = |window: KeyWindow| {
        let newest = window.select(events).map(|event| event.time).max().unwrap_or(window.end);
        let kept = window.select(events).filter(|event| newest - event.time < max_age);
        let kept: Vec<i64> = kept.map(|event| event.value).collect();
        let sum: i64 = kept.iter().sum();
        let mut row = window.row(&[]);
        row.values.push(match function {
            WindowFunction::Sum if has_quarters => Value::Float(sum as f64 * unit),
            WindowFunction::Sum => sum.into(),
            WindowFunction::Count => Value::Int(kept.len() as i64),
            WindowFunction::Average => Value::Float(sum as f64 * unit / kept.len() as f64),
            WindowFunction::Distinct => Value::Int(BTreeSet::from_iter(kept).len() as i64),
        });
        row
    };
    windows.into_iter().map(aggregate).collect()
}

fn pattern_rows(vertex: &Vertex, mut events: Vec<Event>) -> Option<Vec<TimedRow>> {
    events.sort_unstable_by_key(|event| (event.key, event.time, event.value));
    let mut rows = Vec::new();
    for of_key in events.chunk_by(|a, b| a.key == b.key) {
        let found = patterns::matches(&vertex.stages, of_key)?;
        rows.extend(found.into_iter().map(|found| match_row(of_key[0].key, found)));
    }
    Some(rows)
}

/// Pairs each low value with the next high one of its key, if that follows within a second.
fn rises(mut events: Vec<Event>) -> Vec<TimedRow> {
    events.sort_unstable_by_key(|event| (event.time, event.value));
    let rise = |(at, low): (usize, &Event)| {
        let second = KeyWindow { key: low.key, start: low.time, end: low.time + 1_000 };
        let high = second.select(&events[at..]).find(|high| low.value < 4 && high.value > 6)?;
        let stages = vec![vec![low.value], vec![high.value]];
        Some(match_row(low.key, FoundMatch { time: high.time, stages }))
    };
    events.iter().enumerate().filter_map(rise).collect()
}

fn match_row(key: i64, FoundMatch { time, stages }: FoundMatch) -> TimedRow {
    let mut row = TimedRow::new(time, &[key, time], &[]);
    for stage in stages {
        row.values.push(Value::List(Vec::from_iter(stage.into_iter().map(Value::Int)).into()));
    }
    row
}
