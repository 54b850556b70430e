//! Planted bugs, and the invariants that must catch them.

use stormglass_api::planted::PlantedBug;
use stormglass_format::problem::Diagnostic;
use stormglass_sim::settings::nearest;
use stormglass_verdict::finding::Invariant;

mod matrix;
#[cfg(test)]
mod tests;

/// A planted bug, with a scenario that reaches it and the invariants that must catch it.
#[derive(Clone, Copy, Debug)]
pub struct Bug {
    /// The bug's name, source and description.
    pub planted: PlantedBug,
    /// Shipped scenario that reaches the bug quickly.
    pub scenario: &'static str,
    /// Settings that change the scenario, as with `--set`.
    pub settings: &'static [&'static str],
    /// One of these must be violated first. A test requires the first in the list for the bug's own
    /// scenario; the others may be violated earlier with other seeds and scenarios.
    pub invariants: &'static [Invariant],
    /// Reason why no checker can catch the bug, if none can.
    pub harmless: Option<&'static str>,
}

/// All planted bugs, in the order in which reports list them.
pub const ALL: &[Bug] = matrix::ROWS;

/// Returns the entry of the planted bug with this name.
///
/// # Errors
/// If the name is unknown.
pub fn find(name: &str) -> Result<&'static Bug, Diagnostic> {
    ALL.iter().find(|bug| bug.planted.name() == name).ok_or_else(|| {
        let help = match nearest(name, engine_bugs().map(PlantedBug::name)) {
            Some(near) => format!("did you mean `{near}`?"),
            None => "`list --bugs` shows their names".to_string(),
        };
        Diagnostic::new("--bug", format!("`{name}` is not a planted bug")).help(help)
    })
}

/// Returns the planted bugs of [`ALL`].
pub fn engine_bugs() -> impl Iterator<Item = PlantedBug> + Clone {
    ALL.iter().map(|bug| bug.planted)
}

/// Returns the planted bug with this name.
///
/// # Errors
/// If the name is unknown.
pub fn find_engine_bug(name: &str) -> Result<PlantedBug, Diagnostic> {
    Ok(find(name)?.planted)
}

/// Returns the planted bugs with these names, in the same order.
///
/// # Errors
/// If a name is unknown.
pub fn find_engine_bugs(names: &[String]) -> Result<Vec<PlantedBug>, Diagnostic> {
    names.iter().map(|name| find_engine_bug(name)).collect()
}
