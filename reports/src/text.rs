//! Sentences about verdicts: what a checker found, why a run is not judged, where its input comes
//! from, and what became of a pinned case. No other module makes them, and none reads them.

use stormglass_format::plan::PlannedFault;
use stormglass_scenarios::failure::regression::Kept;
use stormglass_scenarios::run::placement::Places;
use stormglass_scenarios::studies::planted_bugs::Noticed;
use stormglass_scenarios::studies::planted_bugs::fork::ForkDiffers;

use crate::words::Names;

mod finding;
pub mod json;
pub mod recovery;
#[cfg(test)]
mod tests;
mod topic;
mod unjudged;

pub use topic::topic;
pub use unjudged::proof;

/// What was noticed of a planted bug.
pub fn noticed(what: Noticed<'_>) -> String {
    match what {
        Noticed::Broken(violation, scenario, topology) => {
            let names = Names { places: Places::new(scenario), topology };
            names.finding(&violation.finding)
        }
        Noticed::Fork(ForkDiffers { at, alone, clone, original }) => format!(
            "a run that was cloned at {} ends with digest {original}, its clone with {clone}, and \
             the same run without a clone with {alone}: a spout or bolt shares something between \
             clones, such as an `Arc` with a cell, a static or a lock",
            crate::words::instant(*at)
        ),
    }
}

/// What became of a pinned case.
pub fn kept(kept: &Kept, names: &Names<'_>) -> String {
    match kept {
        Kept::Well => "passes".to_string(),
        Kept::Back { violation } => format!(
            "breaks `{}` without any planted bug: {}",
            violation.invariant().name(),
            names.finding(&violation.finding)
        ),
        Kept::Missed => {
            "missed: its planted bug was reached, and no invariant was broken".to_string()
        }
        Kept::Another { recorded, violation } => format!(
            "its planted bug broke `{}`, not `{recorded}`: {}",
            violation.invariant().name(),
            names.finding(&violation.finding)
        ),
        Kept::NotReached { faults, bugs } => {
            let fault = |(number, fault): &(usize, PlannedFault)| {
                format!("fault {number} ({})", fault.kind())
            };
            let bugs = bugs.iter().map(|bug| format!("the code of `{bug}`"));
            let missing: Vec<String> = faults.iter().map(fault).chain(bugs).collect();
            format!("not reached: {}", missing.join("; "))
        }
        Kept::Unjudged { why } => format!("not judged: {}", names.why(why)),
    }
}
