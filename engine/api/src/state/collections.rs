//! List and map state, either keyed or per task (operator list state and broadcast state).
//!
//! A collection is stored in one *cell* as a flat list, with `Cell::stride` values per element: the
//! key (maps only), the write timestamp (only with a time-to-live) and the value. A cell's *slot*
//! is its position among the bolt's keyed states, or among its per-task states.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::common::{descriptor, expiry_cutoff, renews_on_read, write_time};
use crate::component::BoltContext;
use crate::state::cell::{Cell, CellKind};
use crate::value::Value;

descriptor! {
    /// A list per key, in the order in which elements were added.
    ListState {}, ttl: yes
}

descriptor! {
    /// A map per key, ordered by its keys.
    MapState {}, ttl: yes
}

descriptor! {
    /// A list per task (Flink's operator list state). If a checkpoint is restored with another
    /// number of tasks, the elements are redistributed.
    OperatorListState {}, ttl: no
}

descriptor! {
    /// A map with the same contents in every task of a bolt (Flink's broadcast state). It can be
    /// written only while executing a tuple from an input grouped by `all`, because every task
    /// receives that tuple.
    BroadcastState {}, ttl: no
}

/// Methods of lists, per key and per task.
macro_rules! list {
    ($name:ident, $kind:expr) => {
        impl $name {
            /// Describes the state `name` at `slot`.
            pub const fn new(slot: u16, name: &'static str) -> Self {
                $name { cell: Cell::new(slot, name, $kind) }
            }
            /// All elements that have not expired.
            pub fn get<'a>(
                &self,
                cx: &'a mut dyn BoltContext,
            ) -> impl ExactSizeIterator<Item = &'a Value> {
                elements(self, cx)
            }
            /// Replaces all elements.
            pub fn put(&self, cx: &mut dyn BoltContext, items: impl IntoIterator<Item = Value>) {
                set_all(self, cx, items);
            }
            /// Appends an element.
            pub fn add(&self, cx: &mut dyn BoltContext, item: Value) {
                append(self, cx, item);
            }
            /// Appends several elements.
            pub fn merge(&self, cx: &mut dyn BoltContext, items: impl IntoIterator<Item = Value>) {
                items.into_iter().for_each(|item| append(self, cx, item));
            }
            /// Deletes all elements.
            pub fn clear(&self, cx: &mut dyn BoltContext) {
                clear(self, cx);
            }
        }
    };
}
list!(ListState, CellKind::List);
list!(OperatorListState, CellKind::OperatorList);

/// Methods of maps, per key and per task.
macro_rules! map {
    ($name:ident, $kind:expr) => {
        impl $name {
            /// Describes the state `name` at `slot`.
            pub const fn new(slot: u16, name: &'static str) -> Self {
                $name { cell: Cell::new(slot, name, $kind) }
            }
            /// The value of an entry; none if it does not exist or has expired.
            pub fn get<'a>(&self, cx: &'a mut dyn BoltContext, key: &Value) -> Option<&'a Value> {
                entry(self, cx, key)
            }
            /// All entries that have not expired, ordered by key.
            pub fn entries<'a>(
                &self,
                cx: &'a mut dyn BoltContext,
            ) -> impl ExactSizeIterator<Item = (&'a Value, &'a Value)> {
                entries(self, cx)
            }
            /// Inserts or replaces an entry.
            pub fn put(&self, cx: &mut dyn BoltContext, key: Value, value: Value) {
                insert(self, cx, key, value);
            }
            /// Inserts or replaces several entries.
            pub fn merge(
                &self,
                cx: &mut dyn BoltContext,
                entries: impl IntoIterator<Item = (Value, Value)>,
            ) {
                entries.into_iter().for_each(|(key, value)| insert(self, cx, key, value));
            }
            /// Deletes an entry.
            pub fn remove(&self, cx: &mut dyn BoltContext, key: &Value) {
                remove(self, cx, key);
            }
            /// Deletes all entries.
            pub fn clear(&self, cx: &mut dyn BoltContext) {
                clear(self, cx);
            }
        }
    };
}
map!(MapState, CellKind::Map);
map!(BroadcastState, CellKind::Broadcast);

fn stored_items<'a>(cell: &Cell, cx: &'a dyn BoltContext) -> &'a [Value] {
    match cx.cell(cell) {
        Some(Value::List(items)) => items,
        _ => &[],
    }
}

/// Changes the stored list of a cell in place. An empty list is stored as null.
pub(crate) fn update_items(
    cell: &Cell,
    cx: &mut dyn BoltContext,
    modify: &mut dyn FnMut(&mut Vec<Value>),
) {
    cx.update(cell, &mut |contents| {
        if !matches!(contents, Value::List(_)) {
            *contents = Value::List(Arc::default());
        }
        let Value::List(items) = contents else { return };
        let items = Arc::make_mut(items);
        modify(items);
        if items.is_empty() {
            *contents = Value::Null;
        }
    });
}

fn clear(cell: &Cell, cx: &mut dyn BoltContext) {
    cx.update(cell, &mut |contents| *contents = Value::Null);
}

/// Returns the position of the write timestamp within an element: just before the value.
fn timestamp_offset(cell: &Cell) -> usize {
    cell.stride() - 2
}

