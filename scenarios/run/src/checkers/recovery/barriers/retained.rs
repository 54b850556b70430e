//! Retained checkpoints, as the checkers have them: what the run goes back to when the newest one
//! has become unreadable.
//!
//! What an unreadable checkpoint had made visible stays visible, and the generation that starts
//! from an older one makes it visible again: with transactions there is no mending that, for the
//! record of them was in the checkpoint. The checkers allow it once, compare state and outputs as
//! ever, and say at the end that exactly-once could not be judged. Where all sinks are idempotent
//! nothing is visible twice, and the run is judged like any other.

use std::collections::VecDeque;

use stormglass_engine::api::topology::{ComponentKind, Delivery};
use stormglass_engine::model::checkpoint::CheckpointKind;
use stormglass_engine::model::ids::CheckpointId;

use super::lineage::Lineage;
use super::oracle::Oracle;
use crate::checkers::checker::Conditions;
use crate::outcome::Why;
use crate::scenario::Operation;

/// The checkers' state at the newest completed checkpoints. Clones share what has not changed
/// since.
#[derive(Clone, Debug)]
pub(crate) struct Retained {
    most: usize,
    pub(crate) destroys: bool,
    /// Whether there is a sink that shows again what is written again.
    repeats: bool,
    /// Whether savepoints are taken. The checkpoint before one is retained beside it.
    savepoints: bool,
    kept: VecDeque<Kept>,
    pub(crate) lost: bool,
    pub(crate) undecided: Option<Why>,
}

type Kept = (CheckpointId, CheckpointKind, Box<(Lineage, Oracle)>);

impl Retained {
    /// Nothing completed yet. What is kept is only needed if faults destroy what is durable.
    pub(crate) fn new(run: &Conditions) -> Self {
        let mut components = run.dataflow.topology.components().iter();
        let repeats = components.any(|component| match component.kind {
            ComponentKind::Sink(delivery) => delivery != Delivery::Idempotent,
            _ => false,
        });
        let mut operations = run.scenario.operations.iter();
        Retained {
            most: run.scenario.checkpoint.retained.into(),
            destroys: run.destroys,
            repeats,
            savepoints: operations.any(|spec| spec.operation == Operation::Savepoint {}),
            kept: VecDeque::new(),
            lost: false,
            undecided: None,
        }
    }

    /// A checkpoint completed. The newest one stays, and so does the latest that is no savepoint.
    pub(crate) fn keep(
        &mut self,
        (checkpoint, kind): (CheckpointId, CheckpointKind),
        lineage: &Lineage,
        oracle: &Oracle,
    ) {
        if !self.destroys || self.most == 1 && !self.savepoints {
            return;
        }
        self.kept.push_back((checkpoint, kind, Box::new((lineage.clone(), oracle.clone()))));
        while self.kept.len() > self.most {
            let base = self.kept.iter().rposition(|(_, kind, _)| !kind.is_savepoint());
            let Some(oldest) = (0..self.kept.len() - 1).find(|at| Some(*at) != base) else { break };
            self.kept.remove(oldest);
        }
    }

    /// The newest one is gone: the state at the one before it, if there is one.
    pub(crate) fn before(&mut self, gone: CheckpointId) -> Option<Box<(Lineage, Oracle)>> {
        self.kept.retain(|(checkpoint, ..)| *checkpoint != gone);
        let (before, _, state) = self.kept.back()?;
        let state = state.clone();
        if self.repeats {
            self.undecided = Some(Why::CheckpointDestroyed { gone, restored: *before });
        }
        Some(state)
    }

    /// No checkpoint is left to start from.
    pub(crate) fn lost(&mut self) {
        self.lost = self.destroys;
        if self.destroys {
            self.undecided = Some(Why::AllCheckpointsDestroyed);
        }
    }
}
