//! Common Flink SQL pitfalls, each in a job with five sources and an hour of samples.

use serde_json::{Value, json};

use super::pace::{START_MS, assert_says, write_lines};
use crate::executable::{CliOutput, Folder};

const JOB: &str = include_str!("cases/five-sources.sql");

fn samples() -> [(&'static str, Vec<Value>); 5] {
    let clock = |s: i64| format!("{:02}:{:02}:{:02}Z", 8 + s / 3_600, s / 60 % 60, s % 60);
    let order = |id: i64| {
        let ms = START_MS + (32 + id * 15 - if id % 7 == 3 { 20 } else { 0 }) * 1_000;
        json!({"id": id, "customer": id % 10, "product": id % 6, "currency": "USD",
            "amount": 1.5, "ms": ms})
    };
    let payment =
        |id: i64| json!({"order_id": id, "paid": format!("2024-03-01T{}", clock(90 + id * 15))});
    let customer = |id: i64| {
        let row = json!({"id": id, "region": format!("r{}", id % 3)});
        json!({"op": "c", "ts_ms": START_MS, "after": row})
    };
    let rate = |at: i64| {
        let valid = format!("2024-03-01 {}", clock(at * 1_800));
        json!({"currency": "USD", "rate": at + 1, "valid": valid})
    };
    let product = |id: i64| json!({"id": id, "category": format!("c{}", id % 2)});
    [
        ("orders", (0..240).map(order).collect()),
        ("payments", (0..240).filter(|id| id % 9 > 0).map(payment).collect()),
        ("customers", (0..10).map(customer).collect()),
        ("rates", (0..3).map(rate).collect()),
        ("products", (0..6).map(product).collect()),
    ]
}

fn run(test: &str, script: &str) -> CliOutput {
    let (folder, mut command) = (Folder::new(test), "stormglass run job.sql".to_string());
    folder.write("job.sql", script);
    for (table, rows) in samples() {
        write_lines(&folder, table, rows);
        command += &format!(" --input {table}={table}.jsonl");
    }
    folder.shell(&command)
}

#[test]
fn a_record_that_does_not_fit_is_refused_with_the_cause() {
    for (right, wrong, cause) in [
        ("(ms, 3)", "(ms, 0)", "`ms` is 1,000 times too large"),
        (
            "TO_TIMESTAMP_LTZ(ms, 3)",
            "TO_TIMESTAMP_LTZ(ms * 1000, 3)",
            "`ms` is 1,000 times too large",
        ),
        ("'ISO-8601'", "'SQL'", "this format expects `2026-01-31 10:00:00Z`"),
        ("paid", "payd", "there is no field `payd`; did you mean `paid`?"),
    ] {
        let output = run("pitfalls-refused", &JOB.replace(right, wrong));
        assert_says(&output, 64, &[".jsonl:1:1", cause]);
    }
}

#[test]
#[ignore = "slow: runs a large job once per pitfall"]
fn a_run_names_each_bug_with_its_cause() {
    const IDLE: &str = "SET 'table.exec.source.idle-timeout' = '5 min';";
    let correct = run("pitfalls-named", JOB);
    assert_says(&correct, 0, &["the result equals the batch result", "27 rows of sink `unpaid`"]);
    assert!(!correct.out.contains("warning"), "{}", correct.out);
    for (right, wrong, code, cause) in [
        ("EXECUTE", "SET 'table.exec.state.ttl' = '30 min'; EXECUTE", 1, "hazard: ttl"),
        (IDLE, "", 0, "of topic rates; an idle timeout"),
        ("KEY (region, category)", "KEY (region)", 1, "have the same PRIMARY KEY"),
        ("'30' SECOND", "'1' SECOND", 1, "orders allows a delay of 1 s, too little for 34 records"),
        ("order_id", "orderId", 0, "there is no field `orderId`; did you mean `order_id`?"),
        ("idle-timeout", "idle-timout", 2, "resembles `table.exec.source.idle-timeout`"),
        ("startup.mode", "startup.mod", 2, "resembles `scan.startup.mode`"),
    ] {
        assert_says(&run("pitfalls-named", &JOB.replace(right, wrong)), code, &[cause]);
    }
}

#[test]
fn rows_that_are_lost_after_idleness_have_a_cause_and_remedies_that_work() {
    const RUN: &str = "stormglass run job.sql --input t=t.jsonl --set fault=[]";
    let job = "SET 'parallelism.default' = '2'; SET 'table.exec.source.idle-timeout' = '1 min';
        CREATE TABLE t (id INT, ms BIGINT, ts AS TO_TIMESTAMP_LTZ(ms, 3),
            WATERMARK FOR ts AS ts - INTERVAL '30' SECOND)
        WITH ('connector' = 'kafka', 'topic' = 't', 'format' = 'json');
        SELECT SUM(n) FROM (SELECT TUMBLE_ROWTIME(ts, INTERVAL '1' MINUTE) AS w, COUNT(*) AS n
            FROM t GROUP BY id, TUMBLE(ts, INTERVAL '1' MINUTE))
        GROUP BY TUMBLE(w, INTERVAL '5' MINUTE)";
    let folder = Folder::new("pitfalls-idle-race");
    write_lines(&folder, "t", (0..8).map(|id| json!({"id": id, "ms": START_MS + id * 3_600_000})));
    folder.write("job.sql", job);
    assert_says(&folder.shell(RUN), 1, &["late-rows", "idle-race"]);
    assert_says(&folder.shell("stormglass check job.sql -s 3"), 0, &["idle-race"]);
    for (wrong, right) in [("'2'", "'1'"), ("'1 min'", "'2 h'"), ("BY id,", "BY")] {
        folder.write("job.sql", &job.replace(wrong, right));
        let output = folder.shell(RUN);
        assert_says(&output, 0, &["8 rows of"]);
        assert!(!output.out.contains("idle-race"), "{}", output.out);
    }
}

#[test]
fn nested_fields_without_values_and_swapped_names_are_named() {
    let folder = Folder::new("pitfalls-names");
    let script = "CREATE TABLE t (r ROW<city STRING, zip INT>, items ARRAY<ROW<price INT, n INT>>)
        WITH ('connector' = 'kafka', 'topic' = 't', 'format' = 'json');
        CREATE TABLE o (city STRING, a INT, b INT) WITH ('connector' = 'print');
        INSERT INTO o SELECT r.city, r.zip AS b, items[1].price AS a FROM t";
    let run = |script: &str| {
        folder.write("job.sql", script);
        folder.shell("stormglass run job.sql --input t=t.jsonl")
    };
    let row = json!({"r": {"town": "x", "zip": 1}, "items": [{"prize": 1}, {"n": 2}]});
    write_lines(&folder, "t", [row]);
    assert_says(
        &run(script),
        0,
        &[
            "`r.city`",
            "no column reads `town`",
            "`items.price`",
            "did you mean `prize`?",
            "`b` is written to `a`",
        ],
    );
    let right = script.replace("city", "town").replace("price", "prize");
    let right = run(&right.replace("INTO o", "INTO o (town, b, a)"));
    assert!(right.code == Some(0) && !right.out.contains("warning"), "{right:?}");
}
