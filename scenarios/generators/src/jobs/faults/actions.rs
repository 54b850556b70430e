//! Adds single faults to a job: those actions of the table that its scenario and its budget allow.

use std::collections::BTreeMap;

use stormglass_format::budget::check_budget;
use stormglass_format::plan::{Plan, PlannedFault, Trigger};
use stormglass_format::scenario::{
    ActionKind, ActionSpec, FaultSpec, Role, Scenario, Scope, Target, TriggerSpec,
};
use stormglass_format::units::{Drawn, Pick, PickMin, Quantum, Stated};
use stormglass_sim::settings::SettingsValue;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Between;

use crate::faults::{FaultTemplate, all_templates};
use crate::jobs::draft::{Draft, Weighted};

/// Actions, each with its weight.
pub(super) type Outages = [(ActionKind, u64)];

/// The actions that interrupt a protocol.
pub(super) const OUTAGES: &Outages = &[
    (ActionKind::CrashMachine, 10),
    (ActionKind::Crash, 4),
    (ActionKind::Pause, 4),
    (ActionKind::Isolate, 4),
    (ActionKind::Cut, 3),
    (ActionKind::BreakConnections, 3),
    (ActionKind::RefuseMemory, 3),
    (ActionKind::Partition, 2),
    (ActionKind::StallDisk, 1),
    (ActionKind::FailWrites, 1),
    (ActionKind::FailSyncs, 1),
];
pub(super) const CRASHES: &Outages = &[(ActionKind::CrashMachine, 3), (ActionKind::Crash, 1)];

const BRIEF: Between<Span> = Between { min: Span::millis(5), max: Span::millis(400) };
pub(super) const SECONDS: Between<Span> = Between { min: Span::millis(500), max: Span::secs(3) };
/// Longer than the usual timeout of a heartbeat, and often than that of a connection.
pub(super) const LONG: Between<Span> = Between { min: Span::secs(6), max: Span::secs(12) };

/// The trigger and the target of a fault.
#[derive(Clone)]
pub(super) struct Aim {
    pub(super) when: TriggerSpec,
    pub(super) target: Target,
}

impl Aim {
    pub(super) fn new(when: impl Into<TriggerSpec>, target: &Target) -> Aim {
        Aim { when: when.into(), target: target.clone() }
    }

    /// Returns the target, or for `it` the processes that can fire the trigger.
    fn victim(&self) -> &Target {
        match (&self.when, &self.target) {
            (TriggerSpec::On(on), Target::Reporter) => on.reporter.as_ref().unwrap_or(&self.target),
            _ => &self.target,
        }
    }

    fn fault(&self, action: ActionSpec) -> FaultSpec {
        FaultSpec::once(self.when.clone(), action, self.target.clone())
    }
}

/// A job whose other settings are final.
pub(super) struct FaultDraft<'a, 'b> {
    pub(super) draft: &'a mut Draft<'b>,
    pub(super) scenario: &'a Scenario,
    /// Whether faults may harm workers.
    pub(super) may_restart: bool,
    /// The faults so far, for the budget.
    plan: Plan,
    templates: BTreeMap<ActionKind, Vec<FaultTemplate>>,
}

impl<'a, 'b> FaultDraft<'a, 'b> {
    pub(super) fn new(draft: &'a mut Draft<'b>, scenario: &'a Scenario) -> Self {
        let mut plan = Plan::new(&scenario.name, 0);
        plan.faults.extend(scenario.faults.iter().map(as_planned));
        let may_restart = draft.has(("run", "any faults"));
        FaultDraft { draft, scenario, may_restart, plan, templates: BTreeMap::new() }
    }

    /// As [`Draft::weighted`], for alternatives of which some may share a name.
    pub(super) fn draw_namesake<T: Copy>(
        &mut self,
        dimension: &'static str,
        all: &[Weighted<T>],
    ) -> T {
        let mut tickets: BTreeMap<&'static str, Vec<T>> = BTreeMap::new();
        for &(name, weight, value) in all {
            tickets.entry(name).or_default().extend(std::iter::repeat_n(value, weight as usize));
        }
        let names = tickets.iter().map(|(name, values)| (*name, values.len() as u64, &values[..]));
        let values = self.draft.weighted(dimension, &Vec::from_iter(names));
        *self.draft.pick(values)
    }

    pub(super) fn may_harm(&self, target: &Target) -> bool {
        self.may_restart || !matches!(target.role(), Some(Role::Worker | Role::Supervisor))
    }

