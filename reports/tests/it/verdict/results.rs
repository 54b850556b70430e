//! Tests that the verdict on a script describes the table that a reader of its sink sees.

use serde_json::{Value, json};

use super::flat;
use crate::executable::Folder;

const EQUALS_BATCH: &str = "the result equals the batch result";
const KAFKA: &str = "WITH ('connector' = 'kafka', 'topic' = 't', 'format' = 'json')";
const JDBC: &str = "WITH ('connector' = 'jdbc')";
const TTL: &str = "SET 'table.exec.state.ttl' = '5 s';";
const COUNTS: &str = "SELECT c, COUNT(*) FROM (SELECT k, COUNT(*) c FROM t GROUP BY k) GROUP BY c";

fn script(test: &str, text: &str) -> Folder {
    let folder = Folder::new(test);
    folder.write("job.sql", text);
    folder
}

/// Writes a script that inserts `query` over generated rows into `o`, which `sink` declares.
fn insert(test: &str, settings: &str, sink: &str, query: &str) -> Folder {
    let source = format!("CREATE TABLE t (k INT, v INT, price DOUBLE) {KAFKA};");
    script(test, &format!("{settings} {source} CREATE TABLE o {sink}; INSERT INTO o {query};"))
}

/// Adds `job.toml`, which reads one record a second from `t.jsonl`.
fn add_records(folder: &Folder, records: impl IntoIterator<Item = Value>, more: &str) {
    folder.write("t.jsonl", &String::from_iter(records.into_iter().map(|row| format!("{row}\n"))));
    let topic = "topics.t = { rate = '1/s', partitions = 1, jsonl.file = 't.jsonl' }";
    folder
        .write("job.toml", &format!("name = 'job'\ntopology.script = 'job.sql'\n{topic}\n{more}"));
}

/// Runs a job, checks its exit code and a text of its report, and returns the report.
#[track_caller]
fn expect(folder: &Folder, arguments: &str, code: i32, text: &str) -> String {
    let output = folder.shell(&format!("stormglass run {arguments}"));
    let page = flat(&output.out);
    assert!(output.code == Some(code) && page.contains(text), "{}{}", output.out, output.err);
    page
}

fn differing_rows(folder: &Folder, arguments: &str) -> Value {
    let output = folder.shell(&format!("stormglass run {arguments} --json"));
    let report: Value = serde_json::from_str(&output.out).expect(&output.err);
    report["results"][0]["differing_rows"].clone()
}

fn time(second: u32) -> String {
    format!("2026-01-01 00:{:02}:{:02}", second / 60, second % 60)
}

#[test]
fn an_open_cell_hides_no_wrong_row() {
    let sink = format!("(c BIGINT PRIMARY KEY NOT ENFORCED, n BIGINT, p DOUBLE) {JDBC}");
    for (inner, outer) in [("SUM(price)", "SUM"), ("LAST_VALUE(v)", "MAX")] {
        let groups = format!("SELECT k, COUNT(*) c, {inner} p FROM t GROUP BY k");
        let query = format!("SELECT c, COUNT(*), {outer}(p) FROM ({groups}) GROUP BY c");
        let folder = insert("open_cell", "", &sink, &query);
        expect(&folder, "job.sql", 0, "the result is one that the script allows");
        let planted = "job.sql --bug retraction-ignored";
        assert!(expect(&folder, planted, 1, "aggregation[").starts_with("failed"));
        assert!(differing_rows(&folder, planted)["unexplained"].as_u64() > Some(30));
    }
}

#[test]
fn a_time_to_live_excuses_only_its_own_rows() {
    let sink = format!("(c BIGINT PRIMARY KEY NOT ENFORCED, n BIGINT) {JDBC}");
    let folder = insert("ttl_rows", TTL, &sink, COUNTS);
    expect(&folder, "job.sql", 1, "hazard: ttl leaves 2 rows wrong in o");
    let allowed = expect(&folder, "job.sql --allow ttl", 0, "allowed hazard ttl leaves 2 rows");
    assert!(!allowed.contains(EQUALS_BATCH));
    for allow in ["", "--allow ttl"] {
        let page = expect(
            &folder,
            &format!("job.sql --bug retraction-ignored {allow}"),
            1,
            "aggregation[",
        );
        assert!(page.starts_with("failed") && !page.contains("Hazard: ttl"), "{page}");
    }
}

#[test]
fn replays_into_a_plain_sink_are_named_and_excuse_no_expected_row() {
    let folder = insert("replays", "", "(c BIGINT, n BIGINT) WITH ('connector' = 'print')", COUNTS);
    let page = expect(&folder, "job.sql", 0, "of o, which a non-transactional sink permits");
    assert!(!page.contains(EQUALS_BATCH));
    expect(&folder, "job.sql --set fault=[] --rows rows.jsonl --final", 0, EQUALS_BATCH);
    let compared = "job.sql --set expected-rows.o=rows.jsonl";
    assert!(!expect(&folder, compared, 0, "replays change").contains("not compared"));
    folder.write("rows.jsonl", folder.read("rows.jsonl").split_once('\n').unwrap().1);
    expect(&folder, compared, 1, "failed");
}

