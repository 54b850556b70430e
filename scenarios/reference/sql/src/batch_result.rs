//! The batch result of a query: the set of final tables that its sink may have.
//!
//! A cell is *open* if the query allows several values for it, and a row is *certain* if it must
//! exist. To compare the result with a sink, `found_rows` finds the sink's rows that match each
//! expected row (a *line*), and `assignment` pairs lines with distinct rows.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use stormglass_api::component::ComponentError;
use stormglass_api::value::Value;
use stormglass_runner::difference::RowDifference;
use stormglass_sim::settings::SettingsError;
use stormglass_sql_functions::cast::{entries, format_value, list};
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_syntax::TextRange;

use self::assignment::Assignment;
use self::found_rows::FoundRows;
pub use crate::cell::OpenCause;
use crate::cell::{Cell, Origin, Possible};
use crate::line::Line;

mod assignment;
mod found_rows;

pub type Row = Vec<Value>;

/// The number of copies of each row. A retraction without its row counts -1.
pub type RowCounts = BTreeMap<Row, i64>;

/// Whether a `difference` misses a row that `table` does not have either.
pub fn misses_row_outside(difference: &RowCounts, table: &RowCounts) -> bool {
    difference.iter().any(|(row, copies)| *copies < 0 && !table.contains_key(row))
}

/// The result of a query over its whole input, as in Flink's batch mode. Cells and rows that the
/// query does not determine are *open*.
#[derive(Clone, Debug, Default)]
pub struct BatchResult {
    /// Formatted for the sink, except for the bounds of ranges.
    lines: Vec<Line>,
    types: Vec<SqlType>,
    /// The upsert key of the sink.
    key: Option<Vec<usize>>,
    pub losses: QueryLosses,
}

/// The values and rows that SQL's rules lose without an error, through overflow or the
/// `NOT NULL` enforcer. The batch result includes these losses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueryLosses {
    /// Number of sums of integers or decimals.
    pub sums: u64,
    /// The smallest factor by which one of them can grow within its type.
    pub headroom: Option<u128>,
    pub wrapped_sums: u64,
    /// Whether the query leaves it open which rows a sum has, and it wraps with some of them.
    pub has_unknown_wraps: bool,
    /// The call of the first one, and its value and remedy.
    pub first_sum: Option<(TextRange, String)>,
    /// The first other number that overflows at each place, whether or not the result needs it.
    pub overflows: Vec<Overflow>,
    /// Number of rows that such numbers alter, and one that does. Only if the user gives data.
    pub overflowed_rows: Option<(u64, Overflow)>,
    /// Whether the result has those rows only with the generated tables.
    pub overflow_needs_generated_rows: bool,
    /// Number of all rows of the result.
    pub rows: u64,
    /// Number of rows that the `NOT NULL` enforcer drops.
    pub null_rows: u64,
}

/// A number that does not fit its type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Overflow {
    pub location: TextRange,
    /// The calculation, and its result.
    pub problem: String,
}

/// Inclusive bounds of the wall clocks of a run, in milliseconds since 1970.
#[derive(Clone, Copy, Debug)]
pub struct ClockRange {
    pub first: i64,
    pub last: i64,
}

/// A part of a result that its query does not determine.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OpenPart {
    pub cause: OpenCause,
    pub location: TextRange,
    /// `None` if the existence of rows is undetermined.
    pub column: Option<usize>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum NoBatchResult {
    /// The query fails on a row that certainly exists.
    Fails(ComponentError),
    /// The evaluation cannot bound the rows of this part of the script.
    Unsupported(SettingsError),
}

impl From<ComponentError> for NoBatchResult {
    fn from(error: ComponentError) -> NoBatchResult {
        NoBatchResult::Fails(error)
    }
}

impl From<SettingsError> for NoBatchResult {
    fn from(error: SettingsError) -> NoBatchResult {
        NoBatchResult::Unsupported(error)
    }
}

