//! Planning of `MATCH_RECOGNIZE`.
//!
//! Each pattern variable becomes a `Stage`. A value that an expression reads from other rows of the
//! match, such as `LAST(A.price)`, becomes a `MatchRef`, which the expression sees as an extra
//! column after those of the input.

use std::cell::{Cell, RefCell};

use stormglass_api::operators::pattern::Skip;
use stormglass_sql_functions::aggregate::Aggregate;
use stormglass_sql_functions::column::{Column, Role};
use stormglass_sql_functions::datetime::MAX_DELAY_MS;
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_functions::limits::MAX_REPEATS;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_operators::pattern::{
    MatchExpr, MatchRef, MatchSelector, MatchSpec, Stage, stage_name,
};
use stormglass_sql_syntax::{
    Expr, ExprKind, FunctionCall, Ident, MatchRecognize, SkipTo, SortKey, SqlResult, TableRef,
    Variable, error_at, fail_at,
};

use super::Planner;
use super::aggregation::bind_aggregate;
use crate::binder::Binder;
use crate::relation::{Operator, Relation};

impl Planner<'_> {
    pub(super) fn plan_match(
        &self,
        table: &TableRef,
        clause: &MatchRecognize,
    ) -> SqlResult<Relation> {
        let (relation, scope) = self.plan_source(table)?;
        let binder = scope.binder();
        let column = |by: &Expr| {
            let help = "compute it in a subquery";
            let column = binder.bind_expr(by)?.as_column();
            column.ok_or_else(|| {
                error_at(&by.location, "PARTITION BY accepts only columns here", help)
            })
        };
        let partition = clause.partition.iter().map(column).collect::<Result<Vec<_>, _>>()?;
        let (time_column, time_role) = bind_order(&clause.order, &binder)?;
        let names = clause.pattern.iter().map(|variable| variable.name.name.as_str()).collect();
        let pattern = PatternBinder { plain: binder, names, refs: RefCell::default() };
        let (stages, skip) = (pattern.bind_stages(clause)?, pattern.bind_skip(&clause.skip)?);
        let mut columns: Vec<Column> =
            partition.iter().map(|at| relation.columns[*at].clone()).collect();
        let mut measures = Vec::new();
        for (expr, name) in &clause.measures {
            let bound = pattern.bind(expr, None)?;
            // A measure that is just `MATCH_ROWTIME()` remains a time attribute.
            let is_time =
                matches!(&bound.refs[..], [MatchRef { selector: MatchSelector::Time, .. }])
                    && bound.expression.as_column().is_some();
            let role = if is_time { time_role } else { Role::Plain };
            columns.push(Column::new(&name.name, bound.expression.ty).with_role(role));
            measures.push(bound);
        }
        let within = clause.within.as_ref().map(|expr| bind_within(expr, &binder)).transpose()?;
        let is_event_time = time_role == Role::Rowtime;
        let spec =
            MatchSpec { partition, time_column, is_event_time, stages, skip, within, measures };
        let operator = Operator::Match(spec.into(), table.location.clone());
        Ok(Relation { operator, inputs: vec![relation], columns })
    }
}

/// Returns the time column by which rows are matched, and its role.
fn bind_order(order: &[SortKey], binder: &Binder<'_>) -> SqlResult<(usize, Role)> {
    let time = binder.bind_expr(&order[0].expr)?;
    match (time.as_column(), binder.role(&time), order) {
        (Some(at), role @ (Role::Rowtime | Role::Proctime), [by]) if !by.descending => {
            Ok((at, role))
        }
        _ => {
            let help = "ORDER BY only the WATERMARK or PROCTIME() column, ascending";
            fail_at(
                &order[0].expr.location,
                "MATCH_RECOGNIZE must be ordered by a time attribute",
                help,
            )
        }
    }
}

/// Returns the maximum duration of a match in milliseconds.
fn bind_within(expr: &Expr, binder: &Binder<'_>) -> SqlResult<i64> {
    let bound = binder.bind_expr(expr)?;
    let length = bound.int_literal();
    let fits = |ms: &i64| bound.ty == SqlType::Interval && (1..=MAX_DELAY_MS).contains(ms);
    length.filter(fits).ok_or_else(|| {
        let message = "WITHIN takes an interval from 1 ms to 36,525 days";
        error_at(&expr.location, message, "write WITHIN INTERVAL '10' SECOND")
    })
}

