//! Pinned cases: failures that must not come back.
//!
//! A pinned case is run by its triggers, for instants and observations of the day on which it was
//! recorded mean nothing to the code of today. One of a planted bug is proved each time: with the
//! bug planted again it must break the same invariant, without it it must hold. One of a bug that
//! was really there must hold.

use stormglass_engine::planted::PlantedBug;
use stormglass_format::input::Loader;
use stormglass_format::plan::PlannedFault;
use stormglass_format::problem::Problem;
use stormglass_topologies::Registry;

use crate::checkers::finding::{Name, Violation};
use crate::failure::case::Case;
use crate::outcome::{Cause, RunOutcome, Verdict, Why};
use crate::run::Setup;
use crate::studies::planted_bugs;

/// What became of a pinned case.
#[derive(Clone, Debug, PartialEq)]
pub enum Kept {
    /// It holds, and if its bug is a planted one, that is still caught.
    Well,
    /// An invariant is broken without any planted bug: the bug is back, or was never mended.
    Back {
        /// What broke.
        violation: Violation,
    },
    /// Its bug was planted again and reached, and no invariant was broken: nobody would notice it
    /// now.
    Missed,
    /// Its bug was planted again, and another invariant was the first to break.
    Another {
        /// The invariant that broke when it was recorded.
        recorded: Name,
        /// What broke now.
        violation: Violation,
    },
    /// What it waits for does not come any more, so that it shows nothing.
    NotReached {
        /// Faults that never struck: their numbers in the plan, from 1, and what was planned.
        faults: Vec<(usize, PlannedFault)>,
        /// Planted bugs whose code was never reached.
        bugs: Vec<Name>,
    },
    /// Nothing can be said.
    Unjudged {
        /// Why.
        why: Why,
    },
}

/// Runs a pinned case: with its planted bugs, if it has any, and without.
///
/// # Errors
/// If this program does not understand the case any more.
pub fn check(case: &Case, registry: &Registry, loader: &Loader<'_>) -> Result<Kept, Problem> {
    let mut setup = case.setup(registry, loader)?;
    setup.plan = setup.plan.by_triggers();
    if !setup.bugs.is_empty() {
        let planted = setup.clone().run();
        if let Some(wrong) = with_bugs(case, &planted) {
            return Ok(wrong);
        }
    }
    let clean = Setup { bugs: Vec::<PlantedBug>::new(), ..setup }.run();
    if let Some(violation) = clean.violations().first() {
        return Ok(Kept::Back { violation: violation.clone() });
    }
    let missing = missing(&clean);
    Ok(match (clean.verdict, missing) {
        // With a planted bug it has shown already that everything comes.
        (_, Some(missing)) if case.bugs.is_empty() => missing,
        (Verdict::CouldNotJudge(unjudged), _)
            if case.bugs.is_empty() || unjudged.cause != Cause::Vacuous =>
        {
            Kept::Unjudged { why: unjudged.why }
        }
        _ => Kept::Well,
    })
}

/// What is wrong with the run that has the planted bugs, if anything is.
fn with_bugs(case: &Case, outcome: &RunOutcome) -> Option<Kept> {
    let recorded = Name(case.law.clone().unwrap_or_default());
    if let Some(violation) = outcome.violations().first() {
        let violation = violation.clone();
        let another = violation.invariant().name() != recorded.0;
        return another.then_some(Kept::Another { recorded, violation });
    }
    Some(missing(outcome).unwrap_or(Kept::Missed))
}

/// What never came, if there is anything.
fn missing(outcome: &RunOutcome) -> Option<Kept> {
    let faults = outcome.faults.iter().filter(|fault| fault.at.is_none());
    let faults: Vec<_> = faults.map(|fault| (fault.number, fault.planned.clone())).collect();
    let bugs = outcome.reached.iter().filter(|(_, times)| *times == 0);
    let bugs: Vec<_> = bugs.map(|(name, _)| Name(name.to_string())).collect();
    (!faults.is_empty() || !bugs.is_empty()).then_some(Kept::NotReached { faults, bugs })
}

/// The stories of a case's planted bugs, one after the other.
pub fn story(case: &Case) -> Option<String> {
    let stories: Vec<&str> =
        case.bugs.iter().filter_map(|name| Some(planted_bugs::find(name).ok()?.story)).collect();
    (!stories.is_empty()).then(|| stories.join("; "))
}
