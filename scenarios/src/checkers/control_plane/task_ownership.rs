//! Verifies: that a process which was told that it has no tasks in the generation that runs gives
//! up those of an older one soon: within ten seconds of being heard to know (`single-owner`).
//!
//! Does not verify: that old tasks do no harm meanwhile (see `fencing`), or anything about
//! processes that nobody hears, or that nobody can tell.

use stormglass_engine::model::ids::Generation;
use stormglass_engine::observation::Observation;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Span;

use crate::checkers::checker::{Checker, Conditions, Seen};
use crate::checkers::finding::{Finding, Invariant, Subject, Witness};

/// A process may claim old tasks for so long while it is heard.
const GRACE: Span = Span::secs(10);

/// Who claims tasks of old generations.
#[derive(Clone, Debug)]
pub(crate) struct Owners {
    /// Heartbeats further apart than this are no steady connection.
    heartbeat_timeout: Span,
    /// When the newest generation that ran began to run.
    running: Option<(Generation, Witness)>,
    claims: SortedMap<(NodeId, Generation), Claim>,
}

/// A claim of old tasks, heard again and again.
#[derive(Clone, Copy, Debug)]
struct Claim {
    first: Witness,
    last: Witness,
}

impl Checker for Owners {
    const INVARIANTS: &[Invariant] = &[Invariant::SingleOwner];

    fn new(run: &Conditions) -> Self {
        let heartbeat_timeout = run.scenario.cluster.heartbeat_timeout;
        Owners { heartbeat_timeout, running: None, claims: SortedMap::new() }
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        if let Observation::Running { generation } = seen.what
            && self.running.is_none_or(|(newest, _)| newest < generation)
        {
            self.running = Some((generation, **seen));
        }
    }

    fn heard(&mut self, seen: &mut Seen<'_>) {
        let Observation::Heard { node, generation, dismissed } = seen.what else { return };
        let told = |(newest, _): (Generation, _)| newest <= dismissed;
        if generation > Generation(0) && self.running.is_some_and(told) {
            self.claims((node, generation), seen);
        }
    }
}

impl Owners {
    fn claims(&mut self, (node, generation): (NodeId, Generation), seen: &mut Seen<'_>) {
        let Some((newest, running)) = self.running.filter(|(newest, _)| *newest > generation)
        else {
            return;
        };
        let claim =
            self.claims.entry((node, generation)).or_insert(Claim { first: **seen, last: **seen });
        // Who was not heard for a while may have been another life of it.
        if seen.at.since(claim.last.at) > self.heartbeat_timeout {
            claim.first = **seen;
        }
        claim.last = **seen;
        let lasted = seen.at.since(claim.first.at);
        if lasted > GRACE {
            let what = Finding::ClaimsOldTasks { worker: node, generation, lasted, newest };
            seen.report(Subject::COORDINATOR, what, [running, claim.first]);
        }
    }
}
