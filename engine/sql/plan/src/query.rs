//! Logical planning: turns parsed queries into relations.
//!
//! The clauses of a `SELECT` are planned in their logical order: `from` (with `using`, `unnest`,
//! `temporal_joins`, `windows` and `match_recognize`), `WHERE` with its `subqueries`, `aggregation`
//! (with `grouping` sets and `group_windows`), `over`, and the `selection`. Other queries are
//! `values` and `sets`. `hints` and `size` are checked on the way. Finally `resolve` adds what
//! depends on the session.

use std::collections::BTreeMap;

use stormglass_api::value::Value;
use stormglass_sim::settings::SettingsError;
use stormglass_sql_formats::table::Table;
use stormglass_sql_functions::column::{Column, Role};
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_operators::sort::Order;
use stormglass_sql_syntax::{
    Expr, ExprKind, Ident, Query, QueryBody, Select, SortKey, TextRange, error_at, parse_query,
};

use self::aggregation::is_aggregation;
use self::selection::resolve_order;
use self::subqueries::split_correlation;
use crate::binder::{Binder, Scope};
use crate::relation::{Operator, Relation};
use crate::session::Session;

mod aggregation;
mod from;
mod group_windows;
mod grouping;
mod hints;
mod match_recognize;
mod over;
pub mod resolve;
mod selection;
mod sets;
mod size;
mod subqueries;
mod temporal_joins;
mod unnest;
mod using;
mod values;
mod windows;

/// Plans queries over declared tables.
#[derive(Clone, Copy)]
pub struct Planner<'a> {
    pub tables: &'a [Table],
    /// Common table expressions (`WITH`) and static tables, by name.
    pub views: &'a BTreeMap<String, Relation>,
    /// Whether the tables are bounded, which allows sorting by any column.
    pub is_bounded: bool,
    pub session: &'a Session,
}

/// A planned query that may be correlated with an outer query.
pub struct Subquery {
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

/// A `SELECT` with its `ORDER BY`, and the columns that they can name.
struct SelectBlock<'a> {
    select: &'a Select,
    order: &'a [SortKey],
    scope: &'a Scope,
    /// The columns of the query around.
    outer: Option<&'a Scope>,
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

    fn plan_select(
        &self,
        select: &Select,
        order: &[SortKey],
        outer: Option<&Scope>,
    ) -> Result<Subquery, SettingsError> {
        self.check_hints(select)?;
        let (relation, scope) = self.plan_from(select)?;
        let block = SelectBlock { select, order, scope: &scope, outer };
        let (relation, on) = self.plan_where(&block, relation)?;
        let subquery = match is_aggregation(&block) {
            true => self.plan_aggregation(&block, relation, &on)?,
            false => self.plan_projection(&block, relation, on)?,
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
}

fn to_order(relation: &Relation, column: usize, by: &SortKey) -> Order {
    let SortKey { descending, nulls_first, .. } = *by;
    Order { column, ty: relation.columns[column].ty, descending, nulls_first }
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

/// Plans one query over tables that do not change.
///
/// # Errors
/// The first error, with its location in the query.
pub fn plan_static_query(tables: &[Table], text: &str) -> Result<Relation, SettingsError> {
    let scan = |(at, table): (usize, &Table)| (table.name.clone(), Relation::scan(table, at));
    let views = &tables.iter().enumerate().map(scan).collect();
    let planner = Planner { tables, views, is_bounded: true, session: &Session::default() };
    planner.plan_query(&parse_query(text)?)
}

/// Returns the index of an item in a list, to which it is added if it is new.
fn index_or_push<T: PartialEq>(items: &mut Vec<T>, item: T) -> usize {
    items.iter().position(|other| *other == item).unwrap_or_else(|| {
        items.push(item);
        items.len() - 1
    })
}

/// Whether the expression is `PROCTIME()` or a column that stands for it.
fn is_proctime(expr: &Expr, binder: &Binder<'_>) -> Result<bool, SettingsError> {
    Ok(is_proctime_call(expr) || binder.role(&binder.bind_expr(expr)?) == Role::Proctime)
}
