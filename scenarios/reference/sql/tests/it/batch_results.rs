//! Tests that the batch result of each query in `batch_results.txt` allows what the operators
//! compute in any arrival order, leaves only the listed columns undetermined, and rejects other
//! tables.

use stormglass_api::component::Record;
use stormglass_api::ids::{Partition, Root};
use stormglass_api::topology::ReadPartition;
use stormglass_api::value::Value;
use stormglass_flink_rules::options::FlinkOptions;
use stormglass_reference_sql::batch_result::{BatchResult, NoBatchResult, Row, RowCounts};
use stormglass_reference_sql::naive::SinkQuery;
use stormglass_reference_sql::schedule::{InputStep, Schedule, StepRecord};
use stormglass_reference_sql::table_input::{ReadOrder, TableInput};
use stormglass_sim::time::Instant;
use stormglass_sql_functions::dice::Dice;
use stormglass_sql_plan::{PlannedJob, Script};

const TABLES: &str = "
CREATE TABLE t (id INT, k INT, v INT, d DOUBLE, s STRING, ms BIGINT, part AS MOD(id, 2),
  ts AS TO_TIMESTAMP_LTZ(ms, 3), pt AS PROCTIME(), WATERMARK FOR ts AS ts)
  WITH ('connector' = 'kafka', 'topic' = 't', 'format' = 'json');
CREATE TABLE steady (id INT, v INT, d DOUBLE, tick AS TO_TIMESTAMP_LTZ(id + 1, 0),
  WATERMARK FOR tick AS tick) WITH ('connector' = 'kafka', 'topic' = 's', 'format' = 'json');
CREATE TABLE u (id INT PRIMARY KEY NOT ENFORCED, k INT, v INT, d DOUBLE, s STRING, ms BIGINT,
  ts AS TO_TIMESTAMP_LTZ(ms, 3), WATERMARK FOR ts AS ts) WITH ('connector' = 'unknown');
CREATE TABLE names (id INT PRIMARY KEY NOT ENFORCED, s STRING) WITH ('connector' = 'jdbc');
CREATE TABLE o (k INT PRIMARY KEY NOT ENFORCED, n DECIMAL(9, 2) NOT NULL, s VARCHAR(3))
  WITH ('connector' = 'jdbc');
CREATE FUNCTION own AS 'Own';
CREATE VIEW best AS SELECT id, k, v, s FROM t
  QUALIFY ROW_NUMBER() OVER (PARTITION BY k ORDER BY v) <= 2;
CREATE VIEW latest AS SELECT k, v, ts FROM t
  QUALIFY ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC) = 1;
";

fn plan(query: &str) -> PlannedJob {
    let script = Script::parse(&format!("{TABLES}{query}"), &FlinkOptions::default().for_script());
    let script = script.unwrap_or_else(|errors| panic!("{query}: {}", errors[0].error.message));
    script.plan("job").unwrap()
}

