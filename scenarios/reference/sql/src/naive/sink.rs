//! Converts the result of a query to the columns of its target table, and applies that table's
//! constraints.
//!
//! Part of the reference evaluator. A `Line` is an expected row that is either *certain* or
//! optional, and whose cells are *open* if they allow several values. The order of arrival is known
//! only within a *lane*, such as a Kafka partition.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_api::component::{ComponentError, Outcome};
use stormglass_api::value::Value;
use stormglass_sql_formats::table::description::ColumnDescription;
use stormglass_sql_functions::expression::{Expression, Operation};
use stormglass_sql_functions::types::{STRING, SqlType};
use stormglass_sql_plan::binder::Scope;
use stormglass_sql_plan::job::{Insert, WrittenInsert};
use stormglass_sql_plan::{LengthEnforcer, OnConflict};

use super::context::{Context, Evaluated, unsupported};
use crate::cell::Cell;
use crate::line::{Line, Truth};

fn explicit_cast(value: Expression, to: SqlType) -> Expression {
    Expression::call(Operation::Cast { is_try: false }, vec![value.typed_if_null(to)], to)
}

/// Casts a value to the type of a column, unless it already fits.
pub(super) fn assigned(value: Expression, to: SqlType) -> Expression {
    match (value.ty, to) {
        (SqlType::Char(length) | SqlType::Varchar(length), SqlType::Varchar(limit))
            if length <= limit =>
        {
            value
        }
        (from, _) if from == to || from == SqlType::Null => value,
        _ => explicit_cast(value, to),
    }
}

/// Returns the value of each written column of the target, over the columns of the query.
fn target_values(
    written: &WrittenInsert,
    target: &[&ColumnDescription],
    query: &Scope,
) -> Evaluated<Vec<Expression>> {
    let (mut values, mut unnamed) = (Vec::new(), 0..);
    for ColumnDescription { name, ty, .. } in target {
        if let Some((_, value)) = written.partition.iter().find(|(other, _)| other.name == *name) {
            values.push(explicit_cast(Scope::default().binder().bind_expr(value)?, *ty));
            continue;
        }
        let source = match written.columns.is_empty() {
            true => unnamed.next(),
            false => written.columns.iter().position(|other| other.name == *name),
        };
        values.push(source.map_or(Expression::null(*ty), |at| assigned(query.column(at), *ty)));
    }
    Ok(values)
}

fn fit_length(
    value: &Value,
    column: &ColumnDescription,
    enforcer: LengthEnforcer,
) -> Outcome<Value> {
    let fitted: String = match (value.as_str(), column.ty) {
        (Some(text), SqlType::Varchar(limit)) => text.chars().take(limit as usize).collect(),
        (Some(text), SqlType::Char(length)) => {
            text.chars().chain(std::iter::repeat(' ')).take(length as usize).collect()
        }
        _ => return Ok(value.clone()),
    };
    if enforcer == LengthEnforcer::Error && value.as_str() != Some(&fitted) {
        return Err(ComponentError(format!(
            "'{value}' does not fit `{}`, which is {}",
            column.name, column.ty
        )));
    }
    Ok(fitted.into())
}

/// Returns the line as the enforcers leave it.
fn enforced(mut line: Line, target: &[&ColumnDescription], insert: &Insert) -> Option<Line> {
    let (settings, mut is_kept) = (&insert.settings, Truth::Yes);
    let failed = |error| Cell::failed(error, &insert.location);
    for (cell, column) in line.cells.iter_mut().zip(target) {
        if column.is_not_null && settings.drops_nulls {
            is_kept = is_kept.and(Truth::is_not_null(cell));
            *cell = cell.without_null();
        } else if column.is_not_null && cell.is_null() {
            *cell =
                failed(ComponentError(format!("`{}` is NOT NULL, but has no value", column.name)));
        }
        if settings.length_enforcer != LengthEnforcer::Ignore
            && column.ty.is_text()
            && column.ty != STRING
        {
            let fit = |value: &Value| fit_length(value, column, settings.length_enforcer);
            *cell = match &*cell {
                Cell::Exact(value) => fit(value).map_or_else(failed, Cell::Exact),
                Cell::Open(open) => cell.map(&fit).unwrap_or_else(|| Cell::any(&open.origin)),
            };
        }
    }
    line.provided(is_kept)
}

/// Returns the `earlier` lines of the keys for which no line of `last` is certain.
pub(super) fn not_replaced(mut earlier: Vec<Line>, last: &[Line], key: &[usize]) -> Vec<Line> {
    let certain = last.iter().filter(|line| line.is_certain() && line.origin_at(key).is_none());
    let replaced = BTreeSet::from_iter(certain.map(|line| line.cells_at(key)));
    earlier.retain(|line| !replaced.contains(&line.cells_at(key)));
    earlier
}

/// Removes the lines that certainly lose their key to an earlier or a later one.
pub(super) fn remove_losers(lines: &mut Vec<Line>, key: &[usize], action: OnConflict) {
    // Lines compete only within one key and lane. The latest wins for `DEDUPLICATE`, and otherwise
    // the earliest.
    let contest = |line: &Line| {
        let arrival = line.arrival.filter(|_| line.origin_at(key).is_none())?;
        Some((line.cells_at(key), arrival.lane))
    };
    let strength = |line: &Line| {
        let number = i64::from(line.arrival?.number);
        Some(if action == OnConflict::Deduplicate { number } else { -number })
    };
    let mut winners = BTreeMap::new();
    for line in lines.iter().filter(|line| line.is_certain()) {
        let Some(contest) = contest(line) else { continue };
        let winner = winners.entry(contest).or_default();
        *winner = strength(line).max(*winner);
    }
    lines.retain(|line| {
        strength(line) >= contest(line).and_then(|contest| *winners.get(&contest)?)
    });
}

/// Refuses a call of a function without code that has another type in each use of its view.
fn check_stub_types(insert: &Insert) -> Evaluated<()> {
    let typed = || insert.stub_types.iter().filter(|(_, ty)| *ty != SqlType::Null);
    for (call, ty) in typed() {
        if let Some((_, other)) = typed().find(|(same, other)| same == call && other != ty) {
            let message = format!("one call of `{}` is used as {ty} and as {other}", call.name);
            return unsupported(&call.location, &message, "put a CAST around the call");
        }
    }
    Ok(())
}

impl Context<'_> {
    /// Evaluates an insert, and returns the lines that reach its target.
    pub(super) fn written_lines(&self, insert: &Insert) -> Evaluated<Vec<Line>> {
        check_stub_types(insert)?;
        let mut grid = self.query(&insert.written.query.query)?;
        let Some(table) = insert.target.map(|at| &self.database.tables[at]) else {
            return Ok(grid.lines);
        };
        let target =
            Vec::from_iter(table.description.columns.iter().filter(|column| column.is_written()));
        let values = target_values(&insert.written, &target, &grid.scope)?;
        grid.project(&self.formulas(&values, &insert.location), Scope::default());
        let (losses, mut kept) = (self.losses(), Vec::with_capacity(grid.lines.len()));
        for line in grid.lines {
            let is_certain = line.is_certain();
            match enforced(line, &target, insert) {
                Some(line) => kept.push(line),
                None => losses.borrow_mut().null_rows += u64::from(is_certain),
            }
        }
        Ok(kept)
    }
}
