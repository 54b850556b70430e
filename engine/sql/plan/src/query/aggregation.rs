//! Plans queries with `GROUP BY` or aggregates.
//!
//! To *bind* an expression is to resolve its names and types. A correlated subquery is
//! decorrelated: each of its `=` conditions with the outer query becomes an additional grouping
//! key.

use std::cell::RefCell;

use stormglass_api::value::Value;
use stormglass_sql_functions::aggregate::{Accumulators, Aggregate, AggregateCall};
use stormglass_sql_functions::column::{Column, Role};
use stormglass_sql_functions::expression::{EQUAL, Expression, Node};
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_syntax::{
    Expr, ExprKind, FunctionCall, Select, SelectItem, SqlResult, TextRange, error_at, fail_at,
    or_use_flink,
};

use super::group_windows::{
    add_group_window, as_group_window, bind_window_property, window_columns,
};
use super::grouping_sets::GroupingSets;
use super::over::OverCalls;
use super::selection::{Selection, bind_selection};
use super::sets::with_default_rows;
use super::subqueries::{ScalarSubqueries, split_correlation};
use super::windows::end_clock_windows;
use super::{EmptyGroup, Planner, SelectBlock, Subquery, check_uncorrelated, index_or_push};
use crate::binder::{Binder, Scope};
use crate::relation::{Operator, Relation, clear_time_roles};

/// The bound keys by which a query groups its rows.
struct GroupKeys {
    /// Keys of `GROUP BY`, followed by those that correlate the query with the outer one.
    exprs: Vec<Expression>,
    /// Number of keys of `GROUP BY`.
    written: usize,
    /// For each correlating key, the expression of the outer query that it equals.
    outer: Vec<Expression>,
    sets: GroupingSets,
}

impl GroupKeys {
    /// Binds `GROUP BY`, and adds a key for each of the correlated conditions `on`.
    fn bind(select: &Select, on: &[Expression], binder: &Binder<'_>) -> SqlResult<Self> {
        // Per item of `GROUP BY`: the indices of its keys.
        let (mut exprs, mut item_keys) = (Vec::new(), Vec::new());
        for item in &select.group {
            let first = exprs.len();
            if as_group_window(item).is_some() {
                exprs.extend(window_columns(binder.scope));
                item_keys.push(first..exprs.len());
                continue;
            }
            let key = binder.bind_expr(item)?;
            check_uncorrelated(&key, &item.location)?;
            // Grouping sets share a key that is written twice.
            let existing = exprs.iter().position(|other| *other == key);
            let at = existing.filter(|_| select.grouping_sets.is_some()).unwrap_or(first);
            if at == first {
                exprs.push(key);
            }
            item_keys.push(at..at + 1);
        }
        let keys_of = |set: &Vec<usize>| set.iter().flat_map(|at| item_keys[*at].clone()).collect();
        let sets = GroupingSets(match &select.grouping_sets {
            Some(_) if !on.is_empty() => {
                let message = "grouping sets are not supported in a correlated subquery";
                return fail_at(&select.location, message, or_use_flink("use a join"));
            }
            Some(sets) => sets.iter().map(keys_of).collect(),
            None => vec![(0..exprs.len()).collect()],
        });
        let mut keys = GroupKeys { written: exprs.len(), exprs, outer: Vec::new(), sets };
        for condition in on {
            let Some((outer, inner)) = split_correlation(condition) else {
                let help = "correlate it only with `=`";
                return fail_at(
                    &select.location,
                    "this correlated subquery has an unsupported condition",
                    help,
                );
            };
            keys.outer.push(outer.clone());
            keys.exprs.push(inner.clone());
        }
        Ok(keys)
    }

    /// Returns the input of the aggregate, the indices of the keys in it, and their columns in the
    /// output.
    fn add_to(
        &self,
        relation: Relation,
        binder: &Binder<'_>,
    ) -> (Relation, Vec<usize>, Vec<Column>) {
        let (relation, mut keys) = self.sets.expand(relation, &self.exprs);
        // Outside a window, a processing-time key is an ordinary value that is read from the clock.
        if !keys.iter().any(|key| binder.role(key) == Role::WindowEnd) {
            let times = keys.iter_mut().filter(|key| binder.role(key) == Role::Proctime);
            times.for_each(|key| *key = Expression::now());
        }
        let column = |key: &Expression| match key.as_column().and_then(|at| binder.scope.0.get(at))
        {
            Some((_, column)) => column.clone(),
            None => Column::new("", key.ty),
        };
        // Without keys, `with_keys` adds a constant key, which needs a column too.
        let mut columns = match keys.is_empty() {
            true => vec![Column::new("", SqlType::Int)],
            false => keys.iter().map(column).collect(),
        };
        let (mut input, indices) = relation.with_keys(keys);
        clear_time_roles(&mut columns, &mut input, &indices);
        (input, indices, columns)
    }

