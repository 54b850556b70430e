//! Adds single faults, choosing among the actions that the scenario and its fault budget allow.

use stormglass_format::budget::check_budget;
use stormglass_format::plan::{Plan, PlannedFault, Trigger};
use stormglass_format::scenario::{ActionKind, FaultSpec, Role, Scope, Target, TriggerSpec};
use stormglass_format::units::{Drawn, Pick, PickMin, Quantum, Stated};
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Between;

use super::SystemFaults;
use crate::faults::chaos::repertoire::{all_templates, millis};

/// Actions with their weights.
type Outages = [(u64, ActionKind)];

/// The actions that interrupt a protocol.
pub(super) const OUTAGES: &Outages = &[
    (10, ActionKind::CrashMachine),
    (4, ActionKind::Crash),
    (4, ActionKind::Pause),
    (4, ActionKind::Isolate),
    (3, ActionKind::Cut),
    (3, ActionKind::BreakConnections),
    (3, ActionKind::RefuseMemory),
    (2, ActionKind::Partition),
    (1, ActionKind::StallDisk),
    (1, ActionKind::FailWrites),
    (1, ActionKind::FailSyncs),
];
pub(super) const CRASHES: &Outages = &[(3, ActionKind::CrashMachine), (1, ActionKind::Crash)];
pub(super) const DELAYS: &Outages = &[
    (2, ActionKind::Clog),
    (2, ActionKind::SlowLink),
    (2, ActionKind::SlowDisk),
    (1, ActionKind::SlowCpu),
];
pub(super) const ENDS_OF_CONNECTIONS: &Outages =
    &[(1, ActionKind::BreakConnections), (1, ActionKind::CrashMachine)];

const BRIEF: Between<Span> = millis(5, 400);
pub(super) const SECONDS: Between<Span> = millis(500, 3_000);
/// Longer than the usual heartbeat timeout, and often longer than the TCP timeout.
pub(super) const LONG: Between<Span> = millis(6_000, 12_000);
/// Which of the messages after a step a single-message fault can hit.
const NEXT_MESSAGES: Between<u32> = Between { min: 1, max: 3 };

impl SystemFaults<'_> {
    pub(super) fn may_harm(&self, target: &Target) -> bool {
        !self.spares_workers || !matches!(target.role(), Some(Role::Worker | Role::Supervisor))
    }

    /// Adds a fault, if it is allowed.
    pub(super) fn add(&mut self, fault: FaultSpec) {
        if self.allows(&fault) {
            self.faults.push(fault);
        }
    }

    /// Adds one fault with a random duration. Tries `kinds` in weighted random order, and adds
    /// nothing if none is allowed.
    pub(super) fn add_outage(&mut self, kinds: &Outages, when: &TriggerSpec, target: &Target) {
        let mut untried = kinds.to_vec();
        while let Some(kind) = self.weighted(untried.clone()) {
            untried.retain(|(_, other)| *other != kind);
            let Some(mut fault) = self.draw_fault(kind, when, target) else { continue };
            // A crash takes effect at once. Other outages matter most if they outlast a timeout.
            let lengths = match victim(when, target).role() {
                _ if kind.kills() => [(14, BRIEF), (5, SECONDS), (1, LONG)],
                _ if self.round.is_some() => [(3, BRIEF), (12, SECONDS), (1, LONG)],
                Some(Role::Worker) => [(1, BRIEF), (2, SECONDS), (4, LONG)],
                _ => [(1, BRIEF), (2, SECONDS), (1, LONG)],
            };
            let length = self.weighted(lengths).expect("there are lengths");
            fault.action = fault.action.map(None, &mut WithRange(&["for", "down"], length));
            return self.add(fault);
        }
    }

    /// Draws a fault of this kind from its templates, without adding it. Returns `None` if none is
    /// allowed.
    pub(super) fn draw_fault(
        &mut self,
        kind: ActionKind,
        when: &TriggerSpec,
        target: &Target,
    ) -> Option<FaultSpec> {
        let victim = victim(when, target);
        let role = match victim.role().expect("a trigger for `it` has `by`") {
            // Writers have no templates of their own, so borrow those of a similar role.
            Role::Writer if kind.entry().scope == Scope::Link => Role::Worker,
            Role::Writer => Role::SinkSystem,
            role => role,
        };
        let mut allowed = Vec::new();
        for template in all_templates(kind, self.scenario) {
            let is_of_other_service = matches!(template.target, Target::Service(..))
                && template.target.kind() != victim.kind();
            let action = template.action.map(None, &mut WithRange(&["nth"], NEXT_MESSAGES));
            let fault = FaultSpec::once(when.clone(), action, target.clone());
            if template.applies_to(role, target) && !is_of_other_service && self.allows(&fault) {
                allowed.push((1, fault));
            }
        }
        let mut fault = self.weighted(allowed)?;
        // The templates do not cover every value of an enum key, so sometimes try another.
        for key in kind.entry().keys.iter().filter(|key| !key.names.is_empty()) {
            let other = fault.with_named_value(key, self.pick(key.names));
            if self.one_in(2) && self.allows(&other) {
                fault = other;
            }
        }
        Some(fault)
    }

    /// Whether a fault spares the workers if it must, is valid in the scenario, and fits the budget
    /// together with all earlier faults.
    fn allows(&self, fault: &FaultSpec) -> bool {
        let mut plan = Plan::new(&self.scenario.name, 0);
        plan.faults.extend(self.scenario.faults.iter().chain(&self.faults).map(as_planned));
        let planned = as_planned(fault);
        let hits_many = matches!(fault.action.kind().entry().scope, Scope::Domain | Scope::Group);
        self.may_harm(&planned.target)
            && !(self.spares_workers && hits_many)
            && self.scenario.accepts_fault(fault)
            && check_budget(self.scenario, &plan, &planned).is_ok()
    }
}

/// Returns the target or, if that is `it` (the process that reports the event), the processes that
/// can fire the trigger.
fn victim<'a>(when: &'a TriggerSpec, target: &'a Target) -> &'a Target {
    match (when, target) {
        (TriggerSpec::On(on), Target::Reporter) => on.reporter.as_ref().unwrap_or(target),
        _ => target,
    }
}

/// Converts a fault for the budget check, which must assume that it coincides with all others.
fn as_planned(fault: &FaultSpec) -> PlannedFault {
    PlannedFault {
        trigger: Trigger::At(Instant::ZERO),
        action: fault.action.map::<Drawn>(None, &mut PickMin),
        target: victim(&fault.when, &fault.target).clone(),
        resolved: None,
    }
}

/// Visitor that replaces the range of the quantities with these keys.
struct WithRange<Q>(&'static [&'static str], Between<Q>);

impl<Q: Quantum> Pick<Stated, Stated> for WithRange<Q> {
    fn pick<T: Quantum>(&mut self, key: &'static str, from: &Between<T>) -> Between<T> {
        let WithRange(keys, range) = *self;
        if !keys.contains(&key) {
            return *from;
        }
        Between { min: T::of_word(range.min.word()), max: T::of_word(range.max.word()) }
    }
}
