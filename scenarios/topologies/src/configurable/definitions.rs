//! The result of a generated topology by the definitions of its operators, in nested loops over the
//! whole input. It calls no code of windows, joins or patterns.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_api::topology::{WholeInput, WholeRun};
use stormglass_api::value::{Value, fingerprint};

use super::{
    DISORDER, Graph, ODD, TIMED, Vertex, WIDE, WINDOWS, WindowFunction, any_key, operator,
    patterns, quartered, records,
};

/// Maximum number of events of one input, because the definitions take quadratic time.
const MAX_EVENTS: usize = 5_000;

/// Key, value and time.
type Event = [i64; 3];

/// A row with its event time.
type TimedRow = (i64, Vec<Value>);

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
        Ok(self.stream(run.sink, false, run)?.into_iter().map(|(_, row)| row).collect())
    }
}

impl Graph {
    fn follows_timers(&self, vertex: &Vertex) -> bool {
        let is_input = |other: &&Vertex| {
            vertex.from.iter().any(|from| from.split(':').next() == Some(&other.name))
        };
        let has_timers =
            |other: &Vertex| operator(&other.kind).is_some_and(|kind| kind.is & TIMED != 0);
        vertex.kind != "spout"
            && self
                .components
                .iter()
                .filter(is_input)
                .any(|vertex| has_timers(vertex) || self.follows_timers(vertex))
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
        }
        let is_by_key =
            ["count", "event-sourced", "keys", "to-retract", "to-upsert"].contains(&kind);
        if is_timed && (is_by_key || kind == "any-key") {
            return Err(format!("the rows of `{name}` have no time"));
        }
        let is_timed = is_timed || operator(kind).is_some_and(|kind| kind.is & TIMED != 0);
        let mut inputs = Vec::new();
        for from in &vertex.from {
            let copies = |row: TimedRow| match vertex.by.as_str() {
                "all" => vec![row; vertex.tasks.into()],
                "custom" if row.1.get(1).and_then(Value::as_int) < Some(3) => {
                    vec![row; vertex.tasks.min(2).into()]
                }
                _ => vec![row],
            };
            inputs.push(Vec::from_iter(
                self.stream(from, is_timed, run)?.into_iter().flat_map(copies),
            ));
        }
        let event = |(time, row): &TimedRow| match kind {
            "narrow" => [row[0].as_int().unwrap_or(0), (fingerprint(row) % 10) as i64, *time],
            _ => {
                let quarters = || row[1].as_float().map_or(0, |number| (number * 4.0) as i64);
                [row[0].as_int().unwrap_or(0), row[1].as_int().unwrap_or_else(quarters), *time]
            }
        };
        if kind == "sink" {
            return Ok(inputs.concat());
        } else if inputs.iter().any(|rows| rows.len() > MAX_EVENTS) {
            return Err(format!("an input of `{component}` has more than {MAX_EVENTS} tuples"));
        }
        let sources = Vec::from_iter(
            self.components
                .iter()
                .filter(|other| vertex.from.contains(&other.name))
                .map(|other| other.kind.as_str()),
        );
        let has_quarters =
            sources == ["quarters"] && vertex.from.len() == 1 && WINDOWS.contains(&kind);
        let has_events =
            sources.iter().all(|kind| operator(kind).is_none_or(|kind| kind.is & WIDE == 0));
        let rows = if !["", ODD, "late"].contains(&stream) {
            None
        } else if is_by_key {
            by_key(kind, &sources, inputs.concat())
        } else if has_events || has_quarters || kind == "narrow" && sources != ["to-retract"] {
            let events = Vec::<Vec<Event>>::from_iter(
                inputs.iter().map(|rows| rows.iter().map(event).collect()),
            );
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

/// Returns the events of a spout. With `is_timed`, fails if any of them can be late.
fn read(spout: &Vertex, is_timed: bool, run: &WholeRun<'_>) -> Result<Vec<TimedRow>, String> {
    let (mut rows, mut can_be_late) = (Vec::new(), spout.by == "idle" || !run.in_order);
    for partition in run.input.iter().filter(|partition| partition.spout == spout.name) {
        let mut newest = 0;
        for event in partition.log.records().filter_map(|record| records::parse(&record.text)) {
            newest = event[2].max(newest);
            // A session can fire just before an event that touches it, and is not late.
            can_be_late |= event[2] <= newest - DISORDER as i64;
            rows.push(as_row(event));
        }
    }
    match is_timed && can_be_late {
        true => Err(format!("events of `{}` can be late", spout.name)),
        false => Ok(rows),
    }
}

fn as_row(event: Event) -> TimedRow {
    (event[2], event.map(Value::Int).into())
}

fn row(time: i64, head: &[i64], values: &[Option<i64>]) -> TimedRow {
    let values = values.iter().map(|value| value.map_or(Value::Null, Value::Int));
    (time, head.iter().copied().map(Value::Int).chain(values).collect())
}

/// Returns the output of an operator that takes keys of any type. `sources` are the kinds of its
/// inputs: only counts have a known order.
fn by_key(kind: &str, sources: &[&str], rows: Vec<TimedRow>) -> Option<Vec<TimedRow>> {
    let (mut counts, mut all) = (BTreeMap::new(), Vec::<Vec<Value>>::new());
    for (_, row) in rows {
        let (key, count) = (
            row[0].clone(),
            *counts.entry(row[0].clone()).and_modify(|count| *count += 1).or_insert(1),
        );
        let change = |kind: &str, count: i64| vec![kind.into(), key.clone(), count.into()];
        match (kind, sources) {
            ("to-upsert", ["to-retract"]) => all.push(vec![
                row[1].clone(),
                if key == "-U".into() { Value::Null } else { row[2].clone() },
            ]),
            _ if sources.contains(&"to-retract") => return None,
            ("to-retract", ["count"]) if count == 1 => all.push(change("+I", 1)),
            ("to-retract", ["count"]) => all.extend([change("-U", count - 1), change("+U", count)]),
            ("count" | "event-sourced", _) => all.push(vec![key, count.into()]),
            ("keys", _) => all.extend((count == 1).then(|| vec![key])),
            _ => return None,
        }
    }
    Some(all.into_iter().map(|row| (0, row)).collect())
}

/// Returns the output of an operator, if it has a definition here. With `has_quarters`, the values
/// stand for floats.
fn evaluate(
    vertex: &Vertex,
    has_quarters: bool,
    stream: &str,
    inputs: &[Vec<Event>],
) -> Option<Vec<TimedRow>> {
    let (kind, all) = (vertex.kind.as_str(), inputs.concat());
    let sums =
        |windows, max_age| aggregates(&all, windows, max_age, vertex.aggregate, has_quarters);
    let events = all.iter().copied();
    let rekeyed = |[key, value, time]: Event, by| as_row([(key + value + by) % 5, value, time]);
    Some(match (kind, inputs) {
        ("quarters", _) => events.map(|event| (event[2], quartered(event))).collect(),
        ("any-key", _) => events.map(|event| (0, vec![any_key(event)])).collect(),
        ("narrow" | "route" | "collections", _) => events.map(as_row).collect(),
        ("filter", _) => events.filter(|event| event[1] % 3 != 0).map(as_row).collect(),
        ("split", _) => {
            events.filter(|event| (event[1] % 2 != 0) == (stream == ODD)).map(as_row).collect()
        }
        ("map", _) => events.map(|event| rekeyed(event, 1)).collect(),
        ("flat-map", _) => {
            events.flat_map(|event| (0..event[1] % 3).map(move |by| rekeyed(event, by))).collect()
        }
        ("tumbling" | "lateness", _) => sums(windows(&all, 1_000, 1_000, 0), i64::MAX),
        ("offset", _) => sums(windows(&all, 1_000, 1_000, 300), i64::MAX),
        ("sliding", _) => sums(windows(&all, 2_000, 1_000, 0), i64::MAX),
        ("evicting", _) => sums(windows(&all, 1_000, 1_000, 0), 400),
        ("session", _) => sums(sessions(&all, 400), i64::MAX),
        ("pattern", _) => {
            let mut rows = Vec::new();
            for key in BTreeSet::from_iter(events.map(|event| event[0])) {
                let mut own = Vec::from_iter(
                    all.iter().filter(|event| event[0] == key).map(|event| (event[2], event[1])),
                );
                own.sort_unstable();
                for (time, stages) in patterns::matches(&vertex.stages, &own)? {
                    let list = |numbers: Vec<i64>| {
                        Value::List(Vec::from_iter(numbers.into_iter().map(Value::Int)).into())
                    };
                    rows.push((
                        time,
                        [key.into(), time.into()]
                            .into_iter()
                            .chain(stages.into_iter().map(list))
                            .collect(),
                    ));
                }
            }
            rows
        }
        ("sequence", _) => rises(all),
        ("window-join" | "full-window-join", [left, right]) => {
            let join = |window @ [key, start, end]: [i64; 3]| {
                let [left, right] =
                    [left, right].map(|side| values(inside(side, window), kind != "window-join"));
                let pairs = left.iter().flat_map(|a| right.iter().map(|b| [*a, *b]));
                Vec::from_iter(pairs.map(|pair| row(end - 1, &[key, start, end, end - 1], &pair)))
            };
            windows(&all, 300, 300, 0).into_iter().flat_map(join).collect()
        }
        ("interval-join" | "inner-interval-join", [left, right]) => {
            let join = |&[key, value, time]: &Event| {
                let joined = |at, other| row(at, &[key, at], &[Some(value), other]);
                let partners = inside(right, [key, time - 100, time + 201]);
                let rows = Vec::from_iter(
                    partners.map(|partner| joined(time.max(partner[2]), Some(partner[1]))),
                );
                if rows.is_empty() && kind == "interval-join" {
                    vec![joined(time + 200, None)]
                } else {
                    rows
                }
            };
            left.iter().flat_map(join).collect()
        }
        ("temporal-join", [left, right]) => {
            let join = |&[key, value, time]: &Event| {
                let version = inside(right, [key, i64::MIN, time + 1])
                    .max_by_key(|version| (version[2], version[1]));
                row(time, &[key, time], &[Some(value), version.map(|version| version[1])])
            };
            left.iter().map(join).collect()
        }
        _ => return None,
    })
}

/// Returns the key, start and end of each window that has an event.
fn windows(events: &[Event], size: i64, slide: i64, offset: i64) -> BTreeSet<[i64; 3]> {
    let of_event = |&[key, _, time]: &Event| {
        let starts = (0..size / slide)
            .map(move |back| ((time - offset).div_euclid(slide) - back) * slide + offset);
        starts.map(move |start| [key, start, start + size])
    };
    events.iter().flat_map(of_event).collect()
}

fn inside(events: &[Event], [key, start, end]: [i64; 3]) -> impl Iterator<Item = &Event> {
    events.iter().filter(move |event| event[0] == key && (start..end).contains(&event[2]))
}

/// Returns the values of one side of a join. An outer join has a null if there are none.
fn values<'a>(events: impl Iterator<Item = &'a Event>, is_outer: bool) -> Vec<Option<i64>> {
    let values = Vec::from_iter(events.map(|event| Some(event[1])));
    if values.is_empty() && is_outer { vec![None] } else { values }
}

/// Returns the sessions. Those that touch are one.
fn sessions(events: &[Event], gap: i64) -> BTreeSet<[i64; 3]> {
    let mut all = Vec::<[i64; 3]>::new();
    for (key, time) in BTreeSet::from_iter(events.iter().map(|event| (event[0], event[2]))) {
        match all.last_mut() {
            Some([last_key, _, end]) if *last_key == key && time <= *end => *end = time + gap,
            _ => all.push([key, time, time + gap]),
        }
    }
    all.into_iter().collect()
}

/// Aggregates the events of each window that are less than `max_age` older than its newest.
fn aggregates(
    events: &[Event],
    windows: BTreeSet<[i64; 3]>,
    max_age: i64,
    function: WindowFunction,
    has_quarters: bool,
) -> Vec<TimedRow> {
    let aggregate = |window @ [key, start, end]: [i64; 3]| {
        let newest = inside(events, window).map(|event| event[2]).max().unwrap_or(end);
        let kept = Vec::from_iter(
            inside(events, window)
                .filter(|event| newest - event[2] < max_age)
                .map(|event| event[1]),
        );
        let (sum, unit) = (kept.iter().sum::<i64>(), if has_quarters { 0.25 } else { 1.0 });
        let mut row = row(end - 1, &[key, start, end, end - 1], &[]);
        row.1.push(match function {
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

/// Pairs each low value with the next high one of its key, if that follows within a second.
fn rises(mut events: Vec<Event>) -> Vec<TimedRow> {
    events.sort_unstable_by_key(|event| (event[2], event[1]));
    let rise = |(at, &[key, low, since]): (usize, &Event)| {
        let &[_, high, time] = inside(&events[at..], [key, since, since + 1_000])
            .find(|event| low < 4 && event[1] > 6)?;
        let stage = |value: i64| Value::List(vec![value.into()].into());
        Some((time, vec![key.into(), time.into(), stage(low), stage(high)]))
    };
    events.iter().enumerate().filter_map(rise).collect()
}
