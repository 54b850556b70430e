//! Critical faults: each fault is removed, moved earlier and moved later, and the run is repeated
//! to see whether the verdict changes.

use serde::Serialize;
use stormglass_format::plan::{Plan, Trigger};
use stormglass_runner::trial::ForkableRun;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::Invariant;

use super::RerunResult;

/// Results of the runs in which one fault is removed or moved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct FaultSensitivity {
    /// Number of the fault in the plan, counted from 1.
    pub fault: usize,
    /// Result without the fault.
    pub without: RerunResult,
    /// Result with the fault [`TIME_SHIFT`] earlier, or at the previous occurrence of its trigger
    /// event; `None` if it cannot be moved earlier.
    pub sooner: Option<RerunResult>,
    /// Result with the fault [`TIME_SHIFT`] later, or at the next occurrence of its trigger event.
    pub later: Option<RerunResult>,
}

/// Repeats a run without any of its faults, and compares its first violation with `invariant`.
pub fn run_without_faults(setup: &Setup, invariant: Invariant) -> RerunResult {
    rerun(setup, Plan { faults: Vec::new(), ..setup.plan.clone() }, invariant)
}

/// Runs another plan up to its first violation, and compares that with the original `invariant`.
fn rerun(setup: &Setup, plan: Plan, invariant: Invariant) -> RerunResult {
    match super::unrecorded(Setup { plan, ..setup.clone() }).first_failure() {
        None => RerunResult::Passes,
        Some(violated) if violated == invariant => RerunResult::Same,
        Some(violated) => RerunResult::Other(violated),
    }
}

/// Amount by which faults with a fixed time are moved.
pub const TIME_SHIFT: Span = Span::secs(1);

impl FaultSensitivity {
    /// Whether the failure disappears without the fault.
    pub fn is_needed(&self) -> bool {
        self.without != RerunResult::Same
    }

    /// Whether the failure disappears both when the fault is moved earlier (if possible) and when
    /// it is moved later.
    pub fn is_timing_critical(&self) -> bool {
        let mut moved = [self.sooner, self.later].into_iter().flatten().peekable();
        moved.peek().is_some() && moved.all(|ending| ending != RerunResult::Same)
    }
}

/// Tests the sensitivity of the failure to each fault that took effect. `invariant` is the first
/// violated invariant of `outcome`.
///
/// Takes up to three runs per fault and calls `on_run` before each.
pub fn test_faults(
    setup: &Setup,
    outcome: &RunOutcome,
    invariant: Invariant,
    mut on_run: impl FnMut(),
) -> Vec<FaultSensitivity> {
    let mut rerun = |plan: Plan| {
        on_run();
        rerun(setup, plan, invariant)
    };
    let effective = outcome.own_faults().filter(|fault| fault.took_effect);
    let results = effective.map(|fault| {
        let index = fault.number - 1;
        let mut reduced = setup.plan.clone();
        reduced.faults.remove(index);
        let mut moved = |later| shift_fault(&setup.plan, index, later).map(&mut rerun);
        let (sooner, later) = (moved(false), moved(true));
        FaultSensitivity { fault: fault.number, without: rerun(reduced), sooner, later }
    });
    results.collect()
}

/// Returns the passing run that differs least from `setup`, and that difference in words. It has
/// the last possible fault moved, or else removed.
pub fn nearest_passing(setup: &Setup, faults: &[FaultSensitivity]) -> Option<(Setup, String)> {
    let passes = |result| result == Some(RerunResult::Passes);
    let (plan, change) = faults.iter().rev().find_map(|tested| {
        let (number, index) = (tested.fault, tested.fault - 1);
        if passes(tested.later) || passes(tested.sooner) {
            let is_later = passes(tested.later);
            let change =
                format!("with fault {number} {}", if is_later { "later" } else { "earlier" });
            return Some((shift_fault(&setup.plan, index, is_later)?, change));
        }
        let mut plan = setup.plan.clone();
        plan.faults.remove(index);
        passes(Some(tested.without)).then(|| (plan, format!("without fault {number}")))
    })?;
    Some((Setup { plan, ..setup.clone() }, change))
}

/// Returns the plan with fault `index` moved earlier or later; `None` if it cannot be moved.
fn shift_fault(plan: &Plan, index: usize, later: bool) -> Option<Plan> {
    let mut plan = plan.clone();
    let fault = &mut plan.faults[index];
    match &mut fault.trigger {
        Trigger::At(at) if later => *at += TIME_SHIFT,
        Trigger::At(at) => *at = Instant(at.nanos().checked_sub(TIME_SHIFT.as_nanos())?),
        Trigger::On(on) if later => on.nth += 1,
        Trigger::On(on) if on.nth > 1 => on.nth -= 1,
        Trigger::On(_) => return None,
    }
    // The time and target resolved in an earlier run would override the trigger.
    fault.resolved = None;
    Some(plan)
}
