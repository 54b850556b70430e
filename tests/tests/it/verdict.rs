//! Tests that the verdict reports its checks: whole-input comparisons, late rows, warnings and job
//! errors.

use std::sync::Arc;

use stormglass_api::component::{Outcome, Record, Spout, SpoutContext};
use stormglass_api::operators::window::{COUNT, Window};
use stormglass_api::time::WatermarkStrategy;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::topology::{ReadRecord, WholeInput};
use stormglass_api::value::Value;
use stormglass_format::budget::Name;
use stormglass_format::scenario::Scenario;
use stormglass_inputs::file::InputFile;
use stormglass_scenarios::outcome::results::DeviationCause;
use stormglass_scenarios::outcome::{Cause, CodeFailure, RunOutcome, Why};
use stormglass_scenarios::run::Setup;
use stormglass_sim::time::Span;
use stormglass_sql_operators::bugs::{FIRST_ROW_BY_ARRIVAL, RANK_FORGETS_OTHERS};
use stormglass_studies::planted_bugs::find_engine_bug;
use stormglass_tests::runs::{self, assert_passes, draw, range_from_env};
use stormglass_topologies::Registry;
use stormglass_verdict::checks::{CheckKind, Skipped, Warning};
use stormglass_verdict::finding::Finding;

pub(crate) mod agreement;
mod any_order;
pub(crate) mod assertions;
pub(crate) mod bad_input;
pub(crate) mod decision;
pub(crate) mod fuzz;
mod limits;
pub(crate) mod reference_runs;
pub(crate) mod repeatable;
pub(crate) mod reported;
pub(crate) mod rows;
pub(crate) mod timeouts;

const EXACTLY_ONCE: [&[&str]; 5] = [
    &[],
    &["checkpoint.alignment=unaligned"],
    &["recovery=micro-batches"],
    &["recovery=changelog"],
    &["recovery=active-replication"],
];
const AT_LEAST_ONCE: [&[&str]; 4] = [
    &["guarantee=at-least-once", "checkpoint.mode=at-least-once"],
    &["guarantee=at-least-once", "recovery=stateful-bolts"],
    &["guarantee=at-least-once", "recovery=acking"],
    &["guarantee=at-least-once", "recovery=replay"],
];
const CRASH: &str = "[[fault]]\nat = \"40%..60%\"\ncrash = { who = \"worker\" }";

fn mechanisms() -> impl Iterator<Item = &'static [&'static str]> {
    EXACTLY_ONCE.into_iter().chain(AT_LEAST_ONCE)
}

const LATE_ALLOWED: &str = "allow-hazards=['late-rows']";

/// Sets up a scenario in which every input file has the contents `file`.
fn setup(text: &str, file: &str, settings: &[&str], registry: &Registry, seed: u64) -> Setup {
    let scenario = Scenario::parse_with(text, "verdict.toml", settings);
    let scenario = Arc::new(scenario.unwrap_or_else(|problem| panic!("{problem}")));
    let load = |_: &str| Ok(InputFile::from_text(file.to_string()));
    Setup::new(&scenario, registry, &load, seed).unwrap_or_else(|problem| panic!("{problem}"))
}

/// Sets up a query over these records. `more` is appended to the scenario.
fn query(sql: &str, records: &str, settings: &[&str], more: &str, seed: u64) -> Setup {
    let text = format!(
        "name = \"q\"\ninput = {{ rate = \"20/s\", partitions = 1, csv.file = \"in.csv\" }}\n\
         topology.name = \"q\"\ntopology.sql = \"\"\"{sql}\n\"\"\"\n{more}"
    );
    setup(&text, &format!("record\n{records}"), settings, &Registry::default(), seed)
}

/// Runs a Rust topology over these records.
fn job(topology: fn() -> TopologyBuilder, records: &str, settings: &[&str]) -> RunOutcome {
    let text = "name = \"j\"\ntopology.name = \"j\"\n\
                input = { rate = \"1/s\", partitions = 1, csv.file = \"in.csv\" }";
    let registry = Registry::default().with("j", topology);
    setup(text, &format!("record\n{records}"), settings, &registry, 0).run()
}

fn why_inconclusive(outcome: &RunOutcome) -> &Why {
    &outcome.inconclusive_reason().unwrap_or_else(|| panic!("{:?}", outcome.findings)).why
}

