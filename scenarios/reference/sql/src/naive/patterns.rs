//! Evaluates `MATCH_RECOGNIZE`: its `DEFINE` conditions and its measures.
//!
//! Part of the reference evaluator. A `Grid` is a table of `Line`s: expected rows that are either
//! *certain* or optional, and whose cells are *open* if they allow several values. A partition is
//! `mixed` if open keys leave it unknown whether its lines belong together. `matcher` finds the
//! matches.

use std::cell::RefCell;

use stormglass_sql_functions::column::{Column, Role};
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_plan::binder::{Binder, Scope};
use stormglass_sql_syntax::{Expr, ExprKind, MatchRecognize, SkipTo, SqlResult};

use super::context::{Context, Evaluated, can_wait, check_size};
use super::fold::Aggregator;
use super::formula::Formula;
use super::grid::Grid;
use super::matcher::{Match, MatchedRows, Matcher, Matches};
use super::names::{as_call, bind_aggregate, constant, function_name, is_aggregate};
use super::order::{SortColumn, SortedLines};
use super::partitions::{Part, partition};
use crate::cell::{Cell, NULL, OpenCause, Origin};
use crate::line::{Line, Truth};

/// An operand such as `LAST(A.v)` or `SUM(v)`, which reads the rows of one variable, or all rows of
/// a match.
struct Navigation {
    variable: Option<usize>,
    kind: NavigationKind,
}

enum NavigationKind {
    First {
        value: Formula,
        skipped: usize,
    },
    Last {
        value: Formula,
        skipped: usize,
    },
    Aggregate(Box<Aggregator>),
    /// `MATCH_ROWTIME`.
    Time(SqlType),
}

/// A definition or a measure: a formula over the values of its navigations.
struct MatchFormula {
    navigations: Vec<Navigation>,
    formula: Formula,
}

impl MatchFormula {
    fn eval(&self, rows: MatchedRows<'_>, lines: &[Line], time: &Cell) -> Cell {
        let navigate = |Navigation { variable, kind }: &Navigation| {
            let rows = variable.map_or(rows.lines, |variable| rows.of_variable(variable));
            let value_at = |row: Option<&usize>, value: &Formula| {
                row.map_or(NULL, |row| value.eval(&lines[*row].cells))
            };
            match kind {
                NavigationKind::First { value, skipped } => value_at(rows.get(*skipped), value),
                NavigationKind::Last { value, skipped } => {
                    value_at(rows.iter().nth_back(*skipped), value)
                }
                NavigationKind::Aggregate(aggregator) => {
                    aggregator.of_sequence(rows.iter().map(|row| &lines[*row]))
                }
                NavigationKind::Time(_) => time.clone(),
            }
        };
        self.formula.eval(&Vec::from_iter(self.navigations.iter().map(navigate)))
    }

    /// Returns the values for all matches that the lines can have.
    fn of_any_match(&self, lines: &[Line], origin: &Origin) -> Cell {
        let navigate = |navigation: &Navigation| match &navigation.kind {
            NavigationKind::First { value, .. } | NavigationKind::Last { value, .. } => {
                let values = Vec::from_iter(lines.iter().map(|line| value.eval(&line.cells)));
                Cell::union(&values, origin).or_null(origin)
            }
            NavigationKind::Aggregate(aggregator) => aggregator.of_any_subset(lines, origin),
            NavigationKind::Time(_) => Cell::any(origin),
        };
        self.formula.eval(&Vec::from_iter(self.navigations.iter().map(navigate)))
    }
}

struct PatternBinder<'a> {
    context: Context<'a>,
    clause: &'a MatchRecognize,
    scope: &'a Scope,
}

