//! The checkers' state at each retained checkpoint, for falling back when the newest checkpoint is
//! unreadable.
//!
//! Outputs of an unreadable checkpoint stay visible, and a generation that starts from an older
//! checkpoint publishes them again. Transactions cannot prevent this, because they were recorded in
//! the lost checkpoint. The checkers allow one repetition, continue to compare state and outputs,
//! and count its records as repeated. If all sinks are idempotent, nothing is visible twice.

use stormglass_api::ids::CheckpointId;
use stormglass_api::topology::{ComponentKind, Delivery, SourceKind};
use stormglass_cluster::model::checkpoint::CheckpointKind;
use stormglass_format::scenario::Operation;
use stormglass_reference::epochs::Oracle;

use super::lineage::Lineage;
use crate::checkers::checker::RunDescription;
use crate::outcome::record_outcomes::{OutcomeEffect, OutcomeRule, RecordOutcome};
use crate::protocol_state::retention::Retention;

/// The checkers' state at the newest completed checkpoints. Clones share what has not changed
/// since.
#[derive(Clone, Debug)]
pub(crate) struct RetainedStates {
    /// Whether the plan has faults that destroy durable data.
    may_destroy: bool,
    /// Whether such a fault has hit a store.
    pub(crate) is_store_damaged: bool,
    /// Whether some sink is not idempotent, so that a replay duplicates its outputs.
    may_duplicate: bool,
    /// Whether a queue removes the records that a checkpoint covers.
    reads_queue: bool,
    /// Whether more than one checkpoint can be retained. A savepoint is retained in addition to the
    /// checkpoint before it.
    retains_several: bool,
    states: Retention<Box<(Lineage, Oracle)>>,
    /// Whether destroyed data has left no checkpoint to restore.
    pub(crate) all_lost: bool,
    pub(crate) record_outcomes: Vec<RecordOutcome>,
}

impl RetainedStates {
    pub(crate) fn new(run: &RunDescription) -> Self {
        let topology = &run.dataflow.topology;
        let may_duplicate = topology
            .sinks()
            .any(|sink| !matches!(sink.kind, ComponentKind::Sink(Delivery::Idempotent)));
        let mut operations = run.scenario.operations.iter();
        let max_retained = run.scenario.checkpoint.retained;
        RetainedStates {
            may_destroy: run.may_destroy,
            is_store_damaged: false,
            may_duplicate,
            reads_queue: topology.spouts().any(|spout| spout.source.kind != SourceKind::Log),
            retains_several: max_retained > 1
                || operations.any(|spec| spec.operation == Operation::Savepoint {}),
            states: Retention::new(max_retained),
            all_lost: false,
            record_outcomes: Vec::new(),
        }
    }

    /// Saves the state at a completed checkpoint, if a fallback is possible in this run.
    pub(crate) fn save(
        &mut self,
        checkpoint: CheckpointId,
        kind: CheckpointKind,
        lineage: &Lineage,
        oracle: &Oracle,
    ) {
        if self.may_destroy && self.retains_several {
            self.states.push(checkpoint, kind, Box::new((lineage.clone(), oracle.clone())));
        }
    }

    /// Replaces the saved state of `start`, the checkpoint from which this deployment starts.
    pub(super) fn replace_start(
        &mut self,
        start: CheckpointId,
        lineage: &Lineage,
        oracle: &Oracle,
    ) {
        self.states.remove(start);
        self.save(start, CheckpointKind::Savepoint, lineage, oracle);
    }

    /// Drops the checkpoint `gone`, and returns the state at the newest remaining checkpoint, if
    /// any. `newest` is the oracle at `gone`.
    pub(crate) fn fall_back(
        &mut self,
        gone: CheckpointId,
        newest: &Oracle,
        job: &str,
    ) -> Option<Box<(Lineage, Oracle)>> {
        self.states.remove(gone);
        let (restored, state) = self.states.newest()?;
        let state = state.clone();
        // The records between the two checkpoints are lost if a queue has removed them, and
        // repeated otherwise.
        if self.reads_queue || self.may_duplicate {
            let positions = newest.positions.concat().into_iter().zip(state.1.positions.concat());
            let records = positions.map(|(reached, start)| reached.saturating_sub(start)).sum();
            let effect =
                if self.reads_queue { OutcomeEffect::Lost } else { OutcomeEffect::Repeated };
            let detail = Some(format!("the job fell back to checkpoint {}", restored.0));
            self.record_outcomes.push(RecordOutcome {
                detail,
                ..RecordOutcome::new(OutcomeRule::DestroyedCheckpoint, effect, job, records)
            });
        }
        Some(state)
    }

    /// Records that no checkpoint is left to restore.
    pub(crate) fn on_state_lost(&mut self) {
        self.all_lost = self.is_store_damaged;
    }
}
