//! The parts of Flink's mini-batches that belong to a task, and not to one of its keys.

use stormglass_api::test_driver::BundlePolicy;
use stormglass_api::topology::{Component, Grouping};
use stormglass_api::value::Value;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_operators::definition::{BoltDefinition, SqlOperator};
use stormglass_sql_operators::mini_batch::KeyResult;
use stormglass_sql_operators::state::hash_order::{bucket, row_hash};

/// Flink's `MapBundleOperator`: a `HashMap` by key, with a count of all rows.
#[derive(Debug)]
pub(super) struct MapBundle {
    size: usize,
    is_two_phase: bool,
    /// Index and type of each field of a key.
    fields: Vec<(usize, SqlType)>,
}

impl MapBundle {
    pub(super) fn of(component: &Component) -> Option<MapBundle> {
        let BoltDefinition { operator, types, .. } =
            component.definition()?.downcast_ref::<BoltDefinition>()?;
        let limits = operator.batch.filter(|limits| limits.result != KeyResult::LastChange)?;
        let Grouping::Fields(fields) = &component.inputs[0].grouping else { return None };
        let is_two_phase = operator.is_two_phase();
        let size = if is_two_phase { limits.size.isqrt() } else { limits.size } as usize;
        let columns = match &operator.kind {
            SqlOperator::GroupAggregate(_) => Vec::from_iter(0..fields.len()),
            _ => fields.iter().map(|at| usize::from(*at) - 1).collect(),
        };
        let fields = columns.iter().filter_map(|at| types.get(*at).copied()).enumerate().collect();
        Some(MapBundle { size, is_two_phase, fields })
    }
}

impl BundlePolicy for MapBundle {
    /// The second phase counts the keys of each bundle of the first. Flink can also flush it in the
    /// middle of such a bundle.
    fn is_full(&self, keys: &[Vec<Value>]) -> bool {
        let distinct = |local: &[Vec<Value>]| {
            (0..local.len()).filter(|at| !local[..*at].contains(&local[*at])).count()
        };
        keys.len().is_multiple_of(self.size)
            && (!self.is_two_phase
                || keys.chunks(self.size).map(distinct).sum::<usize>() >= self.size)
    }

    fn rank(&self, key: &[Value], keys: usize) -> usize {
        bucket(row_hash(key, &self.fields), keys)
    }
}
