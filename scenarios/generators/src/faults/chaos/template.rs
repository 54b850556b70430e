//! Faults whose quantities are still ranges.

use stormglass_format::plan::{Plan, PlannedFault, Trigger};
use stormglass_format::scenario::{Action, ActionSpec, Role, Scenario, Target};
use stormglass_format::units::{Drawn, Pick, PickMin, Quantum};
use stormglass_format::{budget, json};
use stormglass_sim::time::Span;

/// A fault without a trigger: an action whose quantities are ranges, and a target that may stand
/// for several processes.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct FaultTemplate {
    pub(super) action: ActionSpec,
    pub(super) target: Target,
}

impl FaultTemplate {
    /// Returns a name that is unique among the templates.
    pub(super) fn name(&self) -> String {
        let action = json::to_line(&self.action.write_without_target());
        format!("{action} {}", self.target)
    }
    /// Returns whether `target`, a process of `role`, can replace the template's own target.
    pub(super) fn applies_to(&self, role: Role, target: &Target) -> bool {
        self.target.role() == Some(role) && self.action.to() != Some(target)
    }
    /// Returns whether the fault budget allows this as the only fault of a plan.
    pub(super) fn fits_budget(&self, scenario: &Scenario, trigger: Trigger) -> bool {
        let (action, target) = (self.action.map::<Drawn>(None, &mut PickMin), self.target.clone());
        let fault = PlannedFault { trigger, action, target, resolved: None };
        budget::check_budget(scenario, &Plan::new(&scenario.name, 0), &fault).is_ok()
    }
}

/// Returns the time from a fault until all its effects have healed.
pub(super) fn time_to_heal(fault: &PlannedFault, scenario: &Scenario) -> Span {
    let cluster = &scenario.cluster;
    match &fault.action {
        Action::RollingRestart { down, every, .. } => {
            let machines = fault.target.role().map_or(1, |role| cluster.machine_count(role));
            *down + *every * u64::from(machines).saturating_sub(1)
        }
        Action::PowerLoss { down, stagger, .. } => {
            let machines = cluster.roles().into_iter().map(|role| cluster.machine_count(role));
            *down + *stagger * u64::from(machines.sum::<u32>())
        }
        Action::CrashLoop { times, after, down } => {
            (*after + down.unwrap_or(cluster.restart_delay)) * u64::from(*times)
        }
        action => {
            let mut limit = TimeLimitReader(Span::ZERO);
            action.map(None, &mut limit);
            action.duration().copied().unwrap_or(limit.0)
        }
    }
}

/// Visitor that reads the `within` time limit of an action on single disk operations.
struct TimeLimitReader(Span);

impl Pick<Drawn, Drawn> for TimeLimitReader {
    fn pick<T: Quantum>(&mut self, key: &'static str, from: &T) -> T {
        if key == "within" {
            self.0 = Span::nanos(from.word());
        }
        *from
    }
}
