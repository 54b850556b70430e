//! Tells an output for which readers still wait from one that a restart only repeats.

use std::collections::BTreeSet;

use stormglass_api::ids::{ComponentId, Root};
use stormglass_api::topology::Topology;
use stormglass_sim::time::Instant;

use crate::checkers::delivery_guarantee::record_sets::RecordSet;

#[derive(Clone, Debug)]
pub(super) struct FirstOutputs {
    /// By sink: the records that have an output, and the last arrival among them.
    sinks: Vec<(RecordSet, Instant)>,
    /// Whether a timer or a join can repeat a result as the output of another record.
    may_change_record: bool,
    /// Records whose tuple trees have failed, until they are acknowledged.
    pub(super) failed: BTreeSet<Root>,
}

impl FirstOutputs {
    pub(super) fn new(topology: &Topology, partitions: usize) -> Self {
        let components = topology.components();
        let may_change_record = components.iter().any(|component| {
            component.timing.timer_slot.is_some()
                || component.is_hosted()
                || component.inputs.len() > 1 && component.has_state()
        });
        let sinks = vec![(RecordSet::empty(partitions), Instant::ZERO); components.len()];
        FirstOutputs { sinks, may_change_record, failed: BTreeSet::new() }
    }

    /// Continues a sink of the deployment before.
    pub(super) fn inherit(&mut self, sink: ComponentId, old: &Self, old_sink: ComponentId) {
        self.sinks[usize::from(sink.0)].clone_from(&old.sinks[usize::from(old_sink.0)]);
    }

    /// Records an output, and returns whether it is known to be no repetition.
    pub(super) fn insert(&mut self, sink: ComponentId, record: Root, arrival: Instant) -> bool {
        let (published, newest) = &mut self.sinks[usize::from(sink.0)];
        let is_first = arrival > *newest || !self.may_change_record && !published.contains(record);
        published.insert(record);
        *newest = arrival.max(*newest);
        is_first
    }
}
