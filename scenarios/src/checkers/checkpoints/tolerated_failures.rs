//! Verifies: that a job gives a generation up for failed checkpoints only when more of them failed
//! in a row than it tolerates, by its own count: each once, for reasons that say something about
//! the job, since the last one that completed; or when sources stand still for a savepoint that
//! failed (`tolerance`).
//!
//! Does not verify: that it does give up then (another failure may come first), or why a checkpoint
//! was given up.

use stormglass_engine::model::checkpoint::CheckpointKind;
use stormglass_engine::model::ids::CheckpointId;
use stormglass_engine::observation::{AbortReason, Observation};
use stormglass_sim::sorted::{SortedMap, SortedSet};

use crate::checkers::checker::{Checker, Conditions, Seen};
use crate::checkers::finding::{Finding, Invariant, Subject};

/// The failures since the last success.
#[derive(Clone, Debug)]
pub(crate) struct Tolerance {
    /// Checkpoints that may fail in a row; any number if absent.
    tolerated: Option<u32>,
    kinds: SortedMap<CheckpointId, CheckpointKind>,
    failed: SortedSet<CheckpointId>,
}

impl Checker for Tolerance {
    const INVARIANTS: &[Invariant] = &[Invariant::Tolerance];

    fn new(run: &Conditions) -> Self {
        let tolerated = run.scenario.checkpoint.tolerated_failures;
        Tolerance { tolerated, kinds: SortedMap::new(), failed: SortedSet::new() }
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        match seen.what {
            Observation::CheckpointTriggered { checkpoint, kind, .. } => {
                self.kinds.insert(checkpoint, kind);
            }
            Observation::CheckpointCompleted { checkpoint, .. } => {
                self.kinds.retain(|id, _| *id > checkpoint);
                self.failed.clear();
            }
            Observation::CheckpointAborted { checkpoint, reason, .. } => {
                let of_job = matches!(
                    reason,
                    AbortReason::Expired
                        | AbortReason::Declined
                        | AbortReason::Io
                        | AbortReason::Async
                );
                let plain = self.kinds.get(&checkpoint).is_none_or(|kind| !kind.is_savepoint());
                if of_job && plain {
                    self.failed.insert(checkpoint);
                }
            }
            Observation::JobFailed { checkpoint, .. } => {
                self.job_failed(checkpoint, seen);
            }
            _ => {}
        }
    }
}

impl Tolerance {
    fn job_failed(&mut self, checkpoint: CheckpointId, seen: &mut Seen<'_>) {
        let stands_still = self.kinds.get(&checkpoint).is_some_and(|kind| kind.stops());
        let failed = self.failed.len() as u64;
        let too_many = self.tolerated.is_some_and(|most| failed > u64::from(most));
        // A savepoint does not count, and leaves the count as it is.
        if !stands_still {
            self.failed.clear();
        }
        if !stands_still && !too_many {
            let what = Finding::FailedOverEarly { failed, tolerated: self.tolerated };
            seen.report(Subject::COORDINATOR, what, []);
        }
    }
}