impl fmt::Display for NoBatchResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NoBatchResult::Fails(error) => write!(f, "the query fails on the whole input: {error}"),
            NoBatchResult::Unsupported(error) => write!(f, "{}: {}", error.message, error.help),
        }
    }
}

fn formatted(value: &Value, ty: SqlType) -> Value {
    let mut value = value.clone();
    format_value(&mut value, ty);
    value
}

/// Returns a value in which the entries of all maps are sorted. Each engine has its own order.
pub fn sorted_maps(value: &Value, ty: SqlType) -> Value {
    match (value, ty) {
        (Value::List(_), SqlType::Map(&(key_type, item_type))) => {
            let entry =
                |(key, item)| list([sorted_maps(key, key_type), sorted_maps(item, item_type)]);
            list(BTreeSet::from_iter(entries(value).map(entry)))
        }
        (Value::List(items), SqlType::Array(_) | SqlType::Row(_)) => {
            list(items.iter().enumerate().map(|(at, item)| sorted_maps(item, ty.item_type(at))))
        }
        _ => value.clone(),
    }
}

fn format_cell(cell: &Cell, ty: SqlType) -> Cell {
    let mut cell = cell.map(&|value| Ok(formatted(value, ty))).unwrap_or_else(|| cell.clone());
    if let Cell::Open(open) = &mut cell
        && let Possible::Permutation(value) = &open.values
    {
        std::rc::Rc::make_mut(open).values = Possible::Permutation(formatted(value, ty));
    }
    cell
}

fn format_column(lines: &mut [Line], column: usize, ty: SqlType) {
    // Many lines can share one large set.
    let mut known = BTreeMap::new();
    for line in lines {
        match &mut line.cells[column] {
            Cell::Exact(value) => format_value(value, ty),
            open => {
                *open = known.entry(open.clone()).or_insert_with(|| format_cell(open, ty)).clone()
            }
        }
    }
}

/// Returns the error of an expression that decides whether a row exists, or a value of a row that
/// does exist.
fn failure(line: &Line) -> Option<String> {
    match &line.uncertainty {
        Some(uncertainty) => uncertainty.error.clone(),
        None => line.cells.iter().find_map(|cell| cell.origin()?.error.clone()),
    }
}

impl BatchResult {
    pub(crate) fn new(
        mut lines: Vec<Line>,
        types: Vec<SqlType>,
        key: Option<Vec<usize>>,
    ) -> Result<BatchResult, NoBatchResult> {
        if let Some(error) = lines.iter().find_map(failure) {
            return Err(ComponentError(error).into());
        }
        for (at, ty) in types.iter().enumerate().filter(|(_, ty)| !ty.is_integer() && !ty.is_text())
        {
            format_column(&mut lines, at, *ty);
        }
        Ok(BatchResult { lines, types, key, losses: QueryLosses::default() })
    }

    /// Counts the rows that differ from those of an evaluation that has `widened` each overflow.
    /// All do if that has failed.
    pub(crate) fn rows_altered(&self, widened: Option<&BatchResult>) -> u64 {
        let Some(widened) = widened else { return self.lines.len().max(1) as u64 };
        let counts = RowDifference::between(&widened.lines, &self.lines, |line| &line.cells)
            .counts(0, |_| ());
        // A sum wraps around to the same value, whether or not its terms have.
        let sums = widened.losses.wrapped_sums.saturating_sub(self.losses.wrapped_sums);
        sums.max(counts.changed + counts.repeated.max(counts.missing))
    }

    /// Prepares the comparison with rows that have [`sorted_maps`].
    pub fn sort_maps(&mut self) {
        let cells = self.lines.iter_mut().flat_map(|line| line.cells.iter_mut().zip(&self.types));
        for (cell, ty) in cells.filter(|(_, ty)| ty.is_nested()) {
            if let Some(sorted) = cell.map(&|value| Ok(sorted_maps(value, *ty))) {
                *cell = sorted;
            }
        }
    }

