//! Triggers: the events and phases that a fault waits for.
//!
//! A trigger counts the observations of one kind, or the entries into a phase. Only occurrences
//! that meet every condition count, and the trigger fires at the `nth`. Conditions on phases are
//! evaluated after the observation is applied. With `after`, counting starts at the first
//! observation after the other trigger has fired.
//!
//! ```toml
//! on = { event = "checkpoint-acked", checkpoint = 7, share = "50%" }   # half of them
//! on = { event = "cut", checkpoint = "3..9", left = 1 }                 # all but one
//! on = { phase = "aligning", since = "storm" }                         # the next time
//! on = { event = "published", while = ["restore", "replay"], nth = 2 }
//! on = { event = "leads", after = { phase = "half-acknowledged", checkpoint = 7 } }
//! ```

use std::fmt;

use stormglass_sim::settings::{self, Field, Schema, SettingsError, SettingsValue, TreeNode};
use stormglass_sim::time::Span;
use stormglass_sim::units::{Between, Share, Text};

use super::event::Named;
use crate::problem::{InvalidValue, invalid};
use crate::scenario::{EventKind, Phase, ProtocolKind, Role, Target, Time};
use crate::units::{Drawn, Form, Stated};

/// A trigger that counts events or phase entries. `T` is the type of the time in `since`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventTrigger<F: Form, T: Text> {
    /// Event or phase that is counted.
    pub event: TriggerEvent,
    /// Occurrence at which the trigger fires, counted from 1.
    pub nth: F::Of<u32>,
    /// Number of tasks that must report the event for it to count, once per checkpoint or
    /// generation. If absent, every event counts.
    pub tasks: Option<TaskThreshold>,
    /// Only events of this checkpoint.
    pub checkpoint: Option<F::Of<u32>>,
    /// Only events of this generation.
    pub generation: Option<F::Of<u32>>,
    /// Only events from tasks of this component.
    pub component: Option<String>,
    /// Only observations from the process to which this target resolves at that time.
    pub reporter: Option<Target>,
    /// Only while every protocol with listed phases is in one of them. A checkpoint event is
    /// matched against the phases of its own checkpoint.
    pub during: Vec<Phase>,
    /// Counting starts at this time.
    pub since: Option<T>,
    /// Counting starts when this trigger has fired.
    pub after: Option<Box<EventTrigger<F, T>>>,
}

/// An event trigger as written in a scenario, with ranges.
pub type EventTriggerSpec = EventTrigger<Stated, Time>;
/// An event trigger in a plan, with the seed's values. `since` is relative to the start of the run.
pub type PlannedEventTrigger = EventTrigger<Drawn, Span>;

/// The event or phase that a trigger counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TriggerEvent {
    /// Observations of a kind.
    Observed(EventKind),
    /// Entries into a phase. Checkpoint and sink phases refer to the trigger's checkpoint. Without
    /// one, they refer to the newest checkpoint and to all transactions.
    Entered(Phase),
}

/// Number of tasks that must have reported an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TaskThreshold {
    /// A share of all tasks that report the event, rounded up.
    Share(Share),
    /// All tasks that report the event, except this number.
    AllBut(u16),
}

impl<F: Form, T: Text + Clone + PartialEq> EventTrigger<F, T> {
    /// Creates a trigger without conditions.
    pub fn new(event: TriggerEvent, nth: F::Of<u32>) -> Self {
        let (tasks, checkpoint, generation, component, by) = (None, None, None, None, None);
        let (during, since, after) = (Vec::new(), None, None);
        EventTrigger {
            event,
            nth,
            tasks,
            checkpoint,
            generation,
            component,
            reporter: by,
            during,
            since,
            after,
        }
    }

    /// Returns the counted event if the trigger has no conditions.
    pub fn unconditional_event(&self) -> Option<EventKind> {
        let is_plain = *self == EventTrigger::new(self.event, self.nth.clone());
        match self.event {
            TriggerEvent::Observed(kind) if is_plain => Some(kind),
            _ => None,
        }
    }

