//! Samples that arrive at their recorded times, and the values of their rows.

use serde_json::{Value, json};

use super::scripts::assert_shows;
use crate::executable::{CliOutput, Folder};

/// 2024-03-01 08:00:00.
pub(super) const START_MS: i64 = 1_709_280_000_000;
const DAY: i64 = 86_400;

const TABLE: &str = "CREATE TABLE t (k INT, ms BIGINT, ts AS TO_TIMESTAMP_LTZ(ms, 3))
    WITH ('connector' = 'kafka', 'topic' = 't', 'format' = 'json');";
const EXPIRING: &str = "SET 'table.exec.state.ttl' = '1 d'; SELECT k, COUNT(*) FROM t GROUP BY k";
const RUN: &str = "stormglass run job.sql --input t=t.jsonl";

pub(super) fn write_lines(folder: &Folder, table: &str, rows: impl IntoIterator<Item = Value>) {
    let lines = rows.into_iter().map(|row| format!("{row}\n"));
    folder.write(&format!("{table}.jsonl"), &String::from_iter(lines));
}

/// As [`assert_shows`], wherever the report breaks its lines.
#[track_caller]
pub(super) fn assert_says(output: &CliOutput, code: i32, parts: &[&str]) {
    let out = Vec::from_iter(output.out.split_whitespace()).join(" ");
    assert_shows(&CliOutput { out, ..output.clone() }, code, parts);
}

/// Creates a job whose table has one key, with a row at each of these seconds after the start.
fn job(test: &str, statements: &str, seconds: &[i64]) -> Folder {
    let folder = Folder::new(&format!("pace-{test}"));
    folder.write("job.sql", &format!("{TABLE}\n{statements}"));
    write_lines(
        &folder,
        "t",
        seconds.iter().map(|at| json!({"k": 1, "ms": START_MS + at * 1_000})),
    );
    folder
}

fn report(folder: &Folder, command: &str) -> Value {
    serde_json::from_str(&folder.shell(&format!("{command} --json")).out).unwrap()
}

#[test]
fn a_time_to_live_expires_only_in_a_longer_pause() {
    let week = job("week", EXPIRING, &[0, 60, 7 * DAY]);
    assert_says(&week.shell(RUN), 1, &["hazard: ttl", "t by `ts`"]);
    for even in ["topics.t.rate=1/s", "input.rate=1/s", "topics.t.pace=rate"] {
        assert_says(&week.shell(&format!("{RUN} --set {even}")), 0, &["passed"]);
    }
    let daily = job("daily", EXPIRING, &[0, DAY - 100, 2 * DAY - 200]);
    assert_says(&daily.shell(RUN), 0, &["passed"]);
}

#[test]
fn an_upgrade_keeps_the_pace_also_in_its_case() {
    let folder = job("upgrade", EXPIRING, &[0, 1, 2, 3, 4, 5, 3 * DAY]);
    folder.shell(
        "stormglass review job.sql job.sql --savepoint-only --input t=t.jsonl --case a.case.json",
    );
    assert!(folder.read("a.case.json").contains(&format!("{}000000000", 3 * DAY + 1)));
    assert_says(&folder.shell("stormglass replay a.case.json"), 0, &["restores"]);
}

#[test]
fn a_late_time_a_wrong_clock_and_a_placeholder_make_no_pause() {
    let seconds = [-START_MS / 1_000, 0, 1, 2, -9 * DAY, 3, 4, 9 * DAY, 5, 6, 7, 8, 30_000 * DAY];
    let output = job("outliers", EXPIRING, &seconds).shell(RUN);
    assert_says(&output, 0, &["passed", "8 s of samples", "the clock ignores 3 records"]);
}

#[test]
fn old_rows_and_placeholders_hide_no_pause() {
    for old in [-5_000 * DAY, -START_MS / 1_000] {
        let seconds = Vec::from_iter((old..old + 6).chain([0, 60 * DAY]));
        assert_says(&job("old", EXPIRING, &seconds).shell(RUN), 1, &["hazard: ttl"]);
    }
}

