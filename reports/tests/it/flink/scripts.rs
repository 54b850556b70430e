//! Flink SQL scripts in place of scenarios.

use crate::executable::{CliOutput, Folder};

const EXAMPLE: [&str; 4] = ["run", "example.sql", "--input", "orders=example-orders.jsonl"];

const TABLES: &str = "\
CREATE TABLE clicks (page STRING) WITH ('connector' = 'kafka', 'topic' = 'clicks',
    'properties.bootstrap.servers' = 'kafka:9092', 'format' = 'json');
CREATE TABLE counts (page STRING, n BIGINT, PRIMARY KEY (page) NOT ENFORCED) WITH (
    'connector' = 'jdbc', 'url' = 'jdbc:postgresql://db/shop', 'table-name' = 'counts',
    'username' = 'shop', 'password' = 'open-sesame');
";
pub(super) const COUNT: &str =
    "INSERT INTO counts SELECT page, COUNT(*) FROM clicks GROUP BY page;\n";
const CLICKS: &str = "{\"page\": \"a\"}\n{\"page\": \"b\"}\n{\"page\": \"a\"}\n{\"page\": \"a\"}\n";

/// Creates a folder with `clicks.jsonl`, and `job.sql` with the tables and these statements.
pub(super) fn job(test: &str, statements: &str) -> Folder {
    let folder = Folder::new(&format!("scripts-{test}"));
    folder.write("job.sql", &format!("{TABLES}{statements}"));
    folder.write("clicks.jsonl", CLICKS);
    folder
}

#[track_caller]
pub(super) fn assert_shows(output: &CliOutput, code: i32, parts: &[&str]) {
    let text = format!("{}{}", output.out, output.err);
    assert_eq!(output.code, Some(code), "{text}");
    parts.iter().for_each(|part| assert!(text.contains(part), "no `{part}` in\n{text}"));
    assert!(!text.contains("open-sesame"), "{text}");
}

#[test]
fn the_shipped_script_runs_on_its_rows() {
    let folder = Folder::new("scripts-example");
    assert_shows(
        &folder.run(&EXAMPLE),
        0,
        &["passed", "3 rows of sink `revenue`", "--input orders=", "crash"],
    );
    let rows = folder.run(&[&EXAMPLE[..], &["--rows", "-", "--final"]].concat());
    assert_shows(&rows, 0, &["north", "100.40"]);
    assert_eq!(rows.out.lines().count(), 3, "{}", rows.out);
}

#[test]
fn line_ends_of_windows_give_the_same_run() {
    let folder = job("crlf", COUNT);
    let run = ["run", "job.sql", "--input", "clicks=clicks.jsonl", "--rows", "-"];
    let expected = folder.run(&run).out;
    for file in ["job.sql", "clicks.jsonl"] {
        folder.write(file, &folder.read(file).replace('\n', "\r\n"));
    }
    let output = folder.run(&run);
    assert_shows(&output, 0, &["counts"]);
    assert_eq!(output.out, expected);
}

#[test]
fn other_commands_take_a_script() {
    let folder = job("commands", COUNT);
    assert_shows(&folder.run(&["run", "--dry-run", "job.sql"]), 0, &["crash"]);
    assert_shows(&folder.run(&["campaign", "job.sql", "--seeds", "3"]), 0, &["3 runs of job"]);
    let query = "SELECT n FROM counts WHERE page = 'a'";
    let found = folder.run(&[
        "explain",
        "job.sql",
        "--query",
        query,
        "--input",
        "clicks=clicks.jsonl",
        "--json",
    ]);
    assert_shows(&found, 0, &["3"]);
}

#[test]
fn a_csv_file_feeds_a_table_of_json() {
    let folder = job("csv", COUNT);
    folder.write("clicks.csv", "user,page\n1,home\n2,home\n");
    let rows = folder.shell("stormglass run job.sql --input clicks=clicks.csv --rows - --final");
    assert_shows(&rows, 0, &["home", "2"]);
}

