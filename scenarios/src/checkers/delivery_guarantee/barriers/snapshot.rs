//! Checker state that passes from one deployment to the next: the records that have taken effect
//! and the oracle's state, as of the savepoint or checkpoint between the two.
//!
//! `Lineage` tracks which records have taken effect. A *deployment* is the job from one submission
//! until it is stopped for an upgrade.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_api::ids::{CheckpointId, TaskId};
use stormglass_api::log::InputLog;
use stormglass_api::topology::Component;
use stormglass_cluster::model::checkpoint::CheckpointKind;
use stormglass_reference::dataflow::Dataflow;
use stormglass_reference::epochs::Oracle;
use stormglass_sim::time::Instant;

use super::lineage::Lineage;

/// The checkers' state as of a savepoint or checkpoint.
#[derive(Clone, Debug)]
pub(crate) struct CheckerSnapshot {
    lineage: Lineage,
    oracle: Oracle,
}

impl CheckerSnapshot {
    pub(super) fn new(lineage: &Lineage, oracle: &Oracle) -> Self {
        CheckerSnapshot { lineage: lineage.clone(), oracle: oracle.clone() }
    }

    /// Returns the state of a job that starts at these offsets (by component) with empty state.
    pub(crate) fn at_offsets(job: &Arc<Dataflow>, log: &InputLog, offsets: Vec<Vec<u64>>) -> Self {
        let mut oracle = Oracle::new(Arc::clone(job), log.clone());
        (oracle.first_positions, oracle.positions) = (offsets.clone(), offsets);
        let (partitions, saved) = (log.partitions.len(), vec![None; oracle.positions.len()]);
        let exactly_once = true; // Arbitrary: `restore` does not copy this flag.
        let empty = Lineage::new(Arc::clone(job), partitions, exactly_once);
        let lineage = empty.upgraded(job, partitions, &saved, &oracle.positions);
        CheckerSnapshot { lineage, oracle }
    }

    /// Whether the job started from committed offsets with empty state.
    pub(crate) fn stems_from_offsets(&self) -> bool {
        !self.oracle.first_positions.is_empty()
    }

    /// The offset to read next, by component and partition.
    pub(crate) fn offsets(&self) -> &[Vec<u64>] {
        &self.oracle.positions
    }

    /// Converts the snapshot for a changed job. `saved` has the old version of each component.
    pub(crate) fn upgraded(
        &self,
        job: &Arc<Dataflow>,
        log: &InputLog,
        saved: &[Option<&Component>],
    ) -> Self {
        let oracle = self.oracle.upgraded(job, log, saved);
        let lineage = self.lineage.upgraded(job, log.partitions.len(), saved, &oracle.positions);
        CheckerSnapshot { lineage, oracle }
    }

    /// Loads the snapshot into the checkers of a new run.
    pub(super) fn restore(&self, lineage: &mut Lineage, oracle: &mut Oracle) {
        lineage.inherit(&self.lineage);
        oracle.inherit(&self.oracle);
    }

    /// The offset to read next in each partition.
    pub(crate) fn positions(&self) -> Vec<u64> {
        self.oracle.max_offsets()
    }

    /// The offset to read next in each partition, for one spout after the other.
    pub(crate) fn spout_positions(&self) -> Vec<u64> {
        self.oracle.positions.concat()
    }
}

/// The points before the last checkpoint from which a later deployment can start.
#[derive(Clone, Debug, Default)]
pub(crate) struct StartPoints {
    pub(crate) savepoint: Option<(CheckpointId, CheckerSnapshot)>,
    /// The last periodic checkpoint and its offsets, by component. A savepoint commits none.
    pub(crate) committed: Option<(CheckpointId, Vec<Vec<u64>>)>,
    /// The time and the offsets of each periodic checkpoint.
    pub(crate) commits: Vec<(Instant, Vec<Vec<u64>>)>,
    /// The last transaction in which each task has published outputs.
    pub(super) last_outputs: BTreeMap<TaskId, CheckpointId>,
    /// The offsets of the last checkpoint or savepoint whose outputs were to be committed.
    pub(crate) published: Vec<Vec<u64>>,
    /// The number of in-flight tuples in that checkpoint or savepoint, by the name of their
    /// emitter.
    pub(crate) in_flight: BTreeMap<String, u64>,
    /// Whether the job restarted after its savepoint and before the next checkpoint.
    pub(crate) has_restarted_behind_savepoint: bool,
    is_savepoint_last: bool,
}

impl StartPoints {
    /// Records a completed checkpoint or savepoint.
    pub(super) fn save(
        &mut self,
        checkpoint: CheckpointId,
        kind: CheckpointKind,
        at: Instant,
        lineage: &Lineage,
        oracle: &Oracle,
    ) {
        self.is_savepoint_last = kind.is_savepoint();
        if kind.is_savepoint() {
            self.savepoint = Some((checkpoint, CheckerSnapshot::new(lineage, oracle)));
            self.has_restarted_behind_savepoint = false;
        } else {
            self.commits.push((at, oracle.positions.clone()));
            self.committed = Some((checkpoint, oracle.positions.clone()));
        }
        if kind.notifies_tasks() {
            self.published.clone_from(&oracle.positions);
            self.in_flight = oracle.in_flight_counts();
        }
    }

    /// Handles a restart. If it directly follows a savepoint, the outputs up to that savepoint are
    /// to be committed.
    pub(super) fn on_restart(&mut self) {
        if let Some((_, saved)) = self.savepoint.as_ref()
            && self.is_savepoint_last
        {
            self.has_restarted_behind_savepoint |= self.published != saved.offsets();
            self.published = saved.offsets().to_vec();
        }
    }
}