/// Rejects the pattern variables and quantifiers that Flink rejects.
fn check_variable(variable: &Variable, is_last: bool, earlier: &[&str]) -> SqlResult {
    let (name, is_optional) = (&variable.name, variable.min == 0 && variable.max == Some(1));
    let refuse = |message: String, help: &str| fail_at(&name.location, message, help);
    if earlier.contains(&name.name.as_str()) {
        let help = "give each variable its own name";
        return refuse(format!("`{}` is in the pattern already", name.name), help);
    }
    if variable.max.is_some_and(|most| most == 0 || most < variable.min) {
        return refuse(
            format!("`{}` matches no rows", name.name),
            "write {1,3} for one to three rows",
        );
    }
    if variable.max.unwrap_or(variable.min) > MAX_REPEATS {
        let help = format!("write at most {MAX_REPEATS}, or `+` with a condition on COUNT");
        return refuse(format!("`{}` is repeated too often", name.name), &help);
    }
    if variable.reluctant && is_optional {
        return refuse("`??` is not supported".into(), "write `?`");
    }
    let repeats = !is_optional && variable.max != Some(variable.min);
    if is_last && repeats && !variable.reluctant {
        let help = "add `?` after its quantifier, or another variable after it";
        return refuse(format!("the last variable `{}` cannot be greedy", name.name), help);
    }
    Ok(())
}

/// Binds the clauses that name the variables of a pattern.
struct PatternBinder<'a> {
    /// Binds over one row.
    plain: Binder<'a>,
    names: Vec<&'a str>,
    /// The values of other rows that the current expression reads.
    refs: RefCell<Vec<MatchRef>>,
}

