//! Logical planning: turns parsed queries into relations.

use std::cell::RefCell;
use std::collections::BTreeMap;

use stormglass_api::value::Value;
use stormglass_sim::settings::SettingsError;

use self::grouping::GroupingSets;
use crate::aggregate::{Accumulators, Aggregate, AggregateCall};
use crate::binder::{Binder, Scope};
use crate::catalog::Table;
use crate::expression::{EQUAL, Expression, Node, Operation};
use crate::relation::{
    Column, Frame, JoinType, Operator, Order, Relation, Role, Step, clear_time_roles,
};
use crate::session::Session;
use crate::syntax::{
    Expr, ExprKind, FunctionCall, Ident, Over, Query, QueryBody, Select, SelectItem, SortKey,
    TextRange, WindowCall, conjuncts, error_at,
};
use crate::types::SqlType;

mod from;
mod grouping;
mod hints;
mod match_recognize;
mod sets;
mod size;
mod unnest;
mod using;

/// Plans queries over declared tables.
#[derive(Clone, Copy)]
pub(crate) struct Planner<'a> {
    pub(crate) tables: &'a [Table],
    /// Common table expressions (`WITH`) and static tables, by name.
    pub(crate) views: &'a BTreeMap<String, Relation>,
    /// Whether the tables are bounded, which allows sorting by any column.
    pub(crate) is_bounded: bool,
    pub(crate) session: &'a Session,
}

/// A planned query that may be correlated with an outer query.
pub(crate) struct Subquery {
    relation: Relation,
    /// Number of selected columns. Auxiliary columns may follow.
    width: usize,
    /// Conditions that correlate the rows with those of the outer query.
    on: Vec<Expression>,
    /// The `ORDER BY` columns.
    order: Vec<usize>,
    /// Whether there is at most one row per outer row.
    is_single_row: bool,
    /// The result for an outer row that matches no row of the input. Only aggregates
    /// without `GROUP BY` have one.
    empty: Option<EmptyGroup>,
}

/// The result of aggregates over no rows.
struct EmptyGroup {
    /// Value of the first selected column.
    value: Value,
    /// Whether `HAVING` can remove the row of other groups.
    has_having: bool,
}

impl Subquery {
    /// Wraps a relation that does not depend on the outer query.
    fn uncorrelated(relation: Relation) -> Subquery {
        let (width, on, order) = (relation.width(), Vec::new(), Vec::new());
        Subquery { relation, width, on, order, is_single_row: false, empty: None }
    }
}

/// The output expressions of a query: the selected ones, then those needed only for sorting.
struct Selection {
    exprs: Vec<Expression>,
    columns: Vec<Column>,
    /// Number of selected columns.
    width: usize,
    /// The `ORDER BY` columns.
    order: Vec<usize>,
}

impl Selection {
    /// Resolves `ORDER BY`: a number is a position, and the name of a selected column shadows a
    /// table column. Other expressions become extra columns.
    fn new(
        exprs: Vec<Expression>,
        columns: Vec<Column>,
        order: &[SortKey],
        binder: &Binder<'_>,
    ) -> Result<Selection, SettingsError> {
        let width = exprs.len();
        let selected = |expr: &Expr| {
            let ExprKind::Name(parts) = &expr.kind else { return None };
            let [name] = &parts[..] else { return None };
            let named = exprs.iter().zip(&columns).filter(|(_, column)| column.name == name.name);
            let mut named = named.map(|(expr, _)| expr);
            let first = named.next()?;
            Some(match named.all(|other| other == first) {
                true => Ok(first.clone()),
                false => {
                    let message = format!("several selected columns are called `{}`", name.name);
                    Err(error_at(
                        &expr.location,
                        message,
                        "name the table, too, or give the position",
                    ))
                }
            })
        };
        let hook = |expr: &Expr| selected(expr).or_else(|| (binder.hook)(expr));
        let bind_key = |by: &SortKey| {
            let ExprKind::Number(number) = &by.expr.kind else {
                return Binder { hook: &hook, ..*binder }.bind_expr(&by.expr);
            };
            let found = number.parse::<usize>().ok().and_then(|at| exprs.get(at.checked_sub(1)?));
            found.cloned().ok_or_else(|| {
                let help = format!("a number in ORDER BY is a position from 1 to {width}");
                error_at(&by.expr.location, format!("there is no column {number}"), help)
            })
        };
        let keys = order.iter().map(bind_key).collect::<Result<Vec<_>, _>>()?;
        let mut selection = Selection { exprs, columns, width, order: Vec::new() };
        for (key, by) in keys.into_iter().zip(order) {
            check_uncorrelated(&key, &by.expr.location)?;
            let existing = selection.exprs.iter().position(|expr| *expr == key);
            selection.order.push(existing.unwrap_or(selection.exprs.len()));
            if existing.is_none() {
                selection.columns.push(Column::new("", key.ty).with_role(binder.role(&key)));
                selection.exprs.push(key);
            }
        }
        Ok(selection)
    }
}

/// Rejects an expression that reads a column of the outer query.
fn check_uncorrelated(expression: &Expression, location: &TextRange) -> Result<(), SettingsError> {
    if !expression.is_correlated() {
        return Ok(());
    }
    let message = "a column of the query around is not supported here";
    Err(error_at(location, message, "it can stand in a comparison in WHERE; or use a join"))
}

/// Rejects comparing whole rows if they have a processing-time column.
fn check_comparable(relation: &Relation, location: &TextRange) -> Result<(), SettingsError> {
    let Some(proctime) = relation.columns.iter().find(|column| column.role == Role::Proctime)
    else {
        return Ok(());
    };
    let message = format!("rows cannot be compared by the processing time `{}`", proctime.name);
    Err(error_at(location, message, "select the other columns"))
}

/// Whether the expression is `PROCTIME()`.
fn is_proctime_call(expr: &Expr) -> bool {
    matches!(&expr.kind, ExprKind::Call(call)
        if call.name.name.eq_ignore_ascii_case("PROCTIME") && call.args.is_empty())
}

/// Splits an `=` between the outer query and the subquery into its (outer, inner) operands.
fn split_correlation(condition: &Expression) -> Option<(&Expression, &Expression)> {
    let Node::Call(EQUAL, args) = &condition.node else { return None };
    let is_outer = |expr: &Expression| !expr.any_leaf(&|node| matches!(node, Node::Column(_)));
    let both = [(&args[0], &args[1]), (&args[1], &args[0])];
    both.into_iter().find(|(theirs, ours)| is_outer(theirs) && !ours.is_correlated())
}