    /// Returns the name of the event or phase.
    pub const fn event_name(&self) -> &'static str {
        match self.event {
            TriggerEvent::Observed(kind) => kind.name(),
            TriggerEvent::Entered(phase) => phase.name(),
        }
    }

    /// Whether the trigger waits for a phase.
    pub const fn is_phase(&self) -> bool {
        matches!(self.event, TriggerEvent::Entered(_))
    }

    /// Returns the role of the process that reports the event. A phase has no such process and
    /// yields `Coordinator`.
    pub fn role(&self) -> Role {
        let role = match self.event {
            TriggerEvent::Observed(kind) => kind.role().or_else(|| self.reporter.as_ref()?.role()),
            TriggerEvent::Entered(_) => None,
        };
        role.unwrap_or(Role::Coordinator)
    }

    /// Whether the trigger waits for input or output, which is no observation.
    pub const fn is_io(&self) -> bool {
        matches!(self.event, TriggerEvent::Observed(kind) if kind.role().is_none())
    }

    /// Iterates over this trigger and the chain of its `after` triggers.
    pub fn chain(&self) -> impl Iterator<Item = &Self> {
        std::iter::successors(Some(self), |on| on.after.as_deref())
    }

    /// Checks that the event or phase can meet the conditions.
    pub(crate) fn check_conditions(&self) -> Result<(), InvalidValue> {
        let (name, subjects) = match self.event {
            TriggerEvent::Observed(kind) => (kind.name(), kind.named()),
            TriggerEvent::Entered(phase) => (phase.name(), phase.subject_fields()),
        };
        let conditions = [
            ("checkpoint", self.checkpoint.is_some() && !subjects.checkpoint, "a checkpoint"),
            ("generation", self.generation.is_some() && !subjects.generation, "a generation"),
            ("of", self.component.is_some() && !subjects.task, "a task"),
        ];
        if let Some((key, _, what)) = conditions.iter().find(|(_, is_wrong, _)| *is_wrong) {
            let help = format!("remove `{key}`, or wait for something else");
            return invalid(*key, format!("`{name}` does not belong to {what}"), help);
        }
        if let Some(tasks) = self.tasks {
            let key = match tasks {
                TaskThreshold::Share(_) => "share",
                TaskThreshold::AllBut(_) => "left",
            };
            if !matches!(self.event, TriggerEvent::Observed(kind) if kind.is_once_per_task()) {
                let all = EventKind::ALL.iter().filter(|kind| kind.is_once_per_task());
                let names: Vec<&str> = all.map(|kind| kind.name()).collect();
                let message = format!("`{name}` does not happen once per task");
                return invalid(key, message, format!("wait for {}", names.join(", ")));
            }
            if let TaskThreshold::Share(share) = tasks
                && !(1..=Share::percent(100).0).contains(&share.0)
            {
                let message = "`share` must be greater than 0%";
                return invalid(key, message, "write a share such as \"50%\"");
            }
        }
        if self.reporter.is_none() && self.is_io() {
            let message = format!("`{name}` happens in every process");
            return invalid("event", message, "name a role or a process, such as `by = \"store\"`");
        }
        if self.reporter.is_some() && matches!(self.event, TriggerEvent::Entered(_)) {
            let message = "`by` needs an `event`: a phase is not entered by a process";
            return invalid("by", message, "remove `by`, or wait for an event");
        }
        if self.reporter.as_ref().is_some_and(Target::needs_reporter) {
            let message = "`it` is always the process that makes the observation";
            return invalid("by", message, "name a role, a process or \"leader\"");
        }
        Ok(())
    }
}

impl EventTriggerSpec {
    /// Creates a trigger for the first entry into a phase after a random time in the fault window.
    pub fn phase(phase: Phase) -> EventTriggerSpec {
        let on = EventTrigger::new(TriggerEvent::Entered(phase), Between::just(1));
        EventTriggerSpec { since: Some(Time::Storm), ..on }
    }
}

