//! Tracks which coordinator leads and whether it is busy, for checkers of the leader's deadlines.

use stormglass_cluster::observation::Observation;
use stormglass_cluster::raft::{Index, RaftPoint, Term};
use stormglass_sim::node::NodeId;
use stormglass_verdict::finding::Witness;

#[derive(Clone, Debug, Default)]
pub(crate) struct ServingLeader {
    node: Option<NodeId>,
    term: Term,
    /// Last entry of the leader, until it is applied.
    unapplied: Option<Index>,
    /// Whether a transfer of leadership may hold proposals back.
    is_transferring: bool,
}

impl ServingLeader {
    pub(crate) fn on_observation(&mut self, event: &Witness) {
        match event.observation {
            Observation::Leads { term } if term >= self.term => {
                *self = ServingLeader { node: Some(event.node), term, ..Self::default() };
            }
            _ if !self.is(event.node) => {}
            Observation::Raft(RaftPoint::SteppedDown { .. } | RaftPoint::Recovered { .. }) => {
                self.node = None
            }
            Observation::Raft(RaftPoint::TransferBegan { .. }) => self.is_transferring = true,
            Observation::Raft(RaftPoint::Appended { index, .. }) => {
                (self.unapplied, self.is_transferring) = (Some(index), false);
            }
            Observation::Applied { index, .. } => _ = self.unapplied.take_if(|last| *last <= index),
            _ => {}
        }
    }

    pub(crate) fn is(&self, node: NodeId) -> bool {
        self.node == Some(node)
    }

    /// Returns the leader if all of its decisions have taken effect, however slow Raft is.
    pub(crate) fn if_idle(&self) -> Option<NodeId> {
        self.node.filter(|_| self.unapplied.is_none() && !self.is_transferring)
    }
}