#[test]
fn rows_under_one_key_are_a_hazard_unless_the_script_chooses() {
    let sink = format!("(k INT PRIMARY KEY NOT ENFORCED, v INT) {JDBC}");
    for (clause, code, text) in [
        ("", 1, "sink-key leaves 2 rows wrong"),
        ("ON CONFLICT DO DEDUPLICATE", 0, "equals the batch result"),
    ] {
        let folder = insert("sink_key", "", &sink, &format!("SELECT k, v FROM t {clause}"));
        let rows = [(1, 1), (1, 2), (1, 3), (2, 1), (2, 1)];
        add_records(&folder, rows.map(|(k, v)| json!({ "k": k, "v": v })), "");
        expect(&folder, "job.toml", code, text);
    }
}

/// Key 1 expires, keys 2 and 3 come late, and key 4 has four rows.
#[test]
fn each_of_several_causes_has_its_own_rows() {
    let text = format!(
        "{TTL} CREATE TABLE t (k INT, v INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts) {KAFKA};
         CREATE TABLE o (k INT PRIMARY KEY NOT ENFORCED, v INT, n BIGINT) {JDBC};
         CREATE TABLE p (k INT, v INT, n BIGINT) WITH ('connector' = 'print');
         CREATE VIEW totals AS SELECT k, v, SUM(n) FROM (SELECT k, v, COUNT(*) n FROM t
           GROUP BY k, v, TUMBLE(ts, INTERVAL '1' SECOND)) GROUP BY k, v;
         INSERT INTO o SELECT * FROM totals; INSERT INTO p SELECT * FROM totals;"
    );
    let folder = script("several_causes", &text);
    let record = |second| match second {
        0 | 12 => json!({ "k": 1, "v": 0, "ts": time(second) }),
        2 | 3 => json!({ "k": second, "v": 0, "ts": time(0) }),
        4..8 => json!({ "k": 4, "v": second, "ts": time(second) }),
        _ => json!({ "k": 100 + second, "v": 0, "ts": time(second) }),
    };
    let crash = "checkpoint.interval = '10s'\nfault = [{ at = '24s', crash = { who = 'worker' } }]";
    add_records(&folder, (0..30).map(record), crash);
    let expected = json!({ "ttl": 1, "late-rows": 2, "sink-key": 3 });
    assert_eq!(differing_rows(&folder, "job.toml"), expected);
    expect(&folder, "job.toml --allow ttl", 1, "hazard: sink-key leaves 3 rows wrong in o;");
    expect(&folder, "job.toml --allow sink-key", 1, "hazard: ttl leaves 3 rows wrong in o, p;");
    let page = expect(&folder, "job.toml --allow ttl,sink-key,late-rows", 0, "replays change");
    assert!(page.contains("late rows make 4 visible rows of o, p differ"), "{page}");
}

#[test]
fn a_stale_row_from_a_late_version_is_not_the_batch_result() {
    let text = format!(
        "CREATE TABLE t (k INT, rate INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts) {KAFKA};
         CREATE VIEW rates AS SELECT k, rate, ts FROM (SELECT *, ROW_NUMBER() OVER
           (PARTITION BY k ORDER BY ts DESC) n FROM t WHERE rate > 0) WHERE n = 1;
         SELECT t.k, r.rate FROM t JOIN rates FOR SYSTEM_TIME AS OF t.ts r ON t.k = r.k
         WHERE t.rate = 0;"
    );
    let folder = script("late_version", &text);
    let rows = [(1, 5, 1), (1, 0, 10), (2, 7, 20), (2, 8, 21), (1, 6, 5)];
    add_records(
        &folder,
        rows.map(|(k, rate, at)| json!({"k": k, "rate": rate, "ts": time(at)})),
        "",
    );
    assert!(
        !expect(&folder, "job.toml --allow late-rows", 0, "late rows make 1 visible row")
            .contains(EQUALS_BATCH)
    );
}

#[test]
fn a_script_without_rows_is_untested_unless_none_are_expected() {
    let folder = insert(
        "no_rows",
        "",
        "(k INT) WITH ('connector' = 'print')",
        "SELECT k FROM t WHERE v > 0",
    );
    add_records(&folder, [json!({ "k": 1, "w": 1 })], "");
    expect(&folder, "job.toml", 2, "`rows` (any output) was not tested: no sink received a row");
    expect(&folder, "job.toml --allow-untested rows", 0, "without any output");
    expect(&folder, "job.toml --set expected-rows.o=none", 0, EQUALS_BATCH);
}

