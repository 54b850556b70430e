//! From a planned action to the words of `sim`.

use stormglass_format::plan::PlannedAction as Action;
use stormglass_format::scenario::{Among, PowerDomain, Role, Shape, Ways};
use stormglass_format::units::{Drift, SignedSpan};
use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::fault::{
    Break, ClockStep, DiskFailure, Fault, Links, MessageAction, Party, Weather, partition,
};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::net::Latency;
use stormglass_sim::node::{FileName, MachineId, NodeId};
use stormglass_sim::time::Span;

use super::Run;
use crate::observer::TriggerContext;

/// Half of what a heavy tail catches takes more than twice its least, a quarter four times.
const TAIL: u32 = 100;

/// Faults and their repairs, each so long after the action strikes.
pub(super) type Steps = Vec<(Span, Fault)>;

/// Whether something is made good again: nothing is struck by it.
pub(super) const fn is_repair(fault: &Fault) -> bool {
    matches!(
        fault,
        Fault::Start { .. }
            | Fault::StartMachine { .. }
            | Fault::StartDomain { .. }
            | Fault::Heal { .. }
    )
}

impl Run {
    /// What an action is when done to a process or its machine; `context` is the observation that
    /// fired it. None if the other end is nobody at this moment.
    pub(super) fn steps(
        &self,
        action: &Action,
        node: NodeId,
        context: TriggerContext,
    ) -> Option<Steps> {
        let machine = node.machine;
        let duration = action.lasting().copied().unwrap_or_default();
        let to = match action.to() {
            Some(to) => Some(self.world.watcher().resolve(to, context)?),
            None => None,
        };
        let weather = |ways: &Ways, weather| {
            let links = links(machine, to.map(|to| to.machine), *ways);
            Fault::Weather { links, weather, duration }
        };
        let calm = Weather::default;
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
            | Action::RollingRestart { .. } => return Some(self.deaths(action, node)),
            Action::CrashLoop { times, after, down } => {
                let restart = down.unwrap_or_default();
                Fault::CrashLoop { node, times: *times, after: *after, restart }
            }
            Action::Pause { .. } => Fault::Pause { node, duration },
            Action::SlowCpu { factor, .. } => {
                Fault::SlowCpu { machine, factor_percent: factor.saturating_mul(100), duration }
            }
            Action::Isolate { ways, .. } => {
                Fault::Cut { links: links(machine, None, *ways), duration }
            }
            Action::Cut { symmetric, .. } => {
                let ways = if *symmetric { Ways::Both } else { Ways::Out };
                Fault::Cut { links: links(machine, to.map(|to| to.machine), ways), duration }
            }
            Action::Partition { shape, among, deal, .. } => {
                let group = self.dealt(machine, *among, *deal);
                Fault::Cut { links: fallen_apart(*shape, &group), duration }
            }
            Action::SlowLink { extra, .. } => weather(&Ways::Out, Weather::slow(*extra)),
            Action::Clog { ways, .. } => weather(ways, Weather::clog()),
            Action::ThrottleLink { ways, speed, .. } => {
                weather(ways, Weather { speed: Some(speed.0), ..calm() })
            }
            Action::LosePackets { ways, share, run, .. } => {
                weather(ways, Weather { loss_ppm: share.0, loss_run: *run, ..calm() })
            }
            Action::DuplicatePackets { ways, share, late, .. } => {
                weather(ways, Weather { duplicate_ppm: share.0, duplicate_late: *late, ..calm() })
            }
            Action::ReorderPackets { ways, share, late, .. } => {
                weather(ways, Weather { reorder_ppm: share.0, reorder_extra: *late, ..calm() })
            }
            Action::CorruptPackets { ways, share, .. } => {
                weather(ways, Weather { corrupt_ppm: share.0, ..calm() })
            }
            Action::HeavyTail { ways, share, extra, most, .. } => {
                let tail = Latency::Pareto { min: *extra, shape: TAIL, max: *most };
                weather(ways, Weather { tail_ppm: share.0, tail, ..calm() })
            }
            Action::ThrottleCard { speed, .. } => {
                Fault::SlowCard { machine, speed: speed.0, duration }
            }
            Action::BreakConnections { how, .. } => {
                return Some(self.breaks(node, to, *how));
            }
            Action::DropMessage { nth, .. } => message(nth, MessageAction::Drop)?,
            Action::DelayMessage { nth, by, .. } => message(nth, MessageAction::Delay(*by))?,
            Action::DuplicateMessage { nth, .. } => message(nth, MessageAction::Duplicate)?,
            Action::ReplayMessage { nth, after, .. } => {
                message(nth, MessageAction::Replay(*after))?
            }
            Action::CorruptMessage { nth, bit, .. } => {
                message(nth, MessageAction::Corrupt(u64::from(*bit)))?
            }
            Action::LoseReply { nth, .. } => message(nth, MessageAction::LoseReply)?,
            Action::Tamper { how, nth, position, .. } => {
                let (how, at) = (*how, u64::from(*position));
                message(nth, MessageAction::Tamper { how, at })?
            }
            Action::SlowDisk { factor, .. } => {
                Fault::SlowDisk { machine, factor: *factor, duration }
            }
            Action::ThrottleDisk { speed, .. } => {
                Fault::ThrottleDisk { machine, bytes_per_second: speed.0, duration }
            }
            Action::StallDisk { .. } => Fault::StallDisk { machine, duration },
            Action::Rot { file, bit } => {
                let (file, bit) = (u64::from(*file), u64::from(*bit));
                Fault::RotFile { machine, prefix: self.files(node), file, bit }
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
            Action::CorruptReads { count, within } => {
                disk(DiskFailure::CorruptReads, count, within)
            }
            Action::RottenReads { count, within } => disk(DiskFailure::RottenReads, count, within),
            Action::MisdirectedReads { count, within } => {
                disk(DiskFailure::MisdirectedReads, count, within)
            }
            Action::PhantomWrites { count, within } => {
                disk(DiskFailure::PhantomWrites, count, within)
            }
            Action::MisdirectedWrites { count, within } => {
                disk(DiskFailure::MisdirectedWrites, count, within)
            }
            Action::DriftClock { by: Drift(ppm), .. } => {
                Fault::DriftClock { machine, ppm: *ppm, duration }
            }
            Action::StepClock { by } => Fault::StepClock { machine, step: step(*by) },
            Action::SetClock { by } => Fault::SetClock { machine, offset: step(*by) },
            Action::FreezeClock { then, .. } => {
                Fault::FreezeClock { machine, duration, then: *then }
            }
            Action::SmearClock { by, .. } => {
                Fault::SmearClock { machine, step: step(*by), duration }
            }
            Action::StrobeClock { by, period, .. } => {
                Fault::StrobeClock { machine, delta: *by, period: *period, duration }
            }
            Action::LimitMemory { size, .. } => {
                Fault::LimitMemory { node, bytes: size.0, duration }
            }
            Action::RefuseMemory { at, count } => {
                let site = *at as u16;
                Fault::RefuseMemory { node, site, count: *count }
            }
            // They are asked of the process.
            Action::Rewind { .. } | Action::Trim { .. } => return Some(Vec::new()),
        };
        Some(vec![(Span::ZERO, fault)])
    }

