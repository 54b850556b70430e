//! Event sourcing: the state of a key is derived from its events alone.
//!
//! A command is validated against the state that the earlier events produced. It yields events, or
//! none if it is rejected. Snapshots save work: the state is rebuilt from the newest snapshot and
//! the events after it, which must equal a replay of all events.
//!
//! ```
//! use stormglass_api::operators::event_sourcing::EventSourced;
//! use stormglass_api::test_driver::BoltHarness;
//! use stormglass_api::value::Value;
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
use core::any::Any;

use smol_str::SmolStr;

use crate::component::{Bolt, BoltContext, Outcome};
use crate::operators::basic::{declare_stream, owned_names, project};
use crate::operators::bugs;
use crate::state::{ListState, ValueState};
use crate::topology::stream::Declarer;
use crate::tuple::Tuple;
use crate::value::Value;

#[cfg(test)]
mod tests;

/// Name of the event stream. Fields: the key, the event's sequence number within the key, and the
/// event.
pub const EVENTS: &str = "events";

/// Returns the events that a command causes in a state.
pub type Decide = fn(&Value, &[Value]) -> Vec<Value>;
/// Returns the state after an event.
pub type Apply = fn(&Value, &Value) -> Value;

/// Bolt that handles commands against an event-sourced state. Emits the new state of a key after
/// each accepted command, and the events on the stream [`EVENTS`].
///
/// The state of a key without events is null. A state that becomes null again deletes the key's
/// row, see [`changes`](crate::operators::changes).
#[derive(Clone, Debug)]
pub struct EventSourced {
    /// Fields by which the input is grouped.
    pub keys: Vec<SmolStr>,
    /// Name of the output field that holds the state.
    pub field: SmolStr,
    /// Validates a command and returns its events.
    pub decide: Decide,
    /// Applies an event to the state.
    pub apply: Apply,
    snapshot_every: usize,
}

/// The number of events in the newest snapshot, and the state after them.
const SNAPSHOT: ValueState = ValueState::new(0, "snapshot");
/// Events since the newest snapshot.
const JOURNAL: ListState = ListState::new(1, "events");

impl EventSourced {
    /// Creates the bolt. `keys` are the fields by which the input is grouped, and `field` names the
    /// emitted state. By default a snapshot is taken every 100 events.
    pub fn new(keys: &[&str], field: &str, decide: Decide, apply: Apply) -> EventSourced {
        let (keys, field) = (owned_names(keys), field.into());
        EventSourced { keys, field, decide, apply, snapshot_every: 100 }
    }
    /// Sets the number of events after which a key's journal is replaced by a snapshot.
    #[must_use]
    pub fn snapshot_every(self, events: u32) -> EventSourced {
        EventSourced { snapshot_every: events as usize, ..self }
    }
}

impl Bolt for EventSourced {
    fn definition(&self) -> Option<&dyn Any> {
        Some(self)
    }
    fn declare(&self, declarer: &mut Declarer) {
        declare_stream(declarer, &[&self.keys, core::slice::from_ref(&self.field)]);
        let key_fields: Vec<&str> = self.keys.iter().map(SmolStr::as_str).collect();
        declarer.named_stream(EVENTS, &[&key_fields[..], &["number", "event"]].concat());
        declarer.state(SNAPSHOT).state(JOURNAL).input_key(.., &self.keys);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        // Rebuild the state from the snapshot and the events after it.
        let (mut sequence, mut state) = match cx.get(SNAPSHOT) {
            Some(Value::List(pair)) => (pair[0].as_int().unwrap_or(0), pair[1].clone()),
            _ => (0, Value::Null),
        };
        for event in JOURNAL.get(cx) {
            (sequence, state) = (sequence + 1, (self.apply)(&state, event));
        }
        let events = (self.decide)(&state, tuple.values);
        if events.is_empty() {
            return Ok(());
        }
        let key = project(tuple, &self.keys)?;
        for event in events {
            (sequence, state) = (sequence + 1, (self.apply)(&state, &event));
            cx.emit_to(EVENTS, &[&key[..], &[sequence.into(), event.clone()]].concat());
            JOURNAL.add(cx, event);
        }
        cx.emit(&[&key[..], core::slice::from_ref(&state)].concat());
        if JOURNAL.get(cx).len() >= self.snapshot_every {
            cx.put(SNAPSHOT, Value::List(Arc::new(Vec::from([sequence.into(), state]))));
            if !cx.bug(bugs::EVENTS_APPLIED_TWICE) {
                JOURNAL.clear(cx);
            }
        }
        Ok(())
    }
}
