//! Tests that a cause is blamed only for the rows that it can affect.

use stormglass_api::component::Record;
use stormglass_api::ids::{Partition, Root};
use stormglass_api::topology::ReadPartition;
use stormglass_api::value::Value;
use stormglass_audit::auditor::LateInput;
use stormglass_audit::specification::{AppliedRule, Rule};
use stormglass_flink_rules::options::FlinkOptions;
use stormglass_reference_sql::batch_result::{ClockRange, RowCounts};
use stormglass_reference_sql::naive::SinkQuery;
use stormglass_reference_sql::run_oracle::JobOracle;
use stormglass_reference_sql::run_oracle::comparison::{InputComparison, Processing, SinkRun};
use stormglass_reference_sql::run_oracle::deviations::FinalTable;
use stormglass_reference_sql::run_oracle::disturbances::{LateInputs, RecordsBySpout, WaitingKeys};
use stormglass_reference_sql::schedule::BoltRule;
use stormglass_reference_sql::table_input::ReadOrder;
use stormglass_reference_sql::with_reference;
use stormglass_sim::time::Instant;
use stormglass_sql_plan::{PlannedJob, Script, SqlPlan};

const COUNTS: &str = "SELECT k, COUNT(*) FROM t GROUP BY k";
const INSERTS: [&str; 2] =
    [r#"{"op":"c","after":{"k":1,"v":1}}"#, r#"{"op":"c","after":{"k":2,"v":1}}"#];

fn script(columns: &str, format: &str, query: &str) -> PlannedJob {
    let options = format!("'connector' = 'kafka', 'format' = '{format}'");
    let text = format!("CREATE TABLE t ({columns}) WITH ({options}); {query}");
    Script::parse(&text, &FlinkOptions::default().for_script()).unwrap().plan("job").unwrap()
}

fn input(records: &[&str]) -> Vec<ReadPartition<'static>> {
    vec![ReadPartition::only("t", records.iter().map(|text| Record::new(Instant::ZERO, *text)))]
}

fn run_without_rows() -> SinkRun {
    SinkRun {
        table: FinalTable::default(),
        rules: Vec::new(),
        late_inputs: None,
        processing: Processing::ExactlyOnce,
        is_fully_audited: true,
        has_reset_event_time: false,
        exact_records: RecordsBySpout::new(),
        last_timers: Vec::new(),
    }
}

/// Returns the cause and the first value of each differing row.
fn causes(planned: PlannedJob, records: &[&str], run: &SinkRun) -> Vec<String> {
    let topology = with_reference(planned).build().unwrap();
    let oracle = JobOracle::of(&topology).unwrap();
    let comparison =
        InputComparison::new(oracle, &topology, input(records), ReadOrder::ByPartition);
    let (sink, mut causes) = (&oracle.sinks[0], Vec::new());
    let batch_result = comparison.batch_result(sink).unwrap();
    for found in comparison.deviations(sink, &batch_result, run, || None, Vec::new) {
        causes.extend(found.rows.keys().map(|row| format!("{} {}", found.cause.name(), row[0])));
    }
    causes
}

#[test]
fn a_late_row_takes_only_its_partition() {
    let columns = "k INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts";
    let planned =
        script(columns, "csv", "SELECT k, COUNT(*) OVER (PARTITION BY k ORDER BY ts) FROM t");
    let bolt = planned.stateful_bolts[0].name.clone();
    let inputs = vec![LateInput { side: 0, tuple: [0, 1, 1_000].map(Value::Int).into() }];
    let run = SinkRun {
        late_inputs: Some(vec![LateInputs { bolt: bolt.clone(), inputs }]),
        rules: vec![BoltRule { bolt, applied: AppliedRule { rule: Rule::LateRow, side: 0 } }],
        ..run_without_rows()
    };
    let records = ["2,1970-01-01 00:00:02", "1,1970-01-01 00:00:01"];
    assert_eq!(causes(planned, &records, &run), ["late-rows 1", "unexplained 2"]);
}

