//! Inspects replicated Kafka services: finds the stalls that real Kafka has too, and the faults
//! under which the model is known to differ from it.

use stormglass_api::ids::Partition;
use stormglass_cluster::connector::BoundConnector;
use stormglass_cluster::model::command::LeaderAndIsr;
use stormglass_connectors::kafka::KafkaSettings;
use stormglass_connectors::kafka::broker::Broker;
use stormglass_format::budget::Name;
use stormglass_format::plan::{PlannedAction, PlannedFault};
use stormglass_format::scenario::{Role, Shutdown};
use stormglass_sim::fault::Fault;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Instant;
use stormglass_verdict::checks::Warning;

use super::healthy_core::are_connected;
use crate::run::cluster::SimulatedCluster;
use crate::run::faults::{FaultInjector, FaultState};

/// Findings of the inspections of Kafka during a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct KafkaInspector {
    pub(crate) warnings: Vec<Warning>,
    /// Time by which the brokers that have restarted must be back in service.
    pub(super) back_at: Instant,
}

impl KafkaInspector {
    /// Inspects each service. `all` and `quorum` are the times since which all processes, and a
    /// quorum of coordinators, have been free of faults.
    pub(super) fn inspect(
        &mut self,
        cluster: &SimulatedCluster,
        faults: &FaultInjector,
        all: Instant,
        quorum: Instant,
    ) {
        let (world, now) = (&cluster.world, cluster.world.now());
        let is_linked = |from: NodeId, to: NodeId| !world.is_cut(from.machine, to.machine);
        let reaches = |first, second| {
            world.is_up(second) && is_linked(first, second) && is_linked(second, first)
        };
        for kafka in replicated(cluster) {
            let died_at = kafka.nodes.iter().filter_map(|node| world.died_at(*node)).max();
            if died_at >= Some(self.back_at) || now < self.back_at {
                self.back_at = self.back_at.max(all + kafka.settings.failover_time());
            }
            if all < now {
                continue;
            }
            let is_silent = |node: NodeId| !world.is_machine_up(node.machine);
            let is_stopping = |(planned, state): (&PlannedFault, &FaultState)| {
                matches!(
                    planned.action,
                    PlannedAction::RollingRestart { stop: Shutdown::Orderly, .. }
                ) && state.target_until.is_some_and(|(node, _)| kafka.nodes.contains(&node))
            };
            let mut planned = cluster.setup.plan.faults.iter().zip(&faults.states);
            let found = [
                kafka.stall(&reaches),
                kafka.fenced_input(&|node| is_silent(node) || kafka.leads_input(node)),
                kafka.late_failover().filter(|_| quorum >= now),
                planned.any(is_stopping).then(|| Warning::KafkaShutsDown { service: kafka.name() }),
            ];
            found.into_iter().flatten().for_each(|warning| self.add(warning));
        }
    }

    pub(crate) fn add(&mut self, warning: Warning) {
        if !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }
}

/// Returns the name of a service that permanent faults stall as they would stall Kafka, and why.
pub(crate) fn permanent_stall(
    cluster: &SimulatedCluster,
    faults: &FaultInjector,
) -> Option<(Name, Warning)> {
    let faults = Vec::from_iter(faults.permanent());
    let reaches = |first, second| are_connected(&faults, first, second);
    let (workers, mut disks) = (cluster.layout.nodes(Role::Worker), faults.clone());
    disks.retain(|fault| matches!(fault, Fault::StallDisk { .. }));
    replicated(cluster).find_map(|kafka| {
        let keeps_readers =
            |node| kafka.leads_input(node) && workers.iter().any(|worker| reaches(*worker, node));
        let mut leaders = kafka.leaders.values().map(|known| kafka.leader(known));
        let hanging = leaders.find(|leader| !are_connected(&disks, *leader, *leader));
        let warning = hanging
            .map(|broker| Warning::KafkaKeepsLeader { broker: Name(cluster.layout.name(broker)) })
            .or_else(|| kafka.stall(&reaches))
            .or_else(|| {
                kafka.fenced_input(&|node| keeps_readers(node) && !kafka.is_heard(node, &reaches))
            });
        Some((kafka.name(), warning?))
    })
}

/// Returns the controller's view of each partition that these processes replicate.
pub(super) fn leaders(
    cluster: &SimulatedCluster,
    nodes: &[NodeId],
) -> SortedMap<Partition, LeaderAndIsr> {
    let Some(controller) = cluster.leader() else { return SortedMap::new() };
    let brokers = || nodes.iter().filter_map(|node| broker(cluster, *node));
    let mut leaders = controller.metadata().for_deployment(0).leaders;
    leaders.retain(|partition, _| brokers().any(|broker| broker.durable_end(*partition).is_some()));
    leaders
}

fn broker(cluster: &SimulatedCluster, node: NodeId) -> Option<&Broker> {
    cluster.world.process(node)?.service()
}

