//! Tests of the conversions between retract and upsert streams.

use alloc::collections::BTreeMap;
use alloc::string::String;

use super::*;
use crate::test_driver::BoltHarness;

fn rows(task: &mut BoltHarness) -> Vec<Vec<Value>> {
    task.take_emitted().into_iter().map(|tuple| tuple.values).collect()
}

fn pair(row: Vec<Value>) -> (Value, Value) {
    (row[0].clone(), row[1].clone())
}

fn upserts() -> BoltHarness {
    let bolt = ToUpsert::new(&["category"], &["item"]);
    BoltHarness::new(bolt, &["change", "category", "item"], &["category"])
}

/// A round trip from upserts to retractions and back yields the same table.
#[test]
fn conversions_keep_the_table() {
    let view = ToRetract::new(&["category"], &["item"]);
    let mut view = BoltHarness::new(view, &["category", "item"], &["category"]);
    let mut upserts = upserts();
    let (mut expected, mut latest) = (BTreeMap::new(), BTreeMap::new());
    let mut row_counts: BTreeMap<Vec<Value>, i64> = BTreeMap::new();
    for n in 0..400i64 {
        let (key, item) = (Value::Int(n * n % 7), Value::Int(n * 31 % 5));
        let item = if item == Value::Int(0) { Value::Null } else { item };
        expected.insert(key.clone(), item.clone());
        view.execute(0, &[key, item]).unwrap();
        for change in rows(&mut view) {
            let (delta, row) = RowKind::count(&change);
            let times = row_counts.entry(row.to_vec()).or_default();
            *times += delta;
            assert!((0..=1).contains(times), "{change:?}: a row is there once or not");
            upserts.execute(0, &change).unwrap();
            latest.extend(rows(&mut upserts).into_iter().map(pair));
        }
    }
    expected.retain(|_, item| *item != Value::Null);
    latest.retain(|_, item| *item != Value::Null);
    row_counts.retain(|_, times| *times > 0);
    assert!(expected.len() > 2);
    assert_eq!(latest, expected);
    assert_eq!(row_counts.into_keys().map(pair).collect::<BTreeMap<_, _>>(), expected);
}

#[test]
fn of_several_rows_with_a_key_the_last_one_counts() {
    let mut task = upserts();
    let mut change = |kind: &str, item: &str| {
        task.execute(0, &[kind.into(), "toys".into(), item.into()]).unwrap();
        rows(&mut task).iter().map(|row| row[1].as_str().unwrap_or("none")).collect::<String>()
    };
    assert_eq!(change("+I", "ball"), "ball");
    assert_eq!(change("+I", "kite"), "kite");
    assert_eq!(change("-D", "ball"), "");
    assert_eq!(change("+I", "drum"), "drum");
    assert_eq!(change("-U", "drum"), "kite");
    assert_eq!(change("-D", "kite"), "none");
}

#[test]
fn a_change_without_a_kind_is_an_error() {
    let error = upserts().execute(0, &["new".into(), "toys".into(), "ball".into()]).unwrap_err();
    assert_eq!(error.0, "\"new\" in the field `change` is none of +I, -U, +U, -D");
}
