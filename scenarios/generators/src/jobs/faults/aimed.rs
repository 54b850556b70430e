//! Aims faults at the systems of a job: one or two at a step of a protocol.

use std::collections::BTreeMap;
use std::iter::repeat_n;
use std::sync::Arc;

use stormglass_format::scenario::{
    ActionKind, ActionSpec, EventTriggerSpec, FaultSpec, Role, Scenario, Scope, Target, Time,
    TriggerSpec, Ways,
};

use super::actions::{Aim, CRASHES, FaultDraft, OUTAGES, Outages, SECONDS};
use super::systems::{JobSystems, System};
use crate::jobs::draft::{Draft, Weighted};

/// Makes sure that a validated job has a fault that takes effect. A system may never take a step.
pub(in super::super) fn add_certain_crash(draft: &mut Draft<'_>) {
    let (scenario, systems) = inspect(draft);
    if !scenario.faults.iter().any(is_certain_crash) {
        let job = &mut FaultDraft::new(draft, &scenario);
        let service = draw_service(job, &systems, "system that crashes at any time");
        job.inject_outage(CRASHES, &Aim::new(Time::Storm, &service.any));
    }
}

/// Adds the faults. The budget depends on the other settings, which must be final and validated.
pub(in super::super) fn draw(draft: &mut Draft<'_>) {
    let (scenario, systems) = inspect(draft);
    let job = &mut FaultDraft::new(draft, &scenario);
    let services = if job.may_restart { 2 } else { 3 };
    for _ in 0..services {
        let service = draw_service(job, &systems, "system");
        interrupt(job, service, "fault of a service");
    }
    if job.may_restart && job.draft.between(0, 3) > 0 {
        interrupt(job, &systems.workers, "fault of a worker");
    }
    if job.draft.between(0, 1) == 0 {
        interrupt(job, &systems.coordinators, "fault of a coordinator");
    }
    for kinds in action_families().values() {
        if job.draft.between(0, 2) == 0 {
            inject_one_of(job, kinds, &systems);
        }
    }
}

fn inspect(draft: &Draft<'_>) -> (Arc<Scenario>, JobSystems) {
    let validated = draft.scenario.as_ref().zip(draft.topology.as_ref());
    let (scenario, topology) = validated.expect("the job is validated");
    (Arc::clone(scenario), JobSystems::new(scenario, topology))
}

fn is_certain_crash(fault: &FaultSpec) -> bool {
    matches!(fault.when, TriggerSpec::At(_))
        && fault.action.kind().kills()
        && fault.chance == FaultSpec::CERTAIN
        && fault.poisson.is_none()
}

fn draw_service<'s>(
    job: &mut FaultDraft<'_, '_>,
    systems: &'s JobSystems,
    dimension: &'static str,
) -> &'s System {
    let services = systems.services.iter();
    let all = Vec::from_iter(services.map(|service| (service.name, service.weight, service)));
    if all.is_empty() { &systems.coordinators } else { job.draw_namesake(dimension, &all) }
}

/// Adds one or more faults that begin at a step of a system.
type Pattern = fn(&mut FaultDraft<'_, '_>, &System, &EventTriggerSpec);

fn interrupt(job: &mut FaultDraft<'_, '_>, system: &System, dimension: &'static str) {
    let usual: [Weighted<Pattern>; 6] = [
        ("alone", 2, alone),
        ("at several steps", 2, at_several_steps),
        ("again in the recovery", 3, again_in_recovery),
        ("with a peer", 2, with_peer),
        ("then a peer", 1, then_peer),
        ("lost replies", 2, lose_replies),
    ];
    let mut patterns = usual.to_vec();
    if system.members.len() > 1 {
        patterns.push(("two members", 4, two_members));
    }
    let pattern = job.draft.weighted(dimension, &patterns);
    let on = job.draw_step(system);
    pattern(job, system, &on);
}

fn alone(job: &mut FaultDraft<'_, '_>, system: &System, on: &EventTriggerSpec) {
    let aim = job.aim_at_actor(system, on);
    job.inject_outage(OUTAGES, &aim);
}

fn crash(job: &mut FaultDraft<'_, '_>, system: &System, on: &EventTriggerSpec) {
    let aim = job.aim_at_actor(system, on);
    job.inject_outage(CRASHES, &aim);
}

fn at_several_steps(job: &mut FaultDraft<'_, '_>, system: &System, on: &EventTriggerSpec) {
    alone(job, system, on);
    for _ in 0..2 {
        let other = job.draw_routine_step(system);
        crash(job, system, &other);
    }
}

fn again_in_recovery(job: &mut FaultDraft<'_, '_>, system: &System, on: &EventTriggerSpec) {
    crash(job, system, on);
    let in_recovery = job.draw_recovery_step(system, on);
    alone(job, system, &in_recovery);
}

fn with_peer(job: &mut FaultDraft<'_, '_>, system: &System, on: &EventTriggerSpec) {
    alone(job, system, on);
    let peer = draw_peer(job, system);
    job.inject_outage(OUTAGES, &Aim::new(on.clone(), peer));
}

