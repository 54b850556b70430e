//! Keyed state that is stored as a single value: value, reducing, aggregating and user-defined
//! state.
//!
//! Each state is stored in a *cell*. Its *slot* is its position among the bolt's keyed states. With
//! a time-to-live, the cell holds the pair `[write timestamp, value]`.

use alloc::sync::Arc;
use alloc::vec;
use core::{fmt, mem};

use super::common::{descriptor, expiry_cutoff, renews_on_read, write_time};
use crate::component::BoltContext;
use crate::state::cell::{Cell, CellKind};
use crate::value::Value;

descriptor! {
    /// One value per key.
    ValueState {}, ttl: yes
}

descriptor! {
    /// One value per key that combines all added values (Flink's `ReducingState`).
    ReducingState {
        /// Combines the current value with an added one.
        reduce: fn(&Value, &Value) -> Value
    }, ttl: yes
}

descriptor! {
    /// An accumulator per key, and a result computed from it (Flink's `AggregatingState`).
    AggregatingState { aggregate: &'static dyn Aggregate }, ttl: yes
}

descriptor! {
    /// A user-defined state per key, implemented by a factory.
    UserState { factory: &'static dyn StateFactory }, ttl: yes
}

/// Computes an aggregate (Flink's `AggregateFunction`).
pub trait Aggregate: fmt::Debug + Sync {
    /// Returns an empty accumulator.
    fn create(&self) -> Value;
    /// Adds one input value to the accumulator.
    fn add(&self, accumulator: &mut Value, item: &Value);
    /// Adds another accumulator. Must be associative; merging an empty accumulator changes nothing.
    fn merge(&self, accumulator: &mut Value, other: &Value);
    /// Computes the result from an accumulator.
    fn result(&self, accumulator: &Value) -> Value;
    /// Whether the aggregate reads the values. If not, as with a count, tuples need not have its
    /// field.
    fn reads_values(&self) -> bool {
        true
    }
    /// Checks a value before a ready-made bolt adds it.
    ///
    /// # Errors
    /// The rule that the value violates, such as "SUM adds numbers". It becomes part of the bolt's
    /// error.
    fn check(&self, _item: &Value) -> Result<(), &'static str> {
        Ok(())
    }
    /// Identifies a built-in aggregate, which the audit verifies with an independent
    /// implementation. User-defined aggregates return `None`.
    fn built_in(&self) -> Option<BuiltInAggregate> {
        None
    }
}

/// The aggregates of [`window`](crate::operators::window).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BuiltInAggregate {
    /// [`COUNT`](crate::operators::window::COUNT).
    Count,
    /// [`SUM`](crate::operators::window::SUM).
    Sum,
    /// [`AVERAGE`](crate::operators::window::AVERAGE).
    Average,
    /// [`COLLECT`](crate::operators::window::COLLECT).
    Collect,
    /// [`DISTINCT`](crate::operators::window::DISTINCT).
    Distinct,
    /// [`MIN`](crate::operators::window::MIN).
    Min,
    /// [`MAX`](crate::operators::window::MAX).
    Max,
}

/// Implements a user-defined state.
///
/// The state is stored as a [`Value`]. Equal contents should give equal values: checkers compare
/// the values in checkpoints with those of the oracle.
pub trait StateFactory: fmt::Debug + Sync {
    /// Returns the empty state. Called before the first change of a key's state.
    fn create(&self) -> Value;
    /// Returns the value stored under the lookup key `about`.
    fn get(&self, state: &Value, about: &Value) -> Option<Value>;
    /// Stores a value under the lookup key `about`.
    fn put(&self, state: &mut Value, about: &Value, value: Value);
    /// Adds one item to the state.
    fn add(&self, state: &mut Value, item: &Value);
    /// Adds the contents of another state.
    fn merge(&self, state: &mut Value, other: &Value);
    /// Deletes the contents. Setting the state to null deletes the state itself.
    fn clear(&self, state: &mut Value);
}

impl ValueState {
    /// Describes a state. `slot` is its position among the bolt's keyed states in declaration
    /// order, from 0. `name` identifies it in checkpoints.
    pub const fn new(slot: u16, name: &'static str) -> Self {
        ValueState { cell: Cell::new(slot, name, CellKind::Value) }
    }
    /// The value; none if it was not set or has expired.
    pub fn get<'a>(&self, cx: &'a mut dyn BoltContext) -> Option<&'a Value> {
        read_value(self, cx)
    }
    /// Sets the value; null deletes it.
    pub fn put(&self, cx: &mut dyn BoltContext, value: Value) {
        let mut value = Some(value);
        update_value(self, cx, &mut |old| *old = value.take().unwrap_or(Value::Null));
    }
    /// Deletes the current key's value.
    pub fn clear(&self, cx: &mut dyn BoltContext) {
        clear(self, cx);
    }
}

impl ReducingState {
    /// Describes the state `name` at `slot`. `reduce` should be associative.
    pub const fn new(slot: u16, name: &'static str, reduce: fn(&Value, &Value) -> Value) -> Self {
        ReducingState { cell: Cell::new(slot, name, CellKind::Reducing), reduce }
    }
    /// The combined value; none if nothing was added or it has expired.
    pub fn get<'a>(&self, cx: &'a mut dyn BoltContext) -> Option<&'a Value> {
        read_value(self, cx)
    }
    /// Combines `item` with the current key's value, or stores it if there is none.
    pub fn add(&self, cx: &mut dyn BoltContext, item: Value) {
        let mut item = Some(item);
        update_value(self, cx, &mut |old| {
            let Some(item) = item.take() else { return };
            *old = match &*old {
                Value::Null => item,
                old => (self.reduce)(old, &item),
            };
        });
    }
    /// Deletes the current key's value.
    pub fn clear(&self, cx: &mut dyn BoltContext) {
        clear(self, cx);
    }
}

