//! Translates a planned action into the faults of `sim`.
//!
//! An *action* is a fault as the plan states it, such as a rolling restart. Its *steps* are the
//! simulator's primitive faults and repairs, each with a delay.

use stormglass_format::plan::PlannedAction as Action;
use stormglass_format::scenario::{Among, PowerDomain, Role, Shape, Shutdown, Ways};
use stormglass_runner::fault::clock_step;
use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::fault::{
    Break, DiskFailure, Fault, Impairment, Links, MessageAction, Party, PowerLoss, partition,
};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::machine::Domain;
use stormglass_sim::net::Latency;
use stormglass_sim::node::{FileName, MachineId, NodeId};
use stormglass_sim::time::Span;
use stormglass_sim::units::{Drift, SignedSpan};

use super::cluster::SimulatedCluster;
use crate::observer::targets::TriggerContext;

/// Pareto shape of heavy-tailed delays: half of them exceed twice the minimum, and a quarter exceed
/// four times the minimum.
const PARETO_SHAPE: u32 = 100;

/// Faults and their repairs, each with its delay after the injection of the action.
pub(super) type FaultSteps = Vec<(Span, Fault)>;

/// Whether a step repairs an earlier fault instead of causing one.
pub(super) const fn is_repair(fault: &Fault) -> bool {
    matches!(
        fault,
        Fault::Start { .. }
            | Fault::StartMachine { .. }
            | Fault::StartDomain { .. }
            | Fault::Heal { .. }
    )
}