    /// Deaths, and what brings the dead back.
    fn deaths(&self, action: &Action, node: NodeId) -> Steps {
        let machine = node.machine;
        let off = |machine| (Span::ZERO, Fault::CrashMachine { machine });
        let on = |down: Span| (down, Fault::StartMachine { machine });
        match action {
            Action::Crash { down } => {
                let mut steps = vec![(Span::ZERO, Fault::Crash { node })];
                // Its supervisor brings a worker back.
                if self.places.role_of(node).is_none_or(|(role, _)| role != Role::Worker) {
                    let down = down.unwrap_or(self.setup.scenario.cluster.restart_delay);
                    steps.push((down, Fault::Start { node }));
                }
                steps
            }
            Action::CrashMachine { down, leaves } => {
                let leaves =
                    leaves.map(|leaves| (Span::ZERO, Fault::NextPowerLoss { machine, leaves }));
                leaves.into_iter().chain([off(machine), on(*down)]).collect()
            }
            Action::WipeAndRejoin { down } => {
                vec![off(machine), (Span::ZERO, Fault::WipeDisk { machine }), on(*down)]
            }
            Action::PowerLoss { of, down, stagger } => {
                let Some((rack, zone)) = self.places.stands(machine) else { return Vec::new() };
                let domain = match of {
                    PowerDomain::Rack => self.places.rack(rack),
                    PowerDomain::Zone => self.places.zone(zone),
                };
                let on = Fault::StartDomain { domain, stagger: *stagger };
                vec![(Span::ZERO, Fault::CrashDomain { domain }), (*down, on)]
            }
            Action::RollingRestart { down, every } => {
                let turn = |(number, machine): (u64, MachineId)| {
                    let at = Span::nanos(every.as_nanos() * number);
                    let on = Fault::StartMachine { machine };
                    [(at, Fault::CrashMachine { machine }), (at + *down, on)]
                };
                (0..).zip(self.of_its_role(machine)).flat_map(turn).collect()
            }
            other => unreachable!("{} kills nobody at once", other.name()),
        }
    }

