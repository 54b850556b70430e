//! Faults between a decision and its effect. A process is out at a moment of a protocol, and a
//! second one may fail soon after, while the cluster makes up for the first.
//!
//! A seed draws the cause of the moment first, and likewise the role and the kind of a fault before
//! its template. Otherwise checkpoints, which have the most moments, and cuts, which have the most
//! templates, would take most seeds.

use stormglass_sim::draw::Draw;
use stormglass_sim::time::{Instant, Span};

use super::moments::{self, Need};
use super::repertoire::templates;
use super::storm::Storm;
use super::template::FaultTemplate;
use crate::generate::draws::Keyed;
use crate::plan::{PlannedFault, PlannedOperation};
use crate::scenario::{Action, ActionKind, EventKind, OnSpec, Role, Target, Time, TriggerEvent};
use crate::units::Between;

/// What takes a process or its disk out for a while.
const OUT: [ActionKind; 9] = [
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

/// The causes of moments. A checkpoint needs none, and a recovery has the most at stake.
const CAUSES: [Need; 4] = [Need::Nothing, Need::WorkerLost, Need::WorkerLost, Need::LeaderLost];

/// Maximum number of tuples that are executed until the second fault: a second or so.
const UNTIL: u32 = 400;
/// Maximum time between an operation and the fault that disturbs it.
const NEAR: Span = Span::millis(30);
const HALF: u32 = 500_000;
const QUARTER: u32 = 250_000;

pub(super) fn faults(
    storm: &Storm<'_>,
    keyed: &Keyed,
    times: &Between<u32>,
    operations: &[PlannedOperation],
) -> Vec<PlannedFault> {
    let out = OUT.iter().map(|kind| templates(*kind, storm)).collect();
    let handover = Handover { storm, out };
    let one = |number: u32| {
        let keyed = keyed.of(number.into());
        match keyed.one_of("operation", operations).filter(|_| keyed.is_in("asked", QUARTER)) {
            Some(operation) => handover.at_operation(operation.at, &keyed),
            None => handover.at_moment(&keyed),
        }
    };
    (0..keyed.quantity("times", times)).filter_map(one).flatten().flatten().collect()
}

struct Handover<'a> {
    storm: &'a Storm<'a>,
    /// The templates of each kind in [`OUT`].
    out: Vec<Vec<FaultTemplate>>,
}

/// The fault that causes a moment, the one at that moment, and the one that follows.
type Chain = [Option<PlannedFault>; 3];

impl Handover<'_> {
    fn at_operation(&self, asked: Instant, keyed: &Keyed) -> Option<Chain> {
        let near = NEAR.as_nanos();
        let at = keyed.draw("at").between(asked.nanos().saturating_sub(near), asked.nanos() + near);
        let first = self.storm.at(&self.anybody(keyed)?, Instant(at), &keyed.named("first"))?;
        let next = OnSpec { since: since(first.at()?), ..soon() };
        let second = self.second(&first, next, keyed);
        Some([None, Some(first), second])
    }

    fn at_moment(&self, keyed: &Keyed) -> Option<Chain> {
        let Storm { scenario, begins, ends, .. } = *self.storm;
        let cause = *keyed.one_of("cause", &CAUSES)?;
        let events = moments::events(scenario).into_iter().map(TriggerEvent::Seen);
        let mut all: Vec<TriggerEvent> = events
            .chain(moments::phases(scenario).into_iter().map(TriggerEvent::Entered))
            .collect();
        all.retain(|event| match moments::need(*event, scenario) {
            Need::Transactions => cause == Need::Nothing,
            Need::CoordinatorLags => cause == Need::LeaderLost,
            need => need == cause,
        });
        let event = *keyed.one_of("event", &all)?;
        let at = Instant(keyed.draw("since").between(begins.nanos(), ends.nanos()));
        let opening = moments::opening(self.storm, event, at, &keyed.named("opening"));
        let at = opening.as_ref().and_then(PlannedFault::at).unwrap_or(at);
        let on = OnSpec { since: since(at), ..OnSpec::new(event, Between::just(1)) };
        let involved = moments::involved(&on);
        let template = keyed
            .one_of("involved", &involved)
            .filter(|_| keyed.is_in("aimed", HALF))
            .and_then(|(role, target)| self.strike(*role, Some(target), keyed))
            .or_else(|| self.anybody(keyed))?;
        let first = self.storm.on(&template, on.clone(), &keyed.named("first"));
        let next = OnSpec { after: Some(Box::new(on)), ..soon() };
        let second = self.second(&first, next, keyed);
        Some([opening, Some(first), second])
    }

    /// The fault that brings out what the first one has left behind: a restore, a power loss of the
    /// same machine, or any other outage. Often none: a restart would free a job that is stuck.
    fn second(&self, first: &PlannedFault, on: OnSpec, keyed: &Keyed) -> Option<PlannedFault> {
        let keyed = keyed.named("second");
        let template = match (keyed.draw("what").below(5), &first.target) {
            (0 | 1, _) => return None,
            (2, _) => FaultTemplate {
                action: Action::Crash { down: None },
                target: Target::Any(Role::Worker),
            },
            (3, target @ Target::Member(..)) => {
                let down = Between { min: Span::millis(300), max: Span::secs(2) };
                let action = Action::CrashMachine { down, leaves: None };
                FaultTemplate { action, target: target.clone() }
            }
            _ => self.anybody(&keyed)?,
        };
        Some(self.storm.on(&template, on, &keyed))
    }

    /// An outage of any process.
    fn anybody(&self, keyed: &Keyed) -> Option<FaultTemplate> {
        self.strike(*keyed.one_of("role", &self.storm.scenario.cluster.roles())?, None, keyed)
    }

    /// An outage of a process of a role: of this one, if the target names it.
    fn strike(&self, role: Role, target: Option<&Target>, keyed: &Keyed) -> Option<FaultTemplate> {
        let fits = |template: &&FaultTemplate| {
            target.map_or(template.target.role() == Some(role), |it| template.is_on(role, it))
        };
        let kinds = self.out.iter().map(|kind| kind.iter().filter(fits).collect::<Vec<_>>());
        let kinds: Vec<_> = kinds.filter(|kind| !kind.is_empty()).collect();
        let template = *keyed.one_of("strain", keyed.one_of("kind", &kinds)?)?;
        let target = target.unwrap_or(&template.target).clone();
        Some(FaultTemplate { target, action: template.action.clone() })
    }
}

fn since(at: Instant) -> Option<Time> {
    Some(Time::At(Between::just(at.since(Instant::ZERO))))
}

/// A trigger that fires after the job has done a little work.
fn soon() -> OnSpec {
    OnSpec::new(TriggerEvent::Seen(EventKind::Executed), Between { min: 1, max: UNTIL })
}
