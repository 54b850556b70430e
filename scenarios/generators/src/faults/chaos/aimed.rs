//! Systematic faults: every action on every role in every phase, and on the process that reports
//! each event. Consecutive seeds enumerate all combinations.
//!
//! A template is an action with ranges for its parameters, and a target. The window is the time in
//! which faults may be injected.

use stormglass_format::plan::PlannedFault;
use stormglass_format::scenario::{
    ActionKind, EventTriggerSpec, ProtocolRole, Role, Target, Time, TriggerEvent,
};
use stormglass_sim::draw::Draw;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Between;

use super::fault_window::FaultWindow;
use super::repertoire::templates;
use super::template::FaultTemplate;
use super::trigger_points::{self, phase_trigger, random_trigger};
use crate::faults::keyed_rng::KeyedRng;

/// Mean time until the first failure, for phases that need one.
const FIRST_FAILURE_MEAN: Span = Span::secs(2);

/// A trigger combined with a fault template.
#[derive(Clone, Debug)]
pub(super) struct Combination {
    pub(super) on: EventTriggerSpec,
    pub(super) template: FaultTemplate,
}

impl Combination {
    /// Returns a name that is unique among the combinations.
    pub(super) fn name(&self) -> String {
        format!("{} {}", self.on.event_name(), self.template.name())
    }
}

/// Returns the fault of this seed's combination, after a crash if its trigger needs one to occur.
pub(super) fn faults(window: &FaultWindow<'_>, rng: &KeyedRng, seed: u64) -> Vec<PlannedFault> {
    let candidates = combinations(window);
    let size = candidates.len() as u64;
    let (round, position) = (seed / size, u128::from(seed % size) * u128::from(stride(size)));
    let combination = &candidates[(position % u128::from(size)) as usize];
    // Key by name, so the random values do not depend on the other combinations.
    let keyed = rng.named(&combination.name()).child(round);
    let failure_rng = keyed.named("opening");
    let at = window.start + failure_rng.stream("after").exponential(FIRST_FAILURE_MEAN);
    let first_failure =
        trigger_points::prerequisite_crash(window, combination.on.event, at, &failure_rng);
    let mut on = combination.on.clone();
    if let Some(at) = first_failure.as_ref().and_then(PlannedFault::at) {
        // The trigger waits for the consequences of this failure.
        on.since = Some(Time::At(Between::just(at.since(Instant::ZERO))));
    }
    first_failure.into_iter().chain([window.fault_on(&combination.template, on, &keyed)]).collect()
}

/// Returns the index distance between the combinations of consecutive seeds. The stride is coprime
/// to `size`, so every combination is reached. It is also close to `size` divided by the golden
/// ratio, so a few consecutive seeds cover all kinds.
fn stride(size: u64) -> u64 {
    let is_coprime = |stride: &u64| {
        let (mut a, mut b) = (*stride, size);
        while b > 0 {
            (a, b) = (b, a % b);
        }
        a == 1
    };
    (size * 618 / 1_000..=size + 1).find(is_coprime).unwrap_or(1)
}

/// Returns all combinations that stay within the fault budget.
pub(super) fn combinations(window: &FaultWindow<'_>) -> Vec<Combination> {
    let of_kind = |kind: &ActionKind| templates(*kind, window);
    let templates: Vec<FaultTemplate> = ActionKind::ALL.iter().flat_map(of_kind).collect();
    let mut combinations: Vec<Combination> = Vec::new();
    let mut add = |on: EventTriggerSpec, target: &Target, role: Role| {
        let trigger = window.placeholder_trigger(&on);
        // Two protocol roles may resolve to the same process.
        let trigger_start = combinations
            .iter()
            .rposition(|known| known.on.event_name() != on.event_name())
            .map_or(0, |at| at + 1);
        for template in templates.iter().filter(|template| template.applies_to(role, target)) {
            let template = FaultTemplate { target: target.clone(), ..template.clone() };
            let is_duplicate =
                combinations[trigger_start..].iter().any(|known| known.template == template);
            if !is_duplicate && template.fits_budget(window.scenario, trigger.clone()) {
                combinations.push(Combination { on: on.clone(), template });
            }
        }
    };
    for phase in trigger_points::phases(window.scenario) {
        for protocol_role in ProtocolRole::ALL {
            let Some((on, target)) = phase_trigger(phase, *protocol_role) else { continue };
            let Some(role) = target.role() else { continue };
            let exists = role.is_in_cluster() && window.scenario.cluster.members(role) > 0;
            let is_follower = matches!(target, Target::Follower(_));
            if exists && (!is_follower || window.scenario.cluster.coordinators.min > 1) {
                // Named services are involved in the same phases as the sink system.
                if role == Role::SinkSystem && window.scenario.cluster.members(Role::Service) > 0 {
                    add(on.clone(), &Target::Any(Role::Service), Role::Service);
                }
                add(on, &target, role);
            }
        }
    }
    for event in trigger_points::events(window.scenario) {
        let on = random_trigger(TriggerEvent::Observed(event), window.scenario);
        let role = on.role();
        add(on, &Target::Reporter, role);
    }
    combinations
}
