//! Plans `UNION`, `INTERSECT` and `EXCEPT`.

use stormglass_api::value::Value;
use stormglass_sql_functions::aggregate::{Aggregate, AggregateCall};
use stormglass_sql_functions::column::{Column, Role};
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_functions::scalar;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_operators::join::JoinType;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_syntax::{QueryBody, SetOperator, SqlResult, TextRange, error_at, fail_at};

use super::subqueries::join_subquery;
use super::values::plan_values;
use super::{Planner, Subquery, check_comparable};
use crate::relation::{Operator, Relation};

impl Planner<'_> {
    /// Plans a query body without `ORDER BY` or correlation.
    pub(super) fn plan_body(&self, body: &QueryBody) -> SqlResult<Relation> {
        match body {
            QueryBody::Select(select) => {
                let nested = self.plan_select(select, &[], None)?;
                Ok(nested.relation.truncate(nested.width))
            }
            QueryBody::Query(query) => self.plan_query(query),
            QueryBody::Values(rows) => plan_values(rows),
            QueryBody::Set { operator, all, sides, location } => {
                let (left, right) = (self.plan_body(&sides[0])?, self.plan_body(&sides[1])?);
                plan_set_operation(
                    self.unsorted(left),
                    self.unsorted(right),
                    *operator,
                    *all,
                    location,
                )
            }
        }
    }
}

fn plan_set_operation(
    left: Relation,
    right: Relation,
    operator: SetOperator,
    keeps_duplicates: bool,
    location: &TextRange,
) -> SqlResult<Relation> {
    if left.width() != right.width() {
        let message = format!(
            "the two sides have different numbers of columns: {} and {}",
            left.width(),
            right.width()
        );
        return fail_at(location, message, "select the same columns on both sides");
    }
    let is_proctime = |column: &Column| column.role == Role::Proctime;
    let proctimes = |side: &Relation| side.columns.iter().map(is_proctime).collect::<Vec<_>>();
    // Every operation except `UNION ALL` compares rows. The check also applies if the sides have
    // processing times in different columns.
    if (operator, keeps_duplicates) != (SetOperator::Union, true)
        || proctimes(&left) != proctimes(&right)
    {
        check_comparable(&left, location).and(check_comparable(&right, location))?;
    }
    let pairs = left.columns.iter().zip(&right.columns);
    let types = pairs.map(|(a, b)| {
        a.ty.operand_type(b.ty).ok_or_else(|| {
            let message = format!("`{}` is {} on the left and {} on the right", a.name, a.ty, b.ty);
            error_at(location, message, "use CAST(... AS ...)")
        })
    });
    let types = types.collect::<Result<Vec<_>, _>>()?;
    let (left, right) = (cast_columns(left, &types), cast_columns(right, &types));
    Ok(match (operator, keeps_duplicates) {
        (SetOperator::Union, true) => union(left, right),
        (SetOperator::Union, false) => union(left, right).distinct(location),
        (SetOperator::Intersect, false) => {
            join_on_all_columns(left, right, JoinType::Semi).distinct(location)
        }
        (SetOperator::Except, false) => {
            join_on_all_columns(left, right, JoinType::Anti).distinct(location)
        }
        (operator, true) => {
            plan_multiset(left, right, operator == SetOperator::Intersect, location)
        }
    })
}

fn cast_columns(relation: Relation, types: &[SqlType]) -> Relation {
    if relation.columns.iter().zip(types).all(|(column, ty)| column.ty == *ty) {
        return relation;
    }
    let mut columns = relation.columns.clone();
    let exprs = columns.iter_mut().zip(types).enumerate().map(|(at, (column, ty))| {
        let before = std::mem::replace(&mut column.ty, *ty);
        Expression::column(at, before).cast(*ty)
    });
    let casts = exprs.collect();
    relation.step(Step::Project(casts), columns)
}

fn union(left: Relation, right: Relation) -> Relation {
    let mut columns = left.columns.clone();
    for (column, other) in columns.iter_mut().zip(&right.columns) {
        if column.role != other.role {
            column.role = Role::Plain;
        }
    }
    Relation { operator: Operator::Union, inputs: vec![left, right], columns }
}

/// Semi- or anti-joins two relations on all columns, treating nulls as equal.
fn join_on_all_columns(left: Relation, right: Relation, join_type: JoinType) -> Relation {
    let is_same = |(at, column): (usize, &Column)| {
        let outer = Expression::new(Node::Outer(at), column.ty);
        let both = vec![outer, Expression::column(at, column.ty)];
        Expression::predicate(Operation::IsDistinct, both).negated()
    };
    let on = right.columns.iter().enumerate().map(is_same).collect();
    join_subquery(left, Subquery { on, ..Subquery::uncorrelated(right) }, join_type)
}

/// Returns the rows of a relation, or `rows` if the relation is empty.
pub(super) fn with_default_rows(relation: Relation, rows: Vec<Vec<Value>>) -> Relation {
    if rows.is_empty() {
        return relation;
    }
    let (operator, columns) = (Operator::Values(rows.into()), relation.columns.clone());
    let defaults = Relation { operator, inputs: Vec::new(), columns };
    let defaults =
        join_subquery(defaults, Subquery::uncorrelated(relation.clone()), JoinType::Anti);
    union(relation, defaults)
}

/// Plans `INTERSECT ALL` or `EXCEPT ALL`. Each row is repeated `min(left, right)` or `left - right`
/// times, by its counts on the two sides.
fn plan_multiset(
    left: Relation,
    right: Relation,
    intersects: bool,
    location: &TextRange,
) -> Relation {
    let width = left.width();
    let columns = left.columns.clone();
    // Each row gets marker columns that tell its side. Summed per distinct row, they give its count
    // on each side for `INTERSECT`, or the difference of these counts for `EXCEPT`.
    let mark = |number: i64| Expression::literal(number, SqlType::BigInt);
    let column = |at: usize| Expression::column(at, SqlType::BigInt);
    let sum = |at| AggregateCall::new(Aggregate::Sum, column(at), SqlType::BigInt);
    let (merged, calls) = match intersects {
        true => {
            let left = left.extend(vec![mark(1), mark(0)]);
            let right = right.extend(vec![mark(0), mark(1)]);
            (union(left, right), vec![sum(width), sum(width + 1)])
        }
        false => {
            let (left, right) = (left.extend(vec![mark(1)]), right.extend(vec![mark(-1)]));
            (union(left, right), vec![sum(width)])
        }
    };
    let sums: Vec<Expression> = (0..calls.len()).map(|at| column(width + at)).collect();
    let times = match scalar::find("LEAST") {
        Some(least) if intersects => {
            Expression::call(Operation::Function(least.bind(&sums)), sums, SqlType::BigInt)
        }
        _ => sums[0].clone(),
    };
    let mut counts = columns.clone();
    counts.extend(calls.iter().map(|call| Column::new("", call.ty)));
    let operator = Operator::Group {
        keys: (0..width).collect(),
        calls,
        ttl: None,
        total_keys: Vec::new(),
        unused_args: Vec::new(),
        location: location.clone(),
    };
    let groups = Relation { operator, inputs: vec![merged], columns: counts.clone() };
    groups.step(Step::Repeat(times), counts).truncate(width)
}
