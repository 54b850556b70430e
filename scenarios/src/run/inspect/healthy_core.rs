//! Finds the healthy core that is left after permanent faults: a worker and a coordinator that can
//! reach each other and every service that they need. If one exists, the job must finish.

use stormglass_format::budget::{LossProof, Name, quorum};
use stormglass_format::scenario::{Profile, Role};
use stormglass_sim::fault::Fault;
use stormglass_sim::node::NodeId;
use stormglass_verdict::checks::Warning;
use stormglass_verdict::finding::{Invariant, Violation};

use super::kafka;
use crate::run::cluster::SimulatedCluster;
use crate::run::faults::FaultInjector;

/// Whether no permanent fault keeps two processes from working together.
pub(super) fn are_connected(faults: &[&Fault], first: NodeId, second: NodeId) -> bool {
    !faults.iter().any(|fault| match fault {
        Fault::Crash { node } | Fault::Pause { node, .. } => [first, second].contains(node),
        Fault::CrashMachine { machine }
        | Fault::StallDisk { machine, .. }
        | Fault::LoseDisk { machine, .. } => [first.machine, second.machine].contains(machine),
        Fault::Cut { links, .. } => {
            links.covers(first.machine, second.machine)
                || links.covers(second.machine, first.machine)
        }
        _ => false,
    })
}

/// Returns the workers that belong to a healthy core, or the name of a part that no core has.
fn core_workers(cluster: &SimulatedCluster, faults: &[&Fault]) -> Result<Vec<NodeId>, Name> {
    let (layout, setup) = (&cluster.layout, &cluster.setup);
    let coordinators = layout.nodes(Role::Coordinator);
    let (mut leaders, mut workers) = (coordinators.clone(), layout.nodes(Role::Worker));
    // Keeps the `users` that can reach at least `needed` of `nodes`. Fails with the name `part` if
    // none is left.
    let require = |users: &mut Vec<NodeId>, part: &str, nodes: &[NodeId], needed: usize| {
        users.retain(|user| {
            nodes.iter().filter(|node| are_connected(faults, *user, **node)).count() >= needed
        });
        if users.is_empty() { Err(Name(part.to_string())) } else { Ok(()) }
    };
    require(&mut leaders, Role::Coordinator.name(), &coordinators, quorum(coordinators.len()))?;
    require(&mut workers, Role::Worker.name(), &leaders, 1)?;
    let stores = layout.nodes(Role::Store);
    for users in [&mut leaders, &mut workers] {
        require(users, Role::Store.name(), &stores, setup.scenario.store.needed(stores.len()))?;
    }
    let (mut pipeline, replication) = (stores.clone(), setup.scenario.store.replication.into());
    require(&mut pipeline, Role::Store.name(), &stores, replication)?;
    require(&mut workers, Role::Store.name(), &pipeline, replication)?;
    for service in setup.topology.services() {
        let nodes = layout.service_nodes(&service.name);
        require(&mut leaders, &service.name, &nodes, usize::from(service.is_fenced))?;
        for partition in kafka::leaders(cluster, &nodes).values() {
            let in_sync = (0..nodes.len()).filter(|broker| partition.is_in_sync(*broker));
            require(&mut workers, &service.name, &Vec::from_iter(in_sync.map(|at| nodes[at])), 1)?;
        }
        if !nodes.is_empty() {
            for users in [&mut nodes.clone(), &mut workers] {
                require(users, &service.name, &nodes, quorum(nodes.len()))?;
            }
        }
    }
    // A resource that has restarted turns tasks away until the leader has fenced it again.
    let services = setup.topology.services().iter().filter(|service| service.is_fenced);
    let services = services.map(|service| (&*service.name, layout.service_nodes(&service.name)));
    for (part, mut nodes) in services.chain([(Role::Store.name(), stores)]) {
        let is_reached = |node| workers.iter().any(|worker| are_connected(faults, *worker, node));
        nodes.retain(|node| cluster.world.died_at(*node).is_some() && is_reached(*node));
        require(&mut leaders, part, &nodes, nodes.len())?;
    }
    require(&mut workers, Role::Worker.name(), &leaders, 1)?;
    Ok(workers)
}

/// Returns a warning if permanent faults have left Flink's default scheduler fewer workers than the
/// job had.
pub(crate) fn missing_slots(cluster: &SimulatedCluster, faults: &FaultInjector) -> Option<Warning> {
    let settings = &cluster.setup.scenario.cluster;
    if settings.profile != Profile::Flink || settings.adaptive.is_some() || !faults.has_permanent()
    {
        return None;
    }
    // A worker has its slots for as long as its heartbeats reach a coordinator.
    let mut faults = Vec::from_iter(faults.permanent());
    faults.retain(|fault| !matches!(fault, Fault::StallDisk { .. }));
    let coordinators = cluster.layout.nodes(Role::Coordinator);
    let mut left = cluster.layout.nodes(Role::Worker);
    left.retain(|worker| coordinators.iter().any(|node| are_connected(&faults, *worker, *node)));
    let assigned = &cluster.newest_metadata()?.assignment()?.workers;
    let needed = settings.members(Role::Worker).saturating_sub(settings.spares.into()).into();
    let is_stuck = assigned.iter().any(|(worker, _)| !left.contains(worker));
    let left = left.len() as u64;
    (is_stuck && (1..needed).contains(&left)).then_some(Warning::FlinkLacksSlots { left, needed })
}

/// Returns a proof if permanent faults have left no healthy core, or stall Kafka.
pub(crate) fn loss_proof(cluster: &SimulatedCluster, faults: &FaultInjector) -> Option<LossProof> {
    if !faults.has_permanent() {
        return None;
    }
    let missing = core_workers(cluster, &Vec::from_iter(faults.permanent())).err();
    let missing = missing
        .or_else(|| missing_slots(cluster, faults).map(|_| Name(Role::Worker.name().into())));
    let part = missing.or_else(|| Some(kafka::permanent_stall(cluster, faults)?.0))?;
    Some(LossProof::Core { part })
}

/// Warns if the real engine that the job's profile imitates would stall although there is a healthy
/// core.
pub(crate) fn real_engine_warning(
    cluster: &SimulatedCluster,
    faults: &FaultInjector,
    violations: &[Violation],
) -> Option<Warning> {
    if !faults.has_permanent() {
        return None;
    }
    let mut faults = Vec::from_iter(faults.permanent());
    let workers_left = core_workers(cluster, &faults).ok()?.len() as u64;
    let lacks_progress =
        violations.iter().any(|violation| violation.invariant() == Invariant::Progress);
    let settings = &cluster.setup.scenario.cluster;
    // Heartbeats reveal the other faults.
    faults.retain(|fault| matches!(fault, Fault::Cut { .. } | Fault::StallDisk { .. }));
    let core = core_workers(cluster, &faults).ok()?;
    let is_healthy = |worker: &NodeId| {
        core.contains(worker) && core.iter().all(|peer| are_connected(&faults, *worker, *peer))
    };
    let is_stuck = lacks_progress && !cluster.layout.nodes(Role::Worker).iter().all(is_healthy);
    match settings.profile {
        Profile::Storm if is_stuck => Some(Warning::StormKeepsWorker { left: workers_left }),
        Profile::Flink if is_stuck => Some(Warning::FlinkKeepsWorker { left: workers_left }),
        _ => None,
    }
}
