//! Operators of a Kafka Streams application, built from the engine's windows and from user-style
//! bolts.

use std::sync::Arc;

use serde_json::{Value as Json, json};
use stormglass_api::component::{Bolt, BoltContext, Outcome};
use stormglass_api::operators::window::{COLLECT, LATE, Window, WindowTrigger};
use stormglass_api::state::ValueState;
use stormglass_api::test_driver::{BoltHarness, Emitted};
use stormglass_api::time::Timer;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;
use stormglass_sim::time::Span;

/// A record between two operators: key, time and value. The key of a windowed result is the list of
/// key, window start and window end.
pub(crate) type Record = (Value, i64, Value);

/// Kafka Streams keeps closed windows in segments of at least a minute.
const RETENTION: Span = Span::secs(60);

const FIELDS: [&str; 3] = ["key", "time", "value"];

/// A bolt task and its event-time settings.
pub(crate) struct Operator {
    task: BoltHarness,
    /// Distance in milliseconds between the highest timestamp and the watermark.
    lag: i64,
    /// Whether the watermark advances before a record is processed.
    watermark_first: bool,
    /// Whether records with a null value are dropped.
    needs_value: bool,
    /// Whether all keys share one state.
    is_global: bool,
}

impl Operator {
    fn new(bolt: impl Bolt + 'static) -> Self {
        let task = BoltHarness::new(bolt, &FIELDS, &FIELDS[..1]);
        Operator { task, lag: 0, watermark_first: false, needs_value: false, is_global: false }
    }

    /// Processes a record and returns the results, or `None` if the record is dropped.
    pub(crate) fn process(&mut self, record: Record) -> Result<Option<Vec<Record>>, String> {
        let (key, time, value) = record;
        if self.needs_value && value == Value::Null {
            return Ok(None);
        }
        let key = if self.is_global { Value::Null } else { key };
        let (task, watermark) = (&mut self.task, time - self.lag);
        let done = (|| {
            if self.watermark_first {
                task.watermark((0, 0), watermark)?;
            }
            // The engine's windows keep one field, so pack the value with its time.
            let value = Value::List(Arc::new([value, time.into()].into()));
            task.execute(0, &[key, time.into(), value])?;
            task.watermark((0, 0), watermark)
        })();
        done.map_err(|error| error.to_string())?;
        let emitted = self.task.take_emitted();
        let is_late = emitted.iter().any(|tuple| tuple.stream == LATE);
        Ok((!is_late).then(|| emitted.iter().map(to_record).collect()))
    }
}

fn to_record(emitted: &Emitted) -> Record {
    match &emitted.values[..] {
        [key, start, end, _, Value::List(all)] => {
            let times = all.iter().filter_map(|element| unpack(element).1.as_int());
            let joined =
                all.iter().map(|element| unpack(element).0.clone()).reduce(|a, b| join(&a, &b));
            let key = Value::List(Arc::new([key.clone(), start.clone(), end.clone()].into()));
            (key, times.max().unwrap_or_default(), joined.unwrap_or(Value::Null))
        }
        values => (values[0].clone(), values[1].as_int().unwrap_or_default(), values[2].clone()),
    }
}

