//! Deduplicates reports of the coordinators' decisions, and of the batches of replicated brokers.
//!
//! Every coordinator reports the decisions of a metadata log entry when it applies the entry, and
//! again after a restart. Only the first report counts. Repetitions are ignored, except in the
//! total number of observations.
//!
//! All coordinators report the same decisions for an entry, in the same order. So if one crashes
//! midway, the next one to apply the entry supplies the remaining decisions.

use stormglass_api::ids::{Generation, Partition, TaskId};
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::acking::AckingEvent;
use stormglass_cluster::observation::input::InputEvent;
use stormglass_cluster::raft::Index;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;

#[cfg(test)]
mod tests;

/// Distinguishes the first report of a decision from repetitions.
#[derive(Clone, Debug, Default)]
pub(crate) struct DecisionDeduplicator {
    /// Highest log index that any coordinator has applied, and the number of its decisions reported
    /// so far.
    newest: (Index, u32),
    /// For each coordinator: its last applied index, and the number of decisions that it has
    /// reported for that entry.
    coordinators: SortedMap<NodeId, (Index, u32)>,
}

impl DecisionDeduplicator {
    /// Records an observation, and returns whether it repeats an earlier report of a decision.
    #[inline]
    pub(crate) fn is_repeat(&mut self, node: NodeId, observation: &Observation) -> bool {
        match *observation {
            Observation::Applied { index, .. } => {
                self.coordinators.insert(node, (index, 0));
                self.newest = self.newest.max((index, 0));
                false
            }
            Observation::Granted { .. }
            | Observation::Assigned { .. }
            | Observation::CheckpointCompleted { .. }
            | Observation::CheckpointUnreadable { .. }
            | Observation::Stopped { .. }
            | Observation::FailureCounted { .. }
            | Observation::Activated { .. }
            | Observation::Killed { .. }
            | Observation::Acking(AckingEvent::Stepped { .. }) => self.was_reported(node),
            _ => false,
        }
    }

    /// Counts a decision that `node` reports for its last entry, and returns whether it was
    /// reported before.
    fn was_reported(&mut self, node: NodeId) -> bool {
        let Some((index, reported)) = self.coordinators.get_mut(&node) else { return false };
        *reported += 1;
        let known = self.newest;
        self.newest = known.max((*index, *reported));
        self.newest == known
    }
}

/// A sequence of batches whose positions only increase.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum BatchSeries {
    Partition(Partition, Generation),
    /// The transactions of a task with a changelog.
    Task(TaskId),
}

/// Offset of a batch, and the number of its records that were reported.
type BatchPosition = (u64, u32);

/// Recognizes the records that the new leader of a partition reports again.
#[derive(Clone, Debug, Default)]
pub(crate) struct BatchDeduplicator {
    newest: SortedMap<BatchSeries, BatchPosition>,
    /// The batch that each broker is reporting.
    brokers: SortedMap<NodeId, (BatchSeries, BatchPosition)>,
}

impl BatchDeduplicator {
    /// Records an observation, and returns whether it reports an output that was reported before. A
    /// broker reports the commit of a batch, and then each of its outputs.
    #[inline]
    pub(crate) fn is_repeat(&mut self, node: NodeId, observation: &Observation) -> bool {
        match *observation {
            Observation::Input(InputEvent::BatchCommitted {
                partition,
                offset,
                generation,
                ..
            }) => {
                self.brokers
                    .insert(node, (BatchSeries::Partition(partition, generation), (offset, 0)));
                false
            }
            Observation::Acking(AckingEvent::Committed { task, number, .. }) => {
                self.brokers.insert(node, (BatchSeries::Task(task), (number, 0)));
                false
            }
            Observation::Appended { .. } | Observation::Upserted { .. } => {
                let Some((log, (offset, records))) = self.brokers.get_mut(&node) else {
                    return false;
                };
                *records += 1;
                let (newest, position) =
                    (self.newest.entry(*log).or_default(), (*offset, *records));
                let is_repeat = position <= *newest;
                *newest = position.max(*newest);
                is_repeat
            }
            _ => false,
        }
    }
}