#[test]
fn a_sink_encodes_its_rows() {
    let run = |mode: &str| {
        let statements = format!(
            "CREATE TABLE maps (page STRING, m MAP<STRING, INT>) WITH ('connector' = 'kafka',
               'topic' = 'maps', 'key.format' = 'raw', 'key.fields' = 'page', 'format' = 'json',
               'json.map-null-key.mode' = '{mode}');
             INSERT INTO maps SELECT page, MAP[NULLIF(page, 'b'), 1] FROM clicks;"
        );
        let command = "stormglass run job.sql --input clicks=clicks.jsonl --rows - --encoded";
        job(mode, &statements).shell(command)
    };
    assert_shows(&run("DROP"), 0, &[r#""b""#, r#"{\"page\":\"b\",\"m\":{}}"#]);
    assert!(run("FAIL").err.contains("cannot be written"));
}

#[test]
fn a_table_can_be_empty() {
    let folder = job("empty", COUNT);
    for file in ["none.jsonl", "none.csv"] {
        folder.write(file, "");
        let command = format!("stormglass run job.sql --input clicks={file}");
        assert_shows(&folder.shell(&(command + " --expect counts=none.jsonl")), 0, &["passed"]);
    }
}

#[test]
fn partitions_are_read_from_folders_and_committed_by_the_watermark() {
    let folder = job(
        "partitions",
        "CREATE TABLE logs (ts TIMESTAMP(3), dt STRING, WATERMARK FOR ts AS ts) PARTITIONED BY (dt)
           WITH ('connector' = 'filesystem', 'path' = '/logs', 'format' = 'csv');
         CREATE TABLE copies WITH ('path' = '/copies', 'sink.partition-commit.trigger' =
           'partition-time', 'sink.partition-commit.policy.kind' = 'success-file') LIKE logs;
         INSERT INTO copies SELECT * FROM logs;",
    );
    std::fs::create_dir_all(folder.path("logs/dt=2026-01-01")).unwrap();
    folder.write("logs/dt=2026-01-01/a", &"2026-01-01 10:00:00\n".repeat(4));
    folder.write("logs/dt=2026-01-01/.unfinished", "no time");
    let line = "stormglass run job.sql --input logs=logs --rows - --encoded";
    let expected = ["dt=2026-01-01/_SUCCESS", "shows 3 rows after the commit"];
    assert_shows(&folder.shell(line), 1, &expected);
    assert_shows(&folder.shell(&format!("{line} --allow rows-after-commit")), 0, &expected);
}

#[test]
fn codes_of_changes_are_generated_and_checked() {
    let folder = job(
        "codes",
        "CREATE TABLE log (op STRING) WITH ('topic' = 'log') LIKE clicks;
         CREATE VIEW sums AS SELECT page, COUNT(*) n FROM FROM_CHANGELOG(TABLE log) GROUP BY page;
         CREATE MATERIALIZED TABLE history FRESHNESS = INTERVAL '3' SECOND
           AS SELECT * FROM TO_CHANGELOG(TABLE sums);",
    );
    assert_shows(&folder.shell("stormglass run job.sql --rows -"), 0, &["passed", "UPDATE_BEFORE"]);
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_check_expects_the_retractions_that_codes_stand_for() {
    let folder = job(
        "checked-codes",
        "CREATE TABLE log (op STRING, n INT) WITH ('topic' = 'log') LIKE clicks;
         SELECT page, n FROM FROM_CHANGELOG(TABLE log);",
    );
    assert_shows(&folder.shell("stormglass check job.sql"), 0, &["clear"]);
}

#[test]
fn all_errors_are_printed_with_their_places() {
    let folder = job("errors", "SELECT pgae FROM clicks;\nSELECT * FROM clacks;\n");
    assert_shows(&folder.run(&["run", "job.sql"]), 64, &["job.sql:6:8:", "job.sql:7:15:"]);
    let folder = job("unknown-input", COUNT);
    let output = folder.run(&["run", "job.sql", "--input", "click=clicks.jsonl"]);
    assert_shows(
        &output,
        64,
        &["reads no table `click`", "did you mean `clicks`?", "--input click="],
    );
}

#[test]
fn a_release_of_flink_can_be_chosen() {
    let folder = job("release", "INSERT INTO counts SELECT page, 1 FROM clicks WHERE page > '';");
    assert_shows(&folder.run(&["run", "job.sql"]), 0, &["ON CONFLICT"]);
    assert_shows(&folder.run(&["run", "job.sql", "--flink-version", "2.3"]), 64, &["job.sql:6:"]);
}

#[test]
fn the_report_has_notes_and_explanations() {
    let explain = "EXPLAIN SELECT page, COUNT(*) FROM clicks GROUP BY page;\n";
    let folder =
        job("notes", &format!("SET 'state.checkpoints.dir' = 's3://a';\n{explain}{COUNT}"));
    let parts = ["ignored", "state.checkpoints.dir", "Output of statement 4"];
    assert_shows(&folder.run(&["run", "job.sql"]), 0, &parts);
    assert_shows(&job("explain", explain).run(&["run", "job.sql"]), 0, &["clicks"]);
}

#[test]
fn a_case_replays_without_the_script_and_has_no_password() {
    let folder = job("case", COUNT);
    assert_shows(&folder.run(&["run", "job.sql", "--case", "job.case.json"]), 0, &[]);
    assert!(!folder.read("job.case.json").contains("open-sesame"));
    std::fs::remove_file(folder.path("job.sql")).unwrap();
    assert_shows(&folder.run(&["replay", "job.case.json"]), 0, &[]);
}

#[test]
fn a_scenario_names_a_script() {
    let folder = job("scenario", COUNT);
    let scenario = r#"topology.script = "job.sql"
        topics.clicks = { rate = "1/s", jsonl.file = "clicks.jsonl" }
        expected-rows.counts = "counts.jsonl"
        fault = [{ at = "50%", crash = { who = "jdbc", down = "2s" } }]"#;
    folder.write("job.toml", scenario);
    folder.write("counts.jsonl", "{\"page\": \"a\", \"n\": 3}\n{\"page\": \"b\", \"n\": 1}\n");
    assert_shows(&folder.run(&["run", "job.toml"]), 0, &["expected-rows", "1 of 1 took effect"]);
    folder.write("counts.jsonl", "{\"page\": \"a\", \"n\": 3}\n");
    assert_shows(
        &folder.run(&["run", "job.toml"]),
        1,
        &["failed: the table of", "`expected-rows`"],
    );
}

#[test]
fn a_time_to_live_is_a_hazard_unless_it_is_allowed() {
    let folder = job("ttl", &format!("SET 'table.exec.state.ttl' = '1 s';\n{COUNT}"));
    let run = ["run", "job.sql", "--input", "clicks=clicks.jsonl"];
    assert_shows(&folder.run(&run), 1, &["hazard: ttl leaves 1 row wrong", "line 7: "]);
    let compare = "stormglass sweep job.sql --recovery checkpoints,acking --seeds 2";
    assert_shows(&folder.shell(compare), 1, &["A hazard occurs in 2 of 2 runs"]);
    let allowed = folder.run(&[&run[..], &["--allow", "ttl"]].concat());
    assert_shows(&allowed, 0, &["passed", "allowed hazard"]);
    let folder = job("long-ttl", &format!("SET 'table.exec.state.ttl' = '1 h';\n{COUNT}"));
    assert_shows(&folder.run(&run), 0, &["passed"]);
}

const ORDERS: &str = "\
CREATE TABLE orders (id INT, page STRING NOT NULL, PRIMARY KEY (id) NOT ENFORCED)
    WITH ('connector' = 'kafka', 'topic' = 'orders', 'format' = 'debezium-json');\n";

#[test]
fn a_run_names_the_hazard_that_occurred() {
    for (hazard, statements) in [
        ("non-deterministic", "SELECT id, NOW() FROM orders"),
        ("non-deterministic", "INSERT INTO counts SELECT UUID(), id FROM orders"),
        ("ttl", "SELECT /*+ STATE_TTL('c' = '1 s') */ id FROM orders JOIN clicks c USING (page)"),
        (
            "ttl",
            "SET 'table.exec.state.ttl' = '1 s'; SELECT page FROM clicks
            QUALIFY ROW_NUMBER() OVER (PARTITION BY page ORDER BY PROCTIME()) = 1",
        ),
        ("recovery", "INSERT INTO counts SELECT UUID(), 1 FROM clicks"),
        (
            "disorder",
            "SET 'table.exec.sink.upsert-materialize' = 'NONE';
            INSERT INTO counts SELECT CAST(id / 4 AS STRING), id FROM orders",
        ),
    ] {
        let folder = job("hazards", &format!("{ORDERS}{statements}"));
        assert_shows(&folder.run(&["run", "job.sql"]), 1, &[&format!("hazard: {hazard}")]);
    }
}

#[test]
fn a_time_to_live_that_has_not_passed_excuses_no_bug() {
    let query = "SET 'table.exec.state.ttl' = '36 h';
        INSERT INTO counts SELECT page, COUNT(*) FROM orders GROUP BY page";
    let folder = job("excuse", &format!("{ORDERS}{query}"));
    let run = "stormglass run job.sql --allow ttl --bug retraction-ignored \
               --set checkpoint.mode=at-least-once --set 'fault=[]'";
    assert_shows(&folder.shell(run), 1, &["failed"]);
}

#[test]
fn generated_rows_fit_the_clock_the_scan_and_all_readers() {
    for statements in [
        "CREATE TABLE t (ts TIMESTAMP_LTZ(3));
         SELECT 'found' FROM t WHERE ts BETWEEN NOW() - INTERVAL '1' HOUR AND NOW()",
        "SELECT 'found' FROM clicks /*+ OPTIONS('scan.startup.mode' = 'timestamp',
         'scan.startup.timestamp-millis' = '1900000000000') */",
        "CREATE TABLE wide (n INT) LIKE clicks;
         SELECT 'found' FROM clicks JOIN wide USING (page) WHERE n = 7",
        "CREATE TABLE t (m MAP<STRING, STRING>);
         INSERT INTO counts SELECT 'found' || m['a'], 1 FROM t",
        "CREATE TABLE t (n BIGINT) WITH ('connector' = 'datagen');
         SELECT 'found' FROM t /*+ OPTIONS('fields.n.min' = '-9223372036854775808',
         'fields.n.max' = '9223372036854775807') */ WHERE n < -1000",
        "SET execution.runtime-mode = batch;
         CREATE TABLE t (ts TIMESTAMP(3), WATERMARK FOR ts AS ts);
         SELECT IF(SUM(n) = 200, 'found', 'late')
         FROM (SELECT COUNT(*) AS n FROM t GROUP BY TUMBLE(ts, INTERVAL '10' SECOND))",
    ] {
        assert_shows(
            &job("fit", statements).run(&["run", "job.sql", "--rows", "-"]),
            0,
            &["found"],
        );
    }
}

#[test]
fn a_total_in_a_subquery_of_a_batch_job_is_not_null_at_first() {
    let statements = "SET execution.runtime-mode = batch;
        CREATE TABLE t (n BIGINT NOT NULL) WITH ('connector' = 'print');
        INSERT INTO t SELECT (SELECT COUNT(*) FROM clicks) FROM clicks";
    assert_shows(&job("subquery_total", statements).run(&["run", "job.sql"]), 0, &["passed"]);
}

#[test]
fn the_restart_strategy_of_a_script_takes_effect() {
    let set = "SET restart-strategy = fixed-delay; SET restart-strategy.fixed-delay.attempts = 9;
        SET restart-strategy.fixed-delay.delay = 7 s;
        SET state.backend = rocksdb; SET state.backend.incremental = true;";
    assert_shows(
        &job("restart", &format!("{set}{COUNT}")).run(&["run", "job.sql", "-v"]),
        0,
        &[" 7.0"],
    );
}

#[test]
fn arguments_without_an_effect_are_refused() {
    let folder = job("arguments", &format!("EXPLAIN {COUNT}"));
    assert_shows(&folder.run(&["run", "job.sql", "--set", "a=1"]), 64, &["nothing to run"]);
    let folder = job("arguments", COUNT);
    let twice = folder.run(&["run", "job.sql", "--input", "clicks=a", "--input", "clicks=b"]);
    assert_shows(&twice, 64, &["two files"]);
}

#[test]
fn an_error_in_an_inline_script_shows_no_secret() {
    let folder = Folder::new("scripts-inline");
    let sql = r"SET 'password' = 'open-sesame'; SELEC\n1";
    folder.write("job.toml", &format!("topology.script = 'a'\nscripts.a = \"{sql}\""));
    assert_shows(&folder.run(&["run", "job.toml"]), 64, &["SELEC"]);
}

#[test]
fn a_window_after_a_join_waits_for_the_end_of_a_table_without_watermarks() {
    for (table, code, words) in [("counts", 0, "passed"), ("clicks", 64, "until `clicks` ends")] {
        let script = format!(
            "CREATE TABLE views (t TIMESTAMP(3), WATERMARK FOR t AS t) WITH ('topic' = 'views')
                LIKE clicks;
            SELECT COUNT(*) FROM views v JOIN {table} o ON v.page = o.page
            GROUP BY TUMBLE(t, INTERVAL '5' SECOND)"
        );
        assert_shows(&job("untimed-side", &script).run(&["run", "job.sql"]), code, &[words]);
    }
}

#[test]
fn a_look_up_takes_the_maximum_of_a_processing_time() {
    let script = "SELECT c.page, n FROM (SELECT page, MAX(t) AS t
            FROM (SELECT *, PROCTIME() AS t FROM clicks) GROUP BY page) AS c
        LEFT JOIN counts FOR SYSTEM_TIME AS OF c.t AS p ON c.page = p.page";
    assert_shows(&job("maximum-time", script).run(&["run", "job.sql"]), 0, &["passed"]);
}

