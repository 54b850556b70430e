//! Computes the key group of an operator's key, as `KeyGroupRangeAssignment` of Flink 2.3 does.

use stormglass_api::grouping::java::murmur_hash;
use stormglass_api::topology::{Component, Grouping};
use stormglass_api::value::Value;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_operators::definition::{BoltDefinition, SqlOperator};
use stormglass_sql_operators::state::hash_order::row_hash;

/// Flink's default for up to 85 tasks.
const KEY_GROUPS: i32 = 128;

/// Returns the index and type of each field of a bolt's key that is a column of its output.
pub(super) fn key_fields(bolt: &Component) -> Option<Vec<(usize, SqlType)>> {
    let BoltDefinition { operator, types, .. } = bolt.definition()?.downcast_ref()?;
    let Grouping::Fields(fields) = &bolt.inputs.first()?.grouping else { return None };
    let column = |at: usize| match operator.kind {
        SqlOperator::GroupAggregate(_) | SqlOperator::SliceAggregate(_) => Some(at),
        _ => usize::from(fields[at]).checked_sub(1),
    };
    Some((0..fields.len()).filter_map(|at| Some((at, *types.get(column(at)?)?))).collect())
}

/// Returns the key group of a key. Times in the key are assumed to be window bounds, which Flink's
/// keys do not contain.
pub(super) fn key_group(key: &[Value], fields: &[(usize, SqlType)]) -> i32 {
    let hashed = Vec::from_iter(fields.iter().copied().filter(|(_, ty)| !ty.is_timestamp()));
    murmur_hash(row_hash(key, &hashed) as i32) % KEY_GROUPS
}
