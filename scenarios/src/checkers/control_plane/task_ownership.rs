//! Verifies that a worker releases the tasks of an older generation within ten seconds after its
//! heartbeats show that it knows it has no tasks in the running generation (`single-owner`).
//!
//! Does not verify: that old tasks do no harm in the meantime (see `fencing`). That is also the
//! only promise for workers that are disconnected from the coordinator.

use stormglass_api::ids::Generation;
use stormglass_cluster::observation::Observation;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Span;
use stormglass_verdict::finding::{Finding, Invariant, Subject, Witness};
use stormglass_verdict::report::CheckedEvent;

use crate::checkers::checker::{Checker, Frequent, RunDescription};

/// Maximum time for which a connected worker may claim old tasks.
const GRACE: Span = Span::secs(10);

/// Tracks workers that claim tasks of old generations.
#[derive(Clone, Debug)]
pub(crate) struct SingleOwnerChecker {
    /// A longer gap between heartbeats restarts the grace period.
    heartbeat_timeout: Span,
    /// The newest generation that has started running, with the observation of its start.
    running: Option<(Generation, Witness)>,
    claims: SortedMap<(NodeId, Generation), Claim>,
}

/// First and last heartbeat of an uninterrupted series that claims old tasks.
#[derive(Clone, Copy, Debug)]
struct Claim {
    first: Witness,
    last: Witness,
}

impl Checker for SingleOwnerChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::SingleOwner];
    const READS: &[Frequent] = &[Frequent::Heard];

    fn new(run: &RunDescription) -> Self {
        let heartbeat_timeout = run.scenario.cluster.heartbeat_timeout;
        SingleOwnerChecker { heartbeat_timeout, running: None, claims: SortedMap::new() }
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::Running { generation }
                if self.running.is_none_or(|(newest, _)| newest < generation) =>
            {
                self.running = Some((generation, **event));
            }
            Observation::Heard { node, generation, dismissed } => {
                let was_dismissed = |(newest, _): (Generation, _)| newest <= dismissed;
                if generation > Generation(0) && self.running.is_some_and(was_dismissed) {
                    self.on_claim(node, generation, event);
                }
            }
            _ => {}
        }
    }
}

impl SingleOwnerChecker {
    fn on_claim(&mut self, node: NodeId, generation: Generation, event: &mut CheckedEvent<'_>) {
        let Some((newest, running)) = self.running.filter(|(newest, _)| *newest > generation)
        else {
            return;
        };
        let claim = self
            .claims
            .entry((node, generation))
            .or_insert(Claim { first: **event, last: **event });
        // After a gap in the heartbeats, this may be a new incarnation of the worker.
        if event.at.since(claim.last.at) > self.heartbeat_timeout {
            claim.first = **event;
        }
        claim.last = **event;
        let lasted = event.at.since(claim.first.at);
        if lasted > GRACE {
            let finding = Finding::ClaimsOldTasks { worker: node, generation, lasted, newest };
            event.report(Subject::COORDINATOR, finding, [running, claim.first]);
        }
    }
}
