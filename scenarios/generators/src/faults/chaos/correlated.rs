//! Correlated failures: attrition of machines, bursts, cascades, swizzled cuts, rolling restarts.
//!
//! A template is an action with ranges for its parameters, and a target. The window is the time in
//! which faults may be injected. Each random value comes from a stream with its own name, so it
//! does not depend on the others.

use stormglass_format::plan::{PlannedFault, Trigger};
use stormglass_format::scenario::{Action, ActionKind, Role, Target, Ways};
use stormglass_sim::draw::{Draw, Rng};
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::{Between, Share};

use super::fault_window::FaultWindow;
use super::repertoire::templates;
use super::template::FaultTemplate;
use crate::faults::keyed_rng::KeyedRng;

/// Role whose machines lose power, the minimum number that stay up, and the downtime of each.
pub(super) struct AttritionLimits {
    pub(super) role: Role,
    pub(super) min_up: u32,
    pub(super) down: Between<Span>,
}

/// Generates power losses of the machines of a role, one after the other, at growing intervals.
/// `kill` is their number, `live` the mean time before the first, and `backoff` the share by which
/// that mean grows each time.
pub(super) fn attrition(
    window: &FaultWindow<'_>,
    rng: &KeyedRng,
    limits: &AttritionLimits,
    kill: &Between<u32>,
    live: Span,
    backoff: Share,
) -> Vec<PlannedFault> {
    let members = window.members(&Target::Any(limits.role));
    let machine = |target: &Target| match target {
        Target::Member(role, number) => window.scenario.cluster.machine_of(*role, *number).1,
        Target::Service(..) => members.iter().take_while(|other| *other != target).count() as u32,
        _ => 1,
    };
    let machines = window.scenario.cluster.machine_count(limits.role);
    let (mut faults, mut down_machines) = (Vec::new(), Vec::<(Instant, u32)>::new());
    let (mut at, mut mean_gap) = (window.start, live);
    for number in 0..rng.sample("kill", kill) {
        let keyed = rng.child(number.into());
        at += keyed.stream("live").exponential(mean_gap);
        mean_gap += mean_gap.scale(backoff.0.into(), 1_000_000);
        let Some(target) = keyed.choose("victim", &members).cloned() else { break };
        let action = Action::CrashMachine { down: limits.down, leaves: None };
        let Some(fault) = window.fault_at(&FaultTemplate { action, target }, at, &keyed) else {
            continue;
        };
        let Trigger::At(when) = fault.trigger else { continue };
        // Keep only the machines that are still down at that time.
        down_machines.retain(|(until, _)| *until > when);
        let victim_machine = machine(&fault.target);
        let others_down =
            down_machines.iter().filter(|(_, machine)| *machine != victim_machine).count() as u32;
        let is_moved_earlier = when < at;
        // Skip a fault that leaves too few machines up, or a later one that had to be moved
        // earlier.
        if others_down + 1 + limits.min_up > machines || is_moved_earlier && number > 0 {
            continue;
        }
        let until = when + fault.action.duration().copied().unwrap_or_default();
        down_machines.push((until, victim_machine));
        faults.push(fault);
    }
    faults
}

/// Generates bursts: several faults on one process at nearly the same time.
pub(super) fn bursts(
    window: &FaultWindow<'_>,
    rng: &KeyedRng,
    mean: Span,
    faults: &Between<u32>,
    within: Span,
) -> Vec<PlannedFault> {
    let processes = window.all_processes();
    let burst = |(at, keyed): (Instant, KeyedRng)| {
        let candidates = keyed
            .choose("place", &processes)
            .map_or(Vec::new(), |place| templates_for(window, place));
        let nth_fault = |number: u32| {
            let keyed = keyed.child(number.into());
            let after = Span::nanos(keyed.stream("after").between(0, within.as_nanos()));
            window.fault_at(keyed.choose("strain", &candidates)?, at + after, &keyed)
        };
        (0..keyed.sample("faults", faults)).filter_map(nth_fault).collect::<Vec<_>>()
    };
    window.poisson(mean, rng).into_iter().flat_map(burst).collect()
}

const MAX_CASCADE: u32 = 8;

