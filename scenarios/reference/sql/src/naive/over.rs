//! Evaluates `OVER` calls. Top-N and deduplication are evaluated as filters on `ROW_NUMBER`.
//!
//! Part of the reference evaluator. A `Grid` is a table of `Line`s: expected rows that are either
//! *certain* or optional, and whose cells are *open* if they allow several values. A partition is
//! `mixed` if open keys leave it unknown whether its lines belong together.

use stormglass_api::value::Value;
use stormglass_sql_functions::column::Role;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_plan::physical::facts::OverCallSite;
use stormglass_sql_syntax::{Expr, ExprKind, Ident, Over, Select};

use super::context::{Context, Evaluated, Moment};
use super::fold::Aggregator;
use super::frames::{Extent, Frames};
use super::grid::Grid;
use super::names::{Names, as_call, constant, function_name};
use super::order::{Block, SortColumn, SortedLines};
use super::partitions::{Part, partition};
use super::tables::FOREVER;
use crate::cell::{Cell, OpenCause, Origin};
use crate::line::Line;

/// A window, followed by the named windows that it extends.
fn definitions<'q>(over: &'q Over, named: &'q [(Ident, Over)]) -> Vec<&'q Over> {
    let base = over
        .base
        .as_ref()
        .and_then(|base| named.iter().position(|(name, _)| name.name == base.name));
    let Some(at) = base else { return vec![over] };
    let (_, base) = &named[at];
    [vec![over], definitions(base, &named[..at])].concat()
}

/// Returns how far the frame reaches back. The default is an unbounded range.
fn extent(definitions: &[&Over]) -> Evaluated<Extent> {
    let Some((by_rows, start)) = definitions.iter().find_map(|over| over.frame.as_ref()) else {
        return Ok(Extent::Range(None));
    };
    let length =
        |start: &Expr| if let ExprKind::Null = start.kind { Ok(0) } else { constant(start) };
    let length = start.as_ref().map(length).transpose()?;
    Ok(if *by_rows {
        Extent::Rows(length.map(|rows| rows as usize))
    } else {
        Extent::Range(length)
    })
}

struct OverWindow {
    partition: Vec<usize>,
    order: Vec<SortColumn>,
    extent: Extent,
}

impl Context<'_> {
    /// Appends a column for each call. All calls of a query have the same window.
    pub(super) fn add_over_calls<'q>(
        &self,
        calls: &[&'q Expr],
        select: &Select,
        grid: &mut Grid,
        names: &mut Names<'q>,
    ) -> Evaluated<()> {
        let Some(over) = calls.iter().find_map(|call| as_call(call)?.over.as_ref()) else {
            return Ok(());
        };
        let window = self.bind_window(&definitions(over, &select.windows), grid, names)?;
        let mut sites = calls.iter().map(|call| OverCallSite::new(&call.location, self.view_path));
        if sites.any(|site| self.database.event_time_calls.contains(&site)) {
            grid.remove_timeless(window.order[0].column);
        }
        let (numbers, others): (Vec<&Expr>, Vec<&Expr>) =
            calls.iter().partition(|call| function_name(call) == "ROW_NUMBER");
        let mut aggregators = Vec::new();
        for (expr, call) in others.into_iter().filter_map(|expr| Some((expr, as_call(expr)?))) {
            let call = names.bind_aggregate(call, &grid.scope)?;
            names.computed.push((expr, grid.declare(call.ty)));
            aggregators.push(self.aggregator(call, &expr.location));
        }
        if !numbers.is_empty() {
            let column = grid.declare(SqlType::BigInt);
            names.computed.extend(numbers.iter().map(|expr| (*expr, column)));
        }
        // After another sort key, processing times can count as equal.
        if grid.has_updates || !window.order[0].is_arrival {
            grid.forget_arrivals();
        }
        let location = &calls[0].location;
        for Part { lines, mixed } in partition(std::mem::take(&mut grid.lines), &window.partition) {
            let mut sorted = SortedLines::new(lines, &window.order, location);
            self.add_results(&mut sorted, mixed.as_ref(), &window, &aggregators);
            grid.lines.extend(match self.moment {
                _ if numbers.is_empty() => sorted.lines,
                Moment::Versions => {
                    let origin = OpenCause::ArrivalOrder.at(location);
                    versions(&sorted, mixed.as_ref(), window.order[0].column, &origin)
                }
                _ => self.numbered(sorted, mixed.as_ref()),
            });
        }
        let first = window.order[0];
        let is_by_time = first.is_arrival || grid.column(first.column).role == Role::Rowtime;
        grid.has_updates |= !is_by_time || !numbers.is_empty();
        grid.forget_arrivals();
        Ok(())
    }

    fn bind_window(
        &self,
        definitions: &[&Over],
        grid: &mut Grid,
        names: &Names<'_>,
    ) -> Evaluated<OverWindow> {
        let column = |expr: &Expr, grid: &mut Grid| -> Evaluated<usize> {
            Ok(grid.column_of(&self.formula(&names.bind(expr, &grid.scope)?, &expr.location)))
        };
        let mut window =
            OverWindow { partition: Vec::new(), order: Vec::new(), extent: extent(definitions)? };
        for key in definitions.iter().flat_map(|over| &over.partition) {
            window.partition.push(column(key, grid)?);
        }
        for key in definitions.iter().flat_map(|over| &over.order) {
            let at = column(&key.expr, grid)?;
            window.order.push(SortColumn::new(grid, at, key));
        }
        Ok(window)
    }

    /// Appends the result of each aggregator to each line of a partition.
    fn add_results(
        &self,
        sorted: &mut SortedLines,
        mixed: Option<&Origin>,
        window: &OverWindow,
        aggregators: &[Aggregator],
    ) {
        for aggregator in aggregators {
            let frames = Frames {
                sorted,
                aggregator,
                extent: window.extent,
                time: window.order[0].column,
                keeps_ties: self.is_static(),
            };
            let results =
                mixed.map_or_else(|| frames.results(), |origin| frames.of_any_frame(origin));
            sorted.lines.iter_mut().zip(results).for_each(|(line, cell)| line.cells.push(cell));
        }
    }

    /// Appends the row number.
    fn numbered(&self, sorted: SortedLines, mixed: Option<&Origin>) -> Vec<Line> {
        if let Some(origin) = mixed {
            let number = [Cell::between(1, sorted.lines.len() as i64, origin)];
            return sorted.lines.iter().map(|line| line.extended(&number)).collect();
        }
        let lines = self.positions(sorted, usize::MAX).into_iter().zip(1..);
        lines.map(|(line, number)| line.extended(&[Cell::Exact(Value::Int(number))])).collect()
    }
}

