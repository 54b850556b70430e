//! Draws the protocol step at which a fault is injected, and adds the failure that leads to that
//! step.
//!
//! The triggers contain no ranges, so that several faults can wait for the same occurrence.

use stormglass_format::scenario::EventKind::{
    CheckpointAborted, FileRead, JobFailed, MessageSent, RaftMembershipChanged, RaftTransferBegan,
    Refused, Stopped, Suspected, ZombieExit,
};
use stormglass_format::scenario::TriggerEvent::Observed;
use stormglass_format::scenario::{
    ActionSpec, EventKind, EventTriggerSpec, FaultSpec, Phase, Role, Target, TaskThreshold, Time,
    TriggerEvent,
};
use stormglass_sim::draw::Draw;
use stormglass_sim::units::{Between, Share};

use super::SystemFaults;
use super::actions::LONG;
use super::discovery::{System, stable_components};
use crate::faults::chaos::template::FaultTemplate;
use crate::faults::chaos::trigger_points::Precondition::{
    CoordinatorLags, LeaderLost, Nothing, Transactions, WorkerLost,
};
use crate::faults::chaos::trigger_points::{Precondition, crash_for, precondition};

/// Weight of a step that few jobs have. Most steps have 1.
const RARE_STEP_WEIGHT: u64 = 12;
/// Weight of a step that a service performs in a fault-free run.
const SERVICE_STEP_WEIGHT: u64 = 5;
/// Highest occurrence or checkpoint that a trigger waits for.
const MAX_NUMBER: u64 = 3;
/// One in this many of the triggers that can have a condition get it.
const ODDS_OF_A_CONDITION: u64 = 6;

