//! Describes the state types of an operator, which must stay the same for a job to restore from an
//! older savepoint.
//!
//! As in Flink, compatibility depends only on positions and types. The meaning of each field
//! reveals state that is restored but misinterpreted.

use stormglass_api::topology::StateTypes;
use stormglass_sql_formats::table::Table;
use stormglass_sql_formats::table::description::ColumnDescription;
use stormglass_sql_functions::aggregate::AggregateCall;
use stormglass_sql_functions::expression::Expression;

use super::join_conditions::JoinConditions;
use super::state_fields::StateField;
use crate::relation::upsert_keys::projection;
use crate::relation::{Operator, Relation};

/// Describes the state of the bolts that compute the root of `relation`.
pub(super) fn state_types(relation: &Relation, tables: &[Table]) -> StateTypes {
    let input = relation.inputs.first().unwrap_or(relation);
    let keys: &[usize] = match &relation.operator {
        Operator::Group { keys, .. } => keys,
        Operator::Over { partition, .. }
        | Operator::Rank { partition, .. }
        | Operator::Sessions { partition, .. } => partition,
        _ => &[],
    };
    let mut meanings: Vec<String> =
        fields(relation, tables).into_iter().map(|field| field.meaning).collect();
    // The keys of a group are its first columns already.
    if !matches!(relation.operator, Operator::Group { .. }) {
        keys.iter().for_each(|at| meanings.push(meanings[*at].clone()));
    }
    let layout = match &relation.operator {
        Operator::Group { calls, .. } => accumulators(calls),
        Operator::Over { calls, .. } => format!("{} over {}", accumulators(calls), row_type(input)),
        Operator::Join { join_type, on, .. } => {
            let sides = list(relation.inputs.iter().map(row_type));
            format!("{} join {sides}{}", join_type.name(), added_keys(on, input.width()))
        }
        _ => row_type(input),
    };
    let key = list(keys.iter().map(|at| input.columns[*at].ty.to_string()));
    StateTypes { key, layout, meanings }
}

/// Describes what a join stores besides the columns of each row: the computed keys, or a constant
/// if there is no key.
fn added_keys(on: &[Expression], left_width: usize) -> String {
    let keys = JoinConditions::new(on, left_width, None).keys;
    let computed = |side: usize| keys[side].iter().filter(|key| key.as_column().is_none()).count();
    match (computed(0), computed(1)) {
        _ if keys[0].is_empty() => " without a key".to_string(),
        (0, 0) => String::new(),
        (left, right) => format!(" with {left} and {right} computed keys"),
    }
}

/// Describes each column of a relation by its origin, or else by its position.
fn fields(relation: &Relation, tables: &[Table]) -> Vec<StateField> {
    let mut known = known_fields(relation, tables);
    known.truncate(relation.width());
    let others = relation.columns.iter().enumerate().skip(known.len());
    known.extend(others.map(|(at, column)| StateField::new(format!("${at}"), column.ty)));
    known
}

/// Describes those leading columns of a relation whose origin is known.
fn known_fields(relation: &Relation, tables: &[Table]) -> Vec<StateField> {
    let input: Vec<_> = relation.inputs.iter().flat_map(|input| fields(input, tables)).collect();
    if let Some(exprs) = projection(relation) {
        return exprs.iter().map(|expr| StateField::of(expr, &input)).collect();
    }
    let result = |call| StateField::of_call(call, &input);
    match &relation.operator {
        Operator::Table(at) => {
            let table = &tables[*at];
            let field = |column: &ColumnDescription| {
                StateField::new(format!("{}.{}", table.name, column.name), column.ty)
            };
            table.description.columns.iter().map(field).collect()
        }
        Operator::Group { keys, calls, .. } => {
            keys.iter().map(|at| input[*at].clone()).chain(calls.iter().map(result)).collect()
        }
        Operator::Over { calls, .. } => {
            input.iter().cloned().chain(calls.iter().map(result)).collect()
        }
        Operator::Match(..) => Vec::new(),
        _ => input,
    }
}

fn row_type(relation: &Relation) -> String {
    list(relation.columns.iter().map(|column| column.ty.to_string()))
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