#[test]
fn a_file_that_runs_backwards_is_named() {
    let folder = job("backwards", EXPIRING, &[8, 6, 4, 2, 0].map(|days| days * DAY));
    assert_says(&folder.shell(RUN), 0, &["the samples have no increasing timestamps"]);
    let output = folder.shell(&format!("{RUN} --set topics.t.jsonl.timestamp=ms"));
    assert_says(&output, 0, &["the clock ignores 4 records of t", "sort the file"]);
}

#[test]
fn a_file_gives_the_same_run_in_a_scenario() {
    for seconds in [[0, 5, 40], [0, 0, 0]] {
        let folder = job("named", "SELECT k FROM t", &seconds);
        let keys = "topology.script = 'job.sql'\ncluster.workers = 2\n";
        folder.write("job.toml", &format!("{keys}topics.t.jsonl.file = 't.jsonl'"));
        let digests = [&*format!("{RUN} --set 'fault=[]'"), "stormglass run job.toml"]
            .map(|command| report(&folder, command)["digest"].as_str().unwrap().to_string());
        assert_eq!(digests[0], digests[1]);
    }
}

#[test]
fn tables_share_the_clock_of_the_job() {
    let statements = "CREATE TABLE u WITH ('topic' = 'u') LIKE t;
        CREATE TABLE files (k INT)
        WITH ('connector' = 'filesystem', 'path' = '/files', 'format' = 'json');
        SELECT name || DATE_FORMAT(NOW(), ' MM-dd HH:mm') FROM (SELECT 't' AS name, k FROM t
        UNION ALL SELECT 'u', k FROM u) JOIN files USING (k)";
    let folder = job("clock", statements, &[10, 130]);
    write_lines(&folder, "u", [json!({"k": 1, "sent": START_MS + 70_000})]);
    write_lines(&folder, "files", [3, 2, 1].map(|k| json!({"k": k})));
    let output = folder.shell(&format!(
        "{RUN} --input u=u.jsonl --input files=files.jsonl --set topics.u.jsonl.timestamp=sent \
         --set 'fault=[]' --rows -"
    ));
    assert_says(&output, 0, &["t 03-01 08:00", "u 03-01 08:01", "t 03-01 08:02"]);
}

#[test]
fn faults_hit_the_records_and_their_case_replays() {
    let seconds = Vec::from_iter((0..60).chain([7 * DAY]));
    let folder = job("faults", "SELECT k FROM t", &seconds);
    let output = report(&folder, &format!("{RUN} --case a.case.json"));
    assert!(output["flow"]["replayed"].as_u64().unwrap() > 0, "{output}");
    assert_says(&folder.shell("stormglass replay a.case.json"), 0, &["passed"]);
}

#[test]
fn a_time_in_the_wrong_unit_is_named_also_in_a_query() {
    for (time, expected) in [
        ("FROM_UNIXTIME(ms)", "`ms` of table t is 1,000 times too large"),
        ("TO_TIMESTAMP_LTZ(ms / 1000, 3)", "`ms` of table t is 1,000 times too small"),
    ] {
        assert_says(
            &job("unit", &format!("SELECT {time} FROM t"), &[0, 1]).shell(RUN),
            0,
            &[expected],
        );
    }
    let right = job("unit", "SELECT FROM_UNIXTIME(ms / 1000), ts FROM t", &[0, 1]).shell(RUN);
    assert!(right.code == Some(0) && !right.out.contains("times too"), "{right:?}");
}

#[test]
fn expected_rows_are_values_of_their_types() {
    let query = "CREATE TABLE o (n INT, s STRING, d DECIMAL(5, 2), ts TIMESTAMP_LTZ(3))
        WITH ('connector' = 'print'); INSERT INTO o SELECT 7, '7', 1.50, ts FROM t";
    let folder = job("expected", query, &[0]);
    for (field, value, code) in [
        ("ts", json!("2024-03-01T09:00:00.000+01:00"), 0),
        ("d", json!("1.500"), 0),
        ("ts", json!("2024-03-01 08:00:00.001"), 1),
        ("n", json!("7"), 1),
        ("s", json!(7), 1),
    ] {
        let mut row = json!({"n": 7, "s": "7", "d": 1.5, "ts": "2024-03-01 08:00:00"});
        row[field] = value;
        write_lines(&folder, "o", [row]);
        assert_says(&folder.shell(&format!("{RUN} --expect o=o.jsonl")), code, &["expected-rows"]);
    }
}
