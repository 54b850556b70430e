//! Draws the step of a protocol at which a fault strikes, and adds the failure that leads to it.
//!
//! A trigger has no ranges, so that several faults can wait for the same occurrence.

use stormglass_format::scenario::TriggerEvent::{Entered, Observed};
use stormglass_format::scenario::{
    ActionSpec, EventKind, EventTriggerSpec, Phase, Role, Scenario, Target, TaskThreshold, Time,
    TriggerEvent,
};
use stormglass_sim::units::{Between, Share};

use super::actions::{Aim, FaultDraft, LONG, SECONDS};
use super::systems::{System, lasting_components};
use crate::faults::{Precondition, trigger_points};
use crate::jobs::draft::Weighted;

/// The reason why a step occurs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Cause {
    Routine,
    Operation,
    WorkerCrash,
    /// A worker is silent until it has been replaced.
    WorkerPause,
    StoreOutage,
    LeaderCrash,
    FollowerCrash,
}

fn cause(step: TriggerEvent, scenario: &Scenario) -> Cause {
    use EventKind as Event;
    match step {
        Observed(Event::Stopped | Event::RaftTransferBegan | Event::RaftMembershipChanged) => {
            Cause::Operation
        }
        Observed(Event::Suspected | Event::Refused | Event::ZombieExit) => Cause::WorkerPause,
        Observed(Event::CheckpointAborted | Event::JobFailed) => Cause::StoreOutage,
        _ => match trigger_points::precondition(step, scenario) {
            Precondition::Nothing | Precondition::Transactions => Cause::Routine,
            Precondition::WorkerLost => Cause::WorkerCrash,
            Precondition::LeaderLost => Cause::LeaderCrash,
            Precondition::CoordinatorLags => Cause::FollowerCrash,
            Precondition::Transfer
            | Precondition::MembershipChange
            | Precondition::Rebalance
            | Precondition::StopWithSavepoint => Cause::Operation,
        },
    }
}

impl Cause {
    /// Returns the action and the target of the fault that it is.
    fn fault(self) -> Option<(ActionSpec, Target)> {
        let crash = ActionSpec::Crash { down: Some(SECONDS) };
        Some(match self {
            Cause::Routine | Cause::Operation => return None,
            Cause::WorkerCrash => (ActionSpec::Crash { down: None }, Target::Any(Role::Worker)),
            Cause::WorkerPause => (ActionSpec::Pause { lasting: LONG }, Target::Any(Role::Worker)),
            Cause::StoreOutage => (ActionSpec::Pause { lasting: LONG }, Target::Any(Role::Store)),
            Cause::LeaderCrash => (crash, Target::Leader),
            Cause::FollowerCrash => (crash, Target::Follower(None)),
        })
    }
}

/// A restriction of the occurrences that a trigger counts.
#[derive(Clone, Copy)]
enum Condition {
    None,
    Tasks(TaskThreshold),
    Component,
    Checkpoint,
    SecondGeneration,
    FirstDeployment,
    Replay,
}

impl FaultDraft<'_, '_> {
    /// Draws any step of a system, and adds the fault that must precede it.
    pub(super) fn draw_step(&mut self, system: &System) -> EventTriggerSpec {
        let mut causes = vec![Cause::Routine, Cause::Operation];
        causes.extend([Cause::LeaderCrash, Cause::FollowerCrash]);
        if self.may_restart {
            causes.extend([Cause::WorkerCrash, Cause::WorkerPause, Cause::StoreOutage]);
        }
        let mut on = self.draw_trigger(system, &causes);
        let cause = self.draw_condition(&mut on);
        if let (Some((action, target)), Some(at)) = (cause.fault(), on.since) {
            self.inject(action, &Aim::new(at, &target));
        }
        on
    }

    /// Draws a step that occurs without faults.
    pub(super) fn draw_routine_step(&mut self, system: &System) -> EventTriggerSpec {
        self.draw_trigger(system, &[Cause::Routine])
    }

    /// Draws a step that a system takes after it has crashed at `crash`.
    pub(super) fn draw_recovery_step(
        &mut self,
        system: &System,
        crash: &EventTriggerSpec,
    ) -> EventTriggerSpec {
        let step = match system.role {
            Role::Worker => self.draw_trigger(system, &[Cause::WorkerCrash]),
            Role::Coordinator => self.draw_trigger(system, &[Cause::LeaderCrash]),
            Role::Writer => self.draw_routine_step(system),
            _ => {
                let read = after(crash, trigger(Observed(EventKind::FileRead), system));
                return match self.draft.between(0, 2) {
                    0 => read,
                    _ => after(&read, self.draw_routine_step(system)),
                };
            }
        };
        after(crash, step)
    }

    /// Returns a trigger for one of the next `limit` messages of `sender`.
    pub(super) fn draw_next_message(
        &mut self,
        earlier: &EventTriggerSpec,
        sender: &Target,
        limit: u64,
    ) -> EventTriggerSpec {
        let on = EventTriggerSpec::new(Observed(EventKind::MessageSent), self.draw_number(limit));
        after(earlier, EventTriggerSpec { reporter: Some(sender.clone()), ..on })
    }