/// First placeholder column index for `OVER` results, whose columns are added later.
const OVER_BASE: usize = 1 << 32;
/// First placeholder column index for scalar subqueries, whose columns are added later.
const SUBQUERY_BASE: usize = 1 << 33;

/// The window specification of a call with `OVER`.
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
            order.map(|(by, key)| (by.clone(), key.descending, key.nulls_first)).collect()
        };
        (&self.partition, order(self), self.frame) == (&other.partition, order(other), other.frame)
    }
}

/// Matches `IN (query)` or `EXISTS`, and returns the operand of `IN`, the subquery, and whether the
/// predicate is negated.
fn as_subquery_predicate(expr: &Expr) -> Option<(Option<&Expr>, &Query, bool)> {
    match &expr.kind {
        ExprKind::InQuery(operand, query) => Some((Some(operand), query, false)),
        ExprKind::Exists(query) => Some((None, query, false)),
        ExprKind::Not(inner) => {
            as_subquery_predicate(inner).map(|(operand, query, negated)| (operand, query, !negated))
        }
        _ => None,
    }
}

impl Planner<'_> {
    /// Plans an uncorrelated query.
    pub(crate) fn plan_query(&self, query: &Query) -> Result<Relation, SettingsError> {
        let subquery = self.plan_subquery(query, None)?;
        Ok(subquery.relation.truncate(subquery.width))
    }

    /// Plans a query that may refer to columns of the outer query.
    fn plan_subquery(
        &self,
        query: &Query,
        outer: Option<&Scope>,
    ) -> Result<Subquery, SettingsError> {
        let mut views = self.views.clone();
        for (name, columns, cte) in &query.with {
            let inner = Planner { views: &views, ..*self };
            let relation = rename_columns(inner.plan_query(cte)?, columns)?;
            views.insert(name.name.clone(), relation);
        }
        let inner = Planner { views: &views, ..*self };
        let mut subquery = match &query.body {
            QueryBody::Select(select) => inner.plan_select(select, &query.order, outer)?,
            other => resolve_order(inner.plan_body(other)?, &query.order)?,
        };
        if !query.order.is_empty() || query.limit.is_some() || query.offset > 0 {
            subquery = inner.plan_sort(query, subquery)?;
        }
        size::check_size(&subquery.relation, &query.location)?;
        Ok(subquery)
    }

    /// Plans `ORDER BY`, `LIMIT` and `OFFSET`.
    fn plan_sort(&self, query: &Query, subquery: Subquery) -> Result<Subquery, SettingsError> {
        // In a correlated subquery, order and limit apply per outer row.
        let mut partition_keys = Vec::new();
        for condition in &subquery.on {
            let Some((_, inner_key)) =
                split_correlation(condition).filter(|_| query.limit.is_some())
            else {
                let help = "compare columns with `=`, and add LIMIT";
                let message = "a query that depends on the one around cannot be sorted so";
                return Err(error_at(&query.location, message, help));
            };
            partition_keys.push(inner_key.clone());
        }
        let width = if subquery.on.is_empty() { subquery.width } else { subquery.relation.width() };
        let (mut relation, partition) = subquery.relation.with_keys(partition_keys);
        let order = subquery.order.iter().zip(&query.order);
        let order: Vec<Order> = order.map(|(at, by)| to_order(&relation, *at, by)).collect();
        let is_time = |by: &Order| relation.columns[by.column].role == Role::Rowtime;
        let by_event_time = order.first().is_some_and(|by| is_time(by) && !by.descending);
        if query.limit.is_none() && !(self.is_bounded || by_event_time && query.offset == 0) {
            let location = query.order.first().map_or(&query.location, |by| &by.expr.location);
            let help = match query.offset {
                0 => "add LIMIT, or sort by event time first, ascending",
                _ => "OFFSET needs a LIMIT",
            };
            return Err(error_at(
                location,
                "a stream without end cannot be sorted like this",
                help,
            ));
        }
        let operator = match (query.limit, i64::from(query.offset)) {
            (None, 0) => Operator::Sort(order),
            (limit, offset) => {
                // A top-N does not wait for the watermark.
                let times =
                    relation.columns.iter_mut().filter(|column| column.role == Role::Rowtime);
                times.for_each(|column| column.role = Role::Plain);
                let to = limit.map_or(i64::MAX, |limit| offset + i64::from(limit));
                Operator::Rank {
                    partition,
                    order,
                    from: offset + 1,
                    to,
                    needs_row_number: true,
                    unread: Vec::new(),
                }
            }
        };
        let mut columns = relation.columns.clone();
        if matches!(operator, Operator::Rank { .. }) {
            columns.push(Column::new("", SqlType::BigInt));
        }
        Ok(Subquery {
            relation: Relation { operator, inputs: vec![relation], columns }.truncate(width),
            is_single_row: subquery.is_single_row || query.limit.is_some_and(|limit| limit <= 1),
            empty: subquery.empty.filter(|_| query.offset == 0 && query.limit != Some(0)),
            ..subquery
        })
    }

    /// Plans a `VALUES` clause.
    fn plan_values(&self, rows: &[Vec<Expr>]) -> Result<Relation, SettingsError> {
        let scope = Scope::default();
        let binder = Binder { scope: &scope, outer: None, hook: &|_| None };
        let mut bound: Vec<Vec<Expression>> = Vec::new();
        for row in rows {
            let values =
                row.iter().map(|expr| binder.bind_expr(expr)).collect::<Result<Vec<_>, _>>()?;
            if bound.first().is_some_and(|first| first.len() != values.len()) {
                let help = "give each row the same number of values";
                return Err(error_at(&row[0].location, "this row has another length", help));
            }
            bound.push(values);
        }
        let width = bound[0].len();
        let mut columns = Vec::new();
        for at in 0..width {
            let mut ty = SqlType::Null;
            for (row, values) in rows.iter().zip(&bound) {
                ty = ty.common_type(values[at].ty).ok_or_else(|| {
                    let message = format!("{ty} and {} have no common type", values[at].ty);
                    error_at(&row[at].location, message, "use CAST(... AS ...)")
                })?;
            }
            columns.push(Column::new(format!("EXPR${at}"), ty));
        }
        if bound.iter().flatten().any(|expr| expr.as_literal().is_none()) {
            // The values depend on the session or the clock: each row is a projection.
            let project = |values: Vec<Expression>| {
                let operator = Operator::Values([Vec::new()].into());
                let typed =
                    values.into_iter().zip(&columns).map(|(value, column)| value.cast(column.ty));
                let one_row = Relation { operator, inputs: Vec::new(), columns: Vec::new() };
                one_row.step(Step::Project(typed.collect()), columns.clone())
            };
            let inputs = bound.into_iter().map(project).collect();
            return Ok(Relation { operator: Operator::Union, inputs, columns });
        }
        // The clock, the time zone and stand-ins are not known yet.
        let is_deferred = |part: &Expression| {
            part.needs_zone()
                || matches!(part.node, Node::Call(Operation::Read(_) | Operation::StandIn(_), _))
        };
        if bound.iter().flatten().any(|value| value.any_part(&is_deferred)) {
            let select = |values: Vec<Expression>| {
                let typed =
                    values.into_iter().zip(&columns).map(|(value, column)| value.cast(column.ty));
                Relation::one_row().step(Step::Project(typed.collect()), columns.clone())
            };
            let inputs = bound.into_iter().map(select).collect();
            return Ok(Relation { operator: Operator::Union, inputs, columns });
        }
        let mut typed_rows = Vec::new();
        for (row, values) in rows.iter().zip(bound) {
            let typed = values
                .into_iter()
                .zip(&columns)
                .map(|(value, column)| value.cast(column.ty).eval(&[]));
            let typed = typed.collect::<Result<Vec<_>, _>>().map_err(|error| {
                error_at(&row[0].location, error.0, "write values that fit their column")
            })?;
            typed_rows.push(typed);
        }
        Ok(Relation { operator: Operator::Values(typed_rows.into()), inputs: Vec::new(), columns })
    }

    fn plan_select(
        &self,
        select: &Select,
        order: &[SortKey],
        outer: Option<&Scope>,
    ) -> Result<Subquery, SettingsError> {
        self.check_hints(select)?;
        let (relation, scope) = self.plan_from(select)?;
        let (relation, on) = match &select.filter {
            Some(condition) => self.plan_where(relation, &scope, outer, condition)?,
            None => (relation, Vec::new()),
        };
        let is_plain =
            select.group.is_empty() && select.grouping_sets.is_none() && select.having.is_none();
        let subquery = if is_plain && !self.has_aggregates(select, order, &scope, outer) {
            self.plan_projection(select, order, relation, &scope, outer, on)?
        } else {
            self.plan_aggregation(select, order, relation, &scope, outer, on)?
        };
        if !select.distinct {
            return Ok(subquery);
        }
        if !subquery.on.is_empty() {
            let message = "DISTINCT is not supported where a query depends on the one around";
            return Err(error_at(&select.location, message, "use GROUP BY"));
        }
        if let Some((_, by)) =
            subquery.order.iter().zip(order).find(|(at, _)| **at >= subquery.width)
        {
            let message = "with DISTINCT, rows can be sorted only by what is selected";
            return Err(error_at(&by.expr.location, message, "select it, too"));
        }
        let relation = subquery.relation.truncate(subquery.width);
        check_comparable(&relation, &select.location)?;
        Ok(Subquery { relation: relation.distinct(), ..subquery })
    }

    /// Whether a query without `GROUP BY` has aggregates.
    fn has_aggregates(
        &self,
        select: &Select,
        order: &[SortKey],
        scope: &Scope,
        outer: Option<&Scope>,
    ) -> bool {
        let found = std::cell::Cell::new(false);
        let null = || Some(Ok(Expression::literal(Value::Null, SqlType::Null)));
        let hook = |expr: &Expr| match &expr.kind {
            ExprKind::Call(call) if call.over.is_none() => {
                let is_aggregate = Aggregate::find(&call.name.name)
                    .is_some_and(|(function, ..)| !function.is_ranking());
                found.set(found.get() || is_aggregate);
                if is_aggregate { null() } else { None }
            }
            ExprKind::Call(_) | ExprKind::Query(_) => null(),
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
        found.get()
    }

    /// Plans `WHERE`. Returns the correlated conditions separately, without applying them.
    fn plan_where(
        &self,
        mut relation: Relation,
        scope: &Scope,
        outer: Option<&Scope>,
        condition: &Expr,
    ) -> Result<(Relation, Vec<Expression>), SettingsError> {
        let width = relation.width();
        let subqueries = RefCell::new(Vec::new());
        let hook = |expr: &Expr| self.bind_scalar_subquery(expr, scope, &subqueries);
        let binder = Binder { scope, outer, hook: &hook };
        let (mut plain, mut on, mut predicates) = (Vec::new(), Vec::new(), Vec::new());
        for condition in conjuncts(condition) {
            match as_subquery_predicate(condition) {
                Some((operand, query, negated)) => {
                    let inner = Binder { hook: &|_| None, ..binder };
                    let operand = operand.map(|operand| inner.bind_expr(operand)).transpose()?;
                    operand
                        .iter()
                        .try_for_each(|operand| check_uncorrelated(operand, &condition.location))?;
                    predicates.push(((operand, query, negated), &condition.location));
                }
                None => {
                    let bound = binder.bind_condition(condition)?;
                    if bound
                        .any_leaf(&|node| matches!(node, Node::Column(at) if *at >= SUBQUERY_BASE))
                    {
                        check_uncorrelated(&bound, &condition.location)?;
                    }
                    for conjunct in bound.conjuncts() {
                        if conjunct.is_correlated() { &mut on } else { &mut plain }.push(conjunct);
                    }
                }
            }
        }
        let (deferred, plain): (Vec<_>, Vec<_>) = plain.into_iter().partition(|condition| {
            condition.any_leaf(&|node| matches!(node, Node::Column(at) if *at >= SUBQUERY_BASE))
        });
        relation = relation.filter(plain);
        let (joined, new_index) = self.join_scalar_subqueries(relation, subqueries.into_inner());
        let with_values =
            deferred.iter().map(|condition| condition.remap_columns(&new_index)).collect();
        relation = joined.filter(with_values).truncate(width);
        for ((operand, query, negated), location) in predicates {
            relation = self.plan_semi_join(relation, scope, operand, query, negated, location)?;
        }
        Ok((relation, on))
    }

    /// Binds a scalar subquery to a placeholder column, and adds it to `subqueries`.
    fn bind_scalar_subquery(
        &self,
        expr: &Expr,
        scope: &Scope,
        subqueries: &RefCell<Vec<Subquery>>,
    ) -> Option<Result<Expression, SettingsError>> {
        let ExprKind::Query(query) = &expr.kind else { return None };
        Some(self.plan_subquery(query, Some(scope)).and_then(|subquery| {
            if subquery.width != 1 {
                let message = format!("the query selects {} columns", subquery.width);
                return Err(error_at(&query.location, message, "select one column"));
            }
            if !subquery.is_single_row {
                let help = "select one aggregate, such as MAX(...), or add LIMIT 1";
                return Err(error_at(&query.location, "this query can have several rows", help));
            }
            let mut values = subqueries.borrow_mut();
            let columns = &subquery.relation.columns;
            let (ty, at) = (columns[0].ty, SUBQUERY_BASE + 2 * values.len());
            let value = Expression::column(at, ty);
            let value = match subquery.empty.as_ref().filter(|empty| empty.value != Value::Null) {
                None => value,
                Some(EmptyGroup { has_having: true, .. }) => {
                    let message = "HAVING is not supported here if it holds for no rows at all";
                    return Err(error_at(&query.location, message, "use CASE WHEN instead"));
                }
                Some(empty) => {
                    // The last column is an equi-join key, so it is null only without a match.
                    let last = Expression::column(at + 1, columns[columns.len() - 1].ty);
                    let is_missing = Expression::predicate(Operation::IsNull, vec![last]);
                    let empty = Expression::literal(empty.value.clone(), ty);
                    Expression::call(Operation::Case, vec![is_missing, empty, value], ty)
                }
            };
            values.push(subquery);
            Ok(value)
        }))
    }

    /// Left-joins scalar subqueries. Also returns the mapping from placeholders to the first and
    /// last column of each subquery.
    fn join_scalar_subqueries(
        &self,
        mut relation: Relation,
        subqueries: Vec<Subquery>,
    ) -> (Relation, impl Fn(usize) -> usize + use<>) {
        let mut indices = Vec::new();
        for subquery in subqueries {
            indices.push(relation.width());
            relation = join_subquery(relation, subquery, JoinType::InnerOrOuter([true, false]));
            indices.push(relation.width() - 1);
        }
        (relation, move |at| if at >= SUBQUERY_BASE { indices[at - SUBQUERY_BASE] } else { at })
    }

    /// Plans `IN` or `EXISTS` as a semi join, or as an anti join if negated.
    fn plan_semi_join(
        &self,
        relation: Relation,
        scope: &Scope,
        operand: Option<Expression>,
        query: &Query,
        negated: bool,
        location: &TextRange,
    ) -> Result<Relation, SettingsError> {
        let mut subquery = self.plan_subquery(query, Some(scope))?;
        if subquery.empty.is_some() {
            let message = "IN and EXISTS are not supported with aggregates that depend on the \
                           query around and have no GROUP BY";
            return Err(error_at(
                location,
                message,
                "compare with the query's value: x = (SELECT ...)",
            ));
        }
        if let Some(operand) = operand {
            if subquery.width != 1 {
                let message = format!("the query selects {} columns", subquery.width);
                return Err(error_at(location, message, "select one column"));
            }
            let selected = Expression::column(0, subquery.relation.columns[0].ty);
            let Some(ty) = operand.ty.comparison_type(selected.ty) else {
                let message = format!("{} and {} have no common type", operand.ty, selected.ty);
                return Err(error_at(location, message, "use CAST(... AS ...)"));
            };
            let outer = operand.transform(&|node, ty| match node {
                Node::Column(at) => Some(Expression::new(Node::Outer(*at), ty)),
                _ => None,
            });
            let is_equal = Expression::predicate(EQUAL, vec![outer.cast(ty), selected.cast(ty)]);
            // For `NOT IN`, a null on either side counts as a possible match.
            subquery.on.push(match negated {
                true => {
                    let is_other = Expression::predicate(Operation::Is(false), vec![is_equal]);
                    Expression::predicate(Operation::Not, vec![is_other])
                }
                false => is_equal,
            });
        }
        let join_type = if negated { JoinType::Anti } else { JoinType::Semi };
        Ok(join_subquery(relation, subquery, join_type))
    }

    /// Binds the select list and the `ORDER BY` keys.
    fn bind_selection(
        &self,
        select: &Select,
        order: &[SortKey],
        binder: &Binder<'_>,
    ) -> Result<Selection, SettingsError> {
        let (mut exprs, mut columns) = (Vec::new(), Vec::new());
        for item in &select.items {
            let (expr, alias) = match item {
                SelectItem::Expr(expr, alias) => (expr, alias.as_ref()),
                SelectItem::Wildcard(table, place) => {
                    let table = table.as_ref().map(|table| table.name.as_str());
                    let before = exprs.len();
                    for (at, (qualifier, column)) in binder.scope.0.iter().enumerate() {
                        let fits = match table {
                            Some(table) => qualifier.as_deref() == Some(table),
                            None => {
                                binder.scope.merged(&column.name).is_none_or(|merged| merged == at)
                            }
                        };
                        if fits && !column.name.is_empty() {
                            exprs.push(Expression::column(at, column.ty));
                            columns.push(column.clone());
                        }
                    }
                    if exprs.len() == before {
                        let help = "name a table that stands behind FROM";
                        return Err(error_at(place, "there are no such columns", help));
                    }
                    continue;
                }
            };
            let bound = binder.bind_expr(expr)?;
            let name = match (alias, &expr.kind) {
                (Some(name), _) => name.name.clone(),
                (None, ExprKind::Name(parts)) => {
                    parts.last().map(|part| part.name.clone()).unwrap_or_default()
                }
                _ => format!("EXPR${}", exprs.len()),
            };
            check_uncorrelated(&bound, &expr.location)?;
            let role = if is_proctime_call(expr) { Role::Proctime } else { binder.role(&bound) };
            let role = if role == Role::Watermark { Role::Plain } else { role };
            columns.push(Column::new(name, bound.ty).with_role(role));
            exprs.push(bound);
        }
        Selection::new(exprs, columns, order, binder)
    }

    /// Plans a query without aggregation.
    fn plan_projection(
        &self,
        select: &Select,
        order: &[SortKey],
        relation: Relation,
        scope: &Scope,
        outer: Option<&Scope>,
        on: Vec<Expression>,
    ) -> Result<Subquery, SettingsError> {
        let (subqueries, overs) = (RefCell::new(Vec::new()), RefCell::new(Vec::new()));
        let subquery_hook = |expr: &Expr| self.bind_scalar_subquery(expr, scope, &subqueries);
        let inner = Binder { scope, outer, hook: &|_| None };
        let hook =
            |expr: &Expr| bind_over(expr, select, &inner, &overs).or_else(|| subquery_hook(expr));
        let binder = Binder { hook: &hook, ..inner };
        let mut selection = self.bind_selection(select, order, &binder)?;
        let qualify = bind_qualify(select, &selection, &binder)?;
        let (relation, subquery_index) =
            self.join_scalar_subqueries(relation, subqueries.into_inner());
        let (relation, over_index) = add_over(relation, overs.into_inner(), !on.is_empty())?;
        let place =
            |expr: &Expression| expr.remap_columns(&subquery_index).remap_columns(&over_index);
        selection.exprs.iter_mut().for_each(|expr| *expr = place(expr));
        let relation = relation.filter(qualify.iter().map(place).collect());
        Ok(project(relation, selection, on))
    }

    /// Plans a query with aggregation.
    fn plan_aggregation(
        &self,
        select: &Select,
        order: &[SortKey],
        relation: Relation,
        scope: &Scope,
        outer: Option<&Scope>,
        on: Vec<Expression>,
    ) -> Result<Subquery, SettingsError> {
        if let Some(SelectItem::Wildcard(_, place)) =
            select.items.iter().find(|item| matches!(item, SelectItem::Wildcard(..)))
        {
            let help = "name the columns of GROUP BY";
            return Err(error_at(place, "* has columns without a group", help));
        }
        let (relation, scope) = add_group_window(select, relation, scope)?;
        let scope = &scope;
        let window_hook = |expr: &Expr| bind_window_property(expr, select, scope);
        let input_binder = Binder { scope, outer, hook: &window_hook };
        // Per item of `GROUP BY`: the indices of its keys.
        let (mut keys, mut item_keys) = (Vec::new(), Vec::new());
        for by in &select.group {
            let first = keys.len();
            match as_group_window(by) {
                Some(_) => keys.extend((0..3).map(|at| window_column(scope, at))),
                None => {
                    let key = input_binder.bind_expr(by)?;
                    check_uncorrelated(&key, &by.location)?;
                    let known = keys.iter().position(|other| *other == key);
                    if let Some(at) = known.filter(|_| select.grouping_sets.is_some()) {
                        item_keys.push(at..at + 1);
                        continue;
                    }
                    keys.push(key);
                }
            }
            item_keys.push(first..keys.len());
        }
        let keys_of = |set: &Vec<usize>| set.iter().flat_map(|at| item_keys[*at].clone()).collect();
        let sets = GroupingSets(match &select.grouping_sets {
            Some(_) if !on.is_empty() => {
                let message = "grouping sets are not supported where a query depends on another";
                return Err(error_at(&select.location, message, "use a join"));
            }
            Some(sets) => sets.iter().map(keys_of).collect(),
            None => vec![(0..keys.len()).collect()],
        });
        let group_key_count = keys.len();
        // Correlation keys become additional grouping keys.
        let mut correlated_keys = Vec::new();
        for condition in on {
            let Some((outer_key, inner_key)) = split_correlation(&condition) else {
                let help = "only equality is possible here";
                return Err(error_at(&select.location, "this query depends on another one", help));
            };
            correlated_keys.push((outer_key.clone(), keys.len()));
            keys.push(inner_key.clone());
        }
        let (relation, mut group_keys) = sets.expand(relation, &keys, group_key_count);
        if !group_keys.iter().any(|key| input_binder.role(key) == Role::WindowEnd) {
            let times =
                group_keys.iter_mut().filter(|key| input_binder.role(key) == Role::Proctime);
            times.for_each(|key| *key = Expression::now());
        }
        let (input, key_columns) = relation.with_keys(group_keys.clone());
        let calls = RefCell::new(Vec::<AggregateCall>::new());
        let add_call = |call: AggregateCall| {
            let (mut calls, ty) = (calls.borrow_mut(), call.ty);
            let at = calls.iter().position(|other| *other == call).unwrap_or(calls.len());
            if at == calls.len() {
                calls.push(call);
            }
            Expression::column(key_columns.len() + at, ty)
        };
        let hook = |expr: &Expr| {
            if let ExprKind::Call(call) = &expr.kind
                && call.over.is_none()
                && let Some((function, min_args, max_args)) = Aggregate::find(&call.name.name)
                && !function.is_ranking()
            {
                return Some(
                    bind_aggregate(call, (function, min_args, max_args), &input_binder)
                        .map(add_call),
                );
            }
            // A user-defined function of columns that are not grouped is an aggregate. Its stand-in
            // takes the number of values of each argument, which does not depend on their order.
            if let ExprKind::UserCall(.., None) = &expr.kind
                && let Ok(bound) = input_binder.bind_expr(expr)
                && !keys.contains(&bound)
                && !bound.is_correlated()
                && bound.over_keys(&keys).is_none()
                && let Node::Call(stand_in, args) = bound.node
            {
                let count = |arg| {
                    add_call(AggregateCall {
                        function: Aggregate::Count,
                        args: vec![arg],
                        distinct: false,
                        filter: None,
                        ty: SqlType::BigInt,
                    })
                };
                return Some(Ok(Expression::call(
                    stand_in,
                    args.into_iter().map(count).collect(),
                    bound.ty,
                )));
            }
            if let Some(bound) = sets.bind_grouping(expr, &keys, &input_binder) {
                return Some(bound);
            }
            let is_name = matches!(expr.kind, ExprKind::Name(_));
            match input_binder.bind_expr(expr) {
                Ok(bound) => match keys.iter().position(|key| *key == bound) {
                    Some(at) => Some(Ok(Expression::column(at, bound.ty))),
                    None if is_name && bound.is_correlated() => {
                        check_uncorrelated(&bound, &expr.location).err().map(Err)
                    }
                    // `CURRENT_TIMESTAMP`, or a field of a grouped row.
                    None if is_name && let Some(over_keys) = bound.over_keys(&keys) => {
                        Some(Ok(over_keys))
                    }
                    None if is_name => {
                        let name = match &expr.kind {
                            ExprKind::Name(parts) => parts.last().map(|part| part.name.as_str()),
                            _ => None,
                        };
                        let name = name.unwrap_or_default();
                        let message = format!("`{name}` is neither grouped nor aggregated");
                        Some(Err(error_at(&expr.location, message, "add it to GROUP BY")))
                    }
                    None => None,
                },
                Err(mistake) if is_name || window_hook(expr).is_some() => Some(Err(mistake)),
                Err(_) => None,
            }
        };
        let key_column = |key: &Expression| match key.as_column().and_then(|at| scope.0.get(at)) {
            Some((_, column)) => column.clone(),
            None => Column::new("", key.ty),
        };
        let mut columns: Vec<Column> = match group_keys.is_empty() {
            true => vec![Column::new("", SqlType::Int)],
            false => group_keys.iter().map(key_column).collect(),
        };
        clear_time_roles(&mut columns);
        let groups = Scope(columns.iter().map(|column| (None, column.clone())).collect());
        let overs = RefCell::new(Vec::new());
        let inner = Binder { scope: &groups, outer: None, hook: &hook };
        let subqueries = RefCell::new(Vec::new());
        let subquery_hook = |expr: &Expr| {
            self.bind_scalar_subquery(expr, &Scope::default(), &subqueries).or_else(|| hook(expr))
        };
        let over_hook =
            |expr: &Expr| bind_over(expr, select, &inner, &overs).or_else(|| subquery_hook(expr));
        let binder = Binder { hook: &over_hook, ..inner };
        let mut selection = self.bind_selection(select, order, &binder)?;
        let qualify = bind_qualify(select, &selection, &binder)?;
        let having_binder = Binder { hook: &subquery_hook, ..inner };
        let having = select
            .having
            .as_ref()
            .map(|having| having_binder.bind_condition(having))
            .transpose()?;
        let (calls, values, overs) =
            (calls.into_inner(), subqueries.into_inner(), overs.into_inner());
        columns.extend(calls.iter().map(|call| Column::new("", call.ty)));
        let accumulators = Accumulators { calls: calls.clone().into(), has_retractions: false };
        let no_rows = [
            vec![Value::Null; key_columns.len()],
            accumulators.results(&accumulators.initial_states()),
        ];
        let no_rows = no_rows.concat();
        let ttl = self.hinted_ttl(select, 0).filter(|_| select.from.len() == 1);
        let operator = Operator::Group { keys: key_columns, calls, ttl };
        let mut relation = Relation { operator, inputs: vec![input], columns };
        // On a stream, an aggregate over no rows yields a row only for a correlated subquery.
        let mut empty = None;
        if group_key_count == 0 && !correlated_keys.is_empty() {
            if !values.is_empty() || !overs.is_empty() {
                let message = "aggregates that depend on the query around cannot be combined with \
                               OVER or with a further query";
                return Err(error_at(&select.location, message, "use a join"));
            }
            let passes_having =
                having.as_ref().is_none_or(|having| having.holds(&no_rows) == Ok(true));
            let value = selection.exprs[0].eval(&no_rows).unwrap_or(Value::Null);
            empty = passes_having.then_some(EmptyGroup { value, has_having: having.is_some() });
        } else if self.is_bounded {
            let empty_sets = (0..).zip(&sets.0).filter(|(_, set)| set.is_empty());
            let row = |(number, _): (i64, _)| {
                let mut row = no_rows.clone();
                row[keys.len()] = number.into();
                row
            };
            relation = sets::with_default_rows(relation, empty_sets.map(row).collect());
        }
        let relation = from::end_clock_windows(relation);
        let (relation, subquery_index) = self.join_scalar_subqueries(relation, values);
        let having =
            having.into_iter().flat_map(|having| having.remap_columns(&subquery_index).conjuncts());
        let (relation, over_index) =
            add_over(relation.filter(having.collect()), overs, !correlated_keys.is_empty())?;
        let place =
            |expr: &Expression| expr.remap_columns(&subquery_index).remap_columns(&over_index);
        selection.exprs.iter_mut().for_each(|expr| *expr = place(expr));
        let relation = relation.filter(qualify.iter().map(place).collect());
        let on = correlated_keys.into_iter().map(|(outer_key, at)| {
            let ty = outer_key.ty;
            Expression::predicate(EQUAL, vec![outer_key, Expression::column(at, ty)])
        });
        Ok(Subquery {
            is_single_row: group_key_count == 0 && sets.0.len() == 1,
            empty,
            ..project(relation, selection, on.collect())
        })
    }
}

