//! Evaluates the clauses of a query in their logical order.
//!
//! Part of the reference evaluator. A `Grid` is a table of `Line`s: expected rows that are either
//! *certain* or optional, and whose cells are *open* if they allow several values. `Moment` selects
//! the final result, all intermediate results, or the versions for a temporal join.

use stormglass_sql_functions::column::{Column, Role};
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_functions::limits::MAX_BATCH_BYTES;
use stormglass_sql_plan::binder::{Binder, Scope};
use stormglass_sql_plan::relation::Operator;
use stormglass_sql_syntax::{
    Expr, ExprKind, Ident, Query, QueryBody, Select, SelectItem, SortKey, TextRange,
};

use super::context::{Context, Evaluated, Moment, unsupported};
use super::formula::eval_all;
use super::grid::Grid;
use super::grouping::{EmptyInput, SelectBlock};
use super::names::{Names, constant, has_over, parts};
use super::order::{SortColumn, SortedLines};
use super::sets::distinct;
use super::subqueries::add_watermarks;
use super::tables::FOREVER;
use super::windows::Windowed;
use crate::cell::OpenCause;

/// A column of a result.
struct Selected {
    column: Column,
    value: Expression,
    location: TextRange,
}

/// Expands `*` or `table.*`. Unnamed internal columns are left out, and `*` has a column of `USING`
/// only once.
fn wildcard(table: Option<&Ident>, grid: &Grid, location: &TextRange) -> Vec<Selected> {
    let is_meant = |at: &usize| {
        let (qualifier, Column { name, .. }) = &grid.scope.0[*at];
        !name.is_empty()
            && match table {
                Some(table) => qualifier.as_ref() == Some(&table.name),
                None => grid.scope.merged(name).is_none_or(|merged| merged == *at),
            }
    };
    let selected = |at| Selected {
        column: grid.column(at).clone(),
        value: grid.scope.column(at),
        location: location.clone(),
    };
    (0..grid.width()).filter(is_meant).map(selected).collect()
}

fn select_list(select: &Select, grid: &Grid, names: &Names<'_>) -> Evaluated<Vec<Selected>> {
    let mut selected = Vec::new();
    for item in &select.items {
        match item {
            SelectItem::Wildcard(table, location) => {
                selected.extend(wildcard(table.as_ref(), grid, location))
            }
            SelectItem::Expr(expr, alias) => {
                let column_name =
                    if let ExprKind::Name(path) = &expr.kind { path.last() } else { None };
                let name = alias.as_ref().or(column_name).map(|name| name.name.clone());
                let name = name.unwrap_or_else(|| format!("EXPR${}", selected.len()));
                selected.push(Selected::new(
                    name,
                    names.bind(expr, &grid.scope)?,
                    expr,
                    &grid.scope,
                ));
            }
        }
    }
    Ok(selected)
}

impl Selected {
    fn new(name: String, value: Expression, expr: &Expr, scope: &Scope) -> Selected {
        let role =
            if expr.is_call_of("PROCTIME") { Role::Proctime } else { scope.binder().role(&value) };
        Selected {
            column: Column::new(name, value.ty).with_role(role),
            value,
            location: expr.location.clone(),
        }
    }
}

/// Returns the value of the selected column that an expression names.
fn by_alias(expr: &Expr, selected: &[Selected]) -> Option<Expression> {
    let ExprKind::Name(path) = &expr.kind else { return None };
    let [name] = &path[..] else { return None };
    selected.iter().find(|item| item.column.name == name.name).map(|item| item.value.clone())
}

/// Binds a key of `ORDER BY`. A number is a position, and a selected column hides an input column
/// of the same name.
fn sort_value(
    key: &SortKey,
    selected: &[Selected],
    scope: &Scope,
    names: &Names<'_>,
) -> Evaluated<Selected> {
    let hook = |part: &Expr| by_alias(part, selected).map(Ok).or_else(|| names.find(part, scope));
    let value = match key.expr.kind {
        ExprKind::Number(_) => selected[constant(&key.expr)? as usize - 1].value.clone(),
        _ => Binder { scope, outer: None, hook: &hook }.bind_expr(&key.expr)?,
    };
    Ok(Selected::new(String::new(), value, &key.expr, scope))
}

