//! Verifies that no checkpoint or transaction of stateful bolts expires before its timeout
//! (`checkpoint-schedule`). Such a job would otherwise only look overloaded.
//!
//! Does not verify: that a checkpoint does expire (see `schedule`), or the steps of a transaction
//! after its prepare.

use stormglass_api::ids::CheckpointId;
use stormglass_cluster::observation::{AbortReason, Observation};
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Span;
use stormglass_verdict::finding::{ClusterFinding, Invariant, Subject, Witness};
use stormglass_verdict::report::CheckedEvent;

use crate::checkers::checker::{Checker, FaultEffects, RunDescription};
use crate::checkers::deadlines::Deadlines;

#[derive(Clone, Debug)]
pub(crate) struct EarlyExpiryChecker {
    timeout: Span,
    deadlines: Deadlines,
    triggers: SortedMap<CheckpointId, Witness>,
}

impl Checker for EarlyExpiryChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::CheckpointSchedule];

    fn new(run: &RunDescription) -> Self {
        let timeout = match run.scenario.recovery.takes_checkpoints() {
            true if run.may_hurry => run.scenario.checkpoint.timeout.scale(1, 10),
            true => run.scenario.checkpoint.timeout,
            false => run.scenario.acking.message_timeout,
        };
        EarlyExpiryChecker { timeout, deadlines: Deadlines::new(run), triggers: SortedMap::new() }
    }

    fn on_fault(&mut self, effects: &FaultEffects) {
        self.deadlines.on_fault(effects);
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::CheckpointTriggered { checkpoint, .. } => {
                self.triggers.insert(checkpoint, **event);
                // Forgets the checkpoints that can no longer expire early.
                self.triggers.retain(|_, trigger| event.at <= trigger.at + self.timeout);
            }
            Observation::CheckpointAborted { checkpoint, reason, .. } => {
                let Some(trigger) = self.triggers.remove(&checkpoint) else { return };
                let (waited, timeout) = (event.at.since(trigger.at), self.timeout);
                if reason == AbortReason::Expired
                    && trigger.node == event.node
                    && waited < self.deadlines.shortest(timeout)
                {
                    let finding = ClusterFinding::ExpiredEarly { checkpoint, waited, timeout };
                    event.report(Subject::COORDINATOR, finding.for_process(event.node), [trigger]);
                }
            }
            _ => {}
        }
    }
}
