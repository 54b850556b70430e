//! Tests that the physical plans for upsert sinks end with the batch result.

use std::collections::BTreeMap;

use stormglass_api::component::Record;
use stormglass_api::ids::Root;
use stormglass_api::test_driver::TopologyHarness;
use stormglass_api::topology::ReadPartition;
use stormglass_flink_rules::options::FlinkOptions;
use stormglass_reference_sql::run_oracle::JobOracle;
use stormglass_reference_sql::schedule::visible_table;
use stormglass_reference_sql::table_input::ReadOrder;
use stormglass_reference_sql::with_reference;
use stormglass_sim::time::Instant;
use stormglass_sql_plan::{FlinkVersion, Script};

const TABLES: &str = "
CREATE TABLE a (id INT, k INT, v INT, PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = 'unknown');
CREATE TABLE b (id INT, k INT, v INT, PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = 'unknown');
CREATE TABLE c (id INT, k INT, v INT, PRIMARY KEY (id) NOT ENFORCED)
  WITH ('connector' = 'kafka', 'topic' = 'c', 'format' = 'debezium-json');
CREATE TABLE keyed (id BIGINT, x BIGINT, y BIGINT, PRIMARY KEY (id) NOT ENFORCED)
  WITH ('connector' = 'unknown');
";

fn parse(statements: &str, flink_version: FlinkVersion) -> Result<Script, String> {
    let script = Script::parse(
        &format!("{TABLES}{statements}"),
        &FlinkOptions::new(flink_version).for_script(),
    );
    script.map_err(|errors| format!("error: {}\n", errors[0].error.message))
}

#[test]
fn a_missing_on_conflict_is_a_note_unless_a_version_is_given() {
    let insert = "INSERT INTO keyed SELECT k, id, v FROM a";
    let is_noted = |version| {
        let notes = parse(insert, version).map(|script| script.notes().to_vec());
        notes.map(|notes| notes.iter().any(|note| note.text.contains("ON CONFLICT"))).ok()
    };
    let versions = [FlinkVersion::Any, FlinkVersion::V1_20, FlinkVersion::V2_3];
    assert_eq!(versions.map(is_noted), [Some(true), Some(false), None]);
}

#[test]
fn flink_1_refuses_newer_syntax() {
    for statement in [
        "SELECT * FROM TO_CHANGELOG(TABLE a)",
        "SELECT k FROM a QUALIFY ROW_NUMBER() OVER (ORDER BY v) = 1",
        "CREATE MATERIALIZED TABLE m AS SELECT k FROM a",
        "CREATE TABLE t (v INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts);
         SELECT SUM(v) OVER (ORDER BY ts RANGE CURRENT ROW) FROM t",
    ] {
        parse(statement, FlinkVersion::V2_3).unwrap();
        assert!(parse(statement, FlinkVersion::V1_20).unwrap_err().contains("1.20 has no"));
    }
}

#[test]
fn the_default_of_lag_has_the_type_of_its_value_in_flink_1() {
    let script = "CREATE TABLE t (v BIGINT, pt AS PROCTIME());
        SELECT LAG(v, 1, 0) OVER (ORDER BY pt) FROM t";
    parse(script, FlinkVersion::V2_3).unwrap();
    assert!(parse(script, FlinkVersion::V1_20).unwrap_err().contains("a default of INT"));
    parse(&script.replace(", 0", ", CAST(0 AS BIGINT)"), FlinkVersion::V1_20).unwrap();
}

#[test]
fn the_first_row_by_processing_time_only_inserts_in_flink_1() {
    let script = "
CREATE TABLE t (k INT, ts TIMESTAMP(3), pt AS PROCTIME(), WATERMARK FOR ts AS ts)
  WITH ('connector' = 'datagen');
SELECT COUNT(*) OVER (ORDER BY ts)
FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY pt) AS n FROM t) WHERE n = 1";
    parse(script, FlinkVersion::V1_20).unwrap();
    assert!(parse(&script.replace("BY pt", "BY ts"), FlinkVersion::V1_20).is_err());
}

#[test]
fn queries_in_event_time_are_accepted_as_in_flink() {
    let views = "
CREATE TABLE t (k INT, v INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
  WITH ('connector' = 'datagen');
CREATE VIEW sums AS SELECT k, SUM(v) AS v, MAX(ts) AS ts FROM t GROUP BY k;
CREATE VIEW w AS SELECT * FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '5' SECOND));";
    let first_by = |order: &str| {
        format!(
            "INSERT INTO keyed SELECT k, v, v FROM (SELECT *, ROW_NUMBER() OVER
             (PARTITION BY k, window_start, window_end ORDER BY {order}) AS n FROM w) WHERE n = 1"
        )
    };
    for (query, is_accepted) in [
        ("SELECT * FROM t JOIN sums FOR SYSTEM_TIME AS OF t.ts ON t.k = sums.k", true),
        ("SELECT COUNT(*) FROM sums GROUP BY TUMBLE(ts, INTERVAL '5' SECOND)", true),
        ("SELECT * FROM TABLE(TUMBLE(TABLE sums, DESCRIPTOR(ts), INTERVAL '5' SECOND))", false),
        ("INSERT INTO keyed SELECT k, v, v FROM sums ORDER BY 2 LIMIT 2", false),
        ("CREATE TABLE p WITH ('connector' = 'print') AS SELECT ts, window_time FROM w", false),
        ("SELECT k FROM (SELECT * FROM t ORDER BY v)", true),
        (
            "INSERT INTO keyed SELECT COALESCE(a.id, b.id), 1, b.v FROM a JOIN b ON a.id = b.id",
            true,
        ),
        (first_by("v").as_str(), true),
        (first_by("ts").as_str(), false),
    ] {
        let error = parse(&format!("{views}{query}"), FlinkVersion::V2_3).err();
        assert_eq!(error.is_none(), is_accepted, "{query}: {error:?}");
    }
}

