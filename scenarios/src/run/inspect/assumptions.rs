//! Collects a run's assumptions: the parts of the job that it did not test. For a jar, the host
//! adds its own.

use stormglass_format::scenario::{ComponentRole, Scenario};
use stormglass_sql_plan::TableConnector;

use super::endless;
use crate::outcome::RunOutcome;
use crate::outcome::assumptions::Assumed;
use crate::run::cluster::SimulatedCluster;
use crate::run::setup::Setup;

/// Adds the assumptions of a run. `is_complete` says whether it has processed its whole input.
pub(crate) fn add(cluster: &SimulatedCluster, is_complete: bool, outcome: &mut RunOutcome) {
    let setup = &*cluster.setup;
    let mut assumptions = stubs(&setup.scenario);
    assumptions.extend(setup.old_run().iter().flat_map(|old| old.outcome.assumptions.clone()));
    assumptions.extend(setup.topic.iter().flat_map(|topic| topic.assumptions.clone()));
    if is_complete && setup.next_redeployment().is_none() {
        assumptions.extend(lack_of_rows(setup, outcome));
        endless::check(setup, &cluster.world.watcher().checkers, outcome);
    }
    assumptions.into_iter().for_each(|assumed| outcome.assume(assumed));
}

/// Returns the connectors of a script that have no model, and the subprocesses that emit nothing.
pub fn stubs(scenario: &Scenario) -> Vec<Assumed> {
    let mut assumptions = Vec::new();
    if let Some(parsed) = scenario.origin.script() {
        let job = &parsed.script().job;
        for (index, table) in job.tables.iter().enumerate() {
            let is_unknown = table.description.connector == TableConnector::Unknown;
            if is_unknown && job.is_streamed(index) {
                assumptions.push(Assumed::Source { source: table.name.clone() });
            }
            if is_unknown && job.is_written(index) {
                assumptions.push(Assumed::Sink { sink: table.name.clone(), reason: None });
            }
        }
    }
    for (name, spec) in &scenario.topology.components {
        if spec.kind == ComponentRole::Bolt && spec.fields.is_empty() && spec.streams.is_empty() {
            let reason = Some("its acks were checked, but not what it writes".into());
            assumptions.push(Assumed::Sink { sink: name.clone(), reason });
        }
    }
    assumptions
}

/// Returns `Assumed::NoRows` if no sink of any deployment has published a row, and the scenario
/// states no expected rows.
fn lack_of_rows(setup: &Setup, outcome: &RunOutcome) -> Option<Assumed> {
    let earlier = setup.old_run().into_iter().flat_map(|old| old.outcome.published.values());
    let has_rows = outcome.published.values().chain(earlier).any(|rows| *rows > 0);
    if has_rows || !setup.expected.is_empty() {
        return None;
    }
    let sink = &setup.topology.sinks().next()?.name;
    let mut remedy = format!(
        "check the formats, the filters and the watermarks, or expect no rows with `--set \
         expected-rows.{sink}=none`"
    );
    let script = setup.scenario.origin.script();
    if let Some(window) = script.and_then(|parsed| parsed.script().processing_window())
        && window > outcome.input.duration
    {
        remedy = format!(
            "the input is shorter than a processing-time window of {window}; slow it down with \
             `--set topics.TABLE.rate=N/h`"
        );
    }
    Some(Assumed::NoRows { remedy })
}
