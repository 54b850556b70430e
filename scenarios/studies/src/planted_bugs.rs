//! Planted bugs, and the invariants that must catch them.

use stormglass_api::planted::PlantedBug;
use stormglass_format::problem::Diagnostic;
use stormglass_sim::settings::suggest;
use stormglass_verdict::finding::Invariant;

mod matrix;
#[cfg(test)]
mod tests;

#[derive(Clone, Copy, Debug)]
pub struct Bug {
    pub planted: PlantedBug,
    /// Shipped scenario that reaches the bug quickly.
    pub scenario: &'static str,
    /// Settings that change the scenario, as with `--set`.
    pub settings: &'static [&'static str],
    /// One of these must break first. A test requires the first in the list for the bug's own
    /// scenario; the others may break earlier with other seeds and scenarios.
    pub invariants: &'static [Invariant],
    /// Reason why no checker can catch the bug, if none can.
    pub harmless: Option<&'static str>,
}

pub const ALL: &[Bug] = matrix::ROWS;

/// # Errors
/// If the name is unknown.
pub fn find(name: &str) -> Result<&'static Bug, Diagnostic> {
    ALL.iter().find(|bug| bug.planted.name() == name).ok_or_else(|| {
        let help = suggest(name, engine_bugs().map(PlantedBug::name), "planted bugs");
        Diagnostic::new("--bug", format!("`{name}` is not a planted bug")).help(help)
    })
}

pub fn engine_bugs() -> impl Iterator<Item = PlantedBug> + Clone {
    ALL.iter().map(|bug| bug.planted)
}

/// # Errors
/// If the name is unknown.
pub fn find_engine_bug(name: &str) -> Result<PlantedBug, Diagnostic> {
    Ok(find(name)?.planted)
}

pub fn find_engine_bugs(names: &[String]) -> Result<Vec<PlantedBug>, Diagnostic> {
    names.iter().map(|name| find_engine_bug(name)).collect()
}