const PAGES: &str = "\
CREATE TABLE pages WITH ('table-name' = 'pages') LIKE counts;
CREATE VIEW found AS SELECT c.page, p.page AS known, n FROM (SELECT *, PROCTIME() AS t FROM clicks)
    AS c LEFT JOIN pages FOR SYSTEM_TIME AS OF c.t AS p ON c.page = p.page;";

#[test]
fn a_look_up_finds_the_initial_rows_and_then_their_changes() {
    let folder = job("look-up", &format!("{PAGES} SELECT page || CAST(n AS STRING) FROM found"));
    let initial = "{\"page\": \"b\", \"n\": 2}\n{\"page\": \"a\", \"n\": 1}\n";
    for (change, last) in [("", "a1"), (r#"{"page": "a", "n": 3}"#, "a3")] {
        folder.write("pages.jsonl", &format!("{initial}{change}"));
        for recovery in ["checkpoints", "micro-batches", "acking"] {
            let rows = folder.shell(&format!(
                "stormglass run job.sql --input clicks=clicks.jsonl --input pages=pages.jsonl \
                 --set guarantee=at-least-once \
                 --set topics.pages.rate=900/h --set topics.clicks.rate=720/h --rows - \
                 --set recovery={recovery} --set 'fault=[{{at=\"4s\",crash.who=\"worker\"}}]'"
            ));
            assert_shows(&rows, 0, &["b2", last]);
            assert!(!rows.out.contains("null"), "{}", rows.out);
        }
    }
}

#[test]
fn generated_look_ups_miss_unless_that_fails_the_job() {
    for (key, shown) in [("known", "counts"), ("COALESCE(known, 'missed')", "missed")] {
        let insert = format!("{PAGES} INSERT INTO counts SELECT {key}, n FROM found");
        assert_shows(&job("misses", &insert).run(&["run", "job.sql", "--rows", "-"]), 0, &[shown]);
    }
}

#[test]
fn nothing_in_a_file_of_rows_is_silently_ignored() {
    let statements = "CREATE TABLE t (n INT, id INT NOT NULL, o BIGINT METADATA FROM 'offset',
        ts TIMESTAMP_LTZ(3) METADATA FROM 'timestamp') WITH ('json.ignore-parse-errors' = 'true')
        LIKE clicks; SELECT * FROM t";
    let (folder, run) = (job("ignored", statements), "stormglass run job.sql --input t=t.jsonl");
    let lines = [r#"{"id":1,"ts":"2024-03-01 10:00:00Z","o":7}"#, "junk", r#"{"id":2,"n":"x"}"#];
    folder.write("t.jsonl", &lines.join("\n"));
    assert_shows(&folder.shell(run), 1, &["1 record lost", "1 record altered", "column `o`"]);
    assert_shows(
        &folder.shell(&format!("{run} --allow parse-errors --rows -")),
        0,
        &["2024-03-01", "2026-01-01"],
    );
    folder.write("t.jsonl", r#"{"id":"x"}"#);
    assert_shows(&folder.shell(run), 64, &["`id` is INT, not"]);
}

#[test]
fn the_guarantee_of_a_sink_takes_effect_or_is_inconclusive() {
    let run = |guarantee: &str| {
        let statements = format!(
            "SET execution.runtime-mode = batch;
             CREATE TABLE t WITH ('topic' = 't', 'sink.delivery-guarantee' = '{guarantee}',
               'properties.transaction.timeout.ms' = '1000') LIKE clicks;
             INSERT INTO t SELECT * FROM clicks"
        );
        job("guarantee", &statements).run(&["run", "job.sql"])
    };
    assert_shows(&run("none"), 2, &["inconclusive: `sink.delivery-guarantee`", "runs as a stream"]);
    assert_shows(&run("exactly-once"), 64, &["transactions time out after 1s"]);
}

#[test]
fn a_headline_says_that_a_result_was_not_compared() {
    let open = job("uncompared", "SELECT UUID() FROM clicks").run(&["run", "job.sql"]);
    assert_shows(&open, 0, &["none lost or duplicated; the query leaves"]);
    let folder = job("unexpected", COUNT);
    folder.write("counts.jsonl", r#"{"page": "a", "n": 3}"#);
    let run =
        "stormglass run job.sql --set recovery=acking --set expected-rows.counts=counts.jsonl";
    assert_shows(&folder.shell(run), 2, &["`expect:counts` (the expected rows) was not tested"]);
}

#[test]
fn the_buffer_of_an_interval_join_counts_once_as_memory() {
    let query = "CREATE TABLE t (k BOOLEAN, ts TIMESTAMP(3), WATERMARK FOR ts AS ts);
        CREATE VIEW v AS SELECT k, window_time AS ts
        FROM TABLE(HOP(TABLE t, DESCRIPTOR(ts), INTERVAL '10' SECOND, INTERVAL '2' HOUR))
        GROUP BY k, window_start, window_end, window_time;
        SELECT a.k FROM v AS a JOIN v AS b
        ON a.k = b.k AND a.ts BETWEEN b.ts AND b.ts + INTERVAL '1' SECOND";
    let run = "stormglass run job.sql --set limits.memory=20MB --set topics.t.rows.count=20";
    assert_shows(&job("buffer", query).shell(run), 0, &["passed"]);
}

#[test]
#[ignore = "slow: a campaign for each of the recordings `job-*`"]
fn recorded_applications_raise_no_false_alarm_under_random_faults() {
    let cases = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/golden/flink-jobs");
    let (folder, mut jobs) = (Folder::new("scripts-recorded"), 0);
    for entry in std::fs::read_dir(cases).unwrap().map(Result::unwrap) {
        let name = entry.file_name().to_string_lossy().replace(".json", ".sql");
        if name.starts_with("job-") {
            let case: serde_json::Value =
                serde_json::from_slice(&std::fs::read(entry.path()).unwrap()).unwrap();
            folder.write(&name, case["script"].as_str().unwrap());
            let output = folder.run(&["campaign", &name, "--seeds", "4"]);
            assert_shows(&output, 0, &["passed: 4 runs"]);
            jobs += 1;
        }
    }
    assert!(jobs >= 15, "{jobs}");
}

#[test]
fn materialized_tables_feed_their_readers_and_hide_replays() {
    let tables = "CREATE MATERIALIZED TABLE pages AS
          SELECT page, COUNT(*) n FROM clicks GROUP BY page;
        CREATE MATERIALIZED TABLE total FRESHNESS = INTERVAL '5' SECOND AS
          SELECT SUM(n) n FROM pages;";
    let run = |test: &str, statements: &str| {
        let folder = job(test, statements);
        folder.write("total.jsonl", r#"{"n": 4}"#);
        let files = "--input clicks=clicks.jsonl --expect total=total.jsonl";
        folder.shell(&format!("stormglass run job.sql {files}"))
    };
    assert_shows(&run("chained", tables), 0, &["passed: exactly-once", "1 row of sink `total`"]);
    let printed = tables.replace("FRESHNESS", "WITH ('connector' = 'print') FRESHNESS");
    assert_shows(&run("printed", &printed), 0, &["of total, apart from the rows that replays"]);
}