    /// Aims at the process that takes a step, or else at any process of the system.
    pub(super) fn aim_at_actor(&mut self, system: &System, on: &EventTriggerSpec) -> Aim {
        let mut actors = Vec::new();
        if on.is_phase() && !system.is_service() {
            let all = trigger_points::participants(on).into_iter();
            actors.extend(all.filter(|(role, _)| *role == system.role).map(|(_, actor)| actor));
            actors.retain(|actor| system.members.len() > 1 || *actor != Target::Follower(None));
        } else if on.reporter.is_some() {
            actors.push(Target::Reporter);
        }
        let candidates = if actors.is_empty() { &system.members } else { &actors };
        Aim::new(on.clone(), self.draft.pick(candidates))
    }

    fn draw_trigger(&mut self, system: &System, causes: &[Cause]) -> EventTriggerSpec {
        let scenario = self.scenario;
        let steps = system.steps.iter().filter(|step| causes.contains(&cause(**step, scenario)));
        let steps = Vec::from_iter(steps.map(|step| weighted(*step, system, scenario)));
        let dimension = match system.role {
            Role::Worker => "step of a worker",
            Role::Coordinator => "step of a coordinator",
            _ => "step of a service",
        };
        let mut on = trigger(self.draw_namesake(dimension, &steps), system);
        let Between { min, max } = scenario.phases.storm;
        let percents = u64::from((max.0 - min.0) / Share::percent(1).0);
        let since = match cause(on.event, scenario) {
            Cause::Operation => min,
            _ => Share(min.0 + Share::percent(self.draft.between(0, percents) as u32).0),
        };
        on.since = Some(Time::Share(Between::just(since)));
        if on.is_io() || matches!(on.event, Observed(event) if event.is_once_per_task()) {
            on.nth = self.draw_number(3);
        }
        on
    }

    /// Restricts some triggers, and returns the cause that the trigger then needs.
    fn draw_condition(&mut self, on: &mut EventTriggerSpec) -> Cause {
        let cause = cause(on.event, self.scenario);
        let Observed(event) = on.event else { return cause };
        let conditions = self.conditions(event, cause);
        match self.draft.weighted("condition of a step", &conditions) {
            Condition::None => {}
            Condition::Tasks(tasks) => (on.tasks, on.nth) = (Some(tasks), Between::just(1)),
            Condition::Component => {
                let names = self.stateful_components();
                (on.component, on.nth) = (Some(self.draft.pick(&names).clone()), Between::just(1));
            }
            Condition::Checkpoint => (on.checkpoint, on.since) = (Some(self.draw_number(3)), None),
            Condition::SecondGeneration => on.generation = Some(Between::just(2)),
            Condition::FirstDeployment => (on.during, on.since) = (vec![Phase::Deployment], None),
            Condition::Replay => {
                on.during = vec![Phase::Restore, Phase::Replay, Phase::CatchUp];
                return Cause::WorkerCrash;
            }
        }
        cause
    }

    fn conditions(&self, event: EventKind, cause: Cause) -> Vec<Weighted<Condition>> {
        let mut all = vec![("none", 8, Condition::None)];
        if event.is_once_per_task() {
            let half = TaskThreshold::Share(Share::percent(50));
            all.push(("half of the tasks", 1, Condition::Tasks(half)));
            all.push(("all tasks but one", 1, Condition::Tasks(TaskThreshold::AllBut(1))));
        }
        let is_of_task = event.named().task && event.role() == Some(Role::Worker);
        if is_of_task && !self.stateful_components().is_empty() {
            all.push(("one component", 3, Condition::Component));
        }
        if cause == Cause::Routine && event.named().checkpoint {
            all.push(("early checkpoint", 1, Condition::Checkpoint));
        }
        if cause == Cause::Routine && self.may_restart {
            all.push(("in a replay", 1, Condition::Replay));
        }
        if cause == Cause::WorkerCrash && event.named().generation {
            all.push(("second generation", 2, Condition::SecondGeneration));
            all.push(("in the first deployment", 4, Condition::FirstDeployment));
        }
        all
    }

    fn stateful_components(&self) -> Vec<String> {
        let topology = self.draft.topology.as_deref().expect("the job is validated");
        let all = lasting_components(self.scenario, topology).iter();
        let stateful = all.filter(|component| component.has_state());
        stateful.map(|component| component.name.to_string()).collect()
    }

    fn draw_number(&mut self, max: u64) -> Between<u32> {
        Between::just(self.draft.between(1, max) as u32)
    }
}

fn weighted(step: TriggerEvent, system: &System, scenario: &Scenario) -> Weighted<TriggerEvent> {
    let is_in_few_jobs =
        cause(step, scenario) == Cause::Operation || step == Observed(EventKind::JobFailed);
    let weight = match step {
        _ if is_in_few_jobs => 12,
        Observed(_) if system.is_service() && cause(step, scenario) == Cause::Routine => 5,
        _ => 1,
    };
    let name = match step {
        Observed(event) => event.name(),
        Entered(phase) => phase.name(),
    };
    (name, weight, step)
}

fn trigger(step: TriggerEvent, system: &System) -> EventTriggerSpec {
    let is_reporter = matches!(step, Observed(event) if system.reports(event));
    let reporter = is_reporter.then(|| system.any.clone());
    EventTriggerSpec { reporter, ..EventTriggerSpec::new(step, Between::just(1)) }
}

fn after(earlier: &EventTriggerSpec, on: EventTriggerSpec) -> EventTriggerSpec {
    EventTriggerSpec { after: Some(Box::new(earlier.clone())), since: None, ..on }
}