#[test]
fn a_minimum_forgets_the_rows_that_a_stateless_step_deletes() {
    for rows in [
        "SELECT k FROM t WHERE v = 0 EXCEPT ALL SELECT k FROM t WHERE v = 1",
        "SELECT k FROM g JOIN (VALUES (1), (7)) AS u(x) ON c = x",
        "SELECT k FROM g WHERE NOT EXISTS (SELECT x FROM (VALUES (1), (7)) AS u(x) WHERE c > 1)",
    ] {
        let sql = format!(
            "CREATE TABLE t (k INT, v INT);
            CREATE VIEW g AS SELECT k, COUNT(*) AS c FROM t GROUP BY k;
            SELECT MIN(k) FROM ({rows})"
        );
        assert_passes(&query(&sql, "2,0\n1,0\n1,1", &[], "", 0).run());
    }
}

#[test]
fn a_wrong_table_is_found_under_every_mechanism() {
    let sql = "CREATE TABLE t (k INT);
        SELECT * FROM (SELECT k, COUNT(*) AS n FROM t GROUP BY k) ORDER BY n, k LIMIT 1";
    for settings in mechanisms() {
        let mut setup = query(sql, "1\n2\n3\n1\n", settings, "", 0);
        let clean = setup.clone().run();
        assert_passes(&clean);
        assert!(clean.checked(CheckKind::WholeInput), "{settings:?}: {:?}", clean.checks);
        setup.bugs.push(RANK_FORGETS_OTHERS);
        let outcome = setup.run();
        let found =
            Vec::from_iter(outcome.violations().iter().map(|violation| violation.finding.name()));
        let differs = found.contains(&"operator-differs") && found.contains(&"table-differs");
        assert!(differs, "{settings:?}: {:?}", outcome.findings);
    }
}

#[test]
fn after_repeated_records_the_control_run_checks_the_plan() {
    let records: String = (0..100).map(|n| format!("{}\n", n % 7)).collect();
    for settings in AT_LEAST_ONCE {
        let run = |select: &str| {
            let sql = format!("CREATE TABLE t (k INT); {select}");
            let settings = [settings, &["allow-hazards=['lost-state']"]].concat();
            let outcome = query(&sql, &records, &settings, CRASH, 1).run();
            assert_passes(&outcome);
            outcome
        };
        assert!(run("SELECT k + 1 FROM t").checked(CheckKind::WholeInput), "{settings:?}");
        let counts = run("SELECT k, COUNT(*) FROM t GROUP BY k");
        for deviation in &counts.results[0].deviations {
            assert_eq!(deviation.cause, DeviationCause::InexactProcessing);
            assert!(counts.checked(CheckKind::Plan), "{settings:?}");
        }
    }
}

/// The bug omits records from a replay, although every operator step is correct.
#[test]
fn replays_excuse_no_row_that_a_bug_has_lost() {
    let sql = "CREATE TABLE t (k INT); SELECT k, COUNT(*) FROM t GROUP BY k";
    let records: String = (0..400).map(|n| format!("{}\n", n / 2)).collect();
    let settings = ["guarantee=at-least-once", "recovery=stateful-bolts"];
    let mut setup = query(sql, &records, &settings, CRASH, 0);
    assert_passes(&setup.clone().run());
    setup.bugs.push(find_engine_bug("offsets-ahead-of-acks").unwrap());
    let outcome = setup.run();
    let causes = Vec::from_iter(outcome.results[0].deviations.iter().map(|rows| &rows.cause));
    assert_eq!(causes, [&DeviationCause::InexactProcessing, &DeviationCause::Unexplained]);
    let mut findings = outcome.violations().iter().map(|violation| &violation.finding);
    assert!(findings.any(|finding| matches!(finding, Finding::TableDiffers { .. })));
}

/// The queue drops the first 60 records.
#[test]
fn timed_rows_beside_removed_records_are_required() {
    let sql = "CREATE TABLE t (k INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts);
        SELECT k, ts FROM t ORDER BY ts";
    let record = |n: u32| format!("{n},2026-01-01 00:{:02}:{:02}\n", n / 60, n % 60);
    let records: String = (0..100).map(record).collect();
    let queue: &[&str] = &[
        "services.broker.kind=rabbitmq",
        "services.broker.queue.max-length=40",
        "input.rate=10k/s",
        "allow-hazards=['dead-letters=60']",
    ];
    let settings = [queue, &["recovery=acking", "guarantee=at-least-once"]].concat();
    let outcome = query(sql, &records, &settings, "", 0).run();
    assert_passes(&outcome);
    assert_eq!((outcome.results[0].cells, outcome.results[0].open_cells), (200, 120));
}