/// Returns for each block, newest first, whether a deduplication certainly emits one of its lines:
/// it ignores a row that arrives after a newer one.
fn are_emitted(SortedLines { lines, blocks, .. }: &SortedLines) -> Vec<bool> {
    let lane = |line: &Line| line.arrival.map(|arrival| arrival.lane);
    let is_ordered = lines.iter().all(|line| lane(line) == lane(&lines[0]));
    let (mut emitted, mut first_newer) = (Vec::new(), None);
    for lines in blocks.iter().map(|block| &lines[block.range.clone()]) {
        let is_ahead = |line: &Line| emitted.is_empty() || is_ordered && line.arrival < first_newer;
        emitted.push(lines.iter().any(|line| line.is_certain() && is_ahead(line)));
        first_newer = lines.iter().filter_map(|line| line.arrival).chain(first_newer).min();
    }
    emitted
}

/// Turns a deduplication, sorted newest first, into versions for a temporal join. Each is valid
/// from its time to the next, and has the row number 1.
fn versions(
    sorted: &SortedLines,
    mixed: Option<&Origin>,
    time: usize,
    origin: &Origin,
) -> Vec<Line> {
    let numbered = |line: &Line| line.extended(&[Cell::Exact(Value::Int(1))]);
    let times = sorted.lines.iter().map(|line| line.cells[time].as_int());
    let Some(times) = times.collect::<Option<Vec<_>>>().filter(|_| mixed.is_none()) else {
        return vec![
            numbered(&Line::merged(&sorted.lines, origin))
                .with_uncertainty(origin)
                .valid(i64::MIN..FOREVER),
        ];
    };
    let (mut versions, mut older) = (Vec::new(), None::<Line>);
    for (Block { range, .. }, is_emitted) in sorted.blocks.iter().zip(are_emitted(sorted)).rev() {
        // If the deduplication may ignore this block, the older version can stay valid instead.
        let stale = older.take().filter(|_| !is_emitted);
        let mut line = Line::merged(sorted.lines[range.clone()].iter().chain(&stale), origin);
        if !is_emitted && !stale.is_some_and(|stale| stale.is_certain()) {
            line = line.with_uncertainty(origin);
        }
        let until = times[..range.start].last().copied().unwrap_or(FOREVER);
        versions.push(numbered(&line).valid(times[range.start]..until));
        older = Some(line);
    }
    versions
}
