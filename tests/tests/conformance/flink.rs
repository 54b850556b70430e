//! Compares windows, timers, watermarks, joins, patterns and SQL with traces of Apache Flink.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};
use stormglass_api::component::{Bolt, BoltContext, Outcome};
use stormglass_api::operators::join::{Join, JoinInput};
use stormglass_api::operators::window::{
    COLLECT, Evictor, LATE, SessionGap, Window, WindowTrigger,
};
use stormglass_api::state::ValueState;
use stormglass_api::test_driver::{BoltHarness, Emitted};
use stormglass_api::time::{END, Timer};
use stormglass_api::topology::stream::{Declarer, Fields};
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;
use stormglass_sim::time::Span;

use crate::Outcome as Compared;

pub(crate) mod config;
mod defects;
mod hazards;
mod hosted;
pub(crate) mod jobs;
mod patterns;
pub(crate) mod rest;
mod sql;
pub(crate) mod upgrades;

const FIELDS: [&str; 3] = ["key", "time", "value"];

/// Bolt that sets the timers named in its input and emits a tuple when one fires.
#[derive(Clone, Debug)]
struct TimerBolt {
    /// Delay of the follow-up timer that each timer below 100 sets when it fires.
    repeat_after: Option<i64>,
    /// Whether each event sets a timer at its own timestamp.
    at_event_time: bool,
}

const SEEN: ValueState = ValueState::new(0, "seen");

impl Bolt for TimerBolt {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["key", "timer", "watermark"]).state(SEEN).timers();
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        match &tuple.values[2] {
            Value::Str(times) => {
                for time in times.split(' ').filter_map(|time| time.parse::<i64>().ok()) {
                    if time < 0 { cx.delete_timer(-time) } else { cx.set_timer(time) }
                }
            }
            Value::Int(at) if !self.at_event_time => cx.set_timer(*at),
            _ => cx.set_timer(tuple.values[1].as_int().unwrap_or(0)),
        }
        Ok(())
    }
    fn on_timer(&mut self, timer: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        cx.emit(&[timer.key[0].clone(), timer.at.into(), cx.watermark().into()]);
        if let Some(next) = self.repeat_after
            && timer.at < 100
        {
            cx.set_timer(timer.at + next);
        }
        Ok(())
    }
}

/// Parses the number in `name(number)`.
fn argument(text: &str, name: &str) -> Option<i64> {
    text.strip_prefix(name)?.strip_prefix('(')?.strip_suffix(')')?.parse().ok()
}

/// Parameters of a case. Reading one removes it, so that unknown parameters are left over.
struct Parameters(BTreeMap<String, Json>);

impl Parameters {
    fn text(&mut self, name: &str) -> Option<String> {
        Some(self.0.remove(name)?.as_str()?.to_string())
    }
    fn number(&mut self, name: &str) -> Option<i64> {
        self.0.remove(name)?.as_i64()
    }
    fn span(&mut self, name: &str) -> Option<Span> {
        Some(Span::millis(u64::try_from(self.number(name)?).ok()?))
    }

    fn window(&mut self, kind: &str) -> Option<Window> {
        let window = match kind {
            "tumbling" => Window::tumbling(self.span("size_ms")?),
            "sliding" => Window::sliding(self.span("size_ms")?, self.span("slide_ms")?),
            "global" => Window::global(WindowTrigger::EndOfStream),
            "session" => Window::session(match self.0.remove("gap_ms")? {
                Json::String(gap) if gap == "value * 1000" => {
                    SessionGap::Field("value".into(), Span::secs(1))
                }
                gap => SessionGap::Fixed(Span::millis(gap.as_u64()?)),
            }),
            "count" => match (self.number("size")?, self.number("slide")) {
                (size, None) => Window::count(size),
                (size, Some(slide)) => Window::sliding_count(size, slide),
            },
            _ => return None,
        };
        let mut window = window.offset(self.number("offset_ms").unwrap_or(0));
        if let Some(lateness) = self.span("allowed_lateness_ms") {
            window = window.lateness(lateness);
        }
        if let Some(trigger) = self.text("trigger") {
            let inner = trigger.strip_prefix("purging(").and_then(|rest| rest.strip_suffix(')'));
            let span = |ms: i64| Span::millis(ms.unsigned_abs());
            let named = match inner.unwrap_or(&trigger) {
                "event-time" => WindowTrigger::EventTime,
                "end-of-stream" => WindowTrigger::EndOfStream,
                other => argument(other, "count").map(WindowTrigger::Count).or_else(|| {
                    argument(other, "continuous-event-time")
                        .map(|ms| WindowTrigger::Continuous(span(ms)))
                })?,
            };
            window = window.trigger(named);
            if inner.is_some() {
                window = window.purging();
            }
        }
        if let Some(evictor) = self.text("evictor") {
            let time = |ms: i64| Evictor::Time(Span::millis(ms.unsigned_abs()));
            let count = argument(&evictor, "count").map(Evictor::Count);
            window = window.evictor(count.or_else(|| argument(&evictor, "time").map(time))?);
        }
        Some(window)
    }
}

