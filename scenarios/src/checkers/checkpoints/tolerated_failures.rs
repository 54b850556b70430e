//! Verifies that failed checkpoints cause a failover only if more of them failed in a row than the
//! job tolerates, or if the sources were paused for a savepoint that failed (`tolerance`). The
//! checker keeps its own count since the last completed checkpoint. Each checkpoint counts once,
//! and only if it expired, was declined, or failed in I/O or in its asynchronous part.
//!
//! Does not verify: that the failover then happens, which `schedule` does.

use stormglass_api::ids::CheckpointId;
use stormglass_cluster::model::checkpoint::CheckpointKind;
use stormglass_cluster::observation::{AbortReason, Observation};
use stormglass_format::scenario::RecoveryMechanism;
use stormglass_sim::sorted::{SortedMap, SortedSet};
use stormglass_verdict::finding::{Finding, Invariant, Subject};
use stormglass_verdict::report::CheckedEvent;

use crate::checkers::checker::{Checker, RunDescription};

/// Checker of `tolerance`: counts checkpoint failures since the last success.
#[derive(Clone, Debug)]
pub(crate) struct ToleranceChecker {
    /// Number of checkpoints that may fail in a row; unlimited if `None`.
    tolerated: Option<u32>,
    /// Whether checkpoints are micro-batches, which must be replayed if their messages are lost.
    has_batches: bool,
    kinds: SortedMap<CheckpointId, CheckpointKind>,
    failed: SortedSet<CheckpointId>,
}

impl Checker for ToleranceChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::Tolerance];

    fn new(run: &RunDescription) -> Self {
        let tolerated = run.scenario.tolerated_failures();
        let has_batches = run.scenario.recovery == RecoveryMechanism::MicroBatches;
        ToleranceChecker {
            tolerated,
            has_batches,
            kinds: SortedMap::new(),
            failed: SortedSet::new(),
        }
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::CheckpointTriggered { checkpoint, kind, .. } => {
                self.kinds.insert(checkpoint, kind);
            }
            Observation::CheckpointCompleted { checkpoint, .. } => {
                self.kinds.retain(|id, _| *id > checkpoint);
                self.failed.clear();
            }
            Observation::CheckpointAborted { checkpoint, reason, .. } => {
                let is_checkpoint =
                    self.kinds.get(&checkpoint).is_none_or(|kind| !kind.is_savepoint());
                let loses_batch = self.has_batches && reason == AbortReason::Disconnected;
                if is_failure(reason) && is_checkpoint || loses_batch {
                    self.failed.insert(checkpoint);
                }
            }
            Observation::JobFailed { checkpoint, .. } => {
                self.on_job_failed(checkpoint, event);
            }
            _ => {}
        }
    }
}

impl ToleranceChecker {
    fn on_job_failed(&mut self, checkpoint: CheckpointId, event: &mut CheckedEvent<'_>) {
        let stops_sources = self.kinds.get(&checkpoint).is_some_and(|kind| kind.stops_job());
        let failed = self.failed.len() as u64;
        let too_many = self.tolerated.is_some_and(|most| failed > u64::from(most));
        // A failed stop-with-savepoint leaves the count unchanged.
        if !stops_sources {
            self.failed.clear();
        }
        if !stops_sources && !too_many {
            let finding = Finding::FailedOverEarly { failed, tolerated: self.tolerated };
            event.report(Subject::COORDINATOR, finding, []);
        }
    }
}

/// Whether an abort counts against `checkpoint.tolerated-failures`. Flink 1.20 decides this in
/// `CheckpointFailureManager`.
pub(super) const fn is_failure(reason: AbortReason) -> bool {
    matches!(
        reason,
        AbortReason::Expired | AbortReason::Declined | AbortReason::Io | AbortReason::Async
    )
}
