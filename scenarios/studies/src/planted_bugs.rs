//! Planted bugs, and the invariants that must catch them.
//!
//! In reading order: `matrix` says how to catch each planted bug. [`worlds`] draws runs from the
//! general catalog, [`blind_search`] looks for all bugs in those runs, and [`canaries`] are
//! searches with a known result. [`hunt`] runs the scenario that reaches one bug quickly
//! ([`catalog::bug_scenarios`](stormglass_scenarios::catalog::bug_scenarios)).
//! [`fork`] compares a run with its own clone.

use stormglass_api::planted::PlantedBug;
use stormglass_api::topology::Topology;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Scenario;
use stormglass_sim::settings::suggest;
use stormglass_verdict::finding::{Invariant, Violation};

pub mod blind_search;
pub mod canaries;
pub mod fork;
pub mod hunt;
mod matrix;
#[cfg(test)]
mod tests;
pub mod worlds;

use fork::ForkDivergence;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BugSite {
    /// In the engine.
    Bug(PlantedBug),
    /// In the topology of this name.
    Topology(&'static str),
    /// No bug is planted; used for canaries.
    Nothing,
}

#[derive(Clone, Copy, Debug)]
pub struct Bug {
    /// Name, as accepted by `--bug`.
    pub name: &'static str,
    /// The system, issue or document that the bug comes from.
    pub source: &'static str,
    /// Description in one clause, without a full stop.
    pub description: &'static str,
    pub site: BugSite,
    /// Shipped scenario that reaches the bug quickly.
    pub scenario: &'static str,
    /// Settings that change the scenario, as with `--set`.
    pub settings: &'static [&'static str],
    pub checker: ExpectedCheck,
    /// Reason why no checker can catch the bug, if none can.
    pub harmless: Option<&'static str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpectedCheck {
    /// One of these invariants must break first. A test requires the first in the list for the
    /// bug's own scenario; the others may break earlier with other seeds and scenarios.
    Invariants(&'static [Invariant]),
    /// A run differs from its own clone.
    CheckFork,
}

#[derive(Clone, Copy, Debug)]
pub enum BugEvidence<'a> {
    /// An invariant was broken in a run.
    Broken(&'a Violation, &'a Scenario, &'a Topology),
    /// A run and its clone diverged.
    Fork(&'a ForkDivergence),
}

/// Callback that describes the evidence of a bug for the user.
pub type DescribeEvidence<'a> = dyn Fn(BugEvidence<'_>) -> String + Sync + 'a;

pub const ALL: &[Bug] = matrix::ROWS;

/// # Errors
/// If the name is unknown.
pub fn find(name: &str) -> Result<&'static Bug, Diagnostic> {
    ALL.iter().find(|bug| bug.name == name).ok_or_else(|| {
        let problem = Diagnostic::new("", format!("there is no planted bug `{name}`"));
        problem.help(suggest(name, ALL.iter().map(|bug| bug.name), "planted bugs"))
    })
}

/// Returns the planted bugs that a run can switch on: all but those of topologies.
pub fn engine_bugs() -> impl Iterator<Item = PlantedBug> + Clone {
    ALL.iter().filter_map(|bug| match bug.site {
        BugSite::Bug(planted) => Some(planted),
        BugSite::Topology(_) | BugSite::Nothing => None,
    })
}

/// Returns the engine bug with this name.
///
/// # Errors
/// If the name is unknown, or the bug is in a topology.
pub fn find_engine_bug(name: &str) -> Result<PlantedBug, Diagnostic> {
    engine_bugs().find(|bug| bug.name() == name).ok_or_else(|| {
        if ALL.iter().any(|bug| bug.name == name) {
            let message = format!("`{name}` is a bug of a topology, not of the engine");
            return Diagnostic::new("--bug", message)
                .help("check it with `stormglass self-test NAME`");
        }
        let help = suggest(name, engine_bugs().map(PlantedBug::name), "planted bugs");
        Diagnostic::new("--bug", format!("`{name}` is not a planted bug")).help(help)
    })
}

pub fn find_engine_bugs(names: &[String]) -> Result<Vec<PlantedBug>, Diagnostic> {
    names.iter().map(|name| find_engine_bug(name)).collect()
}