    pub(super) fn can_inject(&mut self, kind: ActionKind, aim: &Aim) -> bool {
        self.actions(kind, aim).into_iter().any(|action| self.allows(&aim.fault(action)))
    }

    /// Adds a fault, if it is allowed.
    pub(super) fn inject(&mut self, action: ActionSpec, aim: &Aim) {
        let fault = aim.fault(action);
        if self.allows(&fault) {
            self.plan.faults.push(as_planned(&fault));
            self.draft.add("fault", &fault.write().to_string());
        }
    }

    pub(super) fn inject_outage(&mut self, outages: &Outages, aim: &Aim) {
        let possible = outages.iter().filter(|(kind, _)| self.can_inject(*kind, aim));
        let kinds = Vec::from_iter(possible.map(|&(kind, weight)| (kind.name(), weight, kind)));
        if kinds.is_empty() {
            return;
        }
        let kind = self.draft.weighted("outage", &kinds);
        // A crash does its harm at once. Other outages need a timeout.
        let [brief, seconds, long] = match aim.victim().role() {
            _ if kind.kills() => [14, 5, 1],
            Some(Role::Worker) => [1, 2, 4],
            _ => [2, 4, 2],
        };
        let lengths =
            [("brief", brief, BRIEF), ("seconds", seconds, SECONDS), ("long", long, LONG)];
        let length = self.draft.weighted("length of an outage", &lengths);
        let words = Between { min: length.min.word(), max: length.max.word() };
        let action = self.draw_action(kind, aim);
        self.inject(action.map(None, &mut WithRange { keys: &["for", "down"], words }), aim);
    }

    /// Draws an action of a kind for which [`FaultDraft::can_inject`] holds.
    pub(super) fn draw_action(&mut self, kind: ActionKind, aim: &Aim) -> ActionSpec {
        let faults = self.actions(kind, aim).into_iter().map(|action| aim.fault(action));
        let faults = Vec::from_iter(faults.filter(|fault| self.allows(fault)));
        let mut fault = self.draft.pick(&faults).clone();
        // The templates need not have each named value.
        for key in kind.entry().keys.iter().filter(|key| !key.names.is_empty()) {
            let name = *self.draft.pick(key.names);
            let other = fault.with_named_value(key, name);
            if self.draft.between(0, 1) == 0 && self.allows(&other) {
                fault = other;
            }
        }
        let next_messages = Between { min: 1, max: 3 };
        fault.action.map(None, &mut WithRange { keys: &["nth"], words: next_messages })
    }

    /// Returns the actions of the templates that fit the target.
    fn actions(&mut self, kind: ActionKind, aim: &Aim) -> Vec<ActionSpec> {
        let (scenario, victim) = (self.scenario, aim.victim());
        let role = match victim.role().expect("a trigger for `it` has `by`") {
            // Writers have no templates, and the links of a worker.
            Role::Writer if kind.entry().scope == Scope::Link => Role::Worker,
            Role::Writer => Role::Receiver,
            role => role,
        };
        let fits = |template: &&FaultTemplate| {
            let is_named = matches!(template.target, Target::Service(..));
            template.applies_to(role, &aim.target)
                && (!is_named || template.target.kind() == victim.kind())
        };
        let all = self.templates.entry(kind).or_insert_with(|| all_templates(kind, scenario));
        all.iter().filter(fits).map(|template| template.action.clone()).collect()
    }

    fn allows(&self, fault: &FaultSpec) -> bool {
        let planned = as_planned(fault);
        let hits_many = matches!(fault.action.kind().entry().scope, Scope::Domain | Scope::Group);
        self.may_harm(&planned.target)
            && (self.may_restart || !hits_many)
            && self.scenario.accepts_fault(fault)
            && check_budget(self.scenario, &self.plan, &planned).is_ok()
    }
}

/// Returns a fault as the budget must count it: at the same time as all others.
fn as_planned(fault: &FaultSpec) -> PlannedFault {
    PlannedFault {
        trigger: Trigger::At(Instant::ZERO),
        action: fault.action.map::<Drawn>(None, &mut PickMin),
        target: Aim::new(fault.when.clone(), &fault.target).victim().clone(),
        resolved: None,
    }
}

/// Visitor that replaces the range of some quantities.
struct WithRange {
    keys: &'static [&'static str],
    words: Between<u64>,
}

impl Pick<Stated, Stated> for WithRange {
    fn pick<T: Quantum>(&mut self, key: &'static str, from: &Between<T>) -> Between<T> {
        match self.keys.contains(&key) {
            true => Between { min: T::of_word(self.words.min), max: T::of_word(self.words.max) },
            false => *from,
        }
    }
}
