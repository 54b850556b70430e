//! Verifies that the term of the leader that a worker process follows never decreases (`fencing`).
//!
//! Does not verify: how soon a worker follows the newest leader, for which no time is guaranteed.
//! Workers that never do violate `progress`.

use stormglass_cluster::observation::Observation;
use stormglass_cluster::raft::Term;
use stormglass_format::scenario::Role;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_verdict::finding::{ClusterFinding, Invariant, Subject, Witness};
use stormglass_verdict::report::CheckedEvent;

use crate::checkers::checker::{Checker, RunDescription};

/// Tracks the newest leader that each worker has followed in its current incarnation.
#[derive(Clone, Debug, Default)]
pub(crate) struct LeaderTermChecker {
    newest: SortedMap<NodeId, (Term, Witness)>,
}

impl Checker for LeaderTermChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::Fencing];

    fn new(_: &RunDescription) -> Self {
        LeaderTermChecker::default()
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::WorkerStarted { node, .. } => drop(self.newest.remove(&node)),
            Observation::Follows { term } => match self.newest.get(&event.node).copied() {
                Some((newer, before)) if term < newer => {
                    let finding =
                        ClusterFinding::FollowsOldLeader { term, newer }.for_process(event.node);
                    event.report(Subject::Role(Role::Worker), finding, [before]);
                }
                _ => drop(self.newest.insert(event.node, (term, **event))),
            },
            _ => {}
        }
    }
}
