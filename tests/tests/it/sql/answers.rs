//! Queries that once returned a wrong result, or of which a part was silently ignored.

use std::sync::Arc;

use stormglass_api::value::Value;
use stormglass_format::scenario::Scenario;
use stormglass_inputs::file::InputFile;
use stormglass_reference_sql::{StaticTable, select, with_reference};
use stormglass_scenarios::outcome::rows::RowRecording;
use stormglass_scenarios::run::Setup;
use stormglass_sql_plan::SqlPlan;
use stormglass_tests::runs::assert_passes;
use stormglass_topologies::Registry;

/// Returns the table that a script publishes for these records. `;` separates both records and
/// rows.
fn published(script: &str, records: &str, partitions: u16) -> String {
    published_with("", script, records, partitions)
}

fn published_with(settings: &str, script: &str, records: &str, partitions: u16) -> String {
    let input =
        format!("rate = \"1k/s\", partitions = {partitions}, csv = {{ file = \"in.csv\" }}");
    let topology = format!("topology.name = \"q\"\ntopology.sql = '''\n{script}\n'''");
    let text = format!("name = \"q\"\n{settings}\ninput = {{ {input} }}\n{topology}");
    let load =
        |_: &str| Ok(InputFile::from_text(format!("record\n{}", records.replace(';', "\n"))));
    let setup = Scenario::parse(&text, "q.toml")
        .and_then(|scenario| Setup::new(&Arc::new(scenario), &Registry::default(), &load, 1))
        .unwrap_or_else(|problem| panic!("{problem}"));
    let outcome = setup.recording(|record| record.rows = RowRecording::All).run();
    assert_passes(&outcome);
    let rows = outcome.rows_of("publish").expect("rows are recorded").table();
    format_rows(rows.iter().map(|row| &row.values[..]))
}

fn format_rows<'a>(rows: impl Iterator<Item = &'a [Value]>) -> String {
    let line = |row: &[Value]| row.iter().map(Value::to_string).collect::<Vec<_>>().join(" ");
    rows.map(line).collect::<Vec<_>>().join(";")
}

#[test]
fn an_outer_join_keeps_the_rows_whose_nulls_pass_its_filter() {
    for condition in [
        "NOT (a.k = 1 AND b.k = 1)",
        "(b.k = 1) IS NOT TRUE",
        "a.k NOT BETWEEN b.k AND 2",
        "(b.k IS NOT NULL) = FALSE",
    ] {
        let script = format!(
            "CREATE TABLE a (k INT); CREATE TABLE b (k INT);
             SELECT a.k, b.k FROM a LEFT JOIN b ON a.k = b.k WHERE {condition}"
        );
        assert_eq!(published(&script, "a,1;a,3;b,1", 1), "3 null", "{condition}");
    }
}

#[test]
fn everyday_queries_have_their_results() {
    for (query, result) in [
        ("SELECT k FROM t GROUP BY k HAVING COUNT(*) < 2 ORDER BY k LIMIT 3", "1"),
        ("SELECT k, COUNT(*) FROM t WHERE k > 1 GROUP BY k ORDER BY k LIMIT 1", "2 2"),
        ("SELECT k, MIN(NULLIF(v, 9)) AS m FROM t GROUP BY k ORDER BY m LIMIT 1", "1 null"),
        ("SELECT k, MIN(NULLIF(v, 8)) AS m FROM t GROUP BY k ORDER BY m DESC LIMIT 1", "1 9"),
        ("SELECT k, v FROM t ORDER BY 2 LIMIT 1", "2 7"),
        ("SELECT t.k FROM t ORDER BY t.k LIMIT 1", "1"),
        ("SELECT k FROM t ORDER BY v LIMIT 1", "2"),
        ("SELECT -v AS v FROM t ORDER BY v + 0 LIMIT 1", "-9"),
        ("SELECT k, COUNT(*) FROM t GROUP BY k ORDER BY COUNT(*) DESC LIMIT 1", "2 2"),
        ("SELECT k FROM t UNION SELECT v FROM t ORDER BY 1 DESC LIMIT 1", "9"),
        ("SELECT k FROM t GROUP BY k HAVING SUM(v) > (SELECT MAX(v) FROM t)", "2"),
        ("SELECT (SELECT COUNT(*) + 1 FROM t AS u WHERE u.v = t.k) FROM t WHERE k = 1", "1"),
        ("SELECT MONTH(TIMESTAMPADD(MONTH, k, DATE '2024-01-01')) FROM t WHERE k = 1", "2"),
        ("SELECT v FROM (SELECT * FROM t WHERE k <> 1) WHERE v / (k - 1) > 7", "8"),
        ("SELECT k FROM (SELECT k, 1 / COALESCE(v, 0) AS x FROM t) WHERE k = 1", "1"),
        (
            "SELECT v FROM (SELECT v, ROW_NUMBER() OVER (ORDER BY pt DESC) AS n FROM t)
             WHERE n < 3",
            "7;8",
        ),
    ] {
        let script = format!("CREATE TABLE t (k INT, v INT, pt AS PROCTIME()); {query}");
        assert_eq!(published(&script, "1,9;2,8;2,7", 1), result, "{query}");
    }
}

