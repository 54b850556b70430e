//! The report of `run` on a script is short, and uses the names of that script.

use super::scripts::{COUNT, assert_shows, job};
use crate::executable::{CliOutput, Folder};

fn marketplace(test: &str) -> Folder {
    let folder = Folder::new(test);
    folder.write("job.sql", include_str!("cases/marketplace.sql"));
    folder
}

#[track_caller]
fn assert_short(output: &CliOutput, code: i32, parts: &[&str]) {
    let text = format!("{}{}", output.out, output.err);
    assert!(text.lines().count() <= 15, "{text}");
    assert!(text.lines().all(|line| line.chars().count() <= 100), "{text}");
    // The names of invariants are the same for all kinds of job.
    let text = text.replace("-equals-oracle`", "`");
    for word in ["oracle", "bolt", "spout", "tuple", "group-", "group[", "\\u{"] {
        assert!(!text.contains(word), "`{word}` in\n{text}");
    }
    let out = Vec::from_iter(text.split_whitespace()).join(" ");
    assert_shows(&CliOutput { out, ..output.clone() }, code, parts);
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_five_sources_and_four_sinks_fit_into_fifteen_lines() {
    let folder = marketplace("short-passed");
    let parts =
        ["passed", "ON CONFLICT", "id-prefix; ", "rows of sink `warehouse_stock`", "--seed 0"];
    let short = folder.run(&["run", "job.sql"]);
    assert_short(&short, 0, &parts);
    let full = folder.run(&["run", "job.sql", "--verbose"]);
    assert_shows(&full, 0, &["properties.bootstrap.servers", "Restarts", "digest"]);
    assert_eq!(short.out.lines().next(), full.out.lines().next());
}

#[test]
fn a_finding_names_lines_and_columns() {
    let output =
        marketplace("short-failed").shell("stormglass run job.sql --bug retraction-ignored");
    assert_short(
        &output,
        1,
        &["failed: the final table", "aggregation[", "] in line ", "(warehouse=", "likewise in"],
    );
}

const VIEW: &str = "CREATE VIEW totals AS SELECT page, COUNT(*) AS n FROM clicks\nGROUP BY page;\n";

#[test]
fn a_hazard_has_the_line_of_its_view_and_a_remedy() {
    let insert = "SET 'table.exec.state.ttl' = '1 s'; INSERT INTO counts SELECT * FROM totals;";
    let output = job("short-hazard", &format!("{VIEW}{insert}")).run(&["run", "job.sql"]);
    assert_short(&output, 1, &["hazard: ttl", "line 7 (view totals)", "(page=", "--allow ttl"]);
}

#[test]
fn a_failing_operator_is_named_by_its_view() {
    let statements = VIEW.replace("COUNT(*)", "1 / (COUNT(*) - 2)") + "SELECT * FROM totals";
    let output = job("short-fails", &statements).run(&["run", "job.sql"]);
    assert_short(&output, 2, &["inconclusive: the aggregation in line 7 (view totals) fails"]);
}

#[test]
fn differing_rows_are_listed() {
    let folder = job("short-rows", COUNT);
    folder.write("n.jsonl", r#"{"page": "a", "n": 4}"#);
    let run =
        "stormglass run job.sql --input clicks=clicks.jsonl --set expected-rows.counts=n.jsonl";
    assert_short(
        &folder.shell(run),
        1,
        &[r#"expected (page="a", n=4)"#, r#"actual (page="a", n="#],
    );
}

#[test]
fn warnings_stay_and_bytes_are_literals() {
    let statements = "SET 'table.exec.state.tll' = '1 h';
        SELECT page FROM clicks WHERE page <> page;
        SELECT CHR(1) || 'A' FROM clicks";
    let run = "stormglass run job.sql --allow table.exec.state.tll";
    let parts = ["did you mean", "the SELECT in line 7 published nothing", "x'0141'"];
    assert_short(&job("short-warnings", statements).shell(run), 0, &parts);
}