impl PatternBinder<'_> {
    fn variable_index(&self, name: &Ident) -> SqlResult<usize> {
        name.position_in(self.names.iter().copied(), "variable")
    }

    /// Binds `PATTERN` and `DEFINE`.
    fn bind_stages(&self, clause: &MatchRecognize) -> SqlResult<Vec<Stage>> {
        let mut stages = Vec::new();
        for (at, variable) in clause.pattern.iter().enumerate() {
            check_variable(variable, at + 1 == clause.pattern.len(), &self.names[..at])?;
            stages.push(Stage {
                name: variable.name.name.clone(),
                times: (variable.min, variable.max),
                greedy: !variable.reluctant,
                condition: None,
            });
        }
        for (name, condition) in &clause.define {
            let at = self.variable_index(name)?;
            let bound = self.bind(condition, Some(at))?;
            if bound.expression.ty != SqlType::Boolean {
                let message = format!("expected a condition, found {}", bound.expression.ty);
                return fail_at(&condition.location, message, "compare it with something");
            }
            stages[at].condition = Some(bound);
        }
        Ok(stages)
    }

    fn bind_skip(&self, skip: &SkipTo) -> SqlResult<Skip> {
        let stage = |name: &Ident| self.variable_index(name).map(|_| stage_name(&name.name).into());
        Ok(match skip {
            SkipTo::NextRow => Skip::ToNext,
            SkipTo::PastLastRow => Skip::PastLast,
            SkipTo::First(name) => Skip::ToFirst(stage(name)?),
            SkipTo::Last(name) => Skip::ToLast(stage(name)?),
        })
    }

    /// Binds an expression over the rows of a match. `defining` is the index of the variable that a
    /// `DEFINE` condition belongs to, or `None` for a measure.
    fn bind(&self, expr: &Expr, defining: Option<usize>) -> SqlResult<MatchExpr> {
        let hook = |expr: &Expr| match &expr.kind {
            ExprKind::Call(call) => self.bind_call(call).transpose(),
            ExprKind::Name(_) => Some(self.bind_over_rows(expr).map(|(variable, value)| {
                // In `DEFINE`, a column without a variable, or of the variable being defined, is
                // that of the current row. Any other column is that of the last matched row.
                let is_current = defining.is_some() && (variable.is_none() || variable == defining);
                if is_current {
                    value
                } else {
                    self.add_ref(variable, value.ty, MatchSelector::Last(0, value))
                }
            })),
            _ => None,
        };
        let expression = Binder { hook: &hook, ..self.plain }.bind_expr(expr)?;
        Ok(MatchExpr { expression, refs: self.refs.take() })
    }

    /// Binds an expression over the rows of one variable, whose index it returns, or over all rows.
    fn bind_over_rows(&self, expr: &Expr) -> SqlResult<(Option<usize>, Expression)> {
        let named_variable = Cell::new(None);
        let hook = |expr: &Expr| {
            let ExprKind::Name(parts) = &expr.kind else { return None };
            let [variable, column] = &parts[..] else { return None };
            let at = self.names.iter().position(|name| *name == variable.name)?;
            if named_variable.replace(Some(at)).is_some_and(|other| other != at) {
                let message = "this expression reads columns of two pattern variables";
                return Some(fail_at(&expr.location, message, "use one function for each"));
            }
            let (kind, location) = (ExprKind::Name(vec![column.clone()]), expr.location.clone());
            Some(self.plain.bind_expr(&Expr { kind, location }))
        };
        let bound = Binder { hook: &hook, ..self.plain }.bind_expr(expr)?;
        Ok((named_variable.get(), bound))
    }

    /// Returns the extra column that holds a value of other rows.
    fn add_ref(&self, variable: Option<usize>, ty: SqlType, selector: MatchSelector) -> Expression {
        let mut refs = self.refs.borrow_mut();
        refs.push(MatchRef { variable, selector });
        Expression::column(self.plain.scope.0.len() + refs.len() - 1, ty)
    }

    /// Binds a call that reads other rows. Returns `None` for a scalar function.
    fn bind_call(&self, call: &FunctionCall) -> SqlResult<Option<Expression>> {
        let (name, location) = (call.name.name.to_ascii_uppercase(), &call.name.location);
        let aggregate = Aggregate::find(&name).filter(|(function, ..)| !function.is_ranking());
        Ok(Some(match (name.as_str(), &call.args[..]) {
            _ if call.over.is_some() => {
                return fail_at(location, "OVER cannot appear in a pattern", "remove it");
            }
            ("PREV" | "NEXT", _) => {
                let help = "write LAST(A.column, 1) for the row before";
                return fail_at(location, format!("{name} is not supported, as in Flink"), help);
            }
            ("MATCH_ROWTIME", []) => self.add_ref(None, SqlType::Timestamp(3), MatchSelector::Time),
            ("MATCH_ROWTIME", [time]) => {
                let time = self.plain.bind_expr(time)?;
                if self.plain.role(&time) != Role::Rowtime {
                    let help = "name the first column of ORDER BY";
                    return fail_at(location, "MATCH_ROWTIME takes an event time", help);
                }
                self.add_ref(None, time.ty, MatchSelector::Time)
            }
            ("FIRST" | "LAST", [arg, rest @ ..]) => {
                let (variable, value) = self.bind_over_rows(arg)?;
                let select =
                    if name == "FIRST" { MatchSelector::First } else { MatchSelector::Last };
                self.add_ref(variable, value.ty, select(self.bind_offset(&name, rest)?, value))
            }
            _ => {
                let Some(function) = aggregate else { return Ok(None) };
                let first_variable = Cell::new(None);
                let hook = |expr: &Expr| {
                    Some(self.bind_over_rows(expr).map(|(variable, value)| {
                        first_variable.set(first_variable.get().or(variable));
                        value
                    }))
                };
                let call = bind_aggregate(call, function, &Binder { hook: &hook, ..self.plain })?;
                self.add_ref(first_variable.get(), call.ty, MatchSelector::Aggregate(call))
            }
        }))
    }

    /// Binds the number of rows of `FIRST` or `LAST`, given the arguments after the value.
    fn bind_offset(&self, name: &str, args: &[Expr]) -> SqlResult<usize> {
        let Some(expr) = args.first() else { return Ok(0) };
        let bound = self.plain.bind_expr(expr)?;
        let rows = bound.int_literal();
        let rows = rows.filter(|_| bound.ty == SqlType::Int && args.len() == 1);
        rows.and_then(|rows| usize::try_from(rows).ok()).ok_or_else(|| {
            let message = format!("{name} takes a value and a fixed number of rows");
            error_at(&expr.location, message, format!("write {name}(A.column, 1)"))
        })
    }
}
