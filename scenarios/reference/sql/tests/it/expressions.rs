//! Tests that expressions have the values recorded from Flink; see `expressions.txt`.

use stormglass_reference_sql::{StaticTable, select};
use stormglass_sql_functions::FLINK_EXPRESSIONS;

/// Replaces the Unicode literals of the table, which the parser does not know, by plain ones.
fn unescape(expression: &str) -> String {
    let codes = [("000A", "\n"), ("000B", "\x0b"), ("000D", "\r"), ("2028", "\u{2028}")];
    let plain = expression.replace("U&'", "'");
    codes.iter().fold(plain, |text, (code, letter)| text.replace(&format!("\\{code}"), letter))
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_expressions_have_the_values_of_flink() {
    let tables = [StaticTable {
        name: "t".into(),
        columns: vec!["one".into()],
        types: Vec::new(),
        rows: vec![vec![1.into()]],
    }];
    let mut wrong = Vec::new();
    let files =
        [FLINK_EXPRESSIONS, include_str!("edge_values.txt"), include_str!("expressions.txt")];
    let lines = files.into_iter().flat_map(str::lines);
    for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (expression, expected) = line.split_once(" => ").expect("it has a value");
        let from = "FROM (SELECT CAST(one AS INT) AS one FROM t)";
        let query = format!("SELECT CAST(({}) AS STRING) {from}", unescape(expression));
        let found = match select(&tables, &query) {
            Ok(result) => result.rows[0][0].as_str().unwrap_or("NULL").to_string(),
            Err(error) => format!("error: {}", error.message),
        };
        let is_right = match (expected.strip_prefix("error: "), found.strip_prefix("error: ")) {
            (Some(part), Some(message)) => message.contains(part),
            _ => found == expected,
        };
        if !is_right {
            wrong.push(format!("{line}, not {found}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