#[test]
fn decimals_of_38_digits_are_joined_and_aggregated_exactly() {
    let script = "CREATE TABLE a (k DECIMAL(38, 0)); CREATE TABLE b (k DECIMAL(38, 18));
                  SELECT SUM(b.k * a.k), AVG(b.k) FROM a JOIN b ON a.k = b.k";
    let records = "a,20;a,1e35;a,1;b,20;b,1.0000001;b,1";
    assert_eq!(published(script, records, 1), r#""401.000000" "10.500000000000000000""#);
}

#[test]
fn a_sum_that_overflows_stays_null() {
    let script = "CREATE TABLE t (d DECIMAL(38, 0)); SELECT SUM(d) FROM t";
    let allowed = "allow-hazards = ['wrapped-sums']";
    assert_eq!(published_with(allowed, script, "9e37;9e37;5", 1), "null");
}

#[test]
fn fields_are_read_as_other_programs_write_them() {
    let script = "CREATE TABLE t (k INT, s STRING, ts TIMESTAMP(3));
                  SELECT k, CHAR_LENGTH(s), HOUR(ts) FROM t";
    let records = r#""","",2024-01-01T10:00;"1","a;""b",2024-01-01 10:00:00+02;2,,;;"#;
    assert_eq!(published(script, records, 1), "null 0 10;1 4 8;2 null null");
}

#[test]
fn an_error_in_define_fails_the_job() {
    let script = "CREATE TABLE t (k INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts);
        SELECT * FROM t MATCH_RECOGNIZE (ORDER BY ts MEASURES A.k AS k PATTERN (A)
            DEFINE A AS 1 / k = 1)";
    let topology =
        SqlPlan::read(script).unwrap().plan("q").map(with_reference).unwrap().build().unwrap();
    let mut harness = stormglass_api::test_driver::TopologyHarness::new(&topology);
    let outcome = harness
        .record("t", "0,2026-01-01 00:00:00")
        .and_then(|()| harness.watermark("t", i64::MAX));
    assert!(outcome.is_err_and(|error| error.0.contains("division by zero")));
}

#[test]
fn usual_names_are_accepted() {
    let script =
        "CREATE TABLE a (change INT); CREATE TABLE b (change INT) WITH ('topic' = 'input');
                  SELECT a.change FROM a JOIN b ON a.change = b.change";
    assert_eq!(published(script, "a,1;a,2;b,2", 1), "2");
}

#[test]
fn changes_of_one_key_keep_their_order() {
    let script = "CREATE TABLE t (k INT) WITH ('changelog-mode' = 'all');
                  SELECT k, COUNT(*) FROM t GROUP BY k";
    assert_eq!(published(script, "+I,1;-D,1;+I,2;+I,3;-D,2;-D,03;+I,4", 4), "4 1");
    let script = "CREATE TABLE t (k INT PRIMARY KEY NOT ENFORCED, v INT)
                  WITH ('changelog-mode' = 'upsert'); SELECT SUM(v) FROM t";
    let records: Vec<String> = (0..60).map(|n| format!("+U,{},{n}", n % 3)).collect();
    assert_eq!(published(script, &records.join(";"), 4), (57 + 58 + 59).to_string());
}

#[test]
fn a_temporal_join_finds_a_version_that_was_replaced() {
    let record = |text: &str, second: u32| format!("{text},2026-01-01 00:00:{second:02}");
    let (first, second) = (record("rates,+I,a,1", 0), record("rates,+U,a,2", 20));
    let sales = [record("sales,1,a", 10), record("sales,2,a", 30)];
    let old = record("rates,-U,a,1", 0) + ";";
    for (mode, old, more, result) in [
        ("upsert", "", "", "1 1;2 2"),
        ("all", &old, "", "1 1;2 2"),
        // The matching version has been replaced by one that does not match.
        ("upsert", "", "AND r.rate = 1", "1 1"),
        ("upsert", "", "AND r.rate = s.id * 0 + 1", "1 1"),
    ] {
        let script = format!(
            "CREATE TABLE rates (k STRING, rate INT, t TIMESTAMP(3), WATERMARK FOR t AS t,
                 PRIMARY KEY (k) NOT ENFORCED) WITH ('changelog-mode' = '{mode}');
             CREATE TABLE sales (id INT, k STRING, t TIMESTAMP(3), WATERMARK FOR t AS t);
             SELECT s.id, r.rate FROM sales s
             JOIN rates FOR SYSTEM_TIME AS OF s.t AS r ON s.k = r.k {more}"
        );
        let records = format!("{first};{};{old}{second};{}", sales[0], sales[1]);
        assert_eq!(published(&script, &records, 1), result, "{mode} {more}");
    }
}

