//! Fault plans: the concrete faults of one seed, as data that can be printed, edited, shrunk and
//! replayed. `stormglass-generators` creates them.

use stormglass_api::planted::BuggifyPoint;
use stormglass_runner::stored::Format;
use stormglass_sim::fault::Break;
use stormglass_sim::settings::settings;
use stormglass_sim::time::{Instant, Span};
pub use stormglass_sim::units::Seed;
use stormglass_sim::units::Text;

use crate::json;
use crate::problem::Diagnostic;
use crate::scenario::{Action, Operation, PlannedEventTrigger, Scenario, Target};
use crate::units::Drawn;

/// The faults of one run.
#[settings(no_schema)]
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// Version of the format.
    #[setting(default = 1)]
    pub version: u32,
    /// Name of the scenario for which the plan was generated.
    pub scenario: String,
    /// Seed from which the plan was generated.
    #[serde(with = "seed_as_text")]
    pub seed: u64,
    /// Operator requests to the cluster, sorted by time.
    #[setting(default)]
    pub operations: Vec<PlannedOperation>,
    /// Buggify points of the engine that are enabled.
    #[setting(default, key = "buggify_points")]
    pub buggify_points: Vec<BuggifyPoint>,
    /// The faults, in the scenario's order.
    pub faults: Vec<PlannedFault>,
    /// Points at which the run's randomness diverges from that of its seed, sorted by time.
    #[setting(default)]
    pub forks: Vec<Fork>,
    /// Set if the faults belong to a trial. `seed` is then that of its trunk.
    #[setting(default)]
    pub trial: Option<Trial>,
}

/// A run that follows the *trunk*, which is the job without faults, for a part of a long input. It
/// then meets the faults of its plan, and ends when it has recovered from them.
#[settings(no_schema)]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Trial {
    /// Seed of the faults, and of all random draws from `start` on.
    #[serde(with = "seed_as_text")]
    pub seed: u64,
    /// Time at which the run leaves the trunk. In skipped idle time, that waits for the skip to
    /// end.
    pub start: Instant,
    /// Whether the run continues to the end of the input in any case.
    pub is_whole: bool,
}

/// From this instant on, all random draws of the simulation differ. Everything before it, and
/// what is already in flight, stays the same.
#[settings(no_schema)]
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Fork {
    /// Time of the fork.
    pub at: Instant,
    /// Number that distinguishes this fork from others.
    pub n: u64,
}

/// An operation whose time has been chosen.
#[settings(no_schema)]
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PlannedOperation {
    /// Time of the request, by the operator's clock.
    pub at: Instant,
    /// The requested operation.
    pub operation: Operation,
    /// Time without a reply after which the operator abandons the request. If absent, never.
    #[setting(default)]
    pub timeout: Option<Span>,
    /// The protocol step from which `at` was derived. In a saved plan it is only informational.
    #[setting(default)]
    pub step: Option<PlannedEventTrigger>,
}

/// A fault whose random values have all been chosen.
#[settings(no_schema)]
#[derive(Clone, PartialEq, Debug)]
pub struct PlannedFault {
    /// Time or event at which the fault is injected.
    pub trigger: Trigger,
    /// Effect of the fault.
    pub action: PlannedAction,
    /// The target: a specific process, or one that is resolved when the fault is injected.
    pub target: Target,
    /// Actual time and target in a run; absent before the run.
    #[setting(default)]
    pub resolved: Option<Resolved>,
}

/// An action with a concrete value for every quantity.
pub type PlannedAction = Action<Drawn>;

impl PlannedFault {
    /// Returns the injection time, or `None` if the fault waits for an event.
    pub fn at(&self) -> Option<Instant> {
        match self.trigger {
            Trigger::At(at) => Some(at),
            Trigger::On(_) => None,
        }
    }
    /// Returns the label by which campaigns count faults: action, kind of target and trigger event,
    /// if any. Examples: `crash leader`, `crash it at raft-vote-granted`.
    pub fn kind(&self) -> String {
        let kind = self.action.kind_label(&self.target);
        match &self.trigger {
            Trigger::At(_) => kind,
            Trigger::On(on) => format!("{kind} at {}", on.event_name()),
        }
    }

    /// Returns the process that the fault hit in a run, or the planned target if it is unresolved.
    pub fn effective_target(&self) -> Target {
        let actual = self.resolved.as_ref().map(|resolved| Target::parse(&resolved.target));
        actual.and_then(Result::ok).unwrap_or_else(|| self.target.clone())
    }
}

/// Condition on which a fault is injected.
#[settings(no_schema)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trigger {
    /// At an instant of true time since the start of the run.
    At(Instant),
    /// As soon as an event or phase has been observed a given number of times.
    On(PlannedEventTrigger),
}

/// Actual time and target of a fault in a run.
#[settings(no_schema)]
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Resolved {
    /// Time of the injection.
    pub at: Instant,
    /// Name of the process that was hit.
    pub target: String,
    /// For a trigger: the number of the observation that fired it, counted over the whole run.
    /// It identifies the point within the handler that ran at that instant.
    #[setting(default)]
    pub observation: Option<u64>,
}

