//! Swarm testing (Groce et al., ISSTA 2012): each seed enables only some kinds of faults. An
//! omitted kind cannot mask the bugs that it would prevent.

use stormglass_format::plan::PlannedFault;
use stormglass_format::scenario::{ActionKind, EventTriggerSpec, TriggerEvent};
use stormglass_format::units::{Pick, Quantum, Stated};
use stormglass_sim::draw::Draw;
use stormglass_sim::units::{Between, Share};

use super::fault_window::FaultWindow;
use super::repertoire::templates;
use super::template::FaultTemplate;
use super::trigger_points::{self, random_trigger};
use crate::faults::keyed_rng::KeyedRng;

/// Probability of 50 %, in parts per million.
const HALF: u32 = 500_000;

/// Draws the faults of one run. `kinds` is the share of the fault kinds to enable, `each` the
/// number of faults per kind, and `triggered` the probability that a kind waits for an event
/// instead of a time.
pub(super) fn faults(
    window: &FaultWindow<'_>,
    rng: &KeyedRng,
    kinds: &Between<Share>,
    each: &Between<u32>,
    triggered: Share,
) -> Vec<PlannedFault> {
    let share = rng.stream("share").between(kinds.min.0.into(), kinds.max.0.into()) as u32;
    let templates_by_kind =
        ActionKind::ALL.iter().map(|kind| (kind.name(), templates(*kind, window)));
    let available = templates_by_kind.filter(|(_, templates)| !templates.is_empty());
    let kinds = available.map(|(name, templates)| (name.to_string(), templates)).collect();
    let enabled = rng.choose_subset(kinds, share).into_iter();
    enabled
        .flat_map(|(rng, templates)| faults_of_kind(window, &rng, templates, each, triggered))
        .collect()
}

/// Draws the faults of one enabled kind from a random subset of its templates. A template is a
/// target and an action whose quantities are still ranges.
fn faults_of_kind(
    window: &FaultWindow<'_>,
    rng: &KeyedRng,
    templates: Vec<FaultTemplate>,
    each: &Between<u32>,
    triggered: Share,
) -> Vec<PlannedFault> {
    let templates = templates.into_iter().map(|template| (template.name(), template)).collect();
    let narrowed = |(keyed, template): (KeyedRng, FaultTemplate)| {
        let action = template.action.map(None, &mut RangeNarrower(&keyed));
        FaultTemplate { action, ..template }
    };
    let templates: Vec<FaultTemplate> =
        rng.choose_subset(templates, HALF).into_iter().map(narrowed).collect();
    let is_triggered = rng.random_bool("triggered", triggered.0);
    let event = trigger_event(window, rng);
    let nth_fault = |number: u32| {
        let keyed = rng.named("number").child(number.into());
        let template = keyed.choose("strain", &templates)?;
        // The first fault is always timed, because the event may never occur.
        match event.filter(|_| is_triggered && number > 0) {
            Some(event) => {
                let on = random_trigger(event, window.scenario);
                Some(window.fault_on(&retarget(template, &on, &keyed), on, &keyed))
            }
            None => window.fault_at_random(template, &keyed),
        }
    };
    (0..rng.sample("each", each)).filter_map(nth_fault).collect()
}

/// Draws the event or phase that triggers the faults of a kind.
fn trigger_event(window: &FaultWindow<'_>, rng: &KeyedRng) -> Option<TriggerEvent> {
    if rng.random_bool("phase", HALF) {
        let phases = trigger_points::phases(window.scenario);
        return rng.choose("event", &phases).copied().map(TriggerEvent::Entered);
    }
    let events = trigger_points::events(window.scenario);
    rng.choose("event", &events).copied().map(TriggerEvent::Observed)
}

/// Retargets half of the triggered faults at the process that reports the event or participates in
/// the phase, if the template allows it.
fn retarget(template: &FaultTemplate, on: &EventTriggerSpec, rng: &KeyedRng) -> FaultTemplate {
    let Some(role) = template.target.role().filter(|_| rng.random_bool("it", HALF)) else {
        return template.clone();
    };
    match trigger_points::participants(on).into_iter().find(|(other, _)| *other == role) {
        Some((_, target)) if template.applies_to(role, &target) => {
            FaultTemplate { target, ..template.clone() }
        }
        _ => template.clone(),
    }
}

/// Visitor that narrows the range of each quantity for a seed, to between 1/8 and all of its width.
struct RangeNarrower<'a>(&'a KeyedRng);

impl Pick<Stated, Stated> for RangeNarrower<'_> {
    fn pick<T: Quantum>(&mut self, key: &'static str, from: &Between<T>) -> Between<T> {
        let (min, max) = (from.min.word(), from.max.word());
        let rng = self.0.named(key);
        let width = (max - min) >> rng.stream("width").below(4);
        let low = rng.stream("low").between(min, max - width);
        Between { min: T::of_word(low), max: T::of_word(low + width) }
    }
}
