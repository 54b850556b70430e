//! What the current deployment of a job inherits from earlier ones: their outcome, savepoints and
//! committed offsets.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_api::ids::CheckpointId;
use stormglass_api::topology::{Component, SourceKind, Topology};
use stormglass_verdict::checks::Warning;

use super::Savepoint;
use crate::checkers::succession::Succession;
use crate::outcome::{RunOutcome, UpgradeFacts, UpgradedState};

#[derive(Debug)]
pub(crate) struct OldRun {
    /// The outcome of the deployments so far, whose verdict applies only if the new job starts.
    pub outcome: RunOutcome,
    pub facts: UpgradeFacts,
    /// The entries of `facts.states` that follow from how the old job stopped and the new one
    /// starts.
    pub effects: Vec<UpgradedState>,
    pub start: Succession,
    pub saved: SavedProgress,
    /// The differences from Flink at all starts so far.
    pub warnings: Vec<Warning>,
}

/// The progress of a job that outlasts its deployments.
#[derive(Clone, Debug, Default)]
pub(crate) struct SavedProgress {
    /// The latest savepoint, if it is readable.
    pub savepoint: Option<Arc<Savepoint>>,
    /// Whether the job restarted after that savepoint and before the next checkpoint.
    pub has_restarted_behind_savepoint: bool,
    /// Whether a job has run without restoring that savepoint since it was taken.
    pub is_savepoint_bypassed: bool,
    /// Whether a job has started from that savepoint, and completed a checkpoint.
    pub is_savepoint_subsumed: bool,
    /// The last savepoint for which a drain has fired timers early.
    pub drained: Option<CheckpointId>,
    /// The last checkpoint that has committed offsets.
    pub committed_by: Option<CheckpointId>,
    pub committed: SpoutOffsets,
    /// The last offsets that were committed while no broker was out of reach.
    pub surely_committed: SpoutOffsets,
    /// By sink name: the last transaction with outputs. A sink is absent if it has written without
    /// transactions or repeats outputs, because transaction ids then say nothing about its records.
    pub last_outputs: BTreeMap<String, Option<CheckpointId>>,
    /// The highest offsets whose outputs any deployment had to commit.
    pub published: SpoutOffsets,
    /// The number of tuples in flight at the last commit, by the name of their emitter.
    pub in_flight: BTreeMap<String, u64>,
}

/// The next offsets, by the name of a spout and partition.
#[derive(Clone, Debug, Default)]
pub(crate) struct SpoutOffsets(BTreeMap<OffsetKey, u64>);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct OffsetKey {
    spout: String,
    partition: u16,
    /// Spouts share a log, but each has its own queue.
    is_log: bool,
}

impl OffsetKey {
    fn new(spout: &Component, partition: u16) -> Self {
        let is_log = matches!(spout.source.kind, SourceKind::Log);
        OffsetKey { spout: spout.name.to_string(), partition, is_log }
    }
}

impl SpoutOffsets {
    /// `offsets` are by component and partition.
    pub(crate) fn new(topology: &Topology, offsets: &[Vec<u64>]) -> Self {
        let mut by_key = BTreeMap::new();
        for (component, offsets) in topology.components().iter().zip(offsets) {
            let read_partitions = (0..)
                .zip(offsets)
                .filter(|(partition, _)| component.partitions.contains(partition));
            by_key.extend(
                read_partitions
                    .map(|(partition, next)| (OffsetKey::new(component, partition), *next)),
            );
        }
        SpoutOffsets(by_key)
    }

    pub(crate) fn get(&self, spout: &Component, partition: u16) -> u64 {
        self.find(&OffsetKey::new(spout, partition))
    }

    /// Returns the offset for `key`, or 0 if there is none. A spout with an unknown name gets the
    /// highest offset among the readers of its topic.
    fn find(&self, key: &OffsetKey) -> u64 {
        let readers =
            self.0.iter().filter(|(other, _)| key.is_log && other.partition == key.partition);
        self.0.get(key).or_else(|| readers.map(|(_, next)| next).max()).copied().unwrap_or(0)
    }

    /// Raises each offset to that of `other`, and adds those that only `other` has.
    pub(crate) fn raise_to(&mut self, other: SpoutOffsets) {
        for (key, offset) in &mut self.0 {
            *offset = other.find(key).max(*offset);
        }
        for (key, next) in other.0 {
            self.0.entry(key).or_insert(next);
        }
    }

    /// Returns the number of records of a spout between `start` and these offsets.
    pub(crate) fn records_since(&self, start: &SpoutOffsets, spout: &Component) -> u64 {
        let since =
            |partition| self.get(spout, partition).saturating_sub(start.get(spout, partition));
        spout.partitions.clone().map(since).sum()
    }
}