impl Plan {
    /// Adds a rescale operation at `middle`, the midpoint of the input. If the job is stopped or
    /// killed by then, the rescale comes halfway to that stop.
    pub fn add_rescale(&mut self, operation: Operation, middle: Span) {
        let middle = Instant::ZERO + middle;
        let end = self.operations.last().filter(|last| {
            last.at <= middle
                && matches!(
                    last.operation,
                    Operation::StopWithSavepoint { .. } | Operation::Kill {}
                )
        });
        let at = end.map_or(middle, |end| Instant(end.at.nanos() / 2));
        let index = self.operations.partition_point(|other| other.at < at);
        self.operations
            .insert(index, PlannedOperation { at, operation, timeout: None, step: None });
    }

    /// Creates a plan without faults or operations.
    pub fn new(scenario: &str, seed: u64) -> Plan {
        let (operations, buggify_points, faults, forks) = Default::default();
        let version = Format::FaultPlan.version();
        let scenario = scenario.to_string();
        Plan { version, scenario, seed, operations, buggify_points, faults, forks, trial: None }
    }

    /// Returns the seed by which reports and commands name the run.
    pub fn run_seed(&self) -> u64 {
        self.trial.map_or(self.seed, |trial| trial.seed)
    }

    /// Whether the run must be prepared for faults that destroy durable data. A trunk always is,
    /// because all trials share it.
    pub fn may_destroy(&self) -> bool {
        self.trial.is_some() || self.faults.iter().any(|fault| fault.action.destroys())
    }

    /// Returns the number of faults that never heal.
    pub fn permanent_faults(&self) -> u64 {
        self.faults.iter().filter(|fault| fault.action.is_permanent()).count() as u64
    }

    /// Returns the time that the job has to finish. Each permanent fault extends it, because the
    /// job may notice that fault only while recovering from another one. So do silent breaks: an
    /// idle connection fails only at its next use, which can follow the restart for a busy one.
    pub fn drain_timeout(&self, scenario: &Scenario, input_duration: Span) -> Span {
        let has_silent_break = self.faults.iter().any(|fault| {
            matches!(fault.action, Action::BreakConnections { how: Break::Silent, .. })
        });
        let recoveries = 1 + self.permanent_faults() + u64::from(has_silent_break);
        scenario.drain_timeout(input_duration) * recoveries
    }

    /// Returns a copy without the times and targets that a run resolved, so that each fault fires
    /// on its trigger again.
    #[must_use]
    pub fn unresolved(&self) -> Plan {
        let mut plan = self.clone();
        plan.faults.iter_mut().for_each(|fault| fault.resolved = None);
        plan
    }

    /// Returns a plan with the same input, but other delays, and its timed triggers later by
    /// `shift`. `number` tells such plans apart. It is meant to run [unresolved](Self::unresolved).
    #[must_use]
    pub fn nearby(&self, number: u64, shift: Span) -> Plan {
        let mut plan = self.clone();
        // The trunk of a trial has no forks.
        let at = self.trial.map_or(Instant::ZERO, |trial| trial.start);
        plan.forks.push(Fork { at, n: number });
        plan.forks.sort_unstable();
        for fault in &mut plan.faults {
            if let Trigger::At(at) = &mut fault.trigger {
                *at += shift;
            }
        }
        plan
    }

    /// Returns the faults that fired in a run, each pinned to its resolved time and process. The
    /// result can be applied to a run with different events.
    #[must_use]
    pub fn pinned(&self) -> Plan {
        let fired = self.faults.iter().filter_map(|fault| {
            let Resolved { at, target, .. } = fault.resolved.as_ref()?;
            let target = Target::parse(target).ok()?;
            let (trigger, action) = (Trigger::At(*at), fault.action.clone());
            Some(PlannedFault { trigger, action, target, resolved: None })
        });
        Plan { faults: fired.collect(), ..self.clone() }
    }

    /// Writes the plan as indented JSON, with a unit on every duration.
    pub fn to_json(&self) -> String {
        json::to_pretty(self)
    }

    /// Parses the output of [`Plan::to_json`], possibly edited by hand.
    ///
    /// # Errors
    /// If the text is not a plan, or has a newer version.
    pub fn from_json(json: &str, source_name: &str) -> Result<Plan, Diagnostic> {
        if !json.trim_start().starts_with('{') {
            let problem = Diagnostic::new(source_name, "this is not a plan: it is not JSON");
            return Err(problem.help("`run --dry-run --json` writes the plan of a scenario"));
        }
        Format::FaultPlan.version_of_json(json).map_err(|why| Diagnostic::new(source_name, why))?;
        let tree = json::parse(json).map_err(|error| json::diagnostic(json, source_name, error))?;
        json::read(&tree, json, source_name)
    }
}

/// A seed is written as a string, because many readers of JSON round large numbers.
mod seed_as_text {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::Seed;

    pub(super) fn serialize<S: Serializer>(seed: &u64, to: S) -> Result<S::Ok, S::Error> {
        Seed(*seed).serialize(to)
    }
    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<u64, D::Error> {
        Seed::deserialize(from).map(|seed| seed.0)
    }
}
