//! Tests that sliced windows give the same rows as the general path, and that the audit accepts
//! both.

use stormglass_api::test_driver::TopologyHarness;
use stormglass_api::time::END;
use stormglass_api::value::Value;
use stormglass_audit::auditor::SharedAuditor;
use stormglass_flink_rules::options::FlinkOptions;
use stormglass_reference_sql::with_reference;
use stormglass_sql_plan::Script;

const MINUTE: i64 = 60_000;

/// Runs a query on disordered changes from `start` on. Returns its rows and the number of reports
/// of late rows.
fn run(query: &str, format: &str, start: i64) -> (Vec<Vec<Value>>, usize) {
    let text = format!(
        "SET 'table.local-time-zone' = 'Europe/Berlin';
         CREATE TABLE t (k INT, v INT, ms BIGINT, ts AS TO_TIMESTAMP_LTZ(ms, 3),
           WATERMARK FOR ts AS ts)
         WITH ('connector' = 'kafka', 'topic' = 't', 'format' = '{format}'); {query}"
    );
    let script = Script::parse(&text, &FlinkOptions::default().for_script()).unwrap();
    let topology = script.plan("slices").map(with_reference).unwrap().build().unwrap();
    let mut harness = TopologyHarness::new(&topology);
    let auditor = SharedAuditor::attach(&mut harness, stormglass_audit_sql::specification);
    let now = |n: i64| start + (n + n / 250 * 200) * MINUTE;
    let row = |n: i64| {
        let ms = now(n) - if n % 5 == 0 { n * n % 97 } else { -(n % 23) } * MINUTE;
        format!(r#"{{"k":{},"v":{},"ms":{ms}}}"#, n * n % 7, n * 31 % 17)
    };
    for n in 0..300 {
        let text = match format {
            "json" => row(n),
            _ if n > 9 && n % 4 == 0 => format!(r#"{{"op":"d","before":{}}}"#, row(n - 9)),
            _ => format!(r#"{{"op":"c","after":{}}}"#, row(n)),
        };
        harness.record("t", &text).unwrap();
        harness.watermark("t", now(n)).unwrap();
    }
    harness.watermark("t", END).unwrap();
    let sink = script.outputs()[0].sink;
    let mut rows =
        Vec::from_iter(harness.take_published_by(sink).iter().map(|row| row[1..].to_vec()));
    assert!(auditor.get().violation().is_none(), "{query}");
    rows.sort();
    (rows, harness.late().len())
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_slices_change_no_result() {
    let lengths = "INTERVAL '10' MINUTE, INTERVAL '1' HOUR, INTERVAL '3' MINUTE";
    for (kind, lengths) in
        [("TUMBLE", "INTERVAL '10' MINUTE"), ("HOP", lengths), ("CUMULATE", lengths)]
    {
        for (key, more) in [("k,", "AVG(v)"), ("", "SUM(CAST(v AS DECIMAL(38, 2)))")] {
            let query = |filter| {
                format!(
                    "SELECT window_start, {key} window_end, window_time, COUNT(*), MIN(v), {more},
                       MAX(v) FILTER (WHERE v < 5), SUM(DISTINCT v), COUNT(DISTINCT v)
                     FROM TABLE({kind}(TABLE t, DESCRIPTOR(ts), {lengths})) {filter}
                     GROUP BY window_start, {key} window_end, window_time"
                )
            };
            // Two hours before summer time begins, and before it ends.
            for start in [1_774_738_800_000, 1_792_882_800_000] {
                for format in ["json", "debezium-json"] {
                    let sliced = run(&query(""), format, start);
                    let general = run(&query("WHERE window_start < window_end"), format, start);
                    assert_eq!(sliced.0, general.0, "{kind} {key} {format}");
                    assert!(sliced.1 > 0 && (kind == "TUMBLE" || sliced.1 < general.1));
                }
            }
        }
    }
}
