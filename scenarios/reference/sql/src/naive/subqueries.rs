//! Evaluates `WHERE` and subqueries. A correlated subquery is evaluated for each row of the outer
//! query.
//!
//! Part of the reference evaluator. A `Grid` is a table of `Line`s: expected rows that are either
//! *certain* or optional, and whose cells are *open* if they allow several values.

use std::collections::BTreeMap;

use stormglass_sql_functions::expression::{EQUAL, Expression, Node};
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_plan::binder::{Binder, Scope};
use stormglass_sql_syntax::{Expr, ExprKind, Query, QueryBody, Select, TableRefKind, conjuncts};

use super::context::{Context, Evaluated};
use super::from::aliased;
use super::grid::Grid;
use super::grouping::{EmptyInput, SelectBlock};
use super::names::{Names, as_call, function_name, parts};
use super::partitions::by_equal_cells;
use super::windows::Windowed;
use crate::cell::{Cell, NULL, OpenCause};
use crate::line::{Line, Truth};

/// The result of `FROM` and `WHERE`.
pub(super) struct Filtered {
    pub(super) rows: Windowed,
    /// The conditions that read the outer query, which are not applied.
    correlations: Vec<Expression>,
}

/// The results of a subquery for all lines of the outer query.
pub(super) struct Answers {
    /// Has the columns, and no lines.
    pub(super) header: Grid,
    pub(super) results: Vec<Vec<Line>>,
    /// Per outer line: the index of its result.
    pub(super) by_line: Vec<usize>,
}

/// The value of a condition: whether it is true, and otherwise whether it is null.
fn truth_cell(is_true: &Truth, is_null: &Truth) -> Cell {
    let mut values = Vec::from_iter((*is_true != Truth::No).then_some(true.into()));
    if *is_true != Truth::Yes {
        if *is_null != Truth::No {
            values.push(NULL.example());
        }
        if *is_null != Truth::Yes {
            values.push(false.into());
        }
    }
    match is_true.uncertainty().max(is_null.uncertainty()) {
        Some(origin) => Cell::one_of(values, origin),
        None => Cell::Exact(values.remove(0)),
    }
}

/// Returns the value of a query with at most one row.
fn scalar(lines: &[Line]) -> Cell {
    let values = lines.iter().map(|line| &line.cells[0]);
    match Line::any_exists(lines) {
        Truth::Maybe(origin) => Cell::union(values, &origin).or_null(&origin),
        _ => lines.iter().find(|line| line.is_certain()).map_or(NULL, |line| line.cells[0].clone()),
    }
}

/// Appends a column for each call of `CURRENT_WATERMARK`.
pub(super) fn add_watermarks<'q>(
    exprs: &[&'q Expr],
    grid: &mut Grid,
    names: &mut Names<'q>,
) -> Evaluated<()> {
    for expr in parts(exprs, &|expr| function_name(expr) == "CURRENT_WATERMARK") {
        let Some(time) = as_call(expr).and_then(|call| call.args.first()) else { continue };
        let ty = names.bind(time, &grid.scope)?.ty;
        let cell = Cell::any(&OpenCause::Watermark.at(&expr.location));
        names.computed.push((expr, grid.append(ty, |_| cell.clone())));
    }
    Ok(())
}

fn is_subquery(expr: &Expr) -> bool {
    matches!(expr.kind, ExprKind::Query(_) | ExprKind::Exists(_) | ExprKind::InQuery(..))
}