/// Unpacks a value and its time.
fn unpack(value: &Value) -> (&Value, &Value) {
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

/// Converts a result to the format of the recording.
pub(crate) fn row((key, time, value): &Record) -> Json {
    let plain = |value: &Value| match value {
        Value::Null => Json::Null,
        Value::Int(n) => json!(n),
        other => json!(text(other)),
    };
    match (key, value) {
        (Value::List(pair), value) => json!({
            "timestamp": time, "key": plain(&pair[0]), "value": plain(value),
            "window": [plain(&pair[1]), plain(&pair[2])]
        }),
        (_, Value::List(seen)) => {
            json!({"timestamp": time, "value": plain(&seen[0]), "stream_time": plain(&seen[1])})
        }
        (Value::Null, at) => json!({"timestamp": time, "punctuation": plain(at)}),
        (key, value) => json!({"timestamp": time, "key": plain(key), "value": plain(value)}),
    }
}

/// Builds the operators that a case's parameters describe. Returns `None` if they are not
/// supported.
pub(crate) fn operators(parameters: &Json) -> Option<Vec<Operator>> {
    let mut remaining = parameters.as_object()?.clone();
    let mut take = |name: &str| remaining.remove(name);
    let mut number = |name: &str| take(name).and_then(|value| value.as_i64());
    let (size, advance) = (number("size_ms"), number("advance_ms"));
    let (grace, limit, interval) = (number("grace_ms"), number("limit_ms"), number("interval_ms"));
    let mut texts = ["window", "emit", "aggregate", "each row", "table", "suppress", "punctuation"]
        .map(|name| take(name).map_or(String::new(), |value| value.as_str().unwrap_or("?").into()));
    if take("group").is_some_and(|group| group != "stream by key") || !remaining.is_empty() {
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
                window.retention(RETENTION).aggregate(&["key"], "time", ("value", COLLECT));
            let lag = grace + 1;
            let windows = Operator { lag, needs_value: true, ..Operator::new(windows) };
            match emit {
                "on_window_update" | "on_window_close" => Some([windows].into()),
                "on_window_update, suppressed until the window closes" => {
                    let suppress = Operator::new(Suppress { wait: grace });
                    Some([windows, suppress].into())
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
            let joined = Operator::new(Concat { deletes });
            Some([Operator { needs_value: true, ..joined }].into())
        }
        ["", "", "", "stream time that a processor sees", "", "", ""] => {
            let seen = Operator::new(StreamTime);
            Some([Operator { watermark_first: true, ..seen }].into())
        }
        ["", "", "", "", "in", "until_time_limit", ""] => {
            Some([Operator::new(Suppress { wait: limit? })].into())
        }
        ["", "", "", "", "", "", "stream_time"] => {
            let punctuation = Operator::new(Punctuation { interval: interval? });
            Some([Operator { watermark_first: true, is_global: true, ..punctuation }].into())
        }
        _ => None,
    }
}

const VALUE: ValueState = ValueState::new(0, "value");
const TIME: ValueState = ValueState::new(1, "time");

/// Concatenates the values of a key. If `deletes` is set, the value "end" deletes the key.
#[derive(Clone, Debug)]
struct Concat {
    deletes: bool,
}

impl Bolt for Concat {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&FIELDS).state(VALUE).state(TIME);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let (new, _) = unpack(&tuple.values[2]);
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

/// Holds back the newest value of a key for `wait` milliseconds, or that of a window until the
/// window closes.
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
    fn on_timer(&mut self, timer: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let held = cx.get(VALUE).cloned().unwrap_or(Value::Null);
        let (value, time) = unpack(&held);
        cx.emit(&[timer.key[0].clone(), time.clone(), value.clone()]);
        cx.clear();
        Ok(())
    }
}

/// Forwards each record together with the current stream time.
#[derive(Clone, Debug)]
struct StreamTime;

impl Bolt for StreamTime {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&FIELDS).state(VALUE).timers();
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let (value, time) = unpack(&tuple.values[2]);
        let seen = Value::List(Arc::new([value.clone(), cx.watermark().into()].into()));
        cx.emit(&[tuple.values[0].clone(), time.clone(), seen]);
        Ok(())
    }
}

/// Emits on the first record and whenever event time passes a multiple of the interval.
#[derive(Clone, Debug)]
struct Punctuation {
    interval: i64,
}

impl Punctuation {
    fn punctuate(&self, cx: &mut dyn BoltContext) {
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
            self.punctuate(cx);
        }
        Ok(())
    }
    fn on_timer(&mut self, _: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        self.punctuate(cx);
        Ok(())
    }
}
