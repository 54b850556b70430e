//! Types of the state of an operator, which a job must keep to start from an older savepoint.
//!
//! As in Flink, columns are compared by position and type, never by name or meaning.

use stormglass_engine::api::topology::StateTypes;

use crate::aggregate::AggregateCall;
use crate::relation::{JoinType, Operator, Relation};

/// Describes the state of the bolts that compute the root of `relation`.
pub(super) fn of(relation: &Relation) -> StateTypes {
    let row = |of: &Relation| list(of.columns.iter().map(|column| column.ty.to_string()));
    let input = relation.inputs.first().unwrap_or(relation);
    let (keys, layout) = match &relation.operator {
        Operator::Group { keys, calls, .. } => (&keys[..], accumulators(calls)),
        Operator::Over { partition, calls, .. } => {
            (&partition[..], format!("{} over {}", accumulators(calls), row(input)))
        }
        Operator::Rank { partition, .. } | Operator::Sessions { partition, .. } => {
            (&partition[..], row(input))
        }
        Operator::Join { join_type, .. } => {
            let kind = match join_type {
                JoinType::InnerOrOuter([false, false]) => "inner",
                JoinType::InnerOrOuter([true, false]) => "left",
                JoinType::InnerOrOuter([false, true]) => "right",
                JoinType::InnerOrOuter([true, true]) => "full",
                JoinType::Semi => "semi",
                JoinType::Anti => "anti",
            };
            (&[][..], format!("{kind} join {}", list(relation.inputs.iter().map(row))))
        }
        _ => (&[][..], row(input)),
    };
    StateTypes { key: list(keys.iter().map(|at| input.columns[*at].ty.to_string())), layout }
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