impl SystemFaults<'_> {
    /// Draws any step of a system, and adds the fault that must precede it.
    pub(super) fn draw_step(&mut self, system: &System) -> EventTriggerSpec {
        let may_restart = !self.spares_workers;
        let mut on = self.draw_trigger(system, |cause| may_restart || cause != Some(WorkerLost));
        if let Observed(event) = on.event {
            self.draw_condition(&mut on, event);
        }
        let pause = |role| {
            let action = ActionSpec::Pause { duration: LONG };
            Some(FaultTemplate { action, target: Target::Any(role) })
        };
        let cause = match on.event {
            // Pause the worker until it has been replaced.
            Observed(Suspected | Refused | ZombieExit) => pause(Role::Worker),
            Observed(CheckpointAborted | JobFailed) => pause(Role::Store),
            _ if on.during.contains(&Phase::Replay) => crash_for(WorkerLost),
            step => crash_for(precondition(step, self.scenario)),
        };
        if let (Some(cause), Some(at)) = (cause, on.since) {
            self.add(FaultSpec::once(at, cause.action, cause.target));
        }
        on
    }

    /// Draws a step that occurs without faults.
    pub(super) fn draw_routine_step(&mut self, system: &System) -> EventTriggerSpec {
        self.draw_trigger(system, |cause| cause == Some(Nothing))
    }

    /// Draws a step that a system performs while it recovers from a crash at `crash`. A service
    /// recovers by reading its files, so its step is that read or one that follows it.
    pub(super) fn draw_recovery_step(
        &mut self,
        system: &System,
        crash: &EventTriggerSpec,
    ) -> EventTriggerSpec {
        let read = after(crash, system.trigger(Observed(FileRead)));
        let (earlier, wanted) = match system.role {
            Role::Worker => (crash, WorkerLost),
            Role::Coordinator => (crash, LeaderLost),
            Role::Writer => (crash, Nothing),
            _ if self.one_in(3) => return read,
            _ => (&read, Nothing),
        };
        after(earlier, self.draw_trigger(system, |cause| cause == Some(wanted)))
    }

    /// Returns a trigger for one of the next `limit` messages of `sender`.
    pub(super) fn draw_next_message(
        &mut self,
        earlier: &EventTriggerSpec,
        sender: &Target,
        limit: u64,
    ) -> EventTriggerSpec {
        let on = EventTriggerSpec::new(Observed(MessageSent), self.draw_number(limit));
        after(earlier, EventTriggerSpec { reporter: Some(sender.clone()), ..on })
    }

    /// Returns the failure that must precede a step, or `None` if the step needs an operation.
    fn cause(&self, step: TriggerEvent) -> Option<Precondition> {
        match (step, precondition(step, self.scenario)) {
            (Observed(Stopped | RaftTransferBegan | RaftMembershipChanged), _) => None,
            (_, Nothing | Transactions) => Some(Nothing),
            (_, failure @ (WorkerLost | LeaderLost | CoordinatorLags)) => Some(failure),
            _ => None,
        }
    }

    /// Draws a trigger among the steps whose `cause` satisfies `is_wanted`.
    fn draw_trigger(
        &mut self,
        system: &System,
        is_wanted: impl Fn(Option<Precondition>) -> bool,
    ) -> EventTriggerSpec {
        let mut steps = Vec::new();
        for &step in &system.steps {
            let weight = match (step, self.cause(step)) {
                (_, cause) if !is_wanted(cause) => continue,
                (Observed(JobFailed), _) | (_, None) => RARE_STEP_WEIGHT,
                (Observed(_), Some(Nothing)) if system.is_service() => SERVICE_STEP_WEIGHT,
                _ => 1,
            };
            steps.push((weight, step));
        }
        let mut on = system.trigger(self.weighted(steps).expect("a system has such steps"));
        // Start counting at a random whole percentage of the fault phase. A step that needs an
        // operation counts from the beginning, because the operation may come early.
        let Between { min: mut since, max } = self.scenario.phases.faults;
        if self.cause(on.event).is_some() {
            let percents = (max.0 - since.0) / Share::percent(1).0;
            since.0 += Share::percent(self.random.between(0, percents.into()) as u32).0;
        }
        on.since = Some(Time::Share(Between::just(self.round.unwrap_or(since))));
        if on.is_io() || matches!(on.event, Observed(event) if event.is_once_per_task()) {
            on.nth = self.draw_number(MAX_NUMBER);
        }
        on
    }

    /// Sometimes adds one condition to a trigger, so that it counts only the occurrences in a
    /// certain phase, generation, component or checkpoint, or waits for several tasks.
    fn draw_condition(&mut self, on: &mut EventTriggerSpec, event: EventKind) {
        let components = stable_components(self.scenario, self.topology).iter();
        let stateful = Vec::from_iter(components.filter(|component| component.has_state()));
        let is_of_task = event.named().task && event.role() == Some(Role::Worker);
        let is_routine = self.cause(on.event) == Some(Nothing);
        let is_of_restart = self.cause(on.event) == Some(WorkerLost)
            && event.named().generation
            && !matches!(event, Suspected | Refused | ZombieExit | CheckpointAborted | JobFailed);
        if event.is_once_per_task() && self.one_in(ODDS_OF_A_CONDITION) {
            let thresholds = [TaskThreshold::Share(Share::percent(50)), TaskThreshold::AllBut(1)];
            on.tasks = Some(self.pick(&thresholds));
            on.nth = Between::just(1);
        } else if is_of_restart && self.one_in(ODDS_OF_A_CONDITION / 2) {
            on.during = vec![Phase::Deployment];
            on.since = None;
        } else if is_of_restart && self.one_in(ODDS_OF_A_CONDITION) {
            on.generation = Some(Between::just(2));
        } else if is_of_task && !stateful.is_empty() && self.one_in(ODDS_OF_A_CONDITION / 2) {
            on.component = Some(self.pick(&stateful).name.to_string());
            on.nth = Between::just(1);
        } else if is_routine && event.named().checkpoint && self.one_in(ODDS_OF_A_CONDITION) {
            on.checkpoint = Some(self.draw_number(MAX_NUMBER));
            on.since = None;
        } else if is_routine && !self.spares_workers && self.one_in(ODDS_OF_A_CONDITION) {
            on.during = vec![Phase::Restore, Phase::Replay, Phase::CatchUp];
        }
    }

    fn draw_number(&mut self, max: u64) -> Between<u32> {
        Between::just(self.random.between(1, max) as u32)
    }
}

/// Makes `on` start counting when `earlier` fires, instead of at a fixed time.
fn after(earlier: &EventTriggerSpec, on: EventTriggerSpec) -> EventTriggerSpec {
    EventTriggerSpec { after: Some(Box::new(earlier.clone())), since: None, ..on }
}
