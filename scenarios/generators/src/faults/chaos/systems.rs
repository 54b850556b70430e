//! The chaos generator `systems`: one or two faults at a protocol step of a system that the job
//! uses.
//!
//! A system is a group of processes, such as the workers or a Kafka cluster. A step is an event or
//! a phase of its protocol, on which a fault can trigger. `discovery` finds the systems and their
//! steps in the topology. `steps` draws a trigger, and `actions` an action that the scenario and
//! its budget allow. This file combines them.
//!
//! Fault times are percentages of the input, so a generated job can write them into its scenario
//! text. Unlike the faults of other generators, they share one random stream, and may outlast the
//! fault phase.

use stormglass_api::topology::Topology;
use stormglass_format::scenario::{
    ActionKind, ActionSpec, EventTriggerSpec, FaultSpec, Role, Scenario, Scope, Target, Time, Ways,
};
use stormglass_sim::draw::{Draw, RandomStream};
use stormglass_sim::units::{Between, Share};

use self::actions::{CRASHES, DELAYS, ENDS_OF_CONNECTIONS, OUTAGES, SECONDS};
use self::discovery::System;

mod actions;
mod discovery;
mod steps;
#[cfg(test)]
mod tests;

/// Besides the outages, each kind of action is added in one of this many seeds.
const ODDS_OF_AN_ACTION: u64 = 20;
/// The same for an action that destroys data. Few budgets allow one, so it is tried more often.
const ODDS_OF_DATA_LOSS: u64 = 6;
/// Maximum number of messages between a fault and its follow-up fault.
const MAX_MESSAGES: u64 = 10;
const MAX_LOST_REPLIES: u64 = 4;

/// The faults that follow an outage at a step.
#[derive(Clone, Copy)]
enum Pattern {
    Alone,
    AtSeveralSteps,
    AgainInRecovery,
    WithPeer,
    /// A peer restarts afterwards, and relies on the state that the first fault has left.
    ThenPeer,
    /// A process executes requests while its replies are held back. Then its connections are
    /// closed, so that the replies are never resent.
    LostReplies,
    /// The second fault hits a member that is still active.
    TwoMembers,
}

/// Collects the faults that this generator draws for one scenario.
pub(crate) struct SystemFaults<'a> {
    pub(crate) scenario: &'a Scenario,
    pub(crate) topology: &'a Topology,
    pub(crate) random: &'a mut RandomStream,
    /// Whether no fault may hit a worker or a supervisor.
    pub(crate) spares_workers: bool,
    /// The point in the input at which the current round of faults begins, if faults come in
    /// rounds.
    pub(crate) round: Option<Share>,
    /// The faults so far.
    pub(crate) faults: Vec<FaultSpec>,
}

