//! Converts the state of an old bolt for a new one by field position, as Flink does when it
//! deserializes the bytes.
//!
//! A bolt of the built-in engine keeps the state of a key in named cells. Its `BoltLayout` says
//! which of those values Flink would store, and in which order.

use std::collections::BTreeMap;

use stormglass_api::state::cell::{Cell, CellKind};
use stormglass_api::value::Value;
use stormglass_sim::time::Span;
use stormglass_sql_functions::cast::list;
use stormglass_sql_operators::bolt::pack_row;
use stormglass_sql_operators::join::interval;
use stormglass_sql_operators::over;
use stormglass_sql_operators::sort::compare_rows;
use stormglass_sql_operators::state::SqlCell;
use stormglass_sql_operators::state::paged_rows::{PagedRows, rows_in};
use stormglass_sql_operators::state::row_index::first_rows;
use stormglass_sql_operators::state::ties::TIE_SUFFIX;

use super::graph::BoltLayout;

/// A key with the values of its cells.
pub(super) type KeyState = (Vec<Value>, Vec<Value>);

/// Two bolts whose states have the same names and types in Flink.
pub(super) struct StateTransfer<'a> {
    pub(super) old: &'a BoltLayout,
    pub(super) old_cells: &'a [Cell],
    pub(super) new: &'a BoltLayout,
    pub(super) new_cells: &'a [Cell],
    /// The wall clock at the stop and at the restore, in nanoseconds.
    pub(super) stopped_at: i64,
    pub(super) restored_at: i64,
}

fn int(value: &Value) -> i64 {
    value.as_int().unwrap_or(0)
}

/// Packs rows into the paged list in which a bolt stores many rows.
fn paged(rows: impl Iterator<Item = Vec<Value>>) -> Value {
    let mut pages = Vec::new();
    for row in rows {
        let mut rows = PagedRows { pages: &mut pages, width: row.len() };
        rows.insert(rows.end(), &row);
    }
    list(pages)
}

fn nanos(ttl: Option<Span>) -> i64 {
    ttl.map_or(0, |ttl| ttl.0 as i64)
}

impl<'a> StateTransfer<'a> {
    /// Returns the transfer that keeps the meaning of a state, and only drops caches and indexes.
    pub(super) fn to_itself(layout: &'a BoltLayout, cells: &'a [Cell], now: i64) -> Self {
        StateTransfer {
            old: layout,
            old_cells: cells,
            new: layout,
            new_cells: cells,
            stopped_at: now,
            restored_at: now,
        }
    }

    /// Whether the bolts store their state in the same way.
    pub(super) fn is_possible(&self) -> bool {
        let first = |cells: &[Cell]| cells.first().map(|cell| (cell.name, cell.kind));
        first(self.old_cells) == first(self.new_cells) && self.old.rows.len() == self.new.rows.len()
    }

    /// Returns the old column for each column of a new row. Columns that Flink stores are matched
    /// by position, and those that only our bolt stores by their meaning.
    fn columns(&self, side: usize) -> Vec<Option<usize>> {
        let ((old, old_stored), (new, stored)) = (&self.old.rows[side], &self.new.rows[side]);
        let source = |at: usize| match stored.iter().position(|other| *other == at) {
            Some(field) => old_stored.get(field).copied(),
            None if old.get(at) == Some(&new[at]) => Some(at),
            None => old.iter().position(|other| *other == new[at]),
        };
        (0..new.len()).map(source).collect()
    }

    /// Converts the rows that are nested in `depth` lists. Other values stay.
    fn rows(&self, side: usize, value: &Value, depth: u8) -> Value {
        let Value::List(items) = value else { return value.clone() };
        if depth > 0 {
            return list(items.iter().map(|item| self.rows(side, item, depth - 1)));
        }
        let values = self.columns(side).into_iter().map(|at| items.get(at?).cloned());
        list(values.map(|value| value.unwrap_or(Value::Null)))
    }

    /// Converts consecutive rows, each of which follows `prefix` other values.
    fn flat_rows(&self, side: usize, values: &[Value], prefix: usize) -> Vec<Value> {
        let convert = |entry: &[Value]| {
            [&entry[..prefix], self.rows(side, &pack_row(&entry[prefix..]), 0).items()].concat()
        };
        values.chunks(prefix + self.old.rows[side].0.len()).flat_map(convert).collect()
    }