impl Context<'_> {
    pub(super) fn query(&self, query: &Query) -> Evaluated<Grid> {
        let context = Context { with: &self.common_tables(query), ..*self };
        if let QueryBody::Select(select) = &query.body {
            return context.select(select, Some(query));
        }
        let mut grid = context.body(&query.body)?;
        let selected = wildcard(None, &grid, &query.location);
        context.project(&mut grid, selected, &query.order, &Names::default())?;
        Ok(context.sort_and_limit(grid, query))
    }

    pub(super) fn block<'q>(
        &self,
        select: &'q Select,
        query: Option<&'q Query>,
    ) -> SelectBlock<'q> {
        let is_bounded = self.insert.is_none_or(|insert| insert.settings.is_batch);
        let empty_input = if is_bounded { EmptyInput::OneRow } else { EmptyInput::NoRow };
        SelectBlock { select, query, outer: None, empty_input, history: Default::default() }
    }

    pub(super) fn select(&self, select: &Select, query: Option<&Query>) -> Evaluated<Grid> {
        let block = self.block(select, query);
        // The versions of a group are its intermediate results, which depend on the order of rows.
        if self.moment == Moment::Versions && (block.is_grouped() || select.distinct) {
            let mut grid = Context { moment: Moment::AnyTime, ..*self }.select(select, query)?;
            let origin = OpenCause::ArrivalOrder.at(&select.location);
            let lines = grid.lines.into_iter();
            grid.lines =
                lines.map(|line| line.with_uncertainty(&origin).valid(i64::MIN..FOREVER)).collect();
            return Ok(grid);
        }
        let rows_at = |moment| {
            Context { moment, ..*self }.filtered(select, None).map(|filtered| filtered.rows)
        };
        if self.moment != Moment::Versions || parts(&block.outputs(), &has_over).is_empty() {
            return self.finish_select(&block, rows_at(self.moment)?);
        }
        // A deduplication makes versions of all rows that its input has ever had.
        let rows = rows_at(Moment::End)?;
        self.finish_select(
            &block,
            if rows.grid.has_updates { rows_at(Moment::AnyTime)? } else { rows },
        )
    }

    /// Evaluates the clauses after `WHERE`.
    pub(super) fn finish_select(
        &self,
        block: &SelectBlock<'_>,
        mut rows: Windowed,
    ) -> Evaluated<Grid> {
        let (select, outputs, mut names) = (block.select, block.outputs(), Names::default());
        add_watermarks(
            &[outputs.clone(), Vec::from_iter(&select.group)].concat(),
            &mut rows.grid,
            &mut names,
        )?;
        let mut grid = if block.is_grouped() {
            self.group(block, rows, &mut names)?
        } else {
            rows.expanded()?
        };
        self.add_subqueries(&outputs, &mut grid, &mut names)?;
        if let Some(having) = &select.having {
            grid.filter(&[self.formula(&names.bind(having, &grid.scope)?, &having.location)]);
        }
        self.add_over_calls(&parts(&outputs, &has_over), select, &mut grid, &mut names)?;
        let selected = select_list(select, &grid, &names)?;
        if let Some(qualify) = &select.qualify {
            let scope = &grid.scope;
            let alias = |part: &Expr| {
                by_alias(part, &selected).filter(|_| names.bind(part, scope).is_err())
            };
            let hook = |part: &Expr| alias(part).map(Ok).or_else(|| names.find(part, scope));
            let condition = Binder { scope, outer: None, hook: &hook }.bind_expr(qualify)?;
            grid.filter(&[self.formula(&condition, &qualify.location)]);
        }
        self.project(&mut grid, selected, block.order(), &names)?;
        if select.distinct {
            grid = distinct(grid);
        }
        Ok(match block.query {
            Some(query) => self.sort_and_limit(grid, query),
            None => grid,
        })
    }

    /// Computes the selected columns, followed by the sort keys.
    fn project(
        &self,
        grid: &mut Grid,
        mut selected: Vec<Selected>,
        order: &[SortKey],
        names: &Names<'_>,
    ) -> Evaluated<()> {
        for key in order {
            selected.push(sort_value(key, &selected, &grid.scope, names)?);
        }
        let formulas =
            Vec::from_iter(selected.iter().map(|item| self.formula(&item.value, &item.location)));
        let mut computed_bytes = 0;
        for line in &mut grid.lines {
            line.cells = eval_all(&formulas, &line.cells);
            for (item, cell) in selected.iter().zip(&line.cells) {
                // The copy of a column shares its memory.
                if item.value.as_column().is_none() {
                    computed_bytes += cell.exact().map_or(0, |value| value.size());
                }
                if computed_bytes > MAX_BATCH_BYTES {
                    let message = format!("this computes more than {MAX_BATCH_BYTES} bytes");
                    return unsupported(&item.location, &message, "use fewer records");
                }
            }
        }
        grid.scope = Scope(selected.into_iter().map(|item| (None, item.column)).collect());
        Ok(())
    }

    /// Sorts by the last columns, and removes them.
    fn sort_and_limit(&self, mut grid: Grid, query: &Query) -> Grid {
        let width = grid.width() - query.order.len();
        if query.limit.is_some() || self.is_static() {
            // Here `PROCTIME()` reads the clock, which can be the same for several rows.
            if grid.has_updates || query.order.iter().any(|key| key.expr.is_call_of("PROCTIME")) {
                grid.forget_arrivals();
            }
            let keys = (width..).zip(&query.order).map(|(at, key)| SortColumn::new(&grid, at, key));
            let keys = Vec::from_iter(keys);
            let location = query.order.first().map_or(&query.location, |key| &key.expr.location);
            let offset = query.offset as usize;
            let end = query.limit.map_or(usize::MAX, |limit| offset + limit as usize);
            let lines = self.positions(SortedLines::new(grid.lines, &keys, location), end);
            grid.lines = lines.into_iter().skip(offset).collect();
            grid.has_updates = true;
        } else if !query.order.is_empty()
            && self.insert.is_some_and(|insert| {
                insert.relation.any(&|part| matches!(part.operator, Operator::Sort(_)))
            })
        {
            // A sort by event time skips the rows that have none.
            grid.remove_timeless(width);
        }
        if query.limit.is_some() || !query.order.is_empty() {
            grid.forget_arrivals();
        }
        grid.truncate(width);
        grid
    }

    /// Returns the column with the values of a scalar expression, which is appended if necessary.
    pub(super) fn column_for(&self, expr: &Expr, grid: &mut Grid) -> Evaluated<usize> {
        Ok(grid.column_of(&self.formula(&grid.scope.binder().bind_expr(expr)?, &expr.location)))
    }
}
