//! Triggers: the events and phases that a fault waits for.
//!
//! An observation is an event that a simulated process reports, and a phase is a stage of a
//! protocol, such as barrier alignment. A trigger counts the observations of one kind, or the
//! entries into a phase. Only occurrences that meet every condition count, and the trigger fires at
//! the `nth`. Conditions on phases are evaluated after the observation is applied. With `after`,
//! counting starts at the first observation after the other trigger has fired.
//!
//! ```toml
//! on = { event = "checkpoint-acked", checkpoint = 7, share = "50%" }   # half of them
//! on = { event = "cut", checkpoint = "3..9", left = 1 }                 # all but one
//! on = { phase = "aligning", since = "fault-phase" }                         # the next time
//! on = { event = "published", while = ["restore", "replay"], nth = 2 }
//! on = { event = "leads", after = { phase = "half-acknowledged", checkpoint = 7 } }
//! ```

use std::fmt;

use schemars::json_schema;
use stormglass_sim::serde_as_tree;
use stormglass_sim::settings::{
    SettingsError, SettingsTree, SettingsValue, TreeForm, TreeNode, settings,
};
use stormglass_sim::time::Span;
use stormglass_sim::units::{Between, Share, Text};

use super::action::DescribeValue;
use super::event::Named;
use crate::problem::{InvalidValue, invalid};
use crate::scenario::{EventKind, Phase, ProtocolKind, Role, Target, Time};
use crate::units::{Drawn, Form, Stated};

/// A trigger that counts events or phase entries. `T` is the type of the time in `since`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventTrigger<F: Form, T: Text> {
    /// The event or phase that is counted.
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

/// What a trigger counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TriggerEvent {
    /// Occurrences of an event.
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
    /// Creates a trigger that fires at the `nth` occurrence, without further conditions.
    pub fn new(event: TriggerEvent, nth: F::Of<u32>) -> Self {
        EventTrigger {
            event,
            nth,
            tasks: None,
            checkpoint: None,
            generation: None,
            component: None,
            reporter: None,
            during: Vec::new(),
            since: None,
            after: None,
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

    /// Returns the name of the counted event or phase.
    pub const fn event_name(&self) -> &'static str {
        match self.event {
            TriggerEvent::Observed(kind) => kind.name(),
            TriggerEvent::Entered(phase) => phase.name(),
        }
    }

    /// Whether the trigger counts entries into a phase.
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

    /// Whether the trigger waits for an I/O event, such as a file sync, rather than an observation.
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
                let per_task_kinds = EventKind::ALL.iter().filter(|kind| kind.is_once_per_task());
                let names: Vec<&str> = per_task_kinds.map(|kind| kind.name()).collect();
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
            let message = "`by` cannot be `it`, which already means the reporting process";
            return invalid("by", message, "name a role, a process or \"leader\"");
        }
        Ok(())
    }
}

impl EventTriggerSpec {
    /// Creates a trigger for the first entry into a phase after a random time in the fault phase.
    pub fn phase(phase: Phase) -> EventTriggerSpec {
        let on = EventTrigger::new(TriggerEvent::Entered(phase), Between::just(1));
        EventTriggerSpec { since: Some(Time::FaultPhase), ..on }
    }
}

/// Describes the trigger for reports: "the 3rd `cut` event of count while serving".
impl fmt::Display for PlannedEventTrigger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let suffix = match (self.nth % 100, self.nth % 10) {
            (11..=13, _) => "th",
            (_, 1) => "st",
            (_, 2) => "nd",
            (_, 3) => "rd",
            _ => "th",
        };
        let noun = if matches!(self.event, TriggerEvent::Entered(_)) { "phase" } else { "event" };
        write!(f, "the {}{suffix} `{}` {noun}", self.nth, self.event_name())?;
        match self.tasks {
            Some(TaskThreshold::Share(share)) => write!(f, " in {} of the tasks", share.print())?,
            Some(TaskThreshold::AllBut(left)) => write!(f, " in all but {left} of the tasks")?,
            None => {}
        }
        let write_key =
            |f: &mut fmt::Formatter<'_>, key: &str, value: Option<&dyn fmt::Display>| {
                value.map_or(Ok(()), |value| write!(f, " {key} {value}"))
            };
        write_key(f, "of", self.component.as_ref().map(|component| component as _))?;
        write_key(f, "for checkpoint", self.checkpoint.as_ref().map(|id| id as _))?;
        write_key(f, "in job generation", self.generation.as_ref().map(|id| id as _))?;
        write_key(f, "by", self.reporter.as_ref().map(|by| by as _))?;
        for (at, phase) in self.during.iter().enumerate() {
            write!(f, "{} {phase}", if at == 0 { " while" } else { "," })?;
        }
        let since = self.since.as_ref().map(DescribeValue::describe);
        write_key(f, "after", since.as_ref().map(|since| since as _))?;
        write_key(f, "after", self.after.as_ref().map(|on| on as _))
    }
}

