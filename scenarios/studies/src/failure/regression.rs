//! Pinned cases: regression tests for past failures.
//!
//! A pinned case is run by its triggers, because the recorded times and observation numbers are
//! meaningless after the code has changed. A case with a planted bug runs twice: it must break the
//! recorded invariant with the bug, and hold without it. A case of a real bug must hold.

use stormglass_format::budget::Name;
use stormglass_format::plan::PlannedFault;
use stormglass_format::problem::Diagnostic;
use stormglass_inputs::file::Loader;
use stormglass_scenarios::outcome::{Cause, RunOutcome, Unjudged};
use stormglass_scenarios::run::Setup;
use stormglass_topologies::Registry;
use stormglass_verdict::finding::Violation;

use crate::failure::case::Case;
use crate::planted_bugs;

#[derive(Clone, Debug, PartialEq)]
pub enum RegressionResult {
    /// The case holds, and its planted bugs, if any, are still caught.
    Passed,
    /// An invariant is broken without any planted bug: the bug is back or was never fixed.
    Regressed { violation: Violation },
    /// The planted bug was reached, but no checker detected it.
    Missed,
    /// With the planted bug, a different invariant than the recorded one broke first.
    OtherInvariant {
        /// Invariant that broke when the case was recorded.
        recorded: Name,
        /// First violation of the current run.
        violation: Violation,
    },
    /// A trigger no longer fires or a planted bug is no longer reached, so the case tests nothing.
    NotReached {
        /// Faults that were never injected, each with its number in the plan, counted from 1.
        faults: Vec<(usize, PlannedFault)>,
        /// Planted bugs whose code was never reached.
        bugs: Vec<Name>,
    },
    /// The run ended with the verdict `could-not-judge`.
    Inconclusive { reason: Unjudged },
}

/// Runs a pinned case with its planted bugs, if it has any, and then without them.
///
/// # Errors
/// If the case is not valid for this version of the program.
pub fn check(
    case: &Case,
    registry: &Registry,
    loader: &Loader<'_>,
) -> Result<RegressionResult, Diagnostic> {
    let mut setup = case.setup(registry, loader)?;
    setup.plan = setup.plan.unresolved();
    if !setup.bugs.is_empty() {
        let planted = setup.clone().run();
        if let Some(failure) = check_planted_run(case, &planted) {
            return Ok(failure);
        }
    }
    let clean = Setup { bugs: Vec::new(), ..setup }.run();
    if let Some(violation) = clean.violations().first() {
        return Ok(RegressionResult::Regressed { violation: violation.clone() });
    }
    let missing = find_unreached(&clean);
    Ok(match (clean.unjudged(), missing) {
        // If the case has planted bugs, the run with them has already shown that it is effective.
        (_, Some(missing)) if case.bugs.is_empty() => missing,
        (Some(unjudged), _) if case.bugs.is_empty() || unjudged.cause != Cause::Vacuous => {
            RegressionResult::Inconclusive { reason: unjudged.clone() }
        }
        _ => RegressionResult::Passed,
    })
}

/// Checks the run with planted bugs. Returns `None` if it broke the recorded invariant, as
/// expected.
fn check_planted_run(case: &Case, outcome: &RunOutcome) -> Option<RegressionResult> {
    let recorded = Name(case.header.invariant.clone().unwrap_or_default());
    if let Some(violation) = outcome.violations().first() {
        let violation = violation.clone();
        let is_different = violation.invariant().name() != recorded.0;
        return is_different.then_some(RegressionResult::OtherInvariant { recorded, violation });
    }
    Some(find_unreached(outcome).unwrap_or(RegressionResult::Missed))
}

/// Returns [`RegressionResult::NotReached`] if a fault was not injected or a planted bug was not
/// reached.
fn find_unreached(outcome: &RunOutcome) -> Option<RegressionResult> {
    let faults = outcome.own_faults().filter(|fault| fault.at.is_none());
    let faults: Vec<_> = faults.map(|fault| (fault.number, fault.planned.clone())).collect();
    let bugs = outcome.reached.iter().filter(|(_, times)| *times == 0);
    let bugs: Vec<_> = bugs.map(|(name, _)| Name(name.to_string())).collect();
    (!faults.is_empty() || !bugs.is_empty())
        .then_some(RegressionResult::NotReached { faults, bugs })
}

/// Returns the descriptions of the case's planted bugs, joined by semicolons.
pub fn describe_bugs(case: &Case) -> Option<String> {
    let bugs = case.bugs.iter().filter_map(|name| planted_bugs::find(name).ok());
    let descriptions = Vec::from_iter(bugs.map(|bug| bug.planted.declaration.description));
    (!descriptions.is_empty()).then(|| descriptions.join("; "))
}
