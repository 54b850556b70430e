//! Checker state that one run hands to the next: the records that have taken effect and the
//! oracle's state, as of the savepoint or checkpoint between the runs.
//!
//! A retained checkpoint is older than the end of its run. The outputs that it covers become
//! visible after it completes, so they are added to its snapshot later. Nothing else is.

use std::sync::Arc;

use stormglass_api::ids::{CheckpointId, TaskId};
use stormglass_api::log::InputLog;
use stormglass_api::topology::Component;
use stormglass_cluster::model::checkpoint::CheckpointKind;
use stormglass_reference::dataflow::Dataflow;
use stormglass_reference::epochs::{Oracle, OracleSnapshot};
use stormglass_reference::expected_outputs::{ExpectedOutputs, SinkOutput, TransactionKey};

use super::lineage::Lineage;
use crate::protocol_state::retention::Retention;

/// The checkers' state as of a savepoint or checkpoint.
#[derive(Clone, Debug)]
pub(crate) struct CheckerSnapshot {
    lineage: Lineage,
    oracle: OracleSnapshot,
}

impl CheckerSnapshot {
    pub(super) fn new(lineage: &Lineage, oracle: &Oracle) -> Self {
        CheckerSnapshot { lineage: lineage.clone(), oracle: oracle.snapshot() }
    }

    /// Returns the state of a job that starts at these offsets, by component, with nothing else.
    pub(crate) fn at_offsets(job: &Arc<Dataflow>, log: &InputLog, offsets: Vec<Vec<u64>>) -> Self {
        let mut oracle = Oracle::new(Arc::clone(job), log.clone()).snapshot();
        oracle.positions = offsets;
        let (partitions, saved) = (log.partitions.len(), vec![None; oracle.positions.len()]);
        let exactly_once = true; // A restore does not take it over.
        let empty = Lineage::new(Arc::clone(job), partitions, exactly_once);
        let lineage = empty.upgraded(job, partitions, &saved, &oracle.positions);
        CheckerSnapshot { lineage, oracle }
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
    /// The offsets of the last checkpoint or savepoint whose outputs were to be committed.
    pub(crate) published: Vec<Vec<u64>>,
    /// Whether the job has restarted between its savepoint and the next checkpoint.
    pub(crate) has_restarted_behind_savepoint: bool,
    is_savepoint_last: bool,
}

impl StartPoints {
    pub(super) fn save(
        &mut self,
        checkpoint: CheckpointId,
        kind: CheckpointKind,
        lineage: &Lineage,
        oracle: &Oracle,
    ) {
        self.is_savepoint_last = kind.is_savepoint();
        if kind.is_savepoint() {
            self.savepoint = Some((checkpoint, CheckerSnapshot::new(lineage, oracle)));
            self.has_restarted_behind_savepoint = false;
        } else {
            self.committed = Some((checkpoint, oracle.positions.clone()));
        }
        if kind.notifies_tasks() {
            self.published.clone_from(&oracle.positions);
        }
    }

    pub(super) fn on_restart(&mut self) {
        if let Some((_, saved)) = self.savepoint.as_ref().filter(|_| self.is_savepoint_last) {
            self.has_restarted_behind_savepoint |= self.published != saved.offsets();
            self.published = saved.offsets().to_vec();
        }
    }
}

/// Checker snapshots for the checkpoints that the run retains. Kept only on request.
#[derive(Clone, Debug, Default)]
pub(crate) struct Snapshots {
    /// `None` unless snapshots were requested.
    retained: Option<Retention<RetainedSnapshot>>,
}

#[derive(Clone, Debug)]
struct RetainedSnapshot {
    snapshot: CheckerSnapshot,
    /// Covered outputs that are not visible yet.
    unpublished: ExpectedOutputs,
}

/// Reason why a checker snapshot cannot be handed to another run.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SnapshotUnavailable {
    /// No snapshot was kept for the checkpoint.
    Unknown,
    /// A task has outputs that are not visible yet.
    Unpublished(TaskId),
}

impl Snapshots {
    pub(crate) fn save(
        &mut self,
        checkpoint: CheckpointId,
        kind: CheckpointKind,
        lineage: &Lineage,
        oracle: &Oracle,
    ) {
        if let Some(retained) = &mut self.retained {
            let snapshot = CheckerSnapshot::new(lineage, oracle);
            let unpublished = oracle.outputs.clone();
            retained.push(checkpoint, kind, RetainedSnapshot { snapshot, unpublished });
        }
    }

    /// Adds published outputs to the snapshots of the checkpoints that cover them.
    pub(crate) fn on_published(&mut self, key: TransactionKey, outputs: &[SinkOutput]) {
        let (task, _, checkpoint) = key;
        for retained in self.retained.iter_mut().flat_map(|kept| kept.since(checkpoint)) {
            // Ignore mismatches: the checkers of this run report them.
            retained.snapshot.lineage.on_published(task, outputs);
            outputs.iter().for_each(|output| drop(retained.unpublished.check_output(key, *output)));
        }
    }

    pub(crate) fn remove(&mut self, checkpoint: CheckpointId) {
        self.retained.iter_mut().for_each(|kept| kept.remove(checkpoint));
    }

    /// Starts keeping up to `max_count` snapshots.
    pub(super) fn enable(&mut self, max_count: u16) {
        self.retained = Some(Retention::new(max_count));
    }

    /// Returns the snapshot at a checkpoint, or the reason why it is unavailable. `unpublished` is
    /// a transaction that is not visible yet and that the oracle does not track.
    pub(super) fn get(
        &self,
        checkpoint: CheckpointId,
        unpublished: Option<TransactionKey>,
    ) -> Result<CheckerSnapshot, SnapshotUnavailable> {
        let retained = self.retained.as_ref().and_then(|kept| kept.get(checkpoint));
        let kept = retained.ok_or(SnapshotUnavailable::Unknown)?;
        let oracle_task = kept.unpublished.pending().map(|(task, ..)| task);
        let unpublished = unpublished.filter(|(.., ends)| *ends <= checkpoint);
        match oracle_task.or(unpublished.map(|(task, ..)| task)) {
            Some(task) => Err(SnapshotUnavailable::Unpublished(task)),
            None => Ok(kept.snapshot.clone()),
        }
    }
}
