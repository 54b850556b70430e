//! Finds the parts of a job that a run has not tested. `hosted` adds those of a jar.

use stormglass_format::scenario::{ComponentRole, Scenario};
use stormglass_sql_plan::TableConnector;

use super::endless;
use crate::outcome::RunOutcome;
use crate::outcome::assumptions::Assumed;
use crate::run::cluster::SimulatedCluster;
use crate::run::setup::Setup;

/// Adds the assumptions of a run. `is_complete` if it has processed its whole input.
pub(crate) fn add(cluster: &SimulatedCluster, is_complete: bool, outcome: &mut RunOutcome) {
    let setup = &*cluster.setup;
    let mut found = stand_ins(&setup.scenario);
    found.extend(setup.old_run().iter().flat_map(|old| old.outcome.assumptions.clone()));
    found.extend(setup.topic.iter().flat_map(|topic| topic.assumptions.clone()));
    if is_complete && setup.next_hand_over().is_none() {
        found.extend(lack_of_rows(setup, outcome));
        endless::judge(setup, &cluster.world.watcher().checkers, outcome);
    }
    found.into_iter().for_each(|assumed| outcome.assume(assumed));
}

/// Returns the connectors of a script that have no model, and the programs that emit nothing.
pub fn stand_ins(scenario: &Scenario) -> Vec<Assumed> {
    let mut found = Vec::new();
    if let Some(parsed) = scenario.origin.script() {
        let job = &parsed.script().job;
        for (at, table) in job.tables.iter().enumerate() {
            let is_unknown = table.description.connector == TableConnector::Unknown;
            if is_unknown && job.is_streamed(at) {
                found.push(Assumed::Source { source: table.name.clone() });
            }
            if is_unknown && job.is_written(at) {
                found.push(Assumed::Sink { sink: table.name.clone(), reason: None });
            }
        }
    }
    for (name, spec) in &scenario.topology.components {
        if spec.kind == ComponentRole::Bolt && spec.fields.is_empty() && spec.streams.is_empty() {
            let reason = Some("its acks were judged, but not what it writes".into());
            found.push(Assumed::Sink { sink: name.clone(), reason });
        }
    }
    found
}

fn lack_of_rows(setup: &Setup, outcome: &RunOutcome) -> Option<Assumed> {
    let earlier = setup.old_run().into_iter().flat_map(|old| old.outcome.published.values());
    let has_rows = outcome.published.values().chain(earlier).any(|rows| *rows > 0);
    if has_rows || !setup.expected.is_empty() {
        return None;
    }
    let sink = &setup.topology.sinks().next()?.name;
    let mut remedy = format!(
        "check the formats, the filters and the watermarks, or expect that with \
         `--set expected-rows.{sink}=none`"
    );
    let script = setup.scenario.origin.script();
    if let Some(window) = script.and_then(|parsed| parsed.script().processing_window())
        && window > outcome.input.duration
    {
        remedy = format!(
            "the input is shorter than a window of {window} in processing time; slow it down with \
             `--set topics.TABLE.rate=N/h`"
        );
    }
    Some(Assumed::NoRows { remedy })
}