/// Resolves the `ORDER BY` columns of a set operation.
fn resolve_order(relation: Relation, order: &[SortKey]) -> Result<Subquery, SettingsError> {
    if order.is_empty() {
        return Ok(Subquery::uncorrelated(relation));
    }
    let scope = Scope(relation.columns.iter().map(|column| (None, column.clone())).collect());
    let binder = Binder { scope: &scope, outer: None, hook: &|_| None };
    let exprs =
        relation.columns.iter().enumerate().map(|(at, column)| Expression::column(at, column.ty));
    let selection = Selection::new(exprs.collect(), relation.columns.clone(), order, &binder)?;
    Ok(project(relation, selection, Vec::new()))
}

fn to_order(relation: &Relation, column: usize, by: &SortKey) -> Order {
    let SortKey { descending, nulls_first, .. } = *by;
    Order { column, ty: relation.columns[column].ty, descending, nulls_first }
}

/// Matches the legacy group window syntax: `TUMBLE(time, ...)`, `HOP` or `SESSION` in `GROUP BY`.
fn as_group_window(by: &Expr) -> Option<&FunctionCall> {
    let ExprKind::Call(call) = &by.kind else { return None };
    let names = ["TUMBLE", "HOP", "SESSION"];
    names.iter().any(|name| call.name.name.eq_ignore_ascii_case(name)).then_some(call)
}