#[test]
fn a_long_mini_batch_reaches_the_sink_without_checkpoints() {
    let settings = "SET 'table.exec.mini-batch.enabled' = 'true';
        SET 'table.exec.mini-batch.allow-latency' = '1 h'; SET 'table.exec.mini-batch.size' = '9';";
    let sink = "(c BIGINT, n BIGINT) WITH ('connector' = 'print')";
    let folder = insert("long_mini_batch", settings, sink, COUNTS);
    add_records(&folder, [1, 2, 1].map(|k| json!({ "k": k })), "guarantee = 'at-least-once'");
    for recovery in ["changelog", "acking", "stateful-bolts", "replay"] {
        expect(&folder, &format!("job.toml --set recovery={recovery}"), 0, EQUALS_BATCH);
    }
}

#[test]
fn a_total_in_batch_mode_has_one_row_even_without_input() {
    for (query, total) in [
        ("SELECT COUNT(*) FROM t WHERE v > 9", 0),
        ("SELECT COUNT(*) FROM t WHERE v > 9 GROUP BY ROLLUP (k)", 0),
        ("SELECT v FROM t WHERE v - 2 = (SELECT COUNT(*) FROM t WHERE v > 9)", 2),
        ("SELECT 10 / COUNT(*) FROM t", 5),
        ("SELECT SUM(v) FROM t", 3),
    ] {
        let sink = "(n BIGINT NOT NULL) WITH ('connector' = 'print')";
        let folder = insert("batch_total", "SET execution.runtime-mode = batch;", sink, query);
        folder.write("o.jsonl", &format!("{}\n", json!({ "n": total })));
        let records = [1, 2].map(|v| json!({ "k": 1, "v": v }));
        add_records(&folder, records, "expected-rows.o = 'o.jsonl'");
        let page = expect(&folder, "job.toml", 0, EQUALS_BATCH);
        assert!(page.contains(" 2 records checked"), "{page}");
    }
}

#[test]
fn a_join_in_batch_mode_emits_no_row_that_a_later_partner_retracts() {
    for (query, rows) in [
        ("SELECT b.v FROM t a LEFT JOIN t b ON a.v + 1 = b.v", 3),
        ("SELECT b.v FROM t a FULL JOIN t b ON a.v + 1 = b.v", 5),
        ("SELECT (SELECT MAX(b.v) FROM t b WHERE b.v = a.v + 1) FROM t a", 3),
        ("SELECT v FROM t a WHERE NOT EXISTS (SELECT 1 FROM t b WHERE b.v = a.v + 1)", 1),
    ] {
        let folder = insert("batch_join", "SET execution.runtime-mode = batch;", "(n INT)", query);
        add_records(&folder, [1, 1, 2].map(|v| json!({ "k": 1, "v": v })), "");
        expect(&folder, "job.toml --rows o.jsonl", 0, EQUALS_BATCH);
        assert_eq!(folder.read("o.jsonl").lines().count(), rows, "{query}");
    }
}

#[test]
fn aggregates_and_rankings_in_batch_mode_emit_only_final_rows() {
    for (query, rows) in [
        ("SELECT 100 / (COUNT(*) - 1) FROM t GROUP BY k", 1),
        ("SELECT COUNT(*) FROM (SELECT COUNT(*) c FROM t GROUP BY k) GROUP BY c", 1),
        ("SELECT 6 / (v - 1) FROM (SELECT v FROM t ORDER BY v DESC LIMIT 2)", 2),
        ("SELECT RANK() OVER (PARTITION BY k ORDER BY v DESC) FROM t", 3),
        ("SELECT v FROM t EXCEPT SELECT v - 1 FROM t", 1),
    ] {
        let folder =
            insert("batch_rows", "SET execution.runtime-mode = batch;", "(n BIGINT)", query);
        add_records(&folder, [1, 2, 3].map(|v| json!({ "k": 1, "v": v })), "");
        expect(&folder, "job.toml --rows o.jsonl", 0, EQUALS_BATCH);
        assert_eq!(folder.read("o.jsonl").lines().count(), rows, "{query}");
    }
}

#[test]
fn check_ends_the_input_of_a_total_in_batch_mode() {
    let (sink, query) = ("(n BIGINT) WITH ('connector' = 'print')", "SELECT COUNT(*) FROM t");
    let folder = insert("checked_total", "SET execution.runtime-mode = batch;", sink, query);
    let output = folder.shell("stormglass check job.sql --seeds 20");
    assert_eq!(output.code, Some(0), "{}", output.out);
}

