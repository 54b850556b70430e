//! Pinned cases: regression tests for past failures.
//!
//! A pinned case is run by its triggers, because the recorded times and observation numbers are
//! meaningless after the code has changed. A case with a planted bug runs twice: it must violate
//! the recorded invariant with the bug, and pass without it. A case of a real bug must pass.

use stormglass_format::budget::Name;
use stormglass_format::plan::PlannedFault;
use stormglass_format::problem::Diagnostic;
use stormglass_inputs::file::Loader;
use stormglass_scenarios::outcome::{Cause, InconclusiveReason, RunOutcome};
use stormglass_scenarios::run::Setup;
use stormglass_topologies::Registry;
use stormglass_verdict::finding::Violation;

use crate::failure::case::Case;
use crate::planted_bugs;

/// The result of running a pinned case.
#[derive(Clone, Debug, PartialEq)]
pub enum RegressionResult {
    /// The case passes, and its planted bugs, if any, are still caught.
    Passed,
    /// An invariant is violated without any planted bug: the bug is back or was never fixed.
    Regressed {
        /// The violations of the run without planted bugs; at least one.
        violations: Vec<Violation>,
    },
    /// The planted bug was reached, but no checker detected it.
    Missed,
    /// With the planted bug, a different invariant than the recorded one was violated first.
    OtherInvariant {
        /// Invariant that was violated when the case was recorded.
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
    /// The run ended with the verdict `inconclusive`.
    Inconclusive {
        /// The main reason.
        reason: InconclusiveReason,
    },
}

/// Runs a pinned case with its planted bugs, if it has any, and then without them.
///
/// # Errors
/// If the case is not valid for this version of Stormglass.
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
    if !clean.violations().is_empty() {
        return Ok(RegressionResult::Regressed { violations: clean.violations().to_vec() });
    }
    let missing = find_unreached(&clean);
    Ok(match (clean.inconclusive_reason(), missing) {
        // If the case has planted bugs, the run with them has already shown that it is effective.
        (_, Some(missing)) if case.bugs.is_empty() => missing,
        (Some(reason), _) if case.bugs.is_empty() || reason.cause != Cause::Vacuous => {
            RegressionResult::Inconclusive { reason: reason.clone() }
        }
        _ => RegressionResult::Passed,
    })
}

/// Checks the run with planted bugs. Returns `None` if it violated the recorded invariant, as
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
