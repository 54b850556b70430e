//! A rule that has acted excuses no row that a wrong plan has made.

use stormglass_api::component::Record;
use stormglass_api::topology::{ReadPartition, Topology};
use stormglass_audit::specification::{AppliedRule, Rule};
use stormglass_sim::time::Instant;
use stormglass_sql::SqlPlan;
use stormglass_sql_reference::meaning::RowCounts;
use stormglass_sql_reference::run_oracle::JobOracle;
use stormglass_sql_reference::run_oracle::comparison::{InputComparison, Processing, SinkRun};
use stormglass_sql_reference::run_oracle::deviations::{DeviationCause, FinalTable};
use stormglass_sql_reference::schedule::BoltRule;
use stormglass_sql_reference::table_input::ReadOrder;
use stormglass_sql_reference::with_reference;

fn filter(condition: &str) -> Topology {
    let plan = SqlPlan::read(&format!("CREATE TABLE t (k INT); SELECT k FROM t WHERE {condition}"));
    plan.unwrap().plan("filter").map(with_reference).unwrap().build().unwrap()
}

fn copies(k: i64, number: i64) -> RowCounts {
    RowCounts::from([(vec![k.into()], number)])
}

/// The plan loses row 1, and row 2 is late.
#[test]
fn the_control_run_tells_a_wrong_plan_from_late_rows() {
    let (written, planned) = (filter("k >= 1"), filter("k > 1"));
    let oracle = JobOracle::of(&written).unwrap();
    let records = ["1", "2", "3"].map(|text| Record::new(Instant::ZERO, text));
    let input = vec![ReadPartition::only("t", records)];
    let comparison = InputComparison::new(oracle, &planned, input, ReadOrder::ByPartition);
    let applied = AppliedRule { rule: Rule::LateRow, side: 0 };
    let run = SinkRun {
        table: FinalTable { rows: copies(3, 1), ..FinalTable::default() },
        rules: vec![BoltRule { bolt: "t".into(), applied }],
        processing: Processing::ExactlyOnce,
    };
    let sink = &oracle.sinks[0];
    let meaning = comparison.meaning(sink).unwrap();
    let control = || comparison.check_plan(sink, &meaning).unwrap().deviations;
    let deviations = comparison.deviations(sink, &meaning, &run, || None, control);
    assert_eq!(
        Vec::from_iter(deviations.into_iter().map(|deviation| (deviation.cause, deviation.rows))),
        [(DeviationCause::Unexplained, copies(1, -1)), (DeviationCause::LateRows, copies(2, -1))]
    );
}