/// Creates a harness for one task of a bolt. `inputs` has the number of channels of each input.
fn harness(bolt: impl Bolt + 'static, inputs: &[u16]) -> BoltHarness {
    BoltHarness::with_inputs(bolt, &FIELDS, &["key"], inputs)
}

/// Builds the chain of operators of a case. Returns `None` if the parameters name an unknown
/// operator.
fn operators(parameters: &mut Parameters, partitions: u16) -> Option<Vec<BoltHarness>> {
    let windows = |window: Window| window.aggregate(&["key"], "time", ("value", COLLECT));
    if let Some(pattern) = parameters.text("pattern") {
        let skip = parameters.text("skip");
        return Some(vec![harness(patterns::bolt(&pattern, skip.as_deref())?, &[partitions])]);
    }
    if let Some(join) = parameters.text("join") {
        let input = JoinInput::new(&["key"], "time", &["value"]);
        let builder = Join::new(input.clone(), input);
        if join == "interval" {
            let mut bound = |name: &str| {
                let exclusive = parameters.0.remove(&format!("{name}_exclusive"));
                let bound = parameters.number(&format!("{name}_ms"))?;
                Some((bound, i64::from(exclusive == Some(json!(true)))))
            };
            let ((from, after), (to, before)) = (bound("lower")?, bound("upper")?);
            return Some(vec![harness(builder.between(from + after, to - before), &[1, 1])]);
        }
        let kind = parameters.text("window")?;
        let window = parameters.window(&kind)?;
        return Some(vec![match join.as_str() {
            "window" => harness(builder.in_window(window), &[1, 1]),
            "co-group" => harness(builder.co_group(window), &[1, 1]),
            _ => return None,
        }]);
    }
    if let Some(operator) = parameters.text("operator") {
        let repeat_after = parameters.number("each_timer_below_100_sets_another_after");
        let (inputs, at_event_time): (&[u16], bool) = match operator.as_str() {
            "connect" => (&[1, 1], true),
            "timers" => (&[1], false),
            _ => return None,
        };
        let timers = TimerBolt { repeat_after, at_event_time };
        return Some(vec![harness(timers, inputs)]);
    }
    let kind = parameters.text("window")?;
    if kind == "count then tumbling" {
        let first = Window::count(parameters.number("size")?);
        let second = parameters.window("tumbling")?;
        return Some(vec![harness(windows(first), &[partitions]), harness(windows(second), &[1])]);
    }
    Some(vec![harness(windows(parameters.window(&kind)?), &[partitions])])
}

fn from_json(json: &Json) -> Value {
    match json {
        Json::String(text) => Value::from(text.as_str()),
        other => Value::Int(other.as_i64().unwrap_or_default()),
    }
}

fn to_json(value: &Value) -> Json {
    match value {
        Value::Int(n) => json!(n),
        Value::Str(text) => json!(text.as_str()),
        Value::List(all) => all.iter().map(to_json).collect(),
        _ => Json::Null,
    }
}

/// Converts an emitted tuple to the format of the recording.
fn row(after: usize, emitted: &Emitted, fields: &Fields) -> Json {
    let field = |name: &str| fields.index_of(name).map(|at| to_json(&emitted.values[at]));
    let (key, time) = (field("key"), field("time"));
    if emitted.stream == LATE {
        if let Some(right) = field("right_value") {
            let is_left = right.is_null();
            let (side, value) =
                if is_left { ("left", field("value")) } else { ("right", Some(right)) };
            return json!({
                "after": after, "timestamp": time, "side": side, "key": key, "value": value
            });
        }
        return json!({"after": after, "key": key, "timestamp": time, "value": field("value")});
    }
    if let (Some(at), Some(watermark)) = (field("timer"), field("watermark")) {
        let watermark = if watermark == json!(END) { json!("end") } else { watermark };
        return json!({
            "after": after, "key": key, "timestamp": at, "timer": at, "watermark": watermark
        });
    }
    if fields.index_of("match_time").is_some() {
        return patterns::row(after, emitted, fields);
    }
    let time = field("window_time").or(time);
    if let Some(right) = field("right").or_else(|| field("right_value")) {
        let left = field("left").or_else(|| field("value"));
        return json!({
            "after": after, "timestamp": time, "key": key, "left": left, "right": right
        });
    }
    let (start, end) = (field("window_start"), field("window_end"));
    let window = if end == Some(json!(END)) { json!("global") } else { json!([start, end]) };
    json!({
        "after": after, "key": key, "timestamp": time, "window": window, "values": field("value")
    })
}

/// Groups rows by key, because timers with equal times fire in key order here and in heap order in
/// Flink. The key of a match is the key of its first event.
fn by_key<'a>(rows: &'a [Json], input: &[Json]) -> BTreeMap<String, Vec<&'a Json>> {
    let key = |row: &Json| {
        let stages = row["match"].as_object().or(row["timed_out"].as_object());
        let Some(event) = stages.and_then(|stages| stages.values().next()) else {
            return row["key"].clone();
        };
        let event = input.iter().find(|step| step["value"] == event[0]);
        event.map_or(Json::Null, |event| event["key"].clone())
    };
    let mut groups: BTreeMap<String, Vec<&Json>> = BTreeMap::new();
    rows.iter().for_each(|row| groups.entry(format!("{}", key(row))).or_default().push(row));
    groups
}

