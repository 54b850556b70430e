//! Plans a query from its clauses: `WITH`, `SELECT`, `ORDER BY` and `LIMIT`.
//!
//! A `Subquery` is a planned query. Its first `width` columns are the selected ones, and `on` holds
//! the conditions that correlate it with the outer query.

use std::borrow::Cow;

use stormglass_sql_formats::table::description::TableConnector;
use stormglass_sql_functions::column::{Column, Role};
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_operators::sort::Order;
use stormglass_sql_syntax::{
    ExprKind, Query, QueryBody, Select, SelectItem, SortKey, SqlResult, fail_at, or_use_flink,
};

use super::aggregation::is_aggregation;
use super::selection::resolve_order;
use super::subqueries::split_correlation;
use super::{Planner, SelectBlock, Subquery, check_comparable, rename_columns, to_order};
use crate::binder::Scope;
use crate::relation::{Operator, Relation};

fn is_over_call(item: &SelectItem) -> bool {
    let SelectItem::Expr(expr, _) = item else { return false };
    matches!(&expr.kind, ExprKind::Call(call) if call.over.is_some())
}

impl Planner<'_> {
    /// Plans an uncorrelated query.
    pub(crate) fn plan_query(&self, query: &Query) -> SqlResult<Relation> {
        let subquery = self.plan_subquery(query, None)?;
        Ok(subquery.relation.truncate(subquery.width))
    }

    /// Plans a query that may refer to columns of the outer query.
    pub(super) fn plan_subquery(
        &self,
        query: &Query,
        outer: Option<&Scope>,
    ) -> SqlResult<Subquery> {
        let mut views = self.views.clone();
        for (name, columns, cte) in &query.with {
            let inner = Planner { views: &views, ..*self };
            let relation =
                rename_columns(inner.plan_query(&self.without_void_order(cte))?, columns)?;
            views.insert(name.name.clone(), relation);
        }
        let inner = Planner { views: &views, ..*self };
        let mut subquery = match &query.body {
            QueryBody::Select(select) => inner.plan_select(select, &query.order, outer)?,
            other if query.order.is_empty() && query.limit.is_none() => {
                resolve_order(inner.plan_body(other)?, &query.order)?
            }
            other => resolve_order(self.unsorted(inner.plan_body(other)?), &query.order)?,
        };
        if !query.order.is_empty() || query.limit.is_some() || query.offset > 0 {
            subquery = inner.plan_sort(query, subquery)?;
        }
        super::size::check_size(&subquery.relation, &query.location)?;
        Ok(Subquery { is_correlated: !subquery.on.is_empty(), ..subquery })
    }

    /// Whether any table uses a Flink connector, rather than a topic of a scenario.
    fn is_script(&self) -> bool {
        self.tables.iter().any(|table| table.description.connector != TableConnector::Scenario)
    }

    /// Removes the sort from the input of an operator that does not preserve order, as Flink does.
    pub(super) fn unsorted(&self, mut relation: Relation) -> Relation {
        if self.is_script() && !self.is_bounded {
            relation.remove_final_sort();
        }
        relation
    }

    /// Removes an `ORDER BY` without a limit from a subquery of a script, because Flink ignores it.
    pub(super) fn without_void_order<'q>(&self, query: &'q Query) -> Cow<'q, Query> {
        match self.is_script()
            && !query.order.is_empty()
            && (query.limit, query.offset) == (None, 0)
        {
            true => Cow::Owned(Query { order: Vec::new(), ..query.clone() }),
            false => Cow::Borrowed(query),
        }
    }

    /// Plans `ORDER BY`, `LIMIT` and `OFFSET`.
    pub(super) fn plan_sort(&self, query: &Query, subquery: Subquery) -> SqlResult<Subquery> {
        // In a correlated subquery, order and limit apply per outer row.
        let mut partition_keys = Vec::new();
        for condition in &subquery.on {
            let Some((_, inner_key)) =
                split_correlation(condition).filter(|_| query.limit.is_some())
            else {
                let help = "compare columns with `=`, and add LIMIT";
                let message = "a correlated subquery cannot be sorted like this";
                return fail_at(&query.location, message, help);
            };
            partition_keys.push(inner_key.clone());
        }
        // The extra columns can be dropped after the sort, unless correlated conditions read them.
        let width = if subquery.on.is_empty() { subquery.width } else { subquery.relation.width() };
        let (relation, partition) = subquery.relation.with_keys(partition_keys);
        let order = subquery.order.iter().zip(&query.order);
        let order: Vec<Order> =
            order.map(|(at, sort_key)| to_order(&relation, *at, sort_key)).collect();
        let is_time = |sort_key: &Order| relation.columns[sort_key.column].role == Role::Rowtime;
        let by_event_time =
            order.first().is_some_and(|sort_key| is_time(sort_key) && !sort_key.descending);
        if query.limit.is_none() && !(self.is_bounded || by_event_time && query.offset == 0) {
            let location =
                query.order.first().map_or(&query.location, |sort_key| &sort_key.expr.location);
            let help = match query.offset {
                0 => "add LIMIT, or sort by event time first, ascending",
                _ => "OFFSET needs a LIMIT",
            };
            return fail_at(location, "an unbounded stream cannot be sorted like this", help);
        }
        let operator = match (query.limit, i64::from(query.offset)) {
            (None, 0) => Operator::Sort(order),
            (limit, offset) => {
                let to = limit.map_or(i64::MAX, |limit| offset + i64::from(limit));
                Operator::Rank {
                    partition,
                    order,
                    from: offset + 1,
                    to,
                    needs_row_number: true,
                    is_limit: subquery.on.is_empty(),
                    location: query.location.clone(),
                    view_path: Vec::new(),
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

    pub(super) fn plan_select(
        &self,
        select: &Select,
        order: &[SortKey],
        outer: Option<&Scope>,
    ) -> SqlResult<Subquery> {
        self.check_hints(select)?;
        let (relation, scope) = self.plan_from(select)?;
        let block = SelectBlock { select, order, scope: &scope, outer };
        let aggregates = is_aggregation(&block);
        let relation =
            if aggregates || select.distinct { self.unsorted(relation) } else { relation };
        let (relation, on) = self.plan_where(&block, relation)?;
        let subquery = match aggregates {
            true => self.plan_aggregation(&block, relation, &on)?,
            false => self.plan_projection(&block, relation, on)?,
        };
        // Record each `QUALIFY` whose `OVER` call is not in the select list.
        if let Some(condition) = &select.qualify
            && !select.items.iter().any(is_over_call)
        {
            let clause = (condition.location.clone(), subquery.width);
            self.session.qualify_clauses.borrow_mut().push(clause);
        }
        if !select.distinct {
            return Ok(subquery);
        }
        if !subquery.on.is_empty() {
            let message = "DISTINCT is not supported in a correlated subquery";
            return fail_at(&select.location, message, or_use_flink("use GROUP BY"));
        }
        if let Some((_, by)) =
            subquery.order.iter().zip(order).find(|(at, _)| **at >= subquery.width)
        {
            let message = "with DISTINCT, rows can be sorted only by what is selected";
            return fail_at(&by.expr.location, message, "select it, too");
        }
        let relation = subquery.relation.truncate(subquery.width);
        check_comparable(&relation, &select.location)?;
        Ok(Subquery { relation: relation.distinct(&select.location), ..subquery })
    }
}