#[test]
fn a_window_that_outlasts_the_run_is_named_if_it_has_rows() {
    let query = "SELECT COUNT(*) FROM (SELECT PROCTIME() AS p FROM t WHERE v > 0)
        GROUP BY TUMBLE(p, INTERVAL '1' MINUTE)";
    let folder = insert("open_window", "", "(n BIGINT) WITH ('connector' = 'print')", query);
    add_records(&folder, [1, 2].map(|v| json!({ "v": v })), "");
    expect(&folder, "job.toml", 2, "the input is shorter than a processing-time window of");
    expect(&folder, "job.toml --set topics.t.rate=90/h", 0, "passed");
    add_records(&folder, [0, 0, 0].map(|v| json!({ "v": v })), "");
    expect(&folder, "job.toml --set topics.t.rate=90/h", 2, "check the formats, the filters");
}

#[test]
fn a_script_that_each_release_refuses_does_not_pass() {
    let sink = "(k INT, day INT) WITH ('connector' = 'print')";
    let folder = insert("refused", "", sink, "SELECT k, v FROM t");
    expect(&folder, "job.sql", 2, "`day` is a reserved word; `--allow flink-refusal`");
    expect(&folder, "job.sql --allow flink-refusal", 0, "Flink refuses the script");
    let sink = "(a INT, b INT, c INT, d INT, e INT, f INT) WITH ('connector' = 'print')";
    let query = "SELECT k, v, k + 1, k + 2, k + 3, k + 4 FROM t
        QUALIFY ROW_NUMBER() OVER (PARTITION BY k ORDER BY v) = 1";
    let folder = insert("refused_by_planner", "", sink, query);
    expect(&folder, "job.sql", 2, "and on 1.20");
    expect(&folder, "job.sql --flink-version 2.3", 2, "qualify-six-columns");
}

#[test]
fn the_guarantee_ends_at_an_unknown_connector() {
    let folder = insert("stub", "", "(k INT) WITH ('connector' = 'http')", "SELECT k FROM t");
    expect(&folder, "job.sql", 0, "at-least-once only up to the input of o");
    add_records(&folder, [json!({ "k": 1 })], "");
    let host = "name = 'host'\ntopology.name = 'word-count'
        input = { rate = '10/s', words.count = 20 }
        submit = [{ at = '10%', scenario = 'job.toml' }]";
    folder.write("host.toml", host);
    expect(&folder, "host.toml", 0, "only up to the input of job/o");
}

#[test]
fn rows_that_only_the_end_of_a_sample_releases_are_counted() {
    let text = format!(
        "CREATE TABLE t (k INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts) {KAFKA};
         CREATE TABLE o (k INT, n BIGINT) {JDBC};
         INSERT INTO o SELECT k, COUNT(*) FROM t GROUP BY k, TUMBLE(ts, INTERVAL '8' SECOND)"
    );
    let folder = script("released_rows", &text);
    add_records(&folder, [3, 9, 17].map(|at| json!({ "k": 1, "ts": time(at) })), "");
    expect(&folder, "job.toml", 0, "the end of the sample flushed 1 of 3 rows");
    add_records(&folder, [3, 4].map(|at| json!({ "k": 1, "ts": time(at) })), "");
    expect(&folder, "job.toml", 0, "o has rows only because the sample ends");
    add_records(&folder, [3, 9, 17].map(|at| json!({ "k": 1, "ts": time(at) })), "");
    expect(&folder, "job.toml --set topics.t.partitions=4", 0, "flushed 3 of 3 rows");
    let campaign = folder.shell("stormglass campaign job.sql --input t=t.jsonl -s 1").out;
    assert!(flat(&campaign).contains("flushed 1 of 3 rows"), "{campaign}");
    let stop = "operation = [{ at = '40%', stop-with-savepoint = {} }]";
    add_records(&folder, (0..12).map(|at| json!({ "k": 1, "ts": time(at * 4) })), stop);
    assert!(!expect(&folder, "job.toml", 0, "passed").contains("flushed"));
}

#[test]
fn a_watermark_that_no_input_can_move_does_not_pass() {
    let windows = "SELECT k, COUNT(*) FROM t GROUP BY k, TUMBLE(ts, INTERVAL '8' SECOND)";
    let tasks = "SET 'parallelism.default' = '2';";
    let idle = format!("{tasks} SET 'table.exec.source.idle-timeout' = '1 min';");
    let unused = "job.toml --set topics.t.partitions=2 --set 'topics.t.shares=[1, 0]' \
                  --set input.endless=true";
    for (settings, query, arguments, code, text) in [
        (tasks, windows, "job.toml", 1, "fewer partitions than its 2 tasks"),
        (tasks, windows, "job.toml --allow stuck-watermark:o", 0, "3 rows pending"),
        (tasks, windows, "job.toml --set topics.t.partitions=2", 0, "none lost"),
        (tasks, windows, "job.sql --input t=t.jsonl", 0, "only if t has a partition for each"),
        (tasks, "SELECT k, 1 FROM t", "job.toml", 0, "none lost"),
        (idle.as_str(), windows, "job.toml", 0, "none lost"),
        ("", windows, unused, 1, "its share is 0"),
    ] {
        let job = format!(
            "{settings} CREATE TABLE t (k INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts) {KAFKA};
             CREATE TABLE o (k INT, n BIGINT) {JDBC}; INSERT INTO o {query}"
        );
        let folder = script("stuck_watermark", &job);
        add_records(&folder, [3, 9, 17].map(|at| json!({ "k": 1, "ts": time(at) })), "");
        expect(&folder, arguments, code, text);
    }
}