#[test]
fn queries_over_tables_that_end_are_those_of_a_database() {
    let rows = (1..=3).map(|n| vec![n.into()]).collect();
    let table = [StaticTable {
        name: "t".into(),
        columns: vec!["n".into()],
        types: Default::default(),
        rows,
    }];
    for (query, result) in [
        ("SELECT n FROM t ORDER BY 1 DESC", "3;2;1"),
        ("SELECT n FROM t ORDER BY n DESC OFFSET 1", "2;1"),
        ("SELECT COUNT(*), MAX(n) FROM t WHERE n > 3", "0 null"),
        ("SELECT COUNT(*), MAX(n) FROM t", "3 3"),
    ] {
        let found = select(&table, query).unwrap_or_else(|error| panic!("{}", error.message));
        assert_eq!(format_rows(found.rows.iter().map(Vec::as_slice)), result, "{query}");
    }
}

#[test]
fn a_null_cannot_be_read_where_the_table_forbids_it() {
    let script = "CREATE TABLE t (k INT, v INT NOT NULL, w INT, PRIMARY KEY (k) NOT ENFORCED)
                  WITH ('changelog-mode' = 'upsert'); SELECT w FROM t";
    let topology =
        SqlPlan::read(script).unwrap().plan("q").map(with_reference).unwrap().build().unwrap();
    let mut harness = stormglass_api::test_driver::TopologyHarness::new(&topology);
    let mut error = |record| harness.record("t", record).err().map(|error| error.0);
    assert!(error("+I,1,,1").is_some_and(|why| why.contains("`v` is NOT NULL")));
    assert!(error("+I,,1,1").is_some_and(|why| why.contains("`k` is in the PRIMARY KEY")));
    assert_eq!((error("+I,1,1,"), error("-D,1,,")), (None, None));
}

