//! `MATCH_RECOGNIZE`.

use std::cell::{Cell, RefCell};

use stormglass_engine::api::value::Value;
use stormglass_sim::settings::{Mistake, suggest};

use super::{Planner, aggregate};
use crate::aggregate::Aggregate;
use crate::binder::{Binder, LONGEST_WAIT, Scope};
use crate::expression::Expression;
use crate::recognition::{Pick, Reading, Recognition, Stage, Taken};
use crate::relation::{Column, Operator, Relation, Role};
use crate::syntax::{Expr, Function, Ident, Matches, SkipTo, Source, Syntax, Variable, mistake};
use crate::types::SqlType;

/// Maximum number in a quantifier. The pattern has a state for each repetition.
const MOST_REPEATS: usize = 10_000;

impl Planner<'_> {
    pub(super) fn matches(&self, table: &Source, of: &Matches) -> Result<Relation, Mistake> {
        let (relation, scope) = self.alone(table)?;
        let binder = Binder { scope: &scope, outer: None, special: &|_| None };
        let mut partition = Vec::new();
        for by in &of.partition {
            let Some(at) = binder.read(by)?.as_column() else {
                let help = "calculate it in a query below";
                return Err(mistake(&by.place, "PARTITION BY takes columns here", help));
            };
            partition.push(at);
        }
        let time = binder.read(&of.order[0].by)?;
        let time = time.as_column().filter(|_| binder.role(&time) == Role::Rowtime);
        let Some(time) = time.filter(|_| of.order.len() == 1 && !of.order[0].descending) else {
            let help = "write ORDER BY and the column of the WATERMARK, nothing else";
            return Err(mistake(&of.order[0].by.place, "a pattern follows event time", help));
        };
        let names: Vec<&str> = of.pattern.iter().map(|of| of.name.name.as_str()).collect();
        let known = |name: &Ident| {
            names.iter().position(|other| *other == name.name).ok_or_else(|| {
                let help = suggest(&name.name, names.clone(), "variables");
                mistake(&name.place, format!("unknown variable `{}`", name.name), help)
            })
        };
        let mut stages = Vec::new();
        for (at, variable) in of.pattern.iter().enumerate() {
            check(variable, at + 1 == of.pattern.len(), &names[..at])?;
            stages.push(Stage {
                name: variable.name.name.clone(),
                times: (variable.least, variable.most),
                greedy: !variable.reluctant,
                condition: None,
            });
        }
        for (name, condition) in &of.define {
            let at = known(name)?;
            let read = reading(condition, &scope, &names, Some(at))?;
            if read.expression.ty != SqlType::Boolean {
                let message = format!("expected a condition, found {}", read.expression.ty);
                return Err(mistake(&condition.place, message, "compare it with something"));
            }
            stages[at].condition = Some(read);
        }
        if let SkipTo::First(name) | SkipTo::Last(name) = &of.skip {
            known(name)?;
        }
        let within = of.within.as_ref().map(|of| {
            let read = binder.read(of)?;
            let length = read.as_literal().and_then(Value::as_int);
            let fits = |ms: &i64| read.ty == SqlType::Interval && (1..=LONGEST_WAIT).contains(ms);
            length.filter(fits).ok_or_else(|| {
                let message = "WITHIN takes an interval from 1 ms to 36,525 days";
                mistake(&of.place, message, "write WITHIN INTERVAL '10' SECOND")
            })
        });
        let mut columns: Vec<Column> =
            partition.iter().map(|at| relation.columns[*at].clone()).collect();
        let mut measures = Vec::new();
        for (expr, name) in &of.measures {
            let read = reading(expr, &scope, &names, None)?;
            let is_time = matches!(&read.taken[..], [Taken { pick: Pick::Time, .. }])
                && read.expression.as_column().is_some();
            let role = if is_time { Role::Rowtime } else { Role::Plain };
            columns.push(Column::new(&name.name, read.expression.ty).with(role));
            measures.push(read);
        }
        let skip = of.skip.clone();
        let within = within.transpose()?;
        let recognition = Recognition { partition, time, stages, skip, within, measures };
        let operator = Operator::Match(recognition.into());
        Ok(Relation { operator, inputs: vec![relation], columns })
    }
}

