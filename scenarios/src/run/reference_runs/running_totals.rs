//! Running totals: fields that follow the state of a key from record to record, as a sum, a count
//! or a maximum does. Their intermediate values depend on the order of the records, and only the
//! last must be the same.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_api::state::cell::Cell;
use stormglass_api::topology::{Component, ComponentKind, Topology};
use stormglass_api::value::Value;
use stormglass_inputs::rows::{PublishedRow, RowField};
use stormglass_sim::time::Instant;

use super::fault_free::{FaultFreeRun, RunsOfJob, Schedule};
use super::stable_rows::{SEEDS, StableTable, are_close, column};
use crate::run::ComponentTable;

/// The values of a field for each key, in the order of their rows.
type Series = BTreeMap<Vec<Value>, Vec<Value>>;

/// A bolt with state whose tuples reach a sink only through bolts without.
pub(super) struct TotalingBolt<'a> {
    runs: &'a RunsOfJob<'a>,
    bolt: &'a Component,
    sink: &'a str,
    first: Arc<FaultFreeRun>,
    /// The rows of the first run without faults, in their order.
    rows: Vec<PublishedRow>,
    /// The fields of the sink that hold the bolt's key; empty if it has none.
    key: Vec<String>,
}

impl<'a> TotalingBolt<'a> {
    pub(super) fn all_before(runs: &'a RunsOfJob<'a>, sink: &'a Component) -> Vec<Self> {
        let first = runs.get(Schedule::FIRST);
        let new = |bolt: &'a Component| {
            let rows = first.added_rows(&sink.name);
            let key = state_of(bolt, first.states.as_deref())
                .and_then(|state| key_fields(bolt, state, &rows))
                .unwrap_or_default();
            TotalingBolt { runs, bolt, sink: &sink.name, first: Arc::clone(&first), rows, key }
        };
        let bolts = last_stateful_bolts(&runs.setup.topology, sink).into_iter();
        bolts.filter(|bolt| !bolt.is_hosted()).map(new).collect()
    }

    /// Whether only records change the state, in a run that ends at `end`.
    pub(super) fn is_timeless(&self, end: Instant) -> bool {
        let mut ttls = self.bolt.cells.iter().filter_map(|cell| cell.ttl);
        let can_expire = ttls.any(|ttl| Instant::ZERO + ttl.after <= end);
        self.bolt.timing.timer_slot.is_none() && self.bolt.tick.is_none() && !can_expire
    }

    /// Whether the final state of a run is unknown, or that of the first run without faults.
    pub(super) fn has_same_state(&self, states: Option<&[ComponentTable]>) -> bool {
        let [ours, theirs] =
            [self.first.states.as_deref(), states].map(|states| state_of(self.bolt, states));
        let values = |state| values_of(self.bolt, state);
        ours.zip(theirs).is_none_or(|(ours, theirs)| are_close(&values(ours), &values(theirs)))
    }

    /// Whether the final state differs even without faults, as one with a timestamp does.
    pub(super) fn has_volatile_state(&self) -> bool {
        !self.has_same_state(self.runs.get(Schedule::Seed(SEEDS[0])).states.as_deref())
    }

    /// Leaves out the running totals, given the rows of a run with another order of records.
    pub(super) fn leave_out_totals(&self, stable: &mut StableTable, other: &[PublishedRow]) {
        let repeated = self.runs.get(Schedule::Twice(self.bolt.id)).added_rows(self.sink);
        for name in stable.names().iter().filter(|name| !self.key.contains(name)) {
            let known = BTreeSet::from_iter(column(&self.rows, name));
            let adds_up = column(&repeated, name).any(|value| !known.contains(&value));
            if adds_up || self.approaches_same_values(name, other) {
                stable.leave_out(name);
            }
        }
    }

    /// Whether a number only rises or only falls for each key, to the same value in both runs. A
    /// maximum and a count of distinct values do, and a repeated tuple changes neither.
    fn approaches_same_values(&self, name: &str, other: &[PublishedRow]) -> bool {
        let [ours, theirs] = [&self.rows[..], other].map(|rows| self.series(rows, name));
        let all = || ours.values().chain(theirs.values());
        let is_number = |value: &Value| matches!(value, Value::Int(_) | Value::Float(_));
        let rises = all().all(|values| values.is_sorted());
        let falls = all().all(|values| values.iter().rev().is_sorted());
        all().flatten().all(is_number)
            && (rises || falls)
            && ours.values().any(|values| values.first() != values.last())
            && ours
                .iter()
                .all(|(key, values)| theirs.get(key).and_then(|v| v.last()) == values.last())
    }

    /// Returns the key and the last value of a field for each key, if all runs without faults reach
    /// these.
    pub(super) fn last_values(&self, name: &str) -> Vec<PublishedRow> {
        let schedules = SEEDS.map(Schedule::Seed).into_iter().chain([Schedule::DaysLater(1)]);
        let mut others = schedules.map(|schedule| self.runs.get(schedule).added_rows(self.sink));
        if others.any(|rows| !self.unreached(name, &rows).is_empty()) {
            return Vec::new();
        }
        self.last_rows(&self.rows, name)
    }

    /// Returns the last values of the first run that other rows do not have for their key. Those
    /// need not be the last there, because a shuffle can reorder rows.
    pub(super) fn unreached(&self, name: &str, other: &[PublishedRow]) -> Vec<PublishedRow> {
        let series = self.series(other, name);
        let mut last = self.last_rows(&self.rows, name);
        last.retain(|row| {
            let (key, value) = row.values.split_at(self.key.len());
            let mut values = series.get(key).into_iter().flatten();
            !values.any(|other| are_close(value, std::slice::from_ref(other)))
        });
        last
    }

    /// Returns a row with each key and its last value of a field.
    pub(super) fn last_rows(&self, rows: &[PublishedRow], name: &str) -> Vec<PublishedRow> {
        let names = self.key.iter().map(String::as_str).chain([name]);
        let fields: Arc<[RowField]> =
            RowField::from_columns(names.map(|name| (name.to_string(), None))).into();
        let last = |(mut key, mut values): (Vec<Value>, Vec<Value>)| {
            key.extend(values.pop());
            PublishedRow { values: key.into(), fields: Arc::clone(&fields) }
        };
        self.series(rows, name).into_iter().map(last).collect()
    }

    fn series(&self, rows: &[PublishedRow], name: &str) -> Series {
        let mut series = Series::new();
        for (row, value) in rows.iter().zip(column(rows, name)) {
            let key = self.key.iter().map(|name| row.get(name).cloned().unwrap_or(Value::Null));
            series.entry(key.collect()).or_default().push(value);
        }
        series
    }
}

