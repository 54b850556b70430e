//! Tests of a job's published rows: `--rows`, expected rows and `explain --query`.

use serde_json::{Value, json};

use crate::executable::Folder;

const SHOP: &str = r#"
name = "shop"
input = { rate = "2/s", partitions = 1, csv = { file = "sales.csv" } }
checkpoint.interval = "500ms"

[topology]
name = "shop"
sql = "CREATE TABLE sales (shop STRING, price DECIMAL(6, 2), sold TIMESTAMP(3))"
query = "SELECT shop, SUM(price) AS revenue, MAX(sold) AS latest FROM sales GROUP BY shop"

[[fault]]
at = "1700ms"
crash = { who = "worker-of:group" }
"#;

const SALES: &str = "shop,price,sold
metz,9.50,2024-03-01 10:00:00
lyon,,2024-03-01 10:00:01
metz,1.00,2024-03-01 10:00:02.5
nice,2.25,2024-03-01 10:00:03
nice,1.00,2024-03-01 10:00:04
";

const TABLE: &str = r#"
{"sink":"publish","row":{"shop":"lyon","revenue":null,"latest":"2024-03-01 10:00:01.000"}}
{"sink":"publish","row":{"shop":"metz","revenue":10.50,"latest":"2024-03-01 10:00:02.500"}}
{"sink":"publish","row":{"shop":"nice","revenue":3.25,"latest":"2024-03-01 10:00:04.000"}}
"#;

const EXPECT: [&str; 2] = ["--set", "expected-rows.publish=expected.jsonl"];

fn shop(test: &str) -> Folder {
    let folder = Folder::new(test);
    folder.write("shop.toml", SHOP);
    folder.write("sales.csv", SALES);
    folder.write("expected.jsonl", TABLE);
    folder
}

