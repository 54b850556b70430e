//! Plans `JOIN ... USING` and `NATURAL JOIN`.

use stormglass_sql_functions::column::Column;
use stormglass_sql_functions::expression::{EQUAL, Expression, Operation};
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_syntax::{Ident, JoinClause, SqlResult, error_at};

use crate::binder::Scope;
use crate::relation::Relation;

/// The columns that a join compares by name.
pub(super) struct UsingColumns {
    /// Each name with the column of each side, cast to their common type.
    pairs: Vec<(String, [Expression; 2])>,
    /// Whether a row can lack its left side.
    keeps_right_rows: bool,
}

impl UsingColumns {
    /// Finds the columns in the scope of both sides, of which the left has `width` columns.
    pub(super) fn bind(
        clause: &JoinClause,
        scope: &Scope,
        width: usize,
    ) -> SqlResult<UsingColumns> {
        let mut using = UsingColumns { pairs: Vec::new(), keeps_right_rows: clause.keeps_right };
        let Some(mut names) = clause.using.clone() else { return Ok(using) };
        let (left, right) = (Scope(scope.0[..width].to_vec()), Scope(scope.0[width..].to_vec()));
        // `NATURAL` compares all names that both sides have.
        if names.is_empty() {
            for (_, Column { name, .. }) in &left.0 {
                let is_new = !name.is_empty() && names.iter().all(|known| known.name != *name);
                if is_new && right.find(None, name) != Ok(None) {
                    names.push(Ident::new(name, &clause.source.location));
                }
            }
        }
        for Ident { name, location } in names {
            let refuse = |message| error_at(&location, message, "write ON a.column = b.column");
            let column = |side: &Scope, offset: usize| {
                let missing = || format!("`{name}` is not a column of both sides");
                let index = side.find(None, &name).and_then(|index| index.ok_or_else(missing));
                index
                    .map(|index| Expression::column(offset + index, side.0[index].1.ty))
                    .map_err(refuse)
            };
            let (a, b) = (column(&left, 0)?, column(&right, width)?);
            let Some(ty) = a.ty.common_type(b.ty) else {
                return Err(refuse(format!(
                    "`{name}` is {} on the left and {} on the right",
                    a.ty, b.ty
                )));
            };
            using.pairs.push((name, [a.cast(ty), b.cast(ty)]));
        }
        Ok(using)
    }

    pub(super) fn condition(&self) -> Option<Expression> {
        let equal = |(_, both): &(_, [Expression; 2])| Expression::predicate(EQUAL, both.to_vec());
        Expression::conjunction(self.pairs.iter().map(equal).collect())
    }

    /// Puts the merged columns in front of those of the join.
    pub(super) fn merge(self, joined: Relation, scope: Scope) -> (Relation, Scope) {
        if self.pairs.is_empty() {
            return (joined, scope);
        }
        let (mut exprs, mut merged) = (Vec::new(), Scope::default());
        for (name, [left, right]) in self.pairs {
            let ty = left.ty;
            let value = match self.keeps_right_rows {
                true => Expression::call(Operation::Coalesce, vec![left, right], ty),
                false => left,
            };
            let role = value.as_column().map(|at| joined.columns[at].role).unwrap_or_default();
            merged.0.push((Some(Scope::MERGED.into()), Column::new(name, ty).with_role(role)));
            exprs.push(value);
        }
        exprs.extend(Expression::columns(&joined.columns));
        merged.0.extend(scope.0);
        let columns = merged.0.iter().map(|(_, column)| column.clone()).collect();
        (joined.step(Step::Project(exprs), columns), merged)
    }
}
