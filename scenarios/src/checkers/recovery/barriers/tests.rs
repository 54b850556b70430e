//! What tests of whole histories ask of the checkers.

use std::sync::Arc;

use stormglass_engine::model::ids::ComponentId;

use super::Barriers;
use crate::oracle::keyed_state::Table;

impl Barriers {
    /// Number of checkpoints that completed.
    pub(crate) fn checkpoints(&self) -> usize {
        self.restores.completed()
    }
    /// Updates of a keyed component that completed checkpoints cover, or visible outputs of a sink.
    pub(crate) fn counted(&self, of: ComponentId) -> u64 {
        self.lineage.counted(of)
    }
    /// The keyed state of each component in the last completed checkpoint.
    pub(crate) fn tables(&self) -> &[Option<Arc<Table>>] {
        &self.oracle.tables
    }
}