fn record(table: &str, id: u64, fields: &str) -> StepRecord {
    let record = Record::new(Instant::ZERO, format!(r#"{{"id":{id},{fields}}}"#));
    StepRecord { table: table.into(), position: Root::new(Partition(id as u16 % 2), 0), record }
}

/// Returns `count` records of each table, with nulls, ties, updates and deletes.
fn random_records(dice: &mut Dice, count: u64) -> Vec<StepRecord> {
    let mut records = Vec::new();
    for number in 0..count {
        for (table, has_key) in [("t", false), ("steady", false), ("u", true), ("names", true)] {
            let [k, v] = [4, 6].map(|bound| dice.below(bound).checked_sub(1));
            let [k, v] = [k, v].map(|value| value.map_or("null".into(), |value| value.to_string()));
            let d = (dice.below(9_999) + 1) as f64 / 100.0;
            let (s, ms) = (dice.below(3), 1_000 * (1 + number / 2 + dice.below(5)));
            let kind = if has_key && dice.below(5) == 0 { r#","row_kind":"-D""# } else { "" };
            let fields = format!(r#""k":{k},"v":{v},"d":{d},"s":"s{s}","ms":{ms}{kind}"#);
            records.push(record(
                table,
                if has_key { dice.below(count / 3) } else { number },
                &fields,
            ));
        }
    }
    records
}

fn batch_result(
    planned: &PlannedJob,
    records: &[StepRecord],
) -> Result<BatchResult, NoBatchResult> {
    let mut inputs = Vec::new();
    for table in &planned.job.tables {
        let mut input = TableInput { in_order: true, ..TableInput::default() };
        for step in records.iter().filter(|step| step.table == table.name) {
            input.push_record(table, &step.record, step.position, None)?;
        }
        inputs.push(input);
    }
    SinkQuery::new(planned, &planned.sinks[0]).batch_result(&inputs)
}

/// Runs the operators, with one partition ahead of the other.
fn run(planned: &PlannedJob, records: &[StepRecord], lead: i64) -> RowCounts {
    let mut numbered = Vec::from_iter((0..).zip(records));
    numbered.sort_by_key(|(at, step)| at + lead * i64::from(step.position.partition().0));
    let records = numbered.into_iter().map(|(_, step)| step.clone()).collect();
    let ended = planned.job.tables.iter().map(|table| table.name.clone()).collect();
    let step = InputStep { clock: 1, records, ended, ..InputStep::default() };
    let mut schedule = Schedule { race: None, steps: vec![step] };
    schedule.steps.push(InputStep { clock: 9_000, holds_watermarks: true, ..InputStep::default() });
    let (result, sink) = (schedule.run(&planned.job, &planned.build().unwrap()), &planned.sinks[0]);
    result.unwrap().table(&sink.name, sink.upsert_key.as_deref())
}

/// A `FILTER` that every row passes takes the aggregates through their general definition.
#[test]
fn the_shortcut_for_exact_lines_changes_no_aggregate() {
    let calls = ["COUNT(*)", "COUNT(v)", "MIN(v)", "MAX(v)", "MAX(d)", "MIN(s)", "MAX(7)"];
    let zeros = "CREATE VIEW zeros AS SELECT id, k, v, s, ts, d * (v - 2) * 0 AS d FROM t";
    let lengths = "INTERVAL '1' SECOND, INTERVAL '6' SECOND";
    let windows = [("HOP", "t"), ("HOP", "zeros"), ("CUMULATE", "t")]
        .map(|(kind, table)| format!("TABLE({kind}(TABLE {table}, DESCRIPTOR(ts), {lengths}))"));
    let windowed = windows.iter().map(|from| (from.as_str(), "k, window_start, window_end"));
    for (from, key) in windowed.chain([("t", "k"), ("best", "k"), ("zeros", "k")]) {
        let plans = ["", " FILTER (WHERE id >= 0)"].map(|filter| {
            let calls = calls.iter().filter(|call| from != "best" || **call != "MAX(d)");
            let calls = Vec::from_iter(calls.map(|call| format!("{call}{filter}"))).join(", ");
            plan(&format!("{zeros}; SELECT {key}, {calls} FROM {from} GROUP BY {key}"))
        });
        for seed in 0..40 {
            let records = random_records(&mut Dice::new(seed, &[]), 3 + seed);
            let [short, general] = plans.each_ref().map(|planned| {
                let batch_result = batch_result(planned, &records).unwrap();
                (batch_result.rows(), batch_result.open_cell_count())
            });
            assert_eq!(short, general, "{from}, seed {seed}");
        }
    }
}

#[test]
fn inserts_that_are_decoded_in_chunks_keep_their_order() {
    let planned =
        plan("SELECT id, k FROM t QUALIFY ROW_NUMBER() OVER (PARTITION BY k ORDER BY pt DESC) = 1");
    for count in [0, 511, 513, 1_100] {
        let mut steps = random_records(&mut Dice::new(count, &[]), count);
        steps.retain(|step| step.table == "t" && step.position.partition() == Partition(0));
        let records = Vec::from_iter(steps.iter().map(|step| step.record.clone()));
        let query = SinkQuery::new(&planned, &planned.sinks[0]);
        let read =
            query.batch_result_of_run(&[ReadPartition::only("t", records)], ReadOrder::ByPartition);
        assert_eq!(read.unwrap().rows(), batch_result(&planned, &steps).unwrap().rows(), "{count}");
    }
}

/// Returns the letters of a query, or the rows that its batch result rejects.
fn open_columns(query: &str) -> Result<String, String> {
    let planned = plan(query);
    let (mut letters, mut rows) = (vec!["x"; planned.sinks[0].relation.width()], "");
    for seed in 0..6 {
        let records = random_records(&mut Dice::new(seed, &[]), 24);
        let batch_result = batch_result(&planned, &records).map_err(|why| why.to_string())?;
        for lead in [-30, 0, 99] {
            let wrong = batch_result.difference(&run(&planned, &records, lead));
            if !wrong.is_empty() {
                return Err(format!("seed {seed}: {wrong:?}"));
            }
        }
        for part in batch_result.openings() {
            part.column.map_or_else(|| rows = "*", |at| letters[at] = "?");
        }
    }
    Ok(letters.concat() + rows)
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_batch_results_allow_each_order_of_arrival_and_are_as_open_as_listed() {
    let (listed, mut failures) =
        (include_str!("batch_results.txt").replace("\n    ", " "), Vec::new());
    let cases = listed.lines().filter(|line| !line.starts_with("--"));
    for (letters, query) in cases.filter_map(|line| line.split_once(' ')) {
        let found = open_columns(query);
        if found.as_deref() != Ok(letters) {
            failures.push(format!("{query}\n  {found:?}, not {letters}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

fn of_three_rows(query: &str) -> Result<BatchResult, NoBatchResult> {
    let fields = |id| format!(r#""k":0,"v":{id}0,"d":0.{id},"s":"s{id}","ms":1"#);
    batch_result(&plan(query), &[1, 2, 3].map(|id| record("t", id, &fields(id))))
}

fn allows<const N: usize>(
    batch_result: &BatchResult,
    rows: &[[impl Into<Value> + Copy; N]],
) -> bool {
    let mut table = RowCounts::new();
    rows.iter().for_each(|row| *table.entry(Row::from(row.map(Into::into))).or_default() += 1);
    batch_result.difference(&table).is_empty()
}

#[test]
fn only_the_right_copies_of_each_row_are_exactly_the_batch_result() {
    let batch_result = of_three_rows("SELECT MOD(id, 2) FROM t").unwrap();
    let rows = [0, 1, 2].map(|number| vec![Value::Int(number)]);
    for number in 0..125 {
        let copies = [1, 5, 25].map(|place| number / place % 5 - 1);
        let found = rows.iter().zip(copies).filter(|(_, copies)| *copies != 0);
        assert_eq!(batch_result.is_exactly(found), copies == [1, 2, 0], "{copies:?}");
    }
    let open = of_three_rows("SELECT LAST_VALUE(id) FROM t").unwrap();
    assert!(!open.is_exactly([(&rows[2], 1)].into_iter()));
}

#[test]
fn a_sum_may_differ_only_by_its_rounding() {
    let sum = of_three_rows("SELECT SUM(d) FROM t").unwrap();
    assert!(allows(&sum, &[[0.1 + 0.2 + 0.3]]) && allows(&sum, &[[0.3 + 0.2 + 0.1]]));
    assert!(!allows(&sum, &[[0.6 + 1e-14]]) && !allows(&sum, &[[0.6], [0.6]]));
    assert!(!allows(&sum, &[[f64::INFINITY]]) && !allows(&sum, &[["Infinity"]]));
}

#[test]
fn a_tie_allows_whole_rows_in_the_right_number() {
    let two = of_three_rows("SELECT id, v FROM t ORDER BY k LIMIT 2").unwrap();
    assert!(allows(&two, &[[1, 10], [3, 30]]) && allows(&two, &[[2, 20], [3, 30]]));
    assert!(!allows(&two, &[[1, 10]]) && !allows(&two, &[[1, 10], [2, 20], [3, 30]]));
    assert!(!allows(&two, &[[1, 30], [3, 10]]));
    assert!(!allows(&two, &[[1, 10], [1, 10]]));
}

#[test]
fn a_row_goes_to_the_line_that_needs_it() {
    let query = "SELECT LAST_VALUE(id) FROM t WHERE id <> 2 UNION ALL
        SELECT LAST_VALUE(id) FROM t WHERE id <> 3";
    let both = of_three_rows(query).unwrap();
    assert!(allows(&both, &[[1], [3]]) && !allows(&both, &[[3], [3]]));
}

#[test]
fn a_key_of_the_sink_holds_one_of_its_rows() {
    let shared = of_three_rows("INSERT INTO o SELECT k, v, s FROM t").unwrap();
    let [rivals] = &shared.key_conflicts()[..] else { panic!("there is one key") };
    assert_eq!(rivals.len(), 3);
    assert!(rivals.iter().all(|row| shared.difference(&[(row.clone(), 1)].into()).is_empty()));
    assert_eq!(shared.difference(&RowCounts::new()), [(rivals[0].clone(), -1)].into());
}

#[test]
fn on_conflict_chooses_by_the_order_within_a_partition() {
    for (action, winner) in [("NOTHING", "s1"), ("DEDUPLICATE", "s3")] {
        let insert = format!("INSERT INTO o SELECT part, v, s FROM t ON CONFLICT DO {action}");
        let batch_result = of_three_rows(&insert).unwrap();
        assert!(batch_result.rows().iter().any(|row| row[2] == winner.into()));
        assert_eq!((batch_result.cell_count(), batch_result.open_cell_count()), (6, 0));
    }
}

#[test]
fn rows_with_open_cells_conflict_too() {
    let random = of_three_rows("INSERT INTO o SELECT k, 1, UUID() FROM t").unwrap();
    assert_eq!(random.key_conflicts().concat().len(), 3);
}

#[test]
fn a_dropped_update_leaves_a_stale_row() {
    let planned = plan(
        "SET 'table.exec.sink.not-null-enforcer' = 'DROP'; INSERT INTO o SELECT id, v, s FROM u",
    );
    let records = [(1, "5"), (1, "null"), (2, "7")]
        .map(|(id, v)| record("u", id, &format!(r#""v":{v},"ms":1"#)));
    let stale = batch_result(&planned, &records).unwrap().stale_rows(&run(&planned, &records, 0));
    assert_eq!(format!("{stale:?}"), r#"{[1, "5.00", null]: 1}"#);
}

#[test]
fn a_retraction_without_its_row_means_the_row_of_its_key() {
    let planned = plan(
        "CREATE TABLE c (id INT PRIMARY KEY NOT ENFORCED, v INT)
           WITH ('connector' = 'kafka', 'topic' = 'c', 'format' = 'debezium-json');
         SELECT * FROM c",
    );
    let update = record("c", 1, r#""op":"u","before":{"id":1,"v":1},"after":{"id":1,"v":2}"#);
    assert!(allows(&batch_result(&planned, &[update.clone(), update]).unwrap(), &[[1, 2]]));
}

#[test]
fn an_error_counts_if_the_result_needs_its_value() {
    assert!(matches!(of_three_rows("SELECT SUM(v / k) FROM t"), Err(NoBatchResult::Fails(_))));
    assert!(of_three_rows("SELECT id FROM (SELECT id, v / k FROM t)").unwrap().is_exact());
}
