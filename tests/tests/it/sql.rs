//! SQL queries as topologies, under faults.

use std::sync::Arc;

use serde_json::{Value as Json, json};
use stormglass_api::component::csv::RecordLayout;
use stormglass_api::operators::changes::ToUpsert;
use stormglass_api::test_driver::TopologyHarness;
use stormglass_api::topology::ComponentKind;
use stormglass_api::value::Value;
use stormglass_format::budget::Name;
use stormglass_format::scenario::Scenario;
use stormglass_inputs::file::InputFile;
use stormglass_reference_sql::with_reference;
use stormglass_scenarios::outcome::rows::RowRecording;
use stormglass_scenarios::run::Setup;
use stormglass_sql_plan::SqlPlan;
use stormglass_tests::runs::{assert_passes, scenario};
use stormglass_topologies::Registry;
use stormglass_verdict::checks::Warning;

pub(crate) mod answers;
pub(crate) mod planted_bugs;
pub(crate) mod sqlite;
pub(crate) mod watermarks;

/// The NEXMark tables, as used for the Flink recording.
const TABLES: &str = "
    CREATE TABLE person (p_id INT, p_name STRING, p_city STRING, p_state STRING,
        p_time TIMESTAMP(3), WATERMARK FOR p_time AS p_time - INTERVAL '4' SECOND);
    CREATE TABLE auction (a_id INT, a_item STRING, a_first INT, a_reserve INT,
        a_time TIMESTAMP(3), a_expires TIMESTAMP(3), a_seller INT, a_category INT,
        WATERMARK FOR a_time AS a_time - INTERVAL '4' SECOND);
    CREATE TABLE bid (b_auction INT, b_bidder INT, b_price BIGINT, b_channel STRING, b_url STRING,
        b_time TIMESTAMP(3), b_extra STRING,
        WATERMARK FOR b_time AS b_time - INTERVAL '4' SECOND)";

fn golden(text: &str) -> Json {
    serde_json::from_str(text).expect("it is JSON")
}

/// Returns the recorded events as lines of a file.
fn events() -> String {
    let all = golden(include_str!("../../golden/flink/nexmark-events.json"));
    let mut lines = "table, then its columns".to_string();
    for event in all["events"].as_array().into_iter().flatten() {
        let fields = event.as_array().into_iter().flatten();
        let fields: Vec<String> =
            fields.map(|field| field.as_str().map_or(field.to_string(), str::to_string)).collect();
        lines += "\n";
        lines += &fields.join(",");
    }
    lines
}

fn to_json(value: &Value) -> Json {
    match value {
        Value::Int(number) => json!(number),
        Value::Str(text) => json!(text.as_str()),
        _ => Json::Null,
    }
}

/// Injects 21 faults within 18 s into NEXMark queries: a join with an average of maxima, nested
/// rankings, and windows. The final tables must equal Flink's recorded ones.
#[test]
fn nexmark_survives_many_faults() {
    let recorded = golden(include_str!("../../golden/flink/sql.json"));
    let file = events();
    for (seed, name) in (1..).zip(["nexmark-q04", "nexmark-q06", "nexmark-q08"]) {
        let mut cases = recorded.as_array().into_iter().flatten();
        let case = cases.find(|case| case["case"] == name).expect("it is recorded");
        let query = case["query"].as_str().unwrap_or_default();
        let settings = [
            format!("topology.sql={}", TABLES.replace('\n', " ")),
            format!("topology.query={query}"),
            "input.csv.file=nexmark.csv".to_string(),
            "input.rate=100/s".to_string(),
            "input.partitions=3".to_string(),
        ];
        let settings: Vec<&str> = settings.iter().map(String::as_str).collect();
        let load = |_: &str| Ok(InputFile::from_text(file.clone()));
        let setup = Setup::new(&scenario("storm", &settings), &Registry::default(), &load, seed);
        let setup = setup.unwrap_or_else(|problem| panic!("{problem}"));
        let outcome = setup.recording(|record| record.rows = RowRecording::All).run();
        let table = outcome.rows_of("publish").expect("there is a sink").table();
        let mut rows: Vec<Json> =
            table.iter().map(|row| row.values.iter().map(to_json).collect()).collect();
        rows.sort_by_cached_key(Json::to_string);
        assert_passes(&outcome);
        assert_eq!(json!(rows), case["result"], "{query}");
    }
}

