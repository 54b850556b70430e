//! Plans calls with an `OVER` clause.

use std::cell::RefCell;
use std::mem::discriminant;

use stormglass_sql_functions::aggregate::{Aggregate, AggregateCall};
use stormglass_sql_functions::column::{Column, Role};
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_operators::over::Frame;
use stormglass_sql_syntax::{
    Expr, ExprKind, FunctionCall, Ident, Over, Select, SortKey, SqlResult, TextRange, error_at,
    fail_at, or_use_flink,
};

use super::aggregation::bind_aggregate;
use super::{check_uncorrelated, to_order};
use crate::FlinkVersion;
use crate::binder::Binder;
use crate::relation::{Operator, Relation};
use crate::session::Session;

/// First placeholder column index for `OVER` results, whose columns are added later.
const OVER_BASE: usize = 1 << 32;

#[derive(Clone)]
struct OverWindow {
    partition: Vec<Expression>,
    order: Vec<(Expression, SortKey)>,
    frame: Frame,
}

impl OverWindow {
    /// Whether both windows are equal, so that one operator can compute both calls.
    fn is_same_window(&self, other: &OverWindow) -> bool {
        let order = |window: &OverWindow| -> Vec<(Expression, bool, bool)> {
            let order = window.order.iter();
            order.map(|(expr, key)| (expr.clone(), key.descending, key.nulls_first)).collect()
        };
        (&self.partition, order(self), self.frame) == (&other.partition, order(other), other.frame)
    }
}

struct OverCall {
    window: OverWindow,
    call: AggregateCall,
    location: TextRange,
}

/// The distinct `OVER` calls of one query.
pub(super) struct OverCalls {
    calls: RefCell<Vec<OverCall>>,
    /// Whether `LAG` casts its default value. In streaming mode, Flink 1.20.3 does not.
    casts_default: bool,
}

impl OverCalls {
    pub(super) fn new(session: &Session) -> OverCalls {
        let casts_default = session.version != FlinkVersion::V1_20 || session.settings.is_batch;
        OverCalls { calls: RefCell::default(), casts_default }
    }

    /// Rejects a numeric default of `LAG` whose type differs from the value's, where Flink would
    /// not cast it.
    fn check_default(&self, call: &FunctionCall, binder: &Binder<'_>) -> SqlResult {
        let is_exact = !self.casts_default && call.name.name.eq_ignore_ascii_case("LAG");
        let ([value, _, default], true) = (&call.args[..], is_exact) else { return Ok(()) };
        let (ty, given) = (binder.bind_expr(value)?.ty, binder.bind_expr(default)?.ty);
        if given.is_number() && discriminant(&given) != discriminant(&ty) {
            let message = format!("in Flink 1.20, LAG of {ty} cannot have a default of {given}");
            return fail_at(&default.location, message, format!("write CAST(... AS {ty})"));
        }
        Ok(())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.calls.borrow().is_empty()
    }

    /// Binds an expression to a placeholder column, if it is a call with `OVER`.
    pub(super) fn bind(
        &self,
        expr: &Expr,
        select: &Select,
        binder: &Binder<'_>,
    ) -> Option<SqlResult<Expression>> {
        let ExprKind::Call(call) = &expr.kind else { return None };
        let over = resolve_window(call.over.as_ref()?, &select.windows);
        let over = self.check_default(call, binder).and(over);
        Some(over.and_then(|over| bind_over_call(call, &over, binder)).map(|(window, call)| {
            let (mut calls, ty) = (self.calls.borrow_mut(), call.ty);
            let is_same =
                |other: &OverCall| other.window.is_same_window(&window) && other.call == call;
            let at = calls.iter().position(is_same).unwrap_or(calls.len());
            if at == calls.len() {
                calls.push(OverCall { window, call, location: expr.location.clone() });
            }
            Expression::column(OVER_BASE + at, ty)
        }))
    }

    /// Adds the operator, if there are calls. Also maps placeholders to columns.
    pub(super) fn add_to(
        &self,
        mut relation: Relation,
        is_correlated: bool,
    ) -> SqlResult<(Relation, impl Fn(usize) -> usize + use<>)> {
        let calls = self.calls.take();
        if let Some(first) = calls.first() {
            if is_correlated {
                let message = "OVER is not supported in a correlated subquery";
                return fail_at(
                    &first.location,
                    message,
                    or_use_flink("use PARTITION BY and a join"),
                );
            }
            if let Some(other) =
                calls.iter().find(|other| !other.window.is_same_window(&first.window))
            {
                let help = "use one subquery for each";
                return fail_at(
                    &other.location,
                    "all OVER windows of a query must be the same",
                    help,
                );
            }
            relation = over_operator(relation, &calls);
        }
        let start = relation.width() - calls.len();
        Ok((relation, move |at| if at >= OVER_BASE { start + at - OVER_BASE } else { at }))
    }
}

