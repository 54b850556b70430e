//! Follows the repeated rows of a sink into the inserts that read its table.
//!
//! An intermediate topic is filled before the run, with each row once. A guarantee that permits a
//! repeated row there does not permit a wrong sum in the next table.

use std::sync::Arc;

use stormglass_api::topology::Component;
use stormglass_api::value::Value;
use stormglass_inputs::rows::{PublishedRow, RowField};
use stormglass_reference_sql::batch_result::OpenCause;
use stormglass_runner::difference::RowDifference;
use stormglass_verdict::finding::Invariant;

use super::comparison::{openings, report};
use crate::outcome::RunOutcome;
use crate::outcome::record_outcomes::OutcomeRule;
use crate::outcome::results::DeviationCause;
use crate::run::Setup;
use crate::run::other_jobs::intermediate::{fill_repeating, rows_of};

/// Reports each sink whose rows change if it reads the repeats of an otherwise passing run.
pub(crate) fn check(setup: &Setup, outcome: &mut RunOutcome) {
    let Setup { scenario, topology, log, .. } = setup;
    let Some(script) = scenario.origin.script().map(|parsed| parsed.script()) else { return };
    let is_due = outcome.findings.is_empty() && setup.searches_for(Invariant::Hazard);
    if !is_due || !scenario.has_own_data() || script.intermediate_storages.is_empty() {
        return;
    }
    let epoch = scenario.clock_epoch();
    for output in script.outputs() {
        // A key makes a repeated row replace itself.
        let Some(table) = output.target.filter(|table| table.key.is_empty()) else { continue };
        if !script.intermediate_storages.contains(&table.storage) || !repeats(outcome, output.sink)
        {
            continue;
        }
        let [once, twice] = [None, Some(&*table.storage)]
            .map(|repeated| fill_repeating(scenario, log.clone(), epoch, repeated));
        for sink in topology.sinks() {
            if openings(outcome, sink).iter().any(|part| part.cause == OpenCause::Random) {
                continue;
            }
            let [right, found] =
                [&once, &twice].map(|log| rows_of(scenario, &sink.name, log, epoch));
            let count = right.len() as u64;
            let difference = RowDifference::between(right, found, Vec::clone);
            if !difference.is_empty() {
                let name = &table.declared_name;
                let cause = format!(
                    "it repeats rows in {name}, which then count twice; write {name} exactly once, \
                     or deduplicate its rows"
                );
                let difference = as_json(setup, sink, &difference);
                let rule = OutcomeRule::ChangedRows;
                return report(setup, outcome, rule, &sink.name, count, difference, cause);
            }
        }
    }
}

fn repeats(outcome: &RunOutcome, sink: &str) -> bool {
    let results = outcome.results.iter().filter(|result| result.sink == sink);
    let mut deviations = results.flat_map(|result| &result.deviations);
    deviations.any(|rows| rows.cause == DeviationCause::RepeatedOutputs)
}

fn as_json(
    setup: &Setup,
    sink: &Component,
    difference: &RowDifference<Vec<Value>>,
) -> RowDifference<String> {
    let topology = &setup.topology;
    let input = &sink.inputs[0];
    let kind_columns = usize::from(RowField::has_changes(topology, input));
    let fields: Arc<[RowField]> = RowField::for_input(topology, input)[kind_columns..].into();
    difference.map(|row| PublishedRow { values: row[..].into(), fields: fields.clone() }.json())
}
