//! Planning of `UNNEST` and of user-defined table functions.

use stormglass_sql_functions::column::Column;
use stormglass_sql_functions::expression::{Expression, Node, Operation, UserCall};
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_operators::stateless::unnest::Unnest;
use stormglass_sql_syntax::{Expr, Ident, JoinClause, SqlResult, TableRef, fail_at};

use crate::binder::{Binder, Scope};
use crate::relation::Relation;

/// Joins the rows of `left`, whose columns `binder` resolves, with the elements of `collection`.
pub(super) fn plan_unnest(
    left: Relation,
    binder: &Binder<'_>,
    collection: &Expr,
    has_ordinality: bool,
    clause: &JoinClause,
) -> SqlResult<(Relation, Scope)> {
    let source = &clause.source;
    if clause.keeps_right {
        let message = "UNNEST cannot be in a RIGHT or FULL join";
        return fail_at(&source.location, message, "use CROSS JOIN or LEFT JOIN");
    }
    if clause.using.is_some() {
        let message = "UNNEST cannot be in a USING or NATURAL join";
        return fail_at(&source.location, message, "write ON and a condition");
    }
    let bound = binder.bind_expr(collection)?;
    if let (Node::Call(Operation::Stub(call), args), SqlType::Null) = (&bound.node, bound.ty) {
        return plan_stub(left, binder, call, args, clause);
    }
    let Some(mut added) = element_columns(bound.ty, source.alias.as_ref()) else {
        let message = format!("UNNEST takes an ARRAY or a MAP, not {}", bound.ty);
        let help = "name a column of such a type, or make an array with SPLIT(text, ',')";
        return fail_at(&collection.location, message, help);
    };
    if has_ordinality {
        added.push(Column::new("ORDINALITY", SqlType::Int));
    }
    rename(&mut added, source)?;
    let (scope, on) = bind_on(binder, &added, clause)?;
    let unnest = Unnest {
        flattens: matches!(bound.ty, SqlType::Array(SqlType::Row(_)) | SqlType::Map(_)),
        collection: bound,
        has_ordinality,
        width: added.len(),
        on,
        is_outer: clause.keeps_left,
    };
    let columns = [left.columns.clone(), added].concat();
    Ok((left.step(Step::Unnest(Box::new(unnest)), columns), scope))
}

/// Returns the columns for one element of an array or a map; `None` for other types.
fn element_columns(collection: SqlType, alias: Option<&Ident>) -> Option<Vec<Column>> {
    Some(match collection {
        SqlType::Array(SqlType::Row(row)) => {
            row.fields.iter().map(|(name, ty)| Column::new(name, *ty)).collect()
        }
        SqlType::Array(element) => {
            vec![Column::new(alias.map_or("EXPR$0", |alias| &alias.name), *element)]
        }
        SqlType::Map((key, value)) => vec![Column::new("KEY", *key), Column::new("VALUE", *value)],
        _ => return None,
    })
}

/// Applies the names in `AS t(a, b)`, if there are any.
fn rename(columns: &mut [Column], source: &TableRef) -> SqlResult {
    let (width, names) = (columns.len(), source.columns.len());
    if names != 0 && names != width {
        let message =
            format!("UNNEST has the wrong number of column names: found {names}, expected {width}");
        return fail_at(&source.location, message, "give each column one name");
    }
    for (column, name) in columns.iter_mut().zip(&source.columns) {
        column.name.clone_from(&name.name);
    }
    Ok(())
}

/// Returns the scope with the `added` columns, and the join's condition in it.
fn bind_on(
    binder: &Binder<'_>,
    added: &[Column],
    clause: &JoinClause,
) -> SqlResult<(Scope, Option<Expression>)> {
    let alias = clause.source.alias.as_ref().map(|alias| alias.name.clone());
    let mut scope = binder.scope.clone();
    scope.0.extend(added.iter().map(|column| (alias.clone(), column.clone())));
    let joined = Binder { scope: &scope, ..*binder };
    let on = clause.on.as_ref().map(|on| joined.bind_condition(on)).transpose()?;
    Ok((scope, on))
}

/// Plans a table function without an implementation. Its stub returns one row, whose column types
/// are inferred from their uses.
fn plan_stub(
    left: Relation,
    binder: &Binder<'_>,
    call: &UserCall,
    args: &[Expression],
    clause: &JoinClause,
) -> SqlResult<(Relation, Scope)> {
    let source = &clause.source;
    if source.columns.is_empty() {
        let message = format!("the columns of `{}` are unknown", call.name);
        return fail_at(&source.location, message, "name them: AS t(a, b)");
    }
    let value = |column: &Column| {
        let call = UserCall { name: format!("{}.{}", call.name, column.name), ..call.clone() };
        Expression::call(Operation::Stub(Box::new(call)), args.to_vec(), SqlType::Null)
    };
    let added: Vec<_> =
        source.columns.iter().map(|name| Column::new(&name.name, SqlType::Null)).collect();
    let columns = [&left.columns[..], &added].concat();
    let joined = left.step(Step::Extend(added.iter().map(value).collect()), columns.clone());
    let (scope, condition) = bind_on(binder, &added, clause)?;
    let (Some(condition), Some(on)) = (condition, &clause.on) else { return Ok((joined, scope)) };
    if clause.keeps_left && condition.as_literal() != Some(&true.into()) {
        let message = "a LEFT JOIN with a table function takes no condition";
        return fail_at(&on.location, message, "write ON TRUE");
    }
    Ok((joined.step(Step::Filter(condition), columns), scope))
}