#[test]
fn a_query_without_a_reference_answer_is_inconclusive() {
    let sql = "CREATE TABLE t (k INT);
        SELECT k, part FROM t, UNNEST(SPLIT(UUID(), '-')) AS u (part)";
    for settings in mechanisms() {
        let outcome = query(sql, "1\n", settings, "", 0).run();
        assert!(matches!(why_inconclusive(&outcome), Why::Unaudited { .. }), "{settings:?}");
    }
}

#[test]
fn changes_from_a_shared_queue_are_compared() {
    let text = r#"
        name = "q"
        recovery = "stateful-bolts"
        guarantee = "at-least-once"
        services.broker.kind = "rabbitmq"
        topics.changes = { rate = "20/s", rows.count = 30 }
        topics.untimed = { rate = "20/s", rows.count = 5 }
        topology.script = "q"
        scripts.q = """
        CREATE TABLE changes (k INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
          WITH ('connector' = 'kafka', 'format' = 'canal-json');
        CREATE TABLE untimed (k INT) WITH ('connector' = 'kafka', 'format' = 'csv');
        CREATE TABLE o (k INT) WITH ('connector' = 'print');
        INSERT INTO o SELECT k FROM changes UNION ALL SELECT k FROM untimed;
        """
    "#;
    let outcome = setup(text, "", &[], &Registry::default(), 0).run();
    assert_passes(&outcome);
    assert!(outcome.checked(CheckKind::WholeInput), "{:?}", outcome.checks);
}

#[test]
fn a_result_that_depends_on_the_order_of_arrival_is_compared() {
    let sql = "CREATE TABLE t (k INT, v INT); SELECT k, LAST_VALUE(v) FROM t GROUP BY k";
    let outcome = query(sql, "1,1\n1,2\n", &[], "", 0).run();
    assert_passes(&outcome);
    assert_eq!((outcome.results[0].cells, &outcome.results[0].deviations[..]), (2, &[][..]));
}

#[test]
fn a_late_row_is_listed_under_every_mechanism() {
    let text = include_str!("../../cases/sql-late-rows.toml");
    let file = include_str!("../../cases/sql-late-rows.csv");
    for settings in mechanisms() {
        let outcome = setup(text, file, settings, &Registry::default(), 0).run();
        assert_passes(&outcome);
        assert!(outcome.checked(CheckKind::WholeInput), "{settings:?}: {:?}", outcome.checks);
        let late: Vec<_> = outcome.late.iter().map(|late| (&*late.record, late.dropped)).collect();
        assert_eq!((outcome.flow.late, &late[..]), (1, &[("p0@2", true)][..]), "{settings:?}");
    }
}

const TIMED_TABLES: &str = "
    CREATE TABLE a (k INT, v INT, t TIMESTAMP(3), WATERMARK FOR t AS t - INTERVAL '1' SECOND);
    CREATE TABLE b (k INT, v INT, t TIMESTAMP(3), WATERMARK FOR t AS t - INTERVAL '1' SECOND);
    CREATE TABLE r (k INT, v INT, t TIMESTAMP(3), WATERMARK FOR t AS t,
        PRIMARY KEY (k) NOT ENFORCED) WITH ('changelog-mode' = 'upsert');
    CREATE VIEW wa AS SELECT * FROM TABLE(TUMBLE(TABLE a, DESCRIPTOR(t), INTERVAL '2' SECOND));
    CREATE VIEW wb AS SELECT * FROM TABLE(TUMBLE(TABLE b, DESCRIPTOR(t), INTERVAL '2' SECOND));";