impl SystemFaults<'_> {
    /// Adds a timed crash, which is certain to take effect. A triggered fault is not, because its
    /// step may never occur.
    pub(crate) fn crash_a_service(&mut self) {
        let service = self.draw_service();
        self.add_outage(CRASHES, &Time::FaultPhase.into(), &service.any);
    }

    /// Interrupts some services, often also the workers and the coordinators, and then adds each
    /// kind of action with a small probability.
    pub(crate) fn interrupt_systems(&mut self) {
        for _ in 0..if self.spares_workers { 3 } else { 2 } {
            let service = self.draw_service();
            self.interrupt(&service);
        }
        let mut systems = discovery::services(self.scenario, self.topology);
        let workers = discovery::workers(self.scenario, &systems);
        let coordinators = discovery::coordinators(self.scenario);
        if !self.spares_workers && !self.one_in(4) {
            self.interrupt(&workers);
        }
        if self.one_in(2) {
            self.interrupt(&coordinators);
        }
        systems.extend([workers, coordinators]);
        for kind in ActionKind::ALL {
            let odds = if kind.harm().destroys() { ODDS_OF_DATA_LOSS } else { ODDS_OF_AN_ACTION };
            if self.one_in(odds) {
                self.add_at_any_system(*kind, &systems);
            }
        }
    }

    /// Interrupts a service, the workers or the coordinators.
    pub(crate) fn interrupt_any(&mut self) {
        let services = discovery::services(self.scenario, self.topology);
        let systems = [
            (if self.spares_workers { 0 } else { 2 }, discovery::workers(self.scenario, &services)),
            (1, discovery::coordinators(self.scenario)),
            (1, self.draw_service()),
        ];
        let system = self.weighted(systems).expect("one has weight");
        self.interrupt(&system);
    }

    /// Adds a fault after each eleventh of the input. Half of them follow a delay, which lets
    /// requests pile up. The last fault hits the last records, so no later recovery can hide its
    /// effects.
    pub(crate) fn interrupt_in_rounds(&mut self) {
        let services = discovery::services(self.scenario, self.topology);
        let workers = discovery::workers(self.scenario, &services);
        let coordinators = discovery::coordinators(self.scenario);
        for percent in (9..100).step_by(9) {
            self.round = Some(Share::percent(percent));
            let service = self.draw_service();
            let workers_weight = if self.spares_workers { 0 } else { 8 };
            let systems = [(workers_weight, &workers), (5, &service), (1, &coordinators)];
            let [slow, system] = [(); 2].map(|()| self.weighted(systems).expect("one has weight"));
            if self.one_in(2) {
                let before = Time::Share(Between::just(Share::percent(percent - 2)));
                self.add_outage(DELAYS, &before.into(), &slow.any);
            }
            if self.one_in(3) {
                self.interrupt(system);
            } else {
                let on = self.draw_routine_step(system);
                let kinds = self.pick(&[CRASHES, OUTAGES, ENDS_OF_CONNECTIONS]);
                self.hit_actor(kinds, system, &on);
            }
        }
    }

    /// Draws a service by weight. Returns the coordinators if the job uses no service.
    fn draw_service(&mut self) -> System {
        let services = discovery::services(self.scenario, self.topology);
        self.weighted(services.into_iter().map(|service| (service.weight, service)))
            .unwrap_or_else(|| discovery::coordinators(self.scenario))
    }

    /// Adds an outage at a random step of `system`, with the follow-up faults of a random
    /// `Pattern`.
    fn interrupt(&mut self, system: &System) {
        let patterns = [
            (2, Pattern::Alone),
            (2, Pattern::AtSeveralSteps),
            (3, Pattern::AgainInRecovery),
            (2, Pattern::WithPeer),
            (1, Pattern::ThenPeer),
            (2, Pattern::LostReplies),
            (if system.members.len() > 1 { 4 } else { 0 }, Pattern::TwoMembers),
        ];
        let on = self.draw_step(system);
        let peers = Vec::from_iter(system.peers.iter().filter(|peer| self.may_harm(peer)));
        let peer = self.pick(&peers);
        match self.weighted(patterns).expect("there are patterns") {
            Pattern::Alone => self.hit_actor(OUTAGES, system, &on),
            Pattern::AtSeveralSteps => {
                self.hit_actor(OUTAGES, system, &on);
                for _ in 0..2 {
                    let other = self.draw_routine_step(system);
                    self.hit_actor(CRASHES, system, &other);
                }
            }
            Pattern::AgainInRecovery => {
                self.hit_actor(CRASHES, system, &on);
                let in_recovery = self.draw_recovery_step(system, &on);
                self.hit_actor(OUTAGES, system, &in_recovery);
            }
            Pattern::WithPeer => {
                self.hit_actor(OUTAGES, system, &on);
                self.add_outage(OUTAGES, &on.into(), peer);
            }
            Pattern::ThenPeer => {
                self.hit_actor(OUTAGES, system, &on);
                let later = self.draw_next_message(&on, &system.any, MAX_MESSAGES);
                self.add_outage(CRASHES, &later.into(), peer);
            }
            Pattern::LostReplies => {
                let member = self.pick(&system.members);
                let replied = self.draw_next_message(&on, &member, MAX_LOST_REPLIES);
                let hold_back = ActionSpec::Isolate { ways: Ways::Out, duration: SECONDS };
                self.add(FaultSpec::once(on, hold_back, member.clone()));
                self.add_outage(ENDS_OF_CONNECTIONS, &replied.into(), &member);
            }
            Pattern::TwoMembers => {
                self.hit_actor(OUTAGES, system, &on);
                let later = self.draw_next_message(&on, &system.any, 2 * MAX_MESSAGES);
                self.hit_actor(OUTAGES, system, &later);
            }
        }
    }

    /// Adds an outage of the process that performs the step or, if that is unknown, of any process
    /// of the system.
    fn hit_actor(&mut self, kinds: &[(u64, ActionKind)], system: &System, on: &EventTriggerSpec) {
        let actor = self.pick(&system.actors(on));
        self.add_outage(kinds, &on.clone().into(), &actor);
    }

    /// Adds an action at a step of a system that must survive it.
    fn add_at_any_system(&mut self, kind: ActionKind, systems: &[System]) {
        let hits_files = kind.entry().scope == Scope::Files;
        let mut candidates = Vec::new();
        for system in systems {
            let member = self.pick(&system.members);
            let weight = if hits_files || kind.harm().destroys() { system.weight } else { 1 };
            if let Some(fault) = self.draw_fault(kind, &Time::FaultPhase.into(), &member) {
                candidates.push((weight, (system, fault)));
            }
        }
        let Some((system, fault)) = self.weighted(candidates) else { return };
        let on = self.draw_routine_step(system);
        self.add(FaultSpec::once(on.clone(), fault.action, fault.target.clone()));
        // Corruption shows only when a process reads the files again.
        if hits_files {
            let later = self.draw_next_message(&on, &fault.target, MAX_MESSAGES);
            let restores = system.role == Role::Store && !self.spares_workers && !self.one_in(3);
            let reader = if restores { Target::Any(Role::Worker) } else { fault.target };
            self.add_outage(CRASHES, &later.into(), &reader);
        }
    }

    fn one_in(&mut self, odds: u64) -> bool {
        self.random.below(odds) == 0
    }

    fn pick<T: Clone>(&mut self, values: &[T]) -> T {
        values[self.random.below(values.len() as u64) as usize].clone()
    }

    /// Chooses a value by its weight (weighted reservoir sampling).
    fn weighted<T>(&mut self, candidates: impl IntoIterator<Item = (u64, T)>) -> Option<T> {
        let (mut total, mut chosen) = (0, None);
        for (weight, value) in candidates {
            total += weight;
            if weight > 0 && self.random.below(total) < weight {
                chosen = Some(value);
            }
        }
        chosen
    }
}