    /// The machines of the role that a machine has, itself first, then round the role.
    fn of_its_role(&self, machine: MachineId) -> Vec<MachineId> {
        let roles = Role::ALL.iter().map(|role| self.places.machines_of(*role));
        let mut its = roles.into_iter().find(|its| its.contains(&machine)).unwrap_or_default();
        let at = its.iter().position(|one| *one == machine).unwrap_or(0);
        its.rotate_left(at);
        its
    }

    /// The members of a group: one first, the others as they are dealt.
    fn dealt(&self, first: MachineId, among: Among, deal: u32) -> Vec<MachineId> {
        let mut group = match among.role() {
            Some(role) => self.places.machines_of(role),
            None => self.places.machines().collect(),
        };
        group.retain(|machine| *machine != first);
        let mut draw = RandomStream::new(deal.into(), &[fingerprint(b"deal")]);
        for left in (1..group.len()).rev() {
            group.swap(left, draw.below(left as u64 + 1) as usize);
        }
        group.insert(0, first);
        group
    }

    /// Connections of a process break: those with another, or all.
    fn breaks(&self, node: NodeId, to: Option<NodeId>, how: Break) -> Steps {
        let fault = |other| Fault::Break { one: Party::Node(node), other, how };
        match to {
            Some(to) => vec![(Span::ZERO, fault(Party::Node(to)))],
            None => {
                let others = self.places.others(node.machine).into_iter();
                others.map(|other| (Span::ZERO, fault(Party::Machine(other)))).collect()
            }
        }
    }

    /// How the names of the files begin that a process keeps.
    fn files(&self, node: NodeId) -> FileName {
        FileName::from(match self.places.role_of(node) {
            Some((Role::Coordinator, _)) => "coordinator/",
            Some((Role::Broker, _)) => "broker/",
            Some((Role::Store, _)) => "checkpoint/",
            Some((Role::Receiver, _)) => "receiver/",
            Some((Role::Table, _)) => "table/",
            Some((Role::Worker | Role::Supervisor, _)) => "state/",
            Some((Role::Client | Role::Operator | Role::QueryClient | Role::Writer, _)) | None => {
                ""
            }
        })
    }
}

/// The links of a machine, or those to another one.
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

/// The links that a partition cuts in a group; its first member is the one it is about.
fn fallen_apart(shape: Shape, group: &[MachineId]) -> Links {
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

/// A jump in the words of `sim`.
const fn step(SignedSpan(nanos): SignedSpan) -> ClockStep {
    let span = Span::nanos(nanos.unsigned_abs());
    if nanos < 0 { ClockStep::Back(span) } else { ClockStep::Forward(span) }
}
