//! Every record has a fate, and a loss of the user's own data fails unless it is allowed.

use serde_json::{Value, json};

use crate::program::Folder;
use crate::programs::assert_says;

const TOTALS: &str = "SELECT k, SUM(v) FROM t WHERE k > 0 GROUP BY k";
const WINDOWS: &str = "SELECT k, SUM(v) FROM t GROUP BY k, TUMBLE(ts, INTERVAL '1' SECOND)";

fn job(name: &str, query: &str, records: &[String]) -> Folder {
    let folder = Folder::new(&format!("fates-{name}"));
    let script = format!(
        "SET 'table.exec.sink.not-null-enforcer' = 'DROP';
         CREATE TABLE t (k INT, v INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
         WITH ('connector' = 'kafka', 'format' = 'json', 'json.ignore-parse-errors' = 'true');
         CREATE TABLE o (k INT, v INT NOT NULL) WITH ('connector' = 'print');
         INSERT INTO o {query};"
    );
    folder.write("job.sql", &script);
    folder.write("t.jsonl", &records.join("\n"));
    let scenario = "name = 'job'\ntopology.script = 'job.sql'\nfault = []\n\
                    topics.t = { rate = '1/s', partitions = 1, jsonl.file = 't.jsonl' }";
    folder.write("job.toml", scenario);
    folder
}

fn row(k: i64, v: impl Into<Value>, second: u8) -> String {
    json!({ "k": k, "v": v.into(), "ts": format!("2026-01-01 00:00:0{second}") }).to_string()
}

fn unparsable(name: &str) -> Folder {
    job(name, TOTALS, &[row(1, 1, 1), row(0, 1, 2), "k=2".into(), "k=3".into()])
}

#[test]
fn the_fates_of_records_add_up() {
    let folder = unparsable("account");
    let output = folder.shell("stormglass run job.toml --json");
    let report: Value = serde_json::from_str(&output.out).expect(&output.err);
    let account = json!({ "total": 4, "used": 1, "filtered": 1, "pending": 0, "lost": 2 });
    assert_eq!(report["fates"]["records"], account);
    assert_says(&folder.shell("stormglass run job.toml -v"), 1, "4 = 1 used + 1 filtered");
}

#[test]
fn records_that_an_engine_skips_have_no_fate() {
    let line = "stormglass run word-count --seed 1 --bug restore-one-too-far -v";
    assert_says(&Folder::new("fates-skipped").shell(line), 1, "without a fate");
}

#[test]
fn a_loss_is_allowed_by_name_place_and_limit_or_by_expected_rows() {
    let folder = unparsable("allow");
    folder.write("o.jsonl", r#"{"k":1,"v":1}"#);
    for (options, code) in [
        ("--allow late-rows", 1),
        ("--allow parse-errors:other", 1),
        ("--allow parse-errors=1", 1),
        ("--allow parse-errors:t=49%", 1),
        ("--allow parse-errors:t=50%", 0),
        ("--allow parse-errors=2", 0),
        ("--allow parse-errors:o", 0),
        ("--expect o=o.jsonl", 0),
    ] {
        let output = folder.shell(&format!("stormglass run job.toml {options}"));
        assert_says(&output, code, "2 records lost");
        assert!(!output.out.contains("none lost"), "{}", output.out);
    }
    assert_says(&folder.shell("stormglass run job.toml --allow late-rows=few"), 64, "a share");
}

#[test]
#[ignore = "slow: a few seconds"]
fn run_and_check_agree_on_each_rule() {
    let large = [1, 2, 3].map(|second| row(1, 900_000_000, second));
    let late = [row(1, 1, 5), row(1, 1, 6), row(1, 1, 1)];
    let null = [row(1, 1, 1), row(2, Value::Null, 2)];
    for (rule, folder) in [
        ("parse-errors", unparsable("agree")),
        ("wrapped-sums", job("wrapped", TOTALS, &large)),
        ("late-rows", job("late", WINDOWS, &late)),
        ("not-null", job("null", "SELECT k, v FROM t", &null)),
    ] {
        for command in ["stormglass run job.toml", "stormglass check job.toml --seeds 20"] {
            assert_says(&folder.shell(command), 1, rule);
            assert_says(&folder.shell(&format!("{command} --allow {rule}=2")), 0, rule);
            assert_says(&folder.shell(&format!("{command} --allow {rule}=0")), 1, rule);
        }
    }
}