/// Appends the results of calls that share their window.
fn over_operator(relation: Relation, calls: &[OverCall]) -> Relation {
    let OverCall { window, location, .. } = &calls[0];
    let mut keys = window.partition.clone();
    if keys.is_empty() {
        keys.push(Expression::literal(0_i64, SqlType::Int));
    }
    let partition_len = keys.len();
    keys.extend(window.order.iter().map(|(key, _)| key.clone()));
    let (mut input, mut partition) = relation.with_keys(keys);
    let mut order = Vec::new();
    for ((_, sort_key), at) in window.order.iter().zip(partition.split_off(partition_len)) {
        if sort_key.expr.is_call_of("PROCTIME") {
            input.columns[at].role = Role::Proctime;
        }
        order.push(to_order(&input, at, sort_key));
    }
    let calls: Vec<AggregateCall> = calls.iter().map(|over| over.call.clone()).collect();
    let mut columns = input.columns.clone();
    columns.extend(calls.iter().map(|call| Column::new("", call.ty)));
    let (frame, location) = (window.frame, location.clone());
    let operator =
        Operator::Over { partition, order, calls, frame, location, view_path: Vec::new() };
    Relation { operator, inputs: vec![input], columns }
}

/// Completes a window with the parts of the named window that it extends.
fn resolve_window(over: &Over, named: &[(Ident, Over)]) -> SqlResult<Over> {
    let Some(name) = &over.base else { return Ok(over.clone()) };
    let Some(at) = named.iter().position(|(other, _)| other.name == name.name) else {
        let help = format!("define it first: WINDOW {} AS (ORDER BY ...)", name.name);
        return fail_at(&name.location, format!("unknown window `{}`", name.name), help);
    };
    let base = resolve_window(&named[at].1, &named[..at])?;
    if !over.partition.is_empty()
        || !over.order.is_empty() && !base.order.is_empty()
        || over.frame.is_some() && base.frame.is_some()
    {
        let message = format!("this overrides part of the window `{}`", name.name);
        return fail_at(&name.location, message, "add only an order or a frame that it lacks");
    }
    let order = [base.order, over.order.clone()].concat();
    Ok(Over { order, frame: over.frame.clone().or(base.frame), ..base })
}

fn bind_over_call(
    call: &FunctionCall,
    over: &Over,
    binder: &Binder<'_>,
) -> SqlResult<(OverWindow, AggregateCall)> {
    let name = call.name.name.to_ascii_uppercase();
    let refuse = |message: String, help: &str| fail_at(&call.name.location, message, help);
    crate::built_in::check_supported(&call.name)?;
    let Some(function) = Aggregate::find(&name) else {
        let help = "use an aggregate, ROW_NUMBER, RANK, DENSE_RANK or LAG";
        return refuse(format!("{name} is not supported with OVER"), help);
    };
    let bind = |expr: &Expr| {
        let bound = binder.bind_expr(expr)?;
        check_uncorrelated(&bound, &expr.location).map(|()| bound)
    };
    let partition = over.partition.iter().map(bind).collect::<Result<Vec<_>, _>>()?;
    let mut order = Vec::new();
    for by in &over.order {
        // `PROCTIME()` gets a placeholder column, which `over_operator` marks as processing time.
        let key = match by.expr.is_call_of("PROCTIME") {
            true => Expression::null(SqlType::TimestampLtz(3)),
            false => bind(&by.expr)?,
        };
        order.push((key, by.clone()));
    }
    if order.is_empty() {
        return refuse(format!("{name} needs ORDER BY"), "add ORDER BY after OVER");
    }
    let (by_rows, start) = over.frame.clone().unwrap_or((false, None));
    let preceding = start.map(|start| bind_preceding(&start, by_rows, binder)).transpose()?;
    let frame = Frame { by_rows, preceding };
    let call = bind_aggregate(call, function, binder)?;
    Ok((OverWindow { partition, order, frame }, call))
}

/// Binds the start of a frame: a number of rows or milliseconds.
fn bind_preceding(preceding: &Expr, by_rows: bool, binder: &Binder<'_>) -> SqlResult<i64> {
    // The parser represents `CURRENT ROW` as a null literal.
    if matches!(preceding.kind, ExprKind::Null) {
        return Ok(0);
    }
    let bound = binder.bind_expr(preceding)?;
    check_uncorrelated(&bound, &preceding.location)?;
    let ty = if by_rows { SqlType::Int } else { SqlType::Interval };
    let number = bound.int_literal();
    number.filter(|number| bound.ty == ty && *number >= 0).ok_or_else(|| {
        let help = "write ROWS 2 PRECEDING or RANGE INTERVAL '2' SECOND PRECEDING";
        error_at(&preceding.location, "invalid start of a window frame", help)
    })
}
