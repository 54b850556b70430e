//! Evaluates `VALUES`, `DISTINCT`, `UNION`, `INTERSECT` and `EXCEPT`.
//!
//! Part of the reference evaluator. A `Grid` is a table of `Line`s: expected rows that are either
//! *certain* or optional, and whose cells are *open* if they allow several values. A partition is
//! `mixed` if open keys leave it unknown whether its lines belong together.

use stormglass_sql_functions::column::{Column, Role};
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_plan::binder::Scope;
use stormglass_sql_syntax::{Expr, QueryBody, SetOperator, TextRange};

use super::context::{Context, Evaluated};
use super::grid::Grid;
use super::partitions::{Part, distinct_keys, partition};
use crate::cell::Cell;
use crate::line::Line;

pub(super) fn distinct(grid: Grid) -> Grid {
    let key = Vec::from_iter(0..grid.width());
    let keys = |part: Part| distinct_keys(&part.lines, part.mixed.as_ref(), &key);
    Grid { lines: partition(grid.lines, &key).flat_map(keys).collect(), ..grid }
}

fn common_type(a: SqlType, b: SqlType) -> SqlType {
    a.operand_type(b).expect("the planner has accepted the types")
}

/// Evaluates `INTERSECT ALL` or `EXCEPT ALL`.
fn compare_sides(operator: SetOperator, mut left: Grid, mut right: Grid) -> Grid {
    let (width, left_mark) = (left.width(), Cell::Exact(true.into()));
    // Mark each line with its side, and group the lines of both sides together.
    left.append(SqlType::Boolean, |_| left_mark.clone());
    right.append(SqlType::Boolean, |_| Cell::Exact(false.into()));
    right.lines.append(&mut left.lines);
    for Part { lines, mixed } in partition(right.lines, &Vec::from_iter(0..width)) {
        let uncertainty = lines.iter().filter_map(|line| line.uncertainty.clone()).max();
        let (lefts, rights): (Vec<_>, Vec<_>) =
            lines.into_iter().partition(|line| line.cells[width] == left_mark);
        if let Some(origin) = mixed {
            left.lines.extend(lefts.into_iter().map(|line| line.with_uncertainty(&origin)));
            continue;
        }
        let certain = |lines: &[Line]| lines.iter().filter(|line| line.is_certain()).count();
        // The result has `least` certain copies of this row, and optional ones up to `most`.
        let (least, most) = match operator {
            SetOperator::Intersect => {
                (certain(&lefts).min(certain(&rights)), lefts.len().min(rights.len()))
            }
            _ => (
                certain(&lefts).saturating_sub(rights.len()),
                lefts.len().saturating_sub(certain(&rights)),
            ),
        };
        let copy =
            |(at, line)| Line { uncertainty: uncertainty.clone().filter(|_| at >= least), ..line };
        left.lines.extend((0..most).zip(lefts).map(copy));
    }
    left.truncate(width);
    Grid { has_updates: true, ..left }
}

impl Context<'_> {
    pub(super) fn body(&self, body: &QueryBody) -> Evaluated<Grid> {
        match body {
            QueryBody::Select(select) => self.select(select, None),
            QueryBody::Query(query) => self.query(query),
            QueryBody::Values(rows) => self.values(rows),
            QueryBody::Set { operator, all, sides, location } => {
                let [mut left, right] =
                    self.in_common_types([self.body(&sides[0])?, self.body(&sides[1])?], location);
                let counted = |grid| if *all { grid } else { distinct(grid) };
                if *operator != SetOperator::Union {
                    return Ok(compare_sides(*operator, counted(left), right));
                }
                left.lines.extend(right.lines);
                left.has_updates |= right.has_updates;
                Ok(counted(left))
            }
        }
    }

    fn in_common_types(&self, sides: [Grid; 2], location: &TextRange) -> [Grid; 2] {
        let common = |(a, b): (&Column, &Column)| {
            let role = if a.role == b.role { a.role } else { Role::Plain };
            Column::new(&a.name, common_type(a.ty, b.ty)).with_role(role)
        };
        let columns = Vec::from_iter(sides[0].columns().zip(sides[1].columns()).map(common));
        sides.map(|mut side| {
            let casts = Vec::from_iter(
                (0..side.width()).map(|at| side.scope.column(at).cast(columns[at].ty)),
            );
            side.project(&self.formulas(&casts, location), Scope::new(&columns, None));
            side.forget_arrivals();
            side
        })
    }

    fn values(&self, rows: &[Vec<Expr>]) -> Evaluated<Grid> {
        let bound = rows.iter().map(|row| Scope::default().binder().bind_all(row));
        let bound = bound.collect::<Result<Vec<_>, _>>()?;
        let column = |at: usize| {
            let ty = bound.iter().map(|row| row[at].ty).fold(SqlType::Null, common_type);
            Column::new(format!("EXPR${at}"), ty)
        };
        let columns = Vec::from_iter((0..rows[0].len()).map(column));
        let cell = |(value, column): (Expression, &Column)| {
            self.formula(&value.cast(column.ty), &rows[0][0].location).eval(&[])
        };
        let lines = bound
            .into_iter()
            .map(|row| self.literal_line(row.into_iter().zip(&columns).map(cell).collect()));
        Ok(Grid { scope: Scope::new(&columns, None), lines: lines.collect(), has_updates: false })
    }
}
