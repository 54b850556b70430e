//! The operators of an application: the engine's windows, and bolts as users write them.

use std::collections::VecDeque;
use std::sync::Arc;

use serde_json::{Value as Json, json};
use stormglass_engine::api::component::{Bolt, BoltContext, Outcome};
use stormglass_engine::api::harness::{BoltHarness, Emitted};
use stormglass_engine::api::state::ValueState;
use stormglass_engine::api::stream::Declarer;
use stormglass_engine::api::time::Timer;
use stormglass_engine::api::tuple::Tuple;
use stormglass_engine::api::value::Value;
use stormglass_engine::operators::window::{COLLECT, LATE, Window, WindowTrigger};
use stormglass_sim::time::Span;

/// What is between two operators: a key, a time and a value. The key of a windowed result is a list
/// with its window.
pub(crate) type Record = (Value, i64, Value);

const FIELDS: [&str; 3] = ["key", "time", "value"];

/// A task with its part of event time.
pub(crate) struct Operator {
    pub(crate) task: BoltHarness,
    /// Event time continues after a restart.
    pub(crate) keeps_time: bool,
    /// How far its watermark stays behind the highest timestamp.
    lag: i64,
    /// The watermark moves before a record is processed.
    first: bool,
    /// Records without a value are dropped.
    needs_value: bool,
    /// It is the same for all keys.
    is_global: bool,
}

impl Operator {
    fn new(bolt: impl Bolt + 'static) -> Self {
        let task = BoltHarness::new(bolt, &FIELDS, &FIELDS[..1]);
        let (keeps_time, first, needs_value, is_global) = (false, false, false, false);
        Operator { task, keeps_time, lag: 0, first, needs_value, is_global }
    }

    /// What a record gives; none if it is dropped.
    pub(crate) fn process(&mut self, record: Record) -> Result<Option<Vec<Record>>, String> {
        let (key, time, value) = record;
        if self.needs_value && value == Value::Null {
            return Ok(None);
        }
        let key = if self.is_global { Value::Null } else { key };
        let (task, watermark) = (&mut self.task, time - self.lag);
        let done = (|| {
            if self.first {
                task.watermark((0, 0), watermark)?;
            }
            // The windows of this engine keep one field: the value with its time.
            let value = Value::List(Arc::new([value, time.into()].into()));
            task.execute(0, &[key, time.into(), value])?;
            task.watermark((0, 0), watermark)
        })();
        done.map_err(|error| error.to_string())?;
        let emitted = self.task.take_emitted();
        let is_late = emitted.iter().any(|one| one.stream == LATE);
        Ok((!is_late).then(|| emitted.iter().map(result).collect()))
    }
}

fn result(emitted: &Emitted) -> Record {
    match &emitted.values[..] {
        [key, start, end, _, Value::List(all)] => {
            let times = all.iter().filter_map(|one| parts(one).1.as_int());
            let joined = all.iter().map(|one| parts(one).0.clone()).reduce(|a, b| join(&a, &b));
            let key = Value::List(Arc::new([key.clone(), start.clone(), end.clone()].into()));
            (key, times.max().unwrap_or_default(), joined.unwrap_or(Value::Null))
        }
        values => (values[0].clone(), values[1].as_int().unwrap_or_default(), values[2].clone()),
    }
}

/// A value and its time.
fn parts(value: &Value) -> (&Value, &Value) {
    match value {
        Value::List(both) => (&both[0], &both[1]),
        other => (other, &Value::Null),
    }
}

fn text(value: &Value) -> String {
    match value {
        Value::Str(text) => text.to_string(),
        other => other.to_string(),
    }
}

fn join(one: &Value, other: &Value) -> Value {
    format!("{} {}", text(one), text(other)).into()
}

/// A result in the form of the recording.
pub(crate) fn row((key, time, value): &Record) -> Json {
    let plain = |value: &Value| match value {
        Value::Null => Json::Null,
        Value::Int(n) => json!(n),
        other => json!(text(other)),
    };
    match (key, value) {
        (Value::List(of), value) => json!({
            "timestamp": time, "key": plain(&of[0]), "value": plain(value),
            "window": [plain(&of[1]), plain(&of[2])]
        }),
        (_, Value::List(seen)) => {
            json!({"timestamp": time, "value": plain(&seen[0]), "stream_time": plain(&seen[1])})
        }
        (Value::Null, at) => json!({"timestamp": time, "punctuation": plain(at)}),
        (key, value) => json!({"timestamp": time, "key": plain(key), "value": plain(value)}),
    }
}

