//! Learns the fields of a sink on which runs without faults agree.
//!
//! A field is left out if its values differ between two seeds, or if it copies the clock. If even
//! the number of rows differs, the sink is *unstable*.

use std::collections::BTreeSet;
use std::sync::Arc;

use stormglass_api::topology::Component;
use stormglass_api::value::Value;
use stormglass_inputs::rows::{PublishedRow, RowField};
use stormglass_runner::difference::RowDifference;
use stormglass_sim::time::Instant;

use super::fault_free::{FaultFreeRun, RunsOfJob, Schedule};
use super::running_totals::TotalingBolt;
use crate::outcome::rows::SinkRows;
use crate::run::Setup;
use crate::run::inspect::steps;

/// The further seeds from which the stable fields are learned.
pub(super) const SEEDS: [u64; 3] = [1, 2, 3];
/// Relative difference up to which two floats are equal. A sum depends on the order of its terms.
const ROUNDING: f64 = 1e-6;

/// The final table of a sink without faults, as far as all such runs agree on it.
#[derive(Clone, Debug)]
pub struct StableTable {
    /// The name of the sink.
    pub sink: String,
    /// Whether the runs disagree on the number of rows, so that none is known.
    pub is_unstable: bool,
    /// The names of the fields that are left out.
    pub left_out: Vec<String>,
    /// For those that are running totals: each key with its last value. Only snapshots learn them.
    pub last_values: Vec<PublishedRow>,
    /// The other fields.
    fields: Arc<[RowField]>,
    /// The rows of the first run, with all fields.
    rows: Vec<PublishedRow>,
}

impl FaultFreeRun {
    pub(super) fn table(&self, sink: &str) -> Vec<PublishedRow> {
        self.rows.iter().find(|rows| rows.sink == sink).map_or(Vec::new(), SinkRows::table)
    }

    pub(super) fn added_rows(&self, sink: &str) -> Vec<PublishedRow> {
        self.rows.iter().find(|rows| rows.sink == sink).map_or(Vec::new(), SinkRows::added_rows)
    }
}

impl StableTable {
    /// Starts with all fields of the first run.
    pub(super) fn new(sink: &SinkRows) -> StableTable {
        let rows = sink.table();
        let fields = if rows.is_empty() { sink.fields.clone() } else { RowField::union(&rows) };
        let sink = sink.sink.clone();
        StableTable {
            sink,
            is_unstable: false,
            left_out: Vec::new(),
            last_values: Vec::new(),
            fields: fields.into(),
            rows,
        }
    }

    /// Returns the rows without the fields that are left out, sorted.
    pub fn rows(&self) -> Vec<PublishedRow> {
        if self.left_out.is_empty() {
            return self.rows.clone();
        }
        let mut rows = Vec::from_iter(self.rows.iter().map(|row| row.with_fields(&self.fields)));
        rows.sort();
        rows
    }

    pub(super) fn len(&self) -> u64 {
        self.rows.len() as u64
    }

    pub(super) fn leave_out(&mut self, name: &str) {
        if self.fields.iter().any(|field| field.name == name) {
            self.fields = self.fields.iter().filter(|field| field.name != name).cloned().collect();
            self.left_out.push(name.into());
        }
    }

    /// Compares the stable fields of a table with those of the first run.
    pub(super) fn difference(&self, found: &[PublishedRow]) -> RowDifference<PublishedRow> {
        if self.rows == found {
            return RowDifference::default();
        }
        // A member of a JSON object can appear only after a fault.
        let fields = self.fields.iter().cloned().chain(self.new_fields(found)).collect();
        let compared = |row: &PublishedRow| row.with_fields(&fields).values;
        let mut difference = RowDifference::between(&self.rows, found, |row| compared(row));
        let mut surplus = Vec::from_iter(difference.surplus().map(|row| compared(row)));
        surplus.sort();
        let missing = difference.missing.iter().map(|row| compared(row));
        let is_rounding = missing.len() == surplus.len()
            && missing.zip(&surplus).all(|(one, other)| are_close(&one, other));
        if is_rounding {
            difference = RowDifference::default();
        }
        difference.map(|row| PublishedRow::clone(row))
    }

    /// Leaves out the fields in which the run of another seed differs.
    pub(super) fn learn_from_seed(&mut self, runs: &RunsOfJob<'_>, seed: u64) {
        let other = runs.get(Schedule::Seed(seed));
        let rows = other.table(&self.sink);
        if !other.is_comparable || self.difference(&rows).is_empty() {
            return;
        }
        if rows.len() != self.rows.len() {
            self.is_unstable = true;
            return;
        }
        let new_fields = self.new_fields(&rows);
        self.left_out.extend(new_fields.into_iter().map(|field| field.name));
        for name in self.names() {
            let [mut ours, mut theirs] =
                [&self.rows, &rows].map(|rows| Vec::from_iter(column(rows, &name)));
            ours.sort();
            theirs.sort();
            if !are_close(&ours, &theirs) {
                self.leave_out(&name);
            }
        }
        // Each field has the same values, but in other rows. Identifiers tend to come first.
        while !self.difference(&rows).is_empty() {
            let names = self.names();
            let suffices = |name: &&String| {
                let mut without = self.clone();
                without.leave_out(name);
                without.difference(&rows).is_empty()
            };
            let name = names.iter().rfind(suffices).or(names.last());
            self.leave_out(name.expect("without fields, equally many rows are equal"));
        }
    }

