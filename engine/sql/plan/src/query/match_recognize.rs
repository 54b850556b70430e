//! Planning of `MATCH_RECOGNIZE`.

use std::cell::{Cell, RefCell};

use stormglass_api::value::Value;
use stormglass_sim::settings::{SettingsError, suggest};

use super::{Planner, bind_aggregate};
use crate::aggregate::Aggregate;
use crate::binder::{Binder, MAX_DELAY_MS, Scope};
use crate::expression::Expression;
use crate::match_recognize::{MatchExpr, MatchRef, MatchSelector, MatchSpec, Stage};
use crate::relation::{Column, Operator, Relation, Role};
use crate::syntax::{
    Expr, ExprKind, FunctionCall, Ident, MatchRecognize, SkipTo, TableRef, Variable, error_at,
};
use crate::types::SqlType;

/// Maximum count in a quantifier. The pattern has one state per repetition.
const MAX_REPEATS: usize = 10_000;

impl Planner<'_> {
    pub(super) fn plan_match(
        &self,
        table: &TableRef,
        clause: &MatchRecognize,
    ) -> Result<Relation, SettingsError> {
        let (relation, scope) = self.plan_source(table)?;
        let binder = Binder { scope: &scope, outer: None, hook: &|_| None };
        let mut partition = Vec::new();
        for by in &clause.partition {
            let Some(at) = binder.bind_expr(by)?.as_column() else {
                let help = "calculate it in a query below";
                return Err(error_at(&by.location, "PARTITION BY takes columns here", help));
            };
            partition.push(at);
        }
        let by = &clause.order[0];
        let time = binder.bind_expr(&by.expr)?;
        let role = binder.role(&time);
        let time = time.as_column().filter(|_| matches!(role, Role::Rowtime | Role::Proctime));
        let Some(time) = time.filter(|_| clause.order.len() == 1 && !by.descending) else {
            let help = "write ORDER BY and the column of the WATERMARK or of PROCTIME() alone";
            return Err(error_at(&by.expr.location, "a pattern follows time", help));
        };
        let is_event_time = role == Role::Rowtime;
        let names: Vec<&str> =
            clause.pattern.iter().map(|variable| variable.name.name.as_str()).collect();
        let variable_index = |name: &Ident| {
            names.iter().position(|other| *other == name.name).ok_or_else(|| {
                let help = suggest(&name.name, names.clone(), "variables");
                error_at(&name.location, format!("unknown variable `{}`", name.name), help)
            })
        };
        let mut stages = Vec::new();
        for (at, variable) in clause.pattern.iter().enumerate() {
            check_variable(variable, at + 1 == clause.pattern.len(), &names[..at])?;
            stages.push(Stage {
                name: variable.name.name.clone(),
                times: (variable.min, variable.max),
                greedy: !variable.reluctant,
                condition: None,
            });
        }
        for (name, condition) in &clause.define {
            let at = variable_index(name)?;
            let bound = bind_match_expr(condition, &scope, &names, Some(at))?;
            if bound.expression.ty != SqlType::Boolean {
                let message = format!("expected a condition, found {}", bound.expression.ty);
                return Err(error_at(&condition.location, message, "compare it with something"));
            }
            stages[at].condition = Some(bound);
        }
        if let SkipTo::First(name) | SkipTo::Last(name) = &clause.skip {
            variable_index(name)?;
        }
        let within = clause.within.as_ref().map(|expr| {
            let bound = binder.bind_expr(expr)?;
            let length = bound.as_literal().and_then(Value::as_int);
            let fits = |ms: &i64| bound.ty == SqlType::Interval && (1..=MAX_DELAY_MS).contains(ms);
            length.filter(fits).ok_or_else(|| {
                let message = "WITHIN takes an interval from 1 ms to 36,525 days";
                error_at(&expr.location, message, "write WITHIN INTERVAL '10' SECOND")
            })
        });
        let mut columns: Vec<Column> =
            partition.iter().map(|at| relation.columns[*at].clone()).collect();
        let mut measures = Vec::new();
        for (expr, name) in &clause.measures {
            let bound = bind_match_expr(expr, &scope, &names, None)?;
            let is_time =
                matches!(&bound.refs[..], [MatchRef { selector: MatchSelector::Time, .. }])
                    && bound.expression.as_column().is_some();
            let role = if is_time { role } else { Role::Plain };
            columns.push(Column::new(&name.name, bound.expression.ty).with_role(role));
            measures.push(bound);
        }
        let skip = clause.skip.clone();
        let within = within.transpose()?;
        let recognition = MatchSpec {
            partition,
            time_column: time,
            is_event_time,
            stages,
            skip,
            within,
            measures,
        };
        let operator = Operator::Match(recognition.into());
        Ok(Relation { operator, inputs: vec![relation], columns })
    }
}