    /// Returns the conditions that correlate the groups with the outer query.
    fn correlations(&self) -> Vec<Expression> {
        let is_equal = |(at, outer): (usize, &Expression)| {
            Expression::predicate(EQUAL, vec![outer.clone(), Expression::column(at, outer.ty)])
        };
        (self.written..).zip(&self.outer).map(is_equal).collect()
    }

    /// Returns the row that each empty grouping set yields for an empty input: `no_rows` with the
    /// number of the set filled in.
    fn default_rows(&self, no_rows: &[Value]) -> Vec<Vec<Value>> {
        let empty_sets = (0_i64..).zip(&self.sets.0).filter(|(_, set)| set.is_empty());
        let row = |(number, _)| {
            let mut row = no_rows.to_vec();
            row[self.exprs.len()] = Value::Int(number);
            row
        };
        empty_sets.map(row).collect()
    }
}

/// Binds expressions over groups, whose columns are the keys and then the results of `calls`.
struct GroupBinder<'a> {
    /// Binds over the rows before they are grouped.
    input: &'a Binder<'a>,
    keys: &'a GroupKeys,
    first_call: usize,
    calls: RefCell<Vec<AggregateCall>>,
}

impl GroupBinder<'_> {
    /// Binds an aggregate or a key. Returns `None` for an expression that is bound by its parts.
    fn bind(&self, expr: &Expr) -> Option<SqlResult<Expression>> {
        if let ExprKind::Call(call) = &expr.kind
            && call.over.is_none()
            && let Some(found @ (function, ..)) = Aggregate::find(&call.name.name)
            && !function.is_ranking()
        {
            return Some(bind_aggregate(call, found, self.input).map(|call| self.add_call(call)));
        }
        let stub = self.bind_user_aggregate(expr).map(Ok);
        let grouping = || self.keys.sets.bind_grouping(expr, &self.keys.exprs, self.input);
        stub.or_else(grouping).or_else(|| self.bind_key(expr))
    }

    fn add_call(&self, call: AggregateCall) -> Expression {
        let ty = call.ty;
        Expression::column(self.first_call + index_or_push(&mut self.calls.borrow_mut(), call), ty)
    }

    /// Binds a user-defined function of ungrouped columns, which must be an aggregate. Its stub
    /// receives the `COUNT` of each argument, so that the result does not depend on the order of
    /// rows.
    fn bind_user_aggregate(&self, expr: &Expr) -> Option<Expression> {
        let ExprKind::UserCall(.., None) = &expr.kind else { return None };
        let (bound, keys) = (self.input.bind_expr(expr).ok()?, &self.keys.exprs);
        if keys.contains(&bound) || bound.is_correlated() || bound.over_keys(keys).is_some() {
            return None;
        }
        let Node::Call(stub, args) = bound.node else { return None };
        let count = |arg| self.add_call(AggregateCall::new(Aggregate::Count, arg, SqlType::BigInt));
        Some(Expression::call(stub, args.into_iter().map(count).collect(), bound.ty))
    }

    /// Whether this call's arguments are valid, so that any error is in the call itself, such as an
    /// unsupported aggregate.
    fn has_valid_arguments(&self, expr: &Expr) -> bool {
        let ExprKind::Call(call) = &expr.kind else { return false };
        call.over.is_none() && call.args.iter().all(|arg| self.input.bind_expr(arg).is_ok())
    }

    /// Binds an expression that equals a key, and refuses the name of any other column.
    fn bind_key(&self, expr: &Expr) -> Option<SqlResult<Expression>> {
        let name = if let ExprKind::Name(parts) = &expr.kind { parts.last() } else { None };
        let bound = match self.input.bind_expr(expr) {
            Ok(bound) => bound,
            Err(error) => {
                let is_window_property = (self.input.hook)(expr).is_some();
                return (name.is_some() || is_window_property || self.has_valid_arguments(expr))
                    .then_some(Err(error));
            }
        };
        if let Some(at) = self.keys.exprs.iter().position(|key| *key == bound) {
            return Some(Ok(Expression::column(at, bound.ty)));
        }
        let message = format!("`{}` is neither grouped nor aggregated", name?.name);
        Some(check_uncorrelated(&bound, &expr.location).and_then(|()| {
            // `CURRENT_TIMESTAMP`, or a field of a grouped row.
            let over_keys = bound.over_keys(&self.keys.exprs);
            over_keys.ok_or_else(|| error_at(&expr.location, message, "add it to GROUP BY"))
        }))
    }
}

