//! What the checkers of one run leave to those of the next: records that count, and the oracle's
//! state, as of the savepoint or checkpoint between them.
//!
//! A retained checkpoint is older than what the run has done since. What it covers becomes visible
//! after it completed: that is added to what is kept of it, and nothing else is.

use stormglass_engine::model::checkpoint::CheckpointKind;
use stormglass_engine::model::ids::{CheckpointId, TaskId};

use super::lineage::Lineage;
use super::outputs::{Name, Output, Outputs};
use crate::oracle::epochs::{Inherited, Oracle};
use crate::protocol_state::retention::Retention;

/// What is known up to a savepoint or checkpoint.
#[derive(Clone, Debug)]
pub(crate) struct CheckerSnapshot {
    lineage: Lineage,
    oracle: Inherited,
}

impl CheckerSnapshot {
    pub(super) fn new(lineage: &Lineage, oracle: &Oracle) -> Self {
        CheckerSnapshot { lineage: lineage.clone(), oracle: oracle.leave() }
    }

    /// Continues from here.
    pub(super) fn restore(&self, lineage: &mut Lineage, oracle: &mut Oracle) {
        lineage.inherit(&self.lineage);
        oracle.inherit(&self.oracle);
    }

    /// The offset to read next in each partition.
    pub(crate) fn positions(&self) -> Vec<u64> {
        self.oracle.furthest()
    }
}

/// What is known up to each of the checkpoints that the run retains, if somebody asks for it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Snapshots {
    /// None if nobody asks.
    kept: Option<Retention<Kept>>,
}

#[derive(Clone, Debug)]
struct Kept {
    snapshot: CheckerSnapshot,
    /// Outputs that it covers and nobody could read when the checkers looked last.
    open: Outputs,
}

/// Why what is known up to a checkpoint cannot be handed on.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Withheld {
    /// The run does not know what the checkpoint covers.
    Unknown,
    /// A task has outputs that are not visible yet.
    Unpublished(TaskId),
}

impl Snapshots {
    /// A checkpoint completed.
    pub(crate) fn keep(
        &mut self,
        (checkpoint, kind): (CheckpointId, CheckpointKind),
        lineage: &Lineage,
        oracle: &Oracle,
    ) {
        if let Some(kept) = &mut self.kept {
            let (snapshot, open) = (CheckerSnapshot::new(lineage, oracle), oracle.outputs.clone());
            kept.push(checkpoint, kind, Kept { snapshot, open });
        }
    }

    /// Outputs that a checkpoint covers became visible.
    pub(crate) fn published(&mut self, name: Name, outputs: &[Output]) {
        for kept in self.kept.iter_mut().flat_map(|kept| kept.since(name.2)) {
            // What is wrong with them is found by the checkers of this run.
            kept.snapshot.lineage.published(name.0, outputs);
            outputs.iter().for_each(|output| drop(kept.open.published(name, *output)));
        }
    }

    /// A checkpoint is unreadable.
    pub(crate) fn gone(&mut self, checkpoint: CheckpointId) {
        self.kept.iter_mut().for_each(|kept| kept.remove(checkpoint));
    }

    /// Sets the maximum number that is kept.
    pub(super) fn keep_most(&mut self, most: u16) {
        self.kept = Some(Retention::new(most));
    }

    /// What is known up to a checkpoint; if it cannot be handed on, why. `unpublished` is a
    /// transaction that nobody can read and the oracle does not know of.
    pub(super) fn at(
        &self,
        checkpoint: CheckpointId,
        unpublished: Option<Name>,
    ) -> Result<CheckerSnapshot, Withheld> {
        let kept = self.kept.as_ref().and_then(|kept| kept.get(checkpoint));
        let kept = kept.ok_or(Withheld::Unknown)?;
        let of_oracle = kept.open.pending().map(|(task, ..)| task);
        let unpublished = unpublished.filter(|(.., ends)| *ends <= checkpoint);
        match of_oracle.or(unpublished.map(|(task, ..)| task)) {
            Some(task) => Err(Withheld::Unpublished(task)),
            None => Ok(kept.snapshot.clone()),
        }
    }
}
