//! Event sourcing: the state of a key follows from its events alone.
//!
//! A command is decided by the state that the events before it have made. It causes events, or none
//! if it is refused. Snapshots save work: the state is rebuilt from the newest one and the events
//! after it, which must give the same as a replay of all events.
//!
//! ```
//! use stormglass_engine::operators::event_sourcing::EventSourced;
//! use stormglass_engine::api::harness::BoltHarness;
//! use stormglass_engine::api::value::Value;
//!
//! /// Nobody can withdraw more than there is.
//! fn decide(balance: &Value, command: &[Value]) -> Vec<Value> {
//!     let left = balance.as_int().unwrap_or(0) + command[1].as_int().unwrap_or(0);
//!     if left < 0 { vec![] } else { vec![command[1].clone()] }
//! }
//! fn apply(balance: &Value, event: &Value) -> Value {
//!     Value::Int(balance.as_int().unwrap_or(0) + event.as_int().unwrap_or(0))
//! }
//!
//! let accounts = EventSourced::new(&["account"], "balance", decide, apply).snapshot_every(2);
//! let mut task = BoltHarness::new(accounts, &["account", "amount"], &["account"]);
//! for amount in [5, -7, -4] {
//!     task.execute(0, &["ann".into(), amount.into()]).unwrap();
//! }
//! let emitted = task.take_emitted();
//! let balances = emitted.iter().filter(|tuple| tuple.stream == "default");
//! let balances: Vec<_> = balances.map(|tuple| tuple.values[1].clone()).collect();
//! assert_eq!(balances, [5.into(), 1.into()]);
//! ```

use alloc::sync::Arc;
use alloc::vec::Vec;

use smol_str::SmolStr;

use crate::api::component::{Bolt, BoltContext, Outcome};
use crate::api::state::{ListState, ValueState};
use crate::api::stream::Declarer;
use crate::api::tuple::Tuple;
use crate::api::value::Value;
use crate::operators::basic::{declare, names, pick};
use crate::planted::PlantedBug;

#[cfg(test)]
mod tests;

/// The stream of events: the key, the number of the event among those of the key, and the event.
pub const EVENTS: &str = "events";

/// The events that a command causes in a state.
pub type Decide = fn(&Value, &[Value]) -> Vec<Value>;
/// The state after an event.
pub type Apply = fn(&Value, &Value) -> Value;

/// Decides commands by a state that follows from events. It emits the new state of a key after each
/// command that was not refused, and the events to the stream [`EVENTS`].
///
/// The state of a key without events is null. One that becomes null again deletes the row of the
/// key, see [`changes`](crate::operators::changes).
#[derive(Clone, Debug)]
pub struct EventSourced {
    keys: Vec<SmolStr>,
    field: SmolStr,
    decide: Decide,
    apply: Apply,
    snapshot_every: usize,
}

/// The number of events in the newest snapshot, and the state after them.
const SNAPSHOT: ValueState = ValueState::new(0, "snapshot");
/// The events after it.
const LATER: ListState = ListState::new(1, "events");

impl EventSourced {
    /// `keys` are the fields by which the input is grouped, `field` is what the state is called. A
    /// snapshot is taken every 100 events.
    pub fn new(keys: &[&str], field: &str, decide: Decide, apply: Apply) -> EventSourced {
        let (keys, field) = (names(keys), field.into());
        EventSourced { keys, field, decide, apply, snapshot_every: 100 }
    }
    /// Sets the number of events after which a snapshot is taken.
    #[must_use]
    pub fn snapshot_every(self, events: u32) -> EventSourced {
        EventSourced { snapshot_every: events as usize, ..self }
    }
}

impl Bolt for EventSourced {
    fn declare(&self, declarer: &mut Declarer) {
        declare(declarer, &[&self.keys, core::slice::from_ref(&self.field)]);
        let event: Vec<&str> = self.keys.iter().map(SmolStr::as_str).collect();
        declarer.named_stream(EVENTS, &[&event[..], &["number", "event"]].concat());
        declarer.state(SNAPSHOT).state(LATER).input_key(.., &self.keys);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let (mut number, mut state) = match cx.get(SNAPSHOT) {
            Some(Value::List(of)) => (of[0].as_int().unwrap_or(0), of[1].clone()),
            _ => (0, Value::Null),
        };
        for event in LATER.get(cx) {
            (number, state) = (number + 1, (self.apply)(&state, event));
        }
        let events = (self.decide)(&state, tuple.values);
        if events.is_empty() {
            return Ok(());
        }
        let key = pick(tuple, &self.keys)?;
        for event in events {
            (number, state) = (number + 1, (self.apply)(&state, &event));
            cx.emit_to(EVENTS, &[&key[..], &[number.into(), event.clone()]].concat());
            LATER.add(cx, event);
        }
        cx.emit(&[&key[..], core::slice::from_ref(&state)].concat());
        if LATER.get(cx).len() >= self.snapshot_every {
            cx.put(SNAPSHOT, Value::List(Arc::new(Vec::from([number.into(), state]))));
            if !cx.bug(PlantedBug::EventsAppliedTwice) {
                LATER.clear(cx);
            }
        }
        Ok(())
    }
}
