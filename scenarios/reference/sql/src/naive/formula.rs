//! Evaluates scalar expressions over cells that may allow several values (*open* cells).
//!
//! Part of the reference evaluator. A formula evaluates exact cells directly, tries every
//! combination of values if there are few, and otherwise computes with bounds (see `ranges`).

use std::cell::RefCell;

use smallvec::SmallVec;
use stormglass_api::value::Value;
use stormglass_sql_functions::environment::Reading;
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_syntax::TextRange;

use super::ranges::WideCall;
use crate::batch_result::{ClockRange, Overflow};
use crate::cell::{Cell, NULL, OpenCause, Origin, Possible, combinations};
use crate::line::Truth;
use crate::overflow::{self, OnOverflow};

/// A bound expression, prepared for evaluation over cells.
#[derive(Clone, Debug)]
pub(super) struct Formula {
    /// Refers to columns by their position in `columns`.
    expression: Expression,
    pub(super) columns: Vec<usize>,
    is_deterministic: bool,
    location: TextRange,
    clock: Option<ClockRange>,
    /// The parts of `expression` that can overflow.
    risky_calls: Vec<Expression>,
    on_overflow: OnOverflow,
}

pub(super) fn clock_reading(clock: Option<ClockRange>, origin: &Origin) -> Cell {
    match clock {
        Some(ClockRange { first, last }) => Cell::between(first, last, origin),
        None => Cell::open(Possible::Any, origin),
    }
}

pub(super) fn eval_all(formulas: &[Formula], cells: &[Cell]) -> Vec<Cell> {
    formulas.iter().map(|formula| formula.eval(cells)).collect()
}

pub(super) fn all_hold(conditions: &[Formula], cells: &[Cell]) -> Truth {
    conditions.iter().fold(Truth::Yes, |before, condition| match before {
        Truth::No => Truth::No,
        _ => before.and(Truth::of_cell(&condition.eval(cells))),
    })
}

impl Formula {
    pub(super) fn new(
        expression: &Expression,
        location: &TextRange,
        clock: Option<ClockRange>,
        on_overflow: OnOverflow,
    ) -> Formula {
        let columns = RefCell::new(Vec::new());
        let expression = expression.remap_columns(&|column| {
            let mut columns = columns.borrow_mut();
            columns.iter().position(|known| *known == column).unwrap_or_else(|| {
                columns.push(column);
                columns.len() - 1
            })
        });
        let is_deterministic = expression.is_deterministic();
        let risky_calls = match &on_overflow {
            OnOverflow::Widen { except: Some(except) } if except == location => Vec::new(),
            _ => on_overflow.risky_calls(&expression),
        };
        Formula {
            risky_calls,
            on_overflow,
            expression,
            columns: columns.take(),
            is_deterministic,
            location: location.clone(),
            clock,
        }
    }

    pub(super) fn ty(&self) -> SqlType {
        self.expression.ty
    }

    pub(super) fn as_column(&self) -> Option<usize> {
        self.expression.as_column().map(|at| self.columns[at])
    }

    pub(super) fn as_literal(&self) -> Option<&Value> {
        self.expression.as_literal()
    }

    pub(super) fn eval(&self, cells: &[Cell]) -> Cell {
        if let Some(at) = self.as_column() {
            return cells[at].clone();
        }
        let cell = self.eval_as(&self.expression, cells);
        if self.risky_calls.is_empty() {
            return cell;
        }
        let OnOverflow::Note(losses) = &self.on_overflow else {
            return self.eval_widened(cells).map_or(cell, |(widened, _)| widened);
        };
        if losses.borrow().overflows.iter().all(|known| known.location != self.location)
            && let Some((widened, problem)) = self.eval_widened(cells)
            && widened != cell
        {
            let location = self.location.clone();
            losses.borrow_mut().overflows.push(Overflow { location, problem });
        }
        cell
    }

    /// Returns the result without overflows, and describes the first; `None` if there is none.
    fn eval_widened(&self, cells: &[Cell]) -> Option<(Cell, String)> {
        let read = || self.columns.iter().map(|at| &cells[*at]);
        if let Some(origin) = read().filter_map(Cell::origin).max()
            && self.is_deterministic
            && let Some(rows) = combinations(&Vec::from_iter(read().cloned()))
        {
            let mut problems = Vec::new();
            let values = rows.iter().filter_map(|row| {
                overflow::widen(&self.expression, row, &mut problems).eval(row).ok()
            });
            let widened = Cell::one_of(values.collect(), origin);
            return Some((widened, problems.into_iter().next()?));
        }
        // Nothing overflows on a null, so it stands for a cell with too many values.
        let value = |cell: &Cell| cell.exact().cloned().unwrap_or(Value::Null);
        let row: SmallVec<Value, 4> = read().map(value).collect();
        self.risky_calls.iter().find_map(|call| overflow::find(call, &row))?;
        let mut problems = Vec::new();
        let widened = overflow::widen(&self.expression, &row, &mut problems);
        Some((self.eval_as(&widened, cells), problems.into_iter().next()?))
    }

