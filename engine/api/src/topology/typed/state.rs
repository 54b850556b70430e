//! Keyed state that is declared by name and type.

use alloc::format;
use alloc::vec::Vec;
use core::marker::PhantomData;

use super::bolt::Context;
use super::record::{Data, from_value, to_value, write_value};
use crate::component::{BoltContext, ComponentError};
use crate::state::cell::{Cell, CellKind, Ttl};
use crate::state::{self as untyped};
use crate::value::Value;

/// A [`ValueState`], [`ListState`] or [`MapState`]. It has one value for each key, which
/// checkpoints contain. Describe it in a constant, and pass that to
/// [`Declarer::state`](super::Declarer::state).
#[derive(Debug)]
pub struct State<S> {
    /// The untyped description, without a slot until it is declared.
    pub(super) cell: Cell,
    contents: PhantomData<fn(S)>,
}

/// One `T` for each key. No other type can be stored in it:
///
/// ```compile_fail,E0308
/// # use stormglass_api::typed::{Context, ValueState};
/// const COUNT: ValueState<u64> = ValueState::new("count");
///
/// fn reset(cx: &mut Context<String>) {
///     // error: expected `&u64`, found `&&str`
///     COUNT.put(cx, &"zero");
/// }
/// ```
pub type ValueState<T> = State<One<T>>;
/// A list of `T` for each key.
pub type ListState<T> = State<List<T>>;
/// A map from `K` to `V` for each key.
pub type MapState<K, V> = State<Map<K, V>>;

#[derive(Debug)]
#[doc(hidden)]
pub struct One<T>(PhantomData<T>);
#[derive(Debug)]
#[doc(hidden)]
pub struct List<T>(PhantomData<T>);
#[derive(Debug)]
#[doc(hidden)]
pub struct Map<K, V>(PhantomData<(K, V)>);

impl<S> Copy for State<S> {}
impl<S> Clone for State<S> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<S> State<S> {
    const fn of_kind(name: &'static str, kind: CellKind) -> Self {
        State { cell: Cell::new(0, name, kind), contents: PhantomData }
    }

    /// Sets the time to live of the value, or of each element or entry.
    #[must_use]
    pub const fn ttl(mut self, ttl: Ttl) -> Self {
        self.cell.ttl = Some(ttl);
        self
    }

    /// Sets the simulated size of the value, or of each element or entry, in bytes.
    #[must_use]
    pub const fn weight(mut self, bytes: u32) -> Self {
        self.cell.weight = Some(bytes);
        self
    }

    /// Deletes the contents of the current key.
    pub fn clear<O>(&self, cx: &mut Context<'_, O>) {
        self.access(cx, |cell, cx| {
            cx.update(cell, &mut |contents| *contents = Value::Null);
            Ok(())
        });
    }

    /// Passes the declared cell to `work`. An error is kept in the context.
    #[inline]
    fn access<O, R>(
        &self,
        cx: &mut Context<'_, O>,
        work: impl FnOnce(&Cell, &mut dyn BoltContext) -> Result<R, ComponentError>,
    ) -> Option<R> {
        let name = self.cell.name;
        // The comparison of addresses only saves time.
        let has_name = |cell: &&Cell| core::ptr::eq(cell.name, name) || cell.name == name;
        let result = match cx.cells.iter().find(has_name) {
            Some(cell) => work(cell, cx.untyped),
            None => Err(ComponentError::new("it is not declared; add it in `Bolt::declare`")),
        };
        cx.keep_error(result.map_err(|error| ComponentError(format!("state `{name}`: {error}"))))
    }
}

impl<T: Data> ValueState<T> {
    /// Describes the state with this name, by which checkpoints and reports know it.
    pub const fn new(name: &'static str) -> Self {
        State::of_kind(name, CellKind::Value)
    }

    /// Returns the value of the current key, unless it is not set or has expired.
    #[inline]
    pub fn get<O>(&self, cx: &mut Context<'_, O>) -> Option<T> {
        self.access(cx, |cell, cx| {
            let stored = match cell.ttl {
                None => cx.cell(cell),
                Some(_) => untyped::ValueState { cell: *cell }.get(cx),
            };
            stored.map(from_value).transpose()
        })?
    }

    /// Sets the value of the current key. `None` and `()` delete it, also inside a newtype.
    #[inline]
    pub fn put<O>(&self, cx: &mut Context<'_, O>, value: &T) {
        self.access(cx, |cell, cx| {
            let (state, mut stored) = (|| untyped::ValueState { cell: *cell }, Value::Null);
            write_value(value, &mut stored)?;
            match (cell.ttl, stored) {
                // Moving a number that has just been written would stall the processor.
                (None, Value::Int(number)) => cx.put(state(), Value::Int(number)),
                (None, stored) => cx.put(state(), stored),
                (Some(_), stored) => state().put(cx, stored),
            }
            Ok(())
        });
    }
}

impl<T: Data> ListState<T> {
    /// Describes the state with this name, by which checkpoints and reports know it.
    pub const fn new(name: &'static str) -> Self {
        State::of_kind(name, CellKind::List)
    }

    /// Returns the elements of the current key that have not expired.
    pub fn get<O>(&self, cx: &mut Context<'_, O>) -> Vec<T> {
        self.access(cx, |&cell, cx| untyped::ListState { cell }.get(cx).map(from_value).collect())
            .unwrap_or_default()
    }

    /// Appends an element.
    pub fn add<O>(&self, cx: &mut Context<'_, O>, element: &T) {
        self.access(cx, |&cell, cx| {
            to_value(element).map(|element| untyped::ListState { cell }.add(cx, element))
        });
    }
}

impl<K: Data, V: Data> MapState<K, V> {
    /// Describes the state with this name, by which checkpoints and reports know it.
    pub const fn new(name: &'static str) -> Self {
        State::of_kind(name, CellKind::Map)
    }

    /// Returns the value of an entry, unless it does not exist or has expired.
    pub fn get<O>(&self, cx: &mut Context<'_, O>, key: &K) -> Option<V> {
        self.access(cx, |&cell, cx| {
            untyped::MapState { cell }.get(cx, &to_value(key)?).map(from_value).transpose()
        })?
    }

    /// Returns the entries that have not expired, ordered by their keys.
    pub fn entries<O>(&self, cx: &mut Context<'_, O>) -> Vec<(K, V)>
    where
        K: Ord,
    {
        let entries = |&cell: &Cell, cx: &mut dyn BoltContext| {
            let state = untyped::MapState { cell };
            state
                .entries(cx)
                .map(|(key, value)| Ok((from_value(key)?, from_value(value)?)))
                .collect()
        };
        let mut entries: Vec<(K, V)> = self.access(cx, entries).unwrap_or_default();
        // The stored order is another one: a variant is stored as its name.
        entries.sort_by(|(a, _), (b, _)| a.cmp(b));
        entries
    }

    /// Inserts or replaces an entry.
    pub fn put<O>(&self, cx: &mut Context<'_, O>, key: &K, value: &V) {
        self.access(cx, |&cell, cx| {
            untyped::MapState { cell }.put(cx, to_value(key)?, to_value(value)?);
            Ok(())
        });
    }

    /// Deletes an entry.
    pub fn remove<O>(&self, cx: &mut Context<'_, O>, key: &K) {
        self.access(cx, |&cell, cx| {
            to_value(key).map(|key| untyped::MapState { cell }.remove(cx, &key))
        });
    }
}
