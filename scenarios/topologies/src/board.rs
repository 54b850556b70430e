//! A departure board per airport with recent delay statistics. Uses every kind of state of the
//! untyped layer.
//!
//! The input rows are those of [`flights`]. `alerts` broadcasts very late flights to all tasks of
//! `board`. `board` keeps the statistics of each airport. `batch` buffers the updates and emits the
//! sums of every eight (or more, after a restore with fewer tasks).

use std::sync::Arc;

use stormglass_api::component::{Bolt, BoltContext, Outcome};
use stormglass_api::state::cell::Ttl;
use stormglass_api::state::{
    Aggregate, AggregatingState, BroadcastState, ListState, MapState, OperatorListState,
    ReducingState, StateFactory, UserState, ValueState,
};
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::{DEFAULT_STREAM, Declarer};
use stormglass_api::tuple::Tuple;
use stormglass_api::typed::Dataflow;
use stormglass_api::value::Value;
use stormglass_sim::time::Span;

use super::flights;

/// Last delays of an airport: at most `MAX_RECENT`, and none older than 4 s.
pub const RECENT: ListState = ListState::new(0, "recent").ttl(Ttl::new(Span::secs(4)));
/// Number of flights to each destination.
pub const DESTINATIONS: MapState = MapState::new(1, "to");
/// Longest delay of an airport, in minutes.
pub const WORST: ReducingState = ReducingState::new(2, "worst", |a, b| a.max(b).clone());
/// Mean delay of an airport, in minutes.
pub const MEAN: AggregatingState = AggregatingState::new(3, "mean", &Mean);
/// Histogram of an airport's delays.
pub const DELAY_HISTOGRAM: UserState = UserState::new(4, "spread", &Histogram);
/// Destination of the last flight. Expires if it is not accessed for 2 s.
pub const LAST_DESTINATION: ValueState =
    ValueState::new(5, "last").ttl(Ttl::since_read(Span::secs(2)));
/// Longest alerted delay of each airport.
pub const ALERTS: BroadcastState = BroadcastState::new(0, "alerts");
/// Buffered updates of the current batch.
pub const WAITING: OperatorListState = OperatorListState::new(0, "waiting");

/// Maximum number of recent delays kept per airport.
const MAX_RECENT: usize = 6;
const BATCH_SIZE: usize = 8;
/// Minimum delay in minutes for which an alert is broadcast.
const VERY_LATE: i64 = 60;

/// Mean of integers, rounded down. The accumulator is a count and a sum.
#[derive(Clone, Copy, Debug)]
pub struct Mean;

/// Reads a list of two integers; zeros if the value is not a list.
fn pair(value: &Value) -> (i64, i64) {
    match value {
        Value::List(pair) => (pair[0].as_int().unwrap_or(0), pair[1].as_int().unwrap_or(0)),
        _ => (0, 0),
    }
}

impl Aggregate for Mean {
    fn create(&self) -> Value {
        Value::List(Arc::new(vec![Value::Int(0), Value::Int(0)]))
    }
    fn add(&self, accumulator: &mut Value, item: &Value) {
        let (count, sum) = pair(accumulator);
        let sum = sum + item.as_int().unwrap_or(0);
        *accumulator = Value::List(Arc::new(vec![Value::Int(count + 1), Value::Int(sum)]));
    }
    fn merge(&self, accumulator: &mut Value, other: &Value) {
        let ((count, sum), (other_count, other_sum)) = (pair(accumulator), pair(other));
        let both = vec![Value::Int(count + other_count), Value::Int(sum + other_sum)];
        *accumulator = Value::List(Arc::new(both));
    }
    fn result(&self, accumulator: &Value) -> Value {
        let (count, sum) = pair(accumulator);
        sum.checked_div_euclid(count).map_or(Value::Null, Value::Int)
    }
}

/// Histogram of integers by their number of decimal digits.
#[derive(Clone, Copy, Debug)]
pub struct Histogram;

/// Number of histogram buckets. The last also counts all longer numbers.
const BUCKETS: usize = 5;

fn counts_mut(state: &mut Value) -> &mut [Value] {
    match state {
        Value::List(counts) => &mut Arc::make_mut(counts)[..],
        _ => &mut [],
    }
}

fn bucket(value: &Value) -> usize {
    let magnitude = value.as_int().unwrap_or(0).unsigned_abs();
    (magnitude.checked_ilog10().map_or(0, |log| log as usize + 1)).min(BUCKETS - 1)
}

impl StateFactory for Histogram {
    fn create(&self) -> Value {
        Value::List(Arc::new(vec![Value::Int(0); BUCKETS]))
    }
    fn get(&self, state: &Value, about: &Value) -> Option<Value> {
        match state {
            Value::List(counts) => counts.get(bucket(about)).cloned(),
            _ => None,
        }
    }
    fn put(&self, state: &mut Value, about: &Value, value: Value) {
        if let Some(count) = counts_mut(state).get_mut(bucket(about)) {
            *count = value;
        }
    }
    fn add(&self, state: &mut Value, item: &Value) {
        if let Some(Value::Int(count)) = counts_mut(state).get_mut(bucket(item)) {
            *count += 1;
        }
    }
    fn merge(&self, state: &mut Value, other: &Value) {
        let Value::List(more) = other else { return };
        for (count, more) in counts_mut(state).iter_mut().zip(more.iter()) {
            *count = Value::Int(count.as_int().unwrap_or(0) + more.as_int().unwrap_or(0));
        }
    }
    fn clear(&self, state: &mut Value) {
        *state = Value::Null;
    }
}

