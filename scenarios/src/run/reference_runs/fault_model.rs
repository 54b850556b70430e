//! Gathers the evidence for the excuse `outside-model`.
//!
//! A fault is *outside the model* if the budget guarantees nothing after it, as for a coordinator
//! that loses its disk. To find out whether a violation needs such faults, a failed run is repeated
//! without them. Only the faults of the scenario's own job are considered.

use stormglass_format::budget::{BudgetGuarantee, check_budget};
use stormglass_format::plan::{Plan, PlannedAction, PlannedFault};
use stormglass_verdict::finding::Violation;

use crate::excuses::general::OutsideModel;
use crate::outcome::{OutsideFault, RunOutcome};
use crate::run::setup::Setup;

/// Repeats a failed run without its faults outside the model, and adds what that run shows.
pub(crate) fn repeat_without_outside_faults(origin: &Setup, outcome: &mut RunOutcome) {
    if outcome.violations().is_empty() {
        return;
    }
    let faults = outside_faults(origin, outcome);
    let times = faults.iter().filter_map(|fault| outcome.faults[fault.number - 1].at);
    let Some(since) = times.min() else { return };
    let reference = Setup { plan: without(&origin.plan, &faults), ..origin.clone() }.run();
    // A case needs these answers to replay without subprocesses.
    outcome.subprocesses.add_run(&reference.subprocesses);
    let persistent = reference.violations().iter().map(Violation::signature).collect();
    outcome.findings.evidence.add(OutsideModel { faults, since, persistent });
    // An excused violation can end a run or its checks before a real bug shows.
    for found in reference.findings.violations {
        if !has_signature(outcome.violations(), &found) {
            outcome.findings.violations.push(found);
        }
    }
}

fn has_signature(violations: &[Violation], wanted: &Violation) -> bool {
    violations.iter().any(|violation| violation.signature() == wanted.signature())
}

/// Returns the faults that took effect and are outside the model, given the processes that they and
/// the faults before them have hit.
fn outside_faults(origin: &Setup, outcome: &RunOutcome) -> Vec<OutsideFault> {
    let (mut earlier, mut outside) = (Plan::new("", 0), Vec::new());
    for fault in outcome.own_faults().filter(|fault| fault.took_effect) {
        let hit =
            PlannedFault { target: fault.planned.effective_target(), ..fault.planned.clone() };
        match check_budget(&origin.scenario, &earlier, &hit) {
            Err(exceeded) if exceeded.guarantee == BudgetGuarantee::Outside => {
                outside.push(OutsideFault {
                    number: fault.number,
                    action: hit.action.name(),
                    target: fault.target.clone(),
                    reason: exceeded.reason,
                });
            }
            _ => earlier.faults.push(hit),
        }
    }
    outside
}

/// Returns the plan without these faults. A machine that loses its disk still goes down, because
/// that is within the model and may be all that a bug needs.
fn without(plan: &Plan, faults: &[OutsideFault]) -> Plan {
    // The recorded observations that fired triggers have other numbers in the new run.
    let mut plan = plan.unresolved();
    for index in faults.iter().rev().map(|fault| fault.number - 1) {
        match plan.faults[index].action {
            PlannedAction::WipeAndRejoin { down } | PlannedAction::LoseDisk { duration: down } => {
                plan.faults[index].action = PlannedAction::CrashMachine { down, leaves: None };
            }
            _ => _ = plan.faults.remove(index),
        }
    }
    plan
}
