//! Plans all inserts of a job: as a topology, or as the text of `EXPLAIN`.

use std::collections::BTreeMap;

use stormglass_api::topology::Topology;
use stormglass_sql_syntax::{SqlResult, fail_at};

use super::PhysicalPlanner;
use super::explain::{PlanText, name_list};
use super::facts::{Caveat, OriginPlace, PlannedJob};
use super::sinks::SinkInput;
use crate::job::{Insert, Job};
use crate::relation::Relation;

/// Builds the one topology that runs all inserts of a job.
pub fn build_job(name: &str, job: &Job) -> SqlResult<PlannedJob> {
    let Some(first) = job.inserts.first() else {
        let help = "end with INSERT INTO ... or SELECT ... FROM ...";
        return fail_at(&(0..0), "there is no query", help);
    };
    let mut planner = PhysicalPlanner::new(name, job, first);
    let mut sinks: BTreeMap<&str, Vec<(&Insert, SinkInput)>> = BTreeMap::new();
    for insert in &job.inserts {
        planner.insert = insert;
        let input = planner.plan_insert()?;
        planner.record_origins("INSERT", &OriginPlace::Clause(insert.location.clone()));
        sinks.entry(&insert.sink).or_default().push((insert, input));
    }
    // If nothing depends on the order of rows and each sink only appends, declare that the outputs
    // are the same in any order.
    let is_commutative = |(_, input): &(&Insert, SinkInput)| {
        !input.stream.changes.has_updates && input.key.is_none()
    };
    if !planner.is_order_sensitive
        && !planner.can_be_late
        && sinks.values().flatten().all(is_commutative)
    {
        planner.topology.commutative_outputs();
    }
    let sinks = sinks.into_values().map(|inputs| planner.add_sink(inputs)).collect();
    let PhysicalPlanner {
        topology,
        notes,
        emitters,
        origins,
        caveats,
        stateful_bolts,
        event_time_calls,
        ..
    } = planner;
    let job = job.clone();
    Ok(PlannedJob {
        job,
        topology,
        notes,
        sinks,
        emitters,
        origins,
        caveats,
        stateful_bolts,
        event_time_calls,
    })
}

/// Builds a topology in which the sink of an insert gets the changes of a `part` of its query, as
/// they pass between operators.
pub fn build_part(job: &Job, insert: &Insert, part: &Relation) -> Option<Topology> {
    let mut planner = PhysicalPlanner::new("part", job, insert);
    let stream = planner.plan(part, &[]).ok()?;
    let sink = planner.topology.sink(&insert.sink, 1);
    for from in &stream.emitters {
        sink.shuffle(from);
    }
    planner.topology.build().ok()
}

/// Returns the operator tree of each insert, and the caveats.
pub fn explain(job: &Job) -> SqlResult<(String, Vec<Caveat>)> {
    let Some(first) = job.inserts.first() else { return Ok(Default::default()) };
    let mut planner = PhysicalPlanner::new("", job, first);
    planner.explanation = Some(PlanText::default());
    for insert in &job.inserts {
        planner.insert = insert;
        let line = planner.begin_line().unwrap_or(0);
        let SinkInput { key, .. } = planner.plan_insert()?;
        let key = key.map(|key| format!(": upserts by {}", name_list(&insert.relation, &key)));
        let materializer = planner.materializer.take();
        let materializer = materializer.map(|name| format!(", SinkMaterializer in `{name}`"));
        let details: String = key.into_iter().chain(materializer).collect();
        planner.end_line(line, &format!("Sink `{}`{details}", insert.sink));
    }
    let lines = planner.explanation.into_iter().flat_map(|text| text.lines);
    Ok((lines.map(|line| line + "\n").collect(), planner.caveats))
}
