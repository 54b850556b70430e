//! Generates the fault plan of a seed from a scenario.
//!
//! Every random value depends only on the seed, the fault and the purpose of the value. Adding or
//! removing a fault therefore changes no other fault. Identical faults are numbered, as are the
//! repetitions of one fault.
//!
//! Suggested reading order: `keyed_rng`, `fault` (a single fault), this file (a whole plan),
//! `chaos` (random generators).

use std::collections::BTreeMap;

use stormglass_api::planted::BuggifyPoint;
use stormglass_api::topology::Topology;
use stormglass_format::budget::check_budget;
use stormglass_format::plan::{Plan, PlannedFault, PlannedOperation, Trigger};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{
    BusyTime, FaultSpec, Generator, OperationSpec, Scenario, SubmissionSpec, Time, TriggerSpec,
};
use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Share;

mod chaos;
mod fault;
mod keyed_rng;
#[cfg(test)]
mod tests;

pub(crate) use chaos::SystemFaults;
pub use chaos::{Precondition, phase_precondition, phase_trigger};
use keyed_rng::KeyedRng;

/// Generates the fault plan of a seed. `scenario` must be the one drawn for that seed
/// ([`DrawScenario`](crate::DrawScenario)). `duration` is the length of the input.
///
/// # Errors
/// If a fault with an absolute time is outside `phases.faults`, or an operation comes after the end
/// of the input.
pub fn plan(
    scenario: &Scenario,
    topology: &Topology,
    seed: u64,
    duration: Span,
) -> Result<Plan, Diagnostic> {
    let duration = scenario.working_time(duration);
    let mut keys = KeyAllocator::default();
    let mut plan = Plan::new(&scenario.name, seed);
    let seed = scenario.offset_seed(seed);
    for (number, spec) in (1..).zip(&scenario.faults) {
        check_time(scenario, number, spec, duration)?;
        let rng = KeyedRng { seed, key: keys.key(spec.rng_key()) };
        plan.faults.extend(repetitions(scenario, spec, &rng, duration));
    }
    for (number, spec) in (1..).zip(&scenario.operations) {
        let OperationSpec { at, on, operation, timeout } = spec;
        let rng = KeyedRng { seed, key: keys.key(spec.rng_key()) };
        if at.resolve(scenario.phases.faults, duration).max > duration {
            let message = format!("the operation may come after the end of an input of {duration}");
            return Err(scenario.origin.error_at_value(&format!("operation.{number}.at"), message));
        }
        let at = fault::draw_instant(at, "at", scenario, &rng, duration);
        let (operation, timeout) = (operation.clone(), *timeout);
        let step = on.as_ref().map(|on| fault::draw_trigger(on, "", scenario, &rng, duration));
        plan.operations.push(PlannedOperation { at, operation, timeout, step });
    }
    // The single operator issues its requests sequentially.
    plan.operations.sort_by_key(|operation| operation.at);
    plan.buggify_points = buggify_points(seed, scenario.buggify);
    // Permanent faults come last, because their healthy core depends on all other faults.
    let mut generators = Vec::from_iter(&scenario.chaos);
    generators.sort_by_key(|spec| matches!(spec.generator, Generator::Permanent { .. }));
    for spec in generators {
        // The key omits the parameters, so removing one kind of fault leaves the others unchanged.
        let rng = KeyedRng { seed, key: keys.key(format!("chaos {}", spec.generator.name())) };
        chaos::add(scenario, topology, spec, &rng, duration, &mut plan);
    }
    Ok(plan)
}

/// Generates the plan of a trial: the faults that [`plan`] draws for the seed, moved closer
/// together into the busy periods of `window`. Their order and durations stay the same. A random
/// fault waits for fewer messages, and is left out if it now overlaps others beyond the fault
/// budget.
///
/// # Errors
/// As [`plan`].
pub fn trial_plan(
    scenario: &Scenario,
    topology: &Topology,
    seed: u64,
    duration: Span,
    window: &BusyTime,
) -> Result<Plan, Diagnostic> {
    let mut plan = plan(scenario, topology, seed, duration)?;
    let stated: usize = repetition_counts(scenario, seed, duration).iter().sum();
    let busy = &scenario.pace.busy;
    let length = busy.length(duration);
    for (index, mut fault) in std::mem::take(&mut plan.faults).into_iter().enumerate() {
        fault::move_times(&mut fault, |time| {
            window.place(busy.part_at(Instant::ZERO + time, length), length)
        });
        if index >= stated {
            fault::aim_at_earlier_message(&mut fault);
        }
        if index < stated || check_budget(scenario, &plan, &fault).is_ok() {
            plan.faults.push(fault);
        }
    }
    Ok(plan)
}

