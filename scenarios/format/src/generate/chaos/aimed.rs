//! Systematic faults: every action on every role in every phase, and on the process that makes each
//! event. Neighbouring seeds enumerate all combinations.

use stormglass_sim::draw::Draw;
use stormglass_sim::time::{Instant, Span};

use super::moments::{self, aimed, in_storm};
use super::repertoire::templates;
use super::storm::Storm;
use super::template::FaultTemplate;
use crate::generate::draws::Keyed;
use crate::plan::PlannedFault;
use crate::scenario::{ActionKind, OnSpec, ProtocolRole, Role, Target, Time, TriggerEvent};
use crate::units::Between;

/// Mean time until the first failure, for phases that need one.
const OPENING: Span = Span::secs(2);

/// One combination: a trigger and a fault.
#[derive(Clone, Debug)]
pub(super) struct Aim {
    pub(super) on: OnSpec,
    pub(super) template: FaultTemplate,
}

impl Aim {
    /// Identifies it.
    pub(super) fn name(&self) -> String {
        format!("{} {}", self.on.word(), self.template.name())
    }
}

pub(super) fn faults(storm: &Storm<'_>, keyed: &Keyed, seed: u64) -> Vec<PlannedFault> {
    let all = aims(storm);
    let size = all.len() as u64;
    let (round, place) = (seed / size, u128::from(seed % size) * u128::from(stride(size)));
    let aim = &all[(place % u128::from(size)) as usize];
    // The draws do not depend on the other combinations.
    let keyed = keyed.named(&aim.name()).of(round);
    let opening = keyed.named("opening");
    let at = storm.begins + opening.draw("after").exponential(OPENING);
    let first = moments::opening(storm, aim.on.event, at, &opening);
    let mut on = aim.on.clone();
    if let Some(at) = first.as_ref().and_then(PlannedFault::at) {
        // The trigger waits for the consequences of this failure.
        on.since = Some(Time::At(Between::just(at.since(Instant::ZERO))));
    }
    first.into_iter().chain([storm.on(&aim.template, on, &keyed)]).collect()
}

/// Distance between the combinations of two consecutive seeds. It is coprime to their number, so
/// that all are reached, and near the golden section, so that few seeds in a row cover all kinds.
fn stride(size: u64) -> u64 {
    let prime = |stride: &u64| {
        let (mut a, mut b) = (*stride, size);
        while b > 0 {
            (a, b) = (b, a % b);
        }
        a == 1
    };
    (size * 618 / 1_000..=size + 1).find(prime).unwrap_or(1)
}

/// All combinations.
pub(super) fn aims(storm: &Storm<'_>) -> Vec<Aim> {
    let of_kind = |kind: &ActionKind| templates(*kind, storm);
    let templates: Vec<FaultTemplate> = ActionKind::ALL.iter().flat_map(of_kind).collect();
    let mut all: Vec<Aim> = Vec::new();
    let mut add = |on: OnSpec, target: &Target, role: Role| {
        let trigger = storm.trigger(&on);
        // Two roles may mean the same process.
        let same = all.iter().rposition(|aim| aim.on.word() != on.word()).map_or(0, |at| at + 1);
        for template in templates.iter().filter(|template| template.is_on(role, target)) {
            let template = FaultTemplate { target: target.clone(), ..template.clone() };
            let is_known = all[same..].iter().any(|aim| aim.template == template);
            if !is_known && template.is_affordable(storm.scenario, trigger.clone()) {
                all.push(Aim { on: on.clone(), template });
            }
        }
    };
    for phase in moments::phases(storm.scenario) {
        for part in ProtocolRole::ALL {
            let Some((on, target)) = aimed(phase, *part) else { continue };
            let Some(role) = target.role() else { continue };
            let exists = role.is_of_cluster() && storm.scenario.cluster.members(role) > 0;
            let follows = matches!(target, Target::Follower(_));
            if exists && (!follows || storm.scenario.cluster.coordinators.min > 1) {
                add(on, &target, role);
            }
        }
    }
    for event in moments::events(storm.scenario) {
        let on = in_storm(TriggerEvent::Seen(event), storm.scenario);
        let role = on.role();
        add(on, &Target::It, role);
    }
    all
}