impl PatternBinder<'_> {
    fn bind(&self, expr: &Expr) -> SqlResult<MatchFormula> {
        let navigations = RefCell::new(Vec::new());
        let add = |navigation: Navigation| {
            let ty = match &navigation.kind {
                NavigationKind::First { value, .. } | NavigationKind::Last { value, .. } => {
                    value.ty()
                }
                NavigationKind::Aggregate(aggregator) => aggregator.call.ty,
                NavigationKind::Time(ty) => *ty,
            };
            navigations.borrow_mut().push(navigation);
            Expression::column(navigations.borrow().len() - 1, ty)
        };
        let hook = |part: &Expr| Some(self.navigation(part).transpose()?.map(add));
        let bound = Binder { scope: self.scope, outer: None, hook: &hook }.bind_expr(expr)?;
        Ok(MatchFormula {
            navigations: navigations.take(),
            formula: self.context.formula(&bound, &expr.location),
        })
    }

    /// Binds an expression that is a navigation. Returns `None` for any other, whose operands are
    /// then tried.
    fn navigation(&self, expr: &Expr) -> SqlResult<Option<Navigation>> {
        // Binding `A.v` records the variable `A`, and yields the plain column `v`.
        let variable = std::cell::Cell::new(None);
        let hook = |part: &Expr| {
            let ExprKind::Name(path) = &part.kind else { return None };
            let [qualifier, column] = &path[..] else { return None };
            let at =
                self.clause.pattern.iter().position(|known| known.name.name == qualifier.name)?;
            variable.set(variable.get().or(Some(at)));
            let plain = Expr {
                kind: ExprKind::Name(vec![column.clone()]),
                location: part.location.clone(),
            };
            Some(self.scope.binder().bind_expr(&plain))
        };
        let binder = Binder { scope: self.scope, outer: None, hook: &hook };
        let formula = |value: &Expr| {
            binder.bind_expr(value).map(|bound| self.context.formula(&bound, &value.location))
        };
        let skipped = |args: &[Expr]| args.get(1).map_or(Ok(0), constant).map(|rows| rows as usize);
        let kind = match (&*function_name(expr), as_call(expr)) {
            _ if matches!(expr.kind, ExprKind::Name(_)) => {
                NavigationKind::Last { value: formula(expr)?, skipped: 0 }
            }
            ("FIRST", Some(call)) => NavigationKind::First {
                value: formula(&call.args[0])?,
                skipped: skipped(&call.args)?,
            },
            ("LAST", Some(call)) => NavigationKind::Last {
                value: formula(&call.args[0])?,
                skipped: skipped(&call.args)?,
            },
            ("MATCH_ROWTIME", Some(call)) => NavigationKind::Time(match call.args.first() {
                Some(time) => formula(time)?.ty(),
                None => SqlType::Timestamp(3),
            }),
            (_, Some(call)) if is_aggregate(expr) => {
                let mut aggregator =
                    self.context.aggregator(bind_aggregate(call, &binder)?, &expr.location);
                aggregator.add_in_order();
                NavigationKind::Aggregate(Box::new(aggregator))
            }
            _ => return Ok(None),
        };
        Ok(Some(Navigation { variable: variable.get(), kind }))
    }
}

struct Pattern<'a> {
    clause: &'a MatchRecognize,
    key: Vec<usize>,
    order: SortColumn,
    within: Option<i64>,
    watermark: Option<i64>,
    /// By variable.
    definitions: Vec<Option<MatchFormula>>,
    measures: Vec<MatchFormula>,
}

impl Context<'_> {
    pub(super) fn matches(&self, mut input: Grid, clause: &MatchRecognize) -> Evaluated<Grid> {
        let key = clause.partition.iter().map(|key| self.column_for(key, &mut input));
        let key = key.collect::<Evaluated<Vec<_>>>()?;
        let time = self.column_for(&clause.order[0].expr, &mut input)?;
        let binder = PatternBinder { context: *self, clause, scope: &input.scope };
        let mut definitions = Vec::new();
        for variable in &clause.pattern {
            let definition =
                clause.define.iter().rfind(|(name, _)| name.name == variable.name.name);
            definitions.push(definition.map(|(_, condition)| binder.bind(condition)).transpose()?);
        }
        let mut columns = Vec::from_iter(key.iter().map(|at| input.column(*at).clone()));
        let mut measures = Vec::new();
        for (expr, name) in &clause.measures {
            let measure = binder.bind(expr)?;
            let role = if function_name(expr) == "MATCH_ROWTIME" {
                input.column(time).role
            } else {
                Role::Plain
            };
            columns.push(Column::new(&name.name, measure.formula.ty()).with_role(role));
            measures.push(measure);
        }
        let within = clause.within.as_ref().map(constant).transpose()?;
        let order = SortColumn::new(&input, time, &clause.order[0]);
        let watermark = self.database.watermark;
        let pattern = Pattern { clause, key, order, within, watermark, definitions, measures };
        let mut result = Grid { scope: Scope::new(&columns, None), ..Grid::default() };
        for part in partition(input.lines, &pattern.key) {
            result.lines.extend(pattern.lines(part)?);
        }
        Ok(result)
    }
}