/// Returns how many faults each `[[fault]]` contributes to the [`plan`] of a seed. They are the
/// first faults of the plan, in this order.
pub fn repetition_counts(scenario: &Scenario, seed: u64, duration: Span) -> Vec<usize> {
    let (duration, mut keys) = (scenario.working_time(duration), KeyAllocator::default());
    let seed = scenario.offset_seed(seed);
    let count = |spec: &FaultSpec| {
        let rng = KeyedRng { seed, key: keys.key(spec.rng_key()) };
        repetitions(scenario, spec, &rng, duration).len()
    };
    scenario.faults.iter().map(count).collect()
}

/// Returns the time at which a seed submits each additional topology.
pub fn submission_times(scenario: &Scenario, seed: u64, duration: Span) -> Vec<Instant> {
    let seed = scenario.offset_seed(seed);
    let at = |(number, spec): (u64, &SubmissionSpec)| {
        let rng = KeyedRng { seed, key: vec![fingerprint(b"submit"), number] };
        fault::draw_instant(&spec.at, "at", scenario, &rng, duration)
    };
    (1..).zip(&scenario.submissions).map(at).collect()
}

/// Returns the buggify points that a seed enables, each with probability `share`. The choice
/// depends only on the seed and the point's name.
fn buggify_points(seed: u64, share: Share) -> Vec<BuggifyPoint> {
    let is_enabled = |event: &BuggifyPoint| {
        let purpose = [fingerprint(b"buggify point"), fingerprint(event.name().as_bytes())];
        RandomStream::new(seed, &purpose).below(1_000_000) < u64::from(share.0)
    };
    BuggifyPoint::ALL.iter().copied().filter(is_enabled).collect()
}

/// Source of random-stream keys that tells identical faults and operations apart by counting them.
#[derive(Default)]
struct KeyAllocator(BTreeMap<String, u64>);

impl KeyAllocator {
    fn key(&mut self, name: String) -> Vec<u64> {
        let hash = fingerprint(name.as_bytes());
        let count = self.0.entry(name).or_default();
        *count += 1;
        vec![hash, *count]
    }
}

/// Checks that a fault with an absolute time falls within the fault phase.
fn check_time(
    scenario: &Scenario,
    number: usize,
    spec: &FaultSpec,
    duration: Span,
) -> Result<(), Diagnostic> {
    let TriggerSpec::At(Time::At(time)) = spec.when else { return Ok(()) };
    let fault_phase = scenario.fault_phase(duration);
    // The time that a job needs to work off a backlog is not known in advance.
    if fault_phase.min <= time.min
        && time.max <= fault_phase.max + scenario.input.backlog.unwrap_or_default()
    {
        return Ok(());
    }
    let message = format!(
        "faults must fall between {} and {}; the input lasts {duration}",
        fault_phase.min, fault_phase.max
    );
    let problem = scenario.origin.error_at_value(&format!("fault.{number}.at"), message);
    Err(problem.help("move it, or set `phases.faults`"))
}

/// Returns all repetitions of a fault, or none if this seed omits the fault.
fn repetitions(
    scenario: &Scenario,
    spec: &FaultSpec,
    rng: &KeyedRng,
    duration: Span,
) -> Vec<PlannedFault> {
    if !rng.random_bool("chance", spec.chance.0) {
        return Vec::new();
    }
    let window = scenario.fault_phase(duration);
    let mut faults: Vec<PlannedFault> = Vec::new();
    for number in 0..u64::from(rng.sample("times", &spec.times)) {
        // The first repetition uses the fault's own random stream.
        let keyed = if number == 0 { rng.clone() } else { rng.child(number) };
        let mut fault = fault::draw_fault(scenario, spec, &keyed, duration);
        let previous = faults.last().and_then(PlannedFault::at);
        let next = match (spec.poisson, &spec.every, previous) {
            (Some(mean), _, before) => {
                let from = before.unwrap_or(Instant::ZERO + window.min);
                Some(from + keyed.stream("gap").exponential(mean))
            }
            (None, Some(every), Some(before)) => Some(before + keyed.sample("every", every)),
            _ => None,
        };
        if let Some(at) = next {
            if at > Instant::ZERO + window.max {
                break;
            }
            fault.trigger = Trigger::At(at);
        }
        faults.push(fault);
    }
    faults
}
