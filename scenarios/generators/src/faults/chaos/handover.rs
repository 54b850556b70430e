//! The chaos generator `handover`: faults between a decision and its effect. One process fails at a
//! specific step of a protocol, and a second one may fail while the cluster recovers.
//!
//! A precondition is the failure that must happen for a step to occur, such as a lost worker. A
//! template is an action with ranges for its parameters, and a target. A seed first draws the
//! precondition of the step, and draws the role and the kind of a fault before its template.
//! Otherwise most seeds would hit checkpoints, which have the most steps, and link cuts, which have
//! the most templates.

use stormglass_format::plan::{PlannedFault, PlannedOperation};
use stormglass_format::scenario::{
    Action, ActionKind, EventKind, EventTriggerSpec, Role, Target, Time, TriggerEvent,
};
use stormglass_sim::draw::Draw;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Between;

use super::fault_window::FaultWindow;
use super::repertoire::templates;
use super::template::FaultTemplate;
use super::trigger_points::{self, Precondition};
use crate::faults::keyed_rng::KeyedRng;

/// Actions that make a process or its disk temporarily unavailable.
const OUTAGE_KINDS: [ActionKind; 9] = [
    ActionKind::Crash,
    ActionKind::CrashMachine,
    ActionKind::Isolate,
    ActionKind::Pause,
    ActionKind::Cut,
    ActionKind::Partition,
    ActionKind::StallDisk,
    ActionKind::FailWrites,
    ActionKind::FailSyncs,
];

/// Preconditions to draw from. `WorkerLost` has double weight because recovery has the most at
/// stake.
const PRECONDITIONS: [Precondition; 4] = [
    Precondition::Nothing,
    Precondition::WorkerLost,
    Precondition::WorkerLost,
    Precondition::LeaderLost,
];

/// Maximum number of tuples executed before the second fault, about one second of work.
const MAX_TUPLES_BETWEEN: u32 = 400;
/// Maximum time between an operation and the fault that disturbs it.
const OPERATION_JITTER: Span = Span::millis(30);
// Probabilities in parts per million.
const HALF: u32 = 500_000;
const QUARTER: u32 = 250_000;

pub(super) fn faults(
    window: &FaultWindow<'_>,
    rng: &KeyedRng,
    times: &Between<u32>,
    operations: &[PlannedOperation],
) -> Vec<PlannedFault> {
    let outages = OUTAGE_KINDS.iter().map(|kind| templates(*kind, window)).collect();
    let handover = Handover { window, outages };
    let nth_chain = |number: u32| {
        let keyed = rng.child(number.into());
        match keyed.choose("operation", operations).filter(|_| keyed.random_bool("asked", QUARTER))
        {
            Some(operation) => handover.at_operation(operation.at, &keyed),
            None => handover.at_trigger_point(&keyed),
        }
    };
    (0..rng.sample("times", times)).filter_map(nth_chain).flatten().flatten().collect()
}

struct Handover<'a> {
    window: &'a FaultWindow<'a>,
    /// Templates of each kind in [`OUTAGE_KINDS`].
    outages: Vec<Vec<FaultTemplate>>,
}

/// The fault that establishes the precondition, the fault at the trigger point, and the follow-up.
type FaultChain = [Option<PlannedFault>; 3];

