//! Attributes wrong rows in the sink of a script to a hazard: a cause in Flink's design.

use stormglass_engine::api::topology::Component;
use stormglass_format::budget::Name;
use stormglass_format::scenario::Scenario;
use stormglass_sql::HazardKind;

use super::results::SinkResults;
use crate::checkers::finding::{Finding, OutputRow, UserText};
use crate::outcome::Skipped;

/// Cause of rows that a failed attempt left in a sink, where the plan names none.
const REPLAY: &str = "A failed attempt wrote to the sink, and the replay, which saw its inputs in \
    another order or at another time, did not write the same keys. Use a sink with transactions, \
    such as 'sink.delivery-guarantee' = 'exactly-once'";

/// Returns the finding for a table that differs from the meaning of its query; `None` if the plan
/// has no hazard that explains it.
///
/// # Errors
/// If the scenario allows the hazard.
pub(super) fn of_result(
    scenario: &Scenario,
    sink: &Component,
    difference: (u64, Option<OutputRow>),
) -> Result<Option<Finding>, Skipped> {
    let mut causes = planned(scenario, sink);
    causes.retain(|(kind, _)| *kind != HazardKind::Recovery);
    // A hazard that is not allowed may be the cause, too.
    causes.sort_by_key(|(kind, _)| is_allowed(scenario, *kind));
    causes.into_iter().next().map(|cause| finding(scenario, sink, cause, difference)).transpose()
}

/// Returns the finding for the `visible` table of an upsert sink, if failed attempts made it
/// differ from the `expected` one.
///
/// # Errors
/// If it differs, and the scenario allows that.
pub(super) fn of_replay(
    scenario: &Scenario,
    sink: &Component,
    (expected, visible): (&SinkResults, &SinkResults),
) -> Result<Option<Finding>, Skipped> {
    let differing = expected.differing_rows(visible);
    let Some(example) = differing.first() else { return Ok(None) };
    let cause = planned(scenario, sink).into_iter().find(|of| of.0 == HazardKind::Recovery);
    let cause = cause.unwrap_or((HazardKind::Recovery, REPLAY.to_string()));
    let difference = (differing.len() as u64, Some(OutputRow(example.to_vec())));
    finding(scenario, sink, cause, difference).map(Some)
}

/// Returns the hazards that the plan has for a sink, each with its place, cause and remedy.
fn planned(scenario: &Scenario, sink: &Component) -> Vec<(HazardKind, String)> {
    let Some(parsed) = scenario.origin.script() else { return Vec::new() };
    let hazards = parsed.script().hazards().into_iter().filter(|of| of.sink == sink.name.as_str());
    hazards
        .map(|of| {
            let place = format!("{}:{}", parsed.file, parsed.line(&of.location));
            (of.kind, format!("{place}: {}. Remedy: {}", of.message, of.remedy))
        })
        .collect()
}

fn is_allowed(scenario: &Scenario, kind: HazardKind) -> bool {
    scenario.allow_hazards.iter().any(|name| name == kind.name())
}

fn finding(
    scenario: &Scenario,
    sink: &Component,
    (kind, cause): (HazardKind, String),
    (rows, example): (u64, Option<OutputRow>),
) -> Result<Finding, Skipped> {
    let hazard = Name(kind.name().to_string());
    if is_allowed(scenario, kind) {
        return Err(Skipped::HazardAllowed { hazard, rows });
    }
    let cause = UserText(format!("{cause}. `--allow {}` accepts it", kind.name()));
    Ok(Finding::HazardOccurred { hazard, component: sink.id, rows, example, cause })
}