/// Returns the start (0), end (1) or time (2) of the window in `GROUP BY`.
fn window_column(scope: &Scope, part: usize) -> Expression {
    let at = scope.0.len() - 3 + part;
    Expression::column(at, scope.0[at].1.ty)
}

/// Binds a window property such as `TUMBLE_START(time, ...)`, which must repeat the window of
/// `GROUP BY`.
fn bind_window_property(
    expr: &Expr,
    select: &Select,
    scope: &Scope,
) -> Option<Result<Expression, SettingsError>> {
    let ExprKind::Call(call) = &expr.kind else { return None };
    let name = call.name.name.to_ascii_uppercase();
    let (kind, part) = name.split_once('_')?;
    let parts = ["START", "END", "ROWTIME", "PROCTIME"];
    let at = parts.iter().position(|other| *other == part)?;
    let window = select.group.iter().find_map(as_group_window)?;
    let binder = Binder { scope, outer: None, hook: &|_| None };
    let args = |call: &FunctionCall| {
        call.args.iter().map(|arg| binder.bind_expr(arg).ok()).collect::<Vec<_>>()
    };
    if !window.name.name.eq_ignore_ascii_case(kind) || args(window) != args(call) {
        let message = format!("{name} names another window than GROUP BY");
        return Some(Err(error_at(
            &expr.location,
            message,
            "give both the same kind and arguments",
        )));
    }
    let column = window_column(scope, at.min(2));
    if part == "ROWTIME" && binder.role(&column) == Role::Proctime {
        let message = "a window in processing time has no event time";
        return Some(Err(error_at(&expr.location, message, format!("write {kind}_PROCTIME"))));
    }
    Some(Ok(column))
}

