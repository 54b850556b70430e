//! Human-readable messages about verdicts: findings, reasons why a run is not judged, the origin of
//! a run's input, and results of pinned cases. Only this module produces them, and no code parses
//! them.

use stormglass_format::plan::PlannedFault;
use stormglass_studies::failure::regression::RegressionResult;

use crate::text::words::Names;

pub(crate) mod difference;
pub mod facts;
pub(crate) mod fates;
mod finding;
pub mod json;
pub(crate) mod lives;
pub(crate) mod partition;
pub mod recovery;
pub mod rows;
pub(crate) mod script;
#[cfg(test)]
mod tests;
mod topic;
mod unjudged;
pub mod words;

pub use topic::describe_topic;
pub use unjudged::describe_proof;

pub fn describe_pinned(result: &RegressionResult, names: &Names<'_>) -> String {
    match result {
        RegressionResult::Passed => "passes".to_string(),
        RegressionResult::Regressed { violation } => format!(
            "breaks `{}` without any planted bug: {}",
            violation.invariant().name(),
            names.finding(&violation.finding)
        ),
        RegressionResult::Missed => {
            "missed: its planted bug was reached, and no invariant was broken".to_string()
        }
        RegressionResult::OtherInvariant { recorded, violation } => format!(
            "its planted bug broke `{}`, not `{recorded}`: {}",
            violation.invariant().name(),
            names.finding(&violation.finding)
        ),
        RegressionResult::NotReached { faults, bugs } => {
            let fault = |(number, fault): &(usize, PlannedFault)| {
                format!("fault {number} ({})", fault.kind())
            };
            let bugs = bugs.iter().map(|bug| format!("the code of `{bug}`"));
            let missing: Vec<String> = faults.iter().map(fault).chain(bugs).collect();
            format!("not reached: {}", missing.join("; "))
        }
        RegressionResult::Inconclusive { reason: why } => {
            format!("not judged: {}", names.doubt(why))
        }
    }
}

/// Names the situations that have no run, if there are any.
pub(crate) fn never_reached(runs: &std::collections::BTreeMap<String, u64>) -> Option<String> {
    let names = Vec::from_iter(runs.keys().filter(|name| runs[*name] == 0).cloned());
    let verb = if names.len() == 1 { "is" } else { "are" };
    (!names.is_empty()).then(|| format!("`{}` {verb} not reached", names.join("`, `")))
}