/// Whether a case was recorded from Flink's DataStream API or its SQL.
pub(crate) fn handles_case(folder: &str, _: &str) -> bool {
    matches!(folder, "flink" | "flink-datastream" | "flink-sql")
}

pub(crate) fn run(case: &Json) -> Compared {
    if case["query"].is_string() {
        return sql::run(case);
    }
    let parameters = case["parameters"].as_object().into_iter().flatten();
    let mut parameters =
        Parameters(parameters.map(|(name, value)| (name.clone(), value.clone())).collect());
    if let Some(Json::String(pattern)) = parameters.0.get_mut("pattern") {
        *pattern = patterns::add_missing_stages(pattern, &case["output"]);
    }
    if parameters.number("parallelism").is_some_and(|tasks| tasks != 1) {
        return Compared::Differs("  it runs with several tasks".into());
    }
    let input = case["input"].as_array().cloned().unwrap_or_default();
    let partition = |step: &Json| step["partition"].as_u64().unwrap_or(0) as u16;
    let partitions = input.iter().map(partition).max().unwrap_or(0) + 1;
    let Some(mut operators) = operators(&mut parameters, partitions) else {
        return Compared::Differs(format!("  unknown operator: {}", case["parameters"]));
    };
    if let Some((name, _)) = parameters.0.first_key_value() {
        return Compared::Differs(format!("  unknown parameter `{name}`"));
    }
    let config = &case["parameters"];
    let has_two_inputs = config["operator"] == "connect" || config["join"].is_string();
    let channel = |at: u16| if has_two_inputs { (usize::from(at), 0) } else { (0, at) };
    let (mut output, mut late) = (Vec::new(), Vec::new());
    let mut idle = vec![false; partitions.into()];
    for (after, step) in input.iter().enumerate() {
        let at = partition(step);
        let step_result = (|| {
            if step["idle"] == true {
                idle[usize::from(at)] = true;
                return operators[0].idle(channel(at), true);
            }
            let ends = step["end"] == true;
            for at in if ends { 0..partitions } else { at..at + 1 } {
                if std::mem::take(&mut idle[usize::from(at)]) {
                    operators[0].idle(channel(at), false)?;
                }
                let watermark = if ends { Some(END) } else { step["watermark"].as_i64() };
                match watermark {
                    Some(time) => operators[0].watermark(channel(at), time)?,
                    None => {
                        let values =
                            ["key", "timestamp", "value"].map(|name| from_json(&step[name]));
                        operators[0].execute(channel(at).0, &values)?;
                    }
                }
            }
            Ok(())
        })();
        if let Err(error) = step_result {
            return Compared::Differs(format!("  step {after}: {error}"));
        }
        let mut emitted = operators[0].take_emitted();
        if let [_, second] = &mut operators[..] {
            for result in std::mem::take(&mut emitted) {
                let values = [0, 3, 4].map(|at| result.values[at].clone());
                second.execute(0, &values).expect("results have a time");
            }
            let watermark =
                if step["end"] == true { Some(END) } else { step["watermark"].as_i64() };
            if let Some(time) = watermark {
                second.watermark((0, 0), time).expect("windows do not fail");
            }
            // Flink's second window has no side output.
            emitted = second.take_emitted();
        }
        let last = operators.last().expect("there is one");
        for tuple in &emitted {
            let rows = if tuple.stream == LATE { &mut late } else { &mut output };
            rows.push(row(after, tuple, last.fields(&tuple.stream)));
        }
    }
    for (name, ours) in [("output", output), ("late", late)] {
        let mut theirs = case[name].as_array().cloned().unwrap_or_default();
        // Not all recordings include the watermark at which a timer fired.
        let mut ours = ours;
        if theirs.iter().all(|row| row["watermark"].is_null()) {
            ours.iter_mut()
                .filter_map(Json::as_object_mut)
                .for_each(|row| _ = row.remove("watermark"));
            theirs
                .iter_mut()
                .filter_map(Json::as_object_mut)
                .for_each(|row| _ = row.remove("watermark"));
        }
        if config["join"] == "interval" {
            // Join partners are emitted in time order here and in hash map order in Flink.
            let sort_key = |row: &Json| (row["after"].as_u64(), row.to_string());
            ours.sort_by_key(sort_key);
            theirs.sort_by_key(sort_key);
        }
        let (ours, theirs) = (by_key(&ours, &input), by_key(&theirs, &input));
        let keys = ours.keys().chain(theirs.keys());
        if let Some(key) = keys.into_iter().find(|key| ours.get(*key) != theirs.get(*key)) {
            let render = |rows: &BTreeMap<String, Vec<&Json>>| {
                format!("{}", json!(rows.get(key).cloned().unwrap_or_default()))
            };
            return Compared::Differs(format!(
                "  {name} of key {key}\n    recorded {}\n    got      {}",
                render(&theirs),
                render(&ours)
            ));
        }
    }
    Compared::Equal
}
