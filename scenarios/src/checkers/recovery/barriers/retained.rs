//! Retained checkpoints, as the checkers have them: what the run goes back to when the newest one
//! has become unreadable.
//!
//! What an unreadable checkpoint had made visible stays visible, and the generation that starts
//! from an older one makes it visible again: with transactions there is no mending that, for the
//! record of them was in the checkpoint. The checkers allow it once, compare state and outputs as
//! ever, and say at the end that exactly-once could not be judged. Where all sinks are idempotent
//! nothing is visible twice, and the run is judged like any other.

use stormglass_engine::api::topology::{ComponentKind, Delivery};
use stormglass_engine::model::checkpoint::CheckpointKind;
use stormglass_engine::model::ids::CheckpointId;
use stormglass_format::scenario::Operation;

use super::lineage::Lineage;
use crate::checkers::checker::Conditions;
use crate::oracle::epochs::Oracle;
use crate::outcome::Why;
use crate::protocol_state::retention::Retention;

/// The checkers' state at the newest completed checkpoints. Clones share what has not changed
/// since.
#[derive(Clone, Debug)]
pub(crate) struct Retained {
    /// Whether the plan has faults that destroy durable data, and whether one of them has struck.
    may_destroy: bool,
    pub(crate) destroyed: bool,
    /// Whether there is a sink that shows again what is written again.
    repeats: bool,
    /// Whether there can be more than one. The checkpoint before a savepoint is retained beside it.
    several: bool,
    kept: Retention<Box<(Lineage, Oracle)>>,
    pub(crate) lost: bool,
    pub(crate) undecided: Option<Why>,
}

impl Retained {
    /// Nothing completed yet. What is kept is only needed if faults destroy what is durable.
    pub(crate) fn new(run: &Conditions) -> Self {
        let mut components = run.dataflow.topology.components().iter();
        let repeats = components.any(|component| match component.kind {
            ComponentKind::Sink(delivery) => delivery != Delivery::Idempotent,
            _ => false,
        });
        let mut operations = run.scenario.operations.iter();
        let most = run.scenario.checkpoint.retained;
        Retained {
            may_destroy: run.may_destroy,
            destroyed: false,
            repeats,
            several: most > 1 || operations.any(|spec| spec.operation == Operation::Savepoint {}),
            kept: Retention::new(most),
            lost: false,
            undecided: None,
        }
    }

    /// A checkpoint completed.
    pub(crate) fn keep(
        &mut self,
        (checkpoint, kind): (CheckpointId, CheckpointKind),
        lineage: &Lineage,
        oracle: &Oracle,
    ) {
        if self.may_destroy && self.several {
            self.kept.push(checkpoint, kind, Box::new((lineage.clone(), oracle.clone())));
        }
    }

    /// The newest one is gone: the state at the one before it, if there is one.
    pub(crate) fn before(&mut self, gone: CheckpointId) -> Option<Box<(Lineage, Oracle)>> {
        self.kept.remove(gone);
        let (restored, state) = self.kept.newest()?;
        let state = state.clone();
        if self.repeats {
            self.undecided = Some(Why::CheckpointDestroyed { gone, restored });
        }
        Some(state)
    }

    /// No checkpoint is left to start from.
    pub(crate) fn lost(&mut self) {
        self.lost = self.destroyed;
        if self.destroyed {
            self.undecided = Some(Why::AllCheckpointsDestroyed);
        }
    }
}
