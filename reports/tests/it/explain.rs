//! Tests of the `explain` command: text, JSON, and the state of single processes.

use crate::executable::{CliOutput, FLIGHTS, Folder, flights_with_bug};

/// Runs the flights scenario, with or without the planted bug, and saves its case as `it.json`.
fn saved_case(test: &str, bug: bool) -> Folder {
    let folder = Folder::new(test);
    let case = ["--case", "it.json"];
    let arguments = if bug { flights_with_bug(&case) } else { [&FLIGHTS[..], &case].concat() };
    let output = folder.run(&arguments);
    assert_eq!(output.code, Some(i32::from(bug)), "{}", output.out);
    folder
}

const SHORT: [&str; 6] = ["explain", "it.json", "--forks", "2", "--points", "3"];

#[test]
#[ignore = "slow: a few seconds"]
fn medium_continuations_that_are_asked_for_are_shown_in_a_short_report() {
    let text = saved_case("asked_forks", true).run(&SHORT).out;
    assert!(text.contains("2 reseeded") || text.contains("other random choice"), "{text}");
}

#[test]
fn a_failure_is_explained() {
    let output = saved_case("explained", true).run(&[&SHORT[..], &["-v"]].concat());
    assert_eq!((output.code, output.err.as_str()), (Some(1), ""), "{}", output.out);

    insta::assert_snapshot!(&output.out[..output.out.find("\ndigest").expect("its tail")]);
}

