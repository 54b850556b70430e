//! Distinguishes the first output of a record, for which readers still wait, from an output that a
//! restart repeats. Only first outputs count as delayed.

use std::collections::BTreeSet;

use stormglass_api::ids::{ComponentId, Partition, Root};
use stormglass_api::topology::Topology;
use stormglass_sim::time::Instant;

use crate::checkers::delivery_guarantee::record_sets::RecordSet;

#[derive(Clone, Debug)]
pub(super) struct FirstOutputs {
    /// By sink: the records that have an output, and the last arrival among them.
    sinks: Vec<(RecordSet, Instant)>,
    /// Whether a timer or a join can repeat a result as the output of another record.
    may_change_record: bool,
    /// By partition: the offset up to which records were read, by now and by the last restart.
    read: Vec<u64>,
    read_before_restart: Vec<u64>,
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
        let (read, read_before_restart) = (vec![0; partitions], vec![0; partitions]);
        FirstOutputs {
            sinks,
            may_change_record,
            read,
            read_before_restart,
            failed: BTreeSet::new(),
        }
    }

    pub(super) fn on_read(&mut self, partition: Partition, next: u64) {
        let read = &mut self.read[usize::from(partition.0)];
        *read = next.max(*read);
    }

    pub(super) fn on_restart(&mut self) {
        self.read_before_restart.clone_from(&self.read);
    }

    /// Inherits the outputs of a sink from the previous deployment.
    pub(super) fn inherit(&mut self, sink: ComponentId, old: &Self, old_sink: ComponentId) {
        self.sinks[usize::from(sink.0)].clone_from(&old.sinks[usize::from(old_sink.0)]);
        self.read.clone_from(&old.read);
    }

    /// Records an output, and returns whether it is certainly not a repeat.
    pub(super) fn insert(&mut self, sink: ComponentId, record: Root, arrival: Instant) -> bool {
        let (published, newest) = &mut self.sinks[usize::from(sink.0)];
        // A record that was read before the restart can get a result that was already published
        // under another record. So its output counts as first only if it arrived after all records
        // that have outputs.
        let may_be_renamed = self.may_change_record
            && record.offset() < self.read_before_restart[usize::from(record.partition().0)];
        let is_first = arrival > *newest || !may_be_renamed && !published.contains(record);
        published.insert(record);
        *newest = arrival.max(*newest);
        is_first
    }
}

#[cfg(test)]
mod tests;