/// Appends the columns of the window in `GROUP BY`, if there is one.
fn add_group_window(
    select: &Select,
    relation: Relation,
    scope: &Scope,
) -> Result<(Relation, Scope), SettingsError> {
    let Some(call) = select.group.iter().find_map(as_group_window) else {
        return Ok((relation, scope.clone()));
    };
    if let Some(second) = select.group.iter().filter_map(as_group_window).nth(1) {
        return Err(error_at(
            &second.name.location,
            "GROUP BY has two windows",
            "remove one of them",
        ));
    }
    let Some((time, lengths)) = call.args.split_first() else {
        let help = "write TUMBLE(time, INTERVAL '10' SECOND)";
        return Err(error_at(&call.name.location, "a window has a time and a length", help));
    };
    // Sessions are partitioned by the other grouping keys.
    let others = select.group.iter().filter(|by| as_group_window(by).is_none());
    let call = WindowCall {
        name: call.name.clone(),
        partition: others.cloned().collect(),
        time: time.clone(),
        lengths: lengths.iter().map(|length| (None, length.clone())).collect(),
    };
    let relation = from::assign_windows(&call, relation, scope, true)?;
    let tables = scope.0.iter().map(|(table, column)| (table.clone(), column.name.clone()));
    let unnamed = std::iter::repeat((None, String::new()));
    let columns = relation.columns.iter().zip(tables.chain(unnamed));
    let columns = columns.map(|(column, (table, name))| (table, Column { name, ..column.clone() }));
    let scope = Scope(columns.collect());
    Ok((relation, scope))
}