/// The peer restarts, and relies on what the first fault has left.
fn then_peer(job: &mut FaultDraft<'_, '_>, system: &System, on: &EventTriggerSpec) {
    alone(job, system, on);
    let (later, peer) = (job.draw_next_message(on, &system.any, 10), draw_peer(job, system));
    job.inject_outage(CRASHES, &Aim::new(later, peer));
}

fn draw_peer<'s>(job: &mut FaultDraft<'_, '_>, system: &'s System) -> &'s Target {
    let peers = Vec::from_iter(system.peers.iter().filter(|peer| job.may_harm(peer)));
    peers[job.draft.between(1, peers.len() as u64) as usize - 1]
}

/// A process executes requests while its replies are held back. Then its connections end, so that
/// nothing is sent again.
fn lose_replies(job: &mut FaultDraft<'_, '_>, system: &System, on: &EventTriggerSpec) {
    const ENDS: &Outages = &[(ActionKind::BreakConnections, 1), (ActionKind::CrashMachine, 1)];
    let member = job.draft.pick(&system.members);
    let hold_back = ActionSpec::Isolate { ways: Ways::Out, lasting: SECONDS };
    job.inject(hold_back, &Aim::new(on.clone(), member));
    let replied = job.draw_next_message(on, member, 4);
    job.inject_outage(ENDS, &Aim::new(replied, member));
}

/// The second fault hits a member that is still active.
fn two_members(job: &mut FaultDraft<'_, '_>, system: &System, on: &EventTriggerSpec) {
    alone(job, system, on);
    let later = job.draw_next_message(on, &system.any, 20);
    alone(job, system, &later);
}

/// Actions of which a job draws at most one, besides its outages.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Family {
    DataLoss,
    Processes,
    Links,
    Messages,
    Disks,
    Clocks,
}

fn action_families() -> BTreeMap<Family, Vec<ActionKind>> {
    let mut families: BTreeMap<Family, Vec<ActionKind>> = BTreeMap::new();
    for kind in ActionKind::ALL {
        let family = match kind.entry().scope {
            _ if kind.harm().destroys() => Family::DataLoss,
            Scope::Process | Scope::Machine | Scope::Domain | Scope::Role => Family::Processes,
            Scope::Links | Scope::Link | Scope::Group => Family::Links,
            Scope::Message => Family::Messages,
            Scope::Disk | Scope::Files => Family::Disks,
            Scope::Clock => Family::Clocks,
        };
        families.entry(family).or_default().push(*kind);
    }
    families
}

#[derive(Clone, Copy)]
struct Victim<'s> {
    system: &'s System,
    member: &'s Target,
}

/// Adds one of these actions, at a step of a system that must survive it.
fn inject_one_of(job: &mut FaultDraft<'_, '_>, kinds: &[ActionKind], systems: &JobSystems) {
    let all =
        systems.all().map(|system| Victim { system, member: job.draft.pick(&system.members) });
    let mut victims = Vec::from_iter(all);
    let mut fits = |kind: ActionKind, victim: &Victim<'_>| {
        job.can_inject(kind, &Aim::new(Time::Storm, victim.member))
    };
    let possible = kinds.iter().filter(|kind| victims.iter().any(|victim| fits(**kind, victim)));
    let kinds = Vec::from_iter(possible.map(|kind| (kind.name(), 1, *kind)));
    if kinds.is_empty() {
        return;
    }
    let kind = job.draft.weighted("action", &kinds);
    victims.retain(|victim| job.can_inject(kind, &Aim::new(Time::Storm, victim.member)));
    let victim = draw_victim(job, kind, &victims);
    let on = job.draw_routine_step(victim.system);
    let action = job.draw_action(kind, &Aim::new(Time::Storm, victim.member));
    job.inject(action, &Aim::new(on.clone(), victim.member));
    if kind.entry().scope == Scope::Files {
        read_files_again(job, victim, &on);
    }
}

fn draw_victim<'s>(
    job: &mut FaultDraft<'_, '_>,
    kind: ActionKind,
    victims: &[Victim<'s>],
) -> Victim<'s> {
    let hits_data = kind.entry().scope == Scope::Files || kind.harm().destroys();
    let weight = |victim: &Victim<'_>| if hits_data { victim.system.weight as usize } else { 1 };
    let tickets = victims.iter().flat_map(|victim| repeat_n(*victim, weight(victim)));
    *job.draft.pick(&Vec::from_iter(tickets))
}

/// Restarts a process that reads the files of the victim, because damage shows only then.
fn read_files_again(job: &mut FaultDraft<'_, '_>, victim: Victim<'_>, on: &EventTriggerSpec) {
    let later = job.draw_next_message(on, victim.member, 10);
    let restores = victim.system.role == Role::Store && job.may_restart;
    let reader = match restores && job.draft.between(0, 2) > 0 {
        true => Target::Any(Role::Worker),
        false => victim.member.clone(),
    };
    job.inject_outage(CRASHES, &Aim::new(later, &reader));
}