/// A query's changes can be converted for a compacted topic, which keeps the latest row of each
/// key.
#[test]
fn a_query_gives_an_upsert_stream() {
    let query = "CREATE TABLE words (word STRING);
                 SELECT word, COUNT(*) AS n FROM words GROUP BY word";
    let mut builder = SqlPlan::read(query).unwrap().plan("counts").map(with_reference).unwrap();
    let upserts = ToUpsert::new(&["word"], &["n"]);
    builder.bolt("upserts", upserts, 1).fields("group", &["word"]);
    builder.sink("rows", 1).fields("upserts", &["word"]);
    let mut topology = TopologyHarness::new(&builder.build().unwrap());
    for word in ["sea", "storm", "sea"] {
        topology.record("words", word).unwrap();
    }
    let (changes, rows): (Vec<_>, Vec<_>) =
        topology.take_published().into_iter().partition(|output| output.len() == 3);
    assert_eq!(format!("{:?}", changes.last()), r#"Some(["+U", "sea", 2])"#);
    assert_eq!(
        format!("{rows:?}"),
        r#"[["sea", 1], ["storm", 1], ["sea", null], ["sea", 2]]"#,
        "an update is a deletion and the new row"
    );
}

/// Groups come and go, so that rows are deleted. The other queries have no upsert key.
#[test]
fn a_keyed_sink_holds_the_result_of_a_query() {
    const GROUPS: &str = "SELECT word, COUNT(*) AS n FROM t GROUP BY word HAVING COUNT(*) % 2 = 1";
    const JOB: &str = r#"
        name = "odd"
        topology = { name = "odd", sql = "CREATE TABLE t (word STRING)" }
        input = { rate = "100/s", words = { count = 200, vocabulary = 12 } }
        checkpoint.interval = "300ms"
        fault = [
            { at = "50%", crash = { who = "worker-of:group" } },
            { at = "80%", crash = { who = "sink-system", down = "200ms" } },
        ]
    "#;
    let table = |query: &str, target: &str| {
        let query = format!("topology.query='{query}'");
        let settings: Vec<&str> = target.split(' ').chain([query.as_str()]).collect();
        let scenario = Scenario::parse_with(JOB, "odd.toml", &settings).unwrap();
        let setup = stormglass_tests::runs::setup(&scenario.into(), 1);
        let outcome = setup.recording(|record| record.rows = RowRecording::All).run();
        assert_passes(&outcome);
        outcome.rows[0].table()
    };
    for query in [GROUPS, &format!("SELECT n % 4 FROM ({GROUPS})"), "SELECT COUNT(*) FROM t"] {
        let mut expected = table(query, "topology.sinks.publish=transactional");
        expected.dedup();
        assert!((1..12).contains(&expected.len()));
        for target in [
            "services.sink-system.kind=kafka",
            "services.sink-system.kind=postgres",
            "services.table={kind='cassandra',nodes=3}",
        ] {
            let keyed = table(query, &format!("topology.sinks.publish=idempotent {target}"));
            assert_eq!(keyed, expected, "{query} with {target}");
        }
    }
}

/// Returns the kinds of the changes that a keyed sink gets for these records of table `t`.
fn keyed_changes(sql: &str, records: &[&str]) -> String {
    let builder = SqlPlan::read(sql).unwrap().plan_upserts("keyed").map(with_reference).unwrap();
    let mut topology = TopologyHarness::new(&builder.build().unwrap());
    for &record in records {
        topology.record("t", record).unwrap();
    }
    let outputs = topology.take_published();
    outputs.iter().map(|output| output[0].as_str().unwrap()).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_keyed_sink_gets_no_deletion_for_an_update() {
    let changes = |query: &str| {
        let table = "CREATE TABLE t (k INT, v INT) WITH ('changelog-mode' = 'all')";
        keyed_changes(&format!("{table}; {query}"), &["+I,1,5", "+I,1,6", "-D,1,5", "-D,1,6"])
    };
    let sums = "SELECT k, SUM(v) FROM t GROUP BY k";
    assert_eq!(changes(sums), "+I +U +U -D");
    assert_eq!(changes(&format!("{sums} HAVING k > 0")), "+I +U +U -D");
    assert_eq!(changes(&format!("{sums} HAVING SUM(v) < 10")), "+I -D +U -D");
}

#[test]
fn a_keyed_sink_loses_the_old_key_of_a_change_event() {
    let sql = "CREATE TABLE t (k INT PRIMARY KEY, v INT) WITH ('format' = 'debezium-json');
               SELECT * FROM t";
    let events = [
        r#"{"op":"c","after":{"k":1,"v":1}}"#,
        r#"{"op":"u","before":{"k":1,"v":1},"after":{"k":1,"v":2}}"#,
        r#"{"op":"u","before":{"k":1,"v":2},"after":{"k":2,"v":2}}"#,
    ];
    assert_eq!(keyed_changes(sql, &events), "+I +U -D +I");
    // Recorded from Flink in `debezium-filter-writes-a-tombstone-between`.
    assert_eq!(keyed_changes(&format!("{sql} WHERE v > 0"), &events[..2]), "+I -D +U");
}

#[test]
fn the_csv_format_finds_its_columns_by_the_header() {
    let sql = "CREATE TABLE t (a INT, b INT) WITH ('format' = 'csv'); SELECT * FROM t";
    let topology =
        SqlPlan::read(sql).unwrap().plan("t").map(with_reference).unwrap().build().unwrap();
    let ComponentKind::Spout(spout) = &topology.find("t").unwrap().kind else { panic!() };
    assert_eq!(spout.record_layout(), Some(RecordLayout::Columns(vec!["a".into(), "b".into()])));
}

/// Sets up a query in a scenario whose input is this file of JSON lines. `more` is its fifth line.
fn over_json(sql: &str, lines: &str, more: &str) -> Result<Setup, String> {
    let text = format!(
        "name = 'q'\ninput = {{ rate = '20/s', partitions = 1, jsonl.file = 'in.jsonl' }}\n\
         topology.name = 'q'\ntopology.sql = \"\"\"{sql}\"\"\"\n{more}"
    );
    let scenario = Scenario::parse_with(&text, "q.toml", &[] as &[&str]);
    let load = |_: &str| Ok(InputFile::from_text(lines.to_string()));
    let setup = scenario
        .and_then(|scenario| Setup::new(&Arc::new(scenario), &Registry::default(), &load, 1));
    setup.map_err(|problem| problem.to_string())
}

#[test]
fn a_column_that_records_have_only_in_another_case_is_reported_once() {
    let warnings = |lines: &[&str]| {
        let sql = "CREATE TABLE t (k INT, v INT, w INT); SELECT k, v FROM t";
        over_json(sql, &lines.join("\n"), "").unwrap().run().warnings
    };
    let [table, column, place] = ["t", "v", "in.jsonl"].map(|name| Name(name.into()));
    let lines = [r#"{"k":1}"#, r#"{"k":2,"V":1}"#, r#"{"K":3,"V":1}"#, r#"{"v":1}"#];
    let cause = "there is no field `v`, and names are case-sensitive; did you mean `V`?";
    let cause = stormglass_verdict::finding::UserText(cause.into());
    assert_eq!(warnings(&lines[..3]), [Warning::EmptyColumn { table, column, place, cause }]);
    assert!(warnings(&lines).is_empty());
}

#[test]
fn a_forgotten_or_misspelt_topic_is_explained_in_terms_of_sql() {
    let error = |options: &str| {
        let sql = format!("CREATE TABLE u (k INT) {options}; SELECT * FROM u");
        over_json(&sql, "{}", "topics.users = { rate = '1/s', words.count = 1 }").unwrap_err()
    };
    let (forgotten, misspelt) = (error(""), error("WITH ('topic' = 'user')"));
    assert!(forgotten.contains("add WITH ('topic' = 'users')"), "{forgotten}");
    assert!(misspelt.starts_with("q.toml:4:"), "{misspelt}");
    assert!(misspelt.ends_with("did you mean `users`?"), "{misspelt}");
}
