//! Evaluates `GROUP BY`, with grouping sets and group windows.
//!
//! Part of the reference evaluator. A `Grid` is a table of `Line`s: expected rows that are either
//! *certain* or optional, and whose cells are *open* if they allow several values. Fixed windows
//! can be *pending*: lines are then not copied into each window, and a window is aggregated as a
//! range of lines sorted by time.

use std::cell::OnceCell;
use std::ops::Range;

use stormglass_sql_functions::aggregate::{Aggregate, AggregateCall};
use stormglass_sql_functions::column::{Column, has_window};
use stormglass_sql_functions::expression::{Expression, Node};
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_plan::binder::Scope;
use stormglass_sql_syntax::{Expr, ExprKind, Query, Select, SortKey, WindowCall};

use super::context::{Context, Evaluated, Moment, check_size};
use super::fold::{Aggregator, Visited};
use super::grid::Grid;
use super::names::{Grouped, Names, as_call, function_name, is_aggregate, outputs, parts};
use super::partitions::{Part, distinct_keys, partition};
use super::sums::{Rounding, Traffic};
use super::windows::{FixedWindows, Windowed};
use crate::cell::{Cell, NULL, OpenCause};
use crate::line::{Line, Truth};

const GROUP_WINDOWS: [&str; 3] = ["TUMBLE", "HOP", "SESSION"];

/// What a global aggregate returns for an empty input. In streaming mode it returns no row.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum EmptyInput {
    NoRow,
    OneRow,
}

/// A `SELECT`, with the query that sorts and limits it.
pub(super) struct SelectBlock<'q> {
    pub(super) select: &'q Select,
    pub(super) query: Option<&'q Query>,
    pub(super) outer: Option<&'q Scope>,
    pub(super) empty_input: EmptyInput,
    /// The rows that have passed `WHERE` at any time.
    pub(super) history: OnceCell<Evaluated<Grid>>,
}

impl<'q> SelectBlock<'q> {
    pub(super) fn order(&self) -> &'q [SortKey] {
        self.query.map_or(&[], |query| &query.order)
    }

    pub(super) fn outputs(&self) -> Vec<&'q Expr> {
        outputs(self.select, self.order())
    }

    pub(super) fn is_grouped(&self) -> bool {
        let Select { group, grouping_sets, having, .. } = self.select;
        let has_clause = !group.is_empty() || grouping_sets.is_some() || having.is_some();
        has_clause || !parts(&self.outputs(), &is_aggregate).is_empty()
    }

    fn history(&self, context: &Context<'_>) -> Evaluated<&Grid> {
        let context = Context { moment: Moment::AnyTime, ..*context };
        let evaluate = || context.filtered(self.select, self.outer)?.rows.expanded();
        self.history.get_or_init(evaluate).as_ref().map_err(Clone::clone)
    }
}

fn is_group_window(expr: &Expr) -> bool {
    GROUP_WINDOWS.contains(&&*function_name(expr))
}

/// Returns the index among the three columns of a window, for a call such as `TUMBLE_END`.
fn window_property(expr: &Expr) -> Option<usize> {
    match function_name(expr).split_once('_').filter(|(kind, _)| GROUP_WINDOWS.contains(kind))? {
        (_, "START") => Some(0),
        (_, "END") => Some(1),
        _ => Some(2),
    }
}

/// The groups of a query. Their columns are the keys, the aggregates, and the calls of `GROUPING`.
struct Grouping<'a> {
    context: Context<'a>,
    /// The column of each key in the input.
    key_columns: Vec<usize>,
    aggregators: Vec<Aggregator>,
    /// For each call of `GROUPING`: the indexes of its keys.
    masks: Vec<Vec<usize>>,
    empty_input: EmptyInput,
}