    /// Leaves out the fields that copy the clock: each day gives them other values. A comparison of
    /// the clock with the time of a record has the same result on both later days.
    pub(super) fn learn_from_clock(&mut self, runs: &RunsOfJob<'_>) {
        let mut copies = self.names();
        let mut earlier = self.rows.clone();
        for days in [1, 2] {
            if copies.is_empty() {
                return;
            }
            let later = runs.get(Schedule::DaysLater(days)).table(&self.sink);
            copies.retain(|name| {
                let [old, new] =
                    [&earlier, &later].map(|rows| BTreeSet::from_iter(column(rows, name)));
                later.len() == earlier.len() && old != new
            });
            earlier = later;
        }
        copies.iter().for_each(|name| self.leave_out(name));
    }

    /// Leaves out the running totals that another order of partitions changes, and keeps their last
    /// values. Whether a few seeds reorder records depends on the number of tasks.
    fn learn_running_totals(&mut self, runs: &RunsOfJob<'_>, sink: &Component) {
        let setup = runs.setup;
        let orders = [0, 1].map(|order| steps::rows_of(setup, sink, order, 1));
        let reordered = match orders {
            [Some(first), Some(second)] if self.difference(&first).is_empty() => Some(second),
            _ => None,
        };
        for bolt in TotalingBolt::all_before(runs, sink) {
            if let Some(rows) = reordered.as_ref().filter(|rows| rows.len() == self.rows.len())
                && !self.difference(rows).is_empty()
                && bolt.is_timeless(Instant::ZERO + setup.input_duration())
            {
                bolt.leave_out_totals(self, rows);
            }
            for name in &self.left_out {
                if reordered.as_ref().is_none_or(|rows| bolt.unreached(name, rows).is_empty()) {
                    self.last_values.extend(bolt.last_values(name));
                }
            }
        }
        self.left_out.sort();
        self.last_values.sort_by_cached_key(PublishedRow::json);
    }

    /// Returns the fields of other rows that the first run lacks.
    fn new_fields(&self, rows: &[PublishedRow]) -> Vec<RowField> {
        let mut fields = RowField::union(rows);
        let names = self.names();
        fields.retain(|field| !names.contains(&field.name) && !self.left_out.contains(&field.name));
        fields
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.fields.iter().map(|field| field.name.clone()).collect()
    }
}

pub(super) fn column<'a>(
    rows: &'a [PublishedRow],
    name: &'a str,
) -> impl Iterator<Item = Value> + 'a {
    rows.iter().map(move |row| row.get(name).cloned().unwrap_or(Value::Null))
}

/// Whether two lists of values are equal, apart from the rounding of floats.
pub(super) fn are_close(one: &[Value], other: &[Value]) -> bool {
    let is_close = |pair: (&Value, &Value)| match pair {
        (Value::Float(a), Value::Float(b)) if (a - b).abs() <= a.abs() * ROUNDING => true,
        (Value::List(a), Value::List(b)) => are_close(a, b),
        (a, b) => a == b,
    };
    one.len() == other.len() && one.iter().zip(other).all(is_close)
}

impl Setup {
    /// Returns the rows of each sink on which runs without faults agree. They change only with the
    /// job's behaviour. Returns `None` if the job has no such runs, or they do not finish.
    pub fn stable_tables(&self) -> Option<Vec<StableTable>> {
        // The tables of submitted jobs are not learned.
        let runs = RunsOfJob::of(self).filter(|_| self.submitted.is_empty())?;
        let first = runs.get(Schedule::FIRST);
        if !first.is_comparable {
            return None;
        }
        let learn = |sink: &SinkRows| {
            let mut table = StableTable::new(sink);
            let result = first.results.iter().find(|result| result.sink == sink.sink);
            let is_exact = self.topology.is_sql() && result.is_some_and(|sql| sql.open_cells == 0);
            if !is_exact {
                SEEDS.iter().for_each(|seed| table.learn_from_seed(&runs, *seed));
                table.learn_from_clock(&runs);
            }
            if let Some(sink) = self.topology.find(&sink.sink).filter(|_| !self.topology.is_sql()) {
                table.learn_running_totals(&runs, sink);
            }
            table
        };
        Some(first.rows.iter().map(learn).collect())
    }
}
