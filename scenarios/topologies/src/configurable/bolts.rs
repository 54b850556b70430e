//! Custom spout and bolts of generated topologies. All emit [`FIELDS`].

use std::any::Any;

use stormglass_api::component::{
    Bolt, BoltContext, ComponentError, CustomStreamGrouping, GroupingContext, LookupRequest,
    Outcome, Record, Spout, SpoutContext, TableUpdate,
};
use stormglass_api::ids::TaskId;
use stormglass_api::state::cell::Ttl;
use stormglass_api::state::{ListState, MapState, OperatorListState, ValueState};
use stormglass_api::time::{TimeDomain, Timer};
use stormglass_api::topology::stream::{DEFAULT_STREAM, Declarer, TableAccess};
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;
use stormglass_sim::time::Span;

use super::records::{self, FIELDS, ODD, event};
use super::specifications::{self, alarm_time, definition};

/// The spout of generated topologies, which parses each record into an event: key, value and time.
#[derive(Clone, Debug)]
pub(super) enum Events {
    Plain,
    /// Also counts the records of each partition in its state.
    Counted,
    /// Also emits the last digit of that count as the value, so that a wrong state shows.
    Numbered,
    /// Refuses the topology for this reason.
    Refused(String),
}

impl Spout for Events {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&FIELDS);
        match self {
            Events::Plain => declarer,
            Events::Counted | Events::Numbered => declarer.partition_state(),
            Events::Refused(error) => declarer.refuse(error),
        };
    }
    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome {
        let mut event = records::parse(&record.text).ok_or(ComponentError("no event".into()))?;
        if let Events::Counted | Events::Numbered = self {
            *out.state() = Value::Int(out.state().as_int().unwrap_or(0) + 1);
        }
        if let Events::Numbered = self {
            event[1] = Value::Int(out.state().as_int().unwrap_or(0) % 10);
        }
        out.emit(&event);
        Ok(())
    }
}

const SEEN: MapState = MapState::new(0, "seen");
const RECENT: ValueState = ValueState::new(0, "recent").ttl(Ttl::new(Span::millis(700)));
const BEST: ListState = ListState::new(0, "best");
const BUFFER: OperatorListState = OperatorListState::new(0, "buffer");
const LAST: ValueState = ValueState::new(0, "last");

/// Adds each non-zero value to its key's counter in the table with this name, and emits the sum.
#[derive(Clone, Debug)]
pub(super) struct RemoteCounter(pub(super) String);

impl Bolt for RemoteCounter {
    fn definition(&self) -> Option<&dyn Any> {
        Some(definition::<specifications::RemoteSum>())
    }
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&FIELDS).table(TableAccess::Updates).lookup_capacity(8);
    }
    fn request(&mut self, tuple: &Tuple<'_>) -> Option<LookupRequest> {
        let [key, value, _] = event(tuple);
        (value != 0).then(|| LookupRequest::update(&self.0, &[key.into()], TableUpdate::Add(value)))
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let [key, _, time] = event(tuple);
        let sum = cx.looked_up().and_then(|row| row[0].as_int()).unwrap_or(0);
        cx.emit(&[key, sum % 10, time].map(Value::Int));
        Ok(())
    }
}

/// Bolt written against the user API.
#[derive(Clone, Copy, Debug)]
pub(super) enum CustomBolt {
    /// Emits odd values on a second stream.
    Split,
    /// Emits each event directly to task 1 or 2.
    Route,
    /// Keeps a random two thirds of the events.
    Sample,
    /// Emits the sum of every three events of a task.
    Buffer,
    /// Emits the first event of each combination of key and value.
    Deduplicate,
    /// Emits an event unless its key emitted one recently, using state with a TTL.
    Throttle,
    /// Emits the three highest values of a key when they change.
    Rank,
    /// Emits the last value of a key that has been silent for 300 ms of event time.
    Silence,
    /// Emits the last value of a key 400 ms of processing time after each event.
    Reminder,
}

impl Bolt for CustomBolt {
    fn definition(&self) -> Option<&dyn Any> {
        Some(match self {
            CustomBolt::Split => definition::<specifications::Split>(),
            CustomBolt::Route => definition::<specifications::Forward>(),
            CustomBolt::Sample => definition::<specifications::Sample>(),
            CustomBolt::Deduplicate => definition::<specifications::Deduplicate>(),
            CustomBolt::Throttle => definition::<specifications::Throttle>(),
            CustomBolt::Rank => definition::<specifications::Rank>(),
            CustomBolt::Silence => definition::<specifications::Silence>(),
            CustomBolt::Reminder => definition::<specifications::Reminder>(),
            // A rescale redistributes its list state to other tasks, which the audit cannot follow.
            CustomBolt::Buffer => return None,
        })
    }