/// Formats the trigger in one line, using its keys: `cut 3 of count checkpoint 7 while serving`.
impl fmt::Display for PlannedEventTrigger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.event_name(), self.nth)?;
        match self.tasks {
            Some(TaskThreshold::Share(share)) => write!(f, " share {}", share.print())?,
            Some(TaskThreshold::AllBut(left)) => write!(f, " left {left}")?,
            None => {}
        }
        let write_key =
            |f: &mut fmt::Formatter<'_>, key: &str, value: Option<&dyn fmt::Display>| {
                value.map_or(Ok(()), |value| write!(f, " {key} {value}"))
            };
        write_key(f, "of", self.component.as_ref().map(|component| component as _))?;
        write_key(f, "checkpoint", self.checkpoint.as_ref().map(|id| id as _))?;
        write_key(f, "generation", self.generation.as_ref().map(|id| id as _))?;
        write_key(f, "by", self.reporter.as_ref().map(|by| by as _))?;
        for (at, phase) in self.during.iter().enumerate() {
            write!(f, "{} {phase}", if at == 0 { " while" } else { "," })?;
        }
        write_key(f, "since", self.since.as_ref().map(|since| since as _))?;
        write_key(f, "after", self.after.as_ref().map(|on| on as _))
    }
}

/// The keys of a trigger that differ from its fields.
struct TriggerKeys<F: Form> {
    event: Option<EventKind>,
    phase: Option<Phase>,
    nth: Option<F::Of<u32>>,
    share: Option<Share>,
    left: Option<u16>,
    during: OneOrMore<Phase>,
}

impl<F: Form> TriggerKeys<F> {
    fn none() -> Self {
        let (event, phase, nth, share, left) = (None, None, None, None, None);
        TriggerKeys { event, phase, nth, share, left, during: OneOrMore(Vec::new()) }
    }
}

impl<F: Form, T: Text + Clone + PartialEq> EventTrigger<F, T> {
    const DOC: &str = "What a fault waits for: it strikes when an observation that meets every \
        condition has been made `nth` times. Needs `event` or `phase`.";

    fn keys(&self) -> TriggerKeys<F> {
        let (event, phase) = match self.event {
            TriggerEvent::Observed(kind) => (Some(kind), None),
            TriggerEvent::Entered(phase) => (None, Some(phase)),
        };
        let (share, left) = match self.tasks {
            Some(TaskThreshold::Share(share)) => (Some(share), None),
            Some(TaskThreshold::AllBut(left)) => (None, Some(left)),
            None => (None, None),
        };
        let (nth, during) = (Some(self.nth.clone()), OneOrMore(self.during.clone()));
        TriggerKeys { event, phase, nth, share, left, during }
    }

    fn fields<'a>(&'a mut self, keys: &'a mut TriggerKeys<F>) -> Vec<Field<'a>> {
        let nth = "Which occurrence, counting from 1: a number or a range such as \"3..9\". \
            Default 1 if there is any other condition.";
        let share = "Counts once per checkpoint or generation, when this share of the tasks has \
            had the event: \"50%\".";
        let left = "Counts once per checkpoint or generation, when all but this number of tasks \
            have had the event.";
        let checkpoint =
            "Only for this checkpoint: its number, or a range of which the seed draws one.";
        let generation =
            "Only for this generation: its number, or a range of which the seed draws one.";
        let by = "Only observations of this process: a role, a member, \"leader\", \
            \"worker-of:count\", ...";
        let during = "Only while each protocol of which phases are named is in one of them: a \
            phase or a list of phases.";
        let since = "Counting starts at this time: \"30s\", \"20%..40%\" of the input's duration, \
            or \"storm\" for any time at which faults are injected.";
        Vec::from([
            Field::new("event", "The kind of observation that is counted.", &mut keys.event),
            Field::new("phase", "The phase whose beginnings are counted.", &mut keys.phase),
            Field::new("nth", nth, &mut keys.nth),
            Field::new("share", share, &mut keys.share),
            Field::new("left", left, &mut keys.left),
            Field::new("checkpoint", checkpoint, &mut self.checkpoint),
            Field::new("generation", generation, &mut self.generation),
            Field::new("of", "Only for tasks of this component.", &mut self.component),
            Field::new("by", by, &mut self.reporter),
            Field::new("while", during, &mut keys.during),
            Field::new("since", since, &mut self.since),
            Field::new("after", "Counting starts when this trigger has fired.", &mut self.after),
        ])
    }