/// Deletes expired elements, and renews the time-to-live of the others if reads do so.
fn apply_ttl(cell: &Cell, cx: &mut dyn BoltContext) {
    let Some(cutoff) = expiry_cutoff(cell, cx) else { return };
    let (stride, offset) = (cell.stride(), timestamp_offset(cell));
    let is_expired = |element: &[Value]| write_time(&element[offset]) <= cutoff;
    if stored_items(cell, cx).chunks_exact(stride).any(is_expired) {
        update_items(cell, cx, &mut |items| {
            // Move the live elements to the front, in order, and drop the rest.
            let mut live_len = 0;
            for from in (0..items.len()).step_by(stride) {
                if !is_expired(&items[from..from + stride]) {
                    (0..stride).for_each(|n| items.swap(live_len + n, from + n));
                    live_len += stride;
                }
            }
            items.truncate(live_len);
        });
    }
    if renews_on_read(cell) && !stored_items(cell, cx).is_empty() {
        let now = cx.stamp();
        update_items(cell, cx, &mut |items| {
            items.chunks_exact_mut(stride).for_each(|element| element[offset] = Value::Int(now));
        });
    }
}

fn elements<'a>(
    cell: &Cell,
    cx: &'a mut dyn BoltContext,
) -> impl ExactSizeIterator<Item = &'a Value> + use<'a> {
    apply_ttl(cell, cx);
    let stride = cell.stride();
    stored_items(cell, cx).chunks_exact(stride).map(move |element| &element[stride - 1])
}

fn append(cell: &Cell, cx: &mut dyn BoltContext, item: Value) {
    let now = cell.ttl.map(|_| cx.stamp());
    let mut item = Some(item);
    update_items(cell, cx, &mut |items| {
        items.extend(now.map(Value::Int));
        items.extend(item.take());
    });
}

fn set_all(cell: &Cell, cx: &mut dyn BoltContext, new: impl IntoIterator<Item = Value>) {
    let now = cell.ttl.map(|_| cx.stamp());
    let new = new.into_iter().flat_map(|item| now.map(Value::Int).into_iter().chain([item]));
    let mut new: Vec<Value> = new.collect();
    update_items(cell, cx, &mut |items| core::mem::swap(items, &mut new));
}

/// Returns the position of a key's entry, or the position at which to insert it.
fn binary_search(cell: &Cell, items: &[Value], key: &Value) -> Result<usize, usize> {
    let stride = cell.stride();
    let (mut low, mut high) = (0, items.len() / stride);
    while low < high {
        let middle = low.midpoint(high);
        match items[middle * stride].cmp(key) {
            core::cmp::Ordering::Less => low = middle + 1,
            core::cmp::Ordering::Greater => high = middle,
            core::cmp::Ordering::Equal => return Ok(middle * stride),
        }
    }
    Err(low * stride)
}

/// Returns the value of a map entry. Deletes the entry if it has expired, and otherwise renews its
/// time-to-live if reads do so.
fn entry<'a>(cell: &Cell, cx: &'a mut dyn BoltContext, key: &Value) -> Option<&'a Value> {
    let (stride, cutoff) = (cell.stride(), expiry_cutoff(cell, cx));
    let start = binary_search(cell, stored_items(cell, cx), key).ok()?;
    if let Some(cutoff) = cutoff {
        if write_time(&stored_items(cell, cx)[start + timestamp_offset(cell)]) <= cutoff {
            remove(cell, cx, key);
            return None;
        }
        if renews_on_read(cell) {
            let now = cx.stamp();
            update_items(cell, cx, &mut |items| {
                items[start + timestamp_offset(cell)] = Value::Int(now)
            });
        }
    }
    stored_items(cell, cx).get(start + stride - 1)
}

fn entries<'a>(
    cell: &Cell,
    cx: &'a mut dyn BoltContext,
) -> impl ExactSizeIterator<Item = (&'a Value, &'a Value)> + use<'a> {
    apply_ttl(cell, cx);
    let stride = cell.stride();
    stored_items(cell, cx).chunks_exact(stride).map(move |entry| (&entry[0], &entry[stride - 1]))
}

fn insert(cell: &Cell, cx: &mut dyn BoltContext, key: Value, value: Value) {
    let (stride, now) = (cell.stride(), cell.ttl.map(|_| cx.stamp()));
    let mut new = Some((key, value));
    update_items(cell, cx, &mut |items| {
        let Some((key, value)) = new.take() else { return };
        match binary_search(cell, items, &key) {
            Ok(start) => {
                items[start + stride - 1] = value;
                if let Some(now) = now {
                    items[start + timestamp_offset(cell)] = Value::Int(now);
                }
            }
            Err(start) => {
                let stamp = now.map(Value::Int);
                items.splice(start..start, [key].into_iter().chain(stamp).chain([value]));
            }
        }
    });
}

fn remove(cell: &Cell, cx: &mut dyn BoltContext, key: &Value) {
    let Ok(start) = binary_search(cell, stored_items(cell, cx), key) else { return };
    let stride = cell.stride();
    update_items(cell, cx, &mut |items| drop(items.drain(start..start + stride)));
}
