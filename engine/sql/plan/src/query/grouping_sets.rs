//! Grouping sets. As in Flink, each row is copied once per set. A copy has the number of its set
//! as an additional key, and null for the keys that the set lacks.

use stormglass_api::value::Value;
use stormglass_sql_functions::column::Column;
use stormglass_sql_functions::expression::{EQUAL, Expression, Operation};
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_operators::join::JoinType;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_syntax::{Expr, ExprKind, SqlResult, error_at};

use crate::binder::Binder;
use crate::relation::Relation;

/// The grouping sets of a query, as indices into its keys. A plain `GROUP BY` has one.
pub(super) struct GroupingSets(pub(super) Vec<Vec<usize>>);

/// Returns the condition that a copy belongs to the grouping set `number`. `column` holds the
/// number of its set.
fn is_set(column: usize, number: usize) -> Expression {
    let number = Expression::literal(number as i64, SqlType::Int);
    Expression::predicate(EQUAL, vec![Expression::column(column, SqlType::Int), number])
}

impl GroupingSets {
    /// Returns the copied rows and the keys to group them by.
    pub(super) fn expand(
        &self,
        relation: Relation,
        keys: &[Expression],
    ) -> (Relation, Vec<Expression>) {
        let (sets, set_column) = (&self.0, relation.width());
        if sets.len() == 1 {
            return (relation, keys.to_vec());
        }
        // Wraps a key in a `CASE` that is null in the copies for the sets that lack the key.
        let masked = |(at, key): (usize, &Expression)| {
            let lacking = (0..sets.len()).filter(|set| !sets[*set].contains(&at));
            let lacking: Vec<Expression> = lacking.map(|set| is_set(set_column, set)).collect();
            if lacking.is_empty() {
                return key.clone();
            }
            let is_lacking = Expression::predicate(Operation::Or, lacking);
            let args = vec![is_lacking, Expression::null(key.ty), key.clone()];
            Expression::call(Operation::Case, args, key.ty)
        };
        let keys = keys.iter().enumerate().map(masked);
        let keys = keys.chain([Expression::column(set_column, SqlType::Int)]).collect();
        // A cross join with the constant set numbers makes the copies.
        let rows = (0..sets.len() as i64).map(|set| vec![Value::Int(set)]).collect();
        let join_type = JoinType::Inner;
        let columns = [relation.columns.clone(), vec![Column::new("", SqlType::Int)]].concat();
        (relation.step(Step::LookUp { rows, on: None, join_type, width: 1 }, columns), keys)
    }

    /// Binds `GROUPING` or `GROUPING_ID` over the groups: one bit per argument, set if the group's
    /// set lacks that key.
    pub(super) fn bind_grouping(
        &self,
        expr: &Expr,
        keys: &[Expression],
        binder: &Binder<'_>,
    ) -> Option<SqlResult<Expression>> {
        let ExprKind::Call(call) = &expr.kind else { return None };
        let name = call.name.name.to_ascii_uppercase();
        if name != "GROUPING" && name != "GROUPING_ID" {
            return None;
        }
        let position = |arg: &Expr| {
            let bound = binder.bind_expr(arg)?;
            keys.iter().position(|key| *key == bound).ok_or_else(|| {
                let message = format!("{name} takes only keys of GROUP BY");
                error_at(&arg.location, message, "add this to GROUP BY")
            })
        };
        Some(call.args.iter().map(position).collect::<Result<Vec<_>, _>>().map(|arg_keys| {
            let bits = |set: &[usize]| {
                let lacking = arg_keys.iter().map(|key| i64::from(!set.contains(key)));
                Expression::literal(
                    lacking.fold(0_i64, |mask, bit| mask << 1 | bit),
                    SqlType::BigInt,
                )
            };
            // The number of the set follows the keys. The first set is the `ELSE`.
            let others = self.0.iter().enumerate().skip(1);
            let cases = others.flat_map(|(at, set)| [is_set(keys.len(), at), bits(set)]);
            let args = cases.chain([bits(&self.0[0])]).collect();
            Expression::call(Operation::Case, args, SqlType::BigInt)
        }))
    }
}
