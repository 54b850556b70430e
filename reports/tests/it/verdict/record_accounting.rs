//! Every record is accounted for, and a loss of the user's own data fails unless it is allowed.

use serde_json::{Value, json};

use crate::executable::Folder;
use crate::subprocesses::{self, assert_says};

const TOTALS: &str = "SELECT k, SUM(v) FROM t WHERE k > 0 GROUP BY k";
const WINDOWS: &str = "SELECT k, SUM(v) FROM t GROUP BY k, TUMBLE(ts, INTERVAL '1' SECOND)";

fn job(name: &str, query: &str, records: &[String]) -> Folder {
    let folder = Folder::new(&format!("accounting-{name}"));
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
fn record_outcomes_add_up() {
    let folder = unparsable("account");
    let output = folder.shell("stormglass run job.toml --json");
    let report: Value = serde_json::from_str(&output.out).expect(&output.err);
    let account = json!({ "total": 4, "used": 1, "filtered": 1, "pending": 0, "lost": 2 });
    assert_eq!(report["record_outcomes"]["records"], account);
    assert_says(&folder.shell("stormglass run job.toml -v"), 1, "4 = 1 used + 1 filtered");
}

#[test]
fn a_record_that_the_enforcer_drops_is_lost_and_not_filtered() {
    let rows = [row(1, 1, 1), row(0, 1, 2), row(2, Value::Null, 3)];
    let folder = job("dropped", "SELECT k, v FROM t WHERE k > 0", &rows);
    let sum = "3 = 1 used + 1 filtered + 0 pending + 1 lost";
    assert_says(&folder.shell("stormglass run job.toml -v"), 1, sum);
}

#[test]
fn a_wrapped_sum_counts_once_for_each_window() {
    let query = "SELECT k, SUM(v) FROM t
                 GROUP BY k, HOP(ts, INTERVAL '1' SECOND, INTERVAL '3' SECOND) HAVING SUM(v) <> 0";
    let folder = job("hopping", query, &[row(1, i32::MAX, 1), row(1, 1, 1)]);
    let output = folder.shell("stormglass run job.toml --allow wrapped-sums=99%");
    assert_says(&output, 1, "3 sums altered in o: the allowed maximum is 2");
}

/// Writes a script over the tables `t` and `u`, with the sinks `o` and `p`.
fn two_tables(name: &str, inserts: &str, records: &[String]) -> Folder {
    let folder = job(name, "", records);
    let table = |name, options| format!("CREATE TABLE {name} (k INT, v INT) WITH ({options});");
    let sources = ["t", "u"].map(|name| table(name, "'connector' = 'kafka', 'format' = 'json'"));
    let tables =
        sources.concat() + &["o", "p"].map(|name| table(name, "'connector' = 'print'")).concat();
    folder.write("job.sql", &format!("{tables} EXECUTE STATEMENT SET BEGIN {inserts}; END;"));
    folder
}

const RUN_SCRIPT: &str = "stormglass run job.sql --seed 1 --input t=t.jsonl";

#[test]
fn a_generated_table_excuses_only_its_own_losses() {
    let sums = "SELECT 1, SUM(2000000000 + 0 * k)";
    for (summed, other, code) in [("t", "u", 1), ("u", "t", 0)] {
        let insert = format!("INSERT INTO o {sums} FROM {summed} UNION ALL SELECT * FROM {other}");
        let folder = two_tables(summed, &insert, &[row(1, 1, 1), row(1, 1, 2)]);
        assert_says(&folder.shell(&format!("{RUN_SCRIPT} --set fault=[]")), code, "1 sum altered");
    }
}

/// Writes a script that inserts a query over the table `t`, which has three rows, into `o`.
fn with_numbers(name: &str, source_type: &str, sink_type: &str, query: &str) -> Folder {
    let folder = Folder::new(name);
    let script = format!(
        "CREATE TABLE t (k INT, v {source_type}, square AS k * k)
           WITH ('connector' = 'kafka', 'format' = 'json');
         CREATE TABLE o (k INT, v {sink_type}) WITH ('connector' = 'print');
         INSERT INTO o {query};"
    );
    folder.write("job.sql", &script);
    folder.write("t.jsonl", "{\"k\":1,\"v\":60}\n{\"k\":1,\"v\":70}\n{\"k\":70000,\"v\":300}\n");
    folder
}

#[test]
fn a_number_that_does_not_fit_its_type_is_a_hazard_if_the_result_needs_it() {
    let run = format!("{RUN_SCRIPT} --set fault=[]");
    let all = "SELECT k, v FROM t";
    let totals = "SELECT k, SUM(v) FROM t GROUP BY k";
    let narrowed = "SELECT k, CAST(v AS TINYINT) AS b, v FROM t";
    let guarded = "SELECT k, CASE WHEN v < 128 THEN CAST(v AS TINYINT) END FROM t";
    for (source_type, sink_type, query, text) in [
        ("DECIMAL(4,2)", "DOUBLE", all, "1 row altered in t: in"),
        (
            "DECIMAL(9,2)",
            "DECIMAL(4,2)",
            all,
            "300.00 does not fit DECIMAL(4, 2), and becomes null",
        ),
        ("DECIMAL(9,2)", "DECIMAL(4,2)", totals, "2 rows altered in o"),
        ("DECIMAL(38,36)", "DOUBLE", &totals.replace("GROUP", "WHERE k = 1 GROUP"), "38 digits"),
        ("INT", "INT", &format!("SELECT k, b FROM ({narrowed})"), "does not fit TINYINT"),
        ("INT", "INT", "SELECT k, square FROM t", "70000 * 70000 does not fit INT"),
        ("INT", "INT", "SELECT k, v FROM t WHERE k * k > 2e9 OR v = 60", "1 row altered in o"),
        ("INT", "ARRAY<TINYINT>", "SELECT k, CAST(ARRAY[v] AS ARRAY<TINYINT>) FROM t", "300 does"),
        ("INT", "MAP<INT, DECIMAL(2, 0)>", "SELECT k, MAP[k, v] FROM t", "1 row altered in o"),
        ("INT", "INT", "SELECT k, TRY_CAST(v AS TINYINT) FROM t", "300 does not fit TINYINT"),
        ("INT", "INT", "SELECT 1, SUM(k * k) FROM t", "1 row altered in o"),
        ("INT", "BIGINT", "SELECT k * k, COUNT(*) FROM t GROUP BY k * k", "1 row altered in o"),
        ("INT", "INT", "SELECT k, IF(RAND() < 2, k * k, 0) FROM t", "1 row altered in o"),
    ] {
        let folder = with_numbers("overflow", source_type, sink_type, query);
        assert_says(&folder.shell(&run), 1, text);
        let allowed = format!("{run} --allow overflow,wrapped-sums,sum-after-overflow");
        assert_says(&folder.shell(&allowed), 0, "altered");
    }
    let huge = with_numbers("huge", "DECIMAL(38,0)", "DOUBLE", all);
    huge.write("t.jsonl", r#"{"k":1,"v":1e40}"#);
    assert_says(&huge.shell(&run), 1, "`v` does not fit DECIMAL(38, 0)");
    let unread = with_numbers("unread", "DECIMAL(4,2)", "INT", "SELECT k, k FROM t");
    assert_says(&unread.shell(&run), 0, "none lost");
    for key_options in [
        "'key.format' = 'json', 'key.fields' = 'k'",
        "'key.format' = 'csv', 'key.fields' = 'v', 'value.fields-include' = 'EXCEPT_KEY'",
    ] {
        let keyed = with_numbers("keyed", "DECIMAL(4,2)", "DOUBLE", all);
        let script = keyed.read("job.sql").replace("'format'", &format!("{key_options}, 'format'"));
        keyed.write("job.sql", &script);
        assert_says(&keyed.shell(&run), 1, "`v` does not fit DECIMAL(4, 2)");
        assert_says(&keyed.shell(&format!("{run} --allow overflow")), 0, "1 row altered");
    }
    let shares = with_numbers("shares", "INT", "INT", "SELECT 1, SUM(k * k) FROM t");
    assert_says(&shares.shell(&format!("{run} --allow overflow=50%")), 1, "maximum is 0");
    for query in [
        all,
        guarded,
        &format!("SELECT k, b FROM ({narrowed}) WHERE v < 128"),
        "SELECT k, CAST(k AS BIGINT) * k FROM t",
        "SELECT k, v FROM t WHERE k * k <> 7",
        "SELECT k, CAST(v AS TINYINT) FROM t WHERE CAST(v AS TINYINT) = v",
        "SELECT k, CAST(COALESCE(CAST(v AS DECIMAL(2, 0)), 99) AS INT) FROM t",
        "SELECT k, CAST(TRY_CAST(v AS DECIMAL(2, 0)) AS INT) FROM t",
    ] {
        assert_says(&with_numbers("fitting", "INT", "BIGINT", query).shell(&run), 0, "none lost");
    }
}

#[test]
fn an_overflow_that_needs_generated_rows_is_named_and_passes() {
    let insert = "INSERT INTO o SELECT u.k, t.v * 2 FROM t, u";
    let folder = two_tables("joined-overflow", insert, &[row(1, 2_000_000_000, 1)]);
    assert_says(&folder.shell(&format!("{RUN_SCRIPT} --set fault=[]")), 0, "altered (overflow)");
}

#[test]
fn the_default_crash_strikes_while_a_database_is_scanned() {
    let folder = with_numbers("scanned", "INT", "INT", "SELECT k, v FROM t");
    let jdbc = "'jdbc', 'url' = 'jdbc:postgresql://host/db', 'table-name' = 't'";
    folder.write("job.sql", &folder.read("job.sql").replace("'kafka', 'format' = 'json'", jdbc));
    let output = folder.shell(RUN_SCRIPT);
    assert_says(&output, 0, "restart");
    assert!(!output.out.contains("no restarts"), "{}", output.out);
}

#[test]
fn repeats_are_limited_for_each_sink() {
    let inserts = "INSERT INTO o SELECT * FROM t; INSERT INTO p SELECT * FROM t WHERE k < 0";
    let folder = two_tables("repeats", inserts, &Vec::from_iter((0..100).map(|k| row(k, 1, 1))));
    let run = |sink| folder.shell(&format!("{RUN_SCRIPT} --allow repeated-rows:{sink}=0"));
    assert_says(&run("o"), 1, "repeated in o: the allowed maximum is 0");
    assert_says(&run("p"), 0, "none lost");
}

#[test]
#[ignore = "slow: many or long runs"]
fn losses_of_a_large_input_are_counted_or_named_as_not_counted() {
    let run = format!("{RUN_SCRIPT} --set fault=[]");
    for (value, audit, code, text) in [
        (30_000, "", 1, "1 sum altered"),
        (30_000, "--audit auto", 1, "1 sum altered"),
        (1, "", 0, "the result equals the batch result"),
        (1, "--audit auto", 0, "wrapped-sums not counted"),
    ] {
        let rows = vec![row(1, value, 1); 100_001];
        let folder = two_tables("large-sum", &format!("INSERT INTO o {TOTALS}"), &rows);
        assert_says(&folder.shell(&format!("{run} {audit}")), code, text);
    }
    let rows = [vec![row(1, 1, 1); 100_000], vec![row(1, Value::Null, 1)]].concat();
    let folder = job("large-null", "SELECT k, v FROM t", &rows);
    assert_says(&folder.shell(&format!("{run} -v")), 1, "0 filtered + 0 pending + 1 lost");
}

#[test]
fn records_that_an_engine_skips_count_as_lost() {
    let line = "stormglass run word-count --seed 1 --bug restore-one-too-far -v";
    let output = Folder::new("accounting-skipped").shell(line);
    assert_says(&output, 1, "lost 12 records");
    assert_says(&output, 1, "0 pending + 12 lost");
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
        ("--allow parse-errors:o=2", 0),
        ("--allow parse-errors:o=1", 1),
        ("--allow parse-errors:t=1 --allow parse-errors", 1),
        ("--set generated-files=true", 0),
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
fn medium_run_and_check_agree_on_each_rule() {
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

#[test]
#[ignore = "slow: a few seconds"]
fn medium_the_tuples_of_a_child_spout_are_followed() {
    let bolt = "values[0] and emit(*values); ack()";
    let Some(folder) = subprocesses::job("account", subprocesses::RELIABLE, bolt) else { return };
    let fault_free = folder.shell("stormglass run job.yaml -s 1 -v --set fault=[] --set chaos=[]");
    assert_says(&fault_free, 0, "300 = 200 used + 100 filtered + 0 pending + 0 lost");
}
