//! `UNION`, `INTERSECT` and `EXCEPT`.

use stormglass_engine::api::value::Value;
use stormglass_sim::settings::Mistake;

use super::{Nested, Planner, comparable, join};
use crate::aggregate::{Aggregate, Call};
use crate::expression::{Expression, Node, Operation};
use crate::functions;
use crate::relation::{Column, JoinType, Operator, Relation, Role, Step};
use crate::syntax::{Body, Place, SetOperator, mistake};
use crate::types::SqlType;

impl Planner<'_> {
    /// Plans what stands in place of a plain `SELECT`.
    pub(super) fn set(&self, body: &Body) -> Result<Relation, Mistake> {
        match body {
            Body::Select(select) => {
                let nested = self.select(select, &[], None)?;
                Ok(nested.relation.first(nested.width))
            }
            Body::Query(query) => self.query(query),
            Body::Values(rows) => self.values(rows),
            Body::Set { operator, all, sides, place } => {
                combined((self.set(&sides[0])?, self.set(&sides[1])?), (*operator, *all), place)
            }
        }
    }
}

fn combined(
    (left, right): (Relation, Relation),
    (operator, all): (SetOperator, bool),
    place: &Place,
) -> Result<Relation, Mistake> {
    if left.width() != right.width() {
        let message = format!("one side has {} columns, the other {}", left.width(), right.width());
        return Err(mistake(place, message, "select the same columns on both sides"));
    }
    let is_clock = |column: &Column| column.role == Role::Proctime;
    let clocks = |side: &Relation| side.columns.iter().map(is_clock).collect::<Vec<_>>();
    if (operator, all) != (SetOperator::Union, true) || clocks(&left) != clocks(&right) {
        comparable(&left, place).and(comparable(&right, place))?;
    }
    let pairs = left.columns.iter().zip(&right.columns);
    let types = pairs.map(|(a, b)| {
        a.ty.common(b.ty).ok_or_else(|| {
            let message = format!("`{}` is {} here and {} there", a.name, a.ty, b.ty);
            mistake(place, message, "use CAST(... AS ...)")
        })
    });
    let types = types.collect::<Result<Vec<_>, _>>()?;
    let (left, right) = (typed(left, &types), typed(right, &types));
    Ok(match (operator, all) {
        (SetOperator::Union, true) => union(left, right),
        (SetOperator::Union, false) => union(left, right).distinct(),
        (SetOperator::Intersect, false) => matched(left, right, JoinType::Semi).distinct(),
        (SetOperator::Except, false) => matched(left, right, JoinType::Anti).distinct(),
        (operator, true) => counted(left, right, operator == SetOperator::Intersect),
    })
}

/// The same with columns of these types.
fn typed(relation: Relation, types: &[SqlType]) -> Relation {
    if relation.columns.iter().zip(types).all(|(column, ty)| column.ty == *ty) {
        return relation;
    }
    let mut columns = relation.columns.clone();
    let all = columns.iter_mut().zip(types).enumerate().map(|(at, (column, ty))| {
        let before = std::mem::replace(&mut column.ty, *ty);
        Expression::column(at, before).cast(*ty)
    });
    let all = all.collect();
    relation.step(Step::Project(all), columns)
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

/// Left rows that are on the right, or are not.
fn matched(left: Relation, right: Relation, how: JoinType) -> Relation {
    let is_same = |(at, column): (usize, &Column)| {
        let outer = Expression::new(Node::Outer(at), column.ty);
        let both = vec![outer, Expression::column(at, column.ty)];
        Expression::test(Operation::Not, vec![Expression::test(Operation::IsDistinct, both)])
    };
    let on = right.columns.iter().enumerate().map(is_same).collect();
    join(left, Nested { on, ..Nested::alone(right) }, how)
}

/// The rows of a relation, or this row if it has none.
pub(super) fn or_else(relation: Relation, row: Vec<Value>) -> Relation {
    let (operator, columns) = (Operator::Values([row].into()), relation.columns.clone());
    let other = Relation { operator, inputs: Vec::new(), columns };
    let other = join(other, Nested::alone(relation.clone()), JoinType::Anti);
    union(relation, other)
}

/// `INTERSECT ALL` and `EXCEPT ALL`: each row as often as both sides have it, or as the left side
/// has it more often.
fn counted(left: Relation, right: Relation, intersects: bool) -> Relation {
    let width = left.width();
    let columns = left.columns.clone();
    let mark = |of: i64| Expression::literal(of, SqlType::BigInt);
    let sum = |at: usize| Call {
        function: Aggregate::Sum,
        of: vec![Expression::column(at, SqlType::BigInt)],
        distinct: false,
        filter: None,
        ty: SqlType::BigInt,
    };
    let (both, calls) = match intersects {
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
    let sums: Vec<Expression> =
        (0..calls.len()).map(|at| Expression::column(width + at, SqlType::BigInt)).collect();
    let times = match functions::find("LEAST") {
        Some(least) if intersects => {
            Expression::call(Operation::Function(least), sums, SqlType::BigInt)
        }
        _ => sums[0].clone(),
    };
    let mut counts = columns.clone();
    counts.extend(calls.iter().map(|call| Column::new("", call.ty)));
    let operator = Operator::Group { keys: (0..width).collect(), calls };
    let groups = Relation { operator, inputs: vec![both], columns: counts.clone() };
    groups.step(Step::Repeat(times), counts).first(width)
}