/// Returns the steps of an action on a process or its machine. `context` is the triggering
/// observation. Returns `None` if the action's `to` target resolves to no process.
pub(super) fn of_action(
    cluster: &SimulatedCluster,
    action: &Action,
    node: NodeId,
    context: TriggerContext,
) -> Option<FaultSteps> {
    let machine = node.machine;
    let duration = action.duration().copied().unwrap_or_default();
    let to = match action.to() {
        Some(to) => Some(cluster.world.watcher().resolve(to, context)?),
        None => None,
    };
    let degrade = |ways: &Ways, impairment| {
        let links = links(machine, to.map(|to| to.machine), *ways);
        Fault::Impair { links, impairment, duration }
    };
    let healthy = Impairment::default;
    let message = |nth: &u32, action| {
        Some(Fault::Message { from: node, to: to?, nth: u64::from(*nth), action })
    };
    let disk = |kind, count: &u32, within: &Option<Span>| {
        let (prefix, count, within) = (FileName::from(""), *count, *within);
        Fault::FailDisk { machine, kind, prefix, count, within }
    };
    let fault = match action {
        Action::Crash { .. }
        | Action::CrashMachine { .. }
        | Action::WipeAndRejoin { .. }
        | Action::PowerLoss { .. }
        | Action::RollingRestart { .. } => return Some(crash_steps(cluster, action, node)),
        Action::CrashLoop { times, after, down } => {
            let restart = down.unwrap_or_default();
            Fault::CrashLoop { node, times: *times, after: *after, restart }
        }
        Action::Pause { .. } => Fault::Pause { node, duration },
        Action::SlowCpu { factor, .. } => {
            Fault::SlowCpu { machine, factor_percent: factor.saturating_mul(100), duration }
        }
        Action::Isolate { ways, .. } => Fault::Cut { links: links(machine, None, *ways), duration },
        Action::Cut { symmetric, .. } => {
            let ways = if *symmetric { Ways::Both } else { Ways::Out };
            Fault::Cut { links: links(machine, to.map(|to| to.machine), ways), duration }
        }
        Action::Partition { shape, among, deal, .. } => {
            let group = shuffled_group(cluster, machine, *among, *deal);
            Fault::Cut { links: partition_links(*shape, &group), duration }
        }
        Action::SlowLink { extra, .. } => degrade(&Ways::Out, Impairment::slow(*extra)),
        Action::Clog { ways, .. } => degrade(ways, Impairment::clog()),
        Action::ThrottleLink { ways, speed, .. } => {
            degrade(ways, Impairment { speed: Some(speed.0), ..healthy() })
        }
        Action::LosePackets { ways, share, run, .. } => {
            degrade(ways, Impairment { loss_ppm: share.0, loss_burst: *run, ..healthy() })
        }
        Action::DuplicatePackets { ways, share, late, .. } => degrade(
            ways,
            Impairment { duplicate_ppm: share.0, duplicate_delay: *late, ..healthy() },
        ),
        Action::ReorderPackets { ways, share, late, .. } => {
            degrade(ways, Impairment { reorder_ppm: share.0, reorder_extra: *late, ..healthy() })
        }
        Action::CorruptPackets { ways, share, .. } => {
            degrade(ways, Impairment { corrupt_ppm: share.0, ..healthy() })
        }
        Action::HeavyTail { ways, share, extra, most, .. } => {
            let tail = Latency::Pareto { min: *extra, shape: PARETO_SHAPE, max: *most };
            degrade(ways, Impairment { tail_ppm: share.0, tail, ..healthy() })
        }
        Action::ThrottleNic { speed, .. } => Fault::SlowNic { machine, speed: speed.0, duration },
        Action::BreakConnections { how, .. } => {
            return Some(break_steps(cluster, node, to, *how));
        }
        Action::DropMessage { nth, .. } => message(nth, MessageAction::Drop)?,
        Action::DelayMessage { nth, by, .. } => message(nth, MessageAction::Delay(*by))?,
        Action::DuplicateMessage { nth, .. } => message(nth, MessageAction::Duplicate)?,
        Action::ReplayMessage { nth, after, .. } => message(nth, MessageAction::Replay(*after))?,
        Action::CorruptMessage { nth, bit, .. } => {
            message(nth, MessageAction::Corrupt(u64::from(*bit)))?
        }
        Action::LoseReply { nth, .. } => message(nth, MessageAction::LoseReply)?,
        Action::Tamper { how, nth, position, .. } => {
            let (how, at) = (*how, u64::from(*position));
            message(nth, MessageAction::Tamper { how, at })?
        }
        Action::SlowDisk { factor, .. } => Fault::SlowDisk { machine, factor: *factor, duration },
        Action::ThrottleDisk { speed, .. } => {
            Fault::ThrottleDisk { machine, bytes_per_second: speed.0, duration }
        }
        Action::StallDisk { .. } => Fault::StallDisk { machine, duration },
        Action::Rot { file, bit } => {
            let (file, bit) = (u64::from(*file), u64::from(*bit));
            Fault::RotFile { machine, prefix: file_prefix(cluster, node), file, bit }
        }
        Action::Wipe {} => Fault::WipeDisk { machine },
        Action::LoseDisk { .. } => Fault::LoseDisk { machine, duration },
        Action::FailReads { count, within } => disk(DiskFailure::Reads, count, within),
        Action::FailWrites { count, within } => disk(DiskFailure::Writes, count, within),
        Action::FailSyncs { count, within } => disk(DiskFailure::Syncs, count, within),
        Action::ForgetfulSyncs { count, within } => {
            disk(DiskFailure::ForgetfulSyncs, count, within)
        }
        Action::LyingSyncs { count, within } => disk(DiskFailure::LyingSyncs, count, within),
        Action::FullDisk { count, within } => disk(DiskFailure::Full, count, within),
        Action::CorruptReads { count, within } => disk(DiskFailure::CorruptReads, count, within),
        Action::RottenReads { count, within } => disk(DiskFailure::RottenReads, count, within),
        Action::MisdirectedReads { count, within } => {
            disk(DiskFailure::MisdirectedReads, count, within)
        }
        Action::PhantomWrites { count, within } => disk(DiskFailure::PhantomWrites, count, within),
        Action::MisdirectedWrites { count, within } => {
            disk(DiskFailure::MisdirectedWrites, count, within)
        }
        Action::DriftClock { by: Drift(ppm), .. } => {
            Fault::DriftClock { machine, ppm: *ppm, duration }
        }
        Action::StepClock { by } => Fault::StepClock { machine, step: clock_step(*by) },
        Action::SetClock { by } => {
            let epoch = cluster.setup.scenario.clock_epoch().as_nanos();
            let offset = clock_step(SignedSpan(by.0.saturating_add_unsigned(epoch)));
            Fault::SetClock { machine, offset }
        }
        Action::FreezeClock { then, .. } => Fault::FreezeClock { machine, duration, then: *then },
        Action::SmearClock { by, .. } => {
            Fault::SmearClock { machine, step: clock_step(*by), duration }
        }
        Action::StrobeClock { by, period, .. } => {
            Fault::StrobeClock { machine, delta: *by, period: *period, duration }
        }
        Action::LimitMemory { size, .. } => Fault::LimitMemory { node, bytes: size.0, duration },
        Action::RefuseMemory { at, count } => {
            let site = *at as u16;
            Fault::RefuseMemory { node, site, count: *count }
        }
        // These are sent to the process as console requests.
        Action::Rewind { .. }
        | Action::Trim { .. }
        | Action::RepeatSnapshot { .. }
        | Action::CutKeyChange { .. }
        | Action::RestoreOffsets { .. } => return Some(Vec::new()),
    };
    Some(vec![(Span::ZERO, fault)])
}