#[test]
fn a_short_explanation_has_the_records_and_the_conclusion_on_faults() {
    let page = saved_case("explained_briefly", true).run(&["explain", "it.json"]).out;
    assert!(page.contains("p0@99 arrives") && page.contains("No single fault"), "{page}");
    assert!(!page.contains("without it") && page.contains("replay it.json"), "{page}");
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_the_explanation_is_available_as_json() {
    let output = saved_case("explained_json", true).run(&[&SHORT[..], &["--json"]].concat());
    assert_eq!((output.code, output.err.as_str()), (Some(1), ""), "{}", output.out);
    let json: serde_json::Value = serde_json::from_str(&output.out).expect("it is JSON");
    assert_eq!(json["violation"]["invariant"], "legal-order");
    assert!(json["chain"].as_array().is_some_and(|links| links.len() > 3), "{json}");
    assert!(json["curve"].as_array().is_some_and(|points| points.len() > 3), "{json}");
}

#[test]
fn a_process_is_shown_at_a_moment() {
    let folder = saved_case("state", true);
    let state = |arguments: &[&str]| -> CliOutput {
        folder.run(&[&["explain", "it.json", "--state"][..], arguments].concat())
    };
    let output = state(&["worker-2", "--at", "3s"]);
    assert_eq!((output.code, output.err.as_str()), (Some(0), ""), "{}", output.out);
    assert!(output.out.starts_with("worker-2 at 3.000 s\nWorker("), "{}", output.out);
    assert!(output.out.contains("\n  regions: [\n"), "{}", output.out);
    let nobody = state(&["worker-22"]);
    assert_eq!(nobody.code, Some(64), "{}", nobody.out);
    insta::assert_snapshot!(nobody.err);
}

#[test]
fn a_run_that_does_not_fail_cannot_be_explained() {
    let output = saved_case("nothing_to_explain", false).run(&SHORT);
    assert_eq!((output.code, output.out.as_str()), (Some(64), ""));
    insta::assert_snapshot!(output.err);
}

const SCRIPT: &str = "
    CREATE TABLE orders (id INT, city STRING, note STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
    WITH ('connector' = 'kafka', 'topic' = 'shop.orders', 'format' = 'csv');";
const ORDERS: &str = "id,city,note,ts
1,Oslo,a,2026-01-01 00:00:10
2,Oslo,b,2026-01-01 00:01:10
3,Oslo,c,2026-01-01 00:00:20
4,Bern,d,2026-01-01 00:01:30
";
const PER_MINUTE: &str = "SELECT city, window_start, COUNT(*) AS n
    FROM TABLE(TUMBLE(TABLE orders, DESCRIPTOR(ts), INTERVAL '1' MINUTE))
    GROUP BY city, window_start, window_end";

/// Explains a query over the orders, without faults.
fn explain_query(folder: &Folder, query: &str, arguments: &str) -> CliOutput {
    folder.write("job.sql", &format!("{SCRIPT}{query}"));
    folder.write("orders.csv", ORDERS);
    let common = "explain job.sql --input orders=orders.csv --set topics.orders.partitions=1";
    folder.run(&Vec::from_iter(format!("{common} --set fault=[] {arguments}").split(' ')))
}

#[test]
fn records_and_keys_are_followed_in_a_run_that_passes() {
    let folder = Folder::new("followed");
    let answers = ["--record shop.orders:0:0", "--record p0@2", "--key Bern"].map(|question| {
        let output = explain_query(&folder, PER_MINUTE, &format!("{question} --allow late-rows"));
        assert_eq!((output.code, output.err.as_str()), (Some(0), ""), "{}", output.out);
        output.out
    });
    insta::assert_snapshot!(answers.join("\n"));
}

#[test]
fn a_record_is_followed_in_the_deployment_that_reads_it() {
    let command = "explain word-count --set input.words.count=60 --set input.rate=10/s \
        --set fault=[] --set operation=[{at='3s',upgrade={}}] --record p0@1";
    let text = Folder::new("before_upgrade").run(&Vec::from_iter(command.split(' '))).out;
    assert!(text.contains("\nLineage of p0@1, before the upgrade"), "{text}");
    assert!(text.contains("reads p0@1") && !text.contains("does not read"), "{text}");
}

#[test]
fn records_and_keys_that_do_not_exist_are_refused() {
    let folder = Folder::new("not_followed");
    let questions = [
        "--record 7",
        "--record order:0:0",
        "--record orders:1:0",
        "--record orders:0:4",
        "--key Rome",
    ];
    insta::assert_snapshot!(
        questions.map(|question| explain_query(&folder, PER_MINUTE, question).err).concat()
    );
}

#[test]
fn a_wrong_row_leads_to_the_first_wrong_operator() {
    let query = "SELECT MAX(cities) AS most FROM (SELECT n, COUNT(*) AS cities
        FROM (SELECT city, COUNT(*) AS n FROM orders GROUP BY city) GROUP BY n)";
    let output = explain_query(&Folder::new("first_wrong"), query, "--bug retraction-ignored -v");
    assert!(
        output.out.contains("first wrong output is that of the aggregation in line 4, column"),
        "{}",
        output.out
    );
    assert!(output.out.contains(r#"executes -U ("Oslo", 1) of p0@1; emits nothing"#));
    insta::assert_snapshot!(output.out.split_once("\ndigest").expect("it has a footer").0);
}

#[test]
fn a_record_is_followed_only_to_its_own_rows() {
    let folder = Folder::new("own_rows");
    let written = |query: &str| {
        let output = explain_query(&folder, query, "--record p0@0");
        let rows =
            output.out.lines().filter_map(|line| line.split_once("writes +I (")?.1.split_once(')'));
        let mut rows = Vec::from_iter(rows.map(|row| row.0.to_string()));
        rows.sort();
        rows
    };
    let join = "SELECT a.note, b.id FROM orders a JOIN orders b ON a.city = b.city AND a.id < b.id";
    assert_eq!(written(join), [r#""a", 2"#, r#""a", 3"#]);
    let sessions = "SELECT SUM(id) FROM orders GROUP BY city, SESSION(ts, INTERVAL '5' SECOND)";
    assert_eq!(written(sessions), ["1"]);
    assert_eq!(written("SELECT id, COUNT(*) OVER (ORDER BY ts) FROM orders"), ["1, 1"]);
}

#[test]
#[ignore = "slow: many seeds"]
fn wrong_state_is_shown_by_its_key_with_both_states() {
    let bugs = [
        ("swarm-remote", "changed-rows-dropped"),
        ("power --set state.backend=log", "local-state-unchecked"),
        ("swarm-acking", "prepared-by-one"),
    ];
    for (job, bug) in bugs {
        let folder = Folder::new(bug);
        let campaign = format!("campaign {job} --bug {bug} --seeds 20 --max-fail 1 --out o");
        let found = folder.run(&Vec::from_iter(campaign.split(' '))).out;
        let case =
            found.split_whitespace().find(|word| word.ends_with(".min.case.json")).expect(&found);
        let text = folder.run(&["explain", case, "--forks", "1", "--points", "1"]).out;
        let words = Vec::from_iter(text.split_whitespace()).join(" ");
        assert!(
            words.contains("differs: expected count: ") && words.contains(" actual count: "),
            "{text}"
        );
    }
}

const WINDOWS: &str = r#"
name = "night"
input = { rate = "4/s", partitions = 3, jsonl.file = "rides.jsonl" }
checkpoint.interval = "1s"
fault = [{ at = "3s", crash.who = "worker-1" }]
topology.name = "rides"
topology.sql = """
CREATE TABLE rides (zone STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts);
SELECT zone, window_start, COUNT(*) AS n
FROM TABLE(TUMBLE(TABLE rides, DESCRIPTOR(ts), INTERVAL '10' SECOND))
WHERE zone <> '' -- A filter gets the bolt `rows`, which has a watermark to forget.
GROUP BY zone, window_start, window_end"""
"#;

#[test]
fn findings_tell_watermarks_and_timers_from_records() {
    let folder = Folder::new("event_time_findings");
    let ride = |at| format!("{{\"zone\":\"z{at:02}\",\"ts\":\"2026-03-01 00:00:{at:02}\"}}\n");
    folder.write("rides.jsonl", &String::from_iter((0..24).map(ride)));
    folder.write("job.toml", WINDOWS);
    for (bug, sentence) in [
        ("timers-not-restored", "the first is a result of the timer for 2026-03-01 00:00:09.999"),
        ("end-of-input-missed", "the first is a result of the timer for 2026-03-01 00:00:29.999"),
        ("watermark-forgotten", "did not get watermark 2026-03-01 00:00:06.999 from rows[0]"),
        ("source-time-forgotten", "did not get watermark 2026-03-01 00:00:14.999 from rides[0]"),
    ] {
        let output = folder.run(&["run", "job.toml", "--seed", "1", "--bug", bug]);
        let text = Vec::from_iter(output.out.split_whitespace()).join(" ");
        assert!(text.contains(sentence) && !text.contains("a tuple of"), "{bug}: {}", output.out);
    }
}

#[test]
fn the_old_job_of_an_upgrade_is_shown_if_the_new_one_does_not_start() {
    let folder = Folder::new("explain-old-job");
    let scenario = "name = 'job'
        topology.name = 'job'
        topology.sql = 'CREATE TABLE words (word STRING)'
        topology.query = 'SELECT word, COUNT(*) AS total FROM words GROUP BY word'
        input = { rate = '2/s', partitions = 1, csv.file = 'words.csv' }
        checkpoint.interval = '2s'
        fault = [{ at = '5s', crash.who = 'worker-1' }]
        operation = [{ at = '15s', upgrade.query = 'SELECT word FROM words' }]";
    folder.write("job.toml", scenario);
    folder.write("words.csv", &format!("word\n{}", "a\n".repeat(40)));
    let failing = folder.shell("stormglass explain job.toml --bug restore-one-too-far --all");
    assert!(failing.code == Some(1) && failing.out.contains("Causal chain"), "{failing:?}");
    assert!(failing.err.contains("before the upgrade"), "{failing:?}");
    let refused =
        folder.run(&["explain", "job.toml", "--query", "SELECT total FROM publish", "--json"]);
    assert!(refused.code == Some(1) && refused.out.contains("total"), "{refused:?}");
}

#[test]
fn only_the_query_and_the_plan_of_the_wrong_sink_are_shown() {
    let script = "CREATE TABLE notes (note STRING) WITH ('connector' = 'print');
        CREATE TABLE sizes (n BIGINT, cities BIGINT) WITH ('connector' = 'print');
        CREATE VIEW counts AS SELECT city, COUNT(*) AS n FROM orders GROUP BY city;
        EXECUTE STATEMENT SET BEGIN
        INSERT INTO notes SELECT note FROM orders;
        INSERT INTO sizes SELECT n, COUNT(*) FROM counts GROUP BY n;
        END;";
    let text = explain_query(&Folder::new("wrong_query"), script, "--bug retraction-ignored").out;
    for part in ["FROM counts GROUP BY n", "GROUP BY city", "Plan\n  Sink `sizes`"] {
        assert!(text.contains(part), "{part}: {text}");
    }
    assert!(!text.contains("SELECT note") && !text.contains("Sink `notes`"), "{text}");
}

/// Explains a short word count with a planted bug, and returns the text on one line.
fn explain_words(bug: &str, settings: &str) -> String {
    let scenario = "name = 'words'
        topology.name = 'word-count'
        input = { rate = '250/s', words = { count = 600, vocabulary = 1000 } }
        checkpoint.interval = '500ms'";
    let folder = Folder::new(&format!("words-{bug}"));
    folder.write("job.toml", &format!("{scenario}\n{settings}"));
    let output = folder.run(&["explain", "job.toml", "--bug", bug]);
    assert_eq!(output.code, Some(1), "{output:?}");
    Vec::from_iter(output.out.split_whitespace()).join(" ")
}

#[test]
fn both_states_of_a_key_are_shown_if_its_task_has_many_keys() {
    let settings = "state = { backend = 'remote', cache = 10 }\ntopology.parallelism.count = 1";
    let text = explain_words("changed-rows-dropped", settings);
    assert!(
        text.contains("differs: expected count: ") && text.contains(" actual count: "),
        "{text}"
    );
    assert!(!text.contains("Requests of"), "{text}");
}

#[test]
fn the_answers_to_a_lost_commit_are_shown() {
    let settings = "topology.services.publish = 'out'\nservices.out.kind = 'table-format'";
    let text = explain_words("lost-race-ignored", settings);
    assert!(text.contains("receives metadata (snapshots 1, last checkpoint none)"), "{text}");
    assert!(text.contains("sends commit (table") && !text.contains("Causal chain"), "{text}");
}

#[test]
fn an_operation_is_shown_in_the_lineage_of_a_record() {
    let settings = "operation = [{ at = '1300ms', savepoint = {} }]";
    let text = explain_words("savepoint-not-restored", settings);
    assert!(text.contains("1.300 s user requests: savepoint"), "{text}");
}

#[test]
fn only_earlier_operations_are_shown_beside_a_causal_chain() {
    let settings = "operation = [{ at = '500ms', deactivate = {} }, { at = '2s', activate = {} }]
        fault = [{ at = '1s', crash.who = 'worker-1' }]";
    let text = explain_words("deactivation-forgotten", settings);
    assert!(text.contains("at request 0.500 s deactivate Causal chain"), "{text}");
}

#[test]
fn a_hang_is_shown_with_the_steps_of_its_checkpoint() {
    let settings = "cluster.coordinators = 3
        fault = [{ at = '1s', crash = { who = 'leader', down = '2s' } }, { at = '1050ms', \
        break-connections = { who = 'worker-1', to = 'worker-2', how = 'reset' } }]";
    let text = explain_words("broken-job-adopted", settings);
    assert!(text.contains("hangs") && text.contains("Steps of checkpoint"), "{text}");
    assert!(text.contains("from the passing run") && text.contains("only there:"), "{text}");
}

const TWO_SINKS: &str = "
    CREATE TABLE o (id INT, k INT, v INT) WITH ('connector'='kafka', 'format'='json');
    CREATE TABLE t (k INT, n BIGINT, s INT, PRIMARY KEY (k) NOT ENFORCED) WITH ('connector'='jdbc');
    CREATE TABLE f (id INT, v INT) WITH ('connector'='kafka', 'format'='json',
    'sink.delivery-guarantee'='exactly-once', 'sink.transactional-id-prefix'='f');
    CREATE VIEW known AS SELECT * FROM o WHERE k IS NOT NULL;
    CREATE VIEW g AS SELECT * FROM known;
    INSERT INTO t SELECT k, COUNT(*), SUM(v) FROM g GROUP BY k;
    INSERT INTO f SELECT id, v FROM o;";

/// Explains a job with two sinks and a planted bug, and returns the text on one line.
fn explain_two_sinks(bug: &str, settings: &str) -> String {
    let scenario = "name = 'job'
        topology = { name = 'job', script = 'job.sql', parallelism = { o = 1, group = 1 } }
        input = { partitions = 1, rate = '10/s', rows = { count = 200, limit = 20 } }
        checkpoint.timer = 'full-interval'
        cluster.workers = 1";
    let folder = Folder::new(&format!("two-sinks-{bug}"));
    folder.write("job.sql", TWO_SINKS);
    folder.write("job.toml", &format!("{scenario}\n{settings}"));
    let output = folder.run(&["explain", "job.toml", "--bug", bug]);
    assert_eq!(output.code, Some(1), "{output:?}");
    Vec::from_iter(output.out.split_whitespace()).join(" ")
}

#[test]
fn an_early_output_is_not_lost_and_concerns_only_its_sink() {
    let text = explain_two_sinks("visible-before-complete", "");
    for wrong in ["never published", "has not published", "t[0] receives"] {
        assert!(!text.contains(wrong), "{wrong}: {text}");
    }
}

#[test]
fn a_causal_chain_ends_at_the_failure() {
    let text = explain_two_sinks(
        "store-memory-leak",
        "fault = [{ on.phase = 'pre-committed', crash.who = 'worker-1' }]",
    );
    assert!(text.contains("checkpoint 1 triggered") && !text.contains("generation 2"), "{text}");
}

#[test]
fn a_wrong_row_in_a_service_is_shown_with_its_query_and_each_answer_once() {
    let text = explain_two_sinks("conflict-ignored", "");
    assert!(text.contains("VIEW known") && text.contains("Plan Sink `t`"), "{text}");
    assert_eq!(text.matches("receives flushed chk1").count(), 1, "{text}");
}

#[test]
fn named_records_are_no_guess_and_unused_views_are_left_out() {
    let text = explain_two_sinks(
        "restore-one-too-far",
        "operation = [{ at = '1s', rebalance.workers = 1 }]",
    );
    assert!(text.contains("INSERT INTO f") && !text.contains("CREATE VIEW"), "{text}");
    assert!(text.contains("Lineage of 2 records") && !text.contains("best guess"), "{text}");
}

/// Runs a line of the shell, and returns its text on one line.
fn one_line(folder: &Folder, line: &str) -> String {
    let output = folder.shell(line);
    assert_eq!(output.code, Some(1), "{output:?}");
    Vec::from_iter(output.out.split_whitespace()).join(" ")
}

#[test]
fn a_wrong_snapshot_of_over_a_thousand_keys_names_one_with_both_values() {
    let folder = Folder::new("thousands-of-keys");
    let scenario = "name = 'words'
        topology = { name = 'word-count', parallelism.count = 1 }
        input = { rate = '1000/s', words = { count = 2000, vocabulary = 3000, skew = 0.0 } }
        checkpoint.interval = '500ms'
        state = { backend = 'remote', cache = 10 }";
    folder.write("job.toml", scenario);
    let text = one_line(&folder, "stormglass explain job.toml --bug changed-rows-dropped");
    assert!(text.contains("\") has nothing in `count`; expected "), "{text}");
}

#[test]
fn a_wrong_key_group_names_a_key_with_both_values() {
    let line = "stormglass explain states --bug ttl-ignored --set 'fault=[]'";
    let text = one_line(&Folder::new("wrong-key-group"), line);
    assert!(text.contains(": key (\"") && text.contains("`; expected "), "{text}");
}

#[test]
fn a_stuck_task_says_what_it_waits_for() {
    let text = explain_words(
        "fetch-awaited-forever",
        "fault = [{ at = '1s', crash = { who = 'broker', down = '1s' } }]",
    );
    assert!(text.contains("waits for the answer to a fetch from p"), "{text}");
    assert!(!text.contains("Causal chain") && !text.contains("count[0] waits"), "{text}");
}

/// Explains a query over a changelog, whose table is wrong because no row is expected.
fn explain_changes(folder: &Folder, query: &str, options: &str) -> String {
    let table = "CREATE TABLE o (id INT, k INT, v INT, PRIMARY KEY (id) NOT ENFORCED)
        WITH ('connector' = 'kafka', 'format' = 'debezium-json')";
    folder.write("job.sql", &format!("{table};\n{query}"));
    folder.write("none.jsonl", "");
    one_line(
        folder,
        &format!("stormglass explain job.sql --set expected-rows.publish=none.jsonl {options}"),
    )
}

#[test]
fn the_first_wrong_changelog_is_named_with_its_records() {
    let folder = Folder::new("wrong-changelog");
    let first = r#"{"op":"c","after":{"id":1,"k":1}}
        {"op":"c","after":{"id":2,"k":1}}"#;
    for (last, expected) in [
        (r#"{"op":"d","before":{"id":3,"k":1}}"#, "-D (id=3, k=1, v=null) retracts a row"),
        (r#"{"op":"c","after":{"id":2,"k":5}}"#, "(id=2, k=5, v=null) remain with the same"),
    ] {
        folder.write("o.jsonl", &format!("{first}\n{last}\n"));
        let text =
            explain_changes(&folder, "SELECT k, COUNT(*) FROM o GROUP BY k", "--input o=o.jsonl");
        assert!(text.contains("first wrong changelog is that from o to the aggregation"), "{text}");
        assert!(text.contains(expected) && !text.contains("p0@0 arrives"), "{text}");
    }
}

#[test]
#[ignore = "slow: many queries"]
fn right_changelogs_are_not_accused_after_restarts() {
    let folder = Folder::new("right-changelogs");
    for query in [
        "SELECT n, COUNT(*) FROM (SELECT k, COUNT(*) n FROM o GROUP BY k) WHERE n > 1 GROUP BY n",
        "SELECT a.id, b.v FROM o a FULL JOIN o b ON a.k = b.id",
        "SELECT * FROM (SELECT *, ROW_NUMBER() OVER (ORDER BY v, id) n FROM o) WHERE n < 4",
        "SELECT id FROM (SELECT *, ROW_NUMBER() OVER (ORDER BY v, id) n FROM o) WHERE n < 4",
        "SELECT id FROM o UNION ALL SELECT MAX(v) FROM o",
        "SELECT id FROM o WHERE k IN (SELECT k FROM o)",
        "SELECT k, v, COUNT(DISTINCT id) FROM o GROUP BY ROLLUP (k, v)",
        "SELECT k FROM o INTERSECT ALL SELECT k FROM o",
    ] {
        let text = explain_changes(&folder, query, "");
        assert!(text.contains("The table of") && !text.contains("wrong changelog"), "{text}");
    }
}