/// One query for each operator that handles late rows.
const TIMED_QUERIES: [&str; 15] = [
    "SELECT k, window_end, SUM(v) FROM wa GROUP BY k, window_start, window_end",
    "SELECT window_end, COUNT(*) FROM TABLE(HOP(TABLE a, DESCRIPTOR(t), INTERVAL '1' SECOND,
        INTERVAL '3' SECOND)) GROUP BY window_start, window_end",
    "SELECT k, window_start, window_end, SUM(v) FROM TABLE(SESSION(TABLE a PARTITION BY k,
        DESCRIPTOR(t), INTERVAL '2' SECOND)) GROUP BY k, window_start, window_end",
    "SELECT k, v, SUM(v) OVER (PARTITION BY k ORDER BY t) FROM a",
    "SELECT v, t FROM a ORDER BY t",
    "SELECT v FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY MOD(v, 40) ORDER BY t) AS n FROM a)
        WHERE n = 1",
    "SELECT v FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY window_start, window_end
        ORDER BY v DESC) AS n FROM wa) WHERE n <= 2",
    "SELECT x.v, y.v FROM wa x FULL JOIN wb y
        ON x.k + 1 = y.k AND x.window_start = y.window_start AND x.window_end = y.window_end",
    "SELECT a.v, b.v FROM a JOIN b
        ON a.k = b.k AND b.t BETWEEN a.t - INTERVAL '2' SECOND AND a.t + INTERVAL '1' SECOND",
    "SELECT a.v, b.v FROM a FULL JOIN b
        ON a.k = b.k AND b.t BETWEEN a.t AND a.t + INTERVAL '1' SECOND",
    "SELECT a.k, COUNT(*), SUM(b.v) FROM a LEFT JOIN b
        ON a.k = b.k AND b.t BETWEEN a.t - INTERVAL '3' SECOND AND a.t GROUP BY a.k",
    "SELECT a.v, r.v FROM a JOIN r FOR SYSTEM_TIME AS OF a.t ON a.k = r.k",
    "SELECT a.v, r.v FROM a LEFT JOIN r FOR SYSTEM_TIME AS OF a.t ON a.k = r.k",
    "SELECT COUNT(*) FROM wa GROUP BY window_start, window_end
        UNION ALL SELECT COUNT(*) FROM wa GROUP BY window_start, window_end",
    "SELECT v, SUM(v) OVER (PARTITION BY k ORDER BY t ROWS BETWEEN 2 PRECEDING AND CURRENT ROW)
        FROM a",
];

/// Generates records of the three tables, a fifth of them up to 8 s out of order. All times are
/// distinct.
fn disordered(seed: u64) -> String {
    let record = |n: u64| {
        let draw = |name, bound| draw(name, seed << 16 | n, bound);
        let table = ["a", "a", "b", "r,+U"][draw("table", 4) as usize];
        let age = if draw("late", 5) == 0 { draw("age", 40) } else { 0 };
        let time = (n + 40 - age) * 200 + n;
        let (k, seconds, millis) = (draw("key", 3), time / 1_000, time % 1_000);
        format!("{table},{k},{n},2026-01-01 00:00:{seconds:02}.{millis:03}\n")
    };
    (0..160).map(record).collect()
}

#[test]
fn sessions_with_retractions_are_compared() {
    const SQL: &str = "
        CREATE TABLE a (k INT, v INT, t TIMESTAMP(3), WATERMARK FOR t AS t - INTERVAL '1' HOUR)
            WITH ('changelog-mode' = 'all');
        CREATE VIEW b AS SELECT * FROM a WHERE v > 0;
        SELECT k, window_start, window_end, SUM(v) FROM TABLE(SESSION(TABLE b PARTITION BY k,
            DESCRIPTOR(t), INTERVAL '5' SECOND)) GROUP BY k, window_start, window_end";
    // Key 1 has sessions with rows at 10 s and 12 s, and at 20 s.
    for (key, value, second) in
        [(1, 1, 11), (1, 1, 40), (2, 1, 16), (1, 0, 16), (1, 1, 16), (1, 1, 22)]
    {
        let kept = [10, 12, 20].map(|at| format!("+I,1,1,2026-01-01 00:00:{at}\n")).concat();
        let row = format!("{key},{value},2026-01-01 00:00:{second}");
        let outcome = query(SQL, &format!("{kept}+I,{row}\n-D,{row}\n"), &[], "", 1).run();
        assert_passes(&outcome);
        assert!(outcome.checked(CheckKind::WholeInput), "{row}");
    }
}