impl Context<'_> {
    /// Evaluates `FROM` and `WHERE`. Lines are not copied into their windows until a condition
    /// reads the window.
    pub(super) fn filtered(&self, select: &Select, outer: Option<&Scope>) -> Evaluated<Filtered> {
        let conditions = select.filter.as_ref().map(conjuncts).unwrap_or_default();
        let mut rows = match &select.from[..] {
            [only]
                if let TableRefKind::Windows(input, call) = &only.source.kind
                    && parts(&conditions, &is_subquery).is_empty() =>
            {
                let Windowed { grid, pending } = self.window_function(input, call)?;
                Windowed { grid: aliased(grid, &only.source), pending }
            }
            _ => self.joined_sources(select)?.into(),
        };
        let (mut names, mut correlations) = (Names::default(), Vec::new());
        add_watermarks(&conditions, &mut rows.grid, &mut names)?;
        for condition in conditions {
            self.add_subqueries(&[condition], &mut rows.grid, &mut names)?;
            let scope = &rows.grid.scope;
            let bound = Binder { scope, outer, hook: &|part| names.find(part, scope) }
                .bind_condition(condition)?;
            if rows
                .pending
                .as_ref()
                .is_some_and(|windows| bound.reads_column(&|at| windows.columns.contains(&at)))
            {
                rows.expand()?;
            }
            match bound.is_correlated() {
                true => correlations.extend(bound.conjuncts()),
                false => rows.grid.filter(&[self.formula(&bound, &condition.location)]),
            }
        }
        Ok(Filtered { rows, correlations })
    }

    /// Appends a column for each subquery in the expressions.
    pub(super) fn add_subqueries<'q>(
        &self,
        exprs: &[&'q Expr],
        grid: &mut Grid,
        names: &mut Names<'q>,
    ) -> Evaluated<()> {
        for expr in parts(exprs, &is_subquery) {
            let (ty, cells) = match &expr.kind {
                ExprKind::InQuery(operand, query) => {
                    (SqlType::Boolean, self.is_in(names.bind(operand, &grid.scope)?, query, grid)?)
                }
                ExprKind::Exists(query) => {
                    let exists = |lines: &[Line]| truth_cell(&Line::any_exists(lines), &Truth::No);
                    (SqlType::Boolean, self.answers(query, grid)?.cells(exists))
                }
                ExprKind::Query(query) => {
                    let answers = self.correlated(query, grid, EmptyInput::OneRow)?;
                    (answers.header.column(0).ty, answers.cells(scalar))
                }
                _ => continue,
            };
            grid.lines.iter_mut().zip(cells).for_each(|(line, cell)| line.cells.push(cell));
            names.computed.push((expr, grid.declare(ty)));
            grid.has_updates = true;
            grid.forget_arrivals();
        }
        Ok(())
    }

    /// Returns the value of `operand IN (query)` for each outer line.
    fn is_in(&self, operand: Expression, query: &Query, outer: &Grid) -> Evaluated<Vec<Cell>> {
        let Answers { header, results, by_line } = self.answers(query, outer)?;
        let selected = Expression::column(1, header.column(0).ty);
        let ty = operand.ty.comparison_type(selected.ty).unwrap_or(operand.ty);
        let operand = self.formula(&operand.cast(ty), &query.location);
        let equal =
            [Expression::predicate(EQUAL, vec![Expression::column(0, ty), selected.cast(ty)])];
        let merge_equal =
            |equal: Vec<Line>| Line::new(equal[0].cells.clone()).provided(Line::any_exists(&equal));
        let distinct = |lines| Vec::from_iter(by_equal_cells(lines, &[0]).filter_map(merge_equal));
        let results = Vec::from_iter(results.into_iter().map(distinct));
        // One membership test for each result. A value that is not found gives null if the result
        // has a null, or if the value is null and the result is not empty.
        let tests = Vec::from_iter(results.iter().map(|lines| {
            let index = self.join_index(lines, &equal, 1, &query.location);
            let is_null =
                |line: &Line| line.exists().and(Truth::is_not_null(&line.cells[0]).negated());
            let has_null = lines.iter().map(is_null).fold(Truth::No, Truth::or);
            let has_rows = Line::any_exists(lines);
            move |value: Cell| {
                let is_null = Truth::is_not_null(&value).negated().and(has_rows.clone());
                let is_found = Line::any_exists(&index.lines(index.partners(&[value])));
                truth_cell(&is_found, &is_null.or(has_null.clone()))
            }
        }));
        Ok(outer
            .lines
            .iter()
            .zip(by_line)
            .map(|(line, result_index)| tests[result_index](operand.eval(&line.cells)))
            .collect())
    }

    pub(super) fn answers(&self, query: &Query, outer: &Grid) -> Evaluated<Answers> {
        self.correlated(query, outer, EmptyInput::NoRow)
    }

    /// Evaluates a subquery once for each distinct combination of the outer values that it reads.
    /// `empty_input` applies only if it reads any.
    fn correlated(
        &self,
        query: &Query,
        outer: &Grid,
        empty_input: EmptyInput,
    ) -> Evaluated<Answers> {
        let QueryBody::Select(select) = &query.body else {
            return Ok(Answers::constant(self.query(query)?, outer));
        };
        let context = Context { with: &self.common_tables(query), ..*self };
        let Filtered { rows, correlations } = context.filtered(select, Some(&outer.scope))?;
        let block = SelectBlock { outer: Some(&outer.scope), ..context.block(select, Some(query)) };
        if correlations.is_empty() {
            return Ok(Answers::constant(context.finish_select(&block, rows)?, outer));
        }
        let (inner, width) = (rows.expanded()?, outer.width());
        let conditions =
            Vec::from_iter(correlations.iter().map(|condition| over_both(condition, width)));
        let index = self.join_index(&inner.lines, &conditions, width, &query.location);
        let read = index.conditions.iter().flat_map(|condition| condition.columns.clone());
        let read = Vec::from_iter(read.filter(|result_index| *result_index < width));
        let block = SelectBlock { empty_input, ..block };
        let result = |lines| context.finish_select(&block, inner.with_lines(lines).into());
        let header = result(Vec::new())?.with_lines(Vec::new());
        let (mut results, mut by_line, mut known) = (Vec::new(), Vec::new(), BTreeMap::new());
        for line in &outer.lines {
            let result_index = *known.entry(line.cells_at(&read)).or_insert(results.len());
            if result_index == results.len() {
                results.push(result(index.lines(index.partners(&line.cells)))?.lines);
            }
            by_line.push(result_index);
        }
        Ok(Answers { header, results, by_line })
    }
}

/// Returns a correlated condition over the `width` outer columns, followed by the inner ones.
fn over_both(condition: &Expression, width: usize) -> Expression {
    condition.transform(&|node, ty| match node {
        Node::Outer(at) => Some(Expression::column(*at, ty)),
        Node::Column(at) => Some(Expression::column(width + at, ty)),
        _ => None,
    })
}

impl Answers {
    fn constant(mut header: Grid, outer: &Grid) -> Answers {
        let results = vec![std::mem::take(&mut header.lines)];
        Answers { header, results, by_line: vec![0; outer.lines.len()] }
    }

    /// Returns one cell for each outer line.
    fn cells(&self, of_result: impl Fn(&[Line]) -> Cell) -> Vec<Cell> {
        let cells = Vec::from_iter(self.results.iter().map(|lines| of_result(lines)));
        self.by_line.iter().map(|at| cells[*at].clone()).collect()
    }
}
