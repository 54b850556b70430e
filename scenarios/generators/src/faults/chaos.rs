//! Random fault generators. They use every kind of fault, know nothing about planted bugs, and
//! produce ordinary planned faults.
//!
//! Every random value depends only on the seed, the generator, the kind of fault and its number.
//! Adding or removing a kind therefore changes no other kind. Timed faults start and heal within
//! the fault phase, unless they are permanent. A fault that would exceed the budget is omitted.
//!
//! Suggested reading order: `template` (an action with ranges and its target), `fault_window` (the
//! period in which faults are injected), `repertoire` (all templates), `trigger_points` (events and
//! phases to wait for), then the generators: `steady`, `correlated` (attrition, bursts, cascades,
//! swizzled cuts, rolling restarts), `handover`, `swarm`, `aimed`, `commit_steps`, `systems` and
//! `permanent`.

use stormglass_api::topology::Topology;
use stormglass_format::budget;
use stormglass_format::plan::Plan;
use stormglass_format::scenario::{ChaosSpec, Generator, RecordedPace, Scenario};
use stormglass_sim::time::{Instant, Span};

use super::fault::{draw_fault, move_times};
use super::keyed_rng::KeyedRng;

mod aimed;
mod commit_steps;
mod correlated;
mod fault_window;
mod handover;
mod permanent;
mod repertoire;
mod steady;
mod swarm;
mod systems;
mod template;
#[cfg(test)]
mod tests;
mod trigger_points;

use fault_window::FaultWindow;
pub(crate) use systems::SystemFaults;
pub use trigger_points::{Precondition, phase_precondition, phase_trigger};

/// Adds the faults of a generator to a plan. `rng` is keyed by that generator.
pub(super) fn add(
    scenario: &Scenario,
    topology: &Topology,
    spec: &ChaosSpec,
    rng: &KeyedRng,
    duration: Span,
    plan: &mut Plan,
) {
    if !rng.random_bool("chance", spec.chance.0) {
        return;
    }
    // Generators draw as if the input had no pauses. Their faults are then moved into the periods
    // in which records arrive.
    let (busy, length) = (&scenario.pace.busy, scenario.pace.busy.length(duration));
    let without_pauses = Scenario { pace: RecordedPace::default(), ..scenario.clone() };
    let fault_window = &FaultWindow::new(&without_pauses, length);
    let mut faults = match &spec.generator {
        Generator::Steady(mean) => steady::faults(fault_window, rng, mean),
        Generator::Attrition { who, kill, leave, down, live, backoff } => {
            let limits = correlated::AttritionLimits { role: *who, min_up: *leave, down: *down };
            correlated::attrition(fault_window, rng, &limits, kill, *live, *backoff)
        }
        Generator::Burst { mean, faults, within } => {
            correlated::bursts(fault_window, rng, *mean, faults, *within)
        }
        Generator::Cascade { mean, spread, within } => {
            correlated::cascades(fault_window, rng, *mean, *spread, *within)
        }
        Generator::Swizzle { share, window } => {
            correlated::swizzle(fault_window, rng, *share, window)
        }
        Generator::Rolling { who, down, every } => {
            correlated::rolling(fault_window, rng, *who, down, every)
        }
        Generator::Handover { times } => {
            let mut operations = plan.operations.clone();
            for operation in &mut operations {
                operation.at = Instant::ZERO + busy.part_at(operation.at, length);
            }
            handover::faults(fault_window, rng, times, &operations)
        }
        Generator::Swarm { kinds, each, triggered } => {
            swarm::faults(fault_window, rng, kinds, each, *triggered)
        }
        Generator::Permanent { faults, fail_stop } => {
            let count = rng.sample("faults", faults);
            permanent::faults(&without_pauses, plan, rng, count, *fail_stop, length)
        }
        Generator::Aimed {} => aimed::faults(fault_window, rng, rng.seed),
        Generator::CommitSteps {} => Vec::from_iter(commit_steps::fault(fault_window, rng)),
        Generator::Systems { spare_workers } => {
            let mut generator = SystemFaults {
                scenario,
                topology,
                random: &mut rng.stream("faults"),
                spares_workers: *spare_workers,
                round: None,
                faults: Vec::new(),
            };
            generator.crash_a_service();
            generator.interrupt_systems();
            let draw = |(at, spec)| draw_fault(&without_pauses, spec, &rng.child(at), length);
            (0..).zip(&generator.faults).map(draw).collect()
        }
    };
    // Sort by time for readability. Event-triggered faults come last.
    faults.sort_by_key(|fault| fault.at().unwrap_or(Instant::FAR));
    for mut fault in faults {
        // Move the fault's times into the periods in which records arrive.
        move_times(&mut fault, |part| busy.place(part, length));
        if budget::check_budget(scenario, plan, &fault).is_ok() {
            plan.faults.push(fault);
        }
    }
}