/// Returns valid changes of the tables `a`, `b` and `c`, including deletes of absent keys.
fn changes(seed: u64) -> Vec<(&'static str, Record)> {
    let mut state = seed;
    let mut below = |bound: u64| {
        state =
            state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) % bound
    };
    let (mut rows, mut records) = (BTreeMap::new(), Vec::new());
    for _ in 0..40 {
        let (table, id, deletes) = (["a", "b", "c"][below(3) as usize], below(4), below(4) == 0);
        let row = format!(r#"{{"id":{id},"k":{},"v":{}}}"#, below(4), 4 * below(5) + id);
        let text = match (table, deletes) {
            ("c", true) => rows.remove(&id).map(|old| format!(r#"{{"op":"d","before":{old}}}"#)),
            ("c", false) => Some(match rows.insert(id, row.clone()) {
                Some(old) => format!(r#"{{"op":"u","before":{old},"after":{row}}}"#),
                None => format!(r#"{{"op":"c","after":{row}}}"#),
            }),
            (_, true) => Some(format!(r#"{{"id":{id},"row_kind":"-D"}}"#)),
            (_, false) => Some(row),
        };
        records.extend(text.map(|text| (table, Record::new(Instant::ZERO, text))));
    }
    records
}

const QUERIES: [&str; 14] = [
    "SELECT * FROM a",
    "SELECT * FROM a WHERE v > 8",
    "SELECT * FROM c WHERE id > 0",
    "SELECT a.id, a.v, c.v FROM a JOIN c ON a.id = c.id",
    "SELECT a.id, a.v, b.v FROM a LEFT JOIN b ON a.id = b.id",
    "SELECT a.id, b.v, c.v FROM a LEFT JOIN b ON a.id = b.id AND b.v > 8
        LEFT JOIN c ON a.id = c.id",
    "SELECT a.id, a.v, b.v FROM a JOIN b ON a.id = b.id AND a.v < b.v",
    "SELECT a.id, a.v, c.v FROM a LEFT JOIN c ON a.k = c.id",
    "SELECT COALESCE(a.id, b.id), a.v, b.v FROM a FULL JOIN b ON a.id = b.id",
    "SELECT * FROM a WHERE id IN (SELECT k FROM b)",
    "SELECT k, COUNT(DISTINCT v / 4), MAX(v) FROM c GROUP BY k",
    "SELECT id, v, n FROM a LEFT JOIN (SELECT k, COUNT(*) n FROM b GROUP BY k) s ON a.id = s.k",
    "SELECT r, id, v FROM (SELECT *, ROW_NUMBER() OVER (ORDER BY v) r FROM a) WHERE r <= 2",
    "SELECT id, r, v FROM (SELECT *, ROW_NUMBER() OVER (ORDER BY v) r FROM a) WHERE r <= 2",
];

/// Checks that a keyed sink ends with the batch result of its query.
fn check_sink(script: &Script, seed: u64) -> Result<(), String> {
    let topology = script.plan("job").map(with_reference).unwrap().build().unwrap();
    let (mut harness, records) = (TopologyHarness::new(&topology), changes(seed));
    let of_spout =
        |name| records.iter().filter(move |record| record.0 == name).map(|record| record.1.clone());
    let input = Vec::from_iter(
        topology
            .spouts()
            .map(|spout| ReadPartition::only(&spout.name, of_spout(spout.name.as_str()))),
    );
    for (offset, (spout, record)) in
        (0..).zip(&records).filter(|record| topology.find(record.1.0).is_some())
    {
        harness.record_at(spout, Root(offset), record).unwrap();
        if offset % 7 == 0 {
            harness.flush().unwrap();
        }
    }
    harness.flush().unwrap();
    let rows = visible_table(&harness.take_published(), Some(&[0]));
    let query = &JobOracle::of(&topology).unwrap().sinks[0].query;
    let wrong =
        query.batch_result_of_run(&input, ReadOrder::ByPartition).unwrap().difference(&rows);
    if wrong.is_empty() { Ok(()) } else { Err(format!("{rows:?} differs by {wrong:?}")) }
}

#[test]
fn upsert_sinks_end_with_the_result_of_their_query() {
    let mini_batch = "SET 'table.exec.mini-batch.enabled' = 'true';
        SET 'table.exec.mini-batch.allow-latency' = '1 s'; SET 'table.exec.mini-batch.size' = '5';";
    for settings in ["", "SET 'table.exec.state.ttl' = '1 h';", mini_batch] {
        for query in QUERIES {
            let insert = format!("{settings} INSERT INTO keyed {query}");
            let script = parse(&insert, FlinkVersion::Any).unwrap();
            for seed in 0..8 {
                assert_eq!(check_sink(&script, seed), Ok(()), "seed {seed}: {insert}");
            }
        }
    }
}