/// `LATE_ROWS=100` tries more inputs.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_late_rows_explain_their_differences() {
    for seed in range_from_env("LATE_ROWS", 0..2) {
        for (number, select) in (seed as usize..).zip(TIMED_QUERIES) {
            let (sql, settings) =
                (format!("{TIMED_TABLES}{select}"), EXACTLY_ONCE[number % EXACTLY_ONCE.len()]);
            let settings = [settings, &[LATE_ALLOWED]].concat();
            let outcome = query(&sql, &disordered(seed), &settings, CRASH, seed).run();
            let case = format!("seed {seed}, {settings:?}: {select}");
            assert_eq!(outcome.violations(), [], "{case}");
            assert!(outcome.checked(CheckKind::WholeInput), "{case}: {:?}", outcome.checks);
            assert!(
                seed >= 2 || (1..40).contains(&outcome.flow.late),
                "{case}: {:?}",
                outcome.late
            );
        }
    }
}

#[test]
fn a_late_row_hides_no_wrong_result() {
    let sql =
        "CREATE TABLE t (k INT, v INT, t TIMESTAMP(3), WATERMARK FOR t AS t - INTERVAL '5' SECOND);
        SELECT v FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY t) AS n FROM t)
        WHERE n = 1";
    let at = |(k, second): (u32, u32)| format!("{k},{second},2026-01-01 00:00:{second}\n");
    let records = [(1, 22), (1, 21), (2, 40), (3, 10), (2, 41)].map(at).concat();
    let mut setup = query(sql, &records, &["input.rate=1/s", "recovery=changelog"], "", 0);
    setup.bugs.push(FIRST_ROW_BY_ARRIVAL);
    let outcome = setup.run();
    assert_eq!(outcome.flow.late, 1);
    let found =
        Vec::from_iter(outcome.violations().iter().map(|violation| violation.finding.name()));
    assert_eq!(found, ["operator-differs", "table-differs"]);
}

#[test]
fn a_watermark_that_stands_still_is_named() {
    let text = include_str!("../../cases/stuck-watermark.toml");
    let file = include_str!("../../cases/stuck-watermark.csv");
    for settings in mechanisms() {
        let outcome = setup(text, file, settings, &Registry::default(), 0).run();
        assert_passes(&outcome);
        assert!(outcome.results[0].open_cells > 0);
        let [Warning::NothingPublished { .. }, Warning::WatermarkStands { spout, newest, .. }] =
            &outcome.warnings[..]
        else {
            panic!("{settings:?}: {:?}", outcome.warnings)
        };
        assert_eq!((&*spout.0, newest), ("rates", &Some(Name("2026-01-01 00:00:00.000".into()))));
    }
}

/// Emits the number in a record as its event time, or null if the record is not a number.
#[derive(Clone, Debug)]
struct Times;

impl Spout for Times {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["page", "time"]);
    }
    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome {
        out.emit(&["home".into(), record.text.parse().map_or(Value::Null, Value::Int)]);
        Ok(())
    }
}

fn views() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("views");
    builder.spout("times", Times, 2).watermarks("time", WatermarkStrategy::bounded(Span::ZERO));
    let views = Window::tumbling(Span::secs(5)).aggregate(&["page"], "time", ("views", COUNT));
    builder.bolt("views", views, 1).fields("times", &["page"]);
    builder.sink("publish", 1).shuffle("views");
    builder
}

#[test]
fn a_partition_that_held_the_watermark_for_long_is_named() {
    let records = |second: fn(u64) -> u64| -> String {
        (0..30).map(|n| format!("{}\n{}\n", n * 2_000, second(n))).collect()
    };
    assert_eq!(job(views, &records(|n| n * 2_000), &["input.partitions=2"]).warnings, []);
    let outcome = job(views, &records(|_| 7), &["input.partitions=2"]);
    let [Warning::WatermarkStood { partition: 1, time, .. }] = &outcome.warnings[..] else {
        panic!("{:?}", outcome.warnings)
    };
    assert!(*time > Span::secs(20), "{time}");
}

