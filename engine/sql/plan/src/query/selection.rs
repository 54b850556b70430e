//! Plans the select list with its `ORDER BY` and `QUALIFY`, and queries without aggregation.
//!
//! A `Selection` is the bound select list. In a correlated subquery, `on` holds the conditions that
//! refer to the outer query.

use std::cell::RefCell;

use stormglass_sql_functions::column::{Column, Role};
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_syntax::{
    Expr, ExprKind, Ident, Select, SelectItem, SortKey, SqlResult, error_at, fail_at,
};

use super::over::OverCalls;
use super::subqueries::ScalarSubqueries;
use super::{Planner, SelectBlock, Subquery, check_uncorrelated, index_or_push};
use crate::binder::{Binder, Scope};
use crate::relation::Relation;

/// The output expressions of a query: the selected ones, then those needed only for sorting.
pub(super) struct Selection {
    pub(super) exprs: Vec<Expression>,
    columns: Vec<Column>,
    /// Number of selected columns.
    width: usize,
    /// For each `ORDER BY` key, its index in `exprs`.
    order: Vec<usize>,
    qualify: Vec<Expression>,
}

impl Selection {
    /// Resolves `ORDER BY`: a number is a position, and the name of a selected column shadows a
    /// table column. Other expressions become extra columns.
    fn new(
        exprs: Vec<Expression>,
        columns: Vec<Column>,
        order: &[SortKey],
        binder: &Binder<'_>,
    ) -> SqlResult<Selection> {
        let width = exprs.len();
        let selected = |expr: &Expr| {
            let ExprKind::Name(parts) = &expr.kind else { return None };
            let [name] = &parts[..] else { return None };
            let named = exprs.iter().zip(&columns).filter(|(_, column)| column.name == name.name);
            let mut named = named.map(|(expr, _)| expr);
            let first = named.next()?;
            if named.all(|other| other == first) {
                return Some(Ok(first.clone()));
            }
            let message = format!("several selected columns are called `{}`", name.name);
            Some(fail_at(&expr.location, message, "qualify it with its table, or use its position"))
        };
        let hook = |expr: &Expr| selected(expr).or_else(|| (binder.hook)(expr));
        let bind_key = |sort_key: &SortKey| {
            let ExprKind::Number(number) = &sort_key.expr.kind else {
                return Binder { hook: &hook, ..*binder }.bind_expr(&sort_key.expr);
            };
            let item = number.parse::<usize>().ok().and_then(|at| exprs.get(at.checked_sub(1)?));
            item.cloned().ok_or_else(|| {
                let help = format!("a number in ORDER BY is a position from 1 to {width}");
                error_at(&sort_key.expr.location, format!("there is no column {number}"), help)
            })
        };
        let keys = order.iter().map(bind_key).collect::<Result<Vec<_>, _>>()?;
        let mut selection =
            Selection { exprs, columns, width, order: Vec::new(), qualify: Vec::new() };
        for (key, sort_key) in keys.into_iter().zip(order) {
            check_uncorrelated(&key, &sort_key.expr.location)?;
            let existing = selection.exprs.iter().position(|expr| *expr == key);
            selection.order.push(existing.unwrap_or(selection.exprs.len()));
            if existing.is_none() {
                selection.columns.push(Column::new("", key.ty).with_role(binder.role(&key)));
                selection.exprs.push(key);
            }
        }
        Ok(selection)
    }

    /// Replaces the placeholders of columns that were added after the expressions were bound.
    pub(super) fn remap_columns(&mut self, new_index: &dyn Fn(usize) -> usize) {
        for expr in self.exprs.iter_mut().chain(&mut self.qualify) {
            *expr = expr.remap_columns(new_index);
        }
    }

    /// Applies `QUALIFY`. Then projects the expressions, and the columns that `on` needs.
    pub(super) fn project(self, relation: Relation, on: Vec<Expression>) -> Subquery {
        let Selection { mut exprs, mut columns, width, order, qualify } = self;
        let (relation, first_extra) = (relation.filter(qualify), exprs.len());
        let extra = RefCell::new(Vec::new());
        let new_index = |at: usize| first_extra + index_or_push(&mut extra.borrow_mut(), at);
        let on = on.iter().map(|condition| condition.remap_columns(&new_index)).collect();
        for at in extra.into_inner() {
            let column = &relation.columns[at];
            exprs.push(Expression::column(at, column.ty));
            columns.push(Column { name: String::new(), ..column.clone() });
        }
        let relation = relation.step(Step::Project(exprs), columns);
        Subquery { width, on, order, ..Subquery::uncorrelated(relation) }
    }
}