/// Copies a fault on a service process to the other jobs' instances of that service on the same
/// machine. Returns any other fault alone.
pub(super) fn for_all_instances(cluster: &SimulatedCluster, fault: &Fault) -> Vec<Fault> {
    let Some(target) = process_of(&mut fault.clone()).copied() else { return vec![fault.clone()] };
    let is_service = cluster.layout.is_service(target);
    let is_other = |node: &NodeId| is_service && node.machine == target.machine && *node != target;
    let instances = [target].into_iter().chain(cluster.world.nodes().filter(is_other));
    let aimed_at = |instance: NodeId| {
        let mut fault = fault.clone();
        if let Some(node) = process_of(&mut fault) {
            *node = instance;
        }
        fault
    };
    instances.map(aimed_at).collect()
}

/// Returns the target of a fault that affects a whole process.
const fn process_of(fault: &mut Fault) -> Option<&mut NodeId> {
    match fault {
        Fault::Crash { node }
        | Fault::Start { node }
        | Fault::CrashLoop { node, .. }
        | Fault::Pause { node, .. }
        | Fault::LimitMemory { node, .. }
        | Fault::RefuseMemory { node, .. }
        | Fault::Break { one: Party::Node(node), .. } => Some(node),
        _ => None,
    }
}

/// Time from the signal that stops the workers of a machine until it is down.
const SHUTDOWN_TIME: Span = Span::millis(100);

/// Returns the machine whose orderly shutdown begins with this step of an action.
pub(super) const fn begins_shutdown(action: &Action, step: &Fault) -> Option<MachineId> {
    match (action, step) {
        (Action::RollingRestart { .. }, Fault::NextPowerLoss { machine, .. }) => Some(*machine),
        _ => None,
    }
}

/// Returns the steps of a crash and of the restart that follows.
fn crash_steps(cluster: &SimulatedCluster, action: &Action, node: NodeId) -> FaultSteps {
    let machine = node.machine;
    let off = |machine| (Span::ZERO, Fault::CrashMachine { machine });
    let on = |down: Span| (down, Fault::StartMachine { machine });
    match action {
        Action::Crash { down } => {
            let mut steps = vec![(Span::ZERO, Fault::Crash { node })];
            // A worker is restarted by its supervisor.
            if cluster.layout.role_of(node).is_none_or(|(role, _)| role != Role::Worker) {
                let down = down.unwrap_or(cluster.setup.scenario.cluster.restart_delay);
                steps.push((down, Fault::Start { node }));
            }
            steps
        }
        Action::CrashMachine { down, leaves } => {
            let leaves =
                leaves.map(|leaves| (Span::ZERO, Fault::NextPowerLoss { machine, mode: leaves }));
            leaves.into_iter().chain([off(machine), on(*down)]).collect()
        }
        Action::WipeAndRejoin { down } => {
            vec![off(machine), (Span::ZERO, Fault::WipeDisk { machine }), on(*down)]
        }
        Action::PowerLoss { of: domain, down, stagger } => {
            // A shared machine belongs to the failure domains of the job that added it.
            let in_cluster = cluster.layout.rack_and_zone(machine);
            let Some(spec) = in_cluster.and(cluster.world.machine(machine)) else {
                return Vec::new();
            };
            let domain = match domain {
                PowerDomain::Rack => Domain::Rack(spec.rack),
                PowerDomain::Zone => Domain::Zone(spec.zone),
            };
            let on = Fault::StartDomain { domain, stagger: *stagger };
            vec![(Span::ZERO, Fault::CrashDomain { domain }), (*down, on)]
        }
        Action::RollingRestart { down, every, stop } => {
            let restart_steps = |(number, machine): (u64, MachineId)| {
                let at = Span::nanos(every.as_nanos() * number);
                let off = Fault::CrashMachine { machine };
                let on = (at + *down, Fault::StartMachine { machine });
                let sync = Fault::NextPowerLoss { machine, mode: PowerLoss::Everything };
                match stop {
                    Shutdown::Kill => vec![(at, off), on],
                    Shutdown::Orderly => {
                        vec![(at, sync), (at + SHUTDOWN_TIME.min(down.scale(1, 2)), off), on]
                    }
                }
            };
            (0..).zip(role_machines(cluster, machine)).flat_map(restart_steps).collect()
        }
        other => unreachable!("{} kills nobody at once", other.name()),
    }
}