#[test]
fn a_record_that_cannot_be_used_ends_the_run_at_once() {
    let plain = "CREATE TABLE t (k INT); SELECT 6 / k FROM t";
    let timed = "CREATE TABLE t (k INT, t TIMESTAMP(3), WATERMARK FOR t AS t);
        SELECT k, t FROM t ORDER BY t";
    for settings in mechanisms() {
        let sql = |sql, records| query(sql, records, settings, "", 0).run();
        let table = [
            (sql(plain, "1\n0\n3\n"), "0", "zero"),
            (sql(timed, "1,2026-01-01 00:00:00\n2,\n"), "2,", "no event time"),
            (job(views, "1\nnever\n", settings), "never", "no event time"),
        ];
        for (outcome, record, reason) in table {
            let Some(CodeFailure { record: Some((root, text)), error, .. }) =
                outcome.code_failure()
            else {
                panic!("{settings:?}: {:?}", outcome.findings)
            };
            assert_eq!(root.offset(), 1);
            assert!(text.0 == record && error.0.contains(reason), "{text}: {error}");
            assert_eq!(outcome.errors[0].times, 1, "{settings:?}");
        }
    }
}

#[test]
fn an_error_that_needs_state_is_reported_as_it_is() {
    let sql = "CREATE TABLE t (k INT, t TIMESTAMP(3), WATERMARK FOR t AS t);
        SELECT 1 / (COUNT(*) - 2) FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(t), INTERVAL '1' HOUR))
        GROUP BY window_start, window_end";
    let records = "1,2026-01-01 00:00:00\n2,2026-01-01 00:00:01\n";
    for settings in EXACTLY_ONCE {
        let outcome = query(sql, records, settings, "", 0).run();
        let Some(CodeFailure { record: None, error, .. }) = outcome.code_failure() else {
            panic!("{:?}", outcome.findings)
        };
        assert!(error.0.contains("zero"), "{error}");
        assert_eq!(
            outcome.inconclusive_reason().map(|reason| reason.cause),
            Some(Cause::JobFailed)
        );
        assert!(outcome.errors.iter().map(|error| error.times).sum::<u64>() <= 4, "{settings:?}");
    }
}

/// Whole-input check that passes, differs, abstains or panics, as selected by the first record.
#[derive(Debug)]
struct ScriptedCheck;

impl WholeInput for ScriptedCheck {
    fn change<'a>(&self, output: &'a [Value]) -> (i64, &'a [Value]) {
        (1, &output[1..])
    }
    fn has_checksum(&self) -> bool {
        true
    }
    fn rows(&self, input: &[ReadRecord<'_>]) -> Option<Vec<Vec<Value>>> {
        match input[0].record.text.as_str() {
            "1" => Some(vec![vec![1.into()]]),
            "2" => Some(Vec::new()),
            "3" => None,
            _ => panic!("the books do not balance"),
        }
    }
}

fn audited() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("audited");
    builder.spout("times", Times, 1);
    builder.sink("archive", 1).shuffle("times");
    builder.sink("publish", 1).shuffle("times").key(&["time"]);
    builder.whole_input(Arc::new(ScriptedCheck));
    builder
}

#[test]
fn a_large_run_finds_the_rows_behind_a_wrong_checksum() {
    let outcome = job(audited, &"1\n".repeat(10_000), &["input.rate=5k/s"]);
    let finding = &outcome.violations()[0].finding;
    assert!(
        matches!(finding, Finding::TableDiffers { rows: 1, example, .. } if !example.0.is_empty()),
        "{finding:?}"
    );
}

#[test]
fn a_check_of_the_user_passes_differs_abstains_or_panics() {
    let idempotent: &[&str] = &["topology.sinks.publish=idempotent"];
    for settings in mechanisms().chain([idempotent]) {
        let [passes, differs, abstains, panics] =
            ["1", "2", "3", "4"].map(|record| job(audited, record, settings));
        assert_passes(&passes);
        assert!(passes.checked(CheckKind::WholeInput), "{settings:?}");
        assert_eq!(passes.skipped(CheckKind::WholeInput), Some(&Skipped::NoReference));
        assert_eq!(differs.violations()[0].finding.name(), "table-differs");
        assert_passes(&abstains);
        assert!(!abstains.checked(CheckKind::WholeInput));
        let Finding::CheckPanicked { message, .. } = &panics.violations()[0].finding else {
            panic!("{:?}", panics.findings)
        };
        assert_eq!(message.0, "the books do not balance");
    }
}

#[test]
fn a_run_that_passes_says_whether_its_planted_bug_was_reached() {
    let mut setup = query("CREATE TABLE t (k INT); SELECT k FROM t", "1\n", &[], "", 0);
    setup.bugs.push(RANK_FORGETS_OTHERS);
    let bug = Name("rank-forgets-others".into());
    assert_eq!(setup.run().warnings, [Warning::BugNotReached { bug }]);
}

