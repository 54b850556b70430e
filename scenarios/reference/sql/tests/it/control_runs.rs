//! Tests that late rows and hazards are not blamed for rows that an incorrect plan produces.

use stormglass_api::component::Record;
use stormglass_api::topology::{ReadPartition, Topology};
use stormglass_audit::specification::{AppliedRule, Rule};
use stormglass_flink_rules::options::FlinkOptions;
use stormglass_reference_sql::batch_result::RowCounts;
use stormglass_reference_sql::run_oracle::JobOracle;
use stormglass_reference_sql::run_oracle::comparison::{InputComparison, Processing, SinkRun};
use stormglass_reference_sql::run_oracle::deviations::{DeviationCause, FinalTable};
use stormglass_reference_sql::run_oracle::disturbances::RecordsBySpout;
use stormglass_reference_sql::schedule::BoltRule;
use stormglass_reference_sql::table_input::ReadOrder;
use stormglass_reference_sql::with_reference;
use stormglass_sim::time::Instant;
use stormglass_sql_plan::physical::build_job;
use stormglass_sql_plan::{Script, SqlPlan};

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
        late_inputs: None,
        is_fully_audited: true,
        has_reset_event_time: false,
        exact_records: RecordsBySpout::new(),
        last_timers: Vec::new(),
        processing: Processing::ExactlyOnce,
    };
    let sink = &oracle.sinks[0];
    let batch_result = comparison.batch_result(sink).unwrap();
    let control = || comparison.check_plan(sink, &batch_result).unwrap().deviations;
    let deviations = comparison.deviations(sink, &batch_result, &run, || None, control);
    assert_eq!(
        Vec::from_iter(deviations.into_iter().map(|deviation| (deviation.cause, deviation.rows))),
        [(DeviationCause::LateRows, copies(2, -1)), (DeviationCause::Unexplained, copies(1, -1))]
    );
}

/// The mutated plan lets row 1 pass.
#[test]
fn no_planned_hazard_takes_the_rows_of_a_wrong_plan() {
    for (setting, columns) in [
        ("SET 'table.exec.state.ttl' = '1 ms';", "k, n, 'x'"),
        ("SET 'table.exec.sink.upsert-materialize' = 'NONE';", "k + n, n, 'x'"),
        ("", "k + n, n, CAST(NOW() AS STRING)"),
    ] {
        let [written, planned] = [">", ">="].map(|operator| {
            let text = format!(
                "{setting} CREATE TABLE t (k INT) WITH ('connector' = 'kafka', 'format' = 'csv');
                 CREATE TABLE o (a BIGINT PRIMARY KEY NOT ENFORCED, n BIGINT, x STRING)
                 WITH ('connector' = 'jdbc');
                 INSERT INTO o SELECT {columns}
                 FROM (SELECT k, COUNT(*) n FROM t WHERE k {operator} 1 GROUP BY k)"
            );
            let script = Script::parse(&text, &FlinkOptions::default().for_script()).unwrap();
            script.plan("job").map(with_reference).unwrap().build().unwrap()
        });
        let oracle = JobOracle::of(&written).unwrap();
        let records = ["1", "5", "5", "6"].map(|text| Record::new(Instant::ZERO, text));
        let input = vec![ReadPartition::only("t", records)];
        let comparison = InputComparison::new(oracle, &planned, input, ReadOrder::ByPartition);
        let sink = &oracle.sinks[0];
        let check = comparison.check_plan(sink, &comparison.batch_result(sink).unwrap()).unwrap();
        let defect = check.deviations.last().expect(columns);
        assert_eq!((&defect.cause, defect.count), (&DeviationCause::Unexplained, 1), "{columns}");
    }
}

#[test]
fn a_wrongly_pruned_column_is_a_defect_of_the_plan() {
    for query in ["k, v FROM t", "k, w FROM t", "k FROM t WHERE v > 0", "SUM(v * 1e-1) FROM t"] {
        let text = format!("CREATE TABLE t (k INT, v INT, w AS v + 1); SELECT {query}");
        let mut job = SqlPlan::read(&text).unwrap().plan("job").unwrap().job;
        job.tables[0].set_used_columns(vec![true, false, false]);
        let topology = build_job("job", &job).map(with_reference).unwrap().build().unwrap();
        let oracle = JobOracle::of(&topology).unwrap();
        let records = ["1,2", "3,4"].map(|text| Record::new(Instant::ZERO, text));
        let input = vec![ReadPartition::only("t", records)];
        let comparison = InputComparison::new(oracle, &topology, input, ReadOrder::ByPartition);
        let sink = &oracle.sinks[0];
        let check = comparison.check_plan(sink, &comparison.batch_result(sink).unwrap()).unwrap();
        assert!(!check.has_passed(), "{query}");
    }
}

