//! Restarts services that exit by themselves. A service exits when it can no longer trust its disk,
//! and its machine's init system restarts it. If the run then stalls, the report names the services
//! that keep exiting.

use stormglass_format::scenario::Role;
use stormglass_sim::fault::Fault;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;
use stormglass_verdict::pending::CrashLoop;

use crate::run::cluster::SimulatedCluster;
use crate::run::faults::FaultInjector;

/// Roles that the machines' init systems keep running. Workers are restarted by their supervisors.
const SERVICES: [Role; 8] = [
    Role::Coordinator,
    Role::Broker,
    Role::Store,
    Role::SinkSystem,
    Role::Supervisor,
    Role::Table,
    Role::Writer,
    Role::Service,
];

/// Number of exits after the last fault from which a service counts as permanently failing.
const CRASH_LOOP_EXITS: u32 = 3;

/// Exits of a service by itself since the last fault healed.
#[derive(Clone, Copy, Debug)]
struct ServiceExits {
    node: NodeId,
    count: u32,
    last: Instant,
}

/// The init systems of all machines.
#[derive(Clone, Debug, Default)]
pub(crate) struct ServiceRestarter {
    /// Services that exited by themselves, with the time of their restart.
    pending_restarts: Vec<(Instant, NodeId)>,
    /// The world's count of process starts and ends when all services were last seen up.
    all_up_turnover: Option<u64>,
    service_exits: Vec<ServiceExits>,
}

impl ServiceRestarter {
    /// Finds services that have exited, and restarts those whose delay has passed.
    pub(crate) fn restart_services(
        &mut self,
        cluster: &mut SimulatedCluster,
        faults: &FaultInjector,
    ) {
        let turnover = Some(cluster.world.lifecycle_changes());
        if self.all_up_turnover == turnover {
            return;
        }
        let now = cluster.world.now();
        let delay = cluster.setup.scenario.cluster.restart_delay;
        let mut all_up = true;
        for node in SERVICES.iter().flat_map(|role| cluster.layout.nodes(*role)) {
            all_up &= cluster.world.is_up(node);
            let pending = self.pending_restarts.iter().position(|(_, ended)| *ended == node);
            let has_exited =
                !cluster.world.is_up(node) && cluster.world.is_machine_up(node.machine);
            match pending {
                Some(index) if !has_exited => drop(self.pending_restarts.remove(index)),
                Some(index) if self.pending_restarts[index].0 <= now => {
                    self.pending_restarts.remove(index);
                    let _ = cluster.world.inject(&Fault::Start { node });
                }
                None if has_exited && !faults.is_held_down(cluster, node, now) => {
                    self.pending_restarts.push((now + delay, node));
                    count_exit(&mut self.service_exits, node, now, faults.healed_at);
                }
                _ => {}
            }
        }
        self.all_up_turnover = turnover.filter(|_| all_up && self.pending_restarts.is_empty());
    }

    /// Returns the services that keep the run from finishing, if a majority of one role or of one
    /// named service keeps exiting.
    pub(crate) fn failing_services(
        &self,
        cluster: &SimulatedCluster,
        faults: &FaultInjector,
    ) -> Option<CrashLoop> {
        use Role::{Broker, Coordinator, Service, SinkSystem, Store, Table};
        let layout = &cluster.layout;
        let roles =
            [Broker, SinkSystem, Store, Coordinator, Table].map(|role| (role, layout.nodes(role)));
        let names = cluster.setup.scenario.cluster.named_services();
        let named = names.map(|(name, _)| (Service, layout.service_nodes(name)));
        roles
            .into_iter()
            .chain(named)
            .find_map(|(role, nodes)| self.failing_among(faults, role, &nodes))
    }

    /// Returns a crash loop if most of `nodes` have exited repeatedly since the last fault healed.
    fn failing_among(
        &self,
        faults: &FaultInjector,
        role: Role,
        nodes: &[NodeId],
    ) -> Option<CrashLoop> {
        let keeps_exiting = |exits: &&ServiceExits| {
            nodes.contains(&exits.node)
                && exits.count >= CRASH_LOOP_EXITS
                && exits.last >= faults.healed_at
        };
        let failing = Vec::from_iter(self.service_exits.iter().filter(keeps_exiting));
        let (processes, total) = (failing.len(), nodes.len());
        let node = (processes == 1).then(|| failing[0].node);
        let exits = failing.iter().map(|exits| exits.count).sum();
        (2 * processes > total).then_some(CrashLoop { role, processes, total, node, exits })
    }
}

/// Counts an exit of a service, unless a fault is still active.
fn count_exit(exits: &mut Vec<ServiceExits>, node: NodeId, now: Instant, healed: Instant) {
    if now < healed {
        return;
    }
    match exits.iter_mut().find(|exits| exits.node == node) {
        // A fault was active since the last exit, so the count starts again.
        Some(exits) if exits.last < healed => (exits.count, exits.last) = (1, now),
        Some(exits) => (exits.count, exits.last) = (exits.count + 1, now),
        None => exits.push(ServiceExits { node, count: 1, last: now }),
    }
}