#[test]
fn expected_rows_are_among_the_checks() {
    let text = "name = \"j\"\ntopology.name = \"word-count\"\n\
                expected-rows.publish = \"none.jsonl\"\n\
                input = { rate = \"100/s\", words.count = 300 }\n";
    let run = |more: &str, settings| {
        setup(&format!("{text}{more}"), "", settings, &Registry::default(), 0).run()
    };
    let differs = run("", &[]);
    assert!(differs.checked(CheckKind::ExpectedRows) && !differs.violations().is_empty());
    let repeats = run(CRASH, AT_LEAST_ONCE[2]);
    assert_passes(&repeats);
    assert!(matches!(repeats.uncompared(), Some(Skipped::EffectsRepeated { .. })));
}

#[test]
fn without_event_time_in_checkpoints_only_late_rows_change_the_result() {
    let sql = format!("{TIMED_TABLES}{}", TIMED_QUERIES[14]);
    let run = |records: &str| {
        query(&sql, records, &["checkpoint.event-time=false", LATE_ALLOWED], CRASH, 0).run()
    };
    let in_order: String = (10..60).map(|n| format!("a,1,{n},2026-01-01 00:00:{n}\n")).collect();
    let (ordered, late) = (run(&in_order), run(&disordered(0)));
    [&ordered, &late].into_iter().for_each(assert_passes);
    assert_eq!(ordered.results[0].deviations, []);
    assert_eq!(late.results[0].deviations[0].cause, DeviationCause::LateRows);
}

/// Regression: a bolt that had lost the last watermark of a finished source published none of its
/// windows.
#[test]
fn a_changelog_cannot_do_without_event_time() {
    let settings = ["recovery=changelog", "checkpoint.event-time=false"];
    let problem = stormglass_scenarios::catalog::load("word-count", &settings).unwrap_err();
    assert!(problem.to_string().contains("would never close"), "{problem}");
}

#[test]
fn a_submitted_topology_has_its_warnings_and_results_listed() {
    let host = "name = \"host\"\ntopology.name = \"word-count\"\n\
                input = { rate = \"100/s\", words.count = 300 }\n\
                [[submit]]\nat = \"10%\"\nscenario = \"stuck.toml\"";
    let scenario = Arc::new(Scenario::parse(host, "host.toml").unwrap());
    let load = |name: &str| match name.ends_with(".toml") {
        true => Ok(InputFile::from_text(include_str!("../../cases/stuck-watermark.toml"))),
        false => Ok(InputFile::from_text(include_str!("../../cases/stuck-watermark.csv"))),
    };
    let outcome = Setup::new(&scenario, &Registry::default(), &load, 0).unwrap().run();
    assert!(outcome.results[0].open_cells > 0);
    let sink = Name("stuck-watermark/publish".into());
    assert_eq!(outcome.warnings[0], Warning::NothingPublished { sink, records: 2 });
}

#[test]
fn a_stall_is_found_in_the_quiet_time_before_a_later_fault() {
    let settings = [
        "input.words.count=400",
        "input.rate=2/s",
        "cluster.coordinators=3",
        "fault=[{ at = '20%', crash = { who = 'leader', down = '1s' } }, \
                { at = '80%', crash.who = 'worker' }]",
    ];
    let mut setup = runs::setup(&runs::scenario("word-count", &settings), 0);
    setup.bugs.push(find_engine_bug("raft-vote-kept").unwrap());
    let outcome = setup.run();
    assert!(
        outcome.violations().iter().any(|violation| violation.invariant().name() == "progress")
    );
    assert_eq!(outcome.faults[1].at, None);
}

#[test]
fn the_definition_of_a_query_resolves_names_and_fits_strings_as_the_job_does() {
    for sql in [
        "SELECT id FROM t WHERE k IN (SELECT k FROM t ORDER BY id DESC, k LIMIT 1)",
        "SELECT k FROM t v WHERE k IN (SELECT k FROM UNNEST(ARRAY[10]) AS k)",
        "CREATE TABLE o (s VARCHAR(1)); INSERT INTO o SELECT s FROM t",
    ] {
        let sql = format!("CREATE TABLE t (id INT, k INT, s STRING); {sql}");
        assert_passes(&query(&sql, "1,10,ab\n2,20,c\n", &[], "", 0).run());
    }
}
