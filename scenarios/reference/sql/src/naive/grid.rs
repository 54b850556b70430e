//! A *grid* is an intermediate result of the reference evaluator: named columns and expected rows
//! (*lines*).
//!
//! A line has a cell per column. A cell can allow several values, and a line can be optional, where
//! the query does not determine the result.

use stormglass_sql_functions::column::Column;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_plan::binder::Scope;
use stormglass_sql_syntax::Ident;

use super::formula::{Formula, all_hold, eval_all};
use crate::cell::{Cell, NULL};
use crate::line::{Line, Truth};

#[derive(Clone, Debug, Default)]
pub(super) struct Grid {
    pub(super) scope: Scope,
    pub(super) lines: Vec<Line>,
    /// Whether the streaming form of this result may have emitted other rows and retracted them.
    pub(super) has_updates: bool,
}

impl Grid {
    pub(super) fn with_lines(&self, lines: Vec<Line>) -> Grid {
        Grid { scope: self.scope.clone(), lines, has_updates: self.has_updates }
    }

    pub(super) fn width(&self) -> usize {
        self.scope.0.len()
    }

    pub(super) fn columns(&self) -> impl Iterator<Item = &Column> {
        self.scope.0.iter().map(|(_, column)| column)
    }

    pub(super) fn column(&self, index: usize) -> &Column {
        let (_, column) = &self.scope.0[index];
        column
    }

    /// Names the table and its leading columns.
    pub(super) fn renamed(mut self, table: Option<&Ident>, names: &[Ident]) -> Grid {
        for (index, (qualifier, column)) in self.scope.0.iter_mut().enumerate() {
            *qualifier = table.map(|table| table.name.clone());
            if let Some(name) = names.get(index) {
                column.name.clone_from(&name.name);
            }
        }
        self
    }

    /// Declares a column without a name, and returns its index. The caller adds its cells.
    pub(super) fn declare(&mut self, ty: SqlType) -> usize {
        self.scope.0.push((None, Column::new("", ty)));
        self.width() - 1
    }

    /// Appends a column without a name, and returns its index.
    pub(super) fn append(&mut self, ty: SqlType, mut cell: impl FnMut(&Line) -> Cell) -> usize {
        let width = self.width();
        for line in &mut self.lines {
            // The columns of pending windows have no cells yet.
            let missing = width.saturating_sub(line.cells.len());
            line.cells.reserve_exact(missing + 1);
            line.cells.extend(std::iter::repeat_n(NULL, missing));
            line.cells.push(cell(line));
        }
        self.declare(ty)
    }

    /// Returns the column with the values of a formula, which is appended if there is none.
    pub(super) fn column_of(&mut self, formula: &Formula) -> usize {
        let appended = || self.append(formula.ty(), |line| formula.eval(&line.cells));
        formula.as_column().unwrap_or_else(appended)
    }

    pub(super) fn truncate(&mut self, width: usize) {
        self.scope.0.truncate(width);
        self.lines.iter_mut().for_each(|line| line.cells.truncate(width));
    }

    pub(super) fn filter(&mut self, conditions: &[Formula]) {
        let apply_conditions = |line: Line| {
            let truth = all_hold(conditions, &line.cells);
            line.provided(truth)
        };
        self.lines =
            std::mem::take(&mut self.lines).into_iter().filter_map(apply_conditions).collect();
    }

    /// Removes the lines whose event time an outer join has padded. No watermark releases them.
    pub(super) fn remove_timeless(&mut self, time: usize) {
        let require_time = |mut line: Line| {
            let has_time = Truth::is_not_null(&line.cells[time]);
            line.cells[time] = line.cells[time].without_null();
            line.provided(has_time)
        };
        self.lines = std::mem::take(&mut self.lines).into_iter().filter_map(require_time).collect();
    }

    pub(super) fn project(&mut self, formulas: &[Formula], scope: Scope) {
        for line in &mut self.lines {
            line.cells = eval_all(formulas, &line.cells);
        }
        self.scope = scope;
    }

    pub(super) fn forget_arrivals(&mut self) {
        self.lines.iter_mut().for_each(|line| line.arrival = None);
    }
}
