//! Logical planning: turns parsed queries into relations.
//!
//! The clauses of a `SELECT` are planned in their logical order: `from` (with `using`, `unnest`,
//! `temporal_joins`, `windows`, `changelogs` and `match_recognize`), `WHERE` with its `subqueries`,
//! `aggregation` (with `grouping_sets` and `group_windows`), `over`, and the `selection`. Other
//! queries are `values` and `sets`. `hints` and `size` are checked on the way. Finally `resolve`
//! adds what depends on the session.

use std::collections::BTreeMap;

use stormglass_api::value::Value;
use stormglass_sql_formats::table::Table;
use stormglass_sql_functions::column::Role;
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_operators::sort::Order;
use stormglass_sql_syntax::{
    Expr, Ident, Select, SortKey, SqlResult, TextRange, fail_at, or_use_flink, parse_query,
};

pub use self::aggregation::bind_aggregate;
use crate::binder::{Binder, Scope};
use crate::relation::Relation;
use crate::session::Session;

mod aggregation;
mod changelogs;
mod clauses;
mod from;
mod group_windows;
mod grouping_sets;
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

/// Plans queries against the tables and views that are in scope.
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
    /// Whether the query itself has such conditions, without the one that `IN` adds.
    is_correlated: bool,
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
    /// The columns of the outer query.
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
        Subquery {
            relation,
            width,
            on,
            is_correlated: false,
            order,
            is_single_row: false,
            empty: None,
        }
    }
}

/// Rejects an expression that reads a column of the outer query.
fn check_uncorrelated(expression: &Expression, location: &TextRange) -> SqlResult {
    if !expression.is_correlated() {
        return Ok(());
    }
    let message = "a column of the outer query is not supported here";
    fail_at(location, message, or_use_flink("use it in a comparison in WHERE, or use a join"))
}

/// Rejects comparing whole rows if they have a processing-time column.
fn check_comparable(relation: &Relation, location: &TextRange) -> SqlResult {
    let Some(proctime) = relation.columns.iter().find(|column| column.role == Role::Proctime)
    else {
        return Ok(());
    };
    let message = format!("rows cannot be compared by the processing time `{}`", proctime.name);
    fail_at(location, message, "select the other columns")
}

fn to_order(relation: &Relation, column: usize, key: &SortKey) -> Order {
    let SortKey { descending, nulls_first, .. } = *key;
    Order { column, ty: relation.columns[column].ty, descending, nulls_first }
}

/// Renames the leading columns.
pub(crate) fn rename_columns(mut relation: Relation, names: &[Ident]) -> SqlResult<Relation> {
    if let Some(surplus) = names.get(relation.width()) {
        let message = format!("there are only {} columns", relation.width());
        return fail_at(&surplus.location, message, "remove this name");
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
pub fn plan_static_query(tables: &[Table], text: &str) -> SqlResult<Relation> {
    let scan = |(at, table): (usize, &Table)| (table.name.clone(), Relation::scan(table, at));
    let views = &tables.iter().enumerate().map(scan).collect();
    let planner = Planner { tables, views, is_bounded: true, session: &Session::default() };
    planner.plan_query(&parse_query(text)?)
}

fn index_or_push<T: PartialEq>(items: &mut Vec<T>, item: T) -> usize {
    items.iter().position(|other| *other == item).unwrap_or_else(|| {
        items.push(item);
        items.len() - 1
    })
}

/// Whether the expression is `PROCTIME()` or a column that stands for it.
fn is_proctime(expr: &Expr, binder: &Binder<'_>) -> SqlResult<bool> {
    Ok(expr.is_call_of("PROCTIME") || binder.role(&binder.bind_expr(expr)?) == Role::Proctime)
}