    /// Converts the rows in pages, or those of a top-N's `index` if it has any, and sorts them.
    /// Returns each as a list.
    fn paged_rows(&self, pages: &Value, index: &[Value]) -> Vec<Value> {
        let width = self.old.rows[0].0.len();
        let indexed = first_rows(index, width, &self.old.order, usize::MAX);
        let rows = rows_in(pages.items(), width).filter(|_| index.is_empty());
        let rows = rows.chain(indexed.into_iter().map(|(row, _)| row));
        let mut rows = Vec::from_iter(rows.map(|row| self.rows(0, &pack_row(row), 0)));
        rows.sort_by(|a, b| compare_rows(&self.new.order, a.items(), b.items()));
        rows
    }

    /// Converts a list whose accumulators follow its number of rows, which is at `count_at`.
    fn summary(&self, value: &Value, count_at: usize) -> Value {
        let (head, states) = value.items().split_at(count_at + 1);
        let states = self.old.accumulators.convert(&self.new.accumulators, &head[count_at], states);
        list(head.iter().cloned().chain(states))
    }

    /// Converts a cell. Only the new time to live counts, from the last write. An entry without a
    /// time gets that of the restore.
    fn cell(&self, cell: &Cell, saved: &[Value]) -> Value {
        use SqlCell::*;
        let (old, new, now) = (self.old, self.new, self.restored_at);
        let known = SqlCell::of(cell);
        let side = usize::from(matches!(known, Some(Right | RightBuffer | Versions)));
        let named = |name| self.old_cells.iter().zip(saved).find(|(cell, _)| cell.name == name);
        let index = named(AllRows.name()).map_or(&[][..], |(_, value)| value.items());
        // A cell that the old bolt lacks is empty, unless it must be built for a new time to live.
        let Some((old_cell, value)) = named(cell.name) else {
            return match known {
                Some(Expires) => now.saturating_add(nanos(new.ttl)).into(),
                Some(SortValues) => {
                    let rows = self.paged_rows(&saved[0], index);
                    let deadline = now.saturating_add(nanos(new.ttl));
                    let ties = rows
                        .chunk_by(|a, b| compare_rows(&new.order, a.items(), b.items()).is_eq());
                    paged(ties.map(|tie| {
                        [tie[0].items(), &[Value::Int(tie.len() as i64), deadline.into()]].concat()
                    }))
                }
                _ => Value::Null,
            };
        };
        let renewed =
            |deadline: &Value| int(deadline).saturating_add(nanos(new.ttl) - nanos(old.ttl)).into();
        let Some(known) = known.filter(|_| *value != Value::Null) else { return value.clone() };
        match known {
            Expires => renewed(value),
            Values => {
                list(value.items().chunks(2).flat_map(|pair| [pair[0].clone(), renewed(&pair[1])]))
            }
            Group => self.summary(value, 0),
            // Each slice is a list until `convert` has found its series.
            Slices => {
                // A slice has its end, its number of rows, and the accumulators.
                let slices = value.items().chunks(2 + old.accumulators.call_count());
                list(slices.map(|slice| self.summary(&pack_row(slice), 1)))
            }
            Row => self.rows(0, value, 0),
            Open => self.rows(0, value, 2),
            Seen => {
                // Each row follows its time.
                let (header, rows) = value.items().split_at(over::HEADER);
                let mut values = [header, &self.flat_rows(0, rows, 1)].concat();
                let (row_count, states) = (&values[0], values[2].items());
                values[2] = list(old.accumulators.convert(&new.accumulators, row_count, states));
                list(values)
            }
            LeftBuffer | RightBuffer => list(self.flat_rows(side, value.items(), interval::PREFIX)),
            Ranked | Pending => {
                paged(self.paged_rows(value, index).iter().map(|row| row.items().to_vec()))
            }
            SortValues => {
                let width = old.rows[0].0.len();
                let convert = |tie: &[Value]| {
                    let row = self.rows(0, &pack_row(&tie[..width]), 0);
                    [row.items(), &[tie[width].clone(), renewed(&tie[width + 1])]].concat()
                };
                let mut ties =
                    Vec::from_iter(rows_in(value.items(), width + TIE_SUFFIX).map(convert));
                ties.sort_by(|a, b| compare_rows(&new.order, a, b));
                paged(ties.into_iter())
            }
            AllRows | Cache => Value::Null,
            Left | Right if cell.kind == CellKind::Map => {
                // An entry begins with the row. With a time to live, the time of its write follows.
                let entry = |stored: &[Value]| {
                    let written =
                        cell.ttl.map(|_| old_cell.ttl.map_or(now, |_| int(&stored[1])).into());
                    let head = [self.rows(side, &stored[0], 0)].into_iter().chain(written);
                    head.chain(stored.last().cloned()).collect::<Vec<_>>()
                };
                let mut entries: Vec<_> =
                    value.items().chunks(old_cell.stride()).map(entry).collect();
                entries.sort();
                list(entries.concat())
            }
            Left | Right | Versions | Waiting | Rows => {
                let mut rows = self.rows(side, value, 1).items().to_vec();
                rows.sort_by(|a, b| compare_rows(&new.order, a.items(), b.items()));
                list(rows)
            }
            LeftCleanup => value.clone(),
        }
    }

