//! The fault phase: the period of a run in which faults are injected.

use stormglass_format::plan::{PlannedFault, Trigger};
use stormglass_format::scenario::{
    EventTriggerSpec, FaultSpec, Scenario, Target, Time, TriggerSpec,
};
use stormglass_sim::draw::Draw;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Between;

use super::template::{FaultTemplate, time_to_heal};
use crate::faults::fault::{draw_fault, draw_trigger};
use crate::faults::keyed_rng::KeyedRng;

/// Period in which faults are injected (`phases.faults`), with its scenario.
pub(super) struct FaultWindow<'a> {
    pub(super) scenario: &'a Scenario,
    input_duration: Span,
    pub(super) start: Instant,
    pub(super) end: Instant,
}

impl<'a> FaultWindow<'a> {
    pub(super) fn new(scenario: &'a Scenario, input_duration: Span) -> Self {
        let Between { min, max } = scenario.phases.fault_window(input_duration);
        let [start, end] = [min, max].map(|offset| Instant::ZERO + offset);
        FaultWindow { scenario, input_duration, start, end }
    }

    pub(super) fn length(&self) -> Span {
        self.end.since(self.start)
    }

    /// Plans a fault at `at`, or earlier if it would not heal within the window. Returns `None` if
    /// the window is too short for the fault.
    pub(super) fn fault_at(
        &self,
        template: &FaultTemplate,
        at: Instant,
        rng: &KeyedRng,
    ) -> Option<PlannedFault> {
        let when = Time::At(Between::just(at.since(Instant::ZERO)));
        let mut fault = self.instantiate(template, when.into(), rng);
        let duration = time_to_heal(&fault, self.scenario);
        if duration > self.length() {
            return None;
        }
        let latest = self.start + (self.length() - duration);
        fault.trigger = Trigger::At(at.clamp(self.start, latest));
        Some(fault)
    }

    pub(super) fn fault_at_random(
        &self,
        template: &FaultTemplate,
        rng: &KeyedRng,
    ) -> Option<PlannedFault> {
        let at = rng.stream("at").between(self.start.nanos(), self.end.nanos());
        self.fault_at(template, Instant(at), rng)
    }

    /// Plans a fault that waits for an event or phase.
    pub(super) fn fault_on(
        &self,
        template: &FaultTemplate,
        on: EventTriggerSpec,
        rng: &KeyedRng,
    ) -> PlannedFault {
        self.instantiate(template, TriggerSpec::On(on), rng)
    }

    /// Returns a trigger with arbitrary numbers, for budget checks.
    pub(super) fn placeholder_trigger(&self, on: &EventTriggerSpec) -> Trigger {
        let fixed_rng = KeyedRng { seed: 0, key: Vec::new() };
        Trigger::On(draw_trigger(on, "", self.scenario, &fixed_rng, self.input_duration))
    }

    fn instantiate(
        &self,
        template: &FaultTemplate,
        when: TriggerSpec,
        rng: &KeyedRng,
    ) -> PlannedFault {
        let spec = FaultSpec::once(when, template.action.clone(), template.target.clone());
        draw_fault(self.scenario, &spec, rng, self.input_duration)
    }

    /// Returns the arrival times of a Poisson process, each with its own child generator.
    pub(super) fn poisson(&self, mean: Span, rng: &KeyedRng) -> Vec<(Instant, KeyedRng)> {
        let mut instants = Vec::new();
        let mut at = self.start;
        for number in 0u64.. {
            let keyed = rng.child(number);
            at += keyed.stream("gap").exponential(mean);
            if at > self.end {
                break;
            }
            instants.push((at, keyed));
        }
        instants
    }

    /// Returns a target for each process of the cluster.
    pub(super) fn all_processes(&self) -> Vec<Target> {
        let roles = self.scenario.cluster.roles().into_iter();
        roles.flat_map(|role| self.members(&Target::Any(role))).collect()
    }

    pub(super) fn members(&self, target: &Target) -> Vec<Target> {
        self.scenario.cluster.candidates(target, None)
    }
}
