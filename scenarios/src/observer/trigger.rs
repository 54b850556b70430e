//! Runtime state of triggers with conditions.
//!
//! A trigger says when a fault is injected. It is a chain of *stages*, each of which waits for the
//! n-th occurrence of an event, or for a protocol to enter a phase. The fault fires when the last
//! stage completes.

use stormglass_api::ids::{CheckpointId, TaskId};
use stormglass_format::scenario::{
    EventKind, EventSubject, Phase, PlannedEventTrigger, ProtocolKind, ProtocolPhases,
    TaskThreshold, TriggerEvent,
};
use stormglass_sim::time::Instant;
use stormglass_sim::watch::Stamp;

use super::targets::{TargetResolver, TriggerContext};
use crate::protocol_state::Backlog;

/// Number of checkpoints or generations whose tasks are counted. Older ones produce no more events.
const MAX_GROUPS: usize = 8;

#[derive(Clone, Debug)]
pub(crate) struct ConditionalTrigger {
    /// Events that must still occur, the next one last.
    stages: Vec<TriggerStage>,
}

#[derive(Clone, Debug)]
struct TriggerStage {
    awaited: PlannedEventTrigger,
    /// Number of tasks of one checkpoint or generation that must report the event for one
    /// occurrence.
    required_tasks: Option<usize>,
    occurrences: u32,
    /// The tasks that have reported the event, by checkpoint or generation.
    groups: Vec<(u32, Vec<TaskId>)>,
    /// Whether the awaited phase held at the last check.
    was_in_phase: bool,
}

/// An event, with the state needed to evaluate triggers.
pub(crate) struct TriggerInput<'a> {
    pub(crate) at: Stamp,
    pub(crate) subject: EventSubject,
    pub(crate) kind: Option<EventKind>,
    pub(crate) targets: TargetResolver<'a>,
    pub(crate) backlog: Option<Backlog>,
}

impl TriggerInput<'_> {
    /// Returns the details that fault targets can refer to.
    pub(crate) fn context(&self) -> TriggerContext {
        TriggerContext { reporter: Some(self.at.node), checkpoint: self.subject.checkpoint }
    }
}

impl ConditionalTrigger {
    pub(crate) fn new(
        awaited: &PlannedEventTrigger,
        targets: &TargetResolver<'_>,
    ) -> ConditionalTrigger {
        let stages = awaited.chain().map(|on| TriggerStage::new(on, targets)).collect();
        ConditionalTrigger { stages }
    }

    /// Returns the event kind that the current stage waits for; `None` if it waits for a phase.
    pub(crate) fn kind(&self) -> Option<EventKind> {
        match self.stages.last()?.awaited.event {
            TriggerEvent::Observed(kind) => Some(kind),
            TriggerEvent::Entered(_) => None,
        }
    }

    /// Returns the number of occurrences of the final event; zero while an earlier one is awaited.
    pub(crate) fn occurrences(&self) -> u64 {
        self.stages.first().map_or(0, |stage| stage.occurrences.into())
    }

    /// Handles an observation. Returns the context for the fault if it completes the last stage.
    pub(crate) fn on_observation(&mut self, input: &TriggerInput<'_>) -> Option<TriggerContext> {
        // Tuple executions and I/O steps never change a phase.
        let keeps_phases =
            input.kind.is_some_and(|kind| kind == EventKind::Executed || kind.role().is_none());
        let stage = self.stages.last_mut()?;
        if stage.awaited.is_phase() && keeps_phases {
            return None;
        }

        if !stage.on_observation(input) {
            return None;
        }
        let last = self.stages.pop()?.awaited;
        if let Some(next) = self.stages.last_mut() {
            next.activate(input);
            return None;
        }
        Some(match last.event {
            TriggerEvent::Observed(_) => input.context(),
            TriggerEvent::Entered(_) => {
                TriggerContext { checkpoint: last.checkpoint.map(CheckpointId), ..input.context() }
            }
        })
    }
}

impl TriggerStage {
    fn new(awaited: &PlannedEventTrigger, targets: &TargetResolver<'_>) -> TriggerStage {
        let required_tasks = match (awaited.tasks, awaited.event) {
            (Some(tasks), TriggerEvent::Observed(kind)) => {
                let reporting = targets.reporting_tasks(kind, awaited.component.as_deref());
                Some(match tasks {
                    TaskThreshold::Share(share) => {
                        (u64::from(share.0) * reporting as u64).div_ceil(1_000_000) as usize
                    }
                    TaskThreshold::AllBut(left) => reporting.saturating_sub(left.into()),
                })
            }
            _ => None,
        };
        let is_initial = |phase| ProtocolPhases::INITIAL.contains(phase);
        let was_in_phase =
            matches!(awaited.event, TriggerEvent::Entered(phase) if is_initial(phase));
        TriggerStage {
            awaited: awaited.clone(),
            required_tasks,
            occurrences: 0,
            groups: Vec::new(),
            was_in_phase,
        }
    }

