//! Finds the rows of a sink that match an expected row (a *line*), whose cells can allow several
//! values.
//!
//! Such a cell is *open*, and any other *exact*. A cell with a `Pick` takes its value from one of
//! several rows that tie in an `ORDER BY`.

use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use hashbrown::HashTable;
use stormglass_api::value::Value;
use stormglass_sql_functions::cast;
use stormglass_sql_functions::types::SqlType;

use crate::cell::{Cell, Pick, Possible, hash_values};
use crate::line::Line;

pub(super) struct FoundRows<'a> {
    /// Distinct. Their order decides which of them an open line gets.
    rows: &'a [&'a Vec<Value>],
    /// Each row with its index.
    by_hash: HashTable<(&'a [Value], usize)>,
    types: &'a [SqlType],
    /// For each list of columns that was searched: the rows in the order of these columns.
    orders: BTreeMap<Vec<usize>, Rc<[usize]>>,
}

/// Indexes of rows, among which are all that fit a line.
#[derive(Clone)]
pub(super) struct Candidates {
    order: Rc<[usize]>,
    range: Range<usize>,
}

impl Candidates {
    pub(super) fn rows(&self) -> &[usize] {
        &self.order[self.range.clone()]
    }
}

/// Reverses the formatting of a number or a time. `None` for a type that cannot be read back.
fn unformatted(value: &Value, ty: SqlType) -> Option<Value> {
    match value {
        Value::Str(text) if !ty.is_text() && !ty.is_float() => {
            cast::parse(text.trim_end_matches('Z'), ty)
        }
        Value::Float(number) => Some(cast::from_float(*number, ty)),
        _ => Some(value.clone()),
    }
}

impl<'a> FoundRows<'a> {
    pub(super) fn new(rows: &'a [&'a Vec<Value>], types: &'a [SqlType]) -> Self {
        let hash = |(row, _): &(&[Value], usize)| hash_values(row.iter());
        let mut by_hash = HashTable::with_capacity(rows.len());
        for (at, row) in rows.iter().enumerate() {
            let entry = (row.as_slice(), at);
            by_hash.insert_unique(hash(&entry), entry, hash);
        }
        FoundRows { rows, by_hash, types, orders: BTreeMap::new() }
    }

    /// Returns the row that equals each of these exact lines.
    pub(super) fn positions(&self, lines: &[&Line]) -> Vec<Option<usize>> {
        let position = |line: &&Line| {
            let values = || line.cells.iter().filter_map(Cell::exact);
            let (_, index) =
                self.by_hash.find(hash_values(values()), |(row, _)| row.iter().eq(values()))?;
            Some(*index)
        };
        lines.iter().map(position).collect()
    }

    /// Whether any row fits these cells.
    pub(super) fn has(&mut self, cells: &[Cell]) -> bool {
        self.candidates(cells).rows().iter().any(|row| self.max_copies(*row, cells) > 0)
    }

    /// Returns a range of rows that includes all that fit. It is found by a binary search by the
    /// exact cells, and then by the bounds of one open cell.
    pub(super) fn candidates(&mut self, cells: &[Cell]) -> Candidates {
        let bounds = |column: usize| {
            let is_plain = self.types[column].is_integer() || self.types[column] == SqlType::Double;
            match cells[column].possible() {
                None => Some([cells[column].exact()?; 2]),
                Some(Possible::Between(_)) if !is_plain => None,
                _ => cells[column].bounds().filter(|_| !cells[column].is_nullable()),
            }
        };
        let (mut columns, open): (Vec<_>, Vec<_>) =
            (0..cells.len()).partition(|column| cells[*column].exact().is_some());
        columns.extend(open.into_iter().find(|column| bounds(*column).is_some()));
        let rows = self.rows;
        let values = |row: usize| columns.iter().filter_map(move |column| rows[row].get(*column));
        let limit =
            |side: usize| columns.iter().filter_map(move |column| Some(bounds(*column)?[side]));
        let order = self.orders.entry(columns.clone()).or_insert_with(|| {
            let mut order = Vec::from_iter(0..rows.len());
            order.sort_by(|a, b| values(*a).cmp(values(*b)));
            order.into()
        });
        let start = order.partition_point(|row| values(*row).lt(limit(0)));
        let end = order.partition_point(|row| values(*row).le(limit(1)));
        Candidates { order: order.clone(), range: start..end }
    }

    /// Returns how many copies of a row may be assigned to lines with these cells: 0 if it does not
    /// fit, the number of agreeing tied rows if the lines are positions of a tie, and otherwise
    /// `usize::MAX`.
    pub(super) fn max_copies(&self, row: usize, cells: &[Cell]) -> usize {
        let row = self.rows[row];
        let has_value = |column: usize| match cells[column].possible() {
            Some(Possible::Between(_)) => unformatted(&row[column], self.types[column])
                .is_none_or(|value| cells[column].contains(&value)),
            _ => cells[column].contains(&row[column]),
        };
        if row.len() != cells.len() || !(0..cells.len()).all(has_value) {
            return 0;
        }
        let picks = cells.iter().filter_map(Cell::pick);
        picks.map(|pick| agreeing_rows(pick, row, cells)).min().unwrap_or(usize::MAX)
    }
}

/// Returns the number of tied rows that agree with a row in all cells of one choice.
fn agreeing_rows(pick: &Pick, row: &[Value], cells: &[Cell]) -> usize {
    let is_same = |other: &&Pick| (other.tie, other.position) == (pick.tie, pick.position);
    let agrees = |tied_row: &usize| {
        let mut picks = cells.iter().map(|cell| cell.pick().filter(is_same)).zip(row);
        picks.all(|(other, value)| other.is_none_or(|other| other.by_row[*tied_row] == *value))
    };
    (0..pick.by_row.len()).filter(agrees).count()
}
