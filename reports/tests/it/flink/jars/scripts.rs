//! `run`, `campaign` and `review --savepoint-only` for scripts on Flink.

use super::assert_names;
use super::project::{FLINK_1, FLINK_2, Project};
use crate::executable::Folder;

const TABLE: &str = "SET 'execution.checkpointing.interval' = '2s';
    CREATE TABLE a (k STRING, v INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
    WITH ('connector' = 'kafka', 'topic' = 'a', 'properties.bootstrap.servers' = 'kafka:9092',
        'scan.startup.mode' = 'earliest-offset', 'format' = 'json');\n";
const RUN: &str = "run job.sql --input a=a.jsonl --flink auto";

/// Writes a script, and rows of one key with a value and a second of event time.
fn write_job(folder: &Folder, statements: &str, rows: &[(u32, u32)]) {
    folder.write("job.sql", &format!("{TABLE}{statements}"));
    let line = |(value, second): &(u32, u32)| {
        format!("{{\"k\":\"x\",\"v\":{value},\"ts\":\"2026-01-01 00:00:{second:02}\"}}\n")
    };
    folder.write("a.jsonl", &String::from_iter(rows.iter().map(line)));
}

#[test]
fn a_script_needs_no_flink_unless_asked_and_its_final_table_agrees_with_the_verdict() {
    let folder = Folder::new("built-in-engine");
    let counts = "CREATE TABLE o WITH ('connector' = 'print') AS
        SELECT k, COUNT(*) AS n FROM a GROUP BY k";
    write_job(&folder, counts, &[(1, 1); 100]);
    let run = |options: &str| {
        folder.shell(&format!("export FLINK_HOME=nowhere\nstormglass run job.sql {options}"))
    };
    let output = run("--input a=a.jsonl --rows rows --final");
    assert_names(&output, 0, &["replays change", "on the built-in engine"]);
    assert!(folder.read("rows").lines().count() > 1);
    assert_names(&run("--flink auto"), 64, &["FLINK_HOME"]);
    assert_names(&run("--class-path functions.jar"), 64, &["add --flink"]);
}

#[test]
fn a_script_survives_a_crash_on_each_flink() {
    for project in Project::on_both("script") {
        write_job(&project.folder, "SELECT k, SUM(v) AS total FROM a GROUP BY k", &[(2, 1); 20]);
        let output = project.stormglass(&format!("{RUN} --rows rows --final"));
        assert_names(&output, 0, &["passed", "on Flink"]);
        assert!(project.folder.read("rows").contains(r#""total":40"#));
    }
}

/// FLINK-36663: after a restore, a partly late row makes a window of Flink 1.20 fire again.
#[test]
#[ignore = "slow: runs Flink"]
fn allowed_late_rows_excuse_no_second_result_of_a_window() {
    for (flink, code, text) in [(&FLINK_1, 1, "a second result"), (&FLINK_2, 0, "passed")] {
        let Some(project) = Project::new("window-twice", flink) else { return };
        project.folder.write("hop.sql", include_str!("../cases/hop.sql"));
        project.folder.write("visits.jsonl", include_str!("../cases/visits.jsonl"));
        let line = "run hop.sql --input visits=visits.jsonl --allow late-rows --flink auto";
        assert_names(&project.stormglass(line), code, &[text]);
    }
}

#[test]
fn a_wrong_table_names_flink_and_its_case_needs_a_permission() {
    let Some(project) = Project::new("wrong-table", &FLINK_2) else { return };
    let maximum_of_minimum = "SELECT MAX(v) FROM (
        SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY v) AS n FROM a) WHERE n = 1";
    write_job(&project.folder, maximum_of_minimum, &[(90, 1), (40, 2)]);
    let output = project.stormglass(&format!("{RUN} --case case.json"));
    assert_names(&output, 1, &["Flink 2.3", "differs from the batch result"]);
    assert_names(&project.stormglass("replay case.json"), 64, &["--allow-programs"]);
    let output = project.stormglass(&format!("{RUN} --flink-version 1.20"));
    assert_names(&output, 64, &["the job is for Flink 1.20"]);
}

#[test]
#[ignore = "slow: runs Flink"]
fn an_option_that_the_replaced_connector_refuses_is_named() {
    let Some(project) = Project::new("unknown-option", &FLINK_2) else { return };
    let copy = "CREATE TABLE o WITH ('connector' = 'print', 'colour' = 'red') AS SELECT v FROM a";
    write_job(&project.folder, copy, &[(1, 1)]);
    assert_names(&project.stormglass(RUN), 2, &["unknown option `colour`"]);
}

#[test]
#[ignore = "slow: runs Flink four times"]
fn late_rows_and_expiry_are_told_from_defects() {
    let Some(project) = Project::new("late-rows", &FLINK_2) else { return };
    let queries = "SET 'table.exec.state.ttl' = '1s'; SELECT k, SUM(v) FROM a GROUP BY k;
        SELECT SUM(v) FROM a GROUP BY TUMBLE(ts, INTERVAL '5' SECOND)";
    write_job(&project.folder, queries, &[(1, 1), (2, 20), (4, 2), (8, 21)]);
    let output = project.stormglass(&format!("{RUN} --allow ttl,late-rows --set 'fault=[]'"));
    // Only the pause after the first row outlasts the time to live.
    assert_names(
        &output,
        0,
        &["ttl leaves 2 rows wrong", "WATERMARK of table a", "late rows make 1 visible row"],
    );
}

#[test]
#[ignore = "slow: runs Flink"]
fn a_source_task_without_records_does_not_end_the_event_time_of_an_idle_one() {
    let Some(project) = Project::new("ended-and-idle", &FLINK_2) else { return };
    let query = "SET 'table.exec.source.idle-timeout' = '2s';
        SELECT SUM(v) FROM a GROUP BY k, TUMBLE(ts, INTERVAL '1' MINUTE)";
    write_job(&project.folder, query, &[(1, 1), (2, 20), (4, 40)]);
    assert_names(&project.stormglass(RUN), 0, &["passed"]);
}

#[test]
#[ignore = "slow: twelve runs on Flink"]
fn scripts_pass_with_both_backends_and_a_rescale() {
    for project in Project::on_both("scripts") {
        let campaign = "campaign sales.sql example-lookup.sql --flink auto --seeds 3 --jobs 1";
        assert_names(&project.stormglass(campaign), 0, &["passed: 6 runs", "on Flink"]);
    }
}

#[test]
#[ignore = "slow: plans two scripts on Flink"]
fn a_script_without_a_batch_result_is_compared_with_its_run_without_faults() {
    let Some(project) = Project::new("functions", &FLINK_1) else { return };
    project.pack("functions.jar", "none");
    let run = |class: &str, query: &str| {
        write_job(
            &project.folder,
            &format!("CREATE FUNCTION f AS '{class}'; {query}"),
            &[(1, 1); 20],
        );
        project.stormglass(&format!("{RUN} --class-path functions.jar --rows rows --final"))
    };
    let altered = "CREATE VIEW w AS SELECT v FROM a; ALTER VIEW w AS SELECT f(v) AS v FROM a;
        SELECT SUM(v) AS total FROM w";
    let output = run("right.DoubledFunction", altered);
    assert_names(&output, 0, &["without faults", "only Flink plans line 5"]);
    assert!(project.folder.read("rows").contains("\"total\":40"));
    let output = run("pitfalls.CountingFunction", "SELECT f(v) FROM a");
    assert_names(&output, 1, &["CountingFunction.calls"]);
}

#[test]
#[ignore = "slow: three upgrades on Flink"]
fn an_upgrade_restores_a_real_savepoint() {
    let Some(project) = Project::new("script-upgrade", &FLINK_2) else { return };
    for (new, code, words) in [
        ("sales", 0, "the rows equal those of an uninterrupted job"),
        ("sales-filtered", 1, "rejects the savepoint"),
        ("sales-reordered", 1, "state is mixed"),
    ] {
        let output = project
            .stormglass(&format!("review sales.sql {new}.sql --savepoint-only --flink auto"));
        assert_names(&output, code, &[words, "on Flink 2.3"]);
    }
}
