//! Tests the format and the limits of the diff of two snapshots.

use std::path::Path;

use super::{MAX_CONSECUTIVE, MAX_LINE_BYTES, MAX_LINES, unified_diff};

/// Returns the diff of `count` numbered rows and a copy in which some of them have changed.
fn diff(count: usize, is_changed: fn(usize) -> bool) -> String {
    let old = Vec::from_iter((1..=count).map(|row| format!("row {row}")));
    let changed = |row| format!("row {row}{}", if is_changed(row) { " changed" } else { "" });
    let new = Vec::from_iter((1..=count).map(changed));
    let [old, new] = [&old, &new].map(|rows| Vec::from_iter(rows.iter().map(String::as_str)));
    unified_diff(Path::new("rows.txt"), &old, &new)
}

#[test]
fn distant_changes_have_their_own_hunks() {
    let expected = "--- rows.txt\n+++ this run\n\
        @@ -1,4 +1,4 @@\n-row 1\n+row 1 changed\n row 2\n row 3\n row 4\n\
        @@ -47,4 +47,4 @@\n row 47\n row 48\n row 49\n-row 50\n+row 50 changed\n";
    assert_eq!(diff(50, |row| row == 1 || row == 50), expected);
}

#[test]
fn old_and_new_rows_are_shown_if_all_have_changed() {
    let diff = diff(200, |_| true);
    assert!(diff.contains("\n-row 10\n… 190 more lines not shown\n+row 1 changed\n"), "{diff}");
    assert!(diff.ends_with("\n+row 10 changed\n… 190 more lines not shown\n"), "{diff}");
}

#[test]
fn a_long_diff_ends_after_a_whole_change_and_counts_the_rest() {
    let diff = diff(200, |row| row % 2 == 0);
    let lines = Vec::from_iter(diff.lines());
    let (note, shown) = lines.split_last().unwrap();
    assert!(shown.len() <= MAX_LINES + 2 * MAX_CONSECUTIVE, "{diff}");
    assert!(!shown.last().unwrap().starts_with('-'), "{diff}");
    // The whole diff has three lines of headers, 200 old rows and 100 new ones.
    assert!(note.starts_with(&format!("… {} more lines not shown; ", 303 - shown.len())), "{diff}");
}

#[test]
fn a_line_is_escaped_and_cut() {
    let long = "é".repeat(MAX_LINE_BYTES);
    let diff = unified_diff(Path::new("rows.txt"), &["\x1b[2J"], &[&long]);
    assert!(diff.contains("\n-\\u{1b}[2J\n+é") && diff.ends_with("é…\n"), "{diff}");
    assert!(diff.len() < MAX_LINE_BYTES + 100);
}
