//! Tests of the text of a baseline.

use super::text::is_baseline;
use super::*;

#[test]
fn an_update_changes_only_the_lines_of_its_job() {
    let text = "# version 2\n**/job: a # why\nb/job.sql: c\n**/job: c\n";
    let names = ["a/job.sql".into(), "**/job".into()];
    let seen = [("a".into(), "missing up-to-3".parse().ok()), ("d".into(), None)].into();
    assert_eq!(
        updated(text, &names, &seen, &["c".into()]),
        "# version 2\na/job.sql: a | rows: missing up-to-3 # why\nb/job.sql: c\na/job.sql: d\n"
    );
}

#[test]
fn other_files_with_colons_are_no_baselines() {
    assert!(is_baseline("known.txt".as_ref(), "pay: no-loss at publish # since May\n"));
    assert!(is_baseline("known.yaml".as_ref(), &format!("{HEADER}\npay: no-loss\n")));
    assert!(!is_baseline("notes.txt".as_ref(), "Note: fix the thing\n"));
    assert!(!is_baseline("README.md".as_ref(), "# Title\n"));
    assert!(!is_baseline("config.yaml".as_ref(), "state.backend: rocksdb\n"));
    assert!(!is_baseline("orders.jsonl".as_ref(), "{\"id\": 1}\n"));
}