fn lines(text: &str) -> Vec<Value> {
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[test]
fn json_lines_are_an_input_like_csv() {
    let folder = shop("rows_of_json");
    folder.write("shop.toml", &SHOP.replace("csv", "jsonl"));
    let sales = r#"{"sold": "2024-03-01 10:00:00", "shop": "metz", "price": 9.5, "till": [1]}
        {"shop": "lyon", "sold": "2024-03-01 10:00:01"}

        [{"shop": "metz", "price": "1", "sold": "2024-03-01 10:00:02.5"}, {"shop": "nice"}]
        {"shop": "nice", "price": 2.245, "sold": null}
        {"shop": "nice", "price": 1e0, "sold": "2024-03-01 10:00:04"}"#;
    folder.write("sales.jsonl", sales);
    let output = folder.run(&["run", "shop.toml", EXPECT[0], EXPECT[1], "--case", "a.case.json"]);
    assert_eq!(output.code, Some(0), "{}{}", output.out, output.err);

    folder.write("sales.jsonl", &sales.replace("1e0", "2"));
    let replayed = folder.run(&["replay", "a.case.json"]).out;
    assert!(replayed.contains("same digest"), "the case holds its input: {replayed}");

    folder.write("sales.jsonl", &sales.replace("1e0", "true"));
    let refused = folder.run(&["explain", "shop.toml", "--tables"]).err;
    for part in ["sales.jsonl:6:1", "`price` is DECIMAL(6, 2), not `true`"] {
        assert!(refused.contains(part), "{refused}");
    }
}

#[test]
fn rows_are_json_lines_and_nothing_else() {
    let folder = shop("rows_lines");
    let output = folder.run(&["run", "shop.toml", "--rows", "-"]);
    assert_eq!(output.code, Some(0), "{}", output.err);
    assert_eq!(output.err, folder.run(&["run", "shop.toml"]).out);
    let all = lines(&output.out);
    assert!(all.is_sorted_by_key(|line| line["time_ns"].as_u64().unwrap()));
    let metz = all.iter().filter(|line| line["row"]["shop"] == "metz");
    let metz: Vec<Value> =
        metz.map(|line| json!([line["change"], line["row"]["revenue"]])).collect();
    assert_eq!(json!(metz), json!([["+I", 9.5], ["-U", 9.5], ["+U", 10.5]]));

    for more in [["--set", "recovery=changelog"], ["--rescale", "group=3"], ["--seed", "1"]] {
        let run = [&["run", "shop.toml", "--rows", "-", "--final"], &more[..], &EXPECT].concat();
        let output = folder.run(&run);
        assert_eq!(output.out, TABLE.trim_start(), "{more:?}: {}", output.err);
        assert!(
            !output.err.lines().any(|line| line.starts_with("failed")),
            "{more:?}: {}",
            output.err
        );
    }
    let two = folder.run(&["run", "shop.toml", "--rows", "-", "--export", "jsonl=-"]);
    assert_eq!((two.code, two.out.as_str()), (Some(64), ""));
}

#[test]
fn other_rows_than_the_expected_ones_break_a_run_and_stay_so_in_its_case() {
    let folder = shop("rows_expected");
    folder.write("expected.jsonl", &TABLE.replace("10.50", "10.75"));
    let output = folder.run(&[&["run", "shop.toml", "--case", "c.json"][..], &EXPECT].concat());
    assert_eq!(output.code, Some(1), "{}{}", output.out, output.err);
    for part in [
        "failed: the table of publish differs",
        "`expected-rows`",
        r#"expected (shop="metz", revenue=10.75,"#,
        r#"actual   (shop="metz", revenue=10.50,"#,
    ] {
        assert!(output.out.contains(part), "{}", output.out);
    }
    assert_eq!(folder.run(&["replay", "c.json"]).code, Some(1));

    // With less input, other expected rows would be missing, so shrinking keeps all records.
    folder.run(&["shrink", "c.json", "--jobs", "1"]);
    let small: Value = serde_json::from_str(&folder.read("c.min.case.json")).unwrap();
    let after = &small["shrunk"]["after"];
    assert_eq!((&after["faults"], &after["records"]), (&json!(0), &json!(5)));

    let campaign = ["campaign", "shop.toml", "--seeds", "2", "--jobs", "1", "--no-shrink"];
    assert_eq!(folder.run(&[&campaign[..], &EXPECT].concat()).code, Some(1));
    folder.write("expected.jsonl", TABLE);
    assert_eq!(folder.run(&[&campaign[..], &EXPECT].concat()).code, Some(0));
}

#[test]
fn expected_rows_are_among_the_checks_and_allow_what_the_guarantee_allows() {
    let folder = shop("rows_guarantees");
    let run = |more: &[&str]| {
        let settings = more.iter().flat_map(|setting| ["--set", setting]);
        let words = ["run", "shop.toml"].into_iter().chain(EXPECT).chain(settings);
        folder.run(&words.collect::<Vec<_>>())
    };
    assert!(run(&[]).out.contains("expected-rows"));

    // A plain sink publishes the first rows again after the crash.
    let prices = "topology.query=SELECT price FROM sales";
    let plain = [prices, "fault.1.crash.who=worker-of:publish", "checkpoint.interval=2s"];
    let plain = [&plain[..], &["guarantee=at-least-once", "topology.sinks.publish=plain"]].concat();
    let rows = "{\"price\":9.5}\n{}\n{\"price\":1}\n{\"price\":1}\n";
    folder.write("expected.jsonl", &format!("{rows}{{\"price\":2.25}}"));
    let output = run(&plain);
    assert_eq!(output.code, Some(0), "{}{}", output.out, output.err);
    let duplicates = output.out.lines().find(|line| line.contains("duplicates"));
    assert!(duplicates.is_some_and(|line| line.contains("output")), "{}", output.out);
    folder.write("expected.jsonl", rows);
    let output = run(&plain);
    assert!(output.out.contains("(price=2.25)"), "{}", output.out);
}

#[test]
fn sql_reads_published_rows_in_their_types_under_any_mechanism() {
    let folder = shop("rows_sql");
    let query = "SELECT shop, revenue * 2 AS twice FROM publish WHERE revenue > 4";
    for recovery in ["recovery=checkpoints", "recovery=changelog", "recovery=active-replication"] {
        let output =
            folder.run(&["explain", "shop.toml", "--query", query, "--json", "--set", recovery]);
        assert_eq!(output.out, "{\"shop\":\"metz\",\"twice\":21.00}\n", "{}", output.err);
        assert_eq!((output.code, output.err.as_str()), (Some(0), ""));
    }
    let state = folder.run(&[
        "explain",
        "shop.toml",
        "--query",
        "SELECT * FROM `group`",
        "--set",
        "recovery=changelog",
    ]);
    assert_eq!(state.code, Some(64));
    assert!(state.err.contains("only sinks are tables"), "{}", state.err);
}

#[test]
fn sql_fails_if_the_job_fails() {
    let folder = shop("rows_sql_fails");
    let fails = ["--set", "topology.query=SELECT SUM(6 / (price - 1)) FROM sales"];
    let run = folder.run(&[&["run", "shop.toml"][..], &fails].concat());
    let sql = folder
        .run(&[&["explain", "shop.toml", "--query", "SELECT * FROM publish"][..], &fails].concat());
    assert_eq!((run.code, sql.code), (Some(2), Some(2)));
    assert!(
        sql.err.starts_with("inconclusive: ") && sql.err.contains("division by zero"),
        "{}",
        sql.err
    );
}
