//! Accessors for tests of complete histories.

use stormglass_api::ids::ComponentId;

use super::BarrierChecker;

impl BarrierChecker {
    pub(crate) fn completed_checkpoints(&self) -> usize {
        self.restores.completed_count()
    }
    /// Returns the number of checkpointed updates of a keyed component, or of visible outputs of a
    /// sink.
    pub(crate) fn effect_count(&self, component: ComponentId) -> u64 {
        self.lineage.effect_count(component)
    }
}
