//! A bolt that compares each kind of keyed state with a model, which it keeps in one plain value.

use std::any::Any;

use stormglass_api::component::{Bolt, BoltContext, Outcome};
use stormglass_api::operators::window::COUNT;
use stormglass_api::state::cell::Ttl;
use stormglass_api::state::{AggregatingState, ListState, MapState, ReducingState, ValueState};
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;
use stormglass_sim::time::Span;

use super::records::{FIELDS, event};
use super::specifications::{Forward, definition};

const TTL: Span = Span::millis(900);
/// The time and the value of each event since the states were cleared. An expired one has no time.
const MODEL: ValueState = ValueState::new(0, "model");
const LIST: ListState = ListState::new(1, "list").ttl(Ttl::new(TTL)).weight(20);
const MAP: MapState = MapState::new(2, "map").ttl(Ttl::new(TTL));
const RENEWED: MapState = MapState::new(3, "renewed").ttl(Ttl::since_read(TTL));
const LATEST: ValueState = ValueState::new(4, "latest").ttl(Ttl::new(TTL));
const HIGHEST: ReducingState = ReducingState::new(5, "highest", |a, b| a.max(b).clone());
const NUMBER: AggregatingState = AggregatingState::new(6, "number", COUNT);

/// Passes events on. Panics if a state differs from the model.
#[derive(Clone, Debug)]
pub(super) struct CheckedCollections;

impl Bolt for CheckedCollections {
    fn definition(&self) -> Option<&dyn Any> {
        Some(definition::<Forward>())
    }

    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&FIELDS).state(MODEL).state(LIST).state(MAP).state(RENEWED);
        declarer.state(LATEST).state(HIGHEST).state(NUMBER);
    }

    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let (value, now) = (Value::Int(event(tuple)[1]), cx.stamp());
        let mut model = match MODEL.get(cx) {
            Some(Value::List(items)) => items.to_vec(),
            _ => Vec::new(),
        };
        let expiry = Some(now - TTL.as_nanos() as i64);
        for time in model.iter_mut().step_by(2).filter(|time| time.as_int() <= expiry) {
            *time = Value::Null;
        }
        compare(&model, &value, cx);
        if value == Value::Int(9) || model.len() > 40 {
            MODEL.clear(cx);
            LIST.clear(cx);
            MAP.clear(cx);
            RENEWED.clear(cx);
            LATEST.clear(cx);
            HIGHEST.clear(cx);
            NUMBER.clear(cx);
        } else {
            LIST.merge(cx, [value.clone()]);
            MAP.merge(cx, [(value.clone(), now.into())]);
            if RENEWED.get(cx, &Value::Null).is_none() {
                RENEWED.put(cx, Value::Null, true.into());
            }
            LATEST.put(cx, value.clone());
            HIGHEST.add(cx, value.clone());
            NUMBER.merge(cx, &1.into());
            model.extend([now.into(), value]);
            MODEL.put(cx, Value::List(model.into()));
        }
        cx.emit(&event(tuple).map(Value::Int));
        Ok(())
    }
}

fn compare(model: &[Value], value: &Value, cx: &mut dyn BoltContext) {
    let events = model.as_chunks().0.iter().map(|[time, value]| (value, time));
    let is_alive = |(_, time): &(&Value, &Value)| **time != Value::Null;
    let alive = events.clone().filter(is_alive).map(|(value, _)| value);
    assert!(LIST.get(cx).eq(alive), "the list differs");
    let mut map = std::collections::BTreeMap::new();
    map.extend(events.clone());
    map.retain(|_, time| **time != Value::Null);
    assert_eq!(MAP.get(cx, value), map.get(value).copied(), "an entry of the map differs");
    assert!(MAP.entries(cx).eq(map), "the map differs");
    let latest = events.clone().next_back().filter(is_alive).map(|(value, _)| value);
    assert_eq!(LATEST.get(cx), latest, "the value differs");
    // Both ways of reading must renew the entry, so the value selects one of them.
    let is_renewed = match value.as_int() < Some(5) {
        true => RENEWED.entries(cx).len() == 1,
        false => RENEWED.get(cx, &Value::Null).is_some(),
    };
    assert_eq!(is_renewed, latest.is_some(), "reads renew another time to live");
    assert_eq!(
        HIGHEST.get(cx),
        events.clone().map(|(value, _)| value).max(),
        "the maximum differs"
    );
    let count = NUMBER.get(cx).and_then(|value| value.as_int()).unwrap_or(0);
    assert_eq!(count, events.len() as i64, "the count differs");
}