impl AggregatingState {
    /// Describes the state `name` at `slot`, which accumulates items with `aggregate`.
    pub const fn new(slot: u16, name: &'static str, aggregate: &'static dyn Aggregate) -> Self {
        AggregatingState { cell: Cell::new(slot, name, CellKind::Aggregating), aggregate }
    }
    /// The result; none if nothing was added or it has expired.
    pub fn get(&self, cx: &mut dyn BoltContext) -> Option<Value> {
        read_value(self, cx).map(|accumulator| self.aggregate.result(accumulator))
    }
    /// Adds an item to the current key's accumulator, which is created if necessary.
    pub fn add(&self, cx: &mut dyn BoltContext, item: &Value) {
        self.update(cx, |accumulator| self.aggregate.add(accumulator, item));
    }
    /// Adds another accumulator.
    pub fn merge(&self, cx: &mut dyn BoltContext, other: &Value) {
        self.update(cx, |accumulator| self.aggregate.merge(accumulator, other));
    }
    /// Deletes the current key's accumulator.
    pub fn clear(&self, cx: &mut dyn BoltContext) {
        clear(self, cx);
    }

    fn update(&self, cx: &mut dyn BoltContext, modify: impl Fn(&mut Value)) {
        update_value(self, cx, &mut |accumulator| {
            if *accumulator == Value::Null {
                *accumulator = self.aggregate.create();
            }
            modify(accumulator);
        });
    }
}

impl UserState {
    /// Describes the state `name` at `slot`, whose operations `factory` implements.
    pub const fn new(slot: u16, name: &'static str, factory: &'static dyn StateFactory) -> Self {
        UserState { cell: Cell::new(slot, name, CellKind::User), factory }
    }
    /// Returns the value stored under the lookup key `about`.
    pub fn get(&self, cx: &mut dyn BoltContext, about: &Value) -> Option<Value> {
        read_value(self, cx).and_then(|state| self.factory.get(state, about))
    }
    /// Stores a value under the lookup key `about`.
    pub fn put(&self, cx: &mut dyn BoltContext, about: &Value, value: Value) {
        let mut value = Some(value);
        self.update(cx, &mut |state| {
            if let Some(value) = value.take() {
                self.factory.put(state, about, value);
            }
        });
    }
    /// Adds an item to the current key's state with [`StateFactory::add`].
    pub fn add(&self, cx: &mut dyn BoltContext, item: &Value) {
        self.update(cx, &mut |state| self.factory.add(state, item));
    }
    /// Merges another state into the current key's with [`StateFactory::merge`].
    pub fn merge(&self, cx: &mut dyn BoltContext, other: &Value) {
        self.update(cx, &mut |state| self.factory.merge(state, other));
    }
    /// Clears the current key's state with [`StateFactory::clear`].
    pub fn clear(&self, cx: &mut dyn BoltContext) {
        self.update(cx, &mut |state| self.factory.clear(state));
    }

    fn update(&self, cx: &mut dyn BoltContext, modify: &mut dyn FnMut(&mut Value)) {
        update_value(self, cx, &mut |state| {
            if *state == Value::Null {
                *state = self.factory.create();
            }
            modify(state);
        });
    }
}

/// Returns the value of a cell, unless it has expired. A cell that can expire is `[stamp, value]`.
fn read_value<'a>(cell: &Cell, cx: &'a mut dyn BoltContext) -> Option<&'a Value> {
    let Some(cutoff) = expiry_cutoff(cell, cx) else { return cx.cell(cell) };
    let Some(Value::List(pair)) = cx.cell(cell) else { return None };
    if write_time(&pair[0]) <= cutoff {
        clear(cell, cx);
        return None;
    }
    if renews_on_read(cell) {
        // An update that changes nothing still renews the timestamp.
        update_value(cell, cx, &mut |_| {});
    }
    match cx.cell(cell) {
        Some(Value::List(pair)) => pair.get(1),
        _ => None,
    }
}

/// Changes the value of a cell in place. `modify` sees null if the value was not set or has
/// expired.
fn update_value(cell: &Cell, cx: &mut dyn BoltContext, modify: &mut dyn FnMut(&mut Value)) {
    let Some(cutoff) = expiry_cutoff(cell, cx) else { return cx.update(cell, modify) };
    let now = cx.stamp();
    cx.update(cell, &mut |contents| {
        if !matches!(contents, Value::List(_)) {
            *contents = Value::List(Arc::new(vec![Value::Int(i64::MIN), Value::Null]));
        }
        let Value::List(pair) = contents else { return };
        let [stamp, value] = &mut Arc::make_mut(pair)[..] else { return };
        if write_time(stamp) <= cutoff {
            *value = Value::Null;
        }
        modify(value);
        *stamp = Value::Int(now);
        if *value == Value::Null {
            *contents = Value::Null;
        }
    });
}

fn clear(cell: &Cell, cx: &mut dyn BoltContext) {
    cx.update(cell, &mut |contents| drop(mem::replace(contents, Value::Null)));
}