impl Context<'_> {
    /// Returns the groups, and changes `names` to refer to them.
    pub(super) fn group<'q>(
        &self,
        block: &SelectBlock<'q>,
        rows: Windowed,
        names: &mut Names<'q>,
    ) -> Evaluated<Grid> {
        let (select, outputs) = (block.select, block.outputs());
        let mut rows = self.add_group_window(block, rows, names)?;
        let mut input = Grouped {
            scope: rows.grid.scope.clone(),
            names: std::mem::take(names),
            keys: Vec::new(),
        };
        let sets = bind_keys(select, &mut input)?;
        let column =
            |key: &Expression| Column::new("", key.ty).with_role(input.scope.binder().role(key));
        let columns = Vec::from_iter(input.keys.iter().map(column));
        let has_updates = rows.grid.has_updates || !has_window(&columns);
        let mut groups = Grid { scope: Scope::new(&columns, None), lines: Vec::new(), has_updates };

        let (key_columns, aggregators, masks) = Default::default();
        let mut grouping = Grouping {
            context: *self,
            key_columns,
            aggregators,
            masks,
            empty_input: block.empty_input,
        };
        let results = grouping.bind_calls(&outputs, &input, &mut groups)?;
        if rows.grid.has_updates && !self.is_static() {
            grouping.allow_for_retractions(block);
        }
        if !grouping.can_skip_copies(&rows, &input.keys, &sets) {
            rows.expand()?;
        }
        for key in self.formulas(&input.keys, &select.location) {
            grouping.key_columns.push(rows.grid.column_of(&key));
        }
        for (set, lines) in sets.iter().zip(std::iter::repeat_n(rows.grid.lines, sets.len())) {
            groups.lines.extend(grouping.of_set(set, lines, rows.pending.as_ref()));
            check_size(groups.lines.len(), &select.location)?;
        }
        for (expr, result) in results {
            names.computed.push((expr, groups.column_of(&self.formula(&result, &expr.location))));
        }
        names.grouped = Some(Box::new(input));
        Ok(groups)
    }

    /// Appends the columns of the window in `GROUP BY`, if there is one.
    fn add_group_window<'q>(
        &self,
        block: &SelectBlock<'q>,
        rows: Windowed,
        names: &mut Names<'q>,
    ) -> Evaluated<Windowed> {
        let (windows, others): (Vec<_>, Vec<_>) =
            block.select.group.iter().partition(|key| is_group_window(key));
        let Some(call) = windows.into_iter().find_map(as_call) else { return Ok(rows) };
        let call = WindowCall {
            name: call.name.clone(),
            partition: others.into_iter().cloned().collect(),
            time: call.args[0].clone(),
            lengths: call.args[1..].iter().map(|length| (None, length.clone())).collect(),
        };
        let width = rows.grid.width();
        let again = |context: &Context<'_>| {
            let mut history = block.history(context)?.clone();
            history.lines.iter_mut().for_each(|line| line.cells.resize(width, NULL));
            Ok(history)
        };
        let mut rows = self.windows(rows.expanded()?, &call, &again)?;
        let start = rows.grid.width() - 3;
        rows.grid.scope.0[start..].iter_mut().for_each(|(_, column)| column.name.clear());
        for expr in parts(&block.outputs(), &|expr| window_property(expr).is_some()) {
            names.computed.extend(window_property(expr).map(|at| (expr, start + at)));
        }
        Ok(rows)
    }
}

/// Adds the different keys to `input`. Returns the grouping sets as indexes of keys.
fn bind_keys(select: &Select, input: &mut Grouped<'_>) -> Evaluated<Vec<Vec<usize>>> {
    let Grouped { scope, names, keys } = input;
    let mut by_item = Vec::new();
    for item in &select.group {
        let bound = match is_group_window(item) {
            true => [3, 2, 1].map(|from_end| scope.column(scope.0.len() - from_end)).into(),
            false => vec![names.bind(item, scope)?],
        };
        by_item.push(Vec::from_iter(bound.into_iter().map(|key| {
            keys.iter().position(|known| *known == key).unwrap_or_else(|| {
                keys.push(key);
                keys.len() - 1
            })
        })));
    }
    let keys_of = |set: &Vec<usize>| set.iter().flat_map(|item| by_item[*item].clone()).collect();
    Ok(match &select.grouping_sets {
        Some(sets) => sets.iter().map(keys_of).collect(),
        None => vec![(0..keys.len()).collect()],
    })
}

/// Binds a call of a user-defined function without code if it reads columns that are not grouped,
/// which shows that it is an aggregate.
fn user_aggregate(expr: &Expr, input: &Grouped<'_>) -> Option<Expression> {
    let ExprKind::UserCall(.., None) = expr.kind else { return None };
    input.names.bind(expr, &input.scope).ok().filter(|call| call.over_keys(&input.keys).is_none())
}

