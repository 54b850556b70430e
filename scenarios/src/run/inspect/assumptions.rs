//! Finds the parts of a job that a run has not tested. `hosted` adds those of a jar.

use stormglass_format::scenario::ComponentRole;
use stormglass_reference_sql::run_oracle::JobOracle;
use stormglass_reference_sql::schedule::{InputStep, ScheduleDriver, StepRecord};
use stormglass_sql_plan::{TableConnector, is_bounded};

use crate::outcome::RunOutcome;
use crate::outcome::assumptions::Assumed;
use crate::run::setup::{Setup, table_input};

/// Adds the assumptions of a run. `is_complete` if it has processed its whole input.
pub(crate) fn add(setup: &Setup, is_complete: bool, outcome: &mut RunOutcome) {
    let mut found = stand_ins(setup);
    found.extend(setup.old_run().iter().flat_map(|old| old.outcome.assumptions.clone()));
    if is_complete && setup.next_hand_over().is_none() {
        found.extend(lack_of_rows(setup, outcome));
        found.extend(rows_at_end(setup).unwrap_or_default());
    }
    for assumed in found {
        if !outcome.assumptions.contains(&assumed) {
            outcome.assumptions.push(assumed);
        }
    }
}

/// Returns the connectors of a script that have no model, and the programs that emit nothing.
fn stand_ins(Setup { scenario, .. }: &Setup) -> Vec<Assumed> {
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
            let reason = Some("its acks were judged, but not what it writes");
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

/// Runs the samples of an endless script without a cluster, and counts the rows that wait for their
/// end. `None` if there is no such sample, if it is long, or if the query fails on it.
fn rows_at_end(Setup { scenario, topology, log, .. }: &Setup) -> Option<Vec<Assumed>> {
    let is_cut = scenario.origin.script()?.is_endless() && !log.is_unbounded;
    let has_files = scenario.script_topics().iter().any(|(_, topic)| topic.source.file().is_some());
    let job = &JobOracle::of(topology)?.job;
    let has_event_time = job.tables.iter().any(|table| table.watermark.is_some());
    let is_computable = scenario.audits_all(log.len()) && scenario.lack_of_meaning().is_none();
    if !(is_cut && has_files && has_event_time && is_computable) {
        return None;
    }
    let mut sample = InputStep { clock: scenario.clock_epoch().as_millis(), ..Default::default() };
    let mut end = sample.clone();
    for table in &job.tables {
        let name = &table.name;
        if let Some((_, records)) = table_input(scenario, topology, log, name) {
            let place = |(record, position)| StepRecord { table: name.clone(), position, record };
            sample.records.extend(records.map(place));
        }
        let step = if is_bounded(&table.description) { &mut sample } else { &mut end };
        step.ended.push(name.clone());
    }
    let plan = job.plan("job").and_then(|planned| planned.build()).ok()?;
    let mut driver = ScheduleDriver::new(job, &plan);
    let before = driver.step(&sample).ok()?;
    driver.pass_over_idle_tables().ok()?;
    let pause = InputStep { clock: end.clock, holds_watermarks: true, ..Default::default() };
    let idle = driver.step(&pause).ok()?;
    let mut found = Vec::new();
    for (sink, released) in driver.step(&end).ok()? {
        let rows = released.len() as u64;
        let all = rows + (before[&sink].len() + idle[&sink].len()) as u64;
        found.extend((rows > 0).then_some(Assumed::EndOfInput { sink, rows, all }));
    }
    Some(found)
}