/// Returns all machines with the same role as `machine`, rotated so that it comes first.
fn role_machines(cluster: &SimulatedCluster, machine: MachineId) -> Vec<MachineId> {
    let roles = Role::ALL.iter().map(|role| cluster.layout.machines_of(*role));
    let mut machines = roles.into_iter().find(|group| group.contains(&machine)).unwrap_or_default();
    let index = machines.iter().position(|other| *other == machine).unwrap_or(0);
    machines.rotate_left(index);
    machines
}

/// Returns the machines of a group: `first`, then the others shuffled with the seed `deal`.
fn shuffled_group(
    cluster: &SimulatedCluster,
    first: MachineId,
    among: Among,
    deal: u32,
) -> Vec<MachineId> {
    let mut group = match among.role() {
        Some(role) => cluster.layout.machines_of(role),
        None => cluster.layout.used_machines().collect(),
    };
    group.retain(|machine| *machine != first);
    let mut rng = RandomStream::new(deal.into(), &[fingerprint(b"deal")]);
    for last in (1..group.len()).rev() {
        group.swap(last, rng.below(last as u64 + 1) as usize);
    }
    group.insert(0, first);
    group
}

/// Returns the steps that break a process's connections to `to`, or to all other machines.
fn break_steps(
    cluster: &SimulatedCluster,
    node: NodeId,
    to: Option<NodeId>,
    how: Break,
) -> FaultSteps {
    let fault = |other| Fault::Break { one: Party::Node(node), other, how };
    match to {
        Some(to) => vec![(Span::ZERO, fault(Party::Node(to)))],
        None => {
            let others = cluster.layout.other_machines(node.machine).into_iter();
            others.map(|other| (Span::ZERO, fault(Party::Machine(other)))).collect()
        }
    }
}

/// Returns the name prefix of a process's files.
fn file_prefix(cluster: &SimulatedCluster, node: NodeId) -> FileName {
    let files = match cluster.layout.role_of(node) {
        Some((Role::Coordinator, _)) => "coordinator/",
        Some((Role::Broker, _)) => "broker/",
        Some((Role::Store, _)) => "checkpoint/",
        Some((Role::SinkSystem, _)) => "receiver/",
        Some((Role::Table, _)) => "table/",
        Some((Role::Worker | Role::Supervisor, _)) => "state/",
        _ => "",
    };
    FileName::from(cluster.layout.directory_of(node) + files)
}

/// Returns the links of a machine to `to`, or to all other machines.
fn links(machine: MachineId, to: Option<MachineId>, ways: Ways) -> Links {
    match (to, ways) {
        (None, Ways::Both) => Links::Of(machine),
        (None, Ways::Out) => Links::From(machine),
        (None, Ways::In) => Links::To(machine),
        (Some(to), Ways::Both) => partition::symmetric(&[machine], &[to]),
        (Some(to), Ways::Out) => Links::one(machine, to),
        (Some(to), Ways::In) => Links::one(to, machine),
    }
}

/// Returns the links that a partition cuts in a group. The first member is the fault's target.
fn partition_links(shape: Shape, group: &[MachineId]) -> Links {
    let (half, other) = group.split_at(group.len() / 2);
    match shape {
        Shape::Isolate => partition::isolate(group[0], group),
        Shape::Minority => partition::minority(group),
        Shape::Halves => partition::symmetric(half, other),
        Shape::OneWay => partition::one_way(half, other),
        Shape::Bridge => partition::bridge(half, group[0], other),
        Shape::MajoritiesRing => partition::majorities_ring(group),
    }
}