    /// Returns the rows that a sink has too often (positive) or lacks (negative). A keyed sink may
    /// have any one of the rows of a key. An open cell of a missing row shows one of its values, or
    /// null.
    pub fn difference(&self, found: &RowCounts) -> RowCounts {
        let present = found.iter().filter(|(_, copies)| **copies > 0);
        let (rows, copies): (Vec<&Row>, Vec<i64>) = present.unzip();
        let assignment = Assignment::new(&self.lines, FoundRows::new(&rows, &self.types), copies);
        let left_over = rows.iter().copied().zip(&assignment.surplus);
        let missing = match &self.key {
            None => assignment.missing,
            Some(key) => {
                let matched = left_over.clone().filter(|(_, surplus)| **surplus == 0);
                self.without_key_in(assignment.missing, key, matched.map(|(row, _)| row))
            }
        };
        let retracted = found.iter().filter(|(_, copies)| **copies < 0);
        let wrong = left_over.filter(|(_, surplus)| **surplus > 0).chain(retracted);
        let mut wrong: RowCounts = wrong.map(|(row, copies)| (row.clone(), *copies)).collect();
        for line in missing {
            // A null that stands for an unknown value must not cancel a surplus row.
            let copies = wrong.entry(self.example(line)).or_default();
            *copies -= i64::from(*copies <= 0);
        }
        wrong
    }

