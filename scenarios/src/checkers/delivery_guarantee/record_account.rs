//! Classifies the input records by outcome. A record is followed only to the first keyed bolts and
//! sinks on its path, because downstream of those, a tuple carries the results of many records.

use std::collections::BTreeSet;

use stormglass_api::ids::{Partition, Root};
use stormglass_api::topology::{Component, Grouping, Topology};
use stormglass_reference::dataflow::Dataflow;

use super::mechanism::RecoveryChecker;
use crate::outcome::record_outcomes::RecordAccount;

/// Returns the keyed bolts and sinks that a partition's records reach without passing another keyed
/// bolt. The flag says whether the tuples arrive as broadcasts, which update no key.
fn first_receivers(topology: &Topology, partition: Partition) -> Vec<(&Component, bool)> {
    let (mut senders, mut receivers) = (Vec::new(), Vec::new());
    for component in topology.in_order() {
        let mut inputs = component.inputs.iter();
        let input = inputs
            .find(|input| senders.contains(&input.from) && !topology.is_watermark_input(input));
        match input {
            Some(_) if component.is_sink() => receivers.push((component, false)),
            Some(input) if component.is_keyed() => {
                receivers.push((component, matches!(input.grouping, Grouping::All)));
            }
            None if !component.partitions.contains(&partition.0) => {}
            _ => senders.push(component.id),
        }
    }
    receivers
}

impl RecordAccount {
    /// Adds the records at `offsets` in the partition of `end`. `lost` has the records that an
    /// outcome rule has dropped.
    pub(crate) fn add_partition(
        &mut self,
        dataflow: &Dataflow,
        recovery: &dyn RecoveryChecker,
        end: Root,
        offsets: impl Iterator<Item = u64>,
        lost: &BTreeSet<Root>,
    ) {
        let (partition, words) = (end.partition(), end.offset().div_ceil(64) as usize);
        // Build bitmaps by offset. A record is used if any first receiver has applied it, filtered
        // if its tuples ended before all of them, and excused if an earlier deployment has
        // processed it.
        let (mut used, mut filtered) = (vec![0; words], vec![u64::MAX; words]);
        let mut excused = vec![0; words];
        for (receiver, is_broadcast) in first_receivers(&dataflow.topology, partition) {
            let (effects, mut ended) = (recovery.effects(receiver.id), vec![0; words]);
            effects.applied.iter().for_each(|tuples| tuples.add_to(partition, &mut used));
            effects.exempt.add_to(partition, if is_broadcast { &mut used } else { &mut ended });
            if let Some(records) = &effects.earlier {
                records.add_to(partition, &mut excused);
            }
            filtered.iter_mut().zip(ended).for_each(|(everywhere, here)| *everywhere &= here);
        }
        let invisible = recovery.lost_transactions();
        let outputs = invisible.iter().flat_map(|transaction| transaction.outputs);
        let invisible = BTreeSet::from_iter(outputs.map(|(root, ..)| *root));
        let has_finished = recovery.has_finished() && recovery.pending().is_none();
        let has_lost_outputs = recovery.has_lost_outputs();
        for offset in offsets {
            self.total += 1;
            let root = Root::new(partition, offset);
            let is_in = |bitmap: &[u64]| bitmap[(offset / 64) as usize] >> (offset % 64) & 1 == 1;
            if lost.contains(&root) || has_lost_outputs && invisible.contains(&root) {
                self.lost += 1;
            } else if invisible.contains(&root) {
                self.pending += 1;
            } else if is_in(&used) || is_in(&excused) && !is_in(&filtered) {
                self.used += 1;
            } else if is_in(&filtered) {
                self.filtered += 1;
            } else if !has_finished {
                self.pending += 1;
            }
        }
    }
}