impl Planner<'_> {
    /// Plans a query without aggregation. `on` are its correlated conditions.
    pub(super) fn plan_projection(
        &self,
        block: &SelectBlock<'_>,
        relation: Relation,
        on: Vec<Expression>,
    ) -> SqlResult<Subquery> {
        let SelectBlock { select, scope, outer, .. } = *block;
        let (subqueries, overs) = (ScalarSubqueries::default(), OverCalls::new(self.session));
        let inner = Binder { scope, outer, hook: &|_| None };
        let hook = |expr: &Expr| {
            overs.bind(expr, select, &inner).or_else(|| subqueries.bind(self, expr, scope))
        };
        let binder = Binder { hook: &hook, ..inner };
        let mut selection = bind_selection(block, &binder)?;
        let (relation, subquery_index) = subqueries.join_to(relation);
        let (relation, over_index) = overs.add_to(relation, !on.is_empty())?;
        selection.remap_columns(&|at| over_index(subquery_index(at)));
        Ok(selection.project(relation, on))
    }
}

/// Binds the select list, the `ORDER BY` keys and `QUALIFY`.
pub(super) fn bind_selection(block: &SelectBlock<'_>, binder: &Binder<'_>) -> SqlResult<Selection> {
    let mut selected = Vec::new();
    for item in &block.select.items {
        match item {
            SelectItem::Expr(expr, alias) => {
                selected.push(bind_item(expr, alias.as_ref(), selected.len(), binder)?);
            }
            SelectItem::Wildcard(table, location) => {
                let columns = expand_wildcard(table.as_ref(), binder.scope);
                if columns.is_empty() {
                    let help = "name a table in FROM";
                    return fail_at(location, "this wildcard matches no columns", help);
                }
                selected.extend(columns);
            }
        }
    }
    let (exprs, columns) = selected.into_iter().unzip();
    let selection = Selection::new(exprs, columns, block.order, binder)?;
    Ok(Selection { qualify: bind_qualify(block.select, &selection, binder)?, ..selection })
}

/// Binds the item at `position` of a select list, and names its column.
fn bind_item(
    expr: &Expr,
    alias: Option<&Ident>,
    position: usize,
    binder: &Binder<'_>,
) -> SqlResult<(Expression, Column)> {
    let bound = binder.bind_expr(expr)?;
    check_uncorrelated(&bound, &expr.location)?;
    let name = match (alias, &expr.kind) {
        (Some(name), _) => name.name.clone(),
        (None, ExprKind::Name(parts)) => {
            parts.last().map(|part| part.name.clone()).unwrap_or_default()
        }
        _ => format!("EXPR${position}"),
    };
    let role = match binder.role(&bound) {
        _ if expr.is_call_of("PROCTIME") => Role::Proctime,
        Role::Watermark => Role::Plain,
        role => role,
    };
    let column = Column::new(name, bound.ty).with_role(role);
    Ok((bound, column))
}

/// Returns the columns for which `*` or `table.*` stands.
fn expand_wildcard(table: Option<&Ident>, scope: &Scope) -> Vec<(Expression, Column)> {
    let mut selected = Vec::new();
    for (at, (qualifier, column)) in scope.0.iter().enumerate() {
        let is_included = match table {
            Some(table) => qualifier.as_ref() == Some(&table.name),
            // Of the columns that `USING` merges, `*` shows only the merged one.
            None => scope.merged(&column.name).is_none_or(|merged| merged == at),
        };
        if is_included && !column.name.is_empty() {
            selected.push((Expression::column(at, column.ty), column.clone()));
        }
    }
    selected
}

/// Binds the conditions of `QUALIFY`. A name that is not a table column may refer to a selected
/// column.
fn bind_qualify(
    select: &Select,
    selection: &Selection,
    binder: &Binder<'_>,
) -> SqlResult<Vec<Expression>> {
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

/// Binds `ORDER BY` over a finished relation, such as a `UNION`. It does not sort yet.
pub(super) fn resolve_order(relation: Relation, order: &[SortKey]) -> SqlResult<Subquery> {
    if order.is_empty() {
        return Ok(Subquery::uncorrelated(relation));
    }
    let scope = Scope::new(&relation.columns, None);
    let exprs = Expression::columns(&relation.columns);
    let selection = Selection::new(exprs, relation.columns.clone(), order, &scope.binder())?;
    Ok(selection.project(relation, Vec::new()))
}
