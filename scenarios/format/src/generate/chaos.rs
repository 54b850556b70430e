//! Random generators of faults. They know every way to inject a fault (`repertoire`) and no planted
//! bug, and they make ordinary faults.
//!
//! Every draw depends on the seed, the generator, the kind of fault and its number alone: adding or
//! removing a kind changes no other. Faults with a time start and heal while faults are injected. A
//! fault that would exceed the budget is omitted.
//!
//! In reading order: `template` (an action with ranges and its target), `storm` (the time of
//! faults), `repertoire` (all templates), `moments` (events and phases to wait for), then the
//! generators: `steady`, `correlated` (attrition, bursts, cascades, swizzled cuts, rolling
//! restarts), `handover`, `swarm` and `aimed`.

use stormglass_sim::time::{Instant, Span};

use super::draws::Keyed;
use crate::budget;
use crate::plan::Plan;
use crate::scenario::{ChaosSpec, Generator, Scenario};

mod aimed;
mod correlated;
mod handover;
mod moments;
mod repertoire;
mod steady;
mod storm;
mod swarm;
mod template;
#[cfg(test)]
mod tests;

pub use moments::{Need, aimed};
use storm::Storm;

/// Adds the faults of a generator to a plan. `keyed` are the draws of this generator.
pub(super) fn add(
    scenario: &Scenario,
    spec: &ChaosSpec,
    keyed: &Keyed,
    duration: Span,
    plan: &mut Plan,
) {
    if !keyed.is_in("chance", spec.chance.0) {
        return;
    }
    let storm = Storm::new(scenario, duration);
    let mut faults = match &spec.generator {
        Generator::Steady { mean } => steady::faults(&storm, keyed, mean),
        Generator::Attrition { who, kill, leave, down, live, backoff } => {
            let toll = correlated::Toll { who: *who, leave: *leave, down: *down };
            correlated::attrition(&storm, keyed, &toll, kill, *live, *backoff)
        }
        Generator::Burst { mean, faults, within } => {
            correlated::bursts(&storm, keyed, *mean, faults, *within)
        }
        Generator::Cascade { mean, spread, within } => {
            correlated::cascades(&storm, keyed, *mean, *spread, *within)
        }
        Generator::Swizzle { share, window } => correlated::swizzle(&storm, keyed, *share, window),
        Generator::Rolling { who, down, every } => {
            correlated::rolling(&storm, keyed, *who, down, every)
        }
        Generator::Handover { times } => handover::faults(&storm, keyed, times, &plan.operations),
        Generator::Swarm { kinds, each, triggered } => {
            swarm::faults(&storm, keyed, kinds, each, *triggered)
        }
        Generator::Aimed {} => aimed::faults(&storm, keyed, plan.seed),
    };
    // In the order of time, for people; what waits for an event comes last.
    faults.sort_by_key(|fault| fault.at().unwrap_or(Instant::FAR));
    for fault in faults {
        if budget::admits(scenario, plan, &fault).is_ok() {
            plan.faults.push(fault);
        }
    }
}
