//! Human-readable messages about verdicts: findings, reasons why a run is inconclusive, the origin
//! of a run's input, and results of pinned cases. Only this module produces them, and no code
//! parses them.

use stormglass_format::plan::PlannedFault;
use stormglass_studies::failure::regression::RegressionResult;

use crate::text::words::Names;

pub(crate) mod csv;
pub(crate) mod difference;
pub mod facts;
mod finding;
mod inconclusive;
pub mod json;
pub(crate) mod lineage;
pub(crate) mod partition;
pub(crate) mod record_outcomes;
pub mod recovery;
pub mod rows;
pub(crate) mod script;
#[cfg(test)]
mod tests;
mod topic;
mod wording;
pub mod words;

pub use inconclusive::describe_proof;
pub use topic::describe_topic;
pub use wording::Wording;
pub(crate) use wording::permitted_violations;

/// Describes the result of rerunning a pinned case.
pub fn describe_pinned(result: &RegressionResult, names: &Names<'_>) -> String {
    match result {
        RegressionResult::Passed => "passes".to_string(),
        RegressionResult::Regressed { violations } => format!(
            "violates `{}`: {}",
            violations[0].invariant().name(),
            names.finding(&violations[0].finding)
        ),
        RegressionResult::Missed => {
            "missed: its planted bug was reached, and no invariant was violated".to_string()
        }
        RegressionResult::OtherInvariant { recorded, violation } => format!(
            "its planted bug violated `{}`, not `{recorded}`: {}",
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
            format!("inconclusive: {}", names.inconclusive_reason(why))
        }
    }
}