/// The trigger of a fault. It fires at the `nth` observation that meets every condition. Needs
/// `event` or `phase`.
#[settings]
struct Written<Number, Since, After> {
    /// The kind of observation that is counted.
    #[setting(default)]
    event: Option<EventKind>,
    /// The phase whose entries are counted.
    #[setting(default)]
    phase: Option<Phase>,
    /// Which occurrence, counting from 1: a number or a range such as "3..9". Default 1 if there is
    /// any other condition.
    #[setting(default)]
    nth: Option<Number>,
    /// Counts once per checkpoint or generation, when this share of the tasks has reported the
    /// event: "50%".
    #[setting(default)]
    share: Option<Share>,
    /// Counts once per checkpoint or generation, when all but this number of tasks have reported
    /// the event.
    #[setting(default)]
    left: Option<u16>,
    /// Only for this checkpoint: its number, or a range from which the seed draws one.
    #[setting(default)]
    checkpoint: Option<Number>,
    /// Only for this generation: its number, or a range from which the seed draws one.
    #[setting(default)]
    generation: Option<Number>,
    /// Only for tasks of this component.
    #[setting(default, key = "of")]
    component: Option<String>,
    /// Only observations reported by this process: a role, a member, "leader", "worker-of:count",
    /// ...
    #[setting(default, key = "by")]
    reporter: Option<Target>,
    /// Only during this phase, or during these phases. If the list has several phases of one
    /// protocol, any of them matches.
    #[setting(default, key = "while")]
    during: Option<PhaseList>,
    /// Counting starts at this time: "30s", "20%..40%" of the input's duration, or "fault-phase"
    /// for any time at which faults are injected.
    #[setting(default)]
    since: Option<Since>,
    /// Counting starts when this trigger has fired.
    #[setting(default)]
    after: Option<Box<After>>,
}

type WrittenTrigger<F, T> = Written<<F as Form>::Of<u32>, T, EventTrigger<F, T>>;

impl<F: Form, T: Text + Clone + PartialEq> EventTrigger<F, T> {
    fn from_keys(keys: WrittenTrigger<F, T>) -> Result<Self, InvalidValue> {
        let event = match (keys.event, keys.phase) {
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
        let tasks = match (keys.share, keys.left) {
            (Some(_), Some(_)) => {
                let message = "use either `share` or `left`, not both";
                return invalid("left", message, "remove one of them");
            }
            (Some(share), None) => Some(TaskThreshold::Share(share)),
            (None, left) => left.map(TaskThreshold::AllBut),
        };
        let has_nth = keys.nth.is_some();
        let trigger = EventTrigger {
            event,
            nth: keys.nth.or(Text::from_number(1)).expect("numbers can be bare"),
            tasks,
            checkpoint: keys.checkpoint,
            generation: keys.generation,
            component: keys.component,
            reporter: keys.reporter,
            during: keys.during.map_or(Vec::new(), |phases| phases.0),
            since: keys.since,
            after: keys.after,
        };
        if let Some(kind) = trigger.unconditional_event()
            && !has_nth
        {
            let message = format!("the trigger does not say which `{kind}`");
            return invalid("", message, "add `nth = 1` or another condition");
        }
        trigger.check_conditions().map(|()| trigger)
    }
}

impl<F: Form, T: Text + SettingsValue + Clone + PartialEq> TreeForm for EventTrigger<F, T>
where
    Self: SettingsValue,
{
    fn read_tree(from: &TreeNode) -> Result<Self, SettingsError> {
        Self::from_keys(Written::read(from)?).map_err(|InvalidValue { path, message, help }| {
            from.get(&path).map_or(from, |entry| &entry.value).error(message, help)
        })
    }
    fn write_tree(&self) -> TreeNode {
        let (event, phase) = match self.event {
            TriggerEvent::Observed(kind) => (Some(kind), None),
            TriggerEvent::Entered(phase) => (None, Some(phase)),
        };
        let (share, left) = match self.tasks {
            Some(TaskThreshold::Share(share)) => (Some(share), None),
            Some(TaskThreshold::AllBut(left)) => (None, Some(left)),
            None => (None, None),
        };
        let trigger = self.clone();
        Written {
            event,
            phase,
            nth: Some(trigger.nth),
            share,
            left,
            checkpoint: trigger.checkpoint,
            generation: trigger.generation,
            component: trigger.component,
            reporter: trigger.reporter,
            during: (!self.during.is_empty()).then_some(PhaseList(trigger.during)),
            since: trigger.since,
            after: trigger.after,
        }
        .write()
    }
}
serde_as_tree!(EventTriggerSpec, schema = WrittenTrigger::<Stated, Time>::json_schema);
serde_as_tree!(PlannedEventTrigger);

struct PhaseList(Vec<Phase>);

impl TreeForm for PhaseList {
    fn read_tree(from: &TreeNode) -> Result<Self, SettingsError> {
        match from.tree {
            SettingsTree::List(_) => Vec::read(from).map(PhaseList),
            _ => Phase::read(from).map(|phase| PhaseList(vec![phase])),
        }
    }
    fn write_tree(&self) -> TreeNode {
        self.0.write()
    }
}
serde_as_tree!(
    PhaseList,
    schema = |generator| json_schema!({
        "anyOf": [generator.subschema_for::<Phase>(), generator.subschema_for::<Vec<Phase>>()],
    })
);

impl Phase {
    /// Returns the subject fields that an entry into this phase can have.
    const fn subject_fields(self) -> Named {
        let checkpoint = matches!(self.protocol(), ProtocolKind::Checkpoint | ProtocolKind::Sink);
        Named { checkpoint, generation: false, task: false }
    }
}