/// The clauses of a query that are computed from its groups.
struct GroupClauses {
    selection: Selection,
    having: Option<Expression>,
    subqueries: ScalarSubqueries,
    overs: OverCalls,
}

impl GroupClauses {
    /// Returns the result of this correlated subquery for an outer row that matches none of its
    /// rows, or `None` if `HAVING` rejects that result.
    fn empty_group(
        &self,
        no_rows: &[Value],
        location: &TextRange,
    ) -> SqlResult<Option<EmptyGroup>> {
        if !self.subqueries.is_empty() || !self.overs.is_empty() {
            let message = "aggregates in a correlated subquery cannot be combined with OVER or \
                           another subquery";
            return fail_at(location, message, "use a join");
        }
        let passes = self.having.as_ref().is_none_or(|having| having.holds(no_rows) == Ok(true));
        let value = self.selection.exprs[0].eval(no_rows).unwrap_or(Value::Null);
        Ok(passes.then_some(EmptyGroup { value, has_having: self.having.is_some() }))
    }

    /// Adds scalar subqueries, `HAVING`, `OVER` and the select list on top of `groups`.
    fn apply(mut self, groups: Relation, on: Vec<Expression>) -> SqlResult<Subquery> {
        let (relation, subquery_index) = self.subqueries.join_to(groups);
        let having =
            self.having.iter().flat_map(|having| having.remap_columns(&subquery_index).conjuncts());
        let relation = relation.filter(having.collect());
        let (relation, over_index) = self.overs.add_to(relation, !on.is_empty())?;
        self.selection.remap_columns(&|at| over_index(subquery_index(at)));
        Ok(self.selection.project(relation, on))
    }
}

impl Planner<'_> {
    /// Plans a query with aggregation. `on` are its correlated conditions.
    pub(super) fn plan_aggregation(
        &self,
        block: &SelectBlock<'_>,
        relation: Relation,
        on: &[Expression],
    ) -> SqlResult<Subquery> {
        let select = block.select;
        for item in &select.items {
            if let SelectItem::Wildcard(_, location) = item {
                let help = "name the columns of GROUP BY";
                return fail_at(location, "* selects columns that are not grouped", help);
            }
        }
        let (relation, scope) = add_group_window(select, relation, block.scope)?;
        let window_hook = |expr: &Expr| bind_window_property(expr, select, &scope);
        let binder = Binder { scope: &scope, outer: block.outer, hook: &window_hook };
        let keys = GroupKeys::bind(select, on, &binder)?;
        let (input, key_indices, mut columns) = keys.add_to(relation, &binder);
        let first_call = key_indices.len();
        let groups =
            GroupBinder { input: &binder, keys: &keys, first_call, calls: RefCell::default() };
        let clauses = self.bind_group_clauses(block, &groups, &columns)?;

        let calls = groups.calls.take();
        let accumulators = Accumulators { calls: calls.clone().into(), has_retractions: false };
        // The row of a group without input: null keys, and the initial result of each call.
        let mut no_rows = vec![Value::Null; key_indices.len()];
        no_rows.extend(accumulators.results(&accumulators.initial_states()));
        columns.extend(calls.iter().map(|call| Column::new("", call.ty)));
        let ttl = self.hinted_ttl(select, 0).filter(|_| select.from.len() == 1);
        let total_keys =
            if on.is_empty() { keys.default_rows(&no_rows[..first_call]) } else { Vec::new() };
        let location = select.group.first().map_or(&select.location, |by| &by.location).clone();
        let operator = Operator::Group {
            keys: key_indices,
            calls,
            ttl,
            total_keys,
            unused_args: Vec::new(),
            location,
        };
        let mut relation = Relation { operator, inputs: vec![input], columns };

        // On a stream, an aggregate over no rows yields a row only for a correlated subquery.
        let mut empty = None;
        if keys.written == 0 && !on.is_empty() {
            empty = clauses.empty_group(&no_rows, &select.location)?;
        } else if self.is_bounded {
            relation = with_default_rows(relation, keys.default_rows(&no_rows));
        }
        let subquery = clauses.apply(end_clock_windows(relation), keys.correlations())?;
        let is_single_row = keys.written == 0 && keys.sets.0.len() == 1;
        Ok(Subquery { is_single_row, empty, ..subquery })
    }

    fn bind_group_clauses(
        &self,
        block: &SelectBlock<'_>,
        groups: &GroupBinder<'_>,
        key_columns: &[Column],
    ) -> SqlResult<GroupClauses> {
        let scope = Scope::new(key_columns, None);
        let (subqueries, overs) = (ScalarSubqueries::default(), OverCalls::new(self.session));
        // Each of these binders accepts one more kind of expression than the one before it.
        let in_over = Binder { scope: &scope, outer: None, hook: &|expr| groups.bind(expr) };
        let having_hook = |expr: &Expr| {
            subqueries.bind(self, expr, &Scope::default()).or_else(|| groups.bind(expr))
        };
        let in_having = Binder { hook: &having_hook, ..in_over };
        let select_hook =
            |expr: &Expr| overs.bind(expr, block.select, &in_over).or_else(|| having_hook(expr));
        let selection = bind_selection(block, &Binder { hook: &select_hook, ..in_over })?;
        let having = block.select.having.as_ref();
        let having = having.map(|having| in_having.bind_condition(having)).transpose()?;
        Ok(GroupClauses { selection, having, subqueries, overs })
    }
}