#[test]
fn an_unused_processing_time_changes_nothing() {
    let text = format!(
        "CREATE TABLE t (ts TIMESTAMP(3), pt AS PROCTIME(),
           WATERMARK FOR ts AS ts - INTERVAL '5' SECOND) {KAFKA};
         SELECT window_start, COUNT(*) FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts),
           INTERVAL '1' MINUTE)) GROUP BY window_start, window_end;"
    );
    let page = expect(&script("unused_proctime", &text), "job.sql -v", 0, "whole-input");
    assert!(!page.contains("not compared") && !page.contains("cells undetermined"), "{page}");
}

#[test]
fn shards_that_share_a_key_are_not_merged_in_silence() {
    let deduplicate = "SET 'table.exec.source.cdc-events-duplicate' = 'true';";
    for (setting, code, verdict) in
        [("", 0, EQUALS_BATCH), (deduplicate, 1, "source-key leaves 1 row")]
    {
        let text = format!(
            "{setting} CREATE TABLE t (db STRING METADATA FROM 'database_name' VIRTUAL,
               id INT PRIMARY KEY NOT ENFORCED, name STRING) WITH ('connector' = 'mysql-cdc');
             CREATE TABLE o (db STRING, id INT, name STRING, PRIMARY KEY (db, id) NOT ENFORCED)
             {JDBC}; INSERT INTO o SELECT * FROM t;"
        );
        let folder = script("shards", &text);
        let event = |db| json!({"source": {"db": db}, "after": {"id": 1, "name": db}, "op": "c"});
        add_records(&folder, ["shard_1", "shard_2"].map(event), "");
        expect(&folder, "job.toml", code, verdict);
    }
}

#[test]
fn change_events_that_repeat_or_carry_metadata_are_hazards() {
    let table = "CREATE TABLE t (id INT PRIMARY KEY NOT ENFORCED, o BIGINT METADATA FROM 'offset')
        WITH ('connector' = 'kafka', 'format' = 'debezium-json');";
    let create = json!({ "op": "c", "after": { "id": 1 } });
    let update = json!({ "op": "u", "before": { "id": 1 }, "after": { "id": 1 } });
    for (columns, second, hazard) in
        [("COUNT(*)", &create, "duplicates"), ("*", &update, "non-deterministic")]
    {
        let folder = script("change_events", &format!("{table} SELECT {columns} FROM t"));
        add_records(&folder, [create.clone(), second.clone()], "");
        expect(&folder, "job.toml", 1, &format!("hazard: {hazard} leaves 1 row"));
    }
}

#[test]
fn a_random_filter_that_drops_retractions_is_a_hazard() {
    let text = "CREATE TABLE t (k INT) WITH ('connector' = 'kafka', 'format' = 'debezium-json');
        SELECT k FROM t WHERE RAND() < 0.8";
    let folder = script("random_filter", text);
    expect(&folder, "job.sql", 1, "hazard: non-deterministic leaves");
}

#[test]
fn open_cells_hide_no_expiry() {
    let query = "SELECT k, FIRST_VALUE(v), UUID() FROM t GROUP BY k";
    let sink = format!("(k INT PRIMARY KEY NOT ENFORCED, v INT, id STRING) {JDBC}");
    let folder = insert("open_expiry", TTL, &sink, query);
    add_records(&folder, (0..9).map(|v| json!({ "k": v % 8, "v": v })), "");
    expect(&folder, "job.toml", 1, "hazard: ttl leaves 1 row wrong");
}

#[test]
fn an_endless_input_hides_no_hazard() {
    let tables = format!(
        "{TTL} CREATE TABLE t (k INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts) {KAFKA};
         CREATE TABLE o (k INT PRIMARY KEY NOT ENFORCED, n BIGINT) {JDBC};
         CREATE VIEW w AS SELECT k, COUNT(*) n FROM t GROUP BY k, TUMBLE(ts, INTERVAL '8' SECOND);"
    );
    for (query, code, text) in
        [("* FROM w", 1, "hazard: sink-key"), ("k, SUM(n) FROM w GROUP BY k", 1, "hazard: ttl")]
    {
        let folder = script("endless", &format!("{tables} INSERT INTO o SELECT {query}"));
        add_records(&folder, (3..20).map(|at| json!({ "k": 1, "ts": time(at) })), "");
        expect(&folder, "job.toml --set input.endless=true", code, text);
    }
}

