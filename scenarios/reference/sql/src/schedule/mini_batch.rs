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
    size: u64,
    /// Index and type of each field of a key.
    fields: Vec<(usize, SqlType)>,
}

impl MapBundle {
    pub(super) fn of(component: &Component) -> Option<MapBundle> {
        let BoltDefinition { operator, types, .. } =
            component.definition()?.downcast_ref::<BoltDefinition>()?;
        let limits = operator.batch.filter(|limits| limits.result != KeyResult::LastChange)?;
        let Grouping::Fields(fields) = &component.inputs[0].grouping else { return None };
        let (size, columns) = match &operator.kind {
            // The second phase counts partial results, which are far fewer.
            SqlOperator::GroupAggregate(group) => {
                let size = if group.is_two_phase { u64::MAX } else { limits.size };
                (size, Vec::from_iter(0..fields.len()))
            }
            _ => (limits.size, fields.iter().map(|at| usize::from(*at) - 1).collect()),
        };
        let fields = columns.iter().filter_map(|at| types.get(*at).copied()).enumerate().collect();
        Some(MapBundle { size, fields })
    }
}

impl BundlePolicy for MapBundle {
    fn size(&self) -> u64 {
        self.size
    }

    fn rank(&self, key: &[Value], keys: usize) -> usize {
        bucket(row_hash(key, &self.fields), keys)
    }
}
