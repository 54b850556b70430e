//! Tests of each ready-made bolt on a single task.

use alloc::format;
use alloc::string::String;

use super::*;
use crate::operators::window::COUNT;
use crate::test_driver::BoltHarness;

fn rows(task: &mut BoltHarness) -> String {
    let rows = task.take_emitted();
    rows.iter().map(|row| format!("{:?}", row.values)).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_transformation_gives_any_number_of_tuples() {
    let split_words = |tuple: &Tuple<'_>| {
        let word = tuple.values[0].as_str().unwrap_or_default();
        word.split(' ').map(|word| vec![word.into()]).collect()
    };
    let mut task =
        BoltHarness::new(Transform::flat_map(&["word"], split_words), &["line"], &["line"]);
    task.execute(0, &["to be".into()]).unwrap();
    assert_eq!(rows(&mut task), r#"["to"] ["be"]"#);
    let length =
        |tuple: &Tuple<'_>| vec![Value::Int(tuple.values[0].as_str().map_or(0, str::len) as i64)];
    let mut task = BoltHarness::new(Transform::map(&["length"], length), &["line"], &["line"]);
    task.execute(0, &["to be".into()]).unwrap();
    assert_eq!(rows(&mut task), "[5]");
}

#[test]
fn requests_are_answered_with_what_has_come_so_far() {
    let bolt = RunningAggregate::new(&["page"], ("views", COUNT)).on_request("request");
    let mut task = BoltHarness::with_inputs(bolt, &["page", "request"], &["page"], &[1, 1]);
    task.execute(1, &["home".into(), 1.into()]).unwrap();
    task.execute(0, &["home".into(), Value::Null]).unwrap();
    task.execute(0, &["help".into(), Value::Null]).unwrap();
    let snapshot = task.snapshot();
    task.restore(&snapshot, true);
    task.execute(1, &["home".into(), 2.into()]).unwrap();
    assert_eq!(rows(&mut task), r#"[1, "home", 0] [2, "home", 1]"#);
}

#[test]
fn a_tuple_gets_the_columns_of_its_row() {
    let bolt = Enrich::new(&["visitor"], "page", &["editor"]);
    let mut task = BoltHarness::with_inputs(bolt, &["page", "visitor", "editor"], &[], &[1, 1]);
    let mut visit = |input, visitor: Value, editor| {
        task.execute(input, &["home".into(), visitor, editor]).unwrap();
        rows(&mut task)
    };
    assert_eq!(visit(0, 1.into(), Value::Null), "[1, null]");
    assert_eq!(visit(1, Value::Null, "ann".into()), "");
    assert_eq!(visit(0, 2.into(), Value::Null), r#"[2, "ann"]"#);
    visit(1, Value::Null, Value::Null);
    assert_eq!(visit(0, 3.into(), Value::Null), "[3, null]");
}