#[test]
fn an_endless_input_leaves_only_the_waiting_rows_open() {
    let text = format!(
        "CREATE TABLE t (k INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts) {KAFKA};
         CREATE TABLE o (k INT, n BIGINT) {JDBC};
         INSERT INTO o SELECT k, COUNT(*) FROM t GROUP BY k, TUMBLE(ts, INTERVAL '8' SECOND)"
    );
    let folder = script("waiting_rows", &text);
    let records = [3, 4, 9, 5, 10, 17].map(|at| json!({ "k": 1, "ts": time(at) }));
    add_records(&folder, records, "input.endless = true");
    expect(&folder, "job.toml --allow late-rows", 0, "leave 2 of 6 cells undetermined");
    assert_eq!(differing_rows(&folder, "job.toml"), json!({ "late-rows": 1 }));
}

#[test]
fn a_sink_is_compared_with_the_records_that_a_queue_has_left() {
    let folder = Folder::new("removed_records");
    let keys = String::from_iter((0..200).map(|at| format!("{}\n", at % 7)));
    folder.write("t.csv", &format!("k\n{keys}"));
    let scenario = format!(
        "name = 'job'
         topology = {{ name = 'job', sql = 'CREATE TABLE t (k INT); {COUNTS}' }}
         input = {{ rate = '20/s', partitions = 1, csv.file = 't.csv' }}
         services.broker = {{ kind = 'rabbitmq', queue.max-length = 10 }}
         fault = [{{ at = '40%', crash.who = 'worker-of:t' }}]"
    );
    folder.write("job.toml", &scenario);
    expect(&folder, "job.toml", 1, "hazard: dead-letters");
    expect(&folder, "job.toml --allow dead-letters", 0, &format!("otherwise {EQUALS_BATCH}"));
    let planted = differing_rows(&folder, "job.toml --bug retraction-ignored");
    assert!(planted["unexplained"].as_u64() > Some(0));
}

/// Writes a job over 20 records, whose worker crashes between two checkpoints.
fn crashing_job(test: &str, sink: &str, query: &str) -> Folder {
    let folder = insert(test, "", sink, query);
    let more = "checkpoint.interval = '4s'\nfault = [{ at = '55%', crash.who = 'worker-of:t' }]";
    add_records(&folder, (0..20).map(|k| json!({ "k": k })), more);
    folder
}

#[test]
fn a_killed_job_skips_no_record_and_claims_only_what_it_has_committed() {
    let folder = insert("killed", "", &format!("(k INT) {JDBC}"), "SELECT k FROM t");
    let more = "checkpoint.interval = '5s'\nfault = [{ at = '9s', crash.who = 'worker-of:t' }]\n\
                operation = [{ at = '14s', kill = {} }]";
    add_records(&folder, (0..20).map(|k| json!({ "k": k })), more);
    let page = expect(&folder, "job.toml -v", 0, "records read, none lost up to the last commit");
    assert!(page.contains("after-last-commit"), "{page}");
    expect(&folder, "job.toml --bug restore-one-too-far", 1, "was next");
}

const SHORT_QUEUE: &str = "job.toml --set services.broker.kind=rabbitmq \
    --set services.broker.queue.max-length=1 --allow dead-letters";

#[test]
fn runs_and_campaigns_count_removed_records() {
    let folder =
        crashing_job("removed_count", "(k INT) WITH ('connector' = 'paimon')", "SELECT k FROM t");
    let page = expect(&folder, &format!("{SHORT_QUEUE} --rows o.jsonl"), 0, "(dead-letters)");
    let rows = folder.read("o.jsonl").lines().count();
    let removal = format!("{} records lost", 20 - rows);
    assert!(page.contains(&removal), "{page}");
    let campaign = folder.shell(&format!("stormglass campaign {SHORT_QUEUE} --seeds 1"));
    assert!(flat(&campaign.out).contains(&removal), "{}", campaign.out);
}

#[test]
fn expected_rows_may_leave_out_only_repeats() {
    let plain = "(k INT) WITH ('connector' = 'print')";
    for sink in [plain, &format!("(k INT PRIMARY KEY NOT ENFORCED) {JDBC}")] {
        let folder = crashing_job("only_repeats", sink, "SELECT k FROM t");
        expect(&folder, "job.toml --expect o=t.jsonl", 0, "expected-rows of o");
        let final_run = crashing_job(
            "final_rows_of_a_crash",
            "(k INT) WITH ('connector' = 'paimon')",
            "SELECT k FROM t",
        );
        expect(&final_run, &format!("{SHORT_QUEUE} --rows o.jsonl --final"), 0, EQUALS_BATCH);
        folder.write("o.jsonl", &final_run.read("o.jsonl"));
        expect(&folder, &format!("{SHORT_QUEUE} --expect o=o.jsonl"), 1, "unexpected");
    }
}

