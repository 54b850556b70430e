//! Membership of a Cassandra cluster: its nodes and their zones.

use alloc::vec::Vec;

use stormglass_cluster::model::files::Replicas;
use stormglass_sim::node::NodeId;

use crate::cassandra::model::quorum::Consistency;
use crate::cassandra::model::settings::TableSettings;

#[derive(Debug)]
pub(super) struct TableCluster {
    /// Table nodes, each with its zone (data centre).
    pub(super) nodes: Vec<(NodeId, u16)>,
    pub(super) settings: TableSettings,
}

impl TableCluster {
    pub(super) const fn all_nodes(&self) -> Replicas {
        Replicas((1 << self.nodes.len()) - 1)
    }

    pub(super) fn index_of(&self, node: NodeId) -> Option<u16> {
        self.nodes.iter().position(|(other, _)| *other == node).map(|index| index as u16)
    }

    pub(super) fn nodes_in(&self, set: Replicas) -> impl Iterator<Item = NodeId> {
        (0..)
            .zip(&self.nodes)
            .filter_map(move |(index, (node, _))| set.contains(index).then_some(*node))
    }

    /// Whether the replies of `replied` satisfy `level`, for a request coordinated by
    /// `coordinator`.
    pub(super) fn meets_consistency(
        &self,
        level: Consistency,
        replied: Replicas,
        coordinator: NodeId,
    ) -> bool {
        let zone = self.nodes.iter().find(|(node, _)| *node == coordinator).map(|(_, zone)| *zone);
        let (mut eligible, mut replies) = (0, 0);
        for (index, (_, node_zone)) in (0..).zip(&self.nodes) {
            if level != Consistency::LocalQuorum || Some(*node_zone) == zone {
                eligible += 1;
                replies += usize::from(replied.contains(index));
            }
        }
        replies >= level.needed(eligible)
    }
}