impl Grouping<'_> {
    /// Declares the columns after the keys. Returns each call with its value over the groups.
    fn bind_calls<'q>(
        &mut self,
        outputs: &[&'q Expr],
        input: &Grouped<'_>,
        groups: &mut Grid,
    ) -> Evaluated<Vec<(&'q Expr, Expression)>> {
        let mut results = Vec::new();
        for expr in
            parts(outputs, &|expr| is_aggregate(expr) || user_aggregate(expr, input).is_some())
        {
            let mut add = |call: AggregateCall| {
                let column = Expression::column(groups.declare(call.ty), call.ty);
                let mut aggregator = self.context.aggregator(call, &expr.location);
                if self.aggregators.iter().any(|earlier| earlier.call == aggregator.call) {
                    // A sum that the query repeats is counted only once among the sums that wrap
                    // around.
                    aggregator.losses = Default::default();
                }
                self.aggregators.push(aggregator);
                column
            };
            if let Some(call) = as_call(expr) {
                results.push((expr, add(input.names.bind_aggregate(call, &input.scope)?)));
            } else if let Some(Expression { node: Node::Call(stub, args), ty }) =
                user_aggregate(expr, input)
            {
                // The stub of an aggregate takes the number of values of each argument.
                let count = |arg| add(AggregateCall::new(Aggregate::Count, arg, SqlType::BigInt));
                results.push((
                    expr,
                    Expression::call(stub, args.into_iter().map(count).collect(), ty),
                ));
            }
        }
        for expr in
            parts(outputs, &|expr| matches!(&*function_name(expr), "GROUPING" | "GROUPING_ID"))
        {
            let mut keys = Vec::new();
            for arg in as_call(expr).iter().flat_map(|call| &call.args) {
                let bound = input.names.bind(arg, &input.scope)?;
                keys.extend(input.keys.iter().position(|key| *key == bound));
            }
            self.masks.push(keys);
            results
                .push((expr, Expression::column(groups.declare(SqlType::BigInt), SqlType::BigInt)));
        }
        Ok(results)
    }

    /// Widens the rounding of sums to all numbers that can ever have been in them.
    fn allow_for_retractions(&mut self, block: &SelectBlock<'_>) {
        let context = &self.context;
        let tables = 0..context.database.tables.len();
        let changes =
            || tables.clone().map(|at| context.database.inputs.change_count(at)).sum::<usize>();
        for aggregator in self.aggregators.iter_mut().filter(|call| call.is_rounded()) {
            let argument = &aggregator.argument;
            let has_argument = |grid: &&Grid| argument.columns.iter().all(|at| *at < grid.width());
            let values = match block.history(context).ok().filter(has_argument) {
                Some(grid) => grid.lines.iter().map(|line| argument.eval(&line.cells)).collect(),
                None => vec![Cell::any(&OpenCause::Rounding.at(&block.select.location))],
            };
            let mut traffic = Traffic::default();
            for cell in values.iter().filter(|cell| !cell.is_null()) {
                traffic.add(cell, argument.ty());
            }
            // Each change of the input can retract and add each line.
            traffic.operations *= 2.0 * (changes() + 1) as f64;
            aggregator.rounding = Rounding::WithRetractions(traffic);
        }
    }

    /// Whether pending windows can be aggregated without copying lines: each group lies in one
    /// window, and nothing but its keys reads that window.
    fn can_skip_copies(&self, rows: &Windowed, keys: &[Expression], sets: &[Vec<usize>]) -> bool {
        let Some(windows) = &rows.pending else { return true };
        let is_window = |at: usize| windows.columns.contains(&at);
        let is_end = |key: &usize| keys[*key].as_column() == Some(windows.columns.start + 1);
        let computed_keys = keys.iter().filter(|key| key.as_column().is_none());
        let arguments =
            self.aggregators.iter().flat_map(|aggregator| aggregator.call.expressions());
        sets.iter().all(|set| set.iter().any(is_end))
            && !computed_keys.chain(arguments).any(|value| value.reads_column(&is_window))
            && rows.grid.lines.iter().all(|line| windows.local_time(line).is_some())
    }

    /// Returns the groups of one grouping set. `windows` are the pending windows, if any.
    fn of_set(&self, set: &[usize], lines: Vec<Line>, windows: Option<&FixedWindows>) -> Vec<Line> {
        // The keys that come from the lines. `in_window` fills in those of the window later.
        let mut filled = set.to_vec();
        filled.retain(|at| {
            windows.is_none_or(|windows| !windows.columns.contains(&self.key_columns[*at]))
        });
        let key = Vec::from_iter(filled.iter().map(|at| self.key_columns[*at]));
        let mut visited = vec![Visited::default(); self.aggregators.len()];
        if set.is_empty() && self.empty_input == EmptyInput::OneRow {
            let (whole_range, part) = (0..lines.len(), Part { lines, mixed: None });
            let results = self.aggregate(&part, whole_range, &mut visited, EmptyInput::OneRow);
            return vec![self.group_line(set, &filled, Line::default(), &results)];
        }
        let mut groups = Vec::new();
        for mut part in partition(lines, &key) {
            visited.fill(Visited::default());
            let ranges = windows.map(|windows| windows.ranges(&mut part.lines));
            let mut of_range = |range: Range<usize>| {
                let keys = distinct_keys(&part.lines[range.clone()], part.mixed.as_ref(), &key);
                let results = self.aggregate(&part, range, &mut visited, EmptyInput::NoRow);
                let filled = &filled;
                keys.into_iter().map(move |key| self.group_line(set, filled, key, &results))
            };
            let Some((windows, ranges)) = windows.zip(ranges) else {
                groups.extend(of_range(0..part.lines.len()));
                continue;
            };
            // Consecutive windows with the same lines share one result.
            for same_lines in ranges.chunk_by(|(_, a), (_, b)| a == b) {
                let (_, range) = &same_lines[0];
                self.aggregators.iter().for_each(|call| call.copies.set(same_lines.len() as u64));
                for group in of_range(range.clone()) {
                    let copies = std::iter::repeat_n(group, same_lines.len()).zip(same_lines);
                    groups.extend(
                        copies.map(|(copy, (cells, _))| self.in_window(copy, set, windows, cells)),
                    );
                }
            }
        }
        groups
    }

    /// Fills the keys that are columns of a window.
    fn in_window(
        &self,
        mut group: Line,
        set: &[usize],
        windows: &FixedWindows,
        cells: &[Cell; 3],
    ) -> Line {
        for key in set.iter().filter(|key| windows.columns.contains(&self.key_columns[**key])) {
            group.cells[*key] = cells[self.key_columns[*key] - windows.columns.start].clone();
        }
        windows.uncertain_if_open(group, cells)
    }

    /// Returns the result of each aggregator over a range of the lines of `part`. `visited` holds
    /// the previous range of each aggregator in this part.
    fn aggregate(
        &self,
        part: &Part,
        range: Range<usize>,
        visited: &mut [Visited],
        empty_input: EmptyInput,
    ) -> Vec<Cell> {
        let (lines, mixed) = (&part.lines[range.clone()], part.mixed.as_ref());
        let result = |(aggregator, last): (&Aggregator, &mut Visited)| {
            if self.context.is_static() && lines.iter().all(Line::is_certain) {
                return aggregator.of_sequence(lines);
            }
            if mixed.is_none()
                && let Some(result) = aggregator.of_exact(&part.lines, range.clone(), last)
            {
                return result;
            }
            let mut fold = aggregator.start();
            for line in lines {
                // A group of one line exists only with that line.
                let is_implied = lines.len() == 1 && empty_input == EmptyInput::NoRow;
                fold.add(
                    line,
                    Truth::unless(mixed.max(line.uncertainty.as_ref()).filter(|_| !is_implied)),
                    0,
                );
            }
            if empty_input == EmptyInput::NoRow {
                fold.require_a_line();
            }
            fold.result()
        };
        self.aggregators.iter().zip(visited).map(result).collect()
    }

    /// Builds the line of a group: keys, results and `GROUPING` masks. `key` has the cells of the
    /// keys in `filled`, a part of `set`. The other keys are null.
    fn group_line(&self, set: &[usize], filled: &[usize], key: Line, results: &[Cell]) -> Line {
        let mut cells = Vec::with_capacity(self.key_columns.len() + results.len());
        cells.resize(self.key_columns.len(), NULL);
        filled.iter().zip(key.cells).for_each(|(at, cell)| cells[*at] = cell);
        cells.extend_from_slice(results);
        for keys in &self.masks {
            let mask =
                keys.iter().fold(0_i64, |mask, key| 2 * mask + i64::from(!set.contains(key)));
            cells.push(Cell::Exact(mask.into()));
        }
        Line { cells, ..key }
    }
}
