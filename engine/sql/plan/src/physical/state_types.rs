//! Types of the state of an operator, which a job must keep to start from an older savepoint.
//!
//! As in Flink, only positions and types decide that. The meanings show state that is misread.

use stormglass_api::topology::StateTypes;

use crate::aggregate::AggregateCall;
use crate::catalog::Table;
use crate::relation::{JoinType, Operator, Relation, as_equi_join};
use crate::state_fields::StateField;
use crate::upsert_keys::projection;

/// Describes the columns of a relation.
fn fields(relation: &Relation, tables: &[Table]) -> Vec<StateField> {
    let row = Vec::from_iter(relation.inputs.iter().flat_map(|input| fields(input, tables)));
    let result = |call| StateField::of_call(call, &row);
    let mut known: Vec<_> = match (&relation.operator, projection(relation)) {
        (_, Some(all)) => all.iter().map(|expr| StateField::of(expr, &row)).collect(),
        (Operator::Table(at), _) => {
            let table = &tables[*at];
            table
                .description
                .columns
                .iter()
                .map(|column| StateField::new(format!("{}.{}", table.name, column.name), column.ty))
                .collect()
        }
        (Operator::Group { keys, calls, .. }, _) => {
            keys.iter().map(|at| row[*at].clone()).chain(calls.iter().map(result)).collect()
        }
        (Operator::Over { calls, .. }, _) => {
            row.iter().cloned().chain(calls.iter().map(result)).collect()
        }
        (Operator::Match(_), _) => Vec::new(),
        _ => row,
    };
    known.truncate(relation.width());
    let added = relation.columns.iter().enumerate().skip(known.len());
    known.extend(added.map(|(at, column)| StateField::new(format!("${at}"), column.ty)));
    known
}

/// Describes the state of the bolts that compute the root of `relation`.
pub(super) fn of(relation: &Relation, tables: &[Table]) -> StateTypes {
    let row =
        |relation: &Relation| list(relation.columns.iter().map(|column| column.ty.to_string()));
    let input = relation.inputs.first().unwrap_or(relation);
    let (keys, layout) = match &relation.operator {
        Operator::Group { keys, calls, .. } => (&keys[..], accumulators(calls)),
        Operator::Over { partition, calls, .. } => {
            (&partition[..], format!("{} over {}", accumulators(calls), row(input)))
        }
        Operator::Rank { partition, .. } | Operator::Sessions { partition, .. } => {
            (&partition[..], row(input))
        }
        Operator::Join { join_type, on, .. } => {
            let kind = match join_type {
                JoinType::InnerOrOuter([false, false]) => "inner",
                JoinType::InnerOrOuter([true, false]) => "left",
                JoinType::InnerOrOuter([false, true]) => "right",
                JoinType::InnerOrOuter([true, true]) => "full",
                JoinType::Semi => "semi",
                JoinType::Anti => "anti",
            };
            // A stored row also has the keys that are no columns, or a constant if there is no key.
            let keys = Vec::from_iter(
                on.iter().filter_map(|condition| as_equi_join(condition, input.width())),
            );
            let left = keys.iter().filter(|key| key.0.as_column().is_none()).count();
            let computed =
                match (left, keys.iter().filter(|key| key.1.as_column().is_none()).count()) {
                    _ if keys.is_empty() => " without a key".to_string(),
                    (0, 0) => String::new(),
                    (left, right) => format!(" with {left} and {right} computed keys"),
                };
            (&[][..], format!("{kind} join {}{computed}", list(relation.inputs.iter().map(row))))
        }
        _ => (&[][..], row(input)),
    };
    let mut stored = fields(relation, tables);
    if !matches!(relation.operator, Operator::Group { .. }) {
        stored.extend(Vec::from_iter(keys.iter().map(|at| stored[*at].clone())));
    }
    let key = list(keys.iter().map(|at| input.columns[*at].ty.to_string()));
    StateTypes { key, layout, meanings: stored.into_iter().map(|field| field.meaning).collect() }
}

fn accumulators(calls: &[AggregateCall]) -> String {
    list(calls.iter().map(|call| {
        let distinct = if call.distinct { " DISTINCT" } else { "" };
        format!("{}{distinct} {}", call.function.accumulator_name(), call.ty)
    }))
}

fn list(items: impl Iterator<Item = String>) -> String {
    format!("({})", items.collect::<Vec<_>>().join(", "))
}