fn bind_aggregate(
    call: &FunctionCall,
    (mut function, min_args, max_args): (Aggregate, usize, usize),
    binder: &Binder<'_>,
) -> Result<AggregateCall, SettingsError> {
    let name = call.name.name.to_ascii_uppercase();
    let refuse =
        |what: &str, help: &str| Err(error_at(&call.name.location, format!("{name} {what}"), help));
    if !(min_args..=max_args).contains(&call.args.len()) {
        let help = format!("it takes {min_args} to {max_args}");
        return refuse(&format!("has {} arguments", call.args.len()), &help);
    }
    let mut args =
        call.args.iter().map(|arg| binder.bind_expr(arg)).collect::<Result<Vec<_>, _>>()?;
    if function.is_ranking() && (call.distinct || call.filter.is_some()) {
        return refuse("takes neither DISTINCT nor FILTER", "remove it");
    }
    if function == Aggregate::ListAgg
        && args.get(1).is_some_and(|arg| arg.as_literal().and_then(Value::as_str).is_none())
    {
        return refuse("has a fixed text as its separator", "write LISTAGG(column, ', ')");
    }
    if let (Aggregate::Lag(_), Some(offset)) = (function, args.get(1)) {
        let offset = offset.as_literal().and_then(Value::as_int);
        let Some(offset) = offset.and_then(|offset| u32::try_from(offset).ok()) else {
            return refuse("looks a fixed number of rows back", "write LAG(column, 1)");
        };
        function = Aggregate::Lag(offset as usize);
        args.truncate(1);
    }
    let Some(ty) = function.result_type(args.first().map(|arg| arg.ty)) else {
        let ty = args.first().map_or(SqlType::Null, |arg| arg.ty);
        return refuse(&format!("cannot take {ty}"), "cast it to DOUBLE");
    };
    let filter = call.filter.as_ref().map(|filter| binder.bind_condition(filter)).transpose()?;
    args.iter()
        .chain(&filter)
        .try_for_each(|expr| check_uncorrelated(expr, &call.name.location))?;
    Ok(AggregateCall { function, args, distinct: call.distinct, filter, ty })
}