    /// Whether nothing is open, and the lines are these distinct rows with their copies. Unlike
    /// [`BatchResult::difference`], this needs no sorted table.
    pub fn is_exactly<'r>(&self, found: impl Iterator<Item = (&'r Row, i64)>) -> bool {
        if !self.is_exact() {
            return false;
        }
        let (rows, copies): (Vec<&Row>, Vec<i64>) = found.unzip();
        let assignment = Assignment::new(&self.lines, FoundRows::new(&rows, &self.types), copies);
        assignment.missing.is_empty() && assignment.surplus.iter().all(|copies| *copies == 0)
    }

    /// Returns one line for each key that none of the `rows` has.
    fn without_key_in<'a, 'r>(
        &self,
        mut lines: Vec<&'a Line>,
        key: &[usize],
        rows: impl Iterator<Item = &'r Row>,
    ) -> Vec<&'a Line> {
        let keys: BTreeSet<Row> =
            rows.map(|row| key.iter().map(|column| row[*column].clone()).collect()).collect();
        let (keys, types) =
            (Vec::from_iter(&keys), Vec::from_iter(key.iter().map(|column| self.types[*column])));
        let (mut held, mut seen) = (FoundRows::new(&keys, &types), BTreeSet::new());
        lines.retain(|line| seen.insert(line.cells_at(key)) && !held.has(&line.cells_at(key)));
        lines
    }

    /// Returns one row that a line allows, formatted for the sink.
    fn example(&self, line: &Line) -> Row {
        let value = |(cell, ty): (&Cell, &SqlType)| match cell.possible() {
            Some(Possible::Between(_)) => formatted(&cell.example(), *ty),
            _ => cell.example(),
        };
        line.cells.iter().zip(&self.types).map(value).collect()
    }

    /// Returns the rows that certainly exist, one per key, with an example for each open cell.
    pub fn rows(&self) -> Vec<Row> {
        let mut seen = BTreeSet::new();
        let is_first =
            |line: &&Line| self.key.as_ref().is_none_or(|key| seen.insert(line.cells_at(key)));
        let certain = self.lines.iter().filter(|line| line.is_certain());
        certain.filter(is_first).map(|line| self.example(line)).collect()
    }

    pub fn is_exact(&self) -> bool {
        self.lines.iter().all(Line::is_exact)
    }

    /// Returns the certain lines of each key of the sink. Lines that are certainly equal are one.
    fn by_key(&self, key: &[usize]) -> Vec<Vec<&Line>> {
        let (mut by_key, mut seen) = (BTreeMap::<Vec<Cell>, Vec<&Line>>::new(), BTreeSet::new());
        for line in self.lines.iter().filter(|line| line.is_certain()) {
            if line.origin_at(key).is_none() && (!line.is_exact() || seen.insert(&line.cells)) {
                by_key.entry(line.cells_at(key)).or_default().push(line);
            }
        }
        by_key.into_values().collect()
    }

    /// Returns the groups of several certain lines that share a key of the sink.
    fn rivals(&self) -> impl Iterator<Item = Vec<&Line>> {
        self.key.iter().flat_map(|key| self.by_key(key)).filter(|lines| lines.len() > 1)
    }

    /// Returns the rows of each key of the sink under which several rows certainly exist. Rows
    /// with open cells can have the same example.
    pub fn key_conflicts(&self) -> Vec<Vec<Row>> {
        self.rivals().map(|lines| lines.iter().map(|line| self.example(line)).collect()).collect()
    }

    /// Returns the rows that another row with the same key has overwritten, as missing copies.
    /// Among candidates with open cells, the one closest to the `found` row counts as the survivor.
    pub fn displaced_rows(&self, found: &RowCounts) -> RowCounts {
        let key_of =
            |row: &Row| Row::from_iter(self.key.iter().flatten().map(|at| row[*at].clone()));
        let survivor = BTreeMap::from_iter(found.keys().map(|row| (key_of(row), row)));
        let mut lost = RowCounts::new();
        for mut rivals in self.key_conflicts() {
            rivals.sort_by_key(|row| {
                survivor
                    .get(&key_of(row))
                    .map(|survivor| survivor.iter().zip(row).filter(|(a, b)| a != b).count())
            });
            rivals.into_iter().skip(1).for_each(|row| *lost.entry(row).or_default() -= 1);
        }
        lost
    }

    /// Returns the rows that a sink has only because the `NOT NULL` enforcer has dropped an update.
    pub fn stale_rows(&self, found: &RowCounts) -> RowCounts {
        let is_current = |line: &Line| {
            line.uncertainty
                .as_ref()
                .is_none_or(|uncertainty| uncertainty.cause != OpenCause::DroppedUpdate)
        };
        if self.lines.iter().all(is_current) {
            return RowCounts::new();
        }
        let mut current = self.clone();
        current.lines.retain(is_current);
        let (wrong, mut stale) = (self.difference(found), current.difference(found));
        stale.retain(|row, copies| *copies > 0 && !wrong.contains_key(row));
        stale
    }

    pub fn cell_count(&self) -> u64 {
        (self.lines.len() * self.types.len()) as u64
    }

    /// Returns the number of open cells. All cells of a row that may be absent count as open. So do
    /// the columns that differ between rows with the same sink key.
    pub fn open_cell_count(&self) -> u64 {
        let certain = self.lines.iter().filter(|line| line.is_certain());
        let exact = certain.flat_map(|line| &line.cells).filter_map(Cell::exact);
        let contested = self.rivals().map(|lines| {
            let differs = |column: &usize| {
                lines.iter().any(|line| line.cells[*column] != lines[0].cells[*column])
            };
            let exact_in =
                |column: usize| lines.iter().filter_map(|line| line.cells[column].exact()).count();
            (0..self.types.len()).filter(differs).map(exact_in).sum::<usize>()
        });
        self.cell_count() - (exact.count() - contested.sum::<usize>()) as u64
    }

    /// Returns the different reasons for open cells and rows.
    pub fn openings(&self) -> Vec<OpenPart> {
        let mut reasons = BTreeSet::new();
        for line in &self.lines {
            reasons.extend(line.uncertainty.iter().map(|origin| (None, origin)));
            let cells = line.cells.iter().enumerate();
            reasons.extend(cells.filter_map(|(index, cell)| Some((Some(index), cell.origin()?))));
        }
        let part = |(column, origin): (_, &Origin)| OpenPart {
            cause: origin.cause,
            location: origin.start..origin.end,
            column,
        };
        reasons.into_iter().map(part).collect()
    }
}