    /// Evaluates the formula's expression, or a variant of it with the same columns.
    fn eval_as(&self, expression: &Expression, cells: &[Cell]) -> Cell {
        let read = || self.columns.iter().map(|at| &cells[*at]);
        let values: SmallVec<Value, 4> = read().map_while(|cell| cell.exact().cloned()).collect();
        if self.is_deterministic && values.len() == self.columns.len() {
            return self.eval_exact(expression, &values);
        }
        let read = Vec::from_iter(read().cloned());
        let listed = self.is_deterministic.then(|| self.try_choices(expression, &read));
        listed.flatten().unwrap_or_else(|| self.eval_parts(expression, &read))
    }

    fn eval_exact(&self, expression: &Expression, values: &[Value]) -> Cell {
        expression
            .eval(values)
            .map_or_else(|error| Cell::failed(error, &self.location), Cell::Exact)
    }

    /// Evaluates an expression for each combination of the cells' values, if there are few.
    /// Combinations on which it fails are left out: a job that finishes cannot have seen them.
    fn try_choices(&self, expression: &Expression, cells: &[Cell]) -> Option<Cell> {
        let rows = combinations(cells)?;
        let Some(origin) = cells.iter().filter_map(Cell::origin).max() else {
            return Some(self.eval_exact(expression, &rows[0]));
        };
        if let [only] = cells
            && let Some(cell) = only.map(&|value| expression.eval(std::slice::from_ref(value)))
        {
            return Some(cell);
        }
        Some(Cell::one_of(
            rows.iter().filter_map(|row| expression.eval(row).ok()).collect(),
            origin,
        ))
    }

    /// Evaluates an expression from the cells of its operands.
    fn eval_parts(&self, expression: &Expression, cells: &[Cell]) -> Cell {
        let (operation, args) = match &expression.node {
            Node::Column(at) => return cells[*at].clone(),
            Node::Call(operation, args) => (operation, args),
            _ => return self.eval_exact(expression, &[]),
        };
        let operands = Vec::from_iter(args.iter().map(|arg| self.eval_parts(arg, cells)));
        match operation {
            Operation::Read(reading) => return self.read(*reading),
            Operation::Case => {
                let (cases, otherwise) = operands.as_chunks();
                let cases = cases.iter().map(|[when, then]| (Truth::of_cell(when), then.clone()));
                return first_case(cases, &otherwise[0]);
            }
            Operation::Coalesce if operands.len() == 1 => return operands[0].clone(),
            Operation::Coalesce => {
                let case = |cell: &Cell| (Truth::is_not_null(cell), cell.without_null());
                return first_case(operands.iter().map(case), &NULL);
            }
            _ => {}
        }
        let columns = args.iter().enumerate().map(|(at, arg)| Expression::column(at, arg.ty));
        let call = &Expression::call(operation.clone(), columns.collect(), expression.ty);
        self.try_choices(call, &operands).unwrap_or_else(|| {
            let origin = operands.iter().filter_map(Cell::origin).max().expect("one is open");
            WideCall { call, operation, args, operands: &operands, origin }.eval()
        })
    }

    fn read(&self, reading: Reading) -> Cell {
        match reading {
            Reading::Now => clock_reading(self.clock, &OpenCause::Clock.at(&self.location)),
            Reading::Uuid => Cell::open(Possible::Any, &OpenCause::Random.at(&self.location)),
            Reading::Rand => {
                Cell::between(0.0, 1.0_f64.next_down(), &OpenCause::Random.at(&self.location))
            }
        }
    }
}

/// Returns the result of the first case whose condition is true, united with the results of the
/// earlier cases that may be true.
fn first_case(cases: impl Iterator<Item = (Truth, Cell)>, otherwise: &Cell) -> Cell {
    let (mut results, mut uncertainty) = (Vec::new(), None::<Origin>);
    let branches = cases.chain([(Truth::Yes, otherwise.clone())]);
    for (condition, result) in branches.filter(|(condition, _)| *condition != Truth::No) {
        results.push(result);
        let Truth::Maybe(origin) = condition else { break };
        uncertainty = uncertainty.max(Some(origin));
    }
    uncertainty.map_or_else(|| results[0].clone(), |origin| Cell::union(&results, &origin))
}
