//! Tests of `check`. The guide covers its reports, and the recorded scripts cover its search.

use crate::executable::Folder;

const BOATS: &str = "
CREATE TABLE boats (id INT PRIMARY KEY NOT ENFORCED, dock INT) WITH ('changelog-mode' = 'upsert');
CREATE TABLE docks (id INT PRIMARY KEY NOT ENFORCED, side INT) WITH ('changelog-mode' = 'upsert');
CREATE TABLE places (boat INT PRIMARY KEY NOT ENFORCED, side INT);
INSERT INTO places SELECT b.id, d.side FROM boats b JOIN docks d ON b.dock = d.id";
const NO_MATERIALIZER: &str = "SET 'table.exec.sink.upsert-materialize' = 'NONE';";

#[track_caller]
pub(super) fn assert_prints(folder: &Folder, arguments: &str, code: i32, part: &str) {
    let output = folder.shell(&format!("stormglass {arguments}"));
    let text = output.out + &output.err;
    assert!(output.code == Some(code) && text.contains(part), "{:?}\n{text}", output.code);
}

#[test]
#[ignore = "slow: over ten seconds"]
fn a_remedy_is_written_and_is_clear() {
    let folder = Folder::new("check-files");
    let check = "check example-mini-batch.sql --seeds 100";
    assert_prints(&folder, &format!("{check} --out o --junit j.xml"), 1, "state.svg");
    assert!(folder.read("j.xml").contains(r#"name="recovery in backlog""#));
    assert!(folder.read("o/backlog-recovery.json").contains("crash_after_step"));
    assert_prints(&folder, "check o/backlog-recovery.remedy.sql --seeds 100", 0, "clear");
    assert_prints(&folder, &format!("{check} --allow recovery --json"), 0, r#""allowed": true"#);
}

#[test]
fn a_finding_is_replayed_and_explained() {
    let folder = Folder::new("check-replay");
    assert_prints(&folder, "check example-ttl.sql --seeds 60 --out o -v", 1, "(operator: ");
    assert_prints(&folder, "replay o/receipts-ttl.json", 1, "reproduced: same digest");
    assert_prints(&folder, "explain o/receipts-ttl.json", 1, "finds its state expired");
    assert_prints(&folder, "replay o/receipts-ttl.json --timeline", 64, "without a cluster");
    assert_prints(&folder, "shrink o/receipts-ttl.json", 64, "already shrunk");
    folder.write("cured.json", &folder.read("o/receipts-ttl.json").replace("'1 d'", "'99 d'"));
    assert_prints(&folder, "replay cured.json", 2, "the rows of `receipts` are right");
    assert_prints(&folder, "pin cured.json --into o", 0, "pinned: o/cured.case.json");
    assert_prints(&folder, "replay o", 0, "passed: 1 pinned case");
    assert_prints(
        &folder,
        "pin o/receipts-ttl.json --into o --name a --description why",
        0,
        "hazard",
    );
    assert!(folder.read("o/a.case.json").contains(r#""description": "why""#));
    assert_prints(&folder, "replay o/a.case.json", 1, "reproduced: same digest");
    assert_prints(&folder, "replay o", 1, "hazard: 1 of 2 pinned cases");
}

#[test]
#[ignore = "slow: searches for hazards"]
fn rows_stay_in_their_shards_and_no_remedy_merges_them() {
    let folder = Folder::new("check-shards");
    let script = include_str!("cases/shards.sql");
    folder.write("job.sql", script);
    assert_prints(&folder, "check job.sql --seeds 60", 0, "clear");
    let counts = "SELECT db, COUNT(*) FROM u GROUP BY db";
    folder.write("job.sql", &script.replace("INSERT INTO o SELECT * FROM u", counts));
    assert_prints(&folder, "check job.sql --seeds 60 --try duplicates", 1, "No remedy");
}

#[test]
#[ignore = "slow: searches for hazards"]
fn each_type_of_sort_key_has_ties() {
    let folder = Folder::new("check-ties");
    let script = include_str!("cases/equal-times.sql");
    let event_time = "TIMESTAMP(3), WATERMARK FOR observed AS observed";
    for ty in ["TIMESTAMP(3)", event_time, "TIMESTAMP_LTZ(3)", "TIME", "DATE", "DOUBLE", "STRING"] {
        folder.write("job.sql", &script.replace("TIMESTAMP(3)", ty));
        let check = "check job.sql --seeds 60 --try arrival-order";
        assert_prints(&folder, check, 1, "hazard: arrival-order in latest");
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_tie_in_a_window_is_found_without_a_delay_of_the_watermark() {
    let folder = Folder::new("check-window-tie");
    let script = "CREATE TABLE t (k INT, v INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts);
        SELECT k FROM (SELECT *,
            ROW_NUMBER() OVER (PARTITION BY window_start, window_end ORDER BY v) AS place
        FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' MINUTE))) WHERE place = 1";
    folder.write("job.sql", script);
    assert_prints(&folder, "check job.sql --seeds 100", 0, "line 3: rows are equal");
    let counts = "FROM (SELECT window_start, window_end, k, COUNT(*) AS v FROM TABLE(";
    let grouped = " GROUP BY window_start, window_end, k)) WHERE";
    folder.write("job.sql", &script.replace("FROM TABLE(", counts).replace(") WHERE", grouped));
    assert_prints(&folder, "check job.sql --seeds 100", 0, "line 3: rows are equal");
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_neither_processing_time_nor_rounding_is_blamed_on_a_sink() {
    let folder = Folder::new("check-causes");
    let tables = "CREATE TABLE t (k INT NOT NULL, v DOUBLE, pt AS PROCTIME());
        CREATE TABLE o (k BIGINT PRIMARY KEY NOT ENFORCED, v DOUBLE);";
    let first = "SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY pt) AS place FROM t";
    for query in [
        &format!("k + 1, v FROM ({first}) WHERE place = 1"),
        "k, ROUND(AVG(v / 10), 2) FROM t GROUP BY k",
    ] {
        folder.write("job.sql", &format!("{tables} INSERT INTO o SELECT {query}"));
        assert_prints(&folder, "check job.sql --seeds 100", 0, "clear");
    }
}

#[test]
fn values_are_inserted_once() {
    let folder = Folder::new("check-values");
    folder.write("job.sql", "CREATE TABLE o (n INT); INSERT INTO o VALUES (1), (2)");
    assert_prints(&folder, "check job.sql --seeds 20", 0, "clear");
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_functions_are_run() {
    let folder = Folder::new("check-functions");
    folder.write("job.sql", include_str!("cases/function.sql"));
    for (body, code, part) in
        [("raise ValueError('always')", 2, "always"), ("return 'x'", 0, "clear")]
    {
        folder.write("f.py", &format!("def code(id) -> str:\n    {body}\n"));
        assert_prints(&folder, "check job.sql --seeds 10 --functions f.py", code, part);
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_replay_in_another_order_leaves_a_row_of_a_join() {
    let folder = Folder::new("check-replays");
    let jdbc = "side INT) WITH ('connector' = 'jdbc', 'url' = 'jdbc:postgresql://db/x',
        'table-name' = 'places');";
    folder.write("job.sql", &BOATS.replace("side INT);", jdbc));
    assert_prints(&folder, "check job.sql --seeds 150 --out o", 1, "hazard: recovery in places");
    let page = folder.shell("stormglass replay o/places-recovery.json").out;
    assert!(page.contains("reproduced: same digest"), "{page}");
    assert_eq!(page.matches("sources or partitions in another order").count(), 1, "{page}");
}

#[test]
#[ignore = "slow: searches for hazards"]
fn the_log_of_a_database_is_replayed_in_its_order() {
    let folder = Folder::new("check-log-order");
    let script = "CREATE TABLE t (id INT PRIMARY KEY NOT ENFORCED, k INT NOT NULL)
            WITH ('connector' = 'mysql-cdc');
        CREATE TABLE o (k INT PRIMARY KEY NOT ENFORCED, n BIGINT) WITH ('connector' = 'jdbc');
        INSERT INTO o SELECT k, COUNT(*) FROM t GROUP BY k HAVING COUNT(*) > 1";
    folder.write("job.sql", script);
    assert_prints(&folder, "check job.sql --seeds 150", 0, "clear");
    folder.write("job.sql", &script.replace("'mysql-cdc'", "'kafka', 'format' = 'debezium-json'"));
    assert_prints(&folder, "check job.sql --seeds 150", 1, "hazard: recovery in o");
}

/// FLINK-20370: the changes of a boat pass different tasks of the join.
#[test]
#[ignore = "slow: searches for hazards"]
fn racing_tasks_need_a_materializer() {
    let folder = Folder::new("check-race");
    folder.write("job.sql", &format!("{NO_MATERIALIZER}{BOATS}"));
    assert_prints(&folder, "check job.sql", 1, "one task is faster");
    folder.write("job.sql", BOATS);
    // A materializer does not remove the rows of a failed attempt.
    assert_prints(&folder, "check job.sql", 1, "hazard: recovery in places; on the built-in");
}

#[test]
fn a_cluster_shows_that_race_too() {
    let folder = Folder::new("check-cluster");
    let docks = "docks,+I,1,1\ndocks,+I,2,2\ndocks,+I,3,3\n";
    folder.write("in.csv", &format!("record\n{docks}boats,+I,7,1\nboats,+U,7,2\nboats,+U,7,3\n"));
    for (setting, code, verdict) in [(NO_MATERIALIZER, 1, "hazard"), ("", 0, "passed")] {
        let keys = "name = 'boats'\ninput = { rate = '1k/s', partitions = 1, csv.file = 'in.csv' }
            topology.name = 'boats'\ntopology.parallelism.join = 4";
        folder.write("job.toml", &format!("{keys}\ntopology.sql = '''{setting}{BOATS}'''"));
        assert_prints(&folder, "campaign job.toml --seeds 20 --no-shrink", code, verdict);
    }
}

#[test]
fn a_result_that_the_clock_decides_is_left_open() {
    let folder = Folder::new("check-clock");
    folder.write("job.sql", "CREATE TABLE t (n INT); SELECT n FROM t WHERE RAND() < 0.5");
    assert_prints(&folder, "check job.sql --seeds 20", 0, "undetermined");
    assert_prints(&folder, "check job.sql --seeds 20 --try duplicates", 0, "cannot have this");
    assert_prints(&folder, "check job.sql --try duplicate", 64, "did you mean");
    assert_prints(&folder, "check job.sql --expect t=rows.jsonl", 64, "no sink `t`");
    assert_prints(&folder, "check word-count", 64, "topology.script");
}

#[test]
#[ignore = "slow: searches for hazards"]
fn state_is_bounded_by_windows_and_by_a_time_to_live_on_all_sides() {
    let folder = Folder::new("check-state");
    let table = "CREATE TABLE t (k INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts);";
    let join = "a.k FROM t a JOIN t b ON a.k = b.k";
    for (query, growth) in [
        ("COUNT(*) FROM t", "constant"),
        ("COUNT(DISTINCT k) FROM t", "with each new key or value"),
        ("/*+ STATE_TTL('t' = '1 h') */ LISTAGG('a') FROM t GROUP BY k", "with each new row"),
        ("k FROM t GROUP BY k, TUMBLE(ts, INTERVAL '2' HOUR)", "kept for about 2 h"),
        (&format!("{join} AND a.ts BETWEEN b.ts AND b.ts + INTERVAL '1' DAY"), "about 1 d"),
        (&format!("/*+ STATE_TTL('a' = '1 h') */ {join}"), "unbounded, with"),
        (&format!("/*+ STATE_TTL('a' = '1 h', 'b' = '3 h') */ {join}"), "expires after 3 h"),
    ] {
        folder.write("job.sql", &format!("{table} SELECT {query}"));
        assert_prints(&folder, "check job.sql --seeds 20 --allow ttl -v", 0, growth);
    }
}

#[test]
#[ignore = "slow: searches for hazards"]
fn an_inconclusive_job_is_not_clear() {
    let folder = Folder::new("check-inconclusive");
    let tables = "CREATE TABLE t (k INT NOT NULL, g INT, v INT);
        CREATE TABLE o (k INT PRIMARY KEY NOT ENFORCED, v BIGINT);";
    let expiring = |values| format!("SET 'table.exec.state.ttl' = '1 h'; SELECT {values} FROM t");
    let sum = |value| format!("INSERT INTO o SELECT k, SUM({value}) FROM t GROUP BY k");
    for (statements, code, part) in [
        (sum("v") + ", g", 1, "hazard: sink-key"),
        (format!("{}; {}", sum("v"), sum("g")), 1, "sink-key in o"),
        (expiring("COUNT(*), NOW()"), 1, "hazard: ttl"),
        (expiring("COUNT(*)") + " GROUP BY k, CURRENT_DATE", 1, "hazard: ttl"),
        (expiring("COUNT(*) / 1e9"), 1, "hazard: ttl"),
        (
            "SET 'table.exec.state.ttl' = '1 h';
            INSERT INTO o SELECT k, COUNT(*) / 99 FROM t GROUP BY k"
                .into(),
            0,
            "warning",
        ),
        ("INSERT INTO o SELECT NULLIF(k, k), v FROM t".into(), 2, "job can fail"),
    ] {
        folder.write("job.sql", &format!("{tables}{statements}"));
        assert_prints(&folder, "check job.sql --seeds 60 --allow non-deterministic", code, part);
    }
}

#[test]
fn each_trial_compares_a_case_or_the_script_is_inconclusive() {
    let folder = Folder::new("check-empty-trial");
    let scan = "CREATE TABLE t (ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
        WITH ('connector' = 'jdbc', 'table-name' = 't');
        SELECT COUNT(*) FROM t GROUP BY TUMBLE(ts, INTERVAL '1' HOUR)";
    for script in ["SELECT * FROM (VALUES (1), (2))", scan] {
        folder.write("job.sql", script);
        let check = "stormglass check job.sql --seeds 1..3 -v --allow jdbc-scan-restore";
        let page = folder.shell(check).out;
        assert!(page.starts_with("clear") && !page.contains("(0)"), "{page}");
    }
    let late = "check job.sql --seeds 9 --try late-rows --allow jdbc-scan-restore";
    assert_prints(&folder, late, 2, "no case with late-rows");
    assert_prints(&folder, &format!("{late} --allow late-rows"), 0, "clear");
}

#[test]
#[ignore = "slow: searches for hazards"]
fn a_large_job_that_passes_has_short_reports_that_their_last_lines_repeat() {
    let folder = Folder::new("check-short");
    folder.write("job.sql", include_str!("cases/marketplace.sql"));
    // A replay in another order can leave revenue in the former country of a customer.
    let check = "check job.sql --seeds 40 --allow recovery --out o";
    for command in [check, "review job.sql job.sql --savepoint-only --native"] {
        let output = folder.shell(&format!("stormglass {command}"));
        let page = &output.out;
        assert!(output.code == Some(0) && page.lines().count() <= 15, "{output:?}");
        assert!(page.lines().all(|line| line.chars().count() <= 100), "{page}");
        assert!(!page.contains("ChangelogNormalize"), "{page}");
        let rerun = page.lines().last().unwrap().strip_prefix("rerun").unwrap();
        assert_eq!(&folder.shell(rerun).out, page);
        let verbose = folder.shell(&rerun.replacen("job.sql", "-v job.sql", 1)).out;
        assert!(verbose.contains("ChangelogNormalize"), "{verbose}");
    }
}

#[test]
fn a_finding_names_its_view_and_its_line() {
    let folder = Folder::new("check-view");
    let script = "SET 'table.exec.state.ttl' = '1 h'; CREATE TABLE t (k INT, a INT, b INT);
        CREATE VIEW sums AS SELECT k, SUM(a) AS total FROM t GROUP BY k;
        SELECT * FROM sums";
    folder.write("job.sql", script);
    folder.write("new.sql", &script.replace("SUM(a)", "SUM(b)"));
    assert_prints(&folder, "check job.sql --seeds 40", 1, "job.sql:2, in the view sums: ");
    assert_prints(
        &folder,
        "review job.sql new.sql --savepoint-only",
        1,
        "aggregation in sums (job.sql:2)",
    );
}

#[test]
fn expected_changes_are_those_of_a_right_run() {
    let folder = Folder::new("check-changes");
    let script = "SET 'table.exec.state.ttl' = '1 h'; CREATE TABLE t (k INT);
        SELECT op, n FROM TO_CHANGELOG((SELECT COUNT(*) n FROM t))";
    folder.write("job.sql", script);
    assert_prints(&folder, "check job.sql --seeds 10", 1, r#"(op="UPDATE_AFTER", n=2)"#);
}

#[test]
fn early_commits_of_partitions_are_warned_of() {
    let folder = Folder::new("check-commits");
    for (day, delay, text) in [
        ("DATE_FORMAT(ts, 'yyyy-MM-dd')", "1 h", "rows after the commit"),
        ("DATE_FORMAT(ts, 'yyyy-MM-dd')", "1 d", "clear"),
        ("DATE_FORMAT(ts, 'yyyyMMdd')", "1 d", "can fail at a checkpoint"),
        ("dt", "0 s", "rows after the commit"),
        ("dt", "1 d", "clear"),
    ] {
        let script = format!(
            "CREATE TABLE t (dt STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts);
            CREATE TABLE o (n INT, dt STRING) PARTITIONED BY (dt) WITH ('connector' = 'filesystem',
              'path' = '/o', 'format' = 'json', 'sink.partition-commit.delay' = '{delay}',
              'sink.partition-commit.trigger' = 'partition-time',
              'sink.partition-commit.policy.kind' = 'success-file');
            INSERT INTO o SELECT 1, {day} FROM t"
        );
        folder.write("job.sql", &script);
        assert_prints(&folder, "check job.sql --seeds 10", 0, text);
    }
}

#[test]
fn json_of_other_shapes_is_tried_on_variants() {
    let folder = Folder::new("check-variants");
    for (query, text) in [
        ("TRY_PARSE_JSON(s)['a']) FROM t", "is not an object"),
        ("TRY_PARSE_JSON(s)['a'][1]) FROM t WHERE s IS JSON OBJECT", "is not an array"),
        ("PARSE_JSON(s)) FROM t", "is not valid JSON"),
        ("TRY_PARSE_JSON(s)['a']) FROM t WHERE s IS JSON OBJECT", "clear"),
    ] {
        folder.write("job.sql", &format!("CREATE TABLE t (s STRING); SELECT JSON_STRING({query}"));
        assert_prints(&folder, "check job.sql --seeds 10", 0, text);
    }
}

#[test]
fn rows_that_share_a_key_are_shown_as_lost_and_kept() {
    let folder = Folder::new("check-collision");
    let script = "CREATE TABLE orders (id INT, shop INT, amount INT);
        CREATE TABLE db (id INT PRIMARY KEY NOT ENFORCED, amount INT, loaded TIMESTAMP_LTZ(3));
        INSERT INTO db SELECT id, amount, NOW() FROM orders";
    folder.write("job.sql", script);
    folder.write("orders.csv", "id,shop,amount\n1,1,10\n1,1,20\n");
    for command in [
        "check job.sql --seeds 20 --try sink-key",
        "check job.sql --seeds 20 --input orders=orders.csv",
        "run job.sql --input orders=orders.csv",
    ] {
        let page = folder.shell(&format!("stormglass {command}")).out;
        let [lost, kept] = ["lost ", "kept "].map(|label| {
            let row = page.lines().find_map(|line| line.trim().strip_prefix(label));
            Vec::from_iter(row.expect(&page).trim().split(", "))
        });
        assert!(lost[0] == kept[0] && lost[1] != kept[1], "{page}");
        assert!(lost[1].starts_with("amount="), "{page}");
    }
}

#[test]
fn a_warning_names_the_line_of_the_first_insert_of_a_set() {
    let folder = Folder::new("check-set");
    let script = "CREATE TABLE t (id INT, a INT);
        CREATE TABLE o (id INT PRIMARY KEY NOT ENFORCED, a INT);
        EXECUTE STATEMENT SET BEGIN
        INSERT INTO o SELECT * FROM t; END";
    folder.write("job.sql", script);
    assert_prints(&folder, "check job.sql --seeds 20", 0, "line 4: Flink 2.3 needs ON CONFLICT");
}

#[test]
fn a_sample_that_fails_the_job_is_not_clear() {
    let folder = Folder::new("check-fatal-sample");
    let table = "CREATE TABLE t (id INT) WITH ('connector' = 'kafka', 'format' = 'json')";
    folder.write("job.sql", &format!("{table}; SELECT 100 / (id - 77) FROM t"));
    folder.write("t.jsonl", &String::from_iter((0..200).map(|id| format!("{{\"id\":{id}}}\n"))));
    assert_prints(&folder, "check job.sql --input t=t.jsonl --seeds 10", 2, "in a run, t fails");
}

#[test]
fn a_warning_on_one_of_several_inserts_names_its_sink() {
    let folder = Folder::new("check-insert-warning");
    let more = "CREATE TABLE sides (side INT PRIMARY KEY NOT ENFORCED, dock INT);
        INSERT INTO sides SELECT COALESCE(side, 0), id FROM docks";
    folder.write("job.sql", &format!("{BOATS};\n{more}"));
    let text = folder.shell("stormglass run job.sql --set fault=[]").out;
    assert!(text.contains("sides): Flink 2.3 needs ON CONFLICT"), "{text}");
}

#[test]
fn the_verdict_says_where_the_tested_path_ends() {
    let folder = Folder::new("check-stub");
    let script = "CREATE TABLE t (id INT) WITH ('connector' = 'kafka', 'format' = 'json');
        CREATE TABLE hook (id INT) WITH ('connector' = 'http');
        INSERT INTO hook SELECT id FROM t";
    folder.write("job.sql", script);
    assert_prints(&folder, "check job.sql --seeds 10", 0, "only up to the input of hook");
}
