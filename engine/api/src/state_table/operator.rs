//! Non-keyed state of a task: operator lists and broadcast maps.
//!
//! Canonical encoding: the number of cells as `u16`, then each cell's value; a cell never set is
//! null. Its fingerprint is `hash::checksum` of that encoding.
//!
//! A *cell* stores one declared state, and its *slot* is its position in the order of declaration.

use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

use stormglass_sim::payload::Payload;

use super::rows::decode_row;
use super::schema::{Mapping, StateSchema};
use crate::state::cell::{Cell, CellKind};
use crate::state_table::values::encode_values;
use crate::value::Value;

#[cfg(test)]
mod tests;

/// The operator and broadcast state of one task, with one value per declared cell.
#[derive(Clone, Debug)]
pub struct OperatorState {
    cells: Arc<[Cell]>,
    row: Vec<Value>,
    /// Cached encoding of `row`; `None` after a change.
    encoded: Option<Payload>,
}

impl OperatorState {
    /// Creates a state in which all `cells` are unset.
    pub fn new(cells: &[Cell]) -> Self {
        let row = vec![Value::Null; cells.len()];
        OperatorState { cells: cells.into(), row, encoded: None }
    }

    /// Returns the value of a cell; `None` if it was never set.
    #[inline]
    pub fn get(&self, slot: u16) -> Option<&Value> {
        self.row.get(usize::from(slot)).filter(|value| !matches!(value, Value::Null))
    }

    /// Returns the values of all cells by slot, with null for unset cells.
    pub fn values(&self) -> &[Value] {
        &self.row
    }

    /// Changes the value of a cell in place.
    ///
    /// # Panics
    /// If the cell is not declared.
    pub fn update(&mut self, slot: u16, change: &mut dyn FnMut(&mut Value)) {
        let contents = self.row.get_mut(usize::from(slot));
        let contents = contents.unwrap_or_else(|| panic!("operator state {slot} is not declared"));
        self.encoded = None;
        change(contents);
    }

    /// Returns the encoded state, whose logical size is that of its cells. The result is cached
    /// until the next change.
    pub fn snapshot(&mut self) -> Payload {
        if let Some(encoded) = &self.encoded {
            return encoded.clone();
        }
        let mut out = Vec::new();
        encode_values(&self.row, &mut out);
        let encoded = Payload::new(out);
        let encoded = match self.cells.iter().any(|cell| cell.weight.is_some()) {
            true => {
                let sizes = self.cells.iter().zip(&self.row).map(|(cell, value)| cell.size(value));
                encoded.with_logical_size(sizes.sum())
            }
            false => encoded,
        };
        self.encoded = Some(encoded.clone());
        encoded
    }

    /// Replaces all contents by a snapshot's.
    ///
    /// # Errors
    /// Returns false if `data` is malformed or has a different number of cells than `mapping`
    /// expects.
    #[must_use]
    pub fn restore(&mut self, data: &Payload, mapping: &Mapping) -> bool {
        let Some(row) = decode(data, mapping) else { return false };
        (self.row, self.encoded) = (row, None);
        true
    }
}

/// Returns the operator state for task `index` of `tasks`, given the snapshots of the previous
/// tasks in order (Flink 1.20's `RoundRobinOperatorStateRepartitioner`).
///
/// With unchanged parallelism each task keeps its state. Otherwise list elements are distributed
/// round-robin, starting with those of the first task, and a list that gets no element is unset.
/// The broadcast map is copied from one snapshot, because all are equal. Returns `None` if a
/// snapshot is not an encoding of `states`.
pub fn repartition(
    parts: &[Payload],
    states: &[StateSchema],
    index: u16,
    tasks: u16,
) -> Option<Payload> {
    if parts.len() == usize::from(tasks) {
        return parts.get(usize::from(index)).cloned();
    }
    let rows: Vec<Vec<Value>> =
        parts.iter().map(|part| decode_row(part.bytes())).collect::<Option<_>>()?;
    if rows.is_empty() || rows.iter().any(|row| row.len() != states.len()) {
        return None;
    }
    let repartition_cell = |(slot, state): (usize, &StateSchema)| {
        if state.kind == CellKind::Broadcast {
            return rows[usize::from(index) % rows.len()][slot].clone();
        }
        let lists = rows.iter().map(|row| row[slot].items());
        let assigned = lists.flatten().skip(usize::from(index)).step_by(usize::from(tasks.max(1)));
        match assigned.cloned().collect::<Vec<Value>>() {
            none if none.is_empty() => Value::Null,
            items => Value::List(Arc::new(items)),
        }
    };
    let row: Vec<Value> = states.iter().enumerate().map(repartition_cell).collect();
    let mut out = Vec::new();
    encode_values(&row, &mut out);
    Some(Payload::new(out))
}

fn decode(data: &Payload, mapping: &Mapping) -> Option<Vec<Value>> {
    let stored = decode_row(data.bytes())?;
    (stored.len() == mapping.stored_cells()).then(|| mapping.apply(&stored))
}