impl Handover<'_> {
    /// Draws an outage at about the time of an operator's request.
    fn at_operation(&self, requested: Instant, rng: &KeyedRng) -> Option<FaultChain> {
        let jitter = OPERATION_JITTER.as_nanos();
        let at = rng
            .stream("at")
            .between(requested.nanos().saturating_sub(jitter), requested.nanos() + jitter);
        let first =
            self.window.fault_at(&self.any_outage(rng)?, Instant(at), &rng.named("first"))?;
        let next = EventTriggerSpec { since: since(first.at()?), ..after_few_tuples() };
        let second = self.follow_up(&first, next, rng);
        Some([None, Some(first), second])
    }

    /// Draws an outage at a protocol event or phase. Half of the time it aims at a process that
    /// takes part in that step.
    fn at_trigger_point(&self, rng: &KeyedRng) -> Option<FaultChain> {
        let FaultWindow { scenario, start, end, .. } = *self.window;
        let cause = *rng.choose("cause", &PRECONDITIONS)?;
        let events = trigger_points::events(scenario).into_iter().map(TriggerEvent::Observed);
        let mut candidates: Vec<TriggerEvent> = events
            .chain(trigger_points::phases(scenario).into_iter().map(TriggerEvent::Entered))
            .collect();
        candidates.retain(|event| match trigger_points::precondition(*event, scenario) {
            Precondition::Transactions => cause == Precondition::Nothing,
            Precondition::CoordinatorLags => cause == Precondition::LeaderLost,
            need => need == cause,
        });
        let event = *rng.choose("event", &candidates)?;
        let at = Instant(rng.stream("since").between(start.nanos(), end.nanos()));
        let prerequisite =
            trigger_points::prerequisite_crash(self.window, event, at, &rng.named("opening"));
        let at = prerequisite.as_ref().and_then(PlannedFault::at).unwrap_or(at);
        let on =
            EventTriggerSpec { since: since(at), ..EventTriggerSpec::new(event, Between::just(1)) };
        let involved = trigger_points::participants(&on);
        let template = rng
            .choose("involved", &involved)
            .filter(|_| rng.random_bool("aimed", HALF))
            .and_then(|(role, target)| self.outage(*role, Some(target), rng))
            .or_else(|| self.any_outage(rng))?;
        let first = self.window.fault_on(&template, on.clone(), &rng.named("first"));
        let next = EventTriggerSpec { after: Some(Box::new(on)), ..after_few_tuples() };
        let second = self.follow_up(&first, next, rng);
        Some([prerequisite, Some(first), second])
    }

    /// Draws a fault that exposes an inconsistency left by the first: a worker crash that forces a
    /// restore, a power loss of the same machine, or any other outage. Often returns `None`,
    /// because a restart would free a stuck job.
    fn follow_up(
        &self,
        first: &PlannedFault,
        on: EventTriggerSpec,
        rng: &KeyedRng,
    ) -> Option<PlannedFault> {
        let keyed = rng.named("second");
        let template = match (keyed.stream("what").below(5), &first.target) {
            (0 | 1, _) => return None,
            (2, _) => FaultTemplate {
                action: Action::Crash { down: None },
                target: Target::Any(Role::Worker),
            },
            (3, target @ (Target::Member(..) | Target::Service(..))) => {
                let down = Between { min: Span::millis(300), max: Span::secs(2) };
                let action = Action::CrashMachine { down, leaves: None };
                FaultTemplate { action, target: target.clone() }
            }
            _ => self.any_outage(&keyed)?,
        };
        Some(self.window.fault_on(&template, on, &keyed))
    }

    /// Draws an outage of a process of any role.
    fn any_outage(&self, rng: &KeyedRng) -> Option<FaultTemplate> {
        self.outage(*rng.choose("role", &self.window.scenario.cluster.roles())?, None, rng)
    }

    /// Draws an outage of `target`, or of any process of `role` if there is no target.
    fn outage(&self, role: Role, target: Option<&Target>, rng: &KeyedRng) -> Option<FaultTemplate> {
        let fits = |template: &&FaultTemplate| {
            target.map_or(template.target.role() == Some(role), |target| {
                template.applies_to(role, target)
            })
        };
        let kinds = self.outages.iter().map(|kind| kind.iter().filter(fits).collect::<Vec<_>>());
        let kinds: Vec<_> = kinds.filter(|kind| !kind.is_empty()).collect();
        let template = *rng.choose("strain", rng.choose("kind", &kinds)?)?;
        let target = target.unwrap_or(&template.target).clone();
        Some(FaultTemplate { target, action: template.action.clone() })
    }
}

fn since(at: Instant) -> Option<Time> {
    Some(Time::At(Between::just(at.since(Instant::ZERO))))
}

/// Returns a trigger that fires after the job has executed a few tuples.
fn after_few_tuples() -> EventTriggerSpec {
    let nth = Between { min: 1, max: MAX_TUPLES_BETWEEN };
    EventTriggerSpec::new(TriggerEvent::Observed(EventKind::Executed), nth)
}