/// Binds a call with `OVER` to a placeholder column, and adds it to `overs`.
fn bind_over(
    expr: &Expr,
    select: &Select,
    binder: &Binder<'_>,
    overs: &RefCell<Vec<(OverWindow, AggregateCall, TextRange)>>,
) -> Option<Result<Expression, SettingsError>> {
    let ExprKind::Call(call) = &expr.kind else { return None };
    let over = resolve_window(call.over.as_ref()?, &select.windows);
    let (over, call) = match over.and_then(|over| bind_over_call(call, &over, binder)) {
        Ok(read) => read,
        Err(mistake) => return Some(Err(mistake)),
    };
    let (mut overs, ty) = (overs.borrow_mut(), call.ty);
    let known = overs.iter().position(|other| other.0.is_same_window(&over) && other.1 == call);
    let at = known.unwrap_or(overs.len());
    overs.extend(known.is_none().then(|| (over, call, expr.location.clone())));
    Some(Ok(Expression::column(OVER_BASE + at, ty)))
}

/// Completes a window with the parts of the named window that it extends.
fn resolve_window(over: &Over, named: &[(Ident, Over)]) -> Result<Over, SettingsError> {
    let Some(name) = &over.base else { return Ok(over.clone()) };
    let Some(at) = named.iter().position(|(other, _)| other.name == name.name) else {
        let help = format!("define it first: WINDOW {} AS (ORDER BY ...)", name.name);
        return Err(error_at(&name.location, format!("unknown window `{}`", name.name), help));
    };
    let base = resolve_window(&named[at].1, &named[..at])?;
    if !over.partition.is_empty()
        || !over.order.is_empty() && !base.order.is_empty()
        || over.frame.is_some() && base.frame.is_some()
    {
        let message = format!("this changes the window `{}`", name.name);
        return Err(error_at(
            &name.location,
            message,
            "add only an order or a frame that it lacks",
        ));
    }
    let order = [base.order, over.order.clone()].concat();
    Ok(Over { order, frame: over.frame.clone().or(base.frame), ..base })
}

/// Binds the conditions of `QUALIFY`. A name that no table has can be that of a selected column.
fn bind_qualify(
    select: &Select,
    selection: &Selection,
    binder: &Binder<'_>,
) -> Result<Vec<Expression>, SettingsError> {
    let Some(condition) = &select.qualify else { return Ok(Vec::new()) };
    let hook = |expr: &Expr| {
        if let ExprKind::Name(parts) = &expr.kind
            && let [name] = &parts[..]
            && let Some(at) = selection.columns.iter().position(|column| column.name == name.name)
            && binder.bind_expr(expr).is_err()
        {
            return Some(Ok(selection.exprs[at].clone()));
        }
        (binder.hook)(expr)
    };
    let bound = Binder { hook: &hook, ..*binder }.bind_condition(condition)?;
    check_uncorrelated(&bound, &condition.location)?;
    Ok(bound.conjuncts())
}