/// Generates cascades: each fault may spread to another process of the same role.
pub(super) fn cascades(
    window: &FaultWindow<'_>,
    rng: &KeyedRng,
    mean: Span,
    spread: Share,
    within: Span,
) -> Vec<PlannedFault> {
    let processes = window.all_processes();
    let mut faults = Vec::new();
    for (first, keyed) in window.poisson(mean, rng) {
        let Some(origin) = keyed.choose("place", &processes) else { break };
        let is_peer = |other: &&Target| other.kind() == origin.kind();
        let peers: Vec<Target> = processes.iter().filter(is_peer).cloned().collect();
        let (mut at, mut victim) = (first, origin.clone());
        for number in 0..MAX_CASCADE {
            let rng = keyed.child(number.into());
            let candidates = templates_for(window, &victim);
            let Some(template) = rng.choose("strain", &candidates) else { break };
            faults.extend(window.fault_at(template, at, &rng));
            at += Span::nanos(rng.stream("after").between(0, within.as_nanos()));
            if at > window.end || !rng.random_bool("spread", spread.0) {
                break;
            }
            let others: Vec<Target> =
                peers.iter().filter(|peer| **peer != victim).cloned().collect();
            victim = rng.choose("next", &others).cloned().unwrap_or(victim);
        }
    }
    faults
}

/// Returns the templates of all faults of one process, its machine and its links.
fn templates_for(window: &FaultWindow<'_>, process: &Target) -> Vec<FaultTemplate> {
    let applies = |target: &Target| match (target, process) {
        (Target::Any(role), Target::Any(other) | Target::Member(other, _)) => role == other,
        (Target::Any(Role::Service), Target::Service(..)) => true,
        // Faults of the leader apply to any coordinator.
        (Target::Leader, place) => place.is_coordinator(),
        _ => false,
    };
    let every_template = ActionKind::ALL.iter().flat_map(|kind| templates(*kind, window));
    let applicable = every_template.filter(|template| applies(&template.target));
    applicable.map(|template| FaultTemplate { target: process.clone(), ..template }).collect()
}

/// Isolates a random share of the machines. Each isolation starts in the first half of a period and
/// ends in its second half.
pub(super) fn swizzle(
    fault_window: &FaultWindow<'_>,
    rng: &KeyedRng,
    share: Share,
    length_range: &Between<Span>,
) -> Vec<PlannedFault> {
    let length = rng.sample("window", length_range).min(fault_window.length());
    let latest = fault_window.length() - length;
    let begins =
        fault_window.start + Span::nanos(rng.stream("begins").between(0, latest.as_nanos()));
    let half = length.as_nanos() / 2;
    let isolate = |target: Target| {
        let keyed = rng.named(&target.to_string());
        if target.role() == Some(Role::Supervisor) || !keyed.random_bool("there", share.0) {
            return None;
        }
        let from = begins + Span::nanos(keyed.stream("from").between(0, half));
        let to = begins + Span::nanos(half + keyed.stream("to").between(0, half));
        let duration = Between::just(to.since(from).max(Span::millis(1)));
        let action = Action::Isolate { duration, ways: Ways::Both };
        fault_window.fault_at(&FaultTemplate { action, target }, from, &keyed)
    };
    fault_window.all_processes().into_iter().filter_map(isolate).collect()
}

/// Crashes every process of a role once, one after the other, in random order.
pub(super) fn rolling(
    window: &FaultWindow<'_>,
    rng: &KeyedRng,
    role: Role,
    down: &Between<Span>,
    every: &Between<Span>,
) -> Vec<PlannedFault> {
    let mut members = window.members(&Target::Any(role));
    members.sort_by_key(|member| rng.named(&member.to_string()).stream("order").next_u64());
    let every = rng.sample("every", every);
    let round = every * (members.len() as u64).saturating_sub(1);
    let latest = window.length() - round.min(window.length());
    let begins = window.start + Span::nanos(rng.stream("begins").between(0, latest.as_nanos()));
    let crash = |(number, target): (u64, Target)| {
        let keyed = rng.named(&target.to_string());
        let down = (role != Role::Worker).then_some(*down);
        let template = FaultTemplate { action: Action::Crash { down }, target };
        window.fault_at(&template, begins + every * number, &keyed)
    };
    (0..).zip(members).filter_map(crash).collect()
}
