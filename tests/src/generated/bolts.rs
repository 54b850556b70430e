//! The spout and the bolts of generated topologies that the engine does not ship. All emit
//! [`FIELDS`].

use stormglass_engine::api::cell::Ttl;
use stormglass_engine::api::component::{
    Bolt, BoltContext, ComponentError, CustomStreamGrouping, GroupingContext, Outcome, Record,
    Spout, SpoutContext,
};
use stormglass_engine::api::state::{ListState, MapState, OperatorListState, ValueState};
use stormglass_engine::api::stream::{DEFAULT_STREAM, Declarer};
use stormglass_engine::api::time::Timer;
use stormglass_engine::api::tuple::Tuple;
use stormglass_engine::api::value::Value;
use stormglass_engine::model::ids::TaskId;
use stormglass_sim::time::Span;

use super::records;

/// The fields of an event, all of them integers.
pub(super) const FIELDS: [&str; 3] = ["key", "value", "time"];
/// The second stream of [`OwnBolt::Split`].
pub(super) const ODD: &str = "odd";

/// Key, value and time of an event.
pub(super) fn event(tuple: &Tuple<'_>) -> [i64; 3] {
    FIELDS.map(|field| tuple.get(field).and_then(Value::as_int).unwrap_or(0))
}

/// Emits each record as an event.
#[derive(Clone, Debug)]
pub(super) struct Events;

impl Spout for Events {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&FIELDS);
    }
    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome {
        let event = records::parse(&record.text).ok_or(ComponentError("no event".into()))?;
        out.emit(&event.map(Value::Int));
        Ok(())
    }
}

const SEEN: MapState = MapState::new(0, "seen");
const RECENT: ValueState = ValueState::new(0, "recent").ttl(Ttl::new(Span::millis(700)));
const BEST: ListState = ListState::new(0, "best");
const BUFFER: OperatorListState = OperatorListState::new(0, "buffer");
const LAST: ValueState = ValueState::new(0, "last");

/// A bolt as users write them.
#[derive(Clone, Copy, Debug)]
pub(super) enum OwnBolt {
    /// Emits odd values on a second stream.
    Split,
    /// Emits each event directly to task 1 or 2.
    Route,
    /// Keeps two of three events, by chance.
    Sample,
    /// Emits the sum of every three events of a task.
    Buffer,
    /// Emits the first event of a key with each value.
    Deduplicate,
    /// Emits an event unless its key has had one of late, by state that expires.
    Throttle,
    /// Emits the three highest values of a key when they change.
    Rank,
    /// Emits the last value of a key that has been silent for 300 ms of event time.
    Silence,
    /// Emits the last value of a key 400 ms of processing time after each event.
    Reminder,
}

impl Bolt for OwnBolt {
    fn declare(&self, declarer: &mut Declarer) {
        match self {
            OwnBolt::Route => declarer.direct_stream(DEFAULT_STREAM, &FIELDS),
            OwnBolt::Split => declarer.stream(&FIELDS).named_stream(ODD, &FIELDS),
            OwnBolt::Sample => declarer.stream(&FIELDS),
            OwnBolt::Buffer => declarer.stream(&FIELDS).state(BUFFER),
            OwnBolt::Deduplicate => declarer.stream(&FIELDS).state(SEEN),
            OwnBolt::Throttle => declarer.stream(&FIELDS).state(RECENT),
            OwnBolt::Rank => declarer.stream(&FIELDS).state(BEST),
            OwnBolt::Silence => declarer.stream(&FIELDS).state(LAST).timers(),
            OwnBolt::Reminder => declarer.stream(&FIELDS).state(LAST).processing_timers(),
        };
    }

    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let [key, value, time] = event(tuple);
        let with = |value: i64| [key, value, time].map(Value::Int);
        match self {
            OwnBolt::Split if value % 2 == 0 => cx.emit(&with(value)),
            OwnBolt::Split => cx.emit_to(ODD, &with(value)),
            OwnBolt::Route => {
                cx.emit_direct(TaskId(1 + (value & 1) as u16), DEFAULT_STREAM, &with(value));
            }
            OwnBolt::Sample => {
                if !cx.random().is_multiple_of(3) {
                    cx.emit(&with(value));
                }
            }
            OwnBolt::Buffer => {
                BUFFER.add(cx, value.into());
                if BUFFER.get(cx).len() >= 3 {
                    let sum: i64 = BUFFER.get(cx).filter_map(Value::as_int).sum();
                    BUFFER.clear(cx);
                    cx.emit(&with(sum % 10));
                }
            }
            OwnBolt::Deduplicate => {
                if SEEN.get(cx, &value.into()).is_none() {
                    SEEN.put(cx, value.into(), Value::Bool(true));
                    cx.emit(&with(value));
                }
            }
            OwnBolt::Throttle => {
                if RECENT.get(cx).is_none() {
                    RECENT.put(cx, Value::Bool(true));
                    cx.emit(&with(value));
                }
            }
            OwnBolt::Rank => {
                let before: Vec<i64> = BEST.get(cx).filter_map(Value::as_int).collect();
                let mut best = [&before[..], &[value]].concat();
                best.sort_unstable_by(|a, b| b.cmp(a));
                best.truncate(3);
                if best != before {
                    BEST.put(cx, best.iter().copied().map(Value::Int));
                    best.into_iter().for_each(|value| cx.emit(&with(value)));
                }
            }
            OwnBolt::Silence => {
                if let Some(due) = cx.get(LAST).and_then(Value::as_int) {
                    cx.delete_timer(due / 100);
                }
                let due = time.clamp(0, 1 << 50) + 300;
                cx.put(LAST, Value::Int(due * 100 + value.rem_euclid(100)));
                cx.set_timer(due);
            }
            OwnBolt::Reminder => {
                cx.put(LAST, value.into());
                let now = cx.stamp() / 1_000_000;
                cx.set_processing_timer(now + 400);
            }
        }
        Ok(())
    }

    fn timer(&mut self, timer: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let value = cx.get(LAST).and_then(Value::as_int).unwrap_or(0) % 100;
        cx.emit(&[timer.key[0].clone(), value.into(), timer.at.into()]);
        Ok(())
    }
}

/// Sends an event to the task of its key, and a small value to the next task, too.
#[derive(Clone, Debug, Default)]
pub(super) struct Neighbours(Vec<TaskId>);

impl CustomStreamGrouping for Neighbours {
    fn prepare(&mut self, _: &GroupingContext<'_>, _: &str, targets: &[TaskId]) {
        self.0 = targets.to_vec();
    }
    fn choose_tasks(&mut self, _: TaskId, values: &[Value]) -> Vec<TaskId> {
        let first = values[0].as_int().unwrap_or(0) as usize;
        let tasks = if values[1].as_int() < Some(3) { self.0.len().min(2) } else { 1 };
        (first..first + tasks).map(|at| self.0[at % self.0.len()]).collect()
    }
}