/// Refuses what Flink refuses.
fn check(variable: &Variable, is_last: bool, before: &[&str]) -> Result<(), Mistake> {
    let (name, times) = (&variable.name, (variable.least, variable.most));
    let refuse = |message: String, help: &str| Err(mistake(&name.place, message, help));
    if before.contains(&name.name.as_str()) {
        let help = "give each variable its own name";
        return refuse(format!("`{}` is in the pattern already", name.name), help);
    }
    if variable.most.is_some_and(|most| most == 0 || most < variable.least) {
        return refuse(
            format!("`{}` takes no rows", name.name),
            "write {1,3} for one to three rows",
        );
    }
    if variable.most.unwrap_or(variable.least) > MOST_REPEATS {
        let help = format!("write at most {MOST_REPEATS}, or `+` with a condition on COUNT");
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

/// Reads an expression over the rows of a match. `own` is the variable that it defines, for the
/// current row; without one it is a measure.
fn reading(
    expr: &Expr,
    scope: &Scope,
    names: &[&str],
    own: Option<usize>,
) -> Result<Reading, Mistake> {
    let plain = Binder { scope, outer: None, special: &|_| None };
    // An expression over one variable, or over all rows.
    let of_rows = |expr: &Expr| -> Result<(Option<usize>, Expression), Mistake> {
        let found = Cell::new(None);
        let special = |expr: &Expr| {
            let Syntax::Name(parts) = &expr.what else { return None };
            let [variable, column] = &parts[..] else { return None };
            let at = names.iter().position(|name| *name == variable.name)?;
            if found.replace(Some(at)).is_some_and(|other| other != at) {
                let message = "this value has columns of two variables";
                return Some(Err(mistake(&expr.place, message, "use one function for each")));
            }
            let (what, place) = (Syntax::Name(vec![column.clone()]), expr.place.clone());
            Some(plain.read(&Expr { what, place }))
        };
        let read = Binder { special: &special, ..plain }.read(expr)?;
        Ok((found.get(), read))
    };
    let taken = RefCell::new(Vec::<Taken>::new());
    let take = |variable: Option<usize>, pick: Pick, ty: SqlType| {
        let mut taken = taken.borrow_mut();
        taken.push(Taken { variable, pick });
        Expression::column(scope.0.len() + taken.len() - 1, ty)
    };
    let called = |call: &Function| -> Result<Option<Expression>, Mistake> {
        let name = call.name.name.to_ascii_uppercase();
        if call.over.is_some() {
            return Err(mistake(&call.name.place, "OVER cannot stand in a pattern", "remove it"));
        }
        match (name.as_str(), &call.args[..]) {
            ("MATCH_ROWTIME", []) => Ok(Some(take(None, Pick::Time, SqlType::Timestamp(3)))),
            ("PREV" | "NEXT", _) => {
                let help = "write LAST(A.column, 1) for the row before";
                Err(mistake(&call.name.place, format!("{name} is not supported"), help))
            }
            ("FIRST" | "LAST", [of, back @ ..]) => {
                let (variable, of) = of_rows(of)?;
                let offset = |of: &Expr| {
                    let read = plain.read(of)?;
                    let rows = read.as_literal().and_then(Value::as_int);
                    let rows = rows.filter(|_| read.ty == SqlType::Int && back.len() == 1);
                    rows.and_then(|rows| usize::try_from(rows).ok()).ok_or_else(|| {
                        let message = format!("{name} takes a value and a fixed number of rows");
                        mistake(&of.place, message, format!("write {name}(A.column, 1)"))
                    })
                };
                let (back, ty) = (back.first().map_or(Ok(0), offset)?, of.ty);
                let pick =
                    if name == "FIRST" { Pick::First(back, of) } else { Pick::Last(back, of) };
                Ok(Some(take(variable, pick, ty)))
            }
            _ => {
                let Some(found) = Aggregate::find(&name).filter(|(of, ..)| !of.is_ranking()) else {
                    return Ok(None);
                };
                let variable = Cell::new(None);
                let special = |expr: &Expr| {
                    let read = of_rows(expr);
                    Some(read.map(|(of, read)| {
                        variable.set(variable.get().or(of));
                        read
                    }))
                };
                let call = aggregate(call, found, &Binder { special: &special, ..plain })?;
                let ty = call.ty;
                Ok(Some(take(variable.get(), Pick::Aggregate(call), ty)))
            }
        }
    };
    let special = |expr: &Expr| match &expr.what {
        Syntax::Call(call) => called(call).transpose(),
        Syntax::Name(_) => Some(of_rows(expr).map(|(variable, of)| match own {
            Some(_) if variable.is_none() || variable == own => of,
            _ => {
                let ty = of.ty;
                take(variable, Pick::Last(0, of), ty)
            }
        })),
        _ => None,
    };
    let expression = Binder { special: &special, ..plain }.read(expr)?;
    Ok(Reading { expression, taken: taken.into_inner() })
}