    fn declare(&self, declarer: &mut Declarer) {
        match self {
            CustomBolt::Route => declarer.direct_stream(DEFAULT_STREAM, &FIELDS),
            CustomBolt::Split => declarer.stream(&FIELDS).named_stream(ODD, &FIELDS),
            CustomBolt::Sample => declarer.stream(&FIELDS),
            CustomBolt::Buffer => declarer.stream(&FIELDS).state(BUFFER),
            CustomBolt::Deduplicate => declarer.stream(&FIELDS).state(SEEN),
            CustomBolt::Throttle => declarer.stream(&FIELDS).state(RECENT),
            CustomBolt::Rank => declarer.stream(&FIELDS).state(BEST),
            CustomBolt::Silence => declarer.stream(&FIELDS).state(LAST).timers(),
            CustomBolt::Reminder => declarer.stream(&FIELDS).state(LAST).processing_timers(),
        };
    }

    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let [key, value, time] = event(tuple);
        let event_with = |value: i64| [key, value, time].map(Value::Int);
        match self {
            CustomBolt::Split if value % 2 == 0 => cx.emit(&event_with(value)),
            CustomBolt::Split => cx.emit_to(ODD, &event_with(value)),
            CustomBolt::Route => {
                cx.emit_direct(TaskId(1 + (value & 1) as u16), DEFAULT_STREAM, &event_with(value));
            }
            CustomBolt::Sample => {
                if !cx.random().is_multiple_of(3) {
                    cx.emit(&event_with(value));
                }
            }
            CustomBolt::Buffer => {
                BUFFER.add(cx, value.into());
                if BUFFER.get(cx).len() >= 3 {
                    let sum: i64 = BUFFER.get(cx).filter_map(Value::as_int).sum();
                    BUFFER.clear(cx);
                    cx.emit(&event_with(sum % 10));
                }
            }
            CustomBolt::Deduplicate => {
                if SEEN.get(cx, &value.into()).is_none() {
                    SEEN.put(cx, value.into(), Value::Bool(true));
                    cx.emit(&event_with(value));
                }
            }
            CustomBolt::Throttle => {
                if RECENT.get(cx).is_none() {
                    RECENT.put(cx, Value::Bool(true));
                    cx.emit(&event_with(value));
                }
            }
            CustomBolt::Rank => {
                let before: Vec<i64> = BEST.get(cx).filter_map(Value::as_int).collect();
                let mut best = [&before[..], &[value]].concat();
                best.sort_unstable_by(|a, b| b.cmp(a));
                best.truncate(3);
                if best != before {
                    BEST.put(cx, best.iter().copied().map(Value::Int));
                    best.into_iter().for_each(|value| cx.emit(&event_with(value)));
                }
            }
            CustomBolt::Silence => {
                // `LAST` packs the timer's time and, in its last two digits, the value.
                if let Some(packed) = cx.get(LAST).and_then(Value::as_int) {
                    cx.delete_timer(packed / 100);
                }
                let due = time.clamp(0, 1 << 50) + 300;
                cx.put(LAST, Value::Int(due * 100 + value.rem_euclid(100)));
                cx.set_timer(due);
            }
            CustomBolt::Reminder => {
                cx.put(LAST, value.into());
                let now_ms = cx.stamp() / 1_000_000;
                cx.set_processing_timer(now_ms + 400);
            }
        }
        Ok(())
    }

    fn on_timer(&mut self, timer: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let value = cx.get(LAST).and_then(Value::as_int).unwrap_or(0) % 100;
        cx.emit(&[timer.key[0].clone(), value.into(), timer.at.into()]);
        Ok(())
    }
}

/// Sets and deletes event-time and processing-time timers for one key. Event-time timers emit.
/// Processing-time timers clear the key's state, which must not delete its timers.
#[derive(Clone, Debug)]
pub(super) struct MixedTimers;

impl Bolt for MixedTimers {
    fn definition(&self) -> Option<&dyn Any> {
        Some(definition::<specifications::MixedTimers>())
    }

    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&FIELDS).state(LAST).timers().processing_timers();
    }

    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let [_, value, time] = event(tuple);
        let by_clock = alarm_time(cx.stamp() / 1_000_000);
        cx.put(LAST, value.into());
        if value % 3 == 1 {
            cx.delete_timer(alarm_time(time));
            cx.delete_processing_timer(by_clock);
        } else {
            cx.set_timer(alarm_time(time));
            cx.set_processing_timer(by_clock);
        }
        Ok(())
    }

    fn on_timer(&mut self, timer: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        match timer.domain {
            TimeDomain::Event => cx.emit(&[timer.key[0].clone(), Value::Int(0), timer.at.into()]),
            TimeDomain::Processing => cx.clear(),
        }
        Ok(())
    }
}

/// Grouping that sends an event to the task of its key, and also to the next task if its value is
/// small.
#[derive(Clone, Debug, Default)]
pub(super) struct Neighbours(Vec<TaskId>);

impl CustomStreamGrouping for Neighbours {
    fn prepare(&mut self, _: &GroupingContext<'_>, _: &str, targets: &[TaskId]) {
        self.0 = targets.to_vec();
    }
    fn choose_tasks(&mut self, _: TaskId, values: &[Value]) -> Vec<TaskId> {
        let first = values[0].as_int().unwrap_or(0) as u32 as usize;
        let tasks =
            if values.get(1).and_then(Value::as_int) < Some(3) { self.0.len().min(2) } else { 1 };
        (first..first + tasks).map(|index| self.0[index % self.0.len()]).collect()
    }
}