impl Pattern<'_> {
    /// Returns the output of one partition: a line for each possible match, and optional lines with
    /// any measures for the rows that the matcher could not decide.
    fn lines(&self, Part { lines, mixed }: Part) -> Evaluated<Vec<Line>> {
        let location = &self.clause.order[0].expr.location;
        let sorted = SortedLines::new(lines, &[self.order], location);
        let (lines, origin) = (&sorted.lines, mixed.as_ref().unwrap_or(&sorted.origin));
        let Matches { certain, possible, undecided } = match mixed {
            Some(_) => Matches { undecided: lines.len(), ..Matches::default() },
            None => self.search(&sorted),
        };
        let column = |at: &usize| Cell::union(lines.iter().map(|line| &line.cells[*at]), origin);
        let key = Line::new(self.key.iter().map(column).collect());
        let of_match = |found: &Match| {
            let rows = MatchedRows { lines: &found.lines, counts: &found.counts };
            // The time of a match is that at which it is reported.
            let time = match found.has_waited {
                true => &Cell::any(&OpenCause::Watermark.at(location)),
                false => self.time_of(rows, lines),
            };
            let measures = self.measures.iter().map(|measure| measure.eval(rows, lines, time));
            let line = key.extended(&Vec::from_iter(measures));
            let last = self.time_of(rows, lines).latest_time();
            let timeout = last.zip(self.within).map(|(last, within)| last + within + 1);
            let still_waits = found.has_waited && can_wait(timeout, self.watermark);
            if certain.contains(found) && !still_waits {
                line
            } else {
                line.with_uncertainty(origin)
            }
        };
        let mut result = Vec::from_iter(possible.iter().map(of_match));
        if undecided > 0 {
            let count = self.max_matches(undecided);
            check_size(count, location)?;
            let measures = self.measures.iter().map(|measure| measure.of_any_match(lines, origin));
            result.extend(vec![
                key.extended(&Vec::from_iter(measures)).with_uncertainty(origin);
                count
            ]);
        }
        Ok(result)
    }

    fn time_of<'l>(&self, rows: MatchedRows<'_>, lines: &'l [Line]) -> &'l Cell {
        &lines[rows.lines[rows.lines.len() - 1]].cells[self.order.column]
    }

    fn search(&self, sorted: &SortedLines) -> Matches {
        let lines = &sorted.lines;
        let is_defined = &|rows: MatchedRows<'_>| match &self.definitions[rows.counts.len() - 1] {
            Some(condition) => {
                Truth::of_cell(&condition.eval(rows, lines, self.time_of(rows, lines)))
            }
            None => Truth::Yes,
        };
        let (Pattern { clause, within, .. }, time) = (self, self.order.column);
        Matcher { clause, sorted, time, within: *within, is_defined, found: Matches::default() }
            .run()
    }

    /// Returns an upper bound of the matches among `rows` rows. A row begins at most one match,
    /// unless a match can skip to its own first row.
    fn max_matches(&self, rows: usize) -> usize {
        let MatchRecognize { skip, pattern, .. } = self.clause;
        let (SkipTo::First(to) | SkipTo::Last(to)) = skip else { return rows };
        let mut required = pattern.iter().filter(|variable| variable.min > 0);
        if required.position(|variable| variable.name.name == to.name) > Some(0) {
            return rows;
        }
        let lengths =
            pattern.iter().map(|variable| variable.max.map_or(rows, |max| max - variable.min) + 1);
        lengths.fold(rows, usize::saturating_mul)
    }
}