fn bind_over_call(
    call: &FunctionCall,
    over: &Over,
    binder: &Binder<'_>,
) -> Result<(OverWindow, AggregateCall), SettingsError> {
    let name = call.name.name.to_ascii_uppercase();
    let refuse = |message: String, help: &str| Err(error_at(&call.name.location, message, help));
    let Some(found) = Aggregate::find(&name) else {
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
        let key = match is_proctime_call(&by.expr) {
            true => Expression::literal(Value::Null, SqlType::TimestampLtz(3)),
            false => binder.bind_expr(&by.expr)?,
        };
        check_uncorrelated(&key, &by.expr.location)?;
        order.push((key, by.clone()));
    }
    if order.is_empty() {
        return refuse(format!("{name} needs an order"), "add ORDER BY after OVER");
    }
    let mut frame = Frame { by_rows: false, preceding: None };
    if let Some((rows, before)) = &over.frame {
        frame.by_rows = *rows;
        frame.preceding = match before {
            None => None,
            Some(Expr { kind: ExprKind::Null, .. }) => Some(0),
            Some(preceding) => {
                let bound = bind(preceding)?;
                let number = bound.as_literal().and_then(Value::as_int);
                let number = number.filter(|number| match frame.by_rows {
                    true => bound.ty == SqlType::Int && *number >= 0,
                    false => bound.ty == SqlType::Interval && *number >= 0,
                });
                let Some(number) = number else {
                    let help = "write ROWS 2 PRECEDING or RANGE INTERVAL '2' SECOND PRECEDING";
                    return Err(error_at(&preceding.location, "a window cannot begin there", help));
                };
                Some(number)
            }
        };
    }
    let call = bind_aggregate(call, found, binder)?;
    Ok((OverWindow { partition, order, frame }, call))
}

/// Adds the `OVER` operator. Also returns the mapping from placeholders to its result columns.
fn add_over(
    relation: Relation,
    overs: Vec<(OverWindow, AggregateCall, TextRange)>,
    is_correlated: bool,
) -> Result<(Relation, impl Fn(usize) -> usize + use<>), SettingsError> {
    let mut first = usize::MAX;
    let mut result = relation;
    if let Some((over, _, place)) = overs.first().cloned() {
        if is_correlated {
            let message = "OVER is not supported where a query depends on the one around";
            return Err(error_at(&place, message, "use PARTITION BY and a join"));
        }
        if let Some((_, _, place)) = overs.iter().find(|(other, ..)| !other.is_same_window(&over)) {
            let help = "use one sub-query for each";
            return Err(error_at(place, "all OVER of a query have to be the same", help));
        }
        let (partition_len, sort_keys) = (over.partition.len().max(1), over.order);
        let mut keys = over.partition;
        if keys.is_empty() {
            keys.push(Expression::literal(0_i64, SqlType::Int));
        }
        keys.extend(sort_keys.iter().map(|(by, _)| by.clone()));
        let (mut input, key_columns) = result.with_keys(keys);
        for ((_, by), at) in sort_keys.iter().zip(&key_columns[partition_len..]) {
            if is_proctime_call(&by.expr) {
                input.columns[*at].role = Role::Proctime;
            }
        }
        let order = sort_keys
            .iter()
            .zip(&key_columns[partition_len..])
            .map(|((_, by), at)| to_order(&input, *at, by));
        let order = order.collect();
        first = input.width();
        let calls: Vec<AggregateCall> = overs.into_iter().map(|(_, call, _)| call).collect();
        let mut columns = input.columns.clone();
        columns.extend(calls.iter().map(|call| Column::new("", call.ty)));
        let partition = key_columns[..partition_len].to_vec();
        let operator =
            Operator::Over { partition, order, calls, frame: over.frame, location: place };
        result = Relation { operator, inputs: vec![input], columns };
    }
    Ok((result, move |at| if at >= OVER_BASE { first + at - OVER_BASE } else { at }))
}

/// Projects the selected expressions, followed by the columns that the conditions `on` need.
fn project(relation: Relation, selection: Selection, on: Vec<Expression>) -> Subquery {
    let Selection { exprs: mut all, mut columns, width, order } = selection;
    let first = all.len();
    let extra = RefCell::new(Vec::<usize>::new());
    let new_index = |at: usize| {
        let mut more = extra.borrow_mut();
        let existing = more.iter().position(|other| *other == at);
        first
            + existing.unwrap_or_else(|| {
                more.push(at);
                more.len() - 1
            })
    };
    let on = on.iter().map(|condition| condition.remap_columns(&new_index)).collect();
    for at in extra.into_inner() {
        let column = &relation.columns[at];
        all.push(Expression::column(at, column.ty));
        columns.push(Column { name: String::new(), ..column.clone() });
    }
    Subquery {
        width,
        on,
        order,
        ..Subquery::uncorrelated(relation.step(Step::Project(all), columns))
    }
}

/// Joins a relation with a subquery on its correlated conditions.
fn join_subquery(left: Relation, right: Subquery, join_type: JoinType) -> Relation {
    let width = left.width();
    let on = right.on.iter().map(|condition| {
        condition.transform(&|node, ty| match node {
            Node::Outer(at) => Some(Expression::column(*at, ty)),
            Node::Column(at) => Some(Expression::column(width + at, ty)),
            _ => None,
        })
    });
    let on = on.flat_map(Expression::conjuncts).collect();
    let mut columns = left.columns.clone();
    if matches!(join_type, JoinType::InnerOrOuter(_)) {
        columns.extend(right.relation.columns.clone());
    }
    let operator = Operator::Join { join_type, on, as_of: None, ttl: [None; 2], location: 0..0 };
    Relation { operator, inputs: vec![left, right.relation], columns }
}

/// Renames the leading columns.
pub(crate) fn rename_columns(
    mut relation: Relation,
    names: &[Ident],
) -> Result<Relation, SettingsError> {
    if let Some(surplus) = names.get(relation.width()) {
        let message = format!("there are only {} columns", relation.width());
        return Err(error_at(&surplus.location, message, "remove this name"));
    }
    for (column, name) in relation.columns.iter_mut().zip(names) {
        column.name.clone_from(&name.name);
    }
    Ok(relation)
}