#[test]
fn the_rows_of_a_lost_attempt_are_checked_alike_in_both_checkpoint_modes() {
    let sink = format!("(id INT PRIMARY KEY NOT ENFORCED, k INT) {JDBC}");
    for (query, code, text) in [
        ("SELECT RAND_INTEGER(1000000000), k FROM t", 1, "hazard: recovery leaves"),
        ("SELECT k, k FROM t WHERE NOW() < TO_TIMESTAMP_LTZ(1767225612000, 3)", 0, "passed"),
    ] {
        let folder = crashing_job("lost_attempt", &sink, query);
        for mode in ["exactly-once", "at-least-once"] {
            let run = format!("job.toml --set checkpoint.mode={mode}");
            if code == 0 {
                // A replay comes after the query's deadline.
                expect(&folder, &run, 1, "hazard: timing");
            }
            expect(&folder, &format!("{run} --allow timing"), code, text);
        }
    }
}

#[test]
fn expected_rows_are_compared_by_value() {
    let query = "SELECT TIMESTAMP '2026-01-01 08:05:00.000', TIME '08:05:00', SUM(price),
        ARRAY[CAST(1.5 AS DECIMAL(4, 2))], TO_TIMESTAMP_LTZ(0, 3) FROM t";
    let sink = "(ts TIMESTAMP(3), clock TIME, total DOUBLE, parts ARRAY<DECIMAL(4, 2)>,
        instant TIMESTAMP_LTZ(3)) WITH ('connector' = 'print')";
    let folder = insert("by_value", "", sink, query);
    let prices = [0.1, 0.2].map(|price| json!({ "price": price }));
    add_records(&folder, prices, "expected-rows.o = 'rows.jsonl'");
    for (ts, code) in [(" 08:05:00", 0), ("T08:05:00.0", 0), (" 08:05:00.001", 1)] {
        let row = json!({ "ts": format!("2026-01-01{ts}"), "clock": "08:05:00.000", "total": 0.3,
            "parts": [1.5], "instant": "1970-01-01T01:00:00+01:00" });
        folder.write("rows.jsonl", &row.to_string());
        expect(&folder, "job.toml", code, "expected-rows");
    }
}

#[test]
#[ignore = "slow: more than 100,000 records"]
fn a_sampled_input_is_evaluated_only_for_a_reason() {
    let sql = "CREATE TABLE t (ms BIGINT, ts AS TO_TIMESTAMP_LTZ(ms, 3), WATERMARK FOR ts AS ts);
        SELECT COUNT(*) FROM t GROUP BY TUMBLE(ts, INTERVAL '10' SECOND)";
    let punctual = String::from_iter((0..=100_000).map(|ms| format!("{ms}\n")));
    for (last, text) in [("", "the plan was checked on 2,000"), ("5\n", "late rows make 1 visible")]
    {
        let folder = super::query("large_input", sql, &format!("{punctual}{last}"));
        assert!(
            !expect(
                &folder,
                "q.toml --set input.rate=10k/s --audit auto --allow late-rows",
                0,
                text
            )
            .contains(EQUALS_BATCH)
        );
    }
}

#[test]
fn a_row_that_still_waits_for_its_partner_in_processing_time_is_not_missing() {
    let text = format!(
        "CREATE TABLE t (k INT, v INT, pt AS PROCTIME()) {KAFKA};
         SELECT x.k, y.v FROM t x FULL JOIN t y
         ON x.k = y.v AND y.pt BETWEEN x.pt AND x.pt + INTERVAL '1' HOUR"
    );
    let folder = script("waits-for-partner", &text);
    // A replay changes which of two rows comes first.
    expect(&folder, "job.sql", 1, "hazard: timing");
    expect(&folder, "job.sql --allow timing", 0, "cells undetermined");
}

/// The operator of a group window forgets its watermark at a restart.
#[test]
fn allowed_late_rows_accept_no_second_result_of_a_window() {
    let table = format!("CREATE TABLE t (ts TIMESTAMP(3), WATERMARK FOR ts AS ts) {KAFKA}");
    let window = "ts, INTERVAL '1' SECOND";
    let query = format!("SELECT TUMBLE_START({window}), COUNT(*) FROM t GROUP BY TUMBLE({window})");
    let sink = "CREATE TABLE o (start_at TIMESTAMP(3), n BIGINT) WITH ('connector' = 'paimon')";
    let folder = script("window-twice", &format!("{table}; {sink}; INSERT INTO o {query};"));
    // After the tenth record, all are late for the first window.
    let seconds = (0..10).chain([0; 20]).chain([20]);
    let records = seconds.map(|second| json!({ "ts": format!("2026-01-01 00:00:{second:02}") }));
    let faults = "checkpoint.interval = '1s'\ncluster.workers = 1
        fault = [{ at = '15s', crash.who = 'worker' }]";
    add_records(&folder, records, faults);
    expect(&folder, "job.toml --allow late-rows", 1, "hazard: reopened-windows");
    expect(&folder, "job.toml --allow late-rows,reopened-windows", 0, "passed");
}