/// Rejects the pattern variables and quantifiers that Flink rejects.
fn check_variable(
    variable: &Variable,
    is_last: bool,
    earlier: &[&str],
) -> Result<(), SettingsError> {
    let (name, times) = (&variable.name, (variable.min, variable.max));
    let refuse = |message: String, help: &str| Err(error_at(&name.location, message, help));
    if earlier.contains(&name.name.as_str()) {
        let help = "give each variable its own name";
        return refuse(format!("`{}` is in the pattern already", name.name), help);
    }
    if variable.max.is_some_and(|most| most == 0 || most < variable.min) {
        return refuse(
            format!("`{}` takes no rows", name.name),
            "write {1,3} for one to three rows",
        );
    }
    if variable.max.unwrap_or(variable.min) > MAX_REPEATS {
        let help = format!("write at most {MAX_REPEATS}, or `+` with a condition on COUNT");
        return refuse(format!("`{}` is repeated too often", name.name), &help);
    }
    if variable.reluctant && times == (0, Some(1)) {
        return refuse("`??` is not supported".into(), "write `?`");
    }
    let repeats = times != (0, Some(1)) && times.1 != Some(times.0);
    if is_last && repeats && !variable.reluctant {
        let help = "put a `?` behind its quantifier, or another variable behind it";
        return refuse(format!("`{}` is greedy and has no end", name.name), help);
    }
    Ok(())
}

/// Binds an expression over the rows of a match. `defining` is the index of the variable that a
/// `DEFINE` condition belongs to, or `None` for a measure.
fn bind_match_expr(
    expr: &Expr,
    scope: &Scope,
    names: &[&str],
    defining: Option<usize>,
) -> Result<MatchExpr, SettingsError> {
    let plain = Binder { scope, outer: None, hook: &|_| None };
    // Binds an expression over the rows of one variable, or over all rows.
    let bind_over_rows = |expr: &Expr| -> Result<(Option<usize>, Expression), SettingsError> {
        let found = Cell::new(None);
        let hook = |expr: &Expr| {
            let ExprKind::Name(parts) = &expr.kind else { return None };
            let [variable, column] = &parts[..] else { return None };
            let at = names.iter().position(|name| *name == variable.name)?;
            if found.replace(Some(at)).is_some_and(|other| other != at) {
                let message = "this value has columns of two variables";
                return Some(Err(error_at(&expr.location, message, "use one function for each")));
            }
            let (kind, location) = (ExprKind::Name(vec![column.clone()]), expr.location.clone());
            Some(plain.bind_expr(&Expr { kind, location }))
        };
        let bound = Binder { hook: &hook, ..plain }.bind_expr(expr)?;
        Ok((found.get(), bound))
    };
    let refs = RefCell::new(Vec::<MatchRef>::new());
    let add_ref = |variable: Option<usize>, selector: MatchSelector, ty: SqlType| {
        let mut taken = refs.borrow_mut();
        taken.push(MatchRef { variable, selector });
        Expression::column(scope.0.len() + taken.len() - 1, ty)
    };
    let bind_call = |call: &FunctionCall| -> Result<Option<Expression>, SettingsError> {
        let name = call.name.name.to_ascii_uppercase();
        if call.over.is_some() {
            return Err(error_at(
                &call.name.location,
                "OVER cannot stand in a pattern",
                "remove it",
            ));
        }
        match (name.as_str(), &call.args[..]) {
            ("MATCH_ROWTIME", []) => {
                Ok(Some(add_ref(None, MatchSelector::Time, SqlType::Timestamp(3))))
            }
            ("PREV" | "NEXT", _) => {
                let help = "write LAST(A.column, 1) for the row before";
                Err(error_at(&call.name.location, format!("{name} is not supported"), help))
            }
            ("FIRST" | "LAST", [arg, rest @ ..]) => {
                let (variable, expr) = bind_over_rows(arg)?;
                let offset = |expr: &Expr| {
                    let bound = plain.bind_expr(expr)?;
                    let rows = bound.as_literal().and_then(Value::as_int);
                    let rows = rows.filter(|_| bound.ty == SqlType::Int && rest.len() == 1);
                    rows.and_then(|rows| usize::try_from(rows).ok()).ok_or_else(|| {
                        let message = format!("{name} takes a value and a fixed number of rows");
                        error_at(&expr.location, message, format!("write {name}(A.column, 1)"))
                    })
                };
                let (row_offset, ty) = (rest.first().map_or(Ok(0), offset)?, expr.ty);
                let selector = if name == "FIRST" {
                    MatchSelector::First(row_offset, expr)
                } else {
                    MatchSelector::Last(row_offset, expr)
                };
                Ok(Some(add_ref(variable, selector, ty)))
            }
            _ => {
                let Some(found) =
                    Aggregate::find(&name).filter(|(function, ..)| !function.is_ranking())
                else {
                    return Ok(None);
                };
                let variable = Cell::new(None);
                let hook = |expr: &Expr| {
                    let read = bind_over_rows(expr);
                    Some(read.map(|(read_variable, read)| {
                        variable.set(variable.get().or(read_variable));
                        read
                    }))
                };
                let call = bind_aggregate(call, found, &Binder { hook: &hook, ..plain })?;
                let ty = call.ty;
                Ok(Some(add_ref(variable.get(), MatchSelector::Aggregate(call), ty)))
            }
        }
    };
    let hook = |expr: &Expr| match &expr.kind {
        ExprKind::Call(call) => bind_call(call).transpose(),
        ExprKind::Name(_) => Some(bind_over_rows(expr).map(|(variable, expr)| match defining {
            Some(_) if variable.is_none() || variable == defining => expr,
            _ => {
                let ty = expr.ty;
                add_ref(variable, MatchSelector::Last(0, expr), ty)
            }
        })),
        _ => None,
    };
    let expression = Binder { hook: &hook, ..plain }.bind_expr(expr)?;
    Ok(MatchExpr { expression, refs: refs.into_inner() })
}