/// Whether a query has `GROUP BY`, `HAVING` or aggregates.
pub(super) fn is_aggregation(block: &SelectBlock<'_>) -> bool {
    let SelectBlock { select, order, scope, outer } = *block;
    if !select.group.is_empty() || select.grouping_sets.is_some() || select.having.is_some() {
        return true;
    }
    let has_aggregate = std::cell::Cell::new(false);
    let null = || Ok(Expression::null(SqlType::Null));
    let hook = |expr: &Expr| match &expr.kind {
        ExprKind::Call(call) if call.over.is_none() => {
            Aggregate::find(&call.name.name).filter(|(function, ..)| !function.is_ranking())?;
            has_aggregate.set(true);
            Some(null())
        }
        ExprKind::Call(_) | ExprKind::Query(_) => Some(null()),
        _ => None,
    };
    let binder = Binder { scope, outer, hook: &hook };
    let items = select.items.iter().filter_map(|item| match item {
        SelectItem::Expr(expr, _) => Some(expr),
        SelectItem::Wildcard(..) => None,
    });
    for expr in items.chain(order.iter().map(|by| &by.expr)) {
        // Errors are reported later, when the expression is bound for real.
        let _ = binder.bind_expr(expr);
    }
    has_aggregate.get()
}

/// Binds the arguments of an aggregate, given the result of [`Aggregate::find`].
pub fn bind_aggregate(
    call: &FunctionCall,
    (mut function, min_args, max_args): (Aggregate, usize, usize),
    binder: &Binder<'_>,
) -> SqlResult<AggregateCall> {
    let name = call.name.name.to_ascii_uppercase();
    let refuse =
        |what: &str, help: &str| fail_at(&call.name.location, format!("{name} {what}"), help);
    if !(min_args..=max_args).contains(&call.args.len()) {
        let help = format!("it takes {min_args} to {max_args}");
        return refuse(&format!("has the wrong number of arguments ({})", call.args.len()), &help);
    }
    let mut args = binder.bind_all(&call.args)?;
    if function.is_ranking() && (call.distinct || call.filter.is_some()) {
        return refuse("supports neither DISTINCT nor FILTER", "remove it");
    }
    if function == Aggregate::ListAgg
        && args.get(1).is_some_and(|arg| arg.as_literal().and_then(Value::as_str).is_none())
    {
        return refuse("needs a string literal as its separator", "write LISTAGG(column, ', ')");
    }
    if let (Aggregate::Lag(_), Some(offset)) = (function, args.get(1)) {
        let offset = offset.int_literal();
        let Some(offset) = offset.and_then(|offset| u32::try_from(offset).ok()) else {
            return refuse("needs a constant row offset", "write LAG(column, 1)");
        };
        function = Aggregate::Lag(offset as usize);
        args.remove(1);
        if let [value, default] = &mut args[..] {
            if value.ty.common_type(default.ty).is_none() {
                let message = format!("of {} cannot have a default of {}", value.ty, default.ty);
                return refuse(&message, "cast the default to the type of the value");
            }
            *default = default.clone().cast(value.ty);
        }
    }
    let Some(mut ty) = function.result_type(args.first().map(|arg| arg.ty)) else {
        let ty = args.first().map_or(SqlType::Null, |arg| arg.ty);
        return refuse(&format!("cannot take {ty}"), "use CAST(... AS ...)");
    };
    if function == Aggregate::Percentile {
        args = binder.percentile_arguments(args, &call.name.location)?;
        ty = args[1].ty;
    }
    let filter = call.filter.as_ref().map(|filter| binder.bind_condition(filter)).transpose()?;
    args.iter()
        .chain(&filter)
        .try_for_each(|expr| check_uncorrelated(expr, &call.name.location))?;
    Ok(AggregateCall { function, args, distinct: call.distinct, filter, ty })
}
