//! Distinguishes defects in Stormglass from hazards in a script, by comparing with the reference
//! results.

use stormglass_api::topology::{ReadPartition, Topology};
use stormglass_audit::auditor::AuditViolation;
use stormglass_reference_sql::run_oracle::JobOracle;
use stormglass_reference_sql::run_oracle::comparison::InputComparison;
use stormglass_reference_sql::run_oracle::deviations::DeviationCause;
use stormglass_reference_sql::schedule::InputStep;
use stormglass_reference_sql::table_input::ReadOrder;
use stormglass_sql_plan::job::Job;

pub(crate) fn describe(topology: &Topology, violation: &AuditViolation) -> String {
    format!("{}: {violation}", topology.component(violation.component).name)
}

/// Runs the job over the records of `steps` with rules such as state expiry turned off (the control
/// run). Describes a defect if the sink then has wrong rows that no hazard explains. `topology`
/// must carry the job's oracle.
pub(crate) fn in_plan(
    job: &Job,
    topology: &Topology,
    sink: &str,
    steps: &[InputStep],
) -> Option<String> {
    let input = job.tables.iter().map(|table| {
        let records = steps.iter().flat_map(|step| &step.records);
        let table_records = records.filter(|placed| placed.table == table.name);
        ReadPartition::only(&table.name, table_records.map(|placed| placed.record.clone()))
    });
    let oracle = JobOracle::of(topology).expect("the topology has a reference");
    let comparison =
        InputComparison::new(oracle, topology, input.collect(), ReadOrder::ByPartition);
    let reference = oracle.sink(sink)?;
    let check = comparison.check_plan(reference, &comparison.batch_result(reference).ok()?).ok()?;
    let is_wrong = check.deviations.iter().any(|rows| rows.cause == DeviationCause::Unexplained);
    let wrong_rows = is_wrong.then(|| "its rows differ from the batch result".to_string());
    Some(format!("the plan of {sink}: {}", check.wrong_step.or(wrong_rows)?))
}
