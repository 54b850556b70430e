//! Planning of `UNNEST` and of user-defined table functions.

use stormglass_sim::settings::SettingsError;

use crate::binder::{Binder, Scope};
use crate::expression::{Expression, Node, Operation};
use crate::relation::{Column, Relation, Step};
use crate::syntax::{Expr, JoinClause, error_at};
use crate::types::SqlType;
use crate::unnest::Unnest;

/// Joins the rows of `left`, whose columns `binder` resolves, with the elements of `collection`.
pub(super) fn plan_unnest(
    left: Relation,
    binder: &Binder<'_>,
    collection: &Expr,
    has_ordinality: bool,
    JoinClause { source, outer, on, using }: &JoinClause,
) -> Result<(Relation, Scope), SettingsError> {
    if outer[1] {
        let message = "UNNEST has no rows without a row on its left";
        return Err(error_at(&source.location, message, "use CROSS JOIN or LEFT JOIN"));
    }
    if using.is_some() {
        let message = "UNNEST is not joined by the names of columns";
        return Err(error_at(&source.location, message, "write ON and a condition"));
    }
    let bound = binder.bind_expr(collection)?;
    let alias = source.alias.as_ref().map(|alias| alias.name.clone());
    // The stand-in of a table function has one row. Consumers decide the types of its columns.
    if let (Node::Call(Operation::StandIn(function), args), SqlType::Null) = (&bound.node, bound.ty)
    {
        if source.columns.is_empty() {
            let message = format!("the columns of `{}` are unknown", function.0.name);
            return Err(error_at(&source.location, message, "name them: AS t(a, b)"));
        }
        let (mut scope, mut columns, mut values) =
            (binder.scope.clone(), left.columns.clone(), Vec::new());
        for name in &source.columns {
            let (mut function, column) = (function.clone(), Column::new(&name.name, SqlType::Null));
            function.0.name += &format!(".{}", name.name);
            values.push(Expression::call(
                Operation::StandIn(function),
                args.clone(),
                SqlType::Null,
            ));
            scope.0.push((alias.clone(), column.clone()));
            columns.push(column);
        }
        let mut joined = left.step(Step::Extend(values), columns.clone());
        if let Some(on) = on {
            let condition = Binder { scope: &scope, ..*binder }.bind_condition(on)?;
            if outer[0] && condition.as_literal() != Some(&true.into()) {
                let message = "a LEFT JOIN with a table function takes no condition";
                return Err(error_at(&on.location, message, "write ON TRUE"));
            }
            joined = joined.step(Step::Filter(condition), columns);
        }
        return Ok((joined, scope));
    }
    let (mut added, flattens): (Vec<Column>, bool) = match bound.ty {
        SqlType::Array(SqlType::Row(row)) => {
            (row.fields.iter().map(|(name, ty)| Column::new(name, *ty)).collect(), true)
        }
        SqlType::Array(element) => {
            (vec![Column::new(alias.as_deref().unwrap_or("EXPR$0"), *element)], false)
        }
        SqlType::Map((key, value)) => {
            (vec![Column::new("KEY", *key), Column::new("VALUE", *value)], true)
        }
        other => {
            let message = format!("UNNEST takes an ARRAY or a MAP, not {other}");
            let help = "name a column of such a type, or make an array with SPLIT(text, ',')";
            return Err(error_at(&collection.location, message, help));
        }
    };
    added.extend(has_ordinality.then(|| Column::new("ORDINALITY", SqlType::Int)));
    if !source.columns.is_empty() && source.columns.len() != added.len() {
        let (width, names) = (added.len(), source.columns.len());
        let message = format!("this UNNEST has {width} columns, but {names} names");
        return Err(error_at(&source.location, message, "give each column one name"));
    }
    added
        .iter_mut()
        .zip(&source.columns)
        .for_each(|(column, name)| column.name.clone_from(&name.name));
    let mut scope = binder.scope.clone();
    scope.0.extend(added.iter().map(|column| (alias.clone(), column.clone())));
    let on = on.as_ref().map(|on| Binder { scope: &scope, ..*binder }.bind_condition(on));
    let unnest = Unnest {
        collection: bound,
        flattens,
        has_ordinality,
        width: added.len(),
        on: on.transpose()?,
        is_outer: outer[0],
    };
    let columns = [left.columns.clone(), added].concat();
    Ok((left.step(Step::Unnest(Box::new(unnest)), columns), scope))
}