#[test]
fn a_defect_of_flink_is_a_hazard_if_own_rows_meet_it() {
    let query = "SELECT v FROM t QUALIFY ROW_NUMBER() OVER (ORDER BY v) = 1";
    let folder = script("flink-defect", &format!("CREATE TABLE t (v INT) {KAFKA}; {query};"));
    let warning = "line 1: a defect of Flink 2.3 (top-1-without-retraction";
    let warns = |arguments| expect(&folder, arguments, 0, EQUALS_BATCH).contains(warning);
    assert!(warns("job.sql") && !warns("job.sql --allow flink-defects"));
    add_records(&folder, [json!({ "v": 2 }), json!({ "v": 3 })], "");
    assert!(!warns("job.toml"));
    add_records(&folder, [json!({ "v": 2 }), json!({ "v": 1 })], "");
    expect(&folder, "job.toml", 1, "hazard: line 1: your rows meet a defect of Flink 2.3");
    expect(&folder, "job.toml --allow top-1-without-retraction", 0, EQUALS_BATCH);
}

/// Writes a script with two aggregations into `a` and `b`, each with a value column and options.
fn two_sinks(test: &str, [a, b]: [(&str, &str); 2]) -> Folder {
    let table = |name: &str, (column, options): (&str, &str), function: &str| {
        format!(
            "CREATE TABLE {name} (k INT PRIMARY KEY NOT ENFORCED, {column}) WITH ({options});
             INSERT INTO {name} SELECT k, {function}(v) FROM t GROUP BY k;"
        )
    };
    let (a, b) = (table("a", a, "SUM"), table("b", b, "MAX"));
    script(test, &format!("CREATE TABLE t (k INT, v INT) {KAFKA}; {a} {b}"))
}

const DATABASE: &str = "'connector' = 'jdbc', 'url' = 'jdbc:postgresql://db/a', 'table-name' = 'x'";
const TOPIC: &str =
    "'connector' = 'upsert-kafka', 'topic' = 'x', 'key.format' = 'json', 'value.format' = 'json'";

#[test]
#[ignore = "slow: a few seconds"]
fn medium_two_names_for_one_table_are_one_sink() {
    let index = "'connector' = 'elasticsearch-7', 'hosts' = 'http://es', 'index' = 'x'";
    for options in [DATABASE, TOPIC, index] {
        let tuned = format!("{options}, 'sink.parallelism' = '1'");
        let folder = two_sinks("two_names", [("n INT", options), ("n INT", &tuned)]);
        expect(&folder, "job.sql", 1, "hazard: sink-key");
        let checked = folder.shell("stormglass check job.sql --seeds 20");
        assert!(
            checked.code == Some(1) && checked.out.contains("sink-key in a"),
            "{}",
            checked.out
        );

        let other = options.replace("'x'", "'y'");
        let folder = two_sinks("two_names", [("n INT", options), ("n INT", &other)]);
        expect(&folder, "job.sql", 0, "of sink `b`");
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_unlike_declarations_of_one_table_are_inconclusive_if_they_overwrite_each_other() {
    for (options, column, collides) in
        [(DATABASE, "n BIGINT", true), (TOPIC, "m INT", true), (DATABASE, "m INT", false)]
    {
        let folder = two_sinks("unlike_names", [("n INT", options), (column, options)]);
        if collides {
            expect(&folder, "job.sql", 2, "`--allow shared-table`");
        }
        let line = if collides { "job.sql --allow shared-table" } else { "job.sql" };
        let page = expect(&folder, line, 0, "passed");
        assert_eq!(page.contains("`b` can overwrite the rows of `a`"), collides, "{page}");
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_the_report_shows_final_sums_or_says_that_they_are_early() {
    let folder = Folder::new("final_sums");
    folder.write(
        "sums.toml",
        "name = 'sums'\nrecovery = 'micro-batches'\ntopology.name = 'word-totals'\n\
         input = { rate = '10/s', words = { count = 100, vocabulary = 1 } }",
    );
    expect(&folder, "sums.toml --rescale one=3", 0, "te 100 ");
    expect(&folder, "sums.toml --set input.words.count=300", 0, "te 300 ");
    let large = "sums.toml --set input.words.count=10001 --set input.rate=500/s";
    expect(&folder, large, 0, "early rows of sink `totals`");
}