#[test]
fn random_numbers_take_only_groups_with_a_retraction_after_one_has_missed() {
    let query = "SELECT k, MAX(r) FROM (SELECT k, v + RAND_INTEGER(9) AS r FROM t) GROUP BY k";
    let planned = || script("k INT, v INT", "debezium-json", query);
    let update = r#"{"op":"u","before":{"k":1,"v":1},"after":{"k":1,"v":2}}"#;
    let (records, mut run) = ([INSERTS[0], INSERTS[1], update], run_without_rows());
    assert_eq!(causes(planned(), &records, &run), ["unexplained 1", "unexplained 2"]);
    let applied = AppliedRule { rule: Rule::UnknownRetraction, side: 0 };
    run.rules.push(BoltRule { bolt: "group".into(), applied });
    assert_eq!(causes(planned(), &records, &run), ["non-deterministic 1", "unexplained 2"]);
}

#[test]
fn a_retraction_without_its_row_takes_only_its_group() {
    let text = format!("CREATE TABLE t (k INT, v INT) WITH ('format' = 'debezium-json'); {COUNTS}");
    let planned = SqlPlan::read(&text).unwrap().plan("job").unwrap();
    let delete = r#"{"op":"d","before":{"k":1,"v":7}}"#;
    let found = causes(planned, &[INSERTS[0], INSERTS[1], delete], &run_without_rows());
    assert_eq!(found, ["unordered-changes 1", "unexplained 2"]);
}

#[test]
fn replays_invent_no_key() {
    let mut run = SinkRun { processing: Processing::Inexact, ..run_without_rows() };
    run.table.rows.insert(vec![Value::Int(9), Value::Int(1)], 1);
    let found = causes(script("k INT", "csv", COUNTS), &["1"], &run);
    assert_eq!(found, ["inexact-processing 1", "unexplained 9"]);
}

fn second_record() -> RecordsBySpout {
    [("t".to_string(), [Root::new(Partition(0), 1)].into())].into()
}

#[test]
fn replays_and_losses_take_no_row_of_an_exact_record() {
    let twice = RowCounts::from([1, 2].map(|key| (vec![Value::Int(key)], 2)));
    for (processing, query, rows) in [
        (Processing::Inexact, COUNTS, RowCounts::new()),
        (Processing::LosesRows, "SELECT k FROM t", RowCounts::new()),
        (Processing::RepeatsRows, "SELECT k FROM t", twice),
    ] {
        let mut run = SinkRun { processing, exact_records: second_record(), ..run_without_rows() };
        run.table.rows = rows;
        let found = causes(script("k INT", "csv", query), &["1", "2"], &run);
        assert_eq!(found, ["inexact-processing 1", "unexplained 2"], "{processing:?}");
    }
}

#[test]
fn a_removed_record_disturbs_only_its_group() {
    let topology = with_reference(script("k INT", "csv", COUNTS)).build().unwrap();
    let oracle = JobOracle::of(&topology).unwrap();
    let comparison =
        InputComparison::new(oracle, &topology, input(&["1", "2"]), ReadOrder::ByPartition);
    let (sink, row) = (&oracle.sinks[0], |key| (vec![Value::Int(key), Value::Int(7)], 1));
    let (batch_result, stale) =
        (comparison.batch_result(sink).unwrap(), RowCounts::from([row(1), row(2)]));
    let found = comparison.disturbed_rows(sink, &batch_result, &second_record(), stale);
    assert_eq!(found, RowCounts::from([row(1)]));
}

#[test]
fn a_last_timer_takes_only_its_key() {
    let query = "SELECT k, v FROM t MATCH_RECOGNIZE
        (PARTITION BY k ORDER BY pt MEASURES A.k AS v PATTERN (A) DEFINE A AS TRUE)";
    let planned = script("k INT, pt AS PROCTIME()", "csv", query);
    let bolt = planned.stateful_bolts[0].name.clone();
    let last_timers = vec![WaitingKeys { bolt, keys: vec![vec![Value::Int(0), Value::Int(1)]] }];
    let found = causes(planned, &["1", "2"], &SinkRun { last_timers, ..run_without_rows() });
    assert_eq!(found, ["uncommitted-timers 1", "unexplained 2"]);
}

#[test]
fn the_clock_of_the_run_decides_the_date() {
    let planned = script("k INT", "csv", "SELECT CAST(CURRENT_DATE AS STRING) FROM t");
    let clock = ClockRange { first: 0, last: 9_000 };
    let query = SinkQuery::new(&planned, &planned.sinks[0]).with_clock(clock);
    let batch_result = query.batch_result_of_run(&input(&["1"]), ReadOrder::ByPartition).unwrap();
    assert!(batch_result.is_exact());
    assert_eq!(batch_result.rows(), [[Value::from("1970-01-01")]]);
}