fn assert_plan_is_exact(format: &str, statements: &str, records: &[&str]) {
    let text = format!(
        "CREATE TABLE t (k INT, ms BIGINT, ts AS TO_TIMESTAMP_LTZ(ms, 3), WATERMARK FOR ts AS ts)
         WITH ('connector' = 'kafka', 'format' = '{format}'); {statements}"
    );
    let script = Script::parse(&text, &FlinkOptions::default().for_script()).unwrap();
    let topology = script.plan("job").map(with_reference).unwrap().build().unwrap();
    let oracle = JobOracle::of(&topology).unwrap();
    let records = records.iter().map(|text| Record::new(Instant::ZERO, *text));
    let input = vec![ReadPartition::only("t", records)];
    let comparison = InputComparison::new(oracle, &topology, input, ReadOrder::ByPartition);
    let sink = &oracle.sinks[0];
    let check = comparison.check_plan(sink, &comparison.batch_result(sink).unwrap()).unwrap();
    assert!(check.has_passed() && check.deviations.is_empty(), "{statements}: {check:?}");
}

#[test]
fn plan_and_batch_result_agree_on_padded_event_times() {
    let views = "CREATE VIEW j AS SELECT a.k, b.ts FROM t a LEFT JOIN t b
          ON a.k = b.k AND b.ts BETWEEN a.ts + INTERVAL '1' SECOND AND a.ts + INTERVAL '5' SECOND;
        CREATE VIEW ranked AS SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts) r FROM j;
        CREATE VIEW latest AS SELECT k, ts FROM
          (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC) r FROM t) WHERE r = 1;";
    for query in [
        "SUM(k) OVER (ORDER BY ts) FROM j",
        "SUM(a.k) OVER (ORDER BY b.ts) FROM t a LEFT JOIN t b ON a.k = b.k + 1",
        "* FROM j ORDER BY ts",
        "* FROM ranked WHERE r = 1",
        "* FROM ranked WHERE r <= 2",
        "* FROM ranked WHERE r <= 2; SELECT * FROM ranked WHERE r = 1",
        "k FROM ranked WHERE r <= 2 UNION ALL SELECT k FROM ranked WHERE r = 1",
        "* FROM (WITH c AS (SELECT * FROM ranked)
            SELECT k FROM c WHERE r <= 2 UNION ALL SELECT k FROM c WHERE r = 1)",
        "j.k FROM j LEFT JOIN t ON j.k = t.k AND t.ts BETWEEN j.ts AND j.ts + INTERVAL '1' SECOND",
        "j.k FROM j LEFT JOIN latest FOR SYSTEM_TIME AS OF j.ts ON j.k = latest.k",
    ] {
        let records = ["1,1000", "1,3000", "2,4000"];
        assert_plan_is_exact("csv", &format!("{views} SELECT {query}"), &records);
    }
}

#[test]
fn on_conflict_keeps_the_second_of_two_equal_rows_if_one_is_deleted() {
    let statements = "CREATE TABLE o (k INT PRIMARY KEY NOT ENFORCED) WITH ('connector' = 'jdbc');
        INSERT INTO o SELECT k FROM t ON CONFLICT DO NOTHING";
    let insert = r#"{"op":"c","after":{"k":1,"ms":0}}"#;
    let delete = r#"{"op":"d","before":{"k":1,"ms":0}}"#;
    assert_plan_is_exact("debezium-json", statements, &[insert, insert, delete]);
}

#[test]
fn the_old_times_of_aggregates_and_joins_are_not_late() {
    for rows in ["SELECT MAX(ts) AS ts FROM t GROUP BY k", "SELECT t.ts FROM t JOIN t u USING (k)"]
    {
        let query =
            format!("SELECT COUNT(*) FROM ({rows}) GROUP BY TUMBLE(ts, INTERVAL '1' SECOND)");
        assert_plan_is_exact("csv", &query, &["1,1000", "2,5000", "1,9000"]);
    }
}
