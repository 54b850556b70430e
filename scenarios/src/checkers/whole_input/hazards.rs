//! Attributes wrong rows in the sink of a SQL job to a hazard: a cause in Flink's design.

use stormglass_api::topology::{Component, RunHazard};
use stormglass_api::value::Value;
use stormglass_format::budget::Name;
use stormglass_format::scenario::Scenario;
use stormglass_verdict::checks::Skipped;
use stormglass_verdict::finding::{Finding, OutputRow, UserText};

/// Returns the finding for the `wrong` rows of a sink. Without a hazard, the engine is to blame.
///
/// # Errors
/// If the scenario allows all of the hazards.
pub(super) fn finding(
    scenario: &Scenario,
    sink: &Component,
    wrong: &[Vec<Value>],
    wrong_count: usize,
    hazards: &[RunHazard],
) -> Result<Finding, Skipped> {
    let (component, rows) = (sink.id, wrong.len() as u64);
    let example = wrong.first().cloned().map(OutputRow);
    let is_allowed =
        |hazard: &RunHazard| scenario.allow_hazards.iter().any(|name| name == hazard.name);
    // `false` sorts first, so a hazard that is not allowed takes precedence.
    let Some(blamed @ RunHazard { name, offset, cause }) =
        hazards.iter().min_by_key(|hazard| is_allowed(hazard))
    else {
        return Ok(Finding::TableDiffers { component, rows, example });
    };
    let (hazard, rows) = (Name(name.to_string()), wrong_count as u64);
    if is_allowed(blamed) {
        return Err(Skipped::HazardAllowed { hazard, rows });
    }
    let place = match scenario.origin.script() {
        Some(script) => format!("{}:{}", script.file, script.line(&(*offset..*offset))),
        None => "The query".to_string(),
    };
    let cause = UserText(format!("{place}: {cause}. `--allow {name}` accepts it"));
    Ok(Finding::HazardOccurred { hazard, component, rows, example, cause })
}
