//! Swarm testing after Groce and others (ISSTA 2012): each seed has only some kinds of faults. A
//! kind that is missing cannot hide the bugs that it would prevent.

use stormglass_sim::draw::Draw;

use super::moments::{self, in_storm};
use super::repertoire::templates;
use super::storm::Storm;
use super::template::FaultTemplate;
use crate::generate::draws::Keyed;
use crate::plan::PlannedFault;
use crate::scenario::{ActionKind, OnSpec, TriggerEvent};
use crate::units::{Between, Pick, Quantum, Share, Stated};

/// Share of the templates of a kind that a seed has, if it has the kind.
const HALF: u32 = 500_000;

pub(super) fn faults(
    storm: &Storm<'_>,
    keyed: &Keyed,
    kinds: &Between<Share>,
    each: &Between<u32>,
    triggered: Share,
) -> Vec<PlannedFault> {
    let share = keyed.draw("share").between(kinds.min.0.into(), kinds.max.0.into()) as u32;
    let all = ActionKind::ALL.iter().map(|kind| (kind.name(), templates(*kind, storm)));
    let can = all.filter(|(_, templates)| !templates.is_empty());
    let kinds = can.map(|(name, templates)| (name.to_string(), templates)).collect();
    let there = keyed.some_of(kinds, share).into_iter();
    there
        .flat_map(|(keyed, templates)| of_kind(storm, &keyed, templates, each, triggered))
        .collect()
}

/// All faults of one kind.
fn of_kind(
    storm: &Storm<'_>,
    keyed: &Keyed,
    templates: Vec<FaultTemplate>,
    each: &Between<u32>,
    triggered: Share,
) -> Vec<PlannedFault> {
    let templates = templates.into_iter().map(|template| (template.name(), template)).collect();
    let strong = |(keyed, template): (Keyed, FaultTemplate)| {
        let action = template.action.map(None, &mut Narrow(&keyed));
        FaultTemplate { action, ..template }
    };
    let templates: Vec<FaultTemplate> =
        keyed.some_of(templates, HALF).into_iter().map(strong).collect();
    let waits = keyed.is_in("triggered", triggered.0);
    let event = what(storm, keyed);
    let one = |number: u32| {
        let keyed = keyed.named("number").of(number.into());
        let template = keyed.one_of("strain", &templates)?;
        // The first one never waits, because the event may never occur.
        match event.filter(|_| waits && number > 0) {
            Some(event) => {
                let on = in_storm(event, storm.scenario);
                Some(storm.on(&aim(template, &on, &keyed), on, &keyed))
            }
            None => storm.sometime(template, &keyed),
        }
    };
    (0..keyed.quantity("each", each)).filter_map(one).collect()
}

/// The event or phase that a kind waits for.
fn what(storm: &Storm<'_>, keyed: &Keyed) -> Option<TriggerEvent> {
    if keyed.is_in("phase", HALF) {
        let phases = moments::phases(storm.scenario);
        return keyed.one_of("event", &phases).copied().map(TriggerEvent::Entered);
    }
    let events = moments::events(storm.scenario);
    keyed.one_of("event", &events).copied().map(TriggerEvent::Seen)
}

/// Aims half of the triggered faults at the process that makes the event or has a role in the
/// phase, if the template allows it.
fn aim(template: &FaultTemplate, on: &OnSpec, keyed: &Keyed) -> FaultTemplate {
    let Some(role) = template.target.role().filter(|_| keyed.is_in("it", HALF)) else {
        return template.clone();
    };
    let target = moments::involved(on).into_iter().find(|(of, _)| *of == role).map(|(_, it)| it);
    match target.filter(|target| template.is_on(role, target)) {
        Some(target) => FaultTemplate { target, ..template.clone() },
        None => template.clone(),
    }
}

/// Narrows the range of each quantity for a seed, to between an eighth and all of it.
struct Narrow<'a>(&'a Keyed);

impl Pick<Stated, Stated> for Narrow<'_> {
    fn pick<T: Quantum>(&mut self, key: &'static str, from: &Between<T>) -> Between<T> {
        let (min, max) = (from.min.word(), from.max.word());
        let keyed = self.0.named(key);
        let width = (max - min) >> keyed.draw("width").below(4);
        let low = keyed.draw("low").between(min, max - width);
        Between { min: T::of_word(low), max: T::of_word(low + width) }
    }
}
