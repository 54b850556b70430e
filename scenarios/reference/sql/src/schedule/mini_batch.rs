//! The parts of Flink's mini-batches that belong to a task, and not to one of its keys.

use stormglass_api::test_driver::BundlePolicy;
use stormglass_api::topology::Component;
use stormglass_api::value::Value;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_operators::definition::BoltDefinition;
use stormglass_sql_operators::mini_batch::KeyResult;
use stormglass_sql_operators::state::hash_order::{bucket, row_hash};

use super::flink_key::key_fields;

/// Flink's `MapBundleOperator`: a `HashMap` by key, with a count of all rows.
#[derive(Debug)]
pub(super) struct MapBundle {
    size: usize,
    is_two_phase: bool,
    /// Index and type of each field of a key.
    fields: Vec<(usize, SqlType)>,
}

impl MapBundle {
    /// Returns the bundle of a component, or `None` if it does not buffer its rows in such a map.
    pub(super) fn of(component: &Component) -> Option<MapBundle> {
        let BoltDefinition { operator, .. } =
            component.definition()?.downcast_ref::<BoltDefinition>()?;
        let limits = operator.batch.filter(|limits| limits.result != KeyResult::LastChange)?;
        let is_two_phase = operator.is_two_phase();
        let size = if is_two_phase { limits.size.isqrt() } else { limits.size } as usize;
        Some(MapBundle { size, is_two_phase, fields: key_fields(component)? })
    }
}

impl BundlePolicy for MapBundle {
    /// Whether the bundle must be flushed. `keys` has the key of each buffered row.
    ///
    /// In a two-phase aggregation, the second phase receives one row per distinct key of each
    /// bundle of the first. Flink can also flush the second phase in the middle of such a bundle.
    fn is_full(&self, keys: &[Vec<Value>]) -> bool {
        let distinct = |local: &[Vec<Value>]| {
            (0..local.len()).filter(|index| !local[..*index].contains(&local[*index])).count()
        };
        keys.len().is_multiple_of(self.size)
            && (!self.is_two_phase
                || keys.chunks(self.size).map(distinct).sum::<usize>() >= self.size)
    }

    /// Returns the key's bucket in Java's `HashMap`, which determines the order of a flush.
    fn rank(&self, key: &[Value], keys: usize) -> usize {
        bucket(row_hash(key, &self.fields), keys)
    }
}