/// The operators that the parameters of a case describe; none if they are not known.
pub(crate) fn operators(parameters: &Json, retention: Span) -> Option<VecDeque<Operator>> {
    let mut left = parameters.as_object()?.clone();
    let mut take = |name: &str| left.remove(name);
    let mut number = |name: &str| take(name).and_then(|value| value.as_i64());
    let (size, advance) = (number("size_ms"), number("advance_ms"));
    let (grace, limit, interval) = (number("grace_ms"), number("limit_ms"), number("interval_ms"));
    // They change what is restored, and not what comes out.
    for name in ["processing_guarantee", "transactional_stores", "failure"] {
        take(name);
    }
    let mut texts = ["window", "emit", "aggregate", "each row", "table", "suppress", "punctuation"]
        .map(|name| take(name).map_or(String::new(), |value| value.as_str().unwrap_or("?").into()));
    if take("group").is_some_and(|group| group != "stream by key") || !left.is_empty() {
        return None;
    }
    let names = texts.each_mut().map(|text| text.as_str());
    let span = |ms: i64| Span::millis(ms.unsigned_abs());
    match names {
        [kind @ ("tumbling" | "hopping"), emit, "", "", "", "", ""] => {
            let (size, grace) = (size?, grace.unwrap_or(0));
            let advance = if kind == "hopping" { advance? } else { size };
            let trigger = match emit {
                "on_window_close" => WindowTrigger::EventTime,
                _ => WindowTrigger::Count(1),
            };
            let window = Window::sliding(span(size), span(advance)).trigger(trigger);
            let windows =
                window.retention(retention).aggregate(&["key"], "time", ("value", COLLECT));
            let lag = grace + 1;
            let windows = Operator { lag, needs_value: true, ..Operator::new(windows) };
            match emit {
                "on_window_update" | "on_window_close" => Some([windows].into()),
                "on_window_update, suppressed until the window closes" => {
                    let holds = Operator::new(Suppress { wait: grace });
                    Some([windows, holds].into())
                }
                _ => None,
            }
        }
        ["", "", aggregate, "", "", "", ""] if aggregate.starts_with("joined by a space") => {
            let deletes = match aggregate {
                "joined by a space" => false,
                "joined by a space; the value end deletes" => true,
                _ => return None,
            };
            let joined = Operator::new(Joined { deletes });
            Some([Operator { needs_value: true, ..joined }].into())
        }
        ["", "", "", "stream time that a processor sees", "", "", ""] => {
            let seen = Operator::new(StreamTime);
            Some([Operator { keeps_time: true, first: true, ..seen }].into())
        }
        ["", "", "", "", "in", "until_time_limit", ""] => {
            Some([Operator::new(Suppress { wait: limit? })].into())
        }
        ["", "", "", "", "", "", "stream_time"] => {
            let calls = Operator::new(Punctuation { interval: interval? });
            Some([Operator { keeps_time: true, first: true, is_global: true, ..calls }].into())
        }
        _ => None,
    }
}

const VALUE: ValueState = ValueState::new(0, "value");
const TIME: ValueState = ValueState::new(1, "time");

/// Joins the values of a key; the word "end" can delete them.
#[derive(Clone, Debug)]
struct Joined {
    deletes: bool,
}

impl Bolt for Joined {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&FIELDS).state(VALUE).state(TIME);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let (new, _) = parts(&tuple.values[2]);
        let time = cx.get(TIME).max(Some(&tuple.values[1])).cloned().unwrap_or(Value::Null);
        let value = match cx.get(VALUE) {
            Some(_) if self.deletes && *new == Value::from("end") => Value::Null,
            Some(old) => join(old, new),
            None => new.clone(),
        };
        match value {
            Value::Null => cx.clear(),
            _ => {
                cx.put(VALUE, value.clone());
                cx.put(TIME, time.clone());
            }
        }
        cx.emit(&[tuple.values[0].clone(), time, value]);
        Ok(())
    }
}

/// Holds the newest value of a key back for a time; that of a window until it closes.
#[derive(Clone, Debug)]
struct Suppress {
    wait: i64,
}

impl Bolt for Suppress {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&FIELDS).state(VALUE).timers();
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        if cx.get(VALUE).is_none() {
            let from = match &tuple.values[0] {
                Value::List(window) => &window[2],
                _ => &tuple.values[1],
            };
            cx.set_timer(from.as_int().unwrap_or_default() + self.wait);
        }
        cx.put(VALUE, tuple.values[2].clone());
        Ok(())
    }
    fn timer(&mut self, timer: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let held = cx.get(VALUE).cloned().unwrap_or(Value::Null);
        let (value, time) = parts(&held);
        cx.emit(&[timer.key[0].clone(), time.clone(), value.clone()]);
        cx.clear();
        Ok(())
    }
}

/// Passes records on with the event time that it sees.
#[derive(Clone, Debug)]
struct StreamTime;

impl Bolt for StreamTime {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&FIELDS).state(VALUE).timers();
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let (value, time) = parts(&tuple.values[2]);
        let seen = Value::List(Arc::new([value.clone(), cx.watermark().into()].into()));
        cx.emit(&[tuple.values[0].clone(), time.clone(), seen]);
        Ok(())
    }
}

/// Is called with the first record, and when event time has passed a multiple of an interval.
#[derive(Clone, Debug)]
struct Punctuation {
    interval: i64,
}

impl Punctuation {
    fn call(&self, cx: &mut dyn BoltContext) {
        let now = cx.watermark();
        cx.emit(&[Value::Null, now.into(), now.into()]);
        cx.put(VALUE, true.into());
        cx.set_timer(now - now % self.interval + self.interval);
    }
}

impl Bolt for Punctuation {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&FIELDS).state(VALUE).timers();
    }
    fn execute(&mut self, _: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        if cx.get(VALUE).is_none() {
            self.call(cx);
        }
        Ok(())
    }
    fn timer(&mut self, _: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        self.call(cx);
        Ok(())
    }
}
