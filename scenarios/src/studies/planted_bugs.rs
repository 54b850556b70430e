//! Planted bugs, and the invariants that must catch them.
//!
//! In reading order: `matrix` is the table of all planted bugs. [`worlds`] draws runs from the
//! general catalog, [`search`] looks for all bugs in them, and [`canaries`] are searches whose
//! result is known. [`hunt`] runs the scenario that reaches a bug soon
//! ([`catalog::of_bugs`](stormglass_format::catalog::of_bugs)). [`fork`] compares a run with its own clone.

use stormglass_engine::api::topology::Topology;
use stormglass_engine::planted::PlantedBug;
use stormglass_format::problem::{Problem, suggest};
use stormglass_format::scenario::Scenario;
use stormglass_sim::units::Text as _;

use crate::checkers::finding::{Invariant, Violation};

pub mod canaries;
pub mod fork;
pub mod hunt;
mod matrix;
pub mod search;
#[cfg(test)]
mod tests;
pub mod worlds;

use fork::ForkDiffers;

/// Where a planted bug is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Plant {
    /// In the engine.
    Bug(PlantedBug),
    /// In the topology of this name.
    Topology(&'static str),
    /// Nowhere: a canary.
    Nothing,
}

/// A planted bug.
#[derive(Clone, Copy, Debug)]
pub struct Bug {
    /// Name, as `--bug` takes it.
    pub name: &'static str,
    /// The system, issue or document that the bug comes from.
    pub source: &'static str,
    /// Description in one clause, without a full stop.
    pub story: &'static str,
    /// Where it is.
    pub plant: Plant,
    /// Shipped scenario that reaches it soon.
    pub scenario: &'static str,
    /// Settings that change the scenario, as with `--set`.
    pub settings: &'static [&'static str],
    /// The checker that must catch it.
    pub checker: Checker,
    /// Why no checker can catch it, if so.
    pub harmless: Option<&'static str>,
}

/// What catches a bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checker {
    /// One of these invariants is the first to break. A test holds the bug's own scenario to the
    /// first of the list; the others can come before it in other seeds and scenarios.
    Invariants(&'static [Invariant]),
    /// A run differs from its own clone.
    CheckFork,
}

/// What was noticed of a planted bug.
#[derive(Clone, Copy, Debug)]
pub enum Noticed<'a> {
    /// An invariant was broken in a run.
    Broken(&'a Violation, &'a Scenario, &'a Topology),
    /// A run and its clone had different futures.
    Fork(&'a ForkDiffers),
}

/// Puts into words what was noticed, for people who read the results.
pub type Wording<'a> = dyn Fn(Noticed<'_>) -> String + Sync + 'a;

/// All planted bugs.
pub const ALL: &[Bug] = matrix::ROWS;

/// The planted bug with this name.
///
/// # Errors
/// If the name is unknown.
pub fn find(name: &str) -> Result<&'static Bug, Problem> {
    ALL.iter().find(|bug| bug.name == name).ok_or_else(|| {
        let problem = Problem::new("", format!("there is no planted bug `{name}`"));
        problem.help(suggest(name, ALL.iter().map(|bug| bug.name), "planted bugs"))
    })
}

/// The planted bug of the engine with this name.
///
/// # Errors
/// If the name is unknown, or the bug is in a topology.
pub fn bug(name: &str) -> Result<PlantedBug, Problem> {
    PlantedBug::parse(name).map_err(|error| {
        if ALL.iter().any(|bug| bug.name == name) {
            let message = format!("`{name}` is a bug of a topology, not of the engine");
            return Problem::new("--bug", message).help("check it with `stormglass bugs NAME`");
        }
        Problem::new("--bug", error.message).help(error.help)
    })
}