fn last_stateful_bolts<'a>(topology: &'a Topology, to: &Component) -> Vec<&'a Component> {
    let mut bolts = Vec::new();
    for from in to.inputs.iter().map(|input| topology.component(input.from)) {
        match from.kind {
            ComponentKind::Bolt(_) if from.has_state() => bolts.push(from),
            _ => bolts.extend(last_stateful_bolts(topology, from)),
        }
    }
    bolts
}

fn state_of<'a>(bolt: &Component, all: Option<&'a [ComponentTable]>) -> Option<&'a ComponentTable> {
    all?.iter().find(|table| table.name == bolt.name)
}

/// Returns the cells that a table of state has after the key.
fn cells_of(bolt: &Component) -> Vec<&Cell> {
    let timer_slot = bolt.timing.timer_slot.map(usize::from);
    let cells = bolt.cells.iter().enumerate().filter(|(slot, _)| Some(*slot) != timer_slot);
    cells.map(|(_, cell)| cell).collect()
}

/// Returns for each field of a bolt's key the field of the rows with its name, or with its values.
fn key_fields(
    bolt: &Component,
    state: &ComponentTable,
    rows: &[PublishedRow],
) -> Option<Vec<String>> {
    let names = Vec::from_iter(RowField::union(rows).into_iter().map(|field| field.name));
    let find = |(at, key): (usize, &String)| {
        let keys = BTreeSet::from_iter(state.rows.iter().map(|row| row[at].clone()));
        let has_keys = |name: &&String| BTreeSet::from_iter(column(rows, name)) == keys;
        names.iter().find(|name| *name == key).or_else(|| names.iter().find(has_keys)).cloned()
    };
    let key_length = state.columns.len() - cells_of(bolt).len();
    state.columns[..key_length].iter().enumerate().map(find).collect()
}

/// Returns the keys and the contents of a bolt's state.
fn values_of(bolt: &Component, state: &ComponentTable) -> Vec<Value> {
    let cells = cells_of(bolt);
    let mut values = Vec::new();
    for row in &state.rows {
        let (key, contents) = row.split_at(row.len() - cells.len());
        values.extend_from_slice(key);
        values.extend(cells.iter().zip(contents).map(|(cell, one)| without_write_times(cell, one)));
    }
    values
}

/// With a time to live, each value of a cell follows the time at which it was written.
fn without_write_times(cell: &Cell, contents: &Value) -> Value {
    let (Some(_), Value::List(items)) = (cell.ttl, contents) else { return contents.clone() };
    let mut items = items.to_vec();
    let length = cell.stride().max(2);
    items.chunks_exact_mut(length).for_each(|element| element[length - 2] = Value::Null);
    Value::List(items.into())
}
