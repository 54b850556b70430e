//! A *line* is an expected row of a batch result. Its cells can allow several values, and the row
//! is either *certain* to exist or optional.
//!
//! An `Origin` is the reason why something is undetermined, with its place in the script.

use std::ops::Range;

use stormglass_api::value::Value;

use crate::cell::{Cell, Origin};

/// Stands for at most one row of a table.
#[derive(Clone, Debug, Default)]
pub(crate) struct Line {
    pub(crate) cells: Vec<Cell>,
    /// The reason why the row may be absent; `None` if it is certain.
    pub(crate) uncertainty: Option<Origin>,
    /// `None` after an operator that can reorder rows.
    pub(crate) arrival: Option<Arrival>,
    /// For the version of a row: the times at which it is valid.
    pub(crate) validity: Option<Box<Range<i64>>>,
}

/// The position of a row in the order of arrival. Only positions in the same lane can be compared.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Arrival {
    pub(crate) lane: Lane,
    pub(crate) number: u32,
}

/// A sequence of records whose order is known.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Lane {
    /// All records of a schedule, numbered by their steps.
    Steps,
    Partition(u16),
    /// A single record of a queue, or the changes of the key that begins with this record.
    Record(u32),
}

/// Whether a condition is true: yes, no, or undetermined.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Truth {
    No,
    Maybe(Origin),
    Yes,
}

impl Truth {
    pub(crate) fn of_cell(condition: &Cell) -> Truth {
        match condition.contains(&Value::Bool(true)) {
            true => Truth::unless(condition.origin()),
            false => Truth::No,
        }
    }

    /// Returns `Yes`, or `Maybe` if there is a reason for uncertainty.
    pub(crate) fn unless(uncertainty: Option<&Origin>) -> Truth {
        uncertainty.cloned().map_or(Truth::Yes, Truth::Maybe)
    }

    pub(crate) fn is_not_null(cell: &Cell) -> Truth {
        match cell.is_null() {
            true => Truth::No,
            false => Truth::unless(cell.origin().filter(|_| cell.is_nullable())),
        }
    }

    pub(crate) fn and(self, other: Truth) -> Truth {
        match (self, other) {
            (Truth::No, _) | (_, Truth::No) => Truth::No,
            (Truth::Yes, truth) | (truth, Truth::Yes) => truth,
            (Truth::Maybe(a), Truth::Maybe(b)) => Truth::Maybe(a.max(b)),
        }
    }

    pub(crate) fn or(self, other: Truth) -> Truth {
        self.negated().and(other.negated()).negated()
    }

    pub(crate) fn negated(self) -> Truth {
        match self {
            Truth::No => Truth::Yes,
            Truth::Yes => Truth::No,
            maybe => maybe,
        }
    }

    pub(crate) fn uncertainty(&self) -> Option<&Origin> {
        if let Truth::Maybe(origin) = self { Some(origin) } else { None }
    }
}

impl Line {
    pub(crate) fn new(cells: Vec<Cell>) -> Line {
        Line { cells, ..Line::default() }
    }

    pub(crate) fn exact(values: &[Value]) -> Line {
        Line::new(values.iter().cloned().map(Cell::Exact).collect())
    }

    /// Returns a certain line that covers each of `lines`, which must not be empty.
    pub(crate) fn merged<'a>(lines: impl IntoIterator<Item = &'a Line>, origin: &Origin) -> Line {
        let lines = Vec::from_iter(lines);
        let column = |at| Cell::union(lines.iter().map(|line| &line.cells[at]), origin);
        Line::new((0..lines[0].cells.len()).map(column).collect())
    }

    /// Merges alternative lists of lines, position by position. A position is certain only if it is
    /// certain in every list.
    pub(crate) fn of_any_list(lists: &[Vec<Line>], origin: &Origin) -> Vec<Line> {
        let line = |position: usize| {
            let line = Line::merged(lists.iter().filter_map(|lines| lines.get(position)), origin);
            let is_certain =
                lists.iter().all(|lines| lines.get(position).is_some_and(Line::is_certain));
            if is_certain { line } else { line.with_uncertainty(origin) }
        };
        (0..lists.iter().map(Vec::len).max().unwrap_or(0)).map(line).collect()
    }

    pub(crate) fn is_certain(&self) -> bool {
        self.uncertainty.is_none()
    }

    pub(crate) fn exists(&self) -> Truth {
        Truth::unless(self.uncertainty.as_ref())
    }

    pub(crate) fn any_exists(lines: &[Line]) -> Truth {
        match lines.iter().any(Line::is_certain) {
            true => Truth::Yes,
            false => lines.iter().map(Line::exists).fold(Truth::No, Truth::or),
        }
    }

    /// Applies a filter: returns the line, made optional if the condition is undetermined, or
    /// `None` if it is false.
    pub(crate) fn provided(self, condition: Truth) -> Option<Line> {
        match condition {
            Truth::No => None,
            Truth::Maybe(origin) => Some(self.with_uncertainty(&origin)),
            Truth::Yes => Some(self),
        }
    }

    pub(crate) fn with_uncertainty(self, origin: &Origin) -> Line {
        Line { uncertainty: self.uncertainty.max(Some(origin.clone())), ..self }
    }

    pub(crate) fn valid(self, times: Range<i64>) -> Line {
        Line { validity: Some(Box::new(times)), ..self }
    }

    /// Returns a copy with more cells.
    pub(crate) fn extended(&self, more: &[Cell]) -> Line {
        let cells = [&self.cells, more].concat();
        Line { cells, uncertainty: self.uncertainty.clone(), arrival: self.arrival, validity: None }
    }

    pub(crate) fn cells_at(&self, columns: &[usize]) -> Vec<Cell> {
        columns.iter().map(|at| self.cells[*at].clone()).collect()
    }

    /// Returns the reason why one of the columns is open.
    pub(crate) fn origin_at(&self, columns: &[usize]) -> Option<&Origin> {
        columns.iter().filter_map(|at| self.cells[*at].origin()).max()
    }

    pub(crate) fn is_exact(&self) -> bool {
        self.is_certain() && self.cells.iter().all(|cell| cell.exact().is_some())
    }
}