    /// Sets the fields that are derived from `keys`, and validates the trigger.
    fn apply_keys(&mut self, keys: TriggerKeys<F>) -> Result<(), InvalidValue> {
        self.event = match (keys.event, keys.phase) {
            (Some(kind), None) => TriggerEvent::Observed(kind),
            (None, Some(phase)) => TriggerEvent::Entered(phase),
            (Some(_), Some(_)) => {
                let message = "a trigger cannot wait for both an `event` and a `phase`";
                let help = "remove one of them; `while` is a condition on phases";
                return invalid("phase", message, help);
            }
            (None, None) => {
                let message = "the trigger has neither `event` nor `phase`";
                return invalid("", message, "add one, such as `event = \"cut\"`");
            }
        };
        self.tasks = match (keys.share, keys.left) {
            (Some(_), Some(_)) => {
                return invalid(
                    "left",
                    "use either `share` or `left`, not both",
                    "remove one of them",
                );
            }
            (Some(share), None) => Some(TaskThreshold::Share(share)),
            (None, left) => left.map(TaskThreshold::AllBut),
        };
        self.during = keys.during.0;
        match (keys.nth, self.unconditional_event()) {
            (Some(nth), _) => self.nth = nth,
            (None, None) => {}
            (None, Some(kind)) => {
                let message = format!("the trigger does not say which `{kind}`");
                return invalid("", message, "add `nth = 1` or another condition");
            }
        }
        self.check_conditions()
    }
}

impl<F: Form, T: Text + Clone + PartialEq> SettingsValue for EventTrigger<F, T> {
    fn blank() -> Self {
        let nth = F::Of::<u32>::from_number(1).expect("numbers can be bare");
        EventTrigger::new(TriggerEvent::Observed(EventKind::ALL[0]), nth)
    }
    fn read(&mut self, from: &TreeNode) -> Result<(), SettingsError> {
        *self = EventTrigger::blank();
        let mut keys = TriggerKeys::none();
        settings::read_table(&mut self.fields(&mut keys), from)?;
        self.apply_keys(keys).map_err(|InvalidValue { path, message, help }| {
            from.get(&path).map_or(from, |entry| &entry.value).error(message, help)
        })
    }
    fn write(&self) -> TreeNode {
        settings::write_table(self.clone().fields(&mut self.keys()))
    }
    fn schema(&self) -> Schema {
        settings::describe(Self::DOC, Self::blank().fields(&mut TriggerKeys::none()))
    }
}

/// A nested trigger, as in `after`.
impl<F: Form, T: Text + Clone + PartialEq> SettingsValue for Box<EventTrigger<F, T>> {
    fn blank() -> Self {
        Box::new(EventTrigger::blank())
    }
    fn read(&mut self, from: &TreeNode) -> Result<(), SettingsError> {
        self.as_mut().read(from)
    }
    fn write(&self) -> TreeNode {
        self.as_ref().write()
    }
    fn schema(&self) -> Schema {
        Schema::Recursive
    }
}

/// One value, or a list of them.
struct OneOrMore<T>(Vec<T>);

impl<T: SettingsValue> SettingsValue for OneOrMore<T> {
    fn blank() -> Self {
        OneOrMore(Vec::new())
    }
    fn read(&mut self, from: &TreeNode) -> Result<(), SettingsError> {
        if matches!(from.tree, settings::SettingsTree::List(_)) {
            return self.0.read(from);
        }
        let mut single = T::blank();
        single.read(from)?;
        self.0 = Vec::from([single]);
        Ok(())
    }
    fn write(&self) -> TreeNode {
        self.0.write()
    }
    fn schema(&self) -> Schema {
        Schema::Either(Vec::from([T::blank().schema(), self.0.schema()]))
    }
    fn is_absent(&self) -> bool {
        self.0.is_empty()
    }
}

impl Phase {
    /// Returns the subject fields that an entry into this phase can have.
    const fn subject_fields(self) -> Named {
        let checkpoint = matches!(self.protocol(), ProtocolKind::Checkpoint | ProtocolKind::Sink);
        Named { checkpoint, generation: false, task: false }
    }
}