/// Invalid statements, one per line, each followed by ` => ` and a part of the expected error
/// message.
const REFUSED: &str = "
SELECT /*+ STATE_TTL('u' = '1s') */ k FROM t => the hint `STATE_TTL`
SELECT /*+ OPTIONS('topic' = 'other') */ k FROM t => the hint `OPTIONS`
SET 'parallelism.default' = '3' => SET is not supported
INSERT INTO t SELECT k FROM t => the query has 1, but
SELECT k FROM t /* WHERE k > 1 => is not closed
SELECT k FROM other.t => unknown catalog or database `other`
SELECT k FROM t LIMIT 1 LIMIT 2 => given twice
SELECT t.k FROM t OUTER JOIN t AS u ON TRUE => expected
SELECT k FROM t FOR SYSTEM_TIME AS OF ts => right side of a join
SELECT k FROM t ORDER BY ts OFFSET 1 => cannot be sorted
SELECT k FROM t ORDER BY 2 LIMIT 1 => there is no column 2
SELECT DISTINCT k FROM t ORDER BY s LIMIT 1 => only by what is selected
SELECT u.k FROM t => there is no table `u`
SELECT k FROM t WHERE COUNT(*) > 1 => is an aggregate
SELECT LISTAGG(s, s) FROM t => separator
SELECT k LIKE '1' FROM t => LIKE cannot take INT
SELECT IF(k, 1, 2) FROM t => expected a condition
SELECT CAST(k AS INT(3)) FROM t => INT(3) is not supported
SELECT k / 0 FROM t => division by zero
SELECT k FROM t WHERE k < 'one' => is not a valid INT
SELECT k FROM t WHERE k = '1' => cannot be compared
SELECT REGEXP(s, 'a(') FROM t => not a regular expression
SELECT DATE_FORMAT(s, 'QQQ') FROM t => cannot write
SELECT s LIKE 'a' ESCAPE '!!' FROM t => one character
SELECT TO_TIMESTAMP_LTZ(k, 12) FROM t => precision
SELECT LPAD(s, 2147483647, 'x') FROM t => exceeds the limit
SELECT REPEAT(s, 9223372036854775807) FROM t => exceeds the limit
SELECT ts + INTERVAL '9223372036854775807' SECOND FROM t => too long
SELECT ts + INTERVAL '99999999999' MONTH FROM t => too long
SELECT ts + INTERVAL '1.5' MONTH FROM t => not a whole number of months
SELECT TIMESTAMPADD(MONTH, 9223372036854775807, ts) FROM t => a million years
SELECT * FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' MONTH)) => in months
SELECT * FROM TABLE(TUMBLE(TABLE t PARTITION BY k, DESCRIPTOR(ts), INTERVAL '1' DAY)) => SESSION
SELECT TUMBLE_END(ts, INTERVAL '2' DAY) FROM t GROUP BY TUMBLE(ts, INTERVAL '1' DAY) => not match
SELECT * FROM t MATCH_RECOGNIZE (ORDER BY ts PATTERN (A B) WITHIN INTERVAL '999999' DAY \
    DEFINE A AS k = 1) => WITHIN takes
SELECT t.k FROM t JOIN t FOR SYSTEM_TIME AS OF t.ts AS u ON t.k = u.k => not a versioned table
SELECT t.k FROM t JOIN t AS u ON t.k = u.k ORDER BY t.ts => cannot be sorted by event time
SELECT k FROM t WHERE EXISTS (SELECT COUNT(*) FROM t AS u WHERE u.k = t.k) => correlated
SELECT * FROM t MATCH_RECOGNIZE (ORDER BY ts PATTERN (A{1000000000}) DEFINE A AS k = 1) => often
CREATE TABLE u (k INT, pt AS PROCTIME()); SELECT u.k FROM u, t WHERE pt > ts => processing time
CREATE TABLE u (k INT, pt AS PROCTIME()); SELECT DISTINCT * FROM u => processing time
SELECT t.k FROM t, t AS u RIGHT JOIN t AS w ON u.k = w.k => after a comma
CREATE VIEW t AS SELECT 1 FROM t => already
CREATE TABLE u (k INT) WITH ('topic' = 'a', 'topic' = 'b') => given twice
CREATE TABLE u (k INT) WITH ('connector' = 'kafka') => unknown option
CREATE TABLE u (k INT) WITH ('scan.watermark.idle-timeout' = '5s') => has no WATERMARK
CREATE TABLE u (k INT PRIMARY KEY, v INT PRIMARY KEY) => given twice
CREATE TABLE u (ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '999999' DAY) => too long
";

#[test]
fn a_part_that_is_wrong_or_has_no_effect_is_refused() {
    for line in REFUSED.trim().lines() {
        let (statement, expected) = line.rsplit_once(" => ").expect("it has a message");
        let script = format!(
            "CREATE TABLE t (k INT, s STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts); {statement}"
        );
        let refusal =
            SqlPlan::read(&script).and_then(|plan| plan.plan("q").map(with_reference)).err();
        let message = refusal.map(|error| error.message).unwrap_or_default();
        assert!(message.contains(expected), "{statement}: `{message}`");
    }
}

#[test]
fn tied_doubles_in_a_frame_raise_no_false_alarm() {
    let script = "CREATE TABLE t (x DOUBLE, ms BIGINT, ts AS TO_TIMESTAMP_LTZ(ms, 3),
        WATERMARK FOR ts AS ts - INTERVAL '9' SECOND); SELECT SUM(x) OVER (ORDER BY ts) FROM t";
    let records = Vec::from_iter((1..400).map(|n| format!("{},{}", 1.0 / f64::from(n), n / 150)));
    published(script, &records.join(";"), 3);
}