fn replicated(cluster: &SimulatedCluster) -> impl Iterator<Item = ReplicatedKafka<'_>> {
    let services = cluster.setup.topology.services().iter().filter(|service| service.nodes > 1);
    services.filter_map(move |service| {
        let (settings, name) = (*service.settings()?, &service.name);
        let nodes = cluster.layout.service_nodes(name);
        Some(ReplicatedKafka { cluster, name, settings, leaders: leaders(cluster, &nodes), nodes })
    })
}

/// Whether the first process can work with the second.
type Reaches<'a> = &'a dyn Fn(NodeId, NodeId) -> bool;

struct ReplicatedKafka<'a> {
    cluster: &'a SimulatedCluster,
    name: &'a str,
    settings: KafkaSettings,
    nodes: Vec<NodeId>,
    leaders: SortedMap<Partition, LeaderAndIsr>,
}

impl ReplicatedKafka<'_> {
    fn name(&self) -> Name {
        Name(self.name.to_string())
    }

    fn leader(&self, known: &LeaderAndIsr) -> NodeId {
        self.nodes[usize::from(known.leader)]
    }

    /// Whether the heartbeats of a broker reach the controller.
    fn is_heard(&self, node: NodeId, reaches: Reaches) -> bool {
        let controller = self.cluster.world.watcher().protocols.leadership.leader;
        controller.is_some_and(|controller| reaches(controller, node))
    }

    /// Whether a broker believes that it leads a partition of the input.
    fn leads_input(&self, node: NodeId) -> bool {
        let mut led = broker(self.cluster, node).into_iter().flat_map(Broker::in_sync);
        led.any(|(partition, ..)| self.is_input(partition))
    }

    fn is_input(&self, partition: Partition) -> bool {
        usize::from(partition.0) < self.cluster.setup.log.partitions.len()
    }

    /// Warns if a leader that the controller does not or cannot replace lacks replicas, or
    /// cannot send its markers to another leader.
    fn stall(&self, reaches: Reaches) -> Option<Warning> {
        let (service, minimum) = (self.name(), self.settings.min_insync_replicas.into());
        for known in self.leaders.values() {
            let leader = self.leader(known);
            let is_heard = |node: &NodeId| self.is_heard(*node, reaches);
            if !is_heard(&leader) {
                // Without the controller, a leader cannot change its in-sync set.
                let members = (0..).zip(&self.nodes).filter(|(index, _)| known.is_in_sync(*index));
                let in_sync = Vec::from_iter(members.map(|(_, node)| *node));
                let can_commit =
                    in_sync.len() >= minimum && in_sync.iter().all(|node| reaches(leader, *node));
                if !can_commit && !in_sync.iter().any(is_heard) && self.nodes.iter().any(is_heard) {
                    return Some(Warning::KafkaLacksReplicas { service });
                }
                continue;
            }
            let can_follow = |node: &&NodeId| is_heard(node) && reaches(leader, **node);
            let replicas = self.nodes.iter().filter(can_follow).count();
            if replicas.max(known.in_sync.count_ones() as usize) < minimum {
                return Some(Warning::KafkaLacksReplicas { service });
            }
            let awaited = broker(self.cluster, leader).map(Broker::awaited_leaders);
            let is_cut_off = |other| is_heard(&other) && !reaches(leader, other);
            if awaited.into_iter().flatten().any(is_cut_off) {
                return Some(Warning::KafkaMarkersWait { service });
            }
        }
        None
    }

    /// Warns if a broker is still in sync although it has been down for longer than a failover.
    fn late_failover(&self) -> Option<Warning> {
        let world = &self.cluster.world;
        let is_overdue = |(index, &node): (usize, &NodeId)| {
            let due = world.died_at(node).map(|at| at + self.settings.failover_time());
            !world.is_up(node) && due < Some(world.now()) && !self.is_fenced(index)
        };
        let is_late = self.nodes.iter().enumerate().any(is_overdue);
        is_late.then(|| Warning::KafkaControllerShared { service: self.name() })
    }

    /// Whether the controller has removed the broker with this index from all in-sync sets.
    fn is_fenced(&self, index: usize) -> bool {
        !self.leaders.is_empty() && self.leaders.values().all(|known| !known.is_in_sync(index))
    }

    /// Warns if the controller has fenced a broker that has the input, and for which Kafka's
    /// consumers would still wait.
    fn fenced_input(&self, is_awaited: &dyn Fn(NodeId) -> bool) -> Option<Warning> {
        let has_input = self.leaders.keys().any(|partition| self.is_input(*partition));
        let mut brokers = self.nodes.iter().enumerate();
        (has_input && brokers.any(|(index, node)| self.is_fenced(index) && is_awaited(*node)))
            .then(|| Warning::KafkaConsumersWait { service: self.name() })
    }
}
