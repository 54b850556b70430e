//! Verifies: that a worker process never follows the leader of an older term than before
//! (`fencing`).
//!
//! Does not verify: that it follows the newest leader soon.

use stormglass_engine::observation::Observation;
use stormglass_engine::raft::Term;
use stormglass_format::scenario::Role;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;

use crate::checkers::checker::{Checker, Conditions, Seen};
use crate::checkers::finding::{ClusterFinding, Invariant, Subject, Witness};

/// The newest leader that each worker has followed in its present life.
#[derive(Clone, Debug, Default)]
pub(crate) struct Following {
    newest: SortedMap<NodeId, (Term, Witness)>,
}

impl Checker for Following {
    const INVARIANTS: &[Invariant] = &[Invariant::Fencing];

    fn new(_: &Conditions) -> Self {
        Following::default()
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        match seen.what {
            Observation::WorkerStarted { node, .. } => drop(self.newest.remove(&node)),
            Observation::Follows { term } => match self.newest.get(&seen.node).copied() {
                Some((newer, before)) if term < newer => {
                    let what = ClusterFinding::FollowsOldLeader { term, newer }.of(seen.node);
                    seen.report(Subject::Role(Role::Worker), what, [before]);
                }
                _ => drop(self.newest.insert(seen.node, (term, **seen))),
            },
            _ => {}
        }
    }
}