    /// Activates the stage. It counts from the next observation on.
    fn activate(&mut self, input: &TriggerInput<'_>) {
        if let TriggerEvent::Entered(phase) = self.awaited.event {
            self.was_in_phase = self.is_in_phase(phase, input, None);
        }
    }

    /// Handles an observation, and returns whether it completes this stage.
    fn on_observation(&mut self, input: &TriggerInput<'_>) -> bool {
        let happens = match self.awaited.event {
            TriggerEvent::Observed(kind) => input.kind == Some(kind),
            TriggerEvent::Entered(phase) => {
                let before = self.was_in_phase;
                self.was_in_phase = self.is_in_phase(phase, input, None);
                self.was_in_phase && !before
            }
        };
        if !happens || !self.conditions_hold(input) || !self.count_task(&input.subject) {
            return false;
        }
        self.occurrences += 1;
        self.occurrences == self.awaited.nth
    }

    /// Whether the event meets the stage's filters on time, checkpoint, generation, component,
    /// reporter and phases.
    fn conditions_hold(&self, input: &TriggerInput<'_>) -> bool {
        let subject = &input.subject;
        let on = &self.awaited;
        let same =
            |wanted: Option<u32>, actual: Option<u32>| wanted.is_none_or(|n| actual == Some(n));
        let is_event = matches!(on.event, TriggerEvent::Observed(_));
        on.since.is_none_or(|since| input.at.time >= Instant::ZERO + since)
            && (!is_event || same(on.checkpoint, subject.checkpoint.map(|id| id.0)))
            && same(on.generation, subject.generation.map(|id| id.0))
            && on.component.as_ref().is_none_or(|name| {
                subject.task.is_some_and(|task| input.targets.is_task_of(task, name))
            })
            && on
                .reporter
                .as_ref()
                .is_none_or(|reporter| input.targets.matches(reporter, input.at.node))
            && ProtocolKind::ALL.iter().all(|protocol| self.matches_during(*protocol, input))
    }

    /// Whether `protocol` is in one of the phases that `during` lists for it. True if none is
    /// listed.
    fn matches_during(&self, protocol: ProtocolKind, input: &TriggerInput<'_>) -> bool {
        let mut named = self.awaited.during.iter().filter(|phase| phase.protocol() == protocol);
        named.clone().next().is_none()
            || named.any(|phase| self.is_in_phase(*phase, input, Some(&input.subject)))
    }

    /// Whether `phase` holds. It refers to the checkpoint that the trigger names; otherwise a
    /// checkpoint phase refers to the checkpoint of `subject`.
    fn is_in_phase(
        &self,
        phase: Phase,
        input: &TriggerInput<'_>,
        subject: Option<&EventSubject>,
    ) -> bool {
        let about = subject.filter(|_| phase.protocol() == ProtocolKind::Checkpoint);
        let about = about.and_then(|subject| subject.checkpoint);
        let checkpoint = self.awaited.checkpoint.map(CheckpointId).or(about);
        let current = input.targets.protocols.phases(input.at.time, input.backlog);
        input.targets.is_in_phase(phase, checkpoint, current)
    }

    /// Counts the reporting task, and returns whether it is the last one required. Always true if
    /// tasks are not counted.
    fn count_task(&mut self, subject: &EventSubject) -> bool {
        let Some(required) = self.required_tasks else { return true };
        let by_generation = self.awaited.event == TriggerEvent::Observed(EventKind::Restored);
        let group = match by_generation {
            true => subject.generation.map(|id| id.0),
            false => subject.checkpoint.map(|id| id.0),
        };
        let (Some(group), Some(task)) = (group, subject.task) else { return false };
        if !self.groups.iter().any(|(known, _)| *known == group) {
            if self.groups.len() == MAX_GROUPS {
                self.groups.remove(0);
            }
            self.groups.push((group, Vec::new()));
        }
        let known = self.groups.iter_mut().find(|(known, _)| *known == group);
        let (_, tasks) = known.expect("it has just been put in");
        if tasks.contains(&task) {
            return false;
        }
        tasks.push(task);
        tasks.len() == required
    }
}
