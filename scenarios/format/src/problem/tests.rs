//! Tests of how diagnostics are located and printed.

use stormglass_sim::settings::{nearest, suggest};

use super::*;

#[test]
fn a_problem_shows_its_place() {
    let text = "a = 1\nbüro = \"x\"\n";
    let range = text.find("\"x\"").unwrap();
    let place = SourceLocation::from_range(text, range..range + 3);
    let problem = Diagnostic::new("mine.toml", "wrong").at(place).help("right");
    insta::assert_snapshot!(problem, @r#"
    mine.toml:2:8: wrong
      |
    2 | büro = "x"
      |        ^^^
    help: right
    "#);
    insta::assert_snapshot!(Diagnostic::new("mine.toml", "wrong"), @"mine.toml: wrong");
    insta::assert_snapshot!(Diagnostic::new("", "wrong").help(""), @"wrong");
}

fn marked(text: &str, part: &str) -> String {
    let start = text.find(part).unwrap();
    let place = SourceLocation::from_range(text, start..start + part.len());
    Diagnostic::new("q.sql", "wrong").at(place).to_string()
}

#[test]
fn a_range_over_several_lines_is_shown_to_its_end() {
    let text = "SELECT\n  CASE WHEN a\n  THEN 1 END AS b\nFROM t";
    insta::assert_snapshot!(marked(text, "CASE WHEN a\n  THEN 1 END"), @"
    q.sql:2:3: wrong
      |
    2 | /   CASE WHEN a
    3 | |   THEN 1 END AS b
      | |____________^
    ");
}

#[test]
fn a_long_line_is_shortened_around_the_range() {
    let shown = marked(&format!("{}invalid{}", "a, ".repeat(500), ", b".repeat(500)), "invalid");
    let lines: Vec<&str> = shown.lines().collect();
    assert_eq!(lines[0], "q.sql:1:1501: wrong");
    assert!(lines.iter().all(|line| line.len() <= SNIPPET_WIDTH), "{shown}");
    assert_eq!(lines[2].find("invalid"), lines[3].find("^^^^^^^"), "{shown}");
}

#[test]
fn carets_allow_for_wide_characters() {
    assert!(marked("'東京' = x", "x").ends_with("1 | '東京' = x\n  |          ^"));
}

proptest::proptest! {
    #[test]
    fn any_range_of_any_text_can_be_shown(
        text in "([a 東é\t\u{301}\u{1b}\r]{0,150}\n?){0,4}",
        start in 0..600usize,
        length in 0..400usize,
    ) {
        let place = SourceLocation::from_range(&text, start..start + length);
        let _ = Diagnostic::new("x", "y").at(place).to_string();
    }
}

#[test]
fn no_range_is_out_of_bounds() {
    for text in ["", "\n", "ab\ncd", "ü\r\nü"] {
        for start in 0..8 {
            for end in 0..8 {
                let place = SourceLocation::from_range(text, start..end);
                assert!(place.text.get(place.range.clone()).is_some());
                assert!(place.column >= 1 && place.line >= 1);
                let _ = Diagnostic::new("x", "y").at(place).to_string();
            }
        }
    }
}

#[test]
fn the_nearest_name_is_near() {
    let names = ["interval", "timeout", "min-pause", "retained"];
    assert_eq!(nearest("intervall", names), Some("interval"));
    assert_eq!(nearest("tiemout", names), Some("timeout"));
    assert_eq!(nearest("MIN_PAUSE", names), Some("min-pause"));
    assert_eq!(nearest("colour", names), None);
    assert_eq!(suggest("colour", names, "keys"), "keys are interval, timeout, min-pause, retained");
    assert_eq!(suggest("colour", [], "keys"), "there are no keys here");
}