/// Emits very late flights, which are broadcast to all boards.
#[derive(Clone, Debug)]
pub struct Alerts;

impl Bolt for Alerts {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["origin", "delay"]);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let [origin, _, delay] = tuple.values else { return Ok(()) };
        if delay.as_int() >= Some(VERY_LATE) {
            cx.emit(&[origin.clone(), delay.clone()]);
        }
        Ok(())
    }
}

/// Emits the departure statistics of each airport.
#[derive(Clone, Debug)]
pub struct Board;

impl Bolt for Board {
    fn declare(&self, declarer: &mut Declarer) {
        declarer
            .stream(&["origin", "recent", "again", "worst", "mean", "alerts"])
            .state(RECENT)
            .state(DESTINATIONS)
            .state(WORST)
            .state(MEAN)
            .state(DELAY_HISTOGRAM)
            .state(LAST_DESTINATION)
            .state(ALERTS);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        // Each task receives alerts in its own order. Keeping the maximum makes all tasks agree.
        if let [origin, delay] = tuple.values {
            let worse = ALERTS.get(cx, origin).is_none_or(|worst| worst < delay);
            if worse {
                ALERTS.put(cx, origin.clone(), delay.clone());
            }
            return Ok(());
        }
        let [origin, destination, delay] = tuple.values else { return Ok(()) };
        RECENT.add(cx, delay.clone());
        let recent: Vec<Value> = RECENT.get(cx).cloned().collect();
        if recent.len() > MAX_RECENT {
            RECENT.put(cx, recent[recent.len() - MAX_RECENT..].iter().cloned());
        }
        let flown = DESTINATIONS.get(cx, destination).and_then(Value::as_int).unwrap_or(0) + 1;
        DESTINATIONS.put(cx, destination.clone(), flown.into());
        // This reset and that of the histogram are arbitrary. They exercise further state
        // operations.
        if DESTINATIONS.entries(cx).len() > 12 {
            DESTINATIONS.clear(cx);
        }
        WORST.add(cx, delay.clone());
        MEAN.add(cx, delay);
        DELAY_HISTOGRAM.add(cx, delay);
        if DELAY_HISTOGRAM.get(cx, delay) >= Some(Value::Int(100)) {
            DELAY_HISTOGRAM.put(cx, delay, Value::Int(0));
        }
        let again = LAST_DESTINATION.get(cx) == Some(destination);
        LAST_DESTINATION.put(cx, destination.clone());
        let worst = WORST.get(cx).cloned().unwrap_or(Value::Null);
        let mean = MEAN.get(cx).unwrap_or(Value::Null);
        let alerts = ALERTS.entries(cx).len() as i64;
        let recent = recent.len() as i64;
        cx.emit(&[origin.clone(), recent.into(), again.into(), worst, mean, alerts.into()]);
        Ok(())
    }
}

/// Emits the sums of each batch. Modelled on the buffering sink in Flink's documentation of
/// operator state.
#[derive(Clone, Debug)]
pub struct BatchSums;

impl Bolt for BatchSums {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["boards", "recent", "means"]).state(WAITING);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let [_, recent, _, _, mean, _] = tuple.values else { return Ok(()) };
        WAITING.add(cx, Value::List(Arc::new(vec![recent.clone(), mean.clone()])));
        let waiting = WAITING.get(cx);
        // After a restore with fewer tasks, the buffer can hold more than one batch.
        let boards = waiting.len();
        if boards >= BATCH_SIZE {
            let (recent, means) = waiting.map(pair).fold((0, 0), |(a, b), (c, d)| (a + c, b + d));
            WAITING.clear(cx);
            cx.emit(&[(boards as i64).into(), recent.into(), means.into()]);
        }
        Ok(())
    }
}

/// `flights` -> `clean` -> `board` by origin -> `batch` -> `publish`, with `alerts` broadcast to
/// `board`.
pub fn topology() -> TopologyBuilder {
    let flow = Dataflow::new("flight-board");
    flights::flights(&flow, 2);
    let mut builder = flow.finish();
    builder.bolt("alerts", Alerts, 2).load_aware_shuffle_grouping("clean", DEFAULT_STREAM);
    builder.bolt("board", Board, 3).fields("clean", &["origin"]).all("alerts", "default");
    builder.bolt("batch", BatchSums, 2).shuffle("board");
    builder.sink("publish", 1).shuffle("batch");
    builder.sink("dead-letters", 1).shuffle_stream("clean", "dead-letters");
    builder
}
