//! Tests queries against the input and the expected changes listed in `queries.txt`.

use stormglass_api::test_driver::TopologyHarness;
use stormglass_api::value::Value;
use stormglass_flink_rules::options::FlinkOptions;
use stormglass_sql_plan::Script;

const TABLES: &str = "
    CREATE TABLE a (k INT, v INT, pt AS PROCTIME());
    CREATE TABLE b (k INT, w INT, pt AS PROCTIME());
    CREATE TABLE nested (k INT, tags ARRAY<STRING>, items ARRAY<ROW<sku STRING, n INT>>,
        sizes MAP<STRING, INT>);
    CREATE TABLE timed (k INT, s INT, ts AS TO_TIMESTAMP_LTZ(s, 0), pt AS PROCTIME(),
        WATERMARK FOR ts AS ts);
    CREATE TABLE names (k INT, name STRING, PRIMARY KEY (k) NOT ENFORCED)
        WITH ('connector' = 'jdbc', 'url' = 'jdbc:postgresql://db/shop', 'table-name' = 'names');
    CREATE TABLE log (k INT) WITH ('connector' = 'kafka', 'topic' = 'log', 'format' = 'json',
        'properties.bootstrap.servers' = 'kafka:9092', 'scan.startup.mode' = 'earliest-offset');
    CREATE TABLE cached WITH ('lookup.cache.max-rows' = '1', 'lookup.cache.ttl' = '10 s')
        LIKE names;
";

fn show(change: &[Value]) -> String {
    let text = |value: &Value| match value {
        Value::Null => "NULL".to_string(),
        Value::Int(number) => number.to_string(),
        other => other.as_str().unwrap_or("?").to_string(),
    };
    change.iter().map(text).collect::<Vec<_>>().join(" ")
}

/// Returns the lines of a case as they should be: each input is followed by what it publishes.
fn run(case: &str) -> String {
    let (query, steps) = case.split_once(";\n").expect("a query ends with a semicolon");
    let mut lines = vec![format!("{query};")];
    match Script::parse(&format!("{TABLES}{query}"), &FlinkOptions::default().for_script()) {
        Err(errors) => lines.push(format!("! {}", errors[0].error.message)),
        Ok(script) => {
            let topology = script.plan("query").unwrap().build().unwrap();
            let mut job = TopologyHarness::new(&topology);
            for step in steps.lines().filter(|line| !line.starts_with(['=', '!'])) {
                match step.split_once(' ').expect("a step has two parts") {
                    ("clock", time) => job.processing_time(time.parse().unwrap()),
                    ("watermark", time) => job.watermark("timed", time.parse().unwrap()),
                    (table, record) => job.record(table, record),
                }
                .unwrap();
                lines.push(step.to_string());
                lines.extend(job.take_published().iter().map(|row| format!("= {}", show(row))));
            }
        }
    }
    lines.join("\n")
}

#[test]
fn queries_publish_their_changes() {
    let cases = include_str!("queries.txt").trim_end().split("\n\n").skip(1);
    let results = cases.map(|case| (run(case), case)).filter(|(found, case)| found != case);
    let different: Vec<String> = results.map(|(found, _)| found).collect();
    assert!(different.is_empty(), "these cases gave:\n\n{}", different.join("\n\n"));
}