    /// Converts the state of one key. Window slices can yield several keys, or none.
    pub(super) fn convert(&self, (key, saved): &KeyState) -> Vec<KeyState> {
        let StateTransfer { old, new, .. } = self;
        let value = |(at, field): (usize, &Option<usize>)| {
            let from = field.and_then(|_| old.key.iter().position(|other| other == field));
            key.get(from.unwrap_or(at)).cloned().unwrap_or(Value::Null)
        };
        let key: Vec<Value> = match new.key.is_empty() {
            true => key.clone(),
            false => new.key.iter().enumerate().map(value).collect(),
        };
        let cells: Vec<Value> = self.new_cells.iter().map(|cell| self.cell(cell, saved)).collect();
        let (Some(old_slicing), Some(new_slicing)) = (&old.slicing, &new.slicing) else {
            return vec![(key, cells)];
        };
        // Flink finds a slice by its end, so those off the new grid form series of their own. Each
        // gets a longer key, which no row has.
        let (all_slices, next_end) = (cells[0].items(), int(&cells[1]));
        let end = |slice: &Value| int(&slice.items()[0]);
        let phase =
            |end: i64| (end - new_slicing.windows.offset).rem_euclid(new_slicing.windows.step);
        let mut series = BTreeMap::<i64, Vec<Value>>::new();
        for slice in all_slices.iter().filter(|slice| old_slicing.last_end(end(slice)) >= next_end)
        {
            series.entry(phase(end(slice))).or_default().push(slice.clone());
        }
        let state = |(own_phase, slices): (i64, Vec<Value>)| {
            let ends = slices.iter().map(end).chain([next_end]);
            let first_end = ends.filter(|end| *end >= next_end && phase(*end) == own_phase).min();
            let timer = first_end.map(|end| new_slicing.deadline(end));
            let [first_end, timer] =
                [first_end, timer].map(|time| time.map_or(Value::Null, Value::Int));
            let key =
                key.iter().cloned().chain((own_phase != 0).then(|| own_phase.into())).collect();
            let slices = list(slices.iter().flat_map(Value::items).cloned());
            let merged_cache = Value::Null;
            (key, vec![slices, first_end, merged_cache, timer])
        };
        series.into_iter().map(state).collect()
    }

    /// Whether a converted key has state that expires between the stop and the restore.
    pub(super) fn expires(&self, (_, values): &KeyState) -> bool {
        let is_missed = |deadline: i64| self.stopped_at < deadline && deadline <= self.restored_at;
        self.new_cells.iter().zip(values).any(|(cell, value)| match cell.ttl {
            Some(ttl) => (value.items().chunks(cell.stride()))
                .any(|entry| is_missed(int(&entry[1]).saturating_add_unsigned(ttl.after.0))),
            None if SqlCell::of(cell) == Some(SqlCell::SortValues) => {
                let mut ties = rows_in(value.items(), self.new.rows[0].0.len() + TIE_SUFFIX);
                ties.any(|tie| is_missed(int(&tie[tie.len() - 1])))
            }
            None => SqlCell::of(cell) == Some(SqlCell::Expires) && is_missed(int(value)),
        })
    }
}
