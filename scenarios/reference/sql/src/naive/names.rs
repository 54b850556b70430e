//! Binds expressions whose aggregates, `OVER` calls and subqueries have already been computed as
//! columns.
//!
//! Part of the reference evaluator. It evaluates such parts first, appends their values as columns,
//! and records them in `Names`. Binding then replaces each part by its column.

use stormglass_api::value::Value;
use stormglass_sql_functions::aggregate::{Aggregate, AggregateCall};
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_plan::binder::{Binder, Scope};
use stormglass_sql_syntax::{
    Expr, ExprKind, FunctionCall, Over, Select, SelectItem, SortKey, SqlResult, error_at,
};

#[derive(Clone, Default)]
pub(super) struct Names<'q> {
    /// Parts of expressions, each with its column.
    pub(super) computed: Vec<(&'q Expr, usize)>,
    pub(super) grouped: Option<Box<Grouped<'q>>>,
}

/// The input of `GROUP BY`. Its keys are the first columns of the groups.
#[derive(Clone)]
pub(super) struct Grouped<'q> {
    pub(super) scope: Scope,
    pub(super) names: Names<'q>,
    pub(super) keys: Vec<Expression>,
}

impl Names<'_> {
    pub(super) fn bind(&self, expr: &Expr, scope: &Scope) -> SqlResult<Expression> {
        Binder { scope, outer: None, hook: &|part| self.find(part, scope) }.bind_expr(expr)
    }

    pub(super) fn bind_aggregate(
        &self,
        call: &FunctionCall,
        scope: &Scope,
    ) -> SqlResult<AggregateCall> {
        bind_aggregate(call, &Binder { scope, outer: None, hook: &|part| self.find(part, scope) })
    }

    /// Binds a computed part or a key. Returns `None` for an expression that is bound by its parts.
    pub(super) fn find(&self, expr: &Expr, scope: &Scope) -> Option<SqlResult<Expression>> {
        if let Some((_, column)) = self.computed.iter().find(|(other, _)| is_same(other, expr)) {
            return Some(Ok(scope.column(*column)));
        }
        let Grouped { scope, names, keys } = self.grouped.as_deref()?;
        let bound = names.bind(expr, scope).ok()?;
        let is_key = keys.contains(&bound) || matches!(expr.kind, ExprKind::Name(_));
        bound.over_keys(keys).filter(|_| is_key).map(Ok)
    }
}

pub(super) fn bind_aggregate(call: &FunctionCall, binder: &Binder<'_>) -> SqlResult<AggregateCall> {
    let function = Aggregate::find(&call.name.name).expect("the planner has accepted the call");
    stormglass_sql_plan::query::bind_aggregate(call, function, binder)
}

/// Returns the value of a constant number, or of an interval in milliseconds.
pub(super) fn constant(expr: &Expr) -> SqlResult<i64> {
    let number = Scope::default().binder().bind_expr(expr)?.as_literal().and_then(Value::as_int);
    number.ok_or_else(|| error_at(&expr.location, "this is not a constant", "write a literal"))
}

/// Whether two nodes are the same part of the script. The location alone is not enough, because the
/// parser gives one location to all expressions into which it expands a call.
fn is_same(a: &Expr, b: &Expr) -> bool {
    a.location == b.location
        && std::mem::discriminant(&a.kind) == std::mem::discriminant(&b.kind)
        && function_name(a) == function_name(b)
}

pub(super) fn as_call(expr: &Expr) -> Option<&FunctionCall> {
    if let ExprKind::Call(call) = &expr.kind { Some(call) } else { None }
}

/// Returns the name of a built-in function in upper case; empty for other expressions.
pub(super) fn function_name(expr: &Expr) -> String {
    as_call(expr).map(|call| call.name.name.to_ascii_uppercase()).unwrap_or_default()
}

pub(super) fn is_aggregate(expr: &Expr) -> bool {
    !has_over(expr) && Aggregate::find(&function_name(expr)).is_some()
}

pub(super) fn has_over(expr: &Expr) -> bool {
    as_call(expr).is_some_and(|call| call.over.is_some())
}

/// Returns the expressions of a query that are evaluated after `GROUP BY`.
pub(super) fn outputs<'q>(select: &'q Select, order: &'q [SortKey]) -> Vec<&'q Expr> {
    let items = select.items.iter().filter_map(|item| match item {
        SelectItem::Expr(expr, _) => Some(expr),
        SelectItem::Wildcard(..) => None,
    });
    let windows = select.windows.iter().flat_map(|(_, over)| window_keys(over));
    let order = order.iter().map(|key| &key.expr);
    items.chain(&select.having).chain(&select.qualify).chain(order).chain(windows).collect()
}

/// Returns the outermost parts of expressions that are wanted, outside of subqueries.
pub(super) fn parts<'q>(exprs: &[&'q Expr], is_wanted: &dyn Fn(&Expr) -> bool) -> Vec<&'q Expr> {
    let (mut pending, mut wanted) = (exprs.to_vec(), Vec::new());
    while let Some(expr) = pending.pop() {
        if is_wanted(expr) { wanted.push(expr) } else { pending.extend(operands(expr)) }
    }
    wanted
}

fn window_keys(over: &Over) -> impl Iterator<Item = &Expr> {
    over.partition.iter().chain(over.order.iter().map(|key| &key.expr))
}

fn operands(expr: &Expr) -> Vec<&Expr> {
    use ExprKind::*;
    match &expr.kind {
        Name(_) | Null | Bool(_) | Number(_) | Text(_) | Typed(..) | Interval(..) => Vec::new(),
        Exists(_) | Query(_) => Vec::new(),
        Not(operand) | Negative(operand) | IsNull(operand) | Is(_, operand) => vec![operand],
        InQuery(operand, _) | Cast { operand, .. } | Field(operand, _) => vec![operand],
        And(both) | Or(both) | Compare(_, both) | Arithmetic(_, both) | IsDistinct(both) => {
            both.iter().collect()
        }
        Like(operands) | Similar(operands) | UserCall(_, operands, _) => operands.iter().collect(),
        Between(operands) => operands.iter().collect(),
        In(operand, list) => list.iter().chain([&**operand]).collect(),
        Case { operand, when, otherwise } => {
            let cases = when.iter().flat_map(|(condition, result)| [condition, result]);
            cases.chain(operand.as_deref()).chain(otherwise.as_deref()).collect()
        }
        Call(call) => {
            let keys = call.over.iter().flat_map(window_keys);
            call.args.iter().chain(&call.filter).chain(keys).collect()
        }
    }
}
