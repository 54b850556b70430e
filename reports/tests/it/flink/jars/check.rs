//! `check` on Flink.

use serde_json::Value;

use super::assert_names;
use super::project::{FLINK_1, FLINK_2, Project};

const CHECK: &str = "check job.sql --flink auto --allow flink-defects";

/// Writes a script with the logs `a` and `b`, and the table of changes `c`.
fn write_job(project: &Project, statements: &str) {
    let tables = [("a", "json"), ("b", "json"), ("c", "debezium-json")].map(|(name, format)| {
        format!(
            "CREATE TABLE {name} (k STRING, v INT, ts TIMESTAMP(3),
                WATERMARK FOR ts AS ts - INTERVAL '1' SECOND)
            WITH ('connector' = 'kafka', 'topic' = '{name}', 'format' = '{format}',
                'properties.bootstrap.servers' = 'kafka:9092',
                'scan.startup.mode' = 'earliest-offset');\n"
        )
    });
    project.folder.write("job.sql", &(tables.concat() + statements));
}

#[test]
fn a_hazard_and_its_remedy_are_confirmed() {
    let Some(project) = Project::new("check-hazard", &FLINK_2) else { return };
    let output = project.stormglass("check example-mini-batch.sql --flink auto --seeds 60");
    let words = ["recovery in backlog; on Flink 2.3", "Confirmed on Flink", "Tested remedy"];
    assert_names(&output, 1, &words);
}

#[test]
#[ignore = "slow: three searches on Flink"]
fn defects_are_found_shrunk_and_replayed() {
    let Some(project) = Project::new("check-defects", &FLINK_2) else { return };
    for query in [
        "SELECT v FROM (SELECT v, ROW_NUMBER() OVER (ORDER BY v DESC) AS n FROM c) WHERE n = 2",
        "CREATE VIEW w AS SELECT k, ts FROM (
            SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC) AS n FROM b) WHERE n = 1;
        SELECT a.k FROM a JOIN w FOR SYSTEM_TIME AS OF a.ts ON a.k = w.k",
        "SELECT k, SUM(v) OVER (PARTITION BY k ORDER BY ts RANGE INTERVAL '3' SECOND PRECEDING)
        FROM a",
    ] {
        write_job(&project, query);
        let output = project.stormglass(&format!("{CHECK} --json"));
        let report: Value = serde_json::from_str(&output.out).unwrap();
        assert_eq!(report["result"]["verdict"], "defect", "{query}");
        let mut findings = report["findings"].as_array().unwrap().iter();
        let defect = findings.find(|finding| finding["hazard"] == "wrong-rows").unwrap();
        let records = defect["input"].as_array().unwrap().iter().filter(|line| line[0] != "");
        assert!(records.count() <= 8, "{defect}");
    }
    let replay = "replay stormglass-runs/*wrong-rows.case.json";
    assert_names(&project.stormglass(replay), 64, &["--allow-programs"]);
    let output = project.stormglass(&format!("{replay} --allow-programs"));
    assert_names(&output, 1, &["defect: wrong-rows"]);
}

#[test]
#[ignore = "slow: two searches on Flink"]
fn a_script_without_a_batch_result_is_compared_with_its_undisturbed_run() {
    let Some(project) = Project::new("check-undisturbed", &FLINK_1) else { return };
    project.pack("functions.jar", "none");
    let check = || project.stormglass(&format!("{CHECK} --seeds 40 --class-path functions.jar"));
    let altered = "CREATE VIEW w AS SELECT * FROM a;
        ALTER VIEW w AS SELECT * FROM b WHERE k = 'rare';
        SELECT a.v, UUID(), NOW() FROM a JOIN w ON a.v = w.v";
    write_job(&project, altered);
    assert_names(&check(), 0, &["clear", "only with the run without faults"]);
    write_job(&project, "CREATE FUNCTION f AS 'pitfalls.CountingFunction'; SELECT f(v) FROM a");
    let said = ["failed: in a run", "`same-rows`", "Hazard recovery", "only Flink computes `f`"];
    assert_names(&check(), 1, &said);
}
